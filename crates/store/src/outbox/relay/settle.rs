//! Settles claimed rows: records the result of each publish under its lease token, many rows per statement.
//!
//! An [`Order`] is the change that one settlement asks for. Orders with the same token and change share one
//! UPDATE, and so do small groups that differ only in their delay, or that become SENT. There are two paths:
//!
//! - The fast path runs the UPDATEs at once, and only checks their row counts.
//! - The slow path locks and inspects each row first. It runs if the fast path failed, or if the batch is a
//!   *repeat* of a settle whose result is unknown. It reports a row as *fenced* if the relay has lost its
//!   lease.
//!
//! In exclusive mode, a batch may have [`Unclaimed`] rows, which are still NEW and have no lease token. Both paths
//! first claim those rows, except that the fast path usually marks the published ones SENT directly.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use consign_core::ports::StoreError;
use consign_core::settle::Settled;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::database::{Database, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::effect::follow_up::Detail;
use crate::outbox::effect::results::Endings;
use crate::outbox::exclusive::unclaimed::Unclaimed;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::rejected_rows::{NO_ROW, caused_by_rows, check_count, is_rejection};
use crate::outbox::relay::settling::{
    BatchSelection, Change, Groups, Order, Postponement, groups, take_postponements,
    take_sent_of_small_claims,
};
use crate::statement::lists;

/// Settles a batch. If the database rejects a single settlement with a provider's response, retries with less
/// of the response. The relay engine splits a rejected batch down to such a settlement.
pub(crate) fn settle<'a>(
    database: &'a Database,
    prepared: Arc<Prepared>,
    batch: &'a BatchSelection<'_>,
    unclaimed: Option<Arc<Unclaimed>>,
) -> BoxFuture<'a, Result<Vec<Settled>, StoreError>> {
    Box::pin(async move {
        let attempt = |detail| settle_with(database, Arc::clone(&prepared), batch, unclaimed.clone(), detail);
        let error = match attempt(Detail::Full).await {
            Err(error) if is_rejection(&error) => error,
            result => return result,
        };

        // A settlement's `ending` is the response of an HTTP provider.
        if let [only] = &batch.settlements[..]
            && only.ending().is_some()
        {
            for detail in Detail::REDUCED {
                match attempt(detail).await {
                    Ok(results) => {
                        let event_id = only.id().as_str();
                        let omitted = detail.describe_omitted();
                        tracing::warn!(
                            event_id, omitted, %error,
                            "the database rejected the provider's full response, so only part of it was recorded"
                        );
                        return Ok(results);
                    }
                    Err(other) if !is_rejection(&other) => return Err(other),
                    Err(_) => {}
                }
            }
        }
        Err(error)
    })
}

/// Settles a batch in one transaction. The fast path assumes that every row still has its lease token. If one
/// does not, the transaction is rolled back and the slow path locks and checks each row.
async fn settle_with(
    database: &Database,
    prepared: Arc<Prepared>,
    batch: &BatchSelection<'_>,
    unclaimed: Option<Arc<Unclaimed>>,
    detail: Detail,
) -> Result<Vec<Settled>, StoreError> {
    if batch.settlements.is_empty() {
        return Ok(Vec::new());
    }

    let orders = Arc::new(batch.orders());
    let call_results = Endings::of(batch, detail);
    let repeat = batch.repeat;

    if !repeat {
        let prepared = Arc::clone(&prepared);
        let orders = Arc::clone(&orders);
        let call_results = Endings::of(batch, detail);
        let unclaimed = unclaimed.clone();
        let fast_result = database
            .transact(Purpose::Settle, move |session| {
                async move {
                    let claimed = match unclaimed {
                        Some(unclaimed) => unclaimed.settle(session, &orders).await?,
                        None => orders.iter().collect(),
                    };
                    update_groups(session, &prepared, groups(claimed), false).await?;
                    finish(session, &prepared, &orders, &call_results, vec![Settled::Applied; orders.len()])
                        .await
                }
                .boxed()
            })
            .await;
        // Only the slow path can find out whether a schema error is caused by a row.
        if !matches!(fast_result, Err(StoreError::Mismatch(_) | StoreError::Schema(_))) {
            return fast_result;
        }
    }

    database
        .transact(Purpose::Settle, move |session| {
            async move {
                if let Some(unclaimed) = unclaimed {
                    lock_rows(session, &prepared, orders.iter().map(|order| order.id.as_str()).collect())
                        .await?;
                    // Only the leader may claim. Rows that stay unclaimed lack the lease token, and are not
                    // updated below.
                    if unclaimed.is_leader(session).await? {
                        unclaimed
                            .claim(session, &orders.iter().enumerate().collect::<Vec<_>>(), true)
                            .await?;
                    }
                }
                let results = settle_row_by_row(session, &prepared, &orders, repeat).await?;
                finish(session, &prepared, &orders, &call_results, results).await
            }
            .boxed()
        })
        .await
}

