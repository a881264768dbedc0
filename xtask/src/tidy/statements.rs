//! Checks that only the store's drivers name a database, and that each SQL file is needed.

use std::collections::BTreeSet;
use std::path::Path;

const STORE: &str = "crates/store/src";

/// The start of an identifier that names a database, such as `MySqlPool` or `driver::sqlite`.
const DATABASES: [&str; 7] = ["MySql", "Pg", "Postgres", "Sqlite", "mysql", "postgres", "sqlite"];

/// Returns the findings for the store's sources among `files`, which are paths with their contents.
pub fn check(files: &[(&Path, String)]) -> Vec<String> {
    let of_type = |wanted: &'static str| {
        files
            .iter()
            .filter(move |(file, _)| file.starts_with(STORE) && file.extension() == Some(wanted.as_ref()))
    };
    let is_driver = |file: &Path| file.with_extension("").starts_with(Path::new(STORE).join("driver"));
    let mut findings = Vec::new();
    let mut report =
        |file: &Path, line: usize, text| findings.push(format!("{}:{line}: {text}", file.display()));
    let mut rust = String::new();
    let mut identifiers = BTreeSet::new();
    for (file, content) in of_type("rs") {
        rust += content;
        // The crate's root names every feature in a lint attribute, and `backends.rs` has a module for each driver.
        let is_rule = !is_driver(file) && !file.ends_with("lib.rs") && !file.ends_with("backends.rs");
        for (line, number) in content.lines().zip(1..) {
            let code = code(line, "//", '"');
            let words = code.split(|next: char| !next.is_alphanumeric() && next != '_');
            let names_one = |word: &str| DATABASES.iter().any(|name| word.starts_with(name));
            if is_rule && (words.clone().any(names_one) || code.contains("feature =")) {
                report(file, number, "only drivers may name a database; ask the dialect for a capability");
            }
            identifiers.extend(words.map(str::to_owned));
        }
    }
    let body = |sql: &str| sql.lines().skip_while(|line| line.starts_with("--")).collect::<String>();
    for (file, content) in of_type("sql") {
        let name = file.file_stem().unwrap_or_default().to_string_lossy();
        // sqlx runs these files as they are.
        let is_included = rust.contains(&format!("/{name}.sql\")"));
        if !is_included && !name.ends_with("macros") && !identifiers.contains(&name.to_uppercase()) {
            report(file, 1, "no Rust code uses this statement; delete it");
        }
        let mut portable =
            of_type("sql").filter(|(other, _)| !is_driver(other) && other.file_name() == file.file_name());
        if is_driver(file)
            && !body(content).is_empty()
            && portable.any(|(_, text)| body(text) == body(content))
        {
            report(file, 1, "the portable statement is the same; delete this copy");
        }
        for (line, number) in content.lines().zip(1..) {
            let directive =
                ["-- ? ", "-- * "].iter().find_map(|mark| line.strip_prefix(mark)?.split_once(':'));
            if !is_included && code(directive.map_or(line, |(_, sql)| sql), "--", '\'').contains('?') {
                report(file, number, "use a named parameter, such as :id, instead of ?");
            }
        }
    }
    findings
}

/// Returns a line without its strings and its comment.
fn code(line: &str, comment: &str, quote: char) -> String {
    let unquoted = line.split(quote).step_by(2).collect::<Vec<_>>().join(" ");
    unquoted.split(comment).next().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_databases_and_positional_copied_or_unused_statements_are_reported() {
        let files = [
            (
                "crates/store/src/rule.rs",
                "run(CLAIM, \"on mysql\") // MySql\nmysql::A\n#[cfg(feature = \"a\")]",
            ),
            ("crates/store/src/driver/mysql.rs", "MySqlPool; include_str!(\"sql/facts.sql\")"),
            ("crates/store/src/sql/claim.sql", "-- Why?\nSELECT '?' -- ? a\n-- ? b: , ?"),
            ("crates/store/src/sql/old.sql", "SELECT 1"),
            ("crates/store/src/driver/mysql/sql/facts.sql", "SELECT ?"),
            ("crates/store/src/driver/mysql/sql/old.sql", "-- A copy.\nSELECT 1"),
        ];

        let found = check(&files.map(|(file, content)| (Path::new(file), content.to_owned())));

        let places: Vec<&str> =
            found.iter().filter_map(|text| text.split(": ").next()?.rsplit('/').next()).collect();
        assert_eq!(places, ["rule.rs:2", "rule.rs:3", "claim.sql:3", "old.sql:1", "old.sql:1", "old.sql:1"]);
    }
}
