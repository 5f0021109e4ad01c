//! The unused part of a cluster's `ResourceQuota`s, for the pods of each namespace.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{MAX_QUOTAS, Resources};

/// The rest of each quota for pods, by namespace and name.
#[derive(Debug, Default)]
pub(super) struct Quotas(BTreeMap<String, BTreeMap<String, Resources>>);

impl Quotas {
    pub(super) fn forget(&mut self) {
        self.0.clear();
    }

    /// Sets or removes a `ResourceQuota`.
    pub(super) fn set(&mut self, (namespace, name): (&str, &str), quota: Option<&Value>) {
        let left = quota.and_then(left);
        let quotas = self.0.entry(namespace.to_owned()).or_default();
        match left {
            Some(left) => drop(quotas.insert(name.to_owned(), left)),
            None => drop(quotas.remove(name)),
        }
        if quotas.is_empty() {
            self.0.remove(namespace);
        }
    }

    /// The rest in each namespace with a quota, for at most [`MAX_QUOTAS`] namespaces. Further
    /// namespaces count as unlimited, and their API server refuses the excess.
    pub(super) fn left(&self) -> BTreeMap<String, Resources> {
        let namespaces = self.0.iter().take(MAX_QUOTAS);
        let left = namespaces.map(|(namespace, quotas)| {
            let quotas = quotas.values().cloned();
            let all = quotas.reduce(|left, quota| left.at_most(&quota));
            (namespace.clone(), all.unwrap_or_default().bounded())
        });
        left.collect()
    }
}

/// The rest of a quota for pods. `None` if it has scopes, limits no pod resource, or has no usage
/// yet.
///
/// Its status is exact: an API server counts a pod there before it accepts it.
fn left(quota: &Value) -> Option<Resources> {
    let is_scoped = ["scopes", "scopeSelector"]
        .iter()
        .any(|field| !quota["spec"][field].is_null());
    let of_pods = |field: &str| of_pods(quota["status"][field].as_object()?);
    let hard = of_pods("hard").filter(|_| !is_scoped)?;
    Some(hard.minus(&of_pods("used").unwrap_or_default(), 1))
}

/// The amounts that limit pod requests; `None` if there are none.
fn of_pods<'a, T: Clone + Into<Value> + 'a>(
    amounts: impl IntoIterator<Item = (&'a String, &'a T)>,
) -> Option<Resources> {
    let amounts = amounts.into_iter();
    let amounts = amounts.filter_map(|(name, amount)| Some((of_pod(name)?, amount)));
    // Where two names mean the same, the smaller amount counts.
    let amounts = amounts.map(|(name, amount)| {
        let amount = [(name.to_owned(), amount.clone().into())];
        Resources::of(&Value::Object(amount.into_iter().collect()))
    });
    amounts.reduce(|least, amount| least.at_most(&amount))
}

/// The room for pods under an unused quota with these amounts; empty if it does not limit pods.
pub(crate) fn granted(quota: &BTreeMap<String, String>) -> Resources {
    of_pods(quota).unwrap_or_default()
}

/// The pod resource behind a name in a quota; `None` if pods do not request it.
fn of_pod(name: &str) -> Option<&str> {
    match name.strip_prefix("requests.") {
        Some(requested) => (requested != "storage").then_some(requested),
        None if name == "count/pods" => Some("pods"),
        None => ["cpu", "memory", "ephemeral-storage", "pods"]
            .contains(&name)
            .then_some(name),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn quota(hard: &Value, used: &Value) -> Value {
        json!({"spec": {"hard": hard}, "status": {"hard": hard, "used": used}})
    }

    #[test]
    fn the_least_that_any_quota_leaves_counts() {
        let mut quotas = Quotas::default();
        let most = json!({"requests.cpu": 8, "cpu": 6, "limits.cpu": 1, "requests.storage": 1, "services": 0});
        let first = quota(&most, &json!({"requests.cpu": "1500m", "cpu": "1500m"}));
        quotas.set(("shop", "first"), Some(&first));
        let pods = quota(
            &json!({"cpu": 100, "count/pods": 3}),
            &json!({"count/pods": 2}),
        );
        quotas.set(("shop", "pods"), Some(&pods));
        let left = |quotas: &Quotas| serde_json::to_value(quotas.left()).unwrap();
        assert_eq!(
            left(&quotas),
            json!({"shop": {"cpu": 4_500, "pods": 1_000}})
        );
        quotas.set(("shop", "first"), None);
        assert_eq!(
            left(&quotas),
            json!({"shop": {"cpu": 100_000, "pods": 1_000}})
        );
        quotas.set(("shop", "pods"), None);
        assert_eq!(left(&quotas), json!({}));
    }

    #[test]
    fn a_quota_for_some_pods_or_of_something_else_or_that_is_not_counted_yet_limits_nothing() {
        let mut scoped = quota(&json!({"pods": 1}), &json!({}));
        scoped["spec"]["scopes"] = json!(["BestEffort"]);
        let new = json!({"spec": {"hard": {"pods": 1}}});
        let others = quota(&json!({"services": 1}), &json!({}));
        for quota in [scoped, new, others] {
            let mut quotas = Quotas::default();
            quotas.set(("shop", "some"), Some(&quota));
            assert_eq!(quotas.left(), BTreeMap::new(), "{quota}");
        }
    }
}
