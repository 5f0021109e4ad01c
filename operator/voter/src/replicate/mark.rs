//! A replica's position, in a few bytes that are stored outside its volume. An older copy of the
//! volume is behind that position, and so can be detected.

use std::{fmt, str::FromStr};

use hanse_core::id::{FederationId, NodeId};

/// A position that was durable on a replica's disk, so the replica must never be behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The federation of the ledger.
    pub federation: FederationId,
    /// The replica's seat.
    pub node: NodeId,
    /// The term of the replica's last vote.
    pub term: u64,
    /// The index of the last entry that the replica applied.
    pub entry: u64,
}

impl Mark {
    /// Whether a replica at this position is an older copy, given that a replica in the same
    /// cluster had reached `was`. A mark of another federation is ignored.
    #[must_use]
    pub fn is_older_than(&self, was: &Self) -> bool {
        let is_behind = self.term < was.term || self.entry < was.entry;
        self.federation == was.federation
            && (self.node < was.node || (self.node == was.node && is_behind))
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            federation,
            node,
            term,
            entry,
        } = self;
        write!(f, "{federation}/{node}/{term}/{entry}")
    }
}

impl FromStr for Mark {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let parts: Vec<&str> = text.split('/').collect();
        let [federation, node, term, entry] = parts[..] else {
            return Err(());
        };
        let number = |text: &str| text.parse().map_err(|_| ());
        Ok(Self {
            federation: federation.parse().map_err(|_| ())?,
            node: NodeId(number(node)?),
            term: number(term)?,
            entry: number(entry)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(federation: u8, node: u64, term: u64, entry: u64) -> Mark {
        Mark {
            federation: FederationId([federation; 16]),
            node: NodeId(node),
            term,
            entry,
        }
    }

    #[test]
    fn a_copy_is_older_if_it_lacks_a_seat_a_vote_or_an_entry() {
        let was = mark(1, 9, 3, 40);
        let older = [mark(1, 9, 3, 39), mark(1, 9, 2, 41), mark(1, 4, 5, 99)];
        assert!(older.iter().all(|it| it.is_older_than(&was)));
        let others = [was, mark(1, 9, 4, 41), mark(1, 77, 1, 1), mark(2, 1, 1, 1)];
        assert!(!others.iter().any(|it| it.is_older_than(&was)));
    }

    #[test]
    fn it_is_read_as_it_was_written() {
        let was = mark(171, 9, 3, 40);
        assert_eq!(was.to_string().parse(), Ok(was));
        for other in [
            "",
            "9/3/40",
            "ab/9/3/40",
            &format!("{was}/1"),
            &format!("{was}x"),
        ] {
            assert_eq!(other.parse::<Mark>(), Err(()), "{other}");
        }
    }
}
