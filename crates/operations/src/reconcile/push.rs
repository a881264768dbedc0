//! The part of `consign reconcile` that checks the HTTP handler of a consumer with `push_to`. A push is an outbox
//! row, which becomes SENT when the handler accepts it. Three scans find:
//!
//! 1. pushes that are dead or still waiting after the grace period;
//! 2. accepted pushes of which the handler has no record ([`foreign`]);
//! 3. *provisional* markers, which a failed handler leaves if it has committed only part of its work.
//!
//! Each scanned row has a [`Weight`]: `Due` is reported, `Undecided` is counted as skipped, and `Excused` is
//! ignored.

use std::sync::Arc;

use anyhow::Context;
use consign_core::event::{Event, EventId};
use consign_core::printed::shell_operand;
use consign_store::inbox::trace::is_provisional;
use consign_store::walk::{Cell, OutboxRow, Rows, TypedRow};
use tokio::time::Instant;

use super::continuous::losses::Reported;
use super::folder::Folder;
use super::outcome::{Basis, Discrepancy, Kind, Origin, Outcome, Place, Unverified};
use super::records::{Expectation, Recipient};
use super::sorted::{KeyEntry, Weight};
use super::walk::{AgeWindow, Segment};
use super::{Reconciler, foreign, key};
use crate::dead::LetterId;
use crate::trace::judge::PARTLY_APPLIED;

/// Compares all pushes (left) with those that the handler has recorded (right). `reported` has the results of
/// continuous verification, and `folder` takes the temporary sort files.
pub async fn check(
    run: &Reconciler<'_>,
    handler: &Recipient,
    reported: &Arc<Reported>,
    folder: &Folder,
    unverified: &mut Unverified,
) -> anyhow::Result<Outcome> {
    unverified.is_direct_push = run.places.handler(&handler.check).is_some_and(|it| it.is_direct);
    let mut segments = Vec::new();
    for (outbox_index, sender) in run.senders_of(handler) {
        let handler = handler.clone();
        let sender = sender.clone();
        segments.push(segment(run, outbox_index, move |event| {
            // A push without a creation time is `Unknown`, but its status needs no date.
            handler.expects(&sender, event) != Expectation::No
        })?);
    }
    let mut outcome = Outcome::default();
    add_unaccepted(run, &handler.check, &segments, folder, &mut outcome).await?;
    let recorded = foreign::check(run, handler, reported, folder, unverified).await?.outcome;
    outcome.counts.right = recorded.counts.right;
    outcome.add_findings(recorded);
    if handler.has_markers() {
        add_partly_applied(run, &handler.check, folder, &mut outcome).await?;
    }
    Ok(outcome)
}

/// Returns the scan of the pushes in the outbox with this index. A push that is accepted, or scheduled for later, is
/// `Excused`. One that has only just become due is `Undecided`, and any other `Due`.
fn segment(
    run: &Reconciler<'_>,
    outbox_index: usize,
    is_push: impl Fn(&Event) -> bool + Send + Sync + 'static,
) -> anyhow::Result<Segment> {
    let sender = &run.places.senders[outbox_index];
    let outbox = sender.store.clone().with_context(|| format!("outbox {}", sender.name))?;
    let window = AgeWindow { grace: run.options.grace, kept: None };
    let entry = move |OutboxRow { walked, delay, .. }| {
        let event = walked.event;
        let is_scheduled = walked.age.is_some_and(|age| age < delay);
        let since_due = walked.age.map(|age| age.saturating_sub(delay));
        is_push(&event).then(|| KeyEntry {
            key: key::plain(event.business_key.unwrap_or_else(|| event.id.to_string())),
            parts: Vec::new(),
            value: Ok(Cell::Null),
            weight: if walked.is_sent || is_scheduled { Weight::Excused } else { window.weigh(since_due) },
            origin: Origin::Event(outbox_index, event.id.to_string()),
        })
    };
    Ok(Segment::Events(outbox, Arc::new(entry)))
}

/// Counts the pushes, and adds each that is due and neither accepted nor discarded.
async fn add_unaccepted(
    run: &Reconciler<'_>,
    name: &str,
    segments: &[Segment],
    folder: &Folder,
    outcome: &mut Outcome,
) -> anyhow::Result<()> {
    let mut pushes = run.walk(&format!("{name}, pushes"), segments, folder.inner("pushes")?).await?;
    // There is only one side here, so the reader is passed as its own counterpart.
    while let Some(key) = pushes.next_key(&pushes) {
        while let Some(KeyEntry { key, weight, origin, .. }) = pushes.next_of(&key).await? {
            outcome.counts.left += 1;
            outcome.counts.unjudged += u64::from(weight == Weight::Undecided);
            let (Weight::Due, Origin::Event(outbox_index, id)) = (weight, &origin) else { continue };
            let sender = &run.places.senders[*outbox_index];

            // The push may have succeeded since the scan. `dead_event` reads a row with any status.
            let asked = Instant::now();
            let row = sender.store.clone()?.dead_event(&EventId::stored(id.as_str())).await?;
            run.throttle(asked, 1).await;
            let Some(row) = row.filter(|row| !matches!(row.status.as_str(), "SENT" | "DISCARDED")) else {
                continue;
            };

            let (place, detail) = if row.status == "DEAD" {
                let letter =
                    shell_operand(&LetterId::of_event(&sender.config, &sender.outbox, id).to_string());
                (Place::Dead, format!("the push was dead-lettered; see `consign dead show {letter}`"))
            } else {
                let error = row.last_error.filter(|error| !error.is_empty());
                (
                    Place::Parked,
                    format!("the push is waiting: {}", error.as_deref().unwrap_or("no attempt has ended")),
                )
            };
            outcome.add(Discrepancy {
                kind: Kind::Missing,
                key,
                place: Some(place),
                detail,
                origin,
                basis: Basis::Scan,
            });
        }
    }
    Ok(())
}

/// Reports the provisional markers that a client package has left under the handler's name.
async fn add_partly_applied(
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

    let window = AgeWindow { grace: run.options.grace, kept: None };
    let entry = move |TypedRow { cells, age, .. }| {
        // The cells follow `columns`: the business key, the fingerprint and, if the table has it, the push's id.
        is_provisional(cells[1].text()).then(|| KeyEntry {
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
        while let Some(KeyEntry { key, weight, origin, .. }) = markers.next_of(&key).await? {
            if weight == Weight::Due {
                let detail = format!("the key was {PARTLY_APPLIED}");
                outcome.add(Discrepancy {
                    kind: Kind::Different,
                    key,
                    place: None,
                    detail,
                    origin,
                    basis: Basis::Scan,
                });
            } else {
                outcome.counts.unjudged += 1;
            }
        }
    }
    Ok(())
}
