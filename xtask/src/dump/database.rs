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

pub struct Database<'a> {
    site: &'a Site,
    pub service: Service,
    clients: Program,
}

impl<'a> Database<'a> {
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

    /// Runs statements of the scenario in one transaction.
    pub fn transact(&self, statements: &str) -> Result<()> {
        let [json, timestamp] =
            if self.is_mysql() { ["JSON", "DATETIME(6)"] } else { ["JSONB", "TIMESTAMPTZ"] };
        let statements = statements.replace("{json}", json).replace("{timestamp}", timestamp);
        self.query(&format!("BEGIN; {}; COMMIT", statements.trim_end().trim_end_matches(';'))).map(drop)
    }

    /// Returns statements that recreate the tables in any database, and change no setting of the session.
    pub fn dump(&self) -> Result<String> {
        if self.is_mysql() { self.dump_mysql() } else { self.dump_postgres() }
    }

    fn dump_postgres(&self) -> Result<String> {
        let mut pg_dump = self.postgres_client("pg_dump", NAME);
        let dump = output(pg_dump.args(["--no-owner", "--column-inserts", "--rows-per-insert=1000"]))?;
        let is_needed = |line: &&str| {
            let noise = ["--", "\\", "SET ", "SELECT pg_catalog.set_config"];
            !line.is_empty() && !noise.iter().any(|start| line.starts_with(start))
        };
        let spaced =
            |line: &str| line.replace('\t', "    ") + if line.ends_with(';') { "\n\n" } else { "\n" };
        Ok(dump.lines().filter(is_needed).map(spaced).collect())
    }

    /// Tables come in the order of their names, so a foreign key must point to an earlier name.
    fn dump_mysql(&self) -> Result<String> {
        let mut dump = String::new();
        for table in self.query("SHOW TABLES")?.lines() {
            let shown = self.query(&format!("SHOW CREATE TABLE {table}"))?;
            dump += shown.split_once('\t').context("SHOW CREATE TABLE returned no definition")?.1.trim_end();
            dump += ";\n";
            let columns = self.query(&format!(
                "SELECT CONCAT('`', column_name, '`') FROM information_schema.columns
                 WHERE table_schema = DATABASE() AND table_name = '{table}' AND generation_expression = ''
                 ORDER BY ordinal_position"
            ))?;
            let columns: Vec<&str> = columns.lines().collect();
            // A receipt has line breaks and tabs.
            let literal =
                |column: &&str| format!(r"REPLACE(REPLACE(QUOTE({column}), '\n', '\\n'), '\t', '\\t')");
            let literals = columns.iter().map(literal).collect::<Vec<_>>().join(", ");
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
