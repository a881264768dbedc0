//! Tests for the results of processing one delivery: applied, duplicate or conflict.

use std::collections::BTreeMap;

use consign_core::event::EventId;
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::{Compared, Comparison, EarlierComparison, Operation};
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};
use consign_core::value::Value;

use super::InboxFixture;
use super::points::{AWARD, Award, CONSUMER, ReceiptLog, USER, award, process, processed, with_account};

pub async fn a_first_delivery_is_applied_and_later_ones_are_duplicates<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;

    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Duplicate);
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Duplicate);

    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100, 1));
    assert!(fixture.conflicts().await.is_empty());
}

pub async fn the_same_fact_under_another_event_id_is_a_duplicate<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let rewrapped = Operation { event_id: Some(EventId::stored("another-event")), ..award("42", 100) };

    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
    assert_eq!(processed(&store, &rewrapped, &Award(100)).await, Processed::Duplicate);

    assert_eq!(fixture.points(USER).await, 100);
}

/// A known key with another amount changes nothing and is recorded as a conflict.
pub async fn another_comparison_under_the_same_key_is_a_conflict<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;

    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
    assert_eq!(processed(&store, &award("42", 999), &Award(999)).await, Processed::Conflict);

    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (100, 1));
    let conflicts = fixture.conflicts().await;
    assert_eq!(conflicts.len(), 1);
    assert_eq!((conflicts[0].consumer.as_str(), conflicts[0].count), (CONSUMER, 1));
    assert_eq!(conflicts[0].business_key, "order:42:paid");
    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Duplicate);
}

pub async fn two_consumers_apply_the_same_event_each_on_its_own<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let sms = Operation { consumer: "sms".into(), ..award("42", 100) };

    assert_eq!(processed(&store, &award("42", 100), &Award(100)).await, Processed::Applied);
    assert_eq!(processed(&store, &sms, &Award(1)).await, Processed::Applied);

    assert_eq!((fixture.markers(CONSUMER).await, fixture.markers("sms").await), (1, 1));
    assert_eq!(fixture.points(USER).await, 101);
}

pub async fn the_marker_holds_the_event_and_the_comparison<F: InboxFixture>(kind: F::Kind) {
    let (_fixture, store) = with_account::<F>(kind).await;
    let operation = award("42", 100);
    assert_eq!(store.marker(&operation).await, Ok(None));

    processed(&store, &operation, &Award(100)).await;

    let stored =
        store.marker(&operation).await.expect("the marker can be read").expect("the marker is there");
    assert_eq!(stored.event_id.as_deref(), Some("event-of-42"));
    let columns = [("amount", "100"), ("user_id", "7")];
    let columns = columns.map(|(column, text)| (column.to_owned(), Some(text.to_owned())));
    assert_eq!(stored.columns, BTreeMap::from(columns));
}

/// Adding a compared field must not turn old markers into conflicts, so each marker is compared by the
/// version that wrote it. A table without the version column supports only version 1.
pub async fn markers_are_compared_by_the_version_that_wrote_them<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let user = |user: i128| {
        Comparison::Columns(vec![Compared { column: "user_id".into(), value: Value::Integer(user) }])
    };
    let first = Operation { comparison: user(7), ..award("42", 100) };
    let second = |user_id| Operation {
        comparison_version: 2,
        earlier: vec![EarlierComparison { version: 1, comparison: user(user_id) }],
        ..award("42", 100)
    };
    let other = Operation { key: "order:43:paid".into(), ..second(7) };

    assert_eq!(processed(&store, &first, &Award(100)).await, Processed::Applied);

    if fixture.capabilities().fingerprint {
        assert_eq!(processed(&store, &second(7), &Award(100)).await, Processed::Duplicate);
        assert_eq!(processed(&store, &second(8), &Award(100)).await, Processed::Conflict);
        assert_eq!(processed(&store, &other, &Award(100)).await, Processed::Applied);
        let stored = store.marker(&other).await.expect("the marker can be read");
        assert_eq!(stored.and_then(|marker| marker.comparison_version), Some(2));
        assert_eq!(processed(&store, &other, &Award(100)).await, Processed::Duplicate);
        let third = Operation { comparison_version: 3, earlier: Vec::new(), ..other };
        let refused = process(&store, &ReceiptLog::default(), &third, &Award(1)).await.expect_err("unknown");
        assert!(matches!(refused.error, ProcessError::Store(StoreError::Schema(_))), "{:?}", refused.error);
    } else {
        let refused =
            process(&store, &ReceiptLog::default(), &other, &Award(1)).await.expect_err("no column");
        assert!(matches!(refused.error, ProcessError::Store(StoreError::Schema(_))), "{:?}", refused.error);
        assert_eq!(fixture.markers(CONSUMER).await, 1);
    }
}

