//! Recognises the values of a Secret that a restore has overwritten.
//!
//! Helm's record of a new install keeps the passwords that the install has generated. So a later
//! `helm rollback` writes them into the Secret again, although they do not open the restored data.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{fields, id::Digest};

/// Annotation on a Secret in a source: the hash of the values that a restore has overwritten.
pub(super) const DISCARDED_ANNOTATION: &str = "hanse.dev/discarded-values";

/// The UID is the salt, so that equal passwords in two Secrets have different hashes.
fn hash_of_values(secret: &Value) -> String {
    let salted = json!([secret["metadata"]["uid"], secret["data"]]);
    Digest(Sha256::digest(salted.to_string()).into()).to_string()
}

/// The merge patch that records the present values of a live Secret as discarded.
#[must_use]
pub fn discard_values(secret: &Value) -> Value {
    json!({"metadata": {"annotations": {DISCARDED_ANNOTATION: hash_of_values(secret)}}})
}

/// Whether a live Secret has returned to the values that a restore has overwritten.
#[must_use]
pub fn has_discarded_values(secret: &Value) -> bool {
    let discarded = fields::annotation(secret, DISCARDED_ANNOTATION);
    discarded.is_some_and(|hash| hash == hash_of_values(secret))
}
