//! The checks of an installed member, from its objects and its operator's findings. Pure.

use hanse_core::checkup::{Checkup, Probe};
use hanse_crds::{FederationStatus, Lease, Member, MemberStatus, Quorum, names::OUTBOUND_ONLY};

use super::line::Line;
use crate::{
    federation::named,
    prose::count,
    votes::{ADD_VOTERS, DOMAINS, Votes},
};

/// A rescue file that expires sooner gets a warning.
const RENEW_RESCUE_DAYS: u64 = 60;

pub(super) struct Membership {
    pub(super) federation: FederationStatus,
    pub(super) members: Vec<Member>,
    pub(super) checkup: Checkup,
}

impl Membership {
    pub(super) fn lines(&self) -> Vec<Line> {
        let mut lines = vec![self.version(), self.rights(), self.address(), self.quorum()];
        lines.extend(self.links());
        lines.extend(self.gateway());
        lines.extend(self.rescue());
        lines.extend(DOMAINS.map(|(domain, of)| self.majority(domain, of)));
        lines
    }

    fn own_name(&self) -> &str {
        self.federation.member.as_deref().unwrap_or_default()
    }

    fn status_of(&self, name: &str) -> Option<&MemberStatus> {
        named(&self.members, name).ok()?.status.as_ref()
    }

    fn address_of(&self, name: &str) -> Option<&str> {
        self.status_of(name)?
            .address
            .as_deref()
            .filter(|address| !address.is_empty())
    }

    fn version(&self) -> Line {
        let plugin = env!("CARGO_PKG_VERSION");
        let operator = self
            .status_of(self.own_name())
            .and_then(|status| status.version.as_deref())
            .unwrap_or("unknown");
        if operator == plugin {
            return Line::passed(
                "operator",
                &format!("answers, and has version {plugin} like this plugin"),
            );
        }
        Line::warning(
            "operator",
            &format!("has version {operator}, and this plugin {plugin}"),
            "upgrade the older of the two",
        )
    }

    fn rights(&self) -> Line {
        let Checkup {
            missing_rights,
            missing_workload_rights,
            ..
        } = &self.checkup;
        if !missing_rights.is_empty() {
            let message = format!("the operator may not {}", missing_rights.join(", "));
            return Line::failed(
                "rights",
                &message,
                "run `helm upgrade` with `rbac.create=true`, or add these rights to your own ClusterRole",
            );
        }
        if !missing_workload_rights.is_empty() {
            let message = format!(
                "the operator may not {}, as usual applications need",
                missing_workload_rights.join(", ")
            );
            return Line::warning(
                "rights",
                &message,
                "remove `rbac.kinds` from your values, or add these kinds to `rbac.extraKinds`",
            );
        }
        Line::passed("rights", "the operator may run usual applications")
    }

    /// `None` if the owner has another cluster, or if the federation would end with this cluster.
    fn rescue(&self) -> Option<Line> {
        let owner = &self.status_of(self.own_name())?.owner;
        let statuses = self
            .members
            .iter()
            .filter_map(|member| member.status.as_ref());
        let own_clusters = statuses.filter(|status| {
            status.owner == *owner && !status.witness && status.lease != Some(Lease::Revoked)
        });
        if own_clusters.count() > 1
            || self
                .federation
                .voters
                .iter()
                .all(|voter| voter == self.own_name())
        {
            return None;
        }
        let remedy = format!(
            "kubectl hanse invite --owner {} --rescue > rescue.txt",
            owner.as_deref()?
        );
        Some(match self.checkup.rescue_days {
            None => Line::warning(
                "rescue",
                "this is its owner's only cluster, and without it nobody can manage the owner's workloads",
                &remedy,
            ),
            Some(days) if days < RENEW_RESCUE_DAYS => Line::warning(
                "rescue",
                &format!("the rescue file expires in {days} days"),
                &remedy,
            ),
            Some(days) => Line::passed(
                "rescue",
                &format!("the rescue file is valid for {days} days"),
            ),
        })
    }

    /// `None` in a federation without gateways.
    fn gateway(&self) -> Option<Line> {
        let mut statuses = self.members.iter().filter_map(|it| it.status.as_ref());
        statuses.find(|it| it.gateway.is_some())?;
        Some(match self.status_of(self.own_name())?.gateway.as_deref() {
            None => Line::warning(
                "gateway",
                "other members have a gateway, and this member has none that is ready",
                "set the chart value `gateway.enabled`, or look at the pods of the Deployment `hanse-gateway`",
            ),
            Some(OUTBOUND_ONLY) => Line::warning(
                "gateway",
                "it has no address, so other members cannot reach the Services here",
                "wait for the load balancer of the Service `hanse-gateway`, or set the chart value `gateway.address`",
            ),
            Some(address) => {
                Line::passed("gateway", &format!("is ready, and published at {address}"))
            }
        })
    }

