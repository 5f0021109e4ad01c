//! Keeps the clients of `NAME-primary` away from a database that takes no writes. A connection pool
//! would stay on such a database.
//!
//! The Service of a source leads nowhere at first, so that gateways hold new connections. Followers
//! use the same Service, so it has to lead to the read-only source of a handover that lasts. That
//! source is *closed*: it admits only replication. A Service and a database each learn a new role
//! in their own time, so a host keeps the barrier of the former role until its database proves the
//! new role.

use serde_json::{Value, json};

use super::{
    Role, Sample,
    driver::{ELSEWHERE_LABEL, object_at, prepend},
};

/// A custom parameter, which the server loads together with its `pg_hba.conf`.
pub(super) const CLOSED: &str = "hanse.closed";

/// The label by which the Service of a database selects its primary.
pub(super) const INSTANCE_ROLE_LABEL: &str = "cnpg.io/instanceRole";

/// The first rule in the `pg_hba.conf` of a closed database.
pub(super) const REJECT: &str = "host all all all reject";

/// Closes the database in the `spec` of a `Cluster`. In `pg_hba.conf`, `all` matches no physical
/// replication.
pub(super) fn close(spec: &mut Value) {
    prepend(object_at(spec, &["postgresql"]), "pg_hba", json!(REJECT));
    object_at(spec, &["postgresql", "parameters"])[CLOSED] = json!("on");
}

impl Role {
    /// `wanted` with the barrier that `live` has from an earlier role; `None` if `live` has no such
    /// barrier.
    #[must_use]
    pub fn with_former_barrier(self, wanted: &Value, live: &Value) -> Option<Value> {
        let leads_elsewhere = !live["spec"]["selector"][ELSEWHERE_LABEL].is_null();
        let is_closed = !live["spec"]["postgresql"]["parameters"][CLOSED].is_null();
        let leads_to_primary = wanted["kind"] == "Service"
            && !wanted["spec"]["selector"][INSTANCE_ROLE_LABEL].is_null();
        match self {
            Self::Primary | Self::Source
                if leads_to_primary && (leads_elsewhere || self == Self::Source) =>
            {
                let mut kept = wanted.clone();
                object_at(&mut kept, &["spec", "selector"])[ELSEWHERE_LABEL] = json!("arriving");
                Some(kept)
            }
            Self::Follower { .. } if is_closed => {
                let mut kept = wanted.clone();
                close(object_at(&mut kept, &["spec"]));
                Some(kept)
            }
            Self::Primary | Self::Source | Self::Follower { .. } | Self::Diverged => None,
        }
    }

    /// Whether a database needs no barrier of an earlier role. A follower that streams from a
    /// primary has reached it through the Service.
    #[must_use]
    pub fn is_proven_by(self, sample: &Sample) -> bool {
        match self {
            Self::Primary => sample.is_writable == Some(true) && !sample.log.is_closed,
            Self::Source => sample.log.is_closed,
            Self::Follower { handover } => {
                handover.is_none() && sample.is_writable == Some(false) && !sample.is_disconnected
            }
            Self::Diverged => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::DataDriver;

    const FOLLOWER: Role = Role::Follower { handover: None };

    #[test]
    fn each_role_is_proven_only_by_its_own_state() {
        let proven = |writable: u8, closed: u8, connected: u8| {
            let metrics = format!(
                "cnpg_hanse_writable {writable}\ncnpg_hanse_closed {closed}\ncnpg_hanse_connected {connected}\n"
            );
            let sample = DataDriver::CloudNativePG.declaration().probe.read(&metrics);
            [Role::Primary, Role::Source, FOLLOWER].map(|role| role.is_proven_by(&sample))
        };
        assert_eq!(proven(1, 0, 0), [true, false, false]);
        assert_eq!(proven(0, 0, 0), [false, false, false]);
        assert_eq!(proven(0, 1, 0), [false, true, false]);
        assert_eq!(proven(0, 0, 1), [false, false, true]);
    }

    #[test]
    fn a_barrier_stays_only_where_the_former_role_has_left_it() {
        let open = json!({"spec": {"postgresql": {"pg_hba": ["host app app all trust"]}}});
        let mut closed = open.clone();
        close(&mut closed["spec"]);
        assert_eq!(
            closed["spec"]["postgresql"]["pg_hba"][0],
            "host all all all reject"
        );
        assert_eq!(
            FOLLOWER.with_former_barrier(&open, &closed),
            Some(closed.clone())
        );
        assert_eq!(FOLLOWER.with_former_barrier(&open, &open), None);
        assert_eq!(Role::Primary.with_former_barrier(&open, &closed), None);

        let service = |mut selector: Value| {
            selector[INSTANCE_ROLE_LABEL] = json!("primary");
            json!({"kind": "Service", "spec": {"selector": selector}})
        };
        let (here, elsewhere) = (
            service(json!({})),
            service(json!({ELSEWHERE_LABEL: "true"})),
        );
        assert_eq!(
            Role::Primary.with_former_barrier(&here, &elsewhere),
            Some(service(json!({ELSEWHERE_LABEL: "arriving"})))
        );
        assert_eq!(Role::Primary.with_former_barrier(&here, &here), None);
        assert_eq!(
            Role::Source.with_former_barrier(&here, &here),
            Role::Primary.with_former_barrier(&here, &elsewhere)
        );
    }
}
