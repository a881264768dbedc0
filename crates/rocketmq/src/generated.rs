//! The messages of the gRPC v2 protocol, generated from `apache/rocketmq-apis` (see the NOTICE file of this crate).
//!
//! Generated once with protox 0.10 and tonic-prost-build 0.14.9 from commit `3e60073`, without comments. The
//! messages of methods that this client never calls and the unused conversions between enums and their names were
//! then removed. So was the enum `Code`: a status holds the same number as an `int32`, and [`crate::Code`] names it.

#![allow(dead_code, clippy::all, clippy::pedantic)]

#[rustfmt::skip]
pub(crate) mod messages;
