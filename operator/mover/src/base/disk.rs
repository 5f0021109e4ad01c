//! Durable writes.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    path::Path,
};

/// Writes `parts` to the temporary file `draft`, and renames it to `path` atomically. The file is
/// synced to disk afterwards.
pub(crate) fn write_atomically(
    draft: &Path,
    path: &Path,
    parts: &[impl AsRef<[u8]>],
) -> io::Result<()> {
    let write = || {
        let mut file = BufWriter::new(File::create(draft)?);
        parts
            .iter()
            .try_for_each(|part| file.write_all(part.as_ref()))?;
        file.flush()?;
        file.get_ref().sync_all()?;
        fs::rename(draft, path)?;
        sync_parent(path)
    };
    write().inspect_err(|_| _ = fs::remove_file(draft))
}

/// Creates a directory and its missing ancestors, durably.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    if path.as_os_str().is_empty() || path.is_dir() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_directory)?;
    fs::create_dir_all(path)?;
    sync_parent(path)
}

/// Syncs the whole file system that contains `directory`.
pub(crate) fn sync_file_system(directory: &Path) -> io::Result<()> {
    let directory = File::open(directory)?;
    #[cfg(target_os = "linux")]
    rustix::fs::syncfs(&directory)?;
    #[cfg(not(target_os = "linux"))]
    rustix::fs::sync();
    directory.sync_all()
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or_else(|| Path::new(".")))?.sync_all()
}
