//! Turns a specification as a user wrote it into the specification of the ledger: references read,
//! earlier revisions added, values sealed.

use std::collections::BTreeSet;

use hanse_core::{
    id::{Digest, MemberName, WorkloadKey},
    rollout::Progress,
    state::CircleRef,
    workload::{Manifest, PlacementRules, Values, WorkloadSpec},
};
use hanse_crds::names;
use hanse_operator_member::{
    cluster::Cluster,
    seal::{Circles, SealError, seal},
    uplink::Uplink,
};

use super::{bundle::main_of, shareable::Shareable};

/// Seals the specifications of this cluster. In each method `stored` is the workload in the ledger,
/// with a verified signature.
pub(in crate::observe) struct Sealing<'a> {
    cluster: &'a Cluster,
    uplink: &'a Uplink,
    pub(in crate::observe) circles: Circles,
    pub(in crate::observe) shareable: Shareable,
}

/// A specification without its values.
struct Draft {
    /// With the stored ciphertext if that still fits.
    spec: WorkloadSpec,
    values: Values,
    /// The stored circle, if its audience still fits.
    circle: Option<CircleRef>,
    /// Whether the stored ciphertext has values that this cluster cannot open.
    lacks_values: bool,
}

impl Draft {
    fn is_sealed(&self) -> bool {
        !self.needs_circle() || self.spec.sealed.is_some()
    }

    /// Followers derive their password from the circle's key, so `data` needs a circle without any
    /// value.
    fn needs_circle(&self) -> bool {
        !self.values.0.is_empty() || self.spec.data.is_some()
    }
}

/// The circle that seals a workload.
pub(super) fn circle_of(key: &WorkloadKey, spec: &WorkloadSpec) -> Option<CircleRef> {
    Some(CircleRef {
        id: spec.sealed.as_ref()?.circle,
        owner: key.owner.clone(),
        audience: spec.audience(&key.namespace),
    })
}

/// A reference as the ledger has it, with its source and values.
fn stored_reference(stored: &WorkloadSpec, reference: &Manifest) -> Option<Manifest> {
    let mut manifests = stored.manifests.iter();
    manifests
        .find(|manifest| manifest.id() == reference.id() && manifest.reference_source().is_some())
        .cloned()
}

impl<'a> Sealing<'a> {
    pub(in crate::observe) fn new(cluster: &'a Cluster, uplink: &'a Uplink) -> Self {
        Self {
            cluster,
            uplink,
            circles: Circles::new(uplink.clone()),
            shareable: Shareable::default(),
        }
    }

    /// The specification to propose for an edit.
    pub(super) async fn for_ledger(
        &self,
        key: &WorkloadKey,
        written: WorkloadSpec,
        stored: Option<&WorkloadSpec>,
    ) -> Result<WorkloadSpec, SealError> {
        let draft = self.draft(key, written, stored).await?;
        self.finish(key, draft).await
    }

    /// `stored` with `rules`, if given, and with the current values of the references that were
    /// read here. With `needs_new_key` the ciphertext is replaced in any case.
    pub(super) async fn renewed(
        &self,
        key: &WorkloadKey,
        stored: &WorkloadSpec,
        rules: Option<PlacementRules>,
        needs_new_key: bool,
    ) -> Result<WorkloadSpec, SealError> {
        let mut spec = stored.clone();
        if let Some(rules) = rules {
            spec.placement = rules;
        }
        self.read_references(key, &mut spec, Some(stored))?;
        // A changed reference would begin the running rollout again, or bring back manifests that
        // were rolled back.
        if let Some(rules) = &stored.rollout
            && let Some(progress) = self.progress(key)
            && progress.stable != stored.revision()
            && (progress.is_under_way() || !stored.differs_only_in_references(progress.stable))
        {
            for (read, kept) in spec.manifests.iter_mut().zip(&stored.manifests) {
                if !rules.immediate.contains(&kept.id()) {
                    read.clone_from(kept);
                }
            }
        }
        let mut draft = self.without_values(key, spec, Some(stored)).await?;
        if needs_new_key {
            if draft.lacks_values {
                return Err(SealError::NoKey);
            }
            draft.spec.sealed = None;
        }
        self.finish(key, draft).await
    }

    /// The members that may read the values of `stored` and may not read the values of `renewed`.
    pub(super) async fn shut_out(
        &self,
        key: &WorkloadKey,
        stored: &WorkloadSpec,
        renewed: &WorkloadSpec,
    ) -> Result<BTreeSet<MemberName>, SealError> {
        let [before, after] = [stored, renewed].map(|spec| spec.audience(&key.namespace));
        if stored.sealed.is_none() || before == after {
            return Ok(BTreeSet::new());
        }
        // A circle that does not exist is missing all members of its audience.
        let id = Digest(self.cluster.entropy.bytes());
        let [before, after] = [before, after].map(|audience| CircleRef {
            id,
            owner: key.owner.clone(),
            audience,
        });
        let allowed = self.circles.readers(&after).await?.missing;
        let former = self.circles.readers(&before).await?.missing.into_keys();
        Ok(former
            .filter(|member| !allowed.contains_key(member))
            .collect())
    }

