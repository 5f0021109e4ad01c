//! Strict deserialization, which refuses a value with unknown fields.

use serde::{Deserialize, Deserializer, de::Error as _};

/// Deserializes a value. An unknown field is an error: ignoring it would execute something other
/// than the request.
pub fn read<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    let mut unknown = None;
    let value = serde_ignored::deserialize(from, |path| {
        unknown.get_or_insert_with(|| path.to_string());
    })?;
    match unknown {
        Some(path) => Err(D::Error::custom(format!("unknown field `{path}`"))),
        None => Ok(value),
    }
}
