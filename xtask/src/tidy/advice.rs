//! Checks that `proof/advice.tsv` lists a test for the suggested fix of every finding code.

use std::path::Path;

const INDEX: &str = "proof/advice.tsv";

/// Hyphenated strings that look like finding codes but are not.
const OTHERS: [&str; 13] = [
    "at-most-once",
    "consign-no-such-row",
    "drop-head",
    "exchange-as-configured",
    "json-with-schema",
    "queue-as-configured",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "ssl-mode",
    "statement-cache-capacity",
    "time-zone",
    "verify-full",
];

/// Checks one source file. Any function can pass a code, so every string that looks like a code counts.
pub fn check(root: &Path, path: &Path, content: &str) -> Vec<String> {
    let name = path.to_string_lossy();
    let ships = name.starts_with("crates/") && name.contains("/src/") && !name.contains("/tests");
    let shipped = content.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    if !ships || !["consign_core::finding", "Mistake"].iter().any(|word| shipped.contains(word)) {
        return Vec::new();
    }
    let index = std::fs::read_to_string(root.join(INDEX)).unwrap_or_default();
    let lacking = codes(shipped).filter(|code| !has_row(&index, code));
    lacking
        .map(|code| {
            format!(
                "{name}: {INDEX} lists no test for the finding {code}: add a test that applies the suggested \
                 fix, and list it there"
            )
        })
        .collect()
}

/// Returns the strings that look like the code of an error or warning.
fn codes(content: &str) -> impl Iterator<Item = &str> {
    let mut before = "";
    content.split('"').filter(move |text| {
        let is_fine = before.trim_end().ends_with("Finding::fine(");
        before = text;
        let is_word = text.contains('-')
            && text
                .split('-')
                .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_lowercase()));
        // RabbitMQ arguments start with `x-`.
        is_word && !is_fine && !text.starts_with("x-") && !OTHERS.contains(text)
    })
}

fn has_row(index: &str, code: &str) -> bool {
    let start = format!("`{code}`\t");
    index.lines().any(|line| line.starts_with(&start) && line.contains(".rs::"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_found_in_any_position() {
        let source = r#"
            Finding::error("table-lost", "a b", "in two words", "fix-me now");
            helper(const_code, ("queue-gone", "x-expires"));
            Finding::fine(
                "server-version", "server")"#;

        assert_eq!(codes(source).collect::<Vec<_>>(), ["table-lost", "queue-gone"]);
    }

    #[test]
    fn a_row_counts_only_if_it_names_a_test() {
        let index =
            "`table-lost`\tthe table is made\t`store/tests/it/a.rs::b`\n`queue-gone`\tit is made\tnone";

        assert!(has_row(index, "table-lost"));
        assert!(!has_row(index, "queue-gone") && !has_row(index, "table"));
    }
}
