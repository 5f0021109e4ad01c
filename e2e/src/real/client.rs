//! An HTTP client in another network namespace: the program `pod get`, which answers one line for
//! each URL.

use std::process::Stdio;

use anyhow::{Context, Result};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};

/// Opens a new connection for each request and never retries.
pub struct HttpClient {
    urls: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

impl HttpClient {
    pub(super) fn start(mut pod: Command) -> Result<Self> {
        let mut process = pod
            .arg("get")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self {
            urls: process.stdin.take().context("no pipe to the client")?,
            answers: BufReader::new(process.stdout.take().context("no pipe from the client")?)
                .lines(),
            _process: process,
        })
    }

    /// The body of an answer with status 200. Anything else, and no answer within five seconds, is
    /// an error.
    pub async fn get(&mut self, url: &str) -> Result<String> {
        self.urls.write_all(format!("{url}\n").as_bytes()).await?;
        let answer = self
            .answers
            .next_line()
            .await?
            .context("the client has ended")?;
        answer
            .strip_prefix("200 ")
            .map(str::to_owned)
            .with_context(|| format!("{url}: {answer}"))
    }
}
