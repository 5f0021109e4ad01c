//! One machine of a simulated member: an operator, and on the first of its machines the clients of
//! its owner.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use hanse_core::{
    command::{Attributes, Command},
    id::PrivateKey,
    jurisdiction::Groups,
    level::Level,
    workload::FenceImage,
};
use hanse_operator::{
    environment::{Build, Clock, Environment, PodAccess},
    invitation::Invitation,
    peer::Peer,
    settings::{AskedTimings, CapacityPolicy, Entry, Settings, Shared},
    uplink::{Uplink, voters_of},
};
use k8s_openapi::jiff::Timestamp;
use tokio::time::sleep;

pub use crate::world::LEASE;
use crate::{
    api::ApiServer,
    disk::SimulatedDisk,
    network::{NetworkCard, PEER_PORT, SimulatedNetwork},
    process::MachineClock,
    scene::Scene,
    seeded::Seeded,
    volumes::GATEWAY,
    world::{HOSTILE_OWNER, JURISDICTIONS, LOOK_EVERY, OWNERS, elapsed},
};

/// The wall clock at the start of every simulation, in seconds since 1970.
const EPOCH_SECONDS: i64 = 1_800_000_000;

/// For how long invitations are valid, in milliseconds: longer than a simulation.
const VALID_MS: u64 = 24 * 60 * 60 * 1_000;

const NAMES: [&str; 5] = ["amber", "birch", "cedar", "dune", "elm"];

/// How many of a hundred members have two operators.
const WITH_STANDBY: u64 = 40;

/// For how long all voters must know a level before the leader raises the federation to it.
const RAISES_AFTER: Duration = Duration::from_secs(5);

/// How often voters compare their replicas and sign what they hold.
const COMPARES_EVERY: Duration = Duration::from_secs(5);

pub(crate) fn wall_clock() -> Clock {
    Clock(Arc::new(|| {
        let now = Timestamp::from_second(EPOCH_SECONDS).unwrap_or_default();
        now.saturating_add(elapsed()).unwrap_or(now)
    }))
}

/// One member, seen from one of its machines, whether that is on or off.
#[derive(Clone)]
pub struct SimulatedMember {
    /// Its name.
    pub name: String,
    /// The name of this machine in the network: that of the member, unless its operator is the
    /// second.
    pub machine: String,
    /// The name of the Secret and of the `Lease` that its two operators share; `None` if it has
    /// one.
    pub shared: Option<&'static str>,
    /// Its owner.
    pub owner: String,
    /// The owner's description of the member.
    pub attributes: Attributes,
    /// Whether it founds the federation.
    pub founds: bool,
    /// Whether its owner seldom asks for anything. Commands that no quorum answers end a stream,
    /// which hides what a stream without commands would do.
    pub is_quiet: bool,
    /// The members that it invites, each with its owner.
    pub invites: Vec<(String, String)>,
    /// Its network card.
    pub card: NetworkCard,
    /// Its clock.
    pub clock: MachineClock,
    /// Whether the wall clocks of its machines are a year ahead.
    pub is_ahead: Arc<AtomicBool>,
    /// Its disk.
    pub disk: SimulatedDisk,
    /// The files that are always whole: its key and its membership.
    pub files: PathBuf,
    /// How often its machine was turned on.
    pub starts: Arc<AtomicU32>,
    /// Whether the build it starts with is older than those of others. It is upgraded with the next
    /// start.
    pub is_outdated: bool,
    /// The level that the older build knows.
    pub old_level: Level,
    /// The source of the member's keys.
    pub keys: Seeded,
    /// In which order its tasks run.
    pub tasks: Seeded,
    /// The source of the owner's commands and of their times.
    pub requests: Seeded,
    /// The source of the owner's writes to the API server and of their times.
    pub orders: Seeded,
    /// How long its cluster takes.
    pub delays: Seeded,
    /// The API server of its cluster.
    pub api: ApiServer,
    /// The observations of the simulation.
    pub scene: Scene,
}

impl SimulatedMember {
    /// The machine of its second operator, if it has one.
    #[must_use]
    pub fn standby(&self, seed: u64, files: &Path) -> Option<Self> {
        let machine = format!("{}-standby", self.name);
        let seeded = |purpose: &str| Seeded::new(seed, &format!("{purpose} of {machine}"));
        self.shared.map(|_| Self {
            card: NetworkCard::default(),
            clock: MachineClock::new(&seeded("the clock")),
            disk: SimulatedDisk::new(seeded("the disk")),
            files: files.join(&machine),
            starts: Arc::default(),
            keys: seeded("the keys"),
            tasks: seeded("the tasks"),
            machine: machine.clone(),
            ..self.clone()
        })
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.machine != self.name
    }

