//! Scheduling preferences and replica weights of a `FederatedWorkload`.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::selector::MemberSelector;

/// A scheduling preference that ranks members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("(has(self.members) ? 1 : 0) + (has(self.price) ? 1 : 0) + (has(self.images) ? 1 : 0) == 1")
    .message("a preference must have one of `members`, `price` and `images`"))]
#[serde(rename_all = "camelCase")]
pub struct Preference {
    /// Prefers members that match this label selector.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<MemberSelector>,
    /// Alternative to `members`. `Lowest` prefers members where a replica costs less. Members without prices rank last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "PricePreference")]
    pub price: Option<PricePreference>,
    /// Alternative to `members`. `Present` prefers members whose nodes already have the workload's images. A member with
    /// unlimited capacity does not report its images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "ImagePreference")]
    pub images: Option<ImagePreference>,
    /// Weight of the preference, 1 to 100. Weighted preferences are summed: a member that meets a preference scores its
    /// full weight, and a higher price or missing images score a part. Set a weight on all preferences or on none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub weight: Option<i32>,
}

/// Replica weight and limits for selected members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[x_kube(validation = Rule::new("has(self.weight) || has(self.min) || has(self.max)")
    .message("a rule must have `weight`, `min` or `max`"))]
#[x_kube(validation = Rule::new("!has(self.min) || !has(self.max) || self.min <= self.max")
    .message("`min` must not be more than `max`")
    .field_path(".min"))]
#[serde(rename_all = "camelCase")]
pub struct Weight {
    /// Label selector for the members. Use the label `hanse.dev/member` to select a single member.
    pub members: MemberSelector,
    /// Relative weight, 1 to 100. Weight 2 gets twice the replicas of weight 1. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub weight: Option<i32>,
    /// Minimum replicas of each divided object per selected member. They are assigned first and removed last. Replicas
    /// running elsewhere do not move to meet the minimum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub min: Option<i32>,
    /// Maximum replicas of each object per selected member. Excess replicas move if another member has capacity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100_000))]
    pub max: Option<i32>,
}

/// Strategy for dividing replicas among members.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum Division {
    /// Equal shares.
    #[default]
    Evenly,
    /// In proportion to each member's free capacity.
    ByCapacity,
    /// In proportion to each member's score on `prefer`.
    ByPreference,
}

/// Policy for rebalancing running replicas.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub enum Rebalance {
    /// Never.
    #[default]
    Never,
    /// When other members could run more replicas.
    WhenUneven,
}

/// Ranking of members by price.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum PricePreference {
    /// Prefer the lowest price.
    Lowest,
}

/// Ranking of members by image locality.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum ImagePreference {
    /// Prefer members that already have the images.
    Present,
}
