//! Runs consign's relays and consumers for one side of a scenario.
//!
//! The engines and adapters are those of `consign run`. The wrappers in `watched` record each step and crash
//! the process at the scenario's failure point. Consumers start as a service. Relays run without one, because a
//! service cannot wrap its outbox.

mod watched;

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use consign::adapters::{AnyDestination, Reader};
use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerSettings};
use consign::effects::Effects;
use consign::inbox::{BuildConsumer, HandledConsumer, column};
use consign::metrics::Registry;
use consign::pause::Pauses;
use consign::relay::RelayRuntime;
use consign::reload::Reload;
use consign::service::assembly::{
    AnyConsumer, ConsumerSpec, InboxSpec, ServiceSpec, SharedFilter, TaskFailed, start_service,
};
use consign::shutdown::{Shutdown, ShutdownTrigger, shutdown};
use consign::wakeup::Wakeup;
use consign_broker::http::Provider;
use consign_core::guard::{Guard, Step};
use consign_core::inbox::{HandlerError, Inbox};
use consign_core::lease::PublishLimits;
use consign_core::ports::{InboxStore, InboxTransaction};
use consign_core::relay::RelaySettings;
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_store::mapping::{MarkerMapping, OutboxMapping};
use consign_store::{Outbox, sqlite};
use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::process::{Paid, Process};
use super::queue::QueueClient;
use super::record::{Action, Actor};
use super::sandbox::{Broker, INVISIBLE, Messages};

use futures_util::FutureExt;
use watched::Unacked;
pub use watched::{Crashes, Watched, order_of};

/// How long the pipeline must stay idle before we assume that no delivery is in transit.
const QUIET: Duration = Duration::from_millis(600);

/// Event type of HTTP calls to the provider.
pub const CHARGE: &str = "ChargeRequested";

/// Name of the consumer with [`Effect::Award`].
pub const AWARD_CONSUMER: &str = "points-award";

/// Timing for detecting that the pipeline is idle.
struct IdleTiming {
    /// Time limit for becoming idle.
    longest: Duration,
    /// How long the messages of a crashed process may still be redelivered, even if recorded as acknowledged.
    redelivery_time: Duration,
    poll_interval: Duration,
}

impl IdleTiming {
    fn of(process: &Process) -> Self {
        match &process.sandbox.broker {
            Broker::File(_) | Broker::RabbitMq(_) => Self {
                longest: Duration::from_secs(40),
                redelivery_time: Duration::ZERO,
                poll_interval: Duration::from_millis(15),
            },
            // Each poll is a network call, and a crashed consumer's messages return only after their
            // invisible time.
            Broker::RocketMq(_) => Self {
                longest: Duration::from_secs(90),
                // Only producers crash in the transaction message scenarios.
                redelivery_time: if process.first() || process.sandbox.messages == Messages::Transaction {
                    Duration::ZERO
                } else {
                    INVISIBLE
                },
                poll_interval: Duration::from_millis(150),
            },
            // The lag includes the records of a crashed consumer.
            Broker::Kafka(_) => Self {
                longest: Duration::from_secs(90),
                redelivery_time: Duration::ZERO,
                poll_interval: Duration::from_millis(300),
            },
        }
    }
}

/// A hook that runs inside the consumer's transaction, before the commit.
pub type BeforeCommit = Arc<dyn Fn(Paid) -> BoxFuture<'static, ()> + Send + Sync>;

#[derive(Clone, Debug)]
pub struct RelaySetup {
    /// The relay's name in the timeline.
    pub actor: Actor,
    pub crashes: Crashes,
    /// Local proxy port through which to reach the broker.
    pub proxy_port: Option<u16>,
    pub lease: Duration,
    /// Time limit for a publish.
    pub deadline: Duration,
    /// Destination for events of type [`CHARGE`].
    pub provider: Option<Arc<Provider>>,
}

