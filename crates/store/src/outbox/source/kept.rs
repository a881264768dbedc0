//! Lets the queries of operators see the rows that a source table keeps.
//!
//! A source table is the application's own outbox. If it marks sent rows instead of deleting them, an event
//! can be in two tables: a row that fails or is replayed gets a *copy* in the *retry table*, an ordinary
//! outbox.
//!
//! The *view* is an [`Outbox`] whose table is a subquery on the source table (`@kept_rows`), so it runs the
//! same statements as any other outbox. It leaves out the rows that have a copy, so each event is either in
//! the view or in the retry table. Each method of [`KeptRows`] runs the `Outbox` method of the same name on
//! both, and merges the results, the retry table first.
//!
//! [`Intake`] is the handle of the source table itself, and its `outbox` is the retry table.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use consign_core::event::EventId;
use consign_core::ports::StoreError;
use consign_core::source::RowKey;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::copies::{self, ArrivalState};
use super::layout::Layout;
use super::row::FieldOrigin;
use super::state::Intake;
use super::table::SourceTable;
use crate::driver::database::{Backend, Purpose};
use crate::driver::session::Row;
use crate::flag::Flag;
use crate::operators::audit;
use crate::operators::criteria::{self, Count, Criteria, FoundEvent};
use crate::operators::record::Audit;
use crate::operators::record::draft::AuditDraft;
use crate::operators::replay::{ReplayFilter, ReplayPage};
use crate::operators::status::{OutboxStatus, PENDING_MAX};
use crate::operators::trace::{Searched, Sought, TracedEvent};
use crate::operators::walk::{self, OutboxRow};
use crate::outbox::Outbox;
use crate::outbox::order::BlockedAggregate;
use crate::outbox::prepared::{OptionalColumns, Prepared};
use crate::sql;
use crate::statement::padded;
use crate::table::introspection::{Column, ColumnKind, TableShape};
use crate::table::mapping::{OutboxMapping, Statuses};
use crate::table::numbers::count;

/// Marks a paging position as one in the view, so that the next page skips the retry table.
const IN_VIEW: &str = "row:";

/// Marks a position of a prefix search as one in the retry table. That search leaves the view's positions unmarked,
/// because the dashboard shows them as event ids. The tab sets the mark apart from an id such as `retry:7`.
const IN_RETRY_TABLE: &str = "retry\t";

/// These futures are boxed because they are recursive: `Outbox` calls [`KeptRows`], which calls `Outbox` again.
type StoreFuture<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

#[derive(Debug)]
pub(crate) struct KeptRows {
    /// The source table, and its retry table.
    pub(in crate::outbox) source: Intake,
    view: Outbox,
}

impl<D: Backend> Outbox<D> {
    /// Makes this retry table's status, traces, searches, scans and replays include the rows that the source `table`
    /// keeps. It changes nothing for a table whose sent rows are deleted.
    #[must_use]
    pub fn with_kept_rows(mut self, table: &SourceTable) -> Self {
        if table.keeps_rows() {
            let source = self.intake(table.clone());
            let mut mapping = OutboxMapping::new(table.table.clone());
            // A search looks for indexes on these.
            for standard in ["aggregate_id", "business_key"] {
                let mapped =
                    table.column(standard).map(|name| mapping.clone().with_column(standard, name.clone()));
                mapping = mapped.and_then(Result::ok).unwrap_or(mapping);
            }
            let relay = self.shared.relay.clone();
            let view = Outbox::create(
                self.store().clone(),
                mapping,
                relay,
                self.shared.keeping,
                Some(source.clone()),
            );
            self.source_rows = Some(Arc::new(KeptRows { source, view }));
        }
        self
    }
}

