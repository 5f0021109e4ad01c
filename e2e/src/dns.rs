//! A DNS client for name servers on loopback, and the load balancers that the names lead to.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};

use anyhow::{Result, ensure};
use hickory_proto::{
    op::{Message, Query, ResponseCode},
    rr::{Name, RecordType},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
    time::timeout,
};

use crate::{Fleet, MemberPlan, SOON, await_condition, free_ports};

/// A name server.
#[derive(Clone, Copy, Debug)]
pub struct NameServer(pub SocketAddr);

impl NameServer {
    /// Makes the operator of `plan` answer for `zones`, which are as for `--dns-zones`.
    pub async fn add_to(plan: &mut MemberPlan, zones: &str) -> Result<Self> {
        let [port] = free_ports().await?;
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        plan.operator_flags.extend([
            format!("--dns-zones={zones}"),
            format!("--dns-listen={address}"),
        ]);
        Ok(Self(address))
    }

    /// The sorted A records of `name`. An error names the response code.
    pub async fn resolve(self, name: &str) -> Result<Vec<IpAddr>> {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        socket.connect(self.0).await?;
        socket.send(&query(name)?).await?;
        let mut packet = [0; 512];
        let length = timeout(Duration::from_secs(1), socket.recv(&mut packet)).await??;
        addresses(&packet[..length])
    }

    /// The same over TCP.
    pub async fn resolve_over_tcp(self, name: &str) -> Result<Vec<IpAddr>> {
        let (mut stream, query) = (TcpStream::connect(self.0).await?, query(name)?);
        stream.write_u16(query.len().try_into()?).await?;
        stream.write_all(&query).await?;
        let mut packet = vec![0; timeout(SOON, stream.read_u16()).await??.into()];
        stream.read_exact(&mut packet).await?;
        addresses(&packet)
    }

    /// Waits until `name` has exactly these addresses.
    pub async fn await_addresses(self, name: &str, expected: &[IpAddr]) -> Result<()> {
        let resolves = async || {
            let found = self.resolve(name).await?;
            ensure!(found == expected, "it has {found:?}");
            Ok(())
        };
        Ok(await_condition(
            format!("{name} has {expected:?} at {}", self.0),
            SOON,
            resolves,
        )
        .await?)
    }
}

/// A serialized query for A records.
pub fn query(name: &str) -> Result<Vec<u8>> {
    Ok(Message::query()
        .add_query(Query::query(Name::from_ascii(name)?, RecordType::A))
        .to_vec()?)
}

fn addresses(packet: &[u8]) -> Result<Vec<IpAddr>> {
    let reply = Message::from_vec(packet)?;
    ensure!(
        reply.response_code == ResponseCode::NoError,
        "{:?}",
        reply.response_code
    );
    let mut addresses: Vec<_> = reply
        .answers
        .iter()
        .filter_map(|it| it.data.ip_addr())
        .collect();
    addresses.sort();
    Ok(addresses)
}

impl Fleet {
    /// Does the job of a cloud's controller: waits for a Service of type `LoadBalancer`, and gives
    /// it one item of `ingress`.
    pub async fn assign_load_balancer(
        &self,
        member: &str,
        namespace: &str,
        service: &str,
        ingress: Value,
    ) -> Result<()> {
        let status = json!({"loadBalancer": {"ingress": [ingress]}});
        self.set_status(member, namespace, &format!("service/{service}"), status)
            .await
    }

    /// Does the job of an object's controller: waits for the object (`KIND/NAME`), and merges
    /// `status` into its status.
    pub async fn set_status(
        &self,
        member: &str,
        namespace: &str,
        object: &str,
        status: Value,
    ) -> Result<()> {
        let patch = json!({"status": status}).to_string();
        let arguments = [
            "-n",
            namespace,
            "patch",
            object,
            "--subresource=status",
            "--type=merge",
            "-p",
            &patch,
        ];
        let patches = async || self.kubectl(member, &arguments).await;
        await_condition(format!("{member} has {object}"), SOON, patches).await?;
        Ok(())
    }
}
