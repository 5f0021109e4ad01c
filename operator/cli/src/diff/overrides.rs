//! Shows the effect of a workload's overrides on its objects in each member. It needs only the
//! `Member` objects of the local cluster.

use std::collections::BTreeMap;

use hanse_core::{
    command::Attributes,
    id::{MemberName, OwnerName},
    strict,
    trial::{Alike, Effect, Tried, alike, hide_secrets},
    workload::{Manifest, Override, check_overrides, overridden},
};
use hanse_crds::{FederatedWorkloadSpec, Member};
use kube::ResourceExt;
use serde_json::Value;

/// The objects of a workload, each by its kind and name.
type Objects = BTreeMap<String, Value>;

/// The changes that the overrides make, in the same form as the hosts' answers about an edit.
pub(super) fn tried(members: &[Member], spec: &FederatedWorkloadSpec) -> Vec<Alike> {
    let tried = members.iter().filter_map(|member| {
        let changes = changes(member, spec).unwrap_or_else(Tried::refused);
        Some((member.name_any().parse().ok()?, changes))
    });
    alike(tried.collect())
}

fn changes(member: &Member, spec: &FederatedWorkloadSpec) -> Result<Tried, String> {
    let written = FederatedWorkloadSpec {
        overrides: Vec::new(),
        ..spec.clone()
    };
    let mut written = objects(member, &written)?;
    let objects = objects(member, spec)?.into_iter();
    let objects = objects.map(|(name, after)| {
        let before = written.remove(&name).unwrap_or_default();
        let refused = None;
        let effect = Effect {
            before,
            after,
            refused,
        };
        (name, effect)
    });
    let mut objects: BTreeMap<_, _> = objects.filter(|(_, it)| it.before != it.after).collect();
    for effect in objects.values_mut() {
        hide_secrets(&mut effect.before, &mut effect.after);
    }
    Ok(Tried {
        objects,
        ..Tried::default()
    })
}

/// The objects as they are in `member`. The error says why it would refuse them.
fn objects(member: &Member, spec: &FederatedWorkloadSpec) -> Result<Objects, String> {
    let manifests = spec.manifests.iter().cloned().map(Manifest::try_from);
    let manifests: Result<Vec<_>, _> = manifests.collect();
    let manifests = manifests.map_err(|error| error.to_string())?;
    let overrides = spec.overrides.iter().map(|written| {
        // The ledger's are the same JSON.
        let written = serde_json::to_value(written)?;
        strict::read(written)
    });
    let overrides: Result<Vec<Override>, serde_json::Error> = overrides.collect();
    let overrides = overrides.map_err(|error| error.to_string())?;
    check_overrides(&manifests, &overrides).map_err(|error| error.to_string())?;
    let attributes = attributes(member);
    let name = member.name_any().parse::<MemberName>();
    let name = name.map_err(|error| error.to_string())?;
    let owner = member.status.as_ref().and_then(|it| it.owner.clone());
    let owner = owner.unwrap_or_default().parse::<OwnerName>();
    let owner = owner.map_err(|error| error.to_string())?;
    let label = |key: &str| attributes.label((&name, &owner), key);
    let changed = overridden(&manifests, &overrides, label).map_err(|error| error.to_string())?;
    let objects = changed.iter();
    Ok(objects
        .map(|manifest| (manifest.to_string(), manifest.object().into()))
        .collect())
}

fn attributes(member: &Member) -> Attributes {
    let text = |field: &Option<String>| field.clone().unwrap_or_default();
    Attributes {
        provider: text(&member.spec.provider),
        region: text(&member.spec.region),
        jurisdiction: text(&member.spec.jurisdiction),
        labels: member.spec.labels.clone(),
        ..Attributes::default()
    }
}

#[cfg(test)]
mod tests {
    use hanse_crds::Lease;
    use serde_json::json;

    use super::*;
    use crate::{diff::Changes, table::Paint, testing};

    fn members() -> Vec<Member> {
        ["bergen", "lubeck", "riga"]
            .map(|name| {
                let mut member = testing::member(name, "acme", Lease::Held);
                member.spec.provider =
                    Some(if name == "riga" { "tet" } else { "hetzner" }.to_owned());
                member.spec.region = (name != "riga").then(|| format!("{name}-1"));
                member
            })
            .into()
    }

    fn spec(overrides: &Value) -> FederatedWorkloadSpec {
        let containers = json!([{"name": "app", "image": "ghcr.io/acme/web:1"}]);
        let web = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"replicas": 3, "template": {"spec": {"containers": containers}}},
        });
        serde_json::from_value(json!({"manifests": [web], "overrides": overrides})).unwrap()
    }

    #[test]
    fn members_with_the_same_differences_are_shown_together_and_who_would_refuse() {
        let mirrored = json!([
            {"members": {"matchLabels": {"hanse.dev/provider": "hetzner"}}, "imageRegistry": "mirror.example"},
            {"merge": {"metadata": {"labels": {"region": "$(member:hanse.dev/region)"}}}},
        ]);
        let shown = |overrides: &Value| {
            let changes = Changes::new("shop", "web", &tried(&members(), &spec(overrides)));
            crate::diff::render(&changes, Paint::Plain)
        };
        insta::assert_snapshot!(shown(&json!([mirrored[0]])));
        insta::assert_snapshot!(shown(&mirrored));
    }

    #[test]
    fn an_override_that_the_federation_would_refuse_is_refused_for_all() {
        let wrong = json!([{"manifests": {"kind": "Service"}, "merge": {"a": "b"}}]);
        let tried = tried(&members(), &spec(&wrong));
        let words = "`overrides[0]` is for Service '*', and no manifest is that";
        assert_eq!(
            (tried.len(), tried[0].tried.refused.as_deref()),
            (1, Some(words))
        );
    }
}
