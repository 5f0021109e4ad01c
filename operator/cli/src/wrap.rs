//! `kubectl hanse wrap`: plain objects become a `FederatedWorkload`, or a bundle of them.
//!
//! The output of kustomize, `helm template` and `kubectl get -o yaml` is meant for one cluster.
//! [`hanse_core::exported`] leaves out the parts that belong to that cluster, [`hooks`] translates
//! Helm's hooks, [`bundle`] splits a large chart, and [`stateful`] finds the tier with volumes.
//! Each change is noted on standard error.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use clap::Args;
use hanse_core::{
    description::is_jurisdiction,
    exported::{claim_stems, is_claim_of, kept, leave_out, maker, remove_empty},
    id::{ObjectName, OwnerName},
    jurisdiction::MAX_DOMICILE,
    workload::{
        Departure, ENDPOINTS_ANNOTATION, MAX_OWNERS, Manifest, Mode, STOP_ANNOTATION, WorkloadSpec,
    },
};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use self::{bundle::Chart, stateful::Tiers};
use crate::{
    failure::Failure,
    federate::{entrance, set_patience},
    input::{Input, Located},
    output::Streams,
    parsers::patience,
};

mod bundle;
mod hooks;
mod stateful;
#[cfg(test)]
mod tests;

/// Above this size `kubectl apply` cannot keep the last version in its annotation.
const CLIENT_SIDE_BYTES: usize = 256 * 1024;

/// The cluster-scoped kinds on which charts write a namespace, which an API server ignores.
const CLUSTER_SCOPED: [&str; 11] = [
    "APIService",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "IngressClass",
    "MutatingWebhookConfiguration",
    "Namespace",
    "PersistentVolume",
    "PriorityClass",
    "StorageClass",
    "ValidatingWebhookConfiguration",
];

/// Custom kinds that run nothing, so that a `Single` need not stop them.
const MONITORS: [&str; 3] = ["PodMonitor", "PrometheusRule", "ServiceMonitor"];

/// Generate a `FederatedWorkload` from plain manifests.
///
/// Reads the output of kustomize, `helm template` or `kubectl get -o yaml`, and prints a workload
/// for `kubectl apply`. Omissions and rewrites are reported on standard error. No cluster is
/// contacted. A chart that is too large for one workload, or spans several namespaces, becomes
/// several workloads that run and are deleted together.
#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Wrap {
    /// The name of the workload.
    name: String,
    /// File or directory with manifests; `-` for standard input. Can be repeated; inputs are
    /// concatenated in order.
    #[arg(short, long, value_name = "FILE", default_value = "-")]
    filename: Vec<PathBuf>,
    /// How replicas are spread over members: Divided among them, Duplicated in each, or a Single
    /// copy in one at a time.
    #[arg(long, default_value = "Divided", value_parser = mode)]
    mode: Mode,
    /// Process directories recursively.
    #[arg(short = 'R', long)]
    recursive: bool,
    /// A service mesh connects the members, so replicas need not run beside the Services that they
    /// use.
    #[arg(long)]
    mesh: bool,
    /// The other owners that may host it and read its Secrets, separated by commas; `*` for any,
    /// and `--owners=` for none.
    #[arg(long, value_parser = owners)]
    owners: Option<BTreeSet<String>>,
    /// The jurisdictions that it must stay in, separated by commas, such as `EU,CH`.
    #[arg(long, value_name = "PLACES", value_parser = domicile)]
    domicile: Option<BTreeSet<String>>,
    /// Later edits reach the hosts in stages, and a failed edit is rolled back. The objects must
    /// fit one workload.
    #[arg(long)]
    rollout: bool,
    /// Copy the volumes to another member. The objects with volumes become the `Single` NAME, and
    /// the other objects NAME-stateless.
    #[arg(long)]
    data: bool,
    /// A host name that follows the application. It leads to the only Ingress, or else to the only
    /// Service of type `LoadBalancer`.
    #[arg(long, value_name = "NAME")]
    host: Option<String>,
    /// How long a host that is cut off keeps the application, before it stops and another member
    /// takes over: a duration, or Never for a failover by hand. The default is 10s for a `Single`,
    /// and otherwise 0s.
    #[arg(long, value_name = "DURATION", value_parser = patience)]
    failover_after: Option<String>,
}

