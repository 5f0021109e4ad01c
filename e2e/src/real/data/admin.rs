//! A random administrator works on small Helm releases, makes mistakes, and meets faults. Each release has a plain control that gets the
//! same commands.
//!
//! A round takes one or two [`steps`] on each release, and then judges each release by the [`rules`]. Some rounds end with one of the
//! [`faults`]. A release that breaks a rule is reported with its commands, and a new release takes its place.

mod cluster;
mod faults;
mod release;
mod rules;
mod shape;
mod steps;
mod writers;

use std::io::{self, Write as _};

use anyhow::Result;
use futures::future::join_all;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde::Serialize;

use self::{faults::Fault, release::Release, shape::Shape, steps::Step, writers::Writers};
use crate::real::RealFleet;

/// The share of the rounds that end with a fault.
const FAULTY_ROUNDS: f64 = 0.25;

/// The share of the steps that a second step follows at once.
const HASTY_STEPS: f64 = 0.4;

/// The inputs of a run.
#[derive(Clone, Copy, Debug)]
pub struct Plan<'a> {
    /// Decides the releases, the steps and the faults.
    pub seed: u64,
    /// The run ends with the round in which it has taken this number of steps.
    pub steps: usize,
    /// A released commit to test instead of this checkout.
    pub commit: Option<&'a str>,
}

/// The result of a run.
#[derive(Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The steps that were taken.
    pub steps: usize,
    /// The faults that happened.
    pub faults: usize,
    /// Each broken rule, with the commands that led to it.
    pub failures: Vec<String>,
}

struct Administrator {
    fleet: RealFleet,
    writers: Writers,
    random: StdRng,
    releases: Vec<Release>,
    /// The number of releases that were drawn so far.
    drawn: usize,
    report: Report,
}

/// Runs a plan. The logs stay after a failure.
pub async fn run(plan: Plan<'_>) -> Result<Report> {
    let fleet = Box::pin(cluster::start(plan.commit)).await?;
    let mut random = StdRng::seed_from_u64(plan.seed);
    let at_once = random.random_range(4..=6);
    let mut admin = Administrator {
        writers: Writers::watch(&fleet),
        fleet,
        random,
        releases: Vec::new(),
        drawn: 0,
        report: Report::default(),
    };
    while admin.report.steps < plan.steps {
        admin.draw_releases(at_once);
        Box::pin(admin.work()).await?;
        if admin.random.random_bool(FAULTY_ROUNDS) {
            let fault = Fault::draw(&mut admin.random);
            Box::pin(admin.endure(fault)).await?;
            admin.report.faults += 1;
        }
    }
    if admin.report.failures.is_empty() {
        admin.fleet.end().await?;
    }
    Ok(admin.report)
}

impl Administrator {
    fn draw_releases(&mut self, at_once: usize) {
        while self.releases.len() < at_once {
            self.drawn += 1;
            let shape = Shape::draw(&mut self.random);
            self.releases.push(Release::new(self.drawn, shape));
        }
    }

    /// One round of ordinary work.
    async fn work(&mut self) -> Result<()> {
        cluster::provide_volumes(&self.fleet).await?;
        for release in &mut self.releases {
            release.next = vec![Step::draw(&mut self.random, release)];
            if release.next[0].is_quick() && self.random.random_bool(HASTY_STEPS) {
                let second = Step::draw_hasty(&mut self.random, release);
                release.next.push(second);
            }
            self.report.steps += release.next.len();
        }
        self.on_each(async |release, fleet| {
            release.take_steps(fleet).await?;
            release.judge(fleet).await
        })
        .await
    }

    /// Works on all releases at once, and then retires each release that has broken a rule.
    async fn on_each(
        &mut self,
        work: impl AsyncFn(&mut Release, &RealFleet) -> Result<()>,
    ) -> Result<()> {
        let fleet = &self.fleet;
        let has_controller = self.releases.iter().any(|it| it.shape.has_made_secret);
        let all = self.releases.iter_mut();
        let all = join_all(all.map(|release| Box::pin(work(release, fleet))));
        let results = tokio::select! {
            results = all => results,
            never = cluster::make_secrets(fleet), if has_controller => match never {},
        };
        for (release, result) in std::mem::take(&mut self.releases).into_iter().zip(results) {
            let overlap = self.writers.take_overlap(&release);
            match overlap.and(result) {
                Ok(()) => self.releases.push(release),
                Err(error) => self.retire(&release, &error).await?,
            }
        }
        Ok(())
    }

    async fn retire(&mut self, release: &Release, error: &anyhow::Error) -> Result<()> {
        let failure = format!("{}: {error:#}\n{}", release.name, release.script());
        writeln!(io::stderr(), "FAILED {failure}")?;
        self.report.failures.push(failure);
        release.save_and_delete(&self.fleet).await;
        Ok(())
    }
}
