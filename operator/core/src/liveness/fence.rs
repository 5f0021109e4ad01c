//! The fence of a pod: a sidecar process that stops the application when another member may start
//! the workload.
//!
//! ```text
//!  pod: fence ── may this workload run here? ──► an operator of this member: yes, for 4.2 s more   (Pass, signed)
//!         └─ no such answer until then: freezes the processes of the pod until there is one        (Fence)
//! ```
//!
//! The fence needs neither the API server nor the kubelet. It also works when all operators of the
//! member are gone, because a pass expires unless it is renewed. A pass counts from the fence's
//! request, on the clock of the pod's node. An [`Extension`] adds the time for which the workload
//! may run beyond the lease. While no operator renews that time, the member's gateways give
//! extensions for the promises that they gather ([`crate::failsafe`]).

mod gateways;

use std::time::Duration;

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::gateways::{Gateways, SignedGateways};
use crate::{
    id::{Epoch, PrivateKey, PublicKey, Signature, WorkloadKey},
    timings::Timings,
};

/// The prefix of the signed bytes, so that no other signature of a member is valid as a pass.
const DOMAIN: &[u8] = b"hanse-fence-v1\0";

/// How long a pod may run before its fence gets the first answer. The pod's processes are already
/// running only if the fence was restarted. This time is part of the time that a host has for the
/// API calls that stop a `Single`.
pub const FIRST_ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// How long a restarted fence with a hard stop may take to freeze its pod. The fences of 0.2.0 let
/// the pod run for [`FIRST_ANSWER_WITHIN`] instead.
#[doc(hidden)]
pub const FREEZES_WITHIN: Duration = Duration::from_millis(500);

/// How long a pod stays frozen before it is killed. Its clients have given up by then, and a new
/// sandbox frees its memory.
pub const FROZEN_FOR: Duration = Duration::from_mins(1);

/// The bounds of the pause between two questions of a fence to its operators.
const SHORTEST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The pause of a fence that is `distance` away from the end of its time.
fn pause_with(distance: Duration) -> Duration {
    (distance / 3).clamp(SHORTEST_PAUSE, LONGEST_PAUSE)
}

/// The rest of a permit below which a fence asks the gateways. A fence whose operators answer stays
/// above it, also at the end of its pause between two questions.
#[doc(hidden)]
#[must_use]
pub fn ask_gateways_below(timings: Timings, patience: Duration) -> Duration {
    let late = timings.late_below() + patience;
    late.saturating_sub(pause_with(late))
}

/// A fence's request to an operator of its member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// The workload of the fence's pod.
    pub workload: WorkloadKey,
    /// An unpredictable value that is used once, so that an earlier answer cannot be replayed.
    pub nonce: String,
}

/// The permission for a workload to run in a member for some time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pass {
    /// How long the workload may run, in milliseconds.
    pub left_ms: u64,
    /// The member's signature over the question and `left_ms`.
    pub signature: Signature,
}

impl Pass {
    /// Signs a pass that answers `question`. `key` is the member's key, and `left` is the remaining
    /// time of its lease.
    #[must_use]
    pub fn sign(key: &PrivateKey, question: &Question, left: Duration) -> Self {
        let left_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        Self {
            left_ms,
            signature: key.sign(&signed(question, left_ms)),
        }
    }

    /// Returns how long the workload may run, or `None` unless `key` signed this pass as the answer
    /// to `question`.
    #[must_use]
    pub fn left(&self, key: &PublicKey, question: &Question) -> Option<Duration> {
        let message = signed(question, self.left_ms);
        let is_signed = key.verifies(&message, &self.signature);
        is_signed.then(|| Duration::from_millis(self.left_ms))
    }
}

fn signed(question: &Question, left_ms: u64) -> Vec<u8> {
    let Question { workload, nonce } = question;
    let mut message = DOMAIN.to_vec();
    message.extend(left_ms.to_be_bytes());
    // Neither the workload key nor the nonce contains a line feed.
    message.extend(format!("{workload}\n{nonce}").into_bytes());
    message
}

/// The time for which a workload may run under the terms of one epoch. Unlike a pass, an extension
/// can be revoked: an extension of a later epoch replaces it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct Extension {
    epoch: Epoch,
    /// `None` if the workload has moved.
    left_ms: Option<u64>,
    signature: Signature,
}

