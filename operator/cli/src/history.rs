//! `kubectl hanse history`: lists the decisions about a workload, each with its time, its leader
//! and its reason.

use clap::Args;
use hanse_core::{inquiry::Answer, state::Decision, workload::Share};
use hanse_crds::Question;
use k8s_openapi::jiff::Timestamp;
use kube::Client;

use crate::{
    failure::Failure,
    output::Streams,
    prose::clean,
    question::{self, About},
    table::{Cell, Highlight, Paint, Table},
};

/// Show the scheduling history of a workload, with the reason for each move.
///
/// The last 16 decisions are stored in the ledger, so they survive a change of leader. Each shows
/// the leader that made it and the time on that leader's clock.
#[derive(Debug, Args)]
pub(crate) struct History {
    #[command(flatten)]
    about: About,
}

/// Asks and writes the answer.
pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    history: &History,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let About {
        workload,
        output,
        asking,
    } = &history.about;
    let (namespace, name) = question::workload(namespace, workload);
    let question = Question::History { namespace, name };
    let answer = question::ask(client, asking, &question).await?;
    let Answer::Decided { decisions } = answer else {
        return Err(question::other_answer());
    };
    streams.answer(&decisions, *output, render)
}

fn render(decisions: &Vec<Decision>, paint: Paint) -> String {
    if decisions.is_empty() {
        return "nothing was decided about it yet\n".to_owned();
    }
    let mut table = Table::new(&["TIME", "MEMBER", "RUNS", "WHY", "LEADER", "ENTRY"]);
    for decision in decisions {
        let failover = if decision.reason.is_failover() {
            Highlight::Warning
        } else {
            Highlight::Neutral
        };
        let cells = vec![
            Cell::new(time(decision.time_ms)),
            Cell::new(&decision.member),
            Cell::new(format!(
                "{}→{}",
                share(decision.from.as_ref()),
                share(decision.to.as_ref())
            )),
            Cell::new(clean(&decision.reason.to_string())).highlight(failover),
            Cell::new(&decision.leader),
            Cell::new(decision.index),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}

fn share(share: Option<&Share>) -> String {
    share.map_or_else(|| "-".to_owned(), ToString::to_string)
}

/// To the second, as `kubectl` writes times in objects.
pub(crate) fn time(milliseconds: u64) -> String {
    let seconds = i64::try_from(milliseconds / 1_000).unwrap_or(i64::MAX);
    Timestamp::from_second(seconds).map_or_else(|_| "-".to_owned(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use hanse_core::reason::Reason;

    use super::*;

    fn decision(member: &str, from: Option<u32>, to: Option<u32>, reason: Reason) -> Decision {
        let share = |replicas: Option<u32>| {
            let web = "Deployment.apps/web".parse().unwrap();
            Some([(web, replicas?)].into_iter().collect())
        };
        Decision {
            index: 71,
            time_ms: 1_797_606_602_345,
            leader: "bergen".parse().unwrap(),
            term: 2,
            member: member.parse().unwrap(),
            from: share(from),
            to: share(to),
            reason,
            basis: None,
        }
    }

    #[test]
    fn each_decision_says_what_changed_where_and_why() {
        let lost = || Reason::MemberLost {
            member: "lubeck".parse().unwrap(),
        };
        let decisions = vec![
            decision("lubeck", None, Some(2), Reason::FirstPlacement),
            decision("lubeck", Some(2), None, lost()),
            decision("riga", Some(2), Some(4), lost()),
        ];
        insta::assert_snapshot!(render(&decisions, Paint::Plain));
        assert_eq!(
            render(&vec![], Paint::Plain),
            "nothing was decided about it yet\n"
        );
    }
}
