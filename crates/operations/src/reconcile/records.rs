//! Looks up whether a [`Recipient`], a consumer or push handler, has a *record* of some events: a marker, or a row
//! of the user's table in `applied`. Full checks, continuous verification and repairs all use [`Records::look_up`].
//!
//! Each step of a lookup handles a whole batch, and skips the events that an earlier step has found:
//!
//! 1. Search by key. For a consumer, that is the business key, and a marker of another event is checked for a
//!    conflict. For a handler, it is the id of the push, then the key in the *receipt* with which it has answered
//!    the push, and without one the consumer's business key.
//! 2. For a consumer that consign runs, search its parked messages, dead letters and other tables.
//! 3. Search by event id, in case the service computes its keys in code. This needs an index, except for a handler
//!    with so few markers that all can be read (a *small table*).
//!
//! A record that rests on the event's id alone does not count if another outbox has sent that id too (`shared_ids.rs`).
//!
//! `recipient.receiver()` is `Some` for a consumer of a queue, and `None` for a push handler. A recipient is
//! *foreign* if the user's service writes its records. A [`Sender`] is an outbox.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use consign_config::parts;
use consign_core::effect::HandlerReceipt;
use consign_core::event::{Event, EventId};
use consign_core::operation::{outbox_hash, outbox_part};
use consign_core::ports::{InboxStore, StoreError};
use consign_core::verification::Declared;
pub(crate) use consign_core::verification::Record;
use consign_socket::lookup;
use consign_store::Database;
use consign_store::operators::lookup::KeyLookup;
use consign_store::retention::OnSent;
use consign_store::walk::{Position, Rows, TableWalk};
use tokio::sync::OnceCell;

pub(crate) use super::recipient::{Expectation, Recipient};
use super::shared_ids::find_in_other_outboxes;
use crate::places::{self, Receiver, Sender, outbox_header, query_within};
use crate::trace::judge::{ConsumerState, state_of};

/// Maximum number of events in one lookup.
pub(crate) const EVENTS_MAX: usize = 500;
/// A push handler with fewer markers needs no index on their event ids.
const UNINDEXED_MARKERS_MAX: u32 = 2000;
/// Why a recipient with `keeps_records = false` is not verified.
pub(crate) const KEEPS_NO_RECORDS: &str = "the receiver keeps no records (keeps_records = false)";

/// The key of a marker, by its event id.
type KeysByEventId = HashMap<String, String>;

/// Why a recipient's events cannot be verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NotVerified {
    /// The cause and its remedy.
    pub reason: String,
    /// Whether a query failed. Otherwise the setup does not allow a verification.
    pub is_failure: bool,
}

/// The result of looking up one event.
pub(crate) struct Found {
    pub record: Record,
    /// The key of the marker that a push handler has named in its answer.
    pub receipt_key: Option<String>,
}

/// The opened records of one recipient.
#[derive(Clone)]
pub(crate) struct Records {
    recipient: Recipient,
    database: Database,
    /// The table. `columns[0]` is the key, and for markers `columns[1]` is the event id.
    rows: Rows,
    /// Finds records by key. The `detail` of each result is the record's event id.
    by_key: KeyLookup,
    /// `None` if the records have no event id. The `detail` of each result is the record's key.
    by_event_id: Option<KeyLookup>,
    /// Whether there was no record at all when the table was opened or refreshed.
    was_empty: bool,
    /// The scan that replaces an index on the event ids. See [`Self::with_small_table`].
    small_table: Option<Arc<TableWalk>>,
    /// The event ids in `small_table`, which are read at most once. `None` if there are too many.
    small_table_ids: OnceCell<Option<KeysByEventId>>,
}

impl NotVerified {
    /// Returns the reason if the outbox keeps no sent events.
    pub fn of_outbox(sender: &Sender) -> Option<Self> {
        let reason = if let Some(source) = sender.outbox.deleting_source() {
            format!("the published rows of {} are deleted: keep them, and mark them as sent", source.table)
        } else if sender.outbox.on_sent == OnSent::Delete && sender.outbox.source.is_none() {
            format!(
                "outbox {:?} deletes sent events: replace on_sent = \"delete\" with retention_days",
                sender.name
            )
        } else {
            return None;
        };
        Some(Self { reason, is_failure: false })
    }
}

impl fmt::Display for NotVerified {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.reason)
    }
}

