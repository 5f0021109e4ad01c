//! The start of a term whose predecessor has a standby operator. Each test runs on one thread, so
//! it acts while the leader awaits a quorum.

use std::collections::BTreeSet;

use futures::future::select_all;
use hanse_core::{
    active::Role,
    command::Command,
    grant::{Grant, GrantedNamespaces, Grantee, GuestLimits, PodSecurity},
    id::{Generation, MemberName, WorkloadKey},
    level::Level,
    slice::{Slice, Slices, Standing},
    workload::{GroupKind, Mode, PlacementRules, WorkloadSpec},
};
use hanse_operator_member::environment::Boot;
use prometheus::Registry;
use serde_json::json;
use tokio::sync::watch;

use super::*;
use crate::{
    replicate::tests::testbed::{PATIENCE, Pipes, Voter, accepted, newcomer, three_at, until},
    voter::VoterMetrics,
};

fn name(number: u8) -> MemberName {
    newcomer(number).name
}

fn leader(number: u8, voter: &Voter, slice: watch::Receiver<Option<Arc<Slice>>>) -> Leader {
    let state = LeaderState::new(name(number), voter.ledger.clone(), &Boot::of_this_machine());
    Leader {
        state: Arc::new(state),
        raises_after: Duration::MAX,
        slice,
        metrics: VoterMetrics::register(&Registry::new()).unwrap(),
    }
}

fn slice(voter: &Voter, standing: Standing) -> Option<Arc<Slice>> {
    let mut slices = Slices::new(name(1), 1);
    slices.advance(voter.ledger.state(), Arc::new(standing));
    slices.of(&name(2)).map(Arc::new)
}

#[tokio::test]
async fn a_slice_of_the_new_term_does_not_hide_the_standby_of_the_predecessor() {
    let [founder, second, third] = three_at(&Pipes::default(), Level::NEWEST).await;
    let mut standing = Standing::default();
    standing.stands_by(&name(1), true);
    let own_slice = watch::Sender::new(slice(&second, standing));
    let stop = CancellationToken::new();
    let states = [(2, &second), (3, &third)].map(|(number, voter)| {
        let leader = leader(number, voter, own_slice.subscribe());
        let state = leader.state.clone();
        tokio::spawn(run(leader, stop.clone()));
        state
    });

    founder.killed().await;
    let elections = [&second, &third].map(|voter| Box::pin(voter.leads()));
    let (elected, winner, _) = select_all(elections).await;
    let state = &states[winner];
    assert!(state.leads_in(elected.term).await);
    own_slice.send_replace(slice(&second, Standing::default()));

    let is_suspected = |_: &u64| state.standing().suspects.silent.contains(&name(1));
    until(state.standing_changes(), is_suspected).await;
    let awaited = state.lessor(|lessor| lessor.unheard());
    assert_eq!(awaited, BTreeSet::from([1, 2, 3].map(name)));
    stop.cancel();
}

#[tokio::test]
async fn a_standby_that_is_heard_during_a_pass_causes_no_surge() {
    let voters = three_at(&Pipes::default(), Level::NEWEST).await;
    put_divided_workload(&voters).await;
    let leader = leader(1, &voters[0], watch::channel(None).1);
    let number = voters[0].leads().await.term;
    // No deadline of the term passes during the test.
    let now = leader.state.now() + PATIENCE;
    let hear = |number, role| {
        let lease = leader.ledger().state().members[&name(number)].lease;
        let heard = |lessor: &mut Lessor| lessor.heard(&name(number), lease, role, now);
        leader.state.lessor(heard).unwrap();
    };
    let begin = |predecessor| {
        let state = leader.ledger().state();
        let lead = |lessor: &mut Lessor| lessor.lead(now, &state, predecessor);
        leader.state.lessor(lead);
        hear(1, Role::Active);
        hear(2, Role::Active);
        Term::new(&leader, number)
    };
    let mut term = begin(None);
    hear(3, Role::Active);
    term.decide().await.unwrap();
    let placed = leader.ledger().state();
    assert_eq!(placed.placements.count_at(&name(3)), 1);

    let predecessor = name(3);
    let mut term = begin(Some(Predecessor {
        name: &predecessor,
        has_standby: true,
        heard: None,
    }));
    let (decided, ()) = tokio::join!(biased; term.decide(), async { hear(3, Role::Standby) });
    decided.unwrap();
    term.decide().await.unwrap();

    assert_eq!(leader.ledger().state().index, placed.index);
}

/// Adds a workload of three replicas that each member may host.
async fn put_divided_workload(voters: &[Voter; 3]) {
    let deployment = GroupKind {
        group: "apps".into(),
        kind: "Deployment".into(),
    };
    let grant = Grant {
        grantee: Grantee::Any,
        namespaces: GrantedNamespaces::Any,
        kinds: BTreeSet::from([deployment]),
        host_namespace: None,
        pod_security: PodSecurity::Privileged,
        limits: GuestLimits::default(),
    };
    for host in &voters[1..] {
        let grants = vec![grant.clone()];
        let command = host.sign(&Command::PublishGrants { grants });
        accepted(voters[0].ledger.propose(command).await.unwrap());
    }
    let key: WorkloadKey = "owner-1/shop/web".parse().unwrap();
    let manifest = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {}});
    let rules = PlacementRules {
        replicas: Some(3),
        ..PlacementRules::new(Mode::Divided)
    };
    let spec = WorkloadSpec::new(vec![manifest], rules, &key.namespace).unwrap();
    let base = Generation(0);
    let put = Command::PutWorkload { key, base, spec };
    voters[0].asks(put).await;
}