impl Intake {
    /// Returns the definition of the view: that of the retry table, with the view's names, columns and ids.
    /// The view is only read, so the statements for claims and settles in it are never used.
    pub(in crate::outbox) fn read_view_definition(&self) -> StoreFuture<'_, Prepared> {
        Box::pin(async move {
            let layout = self.layout().await?;
            let retries = self.outbox.shared.read_definition().await?;
            let mut names = layout.names.clone();
            names.define(OutboxMapping::TABLE, "@kept_rows".into());
            let ids = layout.key.ids.clone();
            let shape = view_shape(&layout);
            let optional = OptionalColumns::of(&shape);
            Ok(Prepared { shape, optional, names, ids, statuses: Statuses::default(), ..retries })
        })
    }

    /// Gives sent rows a copy in the retry table, which publishes them again. The rows stay marked as sent.
    async fn replay(&self, ids: &[EventId], audit: &Audit) -> Result<Vec<EventId>, StoreError> {
        let layout = self.layout().await?;
        let retries = self.outbox.prepared().await?;
        let mut keys: Vec<RowKey> = ids.iter().map(|id| RowKey::of(id.as_str())).collect();
        if self.table.has_expressions() {
            // An expression that fails on one row would abort the transaction for all.
            let rows = self.read_rows(&layout, keys.clone()).await?;
            keys.retain(|key| rows.iter().any(|row| row.key.id == key.id && row.event.is_ok()));
        }

        let this = self.clone();
        let audit = audit.clone();
        let replaying = self.outbox.store().transact(Purpose::General, move |session| {
            async move {
                let mut found = layout.select(session, &keys, &[(Flag::SENT, true)]).await?;
                found.retain(|row| row.event.is_ok());
                // Replay the events in the requested order, each once, and make them due now.
                found.sort_by_key(|row| keys.iter().position(|key| key.id == row.key.id));
                found.dedup_by(|one, other| one.key.id == other.key.id);
                for row in &mut found {
                    row.overdue_micros = 0;
                }

                let ids: Vec<EventId> = found.iter().map(|row| EventId::stored(&*row.key.id)).collect();
                if !ids.is_empty() {
                    copies::insert(session, &this, &layout, &retries, found, ArrivalState::Replayed).await?;
                    let drafts = ids.iter().map(|id| AuditDraft::new(&audit, "event_replay", id.as_str()));
                    audit::insert_all(session, &drafts.collect::<Vec<_>>()).await?;
                }
                Ok(ids)
            }
            .boxed()
        });
        replaying.await
    }

    async fn oldest_pending(&self) -> Result<Option<Duration>, StoreError> {
        if self.table.created_at.is_none() && self.table.available_at.is_none() {
            return Ok(None);
        }
        let layout = self.layout().await?;
        let select = self.sample_query(&layout, sql::SOURCE_OLDEST, PENDING_MAX).await?;
        let ages = self.list(select, |row| row.get::<Option<i64>>("age_micros")).await?;
        Ok(ages.into_iter().flatten().max().map(|micros| Duration::from_micros(count(micros))))
    }
}

/// Describes the columns of `@kept_rows`. The statements depend on the types of only three.
fn view_shape(layout: &Layout) -> TableShape {
    const COLUMNS: &str = "event_id payload aggregate_id aggregate_type aggregate_version event_type business_key \
                           route_key headers status attempts last_error sent_at created_at available_at locked_until";
    let id = &layout.columns[&layout.table.event_id];
    let text = Column { kind: ColumnKind::Text, declared: "text".into(), ..id.clone() };
    let column = |standard: &str| {
        let is_typed = match standard {
            "event_id" => !layout.key.is_composite(),
            _ => ["payload", "aggregate_id"].contains(&standard),
        };
        layout.table.column(standard).filter(|_| is_typed).map_or(&text, |name| &layout.columns[name]).clone()
    };
    let columns = COLUMNS.split_whitespace().map(|standard| (standard.to_owned(), column(standard)));
    TableShape { columns: columns.collect(), ..TableShape::default() }
}

/// Turns a timeout, which the store reports as `Contended`, into `None`, and adds `name` to `gave_up`. Counting the
/// sent rows reads the whole table.
fn none_on_timeout<T>(
    result: Result<T, StoreError>,
    name: &'static str,
    gave_up: &mut Vec<&'static str>,
) -> Result<Option<T>, StoreError> {
    match result {
        Err(StoreError::Contended(_)) => {
            gave_up.push(name);
            Ok(None)
        }
        result => result.map(Some),
    }
}

impl KeptRows {
    const fn retries(&self) -> &Outbox {
        &self.source.outbox
    }

