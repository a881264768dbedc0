//! The consumer commits a record's offset, which is Kafka's ack, and crashes before it commits the effect.

pub use super::ack_before_commit::{consign, naive};
