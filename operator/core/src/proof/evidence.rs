//! The report for an auditor: the members that hold any part of a workload, signed by a majority of
//! the voters.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    id::{Digest, Generation, MemberName, OwnerName, WorkloadKey},
    jurisdiction::objection,
    selector::Labelled,
    state::{Member, MemberAttestation, State, Workload},
};

/// The ledger's knowledge of where one workload is. Voters sign the hash of its JSON, so a new
/// field must be left out at its default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Evidence {
    /// The workload.
    pub workload: WorkloadKey,
    /// The entry of its last edit.
    pub generation: Generation,
    /// Its `placement.domicile`.
    pub domicile: BTreeSet<String>,
    /// The labels of its `placement.require`.
    pub required: Labelled,
    /// The members that hold a part of it.
    pub members: BTreeMap<MemberName, Holder>,
    /// The facts that an auditor should look at.
    pub findings: Vec<String>,
}

/// A member that holds a part of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Holder {
    /// Its parts of the workload.
    pub holds: BTreeSet<Part>,
    /// Its owner.
    pub owner: OwnerName,
    /// Its jurisdiction, by its own word.
    pub jurisdiction: String,
    /// Its provider, likewise.
    pub provider: String,
    /// Its region, likewise.
    pub region: String,
    /// Its attested labels.
    pub attested: BTreeMap<String, String>,
    /// The attestations behind these labels, expired attestations included.
    pub attestations: Vec<MemberAttestation>,
}

/// A part of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Part {
    /// A placement.
    Pods,
    /// Its objects without pods.
    Standby,
    /// Its data, or a copy of it.
    Data,
    /// Objects whose removal is not confirmed.
    PendingRemoval,
    /// The key to its Secrets.
    SecretKey,
    /// Its manifests, which each replica of the ledger has.
    Manifests,
}

impl Evidence {
    /// The evidence about a workload; `None` if the ledger does not have the workload.
    #[must_use]
    pub fn of(state: &State, key: &WorkloadKey) -> Option<Self> {
        let workload = state.workloads.get(key)?;
        let rules = &workload.newest().placement;
        let mut evidence = Self {
            workload: key.clone(),
            generation: workload.generation,
            domicile: rules.domicile.clone(),
            required: Labelled {
                match_labels: rules.match_labels.clone(),
                match_expressions: rules.match_expressions.clone(),
            },
            members: BTreeMap::new(),
            findings: Vec::new(),
        };
        if rules.owners.only().is_none() {
            let finding = "`placement.owners` lets every owner of the federation host it";
            evidence.findings.push(finding.to_owned());
        }
        for (name, member) in state.members.iter() {
            let holds = parts_in(state, key, workload, name, member);
            if holds.is_empty() {
                continue;
            }
            if holds.iter().any(|part| *part != Part::Manifests) {
                let faults = evidence.faults_of(name, member);
                evidence.findings.extend(faults);
            }
            let holder = Holder {
                holds,
                owner: member.owner.clone(),
                jurisdiction: member.attributes.jurisdiction.clone(),
                provider: member.attributes.provider.clone(),
                region: member.attributes.region.clone(),
                attested: member.trust.attested.valid.labels.clone(),
                attestations: state.attestations_of(member),
            };
            evidence.members.insert(name.clone(), holder);
        }
        Some(evidence)
    }

    fn faults_of(&self, name: &MemberName, member: &Member) -> Vec<String> {
        let mut faults = Vec::new();
        if objection(&self.domicile, &member.attributes.jurisdiction).is_some() {
            faults.push(format!("{name} is outside the domicile"));
        }
        if !self.required.accepts(|key| member.label(name, key)) {
            faults.push(format!("{name} lacks a label of `placement.require`"));
        }
        if member.owner != self.workload.owner && member.trust.attested.valid.is_barred {
            faults.push(format!("{name} does not match `guestHosts` of the rules"));
        }
        faults
    }

    /// The hash that voters sign.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(serde_json::to_vec(self).unwrap_or_default()).into())
    }
}

fn parts_in(
    state: &State,
    key: &WorkloadKey,
    workload: &Workload,
    name: &MemberName,
    member: &Member,
) -> BTreeSet<Part> {
    let is_placed = state.placements.get(key, name).is_some();
    let is_standby = state.prepared.get(key, name).is_some();
    let has_data = match &workload.lineage {
        Some(lineage) => {
            is_placed || is_standby || lineage.source == *name || lineage.diverged.contains(name)
        }
        None => is_placed && workload.spec.has_claims(),
    };
    let mut circles = [&workload.spec, workload.newest()]
        .into_iter()
        .filter_map(|spec| spec.sealed.as_ref());
    let parts = [
        (Part::Pods, is_placed),
        (Part::Standby, is_standby),
        (Part::Data, has_data),
        (
            Part::PendingRemoval,
            state.removals.get(key, name).is_some(),
        ),
        (
            Part::SecretKey,
            circles.any(|sealed| member.trust.circles.contains(&sealed.circle)),
        ),
        // A member with a seat may have a replica before it votes.
        (Part::Manifests, member.seat.is_some()),
    ];
    let held = parts.into_iter().filter(|(_, is_held)| *is_held);
    held.map(|(part, _)| part).collect()
}
