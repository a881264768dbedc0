//! Insecure connections, readable secrets, log injection, memory limits and least-privilege accounts.

use std::fs::{Permissions, set_permissions, write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::harness::command::run_command;
use crate::harness::events::AMOUNT;
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, environment, path_text};
use crate::metrics::{LISTEN, get, number};

fn finding(config: &Path, code: &str) -> Option<Value> {
    let document = run_command(&["doctor", "--json"], config).json();
    let findings = document["findings"].as_array().unwrap();
    findings.iter().find(|finding| finding["code"] == code).cloned()
}

fn severity(config: &Path, code: &str) -> Option<String> {
    finding(config, code).map(|finding| finding["severity"].as_str().unwrap().to_owned())
}

/// 0.0.0.0 reaches this machine but does not count as a loopback address.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn an_unverified_server_is_reported_until_the_fix_is_applied() {
    const COMPLAINT: &str = "is not secure";
    let deployment = Deployment::migrated().await;
    let server = environment("CONSIGN_TEST_MYSQL_TLS_URL").replacen("localhost", "0.0.0.0", 1);
    let (server, _) = server.rsplit_once('/').unwrap();
    let elsewhere =
        deployment.config_builder().set("store.url", &format!("\"{server}/{}\"", deployment.name));
    let config = deployment.prepare(elsewhere.clone());

    assert_eq!(severity(&config, "session-encryption").as_deref(), Some("error"));
    let mut relay = Child::monitored("relay", &config, &[]);
    relay.until_started().await;
    assert_eq!(relay.log().matches(COMPLAINT).count(), 1);
    relay.kill();

    let authority = environment("CONSIGN_TEST_MYSQL_TLS_CA");
    let verified = elsewhere.set("store.tls_ca_file", &format!("{authority:?}")).write("verified.toml");
    assert_eq!(severity(&verified, "session-encryption").as_deref(), Some("fine"));
    let relay = Child::monitored("relay", &verified, &[]);
    relay.until_started().await;
    assert!(!relay.log().contains(COMPLAINT));
}

