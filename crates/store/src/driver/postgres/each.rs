//! Runs a consumer's SQL statement for a batch of messages, without a round trip for each. Each message is one
//! *operation*, with its own parameter values. [`in_one_block`] tries three ways, fastest first:
//!
//! 1. An UPDATE by key is merged into one statement, if [`update`] finds that safe.
//! 2. A DO block runs the statement in a PL/pgSQL loop, once for each operation and in order. Any statement keeps
//!    its meaning that way, with its triggers and row counts.
//! 3. If the block fails, it is undone and the operations run one by one, which shows the operation at fault.
//!
//! A DO block has no parameters and no result. So the values go in, and the row counts come out, through the
//! setting `consign.each`, which ends with the transaction.

use std::sync::Arc;

use consign_core::declared::{SetShape, Statement};
use consign_core::ports::{EachError, StoreError};
use consign_core::value::Value;
use futures_util::FutureExt;
use sqlx::{AssertSqlSafe, PgConnection, Row, raw_sql};

use super::connection::Sessions;
use super::parameters::{input_bytes, replace_placeholders};
use crate::driver::Database;
use crate::driver::failure::store_error;
use crate::driver::handlers::Plans;
use crate::driver::session::Session;
use crate::driver::transaction::TransactionState;
use crate::driver::unit::UnitError;

mod update;

/// A smaller batch is as fast one by one, because the block takes two round trips and is planned each time.
const BATCH_MIN: usize = 4;

/// The dollar quote around the block. A statement that contains it cannot be embedded.
const QUOTE: &str = "$consign$";
/// Stores the batch's values in the setting `consign.each`, where the block reads them.
const PASS_VALUES: &str = "SELECT set_config('consign.each', CAST($1 AS text), true) IS NULL";
const UNDO: &str = "ROLLBACK TO SAVEPOINT consign_each; RELEASE SAVEPOINT consign_each";

/// Cached in [`Plans`] for a statement that a block cannot run, such as one that returns rows.
struct OneByOne;

/// Runs `statement` once for each list in `values`, and returns the number of rows that each run affected.
pub(super) async fn in_one_block(
    open: &mut TransactionState,
    statement: &Statement,
    values: &[&[Value]],
) -> Result<Vec<u64>, EachError> {
    let sql = statement.sql();
    let parameter_count = statement.parameters().len();
    let is_suitable = values.len() >= BATCH_MIN
        && parameter_count > 0
        && values.iter().all(|values| values.len() == parameter_count)
        && !sql.contains(QUOTE)
        && open.plans().known::<OneByOne>(sql).is_none();

    if is_suitable && let Database::Postgres(database) = open.database() {
        let pools = Arc::clone(&database.pools);
        let owned_statement = statement.clone();
        let flat_values = values.concat();
        let plans = Arc::clone(open.plans());
        let is_first_use = open.record_statement(sql);
        let step = open.step(move |session| {
            async move {
                if is_first_use {
                    session.refresh_parameter_types(owned_statement.sql()).await?;
                }
                run_block(session, pools.server(), &plans, &owned_statement, &flat_values).await
            }
            .boxed()
        });

        match step.await.map_err(|error| EachError { at: None, error: open.classify(&error) })? {
            Ok(rows) => return Ok(rows),
            Err(StoreError::Schema(reason)) => {
                tracing::debug!(%reason, "the server rejected a batched statement; running its operations one by one");
                open.plans().keep(sql, OneByOne);
            }
            // The values of this batch caused the error, so the next batch may use a block again.
            Err(_) => {}
        }
    }

    let mut rows = vec![0; values.len()];
    open.one_by_one(statement, values, 0..values.len(), &mut rows).await?;
    Ok(rows)
}

