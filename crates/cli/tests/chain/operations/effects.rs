//! HTTP calls to a stub provider that injects faults. The provider's ledger shows which calls took effect.

mod answers;
mod credentials;

use consign_conformance::waiting::eventually;
use consign_stub::Stub;
use serde_json::json;

use super::on_both;
use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{run_command, run_json, run_trace, until_listed};
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

on_both! {
    a_provider_with_idempotency_keys_charges_once_under_every_fault
    an_in_doubt_call_can_be_recorded_as_declined
    a_discarded_call_stays_in_doubt;
    full:
    an_in_doubt_call_is_looked_up_or_left_to_an_operator
    only_in_doubt_calls_are_sent_again_in_bulk_and_only_with_their_count
    a_call_executed_twice_is_detected_and_reported
    no_kill_around_a_request_charges_twice
    a_reused_id_is_dead_lettered_and_sent_on_request
}
super::on_postgres! { a_call_executed_twice_is_detected_and_reported a_discarded_call_stays_in_doubt }

const UNFINISHED: &str = "SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')";
const FOLLOW_UPS: &str = "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'Done'";
/// Only for tests that wait for a timeout. On a slow machine, it would cause in-doubt calls elsewhere.
const SHORT_DEADLINE: &str = "deadline_seconds = 5";

/// Starts a provider. Its route `keyed` has idempotency keys, `asked` has lookups, and `blind` has neither.
pub async fn provider(deployment: &Deployment) -> Stub {
    let stub = Stub::start(0, &deployment.config.with_file_name("ledger.db")).await.unwrap();
    let at = stub.address;
    let lookup = format!(
        "'harmful'\nlookup = {{ url = 'http://{at}/charges?key={{key}}', settled_seconds = 4, \
         found = {{ status = [200], pointer = '/charges/0', event = 'Done' }}, absent = {{ status = [200], equals = {{ '/charges' = [] }} }} }}"
    );
    let keyed = format!("'recognised'\nkey_hours = 24\n{SHORT_DEADLINE}");
    let kinds =
        [("keyed", "refunds", &*keyed), ("blind", "messages", "'harmful'"), ("asked", "messages", &*lookup)];
    let sections = kinds.map(|(name, path, second_copy)| section(&stub, name, path, second_copy));
    deployment.copy_config("consign.toml", |text| sections.concat() + &text);
    assert!(run_command(&["relay"], &deployment.config).stderr.contains("consign migrate"));
    assert_eq!(run_command(&["migrate"], &deployment.config).code, 0);
    stub
}

/// Returns the config of a destination at the stub, and a route for the event type of the same name.
fn section(stub: &Stub, name: &str, path: &str, second_copy: &str) -> String {
    let at = stub.address;
    format!(
        "[[route]]\nevent_type = '{name}'\ndestination = '{name}'\n\
         [destination.{name}]\ntype = 'http'\nurl = 'http://{at}/{path}'\nallow_networks = ['127.0.0.1']\nduplicates = {second_copy}\n\
         answer = [{{ status = ['2xx'], outcome = 'confirmed', event = 'Done', reference = '/id' }}, \
         {{ status = [402], outcome = 'rejected', event = 'Declined' }}]\n"
    )
}

pub async fn request(deployment: &Deployment, kind: &str, order: i64, quirks: &[&str]) {
    deployment
        .insert_event(&format!("e-{order}"), kind, &json!({ "order": order, "quirks": quirks }).to_string())
        .await;
}

async fn charged(stub: &Stub) -> Vec<i64> {
    stub.ledger("SELECT order_id FROM charge ORDER BY order_id").await.unwrap()
}

async fn dead(deployment: &Deployment) -> Vec<String> {
    deployment.until(WAIT_LIMIT, UNFINISHED, 0).await;
    deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD' ORDER BY event_id").await
}

