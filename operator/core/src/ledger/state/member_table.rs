//! The members of a federation, also by their keys and by their seats.

use std::ops::Deref;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::{Member, Seat};
use crate::id::{MemberName, NodeId, PublicKey};

/// Members by name. Reads like the map that it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(
    from = "OrdMap<MemberName, Member>",
    into = "OrdMap<MemberName, Member>"
)]
pub struct Members {
    rows: OrdMap<MemberName, Member>,
    /// Follow from the rows.
    keys: OrdMap<PublicKey, MemberName>,
    seats: OrdMap<NodeId, MemberName>,
}

impl Members {
    /// Puts a member in the place of the one with this name, if there is one.
    pub fn insert(&mut self, name: MemberName, member: Member) {
        if let Some(before) = self.rows.get(&name) {
            self.keys.remove(&before.key);
            self.leave_seat(&name);
        }
        self.keys.insert(member.key, name.clone());
        if let Some(seat) = &member.seat {
            self.seats.insert(seat.node, name.clone());
        }
        self.rows.insert(name, member);
    }

    /// A member to change; its key and its seat stay.
    pub fn get_mut(&mut self, name: &MemberName) -> Option<&mut Member> {
        self.rows.get_mut(name)
    }

    /// Gives a member another seat.
    pub fn sit(&mut self, name: &MemberName, seat: Seat) {
        self.leave_seat(name);
        if let Some(member) = self.rows.get_mut(name) {
            self.seats.insert(seat.node, name.clone());
            member.seat = Some(seat);
        }
    }

    fn leave_seat(&mut self, name: &MemberName) {
        let seat = self.rows.get(name).and_then(|row| row.seat.as_ref());
        if let Some(seat) = seat {
            self.seats.remove(&seat.node);
        }
    }

    /// The member with this key.
    #[must_use]
    pub fn of(&self, key: &PublicKey) -> Option<(&MemberName, &Member)> {
        self.rows.get_key_value(self.keys.get(key)?)
    }

    /// The member that sits in this seat.
    #[must_use]
    pub fn at(&self, node: NodeId) -> Option<(&MemberName, &Member)> {
        self.rows.get_key_value(self.seats.get(&node)?)
    }
}

impl Deref for Members {
    type Target = OrdMap<MemberName, Member>;
    fn deref(&self) -> &Self::Target {
        &self.rows
    }
}

impl FromIterator<(MemberName, Member)> for Members {
    fn from_iter<I: IntoIterator<Item = (MemberName, Member)>>(rows: I) -> Self {
        let mut members = Self::default();
        for (name, member) in rows {
            members.insert(name, member);
        }
        members
    }
}

impl From<OrdMap<MemberName, Member>> for Members {
    fn from(rows: OrdMap<MemberName, Member>) -> Self {
        rows.into_iter().collect()
    }
}

impl From<Members> for OrdMap<MemberName, Member> {
    fn from(members: Members) -> Self {
        members.rows
    }
}