/// A line break in an id could forge a log line, and an escape character could control the terminal.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn row_content_cannot_inject_log_lines_or_terminal_escapes() {
    let deployment = Deployment::migrated().await;
    let config = deployment.prepare(deployment.config_builder().set("route.0.event_type", "\"OrderPaid\""));
    let id = "e-1\n2026-01-01T00:00:00Z ERROR consign: forged\u{1b}[2J\u{9b}2J\u{202e}";
    deployment.insert_event(id, "Nowhere", "{}").await;

    let relay = Child::start("relay", &config, &[]);
    relay.until_logged(WAIT_LIMIT, "no route").await;

    let log = relay.log();
    let hidden =
        |character: &char| *character != '\n' && (character.is_control() || *character == '\u{202e}');
    assert_eq!(log.chars().find(hidden), None, "{log}");
    let about: Vec<&str> = log.lines().filter(|line| line.contains("forged")).collect();
    assert!(matches!(about[..], [line] if line.contains(r"e-1\n2026")), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn a_world_readable_password_is_reported_until_the_file_mode_is_fixed() {
    let deployment = Deployment::migrated().await;
    // `TMPDIR` may be private, as it is on macOS.
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let file = folder.path().join("password");
    write(&file, "word").unwrap();
    set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    set_permissions(folder.path(), Permissions::from_mode(0o755)).unwrap();
    let password = format!("{:?}", path_text(&file));
    let config = deployment.config_builder().set("store.password_file", &password).write("consign.toml");

    let found = finding(&config, "secret-readable").expect("doctor reports the finding");

    let (command, _) = found["fix"].as_str().unwrap().split_once(';').unwrap();
    let followed = Command::new("sh").args(["-c", command]).status().unwrap();
    assert!(followed.success(), "{command}");
    assert_eq!(finding(&config, "secret-readable"), None);
}

/// Without a limit in bytes, the consumer would hold up to 200 unacknowledged deliveries of any size.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ (--full)"]
async fn a_backlog_of_long_messages_fits_into_the_memory() {
    const MESSAGES: u32 = 75;
    const MIB: usize = 1 << 20;
    let deployment = Deployment::migrated().await;
    let limited = deployment.config_builder().set("consumer.0.held_bytes", &(4 * MIB).to_string());
    let config = deployment.prepare(limited);
    let padding = "x".repeat(MIB);
    let messages = (1..=MESSAGES).map(|order| {
        let body = format!(r#"{{"orderId":{order},"userId":7,"amount":{AMOUNT},"padding":"{padding}"}}"#);
        (format!("e-{order}"), body)
    });
    let queue = format!("{}-points", deployment.name);
    RabbitMqClient::open(Broker::RabbitMq).await.send_all(&queue, "OrderPaid", messages).await;

    let consumer = Child::start("consume", &config, &[]);
    let points = i64::from(MESSAGES) * AMOUNT;
    let applied =
        deployment.until(3 * WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 7", points);

    let peak = consumer.peak_heap_kib(applied).await / 1024;
    println!("{peak} MiB at most");
    assert!(peak < 36, "{peak} MiB for a backlog of {MESSAGES} MiB");
}

/// Returns the statements of one SQL block of the security guide, with this deployment's database and account
/// names.
fn grants(page: &str, block: &str, deployment: &Deployment) -> Vec<String> {
    let (_, rest) = page.split_once(&format!("```sql {block}\n")).expect("the page has the block");
    let (statements, _) = rest.split_once("```").unwrap();
    let own = |line: &str| {
        line.replace(" shop.", &format!(" {}.", deployment.name))
            .replace("'consign_", &format!("'{}_", account(deployment)))
    };
    statements.lines().map(own).collect()
}

/// Returns a short prefix for account names, which MySQL limits to 32 characters.
fn account(deployment: &Deployment) -> &str {
    &deployment.name[8..]
}

/// Returns the RabbitMQ permission patterns that the security guide lists for `who`, with this deployment's
/// names.
fn patterns(page: &str, who: &str, deployment: &Deployment) -> [String; 3] {
    let (_, rest) = page.split_once("\n## RabbitMQ\n").unwrap();
    let row =
        rest.lines().find(|line| line.starts_with(&format!("| `{who}` |"))).expect("the page has the row");
    let cells: Vec<&str> = row.split('|').collect();
    [cells[2], cells[3], cells[4]]
        .map(|cell| cell.split('`').nth(1).unwrap().replace("points", &deployment.name))
}

/// Runs `rabbitmqctl` on the broker.
pub fn control(broker: Broker, arguments: &[&str]) {
    let node = if broker.url() == Broker::RabbitMq4.url() { "rabbitmq4" } else { "rabbitmq" };
    consign_testkit::servers::services(&[&["ctl", node], arguments].concat(), &[]).unwrap();
}

/// A RabbitMQ user, which is deleted on drop.
pub struct Account(Broker, String);

impl Account {
    pub fn add(broker: Broker, user: String, [configure, write, read]: [&str; 3]) -> Self {
        control(broker, &["add_user", &user, "word"]);
        let account = Self(broker, user);
        control(broker, &["set_permissions", "-p", "/", &account.1, configure, write, read]);
        account
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        control(self.0, &["delete_user", &self.1]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn the_documented_privileges_are_sufficient() {
    let page = include_str!("../../../../docs/operations/security.md");
    let deployment = Deployment::unmigrated().await;
    let name = account(&deployment).to_owned();
    let broker = Broker::RabbitMq.url();
    let config = |role: &str| {
        let store = deployment.store_url().replacen("root", &format!("{name}_{role}"), 1);
        let broker = broker.replacen("guest:guest", &format!("{name}_{role}:word"), 1);
        deployment
            .config_builder()
            .raw(LISTEN)
            .set("store.url", &format!("{store:?}"))
            .broker(broker)
            .write(&format!("{role}.toml"))
    };
    let run_all = async |statements: Vec<String>| {
        for statement in statements {
            deployment.run(&statement).await;
        }
    };
    deployment.prepare(deployment.config_builder());
    for role in ["migrate", "relay", "consume"] {
        run_all(vec![format!("CREATE USER '{name}_{role}'@'%'")]).await;
    }
    run_all(grants(page, "migrate", &deployment)).await;
    run_command(&["migrate"], &config("migrate")).assert_success();
    for role in ["relay", "consume"] {
        let printed =
            run_command(&["sql", "--grants", &format!("{name}_{role}"), "--role", role], &config("migrate"));
        printed.assert_success();
        deployment.run(&printed.stdout).await;
    }
    let _accounts = ["relay", "consume"].map(|role| {
        let patterns = patterns(page, &format!("consign {role}"), &deployment);
        Account::add(Broker::RabbitMq, format!("{name}_{role}"), patterns.each_ref().map(String::as_str))
    });

    let mut relay = Child::start("relay", &config("relay"), &[]);
    let mut consumer = Child::start("consume", &config("consume"), &[]);
    deployment.purchase_all(1..=20).await;
    deployment.until(WAIT_LIMIT, "SELECT SUM(points) FROM points_account", 20 * AMOUNT).await;
    deployment.until_sent(WAIT_LIMIT, 20).await;

    for (process, series) in [
        (&relay, "consign_outbox_events{outbox=\"outbox\",status=\"new\"}"),
        (&consumer, "consign_inbox_open{consumer=\"sms\",kind=\"parked\"}"),
        (&consumer, "consign_queue_messages{consumer=\"sms\"}"),
    ] {
        let address = crate::web::Client::of(process).await.address;
        let known = async || number(&get(&address, "/metrics").await.1, series).is_some();
        deployment.eventually(WAIT_LIMIT, &format!("{series} is exported"), known).await;
    }
    for process in [&mut relay, &mut consumer] {
        process.drain(WAIT_LIMIT).await;
        let log = process.log();
        assert!(!log.contains("denied") && !log.contains(" ERROR "), "{log}");
    }
    for role in ["relay", "consume"] {
        assert_eq!(severity(&config(role), "account-rights").as_deref(), Some("fine"), "{role}");
    }
    for role in ["migrate", "relay", "consume"] {
        run_all(vec![format!("DROP USER '{name}_{role}'@'%'")]).await;
    }
}

/// spring-projects/spring-amqp#3428, rabbitmq/rabbitmq-server#16272. Service accounts often cannot create
/// anything.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn accounts_that_may_create_nothing_are_enough_and_doctor_has_no_error() {
    let deployment = Deployment::migrated_on(Broker::RabbitMq4).await;
    deployment.prepare(deployment.config_builder());
    let name = &deployment.name;
    let user = format!("{}_run", account(&deployment));
    deployment
        .run(&format!(
            "CREATE USER '{user}'@'%'; GRANT SELECT, INSERT, UPDATE, DELETE ON {name}.* TO '{user}'@'%'"
        ))
        .await;
    let own = format!("^{name}");
    let _account = Account::add(Broker::RabbitMq4, user.clone(), ["^$", &own, &own]);
    let store = deployment.store_url().replacen("root", &user, 1);
    let broker = Broker::RabbitMq4.url().replacen("guest:guest", &format!("{user}:word"), 1);
    let config = deployment
        .config_builder()
        .set("store.url", &format!("{store:?}"))
        .broker(broker)
        .write("narrow.toml");

    let doctor = run_command(&["doctor"], &config);
    let mut everything = Child::start("run", &config, &[]);
    deployment.purchase_all(1..=5).await;

    deployment.until(WAIT_LIMIT, "SELECT SUM(points) FROM points_account", 5 * AMOUNT).await;
    deployment.until_sent(WAIT_LIMIT, 5).await;
    everything.drain(WAIT_LIMIT).await;
    deployment.run(&format!("DROP USER '{user}'@'%'")).await;
    assert_eq!(doctor.code, 0, "{}", doctor.stdout);
}
