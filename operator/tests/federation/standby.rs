//! A standby operator beside the active operator of a member.

use hanse_core::{
    active::Role,
    health::{self, Rules},
    id::Digest,
    inquiry::Lookup,
    slice::{PlacementPhase, Reports},
};
use hanse_operator::{
    identity::open_key,
    peer::Peers,
    uplink::{self, Uplink, UplinkMetrics, UplinkSettings},
};
use prometheus::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::*;

/// Attaches a second uplink with the key of `member`.
async fn attach_standby(member: &Member, stop: CancellationToken) -> Uplink {
    let (directory, environment) = (&member.settings.data_dir, environment());
    let membership = Membership::read(directory).unwrap().unwrap();
    let peers = Peers::new(member.operator.credentials.clone(), environment.network);
    let settings = UplinkSettings {
        membership: watch::channel(membership).1,
        key: open_key(directory, || [0; 32]).unwrap(),
        peers: Arc::new(peers),
        local: watch::channel(None).1,
        lease_ends: None,
        boot: environment.boot,
        checkpoint: None,
        votes: false,
        role: watch::channel(Role::Standby).1,
        answers: None,
        metrics: UplinkMetrics::register(&Registry::new()).unwrap(),
    };
    let (standby, _task) = uplink::start(settings, stop);
    let mut standing = standby.standing();
    let attached = standing.wait_for(|it| it.told_as == Some(Role::Standby));
    timeout(PATIENCE, attached).await.unwrap().unwrap();
    standby
}

/// Returns when the leader has handled the reports. Only the first lookup on a stream can overtake
/// them. A lookup gets no answer while the uplink changes its stream, as a new voter's uplink does.
async fn deliver(uplink: &Uplink, reports: Reports) {
    uplink.report(reports);
    let mut standing = uplink.standing();
    let two_answers_in_a_row = async {
        let mut answers = 0;
        while answers < 2 {
            standing.wait_for(|it| it.told_as.is_some()).await.unwrap();
            let found = uplink.look_up(Lookup::KeyShare(Digest([0; 32]))).await;
            answers = if found.is_some() { answers + 1 } else { 0 };
        }
    };
    timeout(PATIENCE, two_answers_in_a_row).await.unwrap();
}

/// An operator that has just lost its role attaches as a standby, and may drop its reports only
/// afterwards. Its successor reports nothing twice.
#[tokio::test(flavor = "multi_thread")]
async fn a_former_active_operator_erases_no_report_of_its_successor() {
    let [one, two, _three] = three().await;
    two.accepted(grant_deployments()).await;
    let (key, spec) = web();
    let put = |key: &WorkloadKey| Command::PutWorkload {
        key: key.clone(),
        base: Generation(0),
        spec: spec.clone(),
    };
    one.accepted(put(&key)).await;
    let slice = two
        .until("it is a host", |slice| slice.placements.contains_key(&key))
        .await;
    let row = &slice.placements[&key];
    let rules = Rules::default();
    let report = health::report(row.epoch, row.generation, &row.share, &[], &rules);
    let mut reports = Reports::default();
    reports.placements.insert(key.clone(), report.into());
    let stop = CancellationToken::new();
    let standby = attach_standby(&two, stop.clone()).await;

    deliver(&standby, reports.clone()).await;
    deliver(&two.operator.uplink, reports).await;
    deliver(&standby, Reports::default()).await;

    let later: WorkloadKey = "acme/shop/later".parse().unwrap();
    one.accepted(put(&later)).await;
    one.until("a later workload exists", |slice| {
        slice.workloads.contains_key(&later)
    })
    .await;
    // An uplink that has seen the report keeps it, so only a new uplink shows the leader's own
    // table.
    let observer = attach_standby(&one, stop.clone()).await;
    let slice = observer.slice().borrow().clone().unwrap();
    let report = &slice.workloads[&key].hosts[&two.settings.name].report;
    let phase = report.as_ref().map(|report| report.phase);
    assert_eq!(phase, Some(PlacementPhase::Ready));
    stop.cancel();
}
