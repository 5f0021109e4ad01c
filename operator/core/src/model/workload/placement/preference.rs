//! The members that a workload prefers.

use serde::{Deserialize, Serialize};

use crate::{
    expression::{Expression, MAX_EXPRESSION, MEMBER},
    selector::{Labelled, MAX_RULES},
    workload::{Mode, PlacementRules, SpecError, WorkloadSpec, items::check_items},
};

/// The most preferences of a workload; the CRD states the same bound.
pub const MAX_PREFERENCES: usize = 4;

/// Which members come before others. Its JSON is the one that users write.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Preference {
    /// These come before the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<Labelled>,
    /// Alternatively: by the price of a replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<PricePreference>,
    /// Instead: by which of its images are there already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<ImagePreference>,
    /// How much it counts, 1 to [`MAX_WEIGHT`]: all rules together decide then, not the first that
    /// tells two members apart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
}

/// The highest weight; the CRD states the same bound.
pub const MAX_WEIGHT: u32 = 100;

/// How many replicas some members get. Its JSON is the one that users write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Weight {
    /// Which members.
    pub members: Labelled,
    /// For each that a member of weight 1 gets: 1 to [`MAX_WEIGHT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u32>,
    /// Each of them gets so many of each object before others get more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<u32>,
    /// None of them has more of an object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<u32>,
}

/// Which prices come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PricePreference {
    /// The lowest price first, and unknown prices last.
    Lowest,
}

/// Which images come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ImagePreference {
    /// Members whose nodes have the images, so that pods start without a pull.
    Present,
}

/// The weight of a member without a rule in `weights`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Division {
    /// Equal weights.
    #[default]
    Evenly,
    /// As many replicas as it could run in all.
    ByCapacity,
    /// How well it meets the preferences, which have weights.
    ByPreference,
}

/// When replicas move though they could stay.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rebalance {
    /// Never.
    #[default]
    Never,
    /// When others could run more of it.
    WhenUneven,
}

/// The most that `placement.movesPerHour` may say; the CRD states the same bound.
pub const MAX_MOVES: u32 = 100_000;

/// The last second of the year 9999: later times cannot be written.
const LAST_SECOND: i64 = 253_402_300_799;

impl Preference {
    /// Its fault, as a phrase after its name.
    fn objection(&self) -> Option<String> {
        if let Some(weight) = self.weight.filter(|it| !(1..=MAX_WEIGHT).contains(it)) {
            return Some(wrong_weight(weight));
        }
        match (&self.members, self.price, self.images) {
            (Some(members), None, None) if members.is_all() => {
                Some("must name a label in `members`".to_owned())
            }
            (Some(members), None, None) => members.objection(),
            (None, Some(PricePreference::Lowest), None)
            | (None, None, Some(ImagePreference::Present)) => None,
            _ => Some("must have one of `members`, `price` and `images`".to_owned()),
        }
    }
}

impl Weight {
    /// Its fault, as a phrase after its name.
    fn objection(&self) -> Option<String> {
        let Self {
            weight, min, max, ..
        } = *self;
        if weight.or(min).or(max).is_none() {
            return Some("must have a `weight`, a `min` or a `max`".to_owned());
        }
        if let Some(weight) = weight.filter(|it| !(1..=MAX_WEIGHT).contains(it)) {
            return Some(wrong_weight(weight));
        }
        if min == Some(0) || max.is_some_and(|max| max < min.unwrap_or(1)) {
            return Some(
                "must have a `min` and a `max` of at least 1, and a `min` that is not more than the `max`".to_owned(),
            );
        }
        if self.members.is_all() {
            return Some("must name a label in `members`".to_owned());
        }
        self.members.objection()
    }
}

fn wrong_weight(weight: u32) -> String {
    format!("must have a `weight` from 1 to {MAX_WEIGHT}, not {weight}")
}

