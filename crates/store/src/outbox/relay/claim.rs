//! Claims due rows: marks them SENDING with a new lease token, in one short transaction.
//!
//! The transaction has three steps:
//!
//! 1. [`find`] selects and locks due rows. It usually resumes at the [`Bookmark`], where the last claim
//!    ended.
//! 2. [`mark`] updates those that fit the request's limits.
//! 3. [`into_claims`] reads the payloads that step 1 left out, and builds the claims.
//!
//! Ordered and exclusive mode reuse these steps. A row that has been swept twice in a row is a *suspect*:
//! its publish may be what crashes relays, so it is claimed alone.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use consign_core::chain_plan::cut;
use consign_core::event::Event;
use consign_core::lanes::{Lane, QuotaCheck};
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::driver::rendered::Sql;
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::OutboxState;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::bookmark::{Bookmark, ClaimPosition};
use crate::outbox::relay::duplicate_ids;
use crate::outbox::relay::lanes::LaneQuery;
use crate::outbox::relay::rejected_rows::{RowUpdate, SkippedIds, check_count};
use crate::outbox::relay::settle::inspect_own_rows;
use crate::outbox::row::StoredRow;
use crate::sql::{CLAIM_RESUME, CLAIM_SELECT};
use crate::table::numbers::{count, micros};

/// What a leader adds to a claim.
#[derive(Debug, Default)]
pub(in crate::outbox) struct Claimant {
    pub(in crate::outbox) leader_token: Option<u128>,
    /// The ids of the rows that the leader is publishing although they are NEW.
    pub(in crate::outbox) unclaimed: BTreeSet<String>,
    /// Whether the previous leader may have published the rows without a trace.
    pub(in crate::outbox) may_repeat: bool,
}

/// Runs a claim in one transaction, and returns its rows only after COMMIT.
pub(in crate::outbox) fn claim(
    outbox: &Arc<OutboxState>,
    prepared: Arc<Prepared>,
    request: ClaimRequest,
    claimant: Claimant,
) -> BoxFuture<'_, Result<Claimed, StoreError>> {
    Box::pin(async move {
        let inputs = Arc::new((request, claimant));
        let transaction = |skipped: SkippedIds| {
            let inputs = Arc::clone(&inputs);
            let state = Arc::clone(outbox);
            let table = Arc::clone(&prepared);
            let claiming = outbox.database.transact(prepared.claim_purpose, move |session| {
                async move { claim_in(session, &state, &table, &skipped, &inputs.0, &inputs.1).await }.boxed()
            });
            // The transaction moves the bookmark before it commits, so after a failure the bookmark may be past
            // rows that are still due.
            async move { claiming.await.inspect_err(|_| outbox.bookmark.clear()) }
        };
        prepared.rejected_rows.run_without_rejected(transaction).await
    })
}

/// Runs the claim's statements. `skipped` has the ids of rows whose update the database rejected earlier.
async fn claim_in(
    session: &mut Session<'_>,
    outbox: &OutboxState,
    prepared: &Arc<Prepared>,
    skipped: &BTreeSet<String>,
    request: &ClaimRequest,
    claimant: &Claimant,
) -> Result<Claimed, UnitError> {
    let OutboxState { bookmark, record_lookups, .. } = outbox;
    let left_out = skipped.len() + claimant.unclaimed.len();
    let limit = request.limit.saturating_add(u32::try_from(left_out).unwrap_or(u32::MAX));
    let found = if let Some(quotas) = &request.quotas {
        let render = |file, flags: &[_]| prepared.render(file, flags.iter().copied());
        let lanes = LaneQuery { quotas, file: CLAIM_SELECT, render: &render, limit };
        prepared.claim_lanes.find(session, prepared, lanes, CLAIM_RESUME, bookmark).await?
    } else {
        let texts = [&prepared.claim_select, &prepared.claim_resume];
        find(session, prepared, texts, bookmark, |text| query(text).set("limit", limit)).await?
    };

    let mut due = Vec::with_capacity(found.len());
    let mut listed = 0;
    let mut check = request.quota_check();
    for row in found {
        let Some(candidate) = DueRow::read(&row, prepared)? else { continue };
        let is_left_out = skipped.contains(&candidate.id) || claimant.unclaimed.contains(&candidate.id);
        if !is_left_out && listed < request.limit {
            listed += 1;
            due.extend(is_within_quota(&mut check, request, &row)?.then_some(candidate));
        }
    }
    let left = check.into_left();

    let found = due.len();
    let is_last_page = listed < request.limit;
    let repeated = duplicate_ids::postpone(session, prepared, due.iter().map(|row| &row.id)).await?;
    due.retain(|row| !repeated.contains(&row.id));

    let taken = rows_that_fit(&due, prepared, request);
    let deferred = found - due.len();
    let more = taken < due.len() || (listed > 0 && !is_last_page);
    due.truncate(taken);
    if left.is_empty() && !request.is_filtered() {
        bookmark.record_last_row(due.last().and_then(DueRow::place), is_last_page);
    }
    if due.is_empty() {
        return Ok(Claimed { more, deferred, left, ..Claimed::default() });
    }

    failpoint::pass("claim.after_select");
    let ids = due.iter().map(|row| row.id.clone()).collect::<Vec<_>>();
    let lookup = record_lookups.start_early(prepared, &ids);
    mark(session, prepared, request, &ids, claimant.leader_token).await?;
    let claimed = into_claims(session, prepared, request, due, claimant.may_repeat).await?;
    if let Some(lookup) = lookup {
        record_lookups.keep_early(lookup, &claimed.claims);
    }
    Ok(Claimed { more, deferred, left, ..claimed })
}

