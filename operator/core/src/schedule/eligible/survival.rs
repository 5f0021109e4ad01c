//! Finds the kinds of failure domain whose loss a workload survives. After the loss of any one
//! domain of such a kind, a member is left that may host the workload, and a quorum is left that
//! can decide the failover.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use crate::{
    domain::FailureDomain,
    id::{MemberName, NodeId},
    quorum::votes,
    state::{Member, State},
};

/// One failure domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Domain<'a> {
    kind: FailureDomain,
    name: &'a str,
    /// Of a region: two providers may call theirs the same.
    provider: &'a str,
}

impl<'a> Domain<'a> {
    /// The domain of a kind that a member is in. A region or provider that is not given is a domain
    /// of its own.
    pub(crate) fn of(kind: FailureDomain, name: &'a MemberName, member: &'a Member) -> Self {
        let label = member.label(name, kind.label());
        let kind = label.map_or(FailureDomain::Cluster, |_| kind);
        Self {
            kind,
            name: label.unwrap_or(name.as_str()),
            provider: match kind {
                FailureDomain::Region => &member.attributes.provider,
                FailureDomain::Cluster | FailureDomain::Provider | FailureDomain::Owner => "",
            },
        }
    }
}

impl fmt::Display for Domain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            kind,
            name,
            provider,
        } = self;
        match kind {
            FailureDomain::Cluster => write!(f, "member '{name}'"),
            _ if provider.is_empty() => write!(f, "{kind} '{name}'"),
            _ => write!(f, "{kind} '{name}' of '{provider}'"),
        }
    }
}

/// The voters that vote, and how many there are in all.
fn voters<'a>(
    state: &'a State,
    silent: &BTreeSet<NodeId>,
) -> (Vec<(&'a MemberName, &'a Member)>, usize) {
    let members = state.members.iter();
    let voting = members.filter(|(_, member)| state.is_voter(member) && votes(member, silent));
    (voting.collect(), state.voters.len())
}

/// The gap if the voters outside `silent` are already too few.
pub(crate) fn too_few_voters(state: &State, silent: &BTreeSet<NodeId>) -> Option<Gap> {
    let (voting, all) = voters(state, silent);
    (all > 0 && voting.len() < majority(all)).then_some(Gap::NoQuorum {
        without: None,
        left: voting.len(),
        voters: all,
    })
}

/// The obstacle to surviving the loss of a domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Gap {
    /// No member that may host the workload.
    NoHost {
        /// The domain's name; `None` if there is no host even without a loss.
        without: Option<String>,
    },
    /// Members that may host the workload, and too little room for all that lost its place.
    NoRoom {
        /// The domain's name.
        without: String,
        /// The message about the unplaced replicas.
        missing: String,
    },
    /// Too few voters to decide anything.
    NoQuorum {
        /// The domain's name; `None` if too few voters answer even without a loss.
        without: Option<String>,
        /// The remaining voters.
        left: usize,
        /// The number of all voters.
        voters: usize,
    },
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let without = |without: &Option<String>| match without {
            Some(domain) => format!("without {domain} "),
            None => String::new(),
        };
        match self {
            Self::NoHost { without: domain } => {
                write!(f, "{}no other member may host it", without(domain))
            }
            Self::NoRoom { without, missing } => write!(f, "without {without} {missing}"),
            Self::NoQuorum {
                without: domain,
                left,
                voters,
            } => {
                let needed = majority(*voters);
                write!(
                    f,
                    "{}the federation has {left} of {voters} voters, and nothing is decided with less than {needed}",
                    without(domain)
                )
            }
        }
    }
}

fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The largest kind of domain whose loss is survived, and the obstacle to the next kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Survival {
    /// `None`: not even the loss of one cluster.
    pub(crate) survives: Option<FailureDomain>,
    /// About the next larger kind; `None` if there is none.
    pub(crate) gap: Option<Gap>,
}

/// Everything.
impl Default for Survival {
    fn default() -> Self {
        Self {
            survives: FailureDomain::ALL.last().copied(),
            gap: None,
        }
    }
}

impl Survival {
    /// The smaller kinds must hold too, so that the answer means "this and everything less".
    fn find(gap: impl Fn(FailureDomain) -> Option<Gap>) -> Self {
        let mut survives = None;
        for kind in FailureDomain::ALL {
            let gap = gap(kind);
            if gap.is_some() {
                return Self { survives, gap };
            }
            survives = Some(kind);
        }
        Self::default()
    }

    /// For the quorum: the remaining voters can decide. Voters in `silent` count as lost.
    pub(crate) fn of_quorum(state: &State, silent: &BTreeSet<NodeId>) -> Self {
        let (voters, all) = voters(state, silent);
        Self::find(|kind| {
            let mut lost: BTreeMap<Domain<'_>, usize> = BTreeMap::new();
            for (name, member) in &voters {
                *lost.entry(Domain::of(kind, name, member)).or_default() += 1;
            }
            let worst = lost.into_iter().max_by_key(|(_, lost)| *lost);
            let left = voters.len() - worst.map_or(0, |(_, lost)| lost);
            (all > 0 && left < majority(all)).then(|| Gap::NoQuorum {
                without: worst.map(|(place, _)| place.to_string()),
                left,
                voters: all,
            })
        })
    }

    /// For a workload with these possible hosts: a host and a quorum remain.
    pub(crate) fn of_hosts(hosts: &[(&MemberName, &Member)], quorum: &Self) -> Self {
        let hosted = Self::find(|kind| {
            let mut places = BTreeSet::new();
            let two = hosts.iter().any(|(name, member)| {
                places.insert(Domain::of(kind, name, member));
                places.len() > 1
            });
            (!two).then(|| Gap::NoHost {
                without: places.first().map(ToString::to_string),
            })
        });
        if hosted.survives <= quorum.survives {
            hosted
        } else {
            quorum.clone()
        }
    }
}
