//! `kubectl hanse restore`: writes a backup of the ledger onto the volume of an operator.

use std::path::PathBuf;

use clap::Args;
use hanse_core::backup::Head;
use kube::Client;

use crate::{container::Container, encryption, failure::Failure, file, output::Streams};

/// Restore the ledger from a backup when no voter has a replica left.
///
/// Run it against one cluster that was a member at the time of the backup, then run
/// `kubectl hanse recover` there and in every other cluster. An operator that has a replica refuses
/// the restore, because every replica is newer than any backup.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// The backup file; `-` for standard input.
    file: PathBuf,
    /// File with the private key, if the backup is encrypted.
    #[arg(short, long, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    container: Container,
}

/// Checks the file before it is sent, and writes what the operator says.
pub(crate) async fn run(
    client: Client,
    namespace: &str,
    restore: &Restore,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let ledger = encryption::open(&restore.file, restore.identity.as_deref())?;
    Head::read(&ledger).map_err(|error| file::unreadable(&restore.file, &error))?;
    let container = &restore.container;
    let output = container.run(client, namespace, "restore", &ledger).await?;
    streams.answer_line(&output.explanation)
}
