//! Looks up keys in one indexed column of any table: the marker table, or a table in which a consumer of the user
//! records its messages.
//!
//! Reconciliation uses this to check whether given events were consumed, without the full scan of `walk.rs`.
//! `row_lookup.sql` is written for the marker table, so its names are mapped to those of the actual table:
//! `business_key` to the searched column, `event_id` to the optional second column (the *detail*), and
//! `consumer_name` to the column of [`Rows::only`].

use std::collections::{HashMap, HashSet};

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use uuid::Uuid;

use crate::driver::catalog;
use crate::driver::catalog::new_index::NewIndex;
use crate::driver::database::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Row, query};
use crate::flag::Flag;
use crate::operators::walk::{Rows, plain_number};
use crate::sql::ROW_LOOKUP;
use crate::table::introspection::{Column, ColumnKind, Index, TableShape};
use crate::table::mapping::{Identifier, MarkerMapping, Names};

/// A table that is prepared for lookups by one column.
#[derive(Clone, Debug)]
pub struct KeyLookup {
    database: Database,
    key_type: KeyType,
    /// Selects the rows with any of a list of keys.
    by_keys: Sql,
    /// The same query without keys, for [`Self::is_empty`].
    any_row: Sql,
    /// The value that the column of [`Rows::only`] must have, such as a consumer's name.
    only: Option<String>,
    has_detail: bool,
    missing_index: Option<String>,
}

/// A row that has the requested key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundKey {
    /// The second of [`Rows::columns`], unless it is absent, NULL or empty.
    pub detail: Option<String>,
}

/// How a column stores keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyType {
    Text,
    /// PostgreSQL rejects the whole statement if one value is out of the column's range.
    Integer {
        max: u64,
    },
    Decimal,
    Uuid,
    /// The key's own bytes, or the 16 bytes of a UUID.
    Bytes,
}

impl KeyLookup {
    /// Prepares lookups by the first of `rows.columns`. A second column is read too, if the table has it.
    pub async fn open(database: &Database, rows: &Rows) -> Result<Self, StoreError> {
        let table = Identifier::table(&rows.table).map_err(|error| StoreError::Schema(error.to_string()))?;
        let mut names = Names::from([(MarkerMapping::TABLE, table.clone())]);
        let (shape, indexes) = read_definition(database, names.clone()).await?;

        let column = |name: &String| {
            shape.others.get(&name.to_ascii_lowercase()).ok_or_else(|| {
                let known: Vec<&str> = shape.others.values().map(|column| column.name.as_str()).collect();
                StoreError::Schema(format!("{table} has no column {name}: it has {}", known.join(", ")))
            })
        };
        let identifier = |column: &Column| {
            Identifier::column(&column.name).map_err(|error| StoreError::Schema(error.to_string()))
        };

        let dialect = database.dialect();
        let key = column(&rows.columns[0])?;
        let key_type = KeyType::of(key, dialect.scanning.has_storage_classes);
        let detail = rows.columns.get(1).and_then(|name| column(name).ok());
        names.insert("business_key", identifier(key)?);
        if let Some(detail) = detail {
            names.insert("event_id", identifier(detail)?);
        }
        if let Some((name, _)) = &rows.only {
            names.insert("consumer_name", identifier(column(name)?)?);
        }
        // A condition may end with a comment.
        names.add_verbatim(format!("({}\n)", rows.condition.as_deref().unwrap_or("TRUE")));

        let render = |by_key| {
            let flags = [
                (Flag::BY_KEY, by_key),
                (Flag::ONE_CONSUMER, rows.only.is_some()),
                (Flag::ID_BYTES, key_type == KeyType::Bytes),
                (Flag::EVENT_ID, detail.is_some()),
            ];
            Sql::with_flags(dialect, ROW_LOOKUP, &names, &TableShape::default(), flags)
        };

        // SQLite lists no index for the column that is the row id.
        let is_indexed = key.numbered && dialect.scanning.row_id.is_some()
            || indexes.is_none_or(|indexes| indexes.iter().any(|index| can_seek_key(index, rows)));
        let missing_index = if is_indexed {
            None
        } else {
            Some(index_on_key(database, &names, key).statements_for(database).await?)
        };

        Ok(Self {
            database: database.clone(),
            key_type,
            by_keys: render(true),
            any_row: render(false),
            only: rows.only.as_ref().map(|(_, value)| value.clone()),
            has_detail: detail.is_some(),
            missing_index,
        })
    }

