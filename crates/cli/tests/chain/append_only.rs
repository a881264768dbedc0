//! The switch from Debezium's table: `init`, the first start, producers that delete, and the copy trigger.

use std::any::Any;
use std::path::PathBuf;

use consign_testkit::mysql::{self, Server};
use consign_testkit::postgres;
use consign_testkit::sql::Sql;
use consign_testkit::waiting::poll;
use serde_json::{Value, json};
use sqlx::SqlitePool;

use crate::harness::{Child, random_name};
use crate::operations::site::drain;
use crate::post::{SOON, document, must, run, set_up};
use crate::web::Client;

const ROWS: &str = "SELECT COUNT(*) FROM outboxevent";

/// Debezium's table, and the config that `init` writes for it with an embedded queue.
struct Switch {
    sql: Sql,
    config: PathBuf,
    _resources: (Box<dyn Any>, tempfile::TempDir),
}

impl Switch {
    /// `None` is PostgreSQL. `keys` are added to `[outbox.append_only]`.
    async fn on(server: Option<Server>, keys: &str) -> Self {
        let (sql, url, database): (_, _, Box<dyn Any>) = if let Some(server) = server {
            let database = mysql::TestDatabase::new(server).await;
            (Sql::MySql(database.pool.clone()), database.url(), Box::new(database))
        } else {
            let database = postgres::TestDatabase::new().await;
            (Sql::Postgres(database.pool.clone()), database.url(), Box::new(database))
        };
        let (id, payload) = if server.is_some() { ("CHAR(36)", "TEXT") } else { ("UUID", "JSONB") };
        sql.run(&format!(
            "CREATE TABLE outboxevent (id {id} PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, aggregateid VARCHAR(255), \
             type VARCHAR(255) NOT NULL, payload {payload}, tenant INT DEFAULT 7)"
        ))
        .await;
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("consign.toml");
        must(&["init", "--database", &url, "--broker", "embedded:q.db", "--yes"], &config);
        let switch = Self { sql, config, _resources: (database, folder) };
        switch.change("[outbox.append_only]", &format!("[outbox.append_only]\n{keys}"));
        switch
    }

    fn change(&self, old: &str, new: &str) {
        let text = std::fs::read_to_string(&self.config).unwrap();
        assert!(text.contains(old), "{text}");
        std::fs::write(&self.config, text.replace(old, new)).unwrap();
    }

    /// Returns the codes of `doctor`'s errors and warnings about the two tables.
    fn complaints(&self) -> Vec<String> {
        let report: Value = serde_json::from_str(&run(&["doctor", "--json"], &self.config).stdout).unwrap();
        let codes = report["findings"].as_array().unwrap().iter().map(|it| it["code"].as_str().unwrap());
        codes
            .filter(|code| code.starts_with("append-only-") || code.starts_with("retry-"))
            .map(Into::into)
            .collect()
    }

    fn status(&self) -> Value {
        document(&["status"], &self.config, 0)["outbox"][0]["append_only"].take()
    }

    fn queue(&self) -> Sql {
        let file = format!("sqlite:{}", self.config.with_file_name("q.db").display());
        Sql::Sqlite(SqlitePool::connect_lazy(&file).unwrap())
    }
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
    for (server, choice, other, published) in
        [(Some(Server::MySql), "delete", "publish", &[3][..]), (None, "publish", "delete", &[1, 2, 3])]
    {
        let switch = Switch::on(server, "").await;
        let Switch { sql, config, .. } = &switch;
        sql.run(&insert([1, 2], "'{}'")).await;
        assert_eq!(switch.complaints(), ["append-only-table"]);
        set_up(config);
        assert_eq!(switch.complaints(), ["append-only-not-adopted"]);
        let relay = Child::start("relay", config, &[]);
        relay.until_logged(SOON, "consign adopt").await;
        assert_eq!((&switch.status()["waiting"], &switch.status()["adopted"]), (&json!(2), &json!(false)));
        run(&["adopt", "--existing-rows", "delete"], config).assert_rejected(2, &["--yes"]);
        assert_eq!(sql.number(ROWS).await, 2);

        let adopted = document(&["adopt", "--existing-rows", choice, "--yes", "--actor", "ana"], config, 0);
        sql.run(&insert([3], "NULL")).await;

        assert_eq!(adopted["deleted"], 3 - published.len());
        run(&["adopt", "--existing-rows", other, "--yes"], config).assert_rejected(1, &["already adopted"]);
        assert_eq!(document(&["adopt", "--existing-rows", choice, "--yes"], config, 0)["changed"], false);
        sql.until(SOON, ROWS, 0).await;
        drain(relay).await;
        let ids =
            switch.queue().lines("SELECT DISTINCT message_id FROM consign_queue_message ORDER BY 1").await;
        assert_eq!(ids, published.iter().copied().map(id).collect::<Vec<_>>());
        assert_eq!(sql.lines("SELECT actor FROM consign_audit").await, ["ana"]);
        assert_eq!(switch.complaints(), [""; 0]);
        run(&["replay", "--id", &id(3)], config).assert_stderr(0, &["are not kept"]);
        sql.run(&insert([4], "NULL")).await;
        // A trace gives up on a query after 2 s.
        for (number, text) in [(3, "are not kept"), (4, "waits in outboxevent")] {
            let shows = async || run(&["trace", &id(number)], config).stdout.contains(text).then_some(());
            poll(SOON, SOON / 100, shows).await.expect(text);
        }
    }
}

