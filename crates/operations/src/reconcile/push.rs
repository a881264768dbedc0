//! The built-in check of a consumer with `push_to`: the check of its markers, and then of its pushes. A message whose
//! push the handler has not accepted is missing, although it has a marker. A consumer without a queue has only pushes.

use std::sync::Arc;

use anyhow::Context;
use consign_core::event::{Event, EventId};
use consign_core::route::DestinationName;
use consign_store::internal::is_provisional;
use consign_store::walk::{Cell, OutboxRow, Rows, TypedRow};
use tokio::time::Instant;

use super::folder::Folder;
use super::outcome::{Discrepancy, Kind, Origin, Outcome, Place};
use super::sorted::{Entry, Weight};
use super::walk::{Segment, Window};
use super::{Reconciler, effects, key};
use crate::dead::LetterId;
use crate::places::Receiver;
use crate::trace::judge::PARTLY_APPLIED;

/// Checks the markers against the sent events, if any outbox is known, and then reports each push that is past
/// the grace period and neither accepted nor discarded.
pub async fn check(run: &Reconciler<'_>, receiver: &Receiver, folder: &Folder) -> anyhow::Result<Outcome> {
    let has_events = run.places.senders.iter().any(|sender| sender.config.publishes());
    let mut outcome =
        if has_events { effects::check(run, receiver, folder).await? } else { Outcome::default() };
    let (number, _) =
        run.places.push_sender(receiver).context("the consumer has no outbox for its pushes")?;
    let consumer = receiver.consumer.consumer.name().to_owned();
    let pushes = segment(run, number, move |event| event.pushed_by() == Some(&consumer))?;
    // If the markers were not checked, the totals are those of the pushes.
    add_unaccepted(run, &receiver.name, &[pushes], !has_events, folder, &mut outcome).await?;
    Ok(outcome)
}

/// Reports the unaccepted pushes of a consumer without a queue, which are the events that are routed to `destination`.
pub async fn check_direct(
    run: &Reconciler<'_>,
    name: &str,
    destination: &DestinationName,
    folder: &Folder,
) -> anyhow::Result<Outcome> {
    let own = run.places.senders.iter().enumerate().filter(|(_, sender)| sender.neighbour.is_none());
    let segments = own.map(|(number, sender)| {
        let config = Arc::clone(&sender.config);
        let destination = destination.clone();
        segment(run, number, move |event| {
            config.routes.resolve(event).is_ok_and(|route| route.destination == destination)
        })
    });
    let segments = segments.collect::<anyhow::Result<Vec<_>>>()?;
    let mut outcome = Outcome::default();
    add_unaccepted(run, name, &segments, true, folder, &mut outcome).await?;
    Ok(outcome)
}

/// Returns the scan of the pushes in the outbox with this index. An accepted push is `Excused`, a recent one `Undecided`,
/// and any other `Due`.
fn segment(
    run: &Reconciler<'_>,
    number: usize,
    is_push: impl Fn(&Event) -> bool + Send + Sync + 'static,
) -> anyhow::Result<Segment> {
    let sender = &run.places.senders[number];
    let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
    let window = Window { grace: run.options.grace, kept: None };
    let entry = move |OutboxRow { walked, .. }| {
        let event = walked.event;
        is_push(&event).then(|| Entry {
            key: key::plain(event.business_key.unwrap_or_else(|| event.id.to_string())),
            parts: Vec::new(),
            value: Ok(Cell::Null),
            weight: if walked.is_sent { Weight::Excused } else { window.weigh(walked.age) },
            origin: Origin::Event(number, event.id.to_string()),
        })
    };
    Ok(Segment::Events(outbox, Arc::new(entry)))
}

/// Adds each push that is due and still not accepted, or partly applied. With `counts_totals`, also counts all pushes (left) and the accepted
/// ones (right).
async fn add_unaccepted(
    run: &Reconciler<'_>,
    name: &str,
    segments: &[Segment],
    counts_totals: bool,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let mut pushes = run.walk(&format!("{name}, pushes"), segments, folder.inner("pushes")?).await?;
    // There is only one side here, so the reader is passed as its own counterpart.
    while let Some(key) = pushes.next_key(&pushes) {
        while let Some(Entry { key, weight, origin, .. }) = pushes.next_of(&key).await? {
            outcome.counts.left += u64::from(counts_totals);
            outcome.counts.right += u64::from(counts_totals && weight == Weight::Excused);
            outcome.counts.unjudged += u64::from(weight == Weight::Undecided);
            let (Weight::Due, Origin::Event(number, id)) = (weight, &origin) else { continue };
            let sender = &run.places.senders[*number];
            // The push may have succeeded since the scan.
            let asked = Instant::now();
            let row = sender.store.clone()?.dead_event(&EventId::stored(id.as_str())).await?;
            run.throttle(asked, 1).await;
            let Some(row) = row.filter(|row| !matches!(row.status.as_str(), "SENT" | "DISCARDED")) else {
                continue;
            };
            let (place, detail) = if row.status == "DEAD" {
                let letter = LetterId::of_event(&sender.config, &sender.outbox, id);
                (Place::Dead, format!("the push was dead-lettered; see `consign dead show {letter}`"))
            } else {
                let error = row.last_error.filter(|error| !error.is_empty());
                (
                    Place::Parked,
                    format!("the push is waiting: {}", error.as_deref().unwrap_or("no attempt has ended")),
                )
            };
            outcome.add(Discrepancy { kind: Kind::Missing, key, place: Some(place), detail, origin });
        }
    }
    check_handler(run, name, folder, outcome).await
}

/// Reports the provisional markers that a client package has left under the handler's name.
async fn check_handler(
    run: &Reconciler<'_>,
    name: &str,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let handler = run.places.handler(name).context("the consumer has no handler")?;
    let inbox = handler.inbox.clone()?;
    if !inbox.keeps("fingerprint").await? {
        return Ok(());
    }
    let table = &handler.config.inbox;
    let actual = |column| table.actual(column).to_owned();
    let mut columns = vec![actual("business_key"), actual("fingerprint")];
    columns.extend(inbox.keeps("event_id").await?.then(|| actual("event_id")));
    let rows = Rows {
        table: table.table.clone(),
        only: Some((actual("consumer_name"), handler.marker_name.clone())),
        columns,
        at: inbox.keeps("applied_at").await?.then(|| actual("applied_at")),
        ..Rows::default()
    };
    let window = Window { grace: run.options.grace, kept: None };
    let entry = move |TypedRow { cells, age, .. }| {
        is_provisional(cells[1].text()).then(|| Entry {
            key: key::plain(key::text(&cells[0]).to_owned()),
            parts: Vec::new(),
            value: Ok(Cell::Null),
            weight: window.weigh(age),
            origin: cells
                .get(2)
                .and_then(Cell::text)
                .map_or(Origin::Unknown, |push| Origin::Marker(push.into())),
        })
    };
    let segment = [Segment::Rows(Box::new(inbox.database().walk(rows).await?), Box::new(entry))];
    let subject = format!("{name}, markers of the handler");
    let mut markers = run.walk(&subject, &segment, folder.inner("handler")?).await?;
    while let Some(key) = markers.next_key(&markers) {
        while let Some(Entry { key, weight, origin, .. }) = markers.next_of(&key).await? {
            if weight == Weight::Due {
                let detail = format!("the key was {PARTLY_APPLIED}");
                outcome.add(Discrepancy { kind: Kind::Different, key, place: None, detail, origin });
            } else {
                outcome.counts.unjudged += 1;
            }
        }
    }
    Ok(())
}
