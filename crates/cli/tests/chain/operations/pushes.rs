//! A consumer with a URL in `push_to`: what its handler receives, and what the commands say about it.

use std::sync::{Arc, Mutex};

use consign_testkit::waiting::wait_until;
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::harness::child::drain;
use crate::harness::command::{in_parallel, run_command, run_json, run_trace, set_up};
use crate::harness::config::{base_config, base_config_for_consumer};
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

pub const SENT_PUSHES: &str =
    "SELECT COUNT(*) FROM outbox_event WHERE status = 'SENT' AND destination = 'billing'";

/// The head and the body of a request, and the status of its response.
type Exchange = (String, Vec<u8>, u16);

/// An endpoint. It answers 422 to a body with the word `reject`, and 500 to one with `fail`, until it is fixed.
/// With the word `later`, it also asks for a retry in an hour. With `locked`, it fails as a client package does
/// while the marker is locked. To `["hang"]`, it answers only once it is fixed. With `echo`, its error quotes the body.
/// If the body ends in `"result:VALUE"]`, the answer has that value in `Consign-Result`, and with `"key:VALUE"`
/// that in `Consign-Key`.
pub struct Handler {
    pub url: String,
    state: Arc<Mutex<State>>,
    _server: JoinSet<()>,
}

#[derive(Default)]
struct State {
    exchanges: Vec<Exchange>,
    is_fixed: bool,
    /// The status with which a gateway answers in place of the handler.
    gateway_status: Option<u16>,
}

impl Handler {
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/events?token=s3cr3t", listener.local_addr().unwrap());
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(BufReader::new(stream), Arc::clone(&shared)));
            }
        });
        Self { url, state, _server: server }
    }

    pub fn fix(&self) {
        self.state.lock().unwrap().is_fixed = true;
    }

    pub fn set_gateway_status(&self, status: Option<u16>) {
        self.state.lock().unwrap().gateway_status = status;
    }

    pub fn exchanges(&self) -> Vec<Exchange> {
        self.state.lock().unwrap().exchanges.clone()
    }

    /// Returns the id of each request, by which the handler would deduplicate.
    pub fn ids(&self) -> Vec<String> {
        let id =
            |head: &str| head.lines().find_map(|line| line.strip_prefix("webhook-id: ")).map(str::to_owned);
        self.exchanges().iter().map(|(head, ..)| id(head).unwrap()).collect()
    }

    /// Returns the bodies that got this status, in the order of their arrival.
    pub fn bodies(&self, status: u16) -> Vec<Vec<u8>> {
        self.exchanges()
            .into_iter()
            .filter(|exchange| exchange.2 == status)
            .map(|exchange| exchange.1)
            .collect()
    }
}

async fn serve(mut stream: BufReader<TcpStream>, state: Arc<Mutex<State>>) -> Option<()> {
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|bytes| *bytes > 0)?;
        }
        let head = head.to_lowercase();
        let mut body = vec![0; head.split_once("content-length: ")?.1.lines().next()?.parse().ok()?];
        stream.read_exact(&mut body).await.ok()?;
        let text = String::from_utf8_lossy(&body).into_owned();
        let status = {
            let mut state = state.lock().unwrap();
            let failure = [("reject", 422), ("fail", 500)].into_iter().find(|(word, _)| text.contains(word));
            let status = failure.filter(|_| !state.is_fixed).map_or(204, |(_, status)| status);
            let status = state.gateway_status.unwrap_or(status);
            state.exchanges.push((head, body, status));
            status
        };
        while text.starts_with(r#"["hang""#) && !state.lock().unwrap().is_fixed {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        let retry_after = if text.contains("later") { "retry-after: 3600\r\n" } else { "" };
        let result = text.split_once("result:").and_then(|(_, result)| result.strip_suffix("\"]"));
        let result = result.or((text.contains("locked") && status != 204).then_some("busy"));
        let result = result.map(|result| format!("consign-result: {result}\r\n")).unwrap_or_default();
        let key = text.split_once("\"key:").and_then(|(_, key)| key.split('"').next());
        let key = key.map(|key| format!("consign-key: {key}\r\n")).unwrap_or_default();
        let answer = match status {
            500 if text.contains("locked") => locked_marker_answer(),
            422 | 500 if text.contains("echo") => text,
            _ => String::new(),
        };
        let length = answer.len();
        let response = format!(
            "HTTP/1.1 {status} Test\r\n{retry_after}{result}{key}content-length: {length}\r\n\r\n{answer}"
        );
        stream.write_all(response.as_bytes()).await.ok()?;
    }
}

