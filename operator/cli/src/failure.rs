//! The errors of the plugin, each with its remedy.

use std::{error::Error, io, path::PathBuf, time::Duration};

use age::EncryptError;
use humantime::format_duration;
use kube::{
    config::{InferConfigError, KubeconfigError},
    core::Status,
    runtime::watcher,
};

use crate::prose;

/// A request to the API server, in the terms of RBAC.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Asked {
    /// Such as `list`.
    pub(crate) verb: &'static str,
    /// Plural and group, such as `members.hanse.dev`; only the plural for the core group.
    pub(crate) resource: &'static str,
    /// The namespace, where it was asked in one.
    pub(crate) namespace: Option<String>,
}

/// Why a command could not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("failed to find a cluster to talk to")]
    FindCluster {
        #[source]
        source: InferConfigError,
    },
    #[error("failed to read the kubeconfig")]
    ReadKubeconfig {
        #[source]
        source: KubeconfigError,
    },
    #[error("failed to make a client for the cluster")]
    BuildClient {
        #[source]
        source: kube::Error,
    },
    #[error("failed to reach the API server")]
    Reach {
        #[source]
        source: kube::Error,
    },
    #[error("the API server did not accept the credentials: {words}")]
    Unauthorized { words: String },
    #[error("not allowed to {} {}: {words}", asked.verb, asked.resource)]
    Forbidden { asked: Asked, words: String },
    #[error("Hanse is not installed in this cluster: its API server has no {resource}")]
    NotInstalled { resource: &'static str },
    #[error("there is no namespace '{namespace}' in this cluster")]
    NoNamespace { namespace: String },
    #[error("the operator of this cluster has not reported yet")]
    NoFederation,
    #[error("a majority of the voters answers: there is nothing to recover")]
    HasQuorum,
    #[error("this member was revoked: its federation goes on without it")]
    Revoked,
    #[error("the status is FAILING")]
    Failing,
    #[error("{} failed", prose::count(*failed, "check"))]
    ChecksFailed { failed: usize },
    #[error("{} would not run as it should", prose::count(*workloads, "workload"))]
    WouldFail { workloads: usize },
    #[error("{} would have other objects, or refuse them", prose::count(*members, "member"))]
    Differs { members: usize },
    #[error("there is no FederatedWorkload '{name}' in namespace '{namespace}'")]
    NoWorkload { namespace: String, name: String },
    #[error("failed to make one workload of these objects: {why}")]
    Wrap { why: String },
    #[error("failed to read {}: {why}", path.display())]
    ReadFile { path: PathBuf, why: String },
    #[error("failed to write {}", path.display())]
    WriteFile {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("failed to encrypt")]
    Encrypt {
        #[source]
        source: EncryptError,
    },
    #[error("there is no operator of that name in namespace '{namespace}': {words}")]
    NoOperator { namespace: String, words: String },
    #[error("there is no member '{member}' in this federation")]
    NoMember { member: String },
    #[error("member '{member}' is this cluster itself")]
    OwnMember { member: String },
    #[error("member '{member}' is another cluster")]
    OtherMember { member: String },
    #[error("the operator refused: {reason}")]
    Refused { reason: String },
    #[error("{reason}")]
    Rejected { reason: String, hint: String },
    #[error("{why}")]
    Unverified { why: String },
    #[error("failed to read the confirmation")]
    Confirm {
        #[source]
        source: io::Error,
    },
    #[error("nothing was changed of workload {workload}: {why}")]
    Unchanged { workload: String, why: String },
    #[error("{why}")]
    Rollout { why: String },
    #[error("nothing was changed")]
    Declined,
    #[error("{what} within {}", format_duration(*after))]
    TimedOut {
        what: String,
        after: Duration,
        hint: String,
    },
    #[error("failed to {} {}", asked.verb, asked.resource)]
    Request {
        asked: Asked,
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    #[error("failed to write the answer")]
    Write {
        #[source]
        source: io::Error,
    },
    #[error("{} did not answer", prose::count(*hosts, "host"))]
    Unanswered { hosts: usize },
    #[error("no container has such a log: `kubectl hanse pods` lists the pods")]
    NoLogs,
    #[error("the logs of {} are incomplete", prose::count(*containers, "container"))]
    IncompleteLogs { containers: usize },
    #[error("failed to listen on 127.0.0.1:{port}")]
    Listen {
        port: u16,
        #[source]
        source: io::Error,
    },
    /// `kubectl` has printed the cause itself.
    #[error("kubectl has exited with {code}")]
    Exited { code: u8 },
    #[error("interrupted")]
    Interrupted,
}

impl Asked {
    pub(crate) fn of(verb: &'static str, resource: &'static str) -> Self {
        Self {
            verb,
            resource,
            namespace: None,
        }
    }

    pub(crate) fn within(mut self, namespace: &str) -> Self {
        self.namespace = Some(namespace.to_owned());
        self
    }

    /// Translates the API server's error into a failure for the user.
    pub(crate) fn failed(self, error: kube::Error) -> Failure {
        match error {
            kube::Error::Api(status) => self.refused(&status),
            source @ (kube::Error::Service(_) | kube::Error::HyperError(_)) => {
                Failure::Reach { source }
            }
            source => Failure::Request {
                asked: self,
                source: source.into(),
            },
        }
    }

    /// The same of a watch, which is a list and then a watch. `self` says of what.
    pub(crate) fn failed_to_watch(self, error: watcher::Error) -> Failure {
        let asked = |verb| Self { verb, ..self };
        match error {
            watcher::Error::InitialListFailed(error) => asked("list").failed(error),
            watcher::Error::WatchStartFailed(error) | watcher::Error::WatchFailed(error) => {
                asked("watch").failed(error)
            }
            other => Failure::Request {
                asked: asked("watch"),
                source: other.into(),
            },
        }
    }

    fn refused(self, status: &Status) -> Failure {
        let words = status.message.clone();
        if status.code == 401 {
            return Failure::Unauthorized { words };
        }
        if status.code == 403 {
            return Failure::Forbidden { asked: self, words };
        }
        let kind_missing = status.details.as_ref().map(|details| details.kind.as_str());
        match (status.code, kind_missing, &self.namespace) {
            (404, Some("namespaces"), Some(namespace)) => Failure::NoNamespace {
                namespace: namespace.clone(),
            },
            (404, Some("pods"), Some(namespace)) => Failure::NoOperator {
                namespace: namespace.clone(),
                words,
            },
            // Only a list is asked of the kinds of Hanse before one object is, so a 404 means the
            // kind.
            (404, ..) if self.verb == "list" => Failure::NotInstalled {
                resource: self.resource,
            },
            _ => Failure::Request {
                asked: self,
                source: words.into(),
            },
        }
    }
}

impl Failure {
    /// Whether the API server may answer the same request later.
    pub(crate) fn may_pass(&self) -> bool {
        matches!(
            self,
            Self::Reach { .. } | Self::TimedOut { .. } | Self::Request { .. }
        )
    }

    /// 124 as `timeout(1)` has it, 130 as shells have it.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::TimedOut { .. } => 124,
            Self::Interrupted => 130,
            Self::Exited { code } => *code,
            // The reader closed the pipe, as in `kubectl hanse members | head -1`.
            Self::Write { source } if source.kind() == io::ErrorKind::BrokenPipe => 0,
            Self::FindCluster { .. }
            | Self::ReadKubeconfig { .. }
            | Self::BuildClient { .. }
            | Self::Reach { .. }
            | Self::Unauthorized { .. }
            | Self::Forbidden { .. }
            | Self::NotInstalled { .. }
            | Self::NoNamespace { .. }
            | Self::NoFederation
            | Self::HasQuorum
            | Self::Revoked
            | Self::Failing
            | Self::ChecksFailed { .. }
            | Self::WouldFail { .. }
            | Self::Differs { .. }
            | Self::NoWorkload { .. }
            | Self::Unanswered { .. }
            | Self::NoLogs
            | Self::IncompleteLogs { .. }
            | Self::Listen { .. }
            | Self::ReadFile { .. }
            | Self::WriteFile { .. }
            | Self::Encrypt { .. }
            | Self::NoOperator { .. }
            | Self::Wrap { .. }
            | Self::NoMember { .. }
            | Self::OwnMember { .. }
            | Self::OtherMember { .. }
            | Self::Refused { .. }
            | Self::Unverified { .. }
            | Self::Rejected { .. }
            | Self::Confirm { .. }
            | Self::Unchanged { .. }
            | Self::Rollout { .. }
            | Self::Declined
            | Self::Request { .. }
            | Self::Write { .. } => 1,
        }
    }

    /// The remedy for this failure.
    pub(crate) fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::FindCluster { .. } | Self::ReadKubeconfig { .. } | Self::BuildClient { .. } => {
                "Name a kubeconfig with --kubeconfig or KUBECONFIG, and one of its contexts with --context.".into()
            }
            Self::Reach { .. } => {
                "Is the cluster up? Any other member of the same owner shows the same federation: try its --context.".into()
            }
            Self::Unauthorized { .. } => {
                "Log in again, or choose another user with --context.".into()
            }
            Self::Forbidden { asked, .. } => asked.grant(),
            Self::NotInstalled { .. } => {
                "Install it (helm install hanse charts/hanse --namespace hanse-system --create-namespace ...), or choose \
                 another cluster with --context."
                    .into()
            }
            Self::NoNamespace { .. } => "Name the namespace of the operator with --operator-namespace, or with --namespace if the command has no such flag.".into(),
            Self::NoFederation => {
                "Is it running? kubectl get pods --all-namespaces --selector app.kubernetes.io/name=hanse".into()
            }
            Self::NoOperator { .. } => {
                "Name it with --namespace and --pod: kubectl get pods --all-namespaces --selector app.kubernetes.io/name=hanse".into()
            }
            Self::NoWorkload { .. } => {
                "Name its namespace with --namespace, or as NAMESPACE/NAME. kubectl get fwl -A lists them all.".into()
            }
            Self::NoMember { .. } => "kubectl hanse members lists them.".into(),
            Self::OwnMember { .. } => {
                "A member cannot revoke itself: run this against another member's cluster, with --context.".into()
            }
            Self::OtherMember { .. } => {
                "Only its owner can change its scheduling: run this against that cluster, with --context. `kubectl hanse members` marks this \
                 cluster's own member with an asterisk."
                    .into()
            }
            Self::Listen { .. } => "Choose another port with --port, or omit it for a free port.".into(),
            Self::TimedOut { hint, .. } | Self::Rejected { hint, .. } => hint.clone(),
            Self::Failing
            | Self::ChecksFailed { .. }
            | Self::HasQuorum
            | Self::Revoked
            | Self::WouldFail { .. }
            | Self::Differs { .. }
            | Self::ReadFile { .. }
            | Self::WriteFile { .. }
            | Self::Encrypt { .. }
            | Self::Wrap { .. }
            | Self::Refused { .. }
            | Self::Unverified { .. }
            | Self::Confirm { .. }
            | Self::Unchanged { .. }
            | Self::Rollout { .. }
            | Self::Unanswered { .. }
            | Self::NoLogs
            | Self::IncompleteLogs { .. }
            | Self::Declined
            | Self::Request { .. }
            | Self::Write { .. }
            | Self::Exited { .. } | Self::Interrupted => return None,
        };
        Some(hint)
    }

    /// The error and its causes on one line.
    pub(crate) fn chain(&self) -> String {
        let mut line = self.to_string();
        let mut cause = self.source();
        while let Some(error) = cause {
            let words = error.to_string();
            // Some errors already end with the text of their cause.
            if !line.ends_with(&words) {
                line = format!("{line}: {words}");
            }
            cause = error.source();
        }
        line
    }
}

