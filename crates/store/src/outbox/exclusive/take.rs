//! Fetches due rows for the leader in exclusive mode, oldest first. This replaces the claim. A table with the *order
//! index*, which lists the NEW rows by `sequence`, is read by `sequence.rs` instead.
//!
//! No other relay publishes, so most rows can stay NEW. The leader only remembers that it *holds* them, with
//! a checksum that shows at the settle whether a row has changed. There are two ways to fetch:
//!
//! - [`DueTimeFetch::without_locks`] is the fast one: a single SELECT that excludes the rows already held.
//! - [`DueTimeFetch::with_locks`] lists the due ids and locks their rows in a transaction. It is used if a row needs
//!   a real claim or may be locked, and once a second to check for other relays.
//!
//! A row needs a real claim, which makes it SENDING, if it was not read in full or was swept before. All rows need one
//! unless the mode is [`FetchMode::Read`]: another relay is claiming too, or the last leader may have published them.
//!
//! `skipped` has the ids of rows whose update the database rejects; see `outbox/relay/rejected_rows.rs`. The [`Bookmark`] is the
//! position at which the last fetch ended.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::lanes::QuotaCheck;
use consign_core::leader::{FetchMode, Held, Taken};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::{ClaimSchedule, ExclusiveOutbox, LeaderTable};
use crate::driver::database::{Backend, Purpose};
use crate::driver::session::{Bind, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::relay::bookmark::Bookmark;
use crate::outbox::relay::claim::{DueRow, find, into_claims, is_within_quota, mark, rows_that_fit};
use crate::outbox::relay::duplicate_ids;
use crate::outbox::relay::lanes::LaneQuery;
use crate::outbox::relay::leader_lease::hex;
use crate::outbox::relay::leadership::Leadership;
use crate::outbox::relay::rejected_rows::{NO_ROW, SkippedIds};
use crate::sql::{LEADER_RESUME, LEADER_SELECT};
use crate::statement::padded;

const OTHER_RELAYS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the leader fetches with locks after a fetch without locks had to be discarded.
const LOCK_FOR: Duration = Duration::from_secs(1);
/// The most ids that a read excludes. Its list cannot be split into several statements.
const EXCLUDED_MAX: usize = 4096;

/// The inputs of one fetch.
struct DueTimeFetch {
    leadership: Arc<Leadership>,
    table: Arc<LeaderTable>,
    bookmark: Arc<Bookmark>,
    request: ClaimRequest,
    leader_token: u128,
    checks_other_relays: bool,
}

/// Fetches the rows for `request`, and registers them with the leader's state.
pub(super) async fn take<D: Backend>(
    ExclusiveOutbox { outbox, leadership, .. }: &ExclusiveOutbox<D>,
    table: Arc<LeaderTable>,
    request: ClaimRequest,
    leader_token: u128,
    schedule: &mut ClaimSchedule,
) -> Result<Claimed, StoreError> {
    let checks_other_relays = leadership.now() >= schedule.next_other_relays_check;
    if checks_other_relays {
        schedule.next_other_relays_check = leadership.now().plus(OTHER_RELAYS_CHECK_INTERVAL);
    }

    let fetch = Arc::new(DueTimeFetch {
        leadership: Arc::clone(leadership),
        table,
        bookmark: Arc::clone(&outbox.shared.bookmark),
        request,
        leader_token,
        checks_other_relays,
    });
    let store = outbox.store();
    let prepared = &fetch.table.prepared;

    // One SELECT is enough only if it returns whole rows, if ids are unique, and if no lane is known to exceed its quota.
    let has_backlog = fetch.request.quotas.as_ref().is_some_and(|quotas| quotas.has_backlog);
    let may_skip_locks =
        prepared.claims_whole && prepared.repeated_ids.is_none() && !checks_other_relays && !has_backlog;
    if may_skip_locks && leadership.now() >= schedule.locks_until {
        let purpose = if store.dialect().autocommits { Purpose::Autocommit } else { Purpose::Claim };
        let attempt = |skipped| {
            let fetch = Arc::clone(&fetch);
            store.transact(purpose, move |session| {
                async move { fetch.without_locks(session, &skipped).await }.boxed()
            })
        };
        if let Some(taken) = prepared
            .rejected_rows
            .run_without_rejected(attempt)
            .await
            .inspect_err(|_| fetch.bookmark.clear())?
        {
            return Ok(leadership.leader().receive(leadership.now(), leader_token, taken));
        }
        schedule.locks_until = leadership.now().plus(LOCK_FOR);
    }

    let attempt = |skipped| {
        let fetch = Arc::clone(&fetch);
        store.transact(Purpose::Claim, move |session| {
            async move { fetch.with_locks(session, &skipped).await }.boxed()
        })
    };
    let taken =
        prepared.rejected_rows.run_without_rejected(attempt).await.inspect_err(|_| fetch.bookmark.clear())?;
    Ok(leadership.leader().receive(leadership.now(), leader_token, taken))
}

impl DueTimeFetch {
    /// Fetches rows with one statement, and writes nothing. Returns `None` if [`Self::with_locks`] is needed.
    async fn without_locks(
        &self,
        session: &mut Session<'_>,
        skipped: &SkippedIds,
    ) -> Result<Option<Taken>, UnitError> {
        let Self { leadership, table, request, .. } = self;
        let prepared = &*self.table.prepared;
        let excluded: Vec<_> = {
            let mut leader = leadership.leader();
            let now = leadership.now();
            // `sweep` forgets expired entries in memory, and counts the held or locked rows that remain.
            if leader.sweep(now) + skipped.len() >= EXCLUDED_MAX || leader.fetch_mode(now) != FetchMode::Read
            {
                return Ok(None);
            }
            // `NO_ROW` matches nothing, and keeps the SQL list from being empty.
            let ids = leader.excluded().chain(skipped.iter().map(String::as_str)).chain([NO_ROW]);
            prepared.ids.bind_all(ids).map(Bind::into_owned).collect()
        };

        let select =
            |text: &_| query(text).set("limit", request.limit).cases("excluded", padded(&excluded).cloned());
        let found = find(session, prepared, table.select_rows.each_ref(), &self.bookmark, select).await?;

        let mut due = Vec::with_capacity(found.len());
        let mut checksums = Vec::with_capacity(found.len());
        for row in found {
            let Some(candidate) = DueRow::read(&row, prepared)? else { continue };
            if candidate.needs_claim()
                || row.get("may_be_locked")?
                || !leadership.leader().is_free(&candidate.id)
            {
                // The row may lie before the bookmark, and this read may have used up the full scan.
                self.bookmark.clear();
                return Ok(None);
            }
            due.push(candidate);
            checksums.push(row.get("checksum")?);
        }

        let listed = due.len();
        self.hold(session, (due, checksums), listed, FetchMode::Read).await.map(Some)
    }

    /// Fetches rows under locks, and claims those that need it.
    async fn with_locks(&self, session: &mut Session<'_>, skipped: &SkippedIds) -> Result<Taken, UnitError> {
        if self.checks_other_relays {
            self.check_other_relays(session).await?;
        }
        let mut check = self.request.quota_check();
        let (ids, listed) = self.free_ids(session, skipped, &mut check).await?;
        let left = check.into_left();
        // Postponed rows are no longer due, so the lock leaves them out.
        duplicate_ids::postpone(session, &self.table.prepared, ids.iter()).await?;
        let rows = self.lock(session, &ids).await?;
        let mode = match self.leadership.leader().fetch_mode(self.leadership.now()) {
            // A read by sequence would find these rows again.
            FetchMode::Read if self.table.in_sequence.is_some() => FetchMode::Claim,
            mode @ (FetchMode::Read | FetchMode::Claim | FetchMode::Inherit) => mode,
        };
        let (claimed, held) = self.hold(session, rows, ids.len(), mode).await?;
        if !left.is_empty() || self.request.is_filtered() {
            self.bookmark.clear();
        }
        let more = claimed.more || listed >= self.request.limit as usize;
        Ok((Claimed { more, left, ..claimed }, held))
    }

    /// Takes the rows that fit the request, and claims those that need it. `listed` is the number of due rows that
    /// the query found, including those that could not be locked. With `FetchMode::Inherit`, which follows a
    /// leader's crash, all events are flagged as possible duplicates.
    async fn hold(
        &self,
        session: &mut Session<'_>,
        (mut due, checksums): (Vec<DueRow>, Vec<i64>),
        listed: usize,
        mode: FetchMode,
    ) -> Result<Taken, UnitError> {
        let Self { leadership, request, .. } = self;
        let prepared = &*self.table.prepared;
        let fitting = rows_that_fit(&due, prepared, request);
        let is_last_page = listed < request.limit as usize;
        let more = fitting < due.len() || !is_last_page;
        let deferred = listed - due.len();
        due.truncate(fitting);
        self.bookmark.record_last_row(due.last().and_then(DueRow::place), is_last_page);
        if due.is_empty() {
            return Ok((Claimed { more, deferred, ..Claimed::default() }, Vec::new()));
        }

        failpoint::pass("claim.after_select");
        let token = request.token().bits();
        let until = leadership.now().plus(request.length);
        // A row is held with its checksum if it stays NEW, and without one if it is claimed below.
        let hold = |(row, checksum): (&DueRow, i64)| {
            (
                row.id.clone(),
                Held {
                    token,
                    until,
                    checksum: (mode == FetchMode::Read && !row.needs_claim()).then_some(checksum),
                },
            )
        };
        let held: Vec<(String, Held)> = due.iter().zip(checksums).map(hold).collect();

        let to_claim: Vec<String> =
            held.iter().filter(|(_, held)| held.checksum.is_none()).map(|(id, _)| id.clone()).collect();
        mark(session, prepared, request, &to_claim, Some(self.leader_token)).await?;
        let claimed = into_claims(session, prepared, request, due, mode == FetchMode::Inherit).await?;
        Ok((Claimed { more, deferred, ..claimed }, held))
    }

    /// Falls back to ordinary claims if the table has a claim that this leader did not make.
    async fn check_other_relays(&self, session: &mut Session<'_>) -> Result<(), UnitError> {
        let own: Vec<_> =
            self.leadership.leader().claims().into_iter().map(|token| Some(hex(token))).collect();
        for row in query(&self.table.other_claims).fetch_all(session).await? {
            if !own.contains(&row.get("token")?) {
                self.leadership.fall_back_to_claims(
                    "another relay has claimed rows, possibly an older release without exclusive mode",
                );
            }
        }
        Ok(())
    }

    /// Returns the ids of due rows that the leader does not hold yet, up to the request's limit and quotas. Also returns
    /// their number without the quotas.
    async fn free_ids(
        &self,
        session: &mut Session<'_>,
        skipped: &SkippedIds,
        check: &mut QuotaCheck<'_>,
    ) -> Result<(Vec<String>, usize), UnitError> {
        let Self { leadership, table, request, .. } = self;
        let prepared = &*self.table.prepared;
        let excluded = leadership.leader().sweep(leadership.now()) + skipped.len();
        let limit = request.limit.saturating_add(u32::try_from(excluded).unwrap_or(u32::MAX));
        let found = if let Some(quotas) = &request.quotas {
            let render = |file, flags: &[_]| prepared.render(file, flags.iter().copied());
            let lanes = LaneQuery { quotas, file: LEADER_SELECT, render: &render, limit };
            table.select_lanes.find(session, prepared, lanes, LEADER_RESUME, &self.bookmark).await?
        } else {
            let select = |text: &_| query(text).set("limit", limit);
            find(session, prepared, table.select_ids.each_ref(), &self.bookmark, select).await?
        };

        let leader = leadership.leader();
        let mut ids = Vec::new();
        let mut listed = 0;
        for row in &found {
            let id =
                prepared.ids.find(row, "event_id")?.filter(|id| leader.is_free(id) && !skipped.contains(id));
            if let Some(id) = id.filter(|_| listed < request.limit as usize) {
                listed += 1;
                ids.extend(is_within_quota(check, request, row)?.then_some(id));
            }
        }
        Ok((ids, listed))
    }

    /// Locks the rows that are still due and unlocked. Returns them in order, with their checksums.
    async fn lock(
        &self,
        session: &mut Session<'_>,
        ids: &[String],
    ) -> Result<(Vec<DueRow>, Vec<i64>), UnitError> {
        let listed: Vec<&str> = ids.iter().map(String::as_str).collect();
        let mut rows = lock_due_rows(session, &self.table, &self.leadership, &listed).await?;
        for id in ids.iter().filter(|id| !rows.contains_key(*id)) {
            // Leave this row out of the fetches of the next second.
            self.leadership.leader().pass_by(id.clone(), self.leadership.now());
        }
        Ok(ids.iter().filter_map(|id| rows.remove(id)).unzip())
    }
}

/// Locks the listed rows that are still due and unlocked. Returns them by id, with their checksums.
pub(super) async fn lock_due_rows(
    session: &mut Session<'_>,
    table: &LeaderTable,
    leadership: &Leadership,
    ids: &[&str],
) -> Result<HashMap<String, (DueRow, i64)>, UnitError> {
    let prepared = &*table.prepared;
    let mut rows = HashMap::with_capacity(ids.len());
    let select = query(&table.lock_rows).list("ids", prepared.ids.bind_all(ids.iter().copied()));
    for row in select.fetch_all(session).await? {
        if let Some(due) = DueRow::read(&row, prepared)?
            && rows.insert(due.id.clone(), (due, row.get::<i64>("checksum")?)).is_some()
        {
            leadership.fall_back_to_claims("two rows have the same event id");
        }
    }
    Ok(rows)
}
