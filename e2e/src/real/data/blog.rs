//! The release of `examples/blog` is installed by Helm and federated. `MariaDB` takes ten writes a
//! second and rebuilds its largest table again and again, so that many `Live` copies lack its log.
//! `CHECK TABLE` judges each copy that Hanse would promote.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::process::Command;

use super::{
    BLOG, Clients, Drill, HOME, Outcomes, PASSWORD_FILE, copy_in,
    shop::{self, CUSTOMER},
    source::{SOURCE, install_with_a_witness},
};
use crate::{
    condition::{SOON, await_condition},
    real::{RealFleet, resolver::RESOLVER},
    tool::output_of,
    workspace,
};

/// `WordPress` and `MariaDB`.
const PODS: u32 = 2;

/// The attempts to copy, whole or incomplete, that are checked under load.
const ATTEMPTS: usize = 20;

pub(super) const DATABASE_CLAIM: &str = "data-blog-mariadb-0";

/// The mover's store has to fit into a test volume.
pub(super) const VALUES: &str = "--set 'persistence.size=400Mi,mariadb.persistence.size=600Mi'";

const FEDERATE: &str = r#"kubectl label namespace shop hanse.dev/source=allowed
    kubectl hanse federate blog -n shop --helm-release blog --host blog.apps.example.com | kubectl apply -f -
    kubectl -n shop patch fwl blog --type=merge -p '{"spec": {"data": {"interval": "5s", "maxLoss": "5m"}}}'"#;

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    let images = workspace::target_dir().join("testbed/blog");
    script("build.sh", &images).await?;
    let fleet = RealFleet::start("blog", &[SOURCE, HOME]).await?;
    let _servers = Box::pin(install_with_a_witness(&fleet)).await?;
    for machine in &fleet.machines {
        machine.import_image(&images.join("wordpress.tar")).await?;
        machine.import_image(&images.join("mariadb.tar")).await?;
        machine.shell("kubectl create namespace shop").await?;
    }
    let mut drill = Drill::new(fleet, &[BLOG], Clients::Outside);
    Box::pin(drill.federate_the_blog()).await?;
    let client = shop::start_client(&drill.fleet, BLOG).await?;
    drill.await_clients(&[CUSTOMER]).await?;
    Box::pin(drill.drill_the_blog()).await?;
    Box::pin(drill.check_copies_under_load()).await?;

    drill.fleet.power_off(SOURCE).await?;
    drill.await_sound_blog(HOME).await?;
    drill.judge("power_loss", &[CUSTOMER], Some(SOURCE)).await?;
    drill.fleet.power_on(SOURCE).await?;
    drill.give_up_late_writes().await?;
    // The drill has ended, so only the owner moves the blog back.
    drill.await_follower(HOME, SOURCE).await?;
    drill
        .shell(HOME, "kubectl hanse promote shop/blog bergen --yes")
        .await?;
    drill.judge("return", &[CUSTOMER], None).await?;
    drop(client);

    Box::pin(drill.fail_over_to_a_damaged_copy()).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

pub(super) async fn script(name: &str, argument: &Path) -> Result<String> {
    let mut command = Command::new(workspace::root().join("e2e/testbed/blog").join(name));
    output_of(name, command.arg(argument), "").await
}

/// Under load a follower may get no whole `Live` copy, and can still take the data over.
fn is_following(copy: &Value) -> bool {
    copy["state"] == "Current" || copy["busy"] == true && copy["state"] != "Diverged"
}

impl Drill {
    /// `MariaDB` writes at each start, so the source's files wait for their owner if the kubelet
    /// was faster than the hold.
    pub(super) async fn give_up_late_writes(&self) -> Result<()> {
        let followed = await_condition("the source follows", SOON, async || {
            let status = self.status(BLOG).await?;
            if status.to_string().contains("WritesSetAside") {
                let screen = self
                    .shell(HOME, "kubectl hanse status -n shop || true")
                    .await?;
                ensure!(screen.contains("WritesSetAside"), "{screen}");
                writeln!(io::stderr(), "{screen}")?;
                self.shell(HOME, "kubectl hanse resync shop/blog bergen --yes")
                    .await?;
            }
            ensure!(is_following(copy_in(&status, SOURCE)?), "{status}");
            Ok(())
        });
        Ok(followed.await?)
    }

