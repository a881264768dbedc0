//! Metrics, health endpoints and systemd notifications, in normal operation and during outages.

use consign_conformance::proxy::{Cut, Direction, Flow};
use tokio::net::UnixDatagram;

use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT, assert_contains, path_text, proxied};
use crate::web::Client;

/// Config that makes the program listen on a free port.
pub const LISTEN: &str = "\n[dashboard]\nlisten = \"127.0.0.1:0\"\n";

pub async fn get(address: &str, path: &str) -> (u16, String) {
    let answer = Client::at(address).get(path).await;
    (answer.status(), answer.body)
}

pub fn number(metrics: &str, series: &str) -> Option<f64> {
    let line = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.map(|number| number.parse().expect("a number"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn metrics_count_sent_applied_and_dead_lettered_events() {
    const ORDERS: u32 = 120;
    let deployment = Deployment::migrated().await;
    let config =
        deployment.prepare(deployment.config_builder().raw(LISTEN).set("consumer.0.attempts_max", "1"));
    // This user has no account, so the order fails and is dead-lettered after other orders are applied.
    let lost = r#"{"orderId":5000,"userId":1,"amount":10}"#;
    deployment.insert_event_of(5000, "orphan", "OrderPaid", lost).await;
    // This event is scheduled for next year.
    deployment.insert_event("later", "OrderPaid", lost).await;
    deployment
        .run("UPDATE outbox_event SET available_at = NOW(6) + INTERVAL 1 YEAR WHERE event_id = 'later'")
        .await;

    let program = Child::start("run", &config, &[]);

    // A failure counts against a message only if others succeed afterwards, so wait until it is parked.
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_parked_delivery", 1).await;
    deployment.insert_paid_events(ORDERS).await;
    let address = Client::of(&program).await.address;
    let sent = f64::from(ORDERS) + 1.0;
    let all = f64::from(ORDERS);
    let expected = [
        ("consign_settles_total{outbox=\"outbox\",result=\"sent\"}", sent),
        ("consign_settles_total{outbox=\"outbox\",result=\"fenced\"}", 0.0),
        ("consign_publishes_total{outbox=\"outbox\",destination=\"main\",outcome=\"confirmed\"}", sent),
        ("consign_publishes_total{outbox=\"outbox\",destination=\"main\",outcome=\"unknown\"}", 0.0),
        ("consign_publish_duration_seconds_count{destination=\"main\"}", sent),
        ("consign_event_delay_seconds_count{outbox=\"outbox\",destination=\"main\"}", sent),
        ("consign_event_delay_seconds_bucket{outbox=\"outbox\",destination=\"main\",le=\"300\"}", sent),
        ("consign_in_flight{destination=\"main\"}", 0.0),
        ("consign_destination_accepting{destination=\"main\"}", 1.0),
        ("consign_deliveries_total{consumer=\"points-award\",result=\"applied\"}", all),
        ("consign_deliveries_total{consumer=\"points-award\",result=\"dead\"}", 1.0),
        ("consign_deliveries_total{consumer=\"sms\",result=\"applied\"}", sent),
        ("consign_delivery_delay_seconds_count{consumer=\"sms\"}", sent),
        ("consign_delivery_delay_seconds_bucket{consumer=\"sms\",le=\"300\"}", sent),
        ("consign_outbox_events{outbox=\"outbox\",status=\"new\"}", 1.0),
        ("consign_outbox_events{outbox=\"outbox\",status=\"sending\"}", 0.0),
        ("consign_outbox_events{outbox=\"outbox\",status=\"dead\"}", 0.0),
        ("consign_outbox_oldest_pending_seconds{outbox=\"outbox\"}", 0.0),
        ("consign_inbox_open{consumer=\"points-award\",kind=\"parked\"}", 0.0),
        ("consign_queue_messages{consumer=\"points-award\"}", 0.0),
        ("consign_queue_consumers{consumer=\"sms\"}", 1.0),
        ("consign_store_up{store=\"store\"}", 1.0),
    ];
    let mut metrics = String::new();
    for (series, value) in expected {
        deployment
            .eventually(4 * WAIT_LIMIT, &format!("{series} is {value}"), async || {
                metrics = get(&address, "/metrics").await.1;
                number(&metrics, series) == Some(value)
            })
            .await;
    }
    assert!(number(&metrics, "consign_claims_total{outbox=\"outbox\"}") > Some(0.0), "{metrics}");
    assert!(
        !metrics.contains("orphan") && !metrics.contains("OrderPaid"),
        "labels come from the config: {metrics}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_database_outage_fails_readiness_but_not_liveness() {
    const OLDEST: &str = "consign_outbox_oldest_pending_seconds{outbox=\"outbox\"}";
    const UP: &str = "consign_store_up{store=\"store\"}";
    let deployment = Deployment::migrated().await;
    let (database, url) = proxied(&deployment.store_url()).await;
    deployment.prepare(deployment.config_builder());
    let config =
        deployment.config_builder().raw(LISTEN).set("store.url", &format!("{url:?}")).write("consign.toml");
    database.refuse();

    let program = Child::start("run", &config, &[]);

    let address = Client::of(&program).await.address;
    let is_unavailable = async || {
        let (status, metrics) = get(&address, "/metrics").await;
        status == 200 && number(&metrics, UP) == Some(0.0) && number(&metrics, OLDEST).is_none()
    };
    deployment
        .eventually(WAIT_LIMIT, "the database is reported as unavailable at startup", is_unavailable)
        .await;
    assert_eq!(get(&address, "/healthz").await, (200, "alive\n".into()));
    assert_eq!(get(&address, "/readyz").await, (503, "process: starting\nstore: is unavailable\n".into()));

    database.heal();
    deployment
        .eventually(WAIT_LIMIT, "the process is ready", async || {
            get(&address, "/readyz").await == (200, "ready\n".into())
        })
        .await;
    let metrics = get(&address, "/metrics").await.1;
    assert_eq!((number(&metrics, UP), number(&metrics, OLDEST)), (Some(1.0), Some(0.0)), "{metrics}");

    // Make the database hang: connections stay open but get no response.
    database.set(Direction::ToClient, Flow::Hold);
    // The sampler pauses for 100 times its query time, and its next query must then time out.
    deployment
        .eventually(4 * WAIT_LIMIT, "the database is reported as unavailable again", is_unavailable)
        .await;
    assert_eq!(get(&address, "/healthz").await, (200, "alive\n".into()));
    let (status, unready) = get(&address, "/readyz").await;
    assert!(status == 503 && unready.contains("store: is unavailable\n"), "{unready}");

    database.heal();
    deployment
        .eventually(WAIT_LIMIT, "the process is ready again", async || {
            get(&address, "/readyz").await.0 == 200
        })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_consumer_without_its_broker_or_queue_is_not_ready() {
    let deployment = Deployment::migrated().await;
    let (broker, url) = deployment.start_broker_proxy().await;
    deployment.prepare(deployment.config_builder());
    let queue = format!("{}-nowhere", deployment.name);
    let declared = format!("\n[[destination.main.queue]]\nname = {queue:?}\nbindings = [\"OrderPaid\"]\n");
    let config = deployment.config_builder().raw(LISTEN).raw(&declared).broker(url);
    let config = config.set("consumer.1.queue", &format!("{queue:?}")).write("consign.toml");

    let program = Child::start("consume", &config, &[]);

    let address = Client::of(&program).await.address;
    let unready = async |text: &str| {
        let what = format!("unready for {text:?}");
        let is_reported = async || {
            let (status, body) = get(&address, "/readyz").await;
            // The consumers' own errors follow, in the broker's words.
            let errors = body
                .strip_prefix(text)
                .filter(|errors| errors.lines().all(|line| line.starts_with("consumer ")));
            status == 503
                && errors.is_some_and(|errors| errors.contains("consumer sms: cannot read from the broker"))
        };
        deployment.eventually(WAIT_LIMIT, &what, is_reported).await;
    };
    unready("queue of sms: does not exist\n").await;
    broker.refuse();
    broker.cut(Cut::Reset);
    unready("destination.main: is unavailable\nqueue of sms: does not exist\n").await;
    assert_eq!(get(&address, "/healthz").await.0, 200);
    let metrics = get(&address, "/metrics").await.1;
    assert_eq!(number(&metrics, "consign_queue_messages{consumer=\"points-award\"}"), None, "{metrics}");

    broker.heal();
    unready("queue of sms: does not exist\n").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn the_health_command_reports_the_state_of_a_running_process() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().raw(LISTEN));
    let program = Child::start("run", &config, &[]);
    let address = Client::of(&program).await.address;
    let config = deployment
        .config_builder()
        .raw(LISTEN)
        .set("dashboard.listen", &format!("{address:?}"))
        .write("health.toml");
    let ask = || run_command(&["health"], &config);

    let mut asked = ask();
    deployment
        .eventually(WAIT_LIMIT, "the process is ready", async || {
            asked = ask();
            asked.code == 0
        })
        .await;
    assert_eq!(asked.stdout, "alive\nready\n");
    drop(program);

    ask().assert_stderr(1, &[&format!("no response from {address}/healthz")]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn systemd_is_notified_of_startup_reloads_and_shutdown() {
    let deployment = Deployment::prepared().await;
    let path = deployment.folder.path().join("notify.sock");
    let systemd = UnixDatagram::bind(&path).unwrap();
    let hear = async |wanted: &str| {
        let listen = async {
            let mut heard = [0; 1024];
            loop {
                let length = systemd.recv(&mut heard).await.unwrap();
                let state = String::from_utf8_lossy(&heard[..length]).into_owned();
                if state.lines().any(|line| line.starts_with(wanted)) {
                    return state;
                }
            }
        };
        tokio::time::timeout(WAIT_LIMIT, listen)
            .await
            .unwrap_or_else(|_| panic!("systemd did not receive {wanted}"))
    };

    let mut program = Child::start(
        "run",
        &deployment.config,
        &[("NOTIFY_SOCKET", path_text(&path)), ("WATCHDOG_USEC", "300000")],
    );

    assert!(hear("READY=1").await.contains("WATCHDOG=1"));
    hear("STATUS=ready").await;
    program.send_sighup();
    assert!(hear("RELOADING=1").await.contains("\nMONOTONIC_USEC="));
    hear("READY=1").await;
    program.terminate();
    hear("STOPPING=1").await;
    assert!(program.wait(WAIT_LIMIT).await.success());
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn systemd_is_notified_at_an_abstract_socket() {
    use std::os::linux::net::SocketAddrExt;

    let deployment = Deployment::on_sqlite_and_embedded().await;
    let name = path_text(&deployment.config);
    let address = std::os::unix::net::SocketAddr::from_abstract_name(name).unwrap();
    let systemd = std::os::unix::net::UnixDatagram::bind_addr(&address).unwrap();
    systemd.set_nonblocking(true).unwrap();
    let systemd = UnixDatagram::from_std(systemd).unwrap();

    let _program = Child::start("relay", &deployment.config, &[("NOTIFY_SOCKET", &format!("@{name}"))]);

    let mut state = [0; 1024];
    tokio::time::timeout(WAIT_LIMIT, systemd.recv(&mut state)).await.expect("a notification").unwrap();
    assert!(state.starts_with(b"STATUS="));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn an_address_in_use_is_reported_with_a_fix() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().raw(LISTEN));
    let first = Child::start("relay", &config, &[]);
    let taken = Client::of(&first).await.address;

    let mut second = Child::start("relay", &config, &[("CONSIGN__DASHBOARD__LISTEN", &taken)]);

    assert_eq!(second.wait(WAIT_LIMIT).await.code(), Some(1));
    let log = second.log();
    assert_contains(&log, &[&taken, "CONSIGN__DASHBOARD__LISTEN"]);
    assert_eq!(deployment.count_status("SENDING").await, 0, "the process must not claim any row");
}
