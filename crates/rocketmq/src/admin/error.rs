//! Errors of admin calls.

use std::io;
use std::time::Duration;

use super::response::REQUEST_CODE_NOT_SUPPORTED;

/// A failed admin call. Never contains the secret key.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AdminError {
    /// A name server address is malformed.
    #[error(
        "invalid name server address {value:?}: write host:port (the default port is 9876), and separate \
         several addresses with semicolons"
    )]
    Address {
        /// The malformed value.
        value: String,
    },
    /// The connection could not be established.
    #[error("cannot connect to {address} ({cause}): start the server or correct its address")]
    Unreachable {
        /// The server's `host:port`.
        address: String,
        cause: io::Error,
    },
    /// TLS could not be set up, so nothing was sent.
    #[error(
        "cannot establish TLS with {address}: {reason}; use a certificate for this address from a trusted \
         authority, or turn off TLS for name servers and brokers"
    )]
    Insecure {
        /// The server's `host:port`.
        address: String,
        /// The error from loading the TLS files or from the handshake.
        reason: String,
    },
    /// The call timed out. The server may still have executed it.
    #[error(
        "{address} did not answer the request {call} within {deadline:?}: check the server; a command waits \
         longer with --lookup-timeout"
    )]
    TimedOut {
        /// The server's `host:port`.
        address: String,
        call: &'static str,
        /// The timeout that expired.
        deadline: Duration,
    },
    /// The connection was lost before the response. The server may still have executed the call.
    #[error(
        "lost the connection to {address} during the request {call} ({cause}): check that the server is \
         running and that this is the remoting port of a name server, broker or proxy"
    )]
    Broken {
        /// The server's `host:port`.
        address: String,
        call: &'static str,
        cause: io::Error,
    },
    /// The response violates the protocol.
    #[error(
        "{address} sent an invalid response to the request {call}: {reason}; check that this is the \
         remoting port of a RocketMQ name server, broker or proxy"
    )]
    Malformed {
        /// The server's `host:port`.
        address: String,
        call: &'static str,
        /// The decoding error.
        reason: String,
    },
    /// The server returned an error code.
    #[error("{address} rejected the request {call} with code {code}: {remark}{}", advice(*.code, .remark))]
    Refused {
        /// The server's `host:port`.
        address: String,
        call: &'static str,
        code: i32,
        remark: String,
    },
    /// No master broker is registered with the name server.
    #[error(
        "the name server lists no master broker{}: start a broker or correct the cluster name",
        cluster.as_ref().map(|name| format!(" of cluster {name:?}")).unwrap_or_default()
    )]
    NoBroker {
        /// The requested cluster, or `None` for any cluster.
        cluster: Option<String>,
    },
}

fn advice(code: i32, remark: &str) -> &'static str {
    if remark.contains("MIXED message type is not supported") {
        "; use a topic of another type, or set enableMixedMessageType=true at the broker"
    } else if code == REQUEST_CODE_NOT_SUPPORTED {
        "; consign needs RocketMQ 5.3 or later, or 4.9 to only publish: check the address, and run `consign doctor` \
         to see the broker's version"
    } else {
        ""
    }
}

impl AdminError {
    pub(crate) const fn is_unanswered(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::TimedOut { .. } | Self::Broken { .. })
    }

    /// Returns whether the server rejected the call with this response code.
    pub fn is_refusal(&self, wanted: i32) -> bool {
        matches!(self, Self::Refused { code, .. } if *code == wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unknown_request_names_the_minimum_version() {
        for (code, names_minimum) in [(3, true), (17, false)] {
            let error = AdminError::Refused {
                address: "broker:10911".into(),
                call: "get topic",
                code,
                remark: String::new(),
            };

            assert_eq!(error.to_string().contains("RocketMQ 5.3"), names_minimum);
        }
    }
}
