//! Reads table definitions from MySQL's catalog.
//!
//! Migrations, `consign doctor` and the rendering of statements use them through [`Catalog`], which documents the
//! methods. [`Link`] is a borrowed connection.

use futures_util::{FutureExt, TryFutureExt};
use sqlx::mysql::MySqlRow;
use sqlx::{MySqlConnection, Row, query};

use super::DIALECT;
use super::kept_clauses::CatalogColumn;
use super::statements::Link;
use crate::driver::Statements;
use crate::driver::catalog::{
    AlterTarget, Catalog, KeptClauses, TableKind, automatic_columns, introspect_table,
};
use crate::driver::failure::{is_missing, store_error};
use crate::driver::mysql::privileges::Privileges;
use crate::driver::session::Session;
use crate::driver::unit::Pending;
use crate::sql::INTROSPECT_TABLE;
use crate::table::introspection::{Column, ColumnKind, Index, IndexPart, Unit};
use crate::table::mapping::Identifier;

const INTROSPECT_COLUMNS: &str = include_str!("sql/introspect_columns.sql");
const INTROSPECT_INDEXES: &str = include_str!("sql/introspect_indexes.sql");
const INTROSPECT_TRIGGERS: &str = include_str!("sql/introspect_triggers.sql");
const PACKET_LIMIT: &str = include_str!("sql/packet_limit.sql");

impl Catalog for Link<'_> {
    fn columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Column>> {
        async move { Ok(columns(self.0, table).await?) }.boxed()
    }

    fn alter_target<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, AlterTarget> {
        alter_target(self.0, table).err_into().boxed()
    }

    fn kind<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Option<TableKind>> {
        // Only a view has no engine.
        let kind = |engine: String| if engine.is_empty() { TableKind::View } else { TableKind::Table };
        async move { Ok(engine(self.0, table).await?.map(kind)) }.boxed()
    }

    /// `information_schema` lists only the tables on which the account has a privilege.
    fn check_not_hidden<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, ()> {
        async move {
            match self.script(&format!("SELECT 1 FROM {} LIMIT 0", table.quoted(DIALECT.quote))).await {
                Err(error) if !is_missing(&store_error(&error)) => Err(error.into()),
                Ok(()) | Err(_) => Ok(()),
            }
        }
        .boxed()
    }

    fn indexes<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Index>> {
        indexes(self.0, table).err_into().boxed()
    }

    fn on_update_columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<String>> {
        async move { Ok(automatic_columns(&mut Session::new(Link(self.0)), table).await?.on_update) }.boxed()
    }

    fn packet_bytes_max(&mut self) -> Pending<'_, Option<usize>> {
        packet_bytes_max(self.0).map_ok(Some).err_into().boxed()
    }
}

