//! Workloads that format 1 accepted and today's rules refuse. They keep running; their author has to mend them with the next edit.

use super::{SpecError, WorkloadSpec, check::check_manifest};
use crate::id::Namespace;

/// The fields of `placement` in format 1.
const PLACEMENT_FIELDS: [&str; 4] = ["mode", "replicas", "matchLabels", "domicile"];

impl WorkloadSpec {
    /// [`check`](Self::check) for a host. A specification that format 1 could have written is exempt from the newer rules about counts,
    /// stops and cluster addresses: they protect its author, not the host.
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
    )
}
