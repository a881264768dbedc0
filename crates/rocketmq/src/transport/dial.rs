//! Opens connections: TCP with `TCP_NODELAY`, optional TLS, and the HTTP/2 handshake.

use std::time::Duration;

use consign_socket::Tls;
use consign_socket::addresses::{Failed, NEXT_ADDRESS_AFTER, connect_with, resolve_shuffled};
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::body::Body;

use crate::error::StartError;
use crate::options::{Address, Options};

/// Idle time before a keepalive ping, which detects dead connections (apache/rocketmq-clients#872). It
/// exceeds the heartbeat interval so that a healthy connection is never pinged, because proxies penalize
/// pings without calls.
const PING_AFTER: Duration = Duration::from_secs(15);
const PING_TIMEOUT: Duration = Duration::from_secs(5);
/// HTTP/2 receive windows, sized for a few maximum-size messages.
const STREAM_WINDOW: u32 = 8 << 20;
const CONNECTION_WINDOW: u32 = 32 << 20;

/// Opens connections.
#[derive(Clone)]
pub(crate) struct Dialer {
    tls: Option<Tls>,
    timeout: Duration,
}

impl Dialer {
    pub(crate) async fn new(options: &Options) -> Result<Self, StartError> {
        let tls = match &options.tls {
            None => None,
            Some(tls) => {
                Some(Tls::load(tls, Some("h2")).await.map_err(|error| StartError::Tls(error.to_string()))?)
            }
        };
        Ok(Self { tls, timeout: options.connection_timeout })
    }

    pub(super) fn is_secure(&self) -> bool {
        self.tls.is_some()
    }

    pub(super) async fn dial(&self, address: &Address) -> Result<SendRequest<Body>, String> {
        let dialed = tokio::time::timeout(self.timeout, self.open(address)).await;
        dialed
            .unwrap_or_else(|_| Err(format!("connecting timed out after {:?}", self.timeout)))
            .map_err(|reason| format!("{address}: {reason}"))
    }

    async fn open(&self, address: &Address) -> Result<SendRequest<Body>, String> {
        let unreachable = |error| format!("connecting failed: {error}");
        let addresses = resolve_shuffled(&address.host, address.port).await.map_err(unreachable)?;
        let start = |stream| async move { self.start(address, stream).await.map_err(Failed::Handshake) };
        connect_with(addresses, NEXT_ADDRESS_AFTER, unreachable, start).await
    }

    async fn start(&self, address: &Address, stream: TcpStream) -> Result<SendRequest<Body>, String> {
        match &self.tls {
            Some(tls) => {
                let secured = tls.secure(&address.host, stream).await;
                handshake(secured.map_err(|error| format!("tls failed: {error}"))?).await
            }
            None => handshake(stream).await,
        }
    }
}

async fn handshake<S>(stream: S) -> Result<SendRequest<Body>, String>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let result = Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .keep_alive_interval(PING_AFTER)
        .keep_alive_timeout(PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .handshake(TokioIo::new(stream))
        .await;
    let (sender, connection) = result.map_err(|error| format!("http/2 handshake failed: {error}"))?;
    tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(%error, "connection to a proxy ended");
        }
    });
    Ok(sender)
}
