//! The order in which the pods of an application stop and start in a move.

use crate::workload::{Manifest, Stop, WorkloadSpec};

impl Manifest {
    /// Whether a controller keeps a number of its pods running, and Hanse stops these pods.
    fn is_stopped_set(&self) -> bool {
        let of = self.group_kind();
        (of.is("apps", "Deployment") || of.is("apps", "StatefulSet"))
            && self.stop().ok().flatten() == Some(Stop::Scale)
    }

    /// Whether it brings requests from outside the cluster to a Service.
    fn is_entrance(&self) -> bool {
        match self.kind.as_str() {
            "Service" => matches!(
                self.object()["spec"]["type"].as_str(),
                Some("LoadBalancer" | "NodePort")
            ),
            kind => ["Ingress", "HTTPRoute"].contains(&kind),
        }
    }
}

impl WorkloadSpec {
    /// The Deployments and `StatefulSet`s that clients call, which stop before the other objects.
    /// Without a published Service, clients may call any of them.
    #[doc(hidden)]
    #[must_use]
    pub fn front(&self) -> Vec<&Manifest> {
        let targets = self
            .traffic
            .iter()
            .filter_map(|route| self.target_of(route));
        let entrances = self
            .manifests
            .iter()
            .filter(|manifest| manifest.is_entrance());
        let published: Vec<_> = targets
            .chain(entrances)
            .flat_map(|entrance| self.backends_of(entrance))
            .map(Manifest::id)
            .collect();
        let sets = self
            .manifests
            .iter()
            .filter(|manifest| manifest.is_stopped_set());
        sets.filter(|set| published.is_empty() || published.contains(&set.id()))
            .collect()
    }

    /// The Deployments and `StatefulSet`s whose pods a follower creates before it takes over. All
    /// these pods start together, so none of them may have to wait for the pods of an earlier wave.
    #[doc(hidden)]
    #[must_use]
    pub fn early_sets(&self) -> Vec<&Manifest> {
        if !self.has_fences() || self.suspend || self.is_job() {
            return Vec::new();
        }
        let awaited = self.manifests.iter().filter(|manifest| {
            let has_pods = manifest.stop().ok().flatten() != Some(Stop::Nothing);
            manifest.is_awaited() && has_pods && !self.is_driven(manifest)
        });
        let first_awaited = awaited.map(Manifest::stage).min();
        let is_early = |manifest: &&Manifest| {
            // The pods below a partition have an earlier template, whose fence may not wait.
            let update = &manifest.object()["spec"]["updateStrategy"]["rollingUpdate"];
            manifest.is_stopped_set()
                && update["partition"].as_u64().unwrap_or(0) == 0
                && first_awaited.is_none_or(|stage| manifest.stage() <= stage)
        };
        self.manifests.iter().filter(is_early).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::{FencedBy, Mode, PlacementRules, WAVE_ANNOTATION};

    fn set(kind: &str, name: &str) -> Value {
        let template = json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": name, "image": name}]}});
        json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {"selector": {"matchLabels": {"app": name}}, "template": template}})
    }

    fn service(name: &str, kind: &str) -> Value {
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"type": kind, "selector": {"app": name}, "ports": [{"port": 80}]}})
    }

    fn spec(manifests: Vec<Value>) -> WorkloadSpec {
        let mut spec = WorkloadSpec::new(
            manifests,
            PlacementRules::new(Mode::Single),
            &"shop".parse().unwrap(),
        )
        .unwrap();
        spec.failover.fencing = FencedBy::Sidecar;
        spec
    }

    fn names(manifests: Vec<&Manifest>) -> Vec<&str> {
        manifests
            .into_iter()
            .map(|manifest| manifest.name.as_str())
            .collect()
    }

    #[test]
    fn the_pods_behind_a_published_service_stop_first() {
        let with = |kind| {
            spec(vec![
                set("StatefulSet", "db"),
                service("db", "ClusterIP"),
                set("Deployment", "web"),
                service("web", kind),
            ])
        };
        assert_eq!(names(with("LoadBalancer").front()), ["web"]);
        assert_eq!(names(with("ClusterIP").front()), ["db", "web"]);
    }

    #[test]
    fn pods_that_wait_for_an_earlier_wave_are_not_created_early() {
        let (mut database, web) = (set("StatefulSet", "db"), set("Deployment", "web"));
        assert_eq!(
            names(spec(vec![database.clone(), web.clone()]).early_sets()),
            ["db", "web"]
        );
        database["metadata"]["annotations"] = json!({WAVE_ANNOTATION: "45"});
        assert_eq!(names(spec(vec![database, web]).early_sets()), ["db"]);
    }
}
