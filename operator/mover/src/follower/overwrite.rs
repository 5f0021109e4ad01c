//! The checks before a follower overwrites its volumes: the offered copy must descend from the data
//! in the volumes.

use std::{fmt, path::Path, time::SystemTime};

use anyhow::{Result, anyhow};

use crate::{
    base::{
        identity::{Content, Position},
        problem::Cause,
    },
    files::volume::{self, Volume},
};

/// The data that a primary offers.
#[derive(Clone, Copy)]
pub(crate) struct Offer<'a> {
    pub position: &'a Position,
    /// Whether the primary sent a position. A primary of a release without markers sends only its
    /// dataset.
    pub has_history: bool,
}

/// Fails unless every volume may be overwritten with `offer`.
pub(crate) fn check(volumes: &Path, offer: Offer<'_>) -> Result<()> {
    for volume in volume::list(volumes)? {
        if let Some(why) = objection(&volume, offer)
            && !volume.is_empty()?
        {
            let name = volume.name.display();
            return Err(anyhow!("claim '{name}' {why}").context(Cause::OtherDataset));
        }
    }
    Ok(())
}

/// The error context for a refusal to overwrite that only the owner can overrule, not an automatic
/// rejoin.
#[derive(Debug)]
pub(crate) struct AwaitsOwner;

impl fmt::Display for AwaitsOwner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("no automatic rejoin")
    }
}

/// Fails unless the volumes hold only writes whose loss a failover has reported: writes to the same
/// dataset before `replaced`.
pub(crate) fn check_rejoin(
    volumes: &Path,
    offer: Offer<'_>,
    replaced: Option<SystemTime>,
) -> Result<()> {
    for volume in volume::list(volumes)? {
        let marker = volume
            .marker
            .as_ref()
            .filter(|marker| marker.position.dataset == offer.position.dataset);
        let why = match (marker.map(|marker| &marker.content), replaced) {
            (None, _) if !volume.is_empty()? => "has files that never were a copy of this data",
            (Some(Content::Ahead), Some(time)) if volume.has_changed_since(time)? => {
                "was written after its successor started"
            }
            _ => continue,
        };
        return Err(anyhow!("claim '{}' {why}", volume.name.display())
            .context(AwaitsOwner)
            .context(Cause::OtherDataset));
    }
    Ok(())
}

fn objection(volume: &Volume, offer: Offer<'_>) -> Option<&'static str> {
    let Some(marker) = &volume.marker else {
        return Some("has files that are no copy");
    };
    if marker.position.dataset != offer.position.dataset {
        Some("has another dataset")
    } else if !offer.has_history {
        None
    } else if marker.content == Content::Ahead {
        Some("has writes of its own")
    } else if !offer.position.continues(&marker.position) {
        Some("has writes that the primary lacks")
    } else {
        None
    }
}

/// Sets the marker to `Ahead` in each volume that an application has modified while no mover ran.
pub(crate) fn mark_used_volumes(volumes: &Path) -> Result<()> {
    for volume in volume::list(volumes)? {
        if let Some(marker) = &volume.marker
            && let Content::Equal(time) = marker.content
            && volume.has_changed_since(time)?
        {
            volume.mark(&marker.with(Content::Ahead))?;
        }
    }
    Ok(())
}
