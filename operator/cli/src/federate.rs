//! `kubectl hanse federate`: prints the workload that takes over a running application.

mod advice;
mod dry_run;
mod find;
mod restore;
mod take_over;

use clap::Args;
use hanse_core::{
    fields,
    level::Level,
    workload::{GroupKind, Source, WorkloadSpec},
};
use hanse_crds::{Federation, names::FEDERATION_NAME};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};

use self::{advice::Setting, find::title};
use crate::{
    failure::{Asked, Failure},
    federation,
    output::Streams,
    parsers::{dns_label, patience},
    prose::clean,
};

/// Compute Engine allows six snapshots of a disk in an hour, and the user's own backups need some
/// of them.
const SNAPSHOT_INTERVAL: &str = "15m";

/// Generate a `FederatedWorkload` for an application that already runs in this cluster.
///
/// Helm or your `GitOps` tool goes on deploying the application here, and the other members follow.
/// An application with volumes becomes a `Single` whose data is copied. Standard error lists each
/// object that is taken or left out, each obstacle with its remedy, and the outage and the loss to
/// expect. Without --helm-release and --selector, the application is the whole namespace.
#[derive(Debug, Args)]
pub(crate) struct Federate {
    /// The name of the workload.
    #[arg(value_parser = dns_label)]
    name: String,
    /// Take the objects of this Helm release, or of the Argo CD application or the Flux object of
    /// this name.
    #[arg(long, value_name = "RELEASE")]
    helm_release: Option<String>,
    /// Take the objects with these labels.
    #[arg(short = 'l', long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = label)]
    selector: Vec<(String, String)>,
    /// Leave these objects in this cluster alone. A `DaemonSet` that uses its node's processes,
    /// network or files stays without this flag.
    #[arg(long, value_name = "KIND/NAME", value_delimiter = ',', value_parser = object_name)]
    exclude: Vec<String>,
    /// A host name that follows the application. It leads to the only Ingress, or else to the only
    /// Service of type `LoadBalancer`.
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// How long a host that is cut off keeps the application, before it stops and another member
    /// takes over: a duration, or Never for a failover by hand. The default is 10s for a `Single`,
    /// and otherwise 0s.
    #[arg(long, value_name = "DURATION", value_parser = patience)]
    failover_after: Option<String>,
    /// Restart the pods of an application with data once, within their disruption budgets, to give
    /// them fences. All volumes are then copied at one moment, a `CloudNativePG` database is
    /// replicated, and a failover takes seconds. Without this flag, no pod restarts.
    #[arg(long)]
    restart: bool,
    /// The other owners whose clusters may host the application, and read its Secrets and its data.
    /// By default only your own clusters may.
    #[arg(long, value_name = "OWNER", value_delimiter = ',', value_parser = dns_label)]
    owners: Vec<String>,
    /// Make this cluster the source of the existing workload NAME, which it hosts or follows, so
    /// that Helm works here. Pods with data restart once. The former source becomes a follower.
    #[arg(long, conflicts_with_all = ["helm_release", "selector", "exclude", "host", "failover_after", "restart", "owners"])]
    take_over: bool,
    /// Bring the workload NAME back in this cluster, its source, after a mistake. Deleted or
    /// replaced objects and Secrets return as they were last captured, and lost data returns from
    /// another member's copy. It also works after the deletion of the namespace or the workload,
    /// while a member keeps a copy.
    #[arg(long, conflicts_with_all = ["helm_release", "selector", "exclude", "host", "failover_after", "restart", "owners", "take_over"])]
    restore: bool,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn object_name(text: &str) -> Result<String, &'static str> {
    let (kind, name) = text.split_once('/').unwrap_or_default();
    let is_kind = !kind.is_empty() && kind.chars().all(|it| it.is_ascii_alphanumeric());
    (is_kind && !name.is_empty() && !name.contains('/'))
        .then(|| text.to_owned())
        .ok_or("must be KIND/NAME, such as DaemonSet/agent")
}

fn refused(reason: String, hint: &str) -> Failure {
    Failure::Rejected {
        reason,
        hint: hint.to_owned(),
    }
}

