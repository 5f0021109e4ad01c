//! The rules of a specification that can be checked without a cluster.

use super::{
    MAX_MANIFESTS, MAX_SPREAD, MAX_STANDBYS, Manifest, Mode, PlacementRules, STOP_ANNOTATION,
    SpecError, WorkloadSpec,
    check_manifest::{check_exported, check_manifests},
    check_overrides,
    items::check_items,
};
use crate::{
    id::Namespace,
    selector::{MAX_RULES, contradiction},
};

impl WorkloadSpec {
    /// The checks of [`WorkloadSpec::new`], for a specification that arrived as bytes: every
    /// replica repeats them.
    pub fn check(&self, namespace: &Namespace) -> Result<(), SpecError> {
        self.check_source()?;
        if !(1..=MAX_MANIFESTS).contains(&self.manifests.len()) {
            return Err(SpecError::ManifestCount(self.manifests.len()));
        }
        check_manifests(&self.manifests, namespace)?;
        self.check_counts()?;
        self.check_timetable()?;
        self.check_data()?;
        self.check_stops(!self.has_edition())?;
        self.check_bundle()?;
        self.check_routes()?;
        self.placement.owners.check()?;
        self.check_fencing()?;
        self.check_requirements()?;
        self.check_choice()?;
        self.placement.check_affinity()?;
        check_overrides(&self.manifests, &self.overrides)?;
        self.check_health_rules()?;
        self.check_rollout()?;
        self.check_size()
    }

    /// Further checks by the author's operator. The ledger omits them, so that builds without these
    /// rules apply a workload alike.
    pub fn check_as_author(&self) -> Result<(), SpecError> {
        self.check_expression()?;
        self.check_routes()?;
        self.placement.check_domicile()?;
        self.check_schedules()?;
        self.check_parts()?;
        self.check_gates()?;
        self.check_jobs()?;
        self.with_newest_rules().check_stops(false)?;
        self.manifests.iter().try_for_each(|manifest| {
            manifest.own_on_immutable()?;
            manifest.egress()?;
            manifest.own_divide()?;
            manifest.own_external()?;
            manifest.own_endpoints()?;
            manifest.own_step()?;
            manifest.own_run_on()?;
            check_exported(manifest)
        })
    }

    /// Rules that no member can meet are a mistake, not a wish to run nowhere.
    fn check_requirements(&self) -> Result<(), SpecError> {
        let rules = &self.placement;
        let PlacementRules { spread, mode, .. } = rules;
        check_items("placement.spread", spread, MAX_SPREAD, |rule| {
            rule.objection(*mode).map(str::to_owned)
        })?;
        let (field, expressions) = (
            "placement.require.matchExpressions",
            &rules.match_expressions,
        );
        check_items(field, expressions, MAX_RULES, |_| None)?;
        let (field, tolerations) = ("placement.tolerations", &rules.tolerations);
        check_items(field, tolerations, MAX_RULES, |_| None)?;
        let mut expressions = rules.match_expressions.iter();
        if let Some(expression) = expressions.find(|it| !it.is_complete()) {
            let key = expression.key.clone();
            return Err(SpecError::LabelExpression { key });
        }
        match contradiction(&rules.match_labels, &rules.match_expressions) {
            Some(key) => Err(SpecError::Contradiction {
                key: key.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// An object that cannot be stopped cannot be promised to run only once. `as_level_2` exempts
    /// the kinds that level 2 took for built in.
    fn check_stops(&self, as_level_2: bool) -> Result<(), SpecError> {
        let standby = self.failover.standby;
        if standby > MAX_STANDBYS {
            return Err(SpecError::TooManyStandbys(standby));
        }
        if standby > 0 && self.placement.mode == Mode::Duplicated {
            return Err(SpecError::StandbyEverywhere);
        }
        let asked = match self.placement.mode {
            Mode::Single => "mode 'Single'",
            Mode::Divided | Mode::Duplicated if standby > 0 => "`failover.standby`",
            Mode::Divided | Mode::Duplicated => "`failover.onDisconnect: Stop`",
        };
        for manifest in &self.manifests {
            let must_stop = self.stops_with_lease() || standby > 0;
            let is_exempt =
                as_level_2 && manifest.group_kind().was_built_in() || self.is_driven(manifest);
            let is_known =
                self.knows_kind_of(manifest) || manifest.annotation(STOP_ANNOTATION).is_some();
            if (manifest.stop()?.is_none() || !is_known) && must_stop && !is_exempt {
                return Err(SpecError::NoStop {
                    asked,
                    object: manifest.to_string(),
                    kind: manifest.kind.clone(),
                });
            }
        }
        Ok(())
    }

    fn check_counts(&self) -> Result<(), SpecError> {
        let mut scalable = Vec::new();
        for manifest in &self.manifests {
            if manifest.asked_replicas()?.is_some() {
                scalable.push(manifest);
            }
        }
        let rules = &self.placement;
        if rules.mode == Mode::Single
            && let Some(replicas) = rules.replicas.filter(|replicas| *replicas > 1)
        {
            return Err(SpecError::SingleReplicas(replicas));
        }
        let most = self.most_by_time().or(rules.replicas);
        match &rules.scales {
            Some(scales) if !scalable.iter().any(|manifest| scales.is(manifest)) => {
                return Err(SpecError::ScalesNothing {
                    object: format!("{} '{}'", scales.kind, scales.name),
                });
            }
            None if scalable.len() > 1 && most.is_some_and(|count| count > 0) => {
                return Err(SpecError::WhichScales {
                    objects: listed(&scalable),
                });
            }
            Some(_) | None => {}
        }
        for manifest in scalable {
            self.check_autoscaled(manifest)?;
            let count = self.count_of(manifest, rules.replicas);
            if self.runs_one_of_each() && count > 1 {
                return Err(SpecError::SingleCount {
                    object: manifest.to_string(),
                    field: "replicas",
                    count,
                });
            }
        }
        Ok(())
    }
}

fn listed(manifests: &[&Manifest]) -> String {
    let names = manifests.iter().map(ToString::to_string);
    names.collect::<Vec<_>>().join(", ")
}
