//! The leader's reads. A *pass* reads the pending rows in the order of their sequence and id, and the next pass finds
//! the rows that committed behind it. No position is stored, so none can skip an event.
//!
//! In ordered mode, a pass is a single read. A row that committed behind a cursor could otherwise be overtaken by the
//! next row of its aggregate.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_core::time::Monotonic;
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::SourceOutbox;
use super::key::Key;
use super::layout::{Cursor, Layout};
use super::removal::{Leased, Removal};
use super::row::Found;
use crate::driver::database::{Backend, Purpose};
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::sql;

/// A pass ends after this many rows, which bounds the receipts and the wait of a row that committed late.
const PASS_ROWS_MAX: usize = 200_000;
/// The number of receipts that are cleared between two reads.
const RECEIPTS_PER_CLAIM: usize = 4;
/// Maximum number of held rows that the query itself leaves out.
const EXCLUDED_MAX: usize = 1024;
/// A first read that takes longer has to step over many deleted rows, or rows that were passed by.
const QUICK_READ: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Without an index, each poll of an idle table reads all of its sent rows, possibly on several cores. The pause
/// after such a poll is this many times as long.
const IDLE_PAUSE_FACTOR: u32 = 30;
const IDLE_PAUSE_MAX: Duration = Duration::from_mins(1);
/// The shortest interval between two searches for copies that an operator, a sweep or an earlier leader has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
const RECORD_INTERVAL: Duration = Duration::from_secs(2);

/// What a leader knows during one lease.
#[derive(Debug, Default)]
pub(super) struct Term {
    /// The leader lease's token; `None` until the table is adopted.
    pub(super) token: Option<u128>,
    pub(super) held: HashMap<String, Held>,
    pub(super) pass: Pass,
    /// Whether a receipt may exist. No pass begins until all are cleared.
    pub(super) has_receipts: bool,
    /// The number of complete passes whose rows an earlier leader may have published.
    repeating_passes: u8,
    /// The number of those rows to move to the retry table, where one that crashes relays is found out.
    to_inherit: usize,
    /// See `create_consign_intake.sql`.
    open_terms: u64,
    /// The number of rows that were read since the last record.
    met: u64,
    next_record: Monotonic,
    next_cleanup: Monotonic,
    next_follow: Monotonic,
    next_read: Monotonic,
    last_first_read: Duration,
    recent_reads: [Duration; 3],
    /// Lower than the request's limit while rows are large, because the server measures every row.
    limit: u32,
    empty_reads: u8,
    warned: bool,
}

#[derive(Debug, Default)]
pub(super) struct Pass {
    pub(super) number: u64,
    cursor: Option<Cursor>,
    rows: usize,
    /// Whether the pass goes on. Only then are sent rows named in receipts.
    pub(super) in_backlog: bool,
    reached_end: bool,
}

/// A row that the relay engine holds.
#[derive(Debug)]
pub(super) struct Held {
    pub(super) key: Key,
    /// The token of the request that read the row.
    pub(super) token: u128,
    pub(super) pass: u64,
    pub(super) until: Monotonic,
    repeated: bool,
}

struct Read {
    after: Option<Cursor>,
    /// The held rows of earlier passes, from before the query: their settles may commit at any time.
    held: Vec<String>,
    passing: bool,
    limit: u32,
    bytes_max: usize,
}

#[derive(Default)]
struct Page {
    rows: Vec<Found>,
    /// The number of rows that the cursor advances by, and the last of them.
    seen: u32,
    last: Option<Cursor>,
    is_cut: bool,
    took: Duration,
}

