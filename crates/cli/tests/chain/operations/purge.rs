//! Purging old markers, sent events and attempts.

use serde_json::Value;

use super::on_both;
use super::pushes::Handler;
use crate::harness::child::{DEBUG_LOG, drain, run_and_interrupt};
use crate::harness::command::{doctor_finding, run_command, run_json, until_listed, until_no_problem};
use crate::harness::events::numbers_table;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};

on_both! {
    markers_are_purged_only_beyond_the_horizon
    purging_sent_rows_is_a_dry_run_until_confirmed;
    full:
    restored_events_from_before_a_purge_wait_for_an_operator
    a_relay_purges_sent_rows_and_attempts_beyond_their_retention
    an_outbox_without_retention_deletes_sent_rows
}
super::on_sqlite! {
    purge_requires_a_target_and_an_age
    markers_are_purged_in_the_background_only_on_request
    each_service_purges_only_its_own_markers
    markers_that_no_purge_covers_are_a_problem_while_they_grow
    doctor_reports_tables_that_only_grow
    a_purge_that_keeps_failing_is_a_problem
    an_interrupted_purge_stops_between_batches_and_reports_progress
}
super::on_postgres! {
    markers_are_purged_only_beyond_the_horizon
    markers_are_purged_in_the_background_only_on_request
}

async fn old_markers(deployment: &Deployment, count: u32) {
    deployment
        .run(&format!(
            "{} INSERT INTO consumed_operation (consumer_name, business_key, event_id, applied_at)
         SELECT 'points-award', CONCAT('order:', n, ':old'), 'e', {{long_ago}} FROM numbers",
            numbers_table(count)
        ))
        .await;
}

async fn markers_are_purged_only_beyond_the_horizon(deployment: Deployment) {
    // An existing marker table without a timestamp column.
    deployment.run(
        "DROP TABLE consumed_operation; \
         CREATE TABLE consumed_operation (consumer_name VARCHAR(64), business_key VARCHAR(128), event_id VARCHAR(64), \
         user_id BIGINT, amount INT, PRIMARY KEY (consumer_name, business_key)); \
         INSERT INTO consumed_operation (consumer_name, business_key, event_id) VALUES ('points-award', 'undated', 'e')",
    )
    .await;
    run_command(&["migrate"], &deployment.config).assert_success();
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    old_markers(&deployment, 25).await;

    // The default replay horizon is a week.
    run_command(&["purge", "--markers", "--older-than", "7d", "--yes"], &deployment.config).assert_rejected(
        2,
        &["604800 s", "604800 s of replay", "of publish retries", "of consumer retries", "--older-than 8d"],
    );
    let plan = run_json(&["purge", "--markers", "--older-than", "30d"], &deployment.config, 0);
    assert_eq!(
        (&plan["would_purge"], &plan["examined"], &plan["undated"]),
        (&25.into(), &27.into(), &1.into()),
        "{plan}"
    );
    assert!(plan["oldest_applied_at"].as_str().unwrap().starts_with("20"), "{plan}");
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consumed_operation").await,
        27,
        "a dry run must delete nothing"
    );

    let purged = run_json(
        &["purge", "--markers", "--older-than", "30d", "--batch", "10", "--yes"],
        &deployment.config,
        0,
    );

    assert_eq!(
        (&purged["purged"], &purged["examined"], &purged["finished"]),
        (&25.into(), &27.into(), &true.into()),
        "{purged}"
    );
    assert!(purged["batches"].as_u64() >= Some(3), "{purged}");
    assert_eq!(
        deployment.lines("SELECT business_key FROM consumed_operation ORDER BY business_key").await,
        ["order:1:paid", "undated"]
    );
    // The remaining marker still deduplicates.
    deployment.insert_payment("e-1-again", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 2).await;
    drain(everything).await;
    assert_eq!(deployment.points(7).await, 100);
}

