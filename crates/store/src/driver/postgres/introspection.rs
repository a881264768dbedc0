//! Reads table definitions from PostgreSQL's catalog.
//!
//! Migrations, `consign doctor` and the rendering of statements use them through [`Catalog`], which documents the
//! methods. [`Link`] is a borrowed connection.

use consign_core::ports::StoreError;
use futures_util::FutureExt;

use super::DIALECT;
use super::statements::Link;
use crate::driver::Statements;
use crate::driver::catalog::new_index::IndexBuild;
use crate::driver::catalog::{Catalog, TableKind, introspect_table};
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::sql::{
    EXPLAIN_CLAIM, INTROSPECT_COLUMNS, INTROSPECT_INDEXES, INTROSPECT_PARTITIONS, INTROSPECT_SPELLING,
    INTROSPECT_TABLE,
};
use crate::table::introspection::{Column, ColumnKind, Index, IndexPart, TableShape, Unit};
use crate::table::mapping::{Identifier, OutboxMapping};

/// Makes the planner use an ordered index if one applies, however small the table is.
const PREFER_ORDER: &str = "SET LOCAL enable_seqscan = off; SET LOCAL enable_sort = off; SET LOCAL enable_incremental_sort = off; SET LOCAL jit = off";

impl Link<'_> {
    /// Returns a session on this connection, for running statements from SQL files.
    pub(super) fn session(&mut self) -> Session<'_> {
        Session::new(Link { connection: self.connection, ..*self })
    }

    /// Returns the step of a claim's plan that sorts or scans the table, if there is one.
    pub(super) async fn slow_claim_step(
        &mut self,
        mapping: &OutboxMapping,
    ) -> Result<Option<String>, UnitError> {
        self.script(PREFER_ORDER).await?;
        let explain = Sql::new(DIALECT, EXPLAIN_CLAIM, mapping.names(), &TableShape::default());
        let plan = query(&explain).once().fetch_all(&mut self.session()).await?;
        let plan = plan.iter().map(|row| row.get(0)).collect::<Result<Vec<String>, _>>()?;
        let slow = plan.iter().find(|step| step.ends_with("Sort") || step.contains("Seq Scan on"));
        Ok(slow.map(|step| step.trim_start_matches([' ', '-', '>']).to_owned()))
    }
}

impl Catalog for Link<'_> {
    fn columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Column>> {
        async move {
            let session = &mut self.session();
            let rows = introspect_table(session, INTROSPECT_COLUMNS, table).await?;
            // If the table is missing, look for one whose name differs only in case.
            if rows.is_empty() && let Some(similar) = introspect_table(session, INTROSPECT_SPELLING, table).await?.pop() {
                let name: String = similar.get("name")?;
                return Err(StoreError::Schema(format!(
                    "table {table} does not exist, but {name} does, and names are case-sensitive: write table = {name:?} in the config"
                ))
                .into());
            }
            rows.iter().map(column).collect()
        }
        .boxed()
    }

    fn kind<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Option<TableKind>> {
        async move {
            let Some(row) = introspect_table(&mut self.session(), INTROSPECT_TABLE, table).await?.pop()
            else {
                return Ok(None);
            };
            Ok(Some(if row.get("is_view")? { TableKind::View } else { TableKind::Table }))
        }
        .boxed()
    }

    fn indexes<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Index>> {
        async move {
            let mut indexes: Vec<Index> = Vec::new();
            for row in introspect_table(&mut self.session(), INTROSPECT_INDEXES, table).await? {
                let name: String = row.get("name")?;
                let column =
                    row.get::<Option<String>>("column_name")?.unwrap_or_default().to_ascii_lowercase();
                // Each row is one column of an index, and the rows of an index are consecutive.
                let part = IndexPart { column, ..IndexPart::default() };
                match indexes.last_mut().filter(|index| index.name == name) {
                    Some(index) => index.parts.push(part),
                    None => indexes.push(Index {
                        name,
                        unique: row.get("is_unique")?,
                        partial: row.get("is_partial")?,
                        fulltext: false,
                        parts: vec![part],
                    }),
                }
            }
            Ok(indexes)
        }
        .boxed()
    }

    fn index_build<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, IndexBuild> {
        async move {
            let mut is_partitioned = false;
            let mut partitions = Vec::new();
            for row in introspect_table(&mut self.session(), INTROSPECT_PARTITIONS, table).await? {
                if row.get::<bool>("is_partitioned")? {
                    is_partitioned = true;
                } else {
                    partitions.push(row.get::<String>("name")?);
                }
            }
            Ok(if is_partitioned { IndexBuild::ByPartition(partitions) } else { IndexBuild::Concurrent })
        }
        .boxed()
    }

    fn has_partial_pending_index<'a>(&'a mut self, mapping: &'a OutboxMapping) -> Pending<'a, bool> {
        async move {
            let order =
                ["available_at", "event_id"].map(|name| mapping.names()[name].as_str().to_ascii_lowercase());
            let fits = |index: &Index| index.partial && index.columns().windows(2).any(|pair| pair == order);
            // EXPLAIN fails if a privilege or a status is missing, which has a finding of its own.
            Ok(self.indexes(mapping.table()).await?.iter().any(fits)
                && matches!(self.slow_claim_step(mapping).await, Ok(None)))
        }
        .boxed()
    }
}

/// Decodes a row of `introspect_columns.sql`. The type modifier holds the length or the precision.
fn column(row: &Row) -> Result<Column, UnitError> {
    let name: String = row.get("type")?;
    let modifier: i64 = row.get("modifier")?;
    let kind = match name.as_str() {
        "text" | "varchar" | "bpchar" | "citext" | "name" => ColumnKind::Text,
        "bytea" => ColumnKind::Bytes,
        "int2" | "int4" | "int8" => ColumnKind::Integer,
        "numeric" => ColumnKind::Decimal,
        "float4" | "float8" => ColumnKind::Float,
        "json" | "jsonb" => ColumnKind::Json,
        "timestamp" | "timestamptz" => ColumnKind::DateTime,
        _ => ColumnKind::Other,
    };

    Ok(Column {
        name: row.get("name")?,
        kind,
        declared: row.get("declared")?,
        // The modifier of a text type is its length plus four.
        length: u64::try_from(modifier - 4).ok().filter(|_| kind == ColumnKind::Text),
        unit: if kind == ColumnKind::Bytes { Unit::Bytes } else { Unit::Characters },
        character_set: None,
        collation: row.get("collation_name")?,
        fraction: (kind == ColumnKind::DateTime).then(|| u32::try_from(modifier).unwrap_or(6)),
        nullable: row.get("nullable")?,
        numbered: row.get("numbered")?,
        // A constant is printed as `'NEW'::text`.
        default: row.get::<Option<String>>("default_value")?.map(|default| {
            let constant = default.strip_prefix('\'').and_then(|rest| rest.rsplit_once("'::"));
            constant.map_or_else(|| default.clone(), |(text, _)| text.replace("''", "'"))
        }),
    })
}
