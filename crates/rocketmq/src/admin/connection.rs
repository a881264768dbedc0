//! The admin client's connection to a server, over RocketMQ's classic *remoting* protocol. It handles
//! one request at a time.
//!
//! Admin calls are rare, and a new connection avoids problems with restarts and half-read responses. A
//! connection is therefore reused only within a batch of calls, and only after a complete response.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use consign_socket::addresses::{Failed, NEXT_ADDRESS_AFTER, connect_with, resolve_shuffled};
use consign_socket::{Tls, TlsError};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::OnceCell;
use tokio::time::timeout;

use super::command::{FRAME_BYTES_MAX, RemotingCommand};
use super::error::AdminError;
use crate::options::TlsOptions;

/// The TLS settings that all connections of a client share. Their files are loaded on first use.
#[derive(Debug, Default)]
pub(super) struct Security {
    options: Option<TlsOptions>,
    loaded: OnceCell<Tls>,
}

impl Security {
    pub(super) fn new(options: Option<TlsOptions>) -> Self {
        Self { options, loaded: OnceCell::new() }
    }

    async fn tls(&self) -> Result<Option<&Tls>, TlsError> {
        let Some(options) = &self.options else { return Ok(None) };
        self.loaded.get_or_try_init(|| Tls::load(options, None)).await.map(Some)
    }
}

/// A plain or TLS socket.
pub(crate) trait RemotingStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> RemotingStream for T {}

/// A connection to one server. It is opened on the first request and reopened after a failure.
pub(super) struct AdminConnection<'a> {
    address: &'a str,
    security: &'a Security,
    stream: Option<Box<dyn RemotingStream>>,
}

impl<'a> AdminConnection<'a> {
    pub(super) const fn to(address: &'a str, security: &'a Security) -> Self {
        Self { address, security, stream: None }
    }

    pub(super) const fn address(&self) -> &'a str {
        self.address
    }

    pub(super) fn into_stream(self) -> Option<Box<dyn RemotingStream>> {
        self.stream
    }

    /// Sends a request and returns the response, whatever its code. `deadline` includes connecting.
    pub(super) async fn exchange(
        &mut self,
        call: &'static str,
        request: &RemotingCommand,
        deadline: Duration,
    ) -> Result<RemotingCommand, AdminError> {
        let address = self.address.to_owned();
        match timeout(deadline, self.round_trip(call, request)).await {
            Ok(answered) => answered,
            Err(_) => Err(AdminError::TimedOut { address, call, deadline }),
        }
    }

    async fn round_trip(
        &mut self,
        call: &'static str,
        request: &RemotingCommand,
    ) -> Result<RemotingCommand, AdminError> {
        let address = self.address;
        let broken = |cause| AdminError::Broken { address: address.to_owned(), call, cause };

        // The stream is put back only after a complete response.
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => open(address, self.security).await?,
        };
        stream.write_all(&request.encode()).await.map_err(broken)?;
        loop {
            let answer = read_command(&mut stream, address, call).await?;
            // Ignore requests that the server sends to this client.
            if answer.answers(request.opaque) {
                self.stream = Some(stream);
                return Ok(answer);
            }
        }
    }
}

/// Reads the next frame. `address` and `call` are for the error.
pub(crate) async fn read_command(
    stream: &mut (impl AsyncRead + Unpin),
    address: &str,
    call: &'static str,
) -> Result<RemotingCommand, AdminError> {
    let broken = |cause| AdminError::Broken { address: address.to_owned(), call, cause };
    let malformed = |reason| AdminError::Malformed { address: address.to_owned(), call, reason };
    let length = stream.read_u32().await.map_err(broken)?;
    let length = usize::try_from(length).expect("u32 fits in usize on the platforms of tokio");
    if length > FRAME_BYTES_MAX {
        return Err(malformed(format!(
            "the frame length {length} exceeds the limit of {FRAME_BYTES_MAX} bytes"
        )));
    }
    let frame = read_exactly(stream, length).await.map_err(broken)?;
    RemotingCommand::decode(&frame).map_err(malformed)
}

/// Connects. A TLS failure never falls back to plain text.
async fn open(address: &str, security: &Security) -> Result<Box<dyn RemotingStream>, AdminError> {
    let insecure =
        |error: TlsError| AdminError::Insecure { address: address.to_owned(), reason: error.to_string() };
    let tls = security.tls().await.map_err(insecure)?;
    let (host, port) = host_and_port(address);
    let unreachable = |cause| AdminError::Unreachable { address: address.to_owned(), cause };
    let addresses = resolve_shuffled(host, port).await.map_err(unreachable)?;

    let Some(tls) = tls else {
        return Ok(Box::new(consign_socket::connect(addresses.into_iter()).await.map_err(unreachable)?));
    };
    let secure =
        |stream| async move { tls.secure(host, stream).await.map_err(insecure).map_err(Failed::Handshake) };
    Ok(Box::new(connect_with(addresses, NEXT_ADDRESS_AFTER, unreachable, secure).await?))
}

/// Splits `host:port`. A malformed address from a name server gets port 0, so connecting to it fails.
fn host_and_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    (host.trim_start_matches('[').trim_end_matches(']'), port.parse().unwrap_or(0))
}

/// Grows the buffer as data arrives, so that a false length cannot force a large allocation.
async fn read_exactly(stream: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Bytes> {
    let mut frame = BytesMut::new();
    while frame.len() < length {
        let missing = u64::try_from(length - frame.len()).expect("a frame's length fits in 64 bits");
        if (&mut *stream).take(missing).read_buf(&mut frame).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(frame.freeze())
}
