//! Reads table definitions from PostgreSQL's catalog.

use futures_util::FutureExt;

use super::statements::Link;
use crate::driver::session::{Row, Session, query};
use crate::driver::unit::{Pending, UnitError};
use crate::sql::{File, INTROSPECT_COLUMNS, INTROSPECT_INDEXES, INTROSPECT_TABLE};
use crate::table::introspection::catalog::{Catalog, TableKind};
use crate::table::introspection::{Column, ColumnKind, Index, IndexPart, Unit};
use crate::table::mapping::Identifier;

impl Link<'_> {
    /// Returns a session on this connection, for running statements from SQL files.
    pub(super) fn session(&mut self) -> Session<'_> {
        Session::new(Link { connection: self.connection, ..*self })
    }

    /// Runs a catalog query for `table`.
    pub(super) async fn about(&mut self, file: File, table: &Identifier) -> Result<Vec<Row>, UnitError> {
        let session = &mut self.session();
        Ok(query(&session.own(file)).set("table", table.quoted('"')).fetch_all(session).await?)
    }
}

impl Catalog for Link<'_> {
    fn columns<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Column>> {
        async move { self.about(INTROSPECT_COLUMNS, table).await?.iter().map(column).collect() }.boxed()
    }

    fn kind<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Option<TableKind>> {
        async move {
            let Some(row) = self.about(INTROSPECT_TABLE, table).await?.pop() else { return Ok(None) };
            Ok(Some(if row.get("is_view")? { TableKind::View } else { TableKind::Table }))
        }
        .boxed()
    }

    fn indexes<'a>(&'a mut self, table: &'a Identifier) -> Pending<'a, Vec<Index>> {
        async move {
            let mut indexes: Vec<Index> = Vec::new();
            for row in self.about(INTROSPECT_INDEXES, table).await? {
                let name: String = row.get("name")?;
                let column = row.get::<Option<String>>("column_name")?.unwrap_or_default().to_ascii_lowercase();
                let part = IndexPart { column, ..IndexPart::default() };
                match indexes.last_mut().filter(|index| index.name == name) {
                    Some(index) => index.parts.push(part),
                    None => indexes.push(Index {
                        name,
                        unique: row.get("is_unique")?,
                        partial: row.get::<Option<String>>("predicate")?.is_some(),
                        fulltext: false,
                        parts: vec![part],
                    }),
                }
            }
            Ok(indexes)
        }
        .boxed()
    }

    fn lock_schema(&mut self) -> Pending<'_, ()> {
        async move {
            // TRANSITIONAL: takes no lock yet.
            let settings = self.sessions.settings.iter().fold(String::new(), |all, one| all + "SET " + one + ";");
            Ok(self.session().run(settings).await?)
        }
        .boxed()
    }

    fn unlock_schema(&mut self) -> Pending<'_, ()> {
        async { Ok(()) }.boxed()
    }
}

fn column(row: &Row) -> Result<Column, UnitError> {
    let (name, modifier): (String, i64) = (row.get("type")?, row.get("modifier")?);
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
        collation: row.get("collation")?,
        fraction: (kind == ColumnKind::DateTime).then(|| u32::try_from(modifier).unwrap_or(6)),
        nullable: row.get("nullable")?,
        numbered: row.get("numbered")?,
        default: row.get("default_value")?,
    })
}