impl std::error::Error for NotVerified {}

impl Recipient {
    /// Reads the definition of the recipient's table, and checks that it can be searched. Open it again to notice a
    /// new index.
    pub async fn open(&self) -> Result<Records, NotVerified> {
        if !self.keeps_records() {
            return Err(NotVerified { reason: KEEPS_NO_RECORDS.into(), is_failure: false });
        }
        let records = query_within(lookup::timeout(), self.open_table()).await.map_err(|error| {
            let remedy = if self.is_foreign() {
                "check the consumer's `applied`, and that the account has SELECT on that table"
            } else {
                "check that `consign migrate` has run, and that the account has SELECT on the marker table"
            };
            NotVerified {
                reason: self.owner.advice(&format!("cannot read the consumer's records: {error}; {remedy}")),
                is_failure: true,
            }
        })?;
        if let Some(statement) = records.by_key.missing_index() {
            let Rows { table, columns, .. } = &records.rows;
            let reason = format!("{table} has no index on {}: run {statement}", columns[0]);
            return Err(NotVerified { reason, is_failure: false });
        }
        Ok(records)
    }

    async fn open_table(&self) -> anyhow::Result<Records> {
        let (database, rows) = self.locate_table().await?;
        let by_key = match KeyLookup::open(&database, &rows).await {
            // This error's own text would ask to set up consign in the user's database.
            Err(StoreError::Schema(text)) => anyhow::bail!(text),
            opened => opened?,
        };
        // PostgreSQL shows the definition of a table that the account may not read.
        let was_empty = by_key.is_empty().await?;
        let mut by_event_id = None;
        if by_key.has_detail() {
            by_event_id = Some(KeyLookup::open(&database, &with_event_id_first(&rows)).await?);
        }
        Ok(Records {
            recipient: self.clone(),
            database,
            rows,
            by_key,
            by_event_id,
            was_empty,
            small_table: None,
            small_table_ids: OnceCell::new(),
        })
    }

    async fn locate_table(&self) -> anyhow::Result<(Database, Rows)> {
        let (inbox, consumer) = self.markers();
        if let Some(applied) = self.applied()
            && let Some(table) = applied.table.clone()
        {
            let database = match &applied.database {
                Some(name) => parts::open_to_look(&places::store_of(self.config(), name)?, None).await?,
                None => inbox.clone()?.database().clone(),
            };
            let rows = Rows {
                table: table.name,
                condition: table.condition,
                columns: vec![table.column],
                ..Rows::default()
            };
            return Ok((database, rows));
        }
        let markers = &self.config().inbox;
        let rows = Rows {
            table: markers.table.clone(),
            only: Some((markers.actual("consumer_name").to_owned(), consumer.to_owned())),
            columns: ["business_key", "event_id"].map(|column| markers.actual(column).to_owned()).into(),
            ..Rows::default()
        };
        Ok((inbox.clone()?.database().clone(), rows))
    }
}

impl Records {
    pub const fn recipient(&self) -> &Recipient {
        &self.recipient
    }

    /// Returns whether the recipient has no record at all.
    pub async fn is_empty(&self) -> anyhow::Result<bool> {
        Ok(self.by_key.is_empty().await?)
    }

    /// Returns the CREATE INDEX statement without which [`Record::AppliedUnderOtherKey`] cannot be found.
    pub fn missing_event_id_index(&self) -> Option<&str> {
        self.by_event_id.as_ref()?.missing_index()
    }

    /// Returns the scan of the markers' event ids and keys, if they cannot be looked up by an index.
    pub(super) async fn unindexed_event_ids(&self) -> anyhow::Result<Option<TableWalk>> {
        if self.missing_event_id_index().is_none() {
            return Ok(None);
        }
        Ok(Some(self.database.walk(with_event_id_first(&self.rows)).await?))
    }

    /// Lets a push handler's markers be found by event id without an index, as long as they are few.
    pub async fn with_small_table(mut self) -> anyhow::Result<Self> {
        if self.recipient.receiver().is_none()
            && let Some(table) = self.unindexed_event_ids().await?
        {
            // `needed_index` must know the table's size, even if no lookup follows.
            self.small_table_ids = OnceCell::from(read_all_ids(&table).await?);
            self.small_table = Some(Arc::new(table));
        }
        Ok(self)
    }

