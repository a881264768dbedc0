//! Damages the data in each possible way and checks that the audit notices. Needs MySQL and PostgreSQL.

use consign_testkit::{mysql, postgres};

use super::*;
use crate::stage::{TABLES, source_tables};

/// The parts of consign's tables that the audit reads.
pub const PRODUCT: &str = "
CREATE TABLE outbox_event (event_id VARCHAR(64) PRIMARY KEY, status VARCHAR(16) NOT NULL, payload JSON NOT NULL,
    aggregate_id VARCHAR(64) NOT NULL DEFAULT 'a', sequence SERIAL,
    created_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), sent_at TIMESTAMP(6) NULL);
CREATE TABLE consumed_operation (consumer_name VARCHAR(64), business_key VARCHAR(128), PRIMARY KEY (consumer_name, business_key));
CREATE TABLE consign_attempt (
    event_id VARCHAR(64) NOT NULL, lease_token VARCHAR(64) NOT NULL,
    outcome VARCHAR(16) NOT NULL, detail VARCHAR(1024) NULL);
CREATE TABLE consign_dead_delivery (id BIGINT);
CREATE TABLE consign_conflict (id BIGINT);";

/// Three correctly processed events. The third needed two attempts and was delivered twice. Its first attempt
/// is logged twice: as swept when the lease expired, and as fenced when its relay settled late.
const HEALTHY: &str = "
INSERT INTO purchase_order (number, user_id, amount) VALUES (1, 1, 10), (2, 2, 10), (3, 3, 10);
INSERT INTO ledger (number, event_id) VALUES (1, 'e-1'), (2, 'e-2'), (3, 'e-3');
INSERT INTO acknowledged (number) VALUES (1), (2), (3);
INSERT INTO outbox_event (event_id, status, payload) VALUES
    ('e-1', 'SENT', '{\"n\": 1}'), ('e-2', 'SENT', '{\"n\": 2}'), ('e-3', 'SENT', '{\"n\": 3}');
INSERT INTO copy (event_id, body) VALUES ('e-1', '{\"n\":1}'), ('e-2', '{\"n\":2}'), ('e-3', '{\"n\":3}'), ('e-3', '{\"n\":3}');
INSERT INTO consign_attempt (event_id, lease_token, outcome) VALUES
    ('e-1', 'a', 'confirmed'), ('e-2', 'a', 'confirmed'), ('e-3', 'a', 'swept'), ('e-3', 'a', 'fenced'),
    ('e-3', 'b', 'confirmed');
INSERT INTO consumed_operation VALUES ('effects', 'event:1'), ('effects', 'event:2'), ('effects', 'event:3');
INSERT INTO effect (number, user_id, amount) VALUES (1, 1, 10), (2, 2, 10), (3, 3, 10);";

/// Returns the findings after running the SQL `damage` on the healthy data.
async fn findings(damage: &str) -> Findings {
    findings_in(Mode::Ordered, damage).await
}

