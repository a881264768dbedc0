//! The leader's reads. A *pass* reads the pending rows in the order of their sequence and id, and the next pass finds
//! the rows that committed behind it. No position is stored, so none can skip an event.
//!
//! In ordered mode, a pass is a single read. A row that committed behind a cursor could otherwise be overtaken by the
//! next row of its aggregate.
//!
//! Two kinds of rows look pending without being due:
//!
//! - A row that cannot be read or written is skipped for a growing time (*passed by*, in `consign_passed_by`).
//! - On MySQL, deleting is slower than publishing. So during a backlog, the leader only lists the sent rows in a
//!   *receipt*, and deletes them between two passes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::SourceOutbox;
use super::expression::failure_of_expression;
use super::key::Key;
use super::layout::Layout;
use super::page::{EXCLUDED_MAX, Page, Read};
use super::removal::{Leased, Removal};
use super::row::Found;
use super::term::{Held, PAUSE_MAX, Pass, Term};
use crate::driver::database::{Backend, Purpose};
use crate::sql;

/// The number of receipts that are cleared between two reads.
const RECEIPTS_PER_CLAIM: usize = 4;
/// How long a new pass waits for the settles of the last one, if it would otherwise read their rows again.
const SETTLE_WAIT: Duration = Duration::from_millis(500);
/// The shortest interval between two searches for copies that an operator, a sweep or an earlier leader has changed.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
const RECORD_INTERVAL: Duration = Duration::from_secs(2);

impl<D: Backend> SourceOutbox<D> {
    /// Returns the next events of the source table.
    pub(super) async fn take(&self, leased: &Leased, request: &ClaimRequest) -> Result<Claimed, StoreError> {
        self.follow_all_copies(leased).await?;
        if self.now() < self.term().next_read || !self.begin_term(leased).await? {
            return Ok(Claimed::default());
        }
        self.record_progress(leased).await?;
        // While receipts remain, the old pass goes on reading at its cursor. A deferred row counts as progress for
        // the engine, which then claims again at once.
        let is_clearing = self.has_receipts_after_clearing(leased).await?;
        let clearing = Claimed { more: is_clearing, deferred: is_clearing.into(), ..Claimed::default() };
        if is_clearing && self.term().pass.cursor.is_none() {
            return Ok(clearing);
        }
        let read = Arc::new(self.plan(&leased.layout, request));
        let is_first = read.after.is_none();
        let may_wait = is_first && self.now() < self.term().pass.began.plus(SETTLE_WAIT);
        let must_wait = may_wait && read.held.len() > EXCLUDED_MAX;
        self.term().pass.is_waiting = must_wait;
        if must_wait {
            return Ok(Claimed::default());
        }

        let mut page = self.page(leased, Arc::clone(&read)).await.inspect_err(|error| {
            // A statement timeout counts as contention, and fewer rows may be quick enough.
            if matches!(error, StoreError::Contended(_)) {
                self.term().limit = read.limit / 4;
            }
        })?;
        failpoint::pass("claim.after_select");
        let new_rows = page.rows.iter().filter(|row| row.key.tries == 0).count() as u64;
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
        term.unrecorded_rows += new_rows;
        term.to_inherit -= inherited;
        let is_full = term.advance(&read, &mut page, now);
        if self.table().keeps_rows() {
            term.pause_if_idle(page.took, now);
        }
        if self.ordered.is_some() {
            term.pass.in_backlog = false;
        }
        drop(term);
        Ok(Claimed {
            more: is_full || is_clearing || inherited > 0,
            deferred: clearing.deferred + page.seen as usize - page.rows.len(),
            claims: self.hold_rows(page.rows, request),
            malformed: Vec::new(),
        })
    }

    /// Remembers that the relay holds the rows, and returns their claims.
    fn hold_rows(&self, rows: Vec<Found>, request: &ClaimRequest) -> Vec<Claim> {
        let token = request.token().bits();
        let until = self.now().plus(request.length);
        let mut term = self.term();
        let pass = term.pass.number;
        let repeated = term.repeating_passes > 0;
        let mut claims = Vec::with_capacity(rows.len());
        for row in rows {
            let delay = row.delay();
            let Found { key, event: Ok(mut event), age, .. } = row else { continue };
            if repeated || key.tries > 0 {
                event.mark_repeat();
            }
            self.intake.label(&mut event, token);
            term.held.insert(Arc::clone(&key.id), Held { key, token, pass, until, repeated });
            claims.push(request.claim(event, 1, age).delayed(delay));
        }
        claims
    }

