//! One type for both kinds of dead letter: DEAD outbox events and dead deliveries.

use std::fmt;
use std::str::FromStr;

use crate::output::Payload;
use anyhow::{Context, bail};
use consign_config::{Config, MANY_OUTBOXES, OutboxConfig};
use consign_core::delivery::Message;
use consign_core::event::{EventId, Headers};
use consign_store::record::{DeadDeliveryRecord, DeadEvent};
use serde_json::{Map, Value, json};

use crate::{push, reach};

/// The id of a dead letter on the command line.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LetterId {
    /// `outbox:EVENT_ID`, or `outbox/NAME:EVENT_ID` if there are several outboxes.
    Event { outbox: Option<String>, event_id: String },
    /// `delivery:ID`.
    Delivery(i64),
}

/// An event that a relay could not publish, or a message that a consumer could not process. It may have been
/// resolved since: see [`Self::is_dead`].
#[derive(Clone, Debug)]
pub enum Letter {
    Event { id: LetterId, outbox: String, event: DeadEvent },
    Delivery(DeadDeliveryRecord),
}

impl LetterId {
    /// Returns an event's id, which includes the outbox only if there are several.
    pub fn of_event(config: &Config, outbox: &OutboxConfig, event_id: &str) -> Self {
        let outbox = (config.outboxes.len() > 1).then(|| outbox.name.clone());
        Self::Event { outbox, event_id: event_id.into() }
    }

    /// Parses an id from user input. If it names no outbox, the prefix of the event id selects the outbox.
    pub fn parse_for(config: &Config, text: &str) -> anyhow::Result<Self> {
        let id = text.parse()?;
        let Self::Event { outbox: None, event_id } = &id else { return Ok(id) };
        let outbox = OutboxConfig::named_by(&config.outboxes, event_id);
        Ok(outbox.map_or_else(|| id.clone(), |outbox| Self::of_event(config, outbox, event_id)))
    }
}

/// Returns the outbox with this name, or the only outbox if `name` is `None`.
pub fn outbox<'a>(config: &'a Config, name: Option<&str>) -> anyhow::Result<&'a OutboxConfig> {
    let names = || {
        let first = config.outboxes.iter().take(MANY_OUTBOXES).map(|outbox| outbox.name.as_str());
        let more = (config.outboxes.len() > MANY_OUTBOXES).then_some("and more");
        first.chain(more).collect::<Vec<_>>().join(", ")
    };
    match (name, config.outboxes.as_slice()) {
        (None, [only]) => Ok(only),
        (None, _) => bail!("there are several outboxes: write outbox/NAME:EVENT_ID with one of {}", names()),
        (Some(name), outboxes) => outboxes
            .iter()
            .find(|outbox| outbox.name == name)
            .with_context(|| format!("there is no outbox {name:?}: the config has {}", names())),
    }
}

impl fmt::Display for LetterId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event { outbox: None, event_id } => write!(formatter, "outbox:{event_id}"),
            Self::Event { outbox: Some(outbox), event_id } => write!(formatter, "outbox/{outbox}:{event_id}"),
            Self::Delivery(id) => write!(formatter, "delivery:{id}"),
        }
    }
}

impl FromStr for LetterId {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        const FORMS: &str =
            "write delivery:ID, outbox:EVENT_ID or outbox/NAME:EVENT_ID, as `consign dead list` does";
        let bad = || anyhow::anyhow!("{text:?} is not a dead letter id: {FORMS}");
        // Accept a plain event id, which is what logs, brokers and consumers show.
        let side = text.split([':', '/']).next().unwrap_or_default();
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
        if !is_number && !["outbox", "delivery", "inbox"].contains(&side) {
            return Ok(Self::Event { outbox: None, event_id: text.into() });
        }
        // An event id may contain colons, but an outbox name cannot.
        let (side, id) = text.split_once(':').filter(|(_, id)| !id.is_empty()).ok_or_else(bad)?;
        match side.split_once('/') {
            None if side == "delivery" => {
                id.parse().ok().filter(|id| *id > 0).map(Self::Delivery).ok_or_else(bad)
            }
            None if side == "outbox" => Ok(Self::Event { outbox: None, event_id: id.into() }),
            Some(("outbox", name)) if !name.is_empty() => {
                Ok(Self::Event { outbox: Some(name.into()), event_id: id.into() })
            }
            _ => Err(bad()),
        }
    }
}