impl<D: Backend> SourceOutbox<D> {
    /// Returns the next events of the source table.
    pub(super) async fn take(&self, leased: &Leased, request: &ClaimRequest) -> Result<Claimed, StoreError> {
        self.follow_all_copies(leased).await?;
        if self.now() < self.term().next_read || !self.begin_term(leased).await? {
            return Ok(Claimed::default());
        }
        self.record_progress(leased).await?;
        let is_clearing = !self.end_pass(leased).await?;
        let clearing = Claimed { more: is_clearing, deferred: is_clearing.into(), ..Claimed::default() };
        if is_clearing && self.term().pass.cursor.is_none() {
            return Ok(clearing);
        }
        let (read, is_idle) = self.plan(&leased.layout, request);
        let is_first = read.after.is_none();
        let limit = read.limit;
        let mut page = self.page(leased, read, is_idle).await.inspect_err(|error| {
            if matches!(error, StoreError::Contended(_)) {
                self.term().limit = limit / 4;
            }
        })?;
        failpoint::pass("claim.after_select");
        let met = page.rows.iter().filter(|row| row.key.tries == 0).count() as u64;
        let inherited = self.hand_over(leased, &mut page.rows).await?;
        if is_first && page.seen == 0 {
            self.forget_vanished(leased).await?;
        }
        failpoint::pass("claim.before_commit");
        if self.retries.shared.leader_token() != Some(leased.token) {
            return Ok(Claimed::default());
        }
        let now = self.now();
        let mut term = self.term();
        term.met += met;
        term.to_inherit -= inherited;
        let is_full = term.advance(&mut page, limit, is_first, now);
        if self.table().keeps_rows() {
            term.pause_if_idle(page.took, now);
        }
        let deferred = clearing.deferred + page.seen as usize - page.rows.len();
        let mut claimed = Claimed { more: is_full || is_clearing || inherited > 0, deferred, ..clearing };
        let token = request.token().bits();
        let until = now.plus(request.length);
        let pass = term.pass.number;
        let repeated = term.repeating_passes > 0;
        if self.ordered.is_some() {
            term.pass.in_backlog = false;
        }
        for row in page.rows {
            let delay = row.delay();
            let Found { key, event: Ok(mut event), age, .. } = row else { continue };
            if repeated || key.tries > 0 {
                event.mark_repeat();
            }
            term.held.insert(key.id.clone(), Held { key, token, pass, until, repeated });
            claimed.claims.push(request.claim(event, 1, age).delayed(delay));
        }
        Ok(claimed)
    }

    /// Takes the rows out of `rows` that the leader does not publish directly: it passes them by, or passes them to
    /// the retry table. Returns how many of them a crashed leader may have held.
    async fn hand_over(&self, leased: &Leased, rows: &mut Vec<Found>) -> Result<usize, StoreError> {
        let is_ordered = self.ordered.is_some();
        // In ordered mode, an unreadable row must fail in its turn, so that it blocks the rest of its aggregate.
        let unreadable = rows.extract_if(.., |row| row.event.is_err() && !is_ordered);
        let unreadable: Vec<_> = unreadable.filter_map(|row| Some((row.key, row.event.err()?))).collect();
        if !unreadable.is_empty() {
            self.intake.layout.clear();
            leased.pass_by(&unreadable).await?;
        }
        let queued = rows.extract_if(.., |row| is_ordered || row.key.has_dead_copy);
        let queued: Vec<Key> = queued.map(|row| row.key).collect();
        let inherited = rows.len().min(self.term().to_inherit);
        let inherited: Vec<Key> = rows.drain(..inherited).map(|row| row.key).collect();
        for (keys, how) in [(&queued, Removal::Enqueue), (&inherited, Removal::Inherit)] {
            if !keys.is_empty() {
                leased.remove(keys, how).await?;
                self.intake.outbox.shared.bookmark.clear();
                self.expect_retries();
            }
        }
        Ok(inherited.len())
    }

    /// Brings all source rows up to date with their copies, using at most a twentieth of the time.
    async fn follow_all_copies(&self, leased: &Leased) -> Result<(), StoreError> {
        let began = self.now();
        if !self.table().keeps_rows() || began < self.term().next_follow {
            return Ok(());
        }
        let _alone = self.shared.following_copies.lock().await;
        let is_done = leased.follow_copies(None).await?;
        let pause = if is_done { FOLLOW_INTERVAL.max(20 * self.now().since(began)) } else { Duration::ZERO };
        self.term().next_follow = self.now().plus(pause);
        Ok(())
    }

    /// Begins the term of a new lease. Returns false if an operator has yet to adopt the table.
    async fn begin_term(&self, leased: &Leased) -> Result<bool, StoreError> {
        if self.term().token == Some(leased.token) {
            return Ok(true);
        }
        let state = self.intake.adopt_if_safe(&leased.layout).await?;
        if state.adopted.is_none() {
            let mut term = self.term();
            term.next_read = self.now().plus(PAUSE_MAX);
            if !std::mem::replace(&mut term.warned, true) {
                tracing::warn!(
                    table = leased.layout.name,
                    "the append-only table has rows that may already have been published, or row security that may \
                     hide such rows, so the relay leaves it alone: fix any row security that `consign doctor` \
                     reports, and run `consign adopt --existing-rows publish` or `consign adopt --existing-rows delete`"
                );
            }
            return Ok(false);
        }
        if !self.record(leased, state.open_terms + 1).await? {
            return Ok(false);
        }
        self.intake.passing.store(state.passed_by > 0, Ordering::Relaxed);
        // A crashed leader's rows are usually the first. If the next leader crashed too, they may be anywhere.
        let to_inherit = match state.open_terms {
            0 => 0,
            1 => self.shared.held_max,
            _ => usize::MAX,
        };
        *self.term() = Term {
            token: Some(leased.token),
            has_receipts: state.receipted > 0,
            repeating_passes: (state.open_terms > 0).into(),
            to_inherit,
            open_terms: state.open_terms + 1,
            limit: u32::MAX,
            ..Term::default()
        };
        Ok(true)
    }

