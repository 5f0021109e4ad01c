//! The pure steps of a round: [`verify`] decides whether this host may run a placement, and
//! [`build`] makes its objects for this cluster.
//!
//! [`defaults`] sets the default resources of a guest's containers under a quota, and shuts down
//! the cluster of a finished `RayJob`.

pub(super) mod defaults;
pub(super) mod verify;

use std::collections::{BTreeMap, BTreeSet};

use hanse_core::{
    cause::{Cause, Wait},
    health::{End, RUNS_ELSEWHERE},
    id::Digest,
    isolation::GUEST_LIMITS,
    slice::AssignedPlacement,
    workload::{
        Autoscaler, Manifest, OnImmutable, QUEUE_LABEL, SERVER_ANNOTATIONS, SERVER_SET,
        ScaleTarget, Share, Stage, Stop, rename_subjects,
    },
};
use hanse_crds::names;
use k8s_openapi::ByteString;
use serde_json::{Map, Value, json};

use self::verify::Verified;
use super::objects::{CLAIM_POLICY, Count, id::ObjectId, marks::Marks};

/// A verified placement and its objects.
pub(super) struct Built<'a> {
    pub(super) verified: Verified<'a>,
    /// The objects, in the order in which they are applied: by wave, and within a wave Roles first,
    /// then as the user wrote them.
    pub(super) objects: Vec<BuiltObject>,
    /// The objects that must not exist while nothing of the workload may run here.
    pub(super) absent: Vec<ObjectId>,
    /// The objects that have ended: they are not applied again, and stay if they are still there.
    pub(super) done: BTreeSet<ObjectId>,
    /// The tasks that later stages wait for and this member does not run.
    pub(super) elsewhere: BTreeMap<Stage, Wait>,
    /// Whether the nodes give each pod `SELinux` categories of its own.
    pub(super) separates_pods: bool,
    /// Whether the objects include a Secret with which the nodes pull the operator's image.
    pub(super) has_pull_secret: bool,
    /// The stage after which the pods that wait behind their fences may start.
    pub(super) releases_after: Option<Stage>,
}

impl Built<'_> {
    /// Adds an object of Hanse's own, before the other objects of its stage.
    pub(super) fn add(&mut self, manifest: &Manifest) {
        let added = added_object(&self.verified, manifest);
        let place = self
            .objects
            .partition_point(|other| other.stage < added.stage);
        self.objects.insert(place, added);
    }
}

/// One object as it is to be applied.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct BuiltObject {
    /// The object's id. It has the workload's namespace in this host, even if the kind turns out to
    /// be cluster-scoped.
    pub(super) id: ObjectId,
    /// The object's API version, such as `v1`.
    pub(super) version: String,
    pub(super) stage: Stage,
    /// The hash of the manifest, if the object is a task: it can complete, as a Job does.
    pub(super) task: Option<Digest>,
    /// Whether later waves wait until the object is ready.
    pub(super) awaited: bool,
    /// The policy for an edit of an immutable field.
    pub(super) on_immutable: OnImmutable,
    /// Whether another workload applies the object, so that it only has to exist.
    pub(super) shared: bool,
    /// Whether an autoscaler among the objects decides its replicas once it runs.
    pub(super) autoscaled: bool,
    /// The object's replica count in this host, if it scales.
    pub(super) count: Option<Count>,
    /// How the object is stopped when this member's lease ends; `None` if it may keep running or
    /// runs nothing.
    pub(super) stop: Option<Stop>,
    pub(super) object: Value,
}

