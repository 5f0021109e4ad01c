//! A slice that is kept up to date by what changed is the slice of the newest state.

use std::sync::Arc;

use proptest::prelude::*;

use super::{
    properties::{POOL, step},
    *,
};
use crate::{
    capacity::Capacities,
    checkpoint::Assignments,
    schedule::{Observations, Planner, SoftState},
    slice::{
        Concerned, Known, PlacementPhase, PlacementReport, Slice, SliceUpdate, Slices, Standing,
    },
    suspicion::Suspects,
};

/// A change to the leader's soft state that accompanies a ledger entry.
#[derive(Debug, Clone, Copy)]
struct Soft {
    kind: u8,
    host: usize,
    pool: bool,
    ready: u32,
    /// Whether the leader looks before more happens.
    is_seen: bool,
    /// The member that is told then; the others wait. After the last member, all.
    follower: usize,
}

fn soft() -> impl Strategy<Value = Soft> {
    let what = (0_u8..7, 0_usize..4, any::<bool>(), 0_u32..4);
    (what, any::<bool>(), 0_usize..5).prop_map(|((kind, host, pool, ready), is_seen, follower)| {
        Soft {
            kind,
            host,
            pool,
            ready,
            is_seen,
            follower,
        }
    })
}

impl Soft {
    fn happen(self, state: &State, planner: &mut Planner, standing: &mut Standing) {
        let host = member(MEMBERS[self.host].0);
        let key = workload(if self.pool { POOL } else { WEB });
        match self.kind {
            0 => {
                let report = report(Epoch(self.ready.into()), Generation(1), self.ready);
                standing.reports.insert(key, host, report);
            }
            1 => drop(standing.reports.remove_all_at(&host)),
            2 => {
                standing.suspects = Suspects {
                    covered: self.pool.then(|| host.clone()).into_iter().collect(),
                    silent: [host].into(),
                }
            }
            3 if self.pool => drop(standing.control_planes_down.insert(host)),
            4 if self.pool => drop(standing.silent_voters.insert(FOUNDER_NODE)),
            3 => {
                standing.suspects = Suspects::default();
                standing.control_planes_down.clear();
                standing.silent_voters.clear();
            }
            5 => standing.stands_by(&host, self.pool),
            _ => {
                let (observations, capacities) = (Observations::default(), Capacities::new());
                let soft = SoftState {
                    silent: &standing.suspects.silent,
                    ..SoftState::of_all_heard(&observations, &capacities)
                };
                planner.plan(state, soft);
                standing.diagnoses = planner.diagnoses().clone();
                standing.findings = planner.findings().clone();
            }
        }
    }
}

fn report(epoch: Epoch, generation: Generation, ready: u32) -> Arc<PlacementReport> {
    let report = PlacementReport {
        ready,
        ..PlacementReport::new(epoch, generation, PlacementPhase::Applied)
    };
    report.into()
}

/// The slice without its height and without the news of other members. A change that does not
/// concern the member leaves this part equal.
fn quiet(slice: &Slice, name: &MemberName) -> Slice {
    let own = slice.members.get(name).cloned();
    let mut slice = slice.clone();
    (slice.federation.index, slice.federation.head) = (0, Digest([0; 32]));
    slice.members = own.map(|row| (name.clone(), row)).into_iter().collect();
    let heard = slice.heard.get(name).map(|it| (name.clone(), *it));
    slice.heard = heard.into_iter().collect();
    slice
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn what_changed_makes_the_newest_slice_of_any_older_one(
        steps in prop::collection::vec((step(), soft()), 1..50),
    ) {
        let mut ledger = Ledger::of(4);
        let (mut planner, mut standing) = (Planner::default(), Standing::default());
        let mut assignments = Assignments::default();
        let mut slices = Slices::new(member("one"), 1);
        let mut received = MEMBERS.map(|(name, ..)| (member(name), None));
        for (step, soft) in steps {
            let (issuer, command) = step.command(&ledger);
            ledger.ask(issuer, &command);
            soft.happen(&ledger.state, &mut planner, &mut standing);
            let state = Arc::new(ledger.state.clone());
            prop_assert_eq!(assignments.of(&state), Assignments::default().of(&state));
            if !soft.is_seen {
                continue;
            }
            let (before, standing) = (slices.clone(), Arc::new(standing.clone()));
            let concerned = slices.advance(state.clone(), standing.clone());
            let mut anew = Slices::new(member("one"), 1);
            anew.advance(state, standing);
            for (number, (name, received)) in received.iter_mut().enumerate() {
                let slice = slices.of(name);
                prop_assert_eq!(&slice, &anew.of(name));
                let [was, is] = [before.of(name), slice.clone()].map(|it| it.map(|it| quiet(&it, name)));
                let is_concerned = match &concerned {
                    Concerned::Everyone => true,
                    Concerned::Members(names) => names.contains(name),
                };
                let is_member = was.is_some() || is.is_some();
                prop_assert!(!is_member || is_concerned == (was != is), "{}", name);
                if number == soft.follower || soft.follower == MEMBERS.len() {
                    let now = follow(received.as_ref(), &slices, name, soft.pool);
                    prop_assert_eq!(&now, &slices.of(name));
                    *received = now.map(|now| (now, slices.number()));
                }
            }
            // Some hear of these too late.
            if soft.ready == 3 {
                slices.begin_round();
            }
        }
    }
}

