//! HTTP/1.1 connections that track whether a request was written, and block writes after its deadline.
//!
//! A `Host` checks the provider's addresses, connects directly or through a proxy, and pools idle
//! connections. Each `HttpConnection` has a `WriteGate` between hyper and the socket. The gate lets bytes through
//! only until the request's deadline, and records whether any passed. So a failure can be classified as
//! "nothing was sent", which is safe to retry, or as "the provider may have the request".

use std::fmt::Display;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use consign_failpoint as failpoint;
use consign_socket::addresses::{AGE_MAX, Failed, NEXT_ADDRESS_AFTER, connect_with};
use consign_socket::{Tls, TlsError};
use http_body_util::{BodyExt, Full};
use hyper::HeaderMap;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper::header::{AGE, PROXY_AUTHORIZATION};
use hyper_util::rt::TokioIo;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use super::body::BODY_BYTES_MAX;
use super::guard::{self, Network};
use super::proxy::{Proxy, Selected};
use super::request::HttpRequest;
use super::{Options, Url};

/// Maximum idle time of a pooled connection. Node.js and Apache close idle connections after five seconds.
const IDLE_MAX: Duration = Duration::from_secs(4);
/// Maximum size of a response's status line and headers.
const HEAD_BYTES_MAX: usize = 64 << 10;
const HEADERS_MAX: usize = 1000;
/// How long to wait for a pooled connection to finish its previous request.
const READY_WITHIN: Duration = Duration::from_millis(100);

/// How soon a connection notices that its peer has vanished without closing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keepalive {
    /// The system's default, which is two hours on Linux.
    System,
    /// After 30 seconds of silence. The peer's kernel answers the probes, so a slow handler is not affected.
    Frequent,
}

impl Keepalive {
    const IDLE: Duration = Duration::from_secs(10);
    const INTERVAL: Duration = Duration::from_secs(5);
    const PROBES: u32 = 4;

    fn apply(self, stream: &TcpStream) -> io::Result<()> {
        if self == Self::System {
            return Ok(());
        }
        let socket = SockRef::from(stream);
        // No probe is sent while a request is unacknowledged, and Linux retransmits that for 15 minutes. See tcp(7).
        #[cfg(target_os = "linux")]
        socket.set_tcp_user_timeout(Some(Self::IDLE + Self::INTERVAL * Self::PROBES))?;
        let probes = TcpKeepalive::new().with_time(Self::IDLE).with_interval(Self::INTERVAL);
        socket.set_tcp_keepalive(&probes.with_retries(Self::PROBES))
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ExchangeFailure {
    /// The address guard forbids the connection.
    #[error("{0}")]
    Forbidden(String),
    #[error("nothing was sent: {0}")]
    Unsent(String),
    /// The connection was lost after bytes were sent.
    #[error("{0}")]
    Lost(String),
    /// Bytes were sent, and the response head cannot be parsed.
    #[error("{0}")]
    Unreadable(String),
    /// Bytes were sent, and no response arrived in time.
    #[error("timed out waiting for the response")]
    TimedOut,
}

#[derive(Debug, Default)]
pub(super) struct HttpResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    /// Whether the body was read to its end.
    pub complete: bool,
}

impl HttpResponse {
    /// Returns how long the response was cached (RFC 9111, section 5.1). The largest `Age` value applies.
    pub fn age(&self) -> Duration {
        let lists = self.headers.get_all(AGE).iter().filter_map(|value| value.to_str().ok());
        let values = lists.flat_map(|list| list.split(',')).map(str::trim);
        let numbers =
            values.filter(|value| !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()));
        Duration::from_secs(numbers.map(|digits| digits.parse().unwrap_or(u64::MAX)).max().unwrap_or(0))
    }
}

/// The host of one URL, with the settings for connecting to it and a pool of idle connections.
#[derive(Debug)]
pub(super) struct Host {
    url: Url,
    tls: Option<Tls>,
    allowed: Vec<Network>,
    proxy: Option<Selected>,
    /// Whether the proxy alone resolves host names, so that their addresses are not checked here.
    trusts_proxy: bool,
    /// The pooled connections, each with the time since which it has been idle.
    idle: Mutex<Vec<(Instant, HttpConnection)>>,
    /// The addresses at which a request got no response, latest last. They are tried after all others, because
    /// without TLS no handshake shows that a server is silent.
    unresponsive: Mutex<Vec<SocketAddr>>,
}

