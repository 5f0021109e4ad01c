//! Answers another member's request for the pods, Events or logs of a workload here, or for a
//! session with a pod. The host itself checks the requesting member and the grant.

mod logs;
mod session;

use std::{collections::BTreeMap, time::Duration};

use futures::{FutureExt as _, StreamExt as _, channel::mpsc, stream};
use hanse_core::{
    grant::Visibility,
    id::{MemberName, OwnerName, PublicKey, WorkloadKey},
    inspection::{
        Denial, Meeting, PodCredentials, Query, Request, Response, SignedRequest, find_pod,
        find_pod_of,
    },
};
use hanse_operator_member::{
    cluster::CallError,
    seal::seal_to,
    uplink::{AskedTrial, INSPECTIONS_AT_ONCE},
};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use self::session::Session;
use super::{
    objects::{id::ObjectId, scope::Scope},
    rehearse::Rehearsals,
    source::Sources,
    stores::Stores,
};

/// The timeout for all calls of one request.
const WITHIN: Duration = Duration::from_secs(10);

/// The number of requests of one owner that are handled concurrently, so that no owner takes all
/// [`INSPECTIONS_AT_ONCE`].
const OF_ONE_OWNER: usize = 4;

/// A request keeps its slot for this long at least, and for the time that its response takes at
/// [`BYTES_PER_SECOND`]. So an owner can flood neither this API server nor the stream that carries
/// the heartbeats.
const LEAST_TURN: Duration = Duration::from_millis(200);
const BYTES_PER_SECOND: u32 = 256 * 1024;

/// The most shells and tunnels of one owner, and of all guests.
const SESSIONS_OF_ONE_OWNER: usize = 16;
const SESSIONS_OF_GUESTS: usize = 64;

/// One namespace leaves half of its owner's sessions to the other tenants.
const SESSIONS_OF_ONE_NAMESPACE: usize = SESSIONS_OF_ONE_OWNER / 2;

/// A session ends this soon after its grant or the requester's membership has ended.
const CHECK_SESSION_EVERY: Duration = Duration::from_secs(1);

/// A session with the request and the key that have opened it.
type Opened = (Session, Request, PublicKey);

pub(super) struct Inspector<'a> {
    stores: &'a Stores<'a>,
    rehearsals: &'a Rehearsals<'a>,
    opened: mpsc::UnboundedSender<Opened>,
    /// The workload of each open session. The limits on sessions also bound the channel `opened`.
    sessions: Mutex<Vec<WorkloadKey>>,
}

/// Answers requests and serves sessions. Runs until the future is dropped.
pub(super) async fn answer_inspections<'a>(stores: &'a Stores<'a>, rehearsals: &'a Rehearsals<'a>) {
    let (opened, sessions) = mpsc::unbounded();
    let inspector = Inspector {
        stores,
        rehearsals,
        opened,
        sessions: Mutex::default(),
    };
    let busy = Mutex::default();
    let requests = stream::repeat(()).then(|()| stores.uplink.next_inspection());
    let answers = requests
        .for_each_concurrent(INSPECTIONS_AT_ONCE, |asked| {
            inspector.answer_inspection(asked, &busy)
        })
        .boxed();
    let streams = sessions
        .for_each_concurrent(None, |opened| inspector.serve_session(opened))
        .boxed();
    tokio::join!(answers, streams);
}

fn denial_of(error: &CallError) -> Denial {
    if error.lacks_rights() {
        Denial::Refused(format!(
            "its operator lacks the RBAC rules of its chart: {error}"
        ))
    } else {
        Denial::HostDown(format!("its API server failed: {error}"))
    }
}

