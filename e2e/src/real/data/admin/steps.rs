//! The administrator's ordinary work and mistakes. Each step runs its commands, and notes their
//! meant effects in the [`Release`].

use anyhow::{Context as _, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};

use super::{
    cluster::OWN_FOLLOWER,
    release::{Notes, Release, false_condition, ready_pods},
    rules::{FAILOVER_WITHIN, NOTICED_WITHIN},
    shape::{Storage, Values},
};
use crate::{
    condition::await_condition,
    real::{RealFleet, data::HOME},
};

/// The most replicas. Each replica with a claim has a mover in two clusters.
const MAX_REPLICAS: u32 = 3;

/// The share of the quick steps that a second step follows at once.
const HASTY_STEPS: f64 = 0.4;

const GROWTH_MIB: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Install,
    Upgrade,
    Rollback,
    Scale(u32),
    Enlarge,
    DeletePod,
    /// Deletes the Secret or the `ConfigMap` that the pods name, as `KIND/NAME`.
    DeleteSetting(&'static str),
    DeleteClaim,
    /// Removes the namespace's label, and deletes a pod.
    DeleteLabel,
    DeleteNamespace(Sequel),
    /// Uninstalls the release, and deletes the workload.
    Uninstall(Sequel),
    /// Uninstalls the release and installs it again, while the workload stays.
    Reinstall,
    Promote,
    TogglePin,
    Rewind,
    TakeOver,
    /// Deletes the workload, and federates the release again.
    Leave {
        orphans: bool,
    },
}

/// The administrator's wish after the loss of a release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sequel {
    Restore,
    InstallAnew,
}

impl Step {
    /// One step, or two steps of which the second does not wait for the first.
    pub(super) fn draw_turn(release: &mut Release) -> Vec<Self> {
        let mut random = StdRng::seed_from_u64(release.random.random());
        let mut steps = vec![Self::draw(&mut random, release)];
        if steps[0].is_quick() && random.random_bool(HASTY_STEPS) {
            steps.push(Self::draw_hasty(&mut random, release));
        }
        steps
    }

    /// A step for a release at rest.
    fn draw(random: &mut StdRng, release: &Release) -> Self {
        if release.revisions.is_empty() {
            return Self::Install;
        }
        let sequel = [Sequel::Restore, Sequel::InstallAnew][random.random_range(0..2)];
        let setting = ["secret/login", "configmap/settings"][random.random_range(0..2)];
        let orphans = random.random_bool(0.3);
        let scale = Self::Scale(random.random_range(0..=MAX_REPLICAS));
        let steps = [
            Self::Upgrade,
            Self::Rollback,
            scale,
            scale,
            Self::Enlarge,
            Self::DeletePod,
            Self::DeleteSetting(setting),
            Self::DeleteClaim,
            Self::DeleteLabel,
            Self::DeleteNamespace(sequel),
            Self::Uninstall(sequel),
            Self::Reinstall,
            Self::Promote,
            Self::Promote,
            Self::TogglePin,
            Self::Rewind,
            Self::TakeOver,
            Self::Leave { orphans },
        ];
        Self::choose(random, release, &steps)
    }

    /// A step that does not wait for the step before it.
    fn draw_hasty(random: &mut StdRng, release: &Release) -> Self {
        let steps = [
            Self::Upgrade,
            Self::Scale(random.random_range(0..=MAX_REPLICAS)),
            Self::DeletePod,
            Self::Promote,
            Self::Leave { orphans: false },
        ];
        Self::choose(random, release, &steps)
    }

    fn choose(random: &mut StdRng, release: &Release, steps: &[Self]) -> Self {
        let possible: Vec<_> = steps.iter().filter(|step| step.fits(release)).collect();
        *possible[random.random_range(0..possible.len())]
    }

