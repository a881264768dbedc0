//! `consign run`, `consign relay` and `consign consume`: the commands that run until a signal stops them.
//!
//! [`run_parts`] starts everything around the relays and consumers, and [`serve`] runs those. Its steps are
//! modules:
//!
//! - `opening` waits for the databases, and checks their tables.
//! - `changes` logs the config changes that endanger events.
//! - `probe` lets a worker check that its handlers use the same database.
//! - `relay_record` stores where the outboxes' events go.
//! - `relays` runs a relay for each outbox, and `shared_tasks` the tasks that serve several of them.
//! - `transactions` answers RocketMQ's transaction checks.
//! - `until_idle` repeats [`run_parts`] until no work is left.
//! - `worker` has what differs if a client package has started the process.

mod changes;
mod opening;
mod probe;
mod relay_record;
mod relays;
mod shared_tasks;
mod transactions;
mod until_idle;
pub(super) mod worker;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use consign::clock::ProcessClock;
use consign::consumer::ConsumerEnd;
use consign::faults;
use consign::idempotency::{self, Idempotency};
use consign::metrics::counters;
use consign::service::assembly::{Ended, Service, start_service};
use consign::shutdown::{Shutdown, shutdown};
use consign_core::finding::{Finding, Severity};
use consign_store::Inbox;
use consign_store::driver::database::{finish_before_exit, keep_handler_connection};
use consign_store::inbox::content::content_findings;
use futures_util::future::OptionFuture;
use tokio::task::JoinSet;

use crate::reload::{Reloads, reconfigure_dashboard, rotate_credentials};
use crate::{signals, supervisor};
use consign_config::parts::store::connect::has_shards;
use consign_config::parts::{AnyFilter, Broker, Store};
use consign_config::{Config, ConfigArguments, TransactionConfig};
use consign_dashboard::health::Health;
use consign_dashboard::{Dashboard, Part, sampler};
use consign_operations::age;
use consign_operations::output::Exit;
use consign_operations::reconcile::continuous::baseline::record_baselines;
use opening::OpenedStores;
use relay_record::RelayRecord;
use relays::Relays;
use worker::Worker;

/// How long the exit waits for the reads that the monitoring has begun.
const LAST_READS_LIMIT: Duration = Duration::from_secs(2);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign run --config consign.toml\n  CONSIGN_CONFIG=consign.toml consign \
         relay\n  consign run --until-idle --timeout 30s\n\nSIGTERM or Ctrl-C starts a graceful shutdown, and a second signal exits immediately. \
         Neither loses events.\nOn Unix, SIGHUP reloads outboxes, routes, retry policies, relay limits and provider \
         credentials, and detects new table columns."
)]
pub struct Arguments {
    #[command(flatten)]
    pub config: ConfigArguments,
}

#[derive(Debug, clap::Args)]
pub struct RunArguments {
    #[command(flatten)]
    common: Arguments,
    /// Stop when nothing is due, in flight, queued or parked. Exits with 3 and the reasons after the timeout, or if there
    /// are new dead letters or conflicts.
    #[arg(long)]
    until_idle: bool,
    /// How long --until-idle waits, such as 30s or 10m.
    #[arg(long, value_name = "AGE", default_value = "30s", value_parser = age::parse, requires = "until_idle")]
    timeout: Duration,
    /// Internal to the client packages: reserve the outbox for the config's only consumer, drain on any input, and exit at the
    /// end of input.
    #[arg(long, hide = true)]
    worker: bool,
    /// Internal to the client packages: reserve the outbox even if another inbox or relay has used it.
    #[arg(long, hide = true, requires = "worker")]
    take_over: bool,
    /// Internal to the client packages: only store this random value, which the package then reads through its own pool.
    #[arg(long, hide = true, requires = "worker")]
    probe: Option<String>,
}

impl RunArguments {
    pub fn default_log_filter(&self) -> Option<&'static str> {
        self.worker.then_some(if self.probe.is_some() { "warn" } else { worker::LOG_FILTER })
    }
}

/// Which parts run in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessRole {
    /// The relay and the consumers.
    Both,
    Relay,
    Consumers,
}

impl ProcessRole {
    pub const fn relays(self) -> bool {
        matches!(self, Self::Both | Self::Relay)
    }

    pub const fn consumes(self) -> bool {
        matches!(self, Self::Both | Self::Consumers)
    }

    /// Tells the dashboard which tables this process monitors.
    fn part(self, config: &Config) -> Part {
        let command = match self {
            Self::Both => "run",
            Self::Relay => "relay",
            Self::Consumers => "consume",
        };
        // Without consumers, a process whose outboxes are in several databases can serve some without that of `[store]`.
        let watches_inbox = self.consumes() && (config.consumes() || !has_shards(config));
        Part { command, watches_outboxes: self.relays(), watches_inbox }
    }
}

