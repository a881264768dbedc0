//! Runs `consign migrate` on SQLite. `schema.rs` renders the scripts, and each becomes one step.
//!
//! The whole migration is one transaction, which holds the file's write lock: `lock_schema` begins it, and
//! `unlock_schema` commits it. A step that takes long on a large table is flagged as a *rebuild*, of which the
//! operator is warned.

use futures_util::{FutureExt, TryFutureExt};

use super::connection;
use super::statements::Link;
use crate::driver::Statements;
use crate::driver::migration::{Features, Migrations, Rebuilds, Step};
use crate::driver::unit::Pending;

impl Migrations for Link<'_> {
    fn lock_schema(&mut self) -> Pending<'_, ()> {
        connection::lock_schema(self.0).boxed()
    }

    fn unlock_schema(&mut self) -> Pending<'_, ()> {
        connection::unlock_schema(self.0).err_into().boxed()
    }

    fn features(&mut self) -> Pending<'_, Features> {
        // Index names must be unique in the whole file, and a table gains an auto-increment key only by being
        // copied.
        async { Ok(Features { global_index_names: true, copies_tables: true, ..Features::default() }) }
            .boxed()
    }

    fn steps(&mut self, scripts: Vec<String>) -> Pending<'_, Vec<Step>> {
        async { Ok(scripts.into_iter().map(step).collect()) }.boxed()
    }

    fn run_step(&mut self, statement: String, _: Rebuilds) -> Pending<'_, String> {
        async move { Ok(self.script(&statement).await.map(|()| statement)?) }.boxed()
    }
}

/// Wraps a statement as a step. It counts as a rebuild if it copies, indexes or updates existing rows.
fn step(statement: String) -> Step {
    let creates = statement.starts_with("CREATE TABLE");
    let reads_rows = statement.contains("INSERT INTO")
        || !creates && (statement.contains("CREATE INDEX") || statement.contains("UPDATE "));
    let rebuild = "a statement indexes or rewrites all rows of a table, and SQLite blocks all writes to the file meanwhile";
    Step { statement, rebuild: reads_rows.then(|| rebuild.into()) }
}
