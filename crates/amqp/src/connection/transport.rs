//! Opens the TCP or TLS stream and converts its errors to [`ConnectError`].

use std::io;

use consign_socket::{Tls, TlsStream};
use tokio::net::{TcpStream, lookup_host};

use crate::error::ConnectError;
use crate::options::{ConnectOptions, TlsOptions};

pub(super) async fn connect(options: &ConnectOptions) -> Result<TcpStream, ConnectError> {
    let host = options.host.clone();
    let address = format!("{host}:{}", options.port);
    let resolved = lookup_host((host.as_str(), options.port)).await;
    let candidates = resolved.map_err(|source| ConnectError::Resolve { host: host.clone(), source })?;
    consign_socket::connect(candidates).await.map_err(|source| match source.kind() {
        io::ErrorKind::ConnectionRefused => ConnectError::Refused { address, source },
        _ => ConnectError::Io { address, source },
    })
}

pub(super) async fn start_tls(
    stream: TcpStream,
    options: &ConnectOptions,
    tls: &TlsOptions,
) -> Result<TlsStream<TcpStream>, ConnectError> {
    let secured = async { Tls::load(tls, None).await?.secure(&options.host, stream).await };
    secured.await.map_err(|error| ConnectError::Tls(error.to_string()))
}
