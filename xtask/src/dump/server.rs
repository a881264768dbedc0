//! Queries and dumps the scenario's database on PostgreSQL or MySQL, with the servers' own client programs.

use std::process::Command;

use anyhow::{Context, Result};

use super::{insert_statement, output};
use crate::services::catalog::{Debian, Origin, Package, Service};
use crate::services::program::{self, Program};
use crate::services::site::Site;

const NAME: &str = "consign_dump";
const POSTGRES_PROGRAMS: &str = "usr/lib/postgresql/17/bin";

/// The server's package has no client.
static MYSQL_CLIENT: Package = Package {
    name: "mysql-client",
    origin: Origin::Debian(Debian { suite: "sid", wanted: &["mysql-client-core"], pin: None }),
};

pub struct ServerDatabase<'a> {
    site: &'a Site,
    service: Service,
    clients: Program,
}

impl<'a> ServerDatabase<'a> {
    /// Creates an empty database, in place of one that a failed run has left for inspection.
    pub fn create(site: &'a Site, service: Service) -> Result<Self> {
        let package = if service == Service::Mysql { &MYSQL_CLIENT } else { service.package() };
        let database = Self { site, service, clients: program::fetch(site, package)? };
        database.remove()?;
        let collation = if database.is_mysql() { "COLLATE utf8mb4_0900_bin" } else { "" };
        database.query_in(service.name(), &format!("CREATE DATABASE {NAME} {collation}"))?;
        Ok(database)
    }

    pub fn remove(&self) -> Result<()> {
        let force = if self.is_mysql() { "" } else { "WITH (FORCE)" };
        // Each server has a database with its own name.
        self.query_in(self.service.name(), &format!("DROP DATABASE IF EXISTS {NAME} {force}")).map(drop)
    }

    pub fn url(&self) -> String {
        let account = if self.is_mysql() { "mysql://root" } else { "postgres://postgres" };
        format!("{account}@127.0.0.1:{}/{NAME}", self.port())
    }

    /// Returns a line for each row, with tabs between the values.
    pub fn query(&self, sql: &str) -> Result<String> {
        self.query_in(NAME, sql)
    }

    pub fn dump(&self) -> Result<String> {
        if self.is_mysql() { self.dump_mysql() } else { self.dump_postgres() }
    }

    fn dump_postgres(&self) -> Result<String> {
        let mut pg_dump = self.postgres_client("pg_dump", NAME);
        let dump = output(pg_dump.args(["--no-owner", "--column-inserts", "--rows-per-insert=1000"]))?;
        Ok(remove_noise(&dump))
    }

    /// Tables come in the order of their names, so a foreign key must point to an earlier name.
    fn dump_mysql(&self) -> Result<String> {
        let mut dump = String::new();
        for table in self.query("SHOW TABLES")?.lines() {
            let shown = self.query(&format!("SHOW CREATE TABLE {table}"))?;
            dump += shown.split_once('\t').context("SHOW CREATE TABLE returned no definition")?.1.trim_end();
            dump += ";\n";
            let described = self.query(&format!(
                "SELECT CONCAT('`', column_name, '`'), data_type FROM information_schema.columns
                 WHERE table_schema = DATABASE() AND table_name = '{table}' AND generation_expression = ''
                 ORDER BY ordinal_position"
            ))?;
            let described = described.lines().filter_map(|line| line.split_once('\t'));
            let (columns, literals): (Vec<_>, Vec<_>) =
                described.map(|(column, kind)| (column, mysql_literal(column, kind))).unzip();
            let literals = literals.join(", ");
            let rows = self.query(&format!("SELECT {literals} FROM {table}"))?;
            dump += &insert_statement(table, &columns, &rows.replace('\t', ", "));
            dump += "\n";
        }
        // This comes from a setting of the test server, and not from consign.
        Ok(dump.replace(" /*!50100 TABLESPACE `innodb_system` */", ""))
    }

    fn query_in(&self, database: &str, sql: &str) -> Result<String> {
        let mut client;
        if self.is_mysql() {
            client = self.site.command(self.clients.path("usr/bin/mysql"), self.service);
            client.args(["--no-defaults", "--host=127.0.0.1", "--user=root", "--port", &self.port()]);
            client.args(["--default-character-set=utf8mb4", "--init-command=SET time_zone = '+00:00'"]);
            client.args(["--batch", "--raw", "--skip-column-names", "--database", database, "--execute"]);
        } else {
            client = self.postgres_client("psql", database);
            client.args(["--no-psqlrc", "-qAt", "--field-separator=\t", "--command"]);
        }
        output(client.arg(sql)).with_context(|| format!("cannot run {sql}"))
    }

    fn postgres_client(&self, program: &str, database: &str) -> Command {
        let mut client = self.site.command(self.clients.path(POSTGRES_PROGRAMS).join(program), self.service);
        // The default would write a JSON payload in a binary column as hexadecimal digits.
        client.env("PGOPTIONS", "-c bytea_output=escape");
        client.args([
            "--host=127.0.0.1",
            "--username=postgres",
            "--port",
            &self.port(),
            "--dbname",
            database,
        ]);
        client
    }

    fn port(&self) -> String {
        self.service.port(self.site.port_base).to_string()
    }

    fn is_mysql(&self) -> bool {
        self.service == Service::Mysql
    }
}

/// Returns an expression that writes the column's value as SQL, on one line.
fn mysql_literal(column: &str, data_type: &str) -> String {
    // A receipt has line breaks and tabs.
    let text = format!(r"REPLACE(REPLACE(QUOTE({column}), '\n', '\\n'), '\t', '\\t')");
    if !data_type.ends_with("binary") {
        return text;
    }
    // A digest is not UTF-8.
    format!("IF(HEX({column}) NOT REGEXP '^([0-7].)*$', CONCAT('0x', HEX({column})), {text})")
}

/// Removes the comments and the settings from the output of `pg_dump`, and leaves the lines within a string as they are.
fn remove_noise(dump: &str) -> String {
    const NOISE: [&str; 4] = ["--", "\\", "SET ", "SELECT pg_catalog.set_config"];
    let mut kept = String::new();
    let mut is_in_string = false;
    for line in dump.lines() {
        if is_in_string {
            kept += line;
        } else if line.is_empty() || NOISE.iter().any(|start| line.starts_with(start)) {
            continue;
        } else {
            kept += &line.strip_prefix('\t').map_or_else(|| line.to_owned(), |row| format!("    {row}"));
        }

        is_in_string ^= line.matches('\'').count() % 2 == 1;
        kept += if line.ends_with(';') && !is_in_string { "\n\n" } else { "\n" };
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_a_stored_text_are_no_noise() {
        let dump = "-- It's a dump\nSET a = 1;\n\nINSERT INTO t VALUES\n\t('a\tb;\n\n-- it''s');\n\n";

        assert_eq!(remove_noise(dump), "INSERT INTO t VALUES\n    ('a\tb;\n\n-- it''s');\n\n");
    }
}
