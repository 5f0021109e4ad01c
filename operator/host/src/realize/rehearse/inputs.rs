//! The objects of one rehearsal, from the placement that this follower has verified.

use hanse_core::{
    data::{Role, is_mover},
    id::WorkloadKey,
    rehearsal::RehearsalObjects,
    workload::{FenceImage, Manifest, WorkloadSpec},
};
use hanse_operator_member::cluster::{CallError, optional};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, ListParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};

use super::Rehearsals;
use crate::realize::{
    build::verify::verify,
    guests::limits::quota_objects,
    objects::{Actor, Write, id::ObjectId},
};

pub(super) struct RehearsalInputs<'a> {
    pub(super) builder: RehearsalObjects<'a>,
    /// The quotas of the follower's namespace, and the default resources of its containers.
    pub(super) limits: Vec<Value>,
    pub(super) objects: Vec<Value>,
    /// The Deployments of the follower's movers.
    pub(super) movers: Vec<Value>,
    /// The name of the follower's `Cluster`.
    pub(super) database: Option<String>,
    /// The Secret with the password of the movers and of the database's replication.
    pub(super) secret: Option<Value>,
    pub(super) check: Option<Value>,
    /// Why a start of the application proves nothing.
    pub(super) doubt: Option<String>,
}

impl<'a> RehearsalInputs<'a> {
    /// Builds the objects of a rehearsal. `check` is the owner's Job. The error is the cause of a
    /// refusal.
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

        let builder = RehearsalObjects::new(key, operator, verified.consent().namespace.clone());
        let check = check.map(|job| builder.check_job(job)).transpose()?;
        if verified.is_guest() {
            if verified.consent().pod_security.is_none() {
                return Err("the grant names a namespace of the host, whose rules would not hold for a rehearsal: ask for `keepNamespaces` instead".to_owned());
            }
            admit_guest(rehearsals, key, spec, check.as_ref())?;
        }
        let limits = if verified.is_guest() {
            quota_objects(&verified.consent().limits)
        } else {
            admit_check(rehearsals, &builder.production, check.as_ref()).await?;
            let limits = limits_of(rehearsals, &builder.production).await;
            limits.map_err(|error| format!("cannot read the limits of its namespace: {error}"))?
        };
        let added = verified
            .added()
            .iter()
            .map(|manifest| Value::from(manifest.object()));
        let (movers, others): (Vec<_>, Vec<_>) = added.partition(is_mover);
        let own = key.namespace.as_str();
        let doubt = verified.is_harmfully_renamed().then(|| {
            let advice = spec.rename_advice(own, &spec.bound_to_namespace(own));
            format!(
                "the application has started, but this host renames the namespace, and {advice}"
            )
        });
        Ok(Self {
            doubt,
            limits,
            objects: builder.objects(spec)?,
            movers,
            database: spec.database().map(|cluster| cluster.name.clone()),
            secret: others.into_iter().find(|object| object["kind"] == "Secret"),
            check,
            builder,
        })
    }
}

/// Copies of the `LimitRanges` and the `ResourceQuotas` of the namespace `production`.
async fn limits_of(rehearsals: &Rehearsals<'_>, production: &str) -> Result<Vec<Value>, CallError> {
    let mut limits = Vec::new();
    for kind in ["LimitRange", "ResourceQuota"] {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind));
        let api = Api::<DynamicObject>::namespaced_with(
            rehearsals.stores.client.clone(),
            production,
            &resource,
        );
        let listed = optional(api.list(&ListParams::default())).await?;
        limits.extend(
            listed
                .iter()
                .flatten()
                .map(|live| RehearsalObjects::limit_like(kind, &json!(live))),
        );
    }
    Ok(limits)
}

/// Checks the Job `check` against the admission policies of the namespace `production`, by a dry
/// run there. The rehearsal does not get the labels that select these policies, because such a
/// label may also open a network path to production.
async fn admit_check(
    rehearsals: &Rehearsals<'_>,
    production: &str,
    check: Option<&Value>,
) -> Result<(), String> {
    let Some(check) = check else {
        return Ok(());
    };
    let (id, objects) = (
        ObjectId::of_object(production, check),
        rehearsals.stores.objects,
    );
    match objects
        .write(&id, "v1", check, Write::TryCreate, Actor::Operator)
        .await
    {
        // The API server reports a name conflict only after admission has passed.
        Ok(_) | Err(CallError::Conflict) => Ok(()),
        Err(error) => Err(format!(
            "namespace '{production}' would not admit the check Job: {error}"
        )),
    }
}

/// Checks a guest's objects and its `check` against the rules of its grant.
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
