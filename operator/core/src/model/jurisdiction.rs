//! The nesting of jurisdictions, by which a member in `DE` is also in `EU`.
//!
//! There are only two rules: a subdivision `US-CA` is in its country `US` (ISO 3166-2), and a
//! country is in the groups of the table below. Any other code contains only itself. The table
//! grows with releases: an operator that does not know a group yet places no workload of that group
//! in the group's countries.
//!
//! Users may add their own [`Groups`]. Those groups never reach the ledger, where a workload names
//! the countries.

use std::collections::{BTreeMap, BTreeSet};

use crate::description::is_jurisdiction;

/// The most jurisdictions that a group or a domicile has.
pub const MAX_DOMICILE: usize = 32;

/// Groups of countries, by the codes of ISO 3166-1, as of 2025-01-01.
///
/// Sources: the treaties' lists of members: European Union
/// <https://european-union.europa.eu/principles-countries-history/eu-countries_en>, European
/// Economic Area <https://www.efta.int/eea>, EFTA
/// <https://www.efta.int/about-efta/the-efta-states>.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "EU",
        &[
            "AT", "BE", "BG", "CY", "CZ", "DE", "DK", "EE", "ES", "FI", "FR", "GR", "HR", "HU",
            "IE", "IT", "LT", "LU", "LV", "MT", "NL", "PL", "PT", "RO", "SE", "SI", "SK",
        ],
    ),
    ("EEA", &["EU", "IS", "LI", "NO"]),
    ("EFTA", &["CH", "IS", "LI", "NO"]),
];

/// The groups that one cluster's users may name as a domicile, besides the built-in groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Groups(BTreeMap<String, BTreeSet<String>>);

/// Why a group cannot be used.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// It could be taken for something else.
    #[error(
        "a group's name must have 3 to 32 capital letters and digits and begin with a letter, because two letters are a country, not be '{0}'"
    )]
    Name(String),
    /// Everybody else means something else by it.
    #[error("'{0}' is a group that every operator knows: give yours another name")]
    Known(String),
    /// Nothing, or too much.
    #[error("group '{group}' must have 1 to {MAX_DOMICILE} jurisdictions, not {count}")]
    Count { group: String, count: usize },
    /// No member can be there.
    #[error(
        "'{place}' in group '{group}' must be a jurisdiction such as `CH`, `US-CA` or `EU`, and no group of these settings"
    )]
    Place { group: String, place: String },
}

impl Groups {
    /// Takes the groups if each name can mean nothing else, and each is written out.
    pub fn new(groups: BTreeMap<String, BTreeSet<String>>) -> Result<Self, GroupError> {
        for (group, places) in &groups {
            if group.len() < 3 || group.contains('-') || !is_jurisdiction(group) {
                return Err(GroupError::Name(group.clone()));
            }
            if GROUPS.iter().any(|(known, _)| known == group) {
                return Err(GroupError::Known(group.clone()));
            }
            let (group, count) = (group.clone(), places.len());
            if !(1..=MAX_DOMICILE).contains(&count) {
                return Err(GroupError::Count { group, count });
            }
            let mut places = places.iter();
            if let Some(place) = places.find(|it| !is_jurisdiction(it) || groups.contains_key(*it))
            {
                let place = place.clone();
                return Err(GroupError::Place { group, place });
            }
        }
        Ok(Self(groups))
    }

    /// The domicile with each of these groups expanded.
    #[must_use]
    pub fn written_out(&self, domicile: &BTreeSet<String>) -> BTreeSet<String> {
        let places = domicile.iter().flat_map(|place| match self.0.get(place) {
            Some(places) => places.iter().cloned().collect(),
            None => vec![place.clone()],
        });
        places.collect()
    }
}

/// Whether the law allows a workload with this domicile to be in a jurisdiction. Without a domicile
/// it may be anywhere; an empty jurisdiction is in no domicile.
#[must_use]
pub fn allows(domicile: &BTreeSet<String>, jurisdiction: &str) -> bool {
    domicile.is_empty() || domicile.iter().any(|it| is_within(jurisdiction, it))
}

/// The domicile that allows the places which both domiciles allow. `None` if there is no such
/// place.
pub(crate) fn common(
    left: &BTreeSet<String>,
    right: &BTreeSet<String>,
) -> Option<BTreeSet<String>> {
    let is_in_both = |place: &str| allows(left, place) && allows(right, place);
    let named = left.union(right).filter(|place| is_in_both(place));
    let mut places: BTreeSet<String> = named.cloned().collect();
    if left.is_empty() || right.is_empty() {
        return Some(places);
    }
    // Two groups may overlap while neither is a part of the other.
    for place in GROUPS.iter().flat_map(|(_, members)| members.iter()) {
        if is_in_both(place) && !places.iter().any(|outer| is_within(place, outer)) {
            places.insert((*place).to_owned());
        }
    }
    (!places.is_empty()).then_some(places)
}

