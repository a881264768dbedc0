//! Publishes to SQS queues or SNS topics.
//!
//! A publish looks up its queue or topic (`addresses`), and joins a batch (`batches`). The relay's ordered mode
//! publishes one event of an aggregate at a time, so a batch that fails in part cannot reorder an aggregate.

mod addresses;
mod batches;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_core::event::Event;
use consign_core::lease::Publish;
use consign_core::outcome::{DENIED, NO_SUBSCRIBER, Outcome, Proof, UnknownReason};
use consign_core::ports::{Destination, PublishMode, Readiness};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout, timeout_at};

use self::addresses::Addresses;
use self::batches::Batches;
use super::connection::AwsClient;
use super::failure::{AwsFailure, AwsFailureKind};
use super::message::{self, Outgoing};
use super::{AwsBroker, check_name, is_fifo};
use crate::custom::CustomDestination;
use crate::envelope::WireMessage;

/// The interval between probes while the service is unavailable.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(1);

/// A destination whose route keys are the names of SQS queues or SNS topics.
#[derive(Debug)]
pub struct AwsDestination {
    broker: AwsBroker,
    sender: String,
    origin: Instant,
    addresses: Arc<Addresses>,
    batches: Arc<Batches>,
    health: Arc<ServiceHealth>,
    prober: JoinHandle<()>,
}

/// What publishes share with the task that *probes* the service, by looking up one queue or topic.
#[derive(Debug)]
struct ServiceHealth {
    /// `None` until the first probe has ended.
    readiness: watch::Sender<Option<Readiness>>,
    /// Set by each confirmed publish, which makes the next periodic probe unnecessary.
    has_confirmed: AtomicBool,
    /// Asks for a probe after a failure that suggests an outage.
    probe_requested: Notify,
}

impl AwsDestination {
    /// Starts a destination, which connects in the background. `sender` is the source of each message, and `origin`
    /// is the zero point of the deadlines.
    pub async fn start(broker: AwsBroker, sender: &str, origin: Instant) -> Self {
        let client = AwsClient::new(&broker.connect).await;
        let addresses = Arc::new(Addresses::new(client.clone(), broker.clone()));
        let health = Arc::new(ServiceHealth {
            readiness: watch::Sender::new(None),
            has_confirmed: AtomicBool::new(false),
            probe_requested: Notify::new(),
        });
        // Any response proves that the service is reachable, even one that says that the name is unknown.
        let name = broker.route_keys().first().copied().unwrap_or("consign").to_owned();
        let probing = probe(Arc::clone(&health), Arc::clone(&addresses), name, broker.probe_interval);
        let rechecked = Arc::clone(&addresses);
        Self {
            prober: tokio::spawn(async move {
                tokio::join!(probing, rechecked.recheck_unsubscribed());
            }),
            batches: Arc::new(Batches::new(client, broker.linger, broker.message_bytes_max)),
            sender: sender.to_owned(),
            broker,
            origin,
            addresses,
            health,
        }
    }

    /// Wraps the destination for a service, which reports the queues that are not subscribed.
    pub(super) fn into_custom(self) -> CustomDestination {
        let addresses = Arc::clone(&self.addresses);
        CustomDestination::new(self).with_binding_failure(move || addresses.subscription_failure())
    }

    /// Returns the URL or ARN for a route key, once the destination is known to be available.
    async fn find_address(&self, key: &str) -> Result<Arc<str>, Outcome> {
        let mut readiness = self.health.readiness.subscribe();
        let known = readiness.wait_for(Option::is_some).await.ok().and_then(|known| known.clone());
        if let Some(Readiness::Unavailable(reason)) = known {
            return Err(refused(reason));
        }
        self.addresses.find(key).await.map_err(|failure| match self.outcome_of(failure) {
            // Only the lookup's result is unknown. The message was certainly not sent.
            Outcome::Unknown(reason) => refused(reason.to_string()),
            Outcome::Rejected { reason } => Outcome::Unroutable { code: 400, text: reason },
            outcome => outcome,
        })
    }

    fn outcome_of(&self, failure: AwsFailure) -> Outcome {
        if failure.is_outage() {
            self.health.probe_requested.notify_one();
        }
        let AwsFailure { kind, text } = failure;
        match kind {
            // These open the circuit of one route, so other queues and topics continue.
            AwsFailureKind::Missing => Outcome::Unroutable { code: 404, text },
            AwsFailureKind::Unsubscribed => Outcome::Unroutable { code: NO_SUBSCRIBER, text },
            AwsFailureKind::Denied => Outcome::Unroutable { code: DENIED, text },
            AwsFailureKind::Throttled | AwsFailureKind::Credentials | AwsFailureKind::NotSent => {
                refused(text)
            }
            AwsFailureKind::Invalid => Outcome::Rejected { reason: text },
            AwsFailureKind::Server => Outcome::Unknown(UnknownReason::Inconclusive(text)),
            AwsFailureKind::Lost => Outcome::Unknown(UnknownReason::ConnectionLost(text)),
            AwsFailureKind::TimedOut => Outcome::Unknown(UnknownReason::ConfirmTimedOut),
        }
    }
}