async fn a_provider_with_idempotency_keys_charges_once_under_every_fault(deployment: Deployment) {
    let stub = provider(&deployment).await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    let quirks = [
        "hang-up",
        "late",
        "drip",
        "none",
        "slow",
        "gateway",
        "endless",
        "busy",
        "redirect",
        "moved",
        "drop",
        "stored-500",
        "decline",
    ];
    for (order, quirk) in (1..).zip(quirks) {
        request(&deployment, "keyed", order, &[quirk]).await;
    }

    assert_eq!(dead(&deployment).await, ["e-12", "e-13"]);

    assert_eq!(charged(&stub).await, (1..=12).collect::<Vec<_>>());
    assert_eq!(deployment.number(FOLLOW_UPS).await, 11);
    assert_eq!(
        deployment
            .number("SELECT COUNT(*) FROM outbox_event WHERE event_type = 'Declined' AND status = 'SENT'")
            .await,
        1
    );
    assert_eq!(deployment.lines("SELECT event_id FROM consign_effect_doubt").await, ["e-12"]);
    assert_eq!(
        deployment.lines("SELECT event_id FROM consign_effect_result WHERE body_cut ORDER BY event_id").await,
        ["e-3", "e-7"]
    );
    let traced = run_trace(&["e-1"], &deployment.config);
    assert_eq!(traced.code, 0, "{}{}", traced.stdout, traced.stderr);
    let trace = traced.stdout.parse::<serde_json::Value>().unwrap().to_string();
    assert_contains(&trace, &["reference ch_", "follow-up Done"]);

    // Let the idempotency key of the remaining in-doubt call expire.
    deployment.run("UPDATE consign_effect_doubt SET doubtful_since = {long_ago}; UPDATE outbox_event SET status = 'NEW' WHERE event_id = 'e-12'").await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE status = 'DEAD' AND last_error LIKE '%idempotency key has expired%'", 1).await;

    // A 429 that asks for an hour's wait pauses all calls and counts no attempt.
    request(&deployment, "keyed", 21, &["closed"]).await;
    let paused =
        "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND attempts = 0 AND last_error IS NOT NULL";
    deployment.until(WAIT_LIMIT, paused, 1).await;
    request(&deployment, "keyed", 22, &["closed"]).await;
    request(&deployment, "blind", 23, &[]).await;
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE event_id = 'e-23' AND status = 'SENT'", 1)
        .await;
    drain(relay).await;
    assert_eq!([21, 22].map(|order| stub.requests(order).0), [1, 0]);
}

async fn only_in_doubt_calls_are_sent_again_in_bulk_and_only_with_their_count(deployment: Deployment) {
    let stub = provider(&deployment).await;
    let config = &deployment.config;
    let relay = Child::start("run", config, &[]);
    for (order, quirk) in [(1, "decline"), (2, "drop"), (3, "drop")] {
        let payload = json!({ "order": order, "quirks": [quirk] }).to_string();
        deployment.insert_event_of(order, &format!("e-{order}"), "blind", &payload).await;
    }
    assert_eq!(dead(&deployment).await, ["e-1", "e-2", "e-3"]);
    let problem = until_listed(config, "calls-in-doubt").await;
    let printed = problem["fix"].as_str().unwrap().split('`').nth(1).unwrap();
    let run = |flags: &str| {
        let arguments: Vec<&str> = printed.split(' ').skip(1).chain(flags.split_whitespace()).collect();
        run_command(&arguments, config)
    };

    run("").assert_stderr(0, &["2 in-doubt HTTP calls", "--count 2"]);
    for unconfirmed in ["--all --yes", "--count 3"] {
        run(unconfirmed).assert_stderr(2, &["--count 2"]);
    }
    assert_eq!(deployment.count_status("DEAD").await, 3);

    run("--count 2").assert_stderr(0, &["requeued 2"]);

    assert_eq!(dead(&deployment).await, ["e-1"]);
    drain(relay).await;
    assert_eq!(charged(&stub).await, [2, 3]);
    assert_eq!(stub.requests(1).0, 1);
}

