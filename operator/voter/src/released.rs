//! Re-exports the path of a module that has moved since the release `e9f10fb`.

pub mod seat {
    pub use crate::voter::SeatKeeper;
}
