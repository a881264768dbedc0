//! Binds values to a statement by name, and runs it within the limits of the database.
//!
//! All portable SQL runs this way. `statement.rs` describes the template syntax, and parses it into a
//! [`ParsedTemplate`].
//!
//! ```text
//! query(&sql).set("token", token).list("ids", ids).execute(session)
//! ```
//!
//! A statement can take a list of any length, but a database limits the size of a statement and the number of
//! its parameters. So a [`Query`] splits its lists into [`ListPiece`]s and runs once for each. Pieces are padded
//! to a few standard lengths, so that the server has to prepare only a few variants of the statement.

use std::borrow::Cow;
use std::ops::Range;

use consign_core::ports::StoreError;

use crate::driver::failure::{is_duplicate, store_error};
use crate::driver::rendered::Sql;
use crate::driver::row::Row;
use crate::driver::session::Session;
use crate::driver::value::Bind;
use crate::driver::{Argument, Bound, Take};
use crate::statement::{ParsedTemplate, TemplatePart, bucket, packet};

/// A statement with its values. It borrows nothing, so it can move to another task. Values that the
/// statement does not use are ignored.
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Query {
    text: Sql,
    positional: Vec<Bind<'static>>,
    named: Vec<(Cow<'static, str>, Parameter)>,
    /// Whether the prepared statement is cached; see [`Self::once`].
    persistent: bool,
    /// See [`Self::searching`].
    searching: bool,
    /// See [`Self::with_columns`].
    has_columns: bool,
    /// See [`Self::with_text_parameters`].
    takes_text: bool,
}

/// A named parameter, as [`Query::set`], [`Query::list`] or [`Query::cases`] sets it.
enum Parameter {
    Value(Bind<'static>),
    List(Vec<Bind<'static>>),
    Cases(Vec<Bind<'static>>),
}

/// The result of inserting rows whose keys may already exist.
pub(crate) enum Insertion {
    Inserted,
    /// One of `rows` has the key of an existing row. Some of the others may have been inserted. MySQL and
    /// SQLite do not say which unique key it was, so `error` is for a caller that finds its own key free.
    Taken {
        rows: Range<usize>,
        error: StoreError,
    },
}

/// The part of the lists that one run of the statement gets.
struct ListPiece {
    items: Range<usize>,
    /// The number of placeholders. The last item is repeated to fill them.
    padded: usize,
}

/// Starts a query from a rendered statement.
pub(crate) fn query(text: &Sql) -> Query {
    Query {
        text: text.clone(),
        positional: Vec::new(),
        named: Vec::new(),
        persistent: true,
        searching: false,
        has_columns: false,
        takes_text: false,
    }
}

fn into_owned_binds<'v>(values: impl IntoIterator<Item: Into<Bind<'v>>>) -> Vec<Bind<'static>> {
    values.into_iter().map(|value| value.into().into_owned()).collect()
}

impl Query {
    /// Sets the parameter `:name`.
    pub(crate) fn set<'v>(mut self, name: &'static str, value: impl Into<Bind<'v>>) -> Self {
        self.named.push((name.into(), Parameter::Value(value.into().into_owned())));
        self
    }

    /// Sets a list of any length, for `IN (:name)` or for the rows of a `-- @row` section.
    ///
    /// The statement may run once for each part of the list, with the results added up, and does not run for
    /// an empty list. All lists of a statement must have the same length, and are split alike. If there is an
    /// `IN` list, the last item may be repeated.
    pub(crate) fn list<'v>(
        mut self,
        name: impl Into<Cow<'static, str>>,
        values: impl IntoIterator<Item: Into<Bind<'v>>>,
    ) -> Self {
        self.named.push((name.into(), Parameter::List(into_owned_binds(values))));
        self
    }

    /// Like [`Self::list`], for a short list that is never split or padded, such as the branches of a CASE.
    pub(crate) fn cases<'v>(
        mut self,
        name: &'static str,
        values: impl IntoIterator<Item: Into<Bind<'v>>>,
    ) -> Self {
        self.named.push((name.into(), Parameter::Cases(into_owned_binds(values))));
        self
    }

    /// Sets the next `?` of a [written](Sql::written) statement.
    pub(crate) fn bind<'v>(self, value: impl Into<Bind<'v>>) -> Self {
        self.bind_all([value])
    }

    pub(crate) fn bind_all<'v>(mut self, values: impl IntoIterator<Item: Into<Bind<'v>>>) -> Self {
        self.positional.extend(values.into_iter().map(|value| value.into().into_owned()));
        self
    }

    /// Binds each list outside a `-- @row` section as one array, which the server expands into rows:
    /// `SELECT :ids, :names` returns a row for each id. Only a dialect with arrays supports this.
    pub(crate) const fn with_columns(mut self) -> Self {
        self.has_columns = true;
        self
    }

    /// Declares that every parameter is text, which saves the round trips in which PostgreSQL infers their types.
    pub(crate) const fn with_text_parameters(mut self) -> Self {
        self.takes_text = true;
        self
    }

    /// Does not cache the prepared statement. Use it for statements that rarely run.
    pub(crate) const fn once(mut self) -> Self {
        self.persistent = false;
        self
    }

    /// Finds no rows, instead of failing, if a value cannot be stored in the column that it is compared with,
    /// such as a malformed UUID. Use it for an operator's input, and only in a read-only session.
    pub(crate) const fn searching(mut self) -> Self {
        self.searching = true;
        self
    }

    /// Runs the statement, and returns how many rows it changed.
    pub(crate) async fn execute(self, session: &mut Session<'_>) -> Result<u64, sqlx::Error> {
        let mut changed = 0;
        for piece in self.pieces() {
            changed += session.execute(self.bind_piece(&piece)?).await?.rows;
        }
        Ok(changed)
    }

    /// Runs a single-row INSERT, and returns its auto-increment value, if the driver reports one.
    pub(crate) async fn insert(self, session: &mut Session<'_>) -> Result<i128, sqlx::Error> {
        Ok(session.execute(self.bind_piece(&ListPiece { items: 0..1, padded: 1 })?).await?.inserted_id)
    }

    /// Runs an INSERT whose keys may be *taken* by existing rows, which leaves the transaction usable. The
    /// statement must end with the macro `@unless_taken`, which is `ON CONFLICT … DO NOTHING` on PostgreSQL and
    /// empty elsewhere.
    pub(crate) async fn insert_new(self, session: &mut Session<'_>) -> Result<Insertion, sqlx::Error> {
        // Where errors abort the transaction, the statement skips taken keys, and an error concerns another key.
        let taken_is_error = !self.text.dialect().errors_abort;
        for piece in self.pieces() {
            let error = match session.execute(self.bind_piece(&piece)?).await {
                Ok(done) if done.rows >= piece.items.len() as u64 => continue,
                Ok(_) => StoreError::Data("a row with the same key already exists".into()),
                Err(error) if taken_is_error && is_duplicate(&error) => store_error(&error),
                Err(error) => return Err(error),
            };
            return Ok(Insertion::Taken { rows: piece.items, error });
        }
        Ok(Insertion::Inserted)
    }

    /// Streams the rows to `take`, so that large rows are not all in memory at once.
    pub(crate) async fn each(self, session: &mut Session<'_>, take: Take<'_>) -> Result<(), sqlx::Error> {
        for piece in self.pieces() {
            match session.fetch(self.bind_piece(&piece)?, take).await {
                Err(sqlx::Error::Database(error))
                    if self.searching && (self.text.dialect().is_unfit_value)(&*error) => {}
                fetched => fetched?,
            }
        }
        Ok(())
    }

    pub(crate) async fn fetch_all(self, session: &mut Session<'_>) -> Result<Vec<Row>, sqlx::Error> {
        let mut rows = Vec::new();
        self.each(session, &mut |row| {
            rows.push(row);
            Ok(())
        })
        .await?;
        Ok(rows)
    }

    pub(crate) async fn fetch_optional(self, session: &mut Session<'_>) -> Result<Option<Row>, sqlx::Error> {
        Ok(self.fetch_all(session).await?.into_iter().next())
    }

    pub(crate) async fn fetch_one(self, session: &mut Session<'_>) -> Result<Row, sqlx::Error> {
        self.fetch_optional(session).await?.ok_or(sqlx::Error::RowNotFound)
    }

    fn parameter(&self, name: &str) -> Option<&Parameter> {
        self.named.iter().rev().find(|(known, _)| known == name).map(|(_, parameter)| parameter)
    }

    /// Collects the lists that `draft` uses. Each comes with true if it is one operand, as in `IN (:ids)` or a
    /// column of [`Self::with_columns`], and with false if it supplies one value for each row. `by_row` says that
    /// a plain `:name` in `draft` does the latter.
    fn collect_lists<'q>(
        &'q self,
        draft: &ParsedTemplate,
        by_row: bool,
        found: &mut Vec<(&'q [Bind<'static>], bool)>,
    ) {
        for part in &draft.0 {
            match part {
                TemplatePart::Value(name) | TemplatePart::List(name) => {
                    if let Some(Parameter::List(values)) = self.parameter(name) {
                        found.push((values, !by_row || matches!(part, TemplatePart::List(_))));
                    }
                }
                TemplatePart::Row { section, .. } => self.collect_lists(section, true, found),
                TemplatePart::Sql(_) => {}
            }
        }
    }

    /// Splits the lists. Lengths are powers of two, because servers limit their prepared statements.
    fn pieces(&self) -> Vec<ListPiece> {
        let mut lists = Vec::new();
        self.collect_lists(self.text.draft(), !self.has_columns, &mut lists);
        let length = lists.first().map_or(1, |(values, _)| values.len());
        assert!(lists.iter().all(|(values, _)| values.len() == length), "the lists differ in length");
        let arrays = self.text.dialect().arrays;
        // A list that is bound as one array needs no splitting.
        if length > 0 && lists.iter().all(|&(_, is_one_operand)| is_one_operand && arrays) {
            return vec![ListPiece { items: 0..length, padded: length }];
        }
        let weigh = |item: usize| {
            packet::weight(lists.len(), lists.iter().map(|(values, _)| values[item].bytes()).sum())
        };
        let weights: Vec<usize> = (0..length).map(weigh).collect();
        // An `IN` list is padded up to a power of two. Rows must not repeat, so their number is rounded down.
        let items_that_fit =
            if lists.iter().any(|&(_, is_one_operand)| is_one_operand) { packet::list } else { packet::rows };
        let mut end = 0;
        let piece = |weights: &[usize]| {
            end += weights.len();
            ListPiece { items: end - weights.len()..end, padded: bucket(weights.len()) }
        };
        packet::pieces(&weights, |rest| items_that_fit(rest, usize::clone)).map(piece).collect()
    }

    /// Builds the SQL text and the arguments for one piece.
    fn bind_piece(&self, piece: &ListPiece) -> Result<Bound<'_>, sqlx::Error> {
        let arguments = self.positional.iter().map(Argument::Value).collect();
        let mut bound =
            Bound { sql: String::new(), arguments, persistent: self.persistent, takes_text: self.takes_text };
        self.fill(self.text.draft(), piece, (!self.has_columns).then_some(0), &mut bound)?;
        Ok(bound)
    }

    /// Returns the values of a parameter for one piece, and the number of placeholders that they fill.
    fn values(&self, name: &str, piece: &ListPiece) -> Result<(&[Bind<'static>], usize), sqlx::Error> {
        match self.parameter(name) {
            Some(Parameter::Value(value)) => Ok((std::slice::from_ref(value), 1)),
            Some(Parameter::List(values)) => Ok((&values[piece.items.clone()], piece.padded)),
            Some(Parameter::Cases(values)) if !values.is_empty() => Ok((values, values.len())),
            _ => Err(sqlx::Error::Encode(format!("the statement's parameter :{name} has no value").into())),
        }
    }

    /// Appends `draft` with a `?` for each argument. `row` counts the repeats of the enclosing section, and is
    /// `None` where lists are columns.
    fn fill<'q>(
        &'q self,
        draft: &ParsedTemplate,
        piece: &ListPiece,
        row: Option<usize>,
        out: &mut Bound<'q>,
    ) -> Result<(), sqlx::Error> {
        // An index past the end repeats the last value, which pads a list and reuses a single value in each row.
        let value_at =
            |values: &'q [Bind<'static>], item: usize| Argument::Value(&values[item.min(values.len() - 1)]);

        for part in &draft.0 {
            match part {
                TemplatePart::Sql(sql) => out.sql.push_str(sql),
                TemplatePart::Value(name) => {
                    out.sql.push('?');
                    let values = self.values(name, piece)?.0;
                    let is_column = row.is_none() && matches!(self.parameter(name), Some(Parameter::List(_)));
                    out.arguments.push(if is_column {
                        Argument::Column(values)
                    } else {
                        value_at(values, row.unwrap_or(0))
                    });
                }
                TemplatePart::List(name) if self.text.dialect().arrays => {
                    out.sql.push_str("= ANY (?)");
                    out.arguments.push(Argument::Array(self.values(name, piece)?.0));
                }
                TemplatePart::List(name) => {
                    let (values, padded) = self.values(name, piece)?;
                    out.sql.extend(["IN (", &"?, ".repeat(padded - 1), "?)"]);
                    out.arguments.extend((0..padded).map(|item| value_at(values, item)));
                }
                TemplatePart::Row { section, joiner } => {
                    // The section repeats once for each item of its longest parameter.
                    let mut rows = 1;
                    for part in &section.0 {
                        if let TemplatePart::Value(name) = part {
                            rows = rows.max(self.values(name, piece)?.1);
                        }
                    }

                    for row in 0..rows {
                        out.sql.push_str(if row == 0 { "" } else { joiner });
                        self.fill(section, piece, Some(row), out)?;
                    }
                }
            }
        }
        Ok(())
    }
}
