//! The difference between two versions of one table of a slice.

use std::collections::{BTreeMap, BTreeSet};

use imbl::{OrdMap, ordmap::DiffItem};
use serde::{Deserialize, Serialize};

/// The differences of one table: rows set, and rows gone.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(
    rename_all = "camelCase",
    bound(deserialize = "K: Ord + Deserialize<'de>, V: Deserialize<'de>")
)]
pub struct TableDifference<K: Ord, V> {
    /// New and changed rows.
    #[serde(default = "BTreeMap::new", skip_serializing_if = "BTreeMap::is_empty")]
    pub set: BTreeMap<K, V>,
    /// Rows that are no longer in view.
    #[serde(default = "BTreeSet::new", skip_serializing_if = "BTreeSet::is_empty")]
    pub gone: BTreeSet<K>,
}

impl<K: Ord, V> Default for TableDifference<K, V> {
    fn default() -> Self {
        Self {
            set: BTreeMap::new(),
            gone: BTreeSet::new(),
        }
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> TableDifference<K, V> {
    /// The difference that turns `from` into `to`.
    #[must_use]
    pub fn between(from: &OrdMap<K, V>, to: &OrdMap<K, V>) -> Self {
        let mut difference = Self::default();
        for item in from.diff(to) {
            match item {
                DiffItem::Add(key, value)
                | DiffItem::Update {
                    new: (key, value), ..
                } => drop(difference.set.insert(key.clone(), value.clone())),
                DiffItem::Remove(key, _) => drop(difference.gone.insert(key.clone())),
            }
        }
        difference
    }

    /// Turns `table` from the old into the new.
    pub fn apply(self, table: &mut OrdMap<K, V>) {
        for key in &self.gone {
            table.remove(key);
        }
        for (key, value) in self.set {
            table.insert(key, value);
        }
    }

    /// Whether there is no difference.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.set.is_empty() && self.gone.is_empty()
    }
}
