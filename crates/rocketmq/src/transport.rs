//! One HTTP/2 connection per proxy, opened explicitly before a call.
//!
//! A gRPC channel that reconnects by itself cannot report whether a failed call was sent. Here a call is
//! handed only to an established connection, so any earlier failure proves that it was not sent.

mod carrier;
mod dial;
mod link;
mod stub;

pub(crate) use dial::Dialer;
pub(crate) use link::{Messages, ProxyLink};
pub(crate) use stub::Unary;
