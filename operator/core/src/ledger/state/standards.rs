//! The federation's rules, the attestations of members, and the ticks by which attestations expire.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{
    Member, Rejection, State,
    accounts::Account,
    rows::{Attestations, Effect},
};
use crate::{
    attestation::{Attested, LABEL_PREFIX, Rules},
    certificate::{Attestation, is_majority, signers},
    command::tick_message,
    id::{Generation, MemberName, OwnerName},
    usage::{Amounts, Team},
};

/// Workloads leave a member this long before its label expires. Afterwards a primary would lack the
/// key to hand its data over.
const LEAVE_BEFORE_MS: u64 = 24 * 3_600_000;

/// How far an issuer's clock may be ahead of the leader's.
const MAX_AHEAD_MS: u64 = 5 * 60_000;

/// The most members of one owner with an open vote. One cluster is enough, and a repository may
/// sync several.
const MAX_VOTES: usize = 16;

/// The claims that count only while they equal the member's own field.
const OWN_FIELDS: [&str; 3] = ["jurisdiction", "provider", "region"];

/// The tables of rules, quotas and usage.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Standards {
    pub(crate) rules: Option<Arc<Rules>>,
    /// The votes for higher revisions.
    pub(crate) votes: OrdMap<MemberName, Arc<Rules>>,
    /// The time of the last tick, in milliseconds since 1970.
    pub(crate) tick_ms: u64,
    /// The time of the next tick that would change anything.
    pub(crate) deadline_ms: Option<u64>,
    /// The limits of each team, by the member that has published them.
    pub(crate) quotas: OrdMap<Team, BTreeMap<MemberName, Amounts>>,
    /// The guests' accounts in each host.
    pub(crate) accounts: OrdMap<MemberName, OrdMap<Team, Arc<Account>>>,
}

impl Standards {
    /// Whether a tick at this time would let anything expire.
    #[must_use]
    pub fn is_tick_due(&self, now_ms: u64) -> bool {
        self.deadline_ms.is_some_and(|deadline| deadline <= now_ms)
    }
}

/// A revision of the rules that has no majority yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ballot {
    /// Its number. Two ballots with different content may have the same number.
    pub revision: u32,
    /// The owners that support it.
    pub supporters: BTreeSet<OwnerName>,
}

/// The newest attestation of a trusted issuer about a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct MemberAttestation {
    /// The issuer's name in the rules.
    pub issuer: String,
    /// Its content.
    pub attested: Attested,
}

impl State {
    pub(super) fn support_rules(
        &mut self,
        index: u64,
        issuer: &MemberName,
        rules: Option<Rules>,
    ) -> Result<(), Rejection> {
        let in_force = self.standards.rules.as_deref();
        let Some(rules) = rules.filter(|rules| Some(rules) != in_force) else {
            self.standards.votes.remove(issuer);
            self.count_votes(index);
            return Ok(());
        };
        rules.check().map_err(Rejection::invalid)?;
        let revision = in_force.map_or(0, |rules| rules.revision);
        if rules.revision <= revision {
            return Err(Rejection::invalid(format!(
                "`revision` must be above {revision}, which is in force"
            )));
        }
        let owner_of = |name: &MemberName| self.members.get(name).map(|row| &row.owner);
        let others = self.standards.votes.keys().filter(|name| *name != issuer);
        if others
            .filter(|name| owner_of(name) == owner_of(issuer))
            .count()
            >= MAX_VOTES
        {
            return Err(Rejection::TooMany {
                what: "FederationRules of one owner with an open vote".into(),
                most: MAX_VOTES,
            });
        }
        self.standards.votes.insert(issuer.clone(), rules.into());
        self.count_votes(index);
        Ok(())
    }

