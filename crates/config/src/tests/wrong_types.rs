//! A value of the wrong type is reported in TOML's terms, at every key.

use super::*;
use crate::parsing::shape::{DeclaredKey, Shape, Shaped};
use crate::raw::Raw;

/// Returns one document per key in `shape`, each setting that key to `value`.
fn documents(shape: &Shape, value: &str) -> Vec<String> {
    let inner = match shape {
        Shape::Value(_) => Vec::new(),
        Shape::TextOr(table) => documents(table, value),
        Shape::List(entry) => documents(entry, value).iter().map(|item| format!("[{item}]")).collect(),
        Shape::Named(entry) => {
            documents(entry, value).iter().map(|item| format!("{{ a = {item} }}")).collect()
        }
        Shape::Table(keys) => keys
            .iter()
            .flat_map(|DeclaredKey { name, shape, .. }| {
                documents(shape, value).into_iter().map(move |it| format!("{{ {name} = {it} }}"))
            })
            .collect(),
        Shape::Typed(types) => types
            .iter()
            .flat_map(|(kind, shape)| {
                let typed = move |table: String| table.replacen('{', &format!("{{ type = \"{kind}\","), 1);
                documents(shape, value).into_iter().map(typed)
            })
            .collect(),
    };
    inner.into_iter().chain([value.to_owned()]).collect()
}

#[test]
fn no_error_names_a_rust_type() {
    const RUST: [&str; 11] =
        ["Raw", "struct", "enum", ": sequence,", "a sequence", "a map", "u16", "u32", "u64", "i64", "f64"];
    let mut wrong = 0;
    let mut leaks = Vec::new();
    for value in ["\"shop\"", "-1.5", "[true]"] {
        for table in documents(&Raw::shape(), value) {
            let Some(text) = table.strip_prefix('{').and_then(|table| table.strip_suffix('}')) else {
                continue;
            };
            let Err(error) = Config::read("c.toml", text, Path::new(""), &Environment::default()) else {
                continue;
            };
            let error = error.to_string();
            wrong += usize::from(error.contains("wrong type"));
            leaks.extend(RUST.iter().any(|word| error.contains(word)).then_some(error));
        }
    }

    assert_eq!(leaks, [""; 0]);
    assert!(wrong > 300, "{wrong}");
}

#[test]
fn an_integer_beyond_64_bits_names_no_rust_type() {
    for number in ["18446744073709551616", "-18446744073709551616", &u128::MAX.to_string()] {
        let errors = super::error_messages(&format!("{}[relay]\nwindow = {number}\n", super::LEAST));
        let expected = format!("integer `{number}`, expected a whole number from 0 up");
        assert!(matches!(&errors[..], [only] if only.ends_with(&expected)), "{errors:?}");
    }
}
