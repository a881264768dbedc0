//! Keys that nothing reads, taken out of the tree so that the rest can be judged.

use consign_core::declared::nearest_name;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::problem::SHOWN_MAX;
use super::shape::Shape;

/// A longer key is not a misspelling of a known one.
const MISSPELLED_BYTES_MAX: usize = 100;

/// A key that nothing reads.
pub struct Unknown {
    /// Where its value was written.
    pub at: usize,
    pub key: String,
    /// What to do about it.
    pub text: String,
    /// Another type of the same table has it, so that no mistake follows from its absence.
    pub is_foreign: bool,
}

/// What is known at a place of the tree.
struct Known<'s> {
    shape: &'s Shape,
    /// The type of the table around it; empty where there are no types.
    kind: &'s str,
    /// What the other types know at the same place.
    others: Vec<(&'s str, &'s Shape)>,
}

/// Takes out every key that `shape` does not know.
pub fn take(root: &mut Spanned<DeValue<'_>>, shape: &Shape) -> Vec<Unknown> {
    let mut taken = Vec::new();
    Known { shape, kind: "", others: Vec::new() }.take(root, "", &mut taken);
    taken
}

impl Known<'_> {
    fn take(&self, value: &mut Spanned<DeValue<'_>>, path: &str, taken: &mut Vec<Unknown>) {
        match (self.shape, value.get_mut()) {
            (Shape::Table(_) | Shape::Typed(_) | Shape::Named(_), DeValue::Table(table)) => {
                let typed = self.of_type(table);
                let known = typed.as_ref().unwrap_or(self);
                let kept = std::mem::take(table).into_iter().filter_map(|(key, mut value)| {
                    let name = key.get_ref();
                    let path = if path.is_empty() { name.to_string() } else { format!("{path}.{name}") };
                    let Some(under) = known.under(name) else {
                        let at = key.span().start;
                        // Suggestions are too slow to compute for any number of keys.
                        taken.push(if taken.len() < SHOWN_MAX && name.len() <= MISSPELLED_BYTES_MAX {
                            known.refused(name, at, path)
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
                    self.under(&path).into_iter().for_each(|entry| entry.take(item, &path, taken));
                }
            }
            // A value of another type is reported when it is read.
            _ => {}
        }
    }

    /// What the type of a table knows. A type that is missing or unknown is reported when the table is checked; until then
    /// the table may have the keys of every type.
    fn of_type(&self, table: &DeTable<'_>) -> Option<Self> {
        let Shape::Typed(types) = self.shape else { return None };
        let written = table.get("type")?.get_ref().as_str()?;
        let (own, others): (Vec<_>, Vec<_>) =
            types.iter().map(|(kind, shape)| (*kind, shape)).partition(|(kind, _)| *kind == written);
        own.first().map(|&(kind, shape)| Self { shape, kind, others })
    }

    fn under(&self, key: &str) -> Option<Self> {
        let others = self.others.iter().filter_map(|(kind, shape)| Some((*kind, shape.under(key)?)));
        Some(Self { shape: self.shape.under(key)?, kind: self.kind, others: others.collect() })
    }

    fn refused(&self, key: &str, at: usize, path: String) -> Unknown {
        let owners = self.others.iter().filter(|(_, shape)| shape.keys().contains(key));
        let owners: Vec<&str> = owners.map(|(kind, _)| *kind).collect();
        let known = self.shape.keys();
        let text = if !owners.is_empty() {
            format!("does not apply to type {}, only to {}: remove it", self.kind, owners.join(" and "))
        } else if let Some(near) = nearest_name(key, known.iter().copied()) {
            format!("unknown key, did you mean {near:?}?")
        } else {
            format!("unknown key: known here are {}", known.into_iter().collect::<Vec<_>>().join(", "))
        };
        Unknown { at, key: path, text, is_foreign: !owners.is_empty() }
    }
}
