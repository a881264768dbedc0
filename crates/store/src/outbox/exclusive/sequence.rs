//! Fetches the rows for the leader in exclusive mode, in the order of their `sequence`. The table must have the
//! *order index*, which lists its NEW rows in that order.
//!
//! Each request of the relay engine reads one page without locks. Usually the engine gets that page as it is, and
//! the rows stay NEW. If a row may be locked, has a large payload or needs a claim, a transaction locks the page's
//! rows and reads them again.
//!
//! The leader makes the decisions, and `core/src/leader/sequence.rs` explains its terms. In short, a *pass* is
//! one scan of the due rows, and its *horizon* is the sequence at which it ends. A *stray claim* is a SENDING row
//! that this leader has not claimed.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;

use consign_core::leader::sequence::{Fetched, Page, PageDecision, Plan, Read};
use consign_core::leader::{FetchMode, Held};
use consign_core::lease::ClaimRequest;
use consign_core::ports::{Claimed, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;

use super::LeaderTable;
use super::unclaimed::UnclaimedKey;
use crate::driver::database::{Database, LONG_LIST, Purpose};
use crate::driver::rendered::Sql;
use crate::driver::session::{Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::relay::claim::{DueRow, into_claims, mark, read_unclaimed, rows_that_fit};
use crate::outbox::relay::lanes::bind_lanes;
use crate::outbox::relay::leader_lease::hex;
use crate::outbox::relay::leadership::Leadership;
use crate::outbox::relay::rejected_rows::SkippedIds;
use crate::sql;
use crate::statement::padded;

/// Lower than every sequence. It also keeps a list from being empty.
const NO_SEQUENCE: i64 = i64::MIN;

/// The statements that read by sequence.
#[derive(Debug)]
pub(super) struct SequenceStatements {
    /// Finds the highest sequence of the NEW rows.
    horizon: Sql,
    /// Indexed by whether the read has a horizon, whether it leaves out event types, and whether it leaves out lanes.
    read: [[[Sql; 2]; 2]; 2],
    /// Counts the listed rows that no other transaction has locked.
    unlocked: Sql,
    /// Reads the listed rows with payloads of any size.
    large_rows: Sql,
    /// The highest sequence of a locked row that the log has named. Every pass skips such a row again.
    last_logged_lock: AtomicI64,
}

impl SequenceStatements {
    pub(super) fn new(render: impl Fn(sql::File, &[(Flag, bool)]) -> Sql) -> Self {
        let read = |has_horizon| {
            [false, true].map(|excludes_types| {
                [false, true].map(|excludes_lanes| {
                    let flags = [
                        (Flag::HORIZON, has_horizon),
                        (Flag::EXCLUDING_TYPES, excludes_types),
                        (Flag::EXCEPT_LANES, excludes_lanes),
                    ];
                    render(sql::SEQUENCE_READ, &flags)
                })
            })
        };
        Self {
            horizon: render(sql::SEQUENCE_HORIZON, &[]),
            read: [false, true].map(read),
            unlocked: render(sql::SEQUENCE_UNLOCKED, &[]),
            large_rows: render(sql::CLAIM_READ, &[]),
            last_logged_lock: NO_SEQUENCE.into(),
        }
    }
}

/// The inputs of one claim.
pub(super) struct SequenceFetch {
    pub(super) leadership: Arc<Leadership>,
    pub(super) table: Arc<LeaderTable>,
    pub(super) statements: Arc<SequenceStatements>,
    pub(super) request: ClaimRequest,
    pub(super) leader_token: u128,
}

/// A due row of a page.
struct SequencedRow {
    due: DueRow,
    sequence: i64,
    /// Takes the place of a lease for a row that stays NEW: the row becomes SENT only if it is still unchanged.
    checksum: i64,
    may_be_locked: bool,
}

/// The next rows, in their order.
struct SequencedPage {
    read: Read,
    rows: Vec<SequencedRow>,
    /// Whether further rows may follow.
    more: bool,
}

/// The result of the part of a claim that needs no transaction.
enum UnlockedRead {
    Nothing(Claimed),
    /// The page may lack an earlier row, so the leader must plan again.
    Discarded,
    Rows(Fetched),
    RowsToLock(SequencedPage),
}

/// Chooses the transaction for the queries of `plan`. Without a backlog, planning a read costs PostgreSQL almost as much
/// as running it.
fn purpose_of(plan: &Plan, store: &Database) -> Purpose {
    match plan {
        _ if store.dialect().autocommits => Purpose::Autocommit,
        Plan::Read(read) if read.horizon.is_none() && read.excluded.len() < LONG_LIST => Purpose::OrderedRead,
        Plan::Read(_) | Plan::FindHorizon | Plan::Wait(_) => Purpose::Claim,
    }
}

impl SequenceFetch {
    /// Fetches the rows for the request, and registers them with the leader's state.
    pub(super) async fn run(self, store: &Database) -> Result<Claimed, StoreError> {
        let this = Arc::new(self);
        let fetched = loop {
            let plan = match this.plan() {
                Plan::Wait(claimed) => return Ok(claimed),
                plan @ (Plan::FindHorizon | Plan::Read(_)) => plan,
            };
            let fetch = Arc::clone(&this);
            let found = store.transact(purpose_of(&plan, store), move |session| {
                async move { fetch.without_locks(session, plan).await }.boxed()
            });

            match found.await? {
                UnlockedRead::Nothing(claimed) => return Ok(claimed),
                UnlockedRead::Discarded => {}
                UnlockedRead::Rows(fetched) => break fetched,
                UnlockedRead::RowsToLock(page) => {
                    let page = Arc::new(page);
                    let attempt = |rejected| {
                        let fetch = Arc::clone(&this);
                        let page = Arc::clone(&page);
                        store.transact(Purpose::Claim, move |session| {
                            async move { fetch.with_locks(session, &page, &rejected).await }.boxed()
                        })
                    };
                    break this.table.prepared.rejected_rows.run_without_rejected(attempt).await?;
                }
            }
        };

        let now = this.leadership.now();
        Ok(this.leadership.leader().receive_in_sequence(now, this.leader_token, fetched))
    }

    fn plan(&self) -> Plan {
        self.leadership.leader().plan_read(self.leadership.now(), &self.request)
    }

    /// Follows the leader's plans until one reads a page or says to wait. Takes the page's rows unless they need
    /// locks.
    async fn without_locks(
        &self,
        session: &mut Session<'_>,
        mut plan: Plan,
    ) -> Result<UnlockedRead, UnitError> {
        let page = loop {
            match plan {
                Plan::Wait(claimed) => return Ok(UnlockedRead::Nothing(claimed)),
                Plan::FindHorizon => {
                    let row = query(&self.statements.horizon).fetch_optional(session).await?;
                    let horizon = row.map(|row| row.get("position")).transpose()?;
                    self.leadership.leader().set_horizon(horizon);
                }
                Plan::Read(read) => match self.read_page(session, read).await? {
                    Some(page) => break page,
                    None => return Ok(UnlockedRead::Discarded),
                },
            }
            plan = self.plan();
        };
        if !page.rows.is_empty() && self.needs_locks(session, &page).await? {
            return Ok(UnlockedRead::RowsToLock(page));
        }
        let last = page.rows.last().map(|row| row.sequence);
        let fetched = self.hand_over(session, &page.read, page.rows, page.more).await?;
        Ok(UnlockedRead::Rows(Fetched { last, ..fetched }))
    }

    /// Returns the rows that fit the request, or `None` if the page is discarded because it may lack an earlier row.
    async fn read_page(
        &self,
        session: &mut Session<'_>,
        read: Read,
    ) -> Result<Option<SequencedPage>, UnitError> {
        let Self { leadership, request, .. } = self;
        let prepared = &*self.table.prepared;
        // Each of these lists gets a value that matches no row, so that it is never empty.
        let excluded = [&read.excluded[..], &[NO_SEQUENCE]].concat();
        let tokens: Vec<String> = read.own_claims.iter().chain([&0]).map(|token| hex(*token)).collect();
        let lanes = request.quotas.as_ref().map_or(&[][..], |quotas| &quotas.except);
        let text = &self.statements.read[usize::from(read.horizon.is_some())]
            [usize::from(!read.excluded_types.is_empty())][usize::from(!lanes.is_empty())];
        let select = bind_lanes(query(text), lanes)
            .cases("sequences", padded(&excluded))
            .cases("tokens", padded(&tokens))
            .cases("types", padded(&read.excluded_types).map(|name| name.clone().into_bytes()))
            .set("first", read.after.unwrap_or(NO_SEQUENCE))
            .set("last", read.horizon)
            .set("limit", request.limit);

        let began = Instant::now();
        let found = select.fetch_all(session).await?;
        let page = Page {
            is_full: found.len() >= request.limit as usize,
            has_stray_claims: found.first().map(|row| row.get("has_stray_claims")).transpose()?,
            took: began.elapsed(),
        };

        if page.has_stray_claims == Some(true) && !leadership.leader().has_seen_stray_claims() {
            tracing::warn!(
                relay = leadership.relay,
                "to keep the order, the leader waits until the events of an earlier claim are settled or their lease expires"
            );
        }
        if leadership.leader().review_page(leadership.now(), request, page) == PageDecision::Discard {
            return Ok(None);
        }

        let mut rows = Vec::with_capacity(found.len());
        for row in found {
            let Some(due) = DueRow::read(&row, prepared)? else { continue };
            rows.push(SequencedRow {
                due,
                sequence: row.get("position")?,
                checksum: row.get("checksum")?,
                may_be_locked: row.get("may_be_locked")?,
            });
        }

        rows.sort_unstable_by_key(|row| row.sequence);
        let fitting = rows_that_fit(rows.iter().map(|row| &row.due), prepared, request);
        let more = page.is_full || fitting < rows.len();
        rows.truncate(fitting);
        Ok(Some(SequencedPage { read, rows, more }))
    }

    /// Returns whether the page has to go through [`Self::with_locks`].
    async fn needs_locks(&self, session: &mut Session<'_>, page: &SequencedPage) -> Result<bool, UnitError> {
        let rejected = self.table.prepared.rejected_rows.skipped();
        let is_plain = |row: &SequencedRow| {
            !row.may_be_locked && !row.due.needs_claim() && !self.must_skip(row, &rejected)
        };
        // The other modes claim every row, because other relays are claiming too, or because the previous leader
        // may have published the rows.
        if page.read.mode != FetchMode::Read || !page.rows.iter().all(is_plain) {
            return Ok(true);
        }
        if session.dialect().shows_row_locks {
            return Ok(false);
        }
        // This database does not show locks to a plain read, so count the rows that can be locked.
        let keys: Vec<_> = page
            .rows
            .iter()
            .map(|row| UnclaimedKey { id: &row.due.id, sequence: Some(row.sequence), checksum: row.checksum })
            .collect();
        let mut unlocked = 0;
        for count in self.table.bind_rows(|| query(&self.statements.unlocked), keys) {
            for row in count.fetch_all(session).await? {
                unlocked += row.get::<i64>("unlocked")?;
            }
        }
        Ok(usize::try_from(unlocked) != Ok(page.rows.len()))
    }

    /// Returns whether the database rejects updates of the row, or the engine holds an earlier row with its id.
    fn must_skip(&self, row: &SequencedRow, rejected: &SkippedIds) -> bool {
        rejected.contains(&row.due.id) || !self.leadership.leader().is_free(&row.due.id)
    }

    /// Locks the page's rows, and takes them as they are now. A row that is no longer due counts as locked, and the next
    /// read does not return it.
    async fn with_locks(
        &self,
        session: &mut Session<'_>,
        page: &SequencedPage,
        rejected: &SkippedIds,
    ) -> Result<Fetched, UnitError> {
        let wanted: Vec<&SequencedRow> =
            page.rows.iter().filter(|row| !self.must_skip(row, rejected)).collect();
        let ids: Vec<&str> = wanted.iter().map(|row| row.due.id.as_str()).collect();
        let mut current = self.lock_due_rows(session, &ids).await?;
        let locked_by_others: Vec<i64> =
            wanted.iter().filter(|row| !current.contains_key(&row.due.id)).map(|row| row.sequence).collect();

        // The page ends before the first locked row that the leader still waits for. Earlier locked rows are
        // skipped.
        let awaited = self.leadership.leader().awaited_lock(self.leadership.now(), &locked_by_others);
        let before_awaited =
            &page.rows[..page.rows.partition_point(|row| awaited.is_none_or(|end| row.sequence < end))];
        if let Some(row) =
            before_awaited.iter().rfind(|row| locked_by_others.binary_search(&row.sequence).is_ok())
            && self.statements.last_logged_lock.fetch_max(row.sequence, Ordering::Relaxed) < row.sequence
        {
            tracing::warn!(
                relay = self.leadership.relay,
                event_id = row.due.id.as_str(),
                "later events overtake this event, because another transaction keeps its row locked: end that transaction"
            );
        }

        let reread = |row: &SequencedRow| {
            let (due, checksum) = current.remove(&row.due.id)?;
            Some(SequencedRow { due, checksum, ..*row })
        };
        let mut rows: Vec<SequencedRow> = before_awaited.iter().filter_map(reread).collect();
        let skipped = before_awaited.len() - rows.len();
        let unread = rows.iter_mut().map(|row| &mut row.due).collect();
        read_unclaimed(session, &self.table.prepared, &self.statements.large_rows, unread).await?;

        let fetched = self.hand_over(session, &page.read, rows, page.more || awaited.is_some()).await?;
        Ok(Fetched { last: before_awaited.last().map(|row| row.sequence), skipped, ..fetched })
    }

    /// Locks the listed rows that are still due and unlocked. Returns them by id, with their checksums.
    async fn lock_due_rows(
        &self,
        session: &mut Session<'_>,
        ids: &[&str],
    ) -> Result<HashMap<String, (DueRow, i64)>, UnitError> {
        let prepared = &*self.table.prepared;
        let select = query(&self.table.lock_rows).list("ids", prepared.ids.bind_all(ids.iter().copied()));
        let mut rows = HashMap::with_capacity(ids.len());
        for row in select.fetch_all(session).await? {
            if let Some(due) = DueRow::read(&row, prepared)? {
                rows.insert(due.id.clone(), (due, row.get("checksum")?));
            }
        }
        Ok(rows)
    }

    /// Claims the rows that need it, and converts all of them for the engine.
    async fn hand_over(
        &self,
        session: &mut Session<'_>,
        read: &Read,
        rows: Vec<SequencedRow>,
        more: bool,
    ) -> Result<Fetched, UnitError> {
        let Self { leadership, request, .. } = self;
        let prepared = &*self.table.prepared;
        if rows.is_empty() {
            return Ok(Fetched { more, ..Fetched::default() });
        }

        failpoint::pass("claim.after_select");
        let token = request.token().bits();
        let until = leadership.now().plus(request.length);
        let is_claimed = |row: &SequencedRow| read.mode != FetchMode::Read || row.due.needs_claim();
        let hold = |row: &SequencedRow| {
            let checksum = (!is_claimed(row)).then_some(row.checksum);
            (row.due.id.clone(), Held { token, until, checksum })
        };
        let held = rows.iter().map(hold).collect();
        let sequences = rows.iter().map(|row| row.sequence).collect();

        let claimed_ids: Vec<String> =
            rows.iter().filter(|row| is_claimed(row)).map(|row| row.due.id.clone()).collect();
        mark(session, prepared, request, &claimed_ids, Some(self.leader_token)).await?;
        let due = rows.into_iter().map(|row| row.due).collect();
        let claimed = into_claims(session, prepared, request, due, read.may_repeat).await?;
        Ok(Fetched { taken: (claimed, held), sequences, more, ..Fetched::default() })
    }
}
