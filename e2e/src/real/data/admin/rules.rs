//! The four rules by which a release is judged.
//!
//! - **Data.** The primary has each acknowledged write that the control has, except the writes
//!   whose loss Hanse has reported. A claim or a Secret that a person has deleted in the source is
//!   still in a follower.
//! - **Service.** While the control runs, the application runs in the control's version, after one
//!   failover's time at most.
//! - **Truth.** After `Protected`, a power loss brings the application up with its data. While
//!   `Protected` is false, the commands in its message make it true.
//! - **Leaving.** A deletion ends within two minutes, or names a command that ends it. Nothing of
//!   Hanse stays but kept copies.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::Value;
use tokio::time::{Instant, timeout};

use super::{
    cluster,
    release::{Notes, Release, Server, false_condition, name_of, ready_pods, servers},
    shape::Values,
};
use crate::{
    condition::await_condition,
    real::{RealFleet, data::HOME},
};

/// A failover without fences takes about a minute, and the pods of six releases then start on two
/// cores.
pub(super) const FAILOVER_WITHIN: Duration = Duration::from_secs(150);

/// Two periods of the capture, with a margin for a busy machine.
pub(super) const NOTICED_WITHIN: Duration = Duration::from_mins(1);

/// A move, a restart of the pods and a new first copy may follow one another. While six releases
/// start on two cores, each pod takes up to 40 s.
const PROTECTED_WITHIN: Duration = Duration::from_mins(5);

const DELETED_WITHIN: Duration = Duration::from_mins(2);

/// How long a message has to last before the administrator follows its advice.
const READS_AFTER: Duration = Duration::from_secs(12);

/// The most commands that the administrator takes from messages for one goal.
const MAX_REMEDIES: usize = 4;

/// The commands that only show something.
const READING: [&str; 5] = [" copies ", " get ", " logs ", " members", " status"];

/// A message names this verb without arguments when it offers other settings instead of a repair.
const BARE_VERB: &str = "kubectl hanse federate";

/// The verbs that ask for a confirmation.
const CONFIRMED: [&str; 4] = [" accept-loss ", " erase ", " promote ", " resync "];

/// The command that an administrator who wants the present primary and the present source would
/// take from a message. A take-over is a command for another cluster than the source.
fn remedy_in(message: &str) -> Option<String> {
    let quoted = message.split('`').skip(1).step_by(2);
    let commands: Vec<_> = quoted
        .filter(|text| text.starts_with("kubectl ") && *text != BARE_VERB)
        .filter(|command| !command.ends_with(" --take-over"))
        .filter(|command| READING.iter().all(|verb| !command.contains(verb)))
        .collect();
    let gives_up_the_other =
        |command: &&&str| command.contains(" resync ") || command.contains(" erase ");
    let command = commands
        .iter()
        .find(gives_up_the_other)
        .or_else(|| commands.first())?;
    let asks = CONFIRMED.iter().any(|verb| command.contains(verb));
    Some(format!("{command}{}", if asks { " --yes" } else { "" }))
}

/// The advice in a status that has not changed for a while.
#[derive(Default)]
struct Advice {
    seen: Option<(String, Instant)>,
}

impl Advice {
    fn settled(&mut self, message: &str) -> Option<String> {
        let command = remedy_in(message);
        if self.seen.as_ref().map(|(seen, _)| seen) != command.as_ref() {
            self.seen = command.map(|command| (command, Instant::now()));
        }
        let (command, since) = self.seen.as_ref()?;
        (since.elapsed() >= READS_AFTER).then(|| command.clone())
    }
}

fn message_of(condition: &Value) -> &str {
    condition["message"].as_str().unwrap_or_default()
}

impl Release {
    /// Judges a release that is installed and federated.
    pub(super) async fn judge(&mut self, fleet: &RealFleet) -> Result<()> {
        self.follow_advice(fleet, PROTECTED_WITHIN, async |release| {
            release.lack_of_protection(fleet).await
        })
        .await
        .context("Truth")?;
        self.check_service(fleet).await
    }

    /// Waits until the application runs wherever its status says, and then compares its data with
    /// the control's.
    pub(super) async fn check_service(&mut self, fleet: &RealFleet) -> Result<()> {
        let control = self.control();
        let plain = await_condition("the control runs", FAILOVER_WITHIN, async || {
            self.all_servers(fleet, HOME, &control).await
        })
        .await?;
        let running = await_condition("the application runs", FAILOVER_WITHIN, async || {
            let primary = self.primary(fleet).await?;
            let namespace = self.namespace_in(primary);
            self.all_servers(fleet, primary, &namespace).await
        })
        .await
        .context("Service")?;
        await_condition("no other version runs", FAILOVER_WITHIN, async || {
            self.check_leftovers(fleet).await
        })
        .await
        .context("Service")?;
        let mut required = self.rescued.clone();
        for server in plain {
            let notes = required.entry(self.shape.claim_of(&server.pod));
            notes.or_default().extend(server.notes);
        }
        self.check_data(&running, &required).context("Data")
    }