    /// Waits until another member has invited this one.
    pub(crate) async fn invitation(&self) -> Invitation {
        loop {
            let sent = self
                .scene
                .with(|seen| seen.invitations.get(&self.name).cloned());
            match sent {
                Some(invitation) => return invitation,
                None => sleep(LOOK_EVERY).await,
            }
        }
    }

    /// The first steps of an owner: describing the member, granting hosting, and inviting other
    /// members.
    pub(crate) async fn settle_in(&self, uplink: &Uplink, own: &Peer) -> anyhow::Result<()> {
        let invited = self.scene.with(|seen| seen.invitations.clone());
        for (name, owner) in &self.invites {
            if invited.contains_key(name) {
                continue;
            }
            // The second member of a hostile owner must not get a vote.
            let waits = self.scene.with(|seen| seen.siege.is_some()) && owner == HOSTILE_OWNER;
            let slice = uplink
                .slice()
                .wait_for(|it| {
                    it.as_ref()
                        .is_some_and(|it| !waits || it.federation.voters.len() == 3)
                })
                .await?
                .clone();
            let slice = slice.context("there is a slice")?;
            let mut voters = voters_of(&slice, Some(&own.key));
            voters.push(own.clone());
            let expires_ms = wall_clock().now_ms() + VALID_MS;
            let invitation = Invitation {
                anchor: uplink.anchor(),
                federation: slice.federation.id,
                owner: owner.parse()?,
                key: PrivateKey::from_seed(&self.keys.bytes()),
                expires_ms,
                voters,
            };
            let command = Command::Invite {
                invitation: invitation.key.public(),
                owner: invitation.owner.clone(),
                expires_ms,
            };
            self.ask(uplink, command).await;
            self.scene
                .with(|seen| seen.invitations.insert(name.clone(), invitation));
        }
        Ok(())
    }

    /// Asks the ledger, and has it written down.
    pub async fn ask(&self, uplink: &Uplink, command: Command) {
        let asked = command.clone();
        let number = self
            .scene
            .with(|seen| seen.history.ask(&self.name, asked, elapsed()));
        if let Ok(outcome) = uplink.propose(command).await {
            self.scene
                .with(|seen| seen.history.answer(number, elapsed(), outcome));
        }
    }

    pub(crate) fn address(&self) -> String {
        format!("{}:{PEER_PORT}", self.name)
    }

    /// The older build knows the level of a release, the newer build the newest.
    pub(crate) fn build(&self) -> Build {
        let is_old = self.is_outdated && self.starts.load(Ordering::Relaxed) == 1;
        Build {
            level: if is_old {
                self.old_level
            } else {
                Level::NEWEST
            },
            raises_after: RAISES_AFTER,
            compares_every: COMPARES_EVERY,
        }
    }

    fn own_wall_clock(&self) -> Clock {
        let (right, is_ahead) = (wall_clock(), self.is_ahead.clone());
        Clock(Arc::new(move || {
            let (now, years) = ((right.0)(), u64::from(is_ahead.load(Ordering::Relaxed)));
            now.saturating_add(Duration::from_hours(years * 365 * 24))
                .unwrap_or(now)
        }))
    }

    pub(crate) fn environment(&self) -> Environment {
        let (clock, scene, member) = (self.clock, self.scene.clone(), self.name.clone());
        Environment {
            network: Arc::new(SimulatedNetwork::of_process(
                self.card.clone(),
                self.disk.clone(),
            )),
            disk: Arc::new(self.disk.clone()),
            clock: self.own_wall_clock(),
            boot: self.disk.boot(move || clock.now()),
            entropy: self.keys.entropy(),
            build: self.build(),
            kubernetes: Some(self.api.client_of(&self.machine)),
            pods: PodAccess::Simulated(Arc::new(move |url| {
                scene.with(|seen| {
                    if let Some(databases) = &seen.databases {
                        return databases.answer(&member, url, wall_clock().now_ms());
                    }
                    seen.volumes
                        .as_mut()?
                        .answer(&member, url, wall_clock().now_ms())
                })
            })),
        }
    }

