//! Recognises the values of a Secret that a restore has overwritten.
//!
//! Helm's record of a new install keeps the passwords that the install has generated. So a later
//! `helm rollback` writes them into the Secret again, although they do not open the restored data.

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::{fields, id::Digest};

/// Annotation on a Secret in a source: `SALT:HASH` of the values that a restore has overwritten. On
/// a copy of Helm's record, it has these annotations of the source's Secrets as a JSON object.
pub const DISCARDED_ANNOTATION: &str = "hanse.dev/discarded-values";

fn hash_of_values(salt: &str, secret: &Value) -> String {
    let salted = json!([salt, secret["data"]]);
    Digest(Sha256::digest(salted.to_string()).into()).to_string()
}

/// The merge patch that records the present values of a live Secret as discarded. The UID is the
/// salt, so that equal passwords in two Secrets have different hashes.
#[must_use]
pub fn discard_values(secret: &Value) -> Value {
    let salt = secret["metadata"]["uid"].as_str().unwrap_or_default();
    let salted_hash = format!("{salt}:{}", hash_of_values(salt, secret));
    json!({"metadata": {"annotations": {DISCARDED_ANNOTATION: salted_hash}}})
}

/// Whether a live Secret has returned to the values that a restore has overwritten, here or in a
/// former source.
#[must_use]
pub fn has_discarded_values(secret: &Value) -> bool {
    fields::annotation(secret, DISCARDED_ANNOTATION)
        .and_then(|annotation| annotation.split_once(':'))
        .is_some_and(|(salt, hash)| hash == hash_of_values(salt, secret))
}
