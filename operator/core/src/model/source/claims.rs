//! The claims that a source has had. A claim that a person has deleted is neither recreated nor
//! used while it is empty, until the owner decides so.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::id::Epoch;

/// The UID of a claim that a restore has given up, and that may be made again.
const REPLACEABLE: &str = "";

/// A claim as the API server has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveClaim {
    /// Its UID.
    pub uid: String,
    /// Whether its deletion was requested.
    pub is_deleted: bool,
    /// Whether the retention policy of its `StatefulSet` deletes it with its pod.
    pub is_scaled_away: bool,
}

/// The record of a source's claims.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct KnownClaims {
    /// The UID of each claim that has held the data, by the claim's name.
    uids: BTreeMap<String, String>,
    /// The owner's last consent to start with any volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    adopted: Option<Epoch>,
    /// The claims that are deleted or replaced.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    lost: BTreeSet<String>,
    /// The claims that a retention policy has deleted in the primary since that consent.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    scaled_away: BTreeSet<String>,
}

impl KnownClaims {
    /// Compares the `copied` claims with the `live` claims. A follower takes any claim, because its
    /// mover fills that claim.
    #[must_use]
    pub fn after(
        &self,
        copied: &[String],
        live: &BTreeMap<String, LiveClaim>,
        is_primary: bool,
        adopt: Option<Epoch>,
    ) -> Self {
        let starts_anew = adopt.is_some() && adopt != self.adopted;
        let mut next = Self {
            adopted: adopt.or(self.adopted),
            ..Self::default()
        };
        if is_primary && !starts_anew {
            next.scaled_away.clone_from(&self.scaled_away);
        }
        for name in copied {
            let known = self.uids.get(name).filter(|_| !starts_anew);
            let (uid, is_lost) = match (known, live.get(name)) {
                (None, None) => continue,
                (_, Some(claim)) if claim.is_scaled_away => {
                    next.scaled_away.extend(is_primary.then(|| name.clone()));
                    continue;
                }
                (Some(known), None) => (known, true),
                (Some(known), Some(claim)) if is_primary && *known != claim.uid => (known, true),
                (_, Some(claim)) => (&claim.uid, claim.is_deleted),
            };
            next.uids.insert(name.clone(), uid.clone());
            next.lost.extend(is_lost.then(|| name.clone()));
        }
        next
    }

    /// Notes that a claim lacks the data, and that its owner has asked to make it again.
    pub fn give_up(&mut self, name: &str) {
        self.uids.insert(name.to_owned(), REPLACEABLE.to_owned());
        self.lost.insert(name.to_owned());
    }

    /// Whether Hanse may make this missing claim.
    #[must_use]
    pub fn may_make(&self, name: &str) -> bool {
        self.uids.get(name).is_none_or(|uid| uid == REPLACEABLE)
    }

    /// The claims that are deleted or replaced.
    #[must_use]
    pub fn lost(&self) -> &BTreeSet<String> {
        &self.lost
    }

    /// The claims that a retention policy has deleted, and that the movers still expect.
    pub fn scaled_away(&self) -> impl Iterator<Item = &String> {
        self.scaled_away.iter()
    }

    /// Whether a `StatefulSet` has made a claim again that its policy had deleted, and no other
    /// claim lacks its data. The movers then need the consent to start with these volumes.
    #[must_use]
    pub fn needs_adoption(&self) -> bool {
        self.lost.is_empty()
            && self
                .scaled_away
                .iter()
                .any(|name| self.uids.contains_key(name))
    }

    /// Whether each known claim is among the `live` claims, and is not being deleted.
    #[must_use]
    pub fn are_intact(&self, live: &BTreeMap<String, LiveClaim>) -> bool {
        let names: Vec<_> = self.uids.keys().cloned().collect();
        self.after(&names, live, true, None).lost.is_empty()
    }

    /// For serde.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn live(uid: &str) -> BTreeMap<String, LiveClaim> {
        let claim = LiveClaim {
            uid: uid.to_owned(),
            is_deleted: false,
            is_scaled_away: false,
        };
        [("data".to_owned(), claim)].into()
    }

    fn known() -> KnownClaims {
        KnownClaims::default().after(&["data".to_owned()], &live("first"), true, Some(Epoch(1)))
    }

    #[test]
    fn a_replaced_claim_is_lost_until_the_source_follows_or_its_owner_adopts_the_claim() {
        let is_lost = |is_primary, adopt| {
            let next = known().after(&["data".to_owned()], &live("second"), is_primary, adopt);
            next.lost().contains("data")
        };
        assert!(is_lost(true, None));
        assert!(is_lost(true, Some(Epoch(1))));
        assert!(!is_lost(true, Some(Epoch(2))));
        assert!(!is_lost(false, None));
    }

    #[test]
    fn a_deleted_claim_is_made_again_only_after_a_restore() {
        let mut next = known().after(&["data".to_owned()], &BTreeMap::new(), false, None);
        assert!(!next.may_make("data") && next.may_make("other"));
        next.give_up("data");
        assert!(next.may_make("data"));
    }

    #[test]
    fn a_claim_that_its_retention_policy_deletes_is_not_lost() {
        let mut claims = live("first");
        assert!(known().are_intact(&claims));
        claims
            .values_mut()
            .for_each(|claim| claim.is_deleted = true);
        assert!(!known().are_intact(&claims));
        claims
            .values_mut()
            .for_each(|claim| claim.is_scaled_away = true);
        assert!(known().are_intact(&claims));

        let copied = ["data".to_owned()];
        let gone = known().after(&copied, &claims, true, None);
        let again = gone.after(&copied, &live("second"), true, None);
        assert!(!gone.needs_adoption() && again.needs_adoption() && again.lost().is_empty());
        assert!(
            !again
                .after(&copied, &live("second"), true, Some(Epoch(2)))
                .needs_adoption()
        );
    }
}
