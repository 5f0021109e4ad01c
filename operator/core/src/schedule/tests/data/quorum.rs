//! `data.commit: Quorum`: only a follower with every acknowledged write replaces a lost primary.

use super::*;
use crate::{
    data::{DataDecision, Duty, LogPosition},
    slice::{Slices, Standing},
    workload::{Commit, FencedBy, Rejoin},
};

fn name(member: &str) -> MemberName {
    member.parse().unwrap()
}

impl Federation {
    /// Both followers are in the set, and it is settled.
    fn with_quorum() -> Self {
        let mut federation = Self::with_unsettled_quorum();
        federation.attest("acme-1", 50);
        federation.attest("acme-2", 50);
        federation
    }

    /// Both followers have joined the set of a database whose primary has acknowledged writes
    /// alone.
    fn with_unsettled_quorum() -> Self {
        let mut federation = Self::with_followers();
        let cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": "orders"}, "spec": {}});
        let mut manifests = vec![cluster];
        DataDriver::CloudNativePG.exempt_from_scaling(&mut manifests);
        let mut spec =
            WorkloadSpec::unchecked(manifests, PlacementRules::new(Mode::Single)).unwrap();
        (spec.failover.standby, spec.failover.fencing) = (2, FencedBy::Sidecar);
        spec.data = Some(Box::new(DataRules {
            driver: DataDriver::CloudNativePG,
            commit: Commit::Quorum,
            ..DataRules::default()
        }));
        federation.in_ledger(|state| state.suppose_put(name("acme-1"), &key(), &spec).unwrap());
        for follower in ["acme-2", "acme-3"] {
            federation.copy(follower, 1);
            federation.attest(follower, 10);
        }
        federation
    }

    fn attest(&mut self, member: &str, offset: u64) {
        let epoch = self.state.quorum(&key()).unwrap().epoch;
        let position = LogPosition {
            timeline: 1,
            offset,
        };
        self.index += 1;
        self.state
            .attest(self.index, &name(member), &key(), (epoch, position))
            .unwrap();
    }

    /// Decides the rejoins that the owner's operator would propose, and returns their members.
    fn rejoin_due_copies(&mut self) -> Vec<String> {
        let standing = Standing {
            reports: self.reports.clone(),
            ..Standing::default()
        };
        let mut slices = Slices::new(name("acme-1"), 1);
        let mut state = self.state.clone();
        state.federation = Some(FederationId([1; 16]));
        slices.advance(state.into(), standing.into());
        let slice = slices.of(&name("acme-1")).unwrap();
        let mut members = Vec::new();
        for (member, epoch) in slice.workloads[&key()].due_rejoins() {
            members.push(member.to_string());
            let member = member.clone();
            assert_eq!(self.decide(DataDecision::Rejoin { epoch, member }), None);
        }
        members
    }

    fn duty(&self, member: &str) -> Option<Duty> {
        self.state
            .orders(&key(), &name(member))
            .quorum
            .unwrap()
            .duty
    }

    fn witnesses(&self) -> Vec<&str> {
        let witnesses = self.state.quorum(&key()).unwrap().witnesses();
        witnesses.map(MemberName::as_str).collect()
    }

    /// Whether the ledger takes a leader's own row that starts `member`.
    fn admits(&self, member: &str, reason: &Reason) -> bool {
        let mut state = self.state.clone();
        let row = |member: &str, share| PlacementChange {
            workload: key(),
            workload_generation: state.workloads.get(&key()).unwrap().generation,
            member: name(member),
            member_generation: state.members[&name(member)].generation,
            share,
            surge: None,
            prepared: false,
            reason: reason.clone(),
        };
        let rows = [row("acme-1", None), row(member, Some(Share::default()))];
        state.apply_decided(self.index + 1, &rows);
        state.placements.get(&key(), &name(member)).is_some()
    }
}

