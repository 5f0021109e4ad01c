//! The encrypted connection between two movers, and their messages.

pub(crate) mod cipher;
pub(crate) mod handshake;
pub(crate) mod link;
pub(crate) mod net;
pub(crate) mod protocol;
