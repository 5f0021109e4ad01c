//! Restores the content of a regular file in place, chunk by chunk.

use std::{
    fs::{File, Metadata},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

use anyhow::Result;
use rustic_core::{DataId, repofile::Node};
use rustix::fs::{Mode, OFlags};

use crate::{
    files::attributes,
    store::{Indexed, local::id_of, tree},
};

/// The unit in which file systems keep holes.
const BLOCK_BYTES: usize = 4 << 10;
static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// Opens or creates a file, never through a symlink. A new file is private until its attributes are
/// restored.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?.into())
}

pub(crate) fn size(repository: &Indexed, node: &Node) -> Result<u64> {
    tree::chunks(node)
        .iter()
        .map(|chunk| Ok(tree::chunk_length(repository, chunk)? as u64))
        .sum()
}

/// Whether a file is still as the restore of `node` left it.
pub(crate) fn is_untouched(repository: &Indexed, found: &Metadata, node: &Node) -> bool {
    node.is_file()
        && attributes::has_mtime(found, node)
        && size(repository, node).is_ok_and(|size| size == found.len())
}

/// Writes the chunks that differ. `known` are the chunks that the file has now; without them the
/// file is read and compared.
pub(crate) fn write(
    repository: &Indexed,
    file: &File,
    node: &Node,
    known: Option<&[DataId]>,
) -> Result<()> {
    let (old_size, new_size) = (file.metadata()?.len(), size(repository, node)?);
    if old_size != new_size {
        file.set_len(new_size)?;
    }
    let (mut offset, mut known_offset) = (0, 0);
    for (position, chunk) in tree::chunks(node).iter().enumerate() {
        let length = tree::chunk_length(repository, chunk)?;
        let known_chunk = known.and_then(|known| known.get(position));
        let is_present = match known {
            Some(_) => known_chunk == Some(chunk) && known_offset == offset,
            None => offset + length as u64 <= old_size && has_chunk(file, offset, length, chunk)?,
        };
        if !is_present {
            let data = tree::read_chunk(repository, chunk)?;
            write_sparse(file, &data, offset, old_size)?;
        }
        offset += length as u64;
        known_offset +=
            known_chunk.map_or(Ok(0), |chunk| tree::chunk_length(repository, chunk))? as u64;
    }
    Ok(())
}

/// Writes `data` at `offset`, with a hole for each run of zero blocks. The file has only a hole
/// beyond `old_size`.
fn write_sparse(file: &File, data: &[u8], offset: u64, old_size: u64) -> io::Result<()> {
    let zero_blocks: Vec<_> = data
        .chunks(BLOCK_BYTES)
        .map(|block| block == &ZEROS[..block.len()])
        .collect();
    let mut start = 0;
    for run in zero_blocks.chunk_by(|one, next| one == next) {
        let end = (start + run.len() * BLOCK_BYTES).min(data.len());
        let (bytes, at) = (&data[start..end], offset + start as u64);
        let is_hole = run[0] && (at >= old_size || punch_hole(file, at, bytes.len() as u64));
        if !is_hole {
            file.write_all_at(bytes, at)?;
        }
        start = end;
    }
    Ok(())
}

/// Returns whether the file system made the hole.
#[cfg(target_os = "linux")]
fn punch_hole(file: &File, offset: u64, length: u64) -> bool {
    use rustix::fs::FallocateFlags;
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    rustix::fs::fallocate(file, flags, offset, length).is_ok()
}

#[cfg(not(target_os = "linux"))]
fn punch_hole(_file: &File, _offset: u64, _length: u64) -> bool {
    false
}

fn has_chunk(file: &File, offset: u64, length: usize, chunk: &DataId) -> io::Result<bool> {
    let mut data = vec![0; length];
    file.read_exact_at(&mut data, offset)?;
    Ok(id_of(&data) == **chunk)
}
