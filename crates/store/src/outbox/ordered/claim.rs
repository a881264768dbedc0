//! An ordered claim: read, plan, lock, mark and postpone rows in one short transaction.
//!
//! The *head* of an aggregate is its earliest NEW row, and a *chain* is the head with the rows that directly
//! follow it, without the scheduled ones. A claim takes only chains. This file runs the statements, and
//! `core/src/chain_plan.rs` chooses the rows.
//!
//! To *defer* a row is to postpone it, because an earlier row of its aggregate blocks it.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use consign_core::chain_plan::{
    DEAD_DELAY, Limits, Planned, Schedule, WOKEN_DELAY, Waiting, chains_wanted, in_places, plan, unbroken,
};
use consign_core::failure::FailureReason;
use consign_core::lanes::{Lane, Quotas};
use consign_core::lease::{Claim, ClaimRequest};
use consign_core::ports::{Claimed, Followers, StoreError};
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::followers::{FollowerWatch, SHORT_DELAY_MAX};
use super::quick::QUICK_ROWS_MAX;
use super::{ChainStatements, OrderedStatements};
use crate::driver::database::{Database, Purpose};
use crate::driver::session::{Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::order::OrderSettings;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::claim::{RowHistory, decode_row, mark};
use crate::outbox::relay::duplicate_ids::{self, POSTPONEMENT};
use crate::outbox::relay::lanes::LaneQuery;
use crate::outbox::relay::rejected_rows::SkippedIds;
use crate::outbox::row::StoredRow;
use crate::statement::padded;
use crate::table::numbers::count;
use crate::table::numbers::micros;

/// Maximum number of chains that one statement reads.
const CHAINS_MAX: usize = 32;
/// The most followers that a claim postpones beyond its page. Other events wait for that update.
const LATER_FOLLOWERS_MAX: u32 = 2_000;
/// The most rows that one statement postpones.
const POSTPONED_MAX: usize = 4_096;
/// The most rows that are read of a chain that begins with delayed rows, to find the place of the first.
const DELAYED_ROWS_MAX: u32 = 4_096;
/// A row with a shorter delay was never scheduled; see `@is_scheduled` in `ordered_macros.sql`.
const SCHEDULE_MIN: Duration = Duration::from_secs(10);

/// Everything that one ordered claim needs.
pub(super) struct OrderedClaim {
    pub(super) prepared: Arc<Prepared>,
    pub(super) statements: Arc<OrderedStatements>,
    pub(super) settings: OrderSettings,
    /// The relay's partitions as a comma-separated list; `None` if the claim may take any aggregate.
    pub(super) partitions: Option<String>,
    /// The leader's lease, if the outbox is the retry table of a source table.
    pub(super) leader_token: Option<u128>,
    /// A page normally has more rows than the claim takes, in case some are blocked. If this is set it has no more,
    /// because the database would read their large payloads in vain.
    pub(super) has_large_rows: bool,
    pub(super) watch: Arc<FollowerWatch>,
    /// Rows of the aggregates whose first follower may have to be woken.
    pub(super) to_check: Vec<String>,
}

impl OrderedClaim {
    /// Runs the claim in one transaction, and returns its rows only after COMMIT.
    pub(super) fn run<'a>(
        self: &'a Arc<Self>,
        database: &'a Database,
        request: &'a Arc<ClaimRequest>,
    ) -> BoxFuture<'a, Result<Claimed, StoreError>> {
        Box::pin(async move {
            let unit = |skipped: SkippedIds| {
                let claiming = Arc::clone(self);
                let request = Arc::clone(request);
                database.transact(Purpose::Claim, move |session| {
                    async move { claiming.claim(session, &skipped, &request).await }.boxed()
                })
            };
            self.prepared.rejected_rows.run_without_rejected(unit).await
        })
    }

    /// The body of the transaction. `skipped` has the ids of rows whose update the database rejected earlier.
    async fn claim(
        &self,
        session: &mut Session<'_>,
        skipped: &BTreeSet<String>,
        request: &ClaimRequest,
    ) -> Result<Claimed, UnitError> {
        // Without locks, read a page of due rows and the chains of their aggregates, and choose the rows.
        let quotas = request.quotas.as_deref();
        let wakes_followers =
            request.finished.is_some() && self.statements.wakes_at_end && self.leader_token.is_none();
        let confirmed_types = request.confirmed_types.as_deref();
        let mut limits = Limits {
            quotas,
            wakes_followers,
            confirmed_types,
            ..Limits::new(request.limit, request.bytes_max)
        };
        self.wake_first_followers(session).await?;
        if self.has_large_rows {
            limits.page = limits.rows;
        }
        let mut page = self.page(session, limits, skipped.len()).await?;
        page.retain(|row| !skipped.contains(&row.head));
        page.truncate(limits.page);
        let full = page.len() >= limits.page;
        if full && request.finished.is_some() {
            self.watch.mark_brief_holds(Instant::now(), &mut page);
        }
        let mut chains = self.chains(session, &chains_wanted(&page, limits)).await?;
        for row in chains.values_mut().flatten().filter(|row| row.was_postponed && wakes_followers) {
            row.wait_micros = 0;
        }
        let mut deferred = self.postpone_duplicate_ids(session, &mut page, &mut chains).await?;
        let mut plan = plan(&page, &chains, limits);

        // Lock the chosen rows, cut each chain at its first row that is unavailable, and mark the rest
        // SENDING.
        let mut histories = HashMap::new();
        let mut rows = self.lock(session, &plan.rows, &mut histories).await?;
        let mut check = request.quota_check();
        let mut taken = unbroken(&plan.rows, |row| {
            rows.contains_key(&row.id) && !skipped.contains(&row.id) && check.admits(row.lane.as_ref())
        });
        plan.left.append(&mut check.into_left());
        let lost = self.find_lost_aggregates(session, &taken, &histories).await?;
        taken.retain(|row| !lost.contains(&row.head));
        let ids: Vec<String> = taken.iter().map(|row| row.id.clone()).collect();
        let crash_point = |point| (!ids.is_empty()).then(|| failpoint::pass(point));
        crash_point("claim.after_select");
        mark(session, &self.prepared, request, &ids, self.leader_token).await?;

        // Postpone blocked rows, so that they do not fill the next page.
        if let Some(first) = &plan.crowding_follower
            && let Some(ids) = plan.deferred.values_mut().find(|ids| ids.contains(first))
        {
            self.add_later_followers(session, first, ids, limits.page).await?;
        }
        for (delay, ids) in &plan.deferred {
            deferred += self.defer(session, *delay, ids).await?;
        }
        self.watch.add(plan.awaited_heads);

        let is_filtered = quotas.is_some_and(Quotas::is_filtered);
        let has_seen_all = !(full || plan.more || is_filtered) && deferred == 0 && plan.left.is_empty();
        // A retry table's claim has not seen the source table.
        let followers = if has_seen_all && self.leader_token.is_none() {
            Followers::of_rows_left(page.len().saturating_sub(taken.len()))
        } else {
            Followers::Unknown
        };
        if let Some(quick) = &self.statements.quick {
            quick.set_is_outgrown(!has_seen_all || !chains.is_empty() || page.len() > QUICK_ROWS_MAX / 2);
        }

        // Build the claims, in the order of the plan.
        let rows = taken.into_iter().filter_map(|planned| {
            let row = rows.remove(&planned.id)?;
            Some((StoredRow { suspect: plan.suspect, ..row }, planned.head.clone()))
        });
        let mut claimed = self.settings.into_claims(rows, request, plan.more || full);
        let with_history = |claim: Claim| {
            let history = histories.get(claim.event().id.as_str()).copied().unwrap_or_default();
            history.add_to(claim, &self.prepared)
        };
        claimed.claims = claimed.claims.into_iter().map(with_history).collect();
        crash_point("claim.before_commit");
        Ok(Claimed { deferred, left: plan.left, followers, ..claimed })
    }

    /// Wakes the first row of each aggregate in `to_check`, if it was postponed and nothing precedes it any more.
    async fn wake_first_followers(&self, session: &mut Session<'_>) -> Result<(), UnitError> {
        let Some(followers) = self.statements.followers.as_ref().filter(|_| !self.to_check.is_empty()) else {
            return Ok(());
        };
        let any = query(&followers.any).set("within", micros(2 * WOKEN_DELAY));
        if any.fetch_optional(session).await?.is_none() {
            return Ok(());
        }

        let wanted: Vec<_> = self.to_check.iter().map(|id| (id.clone(), 1)).collect();
        let firsts = self.chains(session, &wanted).await?.into_values().flatten();
        let is_free = |row: &Waiting| row.is_only_postponed() && row.wait_micros > 0;
        let ids: Vec<String> =
            firsts.filter(is_free).map(|row| row.id).collect::<BTreeSet<_>>().into_iter().collect();
        let locked = self.lock_ids(session, &ids).await?;
        let wake = query(&followers.wakes[1]).list("ids", locked.iter().map(|id| self.prepared.ids.bind(id)));
        wake.execute(session).await?;
        Ok(())
    }

    /// Adds the due rows behind the follower `first` to `ids`, the rows that are postponed with it.
    async fn add_later_followers(
        &self,
        session: &mut Session<'_>,
        first: &str,
        ids: &mut Vec<String>,
        page_rows: usize,
    ) -> Result<(), UnitError> {
        let Some(followers) = &self.statements.followers else { return Ok(()) };
        let id_column = &self.prepared.ids;
        let select =
            query(&followers.later).set("id", id_column.bind(first)).set("limit", LATER_FOLLOWERS_MAX);
        let before = ids.len();
        for row in select.fetch_all(session).await? {
            if row.get::<bool>("is_due")? {
                ids.extend(id_column.find(&row, "event_id")?);
            }
        }
        ids.sort_unstable();
        ids.dedup();
        self.watch.has_found_crowd.store(ids.len() > before + page_rows, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the heads of the aggregates that another claim has taken or is taking, although the rows `taken` are locked.
    ///
    /// That needs a scheduled row, which one claim has left out while the other finds it due. Both claims lock the
    /// head, and then look for a SENDING row again. Other aggregates cost no statement.
    async fn find_lost_aggregates(
        &self,
        session: &mut Session<'_>,
        taken: &[&Planned],
        histories: &HashMap<String, RowHistory>,
    ) -> Result<HashSet<String>, UnitError> {
        // The history of an oversized row is not read.
        let may_have_schedule = |row: &Planned| {
            row.payload_bytes > self.prepared.payload_bytes_max
                || histories.get(&row.id).is_some_and(|history| history.delay >= SCHEDULE_MIN)
        };
        let mut seen = HashSet::new();
        let first_rows = taken.iter().copied().filter(|row| seen.insert(&row.head));
        let contested: Vec<&Planned> =
            first_rows.filter(|row| row.id != row.head || may_have_schedule(row)).collect();
        if contested.is_empty() {
            return Ok(HashSet::new());
        }

        let left_out: Vec<String> =
            contested.iter().filter(|row| row.id != row.head).map(|row| row.head.clone()).collect();
        let locked: HashSet<String> = self.lock_ids(session, &left_out).await?.into_iter().collect();
        let wanted: Vec<_> = contested.iter().map(|row| (row.head.clone(), 1)).collect();
        let chains = self.chains(session, &wanted).await?;

        let is_kept = |row: &Planned| {
            // A row without an aggregate has no chain.
            let first = chains.get(&row.head).and_then(|chain| chain.first());
            (row.id == row.head || locked.contains(&row.head))
                && first
                    .is_none_or(|first| first.id == row.id && (first.is_ready() || first.is_only_postponed()))
        };
        Ok(contested.into_iter().filter(|row| !is_kept(row)).map(|row| row.head.clone()).collect())
    }

    /// Locks the NEW rows that no other transaction has locked, and returns their ids.
    async fn lock_ids(&self, session: &mut Session<'_>, ids: &[String]) -> Result<Vec<String>, UnitError> {
        let id_column = &self.prepared.ids;
        let mut rows = Vec::new();
        for ids in ids.chunks(POSTPONED_MAX) {
            let select =
                query(&self.statements.defer_lock).cases("ids", padded(ids).map(|id| id_column.bind(id)));
            rows.append(&mut select.fetch_all(session).await?);
        }
        Ok(rows.iter().map(|row| id_column.read(row, 0)).collect::<Result<_, _>>()?)
    }

    /// Postpones rows with duplicate ids and the rows behind them. Returns the number removed from `page`.
    async fn postpone_duplicate_ids(
        &self,
        session: &mut Session<'_>,
        page: &mut Vec<Waiting>,
        chains: &mut BTreeMap<String, Vec<Waiting>>,
    ) -> Result<usize, UnitError> {
        let ids = page.iter().chain(chains.values().flatten()).flat_map(|row| [&row.id, &row.head]);
        let repeated = duplicate_ids::postpone(session, &self.prepared, ids).await?;
        if repeated.is_empty() {
            return Ok(0);
        }
        for row in chains.values_mut().flatten().filter(|row| repeated.contains(&row.id)) {
            row.wait_micros = micros(POSTPONEMENT);
        }
        // The chain of a duplicate head mixes several aggregates, so it cannot be planned.
        let behind = page.extract_if(.., |row| repeated.contains(&row.head));
        let behind: Vec<String> = behind.map(|row| row.id).collect();
        let unique: Vec<String> = behind.iter().filter(|id| !repeated.contains(*id)).cloned().collect();
        self.defer(session, micros(POSTPONEMENT), &unique).await?;
        Ok(behind.len())
    }

    /// Reads a page of due rows and `extra` more.
    async fn page(
        &self,
        session: &mut Session<'_>,
        limits: Limits<'_>,
        extra: usize,
    ) -> Result<Vec<Waiting>, UnitError> {
        let statements = &*self.statements;
        let partitions = self.partitions.as_deref();
        let is_shared = partitions.is_some();
        let limit = u32::try_from(limits.page + extra).unwrap_or(u32::MAX);
        let bind = |select: Query| {
            select.set("partition_count", self.settings.partitions).set("partitions", partitions)
        };
        let reads_newest = self.watch.has_found_crowd.swap(false, Ordering::Relaxed);
        let rows = if let Some(quotas) = limits.quotas.filter(|quotas| quotas.is_filtered() && !reads_newest)
        {
            let render = |file, flags: &[_]| {
                statements.render(&self.prepared, file, &[flags, &[(Flag::SHARED, is_shared)]].concat())
            };
            let lanes = LaneQuery { quotas, file: statements.page_template.0, render: &render, limit };
            statements.filtered_pages[usize::from(is_shared)]
                .fetch(session, &self.prepared, lanes, &bind)
                .await?
        } else {
            let text = match (reads_newest, is_shared) {
                (true, _) => &statements.newest_pages[usize::from(is_shared)],
                (false, true) => &statements.page_shared,
                (false, false) => &statements.page,
            };
            bind(query(text)).set("limit", limit).fetch_all(session).await?
        };

        let due = |row: Waiting| Waiting {
            wait_micros: 0,
            was_postponed: row.was_postponed && limits.wakes_followers,
            ..row
        };
        let rows = rows.iter().filter_map(|row| self.decode_waiting_row(row).transpose());
        Ok(rows.map(|row| row.map(due)).collect::<Result<_, _>>()?)
    }

    /// Reads the chains in `wanted`, each given as its head's id and a number of rows. Returns them by head, and
    /// in the order of their places.
    async fn chains(
        &self,
        session: &mut Session<'_>,
        wanted: &[(String, u32)],
    ) -> Result<BTreeMap<String, Vec<Waiting>>, UnitError> {
        let mut chains = BTreeMap::new();
        let mut to_read = wanted.to_vec();
        while !to_read.is_empty() {
            let mut in_sequence = self.read_chains(session, &to_read).await?;
            to_read.retain_mut(|(head, length)| {
                let Some(rows) = in_sequence.remove(head) else { return false };
                let are_all = rows.len() < *length as usize || *length >= DELAYED_ROWS_MAX;
                let rows = in_places(rows, are_all, |row| row.schedule);
                // If all rows are delayed, a later one may precede them.
                let needs_more = rows.is_empty();
                if needs_more {
                    *length = length.saturating_mul(8).min(DELAYED_ROWS_MAX);
                } else {
                    chains.insert(head.clone(), rows);
                }
                needs_more
            });
        }
        Ok(chains)
    }

    /// Like [`Self::chains`], in the order of the sequence. A chain may have more rows than were asked for.
    async fn read_chains(
        &self,
        session: &mut Session<'_>,
        wanted: &[(String, u32)],
    ) -> Result<BTreeMap<String, Vec<Waiting>>, UnitError> {
        let head = |(head, _): &(String, u32)| self.prepared.ids.bind(head).into_owned();
        let mut selects = Vec::new();
        match &self.statements.chains {
            ChainStatements::Together(text) => {
                // Chains of similar length share one LIMIT, which reads at most twice the rows needed.
                let mut by_length: BTreeMap<u32, Vec<_>> = BTreeMap::new();
                for chain in wanted {
                    by_length.entry(chain.1.next_power_of_two()).or_default().push(head(chain));
                }
                for (length, heads) in by_length {
                    selects.push(query(text).list("heads", heads).set("length", length));
                }
            }
            ChainStatements::Each(text) => selects.extend(wanted.chunks(CHAINS_MAX).map(|part| {
                query(text)
                    .list("heads", part.iter().map(head))
                    .list("lengths", part.iter().map(|(_, length)| *length))
            })),
            ChainStatements::Scanned(text) => {
                let longest = wanted.iter().map(|(_, length)| *length).max();
                selects.push(query(text).list("heads", wanted.iter().map(head)).set("length", longest));
            }
        }

        let mut chains: BTreeMap<String, Vec<Waiting>> = BTreeMap::new();
        for select in selects {
            for row in select.fetch_all(session).await? {
                let Some(row) = self.decode_waiting_row(&row)? else { continue };
                chains.entry(row.head.clone()).or_default().push(row);
            }
        }
        Ok(chains)
    }

    /// Locks and reads the planned rows, skipping locked ones. `histories` gets what a claim needs besides
    /// the event, such as the delay that its producer requested.
    async fn lock(
        &self,
        session: &mut Session<'_>,
        planned: &[Planned],
        histories: &mut HashMap<String, RowHistory>,
    ) -> Result<HashMap<String, StoredRow>, UnitError> {
        let mut rows = HashMap::with_capacity(planned.len());
        let bytes_max = self.prepared.payload_bytes_max;
        let (oversized, readable): (Vec<_>, Vec<_>) =
            planned.iter().partition(|row| row.payload_bytes > bytes_max);
        let ids = &self.prepared.ids;

        // Oversized rows will become DEAD, so lock them without reading their payloads.
        let select =
            query(&self.statements.defer_lock).list("ids", oversized.iter().map(|row| ids.bind(&row.id)));
        for row in select.fetch_all(session).await? {
            let id = ids.read(&row, 0)?;
            let bytes = oversized.iter().find(|row| row.id == id).map_or(0, |row| row.payload_bytes);
            rows.insert(id.clone(), StoredRow::too_long(id, bytes, bytes_max));
        }

        let select = query(&self.statements.lock).list("ids", readable.iter().map(|row| ids.bind(&row.id)));
        let add = &mut |row| {
            let history = RowHistory::read(&row, &self.prepared)?;
            let row = decode_row(&row, &self.prepared)?;
            if history != RowHistory::default() {
                histories.insert(row.event_id.clone(), history);
            }
            rows.insert(row.event_id.clone(), row);
            Ok(())
        };
        select.each(session, add).await?;
        Ok(rows)
    }

    /// Postpones the rows that no other relay has locked, and returns their number.
    async fn defer(
        &self,
        session: &mut Session<'_>,
        delay_micros: i64,
        ids: &[String],
    ) -> Result<usize, UnitError> {
        let id_column = &self.prepared.ids;
        let free = self.lock_ids(session, ids).await?;
        // A long postponement is marked, so that `followers.rs` can end it early. If the table cannot hold that
        // mark, the delay is capped instead.
        let (text, delay_micros) = match &self.statements.followers {
            Some(followers) if delay_micros > micros(SHORT_DELAY_MAX) => (&followers.defer, delay_micros),
            Some(_) | None => (&self.statements.defer, delay_micros.min(micros(DEAD_DELAY))),
        };
        for ids in free.chunks(POSTPONED_MAX) {
            let update = query(text).cases("ids", padded(ids).map(|id| id_column.bind(id)));
            update.set("delay", delay_micros).execute(session).await?;
        }
        Ok(free.len())
    }

    /// Reads a row of a page or chain; `None` if its id or its head's id is unusable. The columns are
    /// `event_id`, `head`, `held`, `dead`, `wait_micros`, `payload_bytes`, `attempts`, `swept`, `suspect`,
    /// `last_error`, `lane`, `marked`, `delay_micros` and `age_micros`.
    fn decode_waiting_row(&self, row: &Row) -> Result<Option<Waiting>, sqlx::Error> {
        let ids = &self.prepared.ids;
        let (Some(id), Some(head)) = (ids.find(row, 0)?, ids.find(row, 1)?) else {
            return Ok(None);
        };
        let flag = |place: usize| Ok::<_, sqlx::Error>(row.get::<Option<i64>>(place)? == Some(1));
        let attempts: i64 = row.get(6)?;
        let is_swept = flag(7)?;
        let has_failed = match row.get::<Option<Vec<u8>>>(9)?.filter(|error| !error.is_empty()) {
            Some(error) => !FailureReason::parse(&String::from_utf8_lossy(&error)).is_postponement(),
            None => attempts > 0,
        };
        Ok(Some(Waiting {
            id,
            head,
            held: flag(2)?,
            is_held_briefly: false,
            dead: flag(3)?,
            // A row without a due time is never due.
            wait_micros: row.get::<Option<i64>>(4)?.unwrap_or(micros(DEAD_DELAY)),
            payload_bytes: row.get::<Option<i64>>(5)?.map_or(0, count),
            suspect: flag(8)?,
            has_failed: has_failed && !is_swept,
            lane: Lane::from_stored(row.get(10)?),
            was_postponed: flag(11)? && self.statements.followers.is_some(),
            // The due time of a source table's row may be the backoff of a former poller.
            schedule: if self.leader_token.is_some() { Schedule::default() } else { read_schedule(row)? },
        }))
    }
}

/// Reads the columns of `@schedule_columns`. A row without `created_at` keeps its place in the sequence.
pub(super) fn read_schedule(row: &Row) -> Result<Schedule, sqlx::Error> {
    let times = row.get::<Option<i64>>("age_micros")?.zip(row.get::<Option<i64>>("delay_micros")?);
    Ok(times.map(|(age_micros, delay_micros)| Schedule { age_micros, delay_micros }).unwrap_or_default())
}
