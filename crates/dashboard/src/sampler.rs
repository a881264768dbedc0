//! Asks databases and brokers for what no process can count by itself. The same answers serve everybody who asks the process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consign::metrics::catalog::{
    BLOCKED_AGGREGATES, EFFECTS_OPEN, EVENTS, FAILING_EVENTS, FREE_PARTITIONS, INBOX_OPEN, OLDEST_PENDING,
    QUEUE_CONSUMERS, QUEUE_MESSAGES, UNROUTED_EVENTS,
};
use consign::metrics::{Gauge, Metric};
use consign::partitions::RelayOutbox;
use consign_config::parts::{AnyQueueCounter, Broker};
use consign_config::{Config, strays};
use consign_core::ports::StoreError;
use consign_operations::stuck::{self, Cause};
use consign_store::status::{OpenDeliveries, UnsentRows};
use consign_store::{Inbox, OrderedOutbox, Outbox};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::health::Health;
use super::{Dashboard, HOME, lock, real, store_of};

/// How long a question rests at least, and how many times as long as its answers take: asking costs about a hundredth of a
/// connection at most.
const REST: (Duration, u32) = (Duration::from_secs(5), 100);
/// The same while something is not ready, which does not last, and which a deployment waits for.
const REST_UNREADY: (Duration, u32) = (Duration::from_secs(1), 1);

/// Stuck events are counted among this many rows of each kind. Commands read more, since they ask only once.
const SAMPLED_MAX: u32 = 1_000;

/// What waits in the consumer's database.
const KINDS: [&str; 3] = ["dead", "conflict", "parked"];

/// What to ask, and where the answer goes.
struct Question {
    ask: Ask,
    /// One for each number of the answer, in its order.
    gauges: Vec<Arc<Gauge>>,
    due: Instant,
    pace: Pace,
}

/// How long the answer before took.
#[derive(Default)]
struct Pace(Duration);

impl Pace {
    /// The rest after an answer. The quicker of the last two counts: one stall of 2 s would leave a gauge stale for 200.
    fn rest(&mut self, took: Duration, (least, times): (Duration, u32)) -> Duration {
        let before = std::mem::replace(&mut self.0, took);
        least.max(took.min(before) * times)
    }
}

enum Ask {
    /// Of the outbox with this name.
    OldestPending(Outbox, String),
    Unsent(Outbox),
    /// Of the outbox with this name: events without a route, then the failing events of each destination.
    Stuck(Outbox, String, Arc<Dashboard>),
    /// At the provider with this name.
    Effects(Outbox, String),
    Order(OrderedOutbox),
    /// Of these consumers.
    Open(Inbox, Vec<String>),
    /// Of these consumers, each with its queue.
    Queues(AnyQueueCounter, Vec<(String, String)>),
}

/// Why there are no numbers.
enum Silence {
    /// The database or the broker does not answer.
    Away,
    /// A table does not fit.
    Misfit,
    /// It took too long, or somebody has locked the table.
    GaveUp,
}

impl From<StoreError> for Silence {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(_) | StoreError::CommitUnknown(_) => Self::Away,
            StoreError::Schema(_) => Self::Misfit,
            StoreError::Contended(_) | StoreError::Data(_) | StoreError::Mismatch(_) => Self::GaveUp,
        }
    }
}

