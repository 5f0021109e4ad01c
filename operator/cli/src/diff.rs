//! `kubectl hanse diff`: shows the changes that applying a workload would make in each member, from
//! dry runs in its hosts.

use std::{collections::BTreeMap, path::PathBuf};

use clap::Args;
use hanse_core::{
    inquiry::Answer,
    trial::{Alike, Effect},
};
use hanse_crds::{FederatedWorkload, Question};
use kube::{Client, ResourceExt};
use serde::Serialize;
use serde_json::{Value, json};
use similar::TextDiff;

use crate::{
    failure::Failure,
    federation, file,
    input::Input,
    output::{Format, Streams},
    prose::clean,
    question::{self, Asking},
    table::{Highlight, Paint},
    yaml,
};

mod overrides;

const EXIT_CODES: &str = "Exit codes: 1 if anything would change or be refused; with --overrides only if it would be refused. For the other \
                          exit codes, see kubectl hanse --help";

/// Show the changes in each member if a workload were applied.
///
/// Each member that would host the workload runs a server-side dry run, so the output includes
/// rejections by quotas, policies and existing objects. Without a file, shows the changes that
/// others made since the workload was applied.
#[derive(Debug, Args)]
#[command(after_help = EXIT_CODES)]
pub(crate) struct Diff {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME. The namespace defaults to --namespace,
    /// then to the context's.
    #[arg(
        value_name = "WORKLOAD",
        required_unless_present = "filename",
        conflicts_with = "filename"
    )]
    workload: Option<String>,
    /// File or directory with the `FederatedWorkload`s to diff; `-` for standard input.
    #[arg(short, long, value_name = "FILE")]
    filename: Vec<PathBuf>,
    /// Process directories recursively.
    #[arg(short = 'R', long)]
    recursive: bool,
    /// Show the effect of the workload's overrides, without contacting any member.
    #[arg(long, conflicts_with = "filename")]
    overrides: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    asking: Asking,
}

/// One workload.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Changes {
    namespace: String,
    name: String,
    /// Members in which the same changes.
    groups: Vec<Group>,
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Group {
    members: Vec<String>,
    /// Whether they run it now and would not any more.
    leaves: bool,
    /// The difference of each object that differs, as a unified diff.
    objects: BTreeMap<String, String>,
    /// The objects that the host would refuse, each with the reason.
    refused: Vec<String>,
}

/// Asks and writes the differences.
pub(crate) async fn run(
    client: Client,
    namespace: Option<&str>,
    diff: &Diff,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let namespace = namespace.unwrap_or("default");
    let mut changes = Vec::new();
    for workload in workloads(&client, namespace, diff, streams).await? {
        let namespace = workload.namespace();
        let (namespace, name) = (namespace.unwrap_or_default(), workload.name_any());
        let members = if diff.overrides {
            let members = federation::members(&client).await?;
            overrides::tried(&members, &workload.spec)
        } else {
            tried(client.clone(), &diff.asking, &workload).await?
        };
        changes.push(Changes::new(&namespace, &name, &members));
    }
    streams.answer(&changes, diff.output, |changes, paint| {
        let changes = changes.iter().map(|it| render(it, paint));
        changes.collect::<Vec<_>>().join("\n")
    })?;
    let groups = changes.iter().flat_map(|it| &it.groups);
    let differing = groups.filter(|it| !it.refused.is_empty() || (it.differs() && !diff.overrides));
    match differing.map(|group| group.members.len()).sum() {
        0 => Ok(()),
        members => Err(Failure::Differs { members }),
    }
}

/// The workloads of the file, or the one that is named, each with its namespace.
async fn workloads(
    client: &Client,
    namespace: &str,
    diff: &Diff,
    streams: &mut Streams<'_>,
) -> Result<Vec<FederatedWorkload>, Failure> {
    if let Some(path) = diff.filename.first() {
        let mut input = Input::read(&diff.filename, diff.recursive)?;
        input
            .objects
            .retain(|it| it.object["kind"] == "FederatedWorkload");
        input.drop_repeated(namespace);
        input.explain(streams)?;
        let mut workloads = Vec::new();
        for located in input.objects {
            let mut workload: FederatedWorkload = serde_json::from_value(located.object)
                .map_err(|error| file::unreadable(located.place.as_ref(), &error))?;
            workload
                .metadata
                .namespace
                .get_or_insert_with(|| namespace.to_owned());
            workloads.push(workload);
        }
        if workloads.is_empty() {
            return Err(file::unreadable(path, &"it has no FederatedWorkload"));
        }
        return Ok(workloads);
    }
    let named = diff.workload.as_deref().unwrap_or_default();
    let (namespace, name) = question::workload(Some(namespace), named);
    Ok(vec![federation::workload(client, &namespace, &name).await?])
}

