//! The configuration of the operator: flags and environment variables, and the settings they result
//! in.
//!
//! [`RunArguments`] has the flags as given; [`Settings`] has the checked settings. All
//! interpretation is in [`RunArguments::settings`]; no other module uses a raw flag.

pub mod dns;
mod fence;
pub mod gateway;
mod timings;
mod witness;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use hanse_core::{
    command::Attributes,
    id::{MemberName, OwnerName},
    isolation::{Isolation, Network},
    jurisdiction::Groups,
    workload::FenceImage,
};

pub use self::{fence::FenceArguments, timings::AskedTimings, witness::WitnessArguments};
use crate::invitation::Invitation;

/// Joins Kubernetes clusters of independent owners into one federation without a hub.
#[derive(Debug, Parser)]
#[command(name = "hanse-operator", version, about)]
pub struct Arguments {
    #[command(subcommand)]
    pub action: Action,
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub enum Action {
    /// Run the operator of one cluster.
    Run(Box<RunArguments>),
    /// Run a voter without Kubernetes, with which two clusters survive the loss of either.
    Witness(WitnessArguments),
    /// Terminate the other processes of this pod when its member's lease expires.
    Fence(FenceArguments),
    /// Forward connections between the pods of this cluster and Services in other members.
    Gateway(gateway::GatewayArguments),
    /// Copy the volumes of a workload between members.
    Mover(hanse_mover::Arguments),
    /// Wait until the mover has checked the volumes of this pod. It runs as an init container.
    AwaitVolumes(hanse_mover::Paths),
    /// Serve the files of a volume's snapshot to the mover. The operator starts it for
    /// `data.consistency: Snapshot`.
    ReadSnapshot {
        #[command(flatten)]
        paths: hanse_mover::Paths,
        /// The address on which it serves the mover.
        #[arg(long, value_name = "ADDRESS")]
        listen: SocketAddr,
    },
    /// Restore the copy that a follower has pinned. The operator starts it for a rehearsal.
    BorrowCopy {
        #[command(flatten)]
        paths: hanse_mover::Paths,
        /// The address of the follower's mover.
        #[arg(long, value_name = "HOST:PORT")]
        source: String,
        /// The time of the copy, in milliseconds since 1970.
        #[arg(long)]
        as_of: u64,
    },
    /// Wait until this pod reaches none of these addresses. It runs as an init container in a
    /// rehearsal.
    AwaitIsolation {
        /// HOST:PORT of a server outside the namespace
        #[arg(required = true)]
        addresses: Vec<String>,
    },
    /// Save the files of a stopped database. The operator starts it for `data.rejoin: Automatic`.
    SaveDatabase {
        #[command(flatten)]
        paths: hanse_mover::Paths,
        /// The epoch of the order, which is carried out once.
        #[arg(long)]
        epoch: u64,
    },
    /// Write a backup of the ledger to standard output while the operator runs. It contains all
    /// user data, including Secrets: encrypt it.
    Backup(VolumeArguments),
    /// Restore a backup from standard input to a member's volume, if no replica of the ledger is
    /// left anywhere.
    Restore(VolumeArguments),
    /// Print the CRDs as YAML.
    Crds,
    /// Wait up to a minute until the operators at these addresses are ready. `helm test` runs this.
    Ready {
        /// HOST:PORT of an operator's --admin-listen
        #[arg(required = true)]
        addresses: Vec<String>,
    },
}

/// The location of an operator's persistent data.
#[derive(Debug, Args)]
pub struct VolumeArguments {
    /// The data directory of the operator
    #[arg(long, env = "HANSE_DATA_DIR")]
    pub data_dir: PathBuf,
}

/// Each flag has an environment variable, which the Helm chart uses.
#[derive(Debug, Args)]
pub struct RunArguments {
    /// This member's name, unique in the federation: a DNS label
    #[arg(long, env = "HANSE_NAME")]
    pub name: MemberName,
    /// The organisation this cluster belongs to: a DNS label
    #[arg(long, env = "HANSE_OWNER")]
    pub owner: OwnerName,
    /// Directory for this member's key and ledger replica; must persist across restarts
    #[arg(long, env = "HANSE_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Path to the kubeconfig for this cluster. Defaults to the pod's service account or the
    /// default kubeconfig
    #[arg(long, env = "HANSE_KUBECONFIG")]
    pub kubeconfig: Option<PathBuf>,
    /// The namespace of the operator's own objects: inventories and invitations
    #[arg(long, env = "HANSE_NAMESPACE", default_value = "hanse-system")]
    pub namespace: String,
    /// For a member with several operators: name of both the Secret that holds the member's key and
    /// federation, and the Lease that elects the active operator
    #[arg(long, env = "HANSE_SHARED_NAME", requires = "operator_name")]
    pub shared_name: Option<String>,
    /// Name of this operator within its member; must be stable across restarts
    #[arg(long, env = "HANSE_OPERATOR_NAME")]
    pub operator_name: Option<String>,
    /// Listen address for connections from other operators
    #[arg(long, env = "HANSE_PEER_LISTEN", default_value = "[::]:7443")]
    pub peer_listen: String,
    /// HOST:PORT advertised to other operators; if unset, the member only connects outbound and
    /// never votes
    #[arg(long, env = "HANSE_PEER_ADDRESS")]
    pub peer_address: Option<String>,
    /// Address translation (ADDRESS=ADDRESS): connect to the second address when a peer advertises
    /// the first
    #[arg(long, env = "HANSE_PEER_VIA", value_delimiter = ',', value_parser = pair)]
    pub peer_via: Vec<(String, String)>,
    /// Listen address for /healthz, /readyz and /metrics
    #[arg(long, env = "HANSE_ADMIN_LISTEN", default_value = "[::]:7444")]
    pub admin_listen: String,
    /// Found a federation if the data directory is empty
    #[arg(long, env = "HANSE_FOUND", conflicts_with_all = ["invitation", "invitation_file"])]
    pub found: bool,
    /// Join with this invitation if the data directory is empty
    #[arg(
        long,
        env = "HANSE_INVITATION",
        hide_env_values = true,
        conflicts_with = "invitation_file"
    )]
    pub invitation: Option<String>,
    /// Join with the invitation in this file if the data directory is empty
    #[arg(long, env = "HANSE_INVITATION_FILE")]
    pub invitation_file: Option<PathBuf>,
    /// ID of the permanently lost cluster that this cluster replaces, using its key. The error
    /// without this flag shows the ID
    #[arg(long, env = "HANSE_REPLACES_CLUSTER")]
    pub replaces_cluster: Option<String>,
    /// Initial `spec.provider` of this cluster's Member object; afterwards the object is
    /// authoritative
    #[arg(long, env = "HANSE_PROVIDER", default_value = "")]
    pub provider: String,
    /// Initial `spec.region`
    #[arg(long, env = "HANSE_REGION", default_value = "")]
    pub region: String,
    /// Initial `spec.jurisdiction`
    #[arg(long, env = "HANSE_JURISDICTION", default_value = "")]
    pub jurisdiction: String,
    /// Initial `spec.labels` (KEY=VALUE, repeatable)
    #[arg(long = "label", env = "HANSE_LABELS", value_delimiter = ',', value_parser = pair)]
    pub labels: Vec<(String, String)>,
    /// Jurisdiction groups that workloads may use as a domicile, in addition to the built-in groups
    /// (NAME=CODE+CODE, repeatable)
    #[arg(long = "jurisdictions", env = "HANSE_JURISDICTIONS", value_delimiter = ',', value_parser = pair)]
    pub jurisdictions: Vec<(String, String)>,
    /// Whether capacity is limited by the current nodes (Measured), or nodes are added for pending
    /// pods (Elastic)
    #[arg(long, env = "HANSE_CAPACITY", value_enum, default_value_t)]
    pub capacity: CapacityPolicy,
    /// With --capacity=Elastic, a resource that new nodes can have (repeatable). A pod that
    /// requests an unlisted extended resource, such as a GPU, is then not placed here [default: all
    /// resources]
    #[arg(
        long = "elastic-resource",
        env = "HANSE_ELASTIC_RESOURCES",
        value_delimiter = ','
    )]
    pub elastic_resources: Vec<String>,
    /// Lease duration: time without a heartbeat before a member is lost. Used only when founding a
    /// federation [default: 5s]. Afterwards the federation's timings apply, and a differing flag is
    /// reported and ignored
    #[arg(long, env = "HANSE_LEASE", value_parser = humantime::parse_duration)]
    pub lease: Option<Duration>,
    /// Heartbeat interval. Used only when founding a federation [default: a tenth of the lease, at
    /// least 50ms]; at most a third of the lease
    #[arg(long, env = "HANSE_HEARTBEAT", value_parser = humantime::parse_duration)]
    pub heartbeat: Option<Duration>,
    /// Ignored: the operator derives the Raft timings
    #[arg(long, env = "HANSE_RAFT_HEARTBEAT", value_parser = humantime::parse_duration)]
    pub raft_heartbeat: Option<Duration>,
    /// Ignored: the operator derives the Raft timings
    #[arg(long, env = "HANSE_ELECTION_MIN", value_parser = humantime::parse_duration)]
    pub election_min: Option<Duration>,
    /// Ignored: the operator derives the Raft timings
    #[arg(long, env = "HANSE_ELECTION_MAX", value_parser = humantime::parse_duration)]
    pub election_max: Option<Duration>,
    /// Image of this operator, used for the sidecar that `failover.fencing: Sidecar` adds to pods
    #[arg(long, env = "HANSE_FENCE_IMAGE", requires = "fence_ask")]
    pub fence_image: Option<String>,
    /// Comma-separated HOST:PORT addresses at which pods in this cluster reach its operators'
    /// --admin-listen
    #[arg(long, env = "HANSE_FENCE_ASK", requires = "fence_image")]
    pub fence_ask: Option<String>,
    /// The cluster's admission gives each pod a user, as on `OpenShift`. Fences and movers then
    /// name no user unless their application does
    #[arg(long, env = "HANSE_ASSIGNS_USERS")]
    pub assigns_users: bool,
    /// Name of the `MutatingWebhookConfiguration` by which the pods of a source get their fences.
    /// The operator then serves that webhook on the ports 10250 and 7449
    #[arg(long, env = "HANSE_ADMISSION_WEBHOOK", requires = "fence_image")]
    pub admission_webhook: Option<String>,
    /// Apply namespaced objects by impersonating a service account that is bound to this cluster
    /// role in the workload's namespace only. If unset, the operator applies them with its own RBAC
    /// permissions
    #[arg(long, env = "HANSE_WORKLOAD_ROLE")]
    pub workload_role: Option<String>,
    /// Namespaces whose workloads may contain cluster-scoped objects without the label
    /// hanse.dev/cluster-scoped=allowed; * for all
    #[arg(long, env = "HANSE_CLUSTER_SCOPED_FROM", value_delimiter = ',')]
    pub cluster_scoped_from: Vec<String>,
    /// The CIDRs of this cluster's pods, services and nodes, closed to guests. Without an IPv6
    /// range all of IPv6 is closed
    #[arg(long, env = "HANSE_CLUSTER_NETWORKS", value_delimiter = ',')]
    pub cluster_networks: Vec<Network>,
    /// Comma-separated owners that may also host a workload without `placement.owners`; * for any,
    /// empty for own clusters only
    #[arg(long, env = "HANSE_DEFAULT_OWNERS", default_value = "*")]
    pub default_owners: String,
    /// Time that all voters must run a newer operator before this member, as the leader, raises the
    /// federation's level. After that the upgrade cannot be rolled back.
    #[arg(long, env = "HANSE_RAISE_LEVEL_AFTER", value_name = "DURATION", default_value = "1h", value_parser = humantime::parse_duration)]
    pub raise_level_after: Duration,
    #[command(flatten)]
    pub dns: dns::DnsArguments,
    #[command(flatten)]
    pub gateway: gateway::GatewaySettings,
    /// Webhook URL that receives a JSON event for each failover, paused rollout and rollback of
    /// this owner's workloads
    #[arg(long, env = "HANSE_NOTIFY_URL", hide_env_values = true)]
    pub notify_url: Option<String>,
    /// URL of the Prometheus that the gates of rollouts query in this cluster
    #[arg(long, env = "HANSE_PROMETHEUS_URL", hide_env_values = true, value_parser = http_url)]
    pub prometheus_url: Option<reqwest::Url>,
    /// Memory limit of this operator in bytes. Voters keep all workloads in memory, and refuse
    /// workloads beyond the capacity of a majority of voters [default: 536870912]
    #[arg(long, env = "HANSE_MEMORY_LIMIT")]
    pub memory_limit: Option<u64>,
    /// The `spec` of the `HostingPolicy` `hanse` as JSON, which the operator then applies. With
    /// `{}`, the operator deletes that policy
    #[arg(long, env = "HANSE_HOSTING_POLICY", value_parser = json_object)]
    pub hosting_policy: Option<serde_json::Map<String, serde_json::Value>>,
    /// Log format; `RUST_LOG` sets the log filter
    #[arg(long, env = "HANSE_LOG_FORMAT", default_value = "text")]
    pub log_format: LogFormat,
}

