//! Filters: the members that may not host a workload, each with the first reason against it.

use std::collections::BTreeSet;

use super::{
    condition::{CelSubjects, Condition},
    diagnosis::Exclusion,
    needs::Needs,
};
use crate::{
    attestation::LABEL_PREFIX,
    command::Scheduling,
    data::assigns_users,
    grant::{Consent, Refusal, consent},
    id::{MemberName, WorkloadKey},
    jurisdiction::objection,
    level::Level,
    rights,
    selector::{Effect, Taint},
    state::{Lease, Member},
    workload::Sealed,
};

/// One workload and one member, as the filters see them.
pub(crate) struct FilterInput<'a> {
    pub(crate) key: &'a WorkloadKey,
    pub(crate) needs: &'a Needs,
    /// The compiled CEL expression of `needs`.
    pub(crate) condition: Option<&'a Condition>,
    /// The cache of members as CEL values.
    pub(crate) subjects: &'a CelSubjects,
    pub(crate) name: &'a MemberName,
    pub(crate) member: &'a Member,
    /// Set if the member hosts the workload already.
    pub(crate) placed: Option<HostedShare>,
    /// Whether the member still has to remove an earlier workload of this name.
    pub(crate) owes: bool,
}

/// The state of a share that a member hosts.
#[derive(Clone, Copy)]
pub(crate) struct HostedShare {
    /// Whether the member has refused it for so long that it should leave.
    pub(crate) is_refused: bool,
    /// Whether it may leave the member at once, should that be drained.
    pub(crate) may_leave_drained: bool,
    /// Whether it waits for the member, should that be lost.
    pub(crate) is_awaited: bool,
}

impl FilterInput<'_> {
    fn label(&self, key: &str) -> Option<&str> {
        self.member.lasting_label(self.name, key)
    }
}

/// The reason against a member that is drained.
pub(crate) const DRAINED: &str = "Drained";