    /// Counts the sent or the pending rows of the source table.
    pub(crate) async fn count_rows(&self, sent: bool) -> Result<u64, StoreError> {
        let layout = self.source.layout().await?;
        self.source.count(&layout, &[(Flag::SENT, sent)], i64::MAX.unsigned_abs()).await
    }

    /// Adds the source table's rows to the retry table's `status`. A total is unknown if either part timed
    /// out.
    pub(crate) async fn add_counts(&self, status: &mut OutboxStatus) -> Result<(), StoreError> {
        for (name, total) in [("new", &mut status.new), ("sent", &mut status.sent)] {
            let Some(own) = *total else { continue };
            let rows = self.count_rows(name == "sent").await;
            *total = none_on_timeout(rows, name, &mut status.gave_up)?.map(|rows| rows + own);
        }
        let oldest = none_on_timeout(
            self.source.oldest_pending().await,
            "oldest_pending_seconds",
            &mut status.gave_up,
        )?;
        status.oldest_pending = status.oldest_pending.max(oldest.flatten());
        Ok(())
    }

    /// Adds the source table's pending rows to the events that wait in each of these aggregates.
    pub(crate) async fn add_waiting_rows(&self, blocked: &mut [BlockedAggregate]) -> Result<(), StoreError> {
        if blocked.is_empty() {
            return Ok(());
        }
        let select = self.source.layout().await?.query(sql::SOURCE_WAITING, &[(Flag::STATUS_NEW, true)]);
        let select = select.cases("aggregate_ids", padded(blocked).map(|it| it.aggregate_id.clone()));
        let decode = |row: &Row| {
            let kind = row.get::<Option<String>>("aggregate_type")?;
            Ok((row.get::<String>("aggregate_id")?, kind, count(row.get("waiting")?)))
        };
        for (id, kind, rows) in self.source.list(select, decode).await? {
            // The retry table may have no column for the aggregate's type.
            let is_same = |it: &&mut BlockedAggregate| {
                it.aggregate_id == id && (it.aggregate_type.is_none() || it.aggregate_type == kind)
            };
            blocked.iter_mut().filter(is_same).for_each(|aggregate| aggregate.waiting += rows);
        }
        Ok(())
    }