    /// Each owner's highest revision. `None` if its clusters have different content under that
    /// number.
    pub(crate) fn owners_votes(&self) -> BTreeMap<&OwnerName, Option<&Arc<Rules>>> {
        let mut highest: BTreeMap<_, (&Arc<Rules>, bool)> = BTreeMap::new();
        for (name, rules) in &self.standards.votes {
            let Some(member) = self.members.get(name) else {
                continue;
            };
            let (known, agrees) = highest.entry(&member.owner).or_insert((rules, true));
            if rules.revision > known.revision {
                (*known, *agrees) = (rules, true);
            } else if rules.revision == known.revision && rules != *known {
                *agrees = false;
            }
        }
        let votes = highest.into_iter();
        votes
            .map(|(owner, (rules, agrees))| (owner, agrees.then_some(rules)))
            .collect()
    }

    /// The supporters of each proposal, the lowest revision first.
    fn proposals(&self) -> BTreeMap<&Arc<Rules>, BTreeSet<OwnerName>> {
        let mut proposals: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (owner, rules) in self.owners_votes() {
            if let Some(rules) = rules {
                proposals.entry(rules).or_default().insert(owner.clone());
            }
        }
        proposals
    }

    pub(crate) fn ballots(&self) -> Vec<Ballot> {
        let ballot = |(rules, supporters): (&Arc<Rules>, _)| Ballot {
            revision: rules.revision,
            supporters,
        };
        self.proposals().into_iter().map(ballot).collect()
    }

    fn count_votes(&mut self, index: u64) {
        let passed = self
            .proposals()
            .into_iter()
            .find(|(_, supporters)| self.are_most_owners(supporters))
            .map(|(rules, _)| rules.clone());
        let Some(rules) = passed else { return };
        let votes = std::mem::take(&mut self.standards.votes).into_iter();
        self.standards.votes = votes
            .filter(|(_, vote)| vote.revision > rules.revision)
            .collect();
        self.standards.rules = Some(rules);
        self.apply_rules(index);
    }

    pub(super) fn take_attestation(&mut self, index: u64, text: &str) -> Result<(), Rejection> {
        let (Some(federation), Some(rules)) = (&self.federation, &self.standards.rules) else {
            return Err(Rejection::invalid(
                "no rules are in force: most owners must apply FederationRules that name the issuer",
            ));
        };
        let (issuer, name, attested) =
            Attested::open(text, federation, rules).map_err(Rejection::invalid)?;
        let member = self.members.get(&name).ok_or_else(|| Rejection::NotFound {
            what: format!("member '{name}'"),
        })?;
        let known = member.trust.attested.by_issuer.get(&issuer);
        if known == Some(&attested) {
            return Ok(());
        }
        let now_ms = self.time_ms.max(self.standards.tick_ms);
        let fault = if known.is_some_and(|known| known.issued_ms >= attested.issued_ms) {
            Some("the ledger has an attestation of this issuer and member that is at least as new")
        } else if attested.issued_ms > now_ms.saturating_add(MAX_AHEAD_MS) {
            Some("`issuedAt` is in the future")
        } else if attested.not_after_ms <= now_ms && !attested.claims.is_empty() {
            Some("the attestation has expired")
        } else {
            None
        };
        if let Some(fault) = fault {
            return Err(Rejection::invalid(format!(
                "{fault}: ask the issuer for a new attestation"
            )));
        }
        let attestations = Arc::make_mut(&mut self.member_mut(&name)?.trust.attested);
        attestations.by_issuer.insert(issuer, attested);
        self.apply_rules_to(index, &name);
        self.find_deadline();
        Ok(())
    }

    pub(super) fn tick(
        &mut self,
        index: u64,
        time_ms: u64,
        signatures: &[Attestation],
    ) -> Result<(), Rejection> {
        let message = self
            .federation
            .map(|federation| tick_message(&federation, time_ms));
        let signers = signers(signatures, &message.unwrap_or_default());
        if !is_majority(&signers, &self.voter_keys()) {
            return Err(Rejection::invalid("most voters must sign the time"));
        }
        self.standards.tick_ms = self.standards.tick_ms.max(time_ms);
        self.drop_old_months();
        self.apply_rules(index);
        Ok(())
    }