impl Extension {
    /// Signs an extension that answers `question` with the member's `key`. `left` is `None` if the
    /// workload has moved.
    #[must_use]
    pub fn sign(
        key: &PrivateKey,
        question: &Question,
        epoch: Epoch,
        left: Option<Duration>,
    ) -> Self {
        let left_ms = left.map(|left| u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
        Self {
            epoch,
            left_ms,
            signature: key.sign(&Self::signed(question, epoch, left_ms)),
        }
    }

    /// Whether `key` signed this extension as the answer to `question`.
    #[must_use]
    pub fn answers(&self, key: &PublicKey, question: &Question) -> bool {
        key.verifies(
            &Self::signed(question, self.epoch, self.left_ms),
            &self.signature,
        )
    }

    fn signed(question: &Question, epoch: Epoch, left_ms: Option<u64>) -> Vec<u8> {
        let pass = signed(question, left_ms.unwrap_or(0));
        [
            &b"hanse-extension-v1\0"[..],
            &epoch.0.to_be_bytes(),
            &[left_ms.is_some().into()],
            &pass,
        ]
        .concat()
    }
}

/// The fence's action on the processes of its pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    /// Let the processes run.
    Run,
    /// Ask the processes to terminate.
    Terminate,
    /// Kill the processes.
    Kill,
}

/// The state of a fence. All times are on one monotonic clock.
#[derive(Debug)]
pub struct Fence {
    /// How long the processes may take to exit after they were asked to terminate.
    grace: Duration,
    /// The end of the longest pass so far.
    ends: Duration,
    had_pass: bool,
    /// The newest epoch of an extension.
    epoch: Epoch,
    /// The end of that extension; `None` if the workload has moved.
    extended: Option<Duration>,
    /// The end of the gateways' extensions for that epoch.
    promised: Duration,
    gateways: Option<Gateways>,
}

impl Fence {
    /// Creates a fence that starts at `now` and has no pass yet.
    #[must_use]
    pub fn new(grace: Duration, now: Duration) -> Self {
        Self {
            grace,
            ends: now,
            had_pass: false,
            epoch: Epoch(0),
            extended: Some(Duration::ZERO),
            promised: Duration::ZERO,
            gateways: None,
        }
    }

    /// Records a pass for the question that was sent at `asked`: the processes may run for `left`
    /// from then.
    pub fn heard(&mut self, asked: Duration, left: Duration) {
        self.ends = self.ends.max(asked + left);
        self.had_pass = true;
    }

    /// Records the extension in the answer to the question that was sent at `asked`. An extension
    /// of an earlier epoch is ignored: an operator that is cut off may still send it.
    pub fn extend(&mut self, asked: Duration, extension: &Extension) {
        let until = extension
            .left_ms
            .map(|left| asked.saturating_add(Duration::from_millis(left)));
        if extension.epoch > self.epoch || extension.epoch == self.epoch && until.is_none() {
            (self.epoch, self.extended) = (extension.epoch, until);
            self.promised = Duration::ZERO;
        } else if extension.epoch == self.epoch && self.extended.is_some() {
            self.extended = self.extended.max(until);
        }
    }

    /// Records where the member's gateways are. The second operator names no pods.
    #[doc(hidden)]
    pub fn learn(&mut self, mut gateways: Gateways) {
        if let Some(known) = self.gateways.take().filter(|_| gateways.pods.is_empty()) {
            gateways.pods = known.pods;
        }
        self.gateways = Some(gateways);
    }

    /// The gateways, while the operators' permit runs out and the pod could still go on.
    #[doc(hidden)]
    #[must_use]
    pub fn gateways_to_ask(&self, now: Duration) -> Option<&Gateways> {
        let left = self.ends.max(self.extended?).saturating_sub(now);
        let could_go_on = self.had_pass && (now < self.ends() || self.is_in_doubt(now));
        let gateways = self.gateways.as_ref();
        gateways.filter(|gateways| could_go_on && left < gateways.ask_below)
    }

