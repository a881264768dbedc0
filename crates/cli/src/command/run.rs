//! `consign run`, `consign relay` and `consign consume`: the commands that run until a signal stops them.

mod opening;
mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::adapters::{AnyDestination, Start};
use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerEnd, ConsumerRuntime, ConsumerSettings, DeadLetters};
use consign::faults;
use consign::metrics::consumed::MeasuredConsumer;
use consign::metrics::counters;
use consign::metrics::measured::measured;
use consign::once::{self, Once};
use consign::partitions::{Partitioned, RelayOutbox, keep};
use consign::relay::RelayRuntime;
use consign::reload::{Reload, reload};
use consign::shutdown::{Shutdown, shutdown};
use consign::wakeup::{self, Wakeup};
use consign_core::finding::{Finding, Severity};
use consign_core::inbox::Inbox;
use consign_core::relay::Totals;
use consign_core::route::DestinationName;
use consign_store::Database;
use tokio::task::JoinSet;

use crate::reload::{Reloads, reconfigure, rotate};
use crate::{retention, signals, supervisor};
use consign_config::parts::{AnyFilter, Broker, Store, running};
use consign_config::{Config, ConfigArguments, ConsumerConfig, OnConflict, TransactionConfig};
use consign_dashboard::health::Health;
use consign_dashboard::{Dashboard, Part, sampler};
use consign_operations::output::Exit;
use opening::Opened;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign run --config consign.toml\n  CONSIGN_CONFIG=consign.toml consign \
         relay\n\nSIGTERM or Ctrl-C starts a graceful shutdown, and a second signal exits immediately. \
         Neither loses events.\nSIGHUP reloads routes, retry policies, relay limits and provider \
         credentials, and detects new table columns."
)]
pub struct Arguments {
    #[command(flatten)]
    pub config: ConfigArguments,
}

/// Which parts run in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The relay and the consumers.
    Both,
    Relay,
    Consumers,
}

impl Role {
    pub const fn relays(self) -> bool {
        matches!(self, Self::Both | Self::Relay)
    }

    pub const fn consumes(self) -> bool {
        matches!(self, Self::Both | Self::Consumers)
    }

    const fn part(self) -> Part {
        let command = match self {
            Self::Both => "run",
            Self::Relay => "relay",
            Self::Consumers => "consume",
        };
        Part { command, watches_outboxes: self.relays(), watches_inbox: self.consumes() }
    }
}

pub async fn run(arguments: Arguments, role: Role) -> anyhow::Result<Exit> {
    let config = Arc::new(arguments.config.load()?);
    check_role(&config, role)?;
    log_findings(&config.findings);
    let (trigger, shutdown) = shutdown();
    signals::watch(trigger)?;
    let (giver, reload) = reload();
    let tables = crate::reload::watch(arguments.config, &config, giver)?;
    let controls = Controls { shutdown, reload, tables };
    let dashboard = Arc::new(Dashboard::new(&config, role.part(), controls.shutdown.clone()));
    // These tasks stop when the set is dropped, so health checks and metrics stay available during shutdown.
    let mut monitoring = JoinSet::new();
    dashboard.listen(&mut monitoring).await?;
    if supervisor::listens() {
        monitoring.spawn(supervisor::report_health(Arc::clone(&dashboard), controls.shutdown.clone()));
    }
    let clock = ProcessClock::start();
    let opening = opening::open(&config, role, controls.shutdown.clone(), &dashboard);
    let Some(opened) = Box::pin(opening).await? else {
        return Ok(Exit::Fine);
    };
    let broker = if role.relays() {
        Box::pin(Broker::open(&config, clock)).await?
    } else {
        Box::pin(Broker::open_for_consumers(&config, clock)).await?
    };
    let Opened { store, outboxes, inbox } = opened;
    store.warn_of_exposure();
    monitoring.spawn(rotate(broker.providers().clone(), controls.tables.clone()));
    monitoring.spawn(reconfigure(Arc::clone(&dashboard), controls.tables.clone()));
    dashboard.join_others(&mut monitoring);
    if dashboard.is_exported() || supervisor::listens() {
        dashboard.follow_pauses(&store, role.part(), &mut monitoring);
        sampler::poll_stores(&config, &outboxes, inbox.as_ref(), &dashboard, &mut monitoring);
        if role.consumes() {
            sampler::poll_brokers(&config, &broker, &dashboard, &mut monitoring)?;
        }
    }
    if dashboard.is_exported() {
        sampler::poll_other_queues(&broker, &dashboard, &mut monitoring)?;
    }
    let purged_tables = outboxes.iter().map(|(_, outbox)| outbox.table().clone()).collect();
    let mut purging = retention::start(&config, purged_tables, &controls.shutdown);
    if let Some(settings) = config.api {
        purging.spawn(once::forget(Once::new(store.home.clone(), settings), controls.shutdown.clone()));
    }
    let markers = |transaction: &TransactionConfig| store.transaction_markers(transaction);
    let checker = if role.relays() {
        transactions::start(&config, markers, controls.shutdown.clone()).await?
    } else {
        None
    };
    let serving = serve(&config, clock, (&store, &broker), outboxes, inbox, controls, &dashboard);
    let exit = transactions::run_alongside(checker, Box::pin(serving)).await?;
    retention::end(purging).await?;
    dashboard.leave().await;
    Ok(exit)
}

