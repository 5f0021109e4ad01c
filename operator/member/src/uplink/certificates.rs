//! The open requests for the certificates of a slice's rows: at most one for each row, and no row waits for another.

use std::{collections::BTreeSet, time::Duration};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use hanse_core::statement::Statement;
use tokio::time::sleep;

use super::{Uncertified, Uplink};

/// The pause after a request that got no certificate, because its caller asks again at once.
const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The statements of one request that most voters have answered.
#[derive(Default)]
pub struct Confirmations {
    pub certified: Vec<Statement>,
    pub refused: Vec<Statement>,
}

pub struct Certificates<'a, Row> {
    uplink: &'a Uplink,
    asked: BTreeSet<Row>,
    requests: FuturesUnordered<BoxFuture<'a, (Row, Confirmations)>>,
}

impl<'a, Row: Ord + Clone + Send + 'a> Certificates<'a, Row> {
    pub fn new(uplink: &'a Uplink) -> Self {
        Self {
            uplink,
            asked: BTreeSet::new(),
            requests: FuturesUnordered::new(),
        }
    }

    /// Asks for the `missing` certificates, unless the row has an open request. The caller checks the row again after each answer.
    pub fn ask(&mut self, row: Row, missing: Vec<Statement>) {
        if !missing.is_empty() && self.asked.insert(row.clone()) {
            let request = certify(self.uplink, missing).map(|answer| (row, answer));
            self.requests.push(request.boxed());
        }
    }

    /// The next answer; `None` without an open request.
    pub async fn answer(&mut self) -> Option<(Row, Confirmations)> {
        let answer = self.requests.next().await?;
        self.asked.remove(&answer.0);
        Some(answer)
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
    if answer.certified.is_empty() {
        sleep(ASK_AGAIN).await;
    }
    answer
}
