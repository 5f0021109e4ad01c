//! The steps of one rehearsal: isolate, restore, clone, start, check.

use std::{net::IpAddr, time::Duration};

use hanse_core::{
    data::DATA_LABEL,
    fields,
    health::{self, Health},
    id::WorkloadKey,
    inspection::PodRow,
    limits::NamespaceLimits,
    rehearsal::{CHECK_JOB, PROBE_JOB, RESOLVER, RehearsalObjects},
    rollout::Verdict,
    workload::GroupKind,
};
use hanse_operator_member::{
    cluster::{CallError, applying, bounded},
    environment::cluster_domain,
};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{Api, api::ListParams};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::{LOOK_EVERY, Rehearsals, inputs::RehearsalInputs};
use crate::realize::{
    data::{address_of, pod_client, running},
    objects::{Actor, Write, id::ObjectId},
};

const DATABASE: (&str, &str) = ("postgresql.cnpg.io", "Cluster");

/// The status port of a mover.
const MOVER_PORT: u16 = 7447;

/// The movers of one member restore their parts of a copy at slightly different times.
const PINNED_WITHIN: Duration = Duration::from_mins(1);

const NOT_ENFORCED: &str = "the cluster has not proven that it enforces NetworkPolicies, so the copy could reach production: install an \
    enforcer, such as Calico, Cilium or kube-router";

/// The end of a rehearsal before its last step: `Failed` means that the copy is faulty, and
/// `Inconclusive` is a refusal.
type Stop = Verdict;

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is an argument of `map_err`"
)]
fn refused(cause: impl ToString) -> Stop {
    Verdict::Inconclusive(cause.to_string())
}

/// The rehearsal's DNS resolver.
struct Resolver {
    address: String,
    /// The DNS domain of this cluster.
    domain: String,
}

pub(super) struct Run<'a> {
    pub(super) rehearsals: &'a Rehearsals<'a>,
    pub(super) key: &'a WorkloadKey,
    pub(super) inputs: &'a RehearsalInputs<'a>,
    pub(super) builder: &'a RehearsalObjects<'a>,
    pub(super) began: Instant,
}

