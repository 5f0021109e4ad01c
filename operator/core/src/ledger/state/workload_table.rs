//! The workloads of a federation, with the totals of each owner.

use std::ops::Deref;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::Workload;
use crate::{
    command::SignedCommand,
    id::{OwnerName, WorkloadKey},
};

/// The fixed cost of a workload's row, besides its text.
const ROW_BYTES: u64 = 160;

/// Workloads by key. Reads like the map that it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(
    from = "OrdMap<WorkloadKey, Workload>",
    into = "OrdMap<WorkloadKey, Workload>"
)]
pub struct Workloads {
    rows: OrdMap<WorkloadKey, Workload>,
    /// The bytes of each owner that has some, and of all. Follow from the rows.
    bytes: OrdMap<OwnerName, u64>,
    all_bytes: u64,
}

impl Workloads {
    /// Puts a workload in the place of the one with this key, if there is one.
    pub fn insert(&mut self, key: WorkloadKey, workload: Workload) {
        let bytes = Self::bytes_for(&workload.proof);
        self.remove(&key);
        *self.bytes.entry(key.owner.clone()).or_default() += bytes;
        self.all_bytes += bytes;
        self.rows.insert(key, workload);
    }

    /// Takes a workload out.
    pub fn remove(&mut self, key: &WorkloadKey) {
        let Some(workload) = self.rows.remove(key) else {
            return;
        };
        let bytes = Self::bytes_for(&workload.proof);
        self.all_bytes -= bytes;
        let left = self.bytes_of(&key.owner) - bytes;
        if left == 0 {
            self.bytes.remove(&key.owner);
        } else {
            self.bytes.insert(key.owner.clone(), left);
        }
    }

    /// A workload to change, except for its signed parts.
    pub fn get_mut(&mut self, key: &WorkloadKey) -> Option<&mut Workload> {
        self.rows.get_mut(key)
    }

    /// The bytes that a workload counts for: its signed specification and its row.
    #[must_use]
    pub fn bytes_for(signed: &SignedCommand) -> u64 {
        signed.body.len() as u64 + ROW_BYTES
    }

    /// How many bytes the workloads of an owner count for.
    #[must_use]
    pub fn bytes_of(&self, owner: &OwnerName) -> u64 {
        self.bytes.get(owner).copied().unwrap_or(0)
    }

    /// How many bytes all workloads count for.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.all_bytes
    }
}

impl Deref for Workloads {
    type Target = OrdMap<WorkloadKey, Workload>;
    fn deref(&self) -> &Self::Target {
        &self.rows
    }
}

impl From<OrdMap<WorkloadKey, Workload>> for Workloads {
    fn from(rows: OrdMap<WorkloadKey, Workload>) -> Self {
        let mut bytes = OrdMap::<OwnerName, u64>::new();
        for (key, workload) in &rows {
            *bytes.entry(key.owner.clone()).or_default() += Self::bytes_for(&workload.proof);
        }
        let all_bytes = bytes.values().sum();
        Self {
            rows,
            bytes,
            all_bytes,
        }
    }
}

impl From<Workloads> for OrdMap<WorkloadKey, Workload> {
    fn from(workloads: Workloads) -> Self {
        workloads.rows
    }
}
