//! Assigns the parts of a Job to members. Each member runs as many parts as its share counts.

use std::collections::BTreeMap;

use crate::{
    id::MemberName,
    schedule::context::WorkloadContext,
    workload::{ManifestId, ScaleTarget, Share},
};

/// The parts of jobs while they are given to members.
pub(crate) struct JobParts {
    /// The Job that each is a part of.
    whole: BTreeMap<ManifestId, ScaleTarget>,
    /// How many parts of each Job a member still gets.
    left: BTreeMap<ScaleTarget, BTreeMap<MemberName, u32>>,
}

impl JobParts {
    pub(crate) fn of(context: &WorkloadContext<'_>, shares: &BTreeMap<MemberName, Share>) -> Self {
        let jobs = context.counts.iter().map(|(target, _)| target);
        let jobs =
            jobs.filter(|it| matches!(it, ScaleTarget::Object(id) if id.group_kind.is_job()));
        let left: BTreeMap<_, BTreeMap<_, _>> = jobs
            .map(|job| {
                let shares = shares.iter();
                let counts = shares.map(|(name, share)| (name.clone(), share.of(job)));
                (job.clone(), counts.collect())
            })
            .collect();
        let manifests = context.workload.spec.manifests.iter();
        let manifests = manifests.filter(|_| !left.is_empty());
        let whole = manifests.filter_map(|it| Some((it.id(), ScaleTarget::Object(it.part_of()?))));
        Self {
            whole: whole.collect(),
            left,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.left.is_empty()
    }

    fn whole(&self, task: &ScaleTarget) -> Option<&ScaleTarget> {
        match task {
            ScaleTarget::Task(id) => self.whole.get(id),
            ScaleTarget::Workload | ScaleTarget::Object(_) | ScaleTarget::Limit(_) => None,
        }
    }

    /// Whether a member may be the one that runs a task: always, unless it is a part of a Job and
    /// the member has its share of that.
    pub(crate) fn may_have(&self, name: &MemberName, task: &ScaleTarget) -> bool {
        self.whole(task).is_none_or(|whole| {
            let left = self.left.get(whole).and_then(|left| left.get(name));
            left.is_some_and(|left| *left > 0)
        })
    }

    /// Notes that a member runs a task.
    pub(crate) fn give(&mut self, name: &MemberName, task: &ScaleTarget) {
        let Some(whole) = self.whole(task).cloned() else {
            return;
        };
        let left = self
            .left
            .get_mut(&whole)
            .and_then(|left| left.get_mut(name));
        if let Some(left) = left {
            *left = left.saturating_sub(1);
        }
    }
}