/// Builds the objects from the manifests, with this host's namespace, Hanse's marks and the
/// replicas placed here. The objects run no pods if the workload is suspended or this member is a
/// standby.
pub(super) fn build(verified: Verified<'_>) -> Built<'_> {
    let idle = verified.is_idle();
    let (mut objects, mut absent, mut done) = (Vec::new(), Vec::new(), BTreeSet::new());
    let mut elsewhere = BTreeMap::new();
    for (manifest, written) in verified.manifests() {
        let id = ObjectId::of(manifest, &verified.consent().namespace);
        // A guest's namespace is the host's: Hanse makes it, and its labels are the host's terms.
        if verified.is_guest() && is_namespace_of(manifest, &verified) {
            continue;
        }
        let is_awaited = manifest.must_succeed();
        match end(verified.placement(), written) {
            Some(End::Completed) => {
                done.insert(id);
                continue;
            }
            Some(End::Failed { message }) => {
                if is_awaited {
                    let what = format!("{id} to be changed: it {message}");
                    elsewhere.insert(manifest.stage(), what.into());
                }
                done.insert(id);
                continue;
            }
            None => {}
        }
        if !verified.share().runs_task(&manifest.id()) {
            if is_awaited {
                let what = format!("{id} {RUNS_ELSEWHERE}");
                elsewhere.insert(manifest.stage(), Cause::TaskElsewhere.with(what));
            }
            continue;
        }
        // Every specification was checked before it was signed, so its annotations are readable.
        let stop = manifest.stop().ok().flatten();
        // A job that has run here may have failed when it was interrupted, so a standby does not
        // keep it.
        let is_standby_job =
            verified.placement().prepared && manifest.can_complete() && verified.spec().is_job();
        if idle && stop == Some(Stop::Delete) || is_standby_job {
            absent.push(id);
            continue;
        }
        let mut built = built_object(&verified, manifest, id, stop);
        if manifest.can_complete() {
            built.task = Some(written.digest());
            built.object["metadata"]["annotations"][names::MANIFEST_ANNOTATION] = json!(built.task);
        }
        objects.push(built);
    }
    objects.extend(
        verified
            .added()
            .iter()
            .map(|manifest| added_object(&verified, manifest)),
    );
    // The applier can bind only a Role that exists.
    objects.sort_by_key(|built| {
        (
            built.stage,
            !built.id.is("rbac.authorization.k8s.io", "Role"),
        )
    });
    Built {
        verified,
        objects,
        absent,
        done,
        elsewhere,
        separates_pods: false,
        has_pull_secret: false,
        releases_after: None,
    }
}

/// How the task of this manifest has ended, if the ledger knows that it has. Any host may report an
/// end, but only of a task.
fn end(placement: &AssignedPlacement, written: &Manifest) -> Option<End> {
    if !written.can_complete() {
        return None;
    }
    let id = written.id();
    let is_of = |manifest: &Digest| *manifest == written.digest();
    if placement.completed.get(&id).is_some_and(is_of) {
        return Some(End::Completed);
    }
    let failure = placement.failed.get(&id);
    let failure = failure.filter(|failure| is_of(&failure.manifest))?;
    let message = failure.message.clone();
    Some(End::Failed { message })
}

fn is_namespace_of(manifest: &Manifest, verified: &Verified<'_>) -> bool {
    manifest.id().to_string() == format!("Namespace/{}", verified.key().namespace)
}

/// Builds one object. `stop` says how to stop it, and the object is built as stopped while its
/// workload must not run here.
fn built_object(
    verified: &Verified<'_>,
    manifest: &Manifest,
    id: ObjectId,
    stop: Option<Stop>,
) -> BuiltObject {
    let placement = verified.placement();

    let idle = verified.is_idle();
    let mut object = Value::from(manifest.object());
    let count = set_count(&mut object, verified, manifest, idle && stop.is_some());
    if id.is("rbac.authorization.k8s.io", "RoleBinding") {
        rename_subjects(
            &mut object,
            verified.key().namespace.as_str(),
            &id.namespace,
        );
    }
    defaults::add_limits(&mut object, &verified.consent().limits);
    if verified.consent().limits.queue.is_some() && id.group_kind().is_any_job() {
        put_into_guest_queue(&mut object);
    }
    if id.is("ray.io", "RayJob") {
        defaults::end_ray_cluster(&mut object);
    }
    pause_keda(&mut object, verified, manifest);
    mark_restarts(&mut object, verified, manifest);
    set_part(&mut object, verified, manifest);
    if let Some(fence) = verified.fence() {
        let grace = verified.spec().grace_seconds();
        manifest.add_fence_with_grace(&mut object, fence.image, &fence.key, verified.key(), grace);
    }
    verified.leave_users(&mut object);
    if stop == Some(Stop::Suspend) {
        let spec = entry(&mut object, "spec");
        if idle {
            spec.insert("suspend".into(), json!(true));
        } else if verified.stops_with_lease() {
            // Writes `suspend: false` even if the manifest omits it, so that the object resumes
            // after the end of a lease has suspended it.
            spec.entry("suspend").or_insert(json!(false));
        }
    }
    if id.is("", "Secret") {
        encode_string_data(&mut object);
    }
    leave_to_controllers(&mut object);
    if id.is("batch", "Job") || id.is("", "ReplicationController") {
        default_labels(&mut object);
    }
    mark(
        &mut object,
        &id.namespace,
        &Marks::of(verified.key(), placement.epoch),
    );
    // KEDA would start its target again after the end of a lease.
    let stop = if id.group_kind().is_keda_scaler() {
        Some(Stop::Delete)
    } else {
        stop
    };
    let version = manifest.api_version.rsplit('/').next().unwrap_or_default();
    BuiltObject {
        version: version.to_owned(),
        stage: manifest.stage(),
        task: None,
        awaited: manifest.is_awaited(),
        on_immutable: verified.spec().on_immutable_of(manifest),
        shared: false,
        autoscaled: count.is_some()
            && verified.spec().manifests.iter().any(|scaler| {
                verified
                    .spec()
                    .scale_target(scaler)
                    .is_some_and(|target| target == manifest.id())
            }),
        count,
        stop: stop.filter(|stop| verified.stops_with_lease() && *stop != Stop::Nothing),
        object,
        id,
    }
}

/// Replaces the labels of Kueue. A guest chooses neither its queue nor its priority among the
/// host's jobs.
fn put_into_guest_queue(job: &mut Value) {
    let metadata = &mut job["metadata"];
    let labels = entry(metadata, "labels");
    labels.retain(|name, _| !name.starts_with("kueue.x-k8s.io/"));
    labels.insert(QUEUE_LABEL.into(), json!(GUEST_LIMITS));
}

/// Builds an object that Hanse adds, such as a data driver's. The object follows the member's role,
/// not its share or its lease.
fn added_object(verified: &Verified<'_>, manifest: &Manifest) -> BuiltObject {
    let id = ObjectId::of(manifest, &verified.consent().namespace);
    let mut object = Value::from(manifest.object());
    encode_string_data(&mut object);
    verified.leave_users(&mut object);
    let marks = Marks::of(verified.key(), verified.placement().epoch);
    mark(&mut object, &id.namespace, &marks);
    BuiltObject {
        id,
        version: "v1".to_owned(),
        stage: manifest.stage(),
        task: None,
        awaited: manifest.is_awaited() && !verified.placement().prepared,
        on_immutable: OnImmutable::Fail,
        shared: false,
        autoscaled: false,
        count: None,
        stop: None,
        object,
    }
}

/// Writes the replicas of this host into an object that scales.
fn set_count(
    object: &mut Value,
    verified: &Verified<'_>,
    manifest: &Manifest,
    is_stopped: bool,
) -> Option<Count> {
    let (path, target) = (manifest.scale_path()?, ScaleTarget::Object(manifest.id()));
    let replicas = if is_stopped {
        0
    } else {
        verified.share().of(&target)
    };
    let is_partial = replicas == 0 || replicas < verified.spec().counts().of(&target);
    path.set(object, json!(replicas));
    if is_partial && object["spec"][CLAIM_POLICY]["whenScaled"] == "Delete" {
        object["spec"][CLAIM_POLICY]["whenScaled"] = json!("Retain");
    }
    Some(Count {
        path,
        replicas,
        is_partial,
    })
}

/// Annotates a pod template, so that its pods are replaced after a restart by the owner, and after
/// a revision that changed the settings of its pods.
fn mark_restarts(object: &mut Value, verified: &Verified<'_>, manifest: &Manifest) {
    let restarts = verified.placement().restarts.as_ref();
    let restarted = restarts.and_then(|restarts| restarts.all);
    let settings = verified.spec().settings_revision(&manifest.id());
    let marks = [
        (
            names::RESTARTED_ANNOTATION,
            restarted.map(|epoch| epoch.to_string()),
        ),
        (
            names::SETTINGS_ANNOTATION,
            settings.map(|revision| revision.to_string()),
        ),
    ];
    let template = object.pointer_mut("/spec/template/metadata");
    let Some(metadata) = template.filter(|_| manifest.rolls_pods()) else {
        return;
    };
    for (name, value) in marks {
        if let Some(value) = value {
            entry(metadata, "annotations").insert(name.into(), json!(value));
        }
    }
}

/// Removes the fields that only the host's controllers write. If Hanse reverted them, the
/// controllers would write them again, without end.
fn leave_to_controllers(object: &mut Value) {
    if let Some(fields) = object.as_object_mut() {
        fields.remove("status");
        if fields.get("aggregationRule").is_some_and(Value::is_object) {
            fields.remove("rules");
        }
    }
    entry(object, "metadata").retain(|name, _| !SERVER_SET.contains(&name.as_str()));
    let annotations = object.pointer_mut("/metadata/annotations");
    if let Some(annotations) = annotations.and_then(Value::as_object_mut) {
        annotations.retain(|name, _| !SERVER_ANNOTATIONS.contains(&name.as_str()));
    }
}

/// Scales the numbers of an autoscaler or a `PodDisruptionBudget` to the replicas that run here.
fn set_part(object: &mut Value, verified: &Verified<'_>, manifest: &Manifest) {
    let (spec, share) = (verified.spec(), verified.share());
    let autoscalers = spec.autoscalers();
    if let Some(autoscaler) = autoscalers
        .iter()
        .find(|autoscaler| autoscaler.id == manifest.id())
    {
        set_limits(object, share, autoscaler);
        // The share of a source is the count that its autoscaler chose last, so it must not become
        // the minimum.
        if let Some([min, _]) = autoscaler.id.group_kind.limit_fields()
            && spec.source.is_some()
            && object["spec"][min].as_u64() > Some(autoscaler.min.into())
        {
            object["spec"][min] = Value::from(&manifest.object()["spec"][min]);
        }
    }
    if let Some((field, pods)) = spec.disruptions_here(manifest, share) {
        entry(object, "spec").insert(field.into(), json!(pods));
    }
}

/// Sets the minimum and maximum replicas of an autoscaler in this host. The minimum is at least 1,
/// unless its author lets it scale to zero.
fn set_limits(object: &mut Value, share: &Share, autoscaler: &Autoscaler) {
    let least = share
        .of(&ScaleTarget::Object(autoscaler.target.clone()))
        .max(1);
    let most = share
        .of(&ScaleTarget::Limit(autoscaler.id.clone()))
        .max(least);
    let spec = entry(object, "spec");
    let Some([min, max]) = autoscaler.id.group_kind.limit_fields() else {
        return;
    };
    let scales_to_zero = spec.get(min).map_or_else(
        || autoscaler.id.group_kind.is_keda_scaler(),
        |replicas| *replicas == 0,
    );
    if least > 1 || !scales_to_zero {
        spec.insert(min.into(), json!(least));
    }
    spec.insert(max.into(), json!(most));
    if let Some(fallback) = object.pointer_mut("/spec/fallback/replicas")
        && fallback.as_u64() > Some(most.into())
    {
        *fallback = json!(most);
    }
}

/// Pauses a scaler of KEDA whose target must not run here. Unlike an HPA, KEDA scales up from zero.
fn pause_keda(object: &mut Value, verified: &Verified<'_>, manifest: &Manifest) {
    if !manifest.group_kind().is_keda_scaler() {
        return;
    }
    let target = verified
        .spec()
        .scale_target(manifest)
        .map(ScaleTarget::Object);
    let has_none = |share: &Share| target.as_ref().is_some_and(|target| share.of(target) == 0);
    // A manifest may say `replicas: 0` to leave the start to KEDA.
    let is_elsewhere = has_none(verified.share()) && !has_none(&verified.spec().counts());
    let is_scaled_to_zero =
        verified.spec().placement.replicas == Some(0) && verified.share().total() == 0;
    if verified.is_idle() || is_elsewhere || is_scaled_to_zero {
        let annotations = &mut object["metadata"]["annotations"];
        match manifest.kind.as_str() {
            "ScaledJob" => set(annotations, "autoscaling.keda.sh/paused", "true"),
            _ => set(annotations, "autoscaling.keda.sh/paused-replicas", "0"),
        }
    }
}

/// Gives an object without labels the labels of its pods. The API server does so for these kinds,
/// but not once Hanse has added its own labels.
fn default_labels(object: &mut Value) {
    let template = object.pointer("/spec/template/metadata/labels");
    if let Some(labels) = template.filter(|labels| labels.is_object()).cloned() {
        let metadata = entry(object, "metadata");
        let own = metadata.entry("labels").or_insert(Value::Null);
        if own.as_object().is_none_or(Map::is_empty) {
            *own = labels;
        }
    }
}

fn mark(object: &mut Value, namespace: &str, marks: &Marks) {
    let metadata = entry(object, "metadata");
    metadata.insert("namespace".into(), json!(namespace));
    let annotations = metadata.entry("annotations").or_insert_with(|| json!({}));
    for (name, value) in &marks.annotations {
        set(annotations, name, value);
    }
    let labels = metadata.entry("labels").or_insert_with(|| json!({}));
    for (name, value) in &marks.labels {
        set(labels, name, value);
    }
}

/// Moves `stringData` of a Secret into `data`, as the API server does. Under server-side apply a
/// key that was removed from `stringData` would stay in `data`, because nobody owns it there.
fn encode_string_data(object: &mut Value) {
    let Some(Value::Object(plain)) = object
        .as_object_mut()
        .and_then(|fields| fields.remove("stringData"))
    else {
        return;
    };
    let encoded: BTreeMap<String, Value> = plain
        .into_iter()
        .map(|(key, value)| match value.as_str() {
            Some(text) => (key, json!(ByteString(text.as_bytes().to_vec()))),
            // The API server rejects a value that is not a string, and reports why.
            None => (key, value),
        })
        .collect();
    entry(object, "data").extend(encoded);
}

fn entry<'a>(object: &'a mut Value, field: &str) -> &'a mut Map<String, Value> {
    if !object[field].is_object() {
        object[field] = json!({});
    }
    // The lines above make this field an object.
    match &mut object[field] {
        Value::Object(map) => map,
        _ => unreachable!("just made an object"),
    }
}

