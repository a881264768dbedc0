//! Compares a consumer's markers with the outboxes, for `consign reconcile`. Every sent event needs a marker with the
//! same content, and every marker needs an event. The tables change during the scans, so the scans only find
//! *candidates*, which are rechecked with the rules of `trace`.
//!
//! 1. Scan the markers (the right side) and the events (the left side), and sort both by business key.
//! 2. Merge the two sides, and write each key on which they disagree to a file of candidates.
//! 3. Look up each candidate again, and report those that still disagree.
//!
//! An entry's `Weight` says whether a missing counterpart is reported (`Due`), counted as skipped (`Undecided`,
//! `Undated`) or ignored (`Excused`, `Unsent`), from strict to lenient.
//!
//! A [`Sender`] is an outbox. `receiver` and `recipient` are the same consumer: the first has its inbox and parses
//! events as it would, and the second is for [`SupersededFilter`], which drops the events that Kafka's log
//! compaction may have deleted.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_broker::admin::Lookup;
use consign_broker::embedded::Look;
use consign_core::declared::DeclaredComparison;
use consign_core::operation::{Comparison, Operation, StoredMarker, content_part, outbox_hash, outbox_part};
use consign_core::value::Value;
use consign_socket::lookup;
use consign_store::inbox::trace::is_provisional;
use consign_store::operators::clock::database_time;
use consign_store::trace::{TracedDelivery, TracedRecord};
use consign_store::walk::{Cell, OutboxRow, Rows, TypedRow, plain_number};
use tokio::time::Instant;

use super::folder::Folder;
use super::outcome::{Basis, Discrepancy, Kind, Origin, Outcome, Place, Unverified};
use super::recipient::{Expectation, expects_by_time};
use super::records::Recipient;
use super::sorted::{KeyEntry, Sorted, Weight};
use super::superseded::SupersededFilter;
use super::walk::{AgeWindow, Segment, events_kept};
use super::{Reconciler, key};
use crate::external::DeadQueue;
use crate::owner::Owner;
use crate::places::outbox_header;
use crate::places::{Receiver, Sender};
use crate::reach::{self, Reach};
use crate::trace::judge::{ConsumerState, PARTLY_APPLIED, state_of};

/// Number of candidates rechecked together. Their payloads are held in memory.
const BATCH: u32 = 256;

/// Which one-sided keys are reported. Different contents and flawed markers always are.
#[derive(Clone, Copy)]
pub struct Scope {
    /// Report events without a marker.
    pub missing: bool,
    /// Report markers without an event.
    pub extra: bool,
    /// Events that were created earlier, in Unix microseconds, need no marker.
    pub since: Option<i64>,
}

/// Checks the consumer `receiver` against all outboxes. `folder` keeps the work, so that a run can resume.
pub async fn check(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    receiver: &Receiver,
    scope: Scope,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    let name = &receiver.name;
    // Markers may lack an event if it was a transaction message, or is in an unreadable config's outbox.
    let has_other_producers = run.config.reconcile.fed_by_others.contains(name)
        || run.config.transaction.is_some()
        || run.places.neighbours.values().any(Result::is_err);
    let senders: Vec<_> =
        run.places.senders.iter().enumerate().filter(|(_, sender)| sender.config.publishes()).collect();

    let grace = run.options.grace;
    // A retention of zero excuses every marker without an event.
    let kept = if has_other_producers { Some(Duration::ZERO) } else { events_kept(&senders) };
    let outboxes = senders.iter().map(|(_, sender)| outbox_hash(&sender.outbox.name)).collect();
    let markers = marker_scan(receiver, AgeWindow { grace, kept }, scope.since, outboxes).await;
    let markers = [markers.map_err(|error| recipient.owner.error(error))?];
    let window = AgeWindow { grace, kept: receiver.config.inbox.retention };
    let events: Vec<Segment> = senders
        .iter()
        .map(|&sender| event_scan(sender, receiver, window, scope.since))
        .collect::<anyhow::Result<_>>()?;

    // Scan markers first. Each marker's event was committed earlier, so the second scan cannot miss it.
    let right = run.walk(&format!("{name}, markers"), &markers, folder.inner("right")?).await;
    let right = right.map_err(|error| recipient.owner.error(error))?;
    let left = run.walk(&format!("{name}, events"), &events, folder.inner("left")?).await;
    let left = left.map_err(|error| sole_owner(run, &senders).error(error))?;

    // The application owns a source table, and may delete sent rows at any time.
    let has_source_table = senders.iter().any(|(_, sender)| sender.outbox.source.is_some());
    let scope = Scope { extra: scope.extra && !has_source_table, ..scope };
    let mut outcome = compare(left, right, scope, folder, unverified).await?;
    consign_failpoint::pass("reconcile.after_compare");
    recheck(run, recipient, receiver, folder, &mut outcome).await?;
    Ok(outcome)
}

