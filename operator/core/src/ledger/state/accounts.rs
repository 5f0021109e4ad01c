//! The usage of guests. A host reports the metered totals, and the ledger adds up the most that the
//! guest's specifications have requested from that host.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::{Rejection, State};
use crate::{
    capacity::PodDemand,
    id::{MemberName, Namespace, ObjectName, OwnerName, WorkloadKey},
    per_host::changed_keys,
    price::{Price, Prices},
    usage::{
        Amounts, MAX_RESOURCES, Month, STORAGE, Team, Totals, accrue, add, is_unbounded, rate_of,
    },
};

const DAY_MS: u64 = 86_400_000;

/// A rise of a price takes so many days to reach a bill.
const PRICE_DAYS: u64 = 7;

/// A year can be compared with the same month before.
const KEPT_MONTHS: i8 = 13;

/// The months of an account while a tick is late.
const MAX_MONTHS: usize = 16;

/// The most accounts: 10 MB with five resources each. One host takes at most three quarters of the
/// free room.
const MAX_ACCOUNTS: usize = 2_000;

/// A longer step of the ledger's time, or a step back by more than a minute, comes from a leader's
/// wrong clock.
const LONGEST_STEP_MS: u64 = 40 * DAY_MS;
const LONGEST_STEP_BACK_MS: u64 = 60_000;

/// The usage of one team in one host.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Account {
    /// The rate that each workload asks for; `None` if its pods are not known.
    asked: BTreeMap<ObjectName, Option<Amounts>>,
    /// The ceilings are added up to this time.
    until_ms: u64,
    /// The lowest prices of each of the last days, by the day since 1970.
    prices: Vec<(u64, Prices)>,
    months: BTreeMap<Month, Sums>,
}

/// Quantities have the unit of [`Totals`], and costs are in millionths of the currency.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Sums {
    metered: Amounts,
    cost: Amounts,
    ceiling: Amounts,
    lacks_ceiling: bool,
}

/// The use of one resource by one team in one host and month. Quantities have the unit of
/// [`Totals`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct UsageRow {
    /// The owner of the team.
    pub tenant: OwnerName,
    /// The team.
    pub namespace: Namespace,
    /// The host.
    pub member: MemberName,
    /// The host's owner.
    pub provider: OwnerName,
    /// The host's region.
    pub region: String,
    /// The resource.
    pub resource: String,
    /// The quantity that the host has reported.
    pub metered: u64,
    /// The most that the tenant has asked for, if the ledger knows it.
    pub ceiling: Option<u64>,
    /// The cost of the metered quantity.
    pub cost: Price,
}

impl UsageRow {
    /// Whether the host has reported over a quarter more than the ceiling. The margin is for
    /// rollouts and injected sidecars.
    #[must_use]
    pub fn is_above_ceiling(&self) -> bool {
        self.ceiling
            .is_some_and(|ceiling| self.metered > ceiling.saturating_add(ceiling / 4))
    }
}

impl Account {
    fn sums(&mut self, month: Month) -> Option<&mut Sums> {
        (self.months.len() < MAX_MONTHS || self.months.contains_key(&month))
            .then(|| self.months.entry(month).or_default())
    }

    /// Adds up the ceilings until now. A host without a lease is asked for nothing.
    fn advance(&mut self, now_ms: u64, held_lease: bool) {
        let from_ms = std::mem::replace(&mut self.until_ms, now_ms);
        if self.asked.is_empty() || !held_lease {
            return;
        }
        let plausible =
            from_ms.saturating_sub(LONGEST_STEP_BACK_MS)..=from_ms.saturating_add(LONGEST_STEP_MS);
        if !plausible.contains(&now_ms) {
            if let Some(sums) = self.sums(Month::of(now_ms.min(from_ms))) {
                sums.lacks_ceiling = true;
            }
            return;
        }
        let is_unknown = self.asked.values().any(Option::is_none);
        let mut rate = Amounts::new();
        for asked in self.asked.values().flatten() {
            add(&mut rate, asked);
        }
        accrue(&rate, from_ms, now_ms, |month, asked| {
            if let Some(sums) = self.sums(month) {
                add(&mut sums.ceiling, &asked);
                sums.lacks_ceiling |= is_unknown;
            }
        });
    }