async fn restored_events_from_before_a_purge_wait_for_an_operator(deployment: Deployment) {
    const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";
    deployment.insert_history(20).await;
    let everything = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("before", 101, 7, 1).await;
    deployment.until(WAIT_LIMIT, POINTS, 201).await;
    assert_eq!(
        run_json(&["purge", "--markers", "--older-than", "40d", "--yes"], &deployment.config, 0)["purged"],
        20
    );

    deployment.run("UPDATE outbox_event SET status = 'NEW' WHERE event_id LIKE 'e-%'").await;
    deployment.insert_payment("after", 102, 7, 1).await;

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_dead_delivery", 20).await;
    deployment.until(WAIT_LIMIT, POINTS, 202).await;
    let status = run_json(&["status"], &deployment.config, 0);
    let waiting = &status["waiting_messages"][0];
    assert_eq!((&waiting["cause"], &waiting["count"]), (&"older_than_purge".into(), &20.into()), "{status}");
    assert!(waiting["example"].as_str().is_some_and(|id| id.starts_with("e-")), "{status}");
    let one = format!("delivery:{}", deployment.number("SELECT MIN(id) FROM consign_dead_delivery").await);
    for choice in [&[one.as_str()][..], &["--all", "--yes"], &["--reason", "marker purge"]] {
        run_command(&[&["dead", "requeue"], choice].concat(), &deployment.config)
            .assert_stderr(2, &["--force"]);
    }
    run_command(&["dead", "requeue", &one, "--force"], &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, POINTS, 212).await;
    run_command(&["dead", "discard", "--reason", "marker purge"], &deployment.config).assert_success();
    drain(everything).await;
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_dead_delivery WHERE resolved_at IS NULL").await,
        0
    );
    assert_eq!(deployment.points(7).await, 212);
}

async fn purge_requires_a_target_and_an_age(deployment: Deployment) {
    old_markers(&deployment, 3).await;

    run_command(&["purge"], &deployment.config).assert_stderr(2, &["--markers"]);
    run_command(&["purge", "--markers", "--yes"], &deployment.config).assert_stderr(2, &["retention_days"]);

    let config =
        deployment.copy_config("kept.toml", |text| format!("{text}\n[inbox]\nretention_days = 30\n"));
    let plan = run_command(&["purge", "--markers"], &config);
    assert_eq!(plan.code, 0, "{}", plan.stderr);
    assert!(plan.stdout.starts_with("found 3 of 3 markers older than"), "{}", plan.stdout);
    assert!(plan.stderr.contains("--yes"), "{}", plan.stderr);
    let purged = run_command(&["purge", "--markers", "--yes"], &config);
    assert_eq!(purged.code, 0, "{}", purged.stderr);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 0);
}

async fn an_interrupted_purge_stops_between_batches_and_reports_progress(deployment: Deployment) {
    // Enough markers to keep the purge running until the signal, even if the test stalls.
    const MARKERS: u32 = 20_000;
    old_markers(&deployment, MARKERS).await;
    let arguments = ["purge", "--markers", "--older-than", "30d", "--batch", "1", "--yes", "--json"];

    let (_, output) = run_and_interrupt(&arguments, &deployment.config, "so far");

    let stderr = String::from_utf8(output.stderr).unwrap();
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert_eq!(document["finished"], false, "the purge must be interrupted: {document}");
    let left = deployment.number("SELECT COUNT(*) FROM consumed_operation").await;
    assert!(left > 0);
    assert_eq!(document["purged"], i64::from(MARKERS) - left, "{document}");
    assert!(stderr.contains(&format!("stopped after {}", document["purged"])), "{stderr}");
}

