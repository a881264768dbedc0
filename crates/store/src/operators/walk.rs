//! Scans whole tables page by page in key order. No transaction stays open between pages, so a scan holds no
//! locks and delays no purge. It may or may not see concurrent changes.
//!
//! `consign reconcile` uses this for markers and for the application's own tables. [`Database::walk`] picks a
//! unique key, and each page then selects the rows after the previous page's last key, its [`Position`]. The
//! query is built at run time: quoted words in `row_walk.sql`, such as `'range'`, are replaced with SQL.
//!
//! A page reads a fixed number of rows, and the scan's conditions are a column of the result, not a WHERE clause.
//! So each page costs the same however few rows match, and a page without matches is not the end of the table.
//!
//! A result row has: whether the row matches, its age, the key's columns, and the requested columns. `driver/cell.rs`
//! selects and decodes the values.
//!
//! The scan of an outbox, in `outbox/queries/walk.rs`, shares [`Page`] and [`Position`], and returns [`OutboxRow`]s.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::event::Event;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::driver::catalog;
use crate::driver::cell::{CellForm, StorageClass};
use crate::driver::database::Database;
use crate::driver::dialect::Dialect;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, ColumnKey, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::{Flag, enabled_flags};
use crate::sql::ROW_WALK;
use crate::statement::LIST_MAX;
use crate::table::introspection::{Column, ColumnKind, Index, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping, Names};
use crate::table::numbers::count;

pub use crate::driver::cell::{Cell, plain_number};

/// The result column that says whether the row matches the scan's conditions.
const MATCHES_COLUMN: usize = 0;
/// The result column with the row's age in seconds.
const AGE_COLUMN: usize = 1;
/// Number of result columns that precede the table's own.
const LEADING_COLUMNS: usize = 2;

/// The key of a row, column by column. An empty position precedes all rows. On SQLite, an extra last element
/// holds each value's storage class, because SQLite sorts by class first.
pub type Position = Vec<Vec<u8>>;

/// One page of a table scan.
#[derive(Debug)]
pub struct Page<T> {
    /// The rows that match the scan's conditions.
    pub kept: Vec<T>,
    /// Number of rows read, which is less than requested at the end of the table.
    pub rows: u32,
    /// The position of the last row read.
    pub end: Position,
}

/// An event with its ages by the database's clock. They are `None` for a row without timestamps.
#[derive(Clone, Debug)]
pub struct WalkedEvent {
    pub event: Event,
    pub is_sent: bool,
    /// Time since the event was created.
    pub age: Option<Duration>,
    /// Time since the event was last sent, or since it was created if that is unknown.
    pub rest: Option<Duration>,
}

/// A row of an outbox, which a relay may be unable to publish.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OutboxRow {
    /// The event, as far as the row can be read. Headers that cannot be parsed are left out.
    pub walked: WalkedEvent,
    /// The time from its creation until it is first due. It is zero if the table does not show that.
    pub delay: Duration,
    /// Why no relay can publish the row.
    pub problem: Option<String>,
    /// The columns that are not UTF-8. The event has replacement characters in them.
    pub garbled: Vec<&'static str>,
}

/// Selects the rows and columns to scan, by their actual names.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    pub table: String,
    /// A column and the value that it must have. If the key begins with this column, no other rows are read.
    pub only: Option<(String, String)>,
    /// An SQL condition from the config.
    pub condition: Option<String>,
    pub columns: Vec<String>,
    /// The column that holds a row's creation time.
    pub at: Option<String>,
}

/// A row that matches the scan's conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalkedRow {
    pub position: Position,
    /// The requested columns in a database-independent form: no redundant zeros, and `BINARY(16)` as a UUID.
    pub cells: Vec<Option<String>>,
    /// The row's age, by the database's clock.
    pub age: Option<Duration>,
}

/// A [`WalkedRow`] whose values keep their types.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedRow {
    pub position: Position,
    /// The values of the requested columns.
    pub cells: Vec<Cell>,
    /// The row's age, by the database's clock.
    pub age: Option<Duration>,
}

/// An event that is missing for a business row, and that `consign reconcile --repair` can append.
#[derive(Clone, Debug)]
pub struct LackingEvent {
    pub row: Position,
    /// Maximum age of the row. The event of an older row may have existed and been purged.
    pub age_max: Duration,
    pub event_type: String,
    pub aggregate_id: String,
    /// An SQL expression from the config that computes the payload from the row.
    pub payload: String,
}

