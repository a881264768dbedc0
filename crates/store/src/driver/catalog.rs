//! Reads table definitions from the database's catalog, for any dialect.
//!
//! Each driver implements [`Catalog`]. The functions here build on it to answer the questions of migrations,
//! `doctor`, the outbox and the inbox, such as whether a table has a certain index. They take *standard names*,
//! which are consign's defaults, and translate them with the config's [`Names`].

use std::collections::BTreeMap;

use consign_core::ports::StoreError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::Database;
use crate::driver::catalog::new_index::IndexBuild;
use crate::driver::dialect::Dialect;
use crate::driver::failure::outdated_table;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::flag::Flag;
use crate::sql::{File, INTROSPECT_AUTOMATIC, INTROSPECT_TABLE};
use crate::table::introspection::{Column, Index, TableShape};
use crate::table::mapping::{Identifier, Names, OutboxMapping, PENDING_INDEX, own_names};

pub(crate) mod constraint;
pub(crate) mod new_index;
pub mod search_path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableKind {
    Table,
    View,
}

/// A table for which a fix may suggest an `ALTER TABLE`.
#[derive(Debug)]
pub(crate) struct AlterTarget {
    pub(crate) name: Identifier,
    /// By column name. Empty unless the database changes a column by replacing its whole definition.
    pub(crate) kept: BTreeMap<String, KeptClauses>,
}

/// The SQL for the parts of a column's definition that [`Column`] does not describe exactly.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeptClauses {
    /// The `GENERATED` clause, with a leading space.
    pub(crate) generated: Option<String>,
    /// The literal or expression after `DEFAULT`.
    pub(crate) default: Option<String>,
    /// The visibility and the comment, each with a leading space.
    pub(crate) attributes: String,
}

/// What a driver provides for reading table definitions.
pub(crate) trait Catalog {
    /// Returns the columns of `table`, or none if the table does not exist.
    fn columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Column>>;

    /// Reads what a statement that changes a column of `table` must repeat.
    fn alter_target<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, AlterTarget> {
        async move { Ok(AlterTarget { name: table.clone(), kept: BTreeMap::new() }) }.boxed()
    }

    /// Returns `None` if the table does not exist.
    fn kind<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Option<TableKind>>;

    /// Fails if the catalog may omit `table` only because the account has no privilege on it.
    fn check_not_hidden<'a>(&'a mut self, _table: &'a Identifier) -> Pending<'a, ()> {
        async { Ok(()) }.boxed()
    }

    /// Returns every usable index of `table`, including primary and unique keys.
    fn indexes<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Index>>;

    /// Returns how an index can be added to `table` without blocking writes.
    fn index_build<'a>(&'a mut self, _table: &'a Identifier) -> Pending<'a, IndexBuild> {
        async { Ok(IndexBuild::Plain) }.boxed()
    }

    /// Returns whether a claim can read its rows in order from one of the outbox's partial indexes.
    fn has_partial_pending_index<'a>(&'a mut self, _: &'a OutboxMapping) -> Pending<'a, bool> {
        async { Ok(false) }.boxed()
    }

    /// Returns the lower-case names of the columns with MySQL's `ON UPDATE`.
    fn on_update_columns<'a>(&'a mut self, _table: &'a Identifier) -> Pending<'a, Vec<String>> {
        async { Ok(Vec::new()) }.boxed()
    }

    /// Returns the size in bytes above which the server closes the connection instead of reading a statement.
    fn packet_bytes_max(&mut self) -> Pending<'_, Option<usize>> {
        async { Ok(None) }.boxed()
    }
}

/// Reads the columns of the table whose standard name is `standard_table`; `None` if it does not exist.
pub(crate) fn shape<'a>(
    session: &'a mut Session<'_>,
    standard_table: &'static str,
    names: &'a Names,
) -> BoxFuture<'a, Result<Option<TableShape>, UnitError>> {
    Box::pin(async move {
        let table = &names[standard_table];
        let columns = session.columns(table).await?;
        let wanted = || names.iter().filter(|(standard, _)| *standard != standard_table);
        let dialect = session.dialect();
        check_names(dialect, table, &wanted().map(|(_, actual)| actual).collect::<Vec<_>>(), &columns)?;
        if columns.is_empty() {
            return Ok(None);
        }

        let mut shape = TableShape::default();
        for column in columns {
            let standard = wanted().find(|(_, actual)| {
                actual.as_str() == column.name
                    || !dialect.exact_names && actual.as_str().eq_ignore_ascii_case(&column.name)
            });
            match standard {
                Some((standard, _)) => shape.columns.insert(standard.into(), column),
                None => shape.others.insert(column.name.to_ascii_lowercase(), column),
            };
        }
        Ok(Some(shape))
    })
}

