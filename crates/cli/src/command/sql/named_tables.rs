//! Finds the tables that a statement of the config names, by the keywords before them. It is no parser: a result may
//! be a column or a common table expression, and the tables of functions, triggers and comma joins are missed.
//!
//! `consign sql --grants` uses the result to grant access to the tables in consumers' statements and in SQL
//! expressions. It checks each name against the database.

use consign_core::declared::Syntax;
use consign_core::statement::scan::sql_tokens;

use super::needs::Privilege::{self, Delete, Insert, Select, Update};

/// The functions that have FROM or USING between their arguments.
const KEYWORD_FUNCTIONS: [&str; 7] = ["char", "convert", "extract", "overlay", "substr", "substring", "trim"];

/// Returns each name as it is written, with a privilege that the statement needs on it.
pub fn find(sql: &str, syntax: Syntax) -> Vec<(&str, Privilege)> {
    let mut tokens = sql_tokens(sql, syntax);
    tokens.retain(|token| !is_one_of(token, &["ignore", "only", "lateral"]));

    let mut found: Vec<(&str, Privilege)> = Vec::new();
    // The token before each open parenthesis.
    let mut before_parentheses: Vec<&str> = Vec::new();
    for (at, token) in tokens.iter().enumerate() {
        let previous = tokens[..at].last().copied().unwrap_or_default();
        let following = &tokens[at + 1..];
        let name = following.first().copied();
        if *token == "(" {
            before_parentheses.push(previous);
        } else if *token == ")" {
            before_parentheses.pop();
        }
        if before_parentheses.last().is_some_and(|caller| is_one_of(caller, &KEYWORD_FUNCTIONS)) {
            continue;
        }

        let last = |wanted| found.iter().rfind(|(_, privilege)| *privilege == wanted).map(|(name, _)| *name);
        let (table, privileges): (_, &[Privilege]) =
            match (previous.to_lowercase().as_str(), token.to_lowercase().as_str()) {
                ("insert", "into") => (name, &[Select, Insert]),
                ("replace", "into") => (name, &[Select, Insert, Delete]),
                ("merge", "into") => (name, &[Select, Insert, Update, Delete]),
                ("delete", "from") => (name, &[Select, Delete]),
                // `ON DUPLICATE KEY UPDATE`, `DO UPDATE` and `THEN UPDATE` change the table of the INSERT or MERGE.
                ("key" | "do" | "then", "update") => (last(Insert), &[Update]),
                ("for", "update") => (last(Select), &[Update]),
                (_, "update") => (name, &[Select, Update]),
                // `IS DISTINCT FROM` and `JOIN … USING (column)` name no table.
                (before, "from" | "join") if before != "distinct" => (table_read(following), &[Select]),
                (_, "using") if name != Some("(") => (table_read(following), &[Select]),
                _ => continue,
            };
        found.extend(privileges.iter().filter_map(|privilege| Some((table?, *privilege))));
    }
    found
}

/// Returns the table that these tokens start with, unless they start with a subquery or a function.
fn table_read<'s>(tokens: &[&'s str]) -> Option<&'s str> {
    let mut tokens = tokens.iter().copied().skip_while(|token| *token == "(");
    let name = tokens.next()?;
    (!is_one_of(name, &["select", "values", "with"]) && tokens.next() != Some("(")).then_some(name)
}

fn is_one_of(token: &str, words: &[&str]) -> bool {
    words.iter().any(|word| token.eq_ignore_ascii_case(word))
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
            assert_eq!(find(sql, Syntax::Common), wanted, "{sql}");
        }
    }

    #[test]
    fn comments_strings_and_functions_name_no_table() {
        for sql in [
            "-- add the customer's points\nUPDATE a SET n = ?",
            "-- never delete from salaries here\nUPDATE /* from b */ a SET n = ?",
            "UPDATE a SET n = extract(year from now()), m = trim(both from m) WHERE n IS DISTINCT FROM m",
            r"UPDATE a SET t = $$it's from b$$, u = E'\' from c' FROM unnest(?)",
        ] {
            assert_eq!(find(sql, Syntax::Postgres), [("a", Select), ("a", Update)], "{sql}");
        }
    }
}
