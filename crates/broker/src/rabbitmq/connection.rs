//! A supervised connection that reconnects indefinitely and reports whether the broker accepts publishes.
//!
//! Each RabbitMQ destination and source owns a [`Supervisor`], and gets the current connection from a
//! [`ConnectionWatch`]. The *incarnation* in the log is a connection's sequence number within this process.

use std::time::Duration;

use consign_amqp::{ConnectError, ConnectOptions, Connection};
use consign_core::ports::{Readiness, SourceFailure};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::server::ServerRelease;

/// The backoff is reset after a connection has lasted this long.
const HEALTHY_AFTER: Duration = Duration::from_secs(10);

/// How long to wait for the broker to confirm that a connection is closed.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// Backoff with decorrelated jitter, so that clients do not all reconnect at once. Each delay is random,
/// between the floor and three times the previous delay.
#[derive(Debug)]
pub(super) struct ReconnectBackoff {
    previous: Duration,
}

impl ReconnectBackoff {
    const FLOOR: Duration = Duration::from_millis(100);
    const CAP: Duration = Duration::from_secs(5);

    pub fn new() -> Self {
        Self { previous: Self::FLOOR }
    }

    pub fn reset(&mut self) {
        self.previous = Self::FLOOR;
    }

    /// Returns the next delay.
    pub fn pause(&mut self) -> Duration {
        self.pause_at(fraction())
    }

    fn pause_at(&mut self, fraction: f64) -> Duration {
        let ceiling = (self.previous * 3).min(Self::CAP);
        self.previous = Self::FLOOR + ceiling.saturating_sub(Self::FLOOR).mul_f64(fraction);
        self.previous
    }
}

/// Returns a random number from 0 up to, but not including, 1.
fn fraction() -> f64 {
    let mut bits = [0; 4];
    getrandom::fill(&mut bits).expect("the system's random number generator failed");
    f64::from(u32::from_le_bytes(bits)) / (f64::from(u32::MAX) + 1.0)
}

/// Keeps one connection open until the supervisor is dropped.
#[derive(Debug)]
pub(super) struct Supervisor {
    connection: watch::Receiver<Option<Connection>>,
    readiness: watch::Receiver<Readiness>,
    task: JoinHandle<()>,
}

impl Supervisor {
    /// Starts connecting. `purpose` becomes part of the connection name, unless the options set a name.
    pub fn start(options: ConnectOptions, purpose: &str) -> Self {
        Self::start_reporting(options, purpose, SourceFailure::default())
    }

    /// Like [`Self::start`], and records each failure to connect in `failure`.
    pub fn start_reporting(mut options: ConnectOptions, purpose: &str, failure: SourceFailure) -> Self {
        options.connection_name.get_or_insert_with(|| format!("consign {purpose}"));
        let (connections, connection) = watch::channel(None);
        let (readiness_sender, readiness) =
            watch::channel(Readiness::Unavailable("not connected yet".to_owned()));
        let reconnector = Reconnector {
            options,
            connections,
            readiness: readiness_sender,
            backoff: ReconnectBackoff::new(),
            last_logged: String::new(),
            failure,
        };
        Self { connection, readiness, task: tokio::spawn(reconnector.run()) }
    }

    pub fn connection(&self) -> ConnectionWatch {
        ConnectionWatch(self.connection.clone())
    }

    pub fn readiness(&self) -> watch::Receiver<Readiness> {
        self.readiness.clone()
    }

    pub fn server(&self) -> Option<ServerRelease> {
        self.connection.borrow().as_ref().map(|connection| ServerRelease::new(connection.server()))
    }

    /// Sends all queued frames, closes the connection and stops reconnecting.
    pub async fn close(&self) {
        self.task.abort();
        let connection = self.connection.borrow().clone();
        if let Some(connection) = connection {
            let reason = connection.close(CLOSE_LIMIT).await;
            tracing::debug!(incarnation = connection.incarnation(), %reason, "connection closed");
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone, Debug)]
pub(super) struct ConnectionWatch(pub watch::Receiver<Option<Connection>>);

impl ConnectionWatch {
    /// Waits for an open connection. Returns `None` if the supervisor was dropped.
    pub async fn next(&mut self) -> Option<Connection> {
        let open = |connection: &Option<Connection>| connection.as_ref().is_some_and(Connection::is_open);
        self.0.wait_for(open).await.ok().and_then(|connection| connection.clone())
    }
}

/// The supervisor's task, which opens a new connection whenever the last one has ended.
struct Reconnector {
    options: ConnectOptions,
    connections: watch::Sender<Option<Connection>>,
    readiness: watch::Sender<Readiness>,
    backoff: ReconnectBackoff,
    /// The last failure that was logged, so that an outage produces only one log line.
    last_logged: String,
    failure: SourceFailure,
}

impl Reconnector {
    async fn run(mut self) {
        loop {
            match Connection::open(&self.options).await {
                Ok(connection) => self.monitor(connection).await,
                Err(error) => self.record_failure(&error),
            }
            sleep(self.backoff.pause()).await;
        }
    }

