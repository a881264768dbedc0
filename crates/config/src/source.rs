//! A config's text and environment, read into the raw form, with the place of every value.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, ValueDeserializer};

use super::overlay::{self, Override};
use super::problem::{ConfigError, Place, Problem, SHOWN_MAX};
use super::raw::{Raw, RawBroker};
use super::shape::Shape;
use super::unknown::{self, Unknown};

/// Reads what a type of destinations has for itself.
type Read = fn(&Source<'_>, Spanned<DeValue<'_>>, &mut Vec<Problem>) -> RawBroker;

/// The types of destinations; what each of them knows is in its [`Shape`].
pub const TYPES: [(&str, Read); 4] = [
    ("rabbitmq", |source, table, problems| RawBroker::RabbitMq(source.deserialize(table, problems))),
    ("rocketmq", |source, table, problems| RawBroker::RocketMq(source.deserialize(table, problems))),
    ("embedded", |source, table, problems| RawBroker::Embedded(source.deserialize(table, problems))),
    ("http", |source, table, problems| RawBroker::Http(source.deserialize(table, problems))),
];

/// Where each value was written. Offsets at and beyond the text's length stand for environment variables.
#[derive(Debug)]
pub struct Source<'a> {
    file: &'a str,
    text: &'a str,
    /// The offset of every line feed in the text.
    line_ends: Vec<usize>,
    overrides: &'a [Override],
    /// Key paths such as `route[0].key`, and where their values begin.
    places: BTreeMap<String, usize>,
    /// Keys that belong to another type than their table has.
    foreign: Vec<Problem>,
}

impl<'a> Source<'a> {
    /// Reads the text and the overrides.
    ///
    /// # Errors
    /// The text is not TOML, or keys are unknown or have values of the wrong type: all that were found.
    pub fn read(file: &'a str, text: &'a str, overrides: &'a [Override]) -> Result<(Raw, Self), ConfigError> {
        let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
        let mut source =
            Self { file, text, line_ends, overrides, places: BTreeMap::new(), foreign: Vec::new() };
        let (root, errors) = DeTable::parse_recoverable(text);
        if !errors.is_empty() {
            let problems = errors.iter().map(|error| Problem {
                place: source.place_at(error.span().map_or(0, |span| span.start)),
                key: String::new(),
                text: format!("not valid TOML: {}", error.message()),
            });
            return Err(ConfigError::new(problems.collect()));
        }
        let span = root.span();
        let mut root = Spanned::new(span, DeValue::Table(root.into_inner()));
        let shape = Shape::of_config();
        let mut problems = overlay::apply(&mut root, &shape, overrides, text.len());
        index(&root, String::new(), &mut source.places);
        for Unknown { at, key, text, is_foreign } in unknown::take(&mut root, &shape) {
            let problem = Problem { place: source.place_at(at), key, text };
            if is_foreign { source.foreign.push(problem) } else { problems.push(problem) }
        }
        let raw = source.raw(&root, &mut problems);
        if problems.is_empty() {
            return Ok((raw, source));
        }
        problems.append(&mut source.foreign);
        Err(ConfigError::new(problems))
    }

    /// Keys that belong to another type than their table has. Everything else can be judged in spite of them.
    pub fn foreign(&self) -> &[Problem] {
        &self.foreign
    }

    /// True when the key was written, in the file or in the environment.
    pub fn has(&self, key: &str) -> bool {
        self.places.contains_key(key)
    }

    /// Where the key was written; where its table begins when it was not.
    pub fn place(&self, key: &str) -> Place {
        let mut key = key;
        loop {
            if let Some(&at) = self.places.get(key) {
                return self.place_at(at);
            }
            match key.rfind(['.', '[']) {
                Some(end) => key = &key[..end],
                None => return self.place_at(0),
            }
        }
    }

    fn place_at(&self, at: usize) -> Place {
        if at >= self.text.len()
            && let Some(variable) = self.overrides.get(at - self.text.len())
        {
            return Place::Variable(variable.name.clone());
        }
        let line = 1 + self.line_ends.partition_point(|end| *end < at);
        Place::File { file: self.file.to_owned(), line }
    }

    /// Reads the tree, and each destination by its type.
    fn raw(&self, root: &Spanned<DeValue<'_>>, problems: &mut Vec<Problem>) -> Raw {
        let mut raw: Raw = self.deserialize(root.clone(), problems);
        for (name, destination) in &mut raw.destination {
            let table =
                root.get_ref().get("destination").and_then(|tables| tables.get_ref().get(name.as_str()));
            let table = table.expect("the destination was just read from it").clone();
            let known = TYPES.iter().find(|(kind, _)| Some(*kind) == destination.kind.as_deref());
            destination.broker = known.map(|(_, read)| read(self, table, problems));
        }
        raw
    }

