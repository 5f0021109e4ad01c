//! The mover's arguments, its errors, the identity of a volume, and small helpers for files.

pub(crate) mod arguments;
pub(crate) mod disk;
pub(crate) mod gaps;
pub(crate) mod identity;
pub(crate) mod mode;
pub(crate) mod older;
pub(crate) mod orders;
pub(crate) mod pace;
pub(crate) mod problem;
pub(crate) mod role;
pub(crate) mod xattrs;