    fn fits(self, release: &Release) -> bool {
        let (shape, replicas) = (release.shape, release.values().replicas);
        match self {
            Self::Upgrade
            | Self::DeleteSetting(_)
            | Self::DeleteNamespace(_)
            | Self::Leave { .. } => true,
            Self::Install => false,
            Self::Rollback => release.revisions.len() > 1,
            Self::Scale(count) => {
                count != replicas && (count <= 1 || shape.storage != Storage::Claim)
            }
            Self::DeletePod | Self::DeleteLabel | Self::Uninstall(_) | Self::Reinstall => {
                replicas > 0
            }
            Self::Enlarge | Self::DeleteClaim | Self::Rewind => shape.has_data() && replicas > 0,
            Self::Promote | Self::TogglePin => shape.has_data(),
            Self::TakeOver => !shape.is_guest,
        }
    }

    /// Whether its commands return before Hanse has followed them, and leave the application in
    /// place.
    fn is_quick(self) -> bool {
        matches!(
            self,
            Self::Install
                | Self::Upgrade
                | Self::Rollback
                | Self::Scale(_)
                | Self::Enlarge
                | Self::DeletePod
                | Self::Promote
                | Self::TogglePin
        )
    }
}

impl Release {
    /// Writes a note, takes the steps at once, and judges the release.
    pub(super) async fn take_turn(&mut self, fleet: &RealFleet, steps: &[Step]) -> Result<()> {
        if !self.revisions.is_empty() {
            self.write(fleet).await?;
        }
        for step in steps {
            self.steps += 1;
            let taken = Box::pin(self.take(fleet, *step)).await;
            taken.with_context(|| format!("{step:?}"))?;
        }
        self.judge(fleet).await
    }

    async fn take(&mut self, fleet: &RealFleet, step: Step) -> Result<()> {
        match step {
            Step::Install => self.install(fleet).await,
            Step::Upgrade => self.upgrade(fleet).await,
            Step::Rollback => self.roll_back(fleet).await,
            Step::Scale(replicas) => self.scale(fleet, replicas).await,
            Step::Enlarge => self.enlarge(fleet).await,
            Step::DeletePod => self.delete_pod(fleet).await,
            Step::DeleteSetting(object) => self.delete_setting(fleet, object).await,
            Step::DeleteClaim => self.delete_claim(fleet).await,
            Step::DeleteLabel => self.delete_label(fleet).await,
            Step::DeleteNamespace(sequel) => self.delete_namespace(fleet, sequel).await,
            Step::Uninstall(sequel) => self.uninstall(fleet, sequel).await,
            Step::Reinstall => self.reinstall(fleet).await,
            Step::Promote => self.promote(fleet).await,
            Step::TogglePin => self.toggle_pin(fleet).await,
            Step::Rewind => self.rewind(fleet).await,
            Step::TakeOver => self.take_over(fleet).await,
            Step::Leave { orphans } => self.leave(fleet, orphans).await,
        }
    }

    /// Runs a command in the source, and the same for the control. `NS` stands for the namespace.
    async fn run_on_both(&mut self, fleet: &RealFleet, command: &str) -> Result<()> {
        let own = command.replace("NS", &self.name);
        self.run(fleet, self.source, &own).await?;
        self.run_on_control(fleet, command).await
    }

    async fn run_on_control(&self, fleet: &RealFleet, command: &str) -> Result<()> {
        let plain = command.replace("NS", &self.control());
        let done = fleet.machine(HOME)?.shell(&plain).await;
        done.map(drop).context("the control")
    }

    fn helm_upgrade(&self, values: Values) -> String {
        let (name, settings) = (&self.name, self.shape.settings(values));
        format!(
            "helm upgrade --install {name} ./notes -n NS --create-namespace --force-conflicts --set {settings}"
        )
    }

    /// Gives the control the objects of the present values again. Hanse has other ways for the
    /// application.
    pub(super) async fn repair_control(&mut self, fleet: &RealFleet) -> Result<()> {
        self.revisions = vec![self.values()];
        let upgrade = self.helm_upgrade(self.values());
        self.run_on_control(fleet, &upgrade).await
    }

