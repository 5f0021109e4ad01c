//! The ledger's state machine: everything the federation has decided, as values.
//!
//! [`State::apply`] is the only function that changes the state. It takes one entry of the log and
//! is a pure function of the state and the entry: no clock, no randomness, no iteration order that
//! a replica could see differently. A command that breaks a rule changes nothing but its issuer's
//! sequence number, and its outcome names the rule.
//!
//! In `state/`:
//!
//! - `rows`: the rows of the tables. `outcome`: the result of a command.
//! - `authorize`: the permissions for each command.
//! - `membership`, `workloads` and `placements`: the rules of the commands.
//! - `lineage`: where the data of each workload is. `data_decisions`: the decisions of its owner.
//! - `rollouts`: the stages of a new revision. `steering`: the owner's requests about them, and
//!   restarts.
//! - `history`: the last decisions about each workload. `outages`: the last losses of members.
//! - `trust`: handovers, key rotations and tombstones. `motions`: votes of owners. `circles`: the
//!   keys that seal Secrets.
//! - `standards`: rules and attestations. `quotas`: the limits of teams. `accounts`: the usage of
//!   guests.
//! - `encoding`: the state as bytes.
//! - `succession`: the recovery after the permanent loss of most voters, which no entry can decide.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::{
    chain::{self, Link},
    command::{Command, Lane, SignedCommand, VerifyError},
    id::{Digest, Epoch, FederationId, MemberName, NodeId, OwnerName, PublicKey, WorkloadKey},
    level::Level,
    mutation::{Mutation, is_on},
    per_host::{self, PerHost},
    timings::Timings,
    workload::is_default,
};

mod accounts;
mod authorize;
mod circles;
mod data_decisions;
mod decisions;
mod drills;
mod encoding;
#[cfg(test)]
mod fixture;
mod format1;
mod former_copies;
mod hard_stops;
mod history;
mod kept_copies;
mod lineage;
mod member_table;
mod membership;
mod motions;
mod outages;
mod outcome;
mod placements;
mod prepared;
mod quorums;
mod quotas;
mod rollouts;
mod room;
mod rows;
mod seats;
mod sources;
mod standards;
mod steering;
mod succession;
mod suppose;
mod tenures;
mod terms;
#[cfg(test)]
mod tests;
mod trust;
mod workload_table;
mod workloads;

pub use crate::cause::older::QUOTA_EXCEEDED;
pub use crate::{
    command::{Basis, CircleRef, KeyShare, NextKey, OutageCost, Surge},
    workload::Keep,
};
pub use accounts::UsageRow;
pub use circles::{Reader, Readers};
pub use data_decisions::FormerSource;
pub use encoding::DecodeStateError;
pub use history::{Decision, MAX_DECISIONS};
pub use member_table::Members;
pub use membership::FOUNDER_NODE;
pub use outages::{DataLoss, MAX_OUTAGES, Outage};
pub use outcome::{Outcome, Rejection};
pub use placements::MAX_PLAN_ROWS;
pub use quotas::QuotaUse;
pub use rows::{
    Completion, Counter, FailedTask, Invitation, Issuer, Lease, Member, MemberTrust, Placement,
    Removal, Rollout, Seat, Workload,
};
pub use standards::{Ballot, MemberAttestation, Standards};
pub use succession::{AHEAD, Succession};
pub use trust::Trust;
pub use workload_table::Workloads;

use history::Author;

