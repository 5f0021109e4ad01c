//! Members whose volumes have several movers.

use std::{
    net::TcpListener,
    sync::Arc,
    thread,
    time::{Instant, SystemTime},
};

use parking_lot::Mutex;

use super::*;
use crate::{
    Pausable,
    base::role,
    follower::siblings::Siblings,
    primary::{pause, source},
    schedule,
    store::state::{self, Round},
};

struct Set {
    site: Site,
    siblings: Arc<Siblings>,
}

/// Gives each site a new process, as after a restart of all movers.
fn start<const N: usize>(sites: [Site; N]) -> [Set; N] {
    let sets = sites.map(|site| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = listener.local_addr().unwrap().to_string();
        (site, own, listener)
    });
    let addresses: Vec<_> = sets.iter().map(|(_, own, _)| own.clone()).collect();
    sets.map(|(site, own, listener)| {
        site.order("sets", &addresses.join("\n"));
        // A Service keeps its name through a restart, and these addresses change.
        site.store()
            .update(|state| {
                if let Some(staged) = &mut state.staged {
                    staged.round.movers.clone_from(&addresses);
                }
            })
            .unwrap();
        let siblings = Siblings::start(own, false, site.paths.clone(), listener).unwrap();
        Set { site, siblings }
    })
}

fn member<const N: usize>() -> [Set; N] {
    start([(); N].map(|()| Site::new()))
}

impl Set {
    fn try_to_serve(&self) -> Result<String> {
        let (paths, siblings) = (self.site.paths.clone(), Some(self.siblings.clone()));
        let primary =
            Primary::start_with(paths, ([127, 0, 0, 1], 0).into(), None, siblings, MAX_PAUSE)?;
        Ok(primary.address().to_string())
    }
}

/// A primary whose sets each have the file `file`, and the addresses of its movers.
fn primary<const N: usize>() -> ([Set; N], [String; N]) {
    let sets = member();
    let sources = sets.each_ref().map(|set| {
        set.site.write("file", "1");
        set.try_to_serve().unwrap()
    });
    (sets, sources)
}

/// Runs one round, and returns the problem of each mover.
fn round<const N: usize>(follower: &[Set; N], sources: &[String; N]) -> Vec<Option<String>> {
    thread::scope(|scope| {
        let mut movers = Vec::new();
        for (set, source) in follower.iter().zip(sources) {
            movers.push(scope.spawn(move || {
                let round = if set.siblings.is_first() {
                    set.siblings.begin(|| None).unwrap()
                } else {
                    set.siblings.join(Duration::from_mins(1)).unwrap()
                };
                let copied = set.site.follow(source).copy_with(&set.siblings, &round);
                copied.err().as_ref().map(problem::message)
            }));
        }
        movers
            .into_iter()
            .map(|mover| mover.join().unwrap())
            .collect()
    })
}

fn files<const N: usize>(member: &[Set; N]) -> [String; N] {
    member.each_ref().map(|set| set.site.read("file"))
}

/// A pod whose only process writes while it holds the lock and is not stopped.
#[derive(Clone, Default)]
struct Pod(Arc<Mutex<bool>>);

impl Pausable for Pod {
    fn stop(&self, _: Instant) -> bool {
        *self.0.lock() = true;
        true
    }

    fn resume(&self) {
        *self.0.lock() = false;
    }
}

#[test]
fn a_replica_is_never_copied_ahead_of_its_leader_to_either_of_two_followers() {
    let ((primary, sources), follower, other) = (primary::<3>(), member::<3>(), member::<3>());
    let pods = primary.each_ref().map(|set| {
        set.site.order("pause", "true");
        let (pod, store) = (Pod::default(), set.site.paths.store.clone());
        let fence = pod.clone();
        thread::spawn(move || pause::obey_pauses_up_to(MAX_PAUSE, &store, &fence));
        pod
    });
    let is_over = Mutex::new(false);
    let copies = thread::scope(|scope| {
        // The writer writes each number to the last set first, and to all other sets before the
        // next number.
        scope.spawn(|| {
            for (number, set) in (2..).flat_map(|number: u64| [2, 1, 0].map(|set| (number, set))) {
                loop {
                    let is_stopped = pods[set].0.lock();
                    if *is_over.lock() {
                        return;
                    } else if !*is_stopped {
                        break primary[set].site.write("file", number.to_string());
                    }
                    drop(is_stopped);
                    thread::yield_now();
                }
            }
        });
        // A fence that has not yet taken its lock fails the first pauses.
        let whole = (0..40).filter(|_| {
            let beside = scope.spawn(|| round(&other, &sources));
            [round(&follower, &sources), beside.join().unwrap()]
                .concat()
                .iter()
                .all(Option::is_none)
        });
        let copies: Vec<_> = whole
            .flat_map(|_| {
                [&follower, &other]
                    .map(|member| files(member).map(|text| text.parse::<u64>().unwrap()))
            })
            .take(12)
            .collect();
        *is_over.lock() = true;
        copies
    });
    assert_eq!(copies.len(), 12);
    for [last, middle, leader] in copies {
        assert!(
            last <= middle && middle <= leader && leader <= last + 1,
            "{last} {middle} {leader}"
        );
    }
    let times = follower.each_ref().map(|set| set.site.follow("").as_of());
    assert_eq!(times, [times[0]; 3]);
}

