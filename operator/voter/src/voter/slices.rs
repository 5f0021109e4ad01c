//! Sends each member its slice of the ledger: first the whole slice, then differences. Also sends
//! the proofs of the checkpoints that a majority has signed.
//!
//! ```text
//!  entry applied ─┐                      ┌─ concerned: at once ─────────┐
//!                 ├─► publish ─► newest ─┤                              ├─► difference ─► member
//!  report heard  ─┘   (one task)         └─ others: with the next round ┘   (each session)
//! ```
//!
//! A change costs nothing for the members that it does not concern. They get it in a batch with
//! other changes, after a delay that grows with the number of members: by default within a quarter
//! of a second, and within ten seconds with 10,000 members. That batch is serialized once for all
//! of them.

use std::{convert::Infallible, iter, sync::Arc, time::Duration};

use bytes::Bytes;
use hanse_core::{
    mutation::as_told_by,
    slice::{Known, Slice, Slices},
    state::State,
};
use hanse_operator_member::peer::{SLICE_PART_BYTES, proto::federation::down, revocation::revoked};
use tokio::{
    sync::watch::error::RecvError,
    time::{Instant, sleep_until},
};
use tonic::Status;

use super::{admission::admitted, leader_state::LeaderState, session::Session};

/// The time that each member of the federation adds to [`patience`].
const PATIENCE_PER_MEMBER: Duration = Duration::from_millis(1);

/// Keeps the slices of `term` up to date until the ledger is closed.
pub(super) async fn publish(leader: Arc<LeaderState>, term: u64) {
    let mut applied = leader.ledger.applied();
    let mut standing = leader.standing_changes();
    let mut slices = Slices::new(leader.name.clone(), term);
    let mut round = None;
    loop {
        applied.mark_unchanged();
        standing.mark_unchanged();
        let concerned = slices.advance(leader.ledger.state(), leader.standing());
        leader.feed.publish(&slices, &concerned);
        // Half of the delay passes before the round begins, and the members' turns are spread over
        // the other half.
        let half = patience(slices.state()) / 2;
        let due = *round.get_or_insert_with(|| Instant::now() + half);
        let changed = async {
            tokio::select! {
                changed = applied.changed() => changed,
                changed = standing.changed() => changed,
            }
        };
        tokio::pin!(changed);
        let changed = tokio::select! {
            biased;
            () = sleep_until(due) => {
                leader.feed.round(half);
                slices.begin_round();
                round = None;
                changed.await
            }
            changed = &mut changed => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Returns the maximum delay until a member gets a change that does not concern it.
fn patience(state: &State) -> Duration {
    let members = u32::try_from(state.members.len()).unwrap_or(u32::MAX);
    let look_every = state.timings.look_every();
    look_every.max(PATIENCE_PER_MEMBER * members)
}

/// Splits an update into messages. The last message marks the update as complete.
fn messages(pieces: Vec<Bytes>) -> impl Iterator<Item = down::Message> {
    let parts = pieces.into_iter().flat_map(|piece| {
        let starts = (0..piece.len()).step_by(SLICE_PART_BYTES);
        starts.map(move |at| piece.slice(at..piece.len().min(at + SLICE_PART_BYTES)))
    });
    let mut parts = parts.peekable();
    iter::from_fn(move || {
        let part = parts.next()?;
        Some(match parts.peek() {
            Some(_) => down::Message::SlicePart(part),
            None => down::Message::Slice(part),
        })
    })
}

impl Session {
    /// Sends the whole slice, then differences, as fast as the member reads them. Omits the data in
    /// `known`.
    pub(super) async fn push_slices(&self, known: Known) -> Status {
        match self.follow_slices(known).await {
            Ok(never) => match never {},
            Err(status) => status,
        }
    }

    async fn follow_slices(&self, known: Known) -> Result<Infallible, Status> {
        let mut reader = self.leader.feed.reader(&self.name);
        // The first slice must contain all entries that were committed before this term. This
        // replica has applied them by now.
        let least = self.leader.ledger.read(|state| state.index);
        let is_ready = |newest: &Option<Arc<Slices>>| {
            newest
                .as_deref()
                .is_some_and(|it| it.term() == self.term && it.state().index >= least)
        };
        reader.newest.wait_for(is_ready).await.map_err(stopping)?;
        let first = reader.newest.borrow().clone().ok_or_else(no_leader)?;
        let (mut told, mut number) = (self.slice(&first)?, first.number());
        let pieces = first.whole(told.clone(), &known);
        drop((first, known));
        self.send_update(pieces).await?;
        loop {
            let slices = reader.next().await.map_err(stopping)?;
            let slices = slices.ok_or_else(no_leader)?;
            // Skip a round that is no newer than the last update: a change that concerned the
            // member may have come first.
            if slices.number() > number {
                let now = self.slice(&slices)?;
                let pieces = slices.difference((&told, number), &now);
                (told, number) = (now, slices.number());
                drop(slices);
                self.send_update(pieces).await?;
            }
        }
    }

    /// The slice of this member.
    fn slice(&self, slices: &Slices) -> Result<Slice, Status> {
        if slices.term() != self.term {
            return Err(no_leader());
        }
        admitted(slices.state(), &self.key)?;
        let slice = slices
            .of(&self.name)
            .map(|it| as_told_by(&self.leader.name, it));
        slice.ok_or_else(|| revoked(&self.name))
    }

    /// Sends the member's proof for the newest signed checkpoint, and again for each new
    /// checkpoint.
    pub(super) async fn push_proofs(&self) -> Status {
        let mut proven = self.leader.ledger.proven();
        loop {
            let newest = proven.borrow_and_update().clone();
            // Skip a checkpoint of a lower level, because no chain of handovers starts from it.
            let newest = newest.filter(|it| {
                self.leader
                    .ledger
                    .state()
                    .is_strict_at(it.signed().checkpoint.index)
            });
            if let Some(proof) = newest.and_then(|it| it.proof(&self.name)) {
                let proof = as_told_by(&self.leader.name, proof);
                let bytes = serde_json::to_vec(&proof).unwrap_or_default();
                if let Err(status) = self.send(down::Message::Proof(bytes)).await {
                    return status;
                }
            }
            if let Err(closed) = proven.changed().await {
                return stopping(closed);
            }
        }
    }

    /// Sends a serialized update. Sends nothing if `pieces` is empty.
    async fn send_update(&self, pieces: Vec<Bytes>) -> Result<(), Status> {
        for message in messages(as_told_by(&self.leader.name, pieces)) {
            self.send(message).await?;
        }
        Ok(())
    }
}

fn no_leader() -> Status {
    Status::unavailable("this voter no longer leads")
}

fn stopping(_: RecvError) -> Status {
    Status::unavailable("the voter is stopping")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_update_travels_in_parts_and_the_last_one_ends_it() {
        let part = |byte: u8, length| Bytes::from(vec![byte; length]);
        let most = SLICE_PART_BYTES;
        let pieces = vec![part(1, 7), part(2, 2 * most), part(3, most + 9)];
        let sent: Vec<_> = messages(pieces).collect();
        let parts = [part(1, 7), part(2, most), part(2, most), part(3, most)];
        let parts = parts.map(down::Message::SlicePart);
        let last = down::Message::Slice(part(3, 9));
        assert_eq!(sent, [&parts[..], &[last]].concat());
        assert_eq!(messages(Vec::new()).next(), None);
    }
}
