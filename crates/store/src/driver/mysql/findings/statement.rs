//! Parses the name of the table that a consumer's statement writes, so that `consign doctor` can check that the
//! table's engine has transactions. MySQL itself reveals a statement's tables only to accounts with global
//! privileges.

use consign_core::declared::Syntax;
use consign_core::statement::scan::sql_tokens;

use crate::table::mapping::Identifier;

const VERBS: [&str; 4] = ["INSERT", "REPLACE", "UPDATE", "DELETE"];
/// The words that can stand between the verb and the table.
const MODIFIERS: [&str; 7] = ["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO", "FROM"];

/// Returns the first table of an INSERT, REPLACE, UPDATE or DELETE.
pub(super) fn written_table(sql: &str) -> Option<Identifier> {
    let is_one_of = |word: &str, known: &[&str]| known.iter().any(|known| known.eq_ignore_ascii_case(word));
    let mut words = sql_tokens(sql, Syntax::Common).into_iter().filter(|token| *token != "(");
    words.next().filter(|verb| is_one_of(verb, &VERBS))?;
    Identifier::table(words.find(|word| !is_one_of(word, &MODIFIERS))?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_written_table_follows_the_verb_and_its_modifiers() {
        for (sql, table) in [
            ("insert ignore into shop.`points`(id) values (?)", Some("shop.points")),
            ("/* award */ -- points\n UPDATE LOW_PRIORITY a, b SET a.n = ?", Some("a")),
            ("DELETE FROM\n\tcart WHERE id = ?", Some("cart")),
            ("CALL award(?)", None),
        ] {
            assert_eq!(written_table(sql), table.map(|name| Identifier::table(name).unwrap()), "{sql}");
        }
    }
}
