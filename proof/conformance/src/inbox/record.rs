//! Tests for the records that operators inspect: conflicts and dead letters.

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::inbox::{Failed, Processed};
use consign_core::ports::{DeadDelivery, InboxStore};

use super::InboxFixture;
use super::points::{
    Award, CONSUMER, ReceiptCall, ReceiptLog, USER, award, message, processed, with_account,
};

/// Repeating the same conflict increments a count instead of adding rows.
pub async fn a_conflict_is_recorded_once_and_counted<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    processed(&store, &award("42", 100), &Award(100)).await;

    for _ in 0..3 {
        assert_eq!(processed(&store, &award("42", 999), &Award(999)).await, Processed::Conflict);
    }

    let conflicts = fixture.conflicts().await;
    assert_eq!(conflicts.iter().map(|record| record.count).collect::<Vec<_>>(), [3]);
    assert_eq!(fixture.points(USER).await, 100);
}

pub async fn different_conflicts_are_recorded_separately<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    processed(&store, &award("42", 100), &Award(100)).await;
    processed(&store, &award("43", 100), &Award(100)).await;

    for (order, amount) in [("42", 1), ("42", 2), ("43", 1), ("42", 1)] {
        assert_eq!(processed(&store, &award(order, amount), &Award(1)).await, Processed::Conflict);
    }

    let mut counts: Vec<(String, u64)> =
        fixture.conflicts().await.into_iter().map(|record| (record.business_key, record.count)).collect();
    counts.sort();
    let of = |order: &str| format!("order:{order}:paid");
    assert_eq!(counts, [(of("42"), 1), (of("42"), 2), (of("43"), 1)]);
}

/// The dead letter is committed before the ack, because a broker's own dead-lettering can lose messages
/// (`rabbitmq/rabbitmq-server#3100`).
pub async fn a_dead_delivery_is_recorded_before_its_ack<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let receipts = ReceiptLog::default();
    let failed = Failed::refused(receipts.delivery(message("{")), "the body is not JSON");

    let receipt = failed.record_dead(&store, CONSUMER, Some("order:42:paid"), None).await;

    assert!(matches!(receipt, Ok(Ok(()))));
    assert_eq!(receipts.all(), [ReceiptCall::Acknowledged]);
    assert_eq!(fixture.dead_deliveries(CONSUMER).await, 1);
    assert_eq!(fixture.markers(CONSUMER).await, 0);
}

/// Any message can be dead-lettered, even without an id or key, or with binary content or a huge reason.
pub async fn malformed_messages_can_be_dead_lettered<F: InboxFixture>(kind: F::Kind) {
    let (fixture, store) = with_account::<F>(kind).await;
    let reason = "\u{1f6ab}".repeat(100_000);
    let odd = Message {
        id: Some("i".repeat(255)),
        message_type: Some("t".repeat(255)),
        headers: vec![("h\u{e9}ader".into(), "\u{1f600}\r\n".into())],
        body: Bytes::from_static(b"\0\xff\xfe"),
        source: "q".repeat(255),
        undecodable: Some("header 3 has an unknown type".into()),
        ..Message::default()
    };
    let long_key = "k".repeat(1_000);

    for (message, business_key) in [(&odd, Some(long_key.as_str())), (&Message::default(), None)] {
        let dead =
            DeadDelivery { consumer: CONSUMER, business_key, message, reason: &reason, aggregate: None };
        store.record_dead(&dead).await.expect("any message can be dead-lettered");
    }

    assert_eq!(fixture.dead_deliveries(CONSUMER).await, 2);
}
