//! `kubectl hanse audit report`, and the check of its file.

use std::{collections::BTreeSet, path::Path};

use clap::Args;
use hanse_core::{
    attestation::LABEL_PREFIX, audit_report::AuditReport, checkpoint::SignedCheckpoint,
    evidence::Holder, inquiry::Answer, strict,
};
use hanse_crds::Question;
use kube::Client;

use super::unverified;
use crate::{
    failure::Failure,
    file,
    history::time,
    output::{Format, Streams},
    prose::{self, clean},
    question::{self, Asking},
    table::{Cell, Paint, Table},
};

/// Print a report of the members that hold a workload's pods, data and Secret key, signed by most
/// voters.
#[derive(Debug, Args)]
pub(super) struct Report {
    /// Name of the `FederatedWorkload`, or NAMESPACE/NAME.
    #[arg(value_name = "WORKLOAD")]
    workload: String,
    #[command(flatten)]
    asking: Asking,
}

pub(super) async fn run(
    client: Client,
    namespace: Option<&str>,
    asked: &Report,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let usual = namespace.unwrap_or_else(|| client.default_namespace());
    let (namespace, name) = question::workload(Some(usual), &asked.workload);
    let answer =
        question::ask(client, &asked.asking, &Question::Report { namespace, name }).await?;
    let Answer::Reported { report } = answer else {
        return Err(question::other_answer());
    };
    streams.answer(&report, Format::Json, |_, _| String::new())
}

/// Parses a report. An unknown field is an error, because no signature covers it.
pub(super) fn parse(bytes: &[u8]) -> Result<Box<AuditReport>, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_slice(bytes);
    let report = strict::read(&mut json)?;
    json.end().map(|()| report)
}

pub(super) fn verify(
    report: &AuditReport,
    checkpoint: Option<&Path>,
    is_strict: bool,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let path = checkpoint.ok_or_else(|| {
        unverified(&"the signers are unconfirmed: pass a checkpoint that you already trust with --checkpoint")
    })?;
    let kept: SignedCheckpoint = serde_json::from_slice(&file::bytes(path)?).map_err(|_| {
        file::unreadable(
            path,
            &"it is no checkpoint: see `kubectl hanse audit verify --help`",
        )
    })?;
    report.verify(&kept).map_err(|why| unverified(&why))?;
    streams.answer(report, Format::Table, render)?;
    match report.evidence.findings.len() {
        count @ 1.. if is_strict => Err(unverified(&format!(
            "the report has {}",
            prose::count(count, "finding")
        ))),
        _ => Ok(()),
    }
}

fn render(report: &AuditReport, paint: Paint) -> String {
    let evidence = &report.evidence;
    let mut table = Table::new(&[
        "MEMBER",
        "OWNER",
        "JURISDICTION",
        "PROVIDER",
        "REGION",
        "HOLDS",
        "ATTESTED",
    ]);
    let given = |text: &str| Cell::or_dash((!text.is_empty()).then(|| clean(text)));
    for (name, holder) in &evidence.members {
        let parts: Vec<_> = holder
            .holds
            .iter()
            .map(|part| format!("{part:?}"))
            .collect();
        let labels = holder.attested.iter();
        let labels: Vec<_> = labels
            .map(|(key, value)| format!("{}={value}", key.trim_start_matches(LABEL_PREFIX)))
            .collect();
        let cells = vec![
            Cell::new(name),
            Cell::new(&holder.owner),
            given(&holder.jurisdiction),
            given(&holder.provider),
            given(&holder.region),
            given(&parts.join(",")),
            given(&labels.join(",")),
        ];
        table.row(cells, String::new());
    }
    let all = |field: fn(&Holder) -> &str| {
        let values: BTreeSet<_> = evidence.members.values().map(field).collect();
        let named = values
            .into_iter()
            .map(|value| if value.is_empty() { "unstated" } else { value });
        clean(&named.collect::<Vec<_>>().join(", "))
    };
    let mut lines = vec![
        format!(
            "most voters signed this report about {} at {}\n",
            evidence.workload,
            time(report.time_ms)
        ),
        table.render(paint),
        format!("owners: {}", all(|holder| holder.owner.as_str())),
        format!("jurisdictions: {}", all(|holder| &holder.jurisdiction)),
    ];
    lines.extend(
        evidence
            .findings
            .iter()
            .map(|finding| format!("finding: {}", clean(finding))),
    );
    lines.join("\n") + "\n"
}
