//! Tests that a batch gives the same results as processing its deliveries one at a time.

use consign_core::declared::{ExpectRows, Statement};
use consign_core::inbox::{Inbox, ProcessError, Processed, Unit};
use consign_core::operation::Operation;
use consign_core::ports::{EachError, InboxStore, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;

use super::InboxFixture;
use super::points::{
    Award, CONSUMER, ReceiptCall, ReceiptLog, USER, award, message, processed, with_account,
};

const MANY: i64 = 300;

fn many() -> Vec<Operation> {
    (0..MANY).map(|number| award(&number.to_string(), number)).collect()
}

/// Markers are returned in the order of the request, with `None` for missing keys, for a list of any length.
pub async fn many_markers_are_read_in_order_at_once<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let operations = many();
    let (marked, unmarked): (Vec<_>, Vec<_>) =
        operations.iter().partition(|operation| operation.key.len() % 2 == 0);
    let mut tx = store.begin().await.expect("a transaction begins");
    assert_eq!(tx.mark_all(&marked).await, Ok(Mark::Inserted));
    tx.commit().await.expect("the transaction commits");

    let wanted: Vec<&Operation> = operations.iter().rev().collect();
    let markers = store.markers(&wanted).await.expect("the markers can be read");

    assert_eq!(fixture.markers(CONSUMER).await, marked.len() as u64);
    assert!(!marked.is_empty() && !unmarked.is_empty());
    for (operation, marker) in wanted.iter().zip(markers) {
        let expected = marked.contains(operation);
        assert_eq!(marker.is_some(), expected, "{}", operation.key);
        assert!(marker.is_none_or(|marker| operation.same_as(&marker) == Ok(true)), "{}", operation.key);
    }
    assert_eq!(store.markers(&[]).await, Ok(Vec::new()));
}

/// If one key of a batch already exists, no markers of that batch are stored.
pub async fn one_existing_key_fails_the_whole_marker_insert<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    processed(&store, &award("250", 250), &Award(1)).await;
    let operations = many();

    let mut tx = store.begin().await.expect("a transaction begins");
    let mark = tx.mark_all(&operations.iter().collect::<Vec<_>>()).await;

    assert_eq!(mark, Ok(Mark::Taken));
    tx.rollback().await.expect("the transaction rolls back");
    assert_eq!(fixture.markers(CONSUMER).await, 1);
}

/// The batch mixes duplicates, conflicts, repeated keys and a failing delivery.
pub async fn a_batch_gives_the_same_results_as_single_deliveries<F: InboxFixture>(kind: F::Kind) {
    for look_first in [false, true] {
        let (fixture, store) = with_account::<F>(kind).await;
        processed(&store, &award("old", 100), &Award(100)).await;
        let long = Operation { key: "k".repeat(F::KEY_CHARS_MAX + 1), ..award("long", 1) };
        let operations = [
            award("new", 1),
            award("old", 100),
            award("twice", 20),
            long,
            award("old", 999),
            award("twice", 20),
            award("twice", 21),
            award("last", 300),
        ];
        let receipts = ReceiptLog::default();
        let points = [1, 100, 20, 4000, 999, 20, 21, 300];
        let units = operations.iter().zip(points).map(|(operation, points)| Unit {
            delivery: receipts.delivery(message(r#"{"orderId":42}"#)),
            operation: operation.clone(),
            handler: Award(points),
        });

        let concluded = Inbox::new(store.clone()).process_all(units.collect(), look_first).await;

        let mut results = Vec::new();
        for concluded in concluded {
            results.push(match concluded.result {
                Ok(committed) => Some(committed.ack().await.expect("the receipt is valid")),
                Err(failed) => {
                    assert!(matches!(failed.error, ProcessError::Handler(_)), "{:?}", failed.error);
                    None
                }
            });
        }
        let applied = Some(Processed::Applied);
        let duplicate = Some(Processed::Duplicate);
        let conflict = Some(Processed::Conflict);
        assert_eq!(results, [applied, duplicate, applied, None, conflict, duplicate, conflict, applied]);
        assert_eq!(receipts.all(), [ReceiptCall::Acknowledged; 7]);
        assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100 + 1 + 20 + 300, 4));
        assert_eq!(fixture.conflicts().await.len(), 2);
    }
}

const ACCOUNTS: i64 = 40;

fn add_points() -> Statement {
    let sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id";
    Statement::parse(sql, ["amount", "user_id"], ExpectRows::default()).expect("a statement")
}

fn values(amount: i64, user_id: i64) -> [Value; 2] {
    [Value::Integer(amount.into()), Value::Integer(user_id.into())]
}

async fn with_accounts<F: InboxFixture>(kind: F::Kind) -> F {
    let fixture = F::fresh(kind).await;
    for user_id in 0..ACCOUNTS {
        fixture.open_account(user_id).await;
    }
    fixture
}

/// Accounts are updated once, many times or by zero. The totals must equal those of sequential statements.
pub async fn a_batched_statement_matches_sequential_execution<F: InboxFixture>(kind: F::Kind) {
    let fixture = with_accounts::<F>(kind).await;
    let bound: Vec<[Value; 2]> =
        (0..MANY).map(|number| values((number % 7) * 1_000_003 - 9, number * number % ACCOUNTS)).collect();
    let each: Vec<&[Value]> = bound.iter().map(<[Value; 2]>::as_slice).collect();

    let mut tx = fixture.store().begin().await.expect("a transaction begins");
    let rows = tx.execute_each(&add_points(), &each).await;
    tx.commit().await.expect("the transaction commits");

    assert_eq!(rows, Ok(vec![1; each.len()]));
    for user_id in 0..ACCOUNTS {
        let mine = (0..MANY).filter(|number| number * number % ACCOUNTS == user_id);
        let expected: i64 = mine.map(|number| (number % 7) * 1_000_003 - 9).sum();
        assert_eq!(fixture.points(user_id).await, expected, "account {user_id}");
    }
}

/// A missing account must be reported, even if the store cannot identify the operation that caused it.
pub async fn a_batched_statement_never_hides_a_wrong_row_count<F: InboxFixture>(kind: F::Kind) {
    let fixture = with_accounts::<F>(kind).await;
    let bound: Vec<[Value; 2]> =
        (0..ACCOUNTS).map(|number| values(1, if number == 17 { 404 } else { number })).collect();
    let each: Vec<&[Value]> = bound.iter().map(<[Value; 2]>::as_slice).collect();

    let mut tx = fixture.store().begin().await.expect("a transaction begins");
    let rows = tx.execute_each(&add_points(), &each).await;

    match rows {
        Ok(rows) => {
            let expected: Vec<u64> = (0..ACCOUNTS).map(|number| u64::from(number != 17)).collect();
            assert_eq!(rows, expected);
        }
        Err(EachError { at, error }) => {
            assert!(matches!(error, StoreError::Mismatch(_)), "{error}");
            assert!(at.is_none_or(|at| at == 17), "{at:?}");
        }
    }
    tx.rollback().await.expect("the transaction rolls back");
    assert_eq!(fixture.points(3).await, 0);
}
