//! The operator's executable: parses arguments, returns an exit code, and gives the operator access
//! to this machine.

use std::{
    io::{self, IsTerminal as _, Write as _},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, ensure};
use clap::Parser;
use hanse_operator::{
    backup, cluster,
    environment::{Environment, install_crypto_provider},
    fence, gateway,
    ops::{admission::AdmissionWebhook, alias, probe, telemetry},
    peer::TcpNetwork,
    run::Operator,
    settings::{
        Action, FenceArguments, LogFormat, RunArguments, Settings, VolumeArguments,
        WitnessArguments, gateway::GatewayArguments,
    },
};
use kube::config::Kubeconfig;
use tokio::runtime::{Builder, Runtime};
use tracing::{info, warn};

/// The stack of each thread of the runtime. Polling the nested futures of a member takes 1.1 MiB
/// without optimisation, which is more than half of the default. Only the touched pages take
/// memory.
const STACK_BYTES: usize = 32 << 20;

/// Joins Kubernetes clusters of independent owners into one federation without a hub.
#[derive(Parser)]
#[command(name = "hanse-operator", version)]
enum Subcommand {
    #[command(flatten)]
    Public(Action),
    /// Answer the DNS names of the namespace SHOWN with the Services of the namespace REAL. The
    /// operator starts it for a rehearsal.
    #[command(hide = true)]
    AliasNames { real: String, shown: String },
    /// Copy /etc/hosts to TARGET, with the namespace SHOWN instead of REAL. It runs as an init
    /// container in a rehearsal.
    #[command(hide = true)]
    AliasHosts {
        real: String,
        shown: String,
        target: PathBuf,
    },
}

