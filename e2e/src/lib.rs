//! Black-box tests of Hanse: the code that a test needs to start real control planes and operators
//! and to cause real faults.
//!
//! | module | what it is |
//! |---|---|
//! | [`Fleet`] | several clusters, each with its operator, and every link between them |
//! | [`Workload`] | the key of a workload: owner, namespace and name |
//! | [`Cluster`] | one real control plane with fake nodes |
//! | [`Operator`] | one operator process |
//! | [`Proxy`] | one link that can fail |
//! | [`View`] | a cluster's objects, kept up to date by watches |
//! | [`browser`] | headless Chromium, for the dashboard |
//! | [`yaml`] | manifests as a user writes them |
//! | [`await_condition`] | the only way to wait |
//! | [`Testbed`] | the binary with all programs of a control plane; built on first use |
//! | [`Binaries`] | our own programs; built on first use |
//! | [`Release`] | the programs and the chart of this checkout or of a released commit |
//! | [`package`] | the image, the chart and the plugin as users get them |
//! | [`real`] | clusters with real kubelets, which run those packages |
//!
//! Nothing here depends on the operator's code. The operator is started with its flags and observed
//! through Kubernetes objects. The tests need Go and Rust; only [`real`] needs root and a container
//! runtime.

pub mod browser;
mod cluster;
mod condition;
pub mod dns;
mod fleet;
pub mod movers;
mod operator;
pub mod paused;
mod pki;
mod port;
mod process;
mod proxy;
pub mod real;
mod release;
mod testbed;
mod view;
pub mod workspace;
pub mod yaml;

pub use binaries::{Binaries, BinariesError};
pub use cluster::{Cluster, ClusterError, Component, Nodes};
pub use condition::{ConditionError, SOON, await_condition, hold_condition};
pub use fleet::{Dashboard, Fleet, Links, MemberPlan, Shares, Workload, shared};
pub use hanse_build::package;
use hanse_build::{binaries, lock, progress, tool};
pub use operator::{Entry, Operator, OperatorFlags};
pub use pki::PkiError;
pub use port::{PortError, free_ports};
pub use process::{Process, ProcessError};
pub use proxy::{Direction, Flow, Proxy};
pub use release::Release;
pub use testbed::{Testbed, TestbedError, build_controller};
pub use tool::missing_program;
pub use view::View;