    fn address(&self) -> Line {
        let own = self.own_name();
        let Some(address) = self.address_of(own) else {
            return Line::warning(
                "address",
                "this member has no peer address, so other members cannot connect to it",
                "set the chart value `peer.address` if it should vote",
            );
        };
        let remedy = "let the address lead to the Service `hanse-peer` by plain TCP, without TLS termination, and open it to all members; or \
                      correct the chart value `peer.address`";
        // The view from outside counts: some load balancers cannot be reached from inside their own
        // cluster.
        let mut from_outside = Vec::new();
        for (name, probe) in &self.checkup.peers {
            if let Probe::Answered { reached } = probe
                && name != own
            {
                from_outside.push(reached.contains(own));
            }
        }
        match self.checkup.peers.get(own) {
            None => Line::warning(
                "address",
                "not checked: too many members offer to vote",
                "run the check again when this member votes",
            ),
            Some(_) if from_outside.contains(&true) => {
                Line::passed("address", &format!("{address} leads here"))
            }
            Some(Probe::Unreachable { error }) => Line::failed(
                "address",
                &format!("{address} does not lead here: {error}"),
                remedy,
            ),
            Some(_) if from_outside.is_empty() => Line::passed(
                "address",
                &format!("{address} leads here from inside this cluster"),
            ),
            Some(_) => Line::failed(
                "address",
                &format!("no other member reaches {address}"),
                remedy,
            ),
        }
    }

    fn quorum(&self) -> Line {
        let voters = self.federation.voters.len();
        match self.federation.quorum {
            None | Some(Quorum::Lost) => Line::failed(
                "quorum",
                "no majority of the voters answers",
                "bring a voter back, or see `kubectl hanse recover --help`",
            ),
            Some(Quorum::Degraded) => Line::warning(
                "quorum",
                "some voters do not vote",
                "`kubectl hanse status` names them and the reason",
            ),
            Some(Quorum::Healthy) if voters < 3 => Line::warning(
                "quorum",
                &format!("{} cannot survive a loss", count(voters, "voter")),
                ADD_VOTERS,
            ),
            Some(Quorum::Healthy) => Line::passed("quorum", &format!("all {voters} voters vote")),
        }
    }

    /// One line for each broken link, or one for all if none is.
    fn links(&self) -> Vec<Line> {
        let own = self.own_name();
        let mut lines = Vec::new();
        for (from, probe) in self.checkup.peers.iter().filter(|(name, _)| *name != own) {
            match probe {
                Probe::Unreachable { error } => {
                    lines.push(self.broken_link(own, from, &format!(": {error}")));
                }
                Probe::Unsupported => lines.push(Line::warning(
                    "links",
                    &format!("not checked from {from}"),
                    "ask its owner to upgrade its operator",
                )),
                Probe::Answered { reached } => {
                    let missed = self
                        .checkup
                        .peers
                        .keys()
                        .filter(|to| *to != from && !reached.contains(*to));
                    lines.extend(missed.map(|to| self.broken_link(from, to, "")));
                }
            }
        }
        if lines.is_empty() {
            lines.push(Line::passed("links", "every voter reaches every other"));
        }
        lines
    }

    /// A failure between voters. A member that only offers to vote is no danger to the quorum.
    fn broken_link(&self, from: &str, to: &str, detail: &str) -> Line {
        let message = format!("{from} does not reach {to}{detail}");
        let address = self.address_of(to).unwrap_or("its peer address");
        let remedy = format!(
            "if {to} runs, open {address} to the outgoing addresses of {from}: in firewalls, and in its `networkPolicy.peerFrom`"
        );
        if self.federation.voters.contains(from) && self.federation.voters.contains(to) {
            Line::failed("links", &message, &remedy)
        } else {
            Line::warning("links", &message, &remedy)
        }
    }

    /// Whether the loss of one owner or provider would take the quorum with it.
    fn majority(&self, domain: &'static str, of: fn(&Member) -> Option<&str>) -> Line {
        let voters = &self.federation.voters;
        let Votes { majority, unknown } = Votes::count(voters, &self.members, of);
        if let Some((name, held)) = majority {
            let message = format!(
                "'{name}' holds {held} of {}, so its loss ends the quorum",
                count(voters.len(), "vote")
            );
            return Line::warning(
                domain,
                &message,
                &format!("add members of other {domain}s, each with a `peer.address`"),
            );
        }
        if unknown.is_empty() {
            return Line::passed(
                domain,
                &format!("no {domain} holds a majority of the votes"),
            );
        }
        Line::warning(
            domain,
            &format!("not known for {}", unknown.join(", ")),
            "set `spec.provider` of each Member in its own cluster: kubectl edit member NAME",
        )
    }
}
