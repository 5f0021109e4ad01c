//! Distributes the newest slices to the members' sessions.
//!
//! The members that a change concerns get it at once. All other members get it with the next
//! *round*: one version of the slices for all members, so that their updates are equal and are
//! serialized only once. Within a round, the members take turns, because thousands of messages at
//! once would delay heartbeats, and the members with late heartbeats would cause the next round.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    id::MemberName,
    slice::{Concerned, Slices},
};
use parking_lot::Mutex;
use tokio::{
    sync::{
        broadcast,
        watch::{self, error::RecvError},
    },
    time::{Instant, sleep_until},
};

/// The number of time slots in a round.
const TURNS: u32 = 1_000;

/// The number of rounds that are buffered for a member that reads slowly. The update of a round is
/// serialized once for all members, but a member that misses a round needs an update of its own.
const ROUNDS: usize = 32;

/// The newest slices while this voter is the leader, and the sessions that wait for them.
pub(super) struct Feed {
    newest: watch::Sender<Option<Arc<Slices>>>,
    rounds: broadcast::Sender<Round>,
    /// The members with a session, each with a channel that signals the changes that concern the
    /// member.
    members: Mutex<BTreeMap<MemberName, watch::Sender<()>>>,
}

/// One version of the slices that all members read.
#[derive(Debug, Clone)]
struct Round {
    slices: Arc<Slices>,
    begun: Instant,
    /// The time over which the members' turns are spread.
    within: Duration,
}

impl Default for Feed {
    fn default() -> Self {
        Self {
            newest: watch::Sender::default(),
            rounds: broadcast::Sender::new(ROUNDS),
            members: Mutex::default(),
        }
    }
}

impl Feed {
    /// Returns a reader for a session of `member`.
    pub(super) fn reader(&self, member: &MemberName) -> Reader {
        let mut turn = DefaultHasher::new();
        member.hash(&mut turn);
        Reader {
            turn: u32::try_from(turn.finish() % u64::from(TURNS)).unwrap_or(0),
            news: self.news_for(member),
            newest: self.newest.subscribe(),
            rounds: self.rounds.subscribe(),
            next: None,
            has_news: false,
        }
    }

    /// Notified of each change that concerns `member`, once the newest slices have it.
    pub(super) fn news_for(&self, member: &MemberName) -> watch::Receiver<()> {
        let mut members = self.members.lock();
        members.entry(member.clone()).or_default().subscribe()
    }

    /// Forgets `member`, unless another of its sessions still listens.
    pub(super) fn leave(&self, member: &MemberName) {
        let mut members = self.members.lock();
        if { members.get(member) }.is_some_and(|it| it.receiver_count() == 0) {
            members.remove(member);
        }
    }

    /// Publishes `slices` as the newest version, and wakes the sessions of the `concerned` members.
    pub(super) fn publish(&self, slices: &Slices, concerned: &Concerned) {
        self.newest.send_replace(Some(Arc::new(slices.clone())));
        let members = self.members.lock();
        match concerned {
            Concerned::Everyone => members.values().for_each(|it| it.send_replace(())),
            Concerned::Members(names) => {
                let present = names.iter().filter_map(|name| members.get(name));
                present.for_each(|it| it.send_replace(()));
            }
        }
    }

    /// Starts a round: each member reads the newest slices in its turn, spread over the time
    /// `within`.
    pub(super) fn round(&self, within: Duration) {
        if let Some(slices) = self.newest.borrow().clone() {
            // The send fails if no session listens, which is harmless.
            let _ = self.rounds.send(Round {
                slices,
                begun: Instant::now(),
                within,
            });
        }
    }

    /// Clears the slices at the end of a term, and wakes all sessions.
    pub(super) fn end(&self) {
        self.newest.send_replace(None);
        let members = self.members.lock();
        members.values().for_each(|it| it.send_replace(()));
    }
}

/// One member's subscription to the feed.
pub(super) struct Reader {
    /// Which of [`TURNS`] is the member's.
    turn: u32,
    news: watch::Receiver<()>,
    /// `None` while this voter does not lead.
    pub(super) newest: watch::Receiver<Option<Arc<Slices>>>,
    rounds: broadcast::Receiver<Round>,
    /// The round in which the member's turn comes next.
    next: Option<Round>,
    /// Whether a change that concerns the member is pending. Before that change, the member reads
    /// all buffered rounds without waiting for its turn, because their updates are serialized once
    /// for all members.
    has_news: bool,
}

impl Reader {
    /// Waits for a change that concerns the member, or for the member's turn in the next round.
    /// Returns `None` if this voter is no longer the leader.
    pub(super) async fn next(&mut self) -> Result<Option<Arc<Slices>>, RecvError> {
        if !self.has_news {
            tokio::select! {
                changed = self.news.changed() => changed?,
                round = turn(&mut self.next, &mut self.rounds, self.turn) => return Ok(round),
            }
            self.has_news = true;
        }
        if let Some(round) = self.next.take().or_else(|| self.rounds.try_recv().ok()) {
            return Ok(Some(round.slices));
        }
        self.has_news = false;
        Ok(self.newest.borrow().clone())
    }
}

/// Waits for a round, and for the member's turn in it. The round stays in `next` if this is
/// cancelled.
async fn turn(
    next: &mut Option<Round>,
    rounds: &mut broadcast::Receiver<Round>,
    turn: u32,
) -> Option<Arc<Slices>> {
    while next.is_none() {
        match rounds.recv().await {
            Ok(round) => *next = Some(round),
            Err(broadcast::error::RecvError::Lagged(_)) => {}
            Err(broadcast::error::RecvError::Closed) => return None,
        }
    }
    let round = next.as_ref()?;
    sleep_until(round.begun + round.within * turn / TURNS).await;
    { next.take() }.map(|round| round.slices)
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_member_hears_at_once_what_concerns_it_and_everything_else_with_the_next_round() {
        let feed = Feed::default();
        let [one, two] = ["one", "two"].map(|name| name.parse::<MemberName>().unwrap());
        let mut slices = Slices::new(one.clone(), 1);
        let mut reader = feed.reader(&one);
        let within = Duration::from_secs(1);
        let mut heard = async || {
            let changed = timeout(2 * within, reader.next()).await.ok()?.unwrap();
            Some(changed.unwrap().number())
        };
        let mut publish = |concerned| {
            slices.advance(Arc::default(), Arc::default());
            feed.publish(&slices, &concerned);
        };
        let [of_one, of_two] = [&one, &two].map(|it| Concerned::Members([it.clone()].into()));
        publish(of_one.clone());
        let start = Instant::now();
        assert_eq!(heard().await, Some(1));
        assert_eq!(start.elapsed(), Duration::ZERO);
        publish(of_two.clone());
        publish(of_two.clone());
        assert_eq!(heard().await, None);
        feed.round(within);
        assert_eq!(heard().await, Some(3));
        publish(Concerned::Everyone);
        assert_eq!(heard().await, Some(4));
        // A round that began before a change for this member is read before that change.
        publish(of_two);
        feed.round(within);
        publish(of_one);
        let start = Instant::now();
        assert_eq!([heard().await, heard().await], [Some(5), Some(6)]);
        assert_eq!(start.elapsed(), Duration::ZERO);
        assert_eq!(heard().await, None);
        feed.leave(&one);
        assert!(feed.members.lock().contains_key(&one));
        drop(reader);
        feed.leave(&one);
        assert!(feed.members.lock().is_empty());
    }
}
