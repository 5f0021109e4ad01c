//! The addresses of the voters as most voters confirm them. A leader could otherwise keep a member
//! to itself after it was expelled.

use std::{collections::BTreeSet, time::Duration};

use futures::future::join_all;
use hanse_core::{id::OwnerName, slice::Slice, statement::Statement};
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::{feed::voters_of, handle::Uplink};
use crate::{
    identity::KeptMembership,
    peer::{
        Peer,
        proto::raft::{PetitionRequest, raft_client::RaftClient},
    },
};

/// How often a member repeats its petition.
pub const PETITION_EVERY: Duration = Duration::from_secs(2);

/// How often a member checks that its leader still has a quorum, for each thousand members.
const CHECK_EVERY: Duration = Duration::from_secs(30);

/// After so many failed checks in a row, a second apart, the member tries another voter.
const ATTEMPTS: u32 = 5;

/// Stores the certified addresses, and ends a stream whose leader gets no certificate. Runs until
/// it is dropped.
pub async fn keep_seats_certified(uplink: Uplink, membership: KeptMembership) {
    let (mut slices, mut failures) = (uplink.slice(), 0);
    loop {
        sleep(Duration::from_secs(1)).await;
        let is_due = uplink.is_strict() && uplink.standing().borrow().attached;
        let Some(slice) = slices.borrow().clone().filter(|_| is_due) else {
            continue;
        };
        let voters = voters_of(&slice, None);
        let pause = CHECK_EVERY
            * u32::try_from(slice.members.len().div_ceil(1_000).clamp(1, 20)).unwrap_or(1);
        drop(slice);
        let addresses = || {
            voters
                .iter()
                .map(|it| (it.key, it.address.clone()))
                .collect()
        };
        if uplink
            .certify(Statement::Seats {
                addresses: addresses(),
            })
            .await
            .is_err()
        {
            failures += 1;
            if failures % ATTEMPTS == 0 {
                uplink.own.doubt.notify_waiters();
            }
            continue;
        }
        failures = 0;
        let has_checkpoint = uplink.assurance().borrow().signed.is_some();
        let stored = membership.change(|it| {
            it.owners.seats = addresses();
            it.owners.anchor.take_if(|_| has_checkpoint);
        });
        if let Err(error) = stored {
            warn!(%error, "cannot store the addresses of the voters");
        }
        let has_others = |slice: &Slice| voters_of(slice, None) != voters;
        let _ = timeout(
            pause,
            slices.wait_for(|it| it.as_deref().is_some_and(has_others)),
        )
        .await;
    }
}

impl Uplink {
    /// Tells each voter directly that this member's owner votes to expel `owner`.
    #[doc(hidden)]
    pub async fn petition(&self, owner: &OwnerName) {
        let local = self.own.local.borrow().clone();
        if let Some(voter) = local {
            voter.petition(owner.clone());
        }
        let mut voters: BTreeSet<Peer> = self.own.membership.borrow().certified_voters().collect();
        voters.extend(
            self.slice()
                .borrow()
                .iter()
                .flat_map(|slice| voters_of(slice, None)),
        );
        let calls = voters.into_iter().map(async |voter| {
            let mut client = RaftClient::new(self.own.peers.channel(&voter));
            // The caller repeats the petition.
            let _ = timeout(
                PETITION_EVERY,
                client.petition(PetitionRequest {
                    owner: owner.to_string(),
                }),
            )
            .await;
        });
        join_all(calls).await;
    }
}