async fn an_in_doubt_call_is_looked_up_or_left_to_an_operator(deployment: Deployment) {
    let stub = provider(&deployment).await;
    let hasty = section(&stub, "hasty", "messages", &format!("'harmful'\n{SHORT_DEADLINE}"));
    deployment.copy_config("consign.toml", |text| hasty + &text);
    let requests = [
        ("blind", "hang-up"),
        ("blind", "drop"),
        ("hasty", "late"),
        ("blind", "busy"),
        ("asked", "hang-up"),
        ("asked", "drop"),
        ("asked", "drop"),
    ];
    for (order, (kind, quirk)) in (1..).zip(requests) {
        request(&deployment, kind, order, &[quirk, if order == 7 { "hang-up" } else { "none" }]).await;
    }
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    assert_eq!(dead(&deployment).await, ["e-1", "e-2", "e-3"]);
    assert_eq!(
        deployment
            .lines("SELECT event_id FROM consign_effect_result WHERE learnt_by = 'lookup' ORDER BY event_id")
            .await,
        ["e-5", "e-7"]
    );
    stub.release();
    deployment.until(WAIT_LIMIT, "SELECT COUNT(reference) FROM consign_effect_doubt", 1).await;

    assert!(
        run_json(&["dead", "requeue", "e-1"], &deployment.config, 1).to_string().contains("--new-effect")
    );
    assert_eq!(run_command(&["replay", "--id", "e-4"], &deployment.config).code, 2);
    assert!(run_trace(&["e-1"], &deployment.config).stdout.contains("\"doubtful\""));
    until_listed(&deployment.config, "calls-in-doubt").await;
    run_json(&["replay", "--id", "e-4", "--force"], &deployment.config, 0);
    run_json(&["dead", "requeue", "e-3"], &deployment.config, 0);
    deployment.run("UPDATE outbox_event SET status = 'NEW' WHERE event_id IN ('e-1', 'e-5')").await;
    deployment
        .run("UPDATE outbox_event SET status = 'NEW', event_type = 'keyed' WHERE event_id = 'e-2'")
        .await;
    assert_eq!(dead(&deployment).await, ["e-1", "e-2"]);
    assert_eq!(charged(&stub).await, [1, 3, 4, 5, 6, 7]);

    let key = || {
        consign_stub::Message { head: stub.requests(2).1, body: String::new() }
            .header("idempotency-key")
            .to_owned()
    };
    let old_key = key();
    assert!(run_json(&["calls", "list"], &deployment.config, 0).to_string().contains(&old_key));
    run_json(&["dead", "resolve", "e-1", "--done", "re_123"], &deployment.config, 0);
    run_json(&["dead", "resolve", "e-1", "--done", "re_124"], &deployment.config, 1);
    run_json(&["dead", "requeue", "e-2", "--new-effect"], &deployment.config, 0);
    assert_eq!(dead(&deployment).await, [""; 0]);
    drain(relay).await;
    assert_eq!(charged(&stub).await, (1..=7).collect::<Vec<_>>());
    assert_ne!(key(), old_key);
    assert_eq!(deployment.number(FOLLOW_UPS).await, 7);
    assert_eq!(deployment.number(&format!("{FOLLOW_UPS} AND payload LIKE '%re_123%'")).await, 1);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_effect_doubt").await, 0);

    // A result is kept as long as its event.
    deployment.run("UPDATE consign_effect_result SET answered_at = {long_ago};
              UPDATE outbox_event SET available_at = {long_ago}, sent_at = {long_ago} WHERE event_id <> 'e-4'").await;
    run_json(&["purge", "--sent", "--older-than", "60d", "--yes"], &deployment.config, 0);
    assert_eq!(deployment.lines("SELECT event_id FROM consign_effect_result").await, ["e-4"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_of_an_in_doubt_call_offers_the_actions_that_succeed() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let stub = provider(&deployment).await;
    deployment.append_config(crate::metrics::LISTEN);
    request(&deployment, "blind", 1, &["hang-up"]).await;
    request(&deployment, "blind", 2, &["drop"]).await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    assert_eq!(dead(&deployment).await, ["e-1", "e-2"]);
    let client = Client::of(&relay).await.on_a_page();
    let offered = async |path| crate::web::quoted(&client.get(path).await.body, "name=\"action\" value=");

    assert_eq!(offered("/event?id=e-1").await, ["done", "declined", "renew", "discard"]);
    assert!(!offered("/dead").await.contains(&"requeue".into()));
    for (id, form, status) in [
        ("e-1", "action=done&reference=+&count=1", 422),
        ("e-1", "action=done&reference=re_1&event=Unknown&count=1", 422),
        ("e-1", "action=done&reference=re_0", 200),
        ("e-1", "action=done&reference=re_1&count=1", 303),
        ("e-1", "action=done&reference=re_2&count=1", 422),
        ("e-2", "action=renew", 400),
        ("e-2", "action=renew&note=T-1", 200),
        ("e-2", "action=renew&note=T-1&count=1", 303),
    ] {
        assert_eq!(client.post(&format!("/effects?id={id}"), form).await.status(), status, "{form}");
    }

    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 2).await;
    assert_eq!(charged(&stub).await, [1, 2]);
}

async fn an_in_doubt_call_can_be_recorded_as_declined(deployment: Deployment) {
    const DECLINED: &str =
        "SELECT COUNT(*) FROM outbox_event WHERE event_type = 'Declined' AND status = 'SENT'";
    let config = &deployment.config;
    let stub = provider(&deployment).await;
    deployment.append_config(crate::metrics::LISTEN);
    for (order, quirk) in (1..).zip(["drop", "drop", "drop", "decline"]) {
        request(&deployment, "blind", order, &[quirk]).await;
    }
    let relay = Child::start("run", config, DEBUG_LOG);
    assert_eq!(dead(&deployment).await, ["e-1", "e-2", "e-3", "e-4"]);
    let decline = |id: &str, more: &[&str], code| {
        run_json(&[&["dead", "resolve", id, "--declined"], more].concat(), config, code).to_string()
    };

    assert_contains(&decline("e-1", &["--event", "Done"], 1), &["Declined"]);
    assert_contains(&decline("e-1", &[], 0), &["DISCARDED", "follow-up event Declined"]);
    for answered in ["e-1", "e-4"] {
        assert_contains(&decline(answered, &[], 1), &["not in doubt"]);
    }
    let client = Client::of(&relay).await.on_a_page();
    for (form, status) in [
        ("action=declined", 400),
        ("action=declined&note=T-1", 200),
        ("action=declined&note=T-1&count=1", 303),
    ] {
        assert_eq!(client.post("/effects?id=e-2", form).await.status(), status, "{form}");
    }
    // The guide's config counts a refusal as confirmed.
    deployment.replace_in_config("outcome = 'rejected'", "outcome = 'confirmed'");
    assert_contains(&decline("e-3", &[], 0), &["SENT", "follow-up event Declined"]);

    deployment.until(WAIT_LIMIT, DECLINED, 4).await;
    assert_eq!(dead(&deployment).await, ["e-4"]);
    assert_eq!(deployment.number(FOLLOW_UPS).await, 0);
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_effect_doubt").await, 0);
    assert!(charged(&stub).await.is_empty());
    for id in ["e-1", "e-3"] {
        assert_contains(&run_trace(&[id], config).stdout, &["recorded that the provider declined the call"]);
    }
    assert_eq!(
        deployment.number("SELECT COUNT(*) FROM consign_audit WHERE action = 'event_decline'").await,
        3
    );
}

async fn a_discarded_call_stays_in_doubt(deployment: Deployment) {
    let config = &deployment.config;
    let stub = provider(&deployment).await;
    for (order, quirk) in (1..).zip(["hang-up", "drop"]) {
        request(&deployment, "blind", order, &[quirk]).await;
    }
    let relay = Child::start("relay", config, DEBUG_LOG);
    assert_eq!(dead(&deployment).await, ["e-1", "e-2"]);
    drain(relay).await;
    let request = consign_stub::Message { head: stub.requests(1).1, body: String::new() };

    run_command(&["dead", "discard", "e-1", "e-2", "--note", "T-1"], config)
        .assert_stdout(0, &["may have been executed"]);

    run_trace(&["e-1"], config)
        .assert_stdout(3, &["may have been executed", request.header("idempotency-key")]);
    assert_eq!(run_json(&["calls", "list"], config, 0)["total"], 0, "a discard must end the warning");
    let late_success = "outcome = 'confirmed', learnt_by = 'answer', status = 200, body_cut = FALSE";
    deployment.run(&format!("UPDATE consign_effect_doubt SET {late_success} WHERE event_id = 'e-1'")).await;
    run_command(&["dead", "resolve", "e-1", "--declined"], config)
        .assert_stderr(1, &["has executed the call"]);
    for code in [0, 1] {
        run_json(&["dead", "resolve", "e-1", "--done", "re_1"], config, code);
        run_json(&["dead", "resolve", "e-2", "--declined"], config, code);
    }
    run_json(&["dead", "resolve", "e-2", "--done", "re_2"], config, 1);
    let events = "SELECT CONCAT(event_type, ' ', status) FROM outbox_event";
    let mut events = deployment.lines(events).await;
    events.sort();
    assert_eq!(events, ["Declined NEW", "Done NEW", "blind DISCARDED", "blind SENT"]);
}

async fn a_call_executed_twice_is_detected_and_reported(deployment: Deployment) {
    let stub = provider(&deployment).await;
    deployment.append_config("[dashboard]\nlisten = '127.0.0.1:0'");
    request(&deployment, "keyed", 1, &["late", "forget"]).await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 1).await;

    stub.release();

    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_effect_result WHERE doubled", 1).await;
    for command in [
        &["status", "--details"][..],
        &["calls", "list"],
        &["trace", "e-1"],
        &["reconcile", "--check", "effects:keyed"],
    ] {
        let ended = run_command(command, &deployment.config);
        assert!(
            ended.code == 3 && ended.stdout.contains("ch_2 and ch_1"),
            "{command:?}: {}{}",
            ended.stdout,
            ended.stderr
        );
    }
    let client = Client::of(&relay).await;
    client.until("/effects", "ch_2 and ch_1").await;
    client.until("/", "keyed · 1 HTTP call executed twice").await;
    assert!(run_command(&["doctor", "--json"], &deployment.config).stdout.contains("effect-doubled"));
    run_json(&["calls", "resolve", "e-1"], &deployment.config, 0);
    assert!(!run_command(&["doctor", "--json"], &deployment.config).stdout.contains("effect-doubled"));
    run_json(&["status"], &deployment.config, 0);
    assert_eq!(deployment.number(FOLLOW_UPS).await, 1);
}

async fn a_reused_id_is_dead_lettered_and_sent_on_request(deployment: Deployment) {
    let stub = provider(&deployment).await;
    let is_outdated =
        || run_command(&["doctor", "--json"], &deployment.config).stdout.contains("effect-table-outdated");
    deployment.run("ALTER TABLE consign_effect_result DROP COLUMN digest").await;
    assert!(is_outdated());
    assert_eq!(run_command(&["migrate"], &deployment.config).code, 0);
    assert!(!is_outdated());
    request(&deployment, "blind", 1, &[]).await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 1).await;

    deployment.run("DELETE FROM outbox_event WHERE event_id = 'e-1'").await;
    deployment.insert_event("e-1", "blind", &json!({ "order": 2, "quirks": [] }).to_string()).await;

    assert_eq!(dead(&deployment).await, ["e-1"]);
    assert!(!run_trace(&["e-1"], &deployment.config).stdout.contains("the provider confirmed"));
    assert!(
        run_json(&["dead", "resolve", "e-1", "--done", "x"], &deployment.config, 1)
            .to_string()
            .contains("never sent")
    );
    run_json(&["dead", "requeue", "e-1", "--new-effect"], &deployment.config, 0);
    deployment.until(WAIT_LIMIT, FOLLOW_UPS, 2).await;
    drain(relay).await;
    assert_eq!(charged(&stub).await, [1, 2]);
}

