//! The resolver of a rehearsal, which answers the names of the follower's namespace with the
//! rehearsal's own Services.

use serde_json::{Value, json};

use super::objects::RehearsalObjects;
use crate::{
    model::fields::{items, text},
    workload::GroupKind,
};

/// The Deployment and the Service of the resolver.
#[doc(hidden)]
pub const RESOLVER: &str = "hanse-resolver";

/// The port of the resolver's pod.
#[doc(hidden)]
pub const RESOLVER_PORT: u16 = 5353;

impl RehearsalObjects<'_> {
    /// The Service and the Deployment of the resolver.
    #[doc(hidden)]
    #[must_use]
    pub fn resolver(&self) -> [Value; 2] {
        let labels = json!({"app.kubernetes.io/name": RESOLVER});
        let ports = ["UDP", "TCP"].map(|protocol| {
            json!({"name": protocol.to_lowercase(), "protocol": protocol, "port": 53, "targetPort": RESOLVER_PORT})
        });
        let mut container = self.container(
            RESOLVER,
            &["alias-names", &self.namespace, &self.production],
        );
        container["readinessProbe"] =
            json!({"tcpSocket": {"port": RESOLVER_PORT}, "periodSeconds": 1});
        let pod = json!({"containers": [container], "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 0});
        [
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": RESOLVER}, "spec": {"selector": labels, "ports": ports}}),
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": RESOLVER},
                "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
            }),
        ]
    }

    /// `object` with pods that ask the resolver at `address`, in a cluster whose names end in
    /// `domain`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_resolver(&self, object: &Value, address: &str, domain: &str) -> Value {
        let mut object = object.clone();
        let pointer = GroupKind::of(&object).pod_pointer();
        let pod = pointer.and_then(|pointer| object.pointer_mut(pointer));
        if let Some(pod) = pod.filter(|pod| !["Default", "None"].contains(&text(pod, "/dnsPolicy")))
        {
            let own = [
                format!("{}.svc.{domain}", self.production),
                format!("svc.{domain}"),
                domain.to_owned(),
            ];
            let further = items(pod, "/dnsConfig/searches").cloned();
            let searches: Vec<_> = own.into_iter().map(Value::from).chain(further).collect();
            let mut options: Vec<_> = items(pod, "/dnsConfig/options").cloned().collect();
            if options.iter().all(|option| option["name"] != "ndots") {
                options.push(json!({"name": "ndots", "value": "5"}));
            }
            pod["dnsPolicy"] = json!("None");
            pod["dnsConfig"] =
                json!({"nameservers": [address], "searches": searches, "options": options});
        }
        object
    }
}
