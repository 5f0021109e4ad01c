//! All integration tests of the crate in one program, which is compiled and linked once.

mod conventions;
mod examples;
mod links;
mod manifests;
mod reference;
mod wire;
