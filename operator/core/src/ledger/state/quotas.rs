//! The quotas of teams. They count the requests of specifications and not of placements, so a
//! failover needs no quota.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Rejection, State, Workload};
use crate::{
    capacity::{Resources, amount},
    cause::older::QUOTA_EXCEEDED,
    command::Scheduling,
    grant::MAX_QUOTA,
    id::{MemberName, Namespace, ObjectName, WorkloadKey},
    level::Level,
    usage::{Amounts, Team, is_unbounded},
    workload::Mode,
};

/// The most quotas of all members together, about 10 MB at the most. One member takes at most three
/// quarters of the free room.
const MAX_QUOTAS: usize = 4_000;

/// The most workloads that the use of a quota names as uncounted.
const MAX_UNCOUNTED: usize = 16;

/// The quota of one team. Amounts are in thousandths.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct QuotaUse {
    /// The limits that each member has published.
    pub published: BTreeMap<MemberName, Amounts>,
    /// The lowest of each limit.
    pub hard: Amounts,
    /// The use of each limited resource.
    pub used: Amounts,
    /// The first workloads that may run more than is counted.
    pub uncounted: BTreeSet<ObjectName>,
}

impl State {
    pub(super) fn publish_quotas(
        &mut self,
        issuer: &MemberName,
        quotas: BTreeMap<Namespace, Amounts>,
    ) -> Result<(), Rejection> {
        if quotas.values().any(is_unbounded) {
            return Err(Rejection::invalid(format!(
                "the quotas of a namespace must limit at most {MAX_QUOTA} resources, with valid names"
            )));
        }
        let publishers = self.standards.quotas.values().flat_map(BTreeMap::keys);
        let others = publishers.filter(|member| *member != issuer).count();
        if quotas.len() > 3 * MAX_QUOTAS.saturating_sub(others + quotas.len()) {
            return Err(Rejection::TooMany {
                what: "quotas of all members".into(),
                most: MAX_QUOTAS,
            });
        }
        let owner = self.member_mut(issuer)?.owner.clone();
        self.withdraw_quotas(issuer);
        for (namespace, limits) in quotas {
            let owner = owner.clone();
            let published = self.standards.quotas.entry(Team { owner, namespace });
            published.or_default().insert(issuer.clone(), limits);
        }
        Ok(())
    }

    pub(super) fn withdraw_quotas(&mut self, member: &MemberName) {
        for (team, mut published) in self.standards.quotas.clone() {
            if published.remove(member).is_none() {
                continue;
            }
            if published.is_empty() {
                self.standards.quotas.remove(&team);
            } else {
                self.standards.quotas.insert(team, published);
            }
        }
    }

    /// Refuses an edit that raises a request above the quota. A job that has not started only has
    /// to fit the empty quota.
    pub(super) fn check_quota(
        &self,
        key: &WorkloadKey,
        before: Option<&Workload>,
        after: &Workload,
    ) -> Result<(), Rejection> {
        let Some(hard) = self.limits(&Team::of(key)) else {
            return Ok(());
        };
        if self.level >= Level::STRICT_QUOTAS {
            check_countable(&hard, before, after)?;
        }
        let others = if self.waits_for_quota(key, after) {
            Resources::default()
        } else {
            self.used_by(&Team::of(key), Some(key))
        };
        let hosts = self.counted_hosts(key, after).max(1);
        let had = before.map(|before| self.use_of(key, before));
        let asked = self.requests(after).repeated(hosts);
        match excess(&hard, &others, &had.unwrap_or_default(), &asked) {
            Some(reason) => Err(Rejection::invalid(reason)),
            None => Ok(()),
        }
    }

    /// Why the quota keeps a waiting job from its first host, or a `Duplicated` workload from so
    /// many more hosts.
    pub(crate) fn quota_objection(&self, key: &WorkloadKey, more_hosts: u32) -> Option<String> {
        let (hard, workload) = (self.limits(&Team::of(key))?, self.workloads.get(key)?);
        let hosts = if self.waits_for_quota(key, workload) {
            1
        } else if workload.spec.placement.mode == Mode::Duplicated {
            self.counted_hosts(key, workload) + more_hosts
        } else {
            return None;
        };
        let others = self.used_by(&Team::of(key), Some(key));
        let asked = self.requests(workload).repeated(hosts);
        excess(&hard, &others, &self.use_of(key, workload), &asked)
    }

    /// The resources for which a waiting job exceeds the quota; none if it would also exceed the
    /// quota after the end of all other jobs.
    pub(crate) fn awaited_from_jobs(&self, key: &WorkloadKey) -> BTreeSet<String> {
        let team = Team::of(key);
        let (Some(hard), Some(job)) = (self.limits(&team), self.workloads.get(key)) else {
            return BTreeSet::new();
        };
        let services = self
            .workloads_of(&team)
            .filter(|(_, workload)| !workload.is_open_job());
        let lasting = services.fold(Resources::default(), |sum, (key, workload)| {
            sum.plus(&self.use_of(key, workload))
        });
        let (asked, used) = (self.requests(job), self.used_by(&team, Some(key)));
        let exceeded = |others: &Resources| -> BTreeSet<String> {
            let limits = hard.iter().filter(|(name, _)| asked.get(name) > 0);
            let over = limits
                .filter(|(name, limit)| others.get(name).saturating_add(asked.get(name)) > **limit);
            over.map(|(name, _)| name.clone()).collect()
        };
        if exceeded(&lasting).is_empty() {
            exceeded(&used)
        } else {
            BTreeSet::new()
        }
    }