async fn no_kill_around_a_request_charges_twice(deployment: Deployment) {
    let stub = provider(&deployment).await;
    let around = [
        "publish.after_outcome",
        "settle.before_update",
        "settle.after_update_before_commit",
        "settle.after_commit",
    ];
    let points: Vec<&str> = ["publish.before_first_byte"]
        .into_iter()
        .chain(consign_failpoint::EFFECT_POINTS)
        .chain(around)
        .collect();
    for (first, kind) in [(10, "keyed"), (20, "blind")] {
        for (order, point) in (first..).zip(&points) {
            request(&deployment, kind, order, &[]).await;
            let mut relay = Child::start(
                "relay",
                &deployment.config,
                &[("CONSIGN_FAILPOINTS", &format!("{point}=abort"))],
            );
            assert_eq!(relay.wait(WAIT_LIMIT).await.code(), None, "{point}");
            // Hide the pending events, so that each relay crashes on its own request.
            deployment
                .run("UPDATE outbox_event SET status = 'later' WHERE status IN ('NEW', 'SENDING')")
                .await;
        }
    }
    deployment
        .run("UPDATE outbox_event SET status = 'SENDING', locked_until = {long_ago} WHERE status = 'later'")
        .await;

    let relay = Child::start("run", &deployment.config, DEBUG_LOG);

    assert_eq!(dead(&deployment).await, ["e-22", "e-23", "e-24", "e-25", "e-26"]);
    drain(relay).await;
    let mut charged = charged(&stub).await;
    charged.push(22);
    charged.sort_unstable();
    assert_eq!(
        charged,
        (10..18).chain(20..28).collect::<Vec<_>>(),
        "only this call crashed after it was recorded as in doubt and before it was sent"
    );
    assert_eq!(deployment.number(FOLLOW_UPS).await, 11);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn responses_that_the_outbox_rejects_block_no_event() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let stub = provider(&deployment).await;
    deployment
        .run("ALTER TABLE outbox_event ADD CHECK (CAST(payload AS CHAR) NOT LIKE '%answer%\"id\"%')")
        .await;
    for order in 1..=5 {
        request(&deployment, "blind", order, &[]).await;
    }

    let relay = Child::start("run", &deployment.config, DEBUG_LOG);

    assert_eq!(dead(&deployment).await, [""; 0]);
    eventually(WAIT_LIMIT, || async { relay.log().contains("only part of it was recorded") }).await;
    drain(relay).await;
    assert_eq!(charged(&stub).await, [1, 2, 3, 4, 5]);
    assert_eq!(deployment.number(&format!("{FOLLOW_UPS} AND payload LIKE '%ch\\_%'")).await, 5);
}

