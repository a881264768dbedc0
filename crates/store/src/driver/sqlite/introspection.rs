//! Reads table definitions from SQLite's catalog.
//!
//! Migrations, `consign doctor` and the rendering of statements use them through [`Catalog`], which documents the
//! methods. [`Link`] is a borrowed connection.

use consign_core::ports::StoreError;
use futures_util::{FutureExt, TryFutureExt};
use sqlx::sqlite::SqliteRow;
use sqlx::{Row, SqliteConnection, query};

use super::statements::Link;
use crate::driver::catalog::{Catalog, TableKind};
use crate::driver::unit::Pending;
use crate::table::introspection::{Column, ColumnKind, Index, IndexPart, Unit};
use crate::table::mapping::Identifier;

const INTROSPECT_TABLE: &str = include_str!("sql/introspect_table.sql");
const INTROSPECT_COLUMNS: &str = include_str!("sql/introspect_columns.sql");
const INTROSPECT_INDEXES: &str = include_str!("sql/introspect_indexes.sql");

impl Catalog for Link<'_> {
    fn columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Column>> {
        async move {
            reject_attached(table)?;
            Ok(columns(self.0, table).await?)
        }
        .boxed()
    }

    fn kind<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Option<TableKind>> {
        let named = |name: String| if name == "view" { TableKind::View } else { TableKind::Table };
        async move { Ok(kind(self.0, table).await?.map(named)) }.boxed()
    }

    fn indexes<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Index>> {
        indexes(self.0, table).err_into().boxed()
    }
}

/// Rejects `schema.table`, because an attached database is visible only to the connection that attached it.
fn reject_attached(table: &Identifier) -> Result<(), StoreError> {
    match table.schema() {
        None => Ok(()),
        Some(schema) => Err(StoreError::Schema(format!(
            "table {table} names the attached database {schema}: write {} and give the url of its own file, or write \
             table = \"`{table}`\" if the dot is part of the table's name",
            table.local()
        ))),
    }
}

/// Returns `table` or `view`; `None` if neither exists with this name.
pub(crate) async fn kind(
    connection: &mut SqliteConnection,
    table: &Identifier,
) -> Result<Option<String>, sqlx::Error> {
    let select = query(INTROSPECT_TABLE).bind(table.schema()).bind(table.local()).persistent(false);
    select.fetch_optional(connection).await?.map(|row| row.try_get(0)).transpose()
}

/// Returns the columns of `table`, or none if the table does not exist.
pub(crate) async fn columns(
    connection: &mut SqliteConnection,
    table: &Identifier,
) -> Result<Vec<Column>, sqlx::Error> {
    let rows = query(INTROSPECT_COLUMNS)
        .bind(table.local())
        .bind(table.schema())
        .persistent(false)
        .fetch_all(connection)
        .await?;
    rows.iter().map(column).collect()
}

/// Returns every index of `table`, including primary and unique keys.
pub(crate) async fn indexes(
    connection: &mut SqliteConnection,
    table: &Identifier,
) -> Result<Vec<Index>, sqlx::Error> {
    let rows = query(INTROSPECT_INDEXES)
        .bind(table.local())
        .bind(table.schema())
        .bind(table.schema())
        .persistent(false)
        .fetch_all(connection)
        .await?;

    let mut indexes: Vec<Index> = Vec::new();
    for row in &rows {
        let name: String = row.try_get(0)?;
        // The columns of one index are in consecutive rows.
        if indexes.last().is_none_or(|index| index.name != name) {
            let unique = row.try_get(1)?;
            let partial = row.try_get(2)?;
            indexes.push(Index { name, unique, partial, fulltext: false, parts: Vec::new() });
        }
        let column = row.try_get::<Option<String>, _>(3)?.unwrap_or_default().to_ascii_lowercase();
        let part = IndexPart { column, characters: 0, collation: row.try_get(4)? };
        if let Some(index) = indexes.last_mut() {
            index.parts.push(part);
        }
    }
    Ok(indexes)
}

/// Decodes a row of `introspect_columns.sql`.
fn column(row: &SqliteRow) -> Result<Column, sqlx::Error> {
    let declared: String = row.try_get(1)?;
    let not_null: bool = row.try_get(2)?;
    let default: Option<String> = row.try_get(3)?;
    Ok(Column {
        name: row.try_get(0)?,
        kind: column_kind(&declared),
        length: declared_length(&declared),
        unit: Unit::Characters,
        declared,
        character_set: None,
        collation: None,
        fraction: None,
        nullable: !not_null,
        numbered: row.try_get(4)?,
        default: default.and_then(|default| {
            let text = default.strip_prefix('\'')?.strip_suffix('\'')?;
            Some(text.replace("''", "'"))
        }),
    })
}

/// Parses the length in `VARCHAR(64)`. SQLite ignores it, but consign enforces it as other databases do.
fn declared_length(declared: &str) -> Option<u64> {
    if !matches!(column_kind(declared), ColumnKind::Text) {
        return None;
    }
    let (_, rest) = declared.split_once('(')?;
    rest.split_once(')')?.0.trim().parse().ok()
}

/// Applies SQLite's rules for type affinity, in their documented order.
fn column_kind(declared: &str) -> ColumnKind {
    let declared = declared.to_ascii_uppercase();
    let contains = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
    if contains(&["INT"]) {
        ColumnKind::Integer
    } else if contains(&["CHAR", "CLOB", "TEXT"]) {
        ColumnKind::Text
    } else if declared.is_empty() || contains(&["BLOB"]) {
        ColumnKind::Bytes
    } else if contains(&["REAL", "FLOA", "DOUB"]) {
        ColumnKind::Float
    // All other types have NUMERIC affinity, which converts text that looks like a number.
    } else if contains(&["JSON"]) {
        ColumnKind::Json
    } else if contains(&["DATE", "TIME"]) {
        ColumnKind::DateTime
    } else {
        ColumnKind::Decimal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn declared_types_are_read_as_sqlite_reads_them() {
        for (declared, kind, length) in [
            ("VARCHAR(64)", ColumnKind::Text, Some(64)),
            ("text", ColumnKind::Text, None),
            ("BIGINT", ColumnKind::Integer, None),
            ("POINT", ColumnKind::Integer, None),
            ("", ColumnKind::Bytes, None),
            ("JSON", ColumnKind::Json, None),
            ("DATETIME(6)", ColumnKind::DateTime, None),
            ("DOUBLE PRECISION", ColumnKind::Float, None),
            ("DECIMAL(10,2)", ColumnKind::Decimal, None),
        ] {
            assert_eq!((column_kind(declared), declared_length(declared)), (kind, length), "{declared}");
        }
    }
}
