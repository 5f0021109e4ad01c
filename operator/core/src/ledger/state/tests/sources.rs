//! Witnesses, and workloads with a source.

use super::*;

fn admit_witness(ledger: &mut Ledger) -> Outcome {
    let newcomer = newcomer("tie", "acme", 9);
    let admit = Command::AdmitWitness {
        invitation: key(99).public(),
        proof: key(99).sign(&admission_message(&FEDERATION, &newcomer)),
        newcomer,
    };
    ledger.ask(9, &admit)
}

#[test]
fn a_witness_enters_from_level_4_on_and_may_only_keep_its_seat() {
    let mut ledger = Ledger::of(4);
    accepted(ledger.invite(1, "acme", NOW_MS + 1));
    assert!(rejection(admit_witness(&mut ledger)).contains("level 4"));
    ledger.state.level = Level::SOURCES;
    accepted(admit_witness(&mut ledger));
    assert!(ledger.member("tie").is_witness());
    let volunteer = Command::Volunteer {
        address: "tie.example:7443".into(),
        level: Level::NEWEST,
    };
    accepted(ledger.ask(9, &volunteer));
    let recipient = Command::PublishRecipient {
        recipient: "age1".into(),
    };
    for command in [recipient, revoke("four"), remove(WEB)] {
        assert!(
            ledger.refused(9, &command).contains("is a witness"),
            "{command:?}"
        );
    }
    assert!(rejection(ledger.invite(9, "acme", NOW_MS + 1)).contains("is a witness"));
}

pub(super) fn sourced(member: &str) -> WorkloadSpec {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "files"},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    });
    let mut spec = WorkloadSpec {
        manifests: vec![Manifest::try_from(claim).unwrap()],
        data: serde_json::from_value(json!({"driver": "Volumes"})).unwrap(),
        source: serde_json::from_value(json!({"member": member})).unwrap(),
        ..spec(Mode::Single, 1)
    };
    spec.failover.standby = 1;
    spec
}

pub(super) fn put(ledger: &Ledger, spec: WorkloadSpec) -> Command {
    let key = workload(WEB);
    let base = ledger
        .state
        .workloads
        .get(&key)
        .map_or(Generation(0), |row| row.generation);
    Command::PutWorkload { key, base, spec }
}

pub(super) fn upgraded_to(level: Level) -> Ledger {
    let mut ledger = Ledger::of(4);
    ledger.state.level = level;
    for (name, ..) in MEMBERS {
        ledger.state.member_mut(&member(name)).unwrap().level = level;
    }
    ledger
}

#[test]
fn the_data_of_a_source_begins_there_and_the_source_stays_until_it_is_revoked() {
    let mut ledger = upgraded_to(Level::SOURCES);
    assert!(
        ledger
            .refused(1, &put(&ledger, sourced("two")))
            .contains("a cluster of owner 'acme'")
    );
    accepted(ledger.ask(1, &put(&ledger, sourced("four"))));
    assert_eq!(
        ledger.state.lineage(&workload(WEB)).unwrap().source,
        member("four")
    );
    let ordinary = WorkloadSpec {
        source: None,
        ..sourced("four")
    };
    for spec in [sourced("one"), ordinary.clone()] {
        assert!(
            ledger
                .refused(1, &put(&ledger, spec))
                .contains("cannot change")
        );
    }
    accepted(ledger.ask(1, &revoke("four")));
    accepted(ledger.ask(1, &put(&ledger, ordinary)));
}

#[test]
fn a_deletion_waits_until_the_newest_data_is_in_the_source() {
    let mut ledger = upgraded_to(Level::SOURCES);
    accepted(ledger.ask(1, &put(&ledger, sourced("four"))));
    ledger.state.lineage_mut(&workload(WEB)).unwrap().source = member("one");
    assert!(
        ledger
            .refused(1, &remove(WEB))
            .contains("kubectl hanse promote shop/web four")
    );
    ledger.state.lineage_mut(&workload(WEB)).unwrap().source = member("four");
    accepted(ledger.ask(1, &remove(WEB)));
}

#[test]
fn a_workload_that_is_created_again_starts_in_its_orphaned_primary() {
    let mut ledger = upgraded_to(Level::SOURCES);
    accepted(ledger.ask(1, &put(&ledger, sourced("four"))));
    ledger.state.lineage_mut(&workload(WEB)).unwrap().source = member("one");
    let orphan = Command::RemoveWorkload {
        key: workload(WEB),
        seen: Generation(0),
        orphan: true,
    };
    accepted(ledger.ask(1, &orphan));
    accepted(ledger.ask(1, &put(&ledger, sourced("four"))));
    assert_eq!(
        ledger.state.lineage(&workload(WEB)).unwrap().source,
        member("one")
    );
}

