//! The switch from Debezium's table: `init`, the first start, producers that delete, and the copy trigger.

use consign_testkit::waiting::poll;
use serde_json::{Value, json};

use crate::harness::child::drain;
use crate::harness::command::{in_parallel, run_command, run_json, set_up};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, random_name};
use crate::web::Client;

const ROWS: &str = "SELECT COUNT(*) FROM outboxevent";

/// Creates Debezium's table, and the config that `init` writes for it with an embedded queue. `keys` are added to
/// `[outbox.append_only]`.
async fn deploy(database: Database, keys: &str) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let (id, payload) = if database == Database::Postgres { ("UUID", "JSONB") } else { ("CHAR(36)", "TEXT") };
    deployment.run(&format!(
        "CREATE TABLE outboxevent (id {id} PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, aggregateid VARCHAR(255), \
         type VARCHAR(255) NOT NULL, payload {payload}, tenant INT DEFAULT 7)"
    ))
    .await;
    run_command(
        &[
            "init",
            "--database",
            &deployment.store_url(),
            "--broker",
            &deployment.broker.url(),
            "--ordered=no",
            "--yes",
        ],
        &deployment.config,
    )
    .assert_success();
    deployment.replace_in_config("[outbox.append_only]", &format!("[outbox.append_only]\n{keys}"));
    deployment
}

/// Returns the codes of `doctor`'s errors and warnings about the two tables.
fn finding_codes(deployment: &Deployment) -> Vec<String> {
    let report: Value =
        serde_json::from_str(&run_command(&["doctor", "--json"], &deployment.config).stdout).unwrap();
    let codes = report["findings"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap());
    codes
        .filter(|code| code.starts_with("append-only-") || code.starts_with("retry-"))
        .map(Into::into)
        .collect()
}

fn source_status(deployment: &Deployment) -> Value {
    run_json(&["status"], &deployment.config, 0)["outbox"][0]["append_only"].take()
}

fn id(number: u32) -> String {
    format!("00000000-0000-4000-8000-{number:012}")
}

/// Inserts rows with the longest names that the table allows.
fn insert(numbers: impl IntoIterator<Item = u32>, payload: &str) -> String {
    let long = "x".repeat(255);
    let rows = numbers
        .into_iter()
        .map(|number| format!("('{}', '{long}', '{long}', '{long}', {payload})", id(number)));
    let rows = rows.collect::<Vec<_>>().join(", ");
    format!("INSERT INTO outboxevent (id, aggregatetype, aggregateid, type, payload) VALUES {rows};")
}