fn set(map: &mut Value, name: &str, value: &str) {
    if !map.is_object() {
        *map = json!({});
    }
    map[name] = json!(value);
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        command::Failure,
        workload::{Mode, WorkloadSpec},
    };

    use super::*;
    use crate::realize::{build::verify::verify, fixture::Case};

    fn deployment() -> Value {
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": "web", "namespace": "shop", "labels": {"app": "web"},
                "annotations": {"deployment.kubernetes.io/revision": "7"},
            },
            "spec": {"replicas": 3}, "status": {"replicas": 9},
        })
    }

    fn built_for(case: &Case) -> Built<'_> {
        build(verify(case.dereferenced()).unwrap())
    }

    fn built(manifest: Value) -> Value {
        built_for(&Case::of(manifest)).objects.remove(0).object
    }

    fn suspended(manifest: Value) -> Case {
        Case::of(manifest).with_spec(|spec| spec.suspend = true)
    }

    #[test]
    fn a_manifest_gets_this_hosts_namespace_marks_and_replicas_and_nothing_else() {
        assert_eq!(
            built(deployment()),
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment",
                "metadata": {
                    "name": "web", "namespace": "acme--shop",
                    "annotations": {"hanse.dev/epoch": "12", "hanse.dev/workload": "acme/shop/web"},
                    "labels": {
                        "app": "web", "hanse.dev/workload": "47cbdb9d23d8037d", "hanse.dev/owner": "acme",
                        "hanse.dev/workload-namespace": "shop", "hanse.dev/workload-name": "web",
                    },
                },
                "spec": {"replicas": 3},
            })
        );
    }

    #[test]
    fn a_job_without_labels_has_those_of_its_pods_as_without_hanse() {
        let labels = |own: Value| {
            let template = json!({"metadata": {"labels": {"app": "migrate"}}});
            let job = built(json!({
                "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x", "labels": own},
                "spec": {"template": template},
            }));
            let mut labels = job["metadata"]["labels"].clone();
            labels
                .as_object_mut()
                .unwrap()
                .retain(|key, _| !key.starts_with("hanse.dev/"));
            labels
        };
        assert_eq!(labels(Value::Null), json!({"app": "migrate"}));
        assert_eq!(labels(json!({"team": "a"})), json!({"team": "a"}));
    }

    #[test]
    fn a_ray_job_frees_its_gpus_unless_its_author_has_chosen() {
        for (spec, expected) in [
            (json!({}), json!(true)),
            (json!({"shutdownAfterJobFinishes": false}), json!(false)),
            (
                json!({"clusterSelector": {"ray.io/cluster": "shared"}}),
                Value::Null,
            ),
        ] {
            let job = built(
                json!({"apiVersion": "ray.io/v1", "kind": "RayJob", "metadata": {"name": "x"}, "spec": spec}),
            );
            assert_eq!(job["spec"]["shutdownAfterJobFinishes"], expected, "{spec}");
        }
    }

    /// Returns the test case of a standby, which has the objects and no pods.
    fn prepared(manifest: Value) -> Case {
        let mut case = Case::of(manifest);
        case.placement.share = case.placement.share.idle();
        case.placement.prepared = true;
        case
    }

    #[test]
    fn what_is_suspended_or_only_ready_has_its_objects_and_runs_nothing() {
        let manifest = |api_version: &str, kind: &str| json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": "x"}, "spec": {}});
        for case_of in [suspended, prepared] {
            let spec_of =
                |manifest: Value| built_for(&case_of(manifest)).objects[0].object["spec"].clone();
            assert_eq!(spec_of(deployment())["replicas"], json!(0));
            assert_eq!(
                spec_of(manifest("batch/v1", "CronJob")),
                json!({"suspend": true})
            );
            let case = case_of(manifest("v1", "Pod"));
            let stopped = built_for(&case);
            assert_eq!(stopped.objects, []);
            let absent: Vec<_> = stopped.absent.iter().map(ToString::to_string).collect();
            assert_eq!(absent, ["Pod 'x'"]);
        }
    }

    #[test]
    fn only_what_a_single_runs_is_stopped_when_a_lease_ends() {
        let cron_job = || json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "x"}, "spec": {}});
        let single = |manifest: Value| {
            let case = Case::of(manifest).with_spec(|spec| spec.placement.mode = Mode::Single);
            built_for(&case).objects.remove(0)
        };
        let built = single(cron_job());
        assert_eq!(built.stop, Some(Stop::Suspend));
        // Otherwise the CronJob would stay suspended when the lease is held again.
        assert_eq!(built.object["spec"], json!({"suspend": false}));
        let config = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}});
        assert_eq!(single(config).stop, None);
        let divided = Case::of(cron_job());
        let divided = &built_for(&divided).objects[0];
        assert_eq!((divided.stop, &divided.object["spec"]), (None, &json!({})));
    }

    #[test]
    fn what_has_completed_is_not_built_again_unless_its_manifest_changed() {
        let job =
            json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "x"}, "spec": {}});
        let mut case = Case::of(job);
        let (id, digest) = (case.spec.manifests[0].id(), case.spec.manifests[0].digest());
        case.placement.completed = [(id.clone(), digest)].into();
        let built_again = |case: &Case| {
            let built = built_for(case);
            (built.objects.len(), built.done.len())
        };
        assert_eq!(built_again(&case), (0, 1));
        case.placement.completed = [(id, Digest([0; 32]))].into();
        assert_eq!(built_again(&case), (1, 0));
    }

    #[test]
    fn a_job_that_another_member_runs_is_not_built_and_later_waves_wait_for_it_if_told() {
        let job = json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": "migrate", "annotations": {"hanse.dev/wave": "45"}},
        });
        let mut case = Case::of(deployment()).with_spec(|spec| {
            let rules = hanse_core::workload::PlacementRules::new(Mode::Divided);
            let manifests = vec![job.clone(), deployment()];
            *spec = WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap();
        });
        case.grants[0].kinds = case.spec.kinds();
        let built = |case: &Case| {
            let built = built_for(case);
            let ids = built.objects.iter().map(|built| built.id.to_string());
            let elsewhere = built.elsewhere.iter();
            let elsewhere =
                elsewhere.map(|(stage, wait)| format!("{} {}", stage.wave, wait.message));
            (
                ids.collect::<Vec<_>>().join(", "),
                elsewhere.collect::<Vec<_>>().join(", "),
            )
        };
        let (both, one) = ("Job 'migrate', Deployment 'web'", "Deployment 'web'");
        assert_eq!(built(&case), (both.to_owned(), String::new()));
        let (id, digest) = (case.spec.manifests[0].id(), case.spec.manifests[0].digest());
        case.placement.share.set(ScaleTarget::Task(id.clone()), 0);
        assert_eq!(
            built(&case),
            (
                one.to_owned(),
                "45 Job 'migrate' to succeed in the member that runs it".to_owned()
            )
        );
        let failure = Failure {
            manifest: digest,
            message: "failed (DeadlineExceeded)".to_owned(),
        };
        case.placement.failed = [(id.clone(), failure)].into();
        let waits = "45 Job 'migrate' to be changed: it failed (DeadlineExceeded)";
        assert_eq!(built(&case), (one.to_owned(), waits.to_owned()));
        case.placement.completed = [(id, digest)].into();
        assert_eq!(built(&case), (one.to_owned(), String::new()));
    }

    #[test]
    fn a_budget_of_disruptions_is_about_the_replicas_here() {
        let template = json!({"metadata": {"labels": {"app": "web"}}});
        let mut web = deployment();
        web["spec"]["template"] = template;
        let budget = json!({
            "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"},
            "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": "web"}}},
        });
        let mut case = Case::of(deployment()).with_spec(|spec| {
            let rules = hanse_core::workload::PlacementRules::new(Mode::Divided);
            let manifests = vec![web, budget];
            *spec = WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap();
        });
        case.grants[0].kinds = case.spec.kinds();
        let target = ScaleTarget::Object(case.spec.manifests[0].id());
        case.placement.share.set(target, 2);
        assert_eq!(
            built_for(&case).objects[1].object["spec"]["minAvailable"],
            json!(1)
        );
    }

    #[test]
    fn the_keys_of_string_data_become_data_so_that_a_key_taken_away_goes() {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "login"},
            "data": {"user": "YQ==", "port": "MQ=="}, "stringData": {"user": "root"},
        });
        let secret = built(secret);
        assert_eq!(
            (&secret["data"], secret.get("stringData")),
            (&json!({"user": "cm9vdA==", "port": "MQ=="}), None)
        );
    }

    #[test]
    fn objects_are_in_the_order_of_their_waves_and_a_guest_brings_no_namespace() {
        let manifest = |api_version: &str, kind: &str, name: &str| json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}});
        let case = Case::of(deployment()).with_spec(|spec| {
            let manifests = vec![
                deployment(),
                manifest("v1", "Service", "web"),
                manifest("v1", "ConfigMap", "b"),
                manifest("v1", "Secret", "a"),
                manifest("v1", "Namespace", "shop"),
            ];
            let rules = hanse_core::workload::PlacementRules::new(Mode::Divided);
            *spec = WorkloadSpec::new(manifests, rules, &"shop".parse().unwrap()).unwrap();
        });
        let case = Case {
            grants: vec![hanse_core::grant::Grant {
                kinds: case.spec.kinds(),
                ..case.grants[0].clone()
            }],
            ..case
        };
        let built = built_for(&case);
        let order: Vec<_> = built
            .objects
            .iter()
            .map(|built| built.id.to_string())
            .collect();
        assert_eq!(
            order,
            [
                "ConfigMap 'b'",
                "Secret 'a'",
                "Service 'web'",
                "Deployment 'web'"
            ]
        );
    }
}
