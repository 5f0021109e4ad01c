//! Reads and writes YAML as kubectl does. Unquoted scalars follow YAML 1.1: `0644` is a number and
//! `yes` is true.
//!
//! A reader of YAML 1.2 would make other objects of the same file. So files are read by the rules
//! of the library that kubectl uses (<https://github.com/kubernetes-sigs/yaml>), and the written
//! YAML means the same in both versions.

use serde_json::Value;

use self::scalar::plain;
pub(crate) use self::{document::Document, stream::documents};

mod document;
mod scalar;
mod stream;

/// A value as YAML that every reader understands alike.
pub(crate) fn write(value: &Value) -> Result<String, serde_yaml::Error> {
    let text = value.to_string();
    let mark = (0_u32..).map(|number| format!("quoted-{number}-"));
    let mark = mark.into_iter().find(|mark| !text.contains(mark));
    let mark = mark.unwrap_or_default();
    let mut quoted = Vec::new();
    let marked = marked(value, &mark, &mut quoted);
    let yaml = serde_yaml::to_string(&marked)?;
    let mut pieces = yaml.split(&mark);
    let mut written = pieces.next().unwrap_or_default().to_owned();
    for (number, rest) in pieces.filter_map(|piece| piece.split_once('-')) {
        written.extend(
            number
                .parse()
                .ok()
                .and_then(|it: usize| quoted.get(it))
                .map(|it| in_quotes(it)),
        );
        written.push_str(rest);
    }
    Ok(written)
}

/// The placeholder of the text with this number.
fn place(mark: &str, number: usize) -> String {
    format!("{mark}{number}-")
}

/// The line breaks that only YAML 1.1 knows: between quotes the one that reads it would make spaces
/// of them.
const OLD_BREAKS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

/// A text as JSON, which is YAML.
fn in_quotes(text: &str) -> String {
    let json = Value::from(text).to_string();
    let breaks = OLD_BREAKS.into_iter();
    breaks.fold(json, |json, it| {
        json.replace(it, &format!("\\u{:04x}", u32::from(it)))
    })
}

