//! `consign reconcile` with records that the user's service writes, and with events that it cannot verify.

use serde_json::Value;

use super::pushes::{Handler, pushing};
use super::reconcile::{WORK, counts, lines, reconcile};
use crate::harness::child::drain;
use crate::harness::command::{run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

const MARK: &str = "INSERT INTO consumed_operation (consumer_name, business_key, event_id)";

fn uuid(number: u32) -> String {
    format!("abcdef00-0000-4000-8000-{number:012}")
}

/// Returns a producer with the external consumer `billing`. It has sent the events 1 to 6, a day apart.
async fn producer(keys: &str) -> Deployment {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!(
        "{WORK}[[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'audit'\nexternal = true\n{keys}"
    ));
    let rows = (1..=6)
        .map(|n| format!("('{}', 'Billed', '{{\"order\":{n}}}', 'SENT', '2020-01-0{n} 00:00:00')", uuid(n)));
    let rows = rows.collect::<Vec<_>>().join(", ");
    deployment
        .run(&format!(
            "INSERT INTO outbox_event (event_id, event_type, payload, status, created_at) VALUES {rows}"
        ))
        .await;
    deployment
}

pub fn absolute_url(deployment: &Deployment) -> String {
    let folder = deployment.config.parent().unwrap().display();
    deployment.store_url().replace("sqlite:", &format!("sqlite:{folder}/"))
}

fn check(deployment: &Deployment, code: i32) -> Value {
    reconcile(deployment, "--check billing", code)["checks"][0].take()
}

fn missing(check: &Value) -> Vec<String> {
    lines(&check["discrepancies"], &["event_id"])
}

