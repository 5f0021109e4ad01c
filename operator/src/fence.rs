//! The fence of a pod: `hanse-operator fence`, a container beside the application's
//! ([`hanse_core::fence`]).
//!
//! The fence asks the operators of its member for a pass, which lets the pod run for a stated time.
//! When the last pass has expired, the fence freezes the other processes of the pod. The operator's
//! own pods answer on `/fence` of their admin endpoint. While they renew no pass, the fence asks
//! the member's gateways on `/promises`.

mod gateways;
mod pause;
mod readiness;

use std::{collections::BTreeMap, env, fs, net::SocketAddr, time::Duration};

use anyhow::{Context, bail, ensure};
use futures::{
    FutureExt, StreamExt,
    future::{join_all, select_ok},
    stream::FuturesUnordered,
};
use hanse_core::{
    data::ASSIGNED_USER_VARIABLE,
    fence::{Duty, Extension, FIRST_ANSWER_WITHIN, Fence, Pass, Question, SignedGateways},
    workload::{FENCE_POD_VARIABLE, FENCE_WAITS_SECONDS, FENCE_WAITS_VARIABLE, fence_name},
};
use parking_lot::Mutex;
use rustix::{
    io::Errno,
    process::{Pid, Signal, geteuid, getpid, kill_process},
};
use serde::de::DeserializeOwned;
use tokio::{
    net::lookup_host,
    time::{Instant, sleep, sleep_until, timeout},
};
use tracing::{info, warn};

use crate::{
    cluster::Failures,
    environment::http_builder,
    ops::passes::{EXTENSION_HEADER, GATEWAYS_HEADER, LEAVE_HEADER, WAIT_HEADER},
    settings::FenceArguments,
};

/// The pause between two lookups, and the longest pause between two questions.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// How often the processes are looked at while they may not run: for so long runs what the kubelet
/// starts again.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How long one operator may take to answer, and DNS.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// How long one run of the startup probe keeps asking.
const WAITS_FOR: Duration = Duration::from_secs(FENCE_WAITS_SECONDS - 5);

/// The parent of all kernel threads. A container that sees this process sees the processes of the
/// whole machine.
const KERNEL: &str = "kthreadd";

/// The user of the operator's image.
const IMAGE_USER: u32 = 65532;

/// Runs until the pod ends. An error if it cannot protect the pod or, with `once`, if the pod may
/// not run.
pub async fn run(arguments: FenceArguments) -> anyhow::Result<()> {
    ensure!(
        env::var_os(ASSIGNED_USER_VARIABLE).is_none() || geteuid().as_raw() != IMAGE_USER,
        "the cluster has assigned no user to this pod, so the fence could not stop the application: set `runAsUser` in the pod's \
         `securityContext`, or run the pod under the SCC `restricted-v2`"
    );
    let client = http_builder().no_proxy().timeout(ANSWERS_WITHIN);
    let pod = env::var(FENCE_POD_VARIABLE)
        .ok()
        .filter(|_| !arguments.once);
    let operators = Operators {
        client: client.build()?,
        addresses: Addresses::numeric(&arguments.ask),
        name: pod.map(|pod| fence_name(&pod, geteuid().as_raw().into())),
        fence: Mutex::new(Fence::new(arguments.grace, FIRST_ANSWER_WITHIN)),
        started: Instant::now(),
        starts: arguments.once && env::var_os(FENCE_WAITS_VARIABLE).is_some(),
        told_to_wait: Mutex::default(),
        told_to_leave: Mutex::default(),
        arguments,
    };
    if operators.arguments.once {
        return await_pass(&operators).await;
    }
    others()?;
    pause::start().context("failed to start a thread")?;
    let asking = async {
        if operators.addresses.known().is_empty() {
            operators.find().await;
        }
        tokio::join!(keep_finding(&operators), keep_asking(&operators))
    };
    tokio::join!(
        asking,
        gateways::keep_asking(&operators),
        readiness::serve(&operators.told_to_leave),
        guard(
            &operators.fence,
            operators.started,
            operators.arguments.grace.is_zero()
        )
    );
    Ok(())
}

