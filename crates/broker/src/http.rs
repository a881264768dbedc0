//! Providers of effects: an event as one POST under a stable key.
//!
//! Outcomes come from evidence, never from the text of an error: a provider that charged and hung up looks like a connection that
//! was closed just before. So connections are our own, and nothing here sends a second copy.
//!
//! - `url`, `request`, `signing`: what leaves. `guard`, `connection`: where to, and whether a byte has. `body`, `rules`: what answers mean.

mod body;
mod connection;
mod guard;
mod request;
mod rules;
mod signing;
#[cfg(test)]
mod tests;
mod url;
#[cfg(test)]
mod wire_tests;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use consign_core::effect::{Answer, Conversation, Reply, SecondCopy, Terms};
use consign_core::event::Event;
use consign_core::outcome::{Outcome, UnknownReason};
use consign_core::route::{DestinationName, Limits};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use connection::{Connection, Failure, Host};
use request::Request;

pub use consign_socket::{TlsError, TlsOptions};
pub use guard::Network;
pub use hyper::header::{HeaderMap, HeaderName, HeaderValue};
pub use request::Encoding;
pub use rules::{AnswerRule, Condition, Lookup, Meaning};
pub use signing::SigningKey;
pub use url::Url;

/// An answer is still listened for so long after the deadline: it ends a doubt, or shows a second effect.
const LISTENING: Duration = Duration::from_mins(1);

/// A provider, and how to talk to it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    pub url: Url,
    pub second_copy: SecondCopy,
    pub key_header: HeaderName,
    /// The key stands in quotes, as the IETF draft has it.
    pub key_quoted: bool,
    pub encoding: Encoding,
    /// Requests at once in this process, and how long each may take.
    pub limits: Limits,
    /// The first that matches says what an answer means, before the defaults.
    pub answers: Vec<AnswerRule>,
    /// So much of an answer's body is recorded.
    pub answer_bytes: usize,
    pub lookup: Option<Lookup>,
    /// Networks that may be connected to although they are not public.
    pub allowed: Vec<Network>,
    pub tls: TlsOptions,
    pub credentials: Credentials,
}

/// What may change while requests are under way.
#[derive(Clone, Default)]
pub struct Credentials {
    /// Sent with every request and look-up.
    pub headers: HeaderMap,
    /// Each signs every request, as Standard Webhooks 1.0 says.
    pub signing: Vec<SigningKey>,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("***")
    }
}

impl Options {
    /// The defaults. What a second copy does has none.
    pub fn new(url: Url, second_copy: SecondCopy) -> Self {
        Self {
            url,
            second_copy,
            key_header: HeaderName::from_static("idempotency-key"),
            key_quoted: false,
            encoding: Encoding::Json,
            limits: Limits { window: 8, deadline: Duration::from_secs(15) },
            answers: Vec::new(),
            answer_bytes: 4096,
            lookup: None,
            allowed: Vec::new(),
            tls: TlsOptions::default(),
            credentials: Credentials::default(),
        }
    }

    /// What the provider promises.
    pub fn terms(&self) -> Terms {
        Terms { second_copy: self.second_copy, settled: self.lookup.as_ref().map(|lookup| lookup.settled) }
    }
}

/// The connections of one process to a provider.
#[derive(Debug)]
pub struct Provider {
    name: DestinationName,
    options: Options,
    credentials: RwLock<Arc<Credentials>>,
    host: Host,
    lookup_host: Option<Host>,
    turns: Semaphore,
}

impl Provider {
    /// Reads the files of TLS, and connects when there is something to send.
    ///
    /// # Errors
    /// One of them cannot be used.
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
            turns: Semaphore::new(options.limits.window),
            options,
        })
    }

    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// Later requests go with these.
    pub fn rotate(&self, credentials: Credentials) {
        *self.credentials.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(credentials);
    }

    /// Connects to its hosts and sends nothing.
    ///
    /// # Errors
    /// Why a request would not get there.
    pub async fn reach(&self, patience: Duration) -> Result<(), String> {
        for host in std::iter::once(&self.host).chain(&self.lookup_host) {
            host.connect(Instant::now() + patience).await.map_err(|failure| failure.to_string())?;
        }
        Ok(())
    }

    /// A relay keeps to its window by itself; this is for the relays of several outboxes in one process.
    pub async fn turn(&self) -> SemaphorePermit<'_> {
        self.turns.acquire().await.expect("nobody closes it")
    }

    /// One attempt's talk about an event.
    pub fn talk<'p>(&'p self, event: &'p Event, deadline: Instant) -> impl Conversation + 'p {
        Talk { provider: self, event, deadline, ready: None, lookup_age: Duration::ZERO, repeat: false }
    }

    fn credentials(&self) -> Arc<Credentials> {
        Arc::clone(&self.credentials.read().unwrap_or_else(PoisonError::into_inner))
    }
}

