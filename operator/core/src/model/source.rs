//! The decisions about an application that another tool deploys: [`Selection`] turns its live objects into manifests, and [`Hold`]
//! stops its pods without a change of these objects.

mod hold;
mod left_behind;
mod selection;
#[cfg(test)]
mod tests;

pub use self::{
    hold::{HELD, Hold},
    left_behind::stays_behind,
    selection::{Capture, KINDS, Selection},
};
pub use crate::report::Uncaptured;
