//! The faults of a simulation, all decided by its seed before it begins, so that they can be read
//! as a list.

use std::{fmt, slice, time::Duration};

use crate::{api::Service, seeded::Seeded};

/// Something that happens to the machines or the network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A process is killed, and started again a second later. Its writes stay in the machine's page
    /// cache, and its cluster runs on.
    Kill(String),
    /// A process is stopped, and its cluster runs on.
    Stop(String),
    /// It goes on.
    Continue(String),
    /// The operators of a member are stopped, and its cluster has no power meanwhile: they can be
    /// stopped for longer than it takes until others do their work, and remember what was before.
    Suspend(String),
    /// They go on, and their cluster does.
    Resume(String),
    /// A cluster loses power: all processes end, and what disks had not synced may be lost.
    CutPower(String),
    /// The machine of one operator loses power, and its cluster runs on. Only where another machine
    /// has a second operator.
    LoseNode(String),
    /// A cluster loses power and, for good, the files of its replica of the ledger whose names end
    /// so.
    LoseReplica(String, &'static str),
    /// A snapshot of its volume is taken.
    CopyVolume(String),
    /// A cluster loses power, and its replica of the ledger is restored from that snapshot.
    RestoreVolume(String),
    /// It is switched on again.
    PowerOn(String),
    /// Nothing reaches whoever leads then, and nothing it sends reaches anyone.
    IsolateLeader,
    /// Everyone reaches everyone.
    Reconnect,
    /// Nothing that the first sends reaches the second.
    Block(String, String),
    /// The first machine's packets reach the second machine again.
    Unblock(String, String),
    /// The packets between two machines arrive only after [`Release`](Self::Release).
    Hold(String, String),
    /// The held packets arrive.
    Release(String, String),
    /// From now on, the packets between two machines take up to this many milliseconds.
    Slow(String, String, u64),
    /// Nothing can be written to its disk: it is full, or read-only.
    FillDisk(String),
    /// Its disk can be written to.
    FreeDisk(String),
    /// The API server of a cluster serves like this.
    Serve(String, Service),
    /// The owner that invited a member wants it to leave for good.
    Revoke(String),
    /// The gateway of a member reaches no other gateway.
    CutGateway(String),
    /// That gateway has its link again.
    MendGateway(String),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kill(it) => write!(f, "the operator of {it} is killed"),
            Self::CutGateway(it) => write!(f, "the gateway of {it} is cut off"),
            Self::MendGateway(it) => write!(f, "the gateway of {it} is connected"),
            Self::Stop(it) => write!(f, "the operator of {it} is stopped"),
            Self::Continue(it) => write!(f, "the operator of {it} goes on"),
            Self::Suspend(it) => write!(f, "all of {it} is suspended"),
            Self::Resume(it) => write!(f, "all of {it} goes on"),
            Self::CutPower(it) => write!(f, "the cluster of {it} loses power"),
            Self::LoseNode(it) => write!(f, "the machine {it} loses power"),
            Self::LoseReplica(it, files) => {
                write!(
                    f,
                    "{it} loses power and what is called '*{files}' of its replica"
                )
            }
            Self::CopyVolume(it) => write!(f, "the volume of {it} is copied"),
            Self::RestoreVolume(it) => {
                write!(f, "{it} loses power and gets the copy of its volume")
            }
            Self::PowerOn(it) => write!(f, "{it} is switched on"),
            Self::IsolateLeader => write!(f, "the leader is cut off"),
            Self::Reconnect => write!(f, "everyone can reach everyone"),
            Self::Block(from, to) => write!(f, "{from} cannot reach {to}"),
            Self::Unblock(from, to) => write!(f, "{from} can reach {to}"),
            Self::Hold(a, b) => write!(f, "{a} and {b} wait for each other's messages"),
            Self::Release(a, b) => write!(f, "{a} and {b} get each other's messages"),
            Self::FillDisk(it) => write!(f, "the disk of {it} takes no writes"),
            Self::FreeDisk(it) => write!(f, "the disk of {it} takes writes"),
            Self::Serve(it, Service::Up) => write!(f, "the API server of {it} answers again"),
            Self::Serve(it, Service::Down) => write!(f, "the API server of {it} is down"),
            Self::Serve(it, Service::Stuck) => write!(f, "the API server of {it} answers nothing"),
            Self::Revoke(it) => write!(f, "{it} is no longer wanted"),
            Self::Slow(a, b, most) => {
                write!(f, "messages between {a} and {b} take up to {most} ms")
            }
        }
    }
}

/// How old a copy of a volume must be for a replica in it to be taken for an older one, whatever
/// happened since: operators note every 2 s how far they are, and an API server may not answer for
/// a while.
const COPY_IS_OLD: Duration = Duration::from_secs(8);

/// The machines of one member with an operator each. The first is named like the member.
pub type Machines = Vec<String>;

