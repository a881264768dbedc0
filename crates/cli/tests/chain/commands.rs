//! The command line: exit codes, error messages and their fixes, JSON output, and redaction of secrets.

use std::path::{Path, PathBuf};

use serde_json::Value;
use sqlx::AssertSqlSafe;

use crate::harness::command::{run_command, run_without_config};
use crate::harness::config::{BY_ORDER, base_config, catch_all_config, points_consumer};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};

mod advice;
mod checks;
mod conventions;
mod demo;
mod dry_run;
mod one_sided;
mod topologies;
mod unavailable;

/// Returns a minimal config of the points example, with the deployment's names.
fn points(deployment: &Deployment, broker: &str) -> String {
    let name = &deployment.name;
    format!(
        "{}\n[[destination.main.queue]]\nname = \"{name}-points\"\ntype = \"quorum\"\ndelivery_limit = 50\n\
         dead_letter_exchange = \"{name}\"\ndead_letter_key = \"dead\"\nbindings = [\"OrderPaid\"]\n{}",
        catch_all_config(deployment, broker, ""),
        points_consumer(&format!("{name}-points"), BY_ORDER)
    )
}

/// Writes [`points`] for the default broker, and returns its path.
fn points_config(deployment: &Deployment) -> PathBuf {
    deployment.write_file("points.toml", &points(deployment, &Broker::RabbitMq.url()))
}

