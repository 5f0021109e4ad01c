//! Every reason for which a host refuses a placement, independently of the plan.

use hanse_core::{
    command::SignedCommand,
    grant::Grantee,
    id::{FederationId, Generation, PrivateKey},
    slice::MemberView,
    state::Succession,
    workload::Mode,
};
use serde_json::json;

use super::*;
use crate::realize::fixture::{Case, core_kind, put, sign};

fn case() -> Case {
    Case::of(json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 3},
    }))
}

fn refusal(case: &Case) -> String {
    match verify(case.dereferenced()) {
        Ok(_) => "verified".to_owned(),
        Err(refusal) => refusal.to_string(),
    }
}

fn author(case: &mut Case) -> &mut MemberView {
    Arc::make_mut(&mut case.slice.members[&case.placement.home])
}

#[test]
fn a_guests_placement_is_verified_with_the_hosts_terms() {
    let case = case();
    let verified = verify(case.dereferenced()).unwrap();
    assert_eq!(
        (verified.is_guest(), verified.consent().namespace.as_str()),
        (true, "acme--shop")
    );
    assert_eq!(verified.spec(), &case.spec);
}

#[test]
fn an_owner_needs_no_grant_on_its_own_member() {
    let mut case = case();
    case.owner = "acme".parse().unwrap();
    case.grants.clear();
    let verified = verify(case.dereferenced()).unwrap();
    assert_eq!(
        (verified.is_guest(), verified.consent().namespace.as_str()),
        (false, "shop")
    );
}

/// The name of a change, the change, and the host's refusal of the changed case.
type Row = (&'static str, fn(&mut Case), &'static str);

const REFUSED: &[Row] = &[
    (
        "the author is unknown",
        |case| case.slice.members.clear(),
        "its author 'acme-1' is not a member of this federation",
    ),
    (
        "the author is of another owner",
        |case| author(case).owner = "beta".parse().unwrap(),
        "its author 'acme-1' is a member of owner 'beta', not 'acme'",
    ),
    (
        "the author has another key now",
        |case| author(case).key = PrivateKey::from_seed(&[9; 32]).public(),
        "it was not signed with the key of 'acme-1'",
    ),
    (
        "nobody has vouched for the author",
        |case| case.knows_author = false,
        "its author 'acme-1' shows no invitation by a cluster of 'acme' that this member knows: ask 'acme' whether it is theirs. If it is not, the \
         leader 'acme-1' has made it up",
    ),
    (
        "it was signed for another federation",
        |case| case.placement.proof = sign(&FederationId([9; 16]), &put(&case.key, &case.spec)),
        "its author's signature is not valid: the signature does not hold for issuer 8a88e3dd in this federation",
    ),
    (
        "the signed command was changed afterwards",
        |case| {
            let mut forged = SignedCommand::clone(&case.placement.proof);
            forged.body = forged.body.replace("\"replicas\":3", "\"replicas\":4");
            case.placement.proof = Arc::new(forged);
        },
        "its author's signature is not valid: the signature does not hold for issuer 8a88e3dd in this federation",
    ),
    (
        "the proof is of another workload",
        |case| {
            let other = "acme/shop/api".parse().unwrap();
            case.placement.proof = sign(&case.slice.federation.id, &put(&other, &case.spec));
        },
        "its author's signature covers a different workload",
    ),
    (
        "the proof is of another command",
        |case| {
            let removal = Command::RemoveWorkload {
                seen: Generation(0),
                orphan: false,
                key: case.key.clone(),
            };
            case.placement.proof = sign(&case.slice.federation.id, &removal);
        },
        "its author's signature covers a different workload",
    ),
    (
        "there is no grant",
        |case| case.grants.clear(),
        "this host's policies do not allow it: no HostingPolicy there grants owner 'acme' namespace 'shop'",
    ),
    (
        "another owner is granted",
        |case| case.grants[0].grantee = Grantee::Owner("beta".parse().unwrap()),
        "this host's policies do not allow it: no HostingPolicy there grants owner 'acme' namespace 'shop'",
    ),
    (
        "another kind is granted",
        |case| case.grants[0].kinds = [core_kind("ConfigMap")].into(),
        "this host's policies do not allow it: no HostingPolicy there grants owner 'acme' the kind apps/Deployment",
    ),
    (
        "a newer epoch was applied here",
        |case| {
            case.inventory = Some(Inventory {
                epoch: Epoch(13),
                ..Inventory::default()
            });
        },
        "epoch 12 is older than epoch 13, which was applied here already",
    ),
];

