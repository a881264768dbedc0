//! Runs a handler's `UPDATE … WHERE key = …` for a whole batch as one statement, instead of once per message.
//!
//! Each parameter becomes an array with one element per *operation*, that is, per run of the original
//! statement. A row finds its own values at the position of its key in the array of keys:
//!
//! ```text
//! original: UPDATE t SET points = points + $1 WHERE key = $2
//! merged:   UPDATE t SET points = points + $1[array_position($2, key)] WHERE key = ANY ($2)
//! ```
//!
//! One UPDATE changes a row only once. So the batch is split into *waves*: the first wave has the first
//! operation on each key, the second wave has the second, and so on. Each wave is one merged statement.
//!
//! Merging is safe only if changes of different rows cannot affect each other, for example through a trigger.
//! `check_mergeable.sql` verifies that for each batch. If a batch is not merged, the parent module runs it in
//! a PL/pgSQL loop.

use std::collections::HashMap;

use consign_core::declared::{SetShape, Statement, UpdateShape};
use consign_core::ports::StoreError;
use sqlx::{AssertSqlSafe, PgConnection, raw_sql};

use super::{UNDO, cast, undo};
use crate::driver::handlers::Plans;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::sql::CHECK_MERGEABLE;

/// With fewer rows, checking the table costs more time than merging saves.
const ROWS_MIN: usize = 40;
/// With more rows, the loop is faster, because `array_position` searches linearly.
const ROWS_MAX: usize = 1000;
/// A wave costs about as much as this many operations in the loop.
const WAVE_COST: usize = 8;
/// Types whose `=` agrees with every unique index of the same collation.
const KEY_TYPES: [&str; 6] = ["smallint", "integer", "bigint", "numeric", "text", "uuid"];

/// Cached in [`Plans`] for a statement that cannot be merged.
struct NotMergeable;

/// Operations on distinct keys. Each has its parameter values as text, with `None` for NULL.
type Wave<'a> = Vec<&'a [Option<String>]>;

/// The result of running the merged statements.
#[derive(PartialEq, Eq)]
enum Merge {
    /// Every operation matched one row.
    Applied,
    /// A wave did not match one row per operation.
    WrongRowCount,
    /// The table failed `check_mergeable.sql`, so no UPDATE ran.
    UnsafeTable,
}

/// Tries to run the batch merged. Returns true if it ran and each operation matched one row. Otherwise the
/// transaction is unchanged.
///
/// `types` has the SQL type of each parameter, and `text_values` has the values of all operations in order.
pub(super) async fn run_merged(
    session: &mut Session<'_>,
    plans: &Plans,
    statement: &Statement,
    types: &[String],
    text_values: &[Option<String>],
) -> Result<bool, UnitError> {
    let Some(SetShape::Update(update)) = statement.shape() else { return Ok(false) };
    let waves = group_into_waves(text_values.chunks(types.len()), update.key_parameter);
    if may_have_side_effects(update)
        || !KEY_TYPES.contains(&types[update.key_parameter].as_str())
        // If an operation may match no row, the total row count does not show which operations matched.
        || statement.expect_rows.accepts(0)
        || !is_faster_than_loop(&waves)
        || plans.known::<NotMergeable>(statement.sql()).is_some()
    {
        return Ok(false);
    }

    match run_waves(session, update, types, &waves).await {
        Ok(Merge::Applied) => return Ok(true),
        Ok(failure @ (Merge::WrongRowCount | Merge::UnsafeTable)) => {
            raw_sql(UNDO).execute(session.sqlx::<PgConnection>()).await?;
            if failure == Merge::WrongRowCount {
                return Ok(false);
            }
        }
        Err(error) => {
            if let StoreError::Data(_) = undo(session.sqlx(), error).await? {
                return Ok(false);
            }
        }
    }

    // The cause is the table or the statement, not this batch's values, so later batches need not try.
    plans.keep(statement.sql(), NotMergeable);
    Ok(false)
}

/// Puts the Nth operation on each key into wave N.
fn group_into_waves<'a>(
    operations: impl Iterator<Item = &'a [Option<String>]>,
    key_parameter: usize,
) -> Vec<Wave<'a>> {
    let mut waves = Vec::<Wave<'a>>::new();
    let mut last_wave_of_key = HashMap::new();
    for values in operations {
        let wave = *last_wave_of_key.entry(&values[key_parameter]).and_modify(|wave| *wave += 1).or_insert(0);
        waves.resize(waves.len().max(wave + 1), Vec::new());
        waves[wave].push(values);
    }
    waves
}