/// How this cluster becomes a member, if its data directory is empty.
#[allow(clippy::large_enum_variant, reason = "made once per process")]
#[derive(Debug, Clone)]
pub enum Entry {
    /// It founds a federation.
    Found,
    /// It joins with an invitation.
    Join(Invitation),
    /// It is a member already; an empty data directory is an error.
    Resume,
    /// It has no cluster, and joins with an invitation as a witness.
    Witness(Option<Invitation>),
}

/// The capacity model of this cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum CapacityPolicy {
    /// Capacity is limited by the current nodes.
    #[default]
    Measured,
    /// Capacity is unlimited: nodes are added for pending pods.
    Elastic,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line, for log collectors.
    Json,
}

/// The objects that the operators of one member share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shared {
    /// The name of the Secret and of the Lease.
    pub name: String,
    /// This operator's name in the Lease.
    pub operator: String,
}

/// The checked settings of one operator.
#[derive(Debug, Clone)]
pub struct Settings {
    pub name: MemberName,
    pub owner: OwnerName,
    pub data_dir: PathBuf,
    pub namespace: String,
    /// `None` if this member has one operator.
    pub shared: Option<Shared>,
    pub peer_listen: String,
    pub peer_address: Option<String>,
    pub admin_listen: String,
    pub entry: Entry,
    /// The cluster whose key this one may use.
    pub replaces_cluster: Option<String>,
    pub attributes: Attributes,
    /// The groups of jurisdictions that users of this cluster may also write as a domicile.
    pub groups: Groups,
    pub capacity: CapacityPolicy,
    /// The resources that the new nodes of an elastic cluster can have; empty for all resources.
    pub elastic_resources: Vec<String>,
    pub timings: AskedTimings,
    pub notify_url: Option<String>,
    /// The Prometheus for the gates of rollouts.
    pub prometheus_url: Option<reqwest::Url>,
    /// How many bytes of memory this operator may use; 0 if that is not known.
    pub memory: u64,
    /// The image of the fences; `None` if this host adds no fences.
    pub fence: Option<FenceImage>,
    /// Whether the cluster's admission gives each pod its user.
    pub assigns_users: bool,
    pub isolation: Isolation,
    pub dns: dns::DnsSettings,
    pub gateway: gateway::GatewaySettings,
    /// The other owners that may host a workload without `placement.owners`; `None` for any.
    pub default_owners: Option<BTreeSet<OwnerName>>,
    /// The `spec` of the chart's `HostingPolicy`; empty if the chart has none.
    pub hosting_policy: Option<serde_json::Map<String, serde_json::Value>>,
}

