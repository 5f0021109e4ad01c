//! The flags of the gateway process, and the flags that tell the operator about it.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use clap::Args;
use hanse_core::gateway::check_address;

use super::LogFormat;

/// The operator's flags. Without a name there is no gateway.
#[derive(Debug, Clone, Default, Args)]
pub struct GatewaySettings {
    /// The name of the gateway's Service and Secret, and the value of the label hanse.dev/gateway
    /// on its pods
    #[arg(id = "gateway_name", long = "gateway-name", env = "HANSE_GATEWAY_NAME")]
    pub name: Option<String>,
    /// HOST:PORT at which other members reach the gateway. Defaults to the load balancer of its
    /// Service
    #[arg(id = "gateway_address", long = "gateway-address", env = "HANSE_GATEWAY_ADDRESS", requires = "gateway_name", value_parser = address)]
    pub address: Option<String>,
}

fn address(text: &str) -> Result<String, String> {
    check_address(text).map(|()| text.to_owned())
}

/// The flags of `hanse-operator gateway`.
#[derive(Debug, Clone, Args)]
pub struct GatewayArguments {
    /// The name of the Secret with its key, and the value of the label hanse.dev/gateway on its
    /// tables
    #[arg(long, env = "HANSE_GATEWAY_NAME")]
    pub name: String,
    /// The namespace of the operator
    #[arg(long, env = "HANSE_NAMESPACE", default_value = "hanse-system")]
    pub namespace: String,
    /// Path to the kubeconfig for this cluster. Defaults to the pod's service account or the
    /// default kubeconfig
    #[arg(long, env = "HANSE_KUBECONFIG")]
    pub kubeconfig: Option<PathBuf>,
    /// The IP address to listen on
    #[arg(long, env = "HANSE_GATEWAY_LISTEN", default_value = "0.0.0.0")]
    pub listen: IpAddr,
    /// The port for other gateways
    #[arg(long, default_value_t = 7445)]
    pub port: u16,
    /// The port for /healthz, /readyz and /metrics
    #[arg(long, default_value_t = 7444)]
    pub admin_port: u16,
    /// Grace period for open connections after SIGTERM
    #[arg(long, env = "HANSE_GATEWAY_DRAIN", default_value = "25s", value_parser = humantime::parse_duration)]
    pub drain: Duration,
    /// Log format; `RUST_LOG` sets the log filter
    #[arg(long, env = "HANSE_LOG_FORMAT", default_value = "text")]
    pub log_format: LogFormat,
}
