//! Parked rows and dead letters of different messages that have the same id and body.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::ports::{DeadDelivery, InboxStore, ParkDelivery, Parking};
use consign_store::Inbox;
use consign_store::record::{Audit, DeadFilter};
use futures_util::future::join_all;

use super::parked::{message, only_due, parked};
use crate::site::{Place, Site};

const CONSUMER: &str = "points-award";
const PARKED_ROWS: &str = "SELECT COUNT(*) FROM consign_parked_delivery";

on_every_database!(
    each_message_is_parked_once,
    each_message_has_one_dead_letter_that_can_be_requeued,
    messages_that_are_parked_at_the_same_time_stay_apart,
    a_message_is_not_mistaken_for_another_one,
    a_message_keeps_its_row_when_the_other_one_has_left,
    a_message_keeps_the_digest_of_earlier_releases_even_if_its_key_changes,
);

fn with_header(mut message: Message, name: &str, value: &str) -> Message {
    message.headers.push((name.into(), value.into()));
    message
}

fn of_outbox(name: &str) -> Message {
    with_header(message("1"), "consign-outbox", name)
}

fn redelivered(message: &Message) -> Message {
    with_header(with_header(message.clone(), "x-delivery-count", "1"), "consign-repeat", "1")
}

/// Returns different messages with one id and body, and their business keys.
fn different_messages() -> Vec<(Message, Option<&'static str>)> {
    let at_offset = |offset| with_header(message("1"), "consign-record-offset", offset);
    vec![
        (message("1"), Some("1")),
        (Message { message_type: Some("OrderShipped".into()), ..message("1") }, Some("1")),
        (of_outbox("eu"), Some("1")),
        (of_outbox("us"), Some("1")),
        (at_offset("7"), Some("7")),
        (at_offset("8"), Some("8")),
        (at_offset("9"), Some("9")),
        (at_offset("10"), Some("10")),
        (with_header(message("1"), "tenant", "a"), None),
        (with_header(message("1"), "tenant", "b"), None),
        (Message { source: "refunds".into(), ..message("1") }, None),
    ]
}

async fn record_dead(inbox: &Inbox, message: &Message, business_key: Option<&str>) {
    let dead = DeadDelivery {
        consumer: CONSUMER,
        business_key,
        message,
        reason: "no such account",
        aggregate: None,
    };
    inbox.record_dead(&dead).await.unwrap();
}

async fn assert_all_are_due(inbox: &Inbox) {
    let describe = |mut message: Message| {
        message.headers.sort();
        (message.message_type, message.source, message.headers)
    };
    let due = inbox.due(CONSUMER, 100, Duration::from_mins(1)).await.unwrap();
    let mut found: Vec<_> = due.into_iter().map(|due| describe(due.message)).collect();
    let mut expected: Vec<_> =
        different_messages().into_iter().map(|(message, _)| describe(message)).collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected);
}

async fn each_message_is_parked_once(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;

    for (message, business_key) in different_messages() {
        inbox.park(&ParkDelivery { business_key, ..parked(&message) }).await.unwrap();
        inbox.park(&ParkDelivery { business_key, ..parked(&redelivered(&message)) }).await.unwrap();
    }

    assert_all_are_due(&inbox).await;
}

async fn each_message_has_one_dead_letter_that_can_be_requeued(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;

    for (message, business_key) in different_messages() {
        record_dead(&inbox, &message, business_key).await;
        record_dead(&inbox, &redelivered(&message), business_key).await;
    }

    let letters = inbox.dead_deliveries(&DeadFilter::default()).await.unwrap();
    assert!(letters.iter().all(|dead| dead.count == 2), "{letters:?}");
    let ids: Vec<i64> = letters.iter().map(|dead| dead.id).collect();
    // The second batch meets the row of the first, and the third has messages with one digest.
    for batch in [&ids[..1], &ids[1..2], &ids[2..]] {
        assert_eq!(inbox.requeue_dead_deliveries(batch, &Audit::default()).await.unwrap(), batch);
    }
    assert_all_are_due(&inbox).await;
}

async fn messages_that_are_parked_at_the_same_time_stay_apart(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let messages = ["a", "b", "c", "d"].map(of_outbox);
    let deliveries = messages.each_ref().map(parked);

    let results = join_all(deliveries.iter().map(|delivery| inbox.park(delivery))).await;

    // Like a consumer, repeat only what has failed, for example after a lock wait.
    for (delivery, _) in deliveries.iter().zip(results).filter(|(_, result)| result.is_err()) {
        inbox.park(delivery).await.unwrap();
    }
    assert_eq!(site.number(PARKED_ROWS).await, 4);
}

async fn a_message_is_not_mistaken_for_another_one(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    inbox.park(&parked(&of_outbox("eu"))).await.unwrap();
    record_dead(&inbox, &of_outbox("eu"), Some("1")).await;
    let other = redelivered(&of_outbox("us"));

    for is_stored in [false, true] {
        if is_stored {
            inbox.park(&parked(&of_outbox("us"))).await.unwrap();
            record_dead(&inbox, &of_outbox("us"), Some("1")).await;
        }
        let traced = inbox.trace(CONSUMER, &other, None).await.unwrap();
        assert_eq!([traced.parked.is_some(), traced.dead.is_some()], [is_stored; 2]);
        assert_eq!(inbox.has_dead_letter(CONSUMER, &other).await, Ok(is_stored));
        inbox.remove_copy(CONSUMER, &other).await.unwrap();
    }

    assert_eq!(only_due(&inbox).await.message.last_header("consign-outbox"), Some("eu"));
}

async fn a_message_keeps_its_row_when_the_other_one_has_left(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    inbox.park(&parked(&of_outbox("eu"))).await.unwrap();
    let first = only_due(&inbox).await;
    inbox.park(&parked(&of_outbox("us"))).await.unwrap();
    let second = only_due(&inbox).await;
    assert_eq!(inbox.unpark(&[first.id], &first.lease_token).await, Ok(1), "the lease is untouched");

    inbox.park(&parked(&second.message)).await.unwrap();

    assert_eq!(only_due(&inbox).await.id, second.id);
    assert_eq!(site.number(PARKED_ROWS).await, 1);
}

async fn a_message_keeps_the_digest_of_earlier_releases_even_if_its_key_changes(place: Place) {
    const OF_ID_AND_BODY: &str = "987bdb906d538f882dd9050381ce93837a37b609e6372a6804a2fbaeea3146ce";
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;

    for business_key in [None, Some("old"), Some("new")] {
        inbox.park(&ParkDelivery { business_key, ..parked(&message("1")) }).await.unwrap();
    }

    let expected =
        format!("{PARKED_ROWS} WHERE content_digest = '{OF_ID_AND_BODY}' AND business_key = 'new'");
    assert_eq!([site.number(PARKED_ROWS).await, site.number(&expected).await], [1, 1]);
}
