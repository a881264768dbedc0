//! The measurements: rounds in which each side drains the same number of rows, one right after the other.

use std::collections::BTreeMap;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use consign::clock::ProcessClock;
use consign::draw::SystemDraw;
use consign::relay::RelayRuntime;
use consign::reload::Reload;
use consign::shutdown::shutdown;
use consign::wakeup::Wakeup;
use consign_config::Config;
use consign_core::lease::{Claim, ClaimRequest, Pending, Publish};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Destination, Lane, OutboxStore, Readiness};
use consign_core::relay::RelaySettings;
use consign_core::route::{DestinationName, Route, RouteTable, Rule, Template};
use consign_core::settle::{SettleBatch, Settled};
use consign_core::time::Draw;
use consign_store::mysql::Outbox;
use consign_store::retention::AttemptLog;

use super::broker::NAME;
use super::drain::{Drain, MODES, drain};
use super::scratch::{Backlog, FRESH, HISTORY, OUTBOX, Scratch};
use crate::database::{CLAIM_ROWS, timed_claim};
use crate::queue::wait_until_ready;

pub const ROUNDS: u32 = 5;
/// Rows of one round that a row-by-row relay drains: enough to measure, few enough to wait for.
const ONE_BY_ONE_ROWS: u32 = 300;
/// Nothing in the bench takes longer.
const DEADLINE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub struct Figures {
    /// Through a relay process to the broker, for each of [`MODES`] and per round.
    pub drains: [Vec<Drain>; MODES.len()],
    /// Rows per second of the same claims and settles in turn, without engine and broker, per round.
    pub store_limit_per_second: Vec<f64>,
    /// Rows per second of the relay's engine without a broker, per round.
    pub pipelined_per_second: Vec<f64>,
    /// The same with the log of attempts, per round, measured beside the next figure.
    pub logged_per_second: Vec<f64>,
    /// The same without the log of attempts, per round.
    pub unlogged_per_second: Vec<f64>,
    /// Rows per second of a relay that claims, publishes, awaits and settles row by row, per round.
    pub one_by_one_per_second: Vec<f64>,
    /// The median cost of a claim among many SENT rows, in claims without any.
    pub claim_ratio: f64,
}

pub async fn relay(config: &Config, scratch: &Scratch, rows: u32, sent_rows: u32) -> anyhow::Result<Figures> {
    let mut figures = Figures::default();
    let per_round = rows / ROUNDS;
    for round in 1..=ROUNDS {
        eprintln!(
            "bench: round {round} of {ROUNDS}: {per_round} rows through the store alone, one after the other and pipelined"
        );
        scratch.fill(OUTBOX, per_round).await?;
        figures.store_limit_per_second.push(store_limit(config, scratch).await?);
        let backlog = scratch.fill(OUTBOX, per_round).await?;
        let elapsed = pipelined(config, scratch, AttemptLog::default(), &backlog).await?;
        figures.pipelined_per_second.push(f64::from(per_round) / elapsed.as_secs_f64());
        eprintln!("bench: round {round} of {ROUNDS}: {per_round} rows through a relay process to the broker");
        for turn in 0..MODES.len() {
            let mode = (turn + round as usize) % MODES.len();
            figures.drains[mode].push(drain(std::slice::from_ref(scratch), 1, MODES[mode], per_round).await?);
        }
        eprintln!("bench: round {round} of {ROUNDS}: {ONE_BY_ONE_ROWS} rows one by one");
        scratch.fill(OUTBOX, ONE_BY_ONE_ROWS).await?;
        figures.one_by_one_per_second.push(one_by_one(scratch).await?);
        scratch.broker.renew().await?;
        eprintln!("bench: round {round} of {ROUNDS}: {per_round} rows with the log of attempts and without");
        // The second of two runs finds a machine that the first one has warmed: they take turns.
        let logs = [AttemptLog::All, AttemptLog::Off];
        for log in if round % 2 == 1 { logs } else { [logs[1], logs[0]] } {
            scratch.database.sql(format!("TRUNCATE TABLE {OUTBOX}")).await?;
            let backlog = scratch.fill(OUTBOX, per_round).await?;
            let rate = f64::from(per_round) / pipelined(config, scratch, log, &backlog).await?.as_secs_f64();
            match log {
                AttemptLog::All => figures.logged_per_second.push(rate),
                AttemptLog::Failures | AttemptLog::Off | AttemptLog::Inline => {
                    figures.unlogged_per_second.push(rate);
                }
            }
        }
        scratch.database.sql(format!("TRUNCATE TABLE {OUTBOX}")).await?;
    }
    eprintln!("bench: claims beside {sent_rows} SENT rows and beside none");
    figures.claim_ratio = claim_ratio(scratch, sent_rows).await?;
    Ok(figures)
}

