//! Expressions of users, in the Common Expression Language (<https://cel.dev>), over JSON values.
//! Pure.
//!
//! An expression is checked at compile time, so that its evaluation costs at most its length times
//! the size of its subject, whoever wrote it:
//!
//! - it has at most [`MAX_EXPRESSION`] characters, [`MAX_NESTING`] nested brackets and
//!   [`MAX_OPERATORS`] operators, because it is compiled and evaluated recursively: this fits half
//!   a mebibyte of a thread's stack;
//! - it builds strings, lists and maps from at most [`MAX_COPIES`] parts of the value, each of
//!   which may be as large as the value;
//! - it uses only the variable of its subject, and the functions in [`FUNCTIONS`];
//! - in a loop (`all`, `exists`, `exists_one`, `filter`, `map`) only the loop's own variable may be
//!   used;
//! - a loop runs over a part of the subject, or over some of its items: the result of `map` may be
//!   larger, and a `map` of that larger still.
//!
//! The ledger's state machine never compiles an expression: two builds might accept different
//! expressions.

use std::{
    fmt,
    sync::{Arc, LazyLock},
};

use cel::{
    Context, Env, IdedExpr, Program, Value as CelValue,
    common::{
        ast::{ComprehensionExpr, EntryExpr, Expr, operators},
        types::CelNull,
        value::{CowVal, Val},
    },
    context::VariableResolver,
};
use serde_json::Value;

/// The only variable of an expression about a Kubernetes object.
pub const OBJECT: &str = "object";

/// The only variable of an expression about a member.
pub const MEMBER: &str = "member";

/// The fields of a member.
pub const MEMBER_FIELDS: [&str; 7] = [
    "jurisdiction",
    "labels",
    "name",
    "owner",
    "prices",
    "provider",
    "region",
];

/// The longest expression, in characters; the CRD states the same bound.
pub const MAX_EXPRESSION: usize = 1_024;

/// The deepest nesting of brackets, also inside strings.
const MAX_NESTING: usize = 16;

/// The most operators and field accesses, also inside strings.
const MAX_OPERATORS: usize = 256;

/// The most values that `+`, lists, maps and loops put into new ones: each is copied.
const MAX_COPIES: usize = 10;

/// The functions that may be called besides operators and loops.
const FUNCTIONS: [&str; 10] = [
    "bool",
    "contains",
    "double",
    "endsWith",
    "int",
    "size",
    "startsWith",
    "string",
    "type",
    "uint",
];

/// The functions of CEL, for all expressions: to make them takes longer than to evaluate most
/// expressions.
static LANGUAGE: LazyLock<Arc<Env>> = LazyLock::new(|| Arc::new(Env::stdlib()));

/// A compiled expression.
pub struct Expression {
    program: Program,
    text: String,
    variable: &'static str,
}

impl Expression {
    /// Compiles an expression about [`OBJECT`]. The error is a phrase that follows the expression's
    /// name.
    pub fn compile(text: &str) -> Result<Self, String> {
        Self::about(OBJECT, text)
    }

    /// Compiles an expression in which `variable` is the value that it is about.
    pub fn about(variable: &'static str, text: &str) -> Result<Self, String> {
        check_size(text)?;
        let program = Program::compile(text);
        let program = program.map_err(|errors| {
            let words = errors.to_string();
            let first = words.lines().next().unwrap_or_default();
            let place = first.trim_start_matches("ERROR: <input>:");
            format!("is no expression of CEL: {place}")
        })?;
        check(program.expression(), &[variable])?;
        let copies = copies(program.expression());
        if copies > MAX_COPIES {
            return Err(format!(
                "must put at most {MAX_COPIES} values together in texts, lists and maps, not {copies}"
            ));
        }
        Ok(Self {
            program,
            text: text.to_owned(),
            variable,
        })
    }

