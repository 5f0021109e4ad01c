//! Interns specifications, so that a process holds each specification once.
//!
//! A voting member has every workload in the ledger's state, and its hosted and owned workloads
//! again in its slice, which arrives separately. Both copies are equal, so both are interned here.
//! The pool holds only weak references.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};

use serde::{Deserialize, Deserializer};
use sha2::{Digest as _, Sha256};

use crate::{
    command::{Command, SignedCommand},
    id::Digest,
    workload::WorkloadSpec,
};

/// Interned values, by their hash.
struct Pool<T>(Mutex<Entries<T>>);

struct Entries<T> {
    values: BTreeMap<Digest, Weak<T>>,
    /// The size at which dead entries are dropped: twice the size after the last cleanup, so that
    /// the amortized cost is constant.
    most: usize,
}

impl<T: PartialEq> Pool<T> {
    const fn new() -> Self {
        Self(Mutex::new(Entries {
            values: BTreeMap::new(),
            most: 0,
        }))
    }

    /// The value that is there already if it is equal, or else this one.
    fn share(&self, digest: Digest, value: T) -> Arc<T> {
        let mut entries = self.lock();
        let found = entries.values.get(&digest).and_then(Weak::upgrade);
        if let Some(found) = found.filter(|found| **found == value) {
            return found;
        }
        if entries.values.len() >= entries.most {
            let is_used = |_: &Digest, value: &mut Weak<T>| value.strong_count() > 0;
            entries.values.retain(is_used);
            entries.most = 2 * entries.values.len() + 1;
        }
        let value = Arc::new(value);
        entries.values.insert(digest, Arc::downgrade(&value));
        value
    }

    fn lock(&self) -> MutexGuard<'_, Entries<T>> {
        // Each entry is whole at any moment.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

static COMMANDS: Pool<SignedCommand> = Pool::new();
static SPECS: Pool<WorkloadSpec> = Pool::new();

/// The command, held once.
pub(crate) fn command(signed: SignedCommand) -> Arc<SignedCommand> {
    let digest = Sha256::new()
        .chain_update(signed.issuer.0)
        .chain_update(signed.sequence.to_be_bytes())
        .chain_update(&signed.body);
    COMMANDS.share(Digest(digest.finalize().into()), signed)
}

/// The specification, held once.
pub(crate) fn spec(spec: WorkloadSpec) -> Arc<WorkloadSpec> {
    SPECS.share(spec.digest(), spec)
}

pub(crate) fn read_command<'de, D>(deserializer: D) -> Result<Arc<SignedCommand>, D::Error>
where
    D: Deserializer<'de>,
{
    SignedCommand::deserialize(deserializer).map(command)
}

/// The specification in `command`, the body of the proof of a workload.
pub(crate) fn spec_in<E: ToString>(
    command: Result<Command, E>,
) -> Result<Arc<WorkloadSpec>, String> {
    match command.map_err(|error| error.to_string())? {
        Command::PutWorkload { spec: signed, .. } => Ok(spec(signed)),
        other => Err(format!(
            "the proof of a workload must be a PutWorkload, not {other:?}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::workload::{Mode, PlacementRules};

    fn of(name: &str) -> WorkloadSpec {
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}});
        let rules = PlacementRules::new(Mode::Divided);
        WorkloadSpec::new(vec![config], rules, &"shop".parse().unwrap()).unwrap()
    }

    #[test]
    fn equal_specifications_are_one_as_long_as_anybody_has_one() {
        let first = spec(of("a"));
        assert!(Arc::ptr_eq(&first, &spec(of("a"))));
        assert!(!Arc::ptr_eq(&first, &spec(of("b"))));
        let weak = Arc::downgrade(&first);
        drop(first);
        assert_eq!(weak.strong_count(), 0);
        assert_eq!(*spec(of("a")), of("a"));
    }

    #[test]
    fn what_nobody_has_any_more_is_forgotten() {
        let pool = Pool::new();
        let kept: Vec<_> = (0..10).map(|it| pool.share(Digest([it; 32]), it)).collect();
        for number in 10..200 {
            pool.share(Digest([number; 32]), number);
        }
        let known = pool.lock().values.len();
        assert!((kept.len()..=21).contains(&known), "{known}");
    }

    #[test]
    fn values_of_equal_digests_that_are_not_equal_stay_apart() {
        let pool = Pool::new();
        let digest = Digest([1; 32]);
        let (one, two) = (pool.share(digest, 1), pool.share(digest, 2));
        assert_eq!((*one, *two), (1, 2));
    }
}
