//! Sends each event to an HTTP provider as one POST with a stable idempotency key.
//!
//! An error message cannot show whether a request arrived: a provider that charged a card and then
//! disconnected looks the same as a connection that closed just before the request. This module therefore
//! manages its own connections, tracks whether any byte was written, and never retries a request by itself.
//!
//! `url`, `request` and `signing` build requests, `guard`, `proxy` and `connection` send them, and `body`, `rules`
//! and `package` interpret the responses. `slots` limits the requests. `administration` tests the connection for `doctor`.

mod administration;
mod body;
mod connection;
mod guard;
mod package;
mod proxy;
pub mod request;
mod rules;
mod signing;
mod slots;
#[cfg(test)]
mod tests;
pub mod url;
#[cfg(test)]
mod wire_tests;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use consign_core::effect::{Answer, Conversation, Reply, SecondCopy, Terms};
use consign_core::event::Event;
use consign_core::lease::PublishAttempt;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::relay::http::kept::SLOT_KEPT_MAX;
use consign_core::route::{DestinationName, Limits};
use tokio::time::Instant;

use connection::{ExchangeFailure, Host, HttpConnection, Keepalive};
use request::HttpRequest;

pub use consign_socket::{TlsError, TlsOptions};
pub use guard::Network;
pub use hyper::header::{HeaderMap, HeaderName, HeaderValue};
pub use proxy::Proxies;
pub use request::Encoding;
use rules::ReceiverKind;
pub use rules::{AnswerRule, Condition, Lookup, Meaning};
pub use signing::SigningKey;
pub use slots::RequestSlot;
use slots::RequestSlots;
pub use url::Url;

/// How long to keep waiting for a provider's response after the deadline. A late response resolves an in-doubt call or
/// reveals that the provider executed the call twice.
const LATE_RESPONSE_WAIT: Duration = Duration::from_mins(1);

/// The configuration of an HTTP provider.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    pub url: Url,
    /// What happens at the provider if it receives the same request twice.
    pub second_copy: SecondCopy,
    /// The header that carries the idempotency key.
    pub key_header: HeaderName,
    /// Whether to put the idempotency key in quotes, as the IETF draft specifies.
    pub key_quoted: bool,
    pub encoding: Encoding,
    /// The maximum number of concurrent requests in this process, and the deadline of each.
    pub limits: Limits,
    /// Rules that interpret responses. The first matching rule applies; otherwise the status code decides.
    pub answers: Vec<AnswerRule>,
    /// The only 2xx status that acknowledges a push, unless a rule matches. `None` accepts any but a web page.
    pub push_success: Option<u16>,
    /// Maximum number of bytes of a response body that are recorded.
    pub answer_bytes: usize,
    pub lookup: Option<Lookup>,
    /// Non-public networks to which connections are allowed.
    pub allowed: Vec<Network>,
    pub proxies: Proxies,
    pub tls: TlsOptions,
    pub credentials: Credentials,
}

/// Secrets that can be rotated while the provider is in use.
#[derive(Clone, Default)]
pub struct Credentials {
    /// Headers sent with every request and lookup.
    pub headers: HeaderMap,
    /// Keys for Standard Webhooks 1.0 signatures. Each request is signed with every key.
    pub signing: Vec<SigningKey>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("***")
    }
}

impl Options {
    /// Returns the default options. `duplicates`, the effect of a duplicate request, has no safe default.
    pub fn new(url: Url, second_copy: SecondCopy) -> Self {
        Self {
            url,
            second_copy,
            key_header: HeaderName::from_static("idempotency-key"),
            key_quoted: false,
            encoding: Encoding::Json,
            limits: Limits { window: 8, deadline: Duration::from_secs(15) },
            answers: Vec::new(),
            push_success: None,
            answer_bytes: 4096,
            lookup: None,
            allowed: Vec::new(),
            proxies: Proxies::default(),
            tls: TlsOptions::default(),
            credentials: Credentials::default(),
        }
    }

