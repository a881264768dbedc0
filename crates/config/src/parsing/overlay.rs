//! Environment overrides of the form `CONSIGN__SECTION__KEY`. List entries are addressed by index or by name.
//!
//! For example, `CONSIGN__OUTBOX__0__TABLE=events` sets `table` in the first `[[outbox]]`. Overrides are merged into
//! the parsed TOML tree, so they are validated like the file.

use std::collections::BTreeMap;
use std::ops::Range;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::problem::{Place, Problem};
use super::shape::Shape;

const PREFIX: &str = "CONSIGN__";

/// The variable that supplies `store.url` if nothing else does.
const DATABASE_URL: &str = "DATABASE_URL";

/// One environment variable with its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    pub name: String,
    pub text: String,
}

impl Override {
    /// Returns the overrides in the order of their names, which puts `DATABASE_URL` last.
    pub fn among(variables: &BTreeMap<String, String>) -> Vec<Self> {
        let overrides = variables.iter().filter_map(|(name, text)| match name.as_str() {
            DATABASE_URL if !text.is_empty() => Some(Self::default_store("${DATABASE_URL}".into())),
            _ => name.starts_with(PREFIX).then(|| Self { name: name.clone(), text: text.clone() }),
        });
        overrides.collect()
    }

    /// Returns an override that replaces `store.url`.
    pub fn store(url: String) -> Self {
        Self { name: format!("{PREFIX}STORE__URL"), text: url }
    }

    /// Returns an override that sets `store.url` only if nothing else does.
    pub fn default_store(url: String) -> Self {
        Self { name: DATABASE_URL.into(), text: url }
    }
}

/// Applies the overrides to the parsed TOML tree.
///
/// Errors are located by the span of a value, but a variable has no place in the file. So override `n` gets the empty
/// span at `base + n`, where `base` is the file's length. Its nested values and newly created parents get unique
/// spans that start there.
pub fn apply<'i>(
    root: &mut Spanned<DeValue<'i>>,
    shape: &Shape,
    overrides: &'i [Override],
    base: usize,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut spans = SpanAllocator { at: base, end: base + overrides.len() };
    for (index, variable) in overrides.iter().enumerate() {
        spans.at = base + index;
        let lacks_url =
            |store: &Spanned<DeValue<'_>>| store.get_ref().is_table() && store.get_ref().get("url").is_none();
        let segments: Vec<&str> = match variable.name.strip_prefix(PREFIX) {
            Some(path) => path.split("__").collect(),
            // The only override without the prefix is `DATABASE_URL`.
            None if root.get_ref().get("store").is_none_or(lacks_url) => vec!["store", "url"],
            None => continue,
        };
        let value = parse_value(&variable.text, &mut spans);
        if let Err(text) = set_value(root, shape, &segments, value, &mut spans) {
            let place = Place::Variable(variable.name.clone());
            problems.push(Problem { place, key: String::new(), text });
        }
    }
    problems
}

/// Allocates unique spans for values that come from variables.
struct SpanAllocator {
    /// The start of all spans of the current variable.
    at: usize,
    /// The end of the last span from `part`. It only grows, which makes each span unique.
    end: usize,
}

impl SpanAllocator {
    /// Returns the span for the variable's whole value.
    fn whole(&self) -> Range<usize> {
        self.at..self.at
    }

    /// Returns a new span for a nested value or a created parent.
    fn part(&mut self) -> Range<usize> {
        self.end += 1;
        self.at..self.end
    }
}

/// Parses an integer, boolean, array, table or quoted string as TOML. Anything else is a plain string.
fn parse_value<'i>(text: &'i str, spans: &mut SpanAllocator) -> Spanned<DeValue<'i>> {
    let value = match DeValue::parse(text).map(Spanned::into_inner) {
        Ok(DeValue::Float(_) | DeValue::Datetime(_)) | Err(_) => DeValue::String(text.into()),
        Ok(value) => value,
    };
    Spanned::new(spans.whole(), assign_spans(value, spans))
}