    pub(super) async fn install(&mut self, fleet: &RealFleet) -> Result<()> {
        self.install_plain(fleet).await?;
        self.repair_control(fleet).await?;
        self.federate(fleet).await
    }

    /// Installs the application without its control, and waits until it runs.
    pub(super) async fn install_plain(&mut self, fleet: &RealFleet) -> Result<()> {
        self.revisions = vec![self.shape.first_values()];
        let install = self.helm_upgrade(self.values()).replace("NS", &self.name);
        self.run(fleet, self.source, &install).await?;
        self.await_plain(fleet).await
    }

    async fn await_plain(&self, fleet: &RealFleet) -> Result<()> {
        await_condition("the plain release runs", FAILOVER_WITHIN, async || {
            self.all_servers(fleet, self.source, &self.name).await
        })
        .await?;
        Ok(())
    }

    pub(super) async fn federate(&mut self, fleet: &RealFleet) -> Result<()> {
        let name = self.name.clone();
        let (mut flags, mut spec) = (String::new(), json!({}));
        if self.shape.is_fenced {
            flags += " --restart";
        }
        if self.shape.is_guest {
            flags += " --owners daugava";
            let rule =
                json!({"key": "hanse.dev/member", "operator": "NotIn", "values": [OWN_FOLLOWER]});
            spec["placement"] = json!({"require": {"matchExpressions": [rule]}});
        }
        if self.shape.has_data() {
            spec["data"] = json!({"interval": "10s"});
        }
        let label = format!("kubectl label namespace {name} hanse.dev/source=allowed");
        self.run(fleet, self.source, &label).await?;
        let federate = format!(
            "kubectl hanse federate {name} -n {name} --helm-release {name}{flags} | \
             kubectl patch --local -f - --type=merge -p '{}' -o yaml | kubectl apply -f -",
            json!({"spec": spec})
        );
        self.is_pinned = false;
        self.run(fleet, self.source, &federate).await.map(drop)
    }

    /// Runs Helm for the application, and gives the control the resulting `values`. Returns false
    /// if a held source has denied the command.
    async fn helm(&mut self, fleet: &RealFleet, command: &str, values: Values) -> Result<bool> {
        let own = command.replace("NS", &self.name);
        match self.run(fleet, self.source, &own).await {
            Err(error) if format!("{error:#}").contains("Hanse stops Helm here") => {
                self.remark("Hanse has denied Helm");
                Ok(false)
            }
            Err(error) => Err(error.context("Service")),
            Ok(_) => {
                let upgrade = self.helm_upgrade(values);
                self.run_on_control(fleet, &upgrade).await.map(|()| true)
            }
        }
    }

    pub(super) async fn upgrade(&mut self, fleet: &RealFleet) -> Result<()> {
        let mut values = self.values();
        let versions = self.revisions.iter().map(|values| values.version);
        values.version = versions.max().unwrap_or_default() + 1;
        self.deploy(fleet, values).await
    }

    async fn deploy(&mut self, fleet: &RealFleet, values: Values) -> Result<()> {
        if self.helm(fleet, &self.helm_upgrade(values), values).await? {
            self.note_revision(values);
        }
        Ok(())
    }

    /// A held source denies Helm, and takes any number of replicas but 0 from kubectl.
    async fn scale(&mut self, fleet: &RealFleet, replicas: u32) -> Result<()> {
        let values = Values {
            replicas,
            ..self.values()
        };
        self.deploy(fleet, values).await?;
        if self.values() != values && replicas > 0 {
            let kind = if self.shape.is_stateful_set() {
                "statefulset"
            } else {
                "deployment"
            };
            let scale = format!("kubectl -n NS scale {kind} app --replicas={replicas}");
            self.run_on_both(fleet, &scale).await?;
            self.revisions.clear();
            self.note_revision(values);
        }
        Ok(())
    }

