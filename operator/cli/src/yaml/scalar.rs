//! The meaning of an unquoted scalar in YAML 1.1, as kubectl resolves it.

use serde_json::{Number, Value};

/// The value of an unquoted scalar.
pub(super) fn plain(word: &str) -> Result<Value, String> {
    Ok(match word {
        "" | "~" | "null" | "Null" | "NULL" => Value::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            Value::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            Value::Bool(false)
        }
        _ => match number(word) {
            Some(number) => Value::Number(number?),
            None => Value::String(word.to_owned()),
        },
    })
}

/// The number that a word is, if it is one; an error if JSON has no such number.
fn number(word: &str) -> Option<Result<Number, String>> {
    let unsigned = word.trim_start_matches(['+', '-']);
    let is_named = ["inf", "Inf", "INF", "nan", "NaN", "NAN"]
        .iter()
        .any(|name| unsigned.strip_prefix('.') == Some(name));
    if is_named {
        return Some(Err(format!(
            "'{word}' is no number that an object can have"
        )));
    }
    if !word.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return None;
    }
    let digits = word.replace('_', "");
    whole(&digits).or_else(|| fraction(&digits)).map(Ok)
}

/// A whole number: decimal, or with its base in front; a leading zero is octal.
fn whole(digits: &str) -> Option<Number> {
    let (negative, unsigned) = match digits.as_bytes().first()? {
        b'-' => (true, &digits[1..]),
        b'+' => (false, &digits[1..]),
        _ => (false, digits),
    };
    let lower = unsigned.to_ascii_lowercase();
    let (base, digits) = match lower.as_bytes() {
        [b'0', b'x', ..] => (16, &lower[2..]),
        [b'0', b'o', ..] => (8, &lower[2..]),
        [b'0', b'b', ..] => (2, &lower[2..]),
        [b'0', _, ..] => (8, &lower[1..]),
        _ => (10, lower.as_str()),
    };
    // The standard library takes a sign there.
    if !digits.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return None;
    }
    let magnitude = u64::from_str_radix(digits, base).ok()?;
    if negative {
        Some(Number::from(0_i64.checked_sub_unsigned(magnitude)?))
    } else {
        Some(Number::from(magnitude))
    }
}

/// A number with a fraction or an exponent, or one that is too large for the others.
fn fraction(digits: &str) -> Option<Number> {
    let unsigned = digits.trim_start_matches(['+', '-']);
    let is_number = unsigned.len() + 1 >= digits.len()
        && unsigned.contains(|it: char| it.is_ascii_digit())
        && unsigned
            .chars()
            .all(|it| it.is_ascii_digit() || ".eE+-".contains(it));
    let value: f64 = digits.parse().ok().filter(|_| is_number)?;
    // A whole one is written without a fraction, and so no longer differs from the others.
    format!("{value:.0}")
        .parse()
        .ok()
        .filter(|_| value.fract() == 0.0)
        .map_or_else(|| Number::from_f64(value), |whole: i64| Some(whole.into()))
}
