//! Ordered claims, which keep the events of each aggregate in order with any number of relays.
//!
//! [`consign_core::chain_plan`] chooses the rows of one claim. [`share`] distributes partitions among relays.
//!
//! # Why the order holds
//!
//! It depends only on row statuses. The *head* of an aggregate is its earliest NEW row, and a *chain* is the
//! head with the rows that follow it without a gap. A chain leaves out the *scheduled* rows, which wait for a time
//! that their producer has chosen, even if that is the head. Once due, such a row follows those that were created before
//! its due time. A claim takes a chain only if no row of the aggregate is
//! SENDING and, under [`DeadHead::Block`], no earlier row is DEAD. Partitions only spread the work: the order
//! holds without them, and if two relays both believe that they hold the same one. Every race is harmless:
//!
//! - *Two claims read the same head.* Rows are locked by primary key, skipping locked ones, and must still be
//!   NEW. A chain ends at the first row that cannot be locked, so one claim gets nothing of the aggregate.
//! - *A scheduled row becomes due between two claims.* Their chains then start at different rows, but both claims must
//!   lock the head. Each then reads its chain again, and the second finds the SENDING row of the first.
//! - *Rows change between the read and the lock.* Rows before the head are SENT or DISCARDED. Only a replay
//!   makes them NEW again, and consumers have already seen those events. One statement reads a chain's head,
//!   gaps and SENDING rows from one snapshot, so it cannot miss a row that goes from NEW to SENDING and back.
//! - *A sweep resets SENDING rows one by one.* The aggregate stays blocked until the last one is reset.
//! - *A paused relay resumes.* Its settles are fenced by the lease token, and it publishes nothing whose
//!   lease is nearly over. Events that it had already sent may arrive twice, as always.
//! - *An operator requeues a DEAD row.* It becomes the head again. Under [`DeadHead::Skip`], later rows may
//!   have been published.
//!
//! If a producer appends events of one aggregate in overlapping transactions, their order is undefined. A row
//! that commits late with an earlier `sequence` is published when it becomes visible.

pub(crate) mod findings;
pub mod share;

use std::collections::HashSet;

use consign_core::chain_plan::DEAD_DELAY;
use consign_core::lease::ClaimRequest;
use consign_core::ports::Claimed;
use consign_core::relay::DeadHead;

use crate::flag::Flag;
use crate::outbox::row::StoredRow;
use crate::table::introspection::{ColumnKind, TableShape};

/// Settings for ordered claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrderSettings {
    /// Number of partitions, equal for all relays of a table. With 0, every relay claims every aggregate.
    pub partitions: u16,
    /// Whether a DEAD event blocks the later events of its aggregate.
    pub dead: DeadHead,
}

/// The partitions that a relay holds after a rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The partition numbers, in ascending order.
    pub partitions: Vec<u16>,
    /// Number of newly acquired partitions.
    pub taken: u16,
    /// Number of partitions released or lost to another relay.
    pub gone: u16,
    /// Number of live relays that share the table.
    pub relays: u16,
}

/// The partition assignment of an outbox, and its blocked aggregates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OrderStatus {
    /// The number of partitions per relay, by relay name.
    pub relays: Vec<RelayShare>,
    /// Number of partitions that are unassigned or whose lease has expired.
    pub free: u64,
    /// Aggregates blocked by a DEAD event, at most [`BLOCKED_MAX`].
    pub blocked: Vec<BlockedAggregate>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayShare {
    /// The relay's name, which is unique for each process run.
    pub relay: String,
    /// Number of partitions that the relay holds.
    pub partitions: u64,
}

/// An aggregate whose events are blocked by a DEAD event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedAggregate {
    /// `aggregate_type`, if the table has that column.
    pub aggregate_type: Option<String>,
    pub aggregate_id: String,
    /// The first DEAD event, unless its id is unusable.
    pub event_id: Option<String>,
    /// Number of DEAD events in the aggregate.
    pub dead: u64,
    pub waiting: u64,
}

impl OrderSettings {
    /// Converts claimed rows, each with the id of its chain's head, into claims. A malformed row counts as
    /// DEAD, so under [`DeadHead::Block`] the later rows of its chain are released immediately. `more` says
    /// whether further rows are due.
    pub(crate) fn into_claims(
        self,
        rows: impl IntoIterator<Item = (StoredRow, String)>,
        request: &ClaimRequest,
        more: bool,
    ) -> Claimed {
        let mut claimed = Claimed { more, ..Claimed::default() };
        let mut dead_chains = HashSet::new();
        for (row, head) in rows {
            match row.claim(request) {
                Ok(claim) if self.dead == DeadHead::Block && dead_chains.contains(&head) => {
                    claimed.to_settle.push(claim.release(DEAD_DELAY, BEHIND_MALFORMED));
                }
                Ok(claim) => claimed.claims.push(claim),
                Err(settlement) => {
                    claimed.to_settle.push(settlement);
                    dead_chains.insert(head);
                }
            }
        }
        claimed
    }
}

/// Returns the standard columns of the index that finds the earliest rows of an aggregate.
pub(crate) fn index_columns(shape: &TableShape) -> &'static [&'static str] {
    if shape.has("sequence") {
        &["aggregate_id", "status", "sequence"]
    } else {
        &["aggregate_id", "status", "created_at", "event_id"]
    }
}

/// Returns that index's flag for `extend_outbox_event.sql`; `None` if `aggregate_id` cannot be indexed.
pub(crate) fn index_flag(shape: &TableShape) -> Option<Flag> {
    const CHARACTERS_MAX: u64 = 255;
    let flag = if shape.has("sequence") { Flag::ORDER_BY_SEQUENCE } else { Flag::ORDER_BY_DATE };
    // The same migration adds a missing column.
    let Some(column) = shape.column("aggregate_id") else { return Some(flag) };
    let text = matches!(column.kind, ColumnKind::Text | ColumnKind::Bytes);
    let short = column.length.is_none_or(|length| length <= CHARACTERS_MAX);
    let other = matches!(column.kind, ColumnKind::Integer | ColumnKind::Decimal) || column.declared == "uuid";
    (other || text && short).then_some(flag)
}

/// Returns whether `aggregate_type` also fits InnoDB's key limit of 3,072 bytes, at 4 per character.
pub(crate) fn index_holds_type(shape: &TableShape) -> bool {
    const CHARACTERS_MAX: u64 = 3072 / 4;
    // An upper bound for numbers, timestamps and the text columns that a migration adds.
    const OTHER: u64 = 64;
    let length = |name: &&str| shape.column(name).and_then(|column| column.length).unwrap_or(OTHER);
    index_columns(shape).iter().chain(&["aggregate_type"]).map(length).sum::<u64>() <= CHARACTERS_MAX
}

/// Maximum number of blocked aggregates reported.
pub const BLOCKED_MAX: u32 = 100;

/// The reason stored for rows released behind a malformed row. Other crates match its prefix.
const BEHIND_MALFORMED: &str = "an earlier event of its aggregate is DEAD";
