//! SQL expressions that compute a part of a message, in place of a column.
//!
//! The database evaluates an expression only in the select list of a read. No condition and no write contains one,
//! so a row on which it fails cannot keep other rows from being found or marked.
//!
//! consign does not parse an expression. It searches the text for words, to guess which columns the expression
//! reads and whether its result can change.

use std::collections::VecDeque;

use consign_core::ports::StoreError;
use consign_core::source::RowKey;

use super::columns::unfit;
use super::layout::Layout;
use super::row::{DecodedRow, checksum};
use super::table::{InvalidSource, SourceTable};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::relay::rejected_rows::bisect;
use crate::sql;
use crate::table::introspection::{Column, TableShape};
use crate::table::mapping::{Identifier, Names};

const BYTES_MAX: usize = 8192;

/// The template flag that replaces every expression with NULL, for a read that needs only ids and checksums.
pub(super) const UNEVALUATED: (Flag, bool) = (Flag::UNEVALUATED, true);

/// An expression in the database's own SQL, such as `json_build_object('pattern', type, 'data', payload)`. A
/// subquery refers to the row by the table's name.
///
/// The text becomes part of the relay's queries as it is, so it must not come from an untrusted source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlExpression(String);

impl SqlExpression {
    /// Fails if the text is empty, is longer than 8 KiB, or has `?` or `;` outside of a string. The database checks
    /// the syntax when the table is opened.
    pub fn new(sql: &str) -> Result<Self, InvalidSource> {
        let has_outside_strings = |sign| sql.split('\'').step_by(2).any(|code| code.contains(sign));
        let problem = if sql.trim().is_empty() || sql.len() > BYTES_MAX || sql.contains('\0') {
            format!("must have 1 to {BYTES_MAX} bytes, without NUL")
        } else if has_outside_strings(';') {
            "must be one expression: remove the semicolon".into()
        } else if has_outside_strings('?') {
            "has a ?, which would be a parameter: for PostgreSQL's operator, write jsonb_exists(value, key)"
                .into()
        } else {
            return Ok(Self(sql.into()));
        };
        Err(InvalidSource { key: "sql", problem })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the text has `name` as a whole word, followed by text that passes the test. The word may also
    /// be in a string or belong to another table.
    fn mentions(&self, name: &str, is_followed_by: impl Fn(&str) -> bool) -> bool {
        let is_word = |next: char| next.is_alphanumeric() || next == '_';
        let sql = self.0.to_lowercase();
        sql.match_indices(&name.to_lowercase()).any(|(start, name)| {
            let following = &sql[start + name.len()..];
            !sql[..start].ends_with(is_word) && !following.starts_with(is_word) && is_followed_by(following)
        })
    }

    /// Returns whether the expression uses the row as one value, as in `to_jsonb(outbox)` or `outbox.*`.
    fn uses_whole_row(&self, table: &Identifier) -> bool {
        self.mentions(table.local(), |following| {
            let following = following.trim_start_matches(['"', '`']);
            !following.starts_with(['.', '\'']) || following.starts_with(".*")
        })
    }

    /// Returns whether the expression reads the clock or other rows. Evaluating it twice in a row would not show that.
    pub(super) fn reads_changing_state(&self) -> bool {
        let keywords =
            "from current_timestamp current_date current_time localtime localtimestamp utc_timestamp";
        let functions =
            "now sysdate curdate utc_date unix_timestamp unixepoch clock_timestamp statement_timestamp";
        // `from` also occurs in `extract(epoch FROM …)`.
        let has_subquery = self.mentions("select", |_| true);
        let mut keywords = keywords.split(' ').filter(|word| *word != "from" || has_subquery);
        keywords.any(|word| self.mentions(word, |following| !following.starts_with('\'')))
            || functions.split(' ').any(|name| self.mentions(name, |following| following.starts_with("()")))
            || self.mentions("now", |following| following.starts_with(['(', '\'']))
    }
}

/// Returns the columns from which the expressions compute. A row's checksum covers these and not the results, so
/// that `now()` does not look like an edit. Columns that change when the relay writes to the row are left out.
pub(super) fn input_columns(table: &SourceTable, actual: &[Column], on_update: &[String]) -> Vec<Identifier> {
    let markers = table.sent_values().iter().chain(&table.failed).map(|(name, _)| name);
    let written = markers.chain(&table.attempts).chain(&table.last_error).map(Identifier::as_str);
    let written: Vec<&str> = written.chain(on_update.iter().map(String::as_str)).collect();
    let is_input = |name: &&String| {
        !written.iter().any(|other| other.eq_ignore_ascii_case(name))
            && table
                .all_expressions()
                .any(|(_, it)| it.mentions(name, |_| true) || it.uses_whole_row(&table.table))
    };
    let names = actual.iter().map(|column| &column.name);
    names.filter(is_input).filter_map(|name| Identifier::column(name).ok()).collect()
}

/// Returns a hash of the expressions' text, if the table has any. It is part of each row's checksum, so that a copy
/// with the result of an earlier expression does not mark its row as sent.
pub(super) fn hash_expressions(table: &SourceTable) -> Option<i64> {
    let texts = table.all_expressions().map(|(_, sql)| Some(sql.as_str().as_bytes()));
    table.has_expressions().then(|| checksum(texts, 0))
}

/// Makes the table's expressions available to statements as `@verbatim(N)`, and has the database check each one.
/// Returns whether the payload's expression must be converted to text.
pub(super) async fn prepare(
    session: &mut Session<'_>,
    table: &SourceTable,
    names: &mut Names,
) -> Result<bool, UnitError> {
    if let Some(hash) = hash_expressions(table) {
        names.define("expressions_hash", hash.to_string());
        names.insert("source_table_alias", Identifier::joined(None, table.table.local()));
        names.define("source", "\"source_table_alias\"".into());
    }

    let mut payload_needs_cast = false;
    for (number, (setting, expression)) in table.all_expressions().enumerate() {
        // The line break ends a trailing comment.
        names.add_verbatim(format!("({}\n)", expression.as_str()));
        names.define("expression", format!("@verbatim({number})"));
        let check = Sql::new(session.dialect(), sql::SOURCE_EXPRESSION, names, &TableShape::default());
        let row = query(&check).once().fetch_one(session).await.map_err(|error| {
            let error = UnitError::from(error);
            let Some(cause) = failure_of_expression(&error.meaning()).map(str::to_owned) else {
                return error;
            };
            unfit(table, format!("cannot evaluate the SQL expression of {setting}: {cause}")).into()
        })?;
        if table.expression("payload") == Some(expression) {
            payload_needs_cast = row.get::<i64>("needs_cast")? == 1;
        }
    }
    Ok(payload_needs_cast)
}

/// Returns the database's message if an expression may have caused the error. A function can raise any code, and
/// MySQL reports a bad JSON path in a row with the class of a syntax error.
pub(super) fn failure_of_expression(error: &StoreError) -> Option<&str> {
    match error {
        StoreError::Data(text) | StoreError::Schema(text) => Some(text),
        StoreError::Unavailable(_)
        | StoreError::Contended(_)
        | StoreError::CommitUnknown(_)
        | StoreError::Mismatch(_) => None,
    }
}

impl Layout {
    /// Like [`Self::select`], but a row on which an expression fails is returned as unreadable. The session must be
    /// read-only, so that it outlasts an error.
    pub(super) async fn select_isolating(
        &self,
        session: &mut Session<'_>,
        rows: &[RowKey],
        flags: &[(Flag, bool)],
    ) -> Result<Vec<DecodedRow>, UnitError> {
        let mut found = Vec::new();
        let mut groups = VecDeque::from([rows.to_vec()]);
        while let Some(group) = groups.pop_front() {
            let error = match self.select(session, &group, flags).await {
                Ok(rows) => {
                    found.extend(rows);
                    continue;
                }
                Err(error) => error,
            };

            match failure_of_expression(&error.meaning()).filter(|_| self.table.has_expressions()) {
                None => return Err(error),
                Some(_) if group.len() > 1 => bisect(group, &mut groups),
                Some(cause) => {
                    let settings: Vec<String> =
                        self.table.all_expressions().map(|(setting, _)| setting).collect();
                    let reason = format!(
                        "an SQL expression fails on this row: {cause}: correct the row, or {}",
                        settings.join(" or ")
                    );
                    let rows = self.select(session, &group, &[flags, &[UNEVALUATED]].concat()).await?;
                    found
                        .extend(rows.into_iter().map(|row| DecodedRow { event: Err(reason.clone()), ..row }));
                }
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_or_a_second_statement_is_rejected_unless_it_is_in_a_string() {
        for sql in ["", "payload ? 'a'", "1; DELETE FROM t", &"1".repeat(BYTES_MAX + 1)] {
            assert!(SqlExpression::new(sql).is_err(), "{sql}");
        }
        assert!(SqlExpression::new("'it''s ok?; yes' || payload").is_ok());
    }

    #[test]
    fn the_clock_and_subqueries_count_as_changing_and_the_rows_own_times_do_not() {
        let changes = |sql| SqlExpression::new(sql).unwrap().reads_changing_state();

        for sql in ["NOW(3)", "current_date", "datetime('now')", "UNIX_TIMESTAMP()", "(SELECT a FROM b)"] {
            assert!(changes(sql), "{sql}");
        }
        for sql in ["extract(epoch FROM made_at)", "UNIX_TIMESTAMP(made_at)", "known(a)"] {
            assert!(!changes(sql), "{sql}");
        }
    }
}
