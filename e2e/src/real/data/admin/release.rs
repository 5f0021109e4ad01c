//! One release with its control: the administrator's expectations, the commands so far, and the
//! ways to look at the clusters.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
};

use anyhow::{Context as _, Result};
use k8s_openapi::jiff::Timestamp;
use rand::{SeedableRng as _, rngs::StdRng};
use serde_json::Value;

use super::{
    cluster::{self, GUEST_FOLLOWER, OWN_FOLLOWER},
    shape::{Shape, Values},
};
use crate::real::{
    RealFleet,
    data::{HOME, MEMBERS, writes::now_ms},
};

/// The notes in each claim. A note is the time at which its write began, in milliseconds
/// since 1970.
pub(super) type Notes = BTreeMap<String, BTreeSet<u64>>;

pub(super) struct Release {
    /// The name of the Helm release, of its namespace and of its workload.
    pub(super) name: String,
    pub(super) shape: Shape,
    /// The values of each revision that a rollback can reach, and last the present values. It is
    /// empty before the install.
    pub(super) revisions: Vec<Values>,
    pub(super) source: &'static str,
    pub(super) is_pinned: bool,
    /// The password that the data was written with.
    pub(super) password: Option<String>,
    /// The acknowledged writes, without the writes whose loss Hanse has reported.
    pub(super) written: Notes,
    /// For each note, the time by which all pods had answered its write.
    answered_ms: BTreeMap<u64, u64>,
    /// The notes that the control has lost in a mistake, and that a follower had.
    pub(super) rescued: Notes,
    /// Whether pods without fences may run twice, as they do after a cold start of their cluster.
    pub(super) may_overlap: bool,
    /// Draws its steps, so that they do not depend on the pace of the other releases.
    pub(super) random: StdRng,
    /// The number of its steps in the present round.
    pub(super) steps: usize,
    script: Vec<String>,
}

/// A container of the application that runs.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) pod: String,
    pub(super) version: String,
    pub(super) password: String,
    pub(super) notes: BTreeSet<u64>,
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// The condition of this type, if it is false.
pub(super) fn false_condition<'a>(workload: &'a Value, kind: &str) -> Option<&'a Value> {
    let mut conditions = workload["status"]["conditions"].as_array()?.iter();
    conditions.find(|it| it["type"] == kind && it["status"] == "False")
}

fn parse_notes<'a>(lines: impl Iterator<Item = &'a str>) -> BTreeSet<u64> {
    lines.filter_map(|line| line.parse().ok()).collect()
}

impl Release {
    pub(super) fn new(name: String, shape: Shape, seed: u64) -> Self {
        Self {
            name,
            shape,
            revisions: Vec::new(),
            source: HOME,
            is_pinned: false,
            password: None,
            written: Notes::new(),
            answered_ms: BTreeMap::new(),
            rescued: Notes::new(),
            may_overlap: false,
            random: StdRng::seed_from_u64(seed),
            steps: 0,
            script: Vec::new(),
        }
    }

    pub(super) fn values(&self) -> Values {
        let last = self.revisions.last().copied();
        last.unwrap_or_else(|| self.shape.first_values())
    }

    /// The namespace of the control, which is always in [`HOME`].
    pub(super) fn control(&self) -> String {
        format!("{}-plain", self.name)
    }

