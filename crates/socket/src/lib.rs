//! The way to a broker: TCP with keepalive and without delay, to whichever address of a host answers, and TLS over it.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

mod tls;
pub mod url;

pub use tls::{Tls, TlsError, TlsOptions};
pub use tokio_rustls::client::TlsStream;

/// How long an address may be silent before the next one is tried beside it (RFC 8305, section 5).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Connects to the first of the addresses that answers. One that drops packets is still being tried while the ones behind it are.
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
            Ok(None) => return Err(last),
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
mod strangers {
    use tokio::net::TcpListener;

    use super::*;

    /// Far less than the two minutes for which the system tries a silent address.
    const SOON: Duration = Duration::from_secs(30);

    /// An address whose listener takes no more connections: further ones get no answer, as behind a firewall.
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

    /// M8: a host with a dead IPv6 address, or the first of several nodes is powered off.
    #[tokio::test]
    async fn an_address_that_drops_packets_does_not_hide_the_one_behind_it() {
        let (silent, _waiting, _listener) = silent().await;
        let alive = TcpListener::bind("127.0.0.3:0").await.unwrap();
        let address = alive.local_addr().unwrap();

        for candidates in [vec![silent, address], vec![silent, silent, address], vec![address, silent]] {
            let connected = timeout(SOON, connect(candidates.into_iter())).await.unwrap().unwrap();

            assert_eq!(connected.peer_addr().unwrap(), address);
        }
    }

    #[tokio::test]
    async fn nobody_at_any_address_is_the_error_of_the_last() {
        let closed = TcpListener::bind("127.0.0.3:0").await.unwrap().local_addr().unwrap();

        let refused = timeout(SOON, connect([closed, closed].into_iter())).await.unwrap().unwrap_err();
        let nowhere = connect(std::iter::empty()).await.unwrap_err();

        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(nowhere.kind(), io::ErrorKind::NotFound);
    }
}