    /// With `whenScaled: Delete`, fewer replicas are the owner's request to delete the notes of the
    /// other replicas.
    fn note_revision(&mut self, values: Values) {
        self.revisions.push(values);
        if let Storage::Templates {
            deletes_when_scaled: true,
            ..
        } = self.shape.storage
        {
            for ordinal in values.replicas..MAX_REPLICAS {
                let claim = format!("data-app-{ordinal}");
                self.written.remove(&claim);
                self.rescued.remove(&claim);
            }
        }
    }

    /// Helm's history lacks a scaling by kubectl, and the revisions after a backup of etcd. So the
    /// control gets the values of the revision that Helm returns to.
    async fn roll_back(&mut self, fleet: &RealFleet) -> Result<()> {
        let Some(earlier) = self.values_of_earlier_revision(fleet).await? else {
            return Ok(());
        };
        let rollback = format!("helm rollback {} -n NS --force-conflicts", self.name);
        if self.helm(fleet, &rollback, earlier).await? {
            self.note_revision(earlier);
        }
        Ok(())
    }

    async fn values_of_earlier_revision(&self, fleet: &RealFleet) -> Result<Option<Values>> {
        let source = fleet.machine(self.source)?;
        let release = format!("{0} -n {0} -o json", self.name);
        let history = format!("helm history {release} --max 2");
        let history: Vec<Value> = serde_json::from_str(&source.shell(&history).await?)?;
        let [earlier, _] = &history[..] else {
            return Ok(None);
        };
        let values = format!(
            "helm get values {release} --revision {}",
            earlier["revision"]
        );
        Ok(Some(serde_json::from_str(&source.shell(&values).await?)?))
    }

    async fn enlarge(&mut self, fleet: &RealFleet) -> Result<()> {
        let mut values = self.values();
        if self.shape.is_stateful_set() {
            let size = format!("{}Mi", 2 * values.size_mib);
            let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
            let enlarge = format!("kubectl -n NS patch pvc data-app-0 -p '{patch}'");
            return self.run_on_both(fleet, &enlarge).await;
        }
        values.size_mib += GROWTH_MIB;
        self.deploy(fleet, values).await?;
        // No claim can shrink.
        self.revisions = vec![self.values()];
        Ok(())
    }

    async fn delete_pod(&mut self, fleet: &RealFleet) -> Result<()> {
        let member = self.primary(fleet).await.unwrap_or(self.source);
        let namespace = self.namespace_in(member);
        if let Some(pod) = ready_pods(fleet, member, &namespace).await?.first() {
            let delete = format!("kubectl -n {namespace} delete pod {pod} --ignore-not-found");
            self.run(fleet, member, &delete).await?;
        }
        Ok(())
    }

    async fn delete_setting(&mut self, fleet: &RealFleet, object: &str) -> Result<()> {
        self.run_on_both(fleet, &format!("kubectl -n NS delete {object}"))
            .await?;
        self.repair_control(fleet).await?;
        let warned = self.await_warning(fleet).await;
        self.check_copy(fleet, &Notes::new()).await?;
        warned
    }

    async fn delete_label(&mut self, fleet: &RealFleet) -> Result<()> {
        let unlabel = format!("kubectl label namespace {} hanse.dev/source-", self.name);
        self.run(fleet, self.source, &unlabel).await?;
        self.delete_pod(fleet).await?;
        self.check_service(fleet).await?;
        self.await_warning(fleet).await
    }

    /// To be called before a mistake destroys the source's data. Returns the follower's notes,
    /// which have to outlast the mistake.
    async fn rely_on_copy(&mut self, fleet: &RealFleet) -> Result<Notes> {
        let copy = self.notes_on_disk(fleet, self.follower()).await?;
        for (claim, notes) in &mut self.written {
            notes.retain(|note| copy.get(claim).is_some_and(|copy| copy.contains(note)));
        }
        self.rescued.clone_from(&copy);
        Ok(copy)
    }

