//! Writes the attempt log, `consign_attempt`, in the transactions of settles and sweeps. Where possible, a
//! success is recorded *inline* in the event's own row, which the settle updates anyway
//! (`docs/internals/decisions/0008`).
//!
//! The log tells operators which relay tried to publish an event, when, and with what result. Most entries are
//! copied from the outbox row while it is still claimed, so they must be written before the row is updated. The
//! table is optional.

use consign_core::event::EventId;
use consign_core::settle::Trial;

use crate::driver::catalog::own_columns;
use crate::driver::failure::outdated_table;
use crate::driver::ids::Ids;
use crate::driver::rendered::Sql;
use crate::driver::session::{Bind, Query, Session, query};
use crate::driver::unit::UnitError;
use crate::flag::Flag;
use crate::operators::retention::{AttemptLog, Keeping, OnSent};
use crate::outbox::relay::settling::{Change, Order};
use crate::sql::{ATTEMPT_INSERT, ATTEMPT_MOVE, ATTEMPT_SETTLE, ATTEMPT_SWEEP};
use crate::table::diagnostic::cut;
use crate::table::ids::IdKind;
use crate::table::introspection::TableShape;
use crate::table::mapping::Names;
use crate::table::numbers::micros;

/// Maximum stored length of an event id.
const ID_BYTES_MAX: usize = 255;
/// Maximum stored length of a relay name.
const RELAY_BYTES_MAX: usize = 128;
/// Maximum stored length of an attempt's detail text.
const DETAIL_BYTES_MAX: usize = 1024;

/// consign's own outbox columns that record a success inline, together with `sent_at`.
pub(crate) const INLINE_COLUMNS: [&str; 2] = ["consign_sent_by", "consign_claimed_at"];

pub(in crate::outbox) fn has_inline_columns(shape: &TableShape) -> bool {
    shape.has("sent_at") && INLINE_COLUMNS.iter().all(|&column| shape.others.contains_key(column))
}

/// The attempt log of one outbox: its settings and rendered statements.
#[derive(Debug)]
pub(crate) struct AttemptLogger {
    /// The name of this relay, which is stored with each attempt.
    relay: String,
    ids: Ids,
    /// Which attempts the config asks to log.
    log: AttemptLog,
    /// `None` if the log table does not exist.
    statements: Option<AttemptStatements>,
    /// The lease duration in microseconds, used to derive an attempt's start from its lease expiry.
    lease_micros: i64,
    /// Whether settles record successes inline.
    inline: bool,
}

#[derive(Debug)]
struct AttemptStatements {
    insert: Sql,
    settle: Sql,
    sweep: Sql,
    /// Moves inline successes into the log; `None` if the outbox has no inline columns.
    move_inline: Option<Sql>,
}

impl AttemptLogger {
    /// Checks whether the log table exists, and renders the statements.
    pub(crate) async fn read(
        session: &mut Session<'_>,
        names: &Names,
        shape: &TableShape,
        ids: &Ids,
        keeping: Keeping,
        relay: &str,
    ) -> Result<Self, UnitError> {
        let columns = own_columns(session, "consign_attempt", &["started_at"]).await?;
        // Otherwise the settle would fail, after its events have been published.
        if columns.as_ref().is_some_and(|columns| !columns.contains("started_at")) {
            return Err(outdated_table("consign_attempt").into());
        }

        let dialect = session.dialect();
        let flags = [(Flag::ID_PREFIX, !ids.prefix().is_empty())];
        let text = |file| Sql::with_flags(dialect, file, names, shape, flags);
        let has_inline = has_inline_columns(shape);
        let prefers_inline = matches!(keeping.attempts, AttemptLog::Inline | AttemptLog::Failures);

        Ok(Self {
            relay: cut(relay, RELAY_BYTES_MAX).to_owned(),
            ids: ids.clone(),
            log: keeping.attempts,
            statements: columns.is_some().then(|| AttemptStatements {
                insert: session.own(ATTEMPT_INSERT),
                settle: text(ATTEMPT_SETTLE),
                sweep: text(ATTEMPT_SWEEP),
                move_inline: has_inline.then(|| text(ATTEMPT_MOVE)),
            }),
            lease_micros: micros(keeping.lease),
            inline: has_inline && prefers_inline && keeping.on_sent == OnSent::Keep,
        })
    }

    /// Returns whether the table `consign_attempt` exists.
    pub(crate) const fn exists(&self) -> bool {
        self.statements.is_some()
    }

    /// Returns the SQL template flag that makes a settle record its success inline.
    pub(in crate::outbox) const fn inline_flag(&self) -> (Flag, bool) {
        (Flag::INLINE, self.inline)
    }

