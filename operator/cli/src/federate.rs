//! `kubectl hanse federate`: prints the workload that takes over a running application.

use std::collections::BTreeMap;

use clap::Args;
use hanse_core::{
    source::{KINDS, Selection},
    workload::Source,
};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
    discovery::{ApiGroup, Discovery, Scope, verbs},
};
use serde_json::{Value, json};

use crate::{
    failure::{Asked, Failure},
    federation,
    output::Streams,
    parsers::{dns_label, patience},
    prose::clean,
};

/// Generate a `FederatedWorkload` for an application that already runs in this cluster.
///
/// Applying the result restarts no pod. Helm or your `GitOps` tool goes on deploying the application here, and the other members follow.
/// An application with volumes becomes a `Single` whose data is copied. Standard error lists each object that is taken or left out. Without
/// --helm-release and --selector, the application is the whole namespace.
#[derive(Debug, Args)]
pub(crate) struct Federate {
    /// The name of the workload.
    #[arg(value_parser = dns_label)]
    name: String,
    /// Take the objects of this Helm release.
    #[arg(long, value_name = "RELEASE")]
    helm_release: Option<String>,
    /// Take the objects with these labels.
    #[arg(short = 'l', long, value_name = "KEY=VALUE", value_delimiter = ',', value_parser = label)]
    selector: Vec<(String, String)>,
    /// A host name that follows the application. It leads to the only Ingress, or else to the only Service of type `LoadBalancer`.
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// How long a host that is cut off keeps the application, before it stops and another member takes over: a duration, or Never for a
    /// failover by hand. The default is 10s for a `Single`, and otherwise 0s.
    #[arg(long, value_name = "DURATION", value_parser = patience)]
    failover_after: Option<String>,
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("must be KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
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
    let member = federation::federation(&client)
        .await?
        .status
        .and_then(|status| status.member);
    let selector: BTreeMap<_, _> = federate.selector.iter().cloned().collect();
    let source =
        json!({"member": member, "helmRelease": federate.helm_release, "selector": selector});
    let source: Source = serde_json::from_value(source).map_err(|_| Failure::NoFederation)?;
    let selection = select(&client, namespace, &source, streams).await?;
    if !selection.runs() {
        let reason = format!(
            "the selection has no Deployment, StatefulSet or DaemonSet in namespace '{namespace}'"
        );
        return Err(refused(
            reason,
            "Check --namespace, --helm-release and --selector.",
        ));
    }
    let capture = selection
        .capture(false)
        .map_err(|reason| refused(reason, "Select the other objects, or run one replica."))?;
    for object in capture.manifests.iter().chain(&capture.secrets) {
        streams.explain(&format!("takes {}\n", title(object)))?;
    }
    let mut spec = json!({"source": source});
    if let Some(host) = &federate.host {
        let target = entrance(&capture.manifests)
            .map_err(|reason| refused(reason, "Leave --host out, and write `spec.traffic`."))?;
        spec["traffic"] = json!([{"host": host, "to": target}]);
    }
    let claims = claims(&capture.manifests);
    let here = json!([{"members": {"matchLabels": {"hanse.dev/member": source.member}}}]);
    spec["placement"] = json!({"mode": if claims.is_empty() { "Divided" } else { "Single" }, "owners": [], "prefer": here});
    if !claims.is_empty() {
        let consistency = match claims[..] {
            [claim] if has_snapshots(&client, claim).await => "Snapshot",
            _ => "Live",
        };
        spec["data"] = data_rules(consistency);
        streams.explain("It has volumes, so this cluster needs the chart value `rbac.sources: true`, and each host needs a gateway.\n")?;
        if consistency == "Live" {
            streams.explain("Its volumes are copied while it writes, so the copy of a database may not open: see docs/data.md.\n")?;
        }
        if federate.host.is_none() {
            streams.explain(
                "Without --host, clients do not follow a failover, and the application returns here once this cluster has its data again. \
                 With --failover-after Never, it moves only when you say so.\n",
            )?;
        }
    }
    set_patience(&mut spec, federate.failover_after.as_deref());
    streams.explain(&format!("The namespace needs this label: kubectl label namespace {namespace} hanse.dev/source=allowed\n"))?;
    let metadata = json!({"name": federate.name, "namespace": namespace});
    streams.answer_object(&json!({"apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload", "metadata": metadata, "spec": spec}))
}

/// The `spec.data` of a generated workload. Its older copies help if the newest copy does not open, and give way in a full store.
pub(crate) fn data_rules(consistency: &str) -> Value {
    json!({"driver": "Volumes", "consistency": consistency, "rejoin": "Automatic", "keep": {"last": 5, "hourly": 3}})
}

/// Sets `failover.after`. With the default lease of 5 s, the default outlasts a cut of 10 s and the reconnection after it.
pub(crate) fn set_patience(spec: &mut Value, asked: Option<&str>) {
    let usual = (spec["placement"]["mode"] == "Single").then_some("10s");
    if let Some(after) = asked.or(usual).filter(|after| *after != "0s") {
        spec["failover"]["after"] = json!(after);
    }
}

fn title(object: &Value) -> String {
    let [kind, name] = [&object["kind"], &object["metadata"]["name"]]
        .map(|text| text.as_str().unwrap_or_default());
    clean(&format!("{kind} '{name}'"))
}

/// Looks at all kinds, so that it can name the objects that will be missing in the other members.
async fn select(
    client: &Client,
    namespace: &str,
    source: &Source,
    streams: &mut Streams<'_>,
) -> Result<Selection, Failure> {
    let discovery = Discovery::new(client.clone()).run_aggregated();
    let discovery = federation::answer(Asked::of("list", "apis"), discovery).await?;
    let which = ListParams::default().labels(&source.label_selector());
    let mut selection = Selection::default();
    for (resource, capabilities) in discovery
        .groups()
        .flat_map(ApiGroup::resources_by_stability)
    {
        if capabilities.scope != Scope::Namespaced
            || !capabilities.supports_operation(verbs::LIST)
            || resource.group == "hanse.dev"
        {
            continue;
        }
        let is_taken = KINDS
            .iter()
            .any(|(group, _, kind)| resource.group == *group && resource.kind == *kind);
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
        let asked = Asked::of("list", "the application's objects").within(namespace);
        let listed = match federation::answer(asked, api.list(&which)).await {
            Err(failure) if is_taken => return Err(failure),
            listed => listed.map(|list| list.items).unwrap_or_default(),
        };
        for object in listed
            .iter()
            .map(|object| typed(&resource, object))
            .filter(|object| source.selects(object))
        {
            if is_taken {
                selection.add(object);
            } else {
                streams.explain(&format!(
                    "leaves out {}, which stays in this cluster alone\n",
                    title(&object)
                ))?;
            }
        }
    }
    for id in selection.missing() {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", &id.group_kind.kind));
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
        let asked = Asked::of("get", "the application's objects").within(namespace);
        if let Some(object) = federation::answer(asked, api.get_opt(&id.name)).await? {
            selection.add(typed(&resource, &object));
        }
    }
    Ok(selection)
}

fn typed(resource: &ApiResource, object: &DynamicObject) -> Value {
    let mut object = json!(object);
    object["apiVersion"] = json!(resource.api_version);
    object["kind"] = json!(resource.kind);
    object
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

/// Whether the driver of the claim's storage class has a default class for snapshots.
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
        |class: &Value, annotation: &str| class["metadata"]["annotations"][annotation] == "true";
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
                && is_default(&class, "snapshot.storage.kubernetes.io/is-default-class")
        })
    })
}
