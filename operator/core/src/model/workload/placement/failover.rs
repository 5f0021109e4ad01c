//! `spec.failover`: the times after which a share of a workload leaves a member, and after which it
//! moves back.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    id::MemberName,
    json::Json,
    workload::{FencedBy, Manifest, Mode, WorkloadSpec, is_default},
};

/// How long replicas stay with a member that does not keep them ready, unless the workload says.
const UNHEALTHY_AFTER: Duration = Duration::from_mins(1);

/// The same for a job. A node with GPUs takes minutes to join a cluster.
const JOB_UNHEALTHY_AFTER: Duration = Duration::from_mins(10);

/// How long a member that is back must be well before it gets its part again, unless the workload
/// says: long enough that a link or a machine that fails again does so before.
pub(crate) const FAILBACK_AFTER: Duration = Duration::from_mins(10);

/// The fields by which a pod gets a volume that outlives it, in whatever they are nested.
const CLAIMS: [&str; 2] = ["persistentVolumeClaim", "volumeClaimTemplates"];

/// When a workload leaves a place.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Failover {
    /// How long the part of a lost member stays with it, in seconds; 0 is for ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_seconds: Option<u32>,
    /// A member's action on its share while its own lease is over.
    #[serde(skip_serializing_if = "is_default")]
    pub on_disconnect: OnDisconnect,
    /// How long a share stays with a member that refuses it, in seconds.
    pub unplaceable_after_seconds: u32,
    /// Whether other members surge for a silent member before its lease ends.
    #[serde(skip_serializing_if = "is_default")]
    pub surge: SurgeWhen,
    /// How long replicas stay with a member that does not keep them ready, in seconds; 0 is for
    /// ever.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy_after_seconds: Option<u32>,
    /// How long a member that is back must be well before it gets its part again, in seconds; 0 is
    /// never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failback_after_seconds: Option<u32>,
    /// The component that stops a `Single` copy when its member's lease ends.
    #[serde(skip_serializing_if = "is_default")]
    pub fencing: FencedBy,
    /// Whether its fence kills the pods at the end of the lease, without a grace period.
    #[serde(skip_serializing_if = "is_default")]
    pub hard_stop: bool,
    /// How many more members have its objects ready, and run nothing of it.
    #[serde(skip_serializing_if = "is_default")]
    pub standby: u32,
}

/// A member's action on its share of a workload while its own lease is over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnDisconnect {
    /// It runs on.
    #[default]
    KeepRunning,
    /// It is stopped.
    Stop,
}

/// When a workload surges.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SurgeWhen {
    /// While a member that has some is silent.
    #[default]
    MemberSilent,
    /// Never.
    Never,
}

impl Default for Failover {
    fn default() -> Self {
        Self {
            after_seconds: None,
            on_disconnect: OnDisconnect::default(),
            unplaceable_after_seconds: 60,
            surge: SurgeWhen::default(),
            unhealthy_after_seconds: None,
            failback_after_seconds: None,
            fencing: FencedBy::default(),
            hard_stop: false,
            standby: 0,
        }
    }
}

impl Failover {
    /// How long a share stays with a member that refuses it.
    #[must_use]
    pub fn unplaceable_after(self) -> Duration {
        Duration::from_secs(self.unplaceable_after_seconds.into())
    }
}

