//! The names and ports by which clients call the pods behind a headless Service.

use super::services::selects;
use crate::{
    json::Json,
    workload::{Manifest, ScaleTarget, ServicePort, Share, WorkloadSpec},
};

/// The most pods of a headless Service whose names reach across members. Each name takes ports of
/// the gateway pods.
const MAX_POD_NAMES: usize = 32;

impl Manifest {
    pub(crate) fn is_headless(&self) -> bool {
        self.object()["spec"]["clusterIP"] == "None"
    }
}

impl WorkloadSpec {
    /// The pods that have a DNS name below `service`: the pods of each `StatefulSet` that names it
    /// as its `serviceName`. The names stay while no member has a share, so that a move changes no
    /// address.
    pub(crate) fn pod_names(&self, service: &Manifest, shares: &[&Share]) -> Vec<String> {
        let mut names = Vec::new();
        for set in self.manifests.iter().filter(|set| selects(service, set)) {
            let spec = &set.object()["spec"];
            if set.kind != "StatefulSet" || spec["serviceName"] != service.name.as_str() {
                continue;
            }
            let target = ScaleTarget::Object(set.id());
            let placed = shares.iter().map(|share| share.of(&target));
            let replicas = placed.fold(set.replicas().unwrap_or(1), u32::max);
            let start = spec["ordinals"]["start"].as_u64().unwrap_or(0);
            let ordinals = start..start.saturating_add(replicas.into());
            let pods = ordinals.map(|ordinal| format!("{}-{ordinal}", set.name));
            names.extend(pods.take(MAX_POD_NAMES - names.len()));
        }
        names
    }

    /// `ports` with the numbers on which the pods listen. No proxy translates the ports of a
    /// headless Service, so its clients call these.
    pub(in crate::model::workload) fn ports_of_pods(
        &self,
        service: &Manifest,
        ports: Vec<ServicePort>,
    ) -> Vec<ServicePort> {
        let mut distinct: Vec<ServicePort> = Vec::new();
        for mut port in ports {
            let target = port.target_port.take();
            let number = target.and_then(|target| self.port_number(service, &target));
            port.port = number.unwrap_or(port.port);
            if distinct.iter().all(|other| other.port != port.port) {
                distinct.push(port);
            }
        }
        distinct
    }

    /// The number that a `targetPort` of `service` stands for.
    fn port_number(&self, service: &Manifest, target: &Json) -> Option<u16> {
        let backends = self
            .manifests
            .iter()
            .filter(|backend| selects(service, backend));
        let named = backends
            .flat_map(|backend| backend.object()["spec"]["template"]["spec"]["containers"].parts())
            .flat_map(|container| container["ports"].parts())
            .find(|port| port["name"] == *target);
        let number = named.map_or(target, |port| &port["containerPort"]);
        u16::try_from(number.as_u64()?)
            .ok()
            .filter(|number| *number > 0)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::{
        level::Level,
        workload::{Mode, PlacementRules, WorkloadSpec},
    };

    /// The ports and the pod names of a headless Service in front of a `StatefulSet` with these
    /// fields.
    fn exported(mut fields: Value) -> (Vec<u16>, Vec<String>) {
        let ports = json!([
            {"name": "sql", "port": 1, "targetPort": "sql"}, {"name": "alias", "port": 2, "targetPort": 5432},
            {"name": "admin", "port": 80, "targetPort": 8080}, {"name": "peers", "port": 7000},
        ]);
        let container = json!({"name": "db", "ports": [{"name": "sql", "containerPort": 5432}]});
        fields["template"] =
            json!({"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [container]}});
        let manifests = vec![
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "pods"}, "spec": {"clusterIP": "None", "selector": {"app": "db"}, "ports": ports}}),
            json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": fields}),
        ];
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap();
        assert_eq!(spec.exported_services(Level::TRUST).count(), 0);
        let (service, _, shape) = spec.exported_services(Level::SAFE_DATA).next().unwrap();
        let ports = shape.ports.iter().map(|port| port.port).collect();
        (ports, spec.pod_names(service, &[]))
    }

    #[test]
    fn clients_call_the_names_and_the_ports_of_the_pods() {
        let (ports, pods) =
            exported(json!({"serviceName": "pods", "replicas": 2, "ordinals": {"start": 5}}));
        assert_eq!(ports, [5432, 8080, 7000]);
        assert_eq!(pods, ["db-5", "db-6"]);
        assert_eq!(exported(json!({"serviceName": "other"})).1, [""; 0]);
        let (_, many) = exported(json!({"serviceName": "pods", "replicas": 900}));
        assert_eq!(many.len(), 32);
    }
}