fn json_object(text: &str) -> serde_json::Result<serde_json::Map<String, serde_json::Value>> {
    serde_json::from_str(text)
}

fn http_url(text: &str) -> Result<reqwest::Url, &'static str> {
    let url = reqwest::Url::parse(text).ok();
    url.filter(|url| ["http", "https"].contains(&url.scheme()))
        .ok_or("expected a URL such as http://prometheus.monitoring:9090")
}

impl RunArguments {
    /// The settings that the flags result in.
    pub fn settings(&self) -> anyhow::Result<Settings> {
        Ok(Settings {
            name: self.name.clone(),
            owner: self.owner.clone(),
            data_dir: self.data_dir.clone(),
            namespace: self.namespace.clone(),
            shared: self.shared(),
            peer_listen: self.peer_listen.clone(),
            peer_address: self.peer_address.clone(),
            admin_listen: self.admin_listen.clone(),
            entry: self.entry()?,
            replaces_cluster: self.replaces_cluster.clone(),
            attributes: Attributes {
                provider: self.provider.clone(),
                region: self.region.clone(),
                jurisdiction: self.jurisdiction.clone(),
                labels: self.labels.iter().cloned().collect(),
                ..Attributes::default()
            },
            groups: self.groups()?,
            capacity: self.capacity,
            elastic_resources: self.elastic_resources.clone(),
            timings: self.timings()?,
            notify_url: self.notify_url.clone(),
            prometheus_url: self.prometheus_url.clone(),
            memory: self.memory_limit.unwrap_or(0),
            fence: self.fence(),
            assigns_users: self.assigns_users,
            isolation: Isolation {
                workload_role: self.workload_role.clone(),
                cluster_scoped_from: self.cluster_scoped_from.iter().cloned().collect(),
                cluster_networks: self.cluster_networks.clone(),
            },
            default_owners: self.default_owners()?,
            hosting_policy: self.hosting_policy.clone(),
            dns: self.dns.settings(&self.name, &self.owner)?,
            gateway: self.gateway.clone(),
        })
    }

