//! Tests for publishing messages.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use consign_core::event::Event;
use consign_core::outcome::Outcome;
use consign_core::ports::PublishMode::{Quarantine, Window};
use tokio::task::JoinSet;

use super::traffic::{
    PUBLISH_WAIT, TIMEOUT, assert_confirmed, assert_unconfirmed, drain, event, next, publish, publish_by,
    publish_on, ready, take,
};
use super::{BrokerFixture, NULL_PAYLOAD_HEADER};
use crate::waiting::{drop_after, eventually};

/// A confirmed message is delivered once, with its id, type, headers and body unchanged.
pub async fn a_publish_is_confirmed_and_delivered_once_unchanged<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let sent = event("event-1", r#"{"orderId": 42, "b":1, "a":1.10}"#);

    assert_confirmed(&publish(&fixture, sent.clone()).await);

    let mut source = fixture.source().await;
    let message = take(&mut source).await;
    assert_eq!(message.id.as_deref(), Some("event-1"));
    assert_eq!(message.message_type.as_deref(), Some("OrderPaid"));
    assert_eq!(Some(&message.body), sent.payload.as_ref());
    assert!(message.headers.contains(&sent.headers[0]), "{:?}", message.headers);
    assert!(!message.redelivered && message.undecodable.is_none());
    assert_eq!(message.delivery_count, 1);
    assert!(drain(source).await.is_empty(), "the message must be delivered only once");
}

pub async fn both_publish_modes_confirm<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    for (id, mode) in [("window", Window), ("quarantine", Quarantine), ("again", Quarantine)] {
        let outcome = publish_on(&fixture, mode, event(id, "{}"), fixture.bound_route(), PUBLISH_WAIT).await;
        assert_confirmed(&outcome);
    }

    eventually(TIMEOUT, || async { fixture.ready().await == 3 }).await;
}

/// If the broker supports returns, a message that matches no queue is `Unroutable` instead of `Confirmed`.
pub async fn a_message_without_a_route_is_unroutable<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    for mode in [Window, Quarantine] {
        let outcome =
            publish_on(&fixture, mode, event("lost", "{}"), fixture.unbound_route(), PUBLISH_WAIT).await;

        if fixture.capabilities().mandatory_return {
            assert!(matches!(outcome, Outcome::Unroutable { .. }), "{outcome:?}");
        } else {
            assert_confirmed(&outcome);
        }
    }
    assert_eq!(fixture.ready().await, 0);
}

/// Bindings are often deployed after the producer, so a retry must succeed once the binding exists.
pub async fn a_binding_added_later_makes_the_message_routable<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let route = fixture.unbound_route();
    let early = publish_by(&fixture, event("late", "{}"), route.clone(), PUBLISH_WAIT).await;
    assert_eq!(matches!(early, Outcome::Unroutable { .. }), fixture.capabilities().mandatory_return);

    fixture.bind().await;
    assert_confirmed(&publish_by(&fixture, event("late", "{}"), route, PUBLISH_WAIT).await);

    let mut source = fixture.source().await;
    assert_eq!(next(&mut source).await.message.id.as_deref(), Some("late"));
}

/// Publishes all events concurrently and returns each id with its outcome.
async fn publish_all<F: BrokerFixture>(
    fixture: F,
    events: Vec<(Event, consign_core::route::Route)>,
) -> (F, Vec<(String, Outcome)>) {
    let fixture = std::sync::Arc::new(fixture);
    let mut publishes = JoinSet::new();
    for (event, route) in events {
        let fixture = std::sync::Arc::clone(&fixture);
        publishes.spawn(async move {
            let id = event.id.as_str().to_owned();
            (id, publish_by(&*fixture, event, route, PUBLISH_WAIT).await)
        });
    }
    let outcomes = publishes.join_all().await;
    let fixture = std::sync::Arc::into_inner(fixture).expect("all publish tasks have finished");
    (fixture, outcomes)
}

/// Returns carry no delivery tag, so the client must match them to publishes itself. A client that matched
/// them by position reported the wrong message in 40 of 40 runs.
pub async fn returns_are_matched_to_the_right_concurrent_publishes<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let lost = |number: usize| number % 3 == 1;
    let events = (0..120)
        .map(|number| {
            let route = if lost(number) { fixture.unbound_route() } else { fixture.bound_route() };
            (event(format!("{number}"), "{}"), route)
        })
        .collect();

    let (fixture, outcomes) = publish_all(fixture, events).await;

    for (id, outcome) in &outcomes {
        let number: usize = id.parse().expect("ids are numbers");
        let returned = matches!(outcome, Outcome::Unroutable { .. });
        let confirmed = matches!(outcome, Outcome::Confirmed(_));
        assert!(returned || confirmed, "message {id}: {outcome:?}");
        assert_eq!(returned, lost(number) && fixture.capabilities().mandatory_return, "message {id}");
    }
    eventually(TIMEOUT, || async { fixture.ready().await == 80 }).await;
}

