//! Headless Services. Their clients call a pod's own port, on which no gateway listens. So each pod
//! name gets a proxy Service with a cluster IP, and a member without the pods lists these cluster
//! IPs as the endpoints of the headless Service.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// How clients reach a forwarded Service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Addressing {
    /// By its cluster IP.
    #[default]
    ClusterIp,
    /// By the cluster IPs of its proxies.
    Headless,
    /// As an endpoint of a headless Service.
    Proxy {
        /// The name of the headless Service.
        service: String,
        /// The only pod behind the proxy; `None` for all pods.
        pod: Option<String>,
    },
}

/// A DNS label of at most 58 characters.
pub(super) fn proxy_name(service: &str, pod: Option<&str>) -> String {
    let hash = Sha256::digest(format!("{service}/{}", pod.unwrap_or_default()));
    let readable = pod.unwrap_or(service).replace('.', "-");
    format!("hanse-{readable:.40}-{}", hex::encode(&hash[..5]))
}
