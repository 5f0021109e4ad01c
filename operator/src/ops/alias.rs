//! Lets the pods of a rehearsal use the names of the follower's namespace: a DNS forwarder that
//! swaps the two namespaces, and the writer of a pod's `/etc/hosts`.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "it runs only as a container of its own, never in the simulator"
)]

use std::{
    convert::Infallible,
    fs,
    net::{IpAddr, Ipv6Addr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use hanse_core::rehearsal::RESOLVER_PORT;
use hickory_proto::{
    op::Message,
    rr::{Name, RData},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream, UdpSocket},
    sync::Semaphore,
    time::timeout,
};

use crate::environment::{cluster_domain, resolver_setting};

/// A client has asked again by then.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);

/// The queries of each protocol that are forwarded at once. Further queries wait.
const MAX_QUERIES: usize = 128;

const MAX_QUERY_BYTES: usize = 4096;

/// Copies this pod's `/etc/hosts` to `target`, with the namespace `shown` instead of `real` in its
/// host name.
pub fn write_hosts(real: &str, shown: &str, target: &Path) -> Result<()> {
    let hosts = fs::read_to_string("/etc/hosts").context("cannot read /etc/hosts")?;
    let hosts = hosts.replace(&format!(".{real}.svc."), &format!(".{shown}.svc."));
    fs::write(target, hosts).with_context(|| format!("cannot write {}", target.display()))
}

/// Answers the names of the namespace `shown` with the Services of the namespace `real`, and all
/// other names as the cluster does.
pub async fn serve(real: &str, shown: &str) -> Result<Infallible> {
    let zone = |namespace| Name::from_ascii(format!("{namespace}.svc.{}.", cluster_domain()));
    let servers = resolver_setting("nameserver");
    let upstream: IpAddr = servers
        .first()
        .context("/etc/resolv.conf names no resolver")?
        .parse()?;
    let alias = Arc::new(Alias {
        real: zone(real)?,
        shown: zone(shown)?,
        upstream: (upstream, 53).into(),
    });
    let address = hanse_mover::listen::available((Ipv6Addr::UNSPECIFIED, RESOLVER_PORT).into());
    let socket = UdpSocket::bind(address).await?;
    let listener = TcpListener::bind(address).await?;
    tokio::select! {
        failed = serve_udp(&alias, Arc::new(socket)) => failed,
        failed = serve_tcp(&alias, listener) => failed,
    }
}

async fn serve_udp(alias: &Arc<Alias>, socket: Arc<UdpSocket>) -> Result<Infallible> {
    let seats = Arc::new(Semaphore::new(MAX_QUERIES));
    loop {
        let seat = seats.clone().acquire_owned().await?;
        let mut query = vec![0; MAX_QUERY_BYTES];
        let (length, client) = socket.recv_from(&mut query).await?;
        let (alias, socket) = (alias.clone(), socket.clone());
        tokio::spawn(async move {
            if let Ok(Ok(answer)) = timeout(ANSWER_WITHIN, alias.answer_udp(&query[..length])).await
            {
                // A client that gets no answer asks again.
                _ = socket.send_to(&answer, client).await;
            }
            drop(seat);
        });
    }
}

async fn serve_tcp(alias: &Arc<Alias>, listener: TcpListener) -> Result<Infallible> {
    let seats = Arc::new(Semaphore::new(MAX_QUERIES));
    loop {
        let seat = seats.clone().acquire_owned().await?;
        let (mut client, _) = listener.accept().await?;
        let alias = alias.clone();
        tokio::spawn(async move {
            while let Ok(Ok(())) = timeout(ANSWER_WITHIN, alias.answer_tcp(&mut client)).await {}
            drop(seat);
        });
    }
}

struct Alias {
    real: Name,
    shown: Name,
    upstream: SocketAddr,
}

impl Alias {
    async fn answer_udp(&self, query: &[u8]) -> Result<Vec<u8>> {
        let query = Message::from_vec(query)?;
        let answer = self.ask(&query).await?;
        let whole = answer.to_vec()?;
        if whole.len() <= usize::from(query.max_payload()) {
            return Ok(whole);
        }
        Ok(answer.truncate().to_vec()?)
    }

    async fn answer_tcp(&self, client: &mut TcpStream) -> Result<()> {
        let query = read(client).await?;
        write(client, &self.ask(&query).await?).await
    }

    /// The cluster's resolver is asked over TCP, so that it truncates no answer.
    async fn ask(&self, query: &Message) -> Result<Message> {
        let mut upstream = TcpStream::connect(self.upstream).await?;
        write(&mut upstream, &self.question(query)).await?;
        Ok(self.answer(query, read(&mut upstream).await?))
    }

    fn question(&self, query: &Message) -> Message {
        let mut asked = query.clone();
        for question in &mut asked.queries {
            question.set_name(moved(question.name(), &self.shown, &self.real));
        }
        asked
    }

    fn answer(&self, query: &Message, mut answer: Message) -> Message {
        answer.queries.clone_from(&query.queries);
        // A pod that asks for a name of its real namespace gets that name back.
        if query.queries.iter().any(|it| self.real.zone_of(it.name())) {
            return answer;
        }
        let show = |name: &mut Name| *name = moved(name, &self.real, &self.shown);
        for record in answer.answers.iter_mut().chain(&mut answer.additionals) {
            show(&mut record.name);
            match &mut record.data {
                RData::CNAME(target) => show(&mut target.0),
                RData::PTR(target) => show(&mut target.0),
                RData::SRV(service) => show(&mut service.target),
                _ => {}
            }
        }
        answer
    }
}

/// `name` in the zone `to`, if it is in the zone `from`.
fn moved(name: &Name, from: &Name, to: &Name) -> Name {
    if !from.zone_of(name) {
        return name.clone();
    }
    let own = name.iter().take(name.iter().len() - from.iter().len());
    let moved = Name::from_labels(own).and_then(|own| own.append_domain(to));
    moved.unwrap_or_else(|_| name.clone())
}

async fn read(stream: &mut TcpStream) -> Result<Message> {
    let mut bytes = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut bytes).await?;
    Ok(Message::from_vec(&bytes)?)
}

