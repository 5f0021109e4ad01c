//! Turns the status of a workload into a decision, with its consequence in words. Pure. An error is
//! the reason for a refusal.

use hanse_core::{
    cause::{Cause, older::cause_in},
    data::DataDecision,
    id::{Epoch, MemberName},
    workload::DataRules,
};
use hanse_crds::{
    ConditionStatus, CopyState, CopyStatus, DataStatus, FederatedWorkloadSpec,
    FederatedWorkloadStatus, OlderCopy, PlacementState,
    condition::{
        DATA_LOST, LEFT_BEHIND, NAMESPACE_RENAMED, PLACED, PROGRESSING, PROTECTED,
        SOURCE_NOT_CAPTURED, SOURCE_UPGRADING, UNPREPARED, WRITES_SET_ASIDE,
    },
};
use k8s_openapi::jiff::Timestamp;

use crate::prose::clean;

#[derive(Debug, PartialEq)]
pub(super) struct Plan {
    pub(super) decision: DataDecision,
    pub(super) consequence: String,
    /// The primary at the time of the decision.
    pub(super) primary: String,
}

pub(super) fn data(status: &FederatedWorkloadStatus) -> Result<&DataStatus, String> {
    let data = status.data.as_ref();
    data.ok_or_else(|| "it has no `spec.data`, or has not run yet".to_owned())
}

fn epoch(number: i64) -> Epoch {
    Epoch(number.cast_unsigned())
}

fn name(member: &str) -> Result<MemberName, String> {
    member.parse().map_err(|error| format!("{error}"))
}

/// The copy in a member that holds its lease.
fn living_copy<'a>(
    status: &'a FederatedWorkloadStatus,
    member: &str,
) -> Result<&'a CopyStatus, String> {
    let mut standbys = status.standbys.iter();
    if standbys.any(|row| row.member == member && row.state == PlacementState::Lost) {
        return Err(format!("{member} is lost: wait until it is back"));
    }
    let copy = data(status)?
        .copies
        .iter()
        .find(|copy| copy.member == member);
    copy.ok_or_else(|| format!("{member} has no copy of its data: see `status.data.copies`"))
}

fn commits_wait(status: &FederatedWorkloadStatus) -> bool {
    status
        .conditions
        .iter()
        .any(|row| row.reason == "CommitsWait")
}

fn is_being_deleted(status: &FederatedWorkloadStatus) -> bool {
    status.conditions.iter().any(|row| row.reason == "Deleting")
}

fn is_primary_up(status: &FederatedWorkloadStatus, data: &DataStatus) -> bool {
    let mut placements = status.placements.iter();
    placements.any(|row| row.member == data.primary && row.state != PlacementState::Lost)
}

fn is_primary_ready(status: &FederatedWorkloadStatus, data: &DataStatus) -> bool {
    let mut placements = status.placements.iter();
    placements.any(|row| row.member == data.primary && row.state == PlacementState::Ready)
}

/// The message of `Protected`, if the data has a current copy and the application may not work in
/// another member.
fn lacking_objects(status: &FederatedWorkloadStatus) -> Option<String> {
    let protected = status
        .conditions
        .iter()
        .find(|row| row.type_ == PROTECTED)?;
    [
        "NoCopy",
        SOURCE_UPGRADING,
        SOURCE_NOT_CAPTURED,
        LEFT_BEHIND,
        NAMESPACE_RENAMED,
        UNPREPARED,
    ]
    .contains(&&*protected.reason)
    .then(|| clean(&protected.message))
}

/// Whether the primary's data is being copied. Most reasons against the protection have no bearing
/// on that.
fn is_copied(status: &FederatedWorkloadStatus) -> bool {
    const NOT_COPIED: [&str; 7] = [
        "CommitsWait",
        "CopyBehind",
        "CopyFailing",
        DATA_LOST,
        "FirstCopy",
        "NoFollower",
        "QuorumPending",
    ];
    let mut conditions = status.conditions.iter();
    conditions.any(|row| {
        row.type_ == PROTECTED
            && (row.status == ConditionStatus::True || !NOT_COPIED.contains(&&*row.reason))
    })
}

