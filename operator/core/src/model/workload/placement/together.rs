//! The objects whose replicas stay in one member, while other objects are divided.

use std::collections::BTreeSet;

use crate::workload::{Manifest, ManifestId, Mode, Runs, SpecError, WorkloadSpec};

/// The annotation of a manifest that says whether its replicas may be divided over members.
pub const DIVIDE_ANNOTATION: &str = "hanse.dev/divide";

impl WorkloadSpec {
    /// The objects whose replicas one member runs together. Unless their author says otherwise
    /// these are the `StatefulSet`s: each of their pods has a name by which the others find it, and
    /// two members would both begin with the first.
    #[must_use]
    pub fn kept_together(&self) -> BTreeSet<ManifestId> {
        if self.placement.mode != Mode::Divided {
            return BTreeSet::new();
        }
        let scalable = self.manifests.iter().filter(|it| it.is_scalable());
        let together = scalable.filter(|it| !it.is_divided());
        together.map(Manifest::id).collect()
    }
}

impl Manifest {
    fn is_divided(&self) -> bool {
        let is_stateful = self.group_kind().runs() == Runs::NamedReplicas;
        self.own_divide().ok().flatten().unwrap_or(!is_stateful)
    }

    /// The choice in its annotation.
    pub(in crate::model::workload) fn own_divide(&self) -> Result<Option<bool>, SpecError> {
        self.choice(
            DIVIDE_ANNOTATION,
            &[("Always", true), ("Never", false)],
            "'Always' or 'Never'",
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::PlacementRules;

    #[test]
    fn the_replicas_of_a_stateful_set_stay_together_unless_its_author_says_otherwise() {
        let together = |mode: Mode, kind: &str, divide: Option<&str>| {
            let annotations = divide.map(|it| json!({DIVIDE_ANNOTATION: it}));
            let object = json!({
                "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "x", "annotations": annotations.unwrap_or_default()},
            });
            let rules = PlacementRules::new(mode);
            let spec = WorkloadSpec::new(vec![object], rules, &"shop".parse().unwrap()).unwrap();
            spec.check_as_author().map_err(|error| error.to_string())?;
            Ok::<_, String>(!spec.kept_together().is_empty())
        };
        let divided = |kind, divide| together(Mode::Divided, kind, divide);
        assert_eq!(divided("StatefulSet", None), Ok(true));
        assert_eq!(divided("StatefulSet", Some("Always")), Ok(false));
        assert_eq!(divided("Deployment", None), Ok(false));
        assert_eq!(divided("Deployment", Some("Never")), Ok(true));
        assert_eq!(divided("ConfigMap", None), Ok(false));
        assert_eq!(together(Mode::Duplicated, "StatefulSet", None), Ok(false));
        let words = "manifest StatefulSet 'x' must have 'Always' or 'Never' in annotation 'hanse.dev/divide', not 'no'";
        assert_eq!(divided("StatefulSet", Some("no")), Err(words.to_owned()));
    }
}