/// Rejects configured names that the database would truncate, or that miss a column only by their case. A
/// migration would otherwise add a second column next to the one that was meant.
pub(crate) fn check_names<'c>(
    dialect: Dialect,
    table: &Identifier,
    wanted: &[&Identifier],
    columns: impl IntoIterator<Item = &'c Column>,
) -> Result<(), StoreError> {
    let limit = dialect.name_bytes_max;
    if let Some(name) = wanted.iter().chain([&table]).map(|name| name.local()).find(|name| name.len() > limit)
    {
        return Err(StoreError::Schema(format!(
            "the name {name} is too long for this database: use at most {limit} bytes"
        )));
    }
    let columns: Vec<&str> = columns.into_iter().map(|column| column.name.as_str()).collect();
    let wanted: Vec<&str> = wanted.iter().map(|name| name.as_str()).collect();
    for name in wanted.iter().filter(|name| dialect.exact_names && !columns.contains(name)) {
        if let Some(found) =
            columns.iter().find(|found| found.eq_ignore_ascii_case(name) && !wanted.contains(found))
        {
            return Err(StoreError::Schema(format!(
                "{table} has the column {found:?}, but consign looks for {name:?}, and names are case-sensitive: \
                 write {found:?} in the config, or map {name} to a new name if that column is unrelated"
            )));
        }
    }
    Ok(())
}

/// Returns which of `columns` exist in one of consign's own tables; `None` if the table does not exist. The
/// set also contains `longblob` if the payload column has no practical size limit.
pub(crate) async fn own_columns(
    session: &mut Session<'_>,
    table: &'static str,
    columns: &[&'static str],
) -> Result<Option<std::collections::BTreeSet<String>>, UnitError> {
    let shape = shape(session, table, &own_names(table, columns)).await?;
    Ok(shape.map(|shape| {
        let mut present = shape.present();
        let payload = shape.others.get("payload");
        if payload.is_some_and(|column| column.length.is_none_or(|bytes| bytes >= u32::MAX.into())) {
            present.insert(Flag::LONGBLOB.name().into());
        }
        present
    }))
}

/// Returns whether one of consign's own tables exists, for an operator's lookup. Fails if the table is hidden from the
/// account, or lacks `column`.
pub(crate) async fn has_own_table(
    session: &mut Session<'_>,
    table: &'static str,
    column: &'static str,
) -> Result<bool, UnitError> {
    match own_columns(session, table, &[column]).await? {
        Some(present) if present.contains(column) => Ok(true),
        Some(_) => Err(outdated_table(table).into()),
        None => {
            let table = Identifier::table(table).expect("the constant is a valid table name");
            session.check_not_hidden(&table).await?;
            Ok(false)
        }
    }
}

/// Fails if `table`, which the catalog does not list, may be hidden from the account.
pub async fn check_not_hidden(database: &Database, table: Identifier) -> Result<(), StoreError> {
    database.read(|session| async move { session.check_not_hidden(&table).await }.boxed()).await
}

pub(crate) async fn exists(session: &mut Session<'_>, table: &Identifier) -> Result<bool, UnitError> {
    Ok(session.kind(table).await?.is_some())
}

pub(crate) async fn is_view(session: &mut Session<'_>, table: &Identifier) -> Result<bool, UnitError> {
    Ok(session.kind(table).await? == Some(TableKind::View))
}

/// Returns whether an index lets a claim read the due rows in order.
pub(crate) async fn has_pending_index(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<bool, UnitError> {
    Ok(index_on(session, mapping, &PENDING_INDEX).await?.is_some()
        || session.has_partial_pending_index(mapping).await?)
}

/// Returns the name of a non-partial outbox index that begins with these standard columns. A trailing `event_id`
/// is optional if the database appends it as the primary key.
pub(crate) fn index_on<'a>(
    session: &'a mut Session<'_>,
    mapping: &'a OutboxMapping,
    columns: &'a [&str],
) -> BoxFuture<'a, Result<Option<String>, UnitError>> {
    Box::pin(async move {
        let wanted: Vec<String> =
            columns.iter().map(|column| mapping.names()[column].as_str().to_ascii_lowercase()).collect();
        let indexes = session.indexes(mapping.table()).await?;
        let is_primary = |id: &String| {
            session.dialect().indexes_end_with_primary_key
                && indexes.iter().any(|index| index.name == "PRIMARY" && index.columns() == [id.as_str()])
        };
        let without_implicit_id = match (columns.last(), wanted.split_last()) {
            (Some(&"event_id"), Some((id, before))) if is_primary(id) => before,
            _ => &wanted[..],
        };
        let mut fitting = indexes.into_iter().filter(|index| {
            let columns = index.columns();
            !index.partial && (columns.starts_with(&wanted) || columns == without_implicit_id)
        });
        Ok(fitting.next().map(|index| index.name))
    })
}

