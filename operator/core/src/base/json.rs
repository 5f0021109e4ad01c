//! A compact form of JSON for values that stay in memory.
//!
//! Every voter holds the manifests of all workloads. In [`Value`] every map takes 640 bytes, so a
//! typical manifest takes more than 20 times its text, and a crafted manifest 90 times. Here the
//! factors are 6 and 16. The compact form is immutable: convert it to a [`Value`] to edit it.

use std::{collections::BTreeMap, fmt, ops::Index};

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_json::{Number, Value};

/// Any JSON value. Its methods have the names of [`Value`]'s.
#[derive(Debug, Clone, PartialEq)]
pub enum Json {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// An integer of 64 bits, or a fraction.
    Number(Number),
    /// A text.
    String(Box<str>),
    /// A list.
    Array(Box<[Self]>),
    /// Names with their values, sorted, each name once.
    Object(Box<[(Box<str>, Self)]>),
}

static NULL: Json = Json::Null;

impl Json {
    /// The value at a JSON pointer (RFC 6901).
    #[must_use]
    pub fn pointer(&self, pointer: &str) -> Option<&Self> {
        let mut names = pointer.split('/');
        if names.next() != Some("") {
            return None;
        }
        names.try_fold(self, |at, name| match at {
            // Nothing but digits, and no needless zero.
            Self::Array(items) => {
                let place = name.parse::<usize>().ok()?;
                items.get(place).filter(|_| place.to_string() == name)
            }
            _ if name.contains('~') => at.get(&name.replace("~1", "/").replace("~0", "~")),
            _ => at.get(name),
        })
    }

    /// The value of this name, if it is an object that has one.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Self> {
        let fields = self.as_object()?;
        let found = fields.binary_search_by(|(key, _)| (**key).cmp(name));
        found.ok().map(|at| &fields[at].1)
    }

    /// `None` if it is no text.
    #[must_use]
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// `None` if it is no integer from 0 on.
    #[must_use]
    pub fn as_u64(&self) -> Option<u64> {
        match self {
            Self::Number(number) => number.as_u64(),
            _ => None,
        }
    }

    /// `None` if it is no list.
    #[must_use]
    pub fn as_array(&self) -> Option<&[Self]> {
        match self {
            Self::Array(items) => Some(items),
            _ => None,
        }
    }

    /// `None` if it is no object.
    #[must_use]
    pub fn as_object(&self) -> Option<&[(Box<str>, Self)]> {
        match self {
            Self::Object(fields) => Some(fields),
            _ => None,
        }
    }

    /// Whether it is `null`.
    #[must_use]
    pub fn is_null(&self) -> bool {
        *self == Self::Null
    }

    /// The values in it, if it is a list or an object.
    pub(crate) fn parts(&self) -> impl Iterator<Item = &Self> {
        let items = self.as_array().into_iter().flatten();
        let fields = self.as_object().into_iter().flatten();
        items.chain(fields.map(|(_, value)| value))
    }
}

/// `null` where there is nothing of that name.
impl Index<&str> for Json {
    type Output = Self;
    fn index(&self, name: &str) -> &Self {
        self.get(name).unwrap_or(&NULL)
    }
}

impl PartialEq<bool> for Json {
    fn eq(&self, other: &bool) -> bool {
        *self == Self::Bool(*other)
    }
}

impl PartialEq<u64> for Json {
    fn eq(&self, other: &u64) -> bool {
        self.as_u64() == Some(*other)
    }
}

impl PartialEq<&str> for Json {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == Some(*other)
    }
}

impl From<Value> for Json {
    fn from(value: Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(number) => Self::Number(number),
            Value::String(text) => Self::String(text.into()),
            Value::Array(items) => Self::Array(items.into_iter().map(Self::from).collect()),
            Value::Object(fields) => {
                let fields = fields.into_iter();
                Self::Object(fields.map(|(key, it)| (key.into(), it.into())).collect())
            }
        }
    }
}

impl From<&Json> for Value {
    fn from(json: &Json) -> Self {
        match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Bool(*value),
            Json::Number(number) => Self::Number(number.clone()),
            Json::String(text) => Self::String((**text).to_owned()),
            Json::Array(items) => Self::Array(items.iter().map(Self::from).collect()),
            Json::Object(fields) => {
                let fields = fields.iter();
                Self::Object(
                    fields
                        .map(|(key, it)| (key.to_string(), it.into()))
                        .collect(),
                )
            }
        }
    }
}

/// As JSON without white space: equal values have the same text.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(number) => number.serialize(serializer),
            Self::String(text) => serializer.serialize_str(text),
            Self::Array(items) => serializer.collect_seq(items),
            Self::Object(fields) => {
                serializer.collect_map(fields.iter().map(|(key, value)| (key, value)))
            }
        }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Reader)
    }
}

struct Reader;

impl<'de> Visitor<'de> for Reader {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any JSON")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Json, E> {
        Ok(Json::Number(number.into()))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Json, E> {
        Ok(Json::Number(number.into()))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Json, E> {
        Ok(Number::from_f64(number).map_or(Json::Null, Json::Number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.into()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Json, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = list.next_element()? {
            items.push(item);
        }
        Ok(Json::Array(items.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Json, A::Error> {
        let mut fields = BTreeMap::<Box<str>, Json>::new();
        while let Some((name, value)) = map.next_entry()? {
            fields.insert(name, value);
        }
        Ok(Json::Object(fields.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn any_value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            any::<u64>().prop_map(Value::from),
            any::<f64>().prop_map(Value::from),
            ".*".prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 64, 8, |inner| {
            let names = "[a-d/~]{0,3}";
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..8).prop_map(Value::from),
                prop::collection::btree_map(names, inner, 0..8)
                    .prop_map(|fields| Value::Object(fields.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn it_is_read_written_and_changed_into_values_without_loss(value in any_value()) {
            let json = Json::from(value.clone());
            let text = value.to_string();
            prop_assert_eq!(json.to_string(), text.as_str());
            prop_assert_eq!(&serde_json::from_str::<Json>(&text).unwrap(), &json);
            prop_assert_eq!(Value::from(&json), value);
        }

        #[test]
        fn a_pointer_leads_where_it_leads_in_a_value(value in any_value(), pointer in "(/([a-d]|~0|~1|[0-3]){0,3}){0,3}") {
            let expected = value.pointer(&pointer).cloned().map(Json::from);
            let json = Json::from(value);
            prop_assert_eq!(json.pointer(&pointer), expected.as_ref());
        }
    }

    #[test]
    fn of_two_values_with_one_name_the_last_counts_and_names_are_sorted() {
        let json: Json = serde_json::from_str(r#"{"b":1,"a":2,"b":3}"#).unwrap();
        assert_eq!(json, Json::from(json!({"a": 2, "b": 3})));
        assert_eq!(json["b"], 3);
        assert_eq!(json["c"], Json::Null);
    }

    #[test]
    fn a_value_takes_24_bytes() {
        assert_eq!(size_of::<Json>(), 24);
    }
}