impl Inspector<'_> {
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
        let sealed = self.sealed_response(&request, signed.key).await;
        let bytes = sealed.as_ref().map_or(0, |response| {
            u32::try_from(response.len()).unwrap_or(u32::MAX)
        });
        let reply = sealed.map(|response| signed.answer(response, &self.stores.uplink.key()));
        self.stores.uplink.inspected(&asked, reply).await;
        sleep(LEAST_TURN.max(Duration::from_secs(1) * bytes / BYTES_PER_SECOND)).await;
        *busy.lock().entry(owner.clone()).or_default() -= 1;
    }

    /// The request, if a current member of the workload's owner signed it for this host, and the
    /// grants allow it.
    async fn authorize(&self, signed: &SignedRequest) -> Result<Request, Denial> {
        let slice = self.stores.ledger.slice().ok_or_else(starting)?;
        let request = signed.verify(&slice.federation.id)?;
        self.asker(&request, signed.key)?;
        // The list of members comes from the leader alone, so the voters have to certify the key.
        if self
            .stores
            .authors
            .certify_key(&request.workload.owner, signed.key)
            .await
            .is_err()
        {
            return Err(Denial::Unavailable(
                "no majority of the voters confirms the asker's key".into(),
            ));
        }
        self.check_grant(&request)?;
        Ok(request)
    }

    /// The member with `key`, if it belongs to the workload's owner now.
    fn asker(&self, request: &Request, key: PublicKey) -> Result<MemberName, Denial> {
        let slice = self.stores.ledger.slice().ok_or_else(starting)?;
        let mut members = slice.members.iter();
        let asker = members.find(|(_, member)| {
            member.key == key
                && member.owner == request.workload.owner
                && !member.lease.is_revoked()
                && !member.is_witness
        });
        let asker = asker.filter(|_| request.host == self.stores.cluster.member);
        let (name, _) = asker.ok_or_else(|| {
            Denial::Refused("the request is for another host, or from another owner".into())
        })?;
        Ok(name.clone())
    }

    fn check_grant(&self, request: &Request) -> Result<(), Denial> {
        if request.workload.owner == self.stores.cluster.owner {
            return Ok(());
        }
        let hosting = self
            .stores
            .terms
            .hosting
            .borrow()
            .clone()
            .ok_or_else(starting)?;
        let needed = match request.query {
            Query::Pods | Query::Events => Visibility::Pods,
            Query::Logs(_) => Visibility::Logs,
            Query::Connect { .. } | Query::Rehearse { .. } => Visibility::Exec,
            Query::Records | Query::Record(_) => {
                return Err(Denial::Refused(
                    "only a cluster of the workload's owner does this".into(),
                ));
            }
        };
        if hosting.visibility(&request.workload) < needed {
            return Err(Denial::Refused(format!(
                "its HostingPolicy does not allow this: ask its owner for `visibility: {needed:?}` in your grant"
            )));
        }
        Ok(())
    }

    async fn sealed_response(&self, request: &Request, key: PublicKey) -> Result<String, Denial> {
        let response = timeout(WITHIN, self.respond(request, key)).await;
        let response =
            response.map_err(|_| Denial::HostDown("its API server timed out".into()))??;
        let json = serde_json::to_vec(&response).unwrap_or_default();
        seal_to(&request.recipient, &json).ok_or_else(|| {
            Denial::Refused("`recipient` is no post-quantum public key of age".into())
        })
    }

    async fn respond(&self, request: &Request, key: PublicKey) -> Result<Response, Denial> {
        let (client, cluster) = (self.stores.client, self.stores.cluster);
        let scope = async || {
            let objects = self
                .stores
                .inventories
                .live_objects(&request.workload, self.stores.live);
            Scope::read(client, &objects)
                .await
                .map_err(|error| denial_of(&error))
        };
        match &request.query {
            Query::Pods => Ok(scope().await?.pod_rows()),
            Query::Events => scope()
                .await?
                .events(client)
                .await
                .map_err(|error| denial_of(&error)),
            Query::Logs(query) => Ok(Response::Logs(
                logs::page(cluster, &scope().await?, query).await,
            )),
            Query::Rehearse { id, plan } => self
                .rehearsals
                .ask(&request.workload, *id, plan.as_ref())
                .map(Response::Rehearsing),
            Query::Records => {
                Sources {
                    stores: self.stores,
                }
                .lend_records(&request.workload, None)
                .await
            }
            Query::Record(name) => {
                Sources {
                    stores: self.stores,
                }
                .lend_records(&request.workload, Some(name))
                .await
            }
            Query::Connect { pod, meeting } => {
                let meeting = meeting
                    .clone()
                    .ok_or_else(|| Denial::Refused("the request names no meeting".into()))?;
                let (pod, service_ports) = self.find_target(&scope().await?, pod).await?;
                let mut credentials = self.open_session(request, key, pod, meeting)?;
                credentials.service_ports = service_ports;
                Ok(Response::Connected(credentials))
            }
        }
    }

    /// The pod of the workload that the name `asked` refers to, with the ports of a Service of that
    /// name.
    async fn find_target(&self, scope: &Scope, asked: &str) -> Result<(Value, Vec<Value>), Denial> {
        let missing = || {
            Denial::Refused("the workload has no such pod there: name a pod of `kubectl hanse pods`, deploy/NAME, sts/NAME or svc/NAME".into())
        };
        let Some(("svc" | "service" | "services", name)) = asked.split_once('/') else {
            return Ok((
                find_pod(&scope.pods, asked).ok_or_else(missing)?.clone(),
                Vec::new(),
            ));
        };
        if scope.pods.is_empty()
            || !name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        {
            return Err(missing());
        }
        let id = ObjectId::named(&scope.namespace, ("", "Service"), name);
        let service = self
            .stores
            .objects
            .get(&id, "v1")
            .await
            .map_err(|error| denial_of(&error))?;
        let service = service.ok_or_else(missing)?.data;
        let pod = find_pod_of(&scope.pods, &service).ok_or_else(missing)?;
        Ok((
            pod.clone(),
            service["spec"]["ports"]
                .as_array()
                .cloned()
                .unwrap_or_default(),
        ))
    }

    fn open_session(
        &self,
        request: &Request,
        key: PublicKey,
        pod: Value,
        meeting: Meeting,
    ) -> Result<PodCredentials, Denial> {
        let (owner, own) = (&request.workload.owner, &self.stores.cluster.owner);
        let asker = format!("member '{}' of owner '{owner}'", self.asker(request, key)?);
        let (session, credentials) = Session::new(meeting, pod, asker)?;
        let mut sessions = self.sessions.lock();
        if !has_room(&sessions, &request.workload, own) {
            return Err(Denial::Unavailable(
                "it has too many shells and tunnels".into(),
            ));
        }
        sessions.push(request.workload.clone());
        _ = self.opened.unbounded_send((session, request.clone(), key));
        Ok(credentials)
    }

    async fn serve_session(&self, (session, request, key): Opened) {
        let withdrawn = async {
            while self.asker(&request, key).is_ok() && self.check_grant(&request).is_ok() {
                sleep(CHECK_SESSION_EVERY).await;
            }
        };
        tokio::select! {
            () = session.serve(self.stores) => {}
            () = withdrawn => {}
        }
        let mut sessions = self.sessions.lock();
        if let Some(index) = sessions.iter().position(|open| *open == request.workload) {
            sessions.swap_remove(index);
        }
    }
}

