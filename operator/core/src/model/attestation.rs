//! Facts about members that third parties sign, and the rules that say whose signatures count.
//!
//! An attested claim becomes the label `hanse.dev/attested.CLAIM`, which a member cannot set
//! itself.

mod envelope;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use self::envelope::{Attested, MAX_ENVELOPE_BYTES, private_key_of};
use crate::{
    description::is_label_value,
    id::PublicKey,
    selector::{Labelled, MAX_RULES},
};

/// The start of the key of an attested label.
pub const LABEL_PREFIX: &str = "hanse.dev/attested.";

/// The name of a label has 63 characters, and `attested.` takes 9.
const MAX_CLAIM_CHARS: usize = 54;

/// The largest rules, in bytes of JSON. Each member of a voting owner may have a vote in the
/// ledger.
const MAX_RULES_BYTES: usize = 32 * 1024;

/// One revision of the federation's rules.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rules {
    /// A revision replaces only a lower revision.
    pub revision: u32,
    /// The trusted issuers by name.
    pub issuers: BTreeMap<String, TrustedIssuer>,
    /// The labels that a member needs to host for other owners.
    pub guest_hosts: Labelled,
}

/// A third party whose attestations count.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TrustedIssuer {
    /// Its key.
    pub key: PublicKey,
    /// The claims that it may make.
    pub claims: BTreeSet<String>,
}

impl TrustedIssuer {
    /// An issuer with a public key in PEM.
    pub fn new(pem: &str, claims: BTreeSet<String>) -> Result<Self, String> {
        let key = envelope::public_key_of(pem)?;
        Ok(Self { key, claims })
    }
}

impl Rules {
    /// Checked rules.
    pub fn new(
        revision: u32,
        issuers: BTreeMap<String, TrustedIssuer>,
        guest_hosts: Labelled,
    ) -> Result<Self, String> {
        let rules = Self {
            revision,
            issuers,
            guest_hosts,
        };
        rules.check().map(|()| rules)
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let is_long = |issuer: &TrustedIssuer| issuer.claims.len() > MAX_RULES;
        if self.issuers.len() > MAX_RULES || self.issuers.values().any(is_long) {
            return Err(format!(
                "`issuers` must have at most {MAX_RULES} items, each with at most {MAX_RULES} claims"
            ));
        }
        if serde_json::to_vec(self).unwrap_or_default().len() > MAX_RULES_BYTES {
            return Err(format!(
                "the rules must have at most {MAX_RULES_BYTES} bytes: shorten `guestHosts`"
            ));
        }
        let mut keys = BTreeSet::new();
        for (name, issuer) in &self.issuers {
            if !is_label_value(name) {
                return Err("the name of an issuer must be a label value".to_owned());
            }
            if !keys.insert(issuer.key) {
                return Err(format!(
                    "issuer '{name}' has the key of another issuer: merge their claims"
                ));
            }
            for claim in &issuer.claims {
                check_claim(claim)?;
            }
        }
        match self.guest_hosts.objection() {
            Some(objection) => Err(format!("`guestHosts` {objection}")),
            None => Ok(()),
        }
    }

    /// The issuer with this key, and its name.
    pub(crate) fn issuer_of(&self, key: &PublicKey) -> Option<(&String, &TrustedIssuer)> {
        self.issuers.iter().find(|(_, issuer)| issuer.key == *key)
    }
}

fn check_claim(claim: &str) -> Result<(), String> {
    if is_label_value(claim) && claim.len() <= MAX_CLAIM_CHARS {
        return Ok(());
    }
    Err(format!(
        "claim '{claim}' must have 1 to {MAX_CLAIM_CHARS} letters and digits, with '-', '_' and '.' in between"
    ))
}