impl PlacementRules {
    /// Whether it uses any rule of [`Level::CHOICES`](crate::level::Level::CHOICES): timetable,
    /// prices, preferences, rebalancing, CEL or affinity.
    pub(in crate::model::workload) fn chooses(&self) -> bool {
        let is_picky = self.max_price.is_some() || self.cel.is_some();
        is_picky
            || !self.prefer.is_empty()
            || !self.weights.is_empty()
            || self.divide != Division::Evenly
            || self.has_affinity()
            || self.rebalance != Rebalance::Never
            || self.rebalance_until.is_some()
            || self.moves_per_hour.is_some()
            || !self.replicas_at.is_empty()
    }
}

impl WorkloadSpec {
    /// As far as all builds agree on it: part of [`WorkloadSpec::check`].
    pub(in crate::model::workload) fn check_choice(&self) -> Result<(), SpecError> {
        let PlacementRules {
            mode,
            prefer,
            weights,
            divide,
            spread,
            cel,
            rebalance_until,
            moves_per_hour,
            ..
        } = &self.placement;
        if moves_per_hour.is_some_and(|moves| !(1..=MAX_MOVES).contains(&moves)) {
            return Err(SpecError::OutOfRange {
                field: "placement.movesPerHour",
                expected: "from 1 to 100000",
            });
        }
        if rebalance_until.is_some_and(|until| !(0..=LAST_SECOND).contains(&until)) {
            return Err(SpecError::OutOfRange {
                field: "placement.rebalanceUntil",
                expected: "a time from 1970 to 9999",
            });
        }
        let is_weighed = prefer.iter().any(|rule| rule.weight.is_some());
        check_items("placement.prefer", prefer, MAX_PREFERENCES, |rule| {
            let lacks = is_weighed && rule.weight.is_none();
            let words = "must have a `weight`, because another preference has one";
            lacks.then(|| words.to_owned()).or_else(|| rule.objection())
        })?;
        if *divide == Division::ByPreference && !is_weighed {
            return Err(SpecError::OutOfRange {
                field: "placement.divide",
                expected: "'Evenly' or 'ByCapacity' unless all of `placement.prefer` have a `weight`",
            });
        }
        let is_uneven = *divide != Division::Evenly;
        check_items("placement.weights", weights, MAX_RULES, |rule| {
            let two = is_uneven && rule.weight.is_some();
            let words = "must have no `weight` unless `placement.divide` is 'Evenly'";
            two.then(|| words.to_owned()).or_else(|| rule.objection())
        })?;
        for (field, is_used) in [
            ("placement.weights", !weights.is_empty()),
            ("placement.divide", is_uneven),
        ] {
            if is_used && (*mode != Mode::Divided || !spread.is_empty()) {
                return Err(SpecError::NotDivided { field });
            }
        }
        let length = cel.as_ref().map_or(1, |text| text.chars().count());
        if (1..=MAX_EXPRESSION).contains(&length) {
            Ok(())
        } else {
            let message = format!("must have 1 to {MAX_EXPRESSION} characters, not {length}");
            Err(SpecError::Expression { message })
        }
    }

    /// Two builds might accept different expressions, so only the author's operator compiles them.
    pub(in crate::model::workload) fn check_expression(&self) -> Result<(), SpecError> {
        let compiled = self.placement.cel.as_deref();
        let compiled = compiled.map(|text| Expression::about(MEMBER, text));
        let compiled = compiled.transpose();
        compiled.map_or_else(|message| Err(SpecError::Expression { message }), |_| Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    fn refusal(change: impl Fn(&mut PlacementRules)) -> String {
        let web = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {}});
        let mut rules = PlacementRules::new(Mode::Divided);
        change(&mut rules);
        let spec = WorkloadSpec::new(vec![web], rules, &"shop".parse().unwrap());
        let checked = spec.and_then(|spec| spec.check_as_author());
        checked.map_or_else(|error| error.to_string(), |()| "none".to_owned())
    }

