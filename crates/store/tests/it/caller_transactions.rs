//! Transactions that the application owns: an event or marker is stored if and only if the transaction
//! commits.

use std::time::Duration;

use consign_conformance::store::request::claim;
use consign_core::event::{EventId, NewEvent};
use consign_core::inbox::{ProcessError, Processed};
use consign_core::operation::Operation;
use consign_store::append::AppendError;
use consign_store::record::ConflictFilter;

use crate::mysql::server::ids;
use crate::operation::{paid as award, step};
use crate::site::{Held, Place, Site};

on_every_database!(
    an_event_exists_if_and_only_if_its_transaction_commits,
    every_field_arrives,
    fields_without_a_column_are_rejected_by_name,
    a_duplicate_id_is_rejected_by_name,
    a_thousand_events_are_appended_in_order,
    a_delayed_event_waits,
    a_callers_own_transaction_applies_once,
    an_operation_that_the_caller_rolls_back_is_not_applied,
    a_rejected_operation_leaves_the_callers_transaction_unchanged,
);

/// Isolation levels of the caller's transaction. They make no difference on SQLite.
pub const LEVELS: [&str; 2] = ["READ COMMITTED", "REPEATABLE READ"];

fn paid() -> NewEvent {
    NewEvent::new("OrderPaid", 42, r#"{"orderId":42}"#)
}

async fn append(site: &Site, event: NewEvent) -> Result<EventId, AppendError> {
    let mut tx = site.begin().await;
    let ids = tx.append(site, vec![event]).await?;
    tx.commit().await;
    Ok(ids.into_iter().next().expect("one event gives one id"))
}

async fn an_event_exists_if_and_only_if_its_transaction_commits(place: Place) {
    let site = Site::migrated(place).await;
    site.run("CREATE TABLE purchase_order (id BIGINT PRIMARY KEY)").await;
    for (id, order, commits) in [("rolled-back", 1, false), ("committed", 2, true)] {
        let mut tx = site.begin().await;
        tx.run(&format!("INSERT INTO purchase_order VALUES ({order})")).await;
        tx.append(&site, vec![paid().with_id(EventId::stored(id))]).await.expect("the event fits");
        if commits { tx.commit().await } else { tx.release().await }
    }

    assert_eq!(ids(&claim(&site.outbox().await, 10).await), ["committed"]);
    assert_eq!(site.number("SELECT SUM(id) FROM purchase_order").await, 2);
}

async fn every_field_arrives(place: Place) {
    let site = Site::migrated(place).await;
    let mut event = paid();
    event.aggregate.kind = Some("order".into());
    event.aggregate.version = Some(3);
    event.business_key = Some("order:42:paid".into());
    event.headers = vec![("traceparent".into(), "00-ab\u{1f600}\"".into())];
    event.destination = Some("main".into());
    event.route_key = Some("orders.paid".into());
    append(&site, event.clone()).await.expect("the event fits");

    let claimed = claim(&site.outbox().await, 1).await;

    let found = claimed.claims[0].event();
    assert_eq!((&found.aggregate, &found.headers), (&event.aggregate, &event.headers));
    assert_eq!((&found.business_key, &found.destination), (&event.business_key, &event.destination));
    assert_eq!((&found.route_key, &found.event_type), (&event.route_key, &event.event_type));
    let created = site.millis_until("created_at");
    assert!(site.number(&format!("SELECT {created} FROM outbox_event")).await.abs() < 60_000);
}

async fn fields_without_a_column_are_rejected_by_name(place: Place) {
    let site = Site::contract(place).await;
    let mut versioned = paid();
    versioned.aggregate.version = Some(1);
    let routed = NewEvent { route_key: Some("x".into()), ..paid() };
    let keyed = NewEvent { business_key: Some("k".into()), ..paid() };
    let traced = NewEvent { headers: vec![("a".into(), "b".into())], ..paid() };
    for (event, field) in [
        (versioned, "aggregate_version"),
        (routed, "route_key"),
        (keyed, "business_key"),
        (traced, "headers"),
    ] {
        let refused = append(&site, event).await.expect_err("there is no column");

        assert_eq!(refused, AppendError::NoColumn { field });
        assert!(refused.to_string().contains("consign migrate"), "{refused}");
    }
    assert_eq!(site.number("SELECT COUNT(*) FROM outbox_event").await, 0);
}

async fn a_duplicate_id_is_rejected_by_name(place: Place) {
    let site = Site::contract(place).await;
    let id = append(&site, paid()).await.expect("the event fits");
    assert_ne!(append(&site, paid()).await.expect("the event gets a new id"), id);

    let refused = append(&site, paid().with_id(id.clone())).await;

    assert_eq!(refused, Err(AppendError::Duplicate(id)));
}

async fn a_thousand_events_are_appended_in_order(place: Place) {
    let site = Site::migrated(place).await;
    let events = (0..1000).map(|number| paid().with_id(EventId::stored(format!("event-{number:04}"))));
    let mut tx = site.begin().await;

    let appended = tx.append(&site, events.collect()).await.expect("the events fit");

    tx.commit().await;
    assert_eq!(appended.len(), 1000);
    let appended: Vec<_> = appended.iter().map(EventId::as_str).collect();
    assert!(appended.is_sorted());
    assert_eq!(site.lines("SELECT event_id FROM outbox_event ORDER BY sequence").await, appended);
}

async fn a_delayed_event_waits(place: Place) {
    let site = Site::contract(place).await;

    append(&site, NewEvent { delay: Duration::from_hours(1), ..paid() }).await.expect("the event fits");

    assert!(claim(&site.outbox().await, 1).await.claims.is_empty());
    let wait = format!("SELECT {} FROM outbox_event", site.millis_until("available_at"));
    assert!((3_500_000..=3_600_000).contains(&site.number(&wait).await));
}

async fn points(site: &Site) -> i64 {
    site.number("SELECT points FROM points_account").await
}

/// Applies `operation` like an application that runs its own consumer loop.
pub async fn consume(site: &Site, level: &str, operation: &Operation) -> Result<Processed, ProcessError> {
    let mut tx = site.begin_at(level).await;
    let processed = tx.apply(site, operation).await?;
    if processed == Processed::Applied {
        tx.run("UPDATE points_account SET points = points + 100").await;
    }
    tx.commit().await;
    Ok(processed)
}

async fn a_callers_own_transaction_applies_once(place: Place) {
    for level in LEVELS {
        let site = Site::with_account(place).await;

        assert_eq!(consume(&site, level, &award("order:1", 100)).await, Ok(Processed::Applied));
        assert_eq!(consume(&site, level, &award("order:1", 100)).await, Ok(Processed::Duplicate));
        assert_eq!(consume(&site, level, &award("order:1", 250)).await, Ok(Processed::Conflict));

        assert_eq!(points(&site).await, 100);
        let conflicts = site.inbox().await.conflicts(&ConflictFilter::default()).await.expect("a list");
        let [conflict] = &conflicts[..] else { panic!("{conflicts:?}") };
        assert_eq!((conflict.comparison.as_str(), conflict.existing.as_str()), ("amount=250", "amount=100"));
    }
}

async fn an_operation_that_the_caller_rolls_back_is_not_applied(place: Place) {
    for level in LEVELS {
        let site = Site::with_account(place).await;
        let first = award("order:1", 100);
        let other = award("order:1", 250);
        let mut tx = site.begin_at(level).await;
        assert_eq!(tx.apply(&site, &first).await, Ok(Processed::Applied));
        assert_eq!(tx.apply(&site, &first).await, Ok(Processed::Duplicate));
        assert_eq!(tx.apply(&site, &other).await, Ok(Processed::Conflict));
        tx.release().await;

        assert_eq!(site.number("SELECT COUNT(*) FROM consign_conflict").await, 0);
        assert_eq!(consume(&site, level, &first).await, Ok(Processed::Applied));
        assert_eq!(points(&site).await, 100);
    }
}

async fn a_rejected_operation_leaves_the_callers_transaction_unchanged(place: Place) {
    for level in LEVELS {
        let site = Site::with_account(place).await;
        assert_eq!(consume(&site, level, &step("step:1", 1)).await, Ok(Processed::Applied));
        let mut tx: Held = site.begin_at(level).await;
        tx.run("UPDATE points_account SET points = 5").await;

        let gap = tx.apply(&site, &step("step:3", 3)).await;
        let stale = tx.apply(&site, &step("step:0", 0)).await;
        let long = tx.apply(&site, &award(&"k".repeat(129), 1)).await;
        let huge = tx.apply(&site, &award("order:9", 1 << 70)).await;
        let next = tx.apply(&site, &step("step:2", 2)).await;
        tx.commit().await;

        let wanted = ProcessError::Gap { aggregate: "order:1".into(), expected: 2, version: 3 };
        assert_eq!((gap, stale, next), (Err(wanted), Ok(Processed::Stale), Ok(Processed::Applied)));
        for refused in [long, huge] {
            assert!(matches!(refused, Err(ProcessError::Handler(_))), "{refused:?}");
        }
        assert_eq!(points(&site).await, 5);
        assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation").await, 2);
        assert_eq!(site.number("SELECT version FROM consign_progress").await, 2);
    }
}