/// The modes, in the words of the workload.
const MODES: [(&str, Mode); 3] = [
    ("Divided", Mode::Divided),
    ("Duplicated", Mode::Duplicated),
    ("Single", Mode::Single),
];

fn mode(word: &str) -> Result<Mode, String> {
    let found = MODES.into_iter().find(|(name, _)| *name == word);
    let names = MODES.map(|(name, _)| name).join(", ");
    found
        .map(|(_, mode)| mode)
        .ok_or_else(|| format!("must be one of {names}"))
}

fn owners(text: &str) -> Result<BTreeSet<String>, String> {
    if text.is_empty() {
        return Ok(BTreeSet::new());
    }
    let names = separated(text, MAX_OWNERS)?;
    for name in names.iter().filter(|name| *name != "*") {
        name.parse::<OwnerName>()
            .map_err(|error| error.to_string())?;
    }
    Ok(names)
}

fn domicile(text: &str) -> Result<BTreeSet<String>, String> {
    let places = separated(text, MAX_DOMICILE)?;
    if let Some(place) = places.iter().find(|place| !is_jurisdiction(place)) {
        return Err(format!(
            "'{place}' must be a jurisdiction in capital letters, such as `CH`, `US-CA` or `EU`"
        ));
    }
    Ok(places)
}

fn separated(text: &str, most: usize) -> Result<BTreeSet<String>, String> {
    let words: BTreeSet<_> = text.split(',').map(|word| word.trim().to_owned()).collect();
    if words.len() > most {
        return Err(format!("must have at most {most} names"));
    }
    Ok(words)
}

/// Reads, wraps and writes.
pub(crate) fn run(
    namespace: Option<&str>,
    wrap: &Wrap,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut input = Input::read(&wrap.filename, wrap.recursive)?;
    let workloads = wrapped(&mut input, wrap, namespace);
    input.explain(streams)?;
    for (index, workload) in workloads
        .map_err(|why| Failure::Wrap { why })?
        .iter()
        .enumerate()
    {
        if index > 0 {
            streams.answer_line("---")?;
        }
        streams.answer_object(workload)?;
    }
    Ok(())
}

/// The workloads of the input. Adds a note to it for each change.
fn wrapped(input: &mut Input, wrap: &Wrap, namespace: Option<&str>) -> Result<Vec<Value>, String> {
    wrap.name
        .parse::<ObjectName>()
        .map_err(|error| error.to_string())?;
    let stems: Vec<_> = input
        .objects
        .iter()
        .flat_map(|it| claim_stems(&it.object))
        .collect();
    for mut located in std::mem::take(&mut input.objects) {
        let of_set =
            is_claim_of(&located.object, &stems).then(|| "its StatefulSet makes it".to_owned());
        if let Some(why) = maker(&located.object)
            .or(of_set)
            .or_else(|| hooks::unused(&located))
        {
            input
                .notes
                .push(format!("{located}: left out, because {why}"));
            continue;
        }
        let changes = rewrite(&mut located, wrap.mesh)?;
        input
            .notes
            .extend(changes.iter().map(|change| format!("{located}: {change}")));
        input.objects.push(located);
    }
    let namespace = namespace
        .map(str::to_owned)
        .or_else(|| commonest_namespace(&input.objects));
    input.drop_repeated(namespace.as_deref().unwrap_or_default());
    let revision = revision(&input.objects);
    hooks::translate(input, &revision);
    let limits: BTreeMap<_, _> = [("owners", &wrap.owners), ("domicile", &wrap.domicile)]
        .into_iter()
        .filter_map(|(field, names)| Some((field, names.as_ref()?)))
        .collect();
    // Other limits make another revision of the bundle, and run no hook again.
    let revision = if limits.is_empty() {
        revision
    } else {
        hex::encode(&Sha256::digest(json!([revision, limits]).to_string())[..8])
    };
    let chart = Chart {
        name: &wrap.name,
        namespace: namespace.as_deref(),
        mode: wrap.mode,
        revision: &revision,
    };
    let (mut workloads, plain) = if wrap.data {
        tiered(&chart, input, wrap)?
    } else {
        stateful::note_passwords(input);
        (bundled(&chart, input, wrap)?, Vec::new())
    };
    if let Some(host) = &wrap.host {
        add_host(&mut workloads, host)?;
    }
    for workload in &mut workloads {
        if !wrap.data || workload["spec"]["data"].is_object() {
            set_patience(&mut workload["spec"], wrap.failover_after.as_deref());
        }
        for (field, names) in &limits {
            workload["spec"]["placement"][*field] = json!(names);
        }
    }
    if wrap.owners.as_ref().is_none_or(|owners| !owners.is_empty()) {
        let notes = workloads.iter().filter_map(rename_obstacle);
        input.notes.extend(notes);
    }
    if workloads
        .iter()
        .any(|it| it.to_string().len() > CLIENT_SIDE_BYTES)
    {
        input.notes.push("a workload is larger than 256 KiB, the limit of kubectl's annotation: use `kubectl apply --server-side`".to_owned());
    }
    Ok([plain, workloads].concat())
}

