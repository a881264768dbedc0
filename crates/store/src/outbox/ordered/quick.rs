//! The *quick claim*: an ordered claim in one statement, for the light load under which most outboxes run.
//!
//! It takes exactly the rows that `claim.rs` would, or else *declines* and changes nothing. `ordered_quick.sql` has the
//! conditions. Every failure, chain, schedule and backlog is thus left to `claim.rs`, which runs next.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use consign_core::chain_plan::WOKEN_DELAY;
use consign_core::lanes::{Lane, Quotas, UncheckedRows};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, Followers, StoreError};
use futures_util::FutureExt;

use super::claim::OrderedClaim;
use crate::driver::database::Purpose;
use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, query};
use crate::flag::Flag;
use crate::outbox::relay::claim::{RowHistory, decode_row};
use crate::outbox::{IDLE, OutboxState};
use crate::sql::ORDERED_QUICK;
use crate::table::numbers::{count, micros};

/// The most due rows of a quick claim. Each costs its own lookups, which `claim.rs` makes once for an aggregate.
pub(super) const QUICK_ROWS_MAX: usize = 64;
/// After the database has rejected the statement, `claim.rs` runs alone for this long, and finds the cause.
const PAUSE_AFTER_ERROR: Duration = Duration::from_mins(1);
/// For how long sweeps rely on a claim that has found no SENDING row. A sleeping relay claims again before that.
const NO_CLAIMS_VALID_FOR: Duration = Duration::from_secs(4);

/// The statement of one table, and whether it is worth running.
#[derive(Debug, Default)]
pub(super) struct QuickClaims {
    /// One for each combination of the flags that change between claims.
    variants: [OnceLock<Sql>; 8],
    /// Whether the last claim had rows that a quick claim declines.
    is_outgrown: AtomicBool,
    failed_at: Mutex<Option<Instant>>,
}

impl QuickClaims {
    pub(super) fn set_is_outgrown(&self, is_outgrown: bool) {
        self.is_outgrown.store(is_outgrown, Ordering::Relaxed);
    }

    fn is_promising(&self) -> bool {
        let failed_at = self.failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        !self.is_outgrown.load(Ordering::Relaxed)
            && failed_at.is_none_or(|at| at.elapsed() >= PAUSE_AFTER_ERROR)
    }
}

/// A quick claim that is ready to run.
pub(super) struct QuickClaim<'c> {
    claim: &'c OrderedClaim,
    claims: &'c QuickClaims,
    outbox: &'c OutboxState,
    request: &'c ClaimRequest,
    statement: Query,
    /// Whether the statement also looks up the records of HTTP calls.
    reads_records: bool,
    /// Whether the relay is woken for every commit that the statement cannot see, and needs no other claim.
    may_sleep: bool,
}

impl<'c> QuickClaim<'c> {
    /// Returns `None` if the table or the request rules a quick claim out, or if it would probably decline.
    pub(super) fn new(
        claim: &'c OrderedClaim,
        outbox: &'c OutboxState,
        request: &'c ClaimRequest,
    ) -> Option<Self> {
        let OrderedClaim { prepared, statements, partitions, .. } = claim;
        let claims = statements.quick.as_ref().filter(|claims| claims.is_promising())?;
        let quotas = request.quotas.as_deref();
        if claim.leader_token.is_some() || claim.has_large_rows || quotas.is_some_and(Quotas::is_filtered) {
            return None;
        }
        let UncheckedRows { rows, only } =
            quotas.map_or(UncheckedRows { rows: usize::MAX, only: None }, Quotas::unchecked);
        let rows = rows.min(request.limit as usize).min(QUICK_ROWS_MAX);
        let payload_bytes_max = prepared.payload_bytes_max.min(request.bytes_max.checked_div(rows)? as u64);

        let reads_records = outbox.record_lookups.can_join_claim(prepared);
        let flags = [
            (Flag::SHARED, partitions.is_some()),
            (Flag::WITH_RECORDS, reads_records),
            (Flag::LISTED_LANES, only.is_some()),
        ];
        let variant = flags.iter().fold(0, |number, (_, is_set)| 2 * number + usize::from(*is_set));
        let text = claims.variants[variant].get_or_init(|| {
            let fixed = [(Flag::WITHOUT_LEADER, prepared.leader_lease.is_some())];
            statements.render(prepared, ORDERED_QUICK, &[&flags[..], &fixed].concat())
        });

        // SQL has no empty list, and no row has this lane.
        let lanes = only.into_iter().flatten().chain([Lane::new(Some("/"), "", false)]);
        // If an event has ended, any row that is not due for this long may be its postponed follower.
        let followers_within = if claim.to_check.is_empty() { Duration::ZERO } else { 2 * WOKEN_DELAY };
        let statement = query(text)
            .set("limit", rows as u64 + 1)
            .set("payload_bytes_max", payload_bytes_max.min(i32::MAX as u64))
            .cases("lanes", lanes.map(|lane| lane.as_bytes().to_vec()))
            .set("followers_within", micros(followers_within))
            .set("outbox", prepared.leader_lease.as_ref().map(|lease| &lease.outbox))
            .set("partition_count", claim.settings.partitions)
            .set("partitions", partitions.as_deref())
            .set("prefix", prepared.ids.prefix())
            .set("token", request.token().to_hex())
            .set("lease", micros(request.length));

        // Nothing wakes a relay that gains partitions, or whose followers are due for another check.
        let may_sleep =
            outbox.is_notified.load(Ordering::SeqCst) && partitions.is_none() && claim.watch.is_empty();
        Some(Self { claim, claims, outbox, request, statement, reads_records, may_sleep })
    }

