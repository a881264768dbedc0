//! The policy for an HTTP destination, which is a provider or the endpoint of pushes. A status code does not show whether
//! the event or the receiver is at fault, so this policy compares events, and chooses the order of its calls.
//!
//! `queue` chooses the next row, and `judge` decides what an answer means, with the `evidence` of other calls. `state`
//! divides the events into failure `domain`s. Rows stay in their table during an outage (`wait`), and while the
//! receiver is too slow for them (`throughput`).

mod domain;
mod evidence;
mod judge;
mod queue;
mod state;
mod throughput;
mod wait;

use crate::route::DestinationName;
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::failures::recall::{Awaited, Recall, RecallKind, Waits};
use super::policy::Policy;

pub(crate) use state::HttpPolicy;

// Only this module can call these, and `policy.rs` enters it only for an HTTP destination.
impl Policy {
    fn http(&self) -> &HttpPolicy {
        let Self::Http(http) = self else { unreachable!("the destination has the HTTP policy") };
        http
    }

    fn http_mut(&mut self) -> &mut HttpPolicy {
        let Self::Http(http) = self else { unreachable!("the destination has the HTTP policy") };
        http
    }
}

impl<D: RandomSource> Relay<D> {
    /// Returns the recall that this destination needs now, and records that it starts.
    pub(crate) fn start_http_recall(
        &mut self,
        now: Monotonic,
        destination: DestinationName,
    ) -> Option<Recall> {
        let waking =
            (self.waits == Waits::UntilWoken).then(|| self.start_waking(now, &destination)).flatten();
        let kind = waking.or_else(|| self.needed_surplus(&destination).map(RecallKind::Surplus))?;
        Some(Recall { awaited: Awaited::Destination(destination), kind })
    }

    /// Records that a recall has made this many `rows` due.
    pub(crate) fn finish_http_recall(
        &mut self,
        now: Monotonic,
        name: &DestinationName,
        kind: &RecallKind,
        rows: u32,
    ) {
        // The routes may have changed during the recall.
        let Policy::Http(http) = &mut self.destination(name).policy else { return };
        match *kind {
            RecallKind::Surplus(wanted) => http.throughput.record_recall(rows < wanted),
            RecallKind::Probe(_) => {}
            RecallKind::Recovery(_) => http.waking.record_recall(now, rows),
        }
    }

    fn http(&mut self, name: &DestinationName) -> &mut HttpPolicy {
        self.destination(name).policy.http_mut()
    }
}
