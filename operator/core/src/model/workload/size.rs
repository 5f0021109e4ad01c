//! The limits on the size of a workload. They exist because every voter stores the workload, and
//! every leader divides it.

use super::{MAX_SPEC_BYTES, Manifest, Share, SpecError, WorkloadSpec};

/// The most replicas of all objects together.
const MAX_REPLICAS: u32 = 1_000_000;

/// The limit with `placement.spread`, which places each replica separately.
const MAX_SPREAD_REPLICAS: u32 = 10_000;

/// The limits of an API server.
const LONGEST: [usize; 3] = [317, 63, 253];

impl WorkloadSpec {
    /// The part of a share that this asks for: none of its objects has more replicas in one member
    /// than in all. A leader decides how they are divided, not how many there are. A share that was
    /// decided before an edit may have more.
    #[must_use]
    pub fn at_most(&self, share: &Share) -> Share {
        let asked = self.counts_with(self.most_by_time());
        let part = share.iter().map(|(target, count)| {
            // A task that an edit makes one no more runs on until it is planned anew.
            let most = if target.is_task() {
                count
            } else {
                asked.of(target)
            };
            (target.clone(), count.min(most))
        });
        part.collect()
    }

    pub(super) fn check_size(&self) -> Result<(), SpecError> {
        let (most, when) = if self.placement.spread.is_empty() {
            (MAX_REPLICAS, "")
        } else {
            (MAX_SPREAD_REPLICAS, " with `placement.spread`")
        };
        let counts = [self.counts(), self.counts_with(self.most_by_time())];
        let total = counts.iter().map(Share::total).max().unwrap_or(0);
        if total > most {
            return Err(SpecError::TooManyReplicas { total, most, when });
        }
        let bytes = self.canonical().len();
        if bytes > MAX_SPEC_BYTES {
            return Err(SpecError::TooLarge(bytes));
        }
        Ok(())
    }
}

/// Checks the names by which everybody knows an object: decisions repeat them for each host.
pub(super) fn check_names(manifest: &Manifest) -> Result<(), SpecError> {
    let names = [
        ("apiVersion", &manifest.api_version),
        ("kind", &manifest.kind),
        ("metadata.name", &manifest.name),
    ];
    for ((field, name), most) in names.into_iter().zip(LONGEST) {
        if name.len() > most {
            return Err(SpecError::TooLong { field, most });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        domain::FailureDomain,
        workload::{Mode, PlacementRules, ScaleTarget, Spread},
    };

    fn refused(name: &str, replicas: u32, spread: Vec<Spread>) -> Option<String> {
        let web =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}});
        let rules = PlacementRules {
            replicas: Some(replicas),
            spread,
            ..PlacementRules::new(Mode::Divided)
        };
        let spec = WorkloadSpec::new(vec![web], rules, &"shop".parse().unwrap());
        spec.err().map(|error| error.to_string())
    }

    #[test]
    fn no_member_gets_more_than_was_asked_for() {
        let web =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
        let rules = PlacementRules {
            replicas: Some(3),
            ..PlacementRules::new(Mode::Divided)
        };
        let spec = WorkloadSpec::new(vec![web], rules, &"shop".parse().unwrap()).unwrap();
        let web = |count| {
            [(
                ScaleTarget::Object("Deployment.apps/web".parse().unwrap()),
                count,
            )]
        };
        let given = |count| spec.at_most(&web(count).into_iter().collect());
        assert_eq!(
            [given(2), given(9)],
            [2, 3].map(|count| web(count).into_iter().collect())
        );
    }

    #[test]
    fn what_would_take_a_leader_long_is_refused() {
        let owners = || {
            vec![Spread {
                by: Some(FailureDomain::Owner),
                min: Some(1),
                ..Spread::default()
            }]
        };
        assert_eq!(refused("web", 1_000_000, Vec::new()), None);
        assert_eq!(refused("web", 10_000, owners()), None);
        let many = "the workload must have at most 1000000 replicas in all, not 4294967295";
        assert_eq!(refused("web", u32::MAX, Vec::new()).unwrap(), many);
        let spread = "the workload must have at most 10000 replicas in all with `placement.spread`, not 10001";
        assert_eq!(refused("web", 10_001, owners()).unwrap(), spread);
        let long = "a manifest must have at most 253 characters in `metadata.name`";
        assert_eq!(refused(&"x".repeat(254), 1, Vec::new()).unwrap(), long);
    }
}
