//! The warnings about a specification that depend on its host. Pure.

use hanse_core::{id::MemberName, slice::Slice};

use crate::realize::build::verify::Verified;

pub(super) fn of(verified: &Verified<'_>, slice: &Slice, host: &MemberName) -> Vec<String> {
    let mut warnings = Vec::from_iter(stale_addresses(verified));
    warnings.extend(verified.spec().uncounted_devices());
    warnings.extend(verified.written().unstoppable_warning());
    let own = slice.members.get(host);
    if !verified.placement().prepared && own.is_some_and(|member| member.gateway.is_some()) {
        warnings.extend(verified.spec().forwarding_warnings(slice.federation.level));
    }
    warnings
}

/// A warning if the workload has another namespace here, and an object has a Service address with
/// the original namespace.
fn stale_addresses(verified: &Verified<'_>) -> Option<String> {
    let (old, new) = (
        verified.key().namespace.as_str(),
        &verified.consent().namespace,
    );
    if old == new {
        return None;
    }
    let objects: Vec<_> = verified
        .spec()
        .with_addresses_in(old)
        .iter()
        .take(3)
        .map(ToString::to_string)
        .collect();
    (!objects.is_empty()).then(|| format!("a Service address in {} names namespace '{old}', which is '{new}' here: leave the namespace out, or ask for `keepNamespaces`", objects.join(", ")))
}
