//! Dead-lettered deliveries and events.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::event::EventId;
use consign_core::ports::{DeadDelivery, InboxStore, ParkReason, Parking};
use consign_core::route::RouteTable;
use consign_store::Inbox;
use consign_store::destination::DestinationFilter;
use consign_store::outbox::maintenance::decide::skip_events;
use consign_store::record::{DeadFilter, LIST_PAYLOAD_BYTES};

use super::{ada, audits, message};
use crate::operators::parked::only_due;
use crate::site::{Place, Site};

const HOUR: Duration = Duration::from_hours(1);
const FIRST: &str = "'2026-01-01 00:00:00.000000'";
const SECOND: &str = "'2026-01-02 00:00:00.000000'";

on_every_database!(
    a_dead_delivery_is_kept_whole_and_requeued_once,
    a_batch_is_requeued_whole_and_in_its_order,
    a_requeue_or_a_discard_finds_the_place_of_its_own_message,
    dead_deliveries_are_filtered,
    dead_events_are_listed_requeued_and_discarded,
    only_a_valid_lease_keeps_an_event_from_being_skipped,
);

async fn dead(inbox: &Inbox, consumer: &str, id: &str, reason: &str) {
    let message = message(id, vec![9; 100_000]);
    let dead =
        DeadDelivery { consumer, business_key: Some("order:1"), message: &message, reason, aggregate: None };
    inbox.record_dead(&dead).await.unwrap();
}

/// The messages differ only in a header, and the order of their digests differs between the two tables.
async fn a_requeue_or_a_discard_finds_the_place_of_its_own_message(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let consumers = ["points-award".to_owned()];
    for size in [2, 100_000] {
        for (name, aggregate) in [("free", None), ("a", Some("a")), ("b", Some("b"))] {
            let message =
                Message { headers: vec![("name".into(), name.into())], ..message("e", vec![9; size]) };
            let dead = DeadDelivery {
                consumer: &consumers[0],
                business_key: Some(name),
                message: &message,
                reason: "no",
                aggregate,
            };
            inbox.record_dead(&dead).await.unwrap();
        }
        let open = DeadFilter { unresolved_only: true, ..DeadFilter::default() };
        let [free, a, b] = &inbox.dead_deliveries(&open).await.unwrap()[..] else { panic!("three") };
        let held = async || inbox.held_aggregates(&consumers, &["a", "b"]).await.unwrap();

        inbox.discard_dead_deliveries(&[free.id], &ada()).await.unwrap();
        assert_eq!(held().await, ["a", "b"]);
        inbox.discard_dead_deliveries(&[a.id], &ada()).await.unwrap();
        inbox.requeue_dead_deliveries(&[b.id], &ada()).await.unwrap();
        assert_eq!(held().await, ["b"]);

        let requeued = only_due(&inbox).await;
        assert_eq!((requeued.reason, &*requeued.message.headers[0].1), (ParkReason::Requeued, "b"));
        assert_eq!(inbox.unpark(&[requeued.id], &requeued.lease_token).await, Ok(1));
        assert_eq!(held().await, [""; 0]);
    }
}

async fn a_dead_delivery_is_kept_whole_and_requeued_once(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    dead(&inbox, "points-award", "event-1", "no such account").await;
    let [listed] = &inbox.dead_deliveries(&DeadFilter::default()).await.unwrap()[..] else { panic!("one") };
    assert_eq!((listed.payload.len(), listed.attempts), (LIST_PAYLOAD_BYTES, Some(4)));
    let shown = inbox.dead_delivery(listed.id).await.unwrap().unwrap();
    assert_eq!((shown.payload.len(), shown.payload_bytes), (100_000, 100_000));

    assert_eq!(inbox.requeue_dead_deliveries(&[listed.id], &ada()).await, Ok(vec![listed.id]));
    assert_eq!(inbox.requeue_dead_deliveries(&[listed.id], &ada()).await, Ok(vec![]));
    assert_eq!(inbox.discard_dead_deliveries(&[listed.id], &ada()).await, Ok(vec![]));
    assert_eq!(inbox.requeue_dead_deliveries(&[77], &ada()).await, Ok(vec![]));

    let due = only_due(&inbox).await;
    let Message { delivery_count, body, .. } = &due.message;
    assert_eq!((due.reason, *delivery_count, body.len()), (ParkReason::Requeued, 1, 100_000));
    assert_eq!(audits(&site).await.len(), 1);
    dead(&inbox, "points-award", "event-1", "still no such account").await;
    let again = inbox.dead_delivery(listed.id).await.unwrap().unwrap();
    assert_eq!((again.count, again.resolution, again.reason.as_str()), (2, None, "still no such account"));
    assert_eq!(inbox.discard_dead_deliveries(&[listed.id], &ada()).await, Ok(vec![listed.id]));
    assert_eq!(inbox.status().await.unwrap().dead_deliveries, Some(0));
}

