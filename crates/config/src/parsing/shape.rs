//! The tree of valid config keys and their types, derived from the raw structs.
//!
//! The macro `sections!` in `raw.rs` implements [`Shaped`] for each section. The tree is used to find unknown keys,
//! to apply environment overrides, and to generate the JSON Schema and the reference page.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub enum Shape {
    /// A value, with the text of its JSON Schema.
    Value(&'static str),
    /// A table with known keys.
    Table(Vec<DeclaredKey>),
    /// A table whose valid keys depend on its `type`.
    Typed(Vec<(&'static str, Shape)>),
    /// A string or a table.
    TextOr(Box<Shape>),
    /// A table with user-chosen keys.
    Named(Box<Shape>),
    /// An array.
    List(Box<Shape>),
}

/// A key of a table, as `sections!` declares it.
#[derive(Clone)]
pub struct DeclaredKey {
    pub name: &'static str,
    pub shape: Shape,
    /// Null if the key is unset by default.
    pub default: serde_json::Value,
    pub doc_comment: &'static str,
    /// The path of the struct that has this key.
    pub declared_in: &'static str,
}

impl DeclaredKey {
    /// The start of a required key's doc comment, with the space that follows the slashes.
    const REQUIRED: &str = " Required.";

    pub fn is_required(&self) -> bool {
        self.doc_comment.starts_with(Self::REQUIRED)
    }

    /// Returns the key's description, in Markdown.
    pub fn description(&self) -> &'static str {
        self.doc_comment.strip_prefix(Self::REQUIRED).unwrap_or(self.doc_comment).trim_start()
    }

    /// Returns the default to show to users. A table has none, because each of its keys has its own.
    pub fn shown_default(&self) -> Option<serde_json::Value> {
        if self.is_required() || self.default.is_null() || matches!(self.shape, Shape::Table(_)) {
            return None;
        }
        // `expect_rows` is kept as text, but users write a number.
        let number = self.default.as_str().and_then(|text| text.parse::<u64>().ok());
        Some(number.map_or_else(|| self.default.clone(), Into::into))
    }
}

/// A type that a config key can have. `sections!` implements it for the tables.
pub trait Shaped {
    fn shape() -> Shape;
}

macro_rules! shapes {
    ($([$($generic:tt)*] $type:ty => $shape:expr,)*) => {$(
        impl<$($generic)*> Shaped for $type {
            fn shape() -> Shape {
                $shape
            }
        }
    )*};
}

shapes! {
    [T: Shaped] Option<T> => T::shape(),
    [T: Shaped] Vec<T> => Shape::List(T::shape().into()),
    [T: Shaped] BTreeMap<String, T> => Shape::Named(T::shape().into()),
    [] String => Shape::Value(r#"{"type": "string"}"#),
    [] bool => Shape::Value(r#"{"type": "boolean"}"#),
    [] u64 => Shape::Value(r#"{"type": "integer", "minimum": 0}"#),
    [] i64 => Shape::Value(r#"{"type": "integer"}"#),
    [] f64 => Shape::Value(r#"{"type": "number"}"#),
    [] serde_json::Value => Shape::Value("{}"),
    [] toml::Value => Shape::Value("{}"),
}

impl Shape {
    /// Returns the shape of a struct. A destination's last field has the keys that depend on its `type`. The result
    /// is then `Typed`, and each type gets the common fields too.
    pub fn table(fields: Vec<DeclaredKey>) -> Self {
        let [common @ .., DeclaredKey { shape: Self::Typed(types), .. }] = &fields[..] else {
            return Self::Table(fields);
        };
        let with_common = |own: &Self| match own {
            Self::Table(own) => Self::Table([own, common].concat()),
            _ => unreachable!("each type has a table of keys"),
        };
        Self::Typed(types.iter().map(|(kind, own)| (*kind, with_common(own))).collect())
    }

    /// Returns the shape under `key` or of a list's entries, or `None` if the key is unknown.
    pub fn under(&self, key: &str) -> Option<&Self> {
        match self {
            // A free-form value may contain any key.
            Self::Value(_) => Some(self),
            Self::TextOr(table) => table.under(key),
            Self::Named(entry) | Self::List(entry) => Some(entry),
            Self::Typed(types) => types.iter().find_map(|(_, shape)| shape.under(key)),
            Self::Table(keys) => keys.iter().find(|known| known.name == key).map(|known| &known.shape),
        }
    }

    /// Returns a table's valid keys, across all of its types.
    pub fn keys(&self) -> BTreeSet<&str> {
        match self {
            Self::Table(keys) => keys.iter().map(|key| key.name).collect(),
            Self::Typed(types) => types.iter().flat_map(|(_, shape)| shape.keys()).collect(),
            Self::TextOr(table) => table.keys(),
            Self::Value(_) | Self::Named(_) | Self::List(_) => BTreeSet::new(),
        }
    }
}