    async fn delete_claim(&mut self, fleet: &RealFleet) -> Result<()> {
        let copy = self.rely_on_copy(fleet).await?;
        let claim = self.shape.claim_of("app-0");
        let delete = format!(
            "kubectl -n NS delete pvc {claim} --wait=false && kubectl -n NS delete pod -l app=notes"
        );
        let is_primary = self.primary(fleet).await? == self.source;
        self.run_on_both(fleet, &delete).await?;
        let gone = format!("! kubectl -n NS get pvc {claim} --no-headers | grep Terminating");
        await_condition("the control's claim is gone", NOTICED_WITHIN, async || {
            self.run_on_control(fleet, &gone).await
        })
        .await?;
        self.repair_control(fleet).await?;
        if is_primary || !self.shape.is_stateful_set() {
            self.await_warning(fleet).await?;
        } else {
            // A held `StatefulSet` makes its claim again after its backoff, and the follower's
            // mover then fills that claim.
            let noticed = await_condition("the claim is back", NOTICED_WITHIN, async || {
                let claims = self.notes_on_disk(fleet, self.source).await?;
                if claims.contains_key(&claim) {
                    return Ok(());
                }
                self.check_warning(fleet).await
            });
            noticed.await.context("Truth")?;
        }
        if is_primary {
            let pods = ready_pods(fleet, self.source, &self.name).await?;
            let has_started = |pod: &String| self.shape.claim_of(pod) == claim;
            ensure!(
                !pods.iter().any(has_started),
                "Data: a pod has started on the emptied claim"
            );
        }
        self.check_copy(fleet, &copy).await
    }

    async fn delete_namespace(&mut self, fleet: &RealFleet, sequel: Sequel) -> Result<()> {
        let runs_elsewhere = self.stop_automatic_moves(fleet).await?;
        let copy = self.rely_on_copy(fleet).await?;
        let deleted = self.run_on_both(fleet, "kubectl delete namespace NS --timeout=2m");
        deleted.await.context("Leaving")?;
        if runs_elsewhere {
            let member = self.follower();
            let namespace = self.namespace_in(member);
            let running = self.all_servers(fleet, member, &namespace);
            running.await.context("Service")?;
            return self.restore(fleet).await;
        }
        self.after_the_loss(fleet, &copy, sequel).await
    }

    async fn uninstall(&mut self, fleet: &RealFleet, sequel: Sequel) -> Result<()> {
        self.adopt_without_record(fleet).await?;
        self.move_to_source(fleet).await?;
        let copy = self.rely_on_copy(fleet).await?;
        let name = self.name.clone();
        self.run_on_both(fleet, &format!("helm uninstall {name} -n NS"))
            .await?;
        let delete = format!("kubectl -n {name} delete fwl {name} --wait=false");
        self.run(fleet, self.source, &delete).await?;
        self.await_deletion(fleet, false).await?;
        self.after_the_loss(fleet, &copy, sequel).await
    }

    /// Follows the advice of a restore or a take-over in a cluster that has no record of Helm.
    async fn adopt_without_record(&mut self, fleet: &RealFleet) -> Result<()> {
        let list = format!("helm list -n {} --short", self.name);
        if fleet
            .machine(self.source)?
            .shell(&list)
            .await?
            .trim()
            .is_empty()
        {
            let adopt = self.helm_upgrade(self.values()).replace("NS", &self.name);
            self.run(fleet, self.source, &adopt).await?;
            self.judge(fleet).await?;
        }
        Ok(())
    }

    async fn after_the_loss(
        &mut self,
        fleet: &RealFleet,
        copy: &Notes,
        sequel: Sequel,
    ) -> Result<()> {
        self.is_pinned = false;
        await_condition("nothing runs in the follower", NOTICED_WITHIN, async || {
            let pods = self.objects(fleet, self.follower(), "pods").await?;
            ensure!(pods.is_empty(), "it has {} pods", pods.len());
            Ok(())
        })
        .await
        .context("Leaving")?;
        self.check_copy(fleet, copy).await?;
        let (home, kept) = (fleet.machine(self.source)?, format!("/{0}/{0}", self.name));
        await_condition("`status` lists the copy", NOTICED_WITHIN, async || {
            let status = home.shell("kubectl hanse status || true").await?;
            ensure!(status.contains(&kept), "{status}");
            Ok(())
        })
        .await
        .context("Truth")?;
        match sequel {
            Sequel::Restore => self.restore(fleet).await,
            Sequel::InstallAnew => {
                (self.password, self.written, self.rescued) = Default::default();
                self.install(fleet).await?;
                self.await_warning(fleet).await?;
                self.check_copy(fleet, copy).await
            }
        }
    }

