//! The policy for a broker: rows are published in the order of their claims, and one circuit breaker covers the
//! whole destination.
//!
//! `publisher` starts messages, and `judge` decides what their outcomes mean. `throttle` slows down a route that refuses
//! events. Under a leader, a failed row can keep its place in the table: `returns` decides that with the help of
//! `late_routes`, and `stall` says which rows wait behind it.

mod judge;
mod late_routes;
mod publisher;
pub mod returns;
mod stall;
mod throttle;

use crate::route::{DestinationName, Route};
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::destination::DestinationState;
use super::policy::Policy;
use late_routes::LateRoutes;
use stall::Stall;
use throttle::Throttle;

#[derive(Debug, Default)]
pub(crate) struct BrokerPolicy {
    /// Tracks the returned rows, and decides which later rows must wait behind them.
    stall: Stall,
    /// The topics and bindings that may not exist yet.
    late_routes: LateRoutes,
    /// Set while some route has recently refused an event.
    throttle: Option<Throttle>,
}

impl BrokerPolicy {
    pub(crate) fn record_connection_change(&mut self, now: Monotonic) {
        self.stall.record_connection_change(now);
    }

    /// Returns the `last_error` of a row whose route refuses events.
    fn refusal_reason(&self, route: &Route) -> String {
        self.throttle.as_ref().map(|throttle| throttle.reason(route)).unwrap_or_default()
    }
}

// Only this module can call these, and `policy.rs` enters it only for a broker.
impl Policy {
    fn broker(&self) -> &BrokerPolicy {
        let Self::Broker(broker) = self else { unreachable!("the destination is a broker") };
        broker
    }

    fn broker_mut(&mut self) -> &mut BrokerPolicy {
        let Self::Broker(broker) = self else { unreachable!("the destination is a broker") };
        broker
    }
}

impl<D: RandomSource> Relay<D> {
    pub(crate) fn brokers(&self) -> impl Iterator<Item = (&DestinationName, &DestinationState)> {
        self.destinations.iter().filter(|(_, destination)| destination.policy.is_broker())
    }

    fn brokers_mut(&mut self) -> impl Iterator<Item = &mut DestinationState> {
        self.destinations.values_mut().filter(|destination| destination.policy.is_broker())
    }

    fn broker(&mut self, name: &DestinationName) -> &mut BrokerPolicy {
        self.destination(name).policy.broker_mut()
    }
}
