//! `kubectl hanse simulate`: shows the placements that would follow if members were lost or added,
//! or if workloads changed.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use hanse_core::{
    inquiry::Answer,
    price::Price,
    schedule::{Difference, Move, Simulation},
};
use hanse_crds::{FailureDomain, Loss, Question};
use kube::Client;

use crate::{
    failure::Failure,
    input::Input,
    output::{Format, Streams},
    prose::{clean, count, wrap},
    question::{self, Asking},
    status::Safety,
    table::{Cell, Highlight, Paint, Table},
};

const EXIT_CODES: &str = "Exit codes: 1 if a workload would not run as specified, or the quorum would be lost. For the other \
                          exit codes, see kubectl hanse --help";

/// Of the lines under a workload.
const WIDTH: usize = 100;

/// Simulate a failure or a change, without modifying anything.
///
/// The leader runs the scheduler on a copy of the current state. The output lists the workloads of
/// this cluster's owner that would move, stop, or change in survivability or price. PRICE is
/// hourly, and shown only if all hosts of the workload have prices.
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES, group = ArgGroup::new("what").args(["lose", "add", "change"]).required(true).multiple(true))]
pub(crate) struct Simulate {
    /// Failure domains to lose at the same time: `member`, `region`, `provider` or `owner`, with
    /// one or more names. For example `owner=acme` or `member=bergen,riga`.
    #[arg(long, value_name = "KIND=NAME[,NAME]", value_parser = loss)]
    lose: Vec<Losses>,
    /// File with a `Member` to add, and its `HostingPolicy`. Its owner is `status.owner`, or else
    /// the owner of this cluster.
    #[arg(long, value_name = "FILE")]
    add: Vec<PathBuf>,
    /// File with `FederatedWorkload`s to apply in the simulation.
    #[arg(long, value_name = "FILE")]
    change: Vec<PathBuf>,
    /// Process directories recursively.
    #[arg(short = 'R', long)]
    recursive: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    asking: Asking,
}

/// The losses of one option.
#[derive(Debug, Clone, PartialEq)]
struct Losses(Vec<Loss>);

fn loss(value: &str) -> Result<Losses, String> {
    let (kind, names) = value
        .split_once('=')
        .ok_or("must be KIND=NAME, such as 'owner=acme'")?;
    let domain = match kind {
        "member" => FailureDomain::Cluster,
        "region" => FailureDomain::Region,
        "provider" => FailureDomain::Provider,
        "owner" => FailureDomain::Owner,
        other => {
            return Err(format!(
                "'{other}' is not one of 'member', 'region', 'provider', 'owner'"
            ));
        }
    };
    let names = names.split(',').map(|name| match name {
        "" => Err("a name is missing".to_owned()),
        name => Ok(Loss {
            domain,
            name: name.to_owned(),
        }),
    });
    names.collect::<Result<_, _>>().map(Losses)
}

/// Asks for the simulation, and prints the answer. If a workload would fail, the command fails too.
pub(crate) async fn run(
    client: Client,
    simulate: &Simulate,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let mut input = Input::read(
        simulate.add.iter().chain(&simulate.change),
        simulate.recursive,
    )?;
    input.drop_repeated("default");
    input.explain(streams)?;
    let objects = input.objects.into_iter().map(|it| it.object).collect();
    let lose = simulate.lose.iter().flat_map(|it| it.0.clone());
    let question = Question::Simulate {
        lose: lose.collect(),
        objects,
    };
    let answer = question::ask(client, &simulate.asking, &question).await?;
    let Answer::Simulated { simulation } = answer else {
        return Err(question::other_answer());
    };
    streams.answer(&*simulation, simulate.output, render)?;
    if simulation.failing > 0 || simulation.no_quorum.is_some() {
        return Err(Failure::WouldFail {
            workloads: simulation.failing,
        });
    }
    Ok(())
}

