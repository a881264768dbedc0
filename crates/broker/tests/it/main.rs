//! Integration tests of the broker adapters, against real files and brokers.
//!
//! Set `CONSIGN_TEST_RABBITMQ_URL` (3.x), `CONSIGN_TEST_RABBITMQ4_URL` (4.0) and
//! `CONSIGN_TEST_RABBITMQ43_URL`.

mod embedded;
mod embedded_suite;
mod events;
#[cfg(feature = "kafka")]
mod kafka;
mod rabbitmq;
#[cfg(feature = "rocketmq")]
mod rocketmq;
