//! Measures a leader's resources while many members do nothing but hold their leases. It runs in a
//! process of its own.

use std::{
    collections::BTreeMap,
    io::{self, Write as _},
    path::Path,
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use hanse_core::slice::Known;
use hanse_operator::{invitation::Invitation, peer::Peer, settings::Entry};
use serde::Serialize;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    process::{Child, Command},
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    Arguments,
    federation::{Member, Votes},
    light::{Light, Way},
    print,
    relay::Relay,
    rounded,
};

/// How many members join at a time.
const JOIN_AT_ONCE: usize = 16;

/// One voter has streams for fewer members than this.
const ONE_VOTER: usize = 8_192;

/// After how many that have joined the next ones say that they have a newer list of members.
const LOOK_EVERY: usize = 100;

/// How long it is measured.
const REST: Duration = Duration::from_secs(30);

/// Where the members' streams go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Attached {
    /// To the leader, the only voter.
    ToLeader,
    /// To two other voters, which relay them to the leader; see [`relay`](super::relay) for what is
    /// left out.
    ToOthers,
}

/// One result.
#[derive(Debug, Serialize)]
struct Line {
    bench: &'static str,
    case: &'static str,
    members: usize,
    attached: Attached,
    /// Until all had joined, the leader's and the members' work on this machine together.
    joined_s: f64,
    millicores: f64,
    rss_mb: f64,
    /// By how many entries the ledger grew.
    entries: u64,
}

/// Leads until it is killed. Prints an invitation for the first member, which invites the others.
pub(super) async fn lead(directory: &Path) -> Result<()> {
    let leader = Member::start("leader", Entry::Found, Votes::Yes, directory).await?;
    let invitation = leader.invite().await?;
    writeln!(io::stdout(), "{invitation}")?;
    std::future::pending().await
}

pub(super) async fn run(arguments: &Arguments) -> Result<()> {
    if arguments.members < ONE_VOTER {
        measure(arguments, Attached::ToLeader).await?;
    }
    measure(arguments, Attached::ToOthers).await
}

/// Starts a leader, and returns an invitation to it.
async fn start_leader(directory: &Path) -> Result<(Child, Invitation)> {
    let mut leader = Command::new(std::env::current_exe()?)
        .arg("--lead")
        .arg(directory)
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let output = BufReader::new(leader.stdout.take().context("no output")?);
    let invitation = output.lines().next_line().await?.context("no invitation")?;
    Ok((leader, invitation.parse()?))
}

async fn measure(arguments: &Arguments, attached: Attached) -> Result<()> {
    let (directory, members) = (&arguments.directory, arguments.members);
    // The leader is killed, so it cannot remove its own ledger.
    let leader_directory = tempfile::tempdir_in(directory)?;
    let (mut leader, invitation) = start_leader(leader_directory.path()).await?;
    let voters = invitation.voters.clone();
    let first = Member::start("member-0", Entry::Join(invitation), Votes::No, directory).await?;
    let mut others = Vec::new();
    if attached == Attached::ToOthers {
        for name in ["voter-1", "voter-2"] {
            let entry = Entry::Join(first.invite_to(voters.clone()).await?);
            others.push(Member::start(name, entry, Votes::Yes, directory).await?);
        }
        let quorum = first.until(|slice| slice.federation.voters.len() == 3);
        quorum.await?;
    }
    let all = first.until(|_| true).await?.members.len() + members;
    let begun = Instant::now();
    let light = join(members, &first, &others, &voters).await;
    let reached = first.until(|_| true).await?;
    let light = light.with_context(|| {
        format!(
            "a join failed after {:.0?} with {} members, while '{}' leads in term {}: the members reach only the first leader, \
             so use fewer --members if this machine is overloaded",
            begun.elapsed(),
            reached.members.len(),
            reached.federation.leader,
            reached.federation.term
        )
    })?;
    let before = first.until(|slice| slice.members.len() == all).await?;
    let joined = begun.elapsed();
    sleep(Duration::from_secs(5)).await;
    let (begun, used) = (Instant::now(), Used::by(&leader)?);
    sleep(REST).await;
    let (elapsed, now) = (begun.elapsed(), Used::by(&leader)?);
    let after = first.until(|_| true).await?;
    let lost = after.members.iter();
    let lost = lost.filter(|(_, row)| !row.lease.is_held());
    let lost: Vec<_> = lost.map(|(name, _)| name.as_str()).collect();
    ensure!(lost.is_empty(), "{} leases are lost: {lost:?}", lost.len());
    drop(light);
    let millicores = (now.seconds - used.seconds) / elapsed.as_secs_f64() * 1_000.0;
    let line = Line {
        bench: "ledger",
        case: "members",
        members,
        attached,
        joined_s: rounded(joined.as_secs_f64()),
        millicores: rounded(millicores),
        rss_mb: rounded(now.rss_mb),
        entries: after.federation.index - before.federation.index,
    };
    leader.kill().await?;
    print(&line, arguments.json)
}

/// Has so many members join, attached to the leader or to the `relaying` voters. The `first` member
/// invites them.
async fn join(
    members: usize,
    first: &Member,
    relaying: &[Member],
    leader: &[Peer],
) -> Result<Vec<Light>> {
    let relays = relaying.iter().map(|voter| Relay::start(voter, &leader[0]));
    let mut ways: Vec<_> = relays.map(|it| Way::Relayed(Arc::new(it))).collect();
    if ways.is_empty() {
        ways.push(Way::Direct);
    }
    let known = &watch::Sender::new(Vec::new());
    let ways = &ways;
    let light = stream::iter(0..members).map(async |number| {
        if number % LOOK_EVERY == 0 {
            let newest = Known::of(&*first.until(|_| true).await?);
            known.send_replace(serde_json::to_vec(&newest)?);
        }
        let way = ways[number % ways.len()].clone();
        let invitation = first.invite_to(leader.to_vec()).await?;
        Light::join(
            &format!("light-{number}"),
            invitation,
            way,
            known.subscribe(),
        )
        .await
    });
    light.buffer_unordered(JOIN_AT_ONCE).try_collect().await
}

/// The processor time and memory that a process has used.
struct Used {
    seconds: f64,
    /// Without the pages of the program's file.
    rss_mb: f64,
}

impl Used {
    fn by(process: &Child) -> Result<Self> {
        let id = process.id().context("the leader has ended")?;
        let status = std::fs::read_to_string(format!("/proc/{id}/status"))?;
        let fields: BTreeMap<_, _> = status
            .lines()
            .filter_map(|line| line.split_once(':'))
            .collect();
        let anonymous = fields.get("RssAnon").context("no RssAnon")?;
        let kib: f64 = anonymous.trim().trim_end_matches(" kB").parse()?;
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat"))?;
        // Fields 14 and 15 are user and system time; field 3 follows the name in brackets.
        let (_, fields) = stat.rsplit_once(')').context("no name")?;
        let ticks: Vec<u32> = fields
            .split_whitespace()
            .skip(11)
            .take(2)
            .map(str::parse)
            .collect::<Result<_, _>>()?;
        let per_second = u32::try_from(rustix::param::clock_ticks_per_second())?;
        Ok(Self {
            seconds: f64::from(ticks.iter().sum::<u32>()) / f64::from(per_second),
            rss_mb: kib / 1_024.0,
        })
    }
}
