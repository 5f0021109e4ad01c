use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::{
    command::{Command, SignedCommand},
    id::{FederationId, Generation, PrivateKey, PublicKey, WorkloadKey},
    reason::Reason,
    state::{Member, Placement, Workload},
    workload::{Mode, PlacementRules, Share, WorkloadSpec},
};

const LEASE: Duration = Duration::from_secs(5);

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn name() -> MemberName {
    "eu-1".parse().unwrap()
}

fn state(lease: Lease) -> State {
    let member = Member {
        lease,
        generation: Generation(0),
        ..Member::fixture("acme", PublicKey([0; 32]))
    };
    State {
        members: [(name(), member)].into_iter().collect(),
        ..State::default()
    }
}

fn held(epoch: u64) -> Lease {
    Lease::Held {
        epoch: Epoch(epoch),
    }
}

fn leading(lease: Lease) -> Lessor {
    let mut lessor = Lessor::default();
    lessor.lead(seconds(100), &state(lease), None);
    lessor
}

#[test]
fn a_new_leader_gives_everyone_a_whole_lease_and_the_election() {
    let mut lessor = leading(held(3));
    let over = seconds(100) + LEASE + ACKNOWLEDGES_FOR;
    let early = over.saturating_sub(Duration::from_nanos(1));
    assert_eq!(lessor.due(early), BTreeSet::new());
    assert_eq!(lessor.due(over), BTreeSet::from([(name(), Epoch(3))]));
}

#[test]
fn a_member_gets_time_to_replace_its_relay_only_if_the_relay_is_silent_too() {
    let relay: MemberName = "eu-2".parse().unwrap();
    let suspected_after = |relay_lives: bool| {
        let mut lessor = leading(held(3));
        lessor.awake(seconds(101));
        lessor.heard(&name(), held(3), Role::Active, seconds(101));
        lessor.relayed(&name(), &relay, seconds(101));
        (0..5_000).step_by(100).find(|millis| {
            let now = seconds(101) + Duration::from_millis(*millis);
            if relay_lives {
                lessor.relayed(&relay, &relay, now);
            }
            lessor.silent(now).contains(&name())
        })
    };
    let (alone, with_relay) = (suspected_after(true), suspected_after(false));
    assert!(alone.is_some_and(|millis| millis <= 1_500), "{alone:?}");
    assert_eq!(with_relay, alone.map(|millis| millis + 2_000));
}

#[test]
fn a_new_leader_suspects_who_led_before_and_gives_the_others_time_to_attach() {
    let mut state = state(held(3));
    let other: MemberName = "eu-2".parse().unwrap();
    let row = state.members[&name()].clone();
    state.members.insert(other, row);
    let mut lessor = Lessor::default();
    lessor.lead(seconds(100), &state, Some(predecessor(&name(), false)));
    assert_eq!(lessor.silent(seconds(100)), BTreeSet::from([name()]));
    assert_eq!(lessor.last_heard(&name()), Some(seconds(99)));
    // The previous leader sends heartbeats at once and regularly, so the suspicion ends.
    let heartbeat = Timings::default().heartbeat();
    for beat in 1..=10 {
        lessor.heard(
            &name(),
            held(3),
            Role::Active,
            seconds(100) + heartbeat * beat,
        );
        lessor.awake(seconds(100) + heartbeat * beat);
    }
    assert_eq!(lessor.last_heard(&name()), Some(seconds(105)));
    let silent = lessor.silent(seconds(105));
    assert_eq!(silent, BTreeSet::from(["eu-2".parse().unwrap()]));
}

/// Returns `name` as the previous leader.
fn predecessor(name: &MemberName, has_standby: bool) -> Predecessor<'_> {
    Predecessor {
        name,
        has_standby,
        heard: Some(seconds(99)),
    }
}

#[test]
fn who_led_before_is_no_longer_suspected_once_its_standby_is_heard() {
    let mut lessor = Lessor::default();
    let led = name();
    let led = Some(predecessor(&led, true));
    lessor.lead(seconds(100), &state(held(3)), led);
    assert_eq!(lessor.silent(seconds(100)), BTreeSet::from([name()]));
    assert!(lessor.is_early(seconds(100)));
    lessor.heard(&name(), held(3), Role::Standby, seconds(101));
    assert!(!lessor.is_early(seconds(101)));
    lessor.awake(seconds(101));
    assert_eq!(lessor.silent(seconds(101)), BTreeSet::new());
}