/// Counts a selected row against the request's quotas. Only the query of a request with quotas returns its lane.
fn is_within_quota(
    check: &mut QuotaCheck<'_>,
    request: &ClaimRequest,
    row: &Row,
) -> Result<bool, sqlx::Error> {
    Ok(request.quotas.is_none() || check.admits(Lane::from_stored(row.get("lane")?).as_ref()))
}

/// Returns how many of the due rows one claim can take: they must fit the request's byte limit, and a suspect is
/// claimed alone.
pub(in crate::outbox) fn rows_that_fit<'d>(
    due: impl IntoIterator<Item = &'d DueRow>,
    prepared: &Prepared,
    request: &ClaimRequest,
) -> usize {
    // An oversized payload is never read, so it does not count.
    let weight =
        |row: &DueRow| if row.payload_bytes > prepared.payload_bytes_max { 0 } else { row.payload_bytes };
    cut(&due.into_iter().map(|row| (weight(row), row.suspect)).collect::<Vec<_>>(), request.bytes_max)
}

/// Converts rows into claims, fetching those that were not read in full, which must already be marked
/// SENDING. `repeats` flags every event as a possible duplicate.
pub(in crate::outbox) async fn into_claims(
    session: &mut Session<'_>,
    prepared: &Prepared,
    request: &ClaimRequest,
    due: Vec<DueRow>,
    repeats: bool,
) -> Result<Claimed, UnitError> {
    let token = request.token().to_hex();
    let payload_bytes_max = prepared.payload_bytes_max;
    let unread = due.iter().filter(|row| row.stored.is_none() && row.payload_bytes <= payload_bytes_max);
    let unread = unread.map(|row| row.id.as_str()).collect::<Vec<_>>();
    let mut read = fetch(session, prepared, query(&prepared.claim_read).set("token", token), &unread).await?;

    let mut claimed = Claimed::default();
    for DueRow { id, stored, suspect, payload_bytes, history, .. } in due {
        let too_long = (payload_bytes > payload_bytes_max)
            .then(|| StoredRow::too_long(id.clone(), payload_bytes, payload_bytes_max));
        let Some(row) = too_long.or(stored).or_else(|| read.remove(&id)) else {
            return Err(
                StoreError::Mismatch(format!("event {id:?} was claimed but cannot be read back")).into()
            );
        };
        match (StoredRow { suspect, repeated: row.repeated || repeats, ..row }).claim(request) {
            Ok(claim) => claimed.claims.push(history.add_to(claim, prepared)),
            Err(settlement) => claimed.to_settle.push(settlement),
        }
    }

    failpoint::pass("claim.before_commit");
    Ok(claimed)
}

/// A due row, as [`find`] selected it.
pub(in crate::outbox) struct DueRow {
    pub(in crate::outbox) id: String,
    /// The full row; `None` if it must be read separately, because its payload is large or the table lacks
    /// the index for claims.
    stored: Option<StoredRow>,
    payload_bytes: u64,
    /// Whether a sweep reset the row after its lease expired.
    swept: bool,
    /// Whether the row is a suspected poison message, which is claimed alone.
    suspect: bool,
    history: RowHistory,
    /// `None` if the database cannot print the due time as a timestamp.
    available_at: Option<String>,
}

