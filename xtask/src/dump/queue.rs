//! Queries and dumps the file of the embedded queue, with the host's `sqlite3`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::{insert_statement, output};
use crate::services::host;

pub struct Queue {
    client: PathBuf,
    file: PathBuf,
}

impl Queue {
    pub fn new(file: PathBuf) -> Result<Self> {
        Ok(Self { client: host::program("sqlite3", &["sqlite3"])?, file })
    }

    /// Returns a line for each row, with commas between the values.
    pub fn query(&self, sql: &str) -> Result<String> {
        let mut client = Command::new(&self.client);
        client.args(["-batch", "-list", "-noheader", "-separator", ", ", "-cmd", ".timeout 30000"]);
        output(client.arg(&self.file).arg(sql))
    }

    /// Unlike `.dump`, this writes message bodies as text. The scenario's bodies are JSON on one line.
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
            let literal = |column: &&str| {
                format!(
                    "iif(typeof({column}) = 'blob', 'CAST(' || quote(CAST({column} AS TEXT)) || ' AS BLOB)', quote({column}))"
                )
            };
            let literals = columns.iter().map(literal).collect::<Vec<_>>().join(", ");
            dump +=
                &insert_statement(table, &columns, &self.query(&format!("SELECT {literals} FROM {table}"))?);
            dump += "\n";
        }
        Ok(dump)
    }
}