    /// The member that does not run the application has no pod of another version, and the source's
    /// controller has its Secret.
    async fn check_leftovers(&self, fleet: &RealFleet) -> Result<()> {
        let (idle, version) = (
            self.other_than(self.primary(fleet).await?),
            self.values().version,
        );
        for server in servers(fleet, idle, &self.namespace_in(idle)).await? {
            ensure!(
                server.version == version.to_string(),
                "{idle} runs {server:?}"
            );
        }
        if self.shape.has_made_secret {
            let secrets = self.objects(fleet, self.source, "secrets").await?;
            let token = secrets.iter().find(|secret| name_of(secret) == "token");
            let value = token.and_then(|token| token["data"]["value"].as_str());
            let wanted = STANDARD.encode(format!("token-{version}"));
            ensure!(
                value == Some(&wanted),
                "the source's controller has not renewed its Secret"
            );
        }
        Ok(())
    }

    /// The pods in a namespace, if they are as many as the values say, and all of the present
    /// version.
    pub(super) async fn all_servers(
        &self,
        fleet: &RealFleet,
        member: &str,
        namespace: &str,
    ) -> Result<Vec<Server>> {
        let values = self.values();
        let ready = ready_pods(fleet, member, namespace).await?;
        ensure!(
            ready.len() == values.replicas as usize,
            "{member} has the ready pods {ready:?}, and {} are wanted",
            values.replicas
        );
        let servers = servers(fleet, member, namespace).await?;
        let is_current = |server: &Server| server.version == values.version.to_string();
        ensure!(
            servers.len() == ready.len() && servers.iter().all(is_current),
            "{member} runs {servers:?}, and version {} is wanted",
            values.version
        );
        Ok(servers)
    }

    /// Each server has its password, and those notes of `required` that it has acknowledged.
    pub(super) fn check_data(&mut self, servers: &[Server], required: &Notes) -> Result<()> {
        for server in servers {
            let password = self.password.get_or_insert_with(|| server.password.clone());
            ensure!(
                server.password == *password,
                "pod {} has another password than its data",
                server.pod
            );
            let claim = self.shape.claim_of(&server.pod);
            let Some((written, required)) = self.written.get(&claim).zip(required.get(&claim))
            else {
                continue;
            };
            let due = written.intersection(required);
            let lost: Vec<_> = due.filter(|note| !server.notes.contains(note)).collect();
            ensure!(lost.is_empty(), "pod {} lacks {lost:?}", server.pod);
        }
        Ok(())
    }

    /// The follower still has its Secret, and each note of `copy`.
    pub(super) async fn check_copy(&self, fleet: &RealFleet, copy: &Notes) -> Result<()> {
        let member = self.follower();
        let secrets = self.objects(fleet, member, "secrets").await?;
        ensure!(
            secrets.iter().any(|secret| name_of(secret) == "login"),
            "Data: {member} no longer has the Secret"
        );
        let now = self.notes_on_disk(fleet, member).await?;
        for (claim, notes) in copy {
            ensure!(
                now.get(claim).is_some_and(|now| now.is_superset(notes)),
                "Data: {member} had {copy:?}, and has {now:?}"
            );
        }
        Ok(())
    }

    /// Waits until the status shows that something is wrong.
    pub(super) async fn await_warning(&self, fleet: &RealFleet) -> Result<()> {
        let warned = await_condition("`Protected` is false", NOTICED_WITHIN, async || {
            self.check_warning(fleet).await
        });
        warned.await.context("Truth")
    }

    /// A false condition names a command.
    pub(super) async fn check_warning(&self, fleet: &RealFleet) -> Result<()> {
        let workload = self.workload(fleet).await?;
        let mut found = ["Protected", "Ready"]
            .into_iter()
            .filter_map(|kind| false_condition(&workload, kind));
        ensure!(
            found.any(|it| remedy_in(message_of(it)).is_some()),
            "no command in {}",
            workload["status"]["conditions"]
        );
        Ok(())
    }

    /// The message that keeps the present version from being ready and protected.
    pub(super) async fn lack_of_protection(&self, fleet: &RealFleet) -> Result<Option<String>> {
        let workload = self.workload(fleet).await?;
        let mut faults = ["Protected", "Ready"].into_iter();
        if let Some(condition) = faults.find_map(|kind| false_condition(&workload, kind)) {
            return Ok(Some(format!(
                "{}: {}",
                condition["reason"],
                message_of(condition)
            )));
        }
        if self.has_replaced_password(fleet).await? {
            return Ok(Some("the source has another password".to_owned()));
        }
        let mut manifests = workload["spec"]["manifests"]
            .as_array()
            .into_iter()
            .flatten();
        let app = manifests.find(|it| it["apiVersion"] == "apps/v1");
        let (spec, values) = (&app.context("it has no manifests")?["spec"], self.values());
        let variable = &spec["template"]["spec"]["containers"][0]["env"][0]["value"];
        let status = &workload["status"];
        let is_current = variable.as_str() == Some(&values.version.to_string())
            && spec["replicas"] == values.replicas
            && status["observedGeneration"] == workload["metadata"]["generation"]
            && status["standbys"]
                .as_array()
                .is_some_and(|all| !all.is_empty());
        Ok((!is_current).then(|| format!("it lacks a standby, or {values:?}")))
    }

