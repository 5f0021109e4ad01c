//! The last losses of members: the time, the leader, the hosted workloads, the cost, and the
//! return.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Lease, OutageCost, State};
use crate::{
    command::PlacementChange,
    id::{Epoch, MemberName, OwnerName, WorkloadKey},
    level::Level,
    reason::Reason,
};

/// The losses that are kept. The oldest go first.
pub const MAX_OUTAGES: usize = 64;

/// The workloads that one outage lists. The history of each workload has its loss too.
const MAX_DATA_LOSSES: usize = 64;

/// The loss of one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Outage {
    /// The member.
    pub member: MemberName,
    /// The index of the entry that ended its lease.
    pub index: u64,
    /// When, in milliseconds since 1970, by the clock of the leader.
    pub time_ms: u64,
    /// The leader at that time.
    pub leader: MemberName,
    /// How many workloads ran there.
    pub workloads: u32,
    /// How many replicas of them.
    pub replicas: u32,
    /// Its cost, once all replacements were ready. Stays `None` if there are none, if any never
    /// became ready, or if the leader changed first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost: Option<OutageCost>,
    /// When it held a lease again, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub back_ms: Option<u64>,
    /// The workloads whose data failed over to a copy, at most 64.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub data: Vec<DataLoss>,
}

/// The bound on the writes that one workload lost with its primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataLoss {
    /// The workload.
    pub workload: WorkloadKey,
    /// All writes before this time were kept, in milliseconds since 1970. `None` if there was no
    /// copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_ms: Option<u64>,
}

impl State {
    /// The outages, the oldest first, without the workloads of other owners than `owner`.
    pub(crate) fn outages_for(&self, owner: &OwnerName) -> Vec<Outage> {
        let mut outages: Vec<_> = self.outages.iter().cloned().collect();
        for outage in &mut outages {
            outage.data.retain(|it| it.workload.owner == *owner);
        }
        outages
    }

    /// Records the members whose leases the entry at `index` ended or restored.
    pub(super) fn note_leases(
        &mut self,
        index: u64,
        leader: &MemberName,
        leases: &BTreeSet<(MemberName, Epoch)>,
    ) {
        if self.level < Level::HISTORY {
            return;
        }
        for (name, _) in leases {
            match self.members.get(name).map(|member| member.lease) {
                Some(Lease::Lost { epoch, .. }) if epoch.0 == index => {
                    let outage = self.outage(index, leader, name);
                    self.add_outage(outage);
                }
                Some(Lease::Held { epoch }) if epoch.0 == index => {
                    let time_ms = self.time_ms;
                    let mut outages = self.outages.iter_mut().rev();
                    if let Some(last) = outages.find(|outage| outage.member == *name) {
                        last.back_ms.get_or_insert(time_ms);
                    }
                }
                Some(_) | None => {}
            }
        }
    }

    fn add_outage(&mut self, outage: Outage) {
        if self.outages.len() == MAX_OUTAGES {
            self.outages.pop_front();
        }
        self.outages.push_back(outage);
    }

    /// Records the revocation of a primary as an outage, so that the writes that this plan gives up
    /// are listed.
    pub(super) fn note_revoked_primaries(&mut self, leader: &MemberName, plan: &[PlacementChange]) {
        if self.level < Level::SAFE_DATA {
            return;
        }
        for row in plan {
            let Reason::DataLost { member, .. } = &row.reason else {
                continue;
            };
            let last = self.outages.iter().rfind(|outage| outage.member == *member);
            if let Some(Lease::Revoked { epoch, .. }) =
                self.members.get(member).map(|row| row.lease)
                && last.is_none_or(|outage| outage.back_ms.is_some())
            {
                self.add_outage(self.outage(epoch.0, leader, member));
            }
        }
    }

    fn outage(&self, index: u64, leader: &MemberName, name: &MemberName) -> Outage {
        let rows = self.placements.at(name);
        let rows = rows.filter_map(|key| self.placements.get(key, name));
        let (workloads, replicas) = rows.fold((0_u32, 0_u32), |(workloads, replicas), row| {
            (
                workloads.saturating_add(1),
                replicas.saturating_add(row.share.total()),
            )
        });
        Outage {
            member: name.clone(),
            index,
            time_ms: self.time_ms,
            leader: leader.clone(),
            workloads,
            replicas,
            cost: None,
            back_ms: None,
            data: Vec::new(),
        }
    }

    /// Adds to the last outage of `member`, if that is still kept and not over.
    pub(super) fn note_data_loss(&mut self, member: &MemberName, loss: DataLoss) {
        let last = self
            .outages
            .iter_mut()
            .rev()
            .find(|it| it.member == *member);
        if let Some(outage) =
            last.filter(|it| it.back_ms.is_none() && it.data.len() < MAX_DATA_LOSSES)
        {
            outage.data.push(loss);
        }
    }

    /// Records the cost of the loss at `lost`, if that outage is still kept.
    pub(super) fn note_cost(&mut self, member: &MemberName, lost: Epoch, cost: OutageCost) {
        let mut outages = self.outages.iter_mut();
        if let Some(outage) = outages.find(|it| it.index == lost.0 && it.member == *member) {
            outage.cost = Some(cost);
        }
    }
}
