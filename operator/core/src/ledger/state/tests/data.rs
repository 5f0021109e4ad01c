//! The rules of level 4 about data that need signed commands.

use super::*;
use crate::data::DataDecision;

/// The workload has `spec.data`, its primary in member two, and a follower in member four.
fn with_follower(level: Level) -> Ledger {
    let mut ledger = Ledger::of(4);
    ledger.state.level = level;
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "files"},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    });
    let mut spec = WorkloadSpec {
        manifests: vec![Manifest::try_from(claim).unwrap()],
        data: serde_json::from_value(json!({"driver": "Volumes"})).unwrap(),
        ..spec(Mode::Single, 1)
    };
    spec.failover.standby = 1;
    ledger.put(spec);
    ledger.place(&["two"]);
    let follower = PlacementChange {
        prepared: true,
        ..ledger.row("four", None)
    };
    ledger.assign(vec![follower]);
    ledger
}

fn resync(ledger: &Ledger) -> Command {
    let (workload, member) = (workload(WEB), member("four"));
    let epoch = *ledger.state.prepared.get(&workload, &member).unwrap();
    Command::DecideData {
        workload,
        decision: DataDecision::Resync { epoch, member },
    }
}

#[test]
fn only_the_owner_decides_about_its_data_once_and_from_level_4_on() {
    let mut ledger = with_follower(Level::DATA);
    assert!(ledger.refused(1, &resync(&ledger)).contains("level 4"));
    ledger.state.level = Level::SAFE_DATA;
    let command = resync(&ledger);
    assert!(
        ledger
            .refused(2, &command)
            .contains("members of owner 'acme'")
    );
    accepted(ledger.ask(1, &command));
    assert!(
        ledger
            .refused(4, &command)
            .contains("has changed meanwhile")
    );
}

#[test]
fn the_loss_of_a_revoked_primary_is_an_outage_from_level_4_on() {
    for (level, expected) in [(Level::DATA, vec![]), (Level::SAFE_DATA, vec![Some(700)])] {
        let mut ledger = with_follower(level);
        accepted(ledger.ask(1, &revoke("two")));
        ledger.fence(&["two"]);
        let promotion = PlacementChange {
            reason: Reason::DataLost {
                member: member("two"),
                after_ms: Some(700),
            },
            ..ledger.row("four", Some(1))
        };
        ledger.assign(vec![ledger.row("two", None), promotion]);
        let losses = ledger.state.outages.iter().flat_map(|outage| &outage.data);
        assert_eq!(
            losses.map(|loss| loss.after_ms).collect::<Vec<_>>(),
            expected
        );
    }
}