    /// Reads a table; every value of the wrong type is reported, taken out, and the rest is read again.
    fn deserialize<T: Default + DeserializeOwned>(
        &self,
        mut root: Spanned<DeValue<'_>>,
        problems: &mut Vec<Problem>,
    ) -> T {
        loop {
            let error = match T::deserialize(ValueDeserializer::from(root.clone())) {
                Ok(raw) => return raw,
                Err(error) => error,
            };
            let span = error.span().unwrap_or(0..0);
            // A variable's text was taken for a number, a truth value or a table where text was wanted.
            let variable =
                span.start.checked_sub(self.text.len()).and_then(|index| self.overrides.get(index));
            if let Some(variable) = variable
                && span.is_empty()
                && replace_with_text(&mut root, &span, variable)
            {
                continue;
            }
            let key = self.places.iter().filter(|(_, at)| **at == span.start).map(|(key, _)| key);
            let key = key.max_by_key(|key| key.len()).cloned().unwrap_or_default();
            let text = wrong_type(error.message());
            problems.push(Problem { place: self.place_at(span.start), key, text });
            // Each round reads the whole tree again.
            if problems.len() > SHOWN_MAX || !remove(&mut root, &span) {
                return T::default();
            }
        }
    }
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

fn index(value: &Spanned<DeValue<'_>>, path: String, places: &mut BTreeMap<String, usize>) {
    match value.get_ref() {
        DeValue::Table(table) => {
            for (key, value) in table {
                index(value, join(&path, key.get_ref()), places);
            }
        }
        DeValue::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                index(item, format!("{path}[{position}]"), places);
            }
        }
        DeValue::String(_)
        | DeValue::Integer(_)
        | DeValue::Float(_)
        | DeValue::Boolean(_)
        | DeValue::Datetime(_) => {}
    }
    places.insert(path, value.span().start);
}

/// Serde's message in TOML's terms, without the names of Rust types.
fn wrong_type(message: &str) -> String {
    let message = discreet(message);
    let Some((found, expected)) = message.rsplit_once(", expected ") else { return message };
    let found = match found {
        "invalid type: map" => "wrong type: a table".into(),
        "invalid type: sequence" => "wrong type: an array".into(),
        _ => found.replacen("invalid type: ", "wrong type: ", 1).replacen(
            "invalid value: ",
            "wrong value: ",
            1,
        ),
    };
    let expected = match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number from 0 up",
        "i32" | "i64" => "a whole number",
        "f32" | "f64" => "a number",
        "a boolean" => "true or false",
        "a sequence" => "an array",
        "a map" => "a table",
        _ if expected.starts_with("struct ") => "a table such as { key = \"value\" }",
        _ => expected,
    };
    format!("{found}, expected {expected}")
}

/// The message with a text that stood in the wrong place left out, unless it is a plain word: it may be a url with its
/// password.
fn discreet(message: &str) -> String {
    const LONGEST: usize = 20;
    let Some((before, quoted)) = message.split_once(": string \"") else { return message.to_owned() };
    let Some((text, expected)) = quoted.rsplit_once("\", expected ") else { return message.to_owned() };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-. ".contains(&byte);
    if text.len() <= LONGEST && text.bytes().all(is_plain) {
        return message.to_owned();
    }
    format!("{before}: a text, expected {expected}")
}

/// Puts the variable's plain text where its parsed value stood; false when it stands there already.
fn replace_with_text(root: &mut Spanned<DeValue<'_>>, span: &Range<usize>, variable: &Override) -> bool {
    let Some(value) = find(root, span) else { return false };
    if matches!(value.get_ref(), DeValue::String(_)) {
        return false;
    }
    *value.get_mut() = DeValue::String(variable.text.clone().into());
    true
}

/// The value that has this span; every value has its own.
fn find<'v, 'i>(
    value: &'v mut Spanned<DeValue<'i>>,
    span: &Range<usize>,
) -> Option<&'v mut Spanned<DeValue<'i>>> {
    if value.span() == *span {
        return Some(value);
    }
    match value.get_mut() {
        DeValue::Table(table) => table.iter_mut().find_map(|(_, value)| find(value, span)),
        DeValue::Array(items) => items.iter_mut().find_map(|value| find(value, span)),
        _ => None,
    }
}

/// Takes the value that has this span out of its table or array.
fn remove(value: &mut Spanned<DeValue<'_>>, span: &Range<usize>) -> bool {
    match value.get_mut() {
        DeValue::Table(table) => {
            let key = table
                .iter()
                .find(|(_, value)| value.span() == *span)
                .map(|(key, _)| key.get_ref().to_string());
            match key {
                Some(key) => table.remove(key.as_str()).is_some(),
                None => table.iter_mut().any(|(_, value)| remove(value, span)),
            }
        }
        DeValue::Array(items) => {
            if items.iter().any(|item| item.span() == *span) {
                let kept = std::mem::replace(items, DeArray::new()).into_iter();
                *items = kept.filter(|item| item.span() != *span).collect();
                return true;
            }
            items.iter_mut().any(|item| remove(item, span))
        }
        _ => false,
    }
}