#[test]
fn the_highest_of_all_sealed_followers_starts_and_no_leader_can_choose_another() {
    let mut federation = Federation::with_quorum();
    assert_eq!(federation.witnesses(), ["acme-2", "acme-3"]);
    federation.lose_and_fence("acme-1");
    let lost = Reason::MemberLost {
        member: name("acme-1"),
    };
    federation.attest("acme-2", 70);
    assert_eq!(federation.step(), "");
    assert!(
        federation
            .unplaced()
            .unwrap()
            .contains("waiting until the databases in acme-3 report")
    );
    assert!(!federation.admits("acme-2", &lost));

    federation.attest("acme-3", 71);
    let loss = Reason::DataLost {
        member: name("acme-1"),
        after_ms: None,
    };
    assert!(!federation.admits("acme-2", &lost) && !federation.admits("acme-2", &loss));
    assert!(federation.admits("acme-3", &lost));
    assert_eq!(federation.step(), "acme-1 - (acme-1 was lost)");
    assert_eq!(federation.step(), "acme-3 1 (acme-1 was lost)");
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));
    assert_eq!(
        federation.state.quorum(&key()).unwrap().disposable,
        [name("acme-1"), name("acme-2")].into()
    );
    // The last write is only in the new primary until a follower has passed it.
    assert_eq!(federation.witnesses(), ["acme-2", "acme-3"]);
    federation.attest("acme-3", 80);
    federation.attest("acme-2", 79);
    assert_eq!(federation.witnesses(), ["acme-2", "acme-3"]);
    federation.attest("acme-2", 80);
    assert_eq!(federation.witnesses(), ["acme-2"]);
}

#[test]
fn only_a_sealed_database_with_a_hard_stop_and_no_other_pod_starts_before_the_fence() {
    let login = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "login"}});
    let pooler = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "pooler"}, "spec": {"replicas": 1}});
    let lost = Reason::MemberLost {
        member: name("acme-1"),
    };
    for (has_hard_stop, other, starts) in [
        (true, &login, true),
        (false, &login, false),
        (true, &pooler, false),
    ] {
        let mut federation = Federation::with_quorum();
        let workload = federation.state.workloads.get_mut(&key()).unwrap();
        let spec = Arc::make_mut(&mut workload.spec);
        spec.failover.hard_stop = has_hard_stop;
        spec.manifests.push(other.clone().try_into().unwrap());
        workload.longest_grace = spec.grace_seconds();
        federation.in_ledger(|state| state.suppose_expired(&name("acme-1")));
        federation.attest("acme-2", 70);
        assert!(!federation.admits("acme-2", &lost));
        federation.attest("acme-3", 71);
        assert!(!federation.admits("acme-2", &lost));
        assert_eq!(federation.admits("acme-3", &lost), starts);
        assert_eq!(federation.step() == "acme-1 - (acme-1 was lost)", starts);
        assert_eq!(federation.step().starts_with("acme-3 "), starts);
    }
}

#[test]
fn a_follower_with_all_writes_that_cannot_host_hands_them_over() {
    let mut federation = Federation::with_quorum();
    federation.schedule("acme-3", Scheduling::Cordoned);
    federation.lose_and_fence("acme-1");
    federation.attest("acme-2", 70);
    federation.attest("acme-3", 71);
    assert_eq!(federation.step(), "acme-1 - (acme-1 was lost)");
    assert_eq!(federation.step(), "acme-3 is ready (ready to take over)");
    assert_eq!(federation.role("acme-3"), Some(Role::Source));
    assert_eq!(federation.role("acme-1"), Some(Role::Diverged));
    assert_eq!(federation.step(), "");
    for member in ["acme-2", "acme-3"] {
        federation.copy(member, 0);
    }
    assert!(federation.step().starts_with("acme-2 1 "));
}

#[test]
fn a_lost_follower_counts_until_the_others_have_its_writes() {
    for (has_left, expected) in [(true, "acme-1 - (acme-1 was lost)"), (false, "")] {
        let mut federation = Federation::with_quorum();
        federation.lose_and_fence("acme-3");
        assert_eq!(
            [federation.duty("acme-1"), federation.duty("acme-2")],
            [Some(Duty::Confirm), None]
        );
        federation.attest("acme-1", 60);
        federation.attest("acme-2", if has_left { 60 } else { 59 });
        federation.lose_and_fence("acme-1");
        federation.attest("acme-2", 60);
        assert_eq!(federation.step(), expected);
        let waits = federation.unplaced().unwrap_or_default();
        assert_eq!(
            waits.contains("may be only in acme-3: wait, or accept"),
            !has_left,
            "{waits}"
        );
    }
}

#[test]
fn a_returning_primary_voids_the_seal() {
    let mut federation = Federation::with_quorum();
    federation.lose_and_fence("acme-1");
    federation.attest("acme-2", 70);
    federation.attest("acme-3", 70);
    federation.in_ledger(|state| state.suppose_back(&name("acme-1")));
    assert_eq!(federation.step(), "");
    federation.lose_and_fence("acme-1");
    assert_eq!(federation.step(), "");
    assert_eq!(federation.duty("acme-2"), Some(Duty::Seal));
}

