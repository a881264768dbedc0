//! JSON text as Debezium's Java libraries write it. A key's partition depends on every byte.

use std::collections::HashMap;
use std::fmt::{self, Write};

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

/// Payloads that are nested more deeply are not expanded.
const DEPTH_MAX: usize = 64;
/// Nor are those with an array whose objects would have more fields in all, missing ones included.
const FIELDS_MAX: usize = 1 << 20;

/// Writes a column's value. Text that is not a number or a boolean keeps its quotes even if `bare` is set.
pub fn scalar(text: Option<&str>, bare: bool) -> String {
    let is_bare = |text| {
        matches!(serde_json::from_str(text), Ok(serde_json::Value::Number(_) | serde_json::Value::Bool(_)))
    };
    match text {
        None => "null".to_owned(),
        Some(text) if bare && is_bare(text) => text.to_owned(),
        Some(text) => quote(text),
    }
}

/// Jackson uses upper-case hexadecimal digits, and escapes characters beyond U+FFFF.
pub fn quote(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + text.len() / 4 + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\u{8}' => out.push_str("\\b"),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\u{c}' => out.push_str("\\f"),
            '\r' => out.push_str("\\r"),
            ' '..='\u{ffff}' => out.push(character),
            _ => character.encode_utf16(&mut [0; 2]).iter().for_each(|unit| {
                let _ = write!(out, "\\u{unit:04X}");
            }),
        }
    }
    out + "\""
}

/// Whether Java's `Double.toString` writes the number with an exponent.
fn has_exponent(number: f64) -> bool {
    number != 0.0 && !(1e-3..1e7).contains(&number.abs())
}

/// Turns the text that MySQL returns for a JSON column into the text that Debezium makes from the binary log. That
/// has no spaces, and all digits of a very large or small floating-point number.
pub fn as_in_binlog(mut text: &str) -> String {
    let (mut out, mut in_string) = (String::with_capacity(text.len()), false);
    while let Some(first) = text.chars().next() {
        let mut length = first.len_utf8();
        match first {
            '\\' => {
                length = text.ceil_char_boundary(if text.starts_with("\\u") { 6 } else { 2 });
                let (escape, digits) = text[..length].split_at(text.ceil_char_boundary(2));
                out.extend([escape, &digits.to_ascii_uppercase()]);
            }
            '-' | '0'..='9' if !in_string => {
                length = text
                    .find(|next| !matches!(next, '0'..='9' | '-' | '+' | '.' | 'e'))
                    .unwrap_or(text.len());
                match text[..length].parse() {
                    // A double has at most 1,074 decimal places.
                    Ok(number) if text[..length].contains(['.', 'e']) && has_exponent(number) => {
                        out.push_str(format!("{number:.1074}").trim_end_matches('0').trim_end_matches('.'));
                    }
                    _ => out.push_str(&text[..length]),
                }
            }
            ' ' if !in_string => {}
            _ => {
                in_string ^= first == '"';
                out.push(first);
            }
        }
        text = &text[length..];
    }
    out
}

/// Writes a payload as Debezium's `JsonSchemaData` does, which infers a Connect schema from it: fields without a
/// type (null and empty arrays) are dropped, and the objects of an array all get the same fields. Returns `None`
/// where Debezium sends a string instead: for anything but an object, and for an array of mixed types.
pub fn expand(payload: &str) -> Option<String> {
    payload.starts_with('{').then(|| write_alike(&[payload], 0))??.pop()
}

