//! An owner's requests about a rollout, its restarts of pods, its drills and its pins.

use super::{Rejection, Rollout, State, Workload, drills, rows::at_revision};
use crate::{
    id::{Epoch, MemberName, WorkloadKey},
    rollout::{Phase, PodRestart, Progress, Steering, Upgrade, Verdict},
    workload::Manifest,
};

/// The longest name of a pod.
const MAX_POD_NAME: usize = 253;

const STALE: &str = "the rollout has gone on since this request was made: see `kubectl hanse rollout status WORKLOAD`, and ask again";
const NOT_UNDER_WAY: &str = "no rollout is under way";

impl State {
    pub(crate) fn steer(
        &mut self,
        index: u64,
        key: &WorkloadKey,
        request: Steering,
    ) -> Result<(), Rejection> {
        // Only these two requests apply to a deleted workload.
        if let Steering::ReleaseCopies { removal } = request {
            self.release_copies(index, key, removal);
            return Ok(());
        }
        if request == Steering::Restore {
            self.revive(index, key)?;
        }
        // A rejected request changes nothing, so the rules work on a copy of the row.
        let row = self.workloads.get(key).filter(|row| !row.removed).cloned();
        let mut row = row.ok_or_else(|| Rejection::NotFound {
            what: format!("workload '{key}'"),
        })?;
        let now = Epoch(index);
        match request {
            Steering::Pause { attempt } => pause(under_way(&mut row, attempt)?),
            Steering::Promote { attempt, stage } => promote(under_way(&mut row, attempt)?, stage)?,
            Steering::PromoteFully { attempt } => {
                unsettled(&mut row, attempt)?;
                row.settle();
            }
            Steering::Retry { attempt } => {
                let newest = row.newest().clone();
                let progress = unsettled(&mut row, attempt)?;
                *progress = progress.again(&newest, now);
                row.failed.clear();
            }
            Steering::Undo { attempt, revision } => {
                let revision = undo_target(current(&mut row, attempt)?, revision)?;
                undo(&mut row, key, revision, now)?;
            }
            Steering::Restart => {
                self.check_operators(key, "a restart")?;
                if !row.spec.manifests.iter().any(Manifest::rolls_pods) {
                    return Err(Rejection::invalid(
                        "the workload has no Deployment, StatefulSet or DaemonSet: name a pod",
                    ));
                }
                row.restarts.get_or_insert_default().all = Some(now);
            }
            Steering::RestartPod { member, pod } => {
                self.check_pod(key, &member, &pod)?;
                row.restarts.get_or_insert_default().pod = Some(PodRestart {
                    epoch: now,
                    member,
                    name: pod,
                });
            }
            Steering::Drill { member, seconds } => {
                row.drill = Some(self.drill(key, &row, member, seconds)?.into());
            }
            Steering::JudgeRehearsal {
                member,
                seconds,
                verdict,
            } => {
                drills::note_rehearsal(&mut row, self.rehearsal(member, seconds, &verdict)?);
            }
            Steering::BeginUpgrade { member, revision } => {
                self.begin_upgrade(&mut row, member, revision);
            }
            Steering::EndUpgrade { revision } => {
                row.records
                    .get_or_insert_default()
                    .upgrade
                    .take_if(|upgrade| upgrade.revision == revision);
            }
            Steering::ConfirmTakeover { takeovers } => {
                row.records.get_or_insert_default().takeovers = takeovers;
            }
            Steering::NoteCapture { watermark } => {
                watermark.check().map_err(Rejection::invalid)?;
                row.records.get_or_insert_default().watermark = Some(watermark.into());
            }
            Steering::Restore => {
                self.check_restore(&row)?;
                row.records.get_or_insert_default().restore = Some(now);
            }
            Steering::ConfirmRestore { asked, watermark } => {
                watermark.check().map_err(Rejection::invalid)?;
                let records = row.records.get_or_insert_default();
                if records
                    .restore
                    .take_if(|restore| *restore == asked)
                    .is_some()
                {
                    records.watermark = Some(watermark.into());
                }
            }
            Steering::ReleaseCopies { .. } => {}
            Steering::Pin => return self.pin(index, key, true),
            Steering::Unpin => return self.pin(index, key, false),
            Steering::DeclareOff { lost } => return self.declare_off(index, key, lost),
            Steering::JudgeDrill { member, verdict } => {
                drills::judge(&mut row, &member, verdict, self.level)?;
            }
        }
        self.workloads.insert(key.clone(), row);
        self.advance_rollout(key);
        Ok(())
    }

