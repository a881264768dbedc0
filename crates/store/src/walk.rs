//! Walking whole tables by their keys, in pages. No transaction stays open between two pages, so a walk locks nothing and holds up
//! no purge; what changes meanwhile may be seen or not.

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::event::Event;
use consign_core::ports::StoreError;
use futures_util::FutureExt;

use crate::database::Database;
use crate::dialect::Dialect;
use crate::introspection::{Column, ColumnKind, Index, TableShape, look};
use crate::mapping::{Identifier, MarkerMapping, Names};
use crate::session::{Bind, ColumnKey, Query, Row, Session, query};
use crate::settling::count;
use crate::sql::ROW_WALK;
use crate::statement::{lists, padded};
use crate::text::{Text, taken};
use crate::unit::UnitError;

mod cell;

pub use cell::{Cell, plain_number};
use cell::{Form, StorageClass};

/// In `row_walk.sql`, the table's own columns come behind so many others.
const LEADING: usize = 2;

/// The key of a row, column by column. An empty one lies before all rows. On SQLite a last element holds the storage class of
/// each value, because SQLite orders values by their class first.
pub type Position = Vec<Vec<u8>>;

/// A stretch of a table.
#[derive(Debug)]
pub struct Page<T> {
    pub kept: Vec<T>,
    /// How many rows were read; fewer than asked for at the end of the table.
    pub rows: u32,
    /// That of the last row that was read.
    pub end: Position,
}

/// An event with its ages by the database's clock, which are `None` for a row without dates.
#[derive(Clone, Debug)]
pub struct WalkedEvent {
    pub event: Event,
    pub is_sent: bool,
    /// Since it was created.
    pub age: Option<Duration>,
    /// Since it was sent last; where that is not known, since it was created.
    pub rest: Option<Duration>,
}

/// A row of an outbox, which a relay may be unable to publish.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OutboxRow {
    /// The event, as far as the row can be read. Headers that cannot be parsed are left out.
    pub walked: WalkedEvent,
    /// Why no relay can publish the row.
    pub problem: Option<String>,
    /// The columns that are not UTF-8. The event has replacement characters in them.
    pub garbled: Vec<&'static str>,
}

/// What to read of a table. Columns are named as the table names them.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    pub table: String,
    /// Only rows that have this text in this column. Where the key begins with it, no others are read.
    pub only: Option<(String, String)>,
    /// A condition in SQL, out of a config.
    pub condition: Option<String>,
    pub columns: Vec<String>,
    /// The column that says when a row came to be.
    pub at: Option<String>,
}

/// A row that was meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalkedRow {
    pub position: Position,
    /// One for each column that was asked for, written alike by all databases: numbers and times without needless zeros,
    /// `BINARY(16)` as a UUID.
    pub cells: Vec<Option<String>>,
    /// By the database's clock.
    pub age: Option<Duration>,
}

/// A [`WalkedRow`] whose values keep their types.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedRow {
    pub position: Position,
    /// One for each column that was asked for.
    pub cells: Vec<Cell>,
    /// By the database's clock.
    pub age: Option<Duration>,
}

/// The event that a row should have had.
#[derive(Clone, Debug)]
pub struct LackingEvent {
    pub row: Position,
    /// The event of an older row may have been there, and be purged.
    pub age_max: Duration,
    pub event_type: String,
    pub aggregate_id: String,
    /// An expression in SQL over the row, out of a config.
    pub payload: String,
}

/// A table that was looked at, and can be walked.
#[derive(Clone, Debug)]
pub struct TableWalk {
    database: Database,
    names: Names,
    condition: String,
    /// What the key's first column must be; that column is then no part of `key`.
    part: Option<(Read, String)>,
    /// The same for a column that no key begins with.
    only: Option<(Read, String)>,
    key: Vec<Read>,
    columns: Vec<Read>,
}

/// A column, and how it is read.
#[derive(Clone, Debug)]
struct Read {
    /// Quoted, behind its table: SQLite takes an unknown name alone for a text.
    name: String,
    kind: ColumnKind,
    form: Form,
}

