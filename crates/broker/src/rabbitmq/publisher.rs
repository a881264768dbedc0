//! Publishes to one exchange with publisher confirms.
//!
//! A message takes one of two paths. Ordinary messages share the *window* channels, with many in flight at once.
//! But RabbitMQ answers some bad messages by closing the channel, which leaves all others on it unconfirmed. So a
//! suspected message, or the probe of a routing key that was denied, goes alone through the `Quarantine`.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use consign_amqp::{ConnectOptions, Connection, Publication, Publisher};
use consign_core::event::Event;
use consign_core::lease::Publish;
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, PublishMode, Readiness};
use consign_failpoint as failpoint;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use super::Topology;
use super::connection::{ConnectionWatch, ReconnectBackoff, Supervisor, with_causes};
use super::denied_keys::{DeniedKeys, KeyPermission};
use super::mapping::{Mapping, text_headers};
use super::outcome::{Overlap, is_denied_key, outcome};
use super::properties;
use super::rebinding::OwnBindings;
use super::server::ServerRelease;
use crate::envelope::WireMessage;

/// Maximum number of publisher channels. More channels do not increase throughput.
pub const CHANNELS_MAX: u8 = 4;

/// Options of a [`RabbitMqDestination`].
#[derive(Clone, Debug)]
pub struct DestinationOptions {
    /// The broker's address and credentials.
    pub connect: ConnectOptions,
    /// The exchange; empty for the default exchange, whose routing keys are queue names.
    pub exchange: String,
    /// The number of publisher channels, 1 to [`CHANNELS_MAX`]. Raise it only if one limits throughput.
    pub channels: u8,
    /// The default `content_type` of the messages; see [`crate::envelope::content_type`].
    pub content_type: String,
    /// The CloudEvents source.
    pub source: Arc<str>,
    /// Maximum body size; larger messages are rejected without being sent. `None` uses the default of the
    /// broker's version. Set this if you changed the broker's `max_message_size`.
    pub message_bytes_max: Option<usize>,
    /// Omits the CloudEvents attributes, the headers for the aggregate and the business key, `timestamp` and
    /// `app_id`. That saves RabbitMQ about a fifth of its time, but consign's own consumers need those headers.
    pub lean_properties: bool,
    /// The declared queues. Their bindings to `exchange` are declared again before the destination publishes on a new
    /// connection, because the broker confirms a message that reaches only some of its queues.
    pub topology: Topology,
}

impl DestinationOptions {
    /// Returns options that publish JSON messages to `exchange` on one channel.
    pub fn new(connect: ConnectOptions, exchange: impl Into<String>) -> Self {
        Self {
            connect,
            exchange: exchange.into(),
            channels: 1,
            content_type: "application/json".to_owned(),
            source: "consign".into(),
            message_bytes_max: None,
            lean_properties: false,
            topology: Topology::default(),
        }
    }

    pub(super) fn mapping(&self) -> Mapping {
        Mapping {
            exchange: self.exchange.clone(),
            content_type: self.content_type.clone(),
            source: Arc::clone(&self.source),
            headers_bytes_max: self.connect.frame_max as usize,
            is_lean: self.lean_properties,
        }
    }
}

/// Returns the message that would be published for an event, without connecting.
pub fn preview(options: &DestinationOptions, event: &Event, key: &str) -> Result<WireMessage, String> {
    let publication = options.mapping().publication(event, key.into())?;
    check_size(&publication, options.message_bytes_max.unwrap_or(usize::MAX))?;
    let Publication { exchange, routing_key, properties, body } = publication;
    Ok(WireMessage {
        address: if exchange.is_empty() {
            vec![("queue", routing_key)]
        } else {
            vec![("exchange", exchange), ("routing_key", routing_key)]
        },
        key: None,
        headers: text_headers(&properties.headers),
        properties: properties::list(properties),
        body: Some(body.into()),
    })
}

