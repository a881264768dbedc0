//! The conformance suite for ordered mode: a row is not claimed before the earlier rows of its aggregate.

pub mod claim;
pub mod dead;
pub mod race;

use std::future::Future;

use consign_core::ports::{Claimed, OutboxStore};
use consign_core::relay::DeadHead;

use crate::store::request::settle;
use crate::store::settlement::sent;

/// Expands the ordered suite for an [`OrderedFixture`] into `mod $module`, one `#[test]` per behaviour.
#[macro_export]
macro_rules! ordered_suite {
    ($module:ident, $fixture:ident, $kind:expr $(, ignore = $reason:literal)?) => {
        $crate::expand_suite! {
            $module, $fixture, $kind, [$(#[ignore = $reason])?], ordered,
            claim: [
                a_chain_is_claimed_together_in_order,
                nothing_is_claimed_behind_a_row_that_is_sending,
                a_head_that_is_not_due_holds_up_its_own_aggregate_only,
                a_chain_ends_before_a_row_that_is_not_due,
                a_head_that_became_due_after_its_followers_is_claimed_before_them,
                rows_without_an_aggregate_have_no_order,
                aggregate_keys_are_compared_byte_for_byte,
                a_limit_cuts_the_ends_of_chains,
                a_swept_chain_waits_until_all_of_it_is_swept,
                a_released_chain_is_claimed_again_in_order,
            ]
            dead: [
                a_dead_row_blocks_its_aggregate_and_no_other,
                a_dead_row_is_skipped_where_the_policy_says_so,
                a_requeued_row_goes_before_those_it_blocked,
                a_discarded_row_blocks_nothing,
                a_malformed_row_releases_the_later_rows_of_its_aggregate,
                a_malformed_row_is_skipped_where_the_policy_says_so,
                healthy_aggregates_behind_a_blocked_one_are_claimed,
            ]
            race: [
                concurrent_relays_keep_the_order_of_every_aggregate,
            ]
        }
    };
}

/// A row that a test inserts directly, bypassing the store.
#[derive(Clone, Debug)]
pub struct OrderedRow {
    /// The `event_id` column.
    pub id: String,
    /// The `aggregate_id` column. Must be numeric if the column is.
    pub aggregate: Option<String>,
    /// The `aggregate_type` column, if the table has one.
    pub kind: Option<String>,
    /// `available_at` as milliseconds from the database's current time. Negative values are in the past.
    pub due_in_millis: i64,
    pub status: &'static str,
    pub attempts: i32,
}

impl OrderedRow {
    /// Returns a NEW row that became due ten seconds ago.
    pub fn new(id: impl Into<String>, aggregate: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            aggregate: Some(aggregate.into()),
            kind: None,
            due_in_millis: -10_000,
            status: "NEW",
            attempts: 0,
        }
    }

    #[must_use]
    pub fn due_in_millis(mut self, millis: i64) -> Self {
        self.due_in_millis = millis;
        self
    }

    #[must_use]
    pub fn status(mut self, status: &'static str) -> Self {
        self.status = status;
        self
    }
}

/// A new outbox table, with methods that access it directly.
pub trait OrderedFixture: Send + Sync + Sized + 'static {
    /// Selects the server or table variant. A value instead of a type, so that each test compiles once.
    type Kind: Copy + Send + 'static;

    /// The store under test.
    type Store: OutboxStore + Clone + Send + Sync + 'static;

    /// Returns true if aggregates have a text id and a type, and false if they have only a numeric id.
    fn full(&self) -> bool;

    /// Returns true if the table can mark postponed rows for a wake-up.
    fn wakes_followers(&self) -> bool;

    /// Creates an empty schema.
    fn fresh(kind: Self::Kind) -> impl Future<Output = Self> + Send;

    /// Returns a store with its own connections, like a separate relay process.
    fn store(&self, dead: DeadHead) -> impl Future<Output = Self::Store> + Send;

    /// Appends rows to their aggregates in the given order.
    fn append(&self, rows: &[OrderedRow]) -> impl Future<Output = ()> + Send;

    fn status(&self, id: &str) -> impl Future<Output = String> + Send;

    /// Sets a row's status directly, as an operator would.
    fn set_status(&self, id: &str, status: &str) -> impl Future<Output = ()> + Send;

    /// Returns `available_at` as milliseconds from the database's current time.
    fn due_in_millis(&self, id: &str) -> impl Future<Output = i64> + Send;

    /// Sets the due time as a relay's postponement does, which is no schedule.
    fn set_due(&self, id: &str, millis: i64) -> impl Future<Output = ()> + Send;

    /// Moves the row's `locked_until` into the past.
    fn expire_lease(&self, id: &str) -> impl Future<Output = ()> + Send;
}

/// Creates a schema that contains `rows`, and a store for it.
pub(crate) async fn with_rows<F: OrderedFixture>(
    kind: F::Kind,
    dead: DeadHead,
    rows: &[OrderedRow],
) -> (F, F::Store) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store(dead).await;
    fixture.append(rows).await;
    (fixture, store)
}

/// Marks all claimed rows SENT.
pub(crate) async fn send_all<S: OutboxStore>(store: &S, claimed: Claimed) {
    settle(store, claimed.claims.into_iter().map(sent).collect()).await;
}

/// Returns rows of one aggregate with the ids `{aggregate}-{number}`.
pub(crate) fn rows(aggregate: &str, numbers: std::ops::Range<u32>) -> Vec<OrderedRow> {
    numbers.map(|number| OrderedRow::new(format!("{aggregate}-{number:04}"), aggregate)).collect()
}
