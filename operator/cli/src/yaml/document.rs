//! Builds values from the events of libyaml, with kubectl's rules for tags, merge keys and repeated
//! keys.

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use libyaml_safer::{Encoding, EventData, Parser, ScalarStyle};
use serde_json::{Map, Value};

use super::scalar::plain;

/// The most values in a file once its aliases are resolved. A few lines could stand for any number.
pub(super) const MAX_VALUES: usize = 1_000_000;

/// A long text counts as one more value for so many bytes.
const BYTES_PER_VALUE: usize = 128;

/// The deepest nesting, which is that of the JSON parser in the operator.
const MAX_DEPTH: usize = 128;

/// One document of a file.
#[derive(Debug, Default)]
pub(crate) struct Document {
    pub(crate) value: Value,
    pub(crate) line: usize,
    /// The line of each of its `items`, if it is a list.
    pub(crate) item_lines: Vec<usize>,
    /// The template in Helm's comment `# Source:`.
    pub(crate) template: Option<String>,
    /// The parts of the text that are not in `value`, each with its line.
    pub(crate) losses: Vec<(usize, String)>,
}

/// The documents of `text`, which begins at `first_line` of its file. `budget` is how many more
/// values the file may have.
pub(super) fn parse(
    text: &str,
    first_line: usize,
    budget: &mut usize,
) -> Result<Vec<Document>, String> {
    let mut parser = Parser::new();
    // Left to detect the encoding, the parser takes every first character from U+F000 on for a
    // damaged byte order mark.
    parser.set_encoding(Encoding::Utf8);
    parser.set_input(text.trim_start_matches('\u{feff}').as_bytes());
    let mut reader = Reader {
        parser,
        first_line,
        line: first_line,
        budget,
        anchors: BTreeMap::new(),
        document: Document::default(),
    };
    reader.document.template = text
        .lines()
        .find_map(|it| it.strip_prefix("# Source: "))
        .map(str::to_owned);
    if let Some(index) = text
        .lines()
        .position(|it| it.contains(char::REPLACEMENT_CHARACTER))
    {
        reader.document.losses.push((
            first_line + index,
            "bytes that are not UTF-8 are read as U+FFFD: save the file as UTF-8".to_owned(),
        ));
    }
    reader
        .documents()
        .map_err(|error| format!("line {}: {error}", reader.line))
}

struct Reader<'a> {
    parser: Parser<&'a [u8]>,
    first_line: usize,
    /// The line of the last event.
    line: usize,
    budget: &'a mut usize,
    /// Each value with an anchor, and its cost.
    anchors: BTreeMap<String, (Value, usize)>,
    document: Document,
}

