//! Checks that continuous verification reports nothing once every event is applied.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::fleet::{Mode, Paths};

/// The interval is short, so that the faults also hit the rounds.
pub const SECTION: &str = "[reconcile]\nverify_seconds = 5";
const TIME_LIMIT: Duration = Duration::from_mins(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until a further round has verified all events. An append-only table keeps none.
pub async fn until_verified(paths: &Paths, mode: Mode) -> Result<()> {
    let expected = if mode == Mode::AppendOnly { "not_verified" } else { "verified" };
    let deadline = Instant::now() + TIME_LIMIT;
    let first = read_result(paths).await?;
    loop {
        sleep(POLL_INTERVAL).await;
        let line = read_result(paths).await?;
        let is_complete = mode == Mode::AppendOnly || line["verified_until"] == line["checked_at"];
        if line["result"] == expected && is_complete && line["checked_at"] != first["checked_at"] {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "all events are applied, but `consign status` shows {line}");
    }
}

async fn read_result(paths: &Paths) -> Result<Value> {
    let mut status = Command::new(&paths.program);
    status.args(["status", "--json", "--config"]).arg(&paths.relay_config).envs(crate::sqs::CLIENT_VARIABLES);
    let document: Value = serde_json::from_slice(&status.output().await?.stdout).unwrap_or_default();
    Ok(document["verification"][0].clone())
}
