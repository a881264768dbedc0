//! An OpenTelemetry collector that records the publish spans of the relays.
//!
//! A row of a source table waits in its place after a failed publish, so no table records that attempt. Its span has
//! the event id, the outcome, and the time for which the publish was in flight.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::http::read_request;

/// A sampled trace context. Relays export a span for a confirmed publish only if its event has one.
pub const TRACEPARENT: &str = "00-000000000000000000000000000000ab-00000000000000cd-01";
/// Longer than the interval of one second at which a relay exports its spans.
const EXPORT_WAIT: Duration = Duration::from_millis(1500);

/// Returns the current Unix time.
#[expect(clippy::disallowed_methods, reason = "relays, servers and the torture share this machine's clock")]
pub fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// One attempt to publish an event. The times are Unix times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    pub event_id: String,
    pub began: Duration,
    pub ended: Duration,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Confirmed,
    /// Even a refused message may have reached one of its queues.
    Refused,
    /// The publish timed out, or lost its connection.
    Unknown,
    /// Rejected or unroutable. The event goes to the retry table, which logs the attempt.
    Rejected,
}

impl Outcome {
    /// Returns whether the event waits in its place for another publish.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Refused | Self::Unknown)
    }
}

#[derive(Default)]
struct Publishes(Mutex<Vec<Publish>>);

impl Publishes {
    fn lock(&self) -> MutexGuard<'_, Vec<Publish>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running collector. Dropping it stops the server.
pub struct Collector {
    address: SocketAddr,
    publishes: Arc<Publishes>,
    _server: JoinSet<()>,
}

impl Collector {
    /// Listens on a free loopback port.
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let publishes = Arc::default();
        let mut server = JoinSet::new();
        server.spawn(accept(listener, Arc::clone(&publishes)));
        Ok(Self { address, publishes, _server: server })
    }

    pub fn url(&self) -> String {
        format!("http://{}/v1/traces", self.address)
    }

    /// Waits until the relays have exported the publishes that have ended so far. A kill would lose their spans.
    pub async fn wait_for_exports(&self) {
        let now = unix_time();
        loop {
            let known = self.publishes.lock().len();
            sleep(EXPORT_WAIT).await;
            if self.publishes.lock()[known..].last().is_none_or(|last| last.ended >= now) {
                return;
            }
        }
    }

    pub fn take_publishes(&self) -> Vec<Publish> {
        std::mem::take(&mut self.publishes.lock())
    }
}

async fn accept(listener: TcpListener, publishes: Arc<Publishes>) {
    loop {
        let Ok((stream, _)) = listener.accept().await else { continue };
        let publishes = Arc::clone(&publishes);
        // A relay may be frozen or killed in the middle of a request.
        tokio::spawn(async move {
            if let Err(error) = serve(stream, &publishes).await {
                eprintln!("torture: cannot read the spans of a relay: {error:#}");
            }
        });
    }
}

/// Answers one request. A relay opens a new connection for each.
async fn serve(stream: TcpStream, publishes: &Publishes) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let Some(request) = read_request(&mut stream).await? else { return Ok(()) };
    let parsed = parse(&serde_json::from_str(&request.body)?)?;
    publishes.lock().extend(parsed);
    Ok(stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await?)
}

/// Returns the publishes in an OTLP request with JSON encoding.
fn parse(request: &Value) -> Result<Vec<Publish>> {
    fn list<'a>(parent: &'a Value, key: &str) -> &'a [Value] {
        parent[key].as_array().map_or(&[], Vec::as_slice)
    }
    let publish = |span: &Value| {
        let attribute = |key: &str| {
            list(span, "attributes").iter().find(|it| it["key"] == key)?["value"]["stringValue"].as_str()
        };
        let time = |key: &str| span[key].as_str()?.parse().ok().map(Duration::from_nanos);
        Some(Publish {
            event_id: attribute("messaging.message.id")?.into(),
            began: time("startTimeUnixNano")?,
            ended: time("endTimeUnixNano")?,
            outcome: match attribute("error.type") {
                None => Outcome::Confirmed,
                Some("refused") => Outcome::Refused,
                Some("unknown") => Outcome::Unknown,
                Some(_) => Outcome::Rejected,
            },
        })
    };
    let scopes = list(request, "resourceSpans").iter().flat_map(|resource| list(resource, "scopeSpans"));
    let spans = scopes.flat_map(|scope| list(scope, "spans"));
    spans.map(|span| publish(span).with_context(|| format!("a span lacks its id or times: {span}"))).collect()
}
