//! Consumes the same kind of traffic with each consumer configuration in turn.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use consign::adapters::{AnyReceipt, AnySource, Reader};
use consign::clock::ProcessClock;
use consign::consumer::{ConflictPolicy, ConsumerSettings, Interpret, Observation, Observe};
use consign::inbox::{BuildConsumer, column};
use consign::metrics::Registry;
use consign::pause::Pauses;
use consign::service::assembly::{
    AnyConsumer, ConsumerSpec, InboxSpec, ServiceSpec, SharedFilter, sql_consumer, start_service,
};
use consign::shutdown::shutdown;
use consign_config::Config;
use consign_config::parts::AnyFilter;
use consign_core::declared::{
    Binding, BindingSource, Bindings, ComparedBinding, DeclaredComparison, DeclaredConsumer, ExpectRows,
    KeyTemplate, Statement,
};
use consign_core::delivery::Delivery;
use consign_core::event::{Aggregate, Event, EventId};
use consign_core::filter::NoFilter;
use consign_core::inbox::{HandlerError, Inbox};
use consign_core::lease::{Publish, PublishAttempt};
use consign_core::outcome::Outcome;
use consign_core::ports::{Destination, InboxTransaction, PublishMode, Source};
use consign_core::route::{DestinationName, Route};
use consign_core::value::ValueType;
use consign_store::Transaction;
use futures_util::{StreamExt, stream};
use tokio::sync::Notify;

use super::Arguments;
use super::scratch::{ACCOUNT_COUNT, AWARD, NAME, Scratch};

const ROUNDS: u32 = 3;
/// Points awarded per order.
const AMOUNT: i64 = 5;
/// Time limit for draining the queue.
const DEADLINE: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub struct Figures {
    /// Deliveries per second with one transaction each on one connection: the baseline of the ratios.
    pub single: Vec<f64>,
    /// Deliveries per second of a declared consumer with batching.
    pub batched: Vec<f64>,
    /// Like `batched`, from the RabbitMQ of `--against`.
    pub against: Vec<f64>,
    /// Like `batched`, with duplicates among the deliveries.
    pub repeats: Vec<f64>,
    /// Like `repeats`, with the configured filter. Empty if the config has no filter.
    pub filtered: Vec<f64>,
    /// Deliveries per second of a Rust handler with batching.
    pub handler: Vec<f64>,
    /// Number of distinct operations published.
    pub expected: u64,
    /// Number of awards found in the database, summed over all runs.
    pub found: u64,
    /// Operations without a marker or an award.
    pub lost: u64,
    /// Awards beyond one per operation.
    pub doubled: u64,
}

#[derive(Clone, Copy, Debug)]
struct Batching {
    workers: usize,
    batch: usize,
    prefetch: u16,
}

pub async fn consume(
    config: &Config,
    scratch: &Scratch,
    against: Option<&Scratch>,
    arguments: &Arguments,
) -> anyhow::Result<Figures> {
    let mut figures = Figures::default();
    let plain = Arc::new(AnyFilter::None(NoFilter));
    let filter = config.filter.as_ref().map(|_| AnyFilter::open(config).map(Arc::new)).transpose()?;
    let workers = usize::from(arguments.workers);
    let batch = usize::from(arguments.batch);
    // Enough for every open transaction and for the batch that follows it.
    let prefetch = u16::try_from(2 * batch * workers).unwrap_or(u16::MAX);
    let batched = Batching { workers, batch, prefetch };
    let single = Batching { workers: 1, batch: 1, prefetch };
    let per_round = arguments.messages / ROUNDS;
    // Use fewer deliveries for the slow configurations.
    let few = (per_round / 10).max(500);
    let some = (per_round / 4).max(500);

    if let Some(against) = against {
        against.queue.create().await?;
    }
    if scratch.queue.is_kafka {
        eprintln!("bench: warming up the broker");
        for scratch in against.into_iter().chain([scratch; 2]) {
            run(scratch, declared("bench")?, &plain, batched, (per_round, 0.0), &mut figures).await?;
        }
    }

    for round in 1..=ROUNDS {
        eprintln!("bench: round {round} of {ROUNDS}: {few} deliveries, one transaction each");
        let speed = run(scratch, declared("bench")?, &plain, single, (few, 0.0), &mut figures).await?;
        figures.single.push(speed);

        eprintln!("bench: round {round} of {ROUNDS}: {per_round} deliveries in batches");
        let mut sides = [Some((true, scratch)), against.map(|it| (false, it))];
        sides.rotate_left(round as usize % 2);
        for (is_configured, scratch) in sides.into_iter().flatten() {
            let speed =
                run(scratch, declared("bench")?, &plain, batched, (per_round, 0.0), &mut figures).await?;
            if is_configured { &mut figures.batched } else { &mut figures.against }.push(speed);
        }

        eprintln!("bench: round {round} of {ROUNDS}: {per_round} deliveries in batches, with duplicates");
        let speed =
            run(scratch, declared("bench")?, &plain, batched, (per_round, arguments.repeats), &mut figures)
                .await?;
        figures.repeats.push(speed);

        if let Some(filter) = &filter {
            eprintln!(
                "bench: round {round} of {ROUNDS}: {per_round} deliveries in batches, with duplicates and \
                 the filter"
            );
            // Each run starts with empty tables. A new consumer name gives it an empty filter too.
            let consumer = declared(&format!("bench-{}-{round}", std::process::id()))?;
            let speed =
                run(scratch, consumer, filter, batched, (per_round, arguments.repeats), &mut figures).await?;
            figures.filtered.push(speed);
        }

        eprintln!("bench: round {round} of {ROUNDS}: {some} deliveries in batches, with a Rust handler");
        let inbox = Inbox::new(scratch.inbox()?);
        let speed = run(
            scratch,
            AnyConsumer::new(Arc::new(rust_consumer(&inbox))),
            &plain,
            batched,
            (some, 0.0),
            &mut figures,
        )
        .await?;
        figures.handler.push(speed);
    }
    Ok(figures)
}

