//! `spec.rollout`: the stages in which a new revision reaches the hosts, and the gates that it has
//! to pass.

pub(super) mod revisions;

use std::{collections::BTreeSet, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    Manifest, ManifestId, Mode, SpecError, WorkloadSpec, data::parsed, is_default,
    items::check_items,
};
use crate::selector::Labelled;

/// The bounds of the lists and texts; the CRD states the same bounds.
const MAX_STAGES: usize = 8;
const MAX_GATES: usize = 8;
const MAX_PATH_BYTES: usize = 256;
const MAX_QUERY_BYTES: usize = 2_048;

/// The three default stages then end within the five minutes that Helm and Flux wait by default.
const DEFAULT_SOAK: Duration = Duration::from_mins(1);

/// The same as for a Deployment.
const DEFAULT_DEADLINE: Duration = Duration::from_mins(10);

const DEFAULT_MAX_RESTARTS: u32 = 2;

/// The rules of a rollout. Users write their JSON, except for `immediate`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct RolloutRules {
    /// The stages before the last stage, which takes all remaining hosts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stages: Vec<RolloutStage>,
    /// The soak of a stage that names none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub soak: Option<String>,
    /// The longest time that a host may be unready with the new revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress_deadline: Option<String>,
    /// The reaction to a failed gate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<OnFailure>,
    /// The gates besides readiness.
    #[serde(skip_serializing_if = "is_default")]
    pub gates: Gates,
    /// The references whose values belong to all revisions at once.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub immediate: BTreeSet<ManifestId>,
}

/// One stage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct RolloutStage {
    /// The hosts that it may take.
    #[serde(skip_serializing_if = "is_default")]
    pub members: Labelled,
    /// How many hosts it takes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostCount>,
    /// How long each of its hosts has to be healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub soak: Option<String>,
    /// Whether it starts only after a promotion by the owner.
    #[serde(skip_serializing_if = "is_default")]
    pub approval: bool,
}

/// The size of a stage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum HostCount {
    /// A number of hosts.
    Number(i32),
    /// A part of all hosts, such as `50%`.
    Percent(String),
}

/// The reaction to a failed gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OnFailure {
    /// All hosts return to the stable revision.
    Rollback,
    /// Every host keeps its revision, and no further stage opens.
    Pause,
}

/// The gates besides readiness.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct Gates {
    /// The most restarts of one container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_restarts: Option<u32>,
    /// Requests to the pods.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub http: Vec<HttpGate>,
    /// Queries to the host's Prometheus.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prometheus: Vec<PrometheusGate>,
}

/// A GET request to the pods behind a Service of the workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HttpGate {
    /// The name of the Service.
    pub service: String,
    /// A port of the Service.
    pub port: u16,
    /// The path, with an optional query.
    pub path: String,
}

/// An instant query, and the bounds of its values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PrometheusGate {
    /// The query. `$namespace` stands for the workload's namespace in the host.
    pub query: String,
    /// The lowest value that passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<String>,
    /// The highest value that passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<String>,
    /// Whether a host that offers no Prometheus skips the gate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub optional: bool,
}

impl HostCount {
    /// The number of hosts among `all`, at least one. `None` for a count that is out of range.
    pub(crate) fn among(&self, all: usize) -> Option<usize> {
        match self {
            Self::Number(hosts) => usize::try_from(*hosts).ok().filter(|hosts| *hosts > 0),
            Self::Percent(text) => {
                let percent: usize = text.strip_suffix('%')?.parse().ok()?;
                (1..=100)
                    .contains(&percent)
                    .then(|| (all * percent / 100).max(1))
            }
        }
    }
}

impl RolloutRules {
    /// The stage with this number, from 0. `None` for the last stage.
    pub(crate) fn stage(&self, number: u32) -> Option<RolloutStage> {
        if !self.stages.is_empty() {
            return self.stages.get(usize::try_from(number).ok()?).cloned();
        }
        let hosts = match number {
            0 => HostCount::Number(1),
            1 => HostCount::Percent("50%".to_owned()),
            _ => return None,
        };
        Some(RolloutStage {
            hosts: Some(hosts),
            ..RolloutStage::default()
        })
    }

    /// How long a host of this stage has to be healthy.
    #[must_use]
    pub fn soak(&self, stage: u32) -> Duration {
        let own = self.stage(stage).and_then(|stage| stage.soak);
        parsed(own.as_deref().or(self.soak.as_deref())).unwrap_or(DEFAULT_SOAK)
    }