/// The startup probe. It keeps asking while an operator says that the pod has to wait, so that the
/// pod starts without a further period of the probe.
async fn await_pass(operators: &Operators) -> anyhow::Result<()> {
    // A resolver that does not answer would outlast the probe's timeout.
    if operators.ask_any().await.is_ok() {
        return Ok(());
    }
    operators.find().await;
    loop {
        let answer = operators.ask_any().await;
        let wait = operators.told_to_wait.lock().take();
        match wait {
            Some(wait) if answer.is_err() && operators.started.elapsed() < WAITS_FOR => {
                sleep(wait).await;
            }
            Some(_) | None => return answer,
        }
    }
}

/// The operators of this pod's member, and the state that their answers make.
struct Operators {
    client: reqwest::Client,
    addresses: Addresses,
    arguments: FenceArguments,
    /// The name by which a host waits for this fence before it confirms shorter terms.
    name: Option<String>,
    fence: Mutex<Fence>,
    /// Time zero of `fence`.
    started: Instant,
    /// Whether a pass starts the containers of an application.
    starts: bool,
    /// The time until the next question, if an operator has refused a pass only for now.
    told_to_wait: Mutex<Option<Duration>>,
    /// When an operator last said that the pod is about to stop.
    told_to_leave: Mutex<Option<Instant>>,
}

impl Operators {
    /// Looks up where they are.
    async fn find(&self) {
        self.addresses.look_up(&self.arguments.ask).await;
    }

    /// Asks all known operators, until one of them gives a pass.
    async fn ask_any(&self) -> anyhow::Result<()> {
        let addresses = self.addresses.known();
        ensure!(
            !addresses.is_empty(),
            "it is not known where the operators of this member are"
        );
        let questions = addresses
            .into_iter()
            .map(|address| self.ask(address).boxed());
        select_ok(questions).await.map(drop)
    }

    fn question(&self) -> Question {
        Question {
            workload: self.arguments.workload.clone(),
            nonce: hex::encode(rand::random::<[u8; 16]>()),
        }
    }

    /// Asks one operator, and takes its answer over. Returns when the next question is due.
    async fn ask(&self, address: SocketAddr) -> anyhow::Result<Instant> {
        let FenceArguments { key, workload, .. } = &self.arguments;
        let question = self.question();
        let asker = self
            .name
            .as_ref()
            .map(|name| format!("&fence={name}&epoch={}", self.fence.lock().epoch().0));
        let url = format!(
            "http://{address}/fence?workload={workload}&nonce={}{}{}",
            question.nonce,
            asker.unwrap_or_default(),
            if self.starts { "&starts=true" } else { "" }
        );
        let asked = self.started.elapsed();
        let answer = self.client.get(url).send().await?;
        if let Some(wait) = header(&answer, WAIT_HEADER).map(Duration::from_millis) {
            *self.told_to_wait.lock() = Some(wait.clamp(LOOK_EVERY, ASK_EVERY));
        }
        let leaves = answer.headers().contains_key(LEAVE_HEADER);
        let extension = header::<Extension>(&answer, EXTENSION_HEADER)
            .filter(|extension| extension.answers(key, &question));
        let gateways = header::<SignedGateways>(&answer, GATEWAYS_HEADER)
            .and_then(|signed| signed.verify(key, &question));
        let left = read_answer::<Pass>(answer).await.and_then(|pass| {
            pass.left(key, &question)
                .context("the answer is not signed by this member")
        });
        let mut fence = self.fence.lock();
        if let Some(extension) = &extension {
            fence.extend(asked, extension);
        }
        if let Some(gateways) = gateways {
            fence.learn(gateways);
        }
        let left = left?;
        fence.heard(asked, left);
        if leaves {
            *self.told_to_leave.lock() = Some(Instant::now());
        }
        Ok(self.started + asked + fence.pause_after_question(asked))
    }
}

fn header<T: DeserializeOwned>(answer: &reqwest::Response, name: &str) -> Option<T> {
    serde_json::from_slice(answer.headers().get(name)?.as_bytes()).ok()
}

