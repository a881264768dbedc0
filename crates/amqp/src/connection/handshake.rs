//! The AMQP handshake on a connected socket.
//!
//! 1. The client sends the protocol header, and the server answers with `start` and its login mechanisms.
//! 2. The client logs in with `start-ok`, and the server proposes limits with `tune`.
//! 3. The client sends the agreed limits in `tune-ok`, then `open` for the virtual host, and waits for
//!    `open-ok`.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::connection::ServerInfo;
use crate::error::ConnectError;
use crate::frame::{Fatal, FrameKind, decode};
use crate::method::{self, ServerMethod};
use crate::options::{ConnectOptions, FRAME_MIN};
use crate::request::{self, PROTOCOL_HEADER, method_frame};
use crate::table::{FieldTable, FieldValue};
use crate::wire::{TooLong, put_short};

/// The frame limit before negotiation. It is generous because server properties can be long.
const INITIAL_FRAME_MAX: usize = 131_072;

/// The smallest frame limit that `RabbitMQ` 4.1 and later accepts. Earlier versions accept [`FRAME_MIN`].
const FRAME_MIN_PROPOSED: u32 = 8192;

// The reply codes with which a server rejects a login or a virtual host.
const INVALID_PATH: u16 = 402;
const ACCESS_REFUSED: u16 = 403;
const NOT_ALLOWED: u16 = 530;

/// The protocol extensions that this client tells the server it supports.
const CAPABILITIES: [&str; 6] = [
    "publisher_confirms",
    "basic.nack",
    "consumer_cancel_notify",
    "connection.blocked",
    "authentication_failure_close",
    "exchange_exchange_bindings",
];

/// The result of a successful handshake.
#[derive(Debug)]
pub(super) struct Agreed {
    pub(super) server: ServerInfo,
    pub(super) frame_max: usize,
    pub(super) channel_max: u16,
    pub(super) heartbeat: Duration,
    /// Bytes received after the last frame of the handshake.
    pub(super) unread: BytesMut,
}

/// The progress of the handshake, which determines how a disconnect is reported.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HandshakeStage {
    Greeting,
    Authenticating,
    OpeningVirtualHost,
}

struct Handshake<'a, S> {
    stream: &'a mut S,
    options: &'a ConnectOptions,
    buffer: BytesMut,
    frame_max: usize,
    stage: HandshakeStage,
}

pub(super) async fn perform<S>(stream: &mut S, options: &ConnectOptions) -> Result<Agreed, ConnectError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let buffer = BytesMut::with_capacity(8192);
    let stage = HandshakeStage::Greeting;
    let mut handshake = Handshake { stream, options, buffer, frame_max: INITIAL_FRAME_MAX, stage };

    handshake.write(PROTOCOL_HEADER).await?;
    let (server, mechanisms) = match handshake.read().await? {
        ServerMethod::Start { server, mechanisms } => (server, mechanisms),
        other => return Err(unexpected_method(&other)),
    };

    let start_ok = handshake.start_ok(&mechanisms)?;
    handshake.stage = HandshakeStage::Authenticating;
    handshake.write(&start_ok).await?;
    let (channel_max, frame_max, heartbeat) = match handshake.read().await? {
        ServerMethod::Tune { channel_max, frame_max, heartbeat } => {
            handshake.negotiate_limits(channel_max, frame_max, heartbeat)?
        }
        other => return Err(unexpected_method(&other)),
    };

    handshake.stage = HandshakeStage::OpeningVirtualHost;
    let mut tune_ok = BytesMut::with_capacity(8);
    tune_ok.put_u16(channel_max);
    tune_ok.put_u32(frame_max);
    tune_ok.put_u16(heartbeat);
    let mut tune_ok_and_open =
        BytesMut::from(&request::fixed_method(0, method::CONNECTION_TUNE_OK, &tune_ok)[..]);
    tune_ok_and_open.extend_from_slice(&open(&options.virtual_host).map_err(|error| too_long(&error))?);
    handshake.frame_max = frame_max as usize;
    handshake.write(&tune_ok_and_open).await?;

    match handshake.read().await? {
        ServerMethod::Done(method::CONNECTION_OPEN_OK) => Ok(Agreed {
            server: server_info(&server),
            frame_max: frame_max as usize,
            channel_max,
            heartbeat: Duration::from_secs(u64::from(heartbeat)),
            unread: handshake.buffer,
        }),
        other => Err(unexpected_method(&other)),
    }
}

fn open(virtual_host: &str) -> Result<Bytes, TooLong> {
    method_frame(0, method::CONNECTION_OPEN, |buffer| {
        put_short(buffer, "virtual host", virtual_host)?;
        // Two reserved fields: an empty short string and an unset bit.
        buffer.put_u16(0);
        Ok(())
    })
}

