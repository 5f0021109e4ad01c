//! The open requests for the certificates of a slice's rows: at most one for each row, and no row
//! waits for another.

use std::{collections::BTreeMap, time::Duration};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{AbortHandle, Abortable, BoxFuture, abortable, join_all},
    stream::FuturesUnordered,
};
use hanse_core::statement::Statement;
use tokio::time::sleep;

use super::{Uncertified, Uplink};

/// The pause before a request that only repeats statements: about a heartbeat.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The statements of one request that most voters have answered.
#[derive(Default)]
pub struct Confirmations {
    pub certified: Vec<Statement>,
    pub refused: Vec<Statement>,
}

/// The last request about a row.
struct Asked {
    statements: Vec<Statement>,
    is_retry: bool,
    /// `None` once the request is answered.
    open: Option<AbortHandle>,
}

pub struct Certificates<'a, Row> {
    certify: Box<dyn Fn(Vec<Statement>) -> BoxFuture<'a, Confirmations> + Send + 'a>,
    asked: BTreeMap<Row, Asked>,
    requests: FuturesUnordered<Abortable<BoxFuture<'a, (Row, Confirmations)>>>,
}

impl<'a, Row: Ord + Clone + Send + 'a> Certificates<'a, Row> {
    pub fn new(uplink: &'a Uplink) -> Self {
        Self {
            certify: Box::new(|statements| certify(uplink, statements).boxed()),
            asked: BTreeMap::new(),
            requests: FuturesUnordered::new(),
        }
    }

    /// Asks for the certificates that a row lacks now, in place of an obsolete request. The caller
    /// checks the row again after each answer.
    pub fn ask(&mut self, row: Row, statements: Vec<Statement>) {
        let last = self.asked.get(&row).filter(|_| !statements.is_empty());
        let repeated = last.filter(|last| statements.iter().all(|it| last.statements.contains(it)));
        if repeated.is_some_and(|last| last.open.is_some()) {
            return;
        }
        let is_retry = repeated.is_some();
        if let Some(obsolete) = self.asked.remove(&row).and_then(|last| last.open) {
            obsolete.abort();
        }
        if statements.is_empty() {
            return;
        }
        let (answered, certifying) = (row.clone(), (self.certify)(statements.clone()));
        let request = async move {
            if is_retry {
                sleep(ASK_AGAIN).await;
            }
            (answered, certifying.await)
        };
        let (request, handle) = abortable(request.boxed());
        self.requests.push(request);
        let asked = Asked {
            statements,
            is_retry,
            open: Some(handle),
        };
        self.asked.insert(row, asked);
    }

    /// Whether a row waits for the first answer about its statements.
    pub fn is_new(&self, row: &Row) -> bool {
        self.asked.get(row).is_some_and(|last| !last.is_retry)
    }

    /// The next answer; `None` without an open request.
    pub async fn answer(&mut self) -> Option<(Row, Confirmations)> {
        loop {
            if let Ok(answer) = self.requests.next().await? {
                self.asked.get_mut(&answer.0)?.open = None;
                return Some(answer);
            }
        }
    }
}

async fn certify(uplink: &Uplink, statements: Vec<Statement>) -> Confirmations {
    let requests = statements.clone().into_iter();
    let results = join_all(requests.map(|it| uplink.certify(it))).await;
    let mut answer = Confirmations::default();
    for (statement, result) in statements.into_iter().zip(results) {
        match result {
            Ok(()) => answer.certified.push(statement),
            Err(Uncertified::Refused) => answer.refused.push(statement),
            Err(Uncertified::Unanswered) => {}
        }
    }
    answer
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_retry_waits_and_a_changed_row_does_not_wait_for_that_retry() {
        let about = |owner: &str| {
            vec![Statement::Expelled {
                owner: owner.parse().unwrap(),
            }]
        };
        let refuse = |refused| {
            async {
                Confirmations {
                    certified: Vec::new(),
                    refused,
                }
            }
            .boxed()
        };
        let mut queue = Certificates {
            certify: Box::new(refuse),
            asked: BTreeMap::new(),
            requests: FuturesUnordered::new(),
        };
        for (owners, wait) in [
            (["acme", "acme"], Duration::ZERO),
            (["acme", "acme"], ASK_AGAIN),
            (["acme", "beta"], Duration::ZERO),
        ] {
            let since = Instant::now();
            for owner in owners {
                queue.ask("row", about(owner));
            }
            assert_eq!(queue.is_new(&"row"), wait.is_zero());
            let (_, answer) = queue.answer().await.unwrap();
            assert_eq!((answer.refused, since.elapsed()), (about(owners[1]), wait));
            assert!(queue.answer().await.is_none());
        }
        queue.ask("row", Vec::new());
        assert!(queue.asked.is_empty());
    }
}
