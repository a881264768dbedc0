//! Reads the definition of an outbox table, and renders its statements once.
//!
//! Outbox tables differ in their names, optional columns and indexes. The SQL files are therefore templates,
//! with lines that flags turn on or off. [`Prepared`] holds the result for one table: each
//! [`Sql`] field is the rendered file of about the same name in `sql/`.

use std::sync::atomic::AtomicBool;

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

use crate::driver::catalog;
use crate::driver::catalog::index_on;
use crate::driver::database::Purpose;
use crate::driver::ids::Ids;
use crate::driver::rendered::Sql;
use crate::driver::session::Session;
use crate::driver::unit::UnitError;
use crate::findings::{ids, missing_columns_fix, names};
use crate::flag::Flag;
use crate::operators::retention::{Keeping, OnSent};
use crate::outbox::order_index::OrderIndex;
use crate::outbox::ordered::aggregate_index;
use crate::outbox::relay::attempts::AttemptLogger;
use crate::outbox::relay::duplicate_ids::RepeatedIds;
use crate::outbox::relay::lanes::LaneStatement;
use crate::outbox::relay::leader_lease::LeaderLease;
use crate::outbox::relay::read_back::ReadBack;
use crate::outbox::relay::rejected_rows::RejectedRows;
use crate::sql;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{Identifier, Names, OUTBOX_REQUIRED, OutboxMapping, PENDING_INDEX, Statuses};
use crate::table::status_column;

/// The column that reserves space for the values that relays add to a row; see `create_outbox_event.sql`.
pub(crate) const PADDING_COLUMN: &str = "consign_room";

/// The definition of an outbox table, and the statements rendered for it.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) shape: TableShape,
    pub(crate) optional: OptionalColumns,
    /// The configured names of the table and its columns.
    pub(crate) names: Names,
    /// The configured time zone of the table's timestamps, if any.
    pub(crate) time_zone: Option<String>,
    /// The values that this table stores for NEW, SENT and the other statuses.
    pub(crate) statuses: Statuses,
    /// Converts between event ids and the values of the id column.
    pub(crate) ids: Ids,
    /// The server's packet limit in bytes, if it has one.
    pub(crate) packet_bytes_max: Option<usize>,
    /// Payloads above this size are not read.
    pub(crate) payload_bytes_max: u64,
    pub(crate) idle_poll: Sql,
    pub(crate) expired_poll: Sql,
    pub(crate) claim_select: Sql,
    /// Like `claim_select`, but starts where the last claim ended.
    pub(crate) claim_resume: Sql,
    /// Like `claim_select`, for a request with quotas.
    pub(super) claim_lanes: LaneStatement,
    pub(crate) lease_renew: Sql,
    /// Whether `claim_select` and `claim_resume` also return small payloads. Otherwise `claim_read` fetches them
    /// all.
    pub(crate) claims_whole: bool,
    /// Lets those two queries keep their plans if an index has their order, which suits a table of any size.
    pub(crate) claim_purpose: Purpose,
    /// Whether claimed events get a label that lets a deduplicating broker tell a replay from a retry; see
    /// `relay/claim.rs`.
    pub(crate) labels_publications: bool,
    pub(crate) claim_mark: Sql,
    /// Like `claim_mark`, but changes no row while the outbox has a leader. `None` if that check would lock the lease.
    pub(crate) claim_mark_without_leader: Option<Sql>,
    pub(crate) claim_read: Sql,
    pub(crate) settle_sent: Sql,
    /// Like `settle_sent`, for the rows of several claims. `None` if sent rows are deleted.
    pub(crate) settle_sent_mixed: Option<Sql>,
    pub(crate) settle_retry: Sql,
    pub(crate) settle_release: Sql,
    pub(crate) settle_postpone: Sql,
    pub(crate) settle_dead: Sql,
    pub(crate) settle_dead_unblocking: Sql,
    pub(crate) settle_inspect: Sql,
    /// Like `settle_inspect`, without locks, for rows that the transaction has just written.
    pub(crate) inspect_own_rows: Sql,
    pub(crate) sweep_select: Sql,
    pub(crate) sweep_return: Sql,
    pub(crate) sweep_dead: Sql,
    /// Whether a sent row is deleted.
    pub(crate) deletes_sent: bool,
    pub(crate) order_index: OrderIndex,
    /// The name of the index on aggregates, if the table has it.
    pub(crate) aggregate_index: Option<Identifier>,
    /// The template flags that depend on the table, such as the timestamps that an UPDATE must preserve.
    pub(super) table_flags: Vec<(Flag, bool)>,
    /// `None` if a unique key prevents duplicate ids.
    pub(crate) repeated_ids: Option<RepeatedIds>,
    /// The statements that write the attempt log.
    pub(crate) log: AttemptLogger,
    /// The rows that claims and sweeps skip, because the database rejects their update.
    pub(crate) rejected_rows: RejectedRows,
    /// These two decide when a write is read back, to detect a trigger that undoes it.
    pub(super) claim_read_back: ReadBack,
    pub(super) settle_read_back: ReadBack,
    /// Whether the tables of HTTP calls are known to need no migration.
    pub(crate) has_current_call_tables: AtomicBool,
    /// `None` if the database does not support exclusive mode.
    pub(super) leader_lease: Option<LeaderLease>,
}

