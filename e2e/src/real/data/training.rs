//! The training of `examples/training` loses the power of its host, and its successor is drained.
//! The members get a GPU one after another. It exists only in the status of their node.

use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::process::Command;

pub use super::steps::Run;
use super::{HOME, as_of, copy_in, kueue, setup, steps::Steps};
use crate::{
    condition::{SOON, await_condition},
    real::{POD_IMAGE, RealFleet, install},
    workspace,
};

/// The most time of a whole training.
const TRAINING: Duration = Duration::from_mins(20);

/// The program that trains.
#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Trainer {
    /// `pod train` in a Job.
    Counter,
    /// The example's script in its `JobSet`, admitted by the Kueue of each host. The first host
    /// also takes its GPU back.
    PyTorch,
}

/// The measurements of the story.
#[derive(Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// The runs of the disturbed training, the oldest first.
    pub runs: Vec<Run>,
    /// The hash of the weights of an undisturbed training.
    pub expected: String,
    /// The hash that the disturbed training has printed.
    pub result: String,
    /// The hash in the volume of a follower that took over after the training had completed.
    pub copied: String,
    /// The time from `kubectl apply` to the first step.
    pub start: Duration,
    /// The time from the power loss to the next step.
    pub resumption: Duration,
}

struct Story {
    fleet: RealFleet,
    trainer: Trainer,
    steps: Steps,
}

/// Runs an undisturbed training, and then a disturbed training.
pub async fn run(trainer: Trainer) -> Result<Outcome> {
    let fleet = Box::pin(boot(trainer)).await?;
    let steps = Steps::of("calm");
    let mut story = Story {
        fleet,
        trainer,
        steps,
    };
    let start = story.start("calm").await?;
    let expected = story.finish("calm", "bergen").await?;
    story.at_home("kubectl delete fwl calm -n lab").await?;

    story.steps = Steps::of("tune");
    story.start("tune").await?;
    add_gpu(&story.fleet, "riga").await?;
    let (mut first, mut second) = ("bergen", "riga");
    if trainer == Trainer::PyTorch {
        story.take_gpu_back().await?;
        (first, second) = (second, first);
    }
    story.await_copies(first, &[HOME, second]).await?;
    let lost = UNIX_EPOCH.elapsed()?;
    story.fleet.power_off(first).await?;
    let resumption = story.await_step(second, lost).await?;

    story.await_copies(second, &[HOME]).await?;
    add_gpu(&story.fleet, HOME).await?;
    let drained = UNIX_EPOCH.elapsed()?;
    let drain = format!("kubectl hanse drain {second} --wait");
    story.fleet.machine(second)?.shell(&drain).await?;
    story.await_step(HOME, drained).await?;

    // The first host comes back with the objects of its interrupted run.
    story.fleet.power_on(first).await?;
    let result = story.finish("tune", HOME).await?;
    let copied = story.fetch_result(first).await?;
    let runs = story.steps.runs(&story.fleet)?;
    story.fleet.end().await?;
    Ok(Outcome {
        runs,
        expected,
        result,
        copied,
        start,
        resumption,
    })
}

async fn boot(trainer: Trainer) -> Result<RealFleet> {
    let mut additions = vec![
        ("kinds/-", json!({"kind": "PersistentVolumeClaim"})),
        ("kinds/-", json!({"group": "batch", "kind": "Job"})),
    ];
    let image = workspace::target_dir().join("testbed/trainer");
    if trainer == Trainer::PyTorch {
        kueue::build().await?;
        let mut build = Command::new(workspace::root().join("e2e/testbed/trainer.sh"));
        let status = build.arg(&image).status().await?;
        ensure!(status.success(), "failed to build the trainer's image");
    }
    let fleet = setup::boot("training", &[]).await?;
    add_gpu(&fleet, "bergen").await?;
    if trainer == Trainer::PyTorch {
        let archive = image.join("trainer.tar");
        for machine in &fleet.machines {
            machine.import_image(&archive).await?;
        }
        kueue::install(&fleet).await?;
        let job_set = json!({"group": "jobset.x-k8s.io", "kind": "JobSet"});
        additions.extend([("kinds/-", job_set), ("queue", json!("guests"))]);
    }
    install::with_gateways(&fleet).await?;
    let patch: Value = additions
        .iter()
        .map(|(field, value)| json!({"op": "add", "path": format!("/spec/grants/0/{field}"), "value": value}))
        .collect();
    let grant = format!("kubectl patch hostingpolicy guests --type=json -p '{patch}'");
    for machine in &fleet.machines {
        machine.shell(&grant).await?;
    }
    Ok(fleet)
}

async fn add_gpu(fleet: &RealFleet, member: &str) -> Result<()> {
    let gpus = json!({"nvidia.com/gpu": "1"});
    let status = json!({"status": {"capacity": gpus, "allocatable": gpus}});
    let patch =
        format!("kubectl patch node {member} --subresource=status --type=merge -p '{status}'");
    fleet.machine(member)?.shell(&patch).await.map(drop)
}