    pub(super) async fn sql(&self, member: &str, statements: &str) -> Result<String> {
        let client = format!(
            r#"MYSQL_PWD=$MARIADB_PASSWORD mariadb -uwordpress wordpress -Ne "{statements}""#
        );
        self.shell(
            member,
            &format!("kubectl -n shop exec blog-mariadb-0 -c mariadb -- sh -c '{client}'"),
        )
        .await
    }

    async fn await_sound_blog(&self, member: &str) -> Result<()> {
        self.await_copies_of(member, PODS, &[], "").await?;
        self.check_tables(member).await
    }

    pub(super) async fn check_tables(&self, member: &str) -> Result<()> {
        let tables = self.sql(member, "SHOW TABLES").await?;
        let tables: Vec<_> = tables.lines().collect();
        let report = self
            .sql(member, &format!("CHECK TABLE {}", tables.join(", ")))
            .await?;
        ensure!(
            report.lines().all(|line| line.ends_with("\tOK")) && report.contains("wp_posts"),
            "{report}"
        );
        Ok(())
    }

    async fn await_follower(&self, primary: &str, follower: &str) -> Result<()> {
        let follows = await_condition(format!("{follower} follows {primary}"), SOON, async || {
            let status = self.status(BLOG).await?;
            let copy = copy_in(&status, follower)?;
            ensure!(
                status["data"]["primary"] == primary
                    && status["failover"]["pending"].is_null()
                    && is_following(copy),
                "{status}"
            );
            Ok(())
        });
        Ok(follows.await?)
    }

    /// Waits until a condition has this reason and these words in the home, and returns its
    /// message.
    pub(super) async fn await_reason(
        &self,
        condition: &str,
        reason: &str,
        words: &str,
    ) -> Result<String> {
        let message = await_condition(
            format!("{condition} has the reason {reason}"),
            2 * SOON,
            async || {
                let status = self.status(BLOG).await?;
                let mut conditions = status["conditions"].as_array().into_iter().flatten();
                let found = conditions
                    .find(|found| found["type"] == condition && found["reason"] == reason);
                let message = found
                    .and_then(|found| found["message"].as_str())
                    .filter(|message| message.contains(words));
                message
                    .map(str::to_owned)
                    .with_context(|| status.to_string())
            },
        )
        .await?;
        writeln!(io::stderr(), "{condition} {reason}: {message}")?;
        Ok(message)
    }

    /// Without `--restart`, the copies are `Live`.
    async fn federate_the_blog(&self) -> Result<()> {
        let chart = workspace::root().join("examples/blog");
        let install = format!(
            "helm install blog '{}' -n shop {VALUES}
            kubectl -n shop rollout status deployment/blog-wordpress --timeout=3m
            kubectl -n shop get secret blog-passwords -o jsonpath={{.data.wordpress-password}} | base64 -d > {PASSWORD_FILE}",
            chart.display()
        );
        self.shell(SOURCE, &install).await?;
        self.shell(SOURCE, FEDERATE).await?;
        for machine in &self.fleet.machines {
            let assign = async || machine.assign_load_balancer("shop", "blog-wordpress").await;
            await_condition("the Service exists", SOON, assign).await?;
        }
        self.await_reason("Protected", "CopyCurrent", "again with `--restart`")
            .await?;
        let upgrade = format!(
            "helm upgrade blog '{}' -n shop {VALUES} --set cron.enabled=false,podAnnotations.edition=second --wait",
            chart.display()
        );
        self.shell(SOURCE, &upgrade).await?;
        self.await_reason("Protected", "CopyCurrent", "").await?;
        self.await_output(HOME, "kubectl -n shop get deployment blog-wordpress -o jsonpath={.spec.template.metadata.annotations.edition}", "second").await
    }

    /// Neither the upgrade nor the two moves write a Warning.
    async fn drill_the_blog(&mut self) -> Result<()> {
        let drill = format!(
            "for condition in Ready Protected Survivable; do kubectl -n shop wait fwl blog --for=condition=$condition --timeout=2m; done
            kubectl hanse drill shop/blog --hold=10s --timeout=2m --resolver={RESOLVER}"
        );
        writeln!(io::stderr(), "{}", self.shell(SOURCE, &drill).await?)?;
        self.await_output(
            HOME,
            "kubectl -n shop get fwl blog -o jsonpath={.status.lastDrill.result}",
            "Passed",
        )
        .await?;
        let warnings = self.shell(SOURCE, "kubectl -n shop get events --field-selector=type=Warning,involvedObject.kind=FederatedWorkload").await?;
        ensure!(warnings.is_empty(), "{warnings}");
        self.judge("drill", &[CUSTOMER], None).await?;
        self.await_follower(SOURCE, HOME).await
    }

