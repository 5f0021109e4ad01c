//! `kubectl hanse pods` and `kubectl hanse events`: a workload's pods and Events in all its hosts.

use std::collections::BTreeMap;

use clap::Args;
use hanse_core::inspection::{EventRow, PodRow, Query, Response};
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use serde::Serialize;

use crate::{
    failure::Failure,
    inspect::{Inspector, Selection},
    output::{Format, Streams},
    prose::{ago, clean},
    table::{Cell, Highlight, Paint, Table},
};

/// List the pods of a workload in all its hosts, also in clusters of other owners.
///
/// A host that does not answer is named on standard error, and the exit code is 1.
#[derive(Debug, Args)]
pub(crate) struct Pods {
    #[command(flatten)]
    selection: Selection,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// List the Events about a workload's objects and pods in all its hosts.
///
/// Each host shows its newest 100 Events. A host that does not answer is named on standard error,
/// and the exit code is 1.
#[derive(Debug, Args)]
pub(crate) struct Events {
    #[command(flatten)]
    selection: Selection,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The rows of all hosts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Listing<T> {
    items: Vec<InMember<T>>,
    /// By member: the number of rows beyond its limit.
    unlisted: BTreeMap<String, usize>,
    /// By member: the reason for no response.
    unanswered: BTreeMap<String, String>,
}

#[derive(Debug, Serialize)]
struct InMember<T> {
    member: String,
    #[serde(flatten)]
    row: T,
}

impl<T: Serialize> Listing<T> {
    async fn read(
        inspector: &Inspector,
        query: &Query,
        rows_of: fn(Response) -> Option<(Vec<T>, usize)>,
    ) -> Result<Self, Failure> {
        let mut listing = Self {
            items: Vec::new(),
            unlisted: BTreeMap::new(),
            unanswered: BTreeMap::new(),
        };
        for (member, outcome) in inspector.ask_all(query).await? {
            let rows = outcome
                .map_err(|it| it.to_string())
                .and_then(|it| rows_of(it).ok_or_else(|| "it answered another query".to_owned()));
            match rows {
                Ok((rows, more)) => {
                    listing.items.extend(rows.into_iter().map(|row| InMember {
                        member: member.clone(),
                        row,
                    }));
                    listing
                        .unlisted
                        .extend((more > 0).then_some((member, more)));
                }
                Err(reason) => drop(listing.unanswered.insert(member, reason)),
            }
        }
        Ok(listing)
    }

    fn show(
        &self,
        format: Format,
        streams: &mut Streams<'_>,
        render: fn(&Self, Timestamp, Paint) -> String,
    ) -> Result<(), Failure> {
        if self.items.is_empty() && format == Format::Table {
            streams.explain("No resources found.\n")?;
        } else {
            streams.answer(self, format, |it, paint| {
                render(it, Timestamp::now(), paint)
            })?;
        }
        for (member, more) in &self.unlisted {
            streams.explain(&format!("{}: {more} more are not listed\n", clean(member)))?;
        }
        for (member, reason) in &self.unanswered {
            streams.explain(&format!("{}: {}\n", clean(member), clean(reason)))?;
        }
        match self.unanswered.len() {
            0 => Ok(()),
            hosts => Err(Failure::Unanswered { hosts }),
        }
    }
}

impl Listing<PodRow> {
    /// The members that list a pod with this name.
    pub(crate) fn members_with(&self, pod: &str) -> Vec<&str> {
        let found = self.items.iter().filter(|item| item.row.name == pod);
        found.map(|item| item.member.as_str()).collect()
    }
}

pub(crate) async fn list_pods(inspector: &Inspector) -> Result<Listing<PodRow>, Failure> {
    Listing::read(inspector, &Query::Pods, |response| match response {
        Response::Pods(rows, more) => Some((rows, more)),
        _ => None,
    })
    .await
}

pub(crate) async fn list_events(inspector: &Inspector) -> Result<Listing<EventRow>, Failure> {
    let mut listing = Listing::read(inspector, &Query::Events, |response| match response {
        Response::Events(rows, more) => Some((rows, more)),
        _ => None,
    })
    .await?;
    listing
        .items
        .sort_by_cached_key(|it| it.row.last_seen.parse::<Timestamp>().ok());
    Ok(listing)
}

pub(crate) async fn pods(
    client: Client,
    namespace: Option<&str>,
    pods: &Pods,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let inspector = Inspector::new(client, namespace, &pods.selection);
    list_pods(&inspector)
        .await?
        .show(pods.output, streams, render_pods)
}

pub(crate) async fn events(
    client: Client,
    namespace: Option<&str>,
    events: &Events,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let inspector = Inspector::new(client, namespace, &events.selection);
    list_events(&inspector)
        .await?
        .show(events.output, streams, render_events)
}

fn age(time: &str, now: Timestamp) -> Cell {
    Cell::or_dash(time.parse().ok().map(|then| ago(then, now)))
}

fn render_pods(listing: &Listing<PodRow>, now: Timestamp, paint: Paint) -> String {
    let mut table = Table::new(&[
        "MEMBER", "NAME", "READY", "STATUS", "RESTARTS", "AGE", "NODE",
    ]);
    for InMember { member, row } in &listing.items {
        let is_well = row.ready == row.containers || row.status == "Completed";
        let cells = vec![
            Cell::new(clean(member)),
            Cell::new(clean(&row.name)),
            Cell::new(format!("{}/{}", row.ready, row.containers)),
            Cell::new(clean(&row.status)).highlight(if is_well {
                Highlight::Neutral
            } else {
                Highlight::Warning
            }),
            Cell::new(row.restarts),
            age(&row.created, now),
            Cell::or_dash(Some(clean(&row.node)).filter(|it| !it.is_empty())),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}

fn render_events(listing: &Listing<EventRow>, now: Timestamp, paint: Paint) -> String {
    let mut table = Table::new(&[
        "LAST SEEN",
        "MEMBER",
        "TYPE",
        "REASON",
        "OBJECT",
        "COUNT",
        "MESSAGE",
    ]);
    for InMember { member, row } in &listing.items {
        let highlight = if row.type_ == "Normal" {
            Highlight::Neutral
        } else {
            Highlight::Warning
        };
        let cells = vec![
            age(&row.last_seen, now),
            Cell::new(clean(member)),
            Cell::new(clean(&row.type_)).highlight(highlight),
            Cell::new(clean(&row.reason)),
            Cell::new(clean(&row.object)),
            Cell::new(row.count),
            Cell::new(clean(&row.message)),
        ];
        table.row(cells, String::new());
    }
    table.render(paint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_owner_cannot_write_control_characters_into_the_table() {
        let row = PodRow {
            name: "web\u{1b}[2J\nfake".into(),
            containers: 1,
            status: "Error".into(),
            created: "2027-01-01T00:00:00Z".into(),
            ..PodRow::default()
        };
        let listing = Listing {
            items: vec![InMember {
                member: "riga".into(),
                row,
            }],
            unlisted: BTreeMap::new(),
            unanswered: BTreeMap::new(),
        };
        assert_eq!(
            render_pods(
                &listing,
                "2027-01-01T00:12:00Z".parse().unwrap(),
                Paint::Plain
            ),
            "MEMBER   NAME           READY   STATUS   RESTARTS   AGE   NODE\n\
             riga     web [2J fake   0/1     Error    0          12m   -\n"
        );
    }
}
