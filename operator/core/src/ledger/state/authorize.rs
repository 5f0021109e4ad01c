//! The permissions for each command.

use super::{Member, Rejection, State, room::check_bytes};
use crate::{
    command::{Command, Lane, SignedCommand},
    grant::consent,
    id::{MemberName, WorkloadKey},
    level::Level,
};

impl State {
    /// Checks the issuer's permission. Returns the issuer's member.
    pub(super) fn authorize(
        &self,
        signed: &SignedCommand,
        command: &Command,
    ) -> Result<MemberName, Rejection> {
        let Some((name, member)) = self.member_of(&signed.issuer) else {
            return Err(Rejection::NotAMember {
                key: signed.issuer.short(),
            });
        };
        if member.lease.is_revoked() {
            return Err(Rejection::Revoked {
                member: name.clone(),
            });
        }
        check_bytes(signed, command)?;
        let permission = if member.is_witness() && !is_for_a_witness(command) {
            Permission::of(
                false,
                "this command",
                "members with a cluster, and this member is a witness",
            )
        } else {
            self.permission(name, member, command)
        };
        if permission.granted {
            Ok(name.clone())
        } else {
            Err(Rejection::NotPermitted {
                what: permission.what,
                by: permission.by,
            })
        }
    }

    /// A sponsor that could revoke the voters of other owners could make its minority a majority.
    fn needs_a_motion(&self, asker: &Member, revoked: &MemberName) -> bool {
        let is_foreign_voter = |row: &Member| row.owner != asker.owner && self.is_voter(row);
        self.level >= Level::TRUST
            && self.members.get(revoked).is_some_and(is_foreign_voter)
            && !self.has_most_votes(&asker.owner)
    }

    /// Whether both owners consent to the workload in `member`. True of an unknown workload, about
    /// which a claim changes nothing.
    fn could_have_hosted(&self, member: &Member, key: &WorkloadKey) -> bool {
        self.workloads.get(key).is_none_or(|row| {
            row.spec.placement.owners.allow(&key.owner, &member.owner)
                && consent(&member.owner, &member.grants, key, &row.spec.kinds()).is_ok()
        })
    }

    /// Whether the member has a placement of the workload, or has just lost it: a task may end just
    /// before its workload moves.
    fn runs_tasks_of(&self, name: &MemberName, workload: &WorkloadKey) -> bool {
        let removal = self.removals.get(workload, name);
        self.placements.get(workload, name).is_some()
            || self.level >= Level::DELETIONS
                && removal.is_some_and(|removal| !removal.idle)
                && !self.owes_another(workload, name)
    }

