//! Tries the pods with Hanse's containers by dry run, so that `federate` names an obstacle before
//! anything restarts.

use hanse_core::{
    data::{Role, Site, is_mover},
    id::{PublicKey, WorkloadKey},
    limits::NamespaceLimits,
    source::Admission,
    workload::{FenceImage, WorkloadSpec},
};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, ListParams, PostParams},
    core::GroupVersionKind,
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    failure::Asked,
    federation::{self, REQUEST_TIMEOUT},
    prose::clean,
};

/// Stands in for the key of the member, which no admission reads.
const ANY_KEY: PublicKey = PublicKey([0; 32]);

/// The obstacles that the API server names. A user who may not create pods learns that nothing was
/// tried.
pub(super) async fn obstacles(
    client: &Client,
    key: &WorkloadKey,
    draft: &WorkloadSpec,
    limits: &NamespaceLimits,
) -> Vec<String> {
    let namespace = key.namespace.as_str();
    if draft.data.is_none() {
        return Vec::new();
    }
    if !crate::check::may_create(client, "pods", Some(namespace))
        .await
        .unwrap_or(false)
    {
        return vec![
            "You may not create pods here, so Hanse's containers were not tried.".to_owned(),
        ];
    }
    let image = image(client).await;
    let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &core_kind("Pod"));
    let dry_run = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let mut lines = Vec::new();
    for (title, pod) in pods(key, draft, &image, limits) {
        let Ok(pod) = serde_json::from_value(pod) else {
            continue;
        };
        if let Ok(Err(kube::Error::Api(refusal))) =
            timeout(REQUEST_TIMEOUT, api.create(&dry_run, &pod)).await
        {
            lines.push(clean(&format!(
                "This cluster refuses {title}: {}.",
                refusal.message
            )));
        }
    }
    lines
}

/// A pod of each object with its fence, and the pod of a mover, each with its title.
fn pods(
    key: &WorkloadKey,
    draft: &WorkloadSpec,
    image: &FenceImage,
    limits: &NamespaceLimits,
) -> Vec<(String, Value)> {
    let (admission, mut pods) = (Admission::new(key, draft, image, ANY_KEY), Vec::new());
    for manifest in draft.manifests.iter().filter(|_| draft.has_fences()) {
        if let Some(mut pod) = admission.test_pod(&manifest.object().into()) {
            admission.add_to(&mut pod);
            Admission::fit(&mut pod, limits);
            pods.push((format!("a further pod of {manifest} with its fence"), pod));
        }
    }
    let site = Site {
        key,
        spec: draft,
        role: Role::Primary,
        image,
        fence_key: ANY_KEY,
        password: "",
    };
    let rendered = draft.driver().and_then(|driver| site.render(driver).ok());
    let added = rendered.into_iter().flat_map(|(_, added)| added);
    if let Some(mut mover) = added.map(|it| Value::from(it.object())).find(is_mover) {
        limits.fit_whole(&mut mover);
        let mut pod = mover["spec"]["template"].take();
        pod["metadata"]["name"] = mover["metadata"]["name"].take();
        (pod["apiVersion"], pod["kind"]) = (json!("v1"), json!("Pod"));
        pods.push(("the pod of a mover".to_owned(), pod));
    }
    pods
}

/// The operators' image, which a policy about registries reads. A user who may not list their pods
/// tries another name.
async fn image(client: &Client) -> FenceImage {
    let which = ListParams::default().labels("hanse.dev/operator").limit(1);
    let pods = Api::<Pod>::all(client.clone());
    let listed = federation::answer(Asked::of("list", "pods"), pods.list(&which)).await;
    let mut containers = listed
        .into_iter()
        .flatten()
        .filter_map(|pod| pod.spec)
        .flat_map(|spec| spec.containers);
    FenceImage {
        image: containers
            .find_map(|it| it.image)
            .unwrap_or_else(|| "hanse-operator".to_owned()),
        ask: "hanse:7444".to_owned(),
    }
}

pub(super) async fn limits_of(client: &Client, namespace: &str) -> NamespaceLimits {
    let (mut limits, all) = (NamespaceLimits::default(), ListParams::default());
    for kind in ["LimitRange", "ResourceQuota"] {
        let api =
            Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &core_kind(kind));
        let listed =
            federation::answer(Asked::of("list", "the namespace's limits"), api.list(&all)).await;
        listed
            .into_iter()
            .flatten()
            .for_each(|object| limits.add(&object.data));
    }
    limits
}

fn core_kind(kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind))
}