/// Runs the relay and the consumers.
pub async fn run_both(arguments: RunArguments) -> anyhow::Result<Exit> {
    let RunArguments { common, until_idle, timeout, worker, take_over, probe } = arguments;
    if let Some(probe) = probe {
        return Box::pin(probe::run(common, &probe, until_idle.then_some(timeout))).await;
    }

    let config = load(&common, ProcessRole::Both)?;
    let worker = worker.then(|| Worker::new(&config, take_over)).transpose()?;
    let controls = Controls::watch(common, &config, worker)?;
    if until_idle {
        let exit = Box::pin(until_idle::run(&config, controls, timeout)).await?;
        finish_before_exit(LAST_READS_LIMIT).await;
        Ok(exit)
    } else {
        run_until_shutdown(&config, ProcessRole::Both, controls).await
    }
}

/// Runs the parts of `role` until a signal arrives.
pub async fn run(arguments: Arguments, role: ProcessRole) -> anyhow::Result<Exit> {
    let config = load(&arguments, role)?;
    run_until_shutdown(&config, role, Controls::watch(arguments, &config, None)?).await
}

async fn run_until_shutdown(
    config: &Arc<Config>,
    role: ProcessRole,
    controls: Controls,
) -> anyhow::Result<Exit> {
    let dashboard = Arc::new(Dashboard::new(config, role.part(config), controls.shutdown.clone()));
    let mut monitoring = JoinSet::new();
    dashboard.listen(&mut monitoring).await?;
    let exit = Box::pin(run_parts(config, role, controls, &dashboard, monitoring, async |_| {})).await?;
    finish_before_exit(LAST_READS_LIMIT).await;
    Ok(exit)
}

/// Loads and checks the config.
fn load(arguments: &Arguments, role: ProcessRole) -> anyhow::Result<Arc<Config>> {
    let config = Arc::new(arguments.config.load()?);
    check_role(&config, role)?;
    // DATABASE_URL alone makes a valid config, also in the wrong directory.
    ensure!(
        !config.destinations.is_empty() || config.api.is_some() || arguments.config.file().exists(),
        "there is no consign.toml in this directory, and no variable declares a destination: change to the config's \
         directory, pass --config FILE, or run `consign init`"
    );
    log_findings(&config.findings);
    Ok(config)
}

/// Starts the monitoring, opens the databases and brokers, and runs the parts of `role` until the shutdown.
/// The tasks of `monitoring` stop last, so health checks and metrics stay available during the shutdown.
/// `before_start` lets `--until-idle` begin its check before any event is handled.
async fn run_parts(
    config: &Arc<Config>,
    role: ProcessRole,
    controls: Controls,
    dashboard: &Arc<Dashboard>,
    mut monitoring: JoinSet<()>,
    before_start: impl AsyncFnOnce(&Store),
) -> anyhow::Result<Exit> {
    if supervisor::expects_notifications() {
        monitoring.spawn(supervisor::report_health(Arc::clone(dashboard), controls.shutdown.clone()));
    }

    let clock = ProcessClock::start();
    // Health checks already answer while this waits for the database. `None` means that a signal came first.
    let opening = opening::open(config, role, &controls, dashboard);
    let Some(opened) = Box::pin(opening).await? else {
        return Ok(Exit::Fine);
    };
    let config = &if role.consumes() && config.consumes() {
        // The tasks below start together, and could take every connection that the server admits.
        let mut shutdown = controls.shutdown.clone();
        let prepare = async {
            keep_handler_connection(&opened.store.home).await;
            changes::admit_consumers(config, &opened.store).await
        };
        tokio::select! {
            admitted = Box::pin(prepare) => Arc::new(admitted?),
            () = shutdown.requested() => return Ok(Exit::Fine),
        }
    } else {
        Arc::clone(config)
    };

    let broker = if role.relays() {
        Box::pin(Broker::open(config, clock)).await?
    } else {
        Box::pin(Broker::open_for_consumers(config, clock)).await?
    };

    let store = opened.store.clone();
    store.warn_of_exposure();
    dashboard.share_connections(&store);
    before_start(&store).await;
    let has_relays = opened.outbox.is_some();
    if has_relays {
        // Continuous verification must know which events were sent before these relays started.
        record_baselines(config, &store).await;
    }

    let relay_record = has_relays.then(|| RelayRecord::start(config, store.home.clone(), &controls));
    Box::pin(changes::watch(config, &store, role, &controls, &mut monitoring)).await?;
    monitoring.spawn(rotate_credentials(broker.providers().clone(), controls.reloads.clone()));
    if !has_relays {
        dashboard.clear_outboxes();
        // Normally `Relays` passes each reloaded config to the dashboard.
        monitoring.spawn(reconfigure_dashboard(Arc::clone(dashboard), controls.reloads.clone()));
    }

    dashboard.join_others(&mut monitoring);
    start_sampling(config, role, &opened, &broker, dashboard, &mut monitoring)?;

    if let Some(retention) = config.background_marker_retention() {
        let purge = store.marker_purge(config, retention)?;
        monitoring.spawn(async move { match purge.run().await {} });
    }
    // Delete the expired records of an idempotent API in the background.
    let mut purging = JoinSet::new();
    if let Some(settings) = config.api {
        purging.spawn(idempotency::purge(
            Idempotency::new(store.home.clone(), settings),
            controls.shutdown.clone(),
        ));
    }

    // With `[transaction]`, a relay also answers RocketMQ's checks of transaction messages.
    let markers = |transaction: &TransactionConfig| store.transaction_markers(transaction);
    let checker = if role.relays() {
        transactions::start(config, markers, controls.shutdown.clone()).await?
    } else {
        None
    };

    // The connections of an outbox close when a reload removes it, so only the relays may keep the store.
    drop(store);
    let serving = serve(config, opened, &broker, controls, dashboard, clock);
    let exit = transactions::run_alongside(checker, Box::pin(serving)).await?;

    if let Some(ended) = purging.join_next().await {
        ended.context("the background purge panicked")?;
    }
    tokio::join!(dashboard.leave(), OptionFuture::from(relay_record.map(RelayRecord::leave)));
    // This frees the dashboard's port, which a further round of `--until-idle` binds again.
    monitoring.shutdown().await;
    Ok(exit)
}

