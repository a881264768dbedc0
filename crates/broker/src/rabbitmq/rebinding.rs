//! Declares the configured bindings again on each new connection, before anything is published on it.
//!
//! The `mandatory` flag reports only a message that reaches no queue at all. If one of several queues has lost its
//! binding, the broker confirms every message, and that queue gets none. AMQP cannot list bindings, but `queue.bind` is
//! idempotent, so declaring them is the only way to make sure of them.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consign_amqp::{Channel, ChannelError, Connection, FieldTable};
use tokio::sync::watch;
use tokio::time::timeout;

use super::Topology;
use super::connection::ConnectionWatch;

/// The timeout of one binding. Publishing starts without the remaining ones if the broker does not answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between attempts while a binding fails.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// AMQP's `ACCESS_REFUSED`.
const ACCESS_REFUSED: u16 = 403;

/// The bindings of the queues that consign declares to the exchange that it publishes to.
#[derive(Debug, Default)]
pub(super) struct OwnBindings {
    exchange: String,
    bindings: Vec<QueueBinding>,
    /// Why a queue may be missing messages, as of the last attempt.
    failure: Mutex<Option<String>>,
}

#[derive(Debug)]
struct QueueBinding {
    queue: String,
    key: String,
    arguments: FieldTable,
}

impl OwnBindings {
    pub fn of(topology: &Topology, exchange: &str) -> Self {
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
            }));
        }
        Self { exchange: exchange.to_owned(), bindings, failure: Mutex::default() }
    }

    pub fn failure(&self) -> Option<String> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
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
            while self.failure().is_some() && timeout(RETRY_INTERVAL, connection.closed()).await.is_err() {
                self.declare(&connection).await;
            }
            connection.closed().await;
            bound.send_replace(None);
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
            match timeout(CALL_TIMEOUT, self.bind(binding, connection, &mut channel)).await {
                Ok(Ok(())) => {}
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
        let previous = std::mem::replace(
            &mut *self.failure.lock().unwrap_or_else(PoisonError::into_inner),
            failure.clone(),
        );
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

    /// Declares one binding. `channel` is reused until an error closes it.
    async fn bind(
        &self,
        QueueBinding { queue, key, arguments }: &QueueBinding,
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
