//! Publishes the facts about this member that the planner needs to place workloads here.
//!
//! | module | watches | proposes |
//! |---|---|---|
//! | [`description`] | this cluster's own `Member` | `Describe` |
//! | [`hosting_policy`] | `HostingPolicy`s | `PublishGrants` |
//! | [`kinds`] | definitions of custom kinds, and the API server's discovery | `PublishKinds` |
//! | [`capacity`] | `Node`s and `Pod`s | no command: it reports this cluster's free capacity |
//!
//! [`Terms`](super::Terms) hands the grants and attributes to the rest of this operator, because a
//! host decides by its own API server's objects only. [`chart_policy`] writes the `HostingPolicy`
//! of the chart's values.

pub(super) mod capacity;
mod chart_policy;
pub(super) mod description;
pub(crate) mod hosting_policy;
pub(super) mod kinds;

pub use chart_policy::apply_chart_policy;
pub(crate) use description::{attributes_of, spec_of};