    /// Records a gateway's answer to the `question` that was sent at `asked`. It counts only for the
    /// present terms, because other terms have other successors.
    #[doc(hidden)]
    pub fn prolong(&mut self, asked: Duration, question: &Question, answer: &Extension) {
        let gateways = self.gateways.as_ref();
        if gateways.is_some_and(|gateways| answer.answers(&gateways.key, question))
            && answer.epoch == self.epoch
            && self.extended.is_some()
        {
            let left = Duration::from_millis(answer.left_ms.unwrap_or(0));
            self.promised = self.promised.max(asked.saturating_add(left));
        }
    }

    /// Returns the newest epoch of any extension that the fence has received.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Whether the fence freezes the processes until the next pass, instead of carrying out the
    /// [`duty`](Self::duty).
    #[must_use]
    pub fn is_in_doubt(&self, now: Duration) -> bool {
        let overdue = now.checked_sub(self.ends());
        self.had_pass
            && self.extended.is_some()
            && overdue.is_some_and(|overdue| overdue < FROZEN_FOR)
    }

    /// Whether any question was answered, so that the application may have started.
    #[must_use]
    pub fn had_pass(&self) -> bool {
        self.had_pass
    }

    /// Until when the processes may run.
    #[must_use]
    pub fn ends(&self) -> Duration {
        let extended = self.extended.unwrap_or_default();
        self.ends.max(extended).max(self.promised)
    }

    /// The pause after a question to the operators at `now`. An operator without a lease reads its
    /// API server for each question, so a fence hurries only around the end of its time.
    #[doc(hidden)]
    #[must_use]
    pub fn pause_after_question(&self, now: Duration) -> Duration {
        if !self.had_pass {
            return SHORTEST_PAUSE;
        }
        pause_with(self.ends().abs_diff(now))
    }