fn check_size(publication: &Publication, limit: usize) -> Result<(), String> {
    let bytes = publication.body.len();
    if bytes > limit {
        return Err(format!(
            "the payload has {bytes} bytes, but the broker accepts at most {limit}: shrink it, or raise \
             the broker's max_message_size and the destination's message_bytes_max"
        ));
    }
    Ok(())
}

/// A destination that publishes persistent messages to one exchange, with the `mandatory` flag and confirms.
#[derive(Debug)]
pub struct RabbitMqDestination {
    mapping: Mapping,
    origin: Instant,
    supervisor: Supervisor,
    message_bytes_max: Arc<AtomicUsize>,
    /// The channels for ordinary messages. An entry is `None` while its channel is being opened.
    window: Vec<watch::Receiver<Option<Publisher>>>,
    /// One lock for each window channel. It is fair, so messages that wait for the channel keep their order.
    send_order_locks: [Semaphore; CHANNELS_MAX as usize],
    quarantine: Quarantine,
    /// The bindings to declare on each new connection.
    bindings: Arc<OwnBindings>,
    denied_keys: DeniedKeys,
    /// The tasks that keep the bindings and the publisher channels. They stop when the destination is dropped.
    _tasks: JoinSet<()>,
}

impl RabbitMqDestination {
    /// Starts connecting in the background. `origin` is the zero point of the relay's monotonic clock. Must
    /// be called on a tokio runtime.
    pub fn new(options: DestinationOptions, origin: Instant) -> Self {
        let mapping = options.mapping();
        let DestinationOptions { connect, channels, message_bytes_max, topology, .. } = options;
        let supervisor = Supervisor::start(connect.clone(), "publisher");
        // Until a connection shows the broker's version, assume the oldest one, which has the highest limit.
        let limit = Arc::new(AtomicUsize::new(
            message_bytes_max.unwrap_or_else(|| ServerRelease::rabbitmq(3, 10).message_bytes_max()),
        ));

        // The channels get a connection from `OwnBindings::keep`, which first declares the bindings on it.
        let bindings = Arc::new(OwnBindings::of(&topology, &mapping.exchange, connect.clone()));
        let (bound, connections) = watch::channel(None);
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&bindings).keep(supervisor.connection(), bound));
        let mut window = Vec::new();
        for _ in 0..channels.clamp(1, CHANNELS_MAX) {
            let (slot, receiver) = watch::channel(None);
            let default_limit = message_bytes_max.is_none().then(|| Arc::clone(&limit));
            tasks.spawn(keep_channel(ConnectionWatch(connections.clone()), slot, default_limit));
            window.push(receiver);
        }

        Self {
            mapping,
            origin,
            supervisor,
            message_bytes_max: limit,
            window,
            send_order_locks: std::array::from_fn(|_| Semaphore::new(1)),
            quarantine: Quarantine::new(connect),
            bindings,
            denied_keys: DeniedKeys::default(),
            _tasks: tasks,
        }
    }

    /// Returns why a queue of the topology may be missing messages now.
    pub fn binding_failure(&self) -> Option<String> {
        self.bindings.failure()
    }

    fn message(&self, publish: Publish) -> Result<Publication, Outcome> {
        let rejected = |reason| Outcome::Rejected { reason };
        let publication = self.mapping.publication(&publish.event, publish.route.key).map_err(rejected)?;
        check_size(&publication, self.message_bytes_max.load(Ordering::Relaxed)).map_err(rejected)?;
        Ok(publication)
    }

    /// Returns the channel of an aggregate, because RabbitMQ keeps the order only within one channel. Events without
    /// an aggregate id share the first channel, because a source table's sequence may order them.
    fn channel_of(&self, event: &Event) -> usize {
        let number = match &event.aggregate.id {
            Some(id) if self.window.len() > 1 => {
                BuildHasherDefault::<DefaultHasher>::default().hash_one(id).to_le_bytes()[0].into()
            }
            Some(_) | None => 0,
        };
        number % self.window.len()
    }

    async fn publish_in_window(
        &self,
        publication: Publication,
        channel: usize,
        deadline: Instant,
    ) -> Outcome {
        let opened = timeout_at(deadline, async {
            let turn = self.send_order_locks[channel]
                .acquire()
                .await
                .map_err(|_| "the destination is closed".to_owned())?;
            Ok((turn, self.window_channel(channel).await?))
        });
        let (turn, publisher) = match opened.await {
            Ok(Ok(opened)) => opened,
            Ok(Err(reason)) => return refused(reason),
            Err(_) => return refused("no channel was open before the publish deadline".to_owned()),
        };
        let publishing = publisher.publish(publication, deadline);
        drop(turn);
        // The message is now queued for the socket or already written.
        failpoint::pass("publish.before_confirm");
        let verdict = publishing.await;
        let other_channels = if self.window.len() == 1 { Overlap::Alone } else { Overlap::WithOthers };
        outcome(verdict, publisher.id(), publisher.ended(), other_channels)
    }

    /// Returns a publisher channel. Waits if it is being reopened on a ready connection.
    async fn window_channel(&self, channel: usize) -> Result<Publisher, String> {
        let slot = &self.window[channel];
        if let Some(publisher) = clone_if_open(slot.borrow().as_ref()) {
            return Ok(publisher);
        }
        let mut slot = slot.clone();
        let mut readiness = self.supervisor.readiness();
        loop {
            if let Some(publisher) = clone_if_open(slot.borrow_and_update().as_ref()) {
                return Ok(publisher);
            }
            if let Readiness::Unavailable(reason) = &*readiness.borrow_and_update() {
                return Err(reason.clone());
            }
            tokio::select! {
                Ok(()) = slot.changed() => {}
                Ok(()) = readiness.changed() => {}
                else => return Err("the destination is closed".to_owned()),
            }
        }
    }
}