    /// Takes the rows out of `rows` that the leader does not publish directly: it passes them by, or passes them to
    /// the retry table. Returns how many of them a crashed leader may have held.
    async fn hand_over(&self, leased: &Leased, rows: &mut Vec<Found>) -> Result<usize, StoreError> {
        let is_ordered = self.ordered.is_some();
        // In ordered mode, an unreadable row must fail in its turn, so that it blocks the rest of its aggregate.
        let unreadable = rows.extract_if(.., |row| row.event.is_err() && !is_ordered);
        let unreadable: Vec<_> = unreadable.filter_map(|row| Some((row.key, row.event.err()?))).collect();
        if !unreadable.is_empty() {
            // A changed column may be the cause, so the table is inspected again.
            self.intake.layout.clear();
            leased.pass_by(&unreadable).await?;
        }
        let queued = rows.extract_if(.., |row| is_ordered || row.key.has_dead_copy);
        let queued: Vec<Key> = queued.map(|row| row.key).collect();
        if is_ordered {
            self.term().fresh_copies = queued.iter().map(|row| Arc::clone(&row.id)).collect();
        }
        let inherited = rows.len().min(self.term().to_inherit);
        let inherited: Vec<Key> = rows.drain(..inherited).map(|row| row.key).collect();
        for (keys, how) in [(&queued, Removal::Enqueue), (&inherited, Removal::Inherit)] {
            if !keys.is_empty() {
                leased.remove(keys, how).await?;
                // The rows may sort before the place where the retry table's last claim ended.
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
        let confirmed = self.term().edits.confirmed.clone();
        let is_done = leased.follow_copies(None, &confirmed).await?;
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
            if !std::mem::replace(&mut term.has_logged_adoption, true) {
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
            recorded_open_terms: state.open_terms + 1,
            pass: Pass { began: self.now(), ..Pass::default() },
            limit: u32::MAX,
            ..Term::default()
        };
        Ok(true)
    }

    /// Records the end of a term without a crash.
    pub(super) async fn end_term(&self, leased: &Leased) -> Result<(), StoreError> {
        let open_terms = self.term().current_open_terms();
        if self.term().token == Some(leased.token) {
            self.record(leased, open_terms - 1).await?;
            self.term().token = None;
        }
        Ok(())
    }

    /// Updates `consign_intake` at once if the open terms have changed, and otherwise at intervals.
    async fn record_progress(&self, leased: &Leased) -> Result<(), StoreError> {
        let open_terms = {
            let now = self.now();
            let mut term = self.term();
            let has_news = term.unrecorded_rows > 0 && now >= term.next_record;
            if term.current_open_terms() == term.recorded_open_terms && !has_news {
                return Ok(());
            }
            // The last receipt of the previous leader may have committed after this term began.
            term.has_receipts |= leased.layout.has_flag("receipts");
            term.current_open_terms()
        };
        self.record(leased, open_terms).await.map(drop)
    }

    /// Returns false if the lease is lost.
    async fn record(&self, leased: &Leased, open_terms: u64) -> Result<bool, StoreError> {
        let rows = self.term().unrecorded_rows;
        let update = leased.bind_leader(leased.layout.query(sql::INTAKE_CHANGE, &[]));
        let changed = self.intake.execute(update.set("open_terms", open_terms).set("met", rows)).await?;
        let mut term = self.term();
        term.recorded_open_terms = open_terms;
        term.unrecorded_rows = 0;
        term.next_record = self.now().plus(RECORD_INTERVAL);
        Ok(changed == 1)
    }

    /// If this pass is over, clears some receipts, and begins the next pass after the last of them. Returns true if
    /// that has to wait for further receipts.
    async fn has_receipts_after_clearing(&self, leased: &Leased) -> Result<bool, StoreError> {
        if self.term().pass.in_backlog {
            return Ok(false);
        }
        if self.term().has_receipts {
            // Wait for a receipt that is being written. No further one begins, now that the pass is over.
            drop(self.shared.writing_receipt.lock().await);
            if !leased.clear_receipts(RECEIPTS_PER_CLAIM).await? {
                return Ok(true);
            }
        }
        let mut term = self.term();
        if term.pass.is_waiting {
            return Ok(false);
        }
        if term.pass.reached_end {
            term.repeating_passes = term.repeating_passes.saturating_sub(1);
            term.to_inherit = 0;
        }
        term.pass = Pass { number: term.pass.number + 1, began: self.now(), ..Pass::default() };
        term.has_receipts = false;
        Ok(false)
    }

    fn plan(&self, layout: &Layout, request: &ClaimRequest) -> Read {
        let now = self.now();
        let mut term = self.term();
        term.expire(now);
        // If ids can repeat, a row ahead of the cursor may have the id of a held one, and must wait for it.
        let earlier = term.held.values().filter(|held| held.pass < term.pass.number || !layout.has_unique_id);
        Read {
            after: term.pass.cursor.clone(),
            held: earlier.map(|held| Arc::clone(&held.key.id)).collect(),
            has_skipped_rows: self.intake.passing.load(Ordering::Relaxed),
            expects_medium_rows: term.expects_medium_rows,
            limit: request.limit.min(term.limit.max(1)),
            bytes_max: request.bytes_max,
        }
    }

    /// Runs the read. In a quiet table, a cheaper query first checks whether there is any row.
    async fn page(&self, leased: &Leased, read: Arc<Read>) -> Result<Page, StoreError> {
        let store = self.intake.outbox.store();
        let layout = Arc::clone(&leased.layout);
        let is_idle = {
            let term = self.term();
            term.empty_passes > 1 && term.held.is_empty() && !read.has_skipped_rows
        };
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
                return Ok(Page::empty(took));
            }
        }
        let needs_no_transaction = layout.dialect.autocommits || layout.dialect.locks_all;
        let purpose = if needs_no_transaction { Purpose::Poll } else { Purpose::Claim };
        let again = Arc::clone(&read);
        let reading =
            store.transact(purpose, move |session| async move { read.run(session, &layout).await }.boxed());
        match reading.await {
            Err(error) if self.table().has_expressions() && failure_of_expression(&error).is_some() => {
                let layout = Arc::clone(&leased.layout);
                store
                    .read(move |session| async move { again.run_isolating(session, &layout).await }.boxed())
                    .await
            }
            page => page,
        }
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