fn main() -> ExitCode {
    let subcommand = Subcommand::parse();
    let result = runtime()
        .context("failed to start the runtime")
        .and_then(|runtime| runtime.block_on(Box::pin(start(subcommand))));
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("hanse-operator: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .thread_stack_size(STACK_BYTES)
        .enable_all()
        .build()
}

async fn start(subcommand: Subcommand) -> anyhow::Result<()> {
    match subcommand {
        Subcommand::Public(action) => act(action).await,
        Subcommand::AliasNames { real, shown } => match alias::serve(&real, &shown).await? {},
        Subcommand::AliasHosts {
            real,
            shown,
            target,
        } => alias::write_hosts(&real, &shown, &target),
    }
}

async fn act(action: Action) -> anyhow::Result<()> {
    match action {
        Action::Run(arguments) => run(*arguments).await,
        Action::Witness(arguments) => witness(arguments).await,
        Action::Fence(arguments) => fence(arguments).await,
        Action::Gateway(arguments) => serve_gateway(arguments).await,
        Action::Mover(arguments) => move_volumes(arguments).await,
        Action::AwaitVolumes(paths) => await_volumes(paths).await,
        Action::ReadSnapshot { paths, listen } => read_snapshot(paths, listen).await,
        Action::BorrowCopy {
            paths,
            source,
            as_of,
        } => borrow_copy(paths, source, as_of).await,
        Action::AwaitIsolation { addresses } => probe::await_isolation(&addresses).await,
        Action::SaveDatabase { paths, epoch } => save_database(paths, epoch).await,
        Action::Backup(volume) => back_up(volume).await,
        Action::Restore(volume) => restore(&volume),
        Action::Ready { addresses } => probe::await_ready(&addresses).await,
        Action::Crds => print_crds(),
    }
}

/// Prints the custom resource definitions.
#[allow(clippy::print_stdout, reason = "the output is what the command is for")]
fn print_crds() -> anyhow::Result<()> {
    print!("{}", hanse_crds::manifest_yaml()?);
    Ok(())
}

/// Writes the ledger of the operator that runs with this volume.
async fn back_up(volume: VolumeArguments) -> anyhow::Result<()> {
    let mut output = io::stdout().lock();
    ensure!(
        !output.is_terminal(),
        "a backup is written to standard output; redirect it into a file"
    );
    let file = backup::save(&volume.data_dir).await?;
    output.write_all(&file)?;
    output.flush()?;
    Ok(())
}

/// Puts the backup in standard input onto this volume.
#[allow(clippy::print_stderr, reason = "a person reads what to do next")]
fn restore(volume: &VolumeArguments) -> anyhow::Result<()> {
    let done = backup::restore(&volume.data_dir, io::stdin().lock())?;
    eprintln!("{done}");
    Ok(())
}

/// Protects the pod that this process is in.
async fn fence(arguments: FenceArguments) -> anyhow::Result<()> {
    telemetry::init(LogFormat::Text)?;
    fence::run(arguments).await
}

/// Runs a mover until it is asked to stop. It may end at any point of a copy.
async fn move_volumes(arguments: hanse_mover::Arguments) -> anyhow::Result<()> {
    let ended = until_stopped(move || hanse_mover::run(arguments)).await?;
    ended.unwrap_or(Ok(()))
}

/// Fails if it is stopped first, so that the application's containers do not start.
async fn await_volumes(paths: hanse_mover::Paths) -> anyhow::Result<()> {
    let ended = until_stopped(move || hanse_mover::await_volumes(&paths)).await?;
    ended.context("stopped before the mover had checked the volumes")
}

async fn read_snapshot(paths: hanse_mover::Paths, listen: SocketAddr) -> anyhow::Result<()> {
    let ended = until_stopped(move || hanse_mover::read_snapshot(paths, listen)).await?;
    ended.unwrap_or(Ok(()))
}

async fn borrow_copy(paths: hanse_mover::Paths, source: String, as_of: u64) -> anyhow::Result<()> {
    let ended =
        until_stopped(move || hanse_mover::borrow_copy(&paths, &source, as_of.into())).await?;
    ended.context("stopped before the copy was restored")?
}

/// Fails if it is stopped first, because its success lets the database be deleted.
async fn save_database(paths: hanse_mover::Paths, epoch: u64) -> anyhow::Result<()> {
    let ended = until_stopped(move || hanse_mover::save_database(&paths, epoch)).await?;
    ended.context("stopped before the files were saved")?
}

/// The result of blocking work of the mover; `None` if the process is asked to stop first.
#[expect(clippy::disallowed_methods, reason = "the simulator runs no mover")]
async fn until_stopped<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> anyhow::Result<Option<T>> {
    telemetry::init(LogFormat::Text)?;
    let (result, ended) = tokio::sync::oneshot::channel();
    // The runtime would wait for a blocking task of its own before the process ends.
    std::thread::spawn(move || result.send(work()));
    tokio::select! {
        ended = ended => ended.map(Some).context("the mover has panicked"),
        () = stop_requested() => Ok(None),
    }
}

/// Runs a gateway until it is asked to stop.
async fn serve_gateway(arguments: GatewayArguments) -> anyhow::Result<()> {
    telemetry::init(arguments.log_format)?;
    install_crypto_provider();
    let client = client(arguments.kubeconfig.as_deref()).await?;
    Box::pin(gateway::run(arguments, client, stop_requested())).await
}

/// Runs one operator with this machine's sockets, clock and randomness until it is asked to stop.
async fn run(arguments: RunArguments) -> anyhow::Result<()> {
    telemetry::init(arguments.log_format)?;
    for flag in arguments.ignored_flags() {
        warn!(
            flag,
            "this flag is ignored: the operator derives the Raft timings; remove it"
        );
    }
    // kube and tonic both use rustls. Installing the provider here keeps either from selecting one.
    install_crypto_provider();
    let network = TcpNetwork {
        via: arguments.via(),
    };
    let client = client(arguments.kubeconfig.as_deref()).await?;
    let mut environment = Environment::of_this_machine(network, Some(client.clone()));
    environment.build.raises_after = arguments.raise_level_after;
    let settings = arguments.settings()?;
    if let Some(configuration) = arguments.admission_webhook {
        let (owner, namespace) = (settings.owner.clone(), settings.namespace.clone());
        tokio::spawn(AdmissionWebhook::new(client, owner, namespace, configuration).serve());
    }
    operate(settings, environment).await
}

/// Runs a voter without a cluster until it is asked to stop.
async fn witness(arguments: WitnessArguments) -> anyhow::Result<()> {
    telemetry::init(LogFormat::Text)?;
    install_crypto_provider();
    let environment = Environment::of_this_machine(TcpNetwork::default(), None);
    operate(arguments.settings()?, environment).await
}

async fn operate(settings: Settings, environment: Environment) -> anyhow::Result<()> {
    let data_dir = settings.data_dir.clone();
    let stop = stop_requested();
    tokio::pin!(stop);
    let operator = tokio::select! {
        // A newcomer waits for a voter without a time limit; it can be stopped meanwhile.
        () = &mut stop => return Ok(()),
        operator = Operator::start(settings, environment) => operator?,
    };
    let ledger = operator.ledger.clone();
    tokio::spawn(async move { backup::serve(&data_dir, ledger).await });
    operator.until(stop).await
}

/// A client of the API server that the arguments or the environment name.
async fn client(kubeconfig: Option<&Path>) -> anyhow::Result<kube::Client> {
    let mut config = match kubeconfig {
        Some(path) => {
            let kubeconfig = Kubeconfig::read_from(path)
                .with_context(|| format!("failed to read --kubeconfig {}", path.display()))?;
            kube::Config::from_custom_kubeconfig(
                kubeconfig,
                &kube::config::KubeConfigOptions::default(),
            )
            .await?
        }
        None => kube::Config::infer()
            .await
            .context("no cluster found; name one with --kubeconfig")?,
    };
    // kube takes `HTTPS_PROXY` for every API server, whatever `NO_PROXY` says. An operator is
    // beside its API server.
    if !names_proxy(kubeconfig) {
        config.proxy_url = None;
    }
    cluster::connect(config).context("failed to make a client of the API server")
}

/// Whether the current cluster of the kubeconfig has a `proxy-url`.
fn names_proxy(kubeconfig: Option<&Path>) -> bool {
    let read = match kubeconfig {
        Some(path) => Kubeconfig::read_from(path),
        None => Kubeconfig::read(),
    };
    read.ok().and_then(proxy_url).is_some()
}

fn proxy_url(kubeconfig: Kubeconfig) -> Option<String> {
    let current = kubeconfig.current_context?;
    let context = kubeconfig
        .contexts
        .into_iter()
        .find(|it| it.name == current)?
        .context?;
    let cluster = kubeconfig
        .clusters
        .into_iter()
        .find(|it| it.name == context.cluster)?
        .cluster?;
    cluster.proxy_url.filter(|url| !url.is_empty())
}

/// Ends when the process is asked to stop, by a terminal or by the kubelet.
async fn stop_requested() {
    let terminate = async {
        match tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()) {
            Ok(mut signal) => signal.recv().await,
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        _ = terminate => {}
        _ = tokio::signal::ctrl_c() => {}
    }
    info!("stopping");
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    /// Takes at least 8 KiB of the stack for each level, and returns the number of levels.
    fn descend(levels: usize) -> usize {
        let mut frame = [0_u8; 8 << 10];
        black_box(&mut frame);
        let depth = levels.checked_sub(1).map_or(0, |rest| descend(rest) + 1);
        black_box(&frame);
        depth
    }

    #[test]
    fn a_task_may_use_twice_the_default_stack() {
        let runtime = runtime().unwrap();
        let task = runtime.spawn(async { descend(512) });
        assert_eq!(runtime.block_on(task).unwrap(), 512);
    }
}
