//! The `ClusterProfile` of a member, and the next write that brings the stored object closer to it.
//! Pure.

use std::collections::BTreeMap;

use hanse_core::{
    command::Scheduling,
    fields,
    id::MemberName,
    slice::{Heard, MemberView, Slice},
    state::Lease,
};
use hanse_crds::{Condition, ConditionStatus, set_condition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use kube::{
    ResourceExt,
    api::{ApiResource, DynamicObject},
};
use serde_json::{Value, json};

/// `spec.clusterManager.name`. It is immutable, so it identifies Hanse's profiles even after a user
/// has edited the label.
const MANAGER: &str = "hanse";
const MANAGER_LABEL: &str = "x-k8s.io/cluster-manager";
const HEALTHY: &str = "ControlPlaneHealthy";

/// The API's limit for the name of a property, in characters. The key of a member's label may be
/// longer. Values have at most 63 characters, and the API allows 1024.
const LONGEST_PROPERTY_NAME: usize = 253;

/// The status, reason and message of `ControlPlaneHealthy`.
type Health = (ConditionStatus, &'static str, &'static str);

/// The published facts about one member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Profile {
    health: Health,
    /// At most 6 built-in properties and the member's 64 labels.
    properties: BTreeMap<String, String>,
}

/// The profiles that the member `own` publishes, by name. Without a quorum, the slice may be out of
/// date.
pub(super) fn profiles(
    slice: &Slice,
    own: &MemberName,
    quorate: bool,
) -> BTreeMap<String, Profile> {
    let clusters = slice.members.iter().filter(|(_, row)| !row.is_witness);
    let members = clusters.filter_map(|(name, row)| {
        let known = health(&row.lease, slice.heard_of(name))?;
        let health = if quorate || name == own {
            known
        } else {
            (
                ConditionStatus::Unknown,
                "NoQuorum",
                "this cluster reaches no leader with a quorum; run `kubectl hanse status`",
            )
        };
        let properties = properties(slice, name, row);
        Some((name.to_string(), Profile { health, properties }))
    });
    members.collect()
}

/// `None` for a revoked member, which has no profile.
fn health(lease: &Lease, heard: Heard) -> Option<Health> {
    Some(match lease {
        Lease::Held { .. } if heard.silent => (
            ConditionStatus::Unknown,
            "Silent",
            "the member's heartbeats are overdue",
        ),
        Lease::Held { .. } if heard.control_plane_down => (
            ConditionStatus::False,
            "ControlPlaneDown",
            "the member's heartbeats arrive, but its API server does not respond",
        ),
        Lease::Held { .. } => (
            ConditionStatus::True,
            "LeaseHeld",
            "the member's heartbeats arrive",
        ),
        Lease::Lost { .. } => (
            ConditionStatus::False,
            "LeaseLost",
            "the member is lost: no heartbeat arrived in time; check its operator and its network",
        ),
        Lease::Revoked { .. } => return None,
    })
}

fn properties(slice: &Slice, name: &MemberName, row: &MemberView) -> BTreeMap<String, String> {
    let attributes = &row.attributes;
    let scheduling = match attributes.scheduling {
        Scheduling::Enabled => "Enabled",
        Scheduling::Cordoned => "Cordoned",
        Scheduling::Drained => "Drained",
    };
    let mut properties = attributes.labels.clone();
    for key in ["owner", "provider", "region", "jurisdiction"] {
        let key = format!("hanse.dev/{key}");
        let value = attributes.label((name, &row.owner), &key);
        properties.extend(value.map(|value| (key, value.to_owned())));
    }
    properties.insert("hanse.dev/scheduling".to_owned(), scheduling.to_owned());
    let federation = slice.federation.id.to_string();
    properties.insert("hanse.dev/federation".to_owned(), federation);
    properties
        .retain(|key, value| !value.is_empty() && key.chars().count() <= LONGEST_PROPERTY_NAME);
    properties
}

/// One request to the API server. An update carries the `resourceVersion` of the stored object.
#[derive(Debug, PartialEq)]
pub(super) enum Write {
    Create(DynamicObject),
    Update(DynamicObject),
    UpdateStatus(DynamicObject),
    Delete,
}

