//! Validates `[[consumer]]`. This file has the limits and the retries, and assembles the [`ConsumerConfig`].
//!
//! - `source`, `sharing`: the queue or group to read, and consumers that share a queue.
//! - `declared`, `guard`: the business key, the comparison, the SQL and the guard.
//! - `handling`, `applied`: consumers whose change is made by the user's service, and where it records that.
//! - `former_name`: renamed consumers.
//!
//! A *direct* consumer reads no queue, and becomes a route instead ([`crate::section::push::direct`]).

use std::sync::Arc;
use std::time::Duration;

use consign_core::consumer::{ConsumerOrder, OrderScope};
use consign_core::declared::DeclaredRule;
use consign_core::declared::{DeclaredConsumer, Handling};
use consign_core::route::{DestinationName, Route};

use crate::broker::{Destinations, Reader};
use crate::checker::Checker;
use crate::outbox::OutboxConfig;
use crate::parsing::text;
use crate::raw::{RawConsumer, RawDeadLetter};
use crate::schema::{PayloadSchema, Validated};
use crate::section::push::direct::is_direct;
use crate::section::store::InboxConfig;

pub mod applied;
mod declared;
pub mod former_name;
mod guard;
mod handling;
mod sharing;
mod source;

pub use handling::check_push_destination;
pub use sharing::unhandled_name;

/// Just under 4 GiB, which exceeds the message size limit of every broker.
const HELD_BYTES_MAX: usize = u32::MAX as usize;

#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// The business key, comparison and statements applied to each message.
    pub consumer: Arc<DeclaredConsumer>,
    /// The JSON Schema that a payload must match before it is processed.
    pub schema: Option<Arc<PayloadSchema>>,
    /// The destination to consume from.
    pub source: DestinationName,
    /// The queue or consumer group to read.
    pub queue: String,
    /// The event types to handle. Empty means all types.
    pub events: Vec<String>,
    /// Maximum number of unacknowledged deliveries.
    pub prefetch: u16,
    /// The consumer stops fetching while unacknowledged payloads exceed this many bytes.
    pub held_bytes: usize,
    /// Messages with a larger payload are dead-lettered.
    pub message_bytes_max: Option<usize>,
    /// Number of concurrent workers.
    pub workers: usize,
    /// Maximum number of deliveries in one transaction.
    pub batch: usize,
    /// Maximum time to wait for a batch to fill.
    pub batch_linger: Duration,
    /// The action for a delivery whose business key was already applied with different content.
    pub on_conflict: OnConflict,
    /// How long a sequential guard waits for a missing earlier version before it dead-letters the delivery.
    pub gap_wait: Option<Duration>,
    /// Number of attempts before a failing delivery is dead-lettered.
    pub attempts_max: u32,
    /// Delay between attempts.
    pub retry_delay: Duration,
    /// The route for dead letters. `None` stores them in `consign_dead_delivery`.
    pub dead_letter: Option<Route>,
    /// Maximum number of parked deliveries.
    pub parked_max: u32,
    /// The order that the consumer keeps, which follows from `ordered` and its guard.
    pub order: ConsumerOrder,
    /// Whether only one process may read the queue, if its broker would spread an aggregate over several.
    pub reads_alone: bool,
    /// Whether `push_to` is a URL, and not the name of a destination.
    pub pushes_to_url: bool,
    pub records: applied::ConsumerRecords,
}

impl ConsumerConfig {
    /// Returns whether the user's service reads the queue. consign then only knows the consumer's markers.
    pub fn is_external(&self) -> bool {
        *self.consumer.handling() == Handling::External
    }

    /// Fails for an external consumer: a marker from consign would make its service skip the message.
    pub fn require_own(&self) -> anyhow::Result<()> {
        let name = self.consumer.name();
        anyhow::ensure!(
            !self.is_external(),
            "consumer {name:?} has external = true, so only your service handles its messages"
        );
        Ok(())
    }

    /// Returns the HTTP destination in `push_to`.
    pub fn push_to(&self) -> Option<&DestinationName> {
        if let Handling::Push(destination) = self.consumer.handling() { Some(destination) } else { None }
    }

