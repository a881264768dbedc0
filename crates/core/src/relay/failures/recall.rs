//! Long postponements, and the *recall* that ends them early. The relay postpones rows behind an open route circuit
//! (`route_wait.rs`), and the retries of HTTP calls (`http/early.rs`). The relay's caller runs a recall, and finds the
//! rows by a mark in their `last_error`.
//!
//! After each step of the engine, the caller (`consign/src/relay/recalls.rs`) asks [`Relay::poll_recall`], updates the
//! rows, and reports their number to [`Relay::finish_recall`]. That is not [`Input::Wakeup`], which only prompts a claim.
//!
//! A long postponement is safe only if a recall can end it. So the caller opts in with [`Relay::allow_waking`], if its
//! table has a `last_error` that is long enough for the mark.

use std::time::Duration;

use crate::event::EventId;
use crate::failure::FailureReason;
use crate::relay::{Input, Relay, RelayPhase};
use crate::route::DestinationName;
use crate::time::{Monotonic, RandomSource};

use super::route_wait::AwaitedRoute;

/// The delay of a row that should come back soon. A shorter one would keep the relay and the database busy with that row.
pub(crate) const SHORT_WAIT: Duration = Duration::from_secs(1);

/// The longest postponement, and so the range of due times that a recall searches.
pub const POSTPONEMENT_MAX: Duration = Duration::from_mins(5);
/// A waiting row is postponed for this multiple of the outage so far, and for up to twice as long.
const OUTAGE_MULTIPLE: u32 = 4;
pub(super) const POSTPONEMENT_MIN: Duration = Duration::from_secs(20);
/// The number of different delays. Rows that share one are updated by one statement.
const DELAY_STEPS: f64 = 8.0;
/// This share of the rows comes back sooner, so that probes can find healthy events among failing ones.
const SAMPLED_SHARE: f64 = 0.125;

/// Returns the delay of a row that waits for the end of an outage which has this `length` so far.
pub(crate) fn postponement(length: Duration, draw: &mut impl RandomSource) -> Duration {
    let shortest = length.saturating_mul(OUTAGE_MULTIPLE).clamp(POSTPONEMENT_MIN, POSTPONEMENT_MAX / 2);
    // A random extra delay keeps the rows from all becoming due at once.
    let spread = shortest.mul_f64((draw.fraction() * DELAY_STEPS).floor() / DELAY_STEPS);
    spread + if draw.fraction() < SAMPLED_SHARE { SHORT_WAIT } else { shortest }
}

/// A request to make postponed rows due.
#[derive(Debug)]
pub struct Recall {
    pub(crate) awaited: Awaited,
    /// Which rows.
    pub kind: RecallKind,
}

/// What the rows of a [`Recall`] wait for.
#[derive(Debug)]
pub(crate) enum Awaited {
    Destination(DestinationName),
    /// The success of the handler that has outlasted this event's push.
    Handler(EventId),
    Route(AwaitedRoute),
}

/// The rows of a [`Recall`].
#[derive(Debug)]
pub enum RecallKind {
    /// The retries that would be due next.
    Early {
        /// The most rows.
        rows_max: u32,
        /// The event types to leave out.
        except: Vec<String>,
    },
    /// All rows with the mark, oldest first. In ordered mode, also the rows that wait behind them.
    Recovery,
}

impl Recall {
    /// Returns the text by which the rows are found.
    pub fn reason(&self) -> String {
        match &self.awaited {
            Awaited::Destination(name) => FailureReason::waiting_mark(name.as_str()),
            Awaited::Handler(event) => FailureReason::handler_mark(event.as_str()),
            Awaited::Route(route) => route.mark(),
        }
    }

    /// Stands in for the store's queries if the table is in memory: returns whether the recall applies to a
    /// postponed row.
    pub fn matches(&self, event_type: &str, last_error: &str) -> bool {
        let is_left_out = match &self.kind {
            RecallKind::Early { except, .. } => except.iter().any(|it| it == event_type),
            RecallKind::Recovery => false,
        };
        !is_left_out && last_error.contains(&self.reason())
    }

    /// Returns the maximum number of rows.
    pub const fn rows_max(&self) -> u32 {
        match self.kind {
            RecallKind::Early { rows_max, .. } => rows_max,
            RecallKind::Recovery => u32::MAX,
        }
    }
}

/// [`Relay::poll_recall`] sets `Running`, [`Relay::finish_recall`] sets `Unclaimed`, and the next successful claim sets `Ready`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecallState {
    Ready,
    Running,
    /// The recalled rows are due, and no claim has succeeded since. The destination's queue still looks empty, so
    /// this state keeps the relay from recalling even more rows.
    Unclaimed,
}

/// How long rows wait in the table during an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waits {
    /// A few seconds at a time, because no recall would find the rows.
    Short,
    /// Up to [`POSTPONEMENT_MAX`], with a mark in `last_error` by which a recall finds them.
    UntilWoken,
}

impl<D: RandomSource> Relay<D> {
    /// Declares that the table keeps the mark of a waiting row, and that the caller calls [`Relay::poll_recall`] after each step.
    pub fn allow_waking(&mut self) {
        if self.waits == Waits::Short {
            self.waits = Waits::UntilWoken;
            self.wake_route(AwaitedRoute::Any);
        }
    }

    /// Returns the recall that the caller should run now, and then pass to [`Relay::finish_recall`].
    pub fn poll_recall(&mut self, now: Monotonic) -> Option<Recall> {
        if self.recall == RecallState::Running || self.phase != RelayPhase::Running {
            return None;
        }
        let recall = self.start_policy_recall(now).or_else(|| self.start_route_recall())?;
        self.recall = RecallState::Running;
        Some(recall)
    }

    /// Records that a recall has made `rows` rows due, and claims them.
    pub fn finish_recall(&mut self, now: Monotonic, recall: &Recall, rows: u32) {
        self.recall = RecallState::Unclaimed;
        match &recall.awaited {
            Awaited::Destination(name) => self.finish_early_recall(now, name, rows),
            Awaited::Handler(_) => {}
            Awaited::Route(route) => self.finish_route_recall(route, rows),
        }
        self.handle(now, Input::Wakeup);
    }
}