    /// Whether it is true of a value. The error says why that cannot be told.
    pub fn holds(&self, subject: &Subject) -> Result<bool, String> {
        match self.evaluate(subject)? {
            CelValue::Bool(holds) => Ok(holds),
            _ => Err(format!("`{self}` is neither true nor false")),
        }
    }

    /// The text that it makes of a value. The error says why it makes none.
    pub fn text(&self, subject: &Subject) -> Result<String, String> {
        match self.evaluate(subject)? {
            CelValue::String(text) => Ok(text.to_string()),
            _ => Err(format!("`{self}` is no text")),
        }
    }

    fn evaluate(&self, Subject(value): &Subject) -> Result<CelValue, String> {
        let variable = Variable {
            name: self.variable,
            value: value.as_ref(),
        };
        let mut context = Context::with_env(LANGUAGE.clone());
        context.set_variable_resolver(&variable);
        let result = self.program.execute(&context);
        result.map_err(|error| format!("`{self}` cannot be told: {error}"))
    }
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Expression").field(&self.text).finish()
    }
}

/// A value that expressions are evaluated about, converted once for all of them.
pub struct Subject(Box<dyn Val>);

impl From<&Value> for Subject {
    fn from(value: &Value) -> Self {
        let value = Box::<dyn Val>::try_from(cel_value(value));
        // Only functions cannot be converted, and JSON has none.
        Self(value.unwrap_or_else(|_| Box::new(CelNull)))
    }
}

/// The only variable of an expression. It borrows the value, which may be large, where a variable
/// of a context is a copy.
struct Variable<'a> {
    name: &'static str,
    value: &'a dyn Val,
}

impl VariableResolver for Variable<'_> {
    fn resolve<'b>(&'b self, name: &str) -> Option<CowVal<'b, 'b>> {
        (name == self.name).then_some(CowVal::Borrowed(self.value))
    }
}