async fn a_batch_is_requeued_whole_and_in_its_order(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let letters = [("a", 10), ("b", 10), ("a", 100_000), ("a", 0), ("a", 20), ("a", 30)];
    for (number, (consumer, bytes)) in letters.into_iter().enumerate() {
        let message = message(&format!("e{number}"), vec![9; bytes]);
        let dead = DeadDelivery {
            consumer,
            business_key: None,
            message: &message,
            reason: "failed",
            aggregate: None,
        };
        inbox.record_dead(&dead).await.unwrap();
    }
    inbox.discard_dead_deliveries(&[6], &ada()).await.unwrap();

    let requeued = inbox.requeue_dead_deliveries(&[5, 1, 2, 3, 77, 4, 6, 5], &ada()).await.unwrap();

    assert_eq!(requeued, [5, 1, 3, 4, 2]);
    for (consumer, lengths) in [("a", &[20, 10, 100_000, 0][..]), ("b", &[10])] {
        let due = inbox.due(consumer, 9, HOUR).await.unwrap();
        assert_eq!(due.iter().map(|it| it.message.body.len()).collect::<Vec<_>>(), lengths);
    }
    assert_eq!(audits(&site).await.len(), 6);
}

async fn dead_deliveries_are_filtered(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    dead(&inbox, "points-award", "event-1", "no such account").await;
    dead(&inbox, "sms", "event-2", "timeout 100%").await;
    site.run("UPDATE consign_dead_delivery SET last_seen_at = '2026-01-01 00:00:00.000000' WHERE id = 2")
        .await;
    inbox.discard_dead_deliveries(&[1], &ada()).await.unwrap();
    for (filter, ids) in [
        (DeadFilter::default(), &[1, 2][..]),
        (DeadFilter { consumer: Some("sms".into()), ..Default::default() }, &[2]),
        (DeadFilter { reason_contains: Some("such".into()), ..Default::default() }, &[1]),
        (DeadFilter { reason_contains: Some("0%".into()), ..Default::default() }, &[2]),
        (DeadFilter { older_than: Some(HOUR), ..Default::default() }, &[2]),
        (DeadFilter { event_type: Some("OrderPaid".into()), limit: 1, ..Default::default() }, &[1]),
        (DeadFilter { event_type: Some("Other".into()), ..Default::default() }, &[]),
        (DeadFilter { unresolved_only: true, ..Default::default() }, &[2]),
    ] {
        let found = inbox.dead_deliveries(&filter).await.unwrap();
        assert_eq!(found.iter().map(|dead| dead.id).collect::<Vec<_>>(), ids, "{filter:?}");
    }
}