    fn apply_rules(&mut self, index: u64) {
        for name in self.members.clone().keys() {
            self.apply_rules_to(index, name);
        }
        self.find_deadline();
    }

    /// Derives a member's attested labels, and whether it may host guests.
    pub(super) fn apply_rules_to(&mut self, index: u64, name: &MemberName) {
        let (Some(rules), Some(member)) = (&self.standards.rules, self.members.get(name)) else {
            return;
        };
        let tick_ms = self.standards.tick_ms;
        let labels = labels_at(member, name, rules, tick_ms);
        let mut lasting = labels_at(member, name, rules, tick_ms.saturating_add(LEAVE_BEFORE_MS));
        lasting.retain(|key, _| labels.contains_key(key));
        let valid = effect_of(labels, member, name, rules);
        let mut lasting = effect_of(lasting, member, name, rules);
        lasting.is_barred |= valid.is_barred;
        let known = &member.trust.attested;
        if (&known.valid, &known.lasting) != (&valid, &lasting)
            && let Some(member) = self.members.get_mut(name)
        {
            let attested = Arc::make_mut(&mut member.trust.attested);
            (attested.valid, attested.lasting) = (valid, lasting);
            member.generation = Generation(index);
        }
    }

    pub(super) fn find_deadline(&mut self) {
        let members = self.members.values();
        let attestations = members.flat_map(|member| member.trust.attested.by_issuer.values());
        let ends = attestations
            .filter(|attested| !attested.claims.is_empty())
            .map(|attested| attested.not_after_ms);
        let deadlines = ends
            .flat_map(|end_ms| [end_ms.saturating_sub(LEAVE_BEFORE_MS), end_ms])
            .chain(self.end_of_oldest_month());
        let tick_ms = self.standards.tick_ms;
        self.standards.deadline_ms = deadlines.filter(|deadline| *deadline > tick_ms).min();
    }

    /// The attestations of a member by the issuers of the rules in force.
    pub(crate) fn attestations_of(&self, member: &Member) -> Vec<MemberAttestation> {
        let Attestations { by_issuer, .. } = &*member.trust.attested;
        let named = by_issuer.iter().filter_map(|(key, attested)| {
            let (issuer, _) = self.standards.rules.as_ref()?.issuer_of(key)?;
            Some(MemberAttestation {
                issuer: issuer.clone(),
                attested: attested.clone(),
            })
        });
        named.collect()
    }
}

/// The attested labels at a time. Two issuers that disagree cancel a label.
fn labels_at(
    member: &Member,
    name: &MemberName,
    rules: &Rules,
    time_ms: u64,
) -> BTreeMap<String, String> {
    let mut values: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (key, attested) in &member.trust.attested.by_issuer {
        let Some((_, issuer)) = rules.issuer_of(key) else {
            continue;
        };
        for (claim, value) in &attested.claims {
            if attested.not_after_ms > time_ms && issuer.claims.contains(claim) {
                values.entry(claim).or_default().insert(value);
            }
        }
    }
    let labels = values.into_iter().filter_map(|(claim, values)| {
        let value = *values.first().filter(|_| values.len() == 1)?;
        let field = format!("hanse.dev/{claim}");
        let own = member.attributes.label((name, &member.owner), &field);
        let counts = !OWN_FIELDS.contains(&claim) || own == Some(value);
        counts.then(|| (format!("{LABEL_PREFIX}{claim}"), value.to_owned()))
    });
    labels.collect()
}

fn effect_of(
    labels: BTreeMap<String, String>,
    member: &Member,
    name: &MemberName,
    rules: &Rules,
) -> Effect {
    let mut effect = Effect {
        labels,
        is_barred: false,
    };
    let may_host = rules
        .guest_hosts
        .accepts(|key| member.label_with(&effect, name, key));
    effect.is_barred = !may_host;
    effect
}