/// Spawns the tasks that poll the databases and brokers for the metrics and health checks.
fn start_sampling(
    config: &Config,
    role: ProcessRole,
    opened: &OpenedStores,
    broker: &Broker,
    dashboard: &Arc<Dashboard>,
    monitoring: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    if needs_samples(dashboard) {
        let part = role.part(config);
        // The relays start the tasks for their outboxes.
        dashboard.follow_pauses(&opened.store, Part { watches_outboxes: false, ..part }, monitoring);
        let inbox = opened.inbox.as_ref().filter(|_| part.watches_inbox);
        sampler::poll_stores(config, &[], inbox, dashboard, monitoring);
        if opened.outbox.is_some() {
            consign_dashboard::logins::check_logins(dashboard, monitoring);
        }
        if role.consumes() {
            sampler::poll_brokers(config, broker, dashboard, monitoring)?;
        }
    }

    if dashboard.is_exported() {
        sampler::poll_other_queues(broker, dashboard, monitoring)?;
        consign_dashboard::external::poll_external_queues(broker, dashboard, monitoring)?;
    }
    Ok(())
}

/// Returns whether something reads the metrics or the health that need queries.
fn needs_samples(dashboard: &Dashboard) -> bool {
    dashboard.is_exported() || supervisor::expects_notifications()
}

fn check_role(config: &Config, role: ProcessRole) -> anyhow::Result<()> {
    if let Some((name, _)) = config.direct_consumers().next().filter(|_| role == ProcessRole::Consumers) {
        let text = format!("consumer {name:?} has no source, so the relay pushes its events");
        ensure!(config.consumes(), "{text}: use consign run or consign relay");
        tracing::warn!("{text}: also run `consign relay` with this config, or use `consign run`");
    }

    if role == ProcessRole::Consumers && config.consumers.is_empty() {
        bail!("the config declares no consumer: add a [[consumer]], or run `consign relay`");
    }
    let only_consumes = role == ProcessRole::Consumers || role == ProcessRole::Both && !config.produces();
    if only_consumes && config.own_consumers().next().is_none() {
        bail!(
            "there is nothing to consume: every consumer has external = true, so your service reads its queue; to \
             publish events, add a [[route]] and run `consign relay`"
        );
    }

    if let (ProcessRole::Consumers, Some(outbox)) = (role, config.push_outbox()) {
        tracing::warn!(
            table = outbox.table,
            "`consign consume` only stores the messages of push_to in the outbox; to send them, also run `consign \
             relay` with this config, or use `consign run`"
        );
    }
    if role == ProcessRole::Relay && config.destinations.is_empty() {
        bail!("the config has no destination: add [destination.NAME] and a [[route]]");
    }
    Ok(())
}

