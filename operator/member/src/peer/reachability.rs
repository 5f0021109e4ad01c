//! Which voters reach one another at their peer addresses: both sides of the service
//! `Reachability`.

use std::{collections::BTreeMap, error::Error, sync::Arc, time::Duration};

use futures::future::join_all;
use hanse_core::{checkup::Probe, health::bounded, slice::Slice};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, timeout},
};
use tonic::{Code, Request, Response, Status};

use super::{
    address::Peer,
    client::Peers,
    proto::federation::{
        PingRequest, PingResponse, SurveyRequest, SurveyResponse,
        reachability_client::ReachabilityClient, reachability_server::Reachability,
    },
};

/// The most members in a survey: all voters, and the first of the members that offer to vote.
const MOST_PEERS: usize = 16;

/// A connection and a call between continents take about a second.
const PING_WITHIN: Duration = Duration::from_secs(4);

/// The callee's pings, and the way there and back.
const SURVEY_WITHIN: Duration = Duration::from_secs(10);

/// For how long a survey's result is reused, so that no caller makes a voter dial more often.
const FRESH_FOR: Duration = Duration::from_secs(2);

/// Asks each member that votes or offers to for the members that it reaches.
pub async fn survey(peers: &Peers, slice: &Slice) -> BTreeMap<String, Probe> {
    let asking = targets(slice)
        .into_iter()
        .map(|(name, peer)| async move { (name, ask(peers, &peer).await) });
    join_all(asking).await.into_iter().collect()
}

async fn ask(peers: &Peers, peer: &Peer) -> Probe {
    let mut client = ReachabilityClient::new(peers.channel(peer));
    let error = match timeout(SURVEY_WITHIN, client.survey(SurveyRequest {})).await {
        Ok(Ok(answer)) => {
            let reached = answer
                .get_ref()
                .reached
                .iter()
                .take(MOST_PEERS)
                .map(|name| bounded(name))
                .collect();
            return Probe::Answered { reached };
        }
        Ok(Err(status)) if status.code() == Code::Unimplemented => return Probe::Unsupported,
        Ok(Err(status)) => {
            let causes = std::iter::successors(status.source(), |&cause| cause.source());
            causes
                .last()
                .map_or_else(|| status.message().to_owned(), ToString::to_string)
        }
        Err(_) => format!("{} did not answer within {SURVEY_WITHIN:?}", peer.address),
    };
    Probe::Unreachable {
        error: bounded(&error),
    }
}

/// Whether the peer's address leads to the holder of its key. An older operator proves that by
/// refusing the call.
async fn ping(peers: &Peers, peer: &Peer) -> bool {
    let mut client = ReachabilityClient::new(peers.channel(peer));
    let answer = timeout(PING_WITHIN, client.ping(PingRequest {})).await;
    answer.is_ok_and(|result| {
        result
            .err()
            .is_none_or(|status| status.code() == Code::Unimplemented)
    })
}

fn targets(slice: &Slice) -> Vec<(String, Peer)> {
    let voters = &slice.federation.voters;
    let others = slice.members.keys().filter(|name| !voters.contains(*name));
    let seated = voters.iter().chain(others).filter_map(|name| {
        let member = slice
            .members
            .get(name)
            .filter(|it| !it.lease.is_revoked())?;
        let seat = member.seat.as_ref().filter(|it| !it.address.is_empty())?;
        Some((
            name.to_string(),
            Peer {
                address: seat.address.clone(),
                key: member.key,
            },
        ))
    });
    seated.take(MOST_PEERS).collect()
}

/// The callee's side.
pub struct ReachabilityService {
    peers: Arc<Peers>,
    slice: watch::Receiver<Option<Arc<Slice>>>,
    last: Mutex<Option<(Instant, SurveyResponse)>>,
}

impl ReachabilityService {
    /// A service that pings the members in `slice`.
    #[must_use]
    pub fn new(peers: Arc<Peers>, slice: watch::Receiver<Option<Arc<Slice>>>) -> Self {
        Self {
            peers,
            slice,
            last: Mutex::default(),
        }
    }
}

#[tonic::async_trait]
impl Reachability for ReachabilityService {
    async fn ping(&self, _: Request<PingRequest>) -> Result<Response<PingResponse>, Status> {
        Ok(Response::new(PingResponse {}))
    }

    async fn survey(&self, _: Request<SurveyRequest>) -> Result<Response<SurveyResponse>, Status> {
        let mut last = self.last.lock().await;
        if let Some((_, response)) = last.as_ref().filter(|(at, _)| at.elapsed() < FRESH_FOR) {
            return Ok(Response::new(response.clone()));
        }
        let known = self.slice.borrow().as_deref().map_or_default(targets);
        let pings = known
            .into_iter()
            .map(|(name, peer)| async move { ping(&self.peers, &peer).await.then_some(name) });
        let response = SurveyResponse {
            reached: join_all(pings).await.into_iter().flatten().collect(),
        };
        *last = Some((Instant::now(), response.clone()));
        Ok(Response::new(response))
    }
}
