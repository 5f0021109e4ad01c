//! Gives fences the cluster IP of the operators' Service, so that a pod starts without the
//! cluster's DNS.

use std::net::{IpAddr, SocketAddr};

use hanse_operator_member::cluster::{Cluster, optional};
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use tracing::warn;

/// The Service and the port of an address `NAME.NAMESPACE.svc:PORT` in `namespace`.
fn service_of<'a>(address: &'a str, namespace: &str) -> Option<(&'a str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let name = host.strip_suffix(&format!(".{namespace}.svc"))?;
    Some((name, port.parse().ok()?))
}

/// Returns `cluster` with the cluster IP of each Service that its fences call. The DNS names stay,
/// because a Service may be recreated with another IP.
pub(super) async fn with_cluster_ips(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    let services = Api::<Service>::namespaced(cluster.client.clone(), &cluster.namespace);
    let Some(fence) = &mut cluster.fence else {
        return cluster;
    };
    let mut addresses = vec![fence.ask.clone()];
    let named = fence.ask.split(',');
    for (name, port) in named.filter_map(|address| service_of(address, &cluster.namespace)) {
        match optional(services.get(name)).await {
            Ok(found) => {
                let ip = found.and_then(|found| found.spec?.cluster_ip?.parse::<IpAddr>().ok());
                addresses.extend(ip.map(|ip| SocketAddr::new(ip, port).to_string()));
            }
            Err(error) => {
                warn!(service = name, %error, "cannot read the operators' Service, so new fences need DNS");
            }
        }
    }
    fence.ask = addresses.join(",");
    cluster
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_service_of_the_own_namespace_is_looked_up() {
        let found = |address| service_of(address, "hanse-system");
        assert_eq!(
            found("hanse-fence.hanse-system.svc:7444"),
            Some(("hanse-fence", 7444))
        );
        assert_eq!(found("hanse-fence.other.svc:7444"), None);
        assert_eq!(found("10.96.0.7:7444"), None);
    }
}
