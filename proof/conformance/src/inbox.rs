//! The conformance suite for a consumer's database, driven through [`Inbox`](consign_core::inbox::Inbox) as
//! in production. In every test, the consumer `points-award` adds points to an account once per paid order.

pub mod batch;
pub mod guard;
pub mod keys;
pub mod parking;
pub mod process;
pub mod race;
pub mod record;
pub mod rollback;

mod points;

use std::fmt::Debug;
use std::future::Future;

use consign_core::ports::{InboxStore, Parking};

/// Expands the inbox suite for an [`InboxFixture`] into `mod $module`, one `#[test]` per behaviour.
#[macro_export]
macro_rules! inbox_suite {
    ($module:ident, $fixture:ident, $kind:expr $(, ignore = $reason:literal)?) => {
        $crate::expand_suite! {
            $module, $fixture, $kind, [$(#[ignore = $reason])?], inbox,
            process: [
                a_first_delivery_is_applied_and_later_ones_are_duplicates,
                the_same_fact_under_another_event_id_is_a_duplicate,
                another_comparison_under_the_same_key_is_a_conflict,
                two_consumers_apply_the_same_event_each_on_its_own,
                the_marker_holds_the_event_and_the_comparison,
                fingerprints_distinguish_duplicates_from_conflicts,
                integers_beyond_float_precision_stay_distinct,
                a_statement_counts_the_rows_it_matched,
                bound_values_arrive_as_they_are,
                markers_are_compared_by_the_version_that_wrote_them,
            ]
            batch: [
                many_markers_are_read_in_order_at_once,
                one_existing_key_fails_the_whole_marker_insert,
                a_batch_gives_the_same_results_as_single_deliveries,
                a_batched_statement_matches_sequential_execution,
                a_batched_statement_never_hides_a_wrong_row_count,
            ]
            guard: [
                progress_is_kept_for_each_consumer_and_aggregate,
                a_concurrent_first_progress_insert_is_contended,
                versions_are_skipped_when_older_and_wait_when_early,
                an_aggregate_longer_than_its_column_is_rejected,
            ]
            parking: [
                a_parked_delivery_is_returned_unchanged_to_one_lease_holder,
                a_parked_delivery_waits_for_its_time_and_its_consumer,
                parking_again_replaces_and_ends_the_lease,
                unhandled_messages_are_adopted_by_the_consumer_of_their_type,
                an_early_step_waits_for_the_step_before_it,
                a_step_that_waited_too_long_is_overdue,
                only_a_parked_delivery_of_the_same_consumer_and_aggregate_holds_the_order,
                a_dead_letter_holds_back_its_aggregate,
                waiting_deliveries_are_leased_in_order_after_the_failed_one,
                returned_and_released_deliveries_are_due_immediately,
                a_step_is_not_overdue_while_the_one_before_it_waits_for_its_next_try,
            ]
            rollback: [
                a_failing_handler_leaves_neither_marker_nor_effect,
                an_update_that_matches_no_row_fails_and_rolls_back,
                a_failing_statement_leaves_neither_marker_nor_effect,
                an_open_transaction_is_invisible_until_it_commits,
                a_dropped_transaction_leaves_nothing,
                a_duplicate_key_leaves_the_connection_usable,
                a_dropped_process_leaves_nothing_half_done,
            ]
            race: [
                concurrent_duplicates_are_applied_once,
                one_concurrent_duplicate_is_applied_after_the_first_rolls_back,
                concurrent_different_keys_are_all_applied,
                concurrent_batches_with_common_keys_make_one_effect_each,
            ]
            record: [
                a_conflict_is_recorded_once_and_counted,
                different_conflicts_are_recorded_separately,
                a_dead_delivery_is_recorded_before_its_ack,
                malformed_messages_can_be_dead_lettered,
            ]
            keys: [
                keys_that_differ_by_case_or_trailing_space_are_different_operations,
                a_key_longer_than_its_column_is_an_error_and_never_cut,
                a_key_of_the_maximum_length_is_accepted,
            ]
        }
    };
}

/// The optional features of a consumer's database.
#[derive(Clone, Copy, Debug)]
pub struct InboxCapabilities {
    /// The marker table has the optional columns `fingerprint` and `comparison_version`.
    pub fingerprint: bool,
}

/// A row of the conflict table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictRecord {
    pub consumer: String,
    pub business_key: String,
    /// Number of times this conflicting content arrived.
    pub count: u64,
}

/// A new schema with consign's tables, a marker table that compares the integer columns `user_id` and
/// `amount`, and `points_account(user_id BIGINT PRIMARY KEY, points BIGINT NOT NULL)`.
pub trait InboxFixture: Send + Sync + Sized + 'static {
    /// Selects the server or table variant. A value instead of a type, so that each test compiles once.
    type Kind: Copy + Send + 'static;

    /// The store under test.
    type Store: InboxStore<Transaction: Debug> + Parking + Clone + Send + Sync + 'static;

    /// Maximum length of a business key, in characters.
    const KEY_CHARS_MAX: usize;

    /// Creates a schema without accounts.
    fn fresh(kind: Self::Kind) -> impl Future<Output = Self> + Send;

    fn capabilities(&self) -> InboxCapabilities;

    fn store(&self) -> Self::Store;

    /// Returns a second store with its own connections, like another consumer process.
    fn another_store(&self) -> impl Future<Output = Self::Store> + Send;

    /// Creates an account with zero points.
    fn open_account(&self, user_id: i64) -> impl Future<Output = ()> + Send;

    fn points(&self, user_id: i64) -> impl Future<Output = i64> + Send;

    /// Returns the number of markers of a consumer.
    fn markers(&self, consumer: &str) -> impl Future<Output = u64> + Send;

    fn conflicts(&self) -> impl Future<Output = Vec<ConflictRecord>> + Send;

    /// Returns the number of dead letters recorded for a consumer.
    fn dead_deliveries(&self, consumer: &str) -> impl Future<Output = u64> + Send;

    /// Returns the number of transactions that other sessions have open on this schema.
    fn open_transactions(&self) -> impl Future<Output = u32> + Send;
}
