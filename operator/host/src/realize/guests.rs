//! The rules for the workloads of other owners.
//!
//! [`admission`] checks a guest against its grant before the guest is applied. [`namespace`] makes
//! its namespace, with the quota and the network policies of [`limits`]. [`notice`] starts its
//! notice period when the grant is withdrawn, and [`evict`] deletes its objects afterwards.

pub(super) mod admission;
pub(super) mod evict;
pub(super) mod limits;
pub(super) mod namespace;
mod notice;

use super::{status::Reporter, stores::Stores};

pub(super) struct Guests<'a> {
    pub(super) stores: &'a Stores<'a>,
    pub(super) reporter: &'a Reporter<'a>,
}
