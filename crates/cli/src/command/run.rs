//! `consign run`, `consign relay`, `consign consume`: the long-running parts, until a signal asks for a drain.

mod opening;
mod queues;
mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use consign::adapters::AnyDestination;
use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerEnd, ConsumerRuntime, ConsumerSettings, DeadLetters};
use consign::faults;
use consign::metrics::consumed::MeasuredConsumer;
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
use tokio::task::JoinSet;

use crate::reload::{Reloads, reconfigure, rotate};
use crate::{retention, signals, supervisor};
use consign_config::parts::{AnyFilter, Broker, running};
use consign_config::{Config, ConfigArguments, ConsumerConfig, OnConflict, TransactionConfig};
use consign_dashboard::health::Health;
use consign_dashboard::{Dashboard, Part, sampler};
use consign_operations::output::Exit;
use opening::Opened;

/// What the long-running commands are asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign run --config consign.toml\n  CONSIGN_CONFIG=consign.toml consign relay\n\n\
                        SIGTERM or Ctrl-C drains; a second signal ends at once, and nothing is lost either way.\n\
                        SIGHUP reads routes, retry policies, the relay's limits and the credentials of providers again, and looks for new columns."
)]
pub struct Arguments {
    #[command(flatten)]
    pub config: ConfigArguments,
}

/// Which parts run in this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Relay and consumers.
    Both,
    /// The relay alone.
    Relay,
    /// The consumers alone.
    Consumers,
}

impl Role {
    /// Whether it moves events from outboxes to brokers.
    pub const fn relays(self) -> bool {
        matches!(self, Self::Both | Self::Relay)
    }

