//! Checks that each host follows the revisions that the ledger has assigned to it, in their order.
//! A host may lag.
//!
//! No gate fails in the simulation, so no host has a cause to switch back by itself.

use std::collections::BTreeMap;

/// For each host, the revision that it runs, followed by the revisions that the ledger has assigned
/// since.
#[derive(Debug, Default)]
pub struct Assigned(BTreeMap<String, Vec<u32>>);

impl Assigned {
    /// Notes the ledger's current assignment of a host, and checks the revision in the host's
    /// cluster.
    pub fn check(&mut self, host: &str, assigned: u32, applied: Option<u32>) -> Result<(), String> {
        let allowed = self.0.entry(host.to_owned()).or_default();
        if allowed.last() != Some(&assigned) {
            allowed.push(assigned);
        }
        let Some(applied) = applied else {
            return Ok(());
        };
        let Some(position) = allowed.iter().position(|revision| *revision == applied) else {
            return Err(format!(
                "{host} has switched to revision {applied} without an assignment: the ledger allows {allowed:?}"
            ));
        };
        allowed.drain(..position);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_may_lag_and_may_neither_go_ahead_nor_back() {
        let mut assigned = Assigned::default();
        assert!(assigned.check("elm", 1, None).is_ok());
        assert!(assigned.check("elm", 1, Some(2)).is_err());
        assert!(assigned.check("elm", 2, Some(1)).is_ok());
        assert!(assigned.check("elm", 2, Some(2)).is_ok());
        assert!(assigned.check("elm", 2, Some(1)).is_err());
        assert!(assigned.check("elm", 1, Some(1)).is_ok());
    }
}