    /// The flags that are set and have no effect.
    pub fn ignored_flags(&self) -> impl Iterator<Item = &'static str> {
        [
            self.raft_heartbeat.and(Some("--raft-heartbeat")),
            self.election_min.and(Some("--election-min")),
            self.election_max.and(Some("--election-max")),
        ]
        .into_iter()
        .flatten()
    }

    fn groups(&self) -> anyhow::Result<Groups> {
        let mut groups = BTreeMap::<String, BTreeSet<String>>::new();
        for (group, places) in &self.jurisdictions {
            let places = places.split('+').map(str::to_owned);
            groups.entry(group.clone()).or_default().extend(places);
        }
        Groups::new(groups).context("--jurisdictions names a group that cannot be used")
    }

    fn default_owners(&self) -> anyhow::Result<Option<BTreeSet<OwnerName>>> {
        if self.default_owners.trim() == "*" {
            return Ok(None);
        }
        let names = self.default_owners.split(',').map(str::trim);
        let owners: Result<_, _> = names
            .filter(|name| !name.is_empty())
            .map(str::parse::<OwnerName>)
            .collect();
        owners
            .map(Some)
            .context("--default-owners must be * alone, or names of owners")
    }

    fn fence(&self) -> Option<FenceImage> {
        Some(FenceImage {
            image: self.fence_image.clone()?,
            ask: self.fence_ask.clone()?,
        })
    }

    fn shared(&self) -> Option<Shared> {
        Some(Shared {
            name: self.shared_name.clone()?,
            operator: self.operator_name.clone()?,
        })
    }

    /// Which advertised addresses to dial elsewhere.
    #[must_use]
    pub fn via(&self) -> BTreeMap<String, String> {
        self.peer_via.iter().cloned().collect()
    }

    fn entry(&self) -> anyhow::Result<Entry> {
        let invitation = match (&self.invitation, &self.invitation_file) {
            (Some(token), _) => Some(parse_invitation(token)?),
            (None, Some(path)) => read_invitation(path)?,
            (None, None) if self.found => return Ok(Entry::Found),
            (None, None) => None,
        };
        Ok(invitation.map_or(Entry::Resume, Entry::Join))
    }

    fn timings(&self) -> anyhow::Result<AskedTimings> {
        let asked = AskedTimings {
            lease: self.lease,
            heartbeat: self.heartbeat,
        };
        // One flag alone is compared with the federation's timings, which may fit it although the
        // default ones do not.
        if self.found || (self.lease.is_some() && self.heartbeat.is_some()) {
            asked
                .to_found()
                .context("--lease and --heartbeat contradict each other")?;
        }
        Ok(asked)
    }
}

