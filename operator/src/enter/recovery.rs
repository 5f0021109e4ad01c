//! Carries out the owner's decision to recover the ledger when the missing voters will not return
//! (docs/adr/0026).
//!
//! `kubectl hanse recover MEMBER` writes the annotation `hanse.dev/recover` on this cluster's
//! `Federation`: the key of that member, and the ledger that is left. So every operator of this
//! member carries the request out once, and it means nothing afterwards. If the quorum returns
//! before, the request is withdrawn: it must not wait for the next loss.

use std::time::Duration;

use hanse_core::{
    id::{NodeId, PublicKey},
    state::Succession,
};
use hanse_crds::{Federation, names};
use kube::{Api, Client, ResourceExt, api::Patch};
use serde_json::json;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::{error, warn};

use crate::{
    cluster::{merging, optional},
    identity::{KeptMembership, Membership, OwnMember as _},
    replicate::{backup::RESTORED, ledger::Ledger, volume::Replicas},
    uplink::Uplink,
};

/// Between two looks at the request, while no quorum answers.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The same while one does: for a request that came too late, or too early.
const TIDY_EVERY: Duration = Duration::from_mins(1);

/// How long an operator that has just started waits for a quorum that may have returned. To elect a
/// leader and to attach to it takes seconds.
const ANSWERS_WITHIN: Duration = Duration::from_secs(15);

/// The ledger to go on with, and the one to leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Request {
    with: PublicKey,
    /// The first index of the ledger that this member followed when its owner decided; 0 if none
    /// ever went on alone.
    instead_of: u64,
}

impl Request {
    fn parse(text: &str) -> Option<Self> {
        let (with, instead_of) = text.split_once('/')?;
        Some(Self {
            with: with.parse().ok()?,
            instead_of: instead_of.parse().ok()?,
        })
    }
}

/// The action that a request leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RecoveryAction {
    /// This member follows the ledger that another went on with.
    Follow(Succession),
    /// The replica of this seat goes on.
    GoOnAlone(NodeId),
    /// The replica that was to go on and could not yet stays as it is: the owner has decided
    /// otherwise since.
    Stay,
    /// There is a quorum: nothing is to be recovered.
    Withdraw,
}

/// Carries out what this cluster's owner decides while no quorum answers this member. Ends only
/// without an API server to ask.
///
/// `older` is the seat of a replica that is an older copy: it does not vote, and can go on if no
/// voter is left.
pub async fn recover(
    client: Option<Client>,
    membership: KeptMembership,
    own: PublicKey,
    ledger: watch::Receiver<Option<Ledger>>,
    older: watch::Receiver<Option<NodeId>>,
    replicas: Replicas,
    uplink: Uplink,
) {
    let Some(client) = client else { return };
    let federations: Api<Federation> = Api::all(client);
    let mut tidied: Option<Instant> = None;
    let started = Instant::now();
    loop {
        sleep(LOOK_EVERY).await;
        let standing = *uplink.standing().borrow();
        let ends = standing.lease_ends;
        let is_quorate = ends.is_some_and(|ends| ends > Instant::now());
        if !is_quorate && started.elapsed() < ANSWERS_WITHIN {
            continue;
        }
        if is_quorate && tidied.is_some_and(|at| at.elapsed() < TIDY_EVERY) {
            continue;
        }
        tidied = is_quorate.then(Instant::now);
        let found = optional(federations.get(names::FEDERATION_NAME)).await;
        let Ok(Some(object)) = found else { continue };
        let asked = object.annotations().get(names::RECOVER_ANNOTATION);
        let request = asked.and_then(|text| Request::parse(text));
        let open = ledger.borrow().as_ref().and_then(whole);
        let restored = replicas.has_restored().then_some(RESTORED);
        let seen = RecoveryFacts {
            membership: &membership.now(),
            // The request may name a key from before or after a rotation.
            own: request
                .map(|it| it.with)
                .filter(|key| uplink.ring().has(key))
                .unwrap_or(own),
            replica: open.or(restored).or_else(|| *older.borrow()),
            offered: standing.offered,
            followed: followed(&object),
            is_quorate,
        };
        let Some(course) = course(request, &seen) else {
            continue;
        };
        if let Err(error) = course.carry_out(&federations, &membership).await {
            error!(%error, "recovery failed, retrying");
            tidied = None;
        }
    }
}

