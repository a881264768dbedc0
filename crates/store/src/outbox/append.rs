//! Appends events to the outbox inside the producer's own transaction.

use consign_core::event::{EventId, NewEvent};
use consign_core::ports::StoreError;
use futures_util::future::BoxFuture;

use crate::driver::dialect::{Dialect, Typing};
use crate::driver::failure::store_error;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Insertion, Query, Session, query};
use crate::driver::{Backend, SqlxBackend};
use crate::flag::Flag;
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql;
use crate::table::append::{AppendError, Appended};
use crate::table::diagnostic::explain_unexpected_key;
use crate::table::introspection::{ColumnKind, TableShape};

impl<D: SqlxBackend> Outbox<D> {
    /// Appends an event that is published if and only if the producer's transaction commits.
    ///
    /// Any transaction on the same database works, whatever its session's time zone. On SQLite, start it with
    /// `Database::begin` or `BEGIN IMMEDIATE`: a deferred transaction may find the file locked at its first
    /// write.
    ///
    /// After an error, roll the transaction back. If the future is dropped, the event may or may not have been
    /// inserted.
    pub async fn append(
        &self,
        tx: &mut sqlx::Transaction<'_, D::Sqlx>,
        event: NewEvent,
    ) -> Result<EventId, AppendError> {
        let mut ids = self.append_all(tx, vec![event]).await?;
        Ok(ids.pop().expect("`append_all` returns one id per event"))
    }

    /// Appends events with multi-row INSERTs, and returns their ids in the same order. After an error, roll
    /// the transaction back, because some events may have been inserted.
    pub async fn append_all(
        &self,
        tx: &mut sqlx::Transaction<'_, D::Sqlx>,
        events: Vec<NewEvent>,
    ) -> Result<Vec<EventId>, AppendError> {
        self.append_in(&mut self.backend.session(tx), events).await
    }
}

impl<D: Backend> Outbox<D> {
    /// Like `append_all`, in a transaction that this crate has opened.
    pub(super) async fn append_in(
        &self,
        session: &mut Session<'_>,
        events: Vec<NewEvent>,
    ) -> Result<Vec<EventId>, AppendError> {
        let prepared = self.prepared().await?;
        let appending = Appending { prepared: &prepared };
        let result = appending.run(session, events).await;
        if matches!(result, Err(AppendError::Store(StoreError::Schema(_)) | AppendError::NoColumn { .. })) {
            self.shared.prepared.clear();
        }
        result
    }
}

/// Inserts events into the table that `prepared` describes.
pub(crate) struct Appending<'a> {
    pub(crate) prepared: &'a Prepared,
}

