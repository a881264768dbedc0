//! Finds the tables that a statement of the config names, by the keywords before them. It is no parser: a result may
//! be a column or a common table expression, and the tables of functions, triggers and comma joins are missed.

use super::needs::Privilege::{self, Delete, Insert, Select, Update};

/// Returns each name as it is written, with a privilege that the statement needs on it.
pub fn find(sql: &str) -> Vec<(&str, Privilege)> {
    let is_separator = |next: char| !next.is_alphanumeric() && !"_$.`\"-".contains(next);
    let words = sql.split('\'').step_by(2).flat_map(|code| code.split(is_separator));
    let is_modifier = |word: &str| ["", "ignore", "only", "lateral"].contains(&word.to_lowercase().as_str());
    let words: Vec<&str> =
        std::iter::once("").chain(words.filter(|word| !is_modifier(word))).chain([""]).collect();
    let mut found: Vec<(&str, Privilege)> = Vec::new();
    for window in words.windows(3) {
        let name = window[2];
        let last = |wanted| found.iter().rfind(|(_, privilege)| *privilege == wanted).map(|(name, _)| *name);
        let (table, privileges): (_, &[Privilege]) =
            match (window[0].to_lowercase().as_str(), window[1].to_lowercase().as_str()) {
                ("insert", "into") => (Some(name), &[Select, Insert]),
                ("replace", "into") => (Some(name), &[Select, Insert, Delete]),
                ("merge", "into") => (Some(name), &[Select, Insert, Update, Delete]),
                ("delete", "from") => (Some(name), &[Select, Delete]),
                ("key" | "do" | "then", "update") => (last(Insert), &[Update]),
                ("for", "update") => (last(Select), &[Update]),
                (_, "update") => (Some(name), &[Select, Update]),
                (_, "from" | "join" | "using") if !name.eq_ignore_ascii_case("select") => {
                    (Some(name), &[Select])
                }
                _ => continue,
            };
        found.extend(privileges.iter().filter_map(|privilege| Some((table?, *privilege))));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_table_gets_the_privileges_of_its_use() {
        for (sql, wanted) in [
            (
                "UPDATE a SET n = (SELECT n FROM s.b), t = 'from c'",
                &[("a", Select), ("a", Update), ("s.b", Select)][..],
            ),
            ("insert ignore into `a`(n) values (?)", &[("`a`", Select), ("`a`", Insert)]),
            (
                "INSERT INTO a VALUES (?) ON DUPLICATE KEY UPDATE n = 1",
                &[("a", Select), ("a", Insert), ("a", Update)],
            ),
            ("DELETE FROM a USING b", &[("a", Select), ("a", Delete), ("b", Select)]),
            ("SELECT 1 FROM a FOR UPDATE", &[("a", Select), ("a", Update)]),
        ] {
            assert_eq!(find(sql), wanted, "{sql}");
        }
    }
}
