//! File modes, which restic stores in the layout of Go's `fs.FileMode`.

use rustic_core::repofile::NodeType;

const PERMISSIONS: u32 = 0o777;
/// The setuid, setgid and sticky flags, as pairs of the Unix bit and the Go bit.
const SPECIAL: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];
const GO_DIRECTORY: u32 = 1 << 31;
const GO_SYMLINK: u32 = 1 << 27;
const GO_FIFO: u32 = 1 << 25;

pub(crate) fn to_restic(unix: u32, kind: &NodeType) -> u32 {
    let kind = match kind {
        NodeType::Dir => GO_DIRECTORY,
        NodeType::Symlink { .. } => GO_SYMLINK,
        NodeType::Fifo => GO_FIFO,
        _ => 0,
    };
    let special = SPECIAL.iter().filter(|(bit, _)| unix & bit != 0);
    special.fold(kind | (unix & PERMISSIONS), |mode, (_, bit)| mode | bit)
}

/// Converts a restic mode to the mode for `chmod`.
pub(crate) fn to_unix(restic: u32) -> u32 {
    let special = SPECIAL.iter().filter(|(_, bit)| restic & bit != 0);
    special.fold(restic & PERMISSIONS, |mode, (bit, _)| mode | bit)
}
