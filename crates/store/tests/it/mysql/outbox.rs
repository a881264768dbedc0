//! Outbox behaviour that the conformance suites cannot observe: row counts, records and names.

use std::time::Duration;

use consign_conformance::store::request::{request_with_bytes, sweeping};
use consign_conformance::store::settlement::sent;
use consign_core::event::NewEvent;
use consign_core::ports::{OutboxStore, StoreError};
use consign_core::settle::Settled;
use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::mysql::{Outbox, PayloadColumn, Schema};
use consign_store::record::{DeadFilter, LIST_PAYLOAD_BYTES};

use crate::mysql::server::{Bench, Server, claim, dead, ids, released, request, settle};

on_both_servers!(
    dead_events_with_large_payloads_are_listed_without_an_index,
    a_claim_that_would_change_more_rows_than_it_read_changes_none,
    a_fenced_settle_is_recorded_and_counted,
    fenced_settles_are_not_counted_without_their_table,
    the_slow_settle_does_not_wait_for_a_producers_open_transaction,
    without_an_outcome_column_only_swept_rows_are_claimed_alone,
    the_byte_limit_counts_payload_bytes_and_leaves_the_rest_new,
    every_name_can_be_mapped,
    a_dropped_column_causes_one_schema_error_and_is_then_skipped,
    a_lease_expires_by_the_servers_clock,
    claimed_rows_without_a_lease_end_are_swept,
    status_counts_rows_by_state,
);

/// Without a unique key, two rows can share an id. The row count check catches that.
async fn a_claim_that_would_change_more_rows_than_it_read_changes_none(server: Server) {
    let bench = Bench::contract(server).await;
    bench.run("ALTER TABLE outbox_event DROP PRIMARY KEY, ADD KEY (event_id)").await;
    bench.insert("twice").await;
    bench.insert("twice").await;

    let claimed = claim(&bench.outbox(), 1).await;

    assert_eq!(ids(&claimed), <[&str; 0]>::default());
    let untouched = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts = 0";
    assert_eq!(bench.number(untouched).await, 2);
}

/// `xavierjohn/Trellis#644`: the late settle of a slow relay changes nothing and is visible.
async fn a_fenced_settle_is_recorded_and_counted(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.insert("a").await;
    bench.insert("b").await;
    bench.run("UPDATE outbox_event SET available_at = '2026-01-01'").await;
    let slow = bench.outbox();
    let other = bench.outbox();
    let claims = claim(&slow, 2).await.claims;
    bench.run("UPDATE outbox_event SET locked_until = NOW(6) - INTERVAL 1 SECOND WHERE event_id = 'a'").await;
    other.sweep(sweeping(10, Duration::ZERO)).await.expect("the sweep succeeds");
    let current = claim(&other, 1).await.claims;

    let late = settle(&slow, dead(claims, "late")).await;

    assert_eq!(late, [Settled::Fenced, Settled::Applied]);
    assert_eq!(bench.status_of("a").await, "SENDING");
    assert_eq!(slow.status().await.expect("a status").fenced, Some(1));
    let recorded = "SELECT CONCAT_WS('|', event_id, relay, outcome, CHAR_LENGTH(lease_token)) FROM consign_attempt WHERE outcome = 'fenced'";
    assert_eq!(bench.text(recorded).await.as_deref(), Some("a|relay-test|fenced|32"));
    assert_eq!(settle(&other, released(current)).await, [Settled::Applied]);
}

/// The deleted row makes the fast settle fail. The slow one then lists every row of the table, which invites a scan.
async fn the_slow_settle_does_not_wait_for_a_producers_open_transaction(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.fill(200).await;
    let outbox = bench.outbox();
    let claims = claim(&outbox, 200).await.claims;
    bench.run("DELETE FROM outbox_event WHERE event_id = 'event-0007'").await;
    bench.run("ANALYZE TABLE outbox_event").await;
    let mut producer = bench.begin().await;
    let insert =
        "INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('event-0100a', 'OrderPaid', '{}')";
    sqlx::query(insert).execute(&mut *producer).await.unwrap();

    let answers = settle(&outbox, claims.into_iter().map(sent).collect()).await;

    assert_eq!(answers.iter().filter(|answer| **answer == Settled::Applied).count(), 199);
    producer.commit().await.unwrap();
}

async fn fenced_settles_are_not_counted_without_their_table(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert("a").await;
    let outbox = bench.outbox();
    let claims = claim(&outbox, 1).await.claims;
    bench.run("UPDATE outbox_event SET lease_token = 'another'").await;

    let answers = settle(&outbox, released(claims)).await;

    assert_eq!(answers, [Settled::Fenced]);
    assert_eq!(outbox.status().await.expect("a status").fenced, None);
}

async fn without_an_outcome_column_only_swept_rows_are_claimed_alone(server: Server) {
    let bench = Bench::contract(server).await;
    for (id, locked_until) in [("a", "NULL"), ("b", "'2026-01-01'"), ("c", "NULL")] {
        let assignments = format!("attempts = 2, available_at = '2026-01-01', locked_until = {locked_until}");
        bench.insert_with(id, &assignments).await;
    }
    let outbox = bench.outbox();

    let batches = [claim(&outbox, 10).await, claim(&outbox, 10).await, claim(&outbox, 10).await];

    assert_eq!(batches.each_ref().map(ids), [["a"], ["b"], ["c"]]);
    assert_eq!(batches.each_ref().map(|batch| batch.more), [true, true, false]);
}

