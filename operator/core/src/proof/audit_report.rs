//! The file of `kubectl hanse audit report`, and its check without a cluster.

use serde::{Deserialize, Serialize};

use crate::{
    certificate::{Attestation, Certificate},
    checkpoint::SignedCheckpoint,
    evidence::Evidence,
    id::{Digest, FederationId},
    statement::Statement,
};

/// The time in the statement makes a report unique, so it needs no nonce.
pub const REPORT_NONCE: Digest = Digest([0; 32]);

/// Evidence with the signatures of most voters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct AuditReport {
    /// The federation.
    pub federation: FederationId,
    /// The time, in milliseconds since 1970. Each signer's clock was within a minute of it.
    pub time_ms: u64,
    /// The content.
    pub evidence: Evidence,
    /// The voters' signatures of [`statement`](Self::statement).
    pub certificate: Certificate,
}

impl AuditReport {
    /// A report without signatures.
    #[must_use]
    pub fn unsigned(federation: FederationId, time_ms: u64, evidence: Evidence) -> Self {
        Self {
            federation,
            time_ms,
            evidence,
            certificate: Certificate::default(),
        }
    }

    /// The statement that voters sign.
    #[must_use]
    pub fn statement(&self) -> Statement {
        Statement::Evidence {
            workload: self.evidence.workload.clone(),
            digest: self.evidence.digest(),
            time_ms: self.time_ms,
        }
    }

    /// Checks that every signature holds, and that the signers are most voters of `kept` or most of
    /// their successors.
    pub fn verify(&self, kept: &SignedCheckpoint) -> Result<(), String> {
        kept.check(None).map_err(|error| error.to_string())?;
        let (federation, known) = (&self.federation, kept.checkpoint.federation);
        if *federation != known {
            return Err(format!(
                "the report is of federation {federation}, and the checkpoint of {known}"
            ));
        }
        let Certificate {
            signatures,
            handovers,
        } = &self.certificate;
        let message = self.statement().message(federation, &REPORT_NONCE);
        let has_whole_handovers = handovers
            .iter()
            .all(|handover| all_hold(&handover.signatures, &handover.message(federation)));
        if !all_hold(signatures, &message) || !has_whole_handovers {
            return Err(
                "a signature does not match: the report was changed after it was signed".to_owned(),
            );
        }
        if !kept.roster().certifies(&self.certificate, &message) {
            return Err("the signers are neither most voters of the checkpoint nor their successors: use an older checkpoint, or distrust the report".to_owned());
        }
        Ok(())
    }
}

fn all_hold(signatures: &[Attestation], message: &[u8]) -> bool {
    signatures
        .iter()
        .all(|signature| signature.signers(message).len() > signature.links.len())
}
