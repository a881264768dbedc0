//! The adapters a config can choose between: closed sets, dispatched without boxing. Each kind comes with its feature.

use std::time::Duration;

#[cfg(feature = "embedded")]
use consign_broker::embedded::{EmbeddedDestination, EmbeddedReceipt, EmbeddedSource};
#[cfg(feature = "rabbitmq")]
use consign_broker::rabbitmq::{RabbitMqDestination, RabbitMqReceipt, RabbitMqSource};
#[cfg(feature = "rocketmq")]
use consign_broker::rocketmq::{RocketMqDestination, RocketMqReceipt, RocketMqSource};
use consign_core::delivery::{AckPermit, Delivery, Receipt, ReceiptLost};
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, Lane, Readiness, Source};

use crate::consumer::SharedSource;

/// How long an embedded message belongs to a consumer, unless it is said otherwise.
#[cfg(feature = "embedded")]
pub const EMBEDDED_LEASE: Duration = Duration::from_secs(10);

/// The same call on the adapter at hand, whichever it is; further arms follow it.
macro_rules! on_each {
    ($any:expr, $adapter:ident => $call:expr $(, $(#[$only:meta])? [$arm:pat] => $other:expr)*) => {
        match $any {
            #[cfg(feature = "rabbitmq")]
            Self::RabbitMq($adapter) => $call,
            #[cfg(feature = "rocketmq")]
            Self::RocketMq($adapter) => $call,
            #[cfg(feature = "embedded")]
            Self::Embedded($adapter) => $call,
            $($(#[$only])? $arm => $other,)*
        }
    };
}

/// A destination of any kind.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnyDestination {
    /// An exchange of a RabbitMQ broker.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<RabbitMqDestination>),
    /// Topics of a RocketMQ cluster.
    #[cfg(feature = "rocketmq")]
    RocketMq(Box<RocketMqDestination>),
    /// Queues in a SQLite file.
    #[cfg(feature = "embedded")]
    Embedded(EmbeddedDestination),
    /// A provider of effects, for the events of one outbox.
    #[cfg(all(feature = "http", any(feature = "mysql", feature = "sqlite")))]
    Http(crate::effects::Effects),
}

impl Destination for AnyDestination {
    async fn publish(&self, lane: Lane, publish: Publish) -> Outcome {
        on_each!(self, destination => destination.publish(lane, publish).await,
            #[cfg(all(feature = "http", any(feature = "mysql", feature = "sqlite")))]
            [Self::Http(effects)] => effects.publish(lane, publish).await)
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        on_each!(self, destination => destination.readiness_after(known).await,
            #[cfg(all(feature = "http", any(feature = "mysql", feature = "sqlite")))]
            [Self::Http(effects)] => effects.readiness_after(known).await)
    }
}

/// A source of any kind.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnySource {
    /// A queue of a RabbitMQ broker.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(Box<RabbitMqSource>),
    /// A topic of a RocketMQ cluster, read as a member of a group.
    #[cfg(feature = "rocketmq")]
    RocketMq(Box<RocketMqSource>),
    /// A queue in a SQLite file.
    #[cfg(feature = "embedded")]
    Embedded(Box<EmbeddedSource>),
    /// A consumer's part of a queue that others read, too.
    Shared(SharedSource<AnyReceipt>),
}

/// A receipt of any kind.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnyReceipt {
    /// A delivery tag on its channel.
    #[cfg(feature = "rabbitmq")]
    RabbitMq(RabbitMqReceipt),
    /// A handle on an invisible message.
    #[cfg(feature = "rocketmq")]
    RocketMq(RocketMqReceipt),
    /// A leased message row.
    #[cfg(feature = "embedded")]
    Embedded(EmbeddedReceipt),
}

/// A delivery of one kind as one of any kind.
fn any<R: Into<AnyReceipt>>(Delivery { message, receipt }: Delivery<R>) -> Delivery<AnyReceipt> {
    Delivery { message, receipt: receipt.into() }
}

impl Source for AnySource {
    type Receipt = AnyReceipt;

    async fn next(&mut self) -> Option<Delivery<AnyReceipt>> {
        on_each!(self, source => source.next().await.map(any), [Self::Shared(source)] => source.next().await)
    }

    fn holds_up_others(&self) -> bool {
        on_each!(self, source => source.holds_up_others(), [Self::Shared(source)] => source.holds_up_others())
    }

    async fn stop(&mut self) {
        on_each!(self, source => source.stop().await, [Self::Shared(source)] => source.stop().await);
    }

    async fn close(self) {
        on_each!(self, source => source.close().await, [Self::Shared(source)] => source.close().await);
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

#[cfg(feature = "embedded")]
impl From<EmbeddedReceipt> for AnyReceipt {
    fn from(receipt: EmbeddedReceipt) -> Self {
        Self::Embedded(receipt)
    }
}
