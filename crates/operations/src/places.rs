//! Opens the *places* that `trace` and `reconcile` read: the outboxes, inboxes and queues of this service and of
//! its *neighbours*, the services in `[database.NAME]`.
//!
//! - A `Sender` is an outbox.
//! - A `Receiver` is a consumer of a queue, with its inbox.
//! - A `HandlerInbox` is the HTTP handler behind a consumer with `push_to`, with the inbox of its markers.
//!
//! Each holds its connection as an [`Answer`], so a place that cannot be opened fails only the lookups that need
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use consign_broker::admin::Lookup;
use consign_broker::envelope;
use consign_config::parts::store::connect::OutboxReader;
use consign_config::{
    Config, ConnectionUrl, ConsumerConfig, Database, Environment, OutboxConfig, Sharing, StoreConfig, parts,
};
use consign_core::declared::MessageFormat;
use consign_core::delivery::{Message, Position};
use consign_core::event::Event;
use consign_core::operation::{Comparison, Operation, StoredMarker, outbox_hash, outbox_part};
use consign_core::ports::StoreError;
use consign_socket::lookup;
use consign_store::inbox::trace::{KeyRecords, read_key};
use consign_store::trace::TracedDelivery;
use consign_store::{Inbox, Outbox};
use futures_util::future::join_all;

use crate::owner::Owner;
use crate::trace::report::Reason;

pub type Answer<T> = Result<T, QueryError>;

/// Why a query to a database or broker failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError {
    pub reason: Reason,
    pub text: String,
}

/// All outboxes and consumers reachable from a config. A neighbour's are named `DATABASE/NAME`.
pub struct Places {
    /// The config of this service.
    pub(crate) config: Arc<Config>,
    pub(crate) senders: Vec<Sender>,
    pub(crate) receivers: Vec<Receiver>,
    pub(crate) handlers: Vec<HandlerInbox>,
    /// The config of each neighbour that has one.
    pub(crate) neighbours: BTreeMap<String, Answer<Arc<Config>>>,
    /// Has the same keys as `neighbours`.
    owners: BTreeMap<String, Owner>,
}

/// An outbox and its connection.
#[derive(Clone)]
pub(crate) struct Sender {
    pub name: String,
    /// `None` for this service's own outboxes.
    pub neighbour: Option<String>,
    /// The config of the service that owns the outbox.
    pub config: Arc<Config>,
    pub outbox: OutboxConfig,
    pub store: Answer<Outbox>,
}

/// A consumer and its inbox. Code that does not open every inbox has its own type `I`.
#[derive(Clone)]
pub(crate) struct Receiver<I = Answer<Inbox>> {
    pub name: String,
    /// The config of the service that owns the consumer.
    pub config: Arc<Config>,
    pub consumer: ConsumerConfig,
    pub inbox: I,
}

/// The handler of a consumer with `push_to`. A client package writes its markers to the same table as consign.
#[derive(Clone)]
pub(crate) struct HandlerInbox {
    /// The consumer's name, qualified like [`Receiver::name`].
    pub name: String,
    /// The consumer's name in its own config.
    pub consumer: String,
    /// The consumer name in the handler's markers.
    pub marker_name: String,
    pub config: Arc<Config>,
    /// Whether the consumer has no queue, and so no [`Receiver`].
    pub is_direct: bool,
    pub inbox: Answer<Inbox>,
}

impl Sender {
    /// Returns whether the marker is for an event of another outbox of the same config. An unknown outbox does not count,
    /// because it may be this one under an earlier name.
    pub fn is_marker_of_sibling(&self, marker: &StoredMarker) -> bool {
        let Some(hash) = marker.fingerprint.as_deref().and_then(outbox_part) else { return false };
        hash != outbox_hash(&self.outbox.name)
            && self.config.outboxes.iter().any(|it| outbox_hash(&it.name) == hash)
    }

    /// Removes the marker of another outbox's event. A consumer that consign runs records a conflict when it meets such a
    /// marker, so without that record, it has not processed this outbox's message.
    pub fn hide_marker_of_sibling(&self, receiver: &Receiver, found: &mut TracedDelivery) {
        if !receiver.consumer.is_external() && found.conflict.is_none() {
            found.marker.take_if(|marker| self.is_marker_of_sibling(marker));
        }
    }

    /// Returns the event's id without its prefix, if that is a number.
    pub fn serial_of(&self, event: &Event) -> Option<i64> {
        event.id.as_str().strip_prefix(self.outbox.ids.prefix.as_deref().unwrap_or_default())?.parse().ok()
    }
}

impl HandlerInbox {
    pub async fn key(&self, key: &str) -> Answer<KeyRecords> {
        query(read_key(&self.inbox.clone()?, &self.marker_name, key)).await
    }
}