fn check_role(config: &Config, role: Role) -> anyhow::Result<()> {
    if role == Role::Consumers && config.consumers.is_empty() {
        bail!("the config declares no consumer: add a [[consumer]], or run consign relay");
    }
    let only_consumes = role == Role::Consumers || role == Role::Both && !config.produces();
    if only_consumes && config.own_consumers().next().is_none() {
        bail!(
            "there is nothing to consume: every consumer has external = true, so your service reads its queue; to \
             publish events, add a [[route]] and run consign relay"
        );
    }
    if let (Role::Consumers, Some(outbox)) = (role, config.push_outbox()) {
        tracing::warn!(
            table = outbox.table,
            "`consign consume` only stores the messages of push_to in the outbox; to send them, also run `consign \
             relay` with this config, or use `consign run`"
        );
    }
    if role == Role::Relay && config.destinations.is_empty() {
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
    reload: Reload,
    /// Changes whenever the table schemas should be read again.
    tables: Reloads,
}

/// Runs one relay per outbox and every configured consumer, and waits for all of them.
async fn serve(
    config: &Config,
    clock: ProcessClock,
    (databases, broker): (&Store, &Broker),
    outboxes: Vec<(String, RelayOutbox)>,
    inbox: Option<consign_store::Inbox>,
    controls: Controls,
    dashboard: &Arc<Dashboard>,
) -> anyhow::Result<Exit> {
    let Controls { shutdown, reload, tables } = controls;
    let mut relays: JoinSet<(String, Totals)> = JoinSet::new();
    let mut keepers = JoinSet::new();
    let wakeups: BTreeMap<String, Wakeup> =
        outboxes.iter().map(|(name, _)| (name.clone(), Wakeup::default())).collect();
    // Bind before the first claim, so that a failure to listen leaves no rows leased.
    let listening = match &config.relay.wakeup {
        Some(address) if !wakeups.is_empty() => {
            Some(tokio::spawn(wakeup::listen(address.clone(), wakeups.clone(), shutdown.clone())?))
        }
        _ => None,
    };
    for (name, store) in outboxes {
        let wakeup = wakeups[&name].clone();
        if let (Some(channel), Database::Postgres(database)) =
            (config.listen_channel(), store.table().database())
        {
            keepers.spawn(wakeup::listen_postgres(
                database.clone(),
                channel,
                wakeup.clone(),
                shutdown.clone(),
            ));
        }
        let (destinations, store) = (broker.destinations_of(store.table()), Arc::new(store));
        keepers.spawn(refresh_schema(Arc::clone(&store), tables.clone(), shutdown.clone()));
        keepers.spawn(keep(
            name.clone(),
            Arc::clone(&store),
            destinations.values().cloned().collect(),
            config.relay.partition_lease,
            shutdown.clone(),
        ));
        let (watched, outbox, stop) = (Arc::clone(&store), name.clone(), shutdown.clone());
        let home = databases.home.clone();
        keepers.spawn(async move {
            tokio::join!(watched.report_faults(&outbox, stop.clone()), watched.report_problems(home, stop));
        });
        let (pauses, table) = (databases.pauses(Some(&name)), store.table().clone());
        let (store, destinations) = measured(&dashboard.registry, &name, store, &destinations);
        let runtime = RelayRuntime {
            name: name.clone(),
            store: Arc::new(store),
            destinations,
            routes: config.routes.clone(),
            settings: config.relay.settings.clone(),
            clock,
            wakeup,
            reload: reload.clone(),
        };
        let (shutdown, dashboard) = (shutdown.clone(), Arc::clone(dashboard));
        relays.spawn(async move {
            let relay = running::relay(runtime, shutdown, pauses, table);
            let totals = dashboard.health.with_heartbeat(format!("relay of {name}"), relay).await;
            (name, totals)
        });
    }
    let filter = Arc::new(AnyFilter::open(config)?);
    let mut consumers = JoinSet::new();
    // These only read, and stop when the set is dropped.
    let mut checks = JoinSet::new();
    let mut started = 0;
    if let Some(inbox) = inbox {
        let start = |consumer| start(config, consumer, clock, broker, &inbox, &filter, dashboard);
        let starts: Vec<Start> = config.own_consumers().map(start).collect::<anyhow::Result<_>>()?;
        started = starts.len();
        for consumer in config.own_consumers() {
            let (consumer, inbox, stop) = (Arc::clone(&consumer.consumer), inbox.clone(), shutdown.clone());
            checks.spawn(async move {
                faults::report_of_consumer(consumer.name(), || inbox.all_statement_findings(&consumer), stop)
                    .await;
            });
        }
        consumers.extend(broker.consume(config, starts, (&inbox, &databases.pauses(None)), &shutdown).await?);
    }
    tracing::info!(relays = relays.len(), consumers = started, "running");
    dashboard.health.report(Health::PROCESS, None);
    while let Some(ended) = relays.join_next().await {
        let (outbox, totals) = ended.context("a relay panicked")?;
        tracing::info!(outbox, totals = counters(&totals), "relay drained");
    }
    while let Some(ended) = keepers.join_next().await {
        ended.context("a background task of the relay panicked")?;
    }
    if let Some(listening) = listening {
        listening.await.context("the wake-up listener panicked")?;
    }
    let exit = join_consumers(consumers).await?;
    filter.report();
    Ok(exit)
}

/// Returns the function that runs a consumer, at startup and after each resume.
fn start(
    config: &Config,
    consumer: &ConsumerConfig,
    clock: ProcessClock,
    broker: &Broker,
    inbox: &consign_store::Inbox,
    filter: &Arc<AnyFilter>,
    dashboard: &Arc<Dashboard>,
) -> anyhow::Result<Start> {
    let (name, settings) = (consumer.consumer.name().to_owned(), settings(config, consumer));
    let observer = dashboard.health.watch(&name, MeasuredConsumer::new(&dashboard.registry, &name));
    let dead_letters = Arc::new(dead_letters(consumer, broker.destinations())?);
    let (inbox, consumer) = (Arc::new(Inbox::new(inbox.clone())), Arc::new(consumer.interpreter()));
    let (filter, dashboard) = (Arc::clone(filter), Arc::clone(dashboard));
    Ok(Box::new(move |source, shutdown| {
        let runtime = ConsumerRuntime {
            inbox: Arc::clone(&inbox),
            consumer: Arc::clone(&consumer),
            dead_letters: Arc::clone(&dead_letters),
            filter: Arc::clone(&filter),
            observer: observer.clone(),
            settings: settings.clone(),
            clock,
        };
        let (part, dashboard) = (format!("consumer {name}"), Arc::clone(&dashboard));
        Box::pin(async move {
            let work = running::consumer(runtime, source, shutdown);
            let end = dashboard.health.with_heartbeat(part.clone(), work).await;
            dashboard.health.report(&part, end.halted.as_ref().map(|_| "was stopped by on_conflict"));
            end
        })
    }))
}

/// Waits for all consumers to end. The exit code is a failure if a conflict policy stopped one.
async fn join_consumers(mut queues: JoinSet<Vec<(String, ConsumerEnd)>>) -> anyhow::Result<Exit> {
    let mut exit = Exit::Fine;
    while let Some(ended) = queues.join_next().await {
        for (consumer, ConsumerEnd { totals, halted }) in ended.context("a consumer panicked")? {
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

/// Makes the outbox read its table schema again after each SIGHUP.
async fn refresh_schema(store: Arc<RelayOutbox>, mut tables: Reloads, mut stop: Shutdown) {
    loop {
        tokio::select! {
            Ok(()) = tables.changed() => store.look_again(),
            () = stop.requested() => return,
        }
    }
}

fn settings(config: &Config, consumer: &ConsumerConfig) -> ConsumerSettings {
    ConsumerSettings {
        workers: consumer.workers,
        batch: consumer.batch,
        batch_bytes: ConsumerSettings::default().batch_bytes,
        linger: consumer.batch_linger,
        gap_wait: consumer.gap_wait.unwrap_or_default(),
        on_conflict: match consumer.on_conflict {
            OnConflict::RecordAndAck => ConflictPolicy::RecordAndAck,
            OnConflict::DeadLetter => ConflictPolicy::DeadLetter,
            OnConflict::Stop => ConflictPolicy::Stop,
        },
        attempts_max: consumer.attempts_max,
        retry_delay: consumer.retry_delay,
        publish_deadline: config.relay.settings.publish.deadline.max(Duration::from_secs(1)),
    }
}

fn dead_letters(
    consumer: &ConsumerConfig,
    destinations: &BTreeMap<DestinationName, Arc<AnyDestination>>,
) -> anyhow::Result<DeadLetters<AnyDestination>> {
    let Some(route) = &consumer.dead_letter else { return Ok(DeadLetters::Table) };
    let destination = destinations
        .get(&route.destination)
        .with_context(|| format!("dead_letter names unknown destination {:?}", route.destination))?;
    Ok(DeadLetters::Destination(Arc::clone(destination), route.clone()))
}