/// Everything the federation has decided, after the entry at `index`.
///
/// Its tables are persistent maps: a clone is cheap and immutable, so readers block no writer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    /// Set by the first command, then never changed.
    pub federation: Option<FederationId>,
    /// The index of the last entry applied.
    pub index: u64,
    /// The hash chain's head at `index`.
    pub head: Digest,
    /// The leader's wall clock in the last command, in milliseconds since 1970. It goes back if a
    /// leader with a fast clock is followed by a leader with a correct clock, so the effect of a
    /// wrong clock ends with its term. Only invitations depend on it.
    pub time_ms: u64,
    /// The lease duration and the heartbeat interval of all members.
    #[serde(default)]
    pub timings: Timings,
    /// The index of the entry that set them.
    #[serde(default)]
    pub timings_since: Epoch,
    /// The longest lease that may still be running, in milliseconds: one granted before a change
    /// lasts as long as it was granted for.
    #[serde(default)]
    pub longest_lease_ms: u64,
    /// The level of the commands and rules in use.
    #[serde(default, skip_serializing_if = "Level::is_first")]
    pub level: Level,
    /// Whether the ledger was written in format 1, and has no command in a newer encoding yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub format_1: bool,
    /// The last time it went on without a majority of its voters, if it ever did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succession: Option<Succession>,
    /// The voters of the newest configuration.
    pub voters: BTreeSet<NodeId>,
    /// Each issuer's sequence numbers, also of revoked issuers: a number is never free again.
    pub issuers: OrdMap<PublicKey, Issuer>,
    /// All members ever admitted. Revoked members stay, as [`Lease::Revoked`], so that their names
    /// are not reused.
    pub members: Members,
    /// Invitations not yet used.
    pub invitations: OrdMap<PublicKey, Invitation>,
    /// The workloads of all owners.
    pub workloads: Workloads,
    /// The share of each workload on each host.
    pub placements: PerHost<Arc<Placement>>,
    /// The standbys of each workload, each with the entry that made it a standby.
    #[serde(default, skip_serializing_if = "PerHost::is_empty")]
    pub prepared: PerHost<Epoch>,
    /// The pending removals. Nothing else ever deletes an object in a host.
    #[serde(with = "per_host::host_first")]
    pub removals: PerHost<Removal>,
    /// The last decisions about each workload, as [`State::decisions`] returns them.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub history: OrdMap<WorkloadKey, Arc<Vec<Decision>>>,
    /// The last losses of members, the oldest first.
    #[serde(default, skip_serializing_if = "Vector::is_empty")]
    pub outages: Vector<Outage>,
    /// The tables of [`Level::TRUST`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub trust: Trust,
    /// The members in which deleted workloads left their data.
    #[serde(default, skip_serializing_if = "OrdMap::is_empty")]
    pub former_sources: OrdMap<WorkloadKey, FormerSource>,
    /// The tables of [`Level::STANDARDS`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub standards: Standards,
}

/// Where an entry stands in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogId {
    /// Its index.
    pub index: u64,
    /// The term it was put there in.
    pub term: u64,
    /// The leader of that term.
    pub leader: NodeId,
}

/// The part of a log entry that the state machine reads.
#[derive(Debug, Clone, Copy)]
pub enum Entry<'a> {
    /// The entry with which a leader starts its term.
    Blank,
    /// A change of the voters: the voters of every configuration in force, newest last.
    Membership(&'a [Vec<NodeId>]),
    /// A command with the wall clock of the leader that took it in.
    Command {
        /// Milliseconds since 1970.
        time_ms: u64,
        /// As it was signed.
        command: &'a SignedCommand,
    },
}

impl Default for State {
    fn default() -> Self {
        Self {
            federation: None,
            index: 0,
            head: chain::GENESIS,
            time_ms: 0,
            timings: Timings::default(),
            timings_since: Epoch(0),
            longest_lease_ms: 0,
            level: Level::FIRST,
            format_1: false,
            succession: None,
            voters: BTreeSet::new(),
            issuers: OrdMap::new(),
            members: Members::default(),
            invitations: OrdMap::new(),
            workloads: Workloads::default(),
            placements: PerHost::default(),
            prepared: PerHost::default(),
            removals: PerHost::default(),
            history: OrdMap::new(),
            outages: Vector::new(),
            trust: Trust::default(),
            former_sources: OrdMap::new(),
            standards: Standards::default(),
        }
    }
}

impl State {
    /// Applies the entry at `id`. `Some` outcome for commands only.
    pub fn apply(&mut self, id: LogId, entry: Entry<'_>) -> Option<Outcome> {
        let LogId { index, term, .. } = id;
        self.index = index;
        match entry {
            Entry::Blank => {
                self.head = chain::extend(&self.head, index, term, Link::Blank);
                None
            }
            Entry::Membership(configurations) => {
                self.head =
                    chain::extend(&self.head, index, term, Link::Membership(configurations));
                self.voters = configurations
                    .last()
                    .into_iter()
                    .flatten()
                    .copied()
                    .collect();
                None
            }
            Entry::Command { time_ms, command } => {
                let bytes = canonical(time_ms, command);
                self.head = chain::extend(&self.head, index, term, Link::Command(&bytes));
                self.time_ms = if self.level >= Level::CLOCK_OF_THE_LEADER {
                    time_ms
                } else {
                    self.time_ms.max(time_ms)
                };
                Some(self.decide(id, command))
            }
        }
    }

