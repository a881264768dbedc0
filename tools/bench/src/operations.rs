//! `consign bench operations`: measures dashboard pages, metrics, reconcile and continuous verification on a large
//! table. Each command runs in its own process.

use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context, ensure};
use consign::draw::SystemDraw;
use consign_config::Config;
use consign_core::time::RandomSource;
use consign_dashboard::client;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};

use crate::database::{CHUNK, Database, Fill};
use crate::queue::Queue;
use crate::relay_process::{Task, peak_mib, program};
use crate::runner::{Report, interruptible};
use crate::scale::scratch::{SENT, Scratch};
use crate::{median, median_ratio, rounded};

mod verification;

/// Name of the exchange, the queue, the consumer and the marker table.
const NAME: &str = "consign_bench_operations";
/// Rounds per page, and rounds of draining with and without reconcile.
const ROUNDS: usize = 7;
const DRAIN_ROUND: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const START_WITHIN: Duration = Duration::from_mins(1);
/// The token with which the bench reads the pages of its processes.
static TOKEN: LazyLock<String> = LazyLock::new(|| format!("{:032x}", u128::from_le_bytes(SystemDraw.bits())));
const PAGES: [(&str, &str); 12] = [
    ("metrics", "/metrics"),
    ("overview", "/"),
    ("events_new", "/events?status=NEW"),
    ("events_sent", "/events?status=SENT"),
    ("event", "/event/sent-000005000"),
    ("search_key", "/search?q=order:5000"),
    ("search_in_vain", "/search?q=nobody"),
    ("dead", "/dead"),
    ("conflicts", "/conflicts"),
    ("reconcile", "/reconcile"),
    ("flow", "/flow"),
    ("audit", "/audit"),
];

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign bench operations --sent 10000000 --config consign.toml --json\n\nNeeds MySQL \
         or PostgreSQL, RabbitMQ and about 1,000 bytes of disk per row. Creates its own tables and queue \
         (consign_bench_*) and removes them afterwards."
)]
pub struct Arguments {
    /// Number of SENT rows. Each also gets a deduplication record.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100_000..=100_000_000))]
    sent: u32,
    /// Number of NEW rows. Must be enough to keep the relay busy for a minute.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(100_000..=100_000_000))]
    backlog: u32,
    /// Measure only continuous verification. Its CPU times are those of the whole machine, so the servers must run
    /// on it, and nothing else.
    #[arg(long)]
    only_verification: bool,
}

struct Bench<'c> {
    config: &'c Config,
    database: Database,
    queue: Queue,
    /// HTTP address of the process under test.
    address: SocketAddr,
    report: Report,
}

pub async fn run(config: &Config, arguments: &Arguments) -> anyhow::Result<Report> {
    let address = TcpListener::bind("127.0.0.1:0").await?.local_addr()?;
    let mut bench = Bench {
        config,
        queue: Queue::of(config, NAME, "bench operations", &["RabbitMQ"])?,
        database: Database::open(config, 2, "bench operations").await?,
        address,
        report: Report::default(),
    };
    let scratch = Scratch::create(config).await?;
    bench.remove().await?;
    let measured = interruptible(bench.measure(arguments)).await;
    scratch.remove().await?;
    bench.remove().await?;
    measured.map(|()| bench.report)
}