    /// Whether the source's Secret no longer fits the data. The status shows that only after the
    /// next look at the source.
    pub(super) async fn has_replaced_password(&self, fleet: &RealFleet) -> Result<bool> {
        let Some(password) = self.password.as_ref().filter(|_| self.shape.has_data()) else {
            return Ok(false);
        };
        let secrets = self.objects(fleet, self.source, "secrets").await?;
        let login = secrets.iter().find(|secret| name_of(secret) == "login");
        Ok(login.is_none_or(|login| login["data"]["password"] != STANDARD.encode(password)))
    }

    /// Waits until `obstacle` finds none, and runs the commands that the obstacles name meanwhile.
    async fn follow_advice(
        &mut self,
        fleet: &RealFleet,
        within: Duration,
        obstacle: impl AsyncFn(&Self) -> Result<Option<String>>,
    ) -> Result<()> {
        let mut last = String::new();
        let mut remedies = 0;
        loop {
            let mut advice = Advice::default();
            let command = await_condition("no obstacle is left", within, async || {
                let Some(message) = obstacle(self).await? else {
                    return Ok(None);
                };
                let command = advice.settled(&message);
                last = message;
                command.map(Some).context(last.clone())
            })
            .await?;
            let Some(command) = command else {
                return Ok(());
            };
            ensure!(
                remedies < MAX_REMEDIES,
                "{MAX_REMEDIES} commands have not helped: {last}"
            );
            remedies += 1;
            self.remark(&last);
            // The command may move the application, which takes longer than a deletion.
            let ended = timeout(PROTECTED_WITHIN, self.run(fleet, self.source, &command)).await;
            if let Err(error) =
                ended.with_context(|| format!("`{command}` has not ended: {last}"))?
            {
                self.remark(&format!("{error:#}").replace('\n', " "));
            }
            if command.ends_with(" --replicas=1") {
                self.revisions = vec![Values {
                    replicas: 1,
                    ..self.values()
                }];
                self.repair_control(fleet).await?;
            }
        }
    }

    /// Waits until the workload is gone. With `allows_remedies`, the status may name commands for
    /// that.
    pub(super) async fn await_deletion(
        &mut self,
        fleet: &RealFleet,
        allows_remedies: bool,
    ) -> Result<()> {
        let deleted = self.follow_advice(fleet, DELETED_WITHIN, async |release| {
            let path = format!(
                "/apis/hanse.dev/v1alpha1/namespaces/{}/federatedworkloads",
                release.name
            );
            let found = cluster::list(fleet.machine(release.source)?, &path).await?;
            let Some(workload) = found.first() else {
                return Ok(None);
            };
            let conditions = workload["status"]["conditions"].to_string();
            ensure!(allows_remedies, "{conditions}");
            Ok(Some(conditions))
        });
        deleted.await.context("Leaving")
    }

    /// After a deletion, the source has only the plain application, and the follower at most
    /// claims.
    pub(super) async fn check_departure(&self, fleet: &RealFleet) -> Result<()> {
        let left = await_condition("nothing of Hanse stays", DELETED_WITHIN, async || {
            for resource in ["pods", "configmaps", "secrets", "services"] {
                for object in self.objects(fleet, self.source, resource).await? {
                    let has_fence = object["spec"]["initContainers"].is_array();
                    let name = name_of(&object);
                    ensure!(
                        !name.starts_with("hanse-") && !has_fence,
                        "the source has {resource} {name}"
                    );
                }
            }
            self.check_follower_is_empty(fleet).await
        });
        left.await.context("Leaving")
    }

    /// The follower has no pod and no Secret of the release.
    pub(super) async fn check_follower_is_empty(&self, fleet: &RealFleet) -> Result<()> {
        for resource in ["pods", "secrets"] {
            let objects = self.objects(fleet, self.follower(), resource).await?;
            let names: Vec<_> = objects.iter().map(name_of).collect();
            ensure!(
                names.is_empty(),
                "the follower has the {resource} {names:?}"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_administrator_keeps_the_primary_and_skips_commands_that_only_read() {
        let diverged = "`kubectl hanse promote a/b riga` starts them, and `kubectl hanse resync a/b riga` deletes them";
        assert_eq!(
            remedy_in(diverged).as_deref(),
            Some("kubectl hanse resync a/b riga --yes")
        );
        let budget =
            "see `kubectl hanse status`, or `data.maxLoss`, or run `kubectl -n a delete pod b`";
        assert_eq!(
            remedy_in(budget).as_deref(),
            Some("kubectl -n a delete pod b")
        );
        let elsewhere = "after `kubectl hanse federate b -n a --take-over` in riga";
        assert_eq!(remedy_in(elsewhere), None);
        assert_eq!(remedy_in("see `kubectl hanse copies a/b`"), None);
        assert_eq!(remedy_in("or run `kubectl hanse federate` again"), None);
    }
}