/// Checks the updated rows, and records the results of HTTP calls.
async fn finish(
    session: &mut Session<'_>,
    prepared: &Prepared,
    orders: &[Order],
    call_results: &Endings,
    results: Vec<Settled>,
) -> Result<Vec<Settled>, UnitError> {
    read_back(session, prepared, orders, &results).await?;
    call_results.record_responses(session, prepared, &results).await?;
    failpoint::pass("settle.after_update_before_commit");
    Ok(results)
}

/// Fails if a row that was marked SENT or DEAD is still pending, as when a trigger restores its status. The check
/// costs a query, so `settle_read_back` selects only some batches for it.
async fn read_back(
    session: &mut Session<'_>,
    prepared: &Prepared,
    orders: &[Order],
    results: &[Settled],
) -> Result<(), UnitError> {
    let is_final = |(order, result): &(&Order, &Settled)| {
        **result == Settled::Applied && matches!(order.change, Change::Sent | Change::Dead { .. })
    };
    let finished = || orders.iter().zip(results).filter(is_final).map(|(order, _)| order.id.as_str());
    // Without a unique key, a pending row may be another event with the same id.
    if prepared.repeated_ids.is_some()
        || finished().next().is_none()
        || !prepared.settle_read_back.is_due_for(orders.len())
    {
        return Ok(());
    }
    let rows = inspect_own_rows(session, prepared, finished().collect()).await?;
    match rows.values().find(|row| matches!(row.status.as_str(), "NEW" | "SENDING")) {
        Some(row) => {
            Err(prepared.settle_read_back.record_reverted_write("recording the publish result", &row.status))
        }
        None => Ok(()),
    }
}

/// Runs the updates of all groups. The slow path sets `probe`: each update then first runs without rows. If that
/// works and the real update fails, a row is the cause, and not the schema.
async fn update_groups(
    session: &mut Session<'_>,
    prepared: &Prepared,
    mut groups: Groups<'_>,
    probe: bool,
) -> Result<(), UnitError> {
    // These rows were not tried, so the attempt log omits them.
    for postponement in take_postponements(&mut groups) {
        for rows in lists(&postponement.rows) {
            let probe = probe.then(|| build_postponement(prepared, &postponement, &[(NO_ROW, 0)]));
            run_update(session, probe, build_postponement(prepared, &postponement, rows), rows.len()).await?;
        }
    }

    if let Some(text) = &prepared.settle_sent_mixed {
        let sent = take_sent_of_small_claims(&mut groups);
        for (token, ids) in &sent {
            prepared.log.log_settled(session, token, &Change::Sent, ids).await?;
        }
        let mut rows: Vec<_> =
            sent.iter().flat_map(|(token, ids)| ids.iter().map(|id| (*id, *token))).collect();
        rows.sort_unstable();
        for rows in lists(&rows) {
            let probe = probe.then(|| build_mixed_update(prepared, text, &[(NO_ROW, rows[0].1)]));
            run_update(session, probe, build_mixed_update(prepared, text, rows), rows.len()).await?;
        }
    }

    for ((token, change), ids) in groups {
        let ids = ids.into_iter().collect::<Vec<_>>();
        prepared.log.log_settled(session, token, change, &ids).await?;
        let probe = probe.then(|| build_update(prepared, token, change, &[NO_ROW]));
        run_update(session, probe, build_update(prepared, token, change, &ids), ids.len()).await?;
    }
    Ok(())
}