    /// Prepares the lookups of a further round. Its query also shows that the table can still be read.
    pub async fn refresh(&mut self) -> anyhow::Result<()> {
        // Forget the cached ids, and stop scanning a table that has grown too large.
        if matches!(self.small_table_ids.take(), Some(None)) {
            self.small_table = None;
        }
        self.was_empty = self.is_empty().await?;
        Ok(())
    }

    pub const fn was_empty(&self) -> bool {
        self.was_empty
    }

    /// Returns what the config declares about an event type. The declaration is ignored while an absent record
    /// proves nothing: the recipient has no marker at all, or a handler's markers cannot be searched by event id.
    pub fn declaration_of(&self, event_type: &str, has_receipt: bool) -> Declared {
        let recipient = &self.recipient;
        let may_write_no_markers = self.was_empty && recipient.has_markers();
        let may_hide_own_keys = recipient.receiver().is_none() && self.needed_index().is_some();
        if has_receipt && !may_write_no_markers {
            Declared::Receipt
        } else if may_write_no_markers || may_hide_own_keys || !recipient.declares(event_type) {
            Declared::Nothing
        } else if recipient.declares_key() {
            Declared::TypeAndKey
        } else {
            Declared::Type
        }
    }

    /// Returns the CREATE INDEX statement without which lookups miss the markers under other keys.
    pub fn needed_index(&self) -> Option<&str> {
        let is_small = self.small_table.is_some() && !matches!(self.small_table_ids.get(), Some(None));
        self.missing_event_id_index().filter(|_| !is_small)
    }

    /// Explains why none of the expected events has a record. `is_empty` is the result of [`Self::is_empty`].
    pub fn explain_no_match(&self, is_empty: bool) -> NotVerified {
        let Rows { table, columns, only, .. } = &self.rows;
        let reason = if is_empty {
            let name = only.as_ref().map(|(_, name)| format!(" under the name {name:?}")).unwrap_or_default();
            format!(
                "{table} has no record of this consumer{name}: check that it is running, or set `applied` to the \
                 database and table of its records"
            )
        } else if self.recipient.receiver().is_none() {
            format!(
                "no record in {table} matches a push: check that the handler writes to this database, and that it uses \
                 a client package or stores each request's webhook-id"
            )
        } else if self.recipient.has_markers() {
            format!(
                "no marker in {table} matches a sent event: give the consumer the `key` that your service uses, or \
                 store the message's id in each marker"
            )
        } else {
            format!(
                "no value of {table}.{} matches a sent event: check `applied` and the consumer's `key`",
                columns[0]
            )
        };
        NotVerified { reason, is_failure: false }
    }

    /// Returns the record of each of at most [`EVENTS_MAX`] events of one outbox, in order.
    pub async fn look_up(&self, sender: &Sender, events: &[&Event]) -> anyhow::Result<Vec<Record>> {
        Ok(self.look_up_with_receipts(sender, events).await?.into_iter().map(|found| found.record).collect())
    }

