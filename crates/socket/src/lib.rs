//! TCP and TLS connections to brokers and HTTP providers. [`connect`] opens a socket with keepalive and
//! `TCP_NODELAY`, and [`Tls`] secures it. [`password`] lets a login follow a file.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpStream;

use crate::addresses::{NEXT_ADDRESS_AFTER, connect_with};

pub mod addresses;
pub mod lookup;
pub mod password;
mod tls;
pub mod url;

pub use tls::{Tls, TlsError, TlsOptions};
pub use tokio_rustls::client::TlsStream;

/// Connects to the first address that responds. Attempts overlap, so a silent address blocks no others.
pub async fn connect(candidates: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    connect_with(candidates.collect(), NEXT_ADDRESS_AFTER, |error| error, |stream| async { Ok(stream) }).await
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    /// Much shorter than the system's connect timeout of two minutes.
    const SOON: Duration = Duration::from_secs(30);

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
