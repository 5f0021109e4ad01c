//! How far a replica was, in a few bytes that are kept elsewhere than on its volume: an older copy of the volume does not have as much.

use std::{fmt, str::FromStr};

use hanse_core::id::{FederationId, NodeId};

/// A position that the same replica never goes back from: what it says was on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// Whose ledger.
    pub federation: FederationId,
    /// Its seat.
    pub node: NodeId,
    /// The term of its last vote.
    pub term: u64,
    /// The last entry that it applied.
    pub entry: u64,
}

impl Mark {
    /// Whether a replica that is here is an older copy, if one in the same cluster `was` there. One of another federation says nothing.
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
