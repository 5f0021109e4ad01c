//! The command line as a whole: the options of every command and the commands.

use clap::{CommandFactory, Parser, Subcommand};
use hanse_crds::names::DEFAULT_NAMESPACE;
use k8s_openapi::jiff::Timestamp;

use crate::{
    attest, audit, backup, check, completion, connect, cordon, dashboard, data, diff, drain, drill,
    explain, failure::Failure, federate, history, invite, logs, members, offers, outages,
    output::Streams, pin, pods, rebalance, recover, restart, restore, revoke, rollout, rotate_key,
    session, simulate, status, usage, vote, wrap,
};

const EXIT_CODES: &str = "Exit codes: 0 done, 1 failed or the status is FAILING, 2 wrong usage, 124 no answer in time, \
                          130 interrupted.";

/// The commands under each heading of the help.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Set up",
        &["check", "invite", "federate", "wrap", "completion"],
    ),
    (
        "Look",
        &[
            "status",
            "dashboard",
            "members",
            "pods",
            "logs",
            "events",
            "exec",
            "port-forward",
            "explain",
            "history",
            "outages",
        ],
    ),
    (
        "Change a workload",
        &[
            "diff",
            "simulate",
            "rollout",
            "restart",
            "rebalance",
            "drill",
            "pin",
            "unpin",
        ],
    ),
    (
        "Data",
        &[
            "promote",
            "accept-loss",
            "resync",
            "copies",
            "rewind",
            "erase",
        ],
    ),
    (
        "Members and owners",
        &[
            "cordon",
            "uncordon",
            "drain",
            "revoke",
            "rotate-key",
            "endorse",
            "expel",
            "readmit",
        ],
    ),
    ("Standards and usage", &["offers", "usage", "attest"]),
    ("The ledger", &["audit", "backup", "restore", "recover"]),
];

/// clap lists all commands under one heading.
fn help_template() -> String {
    let commands = Command::augment_subcommands(clap::Command::default());
    let mut lines = Vec::new();
    for (heading, names) in GROUPS {
        lines.push(format!("\n{heading}:"));
        for name in names {
            let about = commands
                .find_subcommand(name)
                .and_then(clap::Command::get_about);
            lines.push(format!(
                "  {name:13}{}",
                about.map_or_default(ToString::to_string)
            ));
        }
    }
    format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n{}\n\nOptions of every command:\n{{options}}{{after-help}}",
        lines.join("\n")
    )
}

/// Inspect and manage a federation of Kubernetes clusters from any of its members.
#[derive(Debug, Parser)]
#[command(
    name = "kubectl-hanse",
    bin_name = "kubectl hanse",
    version,
    after_help = EXIT_CODES,
    help_template = help_template(),
    disable_help_subcommand = true
)]
pub(crate) struct Arguments {
    #[command(flatten, next_help_heading = "Options of every command")]
    pub(crate) connection: connect::Connection,
    #[command(subcommand)]
    command: Command,
}

// The help of each command is the documentation of its arguments.
#[derive(Debug, Subcommand)]
enum Command {
    Status(status::Status),
    Dashboard(dashboard::Dashboard),
    Check(check::Check),
    Members(members::Members),
    Pods(pods::Pods),
    Logs(logs::Logs),
    Events(pods::Events),
    Exec(session::Exec),
    PortForward(session::PortForward),
    Explain(explain::Explain),
    History(history::History),
    Outages(outages::Outages),
    Simulate(simulate::Simulate),
    Diff(diff::Diff),
    Audit(audit::Audit),
    Attest(attest::Attest),
    Offers(offers::Offers),
    Usage(usage::Usage),
    Wrap(wrap::Wrap),
    Federate(federate::Federate),
    Rollout(rollout::Rollout),
    Restart(restart::Restart),
    Invite(invite::Invite),
    Revoke(revoke::Revoke),
    Endorse(vote::Endorse),
    Expel(vote::Expel),
    Readmit(vote::Readmit),
    RotateKey(rotate_key::RotateKey),
    Cordon(cordon::Cordon),
    Uncordon(cordon::Uncordon),
    Drain(drain::Drain),
    Rebalance(rebalance::Rebalance),
    Drill(drill::Drill),
    Pin(pin::Pin),
    Unpin(pin::Unpin),
    Erase(data::Erase),
    Promote(data::Promote),
    AcceptLoss(data::AcceptLoss),
    Resync(data::Resync),
    Copies(data::Copies),
    Rewind(data::Rewind),
    Backup(backup::Backup),
    Restore(restore::Restore),
    Recover(recover::Recover),
    Completion(completion::Completion),
}