/// Why the domicile excludes a member with this jurisdiction, as a phrase after the member's name.
#[must_use]
pub fn objection(domicile: &BTreeSet<String>, jurisdiction: &str) -> Option<String> {
    if allows(domicile, jurisdiction) {
        return None;
    }
    let allowed: Vec<_> = domicile.iter().map(String::as_str).collect();
    let allowed = allowed.join(", ");
    Some(if jurisdiction.is_empty() {
        format!("it names no jurisdiction, and the workload must stay in {allowed}")
    } else {
        format!("it is in {jurisdiction}, and the workload must stay in {allowed}")
    })
}

/// Whether `inner` is a part of `outer`.
fn is_within(inner: &str, outer: &str) -> bool {
    if inner.is_empty() {
        return false;
    }
    if inner == outer {
        return true;
    }
    let country = inner.split_once('-').map(|(country, _)| country);
    let groups = GROUPS
        .iter()
        .filter(|(_, members)| members.contains(&inner))
        .map(|(group, _)| *group);
    country
        .into_iter()
        .chain(groups)
        .any(|wider| is_within(wider, outer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_in_itself_in_its_country_and_in_its_groups() {
        let within = |inner, outers: [&str; 4]| outers.map(|outer| is_within(inner, outer));
        let outers = ["DE", "EU", "EEA", "CH"];
        assert_eq!(within("DE", outers), [true, true, true, false]);
        assert_eq!(within("DE-BY", outers), [true, true, true, false]);
        assert_eq!(within("NO", outers), [false, false, true, false]);
        assert_eq!(within("CH", outers), [false, false, false, true]);
        assert_eq!(within("EU", outers), [false, true, true, false]);
        assert_eq!(within("GB", outers), [false; 4]);
    }

    #[test]
    fn a_group_is_not_in_its_members_and_nowhere_is_in_nothing() {
        assert!(!is_within("EU", "DE"));
        assert!(!is_within("US", "US-CA"));
        assert!(!is_within("", ""));
        assert!(!is_within("", "EU"));
        // A name that only begins like a country.
        assert!(!is_within("DEX", "DE"));
    }

    #[test]
    fn without_a_domicile_every_place_is_allowed_also_one_that_is_not_named() {
        let eu = BTreeSet::from(["CH".to_owned(), "EU".to_owned()]);
        let allowed = |domicile: &BTreeSet<String>| {
            ["DE", "CH", "US", ""].map(|jurisdiction| allows(domicile, jurisdiction))
        };
        assert_eq!(allowed(&eu), [true, true, false, false]);
        assert_eq!(allowed(&BTreeSet::new()), [true; 4]);
    }

    fn groups(groups: &[(&str, &[&str])]) -> Result<Groups, GroupError> {
        let set = |places: &[&str]| places.iter().map(ToString::to_string).collect();
        let groups = groups
            .iter()
            .map(|(name, places)| (name.to_string(), set(places)));
        Groups::new(groups.collect())
    }

    #[test]
    fn a_group_of_the_users_is_written_out() {
        let groups = groups(&[("DACH", &["AT", "CH", "DE"]), ("ADEQUATE", &["CH", "EEA"])]);
        let groups = groups.unwrap();
        let out = |places: &[&str]| {
            let places = places.iter().map(ToString::to_string).collect();
            groups.written_out(&places).into_iter().collect::<Vec<_>>()
        };
        assert_eq!(out(&["DACH", "FR"]), ["AT", "CH", "DE", "FR"]);
        assert_eq!(out(&["ADEQUATE", "DACH"]), ["AT", "CH", "DE", "EEA"]);
        assert_eq!(out(&["EU"]), ["EU"]);
        assert_eq!(out(&[]), [""; 0]);
    }

    #[test]
    fn a_group_that_could_be_taken_for_something_else_is_refused() {
        let refused =
            |name, places: &[&str]| groups(&[(name, places), ("DACH", &["CH"])]).unwrap_err();
        for name in ["DE", "US-CA", "dach", "", "2DACH"] {
            assert_eq!(refused(name, &["CH"]), GroupError::Name(name.to_owned()));
        }
        assert_eq!(refused("EEA", &["CH"]), GroupError::Known("EEA".to_owned()));
        let group = || "MINE".to_owned();
        assert_eq!(
            refused("MINE", &[]),
            GroupError::Count {
                group: group(),
                count: 0
            }
        );
        for place in ["ch", "DACH", "MINE", ""] {
            let place = place.to_owned();
            assert_eq!(
                refused("MINE", &[&place]),
                GroupError::Place {
                    group: group(),
                    place
                }
            );
        }
    }

    #[test]
    fn no_group_contains_itself() {
        for (group, members) in GROUPS {
            for member in *members {
                assert!(!is_within(group, member), "{group} is in {member}");
            }
        }
    }
}
