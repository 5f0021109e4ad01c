//! The permissions of commands, and the rights that their rows give.

use super::*;
use crate::{
    grant::{Grant, GrantedNamespaces, Grantee, GuestLimits, PodSecurity},
    statement::Statement,
};

#[test]
fn the_docs_name_the_sender_and_the_row_of_every_command() {
    let docs = include_str!("../../../../../../docs/development/commands.md");
    let rows = docs.lines().filter_map(|line| line.strip_prefix("| `"));
    let first_cells = rows.filter_map(|row| row.split(" |").next());
    let documented: BTreeSet<String> = first_cells
        .flat_map(|cell| cell.split(", "))
        .map(|name| name.trim_matches('`').to_lowercase())
        .collect();
    // Serde lists all variants when it meets an unknown variant.
    let error = serde_json::from_str::<Command>(r#""none""#)
        .unwrap_err()
        .to_string();
    let (_, variants) = error.split_once("expected one of ").unwrap();
    let commands = variants.split('`').skip(1).step_by(2);
    assert_eq!(documented, commands.map(str::to_lowercase).collect());
}

#[test]
fn a_member_that_calls_itself_a_former_host_needs_consent_and_gains_nothing() {
    let mut ledger = Ledger::of(3);
    let mut single = spec(Mode::Single, 1);
    single.volumes = serde_json::from_value(json!({"onMove": "Delete"})).unwrap();
    ledger.put(single.clone());
    ledger.place(&["one"]);
    ledger.state.level = Level::SAFE_DATA;
    let (web, liar) = (workload(WEB), member("two"));
    assert_ne!(ledger.member("two").owner, web.owner);
    let stray = Command::Stray {
        workload: web.clone(),
    };
    assert!(ledger.refused(2, &stray).contains("their own grants"));

    let grants = vec![Grant {
        grantee: Grantee::Owner(web.owner.clone()),
        namespaces: GrantedNamespaces::Any,
        kinds: single.kinds(),
        host_namespace: None,
        pod_security: PodSecurity::Restricted,
        limits: GuestLimits::default(),
    }];
    accepted(ledger.ask(2, &Command::PublishGrants { grants }));
    accepted(ledger.ask(2, &stray));
    let removal = ledger.state.removals.get(&web, &liar).unwrap();
    assert_eq!(removal.keep, Keep::Volumes);
    assert_eq!(ledger.state.may_run_elsewhere(&web, &member("one")), None);
    let complete = Command::Complete {
        workload: web.clone(),
        objects: BTreeMap::new(),
    };
    assert!(ledger.refused(2, &complete).contains("its hosts"));
    let hosts = Statement::Hosts {
        workload: web,
        key: key(2).public(),
    };
    assert!(!hosts.holds(&ledger.state));
}