    /// Records the end of a term without a crash.
    pub(super) async fn end_term(&self, leased: &Leased) -> Result<(), StoreError> {
        let open_terms = self.term().open_terms();
        if self.term().token == Some(leased.token) {
            self.record(leased, open_terms - 1).await?;
            self.term().token = None;
        }
        Ok(())
    }

    async fn record_progress(&self, leased: &Leased) -> Result<(), StoreError> {
        let open_terms = {
            let now = self.now();
            let mut term = self.term();
            if term.open_terms() == term.open_terms && (term.met == 0 || now < term.next_record) {
                return Ok(());
            }
            // The last receipt of the previous leader may have committed after this term began.
            term.has_receipts |= leased.layout.has_flag("receipts");
            term.open_terms()
        };
        self.record(leased, open_terms).await.map(drop)
    }

    /// Returns false if the lease is lost.
    async fn record(&self, leased: &Leased, open_terms: u64) -> Result<bool, StoreError> {
        let met = self.term().met;
        let update = leased.bind_leader(leased.layout.query(sql::INTAKE_CHANGE, &[]));
        let changed = self.intake.execute(update.set("open_terms", open_terms).set("met", met)).await?;
        let mut term = self.term();
        term.open_terms = open_terms;
        term.met = 0;
        term.next_record = self.now().plus(RECORD_INTERVAL);
        Ok(changed == 1)
    }

    /// Begins the next pass if this one is over. Returns false while receipts remain to be cleared first.
    async fn end_pass(&self, leased: &Leased) -> Result<bool, StoreError> {
        if self.term().pass.in_backlog {
            return Ok(true);
        }
        if self.term().has_receipts {
            drop(self.shared.writing_receipt.lock().await);
            if !leased.clear_receipts(RECEIPTS_PER_CLAIM).await? {
                return Ok(false);
            }
        }
        let mut term = self.term();
        if term.pass.reached_end {
            term.repeating_passes = term.repeating_passes.saturating_sub(1);
            term.to_inherit = 0;
        }
        term.pass = Pass { number: term.pass.number + 1, ..Pass::default() };
        term.has_receipts = false;
        Ok(true)
    }

    /// Returns the next read, and whether the table is so quiet that a poll comes first.
    fn plan(&self, layout: &Layout, request: &ClaimRequest) -> (Read, bool) {
        let now = self.now();
        let mut term = self.term();
        term.expire(now);
        // If ids can repeat, a row ahead of the cursor may have the id of a held one, and must wait for it.
        let earlier = term.held.values().filter(|held| held.pass < term.pass.number || !layout.has_unique_id);
        let read = Read {
            after: term.pass.cursor.clone(),
            held: earlier.map(|held| held.key.id.clone()).collect(),
            passing: self.intake.passing.load(Ordering::Relaxed),
            limit: request.limit.min(term.limit.max(1)),
            bytes_max: request.bytes_max,
        };
        let is_idle = term.empty_reads > 1 && term.held.is_empty() && !read.passing;
        (read, is_idle)
    }

    async fn page(&self, leased: &Leased, read: Read, is_idle: bool) -> Result<Page, StoreError> {
        let store = self.intake.outbox.store();
        let layout = Arc::clone(&leased.layout);
        if is_idle {
            let poll = layout.query(sql::INTAKE_POLL, &[]);
            let polling = store.transact(Purpose::Poll, move |session| {
                async move {
                    let began = Instant::now();
                    Ok(poll.fetch_optional(session).await?.is_none().then(|| began.elapsed()))
                }
                .boxed()
            });
            if let Some(took) = polling.await? {
                return Ok(Page { took, ..Page::default() });
            }
        }
        let needs_no_transaction = layout.dialect.autocommits || layout.dialect.locks_all;
        let purpose = if needs_no_transaction { Purpose::Poll } else { Purpose::Claim };
        store.transact(purpose, move |session| async move { read.run(session, &layout).await }.boxed()).await
    }

