//! Reads the sent events of one outbox, and looks up one consumer's records of them.
//!
//! This implements [`SentEvents`], the port of the verification engine. A [`SentReader`] creates a
//! [`SharedReads`] for each round, whose cache lets all consumers share one read of the outbox. A [`ConsumerView`]
//! adds the records of one consumer. The engine stores its results for an outbox in a *ledger*, named after the
//! outbox and its index.

use std::collections::{HashMap, VecDeque};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_core::event::{AMQP_PROPERTY_PREFIX, Event};
use consign_core::verification::{
    Declared, Observation, Page, Position, Range, RangeCount, Record, SentEvents, ledger_name,
};
use consign_store::outbox::queries::sent_index::{SentIndex, SentRow};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::places::Sender;
use crate::reconcile::records::{Expectation, NotVerified, Recipient, Records};
use crate::reconcile::sorted::Weight;
use crate::reconcile::walk::AgeWindow;

/// The number of recent pages that are kept. Consumers read the same pages at about the same time, so a few
/// suffice.
const CACHED_PAGES: usize = 4;
/// RabbitMQ's delayed exchange keeps a message with this header outside of any queue.
const DELAY_HEADER: &str = "x-delay";

/// The time of the database of `[store]`, continued by the process's monotonic clock.
#[derive(Clone, Copy)]
pub struct Clock {
    database_time: Duration,
    read_at: Instant,
}

impl Clock {
    pub fn starting_at(database_time: Duration) -> Self {
        Self { database_time, read_at: Instant::now() }
    }

    pub fn at(self, instant: Instant) -> Duration {
        self.database_time + instant.saturating_duration_since(self.read_at)
    }
}

/// An outbox between rounds.
pub struct SentReader {
    pub sender: Sender,
    /// `None` until the table's definition was read.
    index: Option<Result<SentIndex, NotVerified>>,
}

pub struct UnreadableOutbox<'a> {
    pub sender: &'a Sender,
    pub why: NotVerified,
}

impl SentReader {
    pub fn new(sender: &Sender) -> Self {
        Self { sender: sender.clone(), index: NotVerified::of_outbox(sender).map(Err) }
    }

    /// Finds the newest sent event, up to which the round reads.
    pub async fn begin_round(
        &mut self,
        rows_per_second: Option<NonZeroU32>,
    ) -> Result<SharedReads<'_>, UnreadableOutbox<'_>> {
        let sender = &self.sender;
        let failure = |error: anyhow::Error| UnreadableOutbox {
            sender,
            why: NotVerified { reason: format!("{}: {error:#}", cannot_read(sender)), is_failure: true },
        };
        let index = match self.index.take() {
            Some(index) => index,
            None => open_index(sender).await.map_err(failure)?,
        };
        let index =
            self.index.insert(index).as_ref().map_err(|why| UnreadableOutbox { sender, why: why.clone() })?;
        let newest = index.newest().await.map_err(|error| failure(error.into()))?;
        let ledger = ledger_name(&sender.name, index.identity());
        Ok(SharedReads { sender, ledger, index, newest, rows_per_second, cache: Mutex::default() })
    }

    /// Returns whether a stored ledger is, or may be, the one of this outbox.
    pub fn owns(&self, ledger: &str) -> bool {
        match &self.index {
            Some(Ok(index)) => ledger == ledger_name(&self.sender.name, index.identity()),
            Some(Err(_)) => false,
            None => ledger.starts_with(&ledger_name(&self.sender.name, "")),
        }
    }
}

/// The outer error is a failed query, which the next round repeats. The inner one means that no index is suitable.
async fn open_index(sender: &Sender) -> anyhow::Result<Result<SentIndex, NotVerified>> {
    Ok(SentIndex::open(&sender.store.clone()?).await?.map_err(|remedy| NotVerified {
        reason: format!("outbox {:?} has no index that lists its sent events by age: {remedy}", sender.name),
        is_failure: false,
    }))
}

fn cannot_read(sender: &Sender) -> String {
    format!("cannot read the sent events of outbox {:?}", sender.name)
}

/// An outbox during one round.
pub struct SharedReads<'a> {
    pub sender: &'a Sender,
    /// The outbox's name in the stored states.
    pub ledger: String,
    pub index: &'a SentIndex,
    pub newest: Option<Position>,
    rows_per_second: Option<NonZeroU32>,
    cache: Mutex<Cache>,
}

#[derive(Default)]
struct Cache {
    pages: VecDeque<Arc<CachedPage>>,
    counts: HashMap<Range, RangeCount>,
}

struct CachedPage {
    range: Range,
    page: Page<SentRow>,
    read_at: Instant,
}

