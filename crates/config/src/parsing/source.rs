//! Parses the config text and environment overrides, and records the location of every value.
//!
//! The result is the raw config and a [`ParsedText`], from which validation gets the line or the variable for each
//! error. "Source" means the config's text here, and not a source table or a consumer's source.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue, ValueDeserializer};

use super::overlay::{self, Override};
use super::problem::{ConfigError, Place, Problem, SHOWN_MAX};
use super::shape::Shaped;
use super::unknown::{self, Unknown};

/// The locations of all config values. Offsets at or beyond the text's length refer to environment variables.
#[derive(Debug)]
pub struct ParsedText<'a> {
    file: &'a str,
    text: &'a str,
    /// The offset of every line feed in the text.
    line_ends: Vec<usize>,
    overrides: &'a [Override],
    /// The offset of each value, by key path such as `route[0].key`.
    places: BTreeMap<String, usize>,
    /// Errors for keys that are valid only for another destination type.
    foreign: Vec<Problem>,
}

impl<'a> ParsedText<'a> {
    /// Parses the text and applies the overrides. Fails on syntax errors, unknown keys and wrong types.
    /// `deserialize` turns the whole tree into a `T`, and reports its problems.
    pub fn read<T: Shaped>(
        file: &'a str,
        text: &'a str,
        overrides: &'a [Override],
        deserialize: impl FnOnce(&Self, &Spanned<DeValue<'_>>, &mut Vec<Problem>) -> T,
    ) -> Result<(T, Self), ConfigError> {
        // In an empty text, the root table would have the same span as the first override.
        let text = if text.is_empty() { "\n" } else { text };
        let line_ends = text.match_indices('\n').map(|(at, _)| at).collect();
        let mut source =
            Self { file, text, line_ends, overrides, places: BTreeMap::new(), foreign: Vec::new() };

        let (root, errors) = DeTable::parse_recoverable(text);
        if !errors.is_empty() {
            let problems = errors.iter().map(|error| {
                let at = error.span().map_or(0, |span| span.start);
                let hint = lookalike_hint(text, at).unwrap_or_default();
                Problem {
                    // An error at the very end has the offset that otherwise stands for the first variable.
                    place: source.line_at(at),
                    key: String::new(),
                    text: format!("not valid TOML: {}{hint}", error.message()),
                }
            });
            return Err(ConfigError::new(problems.collect()));
        }

        // Merge the variables into the tree, record where each value came from, and then remove the unknown keys.
        let span = root.span();
        let mut root = Spanned::new(span, DeValue::Table(root.into_inner()));
        let shape = T::shape();
        let mut problems = overlay::apply(&mut root, &shape, overrides, text.len());
        index_positions(&root, String::new(), &mut source.places);
        for Unknown { at, key, text, is_foreign } in unknown::take(&mut root, &shape) {
            let problem = Problem { place: source.place_at(at), key, text };
            if is_foreign { source.foreign.push(problem) } else { problems.push(problem) }
        }

        let raw = deserialize(&source, &root, &mut problems);
        if problems.is_empty() {
            return Ok((raw, source));
        }
        problems.append(&mut source.foreign);
        Err(ConfigError::new(problems))
    }

    /// Returns the errors for keys of another destination type. They do not prevent further validation.
    pub fn foreign(&self) -> &[Problem] {
        &self.foreign
    }

    pub fn has(&self, key: &str) -> bool {
        self.places.contains_key(key)
    }

    /// Returns the location of the key, or of its enclosing table if the key is not set.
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

    /// Converts an offset to a line of the file, or to a variable if it is beyond the text.
    fn place_at(&self, at: usize) -> Place {
        if at >= self.text.len()
            && let Some(variable) = self.overrides.get(at - self.text.len())
        {
            return Place::Variable(variable.name.clone());
        }
        self.line_at(at)
    }

    fn line_at(&self, at: usize) -> Place {
        let line = 1 + self.line_ends.partition_point(|end| *end < at);
        Place::File { file: self.file.to_owned(), line }
    }

    /// Deserializes a table. Serde stops at the first wrong type, so this reports and removes that value and
    /// retries.
    pub fn deserialize<T: Default + DeserializeOwned>(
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

            // A variable may have been parsed as a number, boolean or table where a string is expected, so try its
            // text. Only a variable's whole value has an empty span.
            let variable =
                span.start.checked_sub(self.text.len()).and_then(|index| self.overrides.get(index));
            if let Some(variable) = variable
                && span.is_empty()
                && replace_with_text(&mut root, &span, variable)
            {
                continue;
            }

            // A value and its parents may start at the same offset. The longest path is the value's.
            let key = self.places.iter().filter(|(_, at)| **at == span.start).map(|(key, _)| key);
            let key = key.max_by_key(|key| key.len()).cloned().unwrap_or_default();
            let mut text = wrong_type(error.message());
            // If the user wrote `[route]` for a list, suggest `[[route]]`.
            let header = self.text.get(span.clone()).filter(|it| it.starts_with('[') && !it.contains('\n'));
            if let Some(header) =
                header.filter(|_| error.message() == "invalid type: map, expected a sequence")
            {
                text = format!("{text}: write [{header}]");
            }
            problems.push(Problem { place: self.place_at(span.start), key, text });

            // Each retry reads the whole tree again, so limit their number.
            if problems.len() > SHOWN_MAX || !remove_by_span(&mut root, &span) {
                return T::default();
            }
        }
    }
}