    /// Like [`Self::look_up`], and also returns the keys that a push handler has named.
    pub async fn look_up_with_receipts(
        &self,
        sender: &Sender,
        events: &[&Event],
    ) -> anyhow::Result<Vec<Found>> {
        let recipient = &self.recipient;
        let mut searches: Vec<RecordSearch<'_>> = (events.iter())
            .map(|event| RecordSearch {
                event,
                message_id: recipient.message_id(sender, event),
                record: Record::Unmatchable,
                has_marker_without_id: false,
                has_marker_of_sibling: false,
                has_marker_of_own_outbox: false,
                receipt_key: None,
            })
            .collect();

        let business_key = |search: &RecordSearch<'_>| recipient.key(sender, search.event);
        if let Some(receiver) = recipient.receiver() {
            self.find_keys(not_found_yet(&mut searches), business_key).await?;
            // A listener on RocketMQ may have built its key from the message id that is derived from the event's
            // id.
            let derived_key = |search: &RecordSearch<'_>| {
                let id = EventId::stored(recipient.derived_id(&search.message_id)?);
                let key = recipient.key(sender, &Event { id, ..search.event.clone() });
                if key == business_key(search) { None } else { key }
            };
            self.find_keys(not_found_yet(&mut searches), derived_key).await?;
            if recipient.has_markers() {
                find_conflicts(receiver, sender, &mut searches).await?;
            }
            if !recipient.is_foreign() {
                find_deliveries(receiver, sender, not_found_yet(&mut searches)).await?;
            } else if receiver.consumer.consumer.key().names().any(|name| name == "event_id") {
                self.doubt_shared_keys(sender, &mut searches).await;
            }
        } else {
            // A handler deduplicates by the id of the push, or by the consumer's key.
            let message_id = |search: &RecordSearch<'_>| Some(search.message_id.clone());
            self.find_keys(not_found_yet(&mut searches), message_id).await?;
            self.find_keys(self.read_answers(sender, not_found_yet(&mut searches)).await?, message_id)
                .await?;
            let other_key = |search: &RecordSearch<'_>| {
                search
                    .receipt_key
                    .clone()
                    .or_else(|| business_key(search))
                    .filter(|key| *key != search.message_id)
            };
            self.find_keys(not_found_yet(&mut searches), other_key).await?;
        }

        self.find_event_ids(sender, not_found_yet(&mut searches), |id| Some(id.to_owned())).await?;
        self.find_event_ids(sender, not_found_yet(&mut searches), |id| recipient.derived_id(id)).await?;
        Ok(searches
            .into_iter()
            .map(|RecordSearch { record, receipt_key, .. }| Found { record, receipt_key })
            .collect())
    }

    /// Sets the record of each search for which `key_of` returns a key.
    async fn find_keys(
        &self,
        searches: Vec<&mut RecordSearch<'_>>,
        key_of: impl Fn(&RecordSearch<'_>) -> Option<String>,
    ) -> anyhow::Result<()> {
        let keyed: Vec<_> =
            searches.into_iter().filter_map(|search| Some((key_of(search)?, search))).collect();
        let keys: Vec<&str> = keyed.iter().map(|(key, _)| key.as_str()).collect();
        let rows = self.by_key.find(&keys).await?;
        for ((_, search), row) in keyed.into_iter().zip(rows) {
            let is_own = |id: &str| {
                id == search.message_id
                    || self.recipient.derived_id(&search.message_id).as_deref() == Some(id)
            };
            search.has_marker_without_id = row.as_ref().is_some_and(|row| row.detail.is_none());
            search.record = match row.map(|row| row.detail) {
                None => Record::Absent,
                // Another event wrote the record, so this one is a duplicate, unless `find_conflicts` finds other
                // values.
                Some(Some(id)) if !is_own(&id) => Record::Accounted,
                Some(_) => Record::Applied,
            };
        }
        Ok(())
    }

    /// Withdraws the proof of each event whose key is made from its id, and is also the key of another outbox's event.
    async fn doubt_shared_keys(&self, sender: &Sender, searches: &mut [RecordSearch<'_>]) {
        let proved: Vec<_> = (searches.iter_mut())
            .filter(|search| search.record == Record::Applied && !search.has_marker_of_own_outbox)
            .collect();
        let ids: Vec<&str> = proved.iter().map(|search| search.event.id.as_str()).collect();
        let others = find_in_other_outboxes(&self.recipient, sender, &ids).await;
        for search in proved {
            let keys = others.get(search.event.id.as_str());
            if keys.is_some_and(|keys| keys.contains(&self.recipient.key(sender, search.event))) {
                search.record = Record::Unmatchable;
            }
        }
    }

    /// Adds the handler's receipts to the searches. Also updates the `message_id` of the pushes that were sent under a new
    /// idempotency key, as a corrected event is, and returns only those searches.
    async fn read_answers<'s, 'e>(
        &self,
        sender: &Sender,
        mut searches: Vec<&'s mut RecordSearch<'e>>,
    ) -> anyhow::Result<Vec<&'s mut RecordSearch<'e>>> {
        if !searches.is_empty() {
            let ids: Vec<EventId> = searches.iter().map(|search| search.event.id.clone()).collect();
            let calls = sender.store.clone()?.effects(&ids).await?;
            searches.retain_mut(|search| {
                let answer = calls.done(search.event.id.as_str()).map(|result| &result.answer);
                if let Some(answer) = answer.filter(|_| self.recipient.has_markers()) {
                    search.receipt_key = answer.marker_key().map(str::to_owned);
                    if answer.receipt == Some(HandlerReceipt::Skipped) {
                        search.record = Record::Accounted;
                        return false;
                    }
                }

                let id = self.recipient.webhook_id(sender, calls.key(&search.event.id));
                let is_new = id != search.message_id;
                search.message_id = id;
                is_new
            });
        }
        Ok(searches)
    }

    /// Searches the records by event id, if that is possible. `stored_as` converts a message id to the id to search
    /// for. If several outboxes have sent the id, there must be a record for each.
    async fn find_event_ids(
        &self,
        sender: &Sender,
        searches: Vec<&mut RecordSearch<'_>>,
        stored_as: impl Fn(&str) -> Option<String>,
    ) -> anyhow::Result<()> {
        let searches = searches.into_iter().filter(|search| !search.has_marker_of_sibling);
        let (ids, searches): (Vec<_>, Vec<_>) =
            searches.filter_map(|search| Some((stored_as(&search.message_id)?, search))).unzip();
        let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
        let keys = self.keys_of_event_ids(&ids).await?;
        let found: Vec<_> =
            (ids.into_iter().zip(searches).zip(keys)).filter_map(|(found, key)| key.map(|_| found)).collect();

        let event_ids: Vec<&str> = found.iter().map(|(_, search)| search.event.id.as_str()).collect();
        let others = find_in_other_outboxes(&self.recipient, sender, &event_ids).await;
        let records = match self.by_event_id.as_ref().filter(|_| !others.is_empty()) {
            Some(lookup) => lookup.count(&found.iter().map(|(id, _)| *id).collect::<Vec<_>>()).await?,
            None => vec![1; found.len()],
        };
        for ((_, search), records) in found.into_iter().zip(records) {
            if others.get(search.event.id.as_str()).is_none_or(|others| records > others.len()) {
                search.record = Record::AppliedUnderOtherKey;
            }
        }
        Ok(())
    }

    /// Returns the key of a marker with each of these event ids, in order. It finds none while an
    /// [index is needed](Self::needed_index).
    pub async fn keys_of_event_ids(&self, ids: &[&str]) -> Result<Vec<Option<String>>, StoreError> {
        if let Some(table) = self.small_table.as_ref().filter(|_| !ids.is_empty()) {
            let keys = self.small_table_ids.get_or_try_init(|| read_all_ids(table)).await?;
            return Ok(ids.iter().map(|id| keys.as_ref()?.get(*id).cloned()).collect());
        }
        let Some(lookup) = self.by_event_id.as_ref().filter(|lookup| lookup.missing_index().is_none()) else {
            return Ok(vec![None; ids.len()]);
        };
        Ok(lookup.find(ids).await?.into_iter().map(|row| Some(row?.detail.unwrap_or_default())).collect())
    }

    /// Returns whether one of these keys has a record.
    pub async fn has_any(&self, keys: &[&str]) -> Result<bool, StoreError> {
        Ok(self.by_key.find(keys).await?.iter().any(Option::is_some))
    }
}

/// Swaps the two columns of the markers.
fn with_event_id_first(markers: &Rows) -> Rows {
    Rows { columns: markers.columns.iter().rev().cloned().collect(), ..markers.clone() }
}

/// The state of one event during a lookup.
struct RecordSearch<'e> {
    event: &'e Event,
    /// The id under which the recipient gets the event. For a handler, that is the header `webhook-id`.
    message_id: String,
    /// Starts as `Unmatchable`, and becomes `Absent` once a key was searched in vain. Any other value counts as
    /// found, including `Accounted` (a duplicate, stale or resolved) and `Failed` (parked, dead or in conflict).
    record: Record,
    /// Whether the key has a record without an event id, which another event may therefore have written.
    has_marker_without_id: bool,
    /// Whether the key has the marker of another outbox's event, which may have the same id.
    has_marker_of_sibling: bool,
    /// Whether the key has a marker that names this event's outbox.
    has_marker_of_own_outbox: bool,
    receipt_key: Option<String>,
}