fn clone_if_open(publisher: Option<&Publisher>) -> Option<Publisher> {
    publisher.filter(|publisher| publisher.is_open()).cloned()
}

impl Destination for RabbitMqDestination {
    async fn publish(&self, mode: PublishMode, mut publish: Publish) -> Outcome {
        if mode == PublishMode::Quarantine {
            // A quarantined event was in flight when a channel closed, so the broker may already have it.
            Arc::make_mut(&mut publish.event).mark_repeat();
        }
        let deadline = self.origin + publish.deadline.since_origin();
        let channel = self.channel_of(&publish.event);
        let publication = match self.message(publish) {
            Ok(publication) => publication,
            Err(rejected) => return rejected,
        };
        let key = publication.routing_key.clone();
        let is_alone = match self.denied_keys.check(&key) {
            KeyPermission::Denied(denial) => return denial,
            KeyPermission::Probe => true,
            KeyPermission::NotDenied => mode == PublishMode::Quarantine,
        };
        let outcome = if is_alone {
            self.quarantine.publish(publication, &self.bindings, deadline).await
        } else {
            self.publish_in_window(publication, channel, deadline).await
        };
        if is_alone || is_denied_key(&outcome) {
            self.denied_keys.record(key, &outcome);
        }
        outcome
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        let mut readiness = self.supervisor.readiness();
        let mut slots = self.window.clone();
        loop {
            let now = match &*readiness.borrow_and_update() {
                Readiness::Accepting if !slots.iter_mut().any(is_open) => {
                    Readiness::Unavailable("no channel is open yet".to_owned())
                }
                now => now.clone(),
            };
            if now != *known {
                return now;
            }
            // These futures cannot fail: the senders live as long as `self`.
            tokio::select! {
                _ = readiness.changed() => {}
                () = any_changed(&mut slots) => {}
            }
        }
    }
}

fn is_open(slot: &mut watch::Receiver<Option<Publisher>>) -> bool {
    slot.borrow_and_update().as_ref().is_some_and(Publisher::is_open)
}

