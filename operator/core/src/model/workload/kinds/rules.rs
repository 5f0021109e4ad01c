//! The options by which an author controls how the objects of a workload are applied and removed.

use serde::{Deserialize, Serialize};

use crate::workload::{Manifest, SpecError, WorkloadSpec};

/// The retention of a workload's `PersistentVolumeClaim` manifests. The claims from a
/// `StatefulSet`'s templates follow its own `persistentVolumeClaimRetentionPolicy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Volumes {
    /// When a placement is taken away from a member.
    pub on_move: VolumePolicy,
    /// When the workload is deleted.
    pub on_delete: VolumePolicy,
}

impl Default for Volumes {
    fn default() -> Self {
        Self {
            on_move: VolumePolicy::Retain,
            on_delete: VolumePolicy::Delete,
        }
    }
}

/// The retention of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumePolicy {
    /// Its claim stays, with the data.
    Retain,
    /// Its claim is deleted; the volume's reclaim policy decides about the data.
    Delete,
}

/// The objects that a host keeps when it removes a placement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    /// No object.
    #[default]
    Nothing,
    /// Its `PersistentVolumeClaim`s, for when it comes back.
    Volumes,
    /// All its objects, no longer managed.
    Everything,
}

impl From<VolumePolicy> for Keep {
    fn from(policy: VolumePolicy) -> Self {
        match policy {
            VolumePolicy::Retain => Self::Volumes,
            VolumePolicy::Delete => Self::Nothing,
        }
    }
}

/// The policy for an existing object that was not made for the workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Adopt {
    /// It is left alone, and the workload says so.
    #[default]
    Never,
    /// It is adopted if applying the manifest changes no field that another manager set.
    IfUnchanged,
    /// It is taken over.
    Always,
}

/// The policy for a field that another manager has set to another value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conflicts {
    /// The field stays, and the status reports the conflict. A change with kubectl in a host is
    /// reverted.
    #[default]
    Refuse,
    /// It is taken over.
    Force,
}

/// The policy for an edit of an immutable field.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnImmutable {
    /// It stays as it is, and the workload says so.
    #[default]
    Fail,
    /// The object is deleted with its pods, and created again.
    Recreate,
}

/// The annotation of a manifest that says it for this object alone.
pub const ON_IMMUTABLE_ANNOTATION: &str = "hanse.dev/on-immutable";

impl WorkloadSpec {
    /// This object's policy for an edit of an immutable field: its annotation, or else the
    /// workload's policy.
    #[must_use]
    pub fn on_immutable_of(&self, manifest: &Manifest) -> OnImmutable {
        let own = manifest.own_on_immutable().ok().flatten();
        own.unwrap_or(self.on_immutable)
    }
}

impl Manifest {
    pub(in crate::model::workload) fn own_on_immutable(
        &self,
    ) -> Result<Option<OnImmutable>, SpecError> {
        self.choice(
            ON_IMMUTABLE_ANNOTATION,
            &[
                ("Fail", OnImmutable::Fail),
                ("Recreate", OnImmutable::Recreate),
            ],
            "'Fail' or 'Recreate'",
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{
        OnImmutable::{Fail, Recreate},
        *,
    };
    use crate::workload::{Mode, PlacementRules};

    #[test]
    fn an_object_may_say_what_becomes_of_it_when_it_cannot_be_changed() {
        let of = |annotation: Option<&str>, workload: OnImmutable| {
            let annotations = annotation.map(|it| json!({ON_IMMUTABLE_ANNOTATION: it}));
            let job = json!({
                "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x", "annotations": annotations.unwrap_or_default()},
            });
            let rules = PlacementRules::new(Mode::Divided);
            let mut spec = WorkloadSpec::new(vec![job], rules, &"shop".parse().unwrap()).unwrap();
            spec.on_immutable = workload;
            spec.check_as_author().map_err(|error| error.to_string())?;
            Ok::<_, String>(spec.on_immutable_of(&spec.manifests[0]))
        };
        assert_eq!(of(None, Fail), Ok(Fail));
        assert_eq!(of(None, Recreate), Ok(Recreate));
        assert_eq!(of(Some("Recreate"), Fail), Ok(Recreate));
        assert_eq!(of(Some("Fail"), Recreate), Ok(Fail));
        let words = "manifest Job 'x' must have 'Fail' or 'Recreate' in annotation 'hanse.dev/on-immutable', not 'recreate'";
        assert_eq!(of(Some("recreate"), Fail), Err(words.to_owned()));
    }
}
