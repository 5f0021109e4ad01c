//! The most that a specification asks for. Quotas and the ceilings of usage count it, so the result
//! is a rule of the ledger.

use crate::{
    capacity::{PodDemand, Resources},
    workload::{Autoscaler, Manifest, Pods, Runs, ScaleTarget, Share, WorkloadSpec},
};

impl WorkloadSpec {
    /// Its counts at the highest entry of its timetable.
    pub(crate) fn highest_counts(&self) -> Share {
        self.counts_with(self.most_by_time())
    }

    /// The sum of `each` over the pods of a share, with every autoscaler at its limit.
    pub(crate) fn most_of(
        &self,
        pods: &Pods,
        share: &Share,
        each: fn(&PodDemand) -> Resources,
    ) -> Resources {
        if self.suspend {
            return Resources::default();
        }
        let mut most = share.clone();
        for Autoscaler { id, target, .. } in self.autoscalers() {
            let target = ScaleTarget::Object(target);
            let count = share.of(&ScaleTarget::Limit(id)).max(share.of(&target));
            most.set(target, count);
        }
        let demands = pods.added(None, &most);
        demands
            .iter()
            .fold(Resources::default(), |sum, (pod, count)| {
                sum.plus(&each(pod).repeated(*count))
            })
    }

    /// Whether it may run pods that [`most_of`](Self::most_of) does not count.
    pub(crate) fn has_unknown_pods(&self) -> bool {
        let is_unknown = |manifest: &Manifest| {
            let kind = manifest.group_kind();
            matches!(kind.runs(), Runs::Daemons | Runs::ScheduledJobs)
                || kind.is_custom() && !kind.has_pods() && !kind.is_keda_scaler()
        };
        self.data.is_some() || self.manifests.iter().any(is_unknown)
    }
}
