//! Merges the runs of an UPDATE by key into one statement, which saves the server a statement per row.
//!
//! ```text
//! UPDATE t SET points = points + $1[array_position($2, key)] WHERE key = ANY (the keys of $2, locked in order)
//! ```
//!
//! `check_mergeable.sql` proves for each batch that changes of different rows cannot affect each other. Changes of
//! the same row go into successive statements (waves), which keeps their order.

use std::collections::HashMap;

use consign_core::declared::{SetShape, Statement, UpdateShape};
use consign_core::ports::StoreError;
use sqlx::{AssertSqlSafe, PgConnection, raw_sql};

use super::{UNDO, cast, undo};
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::inbox::handlers::Plans;
use crate::sql::CHECK_MERGEABLE;

/// The check of the table pays off only from this many rows on.
const ROWS_MIN: usize = 40;
/// `array_position` searches linearly, so the loop is faster for more rows.
const ROWS_MAX: usize = 1000;
/// A wave costs about as much as this many operations in the loop.
const WAVE_COST: usize = 8;
/// Types whose `=` agrees with every unique index of the same collation.
const KEY_TYPES: [&str; 6] = ["smallint", "integer", "bigint", "numeric", "text", "uuid"];

/// The plan of a statement that cannot be merged.
struct InLoop;

/// Returns whether the operations ran and matched one row each. If not, the transaction is unchanged.
pub(super) async fn run_merged(
    session: &mut Session<'_>,
    plans: &Plans,
    statement: &Statement,
    types: &[String],
    texts: &[Option<String>],
) -> Result<bool, UnitError> {
    let Some(SetShape::Update(update)) = statement.shape() else { return Ok(false) };
    let mut waves = Vec::<Vec<_>>::new();
    let mut seen = HashMap::new();
    for values in texts.chunks(types.len()) {
        let wave = *seen.entry(&values[update.key_parameter]).and_modify(|wave| *wave += 1).or_insert(0);
        waves.resize(waves.len().max(wave + 1), Vec::new());
        waves[wave].push(values);
    }
    // A default may come from a sequence, and `table.name` may call a function.
    let mut words =
        update.parts.iter().flat_map(|part| part.split(|next: char| !next.is_alphabetic() && next != '_'));
    if words.any(|word| word.eq_ignore_ascii_case("DEFAULT"))
        || update.parts.iter().any(|part| part.contains('.'))
        || !KEY_TYPES.contains(&types[update.key_parameter].as_str())
        || statement.expect_rows.accepts(0)
        || !(ROWS_MIN.max((waves.len() - 1) * WAVE_COST)..=ROWS_MAX).contains(&seen.len())
        || plans.known::<InLoop>(statement.sql()).is_some()
    {
        return Ok(false);
    }
    match run(session, update, types, &waves).await {
        Ok(Some(true)) => return Ok(true),
        Ok(matched) => {
            raw_sql(UNDO).execute(session.sqlx::<PgConnection>()).await?;
            if matched.is_some() {
                return Ok(false);
            }
        }
        Err(error) => {
            if let StoreError::Data(_) = undo(session.sqlx(), error).await? {
                return Ok(false);
            }
        }
    }
    plans.keep(statement.sql(), InLoop);
    Ok(false)
}

/// Returns whether every operation matched a row, or `None` if the table fails the check. Releases its savepoint
/// only in the first case.
async fn run(
    session: &mut Session<'_>,
    update: &UpdateShape,
    types: &[String],
    waves: &[Vec<&[Option<String>]>],
) -> sqlx::Result<Option<bool>> {
    // The UPDATE would take the same lock. No trigger or constraint can be added between the check and the UPDATE.
    let lock = format!("SAVEPOINT consign_each; LOCK ONLY {} IN ROW EXCLUSIVE MODE", update.quoted_table);
    raw_sql(AssertSqlSafe(lock)).execute(session.sqlx::<PgConnection>()).await?;
    let assigned: Vec<String> = update.assigned.iter().map(|name| name.to_ascii_lowercase()).collect();
    let check =
        query(&session.own(CHECK_MERGEABLE)).set("table", &update.quoted_table).set("key", key(update));
    if check.list("assigned", &assigned).fetch_optional(session).await?.is_none() {
        return Ok(None);
    }
    let connection = session.sqlx::<PgConnection>();
    let sql = sql(update, types);
    for wave in waves {
        let column = |at: usize| wave.iter().map(|values| values[at].as_deref()).collect::<Vec<_>>();
        let all =
            (0..types.len()).fold(sqlx::query(AssertSqlSafe(sql.as_str())), |all, at| all.bind(column(at)));
        // A row may be missing, or two keys may differ as text but name the same row, such as 1.0 and 1.
        if all.execute(&mut *connection).await?.rows_affected() != wave.len() as u64 {
            return Ok(Some(false));
        }
    }
    raw_sql("RELEASE SAVEPOINT consign_each").execute(connection).await?;
    Ok(Some(true))
}

/// Returns the exact name of the key column.
pub(super) fn key(update: &UpdateShape) -> String {
    let is_quoted = update.parts[update.key_parameter].trim_end_matches([' ', '=']).ends_with('"');
    if is_quoted { update.key.clone() } else { update.key.to_ascii_lowercase() }
}

fn sql(update: &UpdateShape, types: &[String]) -> String {
    let table = &update.quoted_table;
    let key = format!("\"{}\"", key(update));
    let keys = format!("CAST(${} AS {}[])", update.key_parameter + 1, types[update.key_parameter]);
    let value = |at: usize| match types.get(at) {
        _ if at == update.key_parameter => format!(
            "ANY (ARRAY(SELECT {key} FROM {table} WHERE {key} = ANY ({keys}) ORDER BY {key} FOR NO KEY UPDATE))"
        ),
        // The subquery casts the keys only once.
        Some(name) => cast(&format!("(${})[array_position((SELECT {keys}), {key})]", at + 1), name),
        None => String::new(),
    };
    let parts = update.parts.iter().enumerate();
    parts.fold(format!("UPDATE {table} "), |sql, (at, part)| sql + part + " " + &value(at) + " ")
}