/// A leader writes no claims, so only the in-doubt record shows that a request may have been sent.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_killed_leader_causes_no_double_charge() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    let stub = provider(&deployment).await;
    deployment.switch_mode("exclusive").await;
    for (order, kind) in [(1, "keyed"), (2, "blind")] {
        request(&deployment, kind, order, &[]).await;
        let mut relay = Child::start(
            "relay",
            &deployment.config,
            &[("CONSIGN_FAILPOINTS", "settle.before_update=abort")],
        );
        assert_eq!(relay.wait(WAIT_LIMIT).await.code(), None);
        assert_eq!(
            deployment.number("SELECT COUNT(*) FROM outbox_event WHERE attempts > 0").await,
            0,
            "a leader must not write claims"
        );
        // The next relay finds no trace of the previous leader, and crashes on its own request.
        deployment.run(
            "UPDATE outbox_event SET status = 'later' WHERE status = 'NEW'; DELETE FROM consign_partition",
        )
        .await;
    }
    deployment.run("UPDATE outbox_event SET status = 'NEW'").await;

    let relay = Child::start("run", &deployment.config, DEBUG_LOG);

    assert_eq!(dead(&deployment).await, ["e-2"]);
    drain(relay).await;
    assert_eq!((charged(&stub).await, deployment.number(FOLLOW_UPS).await), (vec![1, 2], 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_example_runs_as_documented() {
    let folder = tempfile::tempdir().unwrap();
    let stub = Stub::start(0, &folder.path().join("ledger.db")).await.unwrap();
    for file in ["effects.toml", "effects.sql"] {
        let text =
            std::fs::read_to_string(format!("{}/../../examples/points/{file}", env!("CARGO_MANIFEST_DIR")))
                .unwrap();
        std::fs::write(folder.path().join(file), text.replace("127.0.0.1:9186", &stub.address.to_string()))
            .unwrap();
    }
    let config = folder.path().join("effects.toml");
    let _program = Child::start("run", &config, &[]);
    let deployment =
        sqlx::SqlitePool::connect_lazy(folder.path().join("effects.db").to_str().unwrap()).unwrap();
    let history = || async {
        sqlx::query_scalar::<_, String>("SELECT what FROM order_history ORDER BY order_id")
            .fetch_all(&deployment)
            .await
            .unwrap_or_default()
    };

    eventually(WAIT_LIMIT, || async { stub.requests(42).0 > 0 && history().await.len() == 3 }).await;

    assert_eq!(history().await, ["RefundDone", "RefundDeclined", "SmsSent"]);
    assert_eq!(charged(&stub).await, [42, 44]);
    assert_eq!(run_command(&["trace", "refund-42"], &config).code, 0);
}
