//! A workload's objects as the tool of its source would deploy them. A take-over and a restore both
//! apply them in that tool's name.

use hanse_core::{
    fields,
    source::SHARED_ANNOTATION,
    watermark::Watermark,
    workload::{Manifest, Source},
};
use hanse_crds::names;
use hanse_operator_member::cluster::CallError;
use kube::{ResourceExt as _, api::PatchParams};
use serde_json::{Value, json};

use super::Sources;
use crate::realize::{
    build::Built,
    objects::{Actor, Write, id::ObjectId},
};

/// The fields in which this cluster has its own names for classes.
const LOCAL_FIELDS: [&str; 3] = [
    "ingressClassName",
    "storageClassName",
    "volumeClaimTemplates",
];

/// An object as the source's tool would have deployed it.
pub(super) struct Deployed {
    pub(super) id: ObjectId,
    pub(super) version: String,
    pub(super) object: Value,
    /// Whether the application only refers to the object, and does not deploy it.
    pub(super) is_shared: bool,
    /// For a Secret that a controller makes: the object that owns it, with that object's
    /// `apiVersion`.
    pub(super) maker: Option<(ObjectId, String)>,
}

pub(super) fn version_of(manifest: &Manifest) -> String {
    manifest
        .api_version
        .rsplit('/')
        .next()
        .unwrap_or_default()
        .to_owned()
}

impl Sources<'_> {
    /// The workload's objects with this cluster's overrides and class names, and without Hanse's
    /// additions.
    pub(super) fn as_deployed(&self, built: &Built<'_>) -> Option<Vec<Deployed>> {
        let (verified, cluster) = (&built.verified, self.stores.cluster);
        let (key, written, namespace) = (
            verified.key(),
            verified.written(),
            &verified.consent().namespace,
        );
        let source = written.source.as_deref()?;
        let attributes = self.stores.terms.attributes.borrow().clone()?;
        let overridden = written
            .in_member(|label| attributes.label((&cluster.member, &cluster.owner), label))
            .ok()?;
        let mut objects = Vec::new();
        for manifest in &overridden.as_ref().unwrap_or(written).manifests {
            let id = ObjectId::of(manifest, namespace);
            let maker = written
                .maker_of_secret(&manifest.name)
                .filter(|_| id.is("", "Secret"));
            let mut object = Value::from(manifest.object());
            let is_shared = !object["metadata"]["annotations"][SHARED_ANNOTATION].is_null();
            // The tool has not made the Secret of a controller either.
            if maker.is_some() {
                object["metadata"]["annotations"][SHARED_ANNOTATION] = json!(names::TRUE);
            }
            let mut object = source.deployed(object, namespace);
            let local = built
                .objects
                .iter()
                .find(|local| local.id == id)
                .map_or(&Value::Null, |local| &local.object);
            for field in LOCAL_FIELDS
                .into_iter()
                .filter(|field| !local["spec"][field].is_null())
            {
                object["spec"][field] = local["spec"][field].clone();
            }
            if let Some(templates) = object
                .pointer_mut("/spec/volumeClaimTemplates")
                .and_then(Value::as_array_mut)
            {
                templates.retain(|template| {
                    !hanse_core::data::is_added_by_driver(fields::name(template), key)
                });
            }
            objects.push(Deployed {
                id,
                version: version_of(manifest),
                object,
                is_shared,
                maker: maker
                    .map(|maker| (ObjectId::of(maker, namespace), maker.api_version.clone())),
            });
        }
        Some(objects)
    }

    /// Applies an object with the source's tool as the field manager.
    pub(super) async fn deploy(
        &self,
        source: &Source,
        deployed: &Deployed,
    ) -> Result<(), CallError> {
        let Deployed {
            id,
            version,
            object,
            ..
        } = deployed;
        let tool = if source.helm_release.is_some() {
            "helm"
        } else {
            "kubectl"
        };
        let (how, actor) = (
            PatchParams::apply(tool).force(),
            Actor::of(self.stores.cluster),
        );
        let written = self
            .stores
            .objects
            .write(id, version, object, Write::Apply(&how), actor)
            .await;
        match written {
            // The API server quotes the values that it refuses.
            Err(CallError::Refused { code, .. }) if id.is("", "Secret") => {
                Err(CallError::Refused {
                    code,
                    message: format!("the API server refuses {id}"),
                })
            }
            written => written.map(drop),
        }
    }

    /// The age of the deployed objects, by which the next capture or restore recognizes an object
    /// that has replaced them.
    pub(super) async fn watermark_of(
        &self,
        source: &Source,
        objects: &[Deployed],
    ) -> Result<Box<Watermark>, CallError> {
        let mut live = Vec::new();
        for Deployed { id, version, .. } in objects {
            let found = self.stores.objects.get(id, version).await?;
            live.extend(found.map(|found| json!({"kind": id.kind, "metadata": found.metadata})));
        }
        Ok(Box::new(Watermark::new(source, None, &live)))
    }

    /// Makes a custom object the owner of its Secret, because its controller may refuse any other
    /// Secret of that name.
    pub(super) async fn give_to_maker(&self, secret: &Deployed) -> Result<(), CallError> {
        let Some((maker, api_version)) = &secret.maker else {
            return Ok(());
        };
        let (objects, version) = (
            self.stores.objects,
            api_version.rsplit('/').next().unwrap_or_default(),
        );
        let Some(found) = objects.get(maker, version).await? else {
            return Ok(());
        };
        let owner = json!({"apiVersion": api_version, "kind": maker.kind, "name": maker.name, "uid": found.uid(), "controller": true});
        let patch = json!({"metadata": {"ownerReferences": [owner]}});
        objects.merge(&secret.id, &secret.version, &patch).await
    }
}
