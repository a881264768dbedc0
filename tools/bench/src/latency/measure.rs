//! Runs scheduled producers, a relay process, and a consumer that records arrival times.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use consign::wakeup::{Address, Notifier};
use consign_config::Config;
use consign_core::event::NewEvent;
use consign_store::Outbox;
use sqlx::{AssertSqlSafe, Connection};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::database::{Database, mapping, on_server};
use crate::queue::{Queue, READABLE};
use crate::relay_process::{RelayProcess, Task};
use crate::runner::{Report, interruptible};

use super::Arguments;
use super::timeline::Timeline;

/// Name of the queue or topic, and of the outbox table.
const NAME: &str = "consign_bench_latency";
/// The business table.
const ORDERS: &str = "bench_purchase_order";
/// Seconds at the start that are excluded from the results.
const WARM_UP: u32 = 2;
/// Missing events count as lost once nothing has arrived for this long.
const QUIET: Duration = Duration::from_secs(15);
/// How long the relay may take to deliver its first event.
const START_DEADLINE: Duration = Duration::from_mins(1);

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let queue = Queue::of(config, NAME, "bench latency", READABLE)?;
    let database = Database::open(config, arguments.connections + 2, "bench latency").await?;
    let remove = async || {
        database.drop_tables(&[NAME, ORDERS]).await?;
        queue.delete().await
    };
    remove().await?;
    database.recreate_outbox(NAME, arguments.is_exclusive(config)).await?;
    database
        .sql(format!("CREATE TABLE {ORDERS} (id BIGINT PRIMARY KEY, status VARCHAR(16) NOT NULL)"))
        .await?;
    queue.create().await?;
    let report = interruptible(measure(config, &database, &queue, arguments)).await;
    remove().await?;
    report
}

struct Producers {
    database: Database,
    notifier: Option<Notifier>,
}

async fn measure(
    config: &Config,
    database: &Database,
    queue: &Queue,
    arguments: &Arguments,
) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir()?;
    let address = Address::unix(folder.path().join("wakeup.sock"))?;
    let (line, notifier) = if arguments.no_wakeup {
        (String::new(), None)
    } else {
        let text = toml::Value::String(address.to_string());
        (format!("wakeup = {text}"), Some(Notifier::new(address)?))
    };
    let line = if arguments.is_exclusive(config) { line + "\nmode = \"exclusive\"" } else { line };
    let task = Task { table: NAME, relay: &line };

    let producers = Arc::new(Producers { database: database.clone(), notifier });
    let rate = match arguments.load {
        Some(load) => rate_at(load, &producers, arguments.connections).await?,
        None => arguments.rate,
    };
    let mut relay = RelayProcess::start(config, queue, task)?;
    // One consumer serves both timelines, because joining a Kafka group can outlast the warm-up.
    let first = Arc::new(Timeline::start(1, 1));
    let (switch, current) = tokio::sync::watch::channel(Arc::clone(&first));
    let record = move |payload: Payload| _ = current.borrow().delivered(payload.event);
    let mut consuming = JoinSet::new();
    consuming.spawn(queue.clone().read(2000, record));
    start_up(&mut relay, &first, &producers).await?;
    let warm_up = rate * WARM_UP;
    let events = rate.checked_mul(arguments.seconds).context("too many events: lower --rate or --seconds")?;
    let all = warm_up.checked_add(events).context("too many events: lower --rate or --seconds")?;
    eprintln!("bench: {events} events at {rate} per second, after a warm-up of {WARM_UP} s");
    let timeline = Arc::new(Timeline::start(all, rate));
    switch.send_replace(Arc::clone(&timeline));
    produce(&producers, &timeline, arguments.connections, all).await?;
    await_deliveries(&mut relay, &timeline).await?;
    ensure!(consuming.try_join_next().is_none(), "the consumer stopped unexpectedly");
    relay.stop().await?;
    let latency = timeline.latencies(warm_up);
    let commit = timeline.commits(warm_up);
    Ok(Report::default()
        .detail("seconds", arguments.seconds)
        .detail("wakeup", !arguments.no_wakeup)
        .detail("connections", arguments.connections)
        .figure("exclusive", arguments.is_exclusive(config))
        .figure("rate", rate)
        .figure("events", events)
        .figure("lost", timeline.missing())
        .figure("p50_ms", latency.milliseconds(0.5))
        .figure("p99_ms", latency.milliseconds(0.99))
        .figure("p999_ms", latency.milliseconds(0.999))
        .figure("max_ms", latency.milliseconds(1.0))
        .figure("commit_p50_ms", commit.milliseconds(0.5))
        .figure("commit_p99_ms", commit.milliseconds(0.99))
        .figure("producers_late_p99_ms", timeline.lateness(warm_up).milliseconds(0.99)))
}