impl Host {
    pub async fn new(url: &Url, options: &Options) -> Result<Self, TlsError> {
        let tls = if url.encrypted { Some(Tls::load(&options.tls, Some("http/1.1")).await?) } else { None };
        let proxy = options.proxies.select(url);
        let trusts_proxy = options.proxies.trusted;
        Ok(Self {
            url: url.clone(),
            tls,
            allowed: options.allowed.clone(),
            proxy,
            trusts_proxy,
            idle: Mutex::default(),
            unresponsive: Mutex::default(),
        })
    }

    /// Takes the most recently used connection from the pool, and discards the expired and closed ones.
    pub fn idle(&self) -> Option<HttpConnection> {
        let mut idle = lock(&self.idle);
        idle.retain(|(since, connection)| {
            since.elapsed() < IDLE_MAX
                && connection.opened.elapsed() < AGE_MAX
                && !connection.sender.is_closed()
        });
        idle.pop().map(|(_, connection)| connection)
    }

    /// Returns a connection to the pool.
    pub fn keep(&self, connection: HttpConnection) {
        lock(&self.idle).push((Instant::now(), connection));
    }

    /// Sends the request by `deadline`, and waits for the response until `deadline + grace`.
    pub async fn exchange(
        &self,
        connection: &mut HttpConnection,
        request: HttpRequest,
        deadline: Instant,
        grace: Duration,
    ) -> Result<HttpResponse, ExchangeFailure> {
        connection.exchange(request, deadline, grace).await.inspect_err(|_| {
            let mut unresponsive = lock(&self.unresponsive);
            unresponsive.retain(|address| *address != connection.peer);
            unresponsive.push(connection.peer);
        })
    }

    /// Opens a new connection by `until`: resolves the name, checks the addresses, connects to the provider
    /// or its proxy, and starts TLS. Sends no byte of a request.
    pub async fn connect(
        &self,
        until: Instant,
        keepalive: Keepalive,
    ) -> Result<HttpConnection, ExchangeFailure> {
        let mut route = self.url.to_string();
        let connecting = async {
            let (mut addresses, proxy) = self.route(self.resolve().await?)?;
            if let Some(proxy) = proxy {
                route = format!("{} through {proxy}", self.url);
                addresses = lookup_host(&proxy.address).await.map_err(unsent_failure)?.collect();
                // Without TLS, the proxy receives the request in the clear, so it must be allowed too.
                if !self.url.encrypted {
                    addresses = self.allowed_addresses(addresses).map_err(|why| {
                        ExchangeFailure::Forbidden(format!(
                            "cannot use {proxy}: {why}, or list the host in NO_PROXY"
                        ))
                    })?;
                }
            }
            self.connect_to(addresses, proxy, &route, keepalive).await
        };
        let connected = timeout_at(until, connecting).await;
        connected.unwrap_or_else(|_| Err(unsent_failure("timed out while connecting"))).map_err(|failure| {
            match failure {
                ExchangeFailure::Unsent(why) => ExchangeFailure::Unsent(format!("{route}: {why}")),
                other => other,
            }
        })
    }

    /// Connects to the first of the checked `addresses` that works.
    pub async fn connect_to(
        &self,
        mut addresses: Vec<SocketAddr>,
        proxy: Option<&Proxy>,
        route: &str,
        keepalive: Keepalive,
    ) -> Result<HttpConnection, ExchangeFailure> {
        {
            let mut unresponsive = lock(&self.unresponsive);
            unresponsive.retain(|address| addresses.contains(address));
            addresses.sort_by_key(|address| unresponsive.iter().position(|it| it == address));
        }
        let start = |stream| async move {
            if let Err(error) = keepalive.apply(&stream) {
                tracing::debug!(%error, route, "cannot shorten the TCP keepalive; the connection uses the system's default");
            }
            self.start(stream, proxy, route).await.map_err(Failed::Handshake)
        };
        connect_with(addresses, NEXT_ADDRESS_AFTER, unsent_failure, start).await
    }

