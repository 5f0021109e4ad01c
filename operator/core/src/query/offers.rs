//! The answers about terms: the members that would host a team, and the rules, attestations and
//! quotas that concern an owner.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    attestation::Rules,
    capacity::Capacities,
    command::Scheduling,
    id::{MemberName, Namespace, OwnerName},
    price::Prices,
    state::{Ballot, Member, MemberAttestation, QuotaUse, State},
    usage::Team,
};

/// The most members in one answer, which has to fit into an object of the API server.
const MAX_MEMBERS: usize = 500;

/// The terms on which a member hosts a team.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Offer {
    /// The member.
    pub member: MemberName,
    /// Its owner.
    pub owner: OwnerName,
    /// Its provider.
    pub provider: String,
    /// Its region.
    pub region: String,
    /// Its jurisdiction.
    pub jurisdiction: String,
    /// The attested labels that count for a placement.
    pub attested: BTreeMap<String, String>,
    /// Its hourly prices, in millionths of the currency.
    pub prices: Prices,
    /// The granted kinds; `None` in a member of the team's owner.
    pub kinds: Option<BTreeSet<String>>,
    /// The quota of its first grant for the team.
    pub quota: BTreeMap<String, String>,
    /// Its free GPUs and other devices; `None` if it does not measure its nodes.
    pub free_devices: Option<BTreeMap<String, u64>>,
}

/// The members that would take a new workload of a team, the first 500 by name.
pub(crate) fn offers(state: &State, capacities: &Capacities, team: &Team) -> Vec<Offer> {
    let members = state.members.iter();
    let offers = members.filter_map(|(name, member)| offer(name, member, capacities, team));
    offers.take(MAX_MEMBERS).collect()
}

fn offer(
    name: &MemberName,
    member: &Member,
    capacities: &Capacities,
    team: &Team,
) -> Option<Offer> {
    let (about, attested) = (&member.attributes, &member.trust.attested.lasting);
    let is_own = member.owner == team.owner;
    let key = team.first_key()?;
    let grants = member.grants.iter();
    let grants: Vec<_> = grants
        .filter(|grant| !is_own && grant.is_about(&key))
        .collect();
    let is_open =
        member.lease.is_held() && !member.is_witness() && about.scheduling == Scheduling::Enabled;
    if !is_open || !is_own && (grants.is_empty() || attested.is_barred) {
        return None;
    }
    let measured = capacities.get(name).filter(|capacity| !capacity.elastic);
    let free_devices = measured.map(|capacity| {
        let mut free: BTreeMap<String, u64> = BTreeMap::new();
        for shape in &capacity.shapes {
            for (device, amount) in shape.free.iter().filter(|(name, _)| name.contains('/')) {
                let sum = free.entry(device.to_owned()).or_default();
                *sum = sum.saturating_add((amount / 1_000).saturating_mul(shape.nodes.into()));
            }
        }
        free
    });
    let kinds = grants.iter().flat_map(|grant| grant.object_kinds());
    Some(Offer {
        member: name.clone(),
        owner: member.owner.clone(),
        provider: about.provider.clone(),
        region: about.region.clone(),
        jurisdiction: about.jurisdiction.clone(),
        attested: attested.labels.clone(),
        prices: about.prices.clone(),
        kinds: (!is_own).then(|| kinds.map(ToString::to_string).collect()),
        quota: grants
            .first()
            .map_or_default(|grant| grant.limits.quota.clone()),
        free_devices,
    })
}

/// The rules, attestations and quotas, as one member may see them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Overview {
    /// The rules in force.
    pub rules: Option<Rules>,
    /// The revisions without a majority.
    pub ballots: Vec<Ballot>,
    /// The owners whose clusters have different content under one revision.
    pub abstaining: BTreeSet<OwnerName>,
    /// The vote of the asking member.
    pub own_vote: Option<Rules>,
    /// Whether its owner has a voter.
    pub may_vote: bool,
    /// The attestations of the asking member, or of the first 500 members that have any.
    pub attestations: BTreeMap<MemberName, Vec<MemberAttestation>>,
    /// The quotas of its owner.
    pub quotas: BTreeMap<Namespace, QuotaUse>,
}

impl Overview {
    pub(crate) fn of(
        state: &State,
        asker: &MemberName,
        owner: &OwnerName,
        has_all_members: bool,
    ) -> Self {
        let votes = state.owners_votes().into_iter();
        let members = state.members.iter();
        let attestations = members
            .filter(|(name, member)| {
                *name == asker || has_all_members && !member.lease.is_revoked()
            })
            .map(|(name, member)| (name.clone(), state.attestations_of(member)))
            .filter(|(_, attestations)| !attestations.is_empty());
        let teams = state.standards.quotas.keys();
        let quotas = teams
            .filter(|team| team.owner == *owner)
            .filter_map(|team| Some((team.namespace.clone(), state.quota_use(team)?)));
        Self {
            rules: state.standards.rules.as_deref().cloned(),
            ballots: state.ballots(),
            abstaining: votes
                .filter(|(_, vote)| vote.is_none())
                .map(|(owner, _)| owner.clone())
                .collect(),
            own_vote: state
                .standards
                .votes
                .get(asker)
                .map(|rules| Rules::clone(rules)),
            may_vote: state.is_voting(owner),
            attestations: attestations.take(MAX_MEMBERS).collect(),
            quotas: quotas.collect(),
        }
    }
}