/// A whole number is an `int` whatever its sign: expressions compare and add them to literals,
/// which are.
fn cel_value(value: &Value) -> CelValue {
    match value {
        Value::Null => CelValue::Null,
        Value::Bool(value) => CelValue::Bool(*value),
        Value::String(value) => CelValue::from(value.as_str()),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => CelValue::Int(number),
            (None, Some(number)) => CelValue::UInt(number),
            (None, None) => CelValue::Float(number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::Array(items) => CelValue::from(items.iter().map(cel_value).collect::<Vec<_>>()),
        Value::Object(fields) => {
            let fields = fields.iter();
            let fields = fields.map(|(name, value)| (name.clone().into(), cel_value(value)));
            // Without an order: an expression that picks a key by its place in a loop may say
            // something else each time.
            let map = Arc::new(fields.collect());
            CelValue::Map(cel::objects::Map { map })
        }
    }
}

/// Rejects a text that could overflow the parser's stack.
fn check_size(text: &str) -> Result<(), String> {
    let (mut depth, mut nesting, mut operators) = (0_usize, 0, 0);
    for letter in text.chars() {
        match letter {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            _ => operators += usize::from(".+-*/%?!<>=&|".contains(letter)),
        }
        nesting = nesting.max(depth);
    }
    let length = text.chars().count();
    let counts = [
        (length, MAX_EXPRESSION, "characters"),
        (nesting, MAX_NESTING, "brackets in one another"),
        (operators, MAX_OPERATORS, "operators"),
    ];
    let over = counts.into_iter().find(|(count, most, _)| count > most);
    over.map_or(Ok(()), |(count, most, what)| {
        Err(format!("must have at most {most} {what}, not {count}"))
    })
}

/// Checks an expression that may use these names.
fn check(IdedExpr { expr, .. }: &IdedExpr, names: &[&str]) -> Result<(), String> {
    let all =
        |parts: &[&IdedExpr], names: &[&str]| parts.iter().try_for_each(|it| check(it, names));
    match expr {
        Expr::Unspecified | Expr::Literal(_) => Ok(()),
        Expr::Ident(name) if names.contains(&name.as_str()) => Ok(()),
        Expr::Ident(name) => Err(format!(
            "must not use `{name}` here, where only {} may be used",
            listed(names)
        )),
        Expr::Select(select) => {
            let of = &select.operand.expr;
            let is_member = names == [MEMBER] && matches!(of, Expr::Ident(name) if name == MEMBER);
            if is_member && !MEMBER_FIELDS.contains(&select.field.as_str()) {
                return Err(format!(
                    "must not ask for `member.{}`: a member has only {}",
                    select.field,
                    listed(&MEMBER_FIELDS)
                ));
            }
            check(&select.operand, names)
        }
        Expr::Call(call) => {
            let is_operator = call.func_name.contains(['_', '@']);
            if !is_operator && !FUNCTIONS.contains(&call.func_name.as_str()) {
                return Err(format!(
                    "must not call `{}`, only {}",
                    call.func_name,
                    listed(&FUNCTIONS)
                ));
            }
            let target = call.target.as_deref().into_iter();
            all(&target.chain(&call.args).collect::<Vec<_>>(), names)
        }
        Expr::List(list) => all(&list.elements.iter().collect::<Vec<_>>(), names),
        Expr::Map(map) => map.entries.iter().try_for_each(|entry| match &entry.expr {
            EntryExpr::MapEntry(entry) => all(&[&entry.key, &entry.value], names),
            EntryExpr::StructField(field) => check(&field.value, names),
        }),
        Expr::Struct(of) => Err(format!("must not make a `{}`", of.type_name)),
        Expr::Comprehension(each) => {
            let is_outermost = names.len() == 1;
            if !is_part(&each.iter_range, is_outermost) {
                return Err(
                    "must not loop over what it makes itself, only over parts of what it is about"
                        .to_owned(),
                );
            }
            check(&each.iter_range, names)?;
            check(&each.accu_init, names)?;
            let second = each.iter_var2.as_deref();
            let mut inner = vec![each.iter_var.as_str()];
            inner.extend(second);
            inner.push(each.accu_var.as_str());
            all(&[&each.loop_cond, &each.loop_step, &each.result], &inner)
        }
    }
}

/// The number of values that it copies into new values. Nested constructions count where they are
/// made.
fn copies(IdedExpr { expr, .. }: &IdedExpr) -> usize {
    let parts: Vec<&IdedExpr> = match expr {
        Expr::Select(select) => vec![&select.operand],
        Expr::Call(call) => call
            .target
            .as_deref()
            .into_iter()
            .chain(&call.args)
            .collect(),
        Expr::List(list) => list.elements.iter().collect(),
        Expr::Map(map) => {
            let entries = map.entries.iter().map(|entry| &entry.expr);
            let parts = entries.map(|entry| match entry {
                EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
                EntryExpr::StructField(field) => vec![&field.value],
            });
            parts.flatten().collect()
        }
        Expr::Comprehension(each) => vec![&each.iter_range, &each.loop_step],
        Expr::Unspecified | Expr::Literal(_) | Expr::Ident(_) | Expr::Struct(_) => Vec::new(),
    };
    let is_sum = |expr: &Expr| matches!(expr, Expr::Call(call) if call.func_name == operators::ADD);
    let copied = parts.iter().filter(|part| match &part.expr {
        // A loop's own result.
        Expr::Ident(name) => !name.starts_with('@'),
        Expr::Literal(_) | Expr::List(_) | Expr::Map(_) => false,
        part => !is_sum(part),
    });
    let makes = is_sum(expr) || matches!(expr, Expr::List(_) | Expr::Map(_));
    let copied = if makes { copied.count() } else { 0 };
    copied + parts.into_iter().map(copies).sum::<usize>()
}

/// Whether an expression is a part of the value, or some items of one. A list of constants is as
/// good where it is looped over once.
fn is_part(IdedExpr { expr, .. }: &IdedExpr, is_outermost: bool) -> bool {
    let is_part = |it: &IdedExpr| is_part(it, is_outermost);
    match expr {
        Expr::Ident(_) => true,
        Expr::Select(select) => is_part(&select.operand),
        Expr::Call(call) => match call.func_name.as_str() {
            operators::INDEX => call.args.first().is_some_and(is_part),
            operators::CONDITIONAL => call.args.iter().skip(1).all(is_part),
            _ => false,
        },
        Expr::List(list) => {
            let mut elements = list.elements.iter();
            elements.all(|it| is_outermost && matches!(it.expr, Expr::Literal(_)))
        }
        Expr::Comprehension(each) => is_filter(each) && is_part(&each.iter_range),
        _ => false,
    }
}

/// Whether a loop is `filter`: under a condition, its step adds the item as it is.
fn is_filter(each: &ComprehensionExpr) -> bool {
    let added = second_argument(&each.loop_step.expr, operators::CONDITIONAL);
    let added = added.and_then(|sum| second_argument(sum, operators::ADD));
    let Some(Expr::List(list)) = added else {
        return false;
    };
    let is_item = |it: &IdedExpr| matches!(&it.expr, Expr::Ident(name) if *name == each.iter_var);
    list.elements.iter().all(is_item)
}

/// The second argument, if `expr` calls this operator.
fn second_argument<'e>(expr: &'e Expr, operator: &str) -> Option<&'e Expr> {
    match expr {
        Expr::Call(call) if call.func_name == operator => call.args.get(1).map(|it| &it.expr),
        _ => None,
    }
}

