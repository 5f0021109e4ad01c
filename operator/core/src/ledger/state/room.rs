//! The limits on each owner's part of the state that all voters hold.

use super::{Rejection, State, Workload, Workloads};
use crate::{
    command::{Command, SignedCommand},
    id::{MemberName, OwnerName, WorkloadKey},
    level::Level,
};

/// The most workloads of a federation: the size that the planner is measured for.
const MAX_WORKLOADS: usize = 100_000;

/// How many bytes an operator may use that has not said it: the limit in the chart.
const USUAL_MEMORY: u64 = 512 * 1024 * 1024;

/// The bytes of a voter's memory for each byte of a workload. A typical workload takes 8 and a
/// crafted workload 17. Writing a snapshot takes 2 more, and the rest is for everything else.
const MEMORY_PER_BYTE: u64 = 24;

/// An owner's workloads may take this many times the space that remains free. So each owner leaves
/// a part for the next, however many owners try. From the queues of switches: Choudhury and Hahne,
/// "Dynamic queue length thresholds for shared-memory packet switches", 1998.
const TIMES_FREE: u64 = 3;

/// The most members of a federation, revoked members included: twice the size that a leader is
/// measured for.
const MAX_MEMBERS: usize = 20_000;

/// The largest command of a member that is no workload, in bytes. The API server of a cluster with
/// thousands of definitions serves kinds that take half of it.
const MAX_OTHER_BYTES: usize = 512 * 1024;

impl State {
    /// Checks that a workload fits in place of its current version.
    pub(super) fn check_room(
        &self,
        key: &WorkloadKey,
        existing: Option<&Workload>,
        signed: &SignedCommand,
    ) -> Result<(), Rejection> {
        if existing.is_none() && self.workloads.len() >= MAX_WORKLOADS {
            return Err(Rejection::TooMany {
                what: "workloads".into(),
                most: MAX_WORKLOADS,
            });
        }
        let more = Workloads::bytes_for(signed);
        // Also that of a removed one.
        let replaced = self.workloads.get(key);
        let less = replaced.map_or(0, |it| Workloads::bytes_for(&it.proof));
        let bytes = self.workloads.bytes_of(&key.owner) + more - less;
        let free = self
            .bytes_for_workloads()
            .saturating_sub(self.workloads.bytes() + more - less);
        let is_too_much = more > less && bytes > TIMES_FREE * free;
        if self.level >= Level::BOUNDED_OWNERS && is_too_much {
            let owner = key.owner.clone();
            return Err(Rejection::NoMemory { owner, bytes });
        }
        Ok(())
    }

    /// The byte budget of all workloads, by the memory of a majority of the voters. So no single
    /// voter can block new workloads or exhaust the memory of the other voters.
    pub(super) fn bytes_for_workloads(&self) -> u64 {
        let voters = self.voters.iter().filter_map(|node| self.member_at(*node));
        let memory = voters.map(|(_, member)| match member.memory {
            0 => USUAL_MEMORY,
            said => said,
        });
        let mut memory: Vec<_> = memory.collect();
        memory.sort_unstable();
        let least_of_majority = memory.len().saturating_sub(1) / 2;
        memory.get(least_of_majority).unwrap_or(&USUAL_MEMORY) / MEMORY_PER_BYTE
    }

    /// Whether there is room for one more member of `owner`. Owners that are not endorsed count for
    /// the owner that brought them.
    pub(super) fn check_members(
        &self,
        owner: &OwnerName,
        sponsor: &MemberName,
    ) -> Result<(), Rejection> {
        let sponsor = self
            .members
            .get(sponsor)
            .filter(|_| self.level >= Level::TRUST);
        let patron = self.patron_of(sponsor.map_or(owner, |row| &row.owner));
        let owned = self
            .members
            .values()
            .filter(|row| self.patron_of(&row.owner) == patron);
        let owned = owned.count() as u64 + 1;
        let free = MAX_MEMBERS.saturating_sub(self.members.len() + 1) as u64;
        if owned > TIMES_FREE * free {
            return Err(Rejection::TooMany {
                what: "members".into(),
                most: MAX_MEMBERS,
            });
        }
        Ok(())
    }
}

/// Refuses a command that is too large for its kind.
pub(super) fn check_bytes(signed: &SignedCommand, command: &Command) -> Result<(), Rejection> {
    let has_a_bound = matches!(
        command,
        Command::Describe { .. }
            | Command::PublishGrants { .. }
            | Command::PublishKinds { .. }
            | Command::PublishForbiddenKinds { .. }
            | Command::Complete { .. }
            | Command::Fail { .. }
            | Command::Attest { .. }
            | Command::Judge { .. }
            | Command::PublishQuotas { .. }
            | Command::ReportUsage { .. }
            | Command::Steer { .. }
    );
    if has_a_bound && signed.body.len() > MAX_OTHER_BYTES {
        return Err(Rejection::Invalid {
            reason: format!("it must have at most {MAX_OTHER_BYTES} bytes"),
        });
    }
    Ok(())
}