impl DueRow {
    /// Returns `None` if the row's id is unusable.
    pub(in crate::outbox) fn read(row: &Row, prepared: &Prepared) -> Result<Option<Self>, sqlx::Error> {
        let Some(id) = prepared.ids.find(row, "event_id")? else { return Ok(None) };
        // The statement returns the size only if it left the payload out.
        let measured = row.get::<Option<i64>>("payload_bytes")?.map(count);
        let stored =
            if prepared.claims_whole && measured.is_none() { Some(decode_row(row, prepared)?) } else { None };
        let whole =
            stored.as_ref().and_then(|row| row.payload.as_ref()).map_or(0, |bytes| bytes.len() as u64);
        Ok(Some(Self {
            id,
            stored,
            payload_bytes: measured.unwrap_or(whole),
            swept: row.get("swept")?,
            suspect: row.get("suspect")?,
            history: RowHistory::read(row, prepared)?,
            available_at: row.get("place")?,
        }))
    }

    /// Returns whether even a leader must claim this row: it was not read in full, or it was swept before.
    pub(in crate::outbox) const fn needs_claim(&self) -> bool {
        self.stored.is_none() || self.swept
    }

    /// Returns the row's position in claim order, for the bookmark.
    fn place(&self) -> Option<ClaimPosition> {
        let available_at = self.available_at.clone()?;
        Some(ClaimPosition { available_at, event_id: self.id.clone() })
    }
}

/// Selects due rows from the bookmark, or with a full scan if one is due or the bookmark yields nothing.
/// `select` sets the parameters that the two statements share.
pub(in crate::outbox) async fn find(
    session: &mut Session<'_>,
    prepared: &Prepared,
    [full_scan, from_bookmark]: [&Sql; 2],
    bookmark: &Bookmark,
    select: impl Fn(&Sql) -> Query,
) -> Result<Vec<Row>, UnitError> {
    if let Some(ClaimPosition { available_at, event_id }) = &bookmark.start(Instant::now()) {
        let onwards =
            select(from_bookmark).set("place", available_at).set("event_id", prepared.ids.bind(event_id));
        let due = onwards.fetch_all(session).await?;
        if !due.is_empty() || !bookmark.may_scan(Instant::now()) {
            return Ok(due);
        }
    }
    let began = Instant::now();
    let due = select(full_scan).fetch_all(session).await?;
    bookmark.record_scan(began, Instant::now());
    Ok(due)
}

/// Marks locked rows as SENDING. Fails if a leader with a token other than `leader_token` holds the outbox.
pub(crate) async fn mark(
    session: &mut Session<'_>,
    prepared: &Prepared,
    request: &ClaimRequest,
    ids: &[String],
    leader_token: Option<u128>,
) -> Result<(), UnitError> {
    let update = MarkSending { prepared, request, token: &request.token().to_hex(), leader_token };
    prepared.rejected_rows.change(&update, session, ids).await
}

/// The update that marks rows SENDING.
struct MarkSending<'a> {
    prepared: &'a Prepared,
    request: &'a ClaimRequest,
    token: &'a str,
    leader_token: Option<u128>,
}

impl MarkSending<'_> {
    /// Checks the leader's lease, runs the update, and returns the number of changed rows.
    async fn run(&self, session: &mut Session<'_>, ids: &[String]) -> Result<u64, UnitError> {
        let Prepared { leader_lease, claim_mark, claim_mark_without_leader, .. } = self.prepared;
        let update = |text| {
            query(text)
                .list("ids", self.prepared.ids.bind_all(ids.iter().map(String::as_str)))
                .set("token", self.token)
                .set("lease", micros(self.request.length))
        };

        if let Some(lease) = leader_lease {
            if let (Some(text), None) = (claim_mark_without_leader, self.leader_token) {
                let changed = update(text).set("outbox", &lease.outbox).execute(session).await?;
                if changed > 0 {
                    return Ok(changed);
                }
            }
            lease.admit(session, self.leader_token).await?;
        }
        Ok(update(claim_mark).execute(session).await?)
    }
}

impl RowUpdate for MarkSending<'_> {
    fn name(&self) -> &'static str {
        "claim"
    }

    async fn apply(&self, session: &mut Session<'_>, ids: &[String]) -> Result<(), UnitError> {
        check_count("the claim", self.run(session, ids).await?, ids.len())?;
        // Occasionally verify that the update took effect, because a trigger could have undone it.
        if self.prepared.claim_read_back.is_due() {
            let rows =
                inspect_own_rows(session, self.prepared, ids.iter().map(String::as_str).collect()).await?;
            if let Some(row) = rows.values().find(|row| row.status != "SENDING") {
                return Err(self.prepared.claim_read_back.record_reverted_write("the claim", &row.status));
            }
        }
        Ok(())
    }
}