impl Places {
    /// Opens all databases concurrently, waiting at most `timeout`.
    pub async fn open(config: &Arc<Config>, timeout: Duration) -> Self {
        Self::open_with(config, None, timeout).await
    }

    /// Like [`Self::open`], but uses the connections of `store` for this service's own databases.
    pub(crate) async fn open_with(
        config: &Arc<Config>,
        store: Option<&parts::Store>,
        timeout: Duration,
    ) -> Self {
        let neighbours = load_other_services(config);
        let others = neighbours.iter().filter_map(|(name, config)| Some((Some(name), config.as_ref().ok()?)));
        let services: Vec<_> = std::iter::once((None, config)).chain(others).collect();
        let readers: Vec<_> = services.iter().map(|(_, config)| OutboxReader::new(config)).collect();

        let mut senders = Vec::new();
        let mut receivers = Vec::new();
        for (&(neighbour, config), reader) in services.iter().zip(&readers) {
            let store = store.filter(|_| neighbour.is_none());
            for outbox in config.outboxes.iter().filter(|_| neighbour.is_none() || config.produces()) {
                senders.push(async move {
                    Sender {
                        name: name(neighbour, &outbox.name),
                        neighbour: neighbour.cloned(),
                        config: Arc::clone(config),
                        outbox: outbox.clone(),
                        store: match store {
                            Some(store) => store.outbox(outbox).map_err(|error| failure(&error)),
                            None => query_within(timeout, reader.open(outbox)).await,
                        },
                    }
                });
            }

            receivers.push(open_receivers(neighbour, config, store, timeout));
        }

        let (senders, receivers) = tokio::join!(join_all(senders), join_all(receivers));
        let (receivers, handlers): (Vec<_>, Vec<_>) = receivers.into_iter().unzip();
        Self {
            config: Arc::clone(config),
            senders,
            receivers: receivers.concat(),
            handlers: handlers.concat(),
            owners: neighbours.keys().map(|name| (name.clone(), Owner::named(config, name))).collect(),
            neighbours,
        }
    }

    /// Returns the owner of the outbox or consumer with this qualified name.
    pub(crate) fn owner(&self, name: &str) -> Owner {
        name.split_once('/').and_then(|(service, _)| self.owners.get(service)).cloned().unwrap_or_default()
    }

    /// Returns the handler of the consumer with this qualified name, if it has `push_to`.
    pub(crate) fn handler(&self, name: &str) -> Option<&HandlerInbox> {
        self.handlers.iter().find(|handler| handler.name == name)
    }

    /// Returns the outboxes that were opened, with their names.
    pub fn outboxes(&self) -> impl Iterator<Item = (&str, &Outbox)> {
        self.senders.iter().filter_map(|sender| Some((sender.name.as_str(), sender.store.as_ref().ok()?)))
    }

    /// Returns the outbox that stores a consumer's pushes, with its index. `None` unless it has `push_to`.
    pub(crate) fn push_sender(&self, receiver: &Receiver) -> Option<(usize, &Sender)> {
        let outbox = receiver.consumer.push_to().and(receiver.config.push_outbox())?;
        let is_it = |sender: &Sender| {
            Arc::ptr_eq(&sender.config, &receiver.config) && sender.outbox.name == outbox.name
        };
        self.senders.iter().enumerate().find(|(_, sender)| is_it(sender))
    }

    /// Returns whether everything was opened. Failed connections are not retried.
    pub fn are_open(&self) -> bool {
        self.senders.iter().all(|sender| sender.store.is_ok())
            && self.receivers.iter().all(|receiver| receiver.inbox.is_ok())
            && self.handlers.iter().all(|handler| handler.inbox.is_ok())
            && self.neighbours.values().all(Result::is_ok)
    }
}

/// Opens the inboxes of one service's consumers and push handlers.
async fn open_receivers(
    neighbour: Option<&String>,
    config: &Arc<Config>,
    store: Option<&parts::Store>,
    timeout: Duration,
) -> (Vec<Receiver>, Vec<HandlerInbox>) {
    let inbox = match store {
        Some(store) => store.inbox(config).map_err(|error| failure(&error)),
        None => query_within(timeout, parts::inbox_to_look(config)).await,
    };
    let other_inboxes = open_other_inboxes(config, timeout).await;
    // An external consumer or a push handler writes its own markers, possibly in another database.
    let inbox_of_program = |consumer: &str| {
        marker_database(config, consumer).map_or(&inbox, |name| &other_inboxes[name]).clone()
    };

    let receivers = config.consumers.iter().map(|consumer| Receiver {
        name: name(neighbour, consumer.consumer.name()),
        config: Arc::clone(config),
        consumer: consumer.clone(),
        inbox: if consumer.is_external() {
            inbox_of_program(consumer.consumer.name())
        } else {
            inbox.clone()
        },
    });

    let of_queues = config.push_consumers().map(|consumer| (consumer.consumer.name(), false));
    let pushing = of_queues.chain(config.direct_consumers().map(|(consumer, _)| (consumer, true)));
    let handlers = pushing.map(|(consumer, is_direct)| HandlerInbox {
        name: name(neighbour, consumer),
        consumer: consumer.to_owned(),
        marker_name: format!("{consumer}:pushed"),
        config: Arc::clone(config),
        is_direct,
        inbox: inbox_of_program(consumer),
    });
    (receivers.collect(), handlers.collect())
}

