//! The copies of source rows in the retry table.
//!
//! A kept row whose publish fails stays pending, so that the application's own poller could still send it. The retry
//! table gets a copy, and an entry in `consign_copy` keeps the row out of the leader's reads. The leader then *follows*
//! the copy: it writes its attempts and its failure to the source row, and once the copy is SENT, one transaction marks
//! the row and deletes the copy and the entry. Following compares states, so it repairs whatever a crash interrupts.
//!
//! The *source table* is the application's own outbox, and the *retry table* is an ordinary outbox that takes
//! its failed events. A row is *kept* if the source table marks sent rows instead of deleting them. In this
//! file, `layout` describes the source table and `retries` the retry table.

use std::collections::{BTreeMap, VecDeque};

use consign_core::event::{Event, EventId, NewEvent};
use consign_core::internal::DUE_HEADER;
use consign_core::internal::source::RowKey;
use consign_core::ports::StoreError;
use consign_failpoint as failpoint;
use futures_util::FutureExt;
use uuid::Uuid;

use super::expression::UNEVALUATED;
use super::layout::{Layout, ROWS_MAX};
use super::row::Found;
use super::state::Intake;
use super::writes::{LOCKED, Leased, UPDATE_IGNORED, Writer};
use crate::driver::database::Purpose;
use crate::driver::session::{Bind, Query, Row, Session, query};
use crate::driver::unit::UnitError;
use crate::outbox::append::Appending;
use crate::outbox::leader_lease::hex;
use crate::outbox::prepared::Prepared;
use crate::outbox::rejected_rows::{bisect, check_count, is_rejection};
use crate::outbox::settling::micros;
use crate::sql::{self, File};
use crate::statement::flag::Flag;
use crate::statement::rendered::Sql;
use crate::table::append::AppendError;
use crate::table::diagnostic::fitted;

/// The flags of a read that needs only the ids and checksums of rows, whether they have a copy or not.
pub(super) const CHECKSUMS_ONLY: [(Flag, bool); 3] =
    [(Flag::ANY_STATE, true), (Flag::SIZE_ONLY, true), UNEVALUATED];

/// The state in which an event arrives in the retry table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    New,
    /// Claimed with this lease token.
    Claimed(u128),
    /// As if a sweep had recovered it from a crashed relay.
    Inherited,
    /// As if an operator had replayed it there.
    Replayed,
}

/// What has become of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Waiting,
    /// Dead or discarded.
    Failed,
    Sent,
    /// Deleted by another program. The leader reads the source row again.
    Gone,
}

/// A change that one statement can write to many source rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Change {
    state: State,
    /// The copy's attempts, and how many of them the source row does not count yet.
    attempts: i64,
    new_attempts: i64,
    error: Option<String>,
}

/// Renders a statement for the retry table, with these template flags.
pub(super) fn on_retry_table(
    layout: &Layout,
    retries: &Prepared,
    file: File,
    flags: &[(Flag, bool)],
) -> Query {
    let flags = retries.table_flags().chain(flags.iter().copied());
    query(&Sql::with_flags(layout.dialect, file, &retries.names, &retries.shape, flags))
        .set("outbox", &layout.name)
}

/// Returns the rows' event ids as the retry table stores them.
fn ids<'k>(retries: &Prepared, rows: &'k [RowKey]) -> Vec<Bind<'k>> {
    retries.ids.bind_all(rows.iter().map(|row| &*row.id)).collect()
}

/// Returns the keys under which `consign_copy` lists the source rows.
pub(super) fn row_keys(layout: &Layout, rows: &[RowKey]) -> Vec<Option<String>> {
    rows.iter().map(|row| layout.key.row_key(&row.id)).collect()
}

