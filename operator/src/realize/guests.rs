//! The rules for the workloads of other owners.
//!
//! [`admission`] holds a guest to its grant before it is applied. [`namespace`] makes its namespace, with the quota and the network policies
//! of [`limits`]. [`notice`] starts its notice period when the grant is withdrawn, and [`evict`] deletes its objects afterwards.

pub(super) mod admission;
pub(super) mod evict;
mod limits;
pub(super) mod namespace;
mod notice;

use super::{
    ledger::Ledger,
    objects::{Objects, inventories::Inventories},
    state::Workloads,
    status::Reporter,
};
use crate::{cluster::Cluster, observe::Terms};

pub(super) struct Guests<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) ledger: Ledger<'a>,
    pub(super) terms: &'a Terms,
    pub(super) objects: &'a Objects,
    pub(super) inventories: &'a Inventories<'a>,
    pub(super) workloads: &'a Workloads,
    pub(super) reporter: &'a Reporter<'a>,
}
