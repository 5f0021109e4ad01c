//! Decides whether a share of a workload may run a second time for a while, because the member that
//! runs it is silent.

use crate::workload::{Manifest, ManifestId, Mode, SurgeWhen, WorkloadSpec};

impl WorkloadSpec {
    /// Whether it may surge while a member is silent: it is `Divided`, its author allows it, and
    /// each object is either harmless as a second instance or runs in one member only
    /// ([`tasks`](Self::tasks)). The pods of a custom kind are unknown.
    #[must_use]
    pub fn may_surge(&self) -> bool {
        self.allows_surge() && self.is_harmless_twice()
    }

    /// Whether its settings allow a surge, whatever its objects are.
    pub(super) fn allows_surge(&self) -> bool {
        self.placement.mode == Mode::Divided
            && self.failover.surge == SurgeWhen::MemberSilent
            && !self.suspend
    }

    fn is_harmless_twice(&self) -> bool {
        // Parts of jobs alone have nothing beside them that another member could run.
        let scales = self.manifests.iter().any(Manifest::is_scalable);
        let tasks = self.tasks();
        let tasks = |id: &ManifestId| scales && tasks.contains(id);
        let mut manifests = self.manifests.iter();
        manifests.all(|it| it.group_kind().may_run_twice() || tasks(&it.id()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::PlacementRules;

    fn surges(kinds: &[(&str, &str)], change: impl Fn(&mut WorkloadSpec)) -> bool {
        let manifests = kinds.iter().map(|(version, kind)| {
            json!({"apiVersion": version, "kind": kind, "metadata": {"name": "x"}})
        });
        let rules = PlacementRules::new(Mode::Divided);
        let namespace = "shop".parse().unwrap();
        let mut spec = WorkloadSpec::new(manifests.collect(), rules, &namespace).unwrap();
        change(&mut spec);
        spec.may_surge()
    }

    #[test]
    fn only_what_is_known_to_be_harmless_runs_a_second_time() {
        let web = [("apps/v1", "Deployment"), ("v1", "Service")];
        let asis = |_: &mut WorkloadSpec| {};
        let with = |other| surges(&[web[0], web[1], other], asis);
        assert!(surges(&web, asis));
        assert!(with(("networking.k8s.io/v1", "Ingress")));
        assert!(!with(("v1", "PersistentVolumeClaim")));
        assert!(with(("batch/v1", "Job")), "one member has it");
        assert!(!surges(&[("batch/v1", "Job")], asis));
        assert!(!with(("apps/v1", "StatefulSet")));
        assert!(!with(("postgres.example/v1", "Postgres")));
        assert!(!surges(&web, |spec| spec.failover.surge = SurgeWhen::Never));
        assert!(!surges(&web, |spec| spec.placement.mode = Mode::Duplicated));
        assert!(!surges(&web, |spec| spec.suspend = true));
    }
}