/// Measures the producers' rate without a relay and returns the fraction `load` of it.
async fn rate_at(load: f64, producers: &Arc<Producers>, connections: u32) -> anyhow::Result<u32> {
    const EVENTS: u32 = 10_000;
    let began = Instant::now();
    produce(producers, &Arc::new(Timeline::start(EVENTS, u32::MAX)), connections, EVENTS).await?;
    let each = began.elapsed().div_f64(load) / EVENTS;
    producers.database.sql(format!("TRUNCATE TABLE {NAME}; TRUNCATE TABLE {ORDERS}")).await?;
    Ok(u32::try_from(Duration::from_secs(1).as_nanos() / each.as_nanos())?.max(1))
}

/// Waits until one event has been committed, relayed and delivered.
async fn start_up(
    relay: &mut RelayProcess,
    timeline: &Timeline,
    producers: &Producers,
) -> anyhow::Result<()> {
    producers.produce(timeline, &AtomicU32::new(0), 1, u32::MAX).await?;
    let end = Instant::now() + START_DEADLINE;
    while timeline.missing() > 0 {
        relay.check()?;
        ensure!(Instant::now() < end, "no event was delivered within {START_DEADLINE:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Starts each transaction when it is due and a connection is free, without waiting for earlier deliveries.
async fn produce(
    producers: &Arc<Producers>,
    timeline: &Arc<Timeline>,
    connections: u32,
    events: u32,
) -> anyhow::Result<()> {
    let next = Arc::new(AtomicU32::new(0));
    let mut workers = JoinSet::new();
    for _ in 0..connections {
        let producers = Arc::clone(producers);
        let timeline = Arc::clone(timeline);
        let next = Arc::clone(&next);
        workers.spawn(async move { producers.produce(&timeline, &next, events, 0).await });
    }
    while let Some(worker) = workers.join_next().await {
        worker.context("a producer task panicked")??;
    }
    Ok(())
}

impl Producers {
    /// Commits orders with their events, as a service would, and wakes the relay after each. Returns when `next`
    /// reaches `events`.
    async fn produce(
        &self,
        timeline: &Timeline,
        next: &AtomicU32,
        events: u32,
        first_order: u32,
    ) -> anyhow::Result<()> {
        let id = self.database.either("?", "$1");
        let insert: Arc<str> = format!("INSERT INTO {ORDERS} (id, status) VALUES ({id}, 'PAID')").into();
        on_server!(self.database, |store, pool| {
            let outbox = Outbox::new(store.clone(), mapping(NAME)?, "bench");
            // Keep one connection: unlike a service's pool, the store's pool sends a ROLLBACK after every use.
            let mut connection = pool.acquire().await?;
            loop {
                let event = next.fetch_add(1, Ordering::SeqCst);
                if event >= events {
                    return Ok(());
                }
                tokio::time::sleep_until(timeline.due(event)).await;
                timeline.begun(event);

                let order = i64::from(first_order + event);
                let mut tx = connection.begin().await?;
                sqlx::query(AssertSqlSafe(Arc::clone(&insert))).bind(order).execute(&mut *tx).await?;
                let payload = format!(r#"{{"event":{event},"orderId":{order},"userId":7,"amount":100}}"#);
                outbox.append(&mut tx, NewEvent::new("OrderPaid", order, payload)).await?;
                tx.commit().await?;
                timeline.committed(event);
                if let Some(notifier) = &self.notifier {
                    notifier.notify();
                }
            }
        })
    }
}

async fn await_deliveries(relay: &mut RelayProcess, timeline: &Timeline) -> anyhow::Result<()> {
    let mut missing = timeline.missing();
    let mut since = Instant::now();
    while missing > 0 && since.elapsed() < QUIET {
        relay.check()?;
        tokio::time::sleep(Duration::from_millis(20)).await;
        let now = timeline.missing();
        if now != missing {
            missing = now;
            since = Instant::now();
        }
    }
    Ok(())
}

#[derive(serde::Deserialize)]
struct Payload {
    event: u32,
}
