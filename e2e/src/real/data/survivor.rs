//! The release of [`whole`] takes writes. Its team rehearses a failover, loses the source, works in
//! the survivor, and moves back.

use std::{
    fs,
    io::{self, Write as _},
    time::Instant,
};

use anyhow::{Result, ensure};

use super::{
    BLOG, Drill, HOME, Outcomes,
    blog::DATABASE_CLAIM,
    setup,
    shop::{self, CUSTOMER},
    source::{GUIDE, SOURCE},
    whole::{self, PODS},
};
use crate::{
    condition::{SOON, await_condition},
    real::install,
    tool::output_of,
    workspace,
};

const FAILOVER: &str = include_str!("../../../../docs/guides/failover.md");
const SHELLS: &str = include_str!("../../../../docs/operations/debugging.md");

const EDITION: &str = "kubectl -n shop get deployment blog-wordpress -o jsonpath={.spec.template.metadata.annotations.edition}";
const PASSWORDS: &str = "kubectl -n shop get secret blog-passwords -o jsonpath={.data}";

/// Prints 1,024 lines of 1 MiB.
const PRINT_A_GIGABYTE: &str = r#"MYSQL_PWD=$MARIADB_PASSWORD mariadb -uwordpress wordpress --quick -Ne "SELECT REPEAT(0, 1048575) FROM seq_1_to_1024""#;

/// Prints the largest resident size that an operator of the machine has had, in KiB.
const PEAK_MEMORY: &str = "for id in $(pgrep -f '^[^ ]*hanse-operator( run)?$'); do grep VmHWM /proc/$id/status; done | awk '{print $2}' | sort -n | tail -1";

/// A pod of the owner in another namespace.
const START_A_STRANGER: &str = "kubectl create namespace office
    until kubectl -n office get serviceaccount default; do sleep 0.2; done
    kubectl -n office run reader --image=registry.example/mariadb:10.11 --command -- sleep 3600
    kubectl -n office wait pod/reader --for=condition=Ready --timeout=2m";

/// A pod in the blog's namespace that belongs to another application.
const START_A_NEIGHBOUR: &str = r#"kubectl -n shop run neighbour --image=registry.example/mariadb:10.11 --override-type=strategic --overrides='{"spec": {
    "securityContext": {"runAsNonRoot": true, "runAsUser": 999, "seccompProfile": {"type": "RuntimeDefault"}},
    "containers": [{"name": "neighbour", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}]
    }}' --command -- sleep 3600
    kubectl -n shop wait pod/neighbour --for=condition=Ready --timeout=2m"#;

/// Runs all events.
pub async fn run() -> Result<Outcomes> {
    setup::build_enforcer().await?;
    let (mut drill, _servers) = Box::pin(whole::open("survivor")).await?;
    let client = shop::start_client(&drill.fleet, BLOG).await?;
    drill.await_clients(&[CUSTOMER]).await?;
    let check = workspace::root().join("examples/blog-check.yaml");
    fs::copy(check, drill.fleet.work.path().join("blog-check.yaml"))?;

    let rehearse = install::block(FAILOVER, "drill shop/blog --rehearse")?;
    drill
        .refuses(SOURCE, rehearse, "enforces NetworkPolicies")
        .await?;
    setup::enforce_policies(drill.fleet.machine(HOME)?).await?;
    Box::pin(drill.rehearse_damage_and_repair(rehearse)).await?;
    Box::pin(drill.call_the_follower()).await?;
    Box::pin(drill.open_shells()).await?;
    drill.judge("rehearsals", &[CUSTOMER], None).await?;

    let passwords = drill.shell(SOURCE, PASSWORDS).await?;
    drill.fleet.power_off(SOURCE).await?;
    drill.await_copies_of(HOME, PODS, &[], "").await?;
    drill.judge("power_loss", &[CUSTOMER], Some(SOURCE)).await?;
    Box::pin(drill.work_in_the_survivor()).await?;
    drill.judge("takeover", &[CUSTOMER], None).await?;
    Box::pin(drill.move_back()).await?;
    drill.judge("return", &[CUSTOMER], None).await?;
    ensure!(
        drill.shell(SOURCE, PASSWORDS).await? == passwords,
        "a password has changed"
    );
    drop(client);
    Box::pin(drill.lose_the_source_in_an_upgrade()).await?;
    drill.fleet.end().await?;
    Ok(drill.outcomes)
}

fn upgrade_to(edition: &str) -> String {
    format!(
        "helm upgrade blog ./blog -n shop -f values.yaml --set podAnnotations.edition={edition} --wait --timeout=3m"
    )
}

