//! The watermark that says how new a source's objects were at a capture. The ledger stores it, so
//! that a source that returns from a backup is recognised as outdated.

use std::collections::BTreeMap;

use cronexpr::jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{model::fields::text, workload::Source};

/// The most objects of a watermark, which is more than fit into the command of a workload.
const MAX_OBJECTS: usize = 2_048;

/// A kind has at most 63 characters, and a name 253.
const MAX_TITLE: usize = 320;

/// The age of one object. Of two marks of one name, the greater is the newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Mark {
    /// Its creation, in seconds since 1970.
    created: i64,
    /// Its generation. A Secret and a `ConfigMap` have none, and count by their resource version.
    counter: u64,
}

impl Mark {
    fn of(object: &Value) -> Self {
        let created = text(object, "/metadata/creationTimestamp").parse::<Timestamp>();
        let version = text(object, "/metadata/resourceVersion").parse().ok();
        let is_setting = object["kind"] == "Secret" || object["kind"] == "ConfigMap";
        let generation = object["metadata"]["generation"].as_u64();
        Self {
            created: created.map_or(0, Timestamp::as_second),
            counter: generation
                .or_else(|| version.filter(|_| is_setting))
                .unwrap_or(0),
        }
    }
}

/// Helm's newest record of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HelmMark {
    /// Its number.
    pub revision: u32,
    /// Its last change, in seconds since 1970. A new install has a low revision and a late time.
    pub written: i64,
}

/// The marks of an application.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// `source.takeovers`, because the marks of one cluster say nothing about another cluster.
    takeovers: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    helm: Option<HelmMark>,
    /// By `KIND 'NAME'`.
    objects: BTreeMap<String, Mark>,
}

fn title(object: &Value) -> String {
    format!(
        "{} '{}'",
        text(object, "/kind"),
        text(object, "/metadata/name")
    )
}

impl Watermark {
    /// The marks of these live objects.
    #[must_use]
    pub fn new(source: &Source, helm: Option<HelmMark>, objects: &[Value]) -> Self {
        let marks = objects
            .iter()
            .map(|object| (title(object), Mark::of(object)));
        Self {
            takeovers: source.takeovers,
            helm,
            objects: marks.take(MAX_OBJECTS).collect(),
        }
    }

    /// The revision of Helm's newest record.
    #[must_use]
    pub fn helm_revision(&self) -> Option<u32> {
        self.helm.map(|record| record.revision)
    }

    pub(crate) fn is_of(&self, source: &Source) -> bool {
        self.takeovers == source.takeovers
    }