/// Returns the storage engine of `table`; `None` if the table does not exist.
pub(crate) async fn engine(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<Option<String>, sqlx::Error> {
    let row = introspect_table(&mut Session::new(Link(connection)), INTROSPECT_TABLE, table).await?.pop();
    row.map(|row| row.get::<Option<String>>("engine").map(Option::unwrap_or_default)).transpose()
}

/// Returns the columns of `table`, or none if the table does not exist.
pub(crate) async fn columns(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<Vec<Column>, sqlx::Error> {
    let rows =
        query(INTROSPECT_COLUMNS).bind(table.schema()).bind(table.local()).fetch_all(connection).await?;
    rows.iter().map(column).collect()
}

pub(crate) async fn alter_target(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<AlterTarget, sqlx::Error> {
    let rows =
        query(INTROSPECT_COLUMNS).bind(table.schema()).bind(table.local()).fetch_all(connection).await?;
    Ok(AlterTarget { name: table.clone(), kept: rows.iter().map(kept_clauses).collect::<Result<_, _>>()? })
}

/// Returns the size of the largest packet that the server accepts.
pub(crate) async fn packet_bytes_max(connection: &mut MySqlConnection) -> Result<usize, sqlx::Error> {
    let bytes: i64 = query(PACKET_LIMIT).fetch_one(connection).await?.try_get_unchecked(0)?;
    Ok(usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// Returns whether `table` has triggers, or may have triggers that the account cannot see.
pub(crate) async fn has_triggers(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<bool, sqlx::Error> {
    let row = query(INTROSPECT_TRIGGERS)
        .bind(table.schema())
        .bind(table.local())
        .fetch_one(&mut *connection)
        .await?;
    Ok(text(&row, 0)?.as_deref() != Some("0") || !Privileges::read(connection).await?.can_see_triggers(table))
}

pub(crate) async fn indexes(
    connection: &mut MySqlConnection,
    table: &Identifier,
) -> Result<Vec<Index>, sqlx::Error> {
    let rows =
        query(INTROSPECT_INDEXES).bind(table.schema()).bind(table.local()).fetch_all(connection).await?;
    rows.iter()
        .map(|row| {
            // The row has: name, column names, non-unique flag, prefix lengths, and index type. The names and
            // the lengths are comma-separated lists in the same order.
            let columns = text(row, 1)?.unwrap_or_default().to_ascii_lowercase();
            let characters = text(row, 3)?.unwrap_or_default();
            let characters = characters.split(',').map(|characters| characters.parse().unwrap_or(0));
            Ok(Index {
                name: text(row, 0)?.unwrap_or_default(),
                unique: text(row, 2)?.as_deref() == Some("0"),
                partial: false,
                fulltext: text(row, 4)?.as_deref() == Some("FULLTEXT"),
                parts: columns
                    .split(',')
                    .zip(characters)
                    .map(|(column, characters)| part(column, characters))
                    .collect(),
            })
        })
        .collect()
}

/// Describes one column of an index. `characters` is the length of the indexed prefix, or 0 for all of it.
fn part(column: &str, characters: u64) -> IndexPart {
    IndexPart { column: column.to_owned(), characters, collation: None }
}

fn text(row: &MySqlRow, index: usize) -> Result<Option<String>, sqlx::Error> {
    row.try_get_unchecked(index)
}

/// Decodes a row of `introspect_columns.sql`. Its values are: 0 name, 1 base type, 2 declared type, 3 length,
/// 4 character set, 5 collation, 6 fractional-second digits, 7 nullable, 8 extra attributes, 9 default.
fn column(row: &MySqlRow) -> Result<Column, sqlx::Error> {
    let number = |index| Ok::<_, sqlx::Error>(text(row, index)?.and_then(|text| text.parse().ok()));
    let kind = text(row, 1)?.unwrap_or_default().to_ascii_lowercase();
    let declared = text(row, 2)?.unwrap_or_default();
    Ok(Column {
        name: text(row, 0)?.unwrap_or_default(),
        kind: column_kind(&kind, text(row, 5)?.as_deref()),
        length: number(3)?,
        unit: if kind.ends_with("char") { Unit::Characters } else { Unit::Bytes },
        declared,
        character_set: text(row, 4)?,
        collation: text(row, 5)?,
        fraction: number(6)?.and_then(|digits: u64| u32::try_from(digits).ok()),
        nullable: text(row, 7)?.as_deref() == Some("YES"),
        numbered: text(row, 8)?.is_some_and(|extra| extra.contains("auto_increment")),
        // MariaDB reports string defaults in quotes, and a NULL default as the word NULL.
        default: text(row, 9)?.filter(|default| default != "NULL").map(|default| {
            let unquoted = default.strip_prefix('\'').and_then(|default| default.strip_suffix('\''));
            unquoted.unwrap_or(&default).to_owned()
        }),
    })
}

/// Decodes the column's name and its clauses from a row of `introspect_columns.sql`.
fn kept_clauses(row: &MySqlRow) -> Result<(String, KeptClauses), sqlx::Error> {
    let value = |index| text(row, index).map(Option::unwrap_or_default);
    let column = CatalogColumn {
        is_mariadb: value(12)?.contains("MariaDB"),
        data_type: value(1)?.to_ascii_lowercase(),
        default: text(row, 9)?,
        extra: value(8)?,
        comment: value(10)?,
        generation: value(11)?,
    };
    Ok((value(0)?, column.kept_clauses()))
}

fn column_kind(data_type: &str, collation: Option<&str>) -> ColumnKind {
    match data_type {
        "json" => ColumnKind::Json,
        "char" | "varchar" | "tinytext" | "text" | "mediumtext" | "longtext" | "enum" | "set" => {
            if collation == Some("binary") { ColumnKind::Bytes } else { ColumnKind::Text }
        }
        "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => ColumnKind::Bytes,
        "tinyint" | "smallint" | "mediumint" | "int" | "integer" | "bigint" => ColumnKind::Integer,
        "decimal" | "numeric" => ColumnKind::Decimal,
        "float" | "double" => ColumnKind::Float,
        "datetime" | "timestamp" => ColumnKind::DateTime,
        _ => ColumnKind::Other,
    }
}
