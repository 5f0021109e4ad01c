//! The condition `Protected` of a workload whose namespace has another name in a host. Pure.

use hanse_core::{
    cause::Cause,
    id::WorkloadKey,
    level::Level,
    slice::{OwnedWorkload, Slice},
};
use hanse_crds::condition::{NAMESPACE_RENAMED, PROTECTED};

use super::conditions::Finding;

pub(super) fn protection(
    slice: &Slice,
    key: &WorkloadKey,
    owned: &OwnedWorkload,
) -> Option<Finding> {
    let mut hosts = owned.hosts.iter().filter(|_| owned.spec.has_successors());
    let (member, _) = hosts.find(|(_, host)| {
        let report = host
            .report
            .as_ref()
            .filter(|_| host.lease_held && !host.removing);
        report.is_some_and(|report| report.causes.contains(&Cause::RenamedNamespace))
    })?;
    let namespace = key.namespace.as_str();
    let advice = owned
        .spec
        .rename_advice(namespace, &owned.spec.bound_to_namespace(namespace));
    let is_tolerated = slice.federation.level < Level::KEPT_COPIES
        || owned.records.as_ref().is_some_and(|it| it.may_be_renamed);
    let message = format!("{member} renames the namespace, and {advice}");
    Some(Finding::new(
        PROTECTED,
        is_tolerated,
        NAMESPACE_RENAMED,
        message,
    ))
}
