//! The kinds of releases, and their values for the chart.

use rand::{RngExt as _, rngs::StdRng};
use serde::Deserialize;

/// The size of a new claim. The volumes have room for its store after several expansions.
const FIRST_SIZE_MIB: u32 = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Storage {
    None,
    /// A Deployment with one claim.
    Claim,
    /// A `StatefulSet`, with its retention policy.
    Templates {
        deletes_when_scaled: bool,
        deletes_when_deleted: bool,
    },
}

/// The properties of a release that no step changes.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent draws")]
pub(super) struct Shape {
    pub(super) storage: Storage,
    pub(super) has_cron_job: bool,
    pub(super) has_hook: bool,
    pub(super) has_budget: bool,
    /// Whether its pods use the node's resolver, which does not know the cluster's Services.
    pub(super) lacks_cluster_dns: bool,
    pub(super) has_made_secret: bool,
    /// Whether its namespace has a quota on limits, and a `LimitRange` with bounds.
    pub(super) has_limits: bool,
    /// Whether it is federated with `--restart`.
    pub(super) is_fenced: bool,
    /// Whether its follower belongs to another owner.
    pub(super) is_guest: bool,
}

/// The values that steps change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Values {
    pub(super) version: u32,
    pub(super) replicas: u32,
    #[serde(rename = "size")]
    pub(super) size_mib: u32,
}

impl Shape {
    pub(super) fn draw(random: &mut StdRng) -> Self {
        let storage = match random.random_range(0..6) {
            0 => Storage::None,
            1 | 2 => Storage::Claim,
            _ => Storage::Templates {
                deletes_when_scaled: random.random_bool(0.4),
                deletes_when_deleted: random.random_bool(0.4),
            },
        };
        Self {
            storage,
            has_cron_job: random.random_bool(0.2),
            has_hook: random.random_bool(0.25),
            has_budget: random.random_bool(0.25),
            lacks_cluster_dns: random.random_bool(0.1),
            has_made_secret: random.random_bool(0.2),
            is_fenced: random.random_bool(0.7) && storage != Storage::None,
            is_guest: random.random_bool(0.5),
            has_limits: random.random_bool(0.3),
        }
    }

    pub(super) fn has_data(self) -> bool {
        self.storage != Storage::None
    }

    pub(super) fn is_stateful_set(self) -> bool {
        matches!(self.storage, Storage::Templates { .. })
    }

    pub(super) fn first_values(self) -> Values {
        Values {
            version: 1,
            replicas: if self.is_stateful_set() { 2 } else { 1 },
            size_mib: if self.has_data() { FIRST_SIZE_MIB } else { 0 },
        }
    }

    /// The argument of Helm's `--set`.
    pub(super) fn settings(self, values: Values) -> String {
        let mut settings = vec![format!(
            "version={},replicas={},size={}",
            values.version, values.replicas, values.size_mib
        )];
        if let Storage::Templates {
            deletes_when_scaled,
            deletes_when_deleted,
        } = self.storage
        {
            settings.push("kind=StatefulSet".to_owned());
            settings.extend(deletes_when_scaled.then(|| "whenScaled=Delete".to_owned()));
            settings.extend(deletes_when_deleted.then(|| "whenDeleted=Delete".to_owned()));
        }
        let switches = [
            ("cronJob", self.has_cron_job),
            ("hook", self.has_hook),
            ("budget", self.has_budget),
            ("nodeResolver", self.lacks_cluster_dns),
            ("madeSecret", self.has_made_secret),
            ("limits", self.has_limits),
        ];
        for (name, _) in switches.iter().filter(|(_, is_on)| *is_on) {
            settings.push(format!("{name}=true"));
        }
        settings.join(",")
    }

    /// The claim of the pod with this name.
    pub(super) fn claim_of(self, pod: &str) -> String {
        if self.is_stateful_set() {
            format!("data-{pod}")
        } else {
            "data".to_owned()
        }
    }
}
