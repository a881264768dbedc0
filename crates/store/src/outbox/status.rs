//! Counts. Each number has a statement of its own, since the server limits the time of every statement.

use std::collections::HashSet;
use std::time::Duration;

use consign_core::ports::{OutboxStore, StoreError};
use consign_core::systemic::SystemicFailure;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use crate::database::{Backend, Database};
use crate::findings::untaken;
use crate::introspection::TableShape;
use crate::mapping::{OutboxMapping, Statuses};
use crate::outbox::Outbox;
use crate::outbox::prepared::Prepared;
use crate::session::{Row, Session, query};
use crate::settling::count;
use crate::sql::{
    ATTEMPT_COUNT, EVENTS_STANDING, OUTBOX_EXPIRED, OUTBOX_PENDING, OUTBOX_STATUS, OUTBOX_WAITING,
};
use crate::statement::{lists, padded};
use crate::status::{OutboxStatus, PENDING_MAX, Stuck, UnsentRows, UntakenRows, route_name};
use crate::text::{ListText, Text};
use crate::unit::UnitError;

/// The statuses of rows that may be pending.
const OPEN: [&str; 2] = ["SENDING", "NEW"];

impl<D: Backend> Outbox<D> {
    /// Counts rows by status, and settlements that came too late: all that are recorded, for a database with one outbox.
    ///
    /// # Errors
    /// The database cannot be reached or the table does not fit.
    pub async fn status(&self) -> Result<OutboxStatus, StoreError> {
        self.noting(self.count_all(false).await)
    }

    /// The same for one of several outboxes, which share the records: only those of its own rows are counted.
    ///
    /// # Errors
    /// As [`Outbox::status`].
    pub async fn status_among_several(&self) -> Result<OutboxStatus, StoreError> {
        self.noting(self.count_all(true).await)
    }

    /// The age of the oldest row that should be on its way; `None` without such a row. As in [`OutboxStatus`], and for asking
    /// often.
    ///
    /// # Errors
    /// The database cannot be reached, the table does not fit, or the server gave up on it.
    pub async fn oldest_pending(&self) -> Result<Option<Duration>, StoreError> {
        let prepared = self.noting(self.prepared().await)?;
        let text = self.pending(&prepared.shape);
        let statuses = self.mapping().statuses().clone();
        let reading = self.store().read(move |session| oldest(session, text, statuses).boxed());
        self.noting(reading.await)
    }

    /// How many rows have not been sent.
    ///
    /// # Errors
    /// As [`Outbox::oldest_pending`].
    pub async fn unsent(&self) -> Result<UnsentRows, StoreError> {
        let prepared = self.noting(self.prepared().await)?;
        let text = Text::new(self.dialect(), OUTBOX_STATUS, self.mapping().names(), &prepared.shape);
        let words =
            ["NEW", "SENDING", "DEAD"].map(|status| self.mapping().statuses().word(status).to_owned());
        let reading = self.store().read(move |session| {
            async move {
                let [new, sending, dead] = words;
                Ok(UnsentRows {
                    new: rows(session, &text, new).await?,
                    sending: rows(session, &text, sending).await?,
                    dead: rows(session, &text, dead).await?,
                })
            }
            .boxed()
        });
        self.noting(reading.await)
    }

    /// The statement for [`oldest`].
    fn pending(&self, shape: &TableShape) -> Text {
        let (dialect, present) = (self.dialect(), shape.present());
        let rendering = dialect.rendering().names(self.mapping().names()).present(&present);
        Text::rendered(dialect, &rendering.rows(OPEN.len()), OUTBOX_PENDING)
    }