#[test]
fn after_an_accepted_loss_no_copy_is_replaced_without_a_command() {
    let mut federation = Federation::with_unsettled_quorum();
    federation.lose_and_fence("acme-1");
    federation.attest("acme-2", 70);
    federation.attest("acme-3", 70);
    assert_eq!(federation.step(), "");
    assert!(
        federation
            .unplaced()
            .unwrap()
            .contains("may be only in acme-1")
    );
    let decision = DataDecision::Promote {
        epoch: federation.loss_epoch(),
        member: Some(name("acme-2")),
        after_ms: None,
    };
    federation.in_ledger(|state| {
        let index = state.next_index();
        state.decide_data(index, &key(), decision).unwrap();
    });
    federation.step();
    assert!(federation.step().contains("may be lost"));
    assert_eq!(
        federation.state.quorum(&key()).unwrap().disposable,
        [].into()
    );
}

#[test]
fn a_primary_that_is_unready_while_its_commits_wait_gets_a_follower() {
    let mut federation = Federation::with_quorum();
    let epoch = *federation
        .state
        .prepared
        .get(&key(), &name("acme-3"))
        .unwrap();
    federation.in_ledger(|state| {
        let (index, member) = (state.next_index(), name("acme-3"));
        state
            .decide_data(index, &key(), DataDecision::Rejoin { epoch, member })
            .unwrap();
        state.suppose_removed();
    });
    federation.come(&key(), "acme-1", PlacementPhase::Applied);
    assert_eq!(federation.step(), "");
    let mut report = federation
        .reports
        .get(&key(), &name("acme-1"))
        .unwrap()
        .as_ref()
        .clone();
    report.copy = Some(Box::new(CopyReport {
        commits_wait: true,
        ..CopyReport::default()
    }));
    federation
        .reports
        .insert(key(), name("acme-1"), report.into());
    assert_eq!(federation.step(), "acme-3 is ready (ready to take over)");
}

#[test]
fn without_a_quorum_a_database_is_deleted_only_after_its_member_has_saved_it() {
    let mut federation = Federation::with_quorum();
    let mut spec = WorkloadSpec::clone(&federation.state.workloads.get(&key()).unwrap().spec);
    let rules = spec.data.as_mut().unwrap();
    (rules.commit, rules.rejoin) = (Commit::Local, Some(Rejoin::Automatic));
    federation.in_ledger(|state| state.suppose_put(name("acme-1"), &key(), &spec).unwrap());
    federation.come(&key(), "acme-1", PlacementPhase::Ready);
    federation.copy("acme-2", 1);
    federation.copy("acme-3", 1);
    federation.amend("acme-3", |copy| copy.refuses_primary = true);

    assert_eq!(federation.rejoin_due_copies(), ["acme-3"]);
    assert_eq!(federation.role("acme-3"), Some(Role::Diverged));
    assert!(federation.state.orders(&key(), &name("acme-3")).saves);
    federation.copy("acme-3", 1);
    assert_eq!(federation.rejoin_due_copies(), [""; 0]);
    assert_eq!(federation.step(), "");

    federation.amend("acme-3", |copy| *copy = CopyReport::of_saved_database(5));
    assert_eq!(federation.rejoin_due_copies(), ["acme-3"]);
    let removal = federation.state.removals.get(&key(), &name("acme-3"));
    assert_eq!(removal.unwrap().keep, Keep::Nothing);
    assert!(!federation.state.orders(&key(), &name("acme-3")).saves);
}

#[test]
fn a_follower_that_returns_is_told_to_join_although_the_set_has_not_changed() {
    let mut federation = Federation::with_quorum();
    let mut slices = Slices::new(name("acme-1"), 1);
    let mut told_duty = |federation: &Federation| {
        let mut state = federation.state.clone();
        state.federation = Some(FederationId([1; 16]));
        slices.advance(state.into(), Standing::default().into());
        let slice = slices.of(&name("acme-2")).unwrap();
        slice.placements[&key()]
            .orders
            .quorum
            .as_ref()
            .unwrap()
            .duty
    };
    federation.lose_and_fence("acme-2");
    assert_eq!(told_duty(&federation), None);
    federation.come_back("acme-2");
    assert_eq!(told_duty(&federation), Some(Duty::Join));
}