    /// Returns the provider's guarantees for duplicate requests and lookups.
    pub fn terms(&self) -> Terms {
        Terms { duplicates: self.second_copy, settled: self.lookup.as_ref().map(|lookup| lookup.settled) }
    }
}

/// A client for one HTTP provider, with its connection pool.
#[derive(Debug)]
pub struct Provider {
    name: DestinationName,
    options: Options,
    credentials: RwLock<Arc<Credentials>>,
    host: Host,
    lookup_host: Option<Host>,
    request_slots: RequestSlots,
}

impl Provider {
    /// Loads the TLS files. Connections are opened on first use.
    ///
    /// # Errors
    /// A TLS file is unreadable or invalid.
    pub async fn new(name: DestinationName, options: Options) -> Result<Self, TlsError> {
        let lookup_host = match &options.lookup {
            Some(lookup) => Some(Host::new(&lookup.url, &options).await?),
            None => None,
        };
        Ok(Self {
            name,
            credentials: RwLock::new(Arc::new(options.credentials.clone())),
            host: Host::new(&options.url, &options).await?,
            lookup_host,
            request_slots: RequestSlots::new(options.limits.window),
            options,
        })
    }

    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// Replaces the credentials for all later requests.
    pub fn rotate(&self, credentials: Credentials) {
        *self.credentials.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(credentials);
    }

    /// Tests the connection to the provider's host and its lookup host, without sending a request. Describes what was
    /// reached, and through which proxy.
    pub async fn probe(&self, timeout: Duration) -> Result<String, String> {
        let connect = async |host: &Host| {
            host.connect(Instant::now() + timeout, Keepalive::System).await.map_err(|it| it.to_string())
        };
        let HttpConnection { route, forward, .. } = connect(&self.host).await?;
        if let Some(host) = &self.lookup_host {
            connect(host).await?;
        }
        Ok(match forward {
            Some((proxy, url)) => {
                format!("{proxy} accepts connections; only a request can test {url} behind it")
            }
            None => format!("{route} accepts connections"),
        })
    }

    /// Returns the conversation that sends the lookup and the request of one attempt to deliver `event`.
    pub fn talk<'p>(&'p self, event: &'p Event, deadline: Instant) -> impl Conversation + 'p {
        self.talk_in(PublishAttempt::default(), event, deadline)
    }

    /// Like [`Self::talk`], and tells the handler of a push which `attempt` this is.
    pub fn talk_in<'p>(
        &'p self,
        attempt: PublishAttempt,
        event: &'p Event,
        deadline: Instant,
    ) -> impl Conversation + 'p {
        HttpConversation {
            provider: self,
            event,
            attempt,
            deadline,
            ready: None,
            lookup_age: Duration::ZERO,
            is_retry: false,
        }
    }

    fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.credentials.read().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Waits for one of the request slots that all relays of this process share. Only a push has a `push_type`.
pub async fn take_slot(provider: &Provider, push_type: Option<&str>) -> RequestSlot {
    provider.request_slots.take(push_type).await
}

/// The requests of one delivery attempt. The caller may look up an earlier call, and then calls `connect` and
/// `send`. Those are separate steps so that it can commit its in-doubt record between them.
struct HttpConversation<'p> {
    provider: &'p Provider,
    event: &'p Event,
    attempt: PublishAttempt,
    deadline: Instant,
    /// The request and the connection that `connect` has prepared for `send`.
    ready: Option<(HttpRequest, HttpConnection)>,
    /// How long the response to the last lookup had been cached.
    lookup_age: Duration,
    /// Whether an earlier attempt of this request may have reached the provider.
    is_retry: bool,
}

impl HttpConversation<'_> {
    /// Returns the deadline for connecting or for a lookup: a third of the remaining time.
    fn setup_deadline(&self) -> Instant {
        Instant::now() + self.left() / 3
    }

    /// A push keeps its slot for as long as its connection is open.
    fn late_response_wait(&self) -> Duration {
        if self.event.pushed_by().is_some() { SLOT_KEPT_MAX } else { LATE_RESPONSE_WAIT }
    }

    fn keepalive(&self) -> Keepalive {
        if self.event.pushed_by().is_some() { Keepalive::Frequent } else { Keepalive::System }
    }
}

