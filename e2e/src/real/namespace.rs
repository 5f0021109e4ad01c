//! A process in a network namespace of its own, and commands that run in that namespace.

use std::{ffi::OsStr, fs, path::Path};

use anyhow::{Result, ensure};
use tokio::process::Command;

use crate::{
    condition::{SOON, await_condition},
    process::Process,
    testbed::Testbed,
};

/// The namespace ends when this is dropped.
pub(super) struct NetworkNamespace {
    pub(super) process: Process,
}

impl NetworkNamespace {
    /// Starts a command that begins with `unshare --net`. Returns only when the process has left
    /// the host's network.
    pub(super) async fn start(
        name: &str,
        unshare: Command,
        log: &Path,
        testbed: &Testbed,
    ) -> Result<Self> {
        let mut process = Process::spawn(name, unshare, log, testbed.reaper())?;
        let host = fs::read_link("/proc/self/ns/net")?;
        await_condition(format!("{name} has its own network"), SOON, async || {
            if let Err(ended) = process.ensure_running() {
                return Ok(Err(ended));
            }
            ensure!(
                fs::read_link(format!("/proc/{}/ns/net", process.id()))? != host,
                "it is in the host's"
            );
            Ok(Ok(()))
        })
        .await??;
        Ok(Self { process })
    }

    pub(super) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command
            .arg(format!("--net=/proc/{}/ns/net", self.process.id()))
            .arg(program);
        command
    }
}