async fn only_a_valid_lease_keeps_an_event_from_being_skipped(place: Place) {
    let site = Site::migrated(place).await;
    let names = ["claimed", "expired", "new", "sent"];
    site.insert_all(&names).await;
    for (id, status, lease_end) in [
        ("claimed", "SENDING", "'2037-01-01 00:00:00.000000'"),
        ("expired", "SENDING", FIRST),
        ("sent", "SENT", FIRST),
    ] {
        let changes = format!("status = '{status}', lease_token = 'token', locked_until = {lease_end}");
        site.run(&format!("UPDATE outbox_event SET {changes} WHERE event_id = '{id}'")).await;
    }
    let ids = names.map(|name| EventId::new(name).unwrap());

    let skipped = skip_events(&site.outbox().await, &ids, "poison", &ada()).await.unwrap();

    assert_eq!(skipped, ids[1..3]);
    let statuses = site.lines("SELECT status FROM outbox_event ORDER BY event_id").await;
    assert_eq!(statuses, ["SENDING", "DEAD", "DEAD", "SENT"]);
}

async fn dead_events_are_listed_requeued_and_discarded(place: Place) {
    for site in [Site::migrated(place).await, Site::contract_outbox(place).await] {
        let now = site.ago(Duration::ZERO);
        site.run(&format!(
            "INSERT INTO outbox_event
                 (event_id, event_type, aggregate_id, status, attempts, payload, available_at, created_at)
             VALUES ('e1', 'OrderPaid', '42', 'DEAD', 20, '{{\"a\": 1}}', {SECOND}, {SECOND}),
                    ('e2', 'OrderMade', '43', 'DEAD', 3, NULL, {FIRST}, {now}),
                    ('e3', 'OrderPaid', '44', 'NEW', 0, '1', {FIRST}, {FIRST}),
                    ('e4', 'OrderPaid', '45', 'SENDING', 1, '1', {FIRST}, {FIRST})"
        ))
        .await;
        let outbox = site.outbox().await;
        let id = |id: &str| EventId::new(id).unwrap();
        let rabbit = DestinationFilter::new("rabbit", &RouteTable::default());
        for (filter, ids) in [
            (DeadFilter::default(), &["e2", "e1"][..]),
            (DeadFilter { limit: 1, ..Default::default() }, &["e2"]),
            (DeadFilter { event_type: Some("OrderPaid".into()), ..Default::default() }, &["e1"]),
            (DeadFilter { older_than: Some(HOUR), ..Default::default() }, &["e1"]),
            (DeadFilter { destination: Some(rabbit), ..Default::default() }, &[]),
            (DeadFilter { reason_contains: Some("x".into()), ..Default::default() }, &[]),
        ] {
            let found = outbox.dead(&filter).await.unwrap();
            let found = found.iter().map(|event| event.event_id.as_str()).collect::<Vec<_>>();
            assert_eq!(found, ids, "{filter:?}");
        }
        let shown = outbox.dead_event(&id("e1")).await.unwrap().unwrap();
        assert_eq!((shown.status.as_str(), shown.attempts), ("DEAD", 20));
        assert_eq!((shown.aggregate_id.as_deref(), shown.payload_bytes), (Some("42"), Some(8)));
        assert_eq!(shown.payload.as_deref(), Some(&b"{\"a\": 1}"[..]));
        assert_eq!(shown.created_at.as_deref(), Some("2026-01-02 00:00:00.000000"));
        assert_eq!(outbox.dead_event(&id("none")).await, Ok(None));

        assert_eq!(outbox.requeue_dead(&[id("e1"), id("e3"), id("none")], &ada()).await, Ok(vec![id("e1")]));
        assert_eq!(outbox.requeue_dead(&[id("e1")], &ada()).await, Ok(vec![]), "e1 is already NEW");
        let discarded = outbox.discard(&[id("e4"), id("e3"), id("e2")], &ada()).await;
        assert_eq!(discarded, Ok(vec![id("e2"), id("e3")]), "e4 is not DEAD");

        let now = site.ago(Duration::ZERO);
        let due = format!(
            "SELECT COUNT(*) FROM outbox_event WHERE event_id = 'e1' AND status = 'NEW' AND attempts = 0
             AND available_at <= {now} AND available_at > {SECOND}"
        );
        assert_eq!(site.number(&due).await, 1);
        assert_eq!(outbox.status().await.unwrap().discarded, Some(2));
        assert_eq!(audits(&site).await.len(), 3);
    }
}