    pub(crate) fn oldest_pending(&self) -> StoreFuture<'_, Option<Duration>> {
        Box::pin(async {
            Ok(self.retries().oldest_pending().await?.max(self.source.oldest_pending().await?))
        })
    }

    pub(crate) fn trace<'a>(&'a self, id: &'a EventId) -> StoreFuture<'a, Option<TracedEvent>> {
        Box::pin(async move {
            if let Some(traced) = self.retries().trace(id).await? {
                return Ok(Some(traced));
            }
            // The row may have been copied between the two queries.
            match self.source.explain_unreadable_row(id.as_str(), self.view.trace(id).await).await? {
                None => self.retries().trace(id).await,
                traced => Ok(traced),
            }
        })
    }

    pub(crate) fn search<'a>(
        &'a self,
        sought: Sought<'a>,
        depth: Option<u32>,
        limit: u32,
    ) -> StoreFuture<'a, Searched> {
        Box::pin(async move {
            let mut found = self.retries().search(sought, depth, limit).await?;
            let column = if matches!(sought, Sought::Key(_)) { "business_key" } else { "aggregate_id" };
            if FieldOrigin::of(&self.source.table, column).is_some() {
                let kept = self.view.search(sought, depth, limit).await?;
                found.events.extend(kept.events);
                found.more |= kept.more || found.events.len() > limit as usize;
                found.events.truncate(limit as usize);
                found.back_to = found.back_to.max(kept.back_to);
            }
            Ok(found)
        })
    }

    pub(crate) fn sent_of_aggregates<'a>(
        &'a self,
        aggregates: &'a [&'a str],
        depth: u32,
    ) -> StoreFuture<'a, Vec<(String, String)>> {
        Box::pin(async move {
            let mut found = self.retries().sent_of_aggregates(aggregates, depth).await?;
            if FieldOrigin::of(&self.source.table, "aggregate_id").is_some() {
                found.extend(self.view.sent_of_aggregates(aggregates, depth).await?);
            }
            Ok(found)
        })
    }

    pub(crate) fn count<'a>(&'a self, criteria: &'a Criteria, newest_first: bool) -> StoreFuture<'a, Count> {
        Box::pin(async move {
            let own = self.retries().count(criteria, newest_first).await?;
            let kept = match self.view.count(criteria, newest_first).await {
                // After a timeout, report the retry table's count as a lower bound.
                Err(StoreError::Contended(_)) => Count { matched: 0, is_capped: true },
                kept => kept?,
            };
            Ok(Count { matched: own.matched + kept.matched, is_capped: own.is_capped || kept.is_capped })
        })
    }

    /// Lists the retry table's events, and then those of the view.
    pub(crate) fn find<'a>(
        &'a self,
        criteria: &'a Criteria,
        newest_first: bool,
        after: Option<&'a criteria::Position>,
        limit: u32,
    ) -> StoreFuture<'a, criteria::Page<FoundEvent, criteria::Position>> {
        Box::pin(async move {
            let in_view = after.and_then(|after| {
                let due_at = after.due_at.strip_prefix(IN_VIEW)?.into();
                Some(criteria::Position { due_at, event_id: after.event_id.clone() })
            });

            let mut items = Vec::new();
            if in_view.is_none() {
                let page = self.retries().find(criteria, newest_first, after, limit).await?;
                if page.next.is_some() {
                    return Ok(page);
                }
                items = page.items;
            }

            let room = limit.saturating_sub(u32::try_from(items.len()).unwrap_or(limit)).max(1);
            let mut page = self.view.find(criteria, newest_first, in_view.as_ref(), room).await?;
            page.items.splice(..0, items);
            if let Some(next) = &mut page.next {
                next.due_at.insert_str(0, IN_VIEW);
            }
            Ok(page)
        })
    }

    /// Searches the retry table, and then the view. A position is the last id that was examined, preceded by
    /// [`IN_RETRY_TABLE`] while the search is in that table. The empty position is the start of the view.
    pub(crate) fn find_by_prefix<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a str>,
        limit: u32,
    ) -> StoreFuture<'a, criteria::Page<FoundEvent, String>> {
        Box::pin(async move {
            let in_retries = after.and_then(|after| after.strip_prefix(IN_RETRY_TABLE));
            if after.is_some() && in_retries.is_none() {
                return self.view.find_by_prefix(prefix, after.filter(|id| !id.is_empty()), limit).await;
            }
            let mut retried = self.retries().find_by_prefix(prefix, in_retries, limit).await?;
            if let Some(next) = &mut retried.next {
                next.insert_str(0, IN_RETRY_TABLE);
                return Ok(retried);
            }
            let room = limit.saturating_sub(u32::try_from(retried.items.len()).unwrap_or(limit));
            let mut page = self.view.find_by_prefix(prefix, None, room.max(1)).await?;
            if room == 0 && !page.items.is_empty() {
                // The retry table has filled this page, so the view's first match belongs to the next one.
                retried.next = Some(String::new());
                return Ok(retried);
            }
            page.items.splice(..0, retried.items);
            Ok(page)
        })
    }

    pub(crate) fn find_by_ids<'a>(&'a self, ids: &'a [String]) -> StoreFuture<'a, Vec<FoundEvent>> {
        Box::pin(async move {
            let mut found = self.retries().find_by_ids(ids).await?;
            found.extend(self.view.find_by_ids(ids).await?);
            Ok(found)
        })
    }

    pub(crate) fn revisit_rows<'a>(&'a self, ids: &'a [&'a str]) -> StoreFuture<'a, Vec<OutboxRow>> {
        Box::pin(async move {
            let mut rows = self.retries().revisit_rows(ids).await?;
            let is_new = |id: &&str| rows.iter().all(|row| row.walked.event.id.as_str() != *id);
            let others: Vec<&str> = ids.iter().copied().filter(is_new).collect();
            rows.extend(self.view.revisit_rows(&others).await?);
            Ok(rows)
        })
    }

    /// Replaces each event with the one that the relay would read from the source table.
    pub(crate) async fn read_as_published(&self, rows: &mut [OutboxRow]) -> Result<(), StoreError> {
        let keys = rows.iter().map(|row| RowKey::of(row.walked.event.id.as_str())).collect();
        for found in self.source.read_rows(&self.source.layout().await?, keys).await? {
            let Some(row) = rows.iter_mut().find(|row| *row.walked.event.id.as_str() == *found.key.id) else {
                continue;
            };
            match found.event {
                Ok(event) => row.walked.event = event,
                Err(problem) => row.problem = Some(problem),
            }
        }
        Ok(())
    }

    /// Returns the value of the sequence column for each of these ids, if that value is an integer.
    pub(crate) async fn read_sequences(&self, ids: &[&str]) -> Result<HashMap<String, i64>, StoreError> {
        if ids.is_empty() || self.source.table.sequence.is_none() {
            return Ok(HashMap::new());
        }
        let keys = ids.iter().copied().map(RowKey::of).collect();
        let rows = self.source.read_rows(&self.source.layout().await?, keys).await?;
        Ok(rows
            .into_iter()
            .filter_map(|row| Some((row.key.id.to_string(), row.sequence?.parse().ok()?)))
            .collect())
    }

    /// Scans the retry table, and then the view. A position is a list that holds one id, followed by
    /// `IN_VIEW` once the scan has reached the view.
    pub(crate) async fn walk_rows<T: Send + 'static>(
        &self,
        position: &walk::Position,
        rows: u32,
        filter_map: Arc<impl Fn(OutboxRow) -> Option<T> + Send + Sync + 'static>,
    ) -> Result<walk::Page<T>, StoreError> {
        let mut page = walk::Page::default();
        let mut in_view = position.clone();
        let is_in_retry_table = position.len() < 2;
        if is_in_retry_table {
            page = self.retries().walk_own_rows(position, rows, Arc::clone(&filter_map)).await?;
            if page.rows == rows {
                return Ok(page);
            }
            in_view.clear();
        }
        let of_view = self.view.walk_own_rows(&in_view, rows - page.rows, filter_map).await?;
        page.kept.extend(of_view.kept);
        page.rows += of_view.rows;
        page.end = of_view.end;
        page.end.push(IN_VIEW.into());
        Ok(page)
    }

    /// Scans the retry table, and then the view, so that a row is not met again after its replay has copied it.
    pub(crate) fn replay_page<'a>(
        &'a self,
        filter: &'a ReplayFilter,
        after: Option<&'a str>,
        rows: u32,
    ) -> StoreFuture<'a, ReplayPage> {
        Box::pin(async move {
            let in_view = after.and_then(|after| after.strip_prefix(IN_VIEW));
            let mut chosen = Vec::new();
            if in_view.is_none() {
                let page = self.retries().replay_page(filter, after, rows).await?;
                if page.next.is_some() {
                    return Ok(page);
                }
                chosen = page.chosen;
            }

            // Without timestamps, a start time cannot be applied, the end time is ignored, and every event is
            // reported with the greatest possible age.
            let table = &self.source.table;
            let is_dated =
                table.created_at.is_some() || table.sent_values().iter().any(|(_, it)| it.is_now());
            if !is_dated && filter.from.is_some() {
                let table = &table.table;
                return Err(StoreError::Data(format!(
                    "{table} has no timestamps: select its events by id or type"
                )));
            }

            let filter = ReplayFilter { until: filter.until.clone().filter(|_| is_dated), ..filter.clone() };
            let mut page = self.view.replay_page(&filter, in_view, rows).await?;
            for event in &mut page.chosen {
                event.position.insert_str(0, IN_VIEW);
                if !is_dated {
                    event.age = Duration::MAX;
                }
            }
            page.next = page.next.map(|position| format!("{IN_VIEW}{position}"));
            page.chosen.splice(..0, chosen);
            Ok(page)
        })
    }

    pub(crate) fn replay<'a>(
        &'a self,
        ids: &'a [EventId],
        audit: &'a Audit,
    ) -> StoreFuture<'a, Vec<EventId>> {
        Box::pin(async move {
            let mut replayed = self.retries().replay(ids, audit).await?;
            replayed.extend(self.source.replay(ids, audit).await?);
            Ok(replayed)
        })
    }
}
