//! Jobs take turns for GPUs, wait in the queues of hosts, and resume where there is room.

use super::*;
use crate::{
    cause::older::QUEUED,
    command::Failure,
    data::CopyReport,
    gateway::Gateway,
    workload::{DataRules, Share},
};

const NOW_MS: u64 = 1_797_595_200_000;
const TUNE: &str = "acme/lab/tune";

fn key(name: &str) -> WorkloadKey {
    name.parse().unwrap()
}

/// A `JobSet` whose only pod asks for these GPUs.
fn job(gpus: u32) -> WorkloadSpec {
    let pod = json!({
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{
            "resources": {"limits": {"nvidia.com/gpu": gpus}},
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        }],
    });
    let set = json!({
        "apiVersion": "jobset.x-k8s.io/v1alpha2", "kind": "JobSet", "metadata": {"name": "run"},
        "spec": {"replicatedJobs": [{"template": {"spec": {"template": {"spec": pod}}}}]},
    });
    let rules = PlacementRules::new(Mode::Single);
    let mut spec = WorkloadSpec::new(vec![set], rules, &key(TUNE).namespace).unwrap();
    spec.choose_edition(None, Level::JOBS);
    spec
}

fn job_with_data() -> WorkloadSpec {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "state"},
        "spec": {"resources": {"requests": {"storage": "1Gi"}}},
    });
    let mut spec = job(1);
    spec.manifests.push(claim.try_into().unwrap());
    (spec.failover.standby, spec.preemptible) = (1, true);
    spec.data = Some(Box::new(DataRules::default()));
    spec
}

impl Federation {
    /// Members with these free GPUs, which grant all jobs.
    fn with_gpus(members: &[(&str, u32)]) -> Self {
        let names: Vec<_> = members.iter().map(|(name, _)| *name).collect();
        let mut federation = Self::of(&names);
        (federation.state.level, federation.state.time_ms) = (Level::NEWEST, NOW_MS);
        for (name, gpus) in members {
            federation.change(name, |row| {
                row.level = Level::NEWEST;
                row.gateway = Some(Gateway {
                    key: row.key,
                    address: Some(format!("{name}:7445")),
                });
                grants(row)[0].kinds = job_with_data().kinds();
                grants(row)[0].limits.gateway = true;
            });
            federation.free_gpus(name, *gpus);
        }
        federation
    }

    fn limit_gpus(&mut self, gpus: u64) {
        let limits = [("nvidia.com/gpu".to_owned(), gpus * 1_000)].into();
        let published = [("acme-1".parse().unwrap(), limits)].into();
        self.state
            .standards
            .quotas
            .insert(crate::usage::Team::of(&key(TUNE)), published);
    }

    fn free_gpus(&mut self, name: &str, gpus: u32) {
        self.report_free(name, &json!({"nvidia.com/gpu": gpus, "pods": 100}), true);
    }

    fn submit(&mut self, name: &str, spec: &WorkloadSpec) {
        let home = format!("{}-1", key(name).owner).parse().unwrap();
        self.in_ledger(|state| state.suppose_put(home, &key(name), spec).unwrap());
    }

    /// Applies a plan. Returns the jobs that it starts, each with its host.
    fn starts(&mut self) -> String {
        let rows = self.plan().into_iter().filter(|row| row.share.is_some());
        let starts: Vec<_> = rows
            .map(|row| format!("{} in {}", row.workload.name, row.member))
            .collect();
        self.step();
        starts.join(", ")
    }

    fn position(&mut self, name: &str) -> Option<String> {
        self.plan();
        let why = found(&self.planner).remove(&key(name))?.0?;
        Some(
            why.strip_prefix("queued at position ")?
                .split(' ')
                .next()?
                .to_owned(),
        )
    }

    fn report_unready(&mut self, host: &str, message: &str) {
        self.come(&key(TUNE), host, PlacementPhase::Applied);
        let host: MemberName = host.parse().unwrap();
        let mut report = (**self.reports.get(&key(TUNE), &host).unwrap()).clone();
        (report.ready, report.message) = (0, message.to_owned());
        self.reports.insert(key(TUNE), host, report.into());
    }

    /// A follower reports a copy of this time, which has all writes of a source that has stopped.
    fn report_copy(&mut self, name: &str, as_of_ms: u64) {
        let member: MemberName = name.parse().unwrap();
        let epoch = *self.state.prepared.get(&key(TUNE), &member).unwrap();
        let rules = crate::health::Rules::default();
        let mut report =
            crate::health::report(epoch, Generation(0), &Share::default(), &[], &rules);
        report.copy = Some(Box::new(CopyReport {
            as_of_ms: Some(as_of_ms),
            is_current: true,
            complete_for: self.state.handover(&key(TUNE)),
            ..CopyReport::default()
        }));
        self.reports.insert(key(TUNE), member, report.into());
    }

