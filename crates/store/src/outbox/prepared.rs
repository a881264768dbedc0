//! An outbox table as it is, and the statements for it.

use consign_core::finding::Finding;
use consign_core::ports::StoreError;

use crate::dialect::Dialect;
use crate::effect::tables::Layout;
use crate::findings::{ids, names, remedy, words};
use crate::ids::Ids;
use crate::introspection::look::{self, index_on};
use crate::introspection::{Column, ColumnKind, TableShape};
use crate::mapping::{Names, OUTBOX_REQUIRED, OutboxMapping, Statuses};
use crate::outbox::attempts::AttemptTexts;
use crate::outbox::ownership::Ownership;
use crate::outbox::repeated::RepeatedIds;
use crate::refusals::Refusals;
use crate::retention::{Keeping, OnSent};
use crate::session::Session;
use crate::sql;
use crate::text::{ListText, Text};
use crate::unit::UnitError;

/// The column that keeps room for what relays add to a row: `create_outbox_event.sql`.
pub(crate) const ROOM_COLUMN: &str = "consign_room";

/// The table as it is, and the statements for it.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) shape: TableShape,
    pub(crate) names: Names,
    /// The zone that its dates are written in, when one is configured.
    pub(crate) time_zone: Option<String>,
    pub(crate) statuses: Statuses,
    pub(crate) ids: Ids,
    /// The largest packet the server takes, in bytes; `None` where there are no packets.
    pub(crate) packet_bytes_max: Option<usize>,
    /// Longer payloads are not read.
    pub(crate) payload_bytes_max: u64,
    pub(crate) claim_select: Text,
    /// The same from a place on.
    pub(crate) claim_select_from: Text,
    /// Whether both give short rows in full.
    pub(crate) claims_whole: bool,
    pub(crate) claim_mark: ListText,
    pub(crate) claim_fetch: ListText,
    pub(crate) settle_sent: ListText,
    pub(crate) settle_retry: ListText,
    pub(crate) settle_release: ListText,
    pub(crate) settle_dead: ListText,
    pub(crate) settle_inspect: ListText,
    pub(crate) sweep_select: Text,
    pub(crate) sweep_return: ListText,
    pub(crate) sweep_dead: ListText,
    /// Whether a sent row is deleted.
    pub(crate) deletes_sent: bool,
    /// The words for consign's own columns of the table, and for dates that an UPDATE must keep.
    pub(super) own_words: Vec<(&'static str, bool)>,
    /// `None` where a unique key keeps ids from repeating.
    pub(crate) repeated_ids: Option<RepeatedIds>,
    pub(crate) log: AttemptTexts,
    pub(crate) refusals: Refusals,
    pub(crate) effect_layout: Layout,
    /// `None` where no relay can own the table.
    pub(super) ownership: Option<Ownership>,
}

