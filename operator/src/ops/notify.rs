//! Notifies this owner of changes to its workloads. It publishes Kubernetes Events, and for
//! failovers and halted rollouts it also sends a JSON event to `--notify-url`.
//!
//! The input is the slice. A workload has failed over if a new row of it has the reason that
//! another member was lost. One member of the owner notifies: the home, or, while the home's lease
//! is not held, the member with the lowest name among the owner's members that hold their leases.
//! So an owner of many clusters is notified once.
//!
//! [`news`] decides the other Events. At most [`MOST`] Events are published for one change of the
//! slice; the log has the number of the remaining Events.
//!
//! At most 256 events wait for the [`webhook`](super::webhook), and as many for the API server;
//! beyond that the oldest is dropped with a line in the log.

use std::{collections::VecDeque, sync::Arc};

use hanse_core::{
    id::{Epoch, MemberName, OwnerName, WorkloadKey},
    reason::Reason,
    slice::{OwnedWorkload, Slice},
    state::Lease,
};
use hanse_crds::names;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::runtime::events::{Event, EventType, Recorder};
use parking_lot::Mutex;
use serde::{Serialize, Serializer};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{
    news::{
        MOST, News, news, publisher,
        rollout::{PAUSED, ROLLED_BACK},
        runs_now, share,
    },
    webhook::Webhook,
};
use crate::{
    cluster::{Cluster, Local, publish_event},
    observe::object_key,
    uplink::Uplink,
};

/// The most that wait for the webhook or the API server.
const QUEUE: usize = 256;

/// The longest note of an Event, in characters; Kubernetes takes 1024 bytes.
const MAX_NOTE: usize = 256;

/// One failover, as it is sent to the webhook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Failover {
    event: &'static str,
    workload: WorkloadKey,
    epoch: Epoch,
    #[serde(serialize_with = "as_text")]
    reason: Reason,
    /// The replicas of each member since the failover.
    placements: Vec<(String, u32)>,
}

/// A rollout that was paused or rolled back, as it is sent to the webhook.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct Halt {
    event: &'static str,
    workload: WorkloadKey,
    /// The index of the first slice that showed it.
    epoch: Epoch,
    reason: String,
}

impl Halt {
    /// `None` for any other Event.
    fn of(news: &News, epoch: Epoch) -> Option<Self> {
        let event = match news.reason {
            PAUSED => "paused",
            ROLLED_BACK => "rolledBack",
            _ => return None,
        };
        Some(Self {
            event,
            workload: news.workload.clone(),
            epoch,
            reason: news.note.clone(),
        })
    }
}

/// The body of one call of the webhook.
#[derive(Serialize)]
#[serde(untagged)]
enum Call {
    Failover(Failover),
    Halt(Halt),
}

impl Call {
    /// The header `webhook-id`. One entry of the ledger can cause both a failover and a pause.
    fn id(&self) -> String {
        match self {
            Self::Failover(failover) => format!("{}-{}", failover.workload.id(), failover.epoch),
            Self::Halt(halt) => format!("{}-{}-{}", halt.workload.id(), halt.epoch, halt.event),
        }
    }
}

fn as_text<S: Serializer>(reason: &Reason, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(reason)
}

/// Notifies until `stop`.
pub async fn run(
    cluster: &Cluster,
    uplink: &Uplink,
    local: &Local,
    webhook: Option<Webhook>,
    stop: &CancellationToken,
) {
    // Boxed because the webhook's client makes this future large.
    let following = Box::pin(follow(cluster, uplink, local, webhook));
    stop.run_until_cancelled(following).await;
}

async fn follow(cluster: &Cluster, uplink: &Uplink, local: &Local, webhook: Option<Webhook>) {
    let calls: Queue<Call> = Queue::new("calls of --notify-url");
    let events: Queue<Told> = Queue::new("events for the API server");
    let calling = async {
        loop {
            let call = calls.next().await;
            if let Some(webhook) = &webhook {
                webhook.send(&call.id(), &call).await;
            }
        }
    };
    let publishing = async {
        let mut recorders = ByWords::default();
        loop {
            let told = events.next().await;
            cluster.backlog.is_short().await;
            told.publish(cluster, local, &mut recorders).await;
        }
    };
    // Neither waits for the other: the API server may be gone when the owner has to hear of it.
    tokio::select! {
        () = look(cluster, uplink, &calls, &events) => {}
        () = calling => {}
        () = publishing => {}
    }
}

