//! The path of the field in which an object has its replica count.

use std::{borrow::Cow, fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::id::text_form;

/// The annotation of a manifest of a custom kind that says where it has its replicas, such as
/// `.spec.instances`.
pub const SCALE_ANNOTATION: &str = "hanse.dev/scale";

/// The longest path, in characters.
const MAX_PATH: usize = 128;

/// The field of an object that says how many replicas it has, in the notation of definitions:
/// `.spec.replicas`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ScalePath(Cow<'static, str>);

impl ScalePath {
    /// The path in built-in kinds.
    pub const REPLICAS: Self = Self(Cow::Borrowed(".spec.replicas"));

    /// As a JSON pointer: `/spec/replicas`.
    #[must_use]
    pub fn pointer(&self) -> String {
        self.0.replace('.', "/")
    }

    /// For messages: `spec.replicas`.
    #[must_use]
    pub fn field(&self) -> &str {
        self.0.trim_start_matches('.')
    }

    /// In the notation of `FieldsV1`: `/f:spec/f:replicas`.
    #[must_use]
    pub fn managed_field(&self) -> String {
        self.0.replace('.', "/f:")
    }

    /// The value of this field in an object.
    #[must_use]
    pub fn of<'a>(&self, object: &'a Value) -> Option<&'a Value> {
        object.pointer(&self.pointer())
    }

    /// Sets the count of an object.
    pub fn set(&self, object: &mut Value, count: Value) {
        let place = self.names().fold(object, |object, name| {
            if !object.is_object() {
                *object = json!({});
            }
            &mut object[name]
        });
        *place = count;
    }

    /// Takes the count out of an object.
    pub fn clear(&self, object: &mut Value) {
        let pointer = self.pointer();
        let parent = pointer.rsplit_once('/');
        if let Some((parent, name)) = parent
            && let Some(Value::Object(fields)) = object.pointer_mut(parent)
        {
            fields.remove(name);
        }
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.0.split('.').skip(1)
    }

    /// For serde: the usual one is not written.
    #[must_use]
    pub fn is_usual(&self) -> bool {
        *self == Self::REPLICAS
    }
}

impl Default for ScalePath {
    fn default() -> Self {
        Self::REPLICAS
    }
}

impl fmt::Display for ScalePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl FromStr for ScalePath {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let is_name = |name: &str| {
            let mut letters = name.chars();
            !name.is_empty() && letters.all(|it| it.is_ascii_alphanumeric() || "_-".contains(it))
        };
        let names = text.strip_prefix(".spec.");
        let is_path = names.is_some_and(|names| names.split('.').all(is_name));
        if is_path && text.len() <= MAX_PATH {
            Ok(Self(Cow::Owned(text.to_owned())))
        } else {
            Err(format!(
                "must be a field of `.spec` such as '.spec.replicas', not '{text}'"
            ))
        }
    }
}

text_form!(ScalePath);
