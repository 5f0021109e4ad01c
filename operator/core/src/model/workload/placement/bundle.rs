//! A chart that is too large for one workload, or spans namespaces: a main workload and its
//! companions.
//!
//! A companion runs where the main workload does, and is deleted with it. The main workload and the
//! companion name each other, so the author of the main workload gains no rights in the namespace
//! of a companion.

use serde::{Deserialize, Serialize};

use crate::{
    description::MAX_LABELS,
    id::{Namespace, ObjectName, WorkloadKey},
    jurisdiction::common,
    selector::{MAX_RULES, contradiction},
    workload::{PlacementRules, SpecError, WorkloadSpec, is_default, items::check_items},
};

/// The most companions of a workload; the CRD states the same bound.
pub const MAX_COMPANIONS: usize = 32;

/// The ties of one workload of a bundle. Its JSON is that of `spec.bundle`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Bundle {
    /// Equal in all workloads of one version of the chart.
    pub revision: String,
    /// In a companion: the main workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub main: Option<WorkloadRef>,
    /// In the main workload: its companions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub companions: Vec<Companion>,
}

/// Another workload of the same owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadRef {
    /// Its name.
    pub name: ObjectName,
    /// Its namespace; `None` for the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
}

/// One companion of a main workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Companion {
    /// The companion.
    pub workload: WorkloadRef,
    /// Whether a host starts the pods of the main workload only when the companion is ready there.
    #[serde(default, skip_serializing_if = "is_default")]
    pub awaited: bool,
}

impl WorkloadRef {
    /// The workload that this names in the specification of `referrer`.
    #[must_use]
    pub fn key(&self, referrer: &WorkloadKey) -> WorkloadKey {
        WorkloadKey {
            owner: referrer.owner.clone(),
            namespace: self
                .namespace
                .as_ref()
                .unwrap_or(&referrer.namespace)
                .clone(),
            name: self.name.clone(),
        }
    }
}

impl Bundle {
    /// The main workload, where `own` is the workload with these ties.
    #[must_use]
    pub fn main_key(&self, own: &WorkloadKey) -> WorkloadKey {
        self.main
            .as_ref()
            .map_or_else(|| own.clone(), |main| main.key(own))
    }
}

impl PlacementRules {
    /// These rules of a companion, narrowed to the owners, the domicile and the required labels of
    /// its main workload. The error says why the two cannot be combined.
    pub fn within(&self, main: &Self) -> Result<Self, String> {
        let mut rules = self.clone();
        rules.owners = self.owners.within(&main.owners);
        rules.domicile = common(&self.domicile, &main.domicile)
            .ok_or("no jurisdiction is in the `placement.domicile` of both")?;
        let disagreement =
            |label: &str| format!("no member can have the label '{label}' as both require it");
        for (label, value) in &main.match_labels {
            let own = rules.match_labels.insert(label.clone(), value.clone());
            if own.is_some_and(|own| own != *value) {
                return Err(disagreement(label));
            }
        }
        let expressions = main.match_expressions.iter();
        let added = expressions.filter(|expression| !self.match_expressions.contains(expression));
        rules.match_expressions.extend(added.cloned());
        if rules == *self {
            return Ok(rules);
        }
        if let Some(label) = contradiction(&rules.match_labels, &rules.match_expressions) {
            return Err(disagreement(label));
        }
        if rules.match_labels.len() > MAX_LABELS || rules.match_expressions.len() > MAX_RULES {
            return Err(format!(
                "together they require more than {MAX_LABELS} labels or {MAX_RULES} expressions"
            ));
        }
        rules.check_domicile().map_err(|error| error.to_string())?;
        Ok(rules)
    }
}

impl WorkloadSpec {
    /// The main workload, if `own` is a companion.
    #[must_use]
    pub fn main_workload(&self, own: &WorkloadKey) -> Option<WorkloadKey> {
        Some(self.bundle.as_ref()?.main.as_ref()?.key(own))
    }

    /// The companions that `own` lists.
    #[must_use]
    pub fn companions(&self, own: &WorkloadKey) -> Vec<WorkloadKey> {
        self.bundle
            .iter()
            .flat_map(|it| &it.companions)
            .map(|it| it.workload.key(own))
            .collect()
    }

    pub(in crate::model::workload) fn check_bundle(&self) -> Result<(), SpecError> {
        let Some(bundle) = &self.bundle else {
            return Ok(());
        };
        check_items(
            "bundle.companions",
            &bundle.companions,
            MAX_COMPANIONS,
            |_| {
                bundle
                    .main
                    .is_some()
                    .then(|| "must be absent beside `bundle.main`".to_owned())
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn rules(mut limits: Value) -> PlacementRules {
        limits["mode"] = json!("Duplicated");
        serde_json::from_value(limits).unwrap()
    }

    #[test]
    fn a_companion_gets_the_limits_of_its_main_workload_and_keeps_its_own() {
        let exists = |label: &str| json!({"key": label, "operator": "Exists"});
        for (field, own, main, expected) in [
            ("owners", json!(null), json!([]), json!([])),
            ("owners", json!(["*"]), json!(["beta"]), json!(["beta"])),
            ("owners", json!([]), json!(null), json!([])),
            ("owners", json!(null), json!(["*"]), json!(null)),
            (
                "owners",
                json!(["beta", "coop"]),
                json!(["coop", "delta"]),
                json!(["coop"]),
            ),
            ("domicile", json!([]), json!(["EU"]), json!(["EU"])),
            ("domicile", json!(["CH"]), json!([]), json!(["CH"])),
            (
                "domicile",
                json!(["DE", "US"]),
                json!(["EU", "US-CA"]),
                json!(["DE", "US-CA"]),
            ),
            (
                "domicile",
                json!(["EEA"]),
                json!(["EFTA"]),
                json!(["IS", "LI", "NO"]),
            ),
            (
                "matchLabels",
                json!({"disk": "ssd"}),
                json!({"pci": "yes"}),
                json!({"disk": "ssd", "pci": "yes"}),
            ),
            (
                "matchExpressions",
                json!([exists("disk")]),
                json!([exists("pci"), exists("disk")]),
                json!([exists("disk"), exists("pci")]),
            ),
        ] {
            let [own, main, expected] =
                [own, main, expected].map(|value| rules(json!({field: value})));
            assert_eq!(own.within(&main).as_ref(), Ok(&expected));
            // An operator recognises the stored version of a companion by this.
            assert_eq!(own.within(&expected).as_ref(), Ok(&expected));
            assert_eq!(expected.within(&main).as_ref(), Ok(&expected));
        }
    }

    #[test]
    fn limits_that_exclude_each_other_are_named() {
        let ssd = || json!({"matchLabels": {"disk": "ssd"}});
        for (own, main, words) in [
            (
                json!({"domicile": ["CH"]}),
                json!({"domicile": ["EU"]}),
                "`placement.domicile`",
            ),
            (
                ssd(),
                json!({"matchLabels": {"disk": "hdd"}}),
                "label 'disk'",
            ),
            (
                ssd(),
                json!({"matchExpressions": [{"key": "disk", "operator": "DoesNotExist"}]}),
                "label 'disk'",
            ),
        ] {
            let error = rules(own).within(&rules(main)).unwrap_err();
            assert!(error.contains(words), "{error}");
        }
    }
}
