//! Failed deliveries that go back to the broker, because it orders their group or counts their attempts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use consign_broker::embedded::{EmbeddedReceipt, EmbeddedSource};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::ports::Source;

use crate::world::{AWARDS, DEAD, PARKED, Paid, World, paid, within};

#[derive(Default)]
struct Refused {
    handed_back: AtomicU64,
    put_aside: AtomicU64,
    taken: AtomicU64,
    stopped: AtomicBool,
    handed_back_after_the_stop: AtomicU64,
}

struct RetryingSource {
    inner: EmbeddedSource,
    refused: Arc<Refused>,
}

struct StayingReceipt {
    inner: EmbeddedReceipt,
    refused: Arc<Refused>,
}

impl Source for RetryingSource {
    type Receipt = StayingReceipt;

    async fn next(&mut self) -> Option<Delivery<StayingReceipt>> {
        let Delivery { message, receipt } = self.inner.next().await?;
        self.refused.taken.fetch_add(1, Ordering::Relaxed);
        let receipt = StayingReceipt { inner: receipt, refused: Arc::clone(&self.refused) };
        Some(Delivery { message, receipt })
    }

    async fn stop(&mut self) {
        self.inner.stop().await;
        // Leave time to expose a worker that does not wait for the source to stop.
        tokio::time::sleep(Duration::from_millis(100)).await;
        self.refused.stopped.store(true, Ordering::Relaxed);
    }

    async fn close(self) {
        self.inner.close().await;
    }
}

impl Receipt for StayingReceipt {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.inner.ack(permit).await
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.refused.handed_back.fetch_add(1, Ordering::Relaxed);
        let stopped = self.refused.stopped.load(Ordering::Relaxed);
        self.refused.handed_back_after_the_stop.fetch_add(u64::from(stopped), Ordering::Relaxed);
        self.inner.retry(delay).await
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.refused.put_aside.fetch_add(1, Ordering::Relaxed);
        self.inner.ack(permit).await
    }

    fn stays_with_broker(&self) -> bool {
        true
    }
}

fn retrying_source(world: &World) -> (RetryingSource, Arc<Refused>) {
    let refused = Arc::<Refused>::default();
    (RetryingSource { inner: world.source(), refused: Arc::clone(&refused) }, refused)
}

/// Parking the delivery would let later messages overtake it.
#[tokio::test]
async fn a_failed_delivery_is_returned_to_a_retrying_broker_and_not_parked() {
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;
    let (source, refused) = retrying_source(&world);

    let consumer = world
        .start_on(source, world.consumer(false).await, |settings| {
            settings.attempts_max = 1000;
            settings.retry_delay = Duration::from_millis(10);
        })
        .await;
    world.publish(&paid(2, 5)).await;
    world.until(AWARDS, 1).await;
    within(async {
        while refused.handed_back.load(Ordering::Relaxed) == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    world.open_account(8).await;
    world.until(AWARDS, 2).await;
    let end = consumer.drain().await;

    assert!(end.totals.retried > 0, "{end:?}");
    assert_eq!((end.totals.parked, world.number(PARKED).await), (0, 0));
    assert_eq!(refused.put_aside.load(Ordering::Relaxed), 0);
}

/// The dead letter is committed to the database before the broker dead-letters the message.
#[tokio::test]
async fn a_delivery_at_the_brokers_attempt_limit_is_recorded_and_dead_lettered() {
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;
    let (source, refused) = retrying_source(&world);

    let consumer = world
        .start_on(source, world.consumer(false).await, |settings| {
            settings.retry_delay = Duration::from_millis(10);
        })
        .await;
    world.until(DEAD, 1).await;
    world.until_queued(0).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.retried, end.totals.dead, end.totals.parked), (2, 1, 0), "{end:?}");
    assert_eq!(refused.put_aside.load(Ordering::Relaxed), 1);
}

/// A running source could redeliver the message immediately, and RabbitMQ could put it behind the backlog.
#[tokio::test]
async fn during_a_store_outage_deliveries_are_returned_only_after_the_source_stops() {
    let world = World::new().await;
    world.drop_markers().await;
    world.publish(&paid(1, 5)).await;
    let (source, refused) = retrying_source(&world);

    let consumer = world
        .start_on(source, world.consumer(false).await, |settings| {
            // With a batch size of 1, processing starts as soon as the delivery arrives.
            settings.batch = 1;
            settings.retry_delay = Duration::from_mins(1);
        })
        .await;
    within(async {
        while refused.taken.load(Ordering::Relaxed) == 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    let end = consumer.drain().await;

    assert_eq!(end.totals.retried, 1, "{end:?}");
    assert_eq!(refused.handed_back_after_the_stop.load(Ordering::Relaxed), 1);
}
