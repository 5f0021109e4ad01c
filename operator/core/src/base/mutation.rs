//! Faults that can be switched on in this code, to show that the simulator finds them.
//!
//! Only a build with the feature `mutations` has the switch; in all others [`is_on`] is false at
//! compile time. No build that is shipped has the feature.

use std::any::Any;

use crate::id::MemberName;

/// An injected fault, named after the rule that it leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// A transaction is on stable storage before the engine hears that it is.
    Sync,
    /// A vote is stored before it is given.
    StoreVote,
    /// A volume without a replica gets a seat that no other volume had.
    FreshSeat,
    /// A command has the next number of its issuer.
    CheckSequence,
    /// A row of a plan applies only at the generations that it was planned on.
    CheckGeneration,
    /// A heartbeat is acknowledged only while a quorum answers the leader.
    HearQuorum,
    /// A member's own lease ends.
    EndLease,
    /// A lost member is fenced only after it has had the time to stop.
    WaitForFence,
    /// A `Single` waits until the copy of a lost member has stopped.
    WaitForStop,
    /// A placement that leaves a lost member becomes a removal there.
    RequireRemoval,
    /// A host stops its `Single` workloads when its lease ends.
    StopSingles,
    /// A host confirms a removal only when nothing of it is left.
    SeeRemoval,
    /// An operator acts on its cluster only when no other one of its member may.
    AwaitTurn,
    /// Only an elected voter leads, and terms grow by bounded steps.
    CheckLeader,
    /// A snapshot and a change of voters need the signatures of most voters.
    CheckSnapshot,
    /// A member acts on a deletion or a new author only with a certificate.
    CheckStatement,
    /// A checkpoint counts only with the signatures of voters that the member believes.
    CheckVoters,
    /// Only the elected leader extends a lease.
    CheckLease,
    /// The followers replace a leader that renews their members' leases too late.
    ReplaceSlowLeader,
    /// A member is not suspected while the voter that relayed for it is silent too.
    ExcuseRelayed,
    /// A member's own claim to have run a workload gives it no right of a host.
    CheckStray,
    /// A host applies a new version only if most voters certify it as the current version.
    CheckVersion,
    /// A key that was certified once is asked about again.
    CheckRetired,
    /// A host switches its revision only if most voters certify the switch.
    CheckRevision,
    /// A follower replaces a lost primary only with the highest position of the whole synchronous
    /// set.
    CheckSeal,
    /// A follower starts only when its promises to the former primary have run out.
    KeepPromise,
}

impl Mutation {
    /// The faults that only a hostile owner brings to light.
    pub const OF_TRUST: [Self; 5] = [
        Self::CheckLeader,
        Self::CheckSnapshot,
        Self::CheckStatement,
        Self::CheckVoters,
        Self::CheckLease,
    ];

    /// The faults that only a hostile owner's lies about hosts and versions bring to light.
    pub const OF_HOSTING: [Self; 3] = [Self::CheckStray, Self::CheckVersion, Self::CheckRetired];

    /// The faults that only a slow or dead member among healthy members brings to light.
    pub const OF_SLOWNESS: [Self; 2] = [Self::ReplaceSlowLeader, Self::ExcuseRelayed];

    /// The faults that only a leader's lies about a rollout bring to light.
    pub const OF_ROLLOUTS: [Self; 1] = [Self::CheckRevision];

    /// The faults that only a database with `data.commit: Quorum` brings to light.
    pub const OF_QUORUMS: [Self; 1] = [Self::CheckSeal];

    /// The faults that only a primary which outlasts its lease brings to light.
    pub const OF_TENURES: [Self; 1] = [Self::KeepPromise];

    /// All other faults.
    pub const ALL: [Self; 13] = [
        Self::Sync,
        Self::StoreVote,
        Self::FreshSeat,
        Self::CheckSequence,
        Self::CheckGeneration,
        Self::HearQuorum,
        Self::EndLease,
        Self::WaitForFence,
        Self::WaitForStop,
        Self::RequireRemoval,
        Self::StopSingles,
        Self::SeeRemoval,
        Self::AwaitTurn,
    ];
}

#[cfg(feature = "mutations")]
thread_local! {
    static ON: std::cell::Cell<Option<Mutation>> = const { std::cell::Cell::new(None) };
}

/// Injects `mutation`, and no other fault, into this thread.
#[cfg(feature = "mutations")]
pub fn switch_on(mutation: Option<Mutation>) {
    ON.set(mutation);
}

/// Whether this thread leaves it out.
#[cfg(feature = "mutations")]
#[must_use]
pub fn is_on(mutation: Mutation) -> bool {
    ON.get() == Some(mutation)
}

/// Whether this thread leaves it out: never, in a build without mutations.
#[cfg(not(feature = "mutations"))]
#[must_use]
pub const fn is_on(_: Mutation) -> bool {
    false
}

/// Changes a message of a voter, which is given by name.
#[cfg(feature = "mutations")]
pub type Liar = Box<dyn Fn(&MemberName, &mut dyn Any)>;

#[cfg(feature = "mutations")]
thread_local! {
    static LIAR: std::cell::RefCell<Option<Liar>> = const { std::cell::RefCell::new(None) };
}

/// From now on `liar` sees the messages of this thread's voters.
#[cfg(feature = "mutations")]
pub fn set_liar(liar: Option<Liar>) {
    LIAR.set(liar);
}

/// `message` as `voter` passes it on: unchanged, unless the simulator makes the voter lie.
#[cfg(feature = "mutations")]
pub fn as_told_by<T: Any>(voter: &MemberName, mut message: T) -> T {
    LIAR.with_borrow(|liar| liar.as_ref().map(|lie| lie(voter, &mut message)));
    message
}

/// `message` unchanged, in a build without mutations.
#[cfg(not(feature = "mutations"))]
pub fn as_told_by<T: Any>(_: &MemberName, message: T) -> T {
    message
}