impl Default for RelaySetup {
    /// Uses long timeouts, so that a lease does not expire merely because the machine is slow.
    fn default() -> Self {
        Self {
            actor: Actor::Relay,
            crashes: Crashes::default(),
            proxy_port: None,
            lease: Duration::from_secs(20),
            deadline: Duration::from_secs(10),
            provider: None,
        }
    }
}

#[derive(Clone)]
pub struct ConsumerSetup {
    /// The consumer's name in the timeline.
    pub actor: Actor,
    pub crashes: Crashes,
    pub before_commit: BeforeCommit,
    /// A hook that runs as soon as a message is parsed.
    pub on_read: Arc<dyn Fn(Paid) + Send + Sync>,
    pub effect: Effect,
    /// Maximum number of deliveries per transaction.
    pub batch: usize,
    pub prefetch: NonZeroU16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Awards points for an order.
    Award,
    /// Keeps a copy of the order's latest version, protected by a version guard.
    Copy,
}

impl Default for ConsumerSetup {
    fn default() -> Self {
        Self {
            actor: Actor::Consumer,
            crashes: Crashes::default(),
            before_commit: Arc::new(|_| Box::pin(std::future::ready(()))),
            on_read: Arc::new(|_| ()),
            effect: Effect::Award,
            batch: 1,
            prefetch: NonZeroU16::new(50).expect("not zero"),
        }
    }
}

/// Runs relays and consumers until they are idle.
pub async fn run(
    process: &Process,
    relays: Vec<RelaySetup>,
    consumers: Vec<ConsumerSetup>,
) -> anyhow::Result<()> {
    run_with(process, relays, consumers, async { Ok(()) }).await
}

/// Like [`run`], but also runs `script` concurrently and waits for it first.
pub async fn run_with(
    process: &Process,
    relays: Vec<RelaySetup>,
    consumers: Vec<ConsumerSetup>,
    script: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let outbox = Arc::new(Outbox::new(process.database.store(), OutboxMapping::default(), "lab"));
    let inbox = consign_store::Inbox::new(process.database.store(), MarkerMapping::default());
    let IdleTiming { longest, redelivery_time, poll_interval } = IdleTiming::of(process);
    let started = Instant::now();
    let queue = process.queue().await?;

    let mut running = Running::default();
    for relay in &relays {
        running.start_relay(process, &outbox, relay).await?;
    }
    for consumer in &consumers {
        running.start_consumer(process, &inbox, consumer).await?;
    }
    script.await?;

    let idle_check = IdleCheck {
        process,
        queue: &queue,
        relays: !relays.is_empty(),
        consumers: !consumers.is_empty(),
        unacked: running.unacked.clone(),
    };
    let mut quiet_since = None;
    while quiet_since.is_none_or(|since: Instant| since.elapsed() < QUIET) {
        running.check()?;
        if started.elapsed() > longest {
            let left = queue.left().await?;
            bail!("the pipeline did not become idle within {longest:?}; unacknowledged messages: {left}");
        }
        tokio::time::sleep(poll_interval).await;
        let idle =
            idle_check.reached().await? && (consumers.is_empty() || started.elapsed() >= redelivery_time);
        quiet_since = if idle { quiet_since.or(Some(Instant::now())) } else { None };
    }

    running.drain().await
}

/// Checks that the outbox, the queue and the consumers have no work left.
struct IdleCheck<'a> {
    process: &'a Process,
    queue: &'a QueueClient,
    relays: bool,
    consumers: bool,
    unacked: Unacked,
}

impl IdleCheck<'_> {
    async fn reached(&self) -> anyhow::Result<bool> {
        let none = async |sql| anyhow::Ok(self.process.database.number(sql, &[]).await? == 0);
        let relayed = !self.relays
            || none("SELECT COUNT(*) FROM outbox_event WHERE status IN ('NEW', 'SENDING')").await?;
        let consumed = !self.consumers
            || (self.unacked.is_empty()
                && self.queue.left().await? == 0
                && none("SELECT COUNT(*) FROM consign_parked_delivery WHERE reason <> 'DEAD'").await?);
        Ok(relayed && consumed)
    }
}