    /// The longest time that a host may be unready with the new revision.
    #[must_use]
    pub fn deadline(&self) -> Duration {
        parsed(self.progress_deadline.as_deref()).unwrap_or(DEFAULT_DEADLINE)
    }

    fn check(&self, mode: Mode) -> Result<(), SpecError> {
        for (field, text) in [
            ("rollout.soak", &self.soak),
            ("rollout.progressDeadline", &self.progress_deadline),
        ] {
            if is_no_duration(text.as_deref()) {
                let expected = "from 1s to 168h";
                return Err(SpecError::OutOfRange { field, expected });
            }
        }
        check_items("rollout.stages", &self.stages, MAX_STAGES, |stage| {
            stage.objection(mode)
        })?;
        let Gates {
            http, prometheus, ..
        } = &self.gates;
        check_items("rollout.gates.http", http, MAX_GATES, HttpGate::objection)?;
        let field = "rollout.gates.prometheus";
        check_items(field, prometheus, MAX_GATES, PrometheusGate::objection)
    }
}

fn is_no_duration(text: Option<&str>) -> bool {
    text.is_some() && parsed(text).is_none()
}

impl RolloutStage {
    fn objection(&self, mode: Mode) -> Option<String> {
        let fault = if is_no_duration(self.soak.as_deref()) {
            "must have a `soak` from 1s to 168h"
        } else if matches!(&self.hosts, Some(hosts) if hosts.among(1).is_none()) {
            "must have a number from 1, or a percentage from 1% to 100%, in `hosts`"
        } else if mode == Mode::Single && (self.hosts.is_some() || !self.members.is_all()) {
            "must have neither `members` nor `hosts` with mode 'Single': each stage is one member"
        } else {
            return self.members.objection();
        };
        Some(fault.to_owned())
    }
}

impl Gates {
    /// The most restarts of one container.
    #[must_use]
    pub fn max_restarts(&self) -> u32 {
        self.max_restarts.unwrap_or(DEFAULT_MAX_RESTARTS)
    }
}

impl HttpGate {
    fn objection(&self) -> Option<String> {
        let is_path = self.path.starts_with('/')
            && self.path.len() <= MAX_PATH_BYTES
            && self.path.bytes().all(|byte| byte.is_ascii_graphic());
        (!is_path).then(|| {
            format!("must have a `path` that begins with '/', of at most {MAX_PATH_BYTES} ASCII characters without spaces")
        })
    }

    /// Why the gate could never reach a pod of `spec`.
    fn mismatch(&self, spec: &WorkloadSpec) -> Option<String> {
        let name = &self.service;
        let is_named = |manifest: &&Manifest| manifest.kind == "Service" && manifest.name == *name;
        let Some(service) = spec.manifests.iter().find(is_named) else {
            return Some(format!(
                "names Service '{name}', which is not in `manifests`: correct `service`"
            ));
        };
        let ports = service.object()["spec"]["ports"].as_array();
        let mut ports = ports.unwrap_or_default().iter();
        if !ports.any(|port| port["port"].as_u64() == Some(self.port.into())) {
            let port = self.port;
            return Some(format!(
                "names port {port}, which {service} lacks: write the `port` of one of its ports"
            ));
        }
        let may_have_pods = |manifest: &Manifest| {
            manifest.group_kind().is_custom()
                || super::traffic::services::selects(service, manifest)
        };
        (!spec.manifests.iter().any(may_have_pods)).then(|| {
            format!("names {service}, which selects no pod of `manifests`: correct its selector")
        })
    }
}

impl PrometheusGate {
    /// The lowest and the highest value that pass. `None` if a bound is no number.
    pub(crate) fn bounds(&self) -> Option<(f64, f64)> {
        let bound = |text: &Option<String>, absent: f64| match text {
            Some(text) => text.parse().ok().filter(|bound: &f64| bound.is_finite()),
            None => Some(absent),
        };
        bound(&self.min, f64::NEG_INFINITY).zip(bound(&self.max, f64::INFINITY))
    }

    fn objection(&self) -> Option<String> {
        if self.query.trim().is_empty() || self.query.len() > MAX_QUERY_BYTES {
            return Some(format!(
                "must have a `query` of 1 to {MAX_QUERY_BYTES} bytes"
            ));
        }
        let fault = match self.bounds() {
            _ if self.min.is_none() && self.max.is_none() => "must have `min` or `max`",
            None => "must have numbers such as \"0.5\" in `min` and `max`",
            Some((min, max)) if min > max => "must have a `min` that is not above `max`",
            Some(_) => return None,
        };
        Some(fault.to_owned())
    }
}

