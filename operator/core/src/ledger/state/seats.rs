//! The members that offer to vote, and their addresses.

use super::{Rejection, Seat, State};
use crate::{
    id::{Generation, MemberName, NodeId},
    level::Level,
    mutation::{Mutation, is_on},
};

impl State {
    /// A member that already sits keeps neither its seat nor its node id: it asks again only when
    /// its volume is new (docs/adr/0003), and a node id belongs to one volume for ever.
    pub(super) fn volunteer(
        &mut self,
        index: u64,
        issuer: &MemberName,
        address: String,
        level: Level,
    ) -> Result<(), Rejection> {
        check_address(&address)?;
        let member = self.member_mut(issuer)?;
        let node = match &member.seat {
            Some(Seat { node, .. }) if is_on(Mutation::FreshSeat) => *node,
            Some(_) | None => NodeId(index),
        };
        member.level = level;
        member.generation = Generation(index);
        self.members.sit(issuer, Seat { node, address });
        Ok(())
    }

    /// Also of a founder, whose seat exists before its address is in the ledger. No plan is decided
    /// on an address, so the member's generation stays.
    pub(super) fn change_address(
        &mut self,
        issuer: &MemberName,
        node: NodeId,
        address: String,
    ) -> Result<(), Rejection> {
        check_address(&address)?;
        let seat = self.member_mut(issuer)?.seat.as_ref();
        if seat.is_none_or(|seat| seat.node != node) {
            return Err(Rejection::NotFound {
                what: format!("seat {node} of '{issuer}'"),
            });
        }
        self.members.sit(issuer, Seat { node, address });
        Ok(())
    }
}

fn check_address(address: &str) -> Result<(), Rejection> {
    if !address.is_empty() && address.len() <= 260 {
        return Ok(());
    }
    Err(Rejection::Invalid {
        reason: "`address` must be HOST:PORT, at most 260 characters".into(),
    })
}
