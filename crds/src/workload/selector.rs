//! Label selectors for members.

use std::collections::{BTreeMap, BTreeSet};

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema;

/// Label selector for members. All requirements must match. The labels are the same as for `placement.require`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSelector {
    /// Labels that the member must have, with exactly these values. At most 64.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::labels")]
    pub match_labels: BTreeMap<String, String>,
    /// Label selector requirements, all of which must match. At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub match_expressions: Vec<LabelExpression>,
}

impl MemberSelector {
    /// Whether the selector matches all members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.match_labels.is_empty() && self.match_expressions.is_empty()
    }
}

/// A label selector requirement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)")
    .message("`values` must have a value for 'In' and 'NotIn', and none for 'Exists' and 'DoesNotExist'")
    .field_path(".values"))]
#[serde(rename_all = "camelCase")]
pub struct LabelExpression {
    /// The label key that the requirement applies to.
    #[schemars(length(min = 1, max = 317))]
    pub key: String,
    /// `In`: the label's value is in `values`. `NotIn`: the label is absent or its value is not in `values`. `Exists`: the
    /// label is present. `DoesNotExist`: the label is absent.
    pub operator: LabelOperator,
    /// Label values for `In` and `NotIn`. At most 64.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 63)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub values: BTreeSet<String>,
}

/// The operator of a label selector requirement.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum LabelOperator {
    /// The label's value is in the list.
    In,
    /// The label is absent or its value is not in the list.
    NotIn,
    /// The label is present.
    Exists,
    /// The label is absent.
    DoesNotExist,
}