    /// The job runs on the only GPU of acme-1, and beta-1 follows without a free GPU.
    fn training() -> Self {
        let mut federation = Self::with_gpus(&[("acme-1", 1), ("beta-1", 0)]);
        federation.submit(TUNE, &job_with_data());
        assert_eq!(federation.starts(), "tune in acme-1");
        federation.free_gpus("acme-1", 0);
        federation.come(&key(TUNE), "acme-1", PlacementPhase::Ready);
        assert_eq!(federation.step(), "beta-1 is ready (ready to take over)");
        federation.report_copy("beta-1", NOW_MS - 1_000);
        federation
    }

    /// The stopped source confirms its stop, and beta-1 copies the last checkpoint.
    fn hand_over(&mut self) {
        self.state.removals = PerHost::default();
        self.report_copy("beta-1", NOW_MS);
    }

    fn report_end(&mut self, member: &str, has_failed: bool) {
        let manifest = job(1).manifests.remove(0);
        let (id, manifest, member) = (manifest.id(), manifest.digest(), member.parse().unwrap());
        let ended = if has_failed {
            let failure = Failure {
                manifest,
                message: String::new(),
            };
            self.state.fail(&member, &key(TUNE), [(id, failure)].into())
        } else {
            self.state
                .complete(&member, &key(TUNE), [(id, manifest)].into())
        };
        ended.unwrap();
    }

    fn is_open(&self) -> bool {
        self.state.workloads[&key(TUNE)].is_open_job()
    }
}

#[test]
fn owners_take_turns_and_a_burst_overbooks_no_member() {
    let mut federation = Federation::with_gpus(&[("acme-1", 0), ("zeta-1", 0)]);
    for name in [
        "zeta/lab/z1",
        "acme/lab/a3",
        "acme/lab/a2",
        "acme/lab/a1",
        "zeta/lab/z2",
    ] {
        federation.submit(name, &job(1));
    }
    federation.submit(
        "acme/lab/urgent",
        &WorkloadSpec {
            priority: 1,
            ..job(1)
        },
    );
    assert_eq!(federation.starts(), "");
    let positions = ["urgent", "a3", "a1"]
        .map(|name| federation.position(&format!("acme/lab/{name}")).unwrap());
    assert_eq!(positions, ["1", "2", "4"]);

    federation.free_gpus("acme-1", 1);
    assert_eq!(federation.starts(), "z1 in acme-1");
    federation.free_gpus("acme-1", 3);
    assert_eq!(
        federation.starts(),
        "urgent in acme-1, a3 in acme-1, z2 in acme-1"
    );
    assert_eq!(federation.starts(), "");
    assert_eq!(federation.position("acme/lab/a2").unwrap(), "1");
}

#[test]
fn a_raised_quota_starts_the_waiting_job() {
    let mut federation = Federation::with_gpus(&[("acme-1", 8)]);
    federation.limit_gpus(1);
    federation.submit("acme/lab/a", &job(1));
    assert_eq!(federation.starts(), "a in acme-1");
    federation.submit("acme/lab/b", &job(1));
    assert_eq!(federation.position("acme/lab/b").unwrap(), "1");
    federation.limit_gpus(2);
    assert_eq!(federation.starts(), "b in acme-1");
}

#[test]
fn no_younger_job_takes_the_quota_that_a_large_job_waits_for() {
    let mut federation = Federation::with_gpus(&[("acme-1", 8)]);
    federation.limit_gpus(2);
    federation.submit(TUNE, &job(1));
    assert_eq!(federation.starts(), "tune in acme-1");
    federation.submit("acme/lab/large", &job(2));
    federation.submit("acme/lab/small", &job(1));
    federation.submit("acme/lab/plain", &job(0));
    federation.submit("acme/other/small", &job(1));
    assert_eq!(federation.starts(), "plain in acme-1, small in acme-1");
    assert_eq!(federation.position("acme/lab/small").unwrap(), "2");
    federation.report_end("acme-1", false);
    assert!(federation.starts().starts_with("large in acme-1"));
}

#[test]
fn a_job_that_fits_nowhere_blocks_no_smaller_job() {
    let mut federation = Federation::with_gpus(&[("acme-1", 1)]);
    federation.submit(TUNE, &job(8));
    federation.submit("acme/lab/small", &job(0));
    assert_eq!(federation.starts(), "small in acme-1");
    assert_eq!(federation.position(TUNE).unwrap(), "1");
}

#[test]
fn four_jobs_of_an_owner_wait_in_the_queue_of_a_member_with_such_nodes() {
    let mut federation = Federation::with_gpus(&[("acme-1", 0), ("beta-1", 0), ("gamma-1", 0)]);
    federation.report_free("beta-1", &json!({"cpu": 64, "pods": 100}), true);
    for name in ["beta-1", "gamma-1"] {
        federation.change(name, |row| {
            grants(row)[0].limits.queue = Some("lent".into());
        });
    }
    for number in 1..=6 {
        federation.submit(&format!("acme/lab/j{number}"), &job(1));
    }
    assert_eq!(
        federation.starts(),
        "j1 in gamma-1, j2 in gamma-1, j3 in gamma-1, j4 in gamma-1"
    );
    assert_eq!(federation.position("acme/lab/j6").unwrap(), "2");
    federation.come(&key("acme/lab/j1"), "gamma-1", PlacementPhase::Ready);
    assert_eq!(federation.starts(), "j5 in gamma-1");
}