/// A destination that is not there: every publish is confirmed at once.
struct Nowhere;

impl Destination for Nowhere {
    async fn publish(&self, _lane: Lane, _publish: Publish) -> Outcome {
        Outcome::Confirmed(Proof::Appended { partition: 0, offset: 0 })
    }

    async fn readiness_after(&self, known: &Readiness) -> Readiness {
        if *known == Readiness::Accepting {
            std::future::pending::<()>().await;
        }
        Readiness::Accepting
    }
}

fn routes() -> anyhow::Result<RouteTable> {
    let destination = DestinationName::new(NAME);
    let rule = Rule {
        event_type: "*".into(),
        destination: destination.clone(),
        key: Template::parse("{event_type}")?,
        retry: None,
    };
    Ok(RouteTable::new(vec![rule], vec![destination]))
}

/// The bare claim-and-settle rate: a claim as large as the relay's, then its settle, one after the other, and nothing else.
async fn store_limit(config: &Config, scratch: &Scratch) -> anyhow::Result<f64> {
    let clock = ProcessClock::start();
    let store = scratch.database.outbox(OUTBOX)?;
    store.shape().await?;
    let RelaySettings { batch_rows, batch_bytes, lease, publish, .. } = config.relay.settings.clone();
    let started = Instant::now();
    let mut rows = 0_u32;
    loop {
        let request = ClaimRequest::new(batch_rows, batch_bytes, lease, SystemDraw.bits(), clock.now());
        let claims = store.claim(request).await?.claims;
        if claims.is_empty() {
            return Ok(f64::from(rows) / started.elapsed().as_secs_f64());
        }
        let mut settlements = Vec::with_capacity(claims.len());
        for claim in claims {
            let route = Route { destination: DestinationName::new(NAME), key: String::new() };
            let Ok((_, pending)) = claim.start(clock.now(), publish, route) else {
                bail!("the lease ran out between a claim and its settle")
            };
            settlements.push(pending.confirmed(Proof::Appended { partition: 0, offset: 0 }));
            rows += 1;
        }
        let settled = store.settle(&SettleBatch { settlements, repeat: false }).await?;
        ensure!(settled.iter().all(|one| *one == Settled::Applied), "a settle of the bench was fenced");
    }
}

/// The relay's own engine, claims and settles, pipelined as they are, with no broker at all.
async fn pipelined(
    config: &Config,
    scratch: &Scratch,
    log: AttemptLog,
    backlog: &Backlog,
) -> anyhow::Result<Duration> {
    let (trigger, asked) = shutdown();
    let runtime = RelayRuntime {
        name: "bench".into(),
        store: Arc::new(scratch.outbox_with_log(OUTBOX, log)?),
        destinations: BTreeMap::from([(DestinationName::new(NAME), Arc::new(Nowhere))]),
        routes: routes()?,
        settings: config.relay.settings.clone(),
        clock: ProcessClock::start(),
        wakeup: Wakeup::default(),
        reload: Reload::default(),
    };
    let running = tokio::spawn(runtime.run(asked));
    let (elapsed, _) = draining(scratch, backlog).await?;
    trigger.request();
    running.await.context("the engine broke an invariant")?;
    Ok(elapsed)
}

