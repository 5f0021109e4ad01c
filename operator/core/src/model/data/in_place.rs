//! The `Cluster` of a source, which another tool deploys.
//!
//! The driver extends lists that have one owner each. As a second field manager, Hanse would make
//! the tool's upgrades fail, or lose its additions to them. So Hanse writes only a request, and a
//! webhook renews the additions in each write of the `Cluster`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    Orders, Site, assigned_users,
    cloudnative_pg::{self, SKIP_ARCHIVING, Setup},
    driver::object_at,
    fit_database_fence,
    plain::database_patch,
    pull_secret,
    routing::{self, CLOSED},
    with_running_database_fence,
};
use crate::{
    id::WorkloadKey,
    limits::NamespaceLimits,
    model::fields::{self, items, text},
    workload::GroupKind,
};

/// Annotation on a `Cluster`: its [`DatabaseSetup`]. Only the webhook writes it.
const SETUP_ANNOTATION: &str = "hanse.dev/database";

/// Annotation in a write of a `Cluster`: its next [`DatabaseSetup`], or `null` for none. The
/// webhook removes it, and the hold's policy denies a write that still has it. So no other write
/// changes the role, which `CloudNativePG` refuses during a demotion.
const REQUEST_ANNOTATION: &str = "hanse.dev/database-request";

/// The request of a former source, which applies the additions itself from then on.
const RELEASE: &str = "release";

/// Annotation on a `Cluster`: the epoch of the last order for which its instances were deleted.
pub const CLONED_ANNOTATION: &str = "hanse.dev/cloned";

/// The annotations about the instances in one cluster.
const LOCAL_ANNOTATIONS: [&str; 3] = [
    CLONED_ANNOTATION,
    "cnpg.io/fencedInstances",
    "cnpg.io/reloadedAt",
];

/// The default of the CRD. A tool that creates the `Cluster` without server-side apply becomes the
/// manager of that default.
const DEFAULT_SMART_SHUTDOWN_SECONDS: u64 = 180;

/// The additions that the `Cluster` of a source is to have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSetup {
    #[serde(flatten)]
    setup: Setup,
    orders: Orders,
    /// Whether a follower still has the barrier of its former role.
    stays_closed: bool,
    /// Whether the cluster's admission gives the fence its user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_assigned_user: bool,
    /// Whether the fence's image needs the pull Secret of the workload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_pull_secret: bool,
}

impl DatabaseSetup {
    /// `rendered` is the `Cluster` as any other host would apply it now.
    #[must_use]
    pub fn new(site: &Site<'_>, orders: &Orders, rendered: &Value) -> Self {
        let is_closed = !rendered["spec"]["postgresql"]["parameters"][CLOSED].is_null();
        Self {
            setup: Setup::of(site),
            orders: Orders {
                expects_data: orders.expects_data,
                quorum: orders.quorum.clone(),
                ..Orders::default()
            },
            stays_closed: is_closed && !site.role.serves(),
            has_assigned_user: assigned_users::leaves_database_user(rendered),
            has_pull_secret: items(rendered, "/spec/imagePullSecrets")
                .any(|item| *item == pull_secret::reference(site.key)),
        }
    }

    /// The setup that a `Cluster` has.
    #[must_use]
    pub fn of(cluster: &Value) -> Option<Self> {
        serde_json::from_str(annotation(cluster, SETUP_ANNOTATION)?).ok()
    }

    /// The merge patch that asks the webhook for `setup`, or for a plain `Cluster`.
    #[must_use]
    pub fn request(setup: Option<&Self>) -> Value {
        json!({"metadata": {"annotations": {REQUEST_ANNOTATION: json!(setup).to_string()}}})
    }

    /// The merge patch that leaves the additions in a `Cluster`, and has the webhook renew them no
    /// more.
    #[must_use]
    pub fn release() -> Value {
        json!({"metadata": {"annotations": {REQUEST_ANNOTATION: RELEASE}}})
    }

    /// The additions that only some roles have, as `fieldsV1`. The webhook's fields have no
    /// manager, so no apply would remove them.
    #[must_use]
    pub fn fields_of_roles() -> Value {
        let settings = json!({"f:parameters": {format!("f:{CLOSED}"): {}, "f:archive_mode": {}}, "f:synchronous": {}});
        json!({"f:spec": {"f:bootstrap": {"f:initdb": {}, "f:pg_basebackup": {}}, "f:postgresql": settings}})
    }

    /// The merge patch that makes `cluster` plain without the webhook. Hanse then manages the lists
    /// that it has changed.
    #[must_use]
    pub fn removal(&self, cluster: &Value) -> Value {
        removal(cluster, &self.setup.workload)
    }

    /// Gives a plain `cluster` these additions.
    fn add_to(&self, cluster: &mut Value) {
        cloudnative_pg::set_up(cluster, &self.setup);
        cloudnative_pg::obey(cluster, &self.orders);
        if self.has_assigned_user {
            assigned_users::leave_users_to_cluster(cluster, &self.setup.image);
        }
        if self.has_pull_secret {
            pull_secret::name_pull_secret(&mut cluster["spec"], &self.setup.workload);
        }
        if self.stays_closed {
            routing::close(&mut cluster["spec"]);
        }
        cluster["metadata"]["annotations"][SETUP_ANNOTATION] = json!(json!(self).to_string());
    }
}

