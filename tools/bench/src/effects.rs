//! `consign bench effects`: runs relay processes against the stub provider and audits the provider's ledger.

mod requests;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use consign::NewEvent;
use consign_config::{Config, Environment, parts, setup};
use consign_operations::output::Progress;
use consign_store::record::DeadFilter;
use consign_store::{Outbox, PayloadColumn, Schema};
use consign_stub::Stub;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::database::{Database, mapping, on_server};
use crate::relay_process::RelayProcess;
use crate::rounded;
use crate::runner::{Report, interruptible};

const TABLE: &str = "consign_bench_effects";
const KILLS: u64 = 100;
const CONNECTIONS: u32 = 8;
/// The benchmark fails if nothing is charged for this long.
const STALLED: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const HONOURS_KEYS: (&str, &str) = ("refunds", "duplicates = \"recognised\"\nkey_hours = 24");
const IGNORES_KEYS: (&str, &str) = ("messages", "duplicates = \"harmful\"");

/// Small batches and short leases, so that the rows of a killed relay are few and are recovered quickly.
const SHORT_LEASES: &str = "batch_rows = 32\nheld_rows = 64\nlease_seconds = 5\npublish_deadline_seconds = 3\n\
                           margin_seconds = 1\nsweep_seconds = 1\nsweep_delay_seconds = 0";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench effects --config consign.toml\n  consign bench effects --kill \
         --json\n\nWith a MySQL or PostgreSQL store, creates its own tables (consign_bench*) and removes \
         them afterwards. With any other store, or without a config, uses a temporary SQLite file. The \
         provider is always a local stub.\n\nExits with code 1 if an HTTP call was lost or charged twice."
)]
pub struct Arguments {
    /// Number of HTTP calls to send.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(2_000..=1_000_000))]
    effects: u32,
    /// Kill the relay 100 times during the run, then repeat the run against a provider without idempotency
    /// keys.
    #[arg(long)]
    kill: bool,
}

struct Bench<'b> {
    config: &'b Config,
    /// `None` on SQLite.
    server: Option<Database>,
    outbox: Outbox,
    folder: &'b Path,
    effects: u32,
}

struct Round {
    per_second: f64,
    kills: u64,
    twice: usize,
    /// Events that were neither charged nor marked DEAD.
    lost: usize,
    dead: usize,
}

pub async fn run(config: Option<&Config>, arguments: &Arguments) -> anyhow::Result<Report> {
    let folder = tempfile::tempdir()?;
    let own =
        Config::read("bench", "[store]\nurl = \"sqlite:bench.db\"", folder.path(), &Environment::default())?;
    let config =
        config.filter(|config| !matches!(config.store.database, consign_config::Database::Sqlite { .. }));
    let (server, store) = if let Some(config) = config {
        let server = Database::open(config, config.store.connections, "bench effects").await?;
        (Some(server.clone()), server.store())
    } else {
        setup::set_up(&own).await?;
        (None, parts::open_store(&own).await?.home)
    };
    let config = config.unwrap_or(&own);
    let outbox = Outbox::new(store, mapping(TABLE)?, "bench");
    let bench = Bench { config, server, outbox, folder: folder.path(), effects: arguments.effects };
    let measured = interruptible(bench.measure(arguments.kill)).await;
    bench.clear().await?;
    Ok(measured?.figure("store", bench.server.map_or("sqlite", |server| server.either("mysql", "postgres"))))
}

/// Returns true if a call was lost or charged twice.
pub fn has_failed(report: &Report) -> bool {
    ["charged_twice", "blind_repeats", "lost"].iter().any(|key| report.document[key].as_u64() > Some(0))
}

