//! The objects of Hanse's own kinds in the local API server, each kind kept up to date by one
//! shared watch.

use hanse_crds::{FederatedWorkload, Federation, Member, policy::WholePolicy};
use kube::{Api, core::DeserializeGuard};
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use super::{
    access::Cluster,
    client::watching,
    watched::{Held, Text, Watched},
};

/// The owner's workloads. They are cached as text, because there may be many and each is large.
pub type WatchedWorkloads = Watched<FederatedWorkload, Text>;

/// The objects of Hanse's own kinds in this cluster. Cheap to clone; all clones share them.
#[derive(Debug, Clone, Default)]
pub struct Local {
    #[doc(hidden)]
    pub workloads: WatchedWorkloads,
    #[doc(hidden)]
    pub members: Watched<Member>,
    #[doc(hidden)]
    pub policies: Watched<WholePolicy>,
    #[doc(hidden)]
    pub federations: Watched<Federation>,
}

impl Local {
    /// Keeps them up to date until `stop`.
    pub async fn keep(&self, cluster: &Cluster, stop: &CancellationToken) {
        let client = || cluster.client.clone();
        tokio::join!(
            keep(&self.workloads, Api::all(client()), stop),
            keep(&self.members, Api::all(client()), stop),
            keep(&self.policies, Api::all(client()), stop),
            keep(&self.federations, Api::all(client()), stop),
        );
    }
}

async fn keep<K, H: Held<K>>(
    watched: &Watched<K, H>,
    api: Api<DeserializeGuard<K>>,
    stop: &CancellationToken,
) where
    K: kube::Resource<DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static,
{
    watched.keep(api, watching(), stop).await;
}
