//! `consign preview`. `pollers.rs` compares its output with what real brokers deliver.

use crate::harness::command::{run_command, run_json, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Database, Deployment, path_text};

fn init(deployment: &Deployment, flags: &[&str]) -> String {
    let store = deployment.store_url();
    let arguments =
        [&["init", "--database", &store, "--broker", "embedded:queue.db", "--yes"], flags].concat();
    let output = run_command(&arguments, &deployment.config);
    output.assert_success();
    output.stdout
}

/// Creates a table of sent rows: one of the type Rare, and then 1,499 of the type Paid. Returns `init`'s output.
async fn deploy() -> (Deployment, String) {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment
        .run(
            "CREATE TABLE outbox (id INTEGER PRIMARY KEY, type TEXT, payload TEXT, sent_at TEXT);
             WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 1500)
             INSERT INTO outbox SELECT n, iif(n = 1, 'Rare', 'Paid'), json_object('order', 7000 + n), CURRENT_TIMESTAMP
             FROM numbers",
        )
        .await;
    let output = init(&deployment, &["--id-prefix", "n-"]);
    (deployment, output)
}

fn compute_payload(deployment: &Deployment, sql: &str) {
    deployment.replace_in_config(
        "columns.payload = \"payload\"",
        &format!("columns.payload = {{ sql = {sql:?} }}"),
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn init_and_preview_show_the_latest_message_of_each_type_and_write_nothing() {
    let (deployment, init_output) = deploy().await;
    let config = &deployment.config;

    let output = run_command(&["preview"], config);

    output.assert_stdout(
        0,
        &["Paid (event n-1500 of outbox)", "{\"order\":8500}", "Rare (event n-1 of outbox)"],
    );
    assert_eq!(output.stdout.matches("  destination").count(), 2);
    assert!(init_output.contains(&output.stdout), "{init_output}");
    assert_eq!(deployment.lines("SELECT name FROM sqlite_schema").await, ["outbox"]);
    assert!(!deployment.folder.path().join("queue.db").exists());
    assert_eq!(
        run_json(&["preview", "--id", "7"], config, 0)["messages"][0]["body"]["content"],
        "{\"order\":7007}"
    );
    run_command(&["preview", "--type", "None"], config).assert_rejected(1, &["found no event"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn compare_finds_the_row_of_an_old_message_and_names_the_setting() {
    let (deployment, _) = deploy().await;
    let old = deployment.write_file("old.json", r#"{"data": {"order": 8234}, "at": "2025-01-01"}"#);
    let compare = |flags: &[&str]| {
        run_command(&[&["preview", "--compare", path_text(&old)], flags].concat(), &deployment.config)
    };

    compare(&[]).assert_stdout(3, &["n-1234", "json_object('data', json(payload))", "it lacks /at"]);
    compute_payload(&deployment, "json_object('at', date('now'), 'data', json(payload))");
    compare(&[]).assert_stdout(3, &["n-1234", "body /at", "a duplicate or a replay can differ"]);
    compare(&["--ignore", "/at"]).assert_stdout(0, &["n-1234", "read as a body alone"]);
    deployment.run("DELETE FROM outbox WHERE id = 1234").await;
    compare(&["--ignore", "/at"]).assert_stdout(3, &["body /data/order"]);
    compare(&["--shape"]).assert_success();
    run_command(&["preview", "--compare"], &deployment.config).assert_rejected(2, &["pass --compare FILE"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_with_50_000_unknown_fields_is_compared_without_a_setting() {
    let (deployment, _) = deploy().await;
    let mut body: serde_json::Value = (0..50_000).map(|number| (format!("f{number}"), number)).collect();
    body["order"] = 8234.into();
    let old = deployment.write_file("old.json", &body.to_string());

    let report = run_json(&["preview", "--id", "1234", "--compare", path_text(&old)], &deployment.config, 3);

    let first = &report["comparisons"][0]["differences"][0];
    assert!(first["part"] == "body /f0" && first["setting"].is_null(), "{first}");
}

/// `time` is the row's creation time as the poller sent it.
async fn check_suggested_settings(database: Database, payload_type: &str, time: &str) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment
        .run(&format!(
            r#"CREATE TABLE outbox (id INT PRIMARY KEY, type TEXT, tenant TEXT, payload {payload_type}, made TIMESTAMP NULL);
               INSERT INTO outbox VALUES (1, 'Paid', 'acme', '{{"order": 701}}', '2025-03-04 05:06:07'),
                                         (2, 'Sent', 'acme', '{{"order": 702}}', '2025-03-04 05:06:07')"#
        ))
        .await;
    deployment.write_config(&format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'all', bindings = ['*'] }}]\n\
         [[route]]\nevent_type = '*'\ndestination = 'main'\n[[outbox]]\nid_prefix = 'n-'\n\
         [outbox.source]\ntable = 'outbox'\nsent = 'delete'\ncolumns.event_type = 'type'\n",
        base_config(&deployment.store_url())
    ));
    let compare = |id: u32, kind: &str, code| {
        let old = serde_json::json!({
            "headers": { "__TypeId__": format!("shop.{kind}"), "x.tenant": "acme", "origin": "Ada's: shop?" },
            "body": { "data": { "order": 700 + id }, "meta": { "id": id.to_string(), "at": time, "version": 1 }, "pattern": kind },
        });
        let old = deployment.write_file("old.json", &old.to_string());
        run_json(&["preview", "--compare", path_text(&old)], &deployment.config, code)
    };

    let report = compare(1, "Paid", 3);

    for difference in report["comparisons"][0]["differences"].as_array().unwrap() {
        let setting = difference["setting"].as_str().unwrap_or_else(|| panic!("{difference}"));
        deployment.append_config(&format!("{setting}\n"));
    }
    // The settings also fit a message from which they were not inferred.
    compare(2, "Sent", 0);
    // MySQL's type JSON rounds a decimal when the row is inserted.
    if payload_type != "JSON" {
        deployment.run(r#"UPDATE outbox SET payload = '{"sum": 1.123456789012345670}'"#).await;
        assert!(run_command(&["preview", "--json"], &deployment.config).mentions("1.123456789012345670"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_suggested_settings_remove_the_differences_on_sqlite() {
    check_suggested_settings(Database::Sqlite, "TEXT", "2025-03-04 05:06:07").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL (--full)"]
async fn the_suggested_settings_remove_the_differences_on_servers() {
    for (database, payload_type) in [
        (Database::MySql, "JSON"),
        (Database::MySql, "TEXT"),
        (Database::Postgres, "JSONB"),
        (Database::Postgres, "BYTEA"),
    ] {
        check_suggested_settings(database, payload_type, "2025-03-04T05:06:07.000Z").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_envelope_that_would_hide_the_type_is_not_suggested() {
    let (deployment, _) = deploy().await;
    deployment.run("UPDATE outbox SET payload = json_set(payload, '$.kind', type)").await;
    deployment.replace_in_config("columns.event_type = \"type\"", "event_type_field = \"kind\"");
    let old = deployment.write_file("old.json", r#"{"data": {"order": 8234, "kind": "Paid"}}"#);

    let output = run_command(&["preview", "--compare", path_text(&old)], &deployment.config);

    output.assert_stdout(3, &["wraps the payload in the field \"data\""]);
    assert!(!output.mentions("json_object"), "{}", output.stdout);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_cannot_be_published_is_shown_beside_the_others_and_its_text_is_escaped() {
    let (deployment, _) = deploy().await;
    compute_payload(&deployment, "json(payload)");
    deployment.run("UPDATE outbox SET payload = '{' WHERE id = 1400; UPDATE outbox SET type = char(27) || '[2J' WHERE id = 9").await;

    let output = run_command(&["preview"], &deployment.config);

    output.assert_stdout(3, &["n-1400", "malformed JSON", "{\"order\":8500}", "\\u{1b}[2J (event n-9"]);
    assert!(!output.stdout.contains('\u{1b}'));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expression_where_none_can_stand_is_a_config_error() {
    let (deployment, _) = deploy().await;
    deployment.replace_in_config("[store]", "relay.mode = 'ordered'\n[store]");
    deployment.replace_in_config(
        "columns.event_id = \"id\"",
        "columns.event_id.sql = 'id'\ncolumns.aggregate_id.sql = 'id'\ncolumns.route_key.sq = 'id'\nproperty_columns.priorty = 'id'",
    );

    run_command(&["preview"], &deployment.config).assert_rejected(
        2,
        &[
            "cannot be an SQL expression",
            "no place in the order",
            "or an SQL expression such as",
            "\"priority\"",
        ],
    );
}

async fn consigns_own_table_is_previewed_before_and_after_its_creation(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    init(&deployment, &[]);
    run_command(&["preview"], config).assert_stdout(0, &["no events to show"]);
    set_up(config);

    deployment.insert_event("e-1", "OrderPaid", "[1]").await;
    deployment.insert_event("e-2", "OrderPaid", "[2]").await;

    let messages = &run_json(&["preview"], config, 0)["messages"];
    assert_eq!(messages.as_array().unwrap().len(), 1);
    assert_eq!(messages[0]["body"]["content"], "[2]");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordinary_outbox_is_previewed_on_sqlite() {
    consigns_own_table_is_previewed_before_and_after_its_creation(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL (--full)"]
async fn an_ordinary_outbox_is_previewed_on_servers() {
    consigns_own_table_is_previewed_before_and_after_its_creation(Database::MySql).await;
    consigns_own_table_is_previewed_before_and_after_its_creation(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn compare_warns_if_two_types_have_the_same_body() {
    let (deployment, _) = deploy().await;
    deployment.run("UPDATE outbox SET payload = '[1]' WHERE id IN (1, 1500)").await;
    let old = deployment.write_file("old.json", r#"{"topic": "Rare", "body": [1]}"#);
    let arguments = ["preview", "--compare", path_text(&old), "--type", "Paid"];

    run_command(&arguments[..3], &deployment.config).assert_stdout(0, &["a wrong route can look right"]);
    run_command(&arguments, &deployment.config).assert_stdout(3, &["set key = \"Rare\""]);
}

/// No broker is needed, because a comparison with a file does not connect.
#[cfg(all(feature = "aws", feature = "kafka"))]
#[tokio::test(flavor = "multi_thread")]
async fn compare_reports_another_partition_and_a_numeric_attribute() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment
        .run("CREATE TABLE outbox (id TEXT PRIMARY KEY, payload TEXT); INSERT INTO outbox VALUES ('5', '[]')")
        .await;
    let port = consign_testkit::servers::closed_port();
    for (destination, old, part) in [
        (
            format!("type = 'kafka', url = 'kafka://127.0.0.1:{port}'"),
            r#"{"topic": "t", "partition": 9, "offset": 0, "key": "5", "payload": "[]"}"#,
            "partition",
        ),
        (
            format!("type = 'sns', url = 'sns://us-east-1/123456789012?endpoint=http://127.0.0.1:{port}'"),
            r#"{"MessageId": "m", "Body": "[]", "MessageAttributes": {"n": {"DataType": "Number", "StringValue": "5"}}}"#,
            "header n",
        ),
    ] {
        deployment.write_config(&format!(
            "store.url = '{}'\ndestination.main = {{ {destination}, topic = [{{ name = 't' }}] }}\n\
             route = [{{ event_type = '*', destination = 'main', key = 't' }}]\n[[outbox]]\n\
             source = {{ table = 'outbox', sent = 'delete', columns.aggregate_id = 'id', header_columns.n = 'id' }}",
            deployment.store_url()
        ));
        let old = deployment.write_file("old.json", old);

        let report = run_json(&["preview", "--compare", path_text(&old)], &deployment.config, 3);

        assert_eq!(report["comparisons"][0]["differences"][0]["part"], part);
    }
}

#[cfg(feature = "aws")]
#[tokio::test(flavor = "multi_thread")]
async fn a_column_with_any_number_of_headers_gets_a_warning_on_sqs() {
    let (deployment, _) = deploy().await;
    let config = deployment.copy_parsed_config("sqs.toml", |config| {
        let keys = "type = 'sqs'\nurl = 'sqs://eu-west-1/123456789012?endpoint=http://127.0.0.1:1'\nqueue = [{ name = 'orders' }]";
        config["destination"]["main"] = keys.parse::<toml::Table>().unwrap().into();
        config["route"][0].as_table_mut().unwrap().insert("key".into(), "orders".into());
    });
    let warnings = || run_json(&["preview"], &config, 0)["warnings"].to_string();
    assert_eq!(warnings(), "[]");

    deployment.run("ALTER TABLE outbox ADD extra TEXT DEFAULT '{\"a\": \"1\"}'").await;
    let text = std::fs::read_to_string(&config).unwrap();
    let columns = "[outbox.source.columns]\n";
    std::fs::write(&config, text.replace(columns, &format!("{columns}headers = 'extra'\n"))).unwrap();

    assert!(warnings().contains("only five headers"), "{}", warnings());
}
