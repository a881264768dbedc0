//! Boxed forms of the broker traits, through which a service can use any broker. The library `consign` has enums
//! with a variant for each of its main brokers, and reaches all others, such as SQS or your own, through these types.
//!
//! A broker implements [`Connector`], and wraps its own [`Destination`] and [`Source`] in [`CustomDestination`]
//! and [`CustomSource`]. Each call then costs one allocation.

use std::fmt;
use std::num::NonZeroU16;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::lease::Publish;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::ports::{
    ClaimedEvents, Destination, PublishMode, Readiness, ReportOutcome, Source, SourceFailure,
};
use tokio::time::{Instant, timeout_at};

type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A client that is being opened. An error means that the settings are unusable, and stops the service.
pub type Opening<'a, T> = Boxed<'a, Result<T, Box<dyn std::error::Error + Send + Sync>>>;

/// Opens the clients of one broker. An unavailable server is not an error: clients connect in the background.
pub trait Connector: Send + Sync + 'static {
    /// Starts a destination. `sender` is the source of each message, and `origin` is the zero point of the
    /// clock that [`Publish::deadline`] refers to.
    fn open_destination<'a>(&'a self, sender: &'a str, origin: Instant) -> Opening<'a, CustomDestination>;

    /// Starts reading a queue, with limits on the unacknowledged deliveries and their bytes. This is called
    /// again after each pause. By default, the broker has no queues.
    fn open_source<'a>(
        &'a self,
        queue: &'a str,
        _prefetch: NonZeroU16,
        _held_bytes: usize,
    ) -> Opening<'a, CustomSource> {
        Box::pin(async move {
            Err(format!(
                "cannot read queue {queue:?}, because the destination only publishes: remove the consumer, or \
                 use a broker that has queues"
            )
            .into())
        })
    }
}

/// Any [`Connector`]. Clones share it.
#[derive(Clone)]
pub struct CustomBroker(Arc<dyn Connector>);

impl CustomBroker {
    /// Wraps a connector.
    pub fn new(connector: impl Connector) -> Self {
        Self(Arc::new(connector))
    }

    /// Returns a broker that only publishes, to `destination`. That destination does not know the relay's
    /// clock, so a publish is dropped at its deadline, and its outcome is then [`Outcome::Unknown`].
    pub fn from_destination(destination: impl Destination + 'static) -> Self {
        Self::new(PublishOnly(Arc::new(destination)))
    }

    /// Returns the wrapped connector.
    pub fn connector(&self) -> &dyn Connector {
        &*self.0
    }
}

struct PublishOnly<D>(Arc<D>);

impl<D: Destination + 'static> Connector for PublishOnly<D> {
    fn open_destination<'a>(&'a self, _: &'a str, origin: Instant) -> Opening<'a, CustomDestination> {
        let destination = WithDeadline { destination: Arc::clone(&self.0), origin };
        Box::pin(async { Ok(CustomDestination::new(destination)) })
    }
}

struct WithDeadline<D> {
    destination: Arc<D>,
    origin: Instant,
}

impl<D: Destination> Destination for WithDeadline<D> {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        let deadline = self.origin + publish.deadline.since_origin();
        let outcome = timeout_at(deadline, self.destination.publish(mode, publish)).await;
        outcome.unwrap_or(Outcome::Unknown(UnknownReason::ConfirmTimedOut))
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        self.destination.readiness_after(known).await
    }

    fn circuit_changed(&self, open: bool) {
        self.destination.circuit_changed(open);
    }

    fn deduplicates(&self) -> bool {
        self.destination.deduplicates()
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        self.destination.prefetch(events);
    }
}

/// Any [`Destination`].
pub struct CustomDestination {
    destination: Box<dyn DynDestination>,
    binding_failure: Box<dyn Fn() -> Option<String> + Send + Sync>,
}

impl CustomDestination {
    /// Wraps a destination, which must return from each publish by its deadline.
    pub fn new(destination: impl Destination + 'static) -> Self {
        Self { destination: Box::new(Adapter(destination)), binding_failure: Box::new(|| None) }
    }

    /// Sets the function that returns why a configured queue may be missing messages that the destination confirms.
    #[cfg(feature = "aws")]
    pub(crate) fn with_binding_failure(
        self,
        read: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self { binding_failure: Box::new(read), ..self }
    }

    /// Returns why a configured queue may be missing messages that the destination confirms.
    pub fn binding_failure(&self) -> Option<String> {
        (self.binding_failure)()
    }
}

/// Any [`Source`].
pub struct CustomSource(Box<dyn DynSource>);

impl CustomSource {
    /// Wraps a source.
    pub fn new(source: impl Source<Receipt: Sync> + Sync + 'static) -> Self {
        Self(Box::new(Adapter(source)))
    }
}

/// The receipt of a delivery from a [`CustomSource`].
pub struct CustomReceipt(Box<dyn DynReceipt>);

/// Implements the `Dyn` traits. The traits of `consign-core` return `impl Future`, so they cannot be boxed.
struct Adapter<T>(T);

trait DynDestination: Send + Sync {
    fn publish(&self, mode: PublishMode, publish: Publish) -> Boxed<'_, Outcome>;
    fn publish_batch<'a>(
        &'a self,
        mode: PublishMode,
        batch: Vec<Publish>,
        report: &'a mut ReportOutcome<'_>,
    ) -> Boxed<'a, ()>;
    fn readiness_after<'a>(&'a self, known: &'a Readiness) -> Boxed<'a, Readiness>;
    fn circuit_changed(&self, open: bool);
    fn deduplicates(&self) -> bool;
    fn prefetch(&self, events: &mut ClaimedEvents<'_>);
}