impl Database {
    /// Looks at a table, and finds a key to walk it by.
    ///
    /// # Errors
    /// The database cannot be reached; or the table, a column or a key is not there.
    pub async fn walk(&self, rows: Rows) -> Result<TableWalk, StoreError> {
        let table = Identifier::table(&rows.table).map_err(unfit)?;
        let mut names = Names::from([(MarkerMapping::TABLE, table.clone())]);
        let (asked, of) = (names.clone(), table.clone());
        let looking = self.read(move |session| {
            async move {
                let shape = look::shape(session, MarkerMapping::TABLE, &asked).await?;
                Ok((shape, look::indexes(session, &of).await?, look::is_view(session, &of).await?))
            }
            .boxed()
        });
        let (shape, indexes, is_view) = looking.await?;
        let shape = shape
            .ok_or_else(|| unfit(format!("there is no table {table}, or the account may not read it")))?;
        let quote = self.dialect().quote();
        let qualified = |name: &str| {
            let name = name.replace(quote, &format!("{quote}{quote}"));
            format!("{}.{quote}{name}{quote}", table.quoted(quote))
        };
        let read = |name: &String| {
            let column = shape.others.get(&name.to_ascii_lowercase()).ok_or_else(|| {
                let known: Vec<&str> = shape.others.keys().map(String::as_str).collect();
                unfit(format!("{table} has no column {name}: it has {}", known.join(", ")))
            })?;
            Ok::<_, StoreError>(Read {
                name: qualified(&column.name),
                kind: column.kind,
                form: Form::of(column),
            })
        };
        if let Some(at) = &rows.at {
            if read(at)?.kind == ColumnKind::Integer {
                return Err(unfit(format!("{table}.{at} holds numbers: name a column of dates as `at`")));
            }
            names.insert("at", Identifier::column(at).map_err(unfit)?);
        }
        let mut key: Vec<Read> = match key(self.dialect(), &shape, &indexes) {
            Some(key) => key.iter().map(read).collect::<Result<_, _>>()?,
            None if self.dialect() == Dialect::Sqlite && !is_view => {
                vec![Read::new(qualified("_rowid_"), ColumnKind::Integer)]
            }
            None => {
                return Err(unfit(format!(
                    "{table} has no key to walk it by: give it a primary key without ENUM, SET, BIT and FLOAT columns, or name \
                     the table behind the view"
                )));
            }
        };
        let mut only =
            rows.only.map(|(column, text)| Ok::<_, StoreError>((read(&column)?, text))).transpose()?;
        let part = only.take_if(|(column, _)| key.len() > 1 && key[0].name == column.name);
        key.drain(..usize::from(part.is_some()));
        let columns = rows.columns.iter().map(read).collect::<Result<_, _>>()?;
        let condition = rows.condition.unwrap_or_else(|| "TRUE".into());
        Ok(TableWalk { database: self.clone(), names, condition, part, only, key, columns })
    }
}

/// The columns of a key that orders all rows as comparisons do. An ENUM is ordered by its numbers and compared by its words, and
/// SQLite compares a column without a type by the type of each value.
fn key(dialect: Dialect, shape: &TableShape, indexes: &[Index]) -> Option<Vec<String>> {
    let orders = |column: &Column| {
        let declared = column.declared.to_ascii_lowercase();
        let is_odd = match dialect {
            Dialect::MySql => ["enum", "set", "bit"].iter().any(|odd| declared.starts_with(odd)),
            Dialect::Sqlite => declared.is_empty(),
        };
        !column.nullable && !is_odd && column.kind != ColumnKind::Float
    };
    let keys = indexes.iter().filter(|index| {
        let mut parts = index.parts.iter();
        index.unique
            && !index.partial
            && parts.all(|part| part.characters == 0 && shape.others.get(&part.column).is_some_and(orders))
    });
    keys.min_by_key(|index| index.name != "PRIMARY").map(Index::columns)
}

impl TableWalk {
    /// Reads the next `rows` rows behind a position, and keeps those that are meant.
    ///
    /// # Errors
    /// The database cannot be reached, or refuses the condition.
    pub async fn page(&self, behind: &Position, rows: u32) -> Result<Page<WalkedRow>, StoreError> {
        let Page { kept, rows, end } = self.typed_page(behind, rows).await?;
        let untyped = |TypedRow { position, cells, age }| {
            let cells = cells.iter().map(|cell: &Cell| cell.text().map(str::to_owned)).collect();
            WalkedRow { position, cells, age }
        };
        Ok(Page { kept: kept.into_iter().map(untyped).collect(), rows, end })
    }

    /// Like [`TableWalk::page`], but different values stay different: NULL is not a text, and bytes are not their hexadecimal digits.
    ///
    /// # Errors
    /// As [`TableWalk::page`].
    pub async fn typed_page(&self, behind: &Position, rows: u32) -> Result<Page<TypedRow>, StoreError> {
        let (range, places) = if behind.is_empty() { ("TRUE".into(), Vec::new()) } else { self.behind() };
        let values = places.into_iter().map(|place| self.bind(behind, place)).collect::<Result<_, _>>()?;
        self.fetch(&range, values, rows).await
    }

