//! Applications as public charts render them. All steps share one fleet, each in a namespace of its
//! own.

mod app;
mod charts;
mod data;
mod edits;
mod isolation;
mod neighbours;
mod secrets;

use anyhow::{Result, ensure};
use futures::{FutureExt as _, StreamExt as _, stream};
use hanse_e2e::{Fleet, MemberPlan};

use self::app::{HOME, HOST, SECOND};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run stories` runs it"]
async fn public_applications_run_unchanged_and_keep_their_data() -> Result<()> {
    let plans = [(HOME, "amber"), (SECOND, "amber"), (HOST, "baltic")].map(|(name, owner)| {
        MemberPlan::new(name)
            .owner(owner)
            .label("site", name)
            .hosts_operators()
            .extra_kinds(&["*.hanse.example", "*.keda.sh"])
    });
    let fleet = Fleet::federated("applications", plans).await?;
    let steps = [
        charts::hooks_run_in_order_and_say_why_they_wait(&fleet).boxed_local(),
        charts::a_web_tier_runs_beside_its_cache_without_a_load_balancer(&fleet).boxed_local(),
        charts::the_longest_name_works(&fleet).boxed_local(),
        charts::a_guest_finds_itself(&fleet).boxed_local(),
        data::a_bucket_is_made_once_and_kept_objects_stay(&fleet).boxed_local(),
        data::claims_outlive_suspension_recreation_and_a_move(&fleet).boxed_local(),
        edits::old_settings_stay_until_the_rollout_is_over(&fleet).boxed_local(),
        edits::a_refused_object_blocks_no_image_and_is_recreated_on_request(&fleet).boxed_local(),
        edits::a_file_has_the_same_effect_in_a_second_cluster(&fleet).boxed_local(),
        isolation::a_guest_gets_no_rights_of_its_host(&fleet).boxed_local(),
        secrets::a_copy_has_no_value_and_can_be_edited(&fleet).boxed_local(),
        neighbours::injected_values_stay(&fleet).boxed_local(),
        neighbours::a_deleted_autoscaler_decides_nothing(&fleet).boxed_local(),
    ];
    // Under load a member may count as silent, and a workload that cannot surge then stays in the
    // other member for good.
    let mut results = vec![neighbours::keda_is_divided_and_paused(&fleet).await];
    let concurrent = stream::iter(steps).buffer_unordered(7);
    results.extend(concurrent.collect::<Vec<_>>().await);
    // Its CRDs keep the API servers too busy for other steps.
    results.push(charts::a_large_chart_is_installed_upgraded_and_deleted(&fleet).await);
    results.push(data::claims_outlive_the_lease(&fleet).await);
    results.push(edits::an_edit_is_seen_after_the_watches_went_silent(&fleet).await);
    let failures: Vec<_> = results
        .into_iter()
        .filter_map(Result::err)
        .map(|error| format!("{error:#}"))
        .collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    fleet.end().await
}
