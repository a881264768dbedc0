//! Finds and caches the *address* to which the AWS destination publishes: the URL of an SQS queue, or the ARN of an
//! SNS topic.
//!
//! SNS confirms a message even if no queue receives it, so the lookup of a topic also lists its subscriptions. A
//! topic without any fails the lookup. If only some configured queues are missing, publishing continues, and
//! [`Addresses::subscription_failure`] reports them.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_sdk_sns::types::Subscription;
use tokio::time::Instant;

use crate::aws::connection::AwsClient;
use crate::aws::failure::{AwsFailure, AwsFailureKind};
use crate::aws::{AwsBroker, Service};

/// How long a topic is trusted to have a subscription. SNS confirms and drops a message that has none.
const SUBSCRIPTIONS_VALID_FOR: Duration = Duration::from_secs(30);
/// The interval between checks of a topic to which a configured queue is not subscribed.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Route keys can come from rows, so the cache is emptied at this size.
const NAMES_MAX: usize = 10_000;

type AddressResult = Result<Arc<str>, AwsFailure>;
/// The last lookup of a name, and when it ended. The lock lets concurrent publishes share one request.
type AddressSlot = Arc<tokio::sync::Mutex<Option<(AddressResult, Instant)>>>;

#[derive(Debug)]
pub struct Addresses {
    client: AwsClient,
    broker: AwsBroker,
    slots: Mutex<HashMap<String, AddressSlot>>,
    /// By topic, the configured queues that its last lookup did not find, as a sentence.
    unsubscribed: Mutex<BTreeMap<String, String>>,
}

impl Addresses {
    pub fn new(client: AwsClient, broker: AwsBroker) -> Self {
        Self { client, broker, slots: Mutex::default(), unsubscribed: Mutex::default() }
    }

    /// Returns why a configured queue is missing messages that SNS confirms.
    pub fn subscription_failure(&self) -> Option<String> {
        self.unsubscribed().values().next().cloned()
    }

    /// Periodically looks up the topics that lack a configured queue, so that [`Self::subscription_failure`]
    /// notices a repair even if nothing is published. Never returns.
    pub async fn recheck_unsubscribed(&self) {
        loop {
            tokio::time::sleep(RECHECK_INTERVAL).await;
            let topics: Vec<String> = self.unsubscribed().keys().cloned().collect();
            for topic in topics {
                // After an error, the report stays.
                let _ = self.refresh(&topic).await;
            }
        }
    }

    /// Returns the queue's URL or the topic's ARN, from the cache if possible. A failed lookup is reused only by
    /// the calls that started before it ended.
    pub async fn find(&self, name: &str) -> AddressResult {
        let started = Instant::now();
        let slot = self.slot(name);
        let mut last = slot.lock().await;
        if let Some((found, ended)) = &*last {
            let is_valid =
                self.client.options.service == Service::Sqs || ended.elapsed() < SUBSCRIPTIONS_VALID_FOR;
            if *ended > started || (found.is_ok() && is_valid) {
                return found.clone();
            }
        }
        let found = self.look_up(name).await;
        *last = Some((found.clone(), Instant::now()));
        found
    }

    /// Looks up the address even if it is cached, without blocking [`Self::find`]. Only a success updates the
    /// cache.
    pub async fn refresh(&self, name: &str) -> AddressResult {
        let found = self.look_up(name).await;
        if let Ok(address) = &found
            && let Ok(mut last) = self.slot(name).try_lock()
        {
            *last = Some((Ok(Arc::clone(address)), Instant::now()));
        }
        found
    }

    fn slot(&self, name: &str) -> AddressSlot {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= NAMES_MAX {
            slots.clear();
        }
        Arc::clone(slots.entry(name.to_owned()).or_default())
    }

    fn unsubscribed(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.unsubscribed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn look_up(&self, name: &str) -> AddressResult {
        match self.client.options.service {
            Service::Sqs => Ok(self.client.queue_url(name).await?.into()),
            Service::Sns => self.look_up_topic(name).await,
        }
    }

    /// A missing queue does not stop publishing, because all other subscribers would then wait for it.
    async fn look_up_topic(&self, topic: &str) -> AddressResult {
        let is_complete = |found: &[Subscription]| {
            !found.is_empty() && self.broker.unsubscribed_queues(topic, found).is_empty()
        };
        let subscriptions = self.client.subscriptions(topic, is_complete).await?;
        self.record_unsubscribed(topic, &subscriptions);
        if subscriptions.is_empty() {
            return Err(AwsFailure::new(
                AwsFailureKind::Unsubscribed,
                "the topic has no confirmed subscription, so SNS would drop the message: subscribe a queue",
            ));
        }
        Ok(self.client.options.arn(Service::Sns, topic).into())
    }

    /// Records which configured queues a topic lacks, and logs each change.
    fn record_unsubscribed(&self, topic: &str, subscriptions: &[Subscription]) {
        let queues = self.broker.unsubscribed_queues(topic, subscriptions);
        let names: Vec<_> = queues.iter().map(|queue| format!("queue {:?}", queue.name)).collect();
        if names.is_empty() {
            if self.unsubscribed().remove(topic).is_some() {
                tracing::info!(topic, "all configured queues are subscribed again");
            }
            return;
        }
        let reason = format!("topic {topic:?} has no subscription for {}", names.join(" and "));
        if self.unsubscribed().insert(topic.to_owned(), reason.clone()).as_ref() != Some(&reason) {
            tracing::error!(
                reason,
                "a configured queue is not subscribed, so it may miss events that other queues receive; run `consign \
                 topology apply`, or remove the topic from the queue in the config"
            );
        }
    }
}
