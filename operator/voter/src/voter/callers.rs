//! Tracks the keys that may stay connected to a voter: the keys of the members in the ledger.

use std::sync::Arc;

use hanse_core::{id::PublicKey, per_host::changed_keys, state::State};
use hanse_operator_member::peer::MemberKeys;

use crate::replicate::ledger::Ledger;

/// Keeps the set of keys that may stay connected equal to the members in the ledger. While the
/// replica is empty, the set holds the voters that the member was given when it joined.
pub(super) async fn follow_members(ledger: Ledger, members: MemberKeys) -> anyhow::Result<()> {
    let (mut applied, mut last) = (ledger.applied(), Arc::<State>::default());
    loop {
        let now = ledger.state();
        let is_member = |key: &PublicKey| {
            let member = now.member_of(key);
            member.is_some_and(|(_, member)| !member.lease.is_revoked())
        };
        if last.members.is_empty() && !now.members.is_empty() {
            let keys = now.members.values().map(|member| member.key);
            members.replace(&keys.filter(is_member).collect());
        } else {
            let changed = changed_keys(&last.members, &now.members);
            let rows = changed.flat_map(|name| [last.members.get(name), now.members.get(name)]);
            for member in rows.flatten() {
                members.set(member.key, is_member(&member.key));
            }
        }
        last = now;
        if applied.changed().await.is_err() {
            return Ok(());
        }
    }
}