/// Inserts the events of `found` into the retry table, in their order. If the source table keeps its rows, also records
/// them as copies.
pub(super) async fn insert(
    session: &mut Session<'_>,
    source: &Intake,
    layout: &Layout,
    retries: &Prepared,
    found: Vec<Found>,
    arrival: Arrival,
) -> Result<(), UnitError> {
    let ages: Vec<i64> = found.iter().map(|row| micros(row.age)).collect();
    let overdues: Vec<i64> = found.iter().map(|row| row.overdue_micros).collect();
    // The copy of a claimed row continues that claim's publication. Any other copy starts a new one.
    let publication = if let Arrival::Claimed(token) = arrival { token } else { Uuid::new_v4().as_u128() };
    let mut keys = Vec::new();
    let mut events = Vec::new();
    for row in found {
        let mut event = row.event.map_err(StoreError::Data)?;
        if source.labels_publications() {
            event.set_publication(hex(publication));
        }
        if !retries.optional.headers {
            event.headers.retain(|(name, _)| name != DUE_HEADER);
        }
        let Event { id, aggregate, event_type, payload, headers, route_key, business_key, .. } = event;
        let empty = NewEvent::new(event_type, "", "");
        events.push(NewEvent { id: Some(id), aggregate, payload, headers, route_key, business_key, ..empty });
        keys.push(row.key);
    }
    let statement = |file, flags: &[_]| on_retry_table(layout, retries, file, flags);

    // If the application has made a failed row pending again, the new copy replaces its dead letter. In
    // ordered mode, it also takes over the sequence number, to stay ahead of the later events of its
    // aggregate.
    let replaced: Vec<RowKey> = keys.iter().filter(|key| key.has_dead_copy).cloned().collect();
    let mut sequence_numbers = Vec::new();
    if layout.reading.is_ordered {
        sequence_numbers = statement(sql::COPY_SEQUENCE, &[])
            .list("ids", ids(retries, &replaced))
            .fetch_all(session)
            .await?;
    }
    statement(sql::COPY_REMOVE, &[(Flag::FAILED, true)])
        .list("ids", ids(retries, &replaced))
        .execute(session)
        .await?;
    // A row may have been skipped because a finished event without an entry has its id.
    let skipped: Vec<RowKey> =
        keys.iter().filter(|key| key.tries > 0 && layout.table.keeps_rows()).cloned().collect();
    statement(sql::COPY_REMOVE, &[(Flag::FINISHED, true)])
        .list("ids", ids(retries, &skipped))
        .execute(session)
        .await?;
    Appending { prepared: retries }.run(session, events).await.map_err(|error| match error {
        AppendError::Store(error) => error,
        refusal => StoreError::Data(refusal.to_string()),
    })?;
    for row in sequence_numbers {
        let update = statement(sql::COPY_REORDER, &[]).set("id", row.get::<String>("event_id")?);
        update.set("place", row.get::<i64>("place")?).execute(session).await?;
    }

    // Give the new rows their original age and due time, and the state that `arrival` asks for.
    let token = if let Arrival::Claimed(token) = arrival { Some(hex(token)) } else { None };
    let flags = [
        (Flag::CLAIMED, token.is_some()),
        (Flag::INHERITED, arrival == Arrival::Inherited),
        (Flag::REPLAYED, arrival == Arrival::Replayed),
    ];
    (statement(sql::SOURCE_MOVED, &flags).list("ids", ids(retries, &keys)))
        .list("ages", ages)
        .list("overdues", overdues)
        .set("token", token)
        .set("lease", micros(source.outbox.shared.keeping.lease))
        .execute(session)
        .await?;
    if layout.table.keeps_rows() {
        record_entries(layout, retries, &keys).execute(session).await?;
    }
    Ok(())
}

/// Returns the statement that creates or resets the rows' entries in `consign_copy`.
fn record_entries(layout: &Layout, retries: &Prepared, rows: &[RowKey]) -> Query {
    (layout.query(sql::COPY_INSERT, &[]).list("row_keys", row_keys(layout, rows)))
        .list("ids", ids(retries, rows))
        .list("checksums", rows.iter().map(|key| key.checksum))
}

impl Leased {
    /// Brings all source rows up to date with their copies. Returns false if more may be left.
    pub(super) async fn follow_all_copies(&self) -> Result<bool, StoreError> {
        let mut checked_up_to = self.shared.following_copies.lock().await;
        let is_done = self.follow_copies(None).await?;
        if !self.layout.has_flag(Flag::RESETTABLE) {
            *checked_up_to = self.source.uncover_changed_rows(&self.layout, &checked_up_to).await?;
        }
        Ok(is_done)
    }