/// `value` with a mark for each text that would be no text without quotes. The serializer knows
/// only YAML 1.2.
fn marked<'v>(value: &'v Value, mark: &str, quoted: &mut Vec<&'v str>) -> Value {
    let text = |text: &'v str, quoted: &mut Vec<&'v str>| {
        let is_plain = text != "<<" && !text.contains(OLD_BREAKS);
        if is_plain && matches!(plain(text), Ok(Value::String(_))) {
            return text.to_owned();
        }
        quoted.push(text);
        place(mark, quoted.len() - 1)
    };
    match value {
        Value::String(word) => Value::String(text(word, quoted)),
        Value::Array(items) => {
            let items = items.iter().map(|item| marked(item, mark, quoted));
            Value::Array(items.collect())
        }
        Value::Object(fields) => {
            let fields = fields.iter();
            let fields =
                fields.map(|(key, value)| (text(key, quoted), marked(value, mark, quoted)));
            Value::Object(fields.collect())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn read(text: &str) -> Result<Vec<Value>, String> {
        Ok(documents(text.as_bytes())?
            .into_iter()
            .map(|it| it.value)
            .filter(|it| !it.is_null())
            .collect())
    }

    #[test]
    fn a_plain_word_means_what_it_means_to_kubectl() {
        let cases = [
            ("0644", json!(420)),
            ("'0644'", json!("0644")),
            ("0o17", json!(15)),
            ("0x1F", json!(31)),
            ("-0b11", json!(-3)),
            ("1_000", json!(1_000)),
            ("09", json!(9)),
            ("+7", json!(7)),
            ("-9223372036854775808", json!(i64::MIN)),
            ("18446744073709551615", json!(u64::MAX)),
            ("1e3", json!(1_000)),
            (".5", json!(0.5)),
            ("1.", json!(1)),
            ("08.5", json!(8.5)),
            ("1e400", json!("1e400")),
            ("0x", json!("0x")),
            ("_1", json!("_1")),
            ("18446744073709551616", json!(18_446_744_073_709_551_616.0)),
            ("1.2.3", json!("1.2.3")),
            ("500m", json!("500m")),
            ("12:30:45", json!("12:30:45")),
            ("2024-01-01", json!("2024-01-01")),
            ("-", json!([null])),
            ("--", json!("--")),
            ("yes", json!(true)),
            ("Off", json!(false)),
            ("\"on\"", json!("on")),
            ("!!str no", json!("no")),
            ("nO", json!("nO")),
            ("{a: ~, b: }", json!({"a": null, "b": null})),
            ("{1: a, yes: b}", json!({"1": "a", "true": "b"})),
        ];
        for (text, expected) in cases {
            assert_eq!(read(text), Ok(vec![expected]), "{text}");
        }
    }

    #[test]
    fn documents_aliases_and_merges_are_read() {
        let text = "a: &a {x: 1, z: 2}\nb:\n  <<: *a\n  z: 3\n---\n# nothing\n---\n- |\n  text\n- &n 1\n- *n\n";
        assert_eq!(
            read(text),
            Ok(vec![
                json!({"a": {"x": 1, "z": 2}, "b": {"x": 1, "z": 3}}),
                json!(["text\n", 1, 1]),
            ])
        );
    }

    #[test]
    fn what_cannot_be_an_object_is_refused_with_its_line() {
        let cases = [
            (
                "a: 1\nb: .inf\n",
                "line 2: '.inf' is no number that an object can have",
            ),
            (
                "a:\n  ? [x]\n  : y\n",
                "line 2: a key must be a text, not [\"x\"]",
            ),
            (
                "a: 1\n---\na: *b\n",
                "line 3: anchor 'b' is not defined before its alias",
            ),
        ];
        for (text, expected) in cases {
            assert_eq!(read(text).unwrap_err(), expected);
        }
        assert_eq!(
            read("{\n\t\"a\": \"yes\"}{}"),
            Ok(vec![json!({"a": "yes"}), json!({})])
        );
        assert!(read("a: [").is_err());
        assert!(read("a: *none\n").is_err());
    }

    #[test]
    fn a_few_lines_that_stand_for_very_many_values_are_refused() {
        let level = |level: usize| {
            let items = match level {
                0 => ["x"; 10].join(", "),
                _ => vec![format!("*a{}", level - 1); 10].join(", "),
            };
            format!("a{level}: &a{level} [{items}]\n")
        };
        let text: String = (0..10).map(level).collect();
        let error = read(&text).unwrap_err();
        assert!(
            error.ends_with("there are more than 1000000 values"),
            "{error}"
        );
    }

    #[test]
    fn what_is_written_is_a_text_to_every_reader() {
        let value = json!({"yes": "on", "mode": "0644", "time": "12:30", "n": "quoted-0-", "none": "", "word": "word"});
        assert_eq!(
            write(&value).unwrap(),
            "mode: \"0644\"\nnone: \"\"\n\"n\": quoted-0-\n\"yes\": \"on\"\ntime: 12:30\nword: word\n"
        );
    }

    #[test]
    fn a_first_character_that_begins_like_a_byte_order_mark_is_text() {
        assert_eq!(read("\u{ff21}: 1"), Ok(vec![json!({"\u{ff21}": 1})]));
    }

    fn values() -> impl Strategy<Value = Value> {
        let word = prop_oneof![
            "[yYnNoOfF0-9.+_exbE~<-]{0,6}",
            "(yes|no|on|off|null|0[0-9]{1,4}|<<|=)",
            "[ -~\n]{0,40}",
            "\\PC{0,12}",
        ];
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<bool>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            word.clone().prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 40, 5, move |inner| {
            prop_oneof![
                proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
                proptest::collection::btree_map(word.clone(), inner, 0..5)
                    .prop_map(|fields| Value::Object(fields.into_iter().collect())),
            ]
        })
    }

    proptest! {
        #[test]
        fn what_is_written_is_read_back(value in values()) {
            let text = write(&value).unwrap();
            let expected: Vec<_> = Some(value).into_iter().filter(|it| !it.is_null()).collect();
            prop_assert_eq!(read(&text), Ok(expected), "{}", text);
        }

        #[test]
        fn no_text_stops_the_reader(text in "[a-z0-9:&*<>|\\[\\]{}'\"# \n!?,-]{0,80}") {
            drop(read(&text));
        }
    }
}
