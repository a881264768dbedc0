//! Failed deliveries that go back to the broker, because it orders their group or counts their attempts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use consign::consumer::ConsumerSettings;
use consign_broker::embedded::{EmbeddedReceipt, EmbeddedSource};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::ports::Source;
use consign_testkit::waiting::eventually;

use crate::world::{AWARDS, DEAD, PARKED, PATIENCE, Paid, Started, World, paid};

#[derive(Default)]
struct Counts {
    /// The value of `Receipt::retries_locally`.
    is_local: bool,
    returned: AtomicU64,
    put_aside: AtomicU64,
    taken: AtomicU64,
    stopped: AtomicBool,
    returned_after_the_stop: AtomicU64,
}

struct RetryingSource {
    inner: EmbeddedSource,
    counts: Arc<Counts>,
}

struct StayingReceipt {
    inner: EmbeddedReceipt,
    counts: Arc<Counts>,
}

impl Source for RetryingSource {
    type Receipt = StayingReceipt;

    async fn next(&mut self) -> Option<Delivery<StayingReceipt>> {
        let Delivery { message, receipt } = self.inner.next().await?;
        self.counts.taken.fetch_add(1, Ordering::Relaxed);
        let receipt = StayingReceipt { inner: receipt, counts: Arc::clone(&self.counts) };
        Some(Delivery { message, receipt })
    }

    async fn stop(&mut self) {
        self.inner.stop().await;
        // Leave time to expose a worker that does not wait for the source to stop.
        tokio::time::sleep(Duration::from_millis(100)).await;
        self.counts.stopped.store(true, Ordering::Relaxed);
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
        self.counts.returned.fetch_add(1, Ordering::Relaxed);
        let stopped = self.counts.stopped.load(Ordering::Relaxed);
        self.counts.returned_after_the_stop.fetch_add(u64::from(stopped), Ordering::Relaxed);
        self.inner.retry(delay).await
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.counts.put_aside.fetch_add(1, Ordering::Relaxed);
        self.inner.ack(permit).await
    }

    fn stays_with_broker(&self) -> bool {
        true
    }

    fn retries_locally(&self) -> bool {
        self.counts.is_local
    }
}

async fn start(world: &World, adjust: impl FnOnce(&mut ConsumerSettings)) -> (Started, Arc<Counts>) {
    start_with(world, Counts { is_local: true, ..Counts::default() }, adjust).await
}

async fn start_with(
    world: &World,
    counts: Counts,
    adjust: impl FnOnce(&mut ConsumerSettings),
) -> (Started, Arc<Counts>) {
    let counts = Arc::new(counts);
    let source = RetryingSource { inner: world.source(), counts: Arc::clone(&counts) };
    (world.start_on(source, world.consumer(false).await, adjust).await, counts)
}

/// Parking the delivery would let later messages overtake it.
#[tokio::test]
async fn a_failed_delivery_is_returned_to_a_retrying_broker_and_not_parked() {
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;

    let (consumer, counts) = start(&world, |settings| {
        settings.attempts_max = 1000;
        settings.retry_delay = Duration::from_millis(10);
    })
    .await;
    world.publish(&paid(2, 5)).await;
    world.until(AWARDS, 1).await;
    eventually(PATIENCE, async || counts.returned.load(Ordering::Relaxed) > 0).await;
    world.open_account(8).await;
    world.until(AWARDS, 2).await;
    let end = consumer.drain().await;

    assert!(end.totals.retried > 0, "{end:?}");
    assert_eq!((end.totals.parked, world.number(PARKED).await), (0, 0));
    assert_eq!(counts.put_aside.load(Ordering::Relaxed), 0);
}

/// The dead letter is committed to the database before the broker dead-letters the message.
#[tokio::test]
async fn an_exhausted_delivery_stays_with_its_broker_until_another_one_succeeds() {
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;

    let (consumer, counts) = start(&world, |settings| {
        settings.retry_delay = Duration::from_millis(10);
    })
    .await;
    // The third attempt was the last, and has stored a copy.
    eventually(PATIENCE, async || counts.returned.load(Ordering::Relaxed) >= 3).await;
    assert_eq!((world.number(DEAD).await, world.number(PARKED).await, world.queued().await), (0, 1, 1));
    world.publish(&paid(2, 5)).await;
    world.until(DEAD, 1).await;
    world.until_queued(0).await;
    let end = consumer.drain().await;

    assert_eq!((end.totals.dead, world.number(PARKED).await), (1, 0), "{end:?}");
    assert_eq!(counts.put_aside.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn the_copy_of_a_blocking_delivery_is_applied_after_the_broker_has_dropped_it() {
    let world = World::new().await;
    world.publish(&Paid { user: 8, ..paid(1, 5) }).await;
    let (consumer, _) = start(&world, |settings| settings.attempts_max = 1).await;
    world.until(PARKED, 1).await;
    consumer.drain().await;

    world.lose_queued_messages().await;
    world.open_account(8).await;
    world.run("UPDATE consign_parked_delivery SET due_at = parked_at").await;
    let (consumer, counts) = start(&world, |_| {}).await;

    world.until(AWARDS, 1).await;
    consumer.drain().await;
    assert_eq!(counts.taken.load(Ordering::Relaxed), 0);
}

/// A running source could redeliver the message immediately, and RabbitMQ could put it behind the backlog.
#[tokio::test]
async fn during_a_store_outage_deliveries_are_returned_only_after_the_source_stops() {
    let world = World::new().await;
    // Without this table, every store operation fails.
    world.run("DROP TABLE consumed_operation").await;
    world.publish(&paid(1, 5)).await;

    let (consumer, counts) = start_with(&world, Counts::default(), |settings| {
        // With a batch size of 1, processing starts as soon as the delivery arrives.
        settings.batch = 1;
        settings.retry_delay = Duration::from_mins(1);
    })
    .await;
    eventually(PATIENCE, async || counts.taken.load(Ordering::Relaxed) > 0).await;
    let end = consumer.drain().await;

    assert_eq!(end.totals.retried, 1, "{end:?}");
    assert_eq!(counts.returned_after_the_stop.load(Ordering::Relaxed), 1);
}
