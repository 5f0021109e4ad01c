//! The quantities by which teams are limited and guests are billed.

mod meter;

use std::{collections::BTreeMap, fmt, str::FromStr};

use cronexpr::jiff::{Timestamp, civil::Date, tz::TimeZone};
use serde::{Deserialize, Serialize};

pub use self::meter::Meter;
use crate::{
    capacity::{EGRESS, Resources, thousandths},
    grant::MAX_QUOTA,
    id::{Namespace, OwnerName, WorkloadKey, text_form},
    price,
};

/// A number for each resource. Each use states the unit.
pub type Amounts = BTreeMap<String, u64>;

/// Running totals by team, in millionths of a core, a GiB or a piece, times seconds.
pub type Totals = BTreeMap<Team, Amounts>;

/// The most resources of one team in one member and month: as many as a quota limits.
pub(crate) const MAX_RESOURCES: usize = MAX_QUOTA;

/// The resource of claims.
pub const STORAGE: &str = "storage";

/// One namespace of one owner, for example `acme/shop`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
#[non_exhaustive]
pub struct Team {
    /// The owner.
    pub owner: OwnerName,
    /// The namespace in that owner's clusters.
    pub namespace: Namespace,
}

impl Team {
    /// The team of a workload.
    #[must_use]
    pub fn of(key: &WorkloadKey) -> Self {
        Self {
            owner: key.owner.clone(),
            namespace: key.namespace.clone(),
        }
    }

    pub(crate) fn has(&self, key: &WorkloadKey) -> bool {
        self.owner == key.owner && self.namespace == key.namespace
    }

    /// The lowest key that a workload of the team can have.
    pub(crate) fn first_key(&self) -> Option<WorkloadKey> {
        format!("{self}/0").parse().ok()
    }
}

impl fmt::Display for Team {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.owner, self.namespace)
    }
}

impl FromStr for Team {
    type Err = crate::id::ParseIdError;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (owner, namespace) = text.split_once('/').unwrap_or((text, ""));
        Ok(Self {
            owner: owner.parse()?,
            namespace: namespace.parse()?,
        })
    }
}

text_form!(Team);

/// A month in UTC, for example `2026-11`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Month(Date);

impl Month {
    /// The month of a time in milliseconds since 1970.
    #[must_use]
    pub fn of(time_ms: u64) -> Self {
        let time = Timestamp::from_millisecond(i64::try_from(time_ms).unwrap_or(i64::MAX));
        let time = TimeZone::UTC.to_datetime(time.unwrap_or(Timestamp::MAX));
        Self(time.date().first_of_month())
    }

    /// Its first millisecond.
    #[must_use]
    pub fn start_ms(self) -> u64 {
        let start = TimeZone::UTC.to_timestamp(self.0.into());
        start.map_or(u64::MAX, |start| {
            u64::try_from(start.as_millisecond()).unwrap_or(0)
        })
    }

    /// The month so many months later. The calendar ends in the year 9999.
    #[must_use]
    pub fn plus(self, months: i8) -> Self {
        let later = self
            .0
            .checked_add(cronexpr::jiff::Span::new().months(months));
        later.map_or(self, Self)
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.0.year(), self.0.month())
    }
}

impl FromStr for Month {
    type Err = &'static str;
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let first = format!("{text}-01")
            .parse()
            .ok()
            .filter(|_| text.len() == 7);
        first.map(Self).ok_or("must be a month such as 2026-11")
    }
}

text_form!(Month);

/// Adds `rate` for the time from `from_ms` until `until_ms`. The amounts are split by month.
pub(crate) fn accrue(
    rate: &Amounts,
    from_ms: u64,
    until_ms: u64,
    mut add_to_month: impl FnMut(Month, Amounts),
) {
    let mut at_ms = from_ms;
    while at_ms < until_ms {
        let month = Month::of(at_ms);
        let end_ms = month.plus(1).start_ms().min(until_ms);
        if end_ms <= at_ms {
            return;
        }
        let used = rate.iter().map(|(name, rate)| {
            let amount = u128::from(*rate) * u128::from(end_ms - at_ms) / 1_000;
            (name.clone(), u64::try_from(amount).unwrap_or(u64::MAX))
        });
        add_to_month(month, used.collect());
        at_ms = end_ms;
    }
}

/// Whether it has too many resources, or a name that is longer than the key of a label.
pub(crate) fn is_unbounded(amounts: &Amounts) -> bool {
    amounts.len() > MAX_RESOURCES || amounts.keys().any(|name| name.len() > 317)
}

/// Adds `more` to `sum`, which takes no resource beyond [`MAX_RESOURCES`].
pub(crate) fn add(sum: &mut Amounts, more: &Amounts) {
    for (name, amount) in more {
        if sum.len() < MAX_RESOURCES || sum.contains_key(name) {
            let total = sum.entry(name.clone()).or_default();
            *total = total.saturating_add(*amount);
        }
    }
}

/// The resources in millionths of the units that prices are for.
pub(crate) fn rate_of(resources: &Resources) -> Amounts {
    let billed = resources
        .iter()
        .filter(|(name, amount)| *name != EGRESS && *amount > 0);
    let rates = billed.map(|(name, amount)| {
        let rate = u128::from(amount) * 1_000 / price::unit(name);
        (name.to_owned(), u64::try_from(rate).unwrap_or(u64::MAX))
    });
    rates.collect()
}

/// Parses `spec.hard` of a `FederatedQuota` into thousandths by resource.
pub fn limits_of(hard: &BTreeMap<String, String>) -> Result<Amounts, String> {
    let mut limits = Amounts::new();
    for (key, quantity) in hard {
        let name = key.strip_prefix("requests.");
        let name = name.filter(|name| !["", STORAGE, "pods"].contains(name));
        let Some(name) = name.or_else(|| (key == "pods").then_some("pods")) else {
            return Err(format!(
                "`hard` cannot limit '{key}': use 'pods', or 'requests.' and a resource of pods"
            ));
        };
        let amount = thousandths(quantity).ok_or_else(|| {
            format!("`hard` must have a quantity such as '8' or '16Gi' for '{key}'")
        })?;
        limits.insert(name.to_owned(), amount);
    }
    Ok(limits)
}

/// Thousandths by resource, with the keys and quantities of a quota.
#[must_use]
pub fn written_limits(amounts: &Amounts) -> BTreeMap<String, String> {
    let written = amounts.iter().map(|(name, amount)| {
        let prefix = if name == "pods" { "" } else { "requests." };
        let quantity = crate::capacity::amount(name, *amount);
        (format!("{prefix}{name}"), quantity)
    });
    written.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_read_back_and_have_an_exclusive_end() {
        let month: Month = "2026-12".parse().unwrap();
        assert_eq!(month.plus(1).to_string(), "2027-01");
        assert_eq!(Month::of(month.plus(1).start_ms() - 1), month);
        for bad in ["2026-13", "2026-1", "2026-11-01", "202611", ""] {
            assert!(bad.parse::<Month>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_quota_limits_only_pods_and_their_requests() {
        let hard = |key: &str, value: &str| limits_of(&[(key.to_owned(), value.to_owned())].into());
        let limits = hard("requests.memory", "2Gi").unwrap();
        assert_eq!(written_limits(&limits)["requests.memory"], "2Gi");
        assert_eq!(hard("pods", "0").unwrap()["pods"], 0);
        for (key, value) in [
            ("limits.cpu", "1"),
            ("requests.storage", "1Gi"),
            ("requests.cpu", "-1"),
            ("requests.cpu", "1.2.3"),
        ] {
            assert!(hard(key, value).unwrap_err().contains(key));
        }
    }
}
