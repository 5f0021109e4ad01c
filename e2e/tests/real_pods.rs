//! The packaged chart and image on real kubelets: three clusters of three owners, installed with
//! the README's commands.
//!
//! The story asserts order, never seconds. It prints the seconds that
//! `docs/reference/benchmarks.md` quotes.

mod gateways;
mod logs;
mod releases;
mod ticks;
mod training;

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use anyhow::{Result, ensure};
use hanse_e2e::{
    SOON, await_condition, hold_condition,
    package::VERSION,
    real::{self, Machine, OPERATOR_REPOSITORY, RealFleet, data, install},
};
use serde_json::{Value, json};

use self::ticks::Ticks;

const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

/// Where the workloads are applied. In the other two they are guests, under the pod security level
/// `Restricted`.
const HOME: &str = "bergen";

/// The workloads of `singles.yaml`.
const SINGLES: [&str; 3] = ["quick", "fenced", "plain"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, PostgreSQL and unbound: `.ci/run examples` runs it"]
async fn the_shop_keeps_its_writes_through_a_drain_and_a_power_loss() -> Result<()> {
    let outcomes = Box::pin(data::shop::run()).await?;
    for store in [data::FILES.name, data::ORDERS.name] {
        assert_eq!(outcomes[store]["drain"].lost_writes, 0, "{store}");
        for event in ["drain", "power_loss"] {
            // An outage is the time between the last write of the old primary and the first write
            // of the new primary.
            let outcome = &outcomes[store][event];
            assert!(outcome.outage_s > 0.0, "{store}, {event}: {outcome:?}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, etcd and RabbitMQ: `.ci/run charts` runs it"]
async fn etcd_and_rabbitmq_fail_over_to_another_owner_under_a_quota() -> Result<()> {
    Box::pin(data::charts::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn no_mistake_in_the_source_costs_the_copy() -> Result<()> {
    let report = Box::pin(data::admin::cases::mistakes()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn pods_that_get_no_fence_run_on_in_their_source_alone() -> Result<()> {
    let report = Box::pin(data::admin::cases::missing_fences()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn a_deletion_returns_the_application_only_to_a_source_with_its_password() -> Result<()> {
    let report = Box::pin(data::admin::cases::deletion_after_a_new_install()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn a_promotion_after_a_new_install_does_not_cost_the_password() -> Result<()> {
    let report = Box::pin(data::admin::cases::promotion_after_a_new_install()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn a_promotion_during_a_handover_succeeds_without_a_loss() -> Result<()> {
    let report = Box::pin(data::admin::cases::promotion_during_a_handover()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn a_new_install_just_after_a_takeover_does_not_cost_the_password() -> Result<()> {
    let report = Box::pin(data::admin::cases::new_install_after_a_takeover()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn a_rollback_after_a_restore_does_not_cost_the_password() -> Result<()> {
    let report = Box::pin(data::admin::cases::rollback_to_a_new_install()).await?;
    assert_eq!(report.failures, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and BusyBox: `.ci/run admin` runs it"]
async fn no_release_breaks_a_rule_under_a_random_administrator() -> Result<()> {
    let plan = data::admin::Plan {
        seed: 1,
        steps: 30,
        commit: None,
    };
    let failures = Box::pin(data::admin::run(plan)).await?.failures;
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run outages` runs it"]
async fn an_application_survives_upgrades_and_the_loss_of_a_cluster() -> Result<()> {
    if let Some(obstacle) = real::obstacle() {
        anyhow::bail!("not run: {obstacle}");
    }
    let mut fleet = RealFleet::start("real-pods", &MEMBERS).await?;
    install::as_the_manual_says(&fleet).await?;
    let ticks = Ticks::follow(&fleet);
    let home = fleet.machine(HOME)?;
    home.apply(include_str!("real_pods/web.yaml")).await?;
    home.apply(include_str!("real_pods/singles.yaml")).await?;
    await_web(&fleet, &MEMBERS).await?;
    move_singles(&fleet, &ticks, "riga").await?;
    await_condition(
        "the home reads a log in another owner's cluster",
        SOON,
        async || {
            let log = home
                .shell("kubectl hanse logs plain --member riga --tail 1")
                .await?;
            ensure!(log.starts_with("[riga/plain-"), "{log}");
            Ok(())
        },
    )
    .await?;

    an_upgrade_fails_no_request_and_restarts_no_container(&fleet).await?;
    frozen_operators_are_replaced_before_a_second_copy_starts(&fleet, &ticks).await?;
    the_leaders_cluster_loses_power_and_comes_back(&mut fleet, &ticks).await?;
    a_fence_holds_without_any_operator(&fleet, &ticks).await?;
    assert_eq!(["quick", "fenced"].map(|it| ticks.overlap(it)), [None; 2]);
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run data` runs it"]
async fn data_survives_a_drain_a_power_loss_and_a_partition() -> Result<()> {
    let outcomes = Box::pin(data::run(&[data::FILES, data::ORDERS])).await?;
    for (workload, by_event) in outcomes {
        assert_eq!(by_event["drain"].lost_writes, 0, "{workload}");
        // Otherwise the check of the reported bound would have checked nothing.
        assert!(by_event["accepted_loss"].lost_writes > 0, "{workload}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run data` runs it"]
async fn a_quorum_loses_no_commit_old_primaries_rejoin_and_a_removal_is_undone() -> Result<()> {
    let by_event = &Box::pin(data::lossless::run()).await?[data::ORDERS.name];
    for event in ["drain", "power_loss", "partition"] {
        let outcome = &by_event[event];
        assert!(
            outcome.lost_writes == 0 && outcome.outage_s > 0.0,
            "{event}: {outcome:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, PostgreSQL and restic: `.ci/run data` runs it"]
async fn three_instances_fail_over_and_the_old_primary_is_saved_before_it_rejoins() -> Result<()> {
    let by_event = &Box::pin(data::rejoin::run()).await?[data::ORDERS.name];
    assert_eq!(by_event["drain"].lost_writes, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and Btrfs: `.ci/run data` runs it"]
async fn copies_come_from_snapshots_and_a_failed_snapshot_blocks_no_drain() -> Result<()> {
    let by_event = &Box::pin(data::snapshots::run()).await?[data::FILES.name];
    assert_eq!(by_event["drain"].lost_writes, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, PostgreSQL and unbound: `.ci/run applications` runs it"]
async fn no_pool_of_the_shop_stays_on_a_former_primary() -> Result<()> {
    Box::pin(data::moves::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run harm` runs it"]
async fn everyday_events_restart_no_protected_application() -> Result<()> {
    let harms = Box::pin(data::harm::run()).await?;
    for event in [
        "upgrade",
        "cut_7s",
        "typo_elsewhere_30s",
        "egress_denied_20s",
        "pinned_operators_away_30s",
        "only_voter_away_60s",
    ] {
        assert!(
            harms[event].values().all(|harm| !harm.restarted),
            "{event}: {:?}",
            harms[event]
        );
    }
    for event in [
        "operators_away_80s",
        "all_operators_away_300s",
        "cut_20s",
        "egress_denied_20s",
    ] {
        for application in ["fenced", "files", "orders"] {
            let harm = &harms[event][application];
            assert!(
                !harm.restarted && harm.lost_writes == 0,
                "{event}, {application}: {harm:?}"
            );
        }
    }
    let unattended = &harms["operators_away_80s"];
    assert!(
        !unattended["twin"].restarted && unattended.values().all(|harm| harm.lost_writes == 0),
        "{unattended:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB, Redis and unbound: `.ci/run pods` runs it"]
async fn one_command_protects_a_whole_release_on_two_nodes() -> Result<()> {
    Box::pin(data::whole::run(5, false)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB, Redis and unbound: `.ci/run applications` runs it"]
async fn a_whole_release_has_100_sound_copies_and_outlasts_its_nodes() -> Result<()> {
    let by_event = &Box::pin(data::whole::run(100, true)).await?[data::BLOG.name];
    for event in ["node_drain", "return", "node_loss"] {
        assert_eq!(by_event[event].lost_writes, 0, "{event}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB, Redis and unbound: `.ci/run applications` runs it"]
async fn twenty_moves_of_a_whole_release_lose_no_write_and_fail_no_request() -> Result<()> {
    let moves = Box::pin(data::whole::move_often(10)).await?;
    assert_eq!(moves.moves_s.len(), 20, "{moves:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB, PostgreSQL, Redis and age: `.ci/run guides` runs it"]
async fn the_commands_of_all_guides_work_one_after_another() -> Result<()> {
    Box::pin(data::guides::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and Redis: `.ci/run guides` runs it"]
async fn the_quick_start_shows_the_data_in_the_cluster_of_another_owner() -> Result<()> {
    Box::pin(data::quick_start::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress and MariaDB: `.ci/run guides` runs it"]
async fn the_procedures_of_recovery_bring_the_data_back_and_print_the_manual() -> Result<()> {
    Box::pin(data::recovery::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB, Redis and ipset: `.ci/run applications` runs it"]
async fn a_team_rehearses_a_failover_and_works_in_the_survivor() -> Result<()> {
    let by_event = &Box::pin(data::survivor::run()).await?[data::BLOG.name];
    for event in ["rehearsals", "takeover", "return"] {
        assert_eq!(by_event[event].lost_writes, 0, "{event}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and ipset: `.ci/run applications` runs it"]
async fn a_guest_rehearses_and_opens_a_shell_where_its_host_grants_that() -> Result<()> {
    let by_event = &Box::pin(data::guest::run()).await?[data::FILES.name];
    assert_eq!(by_event["rehearsal"].lost_writes, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, PostgreSQL, ipset and unbound: `.ci/run applications` runs it"]
async fn a_release_with_cloudnative_pg_is_protected_in_place() -> Result<()> {
    let outcomes = Box::pin(data::in_place::run()).await?;
    for by_event in outcomes.values() {
        for event in ["upgrade", "takeover", "move", "return"] {
            assert_eq!(by_event[event].lost_writes, 0, "{event}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, WordPress, MariaDB and unbound: `.ci/run applications` runs it"]
async fn the_blog_starts_only_on_a_whole_copy() -> Result<()> {
    let by_event = &Box::pin(data::blog::run()).await?[data::BLOG.name];
    for event in ["drill", "return", "damaged_copy"] {
        assert_eq!(by_event[event].lost_writes, 0, "{event}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and unbound: `.ci/run data` runs it"]
async fn a_running_release_with_a_volume_is_federated_fails_over_and_returns() -> Result<()> {
    let by_event = &Box::pin(data::source::run()).await?[data::source::WIKI.name];
    for event in ["upgrade", "return", "drill"] {
        assert_eq!(by_event[event].lost_writes, 0, "{event}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run data` runs it"]
async fn a_volume_fails_over_between_clusters_with_ipv6_only() -> Result<()> {
    let by_event = &Box::pin(data::managed::with_ipv6_only()).await?[data::FILES.name];
    assert_eq!(by_event["drain"].lost_writes, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and containerd: `.ci/run data` runs it"]
async fn a_volume_fails_over_between_clusters_that_assign_the_users() -> Result<()> {
    let by_event = &Box::pin(data::managed::with_assigned_users()).await?[data::FILES.name];
    assert_eq!(by_event["drain"].lost_writes, 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, unbound, Pebble and lego: `.ci/run outages` runs it"]
async fn a_client_that_verifies_certificates_follows_a_name_through_a_power_loss() -> Result<()> {
    Box::pin(real::https::run()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, sqlite3, Redis and git: `.ci/run data` runs it"]
async fn each_paused_copy_of_sqlite_redis_and_git_opens() -> Result<()> {
    let figures = Box::pin(hanse_e2e::paused::run(10)).await?;
    assert_eq!(figures.damaged, [""; 0]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run data` runs it"]
async fn data_survives_lost_claims_and_a_workload_that_is_created_again() -> Result<()> {
    for (workload, by_event) in Box::pin(data::accidents::run()).await? {
        for event in ["handover", "created_again"] {
            assert_eq!(by_event[event].lost_writes, 0, "{workload}, {event}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd, PostgreSQL and unbound: `.ci/run rollouts` runs it"]
async fn a_bad_edit_of_the_shop_reaches_one_member_and_undoes_itself() -> Result<()> {
    for (edit, outcome) in Box::pin(data::rollouts::run()).await? {
        let count = |field: &str| outcome.front_page[field].as_u64();
        assert_eq!(outcome.phase, "RolledBack", "{edit}: {outcome:?}");
        assert_eq!(outcome.members.len(), 1, "{edit}: {outcome:?}");
        assert_eq!(outcome.write_errors, 0, "{edit}: {outcome:?}");
        // Only a pod that is ready and wrong fails requests.
        assert_eq!(
            count("failed"),
            count("server_errors"),
            "{edit}: {outcome:?}"
        );
        let is_ready_and_wrong = edit == "ready_pod_answers_500";
        assert_eq!(
            count("failed") > Some(0),
            is_ready_and_wrong,
            "{edit}: {outcome:?}"
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root, containerd and PostgreSQL: `.ci/run outages` runs it"]
async fn a_starved_leader_is_replaced_before_a_request_fails() -> Result<()> {
    Box::pin(data::gray::run()).await
}

async fn an_upgrade_fails_no_request_and_restarts_no_container(fleet: &RealFleet) -> Result<()> {
    let before = containers(fleet).await?;
    let requests = fleet.under_load(30080, upgrade_all(fleet)).await?;
    eprintln!("helm upgrade: {requests} requests, none failed");
    assert_eq!(containers(fleet).await?, before);
    Ok(())
}

async fn upgrade_all(fleet: &RealFleet) -> Result<()> {
    let [old, new] = [VERSION, "next"].map(|tag| format!("{OPERATOR_REPOSITORY}:{tag}"));
    let chart = fleet.packages.chart();
    for machine in &fleet.machines {
        machine
            .on_node(&["ctr", "--namespace=k8s.io", "images", "tag", &old, &new])
            .await?;
        let upgrade = format!(
            "helm upgrade hanse '{}' --namespace hanse-system --reset-then-reuse-values --set image.tag=next",
            chart.display()
        );
        machine.shell(&upgrade).await?;
        machine.shell("kubectl --namespace hanse-system rollout status statefulset/hanse && kubectl hanse status --wait").await?;
    }
    for machine in &fleet.machines {
        machine
            .shell("kubectl --namespace hanse-system rollout status deployment/hanse-standby")
            .await?;
        machine
            .shell("helm test hanse --namespace hanse-system --logs")
            .await?;
    }
    Ok(())
}

async fn frozen_operators_are_replaced_before_a_second_copy_starts(
    fleet: &RealFleet,
    ticks: &Ticks,
) -> Result<()> {
    let host = fleet.machine("riga")?;
    // Cut off as well, so that the Singles have to move even when the operators are back.
    host.set_connected(&fleet.switch, false).await?;
    host.on_node(&[
        "pkill",
        "-STOP",
        "--full",
        "^/usr/local/bin/hanse-operator run",
    ])
    .await?;
    let frozen = Instant::now();
    host.shell("kubectl wait pod --all-namespaces --selector app=plain --for=delete --timeout=3m")
        .await?;
    eprintln!(
        "frozen operators: the unfenced copy ended after {:.1?}",
        frozen.elapsed()
    );
    for single in SINGLES {
        ticks.await_running(single, &others("riga")).await?;
        assert_eq!(ticks.overlap(single), None, "{single}");
    }
    host.set_connected(&fleet.switch, true).await?;
    await_rest(fleet).await
}

async fn the_leaders_cluster_loses_power_and_comes_back(
    fleet: &mut RealFleet,
    ticks: &Ticks,
) -> Result<()> {
    let home = fleet.machine(HOME)?;
    home.shell("kubectl hanse rebalance web").await?;
    await_web(fleet, &MEMBERS).await?;
    let ask = "kubectl get federation hanse --output=jsonpath={.status.leader}";
    let leader = await_condition(
        "the Singles run in the leader's cluster",
        SOON,
        async || {
            let leader = home.shell(ask).await?;
            ensure!(!leader.is_empty(), "nobody leads");
            move_singles(fleet, ticks, &leader).await?;
            ensure!(home.shell(ask).await? == leader, "{leader} leads no more");
            Ok(leader)
        },
    )
    .await?;

    let lost = Instant::now();
    fleet.power_off(&leader).await?;
    await_web(fleet, &others(&leader)).await?;
    eprintln!(
        "power loss: the replacement pod served after {:.1?}",
        lost.elapsed()
    );
    for single in SINGLES {
        ticks.await_running(single, &others(&leader)).await?;
        eprintln!(
            "power loss: the Single '{single}' ran again after {:.1?}",
            lost.elapsed()
        );
    }

    fleet.power_on(&leader).await?;
    fleet.machine(&leader)?.shell("kubectl wait pod --all-namespaces --selector 'app in (plain, fenced, quick)' --for=delete --timeout=3m").await?;
    eprintln!(
        "cold restart: two unfenced copies ran for {:.1?}",
        ticks.overlap("plain").unwrap_or_default()
    );
    assert_eq!(ticks.overlap("fenced"), None);
    await_rest(fleet).await
}

async fn a_fence_holds_without_any_operator(fleet: &RealFleet, ticks: &Ticks) -> Result<()> {
    let name = ticks.await_running("fenced", &MEMBERS).await?;
    let host = fleet.machine(&name)?;
    host.shell("helm uninstall hanse --namespace hanse-system")
        .await?;
    ticks.await_running("fenced", &others(&name)).await?;
    // Longer than the kubelet waits before it restarts a container for the third time.
    hold_condition(
        "the old copy stays stopped",
        Duration::from_secs(25),
        async || {
            ensure!(
                ticks.overlap("fenced").is_none(),
                "it ran beside its successor"
            );
            Ok(())
        },
    )
    .await?;
    let status = host.shell("! kubectl hanse status").await?;
    ensure!(
        !status.contains("SAFE") && !status.contains("lease Held"),
        "{status}"
    );
    Ok(())
}

/// Waits until each of these members serves, and three pods in all.
async fn await_web(fleet: &RealFleet, members: &[&str]) -> Result<()> {
    let mut client = fleet.switch.client().await?;
    let mut pods = BTreeSet::new();
    await_condition(
        format!("three pods serve in {members:?}"),
        SOON,
        async || {
            for member in members {
                let page = client.get(&url(fleet.machine(member)?)).await?;
                assert!(page.ends_with(" open sesame"), "{page}");
                pods.insert(page);
            }
            ensure!(pods.len() >= 3, "{pods:?}");
            Ok(())
        },
    )
    .await?;
    Ok(())
}

/// Moves all Singles to a member, and then lets them run anywhere.
async fn move_singles(fleet: &RealFleet, ticks: &Ticks, member: &str) -> Result<()> {
    for require in [
        json!({"matchLabels": {"hanse.dev/member": member}}),
        Value::Null,
    ] {
        let patch = json!({"spec": {"placement": {"require": require}}});
        fleet
            .machine(HOME)?
            .shell(&format!(
                "kubectl patch fwl quick fenced plain --type=merge --patch '{patch}'"
            ))
            .await?;
        for single in SINGLES {
            ticks.await_running(single, &[member]).await?;
        }
    }
    await_rest(fleet).await
}

/// Waits until every member holds its lease and every workload is ready.
async fn await_rest(fleet: &RealFleet) -> Result<()> {
    for machine in &fleet.machines {
        machine.shell("kubectl wait members --all --for=jsonpath={.status.lease}=Held --timeout=2m && kubectl hanse status --wait").await?;
    }
    Ok(())
}

/// The applications' pods, each with the ids of its containers.
async fn containers(fleet: &RealFleet) -> Result<Vec<String>> {
    let get = "kubectl get pods --all-namespaces --selector app --output=custom-columns=:.metadata.name,':.status.containerStatuses[*].containerID'";
    futures::future::try_join_all(fleet.machines.iter().map(|machine| machine.shell(get))).await
}

fn url(machine: &Machine) -> String {
    format!("http://{}:30080/", machine.address())
}

fn others(member: &str) -> Vec<&'static str> {
    MEMBERS
        .into_iter()
        .filter(|other| *other != member)
        .collect()
}
