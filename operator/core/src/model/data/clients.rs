//! The names of objects that `CloudNativePG` creates in each cluster for that cluster alone. A
//! client that uses such a name fails outside the primary's member.

use std::collections::BTreeSet;

use crate::{
    id::WorkloadKey,
    json::Json,
    workload::{WorkloadSpec, references},
};

/// A name in a workload's manifests that may belong to a database of that name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LocalName {
    /// The Service `NAME-rw`.
    Service(String),
    /// The Secret `NAME-app`, which the workload does not bring.
    Secret(String),
}

impl WorkloadSpec {
    /// The names in its manifests that have the form of a database's local names. The values of
    /// Secrets are sealed, and not searched.
    #[must_use]
    pub fn local_names(&self) -> BTreeSet<LocalName> {
        let mut names = BTreeSet::new();
        for manifest in &self.manifests {
            let mut unvisited = vec![manifest.object()];
            while let Some(value) = unvisited.pop() {
                unvisited.extend(value.parts());
                names.extend(services_in(value));
            }
            for id in references(manifest.object()) {
                if let Some(cluster) = id.name.strip_suffix("-app")
                    && id.group_kind.kind == "Secret"
                    && self.manifests.iter().all(|own| own.id() != id)
                {
                    names.insert(LocalName::Secret(cluster.to_owned()));
                }
            }
        }
        names
    }

    /// The problem and its remedy, if `name` belongs to the `database` with `key`, and this
    /// workload may run without that database's primary.
    #[must_use]
    pub fn misuse_of(
        &self,
        name: &LocalName,
        key: &WorkloadKey,
        database: &Self,
    ) -> Option<String> {
        let mut manifests = database.manifests.iter();
        let cluster = manifests.find(|manifest| database.is_driven(manifest))?;
        if self.placement.together.contains(&key.name) {
            return None;
        }
        let login = &cluster.object()["spec"]["bootstrap"];
        let is_generated = login.parts().all(|method| method["secret"].is_null());
        match name {
            LocalName::Service(name) if *name == cluster.name => Some(format!(
                "it calls Service '{name}-rw', which is read-only or missing outside the primary's member: \
                 call '{name}-primary' to write, or '{name}-r' to read locally"
            )),
            LocalName::Secret(name) if *name == cluster.name && is_generated => Some(format!(
                "it uses Secret '{name}-app', which CloudNativePG generates only in the first primary's member: \
                 copy the login into a Secret with the label `hanse.dev/shareable`, and name that Secret in `references` and in \
                 `bootstrap.initdb.secret` of workload '{}'",
                key.name
            )),
            LocalName::Service(_) | LocalName::Secret(_) => None,
        }
    }
}

fn services_in(value: &Json) -> impl Iterator<Item = LocalName> {
    let text = value.as_str().filter(|text| text.contains("-rw"));
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '-';
    let words = text
        .into_iter()
        .flat_map(move |text| text.split(is_separator));
    words.filter_map(|word| Some(LocalName::Service(word.strip_suffix("-rw")?.to_owned())))
}