/// The inputs of the next write.
pub(super) struct ProfileInput<'a> {
    pub(super) name: &'a str,
    pub(super) wanted: Option<&'a Profile>,
    pub(super) stored: Option<&'a DynamicObject>,
    pub(super) resource: &'a ApiResource,
    pub(super) owner: Option<&'a OwnerReference>,
}

/// `None` if the stored object is correct, or belongs to another cluster manager.
pub(super) fn next_write(input: &ProfileInput<'_>, now: &Time) -> Option<Write> {
    let Some(stored) = input.stored else {
        let new = || {
            with_spec(
                DynamicObject::new(input.name, input.resource).data(json!({})),
                input,
            )
        };
        return input.wanted.map(|_| Write::Create(new()));
    };
    if stored.data["spec"]["clusterManager"]["name"] != MANAGER {
        return None;
    }
    let Some(wanted) = input.wanted else {
        return stored
            .metadata
            .deletion_timestamp
            .is_none()
            .then_some(Write::Delete);
    };
    let mut object = with_spec(stored.clone(), input);
    if object != *stored {
        return Some(Write::Update(object));
    }
    object.data["status"] = status(wanted, stored, now);
    (object != *stored).then_some(Write::UpdateStatus(object))
}

/// Labels, annotations, finalizers and owners that other controllers added stay.
fn with_spec(mut object: DynamicObject, input: &ProfileInput<'_>) -> DynamicObject {
    // The items of a list may lack their type, and an update needs it.
    object.types = DynamicObject::new(input.name, input.resource).types;
    object
        .labels_mut()
        .insert(MANAGER_LABEL.to_owned(), MANAGER.to_owned());
    if let Some(owner) = input.owner
        && !object.owner_references().contains(owner)
    {
        let owners = object.owner_references_mut();
        owners.retain(|it| (&it.kind, &it.name) != (&owner.kind, &owner.name));
        owners.push(owner.clone());
    }
    object.data["spec"] = json!({"displayName": input.name, "clusterManager": {"name": MANAGER}});
    object
}

