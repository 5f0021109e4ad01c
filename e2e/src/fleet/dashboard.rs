//! The dashboard of a member, and a browser for it.

use std::process::Stdio;

use anyhow::{Context as _, Result};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::Child,
    time::timeout,
};

use super::Fleet;
use crate::{SOON, browser::Browser};

/// A running `kubectl hanse dashboard`. It is killed when this is dropped.
#[derive(Debug)]
pub struct Dashboard {
    /// The address that it printed, with the token.
    pub url: String,
    process: Child,
}

impl Dashboard {
    /// Kills it, and waits until its port is free.
    pub async fn stop(mut self) -> Result<()> {
        Ok(self.process.kill().await?)
    }
}

impl Fleet {
    /// Runs `kubectl hanse dashboard` in a member.
    pub async fn dashboard(&self, member: &str, flags: &[&str]) -> Result<Dashboard> {
        let mut command = self.cli(member, &["dashboard"])?;
        let mut process = command
            .args(flags)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let mut lines = BufReader::new(process.stdout.take().context("no output")?).lines();
        let url = timeout(SOON, lines.next_line()).await??;
        Ok(Dashboard {
            url: url.context("`kubectl hanse dashboard` ended without an address")?,
            process,
        })
    }

    /// Starts a headless browser.
    pub async fn browser(&self) -> Result<Browser> {
        Browser::start(&self.testbed, self.work.path()).await
    }
}