/// Names the first space or punctuation mark outside ASCII in the line of the offset `at`. Text that was pasted from a
/// page, or typed with an input method, has such characters where TOML needs plain ones.
fn lookalike_hint(text: &str, at: usize) -> Option<String> {
    let start = text.get(..at)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text[start..].lines().next()?;
    let (column, found) = line.chars().enumerate().find(|(_, it)| !it.is_ascii() && !it.is_alphanumeric())?;
    Some(format!(
        "; column {} has the character U+{:04X}: if it stands for a space, a quote or another sign, type that in ASCII",
        column + 1,
        u32::from(found)
    ))
}

fn join(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}

/// Records the offset of `value` and of everything in it, by key path.
fn index_positions(value: &Spanned<DeValue<'_>>, path: String, places: &mut BTreeMap<String, usize>) {
    match value.get_ref() {
        DeValue::Table(table) => {
            for (key, value) in table {
                index_positions(value, join(&path, key.get_ref()), places);
            }
        }
        DeValue::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                index_positions(item, format!("{path}[{position}]"), places);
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

/// Rewrites a serde error in TOML terms, without Rust type names.
fn wrong_type(message: &str) -> String {
    let message = redact(message).replace("` as i128", "`").replace("` as u128", "`");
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

/// Removes a quoted string from the message unless it is short and plain, because it may be a URL with a
/// password.
fn redact(message: &str) -> String {
    const LONGEST: usize = 20;
    let Some((before, quoted)) = message.split_once(": string \"") else { return message.to_owned() };
    let Some((text, expected)) = quoted.rsplit_once("\", expected ") else { return message.to_owned() };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-. ".contains(&byte);
    if text.len() <= LONGEST && text.bytes().all(is_plain) {
        return message.to_owned();
    }
    format!("{before}: a string, expected {expected}")
}

/// Replaces a variable's parsed value with its text. Returns false if the value is already a string.
fn replace_with_text(root: &mut Spanned<DeValue<'_>>, span: &Range<usize>, variable: &Override) -> bool {
    let Some(value) = find_by_span(root, span) else { return false };
    if matches!(value.get_ref(), DeValue::String(_)) {
        return false;
    }
    *value.get_mut() = DeValue::String(variable.text.clone().into());
    true
}

/// Finds a value by its span, which is unique.
fn find_by_span<'v, 'i>(
    value: &'v mut Spanned<DeValue<'i>>,
    span: &Range<usize>,
) -> Option<&'v mut Spanned<DeValue<'i>>> {
    if value.span() == *span {
        return Some(value);
    }
    match value.get_mut() {
        DeValue::Table(table) => table.iter_mut().find_map(|(_, value)| find_by_span(value, span)),
        DeValue::Array(items) => items.iter_mut().find_map(|value| find_by_span(value, span)),
        _ => None,
    }
}

/// Removes the value with this span from the tree. Returns whether it was found.
fn remove_by_span(value: &mut Spanned<DeValue<'_>>, span: &Range<usize>) -> bool {
    match value.get_mut() {
        DeValue::Table(table) => {
            let key = table
                .iter()
                .find(|(_, value)| value.span() == *span)
                .map(|(key, _)| key.get_ref().to_string());
            match key {
                Some(key) => table.remove(key.as_str()).is_some(),
                None => table.iter_mut().any(|(_, value)| remove_by_span(value, span)),
            }
        }
        DeValue::Array(items) => {
            if items.iter().any(|item| item.span() == *span) {
                let kept = std::mem::replace(items, DeArray::new()).into_iter();
                *items = kept.filter(|item| item.span() != *span).collect();
                return true;
            }
            items.iter_mut().any(|item| remove_by_span(item, span))
        }
        _ => false,
    }
}
