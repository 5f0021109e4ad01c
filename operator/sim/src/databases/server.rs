//! One simulated server of `PostgreSQL`.

use crate::seeded::Seeded;

/// The time in which a primary still counts a follower as connected.
const CONNECTED_FOR_MS: u64 = 1_000;

/// One record of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Write {
    pub timeline: u64,
    pub at_ms: u64,
}

/// The part of a `Cluster` that a server obeys.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting")]
pub(super) struct Settings {
    pub is_replica: bool,
    /// Whether its member knows that it was replaced.
    pub is_stopped: bool,
    pub starts_empty: bool,
    /// The member to which its gateway leads it.
    pub source: Option<String>,
    pub needs_primary: bool,
    pub sealed: Option<String>,
    pub name: String,
    pub standbys: Vec<String>,
}

pub(super) struct Server {
    pub settings: Settings,
    pub is_up: bool,
    /// Empty before its first copy.
    pub log: Vec<Write>,
    /// The length of the log at its promotion, while it is a primary.
    promoted_at: Option<usize>,
    is_streaming: bool,
    /// When it last had the whole log of its source.
    current_ms: Option<u64>,
    /// When a synchronous follower was last connected to it.
    followed_ms: u64,
}

impl Server {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            is_up: false,
            log: Vec::new(),
            promoted_at: None,
            is_streaming: false,
            current_ms: None,
            followed_ms: 0,
        }
    }

    pub(super) fn runs(&self) -> bool {
        self.is_up && !self.settings.is_stopped && !self.log.is_empty()
    }

    fn timeline(&self) -> u64 {
        self.log.last().map_or(0, |write| write.timeline)
    }

    /// Becomes a primary or a replica, and writes if it is a primary. Returns whether it was
    /// promoted.
    pub(super) fn take_role(&mut self, now_ms: u64) -> bool {
        let has_data = !self.log.is_empty() || self.settings.starts_empty;
        if !self.is_up || self.settings.is_stopped || !has_data {
            return false;
        }
        if self.settings.is_replica {
            self.promoted_at = None;
            return false;
        }
        let is_promoted = self.promoted_at.is_none();
        self.promoted_at.get_or_insert(self.log.len());
        self.log.push(Write {
            timeline: self.timeline() + u64::from(is_promoted),
            at_ms: now_ms,
        });
        is_promoted
    }

    /// Streams from `source`, at a random pace. Returns the last write that this acknowledges, with
    /// its index.
    pub(super) fn replicate(
        &mut self,
        source: Option<&mut Self>,
        random: &Seeded,
        now_ms: u64,
    ) -> Option<(usize, Write)> {
        self.is_streaming = false;
        let may_stream = self.is_up && self.settings.is_replica && self.settings.sealed.is_none();
        let source = source.filter(|source| may_stream && source.runs())?;
        let is_primary = source.promoted_at.is_some();
        let is_prefix = source
            .log
            .get(..self.log.len())
            .is_some_and(|log| log.last() == self.log.last());
        if !is_prefix || self.settings.needs_primary && !is_primary {
            return None;
        }
        self.is_streaming = true;
        if random.chance(40) {
            self.log.extend_from_slice(&source.log[self.log.len()..]);
            self.current_ms = Some(now_ms);
        }
        if !is_primary || !source.settings.standbys.contains(&self.settings.name) {
            return None;
        }
        source.followed_ms = now_ms;
        self.log.iter().copied().enumerate().next_back()
    }

    pub(super) fn metrics(&self, now_ms: u64) -> String {
        let is_primary = self.promoted_at.is_some();
        let set = self
            .settings
            .standbys
            .first()
            .and_then(|name| name.strip_prefix("hanse_set_"));
        let age = self
            .current_ms
            .map(|then| ((now_ms - then) / 1_000).to_string());
        let flag = |holds: bool| Some(u8::from(holds).to_string());
        let gauges = [
            ("writable", flag(is_primary)),
            (
                "position",
                Some(self.promoted_at.unwrap_or(self.log.len()).to_string()),
            ),
            ("flushed", Some(self.log.len().to_string())),
            ("timeline", Some(self.timeline().to_string())),
            ("connected", flag(self.is_streaming)),
            ("age", age),
            ("synchronous_set", set.map(str::to_owned)),
            (
                "commits_wait",
                flag(is_primary && self.followed_ms + CONNECTED_FOR_MS < now_ms),
            ),
            (
                "sealed",
                self.settings
                    .sealed
                    .clone()
                    .filter(|_| !is_primary && !self.is_streaming),
            ),
        ];
        let known = gauges
            .into_iter()
            .filter_map(|(name, value)| Some(format!("cnpg_hanse_{name} {}\n", value?)));
        known.collect()
    }
}
