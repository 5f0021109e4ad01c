//! Tells the owner of a deleted workload where copies of its data may stay.

use std::collections::BTreeSet;

use hanse_core::id::MemberName;
use hanse_crds::FederatedWorkload;
use hanse_operator_member::cluster::{Cluster, publish_event};
use kube::{
    Resource as _,
    runtime::events::{Event, EventType},
};

use super::Round;

impl Round<'_> {
    pub(super) async fn name_copies(&self, object: &FederatedWorkload) {
        let Some((owned, lineage)) = self
            .owned
            .and_then(|owned| Some((owned, owned.lineage.as_ref()?)))
        else {
            return;
        };
        let others = owned
            .hosts
            .keys()
            .chain(&lineage.former)
            .filter(|member| **member != lineage.source);
        let others: BTreeSet<_> = others.map(MemberName::as_str).collect();
        if others.is_empty() && lineage.source == self.cluster.member {
            return;
        }
        let note = format!(
            "its claims may stay in {} (the newest data){}: `kubectl hanse erase {} MEMBER` deletes them",
            lineage.source,
            others
                .iter()
                .flat_map(|member| [", ", member])
                .collect::<String>(),
            self.key.argument()
        );
        // An Event lasts an hour, and a namespace that is being deleted takes none.
        tracing::info!(workload = %self.key, note, "a workload with data was deleted");
        let event = Event {
            type_: EventType::Warning,
            reason: "CopiesStay".into(),
            note: Some(note),
            action: "Delete".into(),
            secondary: None,
        };
        let recorder = Cluster::new_recorder(&self.cluster.client, &self.cluster.member);
        _ = publish_event(self.cluster, &recorder, event, object.object_ref(&())).await;
    }
}
