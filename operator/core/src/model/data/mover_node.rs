//! Keeps the primary's mover on the node of its application's pod, to which a `ReadWriteOnce`
//! volume has to be attached.
//!
//! The mover is tied to that pod by pod affinity, so that a node autoscaler can move both and
//! remove their node.

use serde_json::{Value, json};

use super::{
    driver::{DATA_LABEL, object_at},
    mover::{NODE, REQUIRED, claim_names},
};
use crate::model::fields::{self, items, text};

/// The annotation of a mover's pod that has no requests, because its node is full.
const SQUEEZED_ANNOTATION: &str = "hanse.dev/without-requests";

/// The annotation of a mover's pod with the node of its application's pod. A change of that node
/// replaces the mover.
const NODE_ANNOTATION: &str = "hanse.dev/beside-pod-on";

/// The labels that the next version of a pod lacks.
const REVISION_LABELS: [&str; 2] = ["controller-revision-hash", "pod-template-hash"];

/// The pods that use the claims of one mover and do not end, the oldest pod first.
struct Users<'a> {
    /// Only the pods that have a node.
    application: Vec<&'a Value>,
    movers: Vec<&'a Value>,
}

impl<'a> Users<'a> {
    fn of(mover: &Value, pods: &'a [Value]) -> Self {
        let claims: Vec<_> = claim_names(&mover["spec"]["template"]).collect();
        let mut users: Vec<_> = pods
            .iter()
            .filter(|pod| !fields::is_deleting(pod))
            .filter(|pod| claim_names(pod).any(|claim| claims.contains(&claim)))
            .collect();
        users.sort_by_key(|pod| pod["metadata"]["creationTimestamp"].as_str());
        let (movers, mut application): (Vec<_>, Vec<_>) = users
            .into_iter()
            .partition(|pod| fields::label(pod, DATA_LABEL).is_some());
        application.retain(|pod| node_of(pod).is_some());
        Self {
            application,
            movers,
        }
    }

    fn has_application_on(&self, node: Option<&str>) -> bool {
        self.application.iter().any(|pod| node_of(pod) == node)
    }
}

fn node_of(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str()
}

fn is_unschedulable(pod: &Value) -> bool {
    items(pod, "/status/conditions").any(|it| it["reason"] == "Unschedulable")
}

/// The node that a mover's pod, or its template, requires by name.
fn named_node(pod: &Value) -> Option<&str> {
    let term = &pod["spec"]["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"][0];
    term["matchFields"][0]["values"][0].as_str()
}

/// The node that a mover's pod, or its template, is meant for.
fn tied_node(pod: &Value) -> Option<&str> {
    fields::annotation(pod, NODE_ANNOTATION).or_else(|| named_node(pod))
}

/// The primary's mover `wanted` on the node of the pods that use its claims. `running` is its live
/// Deployment, and `pods` are the application's pods and the movers' pods. A mover beside its pod
/// stays as it is.
#[must_use]
pub fn with_mover_beside(wanted: &Value, running: &Value, pods: &[Value]) -> Value {
    let (users, running) = (Users::of(wanted, pods), &running["spec"]["template"]);
    let is_beside = users
        .movers
        .iter()
        .any(|mover| users.has_application_on(node_of(mover)));
    let mut placed = wanted.clone();
    let template = object_at(&mut placed, &["spec", "template"]);
    match users.application.first() {
        Some(pod) if !is_beside => {
            let has_missed =
                |mover: &&Value| node_of(mover).is_some() && tied_node(mover) == node_of(pod);
            let by_name =
                users.movers.iter().any(has_missed) || named_node(running) == node_of(pod);
            tie(template, pod, by_name);
        }
        // The mover also serves its followers while the application has no pod.
        None if users.movers.iter().any(|mover| node_of(mover).is_none()) => {}
        Some(_) | None => keep_tie(template, running),
    }
    placed
}

