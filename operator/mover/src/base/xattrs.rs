//! Extended attributes. The `user.` attributes and POSIX ACLs are copied. Security labels are not
//! copied, because they are specific to each node.

use std::{collections::BTreeMap, fs::File, io};

use rustic_core::repofile::Node;
use rustix::{fs::XattrFlags, io::Errno};
use serde_json::json;

/// The attribute of a volume's root that holds its marker.
pub(crate) const MARKER: &str = "user.hanse.data";

/// The limit of Linux for a list of names and for a value.
const MAX_BYTES: usize = 64 << 10;

fn is_copied(name: &str) -> bool {
    (name.starts_with("user.") && name != MARKER) || name.starts_with("system.posix_acl_")
}

fn names(file: &File) -> io::Result<Vec<String>> {
    // Most files have no attributes, and need no buffer.
    match rustix::fs::flistxattr_query(file) {
        Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
        length => length?,
    };
    let mut list = vec![0_u8; MAX_BYTES];
    let length = rustix::fs::flistxattr(file, &mut list[..])?;
    let names = list[..length].split(|byte| *byte == 0);
    let names = names.filter_map(|name| Some(str::from_utf8(name).ok()?.to_owned()));
    Ok(names.collect())
}

fn value(file: &File, name: &str) -> io::Result<Vec<u8>> {
    let mut value = vec![0_u8; MAX_BYTES];
    let length = rustix::fs::fgetxattr(file, name, &mut value[..])?;
    Ok(value[..length].to_vec())
}

pub(crate) fn get(file: &File, name: &str) -> io::Result<Option<Vec<u8>>> {
    let exists = names(file)?.iter().any(|found| found == name);
    exists.then(|| value(file, name)).transpose()
}

/// Reads the attributes of `file` that are copied.
fn read(file: &File) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut attributes = BTreeMap::new();
    for name in names(file)?.into_iter().filter(|name| is_copied(name)) {
        match value(file, &name) {
            // The application has removed the attribute meanwhile.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NODATA) => {}
            value => _ = attributes.insert(name, value?),
        }
    }
    Ok(attributes)
}

/// Records the attributes of `file` in its restic `node`.
pub(crate) fn record(file: &File, node: &mut Node) -> io::Result<()> {
    let recorded = &mut node.meta.extended_attributes;
    for (name, value) in read(file)? {
        // rustic_core 0.13 does not export the type of an attribute.
        recorded.push(serde_json::from_value(
            json!({"name": name, "value": null}),
        )?);
        if let Some(attribute) = recorded.last_mut() {
            attribute.value = Some(value);
        }
    }
    Ok(())
}

/// Sets the attributes of `file` to the attributes in `node`. Ignores names that a well-behaved
/// primary never sends.
pub(crate) fn restore(file: &File, node: &Node) -> io::Result<()> {
    let mut found = read(file)?;
    for attribute in &node.meta.extended_attributes {
        let value = attribute.value.as_deref().unwrap_or_default();
        if is_copied(&attribute.name) && found.remove(&attribute.name).as_deref() != Some(value) {
            rustix::fs::fsetxattr(file, attribute.name.as_str(), value, XattrFlags::empty())?;
        }
    }
    for name in found.keys() {
        rustix::fs::fremovexattr(file, name.as_str())?;
    }
    Ok(())
}
