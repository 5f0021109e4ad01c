//! One fleet for the stories that break nothing: three members of one owner. The stories run at
//! once, each step in a namespace of its own.

use anyhow::Result;
use hanse_e2e::{Fleet, MemberPlan};

use crate::{lifecycle, manifests, refusals};

/// The home of every workload.
pub(crate) const HOME: &str = "lubeck";
pub(crate) const MEMBERS: [&str; 3] = ["lubeck", "bergen", "riga"];

#[tokio::test(flavor = "multi_thread")]
async fn manifests_are_applied_moved_refused_and_removed() -> Result<()> {
    let kinds = ["pods", "*.hanse.example", "*.shop.example"];
    let plans = MEMBERS.map(|name| {
        MemberPlan::new(name)
            .owner("amber")
            .label("site", name)
            .hosts_operators()
            .extra_kinds(&kinds)
    });
    let fleet = Fleet::federated("quiet", plans).await?;
    tokio::try_join!(
        manifests::real_manifests_are_realized_as_kubectl_would(&fleet),
        lifecycle::objects_go_stay_and_change_with_their_workload(&fleet),
        refusals::what_one_member_cannot_take_goes_to_those_that_can(&fleet),
    )?;
    fleet.end().await
}
