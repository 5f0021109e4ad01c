//! Revoking a member: the annotation `hanse.dev/revoke: "true"` on another cluster's `Member`
//! object.

use std::time::Duration;

use hanse_core::{
    command::Command,
    id::MemberName,
    slice::Slice,
    state::{Lease, Outcome},
};
use hanse_crds::{Member, condition::REVOCATION_REJECTED, names};
use hanse_operator_member::{cluster::Cluster, uplink::Uplink};
use kube::{Api, ResourceExt};

use super::annotations::{Handler, Request, Verdict};
use crate::observe::{
    PROPOSE_AGAIN,
    problems::{Problem, Problems},
};

/// The time between two looks for the first slice: about one heartbeat.
const AWAIT_SLICE: Duration = Duration::from_secs(1);

pub(super) struct Revocations<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) uplink: &'a Uplink,
    pub(super) problems: &'a Problems<MemberName>,
}

impl Handler for Revocations<'_> {
    type Object = Member;

    fn api(&self, _: &str) -> Api<Member> {
        Api::all(self.cluster.client.clone())
    }

    fn is_request(&self, object: &Member, annotation: &str, text: &str) -> bool {
        let slice = self.uplink.slice().borrow().clone();
        (annotation, text) == (names::REVOKE_ANNOTATION, names::TRUE)
            && object.labels().contains_key(names::MIRRORED_LABEL)
            && slice.is_none_or(|slice| to_revoke(object, &slice).is_some())
    }

    /// The annotation stays. It is no request any more once the slice shows the revocation.
    async fn decide(&self, object: &Member, _: &Request) -> Verdict {
        let slice = self.uplink.slice().borrow().clone();
        let Some(member) = slice.and_then(|slice| to_revoke(object, &slice)) else {
            return Verdict::again_after(AWAIT_SLICE);
        };
        let command = Command::Revoke {
            member: member.clone(),
        };
        match self.uplink.propose(command).await {
            Ok(Outcome::Accepted { .. }) => {
                tracing::info!(%member, "revoked");
                self.problems.set(&member, None);
            }
            Ok(Outcome::Rejected { rejection }) => {
                tracing::warn!(%member, %rejection, "the ledger rejected the revocation");
                let problem = Problem {
                    generation: object.metadata.generation,
                    reason: REVOCATION_REJECTED,
                    message: format!(
                        "the ledger rejected the revocation of this member: {rejection}"
                    ),
                };
                self.problems.set(&member, Some(problem));
            }
            Err(_) => {}
        }
        Verdict::again_after(PROPOSE_AGAIN)
    }

    fn forget(&self, name: &str) {
        if let Ok(member) = name.parse() {
            self.problems.set(&member, None);
        }
    }
}

/// The member to revoke. Only a row that mirrors another cluster requests a revocation, and only
/// until the ledger has revoked the member.
fn to_revoke(object: &Member, slice: &Slice) -> Option<MemberName> {
    let name: MemberName = object.name_any().parse().ok()?;
    let mirrored = object.labels().contains_key(names::MIRRORED_LABEL);
    let row = slice.members.get(&name)?;
    let not_revoked = !matches!(row.lease, Lease::Revoked { .. });
    (mirrored && not_revoked).then_some(name)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_core::id::Epoch;
    use hanse_crds::MemberSpec;

    use super::*;
    use hanse_operator_member::fixture::slice;

    fn row(name: &str, mirrored: bool) -> Member {
        let mut object = Member::new(name, MemberSpec::default());
        if mirrored {
            object
                .labels_mut()
                .insert(names::MIRRORED_LABEL.into(), names::TRUE.into());
        }
        object
    }

    #[test]
    fn only_a_mirrored_row_of_a_member_that_is_not_revoked_revokes_it() {
        let before = slice("beta", "beta-1", 20);
        let mut after = before.clone();
        let name: MemberName = "beta-1".parse().unwrap();
        Arc::make_mut(&mut after.members[&name]).lease = Lease::Revoked {
            epoch: Epoch(9),
            fenced: false,
        };
        assert_eq!(
            [
                to_revoke(&row("beta-1", true), &before),
                to_revoke(&row("beta-1", false), &before),
                to_revoke(&row("beta-2", true), &before),
                to_revoke(&row("beta-1", true), &after),
            ],
            [Some(name), None, None, None]
        );
    }
}
