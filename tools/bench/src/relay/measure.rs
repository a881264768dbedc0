//! Runs rounds in which each variant drains the same number of rows, one variant after another.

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
use consign_core::lease::{ClaimRequest, Publish};
use consign_core::outcome::{Outcome, Proof};
use consign_core::ports::{Destination, OutboxStore, PublishMode, Readiness};
use consign_core::relay::RelaySettings;
use consign_core::route::{DestinationName, Route, RouteTable, Rule, Template};
use consign_core::settle::{SettleBatch, Settled, Settlement};
use consign_core::time::RandomSource;
use consign_store::Outbox;
use consign_store::retention::AttemptLog;

use super::drain::{Drain, MODES, drain};
use super::scratch::{Backlog, FRESH, HISTORY, NAME, OUTBOX, Scratch};
use crate::database::{CLAIM_ROWS, Fill, timed_claim};

pub const ROUNDS: u32 = 5;
/// The index of exclusive mode in [`MODES`].
const EXCLUSIVE: usize = 1;
/// Rows per round for the row-by-row relay, which is too slow for a full backlog.
const ONE_BY_ONE_ROWS: u32 = 300;
/// Time limit for draining the backlog.
pub const DEADLINE: Duration = Duration::from_mins(10);
pub const POLL_INTERVAL: Duration = Duration::from_millis(15);

#[derive(Debug, Default)]
pub struct Figures {
    /// Drains through a relay process to the broker, for each of [`MODES`] and per round.
    pub drains: [Vec<Drain>; MODES.len()],
    /// Rows per second in exclusive mode to the RabbitMQ of `--against`, per round.
    pub against_per_second: Vec<f64>,
    /// Rows per second of claiming and settling in sequence, without engine or broker, per round.
    pub store_limit_per_second: Vec<f64>,
    /// Rows per second of the relay's engine without a broker, per round.
    pub pipelined_per_second: Vec<f64>,
    /// Like `pipelined_per_second`, with every attempt logged.
    pub logged_per_second: Vec<f64>,
    /// Like `pipelined_per_second`, with the attempt log off.
    pub unlogged_per_second: Vec<f64>,
    /// Rows per second of a relay that claims, publishes and settles one row at a time, per round.
    pub one_by_one_per_second: Vec<f64>,
    /// Median claim time with many SENT rows, divided by the median with none.
    pub claim_ratio: f64,
    /// Requests to the broker per event of a backlog, if the broker charges for each.
    pub requests_per_event: Option<f64>,
}

pub async fn relay(
    config: &Config,
    scratch: &Scratch,
    against: Option<&Scratch>,
    rows: u32,
    sent_rows: u32,
) -> anyhow::Result<Figures> {
    let mut figures = Figures::default();
    let per_round = rows / ROUNDS;
    let drain = |scratch, mode| drain(std::slice::from_ref(scratch), 1, mode, per_round);
    if scratch.queue.is_kafka {
        eprintln!("bench: warming up the broker");
        for scratch in against.into_iter().chain([scratch; 3]) {
            drain(scratch, MODES[EXCLUSIVE]).await?;
        }
    }

    for round in 1..=ROUNDS {
        eprintln!(
            "bench: round {round} of {ROUNDS}: {per_round} rows without a broker, in sequence and pipelined"
        );
        scratch.fill(OUTBOX, per_round).await?;
        figures.store_limit_per_second.push(store_limit(config, scratch).await?);
        let backlog = scratch.fill(OUTBOX, per_round).await?;
        let elapsed = pipelined(config, scratch, AttemptLog::default(), &backlog).await?;
        figures.pipelined_per_second.push(f64::from(per_round) / elapsed.as_secs_f64());

        eprintln!("bench: round {round} of {ROUNDS}: {per_round} rows through a relay process to the broker");
        for turn in 0..MODES.len() {
            let mode = (turn + round as usize) % MODES.len();
            let mut sides =
                [Some((true, scratch)), against.filter(|_| mode == EXCLUSIVE).map(|it| (false, it))];
            sides.rotate_left(round as usize % 2);
            for (is_configured, scratch) in sides.into_iter().flatten() {
                let drain = drain(scratch, MODES[mode]).await?;
                if is_configured {
                    figures.drains[mode].push(drain);
                } else {
                    figures.against_per_second.push(drain.per_second);
                }
            }
        }

        eprintln!("bench: round {round} of {ROUNDS}: {ONE_BY_ONE_ROWS} rows one by one");
        scratch.fill(OUTBOX, ONE_BY_ONE_ROWS).await?;
        figures.one_by_one_per_second.push(one_by_one(scratch).await?);
        scratch.queue.renew().await?;

        eprintln!("bench: round {round} of {ROUNDS}: {per_round} rows with and without the attempt log");
        // Alternate the order, because the second run benefits from warm caches.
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

    if let Some(count_requests) = scratch.queue.request_counter {
        eprintln!("bench: {per_round} rows to the broker, counting the requests");
        let backlog = scratch.fill(OUTBOX, per_round).await?;
        let clock = ProcessClock::start();
        let before = count_requests();
        let destination = scratch.queue.destination(clock).await?;
        run_engine(config, scratch, AttemptLog::default(), &backlog, destination, clock).await?;
        let requests = u32::try_from(count_requests() - before)?;
        figures.requests_per_event = Some(f64::from(requests) / f64::from(per_round));
    }

    eprintln!("bench: claims with {sent_rows} SENT rows and with none");
    figures.claim_ratio = claim_ratio(scratch, sent_rows).await?;
    Ok(figures)
}

/// A destination that confirms every publish immediately.
struct NullDestination;

impl Destination for NullDestination {
    async fn publish(&self, _lane: PublishMode, _publish: Publish) -> Outcome {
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
    let key = Template::parse(NAME)?;
    let rule = Rule { event_type: "*".into(), destination: destination.clone(), key, retry: None };
    Ok(RouteTable::new(vec![rule], vec![destination]))
}

/// Returns the rows per second of claiming and settling relay-sized batches in sequence, with no other work.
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
                bail!("the lease expired before the claimed rows were marked SENT")
            };
            settlements.push(pending.confirmed(Proof::Appended { partition: 0, offset: 0 }));
            rows += 1;
        }
        settle(&store, settlements).await?;
    }
}

