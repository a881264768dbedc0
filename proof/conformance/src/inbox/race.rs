//! Tests for concurrent duplicates, which the marker table's unique key must resolve.

use std::sync::Arc;
use std::time::Duration;

use consign_core::guard::{Guard, Step};
use consign_core::inbox::{Inbox, ProcessError, Processed, Unit};
use consign_core::operation::Operation;
use consign_core::ports::StoreError;
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use super::InboxFixture;
use super::points::{
    Award, AwardThenError, CONSUMER, ReceiptLog, USER, award, message, process, with_account,
};
use crate::waiting::within;

const CONSUMERS: usize = 8;
const TIMEOUT: Duration = Duration::from_mins(1);

/// Runs concurrent consumers and returns their results. Each consumer retries after lock contention.
async fn race<F, M>(fixture: &F, work: M) -> Vec<Result<Processed, ProcessError>>
where
    F: InboxFixture,
    M: Fn(usize) -> (consign_core::operation::Operation, bool),
{
    let barrier = Arc::new(Barrier::new(CONSUMERS));
    let mut consumers = JoinSet::new();
    for number in 0..CONSUMERS {
        let store = fixture.another_store().await;
        let barrier = Arc::clone(&barrier);
        let (operation, fails) = work(number);
        consumers.spawn(async move {
            let receipts = ReceiptLog::default();
            barrier.wait().await;
            loop {
                let result = if fails {
                    process(&store, &receipts, &operation, &AwardThenError).await
                } else {
                    process(&store, &receipts, &operation, &Award(100)).await
                };
                match result {
                    Ok(committed) => return committed.ack().await.map_err(|_| unreachable!()),
                    Err(failed) => match failed.error {
                        ProcessError::Store(StoreError::Contended(_)) => {}
                        error => return Err(error),
                    },
                }
            }
        });
    }
    within(TIMEOUT, consumers.join_all()).await
}

fn count(results: &[Result<Processed, ProcessError>], wanted: Processed) -> usize {
    results.iter().filter(|result| **result == Ok(wanted)).count()
}

/// A check-then-set implementation would apply two of the duplicates (`idempot-dev/idempot-js#182`).
pub async fn concurrent_duplicates_are_applied_once<F: InboxFixture>(kind: F::Kind) {
    let (fixture, _) = with_account::<F>(kind).await;

    let results = race(&fixture, |_| (award("42", 100), false)).await;

    assert_eq!(count(&results, Processed::Applied), 1, "{results:?}");
    assert_eq!(count(&results, Processed::Duplicate), CONSUMERS - 1, "{results:?}");
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100, 1));
}

/// If the first writers roll back, exactly one waiting duplicate is applied. The waiters can deadlock, which
/// must cause a retry and never a conflict (`mysqljs/mysql#2575`).
pub async fn one_concurrent_duplicate_is_applied_after_the_first_rolls_back<F: InboxFixture>(kind: F::Kind) {
    let (fixture, _) = with_account::<F>(kind).await;

    let results = race(&fixture, |number| (award("42", 100), number % 2 == 0)).await;

    assert_eq!(count(&results, Processed::Applied), 1, "{results:?}");
    assert!(
        results.iter().all(|result| match result {
            Ok(processed) => *processed != Processed::Conflict,
            Err(error) => *error == ProcessError::Handler("handler failed".into()),
        }),
        "{results:?}"
    );
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100, 1));
    assert!(fixture.conflicts().await.is_empty());
}

/// This must hold even on databases that allow only one writer at a time.
pub async fn concurrent_different_keys_are_all_applied<F: InboxFixture>(kind: F::Kind) {
    let (fixture, _) = with_account::<F>(kind).await;

    let results = race(&fixture, |number| (award(&number.to_string(), 100), false)).await;

    assert_eq!(count(&results, Processed::Applied), CONSUMERS, "{results:?}");
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (800, 8));
}

/// Concurrent batches lock shared keys and aggregates in different orders (`cenkalti/dalga#25`). With retries
/// after contention, every operation must be applied once.
pub async fn concurrent_batches_with_common_keys_make_one_effect_each<F: InboxFixture>(kind: F::Kind) {
    const OPERATIONS: i64 = 60;
    let (fixture, _) = with_account::<F>(kind).await;
    let barrier = Arc::new(Barrier::new(CONSUMERS));
    let mut consumers = JoinSet::new();
    for number in 0..CONSUMERS {
        let store = fixture.another_store().await;
        let barrier = Arc::clone(&barrier);
        consumers.spawn(async move {
            let mut left: Vec<i64> = (0..OPERATIONS).collect();
            let shift = number * 7 % left.len();
            left.rotate_left(shift);
            if number % 2 == 0 {
                left.reverse();
            }
            barrier.wait().await;
            let mut applied = 0;
            let mut look_first = false;
            while !left.is_empty() {
                let receipts = ReceiptLog::default();
                let units = left.iter().map(|order| Unit {
                    delivery: receipts.delivery(message("")),
                    operation: guarded(*order),
                    handler: Award(1),
                });
                let concluded = Inbox::new(store.clone()).process_all(units.collect(), look_first).await;
                let mut again = Vec::new();
                for (order, concluded) in left.into_iter().zip(concluded) {
                    match concluded.result {
                        Ok(committed) => applied += usize::from(committed.processed == Processed::Applied),
                        Err(failed) => match failed.error {
                            ProcessError::Store(StoreError::Contended(_)) => again.push(order),
                            error => panic!("{error}"),
                        },
                    }
                }
                left = again;
                look_first = true;
            }
            applied
        });
    }

    let applied: usize = within(TIMEOUT, consumers.join_all()).await.into_iter().sum();

    let markers = fixture.markers(CONSUMER).await;
    assert_eq!(
        (applied, markers),
        (usize::try_from(OPERATIONS).expect("the count fits into a usize"), applied as u64)
    );
    assert_eq!(fixture.points(USER).await, OPERATIONS);
}

/// Returns an operation for the order. Every third one has a version guard on its own aggregate.
fn guarded(order: i64) -> Operation {
    let step = Step::ApplyIfNewer { version: order };
    let guard = (order % 3 == 0).then(|| Guard { aggregate: format!("order:{order}"), step });
    Operation { guard, ..award(&order.to_string(), order) }
}
