//! The address of a relay's wake-up socket.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

/// Maximum length of a Unix socket path, excluding the terminating NUL.
const PATH_BYTES_MAX: usize = 107;

/// A local datagram address: `unix:/run/consign.sock` or `udp:127.0.0.1:7171`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// A Unix datagram socket. Its file permissions control which users can send wake-ups.
    Unix(PathBuf),
    /// A loopback UDP port. Any local process can send wake-ups.
    Udp(SocketAddr),
}

/// Why a wake-up address is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidAddress {
    /// The text is neither a `unix:` nor a `udp:` address.
    #[error("{text:?} is not a valid wake-up address: write unix:/path.sock or udp:127.0.0.1:port")]
    Unknown {
        /// The invalid text.
        text: String,
    },
    /// The socket path is empty or too long.
    #[error("socket path {path:?} has {bytes} bytes, but must have 1 to 107")]
    PathLength {
        /// The path.
        path: String,
        /// The path's length in bytes.
        bytes: usize,
    },
    /// The address would accept packets from other machines.
    #[error("{address} is not a loopback address: write udp:127.0.0.1:{port}, because wake-ups are not \
         authenticated", port = .address.port())]
    NotLoopback {
        /// The address.
        address: SocketAddr,
    },
    /// The port is 0, so producers could not know where to send.
    #[error("{address} has no port: write one from 1 to 65535")]
    NoPort {
        /// The address.
        address: SocketAddr,
    },
}

impl FromStr for Address {
    type Err = InvalidAddress;

    fn from_str(text: &str) -> Result<Self, InvalidAddress> {
        if let Some(path) = text.strip_prefix("unix:") {
            return Self::unix(path.into());
        }
        let address: Option<SocketAddr> = text.strip_prefix("udp:").and_then(|address| address.parse().ok());
        match address {
            None => Err(InvalidAddress::Unknown { text: text.into() }),
            Some(address) if !address.ip().is_loopback() => Err(InvalidAddress::NotLoopback { address }),
            Some(address) if address.port() == 0 => Err(InvalidAddress::NoPort { address }),
            Some(address) => Ok(Self::Udp(address)),
        }
    }
}

impl Address {
    /// Returns the address of a Unix socket. Fails unless `path` has 1 to 107 bytes.
    pub fn unix(path: PathBuf) -> Result<Self, InvalidAddress> {
        let bytes = path.as_os_str().len();
        if (1..=PATH_BYTES_MAX).contains(&bytes) {
            Ok(Self::Unix(path))
        } else {
            Err(InvalidAddress::PathLength { path: path.display().to_string(), bytes })
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unix(path) => write!(formatter, "unix:{}", path.display()),
            Self::Udp(address) => write!(formatter, "udp:{address}"),
        }
    }
}
