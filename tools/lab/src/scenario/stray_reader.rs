//! Another program takes messages from the consumer's queue, after their events were marked as sent.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::pipeline::{self, AWARD_CONSUMER, ConsumerSetup};
use crate::process::Process;
use crate::queue::ROUTE;
use crate::record::{Action, Actor};
use crate::sandbox::{Broker, Sandbox, Store};
use crate::scenario::consumer::Consumer;
use crate::scenario::naive_outbox;
use crate::shop;

const ORDERS: i64 = 5;
const TAKEN: u64 = 2;
const ALL_SENT: &str = "SELECT COUNT(*) = 0 FROM outbox_event WHERE status <> 'SENT'";

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    naive_outbox::take_orders(process, 1..=ORDERS).await?;
    naive_outbox::send(process, Actor::Relay, naive_outbox::pending(process).await?).await?;
    take_messages(process).await?;
    Consumer::open(process, Actor::Consumer).await?.consume_by_message_id().await
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let config = folder.path().join("consign.toml");
    std::fs::write(&config, config_text(&process.sandbox)?)?;
    ensure!(command(&config, "migrate").status().await?.success(), "`consign migrate` failed");
    let _relay = command(&config, "relay").spawn()?;
    until_status(&config, |line| line["checked_until"].is_string()).await?;
    shop::take_orders(process, 1..=ORDERS).await?;
    process.until(ALL_SENT).await?;
    take_messages(process).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await?;

    until_status(&config, |line| line["overdue"] == TAKEN).await?;
    process.record(Actor::Relay, Action::LossReported, None);
    // The exit code reports the discrepancies that the command has found.
    let repair = command(&config, "reconcile --reported --repair --yes").status().await?;
    ensure!(repair.code() == Some(3), "the repair failed: {repair}");
    process.record(Actor::Operator, Action::Replayed, None);
    process.until(ALL_SENT).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await?;
    until_status(&config, |line| line["result"] == "verified").await
}

/// Acknowledges the first messages without applying them.
async fn take_messages(process: &Process) -> anyhow::Result<()> {
    let reader = Consumer::open(process, Actor::OtherConsumer).await?;
    for _ in 0..TAKEN {
        let (delivery, paid) = reader.next().await?.context("the queue has too few messages")?;
        reader.ack(delivery, paid).await?;
    }
    Ok(())
}

/// Waits until the consumer's verification in `consign status` meets the condition.
async fn until_status(config: &Path, condition: impl Fn(&Value) -> bool) -> anyhow::Result<()> {
    const POLL_INTERVAL: Duration = Duration::from_millis(500);
    let deadline = Instant::now() + Duration::from_secs(40);
    loop {
        let output = command(config, "status --json").stdout(Stdio::piped()).output().await?;
        let line = serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()["verification"][0].clone();
        if condition(&line) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "`consign status` still shows {line}");
        sleep(POLL_INTERVAL).await;
    }
}

fn command(config: &Path, arguments: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap_or_else(|_| "consign".into()));
    command.args(arguments.split(' ')).arg("--config").arg(config).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Declares the consumer that the pipeline runs, and shortens the interval of the verification.
fn config_text(sandbox: &Sandbox) -> anyhow::Result<String> {
    let (Store::File(database), Broker::File(queue_file)) = (&sandbox.store, &sandbox.broker) else {
        bail!("this scenario runs only on SQLite and the embedded queue");
    };
    let url = toml::Value::String(format!("sqlite:{}", database.display()));
    let path = toml::Value::String(queue_file.display().to_string());
    let queue = &sandbox.name;
    Ok(format!(
        r#"store.url = {url}
reconcile = {{ verify_seconds = 1, work_folder = "work" }}
route = [{{ event_type = "*", destination = "broker", key = "{ROUTE}" }}]

[destination.broker]
type = "embedded"
path = {path}
queue = [{{ name = "{queue}", bindings = ["{ROUTE}"] }}]

[[consumer]]
name = "{AWARD_CONSUMER}"
source = "broker"
queue = "{queue}"
key = "order:{{order_id}}:paid"
compare = ["user_id", "amount"]
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "integer" }}
statement = [{{ sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id" }}]
"#
    ))
}
