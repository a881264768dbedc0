//! Enums over the supported brokers, for choosing one at run time. Each variant requires its cargo feature,
//! except `Custom`, which holds any other broker.
//!
//! Each enum implements a port of the engines ([`Destination`], [`Source`] or [`Receipt`]) by forwarding every call
//! to the adapter that it holds. [`AnyBroker`] opens them.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use consign_broker::custom::{CustomDestination, CustomReceipt, CustomSource};
#[cfg(feature = "embedded")]
use consign_broker::embedded::{EmbeddedDestination, EmbeddedReceipt, EmbeddedSource};
#[cfg(feature = "kafka")]
use consign_broker::kafka::{KafkaDestination, KafkaReceipt, KafkaSource};
#[cfg(feature = "rabbitmq")]
use consign_broker::rabbitmq::{RabbitMqDestination, RabbitMqReceipt, RabbitMqSource};
#[cfg(feature = "rocketmq")]
use consign_broker::rocketmq::{RocketMqDestination, RocketMqReceipt, RocketMqSource};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::event::EventId;
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{
    ClaimedEvents, Destination, PublishMode, Readiness, ReportOutcome, Source, SourceFailure,
};
use futures_util::future::BoxFuture;

mod broker;
mod queues;
#[cfg(feature = "rabbitmq")]
mod sole_reader;

pub use broker::{AnyBroker, OpenError};
pub use queues::{Consuming, Reader, Start, consume};

/// Default time for which a consumer leases a message from the embedded queue.
#[cfg(feature = "embedded")]
pub const EMBEDDED_LEASE: Duration = Duration::from_secs(10);

/// Runs `$call` on whichever broker adapter the enum holds. Extra match arms may follow.
macro_rules! on_each {
    ($any:expr, $adapter:ident => $call:expr $(, $(#[$only:meta])? [$arm:pat] => $other:expr)*) => {
        match $any {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq($adapter) => $call,
            #[cfg(feature = "rocketmq")]
            Self::RocketMq($adapter) => $call,
            #[cfg(feature = "kafka")]
            Self::Kafka($adapter) => $call,
            #[cfg(feature = "embedded")]
            Self::Embedded($adapter) => $call,
            Self::Custom($adapter) => $call,
            $($(#[$only])? $arm => $other,)*
        }
    };
}

/// Any destination that a relay can publish to.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnyDestination {
    /// A RabbitMQ exchange.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<RabbitMqDestination>),
    /// RocketMQ topics.
    #[cfg(feature = "rocketmq")]
    RocketMq(Box<RocketMqDestination>),
    /// Kafka topics.
    #[cfg(feature = "kafka")]
    Kafka(Box<KafkaDestination>),
    /// Queues in a SQLite file.
    #[cfg(feature = "embedded")]
    Embedded(EmbeddedDestination),
    /// An HTTP endpoint that receives the events of one outbox.
    #[cfg(feature = "http")]
    Http(crate::effects::Effects),
    /// Any other destination.
    Custom(CustomDestination),
}

impl AnyDestination {
    pub(crate) const fn is_http(&self) -> bool {
        match self {
            #[cfg(feature = "http")]
            Self::Http(_) => true,
            _ => false,
        }
    }

    /// Returns why a configured queue may be missing events that the destination confirms.
    pub(crate) fn binding_failure(&self) -> Option<String> {
        match self {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq(destination) => destination.binding_failure(),
            Self::Custom(destination) => destination.binding_failure(),
            #[cfg(feature = "rocketmq")]
            Self::RocketMq(_) => None,
            #[cfg(feature = "kafka")]
            Self::Kafka(_) => None,
            #[cfg(feature = "embedded")]
            Self::Embedded(_) => None,
            #[cfg(feature = "http")]
            Self::Http(_) => None,
        }
    }
}

impl Destination for AnyDestination {
    async fn publish(&self, mode: PublishMode, publish: Publish) -> Outcome {
        // Boxed, so that each publish allocates the size of its own adapter's future and not that of the largest.
        on_each!(self, destination => Box::pin(destination.publish(mode, publish)).await,
            #[cfg(feature = "http")]
            [Self::Http(effects)] => Box::pin(effects.publish(mode, publish)).await)
    }

    async fn publish_batch(&self, mode: PublishMode, batch: Vec<Publish>, report: &mut ReportOutcome<'_>) {
        on_each!(self, destination => Box::pin(destination.publish_batch(mode, batch, report)).await,
            #[cfg(feature = "http")]
            [Self::Http(effects)] => Box::pin(effects.publish_batch(mode, batch, report)).await);
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        on_each!(self, destination => destination.readiness_after(known).await,
            #[cfg(feature = "http")]
            [Self::Http(effects)] => effects.readiness_after(known).await)
    }

    fn circuit_changed(&self, open: bool) {
        on_each!(self, destination => destination.circuit_changed(open),
            #[cfg(feature = "http")]
            [Self::Http(effects)] => effects.circuit_changed(open));
    }

    fn deduplicates(&self) -> bool {
        on_each!(self, destination => destination.deduplicates(),
            #[cfg(feature = "http")]
            [Self::Http(effects)] => effects.deduplicates())
    }

    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        on_each!(self, destination => destination.prefetch(events),
            #[cfg(feature = "http")]
            [Self::Http(effects)] => effects.prefetch(events));
    }

    fn late_outcome(&self, event: &EventId) -> Option<BoxFuture<'static, Outcome>> {
        on_each!(self, destination => destination.late_outcome(event),
            #[cfg(feature = "http")]
            [Self::Http(effects)] => effects.late_outcome(event))
    }
}

/// Any source that a consumer can read from.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnySource {
    /// A RabbitMQ queue.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<RabbitMqSource>),
    /// A RocketMQ topic, read as a member of a consumer group.
    #[cfg(feature = "rocketmq")]
    RocketMq(Box<RocketMqSource>),
    /// A Kafka topic, read as a member of a consumer group.
    #[cfg(feature = "kafka")]
    Kafka(KafkaSource),
    /// A queue in a SQLite file.
    #[cfg(feature = "embedded")]
    Embedded(Box<EmbeddedSource>),
    /// Any other source.
    Custom(CustomSource),
}

