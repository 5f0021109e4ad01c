//! `kubectl hanse outages`: lists the losses of members, each with its time and its cost.

use std::time::Duration;

use clap::Args;
use hanse_core::{
    data::lost_writes,
    inquiry::{Answer, Move},
    state::Outage,
};
use hanse_crds::Question;
use kube::Client;

use crate::{
    failure::Failure,
    history::time,
    output::{Format, Streams},
    question::{self, Asking},
    table::{Cell, Highlight, Paint, Table},
};

/// Show lost members and the time their workloads took to recover.
///
/// The last 64 outages are stored in the ledger, so they survive a change of leader. Times are
/// measured on the clock of the leader at the time, from its last contact with the member.
#[derive(Debug, Args)]
pub(crate) struct Outages {
    /// Show the steps of the last planned moves and failovers of your `Single` workloads instead.
    /// Only the leader that measured them has them.
    #[arg(long)]
    steps: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    asking: Asking,
}

/// Asks and writes the answer.
pub(crate) async fn run(
    client: Client,
    outages: &Outages,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let asked = if outages.steps {
        Question::Moves {}
    } else {
        Question::Outages {}
    };
    match question::ask(client, &outages.asking, &asked).await? {
        Answer::Lost { outages: lost } => streams.answer(&lost, outages.output, render),
        Answer::Moved { moves } => streams.answer(&moves, outages.output, |moves, paint| {
            render_steps(moves, paint)
        }),
        _ => Err(question::other_answer()),
    }
}

fn render_steps(moves: &[Move], paint: Paint) -> String {
    if moves.is_empty() {
        return "this leader has seen no move of a Single yet\n".to_owned();
    }
    let mut table = Table::new(&[
        "TIME", "WORKLOAD", "FROM", "TO", "KIND", "STOP", "HANDOVER", "START", "TOTAL",
    ]);
    for done in moves {
        let mut cells = vec![
            Cell::new(time(done.time_ms)),
            Cell::new(format!(
                "{}/{}",
                done.workload.namespace, done.workload.name
            )),
            Cell::new(&done.from),
            Cell::new(&done.to),
            Cell::new(if done.is_failover {
                "failover"
            } else {
                "planned"
            }),
        ];
        let steps = [done.stop_ms, done.handover_ms, done.start_ms];
        let total = steps.into_iter().fold(0, u64::saturating_add);
        cells.extend(
            steps
                .into_iter()
                .chain([total])
                .map(|step| Cell::new(seconds(step))),
        );
        table.row(cells, String::new());
    }
    table.render(paint)
}

fn render(outages: &Vec<Outage>, paint: Paint) -> String {
    if outages.is_empty() {
        return "no member was lost yet\n".to_owned();
    }
    let columns = [
        "TIME",
        "MEMBER",
        "RAN",
        "LOST AFTER",
        "READY ELSEWHERE",
        "BACK",
        "LEADER",
        "ENTRY",
    ];
    let mut table = Table::new(&columns);
    for outage in outages {
        let Outage {
            workloads,
            replicas,
            ..
        } = outage;
        let ran = match workloads {
            0 => "-".to_owned(),
            _ => format!("{replicas} replicas ({workloads} workloads)"),
        };
        let (lost, ready) = match &outage.cost {
            Some(cost) => (
                seconds(cost.lost_ms),
                format!("{} after {}", cost.replicas, seconds(cost.ready_ms)),
            ),
            None => ("-".to_owned(), "-".to_owned()),
        };
        let back = match outage.back_ms {
            Some(back) => Cell::new(time(back)),
            None => Cell::new("not yet").highlight(Highlight::Warning),
        };
        let cells = vec![
            Cell::new(time(outage.time_ms)),
            Cell::new(&outage.member),
            Cell::new(ran),
            Cell::new(lost),
            Cell::new(ready),
            back,
            Cell::new(&outage.leader),
            Cell::new(outage.index),
        ];
        let data = outage.data.iter().map(|it| {
            format!(
                "{}/{}: {}",
                it.workload.namespace,
                it.workload.name,
                lost_writes(it.after_ms)
            )
        });
        table.row(cells, data.collect::<Vec<_>>().join("; "));
    }
    table.render(paint)
}

fn seconds(milliseconds: u64) -> String {
    format!("{:.1} s", Duration::from_millis(milliseconds).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use hanse_core::state::OutageCost;

    use super::*;

    #[test]
    fn each_loss_says_what_ran_there_and_how_soon_it_ran_elsewhere() {
        let outage = |member: &str, cost: Option<OutageCost>| Outage {
            member: member.parse().unwrap(),
            index: 71,
            time_ms: 1_797_606_602_345,
            leader: "bergen".parse().unwrap(),
            workloads: u32::from(cost.is_some()) * 2,
            replicas: 5,
            cost,
            back_ms: cost.map(|_| 1_797_606_702_000),
            data: Vec::new(),
        };
        let cost = OutageCost {
            lost_ms: 4_812,
            ready_ms: 2_590,
            replicas: 5,
        };
        let outages = vec![outage("riga", Some(cost)), outage("lubeck", None)];
        insta::assert_snapshot!(render(&outages, Paint::Plain));
        assert_eq!(render(&vec![], Paint::Plain), "no member was lost yet\n");
    }
}
