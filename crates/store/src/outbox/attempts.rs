//! The log of attempts: rows of `consign_attempt`, in the transactions of settles and sweeps. A success is recorded *inline*
//! where that can be: in the event's own row, which its settle writes anyway (`docs/internals/decisions/0008`).

use consign_core::event::EventId;
use consign_core::settle::Trial;

use crate::diagnostic::cut;
use crate::dialect::Dialect;
use crate::ids::{IdKind, Ids};
use crate::introspection::TableShape;
use crate::introspection::look::own_columns;
use crate::mapping::Names;
use crate::retention::{AttemptLog, Keeping, OnSent};
use crate::session::{Bind, Query, Session, query};
use crate::settling::{Change, Order, micros};
use crate::sql::{ATTEMPT_INSERT, ATTEMPT_MOVE, ATTEMPT_SETTLE, ATTEMPT_SWEEP};
use crate::statement::padded;
use crate::text::{ListText, Text};
use crate::unit::UnitError;

/// Ids in records are cut to this many bytes.
const ID_BYTES_MAX: usize = 255;
/// Relay names in records are cut to this many bytes.
const RELAY_BYTES_MAX: usize = 128;
/// Details are cut to this many bytes.
const DETAIL_BYTES_MAX: usize = 1024;

/// The columns in which a row records its success, beside `sent_at`. They are consign's own, and no part of the contract.
pub(crate) const INLINE_COLUMNS: [&str; 2] = ["consign_sent_by", "consign_claimed_at"];

/// Whether rows of this table can record their successes.
pub(super) fn has_inline_columns(dialect: Dialect, shape: &TableShape) -> bool {
    dialect == Dialect::MySql
        && shape.has("sent_at")
        && INLINE_COLUMNS.iter().all(|&column| shape.others.contains_key(column))
}

/// The statements of the log, as far as there is one.
#[derive(Debug)]
pub(crate) struct AttemptTexts {
    relay: String,
    ids: Ids,
    log: AttemptLog,
    /// `None` in a database without the table.
    texts: Option<Texts>,
    /// How far back from its end a lease began.
    lease: i64,
    /// The table keeps when an attempt began.
    started: bool,
    /// Settles record successes in the events' own rows.
    inline: bool,
}

/// How a statement that copies rows into the log knows the events' names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Naming {
    /// They are what the column has.
    Column,
    /// They are that behind the prefix.
    Prefix,
    /// It is told each of them.
    Each,
}

impl Naming {
    fn of(ids: &Ids) -> Self {
        match ids.kind() {
            IdKind::Bytes(_) => Self::Each,
            IdKind::Text | IdKind::Uuid | IdKind::Number { .. } if ids.prefix().is_empty() => Self::Column,
            IdKind::Text | IdKind::Uuid | IdKind::Number { .. } => Self::Prefix,
        }
    }
}

#[derive(Debug)]
struct Texts {
    insert: Text,
    settle: ListText,
    sweep: ListText,
    /// `None` where rows record nothing.
    moving: Option<ListText>,
}

impl AttemptTexts {
    /// Looks at the table.
    pub(crate) async fn read(
        session: &mut Session<'_>,
        names: &Names,
        shape: &TableShape,
        ids: &Ids,
        keeping: Keeping,
        relay: &str,
    ) -> Result<Self, UnitError> {
        let columns = own_columns(session, "consign_attempt", &["started_at"]).await?;
        let started = columns.as_ref().is_some_and(|columns| columns.contains("started_at"));
        let dialect = session.dialect();
        let words = [("started", started), ("id_prefix", Naming::of(ids) == Naming::Prefix)];
        let list = |file| ListText::with_words(dialect, file, names, shape, words);
        let can = has_inline_columns(dialect, shape);
        let wanted = matches!(keeping.attempts, AttemptLog::Inline | AttemptLog::Failures);
        Ok(Self {
            relay: cut(relay, RELAY_BYTES_MAX).to_owned(),
            ids: ids.clone(),
            log: keeping.attempts,
            texts: columns.is_some().then(|| Texts {
                insert: session.own(ATTEMPT_INSERT),
                settle: list(ATTEMPT_SETTLE),
                sweep: list(ATTEMPT_SWEEP),
                moving: can.then(|| list(ATTEMPT_MOVE)),
            }),
            lease: micros(keeping.lease),
            started,
            inline: can && wanted && keeping.on_sent == OnSent::Keep,
        })
    }

    /// Whether there is a table.
    pub(crate) const fn exists(&self) -> bool {
        self.texts.is_some()
    }

