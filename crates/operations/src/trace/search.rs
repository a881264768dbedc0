//! Finds the events for `consign trace` by business key or aggregate, and passes each id to [`super::by_id`].
//!
//! A key is searched both in the outboxes and in the consumers' tables ([`RecordsOfKey`]), because either may have
//! been purged. `other_names` finds the keys and ids that no column of an outbox has. If nothing is found, the report says where it searched, and when those rows are
//! deleted.
//!
//! Each line of the report belongs to a [`Handoff`], a step on the event's path: `Intent` is the outbox row, and
//! `Effect` is the consumer's change.

use consign_broker::rocketmq::message_id::derive_message_id;
use consign_store::inbox::trace::KeyRecords;
use consign_store::trace::{Searched, Sought};
use futures_util::future::join_all;

use super::by_id::{EventLookup, FailedLookups, days, deletion, trace_event, trace_without_key};
use super::history::{HistorySearch, NEWEST_ROWS};
use super::keys::{self, RecordsOfKey};
use super::links::LinkTarget;
use super::other_names::{self, has_push_without_key};
use super::report::Report;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use super::{Tracer, markers_kept};
use crate::places::{Answer, Places, QueryError, Sender, query};

/// Maximum number of events traced per aggregate or key, newest first.
pub const EVENTS_MAX: u32 = 20;

/// Precedes the time at which a search stopped.
pub const DUE_BEFORE: &str = "events due before ";

/// What a text can name besides an event or a business key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OtherReadings {
    /// The caller lists aggregates itself, or wants none.
    WithoutAggregate,
    All,
}

/// Traces the newest events of an aggregate.
pub async fn by_aggregate(tracer: Tracer<'_>, report: &mut Report, aggregate: &str) {
    let search = OutboxSearch::run(tracer, Sought::Aggregate(aggregate)).await;
    let lines = &mut TraceLines::of(aggregate, report);
    if search.events().is_empty() {
        search.report_absence(lines);
    }
    search.report_limits(lines);
    search.failures.report(tracer.places, lines);

    search.trace_events(tracer, report).await;
}

/// Traces the event with the id `text`. If there is none, treats `text` as a business key, and traces every
/// event that a marker, a conflict or an outbox row connects with it. If there is none either, tries the `others`.
pub async fn by_id_or_key(tracer: Tracer<'_>, report: &mut Report, text: &str, others: OtherReadings) {
    let lookup = by_id(tracer, report, text).await;
    if matches!(lookup, EventLookup::Absent | EventLookup::Failed) {
        by_key(tracer, report, text, lookup, others).await;
    }
}

/// Like [`by_id_or_key`], and treats `text` as a business key even if it is an event id.
pub async fn by_id_and_key(tracer: Tracer<'_>, report: &mut Report, text: &str) {
    let lookup = by_id(tracer, report, text).await;
    by_key(tracer, report, text, lookup, OtherReadings::WithoutAggregate).await;
}

async fn by_id(tracer: Tracer<'_>, report: &mut Report, text: &str) -> EventLookup {
    // Also accept the forms that `consign dead list` prints: outbox:EVENT_ID and outbox/NAME:EVENT_ID.
    let letter = text.split_once(':').filter(|(side, _)| side.split('/').next() == Some("outbox"));
    let mut result = EventLookup::Absent;
    for event_id in [Some(text), letter.map(|(_, event_id)| event_id)].into_iter().flatten() {
        match trace_without_key(tracer, report, event_id).await {
            // `text` is an event id. If its row was deleted, the report still has its attempts.
            found @ (EventLookup::Traced | EventLookup::RowGone) => return found,
            EventLookup::Absent => {}
            EventLookup::Failed => result = EventLookup::Failed,
        }
    }
    result
}

