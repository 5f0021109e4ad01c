//! Publishes an Event within the limits of Kubernetes on its note and its name.

use hanse_crds::names;
use k8s_openapi::{
    api::{core::v1::ObjectReference, events::v1},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api,
    api::ObjectMeta,
    runtime::events::{Event, Recorder},
};

use super::{
    access::Cluster,
    call::{bounded, creating},
    error::CallError,
};

const MAX_NOTE_BYTES: usize = 1_024;

/// A recorder names an Event by its object and 17 more characters, and a name has at most 253.
const MAX_RECORDED_NAME: usize = 253 - 17;

pub async fn publish_event(
    cluster: &Cluster,
    recorder: &Recorder,
    mut event: Event,
    object: ObjectReference,
) -> Result<(), CallError> {
    event.note = event.note.map(shortened);
    if object
        .name
        .as_ref()
        .is_none_or(|name| name.len() <= MAX_RECORDED_NAME)
    {
        return bounded(recorder.publish(&event, &object)).await;
    }
    let api = Api::namespaced(
        cluster.client.clone(),
        object.namespace.as_deref().unwrap_or("default"),
    );
    let event = v1::Event {
        metadata: ObjectMeta {
            generate_name: Some("hanse-".to_owned()),
            ..ObjectMeta::default()
        },
        action: Some(event.action),
        event_time: Some(MicroTime((cluster.clock.0)())),
        note: event.note,
        reason: Some(event.reason),
        regarding: Some(object),
        related: event.secondary,
        reporting_controller: Some(names::FIELD_MANAGER.to_owned()),
        reporting_instance: Some(cluster.member.to_string()),
        type_: Some(format!("{:?}", event.type_)),
        ..v1::Event::default()
    };
    bounded(api.create(&creating(), &event)).await.map(drop)
}

fn shortened(mut note: String) -> String {
    if note.len() > MAX_NOTE_BYTES {
        note.truncate(note.floor_char_boundary(MAX_NOTE_BYTES - '…'.len_utf8()));
        note.push('…');
    }
    note
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_long_note_is_cut_between_characters() {
        assert_eq!(super::shortened("ü".repeat(600)), "ü".repeat(510) + "…");
    }
}
