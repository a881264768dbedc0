//! Inserts the events of source rows into the retry table.
//!
//! A kept row whose publish fails stays pending, so that the application's own poller could still send it. The retry
//! table gets a *copy*, and an entry in `consign_copy` keeps the row out of the leader's reads. `follow.rs` later
//! writes the copy's result to the row.
//!
//! The *source table* is the application's own outbox, and the *retry table* is an ordinary outbox that takes
//! its failed events. A row is *kept* if the source table marks sent rows instead of deleting them. In this
//! file, `layout` describes the source table and `retries` the retry table.

use consign_core::due::DUE_HEADER;
use consign_core::event::{Event, NewEvent};
use consign_core::ports::StoreError;
use consign_core::source::RowKey;
use uuid::Uuid;

use super::expression::UNEVALUATED;
use super::layout::Layout;
use super::row::DecodedRow;
use super::state::Intake;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::outbox::append::Appending;
use crate::outbox::prepared::Prepared;
use crate::outbox::relay::leader_lease::hex;
use crate::sql::{self, File};
use crate::table::append::AppendError;
use crate::table::numbers::micros;

/// The flags of a read that needs only the ids and checksums of rows, whether they have a copy or not.
pub(super) const CHECKSUMS_ONLY: [(Flag, bool); 3] =
    [(Flag::ANY_STATE, true), (Flag::SIZE_ONLY, true), UNEVALUATED];

/// The state in which an event arrives in the retry table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ArrivalState {
    New,
    /// Claimed with this lease token.
    Claimed(u128),
    /// As if a sweep had recovered it from a crashed relay.
    Inherited,
    /// As if an operator had replayed it there.
    Replayed,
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
pub(super) fn ids<'k>(retries: &Prepared, rows: &'k [RowKey]) -> Vec<Bind<'k>> {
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
    found: Vec<DecodedRow>,
    arrival: ArrivalState,
) -> Result<(), UnitError> {
    let ages: Vec<i64> = found.iter().map(|row| micros(row.age)).collect();
    let overdues: Vec<i64> = found.iter().map(|row| row.overdue_micros).collect();
    // The *publication* is the label by which a broker drops repeats. A claimed row may have been published with
    // its lease token as that label, so its copy keeps it. Any other copy gets a new label.
    let publication =
        if let ArrivalState::Claimed(token) = arrival { token } else { Uuid::new_v4().as_u128() };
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
    if layout.options.is_ordered {
        sequence_numbers = statement(sql::COPY_SEQUENCE, &[])
            .list("ids", ids(retries, &replaced))
            .fetch_all(session)
            .await?;
    }
    statement(sql::COPY_REMOVE, &[(Flag::FAILED, true)])
        .list("ids", ids(retries, &replaced))
        .execute(session)
        .await?;
    // `tries` counts how often the leader has skipped a row that it could not read or write. One cause is an old
    // SENT or DISCARDED event with the row's id, which makes the INSERT below fail. Delete any such event.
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
    let token = if let ArrivalState::Claimed(token) = arrival { Some(hex(token)) } else { None };
    let flags = [
        (Flag::CLAIMED, token.is_some()),
        (Flag::INHERITED, arrival == ArrivalState::Inherited),
        (Flag::REPLAYED, arrival == ArrivalState::Replayed),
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
pub(super) fn record_entries(layout: &Layout, retries: &Prepared, rows: &[RowKey]) -> Query {
    (layout.query(sql::COPY_INSERT, &[]).list("row_keys", row_keys(layout, rows)))
        .list("ids", ids(retries, rows))
        .list("checksums", rows.iter().map(|key| key.checksum))
}
