//! Finds unknown keys and removes them from the TOML tree, so that the remaining keys can be validated.
//!
//! It walks the tree together with its [`Shape`], the tree of valid keys. A destination's valid keys depend on its
//! `type`, so the walk also follows the other types, to say which of them has a misplaced key.

use consign_core::declared::nearest_name;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::problem::SHOWN_MAX;
use super::shape::Shape;

/// A longer key is not a misspelling of a known one.
const MISSPELLED_BYTES_MAX: usize = 100;

pub struct Unknown {
    /// The key's offset in the config text.
    pub at: usize,
    pub key: String,
    /// The error message.
    pub text: String,
    /// Whether the key is valid for another destination type. Removing such a key causes no follow-up errors.
    pub is_foreign: bool,
}

/// The keys that are valid at one position in the tree.
struct Known<'s> {
    shape: &'s Shape,
    /// The type of the enclosing destination, or empty outside destinations.
    kind: &'s str,
    /// The shapes that the other destination types have at this position.
    others: Vec<(&'s str, &'s Shape)>,
}

/// Removes and returns every key that is not in `shape`.
pub fn take(root: &mut Spanned<DeValue<'_>>, shape: &Shape) -> Vec<Unknown> {
    let mut taken = Vec::new();
    Known { shape, kind: "", others: Vec::new() }.take(root, "", &mut taken);
    taken
}

impl Known<'_> {
    /// Moves the unknown keys in and below `value` to `taken`. `path` is the key path of `value`.
    fn take(&self, value: &mut Spanned<DeValue<'_>>, path: &str, taken: &mut Vec<Unknown>) {
        match (self.shape, value.get_mut()) {
            (
                Shape::Table(_) | Shape::Typed(_) | Shape::TextOr(_) | Shape::Named(_),
                DeValue::Table(table),
            ) => {
                let typed = self.narrow_to_type(table);
                // An unknown type is reported later. Until it is corrected, no key can be judged.
                if typed.is_none() && matches!(self.shape, Shape::Typed(_)) && table.get("type").is_some() {
                    return;
                }

                let known = typed.as_ref().unwrap_or(self);
                let kept = std::mem::take(table).into_iter().filter_map(|(key, mut value)| {
                    let name = key.get_ref();
                    let path = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
                    let Some(under) = known.under(name) else {
                        let at = key.span().start;
                        // Suggestions are too slow to compute for any number of keys.
                        taken.push(if taken.len() < SHOWN_MAX && name.len() <= MISSPELLED_BYTES_MAX {
                            known.describe(name, at, path)
                        } else {
                            Unknown { at, key: path, text: "unknown key".into(), is_foreign: false }
                        });
                        return None;
                    };
                    under.take(&mut value, &path, taken);
                    Some((key, value))
                });
                *table = kept.collect();
            }
            (Shape::List(_), DeValue::Array(items)) => {
                for (position, item) in items.iter_mut().enumerate() {
                    let path = format!("{path}[{position}]");
                    // For a list, `under` ignores its argument and returns the shape of the entries.
                    self.under(&path).into_iter().for_each(|entry| entry.take(item, &path, taken));
                }
            }
            // A value of the wrong type is reported during deserialization.
            _ => {}
        }
    }

    /// Narrows the valid keys to those of the table's `type`. Returns `None` if the type is missing or unknown.
    fn narrow_to_type(&self, table: &DeTable<'_>) -> Option<Self> {
        let Shape::Typed(types) = self.shape else { return None };
        let written = table.get("type")?.get_ref().as_str()?;
        let (own, others): (Vec<_>, Vec<_>) =
            types.iter().map(|(kind, shape)| (*kind, shape)).partition(|(kind, _)| *kind == written);
        own.first().map(|&(kind, shape)| Self { shape, kind, others })
    }

    /// Returns the valid keys one level down, or `None` if `key` is unknown here.
    fn under(&self, key: &str) -> Option<Self> {
        let others = self.others.iter().filter_map(|(kind, shape)| Some((*kind, shape.under(key)?)));
        Some(Self { shape: self.shape.under(key)?, kind: self.kind, others: others.collect() })
    }

    /// Explains an unknown key: it belongs to another destination type, resembles a known key, or neither.
    fn describe(&self, key: &str, at: usize, path: String) -> Unknown {
        let owners = self.others.iter().filter(|(_, shape)| shape.keys().contains(key));
        let owners: Vec<&str> = owners.map(|(kind, _)| *kind).collect();
        let known = self.shape.keys();
        let text = if !owners.is_empty() {
            format!("does not apply to type {}, only to {}: remove it", self.kind, owners.join(" and "))
        } else if let Some(near) = nearest_name(key, known.iter().copied()) {
            format!("unknown key, did you mean {near:?}?")
        } else {
            format!("unknown key: expected one of {}", known.into_iter().collect::<Vec<_>>().join(", "))
        };
        Unknown { at, key: path, text, is_foreign: !owners.is_empty() }
    }
}
