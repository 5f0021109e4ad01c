//! Changes the federation's timings: the annotation `hanse.dev/timings: "8s/1s"` on the
//! `Federation` object of any cluster of the owner that founded it.
//!
//! The annotation is a request: it is removed once the ledger has accepted the timings. Otherwise
//! two clusters with different requests would change the timings in turn for ever. A rejected
//! request stays, with the reason in the condition `Configured`.

use hanse_core::{command::Command, state::Outcome, timings::Timings};
use hanse_crds::{Federation, names};
use hanse_operator_member::{cluster::Cluster, uplink::Uplink};
use kube::Api;

use super::annotations::{Handler, Request, Verdict};
use crate::observe::{
    PROPOSE_AGAIN,
    problems::{Problem, Problems},
};

pub(super) struct TimingRequests<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
    pub(super) problems: &'a Problems<()>,
}

impl Handler for TimingRequests<'_> {
    type Object = Federation;

    fn api(&self, _: &str) -> Api<Federation> {
        Api::all(self.cluster.client.clone())
    }

    fn is_request(&self, _: &Federation, annotation: &str, _: &str) -> bool {
        annotation == names::TIMINGS_ANNOTATION
    }

    async fn decide(&self, object: &Federation, Request { text, .. }: &Request) -> Verdict {
        let timings = match parse(text) {
            Ok(timings) => timings,
            Err(message) => return self.object_to(object, "TimingsUnreadable", message),
        };
        match self.uplink.propose(Command::SetTimings { timings }).await {
            Ok(Outcome::Accepted { .. }) => {
                let (lease, heartbeat) = (timings.lease(), timings.heartbeat());
                tracing::info!(
                    ?lease,
                    ?heartbeat,
                    "the ledger accepted the federation's new timings"
                );
                self.problems.set(&(), None);
                Verdict::Final(Ok(()))
            }
            Ok(Outcome::Rejected { rejection }) => {
                tracing::warn!(%rejection, "the ledger rejected the federation's new timings");
                let message = format!("the ledger rejected the timings '{text}': {rejection}");
                self.object_to(object, "TimingsRejected", message)
            }
            Err(_) => Verdict::again_after(PROPOSE_AGAIN),
        }
    }

    fn forget(&self, _: &str) {
        self.problems.set(&(), None);
    }
}

impl TimingRequests<'_> {
    fn object_to(&self, object: &Federation, reason: &'static str, message: String) -> Verdict {
        let problem = Problem {
            generation: object.metadata.generation,
            reason,
            message,
        };
        self.problems.set(&(), Some(problem));
        Verdict::again_after(PROPOSE_AGAIN)
    }
}

/// `LEASE/HEARTBEAT`, each a duration such as `8s`.
fn parse(text: &str) -> Result<Timings, String> {
    let durations = text.split_once('/').and_then(|(lease, heartbeat)| {
        let lease = humantime::parse_duration(lease.trim()).ok()?;
        Some((lease, humantime::parse_duration(heartbeat.trim()).ok()?))
    });
    let (lease, heartbeat) = durations.ok_or_else(|| {
        format!(
            "the annotation '{}' must be LEASE/HEARTBEAT, such as '8s/1s', not '{text}'",
            names::TIMINGS_ANNOTATION
        )
    })?;
    Timings::new(lease, heartbeat).map_err(|error| {
        format!(
            "the annotation '{}' is '{text}': {error}",
            names::TIMINGS_ANNOTATION
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_two_durations_with_a_heartbeat_of_at_most_a_third_of_the_lease() {
        assert_eq!(
            parse("8s/1s"),
            Ok(Timings {
                lease_ms: 8_000,
                heartbeat_ms: 1_000
            })
        );
        assert_eq!(
            [parse("8s"), parse("8s/5s")].map(Result::unwrap_err),
            [
                "the annotation 'hanse.dev/timings' must be LEASE/HEARTBEAT, such as '8s/1s', not '8s'",
                "the annotation 'hanse.dev/timings' is '8s/5s': the heartbeat must be at least 50 ms and at most a third of \
                 the lease (8000 ms), because one lost heartbeat must not lose a member; it is 5000 ms"
            ]
        );
    }
}