    /// Returns the interpreter that validates and decodes this consumer's messages.
    pub fn interpreter(&self) -> Validated {
        Validated {
            consumer: Arc::clone(&self.consumer),
            schema: self.schema.clone(),
            bytes_max: self.message_bytes_max,
        }
    }
}

/// The action for a delivery whose business key was already applied with different content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnConflict {
    /// Record the conflict in `consign_conflict` and acknowledge the delivery.
    RecordAndAck,
    /// Record the conflict and dead-letter the delivery.
    DeadLetter,
    /// Record the conflict and stop the consumer.
    Stop,
}

/// The validated config sections that consumers refer to.
pub struct ConsumerContext<'a> {
    /// The destinations that passed validation.
    pub destinations: &'a Destinations,
    /// The names of all destinations, including invalid ones.
    pub names: &'a [&'a str],
    /// The names of the consumers whose `push_to` is a URL.
    pub url_consumers: &'a [String],
    /// The names of `[database.NAME]`.
    pub databases: &'a [&'a str],
    pub inbox: &'a InboxConfig,
    pub outboxes: &'a [OutboxConfig],
}

/// Validates every `[[consumer]]` that reads a queue. Invalid consumers are reported and omitted.
pub fn consumers(
    checker: &mut Checker<'_>,
    raw: Vec<RawConsumer>,
    context: &ConsumerContext<'_>,
) -> Vec<ConsumerConfig> {
    let written: Vec<String> = raw.iter().map(|raw| raw.name.clone().unwrap_or_default()).collect();
    let names: Vec<&str> = written.iter().map(String::as_str).collect();
    checker.unique(&names, |index| format!("consumer[{index}].name"));
    source::check_shared_groups(checker, &raw);
    sharing::check(checker, &raw, context);
    sharing::check_headers(checker, &raw);
    raw.into_iter()
        .enumerate()
        .filter(|(_, raw)| !is_direct(raw))
        .filter_map(|(index, raw)| consumer(checker, &format!("consumer[{index}]"), raw, context))
        .collect()
}

