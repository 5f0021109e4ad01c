//! Holds the letters of [`hanse_core::failsafe`] for a moment: both sides of the service
//! `Failsafe`. A mailbox need not be trusted, because each promise is signed.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use hanse_core::{failsafe::Letter, id::PublicKey};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

use super::{
    address::{Peer, PeerKey},
    client::Peers,
    connections::MemberKeys,
    proto::federation::{
        Letters,
        failsafe_client::FailsafeClient,
        failsafe_server::{Failsafe, FailsafeServer},
    },
};

/// How long a letter is of use.
pub(crate) const KEPT_FOR: Duration = Duration::from_secs(2);

/// The letters from one member to another: two operators each ask once a second, and answer both
/// operators of the other member.
const MAX_PER_PAIR: usize = 16;

/// Room for 3,000 letters.
const MAX_BYTES: usize = 1 << 20;

/// A connection and a call between continents take about a second.
const EXCHANGE_WITHIN: Duration = Duration::from_secs(3);

/// The letters to one member, by sender.
type Inbox = BTreeMap<PublicKey, VecDeque<(Instant, Letter)>>;

#[derive(Default)]
pub struct Mailbox(Mutex<BTreeMap<PublicKey, Inbox>>);

impl Mailbox {
    /// Stores the letters of `caller`, and returns the letters to it. These stay, for the caller's
    /// other operator.
    pub(crate) fn exchange(&self, caller: PublicKey, letters: Vec<Letter>) -> Vec<Letter> {
        let mut inboxes = self.0.lock();
        for mut letter in letters {
            let recipient = std::mem::replace(&mut letter.peer, caller);
            let kept = inboxes
                .entry(recipient)
                .or_default()
                .entry(caller)
                .or_default();
            if kept.iter().all(|(_, known)| *known != letter) {
                kept.push_front((Instant::now(), letter));
                kept.truncate(MAX_PER_PAIR);
            }
        }
        let own = inboxes
            .get(&caller)
            .into_iter()
            .flat_map(Inbox::values)
            .flatten();
        own.filter(|(at, _)| at.elapsed() < KEPT_FOR)
            .map(|(_, letter)| letter.clone())
            .collect()
    }

    pub fn service(self: &Arc<Self>, members: MemberKeys) -> FailsafeServer<MailboxService> {
        FailsafeServer::new(MailboxService {
            mailbox: self.clone(),
            members,
        })
        .max_decoding_message_size(MAX_BYTES)
    }
}

pub struct MailboxService {
    mailbox: Arc<Mailbox>,
    members: MemberKeys,
}

#[tonic::async_trait]
impl Failsafe for MailboxService {
    async fn exchange(&self, request: Request<Letters>) -> Result<Response<Letters>, Status> {
        let caller = request
            .extensions()
            .get::<PeerKey>()
            .ok_or_else(|| Status::unauthenticated("the caller proved no key"))?;
        let mut letters = parse(request.get_ref());
        letters.retain(|letter| self.members.has(&letter.peer));
        Ok(Response::new(serialize(
            &self.mailbox.exchange(caller.0, letters),
        )))
    }
}

/// Exchanges letters with the mailbox of `peer`. A failure returns no letter: the caller uses
/// several mailboxes, and repeats its letters.
pub(crate) async fn exchange_at(peers: &Peers, peer: &Peer, letters: &[Letter]) -> Vec<Letter> {
    let mut client = FailsafeClient::new(peers.channel(peer)).max_decoding_message_size(MAX_BYTES);
    match timeout(EXCHANGE_WITHIN, client.exchange(serialize(letters))).await {
        Ok(Ok(answer)) => parse(answer.get_ref()),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

fn parse(message: &Letters) -> Vec<Letter> {
    serde_json::from_slice(&message.letters).unwrap_or_default()
}

fn serialize(letters: &[Letter]) -> Letters {
    Letters {
        letters: serde_json::to_vec(letters).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use hanse_core::id::Digest;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_letter_names_its_true_sender_and_a_flood_displaces_only_its_own_letters() {
        let (mailbox, [host, follower, loud]) = (
            Mailbox::default(),
            [1, 2, 3].map(|byte| PublicKey([byte; 32])),
        );
        let ask = |peer, byte| Letter::ask(peer, Digest([byte; 32]));
        assert_eq!(
            mailbox.exchange(host, vec![ask(follower, 0), ask(follower, 0)]),
            []
        );
        mailbox.exchange(loud, (0..100).map(|byte| ask(follower, byte)).collect());
        let received = mailbox.exchange(follower, Vec::new());
        assert_eq!(
            (received.len(), &received[0]),
            (1 + MAX_PER_PAIR, &ask(host, 0))
        );
        tokio::time::advance(KEPT_FOR).await;
        assert_eq!(mailbox.exchange(follower, Vec::new()), []);
    }
}