/// The first index of the ledger that the active operator of this cluster follows; 0 if none ever
/// went on alone.
fn followed(federation: &Federation) -> u64 {
    let status = federation.status.as_ref();
    let succession = status.and_then(|status| status.succession);
    succession
        .and_then(|index| index.try_into().ok())
        .unwrap_or(0)
}

/// The seat of a replica that can go on. A new one is empty until the leader sends it the state.
fn whole(ledger: &Ledger) -> Option<NodeId> {
    let has_state = ledger.read(|state| state.federation.is_some());
    has_state.then(|| ledger.node())
}

async fn withdraw(federations: &Api<Federation>) -> anyhow::Result<()> {
    let patch = json!({"metadata": {"annotations": {names::RECOVER_ANNOTATION: null}}});
    let (patch, merging) = (Patch::Merge(&patch), merging());
    let patched = federations.patch_metadata(names::FEDERATION_NAME, &merging, &patch);
    optional(patched).await?;
    Ok(())
}

/// The facts by which a request is judged.
struct RecoveryFacts<'a> {
    membership: &'a Membership,
    own: PublicKey,
    /// The seat of this operator's replica, or [`RESTORED`] if it has only a backup.
    replica: Option<NodeId>,
    /// The ledger that a voter offers to follow.
    offered: Option<Succession>,
    /// See [`followed`].
    followed: u64,
    is_quorate: bool,
}

/// The action that `request` leads to; `None` if the request was carried out, or cannot be carried
/// out yet.
fn course(request: Option<Request>, seen: &RecoveryFacts<'_>) -> Option<RecoveryAction> {
    let follows = seen.membership.succession.map_or(0, |it| it.index);
    // Another operator of this member has carried it out, and the request may be gone.
    let decided = |it: &Succession| it.index > follows && it.index == seen.followed;
    if let Some(offered) = seen.offered.filter(|it| decided(it) && !seen.is_quorate) {
        return Some(RecoveryAction::Follow(offered));
    }
    let goes_on_alone = request.is_some_and(|request| request.with == seen.own);
    if seen.membership.heir.is_some() && !goes_on_alone {
        return Some(RecoveryAction::Stay);
    }
    let request = request?;
    if request.instead_of != follows {
        return None;
    }
    // Also if this member's replica was to go on and could not yet.
    if seen.is_quorate {
        return Some(RecoveryAction::Withdraw);
    }
    if seen.membership.heir.is_some() {
        return None;
    }
    if let Some(offered) = seen.offered.filter(|it| it.by == request.with) {
        return Some(RecoveryAction::Follow(offered));
    }
    // An operator without a replica follows the one of its member that has one.
    let heir = seen.replica.filter(|_| request.with == seen.own);
    heir.map(RecoveryAction::GoOnAlone)
}

impl RecoveryAction {
    async fn carry_out(
        self,
        federations: &Api<Federation>,
        membership: &KeptMembership,
    ) -> anyhow::Result<()> {
        match self {
            Self::Withdraw => {
                warn!("a quorum answers: the request to go on without one is withdrawn");
            }
            Self::Follow(_) | Self::GoOnAlone(_) | Self::Stay => warn!(
                course = ?self,
                "this cluster's owner requested recovery without the missing voters"
            ),
        }
        membership.change(|it| self.note(it))?;
        if self == Self::Withdraw {
            withdraw(federations).await?;
        }
        Ok(())
    }