pub async fn many_publishes_at_once_are_each_confirmed<F: BrokerFixture>(kind: F::Kind) {
    const MESSAGES: usize = 300;
    let fixture = F::fresh(kind).await;
    let events =
        (0..MESSAGES).map(|number| (event(format!("event-{number}"), "{}"), fixture.bound_route())).collect();

    let (fixture, outcomes) = publish_all(fixture, events).await;

    for (_, outcome) in &outcomes {
        assert_confirmed(outcome);
    }
    let mut source = fixture.source().await;
    let mut seen = BTreeSet::new();
    for _ in 0..MESSAGES {
        seen.insert(take(&mut source).await.id);
    }
    assert_eq!(seen.len(), MESSAGES);
}

async fn delivered_body<F: BrokerFixture>(fixture: &F, body: Bytes) -> Bytes {
    assert_confirmed(&publish(fixture, event("body", body)).await);
    let mut source = fixture.source().await;
    take(&mut source).await.body
}

/// The body spans many protocol frames.
pub async fn a_large_body_is_delivered_unchanged<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let body: Bytes = (0..fixture.payload_bytes_max()).map(|at| at.to_le_bytes()[at % 4]).collect();

    assert!(delivered_body(&fixture, body.clone()).await == body, "the body was changed");
}

/// The body is not valid text and contains the AMQP frame-end octet.
pub async fn a_binary_body_is_delivered_unchanged<F: BrokerFixture>(kind: F::Kind) {
    let body: Bytes = (0..=255).chain([0xce, 0x00, 0xce]).collect();

    assert_eq!(delivered_body(&F::fresh(kind).await, body.clone()).await, body);
}

/// Both have an empty body, and a header marks NULL (`debezium/debezium.github.io#328`). A broker that does
/// not support empty bodies must reject both.
pub async fn empty_and_null_payloads_stay_distinct<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let null = Event { payload: None, ..event("null", "") };
    let outcomes = [publish(&fixture, event("empty", "")).await, publish(&fixture, null).await];
    if !fixture.capabilities().empty_body {
        assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Rejected { .. })), "{outcomes:?}");
        assert_eq!(fixture.ready().await, 0);
        return;
    }
    outcomes.iter().for_each(assert_confirmed);

    let mut source = fixture.source().await;
    for _ in 0..2 {
        let message = take(&mut source).await;
        let marked = message.headers.iter().any(|(name, value)| name == NULL_PAYLOAD_HEADER && value == "1");
        assert!(message.body.is_empty());
        assert_eq!(marked, message.id.as_deref() == Some("null"), "{message:?}");
    }
}

/// Ids, types and header values can use any Unicode text, up to the length of an AMQP short string.
pub async fn names_in_any_script_are_delivered_unchanged<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let id = "\u{4e2d}".repeat(85);
    assert_eq!(id.len(), consign_core::event::NAME_BYTES_MAX);
    let header = ("note".to_owned(), "\u{1f600} \"quoted\" \u{e9}".to_owned());
    let sent = Event {
        event_type: "\u{8ba2}\u{5355}\u{5df2}\u{4ed8}".into(),
        headers: vec![header.clone()],
        ..event(id.clone(), "{}")
    };

    assert_confirmed(&publish(&fixture, sent.clone()).await);

    let mut source = fixture.source().await;
    let message = next(&mut source).await.message;
    assert_eq!(message.id, Some(id));
    assert_eq!(message.message_type, Some(sent.event_type));
    assert!(message.headers.contains(&header), "{:?}", message.headers);
}

/// An invalid header must not close the connection and fail other messages (`streadway/amqp#76`).
pub async fn an_oversized_header_affects_only_its_own_message<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let headers = vec![("h".repeat(300), "value".to_owned())];
    let odd = Event { headers: headers.clone(), ..event("odd", "{}") };
    let events = vec![
        (event("before", "{}"), fixture.bound_route()),
        (odd, fixture.bound_route()),
        (event("after", "{}"), fixture.bound_route()),
    ];

    let (fixture, outcomes) = publish_all(fixture, events).await;

    let mut delivered = 2;
    for (id, outcome) in &outcomes {
        if id == "odd" && matches!(outcome, Outcome::Rejected { .. }) {
            continue;
        }
        assert_confirmed(outcome);
        delivered += u64::from(id == "odd");
    }
    eventually(TIMEOUT, || async { fixture.ready().await == delivered }).await;
}

pub async fn a_deadline_that_has_passed_is_never_confirmed<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    ready(&fixture).await;

    let outcome = publish_by(&fixture, event("late", "{}"), fixture.bound_route(), Duration::ZERO).await;

    assert_unconfirmed(&outcome);
    assert_confirmed(&publish(&fixture, event("in time", "{}")).await);
}

pub async fn a_dropped_publish_does_not_affect_later_ones<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    for polls in 0..6 {
        drop_after(polls, publish(&fixture, event(format!("dropped-{polls}"), "{}"))).await;
    }

    assert_confirmed(&publish(&fixture, event("kept", "{}")).await);
    let lost = publish_by(&fixture, event("lost", "{}"), fixture.unbound_route(), PUBLISH_WAIT).await;
    assert_eq!(matches!(lost, Outcome::Unroutable { .. }), fixture.capabilities().mandatory_return);
}

pub async fn a_reachable_destination_accepts<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;

    ready(&fixture).await;
}
