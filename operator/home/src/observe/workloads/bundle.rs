//! Makes the limits of a bundle's main workload hold for its companions.
//!
//! A companion is narrowed before it is sealed and signed, so the ledger and the hosts treat it
//! like any other workload. Its object in the home keeps the limits that its author wrote, so the
//! companion follows a main workload that is widened again.

use hanse_core::{
    id::WorkloadKey,
    slice::{OwnedWorkload, Slice},
    statement::Statement,
    workload::{HostOwners, PlacementRules, WorkloadSpec},
};
use hanse_operator_member::uplink::Uplink;

/// The row of a companion's main workload, as the leader tells it.
pub(super) fn main_of<'a>(
    slice: &'a Slice,
    key: &WorkloadKey,
    companion: &WorkloadSpec,
) -> Option<&'a OwnedWorkload> {
    let main = slice.workload(&companion.main_workload(key)?);
    main.filter(|row| !row.removed)
}

/// Whether most voters have the version of a companion's main workload that the slice has. An older
/// version may have wider limits.
pub(super) async fn is_main_current(
    uplink: &Uplink,
    slice: &Slice,
    key: &WorkloadKey,
    companion: &WorkloadSpec,
) -> bool {
    let Some((workload, main)) = companion
        .main_workload(key)
        .zip(main_of(slice, key, companion))
    else {
        return false;
    };
    if !main.is_signed(&workload, slice) {
        return false;
    }
    let current = Statement::Current {
        workload,
        signature: main.proof.signature,
    };
    uplink.certify(current).await.is_ok()
}

/// The rules with which an edit of a companion is proposed. The error is the rest of a sentence
/// that begins with the main workload.
///
/// The values of a new revision wait for the main workload of that revision, which may allow fewer
/// readers.
pub(super) fn rules_for_edit(
    written: &WorkloadSpec,
    stored: Option<&WorkloadSpec>,
    main: Option<&WorkloadSpec>,
) -> Result<PlacementRules, String> {
    let main = main.ok_or("is not in the federation: apply it too, or see its status")?;
    let is_known = [Some(main), stored]
        .into_iter()
        .flatten()
        .any(|known| revision(known) == revision(written));
    if written.has_secrets() && !is_known {
        return Err("has another `bundle.revision`: apply it too, or see its status".to_owned());
    }
    let narrowed = written.placement.within(&main.placement);
    narrowed.map_err(|why| format!("has limits that conflict with this workload's, because {why}: set the limits only on the main workload"))
}

/// The rules of a stored companion whose own rules are `own`. If the limits conflict, no other
/// owner keeps the right to read it.
pub(super) fn rules_for_renewal(own: &PlacementRules, main: &PlacementRules) -> PlacementRules {
    own.within(main).unwrap_or_else(|_| PlacementRules {
        owners: HostOwners(Some([].into())),
        ..own.clone()
    })
}

fn revision(spec: &WorkloadSpec) -> Option<&str> {
    spec.bundle.as_ref().map(|bundle| bundle.revision.as_str())
}

#[cfg(test)]
mod tests {
    use hanse_core::workload::{Bundle, Mode};
    use serde_json::json;

    use super::*;

    fn spec(kind: &str, revision: &str) -> WorkloadSpec {
        let manifest = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "login"}});
        let rules = PlacementRules::new(Mode::Duplicated);
        let mut spec = WorkloadSpec::unchecked(vec![manifest], rules).unwrap();
        spec.bundle = Some(Box::new(Bundle {
            revision: revision.to_owned(),
            main: None,
            companions: Vec::new(),
        }));
        spec
    }

    #[test]
    fn new_values_of_a_companion_wait_for_the_main_workload_of_their_revision() {
        let mut main = spec("ConfigMap", "1");
        main.placement.owners = HostOwners(Some([].into()));
        let first = spec("Secret", "1");
        let second = spec("Secret", "2");
        let narrowed = Ok(main.placement.clone());

        let alone = rules_for_edit(&first, None, None).unwrap_err();
        assert!(alone.starts_with("is not in the federation"), "{alone}");
        assert_eq!(rules_for_edit(&first, None, Some(&main)), narrowed);
        let early = rules_for_edit(&second, Some(&first), Some(&main)).unwrap_err();
        assert!(early.contains("`bundle.revision`"), "{early}");
        assert_eq!(
            rules_for_edit(&second, Some(&second), Some(&main)),
            narrowed
        );
        let without_values = spec("ConfigMap", "2");
        assert_eq!(rules_for_edit(&without_values, None, Some(&main)), narrowed);
    }

    #[test]
    fn a_stored_companion_whose_limits_conflict_is_closed_to_other_owners() {
        let within = |place: &str| PlacementRules {
            domicile: [place.to_owned()].into(),
            ..PlacementRules::new(Mode::Duplicated)
        };
        assert_eq!(
            rules_for_renewal(&within("EU"), &within("DE")),
            within("DE")
        );
        let closed = rules_for_renewal(&within("CH"), &within("DE"));
        assert_eq!(closed.owners, HostOwners(Some([].into())));
        assert_eq!(closed.domicile, within("CH").domicile);
    }
}
