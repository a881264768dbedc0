//! Reads the values that a status column allows, from its ENUM type or its CHECK constraint. The `doctor`
//! checks of the drivers share this code.

use crate::table::introspection::Column;
use crate::table::mapping::STATUSES;

/// Returns the values of an ENUM or SET that is declared as part of its column.
pub(crate) fn declared(column: &Column) -> Option<Vec<String>> {
    let (kind, words) = column.declared.split_once('(')?;
    if !["enum", "set"].contains(&kind.to_ascii_lowercase().as_str()) {
        return None;
    }
    let words = words.strip_suffix(')')?.strip_prefix('\'')?.strip_suffix('\'')?;
    Some(words.split("','").map(|word| word.replace("''", "'")).collect())
}

/// Returns the values of `CHECK (column IN (…))` in the text of a constraint or a table, however a database prints it.
/// Any other condition gives `None`.
pub(crate) fn checked(definition: &str, column: &str) -> Option<Vec<String>> {
    // MySQL prints a string as _utf8mb4\'text\'.
    let definition = definition.replace("\\'", "'");
    let lower = definition.to_ascii_lowercase();
    lower.match_indices("check").find_map(|(at, word)| {
        let tokens = parenthesized(definition[at + word.len()..].trim_start())?;
        // The condition must be the column's name and one list. PostgreSQL prints `IN (…)` as `= ANY (…)`.
        let (name, rest) = tokens.split_first()?;
        let is_list = rest
            .iter()
            .any(|token| matches!(token, ConstraintToken::Word(word) if word == "in" || word == "any"));
        // These words make the condition more than a plain list. Other words, such as type names, are
        // ignored.
        let is_logic =
            |word: &str| ["and", "or", "not", "all", "is", "like", "between", "case"].contains(&word);
        let is_plain =
            !rest.iter().any(|token| matches!(token, ConstraintToken::Word(word) if is_logic(word)));
        let values = rest.iter().filter_map(|token| match token {
            ConstraintToken::Value(value) => Some(value.clone()),
            ConstraintToken::Word(_) => None,
        });
        (*name == ConstraintToken::Word(column.to_ascii_lowercase()) && is_list && is_plain)
            .then(|| values.collect())
    })
}

#[derive(PartialEq, Eq)]
enum ConstraintToken {
    /// A name or keyword, in lower case.
    Word(String),
    /// A string or an integer.
    Value(String),
}

/// Returns the tokens between the opening parenthesis of `text` and its closing one.
fn parenthesized(text: &str) -> Option<Vec<ConstraintToken>> {
    let is_word = |next: char| next.is_alphanumeric() || "_-$".contains(next);
    let mut rest = text.strip_prefix('(')?;
    let mut tokens = Vec::new();
    let mut depth = 1;

    while depth > 0 {
        let next = rest.chars().next()?;
        let length = if next == '\'' {
            let length = rest[1..].find('\'')?;
            tokens.push(ConstraintToken::Value(rest[1..=length].into()));
            length + 2
        } else if is_word(next) {
            let word = rest.split(|next| !is_word(next)).next()?;
            let is_number = word.parse::<i64>().is_ok();
            tokens.push(if is_number {
                ConstraintToken::Value(word.into())
            } else {
                ConstraintToken::Word(word.to_ascii_lowercase())
            });
            word.len()
        } else {
            depth += i32::from(next == '(') - i32::from(next == ')');
            next.len_utf8()
        };
        rest = &rest[length..];
    }
    Some(tokens)
}

/// Returns the fix for a numeric status column whose values are not configured.
pub(crate) fn numeric_status_fix() -> String {
    format!("in `statuses` of this outbox, set the number that represents each of {}", STATUSES.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_values_is_read_as_each_database_prints_it() {
        for definition in [
            "CHECK (((status)::text = ANY ((ARRAY['new'::character varying, '1'::character varying])::text[])))",
            r"CHECK ((`status` in (_utf8mb4\'new\',_utf8mb4\'1\')))",
            "CREATE TABLE checks (n INT CHECK (n > 0), \"Status\" TEXT CHECK(\"Status\" IN ('new', 1)))",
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