#[test]
fn a_term_is_early_until_all_who_may_be_well_are_heard_and_not_for_long() {
    let mut state = state(held(3));
    let names = ["eu-2", "eu-3"].map(|name| name.parse::<MemberName>().unwrap());
    for other in &names {
        let row = state.members[&name()].clone();
        state.members.insert(other.clone(), row);
    }
    let mut lessor = Lessor::default();
    assert!(!lessor.is_early(seconds(100)));
    lessor.lead(seconds(100), &state, Some(predecessor(&name(), false)));
    let within = Timings::default().acknowledged_within();
    assert!(lessor.is_early(seconds(100) + within * 9 / 10));
    assert!(!lessor.is_early(seconds(100) + within));
    lessor.heard(&names[0], held(3), Role::Active, seconds(101));
    assert!(lessor.is_early(seconds(101)));
    assert_eq!(lessor.unheard(), BTreeSet::from([names[1].clone()]));
    lessor.heard(&names[1], held(3), Role::Active, seconds(101));
    assert!(!lessor.is_early(seconds(101)));
}

#[test]
fn a_heartbeat_extends_a_lease_until_it_is_due_and_never_after() {
    let mut lessor = leading(held(3));
    assert_eq!(
        lessor.heard(&name(), held(3), Role::Active, seconds(106)),
        Some(Timings::default())
    );
    assert_eq!(lessor.due(seconds(110)), BTreeSet::new());
    assert_eq!(
        lessor.due(seconds(111)),
        BTreeSet::from([(name(), Epoch(3))])
    );
    assert_eq!(
        lessor.heard(&name(), held(3), Role::Active, seconds(111)),
        None
    );
}

#[test]
fn a_leader_that_stood_still_blames_nobody() {
    let mut lessor = leading(held(3));
    // After a pause, the leader calls `is_due` before it declares any member lost.
    assert!(!lessor.is_due(seconds(126)));
    assert_eq!(lessor.due(seconds(126)), BTreeSet::new());
    // If the leader is busy but its process is not paused, the lease of a silent member expires on
    // time.
    let mut busy = leading(held(3));
    for at in 0..28 {
        busy.awake(seconds(100) + Timings::default().look_every() * at);
    }
    assert!(busy.is_due(seconds(106)));
    // The pause counts once: the lease is extended by exactly the leader's delay.
    let look = Timings::default().look_every();
    let mut looks = (1..).map(|number| seconds(126) + look * number);
    let ends = looks.find(|now| lessor.is_due(*now)).unwrap();
    assert_eq!(ends + look, seconds(106 + 26));
}

#[test]
fn the_time_without_a_quorum_counts_towards_no_deadline() {
    let look = Timings::default().look_every();
    let mut lessor = leading(held(3));
    let outage = (seconds(101), seconds(161));
    let (mut now, mut suspected) = (seconds(100), None);
    while !lessor.is_due(now) {
        lessor.note_quorum(now, !(outage.0..outage.1).contains(&now));
        if now == seconds(102) {
            lessor.heard(&name(), held(3), Role::Active, now);
        }
        if lessor.silent(now).contains(&name()) {
            suspected.get_or_insert(now);
        }
        now += look;
    }
    assert_eq!(now, outage.1 + LEASE);
    assert!(suspected > Some(outage.1 + seconds(1)), "{suspected:?}");
    assert_eq!(lessor.last_heard(&name()), Some(seconds(102)));
}

#[test]
fn a_lost_member_that_is_heard_is_reported_once() {
    let lost = Lease::Lost {
        epoch: Epoch(9),
        fenced: false,
    };
    let mut lessor = leading(lost);
    assert_eq!(
        lessor.heard(&name(), lost, Role::Active, seconds(101)),
        None
    );
    assert_eq!(lessor.take_returned(), BTreeSet::from([(name(), Epoch(9))]));
    assert_eq!(lessor.take_returned(), BTreeSet::new());
}

#[test]
fn a_lost_member_is_fenced_after_its_own_lease_its_clock_and_its_stop() {
    let lessor = leading(Lease::Lost {
        epoch: Epoch(9),
        fenced: false,
    });
    let after = fence_after_loss(LEASE, Duration::ZERO);
    assert!(after > STOP_CALLS);
    assert_eq!(
        lessor.fence_due((seconds(100) + after).saturating_sub(Duration::from_nanos(1))),
        BTreeSet::new()
    );
    assert_eq!(
        lessor.fence_due(seconds(100) + after),
        BTreeSet::from([(name(), Epoch(9))])
    );
}

