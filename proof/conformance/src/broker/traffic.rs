//! Functions that publish and receive messages for the broker tests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::{Delivery, Message, Receipt, ReceiptLost};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::guard::Progress;
use consign_core::inbox::{Failed, Handler, HandlerError, Inbox, Processed};
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::operation::{Operation, StoredMarker};
use consign_core::outcome::Outcome;
use consign_core::ports::{
    Advance, CommitError, DeadDelivery, Destination, InboxStore, InboxTransaction, Mark, PublishMode,
    Readiness, Source, StoreError,
};
use consign_core::route::Route;
use consign_core::value::Value;

use super::BrokerFixture;
use crate::waiting::within;

/// The timeout for each step of a test.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);
/// The deadline for a publish that is expected to succeed.
pub(crate) const PUBLISH_WAIT: Duration = TIMEOUT;
/// The deadline for each attempt in a retry loop.
const TRY_WAIT: Duration = Duration::from_secs(15);

/// Returns an event with all fields that a broker carries. Each event has its own aggregate, so that brokers
/// which order by aggregate do not delay it.
pub(crate) fn event(id: impl Into<Box<str>>, payload: impl Into<Bytes>) -> Event {
    let id = id.into();
    Event {
        aggregate: Aggregate { kind: Some("order".into()), id: Some(id.clone().into()), version: Some(3) },
        id: EventId::stored(id),
        event_type: "OrderPaid".into(),
        business_key: Some("order:42:paid".into()),
        payload: Some(payload.into()),
        headers: vec![(
            "traceparent".into(),
            "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into(),
        )],
        destination: None,
        route_key: None,
        created_at_micros: Some(1_709_210_096_789_012),
    }
}

/// Publishes on `route` with a deadline of `wait`.
pub(crate) async fn publish_by<F: BrokerFixture>(
    fixture: &F,
    event: Event,
    route: Route,
    wait: Duration,
) -> Outcome {
    publish_on(fixture, PublishMode::Window, event, route, wait).await
}

/// Publishes in the given publish mode.
pub(crate) async fn publish_on<F: BrokerFixture>(
    fixture: &F,
    mode: PublishMode,
    event: Event,
    route: Route,
    wait: Duration,
) -> Outcome {
    let publish = Publish {
        event: Arc::new(event),
        route,
        deadline: fixture.now().plus(wait),
        attempt: PublishAttempt::default(),
    };
    // The publish must end by its deadline. The extra time only allows for a slow machine.
    within(wait + Duration::from_secs(5), fixture.destination().publish(mode, publish)).await
}

/// Publishes to the fixture's queue.
pub(crate) async fn publish<F: BrokerFixture>(fixture: &F, event: Event) -> Outcome {
    publish_by(fixture, event, fixture.bound_route(), PUBLISH_WAIT).await
}

/// Retries a publish until it is confirmed, as the relay does, and waits until the destination has recovered.
pub(crate) async fn publish_until_confirmed<F: BrokerFixture>(fixture: &F, event: Event) {
    within(TIMEOUT, async {
        loop {
            ready(fixture).await;
            let outcome = publish_by(fixture, event.clone(), fixture.bound_route(), TRY_WAIT).await;
            if matches!(outcome, Outcome::Confirmed(_)) {
                return;
            }
        }
    })
    .await;
    // A confirm does not imply readiness. A RocketMQ publish that began before the client noticed a lost
    // connection opens a new one, while later publishes are refused until the client has registered again.
    ready(fixture).await;
}

/// Waits until the destination accepts publishes.
pub(crate) async fn ready<F: BrokerFixture>(fixture: &F) {
    within(TIMEOUT, async {
        let mut known = Readiness::Unavailable("not checked yet".into());
        while known != Readiness::Accepting {
            known = fixture.destination().readiness_after(&known).await;
        }
    })
    .await;
}

pub(crate) fn assert_confirmed(outcome: &Outcome) {
    assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
}

