//! The role of a host: [`realize`] turns the placements on this member into objects.

pub mod realize;