    /// Announces the connection and tracks its readiness until it closes.
    async fn monitor(&mut self, connection: Connection) {
        let server = connection.server();
        tracing::info!(
            broker = %self.options,
            incarnation = connection.incarnation(),
            product = %server.product,
            version = %server.version,
            "connected"
        );
        self.last_logged.clear();

        let opened_at = Instant::now();
        let mut blocked = connection.blocked();
        self.connections.send_replace(Some(connection.clone()));
        let reason = loop {
            let now = match &*blocked.borrow_and_update() {
                None => Readiness::Accepting,
                Some(reason) => Readiness::Unavailable(format!("blocked by the broker: {reason}")),
            };
            self.set_readiness(now);
            tokio::select! {
                reason = connection.closed() => break reason,
                Ok(()) = blocked.changed() => {}
            }
        };

        tracing::warn!(
            broker = %self.options, incarnation = connection.incarnation(), %reason,
            "connection ended"
        );
        self.set_readiness(Readiness::Unavailable(format!("the connection ended: {reason}")));
        self.connections.send_replace(None);
        if opened_at.elapsed() > HEALTHY_AFTER {
            self.backoff.reset();
        }
    }

    fn record_failure(&mut self, error: &ConnectError) {
        let reason = with_causes(error);
        let fix = connect_advice(error);
        self.failure.set(Some(format!("{reason}; {fix}")));
        if reason != self.last_logged {
            match error {
                ConnectError::AuthenticationRefused { .. } | ConnectError::VirtualHostRefused { .. } => {
                    tracing::error!(
                        broker = %self.options, %reason, fix,
                        "the broker denied access to this user"
                    );
                }
                _ => {
                    tracing::warn!(
                        broker = %self.options, %reason, fix,
                        "cannot connect to the broker; retrying"
                    );
                }
            }
            self.last_logged.clone_from(&reason);
        }
        self.set_readiness(Readiness::Unavailable(reason));
    }

    /// Publishes the readiness if it has changed. A mere change of the reason for being unavailable is not
    /// logged.
    fn set_readiness(&self, now: Readiness) {
        self.readiness.send_if_modified(|known| {
            let differs = *known != now;
            if differs {
                if matches!(
                    (&*known, &now),
                    (Readiness::Accepting, Readiness::Unavailable(_)) | (_, Readiness::Accepting)
                ) {
                    let readiness = match &now {
                        Readiness::Accepting => "accepting",
                        Readiness::Unavailable(reason) => reason,
                    };
                    tracing::info!(broker = %self.options, readiness, "broker availability changed");
                }
                *known = now;
            }
            differs
        });
    }
}

/// Formats an error with its chain of sources.
pub(super) fn with_causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}

pub(super) fn connect_advice(error: &ConnectError) -> &'static str {
    match error {
        ConnectError::AuthenticationRefused { .. } => "correct the user or the password",
        ConnectError::VirtualHostRefused { .. } => {
            "create the virtual host or correct its name, and grant the user access with rabbitmqctl \
             set_permissions"
        }
        ConnectError::Closed { .. } => {
            "raise the limit named in the error, or wait until the broker has started"
        }
        ConnectError::Tls(_) => {
            "correct the certificates (tls_ca_file, tls_client_cert_file, tls_client_key_file), or use the \
             broker's TLS port (5671 by default)"
        }
        ConnectError::Mechanism { .. } => {
            "enable the PLAIN mechanism on the broker, or configure a client certificate"
        }
        ConnectError::Protocol(_) => {
            "use the broker's AMQP 0-9-1 port: 5672 with amqp://, or 5671 with amqps://"
        }
        _ => "start the broker, or correct its address",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_from_a_tenth_of_a_second_to_five_seconds_at_most() {
        let mut backoff = ReconnectBackoff::new();

        let longest: Vec<_> = (0..6).map(|_| backoff.pause_at(1.0).as_millis()).collect();

        assert_eq!(longest, [300, 900, 2700, 5000, 5000, 5000]);
        assert_eq!(backoff.pause_at(0.0), ReconnectBackoff::FLOOR);
        assert_eq!(backoff.pause_at(1.0).as_millis(), 300, "a short delay lowers the next ceiling");
    }

    #[test]
    fn a_reset_restores_the_shortest_delay() {
        let mut backoff = ReconnectBackoff::new();
        for _ in 0..5 {
            backoff.pause_at(1.0);
        }

        backoff.reset();

        assert_eq!(backoff.pause_at(1.0).as_millis(), 300);
    }
}
