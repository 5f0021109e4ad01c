//! The shared libraries that a program of this machine needs in an image.

use std::path::{Path, PathBuf};

use anyhow::Result;
use tokio::process::Command;

use super::{Archive, read};
use crate::tool::output_of;

/// Adds the loader and the shared libraries of `program` to the files of an image.
pub async fn add_libraries(files: &mut Archive, program: &Path) -> Result<()> {
    let mut ldd = Command::new("ldd");
    ldd.arg(program).env_remove("LD_LIBRARY_PATH");
    let listing = output_of("ldd", &mut ldd, "").await?;
    for (source, target) in places(&listing) {
        files.add_program(&target.to_string_lossy(), read(source)?);
    }
    Ok(())
}

/// For each library in the output of `ldd`, its path on this machine and its path in an image.
///
/// An image has no `/etc/ld.so.cache`, so its loader searches only the system's directories. A
/// library from another directory, such as the libgcc of a GCC in `/opt`, is put beside libc.
fn places(listing: &str) -> Vec<(&Path, PathBuf)> {
    let words = listing.split_whitespace();
    let paths: Vec<_> = words
        .filter(|word| word.starts_with('/'))
        .map(Path::new)
        .collect();
    let libc = paths.iter().find(|path| path.ends_with("libc.so.6"));
    let mut places = Vec::new();
    for path in &paths {
        let name = path.file_name().unwrap_or_default();
        // The program names its loader by the full path.
        let is_loader = name.to_string_lossy().starts_with("ld-");
        let is_of_system = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"]
            .iter()
            .any(|directory| path.starts_with(directory));
        let target = match libc {
            Some(libc) if !is_loader && !is_of_system => libc.with_file_name(name),
            Some(_) | None => path.to_path_buf(),
        };
        places.push((*path, target));
    }
    places
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_outside_the_system_is_put_beside_libc() {
        let listing = "linux-vdso.so.1 (0x1)
            libgcc_s.so.1 => /opt/gcc/lib/libgcc_s.so.1 (0x2)
            libc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x3)
            /lib64/ld-linux-x86-64.so.2 (0x4)";
        let libc = "/lib/x86_64-linux-gnu/libc.so.6";
        let loader = "/lib64/ld-linux-x86-64.so.2";
        let libgcc = (
            "/opt/gcc/lib/libgcc_s.so.1",
            "/lib/x86_64-linux-gnu/libgcc_s.so.1",
        );
        let expected = [libgcc, (libc, libc), (loader, loader)]
            .map(|(source, target)| (Path::new(source), PathBuf::from(target)));
        assert_eq!(places(listing), expected);
    }
}
