//! Failures that single events cause at a provider, and failures that all events share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use consign_conformance::waiting::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{in_parallel, run_command, set_up};
use crate::harness::config::base_config;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

/// Starts a provider that responds to `{"say":"403 blocked"}` accordingly, or with 500 while `down` is set.
async fn provider(down: Arc<AtomicBool>) -> SocketAddr {
    async fn answer(mut stream: TcpStream, down: Arc<AtomicBool>) -> std::io::Result<()> {
        let mut request = Vec::new();
        while !request.ends_with(b"\"}") {
            request.push(stream.read_u8().await?);
        }
        let request = String::from_utf8_lossy(&request);
        let said =
            if down.load(Ordering::SeqCst) { Some("500 no database") } else { request.rsplit('"').nth(1) };
        let (status, body) = said.and_then(|said| said.split_once(' ')).unwrap();
        let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}", body.len());
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, Arc::clone(&down)));
        }
    });
    address
}

/// Routes the event type `hook` to the provider, with the strictest retry policy.
async fn configure(deployment: &Deployment, down: &Arc<AtomicBool>) {
    let at = provider(Arc::clone(down)).await;
    let section = format!(
        "[[route]]\nevent_type = 'hook'\ndestination = 'hook'\n\
         [destination.hook]\ntype = 'http'\nurl = 'http://{at}/'\nallow_networks = ['127.0.0.1']\nduplicates = 'harmless'\n\
         retry = {{ base_seconds = 1, cap_seconds = 1, max_age_seconds = 1 }}\n\
         answer = [{{ status = ['2xx'], when = {{ pointer = '', is = ['ok'] }}, outcome = 'confirmed' }}]\n"
    );
    deployment.copy_config("consign.toml", |text| section + &text);
    assert_eq!(run_command(&["migrate"], &deployment.config).code, 0);
}

async fn insert(deployment: &Deployment, prefix: &str, count: u32, say: &str) {
    static AGGREGATES: AtomicU32 = AtomicU32::new(1);
    let row = |n| {
        let aggregate = AGGREGATES.fetch_add(1, Ordering::SeqCst);
        format!(r#"('{prefix}-{n}', {aggregate}, 'hook', '{{"say":"{say}"}}', 'NEW', {{now}}, {{now}})"#)
    };
    let rows = (1..=count).map(row).collect::<Vec<_>>().join(", ");
    let columns = "event_id, aggregate_id, event_type, payload, status, available_at, created_at";
    deployment.run(&format!("INSERT INTO outbox_event ({columns}) VALUES {rows}")).await;
}

fn count(condition: &str) -> String {
    format!("SELECT COUNT(*) FROM outbox_event WHERE {condition}")
}

async fn failing_events_go_dead_while_others_are_sent(mode: &str) {
    let deployment = Deployment::on_mysql_and_rabbitmq().await;
    configure(&deployment, &Arc::default()).await;
    deployment.switch_mode(mode).await;
    for (prefix, say) in [("firewall", "403 blocked"), ("crash", "500 oops"), ("soft", "200 no")] {
        insert(&deployment, prefix, 10, say).await;
    }
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);

    // The traffic must not wait for its events: a row that the relay has put back would then be the newest, and so the probe.
    let traffic = async {
        for number in 0_u64.. {
            insert(&deployment, &format!("good{number}"), 1, "200 ok").await;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let dead = count("status = 'DEAD' AND event_id NOT LIKE 'good%'");
    tokio::select! {
        () = traffic => {}
        () = deployment.until(3 * WAIT_LIMIT, &dead, 30) => {}
    }
    deployment.until(WAIT_LIMIT, &count("status <> 'SENT' AND event_id LIKE 'good%'"), 0).await;

    for answer in ["403, body: blocked", "500, body: oops", "200, which does not meet%body: no"] {
        assert_eq!(
            deployment.number(&count(&format!("last_error LIKE 'given up%answered {answer}'"))).await,
            10,
            "{answer}"
        );
    }
    assert!(!relay.log().contains("oops"), "a response body must not be logged");
    drain(relay).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn failing_events_go_dead_while_others_are_sent_in_every_mode() {
    let run = failing_events_go_dead_while_others_are_sent;
    in_parallel!(run("competing"), run("ordered"), run("exclusive"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_is_reported_and_only_declined_calls_go_dead() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let down = Arc::new(AtomicBool::new(true));
    configure(&deployment, &down).await;
    deployment.append_config("[dashboard]\nlisten = '127.0.0.1:0'");
    insert(&deployment, "good", 20, "200 ok").await;
    let relay = Child::start("run", &deployment.config, DEBUG_LOG);
    let client = Client::of(&relay).await;
    let waiting = "last_error LIKE '%the provider answered 500, body: no database (waits for a successful call to hook)'";

    deployment.until_at_least(WAIT_LIMIT, &count(waiting), 5).await;
    client.until("/metrics", "consign_destination_accepting{destination=\"hook\"} 0").await;
    down.store(false, Ordering::SeqCst);
    deployment.until_sent(WAIT_LIMIT, 20).await;
    client.until("/metrics", "consign_destination_accepting{destination=\"hook\"} 1").await;

    for (prefix, say) in
        [("card", "402 declined"), ("form", "422 no amount"), ("twice", "409 already refunded")]
    {
        insert(&deployment, prefix, 1, say).await;
    }
    deployment.until(WAIT_LIMIT, &count("status = 'DEAD'"), 3).await;
    let endings =
        "SELECT CONCAT(attempts, ' ', last_error) FROM outbox_event WHERE status = 'DEAD' ORDER BY event_id";
    assert_eq!(
        deployment.lines(endings).await,
        [
            "1 the provider answered 402, body: declined",
            "2 the provider answered 422, body: no amount",
            "2 the provider answered 409, body: already refunded"
        ]
    );
    assert_eq!(deployment.number("SELECT COUNT(*) FROM consign_effect_doubt").await, 0);
    eventually(WAIT_LIMIT, || async { relay.log().contains("circuit opened") }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_402_that_counts_as_confirmed_is_shown_as_declined() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    deployment.write_config(&format!(
        "{}[[route]]\nevent_type = '*'\ndestination = 'hook'\n\
         [destination.hook]\ntype = 'http'\nurl = 'http://{}/'\nallow_networks = ['127.0.0.1']\nduplicates = 'harmless'\n\
         answer = [{{ status = [402, 409], outcome = 'confirmed' }}]\n",
        base_config(&deployment.store_url()),
        provider(Arc::default()).await
    ));
    set_up(&deployment.config);
    deployment.insert_event_of(1, "card", "Due", r#"{"say":"402 declined"}"#).await;
    deployment.insert_event_of(2, "twice", "Due", r#"{"say":"409 already refunded"}"#).await;

    let relay = Child::monitored("relay", &deployment.config, &[]);

    deployment.until_sent(WAIT_LIMIT, 2).await;
    let calls = Client::of(&relay).await.get("/effects").await.body;
    assert_contains(&calls, &["declined · response 402", "confirmed · response 409"]);
    run_command(&["trace", "card"], &deployment.config)
        .unwrapped()
        .assert_stdout(0, &["nothing is pending", "the provider declined the call"]);
}