    /// Forgets the rows that were passed by and then deleted by somebody else. Call it after a whole pass
    /// without a row, which would have found every due row that still exists.
    async fn forget_vanished(&self, leased: &Leased) -> Result<(), StoreError> {
        let is_due = self.now() >= self.term().next_cleanup;
        if is_due && self.intake.passing.load(Ordering::Relaxed) && self.term().held.is_empty() {
            self.term().next_cleanup = self.now().plus(RECORD_INTERVAL);
            self.intake.execute(leased.layout.query(sql::PASSED_DELETE, &[])).await?;
            let passing = self.intake.state(&leased.layout).await?.passed_by > 0;
            self.intake.passing.store(passing, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Term {
    /// Forgets the rows whose lease has ended. They may have been published, and may lie behind the cursor.
    pub(super) fn expire(&mut self, now: Monotonic) {
        if self.held.extract_if(|_, held| held.until <= now).count() > 0 {
            self.repeating_passes = 2;
        }
    }

    /// Returns the number of open terms, in which earlier crashes count until all their rows are settled.
    fn open_terms(&self) -> u64 {
        let recovers = self.repeating_passes > 0 || self.held.values().any(|held| held.repeated);
        if recovers { self.open_terms.max(2) } else { 1 }
    }

    /// Moves the cursor behind `page`, and returns whether more rows may follow.
    fn advance(&mut self, page: &mut Page, limit: u32, is_first: bool, now: Monotonic) -> bool {
        let is_full = page.is_cut || page.seen >= limit;
        let pass = &mut self.pass;
        pass.rows += page.seen as usize;
        pass.cursor = page.last.take().or(pass.cursor.take());
        pass.in_backlog = is_full && (is_first || pass.in_backlog) && pass.rows < PASS_ROWS_MAX;
        pass.reached_end |= !is_full;
        self.limit = if page.is_cut { page.seen } else { self.limit.max(1) }.saturating_mul(2);
        self.empty_reads = if is_first && page.seen == 0 { self.empty_reads.saturating_add(1) } else { 0 };
        if is_first && !is_full {
            // Slow passes get at most about a fifth of the time. One slow read may be a coincidence.
            let took = page.took.min(std::mem::replace(&mut self.last_first_read, page.took));
            self.next_read = now.plus((4 * took.saturating_sub(QUICK_READ)).min(PAUSE_MAX));
        }
        is_full
    }

    /// Limits the cost of polling an idle table whose pending rows have no index.
    fn pause_if_idle(&mut self, took: Duration, now: Monotonic) {
        // Several slow polls in a row are no coincidence, and no aftermath of a backlog.
        self.recent_reads.rotate_left(1);
        self.recent_reads[0] = took;
        let took = self.recent_reads.into_iter().min().unwrap_or_default();
        if self.empty_reads > 1 && took > QUICK_READ {
            self.next_read = now.plus((IDLE_PAUSE_FACTOR * took).min(IDLE_PAUSE_MAX));
        }
    }
}

impl Read {
    async fn run(&self, session: &mut Session<'_>, layout: &Layout) -> Result<Page, UnitError> {
        let (excluded, others) = self.held.split_at(self.held.len().min(EXCLUDED_MAX));
        let others: HashSet<&String> = others.iter().collect();
        let words = [
            ("onward", self.after.is_some()),
            ("excluding", !excluded.is_empty()),
            ("passing", self.passing),
        ];
        let mut select = (layout.query(sql::INTAKE_READ, &words).set("limit", self.limit))
            .cases("held", layout.pad_list(excluded).map(|id| layout.key.bind(id)));
        if let Some(cursor) = &self.after {
            select = layout.bind_cursor(select, cursor);
        }
        let mut page = Page::default();
        let mut bytes = 0_usize;
        let began = Instant::now();
        let take = &mut |row| {
            let found = layout.decode_row(&row)?;
            bytes = bytes.saturating_add(found.key.bytes);
            page.is_cut |= bytes > self.bytes_max && page.seen > 0;
            if !page.is_cut {
                page.seen += 1;
                let last = page.last.get_or_insert_default();
                last.id.clone_from(&found.key.id);
                last.sequence.clone_from(&found.sequence);
                page.rows.extend((!others.contains(&found.key.id)).then_some(found));
            }
            Ok(())
        };
        select.each(session, take).await?;
        page.took = began.elapsed();
        if !layout.has_unique_id {
            let mut ids = HashSet::new();
            page.rows.retain(|row| ids.insert(row.key.id.clone()));
        }
        if layout.reading.is_ordered {
            // The transaction that passes the rows on reads their payloads.
            return Ok(page);
        }
        let large: Vec<Key> = page.rows.extract_if(.., |row| row.is_partial).map(|row| row.key).collect();
        page.rows.extend(layout.fetch(session, &large).await?);
        Ok(page)
    }
}
