//! `kubectl hanse check`: whether this cluster can run Hanse, and whether an installation is sound.

use std::{net::IpAddr, time::Duration};

use clap::Args;
use hanse_core::inquiry::Answer;
use hanse_crds::Question;
use kube::Client;
use serde::Serialize;

use self::{
    line::{Line, Verdict},
    member::Membership,
};
use crate::{
    failure::Failure,
    federation,
    output::{Format, Streams},
    parsers::duration,
    question::{self, Asking},
};

mod cluster;
mod delegation;
mod line;
mod member;

/// Check a cluster before or after installation.
///
/// Before: the Kubernetes version, the storage class and your RBAC permissions. After: the operator's volume, version and permissions,
/// whether its peer address routes to this cluster, connectivity between all voters, and whether a single owner or provider holds a
/// majority of the votes. Each warning and failure has a remedy. Only a failure sets the exit code to 1.
#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Run the pre-installation checks, even if Hanse is or was installed here.
    #[arg(long)]
    pre: bool,
    /// Storage class that you will set as `persistence.storageClassName`. Defaults to the cluster's default class.
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    /// Resolver for checking the delegation of DNS zones. Defaults to the first in /etc/resolv.conf.
    #[arg(long, value_name = "IP")]
    resolver: Option<IpAddr>,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    /// Timeout for the operator's response.
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = duration)]
    timeout: Duration,
}

#[derive(Serialize)]
struct Report {
    installed: bool,
    checks: Vec<Line>,
}

/// Runs all checks and writes their results. `namespace` is the operator's.
pub(crate) async fn run(
    client: Client,
    namespace: &str,
    check: &Check,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut checks = vec![cluster::version(&client).await?];
    let installed = !check.pre && cluster::has_crds(&client).await?;
    if installed {
        checks.extend(cluster::installation(&client, namespace).await);
        checks.extend(of_member(&client, namespace, check.timeout).await);
        checks.extend(delegation::lines(&client, namespace, check.resolver).await);
    } else {
        checks.push(cluster::storage_class(&client, check.storage_class.as_deref()).await);
        checks.push(cluster::installer_rights(&client, namespace).await?);
    }
    let failed = checks
        .iter()
        .filter(|line| line.result == Verdict::Failed)
        .count();
    let printed = streams.answer(
        &Report { installed, checks },
        check.output,
        |report, paint| {
            report
                .checks
                .iter()
                .map(|line| line.render(paint))
                .collect()
        },
    );
    if failed > 0 {
        Err(Failure::ChecksFailed { failed })
    } else {
        printed
    }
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