async fn write(stream: &mut TcpStream, message: &Message) -> Result<()> {
    let bytes = message.to_vec()?;
    let length = u16::try_from(bytes.len())?.to_be_bytes();
    Ok(stream.write_all(&[&length, &bytes[..]].concat()).await?)
}

#[cfg(test)]
mod tests {
    use hickory_proto::{
        op::Query,
        rr::{Record, RecordType, rdata::SRV},
    };

    use super::*;

    fn name(text: &str) -> Name {
        Name::from_ascii(format!("{text}.svc.cluster.local.")).unwrap()
    }

    #[test]
    fn a_name_of_the_follower_is_asked_in_the_rehearsal_and_answered_as_the_followers() {
        let alias = Alias {
            real: name("rehearsal"),
            shown: name("mq"),
            upstream: ([127, 0, 0, 1], 53).into(),
        };
        let query = |text| {
            let mut query = Message::query();
            query.add_query(Query::query(name(text), RecordType::SRV));
            query
        };
        assert_eq!(
            *alias.question(&query("db.other")).queries[0].name(),
            name("db.other")
        );

        let query = query("_peer._tcp.db.mq");
        let mut answer = alias.question(&query);
        let asked = answer.queries[0].name().clone();
        assert_eq!(asked, name("_peer._tcp.db.rehearsal"));
        let service = |target| RData::SRV(SRV::new(0, 0, 2380, name(target)));
        answer.add_answer(Record::from_rdata(asked, 30, service("db-0.db.rehearsal")));
        let answer = alias.answer(&query, answer);
        assert_eq!(answer.queries, query.queries);
        assert_eq!(
            answer.answers,
            [Record::from_rdata(
                name("_peer._tcp.db.mq"),
                30,
                service("db-0.db.mq")
            )]
        );
    }
}
