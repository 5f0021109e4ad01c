//! The inputs, caches and state that the jobs of a host share.

mod promises;

use std::collections::BTreeMap;

use hanse_core::{
    data::{add_pull_secret, leave_users_to_cluster, pulling_accounts},
    fields,
    id::WorkloadKey,
};
use hanse_operator_member::{
    authors::Authors,
    cluster::{CallError, Cluster, terms::Terms, work_queue::WorkQueue},
    uplink::Uplink,
};
use serde_json::Value;

use super::{
    ledger::Ledger,
    objects::{
        Objects, autoscalers::Autoscalers, chart::KnownChart, id::ObjectId,
        inventories::Inventories, limits::KnownLimits, live::ObjectCache, pod_lists::PodLists,
        waits::Waits,
    },
    state::Workloads,
};

pub(crate) struct Stores<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) client: &'a kube::Client,
    pub(crate) uplink: &'a Uplink,
    pub(crate) ledger: Ledger<'a>,
    pub(crate) terms: &'a Terms,
    pub(crate) authors: &'a Authors,
    /// The workloads that need a round.
    pub(crate) work_queue: &'a WorkQueue<WorkloadKey>,
    pub(crate) objects: &'a Objects,
    pub(crate) live: &'a ObjectCache,
    pub(crate) waits: &'a Waits,
    pub(crate) autoscalers: &'a Autoscalers,
    pub(crate) pods: &'a PodLists,
    pub(crate) limits: KnownLimits,
    pub(crate) chart: KnownChart,
    pub(crate) inventories: &'a Inventories<'a>,
    pub(crate) workloads: &'a Workloads,
}

impl Stores<'_> {
    /// The Secret with which the pods of a workload pull the operator's image; `None` unless the
    /// chart shares its pull Secrets.
    pub(crate) async fn pull_secret(&self, key: &WorkloadKey) -> Result<Option<Value>, CallError> {
        let chart = self.chart.get(self.cluster).await?;
        Ok(chart.logins.as_ref().map(|logins| logins.secret(key)))
    }

    /// Adds the workload's pull Secret to the pods of `object` that need it. `accounts` are the
    /// `ServiceAccounts` that may not exist in `namespace` yet.
    pub(crate) async fn add_pull_secret(
        &self,
        key: &WorkloadKey,
        namespace: &str,
        accounts: &[Value],
        object: &mut Value,
    ) -> Result<(), CallError> {
        let is_shared = self.chart.get(self.cluster).await?.logins.is_some();
        let Some(fence) = self.cluster.fence.as_ref().filter(|_| is_shared) else {
            return Ok(());
        };
        let mut of_accounts = BTreeMap::new();
        for name in pulling_accounts(object, &fence.image) {
            let id = ObjectId::named(namespace, ("", "ServiceAccount"), &name);
            let live = match self.objects.get(&id, "v1").await {
                Err(error) if error.is_transient() => return Err(error),
                found => found.ok().flatten().map(|account| account.data),
            };
            let wanted = accounts.iter().find(|it| fields::name(it) == name);
            let lists = wanted
                .into_iter()
                .chain(&live)
                .filter_map(|account| account["imagePullSecrets"].as_array());
            of_accounts.insert(name, lists.flatten().cloned().collect());
        }
        add_pull_secret(object, key, &fence.image, &of_accounts);
        Ok(())
    }

    /// Removes the default user from Hanse's containers in `object`, if the cluster's admission
    /// assigns the users of this workload.
    pub(crate) fn leave_users(&self, key: &WorkloadKey, object: &mut Value) {
        if let Some(fence) = &self.cluster.fence
            && self.inventories.has(key, |known| known.has_assigned_users)
        {
            leave_users_to_cluster(object, &fence.image);
        }
    }
}
