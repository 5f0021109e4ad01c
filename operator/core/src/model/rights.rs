//! The RBAC rights that an operator needs for the kinds in workloads, and the chart values that
//! grant them.

use crate::workload::GroupKind;

/// The API groups that the chart value `rbac.operators` covers.
const OPERATOR_GROUPS: [&str; 4] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "rbac.authorization.k8s.io",
];

/// The verbs that an operator must have on a kind in the whole cluster.
///
/// Watches span all namespaces, while an administrator may grant writes namespace by namespace. The
/// right to watch says nothing about pods: every operator has it.
#[must_use]
pub fn cluster_wide_verbs(kind: &GroupKind, is_namespaced: bool) -> &'static [&'static str] {
    let is_pod = kind.group.is_empty() && kind.kind == "Pod";
    if is_namespaced && !is_pod {
        &["list", "watch"]
    } else {
        &["create", "patch", "delete", "get", "list", "watch"]
    }
}

/// Names the kinds that an operator may not apply, and the chart values that allow them. `None`
/// without any.
pub fn missing<'a>(kinds: impl IntoIterator<Item = &'a GroupKind>) -> Option<String> {
    let (mut of_operators, mut others) = (Vec::new(), Vec::new());
    let mut has_only_roles = true;
    for kind in kinds {
        if OPERATOR_GROUPS.contains(&kind.group.as_str()) {
            has_only_roles &= ["Role", "RoleBinding"].contains(&kind.kind.as_str());
            of_operators.push(kind.kind.clone());
        } else {
            others.push(kind.to_string());
        }
    }
    let mut parts = Vec::new();
    if !of_operators.is_empty() {
        let names = of_operators.join(", ");
        let value = if has_only_roles {
            "sources"
        } else {
            "operators"
        };
        parts.push(format!("{names} (set the chart value `rbac.{value}=true`)"));
    }
    if !others.is_empty() {
        let names = others.join(", ");
        parts.push(format!(
            "{names} (add to the chart value `rbac.extraKinds`)"
        ));
    }
    (!parts.is_empty())
        .then(|| format!("its operator lacks RBAC rights for {}", parts.join(" and ")))
}

/// Whether `spec.adopt` alone takes over an existing object of this kind. An object of any other
/// kind must consent by an annotation: a workload's author does not have the operator's rights over
/// Secrets, accounts and policies.
#[must_use]
pub fn is_adoptable_without_consent(kind: &GroupKind) -> bool {
    kind.is_adoptable()
}
