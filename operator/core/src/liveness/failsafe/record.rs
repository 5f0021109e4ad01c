//! The `ConfigMap` in which a successor records its promises to fences. Its API server orders each
//! promise and each start, so that neither needs a running operator on the other side.
//!
//! | key | writer | value |
//! |---|---|---|
//! | `follows_ID` | the operator | the host that this member follows; removed before each start |
//! | `token_ID` | a gateway | a new [`Token`] before each promise |
//! | `runs_ID` | a gateway | a new [`Token`] whenever this member's own fences have got their promises |
//!
//! Letters use the name of the host as their key, and no such name has an underscore.

use std::collections::BTreeMap;

use crate::id::{MemberName, WorkloadKey};

/// The name of the `ConfigMap` in the operator's namespace.
pub const RECORD: &str = "hanse-promises";

const FOLLOWS: &str = "follows_";
const TOKEN: &str = "token_";
const RUNS: &str = "runs_";

/// The end of a token whose workload runs on promises.
const RUNNING: &str = "+";

/// The key of the host that this member follows for `workload`.
#[must_use]
pub fn follows_key(workload: &WorkloadKey) -> String {
    format!("{FOLLOWS}{}", workload.id())
}

/// The key of the last token for `workload`.
#[must_use]
pub fn token_key(workload: &WorkloadKey) -> String {
    format!("{TOKEN}{}", workload.id())
}

/// The key that shows that this member's fences of `workload` run on promises. Its token is no promise,
/// so it delays no start.
#[must_use]
pub fn runs_key(workload: &WorkloadKey) -> String {
    format!("{RUNS}{}", workload.id())
}

/// Whether `key` is a [`follows_key`].
#[must_use]
pub fn is_follows_key(key: &str) -> bool {
    key.starts_with(FOLLOWS)
}

/// The workload's [id](WorkloadKey::id) in a key; `None` for the key of a letter.
#[must_use]
pub fn workload_id(key: &str) -> Option<&str> {
    [FOLLOWS, TOKEN, RUNS]
        .into_iter()
        .find_map(|prefix| key.strip_prefix(prefix))
}

/// A value that differs from each earlier value of its key.
#[derive(Debug, Clone, Copy)]
pub struct Token<'a>(pub &'a str);

impl Token<'_> {
    /// Whether the host's fences had the promises of all successors when the token was written.
    #[must_use]
    pub fn is_running(self) -> bool {
        self.0.ends_with(RUNNING)
    }
}

/// A gateway's question to the record of its own member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Petition {
    /// The gateway of a host asks for a promise.
    Promise {
        /// The member that asks.
        host: MemberName,
        /// Whether that member still has the earlier promises of all successors.
        is_running: bool,
    },
    /// The fence of a database asks whether this member still only follows.
    Following,
    /// The fences of this member's primary have their promises, so its operator need not stop them.
    Running,
}

/// The tokens that one write adds to the record. That write must fail if the record has changed
/// since it was read, and no petition counts as granted before the write has succeeded.
#[derive(Debug, Default)]
pub struct Tokens(pub BTreeMap<String, String>);

impl Tokens {
    /// Returns whether `record` grants the petition, and adds its token. `nonce` is unpredictable.
    pub fn grant(
        &mut self,
        record: &BTreeMap<String, String>,
        workload: &WorkloadKey,
        petition: &Petition,
        nonce: &str,
    ) -> bool {
        let followed = record.get(&follows_key(workload));
        let (key, is_running) = match petition {
            Petition::Following => return followed.is_some(),
            Petition::Running => (runs_key(workload), true),
            Petition::Promise { host, is_running } => {
                if followed.is_none_or(|followed| followed != host.as_str()) {
                    return false;
                }
                (token_key(workload), *is_running)
            }
        };
        let suffix = if is_running { RUNNING } else { "" };
        self.0.insert(key, format!("{nonce}{suffix}"));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_promise_is_only_for_the_followed_host_and_leaves_a_token() {
        let (db, other) = (
            "acme/shop/db".parse().unwrap(),
            "acme/shop/other".parse().unwrap(),
        );
        let record = BTreeMap::from([(follows_key(&db), "a".to_owned())]);
        let ask = |workload, host: &str, is_running| {
            let (mut tokens, host) = (Tokens::default(), host.parse().unwrap());
            let is_granted = tokens.grant(
                &record,
                workload,
                &Petition::Promise { host, is_running },
                "7",
            );
            assert_eq!(is_granted, tokens.0.contains_key(&token_key(workload)));
            tokens
                .0
                .values()
                .next()
                .map(|token| Token(token).is_running())
        };
        assert_eq!(ask(&db, "a", true), Some(true));
        assert_eq!(ask(&db, "a", false), Some(false));
        assert_eq!(ask(&db, "b", true), None);
        assert_eq!(ask(&other, "a", true), None);

        let mut tokens = Tokens::default();
        assert!(tokens.grant(&record, &db, &Petition::Following, "7"));
        assert!(!tokens.grant(&record, &other, &Petition::Following, "7"));
        assert!(
            tokens.0.is_empty(),
            "a following database delays no promotion"
        );
    }
}
