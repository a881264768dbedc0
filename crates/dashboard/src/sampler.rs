//! Polls databases and brokers for metrics that a process cannot count itself, such as the backlog. Scrapes read
//! the resulting gauges, and run no query. The polls also report unavailable servers, and missing tables and
//! queues, to the readiness check.
//!
//! A *sampler* is a task that runs a list of `Poll`s against one server. Each database with outboxes has one, as do
//! the inbox and each broker with consumers. A poll runs less often if its query is slow or its outbox is idle, and
//! more often while the table or queue that it checks is not ready.
//!
//! A query returns its numbers in the order of its poll's gauges, so `poll_stores` and `poll_brokers` must agree
//! with `GaugeQuery::read_gauges` on that order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign::metrics::catalog::{
    APPEND_ONLY_ROWS, BLOCKED_AGGREGATES, DEAD_QUEUE_MESSAGES, EFFECTS_OPEN, EVENTS, FAILING_EVENTS,
    FREE_PARTITIONS, INBOX_OPEN, OLDEST_PENDING, OTHER_QUEUE_MESSAGES, QUEUE_CONSUMERS, QUEUE_MESSAGES,
    QUEUE_PARTITIONS, UNROUTED_EVENTS,
};
use consign::metrics::{Gauge, Metric};
use consign::partitions::RelayOutbox;
use consign_broker::admin::DepthCounter;
use consign_broker::admin::QueueRefusal;
use consign_config::parts::Broker;
use consign_config::{Config, ConsumerConfig, OutboxConfig, unhandled_name};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_operations::dead::dead_letter_queues;
use consign_operations::external::{DeadQueue, dead_queues};
use consign_operations::readiness::{broker_part, queue_part};
use consign_operations::stuck::{self, Cause};
use consign_operations::{blockers, push};
use consign_store::operators::clock::database_time;
use consign_store::outbox::relay::idle::quiet_since;
use consign_store::status::{OpenDeliveries, UnsentRows};
use consign_store::{Inbox, Intake, OrderedOutbox, Outbox, SourceTable};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Dashboard, HOME, INBOX, lock, real, store_of};

/// A broker that takes longer to count a queue is unavailable. Readiness depends on the answer, so this is shorter
/// than the default timeout of a command's lookup.
const BROKER_TIMEOUT: Duration = Duration::from_secs(15);
/// The usual delay, with which a query uses at most about 1% of a connection.
const DELAY: PollDelay = PollDelay { min: Duration::from_secs(5), query_time_factor: 100 };
/// The shorter delay while a part is not ready, because a deployment may be waiting for readiness.
const DELAY_UNREADY: PollDelay = PollDelay { min: Duration::from_secs(1), query_time_factor: 1 };

/// A poll that found only zeros is skipped while its outbox has no work. It still runs after this delay times the
/// number of the process's outboxes, or after `QUIET_DELAY_MAX` if that is shorter.
const QUIET_DELAY_PER_OUTBOX: Duration = Duration::from_secs(1);
const QUIET_DELAY_MAX: Duration = Duration::from_mins(5);

/// Rows of each kind read to count stuck events. Commands read more, because they do not poll.
const STUCK_ROWS_MAX: u32 = 1_000;

/// The kinds of unresolved records in the inbox: dead letters, conflicts and parked messages.
const INBOX_KINDS: [&str; 3] = ["dead", "conflict", "parked"];
/// Maximum number of waiting rows that are counted in a source table.
const SOURCE_ROWS_MAX: u32 = 100_000;
/// A queue's messages, consumers, lagging partitions and partitions with lost records.
const GAUGES_PER_QUEUE: usize = 4;

/// A periodic query and the gauges that receive its results.
struct Poll {
    query: GaugeQuery,
    /// One gauge per value of the result, in order.
    gauges: Vec<Arc<Gauge>>,
    due: Instant,
    pace: PollPace,
    /// When the last query began, if it has found only zeros.
    zero_at: Option<Instant>,
}