/// Returns the service that has all these outboxes, or else this one. A failed scan does not name its outbox.
fn sole_owner(run: &Reconciler<'_>, senders: &[(usize, &Sender)]) -> Owner {
    let mut owners = senders.iter().map(|(_, sender)| run.places.owner(&sender.name));
    owners.next().filter(|first| owners.all(|owner| owner == *first)).unwrap_or_default()
}

/// Returns the query for these columns of the consumer's markers.
fn marker_rows(receiver: &Receiver, columns: Vec<String>) -> Rows {
    let table = &receiver.config.inbox;
    let only = (table.actual("consumer_name").to_owned(), receiver.consumer.marker_name().to_owned());
    Rows { table: table.table.clone(), only: Some(only), columns, ..Rows::default() }
}

/// Returns the scan of the consumer's markers. Its columns are the consumer name, the business key, the event
/// id, the comparison version and the fingerprint if they are needed, and then the compared values. Markers from before `since` need no
/// event, because they may have an earlier key.
///
/// An entry's `parts` has the hash of the marker's outbox, if that is one of `outboxes`.
async fn marker_scan(
    receiver: &Receiver,
    window: AgeWindow,
    since: Option<i64>,
    outboxes: HashSet<String>,
) -> anyhow::Result<Segment> {
    let inbox = receiver.inbox.clone()?;
    let age_max = match since.and_then(|micros| u64::try_from(micros).ok()) {
        Some(micros) => database_time(inbox.database()).await?.saturating_sub(Duration::from_micros(micros)),
        None => Duration::MAX,
    };

    let table = &receiver.config.inbox;
    let actual = |column| table.actual(column).to_owned();
    let has_event_id = inbox.keeps("event_id").await?;
    let mut columns = vec![actual("consumer_name"), actual("business_key")];
    columns.extend(has_event_id.then(|| actual("event_id")));
    // A client package's `handle` and `once` write their markers under the name of the consumer that pushes to it.
    let shares_name = receiver.consumer.push_to().is_some() && inbox.keeps("comparison_version").await?;
    columns.extend(shares_name.then(|| actual("comparison_version")));
    let compared = match receiver.consumer.consumer.comparison() {
        DeclaredComparison::Columns(compared) => Some(compared),
        DeclaredComparison::Fingerprint(_) => None,
    };

    // Whatever the comparison, the fingerprint shows whether a marker is provisional: left by a failed handler that
    // committed only part of its work.
    let reads_fingerprint = compared.is_none() || inbox.keeps("fingerprint").await?;
    let compares_fingerprint = compared.is_none() || receiver.consumer.consumer.compares_content();
    columns.extend(reads_fingerprint.then(|| actual("fingerprint")));
    columns.extend(compared.into_iter().flatten().map(|compared| compared.column.clone()));

    let at = inbox.keeps("applied_at").await?.then(|| actual("applied_at"));
    let rows = Rows { at, ..marker_rows(receiver, columns) };
    let walk = inbox.database().walk(rows).await?;

    let consumer = receiver.consumer.marker_name().to_owned();
    let table = Box::new(walk.clone());
    let receiver = receiver.clone();
    let entry = move |TypedRow { position, cells, age, .. }| {
        let mut cells = cells.into_iter();
        // Under a case-insensitive collation the walk also returns the markers of a consumer with a similar name.
        cells.next().filter(|name| name.text() == Some(&consumer))?;
        let parts = [cells.next()?];
        let event_id = if has_event_id { cells.next() } else { None };
        let event_id = event_id.as_ref().and_then(Cell::text).filter(|id| !id.is_empty());
        let is_of_package = shares_name && matches!(cells.next()?.text(), None | Some("0"));
        let fingerprint = if reads_fingerprint { cells.next() } else { None };

        let outbox = fingerprint.as_ref().and_then(Cell::text).and_then(outbox_part);
        let outbox = outbox.filter(|hash| outboxes.contains(*hash)).map(|hash| Cell::Text(hash.into()));

        let text = key::text(&parts[0]).to_owned();
        // A derived key contains a RocketMQ message id, which cannot be traced back to its event.
        let needs_no_event = is_of_package || age > Some(age_max) || receiver.is_derived_key(&text);
        // `Err` describes a flawed marker, and so equals no event's value.
        let (key, value) = match key::flaw(&parts) {
            Some(flaw) => (
                key::unmatched(text, &position),
                Err(format!("the business key of the marker {} is {flaw}", walk.describe(&position))),
            ),
            None if is_provisional(fingerprint.as_ref().and_then(Cell::text)) => {
                (key::of(text, &parts), Err(format!("the key was {PARTLY_APPLIED}")))
            }
            None => (
                key::of(text, &parts),
                Ok(content(
                    fingerprint.filter(|_| compares_fingerprint).map(without_outbox).into_iter().chain(cells),
                )),
            ),
        };

        let origin = event_id.map_or(Origin::Unknown, |id| Origin::Marker(id.to_owned()));
        let weight = if needs_no_event && value.is_ok() { Weight::Excused } else { window.weigh(age) };
        Some(KeyEntry { key, parts: outbox.into_iter().collect(), value, weight, origin })
    };
    Ok(Segment::Rows(table, Box::new(entry)))
}