/// Starts asking the databases, in a task for each.
pub fn ask_stores(
    config: &Config,
    outboxes: &[(String, RelayOutbox)],
    inbox: Option<&Inbox>,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) {
    let mut questions: BTreeMap<String, Vec<Question>> = BTreeMap::new();
    let gauge = |metric: Metric, labels: &[(&'static str, &str)]| dashboard.registry.gauge(metric, labels);
    for (outbox, (name, opened)) in config.outboxes.iter().zip(outboxes) {
        let own = ("outbox", name.as_str());
        let events = ["new", "sending", "dead"].map(|status| gauge(EVENTS, &[own, ("status", status)]));
        let of_store = questions.entry(store_of(outbox)).or_default();
        let oldest = Ask::OldestPending(opened.table().clone(), name.clone());
        of_store.push(Question::new(oldest, vec![gauge(OLDEST_PENDING, &[own])]));
        of_store.push(Question::new(Ask::Unsent(opened.table().clone()), events.into()));
        let failing =
            config.destinations.keys().map(|to| gauge(FAILING_EVENTS, &[("destination", to.as_str()), own]));
        let stuck = std::iter::once(gauge(UNROUTED_EVENTS, &[own])).chain(failing).collect();
        of_store.push(Question::new(
            Ask::Stuck(opened.table().clone(), name.clone(), Arc::clone(dashboard)),
            stuck,
        ));
        for (provider, _) in config.providers() {
            let open = ["doubtful", "doubled"]
                .map(|kind| gauge(EFFECTS_OPEN, &[("destination", provider.as_str()), ("kind", kind), own]));
            of_store
                .push(Question::new(Ask::Effects(opened.table().clone(), provider.to_string()), open.into()));
        }
        if let RelayOutbox::Ordered(ordered, _) = opened {
            let order = [FREE_PARTITIONS, BLOCKED_AGGREGATES].map(|metric| gauge(metric, &[own]));
            of_store.push(Question::new(Ask::Order(ordered.clone()), order.into()));
        }
    }
    if let Some(inbox) = inbox {
        let consumers = consumers(config);
        let open = consumers.iter().flat_map(|consumer| {
            KINDS.map(|kind| gauge(INBOX_OPEN, &[("consumer", consumer), ("kind", kind)]))
        });
        let open = open.collect();
        let ask = Ask::Open(inbox.clone(), consumers);
        questions.entry(HOME.into()).or_default().push(Question::new(ask, open));
    }
    for (store, questions) in questions {
        start(store, questions, dashboard, tasks);
    }
}

/// Starts asking the brokers that consumers read from, in a task for each.
///
/// # Errors
/// A broker's url cannot be used.
pub fn ask_brokers(
    config: &Config,
    broker: &Broker,
    dashboard: &Arc<Dashboard>,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    let mut queues: BTreeMap<_, Vec<(String, String)>> = BTreeMap::new();
    for consumer in &config.consumers {
        let name = consumer.consumer.name().to_owned();
        queues.entry(&consumer.source).or_default().push((name, consumer.queue.clone()));
    }
    for (source, queues) in queues {
        let Some(counter) = broker.queue_counter(config, source)? else { continue };
        let gauges = queues.iter().flat_map(|(consumer, _)| {
            let own = [("consumer", consumer.as_str())];
            [QUEUE_MESSAGES, QUEUE_CONSUMERS].map(|metric| dashboard.registry.gauge(metric, &own))
        });
        let gauges = gauges.collect();
        let question = Question::new(Ask::Queues(counter, queues), gauges);
        start(format!("destination.{source}"), vec![question], dashboard, tasks);
    }
    Ok(())
}

/// Who may have deliveries that are not done with: consumers, and queues whose consumers choose by event type.
fn consumers(config: &Config) -> Vec<String> {
    let names = config.consumers.iter().map(|consumer| consumer.consumer.name().to_owned());
    let choosing = config.consumers.iter().filter(|consumer| !consumer.events.is_empty());
    let mut names: Vec<String> =
        names.chain(choosing.map(|consumer| strays(&consumer.source, &consumer.queue))).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn start(place: String, questions: Vec<Question>, dashboard: &Arc<Dashboard>, tasks: &mut JoinSet<()>) {
    let dashboard = Arc::clone(dashboard);
    tasks.spawn(async move {
        let name = format!("sampler of {place}");
        dashboard.health.turning(name, sample(&place, questions, &dashboard)).await;
    });
}

/// Asks one database or broker, a question at a time.
async fn sample(place: &str, mut questions: Vec<Question>, dashboard: &Dashboard) {
    loop {
        let mut answers = true;
        for question in questions.iter_mut().filter(|question| question.due <= Instant::now()) {
            answers = question.is_answered(&dashboard.health).await;
            if !answers {
                break;
            }
        }
        if !answers {
            // What was known is old now, and all of it is wanted once the place is back.
            questions.iter_mut().for_each(Question::forget);
        }
        dashboard.tell_of(place, answers);
        let due = questions.iter().map(|question| question.due).min();
        sleep_until(due.expect("nobody starts without a question")).await;
    }
}

impl Question {
    fn new(ask: Ask, gauges: Vec<Arc<Gauge>>) -> Self {
        Self { ask, gauges, due: Instant::now(), pace: Pace::default() }
    }

    /// Asks, and rests. A number that is not in the answer is unknown. False when the place does not answer at all.
    async fn is_answered(&mut self, health: &Health) -> bool {
        let asked = Instant::now();
        let answer = self.ask.numbers().await;
        if matches!(answer, Err(Silence::Away)) {
            return false;
        }
        let rest = if self.ask.is_ready(&answer, health) { REST } else { REST_UNREADY };
        let numbers = answer.unwrap_or_default().into_iter().chain(std::iter::repeat(None));
        self.gauges.iter().zip(numbers).for_each(|(gauge, number)| gauge.set(number));
        self.due = Instant::now() + self.pace.rest(asked.elapsed(), rest);
        true
    }

    fn forget(&mut self) {
        self.gauges.iter().for_each(|gauge| gauge.set(None));
        self.due = Instant::now() + REST_UNREADY.0;
    }
}

impl Ask {
    async fn numbers(&mut self) -> Result<Vec<Option<f64>>, Silence> {
        Ok(match self {
            Self::OldestPending(outbox, _) => {
                vec![Some(outbox.oldest_pending().await?.unwrap_or_default().as_secs_f64())]
            }
            Self::Unsent(outbox) => {
                let UnsentRows { new, sending, dead } = outbox.unsent().await?;
                [new, sending, dead].map(number).into()
            }
            Self::Stuck(outbox, name, dashboard) => {
                let config = dashboard.latest_config();
                let stuck = stuck::events(&config, outbox, SAMPLED_MAX).await;
                lock(&dashboard.stuck).insert(name.clone(), stuck.clone().unwrap_or_default());
                let stuck = stuck?;
                let failing =
                    config.destinations.keys().map(|to| stuck.count(Cause::Failed, Some(to.as_str())));
                std::iter::once(stuck.count(Cause::NoRoute, None)).chain(failing).map(number).collect()
            }
            Self::Effects(outbox, provider) => {
                let open = outbox.open_effects(provider, Duration::ZERO, 0).await?;
                [open.doubtful, open.doubled].map(number).into()
            }
            Self::Order(ordered) => {
                let status = ordered.order_status().await?;
                vec![number(status.free), number(status.blocked.len() as u64)]
            }
            Self::Open(inbox, consumers) => {
                let open = inbox.open_deliveries().await?;
                let of = |consumer: &str, kind: &str| {
                    let is_it = |open: &&OpenDeliveries| open.consumer == consumer && open.kind == kind;
                    number(open.iter().find(is_it).map_or(0, |open| open.deliveries))
                };
                consumers.iter().flat_map(|consumer| KINDS.map(|kind| of(consumer, kind))).collect()
            }
            Self::Queues(counter, consumers) => {
                let mut numbers = Vec::new();
                for (_, queue) in consumers {
                    let counted = counter.count(queue).await.map_err(|_| Silence::Away)?;
                    numbers.push(counted.and_then(|queue| number(queue.messages)));
                    numbers.push(counted.and_then(|queue| queue.consumers).and_then(number));
                }
                numbers
            }
        })
    }

    /// Tells what the answer says about the process's own work.
    fn is_ready(&self, answer: &Result<Vec<Option<f64>>, Silence>, health: &Health) -> bool {
        match self {
            Self::OldestPending(_, outbox) => {
                let misfit = matches!(answer, Err(Silence::Misfit));
                let why = "its table does not fit, see consign doctor";
                health.tell(&format!("outbox {outbox}"), misfit.then_some(why));
                !misfit
            }
            Self::Queues(_, consumers) => {
                let numbers = answer.as_deref().unwrap_or_default();
                let mut is_ready = true;
                for ((consumer, _), numbers) in consumers.iter().zip(numbers.chunks(2)) {
                    let hindrance = match numbers {
                        [None, _] => Some("is not there"),
                        [_, Some(readers)] if *readers < 1.0 => Some("has no consumer"),
                        _ => None,
                    };
                    health.tell(&format!("queue of {consumer}"), hindrance);
                    is_ready &= hindrance.is_none();
                }
                is_ready
            }
            Self::Unsent(_) | Self::Stuck(..) | Self::Effects(..) | Self::Order(_) | Self::Open(..) => true,
        }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "gauges take numbers that may be unknown")]
const fn number(count: u64) -> Option<f64> {
    Some(real(count))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_rests_long_while_its_answers_are_slow_but_not_for_one_stall() {
        let mut pace = Pace::default();

        let rests = [10, 2_000, 10, 2_000, 3_000, 3_000, 10]
            .map(|millis| pace.rest(Duration::from_millis(millis), REST).as_secs());

        assert_eq!(rests, [5, 5, 5, 5, 200, 300, 5]);
    }
}