fn findings(document: &Value, code: &str) -> Vec<Value> {
    let all = document["findings"].as_array().unwrap();
    all.iter().filter(|finding| finding["code"] == code).cloned().collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn config_errors_are_reported_with_line_key_value_and_fix() {
    const SPANS: &str = "lease_seconds = 60\npublish_deadline_seconds = 40";
    const SHORT_LEASE: &str = "lease_seconds = 6\npublish_deadline_seconds = 5";
    let deployment = Deployment::unmigrated().await;
    let good = points(&deployment, &Broker::RabbitMq.url());
    // Each case has the edit that breaks the config, the location of the error, and the expected text.
    let cases: [(&str, &str, &str, &[&str]); 6] = [
        (
            "poll_max_milliseconds = 50",
            "poll_max_millisecond = 50",
            "relay.poll_max_millisecond",
            &["unknown key", "\"poll_max_milliseconds\""],
        ),
        (
            SPANS,
            SHORT_LEASE,
            "relay.lease_seconds",
            &["lease of 6 s", "deadline of 5 s", "margin of 2 s", "7"],
        ),
        (
            "/%2f\"\nexchange",
            "/%2f?hearbeat=5\"\nexchange",
            "destination.main.url",
            &["unknown query parameter", "heartbeat"],
        ),
        (
            "destination = \"main\"\n",
            "destination = \"mian\"\n",
            "route[0].destination",
            &["\"mian\"", "did you mean \"main\""],
        ),
        (
            "compare = [\"user_id\", \"amount\"]",
            "compare = [\"user_id\", \"amuont\"]",
            "consumer[0].compare",
            &["\"amuont\"", "\"amount\""],
        ),
        (
            "SET points = points + :amount",
            "SET points = points + :total",
            "consumer[0].statement[0].sql",
            &["total", "bind"],
        ),
    ];
    for (right, wrong, key, words) in cases {
        assert_eq!(good.matches(right).count(), 1, "{right}");
        let bad = good.replace(right, wrong);
        let line = bad[..bad.find(wrong).unwrap()].matches('\n').count() + 1;
        let config = deployment.write_file("bad.toml", &bad);
        for command in [
            &["relay"] as &[&str],
            &["consume"],
            &["status", "--json"],
            &["migrate", "--print"],
            &["doctor"],
            &["topology", "check"],
        ] {
            let place = format!("bad.toml:{line}: {key}: ");
            run_command(command, &config).assert_rejected(2, &[&[place.as_str()], words].concat());
        }
    }
    // All errors are reported in one run.
    let both =
        good.replace(SPANS, SHORT_LEASE).replace("destination = \"main\"\n", "destination = \"mian\"\n");
    run_command(&["relay"], &deployment.write_file("both.toml", &both))
        .assert_stderr(2, &["2 problems", "lease of 6 s", "mian"]);
    run_without_config(&["status", "--config", "nowhere.toml"]).assert_stderr(2, &["nowhere.toml"]);
}

async fn schema(deployment: &Deployment) -> Vec<String> {
    let columns = "SELECT CAST(CONCAT_WS(' ', table_name, column_name, column_type, is_nullable, collation_name) AS CHAR) \
                   FROM information_schema.columns WHERE table_schema = DATABASE() ORDER BY table_name, ordinal_position";
    let indexes = "SELECT CAST(CONCAT_WS(' ', table_name, index_name, seq_in_index, column_name) AS CHAR) \
                   FROM information_schema.statistics WHERE table_schema = DATABASE() ORDER BY 1";
    [deployment.lines(columns).await, deployment.lines(indexes).await].concat()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn migrate_prints_what_it_would_run_and_changes_nothing() {
    let deployment = Deployment::unmigrated().await;
    let config = points_config(&deployment);

    // The minimal tables exist, so the migration only adds nullable columns.
    let before = schema(&deployment).await;
    let output = run_command(&["migrate", "--print"], &config);
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert_eq!(schema(&deployment).await, before);
    assert_contains(&output.stdout, &["ALTER TABLE `outbox_event`", "`last_error`"]);
    assert!(!output.stdout.contains("NOT NULL DEFAULT 'NEW'"), "the table exists: {}", output.stdout);

    // Without the tables, the migration creates everything, including the comparison columns.
    deployment.run("DROP TABLE outbox_event").await;
    deployment.run("DROP TABLE consumed_operation").await;
    let before = schema(&deployment).await;
    let output = run_command(&["migrate", "--print"], &config);
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert_eq!(schema(&deployment).await, before);
    assert_contains(
        &output.stdout,
        &[
            "CREATE TABLE `outbox_event`",
            "CREATE TABLE `consumed_operation`",
            "`consign_conflict`",
            "`consign_dead_delivery`",
            "`consign_attempt`",
        ],
    );
    let spaced = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    for column in ["`user_id` BIGINT NULL", "`amount` BIGINT NULL"] {
        let add = format!("ALTER TABLE `consumed_operation` ALGORITHM = INSTANT, ADD COLUMN {column}");
        assert_contains(&spaced, &[&add]);
    }

    // The printed SQL must run unchanged.
    sqlx::raw_sql(AssertSqlSafe(output.stdout)).execute(deployment.mysql_pool()).await.unwrap();
    let again = run_command(&["migrate", "--print"], &config);
    assert_eq!((again.code, again.stdout.as_str()), (0, ""), "{}", again.stderr);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn migrate_may_be_repeated_and_keeps_rows() {
    let deployment = Deployment::unmigrated().await;
    let config = points_config(&deployment);
    deployment.insert_event("e-1", "OrderPaid", "{\"orderId\": 1}").await;
    deployment
        .run("INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('c', 'k', 'e')")
        .await;

    let first = run_command(&["migrate"], &config);
    let migrated = schema(&deployment).await;
    let second = run_command(&["migrate"], &config);

    assert_eq!((first.code, second.code), (0, 0), "{}{}", first.stderr, second.stderr);
    assert!(second.stderr.contains("everything is in place"), "{}", second.stderr);
    assert_eq!(schema(&deployment).await, migrated);
    assert_eq!(deployment.count_status("NEW").await, 1);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 1);
}

/// Returns the indented block after `START TRANSACTION;` in a README, without its indentation.
pub fn statements_of(readme: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let text = std::fs::read_to_string(folder.join(readme)).unwrap();
    let lines = text.lines().map(str::trim).skip_while(|line| *line != "START TRANSACTION;");
    let block: Vec<&str> = lines.take_while(|line| *line != "COMMIT;").collect();
    assert!(block.len() > 3, "{readme} holds no transaction");
    format!("{}\nCOMMIT;", block.join("\n"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_readme_sql_works_on_unmigrated_tables() {
    // Only the minimal tables exist, because no migration has run.
    let deployment = Deployment::unmigrated().await;
    let config = points_config(&deployment);
    run_command(&["topology", "apply"], &config).assert_success();
    deployment.run("REPLACE INTO points_account (user_id, points) VALUES (7, 0)").await;

    let everything = Child::start("run", &config, &[]);
    for (readme, preparation) in [
        ("examples/points/README.md", "DELETE FROM outbox_event"),
        (
            "docs/guides/producers.md",
            "DELETE FROM outbox_event; ALTER TABLE outbox_event ADD aggregate_type VARCHAR(64)",
        ),
    ] {
        deployment.run(preparation).await;
        deployment.run("DELETE FROM consumed_operation; DELETE FROM purchase_order").await;
        let before = deployment.number("SELECT points FROM points_account WHERE user_id = 7").await;

        sqlx::raw_sql(AssertSqlSafe(statements_of(readme))).execute(deployment.mysql_pool()).await.unwrap();

        deployment
            .until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", before + 100)
            .await;
        deployment.until_sent(WAIT_LIMIT, 1).await;
        let marker = deployment.first_value("SELECT CONCAT_WS('|', m.consumer_name, m.user_id, m.amount) FROM consumed_operation m JOIN outbox_event e USING (event_id)").await;
        assert_eq!(marker, "points-award|7|100", "{readme}");
        assert_eq!(
            deployment
                .number("SELECT COUNT(*) FROM outbox_event WHERE attempts = 1 AND lease_token IS NULL")
                .await,
            1
        );
        assert_eq!(deployment.first_value("SELECT status FROM purchase_order").await, "PAID", "{readme}");
    }
    drop(everything);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn status_counts_what_is_in_the_tables() {
    let deployment = Deployment::migrated().await;
    let config = points_config(&deployment);
    run_command(&["migrate"], &config).assert_success();
    let rows = [("NEW", 3), ("SENDING", 2), ("SENT", 5), ("DEAD", 1), ("DISCARDED", 4)];
    for (status, count) in rows {
        for row in 0..count {
            let id = format!("{status}-{row}");
            deployment.insert_event(&id, "OrderPaid", "{}").await;
            let locked = if row == 0 { "NOW(6) - INTERVAL 1 MINUTE" } else { "NOW(6) + INTERVAL 1 HOUR" };
            let lease = if status == "SENDING" {
                format!(", lease_token = 't', locked_until = {locked}")
            } else {
                String::new()
            };
            deployment
                .run(&format!("UPDATE outbox_event SET status = '{status}'{lease} WHERE event_id = '{id}'"))
                .await;
        }
    }
    deployment
        .run("UPDATE outbox_event SET created_at = NOW(6) - INTERVAL 100 SECOND, available_at = created_at WHERE event_id = 'NEW-1'")
        .await;
    // Neither a scheduled event nor an old sent event counts as pending.
    deployment.run("UPDATE outbox_event SET created_at = NOW(6) - INTERVAL 1 DAY, available_at = NOW(6) + INTERVAL 1 DAY WHERE event_id = 'NEW-2'").await;
    deployment
        .run("UPDATE outbox_event SET created_at = NOW(6) - INTERVAL 2 DAY WHERE status = 'SENT'")
        .await;
    deployment.run("INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome) VALUES ('e', 't', 'r', NOW(6), 'fenced'), ('f', 't', 'r', NOW(6), 'fenced')").await;
    deployment
        .run("INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('c', 'k', 'e')")
        .await;

    let output = run_command(&["status", "--json"], &config);

    assert_eq!(output.code, 0, "{}", output.stderr);
    let document = output.json();
    let outbox = &document["outbox"][0];
    let counts =
        ["new", "sending", "sent", "dead", "discarded", "expired", "fenced"].map(|key| outbox[key].as_u64());
    assert_eq!(counts, [3, 2, 5, 1, 4, 1, 2].map(Some), "{document}");
    assert_eq!(outbox["name"], "outbox");
    let age = outbox["oldest_pending_seconds"].as_f64().unwrap();
    assert!((100.0..220.0).contains(&age), "{age}");
    assert_eq!(
        document["inbox"],
        serde_json::json!({ "markers": 1, "conflicts": 0, "dead_deliveries": 0, "parked_deliveries": 0, "held_deliveries": [] })
    );

    let plain = run_command(&["status", "--details"], &config).stdout;
    assert_contains(&plain, &["oldest_pending_seconds", "outbox"]);
    deployment.run("DELETE FROM outbox_event WHERE status IN ('NEW', 'SENDING')").await;
    assert_eq!(
        run_command(&["status", "--json"], &config).json()["outbox"][0]["oldest_pending_seconds"],
        Value::Null
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn usage_errors_exit_with_2_and_help_with_0() {
    for wrong in [&["publish"] as &[&str], &["status", "--jsno"], &["topology"], &["demo", "--events", "1"]] {
        run_without_config(wrong).assert_rejected(2, &["error"]);
    }
    for help in [&["--help"] as &[&str], &["status", "--help"], &["--version"]] {
        let output = run_without_config(help);
        assert_eq!(output.code, 0, "{help:?}");
        assert!(!output.stdout.is_empty() && output.stderr.is_empty(), "{help:?}: {}", output.stderr);
    }
    // The config has no destination for `relay` and no consumer for `consume`.
    let deployment = Deployment::unmigrated().await;
    let bare = deployment.write_file("bare.toml", &base_config(&deployment.store_url()));
    for (command, fix) in [("relay", "[destination.NAME]"), ("consume", "[[consumer]]")] {
        let output = run_command(&[command], &bare);
        assert_eq!(output.code, 1, "{command}: {}", output.stderr);
        assert!(output.stderr.contains(fix), "{command}: {}", output.stderr);
    }
}