/// Runs `update`, which must change exactly `rows` rows.
async fn run_update(
    session: &mut Session<'_>,
    probe: Option<Query>,
    update: Query,
    rows: usize,
) -> Result<(), UnitError> {
    let changed = match probe {
        Some(probe) => {
            probe.execute(session).await?;
            update.execute(session).await.map_err(|error| caused_by_rows(error.into()))?
        }
        None => update.execute(session).await?,
    };
    check_count("recording publish results", changed, rows)
}

/// Builds the UPDATE for these `rows` of a postponement.
fn build_postponement(prepared: &Prepared, postponement: &Postponement<'_>, rows: &[(&str, i64)]) -> Query {
    query(&prepared.settle_postpone)
        .list("ids", prepared.ids.bind_all(rows.iter().map(|(id, _)| *id)))
        .list("delays", rows.iter().map(|(_, delay)| *delay))
        .set("error", prepared.last_error(postponement.why))
        .set("token", postponement.token)
}

/// Builds the UPDATE that marks `rows` as SENT, each of which is an id with its lease token.
fn build_mixed_update(prepared: &Prepared, text: &Sql, rows: &[(&str, &str)]) -> Query {
    let update = prepared.log.attempt_query(text);
    update
        .list("ids", prepared.ids.bind_all(rows.iter().map(|(id, _)| *id)))
        .list("tokens", rows.iter().map(|(_, token)| *token))
}

/// Builds the UPDATE that applies `change` to the rows with these ids and this lease token.
fn build_update(prepared: &Prepared, token: &str, change: &Change, ids: &[&str]) -> Query {
    let failed = |text, why| query(text).set("error", prepared.last_error(why));
    let update = match change {
        Change::Sent => prepared.log.attempt_query(&prepared.settle_sent),
        Change::Retry { delay_micros, why } => failed(&prepared.settle_retry, why).set("delay", delay_micros),
        Change::Release { delay_micros, why, .. } => {
            failed(&prepared.settle_release, why).set("delay", delay_micros)
        }
        Change::Dead { reason, unblocks: false } => failed(&prepared.settle_dead, reason),
        Change::Dead { reason, unblocks: true } => failed(&prepared.settle_dead_unblocking, reason),
    };
    update.list("ids", prepared.ids.bind_all(ids.iter().copied())).set("token", token)
}

/// The current state of a row that this transaction has locked.
pub(in crate::outbox) struct LockedRow {
    /// The standard status, or the raw value if it is unknown.
    pub(in crate::outbox) status: String,
    pub(super) token: Option<Vec<u8>>,
    /// The column `last_outcome`, if the table has it.
    outcome: Option<Vec<u8>>,
}

