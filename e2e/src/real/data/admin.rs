//! A random administrator works on small Helm releases, makes mistakes, and meets faults. Each
//! release has a plain control that gets the same commands.
//!
//! In a round, each release takes a few [`steps`] at its own pace, and is judged by the [`rules`]
//! after one or two of them. Most rounds end with one of the [`faults`]. A release that breaks a
//! rule is reported with its commands, and a new release takes its place. [`cases`] has fixed
//! sequences, and [`crowd`] times many releases.

pub mod cases;
mod cluster;
pub mod crowd;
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
const FAULTY_ROUNDS: f64 = 0.6;

/// How often a release is judged in a round. A round lasts as long as its slowest release.
const TURNS: usize = 3;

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
    releases: Vec<Release>,
    report: Report,
}

/// Runs a plan. The logs stay after a failure.
pub async fn run(plan: Plan<'_>) -> Result<Report> {
    let mut admin = Box::pin(Administrator::start(plan.commit)).await?;
    let mut random = StdRng::seed_from_u64(plan.seed);
    let (at_once, mut drawn) = (random.random_range(4..=6), 0);
    while admin.report.steps < plan.steps {
        while admin.releases.len() < at_once {
            drawn += 1;
            let (shape, seed) = (Shape::draw(&mut random), random.random());
            admin
                .releases
                .push(Release::new(format!("r{drawn}"), shape, seed));
        }
        let round = admin.work(async |release, fleet| {
            for _ in 0..TURNS {
                let steps = Step::draw_turn(release);
                release.take_turn(fleet, &steps).await?;
            }
            Ok(())
        });
        Box::pin(round).await?;
        if random.random_bool(FAULTY_ROUNDS) {
            Box::pin(admin.endure(Fault::draw(&mut random))).await?;
        }
    }
    admin.end().await
}

impl Administrator {
    async fn start(commit: Option<&str>) -> Result<Self> {
        let fleet = Box::pin(cluster::start(commit)).await?;
        Ok(Self {
            writers: Writers::watch(&fleet),
            fleet,
            releases: Vec::new(),
            report: Report::default(),
        })
    }

    async fn end(self) -> Result<Report> {
        if self.report.failures.is_empty() {
            self.fleet.end().await?;
        }
        Ok(self.report)
    }

    /// One round of ordinary work.
    async fn work(
        &mut self,
        turns: impl AsyncFn(&mut Release, &RealFleet) -> Result<()>,
    ) -> Result<()> {
        cluster::provide_volumes(&self.fleet).await?;
        self.on_each(turns).await
    }

    /// Works on all releases at once, and then retires each release that has broken a rule.
    async fn on_each(
        &mut self,
        work: impl AsyncFn(&mut Release, &RealFleet) -> Result<()>,
    ) -> Result<()> {
        let fleet = &self.fleet;
        let has_controller = self.releases.iter().any(|it| it.shape.has_made_secret);
        let all = self.releases.iter_mut();
        let work_on = async |release: &mut Release| {
            let result = Box::pin(work(release, fleet)).await;
            if let Err(error) = &result {
                release.remark(&format!("stopped: {error:#}").replace('\n', " "));
                release.save(fleet).await;
            }
            result
        };
        let all = join_all(all.map(&work_on));
        let results = tokio::select! {
            results = all => results,
            never = cluster::make_secrets(fleet), if has_controller => match never {},
        };
        for (mut release, result) in std::mem::take(&mut self.releases).into_iter().zip(results) {
            self.report.steps += std::mem::take(&mut release.steps);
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
        release.delete(&self.fleet).await;
        Ok(())
    }
}
