//! The leader's copy of the list of members and of its soft state about them. A member gets only
//! the rows that it lacks, and each row is serialized once for all members.
//!
//! The list is most of a slice where there are many members, and all members attach again when the
//! leader changes. So the rows are grouped by their names, and the digest of a group is the sum of
//! the digests of its rows. A changed row then costs one addition, and two groups can be joined by
//! adding their digests.

use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{
    Heard, MemberView, TableDifference,
    hashing::{beginning, group},
    packed::pack,
    set,
};
use crate::id::MemberName;

/// The most groups, and the rows in a group while there are fewer groups. One change resends a
/// group. A member's digests of 10,000 members take 3 KB, for which the leader keeps a buffer as
/// long as the stream lasts.
const MAX_GROUPS: usize = 256;
const ROWS_OF_A_GROUP: usize = 8;

type Rows = OrdMap<MemberName, Arc<MemberView>>;

/// All members. A clone costs nothing.
#[derive(Debug, Clone, Default)]
pub(super) struct MemberList {
    rows: Rows,
    /// The soft state of each member, unless it is the default.
    heard: OrdMap<MemberName, Heard>,
    /// `heard` as packed JSON without braces. Made when the first update needs it.
    written_heard: Arc<OnceLock<Bytes>>,
    groups: Arc<Groups>,
}

#[derive(Debug, Clone)]
struct Groups([Group; MAX_GROUPS]);

impl Default for Groups {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Group::default()))
    }
}

/// Some of the rows.
#[derive(Debug, Clone, Default)]
struct Group {
    digest: u64,
    /// Each row in JSON, with its name and a comma before it.
    rows: OrdMap<MemberName, Bytes>,
    /// A comma, and its rows in JSON, packed. Made when the first update needs them.
    written: Arc<OnceLock<Bytes>>,
}

impl MemberList {
    pub(super) fn rows(&self) -> &Rows {
        &self.rows
    }

    pub(super) fn heard(&self) -> &OrdMap<MemberName, Heard> {
        &self.heard
    }

    /// Sets the soft state of `name`. Returns whether it changed.
    pub(super) fn hear(&mut self, name: &MemberName, heard: Heard) -> bool {
        let heard = (heard != Heard::default()).then_some(heard);
        let is_new = set(&mut self.heard, name, heard);
        if is_new {
            self.written_heard = Arc::default();
        }
        is_new
    }

    /// Sets the row of `name`. Returns whether it is another than before.
    pub(super) fn set(&mut self, name: &MemberName, row: Option<MemberView>) -> bool {
        let was = self.rows.get(name).map(Arc::as_ref);
        if was == row.as_ref() {
            return false;
        }
        let of = |row: Option<&MemberView>| row.map_or(0, |row| digest(name, row));
        let change = of(row.as_ref()).wrapping_sub(of(was));
        let group = &mut Arc::make_mut(&mut self.groups).0[group(name.as_str(), MAX_GROUPS)];
        group.digest = group.digest.wrapping_add(change);
        group.written = Arc::default();
        if let Some(row) = row {
            let written = [format!(",\"{name}\":").as_bytes(), &json(&row)].concat();
            group.rows.insert(name.clone(), written.into());
            self.rows.insert(name.clone(), Arc::new(row));
        } else {
            group.rows.remove(name);
            self.rows.remove(name);
        }
        true
    }