    fn decide(&mut self, id: LogId, signed: &SignedCommand) -> Outcome {
        match self.check_envelope(id, signed) {
            Ok(Admission::Repeated(outcome)) => outcome,
            Err(rejection) => Outcome::Rejected { rejection },
            Ok(Admission::Next(command)) => {
                let changes_readers = command.may_change_readers();
                let before = (!self.standards.accounts.is_empty()).then(|| self.clone());
                let executed = if self.format_1 || self.read_format_1(signed).is_some() {
                    self.execute_in_format_1(id.index, signed, *command)
                } else {
                    self.execute(id.index, signed, *command)
                };
                if let Some(before) = before {
                    self.follow_accounts(&before);
                }
                if changes_readers && executed.is_ok() && !self.trust.circles.is_empty() {
                    self.trust.readers_changed = id.index;
                }
                let outcome = match executed {
                    Ok(index) => Outcome::Accepted { index },
                    // The rejection is stored, and may quote the command.
                    Err(rejection) => Outcome::Rejected {
                        rejection: rejection.bounded(),
                    },
                };
                // A stranger's rejected command leaves no trace: otherwise strangers could fill the
                // table of issuers.
                if self.member_of(&signed.issuer).is_some() {
                    let issuer = self.issuers.entry(signed.issuer).or_default();
                    *issuer.counter(signed.lane) = Counter {
                        sequence: signed.sequence,
                        asked: Some(asked(signed)),
                        outcome: Some(outcome.clone()),
                    };
                }
                outcome
            }
        }
    }

    /// Signature and sequence: everything that must hold before any rule looks at the command.
    fn check_envelope(&self, id: LogId, signed: &SignedCommand) -> Result<Admission, Rejection> {
        let of_format_1 = self.read_format_1(signed);
        let founded = || match signed.read().ok().or_else(|| of_format_1.clone()) {
            Some(Command::Found { federation, .. }) => Some(federation),
            _ => None,
        };
        let federation = self.federation.or_else(founded);
        let federation = federation.ok_or_else(|| Rejection::NotFound {
            what: "federation".into(),
        })?;
        let command = match (signed.verify(&federation), of_format_1) {
            // The body is read only after its signature was verified.
            (Err(VerifyError::Unreadable(_)), Some(command)) => command,
            (verified, _) => verified?,
        };
        if command.level() > self.level {
            return Err(Rejection::AboveLevel {
                needs: command.level(),
                level: self.level,
            });
        }
        if is_on(Mutation::CheckSequence) {
            return Ok(Admission::Next(Box::new(command)));
        }
        let start = Counter::default();
        let last = self
            .issuers
            .get(&signed.issuer)
            .map_or(&start, |issuer| issuer.lane(signed.lane));
        match &last.outcome {
            Some(outcome)
                if signed.sequence == last.sequence && last.asked == Some(asked(signed)) =>
            {
                Ok(Admission::Repeated(outcome.clone()))
            }
            _ if last.sequence.checked_add(1) != Some(signed.sequence) => {
                Err(Rejection::OutOfSequence {
                    given: signed.sequence,
                    last: last.sequence,
                })
            }
            _ => {
                self.check_leader(id, signed)?;
                Ok(Admission::Next(Box::new(command)))
            }
        }
    }

    /// A decision counts only from the leader of its term. Another voter's signature, or a
    /// repetition in another term, decides nothing.
    fn check_leader(&self, id: LogId, signed: &SignedCommand) -> Result<(), Rejection> {
        if signed.lane == Lane::Member {
            return Ok(());
        }
        let expected = if self.level >= Level::DECISIONS_OF_THE_LEADER {
            let leads = self.member_at(id.leader);
            let leads = leads.is_some_and(|(_, member)| member.key == signed.issuer);
            leads.then_some(id.term)
        } else {
            Some(0)
        };
        if expected == Some(signed.term) {
            return Ok(());
        }
        Err(Rejection::NotPermitted {
            what: format!("a decision of term {}", id.term),
            by: "its leader, in that term".into(),
        })
    }

