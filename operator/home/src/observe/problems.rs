//! Problems: the reasons for which an object differs from its row in the ledger. `report` writes
//! them into the object's status.

use std::sync::Arc;

use imbl::OrdMap;
use tokio::sync::watch;

/// Why an object, as it is written, is not what the ledger has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The `metadata.generation` at which the problem was found.
    pub generation: Option<i64>,
    /// In CamelCase.
    pub reason: &'static str,
    /// A text for people, with what to do about the problem.
    pub message: String,
}

/// The problems of the objects of one kind, by their names in the ledger.
pub type Problems<K> = Notes<K, Problem>;

/// The `metadata.generation` of each workload's object that the ledger has.
pub type Accepted<K> = Notes<K, i64>;

/// A note about each object of one kind. The number of objects bounds its size.
#[derive(Debug)]
pub struct Notes<K: Ord, V>(Arc<watch::Sender<OrdMap<K, V>>>);

impl<K: Ord, V> Clone for Notes<K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K: Ord, V> Default for Notes<K, V> {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(OrdMap::new())))
    }
}

impl<K: Ord + Clone, V: PartialEq + Clone> Notes<K, V> {
    /// The note about `key`.
    #[doc(hidden)]
    pub fn of(&self, key: &K) -> Option<V> {
        self.0.borrow().get(key).cloned()
    }

    /// Notified when anything changes.
    pub(crate) fn changes(&self) -> watch::Receiver<OrdMap<K, V>> {
        self.0.subscribe()
    }

    #[doc(hidden)]
    pub fn set(&self, key: &K, value: Option<V>) {
        self.0.send_if_modified(|known| match value {
            Some(value) if known.get(key) == Some(&value) => false,
            Some(value) => {
                known.insert(key.clone(), value);
                true
            }
            None => known.remove(key).is_some(),
        });
    }
}
