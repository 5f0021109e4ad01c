//! Converts the ledger's numbers to the API's types, which are signed because Kubernetes'
//! conventions have no unsigned integers. A number that does not fit becomes the largest value.
//! This module also shortens long lists of members.

/// An index, epoch, generation or term.
pub(super) fn count(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// A number of replicas, or a level.
pub(super) fn small(number: u32) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

/// The length of a list.
pub(super) fn length(length: usize) -> i32 {
    i32::try_from(length).unwrap_or(i32::MAX)
}

/// The first `most` of these members and how many more there are: `a-1, b-1 +3`. `None` if there
/// are none.
pub(super) fn some_names<'a>(
    members: impl Iterator<Item = &'a str>,
    most: usize,
) -> Option<String> {
    let members: Vec<&str> = members.collect();
    let (named, more) = members.split_at(members.len().min(most));
    match more.len() {
        _ if named.is_empty() => None,
        0 => Some(named.join(", ")),
        more => Some(format!("{} +{more}", named.join(", "))),
    }
}
