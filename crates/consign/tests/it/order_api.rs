//! The `order_api` example, tested as an HTTP client.

use std::net::SocketAddr;
use std::path::Path;

use consign_stub::send;
use consign_testkit::process::{Process, Signal, isolated};
use consign_testkit::waiting::{wait_for, wait_until};
use futures_util::future::join_all;
use sqlx::SqlitePool;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::service::until;
use crate::world::{PATIENCE, within};

const ORDER: &str = r#"{"amount":100,"note":"x"}"#;

async fn start(folder: &Path, failpoints: &str) -> (Process, SocketAddr) {
    let examples = std::env::current_exe().unwrap().parent().unwrap().with_file_name("examples");
    let mut command = isolated(examples.join("order_api"));
    command
        .env("ORDER_API_FOLDER", folder)
        .envs([("ORDER_API_LISTEN", "127.0.0.1:0"), ("CONSIGN_FAILPOINTS", failpoints)]);
    let api = Process::spawn(&mut command, folder.join("api.log")).expect("cargo test builds the examples");

    let address = async || api.log().split_once('\n')?.0.strip_prefix("Listening at ")?.parse().ok();
    let address = wait_for("the example's address", address).await;
    (api, address)
}

fn shop(folder: &Path) -> SqlitePool {
    SqlitePool::connect_lazy(folder.join("shop.db").to_str().unwrap()).unwrap()
}

/// Returns the numbers of orders, of their `OrderCreated` events, and of idempotency keys.
async fn rows(folder: &Path) -> (i64, i64, i64) {
    let sql = "SELECT (SELECT COUNT(*) FROM purchase_order), \
               (SELECT COUNT(*) FROM outbox_event WHERE event_type = 'OrderCreated'), COUNT(*) FROM consign_idempotency";
    sqlx::query_as(sql).fetch_one(&shop(folder)).await.unwrap()
}