impl Arguments {
    pub(crate) async fn run(self, streams: &mut Streams<'_>) -> Result<(), Failure> {
        let namespace = self.connection.namespace.as_deref();
        if let Command::Wrap(wrap) = &self.command {
            return wrap::run(namespace, wrap, streams);
        }
        if let Command::Completion(asked) = &self.command {
            return completion::run(Self::command(), asked, streams);
        }
        let connect = async || connect::client(&self.connection).await;
        if let Command::Audit(audit) = &self.command {
            return audit::run(connect, namespace, audit, streams).await;
        }
        if let Command::Attest(asked) = &self.command {
            return attest::run(connect, asked, streams).await;
        }
        let client = connect().await?;
        let of_operator = namespace.unwrap_or(DEFAULT_NAMESPACE);
        // As kubectl does where it is about one object.
        let of_context = client.default_namespace().to_owned();
        let usual = namespace.or(Some(&of_context));
        match self.command {
            Command::Status(status) => status::run(client, namespace, &status, streams).await,
            Command::Dashboard(asked) => dashboard::run(client, namespace, &asked, streams).await,
            Command::Check(check) => check::run(client, of_operator, &check, streams).await,
            Command::Completion(asked) => completion::run(Self::command(), &asked, streams),
            Command::Members(members) => members::run(client, &members, streams).await,
            Command::Pods(asked) => pods::pods(client, usual, &asked, streams).await,
            Command::Logs(asked) => logs::run(client, usual, &asked, streams).await,
            Command::Events(asked) => pods::events(client, usual, &asked, streams).await,
            Command::Exec(asked) => Box::pin(session::exec(client, usual, &asked)).await,
            Command::PortForward(asked) => {
                Box::pin(session::port_forward(client, usual, &asked)).await
            }
            Command::Explain(explain) => explain::run(client, usual, &explain, streams).await,
            Command::History(history) => history::run(client, usual, &history, streams).await,
            Command::Outages(outages) => outages::run(client, &outages, streams).await,
            Command::Simulate(simulate) => simulate::run(client, &simulate, streams).await,
            Command::Diff(diff) => diff::run(client, usual, &diff, streams).await,
            Command::Wrap(wrap) => wrap::run(namespace, &wrap, streams),
            Command::Federate(asked) => {
                federate::run(client, namespace.unwrap_or(&of_context), &asked, streams).await
            }
            Command::Rollout(asked) => rollout::run(client, usual, &asked, streams).await,
            Command::Restart(asked) => restart::run(client, usual, &asked, streams).await,
            Command::Audit(audit) => {
                audit::run(async || Ok(client), namespace, &audit, streams).await
            }
            Command::Attest(asked) => attest::run(async || Ok(client), &asked, streams).await,
            Command::Offers(asked) => {
                offers::run(client, namespace.unwrap_or(&of_context), &asked, streams).await
            }
            Command::Usage(asked) => usage::run(client, namespace, &asked, streams).await,
            Command::Invite(invite) => invite::run(client, of_operator, &invite, streams).await,
            Command::Cordon(cordon) => cordon::cordon(client, &cordon, streams).await,
            Command::Uncordon(uncordon) => cordon::uncordon(client, &uncordon, streams).await,
            Command::Drain(drain) => drain::run(client, of_operator, &drain, streams).await,
            Command::Rebalance(rebalance) => {
                let now = Timestamp::now();
                rebalance::run(client, usual, &rebalance, now, streams).await
            }
            Command::Pin(asked) => pin::run(client, usual, &asked.target, true, streams).await,
            Command::Unpin(asked) => pin::run(client, usual, &asked.target, false, streams).await,
            Command::Erase(asked) => data::erase(client, usual, &asked, streams).await,
            Command::Drill(asked) => Box::pin(drill::run(client, usual, &asked, streams)).await,
            Command::Promote(promote) => data::promote(client, usual, &promote, streams).await,
            Command::AcceptLoss(accept) => data::accept_loss(client, usual, &accept, streams).await,
            Command::Resync(resync) => data::resync(client, usual, &resync, streams).await,
            Command::Copies(copies) => data::copies(client, usual, &copies, streams).await,
            Command::Rewind(rewind) => data::rewind(client, usual, &rewind, streams).await,
            Command::Backup(backup) => backup::run(client, of_operator, &backup, streams).await,
            Command::Restore(restore) => restore::run(client, of_operator, &restore, streams).await,
            Command::Endorse(endorse) => vote::endorse(client, &endorse, streams).await,
            Command::Expel(expel) => vote::expel(client, &expel, streams).await,
            Command::Readmit(readmit) => vote::readmit(client, &readmit, streams).await,
            Command::RotateKey(rotate) => rotate_key::run(client, &rotate, streams).await,
            Command::Recover(recover) => recover::run(client, &recover, streams).await,
            Command::Revoke(revoke) => revoke::run(client, of_operator, &revoke, streams).await,
        }
    }
}

