//! Tells the fences of this cluster's pods whether their workloads may run ([`hanse_core::fence`]).

use std::{net::SocketAddr, time::Duration};

use hanse_core::{
    data::Role,
    fence::{
        Extension, FIRST_ANSWER_WITHIN, Gateways, Pass, Question, SignedGateways,
        ask_gateways_below,
    },
    id::{Epoch, PrivateKey, PublicKey, WorkloadKey},
    slice::Slice,
    state::Keep,
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use serde::Deserialize;
use tokio::time::timeout;

use crate::{
    realize::{holds_pods, stored_permit},
    settings::Settings,
    uplink::Uplink,
};

/// The header of an answer that has the [`Extension`], as JSON.
pub(crate) const EXTENSION_HEADER: &str = "hanse-extension";

/// The header of an answer that has the [`SignedGateways`], as JSON.
pub(crate) const GATEWAYS_HEADER: &str = "hanse-gateways";

/// The header of a refusal that ends by itself. It has the milliseconds until the next question.
pub(crate) const WAIT_HEADER: &str = "hanse-wait";

/// The header of an answer that tells the fence to take its pod out of all Services.
pub(crate) const LEAVE_HEADER: &str = "hanse-leave";

/// The port at which the chart's gateway pods answer fences.
const GATEWAY_PORT: u16 = 7444;

/// The most gateway pods that a fence learns of.
const MAX_GATEWAY_PODS: usize = 16;

/// A fence waits one second for its answer.
const READ_WITHIN: Duration = Duration::from_millis(800);

const NO_PLACE: &str = "this workload has no place in this member";
const NO_LEASE: &str = "this operator does not hold the lease of its member";

/// The state from which a fence is answered. Every operator of the member can answer, because each
/// operator holds the member's lease.
#[derive(Clone)]
pub struct Passes {
    key: PrivateKey,
    uplink: Uplink,
    inventories: Option<Api<ConfigMap>>,
    /// `HOST:PORT` of the headless Service of this member's gateway.
    gateway: Option<String>,
}

/// The fence that asks. A fence of an earlier release gives no name, and gets no extension.
#[doc(hidden)]
#[derive(Deserialize)]
pub struct Asker {
    pub fence: Option<String>,
    /// The epoch of its extension.
    #[serde(default)]
    pub epoch: u64,
    /// Whether the pass would start the containers of an application.
    #[serde(default)]
    pub starts: bool,
}

/// Why an application's pod may exist here, but not start.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Awaited {
    /// This member is a follower.
    Placement,
    /// The acting operator waits for the end of its promises, for its movers, or for the promotion
    /// of its database.
    Release,
}

impl Awaited {
    /// A mover needs about a second for its new role, so a pod loses no time by hearing of the
    /// placement that late.
    pub(crate) fn retry_ms(self) -> &'static str {
        match self {
            Self::Placement => "600",
            Self::Release => "150",
        }
    }

    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::Placement => "this pod waits until its member takes the workload over",
            Self::Release => {
                "this pod waits until the former primary has stopped and the data takes writes"
            }
        }
    }
}

#[doc(hidden)]
pub struct Answer {
    pub pass: Result<Pass, &'static str>,
    pub extension: Option<Extension>,
    pub gateways: Option<SignedGateways>,
}

/// The times of an answer.
#[derive(Default)]
struct Times {
    pass: Duration,
    extension: Option<(Epoch, Duration)>,
}

impl Passes {
    pub(super) fn uplink(&self) -> Uplink {
        self.uplink.clone()
    }

    /// Passes by the member with `key`.
    #[must_use]
    pub fn new(key: &PrivateKey, uplink: &Uplink) -> Self {
        let (key, uplink) = (key.clone(), uplink.clone());
        Self {
            key,
            uplink,
            inventories: None,
            gateway: None,
        }
    }

    /// With the `ConfigMap`s of the inventories, passes go on without the lease.
    pub(crate) fn reading(self, inventories: Option<Api<ConfigMap>>) -> Self {
        Self {
            inventories,
            ..self
        }
    }

