//! `consume --check` and `consume --dry-run` report problems on real servers and change nothing.

use std::path::{Path, PathBuf};

use serde_json::Value;
use sqlx::{Connection, SqliteConnection};

use super::points;
use crate::harness::command::{CommandOutput, run_command, set_up};
use crate::harness::{Broker, Deployment, assert_contains};

const PAID: &str = r#"{"orderId":42,"userId":7,"amount":10}"#;

fn found(document: &Value, code: &str) -> Vec<Value> {
    let lines = document["checks"].as_array().unwrap().iter();
    let all = lines.flat_map(|line| line["findings"].as_array().unwrap());
    all.filter(|finding| finding["code"] == code).cloned().collect()
}

fn line<'a>(document: &'a Value, subject: &str) -> &'a Value {
    let lines = document["checks"].as_array().unwrap();
    lines.iter().find(|line| line["subject"] == subject).unwrap_or_else(|| panic!("{subject}: {document:#}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn check_passes_a_correct_setup_and_consumes_nothing() {
    let deployment = Deployment::migrated().await;
    let text = points(&deployment, &Broker::RabbitMq.url()).replace(
        "delivery_limit = 50",
        "delivery_limit = 50\ndead_letter_strategy = \"at-least-once\"\noverflow = \"reject-publish\"",
    );
    let config = deployment.write_file("points.toml", &text);
    set_up(&config);

    let output = run_command(&["consume", "--check"], &config);

    assert_eq!(output.code, 0, "{}{}", output.stdout, output.stderr);
    let queue = format!("{}-points", deployment.name);
    let reads = format!("ok       points-award: reads queue {queue:?} on main\n");
    let binds = "ok       points-award statement 1: binds 2 values; rows expected: exactly 1\n";
    assert_contains(&output.stdout, &[&reads, binds]);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
    let document = run_command(&["consume", "--check", "--json"], &config).json();
    assert_eq!(document["errors"], 0);
    assert_eq!(line(&document, "points-award statement 1")["statement"], 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn check_reports_consumer_errors_with_fixes() {
    let deployment = Deployment::migrated().await;
    let good = points(&deployment, &Broker::RabbitMq.url());
    let guarded = format!(
        "{}[[consumer.statement]]\nsql = \"INSERT INTO nowhere (a) VALUES (:amount)\"\n\
         [consumer.guard]\nrule = \"apply_if_newer\"\naggregate = \"order:{{order_id}}\"\n",
        good.replace("SET points = points", "SET pointz = points").replace(
            "compare = [\"user_id\", \"amount\"]",
            "compare = [\"user_id\", \"amount\", \"currency\"]\ncompare_version = 2\n\
             bind.currency = { pointer = \"/currency\", type = \"string\" }"
        )
    );
    let config = deployment.write_file("bad.toml", &guarded);
    deployment.run("DROP TABLE consign_progress").await;
    deployment.run("ALTER TABLE consumed_operation MODIFY amount DOUBLE NULL").await;

    let output = run_command(&["consume", "--check", "--json"], &config);

    assert_eq!(output.code, 3, "{}{}", output.stdout, output.stderr);
    let document = output.json();
    for (code, text, fix) in [
        ("queue-missing", "does not exist on the broker", "consign topology apply"),
        ("comparison-column-missing", "currency, which consumer points-award compares", "consign migrate"),
        ("comparison-column-type", "rounds", "DECIMAL"),
        ("comparison-history", "version 1 would stop the consumer", "compare_history"),
        ("inbox-table-missing", "the table does not exist", "consign migrate"),
        ("statement-refused", "pointz", "statement's sql"),
        ("statement-refused", "nowhere", "statement's sql"),
    ] {
        let findings = found(&document, code);
        let fits = |finding: &&Value| {
            finding["text"].as_str().unwrap().contains(text) && finding["fix"].as_str().unwrap().contains(fix)
        };
        assert!(findings.iter().any(|finding| fits(&finding)), "{code}: {document:#}");
    }
    assert_eq!(line(&document, "points-award")["ok"], false);
    assert_eq!(line(&document, "points-award statement 2")["ok"], false);
    run_command(&["consume", "--check"], &config)
        .assert_stdout(3, &["error    points-award statement 2: ", "\n         fix: "]);
}

/// Brokers do not report their message size limit, so only a limit in the config can be checked.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn check_warns_if_messages_can_exceed_the_database_packet_limit() {
    let deployment = Deployment::migrated().await;
    let text = points(&deployment, &Broker::RabbitMq.url());
    let text = text.replace("type = \"rabbitmq\"\n", "type = \"rabbitmq\"\nmessage_bytes_max = 1073741824\n");
    let config = deployment.write_file("large.toml", &text);
    set_up(&config);

    let document = run_command(&["consume", "--check", "--json"], &config).json();

    let findings = found(&document, "message-larger-than-packet");
    let [finding] = &findings[..] else { panic!("{document:#}") };
    assert_eq!(finding["severity"], "warning");
    assert!(finding["text"].as_str().unwrap().contains("1073741824 bytes"), "{finding:#}");
}

fn dry_run(deployment: &Deployment, config: &Path, payload: &str, more: &[&str]) -> CommandOutput {
    let file = deployment.folder.path().join("message.json");
    std::fs::write(&file, payload).unwrap();
    let mut arguments = vec!["consume", "--json", "--dry-run", file.to_str().unwrap()];
    arguments.extend(more);
    run_command(&arguments, config)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn dry_run_shows_what_a_message_would_do_and_leaves_no_trace() {
    let deployment = Deployment::migrated().await;
    // A dry run needs no broker, so the URL names a closed port.
    let config = deployment.write_file("points.toml", &points(&deployment, "amqp://guest@127.0.0.1:1/%2f"));
    run_command(&["migrate"], &config).assert_success();

    let applied = dry_run(&deployment, &config, PAID, &[]);

    assert_eq!(applied.code, 0, "{}{}", applied.stdout, applied.stderr);
    let document = applied.json();
    assert_eq!(document["result"], "applied");
    assert_eq!(document["key"], "order:42:paid");
    assert_eq!(document["comparison"], "user_id=7, amount=10");
    assert_eq!(document["statements"][0]["rows"], 1);
    assert_eq!(document["statements"][0]["expected"], "exactly 1");
    assert_eq!(document["committed"], false);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
    assert_eq!(deployment.number("SELECT SUM(points) FROM points_account").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn dry_run_distinguishes_duplicates_conflicts_and_failures() {
    let deployment = Deployment::migrated().await;
    let config = deployment.write_file("points.toml", &points(&deployment, "amqp://guest@127.0.0.1:1/%2f"));
    run_command(&["migrate"], &config).assert_success();
    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount)
             VALUES ('points-award', 'order:42:paid', 'e-1', 7, 10)",
        )
        .await;

    for (payload, result, code, reason) in [
        (PAID, "duplicate", 0, "applied before"),
        (r#"{"orderId":42,"userId":7,"amount":11}"#, "conflict", 3, "amount=10"),
        (r#"{"orderId":43,"userId":6,"amount":10}"#, "refused", 3, "matched 0 rows, expected exactly 1"),
        (r#"{"orderId":"43","userId":7,"amount":10}"#, "refused", 3, "payload field /orderId is a string"),
        ("oops", "refused", 3, "the payload is not valid JSON"),
    ] {
        let output = dry_run(&deployment, &config, payload, &[]);

        assert_eq!(output.code, code, "{payload}: {}{}", output.stdout, output.stderr);
        let document = output.json();
        assert_eq!(document["result"], result, "{document:#}");
        assert!(document["reason"].as_str().unwrap().contains(reason), "{document:#}");
    }
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_conflict").await, 0);
    assert_eq!(deployment.number("SELECT SUM(points) FROM points_account").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn dry_run_evaluates_the_guard() {
    let deployment = Deployment::migrated().await;
    let text = format!(
        "{}[consumer.guard]\nrule = \"sequential\"\naggregate = \"order:{{order_id}}\"\n",
        points(&deployment, "amqp://guest@127.0.0.1:1/%2f")
    );
    let config = deployment.write_file("points.toml", &text);
    run_command(&["migrate"], &config).assert_success();
    let version = |version: &str| {
        let header = format!("consign-aggregate-version={version}");
        dry_run(&deployment, &config, PAID, &["--header", &header]).json()
    };

    assert_eq!(version("1")["result"], "applied");
    assert_eq!(version("2")["result"], "gap");
    deployment
        .run(
            "INSERT INTO consign_progress (consumer_name, aggregate, version, updated_at)
             VALUES ('points-award', 'order:42', 2, NOW(6))",
        )
        .await;

    assert_eq!(version("1")["result"], "stale");
    assert_eq!(version("2")["result"], "conflict", "a new key with the last applied version");
    assert_eq!(version("3")["result"], "applied");
    assert_eq!(version("3")["aggregate"], "order:42");
    assert_eq!(version("x")["result"], "refused");
    assert_eq!(dry_run(&deployment, &config, PAID, &[]).code, 3, "without a version");
    assert_eq!(deployment.number("SELECT version FROM consign_progress").await, 2);
}

/// Creates a folder with a SQLite config and its tables. `more` is appended to the consumer's config.
async fn on_sqlite(more: &str) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("consign.toml");
    let text = format!(
        r#"
[store]
url = "sqlite:points.db"
[destination.q]
type = "embedded"
path = "queue.db"
queue = [{{ name = "points-award", bindings = ["OrderPaid"] }}]
[[consumer]]
name = "points-award"
source = "q"
queue = "points-award"
key = "order:{{order_id}}:paid"
compare = ["user_id", "paid_at"]
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "decimal" }}
bind.paid_at = {{ pointer = "/paidAt", type = "timestamp" }}
{more}
[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount, paid_at = :paid_at WHERE user_id = :user_id"
"#
    );
    std::fs::write(&config, text).unwrap();
    run_command(&["migrate"], &config).assert_success();
    let mut connection =
        SqliteConnection::connect(&format!("sqlite:{}", folder.path().join("points.db").display()))
            .await
            .unwrap();
    sqlx::raw_sql(
        "CREATE TABLE points_account (user_id BIGINT PRIMARY KEY, points BIGINT, paid_at TEXT);
         INSERT INTO points_account VALUES (7, 0, NULL);
         INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, paid_at)
         VALUES ('points-award', 'order:1:paid', 'e-1', 7, '2026-01-31 23:00:00.5')",
    )
    .execute(&mut connection)
    .await
    .unwrap();
    connection.close().await.unwrap();
    (folder, config)
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_compares_timestamps_by_instant_on_sqlite() {
    let (folder, config) = on_sqlite("").await;
    let file = folder.path().join("message.json");
    let dry_run = |order: u32, at: &str| {
        let payload = format!(r#"{{"orderId":{order},"userId":7,"amount":1.5,"paidAt":"{at}"}}"#);
        std::fs::write(&file, payload).unwrap();
        run_command(&["consume", "--json", "--dry-run", file.to_str().unwrap()], &config).json()
    };

    let check = run_command(&["consume", "--check"], &config);
    assert_eq!(check.code, 0, "{}{}", check.stdout, check.stderr);
    assert_eq!(dry_run(1, "2026-02-01T08:00:00.500+09:00")["result"], "duplicate");
    assert_eq!(dry_run(1, "2026-01-31T23:00:00.501Z")["result"], "conflict");
    assert_eq!(dry_run(2, "2026-01-31T23:00:00Z")["statements"][0]["rows"], 1);
    assert_eq!(dry_run(2, "2026-01-31T23:00:00")["result"], "refused");
}

#[tokio::test(flavor = "multi_thread")]
async fn check_prepares_every_statement_on_sqlite() {
    let more = "[[consumer.statement]]\nsql = \"DELETE FROM points_accounts WHERE user_id = :user_id\"\n\
                [[consumer.statement]]\nsql = \"UPDATE points_account SET point = 1\"";
    let (_folder, config) = on_sqlite(more).await;

    let output = run_command(&["consume", "--check", "--json"], &config);

    assert_eq!(output.code, 3, "{}", output.stderr);
    let document = output.json();
    let texts: Vec<String> =
        found(&document, "statement-refused").iter().map(|finding| finding["text"].to_string()).collect();
    assert_eq!(texts.len(), 2, "{document:#}");
    assert!(texts[0].contains("points_accounts") && texts[1].contains("point"), "{texts:?}");
    assert_eq!(line(&document, "points-award statement 3")["ok"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_that_make_no_sense_together_are_usage_errors() {
    let (folder, config) = on_sqlite("").await;
    let missing = folder.path().join("nowhere.json");
    let missing = missing.to_str().unwrap();

    for (arguments, code, text) in [
        (&["consume", "--check", "--dry-run", "x.json"][..], 2, "cannot be used with"),
        (&["consume", "--json"], 2, "required"),
        (&["consume", "--id", "e-1"], 2, "--dry-run"),
        (&["consume", "--dry-run", missing, "--header", "x"], 2, "name=value"),
        (&["consume", "--dry-run", missing, "--consumer", "nobody"], 2, "one of points-award"),
        (&["consume", "--dry-run", missing], 1, "cannot read the message in"),
    ] {
        run_command(arguments, &config).assert_stderr(code, &[text]);
    }
}
