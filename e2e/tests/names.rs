//! The answers of one name server: its addresses behind NAT and on a shared Gateway, and its
//! conformance as `dig` sees it.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use hanse_e2e::{Fleet, MemberPlan, SOON, await_condition, dns::NameServer, yaml};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    process::Command,
    time::timeout,
};

const HOME: &str = "lubeck";
const ZONE: &str = "apps.example.com";

/// The tests of RFC 8906, section 8: the options of `dig`, the texts that its output must have, and
/// the texts that it must not have.
const CONFORMANCE: [(&str, &[&str], &[&str]); 18] = [
    (
        "+noedns soa",
        &["NOERROR", "qr aa;", "ANSWER: 1"],
        &["EDNS"],
    ),
    (
        "+noedns type1000",
        &["NOERROR", "qr aa;", "ANSWER: 0"],
        &["EDNS"],
    ),
    (
        "+noedns +cd soa",
        &["NOERROR", "qr aa", "ANSWER: 1"],
        &["EDNS"],
    ),
    (
        "+noedns +ad soa",
        &["NOERROR", "qr aa;", "ANSWER: 1"],
        &["EDNS"],
    ),
    (
        "+noedns +zflag soa",
        &["NOERROR", "qr aa;", "ANSWER: 1"],
        &["MBZ"],
    ),
    (
        "+noedns +rec soa",
        &["NOERROR", "qr aa rd;", "ANSWER: 1"],
        &["EDNS"],
    ),
    (
        "+noedns +opcode=15 +header-only",
        &["RESERVED15", "NOTIMP", "qr;", "ANSWER: 0"],
        &["EDNS"],
    ),
    (
        "+noedns +tcp soa",
        &["NOERROR", "qr aa;", "ANSWER: 1"],
        &["EDNS"],
    ),
    (
        "+edns=0 soa",
        &["NOERROR", "qr aa;", "ANSWER: 1", "version: 0"],
        &[],
    ),
    (
        "+edns=1 soa",
        &["BADVERS", "qr;", "ANSWER: 0", "version: 0"],
        &[],
    ),
    (
        "+ednsopt=100 soa",
        &["NOERROR", "ANSWER: 1", "version: 0"],
        &["OPT=100"],
    ),
    (
        "+ednsflags=0x40 soa",
        &["NOERROR", "ANSWER: 1", "version: 0"],
        &["MBZ"],
    ),
    (
        "+edns=1 +ednsflags=0x40 soa",
        &["BADVERS", "ANSWER: 0", "version: 0"],
        &["MBZ"],
    ),
    (
        "+edns=1 +ednsopt=100 soa",
        &["BADVERS", "ANSWER: 0", "version: 0"],
        &["OPT=100"],
    ),
    (
        "+dnssec +bufsize=512 +ignore dnskey",
        &["NOERROR", "version: 0"],
        &[],
    ),
    (
        "+dnssec soa",
        &["NOERROR", "qr aa;", "ANSWER: 1", "flags: do"],
        &[],
    ),
    (
        "+edns=1 +dnssec soa",
        &["BADVERS", "ANSWER: 0", "flags: do"],
        &[],
    ),
    (
        "+cookie +nsid +expire +subnet=0.0.0.0/0 soa",
        &["NOERROR", "qr aa;", "ANSWER: 1", "version: 0"],
        &[],
    ),
];

async fn conforms(server: NameServer) -> Result<()> {
    for (options, expected, unexpected) in CONFORMANCE {
        let mut dig = Command::new("dig");
        dig.args([
            format!("@{}", server.0.ip()),
            format!("-p{}", server.0.port()),
        ]);
        dig.args(["+nocmd", "+nocookie", "+noad", "+norec", "+noednsneg", ZONE])
            .args(options.split(' '));
        let output = String::from_utf8(dig.output().await?.stdout)?;
        let is_right = expected.iter().all(|text| output.contains(text))
            && !unexpected.iter().any(|text| output.contains(text));
        ensure!(is_right, "dig {options}: {output}");
    }
    Ok(())
}

