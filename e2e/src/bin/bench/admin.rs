//! A random administrator works on small Helm releases on real pods, beside plain controls.

use std::io::{self, Write as _};

use anyhow::{Result, ensure};
use clap::Args;
use hanse_e2e::real::data::admin::{self, Plan};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Decides the releases, the steps and the faults.
    #[arg(long)]
    seed: u64,
    /// The number of steps, over all releases.
    #[arg(long, default_value_t = 100)]
    steps: usize,
    /// Test this released commit instead of the checkout.
    #[arg(long, value_name = "COMMIT")]
    release: Option<String>,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    crate::require(&["/bin/busybox"])?;
    let plan = Plan {
        seed: arguments.seed,
        steps: arguments.steps,
        commit: arguments.release.as_deref(),
    };
    let report = Box::pin(admin::run(plan)).await?;
    for failure in &report.failures {
        writeln!(io::stdout(), "{failure}\n")?;
    }
    let (steps, faults, failed) = (report.steps, report.faults, report.failures.len());
    writeln!(
        io::stdout(),
        "seed {}: {steps} steps, {faults} faults",
        plan.seed
    )?;
    ensure!(failed == 0, "{failed} releases have broken a rule");
    Ok(())
}