/// The faults between `from` and `to`, in order. All that can be repaired are.
#[must_use]
pub fn plan(
    random: &Seeded,
    members: &[Machines],
    from: Duration,
    to: Duration,
) -> Vec<(Duration, Fault)> {
    let mut planned = Vec::new();
    let (mut at, mut repaired) = (from, from);
    loop {
        at += random.millis(500, 8_000);
        if at >= to {
            break;
        }
        let longest = if random.chance(20) { 40_000 } else { 15_000 };
        let mut began = at;
        let mut until = at + random.millis(300, longest);
        for (fault, repair) in trouble(random, members) {
            if fault == Fault::IsolateLeader {
                // Until another leads, has declared it lost and fenced, and given its work to
                // others: about 20 s, in which nothing else fails or is repaired.
                began = repaired.max(at) + Duration::from_millis(100);
                until = began + random.millis(18_000, 32_000);
                at = until;
            }
            if matches!(fault, Fault::Stop(_)) {
                // As long as one that is killed is gone.
                until = at + random.millis(100, 1_500);
            }
            if matches!(fault, Fault::Serve(..)) {
                // As long as it may be for a `Single` to be stopped in time
                // (docs/guides/failover.md).
                until = at + random.millis(300, 3_000);
            }
            repaired = repaired.max(until);
            planned.push((began, fault));
            planned.extend(repair.map(|repair| (until, repair)));
        }
    }
    planned.sort();
    planned
}

/// The loss of one replica between `from` and `to`, or its replacement by a copy from `from`. Once
/// in a simulation at most, and not before there are three voters: the replicas of a majority are
/// what was decided.
#[must_use]
pub fn loss(
    random: &Seeded,
    members: &[Machines],
    from: Duration,
    to: Duration,
) -> [(Duration, Fault); 3] {
    let victim = &random.pick(members)[0];
    let files = *random.pick(&["", "log.redb", "log.tail", "state.redb"]);
    let mut at = some_time(random, from, to);
    let lost = if random.chance(50) {
        at = at.max(from + COPY_IS_OLD);
        Fault::RestoreVolume(victim.clone())
    } else {
        Fault::LoseReplica(victim.clone(), files)
    };
    [
        (from, Fault::CopyVolume(victim.clone())),
        (at, lost),
        (
            at + random.millis(300, 5_000),
            Fault::PowerOn(victim.clone()),
        ),
    ]
}

/// That one member, and not the founder, is no longer wanted from some time between `from` and `to`
/// on.
#[must_use]
pub fn farewell(
    random: &Seeded,
    members: &[Machines],
    from: Duration,
    to: Duration,
) -> (Duration, Fault) {
    let unwanted = random.pick(&members[1..])[0].clone();
    (some_time(random, from, to), Fault::Revoke(unwanted))
}

fn some_time(random: &Seeded, from: Duration, to: Duration) -> Duration {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    random.millis(millis(from), millis(to))
}

/// One trouble: its faults, each with what repairs it.
fn trouble(random: &Seeded, members: &[Machines]) -> Vec<(Fault, Option<Fault>)> {
    let victim = random.pick(members);
    let member = victim[0].clone();
    match random.between(0, if victim.len() > 1 { 21 } else { 17 }) {
        0..=2 => {
            let off = Fault::CutPower(member.clone());
            vec![(off, Some(Fault::PowerOn(member)))]
        }
        3..=6 | 13 => between(random, members, victim),
        7 => vec![(Fault::IsolateLeader, Some(Fault::Reconnect))],
        8..=9 => vec![(Fault::Kill(random.pick(victim).clone()), None)],
        10 => {
            let full = Fault::FillDisk(member.clone());
            vec![(full, Some(Fault::FreeDisk(member)))]
        }
        11..=12 => {
            let how = *random.pick(&[Service::Down, Service::Stuck]);
            let repair = Fault::Serve(member.clone(), Service::Up);
            vec![(Fault::Serve(member, how), Some(repair))]
        }
        14 => vec![(Fault::Suspend(member.clone()), Some(Fault::Resume(member)))],
        15..=16 => {
            let machine = random.pick(victim).clone();
            vec![(Fault::Stop(machine.clone()), Some(Fault::Continue(machine)))]
        }
        _ => {
            let machine = random.pick(victim);
            let off = Fault::LoseNode(machine.clone());
            vec![(off, Some(Fault::PowerOn(machine.clone())))]
        }
    }
}

/// Trouble on the way between a member, or one of its machines, and all others.
fn between(
    random: &Seeded,
    members: &[Machines],
    victim: &Machines,
) -> Vec<(Fault, Option<Fault>)> {
    let concerned = if random.chance(50) {
        slice::from_ref(random.pick(victim))
    } else {
        victim
    };
    let others = members.iter().filter(|other| *other != victim).flatten();
    let others: Vec<&String> = others.collect();
    let pairs = concerned.iter().flat_map(|machine| {
        let others = others.iter();
        others.map(|other| (machine.clone(), (*other).clone()))
    });
    let block = |from: &String, to: &String| {
        let repair = Fault::Unblock(from.clone(), to.clone());
        (Fault::Block(from.clone(), to.clone()), Some(repair))
    };
    match random.between(0, 5) {
        // Cut off, in both directions or in one.
        0 => pairs
            .flat_map(|(it, other)| [block(&it, &other), block(&other, &it)])
            .collect(),
        1 => pairs.map(|(it, other)| block(&it, &other)).collect(),
        2 => pairs.map(|(it, other)| block(&other, &it)).collect(),
        3 => {
            let hold = |(it, other): (String, String)| {
                let release = Fault::Release(it.clone(), other.clone());
                (Fault::Hold(it, other), Some(release))
            };
            pairs.map(hold).collect()
        }
        _ => {
            let slow = |(it, other)| (Fault::Slow(it, other, random.between(20, 300)), None);
            pairs.map(slow).collect()
        }
    }
}
