//! The flags of a witness.

use std::path::PathBuf;

use anyhow::{Context as _, anyhow};
use clap::Args;
use hanse_core::{
    command::Attributes,
    description::check_address,
    id::{MemberName, OwnerName},
    isolation::Isolation,
    jurisdiction::Groups,
};

use super::{
    AskedTimings, CapacityPolicy, Entry, Settings, dns::DnsSettings, gateway::GatewaySettings,
    read_invitation,
};

/// A witness needs a directory, an address and, for its first start, an invitation.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct WitnessArguments {
    /// This member's name, unique in the federation: a DNS label
    #[arg(long)]
    name: MemberName,
    /// The owner that the invitation is for
    #[arg(long)]
    owner: OwnerName,
    /// Directory for this member's key and ledger replica; must persist across restarts
    #[arg(long)]
    data_dir: PathBuf,
    /// HOST:PORT at which the other members reach --peer-listen
    #[arg(long)]
    peer_address: String,
    /// Join with the invitation in this file if the data directory is empty
    #[arg(long)]
    invitation_file: Option<PathBuf>,
    /// The provider of this machine, so that `kubectl hanse check` can tell whether one provider
    /// holds most votes
    #[arg(long, default_value = "")]
    provider: String,
    /// Listen address for connections from other members
    #[arg(long, default_value = "[::]:7443")]
    peer_listen: String,
    /// Listen address for /healthz, /readyz and /metrics
    #[arg(long, default_value = "127.0.0.1:7444")]
    admin_listen: String,
}

impl WitnessArguments {
    /// The settings that the flags result in.
    pub fn settings(self) -> anyhow::Result<Settings> {
        check_address(&self.peer_address).map_err(|_| {
            anyhow!("--peer-address must be HOST:PORT, such as witness.example.com:7443")
        })?;
        let attributes = Attributes {
            provider: self.provider,
            ..Attributes::default()
        };
        attributes.check().context("--provider cannot be used")?;
        let invitation = self.invitation_file.as_deref().map(read_invitation);
        Ok(Settings {
            name: self.name,
            owner: self.owner,
            data_dir: self.data_dir,
            namespace: String::new(),
            shared: None,
            peer_listen: self.peer_listen,
            peer_address: Some(self.peer_address),
            admin_listen: self.admin_listen,
            entry: Entry::Witness(invitation.transpose()?.flatten()),
            replaces_cluster: None,
            attributes,
            groups: Groups::default(),
            capacity: CapacityPolicy::default(),
            elastic_resources: Vec::new(),
            timings: AskedTimings::default(),
            notify_url: None,
            prometheus_url: None,
            memory: 0,
            fence: None,
            assigns_users: false,
            isolation: Isolation::default(),
            dns: DnsSettings::default(),
            gateway: GatewaySettings::default(),
            default_owners: None,
            hosting_policy: None,
        })
    }
}