type Filter = fn(&FilterInput<'_>) -> Option<Exclusion>;

/// The chain is the specification of when a member may host a workload. The most certain reasons
/// come first: a lost member's labels do not matter.
const CHAIN: &[Filter] = &[
    // Revoked: for good.
    not_revoked,
    // It has no cluster.
    not_a_witness,
    // Its lease has ended, so its state is unknown.
    lease_held,
    // It must first remove an earlier workload of this name.
    name_is_free,
    // It is cordoned: running shares stay, unless it is drained.
    not_cordoned,
    // The workload tolerates all its taints. Running shares stay under `NoSchedule`.
    taints_tolerated,
    // The tenant consents to its owner.
    owner_allowed,
    // Its operator knows the workload's level.
    operator_knows,
    // Its owner grants this owner, namespace and all kinds.
    granted,
    // The federation's rules let it host for other owners.
    within_rules,
    // The pods meet the pod security level of a guest namespace. Running pods were admitted.
    pods_admitted,
    // Its API server serves all kinds.
    kinds_served,
    // Its operator has the RBAC rights for all kinds.
    kinds_permitted,
    // It carries the labels asked for.
    labels_match,
    expressions_hold,
    // The workload's CEL expression is true for it.
    meets_condition,
    // It costs no more than the workload may.
    affordable,
    // It is where the law allows the workload to be.
    in_domicile,
    // It can open the Secrets.
    has_key,
];

/// The first objection to the member hosting the workload; `None` if it may.
pub(crate) fn first_objection(input: &FilterInput<'_>) -> Option<Exclusion> {
    CHAIN.iter().find_map(|filter| filter(input))
}

fn not_revoked(input: &FilterInput<'_>) -> Option<Exclusion> {
    match input.member.lease {
        Lease::Revoked { .. } => Some(Exclusion::new("Revoked", "it was revoked")),
        Lease::Held { .. } | Lease::Lost { .. } => None,
    }
}

fn not_a_witness(input: &FilterInput<'_>) -> Option<Exclusion> {
    let exclusion = || Exclusion::new("Witness", "it is a witness, which only votes");
    input.member.is_witness().then(exclusion)
}

fn lease_held(input: &FilterInput<'_>) -> Option<Exclusion> {
    let waits = input.placed.is_some_and(|share| share.is_awaited);
    if input.member.lease.is_held() || waits {
        return None;
    }
    Some(Exclusion::new(
        "LeaseNotHeld",
        "its lease ended: no heartbeat arrived in time",
    ))
}

fn name_is_free(input: &FilterInput<'_>) -> Option<Exclusion> {
    input.owes.then(|| {
        Exclusion::new(
            "StillRemoving",
            "it still removes an earlier workload of this name",
        )
    })
}

fn not_cordoned(input: &FilterInput<'_>) -> Option<Exclusion> {
    match input.member.attributes.scheduling {
        Scheduling::Enabled => None,
        Scheduling::Cordoned if input.placed.is_some() => None,
        Scheduling::Drained if input.placed.is_some_and(|share| !share.may_leave_drained) => None,
        Scheduling::Cordoned => Some(Exclusion::new(
            "Cordoned",
            "its owner cordoned it: set `spec.scheduling` of its Member to 'Enabled'",
        )),
        Scheduling::Drained => Some(Exclusion::new(
            DRAINED,
            "its owner drains it: its workloads move to other members",
        )),
    }
}

fn taints_tolerated(input: &FilterInput<'_>) -> Option<Exclusion> {
    let tolerations = &input.needs.tolerations;
    let mut taints = input.member.attributes.taints.iter();
    let Taint { key, value, effect } = taints.find(|taint| {
        let stays = input.placed.is_some() && taint.effect == Effect::NoSchedule;
        !stays && !tolerations.iter().any(|it| it.tolerates(taint))
    })?;
    let equals = if value.is_empty() { "" } else { "=" };
    Some(Exclusion::new(
        "Tainted",
        &format!("the workload does not tolerate its taint '{key}{equals}{value}:{effect:?}'"),
    ))
}

/// An operator that does not know a part of a specification would run something else.
fn operator_knows(input: &FilterInput<'_>) -> Option<Exclusion> {
    let (needed, known) = (input.needs.level, input.member.level);
    (known < needed).then(|| {
        Exclusion::new(
            "OperatorTooOld",
            &format!(
                "its operator knows level {known}, and the workload uses level {needed}: upgrade it"
            ),
        )
    })
}

/// On which terms its owner hosts the workload.
fn terms(input: &FilterInput<'_>) -> Result<Consent, Refusal> {
    let FilterInput {
        member, key, needs, ..
    } = input;
    consent(&member.owner, &member.grants, key, &needs.kinds)
}

fn granted(input: &FilterInput<'_>) -> Option<Exclusion> {
    let refusal = terms(input).err()?;
    let reason = match refusal {
        Refusal::NoGrant { .. } => "NotGranted",
        Refusal::KindNotGranted { .. } => "KindNotGranted",
    };
    Some(Exclusion::new(reason, &refusal.to_string()))
}

fn within_rules(input: &FilterInput<'_>) -> Option<Exclusion> {
    let FilterInput { needs, member, .. } = input;
    (member.owner != needs.owner && member.trust.attested.lasting.is_barred).then(|| {
        Exclusion::new(
            "AgainstRules",
            "it does not match `guestHosts` of the FederationRules, or its attestation expires within a day",
        )
    })
}

fn pods_admitted(input: &FilterInput<'_>) -> Option<Exclusion> {
    let has_assigned_users = input.member.level >= Level::ASSIGNED_USERS
        && input.member.versions.as_deref().is_some_and(assigns_users);
    let broken = if has_assigned_users {
        &input.needs.broken_with_assigned_users
    } else {
        &input.needs.broken_pod_security
    };
    if input.placed.is_some_and(|share| !share.is_refused) || broken.is_empty() {
        return None;
    }
    let granted = terms(input).ok()?.pod_security?;
    let (_, words) = broken.iter().find(|(level, _)| granted <= *level)?;
    Some(Exclusion::new(
        "PodSecurity",
        &format!(
            "its HostingPolicy grants pod security level '{}', and the workload's pods {words}",
            granted.label()
        ),
    ))
}

/// A running share stays after a kind is no longer served, until its host refuses it: its other
/// objects may be healthy.
fn kinds_served(input: &FilterInput<'_>) -> Option<Exclusion> {
    let served = input.member.kinds.as_ref()?;
    if input.placed.is_some_and(|share| !share.is_refused) {
        return None;
    }
    let versions = input.member.versions.as_ref();
    let objection = input.needs.needed.iter().find_map(|needed| {
        let (kind, version) = (needed.group_kind(), &needed.api_version);
        if !served.contains(&kind) {
            return Some(format!(
                "it does not serve {kind}: its definition is not installed there"
            ));
        }
        let serves = |kinds: &BTreeSet<String>| kinds.contains(&needed.kind);
        let is_served = versions?.get(version).is_some_and(serves);
        (!is_served).then(|| format!("it serves {kind}, but not as '{version}'"))
    });
    Some(Exclusion::new("KindNotServed", &objection?))
}

/// A share stays where the rights were withdrawn: that operator could not remove it either. It
/// moves once the host refuses it.
fn kinds_permitted(input: &FilterInput<'_>) -> Option<Exclusion> {
    let forbidden = input.member.forbidden_kinds.as_ref()?;
    if input.placed.is_some_and(|share| !share.is_refused) {
        return None;
    }
    let message = rights::missing(input.needs.kinds.intersection(forbidden))?;
    Some(Exclusion::new("KindForbidden", &message))
}

fn labels_match(input: &FilterInput<'_>) -> Option<Exclusion> {
    let mut wanted = input.needs.labels.iter();
    let (name, value) = wanted.find(|(name, value)| input.label(name) != Some(value.as_str()))?;
    Some(mismatch(name, &format!("'{name}' is not '{value}'")))
}

fn expressions_hold(input: &FilterInput<'_>) -> Option<Exclusion> {
    let mut expressions = input.needs.expressions.iter();
    let broken = expressions.find(|it| !it.accepts(input.label(&it.key)))?;
    Some(mismatch(&broken.key, &broken.objection()))
}

fn mismatch(key: &str, objection: &str) -> Exclusion {
    if !key.starts_with(LABEL_PREFIX) {
        return Exclusion::new("LabelsDoNotMatch", &format!("its label {objection}"));
    }
    let message = format!(
        "its label {objection}: an issuer in the FederationRules must attest that claim for more than another day"
    );
    Exclusion::new("NotAttested", &message)
}

fn meets_condition(input: &FilterInput<'_>) -> Option<Exclusion> {
    let condition = input.condition?;
    let subject = input.subjects.of(input.name, input.member);
    let objection = condition.objection(&subject)?;
    Some(Exclusion::new("ExpressionNotMet", &objection))
}

fn affordable(input: &FilterInput<'_>) -> Option<Exclusion> {
    let most = input.needs.max_price?;
    match input.needs.price_in(input.member) {
        None => Some(Exclusion::new(
            "PriceNotKnown",
            "its Member has no `spec.prices`, and the workload has a `placement.maxPrice`",
        )),
        Some(price) if price > most => Some(Exclusion::new(
            "TooExpensive",
            &format!(
                "an hour of one replica costs {price} there, more than the {most} of `placement.maxPrice`"
            ),
        )),
        Some(_) => None,
    }
}

fn in_domicile(input: &FilterInput<'_>) -> Option<Exclusion> {
    let jurisdiction = &input.member.attributes.jurisdiction;
    let objection = objection(&input.needs.domicile, jurisdiction)?;
    Some(Exclusion::new("OutsideDomicile", &objection))
}

fn owner_allowed(input: &FilterInput<'_>) -> Option<Exclusion> {
    let FilterInput { needs, member, .. } = input;
    let owner = &member.owner;
    if !needs.owners.allow(&needs.owner, owner) {
        return Some(Exclusion::new(
            "OwnerNotAllowed",
            &format!("its owner '{owner}' is not in `placement.owners`"),
        ));
    }
    if needs.circle.is_none() || !member.trust.unendorsed || needs.owners.trust(&needs.owner, owner)
    {
        return None;
    }
    let message = format!(
        "the workload has Secrets, and owner '{owner}' is not endorsed yet: name it in `placement.owners`, or run `kubectl hanse endorse {owner}`"
    );
    Some(Exclusion::new("NotEndorsed", &message))
}

/// A host keeps its replicas while a new key is on its way.
fn has_key(input: &FilterInput<'_>) -> Option<Exclusion> {
    let circle = input
        .needs
        .circle
        .filter(|it| *it != Sealed::WITHHELD.circle)?;
    let trust = &input.member.trust;
    if trust.circles.contains(&circle)
        || trust.supposed
        || input.placed.is_some_and(|share| !share.is_refused)
    {
        return None;
    }
    Some(Exclusion::new(
        "NoKey",
        "it has no key for the Secrets yet: a cluster of the workload's owner must be up to share it",
    ))
}
