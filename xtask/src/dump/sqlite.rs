//! Queries and dumps a SQLite database or the embedded queue, with the host's `sqlite3`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::{insert_statement, output};
use crate::services::host;

pub struct SqliteFile {
    client: PathBuf,
    file: PathBuf,
}

impl SqliteFile {
    pub fn new(file: PathBuf) -> Result<Self> {
        Ok(Self { client: host::program("sqlite3", &["sqlite3"])?, file })
    }

    /// Returns a line for each row, with commas between the values.
    pub fn query(&self, sql: &str) -> Result<String> {
        let mut client = Command::new(&self.client);
        client.args(["-batch", "-list", "-noheader", "-separator", ", ", "-cmd", ".timeout 30000"]);
        output(client.arg(&self.file).arg(sql))
    }

    /// Unlike `.dump`, this writes payloads and message bodies as text.
    pub fn dump(&self) -> Result<String> {
        let mut dump = String::new();
        for table in self
            .query("SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite%'")?
            .lines()
        {
            dump += &self.query(&format!(
                "SELECT sql || ';' FROM sqlite_schema WHERE tbl_name = '{table}' AND sql NOTNULL"
            ))?;
            let columns = self.query(&format!("SELECT name FROM pragma_table_info('{table}')"))?;
            let columns: Vec<&str> = columns.lines().collect();
            let literals = columns.iter().copied().map(literal).collect::<Vec<_>>().join(", ");
            dump +=
                &insert_statement(table, &columns, &self.query(&format!("SELECT {literals} FROM {table}"))?);
            dump += "\n";
        }
        Ok(dump)
    }
}

/// Returns an expression that writes the column's value as SQL, on one line.
fn literal(column: &str) -> String {
    let column = format!("\"{column}\"");
    let text = format!("CAST({column} AS TEXT)");
    format!(
        "CASE WHEN typeof({column}) = 'blob' AND length({text}) = length({column}) AND {text} NOT GLOB '*[^ -~]*'
             THEN 'CAST(' || quote({text}) || ' AS BLOB)'
             ELSE replace(quote({column}), char(10), ''' || char(10) || ''') END"
    )
}