#[test]
fn a_part_that_one_mover_refuses_changes_no_volume_and_all_movers_name_the_cause() {
    let ((primary, sources), follower) = (primary::<2>(), member::<2>());
    assert_eq!(round(&follower, &sources), [None, None]);
    primary[0].site.write("file", "2");
    fs::remove_file(primary[1].site.path("file")).unwrap();
    let problems = round(&follower, &sources);
    assert!(
        problems[0] == problems[1]
            && problems[0]
                .as_ref()
                .unwrap()
                .contains("is empty in the primary"),
        "{problems:?}"
    );
    assert_eq!(files(&follower), ["1", "1"]);
    primary[1].site.write("file", "2");
    assert_eq!(round(&follower, &sources), [None, None]);
    assert_eq!(files(&follower), ["2", "2"]);
}

#[test]
fn after_a_crash_a_round_is_restored_in_all_sets_or_in_none() {
    for (staged, restored, expected) in [(1, 0, "1"), (2, 0, "2"), (2, 1, "2")] {
        let ((primary, sources), follower) = (primary::<2>(), member::<2>());
        assert_eq!(round(&follower, &sources), [None, None]);
        let interrupted = Round {
            id: Id::random(),
            as_of: SystemTime::now(),
            handover: None,
            movers: follower[0].siblings.all().unwrap(),
        };
        for set in 0..staged {
            primary[set].site.write("file", "2");
            follower[set]
                .site
                .follow(&sources[set])
                .stage(&interrupted)
                .unwrap();
        }
        for set in &follower[..restored] {
            set.site.follow("").settle(&set.siblings).unwrap();
        }
        let promoted = start(follower.map(|set| set.site));
        for set in &promoted {
            schedule::finish_round(&set.site.paths, &set.siblings).unwrap();
            set.try_to_serve().unwrap();
        }
        assert_eq!(
            files(&promoted),
            [expected; 2],
            "{staged} staged, {restored} restored"
        );
    }
}

#[test]
fn a_removal_in_one_set_keeps_the_copy_before_it_in_all_sets() {
    let ((primary, sources), follower) = (primary::<2>(), member::<2>());
    for name in ["a", "b", "c"] {
        primary[1].site.write(name, name);
    }
    assert_eq!(round(&follower, &sources), [None, None]);
    for name in ["a", "b", "c"] {
        fs::remove_file(primary[1].site.path(name)).unwrap();
    }
    assert_eq!(round(&follower, &sources), [None, None]);
    let [first, second] = follower.map(|set| state::load(&set.site.paths.store).unwrap().listed());
    assert_eq!((first.len(), first[0].as_of), (1, second[0].as_of));
}

#[test]
fn an_empty_set_is_served_only_if_it_is_new() {
    let sets = member::<2>();
    sets[0].site.write("file", "1");
    sets[1].site.order("expect", "true");
    let refusal = || problem::message(&sets[1].try_to_serve().unwrap_err());
    assert!(refusal().contains("have lost their data"));
    sets[0].try_to_serve().unwrap();
    let remember = |movers| {
        sets[0]
            .site
            .store()
            .update(|state| state.movers = movers)
            .unwrap();
    };
    remember(sets[0].siblings.all().unwrap());
    assert!(refusal().contains("have lost their data"));
    remember(Vec::new());
    sets[1].try_to_serve().unwrap();
}

#[test]
fn a_set_is_new_until_it_has_served_also_if_a_copy_is_made_before_its_start() {
    let (sets, follower) = (member::<2>(), Site::new());
    sets[0].site.write("file", "1");
    sets[1].site.order("expect", "true");
    let source = sets[0].try_to_serve().unwrap();
    follower.follow(&source).copy_once().unwrap();
    assert!(sets[1].siblings.is_new_set().unwrap());

    sets[1].try_to_serve().unwrap();
    follower.follow(&source).copy_once().unwrap();
    assert!(!sets[1].siblings.is_new_set().unwrap());
}

#[test]
fn no_application_starts_beside_a_mover_that_still_follows() {
    let (former, _, _) = pair();
    let follows = role::lock_as_follower(&former.paths.store).unwrap();
    let refusal = source::check_served(&former.paths).unwrap_err();
    assert_eq!(refusal.to_string(), "the mover still follows");
    drop(follows);
    source::check_served(&former.paths).unwrap();
}

#[test]
fn a_mover_restarts_for_a_new_role_and_at_the_start_and_the_end_of_a_resync() {
    let site = Site::new();
    site.order("role", "follower");
    for (key, value) in [("discard", "7"), ("discard", ""), ("role", "primary")] {
        let assignment = role::Assignment::read(&site.paths);
        site.order("keep", "{}");
        assert!(!assignment.is_outdated(&site.paths));
        site.order(key, value);
        assert!(assignment.is_outdated(&site.paths), "{key}: {value}");
    }
}