    /// The specification for a question. A question shares no key, so values for another audience
    /// are withheld.
    pub(in crate::observe) async fn for_question(
        &self,
        key: &WorkloadKey,
        mut written: WorkloadSpec,
        stored: Option<&WorkloadSpec>,
    ) -> Result<WorkloadSpec, SealError> {
        let slice = self.uplink.slice().borrow().clone();
        if let Some(slice) = &slice
            && let Some(main) = main_of(slice, key, &written)
            && let Ok(rules) = written.placement.within(&main.spec.placement)
        {
            written.placement = rules;
        }
        let mut draft = self.draft(key, written, stored).await?;
        if draft.is_sealed() {
            return Ok(draft.spec);
        }
        if let Some(circle) = &draft.circle
            && let Ok(cipher) = self.circles.key(circle.id).await
        {
            let readers = self.circles.readers(circle).await?;
            if !readers.owners.is_empty() && readers.retired.is_empty() {
                draft.spec.sealed = Some(seal(&cipher, key, draft.values)?.into());
                return Ok(draft.spec);
            }
        }
        draft.spec.withhold_values();
        Ok(draft.spec)
    }

    /// Whether `written` is the version `stored`, wherever its references were read. `None` if the
    /// key for its values is not available now.
    pub(super) async fn equals(
        &self,
        key: &WorkloadKey,
        written: &WorkloadSpec,
        stored: &WorkloadSpec,
    ) -> Option<bool> {
        let mut spec = written.clone();
        // The stored version of a companion has the limits that its main workload had at that time.
        if spec.main_workload(key).is_some()
            && let Ok(rules) = spec.placement.within(&stored.placement)
        {
            spec.placement = rules;
        }
        for reference in spec
            .manifests
            .iter_mut()
            .filter(|manifest| manifest.reference_source().is_some())
        {
            match stored_reference(stored, reference) {
                Some(read) => *reference = read,
                None => return Some(false),
            }
        }
        match self.without_values(key, spec, Some(stored)).await {
            Ok(draft) => Some(draft.is_sealed() && draft.spec == *stored),
            Err(SealError::Unanswered) => None,
            Err(_) => Some(false),
        }
    }

    async fn draft(
        &self,
        key: &WorkloadKey,
        mut spec: WorkloadSpec,
        stored: Option<&WorkloadSpec>,
    ) -> Result<Draft, SealError> {
        self.read_references(key, &mut spec, stored)?;
        self.without_values(key, spec, stored).await
    }

    async fn without_values(
        &self,
        key: &WorkloadKey,
        mut spec: WorkloadSpec,
        stored: Option<&WorkloadSpec>,
    ) -> Result<Draft, SealError> {
        let keeps_secrets = spec.rollout.is_some() && stored.is_some_and(WorkloadSpec::has_secrets);
        if !(spec.has_secrets() || keeps_secrets) || !self.uplink.is_strict() {
            self.add_revisions(key, &mut spec, stored, &Values::default())?;
            return Ok(Draft {
                spec,
                values: Values::default(),
                circle: None,
                lacks_values: false,
            });
        }
        let sealed = stored.and_then(|stored| stored.sealed.clone());
        let before = match &sealed {
            Some(sealed) => self.circles.open(key, sealed).await,
            None => Ok(Values::default()),
        };
        if before == Err(SealError::Unanswered) {
            return Err(SealError::Unanswered);
        }
        if before == Err(SealError::NoKey)
            && let Some(stored) = stored.filter(|stored| {
                spec.has_only_placeholders_of(stored)
                    && spec.audience(&key.namespace) == stored.audience(&key.namespace)
            })
        {
            return self.with_stored_ciphertext(key, spec, stored);
        }
        // Without the old key a user can still write all values anew.
        let before = before.unwrap_or_default();
        self.add_revisions(key, &mut spec, stored, &before)?;
        let values = spec
            .take_values(&before)
            .map_err(|error| SealError::Refused(error.to_string()))?;
        let circle = stored
            .and_then(|stored| circle_of(key, stored))
            .filter(|circle| circle.audience == spec.audience(&key.namespace));
        let still_fits = circle.is_some() && values == before;
        let mut draft = Draft {
            spec,
            values,
            circle,
            lacks_values: false,
        };
        draft.spec.sealed = sealed.filter(|_| still_fits && draft.needs_circle());
        Ok(draft)
    }