/// The handle for acknowledging a delivery from an [`AnySource`].
#[derive(Debug)]
#[non_exhaustive]
pub enum AnyReceipt {
    /// A RabbitMQ delivery tag and its channel.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(RabbitMqReceipt),
    /// A RocketMQ receipt handle.
    #[cfg(feature = "rocketmq")]
    RocketMq(RocketMqReceipt),
    /// The partition and offset of a Kafka record.
    #[cfg(feature = "kafka")]
    Kafka(KafkaReceipt),
    /// A leased row of the embedded queue.
    #[cfg(feature = "embedded")]
    Embedded(EmbeddedReceipt),
    /// The receipt of any other source.
    Custom(CustomReceipt),
}

fn with_any_receipt<R: Into<AnyReceipt>>(Delivery { message, receipt }: Delivery<R>) -> Delivery<AnyReceipt> {
    Delivery { message, receipt: receipt.into() }
}

impl Source for AnySource {
    type Receipt = AnyReceipt;

    async fn next(&mut self) -> Option<Delivery<AnyReceipt>> {
        on_each!(self, source => source.next().await.map(with_any_receipt))
    }

    fn holds_up_others(&self) -> bool {
        on_each!(self, source => source.holds_up_others())
    }

    fn failure(&self) -> Option<SourceFailure> {
        on_each!(self, source => source.failure())
    }

    fn lost_ranges(&self) -> Option<Arc<AtomicU64>> {
        on_each!(self, source => source.lost_ranges())
    }

    async fn stop(&mut self) {
        on_each!(self, source => source.stop().await);
    }

    async fn close(self) {
        on_each!(self, source => source.close().await);
    }
}

impl Receipt for AnyReceipt {
    async fn ack(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        on_each!(self, receipt => receipt.ack(permit).await)
    }

    async fn retry(self, delay: Duration) -> Result<(), ReceiptLost> {
        on_each!(self, receipt => receipt.retry(delay).await)
    }

    async fn put_aside(self, permit: AckPermit) -> Result<(), ReceiptLost> {
        on_each!(self, receipt => receipt.put_aside(permit).await)
    }

    fn stays_with_broker(&self) -> bool {
        on_each!(self, receipt => receipt.stays_with_broker())
    }

    fn retries_locally(&self) -> bool {
        on_each!(self, receipt => receipt.retries_locally())
    }

    fn is_stale(&self) -> bool {
        on_each!(self, receipt => receipt.is_stale())
    }
}

impl From<CustomReceipt> for AnyReceipt {
    fn from(receipt: CustomReceipt) -> Self {
        Self::Custom(receipt)
    }
}

#[cfg(feature = "rabbitmq")]
impl From<RabbitMqReceipt> for AnyReceipt {
    fn from(receipt: RabbitMqReceipt) -> Self {
        Self::RabbitMq(receipt)
    }
}

#[cfg(feature = "rocketmq")]
impl From<RocketMqReceipt> for AnyReceipt {
    fn from(receipt: RocketMqReceipt) -> Self {
        Self::RocketMq(receipt)
    }
}

#[cfg(feature = "kafka")]
impl From<KafkaReceipt> for AnyReceipt {
    fn from(receipt: KafkaReceipt) -> Self {
        Self::Kafka(receipt)
    }
}

#[cfg(feature = "embedded")]
impl From<EmbeddedReceipt> for AnyReceipt {
    fn from(receipt: EmbeddedReceipt) -> Self {
        Self::Embedded(receipt)
    }
}
