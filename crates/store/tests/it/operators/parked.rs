//! Deliveries parked in the database for a later retry.

use std::time::Duration;

use consign_conformance::waiting::eventually;
use consign_core::delivery::Message;
use consign_core::guard::Progress;
use consign_core::ports::{
    Advance, FollowerSearch, InboxStore, InboxTransaction, NEVER_DUE, ParkDelivery, ParkReason,
    ParkedDelivery, Parking, StoreError,
};
use consign_store::{Backend, Inbox};

use crate::site::{Place, Site};

const LEASE: Duration = Duration::from_mins(1);
const PATIENCE: Duration = Duration::from_mins(1);

on_every_database!(
    a_parked_message_comes_back_whole_and_once,
    parking_again_replaces_and_ends_the_lease,
    an_expired_lease_allows_a_new_claim,
    the_oldest_are_returned_first_up_to_the_limit,
    an_early_version_is_due_when_its_predecessor_was_applied,
    a_backlog_of_due_messages_leaves_room_for_the_next_version,
    one_consumers_messages_are_counted_up_to_the_limit,
    the_consumers_of_a_queue_take_their_turns_in_one_order,
    messages_that_became_due_during_a_stop_keep_their_order,
    missing_tables_name_the_fix,
    invalid_headers_make_the_message_undecodable,
);

pub fn message(id: &str) -> Message {
    Message {
        id: Some(id.into()),
        message_type: Some("OrderPaid".into()),
        headers: vec![("traceparent".into(), "00-ab".into()), ("é".into(), "\"".into())],
        body: vec![0, 255, 7].into(),
        source: "points".into(),
        ..Message::default()
    }
}

pub fn parked(message: &Message) -> ParkDelivery<'_> {
    ParkDelivery {
        consumer: "points-award",
        business_key: Some("order:1:paid"),
        message,
        reason: ParkReason::Retry,
        detail: "no such account",
        attempts: 3,
        step: None,
        aggregate: None,
        delay: Duration::ZERO,
    }
}

/// Leases the only due delivery of `points-award`.
pub async fn only_due<D: Backend>(inbox: &Inbox<D>) -> ParkedDelivery {
    let [due] = inbox.due("points-award", 10, LEASE).await.unwrap().try_into().expect("one due delivery");
    due
}

pub async fn advance<D: Backend>(inbox: &Inbox<D>, version: i64, first: bool) {
    let progress = Progress { version: Some(version), state: None };
    let mut tx = inbox.begin().await.unwrap();
    let advances = [Advance { aggregate: "order:1", progress, first }];
    tx.save_progress("points-award", &advances).await.unwrap();
    tx.commit().await.unwrap();
}

async fn a_parked_message_comes_back_whole_and_once(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let other = site.inbox().await;
    let message = message("event-1");
    inbox.park(&parked(&message)).await.unwrap();
    assert_eq!(inbox.status().await.unwrap().parked, Some(1));
    for another in ["sms", "Points-award", "points-award "] {
        assert!(
            inbox.due(another, 10, LEASE).await.unwrap().is_empty(),
            "the message belongs to another consumer"
        );
    }

    let due = only_due(&other).await;

    assert_eq!((due.reason, due.overdue), (ParkReason::Retry, true));
    let Message { id, message_type, headers, body, delivery_count, source, undecodable, .. } = &due.message;
    let mut wanted = message.headers.clone();
    wanted.sort();
    assert_eq!((id, message_type, headers), (&message.id, &message.message_type, &wanted));
    assert_eq!((body, source, undecodable), (&message.body, &message.source, &None));
    assert_eq!(*delivery_count, 4, "the count must include this attempt");
    assert!(inbox.due("points-award", 10, LEASE).await.unwrap().is_empty(), "leased");
    assert_eq!(inbox.unpark(&[due.id], "another").await, Ok(0));
    assert_eq!(inbox.unpark(&[due.id], &due.lease_token).await, Ok(1));
    assert_eq!(inbox.unpark(&[due.id], &due.lease_token).await, Ok(0));
    assert_eq!(inbox.status().await.unwrap().parked, Some(0));
}

