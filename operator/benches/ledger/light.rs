//! A member that only holds its lease. It reads its slices and discards them, so that thousands
//! fit in one process. When it attaches, it says that it has the list of members, as one does that
//! attaches again, and so gets only the rows that are new.

use std::{future::pending, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, ensure};
use futures::StreamExt as _;
use hanse_core::{
    command::{Command, Newcomer, SignedCommand, admission_message},
    id::{FederationId, PrivateKey, PublicKey},
    state::Outcome,
};
use hanse_operator::{
    invitation::Invitation,
    peer::{
        Credentials, MAX_MESSAGE_BYTES, Peers, TcpNetwork,
        proto::federation::{
            Down, Heartbeat, Hello, JoinRequest, JoinResponse, Up, down,
            federation_client::FederationClient, up,
        },
    },
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::AbortHandle,
    time::{MissedTickBehavior, interval, sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Response, Status, transport::Channel};

use super::relay::Relay;

/// How long a newcomer waits before it asks again, and a voter before it opens another call for
/// heartbeats.
pub(super) const RETRY: Duration = Duration::from_secs(1);

/// Longer than any step takes.
const PATIENCE: Duration = Duration::from_mins(1);

/// Ends with it.
pub(super) struct Light(AbortHandle);

impl Drop for Light {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// How its stream reaches the leader.
#[derive(Clone)]
pub(super) enum Way {
    /// Over a connection of its own, to the voter of its invitation.
    Direct,
    /// Over one connection with the streams of others, as another voter would pass it on.
    Relayed(Arc<Relay>),
}

/// One stream.
struct Stream {
    client: FederationClient<Channel>,
    way: Way,
    /// Whose it is.
    key: PublicKey,
    federation: FederationId,
}

impl Light {
    /// Joins, and holds its lease from then on. `known` is a [`Known`](hanse_core::slice::Known) in
    /// JSON, what it says that it has.
    pub(super) async fn join(
        name: &str,
        invitation: Invitation,
        way: Way,
        known: watch::Receiver<Vec<u8>>,
    ) -> Result<Self> {
        let key = PrivateKey::from_seed(&rand::random());
        let credentials = Arc::new(Credentials::of(key.clone())?);
        let peers = Peers::new(credentials, Arc::new(TcpNetwork::default()));
        let voter = invitation.voters.first().context("no voter")?;
        let client = match &way {
            Way::Direct => FederationClient::new(peers.channel(voter))
                .max_decoding_message_size(MAX_MESSAGE_BYTES),
            Way::Relayed(relay) => relay.client.clone(),
        };
        let mut stream = Stream {
            client,
            way,
            key: key.public(),
            federation: invitation.federation,
        };
        let newcomer = Newcomer {
            name: name.parse()?,
            owner: invitation.owner.clone(),
            key: key.public(),
        };
        let admit = Command::Admit {
            invitation: invitation.key.public(),
            proof: { invitation.key }.sign(&admission_message(&invitation.federation, &newcomer)),
            newcomer,
        };
        let command = SignedCommand::sign(&invitation.federation, &key, 1, &admit);
        let command = serde_json::to_vec(&command)?;
        let joining = admitted(&mut stream.client, JoinRequest { command });
        let joined = timeout(PATIENCE, joining).await??;
        let outcome: Outcome = serde_json::from_slice(&joined.outcome)?;
        ensure!(
            matches!(outcome, Outcome::Accepted { .. }),
            "not admitted: {outcome:?}"
        );

        let (welcomed, first) = oneshot::channel();
        let mut welcomed = Some(welcomed);
        let held = tokio::spawn(async move {
            // The connection is open as long as there is somebody who could use it.
            let _peers = peers;
            loop {
                // Whatever ends a stream, an operator opens another.
                let has = known.borrow().clone();
                let _ = stream.attached(has, &mut welcomed).await;
                sleep(RETRY).await;
            }
        });
        let held = Self(held.abort_handle());
        timeout(PATIENCE, first).await??;
        Ok(held)
    }
}

impl Stream {
    /// Holds the lease for as long as one stream lasts.
    async fn attached(
        &mut self,
        known: Vec<u8>,
        welcomed: &mut Option<oneshot::Sender<()>>,
    ) -> Result<()> {
        let (up, messages) = mpsc::channel(8);
        let mut hello = Hello {
            federation: self.federation.0.to_vec(),
            known,
            ..Hello::default()
        };
        if let Way::Relayed(relay) = &self.way {
            hello.relayed_for = self.key.0.to_vec();
            hello.relayed_as = relay.number();
        }
        let number = hello.relayed_as;
        up.send(said(up::Message::Hello(hello))).await?;
        let messages = ReceiverStream::new(messages);
        let mut down = self.client.attach(messages).await?.into_inner();
        let first = down.next().await.context("no welcome")??;
        let Some(down::Message::Welcome(welcome)) = first.message else {
            anyhow::bail!("the first message is not Welcome");
        };
        if let Some(welcomed) = welcomed.take() {
            let _ = welcomed.send(());
        }
        let beats = async {
            match &self.way {
                Way::Direct => beat(up, Duration::from_millis(welcome.heartbeat_ms)).await,
                Way::Relayed(relay) => {
                    let _stream = (up, relay.beats(number));
                    pending::<()>().await;
                }
            }
        };
        tokio::select! {
            () = beats => {}
            () = forget(down) => {}
        }
        Ok(())
    }
}

/// Asks until a leader answers, as an operator does.
async fn admitted(
    client: &mut FederationClient<Channel>,
    request: JoinRequest,
) -> Result<JoinResponse, Status> {
    loop {
        match client.join(request.clone()).await {
            Err(status) if status.code() != Code::PermissionDenied => sleep(RETRY).await,
            answer => return answer.map(Response::into_inner),
        }
    }
}

fn said(message: up::Message) -> Up {
    Up {
        message: Some(message),
    }
}

async fn beat(up: mpsc::Sender<Up>, every: Duration) {
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for number in 1.. {
        ticks.tick().await;
        let beat = Heartbeat {
            number,
            unanswered_seconds: 0,
            challenge: 0,
        };
        if up.send(said(up::Message::Heartbeat(beat))).await.is_err() {
            return;
        }
    }
}

async fn forget(mut down: tonic::Streaming<Down>) {
    while let Some(Ok(_)) = down.next().await {}
}
