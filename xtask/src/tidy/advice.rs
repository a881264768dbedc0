//! Every advice has been followed: `docs/internals/proof/advice.md` has a row, with its test, for each code of a finding.

use std::path::Path;

const PAGE: &str = "docs/internals/proof/advice.md";

/// Words with a hyphen that are no codes, in files about findings.
const OTHERS: [&str; 10] = [
    "at-most-once",
    "drop-head",
    "exchange-as-configured",
    "queue-as-configured",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "ssl-mode",
    "statement-cache-capacity",
    "time-zone",
];

/// Checks one file against the page. A code may reach its finding through any function, so that every text that looks like one is
/// taken for one.
pub fn check(root: &Path, path: &Path, content: &str) -> Vec<String> {
    let name = path.to_string_lossy();
    let ships = name.starts_with("crates/") && name.contains("/src/") && !name.contains("/tests");
    let shipped = content.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    if !ships || !["consign_core::finding", "Mistake"].iter().any(|word| shipped.contains(word)) {
        return Vec::new();
    }
    let page = std::fs::read_to_string(root.join(PAGE)).unwrap_or_default();
    let lacking = codes(shipped).filter(|code| !has_row(&page, code));
    lacking
        .map(|code| {
            format!(
                "{name}: {PAGE} has no row with a test for {code}: follow its fix in a test, and name that"
            )
        })
        .collect()
}

/// What looks like the code of an error or a warning.
fn codes(content: &str) -> impl Iterator<Item = &str> {
    let mut before = "";
    content.split('"').filter(move |text| {
        let is_fine = before.trim_end().ends_with("Finding::fine(");
        before = text;
        let is_word = text.contains('-')
            && text
                .split('-')
                .all(|part| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_lowercase()));
        // RabbitMQ's arguments begin with an x.
        is_word && !is_fine && !text.starts_with("x-") && !OTHERS.contains(text)
    })
}

fn has_row(page: &str, code: &str) -> bool {
    let start = format!("| `{code}` |");
    page.lines().any(|line| line.starts_with(&start) && line.contains(".rs::"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_are_found_wherever_they_stand() {
        let source = r#"
            Finding::error("table-lost", "a b", "in two words", "fix-me now");
            helper(const_code, ("queue-gone", "x-expires"));
            Finding::fine(
                "server-version", "server")"#;

        assert_eq!(codes(source).collect::<Vec<_>>(), ["table-lost", "queue-gone"]);
    }

    #[test]
    fn a_row_counts_with_its_test() {
        let page = "| `table-lost` | the table is made | `store/tests/it/a.rs::b` |\n| `queue-gone` | it is made | |";

        assert!(has_row(page, "table-lost"));
        assert!(!has_row(page, "queue-gone") && !has_row(page, "table"));
    }
}