/// Recursively gives every nested value a span that points to its variable.
fn assign_spans<'i>(value: DeValue<'i>, spans: &mut SpanAllocator) -> DeValue<'i> {
    let mut part = |value: Spanned<DeValue<'i>>| {
        let span = spans.part();
        Spanned::new(span, assign_spans(value.into_inner(), spans))
    };
    match value {
        DeValue::Array(items) => DeValue::Array(items.into_iter().map(part).collect()),
        DeValue::Table(table) => {
            let entry = |(key, value): (Spanned<_>, _)| {
                let value = part(value);
                (Spanned::new(value.span(), key.into_inner()), value)
            };
            DeValue::Table(table.into_iter().map(entry).collect())
        }
        scalar => scalar,
    }
}

/// Follows `segments` down from `target`, creates the missing tables and list entries, and stores `value` there.
fn set_value<'i>(
    target: &mut Spanned<DeValue<'i>>,
    shape: &Shape,
    segments: &[&'i str],
    value: Spanned<DeValue<'i>>,
    spans: &mut SpanAllocator,
) -> Result<(), String> {
    let Some((&segment, rest)) = segments.split_first() else {
        *target = value;
        return Ok(());
    };
    if segment.is_empty() {
        return Err(format!("the variable name has an empty segment: write {PREFIX}SECTION__KEY"));
    }

    match (shape, target.get_mut()) {
        (Shape::List(entry), DeValue::Array(items)) => {
            let position = find_entry(items, segment)?;
            if position == items.len() {
                items.push(Spanned::new(spans.part(), DeValue::Table(DeTable::new())));
            }
            let target = items.get_mut(position).expect("the position is inside the list");
            set_value(target, entry, rest, value, spans)
        }
        (_, DeValue::Table(table)) => {
            let key = existing_key(table, segment)?.unwrap_or_else(|| segment.to_lowercase());
            // Insert an unknown key anyway, so that it is reported with a suggestion like one in the file.
            let inner = shape.under(&key).unwrap_or(&Shape::Value("{}"));
            if table.get(key.as_str()).is_none() {
                let empty = match inner {
                    Shape::List(_) => DeValue::Array(DeArray::new()),
                    _ => DeValue::Table(DeTable::new()),
                };
                table.insert(
                    Spanned::new(spans.part(), key.clone().into()),
                    Spanned::new(spans.part(), empty),
                );
            }
            let target = table.get_mut(key.as_str()).expect("the key is there or was just inserted");
            set_value(target, inner, rest, value, spans)
        }
        _ => {
            Err(format!("cannot set {segment}, because its parent is not a table: shorten the variable name"))
        }
    }
}

/// Finds a list entry by index or by name. The index after the last entry appends a new one.
fn find_entry(items: &DeArray<'_>, segment: &str) -> Result<usize, String> {
    if let Ok(index) = segment.parse::<usize>() {
        return if index <= items.len() {
            Ok(index)
        } else {
            Err(format!(
                "index {index} is out of range: use 0 to {}, where the last index adds an entry",
                items.len()
            ))
        };
    }

    let matching: Vec<usize> = items
        .iter()
        .enumerate()
        .filter(|(_, item)| {
            item.get_ref()
                .get("name")
                .and_then(|name| name.get_ref().as_str())
                .is_some_and(|name| matches_segment(name, segment))
        })
        .map(|(index, _)| index)
        .collect();
    match matching.as_slice() {
        [index] => Ok(*index),
        [] => {
            Err(format!("no list entry is named {segment}: use an entry's name or its index, counted from 0"))
        }
        _ => Err(format!("several list entries are named {segment}: use the entry's index, counted from 0")),
    }
}

/// Returns the table's key that `segment` names, if it has one.
fn existing_key(table: &DeTable<'_>, segment: &str) -> Result<Option<String>, String> {
    let matching: Vec<String> = table
        .keys()
        .map(|key| key.get_ref().to_string())
        .filter(|key| matches_segment(key, segment))
        .collect();
    match matching.as_slice() {
        [] => Ok(None),
        [key] => Ok(Some(key.clone())),
        several => Err(format!("{segment} could mean {}: rename one of them", several.join(" or "))),
    }
}

/// Compares a key with a variable name segment, which is upper case and has underscores for hyphens.
fn matches_segment(name: &str, segment: &str) -> bool {
    name.replace('-', "_").eq_ignore_ascii_case(segment)
}