/// `as_id` is the result of looking `text` up as an event id.
async fn by_key(
    tracer: Tracer<'_>,
    report: &mut Report,
    text: &str,
    as_id: EventLookup,
    others: OtherReadings,
) {
    let mut key_records = keys::look_up(tracer.places, text).await;
    let mut search = OutboxSearch::run(tracer, Sought::Key(text)).await;
    let is_event_id = matches!(as_id, EventLookup::Traced | EventLookup::RowGone);
    let named =
        other_names::find(tracer.places, (text, is_event_id), &key_records, &mut search.failures).await;
    let in_outboxes: Vec<&str> =
        search.events().into_iter().chain(named.events.iter().map(String::as_str)).collect();
    let mut events = distinct_events(&key_records, &in_outboxes);
    if is_event_id {
        events.retain(|event_id| event_id != text);
    }

    // The remaining readings may scan whole tables, so they are tried only if nothing else matches.
    let mut aggregate = None;
    if others == OtherReadings::All && events.is_empty() && key_records.iter().all(|it| it.marker().is_none())
    {
        aggregate = Some(OutboxSearch::run(tracer, Sought::Aggregate(text)).await);
    }
    let is_aggregate = aggregate.as_ref().is_some_and(|search| !search.events().is_empty());
    let may_be_message =
        others == OtherReadings::All || !tracer.places.senders.iter().any(|it| it.config.publishes());
    if may_be_message && !is_event_id && !is_aggregate && events.iter().all(|event_id| event_id == text) {
        key_records.extend(keys::look_up_message(tracer.places, text).await);
        if key_records.iter().flat_map(RecordsOfKey::events).any(|id| id == text) {
            events = vec![text.to_owned()];
        }
    }

    for event_id in &events {
        trace_with_key(tracer, report, event_id, &key_records).await;
    }
    if let Some(aggregate) = &aggregate {
        aggregate.trace_events(tracer, report).await;
        let lines = &mut TraceLines::of(text, report);
        aggregate.report_limits(lines);
        aggregate.failures.report(tracer.places, lines);
    }

    let is_found = is_aggregate || !events.is_empty();
    let is_key_absent = !is_found
        && aggregate.as_ref().is_none_or(|search| search.failures.is_empty())
        && as_id == EventLookup::Absent
        && key_records.iter().all(RecordsOfKey::is_absent);
    let may_be_unsent = is_key_absent && search.find_push_without_key().await;

    report_records_without_event(report, text, &key_records);
    let lines = &mut TraceLines::of(text, report);
    search.report_limits(lines);
    if named.has_more {
        lines.gap("earlier events", Reason::NotSearched, format!("only {EVENTS_MAX} events are traced"));
    }
    if named.is_partial {
        let why = "no table stores this name, and the time ran out while it was computed for each event";
        lines.gap("whether older events match", Reason::NotSearched, why);
    }
    search.failures.report(tracer.places, lines);
    for keyed in &key_records {
        if let Err(failure) = &keyed.answer {
            lines.with_owner(keyed.owner.clone()).failure((Handoff::Effect, &keyed.place()), failure);
        }
    }
    if !is_found {
        // After a failed lookup, the event may exist although the other tables lack this text.
        if is_key_absent && search.failures.is_empty() && !named.is_partial {
            search.report_absence(lines);
            report_absent_key(lines, &key_records);
            if may_be_unsent {
                let why = "a push handler computes its keys, and has not named those of some unsent events";
                lines.gap("whether an unsent event has this key", Reason::KeyNotKnown, why);
            }
        }
        tracer.report_unreadable_configs(lines);
    }
}

