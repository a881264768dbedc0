//! Marker, conflict and dead-letter behaviour that the conformance suites do not cover.

use std::time::Duration;

use bytes::Bytes;
use consign_core::delivery::Message;
use consign_core::operation::{Comparison, Operation, StoredMarker};
use consign_core::ports::{
    CommitError, DeadDelivery, InboxStore, InboxTransaction, Mark, ParkDelivery, ParkReason, Parking,
    StoreError,
};
use consign_core::value::Value;
use consign_testkit::sql::Sql;

use crate::deliveries::mark;
use crate::operation::{compared_by, of_event};
use crate::operators::parked::{self, advance, parked};
use crate::site::{Place, Site};

on_every_server!(
    values_a_column_would_change_are_rejected,
    the_marker_keeps_event_version_and_date,
    payloads_of_conflicts_are_bounded_and_their_length_is_kept,
    missing_columns_and_tables_name_the_fix,
    a_recurring_conflict_is_counted_and_reopened,
    long_and_unusual_texts_are_recorded,
    locked_rows_are_skipped,
);
on_every_database!(a_duplicate_marker_cannot_be_committed);
on!(mysql, mariadb: values_are_bound_exactly, a_rejected_value_leaves_the_transaction_usable);

fn operation(key: &str, columns: &[(&str, Value)]) -> Operation {
    Operation { aggregate_version: Some(3), ..of_event("event-1", compared_by(key, columns)) }
}

fn award(key: &str) -> Operation {
    operation(key, &[("user_id", Value::Integer(7)), ("amount", Value::Integer(100))])
}

async fn a_duplicate_marker_cannot_be_committed(place: Place) {
    let site = Site::contract(place).await;
    assert_eq!(mark(&site.inbox().await, &award("k")).await, Ok(Mark::Inserted));
    let mut tx = site.inbox().await.begin().await.expect("a transaction");
    assert_eq!(tx.mark(&award("k")).await, Ok(Mark::Taken));

    assert!(tx.execute("DELETE FROM consumed_operation", &[]).await.is_err());
    let committed = tx.commit().await;

    assert!(matches!(committed, Err(CommitError::RolledBack(_))), "{committed:?}");
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
}