/// A table that is prepared for scanning.
#[derive(Clone, Debug)]
pub struct TableWalk {
    database: Database,
    names: Names,
    /// The SQL condition from the config, or `TRUE`.
    condition: String,
    /// [`Rows::only`], if its column is the first of several in the key. That column is then omitted from `key`.
    key_prefix: Option<(ScannedColumn, String)>,
    /// [`Rows::only`] in any other case.
    filter: Option<(ScannedColumn, String)>,
    /// The columns of the unique key that orders the scan.
    key: Vec<ScannedColumn>,
    /// The columns whose values the caller asked for.
    columns: Vec<ScannedColumn>,
}

/// A column that the scan selects, with how its values are read.
#[derive(Clone, Debug)]
struct ScannedColumn {
    /// The quoted name, qualified because SQLite treats an unknown unqualified name as a string.
    name: String,
    kind: ColumnKind,
    form: CellForm,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Locking {
    None,
    ForUpdate,
}

impl Database {
    /// Prepares a scan. Fails if the table or a column does not exist, or if the table has no suitable key.
    pub async fn walk(&self, rows: Rows) -> Result<TableWalk, StoreError> {
        let table = Identifier::table(&rows.table).map_err(unusable_table_error)?;
        // `row_walk.sql` is written for the marker table, so map that name to the table to scan.
        let mut names = Names::from([(MarkerMapping::TABLE, table.clone())]);
        let owned_names = names.clone();
        let owned_table = table.clone();
        let reading = self.read(move |session| {
            async move {
                let shape = catalog::shape(session, MarkerMapping::TABLE, &owned_names).await?;
                Ok((
                    shape,
                    session.indexes(&owned_table).await?,
                    catalog::is_view(session, &owned_table).await?,
                ))
            }
            .boxed()
        });
        let (shape, indexes, is_view) = reading.await?;
        let shape = shape.ok_or_else(|| {
            unusable_table_error(format!(
                "table {table} does not exist, or the account is not allowed to read it"
            ))
        })?;

        let dialect = self.dialect();
        let quote = dialect.quote;
        let qualified = |name: &str| {
            let name = name.replace(quote, &format!("{quote}{quote}"));
            format!("{}.{quote}{name}{quote}", table.quoted(quote))
        };
        let column = |name: &String| {
            shape.others.get(&name.to_ascii_lowercase()).ok_or_else(|| {
                let known: Vec<&str> = shape.others.values().map(|column| column.name.as_str()).collect();
                unusable_table_error(format!("{table} has no column {name}: it has {}", known.join(", ")))
            })
        };
        let scanned_column = |name: &String| {
            let Column { name, kind, declared, .. } = column(name)?;
            let form = (dialect.scanning.form)(*kind, &declared.to_ascii_lowercase());
            Ok::<_, StoreError>(ScannedColumn { name: qualified(name), kind: *kind, form })
        };

        if let Some(at) = &rows.at {
            if scanned_column(at)?.kind == ColumnKind::Integer {
                return Err(unusable_table_error(format!(
                    "{table}.{at} holds numbers: set `at` to a timestamp column"
                )));
            }
            names.insert("at", Identifier::column(&column(at)?.name).map_err(unusable_table_error)?);
        }

        // Page by a unique key, or else by the database's hidden row id.
        let mut key: Vec<ScannedColumn> = match (
            choose_key(dialect, &shape, &indexes),
            dialect.scanning.row_id,
        ) {
            (Some(key), _) => key.iter().map(scanned_column).collect::<Result<_, _>>()?,
            (None, Some(row_id)) if !is_view => {
                vec![ScannedColumn {
                    name: qualified(row_id),
                    kind: ColumnKind::Integer,
                    form: CellForm::Bytes,
                }]
            }
            (None, _) => {
                return Err(unusable_table_error(format!(
                    "{table} has no key that can be scanned in order: give it a primary key without ENUM, \
                     SET, BIT and FLOAT columns, or name the table behind the view"
                )));
            }
        };

        let mut only = rows
            .only
            .map(|(column, text)| Ok::<_, StoreError>((scanned_column(&column)?, text)))
            .transpose()?;
        // If `only` fixes the key's first column, seek to that value and page by the remaining columns.
        let key_prefix = only.take_if(|(column, _)| key.len() > 1 && key[0].name == column.name);
        key.drain(..usize::from(key_prefix.is_some()));

        let columns = rows.columns.iter().map(scanned_column).collect::<Result<_, _>>()?;
        let condition = rows.condition.unwrap_or_else(|| "TRUE".into());
        Ok(TableWalk { database: self.clone(), names, condition, key_prefix, filter: only, key, columns })
    }
}

/// Chooses a unique key whose sort order matches its comparisons, and prefers the primary key. The key must cover
/// all rows and whole values: `characters` is the length of an indexed prefix, or 0.
fn choose_key(dialect: Dialect, shape: &TableShape, indexes: &[Index]) -> Option<Vec<String>> {
    let can_page_by = |column: &Column| {
        let is_ordered = (dialect.scanning.is_ordered)(&column.declared.to_ascii_lowercase());
        !column.nullable && is_ordered && column.kind != ColumnKind::Float
    };
    let keys = indexes.iter().filter(|index| {
        let mut parts = index.parts.iter();
        index.unique
            && !index.partial
            && parts
                .all(|part| part.characters == 0 && shape.others.get(&part.column).is_some_and(can_page_by))
    });
    keys.min_by_key(|index| index.name != "PRIMARY").map(Index::columns)
}

impl TableWalk {
    /// Reads up to `rows` rows after a position, and returns those that match the conditions.
    pub async fn page(&self, behind: &Position, rows: u32) -> Result<Page<WalkedRow>, StoreError> {
        let Page { kept, rows, end } = self.typed_page(behind, rows).await?;
        let untyped = |TypedRow { position, cells, age }| {
            let cells = cells.iter().map(|cell: &Cell| cell.text().map(str::to_owned)).collect();
            WalkedRow { position, cells, age }
        };
        Ok(Page { kept: kept.into_iter().map(untyped).collect(), rows, end })
    }