/// The example under this name, with faster copies.
fn workload(trainer: Trainer, name: &str) -> Result<String> {
    let example = include_str!("../../../../examples/training/workload.yaml").replace("tune", name);
    let mut documents = serde_yaml::Deserializer::from_str(&example).map(Value::deserialize);
    let namespace = documents.next().context("the example is empty")??;
    let mut workload = documents.next().context("the example has no workload")??;
    let spec = &mut workload["spec"];
    spec["data"]["interval"] = json!("5s");
    spec["failover"]["unplaceableAfter"] = json!("15s");
    if trainer == Trainer::Counter {
        let job_set = spec["manifests"][1].take();
        let mut template =
            job_set["spec"]["replicatedJobs"][0]["template"]["spec"]["template"].clone();
        let container = &mut template["spec"]["containers"][0];
        container["image"] = json!(POD_IMAGE);
        container["args"] = json!(["train", "/state", "10000"]);
        spec["manifests"][1] = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": {"template": template}});
    }
    Ok(format!("{namespace}\n{workload}"))
}

impl Story {
    async fn at_home(&self, script: &str) -> Result<String> {
        self.fleet.machine(HOME)?.shell(script).await
    }

    async fn status(&self, name: &str) -> Result<Value> {
        let get = format!("kubectl get fwl {name} -n lab -o jsonpath={{.status}}");
        Ok(serde_json::from_str(&self.at_home(&get).await?)?)
    }

    /// Starts a training while only bergen has a GPU. Returns the time until the first step.
    async fn start(&mut self, name: &str) -> Result<Duration> {
        let applied = UNIX_EPOCH.elapsed()?;
        let workload = workload(self.trainer, name)?;
        self.fleet.machine(HOME)?.apply(&workload).await?;
        self.await_step("bergen", applied).await
    }

    /// Waits for a run in `member` that has begun after `since`, and returns the time until its
    /// first step.
    async fn await_step(&mut self, member: &str, since: Duration) -> Result<Duration> {
        let wait = await_condition(format!("{member} trains"), SOON, async || {
            let runs = self.steps.runs(&self.fleet)?;
            let mut here = runs.iter().filter(|run| run.member == member);
            let wait = here.find_map(|run| run.began.checked_sub(since));
            wait.with_context(|| format!("{runs:?}"))
        })
        .await?;
        eprintln!("{member} trains after {wait:.1?}");
        Ok(wait)
    }

    /// Waits until the `followers` have a copy with a checkpoint of the present run.
    async fn await_copies(&mut self, primary: &str, followers: &[&str]) -> Result<()> {
        let saved = await_condition("the run has saved a checkpoint", SOON, async || {
            let run = self.steps.runs(&self.fleet)?.pop();
            let run = run.filter(|run| run.last_step > run.first_step + 10);
            Ok(run.context("it has too few steps")?.ended)
        })
        .await?;
        await_condition(format!("{followers:?} have it"), SOON, async || {
            let status = self.status("tune").await?;
            ensure!(status["data"]["primary"] == primary, "{status}");
            for follower in followers {
                let copy = copy_in(&status, follower)?;
                let is_new = as_of(copy)?.as_duration().unsigned_abs() > saved;
                ensure!(copy["state"] == "Current" && is_new, "{status}");
            }
            Ok(())
        })
        .await?;
        Ok(())
    }

    /// The owner of bergen submits a job of its own, for which Kueue evicts the guest. That job
    /// ends once riga has taken over.
    async fn take_gpu_back(&mut self) -> Result<()> {
        self.await_copies("bergen", &[HOME, "riga"]).await?;
        let resources = json!({"limits": {"nvidia.com/gpu": 1}});
        let container = json!({"name": "own", "image": POD_IMAGE, "resources": resources});
        let job = json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": "own", "labels": {"kueue.x-k8s.io/queue-name": "own"}},
            "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
        });
        let evicted = UNIX_EPOCH.elapsed()?;
        self.fleet
            .machine("bergen")?
            .apply(&job.to_string())
            .await?;
        self.await_step("riga", evicted).await?;
        let end = "kubectl wait job own --for=jsonpath={.status.ready}=1 && kubectl delete job own";
        self.fleet.machine("bergen")?.shell(end).await.map(drop)
    }

    /// Waits until the training has completed in `member`, and returns its result.
    async fn finish(&mut self, name: &str, member: &str) -> Result<String> {
        if self.trainer == Trainer::Counter {
            let hurry = ["pkill", "-USR1", "--full", "^/pod train"];
            self.fleet.machine(member)?.on_node(&hurry).await?;
        }
        let result = await_condition(format!("{name} finishes"), TRAINING, async || {
            self.steps.result(&self.fleet)
        })
        .await?;
        let wait = format!("kubectl wait fwl {name} -n lab --for=condition=Complete --timeout=2m");
        self.at_home(&wait).await?;
        Ok(result)
    }

    /// Moves the volume of the completed training to `member`, and reads the result there.
    async fn fetch_result(&mut self, member: &str) -> Result<String> {
        await_condition(format!("{member} follows again"), SOON, async || {
            let status = self.status("tune").await?;
            ensure!(copy_in(&status, member)?["state"] == "Current", "{status}");
            Ok(())
        })
        .await?;
        let promote = format!(
            "kubectl hanse promote lab/tune {member} --yes && kubectl wait fwl tune -n lab --for=condition=Ready --timeout=2m"
        );
        self.at_home(&promote).await?;
        let machine = self.fleet.machine(member)?;
        let get = "kubectl get pvc tune -n amber--lab -o jsonpath={.spec.volumeName}";
        let volume = machine.directory().join(machine.shell(get).await?.trim());
        Ok(fs::read_to_string(volume.join("result"))?)
    }
}
