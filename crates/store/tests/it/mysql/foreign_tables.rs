//! Tables, views and indexes that other projects created on MySQL or MariaDB.

use consign_core::finding::Finding;
use consign_core::ports::{OutboxStore, StoreError};
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping, Statuses};
use consign_store::mysql::{Outbox, PayloadColumn, Schema};
use consign_store::status::UNTAKEN_MAX;
use sqlx::AssertSqlSafe;

use crate::findings::errors;
use crate::mysql::files::counted;
use crate::mysql::server::{Bench, Server, claim, ids, request};
use crate::site::outbox_on;

on_both_servers!(
    a_producer_in_another_time_zone_is_detected_by_future_timestamps,
    an_index_without_the_id_serves_only_where_the_id_is_the_primary_key,
    an_index_on_other_columns_is_renamed_and_kept,
    millisecond_timestamps_are_accepted,
    an_updatable_view_works_as_an_outbox,
    a_numeric_status_column_requires_numeric_status_values,
    tables_of_public_projects_work_after_the_suggested_fixes,
    finding_unclaimable_rows_does_not_scan_a_large_table,
);

fn codes(findings: &[Finding]) -> Vec<&str> {
    findings.iter().map(|finding| finding.code).collect()
}

/// `hasura/graphql-engine#10308`: the ORM writes UTC while the server runs at -05:00.
async fn a_producer_in_another_time_zone_is_detected_by_future_timestamps(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    let at = |zone| outbox_on(bench.in_zone(zone));
    let insert = "INSERT INTO outbox_event (event_id, event_type, payload, available_at, created_at)
                  VALUES ('e-1', 'T', '{}', UTC_TIMESTAMP(6), UTC_TIMESTAMP(6))";
    bench.run(insert).await;
    let relay = at("-05:00");

    let found = errors(relay.findings().await);

    let [finding] = &found[..] else { panic!("{found:#?}") };
    assert_eq!(finding.code, "outbox-time-zone");
    assert!(finding.text.contains("4 h 59 min") && finding.text.ends_with("\"e-1\""), "{finding:#?}");
    assert!(finding.fix.contains("store.time_zone") && finding.fix.contains("+00:00"), "{finding:#?}");
    assert!(ids(&claim(&relay, 10).await).is_empty());
    let relay = at("+00:00");
    assert_eq!(errors(relay.findings().await), []);
    assert_eq!(ids(&claim(&relay, 10).await), ["e-1"]);
}

/// `InnoDB` appends the primary key to every index, but the primary key is not always the event id.
async fn an_index_without_the_id_serves_only_where_the_id_is_the_primary_key(server: Server) {
    let bench = Bench::contract(server).await;
    let narrow = "ALTER TABLE outbox_event DROP KEY idx_pending, ADD KEY due (status, available_at)";
    bench.run(narrow).await;
    assert!(!codes(&errors(bench.outbox().findings().await)).contains(&"outbox-index"));

    bench
        .run(
            "ALTER TABLE outbox_event DROP PRIMARY KEY, ADD UNIQUE KEY (event_id), \
             ADD id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST",
        )
        .await;
    bench.fill(200).await;
    assert!(codes(&errors(bench.outbox().findings().await)).contains(&"outbox-index"));

    bench.migrate(PayloadColumn::LongBlob).await;
    bench.run("ANALYZE TABLE outbox_event").await;
    assert_eq!(errors(bench.outbox().findings().await), []);
    // Each claimer gets its own rows. With a sort, the first would have locked them all.
    let first = bench.outbox();
    let second = bench.outbox();
    let (first, second) = tokio::join!(first.claim(request(10)), second.claim(request(10)));
    assert_eq!([first.unwrap().claims.len(), second.unwrap().claims.len()], [10, 10]);
}

async fn an_index_on_other_columns_is_renamed_and_kept(server: Server) {
    let bench = Bench::contract(server).await;
    bench
        .run("ALTER TABLE outbox_event DROP KEY idx_pending, ADD KEY idx_pending (status, created_at)")
        .await;

    bench.migrate(PayloadColumn::LongBlob).await;

    assert_eq!(errors(bench.outbox().findings().await), []);
    let columns = "SELECT GROUP_CONCAT(COLUMN_NAME ORDER BY SEQ_IN_INDEX) FROM information_schema.STATISTICS \
                   WHERE TABLE_SCHEMA = DATABASE() AND INDEX_NAME = 'idx_pending_before'";
    assert_eq!(bench.text(columns).await.as_deref(), Some("status,created_at"));
    assert!(bench.migrate(PayloadColumn::LongBlob).await.is_empty());
}