async fn parking_again_replaces_and_ends_the_lease(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let message = message("event-1");
    inbox.park(&parked(&message)).await.unwrap();
    let first = only_due(&inbox).await;

    inbox.park(&ParkDelivery { attempts: 4, delay: LEASE, ..parked(&message) }).await.unwrap();
    assert_eq!(inbox.unpark(&[first.id], &first.lease_token).await, Ok(0));
    assert!(inbox.due("points-award", 10, LEASE).await.unwrap().is_empty(), "not due yet");

    inbox.park(&ParkDelivery { attempts: 5, ..parked(&message) }).await.unwrap();
    let again = only_due(&inbox).await;
    assert_eq!((again.id, again.message.delivery_count), (first.id, 6));
    assert_ne!(again.lease_token, first.lease_token);
    assert_eq!(site.number("SELECT COUNT(*) FROM consign_parked_delivery").await, 1);
}

async fn an_expired_lease_allows_a_new_claim(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let other = site.inbox().await;
    let message = message("event-1");
    inbox.park(&parked(&message)).await.unwrap();
    let [first] = &inbox.due("points-award", 10, Duration::from_millis(1)).await.unwrap()[..] else {
        panic!("expected one due delivery")
    };

    let now = site.ago(Duration::ZERO);
    let ended = format!("SELECT COUNT(*) FROM consign_parked_delivery WHERE locked_until <= {now}");
    eventually(PATIENCE, || async { site.number(&ended).await == 1 }).await;
    let second = other.due("points-award", 10, LEASE).await.unwrap();

    assert_eq!(inbox.unpark(&[first.id], &first.lease_token).await, Ok(0));
    assert_eq!(other.unpark(&[second[0].id], &second[0].lease_token).await, Ok(1));
}

async fn the_oldest_are_returned_first_up_to_the_limit(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    for number in 0..5 {
        inbox.park(&parked(&message(&format!("event-{number}")))).await.unwrap();
    }
    for id in 1..=5 {
        let due = format!("2026-01-0{}", 6 - id);
        site.run(&format!("UPDATE consign_parked_delivery SET due_at = '{due}' WHERE id = {id}")).await;
    }

    let mut ids = Vec::new();
    while let due = inbox.due("points-award", 2, LEASE).await.unwrap()
        && !due.is_empty()
    {
        assert!(due.len() <= 2);
        ids.extend(due.into_iter().map(|due| due.message.id.unwrap()));
    }

    assert_eq!(ids, ["event-4", "event-3", "event-2", "event-1", "event-0"]);
}

/// An early version becomes due when its predecessor is applied, or at the latest when its own delay expires.
async fn an_early_version_is_due_when_its_predecessor_was_applied(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    for version in [3, 4] {
        let message = message(&format!("event-{version}"));
        let gap = ParkDelivery {
            reason: ParkReason::Gap,
            step: Some(("order:1", version)),
            delay: LEASE,
            ..parked(&message)
        };
        inbox.park(&gap).await.unwrap();
    }
    let due = async || inbox.due("points-award", 10, LEASE).await.unwrap();
    assert!(due().await.is_empty());
    advance(&inbox, 1, true).await;
    assert!(due().await.is_empty(), "version 2 is still missing");

    advance(&inbox, 2, false).await;
    inbox.park(&parked(&message("event-due"))).await.unwrap();
    assert_eq!(
        inbox.due("points-award", 1, LEASE).await.unwrap()[0].message.id.as_deref(),
        Some("event-due")
    );
    let [third] = &due().await[..] else { panic!("expected version 3 to be due") };
    assert_eq!((third.message.id.as_deref(), third.overdue), (Some("event-3"), false));
    assert_eq!(third.reason, ParkReason::Gap);
    assert!(due().await.is_empty(), "leased");

    site.run("UPDATE consign_parked_delivery SET due_at = '2026-01-01'").await;
    let [fourth] = &due().await[..] else { panic!("expected the delay to have expired") };
    assert_eq!((fourth.message.id.as_deref(), fourth.overdue), (Some("event-4"), true));
}