struct Talk<'p> {
    provider: &'p Provider,
    event: &'p Event,
    deadline: Instant,
    ready: Option<(Request, Connection)>,
    lookup_age: Duration,
    /// An earlier copy of the request may have arrived.
    repeat: bool,
}

impl Talk<'_> {
    /// What comes before the request gets a third of the time.
    fn soon(&self) -> Instant {
        Instant::now() + self.left() / 3
    }
}

impl Conversation for Talk<'_> {
    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    async fn connect(&mut self) -> Result<(), Outcome> {
        let Provider { name, options, host, .. } = self.provider;
        let request =
            request::post(options, name, self.event).map_err(|reason| Outcome::Rejected { reason })?;
        let connection = match host.idle() {
            Some(connection) => connection,
            None => host.connect(self.soon()).await.map_err(unsent)?,
        };
        self.ready = Some((request, connection));
        Ok(())
    }

    fn follows_earlier_copy(&mut self) {
        self.repeat = true;
    }

    async fn send(&mut self, key: &str) -> Reply {
        let Provider { name, options, host, .. } = self.provider;
        let (request, mut connection) = self.ready.take().expect("an attempt connects before it sends");
        let request = match request::seal(request, options, &self.provider.credentials(), self.event, key) {
            Ok(request) => request,
            Err(reason) => return Reply::Undone(Outcome::Rejected { reason }),
        };
        let exchanging = async {
            if !connection.is_open().await {
                connection = host.connect(self.soon()).await?;
            }
            connection.exchange(request, self.deadline, LISTENING).await
        };
        let response = match exchanging.await {
            Ok(response) => response,
            Err(Failure::Lost(why)) => {
                return Reply::Open(Outcome::Unknown(UnknownReason::ConnectionLost(why)));
            }
            Err(Failure::Unreadable(why)) => {
                return Reply::Open(Outcome::Unknown(UnknownReason::Inconclusive(why)));
            }
            Err(Failure::Silent) => return Reply::Open(Outcome::Unknown(UnknownReason::ConfirmTimedOut)),
            Err(failure @ (Failure::Forbidden(_) | Failure::Unsent(_))) => {
                return Reply::Undone(unsent(failure));
            }
        };
        // A provider may close an idle connection while a request is on its way, and that would be a doubt.
        if response.whole && options.second_copy != SecondCopy::Harmful {
            host.keep(connection);
        }
        let _span = tracing::warn_span!("answer", destination = %name, event_id = %self.event.id).entered();
        if self.repeat {
            rules::reply_to_repeat(options, &response)
        } else {
            rules::reply(options, &response)
        }
    }

    async fn look_up(&mut self, key: &str) -> Result<Option<Answer>, Outcome> {
        let Provider { options, lookup_host, .. } = self.provider;
        let (lookup, host) =
            options.lookup.as_ref().zip(lookup_host.as_ref()).expect("its terms say whether it can");
        let request = request::lookup(&lookup.url, &self.provider.credentials(), self.event, key)
            .map_err(|reason| Outcome::Rejected { reason })?;
        let until = self.soon();
        let asking = async { host.connect(until).await?.exchange(request, until, Duration::ZERO).await };
        let response = asking.await.map_err(|failure| Outcome::Refused {
            reason: format!("the look-up failed: {failure}"),
            retry_after: None,
        })?;
        self.lookup_age = response.age();
        lookup.read(&response, options.answer_bytes)
    }

    fn lookup_age(&self) -> Duration {
        self.lookup_age
    }
}

/// The outcome of a request of which no byte has left.
fn unsent(failure: Failure) -> Outcome {
    match failure {
        Failure::Forbidden(text) => Outcome::Unroutable { code: 0, text },
        other => Outcome::Refused { reason: other.to_string(), retry_after: None },
    }
}

#[expect(clippy::disallowed_methods, reason = "signatures and Retry-After are dated by the world's clock")]
fn today() -> SystemTime {
    SystemTime::now()
}