    /// Whether the first start of a job would take any of these resources from the quota.
    pub(crate) fn would_take(&self, key: &WorkloadKey, resources: &BTreeSet<String>) -> bool {
        let job = self
            .workloads
            .get(key)
            .filter(|job| self.waits_for_quota(key, job));
        job.map(|job| self.requests(job))
            .is_some_and(|asked| resources.iter().any(|name| asked.get(name) > 0))
    }

    /// The quota of a team, if it has any.
    pub(crate) fn quota_use(&self, team: &Team) -> Option<QuotaUse> {
        let (hard, all) = (self.limits(team)?, self.used_by(team, None));
        let uncounted = self.workloads_of(team).filter(|(_, workload)| {
            let spec = workload.newest();
            spec.has_unknown_pods() || !spec.overrides.is_empty()
        });
        Some(QuotaUse {
            published: self.standards.quotas.get(team)?.clone(),
            used: hard
                .keys()
                .map(|name| (name.clone(), all.get(name)))
                .collect(),
            hard,
            uncounted: uncounted
                .map(|(key, _)| key.name.clone())
                .take(MAX_UNCOUNTED)
                .collect(),
        })
    }

    fn limits(&self, team: &Team) -> Option<Amounts> {
        let mut lowest = Amounts::new();
        for (name, limit) in self.standards.quotas.get(team)?.values().flatten() {
            let known = lowest.entry(name.clone()).or_insert(*limit);
            *known = (*known).min(*limit);
        }
        Some(lowest)
    }

    fn workloads_of<'a>(
        &'a self,
        team: &'a Team,
    ) -> impl Iterator<Item = (&'a WorkloadKey, &'a Workload)> {
        let first = team.first_key().into_iter();
        first
            .flat_map(|first| self.workloads.range(first..))
            .take_while(|(key, _)| team.has(key))
            .filter(|(_, workload)| !workload.removed)
    }

    fn used_by(&self, team: &Team, except: Option<&WorkloadKey>) -> Resources {
        let others = self
            .workloads_of(team)
            .filter(|(key, _)| Some(*key) != except);
        others.fold(Resources::default(), |sum, (key, workload)| {
            sum.plus(&self.use_of(key, workload))
        })
    }

    fn use_of(&self, key: &WorkloadKey, workload: &Workload) -> Resources {
        if self.waits_for_quota(key, workload) {
            return Resources::default();
        }
        self.requests(workload)
            .repeated(self.counted_hosts(key, workload).max(1))
    }

    /// Whether it is a job that was never placed. A job keeps its part of the quota between two
    /// hosts.
    fn waits_for_quota(&self, key: &WorkloadKey, workload: &Workload) -> bool {
        workload.is_open_job()
            && workload.spec.placement.mode != Mode::Duplicated
            && self.placements.of(key).next().is_none()
            && !self.history.contains_key(key)
    }

    /// The hosts of a `Duplicated` workload, without the hosts that need a replacement. Other
    /// workloads count once.
    fn counted_hosts(&self, key: &WorkloadKey, workload: &Workload) -> u32 {
        if workload.newest().placement.mode != Mode::Duplicated {
            return 1;
        }
        let hosts = self.placements.of(key);
        let serving = hosts
            .filter_map(|(name, _)| self.members.get(name))
            .filter(|host| {
                host.lease.is_held() && host.attributes.scheduling != Scheduling::Drained
            });
        u32::try_from(serving.count()).unwrap_or(u32::MAX)
    }

    /// The requests of the newest specification, without its tasks that have ended.
    fn requests(&self, workload: &Workload) -> Resources {
        let spec = workload.newest();
        let pods = spec.pods_without(|id| workload.has_ended(id));
        let counts = workload.ahead(&spec.highest_counts());
        let planned = spec.most_of(&pods, &counts, |pod| pod.resources.clone());
        if self.level < Level::STRICT_QUOTAS {
            return planned;
        }
        planned.plus(&spec.unplanned_requests())
    }
}

/// Refuses pods that the quota cannot count. A workload that had such pods before can still be
/// edited, so that its Secrets can be sealed anew.
fn check_countable(
    hard: &Amounts,
    before: Option<&Workload>,
    after: &Workload,
) -> Result<(), Rejection> {
    let mut uncounted = after.newest().uncounted(hard);
    if let Some(before) = before.filter(|before| !before.removed && !uncounted.is_empty()) {
        let known = before.newest().uncounted(hard);
        uncounted.retain(|cause| !known.contains(cause));
    }
    uncounted.first().map_or(Ok(()), |cause| {
        Err(Rejection::invalid(format!(
            "{QUOTA_EXCEEDED} by pods that it cannot count: {cause}"
        )))
    })
}

/// The first limit that a workload exceeds by asking for more than it `had`.
fn excess(
    hard: &Amounts,
    others: &Resources,
    had: &Resources,
    asked: &Resources,
) -> Option<String> {
    hard.iter().find_map(|(name, limit)| {
        let (used, asked) = (others.get(name), asked.get(name));
        let over = used.saturating_add(asked).saturating_sub(*limit);
        (over > 0 && asked > had.get(name)).then(|| {
            let [limit, used, asked, over] = [*limit, used, asked, over].map(|number| amount(name, number));
            format!(
                "{QUOTA_EXCEEDED} by {over} of {name}: the limit is {limit}, other workloads use {used}, and this workload asks for {asked}; raise the quota, or ask for less"
            )
        })
    })
}