pub(super) fn promote(status: &FederatedWorkloadStatus, member: &str) -> Result<Plan, String> {
    let data = data(status)?;
    let primary = clean(&data.primary);
    let is_ready = is_primary_ready(status, data);
    if member == data.primary && is_ready {
        return Err(format!("{member} is its primary already"));
    }
    if !is_ready && data.copies.iter().all(|copy| copy.member != member) {
        let consequence = if member == data.primary {
            format!(
                "{member} starts with its volumes as they are, even if these are empty. Each other copy stays until you resync it."
            )
        } else {
            format!(
                "{member} is no follower. It replaces the primary, and starts if it has kept claims with the data: any write in {primary} may be lost."
            )
        };
        return Ok(Plan {
            decision: DataDecision::Promote {
                epoch: epoch(data.epoch),
                member: Some(name(member)?),
                after_ms: None,
            },
            consequence,
            primary,
        });
    }
    let copy = living_copy(status, member)?;
    if let Some(exclusion) = status.excluded.iter().find(|row| row.member == member) {
        return Err(format!(
            "{member} cannot host it: {}",
            clean(&exclusion.message)
        ));
    }
    if copy.state == CopyState::Pending && !(copy.busy && is_ready) {
        return Err(format!("{member} has no complete copy yet"));
    }
    let keeps_up = copy.state == CopyState::Current && copy.message.is_empty() && is_copied(status);
    // An application that is not ready can hand over too, if its data is being copied. Its stop
    // puts a busy file at rest.
    if (keeps_up || copy.busy) && is_primary_up(status, data) {
        return Ok(Plan {
            decision: DataDecision::HandOver {
                epoch: epoch(data.epoch),
                member: name(member)?,
            },
            consequence: format!(
                "{primary} stops, and {member} starts once it has the last writes. {}",
                lacking_objects(status).map_or_else(
                    || "Nothing is lost.".to_owned(),
                    |lack| format!("But {lack}.")
                )
            ),
            primary,
        });
    }
    replacement(data, Some(copy))
}

/// Whether `promote` would lose writes or refuse, although the ready primary needs no decision to
/// give `member` a current copy. Its last attempt to copy has failed, as after a restart of the
/// primary's pods, or its first copy is under way, or it is a former primary that rejoins by itself.
pub(super) fn may_soon_hand_over(
    spec: &FederatedWorkloadSpec,
    status: &FederatedWorkloadStatus,
    member: &str,
) -> bool {
    let catches_up = living_copy(status, member).is_ok_and(|copy| match copy.state {
        CopyState::Current | CopyState::Pending => true,
        CopyState::Diverged => rejoins_by_itself(spec),
        CopyState::Behind | CopyState::Lost => false,
    });
    catches_up && awaits_handover(status, member)
}

fn rejoins_by_itself(spec: &FederatedWorkloadSpec) -> bool {
    let rules = serde_json::to_value(&spec.data).and_then(serde_json::from_value::<DataRules>);
    rules.is_ok_and(|rules| rules.rejoins())
}

/// Whether only the copy in `member` keeps the ready primary from a handover. A copy may pass
/// through any state while it rejoins.
pub(super) fn awaits_handover(status: &FederatedWorkloadStatus, member: &str) -> bool {
    let mut conditions = status.conditions.iter();
    let awaits_owner = conditions.any(|row| row.reason == WRITES_SET_ASIDE)
        && living_copy(status, member).is_ok_and(|copy| copy.state == CopyState::Diverged);
    data(status).is_ok_and(|data| data.primary != member && is_primary_ready(status, data))
        && status.excluded.iter().all(|row| row.member != member)
        && !awaits_owner
        && !promote(status, member).is_ok_and(|plan| plan.is_handover())
}

/// Whether a planned move is under way that may end in `member`.
pub(super) fn is_moving(status: &FederatedWorkloadStatus, member: &str) -> bool {
    is_handing_over(status) || is_starting(status, member)
}

/// Whether the primary has left its member without a fault. `promote` would give up the last
/// writes, which are on their way to the successor.
fn is_handing_over(status: &FederatedWorkloadStatus) -> bool {
    let is_planned = status
        .conditions
        .iter()
        .any(|row| row.type_ == PROGRESSING && row.reason == "Moving");
    let has_left = status
        .placements
        .iter()
        .all(|row| row.state == PlacementState::Removing);
    status.data.is_some() && is_planned && has_left
}

/// Whether `member` is the primary, and may only need time to start. `promote` would accept its
/// volumes before they are restored.
pub(super) fn is_starting(status: &FederatedWorkloadStatus, member: &str) -> bool {
    let starting = [PlacementState::Pending, PlacementState::Applied];
    data(status).is_ok_and(|data| data.primary == member)
        && status
            .placements
            .iter()
            .any(|row| row.member == member && starting.contains(&row.state))
        && status.conditions.iter().all(|row| row.reason != DATA_LOST)
}

/// Whether a primary that was starting needs no promotion any more: it is ready, or the deletion
/// that waited for it has gone on.
pub(super) fn has_started(status: &FederatedWorkloadStatus, member: &str) -> bool {
    let has_left = status
        .placements
        .iter()
        .all(|row| row.state == PlacementState::Removing);
    is_ready_in(status, member) || has_left && (status.data.is_none() || is_being_deleted(status))
}

pub(super) fn is_ready_in(status: &FederatedWorkloadStatus, member: &str) -> bool {
    data(status).is_ok_and(|data| data.primary == member && is_primary_ready(status, data))
}

