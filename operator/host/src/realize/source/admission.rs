//! The decisions of the admission webhook. The webhook reads only the API server, so a standby
//! operator makes the same decisions.

use hanse_core::{
    data::admitted_database_within,
    fields,
    id::{OwnerName, WorkloadKey},
    source::{Admission, HOLD_LABEL},
    workload::GroupKind,
};
use hanse_operator_member::cluster::{CallError, bounded};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, api::ListParams};
use serde_json::Value;

use crate::realize::objects::{
    hold::FENCED,
    inventory::{SourceObjects, find_in},
    limits,
};

/// The object of an `AdmissionRequest` with the additions of the source that it belongs to; `None`
/// for any other object.
///
/// `own_namespace` is the namespace of the operator, and `now` is in seconds since 1970.
pub async fn with_additions(
    client: &Client,
    (owner, own_namespace): (&OwnerName, &str),
    request: &Value,
    now: i64,
) -> Result<Option<Value>, CallError> {
    let (new, old) = (&request["object"], &request["oldObject"]);
    let mut sources = Vec::new();
    let namespace = request["namespace"].as_str().unwrap_or_default();
    if old.is_null() && !namespace.is_empty() {
        sources = sources_in(client, (owner, own_namespace), namespace).await?;
    }
    if GroupKind::of(new).is_database() {
        let fenced = sources.into_iter().filter(|(_, is_fenced)| *is_fenced);
        let mut databases = fenced.filter_map(|(observed, _)| observed.database);
        let wanted = databases.find(|(id, _)| fields::name(new) == id.name);
        let limits = limits::read(client, namespace).await?;
        return Ok(admitted_database_within(
            &limits,
            new,
            old,
            wanted.map(|(_, setup)| setup),
            now,
        ));
    }
    for (observed, is_fenced) in sources {
        if let Some((hold, admission)) = observed.hold.zip(observed.admission)
            && admission.applies_to(new, &hold, is_fenced)
        {
            let mut pod = new.clone();
            admission.add_to(&mut pod);
            Admission::fit(&mut pod, &limits::read(client, namespace).await?);
            return Ok(Some(pod));
        }
    }
    Ok(None)
}

/// Each source with a hold in `namespace`, and whether that hold requires fences.
///
/// A hold only names its workload. The additions come from that workload's inventory in
/// `own_namespace`, which no tenant can write.
async fn sources_in(
    client: &Client,
    (owner, own_namespace): (&OwnerName, &str),
    namespace: &str,
) -> Result<Vec<(SourceObjects, bool)>, CallError> {
    let maps = |namespace: &str| Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let holds = bounded(maps(namespace).list(&ListParams::default().labels(HOLD_LABEL))).await?;
    let mut sources = Vec::new();
    for data in holds.into_iter().filter_map(|hold| hold.data) {
        let name = data.get("workload").map_or("", String::as_str);
        let Ok(key) = format!("{owner}/{namespace}/{name}").parse::<WorkloadKey>() else {
            continue;
        };
        let inventory = find_in(&maps(own_namespace), &key).await?;
        let observed = inventory.and_then(|inventory| inventory.source);
        sources.extend(observed.map(|observed| (*observed, data.contains_key(FENCED))));
    }
    Ok(sources)
}