    async fn count_all(&self, several: bool) -> Result<OutboxStatus, StoreError> {
        let prepared = self.prepared().await?;
        let (dialect, names, statuses) = (self.dialect(), self.mapping().names(), self.mapping().statuses());
        let rows = Text::new(dialect, OUTBOX_STATUS, names, &prepared.shape);
        let pending = self.pending(&prepared.shape);
        let expired = Text::new(dialect, OUTBOX_EXPIRED, names, &prepared.shape);
        let mut counter = Counter::new(self.store());
        let mut status = OutboxStatus {
            new: counter.rows("new", &rows, statuses.word("NEW")).await?,
            sending: counter.rows("sending", &rows, statuses.word("SENDING")).await?,
            sent: counter.rows("sent", &rows, statuses.word("SENT")).await?,
            dead: counter.rows("dead", &rows, statuses.word("DEAD")).await?,
            discarded: counter.rows("discarded", &rows, statuses.word("DISCARDED")).await?,
            oldest_pending: counter.oldest("oldest_pending_seconds", &pending, statuses).await?,
            expired: counter.number("expired", &expired).await?,
            untaken: counter.untaken(self.mapping(), &prepared.shape).await?,
            ..OutboxStatus::default()
        };
        if prepared.log.exists() {
            status.fenced = if several && !prepared.ids.are_plain() {
                self.count_late(&prepared, &mut counter).await?
            } else {
                let words = [("several", several)];
                let fenced = Text::with_words(dialect, ATTEMPT_COUNT, names, &prepared.shape, words);
                counter.number("fenced", &fenced).await?
            };
        }
        status.stuck =
            self.stuck(&mut counter, &Text::new(dialect, OUTBOX_WAITING, names, &prepared.shape)).await?;
        status.gave_up = counter.gave_up;
        Ok(status)
    }

    async fn stuck(&self, counter: &mut Counter<'_>, waiting: &Text) -> Result<Vec<Stuck>, StoreError> {
        let known = match self.share_trouble(&[]).await {
            Ok(known) => known,
            // Without the table relays have nothing to tell.
            Err(StoreError::Schema(_)) => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let open: Vec<SystemicFailure> = known.into_iter().filter(SystemicFailure::is_open).collect();
        let types = if open.is_empty() { Some(Vec::new()) } else { counter.types(waiting).await? };
        let stuck = open.into_iter().map(|trouble| Stuck {
            waiting: types.as_ref().map(|types| waiting_for(&trouble.scope, types)),
            way: route_name(&trouble.scope),
            since: trouble.since,
            paused: trouble.paused.is_some(),
            reason: trouble.reason,
        });
        Ok(stuck.collect())
    }

    /// How many of the settlements that came too late were of this outbox, whose ids the records have in another form than
    /// the table: no statement can join the two.
    async fn count_late(
        &self,
        prepared: &Prepared,
        counter: &mut Counter<'_>,
    ) -> Result<Option<u64>, StoreError> {
        let (dialect, names, shape) = (self.dialect(), self.mapping().names(), &prepared.shape);
        let late = Text::with_words(dialect, ATTEMPT_COUNT, names, shape, [("each", true)]);
        let here = ListText::with_words(dialect, EVENTS_STANDING, names, shape, [("unlocked", true)]);
        let ids = prepared.ids.clone();
        let number = counter.ask("fenced", move |session| {
            async move {
                let late = query(&late).fetch_all(session).await?;
                let late: Vec<String> =
                    late.iter().map(|row| row.get("event_id")).collect::<Result<_, sqlx::Error>>()?;
                let mut count = 0;
                for list in lists(&late) {
                    let select = query(here.sized(list.len()));
                    let select = select.bind_all(ids.bind_all(padded(list).map(String::as_str)));
                    let rows = select.fetch_all(session).await?;
                    let own = rows.iter().map(|row| ids.read(row, "event_id"));
                    let own: HashSet<String> = own.collect::<Result<_, sqlx::Error>>()?;
                    count += list.iter().filter(|id| own.contains(*id)).count() as u64;
                }
                Ok(count)
            }
            .boxed()
        });
        number.await
    }
}

/// How many rows have a status, in the table's own word.
async fn rows(session: &mut Session<'_>, text: &Text, status: String) -> Result<u64, UnitError> {
    let row = query(text).bind(status).fetch_one(session).await?;
    Ok(count(row.get(0)?))
}

/// The highest age among the first rows of both statuses that an event has on its way.
async fn oldest(
    session: &mut Session<'_>,
    text: Text,
    statuses: Statuses,
) -> Result<Option<Duration>, UnitError> {
    let select =
        OPEN.iter().fold(query(&text), |select, status| select.bind(statuses.word(status)).bind(PENDING_MAX));
    let mut oldest = None;
    for row in select.fetch_all(session).await? {
        if row.get("pending")? {
            oldest = oldest.max(row.get::<Option<i64>>("age_micros")?);
        }
    }
    Ok(oldest.map(|micros| Duration::from_micros(count(micros))))
}

/// How many events of each type wait.
pub(crate) async fn waiting_types(
    session: &mut Session<'_>,
    text: Text,
) -> Result<Vec<(String, u64)>, UnitError> {
    let rows = query(&text).fetch_all(session).await?;
    let typed = |row: &Row| Ok((row.get("event_type")?, count(row.get("waiting")?)));
    Ok(rows.iter().map(typed).collect::<Result<_, sqlx::Error>>()?)
}

/// How many of these events take a way, which is named by its destination, their type and their route key.
pub(crate) fn waiting_for(way: &str, types: &[(String, u64)]) -> u64 {
    let rest = way.split_once(' ').map_or("", |(_, rest)| rest);
    let takes = |event_type: &str| rest.strip_prefix(event_type).is_some_and(|key| key.starts_with(' '));
    types.iter().filter(|(event_type, _)| takes(event_type)).map(|(_, waiting)| waiting).sum()
}

/// Asks for one number after the other, and remembers which of them the server gave up on.
pub(crate) struct Counter<'a> {
    database: &'a Database,
    pub(crate) gave_up: Vec<&'static str>,
}