/// What Debezium's Quarkus extension does by default.
fn insert_and_delete(number: u32, payload: &str) -> String {
    format!(
        "BEGIN; {} DELETE FROM outboxevent WHERE id = '{}'; COMMIT;",
        insert([number], payload),
        id(number)
    )
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn existing_rows_wait_for_a_choice_and_later_rows_are_published() {
    for (database, choice, other, published) in [
        (Database::MySql, "delete", "publish", &[3][..]),
        (Database::Postgres, "publish", "delete", &[1, 2, 3]),
    ] {
        let deployment = deploy(database, "").await;
        let config = &deployment.config;
        deployment.run(&insert([1, 2], "'{}'")).await;
        assert_eq!(finding_codes(&deployment), ["append-only-table"]);
        set_up(config);
        assert_eq!(finding_codes(&deployment), ["append-only-not-adopted"]);
        let relay = Child::start("relay", config, &[]);
        relay.until_logged(WAIT_LIMIT, "consign adopt").await;
        assert_eq!(
            (&source_status(&deployment)["waiting"], &source_status(&deployment)["adopted"]),
            (&json!(2), &json!(false))
        );
        run_command(&["adopt", "--existing-rows", "delete"], config).assert_rejected(2, &["--yes"]);
        assert_eq!(deployment.number(ROWS).await, 2);

        let adopted = run_json(&["adopt", "--existing-rows", choice, "--yes", "--actor", "ana"], config, 0);
        deployment.run(&insert([3], "NULL")).await;

        assert_eq!(adopted["deleted"], 3 - published.len());
        run_command(&["adopt", "--existing-rows", other, "--yes"], config)
            .assert_rejected(1, &["already adopted"]);
        assert_eq!(run_json(&["adopt", "--existing-rows", choice, "--yes"], config, 0)["changed"], false);
        deployment.until(WAIT_LIMIT, ROWS, 0).await;
        drain(relay).await;
        let ids = deployment
            .embedded_queue()
            .lines("SELECT DISTINCT message_id FROM consign_queue_message ORDER BY 1")
            .await;
        assert_eq!(ids, published.iter().copied().map(id).collect::<Vec<_>>());
        assert_eq!(deployment.lines("SELECT actor FROM consign_audit").await, ["ana"]);
        assert_eq!(finding_codes(&deployment), [""; 0]);
        run_command(&["replay", "--id", &id(3)], config).assert_stderr(0, &["are not kept"]);
        deployment.run(&insert([4], "NULL")).await;
        // A trace gives up on a query after 2 s.
        for (number, text) in [(3, "are not kept"), (4, "waits in outboxevent")] {
            let shows = async || {
                run_command(&["trace", &id(number)], config).unwrapped().stdout.contains(text).then_some(())
            };
            poll(WAIT_LIMIT, WAIT_LIMIT / 100, shows).await.expect(text);
        }
    }
}

async fn producers_that_delete_are_reported_and_rollbacks_are_not(database: Database) {
    const RECORDED: &str = "SELECT MAX(deleted_rows) FROM consign_foreign_delete";
    let deployment = deploy(database, "").await;
    let config = &deployment.config;
    set_up(config);
    deployment.run(&insert_and_delete(0, "NULL")).await;
    let warns = async || (finding_codes(&deployment) == ["append-only-deletes"]).then_some(());
    poll(WAIT_LIMIT, WAIT_LIMIT / 20, warns).await.expect("doctor warns before the first start");
    let relay = Child::start("relay", config, &[("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")]);
    let mut vanished = 1;
    let mut delete_until_recorded_beyond = async |known: i64| {
        let producing = poll(3 * WAIT_LIMIT, WAIT_LIMIT / 40, async || {
            vanished += 1;
            deployment.run(&insert_and_delete(0, "NULL")).await;
            Some(deployment.number(RECORDED).await).filter(|recorded| *recorded > known)
        });
        let recorded = producing.await.expect("the relay detects the producer");
        assert!(recorded <= vanished, "{recorded} rows are reported, but only {vanished} were lost");
        recorded
    };

    let recorded = delete_until_recorded_beyond(0).await;
    deployment.run(&format!("BEGIN; {0} ROLLBACK; {0}", insert(1..400, "NULL"))).await;
    deployment.until(WAIT_LIMIT, ROWS, 0).await;
    let recorded = delete_until_recorded_beyond(recorded).await;
    // The look that recorded last may have begun before the relay deleted its own rows.
    delete_until_recorded_beyond(recorded).await;

    relay.until_logged(WAIT_LIMIT, "another program deletes rows").await;
    deployment.run("UPDATE consign_foreign_delete SET deleted_rows = 9000").await;
    Client::of(&relay).await.until("/metrics", "state=\"deleted_by_others\"} 9").await;
    drain(relay).await;
    assert!(source_status(&deployment)["deleted_by_others"].as_u64().unwrap() >= 9000);
    assert_eq!(finding_codes(&deployment), ["append-only-rows-deleted"]);
    deployment.run("DELETE FROM consign_foreign_delete").await;
    assert_eq!(finding_codes(&deployment), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn producers_that_delete_are_reported() {
    let on = producers_that_delete_are_reported_and_rollbacks_are_not;
    in_parallel!(on(Database::MySql), on(Database::Postgres));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_copy_trigger_keeps_the_events_of_producers_that_delete_in_order() {
    const COMPETING: &str = "mode = \"competing\"";
    const ORDERED: &str = "mode = \"ordered\"";
    for (database, payload) in
        [(Database::MySql, "not JSON"), (Database::MariaDb, "é"), (Database::Postgres, "[\"é\"]")]
    {
        let deployment = deploy(database, "header_columns.tenant = \"tenant\"").await;
        let config = &deployment.config;
        let offer = run_command(&["migrate", "--print"], config).stdout;
        assert!(offer.contains("--copy-trigger") && !offer.contains("CREATE TRIGGER"), "{offer}");
        deployment.replace_in_config(COMPETING, ORDERED);
        run_command(&["migrate"], config).assert_rejected(2, &["--copy-trigger"]);
        deployment.replace_in_config(ORDERED, COMPETING);

        deployment.run(&run_command(&["migrate", "--print", "--copy-trigger"], config).stdout).await;
        deployment.replace_in_config(COMPETING, ORDERED);
        deployment.replace_in_config(
            "[outbox.append_only]\nheader_columns.tenant = \"tenant\"\ntable = \"outboxevent\"",
            "",
        );
        set_up(config);
        deployment
            .run(&(insert_and_delete(2, &format!("'{payload}'")) + &insert_and_delete(1, "NULL")))
            .await;

        let relay = Child::start("relay", config, &[]);
        deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 2).await;
        drain(relay).await;
        let select = "SELECT message_id || CAST(body AS TEXT) FROM consign_queue_message WHERE headers LIKE '%tenant%7%' ORDER BY id";
        assert_eq!(deployment.embedded_queue().lines(select).await, [id(2) + payload, id(1)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL (--full)"]
async fn missing_rights_and_a_narrow_retry_table_are_reported_until_they_are_fixed() {
    let deployment = deploy(Database::MySql, "").await;
    let config = &deployment.config;
    set_up(config);
    run_command(&["adopt", "--existing-rows", "publish"], config).assert_success();
    let user = format!("u{}", random_name());
    deployment.run(&format!("CREATE USER {user}; GRANT SELECT, UPDATE ON * TO {user}")).await;
    deployment.replace_in_config("root@", &format!("{user}@"));
    let before = finding_codes(&deployment);
    let counters = "performance_schema.table_io_waits_summary_by_table";
    deployment.run(&format!("GRANT DELETE ON outboxevent TO {user}; GRANT INSERT ON outbox_event TO {user}; GRANT SELECT ON {counters} TO {user}")).await;
    let after = finding_codes(&deployment);
    deployment.replace_in_config(&format!("{user}@"), "root@");
    deployment.run(&format!("DROP USER {user}")).await;
    assert_eq!(before, ["append-only-rights", "append-only-rights", "append-only-counters"]);
    assert_eq!(after, [""; 0]);

    // An event without a route has to move to the retry table.
    deployment.replace_in_config("event_type = \"*\"", "event_type = \"Other\"");
    deployment
        .run(&format!("ALTER TABLE outbox_event MODIFY event_type VARCHAR(64); {}", insert([1], "'x'")))
        .await;
    let relay = Child::start("relay", config, &[]);
    poll(WAIT_LIMIT, WAIT_LIMIT / 100, async || (source_status(&deployment)["passed_by"] == 1).then_some(()))
        .await
        .expect("passed by");
    drain(relay).await;
    assert_eq!(finding_codes(&deployment), ["append-only-passed-by", "retry-table-narrow"]);
    deployment.run("ALTER TABLE outbox_event MODIFY event_type VARCHAR(255)").await;
    let relay = Child::start("relay", config, &[]);
    deployment.until(3 * WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event", 1).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_passed_by", 0).await;
    drain(relay).await;
    assert_eq!(finding_codes(&deployment), [""; 0]);
}

/// Publishes the same rows directly, and through the copy trigger.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_copy_trigger_makes_the_same_messages_as_the_relay() {
    const HEADERS: [&str; 6] = ["NULL", "''", "'null'", "'[]'", r#"'{"a":"é"}'"#, r#"'{"tenant":"own"}'"#];
    const MESSAGES: &str =
        "SELECT message_id || CAST(body AS TEXT) || headers FROM consign_queue_message ORDER BY message_id";
    for database in [Database::MySql, Database::MariaDb, Database::Postgres] {
        let keys =
            "header_columns.tenant = 'tenant'\ncolumns.headers = 'headers'\ncolumns.created_at = 'created'";
        let deployment = deploy(database, keys).await;
        let config = &deployment.config;
        deployment.run("ALTER TABLE outboxevent ADD headers TEXT, ADD created TIMESTAMP(6) NULL").await;
        if database != Database::Postgres {
            deployment.run("ALTER TABLE outboxevent MODIFY payload TEXT CHARACTER SET latin1").await;
        }
        deployment.replace_in_config("\"outbox_event\"", "'r2$$b'");
        set_up(config);
        run_command(&["adopt", "--existing-rows", "publish"], config).assert_success();
        let publish = async || {
            for (number, headers) in (1..).zip(HEADERS) {
                let values =
                    format!("'{}', 'order', '1', 'Paid', '[\"Müller\"]', NULL, {headers}", id(number));
                deployment
                    .run(&format!("INSERT INTO outboxevent VALUES ({values}, '2026-03-01 08:00:00.5')"))
                    .await;
            }
            let relay = Child::start("relay", config, &[]);
            deployment
                .embedded_queue()
                .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_queue_message", 6)
                .await;
            drain(relay).await;
            let messages = deployment.embedded_queue().lines(MESSAGES).await;
            deployment.embedded_queue().run("DELETE FROM consign_queue_message").await;
            messages
        };
        let direct = publish().await;

        deployment.run(&run_command(&["migrate", "--print", "--copy-trigger"], config).stdout).await;
        deployment.replace_in_config(&format!("[outbox.append_only]\n{keys}\ntable = \"outboxevent\""), "");
        run_command(&["migrate"], config).assert_success();

        assert_eq!(publish().await, direct, "{database:?}");
        let dated = "SELECT COUNT(*) FROM r2$$b WHERE created_at = '2026-03-01 08:00:00.5'";
        assert_eq!(deployment.number(dated).await, 6, "{database:?}");
    }
}
