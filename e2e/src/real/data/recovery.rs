//! Causes the symptoms of `docs/operations/recover-data.md` in the blog of the getting-started
//! page, runs the page's commands, and compares their output with the page.

use std::io::{self, Write as _};

use anyhow::{Context as _, Result, ensure};
use futures::future::join_all;
use k8s_openapi::jiff::Timestamp;

use super::{HOME, guides, page::ensure_printed, setup};
use crate::{
    condition::{SOON, await_condition},
    real::RealFleet,
    workspace,
};

const PAGE: &str = include_str!("../../../../docs/operations/recover-data.md");

const FOLLOWER: &str = "bergen";

/// The time in the page's command `rewind`.
const EXAMPLE_TIME: &str = "2026-03-01T14:00:00Z";

/// Fails if a command fails or prints other lines than the page, or if a procedure does not bring
/// the data back.
pub async fn run() -> Result<()> {
    let mut fleet = Box::pin(setup::boot("recovery", &[])).await?;
    guides::provide_the_blog(&fleet).await?;
    let balancers = join_all(fleet.machines.iter().map(guides::assign_load_balancers));
    tokio::select! {
        followed = guides::follow(&fleet, guides::FIRST_PAGE) => followed?,
        _ = balancers => {}
    }
    let mut reader = Reader {
        fleet: &mut fleet,
        differences: Vec::new(),
    };
    reader.bring_a_deleted_application_back().await?;
    reader.go_back_to_an_older_copy().await?;
    reader.accept_a_loss().await?;
    reader.resync_a_former_primary().await?;
    let differences = reader.differences.join("\n\n");
    ensure!(differences.is_empty(), "{differences}");
    fleet.end().await
}

/// A user who follows the page.
struct Reader<'a> {
    fleet: &'a mut RealFleet,
    /// One run reports all output that differs from the page.
    differences: Vec<String>,
}

