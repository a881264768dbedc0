//! Following a fix from `doctor` or `consume --check` removes the finding.

use std::path::Path;

use serde_json::Value;

use super::points;
use crate::harness::command::{run_command, set_up};
use crate::harness::{Broker, Deployment};

/// Returns the fix of the finding with this code, at any depth of the JSON output.
fn fix(command: &[&str], config: &Path, code: &str) -> Option<String> {
    fn search<'v>(value: &'v Value, code: &str) -> Option<&'v Value> {
        if value["code"] == code && value["severity"] != "fine" {
            return Some(&value["fix"]);
        }
        match value {
            Value::Array(values) => values.iter().find_map(|value| search(value, code)),
            Value::Object(values) => values.values().find_map(|value| search(value, code)),
            _ => None,
        }
    }
    search(&run_command(command, config).json(), code).map(|fix| fix.as_str().unwrap().to_owned())
}

const DOCTOR: [&str; 2] = ["doctor", "--json"];
const CHECK: [&str; 3] = ["consume", "--check", "--json"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn config_findings_disappear_after_their_fix() {
    let deployment = Deployment::migrated().await;
    let good = points(&deployment, &Broker::RabbitMq.url());
    let config = deployment.write_file("good.toml", &good);
    set_up(&config);
    let store = format!("{}\"\n\n", deployment.store_url());
    // Each case has an edit that breaks the config, the expected fix, and the corrected text.
    for (command, code, right, wrong, said, corrected) in [
        (
            &DOCTOR[..],
            "url-key-unknown",
            &*store,
            &*store.replace('"', "?ssl_mode=disabled\""),
            "write ssl-mode",
            &*store.replace('"', "?ssl-mode=disabled\""),
        ),
        (
            &DOCTOR,
            "store-unavailable",
            &store,
            &store.replace(&deployment.name, "nowhere_at_all"),
            "correct [store] url",
            &store,
        ),
        (&CHECK, "statement-refused", "SET points =", "SET pointz =", "statement's sql", "SET points ="),
        (
            &CHECK,
            "comparison-history",
            "\"amount\"]\n",
            "\"amount\"]\ncompare_version = 2\n",
            "add the version to compare_history",
            "\"amount\"]\ncompare_version = 2\ncompare_history = [{ version = 1, compare = [\"user_id\"] }]\n",
        ),
        (
            &CHECK,
            "message-larger-than-packet",
            "type = \"rabbitmq\"\n",
            "type = \"rabbitmq\"\nmessage_bytes_max = 1073741824\n",
            "lower message_bytes_max",
            "type = \"rabbitmq\"\nmessage_bytes_max = 1048576\n",
        ),
    ] {
        assert_eq!(good.matches(right).count(), 1, "{right}");

        let found = fix(command, &deployment.write_file("wrong.toml", &good.replace(right, wrong)), code);

        let found = found.unwrap_or_else(|| panic!("{wrong} has no finding {code}"));
        assert!(found.contains(said), "{code}: {found}");
        let corrected = deployment.write_file("mended.toml", &good.replace(right, corrected));
        assert_eq!(fix(command, &corrected, code), None, "{code}");
    }
}

/// The same errors stop a relay or a consumer at startup.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn a_command_that_rejects_its_tables_works_after_the_fix() {
    const MIGRATE: &str = "run `consign migrate`";
    let deployment = Deployment::migrated().await;
    // A second version of the comparison needs its own column.
    let compared =
        "\"amount\"]\ncompare_version = 2\ncompare_history = [{ version = 1, compare = [\"user_id\"] }]\n";
    let text = points(&deployment, &Broker::RabbitMq.url()).replace("\"amount\"]\n", compared);
    let config = deployment.write_file("points.toml", &text);
    run_command(&["migrate"], &config).assert_success();
    let message = deployment.write_file("message.json", r#"{"orderId":42,"userId":7,"amount":10}"#);
    let status = &["status"][..];
    let consume = &["consume", "--dry-run", message.to_str().unwrap()][..];
    let purge = &["purge", "--markers", "--older-than", "30d"][..];
    let dated = "ALTER TABLE consumed_operation MODIFY applied_at";
    for (broken, command, said) in [
        ("DROP TABLE outbox_event", status, MIGRATE),
        ("ALTER TABLE outbox_event DROP COLUMN lease_token", status, MIGRATE),
        ("DROP TABLE consumed_operation", consume, MIGRATE),
        ("DROP TABLE consumed_operation", purge, MIGRATE),
        ("ALTER TABLE consumed_operation DROP COLUMN amount", consume, MIGRATE),
        ("ALTER TABLE consumed_operation DROP COLUMN comparison_version", consume, MIGRATE),
        ("ALTER TABLE consumed_operation DROP COLUMN applied_at", purge, MIGRATE),
        (&format!("{dated} VARCHAR(40)"), purge, "change the column to DATETIME(6)"),
        ("DROP TABLE consign_conflict", &["conflicts", "list"], MIGRATE),
        ("DROP TABLE consign_dead_delivery", &["dead", "list", "--side", "inbox"], MIGRATE),
    ] {
        run_command(command, &config).assert_success();
        deployment.run(broken).await;
        let refused = run_command(command, &config);
        assert!(refused.code != 0 && refused.stderr.contains(said), "{broken}: {}", refused.stderr);

        if said == MIGRATE {
            run_command(&["migrate"], &config).assert_success();
        } else {
            deployment.run(&format!("{dated} DATETIME(6)")).await;
        }

        run_command(command, &config).assert_success();
    }
}
