//! The simulated broker: destinations that store accepted messages, and the publish outcomes they can return.

use std::sync::Arc;

use consign_core::event::Event;
use consign_core::failure::FailureReason;
use consign_core::outcome::{ChannelId, DeliveryTag, Outcome, Part, Proof, UnknownReason};
use consign_core::time::Monotonic;

use std::num::NonZeroU64;

/// A message that a destination accepted and will deliver to its consumers.
#[derive(Clone, Debug)]
pub struct Copy {
    pub event: Arc<Event>,
    /// The number of the outbox row that was published.
    pub row: usize,
    /// The time at which the destination accepted the message.
    pub at: Monotonic,
}

#[derive(Debug, Default)]
pub struct SimDestination {
    /// The destination rejects all connections.
    pub down: bool,
    /// The destination keeps connections open but does not answer.
    pub blocked: bool,
    /// No queue is bound, so messages are returned as unroutable.
    pub unbound: bool,
    /// Every accepted message, in order of arrival.
    pub taken: Vec<Copy>,
}

#[derive(Debug)]
pub struct SimBroker {
    pub destinations: Vec<SimDestination>,
}

impl SimBroker {
    /// Creates the given number of healthy, empty destinations.
    pub fn new(destinations: usize) -> Self {
        Self { destinations: (0..destinations).map(|_| SimDestination::default()).collect() }
    }

    pub fn take(&mut self, destination: usize, copy: Copy) {
        self.destinations[destination].taken.push(copy);
    }

    /// Ends all faults of all destinations.
    pub fn heal(&mut self) {
        for destination in &mut self.destinations {
            destination.down = false;
            destination.blocked = false;
            destination.unbound = false;
        }
    }
}

pub fn confirmed() -> Outcome {
    let channel = ChannelId { incarnation: 1, number: 1 };
    Outcome::Confirmed(Proof::PublisherConfirm { channel, tag: DeliveryTag(NonZeroU64::MIN) })
}

pub fn timed_out() -> Outcome {
    Outcome::Unknown(UnknownReason::ConfirmTimedOut)
}

/// Returns the outcome for a publish whose channel the broker closed because of a message on it.
pub fn channel_closed() -> Outcome {
    Outcome::Unknown(UnknownReason::ChannelClosed("406 precondition failed".into()))
}

pub fn connection_lost() -> Outcome {
    Outcome::Unknown(UnknownReason::ConnectionLost("reset by peer".into()))
}

/// Returns the outcome for a nack that concerns only the message's route.
pub(crate) fn queue_full() -> Outcome {
    Outcome::PartRefused { part: Part::Route, cause: "nack".into() }
}

/// Returns whether a route is paused for [`queue_full`], which opens no circuit.
pub(crate) fn is_queue_full(reason: &str) -> bool {
    matches!(FailureReason::parse(reason), FailureReason::RouteRefused(_))
}

/// Returns the outcome for a refusal by the whole destination.
pub fn refused(retry_after: Option<std::time::Duration>) -> Outcome {
    Outcome::Refused { reason: "nack".into(), retry_after }
}

/// Returns the outcome for a message that was not sent because there is no connection.
pub fn not_connected() -> Outcome {
    Outcome::Refused { reason: "not connected".into(), retry_after: None }
}

/// Returns the outcome for a message that the broker considers invalid.
pub fn rejected(reason: &str) -> Outcome {
    Outcome::Rejected { reason: reason.into() }
}

/// Returns the outcome for a message that matches no queue.
pub fn returned() -> Outcome {
    Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() }
}
