//! The consumers and push handlers that should have a record of events: which events each expects, and under which key.
//!
//! A *record* is a marker, or a row of the user's table that the config names in `applied`. A consumer with a queue
//! and `push_to` is two recipients: the consumer, which stores a push for each message, and the HTTP handler that
//! gets the push. A *direct* handler has no queue before it, and gets its events straight from a route.
//!
//! A [`Sender`] is an outbox, and a [`Receiver`] a consumer with its inbox. Either may belong to a *neighbour*,
//! another service whose config is named under `[database.NAME]`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign_config::{Applied, Config};
use consign_core::declared::{Bindings, KEY_CHARACTERS_MAX, MessageFormat, push_id};
use consign_core::delivery::Message;
use consign_core::effect::key_of;
use consign_core::event::{Event, OUTBOX_HEADER};
use consign_store::Inbox;

use crate::owner::Owner;
use crate::places::{Answer, HandlerInbox, Places, Receiver, Sender, outbox_header};
use crate::reach::{self, Reach};

mod inputs;

/// A consumer with a queue, or a push handler.
#[derive(Clone)]
pub(crate) struct Recipient {
    /// The consumer's qualified name. The handler behind a queue is `NAME:pushed`.
    pub name: String,
    /// The name of the check that covers this recipient, which is the consumer's.
    pub check: String,
    pub owner: Owner,
    role: RecipientRole,
    /// Events that were created earlier, in Unix microseconds, need no record.
    pub since: Option<i64>,
    /// All known outboxes, including those that the recipient does not read from.
    pub(super) senders: Arc<[Sender]>,
}

#[derive(Clone)]
enum RecipientRole {
    /// The second field is the result of [`key_bindings`]. It computes the key without building the whole message.
    Consumer(Box<Receiver>, Option<Bindings>),
    Handler(Box<HandlerInbox>),
}

/// Whether a recipient should have a record of an event, once the event is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expectation {
    Yes,
    No,
    /// The config does not show whether the event is routed to the recipient, or the event has no time to compare
    /// with [`Recipient::since`].
    Unknown,
}

/// Expects only the events that were created at or after `since`, in Unix microseconds.
pub(super) const fn expects_by_time(since: Option<i64>, event: &Event) -> Expectation {
    match (since, event.created_at_micros) {
        (Some(since), Some(created)) if created < since => Expectation::No,
        (Some(_), None) => Expectation::Unknown,
        (Some(_), Some(_)) | (None, _) => Expectation::Yes,
    }
}

impl Recipient {
    /// Returns the recipients of this service and of its neighbours.
    pub fn all(places: &Places) -> Vec<Self> {
        let senders: Arc<[Sender]> = places.senders.as_slice().into();
        let recipient = |name: String, check: &String, role| Self {
            name,
            check: check.clone(),
            owner: places.owner(check),
            role,
            since: places.config.reconcile.since.get(check).copied(),
            senders: Arc::clone(&senders),
        };
        let consumers = places.receivers.iter().map(|receiver| {
            let role = RecipientRole::Consumer(Box::new(receiver.clone()), key_bindings(receiver));
            recipient(receiver.name.clone(), &receiver.name, role)
        });
        let handlers = places.handlers.iter().map(|handler| {
            let name = [handler.name.as_str(), if handler.is_direct { "" } else { ":pushed" }].concat();
            recipient(name, &handler.name, RecipientRole::Handler(Box::new(handler.clone())))
        });
        consumers.chain(handlers).collect()
    }

    /// Returns `None` for a handler.
    pub fn receiver(&self) -> Option<&Receiver> {
        match &self.role {
            RecipientRole::Consumer(receiver, _) => Some(receiver),
            RecipientRole::Handler(_) => None,
        }
    }

    /// Returns whether the user's service writes the records, and not a consumer that consign runs.
    pub fn is_foreign(&self) -> bool {
        self.receiver().is_none_or(|receiver| receiver.consumer.is_external())
    }

    /// Returns whether the consumer has `external = true`.
    pub fn is_external(&self) -> bool {
        self.receiver().is_some_and(|receiver| receiver.consumer.is_external())
    }

    /// Returns whether the consumer's `events` names this type.
    pub fn declares(&self, event_type: &str) -> bool {
        let is_listed = |events: &[String]| events.iter().any(|listed| listed == event_type);
        let HandlerInbox { config, consumer, .. } = match &self.role {
            RecipientRole::Consumer(receiver, _) => return is_listed(&receiver.consumer.events),
            RecipientRole::Handler(handler) => handler.as_ref(),
        };
        match config.direct_destination(consumer) {
            Some(own) => {
                config.routes.rules().iter().any(|it| it.destination == *own && it.event_type == event_type)
            }
            None => config.consumers.iter().any(|it| it.consumer.name() == consumer && is_listed(&it.events)),
        }
    }

