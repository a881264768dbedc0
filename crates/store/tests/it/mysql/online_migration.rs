//! Migrating a table that an application is using.

use consign_store::Rebuilds;
use consign_store::mapping::OutboxMapping;
use consign_store::mysql::{Database, PayloadColumn, Schema};

use crate::mysql::rewriting_proxy;
use crate::mysql::server::{Bench, Server, claim, ids};

on_both_servers!(
    adopting_a_table_rebuilds_nothing_and_breaks_no_statement,
    a_rebuild_is_announced_and_can_be_declined,
    a_row_that_would_be_too_large_is_explained,
);

/// The outbox table from Debezium's documentation, with consign's column names.
const CREATE: &str =
    "CREATE TABLE outbox_event (event_id VARCHAR(255) PRIMARY KEY, aggregate_type VARCHAR(255),
    aggregate_id VARCHAR(255), event_type VARCHAR(255), payload JSON) CHARSET utf8mb4";

fn schema(database: Database) -> Schema {
    Schema::new(database).with_outbox(OutboxMapping::default(), PayloadColumn::Json)
}

async fn adopting_a_table_rebuilds_nothing_and_breaks_no_statement(server: Server) {
    let bench = Bench::new(server).await;
    bench.run(CREATE).await;
    let mut values = "'e-1', 'order', '1', 'T', '{}'".to_owned();
    if server == Server::MySql {
        // A test below covers tables that lack these timestamp columns.
        bench.run("ALTER TABLE outbox_event ADD available_at DATETIME(6), ADD created_at DATETIME(6)").await;
        values += ", NOW(6), NOW(6)";
    }
    bench.run("CREATE TABLE archive LIKE outbox_event").await;
    // A rebuilt table gets a new id.
    let catalog = if server == Server::MySql { "INNODB_TABLES" } else { "INNODB_SYS_TABLES" };
    let id = format!(
        "SELECT TABLE_ID FROM information_schema.{catalog} WHERE NAME = '{}/outbox_event'",
        bench.name
    );
    let before = bench.number(&id).await;
    let schema = schema(bench.database()).with_order();

    let notes = schema.migration().await.unwrap().notes;
    let ran = schema.apply_with(Rebuilds::Refused).await.unwrap();

    assert!(matches!(&notes[..], [note] if note.contains("gains invisible columns")), "{notes:?}");
    assert!(ran[0].contains("ALGORITHM = INSTANT") && ran[2].contains("LOCK = NONE"), "{ran:#?}");
    assert_eq!(bench.number(&id).await, before);
    bench.run(&format!("INSERT INTO outbox_event VALUES ({values})")).await;
    bench.run("INSERT INTO archive SELECT * FROM outbox_event").await;
    assert_eq!(ids(&claim(&bench.outbox(), 1).await), ["e-1"]);
}

async fn a_rebuild_is_announced_and_can_be_declined(server: Server) {
    let mut cases = vec![
        ("ADD FULLTEXT words (event_type)", true, "FULLTEXT index, and writes to it are blocked"),
        (
            "DROP PRIMARY KEY, MODIFY event_id CHAR(36), MODIFY aggregate_id INT, ENGINE = MyISAM",
            true,
            "MyISAM",
        ),
        // The index leaves a hidden column behind, which shows only when the server rejects the change.
        (
            "ADD FULLTEXT words (event_type); ALTER TABLE outbox_event DROP KEY words",
            false,
            "cannot change it online",
        ),
    ];
    if server == Server::MariaDb {
        cases.push(("ADD size INT AS (LENGTH(event_type)) VIRTUAL, ADD KEY (size)", true, "virtual column"));
    }
    let bench = Bench::new(server).await;
    let schema = schema(bench.database());
    for (change, foreseen, reason) in cases {
        bench
            .run(&format!("DROP TABLE IF EXISTS outbox_event; {CREATE}; ALTER TABLE outbox_event {change}"))
            .await;
        let planned = schema.migration().await.unwrap();
        assert_eq!(planned.steps[0].rebuild.is_some(), foreseen, "{change}");

        let refusal = schema.apply_with(Rebuilds::Refused).await.unwrap_err().to_string();

        assert!(refusal.contains(reason) && refusal.contains("--yes"), "{refusal}");
        assert_eq!(schema.migration().await.unwrap(), planned, "the table must be unchanged");
        schema.apply().await.unwrap();
        assert_eq!(schema.plan().await, Ok(Vec::new()), "{change}");
    }
}

async fn a_row_that_would_be_too_large_is_explained(server: Server) {
    let bench = Bench::new(server).await;
    bench.run(&format!("{CREATE}; ALTER TABLE outbox_event MODIFY payload VARCHAR(15000)")).await;

    let refusal = schema(bench.database()).apply().await.unwrap_err().to_string();

    assert!(
        refusal.contains("cannot add columns to outbox_event") && refusal.contains("to TEXT"),
        "{refusal}"
    );
    bench.run("ALTER TABLE outbox_event MODIFY payload TEXT").await;
    schema(bench.database()).apply().await.unwrap();
}

/// In such an INSERT, MySQL gives invisible timestamp columns no default, so the event would never become
/// due.
#[tokio::test]
#[ignore = "needs MySQL"]
async fn timestamps_with_defaults_stay_visible_and_the_statements_that_break_are_named() {
    let bench = Bench::new(Server::MySql).await;
    bench.run(CREATE).await;
    let schema = schema(bench.database());

    let notes = schema.migration().await.unwrap().notes;
    schema.apply_with(Rebuilds::Refused).await.unwrap();

    assert!(matches!(&notes[..], [note] if note.contains("INSERT INTO outbox_event VALUES")), "{notes:?}");
    let unlisted = sqlx::raw_sql("INSERT INTO outbox_event VALUES ('e-1', 'order', '1', 'T', '{}')");
    assert!(unlisted.execute(&bench.pool).await.is_err());
    bench.run("INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('e-2', 'T', '{}')").await;
    assert_eq!(ids(&claim(&bench.outbox(), 9).await), ["e-2"]);
}

/// A proxy makes the server skip the syntax that requires MySQL 8.0.23.
#[tokio::test]
#[ignore = "needs MySQL"]
async fn a_server_without_invisible_columns_gets_no_optional_columns() {
    let bench = Bench::new(Server::MySql).await;
    bench.run(CREATE).await;
    let older = |sql: &str| sql.contains("/*!80023").then(|| sql.replace("/*!80023", "/*!99999"));
    let schema = schema(rewriting_proxy::database(&bench, older).await);

    let notes = schema.migration().await.unwrap().notes;
    let ran = schema.apply().await.unwrap();

    assert!(matches!(&notes[..], [note] if note.contains("INSERT INTO outbox_event VALUES")), "{notes:?}");
    assert!(ran.iter().all(|statement| !statement.contains("consign_room")), "{ran:#?}");
    bench.run("ALTER TABLE outbox_event DROP consign_delay").await;
    assert_eq!(schema.plan().await, Ok(Vec::new()), "an upgrade adds no visible column");
    bench.run("DROP TABLE outbox_event").await;
    assert!(!schema.apply().await.unwrap()[0].contains("consign_room"));
}
