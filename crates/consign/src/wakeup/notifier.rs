//! Sends wake-up datagrams from a producer.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
#[cfg(unix)]
use std::{os::unix::net::UnixDatagram, path::PathBuf};

use super::Address;

/// Notifies a relay on this machine that events were committed. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Notifier {
    socket: Arc<Socket>,
    outbox: Arc<str>,
}

#[derive(Debug)]
enum Socket {
    #[cfg(unix)]
    Unix(UnixDatagram, PathBuf),
    Udp(UdpSocket, SocketAddr),
}

impl Notifier {
    /// Creates a notifier and its socket. The relay need not be listening at `address` yet.
    pub fn new(address: Address) -> io::Result<Self> {
        let socket = match address {
            #[cfg(not(unix))]
            Address::Unix(_) => return Err(super::unix_sockets_unsupported()),
            #[cfg(unix)]
            Address::Unix(path) => {
                let socket = UnixDatagram::unbound()?;
                socket.set_nonblocking(true)?;
                Socket::Unix(socket, path)
            }
            Address::Udp(address) => {
                let own: SocketAddr = match address {
                    SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, 0).into(),
                    SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, 0).into(),
                };
                let socket = UdpSocket::bind(own)?;
                socket.set_nonblocking(true)?;
                Socket::Udp(socket, address)
            }
        };
        Ok(Self { socket: Arc::new(socket), outbox: "".into() })
    }

    /// Wakes only the outbox that has this name in the relay's config. By default, all outboxes are woken.
    #[must_use]
    pub fn for_outbox(self, name: &str) -> Self {
        Self { outbox: name.into(), ..self }
    }

    /// Sends a wake-up; call it after COMMIT. Never blocks or fails: if the packet is lost, the relay polls.
    pub fn notify(&self) {
        let packet = self.outbox.as_bytes();
        let _ = match self.socket.as_ref() {
            #[cfg(unix)]
            Socket::Unix(socket, path) => socket.send_to(packet, path),
            Socket::Udp(socket, address) => socket.send_to(packet, address),
        };
    }
}
