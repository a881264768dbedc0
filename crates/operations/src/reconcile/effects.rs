//! The check that every consumer has: each sent event that it gets has its marker, with the same content, and each marker has its
//! event. The walks only find suspects; the rule that judges them is that of `trace`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_broker::embedded::Look;
use consign_core::declared::DeclaredComparison;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::value::Value;
use consign_store::trace::{TracedDelivery, TracedRecord};
use consign_store::walk::{Cell, OutboxRow, Rows, TypedRow, plain_number};
use tokio::time::Instant;

use super::folder::Folder;
use super::outcome::{Discrepancy, Kind, Origin, Outcome, Place};
use super::sorted::{Entry, Sorted, Weight};
use super::walk::{Stretch, Window, events_kept};
use super::{PATIENCE, Reconciler, key};
use crate::places::{QueueLook, Receiver, Sender};
use crate::reach::{self, Reach};
use crate::trace::judge::{Standing, stands};

/// Suspects that are looked at together; their payloads are in memory meanwhile.
const BATCH: u32 = 256;

pub async fn check(run: &Reconciler<'_>, receiver: &Receiver, folder: &Folder) -> anyhow::Result<Outcome> {
    let name = &receiver.name;
    // Transaction messages are in no outbox, and an unread config may name one.
    let is_fed = run.config.reconcile.fed_by_others.contains(name)
        || run.config.transaction.is_some()
        || run.places.neighbours.values().any(Result::is_err);
    let senders: Vec<_> =
        run.places.senders.iter().enumerate().filter(|(_, sender)| sender.config.produces()).collect();
    let (grace, kept) =
        (run.options.grace, if is_fed { Some(Duration::ZERO) } else { events_kept(&senders) });
    let markers = [markers(receiver, Window { grace, kept }).await?];
    let window = Window { grace, kept: receiver.config.inbox.retention };
    let since = run.config.reconcile.since.get(name).copied();
    let events: Vec<Stretch> = senders
        .iter()
        .map(|&sender| events(sender, receiver, window, since))
        .collect::<anyhow::Result<_>>()?;
    // Markers first: the event of each was committed before it, so the second walk cannot pass it by.
    let right = run.walk(&format!("{name}, markers"), &markers, folder.inner("right")?).await?;
    let left = run.walk(&format!("{name}, events"), &events, folder.inner("left")?).await?;
    let mut outcome = compare(left, right, folder).await?;
    consign_failpoint::pass("reconcile.after_compare");
    look_again(run, receiver, folder, &mut outcome).await?;
    let is_nowhere = |found: &Discrepancy| found.place == Some(Place::Nowhere);
    let first = outcome.named.iter().find(|found| is_nowhere(found)).and_then(Discrepancy::event_id);
    if let Some(first) = first
        && let Some(why) = may_be_queued(receiver, first).await
    {
        for found in outcome.named.iter_mut().filter(|found| is_nowhere(found)) {
            (found.place, found.detail) = (Some(Place::Queued), why.clone());
        }
    }
    Ok(outcome)
}

/// These columns of a consumer's markers.
fn marker_rows(receiver: &Receiver, columns: Vec<String>) -> Rows {
    let table = &receiver.config.inbox;
    let only = (table.actual("consumer_name").to_owned(), receiver.consumer.consumer.name().to_owned());
    Rows { table: table.table.clone(), only: Some(only), columns, ..Rows::default() }
}

