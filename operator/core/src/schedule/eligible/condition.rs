//! The CEL expression `placement.require.cel`, evaluated for a member.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use serde_json::json;

use super::needs::Needs;
use crate::{
    expression::{Expression, MEMBER, Subject},
    id::MemberName,
    state::Member,
};

/// The expression, compiled once for all members; or why it cannot be compiled: the author's
/// operator may be another build than the leader's.
#[derive(Debug)]
pub(crate) struct Condition(Result<Expression, String>);

impl Condition {
    pub(crate) fn of(needs: &Needs) -> Option<Self> {
        let text = needs.cel.as_deref()?;
        Some(Self(Expression::about(MEMBER, text)))
    }

    /// Why the member behind `subject` does not satisfy the expression.
    pub(crate) fn objection(&self, subject: &Subject) -> Option<String> {
        let expression = match &self.0 {
            Ok(expression) => expression,
            Err(error) => return Some(format!("`placement.require.cel` {error}")),
        };
        match expression.holds(subject) {
            Ok(true) => None,
            Ok(false) => Some("`placement.require.cel` is not true of it".to_owned()),
            Err(error) => Some(error),
        }
    }
}

/// Has the fields in [`MEMBER_FIELDS`](crate::expression::MEMBER_FIELDS).
fn subject(name: &MemberName, member: &Member) -> Subject {
    let about = &member.attributes;
    let attested = &member.trust.attested.lasting.labels;
    let labels: BTreeMap<_, _> = about.labels.iter().chain(attested).collect();
    Subject::from(&json!({
        "name": name,
        "owner": member.owner,
        "provider": about.provider,
        "region": about.region,
        "jurisdiction": about.jurisdiction,
        "labels": labels,
        "prices": about.prices,
    }))
}

/// The members of one state as CEL values. Each is converted on first use, once for all workloads.
#[derive(Default)]
pub(crate) struct CelSubjects(RefCell<BTreeMap<MemberName, Rc<Subject>>>);

impl CelSubjects {
    pub(crate) fn of(&self, name: &MemberName, member: &Member) -> Rc<Subject> {
        let mut subjects = self.0.borrow_mut();
        let subject = subjects
            .entry(name.clone())
            .or_insert_with(|| Rc::new(subject(name, member)));
        subject.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{expression::MEMBER_FIELDS, schedule::tests::member_row};

    #[test]
    fn a_member_has_the_fields_that_an_expression_may_ask_for() {
        let subject = subject(&"riga".parse().unwrap(), &member_row("riga", 1));
        for field in MEMBER_FIELDS {
            let asks = Expression::about(MEMBER, &format!("has(member.{field})"));
            assert_eq!(asks.unwrap().holds(&subject), Ok(true), "{field}");
        }
    }
}