/// Returns the `[database.NAME]` in which the service behind a consumer writes markers, if `applied` names one.
fn marker_database<'c>(config: &'c Config, consumer: &str) -> Option<&'c str> {
    config.applied(consumer).filter(|applied| applied.table.is_none())?.database.as_deref()
}

/// Opens the marker table of each [`marker_database`].
async fn open_other_inboxes(config: &Config, timeout: Duration) -> BTreeMap<String, Answer<Inbox>> {
    let mut consumers: Vec<&str> = config.consumers.iter().map(|it| it.consumer.name()).collect();
    consumers.extend(config.direct_consumers().map(|(name, _)| name));
    let names: BTreeSet<&str> = consumers.iter().filter_map(|it| marker_database(config, it)).collect();
    let mut inboxes = Vec::new();
    for name in names {
        let opening = Box::pin(async move {
            parts::inbox_to_look(&Config { store: store_of(config, name)?, ..config.clone() }).await
        });
        inboxes.push(async move { (name.to_owned(), query_within(timeout, opening).await) });
    }
    join_all(inboxes).await.into_iter().collect()
}

/// Returns the connection settings of a `[database.NAME]` of `config`.
pub(crate) fn store_of(config: &Config, name: &str) -> Answer<StoreConfig> {
    match &config.neighbours[name].store {
        Some(store) => Ok(store.clone()),
        // A section without a URL has a config.
        None => Ok(load_other_services(config)[name].clone()?.store.clone()),
    }
}

/// Loads the config of each neighbour that has one.
pub(crate) fn load_other_services(config: &Config) -> BTreeMap<String, Answer<Arc<Config>>> {
    let read = config.neighbours.iter().filter_map(|(name, neighbour)| {
        let invalid_config = |error| QueryError {
            reason: Reason::BadSchema,
            text: format!("database.{name}.config: {error:#}"),
        };
        let theirs = neighbour.config().transpose()?.map_err(invalid_config).and_then(|theirs| {
            let is_ours = neighbour.store.is_none() && theirs.store.database == config.store.database;
            match is_ours.then(|| variable_holding(&theirs.store.database)).flatten() {
                None => Ok(Arc::new(theirs)),
                Some(variable) => Err(QueryError {
                    reason: Reason::Unavailable,
                    text: format!(
                        "database.{name}.config leads to this service's own database, which the variable {variable} \
                         names here: add the other service's `url` to [database.{name}], even if it is the same"
                    ),
                }),
            }
        });
        Some((name.clone(), theirs))
    });
    read.collect()
}

/// Returns an environment variable whose value is the URL of `database`. Another service's config is expanded with our
/// variables, so its `${DATABASE_URL}` would silently name our database.
fn variable_holding(database: &Database) -> Option<String> {
    let is_its_url = |value: &str| match database {
        Database::Server { url, .. } => ConnectionUrl::parse(value, |_| None).is_ok_and(|it| {
            (&it.scheme, &it.host, it.port, &it.path) == (&url.scheme, &url.host, url.port, &url.path)
        }),
        Database::Sqlite { path } => value
            .strip_prefix("sqlite:")
            .is_some_and(|file| path.ends_with(file.trim_start_matches(['.', '/']))),
    };
    Environment::of_process().variables.into_iter().find(|(_, value)| is_its_url(value)).map(|(name, _)| name)
}

/// Qualifies an outbox or consumer name with its neighbour's name.
pub(crate) fn name(neighbour: Option<&String>, own: &str) -> String {
    neighbour.map_or_else(|| own.to_owned(), |neighbour| format!("{neighbour}/{own}"))
}

/// Returns the value of the header `consign-outbox` that the relays of `config` give the messages of `outbox`.
pub(crate) fn outbox_header<'o>(config: &Config, outbox: &'o str) -> Option<&'o str> {
    Sharing::of(config).names_outboxes.then_some(outbox)
}

