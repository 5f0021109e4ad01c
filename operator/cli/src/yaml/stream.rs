//! A file as kubectl takes it apart: recoded by its byte order mark, then split into JSON values or
//! at each `---`.

use serde_json::Value;

use super::document::{Document, MAX_VALUES, parse};

/// The documents of a file. The error names the line and the fault.
pub(crate) fn documents(bytes: &[u8]) -> Result<Vec<Document>, String> {
    let text = decode(bytes)?;
    let mut budget = MAX_VALUES;
    let (mut documents, offset) = leading_json(&text, &mut budget);
    let mut first_line = 1 + text[..offset].matches('\n').count();
    let mut chunk = String::new();
    for (number, line) in (first_line..).zip(text[offset..].lines().chain(["---"])) {
        let rest = line.strip_prefix("---").map(str::trim);
        if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('#')) {
            documents.extend(parse(&std::mem::take(&mut chunk), first_line, &mut budget)?);
            first_line = number + 1;
        } else {
            chunk.extend([line, "\n"]);
        }
    }
    Ok(documents)
}

/// The JSON objects that a text begins with, and the offset after them. YAML may follow.
fn leading_json(text: &str, budget: &mut usize) -> (Vec<Document>, usize) {
    let (mut documents, mut offset, mut line) = (Vec::new(), 0, 1);
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    while text[offset..].trim_start().starts_with('{')
        && let Some(Ok(value)) = values.next()
    {
        let source = &text[offset..values.byte_offset()];
        // Most JSON is YAML too, which tells lines and repeated keys.
        let located = parse(source, line, budget).ok().and_then(|mut it| it.pop());
        documents.push(Document {
            value,
            ..located.unwrap_or_else(|| Document {
                line,
                ..Document::default()
            })
        });
        line += source.matches('\n').count();
        offset = values.byte_offset();
    }
    let is_all = text[offset..].trim().is_empty();
    (documents, if is_all { text.len() } else { offset })
}

/// Like kubectl, replaces invalid bytes with U+FFFD.
fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(
            &rest
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(unit)
                .collect::<Vec<_>>(),
        )
    };
    let text = match bytes {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => String::from_utf8_lossy(rest).into_owned(),
    };
    if text.contains('\0') {
        return Err("it has NUL bytes, so it is neither UTF-8 nor UTF-16 with a byte order mark: save it as UTF-8".to_owned());
    }
    Ok(text)
}
