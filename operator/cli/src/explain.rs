//! `kubectl hanse explain`: why a workload runs where it does and not elsewhere.

use clap::Args;
use hanse_core::{
    inquiry::Answer,
    schedule::{Explanation, Verdict},
};
use hanse_crds::Question;
use kube::Client;

use crate::{
    failure::Failure,
    output::Streams,
    prose::{clean, count},
    question::{self, About},
    table::{Cell, Highlight, Paint, Table},
};

/// Explain where a workload runs, and why each member is eligible or excluded.
///
/// Queries the leader of the federation. Eligible members are listed first, in scheduling order:
/// preferred members, then members of the workload's owner, then members with fewer workloads.
/// PRICE is the hourly price of one replica.
#[derive(Debug, Args)]
pub(crate) struct Explain {
    #[command(flatten)]
    about: About,
}

/// Asks and writes the answer.
pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    explain: &Explain,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let About {
        workload,
        output,
        asking,
    } = &explain.about;
    let (namespace, name) = question::workload(namespace, workload);
    let title = format!("{namespace}/{name}");
    let question = Question::Explain { namespace, name };
    let answer = question::ask(client, asking, &question).await?;
    let Answer::Explained { explanation } = answer else {
        return Err(question::other_answer());
    };
    streams.answer(&*explanation, *output, |explanation, paint| {
        render(&title, explanation, paint)
    })
}

fn render(title: &str, explanation: &Explanation, paint: Paint) -> String {
    let headline = match &explanation.unplaced {
        Some(why) => paint.text(Highlight::Bad, &format!("{title}: {}", clean(why))),
        None => format!("{title}: {}", runs(explanation)),
    };
    let more = match explanation.more {
        0 => String::new(),
        more => format!("and {}\n", count(more, "more member")),
    };
    let survival = survival(explanation);
    let members = members(explanation).render(paint);
    format!("{headline}\n{survival}\n\n{members}{more}")
}

/// Its hosts first, then who may host it in the order in which they would be chosen, then the
/// others.
fn members(explanation: &Explanation) -> Table {
    let mut members: Vec<_> = explanation.members.iter().collect();
    members.sort_by_key(|(name, verdict)| {
        let order = (verdict.share.is_none(), verdict.excluded.is_some());
        let choice = (&verdict.preference, !verdict.own, verdict.hosts, *name);
        (order, choice)
    });
    let is_priced = members.iter().any(|(_, verdict)| verdict.price.is_some());
    let price = is_priced.then_some("PRICE");
    let header = ["MEMBER", "OWNER", "WORKLOADS"].into_iter().chain(price);
    let is_scored = members.iter().any(|(_, verdict)| verdict.score.is_some());
    let score = is_scored.then_some("SCORE");
    let header = header.chain(score).chain(["RUNS", "VERDICT"]);
    let header: Vec<_> = header.collect();
    let mut table = Table::new(&header);
    for (name, verdict) in members {
        let share = verdict.share.as_ref().map(|(share, _)| share);
        let mut cells = vec![
            Cell::new(name),
            Cell::new(&verdict.owner),
            Cell::new(verdict.hosts),
        ];
        cells.extend(is_priced.then(|| Cell::or_dash(verdict.price)));
        cells.extend(is_scored.then(|| Cell::or_dash(verdict.score)));
        cells.extend([Cell::or_dash(share), said(verdict)]);
        table.row(cells, String::new());
    }
    table
}

fn runs(explanation: &Explanation) -> String {
    let members = explanation.members.values();
    let hosts = members.filter(|verdict| verdict.share.is_some()).count();
    format!("runs in {}", count(hosts, "member"))
}

fn survival(explanation: &Explanation) -> String {
    let survives = match explanation.survives {
        Some(kind) if explanation.gap.is_some() => {
            format!("survives the loss of any one {kind}, and of nothing larger")
        }
        Some(kind) => format!("survives the loss of any one {kind}"),
        None => "would not survive the loss of a cluster".to_owned(),
    };
    match &explanation.gap {
        Some(gap) => format!("{survives}: {}", clean(&gap.to_string())),
        None => survives,
    }
}

fn said(verdict: &Verdict) -> Cell {
    match (&verdict.excluded, &verdict.share) {
        (Some((reason, words)), _) => {
            Cell::new(format!("{reason}: {}", clean(words))).highlight(Highlight::Warning)
        }
        (None, Some((_, why))) => Cell::new(clean(why)).highlight(Highlight::Good),
        (None, None) => Cell::new("may host it"),
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::{domain::FailureDomain, price::Price, schedule::Gap, workload::Share};

    use super::*;

    fn verdict(owner: &str, hosts: usize) -> Verdict {
        Verdict {
            owner: owner.parse().unwrap(),
            own: owner == "acme",
            hosts,
            preference: Vec::new(),
            price: None,
            score: None,
            share: None,
            excluded: None,
        }
    }

    #[test]
    fn hosts_come_first_then_who_would_be_chosen_next_then_who_may_not() {
        let share: Share = [("Deployment.apps/web".parse().unwrap(), 3)]
            .into_iter()
            .collect();
        let excluded = (
            "NotGranted".to_owned(),
            "no HostingPolicy\nthere".to_owned(),
        );
        let members = [
            ("acme-1", verdict("acme", 4)),
            (
                "acme-2",
                Verdict {
                    price: Some(Price(12_400)),
                    score: Some(72),
                    ..verdict("acme", 2)
                },
            ),
            (
                "acme-3",
                Verdict {
                    share: Some((share, "acme-9 was lost".to_owned())),
                    ..verdict("acme", 9)
                },
            ),
            ("beta-1", verdict("beta", 0)),
            (
                "beta-2",
                Verdict {
                    excluded: Some(excluded),
                    ..verdict("beta", 0)
                },
            ),
        ];
        let explanation = Explanation {
            generation: hanse_core::id::Generation(7),
            unplaced: None,
            survives: Some(FailureDomain::Region),
            gap: Some(Gap::NoQuorum {
                without: Some("provider 'metal'".to_owned()),
                left: 1,
                voters: 3,
            }),
            members: members
                .map(|(name, verdict)| (name.parse().unwrap(), verdict))
                .into(),
            more: 2,
        };
        insta::assert_snapshot!(render("shop/web", &explanation, Paint::Plain));
    }
}