#[tokio::test]
async fn one_idempotency_key_creates_one_order() {
    let folder = tempfile::tempdir().unwrap();
    let (_api, at) = start(folder.path(), "").await;
    let post = async |key, body| send(at, "POST /orders", key, body).await.unwrap();

    let answers = join_all((0..32).map(|_| post("k", ORDER))).await;

    assert!(
        answers.iter().all(|answer| (answer.word(1), answer.header("content-type"), &*answer.body)
            == ("201", "application/json", r#"{"id":1}"#)),
        "{answers:?}"
    );
    assert_eq!(answers.iter().filter(|answer| answer.header("idempotent-replayed") == "true").count(), 31);
    assert_eq!(post("\"k\"", r#"{"note":"x", "amount":100}"#).await.header("idempotent-replayed"), "true");
    let long_key = "k".repeat(256);
    let long_body = " ".repeat((1 << 20) + 1);
    for (key, body, status) in [
        ("k", r#"{"amount":250}"#, "422"),
        ("", ORDER, "400"),
        ("é", ORDER, "400"),
        (&long_key, ORDER, "400"),
        ("l", &long_body, "413"),
    ] {
        let answer = send(at, "POST /orders", key, body).await.unwrap();
        assert_eq!(
            (answer.word(1), answer.header("content-type")),
            (status, "application/problem+json"),
            "{key}"
        );
    }
    assert_eq!(rows(folder.path()).await, (1, 1, 1));
}

#[tokio::test]
async fn a_crash_leaves_all_of_a_request_or_nothing() {
    for (point, committed) in consign_failpoint::ONCE_POINTS.into_iter().zip([0, 0, 1]) {
        let folder = tempfile::tempdir().unwrap();
        let (mut dying, at) = start(folder.path(), &format!("{point}=abort")).await;
        assert!(send(at, "POST /orders", "k", ORDER).await.is_err());
        dying.exit_within(PATIENCE).await.unwrap();
        let (_api, at) = start(folder.path(), "").await;
        assert_eq!(rows(folder.path()).await, (committed, committed, committed), "{point}");

        assert_eq!(send(at, "POST /orders", "k", ORDER).await.unwrap().body, r#"{"id":1}"#);

        assert_eq!(rows(folder.path()).await, (1, 1, 1), "{point}");
    }
}

#[tokio::test]
async fn an_order_earns_points_and_their_follow_up_event_notifies_the_customer() {
    let folder = tempfile::tempdir().unwrap();
    let (mut api, at) = start(folder.path(), "").await;
    let pool = shop(folder.path());

    send(at, "POST /orders", "k", ORDER).await.unwrap();
    until(&pool, "SELECT COUNT(*) FROM notification", 1).await;
    api.signal(Signal::INT).unwrap();

    assert!(api.exit_within(PATIENCE).await.unwrap().success());
    assert!(api.log().contains("Published 2 events"));
    let sql = "SELECT points, text FROM award JOIN notification USING (order_id)";
    let effects: Vec<(i64, String)> = sqlx::query_as(sql).fetch_all(&pool).await.unwrap();
    assert_eq!(effects, [(10, "You have earned 10 points".to_owned())]);
}

#[tokio::test]
async fn the_health_route_fails_if_the_orders_cannot_be_read() {
    let folder = tempfile::tempdir().unwrap();
    let (_api, at) = start(folder.path(), "").await;
    assert_eq!(send(at, "GET /health", "", "").await.unwrap().word(1), "200");

    sqlx::query("DROP TABLE purchase_order").execute(&shop(folder.path())).await.unwrap();

    assert_eq!(send(at, "GET /health", "", "").await.unwrap().word(1), "503");
}

#[tokio::test]
async fn sigterm_lets_a_running_request_finish() {
    let folder = tempfile::tempdir().unwrap();
    let (mut api, at) = start(folder.path(), "").await;
    let mut client = BufReader::new(TcpStream::connect(at).await.unwrap());
    let head = format!(
        "POST /orders HTTP/1.1\r\nhost: {at}\r\nidempotency-key: k\r\ncontent-type: application/json\r\n\
         content-length: {}\r\nexpect: 100-continue\r\n\r\n",
        ORDER.len()
    );
    client.write_all(head.as_bytes()).await.unwrap();
    let mut response = String::new();
    within(client.read_line(&mut response)).await.unwrap();
    assert!(response.contains("100 Continue"), "the service must be waiting for the body: {response}");

    api.signal(Signal::TERM).unwrap();
    wait_until("the shutdown to begin", async || api.log().contains("Shutting down")).await;
    client.write_all(ORDER.as_bytes()).await.unwrap();
    within(client.read_to_string(&mut response)).await.unwrap();

    assert!(response.contains("201 Created"), "{response}");
    assert!(api.exit_within(PATIENCE).await.unwrap().success());
    assert_eq!(rows(folder.path()).await, (1, 1, 1));
}

#[tokio::test]
async fn the_service_exits_with_an_error_if_its_relay_panics() {
    let folder = tempfile::tempdir().unwrap();
    let (mut api, at) = start(folder.path(), "publish.after_outcome=panic").await;

    // The process may exit before it responds.
    let _ = send(at, "POST /orders", "k", ORDER).await;

    assert_eq!(api.exit_within(PATIENCE).await.expect("the service runs without a relay").code(), Some(101));
    assert!(api.log().contains("reached the failpoint publish.after_outcome"));
}

#[tokio::test]
async fn a_client_disconnect_does_not_cancel_the_handler() {
    let (steps, mut heard) = tokio::sync::mpsc::channel(1);
    let handler = async move || {
        for step in 1..=3 {
            steps.send(step).await.unwrap();
        }
    };
    let app = axum::Router::new().route("/", axum::routing::post(handler));
    let mut app = app.layer(consign::idempotency::IdempotencyLayer::new(|_| Some("ada".into())));
    let request =
        http::Request::post("/").header("idempotency-key", "k").body(axum::body::Body::empty()).unwrap();

    tokio::select! {
        _ = tower_service::Service::call(&mut app, request) => unreachable!("the handler is blocked and cannot finish"),
        first = heard.recv() => assert_eq!(first, Some(1)),
    }
    drop(app);

    assert_eq!([heard.recv().await, heard.recv().await], [Some(2), Some(3)]);
}

/// Returns the layer's response. The handler echoes the key that it receives.
async fn through_the_layer(caller: Option<String>, key: &str) -> (http::response::Parts, String) {
    let handler = async |call: axum::Extension<consign::idempotency::Call>| call.token().to_owned();
    let app = axum::Router::new().route("/", axum::routing::post(handler));
    let mut app = app.layer(consign::idempotency::IdempotencyLayer::new(move |_| caller.clone()));
    let request =
        http::Request::post("/").header("idempotency-key", key).body(axum::body::Body::empty()).unwrap();
    let (head, body) = tower_service::Service::call(&mut app, request).await.unwrap().into_parts();
    (head, String::from_utf8(axum::body::to_bytes(body, 4096).await.unwrap().into()).unwrap())
}

#[tokio::test]
async fn a_quoted_key_is_read_as_a_structured_string() {
    for (header, key) in [
        (r#""a\"b""#, Some(r#"a"b"#)),
        (r#""a\\b""#, Some(r"a\b")),
        (r"a\\b", Some(r"a\\b")),
        (r#""a\b""#, None),
        (r#""a"b""#, None),
        (r#""a\""#, None),
    ] {
        let (head, body) = through_the_layer(Some("ada".into()), header).await;

        assert_eq!(head.status, if key.is_some() { 200 } else { 400 }, "{header}");
        assert!(key.is_none_or(|key| key == body), "{header}: {body}");
    }
}

#[tokio::test]
async fn a_missing_caller_is_challenged_and_a_long_one_is_accepted_up_to_the_limit() {
    let (anonymous, _) = through_the_layer(None, "k").await;
    let (longest, _) = through_the_layer(Some("a".repeat(65_536)), "k").await;
    let (_, refusal) = through_the_layer(Some("a".repeat(65_537)), "k").await;

    assert_eq!((anonymous.status.as_u16(), longest.status.as_u16()), (401, 200));
    assert_eq!(anonymous.headers["www-authenticate"], "Bearer realm=\"api\"");
    assert!(refusal.contains("use 1 to 65536"), "{refusal}");
}
