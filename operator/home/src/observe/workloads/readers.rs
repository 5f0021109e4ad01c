//! Shares the keys of this owner's Secrets with members that become eligible, and notes the readers
//! of each workload.
//!
//! Every cluster of the owner does this, so a late member gets its key while the home is down.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{
    id::{Digest, WorkloadKey},
    slice::Slice,
    state::{CircleRef, Readers},
};
use hanse_operator_member::{
    seal::{Circles, SealError},
    uplink::Uplink,
};
use tokio::time::sleep;
use tracing::warn;

use super::sealing::circle_of;
use crate::observe::problems::Notes;

/// The pause after a pass in which the voters did not answer.
const AFTER_SILENCE: Duration = Duration::from_millis(500);

/// The pause after the ledger refused a key.
const AFTER_REFUSAL: Duration = Duration::from_secs(30);

/// The readers of one circle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CircleReaders {
    #[doc(hidden)]
    pub circle: Digest,
    pub(crate) readers: Arc<Readers>,
}

/// Follows the slices. Ends with the uplink.
pub(in crate::observe) async fn keep(
    uplink: &Uplink,
    circles: &Circles,
    notes: &Notes<WorkloadKey, CircleReaders>,
) {
    let mut slices = uplink.slice();
    let mut done: Option<Arc<Slice>> = None;
    let mut known = BTreeMap::new();
    loop {
        let Some(slice) = slices
            .wait_for(|newest| newest.as_ref().map(Arc::as_ptr) != done.as_ref().map(Arc::as_ptr))
            .await
            .ok()
            .and_then(|newest| newest.clone())
        else {
            return;
        };
        let mut due: Vec<_> = done
            .iter()
            .flat_map(|done| slice.changed_workloads(done))
            .cloned()
            .collect();
        if done
            .as_ref()
            .is_none_or(|done| done.federation.readers_changed != slice.federation.readers_changed)
        {
            known.clear();
            due.extend(
                slice
                    .workloads
                    .iter()
                    .filter(|(_, row)| row.spec.sealed.is_some())
                    .map(|(key, _)| key.clone()),
            );
        }
        let mut pause = None;
        for key in due {
            let Some(circle) = slice
                .workload(&key)
                .and_then(|row| circle_of(&key, &row.spec))
            else {
                notes.set(&key, None);
                continue;
            };
            match readers_of(circles, &circle, &mut known).await {
                Ok(readers) => notes.set(
                    &key,
                    Some(CircleReaders {
                        circle: circle.id,
                        readers,
                    }),
                ),
                Err(SealError::Refused(why)) => {
                    warn!(workload = %key, why, "cannot share the key of a workload's Secrets");
                    pause = Some(AFTER_REFUSAL);
                    break;
                }
                Err(_) => pause = Some(AFTER_SILENCE),
            }
        }
        match pause {
            Some(pause) => sleep(pause).await,
            None => done = Some(slice),
        }
    }
}

async fn readers_of(
    circles: &Circles,
    circle: &CircleRef,
    known: &mut BTreeMap<Digest, Arc<Readers>>,
) -> Result<Arc<Readers>, SealError> {
    if let Some(readers) = known.get(&circle.id) {
        return Ok(readers.clone());
    }
    let readers = Arc::new(circles.complete(circle).await?);
    known.insert(circle.id, readers.clone());
    Ok(readers)
}