/// Publishes and consumes the deliveries, audits the tables, and returns deliveries per second.
async fn run(
    scratch: &Scratch,
    consumer: AnyConsumer,
    filter: &Arc<AnyFilter>,
    batching: Batching,
    (deliveries, repeats): (u32, f64),
    figures: &mut Figures,
) -> anyhow::Result<f64> {
    scratch.reset().await?;
    let operations = publish(scratch, deliveries, repeats).await?;
    let elapsed = drain(scratch, consumer, filter, batching, u64::from(deliveries)).await?;
    let found = scratch.effects(AMOUNT).await?;
    figures.expected += operations;
    figures.found += found.awards;
    figures.lost += operations.saturating_sub(found.markers.min(found.awards));
    figures.doubled += found.awards.saturating_sub(operations);
    Ok(f64::from(deliveries) / elapsed.as_secs_f64())
}

/// Publishes `deliveries` messages, of which the fraction `repeats` are duplicates. Returns the distinct
/// count.
async fn publish(scratch: &Scratch, deliveries: u32, repeats: f64) -> anyhow::Result<u64> {
    const IN_FLIGHT: usize = 256;
    let clock = ProcessClock::start();
    let destination = scratch.queue.destination(clock).await?;

    let mut distinct = 0_u32;
    let mut owed = 0.0;
    let orders: Vec<u32> = (0..deliveries)
        .map(|number| {
            owed += repeats;
            if owed >= 1.0 && distinct > 0 {
                owed -= 1.0;
                // Duplicate a recent order, as a redelivery would.
                return distinct.saturating_sub(1 + number % 1000);
            }
            distinct += 1;
            distinct - 1
        })
        .collect();

    let outcomes = stream::iter(orders).map(|order| {
        let deadline = clock.now().plus(Duration::from_mins(1));
        let route = Route { destination: DestinationName::new(NAME), key: NAME.into() };
        destination.publish(
            PublishMode::Window,
            Publish { event: Arc::new(paid(order)), route, deadline, attempt: PublishAttempt::default() },
        )
    });
    let mut outcomes = outcomes.buffer_unordered(IN_FLIGHT);
    while let Some(outcome) = outcomes.next().await {
        ensure!(
            matches!(outcome, Outcome::Confirmed(_)),
            "the broker did not confirm a message: {outcome:?}"
        );
    }
    Ok(u64::from(distinct))
}

