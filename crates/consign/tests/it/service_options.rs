//! The builder's table names, metrics, HTTP destinations, duplicate filter and payload limit, on SQLite and the
//! embedded queue.

use std::sync::{Arc, Mutex};

use consign::consumer::DuplicateFilter;
use consign::effects::{AnswerRule, Condition, Meaning, Options, SecondCopy, Verdict};
use consign::service::StartError;
use consign::{Consign, NewEvent, Running};
use consign_core::filter::Hint;
use consign_core::operation::Operation;
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use consign_stub::Stub;
use sqlx::{Sqlite, SqlitePool};

use crate::service::{Paid, award, files, pay, until};
use crate::world::within;

const SENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'";

async fn append(pool: &SqlitePool, service: &Running<Sqlite>, event: NewEvent) {
    let mut tx = pool.begin().await.unwrap();
    service.outbox().append(&mut tx, event).await.unwrap();
    tx.commit().await.unwrap();
}

async fn start_stub(folder: &tempfile::TempDir) -> (Stub, Options) {
    let stub = Stub::start(0, &folder.path().join("ledger.db")).await.unwrap();
    let url = format!("http://{}/refunds", stub.address);
    let mut options = Options::new(url.parse().unwrap(), SecondCopy::Harmful);
    options.allowed = vec!["127.0.0.1".parse().unwrap()];
    (stub, options)
}

fn with_follow_up(mut options: Options, event_type: &str) -> Options {
    options.answers.push(AnswerRule {
        condition: Condition { statuses: vec![200..=299], values: Vec::new() },
        meaning: Meaning::Decided(Verdict::Confirmed),
        event: Some(event_type.into()),
        reference: None,
    });
    options
}

#[tokio::test]
async fn events_and_markers_are_stored_under_the_given_table_and_column_names() {
    let (folder, pool) = files().await;
    let table = |name| Identifier::table(name).unwrap();
    let column = |name| Identifier::column(name).unwrap();
    let outbox = OutboxMapping::new(table("shop_events")).with_column("payload", column("body")).unwrap();
    let markers =
        MarkerMapping::new(table("handled")).with_column("business_key", column("operation")).unwrap();
    let consign = Consign::new(&pool).outbox_table(outbox).marker_table(markers);
    let consign = consign.create_tables().embedded(folder.path().join("queue.db"));
    let service = consign.consumer("points", "OrderPaid", Paid::key, award).start().await.unwrap();

    for order in [1, 1, 2] {
        pay(&pool, &service, order, 100).await;
    }

    until(&pool, "SELECT COUNT(*) FROM shop_events WHERE status = 'SENT' AND body IS NOT NULL", 3).await;
    until(&pool, "SELECT COUNT(*) FROM handled WHERE operation IN ('order:1:paid', 'order:2:paid')", 2).await;
    assert_eq!(within(service.drain()).await.consumers["points"].totals.applied, 2);
    let default_tables =
        "SELECT COUNT(*) FROM sqlite_schema WHERE name IN ('outbox_event', 'consumed_operation')";
    until(&pool, default_tables, 0).await;
}

#[tokio::test]
async fn the_metrics_count_publishes_and_deliveries() {
    let (folder, pool) = files().await;
    let consign = Consign::new(&pool).name("shop").create_tables().embedded(folder.path().join("queue.db"));
    // A service may start in a task of its own, so the future must be `Send`.
    let starting = tokio::spawn(consign.consumer("points", "OrderPaid", Paid::key, award).start());
    let service = starting.await.unwrap().unwrap();
    let metrics = Arc::clone(service.metrics());

    pay(&pool, &service, 1, 100).await;
    until(&pool, "SELECT COUNT(*) FROM award", 1).await;
    within(service.drain()).await;

    let text = metrics.snapshot().to_string();
    for line in [
        r#"consign_settles_total{outbox="shop",result="sent"} 1"#,
        r#"consign_deliveries_total{consumer="points",result="applied"} 1"#,
    ] {
        assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
    }
}

