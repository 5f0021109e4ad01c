//! The kinds that this cluster serves, published to the planner, so that no workload is placed here
//! whose kinds this cluster lacks.
//!
//! A watch of CRDs triggers the discovery: at once, and again while the API server catches up with
//! an established CRD. The kinds of an aggregated API are polled at the interval [`LOOK_AGAIN`].
//! Where the API server says that its knowledge of a group is out of date, the group's last known
//! kinds stay.

use std::{collections::BTreeSet, time::Duration};

use hanse_core::{
    command::Command,
    level::Level,
    state::Outcome,
    workload::{VersionedKind, Versions},
};
use hanse_operator_member::{
    cluster::{CallError, bounded, work_queue::backoff},
    uplink::Uplink,
};
use kube::{
    Client,
    core::discovery::v2::{APIGroupDiscovery, APIGroupDiscoveryList},
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;

use crate::observe::{
    level::{changes, level},
    workloads::definitions::Definitions,
};

/// When to look after a definition changed: its kind is served a moment after it is established.
const SETTLING: [Duration; 3] = [
    Duration::from_millis(200),
    Duration::from_secs(1),
    Duration::from_secs(4),
];

/// How often to look without a change of a definition.
const LOOK_AGAIN: Duration = Duration::from_mins(5);

/// Observes until `stop`.
pub(in crate::observe) async fn run(
    client: &Client,
    uplink: &Uplink,
    definitions: &Definitions,
    stop: &CancellationToken,
) {
    let publish = publish(client, uplink, definitions.changes());
    stop.run_until_cancelled(publish).await;
}

async fn publish(client: &Client, uplink: &Uplink, mut definitions: watch::Receiver<u64>) {
    let mut known = Versions::new();
    let mut published = None;
    let mut failures = 0;
    let mut slices = uplink.slice();
    let mut looks = SETTLING.iter();
    // Before the first slice the level is not known, and kinds without versions would erase the
    // versions that the ledger has.
    if slices.wait_for(Option::is_some).await.is_err() {
        return;
    }
    loop {
        let told = level(slices.borrow_and_update().as_deref());
        let again = match look(client, &known).await {
            Ok(versions) => {
                known = versions;
                failures = 0;
                let command = command(&known, told);
                if published.as_ref() != Some(&command) && propose(uplink, &command).await {
                    published = Some(command);
                }
                looks.next().copied().unwrap_or(LOOK_AGAIN)
            }
            Err(error) => {
                if failures == 0 {
                    tracing::warn!(%error, "API discovery failed, retrying");
                }
                failures += 1;
                backoff(failures)
            }
        };
        tokio::select! {
            Ok(()) = definitions.changed() => {
                looks = SETTLING.iter();
                // A definition changes several times while it is established.
                sleep(SETTLING[0]).await;
            }
            () = changes(&mut slices, told) => {}
            () = sleep(again) => {}
        }
    }
}

/// The kinds in the form that a federation of this level can read.
fn command(known: &Versions, level: Level) -> Command {
    let kinds = known.iter().flat_map(|(api_version, kinds)| {
        kinds.iter().map(|kind| VersionedKind {
            api_version: api_version.clone(),
            kind: kind.clone(),
        })
    });
    let versions = (level >= Level::VERSIONS).then(|| known.clone());
    Command::PublishKinds {
        kinds: kinds.map(|kind| kind.group_kind()).collect(),
        versions: versions.unwrap_or_default(),
    }
}

/// Returns whether the ledger has the kinds.
async fn propose(uplink: &Uplink, command: &Command) -> bool {
    match uplink.propose(command.clone()).await {
        Ok(Outcome::Accepted { .. }) => true,
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(%rejection, "the ledger rejected the kinds that this cluster serves");
            false
        }
        Err(_) => false,
    }
}

async fn look(client: &Client, known: &Versions) -> Result<Versions, CallError> {
    let groups = bounded(client.list_api_groups_aggregated()).await?;
    let core = bounded(client.list_core_api_versions_aggregated()).await?;
    Ok(versions(&[groups, core], known))
}

/// The kinds in these documents, by version.
fn versions(documents: &[APIGroupDiscoveryList], known: &Versions) -> Versions {
    let groups = documents.iter().flat_map(|document| &document.items);
    groups.flat_map(|group| versions_of(group, known)).collect()
}

fn versions_of(discovered: &APIGroupDiscovery, known: &Versions) -> Versions {
    let name = discovered
        .metadata
        .as_ref()
        .and_then(|metadata| metadata.name.clone());
    let group = name.filter(|name| !name.is_empty());
    let prefix = group.map_or_else(String::new, |group| format!("{group}/"));
    let mut versions = Versions::new();
    for found in &discovered.versions {
        let api_version = format!("{prefix}{}", found.version.as_deref().unwrap_or_default());
        let kinds = found.resources.iter();
        let kinds = kinds.filter_map(|resource| resource.response_kind.as_ref()?.kind.clone());
        let is_stale = found.freshness.as_deref() == Some("Stale");
        let before = known.get(&api_version).filter(|_| is_stale);
        let kinds = kinds.chain(before.into_iter().flatten().cloned());
        versions.insert(api_version, kinds.collect::<BTreeSet<_>>());
    }
    versions
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A group with one kind, as the API server describes it.
    fn document(group: &Value, kind: &str, freshness: &str) -> APIGroupDiscoveryList {
        let resource = json!({
            "resource": "things", "responseKind": {"group": "", "version": "", "kind": kind}, "verbs": ["get"],
            "subresources": [{"subresource": "status", "responseKind": {"group": "", "version": "", "kind": "Part"}}],
        });
        let version = json!({"version": "v1", "resources": [resource], "freshness": freshness});
        let item = json!({"metadata": {"name": group}, "versions": [version]});
        serde_json::from_value(json!({"items": [item]})).unwrap()
    }

    #[test]
    fn kinds_are_those_of_all_groups_and_what_is_out_of_date_stays() {
        let first = versions(
            &[
                document(&Value::Null, "Pod", "Current"),
                document(&json!("shop.example"), "Sale", "Current"),
                document(&json!("metrics.example"), "Meter", "Current"),
            ],
            &Versions::new(),
        );
        let expected =
            json!({"v1": ["Pod"], "shop.example/v1": ["Sale"], "metrics.example/v1": ["Meter"]});
        assert_eq!(json!(first), expected);
        let second = versions(
            &[
                document(&Value::Null, "Pod", "Current"),
                document(&json!("metrics.example"), "Gauge", "Stale"),
            ],
            &first,
        );
        let expected = json!({"v1": ["Pod"], "metrics.example/v1": ["Gauge", "Meter"]});
        assert_eq!(json!(second), expected);
    }

    #[test]
    fn a_federation_that_does_not_know_versions_is_told_the_kinds_alone() {
        let known = [("shop.example/v2".to_owned(), ["Sale".to_owned()].into())];
        let told = |level| json!(command(&known.clone().into(), level))["publishKinds"].take();
        let kinds = json!([{"group": "shop.example", "kind": "Sale"}]);
        assert_eq!(told(Level::FIRST), json!({"kinds": kinds}));
        let versions = json!({"shop.example/v2": ["Sale"]});
        let expected = json!({"kinds": kinds, "versions": versions});
        assert_eq!(told(Level::VERSIONS), expected);
    }
}
