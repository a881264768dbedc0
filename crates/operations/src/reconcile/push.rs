//! The built-in check of a consumer with `push_to`: the check of its markers, and then of its pushes. A message whose
//! push the handler has not accepted is missing, although it has a marker.

use std::sync::Arc;

use anyhow::Context;
use consign_core::event::EventId;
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
    let (number, sender) =
        run.places.push_sender(receiver).context("the consumer has no outbox for its pushes")?;
    let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
    let consumer = receiver.consumer.consumer.name().to_owned();
    let window = Window { grace: run.options.grace, kept: None };
    // An accepted push is `Excused`, a recent one `Undecided`, and any other `Due`.
    let entry = move |OutboxRow { walked, .. }| {
        let event = walked.event;
        (event.pushed_by() == Some(&consumer)).then(|| Entry {
            key: key::plain(event.business_key.unwrap_or_default()),
            parts: Vec::new(),
            value: Ok(Cell::Null),
            weight: if walked.is_sent { Weight::Excused } else { window.weigh(walked.age) },
            origin: Origin::Event(number, event.id.to_string()),
        })
    };
    let segment = [Segment::Events(outbox.clone(), Arc::new(entry))];
    let mut pushes =
        run.walk(&format!("{}, pushes", receiver.name), &segment, folder.inner("pushes")?).await?;
    // There is only one side here, so the reader is passed as its own counterpart.
    while let Some(key) = pushes.next_key(&pushes) {
        while let Some(Entry { key, weight, origin, .. }) = pushes.next_of(&key).await? {
            // If the markers were not checked, the totals are all pushes (left) and the accepted ones (right).
            outcome.counts.left += u64::from(!has_events);
            outcome.counts.right += u64::from(!has_events && weight == Weight::Excused);
            outcome.counts.unjudged += u64::from(weight == Weight::Undecided);
            let (Weight::Due, Origin::Event(_, id)) = (weight, &origin) else { continue };
            // The push may have succeeded since the scan.
            let asked = Instant::now();
            let row = outbox.dead_event(&EventId::stored(id.as_str())).await?;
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
    check_handler(run, receiver, folder, &mut outcome).await?;
    Ok(outcome)
}

/// Reports the provisional markers that a client package has left under the handler's name.
async fn check_handler(
    run: &Reconciler<'_>,
    receiver: &Receiver,
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let inbox = receiver.inbox.clone()?;
    let (Some(name), true) = (receiver.handler_name(), inbox.keeps("fingerprint").await?) else {
        return Ok(());
    };
    let table = &receiver.config.inbox;
    let actual = |column| table.actual(column).to_owned();
    let mut columns = vec![actual("business_key"), actual("fingerprint")];
    columns.extend(inbox.keeps("event_id").await?.then(|| actual("event_id")));
    let rows = Rows {
        table: table.table.clone(),
        only: Some((actual("consumer_name"), name)),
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
    let subject = format!("{}, markers of the handler", receiver.name);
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
