//! Files that the user names.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use crate::failure::Failure;

/// The failure to read `path`.
pub(crate) fn unreadable(path: &Path, why: &dyn ToString) -> Failure {
    Failure::ReadFile {
        path: path.to_owned(),
        why: why.to_string(),
    }
}

/// Whether `path` stands for standard input or output, as for kubectl.
pub(crate) fn is_standard(path: &Path) -> bool {
    path == Path::new("-")
}

/// The content of a file; `-` is standard input.
pub(crate) fn bytes(path: &Path) -> Result<Vec<u8>, Failure> {
    first_bytes(path, u64::MAX)
}

/// The same, cut after `most` bytes.
pub(crate) fn first_bytes(path: &Path, most: u64) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = if is_standard(path) {
        io::stdin().take(most).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(most).read_to_end(&mut bytes))
    };
    read.map_err(|error| unreadable(path, &error))?;
    Ok(bytes)
}