fn not_found_yet<'s, 'e>(searches: &'s mut [RecordSearch<'e>]) -> Vec<&'s mut RecordSearch<'e>> {
    searches.iter_mut().filter(|search| !search.record.is_found()).collect()
}

/// Returns `None` if the table has too many markers.
async fn read_all_ids(table: &TableWalk) -> Result<Option<KeysByEventId>, StoreError> {
    let page = table.page(&Position::new(), UNINDEXED_MARKERS_MAX).await?;
    let ids = page
        .kept
        .into_iter()
        .filter_map(|mut row| Some((row.cells[0].take()?, row.cells[1].take().unwrap_or_default())));
    Ok((page.rows < UNINDEXED_MARKERS_MAX).then(|| ids.collect()))
}

/// Marks an event as `Failed` if its key has, or may have, another event's marker with different values, or that of
/// another outbox.
async fn find_conflicts(
    receiver: &Receiver,
    sender: &Sender,
    searches: &mut [RecordSearch<'_>],
) -> anyhow::Result<()> {
    let outbox = outbox_header(&sender.config, &sender.outbox.name);
    let declared = &receiver.consumer.consumer;
    let compares_values = !declared.compares_content()
        && (declared.uses_fingerprint() || !declared.compared_columns().is_empty());
    // Our own consumers record their conflicts, so they are spared a second read of every marker.
    let may_hide_conflicts = receiver.consumer.is_external() && compares_values;
    let may_differ = |search: &RecordSearch<'_>| {
        search.record == Record::Accounted || search.has_marker_without_id && may_hide_conflicts
    };
    let may_share_ids = outbox.is_some() && sender.outbox.ids.prefix.as_deref().is_none_or(str::is_empty);
    let may_be_of_sibling = |search: &RecordSearch<'_>| {
        search.record == Record::Applied
            && (may_share_ids || outbox.is_some() && search.has_marker_without_id)
    };
    let repeated: Vec<_> = (searches.iter_mut())
        .filter(|search| may_differ(search) || may_be_of_sibling(search))
        .filter_map(|search| Some((receiver.read(search.event, outbox).1.ok()?, search)))
        .collect();
    if repeated.is_empty() {
        return Ok(());
    }

    let operations: Vec<_> = repeated.iter().map(|(operation, _)| operation).collect();
    let markers = receiver.inbox.clone()?.markers(&operations).await?;
    let mut conflicts = Vec::new();
    for ((operation, search), marker) in repeated.into_iter().zip(markers) {
        let Some(marker) = marker else { continue };
        search.has_marker_of_sibling = sender.is_marker_of_sibling(&marker);
        search.has_marker_of_own_outbox =
            marker.fingerprint.as_deref().and_then(outbox_part) == Some(&outbox_hash(&sender.outbox.name));
        if search.has_marker_of_sibling
            || may_differ(search) && matches!(operation.same_as(&marker), Ok(false))
        {
            search.record = Record::Failed;
            conflicts.push(search);
        }
    }

    if receiver.consumer.is_external() {
        return Ok(());
    }
    // An operator may have resolved them.
    find_deliveries(receiver, sender, conflicts).await
}