impl Prepared {
    pub(super) async fn read(
        session: &mut Session<'_>,
        mapping: &OutboxMapping,
        keeping: Keeping,
        relay: &str,
        careful: bool,
    ) -> Result<Self, UnitError> {
        let (dialect, names) = (session.dialect(), mapping.names());
        let Some(shape) = look::shape(session, OutboxMapping::TABLE, names).await? else {
            let table = mapping.table();
            let remedy = match names::dotted(session, table).await? {
                Some(finding) => finding.fix,
                None => "run `consign migrate` or name another one in the config".into(),
            };
            return Err(StoreError::Schema(format!("there is no table {table}: {remedy}")).into());
        };
        let lacking = shape.missing(&OUTBOX_REQUIRED);
        if !lacking.is_empty() {
            let (table, columns) = (mapping.table(), lacking.join(", "));
            let remedy = remedy(&lacking, look::is_view(session, table).await?);
            return Err(StoreError::Schema(format!("{table} lacks {columns}: {remedy}")).into());
        }
        let (ids, doubt) =
            ids::read(dialect, mapping, &shape).map_err(|Finding { subject, text, fix, .. }| {
                StoreError::Schema(format!("{subject} {text}: {fix}"))
            })?;
        if let Some(Finding { subject, text, fix, .. }) = doubt {
            tracing::warn!(subject, fix, "{text}");
        }
        if dialect == Dialect::MySql
            && let Some(reason) = words::misread(mapping, &shape)
        {
            return Err(StoreError::Schema(reason).into());
        }
        let log = AttemptTexts::read(session, names, &shape, &ids, keeping, relay).await?;
        let deletes_sent = keeping.on_sent == OnSent::Delete;
        let mut own_words = vec![log.word(), ("room", shape.others.contains_key(ROOM_COLUMN))];
        own_words.extend(kept_dates(session, mapping, &shape).await?);
        let list = |file| ListText::with_words(dialect, file, names, &shape, own_words.iter().copied());
        let whole = !careful && comes_in_order(session, mapping, &shape).await?;
        let select = |from| {
            Text::with_words(
                dialect,
                sql::CLAIM_SELECT,
                names,
                &shape,
                select_words(&shape, [("whole", whole), ("from", from)]),
            )
        };
        Ok(Self {
            packet_bytes_max: look::packet_bytes_max(session).await?,
            payload_bytes_max: u64::MAX,
            claim_select: select(false),
            claim_select_from: select(true),
            claims_whole: whole,
            claim_mark: list(sql::CLAIM_MARK),
            claim_fetch: list(sql::CLAIM_FETCH),
            settle_sent: list(if deletes_sent { sql::SETTLE_DELETE } else { sql::SETTLE_SENT }),
            settle_retry: list(sql::SETTLE_RETRY),
            settle_release: list(sql::SETTLE_RELEASE),
            settle_dead: list(sql::SETTLE_DEAD),
            settle_inspect: list(sql::SETTLE_INSPECT),
            sweep_select: Text::new(dialect, sql::SWEEP_SELECT, names, &shape),
            sweep_return: list(sql::SWEEP_RETURN),
            sweep_dead: list(sql::SWEEP_DEAD),
            deletes_sent,
            repeated_ids: RepeatedIds::read(session, mapping, &shape, &own_words).await?,
            own_words,
            log,
            refusals: Refusals::default(),
            effect_layout: Layout::default(),
            ownership: Ownership::read(session, mapping).await?,
            names: names.clone(),
            time_zone: None,
            statuses: mapping.statuses().clone(),
            ids,
            shape,
        })
    }

    /// The words that every UPDATE of the table is rendered with.
    pub(crate) fn update_words(&self) -> impl Iterator<Item = (&'static str, bool)> {
        self.own_words.iter().copied()
    }

    /// `text` as the column `last_error` can take it; `None` when there is nothing to tell.
    pub(crate) fn last_error(&self, text: &str) -> Option<String> {
        let column = self.shape.column("last_error")?;
        (!text.is_empty()).then(|| crate::diagnostic::fitted(text, column))
    }
}

/// The words for dates that the server would change in every UPDATE: `claim_mark.sql`.
async fn kept_dates(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<[(&'static str, bool); 4], UnitError> {
    let on_update = look::automatic(session, mapping.table()).await?.on_update;
    // MariaDB shows the defaults of a view's columns, but not their ON UPDATE clauses, which usually come with this default.
    let is_view = look::is_view(session, mapping.table()).await?;
    let changes = |column: &Column| {
        let is_now = |default: &String| default.starts_with("current_timestamp");
        on_update.contains(&column.name.to_ascii_lowercase())
            || is_view && column.default.as_ref().is_some_and(is_now)
    };
    let dates = [
        ("keep_created_at", "created_at"),
        ("keep_available_at", "available_at"),
        ("keep_locked_until", "locked_until"),
        ("keep_sent_at", "sent_at"),
    ];
    Ok(dates.map(|(word, date)| (word, shape.column(date).is_some_and(changes))))
}

/// Whether due rows come in order without a sort: by the index that claims name to the server, of columns as they should be.
async fn comes_in_order(
    session: &mut Session<'_>,
    mapping: &OutboxMapping,
    shape: &TableShape,
) -> Result<bool, UnitError> {
    if session.dialect() != Dialect::MySql
        || !matches!(shape.columns["status"].kind, ColumnKind::Text | ColumnKind::Integer)
        || shape.columns["available_at"].kind != ColumnKind::DateTime
    {
        return Ok(false);
    }
    let found = index_on(session, mapping, &["status", "available_at", "event_id"]).await?;
    Ok(found.is_some_and(|name| name.eq_ignore_ascii_case("idx_pending")))
}

/// The words of `claim_select.sql`: those that are `asked` for, and those of the table.
pub(super) fn select_words(
    shape: &TableShape,
    asked: [(&'static str, bool); 2],
) -> [(&'static str, bool); 4] {
    let is_enum = words::declared(&shape.columns["status"]).is_some();
    [
        asked[0],
        asked[1],
        ("enum_status", is_enum),
        ("json", shape.columns["payload"].kind == ColumnKind::Json),
    ]
}
