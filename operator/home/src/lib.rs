//! The role of a home: the cluster in which an owner writes objects and reads their status.
//!
//! - [`observe`]: objects become commands.
//! - [`report`]: decisions and their results become status.

pub mod observe;
pub mod report;
