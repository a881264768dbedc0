//! What the judges of routes, HTTP providers and consumers have in common. Each asks whether a message or an outage
//! has caused a failure, and each has its own policy, because their evidence differs.
//!
//! [`FailureReason`] is the typed form of the text that a row stores as its last error.

mod history;
mod probe;
pub mod reason;

pub(crate) use history::FailureHistory;
pub(crate) use probe::ProbeTimer;
pub use reason::FailureReason;

/// The cause of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureVerdict {
    /// The event or message: it keeps failing while others succeed.
    Poison,
    /// There is not enough evidence yet.
    Undecided,
    /// A cause that all share. The circuit is open.
    Systemic,
}
