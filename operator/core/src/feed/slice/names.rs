//! The host names of a workload, as name servers and as its owner see them.

use super::{OwnedWorkload, Slice};
use crate::{
    command::Attributes,
    id::{MemberName, OwnerName, WorkloadKey},
    level::Level,
    traffic::{Backend, Claim, Endpoint, Presence, Routed, is_external},
    workload::{Preference, Route, WorkloadSpec},
};

/// The state of one host name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NameStanding {
    /// No member has a zone for it.
    OutsideZones,
    /// This older workload has the name.
    Taken(WorkloadKey),
    /// The hosts in the answers, before any probe.
    Answered(Vec<(MemberName, Endpoint)>),
}

/// The row for name servers; `None` without a host name.
pub(super) fn routed<'a>(
    workload: &OwnedWorkload,
    describe: impl Fn(&MemberName) -> Option<(&'a OwnerName, &'a Attributes)>,
    is_silent: impl Fn(&MemberName) -> bool,
) -> Option<Routed> {
    if workload.removed || workload.spec.traffic.is_empty() {
        return None;
    }
    let hosts = workload.hosts.iter().filter_map(|(name, host)| {
        let endpoints = host
            .report
            .as_ref()
            .and_then(|report| report.endpoints.as_ref());
        let is_heard = host.lease_held && !is_silent(name);
        let source = workload.lineage.as_ref().map(|lineage| &lineage.source);
        // The gateway of a follower holds new connections until a primary is ready.
        let forwards = source.is_some() && is_heard && endpoints.is_some();
        let has_challenges = endpoints.is_some_and(|signed| signed.challenges().is_some());
        if host.standby && !forwards && !has_challenges {
            return None;
        }
        let (owner, attributes) = describe(name)?;
        let presence = match (is_heard, host.removing) {
            (true, _) if host.standby && source == Some(name) => Presence::Leaving,
            _ if host.standby => Presence::Replaced,
            (true, false) => Presence::Heard,
            (true, true) => Presence::Leaving,
            (false, false) => Presence::Silent,
            (false, true) => Presence::Replaced,
        };
        let backend = Backend {
            presence,
            rank: rank(&workload.spec.placement.prefer, |key| {
                attributes.label((name, owner), key)
            }),
            endpoints: endpoints.cloned(),
        };
        Some((name.clone(), backend))
    });
    Some(Routed {
        claim: Claim::of(&workload.spec, workload.born),
        hosts: hosts.collect(),
    })
}

/// Lower for a better member. Weighted rules add up; otherwise a rule outweighs all later rules.
fn rank<'a>(rules: &[Preference], label: impl Fn(&str) -> Option<&'a str>) -> u32 {
    rules.iter().fold(0, |rank: u32, rule| {
        let missed = u32::from(rule.members.as_ref().is_some_and(|it| !it.accepts(&label)));
        match rule.weight {
            Some(weight) => rank.saturating_add(weight * missed),
            None => rank.saturating_mul(2).saturating_add(missed),
        }
    })
}

impl Slice {
    fn has_zone_for(&self, owner: &OwnerName, host: &str) -> bool {
        self.members
            .values()
            .any(|row| !row.lease.is_revoked() && row.zones.serve(owner, host))
    }

    /// The state of `route`, which is a route of this owner's workload `key`.
    #[must_use]
    pub fn name_standing(&self, key: &WorkloadKey, route: &Route) -> NameStanding {
        if !self.has_zone_for(&key.owner, &route.host) {
            return NameStanding::OutsideZones;
        }
        let claimants = self
            .workloads
            .iter()
            .filter(|(_, row)| !row.removed && has_name(&row.spec, &route.host));
        if let Some((oldest, _)) = claimants
            .min_by_key(|(_, row)| row.born)
            .filter(|(oldest, _)| *oldest != key)
        {
            return NameStanding::Taken(oldest.clone());
        }
        let hosts = self.routed(key).map(|row| row.choose(route, |_| true));
        NameStanding::Answered(hosts.unwrap_or_default())
    }

    /// Whether only external-dns serves `route`, and has yet to read its addresses.
    #[must_use]
    pub fn awaits_record(&self, key: &WorkloadKey, route: &Route) -> bool {
        let members = self.members.values().filter(|row| !row.lease.is_revoked());
        let is_published = || {
            let rows = self.routed(key).zip(self.workload(key));
            rows.is_some_and(|(row, workload)| row.is_published(route, &workload.name_reports))
        };
        self.federation.level >= Level::SAFE_DATA
            && is_external(members.map(|row| &row.zones), &key.owner, &route.host)
            && !is_published()
    }

    fn routed(&self, key: &WorkloadKey) -> Option<Routed> {
        let describe = |name: &MemberName| {
            self.members
                .get(name)
                .map(|row| (&row.owner, &row.attributes))
        };
        routed(self.workload(key)?, describe, |name| {
            self.heard_of(name).silent
        })
    }

    /// The position of a new name outside all zones, if `edit` also drops a name in a zone. That is
    /// most likely a typing error.
    #[must_use]
    pub fn misspelt_name(&self, key: &WorkloadKey, edit: &WorkloadSpec) -> Option<usize> {
        let stored = &self.workload(key).filter(|it| !it.removed)?.spec;
        stored
            .traffic
            .iter()
            .find(|it| !has_name(edit, &it.host) && self.has_zone_for(&key.owner, &it.host))?;
        edit.traffic
            .iter()
            .position(|it| !has_name(stored, &it.host) && !self.has_zone_for(&key.owner, &it.host))
    }
}

fn has_name(spec: &WorkloadSpec, host: &str) -> bool {
    spec.traffic.iter().any(|it| it.host == host)
}
