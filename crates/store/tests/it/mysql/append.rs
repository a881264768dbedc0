//! Appending events inside the caller's transaction.

use consign_core::event::{EventId, NewEvent};
use consign_core::ports::{InboxStore, InboxTransaction, StoreError};
use consign_store::append::AppendError;
use consign_store::mysql::PayloadColumn;

use crate::mysql::server::{Bench, Server, claim};

on_both_servers!(
    values_that_do_not_fit_are_rejected_not_truncated,
    large_integers_are_stored_exactly_in_a_numeric_aggregate_id,
    events_larger_than_the_packet_limit_are_split_or_rejected,
    an_event_can_be_appended_inside_an_inbox_transaction,
);

fn paid() -> NewEvent {
    NewEvent::new("OrderPaid", 42, r#"{"orderId":42}"#)
}

/// `transact-rs/sqlx#1553`: without strict mode the server truncates with only a warning, so two keys with
/// the same prefix become equal.
async fn values_that_do_not_fit_are_rejected_not_truncated(server: Server) {
    let bench = Bench::contract(server).await;
    let outbox = bench.outbox();
    let with_id = |id: String| paid().with_id(EventId::new(id).expect("a valid id"));
    for (event, field) in [
        (with_id("x".repeat(65)), "event_id"),
        (NewEvent { event_type: "t".repeat(65), ..paid() }, "event_type"),
        (NewEvent { event_type: "t".repeat(256), ..paid() }, "event_type"),
        (NewEvent::new("T", "order-1", "{}"), "aggregate_id"),
        (NewEvent::new("T", 1, "{"), "payload"),
        (NewEvent::new("T", 1, vec![0xff]), "payload"),
    ] {
        let mut tx = bench.begin().await;
        sqlx::raw_sql("SET SESSION sql_mode = ''").execute(&mut *tx).await.expect("a lenient session");

        let refused = outbox.append(&mut tx, event).await.expect_err("the value does not fit");

        // MariaDB stores JSON as text with a constraint, so there the server rejects invalid JSON.
        let by_server = matches!(refused, AppendError::Store(StoreError::Data(_)));
        let by_constraint = server == Server::MariaDb && field == "payload";
        assert!(!matches!(refused, AppendError::Store(_)) || (by_server && by_constraint), "{refused}");
        assert!(refused.to_string().contains(field), "{refused}");
        outbox.append(&mut tx, paid()).await.expect("the transaction is still usable");
    }
}

async fn large_integers_are_stored_exactly_in_a_numeric_aggregate_id(server: Server) {
    let bench = Bench::contract(server).await;
    let outbox = bench.outbox();
    let event = NewEvent::new("T", 9_007_199_254_740_993_i64, "{}");

    bench.append(&outbox, event).await;

    let claimed = claim(&outbox, 1).await;
    assert_eq!(claimed.claims[0].event().aggregate.id.as_deref(), Some("9007199254740993"));
}

/// `matomo-org/matomo#1781`: the server closes the connection on an oversized statement.
async fn events_larger_than_the_packet_limit_are_split_or_rejected(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    let outbox = bench.outbox();
    let _lock = bench.packet_limit_lock().await;
    let limit = usize::try_from(bench.number("SELECT @@GLOBAL.max_allowed_packet").await).expect("a size");
    let third = NewEvent::new("T", 1, vec![b'x'; limit / 3]);
    let mut tx = bench.begin().await;
    outbox.append_all(&mut tx, vec![third; 4]).await.expect("the events fit when split");

    let refused = outbox.append(&mut tx, NewEvent::new("T", 1, vec![b'x'; limit + 1])).await;

    let refused = refused.expect_err("the event exceeds the packet limit");
    assert!(matches!(refused, AppendError::TooLong { field: "payload", .. }), "{refused:?}");
    outbox.append(&mut tx, paid()).await.expect("the transaction is still usable");
}

async fn an_event_can_be_appended_inside_an_inbox_transaction(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let outbox = bench.outbox();
    let inbox = bench.inbox();
    for commits in [false, true] {
        let mut tx = inbox.begin().await.unwrap();
        outbox.append(tx.inner().await.unwrap(), paid()).await.expect("the event fits");
        assert_eq!(tx.execute("UPDATE outbox_event SET attempts = 0", &[]).await, Ok(1));
        if commits {
            tx.commit().await.unwrap();
        } else {
            tx.rollback().await.unwrap();
        }
        assert_eq!(bench.number("SELECT COUNT(*) FROM outbox_event").await, i64::from(commits));
    }

    assert_eq!(claim(&outbox, 1).await.claims.len(), 1);
}
