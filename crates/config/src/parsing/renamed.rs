//! Keys that had another name in an earlier release. A config may use either name.

use toml::Spanned;
use toml::de::DeValue;

use super::shape::Shape;

/// Each old name with its new one. `docs/operations/upgrade.md` lists them too.
pub const KEYS: [(&str, &str); 3] = [
    ("external", "declared_elsewhere"),
    ("second_copy", "duplicates"),
    ("stray_seconds", "unhandled_seconds"),
];

/// Gives old keys their new names. Values at or beyond the offset `text_end` come from variables, and override the
/// file's. If the file has both names, the old one stays, and is reported as unknown.
pub fn apply(value: &mut Spanned<DeValue<'_>>, shape: &Shape, text_end: usize) {
    match (shape, value.get_mut()) {
        (Shape::List(entry), DeValue::Array(items)) => {
            items.iter_mut().for_each(|item| apply(item, entry, text_end));
        }
        (_, DeValue::Table(table)) => {
            // Rename only in a table that has the new key and not the old one. That leaves out a consumer's
            // `external`, which is a different key, and tables in which the user chooses the names, such as
            // `headers`.
            for (old, new) in
                KEYS.into_iter().filter(|(old, new)| shape.under(old).is_none() && shape.under(new).is_some())
            {
                let is_variable = |key: &str| table.get(key).map(|value| value.span().start >= text_end);
                // `None`: the key is not set. `Some(false)`: the file sets it. `Some(true)`: a variable does.
                match (is_variable(old), is_variable(new)) {
                    (None, _) | (Some(false), Some(false)) => {}
                    (Some(false), Some(true)) => drop(table.remove(old)),
                    (Some(true), _) | (Some(false), None) => {
                        let Some((key, value)) = table.remove_entry(old) else { continue };
                        table.insert(Spanned::new(key.span(), new.into()), value);
                    }
                }
            }

            for (key, inner) in table.iter_mut() {
                if let Some(shape) = shape.under(key.get_ref()) {
                    apply(inner, shape, text_end);
                }
            }
        }
        _ => {}
    }
}