    /// The action that is due at `now`.
    #[must_use]
    pub fn duty(&self, now: Duration) -> Duty {
        if now < self.ends() {
            Duty::Run
        } else if now < self.ends() + self.grace && self.extended.is_some() {
            Duty::Terminate
        } else {
            Duty::Kill
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn question(workload: &str, nonce: &str) -> Question {
        Question {
            workload: workload.parse().unwrap(),
            nonce: nonce.into(),
        }
    }

    #[test]
    fn a_pass_is_for_one_question_one_time_and_one_member() {
        let key = PrivateKey::from_seed(&[1; 32]);
        let asked = question("acme/shop/web", "a1");
        let pass = Pass::sign(&key, &asked, Duration::from_millis(4_200));
        let left = |pass: &Pass, key: &PrivateKey, question| {
            let left = pass.left(&key.public(), &question);
            left.map(|left| left.as_millis())
        };
        assert_eq!(left(&pass, &key, asked.clone()), Some(4_200));
        assert_eq!(left(&pass, &key, question("acme/shop/web", "a2")), None);
        assert_eq!(left(&pass, &key, question("acme/shop/db", "a1")), None);
        let other = PrivateKey::from_seed(&[2; 32]);
        assert_eq!(left(&pass, &other, asked.clone()), None);
        let longer = Pass {
            left_ms: 9_000,
            ..pass
        };
        assert_eq!(left(&longer, &key, asked), None);
    }

    #[test]
    fn a_fence_hurries_only_before_its_first_pass_and_around_the_end_of_its_time() {
        let (millis, key) = (Duration::from_millis, PrivateKey::from_seed(&[1; 32]));
        let mut fence = Fence::new(Duration::ZERO, FIRST_ANSWER_WITHIN);
        assert_eq!(fence.pause_after_question(millis(0)), millis(200));
        fence.heard(millis(0), millis(5_000));
        let asked = question("acme/shop/web", "a1");
        let patience = Extension::sign(&key, &asked, Epoch(7), Some(millis(15_000)));
        fence.extend(millis(0), &patience);
        let pauses = [5_000, 13_500, 15_000, 16_500, 40_000]
            .map(|now| fence.pause_after_question(millis(now)).as_millis());
        assert_eq!(pauses, [1_000, 500, 200, 500, 1_000]);
    }

    #[test]
    fn a_fence_whose_operators_answer_needs_no_gateway() {
        let timings = Timings::default();
        for patience in [Duration::ZERO, Duration::from_secs(10)] {
            let mut fence = Fence::new(Duration::ZERO, Duration::ZERO);
            // One heartbeat is late.
            let permit = (timings.lease() + patience).saturating_sub(2 * timings.heartbeat());
            fence.heard(Duration::ZERO, permit);
            let left = permit.saturating_sub(fence.pause_after_question(Duration::ZERO));
            let threshold = ask_gateways_below(timings, patience);
            assert_eq!(threshold, patience + Duration::from_millis(2_750));
            assert!(left > threshold, "{left:?} are left");
        }
    }

    #[test]
    fn a_later_epoch_takes_an_extension_back_and_a_move_ends_the_doubt() {
        let (seconds, key) = (Duration::from_secs, PrivateKey::from_seed(&[1; 32]));
        let extension = |epoch, left| {
            Extension::sign(&key, &question("acme/shop/web", "a1"), Epoch(epoch), left)
        };
        let mut fence = Fence::new(seconds(30), seconds(0));
        fence.heard(seconds(0), seconds(5));
        fence.extend(seconds(0), &extension(7, Some(Duration::MAX)));
        assert_eq!(fence.duty(seconds(1_000_000)), Duty::Run);
        fence.extend(seconds(1), &extension(8, Some(seconds(15))));
        fence.extend(seconds(2), &extension(7, Some(Duration::MAX)));
        assert_eq!(
            [15, 16, 75, 76].map(|at| fence.is_in_doubt(seconds(at))),
            [false, true, true, false]
        );
        fence.extend(seconds(20), &extension(8, None));
        fence.extend(seconds(20), &extension(8, Some(seconds(15))));
        assert_eq!(
            (fence.is_in_doubt(seconds(20)), fence.duty(seconds(20))),
            (false, Duty::Kill)
        );
        assert!(!extension(8, None).answers(&key.public(), &question("acme/shop/web", "a2")));
    }

    #[test]
    fn a_gateway_prolongs_only_the_present_terms_and_only_with_a_fresh_answer() {
        let seconds = Duration::from_secs;
        let [member, gateway] = [1, 2].map(|seed| PrivateKey::from_seed(&[seed; 32]));
        let (asked, earlier) = (
            question("acme/shop/db", "a2"),
            question("acme/shop/db", "a1"),
        );
        let answer =
            |key, question, epoch| Extension::sign(key, question, Epoch(epoch), Some(seconds(5)));
        let mut fence = Fence::new(seconds(30), seconds(0));
        fence.heard(seconds(0), seconds(5));
        fence.extend(seconds(0), &answer(&member, &earlier, 7));
        fence.learn(Gateways {
            key: gateway.public(),
            pods: Vec::new(),
            name: String::new(),
            ask_below: seconds(3),
        });
        let asks = [1, 3, 64, 65].map(|at| fence.gateways_to_ask(seconds(at)).is_some());
        assert_eq!(asks, [false, true, true, false]);
        for wrong in [
            answer(&member, &asked, 7),
            answer(&gateway, &earlier, 7),
            answer(&gateway, &asked, 6),
        ] {
            fence.prolong(seconds(20), &asked, &wrong);
        }
        assert_eq!(fence.ends(), seconds(5));
        fence.prolong(seconds(20), &asked, &answer(&gateway, &asked, 7));
        assert_eq!(fence.ends(), seconds(25));
        fence.extend(
            seconds(21),
            &Extension::sign(&member, &asked, Epoch(7), None),
        );
        fence.prolong(seconds(21), &asked, &answer(&gateway, &asked, 7));
        assert_eq!(fence.duty(seconds(21)), Duty::Kill);
    }

    #[test]
    fn processes_are_asked_to_end_with_the_lease_and_killed_after_their_grace_period() {
        let seconds = Duration::from_secs;
        let mut fence = Fence::new(seconds(30), seconds(0));
        assert_eq!(fence.duty(seconds(0)), Duty::Terminate);
        fence.heard(seconds(10), seconds(5));
        // An older answer that arrives later does not shorten the pass.
        fence.heard(seconds(9), seconds(5));
        let duties = [14, 15, 44, 45].map(|at| fence.duty(seconds(at)));
        assert_eq!(
            duties,
            [Duty::Run, Duty::Terminate, Duty::Terminate, Duty::Kill]
        );
        fence.heard(seconds(60), seconds(5));
        assert_eq!(fence.duty(seconds(60)), Duty::Run);
    }
}