    /// Returns the claimed rows after their commit, or `None` if the claim has declined.
    pub(super) async fn run(self) -> Result<Option<Claimed>, StoreError> {
        let Self { claim, claims, outbox, request, statement, reads_records, may_sleep } = self;
        outbox.empty_claims.store(0, Ordering::Relaxed);
        if reads_records && may_sleep {
            outbox.record_lookups.refresh_cutoff();
        }

        let running = outbox.database.transact(Purpose::OneStatement, move |session| {
            async move { Ok(statement.fetch_all(session).await?) }.boxed()
        });
        let rows = match running.await {
            Err(error @ (StoreError::Data(_) | StoreError::Schema(_))) => {
                tracing::debug!(%error, "cannot claim with one statement; using a transaction");
                *claims.failed_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
                return Ok(None);
            }
            rows => rows?,
        };

        let classify = |error| outbox.database.classify_sql(&error);
        let Some(verdict) = Verdict::read(&rows).map_err(classify)? else { return Ok(None) };
        let mut claimed = into_claims(claim, request, &rows).map_err(classify)?;
        if reads_records {
            outbox
                .record_lookups
                .keep_from_claim(&claim.prepared, &rows, &claimed.claims)
                .map_err(classify)?;
        }

        let taken = (claimed.claims.len() + claimed.to_settle.len()) as u64;
        claimed.followers = if verdict.has_followers { Followers::Waiting } else { Followers::Absent };
        claimed.quiet_for = (may_sleep && taken == verdict.due_rows).then_some(verdict.next_due);
        if verdict.due_rows == 0 {
            outbox.empty_claims.store(IDLE, Ordering::Relaxed);
        }
        outbox.activity.record_no_claims((may_sleep && verdict.has_no_claims).then_some(NO_CLAIMS_VALID_FOR));
        Ok(Some(claimed))
    }
}

/// What the statement has seen, which each of its rows repeats.
struct Verdict {
    due_rows: u64,
    has_followers: bool,
    /// The time until the next row is due.
    next_due: Duration,
    /// Whether no row is due or SENDING.
    has_no_claims: bool,
}

impl Verdict {
    /// Returns `None` if the claim has declined.
    fn read(rows: &[Row]) -> Result<Option<Self>, sqlx::Error> {
        let row = rows.first().ok_or(sqlx::Error::RowNotFound)?;
        let due_rows: u64 = row.get("due_rows")?;
        let next_due: Option<i64> = row.get("next_due_micros")?;
        let verdict = Self {
            due_rows,
            has_followers: row.get::<u64>("head_rows")? < due_rows,
            next_due: next_due.map_or(Duration::MAX, |micros| Duration::from_micros(count(micros))),
            has_no_claims: row.get("has_no_claims")?,
        };
        Ok(row.get::<bool>("is_simple")?.then_some(verdict))
    }
}

/// Builds the claims, the longest waiting first.
fn into_claims(claim: &OrderedClaim, request: &ClaimRequest, rows: &[Row]) -> Result<Claimed, sqlx::Error> {
    let prepared = &claim.prepared;
    let mut stored = Vec::new();
    for row in rows {
        if prepared.ids.find(row, "event_id")?.is_some() {
            let wait: Option<i64> = row.get("wait_micros")?;
            stored.push((wait, decode_row(row, prepared)?, RowHistory::read(row, prepared)?));
        }
    }
    stored.sort_by(|(wait, row, _), (other_wait, other, _)| {
        (wait, &row.event_id).cmp(&(other_wait, &other.event_id))
    });

    let mut claimed = Claimed::default();
    for (_, row, history) in stored {
        match row.claim(request) {
            Ok(claim) => claimed.claims.push(history.add_to(claim, prepared)),
            Err(settlement) => claimed.to_settle.push(settlement),
        }
    }
    Ok(claimed)
}
