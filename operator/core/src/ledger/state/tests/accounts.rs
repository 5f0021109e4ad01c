//! Quotas and usage.

use serde_json::Value;

use super::*;
use crate::{
    price::{Price, Prices},
    usage::{Month, Team},
};

const GPU: &str = "nvidia.com/gpu";
const HOUR_MS: u64 = 3_600_000;

/// An hour of one GPU, in the unit of totals.
const GPU_HOUR: u64 = 3_600_000_000;

fn spec_of(mode: Mode, manifests: Vec<Value>) -> WorkloadSpec {
    let mut spec = WorkloadSpec::new(
        manifests,
        PlacementRules::new(mode),
        &"shop".parse().unwrap(),
    )
    .unwrap();
    spec.choose_edition(None, Level::NEWEST);
    spec
}

fn with_gpu(kind: &str, count: &str, pods: u32) -> Value {
    let pod = json!({"containers": [{"resources": {"limits": {GPU: 1}}}]});
    let (version, kind) = kind.rsplit_once('/').unwrap();
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": {count: pods, "template": {"spec": pod}}})
}

fn replicas(mode: Mode, count: u32) -> WorkloadSpec {
    spec_of(
        mode,
        vec![with_gpu("apps/v1/Deployment", "replicas", count)],
    )
}

fn quota(gpus: u64) -> Command {
    let limits = [(GPU.to_owned(), gpus * 1_000)].into();
    let quotas = [("shop".parse().unwrap(), limits)].into();
    Command::PublishQuotas { quotas }
}

impl Ledger {
    fn put_of(&self, key: &str, spec: WorkloadSpec) -> Command {
        let (base, key) = (self.generation(key), workload(key));
        Command::PutWorkload { key, base, spec }
    }

    fn used_gpus(&self) -> u64 {
        self.state
            .quota_use(&Team::of(&workload(WEB)))
            .unwrap()
            .used[GPU]
            / 1_000
    }

    fn ask_at(&mut self, hour: u64, number: u8, command: &Command) {
        let (time_ms, command) = (NOW_MS + hour * HOUR_MS, &self.sign(number, command));
        accepted(
            self.state
                .apply(self.next(), Entry::Command { time_ms, command })
                .unwrap(),
        );
    }

    fn report(&mut self, hour: u64, gpu_hours: u64) {
        let amounts = [(GPU.to_owned(), gpu_hours * GPU_HOUR)].into();
        let totals = [(Team::of(&workload(WEB)), amounts)].into();
        let month = Month::of(NOW_MS);
        self.ask_at(hour, 2, &Command::ReportUsage { month, totals });
    }

    fn set_price(&mut self, hour: u64, price: u64) {
        let attributes = Attributes {
            prices: Prices([(GPU.to_owned(), Price(price))].into()),
            ..Attributes::default()
        };
        let (version, level) = (String::new(), Level::NEWEST);
        self.ask_at(
            hour,
            2,
            &Command::Describe {
                attributes,
                version,
                level,
                memory: 0,
            },
        );
    }

    /// The metered hours, the ceiling and the cost, which both owners must see alike.
    fn bill(&self) -> (u64, Option<u64>, u64, bool) {
        let rows = |owner: &str, is_host| {
            self.state
                .usage(Month::of(NOW_MS), &owner.parse().unwrap(), is_host, NOW_MS)
                .unwrap()
        };
        assert_eq!(rows("acme", false), rows("beta", true));
        assert_eq!(
            (rows("gamma", false), rows("gamma", true)),
            (vec![], vec![])
        );
        let row = rows("acme", false).remove(0);
        (
            row.metered / GPU_HOUR,
            row.ceiling.map(|ceiling| ceiling / GPU_HOUR),
            row.cost.0,
            row.is_above_ceiling(),
        )
    }
}