/// Chooses the newest copy that can take over.
pub(super) fn accept_loss(status: &FederatedWorkloadStatus) -> Result<Plan, String> {
    let data = data(status)?;
    let mut placed = status.conditions.iter().filter(|row| row.type_ == PLACED);
    let by_message = || placed.any(|row| cause_in(&row.message) == Cause::LossNotAccepted);
    if !data.awaits_accept_loss.unwrap_or_else(by_message) {
        return Err(
            "it does not wait for a loss to be accepted: see its condition Placed".to_owned(),
        );
    }
    let can_start = |copy: &&CopyStatus| {
        matches!(copy.state, CopyState::Current | CopyState::Behind)
            && status.excluded.iter().all(|row| row.member != copy.member)
    };
    let copies = data.copies.iter().filter(can_start);
    replacement(data, copies.max_by_key(|copy| &copy.as_of))
}

/// The plan that starts `copy` in place of the primary, or an empty member if there is no copy.
fn replacement(data: &DataStatus, copy: Option<&CopyStatus>) -> Result<Plan, String> {
    let primary = clean(&data.primary);
    let as_of = copy.and_then(|copy| copy.as_of.as_ref());
    let starts = copy.map_or_else(
        || "No member reports a copy that can start".to_owned(),
        |copy| format!("The copy in {} replaces the primary", clean(&copy.member)),
    );
    let lost = match (as_of, copy) {
        (Some(time), _) => format!("the writes after {} in {primary}", time.0),
        (None, Some(_)) => format!("all writes in {primary} since the two diverged"),
        (None, None) => format!("all data in {primary}"),
    };
    let mut lines = vec![format!("{starts}: {lost} may be lost.")];
    for newer in data
        .copies
        .iter()
        .filter(|other| other.as_of.as_ref() > as_of)
    {
        let time = newer.as_of.as_ref().map_or_default(|time| time.0);
        lines.push(format!(
            "{} has a newer copy, of {time}, which it keeps until you resync it.",
            clean(&newer.member)
        ));
    }
    Ok(Plan {
        decision: DataDecision::Promote {
            epoch: epoch(data.epoch),
            member: copy.map(|copy| name(&copy.member)).transpose()?,
            // The time of one copy varies by milliseconds from report to report, and the status has
            // whole seconds.
            after_ms: as_of.map(|time| (time.0.as_millisecond() - 1_000).max(0).cast_unsigned()),
        },
        consequence: lines.join("\n"),
        primary,
    })
}

/// Chooses the newest older copy of at most `time` in the primary, or in a follower that can take
/// over. The files of a copy with the reason `Replaced` belong to another history, so only its
/// exact time chooses it.
pub(super) fn rewind(status: &FederatedWorkloadStatus, time: Timestamp) -> Result<Plan, String> {
    let data = data(status)?;
    // A primary that runs is not stopped for a follower that lacks something, such as its claim.
    let is_unready = |member: &str| {
        let mut standbys = status.standbys.iter();
        is_primary_ready(status, data)
            && standbys.any(|row| row.member == member && row.state != PlacementState::Ready)
    };
    let can_start = |copy: &&CopyStatus| {
        matches!(copy.state, CopyState::Current | CopyState::Behind)
            && !is_unready(&copy.member)
            && status.excluded.iter().all(|row| row.member != copy.member)
    };
    let followers = data.copies.iter().filter(can_start);
    let own = data
        .older
        .iter()
        .filter(|_| is_primary_up(status, data))
        .map(|older| (&data.primary, older));
    let (member, older) = own
        .chain(followers.flat_map(|copy| copy.older.iter().map(|older| (&copy.member, older))))
        .filter(|(_, older)| older.as_of.0 == time || older.as_of.0 < time && older.reason != "Replaced")
        .max_by_key(|(_, older)| &older.as_of)
        .ok_or_else(|| {
            format!(
                "no member that can start it has an older copy of {time} or before: see `kubectl hanse copies WORKLOAD`"
            )
        })?;
    let primary = clean(&data.primary);
    Ok(Plan {
        decision: DataDecision::Rewind {
            epoch: epoch(data.epoch),
            member: name(member)?,
            as_of: older.as_of.0.as_second().cast_unsigned(),
        },
        consequence: format!(
            "{primary} stops, and {} starts with its copy of {}, which has {} files. The application loses all later writes; {primary} keeps them.",
            clean(member),
            older.as_of.0,
            older.files
        ),
        primary,
    })
}