    /// The update that sets or removes the rows of `members` and the soft state of `heard`.
    pub(super) fn news<'a>(
        &self,
        members: impl IntoIterator<Item = &'a MemberName>,
        heard: impl IntoIterator<Item = &'a MemberName>,
    ) -> Lists {
        let mut news = TableDifference::default();
        for name in heard {
            match self.heard.get(name) {
                Some(heard) => drop(news.set.insert(name, heard)),
                None => drop(news.gone.insert(name)),
            }
        }
        Lists {
            members: self.news_of_rows(members),
            heard: without_braces(json(&news)).into(),
        }
    }

    /// A [`TableDifference`] in JSON, without its braces.
    fn news_of_rows<'a>(&self, names: impl IntoIterator<Item = &'a MemberName>) -> Vec<Bytes> {
        let (mut pieces, mut gone) = (Vec::new(), Vec::new());
        for name in names {
            match self.groups.0[group(name.as_str(), MAX_GROUPS)]
                .rows
                .get(name)
            {
                Some(row) if pieces.is_empty() => {
                    pieces.extend([Bytes::from_static(br#""set":{"#), row.slice(1..)]);
                }
                Some(row) => pieces.push(row.clone()),
                None => gone.push(name),
            }
        }
        if !pieces.is_empty() {
            pieces.push(Bytes::from_static(b"}"));
        }
        if !gone.is_empty() {
            let comma = if pieces.is_empty() { "" } else { "," };
            let gone = [comma.as_bytes(), br#""gone":"#, &json(&gone)].concat();
            pieces.push(gone.into());
        }
        pieces
    }

    /// The digests of `count` groups, a power of two.
    fn digests(&self, count: usize) -> Vec<u64> {
        let mut joined = vec![0_u64; count];
        for (number, group) in self.groups.0.iter().enumerate() {
            let sum = &mut joined[number % count];
            *sum = sum.wrapping_add(group.digest);
        }
        joined
    }

    /// The update for a member whose list has the digests `theirs`: the rows that it lacks, and the
    /// groups that it keeps. `None`: it gets all rows.
    pub(super) fn rest(&self, theirs: &[u64]) -> (Lists, Option<KnownMembers>) {
        let heard = || pack(without_braces(json(&self.heard))).into();
        let heard = self.written_heard.get_or_init(heard).clone();
        let lists = |members| Lists { members, heard };
        let count = theirs.len();
        if !count.is_power_of_two() || count > MAX_GROUPS {
            return (lists(self.written(|_| true)), None);
        }
        let ours = self.digests(count);
        let other: BTreeSet<usize> = (0..count).filter(|it| ours[*it] != theirs[*it]).collect();
        let written = self.written(|group| other.contains(&(group % count)));
        let known = KnownMembers {
            groups: count,
            other,
        };
        (lists(written), Some(known))
    }

    /// The rows of the `wanted` groups in JSON, with commas between them.
    fn written(&self, wanted: impl Fn(usize) -> bool) -> Vec<Bytes> {
        let groups = self.groups.0.iter().enumerate();
        let groups = groups.filter(|(number, group)| wanted(*number) && !group.rows.is_empty());
        let mut written: Vec<_> = groups.map(|(_, group)| group.written()).collect();
        if let Some(first) = written.first_mut() {
            *first = first.slice(1..);
        }
        written
    }
}

impl Group {
    fn written(&self) -> Bytes {
        let write = || {
            let rows: Vec<_> = self.rows.values().cloned().collect();
            [&b","[..], &pack(rows.concat().split_off(1))]
                .concat()
                .into()
        };
        self.written.get_or_init(write).clone()
    }
}

/// The `members` and `heard` of an update in JSON, each without its braces, packed where it is for
/// many. A clone costs little.
#[derive(Debug, Clone, Default)]
pub(super) struct Lists {
    pub(super) members: Vec<Bytes>,
    pub(super) heard: Bytes,
}

impl Lists {
    pub(super) fn is_empty(&self) -> bool {
        self.members.iter().all(Bytes::is_empty) && self.heard.is_empty()
    }

    /// Compresses both lists.
    pub(super) fn packed(self) -> Self {
        Self {
            members: vec![pack(self.members.concat()).into()],
            heard: pack(self.heard.into()).into(),
        }
    }
}

/// The digests of the list that a member has, for [`MemberList::rest`].
pub(super) fn known(members: &Rows) -> Vec<u64> {
    let groups = members.len().div_ceil(ROWS_OF_A_GROUP);
    let mut digests = vec![0_u64; groups.next_power_of_two().min(MAX_GROUPS)];
    for (name, row) in members {
        let group = group(name.as_str(), digests.len());
        let sum = &mut digests[group];
        *sum = sum.wrapping_add(digest(name, row));
    }
    digests
}

/// The digest of a row. Only a member itself can make two rows of its own with one digest. Others
/// then show the older one until something changes in its group.
fn digest(name: &MemberName, row: &MemberView) -> u64 {
    // No name has a line break, so that no two rows are the same bytes.
    beginning(Sha256::new_with_prefix(format!("{name}\n")).chain_update(json(row)))
}

/// The types of this crate have string keys and no fallible serialisers.
pub(super) fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).unwrap_or_default()
}

/// The bytes between the braces of an object.
fn without_braces(mut object: Vec<u8>) -> Vec<u8> {
    object.pop();
    object.drain(..1);
    object
}

/// Which rows of its list a member keeps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KnownMembers {
    /// How many groups there are.
    groups: usize,
    /// The groups whose rows it does not keep: they are sent.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    other: BTreeSet<usize>,
}

