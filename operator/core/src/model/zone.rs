//! DNS names, and the zones that a member answers for.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::id::OwnerName;

/// The most zones of one member.
pub const MAX_ZONES: usize = 16;

/// The zones of one member, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Zones(pub BTreeMap<String, Zone>);

/// One zone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zone {
    /// The only owner whose workloads get names in it.
    pub owner: OwnerName,
    /// Whether external-dns publishes it, instead of the member's name server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub external: bool,
}

impl Zones {
    /// The innermost zone that contains `name`, with its name.
    #[must_use]
    pub fn enclosing(&self, name: &str) -> Option<(&String, &Zone)> {
        ancestors(name).find_map(|it| self.0.get_key_value(it))
    }

    /// Whether `name` is in a zone of `owner`.
    #[must_use]
    pub fn serve(&self, owner: &OwnerName, name: &str) -> bool {
        self.enclosing(name)
            .is_some_and(|(_, zone)| zone.owner == *owner)
    }

    /// Checks the number and the names.
    pub fn check(&self) -> Result<(), String> {
        if self.0.len() > MAX_ZONES {
            return Err(format!("a member may have at most {MAX_ZONES} zones"));
        }
        if self.0.keys().all(|name| is_host_name(name)) {
            return Ok(());
        }
        Err("each zone must be a DNS name in lower case without a final dot, such as apps.example.com".into())
    }
}

/// `name`, its parent, and so on up to the top-level domain.
pub fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |it| Some(it.split_once('.')?.1))
}

/// Whether `name` is a host name of RFC 1123, in lower case, with at least two labels and no final
/// dot.
#[must_use]
pub fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label
                .bytes()
                .all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == b'-')
    };
    name.len() <= 253 && name.contains('.') && name.split('.').all(is_label)
}

/// The default name of `member` as a name server of `zone`. It lies in the parent zone, so it
/// resolves only if the parent's administrator adds it. `None` directly below a top-level domain or
/// the like of `co.uk`, where any party could register it.
#[must_use]
pub fn default_name_server(member: &str, zone: &str) -> Option<String> {
    let (_, parent) = zone.split_once('.')?;
    let (label, rest) = parent.split_once('.')?;
    let is_registry =
        rest.len() == 2 && ["ac", "co", "com", "edu", "gov", "net", "org"].contains(&label);
    Some(format!("{member}.hanse-ns.{parent}")).filter(|name| !is_registry && is_host_name(name))
}
