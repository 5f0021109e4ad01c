//! Hands attestations to the ledger, and asks the voters to sign a report for an auditor.

use std::time::Duration;

use hanse_core::{
    attestation::MAX_ENVELOPE_BYTES,
    audit_report::{AuditReport, REPORT_NONCE},
    command::Command,
    inquiry::{Answer, Found, Lookup},
    level::Level,
    slice::Slice,
    state::Outcome,
};
use hanse_operator_member::uplink::Uplink;
use tokio::time::timeout;

/// Shorter than the plugin waits.
const DECIDED_WITHIN: Duration = Duration::from_secs(20);

fn refused(reason: impl Into<String>) -> Answer {
    let reason = reason.into();
    Answer::Refused { reason }
}

pub(super) async fn submit(uplink: &Uplink, slice: &Slice, envelope: String) -> Answer {
    if slice.federation.level < Level::STANDARDS {
        return refused("attestations need level 4: upgrade all voters");
    }
    if envelope.len() > MAX_ENVELOPE_BYTES {
        return refused(format!(
            "an envelope must have at most {MAX_ENVELOPE_BYTES} bytes"
        ));
    }
    let proposing = uplink.propose(Command::SubmitAttestation { envelope });
    match timeout(DECIDED_WITHIN, proposing).await {
        Ok(Ok(Outcome::Accepted { .. })) => Answer::Submitted,
        Ok(Ok(Outcome::Rejected { rejection })) => refused(rejection.to_string()),
        Ok(Err(_)) | Err(_) => refused("no leader with a quorum answers: submit the file again"),
    }
}

pub(super) async fn sign(uplink: &Uplink, mut report: Box<AuditReport>) -> Answer {
    match uplink
        .look_up(Lookup::Certify(report.statement(), REPORT_NONCE))
        .await
    {
        Some(Found::Certificate(certificate)) => {
            report.certificate = certificate;
            Answer::Reported { report }
        }
        Some(_) | None => refused(
            "most voters did not sign the report: the workload has just moved, or their clocks differ by over a minute; try again",
        ),
    }
}
