//! A client that asks for the workload by name.
//!
//! The DNS queries are real. The demo's pods run no containers, so a request counts as served if
//! its address belongs to a running cluster with a ready replica.

use std::{net::IpAddr, time::Duration};

use anyhow::Result;
use futures::future::select_ok;
use hanse_e2e::{Fleet, MemberPlan, dns::NameServer};
use serde_json::json;
use tokio::time::{Instant, interval};

use crate::{
    event::Requests,
    stage::{Stage, WORKLOAD},
};

const TTL: Duration = Duration::from_secs(1);
const REQUEST_EVERY: Duration = Duration::from_millis(20);

/// One member as the client knows it.
struct Site {
    member: String,
    name_server: NameServer,
    balancer: IpAddr,
}

pub(crate) struct Client {
    sites: Vec<Site>,
}

impl Client {
    /// Makes each member a name server of each owner's zone.
    pub(crate) async fn new(plans: &mut [MemberPlan]) -> Result<Self> {
        let zones: Vec<_> = plans
            .iter()
            .map(|it| format!("apps.{0}.example={0}", it.owner))
            .collect();
        let mut sites = Vec::new();
        for (plan, number) in plans.iter_mut().zip(11..) {
            let name_server = NameServer::add_to(plan, &zones.join(",")).await?;
            sites.push(Site {
                member: plan.name.clone(),
                name_server,
                balancer: [192, 0, 2, number].into(),
            });
        }
        Ok(Self { sites })
    }

    /// Gives the workload of `home` a host name, and returns the name when it resolves to all
    /// members.
    pub(crate) async fn expose(&self, fleet: &Fleet, home: &str) -> Result<String> {
        let owner = &fleet.plan(home)?.owner;
        let host = format!("shop.apps.{owner}.example");
        let route = json!({"host": host, "to": {"kind": "Service", "name": WORKLOAD}, "ttl": format!("{}s", TTL.as_secs())});
        // A rollout would stage the Service's type, which the host name needs in all hosts at once.
        let patch = json!([
            {"op": "remove", "path": "/spec/rollout"},
            {"op": "add", "path": "/spec/manifests/2/spec/type", "value": "LoadBalancer"},
            {"op": "add", "path": "/spec/traffic", "value": [route]},
        ]);
        edit(fleet, home, &patch).await?;
        for site in &self.sites {
            let namespace = fleet.namespace_in(&site.member, owner, "shop")?;
            fleet
                .await_value(
                    &site.member,
                    "service/web",
                    &namespace,
                    "{.spec.type}",
                    "LoadBalancer",
                )
                .await?;
            fleet
                .assign_load_balancer(
                    &site.member,
                    &namespace,
                    WORKLOAD,
                    json!({"ip": site.balancer}),
                )
                .await?;
        }
        let all: Vec<_> = self.sites.iter().map(|it| it.balancer).collect();
        for site in &self.sites {
            site.name_server.await_addresses(&host, &all).await?;
        }
        Ok(host)
    }

    /// Sends requests until it is dropped. It caches each answer for the TTL, and never retries.
    pub(crate) async fn ask(&self, host: &str, stage: &Stage, requests: &mut Requests) {
        let (began, mut ticks) = (Instant::now(), interval(REQUEST_EVERY));
        let (mut addresses, mut expires) = (Vec::new(), began);
        loop {
            ticks.tick().await;
            if expires <= Instant::now() {
                let queries = self
                    .sites
                    .iter()
                    .map(|it| Box::pin(it.name_server.resolve(host)));
                addresses = select_ok(queries)
                    .await
                    .map_or_default(|(answer, _)| answer);
                expires = Instant::now() + TTL;
            }
            requests.sent += 1;
            let address = addresses.get(requests.sent % addresses.len().max(1));
            let site = self.sites.iter().find(|it| Some(&it.balancer) == address);
            let ready = site
                .and_then(|it| Some(stage.look().member(&it.member)?.deployment.as_ref()?.ready));
            if ready.unwrap_or(0) == 0 {
                requests.failed += 1;
                requests.outage = began.elapsed();
            }
        }
    }
}

/// Returns the workload to the example's spec: after the demo no controller gives a new host its
/// load balancer.
pub(crate) async fn withdraw(fleet: &Fleet, home: &str) -> Result<()> {
    let patch = json!([
        {"op": "remove", "path": "/spec/manifests/2/spec/type"},
        {"op": "remove", "path": "/spec/traffic"},
    ]);
    edit(fleet, home, &patch).await?;
    // Only then does `rollout` return, so that it has nothing to stage.
    fleet
        .await_value(home, "service/web", "shop", "{.spec.type}", "ClusterIP")
        .await?;
    fleet.apply_example(home, "web.yaml").await?;
    // The status is AT RISK until each host has applied this edit.
    fleet.hanse(home, &["status", "--wait"]).await.map(drop)
}

async fn edit(fleet: &Fleet, home: &str, patch: &serde_json::Value) -> Result<()> {
    fleet
        .kubectl(
            home,
            &[
                "-n",
                "shop",
                "patch",
                "fwl",
                WORKLOAD,
                "--type=json",
                "-p",
                &patch.to_string(),
            ],
        )
        .await
        .map(drop)
}