#[test]
fn shorter_timings_are_settled_once_no_longer_lease_can_run() {
    let mut state = state(held(3));
    state.timings_since = Epoch(4);
    state.longest_lease_ms = 20_000;
    let mut lessor = Lessor::default();
    lessor.lead(seconds(100), &state, None);
    let settled = |lessor: &Lessor, after: Duration| lessor.settled(seconds(100) + after);
    let over = on_the_slowest_clock(seconds(20));
    assert_eq!(
        settled(&lessor, over.saturating_sub(Duration::from_nanos(1))),
        None
    );
    assert_eq!(settled(&lessor, over), Some(Epoch(4)));
    // A second change of the timings restarts the wait.
    state.timings_since = Epoch(9);
    lessor.sync(seconds(110), &state);
    assert_eq!(settled(&lessor, over), None);
    // Once the ledger has recorded the shorter lease, `settled` returns nothing.
    state.longest_lease_ms = state.timings.lease_ms;
    lessor.sync(seconds(200), &state);
    assert_eq!(settled(&lessor, seconds(900)), None);
}

#[test]
fn only_an_acknowledged_heartbeat_extends_the_own_lease_and_from_when_it_was_sent() {
    let mut own = OwnLease::default();
    own.sent(1, seconds(10));
    own.sent(2, seconds(11));
    assert!(!own.holds(seconds(10)));
    assert_eq!(own.acknowledged(1, LEASE), Some(seconds(10)));
    assert_eq!(own.ends_at(), Some(seconds(15)));
    assert_eq!(own.acknowledged(1, LEASE), None);
    assert_eq!(own.acknowledged(7, LEASE), None);
    assert_eq!(own.ends_at(), Some(seconds(15)));
}

proptest! {
    /// Heartbeats and their acknowledgements may be delayed or lost, the lease length may change at
    /// any time, and the leader may check at any moment. Whenever the leader declares the lease
    /// expired, the member's own lease has already ended.
    #[test]
    fn the_member_stops_before_the_leader_calls_it_lost(
        leases in prop::collection::vec(1_000_u64..9_000, 1..4),
        beats in prop::collection::vec((0_u64..2_000, prop::option::of(0_u64..4_000), prop::option::of(0_u64..4_000)), 1..40),
    ) {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        enum Event { Sent(u64), Received(u64), Answered(u64) }
        let (mut at, mut events) = (0, Vec::new());
        let lost = u64::MAX;
        for (number, (pause, there, back)) in (1..).zip(&beats) {
            at += pause;
            let received = there.map_or(lost, |delay| at + delay);
            let answered = back.map_or(lost, |delay| received.saturating_add(delay));
            events.extend([(at, Event::Sent(number)), (received, Event::Received(number)), (answered, Event::Answered(number))]);
        }
        events.retain(|(at, _)| *at != lost);
        events.sort_unstable();
        let mut state = state(held(1));
        let mut lessor = Lessor::default();
        lessor.lead(Duration::ZERO, &state, None);
        let mut own = OwnLease::default();
        let mut acknowledged = BTreeMap::new();
        for (at, event) in events {
            let now = Duration::from_millis(at);
            // The federation's lease changes every five seconds.
            let lease_ms = leases[usize::try_from(at / 5_000).unwrap() % leases.len()];
            if state.timings.lease_ms != lease_ms {
                state.longest_lease_ms = state.longest_lease_ms.max(lease_ms);
                state.timings.lease_ms = lease_ms;
                state.timings_since.0 += 1;
            }
            if lessor.settled(now) == Some(state.timings_since) {
                state.longest_lease_ms = lease_ms;
            }
            lessor.sync(now, &state);
            if !lessor.due(now).is_empty() {
                prop_assert!(!own.holds(now), "lost at {now:?}, own lease until {:?}", own.ends_at());
            }
            match event {
                Event::Sent(number) => own.sent(number, now),
                Event::Received(number) => if let Some(timings) = lessor.heard(&name(), held(1), Role::Active, now) { acknowledged.insert(number, timings.lease()); },
                Event::Answered(number) => if let Some(lease) = acknowledged.get(&number) { own.acknowledged(number, *lease); },
            }
        }
    }
}

