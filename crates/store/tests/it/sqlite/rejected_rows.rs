//! A row or delivery that the database permanently rejects does not block the others.

use std::time::Duration;

use consign_conformance::store::request::{claim, sweeping};
use consign_core::finding::Severity;
use consign_core::inbox::Processed;
use consign_core::ports::OutboxStore;
use consign_core::relay::DeadHead;
use consign_core::settle::Swept;
use consign_store::order::OrderSettings;

use crate::deliveries::{award, first_step, process, refused};
use crate::sqlite::file::File;

#[tokio::test]
async fn an_extra_unique_key_fails_only_one_delivery_of_a_batch() {
    // The second index shares a column with the markers' own key, and SQLite's error names that column.
    for key in ["event_id", "business_key"] {
        let file = File::migrated().await;
        file.run(&format!("CREATE UNIQUE INDEX uq ON consumed_operation ({key})")).await;
        process(file.inbox().await, vec![award("sms", "order:2", "e2")]).await;
        process(file.inbox().await, vec![award("points", "order:0", "e0")]).await;

        let batch = ["order:1", "order:2", "order:3", "order:0"];
        let operations = batch.iter().map(|key| award("points", key, &key.replace("order:", "e")));
        let results = process(file.inbox().await, operations.collect()).await;

        let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
        assert!(reason.contains(key), "{reason}");
        assert_eq!(results[3], Ok(Processed::Duplicate));
    }
}

#[tokio::test]
async fn a_loose_collation_fails_only_one_delivery_of_a_batch() {
    let file = File::migrated().await;
    file.run(
        "DROP TABLE consumed_operation; CREATE TABLE consumed_operation (consumer_name TEXT, business_key TEXT \
         COLLATE NOCASE, event_id TEXT, amount BIGINT, PRIMARY KEY (consumer_name, business_key))",
    )
    .await;
    process(file.inbox().await, vec![award("points", "order:a", "e1")]).await;

    let batch = ["order:1", "order:A", "order:2"];
    let operations = batch.iter().map(|key| award("points", key, "e"));
    let results = process(file.inbox().await, operations.collect()).await;

    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains("collation"), "{reason}");
}

#[tokio::test]
async fn an_extra_unique_key_on_the_progress_table_fails_only_one_delivery() {
    let file = File::migrated().await;
    file.run("CREATE UNIQUE INDEX uq ON consign_progress (aggregate)").await;
    process(file.inbox().await, vec![first_step(award("sms", "a", "e"), "order:2")]).await;

    let batch = ["order:1", "order:2", "order:3"];
    let steps = batch.iter().map(|aggregate| first_step(award("points", aggregate, "e"), aggregate));
    let results = process(file.inbox().await, steps.collect()).await;

    let [(1, reason)] = refused(&results)[..] else { panic!("{results:?}") };
    assert!(reason.contains("aggregate"), "{reason}");
}

#[tokio::test]
async fn a_key_that_would_reject_deliveries_is_an_error_and_the_fix_works() {
    let file = File::migrated().await;
    file.run("CREATE UNIQUE INDEX \"odd\"\"name\" ON consumed_operation (event_id)").await;
    let faults = async || {
        let findings = file.inbox().await.findings().await.expect("findings");
        findings.into_iter().filter(|finding| finding.severity == Severity::Error).collect::<Vec<_>>()
    };

    let found = faults().await;

    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert!(finding.code == "marker-key" && finding.text.contains("event_id"), "{finding:#?}");
    file.run(&finding.fix).await;
    assert_eq!(faults().await, []);
}

const REFUSALS: [&str; 2] = ["ABORT", "ROLLBACK"];

/// Creates a file with these due events and a trigger that rejects updates when `condition` holds.
async fn outbox(ids: &[&str], condition: &str, refusal: &str) -> File {
    let file = File::migrated_for_order().await;
    for id in ids {
        file.run(&format!(
            "INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, attempts, available_at, created_at) \
             VALUES ('{id}', substr('{id}', 1, 1), 'OrderPaid', '{{}}', 'NEW', 0, '2026-01-01 00:00:00.000000', \
             '2026-01-01 00:00:00.000000')"
        ))
        .await;
    }
    file.run(&format!(
        "CREATE TRIGGER frozen BEFORE UPDATE ON outbox_event WHEN {condition} BEGIN SELECT RAISE({refusal}, 'frozen'); END"
    ))
    .await;
    file
}

#[tokio::test]
async fn rows_that_cannot_be_claimed_do_not_block_the_others() {
    for refusal in REFUSALS {
        let rows = ["a1", "a2", "a3", "a4", "b1", "b2", "b3"];
        let file = outbox(&rows, "OLD.event_id < 'b'", refusal).await;
        let outbox = file.outbox().await;

        let (first, second) = (claim(&outbox, 2).await, claim(&outbox, 2).await);

        let claims = first.claims.iter().chain(&second.claims);
        assert_eq!(claims.map(|claim| claim.event().id.as_str()).collect::<Vec<_>>(), ["b1", "b2", "b3"]);
        assert_eq!(
            file.number("SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW'").await,
            4,
            "{refusal}"
        );
    }
}

#[tokio::test]
async fn an_event_that_cannot_be_claimed_blocks_only_its_aggregate() {
    let file = outbox(&["x1", "x2", "x3", "y1"], "OLD.event_id = 'x2'", "ABORT").await;
    let ordered = file.outbox().await.ordered(OrderSettings { partitions: 0, dead: DeadHead::Block });

    let claimed = claim(&ordered, 10).await;

    let mut taken: Vec<_> = claimed.claims.iter().map(|claim| claim.event().id.as_str()).collect();
    taken.sort_unstable();
    assert_eq!(taken, ["x1", "y1"]);
}

#[tokio::test]
async fn rows_that_cannot_be_swept_do_not_block_the_others() {
    for refusal in REFUSALS {
        let condition = "OLD.event_id < 'b' AND OLD.status = 'SENDING' AND NEW.status = 'NEW'";
        let file = outbox(&["a1", "a2", "a3", "b1", "b2"], condition, refusal).await;
        let outbox = file.outbox().await;
        assert_eq!(claim(&outbox, 5).await.claims.len(), 5);
        file.run("UPDATE outbox_event SET locked_until = '2026-01-01 00:00:00.000000'").await;

        let swept = outbox.sweep(sweeping(2, Duration::ZERO)).await;

        assert_eq!(swept, Ok(Swept { returned: 2, dead: 0 }), "{refusal}");
        assert_eq!(outbox.sweep(sweeping(2, Duration::ZERO)).await, Ok(Swept::default()));
    }
}