    #[test]
    fn a_preference_is_about_labels_or_the_price_and_a_weight_has_a_range() {
        let prefer = |written: serde_json::Value| {
            let rule: Preference = serde_json::from_value(written).unwrap();
            refusal(|rules| rules.prefer = vec![rule.clone()])
        };
        let weigh = |members: serde_json::Value, weight: u32, mode: Mode| {
            refusal(|rules| {
                let members = serde_json::from_value(members.clone()).unwrap();
                rules.mode = mode;
                rules.weights = vec![Weight {
                    members,
                    weight: Some(weight),
                    min: None,
                    max: None,
                }];
            })
        };
        let bound = |rule: serde_json::Value| {
            refusal(|rules| {
                rules.divide = Division::ByCapacity;
                rules.weights = vec![serde_json::from_value(rule.clone()).unwrap()];
            })
        };
        let own = json!({"matchLabels": {"site": "own"}});
        let cases = [
            (prefer(json!({"members": own})), "none"),
            (prefer(json!({"price": "Lowest"})), "none"),
            (
                prefer(json!({"members": own, "price": "Lowest"})),
                "`placement.prefer[0]` must have one of `members`, `price` and `images`",
            ),
            (
                prefer(json!({"members": {}})),
                "`placement.prefer[0]` must name a label in `members`",
            ),
            (
                refusal(|rules| rules.prefer = vec![Preference::default(); 5]),
                "`placement.prefer` must have at most 4 items, not 5",
            ),
            (weigh(own.clone(), 3, Mode::Divided), "none"),
            (
                weigh(own.clone(), 0, Mode::Divided),
                "`placement.weights[0]` must have a `weight` from 1 to 100, not 0",
            ),
            (
                weigh(json!({}), 3, Mode::Divided),
                "`placement.weights[0]` must name a label in `members`",
            ),
            (
                weigh(own.clone(), 3, Mode::Duplicated),
                "`placement.weights` must be used with mode 'Divided' and without `placement.spread`, which has its own rules for it",
            ),
            (bound(json!({"members": own, "min": 2, "max": 2})), "none"),
            (
                bound(json!({"members": own, "min": 3, "max": 2})),
                "`placement.weights[0]` must have a `min` and a `max` of at least 1, and a `min` that is not more than the `max`",
            ),
            (
                bound(json!({"members": own})),
                "`placement.weights[0]` must have a `weight`, a `min` or a `max`",
            ),
            (
                bound(json!({"members": own, "weight": 2})),
                "`placement.weights[0]` must have no `weight` unless `placement.divide` is 'Evenly'",
            ),
            (
                refusal(|rules| {
                    rules.divide = Division::ByPreference;
                    rules.prefer =
                        vec![serde_json::from_value(json!({"price": "Lowest"})).unwrap()];
                }),
                "`placement.divide` must be 'Evenly' or 'ByCapacity' unless all of `placement.prefer` have a `weight`",
            ),
            (
                refusal(|rules| {
                    rules.together = BTreeSet::from(["db".parse().unwrap()]);
                    rules.apart = rules.together.clone();
                }),
                "`placement.apart[0]` names 'db', and `placement.together` does, too",
            ),
        ];
        for (found, expected) in cases {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn what_no_member_can_be_is_refused_with_what_to_write_instead() {
        let cel = |text: &str| refusal(|rules| rules.cel = Some(text.to_owned()));
        let cases = [
            (cel("member.prices.cpu < 20000"), "none"),
            (
                cel(""),
                "`placement.require.cel` must have 1 to 1024 characters, not 0",
            ),
            (
                cel("object.name == 'riga'"),
                "`placement.require.cel` must not use `object` here, where only `member` may be used",
            ),
            (
                cel("member.onwer == 'acme'"),
                "`placement.require.cel` must not ask for `member.onwer`: a member has only `jurisdiction`, `labels`, `name`, `owner`, \
                 `prices`, `provider`, `region`",
            ),
            (
                cel("has(member.labels.gpu) && member.labels.gpu == 'h200'"),
                "none",
            ),
            (
                refusal(|rules| {
                    rules.domicile = BTreeSet::from(["CH".into(), "EU".into()]);
                    rules.match_labels = [("hanse.dev/jurisdiction".into(), "US-CA".into())].into();
                }),
                "no member can be both in `placement.domicile` (CH, EU) and in US-CA, as `placement.require` asks: leave one of them out",
            ),
        ];
        for (found, expected) in cases {
            assert_eq!(found, expected);
        }
    }
}
