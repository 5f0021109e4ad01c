//! Helm's hooks as waves, steps and occasions.

use hanse_core::workload::{
    Manifest, ON_IMMUTABLE_ANNOTATION, RUN_ON_ANNOTATION, STEP_ANNOTATION, WAVE_ANNOTATION,
};
use serde_json::{Value, json};

use crate::input::{Input, Located};

/// The waves of the hooks before and after the release.
const BEFORE: u8 = 45;
const AFTER: u8 = 90;

const HOOK: &str = "/metadata/annotations/helm.sh~1hook";

/// Annotation on the pods of an upgrade hook. It changes with the chart's output, so that the Job
/// runs again.
const REVISION_ANNOTATION: &str = "hanse.dev/revision";

fn has_event(located: &Located, events: [&str; 2]) -> bool {
    located.text(HOOK).split(',').any(|event| {
        events
            .iter()
            .any(|it| event.trim().eq_ignore_ascii_case(it))
    })
}

fn wave(located: &Located) -> Option<u8> {
    if has_event(located, ["pre-install", "pre-upgrade"]) {
        return Some(BEFORE);
    }
    has_event(located, ["post-install", "post-upgrade"]).then_some(AFTER)
}

/// Why a hook has no place in a workload: it is only for tests, deletion or rollback.
pub(super) fn unused(located: &Located) -> Option<String> {
    let events = located.text(HOOK);
    (!events.is_empty() && wave(located).is_none() && !events.contains("crd-install"))
        .then(|| format!("it is a hook of Helm for '{events}'"))
}

/// Gives each hook a step, in Helm's order: by weight, then by name.
pub(super) fn translate(input: &mut Input, revision: &str) {
    let mut hooks: Vec<_> = input
        .objects
        .iter_mut()
        .filter_map(|it| Some((wave(it)?, it)))
        .collect();
    hooks.sort_by_cached_key(|(wave, hook)| {
        let weight = hook.object["metadata"]["annotations"]["helm.sh/hook-weight"].to_string();
        // A Job may need the account or Secret of the same weight.
        let runs = ["Job", "Pod"].contains(&hook.text("/kind"));
        (
            *wave,
            weight.trim_matches(['"', ' ']).parse::<i64>().unwrap_or(0),
            runs,
            hook.text("/metadata/name").to_owned(),
        )
    });
    for (step, (wave, hook)) in (1..).zip(hooks) {
        let events = hook.text(HOOK).to_owned();
        let added = annotate(hook, wave, step, revision);
        input.notes.push(format!(
            "{hook}: a hook of Helm for '{events}' gets {}",
            added.join(", ")
        ));
    }
}

/// Replaces Helm's annotations with Hanse's, and returns these in words.
fn annotate(hook: &mut Located, wave: u8, step: usize, revision: &str) -> Vec<String> {
    let Ok(manifest) = Manifest::try_from(hook.object.clone()) else {
        return Vec::new();
    };
    // Helm deletes a hook before it makes it again.
    let mut added = vec![(ON_IMMUTABLE_ANNOTATION, "Recreate".to_owned())];
    // A kind of an earlier wave is there in time anyway, and a claim may not be bound before its
    // pod exists.
    let is_early = manifest.group_kind().is_volume()
        || (wave == BEFORE && manifest.group_kind().wave() < BEFORE);
    if !is_early {
        added.extend([
            (WAVE_ANNOTATION, wave.to_string()),
            (STEP_ANNOTATION, step.to_string()),
        ]);
    }
    let on_upgrade = has_event(hook, ["pre-upgrade", "post-upgrade"]);
    if !on_upgrade {
        added.push((RUN_ON_ANNOTATION, "Install".to_owned()));
    } else if manifest.can_complete() && !has_event(hook, ["pre-install", "post-install"]) {
        added.push((RUN_ON_ANNOTATION, "Upgrade".to_owned()));
    }
    let mut words = Vec::new();
    if let Some(annotations) = hook.object["metadata"]["annotations"].as_object_mut() {
        annotations.retain(|name, _| !name.starts_with("helm.sh/hook"));
        for (name, value) in added {
            words.push(format!(
                "`{name}: {}`",
                annotations.entry(name).or_insert(value.into())
            ));
        }
    }
    if on_upgrade
        && manifest.kind == "Job"
        && let Some(annotations) = pod_annotations(&mut hook.object)
    {
        annotations[REVISION_ANNOTATION] = json!(revision);
        words.push(format!("and `{REVISION_ANNOTATION}` on its pods"));
    }
    words
}

/// `None` if the template is malformed.
fn pod_annotations(job: &mut Value) -> Option<&mut Value> {
    ["spec", "template", "metadata", "annotations"]
        .into_iter()
        .try_fold(job, |parent, field| {
            Some(&mut parent[field]).filter(|it| it.is_null() || it.is_object())
        })
}
