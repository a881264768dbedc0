//! Conformance suites that every store, inbox and broker adapter must pass, written against the ports of `consign-core`.
//!
//! An adapter implements a fixture trait and calls a suite's macro, which generates one `#[test]` per behaviour:
//!
//! ```text
//! consign_conformance::store_suite!(sqlite_outbox, Sqlite, MIGRATED);
//! consign_conformance::ordered_suite!(sqlite_ordered, Ordered, MIGRATED);
//! consign_conformance::inbox_suite!(sqlite_inbox, Sqlite, MIGRATED);
//! consign_conformance::broker_suite!(rabbitmq, RabbitMq, (Server::V4, "quorum"), ignore = "needs RabbitMQ");
//! ```
//!
//! - [`store`]: [`OutboxStore`](consign_core::ports::OutboxStore). [`inbox`]: [`InboxStore`](consign_core::ports::InboxStore).
//! - [`ordered`]: an outbox store in ordered mode.
//! - [`broker`]: [`Destination`](consign_core::ports::Destination) and [`Source`](consign_core::ports::Source).
//! - [`proxy`]: a TCP proxy with faults. [`waiting`]: conditions with deadlines.
//!
//! Every fixture gets every test. If a fixture declares that a capability is missing, the test checks the fallback behaviour.

pub mod broker;
pub mod inbox;
pub mod ordered;
pub mod store;

pub use consign_testkit::{proxy, waiting};

/// Generates one `#[test]` per behaviour. Used by the suite macros.
#[doc(hidden)]
#[macro_export]
macro_rules! expand_suite {
    (@test [$($attribute:tt)*] $name:ident $test:expr) => {
        #[test]
        $($attribute)*
        fn $name() {
            $crate::waiting::run($test);
        }
    };
    (
        $module:ident, $fixture:ident, $kind:expr, $attributes:tt, $suite:ident,
        $($group:ident: [$($behaviour:ident),* $(,)?])*
    ) => {
        mod $module {
            use super::*;

            $($($crate::expand_suite! {
                @test $attributes $behaviour $crate::$suite::$group::$behaviour::<$fixture>($kind)
            })*)*
        }
    };
}
