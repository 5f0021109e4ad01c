//! Counts the calls that this operator refuses, and logs the first of each caller.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::id::PublicKey;
use hyper::HeaderMap;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, Opts, Registry};
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::warn;

/// A caller is logged again after this time.
const LOGGED_EVERY: Duration = Duration::from_mins(1);

/// The callers that are remembered for it. If more are refused in that time, the others are only
/// counted.
const MAX_CALLERS: usize = 1_000;

/// The codes that say that a call was wrong, and how the metric names them.
const FAULTS: [(Code, &str); 7] = [
    (Code::FailedPrecondition, "FailedPrecondition"),
    (Code::InvalidArgument, "InvalidArgument"),
    (Code::OutOfRange, "OutOfRange"),
    (Code::PermissionDenied, "PermissionDenied"),
    (Code::ResourceExhausted, "ResourceExhausted"),
    (Code::Unauthenticated, "Unauthenticated"),
    (Code::Unimplemented, "Unimplemented"),
];

/// The calls that were refused. Clones count together.
#[derive(Clone)]
pub struct Refusals {
    total: IntCounterVec,
    logged: Arc<Mutex<BTreeMap<PublicKey, Instant>>>,
}

impl Refusals {
    /// Declares their family on `registry`.
    pub fn register(registry: &Registry) -> Result<Self, prometheus::Error> {
        let what = "Calls that this operator refused because of the caller or the request.";
        let total = IntCounterVec::new(Opts::new("hanse_refused_calls_total", what), &["code"])?;
        for (_, name) in FAULTS {
            total.with_label_values(&[name]);
        }
        registry.register(Box::new(total.clone()))?;
        Ok(Self {
            total,
            logged: Arc::default(),
        })
    }

    /// Looks at what `caller` was answered to a call of `method`: at the head, which has the status
    /// of a call that was refused.
    pub(super) fn note(&self, caller: PublicKey, method: &str, answer: &HeaderMap) {
        let Some(status) = Status::from_header_map(answer) else {
            return;
        };
        let Some(code) = fault_of_the_caller(status.code()) else {
            return;
        };
        self.total.with_label_values(&[code]).inc();
        if self.is_to_be_logged(caller) {
            let (key, reason) = (caller.short(), status.message());
            warn!(%key, method, code, reason, "refused a call; suppressing this log line for the caller for a minute");
        }
    }

    fn is_to_be_logged(&self, caller: PublicKey) -> bool {
        let (now, mut logged) = (Instant::now(), self.logged.lock());
        if logged.len() >= MAX_CALLERS {
            logged.retain(|_, at| now - *at < LOGGED_EVERY);
        }
        let is_due = match logged.get(&caller) {
            Some(at) => now - *at >= LOGGED_EVERY,
            None => logged.len() < MAX_CALLERS,
        };
        if is_due {
            logged.insert(caller, now);
        }
        is_due
    }
}

/// The name of a code that says that the call was wrong; `None` for those that say that it may be
/// repeated.
fn fault_of_the_caller(code: Code) -> Option<&'static str> {
    let found = FAULTS.iter().find(|(fault, _)| *fault == code);
    found.map(|(_, name)| *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusals() -> Refusals {
        Refusals::register(&Registry::new()).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn each_refusal_is_counted_and_one_of_a_caller_and_minute_is_logged() {
        let refusals = refusals();
        let caller = PublicKey([1; 32]);
        let denied = Status::permission_denied("no").into_http::<()>();
        for _ in 0..3 {
            refusals.note(caller, "/hanse/Vote", denied.headers());
        }
        let count = |code: &str| refusals.total.with_label_values(&[code]).get();
        assert_eq!(count("PermissionDenied"), 3);
        assert!(!refusals.is_to_be_logged(caller));
        assert!(refusals.is_to_be_logged(PublicKey([2; 32])));
        tokio::time::advance(LOGGED_EVERY).await;
        assert!(refusals.is_to_be_logged(caller));
    }

    #[test]
    fn what_may_be_repeated_is_no_refusal() {
        let refusals = refusals();
        let later = Status::unavailable("no leader").into_http::<()>();
        refusals.note(PublicKey([1; 32]), "/hanse/Vote", later.headers());
        refusals.note(PublicKey([1; 32]), "/hanse/Vote", &HeaderMap::new());
        assert!(refusals.logged.lock().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn as_many_callers_as_there_may_be_are_remembered_for_a_minute() {
        let refusals = refusals();
        let caller = |number: usize| {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&number.to_be_bytes());
            PublicKey(key)
        };
        assert!((0..MAX_CALLERS).all(|number| refusals.is_to_be_logged(caller(number))));
        assert!(!refusals.is_to_be_logged(caller(MAX_CALLERS)));
        tokio::time::advance(LOGGED_EVERY).await;
        assert!(refusals.is_to_be_logged(caller(MAX_CALLERS)));
        assert_eq!(refusals.logged.lock().len(), 1);
    }
}
