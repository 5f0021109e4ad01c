//! The guards that keep a mistake in the source from the other members. Each stops the captures
//! until a person undoes or confirms it.

use std::collections::BTreeMap;

use hanse_core::{
    fields,
    id::MemberName,
    source::{Capture, Selection},
    watermark::Watermark,
};
use hanse_crds::FederatedWorkload;
use kube::ResourceExt as _;
use serde_json::Value;

use super::{CAPTURE_ANNOTATION, CAPTURED_ANNOTATION, SECRETS_ANNOTATION, hash_of, read::Obstacle};

/// A capture, with the facts that tell whether it is meant.
pub(super) struct Candidate<'a> {
    pub(super) object: &'a FederatedWorkload,
    pub(super) selection: &'a Selection,
    pub(super) capture: &'a Capture,
    pub(super) watermark: &'a Watermark,
    /// The watermark of the last capture.
    pub(super) earlier: Option<&'a Watermark>,
    /// Whether the primary is in another member.
    pub(super) is_held: bool,
    /// The other member that has edited the workload last.
    pub(super) editor: Option<&'a MemberName>,
}

/// The command that makes the missing objects of a source again.
pub(super) fn restore_command(object: &FederatedWorkload) -> String {
    let (name, namespace) = (object.name_any(), object.namespace().unwrap_or_default());
    format!("`kubectl hanse federate {name} -n {namespace} --restore`")
}

/// An object that runs or serves by the manifests `before`, and not by the manifests `after`. In a
/// held source, an administrator sees only denied pods, and may take the application for dead. An
/// upgrade may rename a `ConfigMap`, which has no `spec`.
fn stopped_object(before: &[Value], after: &[Value]) -> Option<String> {
    let is_active = |object: &&Value| object["spec"]["replicas"] != 0 && object["spec"].is_object();
    let title = |object: &Value| {
        Some(format!(
            "{} '{}'",
            object["kind"].as_str()?,
            object["metadata"]["name"].as_str()?
        ))
    };
    let active: Vec<_> = after.iter().filter(is_active).filter_map(title).collect();
    before
        .iter()
        .filter(is_active)
        .filter_map(title)
        .find(|object| !active.contains(object))
}

impl Candidate<'_> {
    /// Fails for a capture that would take something from the other members, or would give them an
    /// older version.
    pub(super) fn check(&self) -> Result<(), Obstacle> {
        let (name, namespace) = (
            self.object.name_any(),
            self.object.namespace().unwrap_or_default(),
        );
        let confirm =
            format!("`kubectl -n {namespace} annotate fwl {name} {CAPTURE_ANNOTATION}=true`");
        let (restore, stored) = (restore_command(self.object), &self.object.spec.manifests);
        let is_same = *stored == self.capture.manifests;
        let cause = if let Some(evidence) = self.step_back(is_same) {
            format!(
                "the source may have been restored from a backup, because {evidence}: return to the captured version with {restore}, or \
                 confirm the source's version with {confirm}"
            )
        } else if let Some(missing) = self.missing_object(is_same) {
            format!(
                "{missing} was deleted in the source, and the other members keep it: get it back with {restore}, or give it up with {confirm}"
            )
        } else if let Some(stopped) =
            stopped_object(stored, &self.capture.manifests).filter(|_| self.is_held)
        {
            format!(
                "{stopped} was deleted or scaled to 0 in the held source, which would stop it in the primary: undo that, or confirm it with {confirm}"
            )
        } else if let Some(editor) = self.editor.filter(|_| !is_same && self.is_unchanged()) {
            format!(
                "{editor} has edited the manifests, and the source still has the version before that edit: make the same change in the \
                 source's objects, or undo the edit with {confirm}"
            )
        } else {
            return Ok(());
        };
        Err(Obstacle::new(&cause))
    }

    /// For a workload with data that was made again from the ledger, and so lacks its record of the
    /// Secrets' UIDs: a record in which each Secret that is newer than the ledger's watermark has
    /// an unknown UID.
    pub(super) fn secrets_recreated_unrecorded(&self) -> Option<BTreeMap<String, String>> {
        let annotations = self.object.annotations();
        let is_unrecorded = [SECRETS_ANNOTATION, CAPTURED_ANNOTATION, CAPTURE_ANNOTATION]
            .iter()
            .all(|name| !annotations.contains_key(*name));
        let earlier = self
            .earlier
            .filter(|_| is_unrecorded && self.object.spec.data.is_some())?;
        let names = self.capture.secret_uids.keys();
        let recreated = names.filter(|name| self.watermark.has_recreated_secret(name, earlier));
        Some(
            recreated
                .map(|name| (name.clone(), String::new()))
                .collect(),
        )
    }

    /// Whether the source has not changed since the last capture.
    fn is_unchanged(&self) -> bool {
        self.object.annotations().get(CAPTURED_ANNOTATION) == Some(&hash_of(self.capture))
    }

    /// An object that is made anew in a running source is as new as the application that works on
    /// the data.
    fn step_back(&self, is_same: bool) -> Option<String> {
        let earlier = self.earlier?;
        self.watermark.step_back(earlier).or_else(|| {
            let recreated = self
                .watermark
                .recreated(earlier)
                .filter(|_| self.is_held && !is_same)?;
            Some(format!("{recreated} was created anew with another version"))
        })
    }

    /// A captured object that is gone while a pod names it, or a Secret that has left its release
    /// while nothing else has changed.
    fn missing_object(&self, is_same: bool) -> Option<String> {
        let spec = &self.object.spec;
        let referenced = serde_json::json!(spec.references);
        let is_captured = |kind: &str, name: &str| {
            let mut references = referenced.as_array().into_iter().flatten();
            references.any(|it| it["kind"] == kind && it["name"] == name)
                || spec
                    .manifests
                    .iter()
                    .any(|it| it["kind"] == kind && fields::name(it) == name)
        };
        let missing = self.selection.missing();
        let named = missing
            .iter()
            .find(|id| is_captured(&id.group_kind.kind, &id.name));
        named.map(ToString::to_string).or_else(|| {
            let vanished = self.watermark.vanished_secret(self.earlier?);
            vanished.filter(|_| is_same).map(str::to_owned)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_held_source_may_change_an_object_and_may_not_stop_it() {
        let web = |replicas: u32| {
            [
                json!({"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": replicas}}),
            ]
        };
        let stopped = Some("Deployment 'web'".to_owned());
        assert_eq!(stopped_object(&web(1), &web(0)), stopped);
        assert_eq!(stopped_object(&web(1), &[]), stopped);
        assert_eq!(stopped_object(&web(1), &web(2)), None);
        assert_eq!(stopped_object(&web(0), &[]), None);
    }
}
