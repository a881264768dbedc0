//! Errors from starting a client and from gRPC calls.

use crate::code::Code;

/// An error that prevents a client from starting. Never contains credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// The TLS settings could not be loaded.
    #[error("invalid TLS settings: {0}")]
    Tls(String),
    /// The options, topics or subscriptions are invalid.
    #[error("{0}")]
    Invalid(String),
}

/// A failed call. The variants differ in what the server may have done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The request was certainly not processed: there was no connection, the request was never written, or
    /// the server refused the stream (RFC 9113, section 8.7).
    #[error("not sent: {reason}")]
    NotSent {
        /// The reason why the request was not sent.
        reason: String,
    },
    /// The server returned a status other than OK for this entry.
    #[error("answered {code}: {message}")]
    Answered {
        code: Code,
        /// The server's error message. May be empty.
        message: String,
    },
    /// The server may have processed the request. This covers any timeout, reset or disconnect after the
    /// request was handed to an open connection.
    #[error("unknown: {reason}")]
    Unknown {
        /// The reason why no response was received.
        reason: String,
    },
}

impl CallError {
    /// Returns the server's status code, if the server responded.
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Answered { code, .. } => Some(*code),
            Self::NotSent { .. } | Self::Unknown { .. } => None,
        }
    }

    pub(crate) fn not_sent(reason: impl Into<String>) -> Self {
        Self::NotSent { reason: reason.into() }
    }

    pub(crate) fn unknown(reason: impl Into<String>) -> Self {
        Self::Unknown { reason: reason.into() }
    }
}