    /// The directory of a claim in the home.
    async fn volume_of(&self, claim: &str) -> Result<PathBuf> {
        self.fleet.machine(HOME)?.volume_of("shop", claim).await
    }

    /// The `state.json` of the home's mover for this pod of a `StatefulSet`.
    pub(super) async fn state_file_of(&self, pod: &str) -> Result<PathBuf> {
        let find = format!("kubectl -n shop get pvc -o name | grep -o 'hanse-data-.*-{pod}$'");
        Ok(self
            .volume_of(self.shell(HOME, &find).await?.trim())
            .await?
            .join("state.json"))
    }

    /// The follower's files change only together with the time of its copy, and each copy opens.
    async fn check_copies_under_load(&self) -> Result<()> {
        let (volume, store) = (
            self.volume_of(DATABASE_CLAIM).await?,
            self.state_file_of("blog-mariadb-0").await?,
        );
        let state = || -> Result<Value> { Ok(serde_json::from_slice(&fs::read(&store)?)?) };
        let take = format!(
            "rm -rf copy; cp -r '{}/data' copy; find copy -type f | sort | xargs cksum",
            volume.display()
        );
        let (mut whole, mut incomplete) = (BTreeMap::new(), BTreeSet::new());
        let mut last = Value::Null;
        for _ in 0..ATTEMPTS {
            let files;
            (last, files) =
                await_condition("the follower has ended another attempt", SOON, async || {
                    self.sql(SOURCE, "OPTIMIZE TABLE wp_posts; DO SLEEP(1)")
                        .await?;
                    let before = state()?;
                    ensure!(
                        before != last && before["pending"].is_null() && before["staged"].is_null(),
                        "{before}"
                    );
                    let files = self.shell(HOME, &take).await?;
                    ensure!(state()? == before, "the next attempt has ended meanwhile");
                    Ok((before, files))
                })
                .await?;
            incomplete.extend(last["incomplete"]["snapshot"].as_str().map(str::to_owned));
            match whole.insert(last["good"]["as_of"].to_string(), files.clone()) {
                Some(earlier) => ensure!(
                    earlier == files,
                    "an incomplete copy has changed the follower's files"
                ),
                None => drop(script("check-copy.sh", &self.fleet.work.path().join("copy")).await?),
            }
        }
        Ok(writeln!(
            io::stderr(),
            "{} whole copies opened, and {} incomplete copies were not restored",
            whole.len(),
            incomplete.len()
        )?)
    }

    /// The successor's log is destroyed before its start. The advised command is a rewind while the
    /// source is off, and a return once the source is back. The story runs each of the two commands
    /// after a failover of its own.
    async fn fail_over_to_a_damaged_copy(&mut self) -> Result<()> {
        self.await_copies_of(SOURCE, PODS, &[HOME], "Current")
            .await?;
        let log = self
            .volume_of(DATABASE_CLAIM)
            .await?
            .join("data/ib_logfile0");
        for remedy in [
            "kubectl hanse promote shop/blog bergen",
            "kubectl hanse rewind shop/blog --to ",
        ] {
            await_condition(
                "the follower is current, and has older copies",
                SOON,
                async || {
                    let status = self.status(BLOG).await?;
                    let copy = copy_in(&status, HOME)?;
                    ensure!(
                        copy["state"] == "Current" && !copy["older"][2].is_null(),
                        "{status}"
                    );
                    Ok(())
                },
            )
            .await?;
            self.fleet.power_off(SOURCE).await?;
            self.await_reason("Placed", "Moving", "").await?;
            fs::write(&log, "")?;
            self.await_reason("Stalled", "SuccessorNotReady", "kubectl hanse rewind")
                .await?;
            let returns = remedy.contains("promote");
            if returns {
                self.fleet.power_on(SOURCE).await?;
            }
            let message = self
                .await_reason("Stalled", "SuccessorNotReady", remedy)
                .await?;
            let status = self.status(BLOG).await?.to_string();
            ensure!(!status.contains("resync"), "{status}");
            let command = message.split('`').nth(1).context("no command is advised")?;
            self.shell(HOME, &format!("{command} --yes")).await?;
            self.await_sound_blog(if returns { SOURCE } else { HOME })
                .await?;
            if returns {
                self.read_logs()?;
                self.judge_by("damaged_copy", &[None]).await?;
            }
        }
        Ok(())
    }
}