/// Returns the scan of one outbox, which skips events that the consumer does not receive. `outbox_index` is the
/// outbox's index in `Places::senders`. Events created before `since`, in Unix microseconds, need no marker.
fn event_scan(
    (outbox_index, sender): (usize, &Sender),
    receiver: &Receiver,
    window: AgeWindow,
    since: Option<i64>,
) -> anyhow::Result<Segment> {
    let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
    let producer = Arc::clone(&sender.config);
    let outbox_name = sender.outbox.name.clone();
    let hash = outbox_header(&producer, &outbox_name).map(|name| Cell::Text(outbox_hash(name)));
    let receiver = receiver.clone();

    let entry = move |OutboxRow { walked, .. }| {
        let event = &walked.event;
        let by_time = expects_by_time(since, event);
        let weight_max = match reach::reaches_consumer(&producer, &outbox_name, event, &receiver) {
            Reach::Misses => return None,
            _ if !walked.is_sent => Weight::Unsent,
            _ if by_time == Expectation::No => Weight::Excused,
            _ if by_time == Expectation::Unknown => Weight::Undated,
            Reach::Gets => Weight::Due,
            // A consumer that lists its event types is assumed to receive them.
            Reach::Unknown if !receiver.consumer.events.is_empty() => Weight::Due,
            // The config lacks the bindings, or a consistent-hash exchange may have chosen another queue.
            Reach::Unknown | Reach::Shares => Weight::Undecided,
        };

        // Use the most lenient weight. By the event's `age`, its marker may have been purged. By `rest`, the time
        // since its last publish, the message may still be on its way.
        let weight = weight_max.min(window.weigh(walked.age)).min(window.weigh(walked.rest));
        let (key, value) = match receiver.read(event, outbox_header(&producer, &outbox_name)).1 {
            Ok(Operation { key, comparison, .. }) => (key::plain(key), compared(comparison)),
            Err(_) => (key::unmatched(format!("(unreadable event {})", event.id), &outbox_index), Cell::Null),
        };
        let origin = Origin::Event(outbox_index, event.id.as_str().to_owned());
        Some(KeyEntry { key, parts: hash.iter().cloned().collect(), value: Ok(value), weight, origin })
    };
    Ok(Segment::Events(outbox, Arc::new(entry)))
}

fn without_outbox(fingerprint: Cell) -> Cell {
    match fingerprint {
        Cell::Text(text) => Cell::Text(content_part(&text).to_owned()),
        other => other,
    }
}

/// Formats compared values as a marker most likely stores them. A different format only costs a recheck.
fn compared(comparison: Comparison) -> Cell {
    match comparison {
        Comparison::Fingerprint(digest) => content([without_outbox(Cell::Text(digest))]),
        Comparison::Columns(columns) => content(columns.iter().map(|compared| match &compared.value {
            Value::Null => Cell::Null,
            Value::Boolean(truth) => Cell::Number(u8::from(*truth).to_string()),
            value => Cell::Text(value.text()),
        })),
    }
}

