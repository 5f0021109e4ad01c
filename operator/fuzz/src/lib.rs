//! The code that the targets share: a federation to write into, and changes to JSON after which it
//! is still JSON.

#![forbid(unsafe_code)]

use std::sync::{Arc, LazyLock};

use hanse_core::{
    capacity::{Capacities, Capacity, Resources, Shape},
    command::{Attributes, Command, Lane, Newcomer, SignedCommand, admission_message},
    id::{FederationId, NodeId, PrivateKey},
    invariants,
    level::Level,
    schedule::{Observations, Planner, SoftState},
    state::{Entry, LogId, Outcome, State},
    timings::Timings,
};
use serde_json::{Value, json};

mod leader;
mod places;

pub use leader::{Leader, Said};
use places::places;

/// The federation of every ledger here.
pub const FEDERATION: FederationId = FederationId([7; 16]);
const FOUNDER_NODE: NodeId = NodeId(1);
/// When all of it happens, in milliseconds since 1970.
const NOW_MS: u64 = 1_700_000_000_000;

/// A federation of four members at the newest level. The first one votes and leads.
static FOUNDED: LazyLock<State> = LazyLock::new(|| {
    let mut ledger = Ledger {
        state: State::default(),
        planner: Planner::default(),
    };
    let found = Command::Found {
        federation: FEDERATION,
        founder: newcomer("one", "acme", 1),
        timings: Timings::default(),
        level: Level::FIRST,
    };
    ledger.must(1, &found);
    let voters = [vec![FOUNDER_NODE]];
    ledger
        .state
        .apply(ledger.next(), Entry::Membership(&voters));
    for (number, (name, owner)) in
        (2..).zip([("two", "beta"), ("three", "gamma"), ("four", "acme")])
    {
        ledger.admit(number, newcomer(name, owner, number));
    }
    let describe = Command::Describe {
        attributes: Attributes::default(),
        version: String::new(),
        level: Level::NEWEST,
        memory: 0,
    };
    ledger.must(1, &describe);
    ledger.must(1, &Command::RaiseLevel { to: Level::NEWEST });
    ledger.state
});

/// The ledger, with the planner that reads it.
pub struct Ledger {
    pub state: State,
    planner: Planner,
}

impl Default for Ledger {
    fn default() -> Self {
        Self::of(FOUNDED.clone())
    }
}

impl Ledger {
    pub fn of(state: State) -> Self {
        let planner = Planner::default();
        Self { state, planner }
    }

    /// The member of this number says this, signs it, and is heard.
    pub fn ask(&mut self, number: u8, command: &Command) -> Outcome {
        let key = key(number);
        let lane = command.lane();
        let issuer = self.state.issuers.get(&key.public());
        let last = issuer.map_or(0, |issuer| issuer.lane(lane).sequence);
        let has_term = lane == Lane::Leader && self.state.level >= Level::DECISIONS_OF_THE_LEADER;
        let signed = SignedCommand::sign_in(has_term.into(), &FEDERATION, &key, last + 1, command);
        let entry = Entry::Command {
            time_ms: NOW_MS,
            command: &signed,
        };
        let outcome = self.state.apply(self.next(), entry);
        self.check();
        outcome.expect("a command has an outcome")
    }

    /// Has the planner look at it, and the ledger decide what it says.
    pub fn plan(&mut self) {
        let (observations, capacities) = (Observations::default(), capacities(&self.state));
        self.plan_with(SoftState::of_all_heard(&observations, &capacities));
    }

    fn plan_with(&mut self, soft: SoftState<'_>) {
        let changes = self.planner.plan(&self.state, soft);
        if !changes.is_empty() {
            let decided = self.state.assignment(changes);
            self.ask(1, &decided);
        }
    }

    fn check(&self) {
        assert_eq!(invariants::check(&self.state), Ok(()));
    }

    fn next(&self) -> LogId {
        LogId {
            index: self.state.index + 1,
            term: 1,
            leader: FOUNDER_NODE,
        }
    }

