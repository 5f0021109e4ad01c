//! Chooses the voter for the next stream.
//!
//! A member's own voter comes first while it is in contact with a leader: then no third cluster can
//! interrupt the stream. The other voters are tried in turn. An attempt at a slow or dead voter
//! costs much of a lease, so a voter under suspicion is left out while the lease runs.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use hanse_core::id::PublicKey;
use tokio::time::Instant;

use super::attach::{LocalVoter, StreamVoter};
use crate::peer::Peer;

/// The pause before an own voter that has failed is preferred again. It doubles with each failure
/// in a term, up to the second value.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_mins(10);

/// The own voter was in contact with the leader of `term`, and still got no acknowledgement from
/// it.
#[derive(Clone, Copy)]
struct OwnFailure {
    term: u64,
    at: Instant,
    pause: Duration,
}

#[derive(Default)]
pub(super) struct Route {
    /// The position in the list of the own voter, if there is one, and the other voters.
    turn: usize,
    /// The voters that may have caused a failure since a stream last worked.
    suspects: BTreeSet<PublicKey>,
    own_failure: Option<OwnFailure>,
}

impl Route {
    /// `None` if no voter is known.
    pub(super) fn choose(
        &mut self,
        own: Option<Arc<dyn LocalVoter>>,
        voters: Vec<Peer>,
    ) -> Option<StreamVoter> {
        if own.as_deref().is_some_and(|own| self.prefers(own)) {
            self.turn = 0;
        }
        // The own voter alone would be asked again and again, also while it knows no leader.
        if voters
            .iter()
            .all(|voter| self.suspects.contains(&voter.key))
        {
            self.forgive();
        }
        let others = voters.into_iter().map(StreamVoter::Other);
        let targets: Vec<StreamVoter> = own
            .map(StreamVoter::Own)
            .into_iter()
            .chain(others)
            .collect();
        let is_trusted = |turn: &usize| match &targets[turn % targets.len()] {
            StreamVoter::Own(_) => true,
            StreamVoter::Other(voter) => !self.suspects.contains(&voter.key),
        };
        let trusted = (self.turn..self.turn + targets.len()).find(is_trusted);
        self.turn = trusted.unwrap_or(self.turn).checked_rem(targets.len())?;
        targets.into_iter().nth(self.turn)
    }

    /// Whether the own voter is the first choice now, also for a stream that works through another
    /// voter.
    pub(super) fn prefers(&self, own: &dyn LocalVoter) -> bool {
        own.contact().is_some_and(|leadership| {
            self.own_failure.is_none_or(|failure| {
                failure.term != leadership.term || failure.at.elapsed() >= failure.pause
            })
        })
    }

    /// The own voter has learned of a new leader, and is asked first.
    pub(super) fn restart(&mut self) {
        self.turn = 0;
    }

    /// A stream through `target` has failed, or could not be opened.
    pub(super) fn failed(&mut self, target: &StreamVoter, was_answered: bool) {
        self.turn += 1;
        if let StreamVoter::Own(own) = target
            && let Some(leadership) = own.contact().filter(|_| !was_answered)
        {
            let term = leadership.term;
            let earlier = self.own_failure.filter(|failure| failure.term == term);
            let pause = earlier.map_or(FIRST_PAUSE, |failure| LONGEST_PAUSE.min(failure.pause * 2));
            let at = Instant::now();
            self.own_failure = Some(OwnFailure { term, at, pause });
        }
    }

    /// The leader may have caused a silence, or was just replaced, perhaps because it is slow.
    pub(super) fn suspect_leader(&mut self, leader: Option<PublicKey>) {
        self.suspects.extend(leader);
    }

    /// The voter of `target` may have caused the failure of a stream.
    pub(super) fn suspect(&mut self, target: &StreamVoter) {
        if let StreamVoter::Other(voter) = target {
            self.suspects.insert(voter.key);
        }
    }

    /// A stream works, or the lease has ended: every voter is worth an attempt again.
    pub(super) fn forgive(&mut self) {
        self.suspects.clear();
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, StreamExt as _, future::BoxFuture};
    use tokio_stream::wrappers::ReceiverStream;

    use super::*;
    use crate::{peer::proto::federation::Up, uplink::attach::DownStream};

    fn next(route: &mut Route) -> (u8, StreamVoter) {
        let voter = |number| Peer {
            address: String::new(),
            key: PublicKey([number; 32]),
        };
        match route.choose(None, [1, 2, 3].map(voter).into()) {
            Some(StreamVoter::Other(voter)) => (voter.key.0[0], StreamVoter::Other(voter)),
            _ => panic!("there are only other voters"),
        }
    }

    #[test]
    fn after_a_silence_neither_the_relay_nor_the_leader_is_tried_while_a_third_voter_answers() {
        let mut route = Route::default();
        let (first, relay) = next(&mut route);
        route.failed(&relay, true);
        route.suspect(&relay);
        route.suspect_leader(Some(PublicKey([2; 32])));
        let (second, third_voter) = next(&mut route);
        route.failed(&third_voter, false);
        let (again, third_voter) = next(&mut route);
        route.failed(&third_voter, false);
        route.suspect(&third_voter);
        let (last, _) = next(&mut route);
        assert_eq!([first, second, again, last], [1, 3, 3, 1]);
        assert!(route.choose(None, Vec::new()).is_none());
    }

    /// An own voter that knows no leader.
    struct Leaderless;

    impl LocalVoter for Leaderless {
        fn attach(&self, _up: ReceiverStream<Up>) -> DownStream {
            futures::stream::empty().boxed()
        }

        fn another_leads(&self) -> BoxFuture<'static, ()> {
            futures::future::pending().boxed()
        }

        fn election_timeout(&self) -> Option<Duration> {
            None
        }
    }

    #[test]
    fn a_suspected_voter_is_tried_again_if_only_the_own_voter_is_left() {
        let other = Peer {
            address: String::new(),
            key: PublicKey([1; 32]),
        };
        let own: Arc<dyn LocalVoter> = Arc::new(Leaderless);
        let mut route = Route::default();
        route.suspect(&StreamVoter::Other(other.clone()));
        route.failed(&StreamVoter::Own(own.clone()), false);
        let next = route.choose(Some(own), vec![other]);
        assert!(matches!(next, Some(StreamVoter::Other(_))));
    }
}
