//! The proof that a follower needs before it overwrites its volumes: they hold nothing that the copy does not continue.

use std::path::Path;

use anyhow::{Result, anyhow};

use crate::{
    identity::{Content, Position},
    problem::Cause,
    volume::{self, Volume},
};

/// The data that a primary offers.
#[derive(Clone, Copy)]
pub(crate) struct Offer<'a> {
    pub position: &'a Position,
    /// A primary of a release without markers names only its dataset.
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

/// Marks each copy that an application has used while no mover ran.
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
