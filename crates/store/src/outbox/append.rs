//! Appends events to the outbox inside the producer's own transaction.

use consign_core::event::{EventId, NewEvent};
use consign_core::ports::StoreError;

use crate::driver::dialect::Dialect;
use crate::driver::failure::{is_duplicate, store_error};
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::{Backend, SqlxBackend};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::sql;
use crate::statement::text::Text;
use crate::table::append::{AppendError, Appended};
use crate::table::diagnostic::explain_unexpected_key;
use crate::table::introspection::{ColumnKind, TableShape};

/// Maximum number of rows per INSERT.
const ROWS_MAX: usize = 64;
/// Maximum size of a multi-row INSERT, which avoids the delay described in [`crate::statement::packet`].
const BYTES_MAX: usize = 12 << 10;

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

pub(crate) struct Appending<'a> {
    pub(crate) prepared: &'a Prepared,
}

impl Appending<'_> {
    /// Checks all events, then inserts them in as few statements as the packet limit allows.
    pub(crate) async fn run(
        &self,
        session: &mut Session<'_>,
        events: Vec<NewEvent>,
    ) -> Result<Vec<EventId>, AppendError> {
        let Prepared { ids, shape, .. } = self.prepared;
        let events = events.into_iter().map(|event| Appended::new(ids.give(event, shape)?, shape));
        let mut events = events.collect::<Result<Vec<_>, _>>()?;
        let packet = self.prepared.packet_bytes_max.unwrap_or(usize::MAX);
        if let Some(event) = events.iter().find(|event| event.weight() > packet) {
            // The server would close the connection instead of returning an error.
            let length = event.payload.as_ref().map_or(0, bytes::Bytes::len) as u64;
            return Err(AppendError::TooLong { field: "payload", length, limit: packet as u64 });
        }
        if events.iter().any(|event| self.is_numbered(event)) {
            // Insert one by one, because a multi-row INSERT's auto-increment values may have gaps.
            for event in &mut events {
                let number = self.insert(session, std::slice::from_ref(event)).await?;
                if self.is_numbered(event) {
                    event.id = ids.numbered(number);
                }
            }
            return Ok(events.into_iter().map(|event| event.id).collect());
        }
        let mut rest = events.as_slice();
        while !rest.is_empty() {
            let (chunk, after) = rest.split_at(chunk(rest, BYTES_MAX.min(packet / 2)));
            self.insert(session, chunk).await?;
            rest = after;
        }
        Ok(events.into_iter().map(|event| event.id).collect())
    }

    /// Returns whether the table assigns the event's id, in which case the id is bound as NULL.
    fn is_numbered(&self, event: &Appended) -> bool {
        self.prepared.ids.key(event.id.as_str()).is_none()
    }

    /// Inserts the events, and returns the auto-increment value of the INSERT, if any.
    async fn insert(&self, session: &mut Session<'_>, events: &[Appended]) -> Result<i128, AppendError> {
        let (dialect, shape) = (session.dialect(), &self.prepared.shape);
        let present = shape.present();
        let rendering = dialect.rendering().names(&self.prepared.names).present(&present).rows(events.len());
        let mut insert = query(&Text::rendered(dialect, &rendering, sql::APPEND));
        for event in events {
            insert = self.bind(insert, event, dialect);
        }
        let error = match insert.insert(session).await {
            Ok(number) => return Ok(number),
            Err(error) => error,
        };
        let failure = store_error(&error);
        match events {
            [event] if is_duplicate(&error) => Err(if self.exists(session, event).await? {
                AppendError::Duplicate(event.id.clone())
            } else {
                AppendError::Store(explain_unexpected_key(failure))
            }),
            _ => Err(AppendError::Store(failure)),
        }
    }

    /// Checks for the event with a locking read, so that the producer's snapshot cannot hide it.
    async fn exists(&self, session: &mut Session<'_>, event: &Appended) -> Result<bool, AppendError> {
        let shared = [("shared", true)];
        let shape = &self.prepared.shape;
        let text =
            Text::with_words(session.dialect(), sql::SETTLE_INSPECT, &self.prepared.names, shape, shared);
        let row =
            query(&text).bind(self.prepared.ids.bind(event.id.as_str())).once().fetch_optional(session).await;
        row.map(|row| row.is_some()).map_err(|error| AppendError::Store(store_error(&error)))
    }

    fn bind(&self, insert: Query, event: &Appended, dialect: Dialect) -> Query {
        let shape = &self.prepared.shape;
        let mut insert = insert
            .bind(self.prepared.ids.bind(event.id.as_str()))
            .bind(aggregate_id(event, shape))
            .bind(event.event_type.as_str())
            .bind(payload(event, shape, dialect));
        let delay = Bind::After(event.delay_micros);
        insert = match dialect {
            Dialect::MySql | Dialect::Postgres => {
                insert.bind(&self.prepared.time_zone).bind(delay).bind(&self.prepared.time_zone)
            }
            Dialect::Sqlite => insert.bind(delay),
        };
        if shape.has("aggregate_type") {
            insert = insert.bind(&event.aggregate_type);
        }
        if shape.has("aggregate_version") {
            insert = insert.bind(event.aggregate_version);
        }
        for (column, text) in [
            ("business_key", &event.business_key),
            ("headers", &event.headers),
            ("destination", &event.destination),
            ("route_key", &event.route_key),
        ] {
            if shape.has(column) {
                insert = insert.bind(text);
            }
        }
        insert
    }
}

/// Returns the number of events for the next INSERT: a power of two, to limit prepared statements.
fn chunk(events: &[Appended], bytes_max: usize) -> usize {
    let mut bytes = 0_usize;
    let fitting = events.iter().take(ROWS_MAX).take_while(|event| {
        bytes = bytes.saturating_add(event.weight());
        bytes <= bytes_max
    });
    1 << fitting.count().max(1).ilog2()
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

fn payload<'e>(event: &'e Appended, shape: &TableShape, dialect: Dialect) -> Bind<'e> {
    let (Some(payload), Some(column)) = (event.payload.as_deref(), shape.column("payload")) else {
        return event.payload.as_deref().into();
    };
    let text = std::str::from_utf8(payload).ok().filter(|text| match (dialect, column.kind) {
        (_, ColumnKind::Text)
        | (Dialect::MySql | Dialect::Postgres, ColumnKind::Json)
        | (Dialect::Sqlite, ColumnKind::Bytes) => true,
        (Dialect::MySql | Dialect::Postgres, _) => false,
        // Prefer text, which operators and SQL functions can read. A numeric affinity, such as that of JSON,
        // would convert text that looks like a number, so bind such payloads as bytes.
        (Dialect::Sqlite, _) => text.trim_start().starts_with(['{', '[', '"']),
    });
    text.map_or_else(|| payload.into(), Into::into)
}