/// Finds out what to say, until the uplink is gone.
async fn look(cluster: &Cluster, uplink: &Uplink, calls: &Queue<Call>, events: &Queue<Told>) {
    let mut slices = uplink.slice();
    let mut last: Option<Arc<Slice>> = None;
    while slices.changed().await.is_ok() {
        let Some(slice) = slices.borrow_and_update().clone() else {
            continue;
        };
        if let Some(last) = &last {
            let failovers = failovers(last, &slice, &cluster.member, &cluster.owner);
            for failover in &failovers {
                info!(workload = %failover.workload, reason = %failover.reason, "failed over");
            }
            let news = news(last, &slice, &cluster.member, &cluster.owner);
            let epoch = Epoch(slice.federation.index);
            let halts = news.iter().filter_map(|event| Halt::of(event, epoch));
            let halts: Vec<_> = halts.map(Call::Halt).collect();
            let told = failovers.iter().map(Told::of_failover);
            let told: Vec<_> = told.chain(news.into_iter().map(Told::of_news)).collect();
            if let Some(more) = told.len().checked_sub(MOST).filter(|more| *more > 0) {
                warn!(
                    more,
                    "too many changes at once to publish an Event per workload"
                );
            }
            told.into_iter().take(MOST).for_each(|it| events.push(it));
            for call in failovers.into_iter().map(Call::Failover).chain(halts) {
                calls.push(call);
            }
        }
        last = Some(slice);
    }
}

/// The notifications that wait to be sent, at most [`QUEUE`].
struct Queue<T> {
    what: &'static str,
    waiting: Mutex<VecDeque<T>>,
    arrived: Notify,
}

impl<T> Queue<T> {
    fn new(what: &'static str) -> Self {
        Self {
            what,
            waiting: Mutex::default(),
            arrived: Notify::new(),
        }
    }

    fn push(&self, item: T) {
        let mut waiting = self.waiting.lock();
        if waiting.len() == QUEUE {
            waiting.pop_front();
            warn!(
                what = self.what,
                "notification queue is full; dropped the oldest entry"
            );
        }
        waiting.push_back(item);
        self.arrived.notify_one();
    }

    async fn next(&self) -> T {
        loop {
            if let Some(next) = self.waiting.lock().pop_front() {
                return next;
            }
            self.arrived.notified().await;
        }
    }
}

/// The failovers between two slices of which member `own` notifies.
fn failovers(before: &Slice, after: &Slice, own: &MemberName, owner: &OwnerName) -> Vec<Failover> {
    let is_notifier = |workload: &OwnedWorkload, failover: &Failover| {
        // A lease that was renewed after the failover does not count: members see renewals at
        // different times, and all of them must come to the same answer.
        let counts = |lease: Lease| lease.is_held() && lease.epoch() < failover.epoch;
        // Where none counts, the owner had lost all its clusters: the first that is back says so.
        let publisher =
            |counts: &dyn Fn(Lease) -> bool| publisher(after, &workload.home, owner, counts);
        publisher(&counts).or_else(|| publisher(&Lease::is_held)) == Some(own)
    };
    let moved = |(key, workload): (&WorkloadKey, &OwnedWorkload)| {
        let old = before.workloads.get(key)?;
        let mut new = workload.hosts.iter().filter(|(member, host)| {
            let old = old.hosts.get(*member);
            host.is_placed() && old.is_none_or(|old| old.epoch < host.epoch)
        });
        let (epoch, reason) = new.find_map(|(_, host)| {
            let reason = host.reason.as_ref().filter(|it| it.is_failover())?;
            Some((host.epoch, reason.clone()))
        })?;
        let placed = workload.hosts.iter().filter(|(_, host)| host.is_placed());
        Some(Failover {
            event: "failover",
            workload: key.clone(),
            epoch,
            reason,
            placements: placed
                .map(|(member, host)| (member.to_string(), host.replicas))
                .collect(),
        })
    };
    let changed = after.changed_workloads(before);
    let changed = changed.filter_map(|key| Some((key, after.workload(key)?)));
    changed
        .filter_map(|(key, workload)| {
            moved((key, workload)).filter(|failover| is_notifier(workload, failover))
        })
        .collect()
}

