//! Opens a connection, and the channels on it.
//!
//! [`Connection::open`] connects the socket (`transport`), logs in (`handshake`), and spawns the task that owns the
//! socket from then on (`driver`). A [`Connection`] is only a handle that sends commands to that task. It never
//! reconnects: the caller opens a new one, and tells the two apart by their *incarnation* numbers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consign_socket::addresses::{Failed, connect_with, next_login_after};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::channel::Channel;
use crate::command::{ChannelLease, ConnectionCommand};
use crate::consumer::{ConsumeOptions, Consumer};
use crate::error::{ChannelError, CloseReason, ClosedBy, ConnectError};
use crate::method;
use crate::options::ConnectOptions;
use crate::publisher::Publisher;
use crate::request::fixed_method;
use crate::session::{AmqpSession, SessionSettings};

mod driver;
mod handshake;
mod transport;

use driver::SocketDriver;

/// The incarnation number of the next connection whose options do not set one.
static NEXT_INCARNATION: AtomicU64 = AtomicU64::new(1);

/// The properties that the server announced in the handshake.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerInfo {
    /// Product name, such as `RabbitMQ`.
    pub product: String,
    /// Version, such as `4.1.0`.
    pub version: String,
    /// The names of the server's enabled capabilities.
    pub capabilities: BTreeSet<String>,
}

/// An AMQP connection, shared by its clones. It closes when the last clone and channel are dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    commands: mpsc::UnboundedSender<ConnectionCommand>,
    shared: Arc<SharedConnection>,
}

#[derive(Debug)]
struct SharedConnection {
    incarnation: u64,
    server: ServerInfo,
    blocked: watch::Receiver<Option<String>>,
    closed: watch::Receiver<Option<CloseReason>>,
}

impl Connection {
    /// Connects, negotiates TLS and authenticates within [`ConnectOptions::connection_timeout`]. Must be
    /// called on a tokio runtime. If an address of the host fails or is silent, the next one is tried.
    pub async fn open(options: &ConnectOptions) -> Result<Self, ConnectError> {
        let within = options.effective_timeout();
        let deadline = Instant::now() + within;
        let addresses = with_deadline(deadline, within, "connecting", transport::resolve(options)).await?;

        let delay = next_login_after(within, addresses.len());
        let unreachable = |error| transport::socket_error(options, error);
        let connecting = connect_with(addresses, delay, unreachable, |stream| async move {
            Self::log_in(stream, options, deadline).await.map_err(|error| match error {
                ConnectError::AuthenticationRefused { .. } => Failed::Login(error),
                _ => Failed::Handshake(error),
            })
        });
        // A handshake reports its own stage at the deadline, so this limit is only for a socket that never connects.
        with_deadline(deadline + Duration::from_millis(2), within, "connecting", connecting).await
    }

    async fn log_in(
        stream: TcpStream,
        options: &ConnectOptions,
        deadline: Instant,
    ) -> Result<Self, ConnectError> {
        let within = options.effective_timeout();
        match &options.tls {
            None => Self::establish(stream, options, deadline).await,
            Some(tls) => {
                let secured = transport::start_tls(stream, options, tls);
                let stream = with_deadline(deadline, within, "the tls handshake", secured).await?;
                Self::establish(stream, options, deadline).await
            }
        }
    }

