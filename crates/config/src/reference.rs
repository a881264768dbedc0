//! The tables of keys in `docs/reference/config.md`, derived from the keys' definitions.

use std::collections::{BTreeMap, BTreeSet};

use crate::raw::Raw;
use crate::shape::{Key, Shape, Shaped};

/// Returns a Markdown table for each struct of `sections!`, under the struct's path in this crate. Public only for
/// the test that writes the reference pages.
pub fn reference_tables() -> BTreeMap<String, String> {
    let root = Raw::shape();
    let mut tables = BTreeMap::new();
    let mut listed = BTreeSet::new();
    // A struct can appear at several places in the config.
    for key in list_keys(&root).into_iter().filter(|key| listed.insert((key.declared_in, key.name))) {
        let path = key.declared_in.trim_start_matches("consign_config::");
        let table = tables.entry(path.to_owned());
        table
            .or_insert_with(|| "| Key | Default | Meaning |\n|---|---|---|\n".to_owned())
            .push_str(&format_row(key));
    }
    tables
}

/// Returns the keys of `shape` and of all tables below it.
fn list_keys(shape: &Shape) -> Vec<&Key> {
    match shape {
        Shape::Value(_) => Vec::new(),
        Shape::TextOr(inner) | Shape::Named(inner) | Shape::List(inner) => list_keys(inner),
        Shape::Typed(types) => types.iter().flat_map(|(_, table)| list_keys(table)).collect(),
        Shape::Table(keys) => keys.iter().chain(keys.iter().flat_map(|key| list_keys(&key.shape))).collect(),
    }
}

fn format_row(key: &Key) -> String {
    assert!(
        !key.description().is_empty(),
        "the key `{}` of {} needs a doc comment",
        key.name,
        key.declared_in
    );
    let default = match key.shown_default() {
        Some(value) => format!("`{value}`"),
        None if key.is_required() => "required".to_owned(),
        None => "none".to_owned(),
    };
    format!("| `{}` | {default} | {} |\n", key.name, key.description())
}