#[test]
fn a_placement_is_refused_with_a_message_for_each_reason() {
    for (what, change, expected) in REFUSED {
        let mut case = case();
        change(&mut case);
        assert_eq!(refusal(&case), *expected, "{what}");
    }
}

#[test]
fn a_leader_cannot_go_back_to_an_earlier_command_of_an_author() {
    let author = PrivateKey::from_seed(&[1; 32]).public();
    let applied = |signed: u64, change: fn(&mut Case)| {
        let mut case = case();
        case.inventory = Some(Inventory {
            epoch: Epoch(11),
            signed: [(author, signed)].into(),
            ..Inventory::default()
        });
        change(&mut case);
        refusal(&case)
    };
    assert_eq!(
        applied(2, |_| {}),
        "its author 'acme-1' has changed it since: this is command 1, and command 2 was applied here already"
    );
    assert_eq!(applied(1, |_| {}), "verified");
    // A ledger that continued without the newest commands reuses their sequence numbers, and so
    // does a ledger that was founded anew.
    let succeeded = |case: &mut Case| {
        let by = case.slice.members.values().next().unwrap().key;
        case.slice.federation.succession = Some(Succession {
            index: 12,
            by,
            lacks: 9,
        });
    };
    assert_eq!(applied(2, succeeded), "verified");
    // The same holds for the commands of other authors, which are not signed again yet.
    let mut case = case();
    let other = PrivateKey::from_seed(&[2; 32]).public();
    case.inventory = Some(Inventory {
        epoch: Epoch(11),
        signed: [(author, 2), (other, 70)].into(),
        ..Inventory::default()
    });
    succeeded(&mut case);
    let inventory = verify(case.dereferenced()).unwrap().take_inventory();
    assert_eq!(inventory.signed, [(author, 1)].into());
    let founded = |case: &mut Case| {
        case.inventory.as_mut().unwrap().federation = Some(FederationId([9; 16]));
    };
    assert_eq!(applied(2, founded), "verified");
}

#[test]
fn a_host_outside_the_domicile_refuses_even_a_granted_workload() {
    let swiss = |jurisdiction: &str| {
        let mut case = case().with_spec(|spec| {
            spec.placement.domicile = ["CH".to_owned()].into();
        });
        case.attributes.jurisdiction = jurisdiction.to_owned();
        refusal(&case)
    };
    assert_eq!(swiss("CH"), "verified");
    assert_eq!(
        [swiss("EU"), swiss("")],
        ["EU", ""]
            .map(|place| format!("this host is in '{place}', outside the workload's domicile"))
    );
}

#[test]
fn a_guests_external_name_needs_unrestricted_egress_also_in_an_override() {
    let service = |spec| json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "db"}, "spec": spec});
    let alias = json!({"type": "ExternalName", "externalName": "db.example"});
    let plain = || Case::of(service(json!({"ports": [{"port": 80}]})));
    let written = Case::of(service(alias.clone()));
    let overridden = plain().with_spec(|spec| {
        let change = json!({"manifests": {"kind": "Service"}, "merge": {"spec": alias}});
        spec.overrides = vec![serde_json::from_value(change).unwrap()];
    });
    assert_eq!(refusal(&plain()), "verified");
    for mut case in [written, overridden] {
        let refused = refusal(&case);
        assert!(
            refused.contains("Service 'db' must not set `spec.type: ExternalName`")
                && refused.contains("`egress: Any`"),
            "{refused}"
        );
        case.grants[0].limits.egress = grant::Egress::Any;
        assert_eq!(refusal(&case), "verified");
    }
}

