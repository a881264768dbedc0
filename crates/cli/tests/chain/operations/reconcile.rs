//! `consign reconcile`: finding discrepancies, avoiding false positives, and repairing.

use serde_json::{Value, json};

use super::on_both;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_json};
use crate::harness::events::numbers_table;
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::metrics::LISTEN;
use crate::web::Client;

on_both! {
    discrepancies_between_events_and_markers_are_found_and_located
    rows_and_balances_are_compared_and_a_row_gets_its_event_once;
    full:
    recent_unsent_and_purged_events_are_not_discrepancies
    a_lost_event_is_replayed_unless_it_is_queued_or_too_old
    changes_between_scans_are_not_discrepancies
    one_process_reconciles_and_all_report_the_result
}

pub const WORK: &str = "[reconcile]\nwork_folder = \"work\"\nrows_per_second = 0\n";
const ORDERS: &str = "CREATE TABLE sale (id BIGINT PRIMARY KEY, status VARCHAR(16), paid_at DATETIME(6));
                      INSERT INTO sale SELECT n, 'PAID', {long_ago} FROM numbers";
const CHECKS: &str = r#"
[[reconcile.check]]
name = "paid-orders"
left = { table = "sale", where = "status IN ('PAID', 'REFUNDED') -- whatever follows", key = "{id}", at = "paid_at" }
right = { events = "OrderPaid", key = "{aggregate_id}" }
repair = "JSON_OBJECT('orderId', id, 'userId', 8, 'amount', 5)"

[[reconcile.check]]
name = "balance"
left = { table = "consumed_operation", where = "consumer_name = 'points-award'", key = "{user_id}", sum = "amount" }
right = { table = "points_account", key = "{user_id}", value = "points" }
"#;

pub fn reconcile(deployment: &Deployment, arguments: &str, code: i32) -> Value {
    let arguments: Vec<&str> = ["reconcile"].into_iter().chain(arguments.split_whitespace()).collect();
    run_json(&arguments, &deployment.config, code)
}

pub fn counts(check: &Value) -> [u64; 6] {
    ["left", "right", "missing", "extra", "different", "unjudged"]
        .map(|key| check[key].as_u64().expect("a number"))
}

/// Returns one line for each object in `list`, made of the values of `keys`.
pub fn lines(list: &Value, keys: &[&str]) -> Vec<String> {
    let line = |object: &Value| {
        keys.iter().map(|key| object[key].as_str().unwrap_or("-")).collect::<Vec<_>>().join(" ")
    };
    list.as_array().expect("a list").iter().map(line).collect()
}

async fn killed_at(deployment: &Deployment, point: &str, pass: u32) {
    Child::crash("reconcile", &deployment.config, &format!("{point}=abort@{pass}"), WAIT_LIMIT).await;
}