    fn execute(
        &mut self,
        index: u64,
        signed: &SignedCommand,
        command: Command,
    ) -> Result<u64, Rejection> {
        match command {
            Command::Found {
                federation,
                founder,
                timings,
                level,
            } => self.found(index, signed, federation, founder, (timings, level))?,
            Command::Admit {
                invitation,
                newcomer,
                proof,
            } => {
                self.may_enter_as_cluster(invitation, &newcomer, &proof)?;
                self.admit(index, signed, invitation, newcomer, &proof)?;
            }
            Command::AdmitWitness {
                invitation,
                newcomer,
                proof,
            } => {
                let name = newcomer.name.clone();
                self.admit(index, signed, invitation, newcomer, &proof)?;
                self.member_mut(&name)?.trust.is_witness = true;
            }
            asked => return self.execute_for_member(index, signed, asked),
        }
        Ok(index)
    }

    #[allow(clippy::too_many_lines, reason = "one arm for each command")]
    fn execute_for_member(
        &mut self,
        index: u64,
        signed: &SignedCommand,
        command: Command,
    ) -> Result<u64, Rejection> {
        let issuer = self.authorize(signed, &command)?;
        match command {
            Command::PutWorkload { key, base, spec } => {
                return self.put_workload(index, issuer, signed, &key, base, spec);
            }
            Command::Found { .. }
            | Command::Admit { .. }
            | Command::AdmitWitness { .. }
            | Command::Try { .. } => Ok(()),
            Command::Invite {
                invitation,
                owner,
                expires_ms,
            } => self.invite(signed, issuer, invitation, owner, expires_ms),
            Command::InviteWitness {
                invitation,
                owner,
                expires_ms,
            } => self.invite_witness(signed, issuer, invitation, owner, expires_ms),
            Command::Revoke { member } => self.revoke(index, &member),
            Command::Describe {
                attributes,
                version,
                level,
                memory,
            } => self.describe(index, &issuer, attributes, (version, level, memory)),
            Command::Volunteer { address, level } => self.volunteer(index, &issuer, address, level),
            Command::ChangeAddress { node, address } => self.change_address(&issuer, node, address),
            Command::PublishGrants { grants } => self.publish_grants(index, &issuer, grants),
            Command::PublishKinds { kinds, versions } => {
                self.publish_kinds(index, &issuer, kinds, versions)
            }
            Command::PublishForbiddenKinds { kinds } => self.forbid_kinds(index, &issuer, kinds),
            Command::RemoveWorkload { key, seen, orphan } => {
                self.remove_workload(index, &key, seen, orphan)
            }
            Command::ConfirmRemoval { workload, epoch } => {
                self.confirm_removal(&issuer, &workload, epoch)
            }
            Command::ConfirmTerms { workload, epoch } => {
                self.confirm_terms(&issuer, &workload, epoch);
                Ok(())
            }
            Command::ConfirmFences {
                workload,
                generation,
            } => {
                self.confirm_fences(&issuer, &workload, generation);
                Ok(())
            }
            Command::EraseCopy { workload, member } => self.erase_copy(index, workload, member),
            Command::Lapse { tenures } => {
                self.lapse(index, &tenures);
                Ok(())
            }
            Command::Stray { workload } => self.reclaim(index, issuer, &workload),
            Command::Complete { workload, objects } => self.complete(&issuer, &workload, objects),
            Command::Fail { workload, objects } => self.fail(&issuer, &workload, objects),
            Command::DecideData { workload, decision } => {
                self.decide_data(index, &workload, decision)
            }
            Command::Attest {
                workload,
                epoch,
                position,
            } => self.attest(index, &issuer, &workload, (epoch, position)),
            Command::Judge {
                workload,
                attempt,
                verdict,
            } => self.judge(&issuer, &workload, attempt, verdict),
            Command::Steer { workload, request } => self.steer(index, &workload, request),
            Command::Support { motion } => self.support(index, &issuer, motion),
            Command::Withdraw { motion } => self.withdraw(&issuer, &motion),
            Command::RotateKey { next } => self.rotate_key(&issuer, next),
            Command::PublishRecipient { recipient } => self.publish_recipient(&issuer, recipient),
            Command::PublishZones { zones } => self.publish_zones(&issuer, zones),
            Command::PublishGateway { gateway } => self.publish_gateway(index, &issuer, gateway),
            Command::ShareKey { circle, shares } => self.share_key(index, circle, shares),
            Command::SupportRules { rules } => self.support_rules(index, &issuer, rules),
            Command::SubmitAttestation { envelope } => self.take_attestation(index, &envelope),
            Command::PublishQuotas { quotas } => self.publish_quotas(&issuer, quotas),
            Command::ReportUsage { month, totals } => self.report_usage(&issuer, month, &totals),
            Command::Tick {
                time_ms,
                signatures,
            } => self.tick(index, time_ms, &signatures),
            Command::HandOver { handover } => self.hand_over(handover),
            Command::SetTimings { timings } => self.set_timings(index, timings),
            Command::RaiseLevel { to } => self.raise_level(to),
            Command::SettleTimings { since } => self.settle_timings(since),
            Command::ExpireLeases { leases } => self
                .expire_leases(index, &leases)
                .map(|()| self.note_leases(index, &issuer, &leases)),
            Command::RenewLeases { leases } => {
                self.renew_leases(index, &leases)?;
                self.resume_rollouts(&leases);
                self.note_leases(index, &issuer, &leases);
                Ok(())
            }
            Command::NoteCost { member, lost, cost } => {
                self.note_cost(&member, lost, cost);
                Ok(())
            }
            Command::Fence { leases } => self.fence(index, &leases),
            Command::FenceHardStops { leases } => self.fence_hard_stops(&leases),
            Command::Assign { changes, basis } => {
                let term = signed.term;
                let author = Author {
                    leader: issuer,
                    term,
                    basis,
                };
                self.assign(index, Some(&author), changes)
            }
        }
        .map(|()| index)
    }

