//! The programs of a control plane.

/// One program of a control plane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Component {
    /// The store. Without it the API server still answers from its caches; all other requests hang.
    Etcd,
    /// The API server.
    ApiServer,
    /// The controllers of Kubernetes.
    ControllerManager,
    /// The scheduler of Kubernetes.
    Scheduler,
    /// Simulates every kubelet.
    Kwok,
}

impl Component {
    /// The API server before its store, because it does not stop after its store has.
    pub(super) const STOP_ORDER: [Self; 5] = [
        Self::ApiServer,
        Self::ControllerManager,
        Self::Scheduler,
        Self::Kwok,
        Self::Etcd,
    ];

    /// Its name as an argument of the testbed's binary and in its log.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
            Self::ControllerManager => "kube-controller-manager",
            Self::Scheduler => "kube-scheduler",
            Self::Kwok => "kwok",
        }
    }
}
