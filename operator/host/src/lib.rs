//! The role of a host: [`realize`] turns the placements on this member into objects.
//!
//! An item with `#[doc(hidden)]` is public only for Hanse's other crates, or as a path of an
//! earlier release.

pub mod realize;
