//! Tests for receiving, acknowledging and retrying messages.

use std::time::Duration;

use consign_core::ports::Source;

use super::BrokerFixture;
use super::traffic::{
    TIMEOUT, accept, acknowledge, assert_confirmed, drain, event, next, publish, retry, take,
};
use crate::waiting::{drop_after, eventually, within};

async fn with_messages<F: BrokerFixture>(kind: F::Kind, ids: &[&str]) -> F {
    let fixture = F::fresh(kind).await;
    for id in ids {
        assert_confirmed(&publish(&fixture, event(*id, "{}")).await);
    }
    fixture
}

pub async fn an_ack_removes_the_message<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["event"]).await;
    let mut source = fixture.source().await;

    take(&mut source).await;

    assert!(drain(source).await.is_empty());
    eventually(TIMEOUT, || async { fixture.ready().await == 0 }).await;
    assert!(drain(fixture.source().await).await.is_empty());
}

/// A retried message is redelivered with the same content and is flagged as a redelivery.
pub async fn a_retry_delivers_the_message_again<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["event"]).await;
    let mut source = fixture.source().await;
    let first = next(&mut source).await;
    assert!(!first.message.redelivered);
    let body = first.message.body.clone();

    retry(first, Duration::from_millis(10)).await.expect("the receipt is valid");

    let second = take(&mut source).await;
    assert_eq!((second.id.as_deref(), &second.body), (Some("event"), &body));
    let counted = fixture.capabilities().delivery_count;
    assert!(second.redelivered || second.delivery_count > 1, "{second:?}");
    assert_eq!(second.delivery_count, if counted { 2 } else { 1 });
    assert!(drain(source).await.is_empty());
}

/// A poison message must not block other messages (`rabbitmq/rabbitmq-server#11937`).
pub async fn a_retried_message_does_not_hold_up_the_others<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["poison", "a", "b"]).await;
    let mut source = fixture.source().await;
    let mut accepted = Vec::new();

    while accepted.len() < 2 {
        let delivery = next(&mut source).await;
        if delivery.message.id.as_deref() == Some("poison") {
            retry(delivery, Duration::from_millis(50)).await.expect("the receipt is valid");
        } else {
            accepted.push(acknowledge(delivery).await.id.expect("published with an id"));
        }
    }

    if !fixture.capabilities().keeps_order {
        accepted.sort();
    }
    assert_eq!(accepted, ["a", "b"]);
    assert_eq!(take(&mut source).await.id.as_deref(), Some("poison"));
}

pub async fn a_dropped_source_requeues_its_unacknowledged_messages<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["a", "b"]).await;
    let mut source = fixture.source().await;
    let held = next(&mut source).await;
    let id = held.message.id.clone();

    drop(held);
    drop(source);

    let mut source = fixture.source().await;
    let mut seen = Vec::new();
    for _ in 0..2 {
        let message = take(&mut source).await;
        if message.id == id && fixture.capabilities().remembers_deliveries {
            let flagged = message.redelivered || message.delivery_count > 1;
            assert!(flagged, "the message must be flagged as a redelivery: {message:?}");
        }
        seen.push(message.id);
    }
    seen.sort();
    assert_eq!(seen, [Some("a".to_owned()), Some("b".to_owned())]);
}

/// Two sources of one queue never hold the same message at the same time.
pub async fn two_sources_share_one_queue<F: BrokerFixture>(kind: F::Kind) {
    const MESSAGES: usize = 40;
    let ids: Vec<String> = (0..MESSAGES).map(|number| format!("event-{number:02}")).collect();
    let fixture = F::fresh(kind).await;
    let mut one = fixture.source().await;
    let mut two = fixture.source().await;
    for id in &ids {
        assert_confirmed(&publish(&fixture, event(id.as_str(), "{}")).await);
    }

    let mut seen = Vec::new();
    while seen.len() < MESSAGES {
        let delivery = tokio::select! {
            delivery = next(&mut one) => delivery,
            delivery = next(&mut two) => delivery,
        };
        seen.push(within(TIMEOUT, acknowledge(delivery)).await.id.expect("published with an id"));
    }

    seen.sort();
    assert_eq!(seen, ids);
}

/// After `stop`, `next` returns `None`, and deliveries received earlier can still be acknowledged.
pub async fn stop_ends_the_source_and_leaves_receipts_valid<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["held"]).await;
    let mut source = fixture.source().await;
    let held = next(&mut source).await;

    within(TIMEOUT, source.stop()).await;
    assert!(within(TIMEOUT, source.next()).await.is_none());
    assert_confirmed(&publish(&fixture, event("later", "{}")).await);
    assert!(within(TIMEOUT, source.next()).await.is_none());

    accept(held).await.expect("the receipt outlives the stop");
    drop(source);
    eventually(TIMEOUT, || async { fixture.ready().await == 1 }).await;
    let mut source = fixture.source().await;
    assert_eq!(next(&mut source).await.message.id.as_deref(), Some("later"));
}

/// Closing a source must complete its acks and requeue all other messages (`MassTransit/MassTransit#1478`).
pub async fn a_closed_source_requeues_only_unacknowledged_messages<F: BrokerFixture>(kind: F::Kind) {
    let fixture = with_messages::<F>(kind, &["a", "b", "c", "d"]).await;
    let mut source = fixture.source().await;
    let taken = [next(&mut source).await, next(&mut source).await];

    within(TIMEOUT, source.stop()).await;
    for delivery in taken {
        accept(delivery).await.expect("the receipt outlives the stop");
    }
    within(TIMEOUT, source.close()).await;

    eventually(TIMEOUT, || async { fixture.ready().await == 2 }).await;
}

pub async fn a_source_waits_for_messages_to_come<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let mut source = fixture.source().await;

    let (delivery, outcome) = tokio::join!(next(&mut source), publish(&fixture, event("event", "{}")));

    assert_confirmed(&outcome);
    assert_eq!(acknowledge(delivery).await.id.as_deref(), Some("event"));
}

/// `next` must be cancel-safe, so that it can be used in `select!` (`tokio-rs/tokio#5947`).
pub async fn a_dropped_next_loses_no_message<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let mut source = fixture.source().await;
    for polls in 0..6 {
        assert_confirmed(&publish(&fixture, event(format!("event-{polls}"), "{}")).await);
        drop_after_unless_delivered(polls, &mut source).await;
    }

    let mut seen = Vec::new();
    while seen.len() < 6 {
        seen.push(take(&mut source).await.id.expect("published with an id"));
        seen.sort();
        seen.dedup();
    }

    assert_eq!(seen, (0..6).map(|polls| format!("event-{polls}")).collect::<Vec<_>>());
}

/// Drops `next` after `polls` polls. If a delivery arrived before that, requeues it.
async fn drop_after_unless_delivered<S: Source>(polls: usize, source: &mut S) {
    let mut received = None;
    drop_after(polls, async {
        received = source.next().await;
    })
    .await;
    if let Some(delivery) = received {
        retry(delivery, Duration::ZERO).await.expect("the receipt is valid");
    }
}