#[derive(Default)]
struct Running {
    triggers: Vec<ShutdownTrigger>,
    tasks: Vec<JoinHandle<Result<(), TaskFailed>>>,
    unacked: Unacked,
}

impl Running {
    async fn start_relay(
        &mut self,
        process: &Process,
        outbox: &Arc<Outbox>,
        relay: &RelaySetup,
    ) -> anyhow::Result<()> {
        let clock = ProcessClock::start();
        let name = DestinationName::new("lab");
        let destination = process.sandbox.destination(clock, relay.proxy_port).await?;
        let store = Watched::for_relay(Arc::clone(outbox), process, relay);
        let mut routes = vec![("*", name, destination)];
        if let Some(provider) = relay.provider.clone() {
            let table = sqlite::Outbox::new(process.database.file()?, OutboxMapping::default(), "lab");
            let http = AnyDestination::Http(Effects::new(provider, &table, clock));
            routes.insert(0, (CHARGE, DestinationName::new("provider"), http));
        }

        let key = Template::parse(process.sandbox.route()).expect("the route key is a valid template");
        let mut rules = Vec::new();
        let mut destinations = BTreeMap::new();
        for (event_type, name, inner) in routes {
            rules.push(Rule {
                event_type: event_type.into(),
                destination: name.clone(),
                key: key.clone(),
                retry: None,
            });
            destinations.insert(name, Arc::new(Watched::for_relay(inner, process, relay)));
        }

        let runtime = RelayRuntime {
            name: "outbox".into(),
            store: Arc::new(store),
            routes: RouteTable::new(rules, destinations.keys().cloned().collect()),
            destinations,
            settings: relay_settings(relay),
            clock,
            wakeup: Wakeup::default(),
            reload: Reload::default(),
        };
        let relay = runtime.run(self.new_shutdown());
        self.tasks.push(tokio::spawn(relay.map(|_| Ok(()))));
        Ok(())
    }

    async fn start_consumer(
        &mut self,
        process: &Process,
        inbox: &consign_store::Inbox,
        setup: &ConsumerSetup,
    ) -> anyhow::Result<()> {
        let source = process.sandbox.source(setup.prefetch).await?;
        let actor = setup.actor;
        let crashes = setup.crashes.clone();
        let unacked = self.unacked.clone();
        let source = Watched { inner: source, process: process.clone(), actor, crashes, unacked };
        let handler = AnyConsumer::new(Arc::new(consumer(process, &Inbox::new(inbox.clone()), setup)));
        let mut consumer =
            ConsumerSpec::new(Reader::from_source("lab", source), handler, consumer_settings(setup));
        consumer.observer = Some(Arc::new(watched::Observer { process: process.clone(), actor }));
        let mut inbox = InboxSpec::new(inbox.clone(), vec![consumer], Pauses::none());
        inbox.filter = SharedFilter::new(process.sandbox.filter()?);
        let mut spec = ServiceSpec::new(ProcessClock::start(), Arc::new(Registry::default()));
        spec.inbox = Some(inbox);
        let service = start_service(spec, self.new_shutdown()).await?;
        self.tasks.push(tokio::spawn(service.join_all()));
        Ok(())
    }

    /// Returns a shutdown that [`Self::drain`] requests.
    fn new_shutdown(&mut self) -> Shutdown {
        let (trigger, shutdown) = shutdown();
        self.triggers.push(trigger);
        shutdown
    }

    fn check(&self) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.tasks.iter().any(JoinHandle::is_finished),
            "a relay or consumer stopped unexpectedly"
        );
        Ok(())
    }

    async fn drain(self) -> anyhow::Result<()> {
        for trigger in &self.triggers {
            trigger.request();
        }
        for task in self.tasks {
            task.await??;
        }
        Ok(())
    }
}

