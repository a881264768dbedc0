//! Migrations.

use consign_store::mapping::{Identifier, OutboxMapping};
use consign_store::mysql::{PayloadColumn, Schema};

use crate::findings::with_code;
use crate::mysql::server::{Bench, CONTRACT_OUTBOX, Server, claim, ids};

on_both_servers!(
    an_existing_table_keeps_its_rows_and_gains_nullable_columns,
    key_columns_distinguish_case_accents_and_spaces,
    the_payload_column_has_the_requested_type,
    records_of_an_earlier_version_are_extended,
);

async fn an_existing_table_keeps_its_rows_and_gains_nullable_columns(server: Server) {
    let bench = Bench::contract(server).await;
    bench.insert("old").await;
    bench.run("ALTER TABLE outbox_event DROP KEY idx_pending").await;

    let statements = bench.migrate(PayloadColumn::Json).await;

    let altered = statements.iter().filter(|statement| statement.starts_with("ALTER TABLE")).count();
    assert_eq!(altered, 3, "expected one ALTER per table and one for the index: {statements:#?}");
    let shape = bench.outbox().shape().await.expect("the table can be inspected");
    for added in ["headers", "route_key", "last_error", "last_outcome", "sent_at", "business_key"] {
        assert!(shape.column(added).is_some_and(|column| column.nullable), "{added}");
    }
    assert!(!shape.has("sequence"), "existing rows would be numbered in arbitrary order");
    assert_eq!(ids(&claim(&bench.outbox(), 1).await), ["old"]);
    bench.insert("new").await;
    assert_eq!(
        ids(&claim(&bench.outbox(), 1).await),
        ["new"],
        "producers that name their columns still work"
    );
    assert_eq!(bench.migrate(PayloadColumn::Json).await, Vec::<String>::new());
}

/// `unkeyed/unkey#4091` and `matrixorigin/matrixone#28164`: some collations treat different keys as equal.
async fn key_columns_distinguish_case_accents_and_spaces(server: Server) {
    let bench = Bench::migrated(server, PayloadColumn::Json).await;
    for key in ["Order:42", "order:42", "\u{d6}rder:42", "order:42 "] {
        bench.insert(key).await;
        let marker =
            format!("INSERT INTO consumed_operation (consumer_name, business_key) VALUES ('c', '{key}')");
        bench.run(&marker).await;
    }

    assert_eq!(bench.number("SELECT COUNT(*) FROM outbox_event").await, 4);
    let same = "SELECT COUNT(*) FROM consumed_operation WHERE business_key = 'order:42'";
    assert_eq!(bench.number(same).await, 1);
    assert_eq!(claim(&bench.outbox(), 10).await.claims.len(), 4);
}

async fn the_payload_column_has_the_requested_type(server: Server) {
    let bench = Bench::new(server).await;
    let table = Identifier::table("other_outbox").expect("a valid name");
    let mapping = OutboxMapping::new(table);
    let bytes = Schema::new(bench.database()).with_outbox(mapping, PayloadColumn::LongBlob);
    bytes.apply().await.expect("the migration succeeds");
    bench.run(CONTRACT_OUTBOX).await;

    let declared = |table: &str| {
        format!(
            "SELECT data_type FROM information_schema.columns WHERE table_schema = '{}' AND table_name = '{table}' AND column_name = 'payload'",
            bench.name
        )
    };

    assert_eq!(bench.text(&declared("other_outbox")).await.as_deref(), Some("longblob"));
    let json = if server == Server::MySql { "json" } else { "longtext" };
    assert_eq!(bench.text(&declared("outbox_event")).await.as_deref(), Some(json));
}

/// The conflict and dead-letter tables from before they had id columns.
const EARLIER_RECORDS: [&str; 2] = [
    "CREATE TABLE consign_conflict (
        consumer_name VARCHAR(128) NOT NULL, business_key VARCHAR(512) NOT NULL, content_digest CHAR(64) NOT NULL,
        event_id VARCHAR(255) NULL, existing_event_id VARCHAR(255) NULL, comparison TEXT NOT NULL,
        existing TEXT NOT NULL, source VARCHAR(255) NOT NULL, payload MEDIUMBLOB NOT NULL,
        payload_bytes BIGINT NOT NULL, `count` BIGINT NOT NULL, first_seen_at DATETIME(6) NOT NULL,
        last_seen_at DATETIME(6) NOT NULL, resolved_at DATETIME(6) NULL, resolution VARCHAR(255) NULL,
        PRIMARY KEY (consumer_name, business_key, content_digest)) ENGINE = InnoDB CHARSET = utf8mb4",
    "CREATE TABLE consign_dead_delivery (
        consumer_name VARCHAR(128) NOT NULL, content_digest CHAR(64) NOT NULL, business_key VARCHAR(255) NULL,
        message_id VARCHAR(255) NULL, message_type VARCHAR(255) NULL, source VARCHAR(255) NOT NULL,
        reason VARCHAR(1024) NOT NULL, headers TEXT NULL, payload MEDIUMBLOB NOT NULL,
        payload_bytes BIGINT NOT NULL, `count` BIGINT NOT NULL, first_seen_at DATETIME(6) NOT NULL,
        last_seen_at DATETIME(6) NOT NULL, resolved_at DATETIME(6) NULL, resolution VARCHAR(255) NULL,
        PRIMARY KEY (consumer_name, content_digest)) ENGINE = InnoDB CHARSET = utf8mb4",
];

async fn records_of_an_earlier_version_are_extended(server: Server) {
    let bench = Bench::contract(server).await;
    for table in EARLIER_RECORDS {
        bench.run(table).await;
    }
    for key in ["a", "b"] {
        for (table, own_columns, own_values) in [
            ("consign_conflict", "comparison, existing", "'', ''"),
            ("consign_dead_delivery", "reason", "''"),
        ] {
            let insert = format!(
                "INSERT INTO {table} (consumer_name, business_key, content_digest, source, payload, payload_bytes, `count`,
                     first_seen_at, last_seen_at, {own_columns})
                 VALUES ('c', '{key}', '{key}', '', 'x', 1, 1, NOW(6), NOW(6), {own_values})"
            );
            bench.run(&insert).await;
        }
    }
    let outdated = async || with_code(bench.inbox().findings().await, "inbox-table-outdated").len();
    assert_eq!(outdated().await, 2);

    let statements = bench.migrate(PayloadColumn::Json).await;

    let altered = statements.iter().filter(|text| text.starts_with("ALTER TABLE `consign_")).count();
    assert_eq!(altered, 2, "one step per table: {statements:#?}");
    assert_eq!(bench.migrate(PayloadColumn::Json).await, Vec::<String>::new());
    assert_eq!(outdated().await, 0);
    for table in ["consign_conflict", "consign_dead_delivery"] {
        let ids = format!("SELECT COUNT(DISTINCT id) FROM {table} WHERE payload = 'x'");
        assert_eq!(bench.number(&ids).await, 2, "{table}");
    }
    let conflicts = bench.inbox().conflicts(&consign_store::record::ConflictFilter::default()).await;
    assert_eq!(conflicts.expect("the rows can be listed").len(), 2);
}
