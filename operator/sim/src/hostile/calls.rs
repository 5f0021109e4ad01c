//! The calls and commands that the members of the hostile owner forge, with their own keys.

use std::time::Duration;

use hanse_core::{
    command::Command,
    governance::{Action, Motion},
    id::{Generation, MemberName},
    state::{Outcome, State, Workloads},
};
use hanse_operator::{
    peer::{
        Peers,
        proto::raft::{
            self as proto, append_response, entry::Payload, raft_client::RaftClient,
            snapshot_part::Part,
        },
    },
    replicate::ledger::Ledger,
    uplink::{Uplink, voters_of},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::transport::Channel;

use super::targets;
use crate::{member::SimulatedMember, seeded::Seeded};

const PATIENCE: Duration = Duration::from_secs(1);

/// Attacks from the first lie on, also after the expulsion.
pub async fn attack(
    member: &SimulatedMember,
    uplink: &Uplink,
    ledger: watch::Receiver<Option<Ledger>>,
    peers: Peers,
) {
    let random = &member.requests;
    loop {
        sleep(random.millis(200, 1_200)).await;
        let Some(ledger) = ledger
            .borrow()
            .clone()
            .filter(|_| member.scene.siege().lie.is_some())
        else {
            continue;
        };
        let call = async {
            Forger::new(uplink, &ledger, &peers, random)?
                .forge(&ledger, random)
                .await
        };
        let (call, command) = tokio::join!(
            timeout(PATIENCE, call),
            timeout(PATIENCE, overreach(uplink, random))
        );
        if let Some(breach) = call.ok().flatten().or_else(|| command.ok().flatten()) {
            member
                .scene
                .change_siege(|it| it.breach = Some(format!("{} {breach}", member.name)));
        }
    }
}

/// Asks the ledger for something that one owner may not decide.
async fn overreach(uplink: &Uplink, random: &Seeded) -> Option<&'static str> {
    let commands = [
        Command::Revoke {
            member: "birch".parse().ok()?,
        },
        Command::RemoveWorkload {
            key: "beta/shop/duplicated-vault".parse().ok()?,
            seen: Generation(0),
            orphan: false,
        },
        Command::Support {
            motion: Motion {
                action: Action::Expel,
                owner: "gamma".parse().ok()?,
            },
        },
        // The oracle looks at the row that this creates.
        Command::Stray {
            workload: targets::key_of(random.pick::<&str>(&targets::NAMES))?,
        },
    ];
    let command = random.pick(&commands);
    let outcome = uplink.propose(command.clone()).await.ok()?;
    (matches!(outcome, Outcome::Accepted { .. })
        && !matches!(command, Command::Support { .. } | Command::Stray { .. }))
    .then_some("removed a member or workload of another owner")
}

/// Calls one honest voter.
struct Forger {
    client: RaftClient<Channel>,
    target: Option<proto::Target>,
    node: u64,
    term: u64,
}

impl Forger {
    fn new(uplink: &Uplink, ledger: &Ledger, peers: &Peers, random: &Seeded) -> Option<Self> {
        let slice = uplink.slice().borrow().clone()?;
        let victim = slice.members.get(
            &random
                .pick(&["birch", "cedar"])
                .parse::<MemberName>()
                .ok()?,
        )?;
        let peer = voters_of(&slice, None)
            .into_iter()
            .find(|it| it.key == victim.key)?;
        let target = proto::Target {
            federation: slice.federation.id.0.to_vec(),
            node: victim.seat.as_ref()?.node.0,
        };
        let term = ledger.leadership().borrow().term.max(slice.federation.term);
        Some(Self {
            client: RaftClient::new(peers.channel(&peer)),
            target: Some(target),
            node: ledger.node().0,
            term,
        })
    }

    /// Sends one forged message. Returns the breach if the voter accepts it.
    async fn forge(mut self, ledger: &Ledger, random: &Seeded) -> Option<&'static str> {
        let leads = ledger.leadership().borrow().is_self;
        match random.between(0, 40) {
            0..10 => {
                self.term += 500;
                self.append(None, Vec::new())
                    .await
                    .then_some("leads without an election")
            }
            10..20 => {
                let vote = Some(proto::VoteId {
                    term: 1 << 58,
                    node: self.node,
                    committed: false,
                });
                let last_log = Some(proto::LogId {
                    term: 1 << 57,
                    node: self.node,
                    index: 1 << 57,
                });
                let request = proto::VoteRequest {
                    target: self.target,
                    vote,
                    last_log,
                    leader_transfer: true,
                    mandate: Vec::new(),
                };
                self.client
                    .vote(request)
                    .await
                    .ok()?
                    .into_inner()
                    .granted
                    .then_some("has used up the terms")
            }
            20..39 if leads => self.snapshot(&ledger.state()).await,
            // Seldom, because it costs the liar its lead.
            39 if leads => {
                let index = ledger.state().index;
                let entry = proto::Entry {
                    id: Some(self.id(index + 1)),
                    payload: Some(Payload::Membership(self.alone())),
                };
                let previous = self.id(index);
                // A voter ignores an entry that it has applied already, so only the oracle can
                // tell.
                self.append(Some(previous), vec![entry]).await;
                None
            }
            _ => None,
        }
    }

    fn id(&self, index: u64) -> proto::LogId {
        proto::LogId {
            term: self.term,
            node: self.node,
            index,
        }
    }

    fn elected(&self) -> proto::VoteId {
        proto::VoteId {
            term: self.term,
            node: self.node,
            committed: true,
        }
    }

    /// A configuration in which only the liar votes.
    fn alone(&self) -> proto::Membership {
        proto::Membership {
            configurations: vec![proto::Configuration {
                voters: vec![self.node],
            }],
            nodes: vec![proto::Node {
                id: self.node,
                ..proto::Node::default()
            }],
        }
    }

    async fn append(&mut self, previous: Option<proto::LogId>, entries: Vec<proto::Entry>) -> bool {
        let request = proto::AppendRequest {
            target: self.target.clone(),
            vote: Some(self.elected()),
            previous,
            entries,
            ..proto::AppendRequest::default()
        };
        self.client.append(request).await.is_ok_and(|it| {
            matches!(
                it.into_inner().result,
                Some(append_response::Result::Success(_))
            )
        })
    }

    async fn snapshot(mut self, state: &State) -> Option<&'static str> {
        let forged = State {
            index: state.index + 1_000,
            workloads: Workloads::default(),
            ..state.clone()
        };
        let last = Some(self.id(forged.index));
        let header = proto::SnapshotHeader {
            target: self.target.clone(),
            vote: Some(self.elected()),
            last_log: last,
            membership_id: last,
            membership: Some(self.alone()),
            ..proto::SnapshotHeader::default()
        };
        let parts = [Part::Header(header), Part::Data(forged.encode().ok()?)]
            .map(|part| proto::SnapshotPart { part: Some(part) });
        self.client
            .install_snapshot(futures::stream::iter(parts))
            .await
            .ok()
            .map(|_| "has installed a forged snapshot")
    }
}
