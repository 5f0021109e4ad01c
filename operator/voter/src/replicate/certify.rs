//! Collects certificates, the signatures of a majority of the voters: for the leader's election,
//! for the next set of voters, and for members' statements.

use std::{collections::BTreeSet, sync::Arc};

use hanse_core::{
    certificate::{Certificate, Handover, Voters, signers},
    command::{Command, SignedCommand, tick_message},
    id::{Digest, NodeId, OwnerName, PrivateKey},
    keyring::Keyring,
    level::Level,
    state::Outcome,
    statement::{Mandate, Statement},
};

use super::{facts::Fact, ledger::Ledger, network::attest::are_most_voters};

impl Ledger {
    /// The keys of this voter's member.
    #[doc(hidden)]
    #[must_use]
    pub fn ring(&self) -> Keyring {
        self.network().notary.member.ring()
    }

    /// Returns the key of this voter's member that this replica's state lists.
    pub(crate) fn own_key(&self) -> PrivateKey {
        let state = self.state();
        self.ring()
            .known(|key| state.member_of(key).is_some())
            .clone()
    }

    /// Returns the mandate: the proof that a majority of the current voters follows this voter in
    /// `term`. Below [`Level::TRUST`], the mandate may lack signatures.
    pub async fn mandate(&self, term: u64) -> Option<Arc<Mandate>> {
        let mut last = self.last_mandate().lock().await;
        let (network, state) = (self.network(), self.state());
        let voters = state.voter_keys();
        if let Some((_, mandate)) = last
            .as_ref()
            .filter(|(of, it)| *of == voters && it.term == term)
        {
            return Some(mandate.clone());
        }
        let mut mandate = network.notary.votes(term);
        if state.level < Level::TRUST {
            return Some(mandate.into());
        }
        let message = mandate.message(&self.federation());
        // The voters or their keys have changed since the election.
        if !are_most_voters(&signers(&mandate.certificate.signatures, &message), &state) {
            let canvass = network.canvass(&voters, 0, &Fact::Mandate(mandate.clone()));
            for vote in canvass.of_majority(&state, &message).await?.signatures {
                network.notary.add_vote(term, vote);
            }
            mandate = network.notary.votes(term);
        }
        mandate.certificate.handovers = state.trust.handovers.iter().cloned().collect();
        Some(last.insert((voters, mandate.into())).1.clone())
    }

    /// Collects the signatures of a majority of the voters for `statement`, which must be true in
    /// this replica.
    pub async fn certify(&self, statement: Statement, nonce: Digest) -> Option<Certificate> {
        let state = self.state();
        let message = statement.message(&self.federation(), &nonce);
        let canvass = self.network().canvass(
            &state.voter_keys(),
            state.index,
            &Fact::Statement(statement, nonce),
        );
        canvass.of_majority(&state, &message).await
    }

    /// Returns a `Tick` command with this voter's wall clock time, if the clocks of a majority of
    /// the voters agree.
    #[doc(hidden)]
    pub async fn tick(&self) -> Option<Command> {
        let (state, time_ms) = (self.state(), self.now_ms());
        let message = tick_message(&self.federation(), time_ms);
        let canvass =
            self.network()
                .canvass(&state.voter_keys(), state.index, &Fact::Time(time_ms));
        let signatures = canvass.of_majority(&state, &message).await?.signatures;
        Some(Command::Tick {
            time_ms,
            signatures,
        })
    }

    /// Commits a handover: the voters' signed consent to `nodes` as the next set of voters. The
    /// error says why the handover failed.
    pub(super) async fn hand_over(&self, nodes: &BTreeSet<NodeId>) -> Result<(), String> {
        let (network, federation) = (self.network(), self.federation());
        let version = network.state.newest();
        let (state, old) = (&version.state, version.state.voter_keys());
        let voters: Option<Voters> = nodes
            .iter()
            .map(|node| Some((*node, state.member_at(*node)?.1.key)))
            .collect();
        let mut handover = Handover {
            after: version.configured_at(),
            voters: voters.ok_or("a seat is gone")?,
            signatures: Vec::new(),
        };
        let asked = old
            .clone()
            .into_iter()
            .chain(handover.voters.clone())
            .collect();
        let canvass = network.canvass(&asked, state.index, &Fact::Handover(handover.clone()));
        let signed = canvass
            .until(&handover.message(&federation), |signers| {
                are_most_voters(signers, state) && handover.is_carried_by(signers, &old)
            })
            .await;
        handover.signatures = signed.ok_or("too few voters signed the handover")?;

        let (key, term) = (self.own_key(), self.leadership().borrow().term);
        let last = self.read(|now| {
            now.issuers
                .get(&key.public())
                .map_or(0, |it| it.leader.sequence)
        });
        let command = SignedCommand::sign_in(
            term,
            &federation,
            &key,
            last + 1,
            &Command::HandOver { handover },
        );
        match self
            .propose_as_leader(term, command)
            .await
            .map_err(|error| error.to_string())?
        {
            Outcome::Accepted { .. } => Ok(()),
            Outcome::Rejected { rejection } => Err(rejection.to_string()),
        }
    }

    /// Notes that this voter's own owner votes to expel `owner`.
    #[doc(hidden)]
    pub fn petition(&self, owner: OwnerName) {
        let state = self.state();
        if let Some((_, own)) = state.member_at(self.node()) {
            self.network()
                .notary
                .shunned
                .petition(&state, &own.owner, owner);
        }
    }
}