/// The optional columns that a claim reads. They are looked up once, and not for each row.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "one for each column")]
pub(crate) struct OptionalColumns {
    pub(crate) aggregate_type: bool,
    pub(crate) aggregate_version: bool,
    pub(crate) business_key: bool,
    pub(crate) headers: bool,
    pub(crate) destination: bool,
    pub(crate) route_key: bool,
    pub(crate) last_outcome: bool,
    pub(crate) delay: bool,
}

impl OptionalColumns {
    pub(crate) fn of(shape: &TableShape) -> Self {
        Self {
            aggregate_type: shape.has("aggregate_type"),
            aggregate_version: shape.has("aggregate_version"),
            business_key: shape.has("business_key"),
            headers: shape.has("headers"),
            destination: shape.has("destination"),
            route_key: shape.has("route_key"),
            last_outcome: shape.has("last_outcome"),
            delay: shape.saves_delays(),
        }
    }
}

/// The settings that change what a claim selects.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClaimOptions {
    /// Claims do not return payloads on a database that would have to sort them.
    pub(super) reads_payloads_separately: bool,
    pub(super) labels_publications: bool,
}

impl Prepared {
    /// Reads the table's definition, and fails with advice if it cannot serve as an outbox.
    ///
    /// `keeping` says whether sent rows are deleted and which attempts are logged, and `relay` is the name for that
    /// log. The caller fills in `time_zone` and `payload_bytes_max`.
    pub(super) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        keeping: Keeping,
        relay: &str,
        options: ClaimOptions,
    ) -> Result<Self, UnitError> {
        let dialect = session.dialect();
        let names = mapping.names();
        let shape = read_required_shape(session, mapping).await?;

        let (ids, warning) =
            ids::read(dialect, mapping, &shape).map_err(|Finding { subject, text, fix, .. }| {
                StoreError::Schema(format!("{subject} {text}: {fix}"))
            })?;
        if let Some(Finding { subject, text, fix, .. }) = warning {
            tracing::warn!(subject, fix, "{text}");
        }
        if let Some(reason) = session.misread_status(mapping, &shape).await? {
            return Err(StoreError::Schema(reason).into());
        }

        session.cache_indexes(mapping.table()).await?;
        let log = AttemptLogger::read(session, names, &shape, &ids, keeping, relay).await?;
        let deletes_sent = keeping.on_sent == OnSent::Delete;
        let claims_whole = if dialect.sorts_payloads {
            // MySQL copies selected payloads into its sort buffer, and fails if they are large.
            !options.reads_payloads_separately && reads_in_index_order(session, mapping, &shape).await?
        } else {
            // Reading rows whole saves a round trip, which SQLite (`locks_all`) does not have.
            !dialect.locks_all
        };
        let has_pending_index = index_on(session, mapping, &PENDING_INDEX).await?.is_some();
        let is_view = catalog::is_view(session, mapping.table()).await?;
        let labels_publications = options.labels_publications && shape.records_replays();
        let order_index = OrderIndex::read(session, mapping, &shape).await?;

        let mut table_flags = vec![
            log.inline_flag(),
            (Flag::ROOM, shape.others.contains_key(PADDING_COLUMN)),
            (Flag::WHOLE, claims_whole),
            (Flag::LABELLED, labels_publications),
            order_index.flag(),
            catalog::primary_key_flag(session, mapping.table(), &shape, &["event_id"]).await?,
            (Flag::ENUM_STATUS, status_column::declared(&shape.columns["status"]).is_some()),
        ];
        table_flags.extend(preserved_timestamps(session, mapping, &shape, is_view).await?);

        let text = |file| Sql::with_flags(dialect, file, names, &shape, table_flags.iter().copied());
        let variant = |file, flag| {
            Sql::with_flags(dialect, file, names, &shape, table_flags.iter().copied().chain([(flag, true)]))
        };
        let optional = OptionalColumns::of(&shape);
        Ok(Self {
            packet_bytes_max: session.packet_bytes_max().await?,
            payload_bytes_max: u64::MAX,
            optional,
            idle_poll: text(sql::IDLE_POLL),
            expired_poll: text(sql::EXPIRED_POLL),
            claim_select: text(sql::CLAIM_SELECT),
            claim_resume: text(sql::CLAIM_RESUME),
            claim_lanes: LaneStatement::default(),
            lease_renew: text(sql::LEASE_RENEW),
            claims_whole,
            claim_purpose: if has_pending_index { Purpose::OrderedRead } else { Purpose::Claim },
            labels_publications,
            claim_mark: text(sql::CLAIM_MARK),
            claim_mark_without_leader: (!dialect.locks_subqueries)
                .then(|| variant(sql::CLAIM_MARK, Flag::WITHOUT_LEADER)),
            claim_read: text(sql::CLAIM_READ),
            settle_sent: text(if deletes_sent { sql::SETTLE_DELETE } else { sql::SETTLE_SENT }),
            settle_sent_mixed: (!deletes_sent).then(|| text(sql::SETTLE_SENT_MIXED)),
            settle_retry: text(sql::SETTLE_RETRY),
            settle_release: text(sql::SETTLE_RELEASE),
            settle_postpone: text(sql::SETTLE_POSTPONE),
            settle_dead: text(sql::SETTLE_DEAD),
            settle_dead_unblocking: variant(sql::SETTLE_DEAD, Flag::UNBLOCKING),
            settle_inspect: text(sql::SETTLE_INSPECT),
            inspect_own_rows: variant(sql::SETTLE_INSPECT, Flag::OWN_ROWS),
            sweep_select: text(sql::SWEEP_SELECT),
            sweep_return: text(sql::SWEEP_RETURN),
            sweep_dead: text(sql::SWEEP_DEAD),
            deletes_sent,
            order_index,
            aggregate_index: aggregate_index(session, mapping, &shape).await?,
            repeated_ids: (!catalog::has_unique_id(session, mapping, &shape).await?).then(|| RepeatedIds {
                select: text(sql::DUPLICATE_SELECT),
                postpone: text(sql::DUPLICATE_POSTPONE),
            }),
            table_flags,
            log,
            rejected_rows: RejectedRows::default(),
            claim_read_back: ReadBack::default(),
            settle_read_back: ReadBack::default(),
            has_current_call_tables: AtomicBool::new(false),
            leader_lease: LeaderLease::read(session, mapping).await?,
            names: names.clone(),
            time_zone: None,
            statuses: mapping.statuses().clone(),
            ids,
            shape,
        })
    }

    /// Returns the table's template flags, for rendering further statements that update it.
    pub(crate) fn table_flags(&self) -> impl Iterator<Item = (Flag, bool)> {
        self.table_flags.iter().copied()
    }

    /// Renders a statement on this table with further flags.
    pub(crate) fn render(&self, file: sql::File, flags: impl IntoIterator<Item = (Flag, bool)>) -> Sql {
        let dialect = self.claim_select.dialect();
        Sql::with_flags(dialect, file, &self.names, &self.shape, self.table_flags().chain(flags))
    }

    /// Fits `text` to the column `last_error`; `None` if the text is empty or the column is missing.
    pub(crate) fn last_error(&self, text: &str) -> Option<String> {
        let column = self.shape.column("last_error")?;
        (!text.is_empty()).then(|| crate::table::diagnostic::fitted(text, column))
    }
}

