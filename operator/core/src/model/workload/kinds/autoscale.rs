//! Autoscalers among the objects of a workload: their limits are divided over the hosts like
//! replicas.

use crate::{
    json::Json,
    workload::{GroupKind, Manifest, ManifestId, SpecError, WorkloadSpec},
};

/// The default of `maxReplicaCount` in KEDA.
const KEDA_MAX: u32 = 100;

/// A `HorizontalPodAutoscaler` or a `ScaledObject` of KEDA, and the object of the same workload
/// that it scales.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Autoscaler {
    /// The autoscaler.
    pub id: ManifestId,
    /// Its scale target.
    pub target: ManifestId,
    /// The fewest replicas in all.
    pub min: u32,
    /// The most replicas in all; never fewer than `min`.
    pub max: u32,
}

impl WorkloadSpec {
    /// The autoscalers of objects of this workload.
    #[must_use]
    pub fn autoscalers(&self) -> Vec<Autoscaler> {
        let manifests = self.manifests.iter();
        manifests.filter_map(|it| self.autoscaler(it)).collect()
    }

    /// The autoscaler of this object, if there is one among the manifests.
    #[must_use]
    pub fn autoscaler_of(&self, target: &ManifestId) -> Option<Autoscaler> {
        let mut autoscalers = self.autoscalers().into_iter();
        autoscalers.find(|autoscaler| autoscaler.target == *target)
    }

    /// An autoscaler decides the replicas alone, within limits that the mode allows.
    pub(in crate::model::workload) fn check_autoscaled(
        &self,
        manifest: &Manifest,
    ) -> Result<(), SpecError> {
        // Level 2 accepted any count beside a `ScaledObject`.
        let autoscaler = self.autoscaler_of(&manifest.id());
        let Some(autoscaler) = autoscaler.filter(|it| !it.id.group_kind.is_keda_scaler()) else {
            return Ok(());
        };
        let rules = &self.placement;
        let scales = rules.scales.as_ref();
        let name = format!("{} '{}'", autoscaler.id.group_kind.kind, autoscaler.id.name);
        if rules.replicas.is_some_and(|count| count > 0)
            && scales.is_none_or(|scales| scales.is(manifest))
        {
            return Err(SpecError::Autoscaled {
                object: manifest.to_string(),
                autoscaler: name,
            });
        }
        if self.runs_one_of_each() && autoscaler.max > 1 {
            return Err(SpecError::SingleCount {
                object: name,
                field: "maxReplicas",
                count: autoscaler.max,
            });
        }
        Ok(())
    }

    /// The object of this workload that `autoscaler` scales; `None` if it is no autoscaler.
    #[must_use]
    pub fn scale_target(&self, autoscaler: &Manifest) -> Option<ManifestId> {
        let reference = autoscaler.object().pointer("/spec/scaleTargetRef")?;
        let of = autoscaler.group_kind();
        of.limit_fields()?;
        let kind = reference["kind"]
            .as_str()
            .or_else(|| of.is_keda_scaler().then_some("Deployment"))?;
        let name = reference["name"].as_str()?;
        let mut scalable = self.manifests.iter().filter(|it| it.is_scalable());
        scalable
            .find(|it| it.kind == kind && it.name == name)
            .map(Manifest::id)
    }

    fn autoscaler(&self, manifest: &Manifest) -> Option<Autoscaler> {
        let target = self.scale_target(manifest)?;
        let id = manifest.id();
        let [min, max] = id.group_kind.limit_fields()?.map(|field| {
            let limit = manifest.object()["spec"].get(field).and_then(Json::as_u64);
            limit.and_then(|limit| u32::try_from(limit).ok())
        });
        let min = min.unwrap_or(1).max(1);
        let max = match id.group_kind.is_keda_scaler() {
            false => max?,
            true if !self.has_edition() => return None,
            true if self.runs_one_of_each() => {
                return Some(Autoscaler {
                    id,
                    target,
                    min: 1,
                    max: 1,
                });
            }
            true => max.unwrap_or(KEDA_MAX),
        };
        Some(Autoscaler {
            id,
            target,
            min,
            max: max.max(min),
        })
    }
}

impl GroupKind {
    /// The fields of `spec` with the minimum and the maximum, if it is an autoscaler.
    #[must_use]
    pub fn limit_fields(&self) -> Option<[&'static str; 2]> {
        match (self.group.as_str(), self.kind.as_str()) {
            ("autoscaling", "HorizontalPodAutoscaler") => Some(["minReplicas", "maxReplicas"]),
            ("keda.sh", "ScaledObject") => Some(["minReplicaCount", "maxReplicaCount"]),
            _ => None,
        }
    }

    /// Whether KEDA starts pods for its objects, also from zero.
    #[must_use]
    pub fn is_keda_scaler(&self) -> bool {
        self.is("keda.sh", "ScaledObject") || self.is("keda.sh", "ScaledJob")
    }
}
