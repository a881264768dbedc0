//! Fixtures that the tests of all crates share.
//!
//! - [`servers`]: the URLs of the test servers, and commands that control those servers.
//! - `mysql`, `postgres` and `sql` (feature `sql`): a temporary database for each test, and queries for assertions.
//! - [`process`]: child processes that are killed when dropped.
//! - [`proxy`]: a TCP proxy that injects network faults.
//! - [`kafka`]: a proxy that fails Kafka's Produce requests.
//! - [`rocketmq`]: requests to a RocketMQ broker, such as a change of its settings.
//! - [`waiting`]: waiting for a condition, with a deadline.
//! - [`random`]: seeded random numbers and unique names.
//!
//! This crate depends on no product crate, so a bug in the product cannot hide in the tools that check it. A function that
//! returns neither `Result` nor `Option` panics on failure, which fails the test. A missing server is such a failure.

pub mod kafka;
#[cfg(feature = "sql")]
pub mod mysql;
#[cfg(feature = "sql")]
pub mod postgres;
pub mod process;
pub mod proxy;
pub mod random;
pub mod rocketmq;
pub mod servers;
#[cfg(feature = "sql")]
pub mod sql;
pub mod waiting;

/// Implements `Deref` for a fixture, so that tests can call the methods of one of its fields directly.
#[macro_export]
macro_rules! delegate {
    ($fixture:ty => $field:tt: $target:ty) => {
        impl std::ops::Deref for $fixture {
            type Target = $target;

            fn deref(&self) -> &$target {
                &self.$field
            }
        }
    };
}
