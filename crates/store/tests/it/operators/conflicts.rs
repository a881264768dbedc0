//! Conflicts: deliveries whose content differs from the operation already applied under their business key.

use consign_core::delivery::{Delivery, Message};
use consign_core::event::{EventId, REPROCESSED_HEADER};
use consign_core::inbox::{Handler, HandlerError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{InboxStore, InboxTransaction, ParkReason, StoreError};
use consign_store::Inbox;
use consign_store::mapping::OutboxMapping;
use consign_store::record::{ConflictFilter, LIST_PAYLOAD_BYTES};

use super::{ada, audits, message};
use crate::deliveries::mark;
use crate::operation::{self, NoReceipt, of_event};
use crate::operators::parked::only_due;
use crate::site::{Place, Site};

on_every_database!(
    a_conflict_is_shown_with_both_payloads,
    a_conflict_is_shown_without_the_existing_payload_if_the_outbox_is_elsewhere,
    conflicts_are_filtered,
    a_kept_conflict_stays_resolved_until_it_recurs,
    a_reprocessed_conflict_is_parked_and_its_key_keeps_the_marker,
    the_first_marker_outlasts_a_failure_of_the_reprocessed_message,
    a_reprocessed_message_replaces_a_marker_only_once,
    the_header_alone_replaces_no_marker,
    another_copy_of_a_reprocessed_message_is_a_duplicate,
    a_reprocessed_message_that_a_guard_skips_leaves_its_conflict_unresolved,
    a_conflict_can_be_decided_again_once_its_message_is_no_longer_parked,
    a_callers_own_transaction_replaces_the_marker_of_a_reprocessed_conflict,
    two_operators_reprocess_a_conflict_only_once,
    an_action_that_cannot_be_audited_does_nothing,
);

fn paid(key: &str, event: &str, amount: i128) -> Operation {
    of_event(event, operation::paid(key, amount))
}

/// Applies one operation and records a conflicting delivery for its key.
async fn conflict(inbox: &Inbox, body: Vec<u8>) {
    let first = paid("order:1", "event-1", 100);
    let second = paid("order:1", "event-2", 250);
    mark(inbox, &first).await.unwrap();
    let existing = inbox.marker(&second).await.unwrap().unwrap();
    inbox.record_conflict(&second, &message("event-2", body), &existing).await.unwrap();
}

async fn a_conflict_is_shown_with_both_payloads(place: Place) {
    let site = Site::migrated(place).await;
    let body = format!("{{\"amount\": \"{}\"}}", "é".repeat(40_000));
    let event =
        format!("INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('event-1', 't', '{body}')");
    site.run(&event).await;
    let inbox = site.inbox().await.with_outbox(OutboxMapping::default());
    conflict(&inbox, vec![0xff; 70_000]).await;

    let [listed] = &inbox.conflicts(&ConflictFilter::default()).await.unwrap()[..] else { panic!("one") };
    assert_eq!((listed.payload.len(), listed.payload_bytes), (LIST_PAYLOAD_BYTES, 70_000));
    assert_eq!(listed.existing_payload.as_ref().unwrap().len(), LIST_PAYLOAD_BYTES);
    let shown = inbox.conflict(listed.id).await.unwrap().unwrap();
    assert_eq!((shown.consumer.as_str(), shown.business_key.as_str()), ("points-award", "order:1"));
    assert_eq!((shown.comparison.as_str(), shown.existing.as_str()), ("amount=250", "amount=100"));
    assert_eq!(shown.event_id.as_deref(), Some("event-2"));
    assert_eq!(shown.existing_event_id.as_deref(), Some("event-1"));
    assert_eq!((shown.payload.len(), shown.count, &shown.resolved_at), (64 * 1024, 1, &None));
    assert_eq!(shown.existing_payload.as_deref(), Some(&body.as_bytes()[..64 * 1024]));
    assert_eq!(shown.existing_payload_bytes, Some(body.len() as u64));
    assert_eq!(
        (shown.message_id.as_deref(), shown.message_type.as_deref()),
        (Some("event-2"), Some("OrderPaid"))
    );
    assert_eq!((shown.headers, shown.source.as_str()), (vec![("a".into(), "b".into())], "points"));
    assert_eq!(shown.first_seen_at.len(), "YYYY-MM-DD HH:MM:SS.ffffff".len());
    assert_eq!(inbox.conflict(99).await, Ok(None));

    let cut = inbox.reprocess_conflict(shown.id, &ada()).await.unwrap_err();
    assert!(matches!(&cut, StoreError::Data(text) if text.contains("70000")), "{cut}");
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1, "the marker stays");
    assert!(audits(&site).await.is_empty());
}