impl Drill {
    /// Waits until `url` answers a caller outside the clusters.
    pub(super) async fn await_page(&self, wanted: &str, url: &str) -> Result<()> {
        await_condition(wanted, SOON, async || {
            let mut curl = self.fleet.switch.namespace.command("curl");
            output_of(
                "curl",
                curl.args(["--fail", "--noproxy", "*", "--max-time", "10", url]),
                "",
            )
            .await
        })
        .await?;
        Ok(())
    }

    /// Runs a script, and prints its output and its duration.
    pub(super) async fn show(&self, member: &str, script: &str) -> Result<String> {
        let began = Instant::now();
        let printed = self.shell(member, &format!("exec 2>&1\n{script}")).await?;
        writeln!(
            io::stderr(),
            "{member}, {} s: {script}\n{printed}",
            began.elapsed().as_secs()
        )?;
        Ok(printed)
    }

    /// The script fails with these words.
    pub(super) async fn refuses(&self, member: &str, script: &str, words: &str) -> Result<()> {
        let printed = self
            .show(member, &format!("if {}; then exit 1; fi", script.trim()))
            .await?;
        ensure!(printed.contains(words), "{printed}");
        Ok(())
    }

    async fn await_safe(&self) -> Result<()> {
        let safe = await_condition("the status is SAFE", SOON, async || {
            let status = self.shell(HOME, "kubectl hanse status").await?;
            ensure!(status.starts_with("SAFE"), "{status}");
            Ok(())
        });
        Ok(safe.await?)
    }

    async fn await_newer_copy(&self) -> Result<()> {
        let now = k8s_openapi::jiff::Timestamp::now();
        let copied = await_condition("the follower has a newer copy", SOON, async || {
            let status = self.status(BLOG).await?;
            ensure!(
                super::as_of(super::copy_in(&status, HOME)?)? > now,
                "{status}"
            );
            Ok(())
        });
        Ok(copied.await?)
    }

    /// A table that the application does not read is damaged in production, and so in each later
    /// copy.
    async fn rehearse_damage_and_repair(&self, rehearse: &str) -> Result<()> {
        self.sql(
            SOURCE,
            "CREATE TABLE archive ENGINE=MyISAM AS SELECT * FROM wp_options",
        )
        .await?;
        let volume = self
            .fleet
            .machine(SOURCE)?
            .volume_of("shop", DATABASE_CLAIM)
            .await?;
        let rows = fs::File::options()
            .write(true)
            .open(volume.join("data/wordpress/archive.MYD"))?;
        rows.set_len(100)?;
        self.await_newer_copy().await?;
        self.refuses(SOURCE, rehearse, "archive").await?;
        self.await_reason("Protected", "RehearsalFailed", "")
            .await?;
        let status = self.show(HOME, "kubectl hanse status").await?;
        ensure!(status.starts_with("AT RISK"), "{status}");

        self.sql(SOURCE, "DROP TABLE archive").await?;
        self.await_newer_copy().await?;
        self.show(SOURCE, rehearse).await?;
        self.await_safe().await?;
        let result = "kubectl -n shop get fwl blog -o jsonpath={.status.lastRehearsal.result}";
        self.await_output(HOME, result, "Passed").await?;
        self.await_output(
            HOME,
            "kubectl get namespaces -l hanse.dev/rehearsal -o name",
            "",
        )
        .await?;
        let log = fs::read_to_string(shop::client_log(&self.fleet, BLOG))?;
        let after_start = log
            .lines()
            .skip_while(|line| !line.contains("acknowledged"));
        let failures: Vec<_> = after_start
            .filter(|line| !line.contains("acknowledged"))
            .collect();
        ensure!(failures.is_empty(), "{failures:?}");
        Ok(())
    }

    /// The follower has no pod, and forwards its load balancer and another namespace of its owner.
    async fn call_the_follower(&self) -> Result<()> {
        let url = format!(
            "http://{}/wp-login.php",
            self.fleet.machine(HOME)?.address()
        );
        self.await_page("the follower's load balancer leads to the blog", &url)
            .await?;
        self.shell(HOME, START_A_STRANGER).await?;
        let query = "password=$(kubectl -n shop get secret blog-passwords -o jsonpath={.data.mariadb-password} | base64 -d)
            kubectl -n office exec reader -- mariadb --connect-timeout=10 --host=blog-mariadb.shop --user=wordpress --password=$password -Ne 'SELECT @@hostname'";
        self.await_output(HOME, query, "blog-mariadb-0").await
    }

