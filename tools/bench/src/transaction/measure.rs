//! Runs both sides in alternating rounds, then audits the topic.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::Context;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::durations::Durations;

use super::Arguments;
use super::audit::{Audit, Findings};
use super::scratch::Scratch;
use super::shop::{Shop, Side};
use super::topic_reader::TopicReader;
use crate::runner::Report;

/// Even, so that each side goes first equally often.
const ROUNDS: u32 = 4;
/// Unmeasured transactions per side, which open connections and prepare statements.
const WARM_UP: u32 = 200;
/// Missing messages count as lost once nothing has arrived for this long. If a final commit is lost, a broker
/// with default settings checks back after at least 6 seconds, and then every 30 seconds.
const QUIET: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The measurements of one side.
#[derive(Default)]
struct Measured {
    /// Transactions per second, per round.
    per_second: Vec<f64>,
    /// Microseconds per transaction, including the half message and the wait for a connection.
    durations: Vec<u64>,
}

pub async fn transactions(scratch: &Scratch, arguments: &Arguments) -> anyhow::Result<Report> {
    let mut reader = TopicReader::at_the_end(&scratch.admin, &scratch.topic).await?;
    let shop = Arc::new(Shop::open(scratch, arguments.connections).await?);
    for side in [Side::Local, Side::Producer] {
        run(&shop, side, 0..WARM_UP, arguments.concurrency, &mut Measured::default()).await?;
    }

    let per_round = arguments.transactions / ROUNDS;
    let mut local = Measured::default();
    let mut producer = Measured::default();
    for round in 1..=ROUNDS {
        eprintln!("bench: round {round} of {ROUNDS}: {per_round} transactions with and without messages");
        let first = WARM_UP + (round - 1) * per_round;
        let orders = first..first + per_round;
        // Alternate the order, because the second run benefits from warm caches.
        let sides = [Side::Local, Side::Producer];
        for side in if round % 2 == 1 { sides } else { [sides[1], sides[0]] } {
            let measured = match side {
                Side::Local => &mut local,
                Side::Producer => &mut producer,
            };
            run(&shop, side, orders.clone(), arguments.concurrency, measured).await?;
        }
    }

    eprintln!("bench: auditing the topic");
    let findings = audit(scratch, &mut reader).await?;
    Arc::into_inner(shop).context("a transaction is still running")?.close().await?;

    let local_times = Durations::of(local.durations);
    let producer_times = Durations::of(producer.durations);
    Ok(Report::default()
        .detail("connections", arguments.connections)
        .figure("transactions", per_round * ROUNDS)
        .figure("concurrency", arguments.concurrency)
        .rate("local_per_second", &local.per_second)
        .rate("producer_per_second", &producer.per_second)
        .ratio("ratio_to_local", &producer.per_second, &local.per_second)
        .figure("local_p50_ms", local_times.milliseconds(0.5))
        .figure("local_p99_ms", local_times.milliseconds(0.99))
        .figure("producer_p50_ms", producer_times.milliseconds(0.5))
        .figure("producer_p99_ms", producer_times.milliseconds(0.99))
        .figure("committed", findings.committed)
        .figure("delivered", findings.delivered)
        .figure("lost", findings.lost)
        .figure("repeats", findings.repeats)
        .figure("unfounded", findings.unfounded))
}

/// Commits the orders with `concurrency` transactions at a time.
async fn run(
    shop: &Arc<Shop>,
    side: Side,
    orders: Range<u32>,
    concurrency: u32,
    into: &mut Measured,
) -> anyhow::Result<()> {
    let count = orders.len();
    let next = Arc::new(AtomicU32::new(orders.start));
    let started = Instant::now();
    let mut workers = JoinSet::new();
    for _ in 0..concurrency {
        let shop = Arc::clone(shop);
        let next = Arc::clone(&next);
        let end = orders.end;
        workers.spawn(async move {
            let mut durations = Vec::new();
            loop {
                let order = next.fetch_add(1, Ordering::SeqCst);
                if order >= end {
                    return anyhow::Ok(durations);
                }
                let begun = Instant::now();
                (shop.sell)(side, order).await?;
                durations.push(u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX));
            }
        });
    }

    while let Some(worker) = workers.join_next().await {
        into.durations.extend(worker.context("a transaction task panicked")??);
    }
    #[expect(clippy::cast_precision_loss, reason = "no bench has 2^52 transactions")]
    let per_second = count as f64 / started.elapsed().as_secs_f64();
    into.per_second.push(per_second);
    Ok(())
}

/// Reads the topic until every order has its message or no more messages arrive.
async fn audit(scratch: &Scratch, reader: &mut TopicReader) -> anyhow::Result<Findings> {
    let committed = scratch.announced().await?;
    let first_check = scratch.configured.as_ref().and_then(|transaction| transaction.first_check);
    let quiet = QUIET + first_check.unwrap_or_default();
    let mut audit = Audit::default();
    let mut last = Findings::default();
    let mut since = Instant::now();
    loop {
        reader.read_into(&mut audit).await?;
        let findings = audit.against(&committed);
        if findings.lost == 0 || (findings == last && since.elapsed() >= quiet) {
            return Ok(findings);
        }
        if findings != last {
            last = findings;
            since = Instant::now();
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