async fn markers_are_purged_in_the_background_only_on_request(deployment: Deployment) {
    const POINTS: &str = "SELECT points FROM points_account WHERE user_id = 7";
    const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";
    old_markers(&deployment, 1500).await;
    let retention = ("CONSIGN__INBOX__RETENTION_DAYS", "30");
    let keeping = Child::start("run", &deployment.config, &[retention]);
    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, POINTS, 100).await;
    drain(keeping).await;
    assert_eq!(deployment.number(MARKERS).await, 1501);

    let purging =
        Child::start("run", &deployment.config, &[retention, ("CONSIGN__INBOX__BACKGROUND_PURGE", "true")]);

    deployment.until(WAIT_LIMIT, MARKERS, 1).await;
    let cutoffs = "SELECT COUNT(*) FROM consign_progress WHERE consumer_name = 'consign:purge-cutoff'";
    assert_eq!(deployment.number(cutoffs).await, 1);
    // The recent marker still deduplicates.
    deployment.insert_payment("e-1-again", 1, 7, 100).await;
    deployment.insert_payment("e-2", 2, 7, 1).await;
    deployment.until(WAIT_LIMIT, MARKERS, 2).await;
    drain(purging).await;
    assert_eq!(deployment.number(POINTS).await, 101);
}

async fn each_service_purges_only_its_own_markers(deployment: Deployment) {
    const MARKERS: &str = "SELECT COUNT(*) FROM consumed_operation";
    for name in ["points-award", "points-award:pushed", "second", "third"] {
        let columns = "consumed_operation (consumer_name, business_key, applied_at)";
        deployment.run(&format!("INSERT INTO {columns} VALUES ('{name}', 'k', {{long_ago}})")).await;
    }
    deployment.append_config("\n[inbox]\nretention_days = 30\nbackground_purge = true\n");
    let second = deployment.copy_config("second.toml", |text| text.replace("points-award", "second"));

    let _first = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, MARKERS, 2).await;
    let _second = Child::start("run", &second, &[]);
    deployment.until(WAIT_LIMIT, MARKERS, 1).await;

    assert_eq!(run_json(&["purge", "--markers", "--yes"], &deployment.config, 0)["purged"], 0);
    assert_eq!(deployment.lines("SELECT consumer_name FROM consumed_operation").await, ["third"]);
}

async fn markers_that_no_purge_covers_are_a_problem_while_they_grow(deployment: Deployment) {
    const PURGE: &[&str] = &["purge", "--markers", "--yes"];
    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, applied_at) \
             VALUES ('mails', 'old', {long_ago}), ('mails', 'new', {now}), ('removed', 'old', {long_ago})",
        )
        .await;
    deployment.append_config("\n[inbox]\nretention_days = 30\nbackground_purge = true\n");
    let config = &deployment.config;
    let with = |key| deployment.copy_config("fixed.toml", |text| format!("{text}\n{key}\n"));

    let purging = Child::start("run", config, &[]);
    let problem = until_listed(config, "markers-not-purged").await;
    assert!(problem["text"].as_str().unwrap().ends_with(": \"mails\""), "{problem}");
    drain(purging).await;
    deployment.run("DELETE FROM consign_process").await;

    for (fix, purged) in [("purge_scope = 'own'", 0), ("other_names = ['mails']", 1)] {
        run_command(PURGE, config).assert_stderr(0, &["\"mails\"", "other_names"]);
        until_listed(config, "markers-not-purged").await;
        assert_eq!(run_json(PURGE, &with(fix), 0)["purged"], purged);
        assert_eq!(doctor_finding(config, "markers-not-purged"), None);
    }
    let without_consumers =
        deployment.copy_parsed_config("relay.toml", |config| drop(config.remove("consumer")));
    run_command(PURGE, &without_consumers).assert_rejected(2, &["other_names"]);
    let idle = doctor_finding(&without_consumers, "markers-not-purged").unwrap();
    assert!(idle["text"].as_str().unwrap().starts_with("background_purge deletes no marker"), "{idle}");
    run_command(PURGE, &with("purge_scope = 'table'")).assert_rejected(2, &["other_names"]);
}