#[cfg(test)]
mod reference;

#[cfg(test)]
mod tests {
    use super::*;

    fn help(path: &[&str]) -> String {
        let arguments = ["kubectl-hanse"].iter().chain(path).chain(&["--help"]);
        Arguments::try_parse_from(arguments)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn the_arguments_are_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn each_command_is_in_one_group_of_the_help() {
        let mut grouped: Vec<_> = GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();
        let command = Arguments::command();
        let mut names: Vec<_> = command
            .get_subcommands()
            .map(clap::Command::get_name)
            .collect();
        grouped.sort_unstable();
        names.sort_unstable();
        assert_eq!(grouped, names);
    }

    #[test]
    fn the_help_speaks_of_kubectl_hanse() {
        insta::assert_snapshot!("help", help(&[]));
        insta::assert_snapshot!("help_status", help(&["status"]));
        insta::assert_snapshot!("help_invite", help(&["invite"]));
        insta::assert_snapshot!("help_revoke", help(&["revoke"]));
        insta::assert_snapshot!("help_logs", help(&["logs"]));
        insta::assert_snapshot!("help_explain", help(&["explain"]));
        insta::assert_snapshot!("help_history", help(&["history"]));
        insta::assert_snapshot!("help_simulate", help(&["simulate"]));
        insta::assert_snapshot!("help_diff", help(&["diff"]));
        insta::assert_snapshot!("help_audit_verify", help(&["audit", "verify"]));
        insta::assert_snapshot!("help_wrap", help(&["wrap"]));
        insta::assert_snapshot!("help_uncordon", help(&["uncordon"]));
        insta::assert_snapshot!("help_rebalance", help(&["rebalance"]));
        insta::assert_snapshot!("help_drain", help(&["drain"]));
        insta::assert_snapshot!("help_backup", help(&["backup"]));
        insta::assert_snapshot!("help_restore", help(&["restore"]));
        insta::assert_snapshot!("help_recover", help(&["recover"]));
    }

    #[test]
    fn wrong_usage_exits_with_2_and_says_what_is_right() {
        for (arguments, told) in [
            (vec!["invite", "--owner", "Acme"], "must be a DNS label"),
            (
                vec!["invite", "--owner", "acme", "--timeout", "0s"],
                "must be more than zero",
            ),
            (
                vec!["invite", "--owner", "acme", "--timeout", "soon"],
                "must be a duration such as",
            ),
            (vec!["status", "--timeout", "1m"], "--wait"),
            (vec!["restart", "web", "--member", "a"], "<POD>"),
            (vec!["simulate", "--lose", "acme"], "must be KIND=NAME"),
            (vec!["simulate", "--lose", "zone=a"], "is not one of"),
            (vec!["backup", "ledger.age"], "--recipient <KEY>"),
            (
                vec!["backup", "ledger.age", "-r", "age1"],
                "must be a public key",
            ),
            (vec!["simulate", "--lose", "member=a,"], "a name is missing"),
        ] {
            let arguments = ["kubectl-hanse"].into_iter().chain(arguments);
            let error = Arguments::try_parse_from(arguments).unwrap_err();
            assert_eq!(error.exit_code(), 2);
            assert!(error.to_string().contains(told), "{error}");
        }
    }
}
