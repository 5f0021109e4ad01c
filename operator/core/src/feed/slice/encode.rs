//! Serializes the leader's updates of slices to JSON. The lists of members are the same in all
//! slices, so they are serialized once, and inserted between the parts that are specific to each
//! member.

use bytes::Bytes;
use imbl::OrdMap;

use super::{
    Difference, Known, Slice, SliceUpdate, Slices,
    members::{Lists, json},
    recent::Recent,
};
use crate::per_host::changed_keys;

/// Both lists in an update, empty. The [`FederationView`](super::FederationView) before them never
/// contains this text.
const NO_LISTS: &str = r#""members":{},"heard":{}"#;
const MEMBERS: &str = r#""members":{"#;
const HEARD: &str = r#"},"heard":{"#;

impl Slices {
    /// Begins a round in which all members read these slices. Changes to the lists of members are
    /// collected from here on.
    pub fn begin_round(&mut self) {
        self.recent = Recent {
            since: self.number,
            ..Recent::default()
        };
    }

    /// The update that begins a stream: `slice` without the rows that are `known`, as pieces of
    /// bytes.
    #[must_use]
    pub fn whole(&self, mut slice: Slice, known: &Known) -> Vec<Bytes> {
        let (lists, members) = self.members.rest(&known.members);
        (slice.members, slice.heard) = (OrdMap::new(), OrdMap::new());
        let mut parts = known.leave_out(&mut slice);
        parts.members = members;
        let slice = Box::new(slice);
        with_lists(&SliceUpdate::Whole { slice, parts }, lists)
    }

    /// The update that turns `told`, the slice that a member has from the slices with this
    /// `number`, into `now`, one of these. Specifications that stay the same are left out. Its
    /// bytes are in pieces; there are none if nothing is new.
    #[must_use]
    pub fn difference(&self, (told, number): (&Slice, u64), now: &Slice) -> Vec<Bytes> {
        let lists = if number >= self.recent.since {
            let Recent { members, heard, .. } = &self.recent;
            let write = || self.members.news(members, heard).packed();
            self.recent.written.get_or_init(write).clone()
        } else {
            let members = changed_keys(&told.members, &now.members);
            self.members
                .news(members, changed_keys(&told.heard, &now.heard))
        };
        let difference = Difference::of_own(told, now);
        let is_new = told.federation != now.federation || difference.changes_a_table();
        if !is_new && lists.is_empty() {
            return Vec::new();
        }
        with_lists(&SliceUpdate::Difference(difference.in_parts(told)), lists)
    }
}

/// `update`, whose lists are empty, with these.
fn with_lists(update: &SliceUpdate, lists: Lists) -> Vec<Bytes> {
    let own = Bytes::from(json(update));
    let places = own.windows(NO_LISTS.len());
    let place = { places }.position(|it| it == NO_LISTS.as_bytes());
    let Some(place) = place.filter(|_| !lists.is_empty()) else {
        return vec![own];
    };
    let mut pieces = lists.members;
    pieces.insert(0, own.slice(..place + MEMBERS.len()));
    pieces.extend([
        Bytes::from_static(HEARD.as_bytes()),
        lists.heard,
        own.slice(place + NO_LISTS.len() - 1..),
    ]);
    pieces
}
