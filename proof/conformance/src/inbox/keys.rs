//! Tests that business keys are stored and compared exactly.

use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;

use super::InboxFixture;
use super::points::{Award, CONSUMER, ReceiptLog, USER, award, process, processed, with_account};

fn under(key: impl Into<String>) -> Operation {
    Operation { key: key.into(), ..award("42", 100) }
}

/// A loose collation would silently drop events as duplicates (`unkeyed/unkey#4091`, `indigo-iam/iam#1136`).
pub async fn keys_that_differ_by_case_or_trailing_space_are_different_operations<F: InboxFixture>(
    kind: F::Kind,
) {
    let (fixture, store) = with_account::<F>(kind).await;
    let keys = ["order:42", "Order:42", "\u{d6}rder:42", "o\u{308}rder:42", "order:42 ", " order:42"];

    for key in keys {
        assert_eq!(processed(&store, &under(key), &Award(1)).await, Processed::Applied, "{key:?}");
    }
    for key in keys {
        assert_eq!(processed(&store, &under(key), &Award(1)).await, Processed::Duplicate, "{key:?}");
    }

    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (6, 6));
}

/// A truncated key could collide with others, and the server may only warn (`transact-rs/sqlx#1553`).
pub async fn a_key_longer_than_its_column_is_an_error_and_never_cut<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let long = "k".repeat(F::KEY_CHARS_MAX);

    for last in ["1", "2"] {
        let receipts = ReceiptLog::default();
        let key = format!("{long}{last}");
        let failed =
            process(&store, &receipts, &under(key), &Award(1)).await.expect_err("the key is too long");

        assert!(matches!(failed.error, ProcessError::Handler(_)), "{:?}", failed.error);
        assert!(receipts.all().is_empty());
    }
    assert_eq!((fixture.points(USER).await, fixture.markers(CONSUMER).await), (0, 0));
}

/// The length limit counts characters, not bytes.
pub async fn a_key_of_the_maximum_length_is_accepted<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let longest = "\u{4e2d}".repeat(F::KEY_CHARS_MAX);

    assert_eq!(processed(&store, &under(&longest), &Award(1)).await, Processed::Applied);
    assert_eq!(processed(&store, &under(&longest), &Award(1)).await, Processed::Duplicate);

    assert_eq!(fixture.markers(CONSUMER).await, 1);
}
