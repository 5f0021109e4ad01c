//! This cluster's vote for a revision of the rules.

use hanse_core::{
    attestation::{Rules, TrustedIssuer},
    command::Command,
    id::MemberName,
    offers::Overview,
    selector::Labelled,
};
use hanse_crds::{
    Condition, FederationRules, FederationRulesSpec,
    condition::{ATTESTED, READY, set_condition},
};
use hanse_operator_member::cluster::CallError;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::Api;

use super::{Observer, Obstacle, rules_key, too_old, write_status};
use crate::observe::convert::expression;

/// The warning before an attestation expires. An audit takes weeks.
const WARN_BEFORE_MS: u64 = 30 * 86_400_000;

impl Observer<'_> {
    pub(super) async fn keep_vote(&self, overview: Option<&Overview>) -> Result<(), CallError> {
        let object = match self.rules.get(&rules_key()) {
            Some(Ok(object)) => object,
            // An object that this version cannot read withdraws nothing.
            Some(Err(_)) => return Ok(()),
            None => {
                if overview.is_some_and(|overview| overview.own_vote.is_some()) {
                    self.propose(Command::SupportRules { rules: None }).await;
                }
                return Ok(());
            }
        };
        let obstacle = match (rules_of(&object.spec), overview) {
            (Err(message), _) => Some(("InvalidSpec", message)),
            (Ok(_), None) => Some(too_old()),
            (Ok(rules), Some(overview)) => self.vote(rules, overview).await,
        };
        let is_in_force = obstacle.is_none();
        let (reason, mut message) =
            obstacle.unwrap_or_else(|| ("InForce", "this revision is in force".to_owned()));
        let (now, generation) = (self.cluster.clock.now(), object.metadata.generation);
        let mut status = object.status.clone().unwrap_or_default();
        status.observed_generation = generation;
        if let Some(overview) = overview {
            let in_force = overview.rules.as_ref();
            status.revision =
                in_force.map(|rules| i32::try_from(rules.revision).unwrap_or(i32::MAX));
            message += &open_votes(overview);
            let attested = attested(
                overview,
                &self.cluster.member,
                self.cluster.clock.now_ms(),
                &now,
            );
            set_condition(&mut status.conditions, attested.observed_at(generation));
        }
        let ready = Condition::new(READY, is_in_force, reason, message, now);
        set_condition(&mut status.conditions, ready.observed_at(generation));
        if object.status.as_ref() == Some(&status) {
            return Ok(());
        }
        let api: Api<FederationRules> = Api::all(self.cluster.client.clone());
        write_status(&api, &object, &status).await
    }

    /// Returns why these rules are not in force.
    async fn vote(&self, rules: Rules, overview: &Overview) -> Option<Obstacle> {
        let in_force = overview.rules.as_ref();
        let revision = in_force.map_or(0, |rules| rules.revision);
        let is_current = in_force == Some(&rules);
        let is_open = rules.revision > revision;
        let vote = (is_open && overview.may_vote).then_some(rules);
        if vote != overview.own_vote {
            return Some(self.propose(Command::SupportRules { rules: vote }).await);
        }
        if is_current {
            None
        } else if !is_open {
            let message = format!(
                "revision {revision} is in force with other content: apply that content, or raise `revision`"
            );
            Some(("Outdated", message))
        } else if overview.may_vote {
            let message = "most voting owners must apply the same content";
            Some(("Pending", message.to_owned()))
        } else {
            Some(("NoVote", "only owners with a voter vote".to_owned()))
        }
    }
}

fn rules_of(spec: &FederationRulesSpec) -> Result<Rules, String> {
    let issuers = spec.issuers.iter().map(|written| {
        let claims = written.claims.iter().cloned().collect();
        let issuer = TrustedIssuer::new(&written.public_key, claims);
        let issuer = issuer.map_err(|why| format!("issuer '{}': {why}", written.name))?;
        Ok((written.name.clone(), issuer))
    });
    let mut expressions: Vec<_> = spec
        .guest_hosts
        .match_expressions
        .iter()
        .map(expression)
        .collect();
    // Owners agree on the content, in whatever order they write it.
    expressions.sort();
    let guest_hosts = Labelled {
        match_labels: spec.guest_hosts.match_labels.clone(),
        match_expressions: expressions,
    };
    let issuers = issuers.collect::<Result<_, String>>()?;
    Rules::new(spec.revision.unsigned_abs(), issuers, guest_hosts)
}

/// The open revisions and the abstentions, each as a clause that begins with a semicolon.
fn open_votes(overview: &Overview) -> String {
    let ballots = overview.ballots.iter().map(|ballot| {
        let supporters: Vec<_> = ballot.supporters.iter().map(ToString::to_string).collect();
        format!(
            "; revision {} is supported by {}",
            ballot.revision,
            supporters.join(", ")
        )
    });
    let abstentions = overview.abstaining.iter().map(|owner| {
        format!(
            "; {owner} abstains, because its clusters have different content under one revision"
        )
    });
    ballots.chain(abstentions).collect()
}

fn attested(overview: &Overview, member: &MemberName, now_ms: u64, now: &Time) -> Condition {
    let own = overview.attestations.get(member).into_iter().flatten();
    let first = own
        .filter(|row| !row.attested.claims.is_empty())
        .min_by_key(|row| row.attested.not_after_ms);
    let Some(first) = first else {
        let message = "no issuer attests a claim about this member";
        return Condition::new(ATTESTED, false, "NoAttestation", message, now.clone());
    };
    let end_ms = first.attested.not_after_ms;
    let end = Timestamp::from_millisecond(i64::try_from(end_ms).unwrap_or(i64::MAX))
        .unwrap_or(Timestamp::MAX);
    let message = format!(
        "the attestation of {} ends at {end}, and workloads that need it leave a day earlier",
        first.issuer
    );
    let lasts = end_ms > now_ms + WARN_BEFORE_MS;
    let reason = if lasts { "Valid" } else { "Expiring" };
    Condition::new(ATTESTED, lasts, reason, message, now.clone())
}
