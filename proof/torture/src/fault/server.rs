//! Faults of the database and the broker.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use sqlx::{AssertSqlSafe, Row, query, raw_sql};
use tokio::time::sleep;

use crate::fleet::Mode;
use crate::servers::{CLUSTER, MYSQL, RABBITMQ, Servers};
use crate::stage::Stage;

/// How long a server stays frozen, read-only, locked or in an alarm state.
const FAULT_DURATION: Duration = Duration::from_secs(3);
/// How long a cluster runs without one of its nodes.
const ELECTION: Duration = Duration::from_secs(8);
/// How long the disk stays full.
const FULL: Duration = Duration::from_secs(6);
const LOCKED_ROWS: &str = "SELECT event_id FROM outbox_event WHERE status = ? LIMIT 200 FOR UPDATE";

/// Returns the controller of the named server.
fn of<'a>(stage: &'a Stage, name: &str) -> &'a Servers {
    if name == MYSQL { &stage.scenery.store } else { &stage.scenery.broker }
}

pub async fn kill(stage: &mut Stage, name: &'static str) -> Result<()> {
    stage.declaration_is_durable().await;
    of(stage, name).run(&["kill", name]).await?;
    stage.server_kills += 1;
    of(stage, name).run(&["up", name]).await.map(drop)
}

pub async fn restart(stage: &mut Stage, name: &'static str) -> Result<()> {
    of(stage, name).run(&["down", name]).await?;
    of(stage, name).run(&["up", name]).await.map(drop)
}

pub async fn freeze(stage: &mut Stage, name: &'static str) -> Result<()> {
    of(stage, name).run(&["pause", name]).await?;
    sleep(FAULT_DURATION).await;
    of(stage, name).run(&["resume", name]).await.map(drop)
}

pub async fn kill_connections(stage: &mut Stage) -> Result<()> {
    let others = "SELECT CAST(id AS SIGNED) FROM performance_schema.processlist
        WHERE db = ? AND id <> CONNECTION_ID()";
    let mut connection = stage.pool.acquire().await?;
    for row in query(others).bind(&stage.name).fetch_all(&mut *connection).await? {
        let id: i64 = row.get(0);
        // The connection may have closed in the meantime.
        let _ = raw_sql(AssertSqlSafe(format!("KILL {id}"))).execute(&mut *connection).await;
    }
    Ok(())
}

pub async fn read_only(stage: &mut Stage) -> Result<()> {
    let mut connection = stage.pool.acquire().await?;
    raw_sql("SET GLOBAL super_read_only = ON").execute(&mut *connection).await?;
    sleep(FAULT_DURATION).await;
    raw_sql("SET GLOBAL super_read_only = OFF; SET GLOBAL read_only = OFF").execute(&mut *connection).await?;
    Ok(())
}

pub async fn locked_rows(stage: &mut Stage) -> Result<()> {
    let mut tx = stage.pool.begin().await?;
    let in_flight = if stage.mode == Mode::Exclusive { "NEW" } else { "SENDING" };
    query(LOCKED_ROWS).bind(in_flight).fetch_all(&mut *tx).await?;
    sleep(FAULT_DURATION).await;
    Ok(tx.rollback().await?)
}

async fn control(stage: &Stage, arguments: &[&str]) -> Result<()> {
    let words: Vec<&str> = ["ctl", RABBITMQ].into_iter().chain(arguments.iter().copied()).collect();
    stage.scenery.broker.run(&words).await.map(drop)
}

pub async fn memory_alarm(stage: &mut Stage) -> Result<()> {
    control(stage, &["set_vm_memory_high_watermark", "0.0000001"]).await?;
    sleep(FAULT_DURATION).await;
    control(stage, &["set_vm_memory_high_watermark", "absolute", "1GiB"]).await
}

pub async fn disk_alarm(stage: &mut Stage) -> Result<()> {
    control(stage, &["set_disk_free_limit", "100000GB"]).await?;
    sleep(FAULT_DURATION).await;
    control(stage, &["set_disk_free_limit", "50MB"]).await
}

pub async fn close_connections(stage: &mut Stage) -> Result<()> {
    control(stage, &["close_all_connections", "torture"]).await
}

/// Returns the node that leads the consumers' queue.
async fn leader(stage: &Stage) -> Result<&'static str> {
    let queues =
        ["ctl", stage.scenery.nodes[0], "--silent", "list_queues", "name", "leader", "--formatter", "json"];
    let queues: Value = serde_json::from_str(&stage.scenery.broker.run(&queues).await?)?;
    let name = format!("{}-effects", stage.name);
    let queue = queues.as_array().into_iter().flatten().find(|queue| queue["name"] == name.as_str());
    let node = queue.and_then(|queue| queue["leader"].as_str()).context("the queue has no leader")?;
    let leader = CLUSTER.into_iter().find(|name| node.split('@').next() == Some(*name));
    leader.with_context(|| format!("{node} is not a node of the cluster"))
}

/// Kills the queue's leader, so that two of three nodes run alone for a while.
pub async fn kill_leader(stage: &mut Stage) -> Result<()> {
    stage.declaration_is_durable().await;
    let leader = leader(stage).await?;
    stage.scenery.broker.run(&["kill", leader]).await?;
    stage.server_kills += 1;
    sleep(ELECTION).await;
    stage.scenery.broker.run(&["up", leader]).await.map(drop)
}

/// Freezes the queue's leader, so that the other nodes elect a new one.
pub async fn freeze_leader(stage: &mut Stage) -> Result<()> {
    let leader = leader(stage).await?;
    stage.scenery.broker.run(&["pause", leader]).await?;
    sleep(ELECTION).await;
    stage.scenery.broker.run(&["resume", leader]).await.map(drop)
}

/// Temporarily fills the database's file system.
pub async fn fill_disk(stage: &mut Stage) -> Result<()> {
    let ballast = stage.scenery.disk.as_ref().context("the database has no small disk")?.join("ballast");
    let filling = ballast.clone();
    let filled = tokio::task::spawn_blocking(move || fill(&filling)).await?;
    sleep(FULL).await;
    std::fs::remove_file(ballast)?;
    let bytes = filled?;
    eprintln!("torture: filled the disk with {bytes} bytes");
    // MySQL either waits for free space or exits because it cannot write its binary log.
    stage.scenery.store.run(&["up", MYSQL]).await.map(drop)
}

fn fill(file: &Path) -> Result<u64> {
    let mut file = std::fs::File::create(file)?;
    let mut written = 0;
    // Write large blocks first, then single pages.
    for size in [1 << 20, 1 << 12] {
        let piece = vec![0; size];
        loop {
            match file.write_all(&piece) {
                Ok(()) => written += size as u64,
                Err(error) if error.kind() == std::io::ErrorKind::StorageFull => break,
                Err(error) => bail!("cannot fill the disk: {error}"),
            }
        }
    }
    Ok(written)
}