fn locked_marker_answer() -> String {
    let vectors = include_str!("../../../../../clients/conformance/vectors.json");
    let vectors: serde_json::Value = serde_json::from_str(vectors).unwrap();
    vectors["locked_marker"].as_str().unwrap().into()
}

const ROUTE: &str = "[[route]]\nevent_type = '*'\ndestination = 'main'\n";

/// Returns a config on the embedded queue, whose consumer `billing` pushes every event to the handler.
fn push_config(store: &str, handler: &Handler, rest: &str) -> String {
    format!(
        "{}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\nqueue = [{{ name = 'bills', bindings = ['*'] }}]\n\
         [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'bills'\npush_to = '{}'\n{rest}",
        base_config_for_consumer(store, rest),
        handler.url
    )
}

pub async fn pushing(database: Database, handler: &Handler, keys: &str) -> Deployment {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.write_config(&push_config(&deployment.store_url(), handler, &format!("{keys}\n{ROUTE}")));
    set_up(&deployment.config);
    deployment
}

/// Sends payloads from a producer on SQLite, which stores any bytes, to a consumer whose tables `change` alters.
async fn payloads_arrive_byte_for_byte(database: Database, change: &str) {
    let mut payloads: [&[u8]; 7] = [
        b" {\"z\": 19.90,\n\"a\":1e2, \"a\": \"\\u00e9\", \"big\": 123456789012345678901234567890} ",
        br#"{"nul":"\u0000"}"#,
        b"\xef\xbb\xbf{}",
        b"\x00\xff\xfe binary",
        b"<xml/>",
        br#""YQ==""#,
        b"",
    ];
    let handler = Handler::start().await;
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let key = deployment.write_file("webhook.key", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");
    let keys = format!("signing_files = [{:?}]\nworkers = 1", key.to_str().unwrap());
    deployment.write_config(&push_config(&deployment.store_url(), &handler, &keys));
    set_up(&deployment.config);
    deployment.run(change).await;
    let producer = Deployment::on_sqlite(Broker::Embedded);
    let queue = deployment.config.with_file_name("queue.db");
    let destination =
        format!("[destination.main]\ntype = 'embedded'\npath = {:?}\n", queue.to_str().unwrap());
    producer.write_config(&(base_config(&producer.store_url()) + &destination + ROUTE));
    run_command(&["migrate"], &producer.config).assert_success();
    for (id, payload) in payloads.iter().enumerate() {
        let hex = payload.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
        producer
            .run(&format!(
                "INSERT INTO outbox_event (event_id, event_type, payload) VALUES ('e-{id}', 'A', x'{hex}')"
            ))
            .await;
    }
    let _relay = Child::start("relay", &producer.config, &[]);
    producer.until_sent(WAIT_LIMIT, 7).await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until(WAIT_LIMIT, SENT_PUSHES, 7).await;
    let mut received = handler.bodies(204);
    received.sort();
    received.dedup();
    payloads.sort_unstable();
    assert_eq!(received, payloads);
    assert_contains(&handler.exchanges()[0].0, &["post /events?token=s3cr3t ", "webhook-signature: v1,"]);

    // A batch in which some messages have lost their markers, but were pushed before.
    deployment.run("DELETE FROM consumed_operation").await;
    run_command(&["pause", "--consumer", "billing"], &deployment.config).assert_success();
    producer.run("UPDATE outbox_event SET status = 'NEW'").await;
    producer.insert_event("e-7", "A", "{}").await;
    producer.until_sent(WAIT_LIMIT, 8).await;
    run_command(&["resume", "--consumer", "billing"], &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 8).await;
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 8).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_text_column_holds_a_text_payload_unchanged() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Postgres, &handler, "").await;
    deployment.run("ALTER TABLE outbox_event ALTER payload TYPE text").await;
    deployment.insert_event("e-1", "A", "<xml/>").await;

    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until(WAIT_LIMIT, SENT_PUSHES, 1).await;
    assert_eq!(deployment.lines("SELECT payload FROM outbox_event").await, ["<xml/>"; 2]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn a_payload_arrives_byte_for_byte_through_any_column() {
    in_parallel!(
        payloads_arrive_byte_for_byte(Database::MySql, "SELECT 1"),
        payloads_arrive_byte_for_byte(Database::MariaDb, "SELECT 1"),
        payloads_arrive_byte_for_byte(Database::Postgres, "SELECT 1"),
        payloads_arrive_byte_for_byte(Database::Postgres, "ALTER TABLE outbox_event ALTER payload TYPE text"),
        payloads_arrive_byte_for_byte(
            Database::Postgres,
            "ALTER TABLE outbox_event ALTER payload TYPE jsonb"
        ),
    );
}

async fn a_rejected_push_is_a_dead_letter_of_its_consumer(database: Database) {
    let handler = Handler::start().await;
    let deployment = pushing(database, &handler, "retry_delay_seconds = 0").await;
    let config = &deployment.config;
    deployment.insert_event("good", "Billed", "{}").await;
    deployment.insert_event("bad", "Billed", r#"{"reject":1}"#).await;
    let program = Child::monitored("run", config, &[]);
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    deployment.until_sent(WAIT_LIMIT, 3).await;
    program.until_metric("consign_inbox_open", "consumer=\"billing\",kind=\"dead\"", |dead| dead == 1).await;
    program.until_metric("consign_outbox_events", "status=\"dead\"", |dead| dead == 0).await;
    let page = Client::of(&program).await.until("/dead", "billing · Billed").await;
    assert!(!page.contains("s3cr3t") && !program.log().contains("s3cr3t"));
    let dead = deployment.lines("SELECT event_id FROM outbox_event WHERE status = 'DEAD'").await.remove(0);
    let page = Client::of(&program).await.until(&format!("/event?id={dead}"), "status DEAD").await;
    assert!(!page.contains('✔'), "{page}");
    drain(program).await;

    let status = run_json(&["status"], config, 0);
    assert_eq!(
        [&status["outbox"][0]["sent"], &status["outbox"][0]["dead"], &status["inbox"]["dead_deliveries"]],
        [2, 0, 1]
    );
    let counts =
        json!({ "consumer": "billing", "waiting": 0, "sending": 0, "applied": 1, "dead": 1, "discarded": 0 });
    assert_eq!(status["pushes"], json!([counts]));
    for filter in [&[][..], &["--consumer", "billing"], &["--side", "inbox"]] {
        let listed = run_json(&[&["dead", "list"], filter].concat(), config, 0);
        assert_eq!(listed["dead"].as_array().unwrap().len(), 1, "{listed}");
        assert_eq!(listed["dead"][0]["consumer"], "billing");
        assert_eq!(listed["dead"][0]["reason"], "the handler failed with status 422");
    }
    assert_eq!(run_json(&["dead", "list", "--consumer", "other"], config, 0)["dead"], json!([]));
    run_trace(&["good"], config)
        .assert_stdout(0, &["good was accepted, but the handler's marker was not seen"]);
    let traced = run_trace(&["bad"], config);
    traced.assert_stdout(3, &["bad is not applied: the push is a dead letter"]);
    assert!(!traced.mentions("was applied"), "{}", traced.stdout);
    let reconcile = ["reconcile", "--check", "billing", "--grace", "0s"];
    run_command(&reconcile, config).assert_stdout(3, &["the push was dead-lettered"]);
    let consumer_only = deployment.copy_config("consumer.toml", |text| text.replace(ROUTE, ""));
    run_command(&reconcile, &consumer_only).assert_stdout(3, &["the push was dead-lettered"]);
    let replay = run_command(&["replay", "--type", "Billed", "--since", "1h", "--dry-run"], config);
    assert!(replay.mentions("2 events would be replayed"), "{}{}", replay.stdout, replay.stderr);
    let replay = run_command(&["replay", "--destination", "billing", "--since", "1h", "--dry-run"], config);
    assert!(replay.mentions("1 event would be replayed"), "{}{}", replay.stdout, replay.stderr);

    handler.fix();
    run_command(&["dead", "requeue", "--consumer", "billing"], config).assert_stderr(0, &["requeued 1 "]);
    run_command(&reconcile, config).assert_stdout(3, &["the push is waiting"]);
    let _program = Child::start("run", config, &[]);
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 2).await;
    run_command(&reconcile, config).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_push_is_a_dead_letter_of_its_consumer_on_sqlite() {
    a_rejected_push_is_a_dead_letter_of_its_consumer(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_rejected_push_is_a_dead_letter_of_its_consumer_on_servers() {
    let check = a_rejected_push_is_a_dead_letter_of_its_consumer;
    in_parallel!(check(Database::MySql), check(Database::Postgres));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_handler_is_not_in_doubt_and_uses_up_the_attempts_of_its_consumer() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "attempts_max = 4\nretry_delay_seconds = 0").await;
    deployment.insert_event("bad", "Billed", r#"{"fail":1}"#).await;
    let _program = Child::start("run", &deployment.config, &[]);

    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;

    assert_eq!(
        deployment.lines("SELECT last_error FROM outbox_event WHERE status = 'DEAD'").await,
        ["given up after 4 attempts: the handler failed with status 500"]
    );
    assert_eq!(run_json(&["status"], &deployment.config, 0)["effects"][0]["in_doubt"], 0);
    assert!(!run_trace(&["bad"], &deployment.config).mentions("may have been executed"));
}

/// Lets a gateway answer all pushes with `status` until one was repeated twice, and then lets them through.
async fn pushes_outlast_a_gateway_that_answers(status: u16) {
    let handler = Handler::start().await;
    handler.set_gateway_status(Some(status));
    let deployment = pushing(Database::Sqlite, &handler, "retry_delay_seconds = 0").await;
    let payloads = ["[1]", "[2]"];
    for (index, payload) in payloads.into_iter().enumerate() {
        deployment.insert_event(&format!("e-{index}"), "Billed", payload).await;
    }
    let _program = Child::start("run", &deployment.config, &[]);

    let was_repeated = async || handler.bodies(status).len() > 2 * payloads.len();
    deployment.eventually(WAIT_LIMIT, "a push is sent for the third time", was_repeated).await;
    let counts = run_json(&["status"], &deployment.config, 0)["pushes"][0].take();
    assert_eq!([&counts["applied"], &counts["dead"]], [0, 0], "{counts}");

    handler.set_gateway_status(None);
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 2).await;
    let mut applied = handler.bodies(204);
    applied.sort();
    assert_eq!(applied, payloads.map(str::as_bytes));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_to_a_login_page_does_not_apply_a_push() {
    pushes_outlast_a_gateway_that_answers(303).await;
}

/// Django answers 400 to every request whose host is not in `ALLOWED_HOSTS`.
#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_rejects_all_pushes_dead_letters_none() {
    in_parallel!(pushes_outlast_a_gateway_that_answers(400), pushes_outlast_a_gateway_that_answers(402));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_for_a_later_retry_delays_no_other_push() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "retry_delay_seconds = 0").await;
    deployment.insert_event("early", "Billed", r#"["fail until later"]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    let postponed = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_error LIKE '%500%'";
    deployment.until(WAIT_LIMIT, postponed, 1).await;

    deployment.insert_event("other", "Billed", "[1]").await;

    deployment.until(WAIT_LIMIT, SENT_PUSHES, 1).await;
    assert_eq!((handler.bodies(500).len(), handler.bodies(204).len()), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_locked_marker_delays_no_other_push_and_is_reported_until_it_is_free() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    let severities = |code: &str| -> Vec<_> {
        let status = run_command(&["status", "--json"], &deployment.config).json();
        let problems = status["runtime_problems"].as_array().unwrap().iter();
        problems.filter(|it| it["code"] == code).map(|it| it["severity"].clone()).collect()
    };

    deployment.insert_event("stuck", "Billed", r#"["fail, locked until later"]"#).await;
    let _program = Child::start("run", &deployment.config, &[]);
    let postponed = "SELECT COUNT(*) FROM outbox_event WHERE status = 'NEW' AND last_error LIKE '%500%'";
    deployment.until(WAIT_LIMIT, postponed, 1).await;
    deployment.insert_event("other", "Billed", "[1]").await;
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 1).await;
    assert_eq!(severities("push-marker-locked"), ["warning"]);

    deployment.run("UPDATE outbox_event SET created_at = {long_ago} WHERE status = 'NEW'").await;
    assert_eq!(severities("push-marker-locked"), ["error"]);
    assert!(severities("events-failing").is_empty());

    handler.fix();
    run_command(&["retry", "--consumer", "billing"], &deployment.config).assert_success();
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 2).await;
    assert!(severities("push-marker-locked").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn with_order_a_message_waits_for_the_previous_one_of_its_aggregate() {
    let handler = Handler::start().await;
    let deployment =
        pushing(Database::Sqlite, &handler, "ordered = true\nattempts_max = 1000\nretry_delay_seconds = 0")
            .await;
    deployment
        .run(
            r#"INSERT INTO outbox_event (event_id, aggregate_id, event_type, payload)
               VALUES ('a-1', 'a', 'A', '"fail"'), ('a-2', 'a', 'A', '"second"'), ('b-1', 'b', 'A', '"other"')"#,
        )
        .await;
    let _program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 3).await;
    wait_until("the first message is retried", async || {
        handler.bodies(500).len() > 2 && !handler.bodies(204).is_empty()
    })
    .await;

    handler.fix();

    deployment.until(WAIT_LIMIT, SENT_PUSHES, 3).await;
    let mut accepted = handler.bodies(204);
    accepted.dedup();
    assert_eq!(accepted, [&br#""other""#[..], br#""fail""#, br#""second""#]);
}

async fn a_replay_reaches_the_handler_or_names_the_skipped_pushes(database: Database) {
    let handler = Handler::start().await;
    let deployment = pushing(database, &handler, "").await;
    let config = &deployment.config;
    for (id, event_type) in
        [("refund", "Refunded"), ("reject", "Refunded"), ("gone", "Refunded"), ("sale", "Sold")]
    {
        deployment.insert_event(id, event_type, &format!("[{id:?}]")).await;
    }
    let program = Child::start("run", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 4 + 3).await;
    deployment.until_status(WAIT_LIMIT, "DEAD", 1).await;
    drain(program).await;
    deployment.run("DELETE FROM outbox_event WHERE business_key = 'gone'").await;
    let before = handler.exchanges();

    let replay = ["replay", "--type", "Refunded", "--since", "1h"];
    let plan = run_json(&[&replay[..], &["--dry-run"]].concat(), config, 0);
    let output = run_command(&replay, config);
    let _program = Child::start("run", config, &[]);
    deployment.until_sent(WAIT_LIMIT, 4 + 2).await;

    assert_eq!([&plan["events"], &plan["pushes"], &plan["pushes_skipped"]], [3, 1, 2], "{plan}");
    output
        .assert_stderr(0, &["replayed: 1", "`consign dead list --consumer billing`", "delete their markers"]);
    let push_id =
        |head: &str| head.lines().find(|line| line.starts_with("idempotency-key")).unwrap().to_owned();
    let first = before.iter().find(|exchange| exchange.1 == br#"["refund"]"#).unwrap();
    let again: Vec<String> = handler.exchanges()[before.len()..].iter().map(|it| push_id(&it.0)).collect();
    assert_eq!(again, [push_id(&first.0)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_reaches_the_handler_or_names_the_skipped_pushes_on_sqlite() {
    a_replay_reaches_the_handler_or_names_the_skipped_pushes(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn a_replay_reaches_the_handler_or_names_the_skipped_pushes_on_postgres() {
    a_replay_reaches_the_handler_or_names_the_skipped_pushes(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn status_counts_the_rows_of_a_source_table_beside_the_pushes() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let insert = |id: u32| format!("INSERT INTO outbox VALUES ({id}, 'a', 'Billed', '{{}}', NULL);");
    let table =
        "CREATE TABLE outbox (id INTEGER PRIMARY KEY, account TEXT, type TEXT, body TEXT, sent_at TEXT);";
    deployment.run(&[table, &insert(1), &insert(2)].concat()).await;
    let source = "ordered = true\n[[outbox]]\nname = 'orders'\nid_prefix = 'o-'\n[outbox.source]\ntable = 'outbox'\n\
        columns = { event_id = 'id', sequence = 'id', aggregate_id = 'account', event_type = 'type', payload = 'body' }\n\
        pending = { sent_at = 'NULL' }\nsent = { sent_at = 'NOW' }\n";
    deployment.write_config(&push_config(&deployment.store_url(), &handler, &[source, ROUTE].concat()));
    set_up(&deployment.config);
    let program = Child::start("run", &deployment.config, &[]);
    deployment.until(WAIT_LIMIT, SENT_PUSHES, 2).await;
    drain(program).await;
    deployment.run(&insert(3)).await;

    let status = run_json(&["status"], &deployment.config, 0);

    let outbox = &status["outbox"][0];
    assert_eq!([&outbox["new"], &outbox["sent"], &status["pushes"][0]["applied"]], [1, 2, 2], "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn resuming_a_consumer_keeps_the_pause_of_its_named_destination() {
    let handler = Handler::start().await;
    let named = format!(
        "[destination.billing]\ntype = 'http'\nurl = '{}'\nduplicates = 'harmless'\nallow_networks = ['127.0.0.0/8']",
        handler.url
    );
    let deployment = Deployment::new(Database::Sqlite, Broker::Embedded).await;
    let config = push_config(&deployment.store_url(), &handler, &named);
    deployment.write_config(&config.replacen(&handler.url, "billing", 1));
    set_up(&deployment.config);
    run_command(&["pause", "--destination", "billing"], &deployment.config).assert_success();
    run_command(&["pause", "--consumer", "billing"], &deployment.config).assert_success();

    run_command(&["resume", "--consumer", "billing"], &deployment.config).assert_success();

    assert_eq!(run_json(&["status"], &deployment.config, 0)["pauses"][0]["paused"], "destination");
}

#[tokio::test(flavor = "multi_thread")]
async fn pausing_a_consumer_also_pauses_its_stored_pushes() {
    let handler = Handler::start().await;
    let deployment = pushing(Database::Sqlite, &handler, "").await;
    let paused = || {
        let pauses = run_json(&["status"], &deployment.config, 0)["pauses"].as_array().unwrap().clone();
        let mut kinds: Vec<String> = pauses.iter().map(|it| it["paused"].as_str().unwrap().into()).collect();
        kinds.sort();
        kinds
    };

    run_command(&["pause", "--consumer", "billing"], &deployment.config).assert_success();
    assert_eq!(paused(), ["consumer", "destination"]);

    run_command(&["resume", "--consumer", "billing"], &deployment.config).assert_success();
    assert_eq!(paused(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn order_is_refused_in_a_table_that_cannot_keep_it() {
    let handler = Handler::start().await;
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment
        .run("CREATE TABLE outbox_event (event_id TEXT PRIMARY KEY, event_type TEXT, payload BLOB)")
        .await;
    deployment.write_config(&push_config(&deployment.store_url(), &handler, "ordered = true"));
    set_up(&deployment.config);

    run_command(&["consume"], &deployment.config)
        .assert_stderr(1, &["ordered = true needs the column sequence"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_bench_compares_pushes_with_plain_calls() {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;

    let report = run_json(&["bench", "push", "--events", "200", "--rounds", "1"], &deployment.config, 0);

    assert!(report["ratio_push_to_http"].as_f64() > Some(0.0), "{report}");
}
