//! TCP and TLS connections to brokers and HTTP providers. [`connect`] opens a socket with keepalive and
//! `TCP_NODELAY`, and [`Tls`] secures it. [`password`] lets a login follow a file.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

#[doc(hidden)]
pub mod internal;
pub mod password;
mod tls;
pub mod url;

pub use tls::{Tls, TlsError, TlsOptions};
pub use tokio_rustls::client::TlsStream;

/// Delay before the next address is tried in parallel (Happy Eyeballs, RFC 8305, section 5).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Connects to the first address that responds. Attempts overlap, so a silent address blocks no others.
pub async fn connect(candidates: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    connect_with(candidates, connect_to).await
}

async fn connect_with<F>(
    mut candidates: impl Iterator<Item = SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<TcpStream>
where
    F: Future<Output = io::Result<TcpStream>> + Send + 'static,
{
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    let mut attempts = JoinSet::new();
    loop {
        if let Some(candidate) = candidates.next() {
            attempts.spawn(attempt(candidate));
        }
        match timeout(NEXT_ADDRESS_AFTER, attempts.join_next()).await {
            Ok(Some(Ok(Ok(stream)))) => return Ok(stream),
            Ok(Some(Ok(Err(error)))) => last = error,
            Ok(Some(Err(error))) => last = io::Error::other(error),
            // Every address has been tried, and every attempt has failed.
            Ok(None) => return Err(last),
            // No attempt has finished yet, so start the next one.
            Err(_) => {}
        }
    }
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_keepalive(true)?;
    let stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use tokio::net::TcpListener;

    use super::*;

    /// Much shorter than the system's connect timeout of two minutes.
    const SOON: Duration = Duration::from_secs(30);

    /// Stands for an address behind a firewall that drops packets. No local socket does that on every system.
    const SILENT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

    async fn connect_unless_silent(address: SocketAddr) -> io::Result<TcpStream> {
        if address == SILENT { std::future::pending().await } else { connect_to(address).await }
    }

    /// Models a host with a broken IPv6 address, or a cluster whose first node is powered off.
    #[tokio::test]
    async fn an_unresponsive_address_does_not_block_the_next() {
        let alive = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = alive.local_addr().unwrap();

        for candidates in [vec![SILENT, address], vec![SILENT, SILENT, address], vec![address, SILENT]] {
            let connecting = connect_with(candidates.into_iter(), connect_unless_silent);
            let connected = timeout(SOON, connecting).await.unwrap().unwrap();

            assert_eq!(connected.peer_addr().unwrap(), address);
        }
    }

    #[tokio::test]
    async fn the_last_error_is_returned_when_all_addresses_fail() {
        // The client's end of a connection holds a port on which no other test can listen.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let closed = client.local_addr().unwrap();

        let refused = timeout(SOON, connect([closed, closed].into_iter())).await.unwrap().unwrap_err();
        let nowhere = connect(std::iter::empty()).await.unwrap_err();

        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(nowhere.kind(), io::ErrorKind::NotFound);
    }
}
