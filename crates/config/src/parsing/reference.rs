//! The keys in `docs/reference/config.md` and `api/config.txt`, derived from the keys' definitions.
//!
//! It walks the [`Shape`] of the config: the tree of keys, defaults and doc comments that the macro `sections!`
//! records.

use std::collections::{BTreeMap, BTreeSet};

use super::shape::{DeclaredKey, Shape, Shaped};
use crate::raw::Raw;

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

/// Returns the path of every key that a config can have, such as `outbox[].table`.
pub fn key_paths() -> BTreeSet<String> {
    let mut paths = BTreeSet::new();
    add_paths("", &Raw::shape(), &mut paths);
    paths
}

fn add_paths(path: &str, shape: &Shape, paths: &mut BTreeSet<String>) {
    match shape {
        Shape::Value(_) => {
            paths.insert(path.trim_start_matches('.').to_owned());
        }
        Shape::TextOr(table) => {
            paths.insert(path.trim_start_matches('.').to_owned());
            add_paths(path, table, paths);
        }
        Shape::Named(entry) => add_paths(&format!("{path}.NAME"), entry, paths),
        Shape::List(entry) => add_paths(&format!("{path}[]"), entry, paths),
        Shape::Typed(types) => {
            for (kind, table) in types {
                add_paths(&format!("{path}({kind})"), table, paths);
            }
        }
        Shape::Table(keys) => {
            for key in keys {
                add_paths(&format!("{path}.{}", key.name), &key.shape, paths);
            }
        }
    }
}

/// Returns the keys of `shape` and of all tables below it.
fn list_keys(shape: &Shape) -> Vec<&DeclaredKey> {
    match shape {
        Shape::Value(_) => Vec::new(),
        Shape::TextOr(inner) | Shape::Named(inner) | Shape::List(inner) => list_keys(inner),
        Shape::Typed(types) => types.iter().flat_map(|(_, table)| list_keys(table)).collect(),
        Shape::Table(keys) => keys.iter().chain(keys.iter().flat_map(|key| list_keys(&key.shape))).collect(),
    }
}

fn format_row(key: &DeclaredKey) -> String {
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