/// From the first claim to the last settle; how long a process takes to start and to connect is no part of a rate. Also
/// how many statements it took to watch that.
///
/// Looks at single rows by their ids: a search for waiting rows would pass all the entries of claimed ones that are not
/// purged yet, every time, and take a core for itself.
pub async fn draining(
    scratch: &Scratch,
    Backlog { first, last }: &Backlog,
) -> anyhow::Result<(Duration, u32)> {
    const LOOK_EVERY: Duration = Duration::from_millis(15);
    let mut looks = 0;
    let asked = Instant::now();
    // An owner changes no row before its first settle.
    let outbox = scratch.database.outbox(OUTBOX)?;
    while scratch.status(first).await? == "NEW" && outbox.owner().await?.is_none() {
        ensure!(asked.elapsed() < DEADLINE, "nothing was claimed within {DEADLINE:?}");
        looks += 2;
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let started = Instant::now();
    while scratch.status(last).await? != "SENT" || !scratch.database.is_drained(OUTBOX).await? {
        ensure!(started.elapsed() < DEADLINE, "the backlog was not drained within {DEADLINE:?}");
        looks += 1;
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok((started.elapsed(), looks))
}

/// A relay as people write it first: claim one row, publish it, await its confirm, settle it.
async fn one_by_one(scratch: &Scratch) -> anyhow::Result<f64> {
    let clock = ProcessClock::start();
    let store = scratch.database.outbox(OUTBOX)?;
    let destination = scratch.broker.destination(clock).await?;
    wait_until_ready(&destination).await?;
    let limits = RelaySettings::default();
    let started = Instant::now();
    let mut rows = 0_u32;
    while let Some(claim) = claim_one(&store, &clock).await? {
        let key = scratch.broker.key(&claim.event().event_type);
        let route = Route { destination: DestinationName::new(NAME), key };
        let Ok((publish, pending)) = claim.start(clock.now(), limits.publish, route) else {
            bail!("the lease ran out while one row was published")
        };
        let outcome = destination.publish(Lane::Window, publish).await;
        settle_one(&store, pending, outcome).await?;
        rows += 1;
    }
    Ok(f64::from(rows) / started.elapsed().as_secs_f64())
}

async fn claim_one(store: &Outbox, clock: &ProcessClock) -> anyhow::Result<Option<Claim>> {
    let lease = Duration::from_secs(30);
    let request = ClaimRequest::new(1, usize::MAX, lease, SystemDraw.bits(), clock.now());
    Ok(store.claim(request).await?.claims.pop())
}

async fn settle_one(store: &Outbox, pending: Pending, outcome: Outcome) -> anyhow::Result<()> {
    let Outcome::Confirmed(proof) = outcome else { bail!("a publish of the bench came to {outcome:?}") };
    let batch = SettleBatch { settlements: vec![pending.confirmed(proof)], repeat: false };
    let settled = store.settle(&batch).await?;
    ensure!(settled == [Settled::Applied], "a settle of the bench came to {settled:?}");
    Ok(())
}

/// Claims on both tables in turn, so that whatever else the machine does hits both.
async fn claim_ratio(scratch: &Scratch, sent_rows: u32) -> anyhow::Result<f64> {
    const CLAIMS: u32 = 30;
    scratch.fill_sent(sent_rows).await?;
    for table in [HISTORY, FRESH] {
        scratch.fill(table, CLAIMS * CLAIM_ROWS).await?;
        scratch.database.sql(format!("ANALYZE TABLE {table}")).await?;
    }
    let mut costs = BTreeMap::from([(HISTORY, Vec::new()), (FRESH, Vec::new())]);
    for _ in 0..CLAIMS {
        for (table, costs) in &mut costs {
            let store = scratch.database.outbox(table)?;
            store.shape().await?;
            costs.push(timed_claim(&store).await?);
        }
    }
    Ok(crate::median(&costs[HISTORY]) / crate::median(&costs[FRESH]))
}
