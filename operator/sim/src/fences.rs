//! The fences of a simulation with data. Each has the state machine of a real fence, and asks the
//! real operators and the simulated [`gateways`] of its member. A pod runs only while its fence
//! lets it.

mod gateways;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use hanse_core::{
    fence::{Duty, Extension, Fence, Question},
    fields,
    id::{PublicKey, WorkloadKey},
    workload::fence_name,
};
use hanse_operator::ops::passes::{Answer, Asker, Awaited};
use serde_json::Value;

use self::gateways::Gateways;
use crate::{
    api::store::{Id, Store},
    cluster::Cluster,
    process::MachineClock,
    seeded::Seeded,
    volumes::id,
    world::elapsed,
};

const ASK_EVERY: Duration = Duration::from_millis(250);

/// A rule that the simulated fences or gateways leave out, to show that the simulator finds two
/// writers without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Flaw {
    /// A gateway promises although its member has started the workload.
    PromiseAfterStart,
    /// A fence takes an earlier promise for the answer to a new question.
    OldPromise,
    /// A fence starts its pod in a follower.
    StartInFollower,
    /// A fence starts its pod in a new primary, before the operator has released that pod.
    StartBeforeRelease,
}

/// A member, and a Deployment in it.
type Place = (String, Id);

/// The fence of the pod of one Deployment.
struct PodFence {
    /// Tells it from the earlier fences of its place.
    number: u64,
    name: String,
    workload: WorkloadKey,
    member_key: PublicKey,
    clock: MachineClock,
    state: Fence,
    /// Whether its startup probe has had a pass.
    has_started: bool,
    next_question: Duration,
    last_promise: Option<(Question, Extension)>,
}

/// A question on its way to an operator.
pub(crate) struct Asked {
    place: Place,
    number: u64,
    pub(crate) question: Question,
    pub(crate) asker: Asker,
    /// The time on the fence's clock.
    at: Duration,
}

/// All fences and gateways.
pub struct Fences {
    random: Seeded,
    flaw: Option<Flaw>,
    pods: BTreeMap<Place, PodFence>,
    started: u64,
    /// The newest questions to the operator of each machine.
    questions: BTreeMap<String, BTreeMap<Place, Asked>>,
    gateways: Gateways,
}

impl Fences {
    /// No fences yet.
    #[must_use]
    pub fn new(seed: u64, flaw: Option<Flaw>) -> Self {
        Self {
            random: Seeded::new(seed, "the fences"),
            flaw,
            pods: BTreeMap::new(),
            started: 0,
            questions: BTreeMap::new(),
            gateways: Gateways::new(seed, flaw),
        }
    }

    /// Cuts the link of a member's gateway, or mends it.
    pub fn connect_gateway(&mut self, member: &str, is_connected: bool) {
        self.gateways.connect(member, is_connected);
    }

    /// Kills the fenced pods of `member`. Their new fences know nothing.
    pub fn kill_pods(&mut self, member: &str) {
        self.pods.retain(|(at, _), _| at != member);
    }

    /// Lets each fence ask and act. `machines` are the machines whose operators run, each with its
    /// member.
    pub fn step(
        &mut self,
        clusters: &mut BTreeMap<String, Cluster>,
        machines: &[(String, String)],
    ) {
        self.pods.retain(|(member, deployment), fence| {
            let now = fence.clock.now();
            let has_ended = fence.state.had_pass()
                && fence.state.duty(now) != Duty::Run
                && !fence.state.is_in_doubt(now);
            clusters[member].has_pods(deployment) && !has_ended
        });
        for (member, cluster) in &*clusters {
            cluster.while_up(|store| self.start_fences(store, member, cluster));
        }
        let due = self
            .pods
            .iter()
            .filter(|(_, fence)| fence.next_question <= elapsed());
        for place in due.map(|(place, _)| place.clone()).collect::<Vec<_>>() {
            self.ask(&place, &clusters[&place.0], machines);
        }
        self.gateways.step(clusters);
        for (member, cluster) in clusters {
            cluster.let_pass(self.passing(member));
        }
    }

    fn start_fences(&mut self, store: &Store, member: &str, cluster: &Cluster) {
        for deployment in cluster.fenced() {
            let place = (member.to_owned(), deployment.clone());
            let pod = store.get(&id(store, "Pod", &deployment.namespace, &deployment.name));
            if !self.pods.contains_key(&place)
                && let Some(fence) = pod.ok().and_then(|pod| self.fence_of(&pod))
            {
                self.pods.insert(place, fence);
            }
        }
    }