/// Ties the `template` of a mover to `pod`. The tie is `by_name` of the node if other pods have all
/// labels of `pod`.
fn tie(template: &mut Value, pod: &Value, by_name: bool) {
    let node = text(pod, "/spec/nodeName");
    let mut labels = pod["metadata"]["labels"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    labels.retain(|name, _| !REVISION_LABELS.contains(&name.as_str()));
    if by_name || labels.is_empty() {
        let term =
            json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
        object_at(template, &["spec", "affinity"])["nodeAffinity"] =
            json!({REQUIRED: {"nodeSelectorTerms": [term]}});
        return;
    }
    let term = json!({"topologyKey": NODE, "labelSelector": {"matchLabels": labels}});
    // The term of an earlier edition has to go: the pod of a source lacks its label.
    object_at(template, &["spec", "affinity", "podAffinity"])[REQUIRED] = json!([term]);
    object_at(template, &["metadata", "annotations"])[NODE_ANNOTATION] = json!(node);
}

fn keep_tie(template: &mut Value, running: &Value) {
    let affinity = &running["spec"]["affinity"];
    if let Some(nodes) = affinity.get("nodeAffinity") {
        object_at(template, &["spec", "affinity"])["nodeAffinity"] = nodes.clone();
    }
    if let Some(node) = running["metadata"]["annotations"].get(NODE_ANNOTATION) {
        object_at(template, &["metadata", "annotations"])[NODE_ANNOTATION] = node.clone();
        object_at(template, &["spec", "affinity", "podAffinity"])[REQUIRED] =
            affinity["podAffinity"][REQUIRED].clone();
    }
}

/// Takes the requests off the mover `wanted` once the node of its application's pod has had no room
/// for it. It may not run on another node, so no autoscaler helps. The arguments are those of
/// [`with_mover_beside`]. Returns whether the mover is to run without requests.
#[doc(hidden)]
pub fn squeeze_mover(wanted: &mut Value, running: &Value, pods: &[Value]) -> bool {
    let users = Users::of(wanted, pods);
    let terms = &wanted["spec"]["template"]["spec"]["affinity"]["podAffinity"][REQUIRED];
    // A mover with an outdated tie waits for another reason. A mover of an earlier edition always
    // requires the node of its pod.
    let is_tied = |mover: &Value| match tied_node(mover) {
        Some(node) => users.has_application_on(Some(node)),
        None => terms.is_array() && !users.application.is_empty(),
    };
    let lacks_room = |mover: &&Value| {
        is_unschedulable(mover)
            && is_tied(mover)
            && mover["spec"]["affinity"]["podAffinity"][REQUIRED] == *terms
    };
    let was_squeezed =
        running["spec"]["template"]["metadata"]["annotations"][SQUEEZED_ANNOTATION] == "true";
    if !was_squeezed && !users.movers.iter().any(lacks_room) {
        return false;
    }
    let template = &mut wanted["spec"]["template"];
    template["metadata"]["annotations"][SQUEEZED_ANNOTATION] = json!("true");
    template["spec"]["containers"][0]["resources"]["requests"] = json!({"cpu": "0", "memory": "0"});
    true
}

/// The parts of a mover's Deployment that follow its application's pod.
#[doc(hidden)]
#[must_use]
pub fn placing(mover: &Value) -> [&Value; 4] {
    let template = &mover["spec"]["template"];
    let (affinity, annotations) = (
        &template["spec"]["affinity"],
        &template["metadata"]["annotations"],
    );
    [
        &affinity["nodeAffinity"],
        &affinity["podAffinity"][REQUIRED],
        &annotations[NODE_ANNOTATION],
        &annotations[SQUEEZED_ANNOTATION],
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn template(labels: &Value) -> Value {
        let container = json!({"resources": {"requests": {"cpu": "100m"}}});
        let volume = json!({"persistentVolumeClaim": {"claimName": "files"}});
        json!({"metadata": {"labels": labels}, "spec": {"containers": [container], "volumes": [volume]}})
    }

    fn untied() -> Value {
        json!({"spec": {"template": template(&json!({DATA_LABEL: "abc"}))}})
    }

    fn application_on(node: &str) -> Value {
        let mut pod = template(&json!({"app": "wiki", "pod-template-hash": "5d"}));
        pod["spec"]["nodeName"] = json!(node);
        pod
    }

    /// The pod of a mover's Deployment, which is unschedulable without a `node`.
    fn pod_of(mover: &Value, node: Option<&str>) -> Value {
        let mut pod = mover["spec"]["template"].clone();
        match node {
            Some(node) => pod["spec"]["nodeName"] = json!(node),
            None => pod["status"] = json!({"conditions": [{"reason": "Unschedulable"}]}),
        }
        pod
    }

    fn tied_to(node: &str) -> Value {
        with_mover_beside(&untied(), &Value::Null, &[application_on(node)])
    }

    #[test]
    fn a_mover_follows_its_pod_by_affinity_and_stays_as_it_is_beside_it() {
        let north = tied_to("north");
        let term = json!({"topologyKey": NODE, "labelSelector": {"matchLabels": {"app": "wiki"}}});
        assert_eq!(
            north["spec"]["template"]["spec"]["affinity"],
            json!({"podAffinity": {REQUIRED: [term]}})
        );
        let own = pod_of(&north, Some("north"));
        for pods in [
            vec![own.clone(), application_on("north")],
            vec![own.clone()],
            vec![],
        ] {
            assert_eq!(with_mover_beside(&untied(), &north, &pods), north);
        }
        let moved = with_mover_beside(&untied(), &north, &[own, application_on("south")]);
        assert_eq!(moved, tied_to("south"));
        assert_ne!(placing(&moved), placing(&north));
    }

    #[test]
    fn a_mover_of_an_earlier_edition_is_tied_and_squeezed_alike() {
        let mut sole = untied();
        sole["spec"]["template"]["spec"]["affinity"] =
            json!({"podAffinity": {REQUIRED: [{"topologyKey": NODE}]}});
        assert_eq!(
            with_mover_beside(&sole, &Value::Null, &[application_on("north")]),
            tied_to("north")
        );
        assert!(!squeeze_mover(
            &mut sole.clone(),
            &sole,
            &[pod_of(&sole, None)]
        ));
        assert!(squeeze_mover(
            &mut sole.clone(),
            &sole,
            &[pod_of(&sole, None), application_on("north")]
        ));
    }

    #[test]
    fn a_mover_that_lands_beside_a_pod_with_the_same_labels_requires_the_node_by_name() {
        let north = tied_to("north");
        let named = with_mover_beside(
            &untied(),
            &north,
            &[pod_of(&north, Some("south")), application_on("north")],
        );
        assert_eq!(named_node(&named["spec"]["template"]), Some("north"));
        assert_eq!(
            with_mover_beside(&untied(), &named, &[application_on("north")]),
            named
        );
    }

    #[test]
    fn a_mover_whose_application_has_no_pod_takes_any_node_with_its_requests() {
        let north = tied_to("north");
        let waiting = [pod_of(&north, None)];
        assert_eq!(with_mover_beside(&untied(), &north, &waiting), untied());
        assert!(!squeeze_mover(&mut untied(), &north, &waiting));
    }

    #[test]
    fn a_mover_that_finds_its_pods_node_full_runs_without_requests_from_then_on() {
        let (north, mut squeezed) = (tied_to("north"), tied_to("north"));
        assert!(!squeeze_mover(
            &mut squeezed,
            &north,
            &[pod_of(&north, None), application_on("south")]
        ));
        assert!(squeeze_mover(
            &mut squeezed,
            &north,
            &[pod_of(&north, None), application_on("north")]
        ));
        assert_eq!(
            squeezed["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"],
            "0"
        );
        assert!(squeeze_mover(&mut untied(), &squeezed, &[]));
    }
}