    async fn start(
        &self,
        stream: TcpStream,
        proxy: Option<&Proxy>,
        route: &str,
    ) -> Result<HttpConnection, ExchangeFailure> {
        let peer = stream.peer_addr().map_err(unsent_failure)?;
        let host = self.url.address().0;
        // With TLS, a proxy only provides a tunnel. Without TLS, it reads and forwards each request.
        let (stream, forward): (Box<dyn HttpStream>, _) = match (&self.tls, proxy) {
            (Some(tls), Some(proxy)) => {
                let tunnel = proxy.tunnel(stream, &self.url).await.map_err(unsent_failure)?;
                (Box::new(tls.secure(host, tunnel).await.map_err(unsent_failure)?), None)
            }
            (Some(tls), None) => (Box::new(tls.secure(host, stream).await.map_err(unsent_failure)?), None),
            (None, _) => (Box::new(stream), proxy.map(|proxy| (proxy.clone(), self.url.clone()))),
        };
        HttpConnection::start_on_stream(stream, peer, route.to_owned(), forward).await.map_err(unsent_failure)
    }

    /// Returns the provider's addresses, or none if a trusted proxy resolves its name.
    async fn resolve(&self) -> Result<Vec<SocketAddr>, ExchangeFailure> {
        let host = self.url.address().0.to_ascii_lowercase();
        let is_local = host.trim_end_matches('.').rsplit('.').next() == Some("localhost");
        let is_for_proxy = self.proxy.is_some() && !is_local && host.parse::<IpAddr>().is_err();
        if is_for_proxy && self.trusts_proxy {
            return Ok(Vec::new());
        }
        match lookup_host(self.url.address()).await {
            Ok(addresses) => Ok(addresses.collect()),
            Err(error) if is_for_proxy => Err(unsent_failure(format!(
                "{error}; the addresses are needed to check allow_networks: if only the proxy can resolve the \
                 name, set proxy = \"trusted\""
            ))),
            Err(error) => Err(unsent_failure(error)),
        }
    }

    /// Checks the provider's addresses. Returns the allowed ones, and the proxy unless the provider is on
    /// this machine.
    pub fn route(
        &self,
        addresses: Vec<SocketAddr>,
    ) -> Result<(Vec<SocketAddr>, Option<&Proxy>), ExchangeFailure> {
        let is_local = |address: IpAddr| address.is_loopback() || address.is_unspecified();
        let is_remote = addresses.is_empty() || !addresses.iter().all(|it| is_local(it.ip().to_canonical()));
        let Some(proxy) = self.proxy.as_ref().filter(|_| is_remote) else {
            return Ok((self.allowed_addresses(addresses).map_err(ExchangeFailure::Forbidden)?, None));
        };
        // The proxy may choose any of the addresses.
        addresses.iter().try_for_each(|address| self.check(address)).map_err(ExchangeFailure::Forbidden)?;
        Ok((addresses, Some(proxy.as_ref().map_err(unsent_failure)?)))
    }

