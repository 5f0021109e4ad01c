//! A host name on three control planes of three owners. The load balancers are addresses on
//! loopback.

use std::{net::IpAddr, time::Duration};

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan, SOON, await_condition, dns::NameServer, free_ports, hold_condition,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

const HOME: &str = "lubeck";
const MEMBERS: [&str; 3] = [HOME, "bergen", "riga"];
const SHOP: &str = "shop.apps.example.com";
const ADMIN: &str = "admin.apps.example.com";
const EXAMPLE: &str = include_str!("../../examples/traffic.yaml");
const ROUTED: &str = r#"{.status.conditions[?(@.type=="Routed")].reason}"#;
const TARGETS: &str = r#"{.spec.endpoints[?(@.dnsName=="shop.apps.example.com")].targets[*]}"#;

const DNS_ENDPOINTS: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: dnsendpoints.externaldns.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: externaldns.k8s.io
  scope: Namespaced
  names: {kind: DNSEndpoint, plural: dnsendpoints}
  versions: [{name: v1alpha1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_name_follows_its_workload_and_outlives_its_owners_cluster() -> Result<()> {
    let mut plans = MEMBERS.map(MemberPlan::new);
    let home = NameServer::add_to(&mut plans[0], "apps.example.com").await?;
    let other = NameServer::add_to(&mut plans[1], "apps.example.com=lubeck").await?;
    plans[0]
        .operator_flags
        .push("--dns-probe-networks=127.0.0.0/8".into());
    plans[2]
        .operator_flags
        .push("--dns-external-zones=example.com=lubeck".into());
    plans[2]
        .chart_values
        .push(r#"dns.externalZones=["example.com=lubeck"]"#.into());
    let mut fleet = Fleet::federated("traffic", plans).await?;
    the_name_has_the_addresses_of_all_hosts(&fleet, other).await?;
    bad_edits_and_other_claims_change_no_answer(&fleet, other).await?;
    a_single_has_the_address_of_its_ingress(&fleet, other).await?;
    a_probe_takes_out_a_broken_balancer(&fleet, home, other).await?;
    a_drained_host_leaves_the_answers_before_its_pods(&fleet, other).await?;

    fleet.kill(HOME).await?;
    other.await_addresses(SHOP, &[address(2)]).await?;
    await_record(&fleet, "127.0.0.2").await?;
    fleet.kill("riga").await?;
    let stays = async || {
        ensure!(other.resolve_over_tcp(SHOP).await? == [address(2)]);
        Ok(())
    };
    hold_condition(
        "the answer stays without a quorum",
        Duration::from_secs(7),
        stays,
    )
    .await?;
    await_condition(
        "a Single has no answer without a quorum",
        SOON,
        async || {
            let answer = other
                .resolve(ADMIN)
                .await
                .map_err(|error| error.to_string());
            ensure!(answer == Err("ServFail".to_owned()), "{answer:?}");
            Ok(())
        },
    )
    .await?;
    fleet.end().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`.ci/run rare` runs it"]
async fn a_name_and_a_drain_wait_for_external_dns() -> Result<()> {
    let mut plans = MEMBERS.map(|member| MemberPlan::new(member).owner(HOME));
    for plan in &mut plans[..2] {
        plan.operator_flags
            .push("--dns-external-zones=example.com".into());
        plan.chart_values
            .push(r#"dns.externalZones=["example.com"]"#.into());
    }
    let fleet = Fleet::federated("external-dns", plans).await?;
    for member in &MEMBERS[..2] {
        fleet.apply_yaml(member, DNS_ENDPOINTS).await?;
    }
    fleet.apply_yaml(HOME, EXAMPLE).await?;
    for (member, number) in MEMBERS.into_iter().zip(1..) {
        let ingress = json!({"ip": address(number)});
        fleet
            .assign_load_balancer(member, "shop", "storefront", ingress)
            .await?;
    }
    let await_routed = async |reason| {
        fleet
            .await_value(HOME, "fwl/storefront", "shop", ROUTED, reason)
            .await
    };
    await_routed("NotPublished").await?;
    read_as_external_dns(&fleet, "bergen", "127.0.0.1 127.0.0.2 127.0.0.3").await?;
    await_routed("Answered").await?;

    fleet.hanse("riga", &["drain", "riga"]).await?;
    await_routed("NotPublished").await?;
    let replicas = async || {
        fleet
            .value("riga", "deployment/storefront", "shop", "{.spec.replicas}")
            .await
    };
    let runs = async || {
        ensure!(replicas().await? == "1");
        Ok(())
    };
    hold_condition("the pod outlasts the TTL", Duration::from_secs(12), runs).await?;
    // External-dns has moved to another member meanwhile.
    read_as_external_dns(&fleet, HOME, "127.0.0.1 127.0.0.2").await?;
    hold_condition("the pod stays for a TTL", Duration::from_secs(5), runs).await?;
    fleet
        .await_value(
            "riga",
            "deployment/storefront",
            "shop",
            "{.spec.replicas}",
            "",
        )
        .await?;
    await_routed("Answered").await?;
    fleet.end().await
}

/// Waits for the record, and marks its object as the `crd` source of external-dns does.
async fn read_as_external_dns(fleet: &Fleet, member: &str, targets: &str) -> Result<()> {
    let (object, namespace) = ("dnsendpoint/example.com", "hanse-system");
    fleet
        .await_value(member, object, namespace, TARGETS, targets)
        .await?;
    let generation = fleet
        .value(member, object, namespace, "{.metadata.generation}")
        .await?;
    let status = json!({"observedGeneration": generation.parse::<u64>()?});
    fleet.set_status(member, namespace, object, status).await
}

/// The load balancer of the member with this number, from 1.
fn address(member: u8) -> IpAddr {
    [127, 0, 0, member].into()
}

async fn set_route(fleet: &Fleet, field: &str, value: Value) -> Result<()> {
    let mut route = json!({"host": SHOP, "to": {"kind": "Service", "name": "storefront"}});
    route[field] = value;
    fleet
        .merge(
            HOME,
            "fwl/storefront",
            "shop",
            "kubectl",
            &json!({"spec": {"traffic": [route]}}).to_string(),
        )
        .await
}

async fn await_record(fleet: &Fleet, targets: &str) -> Result<()> {
    fleet
        .await_value(
            "riga",
            "dnsendpoint/example.com",
            "hanse-system",
            TARGETS,
            targets,
        )
        .await
}

async fn the_name_has_the_addresses_of_all_hosts(fleet: &Fleet, server: NameServer) -> Result<()> {
    fleet.apply_yaml("riga", DNS_ENDPOINTS).await?;
    // An older claim of another owner, in its own cluster.
    fleet
        .apply_yaml("riga", &EXAMPLE.replace("replicas: 3", "owners: []"))
        .await?;
    fleet
        .assign_load_balancer("riga", "shop", "storefront", json!({"ip": address(66)}))
        .await?;
    fleet
        .await_value("riga", "fwl/storefront", "shop", ROUTED, "OutsideZones")
        .await?;
    for member in MEMBERS {
        fleet.apply_example(member, "hosting-policy.yaml").await?;
        fleet
            .kubectl(
                member,
                &["wait", "hostingpolicy/guests", "--for=condition=Published"],
            )
            .await?;
    }
    fleet.apply_yaml(HOME, EXAMPLE).await?;
    fleet
        .await_value(HOME, "fwl/storefront", "shop", ROUTED, "NoAddress")
        .await?;
    let balancers = [
        json!({"hostname": "localhost"}),
        json!({"ip": address(2)}),
        json!({"ip": address(3)}),
    ];
    for (member, ingress) in MEMBERS.into_iter().zip(balancers) {
        fleet
            .assign_load_balancer(
                member,
                &fleet.namespace_in(member, HOME, "shop")?,
                "storefront",
                ingress,
            )
            .await?;
    }
    server
        .await_addresses(SHOP, &[1, 2, 3].map(address))
        .await?;
    fleet
        .await_value(HOME, "fwl/storefront", "shop", ROUTED, "Answered")
        .await?;
    await_record(fleet, "127.0.0.1 127.0.0.2 127.0.0.3").await
}

async fn bad_edits_and_other_claims_change_no_answer(
    fleet: &Fleet,
    server: NameServer,
) -> Result<()> {
    fleet
        .apply_yaml(HOME, &EXAMPLE.replace("storefront", "younger"))
        .await?;
    fleet
        .await_value(HOME, "fwl/younger", "shop", ROUTED, "NameTaken")
        .await?;
    for (field, value, words) in [
        (
            "host",
            json!("https://shop"),
            "must have a DNS name in `host`",
        ),
        (
            "host",
            json!("shop.apps.example.org"),
            "would replace a working name",
        ),
        (
            "to",
            json!({"kind": "Service", "name": "missing"}),
            "of `manifests` in `to`",
        ),
    ] {
        set_route(fleet, field, value).await?;
        fleet.await_words(HOME, "storefront", "shop", words).await?;
        server
            .await_addresses(SHOP, &[1, 2, 3].map(address))
            .await?;
    }
    fleet
        .kubectl(HOME, &["-n", "shop", "delete", "fwl/younger"])
        .await
        .map(drop)
}

async fn a_single_has_the_address_of_its_ingress(fleet: &Fleet, server: NameServer) -> Result<()> {
    let mut workload: Value = serde_yaml::from_str(
        &EXAMPLE
            .split("---\n")
            .last()
            .unwrap_or_default()
            .replace("storefront", "admin"),
    )?;
    let spec = &mut workload["spec"];
    spec["placement"] = json!({"mode": "Single", "owners": []});
    spec["traffic"] = json!([{"host": ADMIN, "to": {"kind": "Ingress", "name": "admin"}}]);
    spec["manifests"][0]["spec"]["type"] = json!("ClusterIP");
    let backend = json!({"service": {"name": "admin", "port": {"number": 80}}});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "admin"}, "spec": {"defaultBackend": backend}});
    spec["manifests"] = json!([spec["manifests"][0], spec["manifests"][1], ingress]);
    fleet.apply_yaml(HOME, &workload.to_string()).await?;
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": address(9)}]}}}).to_string();
    let patch = [
        "-n=shop",
        "patch",
        "ingress/admin",
        "--subresource=status",
        "--type=merge",
        "-p",
        &status,
    ];
    await_condition("the Ingress exists", SOON, async || {
        fleet.kubectl(HOME, &patch).await
    })
    .await?;
    server.await_addresses(ADMIN, &[address(9)]).await
}

async fn a_probe_takes_out_a_broken_balancer(
    fleet: &Fleet,
    prober: NameServer,
    other: NameServer,
) -> Result<()> {
    let [port] = free_ports().await?;
    let working = TcpListener::bind((address(2), port)).await?;
    let broken = TcpListener::bind((address(3), port)).await?;
    set_route(fleet, "probe", json!({"port": port, "path": "/healthz"})).await?;
    // Nothing listens at the first address.
    let is_probed = async {
        prober.await_addresses(SHOP, &[address(2)]).await?;
        let path = "{.status.traffic[0].failedProbes[*]['address','member']}";
        let failed = "127.0.0.1 127.0.0.3 lubeck lubeck";
        fleet
            .await_value(HOME, "fwl/storefront", "shop", path, failed)
            .await?;
        fleet
            .await_value(HOME, "fwl/storefront", "shop", ROUTED, "Answered")
            .await
    };
    tokio::select! {
        failed = serve(working, "200 OK") => failed?,
        failed = serve(broken, "502 Bad Gateway") => failed?,
        probed = is_probed => probed?,
    }
    fleet
        .await_value(HOME, "fwl/storefront", "shop", ROUTED, "ProbeFailed")
        .await?;
    // Its owner allows no probe of private addresses.
    other.await_addresses(SHOP, &[1, 2, 3].map(address)).await?;
    set_route(fleet, "policy", json!("First")).await?;
    other.await_addresses(SHOP, &[address(2)]).await
}

async fn serve(listener: TcpListener, status: &str) -> Result<()> {
    loop {
        let mut lines = BufReader::new(listener.accept().await?.0).lines();
        while lines.next_line().await?.is_some_and(|it| !it.is_empty()) {}
        lines
            .get_mut()
            .write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes())
            .await?;
    }
}

async fn a_drained_host_leaves_the_answers_before_its_pods(
    fleet: &Fleet,
    server: NameServer,
) -> Result<()> {
    set_route(fleet, "ttl", json!("8s")).await?;
    server
        .await_addresses(SHOP, &[1, 2, 3].map(address))
        .await?;
    fleet.await_ready(HOME, "storefront", "shop").await?;
    fleet.hanse("riga", &["drain", "riga"]).await?;
    server.await_addresses(SHOP, &[1, 2].map(address)).await?;
    let runs = async || {
        ensure!(
            fleet
                .value(
                    "riga",
                    "deployment/storefront",
                    "lubeck--shop",
                    "{.spec.replicas}"
                )
                .await?
                == "1"
        );
        Ok(())
    };
    hold_condition("its pod stays", Duration::from_secs(3), runs).await?;
    fleet
        .await_value(
            "riga",
            "deployment/storefront",
            "lubeck--shop",
            "{.spec.replicas}",
            "",
        )
        .await
}
