//! The objects of one rehearsal, from the placement that this follower has verified.

use hanse_core::{
    data::{Role, is_mover},
    id::WorkloadKey,
    rehearsal::Scene,
    workload::{FenceImage, Manifest, WorkloadSpec},
};
use serde_json::Value;

use super::Rehearsals;
use crate::realize::{build::verify::verify, guests::limits::quota_objects};

pub(super) struct Cast<'a> {
    pub(super) scene: Scene<'a>,
    /// The quota of a guest's namespace, and the default resources of its containers.
    pub(super) limits: Vec<Value>,
    pub(super) objects: Vec<Value>,
    /// The Deployments of the follower's movers.
    pub(super) movers: Vec<Value>,
    /// The name of the follower's `Cluster`.
    pub(super) database: Option<String>,
    /// The Secret with the password of the movers and of the database's replication.
    pub(super) secret: Option<Value>,
    pub(super) check: Option<Value>,
}

impl<'a> Cast<'a> {
    /// `check` is the owner's Job. The error is the cause of a refusal.
    pub(super) async fn of(
        rehearsals: &Rehearsals<'_>,
        key: &'a WorkloadKey,
        operator: &'a FenceImage,
        check: Option<&str>,
    ) -> Result<Self, String> {
        let slice = rehearsals
            .stores
            .ledger
            .slice()
            .ok_or("its operator is starting")?;
        let placement = slice.placements.get(key);
        let placement = placement.filter(|it| {
            it.role
                .is_none_or(|role| matches!(role, Role::Follower { .. }))
        });
        let placement = placement.ok_or("it is no follower of the workload")?;
        let dereferenced = rehearsals.inputs.dereference(&slice, key, placement).await;
        let dereferenced = dereferenced.ok_or("no leader with a quorum answers it")?;
        let (attributes, here) = (
            dereferenced.attributes.clone(),
            (dereferenced.member, dereferenced.owner),
        );
        let verified = verify(dereferenced).map_err(|refusal| refusal.to_string())?;
        let overridden = verified
            .written()
            .in_member(|label| attributes.label(here, label));
        let overridden = overridden.map_err(|error| error.to_string())?;
        let spec = overridden.as_ref().unwrap_or_else(|| verified.written());

        let scene = Scene::new(key, operator, verified.consent().namespace.clone());
        let check = check.map(|job| scene.check_job(job)).transpose()?;
        if verified.is_guest() {
            if verified.consent().pod_security.is_none() {
                return Err("the grant names a namespace of the host, whose rules would not hold for a rehearsal".to_owned());
            }
            admit_guest(rehearsals, key, spec, check.as_ref())?;
        }
        let added = verified
            .added()
            .iter()
            .map(|manifest| Value::from(manifest.object()));
        let (movers, others): (Vec<_>, Vec<_>) = added.partition(is_mover);
        Ok(Self {
            limits: quota_objects(&verified.consent().limits),
            objects: scene.objects(spec)?,
            movers,
            database: spec.database().map(|cluster| cluster.name.clone()),
            secret: others.into_iter().find(|object| object["kind"] == "Secret"),
            check,
            scene,
        })
    }
}

/// Holds a guest's objects and its `check` to the rules of its grant.
fn admit_guest(
    rehearsals: &Rehearsals<'_>,
    key: &WorkloadKey,
    spec: &WorkloadSpec,
    check: Option<&Value>,
) -> Result<(), String> {
    let hosting = rehearsals
        .stores
        .terms
        .hosting
        .borrow()
        .clone()
        .unwrap_or_default();
    let rules = hosting
        .rules(key, &spec.kinds())
        .ok_or("it no longer grants the workload")?;
    let mut spec = spec.clone();
    let check = check.cloned().map(Manifest::try_from).transpose();
    spec.manifests
        .extend(check.map_err(|error| error.to_string())?);
    spec.check_as_guest().map_err(|error| error.to_string())?;
    let mut manifests = spec.manifests.iter();
    manifests
        .try_for_each(|manifest| rules.check_fields(manifest))
        .map_err(|error| error.to_string())
}