    fn note(self, membership: &mut Membership) {
        match self {
            Self::Follow(succession) => membership.follow(succession),
            Self::GoOnAlone(seat) => membership.heir = Some(seat),
            Self::Stay | Self::Withdraw => membership.heir = None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: PublicKey = PublicKey([1; 32]);
    const OTHER: PublicKey = PublicKey([2; 32]);
    const LATER: Succession = Succession {
        index: 1_000,
        by: OTHER,
        lacks: 900,
    };

    fn member(succession: Option<Succession>, heir: Option<NodeId>) -> Membership {
        Membership {
            succession,
            heir,
            ..Membership::example()
        }
    }

    #[test]
    fn a_request_is_a_key_and_the_ledger_to_leave() {
        let text = format!("{OTHER}/1000");
        let request = Request {
            with: OTHER,
            instead_of: 1_000,
        };
        assert_eq!(Request::parse(&text), Some(request));
        for wrong in ["", "lubeck", "lubeck/0", &OTHER.to_string()] {
            assert_eq!(Request::parse(wrong), None, "{wrong}");
        }
    }

    fn after(
        membership: &Membership,
        with: PublicKey,
        change: impl Fn(&mut RecoveryFacts<'_>),
    ) -> Option<RecoveryAction> {
        let mut seen = RecoveryFacts {
            membership,
            own: OWN,
            replica: Some(NodeId(5)),
            offered: None,
            followed: 0,
            is_quorate: false,
        };
        change(&mut seen);
        let instead_of = 0;
        course(Some(Request { with, instead_of }), &seen)
    }

    #[test]
    fn the_member_that_is_named_goes_on_and_the_others_follow_once_it_offers_to() {
        let before = member(None, None);
        let offered = |seen: &mut RecoveryFacts<'_>| seen.offered = Some(LATER);
        let goes_on = Some(RecoveryAction::GoOnAlone(NodeId(5)));
        assert_eq!(after(&before, OWN, |_| {}), goes_on);
        // Another ledger that goes on too is not what was asked for.
        assert_eq!(after(&before, OWN, offered), goes_on);
        assert_eq!(after(&before, OWN, |seen| seen.replica = None), None);
        assert_eq!(after(&before, OTHER, |_| {}), None);
        assert_eq!(
            after(&before, OTHER, offered),
            Some(RecoveryAction::Follow(LATER))
        );
    }

    #[test]
    fn an_operator_that_was_away_follows_the_ledger_that_the_other_one_of_its_member_follows() {
        let seen = |succession, followed, is_quorate| {
            let membership = member(succession, None);
            let seen = RecoveryFacts {
                membership: &membership,
                own: OWN,
                replica: Some(NodeId(5)),
                offered: Some(LATER),
                followed,
                is_quorate,
            };
            course(None, &seen)
        };
        assert_eq!(
            seen(None, LATER.index, false),
            Some(RecoveryAction::Follow(LATER))
        );
        assert_eq!(seen(None, LATER.index, true), None);
        assert_eq!(seen(None, 0, false), None);
        assert_eq!(seen(Some(LATER), LATER.index, false), None);
    }

    #[test]
    fn a_request_is_carried_out_once_and_withdrawn_if_the_quorum_returns_before() {
        let quorate = |seen: &mut RecoveryFacts<'_>| seen.is_quorate = true;
        let (done, begun) = (member(Some(LATER), None), member(None, Some(NodeId(5))));
        assert_eq!(after(&done, OWN, |_| {}), None);
        assert_eq!(after(&done, OWN, quorate), None);
        assert_eq!(after(&begun, OWN, |_| {}), None);
        assert_eq!(after(&begun, OTHER, |_| {}), Some(RecoveryAction::Stay));
        let withdrawn = after(&begun, OWN, quorate).unwrap();
        assert_eq!(withdrawn, RecoveryAction::Withdraw);
        let mut before = begun;
        withdrawn.note(&mut before);
        assert_eq!(before, member(None, None));
        assert_eq!(after(&before, OWN, quorate), Some(RecoveryAction::Withdraw));
    }
}
