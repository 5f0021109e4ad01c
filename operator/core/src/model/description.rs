//! A member's description of itself, within the schema of the `Member` that mirrors it in every
//! other cluster. A value outside that schema would be refused by API servers that its author never
//! sees.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    id::{MemberName, OwnerName, PublicKey},
    level::Level,
    price::{MAX_PRICE, Prices},
    selector::{MAX_RULES, Taint},
};

/// The most labels.
pub const MAX_LABELS: usize = 64;

/// The longest label value, also in selectors.
const MAX_VALUE: usize = 63;

/// The longest key of a label: a prefix of 253 characters, a slash, and a name of 63.
const MAX_KEY: usize = 317;

/// The longest jurisdiction.
const MAX_JURISDICTION: usize = 32;

/// The attributes that a member's owner sets.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Attributes {
    /// For example `hetzner`; empty if not given.
    pub provider: String,
    /// For example `fsn1`; empty if not given.
    pub region: String,
    /// For example `EU`; empty if not given, which is in no domicile.
    pub jurisdiction: String,
    /// Free labels.
    pub labels: BTreeMap<String, String>,
    /// Whether it takes placements and keeps them.
    pub scheduling: Scheduling,
    /// Its taints, which repel workloads without a toleration.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub taints: BTreeSet<Taint>,
    /// The hourly price of each resource.
    #[serde(skip_serializing_if = "Prices::is_empty")]
    pub prices: Prices,
}

/// Whether a member accepts new placements, and keeps its current placements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Scheduling {
    /// It does both.
    #[default]
    Enabled,
    /// It keeps its placements and accepts no new placement.
    Cordoned,
    /// It accepts no new placement, and its placements move to other members.
    Drained,
}

impl Attributes {
    /// The first level at which all of it may be said.
    pub(crate) fn level(&self) -> Level {
        if self.prices.is_empty() {
            Level::FIRST
        } else {
            Level::CHOICES
        }
    }

    /// The value of a label of the `member` with that name and owner: a label that its owner set,
    /// or the built-in `hanse.dev/member`, `owner`, `provider`, `region` or `jurisdiction`.
    #[must_use]
    pub fn label<'a>(
        &'a self,
        (name, owner): (&'a MemberName, &'a OwnerName),
        key: &str,
    ) -> Option<&'a str> {
        let value = match key.strip_prefix("hanse.dev/") {
            Some("member") => name.as_str(),
            Some("owner") => owner.as_str(),
            Some("provider") => &self.provider,
            Some("region") => &self.region,
            Some("jurisdiction") => &self.jurisdiction,
            Some(_) | None => return self.labels.get(key).map(String::as_str),
        };
        Some(value).filter(|value| !value.is_empty())
    }
}

/// Why a description cannot be shown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DescriptionError {
    /// A text that is none of a label.
    #[error(
        "`{field}` must be a label value of at most {MAX_VALUE} characters, letters and digits with '-', '_' and '.' in between, not '{value}'"
    )]
    Value {
        /// Which field.
        field: String,
        /// The value, truncated.
        value: String,
    },
    /// A jurisdiction that no domicile could name.
    #[error(
        "`jurisdiction` must have at most {MAX_JURISDICTION} capital letters, digits and '-', and begin with a letter, not be '{0}'"
    )]
    Jurisdiction(String),
    /// A key that no label or taint can have.
    #[error(
        "a key of `{field}` must have 1 to {MAX_KEY} characters and not begin with 'hanse.dev/', not be '{key}'"
    )]
    Key {
        /// Of which field.
        field: &'static str,
        /// The key, cut.
        key: String,
    },
    /// Too many of something.
    #[error("`{field}` must have at most {most} items, not {actual}")]
    TooMany {
        /// The field.
        field: &'static str,
        /// The bound.
        most: usize,
        /// How many there are.
        actual: usize,
    },
    /// A taint that is there twice.
    #[error("`taints` must not have '{0}' twice with one effect")]
    TwiceTainted(String),
    /// A price outside the schema of `Member`.
    #[error("`prices.{0}` must be at most {limit}", limit = MAX_PRICE.0)]
    Price(String),
    /// A taint with a long value.
    #[error("the value of the taint '{0}' must have at most {MAX_VALUE} characters")]
    TaintValue(String),
}

impl Attributes {
    /// Checks the limits and patterns of the `Member` CRD, so that every other cluster can mirror
    /// it.
    pub fn check(&self) -> Result<(), DescriptionError> {
        for (field, value) in [("provider", &self.provider), ("region", &self.region)] {
            check_value(field, value)?;
        }
        if !self.jurisdiction.is_empty() && !is_jurisdiction(&self.jurisdiction) {
            return Err(DescriptionError::Jurisdiction(cut(&self.jurisdiction)));
        }
        check_count("labels", self.labels.len(), MAX_LABELS)?;
        for (key, value) in &self.labels {
            if !is_key(key) || key.starts_with("hanse.dev/") {
                return Err(DescriptionError::Key {
                    field: "labels",
                    key: cut(key),
                });
            }
            check_value(&format!("labels.{key}"), value)?;
        }
        self.check_taints()?;
        self.check_prices()
    }

    fn check_prices(&self) -> Result<(), DescriptionError> {
        check_count("prices", self.prices.0.len(), MAX_RULES)?;
        for (key, price) in &self.prices.0 {
            if !is_key(key) {
                let (field, key) = ("prices", cut(key));
                return Err(DescriptionError::Key { field, key });
            }
            if *price > MAX_PRICE {
                return Err(DescriptionError::Price(cut(key)));
            }
        }
        Ok(())
    }

