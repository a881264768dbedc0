//! The setup `idle-schemas`: what idle outboxes cost the database, and how quickly one of them wakes up.

use std::time::{Duration, Instant};

use anyhow::ensure;
use consign_operations::output::Progress;
use sqlx::Connection;
use tokio::time::{interval, sleep};

use super::counting_proxy::CountingProxy;
use super::deployment::{Deployment, Events, Layout, Relay};
use super::queue_file::STALLED;
use super::server::Server;
use super::{Arguments, GoalVerdict, Measurement, SECONDS};
use crate::runner::Report;
use crate::{median, rounded};

const SCHEMAS: u32 = 200;
const GOAL_STATEMENTS_PER_SECOND: f64 = 300.0;
const GOAL_DELAY_MS: f64 = 1000.0;
/// The longest wait between readiness and the count, in which the relay finishes its startup checks.
const WARM_UP_SECONDS: u32 = 10;
const FIRST_EVENTS: u32 = 10;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) async fn measure(server: &Server, arguments: &Arguments) -> anyhow::Result<Measurement> {
    let schemas = arguments.outboxes.unwrap_or(SCHEMAS);
    let mut deployment = Deployment::create(server, Layout::SchemaPerOutbox, schemas).await?;
    deployment.declare_consumer().await?;
    let proxy = CountingProxy::start(server.unencrypted_address()?).await?;
    proxy.redirect(&mut deployment.store_url);

    let started = Instant::now();
    let mut relay = deployment.start_relay("")?;
    relay.until_ready().await?;
    let ready_seconds = started.elapsed().as_secs_f64();

    count_statements(&proxy, "warming up", WARM_UP_SECONDS.min(arguments.seconds)).await;
    let began = Instant::now();
    let counts = count_statements(&proxy, "counting statements", arguments.seconds).await;
    let per_second = counts.iter().copied().map(f64::from).sum::<f64>() / began.elapsed().as_secs_f64();
    let delays = time_first_events(server, &deployment, schemas, &mut relay).await?;
    relay.stop().await?;

    let longest = delays.iter().copied().fold(0.0, f64::max);
    let figures = Report::default()
        .figure("schemas", schemas)
        .figure("ready_seconds", rounded(ready_seconds))
        .figure("seconds", arguments.seconds)
        .figure("statements_per_second", rounded(per_second))
        .detail("statements_in_each_second", counts)
        .figure("first_event_p50_ms", median(&delays))
        .figure("first_event_max_ms", longest)
        .detail("first_events_ms", delays);
    let is_met = per_second <= GOAL_STATEMENTS_PER_SECOND && longest <= GOAL_DELAY_MS;
    Ok(Measurement {
        figures,
        goal: "at most 300 statements a second, and a first event within a second",
        verdict: GoalVerdict::of(schemas == SCHEMAS && arguments.seconds >= SECONDS, is_met),
    })
}

/// Returns the number of statements in each of the next seconds.
async fn count_statements(proxy: &CountingProxy, activity: &str, seconds: u32) -> Vec<u32> {
    let mut progress = Progress::start();
    let mut counts = Vec::new();
    let mut ticks = interval(Duration::from_secs(1));
    ticks.tick().await;
    proxy.take_count();
    for second in 1..=seconds {
        ticks.tick().await;
        let count = proxy.take_count();
        progress.update(|| format!("{activity}: {count} statements in second {second} of {seconds}"));
        counts.push(count);
    }
    counts
}

/// Inserts one event each into schemas that never had one. Returns the milliseconds from the start of each INSERT
/// until the message is in the queue.
async fn time_first_events(
    server: &Server,
    deployment: &Deployment<'_>,
    schemas: u32,
    relay: &mut Relay,
) -> anyhow::Result<Vec<f64>> {
    let samples = FIRST_EVENTS.min(schemas);
    let mut queue = deployment.queue().await?;
    let mut connection = server.connect(1).await?;
    let mut progress = Progress::start();
    let mut delays = Vec::new();

    for sample in 1..=samples {
        progress.update(|| format!("timing first event {sample} of {samples}"));
        // The pauses differ, so that the events do not all arrive at the same point between two polls.
        sleep(Duration::from_millis(67) * sample).await;
        let outbox = sample * schemas / samples;
        let began = Instant::now();
        let event = Events { count: 1, payload_bytes: 200, due: "now()" };
        deployment.insert(&mut connection, outbox, event).await?;
        while queue.events().await? < sample {
            relay.process.check()?;
            ensure!(
                began.elapsed() < STALLED,
                "the first event of outbox {outbox} was not published in a minute"
            );
            sleep(POLL_INTERVAL).await;
        }
        delays.push(rounded(began.elapsed().as_secs_f64() * 1000.0));
    }

    connection.close().await?;
    Ok(delays)
}
