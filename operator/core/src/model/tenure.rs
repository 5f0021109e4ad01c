//! The terms on which the host of a `Single` may run it without a lease (docs/adr/0059).
//!
//! ```text
//!  host     lease ──► patience ──► while every successor promises not to start ──► it stops
//!  ledger   lost  ──► patience ──► fence ──► a successor is placed ──► its promises run out ──► it starts
//! ```

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    id::{Epoch, MemberName},
    workload::{OnDisconnect, WorkloadSpec, is_default},
};

/// How long a host runs on after the end of its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Patience {
    /// For this time.
    Seconds(u32),
    /// Until it learns that the workload has moved.
    Unlimited,
}

impl Default for Patience {
    fn default() -> Self {
        Self::Seconds(0)
    }
}

impl Patience {
    /// `None` if it is unlimited.
    #[must_use]
    pub fn limit(self) -> Option<Duration> {
        match self {
            Self::Seconds(seconds) => Some(Duration::from_secs(seconds.into())),
            Self::Unlimited => None,
        }
    }
}

impl WorkloadSpec {
    /// How long the host of a `Single` runs it on without a lease.
    pub(crate) fn patience(&self) -> Patience {
        match (self.failover.on_disconnect, self.failover.after_seconds) {
            (OnDisconnect::Stop, _) | (_, None) => Patience::default(),
            (_, Some(0)) => Patience::Unlimited,
            (_, Some(seconds)) => Patience::Seconds(seconds),
        }
    }
}

/// The facts on which a host may count. By default it stops with its lease.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Terms {
    /// The time for which no other member starts the workload.
    #[serde(skip_serializing_if = "is_default")]
    pub patience: Patience,
    /// The only members that may start it without a person's decision. `None` allows every member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successors: Option<BTreeSet<MemberName>>,
}

impl Terms {
    /// Whether `member` is among the successors.
    #[must_use]
    pub fn admit(&self, member: &MemberName) -> bool {
        self.successors
            .as_ref()
            .is_none_or(|successors| successors.contains(member))
    }

    /// Makes these terms cover a host that counts on `other`.
    pub(crate) fn cover(&mut self, other: &Self) {
        self.patience = self.patience.max(other.patience);
        match &mut self.successors {
            Some(successors) => successors.retain(|member| other.admit(member)),
            None => self.successors.clone_from(&other.successors),
        }
    }
}

/// How far the wait for a lost host has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Lapse {
    /// Its patience is over.
    Patience,
    /// It has also had the time to stop.
    Stop,
    /// The workload's owner has declared it off.
    Off,
    /// Only in a command: its fences run on promises, so no time ends the wait.
    Deferred,
    /// Only in a command: its fences no longer run on promises.
    Resumed,
}

/// The ledger's record of the present or last host of a `Single`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct Tenure {
    /// The member.
    pub host: MemberName,
    /// The entry that set `offered`.
    pub epoch: Epoch,
    /// The terms that the host is told.
    pub offered: Terms,
    /// The terms that bind the ledger. They cover all terms that were offered since the host's last
    /// confirmation.
    pub binding: Terms,
    /// Whether the host has yet to confirm `offered`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_pending: bool,
    /// The former hosts that confirmed no stop, until this host has confirmed that its promises to
    /// them have run out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub predecessors: BTreeSet<MemberName>,
    /// Whether the owner has suspended the automatic failover.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_pinned: bool,
    /// `None` while the host holds its lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lapse: Option<Lapse>,
    /// Whether the fences of the lost host run on the promises of its successors.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_deferred: bool,
    /// When those promises were found to have ended, in milliseconds since 1970.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resumed_ms: Option<u64>,
    /// Whether operators of level 6 have made all fences in the host, so that each fence freezes its
    /// pod after a restart.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) has_new_fences: bool,
}

impl Tenure {
    /// The tenure of a host that stops with its lease.
    pub(crate) fn new(host: MemberName, epoch: Epoch) -> Self {
        Self {
            host,
            epoch,
            offered: Terms::default(),
            binding: Terms::default(),
            predecessors: BTreeSet::new(),
            is_pinned: false,
            is_pending: false,
            lapse: None,
            is_deferred: false,
            resumed_ms: None,
            has_new_fences: false,
        }
    }

    pub(crate) fn is_declared_off(&self) -> bool {
        self.lapse == Some(Lapse::Off)
    }
}

/// A tenure as the hosts and standbys of its workload receive it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct TenureOrders {
    /// The ledger's record.
    pub tenure: Tenure,
    /// The longest grace period that a predecessor's pods may have, in seconds; `None` if its
    /// fences stop them at once.
    pub grace: Option<u32>,
    /// Whether its pods have fences.
    pub has_fences: bool,
}

impl TenureOrders {
    /// Whether the fences of a lost host have frozen its pods, so that the next copy of its volumes
    /// has all writes.
    #[doc(hidden)]
    #[must_use]
    pub fn is_host_frozen(&self) -> bool {
        let tenure = &self.tenure;
        let is_over = match tenure.binding.patience {
            Patience::Seconds(0) => tenure.resumed_ms.is_some(),
            Patience::Seconds(_) | Patience::Unlimited => tenure.lapse.is_some(),
        };
        self.has_fences && is_over && !tenure.is_deferred
    }
}