/// A scenario for a `Single` workload. The host's heartbeats and their acknowledgements may be late
/// or lost, its operator restarts, and the clocks of the host and the leaders drift as much as
/// tolerated. All times are in milliseconds of real time.
#[derive(Debug, Clone)]
struct Story {
    /// The rate of the host's clock, in parts per thousand.
    host_rate: u64,
    /// For each heartbeat: the delay before it is sent, its latency, and the latency of its
    /// acknowledgement.
    beats: Vec<(u64, Option<u64>, Option<u64>)>,
    /// When the operator is restarted.
    restarts: BTreeSet<u64>,
    /// The start time of each leader, with the rate of its clock.
    leaders: BTreeMap<u64, u64>,
    /// The pods' grace period; `None` for a hard stop.
    grace_seconds: Option<u32>,
}

fn stories() -> impl Strategy<Value = Story> {
    let rates = || 901_u64..=1_099;
    let beats = prop::collection::vec(
        (
            0_u64..2_000,
            prop::option::of(0_u64..3_000),
            prop::option::of(0_u64..3_000),
        ),
        1..30,
    );
    let restarts = prop::collection::btree_set(0_u64..30_000, 0..5);
    let leaders = prop::collection::btree_map(0_u64..40_000, rates(), 0..3);
    (
        rates(),
        rates(),
        beats,
        restarts,
        leaders,
        prop::option::of(0_u32..60),
    )
        .prop_map(
            |(host_rate, first, beats, restarts, mut leaders, grace_seconds)| {
                leaders.insert(0, first);
                Story {
                    host_rate,
                    beats,
                    restarts,
                    leaders,
                    grace_seconds,
                }
            },
        )
}

/// The simulated host: its clock, and its operator's view of the lease.
struct Host {
    rate: u64,
    /// When this process started, on the host's clock.
    started: Duration,
    own: OwnLease,
    /// The latest end of a lease so far, on the host's clock.
    last_end: Duration,
}

impl Host {
    fn clock(&self, at: u64) -> Duration {
        Duration::from_micros(at * self.rate)
    }

    fn now(&self, at: u64) -> Duration {
        self.clock(at).checked_sub(self.started).unwrap()
    }

    fn restart(&mut self, at: u64) {
        let (now, clock) = (self.now(at), self.clock(at));
        let left = self.own.ends_at().and_then(|ends| ends.checked_sub(now));
        self.own = OwnLease::of_earlier_process(left);
        self.started = clock;
    }

    /// Returns the latest time at which the host's pods have terminated, in milliseconds of real
    /// time.
    fn stopped_at(&self, grace_seconds: Option<u32>) -> f64 {
        let stopping =
            grace_seconds.map_or(FIRST_ANSWER_WITHIN, |it| STOP_CALLS + seconds(it.into()));
        let stopped = self.last_end + stopping;
        stopped.as_secs_f64() * 1_000_000.0 / f64::from(u32::try_from(self.rate).unwrap())
    }
}

#[test]
fn a_hard_stop_is_certain_less_than_five_seconds_after_the_loss() {
    let story = |grace_seconds| Story {
        host_rate: 1_000,
        beats: vec![(2_000, Some(0), Some(0))],
        restarts: BTreeSet::new(),
        leaders: [(0, 1_000)].into(),
        grace_seconds,
    };
    assert_eq!(
        [None, Some(30)].map(|grace| play(&story(grace)).0),
        [11_780, 50_900]
    );
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Leads(u64),
    Restarted,
    Sent(u64),
    Received(u64),
    Answered(u64),
}

fn events_of(story: &Story) -> BTreeSet<(u64, Event)> {
    let mut events: BTreeSet<_> = story
        .leaders
        .iter()
        .map(|(at, rate)| (*at, Event::Leads(*rate)))
        .collect();
    events.extend(story.restarts.iter().map(|at| (*at, Event::Restarted)));
    let mut at = 0;
    for (number, (pause, there, back)) in (1..).zip(&story.beats) {
        at += pause;
        events.insert((at, Event::Sent(number)));
        let Some(there) = there else { continue };
        events.insert((at + there, Event::Received(number)));
        let Some(back) = back else { continue };
        events.insert((at + there + back, Event::Answered(number)));
    }
    events
}

