//! Workloads that format 1 accepted and today's rules refuse. They keep running; their author has
//! to mend them with the next edit.

use super::{SpecError, WorkloadSpec, check_manifest::check_manifest};
use crate::id::Namespace;

/// The fields of `placement` in format 1.
const PLACEMENT_FIELDS: [&str; 4] = ["mode", "replicas", "matchLabels", "domicile"];

impl WorkloadSpec {
    /// [`check`](Self::check) for a host. A specification that format 1 could have written is
    /// exempt from the newer rules about counts, stops and exported fields: they protect its
    /// author. The host sets the namespace and drops server-set metadata in any case.
    pub fn check_as_host(&self, namespace: &Namespace) -> Result<(), SpecError> {
        match self.check(namespace) {
            Err(error) if is_newer_rule(&error) && self.has_only_fields_of_format_1() => {
                let mut errors = self
                    .manifests
                    .iter()
                    .filter_map(|it| check_manifest(it, namespace).err());
                errors
                    .find(|it| !is_newer_rule(it))
                    .map_or_else(|| self.check_size(), Err)
            }
            checked => checked,
        }
    }

    fn has_only_fields_of_format_1(&self) -> bool {
        // Every newer field is left out while it has its default.
        let json = serde_json::to_value(self).unwrap_or_default();
        let mut placement = json["placement"].as_object().into_iter().flatten();
        json.as_object().is_some_and(|fields| fields.len() == 2)
            && placement.all(|(name, _)| PLACEMENT_FIELDS.contains(&name.as_str()))
    }
}

fn is_newer_rule(error: &SpecError) -> bool {
    matches!(
        error,
        SpecError::WhichScales { .. }
            | SpecError::SingleCount { .. }
            | SpecError::Autoscaled { .. }
            | SpecError::NoStop { .. }
            | SpecError::ClusterAddress { .. }
            | SpecError::ForbiddenMetadata {
                field: "creationTimestamp" | "selfLink",
                ..
            }
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::Mode;

    #[test]
    fn a_host_takes_an_exported_single_of_format_1_and_runs_one_replica() {
        let shop = "shop".parse().unwrap();
        let exported = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "spec": {"replicas": 3},
            "metadata": {"name": "web", "creationTimestamp": "2026-01-01T00:00:00Z"},
        });
        let mut spec: WorkloadSpec = serde_json::from_value(
            json!({"manifests": [exported], "placement": {"mode": Mode::Single}}),
        )
        .unwrap();
        assert_eq!(spec.check_as_host(&shop), Ok(()));
        assert_eq!(spec.counts().total(), 1);
        spec.suspend = true;
        assert_eq!(
            spec.check_as_host(&shop),
            Err(spec.check(&shop).unwrap_err())
        );
    }
}