    /// Returns the recipient as it would be without the consumer's `events`.
    pub fn without_events(&self) -> Self {
        let mut recipient = self.clone();
        if let RecipientRole::Consumer(receiver, _) = &mut recipient.role {
            receiver.consumer.events.clear();
        }
        recipient
    }

    /// Returns whether the config names the key of the records. Otherwise the service may compute it in code.
    pub fn declares_key(&self) -> bool {
        !self.has_markers()
            || self.receiver().is_some_and(|it| it.consumer.consumer.key().as_str() != "{event_id}")
    }

    /// Returns the key of the event's Kafka message, if the recipient reads it from a compacted topic.
    pub fn compaction_key(&self, sender: &Sender, event: &Event) -> Option<String> {
        let receiver = self.receiver()?;
        let source = receiver.config.destinations.get(&receiver.consumer.source)?;
        let is_replaceable =
            source.topic_of(&receiver.consumer.queue).is_some_and(|topic| source.is_compacted(topic))
                && self.expects(sender, event) == Expectation::Yes;
        event.aggregate.id.as_deref().filter(|_| is_replaceable).map(str::to_owned)
    }

    /// Returns the config that declares the recipient.
    pub fn config(&self) -> &Arc<Config> {
        match &self.role {
            RecipientRole::Consumer(receiver, _) => &receiver.config,
            RecipientRole::Handler(handler) => &handler.config,
        }
    }

    /// Returns whether the outbox can hold events for this recipient.
    pub fn reads_from(&self, sender: &Sender) -> bool {
        match &self.role {
            RecipientRole::Consumer(..) => sender.config.publishes(),
            RecipientRole::Handler(handler) => {
                let stores_pushes =
                    || handler.config.push_outbox().is_some_and(|it| it.name == sender.outbox.name);
                Arc::ptr_eq(&sender.config, &handler.config) && (handler.is_direct || stores_pushes())
            }
        }
    }

    /// Decides for an event of an outbox that the recipient [reads from](Self::reads_from).
    pub fn expects(&self, sender: &Sender, event: &Event) -> Expectation {
        match (self.expects_by_route(sender, event), expects_by_time(self.since, event)) {
            (Expectation::No, _) | (_, Expectation::No) => Expectation::No,
            (Expectation::Unknown, _) | (_, Expectation::Unknown) => Expectation::Unknown,
            (Expectation::Yes, Expectation::Yes) => Expectation::Yes,
        }
    }

    fn expects_by_route(&self, sender: &Sender, event: &Event) -> Expectation {
        let is_expected = match &self.role {
            // A stored push goes to an HTTP handler, and never to a queue.
            RecipientRole::Consumer(..) if event.pushed_by().is_some() => false,
            RecipientRole::Consumer(receiver, _) => {
                match reach::reaches_consumer(&sender.config, &sender.outbox.name, event, receiver) {
                    Reach::Gets => true,
                    // The consumer lists this type, and its group may read more topics than the config can name.
                    // So the event may arrive anyway, unless its own RocketMQ tag explains the miss.
                    Reach::Misses
                        if self.is_external()
                            && self.declares(&event.event_type)
                            && !reach::depends_on_own_tag(
                                &sender.config,
                                &sender.outbox.name,
                                event,
                                receiver,
                            ) =>
                    {
                        return Expectation::Unknown;
                    }
                    Reach::Misses => false,
                    // A consumer that lists its event types is assumed to receive them.
                    Reach::Unknown if !receiver.consumer.events.is_empty() => true,
                    // `Shares`: a consistent-hash exchange gives the event to this queue or to another.
                    Reach::Unknown | Reach::Shares => return Expectation::Unknown,
                }
            }
            RecipientRole::Handler(handler) => match handler.config.direct_destination(&handler.consumer) {
                Some(own) => sender.config.routes.resolve(event).is_ok_and(|route| route.destination == *own),
                None => event.pushed_by() == Some(&handler.consumer),
            },
        };
        if is_expected { Expectation::Yes } else { Expectation::No }
    }

