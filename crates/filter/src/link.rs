//! The shared Redis connection. It is opened on first use and replaced whenever it may be broken.
//!
//! The redis crate's connection manager is not used, because it keeps a half-open connection for minutes
//! (redis-rs/redis-rs#1032). The circuit breaker limits how often a slow server is reconnected.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, FromRedisValue, Pipeline, RedisError};
use tokio::time::{Instant, timeout, timeout_at};

use crate::options::{FilterError, FilterOptions};

/// Time limit for DNS, TCP, TLS and authentication together. Connecting runs in the background.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// Why a request failed. Omits the server's error text, because some servers echo commands with passwords.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RedisFailure {
    #[error("the request timed out")]
    TimedOut,
    #[error("the server refuses connections")]
    ConnectionRefused,
    #[error("the server answered with the error {0}")]
    Refused(String),
    #[error("the connection failed ({0})")]
    Broken(String),
}

impl RedisFailure {
    fn spoils_connection(&self) -> bool {
        match self {
            // The connection may be half open, which later requests would not detect either.
            Self::TimedOut | Self::ConnectionRefused | Self::Broken(_) => true,
            // The server is no longer the primary. Its host name may now resolve to the new one.
            Self::Refused(code) => matches!(code.as_str(), "READONLY" | "MASTERDOWN"),
        }
    }
}

impl From<RedisError> for RedisFailure {
    fn from(error: RedisError) -> Self {
        if error.is_timeout() {
            return Self::TimedOut;
        }
        if error.is_connection_refusal() {
            return Self::ConnectionRefused;
        }
        let category = error.category().to_owned();
        let Some(errors) = error.into_server_errors() else { return Self::Broken(category) };
        let code = errors.first().map(|(_, error)| error.code()).filter(|code| is_plain(code));
        Self::Refused(code.unwrap_or("(unknown code)").to_owned())
    }
}

/// Returns true if `code` looks like a Redis error code, such as `READONLY`, and is therefore safe to log.
fn is_plain(code: &str) -> bool {
    const BYTES_MAX: usize = 20;
    code.len() <= BYTES_MAX && code.bytes().all(|byte| byte.is_ascii_uppercase())
}

/// A pending or finished connection attempt, shared by all callers.
type ConnectAttempt = Shared<BoxFuture<'static, Result<MultiplexedConnection, RedisFailure>>>;

#[derive(Debug)]
pub(crate) struct RedisLink {
    options: FilterOptions,
    /// The client from the start, for use while `ca_file` is unusable.
    first_client: Client,
    attempt: Mutex<Option<ConnectAttempt>>,
}

impl RedisLink {
    pub(crate) fn new(options: FilterOptions) -> Result<Self, FilterError> {
        Ok(Self { first_client: options.client()?, options, attempt: Mutex::new(None) })
    }

    /// Sends the commands as one pipeline and reads the replies, or fails at `deadline`.
    pub(crate) async fn exchange<T: FromRedisValue>(
        &self,
        commands: &Pipeline,
        deadline: Instant,
    ) -> Result<T, RedisFailure> {
        let attempt = self.attempt();
        // The attempt continues after a timeout, so that a slow handshake is not restarted by every call.
        let connected = timeout_at(deadline, attempt.clone()).await.map_err(|_| RedisFailure::TimedOut)?;
        let mut connection = connected.inspect_err(|_| self.discard(&attempt))?;
        let answered = timeout_at(deadline, commands.query_async(&mut connection)).await;
        let answer = answered
            .map_err(|_| RedisFailure::TimedOut)
            .and_then(|answer| answer.map_err(RedisFailure::from));
        answer.inspect_err(|failure| {
            if failure.spoils_connection() {
                self.discard(&attempt);
            }
        })
    }

    fn attempt(&self) -> ConnectAttempt {
        let mut slot = self.slot();
        let start = || {
            // A new client reads a rotated password and renewed certificates.
            let client = self.options.client().unwrap_or_else(|_| self.first_client.clone());
            // Spawned, so that connecting continues after its callers time out.
            let task = tokio::spawn(connect(client));
            let joined =
                task.map(|ended| ended.unwrap_or_else(|error| Err(RedisFailure::Broken(error.to_string()))));
            joined.boxed().shared()
        };
        slot.get_or_insert_with(start).clone()
    }

    /// Makes the next call reconnect, unless `attempt` has already been replaced.
    fn discard(&self, attempt: &ConnectAttempt) {
        let mut slot = self.slot();
        if slot.as_ref().is_some_and(|current| current.ptr_eq(attempt)) {
            *slot = None;
        }
    }

    fn slot(&self) -> MutexGuard<'_, Option<ConnectAttempt>> {
        self.attempt.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn connect(client: Client) -> Result<MultiplexedConnection, RedisFailure> {
    // Callers apply their own deadlines.
    let settings = AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
    let connected =
        timeout(CONNECT_LIMIT, client.get_multiplexed_async_connection_with_config(&settings)).await;
    connected.map_err(|_| RedisFailure::TimedOut)?.map_err(RedisFailure::from)
}
