//! Events, publishes and receipts for the tests.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use consign_conformance::proxy::{Cut, Direction, Flow, Proxy};
use consign_core::delivery::{Delivery, Message, Receipt, ReceiptLost};
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::inbox::Failed;
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::Proof;
use consign_core::ports::{Destination, Readiness, Source};
use consign_core::route::{DestinationName, Route};
use consign_core::time::Monotonic;
pub use consign_testkit::waiting::PATIENCE;
use tokio::time::{Instant, timeout};

/// The deadline of a publish that is expected to succeed.
pub const PUBLISH_WAIT: Duration = Duration::from_secs(45);

pub fn event(id: impl Into<String>, payload: impl Into<Bytes>) -> Event {
    Event {
        id: EventId::stored(id.into()),
        aggregate: Aggregate { kind: Some("order".into()), id: Some("42".into()), version: Some(1) },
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

/// Returns a publish of `event` to the route `key`, with a deadline of `wait` from now on the clock that started at
/// `origin`.
pub fn publish(event: Event, key: &str, origin: Instant, wait: Duration) -> Publish {
    let deadline = Monotonic::new(origin.elapsed() + wait);
    Publish { event: Arc::new(event), route: route(key), deadline, attempt: PublishAttempt::default() }
}

pub fn route(key: &str) -> Route {
    Route { destination: DestinationName::new("test"), key: key.to_owned() }
}

pub fn header<'a>(message: &'a Message, name: &str) -> Option<&'a str> {
    message.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
}

pub async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout(PATIENCE, future).await.unwrap_or_else(|_| panic!("{what} did not happen within {PATIENCE:?}"))
}

pub async fn next<S: Source>(source: &mut S) -> Delivery<S::Receipt> {
    within("a delivery", source.next()).await.expect("the source has stopped")
}

/// Acknowledges a delivery without an inbox, by treating it as dead-lettered.
pub async fn ack<R: Receipt>(delivery: Delivery<R>) -> Result<(), ReceiptLost> {
    Failed::refused(delivery, "a test").dead_lettered(&Proof::Appended { partition: 0, offset: 0 }).await
}

pub async fn retry<R: Receipt>(delivery: Delivery<R>, delay: Duration) -> Result<(), ReceiptLost> {
    Failed::refused(delivery, "a test").retry(delay).await
}

/// Waits up to [`PATIENCE`] for `condition` to hold. Unlike the testkit's `wait_until`, this works in `Send` futures.
pub async fn eventually<F: Future<Output = bool>>(what: &str, condition: impl FnMut() -> F) {
    within(what, consign_testkit::waiting::eventually(2 * PATIENCE, condition)).await;
}

/// Waits until a destination accepts publishes.
pub async fn accepting(destination: &impl Destination) {
    let mut known = Readiness::Unavailable("not checked yet".to_owned());
    let ready = async {
        while known != Readiness::Accepting {
            known = destination.readiness_after(&known).await;
        }
    };
    within("the destination becoming ready", ready).await;
}

/// Drops all traffic but keeps the connections open.
pub fn freeze(proxy: &Proxy) {
    proxy.set(Direction::ToClient, Flow::Swallow);
    proxy.set(Direction::ToServer, Flow::Swallow);
}

/// Imitates an orderly restart without touching the shared server: bytes in transit arrive, the connections close, and at
/// least one reconnect is refused.
pub async fn restart(proxy: &Proxy, destination: &impl Destination) {
    let mut seen = 0;
    let mut silent = 0;
    eventually("the connection going idle", || {
        let now = proxy.bytes(Direction::ToServer);
        silent = if now == seen { silent + 1 } else { 0 };
        seen = now;
        std::future::ready(silent == 20)
    })
    .await;
    interrupt(proxy, destination).await;
}

/// Closes the connections and refuses at least one reconnect.
pub async fn interrupt(proxy: &Proxy, destination: &impl Destination) {
    proxy.refuse();
    proxy.cut(Cut::Close);
    eventually("a refused reconnect", || async { proxy.refused() > 0 }).await;
    proxy.heal();
    accepting(destination).await;
}