    fn fence_of(&mut self, pod: &Value) -> Option<PodFence> {
        let container = &pod["spec"]["initContainers"][0];
        let variable = |name: &str| {
            let found = fields::items(container, "/env").find(|it| it["name"] == name)?;
            found["value"].as_str()
        };
        let user = container["securityContext"]["runAsUser"].as_u64()?;
        let clock = MachineClock::new(&self.random);
        self.started += 1;
        Some(PodFence {
            number: self.started,
            name: fence_name(pod["metadata"]["uid"].as_str()?, user),
            workload: variable("HANSE_FENCE_WORKLOAD")?.parse().ok()?,
            member_key: variable("HANSE_FENCE_KEY")?.parse().ok()?,
            clock,
            state: Fence::new(Duration::ZERO, clock.now()),
            has_started: false,
            next_question: Duration::ZERO,
            last_promise: None,
        })
    }

    fn ask(&mut self, place: &Place, cluster: &Cluster, machines: &[(String, String)]) {
        let Some(fence) = self.pods.get_mut(place) else {
            return;
        };
        fence.next_question = elapsed() + ASK_EVERY;
        let at = fence.clock.now();
        let question = Question {
            workload: fence.workload.clone(),
            nonce: at.as_millis().to_string(),
        };
        for (machine, _) in machines.iter().filter(|(_, member)| *member == place.0) {
            let asker = Asker {
                fence: Some(fence.name.clone()),
                epoch: fence.state.epoch().0,
                starts: !fence.has_started,
            };
            let asked = Asked {
                place: place.clone(),
                number: fence.number,
                question: question.clone(),
                asker,
                at,
            };
            let waiting = self.questions.entry(machine.clone()).or_default();
            waiting.insert(place.clone(), asked);
        }
        if fence.state.gateways_to_ask(at).is_none() {
            return;
        }
        if let Some(answer) = self
            .gateways
            .answer(&place.0, cluster, &question, &fence.name)
        {
            fence.state.prolong(at, &question, &answer);
            fence.last_promise = Some((question, answer));
        } else if let Some((old_question, old_answer)) = &fence.last_promise {
            // The network repeats an old answer.
            let is_flawed = self.flaw == Some(Flaw::OldPromise);
            let question = if is_flawed { old_question } else { &question };
            fence.state.prolong(at, question, old_answer);
        }
    }

    /// Takes the questions that wait for the operator of `machine`.
    pub(crate) fn take_questions(&mut self, machine: &str) -> Vec<Asked> {
        let waiting = self.questions.remove(machine).unwrap_or_default();
        waiting.into_values().collect()
    }

    /// Delivers an operator's answer.
    pub(crate) fn hear(&mut self, asked: &Asked, answer: &Answer, awaited: Option<Awaited>) {
        let is_held = match (awaited, self.flaw) {
            (Some(Awaited::Placement), Some(Flaw::StartInFollower))
            | (Some(Awaited::Release), Some(Flaw::StartBeforeRelease))
            | (None, _) => false,
            (Some(_), _) => true,
        };
        let fence = self.pods.get_mut(&asked.place);
        let Some(fence) = fence.filter(|fence| fence.number == asked.number) else {
            return;
        };
        let (key, question) = (&fence.member_key, &asked.question);
        if let Some(extension) = &answer.extension {
            fence.state.extend(asked.at, extension);
        }
        if let Some(gateways) = answer
            .gateways
            .as_ref()
            .and_then(|it| it.verify(key, question))
        {
            fence.state.learn(gateways);
        }
        if let Some(left) = answer
            .pass
            .as_ref()
            .ok()
            .and_then(|it| it.left(key, question))
        {
            fence.state.heard(asked.at, left);
            fence.has_started |= !is_held;
        }
    }

    /// The Deployments in `member` whose fences let their pods run.
    fn passing(&self, member: &str) -> BTreeSet<Id> {
        let passing = self.pods.iter().filter(|((at, _), fence)| {
            at == member && fence.has_started && fence.state.duty(fence.clock.now()) == Duty::Run
        });
        passing
            .map(|((_, deployment), _)| deployment.clone())
            .collect()
    }
}