    /// The member that has the copy while the application runs in its source.
    pub(super) fn follower(&self) -> &'static str {
        match self.source {
            _ if self.shape.is_guest => GUEST_FOLLOWER,
            HOME => OWN_FOLLOWER,
            _ => HOME,
        }
    }

    pub(super) fn other_than(&self, member: &str) -> &'static str {
        if member == self.source {
            self.follower()
        } else {
            self.source
        }
    }

    pub(super) fn namespace_in(&self, member: &str) -> String {
        if member == GUEST_FOLLOWER {
            format!("amber--{}", self.name)
        } else {
            self.name.clone()
        }
    }

    /// The commands so far, as a person would type them.
    pub(super) fn script(&self) -> String {
        self.script.join("\n")
    }

    /// Adds a comment to the script.
    pub(super) fn remark(&mut self, text: &str) {
        self.record(&format!("# {text}"));
    }

    fn record(&mut self, line: &str) {
        self.log(line);
        self.script.push(format!("    {line}"));
    }

    fn log(&self, line: &str) {
        let time = Timestamp::now().strftime("%T");
        _ = writeln!(io::stderr(), "{time} {}: {line}", self.name);
    }

    /// Runs a command of the administrator, and logs the output of Hanse's plugin.
    pub(super) async fn run(
        &mut self,
        fleet: &RealFleet,
        member: &str,
        command: &str,
    ) -> Result<String> {
        self.record(&format!("{command}  # in {member}"));
        let script = format!("exec 2>&1; {command}");
        let output = fleet.machine(member)?.shell(&script).await?;
        if command.starts_with("kubectl hanse ") {
            for line in output.lines() {
                self.log(&format!("> {line}"));
            }
        }
        Ok(output)
    }

    /// The workload as `member` has it.
    pub(super) async fn workload_in(&self, fleet: &RealFleet, member: &str) -> Result<Value> {
        let name = &self.name;
        let path = format!("/apis/hanse.dev/v1alpha1/namespaces/{name}/federatedworkloads/{name}");
        cluster::get(fleet.machine(member)?, &path).await
    }

    pub(super) async fn workload(&self, fleet: &RealFleet) -> Result<Value> {
        self.workload_in(fleet, self.source).await
    }

    /// The member in which the application is to run.
    pub(super) async fn primary(&self, fleet: &RealFleet) -> Result<&'static str> {
        let status = &self.workload(fleet).await?["status"];
        let mut placements = status["placements"].as_array().into_iter().flatten();
        let primary = match &status["data"]["primary"] {
            Value::Null if placements.any(|row| row["member"] == self.source) => {
                return Ok(self.source);
            }
            Value::Null => &status["placements"][0]["member"],
            primary => primary,
        };
        let member = MEMBERS.into_iter().find(|member| primary == member);
        member.with_context(|| format!("it has no primary: {status}"))
    }

    /// The objects of a resource of the core group in the release's namespace.
    pub(super) async fn objects(
        &self,
        fleet: &RealFleet,
        member: &str,
        resource: &str,
    ) -> Result<Vec<Value>> {
        let path = format!(
            "/api/v1/namespaces/{}/{resource}",
            self.namespace_in(member)
        );
        cluster::list(fleet.machine(member)?, &path).await
    }

    /// The notes on the disks of `member`.
    pub(super) async fn notes_on_disk(&self, fleet: &RealFleet, member: &str) -> Result<Notes> {
        let mut notes = Notes::new();
        let directory = fleet.machine(member)?.directory();
        for claim in self
            .objects(fleet, member, "persistentvolumeclaims")
            .await?
        {
            if name_of(&claim).starts_with("data")
                && claim["metadata"]["deletionTimestamp"].is_null()
                && let Some(volume) = claim["spec"]["volumeName"].as_str()
            {
                let file = directory.join(volume).join("notes");
                let text = fs::read_to_string(file).unwrap_or_default();
                notes.insert(name_of(&claim).to_owned(), parse_notes(text.lines()));
            }
        }
        Ok(notes)
    }

    /// Appends a note in each pod of the application and of the control.
    pub(super) async fn write(&mut self, fleet: &RealFleet) -> Result<()> {
        if !self.shape.has_data() {
            return Ok(());
        }
        let (primary, note) = (self.primary(fleet).await?, now_ms()?);
        let append = format!("echo {note} >>/data/notes");
        self.remark(&format!("in each pod: {append}"));
        let namespace = self.namespace_in(primary);
        for (pod, answer) in in_each_pod(fleet, primary, &namespace, &append).await? {
            if answer.is_ok() {
                let notes = self.written.entry(self.shape.claim_of(&pod));
                notes.or_default().insert(note);
            }
        }
        self.answered_ms.insert(note, now_ms()?);
        in_each_pod(fleet, HOME, &self.control(), &append).await?;
        Ok(())
    }

    /// Gives up the writes that had not ended at a time that Hanse has named.
    pub(super) fn give_up_after(&mut self, time_ms: u64) {
        for notes in self.written.values_mut() {
            notes.retain(|note| self.answered_ms[note] < time_ms);
        }
    }

    /// Saves the objects of a failed release beside the logs.
    pub(super) async fn save(&self, fleet: &RealFleet) {
        for machine in &fleet.machines {
            let (member, name) = (machine.name(), &self.name);
            let namespace = self.namespace_in(member);
            let save = format!(
                "kubectl -n {namespace} get fwl,all,pvc,configmaps,events -o yaml >{name}-{member}.yaml"
            );
            _ = machine.shell(&save).await;
        }
    }

    /// Deletes the namespaces of a failed release, so that it leaves the processors to the others.
    pub(super) async fn delete(&self, fleet: &RealFleet) {
        for machine in &fleet.machines {
            let (name, control) = (&self.name, self.control());
            let delete = format!(
                "kubectl -n {name} annotate fwl --all hanse.dev/on-delete=Orphan || true
                kubectl delete namespace {name} {control} --ignore-not-found --wait=false"
            );
            _ = machine.shell(&delete).await;
        }
    }
}

/// Runs a script in each ready pod of the application in a namespace. Returns the output of each
/// pod by its name.
async fn in_each_pod(
    fleet: &RealFleet,
    member: &str,
    namespace: &str,
    script: &str,
) -> Result<Vec<(String, Result<String>)>> {
    let machine = fleet.machine(member)?;
    let mut answers = Vec::new();
    for pod in ready_pods(fleet, member, namespace).await? {
        let exec = format!("kubectl -n {namespace} exec {pod} -c app -- busybox sh -c '{script}'");
        answers.push((pod, machine.shell(&format!("timeout 15 {exec}")).await));
    }
    Ok(answers)
}

/// The names of the application's ready pods in a namespace.
pub(super) async fn ready_pods(
    fleet: &RealFleet,
    member: &str,
    namespace: &str,
) -> Result<Vec<String>> {
    let path = format!("/api/v1/namespaces/{namespace}/pods?labelSelector=app=notes");
    let mut pods = cluster::list(fleet.machine(member)?, &path).await?;
    pods.retain(|pod| {
        let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
        pod["metadata"]["deletionTimestamp"].is_null()
            && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
    });
    Ok(pods.iter().map(|pod| name_of(pod).to_owned()).collect())
}

/// Asks each ready pod of the application in a namespace for its version, its password and its
/// notes.
pub(super) async fn servers(
    fleet: &RealFleet,
    member: &str,
    namespace: &str,
) -> Result<Vec<Server>> {
    let show = "echo $VERSION; echo $PASSWORD; busybox cat /data/notes 2>/dev/null || true";
    let mut servers = Vec::new();
    for (pod, answer) in in_each_pod(fleet, member, namespace, show).await? {
        let answer = answer?;
        let mut lines = answer.lines();
        servers.push(Server {
            pod,
            version: lines.next().unwrap_or_default().to_owned(),
            password: lines.next().unwrap_or_default().to_owned(),
            notes: parse_notes(lines),
        });
    }
    Ok(servers)
}