/// Joins values into an unambiguous text.
fn content(values: impl IntoIterator<Item = Cell>) -> Cell {
    let texts = values.into_iter().map(|value| match &value {
        Cell::Null => "-".into(),
        Cell::Hex(digits) => format!("x{digits};"),
        other => format!("{}:{}", key::text(other).len(), key::text(other)),
    });
    Cell::Text(texts.collect())
}

/// Counts the keys and writes the candidate discrepancies to a file.
async fn compare(
    mut events: Sorted,
    mut markers: Sorted,
    scope: Scope,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    let mut outcome = Outcome::default();
    let mut candidates = folder.draft("suspects")?;
    while let Some(key) = events.next_key(&markers) {
        let marker = markers.next_of(&key).await?;
        outcome.counts.right += u64::from(marker.is_some());

        let mut is_undecided = false;
        let mut candidate = |kind, KeyEntry { key, value, weight, origin, .. }| {
            is_undecided |= matches!(weight, Weight::Undecided | Weight::Undated);
            if weight == Weight::Undated {
                unverified.add_undated();
            }
            if weight == Weight::Due {
                candidates.add(&Discrepancy {
                    kind,
                    key,
                    place: None,
                    detail: value.err().unwrap_or_default(),
                    origin,
                    basis: Basis::Scan,
                })
            } else {
                Ok(())
            }
        };

        // The table's unique key prevents this, except on SQLite between a text and a blob of the same bytes.
        while let Some(second) = markers.next_of(&key).await? {
            candidate(
                Kind::Extra,
                KeyEntry { value: Err("the key has more than one marker".into()), ..second },
            )?;
        }

        // The strictest weight of the key's events, or `None` if it has no event.
        let mut strictest_weight = None;
        while let Some(event) = events.next_of(&key).await? {
            strictest_weight = strictest_weight.max(Some(event.weight));
            match &marker {
                None if scope.missing => candidate(Kind::Missing, event)?,
                Some(marker) if marker.value != event.value || are_of_two_outboxes(marker, &event) => {
                    candidate(Kind::Different, event)?;
                }
                Some(_) | None => {}
            }
        }

        if let (Some(marker), None) = (marker, strictest_weight)
            && (scope.extra || marker.value.is_err())
        {
            candidate(Kind::Extra, marker)?;
        }
        outcome.counts.left += u64::from(strictest_weight > Some(Weight::Unsent));
        outcome.counts.unjudged += u64::from(is_undecided);
    }

    candidates.finish()?;
    Ok(outcome)
}

fn are_of_two_outboxes(marker: &KeyEntry, event: &KeyEntry) -> bool {
    marker.parts.first().zip(event.parts.first()).is_some_and(|(one, other)| one != other)
}

/// Looks up each candidate in both databases again, because they may have changed since the scan.
async fn recheck(
    run: &Reconciler<'_>,
    recipient: &Recipient,
    receiver: &Receiver,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let mut candidates = folder.lines("suspects")?;
    let mut filter = SupersededFilter::new(run, recipient);
    let mut seen = 0;
    // The key of the last discrepancy. Candidates are sorted by key.
    let mut last_key = None;
    loop {
        let asked = Instant::now();
        let batch: Vec<Discrepancy> =
            (0..BATCH).map_while(|_| candidates.next().transpose()).collect::<Result<_, _>>()?;
        if batch.is_empty() {
            return filter.flush(outcome).await;
        }
        seen += batch.len();

        let mut verdicts = verdicts_of(run, receiver, &batch).await?;
        for candidate in batch {
            let (kind, place, detail) = match (candidate.kind, verdicts.remove(&candidate.origin)) {
                // The scan has already described a flaw of this marker.
                (Kind::Extra, _) if !candidate.detail.is_empty() => {
                    (Kind::Extra, None, candidate.detail.clone())
                }
                (Kind::Extra, _) => {
                    (Kind::Extra, None, "the key was applied, but no outbox has an event for it".into())
                }
                (_, Some(verdict)) => verdict,
                (_, None) => continue,
            };
            // Count several events with the same key as one discrepancy.
            if last_key.replace(candidate.key.clone()).as_ref() != Some(&candidate.key) {
                filter.add(Discrepancy { kind, place, detail, ..candidate }, outcome).await?;
            }
        }

        (run.progress)(format!("{}: candidates rechecked: {seen}", receiver.name));
        run.throttle(asked, BATCH).await;
    }
}