async fn a_conflict_is_shown_without_the_existing_payload_if_the_outbox_is_elsewhere(place: Place) {
    let site = Site::migrated(place).await;
    site.run("DROP TABLE outbox_event").await;
    let inbox = site.inbox().await.with_outbox(OutboxMapping::default());

    conflict(&inbox, vec![1]).await;

    assert_eq!(inbox.conflict(1).await.unwrap().unwrap().existing_payload, None);
}

async fn conflicts_are_filtered(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    conflict(&inbox, vec![1]).await;
    for (filter, found) in [
        (ConflictFilter { consumer: Some("points-award".into()), ..Default::default() }, 1),
        (ConflictFilter { consumer: Some("sms".into()), ..Default::default() }, 0),
        (ConflictFilter { key: Some("order:1".into()), ..Default::default() }, 1),
        (ConflictFilter { key: Some("Order:1".into()), ..Default::default() }, 0),
        (ConflictFilter { unresolved_only: true, ..Default::default() }, 1),
        (ConflictFilter { limit: 0, ..Default::default() }, 0),
    ] {
        assert_eq!(inbox.conflicts(&filter).await.unwrap().len(), found, "{filter:?}");
    }
}

async fn a_kept_conflict_stays_resolved_until_it_recurs(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    conflict(&inbox, vec![1]).await;

    assert_eq!(inbox.keep_conflict(2, &ada()).await, Ok(false), "conflict 2 does not exist");
    assert_eq!(inbox.keep_conflict(1, &ada()).await, Ok(true));
    assert_eq!(inbox.keep_conflict(1, &ada()).await, Ok(false));
    assert_eq!(inbox.reprocess_conflict(1, &ada()).await, Ok(false));
    let kept = inbox.conflict(1).await.unwrap().unwrap();
    assert_eq!((kept.resolution.as_deref(), kept.resolved_at.is_some()), (Some("kept"), true));
    let unresolved = ConflictFilter { unresolved_only: true, ..Default::default() };
    assert!(inbox.conflicts(&unresolved).await.unwrap().is_empty());

    conflict(&inbox, vec![2]).await;
    let again = inbox.conflict(1).await.unwrap().unwrap();
    assert_eq!((again.resolution, again.count, &again.payload[..]), (None, 2, &[2_u8][..]));
    assert_eq!(audits(&site).await, ["ada|conflict_keep|conflict 1: points-award order:1|ticket 7"]);
}

async fn a_reprocessed_conflict_is_parked_and_its_key_keeps_the_marker(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    conflict(&inbox, vec![1, 2]).await;

    assert_eq!(inbox.reprocess_conflict(1, &ada()).await, Ok(true));

    assert_eq!(marked_event(&inbox).await, "event-1");
    let due = only_due(&inbox).await;
    assert_eq!((due.reason, due.message.delivery_count), (ParkReason::Requeued, 1));
    assert_eq!((due.message.id.as_deref(), &due.message.body[..]), (Some("event-2"), &[1_u8, 2][..]));
    assert_eq!(
        (due.message.headers.clone(), due.message.source.as_str()),
        (vec![("a".into(), "b".into()), ("consign-reprocessed".into(), "1".into())], "points")
    );
    assert_eq!(state(&inbox, 1).await, "reprocessing, unresolved");
    assert_eq!(audits(&site).await.len(), 1);
}

/// A handler that succeeds or fails.
struct Succeeds(bool);

impl<Tx: InboxTransaction> Handler<Tx> for Succeeds {
    async fn apply(&self, _: &mut Tx, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        if self.0 { Ok(()) } else { Err(HandlerError::Refused("no such account".into())) }
    }
}

