//! Finds the event for `consign trace` by its id. [`trace_event`] tries these places in order:
//!
//! 1. the rows of all outboxes;
//! 2. the waiting rows of source tables whose sent rows are deleted;
//! 3. the publish attempts and HTTP results that outlive a deleted row;
//! 4. the rows of cancelled events, which have another id.
//!
//! An event counts as absent only if every lookup has succeeded.
//!
//! Each line of the report belongs to a [`Handoff`], a step of the event's path: `Intent` is the outbox row,
//! `Broker` the message, and `Effect` the consumer's change or the HTTP call. A [`Sender`] is one outbox.

use std::time::{Duration, Instant};

use consign_config::OutboxConfig;
use consign_core::event::EventId;
use consign_core::finding::counted;
use consign_core::ports::StoreError;
use consign_store::outbox::source::trace::has_ignored_row;
use consign_store::retention::OnSent;
use futures_util::future::join_all;

use super::report::{Evidence, Handoff, Reason, Report, TraceLines};
use super::{ATTEMPTS_MAX, LocatedEvent, Tracer, cancelled, sending};
use crate::places::{Answer, Places, QueryError, Sender, query};

/// The result of looking for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventLookup {
    Traced,
    /// The row was deleted. The report has the event's attempts, but not its effects, which only a key can find.
    RowGone,
    /// Every table answered, and none has the event.
    Absent,
    /// The event may be in a table that could not be read. The report has the error.
    Failed,
}

/// The lookups in outboxes that failed, each with the name of its outbox.
#[derive(Default)]
pub struct FailedLookups(Vec<(String, QueryError)>);

