//! The policy for an HTTP destination, which is a provider or the endpoint of pushes. A status code does not show whether
//! the event or the receiver is at fault, so this policy compares events, and chooses the order of its calls.
//!
//! `state` divides the events into failure `domain`s. `queue` sorts the claimed rows, `schedule` chooses the next one, and
//! `judge` decides what its answer means, with the `evidence` of other calls. Rows stay in their table during an outage
//! (`wait`), and while the receiver is too slow for them (`throughput`). `kept` follows the handlers that outlast their push.
//!
//! A provider's events are one domain, and for pushes each event type is one. These are the rules, and
//! `safeguard` has the switches with which the simulator shows why each is needed:
//!
//! | Question | Rule | In |
//! |---|---|---|
//! | Which type is next? | The one with the fewest running calls. The last slot is for a type that has none. | `schedule` |
//! | Which of its events? | A probe, one due retry, then the oldest. No event passes a queued, untried one of its aggregate, unless that waits for a kept slot. | `schedule` |
//! | What about new events beside a backlog? | The backlog and the retries leave one slot to them, unless their aggregate is in the backlog. While such a call hangs, a long queue goes back to the table. | `schedule`, `queue` |
//! | When may a call start? | While its lease outlasts its timeout. | `queue` |
//! | What does a failure delay? | Its event. Five failures in a row, a 429, or a 503 with `Retry-After` delay its type. That 503 delays the endpoint if all types fail. | `judge` |
//! | Which failures open no circuit? | Strikes, and up to 100 first attempts after each answer: a handler's 500, or a harmless failure in the backlog. Nor does a provider's `Retry-After`, once it has sent one for a single event. | `judge`, `domain` |
//! | Is it an attempt? | Only if it is a *strike*: the event has failed before, and another of its domain has succeeded since then, and since the latest failed first attempt. With the user's own limit, any success will do. Never if a handler asks to wait. | `judge`, `evidence` |
//! | Is it a dead letter? | After its attempts and three strikes, or more if another event has recently recovered. A decline needs none. | `judge`, `evidence` |
//! | How long is an uncounted failure delayed? | By the same backoff again. It grows with the event's age only if no circuit slows the event down. | `judge` |
//! | When is a circuit probed? | After a pause that doubles, but not after a refused row of the backlog. At once for a row that an operator has made due. | `judge`, `queue` |
//! | Which row is the probe? | The youngest untried one, and otherwise the retry with the fewest strikes. Every second time, an arbitrary untried one, and otherwise the oldest failure. The best and the youngest row come back for each probe, which waits for the best. | `domain`, `queue` |
//! | Where do the other rows wait? | In the table, for a multiple of the outage so far, or until a `Retry-After` has ended. | `wait` |
//! | What ends an outage? | The endpoint's first answer, for all types. A type that then fails alone needs its own success, unless it has the user's limit. Calls pause until the waiting rows are back, and these go oldest first, with the events that failed only in the outage. | `state`, `wait` |
//! | What about another relay's waiting rows? | A relay wakes them at its start, and after the success of an event that has waited. | `wait` |
//! | What if the oldest rows keep failing? | After three failures the youngest go first, each time for eight times as many successes. | `domain` |
//! | What if a receiver is slow or rate-limited? | The relay claims fewer rows. If it must find other rows, it postpones those that cannot start within their lease, and recalls them once there is room. A type whose calls all hang counts as slow, whatever its earlier pace. | `throughput` |
//! | What if a push times out? | It keeps its slot until its connection ends, and a late success recalls its row. If all slots are kept, one extra slot serves the other types. | `kept` |

mod domain;
mod evidence;
mod judge;
pub mod kept;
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