/// 300 idle connections keep no client out, and that client gets an answer to each of 200 queries
/// that it writes at once.
async fn answers_all_queries_of_a_connection(server: NameServer) -> Result<()> {
    let mut idle = Vec::new();
    for _ in 0..300 {
        idle.push(TcpStream::connect(server.0).await?);
    }
    let query = b"\0\x22\0\x07\0\0\0\x01\0\0\0\0\0\0\x04apps\x07example\x03com\0\0\x06\0\x01";
    let mut stream = TcpStream::connect(server.0).await?;
    stream.write_all(&query.repeat(200)).await?;
    for _ in 0..200 {
        let mut answer = vec![0; timeout(SOON, stream.read_u16()).await??.into()];
        stream.read_exact(&mut answer).await?;
    }
    Ok(())
}

async fn a_route_has_the_addresses_of_the_gateway_that_accepts_it(
    fleet: &Fleet,
    server: NameServer,
) -> Result<()> {
    for kind in ["Gateway", "HTTPRoute"] {
        fleet
            .apply_yaml(
                HOME,
                &yaml::foreign_definition("gateway.networking.k8s.io", kind),
            )
            .await?;
    }
    fleet.create_namespaces(HOME, &["platform", "shop"]).await?;
    let gateway = "{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: public, namespace: platform}}";
    await_condition("the Gateway is applied", SOON, async || {
        fleet.apply_yaml(HOME, gateway).await
    })
    .await?;
    let addresses = |texts: &[&str]| json!({"addresses": texts.iter().map(|text| json!({"value": text})).collect::<Vec<_>>()});
    fleet
        .set_status(
            HOME,
            "platform",
            "gateway/public",
            addresses(&["10.0.0.4", "192.0.2.1"]),
        )
        .await?;

    let service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}";
    let route = "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: web}, \
                 spec: {parentRefs: [{name: public, namespace: platform}], rules: [{backendRefs: [{name: web, port: 80}]}]}}";
    let workload = yaml::workload(
        "web",
        "shop",
        "{replicas: 1}",
        &[&yaml::deployment("web", 1), service, route],
    );
    let host = format!("web.{ZONE}");
    fleet
        .apply_yaml(
            HOME,
            &format!(
                "{workload}  traffic: [{{host: {host}, to: {{kind: HTTPRoute, name: web}}}}]\n"
            ),
        )
        .await?;
    let parents = |status: &str| json!({"parents": [{"parentRef": {"name": "public", "namespace": "platform"}, "conditions": [{"type": "Accepted", "status": status}]}]});
    fleet
        .set_status(HOME, "shop", "httproute/web", parents("False"))
        .await?;
    fleet
        .await_words(HOME, "web", "shop", "has no address")
        .await?;
    fleet
        .set_status(HOME, "shop", "httproute/web", parents("True"))
        .await?;
    server
        .await_addresses(&host, &[IpAddr::from([192, 0, 2, 1])])
        .await?;
    fleet.await_ready(HOME, "web", "shop").await?;
    fleet
        .set_status(HOME, "platform", "gateway/public", addresses(&["10.0.0.5"]))
        .await?;
    server
        .await_addresses(&host, &[IpAddr::from([203, 0, 113, 7])])
        .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs dig: `.ci/run rare` runs it"]
async fn a_name_server_conforms_and_answers_with_addresses_that_clients_can_reach() -> Result<()> {
    let mut plan = MemberPlan::new(HOME);
    let server = NameServer::add_to(&mut plan, ZONE).await?;
    plan.operator_flags
        .push("--dns-public-addresses=10.0.0.5=203.0.113.7".into());
    let fleet = Fleet::federated("names", [plan]).await?;
    a_route_has_the_addresses_of_the_gateway_that_accepts_it(&fleet, server).await?;
    conforms(server).await?;
    answers_all_queries_of_a_connection(server).await?;
    fleet.end().await
}
