//! This member's seat in the quorum, if it has an address at which others reach it.
//!
//! A seat is a number that belongs to one volume for ever: the log index of the `Volunteer` command
//! that asked for it. The replica of a seat is created right after the answer and nowhere else. A
//! member whose replica is gone therefore asks for a new seat. An empty replica under an old number
//! could elect a second leader (docs/adr/0003).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::Context;
use futures::{FutureExt as _, future::BoxFuture};
use hanse_core::{
    command::Command,
    id::{NodeId, PublicKey},
    level::Level,
    state::{FOUNDER_NODE, Outcome},
};
use hanse_operator_member::{
    cluster::work_queue::backoff,
    environment::Environment,
    identity::{KeptMembership, Membership},
    peer::{
        Credentials, MAX_MESSAGE_BYTES, MAX_STRANGER_MESSAGE_BYTES, MemberKeys, Peer, PeerKey,
        Peers, Services,
        proto::federation::{
            federation_server::FederationServer, reachability_server::ReachabilityServer,
        },
        reachability::ReachabilityService,
        server,
    },
    settings::Settings,
    uplink::{LocalVoter, Uplink},
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use tonic::{service::Routes, transport::Channel};
use tracing::{error, info, warn};

use super::{
    batch::Batches,
    callers::follow_members,
    leader,
    leader_state::LeaderState,
    marked,
    metrics::VoterMetrics,
    sessions::{FederationService, OwnVoter, Sessions},
    term::Leader,
};
use crate::replicate::{
    compaction::{MOST_BYTES, keep_compacting},
    comparison::{keep_comparing, keep_voters_proven},
    erasure::keep_erasing,
    ledger::{self, Ledger, LedgerError},
    membership::{Patience, keep_quorum},
    network::Dialer,
    service::KnownVoters,
    unfit::Unfit,
    volume::Replicas,
};

/// If a seat fails after it was served for this long, the backoff starts again from its first step.
const STEADY: Duration = Duration::from_mins(1);

/// The inputs and outputs of the task that keeps this member's seat.
pub struct SeatKeeper {
    pub settings: Settings,
    pub environment: Environment,
    pub credentials: Arc<Credentials>,
    pub membership: KeptMembership,
    pub peers: Arc<Peers>,
    pub uplink: Uplink,
    /// The metrics of the voter.
    pub metrics: VoterMetrics,
    /// Publishes this voter for the stream of its own member.
    pub local: watch::Sender<Option<Arc<dyn LocalVoter>>>,
    /// Publishes the ledger of this process.
    pub ledger: watch::Sender<Option<Ledger>>,
    /// Publishes why the ledger is not open; `None` while it is, and where there is none.
    pub problem: watch::Sender<Option<String>>,
    /// Publishes the seat whose replica is an older copy, until a new replica has the state. The
    /// older replica must not vote, but the ledger can be recovered from it if no other voter is
    /// left.
    pub older: watch::Sender<Option<NodeId>>,
    /// A seat that the ledger gave to this process and whose replica was not opened yet.
    pub given: Option<NodeId>,
}

impl SeatKeeper {
    /// Serves the seat that this volume has, or asks for one, until `stop`.
    ///
    /// An error that ends the seat earlier, such as a full disk, is logged and reported by the
    /// readiness probe, and the seat is opened again. Meanwhile this member stays a host, through
    /// other voters. The process does not exit, because a process that could not restart would not
    /// stop its `Single` workloads when its lease expires (docs/adr/0019).
    pub fn keep(mut self, stop: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
        Box::pin(async move {
            let mut failures = 0;
            loop {
                let since = Instant::now();
                let served = self.take_seat(&stop).await;
                self.local.send_replace(None);
                self.ledger.send_replace(None);
                let why = match served {
                    Ok(()) if stop.is_cancelled() => return Ok(()),
                    // The ledger continues in another replica, after a succession.
                    Ok(()) => continue,
                    Err(why) => format!("{why:#}"),
                };
                failures = if since.elapsed() < STEADY {
                    failures + 1
                } else {
                    0
                };
                if self.problem.borrow().as_ref() != Some(&why) {
                    error!(
                        why,
                        "this member's replica of the ledger is not open; trying again, and going on as a host"
                    );
                }
                self.show(Some(why));
                let pause = stop.run_until_cancelled(sleep(backoff(failures)));
                if pause.await.is_none() {
                    return Ok(());
                }
            }
        })
    }

    /// Publishes why the ledger is not open; `None` if it is.
    fn show(&self, problem: Option<String>) {
        self.metrics.ledger_fails(problem.is_some());
        self.problem.send_replace(problem);
    }

    /// Opens a seat and serves it until `stop`, which is no error.
    async fn take_seat(&mut self, stop: &CancellationToken) -> anyhow::Result<()> {
        self.go_on_alone()?;
        let membership = self.membership.now();
        let founding = membership.founding;
        let seat = match self.stored_node()? {
            Some(node) => match self.open(node, founding).await {
                Err(error) if error.is_loss() => {
                    warn!(%node, %error, "this replica must no longer vote; requesting a new seat");
                    self.show(Some(error.to_string()));
                    if matches!(error, LedgerError::Older { .. }) {
                        self.older.send_replace(Some(node));
                    }
                    self.new_seat(stop).await?
                }
                opened => Some((opened?, node)),
            },
            None if founding => Some((self.open(FOUNDER_NODE, true).await?, FOUNDER_NODE)),
            None => self.new_seat(stop).await?,
        };
        let Some((ledger, node)) = seat else {
            return Ok(());
        };
        self.given = None;
        self.show(None);
        match self.serve_until(&ledger, node, &membership, stop).await {
            Ok(()) => {
                marked::mark_last(self.environment.kubernetes.as_ref(), &ledger).await;
                let closed = ledger.shutdown().await;
                closed.context("failed to close the ledger")
            }
            Err(why) => {
                // The ledger has already failed. Close it so that it can be opened again.
                let _ = ledger.close().await;
                if let Some(unfit) = why.downcast_ref::<Unfit>() {
                    let (replicas, why) = (self.replicas(), unfit.to_string());
                    let noted = replicas.give_up(node, &why).await;
                    noted.context("failed to set a replica aside")?;
                }
                Err(why)
            }
        }
    }

    /// Requests a seat and opens its replica. Returns `None` at `stop`, or if this member is to
    /// recover the ledger alone. While the disk rejects writes, the first assigned seat is retried,
    /// because each request adds an entry to the ledger.
    async fn new_seat(
        &mut self,
        stop: &CancellationToken,
    ) -> anyhow::Result<Option<(Ledger, NodeId)>> {
        // A seat from before a succession is not valid in this ledger.
        let first = self.first_index();
        self.given = self.given.filter(|node| node.0 >= first);
        if self.given.is_none() {
            let mut followed = self.membership.follow();
            let decided = followed.wait_for(|it| it.heir.is_some());
            self.given = tokio::select! {
                biased;
                () = stop.cancelled() => None,
                _ = decided => None,
                node = self.ask_for_a_seat() => Some(node?),
            };
        }
        match self.given {
            Some(node) => Ok(Some((self.open(node, true).await?, node))),
            None => Ok(None),
        }
    }

    /// Requests a seat from the ledger. Never returns if this member has no peer address.
    async fn ask_for_a_seat(&self) -> anyhow::Result<NodeId> {
        match self.settings.peer_address.clone() {
            Some(address) => volunteer(&self.uplink, address, self.environment.build.level).await,
            None => std::future::pending().await,
        }
    }

    /// Runs the voter's tasks until `stop`, until a task ends, or until the membership's heir or
    /// succession differs from `now`.
    async fn serve_until(
        &self,
        ledger: &Ledger,
        node: NodeId,
        now: &Membership,
        stop: &CancellationToken,
    ) -> anyhow::Result<()> {
        let mut tasks = self.serve(ledger, stop).await?;
        let mut followed = self.membership.follow();
        let another =
            followed.wait_for(|it| (it.heir, it.succession) != (now.heir, now.succession));
        let run = async {
            if now.founding {
                self.found(ledger).await?;
            }
            let later =
                futures::future::join(self.forget_former(node, ledger), self.tell_address(node));
            stop.run_until_cancelled(later).await;
            stop.cancelled().await;
            Ok(())
        };
        tokio::select! {
            biased;
            ended = run => ended,
            _ = another => Ok(()),
            why = ledger.ended() => Err(why).context("the voter's engine ended"),
            why = ledger.rewound() => Err(why.into()),
            Some(ended) = tasks.join_next() => {
                ended.context("a task of the voter panicked")?.context("the voter stopped")?;
                // A task ends without an error only at `stop`, or when the ledger is closed.
                anyhow::ensure!(stop.is_cancelled(), "the voter's ledger is closed");
                Ok(())
            }
        }
    }

    async fn open(&self, node: NodeId, is_new: bool) -> Result<Ledger, LedgerError> {
        if let Some(why) = self.replicas().given_up(node) {
            return Err(LedgerError::GivenUp(why));
        }
        let federation = self.membership.now().federation;
        let client = self.environment.kubernetes.as_ref();
        let settings = ledger::Settings {
            directory: self.replicas().of(node),
            federation,
            node,
            key: self.credentials.key.clone(),
            is_new,
            level: self.environment.build.level,
            was: marked::mark(client, federation).await,
            known_voters: self.known_voters(),
        };
        let ledger = Ledger::open_for(
            Arc::new(self.uplink.clone()),
            settings,
            Arc::new(PinnedDialer(self.peers.clone())),
            self.environment.clock.clone(),
        )
        .await?;
        info!(%node, "opened the ledger");
        self.ledger.send_replace(Some(ledger.clone()));
        Ok(ledger)
    }

    /// Starts the voter's tasks, such as its listener, the leader's loop and the changes of the
    /// voters.
    async fn serve(
        &self,
        ledger: &Ledger,
        stop: &CancellationToken,
    ) -> anyhow::Result<JoinSet<anyhow::Result<()>>> {
        let state = Arc::new(LeaderState::new(
            self.settings.name.clone(),
            ledger.clone(),
            &self.environment.boot,
        ));
        let sessions = Arc::new(Sessions {
            leader: state.clone(),

            peers: self.peers.clone(),
            slice: self.uplink.slice(),
            batches: Batches::default(),
        });
        let mut tasks = JoinSet::new();
        if self.settings.peer_address.is_some() {
            self.listen(ledger, sessions.clone(), stop, &mut tasks)
                .await?;
        }
        let leader = Leader {
            state,
            raises_after: self.environment.build.raises_after,
            slice: self.uplink.slice(),
            metrics: self.metrics.clone(),
        };
        let leading = stop.clone();
        tasks.spawn(async move {
            leader::run(leader, leading).await;
            Ok(())
        });
        let grown = keep_quorum(ledger.clone(), Patience::default());
        tasks.spawn(grown.map(Ok));
        let compacted = keep_compacting(ledger.clone(), MOST_BYTES);
        tasks.spawn(compacted.map(Ok));
        tasks.spawn(keep_erasing(ledger.clone()).map(Ok));
        tasks.spawn(keep_voters_proven(ledger.clone()).map(Ok));
        let compared = keep_comparing(ledger.clone(), self.environment.build.compares_every);
        tasks.spawn(async move { compared.await.map_err(anyhow::Error::from) });
        if let Some(client) = self.environment.kubernetes.clone() {
            let marking = marked::keep_marking(client, ledger.clone());
            tasks.spawn(marking.map(Ok));
        }
        self.local.send_replace(Some(Arc::new(OwnVoter(sessions))));
        Ok(tasks)
    }

    /// The voters that this member was told of.
    fn known_voters(&self) -> KnownVoters {
        let membership = self.membership.clone();
        KnownVoters(Arc::new(move |key| {
            membership.look(|it| it.voters.iter().any(|voter| voter.key == *key))
        }))
    }

    /// Serves calls of other operators: members' streams and the other voters.
    async fn listen(
        &self,
        ledger: &Ledger,
        sessions: Arc<Sessions>,
        stop: &CancellationToken,
        tasks: &mut JoinSet<anyhow::Result<()>>,
    ) -> anyhow::Result<()> {
        let address = &self.settings.peer_listen;
        let listening = self.environment.network.listen(address).await;
        let listener = listening
            .with_context(|| format!("failed to listen for other operators on {address}"))?;
        let raft = ledger.service(|extensions| {
            let key = extensions.get::<PeerKey>().map(|key| key.0);
            key.ok_or_else(|| tonic::Status::unauthenticated("the caller proved no key"))
        });
        let federation = FederationServer::new(FederationService(sessions));
        let small = MAX_STRANGER_MESSAGE_BYTES;
        let few = federation.clone().max_decoding_message_size(small);
        let reachability = ReachabilityService::new(self.peers.clone(), self.uplink.slice());
        let voters = self.membership.now().voters.into_iter();
        let known: BTreeSet<PublicKey> = voters.map(|voter| voter.key).collect();
        let members = MemberKeys::new(known);
        let services = Services {
            // A replica may know a voter only from its log, and must still answer that voter.
            strangers: Routes::new(few).add_service(raft.clone().max_decoding_message_size(small)),
            members: Routes::new(federation.max_decoding_message_size(MAX_MESSAGE_BYTES))
                .add_service(raft)
                .add_service(self.uplink.permits().mailbox.service(members.clone()))
                .add_service(self.uplink.permits().lobby.service())
                .add_service(ReachabilityServer::new(reachability)),
            is_voter: self.known_voters().0,
        };
        tasks.spawn(follow_members(ledger.clone(), members.clone()));
        let (credentials, stopping) = (self.credentials.clone(), stop.clone());
        let refusals = self.metrics.refusals.clone();
        tasks.spawn(async move {
            let stopped = stopping.cancelled();
            let serving =
                server::serve(listener, &credentials, members, services, refusals, stopped);
            serving.await.context("failed to serve other operators")
        });
        Ok(())
    }

    /// The replicas on this volume.
    pub(super) fn replicas(&self) -> Replicas {
        Replicas::new(self.environment.disk.clone(), &self.settings.data_dir)
    }
}

/// Voters dial one another as members dial voters: by address, pinned to a key.
struct PinnedDialer(Arc<Peers>);

impl Dialer for PinnedDialer {
    fn channel(&self, address: &str, key: PublicKey) -> Channel {
        self.0.channel(&Peer {
            address: address.to_owned(),
            key,
        })
    }
}

/// Proposes `Volunteer` and waits until the ledger answers.
async fn volunteer(uplink: &Uplink, address: String, level: Level) -> anyhow::Result<NodeId> {
    match uplink
        .propose(Command::Volunteer {
            address: address.clone(),
            level,
        })
        .await?
    {
        Outcome::Accepted { index } => Ok(NodeId(index)),
        Outcome::Rejected { rejection } => {
            anyhow::bail!(
                "the ledger rejected '{address}' as this member's --peer-address: {rejection}"
            )
        }
    }
}