    /// Like [`TableWalk::page`], but keeps types, so that bytes and their hexadecimal digits stay distinct.
    pub async fn typed_page(&self, behind: &Position, rows: u32) -> Result<Page<TypedRow>, StoreError> {
        let (range, indexes_in_key) =
            if behind.is_empty() { ("TRUE".into(), Vec::new()) } else { self.after_position() };
        let values = indexes_in_key
            .into_iter()
            .map(|index| self.bind_key_column(behind, index))
            .collect::<Result<_, _>>()?;
        self.fetch(&range, values, rows).await
    }

    /// Returns the rows whose first column in [`Rows::columns`] equals one of `values`, by its collation.
    pub async fn find(&self, values: &[&str]) -> Result<Vec<TypedRow>, StoreError> {
        let column = self
            .columns
            .first()
            .ok_or_else(|| unusable_table_error("the scan has no column to search by"))?;
        // `filter` applies to the result anyway. In the WHERE clause, it lets the database use an index on its
        // column.
        let only =
            self.filter.as_ref().map(|(column, _)| format!("{} = ? AND ", column.name)).unwrap_or_default();
        let mut found = Vec::new();
        for list in values.chunks(LIST_MAX) {
            let range = format!("{only}{} IN ({})", column.name, vec!["?"; list.len()].join(", "));
            let values = self
                .filter
                .iter()
                .map(|(_, text)| text.as_str())
                .chain(list.iter().copied())
                .map(Bind::lossy)
                .collect();
            found.extend(self.fetch(&range, values, u32::MAX).await?.kept);
        }
        Ok(found)
    }

    /// Reads at most `rows` rows that meet the condition `range`, whose placeholders take `values`.
    async fn fetch(
        &self,
        range: &str,
        values: Vec<Bind<'_>>,
        rows: u32,
    ) -> Result<Page<TypedRow>, StoreError> {
        let dialect = self.database.dialect();
        let key = self.key.iter().map(|column| {
            let form = if column.kind == ColumnKind::Bytes { CellForm::Bytes } else { CellForm::Printed };
            form.select_expressions(dialect, &column.name)
        });
        let columns = self.columns.iter().map(|column| column.form.select_expressions(dialect, &column.name));
        let columns: Vec<String> = key.chain(columns).collect();
        let select =
            self.select(&columns.join(", "), range, Locking::None).bind_all(values).bind(rows).once();
        let found =
            self.database.read(|session| async { Ok(select.fetch_all(session).await?) }.boxed()).await?;
        let mut page = Page::default();
        for row in &found {
            let (position, kept) =
                self.decode_row(row).map_err(|error| self.database.classify_sql(&error))?;
            page.add(position, kept);
        }
        Ok(page)
    }