/// The kind of discrepancy, the event's location and a description.
type Diagnosis = (Kind, Option<Place>, String);

/// Returns a verdict for each candidate event that is still SENT and still not applied.
async fn verdicts_of(
    run: &Reconciler<'_>,
    receiver: &Receiver,
    candidates: &[Discrepancy],
) -> anyhow::Result<HashMap<Origin, Diagnosis>> {
    let mut verdicts = HashMap::new();
    for (outbox_index, sender) in run.places.senders.iter().enumerate() {
        let own = candidates
            .iter()
            .filter(|candidate| matches!(candidate.origin, Origin::Event(of, _) if of == outbox_index));
        let ids: Vec<&str> = own.filter_map(Discrepancy::event_id).collect();
        if ids.is_empty() {
            continue;
        }

        // Read the events again, parse them as the consumer would, and look them up in its tables.
        let mut rows = sender.store.clone()?.revisit_rows(&ids).await?;
        rows.retain(|row| row.walked.is_sent);
        let outbox = outbox_header(&sender.config, &sender.outbox.name);
        let read: Vec<_> = rows.iter().map(|row| receiver.read(&row.walked.event, outbox)).collect();
        let asked: Vec<_> =
            read.iter().map(|(message, operation)| (message, operation.as_ref().ok())).collect();

        let mut traced = receiver.inbox.clone()?.trace_all(receiver.consumer.marker_name(), &asked).await?;
        for found in &mut traced {
            sender.hide_marker_of_sibling(receiver, found);
        }
        let markers = asked.iter().zip(&mut traced);
        let markers = markers.filter_map(|((_, operation), found)| operation.zip(found.marker.as_mut()));
        reread_compared_columns(receiver, markers.collect()).await?;

        for ((row, (_, operation)), found) in rows.iter().zip(&read).zip(&traced) {
            let id = row.walked.event.id.as_str();
            let verdict = match (verdict(receiver, id, operation, found), &row.problem) {
                (None, _) => continue,
                // Leave the place empty, so that `--repair` does not try to replay the event.
                (Some((Kind::Missing, None | Some(Place::Nowhere), _)), Some(problem)) => {
                    (Kind::Missing, None, describe_unpublishable(problem))
                }
                (Some(verdict), _) => verdict,
            };
            verdicts.insert(Origin::Event(outbox_index, id.to_owned()), verdict);
        }
    }
    Ok(verdicts)
}

