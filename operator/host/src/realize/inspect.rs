//! Answers another member's request for the pods, Events or logs of a workload here. The host itself checks the asker and the grant.

mod logs;

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream};
use hanse_core::{
    grant::Visibility,
    id::OwnerName,
    inspection::{Denial, Query, Request, Response, SignedRequest},
};
use hanse_operator_member::{
    cluster::CallError,
    seal::seal_to,
    uplink::{AskedTrial, INSPECTIONS_AT_ONCE},
};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::{objects::scope::Scope, stores::Stores};

/// The time for all calls of one request.
const WITHIN: Duration = Duration::from_secs(10);

/// The requests of one owner that are handled at once, so that no owner takes all [`INSPECTIONS_AT_ONCE`].
const OF_ONE_OWNER: usize = 4;

/// A request keeps its slot for this long at least, and for the time that its response takes at [`BYTES_PER_SECOND`]. So an owner can
/// flood neither this API server nor the stream that carries the heartbeats.
const LEAST_TURN: Duration = Duration::from_millis(200);
const BYTES_PER_SECOND: u32 = 256 * 1024;

pub(super) struct Inspector<'a> {
    pub(super) stores: &'a Stores<'a>,
}

impl Inspector<'_> {
    pub(super) async fn answer_inspections(&self) {
        let busy = Mutex::default();
        stream::repeat(())
            .then(|()| self.stores.uplink.next_inspection())
            .for_each_concurrent(INSPECTIONS_AT_ONCE, |asked| {
                Box::pin(self.answer_inspection(asked, &busy))
            })
            .await;
    }

    async fn answer_inspection(
        &self,
        asked: AskedTrial<SignedRequest>,
        busy: &Mutex<BTreeMap<OwnerName, usize>>,
    ) {
        let signed = &asked.trial;
        let request = match self.authorize(signed).await {
            Ok(request) => request,
            Err(denial) => {
                return self.stores.uplink.inspected(&asked, Err(denial)).await;
            }
        };
        let owner = &request.workload.owner;
        if busy.lock().get(owner) >= Some(&OF_ONE_OWNER) {
            let denial = Denial::Unavailable("it is busy with other requests of your owner".into());
            return self.stores.uplink.inspected(&asked, Err(denial)).await;
        }
        *busy.lock().entry(owner.clone()).or_default() += 1;
        let sealed = self.sealed_response(&request).await;
        let bytes = sealed.as_ref().map_or(0, |response| {
            u32::try_from(response.len()).unwrap_or(u32::MAX)
        });
        let reply = sealed.map(|response| signed.answer(response, &self.stores.uplink.key()));
        self.stores.uplink.inspected(&asked, reply).await;
        sleep(LEAST_TURN.max(Duration::from_secs(1) * bytes / BYTES_PER_SECOND)).await;
        *busy.lock().entry(owner.clone()).or_default() -= 1;
    }

    /// The request, if a current member of the workload's owner signed it for this host, and the grants allow it.
    async fn authorize(&self, signed: &SignedRequest) -> Result<Request, Denial> {
        let (authors, terms) = (self.stores.authors, self.stores.terms);
        let starting = || Denial::Unavailable("its operator is starting".into());
        let slice = self.stores.ledger.slice().ok_or_else(starting)?;
        let request = signed.verify(&slice.federation.id)?;
        let workload = &request.workload;
        let is_current = slice.members.values().any(|member| {
            member.key == signed.key && member.owner == workload.owner && !member.lease.is_revoked()
        });
        if request.host != self.stores.cluster.member || !is_current {
            return Err(Denial::Refused(
                "the request is for another host, or from another owner".into(),
            ));
        }
        // The list of members is the leader's word.
        if authors
            .certify_key(&workload.owner, signed.key)
            .await
            .is_err()
        {
            return Err(Denial::Unavailable(
                "no majority of the voters confirms the asker's key".into(),
            ));
        }
        if workload.owner == self.stores.cluster.owner {
            return Ok(request);
        }
        let hosting = terms.hosting.borrow().clone().ok_or_else(starting)?;
        let needed = match request.query {
            Query::Pods | Query::Events => Visibility::Pods,
            Query::Logs(_) => Visibility::Logs,
        };
        if hosting.visibility(workload) < needed {
            return Err(Denial::Refused(format!(
                "its HostingPolicy does not allow this: ask its owner for `visibility: {needed:?}` in your grant"
            )));
        }
        Ok(request)
    }

    async fn sealed_response(&self, request: &Request) -> Result<String, Denial> {
        let response = match timeout(WITHIN, self.read(request)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) if error.lacks_rights() => {
                return Err(Denial::Refused(format!(
                    "its operator lacks the RBAC rules of its chart: {error}"
                )));
            }
            Ok(Err(error)) => {
                return Err(Denial::HostDown(format!("its API server failed: {error}")));
            }
            Err(_) => return Err(Denial::HostDown("its API server timed out".into())),
        };
        let json = serde_json::to_vec(&response).unwrap_or_default();
        seal_to(&request.recipient, &json).ok_or_else(|| {
            Denial::Refused("`recipient` is no post-quantum public key of age".into())
        })
    }

    async fn read(&self, request: &Request) -> Result<Response, CallError> {
        let (inventories, cluster) = (self.stores.inventories, self.stores.cluster);
        let objects = inventories.live_objects(&request.workload, self.stores.live);
        let scope = Scope::read(self.stores.client, &objects).await?;
        Ok(match &request.query {
            Query::Pods => scope.pod_rows(),
            Query::Events => scope.events(self.stores.client).await?,
            Query::Logs(query) => Response::Logs(logs::page(cluster, &scope, query).await),
        })
    }
}