impl Bench<'_> {
    async fn measure(&mut self, arguments: &Arguments) -> anyhow::Result<()> {
        self.fill(arguments).await?;
        let sent = Box::pin(self.verification(arguments.sent)).await?;
        if arguments.only_verification {
            return Ok(());
        }
        let rows = arguments.backlog;
        self.database
            .fill(Fill { table: SENT, prefix: "waits", status: "NEW", rows, due_seconds: -3600 })
            .await?;
        self.database.analyze(SENT).await?;
        self.pages().await?;
        self.reconcile(sent).await?;
        self.drain().await
    }

    async fn fill(&self, arguments: &Arguments) -> anyhow::Result<()> {
        let (migration, _folder) = self.start("migrate", &[])?;
        ensure!(
            migration.wait_with_output().await?.status.success(),
            "cannot create the tables: `consign migrate` failed"
        );
        self.queue.create().await?;
        self.database.sql(format!("CREATE TABLE {NAME}_awards (id BIGINT PRIMARY KEY, amount INT)")).await?;
        for (prefix, status, rows) in [("dead", "DEAD", 10_000), ("sent", "SENT", arguments.sent)] {
            self.database.fill(Fill { table: SENT, prefix, status, rows, due_seconds: -3600 }).await?;
        }
        eprintln!("bench: writing deduplication records");
        for first in (0..arguments.sent).step_by(CHUNK as usize) {
            let insert = format!(
                "INSERT INTO {NAME} (consumer_name, business_key, event_id, amount, applied_at)
                 SELECT '{NAME}', CONCAT('order:', aggregate_id), event_id, 100, created_at FROM {SENT}
                 WHERE event_id >= 'sent-{first:09}' AND event_id < 'sent-{:09}'",
                first + CHUNK
            );
            self.database.sql(insert).await?;
        }
        self.database.analyze(&format!("{SENT}, {NAME}")).await
    }

    async fn remove(&self) -> anyhow::Result<()> {
        self.database.sql(format!("DROP TABLE IF EXISTS {NAME}, {NAME}_awards")).await?;
        if self.database.has_table("consign_reconcile").await? {
            self.database.sql(format!("DELETE FROM consign_reconcile WHERE check_name = '{NAME}'")).await?;
            self.database.sql(format!("DELETE FROM consign_process WHERE subject LIKE '% {NAME}'")).await?;
        }
        self.queue.delete().await
    }

    async fn pages(&mut self) -> anyhow::Result<()> {
        let (mut dashboard, _folder) = self.start("dashboard", &[])?;
        self.wait_until_serving().await?;
        for (name, path) in PAGES {
            let mut took = Vec::new();
            for _ in 0..ROUNDS {
                let asked = Instant::now();
                self.get(path).await?;
                took.push(asked.elapsed().as_secs_f64() * 1000.0);
            }
            self.record(&format!("page_ms_{name}"), median(&took));
        }
        Ok(dashboard.kill().await?)
    }

    async fn reconcile(&mut self, sent: u32) -> anyhow::Result<()> {
        let (mut run, _folder) = self.start("reconcile", &["--json", "--rows-per-second", "0"])?;
        let begun = Instant::now();
        let id = run.id().context("reconcile exited early")?;
        let mut output = run.stdout.take().context("cannot read the output of reconcile")?;
        let mut printed = Vec::new();
        let mut peak = f64::NAN;
        while !matches!(
            tokio::time::timeout(POLL_INTERVAL, output.read_buf(&mut printed)).await,
            Ok(Ok(0) | Err(_))
        ) {
            peak = peak_mib(id).unwrap_or(peak);
        }
        self.record("reconcile_seconds", begun.elapsed().as_secs_f64());
        self.record("reconcile_peak_mib", peak);
        let check = &serde_json::from_slice::<Value>(&printed)?["checks"][0];
        let is_whole = run.wait().await?.success() && check["left"] == sent && check["right"] == sent;
        ensure!(is_whole, "reconcile did not match every event with its deduplication record: {check}");
        Ok(())
    }

    /// Measures a relay's drain rate. In every other round, reconcile runs concurrently at its default rate.
    async fn drain(&mut self) -> anyhow::Result<()> {
        let (mut relay, _folder) = self.start("relay", &[])?;
        self.wait_until_serving().await?;
        self.rate().await?;
        let mut alone = Vec::new();
        let mut beside = Vec::new();
        for _ in 0..ROUNDS {
            alone.push(self.rate().await?);
            let (mut run, _folder) = self.start("reconcile", &[])?;
            beside.push(self.rate().await?);
            run.kill().await?;
        }
        ensure!(self.rate().await? > 0.0, "the backlog ran out before the last round: raise --backlog");
        self.record("drained_per_second", median(&alone));
        self.record("drain_ratio_beside_reconcile", median_ratio(&beside, &alone));
        Ok(relay.kill().await?)
    }

    async fn rate(&self) -> anyhow::Result<f64> {
        let series = format!("consign_settles_total{{outbox=\"{NAME}\",result=\"sent\"}}");
        let sent = async || {
            number(&self.get("/metrics").await?, &series)
                .context("the relay's metrics have no count of sent events")
        };
        let before = sent().await?;
        let begun = Instant::now();
        sleep(DRAIN_ROUND).await;
        Ok((sent().await? - before) / begun.elapsed().as_secs_f64())
    }

    fn start(&self, command: &str, arguments: &[&str]) -> anyhow::Result<(Child, TempDir)> {
        let (mut command, folder) = self.command(command)?;
        Ok((command.args(arguments).stdout(Stdio::piped()).spawn()?, folder))
    }

    fn command(&self, command: &str) -> anyhow::Result<(Command, TempDir)> {
        let sections = format!(
            r#"[inbox]
            table = "{NAME}"
            [dashboard]
            listen = "{}"
            token = [{{ name = "bench", file = "bench.token", role = "viewer" }}]
            readonly = true
            payloads = "nobody"
            [reconcile]
            work_folder = "."
            verify_seconds = 0
            [[consumer]]
            name = "{NAME}"
            source = "{NAME}"
            queue = "{NAME}"
            key = "order:{{id}}"
            compare = ["amount"]
            bind.id = {{ pointer = "/orderId", type = "integer" }}
            bind.amount = {{ pointer = "/amount", type = "integer" }}
            statement = [{{ sql = "INSERT INTO {NAME}_awards VALUES (:id, :amount)" }}]
            "#,
            self.address
        );
        let task = Task { table: SENT, relay: "" };
        let (command, folder) = program(command, self.config, &self.queue, task, &sections)?;

        // Only its owner can read a temporary file.
        let token = tempfile::NamedTempFile::new_in(&folder)?;
        std::fs::write(&token, &*TOKEN)?;
        token.persist(folder.path().join("bench.token"))?;
        Ok((command, folder))
    }

    /// Waits until the process serves `/metrics`, which needs one database query.
    async fn wait_until_serving(&self) -> anyhow::Result<()> {
        let begun = Instant::now();
        while let Err(error) = self.get("/metrics").await {
            ensure!(begun.elapsed() < START_WITHIN, error);
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn get(&self, path: &str) -> anyhow::Result<String> {
        let (status, answer) = client::get_with_token(self.address, path, Some(&TOKEN)).await?;
        ensure!(status == 200 || status == 303, "GET {path} returned status {status}");
        Ok(answer)
    }

    fn record(&mut self, figure: &str, value: f64) {
        eprintln!("bench: {figure} {value:.2}");
        self.report = std::mem::take(&mut self.report).figure(figure, rounded(value));
    }
}

/// Returns the number on the line that starts with `name`.
fn number(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}