    /// Returns the statement that creates an index, if each lookup would read the whole table without it.
    pub fn missing_index(&self) -> Option<&str> {
        self.missing_index.as_deref()
    }

    /// Returns whether the table has the second column.
    pub const fn has_detail(&self) -> bool {
        self.has_detail
    }

    /// Returns whether no row meets the conditions.
    pub async fn is_empty(&self) -> Result<bool, StoreError> {
        Ok(self.fetch(query(&self.any_row)).await?.is_empty())
    }

    /// Returns the row of each key, in order. A key that the column cannot store has none.
    pub async fn find(&self, keys: &[&str]) -> Result<Vec<Option<FoundKey>>, StoreError> {
        let values: Vec<Bind<'_>> = keys.iter().flat_map(|key| self.key_type.values(key)).flatten().collect();
        if values.is_empty() {
            return Ok(vec![None; keys.len()]);
        }
        let rows = self.fetch(query(&self.by_keys).list("keys", values)).await?;
        let decode = |row: &Row| {
            let detail = if self.has_detail { row.get::<Option<Vec<u8>>>(1)? } else { None };
            let detail =
                detail.filter(|bytes| !bytes.is_empty()).and_then(|bytes| String::from_utf8(bytes).ok());
            Ok((row.get::<Vec<u8>>(0)?, FoundKey { detail }))
        };
        let stored: Result<HashMap<_, _>, sqlx::Error> = rows.iter().map(decode).collect();
        let stored = stored.map_err(|error| self.database.classify_sql(&error))?;
        let mut found: Vec<_> = keys.iter().map(|key| stored.get(key.as_bytes()).cloned()).collect();
        if found.contains(&None) {
            // The database has matched the remaining rows with another spelling of their key, such as another case.
            let requested: HashSet<&[u8]> = keys.iter().map(|key| key.as_bytes()).collect();
            let remaining = stored.iter().filter(|(key, _)| !requested.contains(key.as_slice()));
            let remaining: HashMap<_, _> =
                remaining.map(|(key, row)| (self.key_type.normalize(key), row)).collect();
            for (key, row) in keys.iter().zip(&mut found).filter(|(_, row)| row.is_none()) {
                *row = remaining.get(&self.key_type.normalize(key.as_bytes())).copied().cloned();
            }
        }
        Ok(found)
    }

    /// Returns the number of rows with each key, in order.
    pub async fn count(&self, keys: &[&str]) -> Result<Vec<usize>, StoreError> {
        let values: Vec<Bind<'_>> = keys.iter().flat_map(|key| self.key_type.values(key)).flatten().collect();
        let mut counts: HashMap<Vec<u8>, usize> = HashMap::new();
        if !values.is_empty() {
            for row in self.fetch(query(&self.by_keys).list("keys", values)).await? {
                let key: Vec<u8> = row.get(0).map_err(|error| self.database.classify_sql(&error))?;
                *counts.entry(self.key_type.normalize(&key)).or_default() += 1;
            }
        }
        let count = |key: &&str| counts.get(&self.key_type.normalize(key.as_bytes())).copied().unwrap_or(0);
        Ok(keys.iter().map(count).collect())
    }

    async fn fetch(&self, select: Query) -> Result<Vec<Row>, StoreError> {
        let select = select.set("consumer", &self.only);
        self.database.read(|session| async { Ok(select.fetch_all(session).await?) }.boxed()).await
    }
}

/// Returns the table's columns and indexes. The indexes behind a view are unknown.
async fn read_definition(
    database: &Database,
    names: Names,
) -> Result<(TableShape, Option<Vec<Index>>), StoreError> {
    let reading = database.read(move |session| {
        async move {
            let table = &names[MarkerMapping::TABLE];
            let Some(shape) = catalog::shape(session, MarkerMapping::TABLE, &names).await? else {
                let text = format!("table {table} does not exist, or the account is not allowed to read it");
                return Err(StoreError::Schema(text).into());
            };
            let is_view = catalog::is_view(session, table).await?;
            Ok((shape, if is_view { None } else { Some(session.indexes(table).await?) }))
        }
        .boxed()
    });
    reading.await
}

