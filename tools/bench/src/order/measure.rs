//! Alternates competing and ordered rounds, then optionally runs a round in which relays are killed.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign_config::Config;
use consign_core::relay::{DeadHead, RelaySettings};
use tokio::task::JoinSet;

use crate::relay_process::{RelayProcess, Task};

use super::Arguments;
use super::audit::Audit;
use super::scratch::{Kill, NAME, Scratch, TABLE};

/// Rounds per mode.
const ROUNDS: u32 = 2;
/// Number of relays in the round with kills.
const RELAYS: u32 = 3;
const KILLS: u32 = 4;
/// Partition lease in the round with kills.
pub const PARTITION_LEASE: Duration = Duration::from_secs(3);
/// Row lease in the round with kills.
pub const LEASE: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time limit for draining the backlog.
const DEADLINE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub struct Figures {
    /// Events appended in all rounds of ordered mode.
    pub events: u64,
    /// The audits of all ordered rounds, added up.
    pub seen: Audit,
    pub relay_kills: u32,
    /// For each aggregate of a killed relay, the milliseconds from just before the kill until another relay
    /// marked one of its events SENT.
    pub takeover_ms: Vec<f64>,
    /// Events per second through one relay in ordered mode, per round.
    pub ordered_per_second: Vec<f64>,
    /// Events per second through one relay in competing mode, per round.
    pub competing_per_second: Vec<f64>,
}

pub async fn order(config: &Config, scratch: &Scratch, arguments: &Arguments) -> anyhow::Result<Figures> {
    let mut figures = Figures::default();
    let rounds = 2 * ROUNDS + u32::from(arguments.kill);
    let events = (arguments.events / rounds).max(1);

    for round in 1..=ROUNDS {
        for mode in ["competing", "ordered"] {
            eprintln!("bench: round {round} of {ROUNDS}: {events} events in {mode} mode");
            scratch.fill(arguments.aggregates, events).await?;
            let consumer = Consumer::start(scratch);
            let mut relay = start(config, scratch, &format!("mode = \"{mode}\""))?;
            let elapsed = drained(scratch, &mut relay).await?;
            relay.stop().await?;

            let audit = consumer.finish(u64::from(events)).await?;
            let per_second = f64::from(events) / elapsed.as_secs_f64();
            if mode == "ordered" {
                figures.ordered_per_second.push(per_second);
                figures.count(events, &audit);
            } else {
                figures.competing_per_second.push(per_second);
            }
        }
    }

    if arguments.kill {
        eprintln!("bench: {events} events through {RELAYS} ordered relays, with {KILLS} kills");
        scratch.fill(arguments.aggregates, events).await?;
        let consumer = Consumer::start(scratch);
        let kills = drain_with_kills(config, scratch, events).await?;
        figures.relay_kills = u32::try_from(kills.len())?;
        for kill in &kills {
            figures.takeover_ms.extend(scratch.takeover_ms(kill).await?);
        }
        let audit = consumer.finish(u64::from(events)).await?;
        figures.count(events, &audit);
    }
    Ok(figures)
}

impl Figures {
    fn count(&mut self, events: u32, audit: &Audit) {
        self.events += u64::from(events);
        self.seen.violations += audit.violations;
        self.seen.repeats += audit.repeats;
        self.seen.events += audit.events.min(u64::from(events));
    }
}