/// Asserts that the outcome is `Unknown`, or `Refused` if the message was certainly not sent.
pub(crate) fn assert_unconfirmed(outcome: &Outcome) {
    assert!(
        matches!(outcome, Outcome::Unknown(_) | Outcome::Refused { .. } | Outcome::PartRefused { .. }),
        "{outcome:?}"
    );
}

/// Waits for the next delivery and panics on timeout.
pub(crate) async fn next<S: Source>(source: &mut S) -> Delivery<S::Receipt> {
    within(TIMEOUT, source.next()).await.expect("the source was not stopped")
}

/// Waits for the next delivery, acknowledges it and returns its message.
pub(crate) async fn take<S: Source>(source: &mut S) -> Message {
    acknowledge(next(source).await).await
}

/// Acknowledges a delivery whose receipt must be valid, and returns its message.
pub(crate) async fn acknowledge<R: Receipt>(delivery: Delivery<R>) -> Message {
    let message = delivery.message.clone();
    accept(delivery).await.expect("the receipt is valid");
    message
}

/// Acknowledges a delivery by committing it to a dummy store, because an ack requires a commit.
pub(crate) async fn accept<R: Receipt>(delivery: Delivery<R>) -> Result<Processed, ReceiptLost> {
    let operation = Operation { consumer: "suite".into(), ..Operation::default() };
    match Inbox::new(NoopStore).process(delivery, &operation, &NoopStore).await {
        Ok(committed) => committed.ack().await,
        Err(failed) => panic!("the dummy store failed: {}", failed.error),
    }
}

/// Requeues the delivery after `delay`.
pub(crate) async fn retry<R: Receipt>(delivery: Delivery<R>, delay: Duration) -> Result<(), ReceiptLost> {
    Failed::refused(delivery, "not now").retry(delay).await
}

/// Stops the source, acknowledges the remaining deliveries and returns their ids.
pub(crate) async fn drain<S: Source>(mut source: S) -> Vec<Option<String>> {
    within(TIMEOUT, source.stop()).await;
    let mut ids = Vec::new();
    while let Some(delivery) = within(TIMEOUT, source.next()).await {
        ids.push(delivery.message.id.clone());
        // A stopped source may have lost its channel, in which case the message stays in the queue.
        let _ = accept(delivery).await;
    }
    ids
}

/// A store and handler that accept everything and persist nothing.
#[derive(Clone, Copy, Debug)]
pub struct NoopStore;

impl InboxTransaction for NoopStore {
    async fn mark(&mut self, _: &Operation) -> Result<Mark, StoreError> {
        Ok(Mark::Inserted)
    }

    async fn lock_progress(&mut self, _: &str, _: &[&str]) -> Result<Vec<Option<Progress>>, StoreError> {
        Ok(Vec::new())
    }

    async fn save_progress(&mut self, _: &str, _: &[Advance<'_>]) -> Result<(), StoreError> {
        Ok(())
    }

    async fn execute(&mut self, _: &str, _: &[Value]) -> Result<u64, StoreError> {
        Ok(0)
    }

    async fn commit(self) -> Result<(), CommitError> {
        Ok(())
    }

    async fn rollback(self) -> Result<(), StoreError> {
        Ok(())
    }
}

impl InboxStore for NoopStore {
    type Transaction = Self;

    async fn begin(&self) -> Result<Self, StoreError> {
        Ok(*self)
    }

    async fn marker(&self, _: &Operation) -> Result<Option<StoredMarker>, StoreError> {
        Ok(None)
    }

    async fn record_conflict(&self, _: &Operation, _: &Message, _: &StoredMarker) -> Result<(), StoreError> {
        Ok(())
    }

    async fn record_dead(&self, _: &DeadDelivery<'_>) -> Result<(), StoreError> {
        Ok(())
    }
}

impl Handler<NoopStore> for NoopStore {
    async fn apply(&self, _: &mut NoopStore, _: &Operation, _: &Message) -> Result<(), HandlerError> {
        Ok(())
    }
}