/// Reads the table's columns. Fails with advice if the table or a required column is missing.
async fn read_required_shape(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
) -> Result<TableShape, UnitError> {
    let table = mapping.table();
    let Some(shape) = catalog::shape(session, OutboxMapping::TABLE, mapping.names()).await? else {
        let remedy = match names::dotted_name_findings(session, table).await? {
            Some(finding) => finding.fix,
            None => "run `consign migrate`, or correct the table name in the config".into(),
        };
        return Err(StoreError::Schema(format!("table {table} does not exist: {remedy}")).into());
    };

    let lacking = shape.missing(&OUTBOX_REQUIRED);
    if !lacking.is_empty() {
        let columns = lacking.join(", ");
        let remedy = missing_columns_fix(&lacking, catalog::is_view(session, table).await?);
        return Err(StoreError::Schema(format!("{table} lacks {columns}: {remedy}")).into());
    }
    Ok(shape)
}

/// Returns the template flags for the timestamps that `ON UPDATE` would change; see `outbox_macros.sql`.
async fn preserved_timestamps(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
    is_view: bool,
) -> Result<[(Flag, bool); 4], UnitError> {
    let on_update = session.on_update_columns(mapping.table()).await?;
    // MariaDB shows the defaults of a view's columns, but not their ON UPDATE clauses, which usually come with this default.
    let changes = |column: &Column| {
        let is_now = |default: &String| default.starts_with("current_timestamp");
        on_update.contains(&column.name.to_ascii_lowercase())
            || is_view && column.default.as_ref().is_some_and(is_now)
    };
    let dates = [
        (Flag::KEEP_CREATED_AT, "created_at"),
        (Flag::KEEP_AVAILABLE_AT, "available_at"),
        (Flag::KEEP_LOCKED_UNTIL, "locked_until"),
        (Flag::KEEP_SENT_AT, "sent_at"),
    ];
    Ok(dates.map(|(flag, date)| (flag, shape.column(date).is_some_and(changes))))
}

/// Returns whether the server can read due rows from `idx_pending` in order, without a sort.
async fn reads_in_index_order(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<bool, UnitError> {
    if !matches!(shape.columns["status"].kind, ColumnKind::Text | ColumnKind::Integer)
        || shape.columns["available_at"].kind != ColumnKind::DateTime
    {
        return Ok(false);
    }
    let found = index_on(session, mapping, &PENDING_INDEX).await?;
    Ok(found.is_some_and(|name| name.eq_ignore_ascii_case("idx_pending")))
}
