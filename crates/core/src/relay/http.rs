//! The policy for an HTTP destination, which is a provider or the endpoint of pushes. A status code does not show whether
//! the event or the receiver is at fault, so this policy compares events, and chooses the order of its calls.
//!
//! `state` divides the events into failure `domain`s. `queue` sorts the claimed rows, `schedule` chooses the next one, and
//! `judge` decides what its answer means, with the `evidence` of other calls. Rows stay in their table during an outage
//! (`wait`), and while the receiver is too slow for them (`throughput`). `kept` follows the handlers that outlast their push.
//!
//! For pushes, each event type is a domain, and these are the rules:
//!
//! | Question | Rule | In |
//! |---|---|---|
//! | Which type is next? | The one with the fewest running calls. The last slot is for a type that has none. | `schedule` |
//! | Which of its events? | One due retry, then the oldest. No event passes a queued, untried one of its aggregate, unless that waits for a kept slot. | `schedule` |
//! | What does a failure delay? | Its event. A run of failures, a 429, or a 503 with `Retry-After` delay its type. That 503 delays the endpoint if all types fail. | `judge` |
//! | Is it an attempt? | Not if the handler asks to wait, or if nothing else succeeds. | `judge` |
//! | What if a type is slow? | The events that it cannot start within their lease are postponed. | `throughput` |
//! | What if a push times out? | It keeps its slot until its connection ends. If all slots are kept, one extra slot serves the other types. | `kept` |

mod domain;
mod evidence;
mod judge;
pub(crate) mod kept;
mod queue;
mod schedule;
mod state;
mod throughput;
mod wait;

use crate::route::DestinationName;
use crate::time::{Monotonic, RandomSource};

use super::Relay;
use super::failures::recall::{Awaited, EventTypes, Recall, RecallKind, Waits};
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
        let written = self.written_settlements();
        if let Some(event) = self.http(&destination).waking.take_late_success(written) {
            return Some(Recall {
                awaited: Awaited::Handler(event),
                kind: RecallKind::Recovery(EventTypes::ALL),
            });
        }

        let waking =
            (self.waits == Waits::UntilWoken).then(|| self.start_waking(now, &destination)).flatten();
        match waking {
            Some(kind) => Some(Recall { awaited: Awaited::Destination(destination), kind }),
            None => self.surplus_recall(destination),
        }
    }

    /// Records that a recall has woken this many `rows`. The policy may have changed meanwhile.
    pub(crate) fn finish_waking(&mut self, now: Monotonic, name: &DestinationName, rows: u32) {
        if let Policy::Http(http) = &mut self.destination(name).policy {
            http.waking.record_recall(now, rows);
        }
    }

    pub(crate) fn finish_surplus_recall(
        &mut self,
        name: &DestinationName,
        event_type: Option<&str>,
        has_found_all: bool,
    ) {
        if let Policy::Http(http) = &mut self.destination(name).policy {
            let id = http.known_domain(event_type);
            http[id].throughput.record_recall(has_found_all);
        }
    }

    fn http(&mut self, name: &DestinationName) -> &mut HttpPolicy {
        self.destination(name).policy.http_mut()
    }
}
