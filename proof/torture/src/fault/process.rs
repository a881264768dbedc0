//! Faults of relay and consumer processes.

use std::time::Duration;

use anyhow::{Result, ensure};
use consign_testkit::process::Signal;
use tokio::time::{Instant, sleep};

use crate::fleet::{Mode, Role};
use crate::servers::Broker;
use crate::stage::Stage;

/// Time limit for a process to reach its failpoint or to shut down.
const EFFECT_LIMIT: Duration = Duration::from_mins(1);
/// Events to write per attempt to reach a failpoint. The number of attempts depends on chance and on the
/// machine, so these events may exceed the round's total.
const EVENTS_PER_ATTEMPT: u64 = 10;
/// A leader writes receipts only in a backlog, and a new leader first moves some rows to the retry table.
const BACKLOG: u64 = 600;
const BACKLOG_INTERVAL: Duration = Duration::from_secs(4);
/// Longer than the row lease (2 s) and the leader lease (3 s). Scaled for Kafka, it also outlasts a consumer's session.
const FROZEN: Duration = Duration::from_millis(3500);
/// The number of events that one attempt to leave claimed rows in a retry table replays.
const REPLAYED: u64 = 10;
const STORM_KILLS: u64 = 60;
/// Maximum pause between the kills of a storm, in milliseconds.
const STORM_PAUSE_MAX: u64 = 400;
/// The pause between the events that the producers write during a storm.
const STORM_EVENT_INTERVAL: Duration = Duration::from_millis(5);

/// Picks the leader if the role is relay and there is one, or else a random process of the role.
async fn victim(stage: &mut Stage, role: Role) -> usize {
    if role == Role::Relay
        && let Some(owner) = stage.owner().await
    {
        return owner;
    }
    let slots = stage.fleet.slots(role);
    let drawn = stage.random.below(slots.len() as u64);
    slots[usize::try_from(drawn).expect("the index fits in usize")]
}

pub async fn kill(stage: &mut Stage, role: Role) -> Result<()> {
    let slot = victim(stage, role).await;
    stage.fleet.replace(slot, None)
}

pub async fn storm(stage: &mut Stage) -> Result<()> {
    // A storm outlasts its share of the round's events, so its later kills would hit idle processes.
    let _writing = stage.load.grant_steadily(STORM_EVENT_INTERVAL);

    for _ in 0..STORM_KILLS {
        let role = if stage.random.below(2) == 0 { Role::Relay } else { Role::Consumer };
        kill(stage, role).await?;
        sleep(Duration::from_millis(stage.random.below(STORM_PAUSE_MAX))).await;
    }
    Ok(())
}

/// Replaces a process with one that aborts at the failpoint, and writes events until it has aborted.
pub async fn crash(stage: &mut Stage, point: &'static str) -> Result<()> {
    let (unit, _) = point.split_once('.').expect("failpoint names have the form unit.moment");
    let role = if unit == "consume" { Role::Consumer } else { Role::Relay };
    // Publish and consume failpoints are hit once per row, the others once per batch.
    let passes_max = if ["publish", "consume"].contains(&unit) { 20 } else { 3 };
    let nth = if unit == "sweep" { 1 } else { stage.random.between(1, passes_max) };
    if unit == "sweep" && stage.mode == Mode::SourceTable {
        // Only sent events can be replayed.
        stage.load.write_at_once(REPLAYED, &mut stage.random).await;
        stage.recovered().await?;
    }
    let slot = victim(stage, role).await;
    stage.fleet.replace(slot, Some(&format!("{point}=abort@{nth}")))?;
    if role == Role::Consumer && stage.mode == Mode::Exclusive && stage.broker == Broker::Rabbitmq {
        activate_consumer(stage, slot).await?;
    }
    let reached = if unit == "sweep" {
        leave_rows_to_sweep(stage, slot).await?
    } else {
        feed_until_aborted(stage, slot, EFFECT_LIMIT, unit == "receipt").await?
    };
    ensure!(reached, "the failpoint was not reached within {EFFECT_LIMIT:?}");
    Ok(())
}

/// Makes the process in `slot` the queue's single active consumer, by replacing the consumers that subscribed earlier.
async fn activate_consumer(stage: &mut Stage, slot: usize) -> Result<()> {
    const SUBSCRIBED_WITHIN: Duration = Duration::from_secs(1);
    ensure!(
        stage.fleet.came_up(slot, EFFECT_LIMIT).await?,
        "the consumer did not start within {EFFECT_LIMIT:?}"
    );
    sleep(SUBSCRIBED_WITHIN).await;
    let mut others = stage.fleet.slots(Role::Consumer).into_iter().filter(|&other| other != slot);
    others.try_for_each(|other| stage.fleet.replace(other, None))
}