fn render(simulation: &Simulation, paint: Paint) -> String {
    let mut parts = vec![headline(simulation, paint)];
    if !simulation.lost.is_empty() {
        let lost: Vec<_> = simulation.lost.iter().map(ToString::to_string).collect();
        parts.push(format!("lost: {}\n", lost.join(", ")));
    }
    if !simulation.workloads.is_empty() {
        parts.push("\n".to_owned());
        parts.push(workloads(simulation).render(paint));
    }
    let (before, then) = simulation.price;
    if simulation.workloads.len() > 1 && before != then {
        parts.push(format!(
            "An hour of all these would cost {then} instead of {before}.\n"
        ));
    }
    if simulation.more > 0 {
        parts.push(format!("and {}\n", count(simulation.more, "more workload")));
    }
    if simulation.others > 0 {
        let others = count(simulation.others, "workload");
        parts.push(format!("{others} of other owners would move as well\n"));
    }
    parts.concat()
}

fn workloads(simulation: &Simulation) -> Table {
    let differences = || simulation.workloads.values();
    let is_priced = differences().any(|it| it.price != (None, None));
    let columns = ["NAMESPACE", "NAME", "MOVES", "MISSING", "SURVIVES"];
    let columns = columns.into_iter().chain(is_priced.then_some("PRICE"));
    let mut table = Table::new(&columns.collect::<Vec<_>>());
    for (key, difference) in &simulation.workloads {
        let unplaced = difference.unplaced.as_ref();
        let unplaced = unplaced.map(|why| wrap("  ", &clean(why), WIDTH));
        let mut cells = vec![
            Cell::new(&key.namespace),
            Cell::new(&key.name),
            Cell::or_dash(moves(difference)),
            missing(difference),
            survives(difference),
        ];
        cells.extend(is_priced.then(|| price(difference)));
        table.row(cells, unplaced.unwrap_or_default());
    }
    table
}

fn headline(simulation: &Simulation, paint: Paint) -> String {
    let (safety, words) = verdict(simulation);
    let (highlight, label) = match safety {
        Safety::Safe => (Highlight::Good, "SAFE"),
        Safety::AtRisk => (Highlight::Warning, "AT RISK"),
        Safety::Failing => (Highlight::Bad, "FAILS"),
    };
    paint.text(highlight, &format!("{label}: {words}")) + "\n"
}

/// The safety of the workloads after the simulated change, and a sentence that sums it up.
pub(crate) fn verdict(simulation: &Simulation) -> (Safety, String) {
    if let Some(gap) = &simulation.no_quorum {
        return (
            Safety::Failing,
            clean(&format!("{gap}: nothing would move")),
        );
    }
    let workloads = || simulation.workloads.values();
    let moved = workloads().filter(|it| !it.moves.is_empty()).count();
    let moved = match moved {
        0 => "nothing".to_owned(),
        moved => count(moved, "workload"),
    };
    let at_risk = workloads().filter(|it| it.survives.1.is_none()).count();
    if simulation.failing > 0 {
        let failing = count(simulation.failing, "workload");
        (
            Safety::Failing,
            format!("{failing} would not run as it should"),
        )
    } else if at_risk > 0 {
        let at_risk = count(at_risk, "workload");
        (
            Safety::AtRisk,
            format!(
                "{moved} would move, and all would run; {at_risk} would not survive a further loss"
            ),
        )
    } else if simulation.workloads.is_empty() {
        (Safety::Safe, "nothing would change".to_owned())
    } else {
        (
            Safety::Safe,
            format!("{moved} would move, and all would run"),
        )
    }
}

/// Such as `bergen 2→0, riga 1→3`.
fn moves(difference: &Difference) -> Option<String> {
    let share = |share: &Option<_>| match share {
        Some(share) => format!("{share}"),
        None => "-".to_owned(),
    };
    let moves = difference.moves.iter();
    let moves =
        moves.map(|(name, Move { from, to })| format!("{name} {}→{}", share(from), share(to)));
    let moves: Vec<_> = moves.collect();
    (!moves.is_empty()).then(|| moves.join(", "))
}