/// Returns the events that the consumers' records name, and then the others that the outboxes have.
fn distinct_events(key_records: &[RecordsOfKey<'_>], in_outboxes: &[&str]) -> Vec<String> {
    // A listener's marker may name an event of an outbox by its RocketMQ message id.
    let is_alias =
        |id: &str| !in_outboxes.contains(&id) && in_outboxes.iter().any(|own| derive_message_id(own) == id);
    let named = key_records.iter().flat_map(RecordsOfKey::events).map(String::as_str);
    let mut events: Vec<String> = Vec::new();
    for event_id in named.chain(in_outboxes.iter().copied()) {
        if !is_alias(event_id) && events.iter().all(|listed| listed != event_id) {
            events.push(event_id.to_owned());
        }
    }
    events
}

/// Traces an event. If it has no row, the records of its key show its effects.
async fn trace_with_key(
    tracer: Tracer<'_>,
    report: &mut Report,
    event_id: &str,
    key_records: &[RecordsOfKey<'_>],
) {
    // A handler without a queue stores the id of the push, which may differ from the event id. If no outbox has
    // that id, this does not show that a row was deleted.
    let may_be_derived =
        key_records.iter().any(|keyed| keyed.is_direct && keyed.events().any(|id| id == event_id));
    match trace_event(tracer, report, event_id).await {
        EventLookup::Traced => {}
        EventLookup::Absent if may_be_derived => {}
        lookup => report_without_row(report, event_id, lookup, key_records),
    }
}

/// Reports an event that appears only in the consumers' records.
fn report_without_row(
    report: &mut Report,
    event_id: &str,
    lookup: EventLookup,
    key_records: &[RecordsOfKey<'_>],
) {
    let mut lines = TraceLines::of(event_id, report);
    if lookup == EventLookup::Absent {
        let why = "no outbox in this config has the event: its row was deleted, or another service sent it";
        lines.unknown((Handoff::Intent, "outbox"), Reason::RowGone, why);
    }
    for keyed in key_records.iter().filter(|keyed| !keyed.is_of_handler) {
        let Ok(KeyRecords { traced: found, .. }) = &keyed.answer else { continue };
        let here = (Handoff::Effect, keyed.name);
        let key = &keyed.key;
        let mut lines = lines.with_owner(keyed.owner.clone());
        if found.event_id.as_deref() == Some(event_id) {
            keyed.report_marker(&mut lines, key, " by this event");
        } else if found.conflicting.iter().any(|id| id == event_id) {
            let text =
                format!("a conflict: {key} was applied with different content; see `consign conflicts list`");
            lines.fact(here, Evidence::Missing, None, text);
            lines.link(LinkTarget::Conflicts);
        }
        keyed.report_failed(&mut lines, Some(event_id));
    }
}

/// Reports the records that no event's path includes.
fn report_records_without_event(report: &mut Report, key: &str, key_records: &[RecordsOfKey<'_>]) {
    for keyed in key_records {
        let is_proved = (report.facts.iter()).any(|fact| {
            (fact.handoff, fact.evidence) == (Handoff::Effect, Evidence::Proved) && fact.place == keyed.name
        });
        let lines = &mut TraceLines::about(keyed.owner.clone(), key, report);
        keyed.report_failed(lines, None);
        let Some(records) = keyed.marker() else { continue };
        match &records.traced.event_id {
            None => keyed.report_marker(lines, "the key", ", but the marker does not store the event id"),
            Some(push) if keyed.is_of_handler && !(keyed.is_direct && is_proved) => {
                keyed.report_marker(lines, key, &format!(" by the push {push}"));
            }
            Some(_) => {}
        }
    }
}

/// Reports that no consumer has the key, and when markers are purged.
fn report_absent_key(lines: &mut TraceLines<'_>, key_records: &[RecordsOfKey<'_>]) {
    // A handler need not keep its markers in this table.
    for keyed in key_records.iter().filter(|keyed| !keyed.is_of_handler) {
        let text = format!(
            "no marker, conflict, parked message or dead letter has this key; `consign purge --markers` deletes markers after {}",
            days(markers_kept(keyed.config))
        );
        lines.with_owner(keyed.owner.clone()).fact(
            (Handoff::Effect, keyed.name),
            Evidence::Missing,
            None,
            text,
        );
    }
}

/// The answers of all outboxes to one search.
struct OutboxSearch<'a> {
    places: &'a Places,
    sought: Sought<'a>,
    answers: Vec<(&'a Sender, Searched)>,
    failures: FailedLookups,
}

impl<'a> OutboxSearch<'a> {
    async fn run(Tracer { places, .. }: Tracer<'a>, sought: Sought<'a>) -> Self {
        let queries = places.senders.iter().map(|sender| search_outbox(sender, sought));
        let mut search = Self { places, sought, answers: Vec::new(), failures: FailedLookups::default() };
        for (sender, answer) in places.senders.iter().zip(join_all(queries).await) {
            let failure = match answer {
                Ok((found, failure)) => {
                    search.answers.push((sender, found));
                    failure
                }
                Err(failure) => Some(failure),
            };
            if let Some(failure) = failure {
                search.failures.add(sender, failure);
            }
        }
        search
    }

    /// Returns whether an outbox has an unsent push whose key is not known.
    async fn find_push_without_key(&mut self) -> bool {
        for sender in &self.places.senders {
            match has_push_without_key(sender).await {
                Ok(true) => return true,
                Ok(false) => {}
                Err(failure) => self.failures.add(sender, failure),
            }
        }
        false
    }

    fn events(&self) -> Vec<&str> {
        self.answers.iter().flat_map(|(_, found)| &found.events).map(String::as_str).collect()
    }

    /// Traces the events that were found without a key.
    async fn trace_events(&self, tracer: Tracer<'_>, report: &mut Report) {
        for event_id in self.events() {
            let lookup = trace_without_key(tracer, report, event_id).await;
            if lookup != EventLookup::Traced {
                report_without_row(report, event_id, lookup, &[]);
            }
        }
    }

    /// Reports that no row matches, for each outbox that was searched completely.
    fn report_absence(&self, lines: &mut TraceLines<'_>) {
        let what = match self.sought {
            Sought::Aggregate(_) => "aggregate_id",
            Sought::Key(_) => "event_id or business_key",
        };
        for (sender, _) in self.answers.iter().filter(|(_, found)| found.back_to.is_none()) {
            let here = (Handoff::Intent, sender.name.as_str());
            let mut lines = lines.with_owner(self.places.owner(&sender.name));
            let text = format!("no row has this {what}; {}", deletion(&sender.outbox));
            if sender.outbox.source.is_some() {
                lines.unknown(here, Reason::RowGone, &text);
            } else {
                lines.fact(here, Evidence::Missing, None, text);
            }
        }
    }

    /// Reports the events that were not traced, and the rows that were not searched.
    fn report_limits(&self, lines: &mut TraceLines<'_>) {
        let column = match self.sought {
            Sought::Aggregate(_) => "aggregate_id",
            Sought::Key(_) => "business_key",
        };
        for (_, found) in &self.answers {
            if found.more {
                let why = format!("only the newest {EVENTS_MAX} events are traced");
                lines.gap("earlier events", Reason::NotSearched, why);
            }
            if let Some(date) = &found.back_to {
                let why = format!(
                    "{column} has no index, and reading the whole table failed, so only the newest {NEWEST_ROWS} rows \
                     of each status were searched"
                );
                lines.gap(format!("{DUE_BEFORE}{date}"), Reason::NotSearched, why);
            }
        }
    }
}

/// Returns the matches in one outbox, and the error that has left its older rows unsearched.
async fn search_outbox(sender: &Sender, sought: Sought<'_>) -> Answer<(Searched, Option<QueryError>)> {
    let search =
        HistorySearch { store: sender.store.as_ref().map_err(Clone::clone)?, sought, limit: EVENTS_MAX };
    let mut found = query(search.read_newest()).await?;
    let failure = search.complete(&mut found).await.err();
    Ok((found, failure))
}
