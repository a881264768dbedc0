//! Chooses among the addresses of a host name, so that a bad one blocks no other.
//!
//! An attempt includes the protocol's handshake, because a load balancer without a backend, or a frozen server, still
//! accepts TCP connections.

use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio::time::timeout;

/// Database and HTTP connections are replaced at this age, between two uses, so that they follow a name that has moved.
pub const AGE_MAX: Duration = Duration::from_mins(3);

/// Delay before the next address is tried in parallel (Happy Eyeballs, RFC 8305, section 5).
pub const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Returns the delay for attempts that log in. It is longer, because a needless login costs the server a session, but
/// gives each address its turn within `limit`.
pub fn next_login_after(limit: Duration, addresses: usize) -> Duration {
    (limit / u32::try_from(addresses.max(1)).unwrap_or(u32::MAX)).min(Duration::from_secs(1))
}

/// How far a failed attempt got.
#[derive(Debug)]
pub enum Failed<E> {
    /// No server answered.
    Connection(E),
    /// The handshake failed. That error is more useful than one from an address without a server.
    Handshake(E),
    /// The server rejected the login. No further address is tried, because repeated failures can lock an account.
    Login(E),
}

/// Returns the result of the first attempt that succeeds, and cancels the others. The next attempt starts when one
/// fails, or after `delay`. The error is `None` if there is no address. The caller must limit the time.
pub async fn first_working<T, E, F: Future<Output = Result<T, Failed<E>>>>(
    addresses: Vec<SocketAddr>,
    delay: Duration,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, Option<E>> {
    let mut addresses = addresses.into_iter();
    let mut attempts = Vec::new();
    let mut connection_error = None;
    let mut handshake_error = None;

    loop {
        attempts.extend(addresses.next().map(|address| Box::pin(attempt(address))));
        if attempts.is_empty() {
            return Err(handshake_error.or(connection_error));
        }

        match timeout(delay, next_finished(&mut attempts)).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(Failed::Connection(error))) => connection_error = Some(error),
            Ok(Err(Failed::Handshake(error))) => handshake_error = Some(error),
            Ok(Err(Failed::Login(error))) => return Err(Some(error)),
            // No attempt has finished yet, so start the next one.
            Err(_) => {}
        }
    }
}

/// Waits until one of the futures has finished, and removes it.
async fn next_finished<F: Future>(futures: &mut Vec<Pin<Box<F>>>) -> F::Output {
    poll_fn(|context| {
        for index in 0..futures.len() {
            if let Poll::Ready(output) = futures[index].as_mut().poll(context) {
                drop(futures.remove(index));
                return Poll::Ready(output);
            }
        }
        Poll::Pending
    })
    .await
}

/// Like [`first_working`], for attempts that open a socket and pass it to `handshake`. `unreachable` converts the error
/// of a socket.
pub async fn connect_with<T, E, F: Future<Output = Result<T, Failed<E>>>>(
    addresses: Vec<SocketAddr>,
    delay: Duration,
    unreachable: impl Fn(io::Error) -> E,
    handshake: impl Fn(TcpStream) -> F,
) -> Result<T, E> {
    let (unreachable, handshake) = (&unreachable, &handshake);
    let attempt = |address| async move {
        let stream = open_socket(address).await.map_err(|error| Failed::Connection(unreachable(error)))?;
        handshake(stream).await
    };
    let no_address = || unreachable(io::Error::new(io::ErrorKind::NotFound, "the host has no address"));
    first_working(addresses, delay, attempt).await.map_err(|error| error.unwrap_or_else(no_address))
}

async fn open_socket(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_keepalive(true)?;
    let stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Returns the addresses of a host in random order, for a protocol without a handshake. Only a request can then show
/// that a server is silent, and its retries must not all go to that server.
pub async fn resolve_shuffled(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let mut addresses: Vec<_> = lookup_host((host, port)).await?.collect();
    let random = RandomState::new();
    addresses.sort_by_key(|address| random.hash_one(address));
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    // The port of an address selects the result of its attempt. No socket is opened.
    const WORKS: u16 = 1;
    const SLOW: u16 = 2;
    const SILENT: u16 = 3;
    const CLOSED: u16 = 4;
    const BAD_CERTIFICATE: u16 = 5;
    const WRONG_PASSWORD: u16 = 6;

    async fn choose(ports: &[u16]) -> Result<u16, Option<u16>> {
        let addresses = ports.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
        let choosing = first_working(addresses, NEXT_ADDRESS_AFTER, |address| async move {
            match address.port() {
                SILENT => std::future::pending().await,
                CLOSED => return Err(Failed::Connection(CLOSED)),
                BAD_CERTIFICATE => return Err(Failed::Handshake(BAD_CERTIFICATE)),
                WRONG_PASSWORD => return Err(Failed::Login(WRONG_PASSWORD)),
                SLOW => tokio::time::sleep(10 * NEXT_ADDRESS_AFTER).await,
                _ => {}
            }
            Ok(address.port())
        });
        timeout(Duration::from_mins(1), choosing).await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_bad_address_blocks_no_other() {
        for bad in [SILENT, CLOSED, BAD_CERTIFICATE] {
            assert_eq!(choose(&[bad, bad, WORKS]).await, Ok(WORKS));
            assert_eq!(choose(&[SLOW, bad]).await, Ok(SLOW));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_error_of_a_handshake_is_preferred() {
        assert_eq!(choose(&[CLOSED, BAD_CERTIFICATE, CLOSED]).await, Err(Some(BAD_CERTIFICATE)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_login_is_not_repeated_at_another_address() {
        assert_eq!(choose(&[SILENT, WRONG_PASSWORD, WORKS]).await, Err(Some(WRONG_PASSWORD)));
    }
}
