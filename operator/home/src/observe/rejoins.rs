//! `data.rejoin: Automatic`: proposes the resync that a user would otherwise ask for. Each cluster
//! of the owner does so, and the ledger accepts the first proposal for the epoch of a copy. It also
//! proposes the return of an application to its source.

use std::{collections::BTreeMap, time::Duration};

use hanse_core::{
    command::{Command, Scheduling},
    data::DataDecision,
    id::{Epoch, MemberName, WorkloadKey},
    slice::{OwnedWorkload, Slice},
    state::Outcome,
};
use hanse_operator_member::uplink::Uplink;
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

/// The time between two looks at all workloads, and the wait after a first rejection: a returned
/// primary needs seconds to stop.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// The longest wait after a rejection. Each proposal is an entry of the ledger.
const MAX_WAIT: Duration = Duration::from_mins(10);

/// Two reports of different moments can make a healthy database look diverged, and a source may
/// fail again. So such a finding has to last this long.
const REPORTED_FOR: Duration = Duration::from_secs(30);

const DECIDED_WITHIN: Duration = Duration::from_secs(20);

/// The copy in one member, in one role.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DueCopy {
    workload: WorkloadKey,
    member: MemberName,
    epoch: Epoch,
    cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    /// The ledger or the copy's mover says that it cannot continue.
    Diverged,
    /// Only a comparison of two reports says so.
    Inferred,
    /// It is the current copy of a source whose clients have not moved. The epoch is that of the
    /// data.
    Returns,
}

/// The last proposal for a copy, or the first look at it.
#[derive(Clone, Copy)]
struct Attempt {
    at: Instant,
    wait: Duration,
}

/// Proposes until it is dropped.
pub(super) async fn run(uplink: &Uplink) {
    let mut slices = uplink.slice();
    let mut attempts = BTreeMap::new();
    loop {
        let slice = slices.borrow_and_update().clone();
        let earlier = std::mem::take(&mut attempts);
        for copy in slice.as_deref().map_or_default(due_copies) {
            let attempt = match earlier.get(&copy).copied() {
                Some(last @ Attempt { at, wait }) if at.elapsed() < wait => last,
                None if copy.cause != Cause::Diverged => Attempt {
                    at: Instant::now(),
                    wait: REPORTED_FOR,
                },
                last => {
                    propose(uplink, &copy).await;
                    Attempt {
                        at: Instant::now(),
                        wait: last.map_or(LOOK_EVERY, |last| longer(last.wait)),
                    }
                }
            };
            attempts.insert(copy, attempt);
        }
        sleep(LOOK_EVERY).await;
        if attempts.is_empty() && slices.changed().await.is_err() {
            return;
        }
    }
}

/// The wait after a further rejection. It grows slowly: the slice does not show when a former
/// primary has stopped, and the workload lacks a follower from then until the next proposal.
fn longer(wait: Duration) -> Duration {
    (wait + wait / 6).min(MAX_WAIT)
}

fn due_copies(slice: &Slice) -> Vec<DueCopy> {
    let mut copies = Vec::new();
    let workloads = slice.workloads.iter();
    for (key, owned) in workloads.filter(|(_, owned)| owned.lineage.is_some() && !owned.removed) {
        let is_recorded = |member| {
            owned
                .lineage
                .as_ref()
                .is_some_and(|lineage| lineage.diverged.contains(member))
        };
        let has_log = owned
            .spec
            .driver()
            .is_some_and(|driver| driver.probe.position.is_some());
        copies.extend(owned.due_rejoins().map(|(member, epoch)| DueCopy {
            workload: key.clone(),
            member: member.clone(),
            epoch,
            cause: if has_log && !is_recorded(member) {
                Cause::Inferred
            } else {
                Cause::Diverged
            },
        }));
        copies.extend(due_return(slice, key, owned));
    }
    copies
}

fn due_return(slice: &Slice, key: &WorkloadKey, owned: &OwnedWorkload) -> Option<DueCopy> {
    let (member, lineage) = (owned.due_return()?, owned.lineage.as_ref()?);
    let epoch = lineage.epoch_under(slice.members.get(&lineage.source)?.lease.epoch());
    let is_open = slice.members.get(member)?.attributes.scheduling == Scheduling::default();
    is_open.then(|| DueCopy {
        workload: key.clone(),
        member: member.clone(),
        epoch,
        cause: Cause::Returns,
    })
}

async fn propose(uplink: &Uplink, copy: &DueCopy) {
    if !uplink.standing().borrow().attached {
        return;
    }
    let DueCopy {
        workload,
        member,
        epoch,
        cause,
    } = copy;
    let command = Command::DecideData {
        workload: workload.clone(),
        decision: match cause {
            Cause::Returns => DataDecision::HandOver {
                epoch: *epoch,
                member: member.clone(),
            },
            Cause::Diverged | Cause::Inferred => DataDecision::Rejoin {
                epoch: *epoch,
                member: member.clone(),
            },
        },
    };
    match timeout(DECIDED_WITHIN, uplink.propose(command)).await {
        Ok(Ok(Outcome::Accepted { .. })) if *cause == Cause::Returns => {
            info!(%workload, %member, "an application returns to its source");
        }
        Ok(Ok(Outcome::Accepted { .. })) => info!(%workload, %member, "a copy rejoins"),
        Ok(Ok(Outcome::Rejected { rejection })) => {
            info!(%workload, %member, %rejection, "a copy cannot rejoin yet");
        }
        Ok(Err(_)) | Err(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the proposals after the first, while the ledger rejects each proposal.
    fn proposals() -> impl Iterator<Item = Duration> {
        let waits = std::iter::successors(Some(LOOK_EVERY), |wait| Some(longer(*wait)));
        waits.scan(Duration::ZERO, |elapsed, wait| {
            *elapsed += wait;
            Some(*elapsed)
        })
    }

    #[test]
    fn a_rejoin_follows_soon_after_a_slow_stop() {
        for stopped in (1..=600).map(Duration::from_secs) {
            let accepted = proposals().find(|time| *time >= stopped).unwrap();
            assert!(
                accepted <= stopped + stopped / 5 + LOOK_EVERY,
                "stopped after {stopped:?}, proposed after {accepted:?}"
            );
        }
    }

    #[test]
    fn a_lasting_rejection_costs_few_entries_of_the_ledger() {
        let within = |limit| proposals().take_while(|time| *time <= limit).count();
        let first_hour = within(Duration::from_hours(1));
        assert!(first_hour <= 40, "{first_hour}");
        assert!(within(Duration::from_hours(2)) - first_hour <= 7);
    }
}
