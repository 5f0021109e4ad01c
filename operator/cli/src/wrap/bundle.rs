//! Splits a chart into a main workload and companions: one for each other namespace, and as many as
//! its passive objects need.

use std::collections::BTreeMap;

use hanse_core::workload::{
    LAST_PASSIVE_WAVE, MAX_COMPANIONS, MAX_MANIFESTS, MAX_SPEC_BYTES, Manifest, Mode,
    PlacementRules, WorkloadSpec,
};
use hanse_crds::names;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::input::{Input, Located};

/// The most JSON of one chart: half of an owner's room in a ledger of the default size.
const MAX_CHART_BYTES: usize = 8 * 1024 * 1024;

/// The room for manifests in one workload. The rest is for its placement and its ties.
const ROOM_BYTES: usize = MAX_SPEC_BYTES - 4 * 1024;

/// The settings that all workloads of a chart share.
pub(super) struct Chart<'a> {
    pub(super) name: &'a str,
    pub(super) namespace: Option<&'a str>,
    pub(super) mode: Mode,
    pub(super) revision: &'a str,
}

struct Item {
    located: Located,
    manifest: Manifest,
    bytes: usize,
}

/// The objects of one companion.
struct CompanionObjects {
    name: String,
    namespace: Option<String>,
    items: Vec<Item>,
}

impl Chart<'_> {
    /// The companions, and last the main workload.
    pub(super) fn workloads(&self, input: &mut Input) -> Result<Vec<Value>, String> {
        let mut namespaces = self.by_namespace(std::mem::take(&mut input.objects))?;
        let mut main = namespaces.remove(&None).unwrap_or_default();
        if let (true, Some((Some(other), items))) = (main.is_empty(), namespaces.first_key_value())
        {
            let own = self.namespace.unwrap_or_default();
            return Err(format!(
                "{} is in namespace '{other}', and no object is in '{own}': pass `-n {other}`",
                items[0].located
            ));
        }
        let mut parts = self.overflow(&mut main, self.namespace);
        for (namespace, mut items) in namespaces {
            parts.extend(self.overflow(&mut items, namespace.as_deref()));
            // Every host needs the roles and agents, wherever the replicas and Jobs of that
            // namespace run.
            let has_placed = items.iter().any(Item::is_placed);
            let (everywhere, placed): (Vec<_>, Vec<_>) = items.into_iter().partition(|it| {
                !has_placed
                    || it.is_movable()
                    || ["DaemonSet", "ServiceAccount"].contains(&it.manifest.kind.as_str())
            });
            for (suffix, items) in [("", everywhere), (".pods", placed)] {
                if !items.is_empty() {
                    parts.push(CompanionObjects {
                        name: self.part_name(namespace.as_deref()) + suffix,
                        namespace: namespace.clone(),
                        items,
                    });
                }
            }
        }
        if parts.len() > MAX_COMPANIONS {
            return Err(format!(
                "the objects need {} companion workloads, and the limit is {MAX_COMPANIONS}: wrap fewer at once",
                parts.len()
            ));
        }
        let (mut workloads, mut companions) = (Vec::new(), Vec::new());
        for CompanionObjects {
            name,
            namespace,
            items,
        } in &parts
        {
            let mode = if items.iter().any(Item::is_placed) {
                self.mode
            } else {
                Mode::Duplicated
            };
            let mut companion = workload(name, namespace.as_deref(), mode, items)?;
            companion["spec"]["bundle"] =
                json!({"revision": self.revision, "main": reference(self.name, self.namespace)});
            let awaited = mode == Mode::Duplicated && items.iter().all(Item::is_early);
            companions.push(json!({"workload": companion["metadata"], "awaited": awaited}));
            workloads.push(companion);
            let within = namespace
                .as_ref()
                .map_or_default(|it| format!(" in namespace '{it}'"));
            input.notes.extend(items.iter().map(|it| {
                format!(
                    "{}: is in the companion workload '{name}'{within}",
                    it.located
                )
            }));
        }
        let mut main = workload(self.name, self.namespace, self.mode, &main)?;
        if !companions.is_empty() {
            main["spec"]["bundle"] = json!({"revision": self.revision, "companions": companions});
        }
        workloads.push(main);
        Ok(workloads)
    }

    /// The objects without their namespaces. The key of the main namespace is `None`.
    fn by_namespace(
        &self,
        objects: Vec<Located>,
    ) -> Result<BTreeMap<Option<String>, Vec<Item>>, String> {
        let (mut namespaces, mut total) = (BTreeMap::<_, Vec<_>>::new(), 0);
        for mut located in objects {
            let namespace = located.object["metadata"]
                .as_object_mut()
                .and_then(|it| it.remove("namespace"));
            let namespace = namespace
                .map(|it| it.to_string().replace('"', ""))
                .filter(|it| Some(it.as_str()) != self.namespace);
            let bytes = located.object.to_string().len() + 1;
            total += bytes;
            if total > MAX_CHART_BYTES {
                return Err(format!(
                    "the objects exceed the limit of {} MiB of JSON: wrap fewer at once",
                    MAX_CHART_BYTES >> 20
                ));
            }
            // Alone first, so that an error names the file and the line.
            let manifest = check(vec![located.object.clone()], None, Mode::Duplicated)
                .map_err(|error| format!("{located}: {error}"))?
                .manifests
                .remove(0);
            namespaces.entry(namespace).or_default().push(Item {
                located,
                manifest,
                bytes,
            });
        }
        Ok(namespaces)
    }

    /// Moves passive objects out of `items`, the largest first, until the rest fits one workload.
    fn overflow(&self, items: &mut Vec<Item>, namespace: Option<&str>) -> Vec<CompanionObjects> {
        let mut parts: Vec<CompanionObjects> = Vec::new();
        while items.len() > 1
            && (items.len() > MAX_MANIFESTS || bytes(items) > ROOM_BYTES)
            && parts.len() <= MAX_COMPANIONS
        {
            let Some((index, _)) = items
                .iter()
                .enumerate()
                .filter(|(_, it)| it.is_movable())
                .max_by_key(|(_, it)| it.bytes)
            else {
                break;
            };
            let item = items.remove(index);
            let fits = |part: &&mut CompanionObjects| {
                part.items[0].is_early() == item.is_early()
                    && part.items.len() < MAX_MANIFESTS
                    && bytes(&part.items) + item.bytes <= ROOM_BYTES
            };
            match parts.iter_mut().find(fits) {
                Some(part) => part.items.push(item),
                None => parts.push(CompanionObjects {
                    name: format!("{}.part-{}", self.part_name(namespace), parts.len() + 1),
                    namespace: namespace.map(str::to_owned),
                    items: vec![item],
                }),
            }
        }
        parts
    }

    /// Releases of one name in several namespaces may all have objects in kube-system.
    fn part_name(&self, namespace: Option<&str>) -> String {
        match self.namespace.filter(|_| namespace != self.namespace) {
            Some(main) => format!("{}.{main}", self.name),
            None => self.name.to_owned(),
        }
    }
}

