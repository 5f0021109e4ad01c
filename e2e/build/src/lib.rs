//! Builds the programs of Hanse, and writes the packages of a release.
//!
//! The end-to-end tests use this crate too. It is apart from them so that `cargo packages` does not
//! compile a Kubernetes client and the ledger once for itself, before it compiles them for the
//! release.

pub mod binaries;
pub mod lock;
pub mod package;
pub mod progress;
pub mod tool;
pub mod workspace;
