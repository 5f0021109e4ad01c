use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use hanse_core::{
    id::{Epoch, PrivateKey},
    schedule::Diagnosis,
    slice::{HostStanding, HostState},
    state::AHEAD,
    workload::{Adopt, Mode, OnImmutable, PlacementRules, Scales, VolumePolicy, Volumes},
};
use hanse_operator_member::fixture::{signed, slice};
use serde_json::json;

use super::*;
use crate::observe::workloads::{
    gitops::{Divergence, Turn},
    memory::Memories,
    spec::{object_of, spec_of},
};

fn spec(replicas: u32) -> WorkloadSpec {
    let rules = PlacementRules {
        replicas: Some(replicas),
        scales: Some(Scales {
            kind: "Deployment".to_owned(),
            name: "web".to_owned(),
        }),
        match_labels: BTreeMap::from([("gpu".to_owned(), "h200".to_owned())]),
        domicile: BTreeSet::from(["EU".to_owned()]),
        ..PlacementRules::new(Mode::Divided)
    };
    let manifest =
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}});
    let spec = WorkloadSpec::new(vec![manifest], rules, &"shop".parse().unwrap()).unwrap();
    WorkloadSpec {
        suspend: true,
        volumes: Volumes {
            on_move: VolumePolicy::Delete,
            on_delete: VolumePolicy::Retain,
        },
        adopt: Adopt::IfUnchanged,
        on_immutable: OnImmutable::Recreate,
        ..spec
    }
}

fn synced(generation: u64, replicas: u32) -> Synced {
    Synced {
        generation: Generation(generation),
        digest: spec(replicas).digest(),
    }
}

/// An object with a finalizer and this number of replicas.
fn object(replicas: u32, synced: Option<Synced>) -> Written {
    Written {
        deleting: false,
        evicted: None,
        guarded: true,
        synced,
        status_generation: Generation(0),
        spec: Ok(spec(replicas)),
    }
}

fn owned(generation: u64, replicas: u32) -> OwnedWorkload {
    OwnedWorkload {
        drill: None,
        records: None,
        tenure: None,
        name_reports: BTreeMap::new(),
        proof: signed("acme/shop/web", &spec(replicas)),
        spec: Arc::new(spec(replicas)),
        generation: Generation(generation),
        home: "acme-1".parse().unwrap(),
        born: Generation(3),
        removed: false,
        hosts: [].into_iter().collect(),
        diagnosis: Diagnosis::default(),
        shortage: None,
        lineage: None,
        rollout: None,
    }
}

fn removing(lease_held: bool) -> OwnedWorkload {
    let host = HostStanding {
        replicas: 0,
        surge: 0,
        host: HostState::Well,
        epoch: Epoch(9),
        reason: None,
        removing: true,
        standby: false,
        lease_held,
        report: None,
    };
    OwnedWorkload {
        removed: true,
        hosts: [("beta-1".parse().unwrap(), host)].into_iter().collect(),
        ..owned(9, 1)
    }
}

/// The facts about an object without `GitOps`, Secrets or host names, in a namespace of its owner.
fn plain<'a>(object: Option<&'a Written>, memory: &'a Memory, view: View<'a>) -> Facts<'a> {
    Facts {
        object,
        memory,
        view,
        gitops: None,
        version: None,
        guest_namespace: None,
        misspelt_name: None,
        sealed: Sealed::AsWritten,
    }
}

/// The decision from [`plain`] facts.
fn plainly(object: Option<&Written>, memory: &Memory, view: View<'_>) -> Decision {
    match decide(&plain(object, memory, view)) {
        Plan::Execute(decision) => decision,
        plan => panic!("plain facts led to {plan:?}"),
    }
}