pub(crate) async fn run(
    client: Client,
    namespace: &str,
    federate: &Federate,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let status = federation::federation(&client)
        .await?
        .status
        .unwrap_or_default();
    if federate.restore {
        return Box::pin(restore::run(
            client,
            (namespace, &federate.name),
            &status,
            streams,
        ))
        .await;
    }
    if federate.take_over {
        return Box::pin(take_over::run(
            client,
            (namespace, &federate.name),
            &status,
            streams,
        ))
        .await;
    }
    let selector: serde_json::Map<_, _> = federate
        .selector
        .iter()
        .map(|(key, value)| (key.clone(), json!(value)))
        .collect();
    let source = json!({"member": status.member, "helmRelease": federate.helm_release, "selector": selector, "exclude": federate.exclude});
    let source: Source = serde_json::from_value(source).map_err(|_| Failure::NoFederation)?;
    let Some(found) = find::application(&client, namespace, source, federate.restart).await? else {
        let reason = format!(
            "the selection has no Deployment, StatefulSet or DaemonSet in namespace '{namespace}'"
        );
        return Err(refused(
            reason,
            "Check --namespace, --helm-release and --selector.",
        ));
    };
    let objects = [&found.capture.manifests[..], &found.capture.secrets].concat();
    for object in &objects {
        streams.explain(&format!("takes {}\n", title(object)))?;
    }
    for object in &found.source.exclude {
        streams.explain(&format!("leaves {} in this cluster\n", clean(object)))?;
    }
    let mut refusals =
        Vec::from_iter(find::shared_claim(&client, namespace, &federate.name, &objects).await?);
    refusals.extend(found.wrong_exclusions.iter().cloned());
    let mut spec = spec_of(&client, federate, &found.source, &objects).await;
    if let Some(host) = &federate.host {
        match entrance(&objects) {
            Ok(target) => spec["traffic"] = json!([{"host": host, "to": target}]),
            Err(reason) => refusals.push(format!(
                "{reason}: leave --host out, and write `spec.traffic`"
            )),
        }
    }
    let draft =
        draft_of(&spec, &objects).map_err(|reason| refused(reason, "Select the other objects."))?;
    if let Ok(namespace) = namespace.parse() {
        refusals.extend(
            draft
                .check_draft(&namespace)
                .err()
                .map(|error| error.to_string()),
        );
    }
    let mut setting = Setting::read(&client, namespace, &status).await?;
    let key = format!(
        "{}/{namespace}/{}",
        setting.owner_of(&found.source),
        federate.name
    );
    if let Some(key) = key.parse().ok().filter(|_| refusals.is_empty()) {
        setting.refused_pods =
            Box::pin(dry_run::obstacles(&client, &key, &draft, &setting.limits)).await;
    }
    streams.explain(&advice::text(&draft, &spec, &found, &setting))?;
    refusals.extend(setting.danger(&draft));
    if !refusals.is_empty() {
        return Err(refused(
            refusals.join("; "),
            "Change that, and run the command again.",
        ));
    }
    let metadata = json!({"name": federate.name, "namespace": namespace});
    streams.answer_object(&json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload", "metadata": metadata, "spec": spec}))
}

/// The workload's `spec`. A standby finds a missing prerequisite before a failover does, so an
/// application without volumes has one too.
async fn spec_of(
    client: &Client,
    federate: &Federate,
    source: &Source,
    objects: &[Value],
) -> Value {
    let claims = claims(objects);
    let has_database = objects
        .iter()
        .any(|object| GroupKind::of(object).is_database());
    let mode = if claims.is_empty() && !has_database {
        "Divided"
    } else {
        "Single"
    };
    let here = json!([{"members": {"matchLabels": {"hanse.dev/member": source.member}}}]);
    let mut spec = json!({
        "source": source, "failover": {"standby": 1},
        "placement": {"mode": mode, "owners": federate.owners, "prefer": here},
    });
    let has_several_pods = objects.iter().any(|it| {
        it["spec"]["volumeClaimTemplates"].is_array() && it["spec"]["replicas"].as_u64() > Some(1)
    });
    match claims[..] {
        [] if has_database => spec["data"] = json!({"rejoin": "Automatic"}),
        [] => {}
        _ if federate.restart => spec["data"] = data_rules("Paused"),
        [claim] if !has_several_pods && has_snapshots(client, claim).await => {
            spec["data"] = data_rules("Snapshot");
            spec["data"]["interval"] = json!(SNAPSHOT_INTERVAL);
        }
        _ => spec["data"] = data_rules("Live"),
    }
    if spec["data"]["interval"] == "Auto"
        && lacks_automatic_intervals(client).await
        && let Some(data) = spec["data"].as_object_mut()
    {
        data.remove("interval");
    }
    if has_database {
        spec["data"]["driver"] = json!("CloudNativePG");
    }
    if federate.restart && mode == "Single" {
        spec["failover"]["fencing"] = json!("Sidecar");
        spec["failover"]["hardStop"] = json!(true);
    }
    set_patience(&mut spec, federate.failover_after.as_deref());
    spec
}

/// The specification as the ledger will have it, as far as the advice needs it.
fn draft_of(spec: &Value, objects: &[Value]) -> Result<WorkloadSpec, String> {
    let placement =
        json!({"mode": spec["placement"]["mode"], "owners": spec["placement"]["owners"]});
    let draft = json!({"manifests": objects, "placement": placement, "source": spec["source"], "data": spec["data"]});
    let mut draft: WorkloadSpec =
        serde_json::from_value(draft).map_err(|error| error.to_string())?;
    let failover = &spec["failover"];
    draft.failover.standby = 1;
    draft.failover.hard_stop = failover["hardStop"] == true;
    if let Some(data) = &draft.data {
        data.complete(&mut draft.failover);
    }
    draft.drop_unreliable_hard_stop();
    draft.complete_interval();
    draft.choose_edition(None, Level::NEWEST);
    Ok(draft)
}

/// The `spec.data` of a generated workload. Its older copies help if the newest copy does not open,
/// and give way in a full store.
pub(crate) fn data_rules(consistency: &str) -> Value {
    json!({"driver": "Volumes", "interval": "Auto", "consistency": consistency, "rejoin": "Automatic", "keep": {"last": 5, "hourly": 3}})
}

/// Sets `failover.after`. With the default lease of 5 s, the default outlasts a cut of 10 s and the
/// reconnection after it.
pub(crate) fn set_patience(spec: &mut Value, asked: Option<&str>) {
    let usual = (spec["placement"]["mode"] == "Single").then_some("10s");
    if let Some(after) = asked.or(usual).filter(|after| *after != "0s") {
        spec["failover"]["after"] = json!(after);
    }
}

/// The claims and the claim templates.
fn claims(manifests: &[Value]) -> Vec<&Value> {
    let templates = manifests
        .iter()
        .filter_map(|object| object["spec"]["volumeClaimTemplates"].as_array());
    let claims = manifests
        .iter()
        .filter(|object| object["kind"] == "PersistentVolumeClaim");
    claims.chain(templates.flatten()).collect()
}

/// The `traffic[].to` for the only object by which clients come in.
pub(crate) fn entrance(manifests: &[Value]) -> Result<Value, String> {
    let mut found: Vec<_> = manifests
        .iter()
        .filter(|object| object["kind"] == "Ingress")
        .collect();
    if found.is_empty() {
        found.extend(manifests.iter().filter(|object| {
            object["kind"] == "Service" && object["spec"]["type"] == "LoadBalancer"
        }));
    }
    match found[..] {
        [object] => Ok(json!({"kind": object["kind"], "name": object["metadata"]["name"]})),
        _ => Err(format!(
            "--host needs one Ingress or one Service of type LoadBalancer, and there are {}",
            found.len()
        )),
    }
}

/// Whether the federation is known to be below the level of `interval: Auto`. The CRD of 0.2.0
/// refuses that value.
async fn lacks_automatic_intervals(client: &Client) -> bool {
    let api = Api::<Federation>::all(client.clone());
    let found = federation::answer(
        Asked::of("get", federation::FEDERATIONS),
        api.get(FEDERATION_NAME),
    )
    .await;
    let level = found
        .ok()
        .and_then(|found| u32::try_from(found.status?.level?).ok());
    level.is_some_and(|level| Level(level) < Level::AUTOMATIC_INTERVALS)
}

/// Whether the driver of the claim's storage class has a default class for snapshots, and neither
/// class keeps what Hanse deletes.
async fn has_snapshots(client: &Client, claim: &Value) -> bool {
    let all = ListParams::default();
    let kind = GroupVersionKind::gvk("snapshot.storage.k8s.io", "v1", "VolumeSnapshotClass");
    let snapshots = Api::<DynamicObject>::all_with(client.clone(), &ApiResource::from_gvk(&kind));
    let storage = Api::<StorageClass>::all(client.clone());
    let both = async { futures::try_join!(snapshots.list(&all), storage.list(&all)) };
    let Ok((snapshot_classes, storage_classes)) =
        federation::answer(Asked::of("list", "storageclasses"), both).await
    else {
        return false;
    };
    let is_default =
        |class: &Value, annotation: &str| fields::annotation(class, annotation) == Some("true");
    let named = &claim["spec"]["storageClassName"];
    let mut storage_classes = storage_classes.iter().map(|class| json!(class));
    let used = storage_classes.find(|class| {
        class["metadata"]["name"] == *named
            || named.is_null() && is_default(class, "storageclass.kubernetes.io/is-default-class")
    });
    let mut snapshot_classes = snapshot_classes.iter().map(|class| json!(class));
    used.is_some_and(|used| {
        snapshot_classes.any(|class| {
            class["driver"] == used["provisioner"]
                && class["deletionPolicy"] != "Retain"
                && used["reclaimPolicy"] != "Retain"
                && is_default(&class, "snapshot.storage.kubernetes.io/is-default-class")
        })
    })
}