async fn discrepancies_between_events_and_markers_are_found_and_located(deployment: Deployment) {
    deployment.append_config(WORK);
    deployment.insert_history(100).await;
    assert_eq!(counts(&reconcile(&deployment, "", 0)["checks"][0]), [100, 100, 0, 0, 0, 0]);
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("repeat", 1, 7, 10).await;
    deployment.insert_payment("other", 2, 7, 99).await;
    deployment.insert_event("not-bound", "OrderCreated", "{}").await;
    let healthy = deployment.dead_letter_orders(501..=501).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_conflict", 1).await;
    drain(everything).await;
    deployment.run(
        "DELETE FROM consumed_operation WHERE event_id = 'e-3'; DELETE FROM outbox_event WHERE event_id = 'e-4';
         UPDATE consumed_operation SET amount = 11 WHERE event_id = 'e-5'",
    )
    .await;

    let check = reconcile(&deployment, "--grace 0s", 3)["checks"][0].take();

    assert_eq!(counts(&check), [100 + healthy, 99 + healthy, 2, 1, 2, 0]);
    let expected = [
        "different order:2:paid other conflict",
        "missing order:3:paid e-3 nowhere",
        "extra order:4:paid e-4 -",
        "missing order:501:paid dead-501 dead",
        "different order:5:paid e-5 -",
    ];
    assert_eq!(lines(&check["discrepancies"], &["kind", "key", "event_id", "place"]), expected);
    let since = "SELECT CONCAT(first_seen_at, '') FROM consign_discrepancy WHERE event_id = 'e-3'";
    let first_seen = deployment.lines(since).await;
    run_json(&["conflicts", "resolve", "1", "--keep"], &deployment.config, 0);
    run_json(&["dead", "discard", "--all", "--yes"], &deployment.config, 0);
    let plain = run_command(&["reconcile", "--grace", "0s"], &deployment.config).stdout;
    assert!(
        plain.contains("order:3:paid") && !plain.contains("order:2:paid") && !plain.contains("dead-501"),
        "decided: {plain}"
    );
    assert_eq!((first_seen.len(), &deployment.lines(since).await), (1, &first_seen));
    let runs = reconcile(&deployment, "--history", 0)["runs"].take();
    assert_eq!([0, 1, 2].map(|run| counts(&runs[run])[2]), [1, 2, 0]);
}

async fn recent_unsent_and_purged_events_are_not_discrepancies(deployment: Deployment) {
    deployment.append_config(WORK);
    deployment.insert_history(10).await;
    deployment.insert_payment("waits", 11, 7, 10).await;
    deployment
        .run(
            "UPDATE outbox_event SET status = 'SENDING' WHERE event_id = 'e-1';
         UPDATE outbox_event SET sent_at = {now} WHERE event_id = 'e-2';
         DELETE FROM consumed_operation WHERE event_id = 'e-2'",
        )
        .await;
    assert_eq!(counts(&reconcile(&deployment, "", 0)["checks"][0]), [9, 9, 0, 0, 0, 1]);

    deployment.run("DELETE FROM outbox_event WHERE event_id = 'e-3'; DELETE FROM consumed_operation WHERE event_id = 'e-4'").await;

    assert_eq!(counts(&reconcile(&deployment, "", 3)["checks"][0]), [8, 8, 1, 1, 0, 1]);
    deployment
        .append_config("fed_by_others = [\"points-award\"]\nsince.points-award = \"2001-01-01T00:00:00Z\"");
    assert_eq!(counts(&reconcile(&deployment, "", 3)["checks"][0]), [8, 8, 1, 0, 0, 1]);
    deployment.copy_config("consign.toml", |text| text.replace("2001-01", "2999-01"));
    assert_eq!(counts(&reconcile(&deployment, "", 0)["checks"][0]), [8, 8, 0, 0, 0, 0]);
    deployment.copy_config("consign.toml", |text| text.split("fed_by_others").next().unwrap().into());
    deployment.append_config("[[outbox]]\nretention_days = 30\n[inbox]\nretention_days = 60");
    assert_eq!(counts(&reconcile(&deployment, "", 0)["checks"][0]), [8, 8, 0, 0, 0, 0]);
}