/// The note about a workload that may not work in a renamed namespace.
fn rename_obstacle(workload: &Value) -> Option<String> {
    let (metadata, manifests) = (&workload["metadata"], &workload["spec"]["manifests"]);
    let draft = json!({"manifests": manifests, "placement": {"mode": "Divided"}});
    let draft: WorkloadSpec = serde_json::from_value(draft).ok()?;
    let namespace = metadata["namespace"].as_str().unwrap_or("NAMESPACE");
    let bound = draft.bound_to_namespace(namespace);
    let advice = draft.rename_advice(namespace, &bound);
    (!bound.is_empty())
        .then(|| format!("another owner's cluster renames the namespace, and {advice}"))
}

/// The workloads of `chart`, with the main workload last.
fn bundled(chart: &Chart<'_>, input: &mut Input, wrap: &Wrap) -> Result<Vec<Value>, String> {
    if chart.mode == Mode::Single {
        let monitors = input
            .objects
            .iter_mut()
            .filter(|located| MONITORS.contains(&located.text("/kind")));
        for monitor in monitors
            .filter(|located| located.object["metadata"]["annotations"][STOP_ANNOTATION].is_null())
        {
            monitor.object["metadata"]["annotations"][STOP_ANNOTATION] = json!("None");
        }
    }
    let mut workloads = chart.workloads(input)?;
    if wrap.rollout {
        let [workload] = workloads.as_mut_slice() else {
            return Err("they need a bundle of several workloads, which cannot have a rollout: leave out --rollout, or wrap a part that \
                        fits one workload in one namespace".to_owned());
        };
        workload["spec"]["rollout"] = json!({});
    }
    Ok(workloads)
}

/// The workloads of a chart whose volumes are copied, and the plain objects that they refer to. The
/// stateful tier has the chart's name, so that its claims stay in their workload when `--data` is
/// added later.
fn tiered(
    chart: &Chart<'_>,
    input: &mut Input,
    wrap: &Wrap,
) -> Result<(Vec<Value>, Vec<Value>), String> {
    let tiers = Tiers::split(input)?;
    let stateless_name = format!("{}-stateless", chart.name);
    let stateful = Chart {
        mode: Mode::Single,
        ..*chart
    };
    let stateless = Chart {
        name: &stateless_name,
        ..*chart
    };
    let mut workloads = Vec::new();
    for (tier, objects) in [(stateful, &tiers.stateful), (stateless, &tiers.stateless)] {
        if objects.is_empty() {
            continue;
        }
        input.objects.clone_from(objects);
        workloads.extend(bundled(&tier, input, wrap)?);
        let references = tiers.references_of(objects);
        if let Some(main) = workloads.last_mut().filter(|_| !references.is_empty()) {
            main["spec"]["references"] = json!(references);
        }
        if tier.name == chart.name {
            let [workload] = workloads.as_mut_slice() else {
                return Err(
                    "the objects with volumes must fit one workload in one namespace".to_owned(),
                );
            };
            workload["spec"]["data"] = crate::federate::data_rules("Paused");
            workload["spec"]["volumes"]["onDelete"] = json!("Retain");
            bundle::check_completed(workload)?;
        }
    }
    input.notes.push("each host needs a gateway, which carries the copies and the calls to the pods with volumes".to_owned());
    if let Some((tie, main)) = tiers.tie().zip(workloads.last_mut()) {
        main["spec"]["placement"]["together"] = json!([chart.name]);
        input.notes.push(format!("{tie}: is needed beside the pods with volumes, so '{stateless_name}' runs only in their host"));
    }
    Ok((workloads, tiers.plain_objects(chart.namespace)))
}