/// Returns whether a key prevents duplicate ids. A unique key on a prefix of the id does; one with additional
/// columns does not. A view has no visible keys.
pub(crate) async fn has_unique_id(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<bool, UnitError> {
    is_unique(session, mapping.table(), &shape.columns["event_id"]).await
}

/// Returns whether a key prevents duplicate values in `column`.
pub(crate) async fn is_unique(
    session: &mut Session<'_>,
    table: &Identifier,
    column: &Column,
) -> Result<bool, UnitError> {
    if session.dialect().numbered_is_unique && column.numbered {
        return Ok(true);
    }
    let key = [column.name.to_ascii_lowercase()];
    let indexes = session.indexes(table).await?;
    Ok(indexes.iter().any(|index| index.unique && !index.partial && index.columns() == key))
}

/// Returns the template flag `keyed`, which is set if these standard columns are the table's primary key.
pub(crate) async fn primary_key_flag(
    session: &mut Session<'_>,
    table: &Identifier,
    shape: &TableShape,
    columns: &[&str],
) -> Result<(Flag, bool), UnitError> {
    let actual = |column: &&str| shape.column(column).map(|column| column.name.to_ascii_lowercase());
    let wanted: Option<Vec<String>> = columns.iter().map(actual).collect();
    let primary = session.indexes(table).await?.into_iter().find(|index| index.name == "PRIMARY");
    Ok((Flag::KEYED, primary.is_some_and(|index| Some(index.columns()) == wanted)))
}

/// Runs a [`table_query`] that has no other parameters.
pub(crate) async fn introspect_table(
    session: &mut Session<'_>,
    file: File,
    table: &Identifier,
) -> Result<Vec<Row>, sqlx::Error> {
    table_query(session, file, table).fetch_all(session).await
}

/// Returns an introspection query, which gets the table as `:schema` and `:name`, and quoted as `:table`.
pub(crate) fn table_query(session: &Session<'_>, file: File, table: &Identifier) -> Query {
    let select = query(&session.own(file)).set("schema", table.schema()).set("name", table.local());
    select.set("table", table.quoted(session.dialect().quote)).with_text_parameters()
}

/// Returns a table's name as the server spells it, with the schema only if that is not the session's own.
pub(crate) async fn server_name(
    session: &mut Session<'_>,
    table: &Identifier,
) -> Result<Identifier, UnitError> {
    let Some(row) = introspect_table(session, INTROSPECT_TABLE, table).await?.pop() else {
        return Ok(table.clone());
    };
    let schema: Option<String> = row.get("other_schema")?;
    Ok(Identifier::joined(schema.as_deref(), &row.get::<String>("name")?))
}

/// The lower-case names of the columns whose values the server sets.
#[derive(Debug, Default)]
pub(crate) struct Automatic {
    /// Timestamp columns with `ON UPDATE`.
    pub(crate) on_update: Vec<String>,
    /// Generated columns, with their expressions.
    pub(crate) generated: Vec<(String, String)>,
    /// Generated columns that are not stored.
    pub(crate) unstored: Vec<String>,
}

pub(crate) async fn automatic_columns(
    session: &mut Session<'_>,
    table: &Identifier,
) -> Result<Automatic, UnitError> {
    let mut automatic = Automatic::default();
    for row in introspect_table(session, INTROSPECT_AUTOMATIC, table).await? {
        let name: String = row.get("name")?;
        let extra: String = row.get("extra")?;
        let expression: String = row.get("expression")?;
        if extra.contains("virtual") {
            automatic.unstored.push(name.clone());
        }
        if extra.contains("on update") {
            automatic.on_update.push(name);
        } else if !expression.is_empty() {
            automatic.generated.push((name, expression));
        }
    }
    Ok(automatic)
}
