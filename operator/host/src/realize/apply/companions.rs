//! Makes the main workload of a chart wait for its companions.

use std::time::Duration;

use hanse_core::{id::WorkloadKey, slice::PlacementPhase};
use tokio::time::Instant;

use super::Round;

/// How long the main workload waits for a companion. Afterwards it accepts a companion at another
/// revision, so that a half-applied upgrade prevents no failover. A companion that is not ready
/// counts as a refusal then, so that the main workload can move to another host.
const PATIENCE: Duration = Duration::from_secs(30);

impl Round<'_> {
    /// Adds a finding if an awaited companion is not ready. Returns whether the main workload may
    /// proceed.
    pub(super) fn await_companions(&mut self) -> bool {
        let mut lagging = self.lagging_companions();
        if lagging.is_empty() {
            self.record.awaits_since = None;
            return true;
        }
        let is_late = self
            .record
            .awaits_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            > PATIENCE;
        lagging.retain(|companion| {
            !is_late
                || self.host.bundles.reporter.current_phase(companion)
                    != Some(PlacementPhase::Ready)
        });
        let Some(companion) = lagging.first() else {
            return true;
        };
        let words = format!(
            "workload '{}/{}' of its bundle is not ready here",
            companion.namespace, companion.name
        );
        if is_late {
            self.findings
                .refused
                .push(format!("{words}: apply it, or see its status"));
        } else {
            self.findings.waiting = Some(words.into());
        }
        false
    }

    /// The awaited companions that are not ready at this revision.
    fn lagging_companions(&self) -> Vec<WorkloadKey> {
        let Some(bundle) = &self.verified.spec().bundle else {
            return Vec::new();
        };
        let awaited = bundle
            .companions
            .iter()
            .filter(|companion| companion.awaited)
            .map(|companion| companion.workload.key(self.key()));
        awaited
            .filter(|companion| !self.host.bundles.is_ready_at(companion, &bundle.revision))
            .collect()
    }

    /// Describes a workload of the same chart that has yet to roll out this revision.
    pub(super) fn unready_sibling(&self) -> Option<String> {
        let bundle = self.verified.spec().bundle.as_ref()?;
        let main = bundle.main_key(self.key());
        let is_unready =
            main != *self.key() && !self.host.bundles.is_ready_at(&main, &bundle.revision);
        let sibling = if is_unready {
            main
        } else {
            self.host.bundles.outdated_heir(&main, self.key())?
        };
        Some(format!(
            "workload '{}' is ready at revision {}",
            sibling.name, bundle.revision
        ))
    }
}
