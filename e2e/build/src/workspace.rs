//! Paths on this machine: the sources and the build directory.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// The root of the workspace.
#[must_use]
pub fn root() -> PathBuf {
    let crate_root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = crate_root.ancestors().nth(2);
    root.unwrap_or(crate_root).to_owned()
}

/// The build directory that contains the running program, or the default one if the program is in
/// none.
#[must_use]
pub fn target_dir() -> PathBuf {
    let from_program = std::env::current_exe().ok().and_then(|program| {
        program
            .ancestors()
            .find(|directory| directory.join("CACHEDIR.TAG").is_file())
            .map(Path::to_owned)
    });
    from_program.unwrap_or_else(|| root().join("target"))
}

/// The Cargo profile of the running program, by its directory. The programs that it starts are
/// built with the same.
pub(crate) fn profile() -> String {
    let program = std::env::current_exe().unwrap_or_default();
    let built = program.strip_prefix(target_dir()).ok();
    match built.and_then(|path| path.iter().next()?.to_str()) {
        None | Some("debug") => "dev".to_owned(),
        Some(name) => name.to_owned(),
    }
}

/// All files at any depth, sorted.
pub fn files_below(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(files_below(&path)?);
        } else {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}