    /// With a gateway in `settings`, fences learn where to ask for promises.
    pub(crate) fn naming_gateway(self, settings: &Settings) -> Self {
        let (name, namespace) = (settings.gateway.name.as_ref(), &settings.namespace);
        Self {
            gateway: name.map(|name| format!("{name}-ip.{namespace}.svc:{GATEWAY_PORT}")),
            ..self
        }
    }

    /// Why a pass must not start the pod that asks. Call this after [`Self::of`]: a pod exists only
    /// after the inventory has begun to hold it, so a later read shows that hold or its end.
    #[doc(hidden)]
    pub async fn awaited(&self, question: &Question, asker: &Asker) -> Option<Awaited> {
        let (key, lease) = (&question.workload, self.uplink.lease_left());
        let slice = self
            .uplink
            .slice()
            .borrow()
            .clone()
            .filter(|_| asker.starts)?;
        if let Some(placement) = slice.placements.get(key) {
            let tenure = placement
                .orders
                .tenure
                .as_ref()
                .map(|orders| &orders.tenure);
            let has_released = tenure.is_some_and(|tenure| !tenure.is_pending)
                && lease >= slice.federation.timings.lease() / 2;
            match placement.role? {
                Role::Follower { .. } | Role::Diverged => return Some(Awaited::Placement),
                Role::Primary if has_released => return None,
                Role::Primary | Role::Source => {}
            }
        }
        let held = timeout(READ_WITHIN, holds_pods(self.inventories.as_ref()?, key)).await;
        (!matches!(held, Ok(Ok(false)))).then_some(Awaited::Release)
    }

    /// Whether the pod that asks is about to stop in a handover.
    pub(crate) fn is_leaving(&self, question: &Question, asker: &Asker) -> bool {
        let (key, slice) = (&question.workload, self.uplink.slice().borrow().clone());
        let role = slice.and_then(|slice| slice.placements.get(key)?.role);
        let pod = asker
            .fence
            .as_ref()
            .and_then(|name| Some(name.rsplit_once('.')?.0));
        let leaving = self.uplink.permits().leaving_pods.lock();
        role == Some(Role::Source)
            && leaving
                .get(key)
                .zip(pod)
                .is_some_and(|(pods, pod)| pods.contains(pod))
    }

    /// A process without a slice gives no pass on any terms: a person may have declared its member
    /// off.
    #[doc(hidden)]
    pub async fn of(&self, question: &Question, asker: &Asker) -> Answer {
        // The lease is read first, so that the slice is at least as new.
        let (key, lease) = (&question.workload, self.uplink.lease_left());
        let slice = self.uplink.slice().borrow().clone();
        let Some((slice, epoch)) = slice
            .as_deref()
            .and_then(|slice| Some((slice, epoch_of(slice, key)?)))
        else {
            return Answer {
                pass: Err(NO_PLACE),
                extension: None,
                gateways: None,
            };
        };
        if let Some(fence) = &asker.fence {
            self.uplink
                .permits()
                .fences
                .note(key, fence, Epoch(asker.epoch));
        }
        let extend = |epoch, left| {
            asker
                .fence
                .is_some()
                .then(|| Extension::sign(&self.key, question, epoch, left))
        };
        let own = self.uplink.key().public();
        if !may_run(slice, &own, key) || self.uplink.standing().borrow().revoked {
            return Answer {
                pass: Err(NO_PLACE),
                extension: extend(epoch, None),
                gateways: None,
            };
        }
        let times = if is_lost(slice, &own) && !lease.is_zero() {
            // The renewal has overtaken the slice, which may lack a move.
            Times::default()
        } else if lease >= slice.federation.timings.lease() / 2 {
            Times {
                pass: lease,
                extension: Some((epoch, self.told_extension(slice, key))),
            }
        } else {
            self.stored_times(slice, key, lease).await
        };
        Answer {
            pass: (!times.pass.is_zero())
                .then(|| Pass::sign(&self.key, question, times.pass))
                .ok_or(NO_LEASE),
            extension: times
                .extension
                .and_then(|(epoch, left)| extend(epoch, Some(left))),
            gateways: self
                .gateways(slice, &own, key)
                .filter(|_| asker.fence.is_some())
                .map(|gateways| SignedGateways::sign(&self.key, question, &gateways)),
        }
    }