impl Asked {
    /// How to grant the right that is missing, together with the others that the same command
    /// needs.
    fn grant(&self) -> String {
        let Self {
            verb,
            resource,
            namespace,
        } = self;
        let (verbs, resources) = match (*verb, *resource) {
            // An invitation is asked for by a Secret, and a question by a ConfigMap.
            (_, "secrets" | "configmaps" | "inspections.hanse.dev" | "sessions.hanse.dev") => {
                ("create,list,watch,delete", *resource)
            }
            // A WebSocket is opened by a GET; since 1.35 that takes both rights.
            (_, "pods/exec") => ("get,create", *resource),
            (_, "services/proxy") => ("get", *resource),
            ("patch", _) => ("patch", *resource),
            _ => (
                "get,list,watch",
                "federations.hanse.dev,members.hanse.dev,federatedworkloads.hanse.dev",
            ),
        };
        let (place, within, role) = match namespace {
            Some(namespace) => {
                let place = format!("in namespace '{namespace}'");
                (place, format!(" -n {namespace}"), "role")
            }
            None => (
                "in the whole cluster".to_owned(),
                String::new(),
                "clusterrole",
            ),
        };
        let name = role_name(verbs, resources);
        format!(
            "Missing in your RBAC: verb '{verb}' on '{resource}' {place}. To grant it and the related rights:\n  \
             kubectl{within} create {role} {name} --verb={verbs} --resource={resources}\n  \
             kubectl{within} create {role}binding {name} --{role}={name} --user=YOU"
        )
    }
}

