//! A training resumes from its checkpoint in the clusters of other owners.

use anyhow::Result;
use hanse_e2e::real::data::training::{self, Trainer};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run examples` runs it"]
async fn a_counter_resumes_after_a_power_loss_and_a_drain() -> Result<()> {
    resumes_in(Trainer::Counter, &["bergen", "riga", "lubeck"]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and micromamba: `.ci/run training` runs it"]
async fn pytorch_under_kueue_resumes_after_a_preemption_a_power_loss_and_a_drain() -> Result<()> {
    resumes_in(Trainer::PyTorch, &["bergen", "riga", "bergen", "lubeck"]).await
}

async fn resumes_in(trainer: Trainer, hosts: &[&str]) -> Result<()> {
    let outcome = Box::pin(training::run(trainer)).await?;
    eprintln!("{outcome:#.1?}");
    assert_eq!(outcome.result, outcome.expected);
    assert_eq!(outcome.copied, outcome.expected);
    let members: Vec<_> = outcome.runs.iter().map(|run| &run.member).collect();
    assert_eq!(members, hosts);
    let after_power_loss = hosts.len() - 2;
    for (number, pair) in (1..).zip(outcome.runs.windows(2)) {
        let (before, after) = (&pair[0], &pair[1]);
        assert!(before.ended < after.began, "{pair:?}");
        assert!(after.first_step > before.first_step, "{pair:?}");
        if number != after_power_loss {
            assert_eq!(after.first_step, before.last_step + 1, "{pair:?}");
        }
    }
    Ok(())
}
