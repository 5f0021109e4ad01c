//! `kubectl hanse exec` and `port-forward`. Both run `kubectl` itself against a port of this
//! machine, which leads to the pod's host.

use std::{io, net::Ipv4Addr, path::Path, process::ExitStatus};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use clap::Args;
use futures::{StreamExt as _, stream::FuturesUnordered};
use hanse_core::inspection::{PodCredentials, Query, Response, SESSION_SERVER_NAME};
use http::{
    Request, StatusCode,
    header::{CONNECTION, UPGRADE},
};
use hyper_util::rt::TokioIo;
use kube::{Client, client::Body};
use serde_json::json;
use tokio::{
    net::{TcpListener, TcpStream},
    process::Command,
};

use crate::{
    failure::{Asked, Failure},
    federation,
    inspect::{Inspector, Selection},
    prose::clean,
};

const BUFFER_BYTES: usize = 64 << 10;

/// The host serves no more connections in one session.
const MAX_CONNECTIONS: usize = 8;

/// The arguments that select a pod.
#[derive(Debug, Args)]
struct PodArguments {
    #[command(flatten)]
    selection: Selection,
    /// A pod of `kubectl hanse pods`, or deploy/NAME, sts/NAME or svc/NAME for the first running
    /// pod of that object.
    pod: String,
}

/// Run a command in a pod of a workload, in any host.
///
/// The host needs the chart value `rbac.exec`, and another owner's host also `visibility: Exec` in
/// your grant. The exit code is that of the command.
#[derive(Debug, Args)]
pub(crate) struct Exec {
    #[command(flatten)]
    target: PodArguments,
    /// The container. Defaults to the pod's default container.
    #[arg(short, long)]
    container: Option<String>,
    /// Pass standard input to the command.
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Give the command a terminal.
    #[arg(short, long)]
    tty: bool,
    /// Print only the output of the command.
    #[arg(short, long)]
    quiet: bool,
    /// The command and its arguments.
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

/// Forward ports of this machine to a pod of a workload, in any host.
///
/// The host needs the chart value `rbac.exec`, and another owner's host also `visibility: Exec` in
/// your grant.
#[derive(Debug, Args)]
pub(crate) struct PortForward {
    #[command(flatten)]
    target: PodArguments,
    /// PORT, LOCAL:REMOTE, or :REMOTE for any free local port.
    #[arg(required = true)]
    ports: Vec<String>,
    /// The addresses to listen on, separated by commas.
    #[arg(long, default_value = "localhost")]
    address: String,
}

pub(crate) async fn exec(
    client: Client,
    namespace: Option<&str>,
    exec: &Exec,
) -> Result<(), Failure> {
    let switches = [
        ("stdin", exec.stdin),
        ("tty", exec.tty),
        ("quiet", exec.quiet),
    ];
    let mut arguments = Vec::from(switches.map(|(flag, is_set)| format!("--{flag}={is_set}")));
    arguments.extend(
        exec.container
            .as_ref()
            .map(|name| format!("--container={name}")),
    );
    arguments.push("--".to_owned());
    arguments.extend(exec.command.iter().cloned());
    let (credentials, path) = open(&client, namespace, &exec.target).await?;
    run(&client, &path, &credentials, "exec", &arguments).await
}

pub(crate) async fn port_forward(
    client: Client,
    namespace: Option<&str>,
    forward: &PortForward,
) -> Result<(), Failure> {
    let (credentials, path) = open(&client, namespace, &forward.target).await?;
    let mut arguments = vec![format!("--address={}", forward.address)];
    for port in &forward.ports {
        let missing = || {
            failed(
                format!("{} has no port for `{port}`", forward.target.pod),
                "Name a port of the Service.",
            )
        };
        arguments.push(credentials.to_pod_port(port).ok_or_else(missing)?);
    }
    run(&client, &path, &credentials, "port-forward", &arguments).await
}

fn failed(reason: String, hint: &str) -> Failure {
    Failure::Rejected {
        reason,
        hint: hint.to_owned(),
    }
}

/// The session with the first host that has the pod, and the path to that host.
async fn open(
    client: &Client,
    namespace: Option<&str>,
    target: &PodArguments,
) -> Result<(PodCredentials, String), Failure> {
    let inspector = Inspector::new(client.clone(), namespace, &target.selection);
    let query = Query::Connect {
        pod: target.pod.clone(),
        meeting: None,
    };
    let mut denials = Vec::new();
    for host in inspector.hosts().await? {
        match inspector.ask_for_path(&host, &query).await? {
            (Ok(Response::Connected(credentials)), Some(path)) => return Ok((credentials, path)),
            (Ok(_), _) => denials.push(format!(
                "{host}: this cluster's operator lacks --fence-ask, which names its Service"
            )),
            (Err(denial), _) => denials.push(format!("{host}: {denial}")),
        }
    }
    Err(failed(
        format!("no host opened a session: {}", denials.join("; ")),
        "`kubectl hanse pods` lists the pods and their hosts.",
    ))
}

/// Only the user can read `directory`, so other users of this machine cannot use the port.
fn kubectl(directory: &Path, port: u16, credentials: &PodCredentials) -> io::Result<Command> {
    let [certificate, key] =
        [&credentials.certificate, &credentials.key].map(|pem| BASE64_STANDARD.encode(pem));
    let cluster = json!({"server": format!("https://127.0.0.1:{port}"), "tls-server-name": SESSION_SERVER_NAME, "certificate-authority-data": certificate});
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "host",
        "clusters": [{"name": "host", "cluster": cluster}],
        "users": [{"name": "host", "user": {"client-certificate-data": certificate, "client-key-data": key}}],
        "contexts": [{"name": "host", "context": {"cluster": "host", "user": "host", "namespace": credentials.namespace}}],
    });
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    io::Write::write_all(&mut file, config.to_string().as_bytes())?;
    let (_, path) = file.keep()?;
    let mut command = Command::new("kubectl");
    command
        .env("KUBECONFIG", path)
        .env("KUBECACHEDIR", directory)
        .kill_on_drop(true);
    Ok(command)
}