/// Adds the host name to the workload that has the entrance.
fn add_host(workloads: &mut [Value], host: &str) -> Result<(), String> {
    let manifests = |workload: &Value| {
        workload["spec"]["manifests"]
            .as_array()
            .cloned()
            .unwrap_or_default()
    };
    let target = entrance(&workloads.iter().flat_map(manifests).collect::<Vec<_>>())?;
    for workload in workloads {
        if entrance(&manifests(workload)).as_ref() == Ok(&target) {
            workload["spec"]["traffic"] = json!([{"host": host, "to": target}]);
            bundle::check_completed(workload)?;
        }
    }
    Ok(())
}

/// Makes one object fit for any cluster. Returns the changes, and the rules that will apply to it.
fn rewrite(located: &mut Located, mesh: bool) -> Result<Vec<String>, String> {
    let manifest = Manifest::try_from(located.object.clone())
        .map_err(|error| format!("{}: {error}", located.place))?;
    let mut changes = Vec::new();
    let left = leave_out(&mut located.object);
    if !left.is_empty() {
        changes.push(format!("left out {}", left.join(", ")));
    }
    changes.extend(kept(&located.object));
    if let Some(metadata) = located.object["metadata"].as_object_mut() {
        remove_empty(metadata, "namespace");
        if metadata
            .get("annotations")
            .is_some_and(|it| !it.is_object() && !it.is_null())
        {
            return Err(format!(
                "{located}: `metadata.annotations` must be a mapping"
            ));
        }
        if CLUSTER_SCOPED.contains(&manifest.kind.as_str())
            && metadata.remove("namespace").is_some()
        {
            changes.push("left out `metadata.namespace`, because its kind has none".to_owned());
        }
    }
    if mesh && manifest.group_kind().is("", "Service") {
        located.object["metadata"]["annotations"][ENDPOINTS_ANNOTATION] = json!("Anywhere");
        changes.push(format!("added `{ENDPOINTS_ANNOTATION}: Anywhere`"));
    }
    if let Some(why) = manifest.retention(Departure::Deleted) {
        changes.push(format!("stays when the workload is deleted, because {why}"));
    } else if let Some(why) = manifest.retention(Departure::Moved) {
        changes.push(format!(
            "stays in a host that the workload leaves, because {why}"
        ));
    }
    Ok(changes)
}

/// The namespace that most objects with pods name, or else most objects; `None` leaves the choice
/// to kubectl.
fn commonest_namespace(objects: &[Located]) -> Option<String> {
    let mut weights: BTreeMap<&str, usize> = BTreeMap::new();
    for located in objects
        .iter()
        .filter(|it| !it.text("/metadata/namespace").is_empty())
    {
        let has_pods = located.object["spec"]["template"].is_object();
        *weights
            .entry(located.text("/metadata/namespace"))
            .or_default() += if has_pods { objects.len() } else { 1 };
    }
    weights
        .into_iter()
        .max_by_key(|(_, weight)| *weight)
        .map(|(namespace, _)| namespace.to_owned())
}

/// A hash of all objects.
fn revision(objects: &[Located]) -> String {
    let hash = objects.iter().fold(Sha256::new(), |hash, it| {
        hash.chain_update(it.object.to_string())
    });
    hex::encode(&hash.finalize()[..8])
}