    fn note_prices(&mut self, now_ms: u64, prices: &Prices) {
        let today = now_ms / DAY_MS;
        let kept = today.saturating_sub(PRICE_DAYS)..=today;
        self.prices.retain(|(day, _)| kept.contains(day));
        match self.prices.iter_mut().find(|(day, _)| *day == today) {
            Some((_, lowest)) => {
                for (name, price) in &mut lowest.0 {
                    *price = (*price).min(prices.0.get(name).copied().unwrap_or_default());
                }
            }
            None => self.prices.push((today, prices.clone())),
        }
    }

    /// Prices the increase of each total. A total that decreases is ignored.
    fn take(&mut self, month: Month, totals: &Amounts) {
        for (name, total) in totals {
            let prices = self.prices.iter();
            let prices = prices.map(|(_, prices)| prices.0.get(name).copied().unwrap_or_default());
            let price = prices.min().unwrap_or_default();
            let Some(sums) = self.sums(month) else { return };
            let more = total.saturating_sub(sums.metered.get(name).copied().unwrap_or(0));
            let cost = u128::from(more) * u128::from(price.0) / 3_600_000_000;
            if let Ok(cost) = u64::try_from(cost)
                && more > 0
            {
                add(&mut sums.metered, &[(name.clone(), more)].into());
                add(&mut sums.cost, &[(name.clone(), cost)].into());
            }
        }
    }
}

impl State {
    pub(super) fn report_usage(
        &mut self,
        host: &MemberName,
        month: Month,
        totals: &Totals,
    ) -> Result<(), Rejection> {
        let now_ms = self.time_ms;
        let present = Month::of(now_ms);
        if month != present && month != present.plus(-1) {
            return Err(Rejection::invalid(format!(
                "usage must be of {present} or the month before: check the clocks of this member and the leader"
            )));
        }
        if totals.values().any(is_unbounded) {
            return Err(Rejection::invalid(format!(
                "the usage of a guest must have at most {MAX_RESOURCES} resources, with valid names"
            )));
        }
        let member = self.member_mut(host)?;
        let (prices, holds_lease) = (member.attributes.prices.clone(), member.lease.is_held());
        self.open_accounts(host, totals);
        for (team, amounts) in totals {
            if let Some(account) = self.account_mut(host, team) {
                account.advance(now_ms, holds_lease);
                account.note_prices(now_ms, &prices);
                account.take(month, amounts);
            }
        }
        self.find_deadline();
        Ok(())
    }

    /// Opens the accounts of the reported guests that have a placement or a standby in the host,
    /// while there is room.
    fn open_accounts(&mut self, host: &MemberName, totals: &Totals) {
        let accounts = &self.standards.accounts;
        let mut all: usize = accounts.values().map(imbl::OrdMap::len).sum();
        let known = accounts.get(host).cloned().unwrap_or_default();
        let owner = self.members.get(host).map(|member| &member.owner);
        let mut opened: BTreeMap<Team, Account> = BTreeMap::new();
        for key in self.placements.at(host).chain(self.prepared.at(host)) {
            let team = Team::of(key);
            if Some(&key.owner) == owner || known.contains_key(&team) || !totals.contains_key(&team)
            {
                continue;
            }
            if !opened.contains_key(&team) {
                if known.len() + opened.len() >= 3 * MAX_ACCOUNTS.saturating_sub(all) {
                    continue;
                }
                all += 1;
            }
            let account = opened.entry(team).or_default();
            account.until_ms = self.time_ms;
            account
                .asked
                .insert(key.name.clone(), self.asked_of(key, host));
        }
        for (team, account) in opened {
            let accounts = self.standards.accounts.entry(host.clone()).or_default();
            accounts.insert(team, account.into());
        }
    }

    fn account_mut(&mut self, host: &MemberName, team: &Team) -> Option<&mut Account> {
        self.standards.accounts.get(host)?.get(team)?;
        let account = self.standards.accounts.get_mut(host)?.get_mut(team)?;
        Some(Arc::make_mut(account))
    }

    /// The rate that a workload asks of a host; `None` if its pods are not known.
    fn asked_of(&self, key: &WorkloadKey, host: &MemberName) -> Option<Amounts> {
        let workload = self.workloads.get(key)?;
        let spec = workload.newest();
        if spec.has_unknown_pods() {
            return None;
        }
        let Some(placement) = self.placements.get(key, host) else {
            return Some(Amounts::new());
        };
        let pods = spec.pods_without(|id| workload.has_ended(id));
        let share = workload.ahead(&placement.share);
        Some(rate_of(&spec.most_of(&pods, &share, PodDemand::priced)))
    }

