//! The Kafka part of the naive queue client. It uses consign's adapter without a relay or an inbox, and its
//! ack is a synchronous offset commit.

use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use consign::adapters::{AnyBroker, AnyDestination, AnyReceipt, AnySource};
use consign::clock::ProcessClock;
use consign_broker::admin::DepthCounter;
use consign_config::scratch::Scratch;
use consign_core::delivery::Delivery;
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::inbox::Failed;
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Destination, PublishMode, Readiness, Source};
use consign_core::route::{DestinationName, Route};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::{Instant, sleep, timeout};

use super::topic::POLL_INTERVAL;
use super::{Answer, ROUTE, TIMEOUT};
use crate::process::Paid;

pub struct Log {
    /// The topic and the group.
    name: String,
    broker: AnyBroker,
    clock: ProcessClock,
    producer: OnceCell<AnyDestination>,
    /// Joins the group on the first receive.
    consumer: Mutex<Option<AnySource>>,
    lag: Mutex<Box<dyn DepthCounter>>,
}

impl Log {
    pub async fn open(scratch: &Scratch) -> anyhow::Result<Self> {
        Ok(Self {
            name: scratch.name.clone(),
            broker: scratch.open().await?,
            clock: ProcessClock::start(),
            producer: OnceCell::new(),
            consumer: Mutex::default(),
            lag: Mutex::new(scratch.counter().await?),
        })
    }

    /// Publishes a record whose key is its order.
    pub async fn publish(&self, id: &str, body: &str) -> anyhow::Result<Answer> {
        let producer = self.producer.get_or_try_init(|| self.broker.destination("lab", self.clock)).await?;
        let mut readiness = Readiness::Unavailable(String::new());
        while readiness != Readiness::Accepting {
            readiness =
                timeout(TIMEOUT, producer.readiness_after(&readiness)).await.context("cannot reach Kafka")?;
        }
        let order = Paid::read(body.as_bytes())?.order_id;
        let event = Arc::new(Event {
            id: EventId::stored(id.to_owned()),
            aggregate: Aggregate { kind: None, id: Some(order.to_string()), version: None },
            event_type: ROUTE.into(),
            business_key: None,
            payload: Some(body.to_owned().into()),
            headers: Vec::new(),
            destination: None,
            route_key: None,
            created_at_micros: None,
        });
        let route = Route { destination: DestinationName::new("lab"), key: self.name.clone() };
        let publish = Publish {
            event,
            route,
            deadline: self.clock.now().plus(TIMEOUT),
            attempt: PublishAttempt::default(),
        };
        match producer.publish(PublishMode::Window, publish).await {
            Outcome::Confirmed(_) => Ok(Answer::Taken),
            Outcome::Unroutable { .. } => Ok(Answer::NoQueue),
            outcome => bail!("Kafka did not confirm message {id}: {outcome:?}"),
        }
    }

    pub async fn receive(&self) -> anyhow::Result<Option<Delivery<AnyReceipt>>> {
        let mut consumer = self.consumer.lock().await;
        let source = match &mut *consumer {
            Some(source) => source,
            None => consumer.insert(self.broker.source(&self.name, NonZeroU16::MAX, usize::MAX).await?),
        };
        Ok(timeout(Duration::from_millis(500), source.next()).await.ok().flatten())
    }

    /// Waits until the broker has the offset. All earlier records of the partition must be acknowledged.
    pub async fn ack(&self, delivery: Delivery<AnyReceipt>) -> anyhow::Result<()> {
        let before = self.left().await?;
        let deadline = Instant::now() + TIMEOUT;
        // Without an inbox there is no commit to permit an ack, so use the dead-letter path to send it.
        let seen = Failed::refused(delivery, "seen");
        seen.dead_lettered(&Proof::Appended { partition: 0, offset: 0 }).await?;
        while self.left().await? >= before {
            ensure!(Instant::now() < deadline, "Kafka did not store an offset within {TIMEOUT:?}");
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns the group's lag. Leaves the group if there is none, so that the group can be deleted at once.
    pub async fn left(&self) -> anyhow::Result<u64> {
        let lag = self.lag.lock().await.read_depth(&self.name).await?.map_or(0, |numbers| numbers.messages);
        if let Some(source) = self.consumer.lock().await.take_if(|_| lag == 0) {
            source.close().await;
        }
        Ok(lag)
    }
}