/// The delay between two polls: the query's duration times `query_time_factor`, but at least `min`.
#[derive(Clone, Copy)]
struct PollDelay {
    min: Duration,
    query_time_factor: u32,
}

/// Slows polling down when queries are slow.
#[derive(Default)]
struct PollPace {
    previous_query_time: Duration,
}

impl PollPace {
    /// Returns the delay until the next poll. Uses the faster of the last two queries, because a single 2 s
    /// stall would otherwise leave a gauge stale for 200 s.
    fn next_poll_delay(&mut self, took: Duration, delay: PollDelay) -> Duration {
        let before = std::mem::replace(&mut self.previous_query_time, took);
        delay.min.max(took.min(before) * delay.query_time_factor)
    }
}

enum GaugeQuery {
    /// Reads the age of the oldest event that is due. The string is the outbox name.
    OldestPending(Outbox, String),
    /// Counts events by status, and then the rows of a source table by state. The config is set if the outbox
    /// holds pushes, whose dead letters belong to their consumers.
    Unsent(Outbox, Option<Box<(Intake, SourceTable)>>, Option<Arc<Config>>),
    /// Counts the named outbox's unrouted events, then its failing events per destination.
    Stuck(Outbox, String, Arc<Dashboard>),
    /// Counts the HTTP calls that are in doubt, and those executed twice. The string is the provider name.
    Effects(Outbox, String, Arc<Config>),
    /// Counts the partitions without a relay, and the aggregates that a DEAD event blocks.
    Order(OrderedOutbox),
    /// Counts the dead letters, conflicts and parked messages of the named consumers, and then the blocked aggregates of
    /// those in the config.
    Open(Inbox, Vec<String>, Arc<Config>),
    /// Asks a broker about the queues of these consumers. The set has the queues that it last refused to count.
    Queues(Box<dyn DepthCounter>, Vec<ConsumerConfig>, BTreeSet<String>),
}

/// Why a query failed. Only `Unavailable` counts as an outage.
enum GaugeError {
    Unavailable,
    /// A table is missing, incompatible or forbidden.
    BadSchema,
    /// The query timed out, a table is locked, or a row cannot be read.
    Failed,
}

impl From<StoreError> for GaugeError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(_) | StoreError::CommitUnknown(_) => Self::Unavailable,
            StoreError::Schema(_) => Self::BadSchema,
            StoreError::Contended(_) | StoreError::Data(_) | StoreError::Mismatch(_) => Self::Failed,
        }
    }
}

/// Spawns one polling task per database, and one for the inbox. `outboxes` are the open outboxes, in the order of
/// the config.
pub fn poll_stores(
    config: &Config,
    outboxes: &[(String, RelayOutbox)],
    inbox: Option<&Inbox>,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) {
    let mut polls: BTreeMap<String, Vec<Poll>> = BTreeMap::new();
    for (outbox, (name, opened)) in config.outboxes.iter().zip(outboxes) {
        let of_outbox = outbox_polls(config, outbox, name, opened, dashboard);
        polls.entry(store_of(outbox)).or_default().extend(of_outbox);
    }

    if let Some(inbox) = inbox {
        let consumers = list_consumer_names(config);
        let open = consumers.iter().flat_map(|consumer| {
            INBOX_KINDS
                .map(|kind| dashboard.registry.gauge(INBOX_OPEN, &[("consumer", consumer), ("kind", kind)]))
        });
        let blocked = dashboard
            .config
            .consumers
            .iter()
            .map(|it| dashboard.registry.gauge(BLOCKED_AGGREGATES, &[("consumer", it.consumer.name())]));
        let open = open.chain(blocked).collect();
        let query = GaugeQuery::Open(inbox.clone(), consumers, Arc::clone(&dashboard.config));
        start(HOME.into(), INBOX, vec![Poll::new(query, open)], dashboard, tasks);
    }
    for (store, polls) in polls {
        start(store.clone(), &store, polls, dashboard, tasks);
    }
}