impl Letter {
    /// Wraps a dead event. If its row has no destination, the routes supply one.
    pub(crate) fn of_event(
        config: &Config,
        id: LetterId,
        outbox: &OutboxConfig,
        mut event: DeadEvent,
    ) -> Self {
        let routed = || reach::destination(config, &event.event_type, None).ok().map(|name| name.to_string());
        event.destination = event.destination.take().or_else(routed);
        Self::Event { id, outbox: outbox.name.clone(), event }
    }

    pub fn id(&self) -> LetterId {
        match self {
            Self::Event { id, .. } => id.clone(),
            Self::Delivery(delivery) => LetterId::Delivery(delivery.id),
        }
    }

    /// Returns whether the dead letter is still unresolved.
    pub fn is_dead(&self) -> bool {
        match self {
            Self::Event { event, .. } => event.status == "DEAD",
            Self::Delivery(delivery) => delivery.resolution.is_none(),
        }
    }

    /// Returns when a delivery last failed, or when an event was written.
    pub fn at(&self) -> &str {
        match self {
            Self::Event { event, .. } => event.created_at.as_deref().unwrap_or_default(),
            Self::Delivery(delivery) => &delivery.last_seen_at,
        }
    }

    pub fn reason(&self) -> Option<&str> {
        match self {
            Self::Event { event, .. } => event.last_error.as_deref().or(event.last_outcome.as_deref()),
            Self::Delivery(delivery) => Some(&delivery.reason),
        }
    }

    pub fn letter_type(&self) -> Option<&str> {
        match self {
            Self::Event { event, .. } => Some(&event.event_type),
            Self::Delivery(delivery) => delivery.message_type.as_deref(),
        }
    }

    pub fn key(&self) -> Option<&str> {
        match self {
            Self::Event { event, .. } => event.business_key.as_deref(),
            Self::Delivery(delivery) => delivery.business_key.as_deref(),
        }
    }

    /// Returns the event's destination or the delivery's consumer.
    pub fn addressee(&self) -> Option<&str> {
        match self {
            Self::Event { event, .. } => event.destination.as_deref(),
            Self::Delivery(delivery) => Some(&delivery.consumer),
        }
    }

    /// Returns the consumer of a delivery, or of an event that pushes a message.
    pub fn consumer<'a>(&'a self, config: &'a Config) -> Option<&'a str> {
        match self {
            Self::Event { event, .. } => push::consumer_of(config, event),
            Self::Delivery(delivery) => Some(&delivery.consumer),
        }
    }

    /// Like [`Self::facts`], and names the consumer of a pushed message.
    pub fn facts_in(&self, config: &Config) -> Map<String, Value> {
        let mut facts = self.facts();
        facts.extend(self.consumer(config).map(|consumer| ("consumer".into(), consumer.into())));
        facts
    }

    pub fn attempts(&self) -> Option<u32> {
        match self {
            Self::Event { event, .. } => Some(event.attempts),
            Self::Delivery(delivery) => delivery.attempts,
        }
    }