async fn missing_tables_name_the_fix(place: Place) {
    let site = Site::contract(place).await;
    let inbox = site.inbox().await;
    let message = message("event-1");

    for error in [
        inbox.park(&parked(&message)).await.unwrap_err(),
        inbox.due("points-award", 1, LEASE).await.unwrap_err(),
        inbox.unpark(&[1], "token").await.unwrap_err(),
    ] {
        assert!(matches!(&error, StoreError::Schema(text) if text.contains("consign migrate")), "{error}");
    }
    assert_eq!(inbox.status().await.unwrap().parked, None);
}

/// After a bad manual edit, the message must be dead-lettered instead of processed without its headers.
async fn invalid_headers_make_the_message_undecodable(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    inbox.park(&parked(&message("event-1"))).await.unwrap();
    site.run("UPDATE consign_parked_delivery SET headers = '[1'").await;

    let due = only_due(&inbox).await;

    assert!(due.message.undecodable.as_ref().is_some_and(|why| why.starts_with("headers: ")));
}

async fn a_backlog_of_due_messages_leaves_room_for_the_next_version(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    for id in ["a", "b"] {
        inbox.park(&parked(&message(id))).await.unwrap();
    }
    let early = message("early");
    let delay = Duration::from_hours(1);
    let gap = ParkDelivery { reason: ParkReason::Gap, step: Some(("order:1", 2)), delay, ..parked(&early) };
    inbox.park(&gap).await.unwrap();
    advance(&inbox, 1, true).await;

    let due = inbox.due("points-award", 2, LEASE).await.unwrap();

    assert_eq!(due.iter().map(|it| it.reason).collect::<Vec<_>>(), [ParkReason::Retry, ParkReason::Gap]);
}

async fn one_consumers_messages_are_counted_up_to_the_limit(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    for id in ["a", "b", "c"] {
        inbox.park(&parked(&message(id))).await.unwrap();
    }

    for (consumer, limit, count) in [("points-award", 9, 3), ("points-award", 2, 2), ("sms", 9, 0)] {
        assert_eq!(inbox.count_parked(consumer, limit).await, Ok(Some(count)));
    }
}

async fn the_consumers_of_a_queue_take_their_turns_in_one_order(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let consumers = ["points-award".to_owned(), "sms".to_owned()];
    let messages = ["first", "second", "third"].map(message);
    for (message, consumer) in messages.iter().zip(consumers.iter().cycle()) {
        let reason = ParkReason::Behind;
        let row = ParkDelivery {
            consumer,
            reason,
            aggregate: Some("order:1"),
            delay: NEVER_DUE,
            ..parked(message)
        };
        inbox.park(&row).await.unwrap();
    }
    let in_turn = async |consumer| {
        let search = FollowerSearch { consumer, consumers: &consumers, aggregates: None };
        inbox.followers_in_turn(search, 9, LEASE).await.unwrap()
    };

    let turns = [("points-award", "sms"), ("sms", "points-award"), ("points-award", "sms")];
    for (message, (own, other)) in messages.iter().zip(turns) {
        assert_eq!(in_turn(other).await.len(), 0);
        let [next] = in_turn(own).await.try_into().unwrap();
        assert_eq!(next.message.id, message.id);
        assert_eq!(inbox.unpark(&[next.id], &next.lease_token).await, Ok(1));
    }
}

async fn messages_that_became_due_during_a_stop_keep_their_order(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let messages = ["failed", "second", "third"].map(message);
    for (message, reason) in messages.iter().zip([ParkReason::Retry, ParkReason::Behind, ParkReason::Behind])
    {
        let delivery = ParkDelivery { reason, aggregate: Some("order:1"), delay: LEASE, ..parked(message) };
        inbox.park(&delivery).await.unwrap();
    }
    let long_ago = "'2020-01-01 00:00:00.000000'";
    site.run(&format!("UPDATE consign_parked_delivery SET parked_at = {long_ago}, due_at = {long_ago}"))
        .await;

    for message in &messages {
        let [due] = inbox.due("points-award", 1, LEASE).await.unwrap().try_into().unwrap();
        assert_eq!(due.message.id, message.id);
        // Another process that leases a later message learns from this that it must wait.
        let holders = inbox.holders(&["points-award".into()], &["order:1"]).await.unwrap();
        assert_eq!(holders.iter().map(|holder| holder.id).min(), Some(due.id));
        assert_eq!(inbox.unpark(&[due.id], &due.lease_token).await, Ok(1));
    }
}