async fn rows_and_balances_are_compared_and_a_row_gets_its_event_once(deployment: Deployment) {
    deployment.append_config(&format!("{WORK}grace_seconds = 0\n{CHECKS}"));
    deployment.insert_history(300).await;
    deployment.run(ORDERS).await;
    deployment
        .run(
            "INSERT INTO sale VALUES (401, 'PAID', {now}), (402, 'PAID', {long_ago}), (403, 'OPEN', NULL);
         UPDATE points_account SET points = 2990 WHERE user_id = 7",
        )
        .await;

    let planned = reconcile(&deployment, "--repair", 3);
    let made = reconcile(&deployment, "--repair --yes --actor mei --note T-1", 1);

    assert_eq!(
        [0, 1].map(|check| counts(&planned["checks"][check])),
        [[302, 300, 2, 0, 0, 0], [1, 3, 0, 0, 1, 0]]
    );
    assert_eq!(
        lines(&planned["checks"][1]["discrepancies"], &["key", "detail"]),
        ["7 3000 in consumed_operation, 2990 in points_account"]
    );
    assert_eq!(
        lines(&planned["repairs"], &["key", "action", "result"]),
        ["401 append planned", "402 append planned"]
    );
    assert_eq!(
        lines(&made["repairs"], &["key", "result"]),
        ["401 done", "402 failed"],
        "an old row's event may have been purged"
    );
    assert_eq!(
        deployment.audit_log().await,
        [("mei".into(), "event_append".into(), "repair of paid-orders: T-1".into())]
    );
    // Simulate a concurrent repair that read the outbox before the first repair wrote to it.
    deployment.run("UPDATE outbox_event SET aggregate_id = 1 WHERE status = 'NEW'").await;
    assert_eq!(
        lines(&reconcile(&deployment, "--repair --yes", 1)["repairs"], &["key", "result"]),
        ["401 failed", "402 failed"]
    );
    let _everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 8", 5).await;
}

async fn a_lost_event_is_replayed_unless_it_is_queued_or_too_old(deployment: Deployment) {
    const UNSENT: &str = "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT'";
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    super::cutoffs::purge(&deployment, "points-award").await;
    deployment.insert_history(300).await;
    deployment
        .run(
            "DELETE FROM consumed_operation WHERE event_id IN ('e-1', 'e-2');
         UPDATE outbox_event SET created_at = {now} WHERE event_id = 'e-1'",
        )
        .await;

    let made = reconcile(&deployment, "--repair --yes --allow other-readers", 3);

    assert_eq!(
        lines(&made["repairs"], &["action", "result", "event_id"]),
        ["replay done e-1", "replay held -"]
    );
    assert!(lines(&made["repairs"], &["error"])[1].contains("replay_horizon_days"), "{made}");
    let _relay = Child::start("relay", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, UNSENT, 0).await;
    let waiting = reconcile(&deployment, "--repair --yes", 3);
    assert_eq!(
        (&waiting["repairs"], &waiting["checks"][0]["discrepancies"][0]["place"]),
        (&json!([]), &json!("queued"))
    );
    let _consumer = Child::start("consume", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 3010).await;
    assert_eq!(counts(&reconcile(&deployment, "", 3)["checks"][0]), [300, 299, 1, 0, 0, 0]);
}

async fn changes_between_scans_are_not_discrepancies(deployment: Deployment) {
    deployment.append_config(&format!("{WORK}grace_seconds = 0\n{CHECKS}"));
    deployment.insert_history(5).await;
    deployment.run(ORDERS).await;
    // Interrupt the first scan of each of the three checks.
    for (walk, order) in [(1, 6), (3, 7), (5, 8)] {
        killed_at(&deployment, "reconcile.after_walk", walk).await;
        deployment.insert_payment(&format!("e-{order}"), order, 7, 10).await;
        deployment
            .run(&format!(
                "INSERT INTO sale VALUES ({order}, 'PAID', {{now}});
             UPDATE outbox_event SET aggregate_id = {order}, status = 'SENT' WHERE status = 'NEW';
             INSERT INTO consumed_operation (consumer_name, business_key, event_id, user_id, amount)
             VALUES ('points-award', 'order:{order}:paid', 'e-{order}', 7, 10);
             UPDATE points_account SET points = points + 10 WHERE user_id = 7"
            ))
            .await;

        let continued = reconcile(&deployment, "--continue", 0);

        let markers = if walk == 5 { order - 1 } else { order };
        assert_eq!(counts(&continued["checks"][2]), [order.into(), markers.into(), 0, 0, 0, 0]);
    }
}

