//! The encoded replies of the last moment. A frequent query is answered from here, without parsing
//! or encoding a message.

use std::{
    hash::{BuildHasher as _, RandomState},
    time::Duration,
};

use tokio::time::Instant;

/// The replies at most. They take up to 1.5 MB.
const SLOTS: usize = 1_024;

/// The replies to one query. Each has its own order of addresses, or its own weighted choice.
const VARIANTS: usize = 32;

/// The use of one reply. New choices follow so soon that the shares of weighted hosts even out.
pub(super) const LIFETIME: Duration = Duration::from_millis(100);

const HEADER_BYTES: usize = 12;

/// The start of an OPT record: the root name and the type.
const OPT: [u8; 3] = [0, 0, 41];

/// A query with one question and at most an OPT record.
pub(super) struct PlainQuery<'a> {
    /// The packet up to the end of the question.
    head: &'a [u8],
    /// The bytes that decide the reply: not the id, the case of the name, or the EDNS options.
    key: Vec<u8>,
}

impl<'a> PlainQuery<'a> {
    pub(super) fn of(packet: &'a [u8]) -> Option<Self> {
        let mut name_end = HEADER_BYTES;
        loop {
            match *packet.get(name_end)? {
                0 => break,
                length @ 1..64 => name_end += 1 + usize::from(length),
                _ => return None,
            }
        }
        // The root label, the type and the class.
        let (head, rest) = packet.split_at_checked(name_end + 5)?;
        let edns = match head[4..HEADER_BYTES] {
            [0, 1, 0, 0, 0, 0, 0, 0] if rest.is_empty() => rest,
            [0, 1, 0, 0, 0, 0, 0, 1] if rest.starts_with(&OPT) => {
                let (fixed, rest) = rest.split_at_checked(9)?;
                let (length, options) = rest.split_first_chunk()?;
                (usize::from(u16::from_be_bytes(*length)) == options.len()).then_some(fixed)?
            }
            _ => return None,
        };
        let mut key = [head, edns].concat();
        key[..2].fill(0);
        key[HEADER_BYTES..name_end].make_ascii_lowercase();
        Some(Self { head, key })
    }
}

struct Slot<T> {
    key: Vec<u8>,
    reply: Vec<u8>,
    label: T,
    until: Instant,
}

/// Replies, each with a label of the caller.
pub(super) struct Recent<T> {
    slots: Vec<Option<Slot<T>>>,
    hasher: RandomState,
}

impl<T> Recent<T> {
    pub(super) fn new() -> Self {
        Self {
            slots: std::iter::repeat_with(|| None).take(SLOTS).collect(),
            hasher: RandomState::new(),
        }
    }

    pub(super) fn clear(&mut self) {
        self.slots.fill_with(|| None);
    }

    /// The slot of one variant of the reply.
    pub(super) fn position(&self, query: &PlainQuery<'_>, random: usize) -> usize {
        let first = self.hasher.hash_one(&query.key) % SLOTS as u64;
        (usize::try_from(first).unwrap_or(0) + random % VARIANTS) % SLOTS
    }

    /// The reply with the id and the spelling of this query.
    pub(super) fn get(
        &mut self,
        position: usize,
        query: &PlainQuery<'_>,
        now: Instant,
    ) -> Option<(&[u8], &T)> {
        let slot = self.slots[position].as_mut()?;
        if slot.key != query.key || now >= slot.until {
            return None;
        }
        let question = HEADER_BYTES..query.head.len();
        slot.reply[..2].copy_from_slice(&query.head[..2]);
        slot.reply[question.clone()].copy_from_slice(&query.head[question]);
        Some((&slot.reply, &slot.label))
    }

    /// Keeps a reply that repeats the question of its query.
    pub(super) fn put(
        &mut self,
        position: usize,
        query: PlainQuery<'_>,
        reply: &[u8],
        label: T,
        until: Instant,
    ) {
        let question = HEADER_BYTES..query.head.len();
        if reply.get(question.clone()) == query.head.get(question) {
            self.slots[position] = Some(Slot {
                key: query.key,
                reply: reply.to_vec(),
                label,
                until,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::{
        op::{Edns, Message, MessageType, OpCode, Query},
        rr::{Name, RData, Record, RecordType, rdata::opt::EdnsOption},
    };

    use super::*;

    fn query(id: u16, name: &str, asked: RecordType, cookie: u8) -> Message {
        let mut message = Message::new(id, MessageType::Query, OpCode::Query);
        message.add_query(Query::query(Name::from_ascii(name).unwrap(), asked));
        let options = message.edns.insert(Edns::new()).options_mut();
        options.insert(EdnsOption::Unknown(10, vec![cookie; 8]));
        message
    }

    fn answered(query: &Message) -> Vec<u8> {
        let mut reply = Message::new(query.id, MessageType::Response, OpCode::Query);
        let (name, address) = (query.queries[0].name.clone(), [192, 0, 2, 1]);
        reply.queries.clone_from(&query.queries);
        let data = RData::from(std::net::IpAddr::from(address));
        reply.answers.push(Record::from_rdata(name, 5, data));
        reply.to_vec().unwrap()
    }

    #[test]
    fn a_reply_serves_the_same_question_in_any_spelling_until_its_end() {
        let (mut recent, now) = (Recent::new(), Instant::now());
        let first = query(1, "shop.example.", RecordType::A, 1);
        let packet = first.to_vec().unwrap();
        let plain = PlainQuery::of(&packet).unwrap();
        recent.put(0, plain, &answered(&first), (), now + LIFETIME);
        let mut ask = |query: &Message, now| {
            let packet = query.to_vec().unwrap();
            let found = recent.get(0, &PlainQuery::of(&packet).unwrap(), now);
            found.map(|(reply, ())| reply.to_vec())
        };

        let second = query(2, "sHoP.EXample.", RecordType::A, 2);
        assert_eq!(ask(&second, now), Some(answered(&second)));
        assert_eq!(ask(&second, now + LIFETIME), None);
        let (mut without_edns, mut larger) = (second.clone(), second);
        without_edns.edns = None;
        larger.edns.as_mut().unwrap().set_max_payload(4_096);
        for other in [
            query(3, "shop.example.", RecordType::AAAA, 1),
            query(3, "shops.example.", RecordType::A, 1),
            without_edns,
            larger,
        ] {
            assert_eq!(ask(&other, now), None, "{other}");
        }
    }

    #[test]
    fn a_cut_or_padded_packet_is_no_plain_query() {
        let packet = query(1, "shop.example.", RecordType::A, 1)
            .to_vec()
            .unwrap();
        for length in 0..packet.len() {
            assert!(PlainQuery::of(&packet[..length]).is_none(), "{length}");
        }
        assert!(PlainQuery::of(&[&packet[..], &[0]].concat()).is_none());
    }
}