pub(super) fn resync(status: &FederatedWorkloadStatus, member: &str) -> Result<Plan, String> {
    let (data, copy) = (data(status)?, living_copy(status, member)?);
    let primary = clean(&data.primary);
    if !is_primary_ready(status, data) && !commits_wait(status) {
        return Err(format!(
            "its primary in {primary} is not ready, so {member} may have the last good copy: wait, or start that copy with `kubectl hanse promote WORKLOAD {member}`"
        ));
    }
    let kind = match copy.state {
        CopyState::Diverged => "The diverged data",
        _ => "The copy",
    };
    let saved = if copy.older.iter().any(|older| older.reason == "Replaced") {
        " Its older copies of the kind Replaced are deleted too."
    } else {
        ""
    };
    // A database's follower is removed and placed anew, and an excluded member gets no new
    // follower.
    let exclusion = status.excluded.iter().find(|row| row.member == member);
    let replacement = match exclusion.filter(|_| data.consistency == "Transactional") {
        Some(exclusion) => format!(
            ". {member} gets no new copy while it cannot host the workload: {}",
            clean(&exclusion.message)
        ),
        None => format!(", and replaced by the data in {primary}"),
    };
    Ok(Plan {
        decision: DataDecision::Resync {
            epoch: epoch(copy.epoch),
            member: name(member)?,
        },
        consequence: format!("{kind} in {member} is deleted permanently{replacement}.{saved}"),
        primary,
    })
}

impl Plan {
    pub(super) fn is_handover(&self) -> bool {
        matches!(self.decision, DataDecision::HandOver { .. })
    }

    /// Why the rewind is no longer possible according to a later `status`: a new copy has pushed
    /// the chosen copy out of the list.
    pub(super) fn missed_copy(&self, status: &FederatedWorkloadStatus) -> Option<String> {
        let DataDecision::Rewind { member, as_of, .. } = &self.decision else {
            return None;
        };
        let data = status.data.as_ref()?;
        let listed = if data.primary == member.as_str() {
            &data.older
        } else {
            let mut copies = data.copies.iter();
            &copies.find(|copy| copy.member == member.as_str())?.older
        };
        let is_chosen = |older: &OlderCopy| older.as_of.0.as_second() == as_of.cast_signed();
        (!listed.iter().any(is_chosen)).then(|| {
            format!("{member} no longer lists that copy: choose another from `kubectl hanse copies WORKLOAD`")
        })
    }

    /// Why the chosen member will not start, once `status` shows a later epoch with another
    /// primary.
    pub(super) fn lapse(&self, status: &FederatedWorkloadStatus) -> Option<String> {
        let (decided, member) = match &self.decision {
            DataDecision::HandOver { epoch, member }
            | DataDecision::Rewind { epoch, member, .. } => (epoch, member),
            DataDecision::Promote { epoch, member, .. } => (epoch, member.as_ref()?),
            _ => return None,
        };
        let data = status.data.as_ref()?;
        (epoch(data.epoch) > *decided && data.primary != member.as_str()).then(|| {
            format!(
                "{member} did not take over, and the primary is in {}: run the command again once the copy in {member} is Current",
                clean(&data.primary)
            )
        })
    }

    /// The result in words, once `status` shows it.
    pub(super) fn result(&self, status: &FederatedWorkloadStatus) -> Option<String> {
        let data = status.data.as_ref()?;
        let chosen = match &self.decision {
            DataDecision::Resync {
                epoch: before,
                member,
            } => {
                // The status may list the member as a follower just before the planner drops it.
                let mut copies = data.copies.iter();
                let copy = copies.find(|copy| copy.member == member.as_str());
                let is_done = copy.is_none_or(|copy| epoch(copy.epoch) > *before);
                return is_done.then(|| {
                    format!(
                        "{member} gives up its data, and follows {} unless other members have enough copies",
                        self.primary
                    )
                });
            }
            // A primary that rewinds in place is ready before and after.
            DataDecision::Rewind { epoch: before, .. } if epoch(data.epoch) <= *before => {
                return None;
            }
            // With a quorum, a move has ended only once a follower acknowledges commits.
            DataDecision::HandOver { .. } if commits_wait(status) => return None,
            DataDecision::HandOver { member, .. } | DataDecision::Rewind { member, .. } => {
                Some(member)
            }
            DataDecision::Promote { member, .. } => member.as_ref(),
            _ => None,
        };
        let has_started = match chosen {
            Some(member) => data.primary == member.as_str(),
            None => data.primary != self.primary,
        };
        let mut placements = status.placements.iter();
        let row = placements.find(|row| has_started && row.member == data.primary)?;
        let primary = clean(&data.primary);
        match row.state {
            PlacementState::Ready => Some(format!("the primary is ready in {primary}")),
            // A deletion that has waited for this move goes on as soon as the primary is ready.
            PlacementState::Removing if is_being_deleted(status) => Some(format!(
                "the data is in {primary}, and the deletion goes on: {}",
                clean(&row.message)
            )),
            _ => None,
        }
    }
}
