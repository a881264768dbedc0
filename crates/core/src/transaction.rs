//! Transactional messages, as in RocketMQ: consumers receive a message if and only if a local transaction
//! commits.
//!
//! The producer sends a *half message*, which the broker hides until it gets a commit or rollback. If neither
//! arrives, the broker sends a *check-back*, which is answered from a marker row.
//!
//! ```text
//! producer:   half message ─► Prepared ─insert marker─► Marked ─COMMIT─► send commit ─found in topic─► Evidence
//! check-back: marker COMMITTED ─► Commit    ROLLED_BACK ─► Rollback    absent ─► Unknown, or fence and Rollback
//! ```
//!
//! The marker's unique key is the fence. The local transaction inserts COMMITTED. A check-back that finds no
//! marker after the transaction's time limit inserts ROLLED_BACK, so a late transaction can no longer commit.
//! The broker does not acknowledge the final commit, so a message counts as published only once it is found
//! in its topic.
//!
//! [`local`] is the producer's side, [`check`] answers check-backs, and [`repair`] resends missing messages.
//! [`message`], [`marker`] and [`half`] define the message, the marker store and the broker interface.

pub mod check;
pub mod half;
pub mod local;
pub mod marker;
pub mod message;
pub mod repair;

use std::fmt;
use std::time::Duration;

/// Proof that the local transaction committed.
///
/// ```compile_fail,E0423
/// use consign_core::transaction::Commit;
/// let guess = Commit(());
/// ```
#[derive(Debug, PartialEq, Eq)]
pub struct Commit(());

/// Proof that the local transaction did not commit and never can.
///
/// ```compile_fail,E0423
/// use consign_core::transaction::Rollback;
/// let guess = Rollback(());
/// ```
#[derive(Debug, PartialEq, Eq)]
pub struct Rollback(());

/// The result of a local transaction, as sent to the broker.
#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// The broker delivers the message.
    Commit(Commit),
    /// The broker discards the message.
    Rollback(Rollback),
}

/// The answer to a check-back.
#[must_use = "an unanswered check-back is repeated and counts towards the broker's limit"]
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The broker delivers the message.
    Commit(Commit),
    /// The broker discards the message.
    Rollback(Rollback),
    /// The broker should check again later.
    Unknown(UnknownReason),
}

/// Why a check-back is answered with "unknown".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnknownReason {
    /// The message names another marker store, or none.
    Foreign,
    /// The message does not say when its transaction began.
    Undated,
    /// The local transaction may still be running.
    Young,
    /// The transaction is so old that its marker may have been purged.
    Forgotten,
    /// The fence's insert found the key in use, but no committed marker exists.
    Contested,
    /// The marker store failed.
    Store(crate::ports::StoreError),
}

impl fmt::Display for UnknownReason {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign => formatter.write_str("the message belongs to another marker store"),
            Self::Undated => formatter.write_str("the message does not say when its transaction began"),
            Self::Young => formatter.write_str("the local transaction may still be running"),
            Self::Forgotten => {
                formatter.write_str("the transaction is so old that its marker may have been purged")
            }
            Self::Contested => {
                formatter.write_str("the marker's key is in use by a transaction that has not committed")
            }
            Self::Store(error) => write!(formatter, "{error}"),
        }
    }
}

/// The time limit of local transactions, and the retention of their markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spans {
    longest: Duration,
    horizon: Duration,
    keep: Duration,
    keep_unconfirmed: Duration,
}

/// Why the durations in [`Spans`] are inconsistent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSpans {
    /// A local transaction could outlast the broker's check-backs.
    #[error(
        "longest_local {longest:?} reaches horizon {horizon:?}: a transaction must end before the broker \
         stops its check-backs"
    )]
    LongestReachesHorizon {
        /// The time limit of a local transaction.
        longest: Duration,
        /// How long the broker sends check-backs.
        horizon: Duration,
    },
    /// Markers would be purged while the broker may still send check-backs for them.
    #[error(
        "{field} {span:?} is less than horizon {horizon:?} and an hour: markers would be purged while the \
         broker may still check them"
    )]
    ForgetsTooEarly {
        /// The name of the setting that is too short.
        field: &'static str,
        /// The setting's value.
        span: Duration,
        /// How long the broker sends check-backs.
        horizon: Duration,
    },
}

impl Spans {
    /// Minimum time between the last possible check-back and the purge of its marker.
    const MARGIN: Duration = Duration::from_hours(1);

    /// Checks that `longest` is below `horizon`, and that both retentions exceed `horizon` by an hour.
    pub fn new(
        longest: Duration,
        horizon: Duration,
        keep: Duration,
        keep_unconfirmed: Duration,
    ) -> Result<Self, InvalidSpans> {
        if longest >= horizon {
            return Err(InvalidSpans::LongestReachesHorizon { longest, horizon });
        }
        let floor = horizon.saturating_add(Self::MARGIN);
        for (field, span) in [("keep", keep), ("keep_unconfirmed", keep_unconfirmed)] {
            if span < floor {
                return Err(InvalidSpans::ForgetsTooEarly { field, span, horizon });
            }
        }
        Ok(Self { longest, horizon, keep, keep_unconfirmed })
    }

    /// Returns the time limit of a local transaction.
    pub const fn longest(self) -> Duration {
        self.longest
    }

    /// Returns how long the broker may send check-backs. Later, a missing marker yields "unknown".
    pub const fn horizon(self) -> Duration {
        self.horizon
    }

    /// Returns the retention of confirmed and rolled-back markers.
    pub const fn keep(self) -> Duration {
        self.keep
    }

    /// Returns the retention of committed markers whose message was never found in its topic.
    pub const fn keep_unconfirmed(self) -> Duration {
        self.keep_unconfirmed
    }
}

impl Default for Spans {
    /// The default horizon of three days matches the brokers' message retention.
    fn default() -> Self {
        Self {
            longest: Duration::from_mins(1),
            horizon: Duration::from_hours(72),
            keep: Duration::from_hours(96),
            keep_unconfirmed: Duration::from_hours(720),
        }
    }
}
