//! The time until a Helm release with a claim is `Protected`, alone and among many releases that
//! are federated at once.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use tokio::time::Instant;

use super::{cases::OWN, cluster, release::Release, shape::Shape};
use crate::{
    condition::{SOON, await_condition},
    real::RealFleet,
};

/// With fences, each mover requests a tenth of a core, and twenty movers would not fit into a node
/// with two cores.
const UNFENCED: Shape = Shape {
    is_fenced: false,
    ..OWN
};

/// Returns the time of one release, and the time of the last of `count` releases.
pub async fn protect(count: usize) -> Result<(Duration, Duration)> {
    let fleet = Box::pin(cluster::start(None)).await?;
    cluster::provide_volumes(&fleet).await?;
    let mut releases: Vec<_> = (0..=count)
        .map(|number| Release::new(format!("team-{number}"), UNFENCED, 0))
        .collect();
    try_join_all(releases.iter_mut().map(|it| it.install_plain(&fleet))).await?;
    let (first, others) = releases.split_at_mut(1);
    let one = time_to_protect(&fleet, first).await?;
    let all = time_to_protect(&fleet, others).await?;
    fleet.end().await?;
    Ok((one, all))
}

async fn time_to_protect(fleet: &RealFleet, releases: &mut [Release]) -> Result<Duration> {
    let began = Instant::now();
    try_join_all(releases.iter_mut().map(|it| it.federate(fleet))).await?;
    for release in releases {
        await_condition(format!("{} is protected", release.name), SOON, async || {
            let workload = release.workload(fleet).await?;
            let conditions = workload["status"]["conditions"].as_array();
            let mut conditions = conditions.into_iter().flatten();
            let protected = conditions.find(|it| it["type"] == "Protected");
            let protected = protected.context("it has no such condition")?;
            ensure!(protected["status"] == "True", "{protected}");
            Ok(())
        })
        .await?;
    }
    Ok(began.elapsed())
}