    async fn restore(&mut self, fleet: &RealFleet) -> Result<()> {
        self.repair_control(fleet).await?;
        let restore = format!("kubectl hanse federate {0} -n {0} --restore", self.name);
        let restored = self.run(fleet, self.source, &restore).await;
        restored.context("Data")?;
        let adopt = self.helm_upgrade(self.values()).replace("NS", &self.name);
        let adopted = self.run(fleet, self.source, &adopt).await;
        adopted.map(drop).context("Service")
    }

    /// The new release generates another password, and may have empty claims. So the status has to
    /// lead back to the former release.
    pub(super) async fn reinstall(&mut self, fleet: &RealFleet) -> Result<()> {
        self.adopt_without_record(fleet).await?;
        let copy = self.rely_on_copy(fleet).await?;
        // The default wait of Helm 4 takes an object that it has not seen yet for deleted, and may
        // end while a claim is still terminating.
        let uninstall = format!(
            "helm uninstall {} -n NS --wait=legacy --timeout=1m",
            self.name
        );
        self.run_on_both(fleet, &uninstall).await?;
        self.run_on_both(fleet, &self.helm_upgrade(self.values()))
            .await?;
        self.revisions = vec![self.values()];
        if !self.shape.has_data() {
            // Without data, the new password is welcome. The pods in another member read it with
            // the next version.
            self.password = None;
            return self.upgrade(fleet).await;
        }
        self.await_warning(fleet).await?;
        self.check_copy(fleet, &copy).await
    }

    /// Makes the present primary the administrator's choice. Returns whether it is outside the
    /// source.
    async fn stop_automatic_moves(&mut self, fleet: &RealFleet) -> Result<bool> {
        if !self.shape.has_data() || self.primary(fleet).await? == self.source {
            return Ok(false);
        }
        if !self.is_pinned {
            self.toggle_pin(fleet).await?;
        }
        Ok(self.primary(fleet).await? != self.source)
    }

    pub(super) async fn move_to_source(&mut self, fleet: &RealFleet) -> Result<()> {
        if self.shape.has_data() && self.primary(fleet).await? != self.source {
            self.make_primary(fleet, self.source).await?;
            self.judge(fleet).await?;
        }
        Ok(())
    }

    async fn make_primary(&mut self, fleet: &RealFleet, member: &str) -> Result<()> {
        let promote = format!("kubectl hanse promote {0}/{0} {member} --yes", self.name);
        match self.run(fleet, self.source, &promote).await {
            // The automatic return to the source has just ended.
            Err(error) if format!("{error:#}").contains("is its primary already") => Ok(()),
            promoted => promoted.map(drop),
        }
    }

    /// Without `--yes`, a script gets only a promotion that loses nothing.
    async fn promote(&mut self, fleet: &RealFleet) -> Result<()> {
        let Ok(primary) = self.primary(fleet).await else {
            return Ok(());
        };
        let (name, member) = (&self.name, self.other_than(primary));
        let ask = format!("echo n | kubectl hanse promote {name}/{name} {member} 2>&1 || true");
        let question = fleet.machine(self.source)?.shell(&ask).await?;
        if !question.contains("Nothing is lost") {
            self.remark(&format!("no promotion: {}", question.replace('\n', " ")));
            return Ok(());
        }
        self.make_primary(fleet, member).await.context("Service")
    }