/// Drains the backlog with the real relay engine but no broker, and returns the elapsed time.
async fn pipelined(
    config: &Config,
    scratch: &Scratch,
    log: AttemptLog,
    backlog: &Backlog,
) -> anyhow::Result<Duration> {
    run_engine(config, scratch, log, backlog, NullDestination, ProcessClock::start()).await
}

/// Drains the backlog with the relay engine in this process, and returns the elapsed time.
async fn run_engine(
    config: &Config,
    scratch: &Scratch,
    log: AttemptLog,
    backlog: &Backlog,
    destination: impl Destination + 'static,
    clock: ProcessClock,
) -> anyhow::Result<Duration> {
    let (trigger, asked) = shutdown();
    let runtime = RelayRuntime {
        name: "bench".into(),
        store: Arc::new(scratch.outbox_with_log(OUTBOX, log)?),
        destinations: BTreeMap::from([(DestinationName::new(NAME), Arc::new(destination))]),
        routes: routes()?,
        settings: config.relay.settings.clone(),
        clock,
        wakeup: Wakeup::default(),
        reload: Reload::default(),
    };
    let running = tokio::spawn(runtime.run(asked));
    let (elapsed, _) = draining(scratch, backlog).await?;
    trigger.request();
    running.await.context("the relay task panicked")?;
    Ok(elapsed)
}

/// Returns the time from the first claim to the last settle, which excludes process startup, and the number
/// of statements that this function issued.
///
/// Polls single rows by id. Searching for waiting rows would scan the unpurged index entries of claimed rows
/// on every poll and occupy a whole core.
pub async fn draining(
    scratch: &Scratch,
    Backlog { first, last }: &Backlog,
) -> anyhow::Result<(Duration, u32)> {
    let mut polls = 0;
    let asked = Instant::now();
    // A leader in exclusive mode changes no row before its first settle.
    let outbox = scratch.database.outbox(OUTBOX)?;
    while scratch.status(first).await? == "NEW" && outbox.owner().await?.is_none() {
        ensure!(asked.elapsed() < DEADLINE, "nothing was claimed within {DEADLINE:?}");
        polls += 2;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let started = Instant::now();
    while scratch.status(last).await? != "SENT" || !scratch.database.is_drained(OUTBOX).await? {
        ensure!(started.elapsed() < DEADLINE, "the backlog was not drained within {DEADLINE:?}");
        polls += 1;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok((started.elapsed(), polls))
}

/// Measures a naive relay that claims one row, publishes it, waits for the confirm and settles it.
async fn one_by_one(scratch: &Scratch) -> anyhow::Result<f64> {
    let clock = ProcessClock::start();
    let store = scratch.database.outbox(OUTBOX)?;
    let destination = scratch.queue.destination(clock).await?;
    let limits = RelaySettings::default();
    let started = Instant::now();
    let mut rows = 0_u32;
    let one_row =
        || ClaimRequest::new(1, usize::MAX, Duration::from_secs(30), SystemDraw.bits(), clock.now());
    while let Some(claim) = store.claim(one_row()).await?.claims.pop() {
        let route = Route { destination: DestinationName::new(NAME), key: NAME.into() };
        let Ok((publish, pending)) = claim.start(clock.now(), limits.publish, route) else {
            bail!("the lease expired before the row was published")
        };
        let outcome = destination.publish(PublishMode::Window, publish).await;
        let Outcome::Confirmed(proof) = outcome else {
            bail!("the broker did not confirm a message: {outcome:?}")
        };
        settle(&store, vec![pending.confirmed(proof)]).await?;
        rows += 1;
    }
    Ok(f64::from(rows) / started.elapsed().as_secs_f64())
}

async fn settle(store: &Outbox, settlements: Vec<Settlement>) -> anyhow::Result<()> {
    let settled = store.settle(&SettleBatch { settlements, repeat: false }).await?;
    ensure!(settled.iter().all(|row| *row == Settled::Applied), "cannot mark a row SENT: its lease was lost");
    Ok(())
}

/// Alternates claims between both tables, so that background load affects them equally.
async fn claim_ratio(scratch: &Scratch, sent_rows: u32) -> anyhow::Result<f64> {
    const CLAIMS: u32 = 30;
    let history =
        Fill { table: HISTORY, prefix: "sent", status: "SENT", rows: sent_rows, due_seconds: -3600 };
    scratch.database.fill(history).await?;
    for table in [HISTORY, FRESH] {
        scratch.fill(table, CLAIMS * CLAIM_ROWS).await?;
        scratch.database.analyze(table).await?;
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