impl FailedLookups {
    pub fn add(&mut self, sender: &Sender, failure: QueryError) {
        // A database that only consumers use has no outbox.
        if failure.reason != Reason::BadSchema || sender.config.produces() {
            self.0.push((sender.name.clone(), failure));
        }
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn report(&self, places: &Places, lines: &mut TraceLines<'_>) {
        for (outbox, failure) in &self.0 {
            lines.with_owner(places.owner(outbox)).failure((Handoff::Intent, outbox), failure);
        }
    }
}

/// Traces the event that pushes a message.
pub async fn trace_push(tracer: Tracer<'_>, report: &mut Report, id: &str) {
    if Box::pin(trace_without_key(tracer, report, id)).await == EventLookup::Absent {
        let why = "the row was deleted, or the table gave it a number as its id";
        TraceLines::of(id, report).unknown((Handoff::Intent, "outbox"), Reason::RowGone, why);
    }
}

/// Like [`trace_event`], for a caller that has no business key. If the row is gone, it also reports that the
/// consumers cannot be checked.
pub async fn trace_without_key(tracer: Tracer<'_>, report: &mut Report, text: &str) -> EventLookup {
    let lookup = trace_event(tracer, report, text).await;
    if lookup == EventLookup::RowGone {
        let why = "the payload was deleted with the row, so the consumers' business keys cannot be computed";
        TraceLines::of(text, report).unknown((Handoff::Effect, "consumers"), Reason::RowGone, why);
    }
    lookup
}

/// Traces the event with this id, and reports each lookup that fails.
pub async fn trace_event(tracer: Tracer<'_>, report: &mut Report, text: &str) -> EventLookup {
    // A search can find a pushed event both directly and through its original.
    if report.facts.iter().any(|fact| fact.event == text && fact.evidence == Evidence::Recorded) {
        return EventLookup::Traced;
    }

    let id = &EventId::stored(text);
    let queries = tracer.places.senders.iter().map(|sender| async move {
        let store = sender.store.as_ref().map_err(Clone::clone)?;
        let read_at = Instant::now();
        let traced = query(store.trace(id)).await?;
        Ok(traced.map(|traced| LocatedEvent { sender, store, traced, read_at }))
    });
    let answers: Vec<Answer<Option<LocatedEvent<'_>>>> = join_all(queries).await;

    let mut failures = FailedLookups::default();
    let mut is_traced = false;
    for (sender, answer) in tracer.places.senders.iter().zip(answers) {
        match answer {
            Ok(Some(found)) => {
                tracer.follow(report, &found).await;
                is_traced = true;
            }
            Ok(None) => {}
            Err(failure) => failures.add(sender, failure),
        }
    }

    let found = if is_traced || by_waiting_row(tracer, report, &mut failures, text).await {
        Some(EventLookup::Traced)
    } else if failures.is_empty() {
        // Remaining records show that a row was deleted only if every table has answered that it lacks the row.
        match by_remaining_records(tracer, report, &mut failures, id).await {
            None => {
                cancelled::trace(tracer, report, &mut failures, text).await.then_some(EventLookup::Traced)
            }
            found => found,
        }
    } else {
        None
    };
    failures.report(tracer.places, &mut TraceLines::of(text, report));
    found.unwrap_or(if failures.is_empty() { EventLookup::Absent } else { EventLookup::Failed })
}

/// Traces an event that is in a source table whose sent rows are deleted. Returns whether one has it.
async fn by_waiting_row(
    tracer: Tracer<'_>,
    report: &mut Report,
    failures: &mut FailedLookups,
    id: &str,
) -> bool {
    for sender @ Sender { name, outbox, store, .. } in &tracer.places.senders {
        let (Ok(store), Some(table)) = (store, outbox.deleting_source()) else { continue };
        let source = store.intake(table.clone());
        let table = &table.table;
        let mut lines = TraceLines::about(tracer.places.owner(name), id, report);
        let why = query(async {
            if !source.is_waiting(id).await? {
                let why = "the row is not pending, so relays ignore it: give it a value of `pending` in [outbox.source]";
                return Ok::<_, StoreError>(has_ignored_row(&source, id).await?.then(|| why.to_owned()));
            }
            // The relay skips a row that it cannot read, move or delete.
            Ok(Some(match source.passed_by(Some(id), 1).await?.pop() {
                Some(row) => {
                    format!("the relay passes the row by: {}", row.reason)
                }
                None if source.status(1).await?.adopted.is_none() => {
                    format!("{table} waits for `consign adopt`")
                }
                None => "no publish is confirmed yet; the leader may be publishing the event now".into(),
            }))
        });

        match why.await {
            Ok(None) => continue,
            Ok(Some(why)) => {
                lines.fact(
                    (Handoff::Intent, name),
                    Evidence::Recorded,
                    None,
                    format!("the event waits in {table}"),
                );
                lines.fact((Handoff::Broker, "broker"), Evidence::Missing, None, why);
            }
            Err(failure) => {
                failures.add(sender, failure);
                continue;
            }
        }
        return true;
    }
    false
}

/// Traces an event whose row was deleted but whose attempts or call result remain. Returns `None` if none do.
async fn by_remaining_records(
    tracer: Tracer<'_>,
    report: &mut Report,
    failures: &mut FailedLookups,
    id: &EventId,
) -> Option<EventLookup> {
    for sender @ Sender { name, outbox, store, config, .. } in &tracer.places.senders {
        let Ok(store) = store else { continue };
        let reading = async {
            let attempts = query(store.attempts(id, ATTEMPTS_MAX)).await?.unwrap_or_default();
            let records = if config.has_effects() {
                Some(query(store.effects(std::slice::from_ref(id))).await?)
            } else {
                None
            };
            Answer::Ok((attempts, records))
        };
        let (attempts, records) = match reading.await {
            Ok(remaining) => remaining,
            Err(failure) => {
                failures.add(sender, failure);
                continue;
            }
        };

        let provider = records
            .and_then(|records| Some((records.results.get(id.as_str())?.destination.clone(), records)));
        if attempts.is_empty() && provider.is_none() {
            continue;
        }

        let mut lines = TraceLines::about(tracer.places.owner(name), id.as_str(), report);
        let why = format!("the event's row was deleted: {}", deletion(outbox));
        lines.unknown((Handoff::Intent, name), Reason::RowGone, &why);
        sending::attempts(&mut lines, sending::TracedDestination::Unnamed, &attempts);
        if let Some((destination, records)) = provider {
            let records = Ok(records);
            super::provider::report(
                &mut lines,
                sender,
                (id.as_str(), &destination),
                None,
                &records,
                tracer.contents,
            );
            if let Some(result) = records.iter().find_map(|records| records.done(id.as_str())) {
                super::push::report_direct(&mut lines, tracer.places, sender, result, None).await;
            }
            return Some(EventLookup::Traced);
        }
        return Some(EventLookup::RowGone);
    }
    None
}

/// Describes when the outbox's sent rows are deleted.
pub fn deletion(outbox: &OutboxConfig) -> String {
    match (outbox.on_sent, outbox.retention) {
        _ if outbox.deleting_source().is_some() => {
            "published rows of the source table are not kept, and waiting ones are found only by id".into()
        }
        _ if outbox.source.is_some() => {
            "the application may have deleted old rows of the source table".into()
        }
        (OnSent::Delete, _) => "sent rows are deleted immediately (on_sent = \"delete\")".into(),
        (OnSent::Keep, Some(kept)) => format!("sent rows are deleted after {} (retention_days)", days(kept)),
        (OnSent::Keep, None) => "sent rows are only deleted by `consign purge --sent`".into(),
    }
}

pub fn days(duration: Duration) -> String {
    counted(duration.as_secs().div_ceil(86_400), "day")
}
