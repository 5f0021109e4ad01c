//! A policy with the field `keepNamespaces` of its grants. A new field in [`Grant`](super::Grant)
//! would break the code that builds one.

use std::{borrow::Cow, collections::BTreeSet};

use k8s_openapi::{
    ClusterResourceScope,
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
};
use kube::{CustomResourceExt as _, Resource, api::ObjectMeta};
use serde::Deserialize;
use serde_json::{Value, json};

use super::HostingPolicy;
use crate::schema::DNS_LABEL;

const GRANT_SCHEMA: &str =
    "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/grants/items";

const DESCRIPTION: &str = "Namespaces of the guest that keep their names in this cluster, at most 64. Many applications have that name in \
    their addresses and in their data. Hanse creates each namespace with the limits of the grant, and refuses the guest if the name is in \
    use here. A guest that runs in `<owner>--<namespace>` stays there until it runs in another cluster.";

/// A [`HostingPolicy`] as the API server stores it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Value")]
#[non_exhaustive]
pub struct WholePolicy {
    /// All other fields.
    pub policy: HostingPolicy,
    /// `keepNamespaces` of each grant, in the order of the grants.
    pub kept_namespaces: Vec<BTreeSet<String>>,
}

impl TryFrom<Value> for WholePolicy {
    type Error = serde_json::Error;

    fn try_from(object: Value) -> Result<Self, Self::Error> {
        let mut kept_namespaces = Vec::new();
        for grant in object["spec"]["grants"].as_array().into_iter().flatten() {
            let names = Option::deserialize(&grant["keepNamespaces"])?;
            kept_namespaces.push(names.unwrap_or_default());
        }
        Ok(Self {
            policy: serde_json::from_value(object)?,
            kept_namespaces,
        })
    }
}

impl Resource for WholePolicy {
    type DynamicType = ();
    type Scope = ClusterResourceScope;

    fn kind(of: &()) -> Cow<'_, str> {
        HostingPolicy::kind(of)
    }

    fn group(of: &()) -> Cow<'_, str> {
        HostingPolicy::group(of)
    }

    fn version(of: &()) -> Cow<'_, str> {
        HostingPolicy::version(of)
    }

    fn plural(of: &()) -> Cow<'_, str> {
        HostingPolicy::plural(of)
    }

    fn meta(&self) -> &ObjectMeta {
        self.policy.meta()
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.policy.meta_mut()
    }
}

impl WholePolicy {
    /// The definition of `HostingPolicy` with all its fields.
    pub(crate) fn crd() -> CustomResourceDefinition {
        let mut crd = json!(HostingPolicy::crd());
        if let Some(grant) = crd.pointer_mut(GRANT_SCHEMA) {
            add_field(grant);
        }
        serde_json::from_value(crd).unwrap_or_else(|_| HostingPolicy::crd())
    }
}

fn add_field(grant: &mut Value) {
    grant["properties"]["keepNamespaces"] = json!({
        "description": DESCRIPTION, "type": "array", "maxItems": 64, "x-kubernetes-list-type": "set",
        "items": {"type": "string", "minLength": 1, "maxLength": 63, "pattern": DNS_LABEL},
    });
    if let Some(rules) = grant["x-kubernetes-validations"].as_array_mut() {
        rules.push(json!({
            "rule": "!has(self.keepNamespaces) || self.owner != '*' && !has(self.__namespace__)",
            "message": "`keepNamespaces` must not be set with `namespace`, or with the owner '*'",
            "fieldPath": ".keepNamespaces",
        }));
    }
}