async fn markers(receiver: &Receiver, window: Window) -> anyhow::Result<Stretch> {
    let (inbox, table) = (receiver.inbox.clone()?, &receiver.config.inbox);
    let actual = |column| table.actual(column).to_owned();
    let names_events = inbox.keeps("event_id").await?;
    let mut columns = vec![actual("consumer_name"), actual("business_key")];
    columns.extend(names_events.then(|| actual("event_id")));
    match receiver.consumer.consumer.comparison() {
        DeclaredComparison::Columns(compared) => {
            columns.extend(compared.iter().map(|compared| compared.column.clone()));
        }
        DeclaredComparison::Fingerprint(_) => columns.push(actual("fingerprint")),
    }
    let at = inbox.keeps("applied_at").await?.then(|| actual("applied_at"));
    let rows = Rows { at, ..marker_rows(receiver, columns) };
    let (walk, consumer) = (inbox.database().walk(rows).await?, receiver.consumer.consumer.name().to_owned());
    let table = Box::new(walk.clone());
    let entry = move |TypedRow { position, cells, age, .. }| {
        let mut cells = cells.into_iter();
        // Under a case-insensitive collation the walk also returns the markers of a consumer with a similar name.
        cells.next().filter(|name| name.text() == Some(&consumer))?;
        let parts = [cells.next()?];
        let event_id = if names_events { cells.next() } else { None };
        let event_id = event_id.as_ref().and_then(Cell::text).filter(|id| !id.is_empty());
        let text = key::text(&parts[0]).to_owned();
        let (key, value) = match key::flaw(&parts) {
            Some(flaw) => (
                key::unmatched(text, &position),
                Err(format!("the business key of the marker {} is {flaw}", walk.describe(&position))),
            ),
            None => (key::of(text, &parts), Ok(content(cells))),
        };
        let origin = event_id.map_or(Origin::Untold, |id| Origin::Marker(id.to_owned()));
        Some(Entry { key, parts: Vec::new(), value, weight: window.weigh(age), origin })
    };
    Ok(Stretch::Rows(table, Box::new(entry)))
}

fn events(
    (number, sender): (usize, &Sender),
    receiver: &Receiver,
    window: Window,
    since: Option<i64>,
) -> anyhow::Result<Stretch> {
    let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
    let (producer, receiver) = (Arc::clone(&sender.config), receiver.clone());
    let entry = move |OutboxRow { walked, .. }| {
        let event = &walked.event;
        let at_most = match reach::of_consumer(&producer, event, &receiver) {
            Reach::Misses => return None,
            _ if !walked.is_sent => Weight::Unsent,
            _ if event.created_at_micros < since => Weight::Excused,
            Reach::Gets => Weight::Due,
            // Who lists the types says that they come.
            Reach::Untold if !receiver.consumer.events.is_empty() => Weight::Due,
            Reach::Untold | Reach::Shares => Weight::Doubtful,
        };
        // A marker is as old as the first copy, and the last one may still be on its way.
        let weight = at_most.min(window.weigh(walked.age)).min(window.weigh(walked.rest));
        let (key, value) = match receiver.read(event).1 {
            Ok(Operation { key, comparison, .. }) => (key::plain(key), compared(comparison)),
            Err(_) => (key::unmatched(format!("(unreadable event {})", event.id), &number), Cell::Null),
        };
        let origin = Origin::Event(number, event.id.as_str().to_owned());
        Some(Entry { key, parts: Vec::new(), value: Ok(value), weight, origin })
    };
    Ok(Stretch::Events(outbox, Arc::new(entry)))
}

/// What an operation compares, as a marker most likely holds it. Another spelling costs a second look, and no more.
fn compared(comparison: Comparison) -> Cell {
    match comparison {
        Comparison::Fingerprint(digest) => content([Cell::Text(digest)]),
        Comparison::Columns(columns) => content(columns.iter().map(|compared| match &compared.value {
            Value::Null => Cell::Null,
            Value::Boolean(truth) => Cell::Number(u8::from(*truth).to_string()),
            value => Cell::Text(value.text()),
        })),
    }
}

/// Several values as one text that no others give.
fn content(values: impl IntoIterator<Item = Cell>) -> Cell {
    let texts = values.into_iter().map(|value| match &value {
        Cell::Null => "-".into(),
        Cell::Hex(digits) => format!("x{digits};"),
        other => format!("{}:{}", key::text(other).len(), key::text(other)),
    });
    Cell::Text(texts.collect())
}

