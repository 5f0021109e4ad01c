//! A module of the release `e9f10fb` that has moved.

pub mod seat {
    pub use crate::voter::SeatKeeper;
}