fn outbox_polls(
    config: &Config,
    outbox: &OutboxConfig,
    name: &str,
    opened: &RelayOutbox,
    dashboard: &Arc<Dashboard>,
) -> Vec<Poll> {
    let gauge = |metric: Metric, labels: &[(&'static str, &str)]| dashboard.registry.gauge(metric, labels);
    let own = ("outbox", name);
    let events = ["new", "sending", "dead"].map(|status| gauge(EVENTS, &[own, ("status", status)]));
    let oldest = GaugeQuery::OldestPending(opened.table().clone(), name.to_owned());
    let mut polls = vec![Poll::new(oldest, vec![gauge(OLDEST_PENDING, &[own])])];

    // A source table has four more gauges: its unsent rows, those that wait for `consign adopt`, those that
    // the relay skips because it cannot read or change them, and those that another program deleted.
    let source = outbox.source.clone().map(|it| Box::new((opened.table().intake(it.clone()), it)));
    let states =
        ["waiting", "not_adopted", "passed_by", "deleted_by_others"].iter().filter(|_| source.is_some());
    let rows = states.map(|state| gauge(APPEND_ONLY_ROWS, &[own, ("state", state)]));
    let gauges = events.into_iter().chain(rows).collect();
    let pushes = config.push_outbox().filter(|it| it.name == name).map(|_| Arc::clone(&dashboard.config));
    polls.push(Poll::new(GaugeQuery::Unsent(opened.table().clone(), source, pushes), gauges));

    let failing =
        config.destinations.keys().map(|to| gauge(FAILING_EVENTS, &[("destination", to.as_str()), own]));
    let stuck = std::iter::once(gauge(UNROUTED_EVENTS, &[own])).chain(failing).collect();
    polls.push(Poll::new(
        GaugeQuery::Stuck(opened.table().clone(), name.to_owned(), Arc::clone(dashboard)),
        stuck,
    ));

    for (provider, _) in config.providers() {
        let open = ["doubtful", "doubled"]
            .map(|kind| gauge(EFFECTS_OPEN, &[("destination", provider.as_str()), ("kind", kind), own]));
        let query =
            GaugeQuery::Effects(opened.table().clone(), provider.to_string(), Arc::clone(&dashboard.config));
        polls.push(Poll::new(query, open.into()));
    }

    let ordered = match opened {
        RelayOutbox::Ordered(ordered, _) => Some(ordered),
        RelayOutbox::Exclusive(leader) => leader.source_outbox().and_then(|source| source.ordered()),
        RelayOutbox::Competing(_) => None,
    };
    if let Some(ordered) = ordered {
        let order = [FREE_PARTITIONS, BLOCKED_AGGREGATES].map(|metric| gauge(metric, &[own]));
        polls.push(Poll::new(GaugeQuery::Order(ordered.clone()), order.into()));
    }
    polls
}

/// Spawns one polling task per broker that consumers read from. Fails if a broker URL is invalid.
pub fn poll_brokers(
    config: &Config,
    broker: &Broker,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let mut queues: BTreeMap<_, Vec<ConsumerConfig>> = BTreeMap::new();
    for consumer in &config.consumers {
        queues.entry(&consumer.source).or_default().push(consumer.clone());
    }

    for (source, queues) in queues {
        let Some(counter) = broker.counter(config, source)? else { continue };
        let gauges = queues.iter().flat_map(|ConsumerConfig { consumer, .. }| {
            let own = ("consumer", consumer.name());
            let registry = &dashboard.registry;
            let partitions =
                ["late", "lost"].map(|state| registry.gauge(QUEUE_PARTITIONS, &[own, ("state", state)]));
            [QUEUE_MESSAGES, QUEUE_CONSUMERS]
                .map(|metric| registry.gauge(metric, &[own]))
                .into_iter()
                .chain(partitions)
        });
        let gauges = gauges.collect();
        let poll = Poll::new(GaugeQuery::Queues(counter, queues, BTreeSet::new()), gauges);
        let place = broker_part(source.as_str());
        start(place.clone(), &place, vec![poll], dashboard, tasks);
    }
    Ok(())
}

/// Returns the dead-letter queues and the declared queues that no consumer of the config reads.
pub(crate) fn list_other_queues(config: &Config, destination: &DestinationName) -> BTreeSet<String> {
    let declared = config.destinations.get(destination).map(|it| it.queue_names()).unwrap_or_default();
    let is_read =
        |queue: &str| config.consumers.iter().any(|it| it.source == *destination && it.queue == queue);
    let senders =
        config.consumers.iter().filter(|it| it.dead_letter.iter().any(|to| to.destination == *destination));
    let unread = declared.into_iter().filter(|queue| !is_read(queue)).map(str::to_owned);
    let of_broker =
        dead_queues(config).filter(|it| it.consumer.source == *destination).map(|it| it.name.into());
    unread.chain(senders.flat_map(|consumer| dead_letter_queues(config, consumer))).chain(of_broker).collect()
}

/// Returns the queues of one broker that [`poll_other_queues`] polls, each with the gauges of its depth.
fn other_gauges(dashboard: &Dashboard, destination: &DestinationName) -> BTreeMap<String, Vec<Arc<Gauge>>> {
    let Dashboard { config, registry, .. } = dashboard;
    let mut gauges: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for queue in list_other_queues(config, destination) {
        let gauge =
            registry.gauge(OTHER_QUEUE_MESSAGES, &[("destination", destination.as_str()), ("queue", &queue)]);
        gauges.entry(queue).or_default().push(gauge);
    }
    for consumer in config.consumers.iter().filter(|it| it.source == *destination) {
        let dead = DeadQueue::of(config, consumer).map(|queue| (DEAD_QUEUE_MESSAGES, queue.name));
        // A relay does not run `poll_brokers`, and may be the only process.
        let backlog = (consumer.is_external() && !dashboard.watches_inbox)
            .then_some((QUEUE_MESSAGES, consumer.queue.as_str()));
        for (metric, queue) in dead.into_iter().chain(backlog) {
            let gauge = registry.gauge(metric, &[("consumer", consumer.consumer.name())]);
            gauges.entry(queue.into()).or_default().push(gauge);
        }
    }
    gauges
}

/// Polls the depth of dead-letter queues and of queues that other services read. It never affects readiness.
pub fn poll_other_queues(
    broker: &Broker,
    dashboard: &Dashboard,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    for name in dashboard.config.destinations.keys() {
        let queues =
            other_gauges(dashboard, name).into_iter().map(|(queue, gauges)| (gauges, queue, Instant::now()));
        let mut queues: Vec<_> = queues.collect();
        if !queues.is_empty()
            && let Some(mut counter) = broker.counter(&dashboard.config, name)?
        {
            tasks.spawn(async move {
                let mut pace = PollPace::default();
                loop {
                    let started = Instant::now();
                    let mut is_available = true;
                    for (gauges, queue, due) in queues.iter_mut().filter(|(.., due)| *due <= started) {
                        let counted = match counter.read_depth(queue).await {
                            Err(error) if error.is::<QueueRefusal>() => Ok(None),
                            counted => counted,
                        };
                        // A broker logs each request for a queue that is missing or forbidden.
                        if matches!(counted, Ok(None)) {
                            *due = started + Duration::from_mins(1);
                        }
                        is_available &= counted.is_ok();
                        let depth = counted.ok().flatten().map(|depth| real(depth.messages));
                        for gauge in gauges {
                            gauge.set(depth);
                        }
                    }

                    // Timeouts must not delay the first poll after an outage.
                    sleep(if is_available {
                        pace.next_poll_delay(started.elapsed(), DELAY)
                    } else {
                        DELAY.min
                    })
                    .await;
                }
            });
        }
    }
    Ok(())
}

/// Returns the consumer names, plus the names under which shared queues store unhandled messages.
fn list_consumer_names(config: &Config) -> Vec<String> {
    let names = config.consumers.iter().map(|consumer| consumer.consumer.name().to_owned());
    let filtering_by_type = config.consumers.iter().filter(|consumer| !consumer.events.is_empty());
    let mut names: Vec<String> = names
        .chain(filtering_by_type.map(|consumer| unhandled_name(&consumer.source, &consumer.queue)))
        .collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Spawns a sampler. `place` names its database or broker in the readiness check. The sampler has a name of its
/// own, because the inbox and the outboxes can share a database.
fn start(
    place: String,
    sampler_name: &str,
    polls: Vec<Poll>,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) {
    let dashboard = Arc::clone(dashboard);
    let sampler_name = sampler_name.to_owned();
    tasks.spawn(async move {
        let polling = poll_periodically(&place, &sampler_name, polls, &dashboard);
        dashboard.health.with_heartbeat(format!("sampler of {sampler_name}"), polling).await;
    });
}

/// Polls one database or broker, one query at a time.
async fn poll_periodically(place: &str, sampler_name: &str, mut polls: Vec<Poll>, dashboard: &Dashboard) {
    loop {
        let mut is_available = true;
        let outboxes = u32::try_from(dashboard.latest_config().outboxes.len()).unwrap_or(u32::MAX);
        let quiet_delay = (QUIET_DELAY_PER_OUTBOX * outboxes).min(QUIET_DELAY_MAX);
        for poll in polls.iter_mut().filter(|poll| poll.due <= Instant::now()) {
            if poll.is_still_zero(quiet_delay) {
                poll.due = Instant::now() + DELAY.min;
                continue;
            }
            is_available = poll.run(dashboard).await;
            if !is_available {
                break;
            }
        }
        if !is_available {
            // Clear the stale values, and repeat all queries as soon as the server is back.
            polls.iter_mut().for_each(Poll::clear);
        }
        dashboard.record_poll(place, sampler_name, is_available);
        let due = polls.iter().map(|poll| poll.due).min();
        sleep_until(due.expect("every sampler has at least one query")).await;
    }
}

impl Poll {
    fn new(query: GaugeQuery, gauges: Vec<Arc<Gauge>>) -> Self {
        Self { query, gauges, due: Instant::now(), pace: PollPace::default(), zero_at: None }
    }

    /// Returns whether the outbox has had no work since a query found only zeros, less than `longest` ago.
    fn is_still_zero(&self, longest: Duration) -> bool {
        let outbox = match &self.query {
            GaugeQuery::OldestPending(outbox, _)
            | GaugeQuery::Unsent(outbox, ..)
            | GaugeQuery::Stuck(outbox, ..)
            | GaugeQuery::Effects(outbox, ..) => outbox,
            // A partition can lose its relay while the outbox is idle, so a poll that counts partitions always
            // runs.
            GaugeQuery::Order(ordered) if ordered.settings().partitions == 0 => ordered.outbox(),
            GaugeQuery::Order(_) | GaugeQuery::Open(..) | GaugeQuery::Queues(..) => return false,
        };
        self.zero_at.zip(quiet_since(outbox)).is_some_and(|(zero_at, idle_since)| {
            idle_since <= zero_at.into_std() && zero_at.elapsed() < longest
        })
    }

    /// Updates the gauges and schedules the next poll. Returns `false` if the server is unavailable.
    async fn run(&mut self, dashboard: &Dashboard) -> bool {
        let started = Instant::now();
        let answer = self.query.read_gauges().await;
        if matches!(answer, Err(GaugeError::Unavailable)) {
            return false;
        }
        let delay = if self.query.report_readiness(&answer, dashboard) { DELAY } else { DELAY_UNREADY };
        // After a failed query, all its gauges become unknown.
        let numbers = answer.unwrap_or_default().into_iter().chain(std::iter::repeat(None));
        self.gauges.iter().zip(numbers).for_each(|(gauge, number)| gauge.set(number));
        self.zero_at = self.gauges.iter().all(|gauge| gauge.get() == Some(0.0)).then_some(started);
        self.due = Instant::now() + self.pace.next_poll_delay(started.elapsed(), delay);
        true
    }

    fn clear(&mut self) {
        self.zero_at = None;
        self.gauges.iter().for_each(|gauge| gauge.set(None));
        self.due = Instant::now() + DELAY_UNREADY.min;
    }
}

impl GaugeQuery {
    /// Returns a value for each gauge of the query's poll.
    async fn read_gauges(&mut self) -> Result<Vec<Option<f64>>, GaugeError> {
        Ok(match self {
            Self::OldestPending(outbox, _) => {
                vec![Some(outbox.oldest_pending().await?.unwrap_or_default().as_secs_f64())]
            }
            Self::Unsent(outbox, source, pushes) => {
                let UnsentRows { new, sending, mut dead } = outbox.unsent().await?;
                if let (Some(config), 1..) = (pushes, dead) {
                    dead = push::count(config, outbox, "DEAD").await?.events;
                }

                let Some((source, table)) = source.as_deref() else {
                    return Ok([new, sending, dead].map(number).into());
                };
                let rows = source.status(SOURCE_ROWS_MAX).await?;
                let deleted = outbox.deleted_by_others(table).await?;
                let not_adopted =
                    if rows.adopted.is_none() && table.is_append_only() { rows.waiting } else { 0 };
                [new + rows.waiting, sending, dead, rows.waiting, not_adopted, rows.passed_by, deleted]
                    .map(number)
                    .into()
            }
            // Besides the counts, this stores the groups for the events page.
            Self::Stuck(outbox, name, dashboard) => {
                let config = dashboard.latest_config();
                let stuck = stuck::events(&config, outbox, STUCK_ROWS_MAX).await;
                let mut shown = stuck.clone().unwrap_or_default();
                if let Err(error) = &stuck {
                    shown.failure = Some(format!("the stuck events cannot be read: {error}"));
                }
                lock(&dashboard.stuck).insert(name.clone(), shown);
                let stuck = stuck?;
                let failing = config.destinations.keys().map(|to| (Cause::Failed, Some(to.as_str())));
                let kinds = std::iter::once((Cause::NoRoute, None)).chain(failing);
                kinds.map(|(cause, target)| number(stuck.count(cause, target))).collect()
            }
            Self::Effects(outbox, provider, config) => {
                let open = push::open_calls(config, outbox, provider, Duration::ZERO, 0).await?;
                [open.doubtful, open.doubled].map(number).into()
            }
            Self::Order(ordered) => {
                let status = ordered.order_status().await?;
                vec![number(status.free), number(status.blocked.len() as u64)]
            }
            Self::Open(inbox, consumers, config) => count_open(config, inbox, consumers).await?,
            Self::Queues(counter, consumers, refused) => {
                refused.clear();
                let mut numbers = Vec::new();
                for ConsumerConfig { queue, .. } in &*consumers {
                    let counted = match timeout(BROKER_TIMEOUT, counter.read_depth(queue)).await {
                        Ok(Ok(counted)) => counted,
                        Ok(Err(error)) if error.is::<QueueRefusal>() => {
                            refused.insert(queue.clone());
                            None
                        }
                        Ok(Err(_)) | Err(_) => return Err(GaugeError::Unavailable),
                    };
                    numbers.push(counted.and_then(|queue| number(queue.messages)));
                    numbers.push(counted.and_then(|queue| queue.consumers).and_then(number));
                    numbers.extend(
                        counted
                            .and_then(|queue| queue.partitions)
                            .map_or([None; 2], |counts| counts.map(number)),
                    );
                }
                numbers
            }
        })
    }

    /// Updates readiness from the query's result, and returns whether the affected parts are ready.
    fn report_readiness(&self, answer: &Result<Vec<Option<f64>>, GaugeError>, dashboard: &Dashboard) -> bool {
        let health = &dashboard.health;
        match self {
            Self::OldestPending(_, outbox) => {
                let bad_schema = matches!(answer, Err(GaugeError::BadSchema));
                let why = "its table is missing or incompatible; run `consign doctor`";
                health.report(&format!("outbox {outbox}"), bad_schema.then_some(why));
                !bad_schema
            }
            Self::Queues(_, consumers, refused) => {
                let numbers = answer.as_deref().unwrap_or_default();
                let mut is_ready = true;
                let queues = consumers.iter().zip(numbers.chunks(GAUGES_PER_QUEUE));
                // This process can do its work while another service is down.
                for (ConsumerConfig { consumer, queue, .. }, numbers) in
                    queues.filter(|(it, _)| !it.is_external())
                {
                    // A queue's first two numbers are its messages and its consumers.
                    let problem = match numbers {
                        [None, ..] if refused.contains(queue) => {
                            Some("is inaccessible; run `consign status`")
                        }
                        [None, ..] => Some("does not exist"),
                        // `consign dashboard` reads no queue, so the consumer is that of another process.
                        [_, Some(readers), ..] if *readers < 1.0 && !dashboard.only_observes => {
                            Some("has no consumer")
                        }
                        _ => None,
                    };
                    health.report(&queue_part(consumer.name()), problem);
                    is_ready &= problem.is_none();
                }
                is_ready
            }
            Self::Unsent(..) | Self::Stuck(..) | Self::Effects(..) | Self::Order(_) | Self::Open(..) => true,
        }
    }
}

/// Counts the [`INBOX_KINDS`] of each of `consumers`, and then the aggregates that each consumer's dead letters block.
async fn count_open(
    config: &Config,
    inbox: &Inbox,
    consumers: &[String],
) -> Result<Vec<Option<f64>>, StoreError> {
    if !config.has_inbox() {
        // `migrate` has not created the tables, but the readiness check still needs an answer from the database.
        return database_time(inbox.database()).await.map(|_| Vec::new());
    }

    let open = inbox.open_deliveries().await?;
    let dead_pushes = match inbox.pushes() {
        Some(outbox) => push::count(config, outbox, "DEAD").await?.pushes,
        None => BTreeMap::new(),
    };
    let of = |consumer: &str, kind: &str| {
        let is_it = |open: &&OpenDeliveries| open.consumer == consumer && open.kind == kind;
        let pushes = dead_pushes.get(consumer).filter(|_| kind == "dead");
        open.iter().find(is_it).map_or(0, |open| open.deliveries) + pushes.unwrap_or(&0)
    };
    let mut numbers: Vec<Option<f64>> =
        consumers.iter().flat_map(|consumer| INBOX_KINDS.map(|kind| number(of(consumer, kind)))).collect();

    // If this slower query fails, only its own gauges become unknown.
    let has_parked = open.iter().any(|it| it.kind == "parked");
    let found = if has_parked { blockers::read(config, inbox).await } else { Ok(Vec::new()) };
    if let Ok(found) = found {
        for consumer in &config.consumers {
            let own = found.iter().filter(|it| it.is_dead && it.consumer == consumer.consumer.name());
            numbers.push(number(own.count() as u64));
        }
    }
    Ok(numbers)
}

#[expect(clippy::unnecessary_wraps, reason = "gauges take numbers that may be unknown")]
const fn number(count: u64) -> Option<f64> {
    Some(real(count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polling_slows_down_for_slow_queries_but_not_for_one_stall() {
        let mut pace = PollPace::default();

        let delays = [10, 2_000, 10, 2_000, 3_000, 3_000, 10]
            .map(|millis| pace.next_poll_delay(Duration::from_millis(millis), DELAY).as_secs());

        assert_eq!(delays, [5, 5, 5, 5, 200, 300, 5]);
    }
}