    /// Removes the forbidden addresses. Fails if that leaves none.
    fn allowed_addresses(&self, mut addresses: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, String> {
        let mut forbidden = None;
        addresses.retain(|address| self.check(address).map_err(|why| forbidden = Some(why)).is_ok());
        forbidden.filter(|_| addresses.is_empty()).map_or(Ok(addresses), Err)
    }

    fn check(&self, address: &SocketAddr) -> Result<(), String> {
        guard::check(address.ip(), self.url.encrypted, &self.allowed)
    }
}

pub(super) fn http_settings() -> Builder {
    let mut builder = Builder::new();
    builder
        .max_buf_size(HEAD_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        // RFC 9112, section 5.2 requires clients to accept folded headers.
        .allow_obsolete_multiline_headers_in_responses(true)
        .title_case_headers(true);
    builder
}

fn unsent_failure(why: impl Display) -> ExchangeFailure {
    ExchangeFailure::Unsent(why.to_string())
}

#[derive(Debug)]
pub(super) struct HttpConnection {
    /// The provider's host and the proxy, for messages.
    pub route: String,
    /// Set if a proxy reads the requests and forwards them to this URL, which is the case without TLS.
    pub forward: Option<(Proxy, Url)>,
    peer: SocketAddr,
    opened: Instant,
    sender: SendRequest<Full<Bytes>>,
    gate: Arc<Mutex<WriteGate>>,
    _driver: JoinSet<hyper::Result<()>>,
}

/// The state that a connection shares with its `Gated` stream.
#[derive(Debug, Default)]
struct WriteGate {
    /// Writes fail from this time on, and always while it is `None`.
    open_until: Option<Instant>,
    /// Whether any byte of the current request may have been written.
    wrote: bool,
    /// Whether the provider aborted the TLS handshake because of the client certificate.
    turned_away: bool,
}

impl HttpConnection {
    async fn start_on_stream(
        stream: Box<dyn HttpStream>,
        peer: SocketAddr,
        route: String,
        forward: Option<(Proxy, Url)>,
    ) -> hyper::Result<Self> {
        let gate = Arc::default();
        let gated = TokioIo::new(Gated { stream, gate: Arc::clone(&gate) });
        let (sender, connection) = http_settings().handshake(gated).await?;
        let mut driver = JoinSet::new();
        driver.spawn(connection);
        Ok(Self { route, forward, peer, opened: Instant::now(), sender, gate, _driver: driver })
    }

    pub async fn is_open(&mut self) -> bool {
        matches!(timeout(READY_WITHIN, self.sender.ready()).await, Ok(Ok(())))
    }

    async fn exchange(
        &mut self,
        mut request: HttpRequest,
        deadline: Instant,
        grace: Duration,
    ) -> Result<HttpResponse, ExchangeFailure> {
        if let Some((proxy, url)) = &self.forward {
            *request.uri_mut() = url.absolute_target(request.uri());
            request
                .headers_mut()
                .extend(proxy.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        }

        {
            let mut gate = lock(&self.gate);
            gate.open_until = Some(deadline);
            gate.wrote = false;
        }
        let (head, mut body) =
            match timeout_at(deadline + grace, self.sender.send_request(request.map(Full::new))).await {
                Ok(Ok(response)) => response.into_parts(),
                Ok(Err(error)) => return Err(self.close_gate(failure(&error))),
                Err(_) => return Err(self.close_gate(ExchangeFailure::TimedOut)),
            };
        failpoint::pass("effect.after_head");

        let mut response =
            HttpResponse { status: head.status.as_u16(), headers: head.headers, ..HttpResponse::default() };
        let reading = async {
            while response.body.len() <= BODY_BYTES_MAX {
                match body.frame().await {
                    Some(Ok(frame)) => {
                        response.body.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
                    }
                    Some(Err(_)) => break,
                    None => return true,
                }
            }
            false
        };
        // The grace period applies to the body only if the head also arrived after the deadline.
        let until = if Instant::now() < deadline { deadline } else { deadline + grace };
        response.complete = timeout_at(until, reading).await.unwrap_or(false);
        response.decompress();

        match &self.forward {
            // The proxy rejected its credentials, so it did not forward the request.
            Some((proxy, _)) if response.status == 407 => Err(unsent_failure(proxy.refusal(407))),
            // The body may be stored, so drop one that repeats the proxy's credentials.
            Some((proxy, _)) if proxy.is_quoted_in(&response.body) => {
                Ok(HttpResponse { body: Vec::new(), complete: false, ..response })
            }
            _ => Ok(response),
        }
    }

    /// Blocks writes and checks for earlier ones under one lock, so that "nothing was sent" stays true.
    fn close_gate(&self, failure: ExchangeFailure) -> ExchangeFailure {
        let WriteGate { wrote, turned_away, .. } = std::mem::take(&mut *lock(&self.gate));
        match (turned_away, wrote) {
            (true, _) => ExchangeFailure::Unsent(
                "the provider rejected the TLS client certificate, or requires one: check \
                     tls_client_cert_file"
                    .into(),
            ),
            (false, true) => failure,
            (false, false) => ExchangeFailure::Unsent(failure.to_string()),
        }
    }
}

/// Classifies an error of hyper, assuming that the request was sent.
fn failure(error: &hyper::Error) -> ExchangeFailure {
    if error.is_parse() {
        return ExchangeFailure::Unreadable(format!(
            "the head of the response cannot be read ({error}): it must be HTTP/1.1 with at most {HEADERS_MAX} headers and \
             {HEAD_BYTES_MAX} bytes"
        ));
    }
    let cause = std::error::Error::source(error);
    ExchangeFailure::Lost(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

trait HttpStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> HttpStream for S {}

/// A stream that obeys and updates a `WriteGate`.
struct Gated {
    stream: Box<dyn HttpStream>,
    gate: Arc<Mutex<WriteGate>>,
}

impl AsyncRead for Gated {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        if let Poll::Ready(Err(error)) = &read {
            lock(&self.gate).turned_away |= Tls::turned_away(error);
        }
        read
    }
}

impl AsyncWrite for Gated {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        {
            let mut gate = lock(&self.gate);
            if gate.open_until.is_none_or(|until| Instant::now() >= until) {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            // Set the flag before writing, because TLS may send some bytes and then fail.
            gate.wrote = true;
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
