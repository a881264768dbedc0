//! Runs a consumer handler's SQL statement on SQLite, for one message or for a batch, and counts the rows
//! that each run matched. The consumer compares those counts with the ones that it expects.

use std::sync::Arc;

use consign_core::declared::Statement;
use consign_core::ports::{EachError, StoreError};
use consign_core::statement::scan::{Lexicon, SqlPiece, code_pieces};
use consign_core::value::Value;
use futures_util::{FutureExt, TryStreamExt};
use sqlx::{AssertSqlSafe, Either, Executor, SqlSafeStr, SqliteConnection, Statement as _, query};

use crate::driver::handlers::Plans;
use crate::driver::sqlite::value::{SqliteQuery, bind_value};
use crate::driver::transaction::TransactionState;
use crate::driver::unit::UnitError;

/// Maximum number of runs per script; a power of two. More would save little and prepare more statements.
const RUNS_MAX: usize = 16;

/// The properties of a statement that decide how its values are checked and its rows are counted.
#[derive(Clone, Copy, Debug)]
struct StatementInfo {
    placeholders: usize,
    returns_rows: bool,
    changes_rows: bool,
}

impl StatementInfo {
    /// Checks the number of values, because SQLite would treat a missing one as NULL.
    fn check(self, values: &[Value]) -> Result<(), StoreError> {
        if self.placeholders == values.len() {
            return Ok(());
        }
        Err(StoreError::Schema(format!(
            "the statement has {} placeholders and {} values: bind one value for each placeholder",
            self.placeholders,
            values.len()
        )))
    }

    /// Prepares the statement to learn its properties. The result is cached in `plans`.
    async fn of(
        plans: &Plans,
        connection: &mut SqliteConnection,
        sql: &str,
        values: usize,
    ) -> Result<Self, sqlx::Error> {
        if let Some(info) = plans.known(sql) {
            return Ok(*info);
        }
        // The SQL is safe: it comes from the config or the handler, and payload fields are bound.
        let prepared = connection.prepare(AssertSqlSafe(sql).into_sql_str()).await?;
        let info = Self {
            placeholders: match prepared.parameters() {
                Some(Either::Left(types)) => types.len(),
                Some(Either::Right(count)) => count,
                None => values,
            },
            returns_rows: !prepared.columns().is_empty(),
            changes_rows: changes_rows(sql),
        };
        Ok(*plans.keep(sql, info))
    }
}

/// Runs the statement once for each list of values, and returns the row count of each run. An error names the
/// run that failed.
pub(super) async fn in_runs(
    open: &mut TransactionState,
    statement: &Statement,
    values: &[&[Value]],
) -> Result<Vec<u64>, EachError> {
    let plans = Arc::clone(open.plans());
    let sql = statement.sql().to_owned();
    let values: Vec<Vec<Value>> = values.iter().map(|values| values.to_vec()).collect();
    let step = open.step(move |session| {
        async move {
            let mut rows = Vec::with_capacity(values.len());
            let connection = session.sqlx();
            let ran = run_each(connection, &plans, &sql, &values, &mut rows).await;
            Ok((rows, ran))
        }
        .boxed()
    });
    match step.await {
        Ok((rows, Ok(()))) => Ok(rows),
        Ok((rows, Err(error))) => {
            Err(EachError { at: Some(rows.len()), error: open.classify_statement(&error).await })
        }
        Err(error) => Err(EachError { at: None, error: open.classify(&error) }),
    }
}

/// Runs a handler's statement and counts the rows it matched: those it returns, or those it changed.
pub(super) async fn run(
    connection: &mut SqliteConnection,
    plans: &Plans,
    sql: &str,
    values: &[Value],
) -> Result<u64, UnitError> {
    let info = StatementInfo::of(plans, connection, sql, values.len()).await?;
    info.check(values)?;
    let statement = values.iter().fold(query(AssertSqlSafe(sql)), bind_value);
    let mut rows = Vec::with_capacity(1);
    run_and_count(connection, statement, info, &mut rows).await?;
    Ok(rows.pop().unwrap_or(0))
}

/// Runs a statement once per list of values, and pushes each run's row count to `rows` until one fails.
///
/// Several runs are joined into one script, because the round trip to sqlx's SQLite thread takes longer than
/// a statement. The placeholders are plain `?`, so each run consumes the next values.
async fn run_each(
    connection: &mut SqliteConnection,
    plans: &Plans,
    sql: &str,
    values: &[Vec<Value>],
    rows: &mut Vec<u64>,
) -> Result<(), UnitError> {
    let mut rest = values;
    while let Some(first) = rest.first() {
        let info = StatementInfo::of(plans, connection, sql, first.len()).await?;
        // Take the largest power of two that fits, so that only a few distinct scripts are ever prepared.
        let (runs, after) = rest.split_at(1 << rest.len().ilog2().min(RUNS_MAX.ilog2()));
        for values in runs {
            info.check(values)?;
        }
        // The statement may end in a comment, so put the separator on its own line.
        let text = vec![sql; runs.len()].join("\n;\n");
        let statement = runs.iter().flatten().fold(query(AssertSqlSafe(text)), bind_value);
        run_and_count(connection, statement, info, rows).await?;
        rest = after;
    }
    Ok(())
}

/// Runs a script, and pushes the row count of each statement to `rows`.
async fn run_and_count(
    connection: &mut SqliteConnection,
    statement: SqliteQuery<'_>,
    info: StatementInfo,
    rows: &mut Vec<u64>,
) -> Result<(), sqlx::Error> {
    let mut results = connection.fetch_many(statement);
    let mut returned = 0;
    while let Some(result) = results.try_next().await? {
        // sqlx yields each returned row (`Right`), then a summary at the end of each statement (`Left`).
        match result {
            Either::Right(_) => returned += 1,
            Either::Left(_) if info.returns_rows => rows.push(std::mem::take(&mut returned)),
            Either::Left(done) if info.changes_rows => rows.push(done.rows_affected()),
            // For any other statement, SQLite would report the count of the previous change.
            Either::Left(_) => rows.push(0),
        }
    }
    Ok(())
}

/// Returns whether the first keyword, after any comments, can start a statement that changes rows.
fn changes_rows(sql: &str) -> bool {
    let word = code_pieces(sql, Lexicon::Sqlite).next().map_or("", SqlPiece::text);
    ["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH"].iter().any(|known| word.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_change_rows_are_recognised() {
        for sql in
            ["update t set a = 1", "-- why\n  INSERT INTO t", "/* a */ WITH x AS (SELECT 1) DELETE FROM t"]
        {
            assert!(changes_rows(sql), "{sql}");
        }
        for sql in ["SELECT 1", "PRAGMA x", "", "-- UPDATE"] {
            assert!(!changes_rows(sql), "{sql}");
        }
    }
}