    /// Whether it applies deliveries.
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

/// Runs until the drain is over.
pub async fn run(arguments: Arguments, role: Role) -> anyhow::Result<Exit> {
    let config = Arc::new(arguments.config.load()?);
    check_role(&config, role)?;
    tell(&config.findings);
    let (trigger, shutdown) = shutdown();
    signals::watch(trigger)?;
    let (giver, reload) = reload();
    let tables = crate::reload::watch(arguments.config, &config, giver)?;
    let asked = Asked { shutdown, reload, tables };
    let dashboard = Arc::new(Dashboard::new(&config, role.part(), asked.shutdown.clone()));
    // Dropped at the end, which stops them: until then somebody may ask how the drain goes.
    let mut telling = JoinSet::new();
    dashboard.listen(&mut telling).await?;
    if supervisor::listens() {
        telling.spawn(supervisor::tell_health(Arc::clone(&dashboard), asked.shutdown.clone()));
    }
    let clock = ProcessClock::start();
    let opening = opening::open(&config, role, asked.shutdown.clone(), &dashboard);
    let Some(opened) = Box::pin(opening).await? else {
        return Ok(Exit::Fine);
    };
    let broker = Box::pin(Broker::open(&config, clock)).await?;
    let Opened { store, outboxes, inbox } = opened;
    store.warn_of_exposure();
    telling.spawn(rotate(broker.providers().clone(), asked.tables.clone()));
    telling.spawn(reconfigure(Arc::clone(&dashboard), asked.tables.clone()));
    dashboard.join_others(&mut telling);
    if dashboard.is_heard() || supervisor::listens() {
        sampler::ask_stores(&config, &outboxes, inbox.as_ref(), &dashboard, &mut telling);
        if role.consumes() {
            sampler::ask_brokers(&config, &broker, &dashboard, &mut telling)?;
        }
    }
    let forgetful = outboxes.iter().map(|(_, outbox)| outbox.table().clone()).collect();
    let mut forgetting = retention::start(&config, forgetful, &asked.shutdown);
    if let Some(settings) = config.api {
        forgetting.spawn(once::forget(Once::new(store.home.clone(), settings), asked.shutdown.clone()));
    }
    let markers = |transaction: &TransactionConfig| store.transaction_markers(transaction);
    let answering = if role.relays() {
        transactions::start(&config, markers, asked.shutdown.clone()).await?
    } else {
        None
    };
    let serving = serve(&config, clock, &broker, outboxes, inbox, asked, &dashboard);
    let exit = transactions::beside(answering, Box::pin(serving)).await?;
    retention::end(forgetting).await?;
    dashboard.leave().await;
    Ok(exit)
}

fn check_role(config: &Config, role: Role) -> anyhow::Result<()> {
    if role == Role::Consumers && config.consumers.is_empty() {
        bail!("the config declares no consumer: add a [[consumer]], or run consign relay");
    }
    if role == Role::Relay && config.destinations.is_empty() {
        bail!("the config has no destination: add [destination.NAME] and a [[route]]");
    }
    Ok(())
}

/// Says at each start what is wrong with the config and keeps nothing from running.
fn tell(findings: &[Finding]) {
    for Finding { severity, code, subject, text, fix } in findings {
        match severity {
            Severity::Error => tracing::error!(subject, reason = text, fix, code, "the config has a mistake"),
            Severity::Warning => {
                tracing::warn!(subject, reason = text, fix, code, "the config has a weak point");
            }
            Severity::Fine => {}
        }
    }
}

/// What operators may ask of running parts.
struct Asked {
    shutdown: Shutdown,
    reload: Reload,
    /// Changes whenever the tables should be looked at again.
    tables: Reloads,
}

/// Runs one relay per outbox and every declared consumer, and joins them all.
async fn serve(
    config: &Config,
    clock: ProcessClock,
    broker: &Broker,
    outboxes: Vec<(String, RelayOutbox)>,
    inbox: Option<consign_store::Inbox>,
    asked: Asked,
    dashboard: &Arc<Dashboard>,
) -> anyhow::Result<Exit> {
    let Asked { shutdown, reload, tables } = asked;
    let mut relays: JoinSet<(String, Totals)> = JoinSet::new();
    let mut keepers = JoinSet::new();
    let wakeups: BTreeMap<String, Wakeup> =
        outboxes.iter().map(|(name, _)| (name.clone(), Wakeup::default())).collect();
    // Before the first claim: an address that cannot be listened at leaves no row leased.
    let listening = match &config.relay.wakeup {
        Some(address) if !wakeups.is_empty() => {
            Some(tokio::spawn(wakeup::listen(address.clone(), wakeups.clone(), shutdown.clone())?))
        }
        _ => None,
    };
    for (name, store) in outboxes {
        let wakeup = wakeups[&name].clone();
        let (destinations, store) = (broker.destinations_of(store.table()), Arc::new(store));
        keepers.spawn(look_again(Arc::clone(&store), tables.clone(), shutdown.clone()));
        keepers.spawn(keep(
            name.clone(),
            Arc::clone(&store),
            destinations.values().cloned().collect(),
            config.relay.partition_lease,
            shutdown.clone(),
        ));
        let (watched, outbox, stop) = (Arc::clone(&store), name.clone(), shutdown.clone());
        keepers.spawn(async move { faults::tell(&outbox, || watched.faults(), stop).await });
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
            let relay = running::relay(runtime, shutdown);
            let totals = dashboard.health.turning(format!("relay of {name}"), relay).await;
            (name, totals)
        });
    }
    let mut consumers: JoinSet<(String, ConsumerEnd)> = JoinSet::new();
    let mut sharing = JoinSet::new();
    let filter = Arc::new(AnyFilter::open(config)?);
    if let Some(inbox) = inbox {
        let inbox = Arc::new(Inbox::new(inbox));
        let sources = queues::open(config, broker, inbox.store(), clock, &shutdown, &mut sharing).await?;
        for (consumer, source) in sources {
            let name = consumer.consumer.name().to_owned();
            let runtime = ConsumerRuntime {
                inbox: Arc::clone(&inbox),
                consumer: Arc::new(consumer.interpreter()),
                dead_letters: Arc::new(dead_letters(consumer, broker.destinations())?),
                filter: Arc::clone(&filter),
                observer: dashboard.health.watch(&name, MeasuredConsumer::new(&dashboard.registry, &name)),
                settings: settings(config, consumer),
                clock,
            };
            let (shutdown, dashboard) = (shutdown.clone(), Arc::clone(dashboard));
            consumers.spawn(async move {
                let part = format!("consumer {name}");
                let work = running::consumer(runtime, source, shutdown);
                let end = dashboard.health.turning(part.clone(), work).await;
                dashboard.health.tell(&part, end.halted.as_ref().map(|_| "was stopped by its on_conflict"));
                (name, end)
            });
        }
    }
    tracing::info!(relays = relays.len(), consumers = consumers.len(), "running");
    dashboard.health.tell(Health::PROCESS, None);
    while let Some(ended) = relays.join_next().await {
        let (outbox, totals) = ended.context("a relay broke an invariant")?;
        tracing::info!(outbox, ?totals, "relay drained");
    }
    while let Some(ended) = keepers.join_next().await {
        ended.context("keeping partitions broke an invariant")?;
    }
    if let Some(listening) = listening {
        listening.await.context("the listener for wake-ups broke an invariant")?;
    }
    let mut exit = Exit::Fine;
    while let Some(ended) = consumers.join_next().await {
        let (consumer, ConsumerEnd { totals, halted }) = ended.context("a consumer broke an invariant")?;
        match halted {
            None => tracing::info!(consumer, ?totals, "consumer drained"),
            Some(reason) => {
                tracing::error!(consumer, ?totals, reason, "consumer stopped by its policy");
                exit = Exit::Failed;
            }
        }
    }
    while let Some(ended) = sharing.join_next().await {
        ended.context("a shared queue broke an invariant")?;
    }
    filter.report();
    Ok(exit)
}

/// Makes the outbox look at its tables again whenever an operator asks for it.
async fn look_again(store: Arc<RelayOutbox>, mut tables: Reloads, mut stop: Shutdown) {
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