    /// The longest lease that may still be running somewhere.
    #[must_use]
    pub fn longest_lease(&self) -> Duration {
        Duration::from_millis(self.longest_lease_ms.max(self.timings.lease_ms))
    }

    /// The member with this key, revoked or not.
    #[must_use]
    pub fn member_of(&self, key: &PublicKey) -> Option<(&MemberName, &Member)> {
        self.members.of(key)
    }

    /// Whether `member` votes in the newest configuration.
    #[must_use]
    pub fn is_voter(&self, member: &Member) -> bool {
        member
            .seat
            .as_ref()
            .is_some_and(|seat| self.voters.contains(&seat.node))
    }

    /// The member that sits in this seat.
    #[must_use]
    pub fn member_at(&self, node: NodeId) -> Option<(&MemberName, &Member)> {
        self.members.at(node)
    }

    /// The member that founded the federation.
    fn founder(&self) -> Option<&Member> {
        self.members
            .values()
            .find(|member| member.sponsor.is_none())
    }

    fn is_known_owner(&self, owner: &OwnerName) -> bool {
        self.members.values().any(|member| member.owner == *owner)
    }
}

/// The handling of a command with a valid signature and sequence number.
enum Admission {
    /// It is the next of its issuer: the rules look at it.
    Next(Box<Command>),
    /// It was applied before: the answer is the one it had.
    Repeated(Outcome),
}

/// The hash of a command's request, to tell a retry from another command with the same number.
fn asked(command: &SignedCommand) -> Digest {
    Digest(Sha256::digest(&command.body).into())
}

/// The bytes of a command that the chain covers: everything in it, each part with a fixed length or
/// its length first.
fn canonical(time_ms: u64, command: &SignedCommand) -> Vec<u8> {
    let mut bytes = time_ms.to_be_bytes().to_vec();
    bytes.extend_from_slice(&command.issuer.0);
    bytes.extend_from_slice(&command.position());
    bytes.extend_from_slice(&command.signature.0);
    bytes.extend_from_slice(command.body.as_bytes());
    bytes
}