impl Appending<'_> {
    /// Checks all events, then inserts them in as few statements as the packet limit allows.
    pub(crate) fn run<'a>(
        &'a self,
        session: &'a mut Session<'_>,
        events: Vec<NewEvent>,
    ) -> BoxFuture<'a, Result<Vec<EventId>, AppendError>> {
        Box::pin(async move {
            let Prepared { ids, shape, .. } = self.prepared;
            let events = events.into_iter().map(|event| Appended::new(ids.assign_id(event, shape)?, shape));
            let mut events = events.collect::<Result<Vec<_>, _>>()?;

            if session.dialect().rejects_unstorable {
                events.iter().try_for_each(|event| event.check_nul(shape))?;
            }
            let packet = self.prepared.packet_bytes_max.unwrap_or(usize::MAX);
            if let Some(event) = events.iter().find(|event| event.weight() > packet) {
                // The server would close the connection instead of returning an error.
                let length = event.payload.as_ref().map_or(0, bytes::Bytes::len) as u64;
                return Err(AppendError::TooLong { field: "payload", length, limit: packet as u64 });
            }

            if events.iter().any(|event| self.is_numbered(event)) {
                // Insert one by one, because a multi-row INSERT's auto-increment values may have gaps.
                for event in &mut events {
                    if self.is_numbered(event) {
                        event.id = self
                            .insert_numbered(session, event)
                            .await
                            .map_err(|error| store_error(&error))?;
                    } else {
                        self.insert(session, std::slice::from_ref(event)).await?;
                    }
                }
            } else {
                self.insert(session, &events).await?;
            }
            Ok(events.into_iter().map(|event| event.id).collect())
        })
    }

    /// Returns whether the table assigns the event's id.
    fn is_numbered(&self, event: &Appended) -> bool {
        self.prepared.ids.key(event.id.as_str()).is_none()
    }

    /// Inserts one event without an id, and returns the id that the table assigned.
    async fn insert_numbered(
        &self,
        session: &mut Session<'_>,
        event: &Appended,
    ) -> Result<EventId, sqlx::Error> {
        let ids = &self.prepared.ids;
        let insert = self.statement(session.dialect(), std::slice::from_ref(event));
        if session.dialect().returns_ids {
            return Ok(EventId::stored(ids.read(&insert.fetch_one(session).await?, "event_id")?));
        }
        Ok(ids.id_of_number(insert.insert(session).await?))
    }

    /// Inserts events that have their ids.
    async fn insert(&self, session: &mut Session<'_>, events: &[Appended]) -> Result<(), AppendError> {
        let Prepared { ids, names, shape, .. } = self.prepared;
        let failed = |error| store_error(&error);
        let inserted = self.statement(session.dialect(), events).insert_new(session).await.map_err(failed)?;
        // A unique key was violated. If only one event can be the cause, look its id up to tell a duplicate
        // event from a conflict on another key.
        let Insertion::Taken { rows, error } = inserted else { return Ok(()) };
        let [event] = &events[rows] else { return Err(error.into()) };
        let select = query(&Sql::new(session.dialect(), sql::APPEND_EXISTS, names, shape)).once();
        let found = select.set("event_id", ids.bind(event.id.as_str())).fetch_optional(session).await;
        Err(match found.map_err(failed)? {
            Some(_) => AppendError::Duplicate(event.id.clone()),
            None => explain_unexpected_key(error).into(),
        })
    }

    /// Builds the multi-row INSERT, with one list of values per column.
    fn statement(&self, dialect: Dialect, events: &[Appended]) -> Query {
        let Prepared { ids, names, shape, time_zone, .. } = self.prepared;
        let is_zoned = |column: &str| shape.columns[column].declared.ends_with("with time zone");
        let flags = [
            (Flag::NUMBERED, events.iter().any(|event| self.is_numbered(event))),
            (Flag::ZONED_AVAILABLE_AT, is_zoned("available_at")),
            (Flag::ZONED_CREATED_AT, is_zoned("created_at")),
        ];
        let mut insert = query(&Sql::with_flags(dialect, sql::APPEND, names, shape, flags));
        // All events have the same text columns in the same order, so the first event supplies the names.
        for (place, (name, _)) in events.iter().take(1).flat_map(Appended::texts).enumerate() {
            insert = insert.list(name, events.iter().map(|event| event.texts()[place].1));
        }
        insert
            .list("event_id", events.iter().map(|event| ids.bind(event.id.as_str())))
            .list("aggregate_id", events.iter().map(|event| aggregate_id(event, shape)))
            .list("aggregate_version", events.iter().map(|event| event.aggregate_version))
            .list("payload", events.iter().map(|event| payload(event, shape, dialect)))
            .list("delay", events.iter().map(|event| event.delay_micros))
            .set("time_zone", time_zone)
    }
}

/// Binds the aggregate id as a number if its column is numeric, so that ids above 2^53 are not rounded.
fn aggregate_id<'e>(event: &'e Appended, shape: &TableShape) -> Bind<'e> {
    let id = event.aggregate_id.as_deref();
    let is_number = shape.column("aggregate_id").is_some_and(|column| column.kind == ColumnKind::Integer);
    match id.and_then(|id| id.parse().ok()).filter(|_| is_number) {
        Some(number) => Bind::Integer(number),
        None => id.into(),
    }
}

/// Binds the payload as text if it is UTF-8 and suits the column, and otherwise as bytes.
fn payload<'e>(event: &'e Appended, shape: &TableShape, dialect: Dialect) -> Bind<'e> {
    let (Some(payload), Some(column)) = (event.payload.as_deref(), shape.column("payload")) else {
        return event.payload.as_deref().into();
    };
    let text = std::str::from_utf8(payload).ok().filter(|text| match column.kind {
        ColumnKind::Text => true,
        kind if !matches!(dialect.typing, Typing::Affinity) => kind == ColumnKind::Json,
        // The remaining arms are for SQLite, where any column can hold text.
        ColumnKind::Bytes => true,
        // Prefer text, which operators and SQL functions can read. A numeric affinity, such as that of JSON,
        // would convert text that looks like a number, so bind such payloads as bytes.
        _ => text.trim_start().starts_with(['{', '[', '"']),
    });
    text.map_or_else(|| payload.into(), Into::into)
}
