//! A specification in the object's types and in the ledger's.

use std::collections::BTreeSet;

use hanse_core::{
    domain::FailureDomain,
    selector::{Effect, Expression, Operator},
    workload::{
        Adopt, Conflicts, Division, FencedBy, Mode, OnDisconnect, OnImmutable, Rebalance, Spread,
        SurgeWhen, VolumePolicy,
    },
};
use serde_json::json;

use super::*;

/// With everything that it can say of members.
fn choosy(usual: &WorkloadSpec) -> WorkloadSpec {
    let mut choosy = usual.clone();
    let values = ["gold".to_owned()];
    let operators = [
        Operator::In,
        Operator::NotIn,
        Operator::Exists,
        Operator::DoesNotExist,
    ];
    choosy.placement.match_expressions = operators
        .map(|operator| Expression {
            key: format!("{operator:?}"),
            operator,
            values: match operator {
                Operator::In | Operator::NotIn => values.clone().into(),
                Operator::Exists | Operator::DoesNotExist => BTreeSet::new(),
            },
        })
        .into();
    choosy.placement.cel = Some("member.name != 'riga'".to_owned());
    choosy.placement.max_price = Some(Price(20_000));
    choosy.placement.rebalance = Rebalance::WhenUneven;
    choosy.placement.rebalance_until = Some(1_766_275_200);
    choosy.placement.moves_per_hour = Some(12);
    let prefer = json!([
        {"members": {"matchLabels": {"site": "own"}}, "weight": 1}, {"price": "Lowest", "weight": 2}, {"images": "Present", "weight": 3},
    ]);
    choosy.placement.prefer = serde_json::from_value(prefer).unwrap();
    choosy.placement.spread = vec![
        Spread {
            by: Some(FailureDomain::Provider),
            min: Some(2),
            max: Some(3),
            max_skew: Some(1),
            label: None,
        },
        Spread {
            label: Some("rack".to_owned()),
            max: Some(4),
            ..Spread::default()
        },
    ];
    choosy.placement.tolerations = [None, Some(Effect::NoSchedule), Some(Effect::NoExecute)]
        .map(|effect| Toleration {
            key: effect.map(|_| "gpu".to_owned()),
            value: None,
            effect,
        })
        .into();
    choosy
}

#[test]
fn a_specification_of_the_ledger_written_and_read_is_unchanged() {
    let pod = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c"}});
    let shop = "shop".parse().unwrap();
    let usual = WorkloadSpec::new(vec![pod], PlacementRules::new(Mode::Divided), &shop).unwrap();
    let unusual = WorkloadSpec {
        suspend: true,
        priority: -7,
        preemptible: true,
        failover: Failover {
            after_seconds: Some(600),
            on_disconnect: OnDisconnect::Stop,
            unplaceable_after_seconds: 90,
            unhealthy_after_seconds: Some(0),
            failback_after_seconds: Some(300),
            surge: SurgeWhen::Never,
            fencing: FencedBy::Sidecar,
            hard_stop: true,
            standby: 2,
        },
        volumes: Volumes {
            on_move: VolumePolicy::Delete,
            on_delete: VolumePolicy::Retain,
        },
        adopt: Adopt::IfUnchanged,
        conflicts: Conflicts::Force,
        on_immutable: OnImmutable::Recreate,
        ..usual.clone()
    };
    let choosy = choosy(&usual);
    let weights = json!([
        {"members": {"matchLabels": {"size": "large"}}, "weight": 100},
        {"members": {"matchExpressions": [{"key": "gpu", "operator": "Exists"}]}, "weight": 1},
    ]);
    let mut weighed = usual.clone();
    weighed.placement.weights = serde_json::from_value(weights).unwrap();
    weighed.placement.together = BTreeSet::from(["cache".parse().unwrap()]);
    weighed.placement.apart = BTreeSet::from(["batch".parse().unwrap()]);
    let mut roomy = usual.clone();
    roomy.placement.divide = Division::ByCapacity;
    let surviving = FailureDomain::ALL.map(|kind| {
        let mut spec = usual.clone();
        spec.placement.survive = Some(kind);
        spec
    });
    let value = json!({"a": [1, "$(member:hanse.dev/region)", false, null]});
    let overrides = json!([
        {
            "members": {"matchLabels": {"tier": "gold"}, "matchExpressions": [{"key": "gpu", "operator": "Exists"}]},
            "manifests": {"kind": "ConfigMap", "name": "c"}, "imageRegistry": "mirror.example/hub", "merge": {"data": {"b": "2"}},
        },
        {"patch": [
            {"op": "add", "path": "/data", "value": value}, {"op": "replace", "path": "/data", "value": value},
            {"op": "test", "path": "/data", "value": value}, {"op": "move", "from": "/data", "path": "/other"},
            {"op": "remove", "path": "/other"},
        ]},
    ]);
    let changing = WorkloadSpec {
        overrides: serde_json::from_value::<Vec<Override>>(overrides).unwrap(),
        ..usual.clone()
    };
    let health = json!([
        {"kind": "ConfigMap", "ready": "object.data.ready == 'yes'"},
        {"kind": "ConfigMap", "name": "c", "ready": "true", "failed": "false", "message": "object.data.why"},
    ]);
    let judging = WorkloadSpec {
        health: serde_json::from_value(health).unwrap(),
        ..usual.clone()
    };
    for spec in [usual, unusual, choosy, weighed, roomy, changing, judging]
        .into_iter()
        .chain(surviving)
    {
        assert_eq!(spec_of(&object_of(&spec), &shop).unwrap(), spec);
    }
}

#[test]
fn an_hour_is_an_hour_and_no_duration_is_a_minute() {
    let seconds = |text: Option<&str>| {
        let unplaceable_after = text.map(ToOwned::to_owned);
        let rules = FailoverRules {
            unplaceable_after,
            ..FailoverRules::default()
        };
        failover(&rules).unplaceable_after_seconds
    };
    assert_eq!(
        [Some("1h"), Some("2m"), Some("3s"), None].map(seconds),
        [3_600, 120, 3, 60]
    );
    let unhealthy = |text: Option<&str>| {
        let unhealthy_after = text.map(ToOwned::to_owned);
        let rules = FailoverRules {
            unhealthy_after,
            ..FailoverRules::default()
        };
        assert_eq!(written_failover(failover(&rules)), rules);
        failover(&rules).unhealthy_after_seconds
    };
    assert_eq!(
        [Some("90s"), Some("Never"), None].map(unhealthy),
        [Some(90), Some(0), None]
    );
}
