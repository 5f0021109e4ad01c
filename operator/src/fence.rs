//! The fence of a pod: `hanse-operator fence`, a container beside the application's ([`hanse_core::fence`]).
//!
//! It asks the operators of its member whether the pod may run, and ends the other processes of the pod when none of them has said
//! so for as long as the last one granted. The operator's own pods answer on `/fence` of their admin endpoint.

mod pause;

use std::{collections::BTreeMap, fs, net::SocketAddr, time::Duration};

use anyhow::{Context, bail, ensure};
use futures::{
    FutureExt, StreamExt,
    future::{join_all, select_ok},
    stream::FuturesUnordered,
};
use hanse_core::{
    fence::{Duty, FIRST_ANSWER_WITHIN, Fence, Pass, Question},
    id::PublicKey,
};
use parking_lot::Mutex;
use rustix::{
    io::Errno,
    process::{Pid, Signal, getpid, kill_process},
};
use tokio::{
    net::lookup_host,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{info, warn};

use crate::{cluster::Failures, environment::http_builder, settings::FenceArguments};

/// The longest pause between two questions, and the one between two lookups of who is asked.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// How often the processes are looked at while they may not run: for so long runs what the kubelet starts again.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How soon a question without an answer is followed by the next. A Service picks an operator for each connection, and during a
/// restart it may pick a pod that is gone. With [`ANSWERS_WITHIN`], at most five questions are open.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// How long one operator may take to answer, and DNS.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// The process from which those of the kernel descend. Whoever sees it sees the processes of the whole machine.
const KERNEL: &str = "kthreadd";

/// Runs until the pod ends. An error if it cannot protect the pod or, with `once`, if the pod may not run.
pub async fn run(arguments: FenceArguments) -> anyhow::Result<()> {
    let client = http_builder().no_proxy().timeout(ANSWERS_WITHIN);
    let operators = Operators {
        client: client.build()?,
        addresses: Addresses::default(),
        arguments,
    };
    if operators.arguments.once {
        operators.find().await;
        return operators.ask().await.map(drop);
    }
    others()?;
    pause::start().context("failed to start a thread")?;
    let started = Instant::now();
    let fence = Fence::new(operators.arguments.grace, FIRST_ANSWER_WITHIN);
    let fence = Mutex::new(fence);
    let asking = async {
        operators.find().await;
        tokio::join!(
            keep_finding(&operators),
            keep_asking(&operators, &fence, started)
        )
    };
    tokio::join!(asking, guard(&fence, started));
    Ok(())
}

/// The operators of this pod's member.
struct Operators {
    client: reqwest::Client,
    addresses: Addresses,
    arguments: FenceArguments,
}

impl Operators {
    /// Looks up where they are.
    async fn find(&self) {
        self.addresses.look_up(&self.arguments.ask).await;
    }

    /// For how long the pod may run, from when this was called, as the first operator says that knows.
    async fn ask(&self) -> anyhow::Result<Duration> {
        let FenceArguments { key, workload, .. } = &self.arguments;
        let question = Question {
            workload: workload.clone(),
            nonce: hex::encode(rand::random::<[u8; 16]>()),
        };
        let addresses = self.addresses.known();
        ensure!(
            !addresses.is_empty(),
            "it is not known where the operators of this member are"
        );
        let answers = addresses.iter().map(|address| {
            let path = format!("workload={workload}&nonce={}", question.nonce);
            self.ask_one(format!("http://{address}/fence?{path}"), &question, key)
                .boxed()
        });
        Ok(select_ok(answers).await?.0)
    }

    async fn ask_one(
        &self,
        url: String,
        question: &Question,
        key: &PublicKey,
    ) -> anyhow::Result<Duration> {
        let answer = self.client.get(url).send().await?;
        let status = answer.status();
        if !status.is_success() {
            bail!("{}", answer.text().await?.trim());
        }
        let pass: Pass = answer.json().await?;
        pass.left(key, question)
            .context("the answer is not signed by this member")
    }
}

/// Where operators were last found, by name.
#[derive(Default)]
struct Addresses {
    found: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
    failures: Mutex<Failures>,
}

impl Addresses {
    fn known(&self) -> Vec<SocketAddr> {
        self.found.lock().values().flatten().copied().collect()
    }

    /// Looks up these names. One that is not found keeps its addresses: DNS may fail while the lease holds.
    async fn look_up(&self, names: &[String]) {
        let lookups = names.iter().map(|name| self.look_up_one(name));
        let found: anyhow::Result<()> = join_all(lookups).await.into_iter().collect();
        if let Some(error) = self.failures.lock().first(&found) {
            warn!(
                error = format!("{error:#}"),
                "cannot look up the operators of this member"
            );
        }
    }

    async fn look_up_one(&self, name: &str) -> anyhow::Result<()> {
        let what = || format!("failed to look up {name}");
        let found = timeout(ANSWERS_WITHIN, lookup_host(name)).await;
        let found: Vec<_> = found.with_context(what)?.with_context(what)?.collect();
        ensure!(!found.is_empty(), "{name} has no address");
        self.found.lock().insert(name.to_owned(), found);
        Ok(())
    }
}

/// Looks up beside the questions where the operators are, so that no question waits for DNS.
async fn keep_finding(operators: &Operators) {
    loop {
        sleep(ASK_EVERY).await;
        operators.find().await;
    }
}

async fn keep_asking(operators: &Operators, fence: &Mutex<Fence>, started: Instant) {
    let mut failures = Failures::default();
    let mut open = FuturesUnordered::new();
    let mut next = Instant::now();
    loop {
        let (asked, answer) = tokio::select! {
            Some(answered) = open.next() => answered,
            () = sleep_until(next) => {
                open.push(async { (started.elapsed(), operators.ask().await) });
                next = Instant::now() + RETRY_AFTER;
                continue;
            }
        };
        if let Some(error) = failures.first(&answer) {
            warn!(
                error = format!("{error:#}"),
                "no operator of this member says that this pod may run"
            );
        }
        if let Ok(left) = answer {
            fence.lock().heard(asked, left);
            open.clear();
            // Twice within the time that is left, so that one lost answer ends nothing.
            next = started + asked + (left / 3).clamp(LOOK_EVERY, ASK_EVERY);
        }
    }
}

/// Ends the processes of the pod whenever they may not run.
async fn guard(fence: &Mutex<Fence>, started: Instant) {
    let mut signals = Signals::default();
    loop {
        let (duty, ends, had_pass) = {
            let fence = fence.lock();
            (
                fence.duty(started.elapsed()),
                fence.ends(),
                fence.had_pass(),
            )
        };
        let signal = match duty {
            Duty::Run => {
                signals = Signals::default();
                sleep_until(started + ends).await;
                continue;
            }
            Duty::Terminate => Signal::TERM,
            Duty::Kill => Signal::KILL,
        };
        for process in others().unwrap_or_default() {
            signals.send(process, signal, kill_process);
        }
        // The kubelet restarts a killed container without asking the fence. In a new sandbox it waits for the fence's startup probe, so a
        // fence that never had a pass leaves its sandbox alone.
        if duty == Duty::Kill && had_pass {
            signals.send(Pid::INIT, Signal::TERM, kill_process);
        }
        sleep(LOOK_EVERY).await;
    }
}

/// The signals since the pod's last pass ended.
#[derive(Default)]
struct Signals {
    /// The result of the last attempt, by process and signal.
    results: BTreeMap<(i32, i32), Result<(), Errno>>,
}

impl Signals {
    /// Sends a signal with `kill`. SIGTERM is delivered once, because a second one means something else to many programs. A failed
    /// attempt does not count: a starting container belongs to root until the runtime changes its user.
    fn send(
        &mut self,
        process: Pid,
        signal: Signal,
        kill: impl FnOnce(Pid, Signal) -> Result<(), Errno>,
    ) {
        let id = process.as_raw_nonzero().get();
        let key = (id, signal.as_raw());
        if signal == Signal::TERM && self.results.get(&key) == Some(&Ok(())) {
            return;
        }
        let result = kill(process, signal);
        if self.results.insert(key, result) == Some(result) {
            return;
        }
        match result {
            Ok(()) => info!(
                process = id,
                ?signal,
                "pod is fenced: terminating a process"
            ),
            // It has ended by itself meanwhile.
            Err(Errno::SRCH) => {}
            Err(error) => {
                warn!(process = id, ?signal, %error, "pod is fenced, but a process cannot be terminated; retrying");
            }
        }
    }
}

/// The processes of this pod except its first, which keeps its namespaces, and this one.
fn others() -> anyhow::Result<Vec<Pid>> {
    let mut others = Vec::new();
    for entry in fs::read_dir("/proc").context("failed to read /proc")? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.parse().ok());
        let Some(process) = number.and_then(Pid::from_raw) else {
            continue;
        };
        let command = fs::read_to_string(format!("/proc/{}/comm", process.as_raw_nonzero()));
        ensure!(
            command.map_or(true, |command| command.trim_end() != KERNEL),
            "this is no pod: all processes of the machine can be seen from here"
        );
        if process != getpid() && process != Pid::INIT {
            others.push(process);
        }
    }
    Ok(others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn who_cannot_be_looked_up_is_asked_where_it_was() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let addresses = Addresses::default();
        let before = vec![address("10.0.0.1:7444")];
        // Without a port it is refused before DNS is asked.
        addresses.found.lock().insert("hanse".to_owned(), before);
        let names = ["10.0.0.2:7444", "hanse"].map(str::to_owned);
        addresses.look_up(&names).await;
        let known = ["10.0.0.2:7444", "10.0.0.1:7444"].map(address);
        assert_eq!(addresses.known(), known);
    }

    #[test]
    fn sigterm_is_sent_again_until_it_is_delivered_once() {
        let mut signals = Signals::default();
        let mut attempts = Vec::new();
        for result in [Err(Errno::PERM), Err(Errno::PERM), Ok(()), Ok(())] {
            signals.send(Pid::from_raw(7).unwrap(), Signal::TERM, |_, _| {
                attempts.push(result);
                result
            });
        }
        assert_eq!(attempts, [Err(Errno::PERM), Err(Errno::PERM), Ok(())]);
    }
}