async fn read_answer<T: DeserializeOwned>(answer: reqwest::Response) -> anyhow::Result<T> {
    if !answer.status().is_success() {
        bail!("{}", answer.text().await?.trim());
    }
    Ok(answer.json().await?)
}

/// Where operators were last found, by name.
#[derive(Default)]
struct Addresses {
    found: Mutex<BTreeMap<String, Vec<SocketAddr>>>,
    failures: Mutex<Failures>,
}

impl Addresses {
    /// The addresses among `names` that need no DNS.
    fn numeric(names: &[String]) -> Self {
        let parsed = names
            .iter()
            .filter_map(|name| Some((name.clone(), vec![name.parse().ok()?])));
        Self {
            found: Mutex::new(parsed.collect()),
            failures: Mutex::default(),
        }
    }

    fn known(&self) -> Vec<SocketAddr> {
        self.found.lock().values().flatten().copied().collect()
    }

    /// Looks up these names. A name that is not found keeps its addresses, because DNS may fail
    /// while the lease holds.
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

/// Asks all operators each time, because any of them may have newer terms or wait for this fence. A
/// question does not wait for the answer to the last question, because a Service may have picked a pod
/// that is gone. With [`ANSWERS_WITHIN`], at most five questions to each address are open.
async fn keep_asking(operators: &Operators) {
    let mut failures = Failures::default();
    let mut open = FuturesUnordered::new();
    let (mut next, mut answered) = (Instant::now(), Instant::now());
    loop {
        let answer = tokio::select! {
            Some(answer) = open.next() => answer,
            () = sleep_until(next) => {
                open.extend(operators.addresses.known().into_iter().map(|address| operators.ask(address)));
                next = Instant::now() + operators.fence.lock().pause_after_question(operators.started.elapsed());
                continue;
            }
        };
        match &answer {
            Ok(due) => (next, answered) = (*due, Instant::now()),
            // Another operator answers.
            Err(_) if answered.elapsed() < ASK_EVERY + ANSWERS_WITHIN => continue,
            Err(_) => {}
        }
        if let Some(error) = failures.first(&answer) {
            warn!(
                error = format!("{error:#}"),
                "no operator of this member says that this pod may run"
            );
        }
    }
}

/// Freezes the processes of the pod while they may not run, and ends them once they will not go on.
/// With a hard stop, a restarted fence freezes them until its first pass.
async fn guard(fence: &Mutex<Fence>, started: Instant, stops_hard: bool) {
    let (mut signals, mut frozen) = (Signals::default(), Vec::new());
    loop {
        let now = started.elapsed();
        let (duty, is_in_doubt, ends, had_pass) = {
            let fence = fence.lock();
            (
                fence.duty(now),
                fence.is_in_doubt(now),
                fence.ends(),
                fence.had_pass(),
            )
        };
        let signal = match duty {
            Duty::Run => {
                signals = Signals::default();
                frozen.clear();
                if had_pass {
                    pause::thaw();
                } else if stops_hard {
                    pause::freeze();
                }
                // An answer may take the extension back.
                sleep(ends.saturating_sub(now).min(LOOK_EVERY)).await;
                continue;
            }
            // A container that has failed its liveness probe would start again.
            _ if is_in_doubt && frozen.iter().all(|process| pause::exists(*process)) => {
                let stopped = pause::freeze();
                if frozen.is_empty() {
                    frozen = stopped;
                }
                sleep(LOOK_EVERY).await;
                continue;
            }
            // A frozen process cannot handle a signal.
            Duty::Terminate if had_pass => Signal::KILL,
            Duty::Terminate => Signal::TERM,
            Duty::Kill => Signal::KILL,
        };
        for process in others().unwrap_or_default() {
            signals.send(process, signal, kill_process);
        }
        // The kubelet restarts a killed container without asking the fence. In a new sandbox it
        // waits for the fence's startup probe, so a fence that never had a pass leaves its sandbox
        // alone.
        if had_pass {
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
    /// Sends a signal with `kill`. SIGTERM is delivered once, because a second one means something
    /// else to many programs. A failed attempt does not count: a starting container belongs to root
    /// until the runtime changes its user.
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
