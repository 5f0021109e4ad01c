//! Ledgers of format 1: their snapshots are converted, and their logs are applied by the rules
//! under which they were written.
//!
//! A replica that replays the log and a replica that reads a later snapshot must reach the same
//! state. So, while [`State::format_1`] is set, the state holds nothing that a snapshot of format 1
//! could not express. The first command in a newer encoding clears the flag.

mod convert;

use std::{collections::BTreeMap, sync::Arc};

pub(super) use self::convert::snapshot;
use super::{FOUNDER_NODE, Keep, Placement, Rejection, Removal, State, Workload};
use crate::{
    command::{Attributes, Command, SignedCommand},
    id::{Epoch, Generation, MemberName, WorkloadKey},
    shared,
    workload::{ScaleTarget, WorkloadSpec},
};

impl State {
    /// The command, if only format 1 encodes it this way and this ledger still takes such commands.
    /// The signature is not checked.
    pub(super) fn read_format_1(&self, signed: &SignedCommand) -> Option<Command> {
        let is_possible = self.format_1 || self.federation.is_none();
        if !is_possible || signed.read().is_ok() {
            return None;
        }
        convert::command(&signed.body).filter(|command| command.lane() == signed.lane)
    }

    /// Executes a command in a ledger of format 1, or the command that founds such a ledger.
    pub(super) fn execute_in_format_1(
        &mut self,
        index: u64,
        signed: &SignedCommand,
        command: Command,
    ) -> Result<u64, Rejection> {
        let issuer = self.authorize(signed, &command);
        if issuer.is_ok() && is_of_newer_operator(signed, &command) {
            self.format_1 = false;
            return self.execute(index, signed, command);
        }
        let changed = match &command {
            Command::PutWorkload { key, .. } => vec![key.clone()],
            Command::Assign { changes, .. } => {
                changes.iter().map(|row| row.workload.clone()).collect()
            }
            _ => Vec::new(),
        };
        let mut accepted_at = index;
        match command {
            Command::Found { .. } => {
                self.execute(index, signed, command)?;
                self.begin_format_1();
            }
            Command::Describe { attributes, .. } => {
                self.set_attributes(index, &issuer?, attributes)?;
            }
            Command::Volunteer { address, .. } if self.is_founder_without_address(signed) => {
                let founder = issuer?;
                self.change_address(&founder, FOUNDER_NODE, address)?;
                self.member_mut(&founder)?.generation = Generation(index);
            }
            Command::PutWorkload { key, base, spec } => {
                accepted_at =
                    self.put_unchecked(key, base, workload(index, issuer?, signed, spec))?;
            }
            other => accepted_at = self.execute(index, signed, other)?,
        }
        self.derive_newer_fields(&changed);
        Ok(accepted_at)
    }

    /// Format 1 has its timings in flags, so the ledger gets the default ones.
    fn begin_format_1(&mut self) {
        self.format_1 = true;
        self.timings_since = Epoch(0);
        self.longest_lease_ms = self.timings.lease_ms;
    }

    fn is_founder_without_address(&self, signed: &SignedCommand) -> bool {
        let seat = self
            .member_of(&signed.issuer)
            .and_then(|(_, member)| member.seat.as_ref());
        seat.is_some_and(|seat| seat.node == FOUNDER_NODE && seat.address.is_empty())
    }

    fn set_attributes(
        &mut self,
        index: u64,
        name: &MemberName,
        attributes: Attributes,
    ) -> Result<(), Rejection> {
        let member = self.member_mut(name)?;
        if member.attributes != attributes {
            member.attributes = attributes;
            member.generation = Generation(index);
        }
        Ok(())
    }

    /// Today's checks would drop workloads that were accepted. The author's operator has checked
    /// the workload, and each host does.
    fn put_unchecked(
        &mut self,
        key: WorkloadKey,
        base: Generation,
        new: Workload,
    ) -> Result<u64, Rejection> {
        let current = match self.workloads.get(&key) {
            Some(old) if old.removed => return Err(Rejection::BeingRemoved),
            Some(old) if old.spec == new.spec => return Ok(old.generation.0),
            Some(old) => old.generation,
            None => Generation(0),
        };
        if base != current {
            return Err(Rejection::Conflict { base, current });
        }
        let generation = new.generation;
        self.workloads.insert(key, new);
        Ok(generation.0)
    }

    /// Fills in the fields that format 1 lacks, for these workloads and for all pending removals.
    fn derive_newer_fields(&mut self, workloads: &[WorkloadKey]) {
        for key in workloads {
            let Some(row) = self.workloads.get_mut(key) else {
                continue;
            };
            row.longest_grace = row.spec.grace_seconds();
            for (host, placement) in &self.placements.rows(key) {
                self.placements.insert(
                    key.clone(),
                    host.clone(),
                    Arc::new(with_count_per_object(placement, &row.spec)),
                );
            }
        }
        for (key, hosts) in self.removals.clone().iter() {
            for (host, removal) in hosts {
                let derived = Removal {
                    keep: Keep::Volumes,
                    stops: self.is_single(key),
                    ..*removal
                };
                self.removals.insert(key.clone(), host.clone(), derived);
            }
        }
    }
}

/// Whether the command is in today's encoding, and format 1 has another one for it.
fn is_of_newer_operator(signed: &SignedCommand, command: &Command) -> bool {
    let differs = match command {
        Command::Assign { changes, .. } => !changes.is_empty(),
        other => matches!(
            other,
            Command::Describe { .. } | Command::RemoveWorkload { .. }
        ),
    };
    differs && signed.read().is_ok()
}

fn workload(index: u64, home: MemberName, signed: &SignedCommand, spec: WorkloadSpec) -> Workload {
    Workload {
        proof: shared::command(signed.clone()),
        longest_grace: spec.grace_seconds(),
        spec: shared::spec(spec),
        home,
        generation: Generation(index),
        born: Generation(0),
        removed: false,
        completed: BTreeMap::new(),
        failed: BTreeMap::new(),
        avoided: BTreeMap::new(),
        lineage: None,
        rollout: None,
        restarts: None,
        drill: None,
        records: None,
        tenure: None,
    }
}

/// A placement of format 1 has one count for all objects that scale, and its host runs every task.
fn with_count_per_object(placement: &Placement, spec: &WorkloadSpec) -> Placement {
    let counts = placement
        .share
        .iter()
        .filter(|(target, _)| target.has_replicas());
    let replicas = counts.map(|(_, count)| count).max().unwrap_or(1);
    let mut share = spec.counts();
    let scaled: Vec<ScaleTarget> = share
        .iter()
        .map(|(target, _)| target.clone())
        .filter(ScaleTarget::has_replicas)
        .collect();
    for target in scaled {
        share.set(target, replicas);
    }
    Placement {
        share,
        ..placement.clone()
    }
}
