//! The client and the settings that all users of the local API server share.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    net::IpAddr,
};

use hanse_core::{
    id::{MemberName, OwnerName, WorkloadKey},
    isolation::Isolation,
    source::Uncaptured,
    workload::FenceImage,
};
use hanse_crds::names;
use kube::{
    Client,
    runtime::events::{Recorder, Reporter},
};
use tokio::sync::watch;

use super::backlog::Backlog;
use crate::environment::{Clock, Entropy, PodAccess};

/// The client and the settings that all users of the local API server need. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    /// The local API server.
    pub client: Client,
    /// The namespace of this operator's own objects.
    pub namespace: String,
    /// This member.
    pub member: MemberName,
    /// Its owner.
    pub owner: OwnerName,
    /// The image of the fence in the pods of `Single` workloads; `None` if this operator has no
    /// such setting.
    pub fence: Option<FenceImage>,
    /// How workloads are kept inside their namespaces.
    pub isolation: Isolation,
    /// The wall clock: for times shown to people and for expiry dates, never for leases.
    pub clock: Clock,
    /// The source of secret bytes.
    pub entropy: Entropy,
    /// The way to the pods of workloads and gateways.
    #[doc(hidden)]
    pub pods: PodAccess,
    /// How many workloads wait to be applied or stopped here.
    #[doc(hidden)]
    pub backlog: Backlog,
    /// The workloads with a Service that the gateway does not reach from here, each with the cause.
    #[doc(hidden)]
    pub unreachable: watch::Sender<BTreeMap<WorkloadKey, String>>,
    /// The workloads with a source here of which the other members lack a part.
    #[doc(hidden)]
    pub uncaptured: watch::Sender<BTreeMap<WorkloadKey, Uncaptured>>,
    /// The workloads whose revision has failed a gate here. The gateway declines their callers.
    #[doc(hidden)]
    pub withdrawn: watch::Sender<BTreeSet<WorkloadKey>>,
    /// The public address of each load balancer behind NAT, by its private address.
    #[doc(hidden)]
    pub public_addresses: BTreeMap<IpAddr, IpAddr>,
    /// Whether the cluster's admission gives each pod its user.
    #[doc(hidden)]
    pub assigns_users: bool,
    /// The Prometheus for the gates of rollouts.
    #[doc(hidden)]
    pub prometheus: Option<reqwest::Url>,
}

impl Cluster {
    /// A recorder that knows no earlier Event. A used recorder counts an Event with the same reason
    /// as another occurrence of the first Event, and keeps the note of the first Event.
    #[must_use]
    pub fn new_recorder(client: &Client, member: &MemberName) -> Recorder {
        let reporter = Reporter {
            controller: names::FIELD_MANAGER.to_owned(),
            instance: Some(member.to_string()),
        };
        Recorder::new(client.clone(), reporter)
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({} of {})", self.member, self.owner)
    }
}
