//! `spec.data`: the rules by which the standbys of a `Single` workload copy its data.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

use super::{Failover, FencedBy, GroupKind, Manifest, Mode, SpecError, WorkloadSpec, is_default};
use crate::id::{Epoch, MemberName};

const DEFAULT_INTERVAL: Duration = Duration::from_mins(1);

/// The value of `interval` with which the cost of a copy sets the time between two copies.
const AUTOMATIC: &str = "Auto";

/// The bounds of that time. The mover has the same bounds.
const SHORTEST_AUTOMATIC: Duration = Duration::from_secs(5);
const LONGEST_AUTOMATIC: Duration = Duration::from_mins(10);

/// The default `maxLoss` of a stream, and the part of the default for volumes that is not
/// intervals.
const DEFAULT_MAX_LOSS: Duration = Duration::from_secs(30);

/// A copy ages by this much while the loss of its primary is being noticed.
const DETECTION: Duration = Duration::from_secs(10);

const LONGEST: Duration = Duration::from_hours(24 * 7);

/// The most entries of `resync`; the CRD states the same bound.
const MAX_RESYNCS: usize = 32;

/// The bounds of `keep.last`, `keep.hourly` and `keep.daily`; the CRD states the same bounds.
const MAX_KEPT: Retention = Retention {
    last: 16,
    hourly: 48,
    daily: 31,
};

/// How data is copied. Its JSON is the JSON that users write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataRules {
    /// The mechanism.
    pub driver: DataDriver,
    /// The time between two copies of volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<String>,
    /// The largest lag at which a copy is promoted without a user's consent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_loss: Option<String>,
    /// The epoch of a lost primary whose unreplicated writes the user gives up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accept_loss: Option<Epoch>,
    /// The copies to delete and make again, each with its epoch.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resync: BTreeMap<MemberName, Epoch>,
    /// When a database acknowledges a commit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub commit: Commit,
    /// Whether a diverged copy follows again without a command. The default depends on `commit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejoin: Option<Rejoin>,
    /// How volumes are read.
    #[serde(default, skip_serializing_if = "is_default")]
    pub consistency: Consistency,
    /// The older copies of volumes that each follower keeps.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep: Retention,
}

/// When a database acknowledges a commit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Commit {
    /// Once the primary has stored it.
    #[default]
    Local,
    /// Once a follower has stored it too.
    Quorum,
}

/// How a diverged copy follows again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Rejoin {
    /// By `kubectl hanse resync`.
    Manual,
    /// By itself, if that destroys no acknowledged write.
    Automatic,
}

/// How volumes are read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Consistency {
    /// File by file, while the application writes.
    #[default]
    Live,
    /// At one moment, for which the fences stop the application's processes.
    Paused,
    /// From a `VolumeSnapshot`.
    Snapshot,
}

/// The numbers of older copies to keep.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Retention {
    /// The copies just before the current copy.
    pub last: u32,
    /// The hours whose last copy is kept.
    pub hourly: u32,
    /// The days whose last copy is kept.
    pub daily: u32,
}

/// A mechanism that copies data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataDriver {
    /// Hanse's mover copies the files of all claims.
    #[default]
    Volumes,
    /// The operator of that name streams the log of `PostgreSQL`.
    CloudNativePG,
}

impl DataRules {
    /// Whether the cost of a copy sets the time between two copies.
    #[doc(hidden)]
    #[must_use]
    pub fn has_automatic_interval(&self) -> bool {
        self.interval.as_deref() == Some(AUTOMATIC)
    }

    /// Replaces an automatic interval by the default, for members that know no such interval.
    #[doc(hidden)]
    pub fn fix_interval(&mut self) {
        if self.has_automatic_interval() {
            let longest = self.longest_age().unwrap_or(DEFAULT_INTERVAL);
            self.interval = Some(format!("{}s", longest.min(DEFAULT_INTERVAL).as_secs()));
        }
    }

    /// The age that a written `maxLoss` allows a copy while its primary runs.
    pub(crate) fn longest_age(&self) -> Option<Duration> {
        parsed(self.max_loss.as_deref()).map(|most| most.saturating_sub(DETECTION))
    }

