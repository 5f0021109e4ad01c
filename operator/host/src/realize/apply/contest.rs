//! Exponential backoff for reverting objects that somebody else changes repeatedly. Without the
//! backoff, Hanse and another controller would overwrite each other for ever.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::realize::objects::id::ObjectId;

/// How many times an object is reverted without a wait. A person's experiment changes an object
/// less often than that.
const AT_ONCE: u32 = 5;

/// The longest backoff. After [`AT_ONCE`] reverts, the wait doubles from one second up to this
/// limit.
const LONGEST_WAIT: Duration = Duration::from_mins(5);

/// An object that was left alone for so long is no longer contested. This is longer than
/// [`LONGEST_WAIT`].
const FORGOTTEN_AFTER: Duration = Duration::from_mins(10);

/// The number of reverts of each object.
#[derive(Debug, Default)]
pub(crate) struct RevertBackoffs(Mutex<BTreeMap<ObjectId, Contest>>);

#[derive(Debug, Clone, Copy)]
struct Contest {
    corrections: u32,
    last: Instant,
}

impl RevertBackoffs {
    /// Counts a revert of a drifted object, if the backoff allows it now. The error is the
    /// remaining wait.
    pub(super) fn set_back(&self, id: &ObjectId) -> Result<(), Duration> {
        let now = Instant::now();
        let mut contests = self.0.lock();
        contests.retain(|_, contest| now.duration_since(contest.last) < FORGOTTEN_AFTER);
        let corrections = match contests.get(id) {
            Some(Contest { corrections, last }) => {
                let left = wait(*corrections).saturating_sub(now.duration_since(*last));
                if !left.is_zero() {
                    return Err(left);
                }
                *corrections
            }
            None => 0,
        };
        let contest = Contest {
            corrections: corrections.saturating_add(1),
            last: now,
        };
        contests.insert(id.clone(), contest);
        Ok(())
    }
}

fn wait(corrections: u32) -> Duration {
    let doublings = corrections.checked_sub(AT_ONCE);
    let seconds = doublings.map_or(0, |doublings| {
        1_u64.checked_shl(doublings).unwrap_or(u64::MAX)
    });
    Duration::from_secs(seconds).min(LONGEST_WAIT)
}

/// The manager that changed an object last, other than its status.
pub(super) fn changed_by(object: &Value) -> Option<&str> {
    let managers = object.pointer("/metadata/managedFields")?.as_array()?;
    let changes = managers
        .iter()
        .filter(|entry| entry.get("subresource").is_none());
    let last = changes.max_by_key(|entry| entry["time"].as_str().unwrap_or_default());
    last?["manager"].as_str()
}

/// The message about an object that waits to be reverted.
pub(super) fn words(id: &ObjectId, changed_by: Option<&str>) -> String {
    let by = changed_by.map_or_else(|| "somebody".to_owned(), |by| format!("'{by}'"));
    format!("{id} is repeatedly changed by {by}, and reverted with backoff")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn what_is_changed_again_and_again_is_set_back_less_and_less_often() {
        let (contests, id) = (RevertBackoffs::default(), object("web"));
        let mut waits = Vec::new();
        for _ in 0..18 {
            let wait = contests.set_back(&id).err().unwrap_or_default();
            waits.push(wait.as_secs());
            tokio::time::advance(wait).await;
        }
        let expected = [0, 0, 0, 0, 0, 1, 0, 2, 0, 4, 0, 8, 0, 16, 0, 32, 0, 64];
        assert_eq!(waits, expected);
        assert_eq!(contests.set_back(&object("other")), Ok(()));
        tokio::time::advance(FORGOTTEN_AFTER).await;
        assert_eq!(contests.set_back(&id), Ok(()));
        assert_eq!(contests.set_back(&id), Ok(()));
        assert_eq!(wait(u32::MAX), LONGEST_WAIT);
    }

    fn object(name: &str) -> ObjectId {
        ObjectId {
            group: "apps".to_owned(),
            kind: "Deployment".to_owned(),
            namespace: "shop".to_owned(),
            name: name.to_owned(),
        }
    }

    #[test]
    fn who_changed_it_last_is_named() {
        let entry =
            |manager: &str, time: &str| serde_json::json!({"manager": manager, "time": time});
        let mut entries = vec![
            entry("hanse", "2026-01-02"),
            entry("argocd-controller", "2026-01-02"),
            entry("kubectl", "2026-01-01"),
        ];
        let changed_by = |entries: &[Value]| {
            let live = serde_json::json!({"metadata": {"managedFields": entries}});
            changed_by(&live).map(str::to_owned)
        };
        // Times are in whole seconds. Hanse looks at an object after somebody else has changed it,
        // so on a tie the other manager's change is the newer one.
        assert_eq!(changed_by(&entries).as_deref(), Some("argocd-controller"));
        entries.push(entry("hanse", "2026-01-03"));
        assert_eq!(changed_by(&entries).as_deref(), Some("hanse"));
        assert_eq!(changed_by(&[]), None);
    }
}