/// Whether `workload` may have a session beside the `open` sessions, in a cluster of the owner
/// `own`.
fn has_room(open: &[WorkloadKey], workload: &WorkloadKey, own: &OwnerName) -> bool {
    let of_owner = || open.iter().filter(|other| other.owner == workload.owner);
    let of_namespace = of_owner().filter(|other| other.namespace == workload.namespace);
    let of_guests = open.iter().filter(|other| other.owner != *own);
    of_namespace.count() < SESSIONS_OF_ONE_NAMESPACE
        && of_owner().count() < SESSIONS_OF_ONE_OWNER
        && (workload.owner == *own || of_guests.count() < SESSIONS_OF_GUESTS)
}

fn starting() -> Denial {
    Denial::Unavailable("its operator is starting".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_namespace_leaves_sessions_for_the_other_namespaces_of_its_owner() {
        let key = |text: &str| text.parse::<WorkloadKey>().unwrap();
        let own = key("acme/shop/web").owner;
        let rooms = |open: &[WorkloadKey]| {
            ["acme/shop/db", "acme/wiki/web", "beta/shop/web"]
                .map(|asked| has_room(open, &key(asked), &own))
        };
        let mut open = vec![key("acme/shop/web"); 8];
        assert_eq!(rooms(&open), [false, true, true]);
        open.extend(vec![key("acme/blog/web"); 8]);
        assert_eq!(rooms(&open), [false, false, true]);
    }
}