#[test]
fn a_full_quota_refuses_growth_but_neither_a_failover_nor_a_smaller_edit() {
    let mut ledger = Ledger::with_standards();
    accepted(ledger.ask(1, &quota(3)));
    accepted(ledger.ask(2, &quota(0)));
    ledger.put(replicas(Mode::Divided, 3));
    let why = ledger.refused(
        1,
        &ledger.put_of("acme/shop/more", replicas(Mode::Divided, 1)),
    );
    assert!(
        why.contains("by 1 of nvidia.com/gpu: the limit is 3, other workloads use 3"),
        "{why}"
    );
    accepted(ledger.ask(
        1,
        &ledger.put_of("acme/shop2/more", replicas(Mode::Divided, 9)),
    ));
    accepted(ledger.ask(1, &quota(1)));
    ledger.place(&["m2"]);
    ledger.expire(&["m2"]);
    ledger.place(&["m3"]);
    assert!(ledger.hosts().contains("m3 runs"));
    ledger.put(replicas(Mode::Divided, 2));
    assert_eq!(ledger.used_gpus(), 2);
}

#[test]
fn a_quota_counts_the_limit_of_an_autoscaler_and_each_host_of_a_duplicated_workload() {
    let mut ledger = Ledger::with_standards();
    accepted(ledger.ask(1, &quota(5)));
    let mut deployment = with_gpu("apps/v1/Deployment", "replicas", 1);
    deployment["spec"]
        .as_object_mut()
        .unwrap()
        .remove("replicas");
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let autoscaler = json!({
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"},
        "spec": {"scaleTargetRef": target, "maxReplicas": 4},
    });
    ledger.put(spec_of(Mode::Divided, vec![deployment, autoscaler]));
    assert_eq!(ledger.used_gpus(), 4);
    ledger.put(replicas(Mode::Duplicated, 2));
    ledger.place(&["one", "m2", "m3"]);
    assert_eq!(ledger.used_gpus(), 4);
    assert!(
        ledger
            .refused(1, &ledger.put_of(WEB, replicas(Mode::Duplicated, 3)))
            .starts_with(QUOTA_EXCEEDED)
    );
    ledger.expire(&["m2"]);
    ledger.place(&["m3"]);
    assert!(ledger.hosts().contains("m3 runs"));
}

#[test]
fn a_job_waits_for_the_quota_unless_it_is_larger_than_the_quota() {
    let job = |pods| {
        spec_of(
            Mode::Single,
            vec![with_gpu("batch/v1/Job", "parallelism", pods)],
        )
    };
    let mut ledger = Ledger::with_standards();
    accepted(ledger.ask(1, &quota(2)));
    accepted(ledger.ask(
        1,
        &ledger.put_of("acme/shop/other", replicas(Mode::Divided, 1)),
    ));
    assert!(
        ledger
            .refused(1, &ledger.put_of(WEB, job(3)))
            .starts_with(QUOTA_EXCEEDED)
    );
    ledger.put(job(2));
    ledger.place(&["one"]);
    assert_eq!((ledger.hosts().as_str(), ledger.used_gpus()), ("", 1));
    accepted(ledger.ask(1, &quota(3)));
    ledger.place(&["one"]);
    assert_eq!(ledger.used_gpus(), 3);
}

fn cron_job(policy: &str) -> Value {
    let job = with_gpu("batch/v1/Job", "parallelism", 2);
    let spec = json!({"schedule": "@daily", "concurrencyPolicy": policy, "jobTemplate": {"spec": job["spec"]}});
    json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "web"}, "spec": spec})
}

fn custom(version: &str, kind: &str) -> Value {
    let spec = json!({"instances": 3, "resources": {"limits": {GPU: 1}}});
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec})
}

fn with_overridden_gpus(gpus: &Value) -> WorkloadSpec {
    let path = "/spec/template/spec/containers/0/resources/limits/nvidia.com~1gpu";
    let change = json!([{"patch": [{"op": "replace", "path": path, "value": gpus}]}]);
    WorkloadSpec {
        overrides: serde_json::from_value(change).unwrap(),
        ..replicas(Mode::Divided, 1)
    }
}