/// Writes values that share a schema. The result is empty if they have no type.
fn write_alike(values: &[&str], depth: usize) -> Option<Vec<String>> {
    let mut kinds = values.iter().filter(|value| **value != "null").map(|value| Kind::of(value));
    let Some(kind) = kinds.next() else { return Some(Vec::new()) };
    if depth > DEPTH_MAX || kinds.any(|other| other != kind) {
        return None;
    }
    let each = |write: &mut dyn FnMut(usize, &str) -> Option<String>| {
        let write = |(row, value): (usize, &&str)| {
            if *value == "null" { Some("null".to_owned()) } else { write(row, value) }
        };
        values.iter().enumerate().map(write).collect()
    };
    match kind {
        Kind::Boolean => each(&mut |_, value| Some(value.to_owned())),
        Kind::Int | Kind::Long => each(&mut |_, value| Some(value.parse::<i64>().ok()?.to_string())),
        Kind::Double => {
            each(&mut |_, value| value.parse().ok().filter(|it: &f64| it.is_finite()).map(double))
        }
        Kind::Text => each(&mut |_, value| Some(quote(&serde_json::from_str::<String>(value).ok()?))),
        Kind::Array => {
            let arrays =
                values.iter().map(|value| serde_json::from_str(value).map(Option::unwrap_or_default));
            let arrays: Vec<Vec<&RawValue>> = arrays.collect::<Result<_, _>>().ok()?;
            let elements: Vec<&str> = arrays.iter().flatten().map(|element| element.get()).collect();
            let mut written = write_alike(&elements, depth + 1)?.into_iter();
            if written.len() == 0 {
                return elements.is_empty().then(Vec::new);
            }
            each(&mut |row, _| {
                Some(format!("[{}]", written.by_ref().take(arrays[row].len()).collect::<Vec<_>>().join(",")))
            })
        }
        Kind::Object => {
            let mut fields = Fields { rows: values.len(), ..Fields::default() };
            for (row, value) in values.iter().enumerate().filter(|(_, value)| **value != "null") {
                fields.row = row;
                serde_json::Deserializer::from_str(value).deserialize_map(&mut fields).ok()?;
            }
            let write =
                |(name, column): &(String, Vec<&str>)| Some((quote(name), write_alike(column, depth + 1)?));
            let columns: Vec<_> = fields.columns.iter().map(write).collect::<Option<_>>()?;
            each(&mut |row, _| {
                let typed =
                    columns.iter().filter_map(|(name, column)| Some(format!("{name}:{}", column.get(row)?)));
                Some(format!("{{{}}}", typed.collect::<Vec<_>>().join(",")))
            })
        }
    }
}

/// Java's `Double.toString`.
fn double(number: f64) -> String {
    let text = if has_exponent(number) { format!("{number:E}") } else { number.to_string() };
    let (digits, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
    [digits, if digits.contains('.') { "" } else { ".0" }, exponent].concat()
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Boolean,
    Int,
    Long,
    Double,
    Text,
    Array,
    Object,
}

impl Kind {
    fn of(value: &str) -> Self {
        match value.as_bytes().first() {
            Some(b'{') => Self::Object,
            Some(b'[') => Self::Array,
            Some(b'"') => Self::Text,
            Some(b't' | b'f') => Self::Boolean,
            _ if value.contains(['.', 'e', 'E']) => Self::Double,
            _ if value.parse::<i32>().is_ok() => Self::Int,
            _ => Self::Long,
        }
    }
}

/// The fields of several objects, in order of first appearance, with one value for each object.
#[derive(Default)]
struct Fields<'a> {
    columns: Vec<(String, Vec<&'a str>)>,
    places: HashMap<String, usize>,
    rows: usize,
    row: usize,
}

impl<'a> Visitor<'a> for &mut Fields<'a> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a smaller object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((name, value)) = map.next_entry::<String, &RawValue>()? {
            let place = *self.places.entry(name).or_insert_with_key(|name| {
                self.columns.push((name.clone(), vec!["null"; self.rows]));
                self.columns.len() - 1
            });
            self.columns[place].1[self.row] = value.get();
            if self.columns.len() * self.rows > FIELDS_MAX {
                return Err(serde::de::Error::invalid_length(self.columns.len(), &self));
            }
        }
        Ok(())
    }
}
