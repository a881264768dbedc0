//! Producers: an event is in the outbox if and only if the producer's transaction commits.

use consign_conformance::store::request::claim;
use consign_core::event::{EventId, NewEvent};
use consign_store::append::AppendError;

use crate::sqlite::file::File;

fn paid(id: &str) -> NewEvent {
    NewEvent::new("OrderPaid", 42, r#"{"orderId": 42, "amount": 1.10}"#).with_id(EventId::stored(id))
}

#[tokio::test]
async fn values_that_do_not_fit_are_rejected_not_truncated() {
    let file = File::contract().await;
    let outbox = file.outbox().await;
    let mut tx = outbox.database().begin().await.unwrap();

    let long = outbox.append(&mut tx, paid(&"i".repeat(65))).await;
    let keyed = outbox.append(&mut tx, NewEvent { business_key: Some("k".into()), ..paid("keyed") }).await;
    let broken = outbox.append(&mut tx, NewEvent { payload: Some("{".into()), ..paid("broken") }).await;

    assert_eq!(long, Err(AppendError::TooLong { field: "event_id", length: 65, limit: 64 }));
    assert_eq!(keyed, Err(AppendError::NoColumn { field: "business_key" }));
    assert!(matches!(broken, Err(AppendError::Unfit { field: "payload", .. })), "{broken:?}");
    tx.commit().await.unwrap();
    assert_eq!(file.number("SELECT COUNT(*) FROM outbox_event").await, 0);
}

/// The contract's JSON column has numeric affinity in SQLite: `1.10` written as text would come back as `1.1`.
/// `serde-rs/json#1170`.
#[tokio::test]
async fn bare_numbers_pass_unchanged_through_a_column_declared_json() {
    let file = File::contract().await;
    let outbox = file.outbox().await;
    let payloads = ["1.10", "18446744073709551617", "1e400", "-0", "{\"a\":1.10}", "\"1.10\"", " 7 "];
    for (number, payload) in payloads.into_iter().enumerate() {
        let mut tx = outbox.database().begin().await.unwrap();
        let event = NewEvent { payload: Some(payload.into()), ..paid(&number.to_string()) };
        outbox.append(&mut tx, event).await.unwrap();
        tx.commit().await.unwrap();

        let claimed = claim(&outbox, 1).await;

        assert_eq!(claimed.claims[0].event().payload.as_deref(), Some(payload.as_bytes()));
    }
}

#[tokio::test]
async fn an_inbox_handler_can_append_in_its_own_transaction() {
    use consign_core::ports::{InboxStore, InboxTransaction};
    let file = File::migrated().await;
    let outbox = file.outbox().await;
    let inbox = file.inbox().await;

    for commits in [false, true] {
        let mut tx = inbox.begin().await.unwrap();
        outbox.append(tx.inner().await.unwrap(), paid("follow-up")).await.unwrap();
        if commits {
            tx.commit().await.unwrap();
        } else {
            tx.rollback().await.unwrap();
        }
        assert_eq!(file.number("SELECT COUNT(*) FROM outbox_event").await, i64::from(commits));
    }
}