    /// The word of `settle_sent.sql`.
    pub(super) const fn word(&self) -> (&'static str, bool) {
        ("inline", self.inline)
    }

    /// Adds what that word asks for.
    pub(super) fn sent(&self, update: Query) -> Query {
        if self.inline { update.bind(&self.relay).bind(Bind::Before(self.lease)) } else { update }
    }

    /// The word of `event_replay.sql`.
    pub(super) fn moved_word(&self) -> (&'static str, bool) {
        ("moved", self.texts.as_ref().is_some_and(|texts| texts.moving.is_some()))
    }

    /// Before the rows of one list are replayed: their next successes would overwrite what they record.
    pub(super) async fn replayed(&self, session: &mut Session<'_>, ids: &[EventId]) -> Result<(), UnitError> {
        let Some(moving) = self.texts.as_ref().and_then(|texts| texts.moving.as_ref()) else { return Ok(()) };
        let names = || padded(ids).map(EventId::as_str);
        let insert = self.name(query(moving.sized(ids.len())), names());
        insert.bind_all(self.ids.bind_all(names())).execute(session).await?;
        Ok(())
    }

    /// Before the rows of one list are settled.
    pub(crate) async fn settled(
        &self,
        session: &mut Session<'_>,
        token: &str,
        change: &Change,
        ids: &[&str],
    ) -> Result<(), UnitError> {
        let Some(texts) = self.texts.as_ref().filter(|_| self.logs(change)) else { return Ok(()) };
        let (outcome, detail) = match change {
            Change::Sent => ("confirmed", None),
            Change::Retry { why, .. } => ("retry", Some(why)),
            Change::Release { why, .. } => ("released", Some(why)),
            Change::Dead { reason } => ("dead", Some(reason)),
        };
        let detail = detail.map(|detail| cut(detail, DETAIL_BYTES_MAX));
        let insert = self.name(query(texts.settle.sized(ids.len())), padded(ids).copied());
        let mut insert = insert.bind(&self.relay).bind(outcome).bind(detail);
        if self.started {
            insert = insert.bind(Bind::Before(self.lease));
        }
        insert = insert.bind_all(self.ids.bind_all(padded(ids).copied()));
        // A row that is not there any more is the settle's own business.
        insert.bind(token).execute(session).await?;
        Ok(())
    }

    /// Before the rows of one list are swept.
    pub(crate) async fn swept(
        &self,
        session: &mut Session<'_>,
        detail: &str,
        ids: &[String],
    ) -> Result<(), UnitError> {
        let Some(texts) = self.texts.as_ref().filter(|_| self.log != AttemptLog::Off) else { return Ok(()) };
        let names = || padded(ids).map(String::as_str);
        let insert = self.name(query(texts.sweep.sized(ids.len())), names());
        let mut insert = insert.bind(&self.relay).bind(cut(detail, DETAIL_BYTES_MAX));
        if self.started {
            insert = insert.bind(Bind::Before(self.lease));
        }
        insert = insert.bind_all(self.ids.bind_all(names()));
        insert.execute(session).await?;
        Ok(())
    }

    /// A settlement that came too late.
    pub(crate) async fn fenced(
        &self,
        session: &mut Session<'_>,
        order: &Order,
        detail: &str,
    ) -> Result<(), UnitError> {
        let Some(texts) = &self.texts else { return Ok(()) };
        query(&texts.insert)
            .bind(cut(&order.id, ID_BYTES_MAX))
            .bind(&order.token)
            .bind(&self.relay)
            .bind("fenced")
            .bind(detail)
            .execute(session)
            .await?;
        Ok(())
    }

    /// Adds what the statement needs to write the events' names.
    fn name<'i>(&self, insert: Query, ids: impl Iterator<Item = &'i str>) -> Query {
        match Naming::of(&self.ids) {
            Naming::Column => insert,
            Naming::Prefix => insert.bind(self.ids.prefix()),
            Naming::Each => {
                ids.fold(insert, |insert, id| insert.bind(self.ids.bind(id)).bind(cut(id, ID_BYTES_MAX)))
            }
        }
    }

    pub(super) fn logs(&self, change: &Change) -> bool {
        match (self.log, change) {
            (AttemptLog::Off, _)
            | (AttemptLog::Failures, Change::Sent)
            | (_, Change::Release { trial: Trial::Untried, .. }) => false,
            (AttemptLog::Inline, Change::Sent) => !self.inline,
            (AttemptLog::All | AttemptLog::Failures | AttemptLog::Inline, _) => true,
        }
    }
}