/// Crashes the other relays until the relay in `slot` sweeps their rows and hits its failpoint, and returns
/// whether it did. This may take several crashes, because the replacement relays sweep too.
async fn leave_rows_to_sweep(stage: &mut Stage, slot: usize) -> Result<bool> {
    /// Longer than a lease plus the sweep interval.
    const SWEPT_WITHIN: Duration = Duration::from_secs(4);
    let others: Vec<usize> =
        stage.fleet.slots(Role::Relay).into_iter().filter(|&other| other != slot).collect();
    let started = Instant::now();
    while started.elapsed() < EFFECT_LIMIT {
        for &other in &others {
            let point = if stage.mode == Mode::SourceTable {
                fill_retry_table(stage).await?;
                // A new leader claims from the source table first, and then from the retry table.
                "claim.after_commit=abort@2".into()
            } else {
                format!("publish.after_outcome=abort@{}", stage.random.between(1, 3))
            };
            stage.fleet.replace(other, Some(&point))?;
            let aborted = feed_until_aborted(stage, other, EFFECT_LIMIT, false).await?;
            ensure!(aborted, "the relay did not reach {point} within {EFFECT_LIMIT:?}");
        }
        if feed_until_aborted(stage, slot, SWEPT_WITHIN * stage.broker.slowness(), false).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Freezes all relays, and gives both the source table and its retry table pending events. A crashed leader leaves
/// nothing to sweep in a source table with a sequence, so this replays sent events, which copies them to the retry table.
async fn fill_retry_table(stage: &mut Stage) -> Result<()> {
    for slot in stage.fleet.slots(Role::Relay) {
        stage.fleet.signal(slot, Signal::STOP)?;
    }
    let sent = format!(
        "SELECT CONCAT(id) FROM outboxevent
        WHERE sent_at IS NOT NULL AND CONCAT(id) NOT IN (SELECT event_id FROM outbox_event) ORDER BY seq LIMIT {REPLAYED}"
    );
    let ids = stage.database.column(&sent).await?;
    // Without an id, the command would have no filter.
    if !ids.is_empty() {
        let filters = ids.iter().flat_map(|id| ["--id", id]);
        stage.run_command(&["replay"].into_iter().chain(filters).collect::<Vec<_>>()).await?;
    }
    stage.replays.extend(ids);
    stage.load.write_at_once(EVENTS_PER_ATTEMPT, &mut stage.random).await;
    Ok(())
}

/// Writes events until the process in `slot` aborts at its failpoint. Returns false on timeout.
async fn feed_until_aborted(stage: &mut Stage, slot: usize, limit: Duration, backlog: bool) -> Result<bool> {
    // A standby relay reaches no failpoint, so freeze the other relays to make this one the leader.
    let mut others = stage.fleet.slots(Role::Relay);
    let must_lead = stage.mode.has_leader() && others.contains(&slot);
    others.retain(|&other| must_lead && other != slot);
    others.iter().try_for_each(|&other| stage.fleet.signal(other, Signal::STOP))?;
    let reached = feed(stage, slot, limit, backlog).await?;
    others.iter().try_for_each(|&other| stage.fleet.signal(other, Signal::CONT))?;
    Ok(reached)
}

async fn feed(stage: &mut Stage, slot: usize, limit: Duration, backlog: bool) -> Result<bool> {
    const ATTEMPT_INTERVAL: Duration = Duration::from_millis(200);
    let started = Instant::now();
    while started.elapsed() < limit {
        if backlog {
            stage.load.write_at_once(BACKLOG, &mut stage.random).await;
        }
        if stage.fleet.aborted(slot, if backlog { BACKLOG_INTERVAL } else { ATTEMPT_INTERVAL }).await? {
            return Ok(true);
        }
        stage.load.grant(EVENTS_PER_ATTEMPT, ATTEMPT_INTERVAL);
    }
    Ok(false)
}

pub async fn terminate(stage: &mut Stage, role: Role) -> Result<()> {
    let slot = victim(stage, role).await;
    shut_down(stage, slot).await?;
    stage.fleet.restart(slot)
}

/// Starts as many consumers again, and then shuts the old ones down, all while the producers write. The round
/// recovers only if the new consumers have taken over every partition.
pub async fn replace_consumers(stage: &mut Stage) -> Result<()> {
    const EVENTS_PER_STEP: u64 = 200;
    /// Long enough for a rebalance.
    const STEP: Duration = Duration::from_secs(5);
    let old = stage.fleet.slots(Role::Consumer);
    for _ in &old {
        stage.load.grant(EVENTS_PER_STEP, STEP);
        stage.fleet.add(Role::Consumer)?;
        sleep(STEP).await;
    }
    for &slot in old.iter().rev() {
        stage.load.grant(EVENTS_PER_STEP, STEP);
        sleep(STEP / 2).await;
        shut_down(stage, slot).await?;
        stage.fleet.remove(slot);
        sleep(STEP / 2).await;
    }
    Ok(())
}

async fn shut_down(stage: &mut Stage, slot: usize) -> Result<()> {
    // Wait for startup: SIGTERM would kill a process that has only just started.
    ensure!(
        stage.fleet.came_up(slot, EFFECT_LIMIT).await?,
        "the process did not start within {EFFECT_LIMIT:?}"
    );
    stage.fleet.signal(slot, Signal::TERM)?;
    let status = stage.fleet.ended(slot, EFFECT_LIMIT).await;
    let status = status
        .ok_or_else(|| anyhow::anyhow!("the process is still running {EFFECT_LIMIT:?} after SIGTERM"))?;
    ensure!(status.success(), "the process did not shut down cleanly after SIGTERM: {status}");
    Ok(())
}

pub async fn freeze(stage: &mut Stage, role: Role) -> Result<()> {
    let slot = victim(stage, role).await;
    stage.fleet.signal(slot, Signal::STOP)?;
    sleep(FROZEN * stage.broker.slowness()).await;
    stage.fleet.signal(slot, Signal::CONT)
}