async fn doctor_reports_tables_that_only_grow(deployment: Deployment) {
    let growing = || {
        let report = run_json(&["doctor"], &deployment.config, 0);
        let findings = report["findings"].as_array().unwrap().iter();
        let warnings = findings.filter(|finding| finding["code"] == "table-only-grows");
        warnings.map(|finding| finding["subject"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(growing(), [""; 0]);
    old_sent_rows(&deployment, 3).await;
    old_markers(&deployment, 3).await;
    assert_eq!(growing(), ["outbox_event", "consumed_operation"]);

    deployment.append_config("\n[[outbox]]\nretention_days = 36500\n[inbox]\nretention_days = 36500\n");

    assert_eq!(growing(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_results_of_pushes_from_a_source_table_expire_and_its_rows_stay() {
    const RESULTS: &str = "SELECT COUNT(*) FROM consign_effect_result";
    let handler = Handler::start().await;
    handler.set_gateway_status(Some(204));
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let config = &deployment.config;
    deployment
        .run(
            "CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, event_type TEXT, payload TEXT, sent_at TIMESTAMP);
             INSERT INTO outbox (event_type, payload) VALUES ('Paid', '{}'), ('Paid', '{}'), ('Paid', '{}'), ('Paid', '{}')",
        )
        .await;
    let store = deployment.store_url();
    let (endpoint, _token) = handler.url.split_once('?').unwrap();
    run_command(&["init", "--database", &store, "--push-to", endpoint, "--yes"], config).assert_success();
    run_command(&["migrate"], config).assert_success();
    run_command(&["run", "--until-idle"], config).assert_success();
    let earlier = deployment.copy_config("earlier.toml", |text| text.replace("retention_days = 7", ""));
    assert_eq!(doctor_finding(&earlier, "table-only-grows"), None);

    deployment.run("UPDATE outbox SET sent_at = {long_ago}").await;
    deployment.run("UPDATE consign_effect_result SET answered_at = {long_ago} WHERE rowid <= 2").await;
    assert_eq!(doctor_finding(&earlier, "table-only-grows").unwrap()["subject"], "consign_effect_result");
    assert_eq!(run_json(&["purge", "--sent"], config, 0)["would_purge_results"], 2);
    run_command(&["purge", "--sent", "--yes", "--batch", "1"], config)
        .assert_stdout(0, &["purged 2 HTTP results in 2 batches"]);

    deployment.run("UPDATE consign_effect_result SET answered_at = {long_ago} WHERE rowid = 3").await;
    let relay = Child::start("run", config, &[]);
    deployment.until(WAIT_LIMIT, RESULTS, 1).await;
    drain(relay).await;

    assert_eq!(doctor_finding(config, "table-only-grows"), None);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM outbox").await, 4);
    assert_eq!(handler.ids().len(), 4);
}

async fn old_sent_rows(deployment: &Deployment, count: u32) {
    deployment
        .run(&format!(
            "{} INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload, status, available_at,
             created_at, sent_at)
         SELECT CONCAT('old-', n), 1, 'OrderPaid', '{{}}', 'SENT', {{long_ago}}, {{long_ago}},
             {{long_ago}} FROM numbers",
            numbers_table(count)
        ))
        .await;
}

async fn purging_sent_rows_is_a_dry_run_until_confirmed(deployment: Deployment) {
    old_sent_rows(&deployment, 700).await;
    deployment.run(
        "INSERT INTO outbox_event (event_id, event_type, status, available_at, created_at, sent_at) VALUES \
         ('young', 'T', 'SENT', {now}, {now}, {now}), ('replayed', 'T', 'SENT', {long_ago}, {long_ago}, {now}), \
         ('dead', 'T', 'DEAD', {long_ago}, {long_ago}, NULL)",
    )
    .await;

    for (arguments, word) in [
        (&["purge", "--sent"] as &[&str], "retention_days"),
        (&["purge", "--sent", "--older-than", "6d", "--yes"], "replay_horizon_days is 7"),
        (&["purge", "--sent", "--markers", "--older-than", "30d"], "--markers"),
    ] {
        run_command(arguments, &deployment.config).assert_rejected(2, &[word]);
    }
    let plan = run_json(&["purge", "--sent", "--older-than", "7d", "--dry-run"], &deployment.config, 0);
    assert_eq!((&plan["would_purge"], &plan["purged"]), (&700.into(), &0.into()), "{plan}");
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM outbox_event").await,
        703,
        "a dry run must delete nothing"
    );

    let purged = run_json(&["purge", "--sent", "--older-than", "7d", "--yes"], &deployment.config, 0);

    assert_eq!((&purged["purged"], &purged["finished"]), (&700.into(), &true.into()), "{purged}");
    assert!(purged["batches"].as_u64().unwrap() >= 3, "the first batches are small: {purged}");
    assert_eq!(
        deployment.lines("SELECT event_id FROM outbox_event ORDER BY event_id").await,
        ["dead", "replayed", "young"]
    );
}

async fn a_relay_purges_sent_rows_and_attempts_beyond_their_retention(deployment: Deployment) {
    old_sent_rows(&deployment, 1500).await;
    deployment
        .run(
            "INSERT INTO consign_attempt (event_id, lease_token, relay, recorded_at, outcome) VALUES \
         ('old-1', 't', 'r', {long_ago}, 'confirmed'), ('old-2', 't', 'r', {long_ago}, 'fenced')",
        )
        .await;
    let forgetful =
        deployment.copy_config("forgetful.toml", |text| format!("{text}\n[[outbox]]\nretention_days = 7\n"));
    let everything = Child::start("run", &forgetful, &[("CONSIGN__RELAY__ATTEMPT_DAYS", "8")]);

    deployment.insert_payment("e-1", 1, 7, 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE event_id <> 'e-1'", 0).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_attempt WHERE event_id <> 'e-1'", 0).await;
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", 100).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT'", 1).await;

    // Rows are purged before attempts here, so the success is also written to the attempt log.
    let attempt = "SELECT outcome FROM consign_attempt WHERE event_id = 'e-1' AND started_at <= recorded_at";
    assert_eq!(deployment.lines(attempt).await, ["confirmed"]);
    drain(everything).await;
}

async fn an_outbox_without_retention_deletes_sent_rows(deployment: Deployment) {
    let forgetful = deployment
        .copy_config("forgetful.toml", |text| format!("{text}\n[[outbox]]\non_sent = \"delete\"\n"));
    let everything = Child::start("run", &forgetful, &[("CONSIGN_LOG", "info,sqlx=off")]);

    for number in 1..=20 {
        deployment.insert_payment(&format!("e-{number}"), number, 8, 1).await;
    }

    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 8", 20).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event", 0).await;
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_attempt WHERE outcome = 'confirmed'").await,
        20
    );
    drain(everything).await;
}

async fn a_purge_that_keeps_failing_is_a_problem(deployment: Deployment) {
    const OLD_ROWS: &str = "SELECT COUNT(*) + (SELECT COUNT(*) FROM outbox_event) FROM consumed_operation";
    const CASES: [(&str, &str); 2] =
        [("outbox_event", "outbox-purge-failing"), ("consumed_operation", "marker-purge-failing")];
    old_sent_rows(&deployment, 3).await;
    old_markers(&deployment, 3).await;
    deployment.append_config(
        "\n[[outbox]]\nretention_days = 7\n[inbox]\nretention_days = 30\nbackground_purge = true\n",
    );
    for (table, _) in CASES {
        let action = format!("BEGIN SELECT RAISE(ABORT, 'keep {table}'); END");
        deployment.run(&format!("CREATE TRIGGER keep_{table} BEFORE DELETE ON {table} {action}")).await;
    }

    let failing = Child::start("run", &deployment.config, &[]);

    for (table, code) in CASES {
        let problem = until_listed(&deployment.config, code).await;
        assert_contains(problem["text"].as_str().unwrap(), &[&format!("keep {table}")]);
        deployment.run(&format!("DROP TRIGGER keep_{table}")).await;
    }
    // A restart and the end of the leases spare the wait for the next passes.
    drain(failing).await;
    deployment.run("DELETE FROM consign_process").await;
    let _purging = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, OLD_ROWS, 0).await;
    until_no_problem(&deployment.config).await;
}