#[test]
fn a_quota_counts_cron_jobs_and_databases_from_level_5_on() {
    let mut ledger = Ledger::with_standards();
    accepted(ledger.ask(1, &quota(9)));
    ledger.put(spec_of(
        Mode::Divided,
        vec![
            cron_job("Forbid"),
            custom("postgresql.cnpg.io/v1", "Cluster"),
        ],
    ));
    for (level, used) in [(Level::STANDARDS, 0), (Level::STRICT_QUOTAS, 5)] {
        ledger.state.level = level;
        assert_eq!(ledger.used_gpus(), used);
    }
}

#[test]
fn a_quota_refuses_new_pods_that_it_cannot_count() {
    let of = |manifest| spec_of(Mode::Divided, vec![manifest]);
    for (resource, spec, remedy) in [
        (
            "cpu",
            replicas(Mode::Divided, 1),
            "set its `resources.requests.cpu`",
        ),
        (
            GPU,
            of(with_gpu("apps/v1/DaemonSet", "minReadySeconds", 1)),
            "on each node",
        ),
        (GPU, of(cron_job("Allow")), "`concurrencyPolicy: Forbid`"),
        (
            GPU,
            of(custom("example.com/v1", "Model")),
            "an unknown number of pods",
        ),
        (
            GPU,
            with_overridden_gpus(&json!(8)),
            "lower them by overrides",
        ),
        (
            GPU,
            with_overridden_gpus(&json!("$(member:gpus)")),
            "lower them by overrides",
        ),
    ] {
        let mut ledger = Ledger::with_standards();
        let quotas = [(
            "shop".parse().unwrap(),
            [(resource.to_owned(), 99_000)].into(),
        )]
        .into();
        accepted(ledger.ask(1, &Command::PublishQuotas { quotas }));
        ledger.state.level = Level::STANDARDS;
        ledger.put(spec.clone());
        ledger.state.level = Level::STRICT_QUOTAS;
        let why = ledger.refused(1, &ledger.put_of("acme/shop/new", spec.clone()));
        assert!(
            why.starts_with(QUOTA_EXCEEDED) && why.contains(remedy),
            "{why}"
        );
        ledger.put(WorkloadSpec {
            priority: 1,
            ..spec
        });
    }
    let mut ledger = Ledger::with_standards();
    ledger.state.level = Level::STRICT_QUOTAS;
    accepted(ledger.ask(1, &quota(1)));
    ledger.put(with_overridden_gpus(&json!(0)));
    assert_eq!(ledger.used_gpus(), 1);
}

#[test]
fn usage_counts_once_at_the_lowest_price_of_a_week_and_is_marked_above_its_ceiling() {
    let mut ledger = Ledger::with_standards();
    ledger.set_price(0, 100);
    ledger.report(0, 5);
    assert!(ledger.state.standards.accounts.is_empty());
    ledger.put(replicas(Mode::Divided, 1));
    ledger.place(&["m2"]);
    ledger.report(0, 0);
    ledger.set_price(1, 900);
    for total in [10, 10, 4] {
        ledger.report(10, total);
    }
    assert_eq!(ledger.bill(), (10, Some(10), 1_000, false));
    let leases = ledger.leases(&["m2"]);
    ledger.ask_at(12, 1, &Command::ExpireLeases { leases });
    ledger.report(9 * 24, 24);
    assert_eq!(ledger.bill(), (24, Some(12), 1_000 + 14 * 900, true));

    let kept_until_ms = Month::of(NOW_MS).plus(13).start_ms();
    accepted(ledger.ask(1, &standards::tick(kept_until_ms - 1, &[1, 2])));
    assert!(ledger.state.standards.is_tick_due(kept_until_ms));
    assert_eq!(ledger.bill().0, 24);
    accepted(ledger.ask(1, &standards::tick(kept_until_ms, &[1, 2])));
    assert!(!ledger.state.standards.is_tick_due(u64::MAX));
}