    async fn establish<S>(
        mut stream: S,
        options: &ConnectOptions,
        deadline: Instant,
    ) -> Result<Self, ConnectError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let within = options.effective_timeout();
        let negotiation = handshake::perform(&mut stream, options);
        let agreed = with_deadline(deadline, within, "the amqp handshake", negotiation).await?;
        let incarnation =
            options.incarnation.unwrap_or_else(|| NEXT_INCARNATION.fetch_add(1, Ordering::Relaxed));
        let settings = SessionSettings {
            incarnation,
            frame_max: agreed.frame_max,
            channel_max: agreed.channel_max,
            heartbeat: agreed.heartbeat,
        };
        let (commands, requests) = mpsc::unbounded_channel();
        let (block, blocked) = watch::channel(None);
        let (close, closed) = watch::channel(None);
        let session = AmqpSession::new(settings, commands.downgrade(), block, close, Instant::now());
        tokio::spawn(SocketDriver::new(stream, session, requests, agreed.unread).run());
        let shared = SharedConnection { incarnation, server: agreed.server, blocked, closed };
        Ok(Self { commands, shared: Arc::new(shared) })
    }

    /// Returns the incarnation number, which distinguishes this connection from earlier and later ones.
    pub fn incarnation(&self) -> u64 {
        self.shared.incarnation
    }

    /// Returns the server's properties.
    pub fn server(&self) -> &ServerInfo {
        &self.shared.server
    }

    /// Watches `connection.blocked`. The value is the broker's reason while it blocks publishing.
    pub fn blocked(&self) -> watch::Receiver<Option<String>> {
        self.shared.blocked.clone()
    }

    /// Returns whether the connection is still open.
    pub fn is_open(&self) -> bool {
        self.shared.closed.borrow().is_none()
    }

    /// Waits until the connection has ended. Any number of callers may wait.
    pub async fn closed(&self) -> CloseReason {
        let mut closed = self.shared.closed.clone();
        let reason = closed.wait_for(Option::is_some).await.ok().and_then(|reason| (*reason).clone());
        reason.unwrap_or_else(task_gone)
    }

    /// Closes the connection and waits at most `within` for it to end. Unwritten publishes end as
    /// [`NotSent`](crate::NotSent). Confirms that arrive before the server's reply still count.
    pub async fn close(&self, within: Duration) -> CloseReason {
        // If the task has already stopped, `closed` returns its reason.
        drop(self.commands.send(ConnectionCommand::Close { deadline: Instant::now() + within }));
        self.closed().await
    }

    /// Opens a channel for management.
    pub async fn open_channel(&self) -> Result<Channel, ChannelError> {
        Ok(Channel::new(self.lease_channel().await?))
    }

    /// Opens a channel in confirm mode.
    pub async fn open_publisher(&self) -> Result<Publisher, ChannelError> {
        let lease = self.lease_channel().await?;
        // The zero byte leaves `no-wait` unset, so that the broker replies.
        let select = fixed_method(lease.id.number, method::CONFIRM_SELECT, &[0]);
        lease.call(select, &[method::CONFIRM_SELECT_OK], None).await?;
        Ok(Publisher::new(lease))
    }

    /// Opens a channel and consumes from `queue` on it.
    pub async fn open_consumer(
        &self,
        queue: &str,
        options: ConsumeOptions,
    ) -> Result<Consumer, ChannelError> {
        let lease = self.lease_channel().await?;
        Consumer::start(lease, queue, &options).await
    }

    /// Gets a channel number from the connection's task, and waits until the server has opened that channel.
    async fn lease_channel(&self) -> Result<ChannelLease, ChannelError> {
        let (reply, leased) = oneshot::channel();
        if self.commands.send(ConnectionCommand::OpenChannel { reply }).is_err() {
            return Err(self.lost());
        }
        let channel = leased.await.unwrap_or_else(|_| Err(self.lost()))?;
        channel.opened.await.unwrap_or_else(|_| Err(self.lost()))?;
        Ok(channel.lease)
    }

    fn lost(&self) -> ChannelError {
        let reason = self.shared.closed.borrow().clone();
        ChannelError::ConnectionLost(reason.unwrap_or_else(task_gone))
    }
}

async fn with_deadline<T>(
    deadline: Instant,
    after: Duration,
    stage: &'static str,
    work: impl Future<Output = Result<T, ConnectError>>,
) -> Result<T, ConnectError> {
    timeout_at(deadline, work).await.unwrap_or(Err(ConnectError::Timeout { after, stage }))
}

fn task_gone() -> CloseReason {
    CloseReason { code: 0, text: "the connection's task has stopped".to_owned(), by: ClosedBy::Network }
}

#[cfg(test)]
mod tests;
