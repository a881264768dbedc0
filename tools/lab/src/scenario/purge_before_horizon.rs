//! Deduplication markers are purged while their events can still be replayed.

use std::path::Path;
use std::process::{ExitStatus, Stdio};

use anyhow::ensure;
use tokio::process::Command;

use crate::database::Database;
use crate::pipeline::{self, ConsumerSetup};
use crate::process::{Paid, Process};
use crate::record::{Action, Actor};
use crate::sandbox::{Sandbox, Store};
use crate::scenario::backlog;
use crate::scenario::consumer::Consumer;

pub async fn naive(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=3).await?;
    let consumer = Consumer::open(process, Actor::Consumer).await?;
    consumer.consume_by_message_id().await?;
    // A nightly job empties the marker table.
    process.database.execute("DELETE FROM processed_message", &[]).await?;
    process.record(Actor::Operator, Action::MarkersPurged, None);
    replay(process).await?;
    consumer.consume_by_message_id().await
}

/// Republishes the events with their original ids.
async fn replay(process: &Process) -> anyhow::Result<()> {
    let queue = process.queue().await?;
    for order in 1..=3 {
        queue.send(&format!("message-{order}"), &Paid::order(order).body()).await?;
        process.record(Actor::Operator, Action::Replayed, order);
    }
    Ok(())
}

pub async fn consign(process: &Process) -> anyhow::Result<()> {
    backlog::fill(process, 1..=3).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await?;
    age_markers(process).await?;
    let folder = tempfile::tempdir()?;
    let config = folder.path().join("consign.toml");
    std::fs::write(&config, config_text(&process.sandbox))?;
    let rejected = purge(&process.sandbox, &config, "1d").await?;
    ensure!(
        rejected.code() == Some(2),
        "a purge of markers within the replay horizon was not rejected: {rejected}"
    );
    process.record(Actor::Operator, Action::PurgeRefused, None);
    let purged = purge(&process.sandbox, &config, "30d").await?;
    ensure!(purged.success(), "a purge of markers older than the replay horizon failed: {purged}");
    process.record(Actor::Operator, Action::MarkersPurged, None);
    replay(process).await?;
    pipeline::run(process, vec![], vec![ConsumerSetup::default()]).await
}

/// Makes all markers two days old.
async fn age_markers(process: &Process) -> anyhow::Result<()> {
    let sql = match &process.database {
        Database::Sqlite(..) => {
            "UPDATE consumed_operation SET applied_at = strftime('%Y-%m-%d %H:%M:%f000', 'now', '-2 days')"
        }
        Database::MySql(_) | Database::Postgres(_) => {
            "UPDATE consumed_operation SET applied_at = CURRENT_TIMESTAMP(6) - INTERVAL '2' DAY"
        }
    };
    process.database.execute(sql, &[]).await.map(drop)
}

const STORE_URL: &str = "CONSIGN_LAB_STORE_URL";

async fn purge(sandbox: &Sandbox, config: &Path, older_than: &str) -> anyhow::Result<ExitStatus> {
    let url = match &sandbox.store {
        Store::File(path) => format!("sqlite:{}", path.display()),
        Store::Server(address) => address.url.clone(),
    };
    let status = Command::new(std::env::current_exe()?)
        .args(["purge", "--markers", "--yes", "--older-than", older_than, "--config"])
        .arg(config)
        .env(STORE_URL, url)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    Ok(status.await?)
}

/// Returns a config that declares the consumer. A purge never opens the queue, so its path is a dummy.
fn config_text(sandbox: &Sandbox) -> String {
    let url = match &sandbox.store {
        Store::File(path) => toml::Value::String(format!("sqlite:{}", path.display())),
        Store::Server(_) => toml::Value::String(format!("${{{STORE_URL}}}")),
    };
    format!(
        r#"[store]
url = {url}

[inbox]
replay_horizon_days = 7

[destination.broker]
type = "embedded"
path = "unused.db"
queue = [{{ name = "points-award", bindings = ["OrderPaid"] }}]

[[consumer]]
name = "points-award"
source = "broker"
queue = "points-award"
key = "order:{{order_id}}:paid"
compare = ["user_id", "amount"]
bind.order_id = {{ pointer = "/orderId", type = "integer" }}
bind.user_id = {{ pointer = "/userId", type = "integer" }}
bind.amount = {{ pointer = "/amount", type = "integer" }}

[[consumer.statement]]
sql = "UPDATE points_account SET points = points + :amount WHERE user_id = :user_id"
expect_rows = 1
"#
    )
}
