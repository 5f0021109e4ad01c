//! The pending DNS-01 challenges (RFC 8555) of one workload in one host.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::workload::MAX_ROUTES;

/// The annotation of a route's target that stores the challenges which an ACME client has presented
/// in this host.
pub const CHALLENGES_ANNOTATION: &str = "hanse.dev/acme-challenges";

/// The length of a SHA-256 hash in base64 without padding.
const VALUE_BYTES: usize = 43;

/// A name and its wildcard are validated at the same record.
const MAX_VALUES: usize = 2;

/// An order takes a few minutes. Without an end, the values of all hosts would outgrow the answer
/// that a certificate authority accepts.
const LIFETIME_MS: u64 = 30 * 60 * 1_000;

/// The TXT values of `_acme-challenge.NAME`, by `NAME`.
pub type Challenges = BTreeMap<String, BTreeSet<String>>;

pub(super) fn are_bounded(challenges: &Challenges) -> bool {
    challenges.len() <= MAX_ROUTES
        && challenges.iter().all(|(name, values)| {
            name.len() <= 253
                && values.len() <= MAX_VALUES
                && values.iter().all(|value| is_challenge_value(value))
        })
}

/// Whether `value` can be the answer to a DNS-01 challenge.
#[must_use]
pub fn is_challenge_value(value: &str) -> bool {
    let is_base64url = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    value.len() == VALUE_BYTES && value.bytes().all(is_base64url)
}

/// The value of [`CHALLENGES_ANNOTATION`], the oldest challenge first.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct StoredChallenges(Vec<Stored>);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    name: String,
    value: String,
    until_ms: u64,
}

impl StoredChallenges {
    /// The pending challenges of an annotation. An annotation that cannot be parsed has none.
    #[must_use]
    pub fn parse(annotation: Option<&str>, now_ms: u64) -> Self {
        let mut stored: Self =
            serde_json::from_str(annotation.unwrap_or_default()).unwrap_or_default();
        stored.0.retain(|challenge| {
            challenge.until_ms > now_ms && is_challenge_value(&challenge.value)
        });
        stored
    }

    /// The newest values for `name`.
    #[must_use]
    pub fn values(&self, name: &str) -> BTreeSet<String> {
        let newest = self
            .0
            .iter()
            .rev()
            .filter(|challenge| challenge.name == name);
        newest
            .take(MAX_VALUES)
            .map(|challenge| challenge.value.clone())
            .collect()
    }

    /// Adds a challenge, and drops the values for `name` that it displaces.
    pub fn add(&mut self, name: &str, value: &str, now_ms: u64) {
        self.0
            .retain(|challenge| challenge.name != name || challenge.value != value);
        self.0.push(Stored {
            name: name.to_owned(),
            value: value.to_owned(),
            until_ms: now_ms.saturating_add(LIFETIME_MS),
        });
        let kept = self.values(name);
        self.0
            .retain(|challenge| challenge.name != name || kept.contains(&challenge.value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_keeps_its_two_newest_values_for_half_an_hour() {
        let value = |letter: &str| letter.repeat(VALUE_BYTES);
        let mut stored = StoredChallenges::parse(Some("edited by hand"), 0);
        stored.add("blog.example", &value("z"), 0);
        for (letter, now_ms) in [("a", 0), ("b", 1), ("c", 2), ("c", 3)] {
            stored.add("shop.example", &value(letter), now_ms);
        }
        let annotation = serde_json::to_string(&stored).unwrap();
        let at = |now_ms| StoredChallenges::parse(Some(&annotation), now_ms);
        assert_eq!(at(3).0.len(), 3);
        assert_eq!(at(3).values("blog.example"), [value("z")].into());
        assert_eq!(
            at(3).values("shop.example"),
            [value("b"), value("c")].into()
        );
        assert_eq!(
            at(LIFETIME_MS + 1).values("shop.example"),
            [value("c")].into()
        );
    }
}
