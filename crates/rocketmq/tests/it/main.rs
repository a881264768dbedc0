//! Tests the client against a scripted proxy and a real cluster. The cluster tests fail rather than skip if
//! `CONSIGN_TEST_ROCKETMQ_URL` or `CONSIGN_TEST_ROCKETMQ_NAMESRV` is not set.

mod admin;
mod broker;
mod grpc;
#[allow(missing_docs, dead_code, clippy::all, clippy::pedantic)]
#[rustfmt::skip]
#[path = "../../src/generated/messages.rs"]
mod messages;
mod peer;
mod remoting;
mod sending;
mod session;