    fn begin_upgrade(&self, row: &mut Workload, member: MemberName, revision: u32) {
        let records = row.records.get_or_insert_default();
        let since = records.upgrade.as_ref().map_or_else(
            || (self.time_ms / 1_000).cast_signed(),
            |earlier| earlier.since,
        );
        records.upgrade = Some(Upgrade {
            member,
            revision,
            since,
        });
    }

    fn check_pod(
        &self,
        key: &WorkloadKey,
        member: &MemberName,
        pod: &str,
    ) -> Result<(), Rejection> {
        self.check_operators(key, "a restart")?;
        if pod.is_empty() || pod.len() > MAX_POD_NAME {
            return Err(Rejection::invalid(
                "the name of a pod has 1 to 253 characters",
            ));
        }
        if self.placements.get(key, member).is_none() && self.prepared.get(key, member).is_none() {
            return Err(Rejection::invalid(format!(
                "'{member}' is no host of the workload: see `kubectl hanse pods WORKLOAD`"
            )));
        }
        Ok(())
    }
}

/// The rollout that a request is about.
fn current(row: &mut Workload, attempt: Epoch) -> Result<&mut Rollout, Rejection> {
    let rollout = row.rollout.as_deref_mut().ok_or_else(|| {
        Rejection::invalid("the workload has no `spec.rollout`, so no earlier revision is kept: apply the earlier file")
    })?;
    if rollout.progress.attempt != attempt {
        return Err(Rejection::invalid(STALE));
    }
    Ok(rollout)
}

fn unsettled(row: &mut Workload, attempt: Epoch) -> Result<&mut Progress, Rejection> {
    let progress = &mut current(row, attempt)?.progress;
    if progress.phase == Phase::Settled {
        return Err(Rejection::invalid(NOT_UNDER_WAY));
    }
    Ok(progress)
}

fn under_way(row: &mut Workload, attempt: Epoch) -> Result<&mut Progress, Rejection> {
    let progress = unsettled(row, attempt)?;
    if progress.phase == Phase::RolledBack {
        return Err(Rejection::invalid(
            "the revision was rolled back: `kubectl hanse rollout retry WORKLOAD` begins again",
        ));
    }
    Ok(progress)
}

fn pause(progress: &mut Progress) {
    progress.phase = Phase::Paused;
}

/// `stage` counts from 1.
fn promote(progress: &mut Progress, stage: u32) -> Result<(), Rejection> {
    if stage != progress.stage + 1 {
        return Err(Rejection::invalid(STALE));
    }
    for host in progress.hosts.values_mut() {
        match host.verdict {
            Some(Verdict::Failed(_) | Verdict::Inconclusive(_)) => host.is_excused = true,
            None if progress.phase == Phase::RollingOut => host.verdict = Some(Verdict::Passed),
            Some(Verdict::Passed) | None => {}
        }
    }
    if progress.phase == Phase::AwaitingApproval {
        progress.approved = stage;
    }
    progress.phase = Phase::RollingOut;
    progress.message.clear();
    progress.halted_by = None;
    Ok(())
}

fn undo_target(rollout: &Rollout, asked: Option<u32>) -> Result<u32, Rejection> {
    let Rollout { newest, progress } = rollout;
    let mut kept = newest.earlier_revisions();
    let found = kept.find(|revision| match asked {
        Some(asked) => *revision == asked,
        None if progress.is_under_way() => *revision == progress.stable,
        None => *revision < progress.stable,
    });
    found.ok_or_else(|| Rejection::NotFound {
        what: "earlier revision: see `kubectl hanse rollout history WORKLOAD`".to_owned(),
    })
}

fn undo(row: &mut Workload, key: &WorkloadKey, revision: u32, now: Epoch) -> Result<(), Rejection> {
    let spec = at_revision(row.newest(), revision);
    let spec =
        spec.ok_or_else(|| Rejection::invalid(format!("revision {revision} is incomplete")))?;
    spec.check(&key.namespace).map_err(|error| {
        Rejection::invalid(format!(
            "revision {revision} does not fit the workload's other fields: {error}; apply its file instead"
        ))
    })?;
    row.longest_grace = row.longest_grace.max(spec.grace_seconds());
    row.spec = spec;
    if let Some(progress) = row.progress_mut() {
        *progress = Progress::new(revision, now, Phase::RolledBack);
        "undone by its owner".clone_into(&mut progress.message);
    }
    Ok(())
}