/// Prisma creates timestamps with millisecond precision.
async fn millisecond_timestamps_are_accepted(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    let precise = |digits: u32| {
        let date = format!("DATETIME({digits}) NOT NULL DEFAULT CURRENT_TIMESTAMP({digits})");
        format!("ALTER TABLE outbox_event MODIFY available_at {date}, MODIFY created_at {date}")
    };
    bench.run(&precise(3)).await;
    assert_eq!(errors(bench.outbox().findings().await), []);

    bench.run(&precise(0)).await;
    let found = errors(bench.outbox().findings().await);
    assert_eq!(codes(&found), ["outbox-date-precision", "outbox-date-precision"]);
    assert!(found[0].text.contains("whole seconds"), "{found:#?}");
}

async fn an_updatable_view_works_as_an_outbox(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    bench.run("RENAME TABLE outbox_event TO message").await;
    bench.run("CREATE VIEW outbox_event AS SELECT * FROM message").await;
    bench.run("INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('e-1', 'T', '{}')").await;

    assert_eq!(errors(bench.outbox().findings().await), []);
    assert_eq!(bench.migrate(PayloadColumn::LongBlob).await, Vec::<String>::new());
    assert_eq!(ids(&claim(&bench.outbox(), 10).await), ["e-1"]);

    bench
        .run("CREATE OR REPLACE VIEW outbox_event AS SELECT event_id, event_type, payload FROM message")
        .await;
    let schema = Schema::new(bench.database()).with_outbox(OutboxMapping::default(), PayloadColumn::Json);
    let refusal = schema.plan().await.expect_err("a view is not extended").to_string();
    assert!(refusal.ends_with("add the missing columns to the view"), "{refusal}");
}

/// The server converts any non-numeric string to 0, so a purge of SENT rows could delete pending ones.
async fn a_numeric_status_column_requires_numeric_status_values(server: Server) {
    let bench = Bench::contract(server).await;
    bench.run("ALTER TABLE outbox_event MODIFY status INT NOT NULL DEFAULT 0").await;

    let refusal = bench.outbox().status().await.expect_err("text statuses do not fit a numeric column");
    let found = errors(bench.outbox().findings().await);

    assert!(matches!(&refusal, StoreError::Schema(text) if text.contains("`statuses`")), "{refusal}");
    assert!(found.iter().any(|finding| finding.fix.contains("`statuses`")), "{found:#?}");
    let numbers = [("NEW", "0"), ("SENDING", "1"), ("SENT", "2"), ("DEAD", "3"), ("DISCARDED", "3000000000")];
    let mapping = OutboxMapping::default().with_statuses(Statuses::new(numbers).expect("valid statuses"));
    let outbox = Outbox::new(bench.database(), mapping, "relay-test");
    let [finding] = &errors(outbox.findings().await)[..] else {
        panic!("expected one error, for the last number being too large")
    };
    bench.run(&finding.fix).await;
    assert_eq!(errors(outbox.findings().await), []);
}

/// An application's table, its outbox mapping, and a row as the application writes it.
struct Adopted {
    table: &'static str,
    columns: &'static [(&'static str, &'static str)],
    statuses: &'static [(&'static str, &'static str)],
    insert: &'static str,
}