#[test]
fn a_job_leaves_a_queue_or_a_host_without_nodes_only_for_free_room() {
    for (message, patience) in [(QUEUED, 60), ("has no node: ", 600)] {
        let mut federation = Federation::with_gpus(&[("acme-1", 1), ("beta-1", 0)]);
        federation.submit(TUNE, &job(1));
        assert_eq!(federation.starts(), "tune in acme-1");
        federation.report_unready("acme-1", message);
        federation.free_gpus("beta-1", 1);
        assert_eq!(federation.at(0) + &federation.at(patience - 1), "");
        federation.free_gpus("beta-1", 0);
        assert_eq!(federation.at(patience), "");
        federation.free_gpus("beta-1", 1);
        assert!(federation.at(patience + 1).starts_with("acme-1 - "));
        assert!(federation.at(patience + 2).starts_with("beta-1 1 "));
    }
}

#[test]
fn a_job_whose_pods_only_start_slowly_stays() {
    let mut federation = Federation::with_gpus(&[("acme-1", 1), ("beta-1", 1)]);
    federation.submit(TUNE, &job(1));
    assert_eq!(federation.starts(), "tune in acme-1");
    federation.report_unready("acme-1", "is starting its pods");
    assert_eq!(federation.at(0) + &federation.at(3_600), "");
}

#[test]
fn a_drained_or_lost_job_keeps_its_copies_and_waits_for_room() {
    for is_lost in [false, true] {
        let mut federation = Federation::training();
        if is_lost {
            federation.lose_and_fence("acme-1");
        } else {
            federation.schedule("acme-1", Scheduling::Drained);
        }
        assert!(federation.step().starts_with("acme-1 - "));
        federation.hand_over();
        assert_eq!(federation.step(), "");
        assert_eq!(federation.position(TUNE).unwrap(), "1");
        assert_eq!(federation.state.prepared.of(&key(TUNE)).count(), 2);
        federation.free_gpus("beta-1", 1);
        assert_eq!(federation.starts(), "tune in beta-1");
    }
}

#[test]
fn a_preempted_job_resumes_in_the_first_member_with_room() {
    for member in ["acme-1", "beta-1"] {
        let mut federation = Federation::training();
        federation.submit(
            "acme/lab/urgent",
            &WorkloadSpec {
                priority: 1,
                ..job(1)
            },
        );
        assert_eq!(federation.starts(), "urgent in acme-1");
        assert_eq!(federation.step(), "");
        federation.hand_over();
        assert_eq!(federation.position(TUNE).unwrap(), "1");
        federation.free_gpus(member, 1);
        assert_eq!(federation.starts(), format!("tune in {member}"));
    }
}

#[test]
fn an_evicted_job_moves_with_its_data_and_leaves_a_copy() {
    let mut federation = Federation::training();
    federation.report_unready("acme-1", QUEUED);
    assert_eq!(federation.at(0) + &federation.at(60), "");
    federation.free_gpus("beta-1", 1);
    assert!(federation.at(61).starts_with("acme-1 - "));
    federation.hand_over();
    assert!(federation.at(62).starts_with("beta-1 1 "));
    federation.come(&key(TUNE), "beta-1", PlacementPhase::Ready);
    assert_eq!(federation.at(63), "");

    // The member that evicted it takes it back after a loss.
    federation.report_copy("acme-1", NOW_MS);
    federation.free_gpus("acme-1", 1);
    federation.lose_and_fence("beta-1");
    assert!(federation.at(64).starts_with("beta-1 - "));
    assert!(federation.at(65).starts_with("acme-1 1 "));
}

#[test]
fn a_finished_job_needs_no_room_and_runs_again_only_if_its_result_is_lost() {
    for (as_of_ms, is_open) in [(NOW_MS, false), (NOW_MS - 1, true)] {
        let mut federation = Federation::training();
        federation.report_end("acme-1", false);
        federation.report_copy("beta-1", as_of_ms);
        federation.lose_and_fence("acme-1");
        assert_eq!(federation.step(), "acme-1 - (acme-1 was lost)");
        assert_eq!(federation.starts(), "tune in beta-1");
        assert_eq!(federation.is_open(), is_open);
        federation.plan();
        let diagnosis = &federation.planner.diagnoses()[&key(TUNE)];
        assert_eq!(diagnosis.complete, !is_open);
    }
}

#[test]
fn a_former_host_ends_no_job() {
    let mut federation = Federation::training();
    federation.free_gpus("beta-1", 1);
    federation.lose_and_fence("acme-1");
    assert_eq!(federation.step(), "acme-1 - (acme-1 was lost)");
    assert_eq!(federation.starts(), "tune in beta-1");
    for has_failed in [true, false] {
        federation.report_end("acme-1", has_failed);
        assert!(federation.is_open());
    }
    federation.report_end("beta-1", true);
    assert!(!federation.is_open());
}
