//! `consign demo`: runs a producer, relays and consumers on SQLite while killing processes at random.
//!
//! An order service commits purchases with outbox rows, and injects duplicates and conflicts. Relays and
//! consumers run as child processes. The final figures come from queries on the three databases, not from
//! counters. `serve` is the endless variant with the dashboard.
//!
//! `world` has the directory and its databases, `orders` the producer, `processes` the children and the plan of
//! their kills, and `audit` the final queries.

mod audit;
mod orders;
mod processes;
mod serve;
mod world;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use consign_operations::output::{self, Exit, Progress};

use audit::DemoAudit;
use orders::{OrderService, Purchases};
use processes::{KillPlan, ProcessKind, Processes};
use world::World;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign demo\n  consign demo --serve\n  consign demo --events 5000 --json\n  \
                  consign demo --seconds 30 --seed 7 --keep --dir demo-run"
)]
pub struct Arguments {
    /// Keep running until Ctrl-C, with steady traffic, failures and the dashboard.
    #[arg(long)]
    serve: bool,
    /// Loopback address and port of the dashboard [default: 127.0.0.1:9185, or a free port if that is taken].
    #[arg(long, value_name = "ADDRESS", requires = "serve", value_parser = serve::parse_loopback_address)]
    listen: Option<SocketAddr>,
    /// Number of events to produce, including duplicates and conflicts. With --serve, the number of recent
    /// orders to keep.
    #[arg(long, default_value_t = 3000, value_parser = clap::value_parser!(u32).range(20..=1_000_000))]
    events: u32,
    /// Produce for about this many seconds instead of a fixed number of events.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: Option<u64>,
    /// Random seed for the purchases, duplicates, conflicts and kills.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Directory for the databases, config and logs [default: a temporary directory].
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Keep the temporary directory.
    #[arg(long)]
    keep: bool,
    /// Print one JSON document instead of tables.
    #[arg(long)]
    json: bool,
}

/// Time allowed for processing the backlog after the last event is produced.
const DRAIN_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(15);

/// Runs the demo. Exits with 1 if any event is lost, applied twice or unfinished.
pub async fn run(arguments: Arguments) -> anyhow::Result<Exit> {
    let started = Instant::now();
    let serving = if arguments.serve { Some(serve::prepare(arguments.listen).await?) } else { None };
    let world = World::create(arguments.dir.as_deref(), arguments.keep).await?;
    let mut processes = Processes::start(&world, arguments.serve)?;

    let outcome = if let Some(serving) = serving {
        serve::run(&arguments, serving, &world, &mut processes).await
    } else {
        tokio::select! {
            result = produce_and_kill(&arguments, &world, &mut processes) => result,
            _ = tokio::signal::ctrl_c() => Err(anyhow::anyhow!("interrupted")),
        }
    };
    let finished = match outcome {
        Ok(finished) => finished,
        Err(error) => {
            processes.kill_all().await;
            return Err(error.context(format!("logs are in {}", world.keep_for_inspection().display())));
        }
    };
    processes.stop_all().await?;

    let audit = DemoAudit::take(&world).await?;
    // Windows cannot delete the directory while a database is open.
    world.connection().close().await;
    let kills = (processes.kills(ProcessKind::Relay), processes.kills(ProcessKind::Consumer));
    // Only `--serve` causes dead letters on purpose.
    let finished = finished && (arguments.serve || audit.dead_letters() == 0);
    let good = finished && audit.lost == 0 && audit.doubled == 0 && audit.sent == audit.events;

    if arguments.json {
        let mut document = audit.json();
        let extra = serde_json::json!({
            "relay_kills": kills.0, "consumer_kills": kills.1, "seed": arguments.seed,
            "finished": finished, "seconds": started.elapsed().as_secs_f64(),
        });
        document
            .as_object_mut()
            .expect("the audit is a JSON object")
            .extend(extra.as_object().expect("the literal is a JSON object").clone());
        output::print_json(&document)?;
    } else {
        audit.print(kills, started.elapsed())?;
    }

    if !good {
        let folder = world.keep_for_inspection();
        eprintln!(
            "demo: some events were lost, applied twice or not finished; databases and logs are in {}",
            folder.display()
        );
        return Ok(Exit::Failed);
    }

    if arguments.keep || arguments.dir.is_some() {
        eprintln!("demo: databases and logs are in {}", world.folder().display());
    }
    if !arguments.json {
        let watch = "  consign demo --serve    watch the demo in the dashboard\n";
        let adopt = "  consign init            write a config for your own database and broker\n";
        output::print(format!("\nNext:\n{}{adopt}", if arguments.serve { "" } else { watch }))?;
    }
    Ok(Exit::Fine)
}

/// Produces events and kills processes until everything is consumed. Returns `false` on timeout.
async fn produce_and_kill(
    arguments: &Arguments,
    world: &World,
    processes: &mut Processes,
) -> anyhow::Result<bool> {
    let mut service = OrderService::open(world).await?;
    let endless = false;
    let mut purchases = Purchases::new(arguments.seed, endless);
    let until = arguments.seconds.map(|seconds| Instant::now() + Duration::from_secs(seconds));

    let (produced_sender, mut produced) = tokio::sync::watch::channel(0_u64);
    let events = arguments.events;
    let producer = tokio::spawn(async move {
        loop {
            let done = match until {
                Some(until) => Instant::now() >= until && purchases.produced() >= 20,
                None => purchases.produced() >= u64::from(events),
            };
            if done {
                return anyhow::Ok(purchases.produced());
            }
            purchases.next(&mut service).await?;
            produced_sender.send_replace(purchases.produced());
        }
    });

    let mut plan = KillPlan::new(arguments.seed);
    let mut progress = Progress::start();
    let mut deadline = None;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let all_produced = producer.is_finished();
        let seen = world.counts().await?;
        let made = *produced.borrow_and_update();
        // Kills are planned at fractions of this number. With `--seconds`, the total is not known in advance.
        let goal = if until.is_some() { made.max(1) } else { u64::from(events) };

        processes.replace_killed(world)?;
        for (kind, done) in [(ProcessKind::Relay, seen.sent), (ProcessKind::Consumer, seen.applied)] {
            if plan.is_kill_due(kind, fraction_done(done, goal)) {
                processes.kill(kind, &mut plan, world).await?;
            }
        }

        progress.update(|| {
            let relays = processes.kills(ProcessKind::Relay);
            let consumers = processes.kills(ProcessKind::Consumer);
            let world::DemoCounts { sent, undelivered, applied, .. } = seen;
            format!(
                "produced {made}  sent {sent}  undelivered {undelivered}  applied {applied}  \
                 kills {relays} relay, {consumers} consumer"
            )
        });

        if !all_produced {
            continue;
        }
        let drain_by = *deadline.get_or_insert_with(|| Instant::now() + DRAIN_TIMEOUT);
        if seen.is_drained() {
            // Carry out the remaining kills on idle processes, so that every run has the same number.
            for kind in [ProcessKind::Relay, ProcessKind::Consumer] {
                while plan.has_kills_left(kind) {
                    processes.kill(kind, &mut plan, world).await?;
                }
            }
            producer.await.context("the order service panicked")??;
            return Ok(true);
        }
        if Instant::now() > drain_by {
            if !producer.await.context("the order service panicked").is_ok_and(|made| made.is_ok()) {
                bail!("the order service failed");
            }
            return Ok(false);
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "event counts of a demo stay below 2^52")]
fn fraction_done(done: u64, goal: u64) -> f64 {
    done as f64 / goal as f64
}
