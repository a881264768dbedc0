//! The conformance suite for outbox stores: claims, settles and sweeps on one table.

pub mod cancel;
pub mod claim;
pub mod payload;
pub mod request;
pub mod settle;
pub mod settlement;
pub mod sweep;
pub mod systemic_failure;

use std::fmt::Debug;
use std::future::Future;

use consign_core::ports::OutboxStore;

/// Expands the store suite for a [`StoreFixture`] into `mod $module`, one `#[test]` per behaviour.
#[macro_export]
macro_rules! store_suite {
    ($module:ident, $fixture:ident, $kind:expr $(, ignore = $reason:literal)?) => {
        $crate::expand_suite! {
            $module, $fixture, $kind, [$(#[ignore = $reason])?], store,
            claim: [
                a_claim_takes_the_oldest_due_rows_first,
                a_claim_takes_at_most_its_limit_and_says_that_more_are_due,
                a_claim_writes_status_token_and_attempt,
                every_claim_writes_its_own_token,
                rows_that_are_not_due_are_not_claimed,
                rows_that_are_not_new_are_never_claimed,
                an_empty_table_gives_an_empty_claim,
                a_locked_row_does_not_hold_up_the_others,
                two_claims_never_return_the_same_row,
                many_claimers_claim_every_row_once,
                a_claim_reads_at_most_its_bytes,
                a_row_larger_than_the_byte_limit_is_claimed_alone,
                a_malformed_row_does_not_block_other_rows,
                retried_rows_are_claimed_once_by_concurrent_relays,
            ]
            settle: [
                sent_ends_the_row,
                retry_keeps_the_attempt_and_waits_for_the_delay,
                release_does_not_count_the_attempt,
                dead_keeps_its_reason,
                an_old_token_is_fenced_and_changes_nothing,
                a_token_in_a_batch_is_valid_only_for_the_rows_of_its_claim,
                a_late_settle_does_not_undo_a_later_one,
                a_repeated_settle_is_already_applied,
                a_repeated_settle_after_another_claim_is_fenced,
                a_first_settle_of_a_settled_row_is_fenced,
                a_mixed_batch_is_answered_in_its_order,
                a_settle_of_a_deleted_row_is_fenced,
                a_large_batch_settles_whole,
                a_huge_reason_never_fails_a_settle,
            ]
            sweep: [
                an_expired_lease_goes_back_to_new_after_the_delay,
                a_valid_lease_is_not_swept,
                a_row_swept_again_and_again_goes_dead_at_the_attempts_cap,
                a_row_whose_last_attempt_was_settled_outlives_a_sweep,
                a_sweep_takes_at_most_its_limit,
                a_swept_row_is_fenced_for_its_old_owner,
                a_row_swept_once_is_claimed_with_others,
                a_crash_during_a_retry_makes_a_suspect_but_no_dead_letter,
                a_row_swept_twice_is_claimed_alone_and_suspected,
                a_settle_clears_the_poison_suspicion,
                rows_that_were_retried_often_are_claimed_together,
                a_locked_expired_row_does_not_hold_up_the_sweep,
                many_sweepers_sweep_every_row_once,
            ]
            payload: [
                payload_text_is_passed_on_unchanged,
                binary_payloads_are_passed_on_or_rejected_by_the_table,
                a_payload_of_eight_mebibytes_is_passed_on_unchanged,
                null_and_empty_payloads_stay_distinct,
                ids_that_differ_by_case_or_trailing_space_are_different_rows,
                headers_and_names_come_with_the_event,
            ]
            systemic_failure: [
                a_failure_shared_by_one_relay_is_visible_to_others,
                only_one_relay_probes_an_open_circuit,
                a_success_closes_the_circuit_for_all_relays,
                a_success_from_before_the_failure_does_not_close_the_circuit,
                a_failure_after_a_success_starts_a_new_outage,
                a_late_failure_report_does_not_reopen_the_circuit,
                a_success_without_a_failure_stores_nothing,
            ]
            cancel: [
                a_dropped_claim_leaves_nothing_half_done,
                a_dropped_settle_leaves_nothing_half_done,
                a_dropped_sweep_leaves_nothing_half_done,
            ]
        }
    };
}

/// The optional features of an outbox store.
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
#[derive(Clone, Copy, Debug)]
pub struct StoreCapabilities {
    /// Claims skip rows that another session has locked. Otherwise a lock covers the whole table, and a claim
    /// waits or fails with `Contended`.
    pub skip_locked: bool,
    /// The payload column stores any bytes unchanged. Otherwise it is a JSON column that accepts only JSON.
    pub exact_payload: bool,
    /// The payload column stores JSON text unchanged.
    pub exact_json_text: bool,
    /// The payload column accepts `\u0000` in a JSON string.
    pub escaped_nul: bool,
    /// Sent rows are kept with the status SENT. Otherwise the settle deletes them.
    pub keeps_sent: bool,
    /// The table has the optional columns: headers, destination, route key, aggregate type and version, business
    /// key, last error and last outcome.
    pub full_table: bool,
    /// A claimed row still records the outcome of its previous claim.
    pub keeps_outcome: bool,
}

/// A row that a test inserts directly, as a producer in any language would.
#[derive(Clone, Debug)]
pub struct NewRow {
    /// The `event_id` column.
    pub id: String,
    pub event_type: String,
    /// The `payload` column. `None` is SQL NULL.
    pub payload: Option<Vec<u8>>,
    pub aggregate_id: i64,
    pub attempts: u32,
    /// `available_at` as milliseconds from the database's current time. Negative values are in the past.
    pub due_in_millis: i64,
    pub status: &'static str,
    /// The `headers` column as JSON text. Requires [`StoreCapabilities::full_table`].
    pub headers: Option<String>,
}

impl NewRow {
    /// Returns a NEW row that became due one second ago.
    pub fn new(id: impl Into<String>) -> Self {
        Self {
            id: id.into(),
            event_type: "OrderPaid".into(),
            payload: Some(br#"{"orderId":42,"amount":100}"#.to_vec()),
            aggregate_id: 42,
            attempts: 0,
            due_in_millis: -1000,
            status: "NEW",
            headers: None,
        }
    }

    #[must_use]
    pub fn due_in_millis(mut self, millis: i64) -> Self {
        self.due_in_millis = millis;
        self
    }

    #[must_use]
    pub fn with_payload(mut self, payload: impl Into<Vec<u8>>) -> Self {
        self.payload = Some(payload.into());
        self
    }
}

/// A row that a test has read directly from the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRow {
    pub status: String,
    pub attempts: u32,
    /// The `lease_token` column.
    pub token: Option<String>,
    /// Whether `locked_until` is set.
    pub leased: bool,
    /// `available_at` as milliseconds from the database's current time.
    pub due_in_millis: i64,
    /// The `last_error` column, if the table has one.
    pub last_error: Option<String>,
}

/// A new outbox table, with methods that access it directly.
pub trait StoreFixture: Send + Sync + Sized + 'static {
    /// Selects the server or table variant. A value instead of a type, so that each test compiles once.
    type Kind: Copy + Send + 'static;

    /// The store under test.
    type Store: OutboxStore + Clone + Send + Sync + 'static;
    /// A row lock held by another session. Dropping it or calling [`StoreFixture::unlock`] releases it.
    type Lock: Send + Debug;

    /// Creates an empty schema.
    fn fresh(kind: Self::Kind) -> impl Future<Output = Self> + Send;

    fn capabilities(&self) -> StoreCapabilities;

    fn store(&self) -> Self::Store;

    /// Returns a second store with its own connections, like another relay process.
    fn another_store(&self) -> impl Future<Output = Self::Store> + Send;

    /// Returns a store with a short lock wait timeout. Other stores wait long enough for a busy machine.
    fn hasty_store(&self) -> impl Future<Output = Self::Store> + Send {
        async { self.store() }
    }

    /// Inserts a row, or returns the server's error message.
    fn insert(&self, row: NewRow) -> impl Future<Output = Result<(), String>> + Send;

    fn row(&self, id: &str) -> impl Future<Output = Option<StoredRow>> + Send;

    fn delete(&self, id: &str) -> impl Future<Output = ()> + Send;

    /// Moves the row's `locked_until` into the past.
    fn expire_lease(&self, id: &str) -> impl Future<Output = ()> + Send;

    /// Moves the row's `available_at` into the past.
    fn make_due(&self, id: &str) -> impl Future<Output = ()> + Send;

    /// Locks the row from another session and keeps the transaction open.
    fn lock(&self, id: &str) -> impl Future<Output = Self::Lock> + Send;

    /// Rolls the locking transaction back.
    fn unlock(&self, lock: Self::Lock) -> impl Future<Output = ()> + Send;

    /// Returns the number of transactions that other sessions have open on this schema.
    fn open_transactions(&self) -> impl Future<Output = u32> + Send;
}

/// Creates a schema that contains `rows`.
pub(crate) async fn with_rows<F: StoreFixture>(kind: F::Kind, rows: impl IntoIterator<Item = NewRow>) -> F {
    let fixture = F::fresh(kind).await;
    insert_all(&fixture, rows).await;
    fixture
}

pub(crate) async fn insert_all<F: StoreFixture>(fixture: &F, rows: impl IntoIterator<Item = NewRow>) {
    for row in rows {
        let id = row.id.clone();
        fixture.insert(row).await.unwrap_or_else(|error| panic!("cannot insert row {id:?}: {error}"));
    }
}

pub(crate) async fn row<F: StoreFixture>(fixture: &F, id: &str) -> StoredRow {
    fixture.row(id).await.unwrap_or_else(|| panic!("row {id:?} does not exist"))
}