    /// The gateways that gather promises for a workload with data.
    fn gateways(&self, slice: &Slice, own: &PublicKey, key: &WorkloadKey) -> Option<Gateways> {
        let placement = slice.placements.get(key).filter(|row| row.role.is_some())?;
        let member = slice.members.values().find(|row| row.key == *own)?;
        let patience = placement
            .terms()
            .and_then(|(_, terms)| terms.patience.limit());
        let pods = self.uplink.permits().gateway_pods.lock();
        let addresses = pods.iter().map(|pod| SocketAddr::new(*pod, GATEWAY_PORT));
        Some(Gateways {
            key: member.gateway.as_ref()?.key,
            pods: addresses.take(MAX_GATEWAY_PODS).collect(),
            name: self.gateway.clone()?,
            ask_below: ask_gateways_below(slice.federation.timings, patience.unwrap_or_default()),
        })
    }

    /// The extension by a slice that is current. The pods of an orphaned workload run for good.
    fn told_extension(&self, slice: &Slice, key: &WorkloadKey) -> Duration {
        match slice.placements.get(key) {
            Some(placement) => placement
                .terms()
                .map_or(Duration::ZERO, |(_, terms)| self.uplink.permit_left(terms)),
            None if slice
                .removals
                .get(key)
                .is_some_and(|removal| removal.keep == Keep::Everything) =>
            {
                Duration::MAX
            }
            None => Duration::ZERO,
        }
    }

    /// The times by the inventory, because the other operator may have confirmed terms that this
    /// operator's slice lacks.
    async fn stored_times(&self, slice: &Slice, key: &WorkloadKey, lease: Duration) -> Times {
        let mut times = Times {
            pass: lease,
            extension: None,
        };
        let placement = slice
            .placements
            .get(key)
            .filter(|placement| placement.orders.tenure.is_some());
        let Some((maps, placement)) = self.inventories.as_ref().zip(placement) else {
            return times;
        };
        let Ok(Some(permit)) = timeout(READ_WITHIN, stored_permit(maps, key)).await else {
            return times;
        };
        // A lease that has returned during the read says nothing about this slice.
        if self.uplink.lease_left() > lease {
            return times;
        }
        let terms = permit.terms.as_ref().filter(|_| !placement.prepared);
        times.extension = terms.map(|(epoch, terms)| (*epoch, self.uplink.permit_left(terms)));
        let left = match times.extension {
            Some((_, left)) => left,
            None if permit.follows => Duration::MAX,
            None => Duration::ZERO,
        };
        times.pass = lease.max(left.min(FIRST_ANSWER_WITHIN));
        times
    }
}

/// The entry that last changed this member's row for a workload, or its terms.
fn epoch_of(slice: &Slice, key: &WorkloadKey) -> Option<Epoch> {
    let placed = slice
        .placements
        .get(key)
        .map(|row| row.terms().map_or(row.epoch, |(epoch, _)| epoch));
    placed.max(slice.removals.get(key).map(|row| row.epoch))
}

fn is_lost(slice: &Slice, own: &PublicKey) -> bool {
    slice
        .members
        .values()
        .any(|row| row.key == *own && !row.lease.is_held())
}