impl Reader<'_> {
    fn documents(&mut self) -> Result<Vec<Document>, String> {
        let mut documents: Vec<Document> = Vec::new();
        loop {
            match (self.next(), documents.last_mut()) {
                (Ok(EventData::StreamEnd), _) => return Ok(documents),
                (
                    Ok(
                        EventData::StreamStart { .. }
                        | EventData::DocumentStart { .. }
                        | EventData::DocumentEnd { .. },
                    ),
                    _,
                ) => {}
                (Ok(root), _) => {
                    self.document.line = self.line;
                    self.document.value = self.node(root, 0)?;
                    documents.push(std::mem::take(&mut self.document));
                }
                (Err(error), None) => return Err(error),
                (Err(_), Some(last)) => {
                    last.losses.push((self.line, "left out the text after the end of the document, as kubectl does: put `---` before it".to_owned()));
                    return Ok(documents);
                }
            }
        }
    }

    fn next(&mut self) -> Result<EventData, String> {
        // The parser panics at a comma right after a tag.
        let parsed = catch_unwind(AssertUnwindSafe(|| self.parser.parse()))
            .map_err(|_| "the text after this is not valid YAML")?;
        if let Some(mark) = parsed
            .as_ref()
            .map_or_else(libyaml_safer::Error::problem_mark, |event| {
                Some(event.start_mark)
            })
        {
            self.line = self.first_line + usize::try_from(mark.line).unwrap_or(0);
        }
        parsed.map(|event| event.data).map_err(|error| {
            format!(
                "{} {}",
                error.problem(),
                error.context().unwrap_or_default()
            )
            .trim_end()
            .to_owned()
        })
    }

    fn node(&mut self, event: EventData, depth: usize) -> Result<Value, String> {
        if depth > MAX_DEPTH {
            return Err(too_deep());
        }
        let budget = *self.budget;
        self.spend(1)?;
        let (anchor, value) = match event {
            EventData::Scalar {
                anchor,
                tag,
                value,
                style,
                ..
            } => {
                self.spend(value.len() / BYTES_PER_VALUE)?;
                (anchor, scalar(value, style, tag.as_deref())?)
            }
            EventData::SequenceStart { anchor, .. } => (anchor, self.sequence(depth + 1)?),
            EventData::MappingStart { anchor, .. } => (anchor, self.mapping(depth + 1)?),
            EventData::Alias { anchor } => {
                let (value, cost) =
                    self.anchors.get(&anchor).cloned().ok_or_else(|| {
                        format!("anchor '{anchor}' is not defined before its alias")
                    })?;
                self.spend(cost)?;
                if depth + depth_of(&value) > MAX_DEPTH {
                    return Err(too_deep());
                }
                (None, value)
            }
            _ => return Err("a value is missing".to_owned()),
        };
        if let Some(anchor) = anchor {
            self.anchors
                .insert(anchor, (value.clone(), budget - *self.budget));
        }
        Ok(value)
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, String> {
        let mut items = Vec::new();
        loop {
            let event = self.next()?;
            if event == EventData::SequenceEnd {
                return Ok(Value::Array(items));
            }
            if depth == 2 {
                self.document.item_lines.push(self.line);
            }
            items.push(self.node(event, depth)?);
        }
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        let (mut fields, mut lines) = (Map::new(), BTreeMap::new());
        loop {
            let (event, line) = (self.next()?, self.line);
            let name = match &event {
                EventData::MappingEnd => return Ok(Value::Object(fields)),
                EventData::Scalar {
                    value,
                    plain_implicit,
                    tag,
                    ..
                } if value == "<<"
                    && (*plain_implicit || tag.as_deref() == Some("tag:yaml.org,2002:merge")) =>
                {
                    None
                }
                _ => Some(key_name(self.node(event, depth)?)?),
            };
            let event = self.next()?;
            let value = self.node(event, depth)?;
            let entries = match &name {
                Some(name) => Map::from_iter([(name.clone(), value)]),
                None => merged(value)?,
            };
            // To kubectl a merge key, too, overwrites the keys before it.
            for (key, value) in entries {
                if let Some(earlier) = lines.remove(&key)
                    && fields.get(&key) != Some(&value)
                {
                    self.document.losses.push((
                        line,
                        format!("key `{key}` is repeated: left out its value of line {earlier}"),
                    ));
                }
                fields.insert(key, value);
            }
            lines.extend(name.map(|name| (name, line)));
        }
    }

    fn spend(&mut self, values: usize) -> Result<(), String> {
        *self.budget = self
            .budget
            .checked_sub(values)
            .ok_or_else(|| format!("there are more than {MAX_VALUES} values"))?;
        Ok(())
    }
}

fn scalar(text: String, style: ScalarStyle, tag: Option<&str>) -> Result<Value, String> {
    match tag.map(|tag| tag.trim_start_matches("tag:yaml.org,2002:")) {
        None if style == ScalarStyle::Plain => plain(&text),
        Some("int" | "float" | "bool" | "null") => plain(&text),
        Some("binary") => {
            let bytes = STANDARD
                .decode(text.replace(['\n', '\r'], ""))
                .map_err(|_| "a `!!binary` value must be base64")?;
            Ok(String::from_utf8_lossy(&bytes).into())
        }
        None | Some(_) => Ok(Value::String(text)),
    }
}

fn key_name(key: Value) -> Result<String, String> {
    match key {
        Value::String(name) => Ok(name),
        Value::Bool(_) | Value::Number(_) => Ok(key.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(format!("a key must be a text, not {key}"))
        }
    }
}

/// The fields that the value of `<<` stands for. In a list the earlier mapping wins.
fn merged(value: Value) -> Result<Map<String, Value>, String> {
    match value {
        Value::Object(fields) => Ok(fields),
        Value::Array(items) if items.iter().all(Value::is_object) => {
            Ok(items.into_iter().rev().flat_map(merged).flatten().collect())
        }
        _ => Err("the value of `<<` must be a mapping or a list of mappings".to_owned()),
    }
}

fn depth_of(value: &Value) -> usize {
    let parts = value
        .as_array()
        .into_iter()
        .flatten()
        .chain(value.as_object().into_iter().flat_map(Map::values));
    parts.map(|part| 1 + depth_of(part)).max().unwrap_or(0)
}

fn too_deep() -> String {
    format!("values are nested deeper than {MAX_DEPTH} levels")
}