/// A member's slice after the update to the newest slice. A revoked member gets no update.
fn follow(
    received: Option<&(Slice, u64)>,
    slices: &Slices,
    name: &MemberName,
    attaches: bool,
) -> Option<Slice> {
    let newest = slices.of(name)?;
    let has = received.map(|(slice, _)| slice);
    let sent = match received {
        Some((has, number)) if !attaches => slices.difference((has, *number), &newest),
        _ => {
            let known = has.map_or_default(Known::of);
            let known = serde_json::to_vec(&known).unwrap();
            slices.whole(newest.clone(), &serde_json::from_slice(&known).unwrap())
        }
    };
    if sent.is_empty() {
        return has.cloned();
    }
    Slice::update(has, SliceUpdate::read(&sent.concat(), 1_000_000).unwrap())
}

#[test]
fn a_specification_is_not_sent_again_when_something_else_changes() {
    let mut ledger = Ledger::of(2);
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["one"]);
    let before = ledger.slice("one").unwrap();
    ledger.place(&["one", "two"]);
    let after = ledger.slice("one").unwrap();
    let slices = ledger.slices();
    let difference = slices.difference((&before, 0), &after);
    let whole = slices.whole(after, &Known::of(&before));
    for sent in [difference, whole] {
        let update = SliceUpdate::read(&sent.concat(), 1_000_000).unwrap();
        let sent = serde_json::to_string(&update).unwrap();
        assert!(sent.contains(WEB), "{sent}");
        assert!(!sent.contains("manifests"), "{sent}");
        assert_eq!(Slice::update(None, update), None);
    }
}

#[test]
fn what_a_new_leader_has_not_heard_yet_is_as_it_was() {
    let mut ledger = Ledger::of(2);
    ledger.put(spec(Mode::Divided, 1));
    let epoch = Epoch(ledger.place(&["one", "two"]));
    let generation = ledger.generation(WEB);
    let report = |ready| report(epoch, generation, ready);
    let mut standing = Standing::default();
    for (host, ready) in [("one", 1), ("two", 2)] {
        standing
            .reports
            .insert(workload(WEB), member(host), report(ready));
    }
    let (mut planner, state) = (Planner::default(), &ledger.state);
    let (observations, capacities) = (Observations::default(), Capacities::new());
    planner.plan(state, SoftState::of_all_heard(&observations, &capacities));
    standing.diagnoses = planner.diagnoses().clone();
    standing.findings = planner.findings().clone();
    let tell = |state: &State, standing: &Standing| {
        let mut slices = Slices::new(member("one"), 1);
        slices.advance(Arc::new(state.clone()), Arc::new(standing.clone()));
        slices.of(&member("one")).unwrap()
    };
    let ready = |slice: &Slice| {
        let hosts = slice.workloads[&workload(WEB)].hosts.values();
        let ready = hosts.map(|host| host.report.as_ref().map(|it| it.ready));
        ready.collect::<Vec<_>>()
    };
    let before = tell(state, &standing);
    assert_eq!(ready(&before), [Some(1), Some(2)]);

    let first = tell(state, &Standing::default()).keep_known(&before);
    assert_eq!(ready(&first), [Some(1), Some(2)]);
    let findings = |slice: &Slice| {
        let row = slice.workloads[&workload(WEB)].clone();
        slice.findings_of(&row).cloned()
    };
    assert!(findings(&before).is_some());
    assert_eq!(findings(&first), findings(&before));

    // A report takes the place of what was known, and so does a plan.
    let mut heard = Standing::default();
    heard
        .reports
        .insert(workload(WEB), member("two"), report(0));
    heard.diagnoses.clone_from(&standing.diagnoses);
    let next = tell(state, &heard).keep_known(&first);
    assert_eq!(ready(&next), [Some(1), Some(0)]);
    assert_eq!(findings(&next), None);

    // A host's report from before its lease ended is not used, even after the host returns.
    ledger.expire(&["two"]);
    let lost = tell(&ledger.state, &Standing::default()).keep_known(&first);
    assert_eq!(ready(&lost), [Some(1), None]);
    ledger.renew(&["two"]);
    let back = tell(&ledger.state, &Standing::default()).keep_known(&lost);
    assert_eq!(ready(&back), [Some(1), None]);
}
