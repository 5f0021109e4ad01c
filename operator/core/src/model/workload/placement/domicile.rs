//! Compares the domicile of a workload with the jurisdictions that its label selector asks for.

use crate::{
    jurisdiction::{self, MAX_DOMICILE},
    selector::Operator,
    workload::{PlacementRules, SpecError},
};

/// The label of a member that is its jurisdiction.
const JURISDICTION: &str = "hanse.dev/jurisdiction";

impl PlacementRules {
    /// Rules that no member can meet are a mistake. The table of jurisdictions grows with releases,
    /// so only the author's operator looks.
    pub(in crate::model::workload) fn check_domicile(&self) -> Result<(), SpecError> {
        if self.domicile.len() > MAX_DOMICILE {
            return Err(SpecError::LongDomicile(self.domicile.len()));
        }
        let expressions = self.match_expressions.iter();
        let named = expressions.filter(|it| it.key == JURISDICTION && it.operator == Operator::In);
        let mut asked: Vec<&str> = named
            .flat_map(|it| it.values.iter().map(String::as_str))
            .collect();
        asked.extend(self.match_labels.get(JURISDICTION).map(String::as_str));
        let mut places = asked.iter();
        if asked.is_empty() || places.any(|it| jurisdiction::allows(&self.domicile, it)) {
            return Ok(());
        }
        let domicile: Vec<&str> = self.domicile.iter().map(String::as_str).collect();
        Err(SpecError::OutsideDomicile {
            domicile: domicile.join(", "),
            asked: asked.join(", "),
        })
    }
}
