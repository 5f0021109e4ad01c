//! Checks which callers may join the federation, keep a stream, and relay the streams of other
//! members.

use hanse_core::{
    command::{Command, SignedCommand},
    id::{FederationId, PublicKey},
    state::{Rejection, State},
};
use hanse_operator_member::peer::{revocation::revoked, succession::follows_another};
use tonic::Status;

/// Whether the holder of `key` may keep a stream.
pub(super) fn admitted(state: &State, key: &PublicKey) -> Result<(), Status> {
    match state.member_of(key) {
        None => Err(Status::permission_denied(
            "this key is not a member of this federation; join with an invitation",
        )),
        Some((name, member)) if member.lease.is_revoked() => Err(revoked(name)),
        Some(_) => Ok(()),
    }
}

/// Fails unless a member follows this ledger. `theirs` is the index of the last succession that the
/// member knows, or 0.
pub(super) fn follows(state: &State, theirs: u64) -> Result<(), Status> {
    if state.succession.map_or(0, |ours| ours.index) == theirs {
        return Ok(());
    }
    Err(follows_another(theirs, state.succession))
}

/// Only voters may relay: any other member could prolong the lease of a lost member.
pub(super) fn may_relay(state: &State, caller: &PublicKey) -> Result<(), Status> {
    let seat = state
        .member_of(caller)
        .and_then(|(_, member)| member.seat.as_ref());
    if seat.is_some_and(|seat| state.voters.contains(&seat.node)) {
        return Ok(());
    }
    Err(Status::permission_denied("only voters may relay"))
}

/// Rejects an invalid admission, and any other command from a joining caller, before the command
/// reaches the log. A member that is already admitted may ask again, because its first answer may
/// have been lost.
pub(super) fn precheck(
    state: &State,
    federation: &FederationId,
    signed: &SignedCommand,
) -> Result<(), Rejection> {
    match signed.verify(federation)? {
        Command::Admit { .. } | Command::AdmitWitness { .. }
            if state.member_of(&signed.issuer).is_some() =>
        {
            Ok(())
        }
        Command::Admit {
            invitation,
            newcomer,
            proof,
        } => state.may_enter_as_cluster(invitation, &newcomer, &proof),
        Command::AdmitWitness {
            invitation,
            newcomer,
            proof,
        } => state.may_enter(invitation, &newcomer, &proof),
        _ => Err(Rejection::NotAMember {
            key: signed.issuer.short(),
        }),
    }
}