impl Item {
    /// Whether the mode decides where it is, as opposed to being in every host.
    fn is_placed(&self) -> bool {
        (self.manifest.group_kind().pod_pointer().is_some() && self.manifest.kind != "DaemonSet")
            || self.manifest.is_scalable()
            || self.manifest.is_external()
    }

    fn is_early(&self) -> bool {
        self.manifest.wave() <= LAST_PASSIVE_WAVE
    }

    /// Whether it works the same in another workload.
    fn is_movable(&self) -> bool {
        const KINDS: [&str; 11] = [
            "ClusterRole",
            "ClusterRoleBinding",
            "ConfigMap",
            "CustomResourceDefinition",
            "GrafanaDashboard",
            "PodMonitor",
            "PrometheusRule",
            "Role",
            "RoleBinding",
            "Secret",
            "ServiceMonitor",
        ];
        let is_token = self.located.text("/type") == "kubernetes.io/service-account-token";
        let is_hook = self.manifest.is_awaited()
            || !self
                .located
                .text("/metadata/annotations/hanse.dev~1run-on")
                .is_empty();
        KINDS.contains(&self.manifest.kind.as_str()) && !is_token && !is_hook
    }
}

fn bytes(items: &[Item]) -> usize {
    items.iter().map(|it| it.bytes).sum()
}

fn reference(name: &str, namespace: Option<&str>) -> Value {
    namespace.map_or_else(
        || json!({"name": name}),
        |namespace| json!({"name": name, "namespace": namespace}),
    )
}

fn workload(
    name: &str,
    namespace: Option<&str>,
    mode: Mode,
    items: &[Item],
) -> Result<Value, String> {
    let manifests: Vec<_> = items.iter().map(|it| it.located.object.clone()).collect();
    check(manifests.clone(), namespace, mode)?;
    Ok(json!({
        "apiVersion": names::API_VERSION,
        "kind": "FederatedWorkload",
        "metadata": reference(name, namespace),
        "spec": {"placement": {"mode": mode}, "manifests": manifests},
    }))
}

/// The checks of the author's operator.
fn check(
    manifests: Vec<Value>,
    namespace: Option<&str>,
    mode: Mode,
) -> Result<WorkloadSpec, String> {
    let namespace = namespace
        .unwrap_or("default")
        .parse()
        .map_err(|error| format!("{error}"))?;
    let spec = WorkloadSpec::new(manifests, PlacementRules::new(mode), &namespace);
    spec.and_then(|spec| spec.check_as_author().map(|()| spec))
        .map_err(|error| error.to_string())
}

/// The checks of a workload that has got `data` or `traffic`.
pub(super) fn check_completed(workload: &Value) -> Result<(), String> {
    fn field<T: DeserializeOwned + Default>(workload: &Value, pointer: &str) -> Result<T, String> {
        let value = workload.pointer(pointer).map(T::deserialize);
        value
            .transpose()
            .map(Option::unwrap_or_default)
            .map_err(|error| error.to_string())
    }
    let namespace = workload["metadata"]["namespace"].as_str();
    let mode: Option<Mode> = field(workload, "/spec/placement/mode")?;
    let mut spec = check(
        field(workload, "/spec/manifests")?,
        namespace,
        mode.unwrap_or(Mode::Divided),
    )?;
    spec.traffic = field(workload, "/spec/traffic")?;
    spec.data = field(workload, "/spec/data")?;
    if let Some(data) = &spec.data {
        data.complete(&mut spec.failover);
    }
    let namespace = namespace
        .unwrap_or("default")
        .parse()
        .map_err(|error| format!("{error}"))?;
    spec.check_draft(&namespace)
        .map_err(|error| error.to_string())
}