/// `serde-rs/json#1170`: numbers must not pass through a float, in comparisons and in arithmetic.
async fn values_are_bound_exactly(place: Place) {
    let site = Site::contract(place).await;
    site
        .run("ALTER TABLE consumed_operation ADD huge DECIMAL(40, 0), ADD price DECIMAL(20, 4), ADD note VARCHAR(100), ADD flag TINYINT, ADD rest JSON")
        .await;
    site.run("CREATE TABLE sums (id INT PRIMARY KEY, whole BIGINT, exact DECIMAL(40, 4))").await;
    site.run("INSERT INTO sums VALUES (1, 9007199254740992, 0)").await;
    let huge = 170_141_183_460_469_231_731_687_303_715_884_105_727_i128;
    let columns = [
        ("user_id", Value::Integer(9_007_199_254_740_993)),
        ("huge", Value::Integer(huge)),
        ("price", Value::Decimal("1234567890123456.7891".into())),
        ("note", Value::Text("Zo\u{eb} \u{1f600}\0'\"\\".into())),
        ("flag", Value::Boolean(true)),
        ("rest", Value::Json(r#"{"a":1}"#.into())),
        ("amount", Value::Null),
    ];
    let operation = operation("k", &columns);
    let mut tx = site.inbox().await.begin().await.expect("a transaction");
    assert_eq!(tx.mark(&operation).await, Ok(Mark::Inserted));
    let add = "UPDATE sums SET whole = whole + ?, exact = exact + ? + ? WHERE id = ?";
    let values = [
        Value::Integer(1),
        Value::Decimal("9007199254740993.0001".into()),
        Value::Integer(huge / 1_000_000),
        Value::Integer(1),
    ];
    assert_eq!(tx.execute(add, &values).await, Ok(1));
    tx.commit().await.expect("the commit succeeds");

    let stored = site.inbox().await.marker(&operation).await.expect("the row can be read").expect("a marker");

    assert!(operation.comparison.matches(&stored), "{stored:?}");
    let column = |name: &str| stored.columns[name].as_deref();
    assert_eq!(column("user_id"), Some("9007199254740993"));
    assert_eq!(column("huge"), Some(huge.to_string().as_str()));
    assert_eq!(column("price"), Some("1234567890123456.7891"));
    assert_eq!(Sql::text(&site, "SELECT whole FROM sums").await.as_deref(), Some("9007199254740993"));
    let sum = format!("{}.0001", 9_007_199_254_740_993 + huge / 1_000_000);
    assert_eq!(Sql::text(&site, "SELECT exact FROM sums").await.as_deref(), Some(sum.as_str()));
}

async fn values_a_column_would_change_are_rejected(place: Place) {
    let site = Site::contract(place).await;
    site.run("ALTER TABLE consumed_operation ADD note VARCHAR(3)").await;
    for (column, value) in [
        ("amount", Value::Decimal("10.5".into())),
        ("amount", Value::Integer(1 << 70)),
        ("note", Value::Text("four".into())),
        ("note", Value::Text("one ".into())),
        ("amount", Value::Text("12 pieces".into())),
    ] {
        let refused = mark(&site.inbox().await, &operation("k", &[(column, value.clone())])).await;

        assert!(matches!(refused, Err(StoreError::Data(_))), "{value:?}: {refused:?}");
    }
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
}

async fn the_marker_keeps_event_version_and_date(place: Place) {
    let site = Site::migrated(place).await;
    let fingerprint = Operation { comparison: Comparison::Fingerprint("f".repeat(64)), ..award("k") };
    assert_eq!(mark(&site.inbox().await, &fingerprint).await, Ok(Mark::Inserted));

    let age = site.millis_until("applied_at");
    let row = format!(
        "SELECT CONCAT_WS('|', event_id, aggregate_version, fingerprint) FROM consumed_operation WHERE ABS({age}) < 60000"
    );

    assert_eq!(Sql::text(&site, &row).await, Some(format!("event-1|3|{}", "f".repeat(64))));
}

fn message(body: Vec<u8>) -> Message {
    Message {
        id: Some("message-1".into()),
        body: Bytes::from(body),
        source: "queue".into(),
        ..Message::default()
    }
}

async fn payloads_of_conflicts_are_bounded_and_their_length_is_kept(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let message = message(vec![0xff; 300_000]);
    let dead = DeadDelivery {
        consumer: "c",
        business_key: None,
        message: &message,
        reason: "too large",
        aggregate: None,
    };

    inbox.record_dead(&dead).await.unwrap();
    inbox.record_conflict(&award("k"), &message, &StoredMarker::default()).await.unwrap();

    for (table, wanted) in [("consign_dead_delivery", "300000|300000"), ("consign_conflict", "65536|300000")]
    {
        let kept = format!("SELECT CONCAT_WS('|', OCTET_LENGTH(payload), payload_bytes) FROM {table}");
        assert_eq!(Sql::text(&site, &kept).await.as_deref(), Some(wanted));
    }
}

async fn missing_columns_and_tables_name_the_fix(place: Place) {
    let site = Site::contract(place).await;
    let inbox = site.inbox().await;
    let message = message(Vec::new());
    let dead =
        DeadDelivery { consumer: "c", business_key: None, message: &message, reason: "r", aggregate: None };
    let fingerprint = Operation { comparison: Comparison::Fingerprint("f".repeat(64)), ..award("k") };

    for (case, refused) in [
        ("fingerprint", mark(&inbox, &fingerprint).await.map(drop)),
        ("dead letter", inbox.record_dead(&dead).await),
        ("conflict", inbox.record_conflict(&award("k"), &message, &StoredMarker::default()).await),
    ] {
        let Err(StoreError::Schema(text)) = refused else { panic!("{case}: {refused:?}") };
        assert!(text.contains("consign migrate"), "{case}: {text}");
    }
    assert_eq!(inbox.status().await.expect("a status").conflicts, None);
}

async fn a_recurring_conflict_is_counted_and_reopened(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let columns = [("user_id", "7"), ("amount", "50")];
    let columns = columns.map(|(column, text)| (column.to_owned(), Some(text.to_owned())));
    let existing = StoredMarker { columns: columns.into(), ..StoredMarker::default() };
    let operation = award("k");
    let message = message(Vec::new());
    let record = || inbox.record_conflict(&operation, &message, &existing);
    record().await.unwrap();
    site.run("UPDATE consign_conflict SET resolved_at = NOW(), resolution = 'mine'").await;
    assert_eq!(inbox.status().await.expect("a status").conflicts, Some(0));

    record().await.unwrap();

    assert_eq!(inbox.status().await.expect("a status").conflicts, Some(1));
    let row = "SELECT CONCAT_WS('|', count, comparison, existing, event_id) FROM consign_conflict";
    let wanted = "2|user_id=7, amount=100|user_id=7, amount=50|event-1";
    assert_eq!(Sql::text(&site, row).await.as_deref(), Some(wanted));
}

/// `xibosignage/xibo#2702`: the content of a record must not prevent storing it.
async fn long_and_unusual_texts_are_recorded(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    let long = "\u{1f600}".repeat(100_000);
    let message = Message {
        id: Some(long.clone()),
        message_type: Some(long.clone()),
        headers: vec![("a".into(), long.clone()), ("a".into(), "\0".into())],
        source: long.clone(),
        ..message(Vec::new())
    };
    let dead = DeadDelivery {
        consumer: "c",
        business_key: Some(&long),
        message: &message,
        reason: &long,
        aggregate: None,
    };

    inbox.record_dead(&dead).await.unwrap();
    inbox.record_conflict(&award("k"), &message, &StoredMarker::default()).await.unwrap();
    let endless = DeadDelivery { consumer: &long, ..dead };
    let refused = inbox.record_dead(&endless).await;

    assert!(
        matches!(refused, Err(StoreError::Data(_))),
        "a consumer name must not be truncated: {refused:?}"
    );
}

async fn a_rejected_value_leaves_the_transaction_usable(place: Place) {
    let site = Site::contract(place).await;
    let mut tx = site.inbox().await.begin().await.expect("a transaction");
    assert_eq!(tx.mark(&award("k")).await, Ok(Mark::Inserted));

    let refused = tx.execute("UPDATE consumed_operation SET amount = ?", &[Value::Integer(1 << 40)]).await;

    assert!(matches!(refused, Err(StoreError::Data(_))), "{refused:?}");
    assert_eq!(tx.execute("UPDATE consumed_operation SET amount = ?", &[Value::Integer(5)]).await, Ok(1));
    tx.commit().await.expect("the commit succeeds");
}

/// A consumer never waits for rows that another consumer is claiming, whether they are due by time or by
/// version.
async fn locked_rows_are_skipped(place: Place) {
    let site = Site::migrated(place).await;
    let inbox = site.inbox().await;
    advance(&inbox, 2, true).await;
    for id in ["held", "free"] {
        let due = parked::message(&format!("{id}-due"));
        let next = parked::message(&format!("{id}-next"));
        inbox.park(&parked(&due)).await.unwrap();
        let step = Some(("order:1", 3));
        let gap =
            ParkDelivery { reason: ParkReason::Gap, step, delay: Duration::from_mins(1), ..parked(&next) };
        inbox.park(&gap).await.unwrap();
    }
    // This isolation level releases the locks on rows that do not match.
    let mut holder = site.begin_at("READ COMMITTED").await;
    holder.run("SELECT id FROM consign_parked_delivery WHERE message_id LIKE 'held%' FOR UPDATE").await;

    let due = inbox.due("points-award", 10, Duration::from_mins(1)).await.unwrap();

    let ids = due.iter().map(|due| due.message.id.as_deref().unwrap()).collect::<Vec<_>>();
    assert_eq!(ids, ["free-due", "free-next"]);
    holder.release().await;
    assert_eq!(inbox.due("points-award", 10, Duration::from_mins(1)).await.unwrap().len(), 2);
}
