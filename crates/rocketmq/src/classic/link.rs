//! A lasting connection to one broker, which reconnects by itself and carries many requests at once.
//!
//! The broker executes the requests of a connection in any order. A caller that needs order waits for each response.
//!
//! A publisher that uses RocketMQ's classic protocol has a [`Link`] to each broker. The link queues requests for a
//! background task, the `LinkDriver`, which gives each an id (`opaque`) and matches the responses by it.
//!
//! The state goes from `Starting` to `Open` or `Down`, and then alternates between those two. No request is
//! repeated after a failure: a written one ends as [`LinkError::Lost`], and an unwritten one as
//! [`LinkError::NotSent`].

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::send::{self, EncodedMessage, Queue, SendResponse};
use crate::admin::command::RemotingCommand;
use crate::admin::connection::{RemotingStream, read_command};
use crate::admin::{Admin, AdminError};

// A request code and two response codes of the protocol.
const HEART_BEAT: i32 = 34;
const SYSTEM_ERROR: i32 = 1;
pub(crate) const NO_PERMISSION: i32 = 16;
/// The idle time before a heartbeat. A broker closes a connection that is idle for two minutes.
const HEARTBEAT_AFTER: Duration = Duration::from_secs(10);
/// A connection without any response for this long is replaced.
const SILENCE_MAX: Duration = Duration::from_secs(30);
const RECONNECT_DELAY: Duration = Duration::from_millis(500);
/// The number of requests that may wait to be written. Further senders wait.
const UNWRITTEN_MAX: usize = 64;

/// Whether a [`Link`] can send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// The first connection attempt is still running.
    Starting,
    Open,
    /// The link is reconnecting after this failure.
    Down(String),
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkError {
    /// No byte of the request was written.
    NotSent(String),
    /// The connection ended, and the broker may have stored the messages.
    Lost(String),
    /// The deadline passed, and the broker may still store the messages.
    TimedOut,
}

type Responder = oneshot::Sender<Result<RemotingCommand, LinkError>>;
type RequestSender = mpsc::Sender<(RemotingCommand, Responder)>;
/// The channel of the current connection, or why there is none. `None` until the first attempt has ended.
type Current = Option<Result<RequestSender, String>>;

/// Clones share the connection, which closes with the last of them.
#[derive(Clone, Debug)]
pub struct Link {
    current: watch::Receiver<Current>,
    _task: Arc<JoinSet<()>>,
}

impl Link {
    /// Connects in the background with the credentials and TLS settings of `admin`, and notifies `changed` of each
    /// new state. With `needs_timer`, the link stays down unless the broker can delay messages.
    pub fn start(admin: Admin, address: String, needs_timer: bool, changed: Arc<Notify>) -> Self {
        let (sender, current) = watch::channel(None);
        let mut task = JoinSet::new();
        task.spawn(LinkDriver { admin, address, needs_timer, current: sender, changed }.run());
        Self { current, _task: Arc::new(task) }
    }

    pub fn state(&self) -> LinkState {
        match &*self.current.borrow() {
            None => LinkState::Starting,
            Some(Ok(_)) => LinkState::Open,
            Some(Err(reason)) => LinkState::Down(reason.clone()),
        }
    }

    /// Sends messages in one request, which the broker stores in order or not at all. The broker ignores the delay of a
    /// message that is not alone.
    pub async fn send(
        &self,
        queue: &Queue,
        messages: &[&EncodedMessage],
        deadline: Instant,
    ) -> Result<SendResponse, LinkError> {
        let closed = || LinkError::NotSent("the connection was closed".to_owned());
        let exchange = async {
            let mut current = self.current.clone();
            let started = current.wait_for(Option::is_some).await.ok().and_then(|current| current.clone());
            let requests = started.ok_or_else(closed)?.map_err(LinkError::NotSent)?;
            let (responder, response) = oneshot::channel();
            requests.send((send::request(queue, messages), responder)).await.map_err(|_| closed())?;
            // The driver answers every request that it has begun to write, and drops the others.
            response.await.map_err(|_| closed())?
        };
        let response = timeout_at(deadline, exchange).await.map_err(|_| LinkError::TimedOut)??;
        Ok(SendResponse::new(&response))
    }
}

/// The written requests that have no response yet, by id.
#[derive(Default)]
struct Unanswered(Mutex<HashMap<i32, Responder>>);

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, HashMap<i32, Responder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct LinkDriver {
    admin: Admin,
    address: String,
    needs_timer: bool,
    current: watch::Sender<Current>,
    changed: Arc<Notify>,
}