/// Replaces the compared values of these markers with their exact stored values. The first read casts them to text,
/// which keeps 6 digits of a MySQL FLOAT and 15 of a SQLite REAL, and gives NULL or `?` for bytes that are not
/// UTF-8. A column that cannot be confirmed is removed, and then matches no value.
async fn reread_compared_columns(
    receiver: &Receiver,
    markers: Vec<(&Operation, &mut StoredMarker)>,
) -> anyhow::Result<()> {
    let names = markers.first().map(|(operation, _)| operation.marker_columns()).unwrap_or_default();
    if names.is_empty() {
        return Ok(());
    }

    let table = &receiver.config.inbox;
    let columns = std::iter::once(table.actual("business_key")).chain(names.iter().copied());
    let walk = receiver
        .inbox
        .clone()?
        .database()
        .walk(marker_rows(receiver, columns.map(str::to_owned).collect()))
        .await?;
    let keys: Vec<&str> = markers.iter().map(|(operation, _)| operation.key.as_str()).collect();
    let rows = walk.find(&keys).await?;

    for (operation, marker) in markers {
        let row = rows.iter().find(|row| row.cells[0].text() == Some(&operation.key));
        for (place, &name) in names.iter().enumerate() {
            // Match the exact value against the consumer's cast. Cell 0 is the business key.
            match (row.map(|row| &row.cells[1 + place]), marker.columns.get_mut(name)) {
                (Some(Cell::Null), Some(cast)) => *cast = None,
                (None | Some(Cell::Hex(_)), _) | (_, Some(None)) => drop(marker.columns.remove(name)),
                (Some(Cell::Number(exact)), Some(Some(cast)))
                    if plain_number(cast).is_some_and(|cast| cast != *exact) =>
                {
                    cast.clone_from(exact);
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Returns `None` if the event was applied, needs no effect, or was dismissed by an operator.
fn verdict(
    receiver: &Receiver,
    event_id: &str,
    operation: &Result<Operation, String>,
    found: &TracedDelivery,
) -> Option<Diagnosis> {
    let is_decided = |record: &TracedRecord| {
        matches!(record.resolution.as_deref(), Some("kept" | "reprocessed" | "discarded"))
    };
    let see = |command: &str, record: &TracedRecord| format!("; see `consign {command}{}`", record.id);

    Some(match state_of(found, operation.as_ref().ok(), event_id) {
        ConsumerState::Applied
        | ConsumerState::Replaced
        | ConsumerState::Duplicate(_)
        | ConsumerState::Stale => return None,
        ConsumerState::PartlyApplied => (Kind::Different, None, format!("the key was {PARTLY_APPLIED}")),
        ConsumerState::Conflict(Some(record)) | ConsumerState::Dead(record) if is_decided(record) => {
            return None;
        }
        ConsumerState::Conflict(Some(record)) => (
            Kind::Different,
            Some(Place::Conflict),
            format!(
                "the key or version was applied with different content{}",
                see("conflicts show ", record)
            ),
        ),
        ConsumerState::Conflict(None) => {
            (Kind::Different, None, "the marker has different content, and no conflict is recorded".into())
        }
        ConsumerState::OtherComparison(version) => (
            Kind::Different,
            None,
            format!("the marker was written with comparison version {version}: add it to compare_history"),
        ),
        ConsumerState::Parked => (
            Kind::Missing,
            Some(Place::Parked),
            format!("the message is waiting for a retry: {}", found.parked.as_ref()?.detail),
        ),
        ConsumerState::Dead(record) => (
            Kind::Missing,
            Some(Place::Dead),
            format!("the message was dead-lettered{}", see("dead show delivery:", record)),
        ),
        ConsumerState::Nowhere => match operation {
            Err(refusal) => {
                (Kind::Missing, None, format!("the consumer cannot parse the message: {refusal}"))
            }
            Ok(_) => (Kind::Missing, Some(Place::Nowhere), describe_lost(receiver)),
        },
    })
}

/// Describes a message of which the consumer has no record.
pub fn describe_lost(receiver: &Receiver) -> String {
    with_dead_letters("the message is in neither the consumer's database nor its queue", receiver)
}

pub fn describe_overdue(receiver: &Receiver) -> String {
    with_dead_letters("the message is overdue: a worker or a retry queue may still hold it", receiver)
}

/// Adds the place of the consumer's dead letters in the broker. No command can select one message there.
fn with_dead_letters(text: &str, receiver: &Receiver) -> String {
    if let Some(route) = &receiver.consumer.dead_letter {
        format!("{text}; it may be among the dead letters published with the key {:?}", route.key)
    } else if let Some(queue) = DeadQueue::of(&receiver.config, &receiver.consumer) {
        format!("{text}; it may be in the dead-letter queue {}", queue.name)
    } else {
        text.into()
    }
}

pub fn describe_unpublishable(problem: &str) -> String {
    format!("the event is SENT, but no relay can publish it again: {problem}")
}

/// Returns an explanation if the event may still be in the consumer's queue.
pub async fn may_be_queued(receiver: &Receiver, event_id: &str) -> Option<String> {
    let queue = &receiver.consumer.queue;
    match receiver.queue(event_id, lookup::timeout()).await {
        Ok(
            Lookup::Depth { messages: 0, .. }
            | Lookup::Searched(Look { messages: 0, .. })
            | Lookup::Stored { is_passed: true, .. }
            | Lookup::Lag(0)
            | Lookup::Unknown(_),
        ) => None,
        Ok(Lookup::Depth { .. } | Lookup::Lag(_) | Lookup::Searched(_) | Lookup::Stored { .. }) => {
            Some(format!("the message may still be waiting in queue {queue}"))
        }
        Ok(Lookup::Hidden) => {
            Some(format!("the broker shows no queue {queue}: see `consign topology check`"))
        }
        Err(failure) => {
            Some(format!("the message may be waiting in queue {queue}, which cannot be queried: {failure}"))
        }
    }
}