#[tokio::test]
async fn an_http_destination_gets_its_event_types_and_the_broker_gets_the_others() {
    let (folder, pool) = files().await;
    let (stub, options) = start_stub(&folder).await;
    let options = with_follow_up(options, "MoneyReturned");
    let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    let consign = consign.http_destination("refunds", &["Refund*"], options);
    let service = consign.consumer("points", "OrderPaid", Paid::key, award).start().await.unwrap();

    append(&pool, &service, NewEvent::new("RefundRequested", 7, r#"{"order":7}"#)).await;
    pay(&pool, &service, 1, 100).await;

    until(&pool, "SELECT COUNT(*) FROM award", 1).await;
    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'MoneyReturned'", 1).await;
    within(service.drain()).await;
    assert_eq!(stub.ledger("SELECT order_id FROM charge").await.unwrap(), [7]);
}

#[tokio::test]
async fn a_service_that_only_makes_http_calls_needs_their_tables_but_no_broker() {
    let (folder, pool) = files().await;
    let (stub, options) = start_stub(&folder).await;
    let without_calls = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    without_calls.start().await.unwrap().drain().await;
    let consign = || Consign::new(&pool).http_destination("refunds", &["*"], options.clone());

    let error = consign().start().await.map(drop).unwrap_err();
    assert!(matches!(error, StartError::Tables(_)), "{error:?}");
    let consuming = consign().consumer("points", "OrderPaid", Paid::key, award);
    assert_eq!(consuming.start().await.map(drop), Err(StartError::NoBroker));

    let service = consign().create_tables().start().await.unwrap();
    append(&pool, &service, NewEvent::new("RefundRequested", 7, r#"{"order":7}"#)).await;
    until(&pool, SENT, 1).await;
    within(service.drain()).await;
    assert_eq!(stub.ledger("SELECT order_id FROM charge").await.unwrap(), [7]);
}

#[tokio::test]
async fn invalid_http_destinations_fail_startup_and_name_the_fix() {
    let (folder, pool) = files().await;
    let (_stub, valid) = start_stub(&folder).await;
    let changed = |change: fn(&mut Options)| {
        let mut options = valid.clone();
        change(&mut options);
        options
    };
    for (name, event_type, options, fix) in [
        ("first", "Refund", valid.clone(), "a unique name"),
        ("second", "*Refund", valid.clone(), "only at the end"),
        ("second", "Refund", changed(|options| options.allowed.clear()), "write https://"),
        ("second", "Refund", changed(|options| options.limits.window = 0), "1 or more"),
        ("second", "Refund*", with_follow_up(valid.clone(), "Refunded"), "routed back"),
        ("second", "Refund", with_follow_up(valid.clone(), "Refunded"), "add a broker"),
    ] {
        let consign = Consign::new(&pool).http_destination("first", &["Charge"], valid.clone());

        let error =
            consign.http_destination(name, &[event_type], options).start().await.map(drop).unwrap_err();

        assert!(error.to_string().contains(fix), "{error}");
    }
}

/// Claims that every operation is a duplicate, and records the keys that it is asked to remember.
#[derive(Default)]
struct WrongFilter {
    asked: Mutex<Vec<String>>,
    remembered: Mutex<Vec<String>>,
}

impl DuplicateFilter for WrongFilter {
    async fn hints(&self, operations: &[&Operation]) -> Vec<Hint> {
        self.asked.lock().unwrap().extend(operations.iter().map(|operation| operation.key.clone()));
        vec![Hint::Repeat; operations.len()]
    }

    async fn remember(&self, operations: &[&Operation]) {
        self.remembered.lock().unwrap().extend(operations.iter().map(|operation| operation.key.clone()));
    }
}

#[tokio::test]
async fn consumers_use_the_duplicate_filter_but_the_database_decides() {
    let (folder, pool) = files().await;
    let filter = Arc::new(WrongFilter::default());
    let consign = Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    let consign = consign.consumer("points", "OrderPaid", Paid::key, award);
    let service = consign.duplicate_filter(Arc::clone(&filter)).start().await.unwrap();

    pay(&pool, &service, 1, 100).await;
    until(&pool, "SELECT COUNT(*) FROM award", 1).await;
    within(service.drain()).await;

    assert_eq!(filter.asked.lock().unwrap()[0], "order:1:paid");
    assert_eq!(filter.remembered.lock().unwrap()[0], "order:1:paid");
}

#[tokio::test]
async fn an_event_above_the_payload_limit_is_dead_and_others_are_sent() {
    let (folder, pool) = files().await;
    let consign = || Consign::new(&pool).create_tables().embedded(folder.path().join("queue.db"));
    let too_low = consign().payload_bytes_max(4095).start().await.map(drop);
    assert_eq!(too_low, Err(StartError::PayloadLimit(4095)));
    let consign = consign().payload_bytes_max(4096).consumer("points", "OrderPaid", Paid::key, award);
    let service = consign.start().await.unwrap();

    let large = format!(r#"{{"order":2,"amount":1,"note":"{}"}}"#, "x".repeat(5000));
    append(&pool, &service, NewEvent::new("OrderPaid", 2, large)).await;
    pay(&pool, &service, 1, 100).await;

    until(&pool, "SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD'", 1).await;
    until(&pool, SENT, 1).await;
    within(service.drain()).await;
}
