//! Hooks: objects that are applied one after the other within a wave, or only on installation or
//! only on an upgrade.

use crate::workload::{Manifest, SpecError, WorkloadSpec};

/// The annotation of a manifest with its position within its wave.
pub const STEP_ANNOTATION: &str = "hanse.dev/step";

/// The annotation of a manifest that limits it to the installation or to upgrades.
pub const RUN_ON_ANNOTATION: &str = "hanse.dev/run-on";

/// When an object is applied. A stage begins when the awaited objects of all earlier stages are
/// ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stage {
    /// The wave.
    pub wave: u8,
    /// The step within the wave; 0 without the annotation.
    pub step: u16,
}

/// The values of [`RUN_ON_ANNOTATION`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunOn {
    /// A task runs until it has succeeded once; any other object keeps its first content.
    Install,
    /// A task does not run before its manifest has changed.
    Upgrade,
}

impl Manifest {
    /// When it is applied.
    #[must_use]
    pub fn stage(&self) -> Stage {
        Stage {
            wave: self.wave(),
            step: self.own_step().ok().flatten().unwrap_or(0),
        }
    }

    /// Whether later stages wait until it has succeeded: a Job with a wave, or a Pod with a step.
    #[must_use]
    pub fn must_succeed(&self) -> bool {
        self.can_complete() && self.is_awaited() && (self.kind != "Pod" || self.stage().step > 0)
    }

    pub(in crate::model::workload) fn is_hook(&self) -> bool {
        self.annotation(STEP_ANNOTATION).is_some() || self.run_on().is_some()
    }

    pub(crate) fn run_on(&self) -> Option<RunOn> {
        self.own_run_on().ok().flatten()
    }

    pub(in crate::model::workload) fn own_run_on(&self) -> Result<Option<RunOn>, SpecError> {
        self.choice(
            RUN_ON_ANNOTATION,
            &[("Install", RunOn::Install), ("Upgrade", RunOn::Upgrade)],
            "'Install' or 'Upgrade'",
        )
    }

    pub(in crate::model::workload) fn own_step(&self) -> Result<Option<u16>, SpecError> {
        let Some(text) = self.annotation(STEP_ANNOTATION) else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| SpecError::Annotation {
            object: self.to_string(),
            annotation: STEP_ANNOTATION,
            expected: "a whole number from 0 to 65535",
            actual: text.to_owned(),
        })
    }
}

impl WorkloadSpec {
    /// Gives objects that are made only on installation their `stored` content. A chart renders a
    /// new random password each time.
    pub fn keep_installed(&mut self, stored: &Self) {
        for manifest in &mut self.manifests {
            if manifest.run_on() == Some(RunOn::Install)
                && !manifest.can_complete()
                && let Some(installed) = stored.manifests.iter().find(|it| it.id() == manifest.id())
            {
                manifest.clone_from(installed);
            }
        }
    }
}