/// Kills and replaces a relay each time a further fraction of the events is SENT.
async fn drain_with_kills(config: &Config, scratch: &Scratch, events: u32) -> anyhow::Result<Vec<Kill>> {
    let config = with_short_leases(config);
    let mut relays = VecDeque::new();
    for number in 0..RELAYS {
        relays.push_back(start_named(&config, scratch, number)?);
    }
    let started = Instant::now();
    let mut kills = Vec::new();
    for number in 1..=KILLS {
        let share = u64::from(events) * u64::from(number) / u64::from(KILLS + 2);
        while scratch.sent().await? < share {
            ensure!(started.elapsed() < DEADLINE, "fewer than {share} events were sent within {DEADLINE:?}");
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let (relay, victim) = relays.pop_front().context("no relay is left to kill")?;
        kills.push(Kill { relay, at: scratch.now().await? });
        victim.kill().await?;
        relays.push_back(start_named(&config, scratch, RELAYS + number)?);
    }
    drained(scratch, &mut relays[0].1).await?;
    for (_, relay) in relays {
        relay.stop().await?;
    }
    Ok(kills)
}

/// Starts a relay with a name that is unique across benchmark runs, so that its sent rows can be identified.
fn start_named(config: &Config, scratch: &Scratch, number: u32) -> anyhow::Result<(String, RelayProcess)> {
    let name = format!("{NAME}-{}-{number}", std::process::id());
    let relay = format!(
        "mode = \"ordered\"\nsweep_seconds = 1\npartition_lease_seconds = {}\nname = \"{name}\"",
        PARTITION_LEASE.as_secs()
    );
    Ok((name, start(config, scratch, &relay)?))
}

/// Shortens the leases, so that the rows of a killed relay are taken over quickly.
fn with_short_leases(config: &Config) -> Config {
    let mut config = config.clone();
    let settings = &mut config.relay.settings;
    settings.lease = LEASE;
    settings.publish.deadline = Duration::from_secs(3);
    settings.publish.margin = Duration::from_secs(1);
    config
}

fn start(config: &Config, scratch: &Scratch, relay: &str) -> anyhow::Result<RelayProcess> {
    let mut config = config.clone();
    if relay.contains("ordered") {
        // The generated config sets every limit explicitly, so apply ordered mode's default here.
        let ordered = RelaySettings::ordered(DeadHead::default());
        config.relay.settings.held_rows = config.relay.settings.held_rows.max(ordered.held_rows);
    }
    let task = Task { table: TABLE, relay };
    RelayProcess::start(&config, &scratch.queue, task)
}

/// Waits until every event is SENT.
async fn drained(scratch: &Scratch, relay: &mut RelayProcess) -> anyhow::Result<Duration> {
    let started = Instant::now();
    while !scratch.database.is_drained(TABLE).await? {
        ensure!(started.elapsed() < DEADLINE, "the backlog was not drained within {DEADLINE:?}");
        relay.check()?;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(started.elapsed())
}

/// Reads the queue continuously, because a growing queue would slow the broker down.
struct Consumer {
    audit: Arc<Mutex<Audit>>,
    /// Dropping the set stops the task, also after Ctrl-C. A Kafka group can be deleted only without members.
    reading: JoinSet<anyhow::Result<()>>,
}

#[derive(serde::Deserialize)]
struct Payload {
    aggregate: u32,
    version: u32,
}

impl Consumer {
    fn start(scratch: &Scratch) -> Self {
        let audit = Arc::new(Mutex::new(Audit::default()));
        let shared = Arc::clone(&audit);
        let mut reading = JoinSet::new();
        reading.spawn(scratch.queue.clone().read(1000, move |Payload { aggregate, version }| {
            shared.lock().unwrap_or_else(PoisonError::into_inner).delivered(aggregate, version);
        }));
        Self { audit, reading }
    }

    /// Waits until `events` distinct events have arrived or deliveries stop, and returns the audit.
    async fn finish(mut self, events: u64) -> anyhow::Result<Audit> {
        const QUIET: Duration = Duration::from_secs(10);
        let lock = || self.audit.lock().unwrap_or_else(PoisonError::into_inner);
        let seen = || {
            let audit = lock();
            audit.events + audit.repeats
        };
        let mut last = seen();
        let mut since = Instant::now();
        while lock().events < events && since.elapsed() < QUIET {
            ensure!(self.reading.try_join_next().is_none(), "the consumer stopped unexpectedly");
            tokio::time::sleep(Duration::from_millis(20)).await;
            let now = seen();
            if now != last {
                last = now;
                since = Instant::now();
            }
        }
        let audit = std::mem::take(&mut *lock());
        Ok(audit)
    }
}
