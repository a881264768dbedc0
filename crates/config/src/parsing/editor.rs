//! The JSON Schema of the config, for editors. It is derived from the keys' definitions, through [`Shape`].

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::shape::{DeclaredKey, Shape, Shaped};
use crate::raw::Raw;

/// Returns the JSON Schema of the config file. It requires no key, because variables can supply any of them.
pub fn json_schema() -> Value {
    let mut root = schema(&Raw::shape());
    root["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    root["title"] = "consign.toml".into();
    root
}

fn schema(shape: &Shape) -> Value {
    match shape {
        Shape::Value(text) => serde_json::from_str(text).expect("the schemas of values are valid JSON"),
        Shape::List(entry) => json!({ "type": "array", "items": schema(entry) }),
        Shape::Named(entry) => json!({ "type": "object", "additionalProperties": schema(entry) }),
        Shape::TextOr(table) => json!({ "anyOf": [{ "type": "string" }, schema(table)] }),
        Shape::Typed(types) => {
            let tables = types.iter().map(|(kind, table)| {
                let mut table = schema(table);
                table["properties"]["type"] = json!({ "enum": [kind] });
                table
            });
            json!({ "anyOf": tables.collect::<Value>() })
        }
        Shape::Table(keys) => {
            let properties: Value = keys.iter().map(|key| (key.name, describe_key(key))).collect();
            json!({ "type": "object", "additionalProperties": false, "properties": properties })
        }
    }
}

fn describe_key(key: &DeclaredKey) -> Value {
    let mut property = schema(&key.shape);
    property["description"] = key.description().into();
    if let Some(default) = key.shown_default() {
        property["default"] = default;
    }
    // Editors offer the words that the description quotes. The list may be incomplete, so it rejects nothing.
    let is_word = |word: &&str| word.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte));
    let quoted = key.description().split('`').filter_map(|code| code.strip_prefix('"')?.strip_suffix('"'));
    let words: BTreeSet<&str> = quoted.filter(is_word).collect();
    if property["type"] == "string" && words.len() > 1 {
        property["anyOf"] = json!([{ "enum": words }, { "type": "string" }]);
    }
    property
}
