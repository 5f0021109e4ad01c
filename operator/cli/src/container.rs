//! Runs `hanse-operator` in the container of the operator that has the ledger's volume, as
//! `kubectl exec` does.

use std::{convert::Infallible, future::pending, time::Duration};

use clap::Args;
use futures::{TryFutureExt as _, future::try_join3};
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::Status};
use kube::{
    Api, Client,
    api::{AttachParams, AttachedProcess},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};

use crate::{
    failure::{Asked, Failure},
    federation,
    parsers::duration,
};

/// The buffer size for each direction of the stream, in bytes. kube's own limit of 1 KiB would
/// split a large ledger into a hundred thousand pieces.
const BUFFER: usize = 1 << 20;

/// The operator pod that mounts the ledger's volume.
#[derive(Debug, Args)]
pub(crate) struct Container {
    /// Name of the operator's pod, in the operator's namespace.
    #[arg(long, value_name = "NAME", default_value = "hanse-0")]
    pod: String,
    /// Timeout for the operation.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = duration)]
    timeout: Duration,
}

/// The output of a program.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) answer: Vec<u8>,
    pub(crate) explanation: String,
}

impl Container {
    /// Runs `hanse-operator ACTION` with `input` to its end, and returns what it wrote.
    pub(crate) async fn run(
        &self,
        client: Client,
        namespace: &str,
        action: &str,
        input: &[u8],
    ) -> Result<Output, Failure> {
        let pods: Api<Pod> = Api::namespaced(client, namespace);
        let parameters = AttachParams {
            container: Some("operator".into()),
            stdin: !input.is_empty(),
            max_stdin_buf_size: Some(BUFFER),
            max_stdout_buf_size: Some(BUFFER),
            ..AttachParams::default()
        };
        let asked = Asked::of("create", "pods/exec").within(namespace);
        let program = pods.exec(&self.pod, ["hanse-operator", action], &parameters);
        let program = federation::answer(asked, program).await?;
        match timeout(self.timeout, finish(program, input)).await {
            Ok(finished) => finished,
            Err(_) => Err(Failure::TimedOut {
                what: format!("hanse-operator {action} did not end in pod {}", self.pod),
                after: self.timeout,
                hint: "A large ledger over a slow line takes long: allow more with --timeout."
                    .into(),
            }),
        }
    }
}

/// Gives `program` its input and waits for its end.
async fn finish(mut program: AttachedProcess, input: &[u8]) -> Result<Output, Failure> {
    let lost = || Failure::Refused {
        reason: "the connection to its container ended before its answer".into(),
    };
    let (stdin, status) = (program.stdin(), program.take_status());
    let (stdout, stderr) = (program.stdout(), program.stderr());
    let (Some(status), Some(mut stdout), Some(mut stderr)) = (status, stdout, stderr) else {
        return Err(lost());
    };
    // A program may end without having read all of it, so this ends with the program.
    let write = async {
        if let Some(mut stdin) = stdin
            && stdin.write_all(input).await.is_ok()
        {
            drop(stdin.shutdown().await);
        }
        pending::<Infallible>().await
    };
    let (mut answer, mut explanation) = (Vec::new(), Vec::new());
    // Both streams are closed after a status, and stay open if the connection is lost.
    let read = try_join3(
        async { status.await.ok_or_else(lost) },
        stdout.read_to_end(&mut answer).map_err(|_| lost()),
        stderr.read_to_end(&mut explanation).map_err(|_| lost()),
    );
    let (status, ..) = tokio::select! {
        read = read => read?,
        never = write => match never {},
    };
    let explanation = String::from_utf8_lossy(&explanation);
    let explanation = explanation.trim().trim_start_matches("hanse-operator: ");
    if status.status.as_deref() == Some("Success") {
        return Ok(Output {
            answer,
            explanation: explanation.to_owned(),
        });
    }
    Err(refusal(explanation, status))
}

/// The program's own words, else what the kubelet says of its end.
fn refusal(explanation: &str, status: Status) -> Failure {
    let reason = if explanation.is_empty() {
        status.message.unwrap_or_default()
    } else {
        explanation.to_owned()
    };
    Failure::Refused { reason }
}
