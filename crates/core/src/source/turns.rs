//! Decides whether a claim gets its events from the source table or from the retry table.
//!
//! The two tables take turns while both have events. An empty retry table is polled less and less often.
//!
//! A claim normally reads the source table, and ends with [`Turns::end_source_turn`]. If the retry table is due
//! then, it gets the same claim if that has no events, and otherwise the whole next claim.
//!
//! The result of a claim, [`Claimed`], also paces the relay engine. The engine claims again at once if `more` is
//! set and the claim has made progress. Progress is any claimed or postponed row, or a count in `other_steps`.

use std::time::Duration;

use crate::ports::Claimed;
use crate::relay::Order;
use crate::time::Monotonic;

use super::step::Step;

/// The interval between claims from the retry table doubles within these bounds while they find nothing.
const RETRY_POLL_MIN: Duration = Duration::from_millis(10);
const RETRY_POLL_MAX: Duration = Duration::from_secs(1);
/// In ordered mode, later events wait for those of the retry table.
const ORDERED_RETRY_POLL_MAX: Duration = Duration::from_millis(50);

/// The result of a claim after which the engine claims again at once.
pub(super) fn claim_again() -> Claimed {
    let mut claimed = Claimed::default();
    claimed.request_next_claim();
    claimed
}

/// Returns the result of a claim that has to wait for the engine's settles. It reports a backlog, so that the
/// engine writes its results without waiting for a fuller batch.
pub(super) fn await_settles() -> Claimed {
    Claimed { more: true, ..Claimed::default() }
}

/// The table with which the next claim begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum TableTurn {
    #[default]
    SourceTable,
    /// Set if the retry table was due, but the source table had events.
    RetryTable,
}

#[derive(Debug, Default)]
pub(super) struct Turns {
    next: TableTurn,
    next_retry_poll: Monotonic,
    retry_poll_interval: Duration,
    /// The source table's result, without events, in the claim that went on to the retry table.
    source_result: Claimed,
}

impl Turns {
    /// Returns true, once, if the claim that begins goes to the retry table without reading the source table.
    pub(super) fn take_retry_turn(&mut self) -> bool {
        let is_retry_turn = self.next == TableTurn::RetryTable;
        if is_retry_turn {
            self.next = TableTurn::SourceTable;
            // The source table had events last time, so the engine must not pause if the retry table has none.
            self.source_result = claim_again();
        }
        is_retry_turn
    }

    /// Ends the source table's part of a claim. If the retry table is due, it gets this claim or the next one.
    pub(super) fn end_source_turn(&mut self, now: Monotonic, claimed: Claimed) -> Step {
        let is_due = now >= self.next_retry_poll;
        if is_due && claimed.claims.is_empty() {
            self.source_result = claimed;
            return Step::ClaimRetries;
        }
        self.next = if is_due { TableTurn::RetryTable } else { TableTurn::SourceTable };
        Step::Finish(claimed)
    }

    /// Schedules the next claim from the retry table, and adds the source table's result to `claimed`.
    pub(super) fn end_retry_turn(&mut self, now: Monotonic, order: Order, claimed: &mut Claimed) {
        let longest = match order {
            Order::Pipelined => RETRY_POLL_MAX,
            Order::PerAggregate { .. } => ORDERED_RETRY_POLL_MAX,
        };
        let is_busy = claimed.progress() > 0;
        self.retry_poll_interval = if is_busy {
            Duration::ZERO
        } else {
            (2 * self.retry_poll_interval).clamp(RETRY_POLL_MIN, longest)
        };
        self.next_retry_poll = now.plus(self.retry_poll_interval);
        // If the source table has asked for another claim at once, keep that request.
        claimed.more |= self.source_result.more;
        claimed.deferred += self.source_result.deferred;
        claimed.left.append(&mut self.source_result.left);
        claimed.other_steps += self.source_result.other_steps;
    }

    /// Makes the retry table due at once, because the leader has written to it.
    pub(super) fn expect_retries(&mut self) {
        self.next_retry_poll = Monotonic::default();
        self.retry_poll_interval = Duration::ZERO;
    }
}
