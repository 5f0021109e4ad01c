//! The client for the API server of the chosen context.

use std::{net::IpAddr, path::PathBuf, time::Duration};

use clap::Args;
use http::{Request, Response, StatusCode, Uri};
use hyper_util::client::proxy::matcher::Matcher;
use kube::{
    Client, Config,
    client::{Body, ClientBuilder, retry::RetryPolicy},
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use tokio::time::Sleep;
use tower::{
    BoxError,
    buffer::BufferLayer,
    retry::{Policy, RetryLayer},
};

use crate::{failure::Failure, output::Color};

/// A TCP connection across the world takes 0.3 s. Without this limit a firewall that drops packets
/// delays the answer by 30 s.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The API server usually asks for a pause of one second, so the retries end within the timeout of
/// a call.
const RETRIES: u32 = 5;

/// A retry needs a service that can be cloned, which is a queue of so many requests. Further
/// requests wait.
const QUEUED_REQUESTS: usize = 1024;

/// Connection and output options.
#[derive(Debug, Args)]
pub(crate) struct Connection {
    /// Path to the kubeconfig file. Defaults to `$KUBECONFIG`, `~/.kube/config`, or the pod's
    /// service account.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Kubeconfig context to use. Defaults to the current context.
    #[arg(long, global = true)]
    context: Option<String>,
    /// The namespace of the workload; by default the context's. `status`, `dashboard` and `usage`
    /// show only this namespace. For `invite`, `check`, `revoke`, `drain`, `backup` and `restore`,
    /// the operator's namespace; by default hanse-system.
    #[arg(short, long, global = true)]
    pub(crate) namespace: Option<String>,
    /// When to colour the output; `auto` means on a terminal, unless `NO_COLOR` is set.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN")]
    pub(crate) color: Color,
}

/// A client that retries only after a 429. After any other failure, the user can run the command
/// again.
pub(crate) async fn client(connection: &Connection) -> Result<Client, Failure> {
    let mut config = config(connection).await?;
    config.proxy_url = match written_proxy(connection) {
        Some(written) => written.parse().ok(),
        None => proxy_for(&config.cluster_url, |name| std::env::var(name).ok()),
    };
    build(config).map_err(|source| Failure::BuildClient { source })
}

fn build(mut config: Config) -> Result<Client, kube::Error> {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.default_retry = false;
    let (shortest, longest) = (Duration::from_millis(50), Duration::from_secs(1));
    let backoff = RetryPolicy::new(shortest, longest, RETRIES, true)
        .map_err(|invalid| kube::Error::Service(invalid.into()))?;
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&BufferLayer::new(QUEUED_REQUESTS))
        .with_layer(&RetryLayer::new(RetryThrottled(backoff)))
        .build())
}

/// Repeats a request after a 429 and its `Retry-After`, as kubectl does. A restarted API server
/// answers 429 until its watch cache is filled. kube's own policy also repeats a request after a
/// 504, when the API server may have executed it.
#[derive(Clone)]
struct RetryThrottled(RetryPolicy);

impl<B> Policy<Request<Body>, Response<B>, BoxError> for RetryThrottled {
    type Future = Sleep;

    fn retry(
        &mut self,
        request: &mut Request<Body>,
        result: &mut Result<Response<B>, BoxError>,
    ) -> Option<Sleep> {
        if result.as_ref().ok()?.status() != StatusCode::TOO_MANY_REQUESTS {
            return None;
        }
        self.0.retry(request, result)
    }

    fn clone_request(&mut self, request: &Request<Body>) -> Option<Request<Body>> {
        Policy::<_, Response<B>, BoxError>::clone_request(&mut self.0, request)
    }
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

/// The proxy that the environment has for an API server, as kubectl finds it: none for this
/// machine, nor for what `NO_PROXY` names.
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
    let matcher = matcher
        .no(named("NO_PROXY").unwrap_or_default())
        .build_lossy();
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
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    };

    use axum::Router;
    use http::header::RETRY_AFTER;
    use tokio::net::TcpListener;

    use super::*;

    /// Sends one request to an API server that first answers `failures` times with `status`.
    /// Returns whether the call succeeded, and the number of requests that arrived.
    async fn call(status: StatusCode, failures: usize) -> (bool, usize) {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let answer = async move || {
            let fails = counter.fetch_add(1, Ordering::SeqCst) < failures;
            let status = if fails { status } else { StatusCode::OK };
            (status, [(RETRY_AFTER, "0")], "{}")
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());

        let config = Config::new(format!("http://{address}").parse().unwrap());
        let request = Request::post("/").body(b"{}".to_vec()).unwrap();
        let answered = build(config).unwrap().request_text(request).await;
        (answered.is_ok(), requests.load(Ordering::SeqCst))
    }

    #[tokio::test]
    async fn only_a_429_is_retried_and_at_most_five_times() {
        assert_eq!(call(StatusCode::TOO_MANY_REQUESTS, 2).await, (true, 3));
        assert_eq!(call(StatusCode::TOO_MANY_REQUESTS, 9).await, (false, 6));
        assert_eq!(call(StatusCode::GATEWAY_TIMEOUT, 1).await, (false, 1));
    }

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