/// The plan at index 20, after `change` has changed the [`plain`] facts.
fn planned(
    object: &Written,
    owned: Option<&OwnedWorkload>,
    change: impl FnOnce(&mut Facts<'_>),
) -> Plan {
    let memory = Memory::default();
    let view = View {
        index: 20,
        owned,
        succession: None,
    };
    let mut facts = plain(Some(object), &memory, view);
    change(&mut facts);
    decide(&facts)
}

fn decided(object: Option<&Written>, owned: Option<&OwnedWorkload>, index: u64) -> Decision {
    let succession = None;
    let view = View {
        index,
        owned,
        succession,
    };
    plainly(object, &Memory::default(), view)
}

fn put(base: u64, replicas: u32) -> Decision {
    Decision::Put {
        base: Generation(base),
        spec: Box::new(spec(replicas)),
    }
}

#[test]
fn a_new_object_is_guarded_then_proposed() {
    let new = object(1, None);
    let bare = Written {
        guarded: false,
        ..new.clone()
    };
    assert_eq!(decided(Some(&bare), None, 20), Decision::Guard);
    assert_eq!(decided(Some(&new), None, 20), put(0, 1));
}

#[test]
fn an_edit_is_proposed_on_top_of_the_generation_it_was_made_on() {
    let edited = object(2, Some(synced(5, 1)));
    assert_eq!(decided(Some(&edited), Some(&owned(5, 1)), 20), put(5, 2));
}

#[test]
fn an_edit_without_the_annotation_is_based_on_the_generation_in_the_status() {
    let replaced = Written {
        status_generation: Generation(5),
        ..object(2, None)
    };
    assert_eq!(decided(Some(&replaced), Some(&owned(5, 1)), 20), put(5, 2));
}

#[test]
fn an_edit_made_on_an_older_generation_is_overruled() {
    let edited = object(2, Some(synced(5, 1)));
    let base = Generation(5);
    assert_eq!(
        decided(Some(&edited), Some(&owned(7, 3)), 20),
        Decision::Overrule { base }
    );
}

#[test]
fn an_unedited_object_follows_the_ledger() {
    let at_5 = object(1, Some(synced(5, 1)));
    let decisions = [
        decided(Some(&at_5), Some(&owned(5, 1)), 20),
        decided(Some(&at_5), Some(&owned(7, 3)), 20),
        // Another author's edit made the same spec: only the annotation is outdated.
        decided(Some(&object(3, Some(synced(5, 1)))), Some(&owned(7, 3)), 20),
        decided(Some(&object(3, None)), Some(&owned(7, 3)), 20),
    ];
    assert_eq!(
        decisions,
        [
            Decision::Settled,
            Decision::Follow,
            Decision::Follow,
            Decision::Follow
        ]
    );
}

#[test]
fn a_slice_older_than_what_this_cluster_committed_decides_nothing() {
    let at_9 = object(1, Some(synced(9, 1)));
    assert_eq!(decided(Some(&at_9), None, 8), Decision::Wait);
    assert_eq!(decided(Some(&at_9), Some(&owned(5, 2)), 8), Decision::Wait);
    // A further edit does not wait: it is made on top of generation 9.
    let edited = object(2, Some(synced(9, 1)));
    assert_eq!(decided(Some(&edited), Some(&owned(5, 3)), 8), put(9, 2));
}

#[test]
fn what_this_process_wrote_is_used_before_the_watch_shows_it() {
    let memory = Memory {
        synced: Some(synced(9, 2)),
        ..Memory::default()
    };
    let owned = owned(9, 2);
    let view = View {
        index: 9,
        owned: Some(&owned),
        succession: None,
    };
    let seen = object(2, Some(synced(5, 1)));
    assert_eq!(plainly(Some(&seen), &memory, view), Decision::Settled);
}

#[test]
fn no_workload_is_mirrored_into_the_namespace_of_a_guest() {
    let plan = planned(&object(1, None), Some(&owned(5, 1)), |facts| {
        facts.object = None;
        facts.guest_namespace = Some("shop");
    });
    assert_eq!(plan, Plan::AwaitNamespace);
}

#[test]
fn a_workload_of_another_cluster_is_mirrored() {
    assert_eq!(decided(None, Some(&owned(5, 1)), 20), Decision::Mirror);
    assert_eq!(decided(None, Some(&removing(true)), 20), Decision::Settled);
    assert_eq!(decided(None, None, 20), Decision::Settled);
}

#[test]
fn a_copy_is_deleted_only_if_the_ledger_provably_had_the_workload() {
    let copy = object(1, Some(synced(9, 1)));
    let decisions = [
        decided(Some(&copy), None, 9),
        decided(Some(&copy), Some(&removing(true)), 20),
        // It was never committed: a new object, although the slice has no row for it.
        decided(Some(&object(1, None)), None, 9),
    ];
    assert_eq!(decisions, [Decision::Drop, Decision::Drop, put(0, 1)]);
}

#[test]
fn a_new_object_is_another_workload_than_the_one_of_its_name_that_is_removed() {
    let new = object(1, None);
    assert_eq!(decided(Some(&new), Some(&removing(true)), 20), put(0, 1));
    // Deleting the copy of the earlier workload proposes nothing about the new workload.
    let earlier = Written {
        deleting: true,
        ..object(1, Some(synced(2, 1)))
    };
    assert_eq!(
        decided(Some(&earlier), Some(&owned(5, 1)), 20),
        Decision::Release
    );
}

#[test]
fn an_object_that_goes_with_its_namespace_or_its_definition_deletes_nothing() {
    let owned = owned(5, 1);
    for eviction in [Eviction::Namespace, Eviction::Definition] {
        let evicted = Written {
            deleting: true,
            evicted: Some(eviction),
            ..object(1, Some(synced(5, 1)))
        };
        let evict = Decision::Evict(eviction);
        assert_eq!(decided(Some(&evicted), Some(&owned), 20), evict);
    }
    assert_eq!(decided(None, Some(&owned), 20), Decision::Mirror);
}

#[test]
fn a_deletion_is_proposed_and_released_when_no_host_with_a_lease_has_the_workload() {
    let deleting = Written {
        deleting: true,
        ..object(1, Some(synced(5, 1)))
    };
    let decisions = [
        decided(Some(&deleting), Some(&owned(5, 1)), 20),
        decided(Some(&deleting), Some(&removing(true)), 20),
        decided(Some(&deleting), Some(&removing(false)), 20),
        decided(Some(&deleting), None, 20),
        // A slice that does not have the workload yet does not prevent the proposal of its removal.
        decided(Some(&deleting), None, 4),
    ];
    assert_eq!(
        decisions,
        [
            Decision::Remove {
                seen: Generation(5)
            },
            Decision::Wait,
            Decision::Release,
            Decision::Release,
            Decision::Remove {
                seen: Generation(5)
            }
        ]
    );
}

#[test]
fn after_a_removal_was_accepted_an_older_slice_does_not_restore_the_workload() {
    let memory = Memory {
        decided: 12,
        ..Memory::default()
    };
    let owned = owned(5, 1);
    let view = |index| View {
        index,
        owned: Some(&owned),
        succession: None,
    };
    assert_eq!(plainly(None, &memory, view(11)), Decision::Wait);
    assert_eq!(
        plainly(Some(&object(1, None)), &memory, view(11)),
        Decision::Wait
    );
}

#[test]
fn an_invalid_object_is_reported_and_not_proposed() {
    let nameless = json!({"apiVersion": "v1", "kind": "ConfigMap"});
    let rules = spec(1).placement;
    let error = WorkloadSpec::new(vec![nameless], rules, &"shop".parse().unwrap()).unwrap_err();
    let invalid = Written {
        spec: Err(error),
        ..object(1, None)
    };
    let rejected = Memory {
        rejected: Some((spec(1).digest(), "no".into())),
        ..Memory::default()
    };
    let view = View {
        index: 20,
        owned: None,
        succession: None,
    };
    assert_eq!(
        [
            decided(Some(&invalid), None, 20),
            plainly(Some(&object(1, None)), &rejected, view)
        ],
        [
            Decision::Invalid {
                message: "a manifest must have `metadata.name`, a non-empty string".into()
            },
            Decision::Invalid {
                message: "no".into()
            }
        ]
    );
}

#[test]
fn a_spec_converted_to_an_object_and_back_is_unchanged() {
    let back = spec_of(&object_of(&spec(3)), &"shop".parse().unwrap());
    assert_eq!(back, Ok(spec(3)));
}

#[test]
fn a_workload_is_taken_over_only_as_its_home_has_signed_it() {
    let slice = slice("acme", "acme-1", 9);
    let is_signed = |key: &str, change: &dyn Fn(&mut OwnedWorkload)| {
        let mut owned = owned(5, 1);
        change(&mut owned);
        owned.is_signed(&key.parse().unwrap(), &slice)
    };
    assert!(is_signed("acme/shop/web", &|_| {}));
    assert!(!is_signed("acme/kube-system/web", &|_| {}));
    assert!(!is_signed("acme/shop/web", &|row| row.home = "acme-2".parse().unwrap()));
    assert!(!is_signed("acme/shop/web", &|row| {
        Arc::make_mut(&mut row.proof).body = signed("acme/shop/web", &spec(9)).body.clone();
    }));
    assert!(!is_signed("acme/shop/web", &|row| {
        Arc::make_mut(&mut row.proof).issuer = PrivateKey::from_seed(&[2; 32]).public();
    }));
}

#[test]
fn a_workload_that_only_newer_builds_can_read_ends_no_stream_and_is_not_taken_over() {
    let mut newer = owned(5, 1);
    let proof = Arc::make_mut(&mut newer.proof);
    proof.body = proof
        .body
        .replacen("\"spec\":{", "\"spec\":{\"later\":1,", 1);
    assert!(proof.body.contains("later"));
    let text = serde_json::to_string(&newer).unwrap();
    assert_eq!(serde_json::from_str::<OwnedWorkload>(&text).unwrap(), newer);
    assert!(!newer.is_signed(
        &"acme/shop/web".parse().unwrap(),
        &slice("acme", "acme-1", 9)
    ));
}

#[test]
fn an_object_from_before_the_last_write_is_no_edit() {
    let memories = Memories::default();
    let at = ("shop".into(), "web".into());
    let of_generation = |generation| {
        let mut object = FederatedWorkload::new("web", object_of(&spec(1)));
        object.metadata.generation = Some(generation);
        object
    };
    memories.note_synced(&at, &of_generation(7), Some(synced(5, 1)));
    for (generation, expected) in [(6, None), (7, Some(synced(5, 1))), (8, Some(synced(5, 1)))] {
        let memory = memories.recall(&at, Some(&of_generation(generation)));
        assert_eq!(memory.synced, expected, "{generation}");
    }
}

#[test]
fn the_annotation_is_read_back_in_its_own_federation_only() {
    let federation = FederationId([1; 16]);
    let mut object = FederatedWorkload::new("web", object_of(&spec(1)));
    let annotations = object.annotations_mut();
    annotations.insert(names::SYNCED_ANNOTATION.into(), synced(5, 1).to_string());
    annotations.insert(FEDERATION_ANNOTATION.into(), federation.to_string());
    let read = |object: &FederatedWorkload, federation| {
        Written::read(object, &federation, Ok(spec(1))).synced
    };
    assert_eq!(read(&object, federation), Some(synced(5, 1)));
    assert_eq!(read(&object, FederationId([2; 16])), None);

    // A copy has the annotations of the first.
    object.metadata.uid = Some("a".to_owned());
    object.metadata.namespace = Some("shop".to_owned());
    for (of, is_its) in [
        ("a", true),
        ("b", false),
        ("shop/web", true),
        ("shop/db", false),
    ] {
        let name = names::OBJECT_ANNOTATION.to_owned();
        let of = of.to_owned();
        object.annotations_mut().insert(name, of);
        assert_eq!(read(&object, federation).is_some(), is_its);
    }
}

#[test]
fn what_a_ledger_that_went_on_alone_lacks_is_proposed_again_and_what_it_had_is_not() {
    // Its replica had the entries up to 100, as a backup from before another ledger went on.
    let index = 2 * AHEAD + 100;
    let lacks = 101;
    let by = hanse_core::id::PublicKey([2; 32]);
    let decided = |object: &Written, owned: Option<&OwnedWorkload>| {
        let view = View {
            index: index + 5,
            owned,
            succession: Some(Succession { index, by, lacks }),
        };
        plainly(Some(object), &Memory::default(), view)
    };
    let lost = object(2, Some(synced(101, 2)));
    assert_eq!(decided(&lost, None), put(0, 2));
    assert_eq!(decided(&lost, Some(&owned(90, 1))), put(90, 2));
    assert_eq!(decided(&lost, Some(&owned(90, 2))), Decision::Follow);
    let later = object(2, Some(synced(AHEAD + 120, 2)));
    assert_eq!(decided(&later, None), put(0, 2));
    let removed = object(2, Some(synced(100, 2)));
    assert_eq!(decided(&removed, None), Decision::Drop);
    let removed_since = object(2, Some(synced(index, 2)));
    assert_eq!(decided(&removed_since, None), Decision::Drop);
}

fn unguarded(object: &Written) -> Written {
    Written {
        guarded: false,
        ..object.clone()
    }
}

fn refused_for_guest() -> Plan {
    let label = names::GUEST_LABEL;
    Plan::Execute(Decision::Invalid {
        message: format!(
            "namespace 'shop' belongs to a guest (label `{label}`); create the workload in another namespace"
        ),
    })
}

#[test]
fn a_guests_namespace_and_then_a_misspelt_name_stop_a_proposal_and_nothing_else() {
    let edited = object(2, Some(synced(5, 1)));
    let bare = unguarded(&edited);
    let unedited = object(1, Some(synced(5, 1)));
    let row = owned(5, 1);
    let guest = Some("shop");
    for (written, guest_namespace, misspelt_name, expected) in [
        (&edited, guest, None, refused_for_guest()),
        (&bare, guest, None, refused_for_guest()),
        (&edited, guest, Some(1), refused_for_guest()),
        (&edited, None, Some(1), Plan::RefuseName(1)),
        (&bare, None, Some(1), Plan::Execute(Decision::Guard)),
        (&unedited, guest, Some(1), Plan::Execute(Decision::Settled)),
    ] {
        let plan = planned(written, Some(&row), |facts| {
            facts.guest_namespace = guest_namespace;
            facts.misspelt_name = misspelt_name;
        });
        assert_eq!(plan, expected);
    }
}

#[test]
fn an_edit_that_equals_the_ledger_once_it_is_sealed_is_not_overruled() {
    let late = object(2, Some(synced(5, 1)));
    let bare = unguarded(&late);
    let timely = object(2, Some(synced(7, 3)));
    let row = owned(7, 3);
    let base = Generation(5);
    for (written, sealed, expected) in [
        (&late, Sealed::NotCompared, Plan::CompareSealed { base }),
        (
            &late,
            Sealed::Different,
            Plan::Execute(Decision::Overrule { base }),
        ),
        (&late, Sealed::Equal, Plan::Execute(put(7, 2))),
        (&bare, Sealed::Equal, Plan::Execute(Decision::Guard)),
        // Only an overruled edit asks for the comparison.
        (&timely, Sealed::NotCompared, Plan::Execute(put(7, 2))),
    ] {
        let plan = planned(written, Some(&row), |facts| facts.sealed = sealed);
        assert_eq!(plan, expected);
    }
}

/// A `GitOps` object outside the home, with a commit that is not recorded.
const ELSEWHERE: GitOpsFacts = GitOpsFacts {
    is_home: false,
    is_recorded: false,
    is_handed_over: true,
};

#[test]
fn a_gitops_object_asks_for_its_version_only_if_no_other_fact_decides() {
    let unedited = object(1, Some(synced(5, 1)));
    let edited = object(2, Some(synced(5, 1)));
    let bare = unguarded(&edited);
    let ahead = object(2, Some(synced(30, 2)));
    let deleting = Written {
        deleting: true,
        ..edited.clone()
    };
    let row = owned(5, 1);
    let home = GitOpsFacts {
        is_home: true,
        ..ELSEWHERE
    };
    let recorded = GitOpsFacts {
        is_recorded: true,
        ..ELSEWHERE
    };
    let kept = GitOpsFacts {
        is_handed_over: false,
        ..ELSEWHERE
    };
    let catch_up = |is_unedited, is_recorded| {
        Plan::GitOps(Action::CatchUp {
            is_unedited,
            is_recorded,
        })
    };
    let seen = Generation(5);
    for (written, standing, expected) in [
        (&unedited, home, catch_up(true, false)),
        (&unedited, recorded, catch_up(true, true)),
        (&edited, recorded, catch_up(false, true)),
        (&edited, home, Plan::Execute(put(5, 2))),
        (&ahead, ELSEWHERE, Plan::Execute(Decision::Wait)),
        (
            &deleting,
            ELSEWHERE,
            Plan::Execute(Decision::Remove { seen }),
        ),
        (&bare, kept, Plan::Execute(Decision::Guard)),
        (&edited, kept, Plan::GitOps(Action::HandOver)),
        (&edited, ELSEWHERE, Plan::FindVersion),
    ] {
        let plan = planned(written, Some(&row), |facts| facts.gitops = Some(standing));
        assert_eq!(plan, expected);
    }
}

#[test]
fn a_gitops_object_is_neither_rewritten_nor_deleted_and_is_proposed_only_in_its_turn() {
    let edited = object(2, Some(synced(5, 1)));
    let row = owned(7, 3);
    let live = Some(&row);
    let rest = Some(Duration::from_mins(1));
    let waits = Some(Version::New(Turn::Wait(rest)));
    let takes_over = Some(Version::New(Turn::TakeOver));
    let mark = Action::Mark {
        generation: Generation(7),
        digest: spec(2).digest(),
    };
    let supersede = Action::Supersede(row.home.clone());
    let await_home = Action::Leave(Divergence::WaitingForHome(row.home.clone()), rest);
    let outlive = |rest| Plan::GitOps(Action::Leave(Divergence::DeletedElsewhere, rest));
    for (owned, version, expected) in [
        (live, None, Plan::FindVersion),
        (live, Some(Version::Current), Plan::GitOps(mark)),
        (live, Some(Version::Recorded), Plan::GitOps(supersede)),
        (live, Some(Version::Earlier), Plan::GitOps(Action::Record)),
        (live, waits, Plan::GitOps(await_home)),
        (live, takes_over, Plan::Execute(put(7, 2))),
        (None, None, Plan::FindVersion),
        (None, Some(Version::Recorded), outlive(None)),
        (None, waits, outlive(rest)),
        (None, takes_over, Plan::Execute(put(0, 2))),
    ] {
        let plan = planned(&edited, owned, |facts| {
            facts.gitops = Some(ELSEWHERE);
            facts.version = version;
        });
        assert_eq!(plan, expected);
    }
    let of_guest = planned(&edited, live, |facts| {
        facts.gitops = Some(ELSEWHERE);
        facts.version = takes_over;
        facts.guest_namespace = Some("shop");
    });
    assert_eq!(of_guest, refused_for_guest());
}
