//! The prices of resources in a member.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::capacity::{EGRESS, Resources};

/// The highest price of a resource; the CRDs state the same bound.
pub const MAX_PRICE: Price = Price(1_000_000_000_000);

/// An hourly price, in millionths of the federation's common currency.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Price(pub u64);

impl Price {
    /// This and another.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// This, so many times.
    #[must_use]
    pub fn times(self, count: u32) -> Self {
        Self(self.0.saturating_mul(count.into()))
    }
}

/// In whole units of the currency, such as `0.0124`.
impl fmt::Display for Price {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = format!("{}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000);
        f.write_str(exact.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// A member's hourly price of each resource, per core, GiB or piece. An unlisted resource is free.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Prices(pub BTreeMap<String, Price>);

impl Prices {
    /// Whether the member has no prices, so that its cost is unknown.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The hourly price of these amounts, each rounded up; `None` without prices.
    #[must_use]
    pub fn of(&self, asked: &Resources) -> Option<Price> {
        let costs = asked.iter().map(|(name, thousandths)| {
            let price = self.0.get(name).copied().unwrap_or_default();
            let cost = u128::from(thousandths) * u128::from(price.0);
            Price(u64::try_from(cost.div_ceil(1_000 * unit(name))).unwrap_or(u64::MAX))
        });
        (!self.is_empty()).then(|| costs.fold(Price::default(), Price::plus))
    }
}

/// The amount that a price is for: a GiB, if the resource is counted in bytes.
pub(crate) fn unit(name: &str) -> u128 {
    if is_priced_by_size(name) { 1 << 30 } else { 1 }
}

/// Whether the price of a resource is for a GiB.
#[must_use]
pub fn is_priced_by_size(name: &str) -> bool {
    ["memory", "ephemeral-storage", "storage", EGRESS].contains(&name)
        || name.starts_with("hugepages-")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_hour_costs_what_is_asked_for_in_cores_gibibytes_and_pieces() {
        let prices = [
            ("cpu", 12_000),
            ("memory", 1_600),
            ("nvidia.com/gpu", 2_500_000),
        ];
        let prices = prices.map(|(name, price)| (name.to_owned(), Price(price)));
        let prices = Prices(prices.into());
        let cost = |asked| prices.of(&Resources::of(&asked)).unwrap().to_string();
        assert_eq!(cost(json!({"cpu": "500m", "memory": "2Gi"})), "0.0092");
        assert_eq!(cost(json!({"nvidia.com/gpu": 4, "pods": 1})), "10");
        assert_eq!(cost(json!({"memory": "1"})), "0.000001");
        assert_eq!(cost(json!({})), "0");
        assert_eq!(Prices::default().of(&Resources::default()), None);
    }
}
