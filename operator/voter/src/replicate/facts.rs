//! The facts that a leader asks the other voters to sign.

use hanse_core::{
    certificate::Handover,
    id::{Digest, FederationId},
    statement::{Mandate, Statement},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{encoding::encode_snapshot_meta, engine::Snapshot};

/// The subject of the call `Attest`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Fact {
    /// The caller is the leader.
    Mandate(Mandate),
    /// These voters may succeed the current voters.
    Handover(Handover),
    /// The snapshot at the index of the request. Each voter hashes its own state.
    Snapshot,
    /// A member's statement, with its nonce.
    Statement(Statement, Digest),
    /// The leader's clock, in milliseconds since 1970.
    Time(u64),
}

/// Returns the message that voters sign to certify `snapshot`.
pub(super) fn snapshot_message(federation: &FederationId, snapshot: &Snapshot) -> Vec<u8> {
    let meta = Sha256::digest(encode_snapshot_meta(&snapshot.meta));
    [
        &b"hanse/snapshot/v1\0"[..],
        &federation.0,
        &meta,
        &Sha256::digest(&snapshot.snapshot),
    ]
    .concat()
}
