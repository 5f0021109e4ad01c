//! The client for the API server of the chosen context.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use clap::Args;
use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};

use crate::{failure::Failure, output::Color};

/// A TCP connection across the world takes 0.3 s. Without this limit a firewall that drops packets delays the answer by
/// 30 s.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connection and output options.
#[derive(Debug, Args)]
pub(crate) struct Connection {
    /// Path to the kubeconfig file. Defaults to `$KUBECONFIG`, `~/.kube/config`, or the pod's service account.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use. Defaults to the current context.
    #[arg(long, global = true)]
    context: Option<String>,
    /// The namespace of the workload; by default the context's. `status`, `dashboard` and `usage` show only this namespace. For `invite`,
    /// `check`, `revoke`, `drain`, `backup` and `restore`, the operator's namespace; by default hanse-system.
    #[arg(short, long, global = true)]
    pub(crate) namespace: Option<String>,
    /// When to colour the output; `auto` means on a terminal, unless `NO_COLOR` is set.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN")]
    pub(crate) color: Color,
}

/// A client that does not retry: the user can run the command again.
pub(crate) async fn client(connection: &Connection) -> Result<Client, Failure> {
    let mut config = config(connection).await?;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.default_retry = false;
    config.proxy_url = match written_proxy(connection) {
        Some(written) => written.parse().ok(),
        None => proxy_for(&config.cluster_url, |name| std::env::var(name).ok()),
    };
    Client::try_from(config).map_err(|source| Failure::BuildClient { source })
}

async fn config(connection: &Connection) -> Result<Config, Failure> {
    let Connection {
        kubeconfig,
        context,
        ..
    } = connection;
    if kubeconfig.is_none() && context.is_none() {
        return Config::infer()
            .await
            .map_err(|source| Failure::FindCluster { source });
    }
    let options = KubeConfigOptions {
        context: context.clone(),
        ..KubeConfigOptions::default()
    };
    let read = || kubeconfig_of(connection);
    let config = async { Config::from_custom_kubeconfig(read()?, &options).await };
    config
        .await
        .map_err(|source: KubeconfigError| Failure::ReadKubeconfig { source })
}

fn kubeconfig_of(connection: &Connection) -> Result<Kubeconfig, KubeconfigError> {
    match &connection.kubeconfig {
        Some(path) => Kubeconfig::read_from(path),
        None => Kubeconfig::read(),
    }
}

/// The `proxy-url` of the chosen cluster.
fn written_proxy(connection: &Connection) -> Option<String> {
    let kubeconfig = kubeconfig_of(connection).ok()?;
    let context = connection.context.clone().or(kubeconfig.current_context)?;
    let mut contexts = kubeconfig.contexts.into_iter();
    let context = contexts.find(|it| it.name == context)?.context?;
    let mut clusters = kubeconfig.clusters.into_iter();
    let cluster = clusters.find(|it| it.name == context.cluster)?.cluster?;
    cluster.proxy_url.filter(|url| !url.is_empty())
}

/// The proxy that the environment has for an API server, as kubectl finds it: none for this machine, nor for what `NO_PROXY` names.
fn proxy_for(server: &Uri, variable: impl Fn(&str) -> Option<String>) -> Option<Uri> {
    let host = server.host()?.trim_matches(['[', ']']);
    if host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback()) {
        return None;
    }
    let named = |name: &str| {
        let set = [name.to_owned(), name.to_lowercase()].into_iter();
        set.filter_map(|name| variable(&name))
            .find(|it| !it.is_empty())
    };
    let is_plain = server.scheme_str() == Some("http");
    let proxy = named(if is_plain {
        "HTTP_PROXY"
    } else {
        "HTTPS_PROXY"
    })?;
    let matcher = Matcher::builder().all(proxy.clone());
    let matcher = matcher.no(named("NO_PROXY").unwrap_or_default()).build();
    matcher.intercept(server)?;
    let has_scheme = proxy.contains("://");
    let proxy = if has_scheme {
        proxy
    } else {
        format!("http://{proxy}")
    };
    proxy.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_is_used_as_kubectl_uses_it() {
        let proxy = |server: &'static str, variables: &[(&str, &str)]| {
            let of = |name: &str| {
                let found = variables.iter().find(|(known, _)| *known == name);
                found.map(|(_, value)| (*value).to_owned())
            };
            proxy_for(&Uri::from_static(server), of).map(|it| it.to_string())
        };
        let (far, proxied) = (
            "https://api.example:6443",
            Some("http://proxy.example:3128/".to_owned()),
        );
        let https = ("HTTPS_PROXY", "http://proxy.example:3128");
        assert_eq!(proxy(far, &[]), None);
        assert_eq!(proxy(far, &[https]), proxied);
        assert_eq!(
            proxy(far, &[("https_proxy", "proxy.example:3128")]),
            proxied
        );
        assert_eq!(
            proxy(far, &[https, ("NO_PROXY", "10.0.0.0/8,.example")]),
            None
        );
        assert_eq!(proxy(far, &[https, ("NO_PROXY", "proxy.example")]), proxied);
        for near in [
            "https://127.0.0.1:6443",
            "https://localhost:6443",
            "https://[::1]:6443",
        ] {
            assert_eq!(proxy(near, &[https]), None);
        }
        assert_eq!(proxy("http://api.example", &[https]), None);
    }
}
