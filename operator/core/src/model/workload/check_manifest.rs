//! The rules for a single manifest that can be checked without a cluster.

use std::collections::BTreeSet;

use super::{GroupKind, Manifest, SERVER_SET, SpecError, size::check_names};
use crate::{id::Namespace, json::Json};

/// Fields that only a cluster sets, in an object that was exported from one: every other cluster
/// would refuse it, or could not run it.
pub(super) fn check_exported(manifest: &Manifest) -> Result<(), SpecError> {
    let GroupKind { group, kind } = manifest.group_kind();
    let of = |pointer: &str| manifest.object().pointer(pointer);
    let (field, why) = match (group.as_str(), kind.as_str()) {
        ("", "Pod") if of("/spec/nodeName").is_some() => {
            ("spec.nodeName", "is a node of one cluster")
        }
        ("batch", "Job") if of("/spec/manualSelector") != Some(&Json::Bool(true)) => {
            let made = "/spec/selector/matchLabels/batch.kubernetes.io~1controller-uid";
            if of(made).is_none() {
                return Ok(());
            }
            let why =
                "an API server made for one Job, with the labels `controller-uid` and `job-name`";
            ("spec.selector", why)
        }
        _ => return Ok(()),
    };
    let object = manifest.to_string();
    Err(SpecError::OfOneCluster { object, field, why })
}

/// The address that one cluster gave a Service, if the manifest carries one.
fn own_address(service: &Json) -> Option<String> {
    let address = service.pointer("/spec/clusterIP")?.as_str()?;
    (!address.is_empty() && address != "None").then(|| address.to_owned())
}

pub(super) fn check_manifests(
    manifests: &[Manifest],
    namespace: &Namespace,
) -> Result<(), SpecError> {
    let mut seen = BTreeSet::new();
    for manifest in manifests {
        check_manifest(manifest, namespace)?;
        if !seen.insert(manifest.id()) {
            return Err(SpecError::Twice {
                object: manifest.to_string(),
            });
        }
    }
    Ok(())
}

pub(super) fn check_manifest(manifest: &Manifest, namespace: &Namespace) -> Result<(), SpecError> {
    check_object(manifest)?;
    match manifest.namespace() {
        Some(actual) if actual != namespace.as_str() => Err(SpecError::ForeignNamespace {
            object: manifest.to_string(),
            expected: namespace.to_string(),
            actual: actual.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// The rules for the names, the kind and the wave of an object.
pub(super) fn check_head(manifest: &Manifest) -> Result<(), SpecError> {
    check_names(manifest)?;
    let object = manifest.to_string();
    if manifest.group_kind().group == "hanse.dev" {
        return Err(SpecError::OwnGroup { object });
    }
    let items = manifest.object()["items"].as_array();
    if items.is_some() && manifest.kind.ends_with("List") {
        return Err(SpecError::List { object });
    }
    manifest.own_wave().map(drop)
}

/// The rules for each object by itself.
pub(super) fn check_object(manifest: &Manifest) -> Result<(), SpecError> {
    check_head(manifest)?;
    let object = manifest.to_string();
    manifest.own_scale()?;
    let is_set = |pointer: &str| {
        let value = manifest.object().pointer(pointer);
        value.is_some_and(|value| !value.is_null())
    };
    if let Some(field) = SERVER_SET
        .iter()
        .find(|field| is_set(&format!("/metadata/{field}")))
    {
        return Err(SpecError::ForbiddenMetadata { object, field });
    }
    if manifest.id().to_string().starts_with("Service/")
        && let Some(address) = own_address(manifest.object())
    {
        return Err(SpecError::ClusterAddress { object, address });
    }
    Ok(())
}