/// Validates the consumer at `key`. It reads every key before it gives up, so that all errors are reported.
fn consumer(
    checker: &mut Checker<'_>,
    key: &str,
    mut raw: RawConsumer,
    context: &ConsumerContext<'_>,
) -> Option<ConsumerConfig> {
    let name = checker.required_name(&format!("{key}.name"), raw.name.take(), "points-award");
    let pushes_to_url = name.as_ref().is_some_and(|name| context.url_consumers.contains(name));
    let records = applied::read_records(checker, key, &raw, context.databases);
    let handling = handling::handling(checker, key, &mut raw, context);
    let compares_content = handling::default_comparison(&mut raw, &handling);
    let scope = match raw.ordered {
        None => OrderScope::Aggregates,
        Some(true) => OrderScope::Keys,
        Some(false) => OrderScope::Nothing,
    };
    let events = std::mem::take(&mut raw.events);
    let source = source::source(checker, key, &mut raw, context);
    let dead_letter = raw.dead_letter.take().and_then(|raw| dead_letter(checker, key, raw, context));

    let prefetch = checker.within(&format!("{key}.prefetch"), raw.prefetch, 1..=u16::MAX);
    let held_bytes = checker.within(&format!("{key}.held_bytes"), raw.held_bytes, 1..=HELD_BYTES_MAX);
    let message_bytes_max = raw
        .message_bytes_max
        .map(|bytes| checker.within(&format!("{key}.message_bytes_max"), bytes, 1..=HELD_BYTES_MAX));
    let workers = checker.within(&format!("{key}.workers"), raw.workers, 1..=1024);
    if workers > usize::from(prefetch) {
        let text = format!(
            "{workers} workers exceed the prefetch of {prefetch}, so some would always be idle: raise \
                 prefetch or lower workers"
        );
        checker.reject(&format!("{key}.workers"), text);
    }
    let batch = batch(checker, key, raw.batch, prefetch);
    let batch_linger = checker.milliseconds(
        &format!("{key}.batch_linger_milliseconds"),
        raw.batch_linger_milliseconds,
        0..=1000,
    );

    let policies = [
        ("record_and_ack", OnConflict::RecordAndAck),
        ("dead_letter", OnConflict::DeadLetter),
        ("stop", OnConflict::Stop),
    ];
    let on_conflict = checker.choice(&format!("{key}.on_conflict"), &raw.on_conflict, &policies);
    let attempts_max = checker.within(&format!("{key}.attempts_max"), raw.attempts_max, 1..=1000);
    let parked_max = checker.within(&format!("{key}.parked_max"), raw.parked_max, 1..=1_000_000);
    let retry_delay =
        checker.seconds(&format!("{key}.retry_delay_seconds"), raw.retry_delay_seconds, 0..=3600);

    let schema = schema(checker, &format!("{key}.schema"), raw.schema.take());
    let guard = raw.guard.take().and_then(|raw| guard::guard(checker, &format!("{key}.guard"), raw));
    let gap_wait = guard.as_ref().and_then(|(_, wait)| *wait);
    let guard = guard.map(|(guard, _)| guard);
    let skips_late_messages =
        guard.as_ref().is_some_and(|it| matches!(it.rule, DeclaredRule::ApplyIfNewer(_)));
    let external = raw.external;
    let declared = declared::declared(checker, key, name, raw, guard, context.inbox);
    let declared =
        if compares_content { declared.map(DeclaredConsumer::comparing_content) } else { declared };

    let (source, queue) = source?;
    let reader = Reader {
        queue: &queue,
        events: &events,
        external,
        has_tag_column: crate::outbox::source::has_tag_column(context.outboxes),
        prefetch,
        workers,
        batch,
        linger: batch_linger,
        attempts_max,
    };
    context.destinations[&source].check_consumer(checker, key, &reader);
    if let Some(letter) = &dead_letter
        && let Some(destination) = context.destinations.get(&letter.destination)
    {
        destination.check_dead_letter(checker, key, letter, (letter.destination == source).then_some(&queue));
    }

    Some(ConsumerConfig {
        consumer: Arc::new(declared?.with_handling(handling).with_ordered_pushes(scope == OrderScope::Keys)),
        schema,
        source,
        queue,
        events,
        prefetch,
        held_bytes,
        message_bytes_max,
        workers,
        batch,
        batch_linger,
        on_conflict: on_conflict?,
        gap_wait,
        attempts_max,
        retry_delay,
        dead_letter,
        parked_max,
        order: ConsumerOrder { scope, skips_late_messages },
        reads_alone: false,
        pushes_to_url,
        records,
    })
}

fn schema(checker: &mut Checker<'_>, key: &str, file: Option<String>) -> Option<Arc<PayloadSchema>> {
    let path = checker.file(key, file, text::Limit::SCHEMA).filter(|path| path.is_file())?;
    let schema = text::read(&path, text::Limit::SCHEMA).and_then(|text| PayloadSchema::parse(&text));
    checker.valid(key, schema.map_err(|problem| format!("{} {problem}", path.display()))).map(Arc::new)
}

/// Validates the batch size. A batch larger than `prefetch` could never fill, so the default is capped at it.
fn batch(checker: &mut Checker<'_>, key: &str, batch: u64, prefetch: u16) -> usize {
    let key = format!("{key}.batch");
    if !checker.has(&key) {
        return usize::from(prefetch).min(usize::try_from(batch).unwrap_or(usize::MAX));
    }
    let batch = checker.within(&key, batch, 1..=1000);
    if batch > usize::from(prefetch) {
        checker.reject(
            &key,
            format!(
                "a batch of {batch} can never fill with a prefetch of {prefetch}: lower batch or raise \
                 prefetch"
            ),
        );
    }
    batch
}

fn dead_letter(
    checker: &mut Checker<'_>,
    key: &str,
    raw: RawDeadLetter,
    context: &ConsumerContext<'_>,
) -> Option<Route> {
    let destination_key = format!("{key}.dead_letter.destination");
    let route_key = format!("{key}.dead_letter.key");
    let destination = checker.required(&destination_key, raw.destination, "destination = \"NAME\"");
    let route = checker.required(&route_key, raw.key, "key = \"points-award.dead\"");
    let destination = destination?;
    checker.known_destination(&destination_key, &destination, context.names);
    Some(Route { destination: DestinationName::new(destination), key: route? })
}
