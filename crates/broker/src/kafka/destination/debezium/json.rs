//! JSON text as Debezium's Java libraries write it. A key's partition depends on every byte.
//!
//! `Typed` is a key or value with its Kafka Connect schema. `Expansion` reproduces Debezium's option
//! `table.expand.json.payload`, which sends a JSON payload as an object instead of a string. The free
//! functions reproduce how Java writes strings and numbers.

use std::collections::HashMap;
use std::fmt::{self, Write};

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{ColumnType, Converter};

/// Payloads that are nested more deeply are not expanded.
const DEPTH_MAX: usize = 64;
/// A payload is not expanded if the objects of one array would have more fields than this in total, counting
/// the null fields that expansion adds.
const FIELDS_MAX: usize = 1 << 20;

/// A value as JSON text, with its schema if the converter writes schemas. Every schema in this file is the
/// text of a JSON object without its braces, so that more members can be appended.
pub struct Typed {
    value: String,
    schema: Option<String>,
}

impl Typed {
    /// Writes the value of one column. `None` is NULL.
    pub fn of(column: ColumnType, text: Option<&str>, converter: Converter) -> Self {
        Self {
            value: column.json(text),
            schema: (converter == Converter::JsonWithSchema).then(|| column.schema()),
        }
    }

    /// Combines the payload and further columns into one object, whose schema is called `name`.
    pub fn envelope(name: &str, fields: &[(String, Self)]) -> Self {
        let members: Vec<_> =
            fields.iter().map(|(name, field)| [&quote(name), ":", &field.value].concat()).collect();
        let schemas: Option<Vec<_>> =
            fields.iter().map(|(name, field)| Some((&**name, field.schema.as_deref()?))).collect();
        Self {
            value: format!("{{{}}}", members.join(",")),
            schema: schemas.map(|it| struct_schema(name, false, &it)),
        }
    }

