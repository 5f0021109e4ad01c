//! Values for the tests of all crates of the operator. No program calls this module, so the linker
//! drops it.

#![allow(clippy::unwrap_used, reason = "only tests call this module")]

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use hanse_core::{
    command::{Attributes, Command, SignedCommand},
    id::{Digest, Epoch, FederationId, Generation, MemberName, NodeId, PrivateKey},
    known_owners::KnownOwners,
    level::Level,
    schedule::Diagnosis,
    slice::{FederationView, HostStanding, MemberView, OwnedWorkload, Slice},
    state::{Lease, Seat},
    timings::Timings,
    workload::{Mode, PlacementRules, WorkloadSpec},
};
use imbl::OrdMap;
use serde_json::json;

use crate::identity::Membership;

/// A federation of one member at `index`; its key is that of seed 1.
pub fn slice(owner: &str, member: &str, index: u64) -> Slice {
    let view = MemberView {
        zones: hanse_core::zone::Zones::default(),
        gateway: None,
        vouched: false,
        is_witness: false,
        rescue_until_ms: None,
        owner: owner.parse().unwrap(),
        key: PrivateKey::from_seed(&[1; 32]).public(),
        attributes: Attributes::default(),
        version: String::new(),
        memory: 0,
        level: Level::FIRST,
        lease: Lease::Held { epoch: Epoch(2) },
        seat: Some(Seat {
            node: NodeId(1),
            address: format!("{member}.example:7443"),
        }),
        placements: 0,
    };
    Slice {
        names: OrdMap::new(),
        peers: OrdMap::new(),
        old_records: OrdMap::new(),
        exports: OrdMap::new(),
        federation: FederationView {
            id: FederationId([1; 16]),
            index,
            head: Digest([3; 32]),
            term: 4,
            level: Level::FIRST,
            succession: None,
            leader: member.parse().unwrap(),
            voters: BTreeSet::from([member.parse().unwrap()]),
            timings: Timings::default(),
            silent_voters: BTreeSet::new(),
            drilled: u64::MAX,
            motions: Vec::new(),
            readers_changed: 0,
        },
        members: [(member.parse().unwrap(), view)].into_iter().collect(),
        heard: OrdMap::new(),
        placements: OrdMap::new(),
        removals: OrdMap::new(),
        workloads: OrdMap::new(),
        findings: OrdMap::new(),
    }
}

/// The command that puts a workload, as `acme-1` signs it.
pub fn signed(key: &str, spec: &WorkloadSpec) -> Arc<SignedCommand> {
    let command = Command::PutWorkload {
        key: key.parse().unwrap(),
        base: Generation(0),
        spec: spec.clone(),
    };
    let own = PrivateKey::from_seed(&[1; 32]);
    Arc::new(SignedCommand::sign(
        &FederationId([1; 16]),
        &own,
        1,
        &command,
    ))
}

/// A workload of six replicas of home `acme-1`, in namespace `shop`, divided over `hosts`.
pub fn owned(hosts: BTreeMap<MemberName, HostStanding>) -> OwnedWorkload {
    let manifest =
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
    let placement = PlacementRules {
        replicas: Some(6),
        ..PlacementRules::new(Mode::Divided)
    };
    let spec = WorkloadSpec::new(vec![manifest], placement, &"shop".parse().unwrap()).unwrap();
    OwnedWorkload {
        proof: signed("acme/shop/web", &spec),
        spec: Arc::new(spec),
        generation: Generation(5),
        home: "acme-1".parse().unwrap(),
        born: Generation(1),
        removed: false,
        hosts: hosts.into_iter().collect(),
        diagnosis: Diagnosis::default(),
        shortage: None,
        lineage: None,
        rollout: None,
        drill: None,
        records: None,
        tenure: None,
        name_reports: BTreeMap::new(),
    }
}

impl Membership {
    /// A member that knows nobody.
    #[doc(hidden)]
    pub fn example() -> Self {
        Self {
            federation: FederationId([7; 16]),
            name: "acme-1".parse().unwrap(),
            owner: "acme".parse().unwrap(),
            cluster: None,
            founding: false,
            timings: Timings::default(),
            voters: BTreeSet::new(),
            owners: KnownOwners::default(),
            succession: None,
            heir: None,
            begun: None,
        }
    }
}