#[test]
fn a_signed_specification_that_breaks_a_rule_is_refused() {
    let case = case().with_spec(|spec| spec.manifests.clear());
    assert_eq!(
        refusal(&case),
        "its spec is invalid: `manifests` must have 1 to 256 items, not 0"
    );
}

#[test]
fn an_epoch_of_another_federation_means_nothing_in_this_one() {
    let mut case = case();
    case.inventory = Some(Inventory {
        epoch: Epoch(13),
        federation: Some(FederationId([9; 16])),
        ..Inventory::default()
    });
    assert_eq!(refusal(&case), "verified");
}

#[test]
fn the_same_epoch_and_a_newer_one_are_applied_again() {
    let mut case = case();
    for epoch in [11, 12] {
        case.inventory = Some(Inventory {
            epoch: Epoch(epoch),
            ..Inventory::default()
        });
        assert_eq!(refusal(&case), "verified");
    }
    case.placement.generation = Generation(8);
    assert_eq!(refusal(&case), "verified");
}

#[test]
fn an_override_changes_what_runs_here_and_a_label_that_is_missing_here_is_named() {
    let changing = || {
        case().with_spec(|spec| {
            let labels = json!({"disk": "$(member:disk)", "host": "$(member:hanse.dev/member)"});
            let overrides = json!([{"merge": {"metadata": {"labels": labels}}}]);
            spec.overrides = serde_json::from_value(overrides).unwrap();
        })
    };
    let mut case = changing();
    case.attributes.labels = [("disk".to_owned(), "ssd".to_owned())].into();
    let verified = verify(case.dereferenced()).unwrap();
    let (here, written) = verified.manifests().next().unwrap();
    let labels = &here.object()["metadata"]["labels"];
    assert_eq!(
        serde_json::Value::from(labels),
        json!({"disk": "ssd", "host": "host-1"})
    );
    assert_eq!(written, &case.spec.manifests[0]);
    let case = changing();
    assert_eq!(
        refusal(&case),
        "its spec is invalid: `overrides[0]` takes label 'disk' of the member, and this member has none"
    );
}

#[test]
fn what_was_signed_to_be_tried_is_never_run_and_nothing_else_is_tried() {
    let verified = |command: &Command, is_trial| {
        let mut case = case();
        case.placement.proof = sign(&case.slice.federation.id, command);
        let asked = VerifyInputs {
            is_trial,
            ..case.dereferenced()
        };
        verify(asked).is_ok()
    };
    let Case { key, spec, .. } = case();
    let put = put(&key, &spec);
    let trial = Command::Try { key, spec };
    assert!(verified(&put, false) && !verified(&put, true));
    assert!(verified(&trial, true) && !verified(&trial, false));
}

#[test]
fn a_host_that_cannot_make_fences_refuses_what_asks_for_them() {
    let mut case = Case::of(json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": {"spec": {}}},
    }));
    case = case.with_spec(|spec| {
        spec.placement.mode = Mode::Single;
        spec.failover.fencing = hanse_core::workload::FencedBy::Sidecar;
    });
    let refused = refusal(&case);
    assert!(refused.contains("--fence-image"), "{refused}");
    let own = case.slice.members[&case.placement.home].clone();
    case.slice.members.insert(case.member.clone(), own);
    let image = FenceImage {
        image: "hanse-operator:1".into(),
        ask: "hanse:7444".into(),
    };
    let asked = VerifyInputs {
        fence: Some(&image),
        ..case.dereferenced()
    };
    assert!(verify(asked).unwrap().fence().is_some());
}

#[test]
fn only_a_new_workload_leaves_its_users_to_the_cluster() {
    let image = FenceImage {
        image: "hanse:1".into(),
        ask: "hanse:7444".into(),
    };
    let inventory_after = |case: &Case, assigns_users| {
        let asked = VerifyInputs {
            assigns_users,
            fence: Some(&image),
            ..case.dereferenced()
        };
        verify(asked).unwrap().take_inventory()
    };
    for assigned_at_first in [true, false] {
        let mut case = case();
        case.inventory = Some(inventory_after(&case, assigned_at_first));
        assert_eq!(
            inventory_after(&case, true).has_assigned_users,
            assigned_at_first
        );
    }
}
