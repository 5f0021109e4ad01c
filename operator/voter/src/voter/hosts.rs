//! The streams of the members' active operators, and the leader's calls to them: dry runs and
//! inspections.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::join_all;
use hanse_core::{
    active::Role,
    id::{MemberName, PublicKey},
    trial::{Trial, Tried},
};
use hanse_operator_member::peer::{
    lease_key::LeaseKey,
    proto::federation::{self, Down, down},
};
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The timeout for a host's dry run, which takes one API call for each object, and a second call
/// for some objects.
const TRIED_WITHIN: Duration = Duration::from_secs(20);

pub(super) type ToMember = mpsc::Sender<Result<Down, Status>>;

/// The key of a relaying voter, and that voter's number for a stream.
pub(super) type RelayedAs = (PublicKey, u64);

/// A stream that another voter relays.
#[derive(Debug, Clone)]
pub(super) struct RelayedStream {
    pub(super) member: MemberName,
    pub(super) role: Role,
    pub(super) lease_key: LeaseKey,
    pub(super) down: ToMember,
    /// Cancelled when another operator of the member has replaced this stream.
    pub(super) replaced: CancellationToken,
}

/// The streams that other voters relay, by relay and stream number.
pub(super) type Relayed = Mutex<BTreeMap<RelayedAs, RelayedStream>>;

/// The streams of members' active operators, and the calls that they have not answered.
#[derive(Default)]
pub(super) struct Hosts {
    members: Mutex<BTreeMap<MemberName, ToMember>>,
    open: Mutex<BTreeMap<(MemberName, u64), oneshot::Sender<Vec<u8>>>>,
    last: AtomicU64,
}

impl Hosts {
    /// Registers `down` as the current stream of `member`.
    pub(super) fn attach(&self, member: &MemberName, down: ToMember) {
        self.members.lock().insert(member.clone(), down);
    }

    /// Unregisters the stream `down`, unless a newer stream of `member` has replaced it.
    pub(super) fn detach(&self, member: &MemberName, down: &ToMember) {
        let mut members = self.members.lock();
        if members.get(member).is_some_and(|it| it.same_channel(down)) {
            members.remove(member);
        }
    }

    /// Whether no newer stream of `member` took the place of this one.
    pub(super) fn is_attached(&self, member: &MemberName, down: &ToMember) -> bool {
        let members = self.members.lock();
        members.get(member).is_some_and(|it| it.same_channel(down))
    }

    /// Whether any stream of `member` is attached.
    pub(super) fn has(&self, member: &MemberName) -> bool {
        self.members.lock().contains_key(member)
    }

    /// Sends each member its dry run concurrently, and waits for all answers.
    pub(super) async fn ask(
        &self,
        parts: BTreeMap<MemberName, Option<Trial>>,
    ) -> BTreeMap<MemberName, Tried> {
        let asked = parts.into_iter().map(async |(member, trial)| {
            let tried = match trial {
                Some(trial) => self.ask_one(&member, &trial).await,
                None => Tried {
                    leaves: true,
                    ..Tried::default()
                },
            };
            (member, tried)
        });
        join_all(asked).await.into_iter().collect()
    }

    async fn ask_one(&self, member: &MemberName, trial: &Trial) -> Tried {
        // The types of hanse-core have string keys and no fallible serialisers.
        let trial = serde_json::to_vec(trial).unwrap_or_default();
        let tried = self
            .call(member, down::Message::Trial, trial, TRIED_WITHIN)
            .await;
        tried
            .and_then(|it| serde_json::from_slice(&it).ok())
            .unwrap_or_else(|| {
                let within = TRIED_WITHIN.as_secs();
                Tried::refused(format!(
                    "it did not answer within {within} s, or its operator is too old to try"
                ))
            })
    }

    /// Sends a request to a member. `None` if it has no stream, or does not answer in time.
    pub(super) async fn call(
        &self,
        member: &MemberName,
        wrap: fn(federation::Trial) -> down::Message,
        trial: Vec<u8>,
        within: Duration,
    ) -> Option<Vec<u8>> {
        let stream = self.members.lock().get(member).cloned()?;
        let ticket = self.last.fetch_add(1, Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        {
            // A caller whose own stream ended has left its entry behind.
            let mut open = self.open.lock();
            open.retain(|_, waiting| !waiting.is_closed());
            open.insert((member.clone(), ticket), answer);
        }
        let message = Some(wrap(federation::Trial { ticket, trial }));
        let exchange = async {
            stream.send(Ok(Down { message })).await.ok()?;
            answered.await.ok()
        };
        timeout(within, exchange).await.ok()?
    }

    /// Passes an answer to its caller, if that still waits.
    pub(super) fn take(&self, member: &MemberName, answer: federation::Tried) {
        if let Some(open) = self.open.lock().remove(&(member.clone(), answer.ticket)) {
            let _ = open.send(answer.tried);
        }
    }
}