fn original(operation: &Operation) -> Message {
    message(operation.event_id.as_ref().unwrap().as_str(), vec![1])
}

fn reprocessed(operation: &Operation) -> Message {
    let mut message = original(operation);
    message.headers.push((REPROCESSED_HEADER.into(), "1".into()));
    message
}

/// Delivers the operation in the message that `as_message` builds. Returns `None` if it fails.
async fn deliver(
    inbox: &Inbox,
    operation: &Operation,
    as_message: fn(&Operation) -> Message,
    handler: Succeeds,
) -> Option<Processed> {
    let delivery = Delivery { message: as_message(operation), receipt: NoReceipt };
    let consumer = consign_core::inbox::Inbox::new(inbox.clone());
    Box::pin(consumer.process(delivery, operation, &handler)).await.ok().map(|committed| committed.processed)
}

async fn marked_event(inbox: &Inbox) -> String {
    inbox.marker(&paid("order:1", "any", 0)).await.unwrap().expect("the key has a marker").event_id.unwrap()
}

async fn state(inbox: &Inbox, id: i64) -> String {
    let conflict = inbox.conflict(id).await.unwrap().unwrap();
    let resolved = if conflict.resolved_at.is_some() { "resolved" } else { "unresolved" };
    format!("{}, {resolved}", conflict.resolution.as_deref().unwrap_or("none"))
}

/// Makes a conflict and reprocesses it. Returns the applied and the conflicting operation.
async fn start_reprocessing(inbox: &Inbox) -> [Operation; 2] {
    conflict(inbox, vec![1]).await;
    assert_eq!(inbox.reprocess_conflict(1, &ada()).await, Ok(true));
    [paid("order:1", "event-1", 100), paid("order:1", "event-2", 250)]
}

async fn the_first_marker_outlasts_a_failure_of_the_reprocessed_message(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let [first, second] = start_reprocessing(&inbox).await;

    assert_eq!(deliver(&inbox, &second, reprocessed, Succeeds(false)).await, None);

    assert_eq!(deliver(&inbox, &first, original, Succeeds(true)).await, Some(Processed::Duplicate));
    assert_eq!(state(&inbox, 1).await, "reprocessing, unresolved");
    assert_eq!(deliver(&inbox, &second, reprocessed, Succeeds(true)).await, Some(Processed::Applied));
    assert_eq!([marked_event(&inbox).await, state(&inbox, 1).await], ["event-2", "reprocessed, resolved"]);
}

async fn a_reprocessed_message_replaces_a_marker_only_once(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let [_, second] = start_reprocessing(&inbox).await;
    let third = paid("order:1", "event-3", 555);
    assert_eq!(deliver(&inbox, &third, original, Succeeds(true)).await, Some(Processed::Conflict));
    assert_eq!(inbox.reprocess_conflict(2, &ada()).await, Ok(true));

    let apply = || deliver(&inbox, &second, reprocessed, Succeeds(true));
    let (one, other) = tokio::join!(apply(), apply());
    assert_eq!([one.min(other), one.max(other)], [Some(Processed::Applied), Some(Processed::Duplicate)]);
    let waiting = inbox.conflict(2).await.unwrap().unwrap();
    assert_eq!((waiting.existing_event_id.as_deref(), &*waiting.existing), (Some("event-2"), "amount=250"));
    assert_eq!(deliver(&inbox, &third, reprocessed, Succeeds(true)).await, Some(Processed::Applied));

    // The consumer has crashed before it deleted the parked message.
    assert_eq!(apply().await, Some(Processed::Conflict));
    assert_eq!(marked_event(&inbox).await, "event-3");
}

async fn the_header_alone_replaces_no_marker(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    start_reprocessing(&inbox).await;

    let other = deliver(&inbox, &paid("order:1", "event-2", 555), reprocessed, Succeeds(true)).await;

    assert_eq!((other, &*marked_event(&inbox).await), (Some(Processed::Conflict), "event-1"));
}

