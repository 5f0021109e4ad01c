//! Members and voters that send messages which their own engines never would.

use hanse_core::{level::Level, state::State};
use hanse_operator_member::peer::proto::raft::{
    AppendRequest, Configuration, Entry, LogId, Membership, Node, SnapshotHeader, SnapshotPart,
    Target, VoteId, VoteRequest, entry::Payload, raft_client::RaftClient, snapshot_part::Part,
};
use tonic::transport::Channel;

use super::testbed::{FEDERATION, PipeDialer, Pipes, Voter, describe, key, three_at, until};
use crate::replicate::network::Dialer as _;

/// Three voters. The second has applied the end of the joint configuration, in which the founder
/// alone still counts.
async fn settled(pipes: &Pipes, level: Level) -> [Voter; 3] {
    let voters = three_at(pipes, level).await;
    voters[1]
        .has_applied(voters[0].asks(describe("settled")).await)
        .await;
    voters
}

/// Returns a client that calls member 2 with the key of `liar`.
fn client(pipes: &Pipes, liar: &Voter) -> RaftClient<Channel> {
    let dialer = PipeDialer {
        pipes: pipes.clone(),
        caller: liar.key.public(),
    };
    RaftClient::new(dialer.channel("member-2:7443", key(2).public()))
}

fn heartbeat(liar: &Voter, victim: &Voter, term: u64) -> AppendRequest {
    AppendRequest {
        target: Some(Target {
            federation: FEDERATION.0.to_vec(),
            node: victim.ledger.node().0,
        }),
        vote: Some(VoteId {
            term,
            node: liar.ledger.node().0,
            committed: true,
        }),
        ..AppendRequest::default()
    }
}

fn founder_alone() -> Membership {
    Membership {
        configurations: vec![Configuration { voters: vec![1] }],
        nodes: vec![Node {
            id: 1,
            ..Node::default()
        }],
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn at_no_level_does_a_plain_member_lead_or_a_voter_use_up_the_terms() {
    for level in [Level::FIRST, Level::NEWEST] {
        let pipes = Pipes::default();
        let [founder, victim, voter] = settled(&pipes, level).await;
        let member = founder.welcome(4).await;
        victim.has_applied(member.ledger.node().0).await;

        assert!(
            client(&pipes, &member)
                .append(heartbeat(&member, &victim, 50))
                .await
                .is_err()
        );
        assert!(
            client(&pipes, &voter)
                .append(heartbeat(&voter, &victim, 1 << 58))
                .await
                .is_err()
        );
        victim
            .has_applied(founder.asks(describe("still-leads")).await)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_without_votes_does_not_lead() {
    let pipes = Pipes::default();
    let [_founder, victim, liar] = settled(&pipes, Level::NEWEST).await;
    let refused = client(&pipes, &liar)
        .append(heartbeat(&liar, &victim, 50))
        .await
        .unwrap_err();
    assert_eq!(refused.message(), "the sender shows no votes of a majority");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_alone_replaces_neither_the_state_nor_the_voters() {
    let pipes = Pipes::default();
    let [leader, victim, _third] = settled(&pipes, Level::NEWEST).await;
    let (term, state) = (leader.leads().await.term, victim.ledger.state());
    let id = |ahead| {
        Some(LogId {
            term,
            node: 1,
            index: state.index + ahead,
        })
    };
    let honest = heartbeat(&leader, &victim, term);

    let header = SnapshotHeader {
        target: honest.target.clone(),
        vote: honest.vote,
        last_log: id(100),
        membership_id: id(100),
        membership: Some(founder_alone()),
        ..SnapshotHeader::default()
    };
    let forged = State {
        index: state.index + 100,
        ..State::clone(&state)
    };
    let parts = [Part::Header(header), Part::Data(forged.encode().unwrap())]
        .map(|part| SnapshotPart { part: Some(part) });
    let refused = client(&pipes, &leader)
        .install_snapshot(futures::stream::iter(parts))
        .await
        .unwrap_err();
    assert_eq!(
        refused.message(),
        "most voters have not signed this snapshot"
    );

    let entries = vec![Entry {
        id: id(51),
        payload: Some(Payload::Membership(founder_alone())),
    }];
    let refused = client(&pipes, &leader)
        .append(AppendRequest {
            previous: id(50),
            entries,
            ..honest
        })
        .await
        .unwrap_err();
    assert_eq!(
        refused.message(),
        "most voters have not signed this change of the voters"
    );
    assert_eq!(victim.ledger.voters().len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_cannot_talk_a_voter_out_of_its_replica() {
    let pipes = Pipes::default();
    let [leader, victim, _third] = settled(&pipes, Level::NEWEST).await;
    let term = leader.leads().await.term;
    let claim = AppendRequest {
        acknowledged: Some(LogId {
            term,
            node: 1,
            index: 1_000,
        }),
        ..heartbeat(&leader, &victim, term)
    };
    let refused = client(&pipes, &leader).append(claim).await.unwrap_err();
    assert_eq!(
        refused.message(),
        "this voter never acknowledged that entry"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_claims_a_transfer_gets_no_vote_against_a_healthy_leader() {
    let pipes = Pipes::default();
    let [leader, victim, liar] = settled(&pipes, Level::NEWEST).await;
    let (term, node) = (leader.leads().await.term, liar.ledger.node().0);
    let request = VoteRequest {
        target: heartbeat(&liar, &victim, term).target,
        vote: Some(VoteId {
            term: term + 1,
            node,
            committed: false,
        }),
        last_log: Some(LogId {
            term,
            node: 1,
            index: 1_000,
        }),
        leader_transfer: true,
        mandate: Vec::new(),
    };
    let answer = client(&pipes, &liar).vote(request).await.unwrap();
    assert!(!answer.into_inner().granted);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_raises_its_own_term_follows_the_same_leader_in_a_later_term() {
    let pipes = Pipes::default();
    let [leader, _follower, challenger] = settled(&pipes, Level::NEWEST).await;
    let before = leader.leads().await.term;
    let trigger = challenger.ledger.raft().trigger();
    trigger.elect(false).await.unwrap();
    let after = until(challenger.ledger.leadership(), |now| {
        now.term > before && now.leader.is_some()
    });
    assert_eq!(after.await.leader, Some(leader.ledger.node()));
}