/// Modelled on public schemas: `imirazimi/ice` (a three-value ENUM), `DiiwzZ/TBS_PG` (a boolean), a Prisma
/// outbox with a nullable next attempt, and one with numeric timestamps. Id types are tested separately.
async fn tables_of_public_projects_work_after_the_suggested_fixes(server: Server) {
    for Adopted { table, columns, statuses, insert } in [
        Adopted {
            table: "id VARCHAR(36) COLLATE utf8mb4_bin PRIMARY KEY, topic VARCHAR(255) NOT NULL, payload TEXT NOT NULL,
                status ENUM('pending','sent','failed') NOT NULL DEFAULT 'pending',
                created_at DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6), INDEX idx_status (status)",
            columns: &[("event_id", "id"), ("event_type", "topic")],
            statuses: &[("NEW", "pending"), ("SENT", "sent"), ("DEAD", "failed")],
            insert: "(id, topic, payload) VALUES ('e-1', 'T', '{}')",
        },
        Adopted {
            table: "id VARCHAR(36) COLLATE utf8mb4_bin PRIMARY KEY, event_type VARCHAR(50) NOT NULL, payload TEXT NOT NULL,
                processed BOOLEAN NOT NULL DEFAULT FALSE, created_at TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6),
                INDEX idx_pending (processed)",
            columns: &[("event_id", "id"), ("status", "processed")],
            statuses: &[("NEW", "0"), ("SENT", "1"), ("SENDING", "2"), ("DEAD", "3"), ("DISCARDED", "4")],
            insert: "(id, event_type, payload) VALUES ('e-1', 'T', '{}')",
        },
        Adopted {
            table: "id VARCHAR(191) COLLATE utf8mb4_bin PRIMARY KEY, type VARCHAR(191) NOT NULL, payload JSON NOT NULL,
                status ENUM('pending','processing','sent','failed') NOT NULL DEFAULT 'pending',
                attempts INTEGER NOT NULL DEFAULT 0, nextAttemptAt DATETIME(3) NULL, lastError TEXT NULL,
                createdAt DATETIME(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3), INDEX (status, createdAt)",
            columns: &[
                ("event_id", "id"),
                ("event_type", "type"),
                ("available_at", "nextAttemptAt"),
                ("created_at", "createdAt"),
                ("last_error", "lastError"),
            ],
            statuses: &[("NEW", "pending"), ("SENDING", "processing"), ("SENT", "sent"), ("DEAD", "failed")],
            insert: "(id, type, payload) VALUES ('e-1', 'T', '{}')",
        },
        Adopted {
            table: "id VARCHAR(36) COLLATE utf8mb4_bin PRIMARY KEY, event_name VARCHAR(255) NOT NULL, event_payload JSON NOT NULL,
                created_at INT NOT NULL, processed_at INT NULL, status VARCHAR(20) NOT NULL",
            // The finding about `created_at` recommends mapping a new column.
            columns: &[
                ("event_id", "id"),
                ("event_type", "event_name"),
                ("payload", "event_payload"),
                ("created_at", "created_on"),
            ],
            statuses: &[("NEW", "todo")],
            insert: "(id, event_name, event_payload, created_at, status) VALUES ('e-1', 'T', '{}', 1767225600, 'todo')",
        },
    ] {
        let bench = Bench::new(server).await;
        bench.run(&format!("CREATE TABLE outbox_event ({table}) CHARSET utf8mb4")).await;
        bench.run(&format!("INSERT INTO outbox_event {insert}")).await;
        let mapping = OutboxMapping::default().with_statuses(Statuses::new(statuses.iter().copied()).expect("valid statuses"));
        let mapping = columns.iter().fold(mapping, |mapping, (column, actual)| {
            mapping.with_column(column, Identifier::column(actual).expect("a name")).expect("a column")
        });
        let schema = Schema::new(bench.database()).with_outbox(mapping.clone(), PayloadColumn::Json);
        schema.apply().await.unwrap_or_else(|error| panic!("{table}: {error}"));
        let outbox = Outbox::new(bench.database(), mapping, "relay-test");

        for finding in errors(outbox.findings().await) {
            bench.run(&finding.fix).await;
        }

        assert_eq!(errors(outbox.findings().await), [], "{table}");
        assert_eq!(ids(&claim(&outbox, 10).await), ["e-1"], "{table}");
        bench.run(&format!("INSERT INTO outbox_event {}", insert.replace("e-1", "e-2"))).await;
        assert_eq!(ids(&claim(&outbox, 10).await), ["e-2"], "{table}");
    }
}

async fn finding_unclaimable_rows_does_not_scan_a_large_table(server: Server) {
    const ROWS: i64 = 40_000;
    let bench = Bench::migrated(server, PayloadColumn::LongBlob).await;
    let tens = "WITH RECURSIVE ten (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM ten WHERE n < 9)";
    for status in ["NEW", "SENT", "pending", "archived"] {
        bench
            .run(&format!(
                "INSERT INTO outbox_event (event_id, event_type, status, available_at, created_at) {tens}
                 SELECT CONCAT('{status}', a.n, b.n, c.n, d.n), 'T', '{status}', NOW(6) - INTERVAL a.n SECOND, NOW(6)
                 FROM ten a, ten b, ten c, ten d"
            ))
            .await;
    }
    bench.run("ANALYZE TABLE outbox_event").await;
    assert_eq!(bench.number("SELECT COUNT(*) FROM outbox_event").await, ROWS);
    let mut session = bench.another_session().await;
    let statements = bench.outbox().statements(&MarkerMapping::default(), &["after"]).await.unwrap();
    let searches: Vec<_> = statements.iter().filter(|(name, _)| name.starts_with("untaken_")).collect();
    assert_eq!(searches.len(), 8);

    for (name, statement) in searches {
        for status in ["DEAD", "NEW", "archived", "pending", "zzz"] {
            let select = statement.parameters.iter().fold(
                sqlx::query(AssertSqlSafe(statement.sql.as_str())),
                |select, name| {
                    if name == "limit" { select.bind(UNTAKEN_MAX) } else { select.bind(status) }
                },
            );
            let read = counted(&mut session, select).await.1;
            let limit = if *name == "untaken_word" { 10 } else { 3 * i64::from(UNTAKEN_MAX) };
            assert!(read < limit, "{name} read {read} entries of {ROWS} rows for {status}");
        }
    }
}