    /// The rows whose first column of [`Rows::columns`] has one of these values, by that column's collation.
    ///
    /// # Errors
    /// As [`TableWalk::page`]; or the walk has no columns.
    pub async fn find(&self, values: &[&str]) -> Result<Vec<TypedRow>, StoreError> {
        let column = self.columns.first().ok_or_else(|| unfit("the walk has no column to find rows by"))?;
        // `only` filters the result anyway. As part of the range it lets the database use an index that begins with it.
        let only = self.only.as_ref().map(|(read, _)| format!("{} = ? AND ", read.name)).unwrap_or_default();
        let mut found = Vec::new();
        for list in lists(values) {
            let list: Vec<&str> = padded(list).copied().collect();
            let range = format!("{only}{} IN ({})", column.name, vec!["?"; list.len()].join(", "));
            let values =
                self.only.iter().map(|(_, text)| text.as_str()).chain(list).map(Into::into).collect();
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
        let key = self.key.iter().map(|read| match dialect {
            Dialect::MySql => format!("NULL, {}", self.selected(read)),
            Dialect::Sqlite => read.form.selected(dialect, &read.name),
        });
        let columns = self.columns.iter().map(|read| read.form.selected(dialect, &read.name));
        let columns: Vec<String> = key.chain(columns).collect();
        let select = self.select(&columns.join(", "), range, None).bind_all(values).bind(rows);
        let found =
            self.database.read(|session| async { Ok(select.fetch_all(session).await?) }.boxed()).await?;
        let mut page = Page::default();
        for row in &found {
            let (position, kept) = self.row(row).map_err(|error| self.database.judge_sql(&error))?;
            page.add(position, kept);
        }
        Ok(page)
    }

    /// The key of the row at a position, for messages: `id = 7`.
    pub fn describe(&self, position: &Position) -> String {
        let quote = self.database.dialect().quote();
        let columns = self.key.iter().zip(position).map(|(read, value)| {
            let name = read.name.rsplit(quote).nth(1).unwrap_or_default();
            format!("{name} = {}", read.form.bytes(value.clone()).text().unwrap_or_default())
        });
        columns.collect::<Vec<_>>().join(", ")
    }

    /// Locks a row, and computes the payload of its event.
    pub(crate) async fn payload(
        &self,
        session: &mut Session<'_>,
        lacking: &LackingEvent,
    ) -> Result<Vec<u8>, UnitError> {
        let payload = self.selected(&Read::new(format!("({}\n)", lacking.payload), ColumnKind::Text));
        let same: Vec<String> = self.key.iter().map(|read| format!("{} = ?", read.name)).collect();
        let values = (0..self.key.len()).map(|place| self.bind(&lacking.row, place));
        let values: Vec<_> = values.collect::<Result<_, _>>()?;
        let select = self.select(&payload, &same.join(" AND "), Some("locked")).bind_all(values).bind(1);
        let refusal = match select.fetch_optional(session).await? {
            Some(row) if row.get(0)? => match (age(&row, 1)?, row.get(LEADING)?) {
                (Some(age), Some(payload)) if age <= lacking.age_max => return Ok(payload),
                (_, Some(_)) => {
                    "the row has no date, or is older than replay_horizon_days: its event may have been purged"
                }
                (_, None) => "the payload of the row is NULL",
            },
            Some(_) | None => "the row is gone, or no longer meets the condition",
        };
        Err(StoreError::Data(refusal.into()).into())
    }

    /// The statement, with the values that come before those of `range`.
    fn select(&self, columns: &str, range: &str, word: Option<&str>) -> Query {
        let dialect = self.database.dialect();
        let dated = taken([("dated", self.names.get("at").is_some())]);
        let words: BTreeSet<String> = dated.chain(word.map(str::to_owned)).collect();
        let frame = dialect.rendering().names(&self.names).present(&words).render(dialect.wording(ROW_WALK));
        let narrowed = |by: &Option<(Read, String)>, condition: &str| {
            let by = by.as_ref().map(|(read, _)| format!("{} = ? AND ", read.name));
            // A condition may end with a comment.
            format!("{}({condition}\n)", by.unwrap_or_default())
        };
        // From the last to the first, so that nothing of a config is searched.
        let sql = frame.replacen("'key'", &self.key_names(), 1).replacen(
            "'range'",
            &narrowed(&self.part, range),
            1,
        );
        let sql = sql.replacen("'columns'", columns, 1).replacen(
            "'chosen'",
            &narrowed(&self.only, &self.condition),
            1,
        );
        query(&Text::written(dialect, sql)).bind_all(self.only.iter().chain(&self.part).map(|(_, text)| text))
    }

    /// The rows behind a position, and which column of the key each placeholder takes. Each database finds a place in an index by
    /// one of these forms, and reads from the beginning by the other.
    fn behind(&self) -> (String, Vec<usize>) {
        let places = 0..self.key.len();
        match self.database.dialect() {
            Dialect::Sqlite => (
                format!("({}) > ({})", self.key_names(), vec!["?"; places.len()].join(", ")),
                places.collect(),
            ),
            Dialect::MySql => {
                let step = |last: usize| {
                    let same = self.key[..last].iter().map(|read| format!("{} = ?", read.name));
                    same.chain([format!("{} > ?", self.key[last].name)]).collect::<Vec<_>>().join(" AND ")
                };
                (
                    places.clone().map(step).collect::<Vec<_>>().join(" OR "),
                    places.flat_map(|last| 0..=last).collect(),
                )
            }
        }
    }

    fn key_names(&self) -> String {
        self.key.iter().map(|read| read.name.as_str()).collect::<Vec<_>>().join(", ")
    }

    fn selected(&self, read: &Read) -> String {
        match (self.database.dialect(), read.kind) {
            (Dialect::MySql, ColumnKind::Bytes) => read.name.clone(),
            (Dialect::MySql, _) => format!("CAST({} AS CHAR)", read.name),
            (Dialect::Sqlite, _) => format!("CAST({} AS BLOB)", read.name),
        }
    }

    /// One column of a position as the value of a placeholder.
    fn bind<'v>(&self, position: &'v Position, place: usize) -> Result<Bind<'v>, StoreError> {
        let (read, value) = (&self.key[place], &position[place]);
        let Some(class) = position.get(self.key.len()).and_then(|classes| classes.get(place)) else {
            return Ok(read.bind(value));
        };
        StorageClass::of(*class).bind(value).ok_or_else(|| {
            unfit(format!(
                "cannot page by {}, which holds text that is not UTF-8: store such keys as blobs",
                read.name
            ))
        })
    }

    /// Each column of the table takes two columns of the result; see [`Form::selected`].
    fn row(&self, row: &Row) -> Result<(Position, Option<TypedRow>), sqlx::Error> {
        let mut places = (LEADING..).step_by(2);
        let (mut position, mut classes) = (Position::new(), Vec::new());
        for place in places.by_ref().take(self.key.len()) {
            position.push(match self.database.dialect() {
                Dialect::MySql => row.get(place + 1)?,
                Dialect::Sqlite => {
                    let class = StorageClass::read(row, place)?;
                    classes.push(class as u8);
                    class.key(row, place + 1)?
                }
            });
        }
        position.extend((!classes.is_empty()).then_some(classes));
        if !row.get::<bool>(0)? {
            return Ok((position, None));
        }
        let cells = self.columns.iter().zip(places);
        let cells = cells.map(|(read, place)| read.form.read(self.database.dialect(), row, place));
        let cells = cells.collect::<Result<_, _>>()?;
        Ok((position.clone(), Some(TypedRow { position, cells, age: age(row, 1)? })))
    }
}

impl Read {
    const fn new(name: String, kind: ColumnKind) -> Self {
        Self { name, kind, form: Form::Text }
    }

    /// Numbers go as numbers: MySQL compares a number with a text in floating point.
    fn bind<'v>(&self, value: &'v [u8]) -> Bind<'v> {
        match (self.kind, std::str::from_utf8(value)) {
            (ColumnKind::Bytes, _) | (_, Err(_)) => value.into(),
            (ColumnKind::Integer, Ok(text)) => text.parse().map_or_else(|_| text.into(), Bind::Integer),
            (ColumnKind::Decimal, Ok(text)) => Bind::Digits(text),
            (_, Ok(text)) => text.into(),
        }
    }
}

/// A column of seconds; what lies in the future has just happened.
pub(crate) fn age<'n>(row: &Row, column: impl Into<ColumnKey<'n>>) -> Result<Option<Duration>, sqlx::Error> {
    Ok(row.get::<Option<i64>>(column)?.map(|seconds| Duration::from_secs(count(seconds))))
}

fn unfit(why: impl std::fmt::Display) -> StoreError {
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