    /// Formats a position for messages, such as `id = 7`.
    pub fn describe(&self, position: &Position) -> String {
        let quote = self.database.dialect().quote;
        let columns = self.key.iter().zip(position).map(|(column, value)| {
            let name = column.name.rsplit(quote).nth(1).unwrap_or_default();
            format!("{name} = {}", column.form.bytes(value.clone()).text().unwrap_or_default())
        });
        columns.collect::<Vec<_>>().join(", ")
    }

    /// Locks a row, and computes the payload of its missing event. Fails if the row no longer matches, is too
    /// old, or gives a NULL payload.
    pub(crate) async fn payload(
        &self,
        session: &mut Session<'_>,
        lacking: &LackingEvent,
    ) -> Result<Vec<u8>, UnitError> {
        // Insert the config's expression after rendering, so that it is not taken for a template. The line break
        // ends a trailing comment.
        let cast = self.database.dialect().rendering().render("@bytes(@text('payload'))");
        let payload = cast.replace("'payload'", &format!("({}\n)", lacking.payload));

        let same: Vec<String> = self.key.iter().map(|column| format!("{} = ?", column.name)).collect();
        let values = (0..self.key.len()).map(|index| self.bind_key_column(&lacking.row, index));
        let values: Vec<_> = values.collect::<Result<_, _>>()?;
        let select = self.select(&payload, &same.join(" AND "), Locking::ForUpdate).bind_all(values).bind(1);

        let reason = match select.fetch_optional(session).await? {
            Some(row) if row.get(MATCHES_COLUMN)? => {
                match (age(&row, AGE_COLUMN)?, row.get(LEADING_COLUMNS)?) {
                    (Some(age), Some(payload)) if age <= lacking.age_max => return Ok(payload),
                    (_, Some(_)) => {
                        "the row has no timestamp, or is older than replay_horizon_days: its event may have \
                         been purged"
                    }
                    (_, None) => "the payload of the row is NULL",
                }
            }
            Some(_) | None => "the row is gone, or no longer meets the condition",
        };
        Err(StoreError::Data(reason.into()).into())
    }

    /// Builds the query for the select list `columns` and the WHERE condition `range`. It binds the values of
    /// `filter` and `key_prefix`. The caller then binds the values of `range`, and last the limit.
    fn select(&self, columns: &str, range: &str, locking: Locking) -> Query {
        let locked = locking == Locking::ForUpdate;
        let dialect = self.database.dialect();
        let dated = self.names.get("at").is_some();
        let flags: BTreeSet<String> = enabled_flags([(Flag::DATED, dated), (Flag::LOCKED, locked)]).collect();
        let template =
            dialect.rendering().names(&self.names).present(&flags).render(dialect.template(ROW_WALK));
        let with_equality = |by: &Option<(ScannedColumn, String)>, condition: &str| {
            let by = by.as_ref().map(|(column, _)| format!("{} = ? AND ", column.name));
            // A condition may end with a comment.
            format!("{}({condition}\n)", by.unwrap_or_default())
        };
        // Substitute from last to first, so that SQL from the config is never searched for the quoted words.
        let sql = template.replacen("'limit'", "?", 1).replacen("'key'", &self.key_names(), 1).replacen(
            "'range'",
            &with_equality(&self.key_prefix, range),
            1,
        );
        let sql = sql.replacen("'columns'", columns, 1).replacen(
            "'chosen'",
            &with_equality(&self.filter, &self.condition),
            1,
        );
        query(&Sql::written(dialect, sql))
            .bind_all(self.filter.iter().chain(&self.key_prefix).map(|(_, text)| text))
    }