/// A Kubernetes Event about a workload.
struct Told {
    workload: WorkloadKey,
    event: Event,
    /// Whether another one with the same words is another Event, not another occurrence of this
    /// one.
    is_decision: bool,
}

impl Told {
    fn of_news(news: News) -> Self {
        let event = Event {
            type_: if news.is_warning {
                EventType::Warning
            } else {
                EventType::Normal
            },
            reason: news.reason.into(),
            note: Some(news.note.chars().take(MAX_NOTE).collect()),
            action: news.reason.into(),
            secondary: news.member.as_ref().map(member_reference),
        };
        Self {
            workload: news.workload,
            event,
            is_decision: news.is_decision,
        }
    }

    fn of_failover(failover: &Failover) -> Self {
        let lost = match &failover.reason {
            Reason::MemberLost { member }
            | Reason::MemberRevoked { member }
            | Reason::DataLost { member, .. } => Some(member),
            _ => None,
        };
        let places = failover.placements.iter();
        let shares = places.map(|(member, replicas)| share(member, *replicas, 0));
        let note = format!("{}: {}", failover.reason, runs_now(shares.collect()));
        let event = Event {
            type_: EventType::Warning,
            reason: "FailedOver".into(),
            note: Some(note),
            action: "FailOver".into(),
            secondary: lost.map(member_reference),
        };
        Self {
            workload: failover.workload.clone(),
            event,
            is_decision: false,
        }
    }

    async fn publish(self, cluster: &Cluster, local: &Local, recorders: &mut ByWords<Recorder>) {
        let new = || Cluster::new_recorder(&cluster.client, &cluster.member);
        let (workload, event) = (self.workload, self.event);
        let recorder = if self.is_decision {
            &new()
        } else {
            let words = format!("{workload} {}: {:?}", event.reason, event.note);
            recorders.of(words, new)
        };
        let object = reference(local, &workload);
        let reason = event.reason.clone();
        if let Err(error) = publish_event(cluster, recorder, event, object).await {
            warn!(%workload, reason, %error, "could not publish an Event");
        }
    }
}

/// One recorder for each of the last [`MOST`] things that were said. A recorder takes an Event for
/// another occurrence of an earlier one if the reasons are the same, and shows the words of that;
/// so it must not know an earlier one with other words.
struct ByWords<R>(VecDeque<(String, R)>);

impl<R> Default for ByWords<R> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<R> ByWords<R> {
    fn of(&mut self, words: String, new: impl FnOnce() -> R) -> &R {
        let known = self.0.iter().position(|(said, _)| *said == words);
        let last = known.and_then(|place| self.0.remove(place));
        let last = last.unwrap_or_else(|| (words, new()));
        self.0.truncate(MOST - 1);
        self.0.push_front(last);
        &self.0[0].1
    }
}

fn member_reference(member: &MemberName) -> ObjectReference {
    ObjectReference {
        api_version: Some(names::API_VERSION.into()),
        kind: Some("Member".into()),
        name: Some(member.to_string()),
        ..ObjectReference::default()
    }
}