/// A duration of a specification, where 0 is for never.
fn unless_never(seconds: u32) -> Option<Duration> {
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

impl WorkloadSpec {
    /// Whether a member stops its part when its own lease is over.
    #[must_use]
    pub fn stops_with_lease(&self) -> bool {
        self.placement.mode == Mode::Single || self.failover.on_disconnect == OnDisconnect::Stop
    }

    /// How long the part of a lost member stays with it; `None` is for ever.
    #[must_use]
    pub fn moves_after(&self) -> Option<Duration> {
        let named = self.failover.after_seconds;
        named.map_or(Some(Duration::ZERO), unless_never)
    }

    /// How long replicas stay with a member that does not keep them ready; `None` is for ever.
    ///
    /// The default is a minute for a divided workload without claims, and never otherwise: the stop
    /// of a `Single` on a dead node cannot be confirmed, and data in a volume does not move. A job
    /// has ten minutes, unless it would leave its claims behind.
    #[must_use]
    pub fn unhealthy_after(&self) -> Option<Duration> {
        match self.failover.unhealthy_after_seconds {
            Some(seconds) => unless_never(seconds),
            None if self.is_movable_job() => Some(JOB_UNHEALTHY_AFTER),
            None if self.placement.mode != Mode::Divided || self.has_claims() => None,
            None => Some(UNHEALTHY_AFTER),
        }
    }

    /// How long a returned member must be healthy before its failback; `None` is never. A workload
    /// that may not surge has no automatic failback.
    #[must_use]
    pub fn failback_after(&self) -> Option<Duration> {
        self.written_failback_after().filter(|_| self.may_surge())
    }

    /// The same for a failback to `member`. A source runs all objects anyway, so a surge there
    /// starts no second instance of any kind.
    pub(crate) fn failback_to(&self, member: &MemberName) -> Option<Duration> {
        if self.has_source_in(member) && self.allows_surge() {
            self.written_failback_after()
        } else {
            self.failback_after()
        }
    }

    fn written_failback_after(&self) -> Option<Duration> {
        let named = self.failover.failback_after_seconds;
        named.map_or(Some(FAILBACK_AFTER), unless_never)
    }

    /// Whether it has or mounts a `PersistentVolumeClaim`.
    #[must_use]
    pub fn has_claims(&self) -> bool {
        self.manifests.iter().any(Manifest::has_claims)
    }

    /// A database among its manifests that its data driver does not copy.
    #[must_use]
    pub fn uncopied_database(&self) -> Option<&Manifest> {
        let mut manifests = self.manifests.iter();
        manifests.find(|manifest| manifest.group_kind().is_database() && !self.is_driven(manifest))
    }
}

impl Manifest {
    /// Whether it is or mounts a `PersistentVolumeClaim`.
    pub(crate) fn has_claims(&self) -> bool {
        self.kind == "PersistentVolumeClaim" || has_claims(self.object())
    }
}

fn has_claims(value: &Json) -> bool {
    CLAIMS.iter().any(|name| value.get(name).is_some()) || value.parts().any(has_claims)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::PlacementRules;

    fn seconds(mode: Mode, named: Option<u32>, object: Value) -> Option<u64> {
        let rules = PlacementRules::new(mode);
        let mut spec = WorkloadSpec::new(vec![object], rules, &"shop".parse().unwrap()).unwrap();
        spec.failover.unhealthy_after_seconds = named;
        spec.unhealthy_after().map(|after| after.as_secs())
    }

    fn web(volumes: &Value) -> Value {
        let pod = json!({"containers": [], "volumes": volumes});
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"template": {"spec": pod}},
        })
    }

    #[test]
    fn a_minute_unless_there_is_one_copy_or_a_claim_or_the_author_says() {
        let plain = || web(&json!([{"name": "x", "emptyDir": {}}]));
        let claiming = || web(&json!([{"name": "x", "persistentVolumeClaim": {"claimName": "x"}}]));
        assert_eq!(seconds(Mode::Divided, None, plain()), Some(60));
        assert_eq!(seconds(Mode::Divided, None, claiming()), None);
        assert_eq!(seconds(Mode::Single, None, plain()), None);
        assert_eq!(seconds(Mode::Divided, Some(0), plain()), None);
        assert_eq!(seconds(Mode::Divided, Some(300), claiming()), Some(300));
        assert_eq!(seconds(Mode::Single, Some(90), plain()), Some(90));
        let claim =
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "x"}});
        assert_eq!(seconds(Mode::Divided, None, claim), None);
    }
}
