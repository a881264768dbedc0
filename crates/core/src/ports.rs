//! The traits that database and broker adapters implement. Conformance suites test the rules stated here.
//!
//! This file has the ports of a relay and of a broker, and `inbox` those of a consumer's database.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use crate::delivery::Receipt;
use crate::event::{Event, EventId};
use crate::lanes::Lane;
use crate::lease::{Claim, ClaimRequest, Publish, Renewal};
use crate::outcome::Outcome;
use crate::settle::{SettleBatch, Settled, Settlement, SweepRequest, Swept};
use crate::systemic::{SystemicFailure, SystemicFailureNote};

mod inbox;

pub use inbox::{
    Advance, CommitError, DeadDelivery, EachError, FollowerSearch, Holder, InboxStore, InboxTransaction,
    Mark, NEVER_DUE, ParkDelivery, ParkReason, ParkedDelivery, Parking,
};

/// A failed database operation, classified by how the caller should react.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The store cannot be reached, is read-only, or its connection broke before COMMIT was sent. Nothing changed.
    #[error("the store is unavailable: {0}")]
    Unavailable(String),
    /// A deadlock, lock wait timeout or busy database. The transaction rolled back; retry it at once.
    #[error("the store is contended: {0}")]
    Contended(String),
    /// COMMIT was sent but not answered, so it may or may not have been applied.
    #[error("the outcome of COMMIT is unknown: {0}")]
    CommitUnknown(String),
    /// A table, column or privilege is missing or has the wrong type, or a server setting prevents writes.
    #[error("the database has a setup problem: {0}")]
    Schema(String),
    /// The database rejected a value: too long, out of range or invalid JSON. This variant also covers any
    /// database error that is not known to concern the server, the schema or a lock.
    #[error("the store rejected a value: {0}")]
    Data(String),
    /// A statement changed an unexpected number of rows, and the transaction was rolled back.
    #[error("a statement changed an unexpected number of rows: {0}")]
    Mismatch(String),
}

/// The rows that a claim returned.
#[derive(Debug, Default)]
pub struct Claimed {
    /// Rows ready to publish.
    pub claims: Vec<Claim>,
    /// Rows to settle without publishing them, such as unreadable ones, which become DEAD.
    pub to_settle: Vec<Settlement>,
    /// True when more rows were due than the request allowed.
    pub more: bool,
    /// Number of due rows that were postponed because they cannot be published yet.
    pub deferred: usize,
    /// The amount of a leader's other work that uncovers further rows, such as finishing a scan.
    pub other_steps: usize,
    /// The lanes of the due rows that the request's quotas did not admit.
    pub left: BTreeSet<Lane>,
    /// What an ordered claim has seen behind the events that are in flight.
    pub followers: Followers,
    /// Set if no row becomes due for this long without a wake-up, so that the relay need not poll.
    pub quiet_for: Option<Duration>,
}

/// Whether due rows wait in the table for an earlier event of their aggregate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Followers {
    /// The claim has not seen all due rows.
    #[default]
    Unknown,
    /// The claim has left due rows, which the end of a chain may free.
    Waiting,
    /// No due row waits for this relay.
    Absent,
}

impl Followers {
    /// Judges a claim that has seen all due rows, and has left this many in the table.
    pub const fn of_rows_left(rows: usize) -> Self {
        if rows > 0 { Self::Waiting } else { Self::Absent }
    }
}

impl Claimed {
    /// Returns how much work the claim has done. The relay claims again at once if this is above zero and `more` is
    /// set. Otherwise it waits for its poll interval.
    pub(crate) fn progress(&self) -> usize {
        self.claims.len() + self.to_settle.len() + self.deferred + self.other_steps
    }

    /// Makes the relay claim again at once, even if this claim has no rows.
    pub(crate) fn request_next_claim(&mut self) {
        self.more = true;
        self.other_steps += 1;
    }
}

/// An outbox table, shared by any number of relays.
pub trait OutboxStore: Send + Sync {
    /// Claims due NEW rows, oldest first and skipping locked rows, and returns after the COMMIT. Each row
    /// becomes SENDING under the request's token, and its attempt count is incremented.
    ///
    /// A row whose lease expired twice is claimed alone ([`Claim::suspected`]). An unreadable row is returned
    /// as malformed. A backdated or previously locked row may be missed for a bounded number of claims. After
    /// [`StoreError::CommitUnknown`] the relay holds nothing. Dropping the future does not cancel the
    /// transaction.
    fn claim(&self, request: ClaimRequest) -> impl Future<Output = Result<Claimed, StoreError>> + Send;

    /// Records publish results in one transaction, and returns one answer per row in order. A row that no
    /// longer has its token is left unchanged ([`Settled::Fenced`]). Safe to retry after a lost response.
    fn settle(&self, batch: &SettleBatch) -> impl Future<Output = Result<Vec<Settled>, StoreError>> + Send;

    /// Extends the leases of the rows that still have their tokens, and returns for each row, in order, whether it did.
    fn renew(&self, renewal: &Renewal) -> impl Future<Output = Result<Vec<bool>, StoreError>> + Send;

    /// Returns rows with an expired lease to NEW, skipping locked rows. Any relay may call this. A row
    /// becomes DEAD instead if it has reached the attempt limit and the minimum age, and (if the table
    /// records it) its previous lease also expired, so that one crash dead-letters nothing.
    fn sweep(&self, request: SweepRequest) -> impl Future<Output = Result<Swept, StoreError>> + Send;

