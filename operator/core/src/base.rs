//! Names, keys and small data structures that know nothing of a federation.

pub mod chain;
pub mod expression;
pub mod id;
pub mod json;
pub mod keyring;
pub(crate) mod level;
pub mod mutation;
pub mod per_host;
pub mod strict;
pub mod timings;