/// The results of a workload's dry run in its hosts.
async fn tried(
    client: Client,
    asking: &Asking,
    workload: &FederatedWorkload,
) -> Result<Vec<Alike>, Failure> {
    let metadata = json!({"name": workload.name_any(), "namespace": workload.namespace()});
    let workload = json!({
        "apiVersion": "hanse.dev/v1alpha1", "kind": "FederatedWorkload", "metadata": metadata, "spec": workload.spec,
    });
    match question::ask(client, asking, &Question::Diff { workload }).await? {
        Answer::Tried { members } => Ok(members),
        _ => Err(question::other_answer()),
    }
}

impl Group {
    fn of(Alike { members, tried }: &Alike) -> Self {
        let objects = tried.objects.iter();
        let refused = objects.clone().filter_map(|(name, effect)| {
            let why = effect.refused.as_ref()?;
            Some(format!("{name}: {why}"))
        });
        let differences = objects.filter_map(|(name, Effect { before, after, .. })| {
            Some((name.clone(), difference(before, after)?))
        });
        Self {
            members: members.iter().map(ToString::to_string).collect(),
            leaves: tried.leaves,
            objects: differences.collect(),
            refused: tried.refused.iter().cloned().chain(refused).collect(),
        }
    }

    fn differs(&self) -> bool {
        self.leaves || !self.objects.is_empty()
    }
}

/// The lines of YAML that differ; `None` if none do. Null is an object that is not there.
fn difference(before: &Value, after: &Value) -> Option<String> {
    let text = |object: &Value| match object {
        Value::Null => String::new(),
        object => yaml::write(object).unwrap_or_default(),
    };
    let (before, after) = (text(before), text(after));
    let diff = TextDiff::from_lines(&before, &after);
    Some(diff.unified_diff().to_string()).filter(|it| !it.is_empty())
}

impl Changes {
    fn new(namespace: &str, name: &str, members: &[Alike]) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            groups: members.iter().map(Group::of).collect(),
        }
    }
}

fn render(changes: &Changes, paint: Paint) -> String {
    let title = format!("{}/{}\n", changes.namespace, changes.name);
    let groups = changes.groups.iter().map(|group| {
        let members = group.members.join(", ");
        let head = match group.objects.len() {
            _ if group.leaves => format!("{members}: would not run it any more"),
            0 if group.refused.is_empty() => format!("{members}: no difference"),
            0 => format!("{members}:"),
            1 => format!("{members}: 1 object differs"),
            count => format!("{members}: {count} objects differ"),
        };
        let refused = group.refused.iter();
        let refused = refused.map(|why| {
            let why = format!("refused: {}", clean(why));
            format!("{}\n", paint.text(Highlight::Bad, &why))
        });
        let objects = group.objects.iter();
        let objects =
            objects.map(|(object, diff)| format!("{}\n{}", clean(object), painted(diff, paint)));
        format!(
            "{head}\n{}{}",
            refused.collect::<String>(),
            objects.collect::<String>()
        )
    });
    title + &groups.collect::<Vec<_>>().join("\n")
}

fn painted(diff: &str, paint: Paint) -> String {
    let lines = diff.lines().map(|line| {
        let line = match line.as_bytes().first() {
            Some(b'+') => paint.text(Highlight::Good, line),
            Some(b'-') => paint.text(Highlight::Bad, line),
            Some(_) | None => line.to_owned(),
        };
        format!("{line}\n")
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_hosts_say_is_shown_by_what_differs_is_refused_or_goes() {
        let members: Vec<Alike> = serde_json::from_value(json!([
            {"members": ["bergen", "lubeck"], "tried": {"objects": {
                "ConfigMap 'settings'": {"before": {"data": {"a": "1"}}, "after": {"data": {"a": "2"}}},
                "Secret 'login'": {"refused": "exceeded quota"},
                "Service 'old'": {"before": {"kind": "Service"}},
            }}},
            {"members": ["malmo"], "tried": {"refused": "this host's policies do not allow it"}},
            {"members": ["riga"], "tried": {"leaves": true}},
            {"members": ["visby"], "tried": {}},
        ]))
        .unwrap();
        let changes = Changes::new("shop", "web", &members);
        insta::assert_snapshot!(render(&changes, Paint::Plain));
    }
}
