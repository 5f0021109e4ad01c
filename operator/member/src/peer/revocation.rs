//! The refusal of a member that was revoked, marked in the metadata of its status.

use hanse_core::id::MemberName;
use tonic::{Status, metadata::MetadataValue};

/// The key of the metadata. Its value says nothing more.
const REVOKED: &str = "hanse-revoked";

/// The refusal of `member`, by a leader whose ledger has its revocation.
#[must_use]
pub fn revoked(member: &MemberName) -> Status {
    let why = format!("member '{member}' was revoked in this federation");
    let mut status = Status::permission_denied(why);
    let value = MetadataValue::from_static("true");
    status.metadata_mut().insert(REVOKED, value);
    status
}

/// Whether `status` is such a refusal.
#[must_use]
pub fn is_revoked(status: &Status) -> bool {
    status.metadata().contains_key(REVOKED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_refusal_of_a_revoked_member_is_one() {
        let refusal = revoked(&"lubeck".parse().unwrap());
        assert!(is_revoked(&refusal));
        assert!(!is_revoked(&Status::permission_denied(refusal.message())));
    }
}