impl WorkloadSpec {
    /// The part of [`check`](Self::check) that is about `rollout`.
    pub fn check_rollout(&self) -> Result<(), SpecError> {
        let Some(rules) = &self.rollout else {
            return match self.revisions {
                Some(_) => Err(SpecError::rollout("is missing beside its revisions")),
                None => Ok(()),
            };
        };
        rules.check(self.placement.mode)?;
        if self.bundle.is_some() {
            return Err(SpecError::rollout(
                "is not for the workloads of a `bundle`: leave it out, or wrap a part of the chart that fits one workload",
            ));
        }
        if self.manifests.iter().all(Manifest::is_built_in_task) {
            return Err(SpecError::rollout(
                "needs an object in `manifests` that is no Job and no Pod: leave it out",
            ));
        }
        self.check_revisions()
    }

    /// Checks the gates against the newest manifests. An earlier revision may lack their Services.
    pub(super) fn check_gates(&self) -> Result<(), SpecError> {
        let Some(rules) = &self.rollout else {
            return Ok(());
        };
        check_items("rollout.gates.http", &rules.gates.http, MAX_GATES, |gate| {
            gate.mismatch(self)
        })
    }

    /// Whether its data driver runs a database in every member.
    #[must_use]
    pub fn has_database(&self) -> bool {
        self.driver()
            .is_some_and(|driver| driver.custom_kind.is_some())
    }

    /// Whether a failure in a host returns the hosts to the stable revision. A primary may have
    /// migrated its data, and a follower cannot.
    pub(crate) fn reverts(&self, is_follower: bool) -> bool {
        match self.rollout.as_ref().and_then(|rules| rules.on_failure) {
            Some(reaction) => reaction == OnFailure::Rollback,
            None => self.data.is_none() || is_follower,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::workload::PlacementRules;

    fn refusal(mode: Mode, rules: Value) -> String {
        let pods = json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": []}});
        let service = |name: &str| {
            let spec = json!({"selector": {"app": name}, "ports": [{"port": 80}]});
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec})
        };
        let manifests = vec![
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": pods}}),
            service("web"),
            service("typo"),
        ];
        let mut spec = WorkloadSpec::unchecked(manifests, PlacementRules::new(mode)).unwrap();
        spec.rollout = Some(serde_json::from_value(rules).unwrap());
        let checked = spec.check(&"shop".parse().unwrap());
        let checked = checked.and_then(|()| spec.check_as_author());
        checked.map_or_else(|error| error.to_string(), |()| String::new())
    }

    #[test]
    fn a_bad_rollout_is_refused_with_its_field() {
        let http = |service: &str, port: u16, path: &str| json!({"gates": {"http": [{"service": service, "port": port, "path": path}]}});
        let query = |min: Value, max: Value| json!({"gates": {"prometheus": [{"query": "up", "min": min, "max": max}]}});
        let hosts = |hosts: Value| json!({"stages": [{"hosts": 1}, {"hosts": hosts}]});
        for (rules, expected) in [
            (json!({"soak": "0s"}), "`rollout.soak` must be from 1s"),
            (hosts(json!(0)), "`rollout.stages[1]` must have a number"),
            (hosts(json!("150%")), "`rollout.stages[1]` must have a"),
            (hosts(json!("half")), "`rollout.stages[1]` must have a"),
            (http("wbe", 80, "/"), "names Service 'wbe', which is not"),
            (http("web", 8080, "/"), "names port 8080"),
            (http("typo", 80, "/"), "selects no pod"),
            (http("web", 80, "@example.org/"), "must have a `path`"),
            (query(json!(null), json!(null)), "must have `min` or `max`"),
            (query(json!(null), json!("0,5")), "must have numbers"),
            (query(json!(null), json!("NaN")), "must have numbers"),
            (query(json!("2"), json!("1")), "is not above `max`"),
        ] {
            let found = refusal(Mode::Divided, rules);
            assert!(found.contains(expected), "{found}, not {expected}");
        }
        assert!(refusal(Mode::Single, hosts(json!(1))).contains("with mode 'Single'"));
        for rules in [json!({}), hosts(json!("50%")), http("web", 80, "/up?a=1")] {
            assert_eq!(refusal(Mode::Divided, rules), "");
        }
    }
}
