//! The gRPC connection to one `RocketMQ` proxy. It connects on demand, makes calls and classifies their
//! errors.
//!
//! Each call has a [`Departure`], which records whether its request may have left this process. If it has
//! not, a failure is reported as "not sent". Otherwise the result is "unknown", because the proxy may have
//! processed it.

use std::sync::Arc;
use std::time::Duration;

use http::Uri;
use hyper::client::conn::http2::SendRequest;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout_at};
use tonic::body::Body;
use tonic::{Status, Streaming};

use super::carrier::{Carrier, Departure};
use super::dial::Dialer;
use super::stub::{Stub, Unary};
use crate::code::Code;
use crate::error::CallError;
use crate::generated::messages::{ReceiveMessageRequest, ReceiveMessageResponse, TelemetryCommand};
use crate::identity::ClientIdentity;
use crate::options::Address;

/// How long a connection failure is cached, so that calls fail fast instead of queueing.
const FAILURE_TTL: Duration = Duration::from_millis(250);

pub(crate) struct ProxyLink {
    address: Address,
    /// The address as the base URI of requests.
    origin: Uri,
    dialer: Dialer,
    identity: Arc<ClientIdentity>,
    state: Mutex<ProxyLinkState>,
    settings_wanted: Notify,
}

#[derive(Default)]
struct ProxyLinkState {
    /// The HTTP/2 connection, which all calls share.
    sender: Option<SendRequest<Body>>,
    /// The time and reason of the last failure to connect.
    failure: Option<(Instant, String)>,
}

impl ProxyLink {
    pub(crate) fn new(address: Address, dialer: Dialer, identity: Arc<ClientIdentity>) -> Self {
        let scheme = if dialer.is_secure() { "https" } else { "http" };
        let origin = Uri::builder().scheme(scheme).authority(address.to_string()).path_and_query("/").build();
        // An invalid address fails to connect, so this placeholder is never used.
        let origin = origin.unwrap_or_else(|_| Uri::from_static("http://invalid/"));
        Self { address, origin, dialer, identity, state: Mutex::default(), settings_wanted: Notify::new() }
    }

    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    /// Requests that the client's settings be resent, because the proxy seems to have lost them.
    pub(crate) fn want_settings(&self) {
        self.settings_wanted.notify_one();
    }

    /// Waits until [`Self::want_settings`] is called.
    pub(crate) async fn settings_wanted(&self) {
        self.settings_wanted.notified().await;
    }

    pub(crate) fn is_connected(&self) -> bool {
        // A held lock means that another task is about to connect.
        self.state
            .try_lock()
            .is_ok_and(|state| state.sender.as_ref().is_some_and(|sender| !sender.is_closed()))
    }

    /// Returns the open connection, or connects. The lock lets only one task connect at a time.
    async fn wait_for_connection(&self, deadline: Instant) -> Result<SendRequest<Body>, CallError> {
        let connecting = async {
            let mut state = self.state.lock().await;
            if let Some(sender) = state.sender.as_ref().filter(|sender| !sender.is_closed()) {
                return Ok(sender.clone());
            }
            state.sender = None;
            if let Some((at, reason)) = &state.failure
                && at.elapsed() < FAILURE_TTL
            {
                return Err(CallError::not_sent(reason.clone()));
            }
            match self.dialer.dial(&self.address).await {
                Ok(sender) => {
                    state.failure = None;
                    Ok(state.sender.insert(sender).clone())
                }
                Err(reason) => {
                    state.failure = Some((Instant::now(), reason.clone()));
                    Err(CallError::not_sent(reason))
                }
            }
        };
        let timed_out =
            || Err(CallError::not_sent(format!("{}: the deadline expired while connecting", self.address)));
        timeout_at(deadline, connecting).await.unwrap_or_else(|_| timed_out())
    }

    /// Makes a unary call. Dropping the future resets the stream, but the server may still process the
    /// request.
    pub(crate) async fn call<Q: Unary>(
        &self,
        request: Q,
        deadline: Instant,
    ) -> Result<Q::Response, CallError> {
        let (stub, departure) = self.stub(deadline).await?;
        let request = self.identity.request(request, Some(deadline));
        match timeout_at(deadline, stub.unary(request)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.classify(&status, &departure)),
            Err(_) => Err(self.timed_out(&departure)),
        }
    }

    /// Starts a receive call. Read its responses with [`Messages::next`].
    pub(crate) async fn receive(
        &self,
        request: ReceiveMessageRequest,
        deadline: Instant,
    ) -> Result<Messages, CallError> {
        let (stub, departure) = self.stub(deadline).await?;
        let request = self.identity.request(request, Some(deadline));
        match timeout_at(deadline, stub.receive_message(request)).await {
            Ok(Ok(answer)) => Ok(Messages { stream: answer.into_inner(), deadline }),
            Ok(Err(status)) => Err(self.classify(&status, &departure)),
            Err(_) => Err(self.timed_out(&departure)),
        }
    }

    /// Opens the telemetry stream, which has no deadline of its own.
    pub(crate) async fn telemetry(
        &self,
        commands: impl tokio_stream::Stream<Item = TelemetryCommand> + Send + 'static,
        deadline: Instant,
    ) -> Result<Streaming<TelemetryCommand>, CallError> {
        let (stub, departure) = self.stub(deadline).await?;
        let request = self.identity.request(commands, None);
        match timeout_at(deadline, stub.telemetry(request)).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.classify(&status, &departure)),
            Err(_) => Err(self.timed_out(&departure)),
        }
    }

    /// Returns a gRPC client for one call, and the tracker of whether its request was sent.
    async fn stub(&self, deadline: Instant) -> Result<(Stub, Departure), CallError> {
        let (carrier, departure) = Carrier::new(self.wait_for_connection(deadline).await?);
        Ok((Stub::new(carrier, self.origin.clone()), departure))
    }

    fn timed_out(&self, departure: &Departure) -> CallError {
        let reason = format!("{}: no response before the deadline", self.address);
        if departure.may_have_left() { CallError::unknown(reason) } else { CallError::not_sent(reason) }
    }

    fn classify(&self, status: &Status, departure: &Departure) -> CallError {
        let reason = format!("{}: {} {}", self.address, status.code(), status.message());
        if !departure.may_have_left() {
            return CallError::not_sent(reason);
        }
        match status.code() {
            // With these two codes, the proxy or a gateway rejected the call without processing it.
            tonic::Code::Unauthenticated => {
                CallError::Answered { code: Code::UNAUTHORIZED, message: status.message().to_owned() }
            }
            tonic::Code::PermissionDenied => {
                CallError::Answered { code: Code::FORBIDDEN, message: status.message().to_owned() }
            }
            _ => CallError::unknown(reason),
        }
    }
}

/// The stream of responses to a receive call.
pub(crate) struct Messages {
    stream: Streaming<ReceiveMessageResponse>,
    deadline: Instant,
}

impl Messages {
    pub(crate) async fn next(&mut self) -> Result<Option<ReceiveMessageResponse>, CallError> {
        let next = timeout_at(self.deadline, self.stream.message()).await;
        let next = next.map_err(|_| CallError::unknown("the deadline expired while receiving messages"))?;
        next.map_err(|status| CallError::unknown(format!("{} {}", status.code(), status.message())))
    }
}