fn missing(difference: &Difference) -> Cell {
    match difference.missing {
        0 => Cell::new(0),
        missing => Cell::new(missing).highlight(Highlight::Bad),
    }
}

/// The price of an hour of the workload, and the change of that price.
fn price(difference: &Difference) -> Cell {
    let (before, then) = difference.price;
    if before == then {
        return Cell::or_dash(then);
    }
    let words = |price: Option<Price>| price.map_or_else(|| "-".to_owned(), |it| it.to_string());
    Cell::new(format!("{}→{}", words(before), words(then)))
}

fn survives(difference: &Difference) -> Cell {
    let kind = |kind: Option<_>| match kind {
        Some(kind) => format!("{kind:?}"),
        None => "Nothing".to_owned(),
    };
    let (before, then) = difference.survives;
    if before == then {
        return Cell::new(kind(then));
    }
    let highlight = if then < before {
        Highlight::Warning
    } else {
        Highlight::Good
    };
    Cell::new(format!("{}→{}", kind(before), kind(then))).highlight(highlight)
}

#[cfg(test)]
mod tests {
    use hanse_core::{domain, schedule::Gap, workload::Share};

    use super::*;

    fn share(replicas: u32) -> Option<Share> {
        let counts = [("Deployment.apps/web".parse().unwrap(), replicas)];
        Some(counts.into_iter().collect())
    }

    fn moved(from: Option<Share>, to: Option<Share>) -> Move {
        Move { from, to }
    }

    #[test]
    fn what_moves_and_what_would_not_run_is_shown_with_the_reason() {
        let owner = Some(domain::FailureDomain::Owner);
        let moves = [
            ("acme-1", moved(share(2), None)),
            ("acme-2", moved(share(2), share(4))),
        ];
        let web = Difference {
            moves: moves.map(|(name, it)| (name.parse().unwrap(), it)).into(),
            survives: (owner, None),
            price: (Some(Price(240_000)), Some(Price(310_000))),
            ..Difference::default()
        };
        let stopped = Difference {
            moves: [("acme-1".parse().unwrap(), moved(share(1), None))].into(),
            missing: 1,
            unplaced: Some("none of the 2 members may host it (acme-2: no grant)".to_owned()),
            survives: (None, None),
            price: (None, None),
            fails: true,
        };
        let mut simulation = Simulation {
            lost: [("acme-1".parse().unwrap())].into(),
            workloads: [
                ("acme/shop/database".parse().unwrap(), stopped),
                ("acme/shop/web".parse().unwrap(), web),
            ]
            .into(),
            price: (Price(240_000), Price(310_000)),
            others: 1,
            failing: 1,
            ..Simulation::default()
        };
        insta::assert_snapshot!(render(&simulation, Paint::Plain));
        simulation.failing = 0;
        assert!(
            render(&simulation, Paint::Plain)
                .starts_with("AT RISK: 2 workloads would move, and all would run; 2 workloads would not survive a further loss")
        );
        let gap = Gap::NoQuorum {
            without: None,
            left: 1,
            voters: 3,
        };
        simulation.no_quorum = Some(gap);
        let text = render(&simulation, Paint::Plain);
        assert!(text.starts_with("FAILS: the federation has 1 of 3 voters, and nothing is decided with less than 2: nothing would move"), "{text}");
    }

    #[test]
    fn without_a_difference_it_says_so() {
        assert_eq!(
            render(&Simulation::default(), Paint::Plain),
            "SAFE: nothing would change\n"
        );
    }

    #[test]
    fn several_names_of_a_kind_are_lost_together() {
        let named = |name: &str| Loss {
            domain: FailureDomain::Cluster,
            name: name.to_owned(),
        };
        assert_eq!(loss("member=a,b"), Ok(Losses(vec![named("a"), named("b")])));
    }
}
