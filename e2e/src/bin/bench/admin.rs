//! A random administrator works on small Helm releases on real pods, beside plain controls.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};
use clap::Args;
use hanse_e2e::real::data::admin::{self, Plan};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Decides the releases, the steps and the faults.
    #[arg(long, required_unless_present = "cases")]
    seed: Option<u64>,
    /// Play the fixed sequences instead.
    #[arg(long, conflicts_with_all = ["seed", "steps", "release"])]
    cases: bool,
    /// The number of steps, over all releases.
    #[arg(long, default_value_t = 100)]
    steps: usize,
    /// Test this released commit instead of the checkout.
    #[arg(long, value_name = "COMMIT")]
    release: Option<String>,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    crate::require(&["/bin/busybox"])?;
    let report = match arguments.seed {
        Some(seed) => {
            let (steps, commit) = (arguments.steps, arguments.release.as_deref());
            Box::pin(admin::run(Plan {
                seed,
                steps,
                commit,
            }))
            .await?
        }
        None => Box::pin(admin::cases::mistakes()).await?,
    };
    for failure in &report.failures {
        writeln!(io::stdout(), "{failure}\n")?;
    }
    let (steps, faults, failed) = (report.steps, report.faults, report.failures.len());
    writeln!(io::stdout(), "{steps} steps, {faults} faults")?;
    ensure!(failed == 0, "{failed} releases have broken a rule");
    Ok(())
}
