//! DNS queries a second of one thread, beside `CoreDNS` with the same record.

use std::{
    net::{IpAddr, Ipv4Addr, UdpSocket},
    time::Duration,
};

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet, MemberPlan,
    dns::{self, NameServer},
    real::resolver::start_coredns,
};
use serde_json::{Value, json};
use tokio::{task::block_in_place, time::Instant};

use crate::rounded;

/// The name in `examples/traffic.yaml`.
pub(crate) const SHOP: &str = "shop.apps.example.com";

const IN_FLIGHT: usize = 32;
const ROUNDS: u32 = 3;
const ROUND: Duration = Duration::from_secs(2);

pub(crate) async fn compare() -> Result<Value> {
    let mut plan = MemberPlan::new("lubeck");
    let hanse = NameServer::add_to(&mut plan, "apps.example.com").await?;
    plan.operator_flags.push("--dns-rate-limit=0".into());
    let fleet = Fleet::federated("bench-queries", [plan]).await?;
    let address = IpAddr::from([192, 0, 2, 11]);
    fleet.apply_example("lubeck", "traffic.yaml").await?;
    fleet
        .assign_load_balancer("lubeck", "shop", "storefront", json!({"ip": address}))
        .await?;
    let (_process, coredns) = start_coredns(
        &fleet.kubeconfig("lubeck")?.with_file_name(""),
        &format!("{SHOP}. A {address}"),
    )
    .await?;
    let mut rates = [0.0; 2];
    for _ in 0..ROUNDS {
        for (server, rate) in [hanse, coredns].into_iter().zip(&mut rates) {
            server.await_addresses(SHOP, &[address]).await?;
            *rate += f64::from(block_in_place(|| flood(server))?) / (ROUND * ROUNDS).as_secs_f64();
        }
    }
    fleet.end().await?;
    Ok(
        json!({"hanse": rates[0].round(), "coredns": rates[1].round(), "ratio": rounded(rates[0] / rates[1])}),
    )
}

/// The answers of one round.
fn flood(server: NameServer) -> Result<u32> {
    let (socket, query) = (
        UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?,
        dns::query(SHOP)?,
    );
    socket.connect(server.0)?;
    socket.set_read_timeout(Some(ROUND))?;
    for _ in 0..IN_FLIGHT {
        socket.send(&query)?;
    }
    let (began, mut answers, mut packet) = (Instant::now(), 0, [0; 512]);
    while began.elapsed() < ROUND {
        socket.recv(&mut packet)?;
        ensure!(packet[7] == 1, "ANCOUNT is not 1");
        answers += 1;
        socket.send(&query)?;
    }
    Ok(answers)
}