async fn producers_that_delete_are_reported_and_rollbacks_are_not(server: Option<Server>) {
    const RECORDED: &str = "SELECT MAX(deleted_rows) FROM consign_foreign_delete";
    let switch = Switch::on(server, "").await;
    let Switch { sql, config, .. } = &switch;
    set_up(config);
    sql.run(&insert_and_delete(0, "NULL")).await;
    let warns = async || (switch.complaints() == ["append-only-deletes"]).then_some(());
    poll(SOON, SOON / 20, warns).await.expect("doctor warns before the first start");
    let relay = Child::start("relay", config, &[("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")]);
    let mut vanished = 1;
    let mut delete_until_recorded_beyond = async |known: i64| {
        let producing = poll(3 * SOON, SOON / 40, async || {
            vanished += 1;
            sql.run(&insert_and_delete(0, "NULL")).await;
            Some(sql.number_or_zero(RECORDED).await).filter(|recorded| *recorded > known)
        });
        let recorded = producing.await.expect("the relay detects the producer");
        assert!(recorded <= vanished, "{recorded} rows are reported, but only {vanished} were lost");
        recorded
    };

    let recorded = delete_until_recorded_beyond(0).await;
    sql.run(&format!("BEGIN; {0} ROLLBACK; {0}", insert(1..400, "NULL"))).await;
    sql.until(SOON, ROWS, 0).await;
    let recorded = delete_until_recorded_beyond(recorded).await;
    // The look that recorded last may have begun before the relay deleted its own rows.
    delete_until_recorded_beyond(recorded).await;

    relay.until_logged(SOON, "another program deletes rows").await;
    sql.run("UPDATE consign_foreign_delete SET deleted_rows = 9000").await;
    Client::of(&relay).await.until("/metrics", "state=\"deleted_by_others\"} 9").await;
    drain(relay).await;
    assert!(switch.status()["deleted_by_others"].as_u64().unwrap() >= 9000);
    assert_eq!(switch.complaints(), ["append-only-rows-deleted"]);
    sql.run("DELETE FROM consign_foreign_delete").await;
    assert_eq!(switch.complaints(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn producers_that_delete_are_reported() {
    let on = producers_that_delete_are_reported_and_rollbacks_are_not;
    tokio::join!(on(Some(Server::MySql)), on(None));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_copy_trigger_keeps_the_events_of_producers_that_delete_in_order() {
    for (server, payload) in
        [(Some(Server::MySql), "not JSON"), (Some(Server::MariaDb), "é"), (None, "[\"é\"]")]
    {
        let switch = Switch::on(server, "header_columns.tenant = \"tenant\"").await;
        let Switch { sql, config, .. } = &switch;
        let offer = run(&["migrate", "--print"], config).stdout;
        assert!(offer.contains("--copy-trigger") && !offer.contains("CREATE TRIGGER"), "{offer}");
        switch.change("[store]", "relay.mode = \"ordered\"\n[store]");
        run(&["migrate"], config).assert_rejected(2, &["--copy-trigger"]);
        switch.change("relay.mode", "#relay.mode");

        sql.run(&run(&["migrate", "--print", "--copy-trigger"], config).stdout).await;
        switch.change("#relay.mode", "relay.mode");
        switch
            .change("[outbox.append_only]\nheader_columns.tenant = \"tenant\"\ntable = \"outboxevent\"", "");
        set_up(config);
        sql.run(&(insert_and_delete(2, &format!("'{payload}'")) + &insert_and_delete(1, "NULL"))).await;

        let relay = Child::start("relay", config, &[]);
        sql.until(SOON, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 2).await;
        drain(relay).await;
        let select = "SELECT message_id || CAST(body AS TEXT) FROM consign_queue_message WHERE headers LIKE '%tenant%7%' ORDER BY id";
        assert_eq!(switch.queue().lines(select).await, [id(2) + payload, id(1)]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn missing_rights_and_a_narrow_retry_table_are_reported_until_they_are_fixed() {
    let switch = Switch::on(Some(Server::MySql), "").await;
    let Switch { sql, config, .. } = &switch;
    set_up(config);
    must(&["adopt", "--existing-rows", "publish"], config);
    let user = format!("u{}", random_name());
    sql.run(&format!("CREATE USER {user}; GRANT SELECT, UPDATE ON * TO {user}")).await;
    switch.change("root@", &format!("{user}@"));
    let before = switch.complaints();
    let counters = "performance_schema.table_io_waits_summary_by_table";
    sql.run(&format!("GRANT DELETE ON outboxevent TO {user}; GRANT INSERT ON outbox_event TO {user}; GRANT SELECT ON {counters} TO {user}")).await;
    let after = switch.complaints();
    switch.change(&format!("{user}@"), "root@");
    sql.run(&format!("DROP USER {user}")).await;
    assert_eq!(before, ["append-only-rights", "append-only-rights", "append-only-counters"]);
    assert_eq!(after, [""; 0]);

    // An event without a route has to move to the retry table.
    switch.change("event_type = \"*\"", "event_type = \"Other\"");
    sql.run(&format!("ALTER TABLE outbox_event MODIFY event_type VARCHAR(64); {}", insert([1], "'x'"))).await;
    let relay = Child::start("relay", config, &[]);
    poll(SOON, SOON / 100, async || (switch.status()["passed_by"] == 1).then_some(()))
        .await
        .expect("passed by");
    drain(relay).await;
    assert_eq!(switch.complaints(), ["append-only-passed-by", "retry-table-narrow"]);
    sql.run("ALTER TABLE outbox_event MODIFY event_type VARCHAR(255)").await;
    let relay = Child::start("relay", config, &[]);
    sql.until(3 * SOON, "SELECT COUNT(*) FROM outbox_event", 1).await;
    sql.until(SOON, "SELECT COUNT(*) FROM consign_passed_by", 0).await;
    drain(relay).await;
    assert_eq!(switch.complaints(), [""; 0]);
}

/// Publishes the same rows directly, and through the copy trigger.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_copy_trigger_makes_the_same_messages_as_the_relay() {
    const HEADERS: [&str; 6] = ["NULL", "''", "'null'", "'[]'", r#"'{"a":"é"}'"#, r#"'{"tenant":"own"}'"#];
    const MESSAGES: &str =
        "SELECT message_id || CAST(body AS TEXT) || headers FROM consign_queue_message ORDER BY message_id";
    for server in [Some(Server::MySql), Some(Server::MariaDb), None] {
        let keys =
            "header_columns.tenant = 'tenant'\ncolumns.headers = 'headers'\ncolumns.created_at = 'created'";
        let switch = Switch::on(server, keys).await;
        let Switch { sql, config, .. } = &switch;
        sql.run("ALTER TABLE outboxevent ADD headers TEXT, ADD created TIMESTAMP(6) NULL").await;
        if server.is_some() {
            sql.run("ALTER TABLE outboxevent MODIFY payload TEXT CHARACTER SET latin1").await;
        }
        switch.change("\"outbox_event\"", "'r2$$b'");
        set_up(config);
        must(&["adopt", "--existing-rows", "publish"], config);
        let publish = async || {
            for (number, headers) in (1..).zip(HEADERS) {
                let values =
                    format!("'{}', 'order', '1', 'Paid', '[\"Müller\"]', NULL, {headers}", id(number));
                sql.run(&format!("INSERT INTO outboxevent VALUES ({values}, '2026-03-01 08:00:00.5')")).await;
            }
            let relay = Child::start("relay", config, &[]);
            switch.queue().until(SOON, "SELECT COUNT(*) FROM consign_queue_message", 6).await;
            drain(relay).await;
            let messages = switch.queue().lines(MESSAGES).await;
            switch.queue().run("DELETE FROM consign_queue_message").await;
            messages
        };
        let direct = publish().await;

        sql.run(&run(&["migrate", "--print", "--copy-trigger"], config).stdout).await;
        switch.change(&format!("[outbox.append_only]\n{keys}\ntable = \"outboxevent\""), "");

        assert_eq!(publish().await, direct, "{server:?}");
        let dated = "SELECT COUNT(*) FROM r2$$b WHERE created_at = '2026-03-01 08:00:00.5'";
        assert_eq!(sql.number(dated).await, 6, "{server:?}");
    }
}
