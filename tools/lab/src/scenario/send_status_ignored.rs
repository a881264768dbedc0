//! The publisher ignores the send status, so it does not notice when the connection fails.

pub use super::durable_without_confirms::{consign, naive};
