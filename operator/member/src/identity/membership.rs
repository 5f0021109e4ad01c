//! The facts about its federation that a member stores between two starts.

use std::{collections::BTreeSet, path::Path};

use hanse_core::{
    id::{FederationId, MemberName, NodeId, OwnerName},
    slice::Slice,
    state::Succession,
    timings::Timings,
    voucher::KnownOwners,
};
use serde::{Deserialize, Serialize};

use super::{error::IdentityError, file};
use crate::peer::Peer;

/// The file in the data directory that holds the membership.
pub(super) const FILE: &str = "membership.json";

/// The version of the file format that this operator writes and reads.
const VERSION: u64 = 1;

/// The federation of this member, its name and owner in it, and the voters it may dial after a
/// restart.
///
/// Written when the member enters and whenever the voters change. So a member fails to reconnect
/// only if every voter in the file was replaced while it was away.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Membership {
    /// The federation.
    pub federation: FederationId,
    /// This member's name in it.
    pub name: MemberName,
    /// This member's owner.
    pub owner: OwnerName,
    /// The cluster it belongs to, by the uid of its namespace `kube-system`; `None` until that was
    /// read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// True until the first entry of a federation founded here is committed. A member that loses
    /// its ledger afterwards must never found the same federation a second time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub founding: bool,
    /// The federation's timings as last seen, so that the first dial after a restart uses the
    /// federation's timeouts.
    #[serde(default)]
    pub timings: Timings,
    /// The voters as last seen.
    pub voters: BTreeSet<Peer>,
    /// The keys that sign for each owner, as far as this member has verified them.
    #[serde(default, skip_serializing_if = "KnownOwners::is_empty")]
    pub owners: KnownOwners,
    /// The ledger that this member follows, if one went on without a majority of its voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succession: Option<Succession>,
    /// The seat on this volume whose replica is to go on as the whole ledger. Set until it does.
    /// Not in the file: a quorum may have returned before this process starts again, and the
    /// request of this cluster's owner is still there if none has.
    #[serde(skip)]
    pub heir: Option<NodeId>,
    /// The seat of a replica that was begun as the whole ledger, and is not it: that is so once
    /// [`follow`](Self::follow) says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<NodeId>,
}

#[derive(Deserialize)]
struct Version {
    v: u64,
}

#[derive(Serialize)]
struct Versioned<'a> {
    v: u64,
    #[serde(flatten)]
    membership: &'a Membership,
}

impl Membership {
    /// The membership stored in `directory`, or `None` if the member has not entered a federation
    /// yet.
    pub fn read(directory: &Path) -> Result<Option<Self>, IdentityError> {
        let path = directory.join(FILE);
        let Some(text) = file::read(&path)? else {
            return Ok(None);
        };
        parse(&text, &path).map(Some)
    }

    /// Stores this in `directory`, in place of the previous membership. On disk when it returns.
    pub fn write(&self, directory: &Path) -> Result<(), IdentityError> {
        file::write(&directory.join(FILE), self.to_text()?.as_bytes())
    }

    /// From now on this member follows the ledger that began with `succession`. That may lack the
    /// owners that entered last, and whom it lets in again comes with new vouchers: this member
    /// meets all of them anew.
    pub fn follow(&mut self, succession: Succession) {
        self.succession = Some(succession);
        self.owners = KnownOwners::default();
    }

    /// Takes over who the owners in `slice` are that this member has not met, if that is of the
    /// ledger it follows: the last slice of the one before is known until there is a new one.
    pub fn meet(&mut self, slice: &Slice) {
        let first = |of: Option<Succession>| of.map(|it| it.index);
        if first(slice.federation.succession) == first(self.succession) {
            self.owners.meet(slice);
        }
    }

    /// The voters as most voters last certified them.
    pub(crate) fn certified_voters(&self) -> impl Iterator<Item = Peer> {
        self.owners.seats.iter().map(|(key, address)| Peer {
            address: address.clone(),
            key: *key,
        })
    }

    /// Whether it knows of a decision how the ledger goes on that `other` does not know of.
    pub(super) fn is_ahead_of(&self, other: &Self) -> bool {
        let ledger = |of: &Self| of.succession.map(|it| it.index);
        ledger(self) > ledger(other)
    }

    /// This as the text of its file.
    pub(super) fn to_text(&self) -> Result<String, IdentityError> {
        let versioned = Versioned {
            v: VERSION,
            membership: self,
        };
        let text = serde_json::to_string_pretty(&versioned);
        let malformed = |source| IdentityError::MalformedMembership {
            path: FILE.into(),
            source,
        };
        text.map(|text| text + "\n").map_err(malformed)
    }
}

/// The membership in `text`, which was found in `path`.
pub(super) fn parse(text: &str, path: &Path) -> Result<Membership, IdentityError> {
    let malformed = |source| IdentityError::MalformedMembership {
        path: path.to_owned(),
        source,
    };
    let Version { v: found } = serde_json::from_str(text).map_err(malformed)?;
    if found != VERSION {
        return Err(IdentityError::UnknownVersion {
            path: path.to_owned(),
            found,
            known: VERSION,
        });
    }
    serde_json::from_str(text).map_err(malformed)
}
