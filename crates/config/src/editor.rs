//! The JSON Schema of the config, for editors. Keys and types come from [`Shape`]. Descriptions, defaults and
//! suggested values come from the reference page, which a test compares with the code.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::raw::Raw;
use super::renamed;
use super::shape::{Shape, Shaped};

/// A link to `docs/reference/config.md`, so that `cargo package` includes the page.
const REFERENCE: &str = include_str!("../reference.txt");

/// The default and the description of each key in one section of the reference.
type Section = BTreeMap<&'static str, (&'static str, &'static str)>;

/// Returns the JSON Schema of the config file. It requires no key, because variables can supply any of them.
pub fn json_schema() -> Value {
    let mut root = schema(&Raw::shape(), &reference());
    root["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    root["title"] = "consign.toml".into();
    root
}

/// Parses the page's key tables, indexed by the text in backticks in the preceding heading.
pub fn reference() -> BTreeMap<&'static str, Section> {
    let mut sections = BTreeMap::<_, Section>::new();
    let mut heading = "";
    for line in REFERENCE.lines() {
        if line.starts_with('#') {
            heading = line.split('`').nth(1).unwrap_or("");
        } else if line.starts_with("| `") && !heading.is_empty() {
            let mut cells = line.trim_matches('|').split(" | ").map(str::trim);
            let [key, default, meaning] = [(); 3].map(|()| cells.next().unwrap_or_default());
            let keys = sections.entry(heading).or_default();
            keys.insert(key.trim_matches('`'), (default.trim_matches('`'), meaning));
        }
    }
    sections
}

fn schema(shape: &Shape, reference: &BTreeMap<&str, Section>) -> Value {
    match shape {
        Shape::Value(text) => serde_json::from_str(text).expect("the schemas of values are valid JSON"),
        Shape::List(entry) => json!({ "type": "array", "items": schema(entry, reference) }),
        Shape::Named(entry) => json!({ "type": "object", "additionalProperties": schema(entry, reference) }),
        Shape::TextOr(table) => json!({ "anyOf": [{ "type": "string" }, schema(table, reference)] }),
        Shape::Typed(types) => {
            let tables = types.iter().map(|(kind, table)| {
                let mut table = schema(table, reference);
                table["properties"]["type"] = json!({ "enum": [kind] });
                table
            });
            json!({ "anyOf": tables.collect::<Value>() })
        }
        Shape::Table(keys) => {
            // A table is documented by the smallest section that has most of its keys.
            let shared = |section: &Section| keys.iter().filter(|(key, _)| section.contains_key(key)).count();
            let sections = reference.values().filter(|section| 2 * shared(section) > keys.len());
            let section = sections.max_by_key(|section| (shared(section), usize::MAX - section.len()));
            let properties = keys.iter().map(|(key, shape)| {
                let mut property = schema(shape, reference);
                if let Some((default, meaning)) = section.and_then(|section| section.get(key)) {
                    describe(&mut property, default, meaning);
                }
                (*key, property)
            });
            let mut properties: Value = properties.collect();
            for (old, new) in renamed::KEYS {
                if let Some(mut property) = properties.get(new).cloned() {
                    property["description"] = format!("The old name of `{new}`.").into();
                    properties[old] = property;
                }
            }
            json!({ "type": "object", "additionalProperties": false, "properties": properties })
        }
    }
}

fn describe(property: &mut Value, default: &str, meaning: &str) {
    property["description"] = meaning.into();
    if let Ok(default) = serde_json::from_str(default) {
        property["default"] = default;
    }
    // Editors offer the words that the description quotes. The list may be incomplete, so it rejects nothing.
    let is_word = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte));
    let quoted = meaning.split('`').filter_map(|code| code.strip_prefix('"')?.strip_suffix('"'));
    let words: BTreeSet<&str> = quoted.filter(is_word).collect();
    if property["type"] == "string" && words.len() > 1 {
        property["anyOf"] = json!([{ "enum": words }, { "type": "string" }]);
    }
}
