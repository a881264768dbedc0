//! Reads the values that a CHECK constraint allows, from the text that a catalog prints.

use consign_core::statement::scan::{Lexicon, SqlPiece, code_pieces};

/// Returns the values of `CHECK (column IN (…))` in the text of a constraint or a table, however a database prints it.
/// Any other condition gives `None`.
pub(crate) fn checked(definition: &str, column: &str, lexicon: Lexicon) -> Option<Vec<String>> {
    // MySQL prints a string as _utf8mb4\'text\'.
    let definition = definition.replace("\\'", "'");
    let pieces: Vec<SqlPiece<'_>> = code_pieces(&definition, lexicon).collect();
    let mut constraints = pieces.split(|piece| piece.text().eq_ignore_ascii_case("check")).skip(1);
    constraints.find_map(|constraint| listed_values(parenthesized(constraint)?, column))
}

/// Returns the tokens between the opening parenthesis at the start of `pieces` and its closing one.
fn parenthesized<'p, 's>(pieces: &'p [SqlPiece<'s>]) -> Option<&'p [SqlPiece<'s>]> {
    let mut depth = 0;
    let end = pieces.iter().position(|piece| {
        depth += i32::from(piece.text() == "(") - i32::from(piece.text() == ")");
        depth == 0
    })?;
    pieces.get(1..end)
}

/// Returns the strings and integers of a condition that is the column's name and one list.
fn listed_values(condition: &[SqlPiece<'_>], column: &str) -> Option<Vec<String>> {
    let names: Vec<String> =
        condition.iter().filter_map(|piece| piece.name()).map(str::to_ascii_lowercase).collect();
    let has_any = |words: &[&str]| names.iter().skip(1).any(|name| words.contains(&name.as_str()));
    // PostgreSQL prints `IN (…)` as `= ANY (…)`. Further words, such as type names, are ignored unless they add logic.
    let is_list =
        has_any(&["in", "any"]) && !has_any(&["and", "or", "not", "all", "is", "like", "between", "case"]);
    if !is_list || !names.first()?.eq_ignore_ascii_case(column) {
        return None;
    }

    let values = condition.windows(2).filter_map(|pair| match pair[1] {
        SqlPiece::Quoted(text) => Some(text.strip_prefix('\'')?.strip_suffix('\'')?.replace("''", "'")),
        SqlPiece::Word(digits) if digits.parse::<i64>().is_ok() => {
            Some(if pair[0].text() == "-" { format!("-{digits}") } else { digits.to_owned() })
        }
        _ => None,
    });
    Some(values.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(definition: &str, column: &str) -> Option<Vec<String>> {
        super::checked(definition, column, Lexicon::MySql)
    }

    #[test]
    fn a_list_of_values_is_read_as_each_database_prints_it() {
        for definition in [
            "CHECK (((status)::text = ANY ((ARRAY['new'::character varying, '1'::character varying])::text[])))",
            r"CHECK ((`status` in (_utf8mb4\'new\',_utf8mb4\'1\')))",
            "CREATE TABLE checks (n INT CHECK (n > 0), \"Status\" TEXT CHECK(\"Status\" IN ('new', 1)))",
            "CREATE TABLE t (status TEXT CHECK (status IN ('new', /* the poller's */ 1)))",
        ] {
            assert_eq!(checked(definition, "status"), Some(vec!["new".into(), "1".into()]), "{definition}");
        }
    }

    #[test]
    fn any_other_condition_names_no_values() {
        for definition in [
            "CHECK (status IN ('a') OR sent_at IS NULL)",
            "CHECK (status NOT IN ('a'))",
            "CHECK (status <> 'a')",
            "CHECK (kind IN ('a'))",
            "CHECK (status IN ('a'",
        ] {
            assert_eq!(checked(definition, "status"), None, "{definition}");
        }
    }
}