#[test]
fn a_rescue_file_admits_its_own_owner_for_a_year_until_it_is_replaced_or_used() {
    const YEAR_MS: u64 = 365 * 24 * 60 * 60 * 1_000;
    let invite = |seed, owner: &str| Command::Invite {
        invitation: key(seed).public(),
        owner: owner.parse().unwrap(),
        expires_ms: NOW_MS + YEAR_MS,
    };
    let mut ledger = upgraded_to(Level::SOURCES);
    ledger.state.level = Level::TRAFFIC;
    assert!(ledger.refused(1, &invite(98, "acme")).contains("31 days"));
    ledger.state.level = Level::SOURCES;
    assert!(
        ledger
            .refused(1, &invite(98, "stranger"))
            .contains("31 days")
    );
    accepted(ledger.ask(1, &invite(98, "acme")));
    accepted(ledger.ask(1, &invite(99, "acme")));
    assert_eq!(
        ledger.state.invitations.keys().collect::<Vec<_>>(),
        [&key(99).public()]
    );
    assert!(ledger.member("one").trust.rescue.is_some());
    accepted(ledger.admit(newcomer("spare", "acme", 9), 9));
    assert_eq!(ledger.member("one").trust.rescue, None);
}

#[test]
fn a_rescue_file_admits_no_cluster_while_a_cluster_of_its_owner_has_a_lease() {
    let mut ledger = upgraded_to(Level::NARROW_INVITATIONS);
    accepted(ledger.invite(1, "acme", NOW_MS + 365 * 24 * 60 * 60 * 1_000));
    for name in ["one", "four"] {
        let refusal = rejection(ledger.admit(newcomer("spare", "acme", 9), 9));
        assert!(refusal.contains("only while no cluster"), "{refusal}");
        ledger.expire(&[name]);
    }
    accepted(ledger.admit(newcomer("spare", "acme", 9), 9));
}

#[test]
fn a_rescue_cluster_gets_only_the_keys_that_are_made_while_it_is_alone() {
    let mut ledger = upgraded_to(Level::NARROW_INVITATIONS);
    let circle = |id| CircleRef {
        id: Digest([id; 32]),
        owner: "acme".parse().unwrap(),
        audience: spec(Mode::Divided, 1).audience(&"shop".parse().unwrap()),
    };
    let share = KeyShare {
        key: key(1).public(),
        ciphertext: String::new(),
    };
    let shares = [(member("one"), share)].into();
    accepted(ledger.ask(
        1,
        &Command::ShareKey {
            circle: circle(1),
            shares,
        },
    ));
    accepted(ledger.invite(1, "acme", NOW_MS + 365 * 24 * 60 * 60 * 1_000));
    ledger.expire(&["one", "four"]);
    accepted(ledger.admit(newcomer("spare", "acme", 9), 9));
    let spare = ledger.state.members.get_mut(&member("spare")).unwrap();
    spare.trust.recipient = Some("age1".into());
    let gets = |state: &State| {
        [1, 2].map(|id| {
            state
                .readers(&circle(id))
                .unwrap()
                .missing
                .contains_key(&member("spare"))
        })
    };
    assert_eq!(gets(&ledger.state), [false, true]);
    ledger.state.members.get_mut(&member("one")).unwrap().lease = Lease::Held { epoch: Epoch(99) };
    assert_eq!(gets(&ledger.state), [false, false]);
}

#[test]
fn the_invitation_of_a_witness_admits_no_cluster() {
    let mut ledger = upgraded_to(Level::NARROW_INVITATIONS);
    let invite = Command::InviteWitness {
        invitation: key(99).public(),
        owner: "acme".parse().unwrap(),
        expires_ms: NOW_MS + 1,
    };
    accepted(ledger.ask(1, &invite));
    let refusal = rejection(ledger.admit(newcomer("thief", "acme", 8), 8));
    assert!(refusal.contains("only a witness"), "{refusal}");
    accepted(admit_witness(&mut ledger));
}

#[test]
fn only_a_follower_itself_takes_the_source_over_and_no_older_version_takes_it_back() {
    let mut ledger = upgraded_to(Level::SESSIONS);
    accepted(ledger.ask(4, &put(&ledger, sourced("four"))));
    let mut moved = sourced("one");
    moved.source.as_mut().unwrap().takeovers = 1;
    assert!(
        ledger
            .refused(4, &put(&ledger, moved.clone()))
            .contains("only one itself")
    );
    assert!(
        ledger
            .refused(1, &put(&ledger, moved.clone()))
            .contains("neither a host nor a follower")
    );
    ledger
        .state
        .prepared
        .insert(workload(WEB), member("one"), Epoch(1));
    accepted(ledger.ask(1, &put(&ledger, moved)));
    assert!(
        ledger
            .refused(4, &put(&ledger, sourced("four")))
            .contains("one has taken the source over")
    );
}
