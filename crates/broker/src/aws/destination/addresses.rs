//! Looks up the URL of a queue, or checks that a topic has a subscription, and remembers the result.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::aws::Service;
use crate::aws::connection::Client;
use crate::aws::failure::{Failure, Kind};

/// How long a topic is trusted to have a subscription. SNS confirms and drops a message that has none.
const SUBSCRIPTIONS_VALID_FOR: Duration = Duration::from_secs(30);
/// Route keys can come from rows, so the cache is emptied at this size.
const NAMES_MAX: usize = 10_000;

type Found = Result<Arc<str>, Failure>;
/// The last lookup of a name, and when it ended. The lock lets concurrent publishes share one request.
type Slot = Arc<tokio::sync::Mutex<Option<(Found, Instant)>>>;

#[derive(Debug)]
pub struct Addresses {
    client: Client,
    slots: Mutex<HashMap<String, Slot>>,
}

impl Addresses {
    pub fn new(client: Client) -> Self {
        Self { client, slots: Mutex::default() }
    }

    /// Returns the queue's URL or the topic's ARN. A failure is shared only with the calls that waited for it.
    pub async fn find(&self, name: &str) -> Found {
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

    /// Asks the service in any case, and does not hold up [`Self::find`] meanwhile.
    pub async fn refresh(&self, name: &str) -> Found {
        let found = self.look_up(name).await;
        if let Ok(address) = &found
            && let Ok(mut last) = self.slot(name).try_lock()
        {
            *last = Some((Ok(Arc::clone(address)), Instant::now()));
        }
        found
    }

    fn slot(&self, name: &str) -> Slot {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= NAMES_MAX {
            slots.clear();
        }
        Arc::clone(slots.entry(name.to_owned()).or_default())
    }

    async fn look_up(&self, name: &str) -> Found {
        match self.client.options.service {
            Service::Sqs => Ok(self.client.queue_url(name).await?.into()),
            Service::Sns if self.client.subscriptions(name, |_| true).await?.is_empty() => Err(Failure::new(
                Kind::Unsubscribed,
                "the topic has no confirmed subscription, so SNS would drop the message: subscribe a queue",
            )),
            Service::Sns => Ok(self.client.options.arn(Service::Sns, name).into()),
        }
    }
}
