//! The members' descriptions of themselves, and their shared timings.

use std::{collections::BTreeSet, sync::Arc};

use super::{Rejection, State};
use crate::{
    command::Attributes,
    description::{Gateway, check_address},
    grant::{Grant, MAX_GRANTS, MAX_QUOTA},
    id::{Epoch, Generation, MemberName},
    level::Level,
    timings::Timings,
    workload::{GroupKind, Versions},
    zone::Zones,
};

/// The most kinds of one member: several times the number in a cluster full of operators.
const MAX_KINDS: usize = 4_096;

/// The longest version of an operator; the CRD states the same bound.
const MAX_VERSION_BYTES: usize = 64;

impl State {
    pub(super) fn set_timings(&mut self, index: u64, timings: Timings) -> Result<(), Rejection> {
        timings.check().map_err(|error| Rejection::Invalid {
            reason: error.to_string(),
        })?;
        self.longest_lease_ms = self.longest_lease_ms.max(timings.lease_ms);
        if self.timings != timings || self.timings_since == Epoch(0) {
            self.timings = timings;
            self.timings_since = Epoch(index);
        }
        Ok(())
    }

    pub(super) fn raise_level(&mut self, to: Level) -> Result<(), Rejection> {
        let mut members = self.members.iter();
        let behind = members.find(|(_, row)| self.is_voter(row) && row.level < to);
        match behind {
            Some((name, row)) => Err(Rejection::Invalid {
                reason: format!(
                    "`to` must be a level that all voters know, and '{name}' knows up to {}, not {to}",
                    row.level
                ),
            }),
            None if to <= self.level => Err(Rejection::Invalid {
                reason: format!("`to` must be higher than {}, not {to}", self.level),
            }),
            None => {
                if self.level < Level::TRUST && to >= Level::TRUST {
                    self.trust.since = self.index;
                    self.trust.erase_up_to = self.index;
                }
                if self.level < Level::KEPT_COPIES && to >= Level::KEPT_COPIES {
                    self.tolerate_renames();
                }
                self.level = to;
                for member in self.members.keys().cloned().collect::<Vec<_>>() {
                    self.update_tenures_in(self.index, &member);
                }
                Ok(())
            }
        }
    }

    /// An upgrade must not take the protection from a workload that has a follower in a renamed
    /// namespace.
    fn tolerate_renames(&mut self) {
        let followed = self
            .workloads
            .iter()
            .filter(|(_, row)| row.spec.has_successors());
        for key in followed.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            if let Some(row) = self.workloads.get_mut(&key) {
                row.records.get_or_insert_default().may_be_renamed = true;
            }
        }
    }

    pub(super) fn settle_timings(&mut self, since: Epoch) -> Result<(), Rejection> {
        if self.timings_since == since {
            self.longest_lease_ms = self.timings.lease_ms;
        }
        Ok(())
    }

    pub(super) fn describe(
        &mut self,
        index: u64,
        issuer: &MemberName,
        attributes: Attributes,
        (version, level, memory): (String, Level, u64),
    ) -> Result<(), Rejection> {
        if version.len() > MAX_VERSION_BYTES {
            return Err(Rejection::Invalid {
                reason: format!("`version` must have at most {MAX_VERSION_BYTES} characters"),
            });
        }
        attributes.check().map_err(|error| Rejection::Invalid {
            reason: error.to_string(),
        })?;
        let member = self.member_mut(issuer)?;
        (member.version, member.level, member.memory) = (version, level, memory);
        // No plan depends on these fields, so they leave the generation unchanged.
        if member.attributes != attributes {
            member.attributes = attributes;
            member.generation = Generation(index);
            self.apply_rules_to(index, issuer);
        }
        self.update_tenures_in(index, issuer);
        Ok(())
    }

    pub(super) fn publish_zones(
        &mut self,
        issuer: &MemberName,
        zones: Zones,
    ) -> Result<(), Rejection> {
        zones.check().map_err(Rejection::invalid)?;
        self.member_mut(issuer)?.zones = zones;
        Ok(())
    }

    pub(super) fn publish_gateway(
        &mut self,
        index: u64,
        issuer: &MemberName,
        gateway: Option<Gateway>,
    ) -> Result<(), Rejection> {
        if let Some(address) = gateway.as_ref().and_then(|it| it.address.as_ref()) {
            check_address(address).map_err(Rejection::invalid)?;
        }
        let member = self.member_mut(issuer)?;
        if member.gateway != gateway {
            member.gateway = gateway;
            member.generation = Generation(index);
        }
        Ok(())
    }

    pub(super) fn publish_grants(
        &mut self,
        index: u64,
        issuer: &MemberName,
        grants: Vec<Grant>,
    ) -> Result<(), Rejection> {
        if grants.len() > MAX_GRANTS {
            return Err(Rejection::TooMany {
                what: "grants".into(),
                most: MAX_GRANTS,
            });
        }
        if grants.iter().any(|it| it.limits.quota.len() > MAX_QUOTA) {
            return Err(Rejection::TooMany {
                what: "resources in a quota".into(),
                most: MAX_QUOTA,
            });
        }
        let member = self.member_mut(issuer)?;
        if *member.grants != grants {
            member.grants = Arc::new(grants);
            member.generation = Generation(index);
        }
        Ok(())
    }

    pub(super) fn publish_kinds(
        &mut self,
        index: u64,
        issuer: &MemberName,
        kinds: BTreeSet<GroupKind>,
        versions: Versions,
    ) -> Result<(), Rejection> {
        let versioned: usize = versions.values().map(BTreeSet::len).sum();
        if kinds.len().max(versioned).max(versions.len()) > MAX_KINDS {
            return Err(Rejection::TooMany {
                what: "kinds".into(),
                most: MAX_KINDS,
            });
        }
        let member = self.member_mut(issuer)?;
        let versions = (!versions.is_empty()).then_some(versions);
        if (member.kinds.as_deref(), member.versions.as_deref())
            != (Some(&kinds), versions.as_ref())
        {
            member.kinds = Some(Arc::new(kinds));
            member.versions = versions.map(Arc::new);
            member.generation = Generation(index);
        }
        Ok(())
    }

    pub(super) fn forbid_kinds(
        &mut self,
        index: u64,
        issuer: &MemberName,
        kinds: BTreeSet<GroupKind>,
    ) -> Result<(), Rejection> {
        if kinds.len() > MAX_KINDS {
            return Err(Rejection::TooMany {
                what: "kinds".into(),
                most: MAX_KINDS,
            });
        }
        let member = self.member_mut(issuer)?;
        let forbidden = (!kinds.is_empty()).then(|| Arc::new(kinds));
        if member.forbidden_kinds != forbidden {
            member.forbidden_kinds = forbidden;
            member.generation = Generation(index);
        }
        Ok(())
    }
}