    /// Returns the fields for lists and pages, without payload and headers.
    pub fn facts(&self) -> Map<String, Value> {
        let facts = match self {
            Self::Event { id, outbox, event } => json!({
                "id": id.to_string(), "side": "outbox", "outbox": outbox, "event_id": event.event_id,
                "status": event.status, "type": event.event_type, "aggregate_type": event.aggregate_type,
                "aggregate_id": event.aggregate_id, "key": event.business_key, "destination": event.destination,
                "reason": self.reason(), "last_outcome": event.last_outcome, "attempts": event.attempts,
                "payload_bytes": event.payload_bytes, "at": event.created_at,
            }),
            Self::Delivery(delivery) => json!({
                "id": self.id().to_string(), "side": "inbox", "consumer": delivery.consumer,
                "key": delivery.business_key, "message_id": delivery.message_id, "type": delivery.message_type,
                "source": delivery.source, "reason": delivery.reason, "attempts": delivery.attempts,
                "count": delivery.count, "payload_bytes": delivery.payload_bytes,
                "first_seen_at": delivery.first_seen_at, "at": delivery.last_seen_at,
                "resolution": delivery.resolution, "resolved_at": delivery.resolved_at,
            }),
        };
        match facts {
            Value::Object(facts) => facts,
            _ => Map::new(),
        }
    }

    /// Returns a delivery's headers. An event has none here, because they are generated when it is published.
    pub fn headers(&self) -> &[(String, String)] {
        let headers: Option<&Headers> = match self {
            Self::Event { .. } => None,
            Self::Delivery(delivery) => Some(&delivery.headers),
        };
        headers.map_or(&[], |headers| headers)
    }

    /// Rebuilds the message that the consumer would receive after a requeue.
    pub fn message(&self) -> Option<Message> {
        let Self::Delivery(delivery) = self else { return None };
        Some(message_of(delivery))
    }

    pub fn payload(&self) -> Option<Payload<'_>> {
        match self {
            Self::Event { event, .. } => {
                let kept = event.payload.as_ref()?;
                let length = u64::try_from(kept.len()).unwrap_or(u64::MAX);
                Some(Payload::new(kept, event.payload_bytes.unwrap_or(length)))
            }
            Self::Delivery(delivery) => Some(Payload::new(&delivery.payload, delivery.payload_bytes)),
        }
    }
}

pub(super) fn message_of(delivery: &DeadDeliveryRecord) -> Message {
    Message {
        id: delivery.message_id.clone(),
        message_type: delivery.message_type.clone(),
        headers: delivery.headers.clone(),
        body: delivery.payload.clone(),
        delivery_count: 1,
        source: delivery.source.clone(),
        ..Message::default()
    }
}

/// Parses an event id from user input, and returns it with its outbox.
pub fn event<'c>(config: &'c Config, text: &str) -> anyhow::Result<(&'c OutboxConfig, EventId)> {
    match LetterId::parse_for(config, text)? {
        LetterId::Event { outbox: name, event_id } => {
            Ok((outbox(config, name.as_deref())?, EventId::stored(event_id)))
        }
        LetterId::Delivery(_) => anyhow::bail!("{text} is a delivery, but this command needs an event id"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_as_it_is_written() {
        for text in ["delivery:7", "outbox:e-1", "outbox:urn:uuid:1", "outbox/orders:e:1", "outbox: e "] {
            assert_eq!(text.parse::<LetterId>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn an_events_id_alone_names_the_event() {
        for id in ["orders-42", "outbox-42", "0190a1b2-0000-7000-8000-0000000000ff", "urn:uuid:1", "a/b"] {
            let named = LetterId::Event { outbox: None, event_id: id.into() };
            assert_eq!(id.parse::<LetterId>().unwrap(), named);
        }
    }

    #[test]
    fn an_invalid_id_is_rejected_with_the_valid_forms() {
        for text in [
            "",
            "7",
            "delivery:",
            "delivery:x",
            "delivery:0",
            "delivery:-1",
            "delivery/a:1",
            "outbox:",
            "outbox/:e",
            "inbox:1",
        ] {
            let error = text.parse::<LetterId>().unwrap_err().to_string();
            assert!(error.contains("delivery:ID") && error.contains(&format!("{text:?}")), "{error}");
        }
    }
}