impl Conversation for HttpConversation<'_> {
    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        let Provider { name, options, host, .. } = self.provider;
        let request = request::post(options, name, self.event, self.attempt)
            .map_err(|reason| Outcome::Rejected { reason })?;
        let connection = match host.idle() {
            Some(connection) => connection,
            None => host.connect(self.setup_deadline(), self.keepalive()).await.map_err(unsent)?,
        };
        self.ready = Some((request, connection));
        Ok(())
    }

    fn follows_earlier_copy(&mut self) {
        self.is_retry = true;
    }

    /// Returns `Reply::Undone` if the request certainly had no effect, and `Reply::Open` if it may have had
    /// one.
    async fn send(&mut self, key: &str) -> Reply {
        let Provider { name, options, host, .. } = self.provider;
        let (request, mut connection) = self.ready.take().expect("`connect` is called before `send`");
        let credentials = self.provider.credentials();
        let request = match request::authorize_and_sign(request, options, &credentials, self.event, key) {
            Ok(request) => request,
            Err(reason) => return Reply::Undone(Outcome::Rejected { reason }),
        };

        let exchanging = async {
            if !connection.is_open().await {
                connection = host.connect(self.setup_deadline(), self.keepalive()).await?;
            }
            host.exchange(&mut connection, request, self.deadline, self.late_response_wait()).await
        };
        let response = match exchanging.await {
            Ok(response) => response,
            Err(ExchangeFailure::Lost(why)) => {
                return Reply::Open(Outcome::Unknown(UnknownReason::ConnectionLost(why)));
            }
            Err(ExchangeFailure::Unreadable(why)) => {
                return Reply::Open(Outcome::Unknown(UnknownReason::Inconclusive(why)));
            }
            Err(ExchangeFailure::TimedOut) => {
                return Reply::Open(Outcome::Unknown(UnknownReason::ConfirmTimedOut));
            }
            Err(failure @ (ExchangeFailure::Forbidden(_) | ExchangeFailure::Unsent(_))) => {
                return Reply::Undone(unsent(failure));
            }
        };

        // Reuse is unsafe if duplicates are harmful: the provider may close the idle connection just as a
        // request is sent, which would leave the outcome unknown.
        if response.complete && options.second_copy != SecondCopy::Harmful {
            host.keep(connection);
        }

        let _span = tracing::warn_span!("answer", destination = %name, event_id = %self.event.id).entered();
        let receiver = ReceiverKind::of(self.event, &credentials);
        rules::interpret(options, &credentials, receiver, &response, self.is_retry)
    }

    async fn look_up(&mut self, key: &str) -> Result<Option<Answer>, Outcome> {
        let Provider { options, lookup_host, .. } = self.provider;
        let (lookup, host) = options
            .lookup
            .as_ref()
            .zip(lookup_host.as_ref())
            .expect("a lookup is requested only if one is configured");
        let request = request::lookup(&lookup.url, &self.provider.credentials(), self.event, key)
            .map_err(|reason| Outcome::Rejected { reason })?;
        let until = self.setup_deadline();
        let asking = async {
            host.exchange(&mut host.connect(until, Keepalive::System).await?, request, until, Duration::ZERO)
                .await
        };
        let response = asking.await.map_err(|failure| Outcome::Refused {
            reason: format!("the lookup failed: {failure}"),
            retry_after: None,
        })?;
        self.lookup_age = response.age();
        lookup.read(&response, options.answer_bytes)
    }

    fn lookup_age(&self) -> Duration {
        self.lookup_age
    }
}

/// Returns the outcome of a request of which no byte was sent.
fn unsent(failure: ExchangeFailure) -> Outcome {
    match failure {
        ExchangeFailure::Forbidden(text) => Outcome::Unroutable { code: 0, text },
        other => Outcome::Refused { reason: other.to_string(), retry_after: None },
    }
}

#[expect(clippy::disallowed_methods, reason = "signatures and Retry-After use wall-clock time")]
fn wall_clock() -> SystemTime {
    SystemTime::now()
}
