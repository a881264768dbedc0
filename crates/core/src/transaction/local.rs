//! The steps of a producer of [transactional messages](super). The caller does the I/O, and passes in each result.
//!
//! ```text
//! half message sent ─► Prepared ─ marker inserted ─► Marked ─ COMMIT or ROLLBACK ─► Ended
//! ```
//!
//! Each step consumes the previous one, so none can be skipped or repeated. If the producer stops midway, the
//! broker asks for the result with a *check-back*.

use std::time::Duration;

use crate::ports::{CommitError, Mark, StoreError};
use crate::time::Monotonic;
use crate::transaction::message::TransactionKey;
use crate::transaction::{Commit, End, Rollback};

/// A half message's handle, and the result to send for it.
pub type Ended<H> = (H, End);

/// The broker holds the half message; the local transaction has no marker yet.
#[must_use = "without a commit or rollback, the half message waits for a check-back"]
#[derive(Debug)]
pub struct Prepared<H> {
    half: H,
    key: TransactionKey,
    since: Monotonic,
    longest: Duration,
}

/// The marker was inserted, and the local transaction is still open.
#[must_use = "without a commit or rollback, the half message waits for a check-back"]
#[derive(Debug)]
pub struct Marked<H> {
    half: H,
    key: TransactionKey,
}

/// The local transaction can no longer commit with its message: roll it back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MarkError {
    /// The transaction exceeded its time limit, and a check-back inserted a rollback marker.
    #[error(
        "transaction {key} was fenced: it exceeded longest_local and the broker discarded its message; roll \
         back"
    )]
    Fenced {
        /// The transaction's key.
        key: TransactionKey,
    },
    /// The transaction exceeded its time limit, so a check-back may fence it at any moment.
    #[error("transaction {key} is older than {longest:?}: roll back, or raise longest_local")]
    TooLate {
        /// The transaction's key.
        key: TransactionKey,
        /// The time limit of a local transaction.
        longest: Duration,
    },
    /// Inserting the marker failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl<H> Prepared<H> {
    /// Wraps a half message that was sent. `since` must be a time before it was sent.
    pub fn new(half: H, key: TransactionKey, since: Monotonic, longest: Duration) -> Self {
        Self { half, key, since, longest }
    }

    /// Returns the transaction's key.
    pub fn key(&self) -> &TransactionKey {
        &self.key
    }

    /// Checks that the time limit has not passed, so that the marker may still be inserted.
    pub fn in_time(&self, now: Monotonic) -> Result<(), MarkError> {
        if now.since(self.since) < self.longest {
            return Ok(());
        }
        Err(MarkError::TooLate { key: self.key.clone(), longest: self.longest })
    }

    /// Takes the result of inserting the marker. On error the caller must roll back. Nothing is sent to the
    /// broker then, because the local transaction is still open; a check-back resolves the message.
    pub fn marked(self, mark: Result<Mark, StoreError>) -> Result<Marked<H>, MarkError> {
        match mark {
            Ok(Mark::Inserted) => Ok(Marked { half: self.half, key: self.key }),
            Ok(Mark::Taken) => Err(MarkError::Fenced { key: self.key }),
            Err(error) => Err(MarkError::Store(error)),
        }
    }

    /// Abandons the transaction before its marker is inserted, and returns the rollback to send.
    pub fn abandoned(self) -> Ended<H> {
        (self.half, End::Rollback(Rollback(())))
    }
}

impl<H> Marked<H> {
    /// Returns the transaction's key.
    pub fn key(&self) -> &TransactionKey {
        &self.key
    }

    /// Returns the result to send after COMMIT, or `None` if it is unknown and a check-back must decide.
    pub fn ended(self, commit: &Result<(), CommitError>) -> Option<Ended<H>> {
        match commit {
            Ok(()) => Some((self.half, End::Commit(Commit(())))),
            Err(CommitError::RolledBack(_)) => Some(self.rolled_back()),
            Err(CommitError::Unknown(_)) => None,
        }
    }

    /// Returns the rollback to send after the local transaction was rolled back.
    pub fn rolled_back(self) -> Ended<H> {
        (self.half, End::Rollback(Rollback(())))
    }
}