    /// Starts a query that records an attempt, in the log or inline.
    pub(in crate::outbox) fn attempt_query(&self, text: &Sql) -> Query {
        query(text).set("relay", Bind::lossy(&self.relay)).set("lease", self.lease_micros)
    }

    /// Returns the SQL template flag that tells a replay that `log_before_replay` has moved the inline
    /// success.
    pub(in crate::outbox) fn moved_flag(&self) -> (Flag, bool) {
        (Flag::MOVED, self.statements.as_ref().is_some_and(|statements| statements.move_inline.is_some()))
    }

    /// Moves inline successes into the log. Call it before a replay, whose next success would overwrite them.
    pub(in crate::outbox) async fn log_before_replay(
        &self,
        session: &mut Session<'_>,
        ids: &[EventId],
    ) -> Result<(), UnitError> {
        let Some(move_inline) =
            self.statements.as_ref().and_then(|statements| statements.move_inline.as_ref())
        else {
            return Ok(());
        };
        self.copy_query(move_inline, ids.iter().map(EventId::as_str)).execute(session).await?;
        Ok(())
    }

    /// Logs the attempts of `ids`. Call it before the rows are settled.
    pub(crate) async fn log_settled(
        &self,
        session: &mut Session<'_>,
        token: &str,
        change: &Change,
        ids: &[&str],
    ) -> Result<(), UnitError> {
        let Some(statements) = self.statements.as_ref().filter(|_| self.logs(change)) else { return Ok(()) };
        let (outcome, detail) = match change {
            Change::Sent => ("confirmed", None),
            Change::Retry { why, .. } => ("retry", Some(why)),
            Change::Release { why, .. } => ("released", Some(why)),
            Change::Dead { reason, .. } => ("dead", Some(reason)),
        };
        let insert = self.copy_query(&statements.settle, ids.iter().copied()).set("outcome", outcome);
        let insert = insert.set("detail", Bind::lossy(detail.map(|detail| cut(detail, DETAIL_BYTES_MAX))));
        // The row count is not checked here, because the settle itself detects missing rows.
        insert.set("token", token).execute(session).await?;
        Ok(())
    }

    /// Logs the attempts of `ids` as swept. Call it before the rows are reset.
    pub(crate) async fn log_swept(
        &self,
        session: &mut Session<'_>,
        detail: &str,
        ids: &[String],
    ) -> Result<(), UnitError> {
        let Some(statements) = self.statements.as_ref().filter(|_| self.log != AttemptLog::Off) else {
            return Ok(());
        };
        let insert = self.copy_query(&statements.sweep, ids.iter().map(String::as_str));
        insert.set("detail", cut(detail, DETAIL_BYTES_MAX)).execute(session).await?;
        Ok(())
    }

    /// Logs a settle that was fenced because the relay had lost its lease.
    pub(crate) async fn log_fenced(
        &self,
        session: &mut Session<'_>,
        order: &Order,
        detail: &str,
    ) -> Result<(), UnitError> {
        let Some(statements) = &self.statements else { return Ok(()) };
        let insert =
            self.attempt_query(&statements.insert).set("event_id", Bind::lossy(cut(&order.id, ID_BYTES_MAX)));
        insert.set("token", &order.token).set("detail", detail).execute(session).await?;
        Ok(())
    }

    /// Starts a query that copies the rows of `ids` into the log.
    fn copy_query<'i>(&self, text: &Sql, ids: impl Iterator<Item = &'i str> + Clone) -> Query {
        let insert = self.attempt_query(text).list("ids", self.ids.bind_all(ids.clone()));
        // The log has ids as consumers see them. SQL adds the prefix, but binary ids are formatted here.
        match self.ids.kind() {
            IdKind::Bytes(_) => insert.list("logged_ids", ids.map(|id| cut(id, ID_BYTES_MAX))),
            IdKind::Text | IdKind::Uuid | IdKind::Number { .. } => insert.set("prefix", self.ids.prefix()),
        }
    }

    /// Returns whether `change` gets a row in the log. A release without a publish attempt never does.
    pub(in crate::outbox) fn logs(&self, change: &Change) -> bool {
        match (self.log, change) {
            (AttemptLog::Off, _)
            | (AttemptLog::Failures, Change::Sent)
            | (_, Change::Release { trial: Trial::Untried, .. }) => false,
            (AttemptLog::Inline, Change::Sent) => !self.inline,
            (AttemptLog::All | AttemptLog::Failures | AttemptLog::Inline, _) => true,
        }
    }
}