impl Run<'_> {
    pub(super) async fn all(&self, within: Duration) -> Verdict {
        let resolver = match timeout(within, Box::pin(self.prepare())).await {
            Ok(Ok(resolver)) => resolver,
            Ok(Err(stop)) => return stop,
            Err(_) => return refused(self.overdue()),
        };
        let left = within.saturating_sub(self.began.elapsed());
        match timeout(left, Box::pin(self.start(&resolver))).await {
            Ok(Ok(())) => self.inputs.doubt.as_ref().map_or(Verdict::Passed, refused),
            Ok(Err(stop)) => stop,
            Err(_) => Verdict::Failed(self.overdue()),
        }
    }

    fn overdue(&self) -> String {
        let mut step = String::new();
        self.rehearsals
            .note(self.key, |progress| step.clone_from(&progress.step));
        format!("the timeout has ended the wait for {step}")
    }

    fn wait_for(&self, step: String) {
        self.rehearsals
            .note(self.key, |progress| progress.step = step);
    }

    /// Makes the namespace, and proves its isolation. No Secret of the application and no data
    /// enters the namespace before that proof.
    async fn prepare(&self) -> Result<Resolver, Stop> {
        let production = self
            .read("", ("", "Namespace"), &self.builder.production)
            .await
            .map_err(refused)?;
        self.apply(&self.builder.namespace_object(&production))
            .await?;
        for object in self.inputs.limits.iter().chain(&self.builder.policies()) {
            self.apply(object).await?;
        }
        let pull_secret = self.rehearsals.stores.pull_secret(self.key).await;
        if let Some(secret) = pull_secret.map_err(refused)? {
            self.apply(&secret).await?;
        }
        let [service, deployment] = self.builder.resolver();
        for object in [&self.builder.probe_job(), &service, &deployment] {
            self.apply(object).await?;
        }
        if !self
            .await_job(PROBE_JOB, "the proof of the isolation")
            .await
        {
            return Err(refused(NOT_ENFORCED));
        }
        self.await_ready(&deployment).await;
        let service = self
            .read(&self.builder.namespace, ("", "Service"), RESOLVER)
            .await;
        let address = service.map_err(refused)?["spec"]["clusterIP"].take();
        Ok(Resolver {
            address: address.as_str().unwrap_or_default().to_owned(),
            domain: cluster_domain(),
        })
    }

    async fn start(&self, resolver: &Resolver) -> Result<(), Stop> {
        let resolving = |object| {
            self.builder
                .with_resolver(object, &resolver.address, &resolver.domain)
        };
        let inputs = self.inputs;
        let (running, passive): (Vec<_>, Vec<_>) = inputs
            .objects
            .iter()
            .partition(|object| GroupKind::of(object).has_pods());
        let copied: Vec<_> = inputs
            .movers
            .iter()
            .flat_map(RehearsalObjects::claims_of)
            .collect();
        for object in passive.into_iter().chain(&inputs.secret) {
            if object["kind"] != "PersistentVolumeClaim" || !copied.contains(&fields::name(object))
            {
                self.apply(object).await?;
            }
        }
        if !inputs.movers.is_empty() {
            self.restore(&inputs.movers).await?;
        }
        // As after a failover, the database is no older than the files.
        if let Some(name) = &inputs.database {
            Box::pin(self.clone_database(name)).await?;
        }
        for object in &running {
            self.apply(&resolving(object)).await?;
        }
        for object in running {
            self.await_ready(object).await;
        }
        let seconds = self.began.elapsed().as_secs().try_into().ok();
        self.rehearsals
            .note(self.key, |progress| progress.ready_seconds = seconds);
        if let Some(check) = &inputs.check {
            self.apply(&resolving(check)).await?;
            if !self.await_job(CHECK_JOB, "the check").await {
                return Err(Verdict::Failed("the check Job has failed".to_owned()));
            }
        }
        Ok(())
    }

    /// Clones the follower's database, and waits until the clone takes writes.
    async fn clone_database(&self, name: &str) -> Result<(), Stop> {
        let stores = self.rehearsals.stores;
        let follower = self
            .read(&self.builder.production, DATABASE, name)
            .await
            .map_err(refused)?;
        let slices = Api::<EndpointSlice>::namespaced(stores.client.clone(), "default");
        let api_servers = bounded(
            slices.list(&ListParams::default().labels("kubernetes.io/service-name=kubernetes")),
        )
        .await;
        let api_servers: Vec<_> = api_servers
            .map_err(refused)?
            .iter()
            .map(|slice| json!(slice))
            .collect();
        for object in &self.builder.database_policies(name, &api_servers) {
            self.apply(object).await?;
        }
        let mut clone = self.builder.database(&follower);
        self.apply(&clone).await?;
        let now = stores.cluster.clock.now().0.as_second();
        self.rehearsals.note(self.key, |progress| {
            progress.copy_time.get_or_insert(now);
        });
        let instances = ListParams::default().labels("cnpg.io/podRole=instance");
        while stores
            .objects
            .pods(&self.builder.namespace, &instances)
            .await
            .unwrap_or_default()
            .is_empty()
        {
            self.note_pods("the clone of the database", name).await;
            sleep(LOOK_EVERY / 4).await;
        }
        clone["spec"]["replica"]["enabled"] = json!(false);
        self.apply(&clone).await?;
        // A new instance names itself as the primary after its promotion.
        let is_promoted = |live: Value| {
            live["status"]["readyInstances"] == 1 && live["status"]["currentPrimary"].is_string()
        };
        while !self
            .read(&self.builder.namespace, DATABASE, name)
            .await
            .is_ok_and(is_promoted)
        {
            self.note_pods("the promotion of the database", name).await;
            sleep(LOOK_EVERY).await;
        }
        Ok(())
    }

    /// Fills new PVCs with the follower's newest copy.
    async fn restore(&self, movers: &[Value]) -> Result<(), Stop> {
        for name in movers.iter().flat_map(RehearsalObjects::claims_of) {
            let claim = self
                .read(
                    &self.builder.production,
                    ("", "PersistentVolumeClaim"),
                    name,
                )
                .await;
            self.apply(&RehearsalObjects::empty_claim(&claim.map_err(refused)?))
                .await?;
        }
        let (addresses, as_of_ms) = self.pin_one_copy(movers).await?;
        self.rehearsals.note(self.key, |progress| {
            progress.copy_time = (as_of_ms / 1_000).try_into().ok();
        });
        let jobs: Vec<_> = movers
            .iter()
            .zip(addresses)
            .map(|(mover, address)| RehearsalObjects::restore_job(mover, address, as_of_ms))
            .collect();
        for job in &jobs {
            self.apply(job).await?;
        }
        for job in &jobs {
            if !self.await_job(fields::name(job), "the restore").await {
                return Err(Verdict::Failed("the copy cannot be restored".to_owned()));
            }
        }
        Ok(())
    }

    /// The address of each mover, and the time of the copy that all movers have pinned.
    async fn pin_one_copy(&self, movers: &[Value]) -> Result<(Vec<IpAddr>, u64), Stop> {
        self.wait_for("a whole copy".to_owned());
        let began = Instant::now();
        loop {
            let cause = match self.pin_each(movers).await {
                Ok(pins) if pins.iter().all(|(_, as_of_ms)| *as_of_ms == pins[0].1) => {
                    let (addresses, times): (Vec<_>, Vec<_>) = pins.into_iter().unzip();
                    return Ok((addresses, times.first().copied().unwrap_or_default()));
                }
                Ok(_) => "the volumes have copies of different times".to_owned(),
                Err(cause) => cause,
            };
            if began.elapsed() > PINNED_WITHIN {
                return Err(Verdict::Failed(cause));
            }
            sleep(LOOK_EVERY / 2).await;
        }
    }

    async fn pin_each(&self, movers: &[Value]) -> Result<Vec<(IpAddr, u64)>, String> {
        let http = pod_client().ok_or("the operator cannot call pods")?;
        let (objects, which) = (
            self.rehearsals.stores.objects,
            running(&format!("{DATA_LABEL}={}", self.key.id())),
        );
        let pods = objects
            .pods(&self.builder.production, &which)
            .await
            .map_err(|error| error.to_string())?;
        let mut pins = Vec::new();
        for mover in movers {
            let selector = mover["spec"]["selector"]["matchLabels"].as_object();
            let is_selected = |pod: &&Value| {
                selector
                    .into_iter()
                    .flatten()
                    .all(|(label, value)| pod["metadata"]["labels"][label] == *value)
            };
            let address = pods.iter().filter(is_selected).find_map(address_of);
            let address =
                address.ok_or_else(|| format!("the mover {} does not run", fields::name(mover)))?;
            let url = format!(
                "http://{}/loan",
                std::net::SocketAddr::new(address, MOVER_PORT)
            );
            let mut response = http
                .post(url)
                .send()
                .await
                .map_err(|_| format!("the mover {} does not answer", fields::name(mover)))?;
            let answer = response.chunk().await.ok().flatten().unwrap_or_default();
            let answer = String::from_utf8_lossy(&answer);
            pins.push((
                address,
                answer.parse().map_err(|_| health::bounded(answer.trim()))?,
            ));
        }
        Ok(pins)
    }

    async fn await_ready(&self, object: &Value) {
        let id = ObjectId::of_object(&self.builder.namespace, object);
        while !matches!(self.read(&id.namespace, (&id.group, &id.kind), &id.name).await, Ok(live) if health::assess(&live) == Health::Ready)
        {
            self.note_pods(&id.to_string(), &id.name).await;
            sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until the Job ends. Returns whether it has succeeded.
    async fn await_job(&self, name: &str, step: &str) -> bool {
        loop {
            let job = self
                .read(&self.builder.namespace, ("batch", "Job"), name)
                .await
                .unwrap_or_default();
            let mut conditions = fields::items(&job, "/status/conditions");
            let end = conditions.find(|it| {
                it["status"] == "True" && (it["type"] == "Complete" || it["type"] == "Failed")
            });
            self.note_pods(step, name).await;
            match end {
                Some(end) => return end["type"] == "Complete",
                None => sleep(LOOK_EVERY).await,
            }
        }
    }

    /// Shows the state of an unready pod of the object `name`, and keeps the last lines of its
    /// failed container.
    async fn note_pods(&self, step: &str, name: &str) {
        let pods = self
            .rehearsals
            .stores
            .objects
            .pods(&self.builder.namespace, &ListParams::default())
            .await
            .unwrap_or_default();
        let own = pods
            .iter()
            .filter(|pod| fields::name(pod).starts_with(name))
            .map(|pod| (pod, PodRow::of(pod)));
        let Some((pod, row)) = own.min_by_key(|(_, row)| row.ready == row.containers) else {
            return self.wait_for(step.to_owned());
        };
        self.wait_for(format!("{step}: pod {} is {}", row.name, row.status));
        let containers = fields::items(pod, "/status/containerStatuses");
        let mut ends =
            containers.flat_map(|it| [&it["state"]["terminated"], &it["lastState"]["terminated"]]);
        let output = ends
            .find_map(|end| end["message"].as_str())
            .unwrap_or_default();
        self.rehearsals
            .note(self.key, |progress| output.clone_into(&mut progress.output));
    }

    async fn read(
        &self,
        namespace: &str,
        kind: (&str, &str),
        name: &str,
    ) -> Result<Value, CallError> {
        let id = ObjectId::named(namespace, kind, name);
        let found = self.rehearsals.stores.objects.get(&id, "v1").await?;
        let mut object = json!(found.ok_or_else(|| CallError::NotFound {
            message: format!("there is no {id}")
        })?);
        object["kind"] = json!(id.kind);
        Ok(object)
    }

    async fn apply(&self, object: &Value) -> Result<(), Stop> {
        let namespace = if object["kind"] == "Namespace" {
            ""
        } else {
            &self.builder.namespace
        };
        let (id, how) = (ObjectId::of_object(namespace, object), applying());
        let mut object = object.clone();
        let stores = self.rehearsals.stores;
        stores.leave_users(self.key, &mut object);
        let adding = stores.add_pull_secret(self.key, namespace, &[], &mut object);
        Box::pin(adding).await.map_err(refused)?;
        let mut limits = NamespaceLimits::default();
        self.inputs.limits.iter().for_each(|it| limits.add(it));
        if id.name == RESOLVER || id.kind == "Job" && id.name != CHECK_JOB {
            limits.fit_whole(&mut object);
        } else {
            limits.fit_additions(&mut object);
        }
        let written = stores
            .objects
            .write(&id, "v1", &object, Write::Apply(&how), Actor::Operator)
            .await;
        written
            .map(drop)
            .map_err(|error| refused(format!("cannot create {id}: {error}")))
    }
}