/// The whole status. It has no `version`, because members do not report their Kubernetes version,
/// and never an access provider.
fn status(wanted: &Profile, stored: &DynamicObject, now: &Time) -> Value {
    let before = fields::items(&stored.data, "/status/conditions");
    let before = before.filter(|it| it["type"] == HEALTHY).cloned();
    let mut conditions: Vec<Condition> = before.flat_map(serde_json::from_value).take(1).collect();
    let (holds, reason, message) = wanted.health;
    let healthy = Condition::new(HEALTHY, holds, reason, message, now.clone());
    set_condition(
        &mut conditions,
        healthy.observed_at(stored.metadata.generation),
    );
    let properties = wanted.properties.iter();
    let properties = properties.map(|(name, value)| json!({"name": name, "value": value}));
    json!({"conditions": conditions, "properties": properties.collect::<Vec<_>>()})
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use hanse_core::id::Epoch;
    use k8s_openapi::jiff::Timestamp;
    use kube::api::GroupVersionKind;

    use super::*;
    use hanse_operator_member::fixture::slice;

    const NAME: &str = "acme-1";

    fn name() -> MemberName {
        NAME.parse().unwrap()
    }

    fn profile_in(slice: &Slice, quorate: bool) -> Option<Profile> {
        profiles(slice, &"other".parse().unwrap(), quorate).remove(NAME)
    }

    fn write(
        wanted: Option<&Profile>,
        stored: Option<&DynamicObject>,
        second: i64,
    ) -> Option<Write> {
        let kind = GroupVersionKind::gvk("multicluster.x-k8s.io", "v1alpha2", "ClusterProfile");
        let input = ProfileInput {
            name: NAME,
            wanted,
            stored,
            resource: &ApiResource::from_gvk(&kind),
            owner: None,
        };
        next_write(&input, &Time(Timestamp::from_second(second).unwrap()))
    }

    fn published(profile: &Profile) -> DynamicObject {
        let Some(Write::Create(new)) = write(Some(profile), None, 1) else {
            panic!("the profile is not created");
        };
        let Some(Write::UpdateStatus(whole)) = write(Some(profile), Some(&new), 1) else {
            panic!("the status is not written");
        };
        whole
    }

    #[test]
    fn a_cluster_profile_has_the_attributes_that_fit_the_api() {
        let mut slice = slice("acme", NAME, 20);
        let attributes = &mut Arc::make_mut(&mut slice.members[&name()]).attributes;
        attributes.provider = "hetzner".into();
        let too_long = "k".repeat(LONGEST_PROPERTY_NAME + 1);
        let labels = [("tier", "gold"), ("empty", ""), (too_long.as_str(), "x")];
        attributes.labels = labels
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        assert_eq!(
            json!(published(&profile_in(&slice, true).unwrap())),
            json!({
                "apiVersion": "multicluster.x-k8s.io/v1alpha2", "kind": "ClusterProfile",
                "metadata": {"name": NAME, "labels": {"x-k8s.io/cluster-manager": "hanse"}},
                "spec": {"displayName": NAME, "clusterManager": {"name": "hanse"}},
                "status": {
                    "conditions": [{
                        "type": "ControlPlaneHealthy", "status": "True", "reason": "LeaseHeld",
                        "message": "the member's heartbeats arrive", "lastTransitionTime": "1970-01-01T00:00:01Z",
                    }],
                    "properties": [
                        {"name": "hanse.dev/federation", "value": slice.federation.id.to_string()},
                        {"name": "hanse.dev/owner", "value": "acme"},
                        {"name": "hanse.dev/provider", "value": "hetzner"},
                        {"name": "hanse.dev/scheduling", "value": "Enabled"},
                        {"name": "tier", "value": "gold"},
                    ],
                },
            })
        );
    }

    #[test]
    fn the_health_of_a_cluster_profile_follows_the_lease_and_the_quorum() {
        let (epoch, fenced) = (Epoch(2), false);
        let seen = |lease, silent, control_plane_down, quorate| {
            let mut slice = slice("acme", NAME, 20);
            Arc::make_mut(&mut slice.members[&name()]).lease = lease;
            let heard = Heard {
                silent,
                control_plane_down,
                ..Heard::default()
            };
            slice.heard.insert(name(), heard);
            profile_in(&slice, quorate).map(|it| (it.health.0, it.health.1))
        };
        assert_eq!(
            [
                seen(Lease::Held { epoch }, true, false, true),
                seen(Lease::Held { epoch }, false, true, true),
                seen(Lease::Held { epoch }, false, false, false),
                seen(Lease::Lost { epoch, fenced }, true, false, true),
                seen(Lease::Revoked { epoch, fenced }, false, false, false),
            ],
            [
                Some((ConditionStatus::Unknown, "Silent")),
                Some((ConditionStatus::False, "ControlPlaneDown")),
                Some((ConditionStatus::Unknown, "NoQuorum")),
                Some((ConditionStatus::False, "LeaseLost")),
                None,
            ]
        );
    }

    #[test]
    fn a_cluster_profile_is_written_only_if_it_differs_and_belongs_to_hanse() {
        let profile = profile_in(&slice("acme", NAME, 20), true).unwrap();
        let (wanted, whole) = (Some(&profile), published(&profile));
        let edited = |part: &str, field: &str, value: Value| {
            let mut object = whole.clone();
            object.data[part][field] = value;
            object
        };
        let renamed = edited("spec", "displayName", json!("mine"));
        let with_access = edited("status", "accessProviders", json!([{"name": "oidc"}]));
        let foreign = edited("spec", "clusterManager", json!({"name": "other"}));
        assert_eq!(
            [
                write(wanted, Some(&whole), 9),
                write(wanted, Some(&renamed), 9),
                write(wanted, Some(&with_access), 9),
                write(None, Some(&whole), 9),
                write(wanted, Some(&foreign), 9),
                write(None, Some(&foreign), 9),
                write(None, None, 9),
            ],
            [
                None,
                Some(Write::Update(whole.clone())),
                Some(Write::UpdateStatus(whole.clone())),
                Some(Write::Delete),
                None,
                None,
                None,
            ]
        );
    }
}
