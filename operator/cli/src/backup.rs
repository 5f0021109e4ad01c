//! `kubectl hanse backup`: the whole ledger as a file that only its owner can read.
//!
//! ```text
//!  operator ──► container ──► whole? ──► encryption ──► file
//! ```

use std::{
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use clap::Args;
use hanse_core::backup::Head;
use kube::Client;
use tempfile::NamedTempFile;

use crate::{
    container::Container,
    encryption::{self, Recipient, recipient},
    failure::Failure,
    file,
    output::Streams,
};

/// Back up the ledger to a file that only its owner can read.
///
/// This cluster's operator writes the backup while it runs, and must be a voter. The backup
/// contains all decisions of the federation and all user data, including Secrets, so it is
/// encrypted to your age key (`age-keygen -o key.txt`). Store the key separately: the backup cannot
/// be read without it.
#[derive(Debug, Args)]
pub(crate) struct Backup {
    /// Output file, replaced only by a complete backup; `-` for standard output.
    file: PathBuf,
    /// Public key (age1…) of a recipient; can be repeated.
    #[arg(short, long = "recipient", value_name = "KEY", value_parser = recipient, required_unless_present = "unencrypted")]
    recipients: Vec<Recipient>,
    /// Do not encrypt the backup. Anyone with the file can read it.
    #[arg(long, conflicts_with = "recipients")]
    unencrypted: bool,
    #[command(flatten)]
    container: Container,
}

/// Reads the ledger, writes the file and says what is in it.
pub(crate) async fn run(
    client: Client,
    namespace: &str,
    backup: &Backup,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let container = &backup.container;
    let output = container.run(client, namespace, "backup", &[]).await?;
    let ledger = output.answer;
    let (head, _) = Head::read(&ledger).map_err(|error| Failure::Refused {
        reason: format!("the container's output is invalid: {error}"),
    })?;
    let content = if backup.unencrypted {
        ledger
    } else {
        encryption::encrypt(&ledger, &backup.recipients)?
    };
    let saved = describe(&head);
    if file::is_standard(&backup.file) {
        let written = streams.answer.write_all(&content);
        let written = written.and_then(|()| streams.answer.flush());
        written.map_err(|source| Failure::Write { source })?;
        return streams.explain(&format!("{saved}\n"));
    }
    replace(&backup.file, &content).map_err(|source| Failure::WriteFile {
        path: backup.file.clone(),
        source,
    })?;
    let (file, key) = (backup.file.display(), " --identity key.txt");
    let identity = if backup.unencrypted { "" } else { key };
    streams.answer_line(&format!(
        "{saved}\nTo see that it can be read: kubectl hanse audit verify {file}{identity}"
    ))
}

/// Puts `content` at `path` in one step, readable by its user only.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty());
    let mut file = NamedTempFile::new_in(folder.unwrap_or_else(|| Path::new(".")))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// Describes the content of a backup file.
fn describe(head: &Head) -> String {
    let signed = match &head.signed {
        Some(signed) => format!(
            "signed by {} of {} voters",
            signed.signers().len(),
            signed.checkpoint.voters.len()
        ),
        None => "unsigned, because no majority of the voters answered".to_owned(),
    };
    let (federation, entry) = (head.federation, head.entry);
    format!("saved the ledger of federation {federation} up to entry {entry}, {signed}")
}

#[cfg(test)]
mod tests {
    use hanse_core::{id::FederationId, state::State};

    use super::*;

    #[test]
    fn it_says_what_was_saved_and_who_vouches_for_it() {
        let state = State {
            index: 1204,
            ..State::default()
        };
        let federation = FederationId([7; 16]);
        let file = hanse_core::backup::Backup::write(&state, federation, 3, None).unwrap();
        let (head, _) = Head::read(&file).unwrap();
        assert_eq!(
            describe(&head),
            "saved the ledger of federation 07070707070707070707070707070707 up to entry 1204, unsigned, because no majority of \
             the voters answered"
        );
    }

    #[test]
    fn a_file_is_replaced_in_one_step_and_is_its_users_alone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("ledger.age");
        for content in [b"first".as_slice(), b"second"] {
            replace(&path, content).unwrap();
            assert_eq!(std::fs::read(&path).unwrap(), content);
        }
        let names = std::fs::read_dir(folder.path()).unwrap();
        assert_eq!(names.count(), 1);
        replace(&folder.path().join("missing/ledger.age"), b"").unwrap_err();
    }
}
