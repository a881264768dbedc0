//! Finds the schemas that have a table of a given name.
//!
//! On PostgreSQL, a name without a schema means the first such table on the session's search path. Two programs with
//! different search paths can therefore mean different tables by the same name.

use consign_core::json::Json;
use consign_core::ports::StoreError;

use crate::driver::database::Database;
use crate::driver::rendered::Sql;
use crate::driver::session::{Row, query};
use crate::sql::INTROSPECT_SCHEMAS_OF;
use crate::table::mapping::Identifier;

/// A table in one schema, as this session sees it.
#[derive(Clone, Debug)]
pub struct SchemaTable {
    /// The name with its schema.
    pub name: Identifier,
    /// Whether the name without the schema means this table.
    pub is_visible: bool,
    /// Whether its schema is on the search path. An earlier schema may still hide the table.
    pub is_on_path: bool,
    /// Whether the account may read the table.
    pub is_readable: bool,
}

/// The tables of all schemas that have one of some names. Empty if the database has no search path.
#[derive(Clone, Debug, Default)]
pub struct SchemaTables(Vec<SchemaTable>);

impl SchemaTables {
    /// `names` have no schema.
    pub async fn find(database: &Database, mut names: Vec<&str>) -> Result<Self, StoreError> {
        if !database.dialect().has_search_path || names.is_empty() {
            return Ok(Self::default());
        }
        names.sort_unstable();
        names.dedup();
        let names = Json::Array(names.into_iter().map(|name| Json::Text(name.into())).collect());
        let select =
            query(&Sql::own(database.dialect(), INTROSPECT_SCHEMAS_OF)).set("names", names.canonical());

        let decode = |row: &Row| {
            let schema: String = row.get("table_schema")?;
            Ok(SchemaTable {
                name: Identifier::joined(Some(&schema), &row.get::<String>("name")?),
                is_visible: row.get("is_visible")?,
                is_on_path: row.get("is_on_path")?,
                is_readable: row.get("is_readable")?,
            })
        };
        let mut tables = database.list(select, decode).await?;
        // A schema can have a name that is not safe to put into SQL.
        tables.retain(|table| Identifier::table(table.name.as_str()).is_ok());
        Ok(Self(tables))
    }

    /// Returns the name with the schema that the search path gives it, if there is one.
    pub fn qualify(&self, table: &Identifier) -> Identifier {
        let visible = self.iter().find(|found| found.is_visible && found.name.local() == table.local());
        visible.filter(|_| table.schema().is_none()).map_or(table, |found| &found.name).clone()
    }

    pub fn iter(&self) -> impl Iterator<Item = &SchemaTable> {
        self.0.iter()
    }
}

/// Returns each copy of one of consign's own tables that the account may read. Services that share a database can each
/// have a copy in their schema. Without a search path, this returns the plain name, even if the table does not exist.
pub(crate) async fn readable_copies(
    database: &Database,
    table: &str,
) -> Result<Vec<SchemaTable>, StoreError> {
    if !database.dialect().has_search_path {
        let name = Identifier::joined(None, table);
        return Ok(vec![SchemaTable { name, is_visible: true, is_on_path: true, is_readable: true }]);
    }
    let SchemaTables(mut copies) = SchemaTables::find(database, vec![table]).await?;
    copies.retain(|copy| copy.is_readable);
    Ok(copies)
}