/// Another name for each grant: `kubectl create` fails if the role exists.
fn role_name(verbs: &str, resources: &str) -> String {
    let verb = verbs.split(',').next().unwrap_or_default();
    let resource = resources.split('.').next().unwrap_or_default();
    format!("hanse-{verb}-{}", resource.replace('/', "-"))
}

#[cfg(test)]
mod tests {
    use kube::core::response::StatusDetails;

    use super::*;

    fn status(code: u16, reason: &str, message: &str) -> Status {
        Status::failure(message, reason).with_code(code)
    }

    fn told(failure: &Failure) -> String {
        let hint = failure.hint().unwrap_or_default();
        format!("{} | {}\n{hint}", failure.exit_code(), failure.chain())
    }

    #[test]
    fn a_missing_right_is_named_with_the_commands_that_grant_it() {
        let words = r#"members.hanse.dev is forbidden: User "jo" cannot list resource "members""#;
        let refusal = || kube::Error::Api(status(403, "Forbidden", words).boxed());
        insta::assert_snapshot!(told(
            &Asked::of("list", "members.hanse.dev").failed(refusal())
        ));
        let asked = Asked::of("create", "secrets").within("hanse-system");
        insta::assert_snapshot!(told(&asked.failed(refusal())));
        let asked = Asked::of("create", "configmaps").within("hanse-system");
        insta::assert_snapshot!(told(&asked.failed(refusal())));
    }

    #[test]
    fn an_unknown_kind_means_that_hanse_is_not_installed() {
        let error = kube::Error::Api(status(404, "NotFound", "404 page not found").boxed());
        insta::assert_snapshot!(told(
            &Asked::of("list", "federations.hanse.dev").failed(error)
        ));
    }

    #[test]
    fn a_missing_namespace_is_not_a_missing_installation() {
        let details: StatusDetails =
            serde_json::from_value(serde_json::json!({"kind": "namespaces"})).unwrap();
        let status = status(404, "NotFound", r#"namespaces "hanse-system" not found"#);
        let error = kube::Error::Api(status.with_details(details).boxed());
        let asked = Asked::of("create", "secrets").within("hanse-system");
        insta::assert_snapshot!(told(&asked.failed(error)));
    }

    #[test]
    fn an_unreachable_api_server_is_told_with_its_cause() {
        let error = kube::Error::Service("connection refused".into());
        insta::assert_snapshot!(told(&Asked::of("list", "members.hanse.dev").failed(error)));
    }

    #[test]
    fn a_closed_pipe_is_no_failure() {
        let source = io::Error::from(io::ErrorKind::BrokenPipe);
        assert_eq!(Failure::Write { source }.exit_code(), 0);
    }
}