impl<I> Receiver<I> {
    /// Builds the message that the consumer would receive for `event`, and parses it. Properties that vary
    /// between deliveries do not affect the result. `outbox` is the result of [`outbox_header`].
    pub fn read(&self, event: &Event, outbox: Option<&str>) -> (Message, Result<Operation, String>) {
        let named = outbox.map(|outbox| {
            let mut named = event.clone();
            named.name_outbox(outbox);
            named
        });
        let event = named.as_ref().unwrap_or(event);
        let message = Message {
            id: Some(event.id.as_str().to_owned()),
            message_type: Some(event.event_type.clone()).filter(|event_type| !event_type.is_empty()),
            headers: envelope::headers(event, "consign"),
            body: event.payload.clone().unwrap_or_default(),
            delivery_count: 1,
            source: self.consumer.queue.clone(),
            ..Message::default()
        };
        let operation = self.consumer.interpreter().operation(&message).map(|(mut operation, _)| {
            self.consumer.marker_name().clone_into(&mut operation.consumer);
            if operation.comparison.is_content() && self.reads_foreign_format() {
                // The real message may have another fingerprint, so compare nothing rather than report a conflict.
                operation.comparison = Comparison::Columns(Vec::new());
            }
            operation
        });
        (message, operation)
    }

    /// Returns whether a message's type or payload may differ from its event's, so that its content is unknown.
    fn reads_foreign_format(&self) -> bool {
        let source = self.config.destinations.get(&self.consumer.source);
        *self.consumer.consumer.format() != MessageFormat::default()
            || source.is_some_and(|it| it.imitates_debezium())
    }

    /// Returns the id of the event that pushes this message, if the consumer has `push_to`.
    pub fn pushed_id(&self, message: &Message) -> Option<String> {
        let prefix = self.config.push_outbox()?.ids.prefix.as_deref().unwrap_or_default();
        let (_, change) = self.consumer.interpreter().operation(message).ok()?;
        Some(format!("{prefix}{}", change.pushed()?.id.as_ref()?))
    }
}

impl Receiver {
    /// Looks up a message in the consumer's tables.
    pub async fn delivery(&self, message: &Message, operation: Option<&Operation>) -> Answer<TracedDelivery> {
        query(self.inbox.clone()?.trace(self.consumer.marker_name(), message, operation)).await
    }

    /// Looks up a business key in the consumer's tables.
    pub async fn key(&self, key: &str) -> Answer<KeyRecords> {
        query(read_key(&self.inbox.clone()?, self.consumer.marker_name(), key)).await
    }

    /// Looks up whether the consumer's group has passed a record.
    pub async fn progress(&self, position: Position) -> Answer<Lookup> {
        let is_passed = match self.config.destinations.get(&self.consumer.source) {
            Some(source) => query(source.has_passed(&self.consumer.queue, position)).await?,
            None => false,
        };
        let queue = position.partition.unsigned_abs();
        let offset = position.offset.unsigned_abs();
        Ok(Lookup::Stored { unit: "partition", queue, offset, is_passed })
    }

    /// Looks for an event in the consumer's queue.
    pub async fn queue(&self, event_id: &str, timeout: Duration) -> Answer<Lookup> {
        let Some(source) = self.config.destinations.get(&self.consumer.source) else {
            return Ok(Lookup::Unknown("the consumer's source is not in the config"));
        };
        query_within(timeout, source.find(&self.consumer.queue, event_id)).await
    }
}

/// Like [`query_within`], with the timeout of one lookup of a trace.
pub(crate) async fn query<T, E: Into<anyhow::Error>>(
    future: impl Future<Output = Result<T, E>>,
) -> Answer<T> {
    query_within(lookup::trace_timeout(), future).await
}

/// Runs a query with a timeout, and classifies its error.
pub async fn query_within<T, E: Into<anyhow::Error>>(
    timeout: Duration,
    future: impl Future<Output = Result<T, E>>,
) -> Answer<T> {
    let answer = tokio::time::timeout(timeout, future).await.map_err(|_| {
        let text = format!("no answer within {} s; {}", timeout.as_secs_f32(), lookup::ADVICE);
        QueryError { reason: Reason::TimedOut, text }
    });
    answer?.map_err(|error| failure(&error.into()))
}

fn failure(error: &anyhow::Error) -> QueryError {
    let reason = match error.chain().find_map(|cause| cause.downcast_ref::<StoreError>()) {
        Some(StoreError::Contended(_)) => Reason::TimedOut,
        Some(StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_)) => Reason::BadSchema,
        Some(StoreError::Unavailable(_) | StoreError::CommitUnknown(_)) | None => Reason::Unavailable,
    };
    QueryError { reason, text: format!("{error:#}") }
}

impl fmt::Display for QueryError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)
    }
}

impl std::error::Error for QueryError {}