/// Builds the message for the queue or topic `name`, without its deduplication id. Fails if it is too large.
fn encode(broker: &AwsBroker, sender: &str, event: &Event, name: &str) -> Result<Outgoing, String> {
    let message = Outgoing::new(event, sender, &broker.content_type);
    let size = message.size();
    let limit = broker.message_bytes_max;
    if size > limit {
        return Err(format!(
            "the encoded message has {size} bytes with its attributes, but the limit (message_bytes_max) is \
             {limit}: store the content elsewhere, and send a reference"
        ));
    }
    Ok(Outgoing { group_id: is_fifo(name).then(|| message::group_id(event)), ..message })
}

/// Returns the message that would be published for an event, without connecting.
pub fn preview(broker: &AwsBroker, sender: &str, event: &Event, name: &str) -> Result<WireMessage, String> {
    check_name(broker.connect.service, name).map_err(|error| error.to_string())?;
    let message = encode(broker, sender, event, name)?;
    Ok(WireMessage {
        address: vec![(broker.connect.service.noun(), name.into())],
        key: message.group_id,
        headers: message.attributes,
        properties: Vec::new(),
        body: Some(message.body.into()),
    })
}

fn refused(reason: impl Into<String>) -> Outcome {
    Outcome::Refused { reason: reason.into(), retry_after: None }
}

impl Destination for AwsDestination {
    /// Both modes are alike, because each entry of a batch has its own result.
    async fn publish(&self, _: PublishMode, Publish { event, route, deadline, .. }: Publish) -> Outcome {
        let deadline = self.origin + deadline.since_origin();
        let service = self.broker.connect.service;
        if let Err(error) = check_name(service, &route.key) {
            return Outcome::Unroutable { code: 400, text: error.to_string() };
        }
        let mut message = match encode(&self.broker, &self.sender, &event, &route.key) {
            Ok(message) => message,
            Err(reason) => return Outcome::Rejected { reason },
        };

        let address = match timeout_at(deadline, self.find_address(&route.key)).await {
            Ok(Ok(address)) if Instant::now() < deadline => address,
            Ok(Err(outcome)) => return outcome,
            _ => return refused(format!("the deadline passed before the {} was looked up", service.noun())),
        };
        if is_fifo(&route.key) {
            match message::deduplication_id(&event) {
                Ok(id) => message.deduplication_id = Some(id),
                Err(error) => return refused(format!("cannot generate a deduplication id: {error}")),
            }
        }

        match timeout_at(deadline, self.batches.add(&address, message, deadline)).await {
            Ok(Ok(Ok(()))) => {
                self.health.has_confirmed.store(true, Ordering::Relaxed);
                // Neither service has offsets.
                Outcome::Confirmed(Proof::Stored { endpoint: address.to_string(), offset: 0 })
            }
            Ok(Ok(Err(failure))) => self.outcome_of(failure),
            Ok(Err(_)) | Err(_) => self.outcome_of(AwsFailure::new(AwsFailureKind::TimedOut, "")),
        }
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.health.readiness.subscribe();
        let changed = readiness.wait_for(|now| now.as_ref().is_some_and(|now| now != known)).await;
        changed.ok().and_then(|now| now.clone()).expect("the destination holds the sender")
    }

    /// A row can name any queue or topic, so this does not depend on the configured ones.
    fn deduplicates(&self) -> bool {
        true
    }
}

impl Drop for AwsDestination {
    fn drop(&mut self) {
        self.prober.abort();
    }
}

/// Keeps the readiness current. HTTP has no lasting connection whose loss would show an outage.
async fn probe(health: Arc<ServiceHealth>, addresses: Arc<Addresses>, name: String, interval: Duration) {
    loop {
        let mut result = addresses.refresh(&name).await;
        if result.as_ref().is_err_and(|failure| failure.kind == AwsFailureKind::Lost) {
            // The request may have used a pooled connection that was already broken.
            result = addresses.refresh(&name).await;
        }
        let outage = result.err().filter(AwsFailure::is_outage);
        let is_available = outage.is_none();
        let readiness = outage.map_or(Readiness::Accepting, |failure| Readiness::Unavailable(failure.text));
        health.readiness.send_replace(Some(readiness));
        tokio::time::sleep(RECOVERY_INTERVAL).await;
        // During an outage, probe again now. Otherwise wait until a failed publish asks for a probe, or until a
        // whole interval passes without a confirmed publish.
        while is_available
            && timeout(interval, health.probe_requested.notified()).await.is_err()
            && health.has_confirmed.swap(false, Ordering::Relaxed)
        {}
    }
}