    /// An edit in a cluster without the key, such as a rescue cluster. A host finds each value by
    /// its placeholder, wherever that stands.
    fn with_stored_ciphertext(
        &self,
        key: &WorkloadKey,
        mut spec: WorkloadSpec,
        stored: &WorkloadSpec,
    ) -> Result<Draft, SealError> {
        let stable = self.progress(key).map(|progress| progress.stable);
        spec.succeed(Some(stored), stable.unwrap_or_else(|| stored.revision()))
            .map_err(|error| SealError::Refused(error.to_string()))?;
        spec.sealed.clone_from(&stored.sealed);
        Ok(Draft {
            lacks_values: spec.clone().put_values(&Values::default()).is_err(),
            spec,
            values: Values::default(),
            circle: circle_of(key, stored),
        })
    }

    /// Numbers the revision of `spec`, and adds the earlier revisions of `stored`, whose sealed
    /// values are `values`.
    fn add_revisions(
        &self,
        key: &WorkloadKey,
        spec: &mut WorkloadSpec,
        stored: Option<&WorkloadSpec>,
        values: &Values,
    ) -> Result<(), SealError> {
        let Some(mut stored) = stored.filter(|_| spec.rollout.is_some()).cloned() else {
            return Ok(());
        };
        spec.revisions = None;
        spec.put_values(values)
            .map_err(|error| SealError::Refused(error.to_string()))?;
        stored.put_values(values).map_err(|_| {
            let message = "`rollout` keeps the stable revision, and this cluster cannot open its Secrets: leave `rollout` out for this edit";
            SealError::Refused(message.to_owned())
        })?;
        let stable = self.progress(key).map(|progress| progress.stable);
        spec.succeed(Some(&stored), stable.unwrap_or_else(|| stored.revision()))
            .map_err(|error| SealError::Refused(error.to_string()))
    }

    fn progress(&self, key: &WorkloadKey) -> Option<Box<Progress>> {
        let slice = self.uplink.slice().borrow().clone()?;
        slice.workload(key)?.rollout.clone()
    }

    async fn finish(&self, key: &WorkloadKey, mut draft: Draft) -> Result<WorkloadSpec, SealError> {
        if !draft.is_sealed() {
            let audience = draft.spec.audience(&key.namespace);
            let stored = draft.circle.map(|circle| circle.id);
            let cipher = self
                .circles
                .key_for(&key.owner, audience, stored, &self.cluster.entropy)
                .await?;
            draft.spec.sealed = Some(seal(&cipher, key, draft.values)?.into());
            draft
                .spec
                .check(&key.namespace)
                .map_err(|error| SealError::Refused(error.to_string()))?;
        }
        Ok(draft.spec)
    }

    /// Whether another living member follows this reference. Two clusters that apply one file would
    /// otherwise take it from each other.
    fn is_read_elsewhere(&self, reference: &Manifest) -> bool {
        let source = reference
            .reference_source()
            .and_then(|source| source.parse::<MemberName>().ok())
            .filter(|source| *source != self.cluster.member);
        let slice = self.uplink.slice().borrow().clone();
        source.zip(slice).is_some_and(|(source, slice)| {
            slice
                .members
                .get(&source)
                .is_some_and(|row| row.lease.is_held())
        })
    }

    /// Fills in the references that are new or were read here. A reference without an object here
    /// keeps its stored values.
    fn read_references(
        &self,
        key: &WorkloadKey,
        spec: &mut WorkloadSpec,
        stored: Option<&WorkloadSpec>,
    ) -> Result<(), SealError> {
        let here = &self.cluster.member;
        // A new source also reads the references that the former source has read.
        let is_source = spec.has_source_in(here);
        for manifest in spec.manifests.iter_mut().filter(|manifest| {
            manifest
                .reference_source()
                .is_some_and(|source| is_source || source.is_empty() || source == here.as_str())
        }) {
            if !self.uplink.is_strict() {
                return Err(SealError::Refused("`references` needs level 3, which the federation gets when all voters are upgraded".into()));
            }
            let kept = || stored_reference(stored?, manifest);
            let Some(read) = kept()
                .filter(|reference| !is_source && self.is_read_elsewhere(reference))
                .or_else(|| self.shareable.read(manifest, key, here))
                .or_else(kept)
            else {
                let namespace = &key.namespace;
                let kind = manifest.kind.to_lowercase();
                return Err(SealError::Refused(format!(
                    "`references` names {manifest}, which does not exist here or is not shareable: kubectl -n {namespace} label {kind} {} {}=true",
                    manifest.name,
                    names::SHAREABLE_LABEL
                )));
            };
            *manifest = read;
        }
        Ok(())
    }
}
