//! Receives wake-up datagrams for a relay.
//!
//! A producer sends one after it commits an event, so that the relay claims at once instead of at its next
//! poll. A lost datagram only adds latency.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::time::Duration;

use tokio::net::UdpSocket;
#[cfg(unix)]
use tokio::net::UnixDatagram;

use crate::shutdown::Shutdown;

#[cfg(unix)]
use super::socket_file::{SocketFile, remove_stale};
use super::{Address, Wakeup};

/// How often to retry binding an address that is in use.
const RETRY: Duration = Duration::from_secs(1);
/// Maximum number of packets read before pausing for [`FLOOD_PAUSE`].
const PACKETS_PER_TURN: u32 = 64;
/// Limits the CPU cost of a flood. Excess packets are dropped, but the rest still wake the relay.
const FLOOD_PAUSE: Duration = Duration::from_millis(1);

/// Why the wake-up socket cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ListenError {
    /// Another process is listening at the address.
    #[error("{0} is in use by another process")]
    Taken(Address),
    /// The path exists but is not a socket.
    #[error("{0} is a file that is not a socket: remove it or choose another path")]
    NotSocket(Address),
    /// The operating system returned an error.
    #[error("cannot listen for wake-ups at {0}: {1}")]
    Refused(Address, io::Error),
}

/// Binds `address` and returns a future that forwards wake-ups until `shutdown`. A packet that contains a key
/// of `wakeups` wakes that relay. Any other packet wakes all of them. Requires a tokio runtime.
///
/// An address that is in use is not an error: it is bound once it is free, and relays poll until then.
pub fn listen(
    address: Address,
    wakeups: BTreeMap<String, Wakeup>,
    mut shutdown: Shutdown,
) -> Result<impl Future<Output = ()> + Send, ListenError> {
    let listener = match WakeupSocket::bind(&address) {
        Ok(listener) => Some(listener),
        Err(error @ ListenError::Taken(_)) => {
            tracing::warn!(%error, "wake-up address is in use; relying on polling until it is free");
            None
        }
        Err(error) => return Err(error),
    };
    Ok(async move {
        tokio::select! {
            () = serve(address, listener, &wakeups) => {}
            () = shutdown.requested() => {}
        }
    })
}

/// Listens forever, and binds the address again after an error.
async fn serve(address: Address, first: Option<WakeupSocket>, wakeups: &BTreeMap<String, Wakeup>) {
    let mut listener = first;
    loop {
        if let Some(listener) = listener.take() {
            let error = listener.run(wakeups).await;
            tracing::warn!(%address, %error, "listening for wake-ups failed; retrying");
        }
        tokio::time::sleep(RETRY).await;
        if let Ok(bound) = WakeupSocket::bind(&address) {
            tracing::info!(%address, "listening for wake-ups");
            listener = Some(bound);
            // Wake-ups sent in the meantime were missed.
            wake_all(wakeups);
        }
    }
}

fn wake_all(wakeups: &BTreeMap<String, Wakeup>) {
    wakeups.values().for_each(Wakeup::wake);
}

#[derive(Debug)]
enum WakeupSocket {
    #[cfg(unix)]
    Unix {
        socket: UnixDatagram,
        _file: SocketFile,
    },
    Udp(UdpSocket),
}

impl WakeupSocket {
    fn bind(address: &Address) -> Result<Self, ListenError> {
        let refused = |error: io::Error| match error.kind() {
            io::ErrorKind::AddrInUse => ListenError::Taken(address.clone()),
            _ => ListenError::Refused(address.clone(), error),
        };
        match address {
            #[cfg(not(unix))]
            Address::Unix(_) => Err(refused(super::unix_sockets_unsupported())),
            #[cfg(unix)]
            Address::Unix(path) => {
                remove_stale(address, path)?;
                let socket = std::os::unix::net::UnixDatagram::bind(path).map_err(refused)?;
                let file = SocketFile::open_to_group(path).map_err(refused)?;
                socket.set_nonblocking(true).map_err(refused)?;
                Ok(Self::Unix { socket: UnixDatagram::from_std(socket).map_err(refused)?, _file: file })
            }
            Address::Udp(address) => {
                let socket = std::net::UdpSocket::bind(address).map_err(refused)?;
                socket.set_nonblocking(true).map_err(refused)?;
                Ok(Self::Udp(UdpSocket::from_std(socket).map_err(refused)?))
            }
        }
    }

    /// Wakes a relay for each packet, until the socket fails.
    async fn run(self, wakeups: &BTreeMap<String, Wakeup>) -> io::Error {
        let mut packet = [0; 256];
        loop {
            let first = match &self {
                #[cfg(unix)]
                Self::Unix { socket, .. } => socket.recv(&mut packet).await,
                Self::Udp(socket) => socket.recv(&mut packet).await,
            };

            let mut received = first;
            let mut packets = 0;
            loop {
                match received {
                    Ok(length) => wake(wakeups, &packet[..length]),
                    Err(error) if packets > 0 && error.kind() == io::ErrorKind::WouldBlock => break,
                    Err(error) => return error,
                }

                packets += 1;
                if packets == PACKETS_PER_TURN {
                    tokio::time::sleep(FLOOD_PAUSE).await;
                    break;
                }

                received = match &self {
                    #[cfg(unix)]
                    Self::Unix { socket, .. } => socket.try_recv(&mut packet),
                    Self::Udp(socket) => socket.try_recv(&mut packet),
                };
            }
        }
    }
}

fn wake(wakeups: &BTreeMap<String, Wakeup>, packet: &[u8]) {
    let name = std::str::from_utf8(packet).unwrap_or_default().trim();
    match wakeups.get(name) {
        Some(wakeup) => wakeup.wake(),
        None => wake_all(wakeups),
    }
}

#[cfg(test)]
mod fuzz {
    use futures_util::FutureExt;
    use seeded_fuzz::run;

    use super::*;

    /// A packet wakes the relay that it names, or else all relays.
    #[test]
    fn wakeup_packets() {
        const NAMES: [&str; 3] = ["outbox", "orders", "中"];
        run("wakeup_packets", |source| {
            let wakeups: BTreeMap<String, Wakeup> =
                NAMES.iter().map(|name| ((*name).to_owned(), Wakeup::default())).collect();
            let packet =
                if source.one_in(2) { source.text(3, &NAMES).into_bytes() } else { source.bytes(256) };

            wake(&wakeups, &packet);

            let woken: Vec<&str> =
                NAMES.into_iter().filter(|name| wakeups[*name].woken().now_or_never().is_some()).collect();
            let text = String::from_utf8(packet).unwrap_or_default();
            match NAMES.iter().find(|name| **name == text.trim()) {
                Some(name) => assert_eq!(woken, [*name]),
                None => assert_eq!(woken, NAMES),
            }
        });
    }

    /// A parsed address round-trips through `Display`.
    #[test]
    fn wakeup_addresses() {
        run("wakeup_addresses", |source| {
            let text = source.text(5, &["unix:", "udp:", "127.0.0.1", ":7171", "/run/wakeup.sock", "[::1]"]);
            if let Ok(address) = text.parse::<Address>() {
                assert_eq!(address.to_string().parse(), Ok(address), "{text:?}");
            }
        });
    }
}
