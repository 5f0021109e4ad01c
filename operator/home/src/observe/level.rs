//! The level of the federation, which decides the commands and fields that its ledger accepts.

use std::{future::pending, sync::Arc};

use hanse_core::{level::Level, slice::Slice};
use tokio::sync::watch;

/// The level of the federation, as far as this member knows.
pub(super) fn level(slice: Option<&Slice>) -> Level {
    slice.map_or(Level::FIRST, |slice| slice.federation.level)
}

/// Waits until the federation has another level than `told`.
pub(super) async fn changes(slices: &mut watch::Receiver<Option<Arc<Slice>>>, told: Level) {
    let is_other = |slice: &Option<Arc<Slice>>| level(slice.as_deref()) != told;
    if slices.wait_for(is_other).await.is_err() {
        pending::<()>().await;
    }
}
