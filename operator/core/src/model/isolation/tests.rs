use serde_json::json;

use super::*;

fn kind(group: &str, kind: &str) -> GroupKind {
    GroupKind {
        group: group.to_owned(),
        kind: kind.to_owned(),
    }
}

#[test]
fn the_names_of_the_operators_objects_are_reserved() {
    for (kind, name, refused) in [
        (kind("", "ServiceAccount"), APPLIER, [true, true]),
        (kind(RBAC_GROUP, "RoleBinding"), APPLIER, [true, true]),
        (kind("", "ResourceQuota"), GUEST_LIMITS, [false, true]),
        (kind("", "LimitRange"), GUEST_LIMITS, [false, true]),
        (
            kind("networking.k8s.io", "NetworkPolicy"),
            GUEST_LIMITS,
            [false, true],
        ),
        (
            kind("networking.k8s.io", "NetworkPolicy"),
            GUEST_FENCES,
            [false, true],
        ),
        (kind("", "ConfigMap"), APPLIER, [false, false]),
    ] {
        let object = json!({"metadata": {"name": name}});
        let is_refused = |is_guest| check_namespaced(&kind, &object, "shop", is_guest).is_err();
        assert_eq!([false, true].map(is_refused), refused, "{kind} {name}");
    }
}

#[test]
fn a_guest_binds_only_its_own_accounts_and_nobody_binds_the_applier() {
    let binding = kind(RBAC_GROUP, "RoleBinding");
    for (kind, name, namespace, refused) in [
        ("ServiceAccount", "web", "", [false, false]),
        ("ServiceAccount", "web", "shop", [false, false]),
        ("User", "system:serviceaccount:shop:web", "", [false, false]),
        ("Group", "system:serviceaccounts:shop", "", [false, false]),
        ("ServiceAccount", "web", "other", [false, true]),
        ("User", "system:anonymous", "shop", [false, true]),
        ("Group", "system:serviceaccounts", "", [false, true]),
        ("Group", "system:serviceaccounts:shop2", "", [false, true]),
        ("ServiceAccount", APPLIER, "other", [true, true]),
        (
            "User",
            "system:serviceaccount:shop:hanse-applier",
            "",
            [true, true],
        ),
    ] {
        let object = json!({"subjects": [{"kind": kind, "name": name, "namespace": namespace}]});
        let is_refused = |is_guest| check_namespaced(&binding, &object, "shop", is_guest).is_err();
        assert_eq!([false, true].map(is_refused), refused, "{object}");
    }
}

#[test]
fn only_the_workloads_own_namespace_passes_and_it_cannot_allow_itself() {
    let check = |of, metadata: Value| {
        check_cluster_scoped(
            &kind("", of),
            &json!({"metadata": metadata}),
            "shop",
            &BTreeMap::new(),
        )
    };
    let refused = Err(Refusal::ClusterScoped("shop".to_owned()));
    assert_eq!(
        check(
            "Namespace",
            json!({"name": "shop", "labels": {"team": "a"}})
        ),
        Ok(())
    );
    assert_eq!(check("Namespace", json!({"name": "other"})), refused);
    assert_eq!(check("PersistentVolume", json!({"name": "shop"})), refused);
    for (field, key) in [
        ("labels", CLUSTER_SCOPED_LABEL),
        ("annotations", "hanse.dev/stop"),
    ] {
        assert_eq!(
            check(
                "Namespace",
                json!({"name": "shop", field: {key: "allowed"}})
            ),
            Err(Refusal::ReservedKey(key.to_owned()))
        );
    }
}

#[test]
fn pod_security_only_rises() {
    for (mode, current, wanted, passes) in [
        ("enforce", None, "restricted", true),
        ("enforce", None, "baseline", false),
        ("enforce", Some("privileged"), "privileged", true),
        ("enforce", Some("privileged"), "baseline", true),
        ("enforce", Some("restricted"), "baseline", false),
        ("enforce", Some("baseline"), "privileged", false),
        ("enforce-version", None, "v1.0", false),
        ("enforce-version", Some("v1.30"), "latest", true),
        ("warn", None, "baseline", true),
        ("audit", Some("restricted"), "baseline", false),
    ] {
        let key = format!("{POD_SECURITY_PREFIX}{mode}");
        let labels = current
            .iter()
            .map(|value| (key.clone(), (*value).to_owned()))
            .collect();
        let object = json!({"metadata": {"name": "shop", "labels": {key: wanted}}});
        let checked = check_cluster_scoped(&kind("", "Namespace"), &object, "shop", &labels);
        assert_eq!(checked.is_ok(), passes, "{mode}: {current:?} to {wanted}");
    }
}

#[test]
fn a_network_is_a_range_that_a_network_policy_can_except() {
    for valid in ["203.0.113.0/24", "203.0.113.7/32", "2001:db8::/56"] {
        assert_eq!(valid.parse::<Network>().unwrap().to_string(), valid);
    }
    for invalid in [
        "",
        "10.0.0.0",
        "10.0.0.1/8",
        "10.0.0.0/33",
        "::/0",
        "::ffff:10.0.0.0/104",
    ] {
        assert_eq!(invalid.parse::<Network>(), Err(InvalidNetwork), "{invalid}");
    }
}