    /// Writes `notes` in order and returns all relays' systemic failures, in one transaction. Entries expire
    /// an hour after their last update. Returns [`StoreError::Schema`] if sharing is unsupported.
    fn share_trouble(
        &self,
        notes: &[SystemicFailureNote],
    ) -> impl Future<Output = Result<Vec<SystemicFailure>, StoreError>> + Send {
        let _ = notes;
        async {
            Err(StoreError::Schema("this store cannot share systemic failures between processes".into()))
        }
    }

    /// Sets whether this relay yields to another relay that has a route that it lacks. While it yields, the
    /// store must release any partitions or leadership that it holds.
    fn stand_by(&self, standing_by: bool) {
        let _ = standing_by;
    }

    /// Returns true if the cost of a claim does not grow with the rows that the relay already holds. Only then do
    /// the relay's batches grow in a backlog.
    fn suits_large_batches(&self) -> bool {
        false
    }
}

/// How a destination sends a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublishMode {
    /// On a shared channel, concurrently with other publishes.
    Window,
    /// Alone on a dedicated channel, so that a channel error can be attributed to this message.
    Quarantine,
}

/// Whether a destination currently accepts publishes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// Connected and not blocked.
    Accepting,
    /// Disconnected or blocked by the broker, for the given reason.
    Unavailable(String),
}

/// Receives the outcomes of [`Destination::publish_batch`], each with the index of its event.
pub type ReportOutcome<'a> = dyn FnMut(usize, Outcome) + Send + 'a;

/// The events of one claim that are routed to one destination.
pub type ClaimedEvents<'a> = dyn Iterator<Item = &'a Arc<Event>> + 'a;

/// A broker or HTTP provider that events are published to.
pub trait Destination: Send + Sync {
    /// Publishes an event and returns by its deadline. A timeout is [`Outcome::Unknown`], and a message that
    /// was certainly not sent is [`Outcome::Refused`].
    fn publish(&self, mode: PublishMode, publish: Publish) -> impl Future<Output = Outcome> + Send;

    /// Publishes several events that have the same deadline. As soon as an outcome is known, it passes that to
    /// `report`, once for each event and with the event's index in `batch`.
    ///
    /// The default runs [`publish`](Self::publish) for all events concurrently. Override it if the client can do
    /// that with less work per event.
    fn publish_batch(
        &self,
        mode: PublishMode,
        batch: Vec<Publish>,
        report: &mut ReportOutcome<'_>,
    ) -> impl Future<Output = ()> + Send {
        async move {
            let start = |(index, publish)| async move { (index, self.publish(mode, publish).await) };
            let mut publishes: FuturesUnordered<_> = batch.into_iter().enumerate().map(start).collect();
            while let Some((index, outcome)) = publishes.next().await {
                report(index, outcome);
            }
        }
    }

    /// Called after each claim, so that one query can serve all of its publishes. The relay may release any of the
    /// events without publishing it. Must not block.
    fn prefetch(&self, events: &mut ClaimedEvents<'_>) {
        let _ = events;
    }

    /// Called after a push to a consumer's HTTP handler has timed out. If its connection is still open, returns a future
    /// for its real outcome. Until then, the push counts towards the destination's concurrency. Must not block.
    fn late_outcome(&self, event: &EventId) -> Option<BoxFuture<'static, Outcome>> {
        let _ = event;
        None
    }

    /// Resolves when the destination's readiness differs from `known`.
    fn readiness_after(&self, known: &Readiness) -> impl Future<Output = Readiness> + Send;

    /// Called when a relay's circuit breaker for this destination opens or closes, for metrics. Must not block.
    fn circuit_changed(&self, open: bool) {
        let _ = open;
    }

    /// Returns true if the broker can drop duplicates by an id. A service's outboxes then add the header
    /// [`PUBLICATION`](crate::event::PUBLICATION) where they can, which tells a retry from a replay. An event
    /// without that header needs a new id for every publish, or the broker could drop its replay.
    fn deduplicates(&self) -> bool {
        false
    }
}

/// A queue or subscription that feeds one consumer.
pub trait Source: Send {
    /// The handle that acknowledges one delivery.
    type Receipt: Receipt + 'static;

    /// Returns the next delivery, reconnecting as needed. Returns `None` once drained after [`Source::stop`].
    fn next(&mut self) -> impl Future<Output = Option<crate::delivery::Delivery<Self::Receipt>>> + Send;

    /// Returns true if unfetched deliveries block other consumers, so that fetching must never pause.
    fn holds_up_others(&self) -> bool {
        false
    }

    /// Returns a live count of the ranges of messages that the broker deleted before they were read, if the source
    /// can detect that.
    fn lost_ranges(&self) -> Option<Arc<std::sync::atomic::AtomicU64>> {
        None
    }

    /// Returns a live view of the error that keeps the source from reading, if the source can report one.
    fn failure(&self) -> Option<SourceFailure> {
        None
    }

    /// Stops new deliveries; receipts already handed out stay valid.
    fn stop(&mut self) -> impl Future<Output = ()> + Send;

    /// Closes the source after its last receipt was used. Waits until the broker has all acknowledgements, or
    /// is unreachable for a few seconds. Exiting without this call may cause redeliveries.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// Why a [`Source`] cannot read, as its own client has observed it. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct SourceFailure(Arc<Mutex<Option<String>>>);

impl SourceFailure {
    /// Returns the client's error, or `None` while the source works.
    pub fn get(&self) -> Option<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records an error, or with `None` that the source works again.
    pub fn set(&self, error: Option<String>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = error;
    }
}
