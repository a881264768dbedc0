//! A poison message in a FIFO message group blocks all later messages of that group.

pub use super::poison_at_the_head::{consign, naive};