    /// Returns the marker table, and the consumer name in the recipient's markers.
    pub(super) fn markers(&self) -> (&Answer<Inbox>, &str) {
        match &self.role {
            RecipientRole::Consumer(receiver, _) => (&receiver.inbox, receiver.consumer.marker_name()),
            RecipientRole::Handler(handler) => (&handler.inbox, &handler.marker_name),
        }
    }

    /// Returns the consumer's name in its own config.
    fn consumer(&self) -> &str {
        match &self.role {
            RecipientRole::Consumer(receiver, _) => receiver.consumer.consumer.name(),
            RecipientRole::Handler(handler) => &handler.consumer,
        }
    }

    /// Returns the config's `applied`. With `push_to`, that describes the handler.
    pub(super) fn applied(&self) -> Option<&Applied> {
        self.config().applied(self.consumer()).filter(|_| self.is_foreign())
    }

    /// Returns the consumer's `processing_seconds`.
    pub(super) fn processing_time(&self) -> Duration {
        self.config().processing_time(self.consumer())
    }

    /// Returns false if the config declares that the user's service keeps no records.
    pub fn keeps_records(&self) -> bool {
        !self.is_foreign() || self.config().keeps_records(self.consumer())
    }

    /// Returns whether the recipient has records that are markers, and not the rows of a table of the user.
    pub fn has_markers(&self) -> bool {
        self.keeps_records() && self.applied().is_none_or(|applied| applied.table.is_none())
    }

    /// Returns the id under which the recipient gets the event. For a handler, that is the header `webhook-id`.
    pub(super) fn message_id(&self, sender: &Sender, event: &Event) -> String {
        match &self.role {
            RecipientRole::Consumer(..) => event.id.to_string(),
            RecipientRole::Handler(_) => self.webhook_id(sender, key_of(&event.id)),
        }
    }

    /// Returns the id that a listener on RocketMQ may have stored instead of `id`.
    pub(super) fn derived_id(&self, id: &str) -> Option<String> {
        self.receiver()?.derived_id(id)
    }

    /// Returns a text that is equal for all ids under which the recipient may have stored one event.
    pub(super) fn comparable_id(&self, id: &str) -> String {
        self.derived_id(id).unwrap_or_else(|| id.to_owned())
    }

    /// Returns the header `webhook-id` of a push. For a direct handler, it also depends on the outbox's name.
    pub(super) fn webhook_id(&self, sender: &Sender, idempotency_key: String) -> String {
        match &self.role {
            RecipientRole::Handler(handler) if handler.is_direct => {
                push_id(&sender.outbox.name, &idempotency_key)
            }
            RecipientRole::Handler(_) | RecipientRole::Consumer(..) => idempotency_key,
        }
    }

    /// Returns the consumer's business key, or `None` if the event has none.
    pub fn key(&self, sender: &Sender, event: &Event) -> Option<String> {
        let (receiver, bindings) = match &self.role {
            RecipientRole::Consumer(receiver, bindings) => (receiver, bindings),
            // The client package that writes markers never sees the event's own id. A handler with `applied.table`
            // may copy that id from the payload.
            RecipientRole::Handler(handler) if handler.is_direct => {
                return (!self.has_markers()).then(|| event.id.to_string());
            }
            RecipientRole::Handler(_) => return event.business_key.clone(),
        };

        let outbox = outbox_header(&sender.config, &sender.outbox.name);
        let template = receiver.consumer.consumer.key();
        let from_bindings = bindings.as_ref().and_then(|bindings| {
            if template.as_str() == "{event_id}" {
                return Some(event.id.to_string());
            }
            let message = Message {
                id: Some(event.id.to_string()),
                message_type: Some(event.event_type.clone()),
                // A key can use no other header.
                headers: outbox.iter().map(|name| (OUTBOX_HEADER.to_owned(), (*name).to_owned())).collect(),
                body: event.payload.clone()?,
                ..Message::default()
            };
            template.render(&bindings.read(&message).ok()?, KEY_CHARACTERS_MAX).ok()
        });
        from_bindings.or_else(|| Some(receiver.read(event, outbox).1.ok()?.key))
    }
}

/// Returns the bindings that the consumer's key uses, or `None` if the key must be read from the whole message.
fn key_bindings(receiver: &Receiver) -> Option<Bindings> {
    let consumer = &receiver.consumer.consumer;
    let used = consumer
        .key()
        .names()
        .filter_map(|name| Some((name.to_owned(), consumer.bindings().get(name)?.clone())));
    Bindings::new(used.collect::<BTreeMap<_, _>>())
        .ok()
        .filter(|_| *consumer.format() == MessageFormat::default())
}