fn listed(names: &[&str]) -> String {
    let shown = names.iter().filter(|name| !name.starts_with('@'));
    let shown: Vec<_> = shown.map(|name| format!("`{name}`")).collect();
    shown.join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn told(text: &str) -> Result<bool, String> {
        let object = json!({
            "spec": {"replicas": 3}, "status": {
                "phase": "Running", "ready": 3, "load": 0.5, "debt": -1, "huge": u64::MAX, "none": null,
                "conditions": [{"type": "Ready", "status": "True"}, {"type": "Old", "status": "False"}],
            },
        });
        Expression::compile(text)?.holds(&Subject::from(&object))
    }

    #[test]
    fn an_expression_is_about_the_fields_of_an_object() {
        let cases = [
            ("object.status.phase == 'Running'", true),
            ("object.status.ready + 0 == object.spec.replicas", true),
            ("object.status.load < 1.0 && object.status.debt == -1", true),
            (
                "object.status.huge > 0u && object.status.none == null",
                true,
            ),
            ("has(object.status.error)", false),
            (
                "object.status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')",
                true,
            ),
            ("object.status.conditions.all(c, c.status == 'True')", false),
            (
                "size(object.status.conditions.filter(c, c.status == 'False')) == 1",
                true,
            ),
            (
                "object.status.phase in ['Running', 'Idle'] ? true : false",
                true,
            ),
            (
                "object.status.conditions.exists(c, c.type.startsWith('Re'))",
                true,
            ),
            ("object['status']['phase'].contains('unn')", true),
            ("['Run', 'Idle'].exists(x, x == 'Idle')", true),
            (
                "object.status.conditions.filter(c, c.type != 'Old').all(c, c.status == 'True')",
                true,
            ),
            (
                "(has(object.status.items) ? object.status.items : []).all(x, x.ready)",
                true,
            ),
        ];
        for (text, expected) in cases {
            assert_eq!(told(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn many_expressions_are_told_about_one_subject() {
        let subject = Subject::from(&json!({"name": "riga", "labels": {"tier": "gold"}}));
        let told = |text: &str| Expression::about(MEMBER, text).unwrap().holds(&subject);
        assert_eq!(told("member.labels.tier == 'gold'"), Ok(true));
        assert_eq!(
            told("member.labels.exists(member, member == 'tier')"),
            Ok(true)
        );
        assert_eq!(told("member.name == 'oslo'"), Ok(false));
        let about_another = Expression::compile("object.name == 'riga'").unwrap();
        assert_eq!(about_another.holds(&subject), Ok(true));
    }

    #[test]
    fn what_cannot_be_told_is_said_with_the_expression() {
        let cases = [
            (
                "object.status.missing == 'x'",
                "`object.status.missing == 'x'` cannot be told: No such key: missing",
            ),
            (
                "object.status.phase",
                "`object.status.phase` is neither true nor false",
            ),
        ];
        for (text, expected) in cases {
            assert_eq!(told(text).unwrap_err(), expected);
        }
    }

    #[test]
    fn an_expression_that_could_cost_more_than_its_object_is_refused() {
        let refused = |text: &str| Expression::compile(text).unwrap_err();
        let cases = [
            ("object.", "is no expression of CEL: 1:8: Syntax error: "),
            (
                "other.spec",
                "must not use `other` here, where only `object` may be used",
            ),
            (
                "object.a.all(x, object.a == x)",
                "must not use `object` here, where only `x` may be used",
            ),
            (
                "object.a.all(x, x.b.all(y, x == y))",
                "must not use `x` here, where only `y` may be used",
            ),
            (
                "['aaaaaaaa'].map(x, x + x).map(x, x + x).all(x, x == '')",
                "must not loop over what it makes itself, only over parts of what it is about",
            ),
            (
                "object.a.map(x, [x, x]).all(x, x == x)",
                "must not loop over what it makes itself",
            ),
            (
                "object.a.all(x, [0, 0].all(y, [0, 0].all(z, z == 0)))",
                "must not loop over what it makes itself",
            ),
            (
                "object.a.map(x, [x, x, x, x, x, x, x, x, x, x, x]) == []",
                "must put at most 10 values together in texts, lists and maps, not 11",
            ),
            (
                "object.a.matches('a*')",
                "must not call `matches`, only `bool`, `contains`,",
            ),
            ("Thing{a: 1}.a == 1", "must not make a `Thing`"),
        ];
        for (text, expected) in cases {
            let found = refused(text);
            assert!(found.starts_with(expected), "{text}: {found}");
        }
        let long = format!("object.{}", "a".repeat(MAX_EXPRESSION));
        assert_eq!(
            refused(&long),
            "must have at most 1024 characters, not 1031"
        );
        assert_eq!(
            refused(&"(".repeat(17)),
            "must have at most 16 brackets in one another, not 17"
        );
        assert_eq!(
            refused(&"-".repeat(257)),
            "must have at most 256 operators, not 257"
        );
        assert!(Expression::compile("object.a.all(x, x.b.all(y, y == 1))").is_ok());
    }

    #[test]
    fn the_deepest_expression_fits_half_a_mebibyte_of_stack() {
        let chain = |operator: &str| format!("1{}", operator.repeat(250));
        let nested = ["(", "[", "!(", "-(", "{1: "].map(|open| {
            let closed = match open {
                "[" => "]",
                "{1: " => "}",
                _ => ")",
            };
            [open.repeat(16), chain("+1"), closed.repeat(16)].concat()
        });
        let long = [".a", "-1", "*1", " in [1]", "[0]", "&&true", "<1"].map(chain);
        for text in nested.into_iter().chain(long) {
            let evaluate = move || {
                let text = &text[..text.len().min(MAX_EXPRESSION)];
                if let Ok(expression) = Expression::compile(text) {
                    drop(expression.holds(&Subject::from(&json!({}))));
                }
            };
            let thread = std::thread::Builder::new().stack_size(512 * 1024);
            thread.spawn(evaluate).unwrap().join().unwrap();
        }
    }

    proptest::proptest! {
        #[test]
        fn no_text_stops_the_compiler(text in "[a-z0-9.()\\[\\]{}?:,'\"+*/<>=!&| -]{0,200}") {
            drop(Expression::compile(&text));
        }
    }
}
