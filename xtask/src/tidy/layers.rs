//! Checks that each top-level module of the store imports only from the layers below it.
//!
//! The numbered list in the store's `lib.rs` gives the order. A path through the crate's root must name a layer, because
//! a re-export there would hide the layer of its item.

use std::path::Path;

const STORE: &str = "crates/store/src";

/// Returns the findings for the store's sources among `files`, which are paths with their contents.
pub fn check(files: &[(&Path, String)]) -> Vec<String> {
    let root = Path::new(STORE).join("lib.rs");
    let root_text = files.iter().find(|(file, _)| *file == root).map_or("", |(_, content)| content);
    let layers: Vec<&str> = root_text.lines().filter_map(listed_layer).collect();

    let mut findings = Vec::new();
    for (file, content) in files.iter().filter(|(file, _)| *file != root) {
        let Some(module) = file.strip_prefix(STORE).ok().and_then(|path| path.to_str()?.strip_suffix(".rs"))
        else {
            continue;
        };
        let mut report =
            |line: usize, text: &str| findings.push(format!("{}:{line}: {text}", file.display()));
        let own = module.split(['/', '\\']).next().unwrap_or_default();
        let Some(level) = layers.iter().position(|layer| *layer == own) else {
            report(1, &format!("add `{own}` to the list of layers in lib.rs"));
            continue;
        };

        for (line, name) in names_in_root(content, Path::new(module).components().count()) {
            match layers.iter().position(|layer| *layer == name) {
                Some(other) if other <= level => {}
                Some(_) => {
                    report(line, &format!("`{own}` is below `{name}` (see lib.rs); move the item down"));
                }
                None => report(line, &format!("`{name}` is no layer; import the item from its own module")),
            }
        }
    }
    findings
}

/// Returns the module in a line such as ``//! 1. `sql`: the SQL files.``
fn listed_layer(line: &str) -> Option<&str> {
    let (number, rest) = line.strip_prefix("//! ")?.split_once(". `")?;
    number.parse::<u8>().ok().and(rest.split('`').next())
}

/// Returns each name that a file takes from the crate's root, with its line. The file is `depth` modules below the root.
fn names_in_root(content: &str, depth: usize) -> Vec<(usize, &str)> {
    let tokens = tokens(content);
    let text = |at: usize| tokens.get(at).map_or("", |(_, text)| *text);
    let mut names = Vec::new();
    // For each open brace, whether it begins an inline module.
    let mut braces = Vec::new();

    for at in 0..tokens.len() {
        match text(at) {
            "{" => braces.push(at >= 2 && text(at - 2) == "mod"),
            "}" => drop(braces.pop()),
            _ => {}
        }
        let depth = depth + braces.iter().filter(|is_module| **is_module).count();
        // `::` is two tokens.
        let after = match text(at) {
            "crate" => at + 1,
            "super" if (0..depth).all(|step| text(at + 3 * step) == "super") => at + 3 * depth - 2,
            _ => continue,
        };
        match (text(after), text(after + 2)) {
            (":", "{") => names.extend(first_in_group(&tokens[after + 2..])),
            (":", _) => names.extend(tokens.get(after + 2)),
            // `use crate as root` and `extern crate self` give the root another name.
            ("as" | "self", _) => names.push(tokens[at]),
            _ => {}
        }
    }
    names
}

/// Returns the first token of each path in the group `{a::b, c}` at the start of `tokens`.
fn first_in_group<'t>(tokens: &[(usize, &'t str)]) -> Vec<(usize, &'t str)> {
    let mut names = Vec::new();
    let mut depth = 0;
    for pair in tokens.windows(2) {
        depth += i32::from(pair[0].1 == "{") - i32::from(pair[0].1 == "}");
        if depth == 0 {
            break;
        }
        if depth == 1 && ["{", ","].contains(&pair[0].1) && pair[1].1 != "}" {
            names.push(pair[1]);
        }
    }
    names
}

/// Splits code into words and single signs, each with its line. Skips the lines that are comments.
fn tokens(content: &str) -> Vec<(usize, &str)> {
    let mut tokens = Vec::new();
    for (line, number) in content.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with("//")) {
        let mut rest = line.trim_start();
        while let Some(first) = rest.chars().next() {
            let word = rest.find(|next: char| !next.is_alphanumeric() && next != '_').unwrap_or(rest.len());
            let (token, after) = rest.split_at(word.max(first.len_utf8()));
            tokens.push((number, token));
            rest = after.trim_start();
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(file: &str, code: &str) -> Vec<String> {
        let root = "//! 1. `low`: a.\n//! 2. `middle`: b.\n//! 3. `high`: c.\npub use crate::high::Top;";
        let file = Path::new(STORE).join(file);
        check(&[(Path::new("crates/store/src/lib.rs"), root.into()), (&file, code.into())])
    }

    #[test]
    fn a_higher_layer_is_reported_however_it_is_reached() {
        for (file, code, reported) in [
            ("middle.rs", "\nuse crate::high::Top;", "middle.rs:2: `middle` is below `high`"),
            ("middle/part.rs", "fn f() { crate::high::run() }", "below `high`"),
            (
                "middle.rs",
                "use crate::{\n    low::{A, B},\n    high::Top,\n};",
                ":3: `middle` is below `high`",
            ),
            ("middle.rs", "use super::high::Top;", "below `high`"),
            ("middle/part.rs", "use super::super::high;", "below `high`"),
            ("middle.rs", "mod tests { use super::super::high; }", "below `high`"),
            ("middle.rs", "use crate::Top;", "`Top` is no layer"),
            ("middle.rs", "use super::Top;", "`Top` is no layer"),
            ("middle.rs", "use crate::*;", "`*` is no layer"),
            ("middle.rs", "use crate as root;", "`crate` is no layer"),
            ("other.rs", "", "add `other` to the list"),
        ] {
            let found = findings(file, code);
            assert!(matches!(&found[..], [finding] if finding.contains(reported)), "{code}: {found:?}");
        }
    }

    #[test]
    fn lower_layers_comments_and_a_modules_own_items_are_allowed() {
        let code = "/// See [`crate::Top`].\nuse crate::{low::{high, A}, middle};\npub(crate) fn f() {}\n\
                    pub(super) fn g() {}\nmod tests { use super::*; }";

        assert_eq!(findings("middle.rs", code), [""; 0]);
        assert_eq!(findings("middle/part.rs", "use super::high;"), [""; 0]);
    }
}