/// Uses short intervals, so that retries and sweeps happen quickly.
fn relay_settings(relay: &RelaySetup) -> RelaySettings {
    RelaySettings {
        lease: relay.lease,
        publish: PublishLimits { deadline: relay.deadline, margin: Duration::from_millis(300) },
        poll_max: Duration::from_millis(50),
        sweep_every: Duration::from_millis(150),
        sweep_delay: Duration::ZERO,
        drain: Duration::from_secs(5),
        retry: RetryPolicy {
            base: Duration::from_millis(50),
            cap: Duration::from_millis(200),
            ..RetryPolicy::default()
        },
        ..RelaySettings::default()
    }
}

fn consumer_settings(setup: &ConsumerSetup) -> ConsumerSettings {
    ConsumerSettings {
        workers: 5,
        batch: setup.batch,
        batch_bytes: 1 << 20,
        linger: Duration::from_millis(2),
        attempts_max: 3,
        retry_delay: Duration::from_millis(50),
        gap_wait: Duration::from_secs(5),
        on_conflict: ConflictPolicy::RecordAndAck,
        publish_deadline: Duration::from_secs(2),
    }
}

/// Builds the consumer as an application would with the library.
fn consumer<S>(
    process: &Process,
    inbox: &Inbox<S>,
    setup: &ConsumerSetup,
) -> HandledConsumer<S::Transaction, Paid>
where
    S: InboxStore + 'static,
{
    let on_read = Arc::clone(&setup.on_read);
    let before_commit = Arc::clone(&setup.before_commit);
    let effect = setup.effect;
    let process = process.clone();
    let actor = setup.actor;

    let keyed = match effect {
        Effect::Award => inbox.consumer::<Paid>(AWARD_CONSUMER).key(move |event| {
            on_read(event.payload);
            event.payload.key()
        }),
        Effect::Copy => inbox
            .consumer::<Paid>("order-copy")
            .key(|event| format!("order:{}:version:{}", event.payload.order_id, event.payload.version))
            .guard(|event| Guard {
                aggregate: format!("order:{}", event.payload.order_id),
                step: Step::ApplyIfNewer { version: event.payload.version },
            }),
    };
    let keyed = keyed.compare(|event| {
        vec![column("user_id", event.payload.user_id), column("amount", event.payload.amount)]
    });

    keyed.handle(move |tx, event| {
        let paid = event.payload;
        let before_commit = Arc::clone(&before_commit);
        let process = process.clone();
        Box::pin(async move {
            match effect {
                Effect::Award => award(tx, paid).await?,
                Effect::Copy => copy(tx, paid).await?,
            }
            process.record(actor, Action::EffectOpen, paid.order_id);
            before_commit(paid).await;
            Ok(())
        })
    })
}

async fn award(tx: &mut impl InboxTransaction, paid: Paid) -> Result<(), HandlerError> {
    let values = [paid.amount.into(), paid.user_id.into()];
    let rows = tx.execute("UPDATE points_account SET points = points + ? WHERE user_id = ?", &values).await?;
    if rows != 1 {
        return Err(HandlerError::Refused(format!("user {} has no account", paid.user_id)));
    }
    let values = [paid.order_id, paid.user_id, paid.amount].map(Into::into);
    tx.execute("INSERT INTO points_entry (order_id, user_id, amount) VALUES (?, ?, ?)", &values).await?;
    Ok(())
}

async fn copy(tx: &mut impl InboxTransaction, paid: Paid) -> Result<(), HandlerError> {
    let values = [paid.amount, paid.version, paid.order_id].map(Into::into);
    let changed =
        tx.execute("UPDATE order_copy SET amount = ?, version = ? WHERE order_id = ?", &values).await?;
    if changed == 0 {
        tx.execute("INSERT INTO order_copy (amount, version, order_id) VALUES (?, ?, ?)", &values).await?;
    }
    Ok(())
}
