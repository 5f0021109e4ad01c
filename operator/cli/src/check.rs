//! `kubectl hanse check`: whether this cluster can run Hanse, and whether an installation is sound.

use std::{net::IpAddr, time::Duration};

use clap::Args;
use hanse_core::inquiry::Answer;
use hanse_crds::Question;
use kube::Client;
use serde::Serialize;
use tokio::time::{Instant, sleep};

use self::{
    line::{Line, Verdict},
    member::Membership,
};
use crate::{
    failure::Failure,
    federation,
    output::{Format, Progress, Streams},
    parsers::duration,
    prose::clean,
    question::{self, Asking},
};

mod cluster;
pub(crate) mod delegation;
mod line;
mod member;
mod registry;
mod sources;

pub(crate) use self::cluster::may_create;

const CHECK_EVERY: Duration = Duration::from_secs(2);

/// Check a cluster before or after installation.
///
/// Before: the Kubernetes version, the storage class and your RBAC permissions. After: the
/// operator's volume, version and permissions, whether its peer address routes to this cluster,
/// connectivity between all voters, and whether a single owner or provider holds a majority of the
/// votes. Each warning and failure has a remedy. Only a failure sets the exit code to 1.
#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Run the pre-installation checks, even if Hanse is or was installed here.
    #[arg(long)]
    pre: bool,
    /// Storage class that you will set as `persistence.storageClassName`. Defaults to the cluster's
    /// default class.
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    /// Resolver for checking the delegation of DNS zones. Defaults to the first in
    /// /etc/resolv.conf.
    #[arg(long, value_name = "IP")]
    resolver: Option<IpAddr>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    /// Repeat the checks until none fails, for at most this long, as after an installation or an
    /// upgrade.
    #[arg(long, value_name = "DURATION", num_args = 0..=1, require_equals = true, default_missing_value = "5m", value_parser = duration)]
    wait: Option<Duration>,
    /// Timeout for the operator's response.
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = duration)]
    timeout: Duration,
}

#[derive(Serialize)]
struct Report {
    installed: bool,
    checks: Vec<Line>,
}

impl Report {
    fn failures(&self) -> impl Iterator<Item = &Line> {
        let checks = self.checks.iter();
        checks.filter(|line| line.result == Verdict::Failed)
    }
}

/// Runs all checks and writes their results. `namespace` is the operator's.
pub(crate) async fn run(
    client: Client,
    namespace: &str,
    check: &Check,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let (began, mut progress) = (Instant::now(), Progress::default());
    let report = loop {
        let report = examine(&client, namespace, check).await;
        let failure = match &report {
            Ok(report) => report.failures().next().map(|line| line.message.clone()),
            Err(failure) => Some(failure.chain()),
        };
        match failure.filter(|_| check.wait.is_some_and(|limit| began.elapsed() < limit)) {
            Some(failure) => progress.show(&clean(&failure), streams),
            None => break report?,
        }
        sleep(CHECK_EVERY).await;
    };
    let failed = report.failures().count();
    let printed = streams.answer(&report, check.output, |report, paint| {
        report
            .checks
            .iter()
            .map(|line| line.render(paint))
            .collect()
    });
    if failed > 0 {
        Err(Failure::ChecksFailed { failed })
    } else {
        printed
    }
}

async fn examine(client: &Client, namespace: &str, check: &Check) -> Result<Report, Failure> {
    let mut checks = vec![cluster::version(client).await?];
    let installed = !check.pre && cluster::has_crds(client).await?;
    if installed {
        checks.extend(cluster::installation(client, namespace).await);
        checks.extend(of_member(client, namespace, check.timeout).await);
        checks.extend(registry::line(client, namespace).await);
        checks.extend(sources::lines(client, namespace).await);
        checks.extend(delegation::lines(client, namespace, check.resolver).await);
    } else {
        checks.push(cluster::storage_class(client, check.storage_class.as_deref()).await);
        checks.push(cluster::installer_rights(client, namespace).await?);
    }
    checks.extend(cluster::autoscaler(client, namespace).await);
    Ok(Report { installed, checks })
}

async fn of_member(client: &Client, namespace: &str, timeout: Duration) -> Vec<Line> {
    match membership(client, namespace, timeout).await {
        Ok(membership) => membership.lines(),
        Err(failure @ Failure::Forbidden { .. }) => vec![Line::failed(
            "operator",
            &failure.chain(),
            &failure.hint().unwrap_or_default(),
        )],
        Err(failure) => {
            let remedy = format!(
                "read its log: kubectl -n {namespace} logs --selector app.kubernetes.io/name=hanse. Name another namespace with --namespace. \
                 Upgrade an operator that is older than this plugin. If Hanse was uninstalled, use --pre"
            );
            vec![Line::failed("operator", &failure.chain(), &remedy)]
        }
    }
}

async fn membership(
    client: &Client,
    namespace: &str,
    timeout: Duration,
) -> Result<Membership, Failure> {
    let federation = federation::federation(client)
        .await?
        .status
        .unwrap_or_default();
    let members = federation::members(client).await?;
    match question::ask(
        client.clone(),
        &Asking::within(namespace, timeout),
        &Question::Check {},
    )
    .await?
    {
        Answer::Checked { checkup } => Ok(Membership {
            federation,
            members,
            checkup,
        }),
        _ => Err(question::other_answer()),
    }
}