impl KnownMembers {
    /// Adds to `members` the rows that are kept of `has`.
    pub(super) fn put(&self, members: &mut Rows, has: &Rows) {
        let groups = self.groups.max(1);
        for (name, row) in has {
            if !self.other.contains(&group(name.as_str(), groups)) {
                members.insert(name.clone(), row.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{id::PrivateKey, slice::packed::unpack, state::Lease};

    fn name(number: usize) -> MemberName {
        format!("member-{number}").parse().unwrap()
    }

    fn row(version: usize) -> MemberView {
        MemberView {
            zones: crate::zone::Zones::default(),
            gateway: None,
            owner: "acme".parse().unwrap(),
            key: PrivateKey::from_seed(&[1; 32]).public(),
            vouched: false,
            is_witness: false,
            rescue_until_ms: None,
            attributes: crate::command::Attributes::default(),
            version: version.to_string(),
            memory: 0,
            level: crate::level::Level::default(),
            lease: Lease::Held {
                epoch: crate::id::Epoch(1),
            },
            seat: None,
            placements: 0,
        }
    }

    fn list_of(rows: &Rows) -> MemberList {
        let mut list = MemberList::default();
        for (name, row) in rows {
            list.set(name, Some(MemberView::clone(row)));
        }
        list
    }

    /// Which rows are sent to a member that has `before`, and its list after that.
    fn sent(list: &MemberList, before: &Rows) -> (Rows, Rows) {
        let (lists, known) = list.rest(&known(before));
        let rows = unpack(&lists.members.concat(), usize::MAX / 2).unwrap();
        let rows = String::from_utf8(rows).unwrap();
        let rows: Rows = serde_json::from_str(&format!("{{{rows}}}")).unwrap();
        let known: KnownMembers = serde_json::from_slice(&json(&known)).unwrap();
        let mut received = rows.clone();
        known.put(&mut received, before);
        (rows, received)
    }

    #[test]
    fn a_new_leader_sends_the_rows_around_a_change() {
        let before: OrdMap<_, _> = (0..10_000).map(|it| (name(it), Arc::new(row(1)))).collect();
        let mut list = list_of(&before);
        list.set(&name(7), Some(row(2)));
        let (rows, received) = sent(&list, &before);
        assert!(rows.contains_key(&name(7)) && !rows.contains_key(&name(8)));
        assert!(rows.len() < 100, "{} rows", rows.len());
        assert_eq!(received, list.rows);
    }

    proptest! {
        #[test]
        fn the_list_is_complete_whatever_a_member_had(
            before in prop::collection::btree_map(0_usize..300, 0_usize..2, 0..300),
            changes in prop::collection::vec((0_usize..300, 0_usize..3), 0..10),
        ) {
            let before = before.into_iter().map(|(it, version)| (name(it), Arc::new(row(version))));
            let before: OrdMap<_, _> = before.collect();
            let mut list = list_of(&before);
            for (number, version) in changes {
                list.set(&name(number), (version > 0).then(|| row(version)));
                prop_assert_eq!(&sent(&list, &before).1, &list.rows);
            }
            prop_assert_eq!(list.digests(MAX_GROUPS), list_of(&list.rows).digests(MAX_GROUPS));
        }
    }
}
