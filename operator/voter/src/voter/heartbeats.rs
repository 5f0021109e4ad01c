//! Handles heartbeats on the leader. Each heartbeat extends a lease. Heartbeats arrive in the
//! members' streams, and in batches from relaying voters.

use hanse_core::{
    active::Role,
    election::ACKNOWLEDGES_FOR,
    id::{MemberName, PublicKey},
    mutation::{Mutation, is_on},
    state::Lease,
};
use hanse_operator_member::peer::{
    lease_key::LeaseKey,
    proto::federation::{
        Acknowledgement, Heartbeat, RelayedAcknowledgement, RelayedAcknowledgements,
        RelayedHeartbeat, RelayedHeartbeats,
    },
};

use super::leader_state::LeaderState;

impl LeaderState {
    /// Extends the lease of a member whose heartbeat has arrived. Returns the acknowledgement, or
    /// `None` if the leader must not confirm a lease.
    pub(super) fn renew(
        &self,
        member: &MemberName,
        role: Role,
        key: &LeaseKey,
        beat: Heartbeat,
        relay: Option<PublicKey>,
    ) -> Option<Acknowledgement> {
        let state = self.ledger.state();
        let lease = state.members.get(member)?.lease;
        let relay = relay.and_then(|key| state.member_of(&key));
        if role == Role::Active {
            self.note_control_plane(member, beat.unanswered_seconds);
        }
        let now = self.now();
        let (granted, was_last) = self.lessor(|lessor| {
            let was_early = lessor.is_early(now);
            let granted = lessor.heard(member, lease, role, now);
            if let Some((relay, _)) = relay {
                lessor.relayed(member, relay, now);
            }
            (granted, was_early && !lessor.is_early(now))
        });
        if was_last || matches!(lease, Lease::Lost { .. }) {
            self.look.notify_one();
        }
        let granted = granted?;
        // Without a recent answer from a quorum, this leader may have been replaced. Its
        // acknowledgement would then prolong a lease that the new leader ended. An answer from
        // before a system suspend only seems recent, so it does not count.
        let within = ACKNOWLEDGES_FOR.min(self.suspends.lock().awake_for());
        if !self.ledger.hears_quorum(within) && !is_on(Mutation::HearQuorum) {
            return None;
        }
        let answer = Acknowledgement {
            number: beat.number,
            lease_ms: granted.lease_ms,
            heartbeat_ms: granted.heartbeat_ms,
            alone: !self.hosts.has(member),
            tag: 0,
        };
        Some(Acknowledgement {
            tag: key.tag(beat.challenge, &answer),
            ..answer
        })
    }

    /// Calls `renew` for each heartbeat in a batch from `relay`. A heartbeat that belongs to no
    /// stream of that relay gets no acknowledgement.
    pub(super) fn renew_all(
        &self,
        relay: PublicKey,
        RelayedHeartbeats { heartbeats }: RelayedHeartbeats,
    ) -> RelayedAcknowledgements {
        let answer = |RelayedHeartbeat { stream, heartbeat }| {
            let relayed = self.relayed.lock().get(&(relay, stream)).cloned()?;
            let (member, role) = (&relayed.member, relayed.role);
            if role == Role::Active && !self.hosts.is_attached(member, &relayed.down) {
                relayed.replaced.cancel();
                return None;
            }
            let acknowledgement =
                self.renew(member, role, &relayed.lease_key, heartbeat?, Some(relay))?;
            Some(RelayedAcknowledgement {
                stream,
                acknowledgement: Some(acknowledgement),
            })
        };
        RelayedAcknowledgements {
            acknowledgements: heartbeats.into_iter().filter_map(answer).collect(),
        }
    }
}
