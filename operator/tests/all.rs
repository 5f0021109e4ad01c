//! All integration tests of the crate in one program, which is compiled and linked once.

mod federation;
mod guarantees;
mod imports;
mod loopback;
mod probes;
mod reasons;
mod releases;