fn paid(order: u32) -> Event {
    let user = order.wrapping_mul(2_654_435_761) % ACCOUNT_COUNT;
    let payload = format!(r#"{{"orderId":{order},"userId":{user},"amount":{AMOUNT}}}"#);
    Event {
        id: EventId::stored(format!("bench-{order}")),
        aggregate: Aggregate { kind: Some("order".into()), id: Some(order.to_string()), version: None },
        event_type: "OrderPaid".into(),
        business_key: None,
        payload: Some(payload.into()),
        headers: Vec::new(),
        destination: None,
        route_key: None,
        created_at_micros: None,
    }
}

/// Counts processed deliveries and signals when `wanted` is reached.
#[derive(Debug)]
struct Counter {
    processed: AtomicU64,
    wanted: u64,
    complete: Notify,
}

impl Observe for Counter {
    fn processed(&self, observation: &Observation<'_>) {
        if observation.result.is_ok() && self.processed.fetch_add(1, Ordering::Relaxed) + 1 == self.wanted {
            self.complete.notify_one();
        }
    }
}

/// A source whose first delivery has arrived, so that connecting and joining a group are not measured.
struct Joined {
    first: Option<Delivery<AnyReceipt>>,
    source: AnySource,
}

impl Source for Joined {
    type Receipt = AnyReceipt;

    async fn next(&mut self) -> Option<Delivery<AnyReceipt>> {
        if self.first.is_some() { self.first.take() } else { self.source.next().await }
    }

    async fn stop(&mut self) {
        self.source.stop().await;
    }

    async fn close(self) {
        self.source.close().await;
    }
}

/// Consumes all deliveries and returns the elapsed time.
async fn drain(
    scratch: &Scratch,
    consumer: AnyConsumer,
    filter: &Arc<AnyFilter>,
    batching: Batching,
    deliveries: u64,
) -> anyhow::Result<Duration> {
    let counter =
        Arc::new(Counter { processed: AtomicU64::new(0), wanted: deliveries, complete: Notify::new() });
    let mut source = scratch.queue.source(batching.prefetch).await?;
    let first = tokio::time::timeout(DEADLINE, source.next()).await.context("no message was delivered")?;

    let reader = Reader::from_source(NAME, Joined { first, source });
    let mut consumer = ConsumerSpec::new(reader, consumer, settings(batching));
    consumer.observer = Some(counter.clone());
    let mut inbox = InboxSpec::new(scratch.inbox()?, vec![consumer], Pauses::none());
    inbox.filter = SharedFilter::new(Arc::clone(filter));
    let mut spec = ServiceSpec::new(ProcessClock::start(), Arc::new(Registry::default()));
    spec.inbox = Some(inbox);

    let (trigger, asked) = shutdown();
    let started = Instant::now();
    let service = start_service(spec, asked).await?;
    if tokio::time::timeout(DEADLINE, counter.complete.notified()).await.is_err() {
        bail!(
            "only {} of {deliveries} deliveries were processed within {DEADLINE:?}",
            counter.processed.load(Ordering::Relaxed)
        );
    }
    let elapsed = started.elapsed();

    trigger.request();
    service.join_all().await?;
    Ok(elapsed)
}

fn settings(batching: Batching) -> ConsumerSettings {
    ConsumerSettings {
        workers: batching.workers,
        batch: batching.batch,
        batch_bytes: 4 << 20,
        linger: Duration::from_millis(5),
        attempts_max: 5,
        retry_delay: Duration::from_secs(1),
        gap_wait: Duration::from_mins(1),
        on_conflict: ConflictPolicy::RecordAndAck,
        publish_deadline: Duration::from_secs(15),
    }
}

/// Returns the consumer that awards points, built as if a config file declared it.
fn declared(name: &str) -> anyhow::Result<AnyConsumer> {
    let binding = |pointer: &str| Binding {
        source: BindingSource::Pointer(pointer.into()),
        value_type: ValueType::Integer,
        required: true,
    };
    let bindings = Bindings::new(BTreeMap::from([
        ("order_id".to_owned(), binding("/orderId")),
        ("user_id".to_owned(), binding("/userId")),
        ("amount".to_owned(), binding("/amount")),
    ]))?;
    let compared = |name: &str| ComparedBinding { column: name.into(), binding: name.into() };
    let comparison = DeclaredComparison::Columns(vec![compared("user_id"), compared("amount")]);
    let statement = Statement::parse(AWARD, bindings.known_names(), ExpectRows::Exactly(1))?;
    let key = KeyTemplate::parse("order:{order_id}:paid")?;
    let consumer = DeclaredConsumer::new(name, key, bindings, comparison, vec![statement]);
    consumer
        .map(|consumer| sql_consumer(Arc::new(consumer)))
        .map_err(|problems| anyhow::anyhow!("the benchmark's consumer is invalid: {problems:?}"))
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct OrderPaid {
    order_id: i64,
    user_id: i64,
    amount: i64,
}

/// Returns the equivalent of [`declared`] with a Rust handler.
fn rust_consumer(
    inbox: &Inbox<consign_store::Inbox>,
) -> impl Interpret<Transaction, Handler: Send + Sync> + use<> + 'static {
    let award = AWARD.replace(":amount", "?").replace(":user_id", "?");
    let award: Arc<str> = award.into();
    inbox
        .consumer::<OrderPaid>("bench")
        .key(|event| format!("order:{}:paid", event.payload.order_id))
        .compare(|event| {
            vec![column("user_id", event.payload.user_id), column("amount", event.payload.amount)]
        })
        .handle(move |tx, event| {
            let award = Arc::clone(&award);
            Box::pin(async move {
                let values = [event.payload.amount.into(), event.payload.user_id.into()];
                match tx.execute(&award, &values).await? {
                    1 => Ok(()),
                    rows => {
                        Err(HandlerError::Refused(format!("the update changed {rows} accounts instead of 1")))
                    }
                }
            })
        })
}
