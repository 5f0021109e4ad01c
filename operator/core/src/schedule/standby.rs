//! Which members have the objects of a workload ready without running it (`failover.standby`).
//!
//! They are chosen after those that run it, and before these are lost: of those that would come next, first the ones that fail with none of
//! the hosts. They take no room: whether there is any is asked again when they take over.

use std::collections::BTreeSet;

use super::{
    case::Case,
    score::Order,
    wish::{Wish, Wishes},
};
use crate::{command::PlacementChange, domain::FailureDomain, id::MemberName, reason::Reason};

/// The rows that make these members ready, and those that no longer are to be so; and whether there are too few of them. `wishes` is
/// who is to run what.
pub(super) fn rows(
    case: &Case<'_>,
    wishes: &Wishes,
    order: &Order,
) -> (Vec<PlacementChange>, bool) {
    let wanted = usize::try_from(case.workload.spec.failover.standby).unwrap_or(usize::MAX);
    let now: BTreeSet<&MemberName> = case.prepared().collect();
    if wanted == 0 && now.is_empty() {
        return (Vec::new(), false);
    }
    let hosts = hosts(case, wishes);
    let chosen = choose(case, &hosts, wanted, order);
    let row = |name: &MemberName, prepared| {
        let wish = Wish {
            share: None,
            surge: None,
            reason: case.standby_reason(name),
        };
        let row = case.row(name.clone(), wish)?;
        Some(PlacementChange { prepared, ..row })
    };
    // Who is to run it is no longer only ready by that.
    let surplus = now
        .iter()
        .filter(|name| !chosen.contains(**name) && !hosts.contains(*name));
    let surplus = surplus.filter_map(|name| row(name, false));
    let new = chosen.iter().filter(|name| !now.contains(name));
    let rows = surplus.chain(new.filter_map(|name| row(name, true)));
    (rows.collect(), chosen.len() < wanted)
}

/// Who has a part of the workload once the wishes are granted.
fn hosts<'a>(case: &'a Case<'_>, wishes: &'a Wishes) -> BTreeSet<&'a MemberName> {
    let stays = |name: &&MemberName| wishes.get(*name).is_none_or(|wish| wish.share.is_some());
    let runs = wishes.iter().filter(|(_, wish)| wish.share.is_some());
    let runs = runs.map(|(name, _)| name);
    case.placed.keys().filter(stays).chain(runs).collect()
}

fn choose(
    case: &Case<'_>,
    hosts: &BTreeSet<&MemberName>,
    wanted: usize,
    order: &Order,
) -> BTreeSet<MemberName> {
    let is_free = |name: &MemberName| !hosts.contains(name) && case.may_host(name);
    let stays = case.prepared().filter(|name| is_free(name));
    let mut chosen: BTreeSet<MemberName> = stays.take(wanted).cloned().collect();
    let takes =
        |name: &MemberName| is_free(name) && !chosen.contains(name) && case.could_begin(name);
    let more = case.apart_first(hosts, wanted - chosen.len(), order, takes);
    chosen.extend(more);
    // A lost one may return, and be the only one.
    let lost = case.prepared().filter(|name| {
        let lease = case.member(name).map(|member| member.lease);
        lease.is_some_and(|lease| !lease.is_held() && !lease.is_revoked())
    });
    let missing = wanted - chosen.len();
    let lost: Vec<_> = lost.take(missing).cloned().collect();
    chosen.extend(lost);
    chosen
}

impl Case<'_> {
    /// The members that have its objects ready and run nothing of it.
    pub(super) fn prepared(&self) -> impl Iterator<Item = &MemberName> {
        self.state.prepared.of(self.key).map(|(name, _)| name)
    }

    /// Up to `count` candidates that `takes` accepts. Members in other failure domains than all `hosts` come first.
    pub(super) fn apart_first(
        &self,
        hosts: &BTreeSet<&MemberName>,
        count: usize,
        order: &Order,
        takes: impl Fn(&MemberName) -> bool,
    ) -> Vec<MemberName> {
        let domain = self.workload.spec.placement.survive;
        let domain = domain.unwrap_or(FailureDomain::Provider).label();
        let place = |name: &MemberName| Some(self.member(name)?.label(name, domain)?.to_owned());
        let places: BTreeSet<_> = hosts.iter().map(|name| place(name)).collect();
        let mut chosen = Vec::new();
        for apart in [true, false] {
            let is_wanted = |name: &MemberName| {
                takes(name) && !chosen.contains(name) && (!apart || !places.contains(&place(name)))
            };
            if chosen.len() < count {
                let more = self.first(count - chosen.len(), order, is_wanted);
                chosen.extend(more);
            }
        }
        chosen
    }

    /// The reason of a row about a standby.
    pub(super) fn standby_reason(&self, name: &MemberName) -> Reason {
        if self.refusing.contains_key(name) {
            self.why_not(name)
        } else {
            Reason::Standby
        }
    }

    /// Whether a member that has nothing of it could take it over now.
    pub(super) fn could_begin(&self, name: &MemberName) -> bool {
        let is_heard = !self.heard.is_away(name) && !self.heard.unheard.contains(name);
        let removes = self.state.removals.get(self.key, name).is_some();
        is_heard && !removes && self.has_room(name)
    }
}