    /// Brings the source rows of the copies with these event ids up to date.
    pub(super) async fn follow_settled_copies(&self, event_ids: &[&str]) -> Result<(), StoreError> {
        let _alone = self.shared.following_copies.lock().await;
        self.follow_copies(Some(event_ids)).await.map(drop)
    }

    async fn follow_copies(&self, event_ids: Option<&[&str]>) -> Result<bool, StoreError> {
        let layout = &self.layout;
        let retries = self.source.outbox.prepared().await?;
        let listed = event_ids.unwrap_or_default().iter().filter_map(|id| layout.key.row_key(id));
        let limit = event_ids.map_or(ROWS_MAX, <[_]>::len);
        let select =
            on_retry_table(layout, &retries, sql::COPY_CHANGED, &[(Flag::LISTED, event_ids.is_some())]);
        let select = select.list("row_keys", listed).set("limit", limit as u64);
        let mut changed = self.source.list(select, |row| self.decode_change(&retries, row)).await?;
        // Only now are the contents known of all settles that the query has seen.
        let contents = self.shared.leader().settled_contents();
        for (change, key) in &mut changed {
            let content = contents.get(&EventId::stored(&*key.id));
            // Only a confirmed content may mark its row as sent.
            let content = content.filter(|(_, is_sent)| *is_sent || change.state != State::Sent);
            key.checksum = content.map_or(key.checksum, |(checksum, _)| *checksum);
        }
        let is_done = changed.len() < limit;
        // Write each group in one transaction. If the database rejects a group, halve it until the row at
        // fault is alone. Rows that are rejected or locked are skipped: recorded, and tried again later.
        let mut groups: VecDeque<_> = changed.chunks(ROWS_MAX).map(<[_]>::to_vec).collect();
        let mut skipped = Vec::new();
        let mut writer = Writer::new(self);
        while let Some(group) = groups.pop_front() {
            let keys: Vec<RowKey> = group.iter().map(|(_, key)| key.clone()).collect();
            let reason = match writer.write(|leased| leased.follow_group(group.clone())).await {
                Ok(()) => {
                    self.forget_skipped(&keys).await?;
                    continue;
                }
                // The lease is lost, so the rest is the next leader's work.
                Err(_) if !self.is_leader().await? => return Ok(true),
                Err(error) if is_rejection(&error) && group.len() > 1 => {
                    bisect(group, &mut groups);
                    continue;
                }
                Err(error) if is_rejection(&error) => error.to_string(),
                Err(StoreError::Contended(_)) => LOCKED.to_owned(),
                Err(error) => return self.source.layout.reset_if_stale(Err(error)),
            };
            let reason =
                format!("the row cannot be given the state of its copy in the retry table: {reason}");
            skipped.extend(keys.into_iter().map(|key| (key, reason.clone())));
        }
        self.skip(&skipped).await?;
        Ok(is_done)
    }

    /// Decodes a row of `copy_changed.sql`.
    fn decode_change(&self, retries: &Prepared, row: &Row) -> Result<(Change, RowKey), sqlx::Error> {
        let key = RowKey {
            checksum: row.get("checksum")?,
            tries: row.get::<Option<i64>>("tries")?.unwrap_or(0),
            ..RowKey::of(retries.ids.read(row, "event_id")?)
        };
        let state = match row.get::<i64>("state")? {
            0 => State::Waiting,
            1 => State::Failed,
            2 => State::Sent,
            _ => State::Gone,
        };
        let mut change = Change { state, attempts: 0, new_attempts: 0, error: None };
        if matches!(state, State::Waiting | State::Failed) {
            change.attempts = row.get("attempts")?;
            // A requeue starts the copy's count again.
            change.new_attempts = (change.attempts - row.get::<i64>("known_attempts")?).max(0);
            let column = self.layout.table.last_error.as_ref().map(|name| &self.layout.columns[name]);
            let error = row.get::<Option<String>>("last_error")?;
            change.error = error.zip(column).map(|(error, column)| fitted(&error, column));
        }
        Ok((change, key))
    }