impl<D: Destination> DynDestination for Adapter<D> {
    fn publish(&self, mode: PublishMode, publish: Publish) -> Boxed<'_, Outcome> {
        Box::pin(self.0.publish(mode, publish))
    }

    fn publish_batch<'a>(
        &'a self,
        mode: PublishMode,
        batch: Vec<Publish>,
        report: &'a mut ReportOutcome<'_>,
    ) -> Boxed<'a, ()> {
        Box::pin(self.0.publish_batch(mode, batch, report))
    }

    fn readiness_after<'a>(&'a self, known: &'a Readiness) -> Boxed<'a, Readiness> {
        Box::pin(self.0.readiness_after(known))
    }

    fn circuit_changed(&self, open: bool) {
        self.0.circuit_changed(open);
    }

    fn deduplicates(&self) -> bool {
        self.0.deduplicates()
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        self.0.prefetch(events);
    }
}

impl Destination for CustomDestination {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        self.destination.publish(mode, publish).await
    }

    async fn publish_batch(&self, mode: PublishMode, batch: Vec<Publish>, report: &mut ReportOutcome<'_>) {
        self.destination.publish_batch(mode, batch, report).await;
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        self.destination.readiness_after(known).await
    }

    fn circuit_changed(&self, open: bool) {
        self.destination.circuit_changed(open);
    }

    fn deduplicates(&self) -> bool {
        self.destination.deduplicates()
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        self.destination.prefetch(events);
    }
}

trait DynSource: Send + Sync {
    fn next(&mut self) -> Boxed<'_, Option<Delivery<CustomReceipt>>>;
    fn holds_up_others(&self) -> bool;
    fn lost_ranges(&self) -> Option<Arc<AtomicU64>>;
    fn failure(&self) -> Option<SourceFailure>;
    fn stop(&mut self) -> Boxed<'_, ()>;
    fn close(self: Box<Self>) -> Boxed<'static, ()>;
}

impl<S: Source<Receipt: Sync> + Sync + 'static> DynSource for Adapter<S> {
    fn next(&mut self) -> Boxed<'_, Option<Delivery<CustomReceipt>>> {
        Box::pin(async {
            let Delivery { message, receipt } = self.0.next().await?;
            Some(Delivery { message, receipt: CustomReceipt(Box::new(Adapter(receipt))) })
        })
    }

    fn holds_up_others(&self) -> bool {
        self.0.holds_up_others()
    }

    fn lost_ranges(&self) -> Option<Arc<AtomicU64>> {
        self.0.lost_ranges()
    }

    fn failure(&self) -> Option<SourceFailure> {
        self.0.failure()
    }

    fn stop(&mut self) -> Boxed<'_, ()> {
        Box::pin(self.0.stop())
    }

    fn close(self: Box<Self>) -> Boxed<'static, ()> {
        Box::pin(self.0.close())
    }
}

impl Source for CustomSource {
    type Receipt = CustomReceipt;

    async fn next(&mut self) -> Option<Delivery<CustomReceipt>> {
        self.0.next().await
    }

    fn holds_up_others(&self) -> bool {
        self.0.holds_up_others()
    }

    fn lost_ranges(&self) -> Option<Arc<AtomicU64>> {
        self.0.lost_ranges()
    }

    fn failure(&self) -> Option<SourceFailure> {
        self.0.failure()
    }

    async fn stop(&mut self) {
        self.0.stop().await;
    }

    async fn close(self) {
        self.0.close().await;
    }
}

trait DynReceipt: Send + Sync {
    fn ack(self: Box<Self>, permit: AckPermit) -> Boxed<'static, Result<(), ReceiptLost>>;
    fn retry(self: Box<Self>, delay: Duration) -> Boxed<'static, Result<(), ReceiptLost>>;
    fn put_aside(self: Box<Self>, permit: AckPermit) -> Boxed<'static, Result<(), ReceiptLost>>;
    fn stays_with_broker(&self) -> bool;
    fn retries_locally(&self) -> bool;
    fn is_stale(&self) -> bool;
    fn refusals(&self) -> Option<u32>;
}

impl<R: Receipt + Sync + 'static> DynReceipt for Adapter<R> {
    fn ack(self: Box<Self>, permit: AckPermit) -> Boxed<'static, Result<(), ReceiptLost>> {
        Box::pin(self.0.ack(permit))
    }

    fn retry(self: Box<Self>, delay: Duration) -> Boxed<'static, Result<(), ReceiptLost>> {
        Box::pin(self.0.retry(delay))
    }

    fn put_aside(self: Box<Self>, permit: AckPermit) -> Boxed<'static, Result<(), ReceiptLost>> {
        Box::pin(self.0.put_aside(permit))
    }

    fn stays_with_broker(&self) -> bool {
        self.0.stays_with_broker()
    }

    fn retries_locally(&self) -> bool {
        self.0.retries_locally()
    }

    fn is_stale(&self) -> bool {
        self.0.is_stale()
    }

    fn refusals(&self) -> Option<u32> {
        self.0.refusals()
    }
}

impl Receipt for CustomReceipt {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.0.ack(permit).await
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        self.0.retry(delay).await
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        self.0.put_aside(permit).await
    }

    fn stays_with_broker(&self) -> bool {
        self.0.stays_with_broker()
    }

    fn retries_locally(&self) -> bool {
        self.0.retries_locally()
    }

    fn is_stale(&self) -> bool {
        self.0.is_stale()
    }

    fn refusals(&self) -> Option<u32> {
        self.0.refusals()
    }
}

/// Prints only the type's name, because the wrapped value may hold secrets.
macro_rules! debug_by_name {
    ($($name:ident),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    )*};
}

debug_by_name!(CustomBroker, CustomDestination, CustomSource, CustomReceipt);
