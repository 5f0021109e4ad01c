//! The tasks that act on this operator's cluster. They run only while this operator is the active
//! operator of its member.

use std::time::Duration;

use hanse_core::{
    active::{Role, valid_for},
    slice::Reports,
    timings::Timings,
};
use tokio::sync::watch;

use super::{Attachment, RealizeMetrics};
use crate::{
    cluster::{AnswersKept, Backlog, Cluster, Elector, Local},
    environment::Environment,
    names,
    observe::{self, AllProblems},
    ops::{notify, webhook::Webhook},
    realize,
    report::{self, Reported},
    services,
    settings::Settings,
    uplink::{OwnCapacity, Uplink},
};

/// Runs the tasks until this operator stops: always if it is the only one of its member, else
/// whenever it is the active one. Finds out all the time whether the API server answers.
pub(super) async fn run(
    member: Attachment,
    client: kube::Client,
    metrics: RealizeMetrics,
    elector: Option<Elector>,
    answers: AnswersKept,
) -> anyhow::Result<()> {
    let acting = async {
        match elector {
            None => Box::pin(live(&member, client.clone(), metrics)).await,
            Some(elector) => {
                let facts = || facts(&member.uplink);
                let turns = in_turns(&member, elector.guard(&client), metrics, &elector);
                tokio::join!(elector.keep(facts, &member.stop), turns);
                elector.give_up().await;
            }
        }
    };
    tokio::join!(answers.keep(&client, &member.stop), acting);
    Ok(())
}

/// Runs the tasks whenever this operator is the active one, until it stops.
async fn in_turns(
    member: &Attachment,
    client: kube::Client,
    metrics: RealizeMetrics,
    elector: &Elector,
) {
    loop {
        let active = elector.becomes(Role::Active);
        if member.stop.run_until_cancelled(active).await.is_none() {
            return;
        }
        let turn = Attachment {
            stop: member.stop.child_token(),
            ..member.clone()
        };
        let ending = async {
            elector.becomes(Role::Standby).await;
            turn.stop.cancel();
        };
        let ending = member.stop.run_until_cancelled(ending);
        tokio::join!(
            Box::pin(live(&turn, client.clone(), metrics.clone())),
            ending
        );
        // This operator's knowledge of the cluster is outdated from now on.
        member.uplink.report(Reports::default());
        member.uplink.report_capacity(OwnCapacity::NotMeasured);
    }
}

/// For how long an active operator may act after it renewed, and whether the federation hears this
/// one and not that one.
fn facts(uplink: &Uplink) -> (Duration, bool) {
    let slice = uplink.slice().borrow().clone();
    let timings = slice.map_or_else(Timings::default, |it| it.federation.timings);
    let is_alone = uplink.standing().borrow().alone;
    (valid_for(timings.lease()), is_alone)
}

fn local_cluster(settings: &Settings, environment: &Environment, client: kube::Client) -> Cluster {
    Cluster {
        client,
        namespace: settings.namespace.clone(),
        member: settings.name.clone(),
        owner: settings.owner.clone(),
        fence: settings.fence.clone(),
        isolation: settings.isolation.clone(),
        clock: environment.clock.clone(),
        entropy: environment.entropy.clone(),
        pods: environment.pods.clone(),
        backlog: Backlog::default(),
        unreachable: watch::Sender::default(),
        uncaptured: watch::Sender::default(),
        withdrawn: watch::Sender::default(),
        public_addresses: settings.dns.public_addresses.clone(),
        assigns_users: settings.assigns_users,
        prometheus: settings.prometheus_url.clone(),
    }
}

/// Runs the tasks until `member.stop`, and then drops them. A task that ignored the token would
/// otherwise block this operator's next turn, in which the operator holds the `Lease` and keeps the
/// standby from acting.
async fn live(member: &Attachment, client: kube::Client, metrics: RealizeMetrics) {
    let tasks = Box::pin(tasks(member, client, metrics));
    member.stop.run_until_cancelled(tasks).await;
}

async fn tasks(member: &Attachment, client: kube::Client, metrics: RealizeMetrics) {
    let Attachment {
        settings,
        environment,
        credentials,
        membership,
        keys,
        peers,
        uplink,
        catalog,
        stop,
    } = member;
    let cluster = local_cluster(settings, environment, client);
    let (local, problems) = (Local::default(), AllProblems::default());
    let (sender, terms) = observe::terms();
    let given = observe::Given {
        first: &settings.attributes,
        groups: &settings.groups,
        default_owners: settings.default_owners.as_ref(),
        level: environment.build.level,
        memory: settings.memory,
        membership,
        peers,
    };
    let reported = Reported {
        local: &local,
        problems: &problems,
        terms: &terms,
        asked: settings.timings,
    };
    let url = settings.notify_url.clone();
    let (key, clock) = (credentials.key.clone(), environment.clock.clone());
    let webhook = url
        .and_then(|url| Webhook::new(url, key, clock))
        .map(|it| it.following(credentials.clone()));
    let policy =
        observe::member::apply_chart_policy(&cluster.client, settings.hosting_policy.as_ref());
    let zones = names::publish_zones(uplink, &cluster, &settings.dns.zones);
    let records = names::keep_dns_endpoints(&cluster, uplink, catalog.subscribe());
    // Each level of nested futures copies its children through its own stack frame, so the large
    // futures are boxed.
    tokio::join!(
        Box::pin(local.keep(&cluster, stop)),
        Box::pin(keys.rotate(uplink, &local.federations)),
        observe::run(&cluster, uplink, &local, &sender, &problems, given, stop),
        Box::pin(policy),
        observe::report_capacity_with(
            &cluster.client,
            uplink,
            settings.capacity,
            &settings.elastic_resources,
            stop
        ),
        realize::run(&cluster, uplink, &terms, membership, metrics, stop),
        report::run(&cluster, uplink, &reported, stop),
        Box::pin(zones),
        Box::pin(records),
        services::run(&cluster, uplink, &terms, &settings.gateway, stop),
        notify::run(&cluster, uplink, &local, webhook, stop),
    );
}
