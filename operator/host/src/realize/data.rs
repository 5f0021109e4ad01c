//! The work of a host for `spec.data`, other than applying the objects of the driver.
//!
//! [`polls`] reads the state of each copy from its pod. [`demotion`] confirms that a former primary
//! takes no more writes. [`mover`] keeps each mover on the node of its application's pod.
//! [`tasks`] runs the jobs that create objects of their own: the image pulls of a follower,
//! [`snapshots`] for a mover, and [`saves`] for a database that rejoins. [`barrier`] keeps clients
//! away from a read-only database, and [`clones`] triggers a new clone of a database. In a move,
//! [`front`] stops the pods that clients call, and [`early`] prepares the pods of the successor.

mod barrier;
mod clones;
mod demotion;
pub(super) mod early;
mod front;
mod mover;
mod polls;
mod saves;
mod snapshots;
mod start;
mod tasks;

use hanse_core::id::WorkloadKey;
use hanse_operator_member::cluster::work_queue::WorkQueue;

pub(super) use self::{
    mover::Orders,
    polls::{address_of, pod_client, running},
};
use super::{
    source::Sources,
    state::{copy::CopyTarget, data_task::DataTask},
    stores::Stores,
    tenure::Tenures,
};

pub(super) struct Copies<'a> {
    pub(super) stores: &'a Stores<'a>,
    /// The workloads whose task is due.
    pub(super) tasks: WorkQueue<WorkloadKey>,
    pub(super) sources: &'a Sources<'a>,
    pub(super) tenures: &'a Tenures<'a>,
}

impl Copies<'_> {
    /// Records the parts of the copy to poll, and starts a new task.
    pub(super) fn learn(&self, key: &WorkloadKey, copy: Vec<CopyTarget>, task: Option<DataTask>) {
        self.stores.workloads.learn_copy(key, copy);
        if self.stores.workloads.learn_data_task(key, task) {
            self.tasks.mark(key.clone());
        }
    }
}