/// Returns whether the statement uses `DEFAULT`, which may come from a sequence, or has a dot, because
/// `table.name` may call a function.
fn may_have_side_effects(update: &UpdateShape) -> bool {
    let mut words =
        update.parts.iter().flat_map(|part| part.split(|next: char| !next.is_alphabetic() && next != '_'));
    words.any(|word| word.eq_ignore_ascii_case("DEFAULT"))
        || update.parts.iter().any(|part| part.contains('.'))
}

fn is_faster_than_loop(waves: &[Wave<'_>]) -> bool {
    let Some((first, later)) = waves.split_first() else { return false };
    // The first wave has one operation for each distinct key.
    let rows = first.len();
    (ROWS_MIN..=ROWS_MAX).contains(&rows) && rows >= later.len() * WAVE_COST
}

/// Sets a savepoint, checks the table and runs each wave. Unless the result is [`Merge::Applied`], the caller
/// must roll back to the savepoint.
async fn run_waves(
    session: &mut Session<'_>,
    update: &UpdateShape,
    types: &[String],
    waves: &[Wave<'_>],
) -> sqlx::Result<Merge> {
    // Take the UPDATE's table lock early, so that no trigger or constraint can be added after the check.
    let lock = format!("SAVEPOINT consign_each; LOCK ONLY {} IN ROW EXCLUSIVE MODE", update.quoted_table);
    raw_sql(AssertSqlSafe(lock)).execute(session.sqlx::<PgConnection>()).await?;

    let assigned: Vec<String> = update.assigned.iter().map(|name| name.to_ascii_lowercase()).collect();
    let check = query(&session.own(CHECK_MERGEABLE))
        .set("table", &update.quoted_table)
        .set("key", key_column(update));
    if check.list("assigned", &assigned).fetch_optional(session).await?.is_none() {
        return Ok(Merge::UnsafeTable);
    }

    let connection = session.sqlx::<PgConnection>();
    let sql = merged_sql(update, types);
    for wave in waves {
        let array = |index: usize| wave.iter().map(|values| values[index].as_deref()).collect::<Vec<_>>();
        let mut merged = sqlx::query(AssertSqlSafe(sql.as_str()));
        for index in 0..types.len() {
            merged = merged.bind(array(index));
        }
        // A row may be missing, or two keys may differ as text but name the same row, such as 1.0 and 1.
        if merged.execute(&mut *connection).await?.rows_affected() != wave.len() as u64 {
            return Ok(Merge::WrongRowCount);
        }
    }

    raw_sql("RELEASE SAVEPOINT consign_each").execute(connection).await?;
    Ok(Merge::Applied)
}

/// Returns the key column's name as the catalog has it: PostgreSQL folds an unquoted name to lower case.
pub(super) fn key_column(update: &UpdateShape) -> String {
    let is_quoted = update.parts[update.key_parameter].trim_end_matches([' ', '=']).ends_with('"');
    if is_quoted { update.key.clone() } else { update.key.to_ascii_lowercase() }
}

/// Builds the merged statement. `update.parts` is the original text, split at its placeholders.
fn merged_sql(update: &UpdateShape, types: &[String]) -> String {
    let table = &update.quoted_table;
    let key = format!("\"{}\"", key_column(update));
    let keys = format!("CAST(${} AS {}[])", update.key_parameter + 1, types[update.key_parameter]);
    let replacement = |index: usize| match types.get(index) {
        // Lock the rows in key order, so that concurrent batches do not deadlock.
        _ if index == update.key_parameter => format!(
            "ANY (ARRAY(SELECT {key} FROM {table} WHERE {key} = ANY ({keys}) ORDER BY {key} FOR NO KEY UPDATE))"
        ),
        // The subquery casts the keys only once.
        Some(name) => cast(&format!("(${})[array_position((SELECT {keys}), {key})]", index + 1), name),
        // The last part is not followed by a placeholder.
        None => String::new(),
    };
    let parts = update.parts.iter().enumerate();
    parts.fold(format!("UPDATE {table} "), |sql, (index, part)| sql + part + " " + &replacement(index) + " ")
}