    pub(crate) fn check(&self) -> Result<(), &'static str> {
        let is_bounded = self.objects.len() <= MAX_OBJECTS
            && self.objects.keys().all(|title| title.len() <= MAX_TITLE);
        is_bounded.then_some(()).ok_or("the watermark is too large")
    }

    /// Whether Helm has deployed since the `earlier` watermark, by an upgrade, a rollback or a new
    /// install.
    fn is_deployed_since(&self, earlier: &Self) -> bool {
        match (self.helm, earlier.helm) {
            (Some(now), Some(before)) => {
                now.written > before.written || now.revision > before.revision
            }
            (now, before) => now.is_some() && before.is_none(),
        }
    }

    /// The evidence that the source has gone back in time since the `earlier` watermark, in words.
    #[must_use]
    pub fn step_back(&self, earlier: &Self) -> Option<String> {
        if self.is_deployed_since(earlier) {
            return None;
        }
        if let Some((now, before)) = self.helm.zip(earlier.helm)
            && now.revision < before.revision
        {
            return Some(format!(
                "Helm's revision is {} after it was {}",
                now.revision, before.revision
            ));
        }
        let mut marks = self.objects.iter();
        let (title, _) = marks.find(|(title, now)| {
            earlier
                .objects
                .get(*title)
                .is_some_and(|before| *now < before)
        })?;
        Some(format!("{title} is older than at the last capture"))
    }

    /// An object with pods that was created anew without Helm, as a restore by Velero does.
    #[must_use]
    pub fn recreated(&self, earlier: &Self) -> Option<&str> {
        let has_pods = |title: &str| {
            let kind = title.split(' ').next().unwrap_or_default();
            ["DaemonSet", "Deployment", "StatefulSet"].contains(&kind)
        };
        let mut marks = self.objects.iter();
        let (title, _) = marks.find(|(title, now)| {
            let before = earlier.objects.get(*title);
            has_pods(title) && before.is_some_and(|before| before.created != now.created)
        })?;
        (!self.is_deployed_since(earlier)).then_some(title)
    }

    /// A Secret of a Helm release that has gone although Helm has not run.
    #[must_use]
    pub fn vanished_secret<'a>(&self, earlier: &'a Self) -> Option<&'a str> {
        let mut titles = earlier.objects.keys();
        let gone = titles
            .find(|title| title.starts_with("Secret ") && !self.objects.contains_key(*title))?;
        (self.helm.is_some() && self.helm == earlier.helm).then_some(gone)
    }

    /// Whether the Secret of this name was created anew since the `earlier` watermark.
    #[must_use]
    pub fn has_recreated_secret(&self, name: &str, earlier: &Self) -> bool {
        let title = format!("Secret '{name}'");
        let marks = self.objects.get(&title).zip(earlier.objects.get(&title));
        marks.is_some_and(|(now, before)| now.created != before.created)
    }

    /// Whether both are about the same objects and the same revision of Helm, so that only their
    /// counters may differ.
    #[must_use]
    pub fn has_objects_of(&self, other: &Self) -> bool {
        let births = |(title, mark): (&String, &Mark)| (title.clone(), mark.created);
        self.helm == other.helm
            && self
                .objects
                .iter()
                .map(births)
                .eq(other.objects.iter().map(births))
    }

    /// Whether it has a mark for the kind and the name of `object`.
    #[must_use]
    pub fn has(&self, object: &Value) -> bool {
        self.objects.contains_key(&title(object))
    }

    /// Whether a live object has replaced the captured object of its name, or is an earlier state
    /// of that object.
    #[must_use]
    pub fn is_replaced_by(&self, live: &Value) -> bool {
        let now = Mark::of(live);
        let before = self.objects.get(&title(live));
        before.is_some_and(|before| now.created != before.created || now.counter < before.counter)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const MONDAY: &str = "2026-03-02T00:00:00Z";
    const TUESDAY: &str = "2026-03-03T00:00:00Z";

    fn web(created: &str, generation: u64) -> Value {
        json!({"kind": "Deployment", "metadata": {"name": "web", "creationTimestamp": created, "generation": generation}})
    }

    fn login(version: &str) -> Value {
        json!({"kind": "Secret", "metadata": {"name": "login", "creationTimestamp": MONDAY, "resourceVersion": version}})
    }

    fn watermark(helm: Option<(u32, i64)>, objects: &[Value]) -> Watermark {
        let source = serde_json::from_value(json!({"member": "lubeck"})).unwrap();
        let helm = helm.map(|(revision, written)| HelmMark { revision, written });
        Watermark::new(&source, helm, objects)
    }

    #[test]
    fn a_restored_etcd_is_a_step_back_and_a_rollback_or_a_new_install_is_none() {
        let before = watermark(Some((2, 200)), &[web(MONDAY, 2)]);
        let step = |helm, object| watermark(Some(helm), &[object]).step_back(&before);
        assert_eq!(
            step((1, 100), web(MONDAY, 1)).as_deref(),
            Some("Helm's revision is 1 after it was 2")
        );
        assert_eq!(step((3, 300), web(MONDAY, 3)), None);
        assert_eq!(step((1, 300), web(TUESDAY, 1)), None);
    }

    #[test]
    fn without_helm_a_lower_generation_an_earlier_object_or_an_older_secret_is_a_step_back() {
        let before = watermark(None, &[web(TUESDAY, 2), login("70")]);
        let step = |object| watermark(None, &[object]).step_back(&before);
        let older = Some("Deployment 'web' is older than at the last capture".to_owned());
        assert_eq!(step(web(TUESDAY, 1)), older);
        assert_eq!(step(web(MONDAY, 9)), older);
        assert_eq!(step(web(TUESDAY, 2)), None);
        assert_eq!(
            step(login("9")).as_deref(),
            Some("Secret 'login' is older than at the last capture")
        );
    }

    #[test]
    fn an_object_that_is_created_anew_counts_as_restored_unless_helm_has_made_it() {
        let before = watermark(Some((2, 200)), &[web(MONDAY, 2)]);
        let anew = [web(TUESDAY, 1)];
        assert_eq!(
            watermark(Some((2, 200)), &anew).recreated(&before),
            Some("Deployment 'web'")
        );
        assert_eq!(watermark(Some((1, 300)), &anew).recreated(&before), None);
        assert!(before.is_replaced_by(&anew[0]));
        assert!(!before.is_replaced_by(&web(MONDAY, 3)));
    }

    #[test]
    fn a_secret_may_leave_a_release_only_with_a_new_revision() {
        let before = watermark(Some((2, 200)), &[login("70")]);
        assert_eq!(
            watermark(Some((2, 200)), &[]).vanished_secret(&before),
            Some("Secret 'login'")
        );
        assert_eq!(
            watermark(Some((3, 300)), &[]).vanished_secret(&before),
            None
        );
    }
}