/// Runs the batch as a merged UPDATE or as a block. `values` has the values of all operations in order.
///
/// The inner error means that the batch was rejected and the transaction is unchanged, so the caller can
/// still run the operations one by one. The outer error fails the transaction.
async fn run_block(
    session: &mut Session<'_>,
    sessions: &Sessions,
    plans: &Plans,
    statement: &Statement,
    values: &[Value],
) -> Result<Result<Vec<u64>, StoreError>, UnitError> {
    let types = &sessions.signatures.of(session.sqlx(), statement.sql(), &[]).await?.types;
    let text = |(value, name): (&Value, &String)| {
        input_bytes(&value.into(), name).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };
    let text_values: Vec<Option<String>> = values.iter().zip(types.iter().cycle()).map(text).collect();
    if types.len() != statement.parameters().len()
        || text_values.iter().flatten().any(|text| text.contains('\0'))
    {
        return Ok(Err(StoreError::Data("the values cannot be passed as text".into())));
    }

    let persistent = !sessions.options.pooled;
    // Without prepared statements, planning the check of the table would cost more than merging saves.
    if persistent && update::run_merged(session, plans, statement, types, &text_values).await? {
        return Ok(Ok(vec![1; text_values.len() / types.len()]));
    }

    let connection = session.sqlx::<PgConnection>();
    sqlx::query(PASS_VALUES).bind(text_values).persistent(persistent).execute(&mut *connection).await?;
    match raw_sql(AssertSqlSafe(script(statement, types))).fetch_one(&mut *connection).await {
        Ok(row) => Ok(Ok(row.try_get::<Vec<i64>, _>(0)?.into_iter().map(i64::cast_unsigned).collect())),
        Err(error) => Ok(Err(undo(connection, error).await?)),
    }
}

/// Returns to the savepoint if `error` may concern a single operation, or the form of the batch. Otherwise fails.
async fn undo(connection: &mut PgConnection, error: sqlx::Error) -> Result<StoreError, UnitError> {
    let rejected @ (StoreError::Data(_) | StoreError::Schema(_)) = store_error(&error) else {
        return Err(error.into());
    };
    raw_sql(UNDO).execute(connection).await?;
    Ok(rejected)
}

/// Converts the expression `text` to the type `name`.
fn cast(text: &str, name: &str) -> String {
    if name == "bytea" { format!("convert_to({text}, 'UTF8')") } else { format!("CAST({text} AS {name})") }
}

/// Builds the script that sets a savepoint, runs the loop, and selects the row count of each operation.
///
/// `consign_values` holds the values of all operations in one array, and `consign_at` is the offset of the
/// current operation in it. Parameters and array elements both count from 1.
fn script(statement: &Statement, types: &[String]) -> String {
    let value = |number: usize| cast(&format!("consign_values[consign_at + {number}]"), &types[number - 1]);
    let sql = replace_placeholders(statement.sql(), value);
    let parameter_count = types.len();

    // Concurrent batches lock their rows in key order, because the server needs a second to detect a deadlock.
    let lock = match statement.shape() {
        Some(SetShape::Update(update)) => {
            let key = format!("\"{}\"", update::key_column(update));
            format!(
                "PERFORM FROM {} WHERE {key} = ANY (ARRAY(SELECT {} FROM generate_series(0, consign_last, {parameter_count}) \
                 AS consign_at)) ORDER BY {key} FOR NO KEY UPDATE;",
                update.quoted_table,
                value(update.key_parameter + 1)
            )
        }
        Some(SetShape::Insert(_)) | None => String::new(),
    };

    format!(
        "SAVEPOINT consign_each;
DO {QUOTE}
#variable_conflict use_column
DECLARE
    consign_values text[] := current_setting('consign.each');
    consign_last integer := cardinality(consign_values) - 1;
    consign_counts bigint[];
    consign_count bigint;
BEGIN
    {lock}
    FOR consign_at IN 0..consign_last BY {parameter_count} LOOP
        {sql}
        ;
        GET DIAGNOSTICS consign_count = ROW_COUNT;
        consign_counts := array_append(consign_counts, consign_count);
    END LOOP;
    PERFORM set_config('consign.each', CAST(consign_counts AS text), true);
END
{QUOTE};
RELEASE SAVEPOINT consign_each;
SELECT CAST(current_setting('consign.each') AS bigint[])"
    )
}