async fn findings_in(mode: Mode, damage: &str) -> Findings {
    let audit = async |database: Database| {
        // The view of append-only mode joins UUIDs.
        let (more, id) = match mode {
            Mode::AppendOnly => {
                (source_tables(database.kind(), mode), "'00000000-0000-4000-8000-00000000000")
            }
            _ => (String::new(), "'e-"),
        };
        database
            .run(&format!("{TABLES} {PRODUCT} {more} {HEALTHY} {damage}").replace("'e-", id))
            .await
            .expect("the SQL is valid");
        query_findings(&database, mode).await.expect("the audit queries succeed")
    };
    let mysql = mysql::TestDatabase::new(mysql::Server::MySql).await;
    let postgres = postgres::TestDatabase::new().await;
    let found = audit(Database::Mysql(mysql.pool.clone())).await;
    assert_eq!(audit(Database::Postgres(postgres.pool.clone())).await, found, "{damage}");
    found
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_duplicate_after_an_expired_lease_is_explained() {
    let found = findings("").await;

    let wanted =
        Findings { committed: 3, copies: 4, duplicates: 1, unclear_attempts: 1, ..Findings::default() };
    assert_eq!(found, wanted);
    assert!(found.is_clean());
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_duplicate_after_an_unknown_outcome_or_nack_is_explained() {
    for detail in ["unknown: the connection was lost", "the broker refused the message (basic.nack)"] {
        let found = findings(&format!(
            "INSERT INTO copy (event_id, body) VALUES ('e-1', '{{\"n\": 1}}');
            INSERT INTO consign_attempt (event_id, lease_token, outcome, detail) VALUES ('e-1', 'b', 'released', '{detail}')"
        ))
        .await;

        assert!(found.is_clean(), "{detail}: {found:?}");
    }
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn append_only_mode_explains_two_unlogged_duplicates_with_the_repeat_header() {
    let copies = "INSERT INTO copy (event_id, body, marked) VALUES
        ('e-1', '{\"n\": 1}', TRUE), ('e-1', '{\"n\": 1}', TRUE), ('e-1', '{\"n\": 1}', TRUE),
        ('e-2', '{\"n\": 2}', FALSE)";

    assert_eq!(findings_in(Mode::AppendOnly, copies).await.unexplained_duplicates, 2);
    assert_eq!(findings(copies).await.unexplained_duplicates, 4);
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn append_only_mode_finds_rows_that_are_left_and_rows_that_were_deleted_without_a_copy() {
    let damage = "DELETE FROM outbox_event; DELETE FROM copy WHERE event_id = 'e-2';
        INSERT INTO outboxevent VALUES ('e-1', 'Order', '1', 'OrderPaid', '{}', NULL)";

    let found = findings_in(Mode::AppendOnly, damage).await;

    assert_eq!((found.unfinished, found.sent_unseen), (1, 1));
}

#[test]
fn a_message_of_a_tenant_must_name_its_outbox() {
    let copies = [Some("tenant-a"), Some("tenant-b"), None].map(|outbox| Received {
        event_id: "a-e-000000001".into(),
        outbox: outbox.map(str::to_owned),
        ..Received::default()
    });

    assert_eq!(count_misattributed(&copies[..1]), 0);
    assert_eq!(count_misattributed(&copies), 2);
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_retry_of_the_kafka_client_is_counted_separately() {
    let found =
        findings("INSERT INTO copy (event_id, body, resent) VALUES ('e-1', '{\"n\": 1}', TRUE)").await;

    assert_eq!((found.client_duplicates, found.unexplained_duplicates), (1, 0));
}

#[tokio::test]
#[ignore = "needs MySQL and PostgreSQL"]
async fn every_kind_of_damage_is_found() {
    /// The damaging SQL, the count that must detect it, and that count's expected value.
    type Damage = (&'static str, fn(&Findings) -> u64, u64);
    const DAMAGES: &[Damage] = &[
        ("DELETE FROM effect WHERE number = 1", |found| found.lost, 1),
        ("DELETE FROM purchase_order WHERE number = 1", |found| found.lost, 1),
        ("INSERT INTO acknowledged (number) VALUES (4)", |found| found.lost, 1),
        ("INSERT INTO effect (number, user_id, amount) VALUES (2, 2, 10)", |found| found.doubled, 1),
        (
            "INSERT INTO copy (event_id, body) VALUES ('e-1', '{\"n\": 1}'), ('e-3', '{\"n\": 3}')",
            |found| found.unexplained_duplicates,
            2,
        ),
        (
            "INSERT INTO copy (event_id, body) VALUES ('e-1', '{\"n\": 1}');
            INSERT INTO consign_attempt (event_id, lease_token, outcome, detail) VALUES
                ('e-1', 'b', 'released', 'no channel was open before the publish deadline')",
            |found| found.unexplained_duplicates,
            1,
        ),
        ("UPDATE outbox_event SET status = 'NEW' WHERE event_id = 'e-1'", |found| found.unfinished, 1),
        ("DELETE FROM outbox_event WHERE event_id = 'e-1'", |found| found.unfinished, 1),
        ("DELETE FROM copy WHERE event_id = 'e-2'", |found| found.sent_unseen, 1),
        ("INSERT INTO copy (event_id, body) VALUES ('e-9', '{\"n\": 9}')", |found| found.phantoms, 1),
        ("UPDATE copy SET body = '{\"n\": 7}' WHERE event_id = 'e-2'", |found| found.changed, 1),
        ("UPDATE copy SET id = 9 WHERE event_id = 'e-2'", |found| found.out_of_order, 1),
        ("UPDATE copy SET partition_number = 1 WHERE event_id = 'e-3'", |found| found.out_of_order, 1),
        ("DELETE FROM effect WHERE number = 1", |found| found.markers_alone, 1),
        ("DELETE FROM consumed_operation WHERE business_key = 'event:1'", |found| found.effects_alone, 1),
        ("UPDATE effect SET amount = 11 WHERE number = 1", |found| found.effects_changed, 1),
        ("UPDATE effect SET user_id = 3 WHERE number = 2", |found| found.effects_changed, 1),
        ("INSERT INTO consign_dead_delivery VALUES (1)", |found| found.put_aside, 1),
        ("INSERT INTO consign_conflict VALUES (1)", |found| found.put_aside, 1),
    ];
    for (damage, seen, times) in DAMAGES {
        let found = findings(damage).await;

        assert_eq!(seen(&found), *times, "{damage}: {found:?}");
        assert!(!found.is_clean(), "{damage}");
    }
}