fn parse_invitation(token: &str) -> anyhow::Result<Invitation> {
    let invitation = token.trim().parse();
    invitation.context("the invitation is not readable; ask for a new one")
}

/// A member that has joined no longer needs the file, so the file may be deleted.
fn read_invitation(path: &Path) -> anyhow::Result<Option<Invitation>> {
    match std::fs::read_to_string(path) {
        Ok(token) => parse_invitation(&token).map(Some),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error)
            .with_context(|| format!("failed to read the invitation from {}", path.display())),
    }
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (left, right) = text
        .split_once('=')
        .ok_or_else(|| format!("'{text}' must be LEFT=RIGHT"))?;
    Ok((left.to_owned(), right.to_owned()))
}

#[cfg(test)]
mod tests {
    use anyhow::bail;
    use hanse_core::timings::Timings;

    use super::*;

    fn parse(more: &[&str]) -> anyhow::Result<Settings> {
        let base = [
            "hanse-operator",
            "run",
            "--name",
            "eu-1",
            "--owner",
            "acme",
            "--data-dir",
            "/data",
        ];
        let arguments = Arguments::try_parse_from(base.iter().chain(more))?;
        let Action::Run(run) = arguments.action else {
            bail!("not a run")
        };
        run.settings()
    }

    #[test]
    fn the_defaults_are_valid() {
        let settings = parse(&["--found"]).unwrap();
        assert!(matches!(settings.entry, Entry::Found));
        assert_eq!(settings.timings.to_found(), Ok(Timings::default()));
    }