    /// Updates source rows and their entries in one transaction. Fails if this relay is no longer the leader.
    async fn follow_group(self, group: Vec<(Change, RowKey)>) -> Result<(), StoreError> {
        let mut changes = BTreeMap::<Change, Vec<RowKey>>::new();
        for (change, key) in group {
            changes.entry(change).or_default().push(key);
        }
        let this = self.clone();
        let outbox = &self.source.outbox;
        let retries = outbox.prepared().await?;
        let following = outbox.store().transact(Purpose::Settle, move |session| {
            async move {
                for (change, rows) in &changes {
                    this.update_rows(session, &retries, change, rows).await?;
                    this.update_copies(session, &retries, change, rows).await?;
                }
                // The fence is a query of its own here, because a paused leader must keep no lock on the lease.
                check_count("the check of the lease", this.is_leader_in(session).await?.into(), 1)?;
                failpoint::pass("copy.after_update_before_commit");
                Ok(())
            }
            .boxed()
        });
        outbox.reset_if_stale(following.await)
    }

    /// Writes a change to the source rows. One that was deleted or rewritten meanwhile is left alone.
    async fn update_rows(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        change: &Change,
        rows: &[RowKey],
    ) -> Result<(), UnitError> {
        let layout = &self.layout;
        let (mark, assignments) = match change.state {
            State::Sent => (Flag::SENT, "set_sent"),
            State::Failed => (Flag::FAILED, "set_failed"),
            State::Waiting => (Flag::RETRYING, "set_retrying"),
            State::Gone => return Ok(()),
        };
        if !layout.has_assignments(assignments) {
            return Ok(());
        }
        let rows = layout.unchanged(session, rows).await?;
        if rows.is_empty() {
            return Ok(());
        }
        let update =
            layout.list_query(sql::SOURCE_MARK, &rows, &[(mark, true)]).set("attempts", change.new_attempts);
        let updated = update.set("error", Bind::lossy(&change.error)).execute(session).await?;
        // A trigger may have changed a column that an expression reads, such as `updated_at`, and that is no edit. If the
        // UPDATE has matched every row, it has locked them all, so nothing else can have changed them.
        let holds_all_rows = layout.has_unique_id && updated == rows.len() as u64;
        if change.state != State::Sent && layout.table.has_expressions() && holds_all_rows {
            let found = layout.select(session, &rows, &CHECKSUMS_ONLY).await?;
            let rows: Vec<RowKey> = found.into_iter().map(|row| row.key).collect();
            record_entries(layout, retries, &rows).execute(session).await?;
        }
        Ok(())
    }

    /// Records in `consign_copy` that the change was written, or removes a finished copy and its entry. Fails
    /// if a source row that should have left the pending state has not.
    async fn update_copies(
        &self,
        session: &mut Session<'_>,
        retries: &Prepared,
        change: &Change,
        rows: &[RowKey],
    ) -> Result<(), UnitError> {
        let layout = &self.layout;
        let file = match change.state {
            State::Waiting | State::Failed => sql::COPY_CHANGE,
            State::Sent | State::Gone => sql::COPY_DELETE,
        };
        (layout.query(file, &[]).list("row_keys", row_keys(layout, rows)))
            .set("failed", change.state == State::Failed)
            .set("attempts", change.attempts)
            .execute(session)
            .await?;
        if change.state == State::Sent {
            let delete = on_retry_table(layout, retries, sql::COPY_REMOVE, &[(Flag::SENT, true)]);
            let deleted = delete.list("ids", ids(retries, rows)).execute(session).await?;
            check_count("deleting the sent copies", deleted, rows.len())?;
        }
        // A row that is still pending would now be published again. `resettable` means that the table has a
        // marker for failed rows. The read finds only pending rows, and `size_only` leaves their payloads out.
        let must_end_pending =
            change.state == State::Sent || change.state == State::Failed && layout.has_flag(Flag::RESETTABLE);
        if must_end_pending
            && !layout
                .fetch_with_flags(session, rows, &[(Flag::SIZE_ONLY, true), UNEVALUATED])
                .await?
                .is_empty()
        {
            return Err(StoreError::Mismatch(UPDATE_IGNORED.into()).into());
        }
        Ok(())
    }
}