pub async fn fingerprints_distinguish_duplicates_from_conflicts<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let with_digest =
        |digit: &str| Operation { comparison: Comparison::Fingerprint(digit.repeat(64)), ..award("42", 100) };

    if fixture.capabilities().fingerprint {
        assert_eq!(processed(&store, &with_digest("a"), &Award(100)).await, Processed::Applied);
        assert_eq!(processed(&store, &with_digest("a"), &Award(100)).await, Processed::Duplicate);
        assert_eq!(processed(&store, &with_digest("b"), &Award(100)).await, Processed::Conflict);
        assert_eq!(fixture.points(USER).await, 100);
    } else {
        let mut tx = store.begin().await.expect("a transaction begins");
        let refused = tx.mark(&with_digest("a")).await;

        assert!(refused.is_err(), "a table without the column must reject a fingerprint: {refused:?}");
        tx.rollback().await.expect("the transaction rolls back");
        assert_eq!(fixture.markers(CONSUMER).await, 0);
    }
}

/// Integers that round to the same `f64` must still compare as different (`serde-rs/json#1336`).
pub async fn integers_beyond_float_precision_stay_distinct<F: InboxFixture>(kind: F::Kind) {
    let (_fixture, store) = with_account::<F>(kind).await;

    let big = 9_007_199_254_740_993;
    assert_eq!(processed(&store, &award("42", big), &Award(1)).await, Processed::Applied);
    assert_eq!(processed(&store, &award("42", big - 1), &Award(1)).await, Processed::Conflict);
    assert_eq!(processed(&store, &award("42", big), &Award(1)).await, Processed::Duplicate);
}

/// The count includes unchanged rows, so that an expected row count does not depend on the row's old values.
pub async fn a_statement_counts_the_rows_it_matched<F: InboxFixture>(kind: F::Kind) {
    let (_fixture, store) = with_account::<F>(kind).await;
    let mut tx = store.begin().await.expect("a transaction begins");
    assert_eq!(tx.mark(&award("42", 100)).await, Ok(Mark::Inserted));

    let nothing_changes = [Value::Integer(0), Value::Integer(USER.into())];
    assert_eq!(tx.execute(AWARD, &nothing_changes).await, Ok(1));
    let missing_user = [Value::Integer(1), Value::Integer(404)];
    assert_eq!(tx.execute(AWARD, &missing_user).await, Ok(0));

    tx.rollback().await.expect("the transaction rolls back");
}

/// Values are bound as parameters, so quotes, question marks and large numbers arrive unchanged.
pub async fn bound_values_arrive_as_they_are<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let mut tx = store.begin().await.expect("a transaction begins");
    let text = "it's \"42\"? \\ \u{1f600}";

    let sql = "UPDATE points_account SET points = points + ? WHERE user_id = ? AND ? = ? AND COALESCE(?, 'none') = 'none'";
    let same = [
        Value::Decimal("1".into()),
        Value::Integer(USER.into()),
        Value::Text(text.into()),
        Value::Text(text.into()),
        Value::Null,
    ];
    assert_eq!(tx.execute(sql, &same).await, Ok(1));
    let big = [Value::Integer(9_007_199_254_740_993), Value::Integer(USER.into())];
    assert_eq!(tx.execute(AWARD, &big).await, Ok(1));

    tx.commit().await.expect("the transaction commits");
    assert_eq!(fixture.points(USER).await, 9_007_199_254_740_994);
}