async fn another_copy_of_a_reprocessed_message_is_a_duplicate(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let [_, second] = start_reprocessing(&inbox).await;

    assert_eq!(deliver(&inbox, &second, original, Succeeds(true)).await, Some(Processed::Duplicate));
    // A consumer that has missed the decision records the conflict again.
    conflict(&inbox, vec![1]).await;

    assert_eq!(deliver(&inbox, &second, reprocessed, Succeeds(true)).await, Some(Processed::Applied));
}

async fn a_reprocessed_message_that_a_guard_skips_leaves_its_conflict_unresolved(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let version = |version, operation| Operation { guard: operation::step("", version).guard, ..operation };
    let second = version(1, paid("order:1", "event-2", 250));
    for operation in
        [&version(1, paid("order:1", "event-1", 100)), &second, &version(2, paid("next", "event-3", 1))]
    {
        deliver(&inbox, operation, original, Succeeds(true)).await.unwrap();
    }
    assert_eq!(inbox.reprocess_conflict(1, &ada()).await, Ok(true));

    assert_eq!(deliver(&inbox, &second, reprocessed, Succeeds(true)).await, Some(Processed::Stale));

    assert_eq!([marked_event(&inbox).await, state(&inbox, 1).await], ["event-1", "skipped, unresolved"]);
    assert_eq!(inbox.keep_conflict(1, &ada()).await, Ok(true));
}

async fn a_conflict_can_be_decided_again_once_its_message_is_no_longer_parked(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    start_reprocessing(&inbox).await;
    assert_eq!(inbox.keep_conflict(1, &ada()).await, Ok(false));

    site.run("DELETE FROM consign_parked_delivery").await;
    assert_eq!(inbox.reprocess_conflict(1, &ada()).await, Ok(true));
    site.run("DELETE FROM consign_parked_delivery").await;
    assert_eq!(inbox.keep_conflict(1, &ada()).await, Ok(true));

    assert_eq!([marked_event(&inbox).await, state(&inbox, 1).await], ["event-1", "kept, resolved"]);
}

async fn a_callers_own_transaction_replaces_the_marker_of_a_reprocessed_conflict(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let [_, second] = start_reprocessing(&inbox).await;

    for (commits, marked) in [(false, "event-1"), (true, "event-2")] {
        let mut tx = site.begin().await;
        assert_eq!(tx.apply(&site, &second).await, Ok(Processed::Applied));
        if commits {
            tx.commit().await;
        } else {
            tx.release().await;
        }
        assert_eq!(marked_event(&inbox).await, marked);
    }
    assert_eq!(state(&inbox, 1).await, "reprocessed, resolved");
}

async fn two_operators_reprocess_a_conflict_only_once(place: Place) {
    let site = Site::migrated(place).await;
    let inboxes = [site.inbox().await, site.inbox().await, site.inbox().await, site.inbox().await];
    conflict(&inboxes[0], vec![1, 2]).await;

    let audit = ada();
    let [a, b, c, d] = &inboxes;
    let (a, b, c, d) = tokio::join!(
        a.reprocess_conflict(1, &audit),
        b.reprocess_conflict(1, &audit),
        c.keep_conflict(1, &audit),
        d.reprocess_conflict(1, &audit),
    );

    let mut decided = [a, b, c, d].map(|decided| decided.unwrap());
    decided.sort_unstable();
    assert_eq!(decided, [false, false, false, true]);
    assert_eq!(audits(&site).await.len(), 1);
}

async fn an_action_that_cannot_be_audited_does_nothing(place: Place) {
    let site = Site::migrated(place).await;
    site.run("DROP TABLE consign_audit").await;
    site.run("INSERT INTO outbox_event (event_id, event_type, status) VALUES ('e', 't', 'DEAD')").await;
    let inbox = site.inbox().await;
    let outbox = site.outbox().await;
    conflict(&inbox, vec![1]).await;

    let refused = [
        inbox.reprocess_conflict(1, &ada()).await.unwrap_err(),
        outbox.requeue_dead(&[EventId::new("e").unwrap()], &ada()).await.unwrap_err(),
    ];

    for error in refused {
        assert!(matches!(&error, StoreError::Schema(text) if text.contains("consign migrate")), "{error}");
    }
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 0);
    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'").await, 1);
}
