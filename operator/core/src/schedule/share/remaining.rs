//! The room that members have left while the objects of one workload are divided, one object after
//! another.

use std::{cell::RefCell, collections::BTreeMap};

use crate::{
    capacity::Room, id::MemberName, schedule::context::WorkloadContext, workload::ScaleTarget,
};

/// The rooms that earlier objects have reduced. Other rooms are read from the context, without a
/// copy.
pub(crate) struct RemainingRoom<'a> {
    context: &'a WorkloadContext<'a>,
    reduced: RefCell<BTreeMap<MemberName, Room>>,
}

impl<'a> RemainingRoom<'a> {
    pub(crate) fn new(context: &'a WorkloadContext<'a>) -> Self {
        Self {
            context,
            reduced: RefCell::default(),
        }
    }

    /// The number of additional replicas of `target` that fit on a member.
    pub(crate) fn holds(&self, name: &MemberName, target: &ScaleTarget) -> u32 {
        let pods = &self.context.pods;
        let Some(pod) = pods.replica(target) else {
            return u32::MAX;
        };
        let starts_fixed_pods = !self.context.placed.contains_key(name) && !pods.fixed().is_empty();
        let count = if starts_fixed_pods || self.reduced.borrow().contains_key(name) {
            self.with_copy(name, |room| room.holds(pod))
        } else {
            self.context.room(name).map(|room| room.holds(pod))
        };
        count.map_or(u32::MAX, |count| count / pods.each(target))
    }

    /// Subtracts `replicas` of `target` from a member's room.
    pub(crate) fn take(&self, name: &MemberName, target: &ScaleTarget, replicas: u32) {
        let pods = &self.context.pods;
        // With a single object, no later division reads the room.
        if replicas > 0
            && self.context.counts.len() > 1
            && let Some(pod) = pods.replica(target)
        {
            let count = replicas.saturating_mul(pods.each(target));
            self.with_copy(name, |room| room.take(pod, count));
        }
    }

    /// Runs `action` on the copy of a member's room. A new host's copy starts without the room for
    /// the pods that do not scale.
    fn with_copy<T>(&self, name: &MemberName, action: impl FnOnce(&mut Room) -> T) -> Option<T> {
        let original = self.context.room(name)?;
        let mut reduced = self.reduced.borrow_mut();
        let room = reduced.entry(name.clone()).or_insert_with(|| {
            let mut room = original.into_owned();
            if !self.context.placed.contains_key(name) {
                for (pod, count) in self.context.pods.fixed() {
                    room.take(pod, *count);
                }
            }
            room
        });
        Some(action(room))
    }
}
