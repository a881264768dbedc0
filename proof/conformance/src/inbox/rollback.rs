//! Tests that the marker and the business change commit or roll back together.

use std::time::Duration;

use consign_core::delivery::Message;
use consign_core::inbox::{Handler, HandlerError, ProcessError, Processed};
use consign_core::operation::Operation;
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};

use super::InboxFixture;
use super::points::{
    Award, AwardThenError, CONSUMER, ReceiptCall, ReceiptLog, USER, award, message, process, processed,
    with_account,
};
use crate::waiting::{drop_after, eventually};

const TIMEOUT: Duration = Duration::from_secs(30);

async fn assert_untouched<F: InboxFixture>(fixture: &F) {
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (0, 0));
}

async fn wait_until_idle<F: InboxFixture>(fixture: &F) {
    eventually(TIMEOUT, || async { fixture.open_transactions().await == 0 }).await;
}

/// After the rollback, a redelivery is applied normally.
pub async fn a_failing_handler_leaves_neither_marker_nor_effect<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let receipts = ReceiptLog::default();

    let failed =
        process(&store, &receipts, &award("42", 100), &AwardThenError).await.expect_err("the handler fails");

    assert_eq!(failed.error, ProcessError::Handler("handler failed".into()));
    assert_untouched(&fixture).await;
    assert!(receipts.all().is_empty(), "a failed delivery must not be acknowledged");
    failed.retry(Duration::ZERO).await.expect("the receipt is valid");
    assert_eq!(receipts.all(), [ReceiptCall::Retried]);
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
}

/// The account does not exist, so the handler fails on the wrong row count.
pub async fn an_update_that_matches_no_row_fails_and_rolls_back<F: InboxFixture>(kind: F::Kind) {
    let fixture = F::fresh(kind).await;
    let store = fixture.store();
    let receipts = ReceiptLog::default();

    let failed =
        process(&store, &receipts, &award("42", 100), &Award(100)).await.expect_err("the handler fails");

    assert_eq!(failed.error, ProcessError::Handler("expected 1 row, changed 0".into()));
    assert_eq!(fixture.markers(CONSUMER).await, 0);
    fixture.open_account(USER).await;
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
}

/// A handler that awards points and then runs an invalid statement.
struct AwardThenFail;

impl<Tx: InboxTransaction> Handler<Tx> for AwardThenFail {
    async fn apply(&self, tx: &mut Tx, operation: &Operation, message: &Message) -> Result<(), HandlerError> {
        Award(1).apply(tx, operation, message).await?;
        tx.execute("UPDATE no_such_table SET points = 0", &[]).await?;
        Ok(())
    }
}

/// Statements that ran before a failed one must not be committed (`zodb/relstorage#313`).
pub async fn a_failing_statement_leaves_neither_marker_nor_effect<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let receipts = ReceiptLog::default();

    let failed = process(&store, &receipts, &award("42", 100), &AwardThenFail).await.expect_err("fails");

    assert!(matches!(failed.error, ProcessError::Store(StoreError::Schema(_))), "{:?}", failed.error);
    assert_untouched(&fixture).await;
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
}

pub async fn an_open_transaction_is_invisible_until_it_commits<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let operation = award("42", 100);
    let mut tx = store.begin().await.expect("a transaction begins");
    assert_eq!(tx.mark(&operation).await, Ok(Mark::Inserted));
    Award(100).apply(&mut tx, &operation, &message("")).await.expect("the award is made");

    assert_untouched(&fixture).await;
    tx.commit().await.expect("the transaction commits");

    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100, 1));
}

/// Dropping a transaction without calling `rollback` must also roll it back and leave the store usable.
pub async fn a_dropped_transaction_leaves_nothing<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let operation = award("42", 100);
    let mut tx = store.begin().await.expect("a transaction begins");
    assert_eq!(tx.mark(&operation).await, Ok(Mark::Inserted));
    Award(100).apply(&mut tx, &operation, &message("")).await.expect("the award is made");

    drop(tx);

    wait_until_idle(&fixture).await;
    assert_untouched(&fixture).await;
    assert_eq!(processed(&store, &operation, &Award(100)).await, Processed::Applied);
}

/// Detecting a duplicate must not leave a transaction open on the connection.
pub async fn a_duplicate_key_leaves_the_connection_usable<F: InboxFixture>(kind: F::Kind) {
    const REPEATS: usize = 20;
    let (fixture, store) = with_account::<F>(kind).await;
    processed(&store, &award("42", 100), &Award(100)).await;

    for _ in 0..REPEATS {
        assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Duplicate);
    }

    wait_until_idle(&fixture).await;
    assert_eq!(processed(&store, &award("43", 100), &Award(100)).await, Processed::Applied);
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (200, 2));
}

/// Wherever the future is dropped, the operation is applied fully or not at all (`transact-rs/sqlx#4385`).
pub async fn a_dropped_process_leaves_nothing_half_done<F: InboxFixture>(kind: F::Kind) {
    const DROPS: usize = 12;
    let (fixture, store) = with_account::<F>(kind).await;
    let receipts = ReceiptLog::default();

    for polls in 0..DROPS {
        let operation = award(&polls.to_string(), 1);
        drop_after(polls, process(&store, &receipts, &operation, &Award(1))).await;
    }

    wait_until_idle(&fixture).await;
    let markers = i64::try_from(fixture.markers(CONSUMER).await).expect("a small number");
    assert_eq!(fixture.points(USER).await, markers, "the numbers of effects and markers must match");
    for number in 0..DROPS {
        processed(&store, &award(&number.to_string(), 1), &Award(1)).await;
    }
    assert_eq!(fixture.points(USER).await, i64::try_from(DROPS).expect("a small number"));
}