async fn one_process_reconciles_and_all_report_the_result(deployment: Deployment) {
    deployment.append_config(&format!("{LISTEN}{WORK}every_minutes = 60"));
    deployment.insert_history(20).await;
    deployment.run("DELETE FROM consumed_operation WHERE event_id = 'e-3'").await;

    let processes = [("run", "one"), ("dashboard", "other")].map(|(command, folder)| {
        Child::start(command, &deployment.config, &[("CONSIGN__RECONCILE__WORK_FOLDER", folder)])
    });

    for process in &processes {
        let found = "consign_reconcile_discrepancies{check=\"points-award\",kind=\"missing\"} 1";
        let metrics = Client::of(process).await.until("/metrics", found).await;
        assert_contains(&metrics, &["consign_reconcile_interval_seconds{check=\"points-award\"} 3600"]);
    }
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_reconcile").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_killed_in_any_phase_resumes_with_the_same_result() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!("{WORK}{CHECKS}"));
    deployment.insert_history(600).await;
    deployment.run(ORDERS).await;
    deployment.run("DELETE FROM consumed_operation WHERE event_id = 'e-3'; DELETE FROM outbox_event WHERE event_id = 'e-90'").await;
    let whole = reconcile(&deployment, "", 3);

    // Crash once in the first configured check, and once in the consumer's check.
    for (point, passes) in
        consign_failpoint::RECONCILE_POINTS.into_iter().zip([[1, 15], [3, 9], [1, 5], [1, 3]])
    {
        for pass in passes {
            killed_at(&deployment, point, pass).await;

            assert_eq!(reconcile(&deployment, "--continue", 3), whole, "{point} {pass}");
        }
    }
    killed_at(&deployment, "reconcile.mid_walk", 1).await;
    run_command(&["reconcile", "--continue", "--grace", "1s"], &deployment.config)
        .assert_stderr(1, &["remove --continue"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hundred_thousand_discrepancies_are_counted_and_nothing_is_repaired_without_force() {
    const REPLAYED: &str = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW'";
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!("{WORK}grace_seconds = 0"));
    deployment.insert_history(150).await;
    deployment.run(&format!(
        "UPDATE outbox_event SET created_at = {{now}}; DELETE FROM consumed_operation; {}
         INSERT INTO consumed_operation (consumer_name, business_key) SELECT 'points-award', CONCAT('sale:', n) FROM numbers",
        numbers_table(100_000)
    ))
    .await;

    let refused = reconcile(&deployment, "--repair --yes --allow other-readers", 2);

    assert_eq!(counts(&refused["checks"][0]), [150, 100_000, 150, 100_000, 0, 0]);
    assert_eq!(
        (
            deployment.number(REPLAYED).await,
            deployment.number("SELECT COUNT(*) FROM consign_discrepancy").await
        ),
        (0, 1000)
    );
    deployment.run("DELETE FROM consumed_operation").await;
    reconcile(&deployment, "--repair --yes --allow other-readers", 2);
    reconcile(&deployment, "--repair --yes --allow other-readers --force", 3);
    assert_eq!(deployment.number(REPLAYED).await, 150);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scheduled_push_is_missing_only_once_it_has_been_due_for_the_grace_period() {
    let handler = super::pushes::Handler::start().await;
    let deployment = super::direct_pushes::pushing(&handler, WORK);
    for (event, due) in [("later", "+1 day"), ("just-due", "-1 second"), ("overdue", "-1 day")] {
        deployment.insert_event(event, "Sold", "{}").await;
        let times = format!("created_at = {{long_ago}}, available_at = datetime('now', '{due}')");
        deployment.run(&format!("UPDATE outbox_event SET {times} WHERE event_id = '{event}'")).await;
    }

    for (grace, missing) in [("0s", &["just-due", "overdue"][..]), ("1h", &["overdue"])] {
        let checked = reconcile(&deployment, &format!("--check billing --grace {grace}"), 3);
        assert_eq!(lines(&checked["checks"][0]["discrepancies"], &["event_id"]), missing);
    }
}
