//! Faults of the database and the broker.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio::time::sleep;

use crate::database::Kind;
use crate::fleet::Mode;
use crate::servers::{CLUSTER, RABBITMQ, REPLICA, Servers};
use crate::stage::Stage;

/// How long a server stays frozen, read-only, locked or in an alarm state.
const FAULT_DURATION: Duration = Duration::from_secs(3);
/// How long a cluster runs without one of its nodes.
const ELECTION: Duration = Duration::from_secs(8);
/// How long the disk stays full.
const FULL: Duration = Duration::from_secs(6);

/// Returns the controller of the named server.
fn of<'a>(stage: &'a Stage, name: &str) -> &'a Servers {
    if name == RABBITMQ { &stage.scenery.broker } else { &stage.scenery.store }
}

pub async fn kill(stage: &mut Stage, name: &'static str) -> Result<()> {
    if name == RABBITMQ {
        stage.declaration_is_durable().await;
    }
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

/// Starts a replica, and fails over to it while the producers write.
pub async fn promote_replica(stage: &mut Stage) -> Result<()> {
    const EVENTS: u64 = 400;
    const WRITING: Duration = Duration::from_secs(1);
    let failover = async {
        stage.scenery.store.run(&["up", REPLICA]).await?;
        // The events of this fault may have run out while the replica was copied.
        stage.load.grant(EVENTS, WRITING);
        sleep(WRITING / 2).await;
        stage.scenery.store.run(&["promote"]).await
    };
    let promoted = failover.await;
    stage.server_kills += 1;
    // The replica is still running only after a failure.
    stage.scenery.store.run(&["down", REPLICA]).await.and(promoted).map(drop)
}

pub async fn kill_connections(stage: &mut Stage) -> Result<()> {
    let kills = stage.database.kind().either(
        "SELECT CONCAT('KILL ', id) FROM performance_schema.processlist WHERE db = DATABASE()",
        "SELECT CONCAT('SELECT pg_terminate_backend(', pid, ')') FROM pg_stat_activity WHERE datname = current_database()",
    );
    for kill in stage.database.column(kills).await? {
        // The connection may have closed in the meantime.
        let _ = stage.server.run(&kill).await;
    }
    Ok(())
}

pub async fn read_only(Stage { server, .. }: &mut Stage) -> Result<()> {
    let set = async |state| match server.kind() {
        Kind::Mysql => {
            server.run(&format!("SET GLOBAL super_read_only = {state}, read_only = {state}")).await
        }
        Kind::Postgres => {
            server.run(&format!("ALTER SYSTEM SET default_transaction_read_only = {state}")).await?;
            server.run("SELECT pg_reload_conf()").await
        }
    };
    set("ON").await?;
    sleep(FAULT_DURATION).await;
    Ok(set("OFF").await?)
}

pub async fn locked_rows(stage: &mut Stage) -> Result<()> {
    let in_flight = if stage.mode == Mode::Exclusive { "NEW" } else { "SENDING" };
    let lock = format!("SELECT event_id FROM outbox_event WHERE status = '{in_flight}' LIMIT 200 FOR UPDATE");
    let lock = match stage.mode {
        Mode::AppendOnly => "SELECT id FROM outboxevent LIMIT 200 FOR UPDATE",
        Mode::SourceTable => "SELECT id FROM outboxevent WHERE sent_at IS NULL LIMIT 200 FOR UPDATE",
        Mode::Competing | Mode::Exclusive | Mode::Ordered | Mode::Tenants => &lock,
    };
    Ok(stage.database.transact(lock, FAULT_DURATION, false).await?)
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
    // The server may have exited because it could not write its log.
    stage.scenery.store.run(&["up", stage.database.kind().server()]).await.map(drop)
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
