//! Questions from the CLI, and their answers.

pub mod checkup;
pub mod inquiry;
pub mod inspection;
pub(crate) mod moves;
pub mod offers;
pub mod trial;
