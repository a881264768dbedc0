//! Keys and column types that reject rows and exist only on MySQL and MariaDB.

use consign_core::delivery::Message;
use consign_core::event::{EventId, NewEvent};
use consign_core::inbox::{ProcessError, Processed};
use consign_store::append::AppendError;
use consign_store::mysql::PayloadColumn;

use crate::deliveries::{award, first_step, process};
use crate::findings::errors;
use crate::mysql::server::{Bench, Server};
use crate::rejected_rows::assert_second_fails;
use crate::site::Site;

on_both_servers!(
    a_prefix_key_fails_only_one_delivery_of_a_batch,
    the_callers_transaction_gets_an_error_that_names_the_violated_key,
    an_event_that_violates_another_unique_key_does_not_count_as_appended,
    unique_keys_that_reject_no_delivery_are_not_errors,
    missing_status_values_are_reported_and_the_fix_works,
);

/// Creates a marker table that compares an amount, then applies `alter` to it.
async fn markers(server: Server, alter: &str) -> Bench {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    bench.run(&format!("ALTER TABLE consumed_operation ADD amount INT{alter}")).await;
    bench
}

async fn a_prefix_key_fails_only_one_delivery_of_a_batch(server: Server) {
    let short = ", DROP PRIMARY KEY, ADD PRIMARY KEY (consumer_name, business_key(10))";
    let site = Site::Server(markers(server, short).await);
    process(site.inbox().await, vec![award("points", "order:10001", "e1")]).await;
    let batch = ["order:10001", "order:10002", "order:2", "order:3"].map(|key| award("points", key, "e"));

    let results = assert_second_fails(&site, &batch, "PRIMARY").await;

    assert_eq!((&results[0], &results[2]), (&Ok(Processed::Duplicate), &Ok(Processed::Applied)));
}

async fn the_callers_transaction_gets_an_error_that_names_the_violated_key(server: Server) {
    let bench = markers(server, ", ADD UNIQUE KEY uq_event (event_id)").await;
    bench.run("ALTER TABLE consign_progress ADD UNIQUE KEY uq_aggregate (aggregate)").await;
    let inbox = bench.inbox();
    process(bench.inbox(), vec![first_step(award("sms", "a", "e1"), "order:1")]).await;
    let mut tx = bench.begin().await;

    let event = inbox.apply(&mut tx, &award("points", "a", "e1"), &Message::default()).await;
    let step = first_step(award("points", "b", "e2"), "order:1");
    let aggregate = inbox.apply(&mut tx, &step, &Message::default()).await;
    let free = inbox.apply(&mut tx, &award("points", "c", "e3"), &Message::default()).await;

    assert!(matches!(&event, Err(ProcessError::Handler(reason)) if reason.contains("uq_event")), "{event:?}");
    let reported =
        matches!(&aggregate, Err(ProcessError::Handler(reason)) if reason.contains("uq_aggregate"));
    assert!(reported, "{aggregate:?}");
    assert_eq!(free, Ok(Processed::Applied));
}

/// A producer that takes "already appended" for success would lose the event.
async fn an_event_that_violates_another_unique_key_does_not_count_as_appended(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    bench.run("ALTER TABLE outbox_event ADD UNIQUE KEY uq_business (business_key)").await;
    let outbox = bench.outbox();
    let event = |id: &str| NewEvent {
        id: Some(EventId::stored(id)),
        business_key: Some("order:1".into()),
        ..NewEvent::new("OrderPaid", 1, "{}")
    };
    let mut tx = bench.begin().await;
    outbox.append(&mut tx, event("e1")).await.expect("the first event is appended");

    let again = outbox.append(&mut tx, event("e1")).await;
    let other = outbox.append(&mut tx, event("e2")).await;

    assert!(matches!(&again, Err(AppendError::Duplicate(id)) if id.as_str() == "e1"), "{again:?}");
    let Err(AppendError::Store(refusal)) = &other else { panic!("{other:?}") };
    assert!(refusal.to_string().contains("uq_business"), "{refusal}");
}

async fn unique_keys_that_reject_no_delivery_are_not_errors(server: Server) {
    let harmless = ", ADD id BIGINT AUTO_INCREMENT, ADD UNIQUE KEY (id), ADD UNIQUE KEY (business_key, amount, consumer_name)";
    let bench = markers(server, harmless).await;
    assert_eq!(errors(bench.inbox().findings().await), []);
}

async fn missing_status_values_are_reported_and_the_fix_works(server: Server) {
    let bench = Bench::contract(server).await;
    for (status, text) in [
        ("ENUM('NEW','SENDING','SENT','FAILED') NOT NULL DEFAULT 'NEW'", "lacks DEAD, DISCARDED"),
        ("ENUM('NEW','SENDING','it''s') COLLATE utf8mb4_bin", "lacks SENT, DEAD, DISCARDED"),
        ("VARCHAR(7) NOT NULL DEFAULT 'NEW'", "it needs 9 characters"),
    ] {
        let table = "SELECT CONCAT_WS(' ', COLLATION_NAME, IS_NULLABLE, COLUMN_DEFAULT) FROM information_schema.COLUMNS \
                     WHERE TABLE_SCHEMA = DATABASE() AND TABLE_NAME = 'outbox_event' AND COLUMN_NAME = 'status'";
        bench.run(&format!("ALTER TABLE outbox_event MODIFY status {status}")).await;
        let before = bench.text(table).await;

        let found = errors(bench.outbox().findings().await);

        let [finding] = &found[..] else { panic!("{found:#?}") };
        assert!(finding.text.contains(text), "{finding:#?}");
        bench.run(&finding.fix).await;
        assert_eq!(errors(bench.outbox().findings().await), []);
        assert_eq!(bench.text(table).await, before, "the fix must change nothing else about the column");
    }
}