    /// `maxLoss` for a follower that copies at this automatic `interval`. The default is never
    /// shorter than with the default interval.
    #[doc(hidden)]
    #[must_use]
    pub fn max_loss_at(&self, interval: Duration) -> Duration {
        let interval = interval.min(LONGEST_AUTOMATIC).max(self.interval());
        parsed(self.max_loss.as_deref()).unwrap_or_else(|| DEFAULT_MAX_LOSS + 3 * interval)
    }

    /// The time between two copies; zero for a stream, and the default for an automatic interval.
    #[must_use]
    pub fn interval(&self) -> Duration {
        if !self.copies_volumes() {
            return Duration::ZERO;
        }
        parsed(self.interval.as_deref()).unwrap_or(DEFAULT_INTERVAL)
    }

    /// Whether movers copy the claims. Beside a database, they do so if the rules have an
    /// `interval`.
    #[must_use]
    pub fn copies_volumes(&self) -> bool {
        self.driver == DataDriver::Volumes || self.interval.is_some()
    }

    /// The driver, and then the driver for the claims beside a database.
    pub(crate) fn drivers(&self) -> impl Iterator<Item = DataDriver> {
        let beside = self.has_volumes_beside_database();
        std::iter::once(self.driver).chain(beside.then_some(DataDriver::Volumes))
    }

    pub(crate) fn has_volumes_beside_database(&self) -> bool {
        self.driver != DataDriver::Volumes && self.copies_volumes()
    }

    /// The largest lag at which a copy is promoted without a user's consent.
    #[must_use]
    pub fn max_loss(&self) -> Duration {
        self.max_loss_at(Duration::ZERO)
    }

    /// Gives `failover` the settings without which these rules cannot hold: a follower, and a fence
    /// for a database or a pause.
    pub fn complete(&self, failover: &mut Failover) {
        failover.standby = failover.standby.max(1);
        if self.driver == DataDriver::CloudNativePG || self.consistency == Consistency::Paused {
            failover.fencing = FencedBy::Sidecar;
        }
    }

    /// Whether a commit waits for a follower.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.commit == Commit::Quorum
    }

    /// Whether a diverged copy follows again without a command. With a quorum it has to, because
    /// commits need a follower.
    #[must_use]
    pub fn rejoins(&self) -> bool {
        self.rejoin
            .map_or_else(|| self.has_quorum(), |rejoin| rejoin == Rejoin::Automatic)
    }

    /// Whether a Job saves the files of a diverged database before that database is cloned anew.
    pub(crate) fn saves_databases(&self) -> bool {
        self.driver == DataDriver::CloudNativePG && self.rejoins() && !self.has_quorum()
    }

    /// Whether it has a field that only level 4 knows.
    pub(crate) fn needs_safe_data(&self) -> bool {
        self.has_quorum()
            || self.rejoin.is_some()
            || self.consistency != Consistency::Live
            || !is_default(&self.keep)
    }

    /// The field that its driver does not support, with the values that it does support.
    fn unsupported(&self) -> Option<(&'static str, &'static str)> {
        match self.copies_volumes() {
            true if self.has_quorum() => Some((
                "data.commit",
                "'Local': volumes are copied at an interval, and only a database can wait for a follower",
            )),
            false if self.consistency != Consistency::Live => Some((
                "data.consistency",
                "absent: each copy of this driver is consistent",
            )),
            false if !is_default(&self.keep) => Some((
                "data.keep",
                "absent: use the `backup` of the Cluster for older states of a database",
            )),
            true | false => None,
        }
    }

    /// `has_claims` is false below level 5, where a database has no claims beside it.
    fn check(&self, has_claims: bool) -> Result<(), SpecError> {
        let out_of_range = |field, expected| Err(SpecError::OutOfRange { field, expected });
        for (field, text) in [
            (
                "data.interval",
                self.interval.as_deref().filter(|text| *text != AUTOMATIC),
            ),
            ("data.maxLoss", self.max_loss.as_deref()),
        ] {
            if text.is_some() && parsed(text).is_none() {
                return out_of_range(field, "from 1s to 168h");
            }
        }
        if self.has_volumes_beside_database() && !has_claims {
            return out_of_range("data.interval", "absent: this driver copies continuously");
        }
        if self.has_automatic_interval() && self.consistency == Consistency::Snapshot {
            return out_of_range(
                "data.interval",
                "a duration: providers limit the snapshots of an hour",
            );
        }
        let shortest = if self.has_automatic_interval() {
            SHORTEST_AUTOMATIC
        } else {
            self.interval()
        };
        if self.max_loss() < shortest + DETECTION {
            return out_of_range(
                "data.maxLoss",
                "at least `data.interval` plus 10s, the time to notice a loss",
            );
        }
        if self.resync.len() > MAX_RESYNCS {
            return out_of_range("data.resync", "at most 32 members");
        }
        if let Some((field, expected)) = self.unsupported() {
            return out_of_range(field, expected);
        }
        let Retention {
            last,
            hourly,
            daily,
        } = self.keep;
        if last > MAX_KEPT.last || hourly > MAX_KEPT.hourly || daily > MAX_KEPT.daily {
            return out_of_range("data.keep", "at most 16 `last`, 48 `hourly` and 31 `daily`");
        }
        Ok(())
    }
}