/// `columns` has column types, each with the SQL value for a `{uuid}`, its `{hex}` digits or the `{order}`.
async fn a_table_in_another_database_is_matched(database: Database, columns: &[(&str, &str)]) {
    let billing = Deployment::new(database, Broker::Embedded).await;
    let deployment = producer("").await;
    // No column of numbers or UUIDs can store this event's keys.
    deployment
        .run(
            r#"INSERT INTO outbox_event (event_id, event_type, payload, status, created_at)
           VALUES ('ignored', 'Viewed', '{"order":99999999999}', 'SENT', '2020-01-09 00:00:00')"#,
        )
        .await;
    let config = deployment.read_config();
    for (index, (column, value)) in columns.iter().enumerate() {
        // A clean-up job has removed the first record, and only another listener has the fourth event.
        let rows = [2, 3, 4, 5, 6].map(|n| {
            let value = value.replace("{uuid}", &uuid(n)).replace("{hex}", &uuid(n).replace('-', ""));
            format!(
                "('{}', {})",
                if n == 4 { "other" } else { "a:b?" },
                value.replace("{order}", &n.to_string())
            )
        });
        billing
            .run(&format!(
                "CREATE TABLE done{index} (listener VARCHAR(9), id {column}, PRIMARY KEY (listener, id));
             INSERT INTO done{index} VALUES {}",
                rows.join(", ")
            ))
            .await;
        let key = if *value == "{order}" { "{order}" } else { "{event_id}" };
        deployment.write_config(&format!(
            "{config}key = '{key}'\nbind.order = {{ pointer = '/order', type = 'integer' }}\n\
             applied = {{ database = 'billing', table = 'done{index}', key = '{{id}}', where = \"listener = 'a:b?'\" }}\n\
             [database.billing]\nurl = '{}'", absolute_url(&billing)
        ));

        let check = check(&deployment, 3);

        assert_eq!((counts(&check), missing(&check)), ([7, 4, 1, 0, 0, 2], vec![uuid(4)]), "{column}");
        assert_eq!(lines(&check["unmatched_events"], &["event_id"]), ["ignored"], "{column}");
    }

    billing.run(&format!("CREATE TABLE plain (id TEXT); INSERT INTO plain VALUES ('{}')", uuid(5))).await;
    deployment.write_config(&format!(
        "{config}applied = {{ database = 'billing', table = 'plain', key = '{{id}}' }}\n\
         [database.billing]\nurl = '{}'",
        absolute_url(&billing)
    ));
    let unindexed = check(&deployment, 0);
    billing.run(unindexed["not_verified"].as_str().unwrap().split_once(": run ").unwrap().1).await;
    assert_eq!(missing(&check(&deployment, 3)), [uuid(6)]);
    billing.run("DROP TABLE plain").await;
    assert_contains(
        check(&deployment, 1)["not_verified"].as_str().unwrap(),
        &["plain does not exist", "`applied`"],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_on_sqlite_is_matched() {
    let columns = [("TEXT", "'{uuid}'"), ("INTEGER", "{order}"), ("BLOB", "x'{hex}'")];
    a_table_in_another_database_is_matched(Database::Sqlite, &columns).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_table_on_mysql_is_matched() {
    let columns = [("CHAR(36)", "UPPER('{uuid}')"), ("INT", "{order}"), ("BINARY(16)", "x'{hex}'")];
    a_table_in_another_database_is_matched(Database::MySql, &columns).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_table_on_postgres_is_matched() {
    let columns =
        [("UUID", "'{uuid}'"), ("CHAR(40)", "'{uuid}'"), ("INT", "{order}"), ("NUMERIC(9, 2)", "{order}")];
    a_table_in_another_database_is_matched(Database::Postgres, &columns).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_suggested_index_is_built_concurrently_also_on_partitions() {
    let billing = Deployment::new(Database::Postgres, Broker::Embedded).await;
    billing
        .run(
            "CREATE TABLE plain (id TEXT); CREATE TABLE parted (id TEXT, day INT) PARTITION BY LIST (day);
             CREATE TABLE day1 PARTITION OF parted FOR VALUES IN (1); CREATE TABLE rest PARTITION OF parted DEFAULT",
        )
        .await;
    for (table, builds) in [("plain", 1), ("parted", 2)] {
        billing.run(&format!("INSERT INTO {table} (id) VALUES ('{}')", uuid(5))).await;
        let deployment = producer(&format!(
            "applied = {{ database = 'billing', table = '{table}', key = '{{id}}' }}\n[database.billing]\nurl = '{}'",
            billing.store_url()
        ))
        .await;

        let unindexed = check(&deployment, 0);
        let (_, statements) = unindexed["not_verified"].as_str().unwrap().split_once(": run ").unwrap();
        for statement in statements.split("; ") {
            billing.run(statement).await;
        }

        assert_eq!(statements.matches("CONCURRENTLY").count(), builds, "{statements}");
        assert_eq!(missing(&check(&deployment, 3)), [uuid(6)]);
    }
    // The last statement has adopted the partition's index, and has not built another.
    assert_eq!(billing.number("SELECT COUNT(*) FROM pg_index WHERE indrelid = 'rest'::regclass").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_at_the_edge_of_a_clean_up_is_not_missing() {
    let deployment = producer("applied = { table = 'done', key = '{id}' }").await;
    let rows = [2, 4, 6].map(|n| format!("('{}')", uuid(n))).join(", ");
    deployment.run(&format!("CREATE TABLE done (id TEXT PRIMARY KEY); INSERT INTO done VALUES {rows}")).await;

    let report = reconcile(&deployment, "--check billing --grace 36h", 3);

    assert_eq!(missing(&report["checks"][0]), [uuid(5)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_from_code_are_matched_by_event_id_and_the_rest_is_unmatched() {
    let billing = Deployment::on_sqlite_and_embedded().await;
    let keys =
        format!("applied.database = 'billing'\n[database.billing]\nurl = '{}'", absolute_url(&billing));
    let deployment = producer(&keys).await;
    let rows = [1, 2, 3, 5, 6].map(|n| format!("('billing', 'sale:{n}', '{}')", uuid(n))).join(", ");
    billing
        .run(&format!("{MARK} VALUES {rows}; UPDATE consumed_operation SET applied_at = {{long_ago}}"))
        .await;

    let scanned = check(&deployment, 0);
    billing.run("CREATE INDEX by_event ON consumed_operation (event_id)").await;

    assert_eq!(lines(&scanned["unmatched_events"], &["event_id"]), [uuid(4)]);
    assert_eq!(scanned["not_verified"], Value::Null);
    assert_eq!(check(&deployment, 0), scanned);
    billing.run("UPDATE consumed_operation SET event_id = NULL").await;
    run_command(&["reconcile"], &deployment.config).assert_stdout(0, &["billing: not verified: no marker"]);
    deployment.replace_in_config(
        "external = true",
        "external = true\nkey = 'sale:{n}'\nbind.n = { pointer = '/order', type = 'integer' }",
    );
    assert_eq!(missing(&check(&deployment, 3)), [uuid(4)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outbox_that_deletes_sent_events_is_not_verified() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!("{WORK}[[outbox]]\non_sent = 'delete'"));

    run_command(&["reconcile"], &deployment.config)
        .assert_stdout(0, &["points-award: not verified", "retention_days"]);

    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let page = Client::of(&program).await.until("/reconcile", "not verified: ").await;
    assert!(page.contains("deletes sent events") && !page.contains("consistent"), "{page}");
}

/// Each event takes `rows` rows of the outbox.
async fn an_accepted_push_without_a_marker_is_repaired(deployment: Deployment, handler: Handler, rows: u32) {
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    let program = Child::start("run", &deployment.config, &[]);
    for number in 1..=2 {
        deployment.insert_event(&format!("e-{number}"), "Billed", "{}").await;
        deployment.until_sent(WAIT_LIMIT, number * rows).await;
    }
    let ids = handler.ids();
    let mark =
        async |id: &str| deployment.run(&format!("{MARK} VALUES ('billing:pushed', '{id}', '{id}')")).await;
    assert_contains(check(&deployment, 0)["not_verified"].as_str().unwrap(), &["no record", "`applied`"]);
    mark(&ids[0]).await;

    let repaired = reconcile(&deployment, "--repair --yes", 3);
    deployment.until_sent(WAIT_LIMIT, 2 * rows).await;
    drain(program).await;

    assert_eq!(lines(&repaired["repairs"], &["key", "result"]), ["e-2 done"]);
    assert_eq!(handler.ids()[2..], ids[1..]);
    mark(&ids[1]).await;
    let check = check(&deployment, 0);
    assert_eq!((counts(&check), &check["not_verified"]), ([2, 2, 0, 0, 0, 0], &Value::Null));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_push_from_a_queue_is_repaired() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    an_accepted_push_without_a_marker_is_repaired(deployment, handler, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_push_from_a_named_outbox_is_repaired() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.write_config(&format!(
        "{}[[outbox]]\nname = 'shop'\n[[consumer]]\nname = 'billing'\npush_to = '{}'",
        base_config(&deployment.store_url()),
        handler.url
    ));
    set_up(&deployment.config);
    an_accepted_push_without_a_marker_is_repaired(deployment, handler, 1).await;
}
