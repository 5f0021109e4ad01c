//! The spread of the votes over owners and providers. Pure.

use std::collections::{BTreeMap, BTreeSet};

use hanse_crds::Member;

use crate::federation::named;

/// The remedy for a federation with fewer than three voters.
pub(crate) const ADD_VOTERS: &str = "three members need a `peer.address`, and two clusters need a witness: kubectl hanse invite --witness --owner OWNER";

/// Reads the name of a member's owner or provider.
type NameOf = fn(&Member) -> Option<&str>;

/// The failure domains that can hold a majority.
pub(crate) const DOMAINS: [(&str, NameOf); 2] = [
    ("owner", |member| member.status.as_ref()?.owner.as_deref()),
    ("provider", |member| member.spec.provider.as_deref()),
];

/// The votes by one kind of failure domain.
pub(crate) struct Votes<'a> {
    /// The domain whose loss ends the quorum, with its votes.
    pub(crate) majority: Option<(&'a str, usize)>,
    /// The voters whose domain is not known.
    pub(crate) unknown: Vec<&'a str>,
}

impl<'a> Votes<'a> {
    pub(crate) fn count(
        voters: &'a BTreeSet<String>,
        members: &'a [Member],
        name_of: NameOf,
    ) -> Self {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        let mut unknown = Vec::new();
        for voter in voters {
            let domain = named(members, voter).ok().and_then(name_of);
            match domain.filter(|name| !name.is_empty()) {
                Some(name) => *votes.entry(name).or_default() += 1,
                None => unknown.push(voter.as_str()),
            }
        }
        let majority = votes.into_iter().find(|(_, held)| held * 2 >= voters.len());
        Self { majority, unknown }
    }
}