/// Logs the config problems that do not prevent startup.
fn log_findings(findings: &[Finding]) {
    for Finding { severity, code, subject, text, fix } in findings {
        match severity {
            Severity::Error => tracing::error!(subject, reason = text, fix, code, "the config has an error"),
            Severity::Warning => {
                tracing::warn!(subject, reason = text, fix, code, "the config has a risky setting");
            }
            Severity::Fine => {}
        }
    }
}

/// The operator's requests to running relays and consumers.
struct Controls {
    shutdown: Shutdown,
    reloads: Reloads,
    /// `None` unless a client package has started the process.
    worker: Option<Worker>,
}

impl Controls {
    /// Starts to watch for signals and reloads.
    fn watch(arguments: Arguments, config: &Config, worker: Option<Worker>) -> anyhow::Result<Self> {
        let (trigger, shutdown) = shutdown();
        let trigger = Arc::new(trigger);
        signals::watch(Arc::clone(&trigger))?;
        if worker.is_some() {
            signals::watch_parent(trigger);
        } else {
            signals::watch_terminal(trigger)?;
        }

        let reloads = crate::reload::reload_on_request(arguments.config, config)?;
        Ok(Self { shutdown, reloads, worker })
    }
}

/// Runs one relay per outbox and every configured consumer, and waits for all of them.
async fn serve(
    config: &Arc<Config>,
    OpenedStores { store, outbox, inbox }: OpenedStores,
    broker: &Broker,
    Controls { shutdown, reloads, worker }: Controls,
    dashboard: &Arc<Dashboard>,
    clock: ProcessClock,
) -> anyhow::Result<Exit> {
    let relay_count = if outbox.is_some() { config.outboxes.len() } else { 0 };
    let consumers = if inbox.is_some() { config.own_consumers().count() } else { 0 };

    // These only read, and stop when the set is dropped.
    let mut checks = JoinSet::new();
    if let Some(inbox) = &inbox {
        check_statements(config, inbox, &shutdown, &mut checks);
    }

    let filter = Arc::new(AnyFilter::open(config)?);
    let monitor = Arc::clone(dashboard);
    // This service has only the consumers. `Relays` starts a separate one for each outbox.
    let spec = broker.describe_service(config, &store, Vec::new(), inbox, Arc::clone(&filter), monitor)?;
    // `outbox` is the first outbox that has passed its check.
    let start = |checked| Relays::start(config, store, &checked, broker, dashboard, clock);
    let relays = outbox.map(start).transpose()?;

    let relaying = async {
        match relays {
            Some(relays) => relays.run(reloads, shutdown.clone()).await,
            None => Ok(()),
        }
    };
    let starting = async {
        let service = start_service(spec, shutdown.clone()).await?;
        if let Some(Worker { inbox: Some(inbox), .. }) = &worker {
            tracing::info!(inbox, "running");
        } else {
            tracing::info!(relays = relay_count, consumers, "running");
        }
        dashboard.health.report(Health::PROCESS, None);
        Ok(service)
    };

    // The results of the consumers are read last, so that the process keeps publishing after one has failed.
    let ((), service) = tokio::try_join!(Box::pin(relaying), starting)?;
    let exit = log_results(service).await?;
    filter.report();
    Ok(exit)
}

/// Waits for all consumers to end. The exit code is a failure if a conflict policy stopped one.
async fn log_results(mut service: Service) -> anyhow::Result<Exit> {
    let mut exit = Exit::Fine;
    while let Some(ended) = service.join_next_in_order().await {
        let Ended::Consumers(ends) = ended? else { continue };
        for (consumer, ConsumerEnd { totals, halted }) in ends {
            let totals = counters(&totals);
            if let Some(reason) = halted {
                tracing::error!(consumer, totals, reason, "consumer stopped because of its conflict policy");
                exit = Exit::Failed;
            } else {
                tracing::info!(consumer, totals, "consumer drained");
            }
        }
    }
    Ok(exit)
}

/// Starts a task for each consumer that logs the problems of its SQL statements and its comparison.
fn check_statements(config: &Config, inbox: &Inbox, shutdown: &Shutdown, checks: &mut JoinSet<()>) {
    for consumer in config.own_consumers() {
        let consumer = Arc::clone(&consumer.consumer);
        let inbox = inbox.clone();
        let stop = shutdown.clone();
        checks.spawn(async move {
            let check = async || {
                let statements = inbox.all_statement_findings(&consumer).await?;
                Ok([statements, content_findings(&inbox, &consumer).await?].concat())
            };
            faults::report_of_consumer(consumer.name(), check, stop).await;
        });
    }
}
