//! The state of this cluster's grants: whether the ledger has them, and which guests' workloads run
//! under each grant.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use hanse_core::{
    command::Command,
    grant::{Grant, covering_grant},
    id::{OwnerName, WorkloadKey},
    per_host::changed_keys,
    slice::{AssignedPlacement, Slice},
    workload::GroupKind,
};
use hanse_crds::policy::WholePolicy;
use imbl::OrdMap;

use super::policy::Published;
use crate::observe::{
    Publication,
    hosting_policy::{NamedGrant, grants_of},
};

/// The workloads that run under each grant, by the grant's name.
pub(super) type Uses = BTreeMap<String, BTreeSet<WorkloadKey>>;

/// The workloads of other owners that run here, by the grants under which they do.
#[derive(Default)]
pub(super) struct Guests {
    named: Vec<NamedGrant>,
    /// The same without their names.
    grants: Vec<Grant>,
    placements: OrdMap<WorkloadKey, Arc<AssignedPlacement>>,
    /// By policy.
    uses: BTreeMap<String, Uses>,
}

impl Guests {
    /// Takes over what is placed in this cluster of `owner`, and `all` its grants. Costs what
    /// changed, as long as the grants stay.
    pub(super) fn update(&mut self, owner: &OwnerName, slice: &Slice, all: &[NamedGrant]) {
        if self.named != all {
            *self = Self {
                named: all.to_vec(),
                grants: all.iter().map(|named| named.grant.clone()).collect(),
                ..Self::default()
            };
            for NamedGrant { policy, name, .. } in all {
                let of_policy = self.uses.entry(policy.clone()).or_default();
                of_policy.entry(name.clone()).or_default();
            }
        }
        let before = std::mem::replace(&mut self.placements, slice.placements.clone());
        for key in changed_keys(&before, &slice.placements).filter(|key| key.owner != *owner) {
            for used in self.uses.values_mut().flat_map(Uses::values_mut) {
                used.remove(key);
            }
            let placement = slice.placements.get(key);
            if let Some(used) = placement.and_then(|placement| self.used(key, placement)) {
                used.insert(key.clone());
            }
        }
    }

    /// The workloads under the grant that covers this one.
    fn used(
        &mut self,
        key: &WorkloadKey,
        placement: &AssignedPlacement,
    ) -> Option<&mut BTreeSet<WorkloadKey>> {
        let (place, _) = covering_grant(&self.grants, key, &kinds_of(placement)).ok()?;
        let NamedGrant { policy, name, .. } = &self.named[place];
        self.uses.get_mut(policy)?.get_mut(name)
    }

    /// Returns the workloads that run under each grant of `policy`.
    pub(super) fn under(&self, policy: &str) -> Option<&Uses> {
        self.uses.get(policy)
    }
}

fn kinds_of(placement: &AssignedPlacement) -> BTreeSet<GroupKind> {
    match placement.proof.read() {
        Ok(Command::PutWorkload { spec, .. }) => spec.kinds(),
        Ok(_) | Err(_) => BTreeSet::new(),
    }
}

/// Whether the ledger has the grants of this cluster, for the status of `policy`, one of the
/// policies they are from.
pub(super) fn published(
    publication: &Publication,
    policy: &WholePolicy,
    all: &[NamedGrant],
) -> Published {
    if let Err(error) = grants_of(policy) {
        return Published::Unreadable(error.to_string());
    }
    let same = |grants: &[Grant]| {
        let mut pairs = grants.iter().zip(all);
        grants.len() == all.len() && pairs.all(|(told, named)| is_told(&named.grant, told))
    };
    match publication {
        Publication::Published(grants) if same(grants) => Published::Yes,
        Publication::Rejected(grants, why) if same(grants) => Published::Rejected(why.clone()),
        Publication::Published(_) | Publication::Rejected(..) | Publication::Pending => {
            Published::NotYet
        }
    }
}

