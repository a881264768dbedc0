//! A consumer with `push_to` and no `source`: what its handler receives, and what the commands say about it.

use std::os::unix::fs::PermissionsExt;

use super::pushes::Handler;
use crate::harness::command::{run_command, run_json, run_trace};
use crate::harness::config::base_config_for_consumer;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::init::complaints;

pub(super) fn pushing(handler: &Handler, rest: &str) -> Deployment {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let base = base_config_for_consumer(&deployment.store_url(), rest);
    deployment.write_config(&format!(
        "{base}[[consumer]]\nname = 'billing'\npush_to = '{}'\nretry_delay_seconds = 0\n{rest}",
        handler.url
    ));
    run_command(&["migrate"], &deployment.config).assert_success();
    deployment
}

async fn init_writes_a_config_that_pushes_signed_events(database: Database) {
    let handler = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let config = &deployment.config;
    let store = deployment.store_url();
    let url = handler.url.split('?').next().unwrap();
    let init = ["init", "--database", &store, "--push-to", url, "--yes", "--force"];
    run_command(&init, config).assert_stdout(0, &["has a new signing key", "consign migrate && consign run"]);
    assert!(!deployment.read_config().contains("[relay]"), "the default mode suits pushes");
    let key_file = config.with_file_name("webhook.key");
    let key = std::fs::read_to_string(&key_file).unwrap();
    assert_eq!(key_file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let again = run_command(&init, config);
    again.assert_stdout(0, &["its signing key is kept"]);
    assert_eq!(std::fs::read_to_string(&key_file).unwrap(), key);
    assert!(!again.mentions(key.trim()));
    let mut complaints = complaints(config);
    complaints.retain(|code| !code.starts_with("server-") && code != "payload-json");
    assert_eq!(complaints, [""; 0]);
    // The client packages store their markers in this table.
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consumed_operation").await, 0);

    // The handler answers 200, as a stub in its place would.
    handler.set_gateway_status(Some(200));
    let _program = Child::start("run", config, &[]);
    deployment.insert_event("e-1", "Billed", "[1]").await;

    let distrusted = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%success_status%'";
    deployment.until(WAIT_LIMIT, distrusted, 1).await;
    handler.set_gateway_status(Some(204));
    deployment.until_sent(WAIT_LIMIT, 1).await;
    let (head, body, _) = handler.exchanges().remove(0);
    assert_contains(
        &head,
        &["webhook-signature: v1,", "consign-signature: v1,", "webhook-id: ", "consign-event-type: billed"],
    );
    assert_eq!(body, b"[1]");
}

#[tokio::test(flavor = "multi_thread")]
async fn init_writes_a_config_that_pushes_signed_events_on_sqlite() {
    init_writes_a_config_that_pushes_signed_events(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn init_writes_a_config_that_pushes_signed_events_on_postgres() {
    init_writes_a_config_that_pushes_signed_events(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_event_is_a_dead_letter_of_its_consumer() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    let config = &deployment.config;
    deployment.insert_event("good", "Billed", "{}").await;
    deployment.insert_event("bad", "Billed", r#"{"reject":1}"#).await;
    let _program = Child::start("run", config, &[]);
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    deployment.until_sent(WAIT_LIMIT, 1).await;

    for filter in [&[][..], &["--consumer", "billing"], &["--destination", "billing"]] {
        let listed = run_json(&[&["dead", "list"], filter].concat(), config, 0);
        assert_eq!(listed["dead"].as_array().unwrap().len(), 1, "{listed}");
        assert_eq!(listed["dead"][0]["consumer"], "billing");
        assert_eq!(listed["dead"][0]["reason"], "the handler failed with status 422");
    }
    assert_eq!(run_json(&["dead", "list", "--consumer", "other"], config, 0)["dead"], serde_json::json!([]));
    run_trace(&["good"], config).assert_stdout(0, &["the handler accepted the push"]);
    run_trace(&["bad"], config).assert_stdout(3, &["the handler rejected the push"]);
    let reconcile = ["reconcile", "--check", "billing", "--grace", "0s"];
    run_command(&reconcile, config).assert_stdout(3, &["the push was dead-lettered"]);

    handler.fix();
    run_command(&["dead", "requeue", "--consumer", "billing"], config).assert_stderr(0, &["requeued 1 "]);
    deployment.until_sent(WAIT_LIMIT, 2).await;
    run_command(&reconcile, config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_event_keeps_the_id_that_the_handler_may_have_applied() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    deployment.insert_event("e-1", "Billed", r#"["fail"]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.eventually(WAIT_LIMIT, "the push has failed", async || !handler.ids().is_empty()).await;

    deployment.run("UPDATE outbox_event SET payload = '[1]'").await;

    deployment.until_sent(WAIT_LIMIT, 1).await;
    let mut ids = handler.ids();
    ids.dedup();
    assert_eq!((ids.len(), handler.bodies(204)), (1, vec![b"[1]".to_vec()]), "{ids:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_markers_of_a_client_package_are_traced_and_reconciled() {
    let deployment = pushing(&Handler::start().await, "");
    let config = &deployment.config;
    deployment
        .run(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id, fingerprint, applied_at) VALUES \
             ('billing:pushed', 'sale:1', 'p-1', NULL, '2020-01-01 00:00:00'), \
             ('billing:pushed', 'sale:2', 'p-2', 'partial:00', '2020-01-01 00:00:00')",
        )
        .await;

    run_trace(&["sale:1"], config).assert_stdout(0, &["sale:1 was applied by the push p-1"]);
    run_trace(&["sale:2"], config).assert_stdout(3, &["sale:2 was partly applied"]);
    run_command(&["reconcile", "--check", "billing"], config).assert_stdout(3, &["sale:2", "partly applied"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_reaches_the_handler_with_the_same_id() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    deployment.insert_event("e-1", "Billed", "{}").await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;

    run_command(&["replay", "--type", "Billed", "--since", "1h"], &deployment.config).assert_success();

    deployment.until_sent(WAIT_LIMIT, 1).await;
    let ids = handler.ids();
    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_headers_arrive_as_json_with_and_without_a_queue() {
    let queue = "source = 'main'\nqueue = 'q'\n[[route]]\nevent_type = '*'\ndestination = 'main'\n\
         [destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{ name = 'q', bindings = ['*'] }]";
    for rest in ["", queue] {
        let handler = Handler::start().await;
        let deployment = pushing(&handler, rest);
        run_command(&["topology", "apply"], &deployment.config).assert_success();
        deployment.insert_event("e-1", "Billed", "{}").await;
        let large = format!(r#""token":"{}""#, "x".repeat(8000));
        let headers = format!(r#"{{"tenant":"é",{large},"x-forwarded-user":"root"}}"#);
        deployment.run(&format!("UPDATE outbox_event SET headers = '{headers}'")).await;

        let _program = Child::start("run", &deployment.config, &[]);

        deployment.eventually(WAIT_LIMIT, "the push arrives", async || !handler.exchanges().is_empty()).await;
        let head = handler.exchanges().remove(0).0;
        let json = head.lines().find_map(|line| line.strip_prefix("consign-headers: ")).unwrap();
        assert_contains(json, &[&headers.replace('é', "\\u00e9")[1..]]);
        assert_eq!(json.contains(r#""consign-source":"queue""#), rest == queue);
        assert_eq!(json.contains(r#""consign-event-id":"e-1""#), rest != queue);
        assert!(!head.contains("\nx-forwarded-user"), "{head}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_whose_headers_do_not_fit_into_a_push_becomes_dead() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    deployment.insert_event("e-1", "Billed", "{}").await;
    let headers = format!(r#"{{"note":"{}"}}"#, "é".repeat(11_000));
    deployment.run(&format!("UPDATE outbox_event SET headers = '{headers}'")).await;

    let _program = Child::start("run", &deployment.config, &[]);

    let failed = "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%limit of a push%'";
    deployment.until(WAIT_LIMIT, &format!("{failed} AND status = 'DEAD'"), 1).await;
    deployment.insert_event("e-2", "Billed", "{}").await;
    deployment.until_sent(WAIT_LIMIT, 1).await;
    assert_eq!(handler.exchanges().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_200_acknowledges_a_push_only_if_the_config_says_so() {
    let distrusted = "status <> 'SENT' AND last_error LIKE '%success_status%'";
    let named = "[destination.service]\ntype = 'http'\nurl = 'URL'\nallow_networks = ['127.0.0.1']\n\
                 duplicates = 'harmless'\n";
    let with_rule = format!("{named}answer = [{{ status = [200], outcome = 'confirmed' }}]");

    for (rest, state) in [
        ("", distrusted),
        (named, distrusted),
        ("success_status = 200", "status = 'SENT'"),
        ("keeps_records = false", "status = 'SENT'"),
        (with_rule.as_str(), "status = 'SENT'"),
    ] {
        let handler = Handler::start().await;
        handler.set_gateway_status(Some(200));
        let deployment = pushing(&handler, "");
        let mut config = deployment.read_config();
        if rest.starts_with(named) {
            config = config.replace(&handler.url, "service");
        }
        deployment.write_config(&format!("{config}\n{}", rest.replace("URL", &handler.url)));
        deployment.insert_event("e-1", "Billed", "{}").await;

        let _program = Child::start("run", &deployment.config, &[]);

        deployment.until(WAIT_LIMIT, &format!("SELECT COUNT(*) FROM outbox_event WHERE {state}"), 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn status_prints_no_response_body() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    deployment.insert_event("e-1", "Billed", r#"["echo","reject","hunter"]"#).await;
    deployment.insert_event("e-2", "Mailed", r#"["echo","fail","hunter"]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment
        .until(WAIT_LIMIT, "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%hunter%'", 2)
        .await;

    for command in [&["status"][..], &["status", "--json"], &["status", "--details"]] {
        let output = run_command(command, &deployment.config);
        assert!(
            output.mentions("the handler failed with status") && !output.mentions("hunter"),
            "{command:?}"
        );
    }
    assert!(run_command(&["trace", "e-1"], &deployment.config).mentions("hunter"));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_handlers_own_answer_counts() {
    for status in [303, 400] {
        let handler = Handler::start().await;
        handler.set_gateway_status(Some(status));
        let deployment = pushing(&handler, "");
        deployment.insert_event("e-1", "Billed", "{}").await;
        let _program = Child::start("run", &deployment.config, &[]);

        deployment.eventually(WAIT_LIMIT, "the third request", async || handler.exchanges().len() > 2).await;
        assert_eq!([deployment.count_status("SENT").await, deployment.count_status("DEAD").await], [0, 0]);
        assert_eq!(run_json(&["status"], &deployment.config, 0)["effects"][0]["in_doubt"], 0);
        handler.set_gateway_status(None);

        deployment.until_sent(WAIT_LIMIT, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_ids_of_different_outboxes_are_different_for_the_handler() {
    const ID: &str = "7c9e6679-7425-40de-944b-e07fc1f90ae7";
    let handler = Handler::start().await;
    let shard = Deployment::on_sqlite(Broker::Embedded);
    shard.run("SELECT 1").await;
    let url = format!("sqlite:{}", shard.folder.path().join("points.db").display());
    let deployment = pushing(&handler, &format!("[[outbox]]\n[[outbox]]\nname = 'eu'\nurl = '{url}'"));
    deployment.insert_event(ID, "Billed", "[1]").await;
    shard.insert_event(ID, "Billed", "[2]").await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 1).await;
    shard.until_sent(WAIT_LIMIT, 1).await;
    let mut ids = handler.ids();
    ids.sort();
    // printf 'outbox eu 7c9e6679-7425-40de-944b-e07fc1f90ae7' | sha256sum, as a UUID of version 8
    let mut expected = [ID, "a0ba8690-9feb-8d17-84b1-f6c676771c56"];
    expected.sort_unstable();
    assert_eq!(ids, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_order_an_event_waits_for_the_previous_one_of_its_aggregate() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "ordered = true");
    deployment.insert_event("e-1", "Billed", r#""fail""#).await;
    deployment.insert_event("e-2", "Billed", r#""second""#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment
        .eventually(WAIT_LIMIT, "the first event is retried", async || handler.bodies(500).len() > 1)
        .await;

    handler.fix();

    deployment.until_sent(WAIT_LIMIT, 2).await;
    assert_eq!(handler.bodies(204), [&br#""fail""#[..], br#""second""#]);
}

#[tokio::test(flavor = "multi_thread")]
async fn pausing_the_consumer_pauses_its_route() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    let config = &deployment.config;
    run_command(&["pause", "--consumer", "billing"], config).assert_success();
    deployment.insert_event("e-1", "Billed", "{}").await;
    let program = Child::start("run", config, &[("CONSIGN_LOG", "info")]);
    program.until_logged(WAIT_LIMIT, "destination is paused by an operator").await;
    assert!(handler.exchanges().is_empty());

    run_command(&["resume", "--consumer", "billing"], config).assert_success();

    deployment.until_sent(WAIT_LIMIT, 1).await;
    run_command(&["consume"], config).assert_stderr(1, &["has no source", "use consign run"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_handlers_marker_proves_an_accepted_push() {
    let handler = Handler::start().await;
    let deployment = pushing(&handler, "");
    deployment.insert_event("e-1", "Billed", "{}").await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until_sent(WAIT_LIMIT, 1).await;
    let trace = || run_trace(&["e-1"], &deployment.config);

    let unmarked = trace();
    unmarked.assert_stdout(0, &["marker was not seen"]);
    assert!(!unmarked.mentions("proved"), "{}", unmarked.stdout);

    let (head, ..) = handler.exchanges().remove(0);
    let id = head.lines().find_map(|line| line.strip_prefix("idempotency-key: ")).unwrap();
    deployment
        .run(&format!(
            "INSERT INTO consumed_operation (consumer_name, business_key, event_id) \
             VALUES ('billing:pushed', '{id}', '{id}')"
        ))
        .await;
    trace().assert_stdout(0, &["proved", "the handler has its marker"]);

    deployment.run("UPDATE consumed_operation SET applied_at = {long_ago}").await;
    trace().assert_stdout(3, &["before this event was written"]);
}
