//! Numbers that are asked for all the time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::ports::{DeadDelivery, InboxStore, Parking, StoreError};
use consign_store::status::{OpenDeliveries, UnsentRows};

use super::parked::{message, parked};
use crate::site::{Place, Site};

on_every_database!(
    rows_that_were_not_sent_are_counted_and_the_oldest_due_one_is_known,
    the_oldest_row_is_seen_while_it_is_claimed_and_given_back,
    deliveries_are_counted_by_consumer_until_they_are_done_with,
);

async fn rows_that_were_not_sent_are_counted_and_the_oldest_due_one_is_known(place: Place) {
    const HOUR: Duration = Duration::from_hours(1);
    for site in [Site::migrated(place).await, Site::contract(place).await] {
        let outbox = site.outbox().await;
        assert_eq!(
            (outbox.oldest_pending().await, outbox.unsent().await),
            (Ok(None), Ok(UnsentRows::default()))
        );
        for id in ["sent", "dead", "sending", "due", "later"] {
            site.insert(id).await;
        }
        let (old, tomorrow) = (site.ago(HOUR), site.at(86_400_000));
        site.run(
            "UPDATE outbox_event SET status = UPPER(event_id) WHERE event_id IN ('sent', 'dead', 'sending')",
        )
        .await;
        site.run(&format!(
            "UPDATE outbox_event SET created_at = {old} WHERE event_id IN ('sent', 'dead', 'later')"
        ))
        .await;
        site.run(&format!("UPDATE outbox_event SET available_at = {tomorrow} WHERE event_id = 'later'"))
            .await;

        assert_eq!(outbox.unsent().await, Ok(UnsentRows { new: 2, sending: 1, dead: 1 }));
        let young = outbox.oldest_pending().await.unwrap().unwrap();
        site.run(&format!(
            "UPDATE outbox_event SET created_at = {old}, available_at = {old} WHERE event_id = 'due'"
        ))
        .await;
        let old = outbox.oldest_pending().await.unwrap().unwrap();

        assert!(young < HOUR && old >= HOUR, "{young:?}, {old:?}");
    }
}

/// A gauge that falls to zero for one look starts the wait of its alert anew.
async fn the_oldest_row_is_seen_while_it_is_claimed_and_given_back(place: Place) {
    let site = Site::migrated(place).await;
    site.insert("a").await;
    let (outbox, done) = (site.outbox().await, AtomicBool::new(false));

    let relay = async {
        while !done.load(Ordering::Relaxed) {
            site.run("UPDATE outbox_event SET status = CASE status WHEN 'NEW' THEN 'SENDING' ELSE 'NEW' END")
                .await;
        }
    };
    let sampler = async {
        for look in 0..50 {
            assert!(outbox.oldest_pending().await.unwrap().is_some(), "look {look}");
        }
        done.store(true, Ordering::Relaxed);
    };
    tokio::join!(relay, sampler);
}

async fn deliveries_are_counted_by_consumer_until_they_are_done_with(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let (first, second) = (message("event-1"), message("event-2"));
    for (consumer, message) in [("sms", &first), ("sms", &second), ("points-award", &first)] {
        let dead = DeadDelivery { consumer, business_key: None, message, reason: "no such account" };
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
