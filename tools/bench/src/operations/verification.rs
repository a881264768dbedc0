//! Measures what continuous verification costs: the rows that it reads, and its CPU time beside that of the delivery.
//!
//! The rounds run in this process after the events were delivered, so that each of the two has the machine to itself.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use consign_config::{Config, Environment, parts};
use consign_operations::reconcile::continuous::Verifier;
use consign_operations::reconcile::continuous::report::VerificationReport;
use tokio::time::{Instant, interval, sleep};

use super::{Bench, NAME, POLL_INTERVAL, START_WITHIN};
use crate::scale::scratch::SENT;
use crate::{median, median_ratio};

const EVENTS_PER_SECOND: u32 = 1000;
const EVENTS_PER_TRANSACTION: u32 = 10;
/// The events of one interval at its default length.
const EVENTS_PER_ROUND: u32 = 60 * EVENTS_PER_SECOND;
const REPEATS: u32 = 3;
const COUNTED_EVENTS: u32 = 1000;
/// With so short an interval, each further round makes one of the counts that otherwise spread over an hour.
const INTERVAL: Duration = Duration::from_millis(1);
const RECOUNTS: usize = 4;
/// PostgreSQL updates its statistics shortly after a session has ended.
const STATISTICS_DELAY: Duration = Duration::from_secs(2);

impl Bench<'_> {
    /// `first` is the first unused order number. Returns the number of sent events afterwards.
    pub(super) async fn verification(&mut self, mut first: u32) -> anyhow::Result<u32> {
        let config = self.load_config()?;
        verify(&config).await?;

        self.deliver(first, COUNTED_EVENTS).await?;
        first += COUNTED_EVENTS;
        let before = self.rows_read().await?;
        verify(&config).await?;
        self.record("verification_rows_read_per_1000_events", self.rows_read().await? - before);

        let mut delivering = Vec::new();
        let mut verifying = Vec::new();
        let per_event = |cpu: Duration| cpu.as_secs_f64() * 1e6 / f64::from(EVENTS_PER_ROUND);
        for repeat in 0..REPEATS {
            delivering
                .push(per_event(self.deliver(first + repeat * EVENTS_PER_ROUND, EVENTS_PER_ROUND).await?));
            let before = machine_cpu_time()?;
            verify(&config).await?;
            verifying.push(per_event(machine_cpu_time()?.saturating_sub(before)));
        }
        self.record("delivery_cpu_micros_per_event", median(&delivering));
        self.record("verification_cpu_micros_per_event", median(&verifying));
        self.record("verification_cpu_percent", 100.0 * median_ratio(&verifying, &delivering));
        Ok(first + REPEATS * EVENTS_PER_ROUND)
    }

    /// Loads the config of the child processes, with verification turned on and no rate limit.
    fn load_config(&self) -> anyhow::Result<Arc<Config>> {
        let (mut command, folder) = self.command("run")?;
        command
            .env("CONSIGN__RECONCILE__VERIFY_SECONDS", "60")
            .env("CONSIGN__RECONCILE__ROWS_PER_SECOND", "0");
        let variables = command.as_std().get_envs();
        let variables =
            variables.filter_map(|(name, value)| Some((name.to_str()?.into(), value?.to_str()?.into())));
        let environment = Environment { variables: variables.collect() };
        Ok(Arc::new(Config::load(&folder.path().join("consign.toml"), &environment)?))
    }

    /// Writes events at a steady rate, and returns the machine's CPU time until `consign run` has applied them.
    async fn deliver(&self, first: u32, events: u32) -> anyhow::Result<Duration> {
        let (mut run, _folder) = self.start("run", &[])?;
        self.wait_until_serving().await?;

        let before = machine_cpu_time()?;
        let mut ticks = interval(Duration::from_secs(EVENTS_PER_TRANSACTION.into()) / EVENTS_PER_SECOND);
        for start in (first..first + events).step_by(EVENTS_PER_TRANSACTION as usize) {
            ticks.tick().await;
            let row = |order| {
                format!(
                    r#"('new-{order:09}', '{order}', 'OrderPaid', '{{"orderId": {order}, "amount": 100}}')"#
                )
            };
            let rows = (start..start + EVENTS_PER_TRANSACTION).map(row).collect::<Vec<_>>().join(", ");
            self.database
                .sql(format!(
                    "INSERT INTO {SENT} (event_id, aggregate_id, event_type, payload) VALUES {rows}"
                ))
                .await?;
        }

        let applied = format!("SELECT COUNT(*) FROM {NAME}_awards WHERE id >= {first}");
        let deadline = Instant::now() + START_WITHIN;
        while self.database.number(applied.clone()).await? < events.into() {
            ensure!(
                Instant::now() < deadline,
                "the consumer does not keep up with {EVENTS_PER_SECOND} events a second"
            );
            sleep(POLL_INTERVAL).await;
        }
        let cpu = machine_cpu_time()?.saturating_sub(before);

        while !self.database.is_drained(SENT).await? {
            ensure!(Instant::now() < deadline, "the relay has not marked all events as sent");
            sleep(POLL_INTERVAL).await;
        }
        run.kill().await?;
        Ok(cpu)
    }

    /// Returns the server's count of the rows and index entries that were read from the outbox and the markers.
    async fn rows_read(&self) -> anyhow::Result<f64> {
        sleep(STATISTICS_DELAY).await;
        let tables = format!("IN ('{SENT}', '{NAME}')");
        let sum = self.database.either(
            format!(
                "SELECT SUM(count_fetch) FROM performance_schema.table_io_waits_summary_by_table
                 WHERE object_schema = DATABASE() AND object_name {tables}"
            ),
            format!(
                "(SELECT SUM(seq_tup_read) FROM pg_stat_user_tables WHERE relname {tables})
                 + (SELECT SUM(idx_tup_read) FROM pg_stat_user_indexes WHERE relname {tables})"
            ),
        );
        Ok(self
            .database
            .text(&sum)
            .await?
            .context("the server keeps no statistics of table reads")?
            .parse()?)
    }
}

/// Runs rounds until all events are verified, and then those that count them again.
async fn verify(config: &Arc<Config>) -> anyhow::Result<()> {
    let store = parts::open_store(config).await?;
    let mut verifier = Verifier::new(config, &store, NAME, INTERVAL);
    let mut complete_rounds = 0;
    while complete_rounds <= RECOUNTS {
        verifier.run_round().await?;
        let report = VerificationReport::read_all(config, &store.home).await.0.remove(0);
        let is_healthy = report.checked_until.is_some() && report.problems().is_empty();
        ensure!(is_healthy && report.waiting + report.unchecked == 0, "{NAME}: {report}");
        complete_rounds += usize::from(report.checked_until == report.checked_at);
        sleep(50 * INTERVAL).await;
    }
    store.home.close().await;
    Ok(())
}

/// Returns the CPU time of all processes, which includes the servers if they run on this machine.
fn machine_cpu_time() -> anyhow::Result<Duration> {
    /// The fields user, nice, system, irq and softirq of `proc_stat(5)`, in hundredths of a second.
    const BUSY: [usize; 5] = [1, 2, 3, 6, 7];
    let stat = std::fs::read_to_string("/proc/stat").context("measuring CPU time needs Linux")?;
    let ticks = BUSY.iter().filter_map(|&field| stat.split_whitespace().nth(field)?.parse::<u64>().ok());
    Ok(Duration::from_millis(10 * ticks.sum::<u64>()))
}
