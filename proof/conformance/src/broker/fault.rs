//! Tests for broker restarts, lost replies and broken connections.
//!
//! A broker without a network connection cannot lose a reply. For such a broker, these tests check instead
//! that a confirmed message is in the queue.

use std::time::Duration;

use bytes::Bytes;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, Readiness};

use super::BrokerFixture;
use super::traffic::{
    TIMEOUT, accept, acknowledge, assert_confirmed, assert_unconfirmed, event, next, publish, publish_by,
    publish_until_confirmed, ready, take,
};
use crate::proxy::{Cut, Direction, Flow, Proxy};
use crate::waiting::{eventually, within};

/// The deadline for a publish that is expected to time out.
const SHORT_WAIT: Duration = Duration::from_secs(2);

/// The replacement check for brokers that cannot lose a reply.
async fn assert_confirmed_message_is_queued<F: BrokerFixture>(fixture: &F) {
    assert_confirmed(&publish(fixture, event("certain", "{}")).await);
    assert_eq!(fixture.ready().await, 1);
}

/// Acknowledges deliveries until the message `id` arrives. Later duplicates are ignored.
async fn accept_until<F: BrokerFixture>(fixture: &F, id: &str) {
    let mut source = fixture.source().await;
    within(TIMEOUT, async {
        loop {
            let delivery = next(&mut source).await;
            let found = delivery.message.id.as_deref() == Some(id);
            if accept(delivery).await.is_ok() && found {
                return;
            }
        }
    })
    .await;
}

pub async fn a_confirmed_message_survives_a_restart<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    assert_confirmed(&publish(&fixture, event("durable", r#"{"kept":true}"#)).await);

    fixture.restart().await;

    let mut source = fixture.source().await;
    let message = take(&mut source).await;
    assert_eq!(message.id.as_deref(), Some("durable"));
    assert_eq!(&message.body[..], br#"{"kept":true}"#);
}

pub async fn a_destination_and_a_source_recover_after_a_restart<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let mut source = fixture.source().await;
    assert_confirmed(&publish(&fixture, event("before", "{}")).await);
    take(&mut source).await;

    fixture.restart().await;

    publish_until_confirmed(&fixture, event("after", "{}")).await;
    assert_eq!(take(&mut source).await.id.as_deref(), Some("after"));
}

/// A publish to an unresponsive broker must end by its deadline, and not as confirmed.
pub async fn a_frozen_broker_never_confirms<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    ready(&fixture).await;
    fixture.freeze().await;

    let outcome = publish_by(&fixture, event("frozen", "{}"), fixture.bound_route(), SHORT_WAIT).await;

    fixture.thaw().await;
    assert_unconfirmed(&outcome);
    publish_until_confirmed(&fixture, event("thawed", "{}")).await;
    accept_until(&fixture, "thawed").await;
}

/// If the confirm is lost, the outcome is unknown although the message is queued. The retry uses the same id,
/// so that consumers can deduplicate it (`nats-io/nats-server#2921`).
pub async fn swallowed_confirms_leave_the_outcome_unknown<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    ready(&fixture).await;
    let mut unconfirmed = event("unconfirmed", "{}");
    if fixture.destination().deduplicates() {
        unconfirmed.set_publication("first".into());
    }
    proxy.set(Direction::ToClient, Flow::Swallow);

    let outcome = publish_by(&fixture, unconfirmed.clone(), fixture.bound_route(), SHORT_WAIT).await;

    assert!(matches!(outcome, Outcome::Unknown(_)), "{outcome:?}");
    eventually(TIMEOUT, || async { fixture.ready().await == 1 }).await;
    heal(proxy);
    publish_until_confirmed(&fixture, unconfirmed).await;
    // With a further message, the expected count differs from the one before the retry.
    assert_confirmed(&publish(&fixture, event("later", "{}")).await);
    let copies = if fixture.deduplicates() { 1 } else { 2 };
    eventually(TIMEOUT, || async { fixture.ready().await == copies + 1 }).await;
}

pub async fn swallowed_publishes_are_never_confirmed<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    ready(&fixture).await;
    proxy.set(Direction::ToServer, Flow::Swallow);

    let outcome = publish_by(&fixture, event("swallowed", "{}"), fixture.bound_route(), SHORT_WAIT).await;

    assert!(matches!(outcome, Outcome::Unknown(_)), "{outcome:?}");
    heal(proxy);
    publish_until_confirmed(&fixture, event("swallowed", "{}")).await;
    accept_until(&fixture, "swallowed").await;
}

