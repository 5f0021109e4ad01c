//! The role of a home: the cluster in which an owner writes objects and reads their status.
//!
//! - [`observe`]: objects become commands.
//! - [`report`]: decisions and their results become status.
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.

pub mod observe;
pub mod report;