    /// The team calls from the follower's cluster, so each stream goes to another member.
    async fn open_shells(&self) -> Result<()> {
        let exec = "kubectl hanse exec blog -n shop";
        self.refuses(HOME, &format!("{exec} sts/blog-mariadb -- ls"), "rbac.exec")
            .await?;
        let chart = self.fleet.packages.chart();
        let grant = format!(
            "helm upgrade hanse '{}' -n hanse-system --reset-then-reuse-values --set rbac.exec=true",
            chart.display()
        );
        for machine in &self.fleet.machines {
            machine.shell(&grant).await?;
        }
        let greet = format!("echo hello | {exec} sts/blog-mariadb -i -c mariadb -- cat");
        self.await_output(HOME, &greet, "hello").await?;
        let code = self
            .shell(
                HOME,
                &format!("{exec} blog-mariadb-0 -q -- sh -c 'exit 7' || echo $?"),
            )
            .await?;
        ensure!(code.trim() == "7", "{code}");
        self.shell(SOURCE, START_A_NEIGHBOUR).await?;
        self.refuses(
            HOME,
            &format!("{exec} --member {SOURCE} neighbour -- ls"),
            "has no such pod",
        )
        .await?;

        let bytes = self
            .show(
                HOME,
                &format!(
                    "{exec} sts/blog-mariadb -c mariadb -- sh -c '{PRINT_A_GIGABYTE}' | wc -c"
                ),
            )
            .await?;
        ensure!(bytes.trim() == (1 << 30).to_string(), "{bytes}");
        for machine in &self.fleet.machines {
            let peak_kib: u64 = machine
                .on_node(&["sh", "-c", PEAK_MEMORY])
                .await?
                .trim()
                .parse()?;
            writeln!(
                io::stderr(),
                "the operator of {} has used {peak_kib} KiB",
                machine.name()
            )?;
            ensure!(peak_kib < 256 << 10, "the operator has buffered the stream");
        }
        let tunnel = "kubectl hanse port-forward blog svc/blog-wordpress -n shop :80 >tunnel.log 2>&1 & trap 'kill $!' EXIT
            until address=$(grep -om1 '127.0.0.1:[0-9]*' tunnel.log); do kill -0 $! || { cat tunnel.log; exit 1; }; sleep 0.1; done
            curl --fail --silent --noproxy '*' http://$address/wp-login.php";
        let page = self.shell(HOME, tunnel).await?;
        ensure!(page.contains("user_login"), "{page}");
        Ok(())
    }

    async fn work_in_the_survivor(&self) -> Result<()> {
        let dump = install::block(SHELLS, "mariadb-dump")?
            .lines()
            .find(|line| line.contains("mariadb-dump"));
        self.show(
            HOME,
            &format!(
                "{}\ngrep -q 'Dump completed' dump.sql",
                dump.unwrap_or("false")
            ),
        )
        .await?;
        let releases = self
            .show(HOME, install::block(GUIDE, "--take-over")?)
            .await?;
        ensure!(releases.contains("deployed"), "{releases}");
        for edition in ["second", "broken"] {
            self.show(HOME, &upgrade_to(edition)).await?;
        }
        self.show(HOME, "helm rollback blog -n shop --wait --timeout=3m")
            .await?;
        self.await_output(HOME, EDITION, "second").await?;
        let steps = self
            .sql(HOME, "SELECT GROUP_CONCAT(revision) FROM schema_steps")
            .await?;
        ensure!(steps.trim() == "2,3", "the hooks have run for {steps}");
        self.await_copies_of(HOME, PODS, &[], "").await
    }

    async fn move_back(&mut self) -> Result<()> {
        self.fleet.power_on(SOURCE).await?;
        self.give_up_late_writes().await?;
        self.await_output(SOURCE, EDITION, "second").await?;
        self.refuses(SOURCE, &upgrade_to("stale"), "has no deployed releases")
            .await?;
        self.await_copies_of(HOME, PODS, &[SOURCE], "Current")
            .await?;
        self.shell(HOME, "kubectl hanse promote shop/blog bergen --yes")
            .await?;
        self.await_copies_of(SOURCE, PODS, &[HOME], "Current")
            .await?;
        self.show(SOURCE, "kubectl hanse federate blog -n shop --take-over")
            .await?;
        self.show(SOURCE, &upgrade_to("third")).await?;
        self.await_output(HOME, EDITION, "third").await?;
        let steps = self
            .sql(SOURCE, "SELECT GROUP_CONCAT(revision) FROM schema_steps")
            .await?;
        ensure!(steps.trim() == "2,3,5", "the hooks have run for {steps}");
        self.await_safe().await?;
        self.check_tables(SOURCE).await
    }

    /// The hook has migrated the database, and the new version is not captured yet.
    async fn lose_the_source_in_an_upgrade(&mut self) -> Result<()> {
        self.shell(SOURCE, &upgrade_to("fourth").replace(" --wait", ""))
            .await?;
        self.fleet.power_off(SOURCE).await?;
        self.await_copies_of(HOME, PODS, &[], "").await?;
        self.await_output(HOME, EDITION, "third").await?;
        self.await_reason("Protected", "UpgradeInterrupted", "revision 6")
            .await
            .map(drop)
    }
}
