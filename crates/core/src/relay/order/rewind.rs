//! Keeps the order of a leader's rows when a publish fails: in a source table, and in exclusive mode.
//!
//! The leader (`source.rs` or `leader/sequence.rs`) reads such rows in their order, whatever their due times. So the engine can
//! *return* a row: it stays pending in its place, at no cost. The engine must then also return the later rows that
//! would overtake it, including those of a claim that is under way. Once they are all settled, it *rewinds*: its next
//! claim tells the leader to read from the first pending row again.
//!
//! ```text
//! claimed A1 B1 A2 ──► A1 is refused ──► A1 and A2 are returned, B1 is published ──► rewind ──► claimed A1 A2
//! ```
//!
//! - Outside ordered mode, `broker/returns.rs` decides which failed rows are returned. A failed HTTP call is overtaken.
//! - In ordered mode, the failed row always goes to the retry table, where it blocks its aggregate. The rest of its
//!   chain is returned (`chains.rs`).
//!
//! Only a row whose lease has `is_in_sequence` can be returned.

use crate::relay::{Order, Relay};
use crate::route::Route;
use crate::safeguard::Safeguard;
use crate::settle::{ReleaseCause, Settlement, Transition, Trial};
use crate::source::LISTED_MAX;
use crate::time::{Monotonic, RandomSource};

/// The progress towards the next rewind. Once `is_pending` is set, no claim starts. `Relay::rewind` waits for the
/// claim in progress and for the settles of the unsent rows, and then raises `count`, which each claim passes to
/// the leader.
#[derive(Debug, Default)]
pub(crate) struct Rewind {
    /// The number of rewinds so far.
    pub(crate) count: u64,
    /// Whether the next claim waits for a rewind.
    pub(crate) is_pending: bool,
    /// The number of rows that were returned since the last rewind.
    pub(crate) returned_rows: usize,
    /// Whether more rows were returned before the last rewind than the leader can read past.
    pub(crate) was_reading_blocked: bool,
    /// Whether the settle in progress has a result that the next rewind must wait for.
    pub(crate) awaits_settle: bool,
}

impl Rewind {
    pub(crate) const fn has_returned_rows(&self) -> bool {
        self.returned_rows > 0
    }

    /// Each read lists the returned rows to leave them out, and that list has a limit. Returns whether it is exceeded,
    /// so that the leader has stopped reading.
    pub(crate) const fn is_reading_blocked(&self) -> bool {
        self.returned_rows > LISTED_MAX
    }
}

/// Returns whether the leader must know this result before it reads from the start again.
pub(crate) fn precedes_rewind(settlement: &Settlement) -> bool {
    settlement.is_in_sequence() && !matches!(settlement.to(), Transition::Sent(_))
}

impl<D: RandomSource> Relay<D> {
    /// Decides whether a released row is returned to its table, and stalls the rows behind it.
    pub(crate) fn return_if_in_sequence(&mut self, now: Monotonic, settlement: &mut Settlement) {
        // Only the release of a row with `is_in_sequence` carries its event.
        let Some(event) = settlement.released_event.take() else { return };
        let Transition::Release { delay, .. } = settlement.to() else { return };
        let cause = settlement.cause;
        let is_behind = cause == ReleaseCause::BehindEarlierEvent;
        // Such a row was neither published nor postponed for a reason of its own.
        let is_unstarted = settlement.trial() == Trial::Untried && (is_behind || delay.is_zero());

        let route = self.routes.resolve(&event).ok();
        let has_streams = |route: &Route| {
            self.settings.order == Order::Pipelined
                && self.destinations[&route.destination].policy.is_broker()
        };
        let is_returned = match route.filter(has_streams) {
            // A route's circuit may stay open for a long time, so its rows lose their place.
            _ if cause == ReleaseCause::RouteOpen => false,
            Some(route) => self.return_to_stream(now, &event, &route, settlement, is_unstarted),
            // Ordered mode, an HTTP call, or no route: no stalled stream will ask for the rewind.
            None => {
                self.rewind.is_pending |= is_unstarted;
                is_unstarted
            }
        };
        if is_returned {
            settlement.mark_returned();
        }
    }

    /// Rewinds if stalled rows are due, as soon as the leader knows all rows that must wait.
    pub(crate) fn rewind(&mut self, now: Monotonic) {
        let was_reading_blocked = self.rewind.is_reading_blocked();
        self.record_reading(now);
        self.rewind.is_pending |= self.chains.has_stalled_aggregates() || self.has_due_stall(now);
        if !self.rewind.is_pending || self.claimer.is_running {
            return;
        }

        self.return_held_back_rows(now);
        let unsettled = self.settler.failed_batches.iter().flat_map(|batch| &batch.settlements);
        let is_unsettled = self.settler.rows_in_write > 0 && self.rewind.awaits_settle
            || self.settler.results.iter().chain(unsettled).any(precedes_rewind);
        if is_unsettled && !Safeguard::RewindAwaitsSettles.is_disabled_by_test() {
            return;
        }

        self.lift_due_stalls(now);
        self.chains.lift_stalls();
        self.rewind = Rewind { count: self.rewind.count + 1, was_reading_blocked, ..Rewind::default() };
        self.wake(now);
    }
}