    fn check_taints(&self) -> Result<(), DescriptionError> {
        check_count("taints", self.taints.len(), MAX_RULES)?;
        let mut seen = BTreeSet::new();
        for Taint { key, value, effect } in &self.taints {
            if !is_key(key) {
                return Err(DescriptionError::Key {
                    field: "taints",
                    key: cut(key),
                });
            }
            if value.chars().count() > MAX_VALUE {
                return Err(DescriptionError::TaintValue(cut(key)));
            }
            if !seen.insert((key, effect)) {
                return Err(DescriptionError::TwiceTainted(cut(key)));
            }
        }
        Ok(())
    }
}

fn check_count(field: &'static str, actual: usize, most: usize) -> Result<(), DescriptionError> {
    if actual <= most {
        return Ok(());
    }
    Err(DescriptionError::TooMany {
        field,
        most,
        actual,
    })
}

fn check_value(field: &str, value: &str) -> Result<(), DescriptionError> {
    if value.is_empty() || is_label_value(value) {
        return Ok(());
    }
    Err(DescriptionError::Value {
        field: cut(field),
        value: cut(value),
    })
}

fn is_key(key: &str) -> bool {
    (1..=MAX_KEY).contains(&key.chars().count())
}

/// `[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?`
pub(crate) fn is_label_value(value: &str) -> bool {
    let bytes = value.as_bytes();
    let inner = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
    let outer = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    bytes.len() <= MAX_VALUE
        && bytes.iter().all(inner)
        && outer(bytes.first())
        && outer(bytes.last())
}

/// Whether it has the form of a jurisdiction: `[A-Z][A-Z0-9-]{0,31}`.
#[must_use]
pub fn is_jurisdiction(value: &str) -> bool {
    let bytes = value.as_bytes();
    let inner = |byte: &u8| byte.is_ascii_uppercase() || byte.is_ascii_digit() || *byte == b'-';
    bytes.len() <= MAX_JURISDICTION
        && bytes.iter().all(inner)
        && bytes.first().is_some_and(u8::is_ascii_uppercase)
}

/// The beginning of a text, for people.
fn cut(text: &str) -> String {
    text.chars().take(MAX_VALUE + 1).collect()
}

/// A member's gateway, as the member published it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gateway {
    /// Its TLS key, which is not the member's key.
    pub key: PublicKey,
    /// `HOST:PORT`. A gateway without an address calls other gateways and cannot be called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// Checks the address of a gateway.
pub fn check_address(address: &str) -> Result<(), String> {
    let is_host = |host: &str| {
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b".-:[]".contains(&it);
        (1..=253).contains(&host.len()) && host.bytes().all(is_allowed)
    };
    match address.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok_and(|it| it > 0) => Ok(()),
        _ => Err(
            "the address of a gateway must be HOST:PORT, such as gateway.example.com:7445".into(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{price::Price, selector::Effect};

    fn labels(count: usize) -> Attributes {
        let labels = (0..count).map(|at| (format!("example.com/{at}"), "x".to_owned()));
        Attributes {
            labels: labels.collect(),
            ..Attributes::default()
        }
    }

    fn taint(key: &str, value: &str) -> Taint {
        Taint {
            key: key.to_owned(),
            value: value.to_owned(),
            effect: Effect::NoExecute,
        }
    }

    fn why(attributes: &Attributes) -> String {
        let checked = attributes.check();
        checked.map_or_else(|error| error.to_string(), |()| "it can be shown".to_owned())
    }

    #[test]
    fn what_a_member_can_hold_may_be_said() {
        let full = Attributes {
            provider: "a".repeat(63),
            region: "eu-central_1.a".to_owned(),
            jurisdiction: "US-CA".to_owned(),
            taints: (0..16).map(|at| taint(&format!("gpu-{at}"), "")).collect(),
            ..labels(64)
        };
        for attributes in [Attributes::default(), full] {
            assert_eq!(why(&attributes), "it can be shown");
        }
    }

    #[test]
    fn what_a_member_cannot_hold_is_refused_in_words() {
        let long = "a".repeat(64);
        let some = |change: &dyn Fn(&mut Attributes)| {
            let mut attributes = Attributes::default();
            change(&mut attributes);
            why(&attributes)
        };
        let label = |key: &str, value: &str| {
            some(&|it| {
                it.labels.insert(key.to_owned(), value.to_owned());
            })
        };
        let told = [
            some(&|it| it.provider.clone_from(&long)),
            some(&|it| "-fsn1".clone_into(&mut it.region)),
            some(&|it| "eu".clone_into(&mut it.jurisdiction)),
            why(&labels(65)),
            label("", "x"),
            label("hanse.dev/region", "x"),
            label("tier", "not a value"),
            some(&|it| it.taints = (0..17).map(|at| taint(&at.to_string(), "")).collect()),
            some(&|it| it.taints = [taint("gpu", "a"), taint("gpu", "b")].into()),
            some(&|it| it.taints = [taint("gpu", &long)].into()),
            some(&|it| it.prices.0 = [("cpu".to_owned(), Price(MAX_PRICE.0 + 1))].into()),
        ];
        insta::assert_snapshot!(told.join("\n"));
    }
}