    #[test]
    fn invalid_timings_are_an_error_with_the_reason() {
        let refused = |more: &[&str]| format!("{:#}", parse(more).unwrap_err());
        assert!(
            refused(&["--found", "--heartbeat", "2s"]).contains("at most a third of the lease")
        );
    }

    #[test]
    fn flags_that_differ_from_the_federations_timings_are_named() {
        let asked = parse(&["--lease", "8s", "--heartbeat", "500ms"])
            .unwrap()
            .timings;
        assert_eq!(
            asked.differences(Timings::default()).as_deref(),
            Some("--lease is 8s, the federation uses 5s")
        );
        assert_eq!(
            AskedTimings::default().differences(Timings::default()),
            None
        );
    }

    #[test]
    fn groups_of_jurisdictions_are_read_as_the_chart_writes_them() {
        let groups = |text| parse(&["--jurisdictions", text]).map(|it| it.groups);
        let dach = BTreeSet::from(["DACH".to_owned()]);
        let known = groups("DACH=AT+CH+DE,BALTICS=EE+LT+LV").unwrap();
        let places = known.written_out(&dach);
        assert_eq!(places.into_iter().collect::<Vec<_>>(), ["AT", "CH", "DE"]);
        let refused = format!("{:#}", groups("EU=DE").unwrap_err());
        assert!(
            refused.contains("because two letters are a country"),
            "{refused}"
        );
    }

    #[test]
    fn default_owners_are_any_none_or_named() {
        let owners = |text| parse(&["--default-owners", text]).map(|it| it.default_owners);
        assert_eq!(parse(&[]).unwrap().default_owners, None);
        assert_eq!(owners("").unwrap(), Some(BTreeSet::new()));
        let named = ["beta", "gamma"].map(|name| name.parse().unwrap());
        assert_eq!(owners("beta,gamma").unwrap(), Some(named.into()));
        assert!(owners("beta,*").is_err());
    }

    #[test]
    fn founding_and_joining_exclude_each_other() {
        assert!(parse(&["--found", "--invitation", "hanse1.x"]).is_err());
    }
}
