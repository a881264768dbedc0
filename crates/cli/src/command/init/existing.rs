//! The definition of an outbox table that `init` has found in the database.

use consign_store::Database;
use consign_store::introspection::Column;
use consign_store::mapping::Identifier;

use super::arguments::Arguments;
use super::draft::{Draft, usage};

/// A table that exists.
pub struct Existing<'a> {
    pub database: &'a Database,
    /// Whether the database is SQLite, whose declared column types say little about the values.
    pub is_file: bool,
    pub name: Identifier,
    /// The columns, each with whether its values are unique.
    pub columns: Vec<(Column, bool)>,
    /// The default prefix of numeric ids.
    pub id_prefix: String,
}

impl Existing<'_> {
    pub fn column_names(&self) -> Vec<&str> {
        self.columns.iter().map(|(column, _)| column.name.as_str()).collect()
    }

    /// Returns the column that the user has named.
    pub fn column(&self, name: &str) -> anyhow::Result<&Column> {
        find_column(&self.name, &self.columns, name).map_err(usage)
    }

    /// Writes `id_prefix`, which numeric ids need.
    pub fn write_id_prefix(
        &self,
        draft: &mut Draft,
        arguments: &Arguments,
        is_numeric: bool,
    ) -> anyhow::Result<Option<String>> {
        let mut prefix = arguments.id_prefix.clone();
        if is_numeric {
            let question =
                "The event ids are numbers. Which prefix makes them unique among all your services?";
            prefix =
                Some(draft.ask(prefix.as_deref(), question, "--id-prefix PREFIX", Some(&self.id_prefix))?);
        }
        if let Some(prefix) = &prefix {
            draft.add("# Consumers see this prefix before each id. Use it for no other outbox, and never change it.");
            draft.set("id_prefix", prefix.as_str());
        }
        Ok(prefix)
    }
}

/// Finds a column by its exact name, or else in any case.
pub fn find_column<'c>(
    table: &Identifier,
    columns: &'c [(Column, bool)],
    name: &str,
) -> Result<&'c Column, String> {
    let all = || columns.iter().map(|(column, _)| column);
    let found =
        all().find(|it| it.name == name).or_else(|| all().find(|it| it.name.eq_ignore_ascii_case(name)));
    found.ok_or_else(|| {
        let names: Vec<&str> = all().map(|column| column.name.as_str()).collect();
        format!("{table} has no column {name:?}: use one of {names:?}")
    })
}