impl Bench<'_> {
    async fn measure(&self, kill: bool) -> anyhow::Result<Report> {
        let keyed = self.round(HONOURS_KEYS, kill).await?;
        let mut lost = keyed.lost + keyed.dead;
        let mut kills = keyed.kills;
        let report = Report::default().figure("effects", self.effects).figure("connections", CONNECTIONS);
        let report = if kill {
            let keyless = self.round(IGNORES_KEYS, kill).await?;
            lost += keyless.lost;
            kills += keyless.kills;
            report.figure("blind_repeats", keyless.twice).figure("left_to_people", keyless.dead)
        } else {
            // Run in a task, as request handlers do. On the main thread, every reply would need a wake-up.
            let server = self.server.clone();
            let outbox = self.outbox.clone();
            let cost = tokio::spawn(async move { requests::cost(server, &outbox).await }).await??;
            report
                .figure("effects_per_second", rounded(keyed.per_second))
                .figure("business_transaction_ms", rounded(cost.plain_ms))
                .figure("idempotent_request_ratio", rounded(cost.ratio))
        };
        Ok(report.figure("charged_twice", keyed.twice).figure("lost", lost).figure("relay_kills", kills))
    }

    async fn round(&self, (path, terms): (&str, &str), kill: bool) -> anyhow::Result<Round> {
        self.clear().await?;
        self.schema().apply().await?;
        self.fill().await?;

        let stub = Stub::start(0, &self.folder.join(path)).await?;
        let sections = format!(
            "[[outbox]]\ntable = \"{TABLE}\"\n[relay]\nname = \"{TABLE}\"\nattempt_days = 36500\n{}\n\
             [[route]]\nevent_type = \"*\"\ndestination = \"stub\"\n\
             [destination.stub]\ntype = \"http\"\nurl = \"http://{}/{path}\"\nallow_networks = [\"127.0.0.1\"]\n\
             concurrency = {CONNECTIONS}\n{terms}\nanswer = [{{ status = [200], outcome = \"confirmed\", reference = \"/id\" }}]\n",
            if kill { SHORT_LEASES } else { "" },
            stub.address
        );

        let mut charges = stub.charges();
        let mut progress = Progress::start();
        let mut kills = 0;
        let mut relay = RelayProcess::with_sections(self.config, &sections)?;
        // A kill may leave one call per connection uncharged, and a few more are charged before it takes
        // effect.
        let each = (u64::from(self.effects) / KILLS).saturating_sub(4 * u64::from(CONNECTIONS)).max(1);
        let mut more = async |more| {
            let wanted = *charges.borrow() + more;
            timeout(STALLED, charges.wait_for(|charges| *charges >= wanted))
                .await
                .map(drop)
                .context("the relay stopped sending calls")
        };

        while kill && kills < KILLS {
            more(each).await?;
            relay.kill().await?;
            kills += 1;
            progress.update(|| format!("/{path}: {kills} relays killed"));
            relay = RelayProcess::with_sections(self.config, &sections)?;
        }

        more(1).await?;
        let began = Instant::now();
        let mut moved = Instant::now();
        loop {
            sleep(POLL_INTERVAL).await;
            relay.check()?;
            let is_done = *charges.borrow() >= u64::from(self.effects);
            if charges.borrow_and_update().has_changed() && !is_done {
                moved = Instant::now();
            } else if self.outbox.unsent().await.map(|unsent| unsent.new + unsent.sending)? == 0 {
                break;
            }
            ensure!(moved.elapsed() < STALLED, "the relay stalled: some events are neither SENT nor DEAD");
        }
        let per_second = f64::from(self.effects) / began.elapsed().as_secs_f64();
        relay.stop().await?;

        let dead = self.outbox.dead(&DeadFilter { limit: self.effects, ..DeadFilter::default() }).await?;
        let mut known: BTreeSet<i64> =
            stub.ledger("SELECT order_id FROM charge").await?.into_iter().collect();
        known.extend(dead.iter().filter_map(|event| event.aggregate_id.as_ref()?.parse::<i64>().ok()));
        let twice =
            stub.ledger("SELECT order_id FROM charge GROUP BY order_id HAVING COUNT(*) > 1").await?.len();
        Ok(Round { per_second, kills, twice, lost: self.effects as usize - known.len(), dead: dead.len() })
    }

    async fn fill(&self) -> anyhow::Result<()> {
        let event = |order| {
            NewEvent::new("RefundRequested", order, json!({ "order": order, "amount": 100 }).to_string())
        };
        let events = (0..self.effects).map(event).collect();
        let mapping = self.outbox.mapping().clone();
        match (&self.server, self.outbox.database().clone()) {
            (Some(server), _) => on_server!(server, |store, pool| {
                let mut tx = pool.begin().await?;
                Outbox::new(store.clone(), mapping, "bench").append_all(&mut tx, events).await?;
                Ok(tx.commit().await?)
            }),
            (None, consign_store::Database::Sqlite(file)) => {
                let mut tx = file.begin().await?;
                Outbox::new(file, mapping, "bench").append_all(&mut tx, events).await?;
                Ok(tx.commit().await?)
            }
            _ => bail!("bench effects does not support this database"),
        }
    }

    fn schema(&self) -> Schema {
        Schema::new(self.outbox.database().clone())
            .with_outbox(self.outbox.mapping().clone(), PayloadColumn::Json)
            .with_effects()
            .with_requests()
    }

    async fn clear(&self) -> anyhow::Result<()> {
        self.schema().apply().await?;
        let statements = format!(
            "DELETE FROM consign_effect_doubt WHERE outbox = '{TABLE}'; DELETE FROM consign_effect_result WHERE outbox = '{TABLE}';
             DELETE FROM consign_idempotency WHERE caller = '{TABLE}';
             DELETE FROM consign_attempt WHERE event_id IN (SELECT event_id FROM {TABLE});
             DROP TABLE {TABLE}; DROP TABLE IF EXISTS consign_bench_order"
        );
        Ok(self.outbox.database().run(&statements).await?)
    }
}