/// Places a `Single` workload in the member. Its pod has the grace period `grace_seconds`.
fn place_single(state: &mut State, grace_seconds: Option<u32>) {
    let key: WorkloadKey = "acme/shop/web".parse().unwrap();
    let manifest = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"},
        "spec": {"terminationGracePeriodSeconds": grace_seconds},
    });
    let rules = PlacementRules::new(Mode::Single);
    let mut spec = WorkloadSpec::new(vec![manifest], rules, &key.namespace).unwrap();
    if grace_seconds.is_none() {
        (spec.failover.fencing, spec.failover.hard_stop) =
            (crate::workload::FencedBy::Sidecar, true);
    }
    let command = Command::PutWorkload {
        key: key.clone(),
        base: Generation(0),
        spec: spec.clone(),
    };
    let author = PrivateKey::from_seed(&[9; 32]);
    let workload = Workload {
        proof: SignedCommand::sign(&FederationId([0; 16]), &author, 1, &command).into(),
        longest_grace: spec.grace_seconds(),
        spec: spec.into(),
        home: name(),
        generation: Generation(1),
        born: Generation(1),
        removed: false,
        completed: BTreeMap::new(),
        failed: BTreeMap::new(),
        avoided: BTreeMap::new(),
        lineage: None,
        rollout: None,
        restarts: None,
        drill: None,
        records: None,
        tenure: None,
    };
    state.workloads.insert(key.clone(), workload);
    let placement = Placement {
        surge: None,
        share: Share::default(),
        epoch: Epoch(1),
        reason: Reason::FirstPlacement,
    };
    state.placements.insert(key, name(), placement.into());
}

/// Runs the scenario. Returns when a second copy may start and until when the first copy may run,
/// in milliseconds of real time.
fn play(story: &Story) -> (u64, f64) {
    let mut state = state(held(1));
    place_single(&mut state, story.grace_seconds);
    let mut events = events_of(story);
    let mut host = Host {
        rate: story.host_rate,
        started: Duration::ZERO,
        own: OwnLease::default(),
        last_end: Duration::ZERO,
    };
    let (mut lessor, mut leader_rate) = (Lessor::default(), 1_000);
    let mut granted = BTreeMap::new();
    for at in (0..300_000).step_by(20) {
        while let Some((_, event)) = events.first().copied().filter(|(due, _)| *due <= at) {
            events.pop_first();
            let now = |rate: u64| Duration::from_micros(at * rate);
            match event {
                Event::Leads(rate) => {
                    leader_rate = rate;
                    lessor.lead(now(rate), &state, None);
                }
                Event::Restarted => host.restart(at),
                Event::Sent(number) => host.own.sent(number, host.now(at)),
                Event::Received(number) => {
                    let lease = state.members[&name()].lease;
                    if let Some(timings) =
                        lessor.heard(&name(), lease, Role::Active, now(leader_rate))
                    {
                        granted.insert(number, timings.lease());
                    }
                }
                Event::Answered(number) => {
                    if let Some(lease) = granted.get(&number) {
                        host.own.acknowledged(number, *lease);
                        let ends = host.own.ends_at().map(|ends| host.started + ends);
                        host.last_end = host.last_end.max(ends.unwrap_or_default());
                    }
                }
            }
        }
        let now = Duration::from_micros(at * leader_rate);
        lessor.sync(now, &state);
        if !lessor.due(now).is_empty() {
            let lost = Lease::Lost {
                epoch: Epoch(2),
                fenced: false,
            };
            state.members.get_mut(&name()).unwrap().lease = lost;
            lessor.sync(now, &state);
        }
        if !(lessor.fence_due(now).is_empty() && lessor.hard_stops_due(now).is_empty()) {
            return (at, host.stopped_at(story.grace_seconds));
        }
    }
    unreachable!("a member that is silent is fenced: {story:?}")
}

proptest! {
    /// The guarantee holds under any network delays, operator restarts, leader changes and
    /// tolerated clock drift.
    #[test]
    fn a_single_has_stopped_before_a_second_copy_may_start(story in stories()) {
        let (second_starts, first_ends) = play(&story);
        let starts = f64::from(u32::try_from(second_starts).unwrap());
        prop_assert!(first_ends <= starts, "the first ends at {first_ends}, the second starts at {starts}");
    }
}
