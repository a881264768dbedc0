//! Values that are sampled regularly for metrics.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::ports::{DeadDelivery, InboxStore, ParkDelivery, Parking, StoreError};
use consign_store::status::{OpenDeliveries, UnsentRows};

use super::parked::{message, parked};
use crate::site::{Place, Site};

on_every_database!(
    rows_that_were_not_sent_are_counted_and_the_oldest_due_one_is_known,
    the_oldest_row_stays_visible_while_it_is_claimed_and_released,
    deliveries_are_counted_by_consumer_until_they_are_resolved,
    an_event_that_waits_for_its_retry_is_sampled_between_a_backlog_and_scheduled_events,
    without_an_error_column_the_error_comes_from_the_attempt_log,
    many_parked_messages_of_one_consumer_hide_none_of_another,
);

async fn rows_that_were_not_sent_are_counted_and_the_oldest_due_one_is_known(place: Place) {
    const HOUR: Duration = Duration::from_hours(1);
    for site in [Site::migrated(place).await, Site::contract(place).await] {
        let outbox = site.outbox().await;
        assert_eq!(
            (outbox.oldest_pending().await, outbox.unsent().await),
            (Ok(None), Ok(UnsentRows::default()))
        );
        site.insert_all(&["sent", "dead", "sending", "due", "later"]).await;
        let old = site.ago(HOUR);
        let tomorrow = site.at(86_400_000);
        site.update("status = UPPER(event_id) WHERE event_id IN ('sent', 'dead', 'sending')").await;
        site.update(&format!("created_at = {old} WHERE event_id IN ('sent', 'dead', 'later')")).await;
        site.update(&format!("available_at = {tomorrow} WHERE event_id = 'later'")).await;

        assert_eq!(outbox.unsent().await, Ok(UnsentRows { new: 2, sending: 1, dead: 1 }));
        let young = outbox.oldest_pending().await.unwrap().unwrap();
        site.update(&format!("created_at = {old}, available_at = {old} WHERE event_id = 'due'")).await;
        let old = outbox.oldest_pending().await.unwrap().unwrap();

        assert!(young < HOUR && old >= HOUR, "{young:?}, {old:?}");
    }
}

/// A gauge that drops to zero for one sample would restart its alert's timer.
async fn the_oldest_row_stays_visible_while_it_is_claimed_and_released(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("a").await;
    let outbox = site.outbox().await;
    let done = AtomicBool::new(false);

    let relay = async {
        while !done.load(Ordering::Relaxed) {
            site.update("status = CASE status WHEN 'NEW' THEN 'SENDING' ELSE 'NEW' END").await;
        }
    };
    let sampler = async {
        for look in 0..50 {
            assert!(outbox.oldest_pending().await.unwrap().is_some(), "poll {look}");
        }
        done.store(true, Ordering::Relaxed);
    };
    tokio::join!(relay, sampler);
}

async fn deliveries_are_counted_by_consumer_until_they_are_resolved(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let first = message("event-1");
    let second = message("event-2");
    for (consumer, message) in [("sms", &first), ("sms", &second), ("points-award", &first)] {
        let dead = DeadDelivery {
            consumer,
            business_key: None,
            message,
            reason: "no such account",
            aggregate: None,
        };
        inbox.record_dead(&dead).await.unwrap();
    }
    inbox.park(&parked(&first)).await.unwrap();
    site.run("UPDATE consign_dead_delivery SET resolved_at = first_seen_at WHERE message_id = 'event-2'")
        .await;

    let mut open = inbox.open_deliveries().await.unwrap();

    open.sort_by_key(|open| (open.consumer.clone(), open.kind.clone()));
    let one = |consumer: &str, kind: &str| OpenDeliveries {
        consumer: consumer.into(),
        kind: kind.into(),
        deliveries: 1,
    };
    assert_eq!(open, [one("points-award", "dead"), one("points-award", "parked"), one("sms", "dead")]);
    let bare = Site::contract(place).await;
    let missing = bare.inbox().await.open_deliveries().await;
    assert!(matches!(missing, Err(StoreError::Schema(_))), "{missing:?}");
}

async fn an_event_that_waits_for_its_retry_is_sampled_between_a_backlog_and_scheduled_events(place: Place) {
    let site = Site::migrated(place).await;
    site.insert_all(&[
        "due-1", "due-2", "due-3", "due-4", "due-5", "failed", "later-1", "later-2", "later-3", "requeued",
    ])
    .await;
    let soon = site.at(3_600_000);
    let tomorrow = site.at(86_400_000);
    site.run(&format!(
        "UPDATE outbox_event SET available_at = {tomorrow} WHERE event_id LIKE 'later%';
         UPDATE outbox_event SET available_at = {soon}, last_outcome = 'retry', last_error = 'full' WHERE event_id = 'failed';
         UPDATE outbox_event SET status = 'SENDING', attempts = 1, last_outcome = 'requeued', last_error = 'given up'
         WHERE event_id = 'requeued'"
    ))
    .await;
    let outbox = site.outbox().await;

    let some = outbox.waiting(2).await.unwrap();
    let all = outbox.waiting(100).await.unwrap();

    let mut seen: Vec<_> = some
        .events
        .iter()
        .map(|event| (&*event.event_id, event.tried, event.last_error.as_deref()))
        .collect();
    seen.sort_unstable();
    let mut expected =
        ["due-1", "due-2", "due-4", "due-5", "failed", "later-1", "requeued"].map(|id| (id, false, None));
    expected[4] = ("failed", true, Some("full"));
    assert_eq!(seen, expected);
    assert_eq!((some.truncated, all.truncated, all.events.len()), (true, false, 10));
}

async fn without_an_error_column_the_error_comes_from_the_attempt_log(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("failed").await;
    let now = site.at(0);
    let soon = site.at(3_600_000);
    site.run(&format!(
        "ALTER TABLE outbox_event DROP COLUMN last_error;
         UPDATE outbox_event SET available_at = {soon};
         INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome, detail)
         VALUES ('failed', 'a', 'r', {now}, 'retry', 'first'), ('failed', 'b', 'r', {now}, 'released', 'second')"
    ))
    .await;

    let waiting = site.outbox().await.waiting(10).await.unwrap();

    assert_eq!((waiting.keeps_errors, waiting.events[0].last_error.as_deref()), (false, Some("second")));
}

async fn many_parked_messages_of_one_consumer_hide_none_of_another(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    for (consumer, id) in [("points", "m-1"), ("points", "m-2"), ("points", "m-3"), ("sms", "m-4")] {
        inbox.park(&ParkDelivery { consumer, ..parked(&message(id)) }).await.unwrap();
    }

    let sampled = inbox.parked_messages(2).await.unwrap();

    assert_eq!(sampled.iter().map(|it| &*it.consumer).collect::<Vec<_>>(), ["points", "points", "sms"]);
    assert_eq!((sampled[2].trace_id.as_deref(), &*sampled[2].detail), (Some("m-4"), "no such account"));
}
