//! `kubectl hanse dashboard`: a live, read-only web page of the federation, served on loopback.
//!
//! ```text
//! API server ──watch──► follow ──► board ──changes since the last poll──► api ──► page (operator/cli/page)
//!            ◄──────── question, inspect: history, what-if, pods and logs ◄──┘
//! ```
//!
//! `access` guards every request. The browser never gets the kubeconfig's credentials, nor the
//! manifests of a workload.

use std::{
    env,
    net::Ipv4Addr,
    process::Stdio,
    sync::{Arc, Mutex},
};

use clap::Args;
use kube::Client;
use tokio::{net::TcpListener, process::Command};

use crate::{failure::Failure, federation, output::Streams, question::Asking};

mod access;
mod answers;
mod api;
mod board;
mod follow;
mod page;
mod summary;
#[cfg(test)]
mod tests;

use access::Access;
use board::Board;

/// Open a live, read-only web page of the federation.
///
/// The page is served on 127.0.0.1 until you interrupt the command, and shows only what your
/// kubeconfig may read. Its address, which is printed on standard output, contains a secret token.
#[derive(Debug, Args)]
pub(crate) struct Dashboard {
    /// Port on 127.0.0.1. The default is a free port.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Print the address, and open no browser. `BROWSER` selects the browser otherwise.
    #[arg(long)]
    no_browser: bool,
    #[command(flatten)]
    asking: Asking,
}

/// Serves the page until the user interrupts.
pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    dashboard: &Dashboard,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    // A wrong context or a missing right is reported in the terminal, at once.
    federation::federation(&client).await?;
    let port = dashboard.port;
    let failed = |source| Failure::Listen { port, source };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(failed)?;
    let origin = format!("http://{}", listener.local_addr().map_err(failed)?);

    let access = Arc::new(Access::new());
    let board = Arc::new(Mutex::new(Board::new(namespace)));
    let backend = api::Backend::new(client.clone(), dashboard.asking.clone(), board.clone());
    streams.answer_line(&format!("{origin}/#token={}", access.token()))?;
    streams.explain("Serving the dashboard. Press Ctrl-C to stop.\n")?;
    if !dashboard.no_browser
        && let Err(error) = open_browser(&format!("{origin}/#ticket={}", access.issue_ticket()))
    {
        streams.explain(&format!(
            "No browser could be started ({error}): open the address above.\n"
        ))?;
    }
    tokio::select! {
        served = axum::serve(listener, api::router(backend, access)) => served.map_err(failed),
        () = follow::run(&client, namespace, &board) => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

fn open_browser(url: &str) -> std::io::Result<()> {
    let usual = match env::consts::OS {
        "macos" => "open",
        "windows" => "explorer",
        _ => "xdg-open",
    };
    let chosen = env::var_os("BROWSER").filter(|it| !it.is_empty());
    let mut command = Command::new(chosen.unwrap_or_else(|| usual.into()));
    command.arg(url).stdin(Stdio::null());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C must not close the browser.
    #[cfg(unix)]
    command.process_group(0);
    command.spawn().map(drop)
}