/// Counts the keys, and writes down the suspects.
async fn compare(mut events: Sorted, mut markers: Sorted, folder: &Folder) -> anyhow::Result<Outcome> {
    let (mut outcome, mut suspects) = (Outcome::default(), folder.draft("suspects")?);
    while let Some(key) = events.next_key(&markers) {
        let marker = markers.next_of(&key).await?;
        outcome.counts.right += u64::from(marker.is_some());
        let mut is_doubted = false;
        let mut suspect = |kind, Entry { key, value, weight, origin, .. }| {
            is_doubted |= weight == Weight::Doubtful;
            if weight == Weight::Due {
                suspects.add(&Discrepancy {
                    kind,
                    key,
                    place: None,
                    detail: value.err().unwrap_or_default(),
                    origin,
                })
            } else {
                Ok(())
            }
        };
        // The table's unique key prevents this, except on SQLite between a text and a blob of the same bytes.
        while let Some(second) = markers.next_of(&key).await? {
            suspect(Kind::Extra, Entry { value: Err("the key has more than one marker".into()), ..second })?;
        }
        let mut heaviest = None;
        while let Some(event) = events.next_of(&key).await? {
            heaviest = heaviest.max(Some(event.weight));
            match &marker {
                None => suspect(Kind::Missing, event)?,
                Some(marker) if marker.value != event.value => suspect(Kind::Different, event)?,
                Some(_) => {}
            }
        }
        if let (Some(marker), None) = (marker, heaviest) {
            suspect(Kind::Extra, marker)?;
        }
        outcome.counts.left += u64::from(heaviest > Some(Weight::Unsent));
        outcome.counts.unjudged += u64::from(is_doubted);
    }
    suspects.finish()?;
    Ok(outcome)
}

/// Asks both databases about each suspect by its key, since both have moved on.
async fn look_again(
    run: &Reconciler<'_>,
    receiver: &Receiver,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let (mut suspects, mut seen) = (folder.lines("suspects")?, 0);
    let mut counted = None;
    loop {
        let asked = Instant::now();
        let batch: Vec<Discrepancy> =
            (0..BATCH).map_while(|_| suspects.next().transpose()).collect::<Result<_, _>>()?;
        if batch.is_empty() {
            return Ok(());
        }
        seen += batch.len();
        let mut standing = standing(run, receiver, &batch).await?;
        for suspect in batch {
            let (kind, place, detail) = match (suspect.kind, standing.remove(&suspect.origin)) {
                (Kind::Extra, _) if !suspect.detail.is_empty() => (Kind::Extra, None, suspect.detail.clone()),
                (Kind::Extra, _) => {
                    (Kind::Extra, None, "it was applied, and no outbox has an event that leads to it".into())
                }
                (_, Some(verdict)) => verdict,
                (_, None) => continue,
            };
            // Several events of one key are one discrepancy.
            if counted.replace(suspect.key.clone()).as_ref() != Some(&suspect.key) {
                outcome.add(Discrepancy { kind, place, detail, ..suspect });
            }
        }
        (run.progress)(format!("{}: {seen} suspects looked at again", receiver.name));
        run.rest(asked, BATCH).await;
    }
}

/// What is wrong with an event, where it is, and that in words.
type Verdict = (Kind, Option<Place>, String);

/// Those suspected events that are still SENT and still lack their effect.
async fn standing(
    run: &Reconciler<'_>,
    receiver: &Receiver,
    suspects: &[Discrepancy],
) -> anyhow::Result<HashMap<Origin, Verdict>> {
    let mut verdicts = HashMap::new();
    for (number, sender) in run.places.senders.iter().enumerate() {
        let own =
            suspects.iter().filter(|suspect| matches!(suspect.origin, Origin::Event(of, _) if of == number));
        let ids: Vec<&str> = own.filter_map(Discrepancy::event_id).collect();
        if ids.is_empty() {
            continue;
        }
        let mut rows = sender.store.clone()?.revisit_rows(&ids).await?;
        rows.retain(|row| row.walked.is_sent);
        let read: Vec<_> = rows.iter().map(|row| receiver.read(&row.walked.event)).collect();
        let asked: Vec<_> =
            read.iter().map(|(message, operation)| (message, operation.as_ref().ok())).collect();
        let mut traced = receiver.inbox.clone()?.trace_all(receiver.consumer.consumer.name(), &asked).await?;
        let markers = asked.iter().zip(&mut traced);
        let markers = markers.filter_map(|((_, operation), found)| operation.zip(found.marker.as_mut()));
        read_exactly(receiver, markers.collect()).await?;
        for ((row, (_, operation)), found) in rows.iter().zip(&read).zip(&traced) {
            let id = row.walked.event.id.as_str();
            let verdict = match (verdict(receiver, id, operation, found), &row.problem) {
                (None, _) => continue,
                // It gets no place, so that `--repair` does not try to replay it.
                (Some((Kind::Missing, None | Some(Place::Nowhere), _)), Some(problem)) => {
                    (Kind::Missing, None, format!("its row is SENT, but no relay can publish it: {problem}"))
                }
                (Some(verdict), _) => verdict,
            };
            verdicts.insert(Origin::Event(number, id.to_owned()), verdict);
        }
    }
    Ok(verdicts)
}