async fn any_changed(slots: &mut [watch::Receiver<Option<Publisher>>]) {
    let mut changes: Vec<_> = slots.iter_mut().map(|slot| Box::pin(slot.changed())).collect();
    std::future::poll_fn(|context| {
        if changes.iter_mut().any(|change| change.as_mut().poll(context).is_ready()) {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

/// Keeps an open publisher channel in `slot`, reopening it after a reconnect or after the broker closes it. If
/// `limit` is given, sets it to the default message size limit of each broker that it connects to.
async fn keep_channel(
    mut connections: ConnectionWatch,
    slot: watch::Sender<Option<Publisher>>,
    limit: Option<Arc<AtomicUsize>>,
) {
    /// A channel that lasted this long is reopened without delay.
    const HEALTHY_AFTER: Duration = Duration::from_secs(1);
    /// Maximum delay before reopening. It can be short because poison messages move to quarantine.
    const PAUSE_MAX: Duration = Duration::from_millis(500);

    let mut backoff = ReconnectBackoff::new();
    while let Some(connection) = connections.next().await {
        if let Some(limit) = &limit {
            limit.store(ServerRelease::new(connection.server()).message_bytes_max(), Ordering::Relaxed);
        }

        let opened_at = Instant::now();
        let why = match connection.open_publisher().await {
            Ok(publisher) => {
                slot.send_replace(Some(publisher.clone()));
                publisher.closed().await
            }
            Err(error) => error,
        };
        slot.send_replace(None);

        if !connection.is_open() {
            backoff.reset();
            continue;
        }
        tracing::warn!(
            incarnation = connection.incarnation(), reason = %why,
            "a publisher channel was closed"
        );
        if opened_at.elapsed() > HEALTHY_AFTER {
            backoff.reset();
        } else {
            sleep(backoff.pause().min(PAUSE_MAX)).await;
        }
    }
}

/// Publishes suspected poison messages one at a time on a dedicated connection, so that any error can be
/// attributed to that message and affects no others.
#[derive(Debug)]
struct Quarantine {
    options: ConnectOptions,
    turn: Semaphore,
    publisher: Mutex<Option<Publisher>>,
}

impl Quarantine {
    fn new(mut options: ConnectOptions) -> Self {
        options.connection_name.get_or_insert_with(|| "consign quarantine".to_owned());
        Self { options, turn: Semaphore::new(1), publisher: Mutex::new(None) }
    }

    async fn publish(&self, publication: Publication, bindings: &OwnBindings, deadline: Instant) -> Outcome {
        let prepared = timeout_at(deadline, async {
            let turn = self.turn.acquire().await.map_err(|_| "the destination is closed".to_owned())?;
            Ok::<_, String>((turn, self.open(bindings).await?))
        });
        let (turn, publisher) = match prepared.await {
            Ok(Ok(prepared)) => prepared,
            Ok(Err(reason)) => return refused(reason),
            Err(_) => {
                return refused("the quarantine channel was not free before the publish deadline".to_owned());
            }
        };

        let verdict = publisher.publish(publication, deadline).await;
        let ended = publisher.ended();
        let id = publisher.id();

        // Do not reuse a channel with an outstanding confirm: the next message must be alone on it.
        let has_no_pending_confirm = matches!(
            verdict,
            consign_amqp::Verdict::Acked { .. }
                | consign_amqp::Verdict::Nacked
                | consign_amqp::Verdict::Returned { .. }
                | consign_amqp::Verdict::NotSent { .. }
        );
        if has_no_pending_confirm && publisher.is_open() {
            self.slot().replace(publisher);
        }
        drop(turn);
        outcome(verdict, id, ended, Overlap::Alone)
    }

    async fn open(&self, bindings: &OwnBindings) -> Result<Publisher, String> {
        if let Some(publisher) = self.slot().take().filter(Publisher::is_open) {
            return Ok(publisher);
        }
        let connection = Connection::open(&self.options).await.map_err(|error| with_causes(&error))?;
        bindings.declare(&connection).await;
        // The publisher keeps the connection open after this handle is dropped.
        connection.open_publisher().await.map_err(|error| error.to_string())
    }

    fn slot(&self) -> std::sync::MutexGuard<'_, Option<Publisher>> {
        self.publisher.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refused(reason: String) -> Outcome {
    Outcome::Refused { reason, retry_after: None }
}