async fn the_byte_limit_counts_payload_bytes_and_leaves_the_rest_new(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    for (id, bytes) in [("a", 600), ("b", 400), ("c", 1)] {
        bench.insert_with(id, &format!("payload = REPEAT('x', {bytes})")).await;
    }
    bench.run("UPDATE outbox_event SET available_at = '2026-01-01'").await;

    let claimed = bench.outbox().claim(request_with_bytes(10, 1000)).await.expect("the claim succeeds");

    assert_eq!(ids(&claimed), ["a", "b"]);
    assert!(claimed.more);
    assert_eq!(bench.status_of("c").await, "NEW");
}

/// `namastack/namastack-outbox#404`: includes configured names that contain or swap the default names.
async fn every_name_can_be_mapped(server: Server) {
    let bench = Bench::new(server).await;
    let renamed = [
        ("event_id", "Key$1"),
        ("status", "payload"),
        ("payload", "status"),
        ("attempts", "outbox_event"),
        ("lease_token", "select"),
        ("created_at", "event_id"),
        ("last_error", "consign_outbox_body"),
    ];
    let table = Identifier::table(&format!("{}.Order_Outbox$", bench.name)).expect("a valid name");
    let mapping = renamed.iter().fold(OutboxMapping::new(table), |mapping, (contract, actual)| {
        let actual = Identifier::column(actual).expect("a valid name");
        mapping.with_column(contract, actual).expect("a contract column")
    });
    let database = bench.database();
    let schema = Schema::new(database.clone()).with_outbox(mapping.clone(), PayloadColumn::Json);
    schema.apply().await.expect("the migration succeeds");
    let outbox = Outbox::new(database, mapping, "relay-test");
    let id = bench.append(&outbox, NewEvent::new("OrderPaid", 42, "{}")).await;

    let claims = claim(&outbox, 10).await.claims;
    assert_eq!(claims[0].event().id, id);
    assert_eq!(settle(&outbox, dead(claims, "over")).await, [Settled::Applied]);

    assert_eq!(outbox.sweep(sweeping(10, Duration::ZERO)).await.expect("the sweep succeeds").returned, 0);
    assert_eq!(outbox.status().await.expect("a status").dead, Some(1));
    let row = "SELECT CONCAT(`payload`, `consign_outbox_body`) FROM `Order_Outbox$`";
    assert_eq!(bench.text(row).await.as_deref(), Some("DEADover"));
    assert!(schema.plan().await.expect("a plan").is_empty());
}

async fn a_dropped_column_causes_one_schema_error_and_is_then_skipped(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    let outbox = bench.outbox();
    bench.insert("a").await;
    claim(&outbox, 0).await;
    bench.run("ALTER TABLE outbox_event DROP COLUMN route_key").await;

    let first = outbox.claim(request(1)).await;

    assert!(matches!(first, Err(StoreError::Schema(_))), "{first:?}");
    assert_eq!(ids(&claim(&outbox, 1).await), ["a"]);
}

async fn a_lease_expires_by_the_servers_clock(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert("a").await;

    let claimed = claim(&bench.outbox(), 1).await;

    assert_eq!(claimed.claims.len(), 1);
    let left = "SELECT TIMESTAMPDIFF(SECOND, NOW(6), locked_until) FROM outbox_event";
    assert!((10..=30).contains(&bench.number(left).await));
}

async fn claimed_rows_without_a_lease_end_are_swept(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert_with("a", "status = 'SENDING'").await;
    let outbox = bench.outbox();
    assert_eq!(outbox.status().await.expect("a status").expired, Some(1));

    let swept = outbox.sweep(sweeping(10, Duration::from_secs(10))).await.expect("the sweep succeeds");

    assert_eq!((swept.returned, swept.dead), (1, 0));
    assert_eq!(bench.status_of("a").await, "NEW");
}

async fn status_counts_rows_by_state(server: Server) {
    let bench = Bench::contract(server).await;
    for (id, status) in
        [("a", "NEW"), ("b", "SENDING"), ("c", "SENT"), ("d", "SENT"), ("e", "DEAD"), ("f", "DISCARDED")]
    {
        bench.insert_with(id, &format!("status = '{status}'")).await;
    }
    let later = "available_at = NOW(6) + INTERVAL 1 HOUR, created_at = NOW(6) - INTERVAL 1 DAY";
    bench.insert_with("later", later).await;
    bench.run("UPDATE outbox_event SET created_at = NOW(6) - INTERVAL 1 HOUR WHERE event_id = 'a'").await;

    let status = bench.outbox().status().await.expect("a status");

    let counts = [status.new, status.sending, status.sent, status.dead, status.discarded];
    assert_eq!(counts, [2, 1, 2, 1, 1].map(Some));
    let oldest = status.oldest_pending.expect("rows are pending");
    assert!((3600..3700).contains(&oldest.as_secs()), "{oldest:?}");
}

/// Sorting rows with their payloads fails on the first large one (error 1038).
async fn dead_events_with_large_payloads_are_listed_without_an_index(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    bench.run("ALTER TABLE outbox_event DROP KEY idx_pending").await;
    bench
        .run(
            "INSERT INTO outbox_event (event_id, event_type, status, payload, last_error)
             WITH RECURSIVE at (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM at WHERE n < 20)
             SELECT n, 't', 'DEAD', JSON_QUOTE(REPEAT('\u{e9}', 200000)), 'refused: too large' FROM at",
        )
        .await;

    let filter = DeadFilter { reason_contains: Some("too large".into()), ..DeadFilter::default() };
    let listed = bench.outbox().dead(&filter).await.unwrap();

    assert_eq!(listed.len(), 20);
    for event in listed {
        assert_eq!(event.payload.map(|payload| payload.len()), Some(LIST_PAYLOAD_BYTES));
        assert_eq!(
            (event.payload_bytes, event.last_error.as_deref()),
            (Some(400_002), Some("refused: too large"))
        );
    }
}