/// Whether `told` is the `written` grant. Their kept names differ while a guest still runs under
/// its former name.
fn is_told(written: &Grant, told: &Grant) -> bool {
    let with_names_of = |grant: &Grant, other: &Grant| {
        let mut whole = grant.clone();
        for (_, namespace) in other.kept_names() {
            whole.keep_name(&namespace);
        }
        whole
    };
    with_names_of(told, written) == with_names_of(written, told)
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        command::SignedCommand,
        grant::{GrantedNamespaces, Grantee, GuestLimits, PodSecurity},
        id::{Epoch, FederationId, Generation, PrivateKey},
        workload::{Mode, PlacementRules, Share, WorkloadSpec},
    };
    use serde_json::json;

    use super::*;
    use hanse_operator_member::fixture::slice;

    fn grant(name: &str, owner: &str, kind: &str) -> NamedGrant {
        let kind = GroupKind {
            group: String::new(),
            kind: kind.to_owned(),
        };
        NamedGrant {
            policy: "guests".to_owned(),
            name: name.to_owned(),
            grant: Grant {
                grantee: Grantee::Owner(owner.parse().unwrap()),
                namespaces: GrantedNamespaces::Any,
                kinds: [kind].into(),
                host_namespace: None,
                pod_security: PodSecurity::Restricted,
                limits: GuestLimits::default(),
            },
        }
    }

    /// A workload with one object of this kind.
    fn placement(key: &str, kind: &str) -> (WorkloadKey, Arc<AssignedPlacement>) {
        let key: WorkloadKey = key.parse().unwrap();
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "web"}});
        let rules = PlacementRules::new(Mode::Divided);
        let spec = WorkloadSpec::new(vec![object], rules, &key.namespace).unwrap();
        let command = Command::PutWorkload {
            key: key.clone(),
            base: Generation(0),
            spec,
        };
        let signer = PrivateKey::from_seed(&[1; 32]);
        let proof = SignedCommand::sign(&FederationId([0; 16]), &signer, 1, &command);
        let placement = AssignedPlacement {
            share: Share::default(),
            epoch: Epoch(7),
            prepared: false,
            role: None,
            orders: hanse_core::data::Orders::default(),
            generation: Generation(3),
            proof: Arc::new(proof),
            home: "beta-1".parse().unwrap(),
            completed: BTreeMap::new(),
            failed: BTreeMap::new(),
            rollout: None,
            restarts: None,
        };
        (key, Arc::new(placement))
    }

    #[test]
    fn who_runs_under_a_grant_follows_what_is_placed_and_what_is_granted() {
        let (own, mut slice) = ("acme".parse().unwrap(), slice("acme", "acme-1", 1));
        let (maps, secrets) = (
            grant("maps", "beta", "ConfigMap"),
            grant("secrets", "beta", "Secret"),
        );
        let mut guests = Guests::default();
        let mut under = |slice: &Slice, all: &[&NamedGrant]| {
            let all: Vec<_> = all.iter().copied().cloned().collect();
            guests.update(&own, slice, &all);
            let uses = guests.under("guests").into_iter().flatten();
            let words = uses.map(|(name, used)| {
                let used: Vec<_> = used.iter().map(ToString::to_string).collect();
                format!("{name}: {}", used.join(" "))
            });
            words.collect::<Vec<_>>().join(", ")
        };
        slice.placements = [
            placement("acme/shop/own", "ConfigMap"),
            placement("beta/shop/a", "ConfigMap"),
            placement("beta/shop/b", "Secret"),
            placement("gamma/shop/c", "ConfigMap"),
        ]
        .into_iter()
        .collect();
        assert_eq!(under(&slice, &[&maps]), "maps: beta/shop/a");
        let both = [&maps, &secrets];
        assert_eq!(
            under(&slice, &both),
            "maps: beta/shop/a, secrets: beta/shop/b"
        );
        let (key, other) = placement("beta/shop/a", "Secret");
        slice.placements.insert(key, other);
        assert_eq!(
            under(&slice, &both),
            "maps: , secrets: beta/shop/a beta/shop/b"
        );
        let key: WorkloadKey = "beta/shop/b".parse().unwrap();
        slice.placements.remove(&key);
        assert_eq!(under(&slice, &both), "maps: , secrets: beta/shop/a");
        assert_eq!(under(&slice, &[]), "");
    }
}
