//! The conformance suite for brokers, which tests one destination and the sources that read its queue.

pub mod consume;
pub mod fault;
pub mod publish;

mod traffic;

pub use traffic::NoopStore;

use std::future::Future;

use consign_core::ports::{Destination, Source};
use consign_core::route::Route;
use consign_core::time::Monotonic;

use crate::proxy::Proxy;

/// The header that marks an empty body as an SQL NULL payload.
pub const NULL_PAYLOAD_HEADER: &str = "consign-null";

/// Expands the broker suite for a [`BrokerFixture`] into `mod $module`, one `#[test]` per behaviour.
#[macro_export]
macro_rules! broker_suite {
    ($module:ident, $fixture:ident, $kind:expr $(, ignore = $reason:literal)?) => {
        $crate::publishing_suite! {
            @with $module, $fixture, $kind, [$(#[ignore = $reason])?],
            consume: [
                an_ack_removes_the_message,
                a_retry_delivers_the_message_again,
                a_retried_message_does_not_hold_up_the_others,
                a_dropped_source_requeues_its_unacknowledged_messages,
                two_sources_share_one_queue,
                stop_ends_the_source_and_leaves_receipts_valid,
                a_closed_source_requeues_only_unacknowledged_messages,
                a_source_waits_for_messages_to_come,
                a_dropped_next_loses_no_message,
            ]
            fault: [a_receipt_from_a_lost_connection_acknowledges_no_other_message]
        }
    };
}

/// Expands the part of [`broker_suite!`] that tests the destination. The fixture's source only has to read messages.
#[macro_export]
macro_rules! publishing_suite {
    ($module:ident, $fixture:ident, $kind:expr $(, ignore = $reason:literal)?) => {
        $crate::publishing_suite! { @with $module, $fixture, $kind, [$(#[ignore = $reason])?], }
    };
    (@with $module:ident, $fixture:ident, $kind:expr, $attributes:tt, $($further:tt)*) => {
        $crate::expand_suite! {
            $module, $fixture, $kind, $attributes, broker,
            publish: [
                a_publish_is_confirmed_and_delivered_once_unchanged,
                both_publish_modes_confirm,
                a_message_without_a_route_is_unroutable,
                a_binding_added_later_makes_the_message_routable,
                returns_are_matched_to_the_right_concurrent_publishes,
                many_publishes_at_once_are_each_confirmed,
                a_large_body_is_delivered_unchanged,
                a_binary_body_is_delivered_unchanged,
                empty_and_null_payloads_stay_distinct,
                names_in_any_script_are_delivered_unchanged,
                an_oversized_header_affects_only_its_own_message,
                a_deadline_that_has_passed_is_never_confirmed,
                a_dropped_publish_does_not_affect_later_ones,
                a_reachable_destination_accepts,
            ]
            fault: [
                a_confirmed_message_survives_a_restart,
                a_destination_and_a_source_recover_after_a_restart,
                a_frozen_broker_never_confirms,
                swallowed_confirms_leave_the_outcome_unknown,
                swallowed_publishes_are_never_confirmed,
                a_publish_on_a_cut_connection_is_unconfirmed_and_the_next_one_succeeds,
                a_connection_cut_in_the_middle_of_a_message_is_never_confirmed,
                an_unreachable_broker_is_reported_unavailable_until_it_recovers,
            ]
            $($further)*
        }
    };
}

/// The optional features of a broker.
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
#[derive(Clone, Copy, Debug)]
pub struct BrokerCapabilities {
    /// The broker returns a message that matches no queue. Otherwise it confirms and drops the message.
    pub mandatory_return: bool,
    /// The broker counts deliveries. Otherwise `delivery_count` stays 1 and only `redelivered` is set.
    pub delivery_count: bool,
    /// Messages arrive in publish order. Otherwise they may be spread over several queues.
    pub keeps_order: bool,
    /// The broker accepts an empty body. Otherwise empty and NULL payloads are rejected.
    pub empty_body: bool,
    /// A receipt stays valid after its connection is lost.
    pub receipts_outlive_connections: bool,
    /// The broker flags a message that an earlier source received. A log knows only the committed offset.
    pub remembers_deliveries: bool,
    /// The client sends a message again after a reconnect, even if its publish has ended as unknown.
    pub client_retries: bool,
}

/// A new queue, a destination that publishes to it, and methods that inject faults.
pub trait BrokerFixture: Send + Sync + Sized + 'static {
    /// Selects the server or queue variant. A value instead of a type, so that each test compiles once.
    type Kind: Copy + Send + 'static;

    /// The destination under test.
    type Destination: Destination + Send + Sync + 'static;
    /// The source under test.
    type Source: Source + Send + 'static;

    /// Creates an empty, durable queue that is bound to [`BrokerFixture::bound_route`].
    fn fresh(kind: Self::Kind) -> impl Future<Output = Self> + Send;

    fn capabilities(&self) -> BrokerCapabilities;

    /// Returns the size of the largest payload that the tests send. It must exceed 100 kB.
    fn payload_bytes_max(&self) -> usize {
        4 << 20
    }

    /// Returns whether the broker drops the retry of a publish that it has already stored.
    fn deduplicates(&self) -> bool {
        false
    }

    /// Returns the same destination for the lifetime of the fixture.
    fn destination(&self) -> &Self::Destination;

    /// Opens a new source. The broker must redeliver its abandoned deliveries within seconds.
    fn source(&self) -> impl Future<Output = Self::Source> + Send;

    /// Returns the current time on the clock that deadlines use.
    fn now(&self) -> Monotonic;

    /// Returns a route to the queue.
    fn bound_route(&self) -> Route;

    /// Returns a route that matches no queue until [`BrokerFixture::bind`] is called.
    fn unbound_route(&self) -> Route;

    /// Binds the queue to the unbound route.
    fn bind(&self) -> impl Future<Output = ()> + Send;

    /// Returns the number of queued messages that are not currently delivered to a consumer.
    fn ready(&self) -> impl Future<Output = u64> + Send;

    /// Restarts the broker, or reopens an embedded one.
    fn restart(&self) -> impl Future<Output = ()> + Send;

    /// Makes the broker stop answering without closing its connections.
    fn freeze(&self) -> impl Future<Output = ()> + Send;

    /// Undoes [`BrokerFixture::freeze`].
    fn thaw(&self) -> impl Future<Output = ()> + Send;

    /// Returns the proxy that all connections use, or `None` for a broker without a network connection.
    fn proxy(&self) -> Option<&Proxy>;
}