async fn run(
    client: &Client,
    path: &str,
    credentials: &PodCredentials,
    verb: &str,
    arguments: &[String],
) -> Result<(), Failure> {
    let not_started = |error: io::Error| {
        failed(
            format!("failed to run kubectl: {error}"),
            "Put kubectl on the PATH.",
        )
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))
        .await
        .map_err(|source| Failure::Listen { port: 0, source })?;
    let directory = tempfile::tempdir().map_err(not_started)?;
    let mut command = listener
        .local_addr()
        .and_then(|own| kubectl(directory.path(), own.port(), credentials))
        .map_err(not_started)?;
    let mut child = command
        .args([verb, &format!("pod/{}", credentials.pod)])
        .args(arguments)
        .spawn()
        .map_err(not_started)?;
    let mut terminated = tokio::spawn(termination());
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            status = child.wait() => return exit_of(status.map_err(not_started)?),
            Ok((socket, _)) = listener.accept(), if connections.len() < MAX_CONNECTIONS => connections.push(forward(client, path, socket)),
            Some(forwarded) = connections.next() => forwarded?,
            _ = &mut terminated => return Err(Failure::Interrupted),
        }
    }
}

/// Ends at a signal, so that `kubectl` and its credentials go too.
async fn termination() {
    #[cfg(unix)]
    if let Ok(mut signal) =
        tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())
    {
        tokio::select! {
            _ = signal.recv() => return,
            _ = tokio::signal::ctrl_c() => return,
        }
    }
    _ = tokio::signal::ctrl_c().await;
}

fn exit_of(status: ExitStatus) -> Result<(), Failure> {
    match status.code() {
        Some(0) => Ok(()),
        Some(code) => Err(Failure::Exited {
            code: u8::try_from(code).unwrap_or(1),
        }),
        None => Err(Failure::Interrupted),
    }
}

/// Takes one connection of `kubectl` to the host. `kubectl` reports a connection that breaks.
async fn forward(client: &Client, path: &str, mut socket: TcpStream) -> Result<(), Failure> {
    let asked =
        Asked::of("get", "services/proxy").within(path.split('/').nth(4).unwrap_or_default());
    let unreachable = |cause: &str| {
        let hint = "The API server has to reach port 7444 of the operators: check the firewall, and `networkPolicy.adminFrom`.";
        failed(format!("failed to reach the host: {}", clean(cause)), hint)
    };
    let request = Request::get(path)
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "SPDY/3.1")
        .body(Body::empty());
    let request = request.map_err(|error| unreachable(&error.to_string()))?;
    let response = federation::answer(asked.clone(), client.send(request)).await?;
    let status = response.status();
    if status != StatusCode::SWITCHING_PROTOCOLS {
        let body = response
            .into_body()
            .collect_bytes()
            .await
            .unwrap_or_default();
        let words = String::from_utf8_lossy(&body);
        return Err(match serde_json::from_slice::<kube::core::Status>(&body) {
            Ok(refusal) if status == StatusCode::FORBIDDEN => Failure::Forbidden {
                asked,
                words: refusal.message,
            },
            _ => unreachable(words.trim()),
        });
    }
    let host = hyper::upgrade::on(response)
        .await
        .map_err(|error| unreachable(&error.to_string()))?;
    _ = socket.set_nodelay(true);
    _ = tokio::io::copy_bidirectional_with_sizes(
        &mut socket,
        &mut TokioIo::new(host),
        BUFFER_BYTES,
        BUFFER_BYTES,
    )
    .await;
    Ok(())
}
