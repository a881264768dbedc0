//! The idempotency key of a [task](crate::tasks) in `consign trace`: the line that gives it, and the search for it.
//!
//! Only the key that a package has stored is shown. A key that is derived from a marker may not be the one that the
//! provider received, because all events of a business key get that of the first run. So it serves only the search.

use std::sync::Arc;

use consign_core::effect::{LearntBy, key_of};
use consign_core::event::{Event, EventId};
use consign_core::json::Json;
use consign_core::operation::Comparison;
use consign_socket::lookup;
use consign_store::Outbox;
use consign_store::criteria::Criteria;
use consign_store::effect::EffectRecords;
use consign_store::walk::{Position, Rows};
use futures_util::future::join;
use tokio::time::Instant;

use super::by_id::FailedLookups;
use super::other_names::NamedEvents;
use super::report::{Evidence, Handoff, TraceLines};
use super::search::EVENTS_MAX;
use crate::places::{self, Answer, HandlerInbox, Places, Sender, query};
use crate::push;

const PAGE_ROWS: u32 = 1000;

/// Where a search looks for an idempotency key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TaskSearch {
    /// The rows of unfinished tasks, which store the key.
    Unfinished,
    /// The markers and the sent events, from each of which the key is derived.
    Finished,
}

/// The result of deriving idempotency keys until one matches.
enum ScanResult {
    /// Holds the task's business key.
    Found(String),
    Absent,
    OutOfTime,
}

/// Reports the idempotency key of a push that its handler has not finished, or why none is known.
pub async fn report(
    lines: &mut TraceLines<'_>,
    (places, sender): (&Places, &Sender),
    (event, destination): (&Event, &str),
    status: &str,
    records: &EffectRecords,
) {
    let id = event.id.as_str();
    let is_finished = records.done(id).is_some_and(|result| result.answer.learnt_by != LearntBy::Person);
    let consumer = push::consumer_at(&sender.config, destination, event).filter(|_| !is_finished);
    let handler = consumer.and_then(|it| places.handler(&places::name(sender.neighbour.as_ref(), it)));
    let (Some(handler), Some(key)) = (handler, records.reference(id)) else { return };

    let reading = async { query(handler.inbox.clone()?.database().task_runs(&handler.consumer, key)).await };
    let runs = match reading.await {
        Ok(runs) => runs,
        Err(failure) => return lines.gap("the idempotency key of a task", failure.reason, failure.text),
    };
    let text = match (runs.idempotency_key, runs.state) {
        (Some(stored), _) => {
            format!("a task passes the idempotency key {stored} to its provider in every run of {key}")
        }
        (None, Some(_)) => {
            format!("the idempotency key of {key} is not known, because version 0.2.0 did not store it")
        }
        (None, None) if matches!(status, "DEAD" | "DISCARDED") => format!(
            "no idempotency key of {key} is stored: the handler is no task, or its rows of consign_progress are in \
             another database, or were deleted"
        ),
        (None, None) => return,
    };
    lines.fact((Handoff::Effect, &handler.name), Evidence::Recorded, None, text);
}

/// Adds the events of the task that has this idempotency key.
pub async fn find_events(
    places: &Places,
    (idempotency_key, search): (&str, TaskSearch),
    found: &mut NamedEvents,
    failures: &mut FailedLookups,
) {
    for handler in &places.handlers {
        let senders: Vec<&Sender> =
            places.senders.iter().filter(|sender| Arc::ptr_eq(&sender.config, &handler.config)).collect();
        let Some(first) = senders.first() else { continue };
        let key = match search {
            TaskSearch::Unfinished => {
                async {
                    query(handler.inbox.clone()?.database().search_task(&handler.consumer, idempotency_key))
                        .await
                }
                .await
            }
            TaskSearch::Finished => find_finished(handler, &senders, idempotency_key, found).await,
        };
        let key = key.unwrap_or_else(|failure| {
            failures.add(first, failure);
            None
        });

        let Some(key) = key else { continue };
        for sender in senders {
            match async { query(sender.store.clone()?.search_calls(&key, EVENTS_MAX + 1)).await }.await {
                Ok(events) => found.events.extend(events),
                Err(failure) => failures.add(sender, failure),
            }
        }
    }
}

