//! Runs `consign migrate` on PostgreSQL while the application keeps writing. `schema.rs` renders a script for each
//! table that needs a change. This file splits the scripts into steps: short transactions and concurrent index builds.
//!
//! No lock or setting outlives a transaction, so a migration also works through a pooler. Each step contains
//! its own settings, so the printed plan does the same in psql.

use std::time::Duration;

use consign_core::ports::StoreError;
use futures_util::{FutureExt, TryFutureExt};
use sqlx::error::DatabaseError;
use sqlx::{AssertSqlSafe, Row, raw_sql};

use super::DIALECT;
use super::options::quoted;
use super::statements::Link;
use crate::driver::Statements;
use crate::driver::catalog::introspect_table;
use crate::driver::migration::{Features, Migrations, Rebuilds, Step, closing_statement};
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::driver::unit::{Pending, UnitError};
use crate::sql::{
    INTROSPECT_DEFAULT_GRANTS, INTROSPECT_INVALID_INDEXES, INTROSPECT_SCHEMA, INTROSPECT_STORAGE,
    MIGRATE_LOCK,
};
use crate::table::mapping::Identifier;

/// A migration waits up to 30 seconds for another one.
const LOCK_TRIES: u32 = 300;
const LOCK_INTERVAL: Duration = Duration::from_millis(100);

/// Every query on a table queues behind an ALTER that waits for its lock, so that wait must be short. It is
/// longer than the default `deadlock_timeout`, after which autovacuum gives way.
const BEGIN: &str = "BEGIN; SET LOCAL lock_timeout = '2s'; SET LOCAL statement_timeout = 0;";

const CREATE_TABLE: &str = "CREATE TABLE ";
const CREATE_INDEX: &str = "CREATE INDEX ON ";

impl Migrations for Link<'_> {
    fn lock_schema(&mut self) -> Pending<'_, ()> {
        async move {
            for _ in 0..LOCK_TRIES {
                let lock = raw_sql(AssertSqlSafe(Sql::own(DIALECT, MIGRATE_LOCK).sql()));
                if lock.fetch_one(&mut *self.connection).await?.try_get(0)? {
                    return Ok(());
                }
                // The attempt has begun a transaction, which must end before the next one.
                self.unlock_schema().await?;
                tokio::time::sleep(LOCK_INTERVAL).await;
            }
            Err(StoreError::Contended("another migration is running".into()).into())
        }
        .boxed()
    }

    /// The lock is an advisory lock that ends with its transaction.
    fn unlock_schema(&mut self) -> Pending<'_, ()> {
        self.script("ROLLBACK").err_into().boxed()
    }

    fn features(&mut self) -> Pending<'_, Features> {
        async { Ok(Features { short_inserts: true, separate_lock: true, ..Features::default() }) }.boxed()
    }

    fn steps(&mut self, scripts: Vec<String>) -> Pending<'_, Vec<Step>> {
        async move {
            let mut steps = Vec::new();
            if let Some(schema) = self.sessions.options.first_schema().filter(|_| !scripts.is_empty()) {
                let exists = query(&Sql::own(DIALECT, INTROSPECT_SCHEMA)).set("schema", schema);
                if exists.fetch_optional(&mut self.session()).await?.is_none() {
                    steps.push(online_step(format!("CREATE SCHEMA {}", quoted(schema))));
                }
            }
            let default_grants = query(&Sql::own(DIALECT, INTROSPECT_DEFAULT_GRANTS));
            let has_default_grants = default_grants.fetch_optional(&mut self.session()).await?.is_some();

            for script in scripts {
                // A new table gets its indexes, and is closed to an HTTP API, in the same transaction.
                let new_table = script.strip_prefix(CREATE_TABLE).and_then(|rest| rest.split_once(" ("));
                let closing = new_table
                    .filter(|_| has_default_grants)
                    .and_then(|(table, _)| closing_statement(DIALECT, &[table.to_owned()]));
                let needs_own_step =
                    |statement: &&str| statement.starts_with(CREATE_INDEX) && new_table.is_none();
                let (indexes, others): (Vec<_>, Vec<_>) =
                    script.split(";\n").map(str::trim).chain(closing.as_deref()).partition(needs_own_step);
                if !others.is_empty() {
                    steps.push(online_step(self.in_transaction(&others.join(";\n"))));
                }
                for index in indexes {
                    steps.extend(self.build_index(index).await?);
                }
            }
            Ok(steps)
        }
        .boxed()
    }

    fn run_step(&mut self, statement: String, _: Rebuilds) -> Pending<'_, String> {
        async move {
            let Err(error) = self.script(&statement).await else { return Ok(statement) };
            let advice = match error.as_database_error().and_then(DatabaseError::code).as_deref() {
                // A lock timeout, or else a statement timeout.
                Some("55P03") => "another transaction is using the table. Run `consign migrate` again when it has ended",
                Some("57014") => "if the role's statement_timeout is too short, print the plan and run it in psql without a timeout",
                _ => return Err(error.into()),
            };
            Err(StoreError::Contended(format!("the migration stopped ({error}): {advice}")).into())
        }
        .boxed()
    }
}

impl Link<'_> {
    /// Wraps `statements` in a transaction with the migration's timeouts and the configured settings.
    fn in_transaction(&self, statements: &str) -> String {
        let begin =
            self.sessions.settings.iter().fold(BEGIN.to_owned(), |all, one| all + " SET LOCAL " + one + ";");
        format!("{begin}\n{statements};\nCOMMIT")
    }

    /// Returns the steps for a CREATE INDEX on an existing table.
    async fn build_index(&mut self, statement: &str) -> Result<Vec<Step>, UnitError> {
        let (name, columns) = statement[CREATE_INDEX.len()..].split_once(' ').unwrap_or_default();
        let table = Identifier::table(name).map_err(|error| StoreError::Schema(error.to_string()))?;
        let storage = introspect_table(&mut self.session(), INTROSPECT_STORAGE, &table)
            .await?
            .pop()
            .ok_or(sqlx::Error::RowNotFound)?;
        let has_rows: bool = storage.get("has_rows")?;

        // An empty table needs no concurrent build, and a partitioned table cannot have one.
        if !has_rows || storage.get("is_partitioned")? {
            let rebuild = format!(
                "{table} is partitioned, so its index cannot be built concurrently, and writes to it are blocked meanwhile"
            );
            return Ok(vec![Step {
                statement: self.in_transaction(statement),
                rebuild: has_rows.then_some(rebuild),
            }]);
        }

        let mut steps = Vec::new();
        // Drop the invalid index that an interrupted concurrent build of the same columns left behind.
        let keys = columns.split(" WHERE ").next().unwrap_or_default().replace('"', "");
        for invalid in introspect_table(&mut self.session(), INTROSPECT_INVALID_INDEXES, &table).await? {
            if keys == format!("({})", invalid.get::<String>("columns")?).replace('"', "") {
                steps
                    .push(online_step(format!("DROP INDEX CONCURRENTLY {}", invalid.get::<String>("name")?)));
            }
        }

        // The statement cannot run in a transaction, so the configured search_path does not apply.
        let schema = self.sessions.options.first_schema().filter(|_| table.schema().is_none());
        let schema = schema.map(|schema| quoted(schema) + ".").unwrap_or_default();
        steps.push(online_step(format!("CREATE INDEX CONCURRENTLY ON {schema}{name} {columns}")));
        Ok(steps)
    }
}

const fn online_step(statement: String) -> Step {
    Step { statement, rebuild: None }
}
