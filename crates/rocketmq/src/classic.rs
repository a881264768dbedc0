//! Publishing over the classic (remoting) protocol of RocketMQ 4.9 and 5, directly to the brokers.
//!
//! - `route`: a topic's queues, and the queue of a key.
//! - `link`: a lasting connection to one broker.
//! - `send`: the request that stores messages, and its response.

#[cfg(test)]
mod fuzz;
pub mod link;
pub mod route;
pub mod send;
