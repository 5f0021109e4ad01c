//! Operators in this process.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context as _, Result, bail};
use hanse_core::{
    command::{Attributes, Command},
    id::PrivateKey,
    jurisdiction::Groups,
    slice::Slice,
    state::Outcome,
    workload::{GroupKind, Versions},
};
use hanse_operator::{
    environment::{Clock, Environment},
    invitation::Invitation,
    peer::{Peer, TcpNetwork},
    run::Operator,
    settings::{AskedTimings, CapacityPolicy, Entry, Settings},
};
use tempfile::TempDir;
use tokio::time::timeout;

use super::loopback::free_address;

/// Longer than any step takes.
const PATIENCE: Duration = Duration::from_mins(1);

/// So many kinds with so long a group make about a kilobyte.
const KINDS: usize = 12;
const LENGTH: usize = 40;

pub(crate) struct Member {
    pub(crate) operator: Operator,
    pub(crate) settings: Settings,
    /// Removed with the member.
    directory: TempDir,
}

/// Whether a member may vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Votes {
    Yes,
    No,
}

impl Member {
    /// Starts the operator of a new member, with its data below `directory`.
    pub(crate) async fn start(
        name: &str,
        entry: Entry,
        votes: Votes,
        directory: &Path,
    ) -> Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("ledger-")
            .tempdir_in(directory)?;
        let settings = settings(name, entry, votes, directory.path())?;
        let operator = start(&settings).await?;
        Ok(Self {
            operator,
            settings,
            directory,
        })
    }

    /// Ends the operator and starts it again.
    pub(crate) async fn restart(self) -> Result<Self> {
        let Self {
            operator,
            settings,
            directory,
        } = self;
        operator.stop().await;
        Ok(Self {
            operator: start(&settings).await?,
            settings,
            directory,
        })
    }

    pub(crate) async fn until(&self, holds: impl FnMut(&Slice) -> bool) -> Result<Arc<Slice>> {
        let (mut holds, mut slices) = (holds, self.operator.uplink.slice());
        let found = slices.wait_for(|slice| slice.as_deref().is_some_and(&mut holds));
        let found = timeout(PATIENCE, found).await;
        let slice =
            found.with_context(|| format!("{} waits for too long", self.settings.name))??;
        slice.clone().context("no slice")
    }

    pub(crate) async fn accepted(&self, command: Command) -> Result<()> {
        match self.operator.uplink.propose(command).await? {
            Outcome::Accepted { .. } => Ok(()),
            Outcome::Rejected { rejection } => bail!("rejected: {rejection}"),
        }
    }

    /// How others reach this member, which votes.
    pub(crate) fn peer(&self) -> Result<Peer> {
        let address = self.settings.peer_address.clone();
        Ok(Peer {
            address: address.context("it does not vote")?,
            key: self.operator.credentials.public(),
        })
    }

    /// An invitation to this member, which votes.
    pub(crate) async fn invite(&self) -> Result<Invitation> {
        self.invite_to(vec![self.peer()?]).await
    }

    /// An invitation to these voters.
    pub(crate) async fn invite_to(&self, voters: Vec<Peer>) -> Result<Invitation> {
        let slice = self.until(|_| true).await?;
        let invitation = Invitation {
            anchor: None,
            federation: slice.federation.id,
            owner: self.settings.owner.clone(),
            key: PrivateKey::from_seed(&rand::random()),
            expires_ms: Clock::system().now_ms() + 60 * 60 * 1_000,
            voters,
        };
        let invite = Command::Invite {
            invitation: invitation.key.public(),
            owner: invitation.owner.clone(),
            expires_ms: invitation.expires_ms,
        };
        self.accepted(invite).await?;
        Ok(invitation)
    }

    /// Has a command of about a kilobyte decided that differs from the last one, and that no other
    /// member is told of.
    pub(crate) async fn publish(&self, number: usize) -> Result<()> {
        let kind = |at: usize| GroupKind {
            group: format!("{}.example.com", "x".repeat(LENGTH)),
            kind: format!("Kind{at}"),
        };
        let kinds = (number..number + KINDS).map(kind).collect();
        self.accepted(Command::PublishKinds {
            kinds,
            versions: Versions::new(),
        })
        .await
    }
}

async fn start(settings: &Settings) -> Result<Operator> {
    let environment = Environment::of_this_machine(TcpNetwork::default(), None);
    timeout(PATIENCE, Operator::start(settings.clone(), environment)).await?
}

fn settings(name: &str, entry: Entry, votes: Votes, directory: &Path) -> Result<Settings> {
    let address = (votes == Votes::Yes).then(free_address);
    Ok(Settings {
        name: name.parse()?,
        owner: "acme".parse()?,
        data_dir: directory.to_owned(),
        namespace: "hanse-system".into(),
        shared: None,
        peer_listen: address.clone().unwrap_or_else(|| "127.0.0.1:0".to_owned()),
        peer_address: address,
        admin_listen: "127.0.0.1:0".into(),
        entry,
        attributes: Attributes::default(),
        timings: AskedTimings {
            lease: None,
            heartbeat: None,
        },
        groups: Groups::default(),
        capacity: CapacityPolicy::default(),
        elastic_resources: Vec::new(),
        assigns_users: false,
        replaces_cluster: None,
        notify_url: None,
        prometheus_url: None,
        memory: 0,
        fence: None,
        isolation: hanse_core::isolation::Isolation::default(),
        default_owners: None,
        hosting_policy: None,
        dns: hanse_operator::settings::dns::DnsSettings::default(),
        gateway: hanse_operator::settings::gateway::GatewaySettings::default(),
    })
}

/// A federation of so many voters, and the members that only propose.
pub(crate) async fn federation(
    voters: usize,
    clients: usize,
    directory: &Path,
) -> Result<(Vec<Member>, Vec<Member>)> {
    let mut voting = vec![Member::start("voter-0", Entry::Found, Votes::Yes, directory).await?];
    for number in 1..voters {
        let entry = Entry::Join(voting[0].invite().await?);
        let name = format!("voter-{number}");
        voting.push(Member::start(&name, entry, Votes::Yes, directory).await?);
    }
    voting[0]
        .until(|slice| slice.federation.voters.len() == voters)
        .await?;
    let mut others = Vec::new();
    for number in 0..clients {
        let entry = Entry::Join(voting[0].invite().await?);
        let name = format!("client-{number}");
        others.push(Member::start(&name, entry, Votes::No, directory).await?);
    }
    Ok((voting, others))
}
