//! Systemic failures, which affect all messages of one kind. Processes share them through the database, so
//! that all open their circuit breakers, only one probes, and a success in one process counts for all.
//!
//! A *scope* names the affected messages, such as a destination, event type and route key. The database owns
//! all timestamps, so processes exchange only ages.
//!
//! A process writes [`SystemicFailureNote`]s, and reads back a [`SystemicFailure`] for each scope.

use std::time::Duration;

const SCOPE_CHARS_MAX: usize = 512;

/// A route's circuit breaker is named `DESTINATION EVENT_TYPE ROUTE_KEY`. This no-break space replaces each space
/// in the key, so that the name can be split at its last space. It looks the same in a terminal.
pub const SPACE_IN_ROUTE_KEY: &str = "\u{a0}";

/// Prefix of the scopes that are not failures. `relay/cooperation/handover.rs` uses the same table to ask whether another relay
/// has a route that this one lacks, and `relay/order/unbound.rs` to share the types without a subscriber.
/// No destination name begins with the prefix, and it sorts last, so these entries cannot displace failures in a query with a LIMIT.
pub(crate) const HANDOVER_MARK: char = '~';

/// One process's observation about a scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SystemicFailureNote {
    /// Messages in the scope are failing.
    Failed {
        /// The affected scope.
        scope: String,
        /// Time since the failed attempt started.
        ago: Duration,
        /// The error text, for operators.
        reason: String,
        /// How long to keep the circuit open; `None` leaves the circuit unchanged.
        pause: Option<Duration>,
    },
    /// A message succeeded, which closes a circuit that opened earlier. Ignored if the scope has no failure.
    Succeeded {
        /// The affected scope.
        scope: String,
        /// Time since the success.
        ago: Duration,
    },
    /// Requests permission to probe. If a probe is due, the store keeps the circuit open for the other
    /// processes and sets [`SystemicFailure::probe`] for this one.
    Probe {
        /// The affected scope.
        scope: String,
        /// How long the other processes wait for the probe's result.
        lease: Duration,
    },
}

/// The shared state of a failing scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SystemicFailure {
    /// The affected scope.
    pub scope: String,
    /// Time since the failure began. A failure after a success starts anew.
    pub since: Duration,
    /// Time until the next probe, or zero if one is due; `None` if the circuit is closed.
    pub paused: Option<Duration>,
    /// The most recently reported error.
    pub reason: String,
    /// Time since the last success, if there was one after the failure was recorded.
    pub succeeded: Option<Duration>,
    /// True for the one process whose [`SystemicFailureNote::Probe`] was granted.
    pub probe: bool,
}

impl SystemicFailure {
    /// Returns true if the failure is unresolved: nothing has succeeded in the scope since it began. For the state
    /// of the circuit breaker, see [`Self::paused`].
    pub fn is_open(&self) -> bool {
        !self.is_handover() && !self.has_succeeded()
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.succeeded.is_some_and(|ago| ago <= self.since)
    }

    pub(crate) fn is_handover(&self) -> bool {
        self.scope.starts_with(HANDOVER_MARK)
    }
}

impl SystemicFailureNote {
    /// Returns the affected scope.
    pub fn scope(&self) -> &str {
        match self {
            Self::Failed { scope, .. } | Self::Succeeded { scope, .. } | Self::Probe { scope, .. } => scope,
        }
    }

    /// Adjusts the note's durations for being sent `by` later.
    pub(crate) fn older(mut self, by: Duration) -> Self {
        match &mut self {
            Self::Failed { ago, pause, .. } => {
                *ago += by;
                *pause = pause.map(|pause| pause.saturating_sub(by));
            }
            Self::Succeeded { ago, .. } => *ago += by,
            Self::Probe { .. } => {}
        }
        self
    }
}

/// Removes NUL characters and truncates the text, so that every database stores the scope unchanged.
pub fn scope(text: &str) -> String {
    text.chars().filter(|character| *character != '\0').take(SCOPE_CHARS_MAX).collect()
}