/// Looks in the other tables of a consumer that consign runs, with the rules of `trace`.
async fn find_deliveries(
    receiver: &Receiver,
    sender: &Sender,
    searches: Vec<&mut RecordSearch<'_>>,
) -> anyhow::Result<()> {
    if searches.is_empty() {
        return Ok(());
    }

    let outbox = outbox_header(&sender.config, &sender.outbox.name);
    let read: Vec<_> = searches.iter().map(|search| receiver.read(search.event, outbox)).collect();
    let asked: Vec<_> = read.iter().map(|(message, operation)| (message, operation.as_ref().ok())).collect();
    let traced = receiver.inbox.clone()?.trace_all(receiver.consumer.consumer.name(), &asked).await?;

    for ((search, (_, operation)), mut found) in searches.into_iter().zip(asked).zip(traced) {
        sender.hide_marker_of_sibling(receiver, &mut found);
        search.record = match state_of(&found, operation, &search.message_id) {
            ConsumerState::Applied => Record::Applied,
            ConsumerState::Nowhere if operation.is_some() => Record::Absent,
            ConsumerState::Nowhere => Record::Unmatchable,
            ConsumerState::Conflict(Some(record)) | ConsumerState::Dead(record)
                if record.resolution.is_some() =>
            {
                Record::Accounted
            }
            ConsumerState::PartlyApplied
            | ConsumerState::Conflict(_)
            | ConsumerState::Parked
            | ConsumerState::Dead(_) => Record::Failed,
            ConsumerState::Duplicate(_)
            | ConsumerState::Replaced
            | ConsumerState::OtherComparison(_)
            | ConsumerState::Stale => Record::Accounted,
        };
    }
    Ok(())
}
