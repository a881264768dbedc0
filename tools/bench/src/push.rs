//! `consign bench push`: delivers the same events to the stub provider through a plain HTTP destination, and from a
//! queue through a consumer with `push_to`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use consign::NewEvent;
use consign_config::Config;
use consign_config::scratch::Scratch;
use consign_store::mapping::{Identifier, MarkerMapping};
use consign_store::{Outbox, PayloadColumn, Schema};
use consign_stub::Stub;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::database::{Database, mapping, on_server};
use crate::queue::{Queue, READABLE};
use crate::relay_process::{RelayProcess, numbers, on_store};
use crate::runner::{Report, interruptible};

/// The name of the outbox table, the relay, the queue and the route key.
const NAME: &str = "consign_bench_push";
const MARKERS: &str = "consign_bench_pushed";
/// The benchmark fails if a step takes this long.
const PATIENCE: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench push --config consign.toml --json\n\nNeeds a MySQL or PostgreSQL store, \
         and RabbitMQ or Kafka. Creates its own tables and queue (consign_bench_push*), and removes them afterwards. \
         The endpoint is a local stub."
)]
pub struct Arguments {
    /// Number of events that each contender delivers in a round.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    events: u32,
    /// Number of rounds. Each round starts with the other contender.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
}

struct Bench<'b> {
    config: &'b Config,
    database: Database,
    queue: Queue,
    events: u32,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let queue = Queue::of(config, NAME, "bench push", READABLE)?;
    let database = Database::open(config, config.store.connections, "bench push").await?;
    let bench = Bench { config, database, queue, events: arguments.events };
    let measured = interruptible(bench.measure(arguments.rounds)).await;
    bench.clear().await?;
    bench.queue.delete().await?;
    measured
}

impl Bench<'_> {
    async fn measure(&self, rounds: u32) -> anyhow::Result<Report> {
        let mut plain = Vec::new();
        let mut pushed = Vec::new();
        for round in 0..rounds {
            for is_push in [round % 2 == 1, round % 2 == 0] {
                let folder = tempfile::tempdir()?;
                let rate = timeout(PATIENCE, self.deliver(is_push, folder.path())).await;
                let rate = rate.context("the events were not delivered within ten minutes")??;
                if is_push { &mut pushed } else { &mut plain }.push(rate);
            }
        }
        let report = Report::default()
            .figure("events", self.events)
            .figure("store", self.database.either("mysql", "postgres"));
        let report = report.rate("http_per_second", &plain).rate("push_per_second", &pushed);
        Ok(report.ratio("ratio_push_to_http", &pushed, &plain))
    }

    /// Returns the rate from the first request to the last.
    async fn deliver(&self, is_push: bool, folder: &Path) -> anyhow::Result<f64> {
        self.clear().await?;
        self.schema()?.apply().await?;
        self.fill().await?;

        let stub = Stub::start(0, &folder.join("ledger.db")).await?;
        let url = format!("http://{}/refunds", stub.address);
        let mut process = if is_push {
            self.move_to_queue().await?;
            let reads = if self.queue.is_kafka { "group" } else { "queue" };
            let consumer = format!(
                "[inbox]\ntable = \"{MARKERS}\"\n\
                 [[consumer]]\nname = \"{MARKERS}\"\nsource = \"{NAME}\"\n{reads} = \"{NAME}\"\npush_to = \"{url}\"\n\
                 success_status = 200\n"
            );
            self.start("run", &(self.queue.scratch.section() + &consumer))?
        } else {
            let destination = format!(
                "[[route]]\nevent_type = \"*\"\ndestination = \"stub\"\n[destination.stub]\ntype = \"http\"\n\
                 url = \"{url}\"\nallow_networks = [\"127.0.0.1\"]\nproxy = \"none\"\nduplicates = \"harmless\"\n"
            );
            self.start("relay", &destination)?
        };

        let mut charges = stub.charges();
        let events = u64::from(self.events);
        let timing = async {
            let first = *charges.wait_for(|charges| *charges > 0).await?;
            let began = Instant::now();
            charges.wait_for(|charges| *charges >= events).await?;
            anyhow::Ok(
                f64::from(u32::try_from(events.saturating_sub(first))?) / began.elapsed().as_secs_f64(),
            )
        };
        let rate = tokio::select! {
            rate = timing => rate?,
            error = process.ended() => return Err(error),
        };
        process.stop().await?;

        let orders = stub.ledger("SELECT DISTINCT order_id FROM charge").await?.len();
        ensure!(orders == self.events as usize, "the endpoint received {orders} of {events} events");
        Ok(rate)
    }

    /// Publishes the outbox's events to the empty queue, and empties the outbox.
    async fn move_to_queue(&self) -> anyhow::Result<()> {
        self.queue.renew().await?;
        let mut relay = self.start("relay", &self.queue.sections())?;
        while self.database.number(format!("SELECT COUNT(*) FROM {NAME} WHERE status <> 'SENT'")).await? > 0 {
            relay.check()?;
            sleep(POLL_INTERVAL).await;
        }
        relay.stop().await?;
        self.clear().await?;
        self.schema()?.apply().await?;
        Ok(())
    }

    fn start(&self, command: &str, sections: &str) -> anyhow::Result<RelayProcess> {
        let limits = numbers(self.config);
        let own = format!(
            "[[outbox]]\ntable = \"{NAME}\"\n[relay]\nmode = \"competing\"\nname = \"{NAME}\"\nattempt_days = 36500\n{limits}"
        );
        let (mut command, folder) = on_store(command, self.config, &(own + sections))?;
        command.env(Scratch::URL, &self.queue.scratch.url);
        RelayProcess::spawn(command, folder)
    }

    async fn fill(&self) -> anyhow::Result<()> {
        let event =
            |order| NewEvent::new("OrderPaid", order, json!({ "order": order, "amount": 100 }).to_string());
        let events = (0..self.events).map(event).collect();
        on_server!(self.database, |store, pool| {
            let mut tx = pool.begin().await?;
            Outbox::new(store.clone(), mapping(NAME)?, "bench").append_all(&mut tx, events).await?;
            Ok(tx.commit().await?)
        })
    }

    fn schema(&self) -> anyhow::Result<Schema> {
        let schema = Schema::new(self.database.store()).with_outbox(mapping(NAME)?, PayloadColumn::Json);
        Ok(schema.with_markers(MarkerMapping::new(Identifier::table(MARKERS)?)).with_effects())
    }

    async fn clear(&self) -> anyhow::Result<()> {
        self.schema()?.apply().await?;
        for statement in [
            format!("DELETE FROM consign_effect_doubt WHERE outbox = '{NAME}'"),
            format!("DELETE FROM consign_effect_result WHERE outbox = '{NAME}'"),
            format!("DELETE FROM consign_attempt WHERE event_id IN (SELECT event_id FROM {NAME})"),
        ] {
            self.database.sql(statement).await?;
        }
        self.database.drop_tables(&[NAME, MARKERS]).await
    }
}
