//! Finds the consumer to which an outbox row belongs, so that reports show a push under its consumer.
//!
//! A consumer with `push_to` that reads a queue stores each message as a new outbox row, whose `aggregate_type` begins
//! with the consumer's name. A *direct* consumer has no queue: the events that are routed to its destination are its
//! pushes.

use std::collections::BTreeMap;
use std::time::Duration;

use consign::effects::SecondCopy;
use consign_config::Config;
use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_store::Outbox;
use consign_store::effect::OpenEffects;
use consign_store::record::DeadEvent;

use crate::reach;

/// The rows of one status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// The rows that belong to no consumer of the config.
    pub events: u64,
    /// The pushes of each consumer that has `push_to`.
    pub pushes: BTreeMap<String, u64>,
}

/// Counts the rows of one status in [`Config::push_outbox`].
pub async fn count(config: &Config, outbox: &Outbox, status: &'static str) -> Result<Counts, StoreError> {
    let mut found = outbox.count_pushes(status).await?;
    let names = config.push_consumers().map(|consumer| consumer.consumer.name());
    let pushes = names.map(|name| (name.to_owned(), found.pushes.remove(name).unwrap_or_default())).collect();
    // The pushes of a consumer that has left the config must still be counted somewhere.
    Ok(Counts { events: found.events + found.pushes.values().sum::<u64>(), pushes })
}

/// Returns the consumer whose message a row pushes.
pub fn consumer_of<'c>(config: &'c Config, event: &DeadEvent) -> Option<&'c str> {
    if let Ok(destination) = reach::destination(config, &event.event_type, event.destination.as_deref())
        && let Some(consumer) = config.direct_consumer(destination.as_str())
    {
        return Some(consumer);
    }
    let name = event.aggregate_type.as_deref()?.split('/').next()?;
    let consumer = config.push_consumers().find(|it| it.consumer.name() == name)?;
    (event.destination.as_deref() == Some(consumer.push_to()?.as_str())).then(|| consumer.consumer.name())
}

/// Returns the consumer to whose handler an event is pushed at `destination`.
pub(crate) fn consumer_at<'a>(config: &'a Config, destination: &str, event: &'a Event) -> Option<&'a str> {
    config.direct_consumer(destination).or_else(|| event.pushed_by())
}

/// Returns whether the destination gets only pushes, and may get one twice. An unknown outcome is then an ordinary
/// failed attempt, and needs no operator.
pub fn retries_safely(config: &Config, destination: &str) -> bool {
    let is_safe = config
        .providers()
        .any(|(name, it)| name.as_str() == destination && it.second_copy != SecondCopy::Harmful);
    is_safe && !consumers_at(config, destination).is_empty()
}

/// Returns the consumers that push to a destination, or none if it also gets other events.
pub(crate) fn consumers_at<'c>(config: &'c Config, destination: &str) -> Vec<&'c str> {
    let of_queues = config.sole_pushers(destination).into_iter().map(|it| it.consumer.name());
    of_queues.chain(config.direct_consumer(destination)).collect()
}

/// Like [`Outbox::open_effects`], without the failed pushes that need no operator.
pub async fn open_calls(
    config: &Config,
    outbox: &Outbox,
    destination: &str,
    grace: Duration,
    limit: u32,
) -> Result<OpenEffects, StoreError> {
    let open = outbox.open_effects(destination, grace, limit).await?;
    Ok(if retries_safely(config, destination) {
        OpenEffects { doubtful: 0, doubts: Vec::new(), ..open }
    } else {
        open
    })
}