    /// Returns the bytes of a record's key or value.
    pub fn into_document(self) -> String {
        match self.schema {
            Some(schema) => format!(r#"{{"schema":{{{schema}}},"payload":{}}}"#, self.value),
            None => self.value,
        }
    }
}

/// Returns the schema of an object, given the name and the schema of each field.
fn struct_schema(name: &str, optional: bool, fields: &[(&str, &str)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, schema)| format!(r#"{{{schema},"field":{}}}"#, quote(name))).collect();
    format!(r#""type":"struct","fields":[{}],"optional":{optional},"name":{}"#, fields.join(","), quote(name))
}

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

/// Writes a JSON string as Jackson does, which uses upper-case hexadecimal digits and escapes characters
/// beyond U+FFFF.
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
    let mut out = String::with_capacity(text.len());
    let mut in_string = false;
    while let Some(first) = text.chars().next() {
        // The number of bytes that this step consumes.
        let mut length = first.len_utf8();
        match first {
            // An escape is copied whole, with the hexadecimal digits after `\u` in upper case.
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

/// Rewrites a JSON payload as Debezium's `JsonSchemaData` does, which infers a Connect schema from it.
///
/// A Connect array has one schema for all of its elements. So the algorithm works on a *group*: all values at
/// the same path in the payload, which must have one type. The first group is just the payload.
///
/// - A group of scalars is written in Java's notation.
/// - For a group of arrays, all their elements form the next group.
/// - For a group of objects, the values of each field form a group, with null where an object lacks the
///   field.
///
/// For example, `{"a":[{"x":1},{"y":2}],"b":[]}` has the groups `[1, null]` for `x` and `[null, 2]` for `y`.
/// It becomes `{"a":[{"x":1,"y":null},{"x":null,"y":2}]}`, without `b`, whose type cannot be inferred.
///
/// If any method returns `None`, the whole payload cannot be expanded.
#[derive(Clone, Copy)]
pub struct Expansion {
    /// Whether null fields get the type `bytes`. Otherwise they are dropped, as empty arrays always are.
    pub keeps_nulls: bool,
    /// Whether the converter writes schemas. If not, none is built.
    pub has_schema: bool,
}

/// The output for one group of values.
#[derive(Default)]
struct WrittenGroup {
    /// The JSON text of each value, in input order. Empty if the group has no type, because it has only empty
    /// arrays or only nulls that are not kept. The enclosing object then drops the field.
    values: Vec<String>,
    /// The schema that the values share. Empty unless [`Expansion::has_schema`].
    schema: String,
}

impl Expansion {
    /// Expands a payload. Returns `None` if it must be sent as a string instead: as in Debezium, if it is not
    /// a JSON object or has an array of mixed types, and also if it exceeds `DEPTH_MAX` or `FIELDS_MAX`.
    pub fn expand(self, payload: &str) -> Option<Typed> {
        let mut written = payload.starts_with('{').then(|| self.write_group(&[payload], "payload", 0))??;
        Some(Typed { value: written.values.pop()?, schema: self.has_schema.then_some(written.schema) })
    }

    /// Writes a group of values, each given as JSON text. `path`, such as `payload.a`, names the schema of
    /// objects.
    fn write_group(self, values: &[&str], path: &str, depth: usize) -> Option<WrittenGroup> {
        let mut kinds = values.iter().filter(|value| **value != "null").map(|value| InferredType::of(value));
        let kind = kinds.next();
        if depth > DEPTH_MAX || kinds.any(|other| Some(other) != kind) {
            return None;
        }

        let scalars = |name: &str, write: &dyn Fn(&str) -> Option<String>| {
            let schema = self.schema(|| format!(r#""type":"{name}","optional":true"#));
            Some(WrittenGroup { values: write_each(values, |_, value| write(value))?, schema })
        };
        let integer = |value: &str| Some(value.parse::<i64>().ok()?.to_string());

        match kind {
            // All values are null, so the closure is never called.
            None if self.keeps_nulls => scalars("bytes", &|_| None),
            None => Some(WrittenGroup::default()),
            Some(InferredType::Boolean) => scalars("boolean", &|value| Some(value.to_owned())),
            Some(InferredType::Int) => scalars("int32", &integer),
            Some(InferredType::Long) => scalars("int64", &integer),
            Some(InferredType::Double) => scalars("double", &|value| {
                value.parse().ok().filter(|it: &f64| it.is_finite()).map(format_double)
            }),
            Some(InferredType::Text) => {
                scalars("string", &|value| Some(quote(&serde_json::from_str::<String>(value).ok()?)))
            }
            Some(InferredType::Array) => self.write_arrays(values, path, depth),
            Some(InferredType::Object) => self.write_objects(values, path, depth),
        }
    }

    /// Writes the elements of all arrays as one group, and then splits the result into arrays of the original
    /// lengths.
    fn write_arrays(self, values: &[&str], path: &str, depth: usize) -> Option<WrittenGroup> {
        let arrays = values.iter().map(|value| serde_json::from_str(value).map(Option::unwrap_or_default));
        let arrays: Vec<Vec<&RawValue>> = arrays.collect::<Result<_, _>>().ok()?;
        let elements: Vec<&str> = arrays.iter().flatten().map(|element| element.get()).collect();
        if elements.is_empty() {
            return Some(WrittenGroup::default());
        }
        let written =
            self.write_group(&elements, path, depth + 1).filter(|written| !written.values.is_empty())?;
        let schema =
            self.schema(|| format!(r#""type":"array","items":{{{}}},"optional":true"#, written.schema));
        let mut written = written.values.into_iter();
        let values = write_each(values, |row, _| {
            Some(format!("[{}]", written.by_ref().take(arrays[row].len()).collect::<Vec<_>>().join(",")))
        })?;
        Some(WrittenGroup { values, schema })
    }

    /// Arranges the objects as a table with one row per object and one column per field, writes each column
    /// as a group, and then joins each row into an object again.
    fn write_objects(self, values: &[&str], path: &str, depth: usize) -> Option<WrittenGroup> {
        let mut fields = FieldColumns { rows: values.len(), ..FieldColumns::default() };
        for (row, value) in values.iter().enumerate().filter(|(_, value)| **value != "null") {
            fields.row = row;
            serde_json::Deserializer::from_str(value).deserialize_map(&mut fields).ok()?;
        }
        // The name, the quoted name and the output of each field that has a type.
        let mut columns = Vec::with_capacity(fields.columns.len());
        for (name, column) in &fields.columns {
            let written = self.write_group(column, &self.schema(|| format!("{path}.{name}")), depth + 1)?;
            columns.extend((!written.values.is_empty()).then(|| (name, quote(name), written)));
        }
        let schema = self.schema(|| {
            let schemas: Vec<_> =
                columns.iter().map(|(name, _, written)| (name.as_str(), &*written.schema)).collect();
            // Debezium's `mergeSchema` loses `optional` when it combines objects that have different fields.
            let count = |values: &[&str]| values.iter().filter(|value| **value != "null").count();
            let is_merged =
                fields.columns.iter().any(|(_, column)| ![0, count(values)].contains(&count(column)));
            struct_schema(path, !is_merged, &schemas)
        });
        let values = write_each(values, |row, _| {
            let members = columns.iter().map(|(_, name, written)| format!("{name}:{}", written.values[row]));
            Some(format!("{{{}}}", members.collect::<Vec<_>>().join(",")))
        })?;
        Some(WrittenGroup { values, schema })
    }

    /// Calls `write` only if schemas are wanted, and otherwise returns an empty string.
    fn schema(self, write: impl FnOnce() -> String) -> String {
        if self.has_schema { write() } else { String::new() }
    }
}

/// Maps each value with `write`, which gets its index and text. Nulls stay null. Returns `None` if any call
/// does.
fn write_each(values: &[&str], mut write: impl FnMut(usize, &str) -> Option<String>) -> Option<Vec<String>> {
    let each = values.iter().enumerate();
    each.map(|(row, value)| if *value == "null" { Some("null".to_owned()) } else { write(row, value) })
        .collect()
}

/// Java's `Double.toString`.
fn format_double(number: f64) -> String {
    let text = if has_exponent(number) { format!("{number:E}") } else { number.to_string() };
    let (digits, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
    [digits, if digits.contains('.') { "" } else { ".0" }, exponent].concat()
}

/// The type that Debezium infers for a JSON value other than null. `Int` has 32 bits, and `Long` has 64.
#[derive(Clone, Copy, PartialEq)]
enum InferredType {
    Boolean,
    Int,
    Long,
    Double,
    Text,
    Array,
    Object,
}

impl InferredType {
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

/// The fields of a group of objects, as a table. Visiting an object fills one row.
#[derive(Default)]
struct FieldColumns<'a> {
    /// Each field's name and its JSON text in each object, in order of first appearance.
    columns: Vec<(String, Vec<&'a str>)>,
    /// The index in `columns` of each name.
    column_indexes: HashMap<String, usize>,
    /// The number of objects.
    rows: usize,
    /// The index of the object that is being visited.
    row: usize,
}

impl<'a> Visitor<'a> for &mut FieldColumns<'a> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a smaller object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((name, value)) = map.next_entry::<String, &RawValue>()? {
            let place = *self.column_indexes.entry(name).or_insert_with_key(|name| {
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