    async fn toggle_pin(&mut self, fleet: &RealFleet) -> Result<()> {
        let verb = if self.is_pinned { "unpin" } else { "pin" };
        let command = format!("kubectl hanse {verb} {0}/{0}", self.name);
        if self.run(fleet, self.source, &command).await.is_err() {
            // A workload that returns to its source by itself has no host meanwhile, and `pin` asks
            // to wait for the end of that move.
            let wait = format!(
                "kubectl -n {0} wait fwl {0} --for=condition=Placed --timeout=1m",
                self.name
            );
            self.run(fleet, self.source, &wait).await?;
            self.run(fleet, self.source, &command).await?;
        }
        self.is_pinned = !self.is_pinned;
        Ok(())
    }

    async fn rewind(&mut self, fleet: &RealFleet) -> Result<()> {
        let workload = self.workload(fleet).await?;
        let older = &workload["status"]["data"]["copies"][0]["older"];
        let mut copies = older.as_array().into_iter().flatten();
        let Some(time) = copies.find_map(|copy| {
            copy["asOf"]
                .as_str()
                .filter(|_| copy["reason"] != "Replaced")
        }) else {
            return Ok(());
        };
        let rewind = format!("kubectl hanse rewind {0}/{0} --to {time} --yes", self.name);
        match self.run(fleet, self.source, &rewind).await {
            // The oldest copy leaves the list with each new copy.
            Err(error) if format!("{error:#}").contains("nothing was changed") => {
                self.remark(&format!("no rewind: {error:#}").replace('\n', " "));
            }
            rewound => {
                rewound.context("Service")?;
                self.give_up_after(time.parse::<Timestamp>()?.as_millisecond().try_into()?);
            }
        }
        Ok(())
    }

    pub(super) async fn take_over(&mut self, fleet: &RealFleet) -> Result<()> {
        let (name, member) = (self.name.clone(), self.follower());
        let label = format!("kubectl label namespace {name} hanse.dev/source=allowed");
        self.run(fleet, member, &label).await?;
        let take_over = format!("kubectl hanse federate {name} -n {name} --take-over");
        self.run(fleet, member, &take_over).await?;
        self.source = member;
        self.revisions = vec![self.values()];
        Ok(())
    }

    async fn leave(&mut self, fleet: &RealFleet, orphans: bool) -> Result<()> {
        let name = self.name.clone();
        if orphans {
            self.move_to_source(fleet).await?;
            let annotate =
                format!("kubectl -n {name} annotate fwl {name} hanse.dev/on-delete=Orphan");
            self.run(fleet, self.source, &annotate).await?;
        }
        let delete = format!("kubectl -n {name} delete fwl {name} --wait=false");
        self.run(fleet, self.source, &delete).await?;
        self.await_deletion(fleet, true).await?;
        if self.has_replaced_password(fleet).await? {
            // A rollback has just brought back the password of a new install, so the follower keeps
            // the only password of the data.
            self.is_pinned = false;
            self.check_copy(fleet, &Notes::new()).await?;
            return self.restore(fleet).await;
        }
        if orphans && !self.shape.has_data() {
            // The objects of an orphaned standby belong to its administrator.
            let namespace = self.namespace_in(self.follower());
            let delete = format!("kubectl delete namespace {namespace} --ignore-not-found");
            self.run(fleet, self.follower(), &delete).await?;
        }
        self.check_departure(fleet).await?;
        self.await_plain(fleet).await?;
        self.federate(fleet).await
    }

    /// Upgrades the application alone, while its control has no power.
    pub(super) async fn upgrade_in_survivor(&mut self, fleet: &RealFleet) -> Result<()> {
        let mut values = self.values();
        values.version += 1;
        let upgrade = self.helm_upgrade(values).replace("NS", &self.name);
        self.run(fleet, self.source, &upgrade)
            .await
            .context("Service")?;
        self.revisions = vec![values];
        Ok(())
    }

    /// Whether the status says that the source has gone back in time.
    pub(super) async fn is_uncaptured(&self, fleet: &RealFleet) -> Result<bool> {
        let workload = self.workload(fleet).await?;
        let condition = false_condition(&workload, "Protected");
        Ok(condition.is_some_and(|it| it["reason"] == "SourceNotCaptured"))
    }
}