    fn must(&mut self, number: u8, command: &Command) {
        let outcome = self.ask(number, command);
        assert!(matches!(outcome, Outcome::Accepted { .. }), "{outcome:?}");
    }

    fn admit(&mut self, number: u8, newcomer: Newcomer) {
        let invitation = key(99);
        let invite = Command::Invite {
            invitation: invitation.public(),
            owner: newcomer.owner.clone(),
            expires_ms: NOW_MS + 1,
        };
        self.must(1, &invite);
        let admit = Command::Admit {
            invitation: invitation.public(),
            proof: invitation.sign(&admission_message(&FEDERATION, &newcomer)),
            newcomer,
        };
        self.must(number, &admit);
    }
}

/// Two in three members have some nodes, with room for few pods; the others are never full.
fn capacities(state: &State) -> Capacities {
    let members = state.members.iter().zip(0_u32..);
    let limited = members.filter(|(_, number)| number % 3 < 2);
    let limited = limited.map(|((name, _), number)| {
        let free = json!({"cpu": number + 1, "memory": "8Gi", "pods": 9, "nvidia.com/gpu": number});
        let shape = Shape {
            nodes: number + 1,
            free: Resources::of(&free),
            taints: Vec::new(),
        };
        let capacity = Capacity {
            shapes: vec![shape],
            ..Capacity::default()
        };
        (name.clone(), Arc::new(capacity))
    });
    limited.collect()
}

fn key(number: u8) -> PrivateKey {
    PrivateKey::from_seed(&[number; 32])
}

fn newcomer(name: &str, owner: &str, number: u8) -> Newcomer {
    Newcomer {
        name: name.parse().expect("a name"),
        owner: owner.parse().expect("a name"),
        key: key(number).public(),
    }
}

/// Changes some places of the JSON in the first `size` bytes of `data`, and returns the new size.
/// `None` if it is no JSON, or grew too large.
pub fn mutate(data: &mut [u8], size: usize, seed: u32) -> Option<usize> {
    let mut value: Value = serde_json::from_slice(&data[..size]).ok()?;
    let mut random = fastrand::Rng::with_seed(seed.into());
    for _ in 0..random.usize(1..4) {
        change(&mut value, &mut random);
    }
    let text = serde_json::to_vec(&value).ok()?;
    data.get_mut(..text.len())?.copy_from_slice(&text);
    Some(text.len())
}

fn change(root: &mut Value, random: &mut fastrand::Rng) {
    let paths = places(root);
    let path = &paths[random.usize(..paths.len())];
    let other = &paths[random.usize(..paths.len())];
    let copy = root.pointer(other).cloned().unwrap_or_default();
    let place = root.pointer_mut(path).expect("it was just found");
    match place {
        _ if random.u8(..8) == 0 => *place = extreme(random),
        Value::Array(items) if !items.is_empty() && random.bool() => {
            let item = random.usize(..items.len());
            match random.u8(..3) {
                0 => drop(items.remove(item)),
                1 => items.insert(item, items[item].clone()),
                _ => items.push(copy),
            }
        }
        Value::Object(fields) if !fields.is_empty() && random.bool() => {
            let name = fields.keys().nth(random.usize(..fields.len())).cloned();
            fields.remove(&name.unwrap_or_default());
        }
        Value::String(text) if random.bool() => {
            let places: Vec<usize> = text.char_indices().map(|(at, _)| at).collect();
            let at = random.choice(places).unwrap_or_default();
            text.insert(at, char::from(random.u8(b' '..=b'~')));
        }
        Value::Number(number) if random.bool() => {
            let number = number.as_u64().unwrap_or_default();
            *place = json!(number.wrapping_add(random.u64(..5)).wrapping_sub(2));
        }
        place => *place = copy,
    }
}

fn extreme(random: &mut fastrand::Rng) -> Value {
    let all = [
        json!(null),
        json!([]),
        json!({}),
        json!(""),
        json!(true),
        json!(0),
        json!(-1),
        json!(1.5),
        json!(u32::MAX),
        json!(u64::MAX),
        json!(i64::MIN),
    ];
    all[random.usize(..all.len())].clone()
}