/// Returns the business key of the finished task that had this idempotency key.
async fn find_finished(
    handler: &HandlerInbox,
    senders: &[&Sender],
    idempotency_key: &str,
    found: &mut NamedEvents,
) -> Answer<Option<String>> {
    let markers = Box::pin(scan_markers(handler, idempotency_key));
    let payloads = Box::pin(scan_payloads(handler, senders, idempotency_key));
    match join(markers, payloads).await {
        (Ok(ScanResult::Found(key)), _) | (_, Ok(ScanResult::Found(key))) => Ok(Some(key)),
        (Err(failure), _) | (_, Err(failure)) => Err(failure),
        (Ok(ScanResult::Absent), Ok(ScanResult::Absent)) => Ok(None),
        (Ok(ScanResult::OutOfTime), _) | (_, Ok(ScanResult::OutOfTime)) => {
            found.is_partial = true;
            Ok(None)
        }
    }
}

/// Derives the key from each marker.
async fn scan_markers(handler: &HandlerInbox, idempotency_key: &str) -> Answer<ScanResult> {
    let inbox = handler.inbox.clone()?;
    if !handler.config.keeps_records(&handler.consumer) || !query(inbox.keeps("fingerprint")).await? {
        return Ok(ScanResult::Absent);
    }
    let table = &handler.config.inbox;
    let rows = Rows {
        table: table.table.clone(),
        only: Some((table.actual("consumer_name").to_owned(), handler.marker_name.clone())),
        columns: ["business_key", "fingerprint"].map(|column| table.actual(column).to_owned()).into(),
        ..Rows::default()
    };
    let markers = query(inbox.database().walk(rows)).await?;

    let deadline = Instant::now() + lookup::trace_timeout();
    let mut position = Position::new();
    while Instant::now() < deadline {
        let page = query(markers.page(&position, PAGE_ROWS)).await?;
        for row in &page.kept {
            let [key, fingerprint] = [0, 1].map(|cell| row.cells[cell].as_deref().unwrap_or_default());
            if derive_key(&handler.consumer, key, fingerprint) == idempotency_key {
                return Ok(ScanResult::Found(key.to_owned()));
            }
        }
        if page.rows < PAGE_ROWS {
            return Ok(ScanResult::Absent);
        }
        position = page.end;
    }
    Ok(ScanResult::OutOfTime)
}

/// Derives the key from the payload of each sent push, the newest first. Under a business key with `{event_id}`, the
/// marker has only the start of the payload's fingerprint.
async fn scan_payloads(
    handler: &HandlerInbox,
    senders: &[&Sender],
    idempotency_key: &str,
) -> Answer<ScanResult> {
    let deadline = Instant::now() + lookup::trace_timeout();
    let sent = Criteria::new("SENT");
    for sender in senders {
        let store = sender.store.clone()?;
        let mut after = None;
        loop {
            if Instant::now() >= deadline {
                return Ok(ScanResult::OutOfTime);
            }
            let page = query(store.find(&sent, true, after.as_ref(), PAGE_ROWS)).await?;
            let ids: Vec<EventId> =
                page.items.iter().map(|row| EventId::stored(&*row.event.event_id)).collect();
            if let Some(key) = match_payloads(&store, &ids, &handler.consumer, idempotency_key).await? {
                return Ok(ScanResult::Found(key));
            }

            let Some(next) = page.next else { break };
            after = Some(next);
        }
    }
    Ok(ScanResult::Absent)
}

/// Returns the business key of the event among `ids` whose payload gives this idempotency key.
async fn match_payloads(
    store: &Outbox,
    ids: &[EventId],
    inbox: &str,
    idempotency_key: &str,
) -> Answer<Option<String>> {
    if ids.is_empty() {
        return Ok(None);
    }
    let records = query(store.effects(ids)).await?;
    let pushes: Vec<&str> =
        ids.iter().map(EventId::as_str).filter(|id| records.reference(id).is_some()).collect();
    if pushes.is_empty() {
        return Ok(None);
    }

    Ok(query(store.revisit(&pushes)).await?.iter().find_map(|row| {
        let key = records.reference(row.event.id.as_str())?;
        let payload = Json::parse(row.event.payload.as_deref()?).ok()?;
        let Comparison::Fingerprint(fingerprint) = Comparison::fingerprint_of(&payload) else { return None };
        (derive_key(inbox, key, &fingerprint) == idempotency_key).then(|| key.to_owned())
    }))
}

/// The formula of `clients/tasks/README.md`, which is that of an event id that is no UUID.
fn derive_key(inbox: &str, key: &str, fingerprint: &str) -> String {
    key_of(&EventId::stored(format!("{inbox}\n{key}\n{fingerprint}")))
}
