//! Backs volumes up into a follower's store, as of one moment.

pub(crate) mod at_rest;
pub(crate) mod moment;
pub(crate) mod remote;
pub(crate) mod reuse;
pub(crate) mod scan;
pub(crate) mod shadow;