impl LinkDriver {
    async fn run(self) {
        loop {
            let unanswered = Unanswered::default();
            let Err(reason) = self.serve(&unanswered).await;
            self.announce(Err(reason.clone()));
            for (_, responder) in unanswered.lock().drain() {
                let _ = responder.send(Err(LinkError::Lost(reason.clone())));
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    fn announce(&self, current: Result<RequestSender, String>) {
        self.current.send_replace(Some(current));
        self.changed.notify_one();
    }

    /// Opens a connection and uses it until it fails.
    async fn serve(&self, unanswered: &Unanswered) -> Result<Infallible, String> {
        let (reader, writer) = tokio::io::split(self.connect().await?);
        // Each connection has its own channel, so that no request waits for the next connection.
        let (sender, requests) = mpsc::channel(UNWRITTEN_MAX);
        self.announce(Ok(sender));
        tokio::select! {
            biased;
            failure = self.read(BufReader::new(reader), unanswered) => failure,
            failure = self.write(writer, requests, unanswered) => failure,
        }
    }

    async fn connect(&self) -> Result<Box<dyn RemotingStream>, String> {
        let opened = self.admin.open_with(&self.address, "to accept a producer", heartbeat()).await;
        let stream = opened.map_err(|error| error.to_string())?;
        if self.needs_timer {
            self.check_timer().await?;
        }
        Ok(stream)
    }

    /// Fails if the broker has no *timer*, the feature that delays a message until a given time. RocketMQ 4 would
    /// confirm such a message and deliver it at once.
    async fn check_timer(&self) -> Result<(), String> {
        match self.has_timer().await {
            Ok(true) => Ok(()),
            Ok(false) => Err(format!(
                "{} cannot delay messages: use RocketMQ 5 with timerWheelEnable=true, or delay events with available_at",
                self.address
            )),
            // This user may not read the settings. Only RocketMQ 5 answers with this code, and it is safe without
            // the check, because it rejects a delay that it cannot keep.
            Err(error) if error.is_refusal(NO_PERMISSION) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// The setting alone proves nothing, because RocketMQ 4 also reports the unknown keys of its configuration file.
    async fn has_timer(&self) -> Result<bool, AdminError> {
        Ok(self.admin.settings(&self.address).await?.flag("timerWheelEnable") == Some(true)
            && self.admin.runtime(&self.address).await?.version.is_none_or(|version| version.major >= 5))
    }

    async fn read(
        &self,
        mut reader: impl AsyncRead + Unpin,
        unanswered: &Unanswered,
    ) -> Result<Infallible, String> {
        loop {
            let command = timeout(SILENCE_MAX, read_command(&mut reader, &self.address, "to store messages"))
                .await
                .map_err(|_| {
                    format!("{} has not responded for {SILENCE_MAX:?}: check the broker", self.address)
                })?
                .map_err(|error| error.to_string())?;
            if command.is_response()
                && let Some(responder) = unanswered.lock().remove(&command.opaque)
            {
                let _ = responder.send(Ok(command));
            }
        }
    }

    async fn write(
        &self,
        mut writer: impl AsyncWrite + Unpin,
        mut requests: mpsc::Receiver<(RemotingCommand, Responder)>,
        unanswered: &Unanswered,
    ) -> Result<Infallible, String> {
        let lost = |error: std::io::Error| format!("lost the connection to {} ({error})", self.address);
        let mut opaque = heartbeat().opaque;
        loop {
            opaque = opaque.wrapping_add(1);
            let request = match timeout(HEARTBEAT_AFTER, requests.recv()).await {
                // The caller has stopped waiting, so do not send the request.
                Ok(Some((_, responder))) if responder.is_closed() => continue,
                Ok(Some((request, responder))) => {
                    let mut unanswered = unanswered.lock();
                    unanswered.retain(|_, responder| !responder.is_closed());
                    unanswered.insert(opaque, responder);
                    request
                }
                Ok(None) => return Err("the link is closed".to_owned()),
                Err(_) => heartbeat(),
            };
            writer
                .write_all(&self.admin.sign(RemotingCommand { opaque, ..request }).encode())
                .await
                .map_err(lost)?;
            writer.flush().await.map_err(lost)?;
        }
    }
}

/// Returns whether the broker at `address` accepts the request with which a [`Link`] opens.
///
/// RocketMQ 5 refuses credentials with `NO_PERMISSION` (`AuthenticationPipeline`). RocketMQ 4 has no code for that, and
/// reports its `AclException` as `SYSTEM_ERROR` (apache/rocketmq#6187).
pub async fn accepts_login(admin: &Admin, address: &str) -> Result<bool, AdminError> {
    match admin.open_with(address, "to accept a producer", heartbeat()).await {
        Ok(_) => Ok(true),
        Err(AdminError::Refused { code: NO_PERMISSION | SYSTEM_ERROR, .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns the request that tests the credentials and keeps a connection alive. It joins no producer group, so the
/// broker never asks this client for the result of a transaction.
fn heartbeat() -> RemotingCommand {
    RemotingCommand::request(HEART_BEAT)
        .with_body(r#"{"clientID":"consign","producerDataSet":[],"consumerDataSet":[]}"#)
}