/// Whether a copy of a workload may run in the member with the key `own` while that holds its
/// lease.
///
/// It may until it is removed: the host ends it in its order and with its grace period. A `Single`
/// is placed elsewhere only when this host has confirmed the removal, or is fenced. It is never
/// fenced during a lease, so no other copy runs if the removal was decided in the lease that it
/// holds now. After a loss and a return the lease is newer than the removal, and another copy may
/// run.
fn may_run(slice: &Slice, own: &PublicKey, workload: &WorkloadKey) -> bool {
    if let Some(placement) = slice.placements.get(workload) {
        // A standby runs nothing, except a database that follows or hands over. No successor starts
        // before its source has confirmed that it takes no writes, or has lost its lease.
        return !placement.prepared
            || matches!(placement.role, Some(Role::Source | Role::Follower { .. }));
    }
    // Nothing waits for a host that had only the objects ready.
    let removal = slice.removals.get(workload).filter(|it| !it.idle);
    let mut members = slice.members.values();
    let lease = members.find(|row| row.key == *own).map(|row| row.lease);
    let is_of_lease = removal
        .zip(lease)
        .is_some_and(|(removal, lease)| lease.is_held() && removal.epoch > lease.epoch());
    // In a ledger that went on without most of its voters, a host may have to remove what was
    // placed elsewhere long before.
    is_of_lease && slice.federation.succession.is_none()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use hanse_core::{
        command::{Command, SignedCommand},
        id::{Epoch, FederationId, Generation, MemberName},
        slice::AssignedPlacement,
        state::{Lease, Succession},
        workload::Share,
    };
    use serde_json::{Value, json};

    use super::*;
    use hanse_operator_member::fixture::slice;

    fn key() -> PrivateKey {
        PrivateKey::from_seed(&[1; 32])
    }

    fn web() -> WorkloadKey {
        "acme/shop/web".parse().unwrap()
    }

    fn may_run_in(slice: &Slice) -> bool {
        may_run(slice, &key().public(), &web())
    }

    #[test]
    fn what_is_placed_may_run_and_what_is_only_ready_may_not() {
        let may_run = |prepared| {
            let command = Command::Stray { workload: web() };
            let placement = AssignedPlacement {
                share: Share::default(),
                epoch: Epoch(7),
                prepared,
                generation: Generation(3),
                proof: Arc::new(SignedCommand::sign(
                    &FederationId([0; 16]),
                    &key(),
                    1,
                    &command,
                )),
                home: "acme-1".parse().unwrap(),
                completed: BTreeMap::new(),
                failed: BTreeMap::new(),
                rollout: None,
                restarts: None,
                role: None,
                orders: hanse_core::data::Orders::default(),
            };
            let mut slice = slice("acme", "acme-1", 20);
            slice.placements.insert(web(), Arc::new(placement));
            may_run_in(&slice)
        };
        assert!(may_run(false));
        assert!(!may_run(true));
        assert!(!may_run_in(&slice("acme", "acme-1", 20)));
    }

    /// A slice whose member holds a lease since entry 10, with this removal.
    fn removing(removal: Value) -> Slice {
        let mut slice = slice("acme", "acme-1", 20);
        set_lease(&mut slice, Lease::Held { epoch: Epoch(10) });
        let removal = serde_json::from_value(removal).unwrap();
        slice.removals.insert(web(), removal);
        slice
    }

    fn set_lease(slice: &mut Slice, lease: Lease) {
        let name: MemberName = "acme-1".parse().unwrap();
        Arc::make_mut(&mut slice.members[&name]).lease = lease;
    }

    #[test]
    fn what_is_removed_runs_until_it_is_gone_unless_another_copy_may_run() {
        let mut slice = removing(json!({"epoch": 11}));
        assert!(may_run_in(&slice));
        assert!(!may_run_in(&removing(json!({"epoch": 9}))));
        assert!(!may_run_in(&removing(json!({"epoch": 11, "idle": true}))));
        slice.federation.succession = Some(Succession {
            index: 5,
            by: key().public(),
            lacks: 3,
        });
        assert!(!may_run_in(&slice));
        slice.federation.succession = None;
        let lost = Lease::Lost {
            epoch: Epoch(10),
            fenced: false,
        };
        set_lease(&mut slice, lost);
        assert!(!may_run_in(&slice));
    }
}