impl GroupKind {
    /// Whether it is the `Cluster` of `CloudNativePG`.
    #[must_use]
    pub fn is_database(&self) -> bool {
        self.is("postgresql.cnpg.io", "Cluster")
    }
}

/// A duration such as `90s`, from one second to a week.
pub(super) fn parsed(text: Option<&str>) -> Option<Duration> {
    let text = text?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return None,
    };
    let duration = Duration::from_secs(u64::from(number.parse::<u32>().ok()?) * seconds);
    (!duration.is_zero() && duration <= LONGEST).then_some(duration)
}

impl WorkloadSpec {
    pub(super) fn check_data(&self) -> Result<(), SpecError> {
        let Some(data) = &self.data else {
            return Ok(());
        };
        data.check(self.is_whole() && self.has_claims())?;
        if self.placement.mode != Mode::Single {
            return Err(SpecError::Data(
                "needs `placement.mode: Single`: data has one writer".to_owned(),
            ));
        }
        if self.failover.standby == 0 {
            return Err(SpecError::Data(
                "needs `failover.standby` of at least 1: the standbys keep the copies".to_owned(),
            ));
        }
        if self.preemptible && !self.is_job() {
            return Err(SpecError::Data(
                "excludes `preemptible`: a primary leaves only with its data".to_owned(),
            ));
        }
        if data.consistency == Consistency::Paused && !self.has_fences() {
            return Err(SpecError::Data(
                "with `consistency: Paused` needs `failover.fencing: Sidecar`: the fence pauses the processes".to_owned(),
            ));
        }
        data.drivers()
            .try_for_each(|driver| (driver.declaration().check)(self))
            .map_err(SpecError::Data)
    }

    /// Gives the claims beside a database the default `interval`.
    pub fn complete_interval(&mut self) {
        let has_claims = self.has_claims();
        if let Some(data) = self.data.as_mut().filter(|data| !data.copies_volumes()) {
            data.interval = has_claims.then(|| format!("{}s", DEFAULT_INTERVAL.as_secs()));
        }
    }

    /// Whether movers copy its claims.
    #[must_use]
    pub fn copies_volumes(&self) -> bool {
        self.data.as_deref().is_some_and(DataRules::copies_volumes)
    }

    /// The `Cluster` that its data driver copies.
    #[must_use]
    pub fn database(&self) -> Option<&Manifest> {
        self.manifests
            .iter()
            .find(|manifest| self.is_driven(manifest))
    }

    /// Whether the fences stop its processes for each copy of its volumes.
    #[must_use]
    pub fn pauses_for_copies(&self) -> bool {
        let consistency = self.data.as_ref().map(|data| data.consistency);
        consistency == Some(Consistency::Paused)
            || self.is_whole() && self.snapshots_several_claims()
    }

    /// Whether the data driver starts and stops this manifest.
    #[must_use]
    pub fn is_driven(&self, manifest: &Manifest) -> bool {
        let driven = self
            .data
            .as_ref()
            .and_then(|it| it.driver.declaration().custom_kind);
        driven.is_some_and(|it| manifest.api_version == it.api_version && manifest.kind == it.kind)
    }
}
