//! The declarations of owners and the reports of hosts, with the rules that need no ledger.

pub mod attestation;
pub mod capacity;
pub mod cause;
pub mod data;
pub mod description;
pub mod domain;
pub mod exported;
#[doc(hidden)]
pub mod fields;
pub mod grant;
pub mod health;
pub mod isolation;
pub mod jurisdiction;
#[doc(hidden)]
pub mod limits;
pub mod price;
pub mod reason;
pub mod rehearsal;
pub mod report;
pub mod rights;
pub mod rollout;
pub mod selector;
pub mod source;
pub mod tenure;
pub mod traffic;
pub mod usage;
#[doc(hidden)]
pub mod watermark;
pub mod workload;
pub mod zone;
