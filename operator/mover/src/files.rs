//! Reads the files of a volume, with their attributes and fingerprints.

pub(crate) mod attributes;
pub(crate) mod content;
pub(crate) mod fingerprints;
pub(crate) mod reader;
pub(crate) mod survey;
pub(crate) mod volume;