    /// Whether `member`, called `name`, may ask `command`.
    fn permission(&self, name: &MemberName, member: &Member, command: &Command) -> Permission {
        match command {
            Command::PutWorkload { key, .. }
            | Command::RemoveWorkload { key, .. }
            | Command::Steer { workload: key, .. }
| Command::EraseCopy { workload: key, .. }
            | Command::DecideData { workload: key, .. } => Permission::of(
                key.owner == member.owner,
                format!("workload '{key}'"),
                format!("members of owner '{}'", key.owner),
            ),
            // Otherwise a member of another owner could bring in a cluster that speaks for this
            // owner.
            Command::Invite { owner, .. } | Command::InviteWitness { owner, .. } => Permission::of(
                member.owner == *owner || self.may_bring(name, owner),
                format!("an invitation for owner '{owner}'"),
                format!("members of owner '{owner}', because it is in the federation already"),
            ),
            Command::Revoke { member: revoked } if self.needs_a_motion(member, revoked) => {
                Permission::of(
                    false,
                    format!("the removal of voter '{revoked}'"),
                    "its owner's members, or by most voting owners with `kubectl hanse expel`",
                )
            }
            Command::Support { motion } => Permission::of(
                self.is_voting(&member.owner),
                format!("the motion to {motion}"),
                "owners that have a voter",
            ),
            Command::SupportRules { rules } => Permission::of(
                rules.is_none() || self.is_voting(&member.owner),
                "a change of the federation's rules",
                "owners that have a voter",
            ),
            Command::ShareKey { circle, .. } => Permission::of(
                circle.owner == member.owner,
                "a key for Secrets",
                format!("members of owner '{}'", circle.owner),
            ),
            Command::Revoke { member: revoked } => Permission::of(
                self.members.get(revoked).is_some_and(|row| {
                    row.owner == member.owner || row.sponsor.as_ref() == Some(name)
                }),
                format!("the removal of '{revoked}'"),
                "its owner's members or its sponsor",
            ),
            // No majority of owners can approve it yet; until then the owner that chose the first
            // timings changes them.
            Command::SetTimings { .. } => Permission::of(
                self.founder()
                    .is_some_and(|founder| founder.owner == member.owner),
                "a change of the federation's timings",
                "members of the owner that founded it",
            ),
            Command::Complete { workload, .. } | Command::Fail { workload, .. } => Permission::of(
                self.runs_tasks_of(name, workload),
                format!("the end of objects of workload '{workload}'"),
                "its hosts",
            ),
            Command::Stray { workload } => Permission::of(
                !self.distrusts_strays() || self.could_have_hosted(member, workload),
                format!("a removal of workload '{workload}'"),
                "members that its `placement.owners` and their own grants allow to host it",
            ),
            Command::Try { .. } => Permission::of(false, "a trial", "nobody: it is for hosts"),
            Command::RaiseLevel { .. }
            | Command::SettleTimings { .. }
            | Command::ExpireLeases { .. }
            | Command::RenewLeases { .. }
            | Command::Fence { .. }
| Command::Lapse { .. }
            | Command::FenceHardStops { .. }
            | Command::NoteCost { .. }
            | Command::HandOver { .. }
            | Command::Tick { .. }
            | Command::Assign { .. } => {
                Permission::of(self.is_voter(member), "a leader's decision", "voters")
            }
            Command::Found { .. }
            | Command::Admit { .. }
            | Command::AdmitWitness { .. }
            | Command::Describe { .. }
            | Command::Withdraw { .. }
            | Command::RotateKey { .. }
            | Command::PublishRecipient { .. }
            | Command::PublishZones { .. }
            | Command::PublishGateway { .. }
            | Command::Volunteer { .. }
            | Command::ChangeAddress { .. }
            | Command::PublishGrants { .. }
            | Command::PublishKinds { .. }
            | Command::PublishForbiddenKinds { .. }
            | Command::PublishQuotas { .. }
            | Command::ReportUsage { .. }
            // The signature of a trusted issuer is the permission.
            | Command::SubmitAttestation { .. }
            // A verdict counts only for its issuer, and only if the issuer is in an opened stage.
            | Command::Judge { .. }
            // An attestation counts only for its issuer, and only if the ledger awaits it.
            | Command::Attest { .. }
            | Command::ConfirmTerms { .. }
            | Command::ConfirmFences { .. }
            | Command::ConfirmRemoval { .. } => Permission::of(true, "", ""),
        }
    }
}

/// A witness keeps its seat and may lead. So its stolen key edits no workload, invites nobody, and
/// gets no key to a Secret.
fn is_for_a_witness(command: &Command) -> bool {
    command.lane() == Lane::Leader
        || matches!(
            command,
            Command::Describe { .. } | Command::Volunteer { .. } | Command::ChangeAddress { .. }
        )
}

/// Whether a member may issue a command, with the phrases for a refusal: the action (`what`) and
/// its permitted issuers (`by`).
struct Permission {
    granted: bool,
    what: String,
    by: String,
}

impl Permission {
    fn of(granted: bool, what: impl Into<String>, by: impl Into<String>) -> Self {
        Self {
            granted,
            what: what.into(),
            by: by.into(),
        }
    }
}