/// Reads the payloads that are missing from locked rows, so that a leader need not claim them.
pub(in crate::outbox) async fn read_unclaimed(
    session: &mut Session<'_>,
    prepared: &Prepared,
    select: &Sql,
    mut rows: Vec<&mut DueRow>,
) -> Result<(), UnitError> {
    rows.retain(|row| row.stored.is_none() && row.payload_bytes <= prepared.payload_bytes_max);
    let ids: Vec<&str> = rows.iter().map(|row| row.id.as_str()).collect();
    let mut read = fetch(session, prepared, query(select), &ids).await?;
    for row in rows {
        row.stored = read.remove(&row.id);
    }
    Ok(())
}

/// Runs `claim_read.sql`, and returns the full rows by event id.
async fn fetch(
    session: &mut Session<'_>,
    prepared: &Prepared,
    select: Query,
    ids: &[&str],
) -> Result<HashMap<String, StoredRow>, UnitError> {
    let mut rows = HashMap::with_capacity(ids.len());
    let select = select.list("ids", prepared.ids.bind_all(ids.iter().copied()));
    let add = &mut |row| {
        let row = decode_row(&row, prepared)?;
        rows.insert(row.event_id.clone(), row);
        Ok(())
    };
    select.each(session, add).await?;
    Ok(rows)
}

/// What a claim reads about a row's past, besides the [`StoredRow`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowHistory {
    /// The delay that the producer requested; zero if the table does not store it.
    pub(crate) delay: Duration,
    /// Distinguishes a resend of the event from earlier publications; see `@resent_micros` in `outbox_macros.sql`.
    resent_micros: Option<i64>,
}

impl RowHistory {
    pub(crate) fn read(row: &Row, prepared: &Prepared) -> Result<Self, sqlx::Error> {
        let delay_micros = if prepared.optional.delay { row.get("delay_micros")? } else { 0 };
        Ok(Self {
            delay: Duration::from_micros(count(delay_micros)),
            resent_micros: if prepared.labels_publications { row.get("resent_micros")? } else { None },
        })
    }

    pub(crate) fn add_to(self, claim: Claim, prepared: &Prepared) -> Claim {
        // Without a label, the header is removed: a producer's value would make a replay look like a retry.
        let label = if prepared.labels_publications { self.label(claim.event()) } else { None };
        claim.delayed(self.delay).with_publication(label)
    }

    /// Returns the *publication label*, from which a broker that drops duplicates derives its message id. The label
    /// stays the same for a retry, and changes for a replay.
    ///
    /// It starts with the creation time, because a table may use an id again. The copy of a source table's row
    /// already has a label, which replaces that time.
    fn label(self, event: &Event) -> Option<String> {
        let created = || event.created_at_micros.map(|micros| micros.to_string());
        let origin = event.publication().map(str::to_owned).or_else(created)?;
        Some(match self.resent_micros {
            Some(micros) => format!("{origin}/{micros}"),
            None => origin,
        })
    }
}

pub(crate) fn decode_row(row: &Row, prepared: &Prepared) -> Result<StoredRow, sqlx::Error> {
    let has = prepared.optional;
    let optional = |column: &'static str, exists: bool| {
        if exists { row.get::<Option<Vec<u8>>>(column) } else { Ok(None) }
    };
    Ok(StoredRow {
        event_id: prepared.ids.read(row, "event_id")?,
        aggregate_type: optional("aggregate_type", has.aggregate_type)?,
        aggregate_id: row.get("aggregate_id")?,
        aggregate_version: if has.aggregate_version { row.get("aggregate_version")? } else { None },
        event_type: row.get("event_type")?,
        payload: row.get::<Option<Vec<u8>>>("payload")?.map(Bytes::from),
        business_key: optional("business_key", has.business_key)?,
        headers: optional("headers", has.headers)?,
        destination: optional("destination", has.destination)?,
        route_key: optional("route_key", has.route_key)?,
        attempts: row.get("attempts")?,
        created_at_micros: row.get("created_at_micros")?,
        age_micros: row.get("age_micros")?,
        repeated: has.last_outcome && row.get("repeated")?,
        suspect: false,
        unread: None,
    })
}