impl<S: AsyncRead + AsyncWrite + Unpin> Handshake<'_, S> {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), ConnectError> {
        let written = async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        };
        written.await.map_err(|source| self.socket_error(source))
    }

    /// Reads the next method. Returns an error if the server closes the connection.
    async fn read(&mut self) -> Result<ServerMethod, ConnectError> {
        loop {
            while let Some(frame) = decode(&mut self.buffer, self.frame_max).map_err(protocol_error)? {
                match frame.kind {
                    FrameKind::Heartbeat => {}
                    FrameKind::Method if frame.channel == 0 => {
                        let method = ServerMethod::decode(&frame.payload)
                            .map_err(|error| ConnectError::Protocol(error.to_string()))?;
                        return self.check_close(method);
                    }
                    _ => {
                        return Err(ConnectError::Protocol(
                            "unexpected frame during the handshake".to_owned(),
                        ));
                    }
                }
            }
            match self.stream.read_buf(&mut self.buffer).await {
                Ok(0) => return Err(self.socket_error(io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => {}
                Err(source) => return Err(self.socket_error(source)),
            }
        }
    }

    /// Turns `connection.close` into the error that its reply code means. Passes any other method on.
    fn check_close(&self, method: ServerMethod) -> Result<ServerMethod, ConnectError> {
        let ServerMethod::ConnectionClose { code, text } = method else { return Ok(method) };
        let options = self.options;
        Err(match code {
            ACCESS_REFUSED => ConnectError::AuthenticationRefused { user: options.user.clone(), text },
            INVALID_PATH | NOT_ALLOWED if is_virtual_host_error(&text) => {
                let virtual_host = options.virtual_host.clone();
                ConnectError::VirtualHostRefused { virtual_host, text: format!("{code} {text}") }
            }
            _ => ConnectError::Closed { code, text },
        })
    }

    /// Converts a socket error. Old servers reject a password by disconnecting without a reason.
    fn socket_error(&self, source: io::Error) -> ConnectError {
        let ConnectOptions { host, port, user, .. } = self.options;
        match self.stage {
            HandshakeStage::Authenticating if source.kind() == io::ErrorKind::UnexpectedEof => {
                let text = "the server disconnected after receiving the credentials".to_owned();
                ConnectError::AuthenticationRefused { user: user.clone(), text }
            }
            _ => ConnectError::Io { address: format!("{host}:{port}"), source },
        }
    }

    fn start_ok(&self, mechanisms: &str) -> Result<Bytes, ConnectError> {
        let offers = |wanted| mechanisms.split(' ').any(|mechanism| mechanism == wanted);
        let has_client_certificate = self.options.tls.as_ref().is_some_and(|tls| tls.client_cert.is_some());
        let (mechanism, credentials) = if offers("PLAIN") {
            ("PLAIN", format!("\0{}\0{}", self.options.user, self.options.password.current()))
        } else if offers("EXTERNAL") && has_client_certificate {
            // The server takes the user name from the certificate.
            ("EXTERNAL", String::new())
        } else {
            return Err(ConnectError::Mechanism { offered: mechanisms.to_owned() });
        };
        let capabilities: FieldTable = CAPABILITIES.into_iter().map(|name| (name, true)).collect();
        let mut client = FieldTable::new()
            .with("product", "consign")
            .with("version", env!("CARGO_PKG_VERSION"))
            .with("platform", "Rust")
            .with("capabilities", capabilities);
        if let Some(name) = &self.options.connection_name {
            client.insert("connection_name", name.as_str());
        }
        request::start_ok(&client, mechanism, credentials.as_bytes()).map_err(|error| too_long(&error))
    }

    /// Negotiates the limits. A value of zero from the server means no limit or no preference.
    fn negotiate_limits(
        &self,
        channel_max: u16,
        frame_max: u32,
        heartbeat: u16,
    ) -> Result<(u16, u32, u16), ConnectError> {
        let own_frame_max = self.options.frame_max.max(FRAME_MIN_PROPOSED);
        let frame_max = if frame_max == 0 { own_frame_max } else { frame_max.min(own_frame_max) };
        if frame_max < FRAME_MIN {
            let text = format!("the server allows frames of {frame_max} bytes, less than {FRAME_MIN}");
            return Err(ConnectError::Protocol(text));
        }
        let own_channel_max = self.options.channel_max.max(1);
        let channel_max = if channel_max == 0 { own_channel_max } else { channel_max.min(own_channel_max) };
        let own_heartbeat = u16::try_from(self.options.heartbeat.as_secs()).unwrap_or(u16::MAX);
        let heartbeat = match (own_heartbeat, heartbeat) {
            // With heartbeats disabled, only a publish timeout reveals a broken connection.
            (0, _) => 0,
            (own, 0) => own,
            (own, theirs) => own.min(theirs),
        };
        Ok((channel_max, frame_max, heartbeat))
    }
}

/// Returns whether a 530 error means a missing or forbidden virtual host. `RabbitMQ` also uses that code for
/// connection limits, a virtual host that is starting, and rejected tuning values (`rabbit_reader.erl`).
fn is_virtual_host_error(text: &str) -> bool {
    ["limit (", "limit cannot be queried", "' is down", "negotiated "]
        .iter()
        .all(|words| !text.contains(words))
}

fn server_info(properties: &FieldTable) -> ServerInfo {
    let text = |key| properties.get(key).and_then(FieldValue::as_text).unwrap_or_default().to_owned();
    let capabilities = properties.get("capabilities").and_then(FieldValue::as_table);
    ServerInfo {
        product: text("product"),
        version: text("version"),
        capabilities: capabilities
            .into_iter()
            .flat_map(FieldTable::iter)
            .filter(|(_, value)| value.as_bool() == Some(true))
            .map(|(name, _)| name.to_owned())
            .collect::<BTreeSet<_>>(),
    }
}

fn protocol_error(fatal: Fatal) -> ConnectError {
    ConnectError::Protocol(fatal.text)
}

fn too_long(error: &TooLong) -> ConnectError {
    ConnectError::Protocol(error.to_string())
}

fn unexpected_method(method: &ServerMethod) -> ConnectError {
    ConnectError::Protocol(format!("unexpected method {} during the handshake", method.id()))
}