    /// Updates the accounts whose workloads, placements or hosts have changed since `before`.
    pub(super) fn follow_accounts(&mut self, before: &Self) {
        let now_ms = self.time_ms;
        let held_lease = |host: &MemberName| {
            before
                .members
                .get(host)
                .is_some_and(|row| row.lease.is_held())
        };
        let members: Vec<_> = changed_keys(&before.members, &self.members)
            .cloned()
            .collect();
        for host in &members {
            let (Some(row), Some(accounts)) = (
                before.members.get(host),
                before.standards.accounts.get(host),
            ) else {
                continue;
            };
            for team in accounts.keys() {
                if let Some(account) = self.account_mut(host, team) {
                    account.advance(now_ms, row.lease.is_held());
                    account.note_prices(now_ms, &row.attributes.prices);
                }
            }
        }
        let keys: BTreeSet<_> = changed_keys(&before.workloads, &self.workloads)
            .chain(self.placements.changed_since(&before.placements))
            .chain(self.prepared.changed_since(&before.prepared))
            .cloned()
            .collect();
        for key in &keys {
            let (team, present) = (Team::of(key), self.members_with(key));
            for host in &(&before.members_with(key) | &present) {
                if self.account_mut(host, &team).is_none() {
                    continue;
                }
                let asked = present.contains(host).then(|| self.asked_of(key, host));
                let Some(account) = self.account_mut(host, &team) else {
                    continue;
                };
                account.advance(now_ms, held_lease(host));
                match asked {
                    Some(asked) => account.asked.insert(key.name.clone(), asked),
                    None => account.asked.remove(&key.name),
                };
            }
        }
    }

    /// The hosts and the standbys of a workload.
    fn members_with(&self, key: &WorkloadKey) -> BTreeSet<MemberName> {
        let hosts = self.placements.of(key).map(|(name, _)| name);
        let standbys = self.prepared.of(key).map(|(name, _)| name);
        hosts.chain(standbys).cloned().collect()
    }

    /// The time from which the oldest month is no longer kept.
    pub(super) fn end_of_oldest_month(&self) -> Option<u64> {
        let accounts = self
            .standards
            .accounts
            .values()
            .flat_map(imbl::OrdMap::values);
        let oldest = accounts.filter_map(|account| account.months.keys().next());
        oldest.min().map(|month| month.plus(KEPT_MONTHS).start_ms())
    }

    pub(super) fn drop_old_months(&mut self) {
        let tick_ms = self.standards.tick_ms;
        for (host, accounts) in std::mem::take(&mut self.standards.accounts) {
            for (team, mut account) in accounts {
                let months = &mut Arc::make_mut(&mut account).months;
                months.retain(|month, _| month.plus(KEPT_MONTHS).start_ms() > tick_ms);
                if !account.months.is_empty() || !account.asked.is_empty() {
                    let kept = self.standards.accounts.entry(host.clone()).or_default();
                    kept.insert(team, account);
                }
            }
        }
    }

    /// The rows of a month in which `owner` is the tenant, or with `is_host` the provider.
    pub(crate) fn usage(
        &self,
        month: Month,
        owner: &OwnerName,
        is_host: bool,
        now_ms: u64,
    ) -> Result<Vec<UsageRow>, String> {
        let present = Month::of(now_ms);
        let oldest = present.plus(1 - KEPT_MONTHS);
        if !(oldest..=present).contains(&month) {
            return Err(format!("the ledger has the months {oldest} to {present}"));
        }
        let mut rows = Vec::new();
        for (name, accounts) in &self.standards.accounts {
            let Some(host) = self.members.get(name) else {
                continue;
            };
            for (team, account) in accounts {
                let party = if is_host { &host.owner } else { &team.owner };
                let Some(sums) = account.months.get(&month).filter(|_| party == owner) else {
                    continue;
                };
                rows.extend(sums.metered.iter().map(|(resource, metered)| {
                    UsageRow {
                        tenant: team.owner.clone(),
                        namespace: team.namespace.clone(),
                        member: name.clone(),
                        provider: host.owner.clone(),
                        region: host.attributes.region.clone(),
                        resource: resource.clone(),
                        metered: *metered,
                        ceiling: (!sums.lacks_ceiling && resource != STORAGE)
                            .then(|| sums.ceiling.get(resource).copied().unwrap_or(0)),
                        cost: Price(sums.cost.get(resource).copied().unwrap_or(0)),
                    }
                }));
            }
        }
        Ok(rows)
    }
}