pub async fn a_publish_on_a_cut_connection_is_unconfirmed_and_the_next_one_succeeds<F: BrokerFixture>(
    kind: F::Kind,
) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    for how in [Cut::Reset, Cut::Close] {
        ready(&fixture).await;
        // Drop the confirm, so that the publish is still pending when the connection is cut.
        proxy.set(Direction::ToClient, Flow::Swallow);
        let bytes = proxy.bytes(Direction::ToServer);
        let cut = async {
            eventually(TIMEOUT, || async { proxy.bytes(Direction::ToServer) > bytes }).await;
            proxy.cut(how);
        };
        let publish =
            publish_by(&fixture, event("cut", "{}"), fixture.bound_route(), Duration::from_secs(10));

        let (outcome, ()) = tokio::join!(publish, cut);

        assert_unconfirmed(&outcome);
        proxy.heal();
        publish_until_confirmed(&fixture, event("cut", "{}")).await;
    }
    accept_until(&fixture, "cut").await;
}

pub async fn a_connection_cut_in_the_middle_of_a_message_is_never_confirmed<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    ready(&fixture).await;
    let before = proxy.bytes(Direction::ToServer);
    let budget = 100_000;
    proxy.set(Direction::ToServer, Flow::CutAfter(budget));

    let body = Bytes::from(vec![b'x'; fixture.payload_bytes_max().min(1 << 20)]);
    let outcome = publish_by(&fixture, event("half", body.clone()), fixture.bound_route(), SHORT_WAIT).await;

    assert_unconfirmed(&outcome);
    if proxy.bytes(Direction::ToServer) < before + budget {
        // The deadline passed before the cut. Cut now, or the rest of the message would pass after healing.
        proxy.cut(Cut::Reset);
    }
    if fixture.capabilities().client_retries {
        // The client may complete the message after healing, so count before.
        assert_eq!(fixture.ready().await, 0, "a partial message must not be queued");
        proxy.heal();
        publish_until_confirmed(&fixture, event("half", body.clone())).await;
        assert!(take(&mut fixture.source().await).await.body == body, "the body was changed");
        return;
    }
    proxy.heal();
    assert_eq!(fixture.ready().await, 0, "a partial message must not be queued");
    publish_until_confirmed(&fixture, event("half", body)).await;
    eventually(TIMEOUT, || async { fixture.ready().await == 1 }).await;
}

/// Without a connection nothing is sent, so the outcome must be `Refused` instead of `Unknown`.
pub async fn an_unreachable_broker_is_reported_unavailable_until_it_recovers<F: BrokerFixture>(
    kind: F::Kind,
) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    ready(&fixture).await;
    proxy.refuse();
    proxy.cut(Cut::Reset);

    let known = within(TIMEOUT, fixture.destination().readiness_after(&Readiness::Accepting)).await;
    assert!(matches!(known, Readiness::Unavailable(_)), "{known:?}");
    let outcome = publish_by(&fixture, event("refused", "{}"), fixture.bound_route(), SHORT_WAIT).await;

    assert!(matches!(outcome, Outcome::Refused { .. } | Outcome::PartRefused { .. }), "{outcome:?}");
    eventually(TIMEOUT, || async { proxy.refused() > 0 }).await;
    proxy.heal();
    ready(&fixture).await;
    publish_until_confirmed(&fixture, event("refused", "{}")).await;
    // The broker's message count can lag behind its confirm.
    eventually(TIMEOUT, || async { fixture.ready().await > 0 }).await;
    assert_eq!(fixture.ready().await, 1, "the failed publish must not have been sent");
}

/// A receipt from a lost connection must fail, and its message is redelivered. Using the old delivery tag on
/// a new channel would close that channel or acknowledge another message
/// (`rabbitmq/rabbitmq-java-client#343`). With `receipts_outlive_connections`, the receipt must instead
/// acknowledge its own message.
pub async fn a_receipt_from_a_lost_connection_acknowledges_no_other_message<F: BrokerFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let Some(proxy) = fixture.proxy() else {
        return assert_confirmed_message_is_queued(&fixture).await;
    };
    for id in ["a", "b"] {
        assert_confirmed(&publish(&fixture, event(id, "{}")).await);
    }
    let mut source = fixture.source().await;
    let stale = next(&mut source).await;
    let id = stale.message.id.clone();

    proxy.cut(Cut::Reset);
    if fixture.capabilities().receipts_outlive_connections {
        accept(stale).await.expect("the receipt outlives the connection");
        let other = take(&mut source).await;
        assert_ne!(other.id, id, "an acknowledged message must not be redelivered");
        eventually(TIMEOUT, || async { fixture.ready().await == 0 }).await;
        return;
    }
    let mut again = next(&mut source).await;
    while !again.message.redelivered && again.message.id != id {
        // The other message was prefetched on the old connection or arrives first on the new one.
        let _ = accept(again).await;
        again = next(&mut source).await;
    }
    assert!(accept(stale).await.is_err(), "a receipt from a lost connection must fail");

    let mut seen = vec![acknowledge(again).await.id];
    while !seen.contains(&id) {
        seen.push(take(&mut source).await.id);
    }
    eventually(TIMEOUT, || async { fixture.ready().await == 0 }).await;
}

fn heal(proxy: &Proxy) {
    // The dropped bytes have corrupted the stream, so the client needs a new connection.
    proxy.cut(Cut::Reset);
    proxy.heal();
}
