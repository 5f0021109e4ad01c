//! Affinity between workloads: the workloads beside which a workload must run, and the workloads
//! that it must avoid.

use crate::{
    id::ObjectName,
    workload::{PlacementRules, SpecError, items::check_items},
};

/// The most names in each of the two lists; the CRD states the same bound.
const MAX_NAMED: usize = 8;

impl PlacementRules {
    /// The workloads on whose places its own depend.
    pub(crate) fn named(&self) -> impl Iterator<Item = &ObjectName> {
        self.together.iter().chain(&self.apart)
    }

    /// Whether there are any.
    pub(crate) fn has_affinity(&self) -> bool {
        self.named().next().is_some()
    }

    /// Checks the workloads that it names.
    pub(in crate::model::workload) fn check_affinity(&self) -> Result<(), SpecError> {
        let Self {
            together, apart, ..
        } = self;
        check_items("placement.together", together, MAX_NAMED, |_| None)?;
        check_items("placement.apart", apart, MAX_NAMED, |name| {
            let words = || format!("names '{name}', and `placement.together` does, too");
            together.contains(name).then(words)
        })
    }
}
