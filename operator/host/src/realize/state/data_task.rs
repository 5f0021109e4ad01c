//! The data tasks: the work for `spec.data` that depends on the objects of a running workload, and
//! so is not part of its rounds.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use hanse_core::{
    data::{CopyReport, Role},
    id::{Epoch, WorkloadKey},
    workload::{Consistency, DataDriver},
};
use serde_json::Value;
use tokio::time::Instant;

use super::{Workloads, copy::selectors};
use crate::realize::{build::verify::Verified, objects::id::ObjectId};

#[derive(Clone, PartialEq)]
pub(crate) enum DataTask {
    Snapshots(Snapshots),
    Save(Save),
    Pull(Pull),
}

/// Pulls the application's images in a follower.
#[derive(Clone, PartialEq)]
pub(crate) struct Pull {
    pub(crate) namespace: String,
    pub(crate) jobs: Vec<Value>,
}

/// Takes the snapshots that the primary's mover orders.
#[derive(Clone, PartialEq)]
pub(crate) struct Snapshots {
    pub(crate) namespace: String,
    /// The workload's `maxLoss`. A snapshot that takes longer cannot yield a current copy.
    pub(crate) max_loss: Duration,
    pub(crate) hands_over: bool,
    /// Whether the application is paused until the snapshots are cut.
    pub(crate) pauses: bool,
    /// The name of each mover, with the label selector of its pod.
    pub(crate) movers: Vec<(String, String)>,
}

/// Saves a diverged database.
#[derive(Clone, PartialEq)]
pub(crate) struct Save {
    pub(crate) cluster: ObjectId,
    pub(crate) epoch: Epoch,
    pub(crate) image: String,
}

/// A primary's mover, as long as it answers.
#[derive(Clone)]
pub(crate) struct Mover {
    /// The name of its Deployment.
    pub(crate) name: String,
    pub(crate) address: IpAddr,
    /// The name and the uid of its pod.
    pub(crate) pod: Value,
    /// The numbers of the mover's snapshot orders that may have objects; `None` until the objects
    /// of earlier orders are deleted.
    pub(crate) orders: Option<BTreeSet<u32>>,
    /// The last order that got a pod to read its snapshot. Its snapshot stays, because most storage
    /// takes the next snapshot as a difference.
    pub(crate) base: Option<u32>,
    /// For how long the storage has uploaded the snapshots of each order.
    pub(crate) uploads: BTreeMap<u32, Duration>,
}

pub(crate) struct Progress {
    pub(crate) task: DataTask,
    pub(crate) since: Instant,
    pub(crate) movers: BTreeMap<String, Mover>,
    pub(crate) report: Option<CopyReport>,
}

impl DataTask {
    pub(crate) fn of(verified: &Verified<'_>, may_run_jobs: impl FnOnce() -> bool) -> Option<Self> {
        let (spec, placement) = (verified.spec(), verified.placement());
        let (rules, role) = (spec.data.as_ref()?, placement.role?);
        let namespace = &verified.consent().namespace;
        if rules.consistency == Consistency::Snapshot && role.serves() {
            return Some(Self::Snapshots(Snapshots {
                namespace: namespace.clone(),
                max_loss: rules.max_loss(),
                hands_over: role == Role::Source,
                pauses: spec.pauses_for_copies(),
                movers: selectors(verified, DataDriver::Volumes),
            }));
        }
        if matches!(role, Role::Follower { .. }) && may_run_jobs() {
            return Some(Self::Pull(Pull {
                namespace: namespace.clone(),
                jobs: spec.image_pulls(verified.key()),
            }));
        }
        if !placement.orders.saves || role != Role::Diverged {
            return None;
        }
        Some(Self::Save(Save {
            cluster: ObjectId::of(spec.database()?, namespace),
            epoch: placement.epoch,
            image: verified.fence()?.image.image.clone(),
        }))
    }
}

impl Workloads {
    /// Records the task of a placement that was just applied. Returns whether that task is new.
    pub(crate) fn learn_data_task(&self, key: &WorkloadKey, task: Option<DataTask>) -> bool {
        let Some(task) = task else {
            self.with(key, |state| state.data_task.take());
            return false;
        };
        self.update(key, |state| {
            let known = state.data_task.as_ref().map(|progress| &progress.task);
            let is_new = known != Some(&task);
            if is_new {
                state.data_task = Some(Box::new(Progress {
                    task,
                    since: Instant::now(),
                    movers: BTreeMap::new(),
                    report: None,
                }));
            }
            is_new
        })
    }

    /// Passes the progress of the workload's task to `visit`. Returns `None` if the workload has
    /// no task.
    pub(crate) fn with_data_task<T>(
        &self,
        key: &WorkloadKey,
        visit: impl FnOnce(&mut Progress) -> Option<T>,
    ) -> Option<T> {
        self.with(key, |state| visit(state.data_task.as_mut()?))
    }

    /// The report about the database that is being saved at this epoch.
    pub(super) fn save_report(&self, key: &WorkloadKey, epoch: Epoch) -> Option<Box<CopyReport>> {
        self.with_data_task(key, |progress| match &progress.task {
            DataTask::Save(save) if save.epoch == epoch => progress.report.clone().map(Box::new),
            DataTask::Save(_) | DataTask::Snapshots(_) | DataTask::Pull(_) => None,
        })
    }
}