impl Reader<'_> {
    async fn bring_a_deleted_application_back(&mut self) -> Result<()> {
        self.sql(HOME, "CREATE DATABASE diary").await?;
        self.await_new_copy(FOLLOWER).await?;
        self.shell(HOME, "kubectl delete namespace shop --timeout=5m")
            .await?;
        await_condition("the status lists the kept copy", SOON, async || {
            let status = self.shell(HOME, "kubectl hanse status || true").await?;
            ensure!(status.contains("--restore"), "{status}");
            Ok(())
        })
        .await?;
        self.follow(HOME, "After the deletion of the namespace, in the source")
            .await?;
        self.follow(HOME, "After the restore").await?;
        self.check(HOME).await
    }

    async fn go_back_to_an_older_copy(&mut self) -> Result<()> {
        self.await_new_copy(FOLLOWER).await?;
        // `federate` keeps five copies, so they must not follow one another within seconds.
        self.patch(r#"{"interval": "20s"}"#).await?;
        self.await_new_copy(FOLLOWER).await?;
        let before_the_damage = Timestamp::now();
        self.sql(HOME, "DROP DATABASE diary").await?;
        self.await_new_copy(FOLLOWER).await?;
        self.follow(HOME, "After damage to the files").await?;
        let chosen = before_the_damage.strftime("%FT%TZ").to_string();
        for (commands, shown) in steps_after("After you have chosen the time")? {
            self.type_in(HOME, &commands.replace(EXAMPLE_TIME, &chosen), &shown)
                .await?;
        }
        self.check(FOLLOWER).await?;
        self.shell(HOME, "kubectl hanse promote shop/blog lubeck --yes")
            .await?;
        self.check(HOME).await
    }

    async fn accept_a_loss(&mut self) -> Result<()> {
        self.patch(r#"{"interval": "5s", "maxLoss": "30s", "rejoin": "Manual"}"#)
            .await?;
        self.await_new_copy(FOLLOWER).await?;
        let stop_copies = "iptables -t raw -A PREROUTING -p tcp --dport 7445 -j DROP
            iptables -t raw -A PREROUTING -p tcp --sport 7445 -j DROP";
        self.shell(FOLLOWER, stop_copies).await?;
        self.await_copy(FOLLOWER, "Behind").await?;
        self.fleet.power_off(HOME).await?;
        self.shell(FOLLOWER, &stop_copies.replace("-A", "-D"))
            .await?;
        let waits = "kubectl wait fwl blog -n shop --for=jsonpath={.status.data.awaitsAcceptLoss} --timeout=3m";
        self.shell(FOLLOWER, waits).await?;
        let symptom = "After the loss of the primary's cluster, in another cluster";
        self.follow(FOLLOWER, symptom).await?;
        self.follow(FOLLOWER, "If you cannot wait for the lost cluster")
            .await?;
        self.follow(FOLLOWER, "After the start of the old copy")
            .await
    }

    async fn resync_a_former_primary(&mut self) -> Result<()> {
        self.fleet.power_on(HOME).await?;
        self.await_copy(HOME, "Diverged").await?;
        self.shell(HOME, "kubectl hanse check --wait || true")
            .await?;
        self.follow(HOME, "After a failover").await?;
        self.follow(HOME, "After you have saved the writes").await?;
        self.check(FOLLOWER).await
    }

    /// Runs the page's final check, and looks for the database in `primary`.
    async fn check(&mut self, primary: &str) -> Result<()> {
        self.follow(HOME, "After each procedure").await?;
        self.sql(primary, "USE diary").await
    }

    /// Runs each block of commands that begins with this comment.
    async fn follow(&mut self, member: &str, comment: &str) -> Result<()> {
        for (commands, shown) in steps_after(comment)? {
            self.type_in(member, &commands, &shown).await?;
        }
        Ok(())
    }

    /// Runs commands in a terminal, and answers their question with yes. A bare `status` may fail,
    /// because it shows the symptom.
    async fn type_in(&mut self, member: &str, commands: &str, shown: &str) -> Result<()> {
        let may_fail = if commands.ends_with("kubectl hanse status") {
            " || true"
        } else {
            ""
        };
        let script = format!(
            "cat >typed.sh <<'END'\n{commands}{may_fail}\nEND
            export -f helm
            echo y | SHELL=/bin/bash script --quiet --return --echo=never --command 'stty cols 1000; NO_COLOR=1 bash -e typed.sh' /dev/null"
        );
        let printed = self.shell(member, &script).await?;
        writeln!(io::stderr(), "$ {commands}\n{printed}")?;
        // The answer is not echoed, so the next line would follow the question.
        if let Err(difference) = ensure_printed(shown, &printed.replace("[y/N] ", "[y/N]\n")) {
            self.differences.push(difference.to_string());
        }
        Ok(())
    }

    async fn shell(&self, member: &str, script: &str) -> Result<String> {
        self.fleet.machine(member)?.shell(script).await
    }

    async fn sql(&self, member: &str, statement: &str) -> Result<()> {
        let run = format!(
            r#"kubectl exec -n shop blog-mariadb-0 -c mariadb -- sh -c 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -uroot -e "{statement}"'"#
        );
        self.shell(member, &run).await.map(drop)
    }

    async fn patch(&self, data: &str) -> Result<()> {
        let patch = format!(
            r#"kubectl patch fwl blog -n shop --type=merge -p '{{"spec": {{"data": {data}}}}}'"#
        );
        self.shell(HOME, &patch).await.map(drop)
    }

    /// A field of the copy in `member`, as the follower's cluster shows it.
    async fn copy(&self, member: &str, field: &str) -> Result<String> {
        let path = format!(r#"{{.status.data.copies[?(@.member=="{member}")].{field}}}"#);
        let get = format!("kubectl get fwl blog -n shop -o jsonpath='{path}'");
        self.shell(FOLLOWER, &get).await
    }

    async fn await_copy(&self, member: &str, wanted: &str) -> Result<()> {
        await_condition(
            format!("the copy in {member} is {wanted}"),
            SOON,
            async || {
                let state = self.copy(member, "state").await?;
                ensure!(state == wanted, "it is {state}");
                Ok(())
            },
        )
        .await?;
        Ok(())
    }

    async fn await_new_copy(&self, member: &str) -> Result<()> {
        let began = Timestamp::now();
        await_condition(format!("{member} has a new copy"), SOON, async || {
            let as_of: Timestamp = self.copy(member, "asOf").await?.parse()?;
            ensure!(as_of > began, "its copy is from {as_of}");
            Ok(())
        })
        .await?;
        Ok(())
    }
}

/// The blocks of commands that begin with this comment, each with the output that follows it.
fn steps_after(comment: &str) -> Result<Vec<(String, String)>> {
    let mut steps = Vec::new();
    for rest in PAGE.split(&format!("```sh\n# {comment}\n")).skip(1) {
        let (commands, after) = rest.split_once("\n```\n").context("a block has no end")?;
        let mut shown = String::new();
        if after.starts_with("\n```text\n") {
            shown = workspace::code_blocks(after, "text").swap_remove(0);
        }
        steps.push((commands.to_owned(), shown));
    }
    ensure!(!steps.is_empty(), "no block begins with `# {comment}`");
    Ok(steps)
}
