//! The namespaces of a guest that keep their names in the host.
//!
//! Members of every release read a [`Grant`], and a new field would break the code that builds one.
//! So each kept name is an entry of `kinds`, in a group that no API can have. An older member
//! ignores that entry.

use super::{Grant, GrantedNamespaces, Grantee};
use crate::{
    id::{Namespace, OwnerName},
    workload::GroupKind,
};

const GROUP: &str = "kept/name";

fn entry(namespace: &Namespace) -> GroupKind {
    GroupKind {
        group: GROUP.to_owned(),
        kind: namespace.to_string(),
    }
}

impl Grant {
    /// Lets the grantee's `namespace` keep its name.
    #[doc(hidden)]
    pub fn keep_name(&mut self, namespace: &Namespace) {
        self.kinds.insert(entry(namespace));
    }

    /// Leaves a running guest of `owner` the name that its `namespace` has now, if the grant is for
    /// that guest. `is_kept` says whether that name is the guest's own.
    #[doc(hidden)]
    pub fn hold_name(&mut self, owner: &OwnerName, namespace: &Namespace, is_kept: bool) {
        let covers = match &self.namespaces {
            GrantedNamespaces::Any => true,
            GrantedNamespaces::Named(names) => names.contains(namespace),
        };
        if self.grantee != Grantee::Owner(owner.clone()) {
            return;
        }
        if !is_kept {
            self.kinds.remove(&entry(namespace));
        } else if covers && self.host_namespace.is_none() {
            self.keep_name(namespace);
        }
    }

    /// The namespaces that keep their names. A grant for any owner keeps no name.
    #[doc(hidden)]
    pub fn kept_names(&self) -> impl Iterator<Item = (&OwnerName, Namespace)> {
        let entries = self.kinds.iter().filter(|kind| kind.group == GROUP);
        entries.filter_map(|entry| match &self.grantee {
            Grantee::Owner(owner) => Some((owner, entry.kind.parse().ok()?)),
            Grantee::Any => None,
        })
    }

    pub(super) fn keeps_name(&self, namespace: &Namespace) -> bool {
        self.grantee != Grantee::Any && self.kinds.contains(&entry(namespace))
    }

    /// The kinds of objects that it allows.
    pub(crate) fn object_kinds(&self) -> impl Iterator<Item = &GroupKind> {
        self.kinds.iter().filter(|kind| kind.group != GROUP)
    }
}
