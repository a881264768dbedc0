//! Chooses and leases the messages of a claim.
//!
//! A message is *held back* while another source leases an earlier message of its aggregate. That source may have
//! crashed, and its message is then delivered again when the lease expires. The source's own leases hold back nothing,
//! because it hands out its messages in order. Neither does a message that waits for a retry.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use sqlx::Row;
use sqlx::sqlite::SqliteConnection;

use super::{milliseconds, statement};
use crate::envelope::AGGREGATE_ID;

/// A claim reads past at most so many held-back messages, so that its cost does not grow with the backlog.
const HELD_BACK_MAX: usize = 1000;
/// The rows of each further read, once a claim has met a message that it cannot take.
const PAGE_ROWS: u32 = 256;

#[derive(Debug)]
pub(super) struct ClaimRequest {
    pub queue: String,
    pub limit: u32,
    /// The claim stops once the claimed bodies total this many bytes.
    pub bytes_max: i64,
    /// The duration of the lease.
    pub length: Duration,
    /// The prefix of all lease tokens that the source regards as its own.
    pub holder: String,
    pub token: Arc<str>,
}

/// A message that a claim returned.
#[derive(Debug)]
pub(super) struct LeasedMessage {
    pub id: i64,
    pub message_id: String,
    pub message_type: String,
    pub headers: String,
    pub delivery_count: u32,
    pub body: Vec<u8>,
}

/// Returns whether a claim would find a message. It needs no write lock, so a consumer that waits never takes that.
pub(super) async fn has_claimable(
    connection: &mut SqliteConnection,
    request: &ClaimRequest,
) -> Result<bool, sqlx::Error> {
    Ok(!choose(connection, request, 1).await?.is_empty())
}

/// Leases messages in the caller's transaction, and returns them oldest first.
pub(super) async fn claim(
    connection: &mut SqliteConnection,
    request: &ClaimRequest,
) -> Result<Vec<LeasedMessage>, sqlx::Error> {
    let ids = choose(connection, request, request.limit).await?;
    let rows = sqlx::query(statement::CLAIM)
        .bind(serde_json::to_string(&ids).expect("numbers always serialize to JSON"))
        .bind(&*request.token)
        .bind(milliseconds(request.length))
        .fetch_all(connection)
        .await?;

    let mut leased = rows
        .iter()
        .map(|row| {
            Ok(LeasedMessage {
                id: row.try_get(0)?,
                message_id: row.try_get(1)?,
                message_type: row.try_get(2)?,
                headers: row.try_get(3)?,
                delivery_count: u32::try_from(row.try_get::<i64, _>(4)?).unwrap_or(u32::MAX),
                body: row.try_get(5)?,
            })
        })
        .collect::<Result<Vec<_>, sqlx::Error>>()?;
    // RETURNING does not guarantee an order.
    leased.sort_by_key(|leased| leased.id);
    Ok(leased)
}

/// Returns the ids of up to `limit` messages that are due, and neither leased nor held back.
async fn choose(
    connection: &mut SqliteConnection,
    request: &ClaimRequest,
    limit: u32,
) -> Result<Vec<i64>, sqlx::Error> {
    let mut chosen = Vec::new();
    let mut chosen_bytes = 0;
    let mut leased_aggregates = HashSet::new();
    let mut held_back = 0;
    let mut last_id = i64::MIN;
    let mut page_rows = limit;
    loop {
        let page: Vec<(i64, bool, i64, String)> = sqlx::query_as(statement::CANDIDATES)
            .bind(&request.queue)
            .bind(&request.holder)
            .bind(last_id)
            .bind(page_rows)
            .fetch_all(&mut *connection)
            .await?;
        let is_last_page = page.len() < page_rows as usize;

        for (id, is_leased, bytes, headers) in page {
            if chosen.len() >= limit as usize || chosen_bytes >= request.bytes_max {
                break;
            }
            last_id = id;
            if is_leased {
                leased_aggregates.extend(aggregate_id(&headers));
            } else if is_among(&leased_aggregates, &headers) {
                held_back += 1;
            } else {
                chosen.push(id);
                chosen_bytes += bytes;
            }
        }

        let is_full = chosen.len() >= limit as usize || chosen_bytes >= request.bytes_max;
        if is_full || is_last_page || held_back >= HELD_BACK_MAX {
            return Ok(chosen);
        }
        page_rows = PAGE_ROWS;
    }
}

/// Returns whether a message belongs to one of `aggregates`. A queue's only consumer has none, and parses no headers.
fn is_among(aggregates: &HashSet<String>, headers: &str) -> bool {
    !aggregates.is_empty() && aggregate_id(headers).is_some_and(|id| aggregates.contains(&id))
}

fn aggregate_id(headers: &str) -> Option<String> {
    let headers: Vec<(String, String)> = serde_json::from_str(headers).ok()?;
    headers.into_iter().find(|(name, id)| name == AGGREGATE_ID && !id.is_empty()).map(|(_, id)| id)
}