    pub(crate) fn settings(&self, entry: Entry) -> Settings {
        let has_data = self.scene.with(|seen| seen.volumes.is_some());
        let is_siege = self.scene.with(|seen| seen.siege.is_some());
        // With a fifth seat, a siege would have five voters.
        let has_seat = !(self.is_standby() || is_siege && self.name == NAMES[4]);
        let is_short = !self.scene.with(|seen| seen.is_gray);
        Settings {
            name: self.name.parse().expect("a name of a simulated member"),
            owner: self.owner.parse().expect("a name of a simulated owner"),
            data_dir: self.files.clone(),
            namespace: "hanse-system".into(),
            shared: self.shared.map(|name| Shared {
                name: name.to_owned(),
                operator: self.machine.clone(),
            }),
            peer_listen: format!("0.0.0.0:{PEER_PORT}"),
            peer_address: has_seat.then(|| self.address()),
            admin_listen: "0.0.0.0:7444".into(),
            entry,
            attributes: self.attributes.clone(),
            // An election takes the same time with every lease, so gray failures are tried with the
            // default timings.
            timings: AskedTimings {
                lease: is_short.then_some(LEASE),
                heartbeat: is_short.then_some(Duration::from_millis(300)),
            },
            groups: Groups::default(),
            capacity: CapacityPolicy::default(),
            elastic_resources: Vec::new(),
            assigns_users: false,
            replaces_cluster: None,
            notify_url: None,
            prometheus_url: None,
            memory: 0,
            fence: (has_data || is_siege).then(|| FenceImage {
                image: "hanse".to_owned(),
                ask: "hanse:7444".to_owned(),
            }),
            isolation: hanse_core::isolation::Isolation::default(),
            default_owners: None,
            hosting_policy: None,
            dns: hanse_operator::settings::dns::DnsSettings::default(),
            gateway: hanse_operator::settings::gateway::GatewaySettings {
                name: has_data.then(|| GATEWAY.to_owned()),
                address: has_data.then(|| format!("{}:7445", self.name)),
            },
        }
    }
}

/// Three to five members of three owners; the first founds the federation.
#[must_use]
pub fn members(seed: u64, random: &Seeded, scene: &Scene, files: &Path) -> Vec<SimulatedMember> {
    let is_siege = scene.with(|seen| seen.siege.is_some());
    let count = if is_siege {
        5
    } else if scene.with(|seen| seen.is_patient) {
        3
    } else if scene.with(|seen| seen.is_gray) {
        // The fourth member has no vote, so another member relays for it.
        *random.pick(&[3, 4, 4, 4, 5])
    } else {
        *random.pick(&[3, 3, 4, 5])
    };
    let names: Vec<String> = NAMES.into_iter().take(count).map(str::to_owned).collect();
    let owner = |at: usize| OWNERS[at % OWNERS.len()].to_owned();
    // The founder invites one member of each owner, and they invite the others of theirs.
    let invites = |at: usize| {
        let invited = (1..count).filter(|other| match at {
            0 => *other < OWNERS.len() || other % OWNERS.len() == 0,
            _ => *other != at && other % OWNERS.len() == at,
        });
        invited
            .map(|other| (names[other].clone(), owner(other)))
            .collect()
    };
    // Where the founder is up to date, so is everybody: an older build could not vote.
    let upgrades = random.chance(50)
        && !is_siege
        && scene.with(|seen| seen.volumes.is_none() && !seen.is_gray);
    let member = |(at, name): (usize, &String)| {
        let seeded = |purpose: &str| Seeded::new(seed, &format!("{purpose} of {name}"));
        SimulatedMember {
            name: name.clone(),
            machine: name.clone(),
            shared: (seeded("the operators").chance(WITH_STANDBY)
                || scene.with(|seen| seen.is_patient))
            .then_some("hanse-member"),
            owner: owner(at),
            attributes: Attributes {
                jurisdiction: JURISDICTIONS[at % 3].to_owned(),
                ..Attributes::default()
            },
            founds: at == 0,
            is_quiet: random.chance(25) || scene.with(|seen| seen.volumes.is_some()),
            invites: invites(at),
            is_ahead: Arc::default(),
            card: NetworkCard::default(),
            clock: MachineClock::new(&seeded("the clock")),
            disk: SimulatedDisk::new(seeded("the disk")),
            files: files.join(name),
            starts: Arc::default(),
            old_level: Level(1 + u32::from(seed.is_multiple_of(2))),
            is_outdated: upgrades && (at == 0 || random.chance(50)),
            keys: seeded("the keys"),
            tasks: seeded("the tasks"),
            requests: seeded("the requests"),
            orders: seeded("the orders"),
            delays: seeded("the delays"),
            api: ApiServer::new(seeded("the API server")),
            scene: scene.clone(),
        }
    };
    names.iter().enumerate().map(member).collect()
}
