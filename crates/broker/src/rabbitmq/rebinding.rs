//! Declares the configured bindings again on each new connection, before anything is published on it.
//!
//! The `mandatory` flag reports only a message that reaches no queue at all. If one of several queues has lost its
//! binding, the broker confirms every message, and that queue gets none. AMQP cannot list bindings, but `queue.bind` is
//! idempotent, so declaring them is the only way to make sure of them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use consign_amqp::{Channel, ChannelError, ConnectOptions, Connection, FieldTable};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Topology;
use super::connection::{ConnectionWatch, with_causes};
use super::outcome::caused_by_request;

/// The timeout of one binding. Publishing starts without the remaining ones if the broker does not answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between attempts while a binding fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// AMQP's `ACCESS_REFUSED`.
const ACCESS_REFUSED: u16 = 403;

/// The bindings between a destination's exchange and the queues that consign itself declares.
#[derive(Debug)]
pub(super) struct OwnBindings {
    connect: ConnectOptions,
    exchange: String,
    bindings: Vec<QueueBinding>,
    /// Why a queue may be missing messages, as of the last attempt.
    failure: watch::Sender<Option<String>>,
}

#[derive(Debug)]
struct QueueBinding {
    queue: String,
    key: String,
    arguments: FieldTable,
    /// Whether the broker has closed a connection because of this binding. Until it succeeds, it gets a connection of
    /// its own, or no connection would live long enough to publish.
    closes_connection: AtomicBool,
}

impl OwnBindings {
    pub fn of(topology: &Topology, exchange: &str, connect: ConnectOptions) -> Self {
        let mut bindings = Vec::new();
        for queue in topology.queues.iter().filter(|queue| !queue.external) {
            let by_key = queue.bindings.iter().map(|it| (&it.exchange, it.key.clone(), FieldTable::new()));
            let by_headers =
                queue.headers_bindings.iter().map(|it| (&it.exchange, String::new(), it.arguments.clone()));
            let to_exchange = by_key.chain(by_headers).filter(|(source, ..)| *source == exchange);
            bindings.extend(to_exchange.map(|(_, key, arguments)| QueueBinding {
                queue: queue.name.clone(),
                key,
                arguments,
                closes_connection: AtomicBool::new(false),
            }));
        }
        let connect = ConnectOptions { connection_name: Some("consign bindings".into()), ..connect };
        Self { connect, exchange: exchange.to_owned(), bindings, failure: watch::Sender::new(None) }
    }

    pub fn failure(&self) -> Option<String> {
        self.failure.borrow().clone()
    }

    /// Passes each new connection on to `bound` once its bindings are declared or have failed. A failure does not stop
    /// publishing, because all other queues would then wait for the one that is missing.
    pub async fn keep(
        self: Arc<Self>,
        mut connections: ConnectionWatch,
        bound: watch::Sender<Option<Connection>>,
    ) {
        while let Some(connection) = connections.next().await {
            self.declare(&connection).await;
            bound.send_replace(Some(connection.clone()));
            while self.is_retry_due(&connection).await {
                self.declare(&connection).await;
            }
            bound.send_replace(None);
        }
    }

    /// Waits until a binding has failed, and then for the retry interval. Returns false if the connection ends
    /// first. The failure may also come from the publisher's second connection, for suspected messages, which calls
    /// `declare` too.
    async fn is_retry_due(&self, connection: &Connection) -> bool {
        let due = async {
            let has_failed = self.failure.subscribe().wait_for(Option::is_some).await.is_ok();
            sleep(RETRY_INTERVAL).await;
            has_failed
        };
        tokio::select! {
            _ = connection.closed() => false,
            has_failed = due => has_failed,
        }
    }

    /// Declares all bindings, and records and logs the result.
    pub async fn declare(&self, connection: &Connection) {
        let exchange = &self.exchange;
        let mut channel = None;
        let mut denial = None;
        let mut failure = None;
        for binding in &self.bindings {
            let queue = &binding.queue;
            if binding.closes_connection.load(Ordering::Relaxed) {
                let error = self.bind_on_own_connection(binding).await.err();
                binding.closes_connection.store(error.is_some(), Ordering::Relaxed);
                failure = failure.or(error.map(|error| format!("queue {queue:?}: {error}")));
                continue;
            }

            match timeout(CALL_TIMEOUT, self.bind(binding, connection, &mut channel)).await {
                Ok(Ok(())) => {}
                Ok(Err(ChannelError::ConnectionLost(end))) if caused_by_request(&end) => {
                    binding.closes_connection.store(true, Ordering::Relaxed);
                    failure = Some(format!("queue {queue:?}: {}", ChannelError::ConnectionLost(end)));
                    break;
                }
                // The next connection starts again.
                Ok(Err(ChannelError::ConnectionLost(_))) => return,
                Ok(Err(error)) if error.code() == Some(ACCESS_REFUSED) => denial = Some(error),
                Ok(Err(error)) => failure = failure.or(Some(format!("queue {queue:?}: {error}"))),
                Err(_) => {
                    failure = Some(format!("queue {queue:?}: no response within {CALL_TIMEOUT:?}"));
                    break;
                }
            }
        }

        // An account that may only publish is a valid setup, so this is no failure.
        if let Some(reason) = denial {
            tracing::warn!(
                exchange, %reason,
                "this account may not bind queues, so a queue that loses its binding would miss events unnoticed; \
                 grant it write on the queues and read on the exchange, or set declared_elsewhere on the queues"
            );
        }

        let previous = self.failure.send_replace(failure.clone());
        match failure {
            _ if failure == previous => {}
            Some(reason) => tracing::error!(
                exchange,
                reason,
                "cannot bind a configured queue, so it may miss events that other queues receive; run `consign \
                 topology apply`, or remove the queue from the config"
            ),
            None => tracing::info!(exchange, "all configured queues are bound again"),
        }
    }

    /// Declares one binding on a connection that nothing else uses.
    async fn bind_on_own_connection(&self, binding: &QueueBinding) -> Result<(), String> {
        let attempt = async {
            let connection = Connection::open(&self.connect).await.map_err(|error| with_causes(&error))?;
            let result = self.bind(binding, &connection, &mut None).await;
            connection.close(CALL_TIMEOUT).await;
            result.map_err(|error| error.to_string())
        };
        timeout(CALL_TIMEOUT, attempt)
            .await
            .unwrap_or_else(|_| Err(format!("no response within {CALL_TIMEOUT:?}")))
    }

    /// Declares one binding. `channel` is reused until an error closes it.
    async fn bind(
        &self,
        QueueBinding { queue, key, arguments, .. }: &QueueBinding,
        connection: &Connection,
        channel: &mut Option<Channel>,
    ) -> Result<(), ChannelError> {
        let open = match channel.take() {
            Some(open) => open,
            None => connection.open_channel().await?,
        };
        open.queue_bind(queue, &self.exchange, key, arguments).await?;
        *channel = Some(open);
        Ok(())
    }
}