impl<'a> Counter<'a> {
    pub(crate) fn new(database: &'a Database) -> Self {
        Self { database, gave_up: Vec::new() }
    }

    /// The one number that `text` gives.
    pub(crate) async fn number(
        &mut self,
        name: &'static str,
        text: &Text,
    ) -> Result<Option<u64>, StoreError> {
        let text = text.clone();
        let number = self.ask(name, move |session| {
            async move {
                let row = query(&text).fetch_one(session).await?;
                Ok(count(row.get(0)?))
            }
            .boxed()
        });
        number.await
    }

    async fn rows(
        &mut self,
        name: &'static str,
        text: &Text,
        status: &str,
    ) -> Result<Option<u64>, StoreError> {
        let (text, status) = (text.clone(), status.to_owned());
        self.ask(name, move |session| async move { rows(session, &text, status).await }.boxed()).await
    }

    async fn oldest(
        &mut self,
        name: &'static str,
        text: &Text,
        statuses: &Statuses,
    ) -> Result<Option<Duration>, StoreError> {
        let (text, statuses) = (text.clone(), statuses.clone());
        let age = self.ask(name, move |session| oldest(session, text, statuses).boxed()).await?;
        Ok(age.flatten())
    }

    /// How many events of each type wait.
    async fn types(&mut self, text: &Text) -> Result<Option<Vec<(String, u64)>>, StoreError> {
        let text = text.clone();
        self.ask("waiting", move |session| waiting_types(session, text).boxed()).await
    }

    /// The rows that no relay takes.
    async fn untaken(
        &mut self,
        mapping: &OutboxMapping,
        shape: &TableShape,
    ) -> Result<Vec<UntakenRows>, StoreError> {
        let (mapping, shape) = (mapping.clone(), shape.clone());
        let look = self.ask("untaken", move |session| {
            async move { untaken::look(session, &mapping, &shape).await }.boxed()
        });
        Ok(look.await?.unwrap_or_default())
    }

    async fn ask<T, W>(&mut self, name: &'static str, work: W) -> Result<Option<T>, StoreError>
    where
        T: Send + 'static,
        W: for<'s, 'c> FnOnce(&'s mut Session<'c>) -> BoxFuture<'s, Result<T, UnitError>> + Send + 'static,
    {
        match self.database.read(work).await {
            Ok(answer) => Ok(Some(answer)),
            // Nothing waits for rows here: the limit of time ended the statement, or somebody has locked the table.
            Err(StoreError::Contended(_)) => {
                self.gave_up.push(name);
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