/// The object of an Event, with its UID, because `kubectl describe` finds Events by UID.
fn reference(local: &Local, workload: &WorkloadKey) -> ObjectReference {
    let object = local
        .workloads
        .get(&object_key(workload))
        .and_then(Result::ok);
    ObjectReference {
        api_version: Some(names::API_VERSION.into()),
        kind: Some("FederatedWorkload".into()),
        namespace: Some(workload.namespace.to_string()),
        name: Some(workload.name.to_string()),
        uid: object.and_then(|object| object.metadata.uid.clone()),
        ..ObjectReference::default()
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        slice::{HostStanding, HostState, MemberView},
        state::Lease,
    };

    use super::*;
    use hanse_operator_member::fixture::{owned, slice};

    fn held(epoch: u64) -> Lease {
        Lease::Held {
            epoch: Epoch(epoch),
        }
    }

    fn lost(epoch: u64) -> Lease {
        Lease::Lost {
            epoch: Epoch(epoch),
            fenced: false,
        }
    }

    /// Members of owner `acme` with these leases, and a workload of home `acme-1` that runs on
    /// `beta-1` since `epoch`.
    fn seen(leases: &[(&str, Lease)], epoch: u64, reason: Reason) -> Slice {
        let mut slice = slice("acme", "acme-1", epoch);
        let row = slice.members.values().next().unwrap().clone();
        slice.members = leases
            .iter()
            .map(|(name, lease)| {
                let mut row = MemberView::clone(&row);
                row.lease = *lease;
                (name.parse().unwrap(), row)
            })
            .collect();
        let key: WorkloadKey = "acme/shop/web".parse().unwrap();
        let host = HostStanding {
            replicas: 2,
            surge: 0,
            host: HostState::Well,
            epoch: Epoch(epoch),
            reason: Some(reason),
            removing: false,
            standby: false,
            lease_held: true,
            report: None,
        };
        let workload = owned([("beta-1".parse().unwrap(), host)].into());
        slice.workloads.insert(key, workload.into());
        slice
    }

    fn loss() -> Reason {
        Reason::MemberLost {
            member: "gamma-1".parse().unwrap(),
        }
    }

    /// Which of the owner's members publishes the failover of epoch 20.
    fn notifiers(leases: &[(&str, Lease)]) -> Vec<String> {
        let before = seen(leases, 10, Reason::FirstPlacement);
        let after = seen(leases, 20, loss());
        let owner = "acme".parse().unwrap();
        let names = ["acme-1", "acme-2", "acme-3"];
        let publishes = |name: &&str| {
            let own = name.parse().unwrap();
            !failovers(&before, &after, &own, &owner).is_empty()
        };
        names
            .into_iter()
            .filter(publishes)
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn the_home_publishes_a_failover_and_without_it_the_first_member_that_holds_its_lease() {
        assert_eq!(
            notifiers(&[("acme-1", held(3)), ("acme-2", held(4))]),
            ["acme-1"]
        );
        assert_eq!(
            notifiers(&[
                ("acme-1", lost(18)),
                ("acme-2", lost(18)),
                ("acme-3", held(5))
            ]),
            ["acme-3"]
        );
    }

    #[test]
    fn a_home_whose_lease_was_renewed_after_the_failover_leaves_it_to_the_others() {
        assert_eq!(
            notifiers(&[("acme-1", held(22)), ("acme-2", held(4))]),
            ["acme-2"]
        );
    }

    #[test]
    fn an_owner_that_had_lost_all_its_clusters_hears_of_it_from_the_first_that_is_back() {
        assert_eq!(notifiers(&[("acme-1", held(22))]), ["acme-1"]);
        assert_eq!(
            notifiers(&[("acme-1", lost(18)), ("acme-2", held(23))]),
            ["acme-2"]
        );
    }

    #[test]
    fn only_what_is_said_again_in_the_same_words_has_the_same_recorder() {
        let mut made = 0;
        let mut recorders = ByWords::default();
        let mut recorder_of = |words: &str| {
            let new = || {
                made += 1;
                made
            };
            *recorders.of(words.to_owned(), new)
        };
        let recorders = ["a: no room", "a: no quota", "a: no room"].map(&mut recorder_of);
        assert_eq!(recorders, [1, 2, 1]);
        for number in 0..MOST {
            recorder_of(&number.to_string());
        }
        assert_eq!(recorder_of("a: no room"), 3 + MOST);
    }

    #[test]
    fn the_webhook_gets_a_rollback_and_no_opened_stage() {
        let event = |reason| News {
            workload: "acme/shop/web".parse().unwrap(),
            reason,
            is_warning: true,
            note: "a: 3 restarts".to_owned(),
            is_decision: true,
            member: None,
        };
        assert_eq!(Halt::of(&event("StageOpened"), Epoch(20)), None);
        let call = Call::Halt(Halt::of(&event(ROLLED_BACK), Epoch(20)).unwrap());
        assert_eq!(
            serde_json::to_string(&call).unwrap(),
            r#"{"event":"rolledBack","workload":"acme/shop/web","epoch":20,"reason":"a: 3 restarts"}"#
        );
    }

    #[test]
    fn a_move_for_another_reason_is_no_failover() {
        let leases = [("acme-1", held(3))];
        let before = seen(&leases, 10, Reason::FirstPlacement);
        let after = seen(&leases, 20, Reason::WorkloadChanged);
        let (own, owner) = ("acme-1".parse().unwrap(), "acme".parse().unwrap());
        assert_eq!(failovers(&before, &after, &own, &owner), vec![]);
    }
}
