//! Answers for the host names of workloads.
//!
//! ```text
//!  slice ─► follow: verify, choose ─► catalog ─┬─► server ─► reply    on its own thread
//!                    ▲                         └─► external            objects for external-dns
//!                 probes
//! ```

mod catalog;
mod external;
mod follow;
mod limit;
mod outbox;
mod probes;
mod recent;
mod reply;
mod server;
mod verify;
mod zones;

pub use catalog::Catalog;
pub use external::keep_dns_endpoints;
pub use follow::follow;
pub use server::NameServer;
pub use zones::publish_zones;
