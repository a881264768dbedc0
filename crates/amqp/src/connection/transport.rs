//! Resolves the host, starts TLS, and converts their errors to [`ConnectError`].

use std::io;
use std::net::SocketAddr;

use consign_socket::{Tls, TlsStream};
use tokio::net::{TcpStream, lookup_host};

use crate::error::ConnectError;
use crate::options::{ConnectOptions, TlsOptions};

pub(super) async fn resolve(options: &ConnectOptions) -> Result<Vec<SocketAddr>, ConnectError> {
    let resolved = lookup_host((options.host.as_str(), options.port)).await;
    resolved
        .map(Iterator::collect)
        .map_err(|source| ConnectError::Resolve { host: options.host.clone(), source })
}

pub(super) fn socket_error(options: &ConnectOptions, source: io::Error) -> ConnectError {
    let address = format!("{}:{}", options.host, options.port);
    match source.kind() {
        io::ErrorKind::ConnectionRefused => ConnectError::Refused { address, source },
        _ => ConnectError::Io { address, source },
    }
}

pub(super) async fn start_tls(
    stream: TcpStream,
    options: &ConnectOptions,
    tls: &TlsOptions,
) -> Result<TlsStream<TcpStream>, ConnectError> {
    let secured = async { Tls::load(tls, None).await?.secure(&options.host, stream).await };
    secured.await.map_err(|error| ConnectError::Tls(error.to_string()))
}