fn annotation<'a>(cluster: &'a Value, name: &str) -> Option<&'a str> {
    fields::annotation(cluster, name)
}

fn removal(cluster: &Value, workload: &WorkloadKey) -> Value {
    let mut patch = database_patch(cluster, workload);
    for name in [SETUP_ANNOTATION, REQUEST_ANNOTATION] {
        patch["metadata"]["annotations"][name] = Value::Null;
    }
    patch
}

fn drop_default_timeout(cluster: &mut Value) {
    if cluster["spec"]["smartShutdownTimeout"] == DEFAULT_SMART_SHUTDOWN_SECONDS {
        json_patch::merge(cluster, &json!({"spec": {"smartShutdownTimeout": null}}));
    }
}

/// The `Cluster` that a write of `new` stores; `None` if Hanse has nothing to do with it. `old` is
/// null in a creation, and `wanted` is then the setup of the source that has a `Cluster` of this
/// name. `now` is in seconds since 1970.
#[must_use]
pub fn admitted_database(
    new: &Value,
    old: &Value,
    wanted: Option<DatabaseSetup>,
    now: i64,
) -> Option<Value> {
    admitted_database_within(&NamespaceLimits::default(), new, old, wanted, now)
}

/// The same in a namespace with these `limits`.
#[doc(hidden)]
#[must_use]
pub fn admitted_database_within(
    limits: &NamespaceLimits,
    new: &Value,
    old: &Value,
    wanted: Option<DatabaseSetup>,
    now: i64,
) -> Option<Value> {
    if annotation(new, REQUEST_ANNOTATION) == Some(RELEASE) {
        let mut cluster = new.clone();
        json_patch::merge(
            &mut cluster,
            &json!({"metadata": {"annotations": {SETUP_ANNOTATION: null, REQUEST_ANNOTATION: null}}}),
        );
        return Some(cluster);
    }
    let before = wanted.or_else(|| DatabaseSetup::of(old));
    let setup = match annotation(new, REQUEST_ANNOTATION) {
        Some(request) => serde_json::from_str(request).ok()?,
        None => before.clone(),
    };
    let mut cluster = new.clone();
    let workload = &before.as_ref().or(setup.as_ref())?.setup.workload;
    json_patch::merge(&mut cluster, &removal(new, workload));
    if let Some(setup) = &setup {
        drop_default_timeout(&mut cluster);
        setup.add_to(&mut cluster);
        fit_database_fence(&mut cluster, limits);
        cluster = with_running_database_fence(&cluster, old, now).unwrap_or(cluster);
        if let Some(epoch) =
            annotation(new, CLONED_ANNOTATION).or_else(|| annotation(old, CLONED_ANNOTATION))
        {
            cluster["metadata"]["annotations"][CLONED_ANNOTATION] = json!(epoch);
        }
    }
    renew_archive_mode(&mut cluster);
    Some(cluster)
}

/// The webhook of `CloudNativePG` derives this parameter before Hanse's webhook runs, and refuses
/// any other value afterwards.
fn renew_archive_mode(cluster: &mut Value) {
    let mode = if annotation(cluster, SKIP_ARCHIVING) == Some("enabled") {
        "off"
    } else if cluster["spec"]["replica"]["enabled"] == true {
        "always"
    } else {
        "on"
    };
    if let Some(parameter) = cluster.pointer_mut("/spec/postgresql/parameters/archive_mode") {
        *parameter = json!(mode);
    }
}

/// Takes everything out of a live `Cluster` that depends on its member's role.
pub(crate) fn make_portable(cluster: &mut Value) {
    if let Some(setup) = DatabaseSetup::of(cluster) {
        let patch = setup.removal(cluster);
        json_patch::merge(cluster, &patch);
    }
    drop_default_timeout(cluster);
    let mut patch = json!({"spec": {"postgresql": {"parameters": {"archive_mode": null}}}});
    for name in LOCAL_ANNOTATIONS {
        object_at(&mut patch, &["metadata", "annotations"])[name] = Value::Null;
    }
    json_patch::merge(cluster, &patch);
}

/// The name of the `Cluster` behind a `Pooler`; `None` for an object of any other kind.
pub(crate) fn pooled_database(object: &Value) -> Option<&str> {
    let is_pooler = GroupKind::of(object).is("postgresql.cnpg.io", "Pooler");
    object["spec"]["cluster"]["name"]
        .as_str()
        .filter(|_| is_pooler)
}

/// The Secrets that are to be the same in each member: the logins and the CA that `CloudNativePG`
/// generates, and the Secrets that `cluster` names in fields of its own.
pub(crate) fn secrets_of(cluster: &Value) -> Vec<String> {
    let name = text(cluster, "/metadata/name");
    let mut names = Vec::from(["app", "superuser", "ca"].map(|suffix| format!("{name}-{suffix}")));
    let roles = items(cluster, "/spec/managed/roles")
        .filter(|role| role["name"] != cloudnative_pg::DRIVER.user);
    let logins = roles.map(|role| &role["passwordSecret"]["name"]);
    let certificates = [
        "serverCASecret",
        "serverTLSSecret",
        "clientCASecret",
        "replicationTLSSecret",
    ]
    .map(|field| &cluster["spec"]["certificates"][field]);
    let named = logins
        .chain(certificates)
        .chain([&cluster["spec"]["superuserSecret"]["name"]]);
    names.extend(named.filter_map(Value::as_str).map(str::to_owned));
    names
}
