//! A leader whose clock is a year ahead lets no attestation expire. Once all clocks are ahead, the
//! attestation does expire.

use std::{sync::atomic::Ordering, time::Duration};

use hanse_core::{
    attestation::{Attested, LABEL_PREFIX, Rules},
    command::Command,
    id::{MemberName, PrivateKey},
};
use serde_json::json;

use super::{GROWS_WITHIN, RESTS_WITHIN, Simulation};
use crate::{member::wall_clock, rest};

const CLAIM: &str = "iso27001";
const VALID_MS: u64 = 30 * 86_400_000;

/// The leader tries several ticks in this time.
const AHEAD_FOR: Duration = Duration::from_secs(35);

impl Simulation<'_> {
    pub(super) fn endure_a_wrong_clock(&mut self) -> Result<(), String> {
        self.until(GROWS_WITHIN, "grown", rest::not_grown)?;
        self.scene.with(|seen| seen.calm = true);
        self.until(RESTS_WITHIN, "at rest", rest::not_at_rest)?;
        let subject = self.attest_the_founder()?;
        let label = format!("{LABEL_PREFIX}{CLAIM}");
        let has_label = |run: &Self| {
            let state = run.scene.newest_state();
            let member = state.as_ref().and_then(|state| state.members.get(&subject));
            member.is_some_and(|member| member.label(&subject, &label).is_some())
        };
        self.step_until("the member is attested", has_label)?;

        let leader = self.scene.leader().ok_or("no voter leads")?;
        self.operators[&leader]
            .is_ahead
            .store(true, Ordering::Relaxed);
        self.happened += 1;
        let ends = self.sim.elapsed() + AHEAD_FOR;
        while self.sim.elapsed() < ends {
            self.step()?;
            if !has_label(self) {
                return Err(format!(
                    "the clock of {leader} has let an attestation expire"
                ));
            }
        }
        if self.scene.leader() != Some(leader) {
            return Err("the leader with the wrong clock did not stay in office".to_owned());
        }
        for operator in self.operators.values() {
            operator.is_ahead.store(true, Ordering::Relaxed);
        }
        self.step_until("the attestation expires", |run| !has_label(run))
    }

    /// Has all members vote for an issuer, and hand in its attestation. Returns the attested
    /// member.
    fn attest_the_founder(&mut self) -> Result<MemberName, String> {
        let state = self.scene.newest_state().ok_or("no replica runs")?;
        let federation = state.federation.ok_or("nothing is founded")?;
        let mut members = state.members.iter();
        let founder = members.find(|(_, member)| member.sponsor.is_none());
        let (founder, _) = founder.ok_or("the founder is missing")?;
        let key = PrivateKey::from_seed(&self.owners.bytes());
        let issuers = json!({"office": {"key": key.public(), "claims": [CLAIM]}});
        let rules = json!({"revision": 1, "issuers": issuers, "guestHosts": {}});
        let rules: Rules = serde_json::from_value(rules).map_err(|error| error.to_string())?;
        let now_ms = wall_clock().now_ms();
        let claims = [(CLAIM.to_owned(), "true".to_owned())].into();
        let envelope = Attested::new(claims, now_ms, now_ms + VALID_MS, None)?.sign(
            &federation,
            founder,
            &key,
        );
        // The member that votes last finds the rules in force.
        let commands = vec![
            Command::SupportRules { rules: Some(rules) },
            Command::SubmitAttestation { envelope },
        ];
        let orders = state
            .members
            .keys()
            .map(|name| (name.to_string(), commands.clone()));
        self.scene.with(|seen| seen.orders = Some(orders.collect()));
        Ok(founder.clone())
    }
}
