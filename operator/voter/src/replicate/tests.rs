//! Tests of the whole ledger: real databases on real disks, and a network of pipes in memory.

mod compaction;
mod comparison;
mod federation;
mod liars;
mod rewound;
mod stores;
mod strangers;
mod succession;
pub(crate) mod testbed;