    /// Returns the condition for rows after a position, and the key column for each placeholder. For the key
    /// `a, b`, that is `(a, b) > (?, ?)` with 0, 1, or `a > ? OR a = ? AND b > ?` with 0, 0, 1.
    fn after_position(&self) -> (String, Vec<usize>) {
        let indexes_in_key = 0..self.key.len();
        if self.database.dialect().scanning.seeks_by_row {
            let row = format!("({}) > ({})", self.key_names(), vec!["?"; indexes_in_key.len()].join(", "));
            return (row, indexes_in_key.collect());
        }
        let greater_in_column = |last: usize| {
            let same = self.key[..last].iter().map(|column| format!("{} = ?", column.name));
            same.chain([format!("{} > ?", self.key[last].name)]).collect::<Vec<_>>().join(" AND ")
        };
        (
            indexes_in_key.clone().map(greater_in_column).collect::<Vec<_>>().join(" OR "),
            indexes_in_key.flat_map(|last| 0..=last).collect(),
        )
    }

    fn key_names(&self) -> String {
        self.key.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    /// Converts one column of a position to a bind value.
    fn bind_key_column<'v>(&self, position: &'v Position, index: usize) -> Result<Bind<'v>, StoreError> {
        let column = &self.key[index];
        let value = &position[index];
        // Only a position from SQLite has the extra element with storage classes.
        let Some(class) = position.get(self.key.len()).and_then(|classes| classes.get(index)) else {
            return Ok(column.bind(value));
        };
        StorageClass::of(*class).bind(value).ok_or_else(|| {
            unusable_table_error(format!(
                "cannot page by {}, which holds text that is not UTF-8: store such keys as blobs",
                column.name
            ))
        })
    }

    /// Decodes a row into its position, and its values if it matches the conditions. Each column of the table
    /// takes two columns of the result; see [`CellForm::select_expressions`].
    fn decode_row(&self, row: &Row) -> Result<(Position, Option<TypedRow>), sqlx::Error> {
        let mut result_columns = (LEADING_COLUMNS..).step_by(2);
        let mut position = Position::new();
        let mut classes = Vec::new();
        for index in result_columns.by_ref().take(self.key.len()) {
            position.push(if self.database.dialect().scanning.has_storage_classes {
                let class = StorageClass::read(row, index)?;
                classes.push(class as u8);
                class.key(row, index + 1)?
            } else {
                row.get(index + 1)?
            });
        }
        position.extend((!classes.is_empty()).then_some(classes));
        if !row.get::<bool>(MATCHES_COLUMN)? {
            return Ok((position, None));
        }
        let cells = self.columns.iter().zip(result_columns);
        let cells = cells.map(|(column, index)| column.form.read(self.database.dialect(), row, index));
        let cells = cells.collect::<Result<_, _>>()?;
        Ok((position.clone(), Some(TypedRow { position, cells, age: age(row, AGE_COLUMN)? })))
    }
}

impl ScannedColumn {
    /// Binds numbers as numbers, because MySQL compares a number with text in floating point.
    fn bind<'v>(&self, value: &'v [u8]) -> Bind<'v> {
        match (self.kind, std::str::from_utf8(value)) {
            (ColumnKind::Bytes, _) | (_, Err(_)) => value.into(),
            (ColumnKind::Integer, Ok(text)) => text.parse().map_or_else(|_| text.into(), Bind::Integer),
            (ColumnKind::Decimal, Ok(text)) => Bind::Digits(text.into()),
            (_, Ok(text)) => text.into(),
        }
    }
}

/// Reads an age in seconds. A timestamp in the future has age zero.
pub(crate) fn age<'n>(row: &Row, column: impl Into<ColumnKey<'n>>) -> Result<Option<Duration>, sqlx::Error> {
    Ok(row.get::<Option<i64>>(column)?.map(|seconds| Duration::from_secs(count(seconds))))
}

fn unusable_table_error(why: impl std::fmt::Display) -> StoreError {
    StoreError::Schema(format!("{why}"))
}

impl<T> Default for Page<T> {
    fn default() -> Self {
        Self { kept: Vec::new(), rows: 0, end: Position::new() }
    }
}

impl<T> Page<T> {
    pub(crate) fn add(&mut self, position: Position, kept: Option<T>) {
        self.rows += 1;
        self.end = position;
        self.kept.extend(kept);
    }
}