/// Returns whether a lookup can use the index: it has the searched column, and every column before that one is
/// fixed. The condition is not parsed, so a column counts as fixed if the condition or [`Rows::only`] mentions
/// it.
fn can_seek_key(index: &Index, rows: &Rows) -> bool {
    let condition = rows.condition.as_deref().unwrap_or_default();
    let is_fixed = |column: &String| {
        let words = condition.split(|next: char| !next.is_alphanumeric() && next != '_');
        let mut named = words.chain(rows.only.iter().map(|(name, _)| name.as_str()));
        !column.is_empty() && named.any(|name| name.eq_ignore_ascii_case(column))
    };
    let columns = index.columns();
    let position = columns.iter().position(|column| column.eq_ignore_ascii_case(&rows.columns[0]));
    let is_usable = !index.fulltext && (!index.partial || rows.condition.is_some());
    is_usable && position.is_some_and(|position| columns[..position].iter().all(is_fixed))
}

fn index_on_key(database: &Database, names: &Names, key: &Column) -> NewIndex {
    let dialect = database.dialect();
    let table = &names[MarkerMapping::TABLE];
    let name =
        format!("idx_{}_{}", table.local(), key.name).replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    let column = names["business_key"].quoted(dialect.quote);
    // Without the consumer's name in the index, SQLite prefers the primary key, and reads all of its markers.
    let consumer = names.get("consumer_name").filter(|_| dialect.locks_all);
    let consumer = consumer.map(|name| format!(", {}", name.quoted(dialect.quote))).unwrap_or_default();
    NewIndex {
        table: table.clone(),
        name: name[..name.len().min(dialect.name_bytes_max)].to_owned(),
        is_unique: false,
        definition: format!("({column}{}{consumer})", (dialect.scanning.index_prefix)(key)),
    }
}

impl KeyType {
    /// `has_storage_classes` is set for SQLite, where the declared type does not restrict the values.
    fn of(column: &Column, has_storage_classes: bool) -> Self {
        match (column.kind, column.declared.to_ascii_lowercase().as_str()) {
            (_, "") => Self::Text,
            (ColumnKind::Bytes, _) | (_, "binary(16)") => Self::Bytes,
            _ if has_storage_classes => Self::Text,
            (ColumnKind::Integer, "smallint") => Self::Integer { max: (1 << 15) - 1 },
            (ColumnKind::Integer, "integer") => Self::Integer { max: (1 << 31) - 1 },
            (ColumnKind::Integer, "bigint") => Self::Integer { max: (1 << 63) - 1 },
            (ColumnKind::Integer, _) => Self::Integer { max: u64::MAX },
            (ColumnKind::Decimal, _) => Self::Decimal,
            (_, "uuid") => Self::Uuid,
            _ => Self::Text,
        }
    }

    /// Returns the values as which the column may store the key.
    fn values(self, key: &str) -> [Option<Bind<'_>>; 2] {
        let uuid = || Uuid::try_parse(key).ok();
        match self {
            Self::Text => [Some(Bind::lossy(key)), None],
            Self::Integer { max } => {
                let number = key.parse::<i128>().ok().filter(|number| number.unsigned_abs() <= max.into());
                [number.map(Bind::Integer), None]
            }
            Self::Decimal => [plain_number(key).map(|digits| Bind::Digits(digits.into())), None],
            Self::Uuid => [uuid().map(|uuid| uuid.to_string().into()), None],
            Self::Bytes => [Some(key.as_bytes().into()), uuid().map(|uuid| uuid.as_bytes().to_vec().into())],
        }
    }

    /// Returns the form that all spellings of a key share.
    fn normalize(self, key: &[u8]) -> Vec<u8> {
        let normalized = std::str::from_utf8(key).ok().and_then(|text| match self {
            Self::Text => Some(text.trim_end().to_lowercase().into_bytes()),
            Self::Integer { .. } => Some(text.parse::<i128>().ok()?.to_string().into_bytes()),
            Self::Decimal => plain_number(text).map(String::into_bytes),
            Self::Uuid | Self::Bytes => Some(Uuid::try_parse(text).ok()?.as_bytes().to_vec()),
        });
        normalized.unwrap_or_else(|| key.to_vec())
    }
}
