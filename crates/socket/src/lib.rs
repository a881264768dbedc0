//! TCP and TLS connections to brokers and HTTP providers. [`connect`] opens a socket with keepalive and
//! `TCP_NODELAY`, and [`Tls`] secures it. [`password`] lets a login follow a file.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

pub mod password;
mod tls;
pub mod url;

pub use tls::{Tls, TlsError, TlsOptions};
pub use tokio_rustls::client::TlsStream;

/// Delay before the next address is tried in parallel (Happy Eyeballs, RFC 8305, section 5).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Connects to the first address that responds. Attempts overlap, so a silent address blocks no others.
pub async fn connect(mut candidates: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    let mut attempts = JoinSet::new();
    loop {
        if let Some(candidate) = candidates.next() {
            attempts.spawn(connect_to(candidate));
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
    use tokio::net::TcpListener;

    use super::*;

    /// Much shorter than the system's connect timeout of two minutes.
    const SOON: Duration = Duration::from_secs(30);

    /// Returns an address that drops connection attempts like a firewall, because its listen backlog is full.
    async fn silent() -> (SocketAddr, Vec<TcpStream>, TcpListener) {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        let listener = socket.listen(1).unwrap();
        let address = listener.local_addr().unwrap();
        let mut waiting = Vec::new();
        while let Ok(stream) = timeout(NEXT_ADDRESS_AFTER, TcpStream::connect(address)).await {
            waiting.push(stream.unwrap());
        }
        (address, waiting, listener)
    }

    /// Models a host with a broken IPv6 address, or a cluster whose first node is powered off.
    #[tokio::test]
    async fn an_unresponsive_address_does_not_block_the_next() {
        let (silent, _waiting, _listener) = silent().await;
        let alive = TcpListener::bind("127.0.0.3:0").await.unwrap();
        let address = alive.local_addr().unwrap();

        for candidates in [vec![silent, address], vec![silent, silent, address], vec![address, silent]] {
            let connected = timeout(SOON, connect(candidates.into_iter())).await.unwrap().unwrap();

            assert_eq!(connected.peer_addr().unwrap(), address);
        }
    }

    #[tokio::test]
    async fn the_last_error_is_returned_when_all_addresses_fail() {
        let closed = TcpListener::bind("127.0.0.3:0").await.unwrap().local_addr().unwrap();

        let refused = timeout(SOON, connect([closed, closed].into_iter())).await.unwrap().unwrap_err();
        let nowhere = connect(std::iter::empty()).await.unwrap_err();

        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(nowhere.kind(), io::ErrorKind::NotFound);
    }
}
