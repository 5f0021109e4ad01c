//! Waits for a change of any input on which statuses depend.

use futures::{
    FutureExt, Stream, StreamExt,
    stream::{self, BoxStream, SelectAll},
};
use tokio::sync::watch;

/// One change for all that happened since the last one was taken.
#[derive(Default)]
pub(super) struct Changes(SelectAll<BoxStream<'static, ()>>);

impl Changes {
    /// Also those of `source`.
    pub(super) fn of<T: Send + Sync + 'static>(mut self, source: watch::Receiver<T>) -> Self {
        self.0.push(each(source).boxed());
        self
    }

    /// Waits for one. Returns `false` when none can come any more.
    pub(super) async fn next(&mut self) -> bool {
        self.0.next().await.is_some()
    }

    /// Takes those that have happened.
    pub(super) fn take(&mut self) {
        while self.0.next().now_or_never().flatten().is_some() {}
    }
}

fn each<T>(source: watch::Receiver<T>) -> impl Stream<Item = ()> {
    stream::unfold(source, async |mut source| {
        source.changed().await.ok()?;
        Some(((), source))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn many_changes_are_one_until_it_is_taken() {
        let (one, other) = (watch::Sender::new(1), watch::Sender::new("a"));
        let mut changes = Changes::default().of(one.subscribe()).of(other.subscribe());
        assert_eq!(changes.next().now_or_never(), None);
        one.send_replace(2);
        other.send_replace("b");
        one.send_replace(3);
        assert!(changes.next().await);
        changes.take();
        assert_eq!(changes.next().now_or_never(), None);
        other.send_replace("c");
        assert!(changes.next().await);
        drop((one, other));
        assert!(!changes.next().await);
    }
}
