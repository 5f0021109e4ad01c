//! The decisions about an application that another tool deploys: [`Selection`] turns its live
//! objects into manifests, [`Hold`] stops its pods and [`Admission`] gives them fences, both
//! without a change of these objects. [`Prerequisite`]s stay outside the manifests.

mod admission;
mod backoff;
mod claims;
mod discarded;
pub mod helm;
mod hold;
mod left_behind;
mod makers;
mod owners;
mod portable;
mod prerequisites;
mod selection;
#[cfg(test)]
mod tests;

pub use self::{
    admission::Admission,
    backoff::{RELEASED_ANNOTATION, is_wake_due, may_back_off},
    hold::{HELD, HOLD_LABEL, Hold},
    left_behind::{is_incidental, stays_behind, stays_behind_beside},
    prerequisites::{ALIASES_ANNOTATION, Classes, Prerequisite, REQUIRES_ANNOTATION},
    selection::{Capture, KINDS, OWNED_KINDS, SHARED_ANNOTATION, Selection},
};
#[doc(hidden)]
pub use self::{
    claims::{KnownClaims, LiveClaim},
    discarded::{DISCARDED_ANNOTATION, discard_values, has_discarded_values},
    hold::FENCES_LABEL,
    owners::{INDIRECT_KINDS, Owners},
};
pub use crate::report::Uncaptured;