/// Corrects the comparison columns of these markers. A consumer reads them through a cast to text, which keeps 6 digits of a
/// MySQL FLOAT and 15 of a SQLite REAL, and gives NULL or `?` for bytes that are not UTF-8. A column that cannot be confirmed is
/// removed, and then matches no value.
async fn read_exactly(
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

/// `None` when the event had its effect, needs none, or people have decided that it gets none.
fn verdict(
    receiver: &Receiver,
    event_id: &str,
    operation: &Result<Operation, String>,
    found: &TracedDelivery,
) -> Option<Verdict> {
    let is_decided =
        |record: &TracedRecord| matches!(record.resolution.as_deref(), Some("kept" | "discarded"));
    let see = |command: &str, record: &TracedRecord| {
        record.id.map(|id| format!("; see `consign {command}{id}`")).unwrap_or_default()
    };
    Some(match stands(found, operation.as_ref().ok(), event_id) {
        Standing::Applied | Standing::Repeat(_) | Standing::Stale => return None,
        Standing::Conflict(Some(record)) | Standing::Dead(record) if is_decided(record) => return None,
        Standing::Conflict(Some(record)) => (
            Kind::Different,
            Some(Place::Conflict),
            format!("the key was applied with other content{}", see("conflicts show ", record)),
        ),
        Standing::Conflict(None) => {
            (Kind::Different, None, "the marker has other content, and no conflict is recorded".into())
        }
        Standing::OtherComparison(version) => (
            Kind::Different,
            None,
            format!("the marker was compared by version {version}: add that to compare_history"),
        ),
        Standing::Parked => (
            Kind::Missing,
            Some(Place::Parked),
            format!("it waits for its next try: {}", found.parked.as_ref()?.detail),
        ),
        Standing::Dead(record) => (
            Kind::Missing,
            Some(Place::Dead),
            format!("it was given up{}", see("dead show delivery:", record)),
        ),
        Standing::Nowhere => match (operation, &receiver.consumer.dead_letter) {
            (Err(refusal), _) => (Kind::Missing, None, format!("the consumer cannot read it: {refusal}")),
            (Ok(_), None) => {
                (Kind::Missing, Some(Place::Nowhere), "neither its database nor its queue shows it".into())
            }
            (Ok(_), Some(route)) => {
                let detail = format!(
                    "neither its database nor its queue shows it; it may be among the dead letters under {:?}",
                    route.key
                );
                (Kind::Missing, Some(Place::Nowhere), detail)
            }
        },
    })
}

/// Why an event may still come out of the consumer's queue, if it may.
pub async fn may_be_queued(receiver: &Receiver, event_id: &str) -> Option<String> {
    let queue = &receiver.consumer.queue;
    match receiver.queue(event_id, PATIENCE).await {
        Ok(
            QueueLook::Depth { messages: 0, .. }
            | QueueLook::Searched(Look { messages: 0, .. })
            | QueueLook::Stored { is_passed: true, .. }
            | QueueLook::Untold(_),
        ) => None,
        Ok(QueueLook::Depth { .. } | QueueLook::Searched(_) | QueueLook::Stored { .. }) => {
            Some(format!("it may be among the messages that wait in queue {queue}"))
        }
        Ok(QueueLook::Hidden) => {
            Some(format!("the broker shows no queue {queue}: see `consign topology check`"))
        }
        Err(silence) => Some(format!("it may wait in queue {queue}, which cannot be asked: {silence}")),
    }
}