impl SharedReads<'_> {
    pub async fn clear_cache(&self) {
        *self.cache.lock().await = Cache::default();
    }

    /// Returns a page from the cache, or reads it within the rate limit.
    async fn page(&self, range: &Range) -> anyhow::Result<Arc<CachedPage>> {
        let mut cache = self.cache.lock().await;
        if let Some(cached) = cache.pages.iter().find(|cached| cached.range == *range) {
            return Ok(Arc::clone(cached));
        }
        if let Some((last, rate)) = cache.pages.front().zip(self.rows_per_second) {
            sleep_until(last.read_at + Duration::from_secs(last.page.events.len() as u64) / rate.get()).await;
        }
        let read_at = Instant::now();
        let page = self.index.read(range).await.with_context(|| cannot_read(self.sender))?;
        let cached = Arc::new(CachedPage { range: range.clone(), page, read_at });
        cache.pages.truncate(CACHED_PAGES - 1);
        cache.pages.push_front(Arc::clone(&cached));
        Ok(cached)
    }
}

/// An outbox as the engine sees it for one consumer.
pub struct ConsumerView<'a> {
    pub reads: &'a SharedReads<'a>,
    pub recipient: &'a Recipient,
    pub records: &'a Records,
    pub clock: Clock,
    /// The end of the outbox's share of the round.
    pub until: Instant,
}

impl ConsumerView<'_> {
    /// Returns the row's event unless the consumer needs no record of it, and whether it certainly needs one.
    fn expected<'r>(&self, row: &'r SentRow) -> Option<(&'r Event, bool)> {
        // `Excused` means that at least half of the markers' retention has passed.
        let window = AgeWindow { grace: Duration::ZERO, kept: self.recipient.config().inbox.retention };
        let marker_may_be_purged =
            row.since_sent.is_some() && window.weigh(row.since_sent) == Weight::Excused;
        let event = row.event.as_ref()?;
        let is_delayed = || event.headers.iter().any(|(name, _)| name == DELAY_HEADER);
        match self.recipient.expects(self.reads.sender, event) {
            Expectation::Yes => Some((event, !marker_may_be_purged && !is_delayed())),
            Expectation::Unknown => Some((event, false)),
            Expectation::No => None,
        }
    }
}

impl SentEvents for ConsumerView<'_> {
    type Error = anyhow::Error;

    async fn newest(&self) -> anyhow::Result<Option<Position>> {
        Ok(self.reads.newest.clone())
    }

    async fn count(&self, range: &Range) -> anyhow::Result<RangeCount> {
        let mut cache = self.reads.cache.lock().await;
        if let Some(count) = cache.counts.get(range) {
            return Ok(*count);
        }
        let count = self.reads.index.count(range).await.with_context(|| cannot_read(self.reads.sender))?;
        cache.counts.insert(range.clone(), count);
        Ok(count)
    }

    async fn read(&self, range: &Range) -> anyhow::Result<Page<Observation>> {
        let cached = self.reads.page(range).await?;
        let rows = &cached.page.events;
        let expected: Vec<_> = rows.iter().map(|(_, row)| self.expected(row)).collect();
        let events: Vec<&Event> = expected.iter().flatten().map(|(event, _)| *event).collect();
        let records = Box::pin(self.records.look_up_with_receipts(self.reads.sender, &events)).await;
        let mut records = records.context("cannot read the consumer's records")?.into_iter();

        let now = self.clock.at(cached.read_at);
        // `records` has an item only for the expected events, so it advances only for those rows.
        let observations = rows.iter().zip(expected).map(|((position, row), expected)| {
            let found = expected.and_then(|_| records.next());
            let has_receipt = found.as_ref().is_some_and(|found| found.receipt_key.is_some());
            let record = match found.zip(expected).map(|(found, (_, is_certain))| (found.record, is_certain))
            {
                None => Record::NotNeeded,
                // The event may need no record, so its absence must not count as a loss.
                Some((Record::Absent, false)) => Record::Unmatchable,
                Some((record, _)) => record,
            };
            let observation = Observation {
                event_type: expected.map(|(event, _)| event.event_type.clone()).unwrap_or_default(),
                created_at: row.age.map(|age| now.saturating_sub(age)),
                has_priority: expected.is_some_and(|(event, _)| has_priority(event)),
                declared: expected.map_or(Declared::Nothing, |(event, _)| {
                    self.records.declaration_of(&event.event_type, has_receipt)
                }),
                compaction_key: expected
                    .and_then(|(event, _)| self.recipient.compaction_key(self.reads.sender, event)),
                record,
            };
            (position.clone(), observation)
        });
        Ok(Page { events: observations.collect(), is_last: cached.page.is_last })
    }

    async fn contains(&self, event_id: &str) -> anyhow::Result<bool> {
        let sender = self.reads.sender;
        let rows = sender.store.clone()?.revisit_rows(&[event_id]).await;
        Ok(!rows.with_context(|| cannot_read(sender))?.is_empty())
    }

    fn has_time(&self) -> bool {
        Instant::now() < self.until
    }
}

/// Returns whether the message may overtake others in a priority queue. The priority 0 does not count, because
/// Spring sends it with every message.
fn has_priority(event: &Event) -> bool {
    event
        .headers
        .iter()
        .any(|(name, value)| name.strip_prefix(AMQP_PROPERTY_PREFIX) == Some("priority") && value != "0")
}