/// The slow path: locks the rows, updates those that still have their lease token, and returns the result of
/// each order.
async fn settle_row_by_row(
    session: &mut Session<'_>,
    prepared: &Prepared,
    orders: &[Order],
    repeat: bool,
) -> Result<Vec<Settled>, UnitError> {
    let mut locked =
        lock_rows(session, prepared, orders.iter().map(|order| order.id.as_str()).collect()).await?;

    let mut results = Vec::with_capacity(orders.len());
    let mut owned = Vec::new();
    let mut settled: HashSet<&str> = HashSet::new();
    for order in orders {
        let result = match locked.get(&order.id) {
            Some(row) if row.status == "SENDING" && row.token.as_deref() == Some(order.token.as_bytes()) => {
                owned.push(order);
                Settled::Applied
            }
            Some(row) if repeat && is_in_target_state(row, order, prepared) => Settled::AlreadyApplied,
            // If sent rows are deleted, the first try must have deleted this one: only a settle with the
            // lease token can delete a SENDING row.
            None if repeat && is_deleted(order, prepared) && !settled.contains(order.id.as_str()) => {
                Settled::AlreadyApplied
            }
            found => {
                record_fenced(session, prepared, order, found).await?;
                Settled::Fenced
            }
        };
        if result == Settled::Applied {
            // A second settlement for the same row must find it already settled.
            locked.remove(&order.id);
            settled.insert(&order.id);
        }
        results.push(result);
    }

    update_groups(session, prepared, groups(owned), true).await?;
    Ok(results)
}

/// Locks the rows with these ids, and returns their state.
async fn lock_rows(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: BTreeSet<&str>,
) -> Result<HashMap<String, LockedRow>, UnitError> {
    select_rows(session, prepared, &prepared.settle_inspect, ids).await
}

/// Returns the state of rows that this transaction has written, and so has locked already.
pub(in crate::outbox) async fn inspect_own_rows(
    session: &mut Session<'_>,
    prepared: &Prepared,
    ids: BTreeSet<&str>,
) -> Result<HashMap<String, LockedRow>, UnitError> {
    select_rows(session, prepared, &prepared.inspect_own_rows, ids).await
}

async fn select_rows(
    session: &mut Session<'_>,
    prepared: &Prepared,
    select: &Sql,
    ids: BTreeSet<&str>,
) -> Result<HashMap<String, LockedRow>, UnitError> {
    let mut locked = HashMap::with_capacity(ids.len());
    let select = query(select).list("ids", prepared.ids.bind_all(ids));
    for row in select.fetch_all(session).await? {
        let outcome = if prepared.shape.has("last_outcome") { row.get("last_outcome")? } else { None };
        let found = LockedRow {
            status: prepared.statuses.read(row.get("status")?),
            token: row.get("lease_token")?,
            outcome,
        };
        let id = prepared.ids.read(&row, "event_id")?;
        // Without a unique key, a finished row may have the id of the claimed one.
        if found.token.is_some() || !locked.contains_key(&id) {
            locked.insert(id, found);
        }
    }
    Ok(locked)
}

/// Returns whether the row is already in the target state, so that an earlier try may have settled it.
fn is_in_target_state(row: &LockedRow, order: &Order, prepared: &Prepared) -> bool {
    let outcome = !prepared.shape.has("last_outcome")
        || row.outcome.as_deref() == Some(order.destined.outcome.as_bytes());
    let has_no_lease = row.token.is_none() || matches!(order.change, Change::Dead { unblocks: true, .. });
    has_no_lease && row.status == order.destined.status && outcome
}

/// Returns whether an earlier try would have deleted the row.
fn is_deleted(order: &Order, prepared: &Prepared) -> bool {
    prepared.deletes_sent && order.change == Change::Sent
}

/// Logs a settlement that came too late, and adds it to the attempt log.
async fn record_fenced(
    session: &mut Session<'_>,
    prepared: &Prepared,
    order: &Order,
    found: Option<&LockedRow>,
) -> Result<(), UnitError> {
    let wanted = order.destined.status;
    let detail = match found {
        Some(row) => {
            let status = &row.status;
            let held =
                if row.token.is_some() { "under another lease token" } else { "without a lease token" };
            format!("the update to {wanted} came too late: the row is {status} {held}")
        }
        None => format!(
            "the update to {wanted} came too late: the row was deleted or already updated in the same batch"
        ),
    };
    tracing::warn!(
        event_id = %order.id, wanted,
        "the result of a publish was not recorded, because this relay no longer holds the event's lease \
         (fenced)"
    );
    prepared.log.log_fenced(session, order, &detail).await
}
