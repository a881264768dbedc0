//! Keeps `consign reconcile` from reporting events that Kafka's log compaction may have deleted.
//!
//! A compacted topic need only keep the last message of each key. An event that the consumer has not applied is
//! therefore *superseded*, and no loss, if the consumer has applied a later event with the same message key.
//! [`EventRank`] decides which event is later.
//!
//! Most outboxes have no index on that key, so the search reads the whole outbox, once for a large batch of events.

use std::collections::{HashMap, HashSet};

use consign_core::event::Event;
use consign_store::outbox::maintenance::resend::read_sequences;
use consign_store::walk::{OutboxRow, Position};
use tokio::time::Instant;

use super::Reconciler;
use super::outcome::{Discrepancy, Origin, Outcome};
use super::records::{EVENTS_MAX, Expectation, Recipient};
use super::repair::SCAN_ROWS;
use super::repair::order::EventRank;
use crate::places::Sender;

/// Maximum number of discrepancies that wait in memory for one search.
const BATCH_MAX: usize = 50_000;

/// Passes a recipient's discrepancies on to an outcome, in order, except for superseded events.
pub struct SupersededFilter<'r> {
    run: &'r Reconciler<'r>,
    recipient: &'r Recipient,
    batch: Vec<Discrepancy>,
}

/// A sent event on a compacted topic.
struct KeyedEvent {
    key: String,
    rank: EventRank,
    event: Event,
}

/// The rank and the id of lost events, by their message key.
type LostByKey = HashMap<String, Vec<(EventRank, String)>>;

impl<'r> SupersededFilter<'r> {
    pub const fn new(run: &'r Reconciler<'r>, recipient: &'r Recipient) -> Self {
        Self { run, recipient, batch: Vec::new() }
    }

    /// Call [`Self::flush`] after the last discrepancy.
    pub async fn add(&mut self, found: Discrepancy, outcome: &mut Outcome) -> anyhow::Result<()> {
        self.batch.push(found);
        if self.batch.len() == BATCH_MAX {
            self.flush(outcome).await?;
        }
        Ok(())
    }

    pub async fn flush(&mut self, outcome: &mut Outcome) -> anyhow::Result<()> {
        let mut superseded = HashSet::new();
        for (outbox_index, sender) in self.run.senders_of(self.recipient) {
            let lost = Box::pin(self.read_lost(outbox_index, sender)).await?;
            if !lost.is_empty() {
                let ids = Box::pin(self.find_superseded(sender, lost)).await?;
                superseded.extend(ids.into_iter().map(|id| Origin::Event(outbox_index, id)));
            }
        }
        for found in self.batch.drain(..).filter(|found| !superseded.contains(&found.origin)) {
            outcome.add(found);
        }
        Ok(())
    }

    async fn read_lost(&self, outbox_index: usize, sender: &Sender) -> anyhow::Result<LostByKey> {
        let ids: Vec<&str> =
            self.batch.iter().filter_map(|found| found.lost_event_of(outbox_index)).collect();
        let mut lost = LostByKey::new();
        for ids in ids.chunks(EVENTS_MAX) {
            let started = Instant::now();
            let rows = sender.store.clone()?.revisit_rows(ids).await?;
            for KeyedEvent { key, rank, event } in self.keyed_events(sender, rows).await? {
                lost.entry(key).or_default().push((rank, event.id.to_string()));
            }
            self.run.throttle(started, ids.len().try_into()?).await;
        }
        Ok(lost)
    }

    /// Returns the ids of the lost events that are known to precede an applied event with their key.
    async fn find_superseded(&self, sender: &Sender, mut lost: LostByKey) -> anyhow::Result<Vec<String>> {
        let records = self.recipient.open().await?;
        let outbox = sender.store.clone()?;
        let mut superseded = Vec::new();
        let mut after = Position::new();
        loop {
            let started = Instant::now();
            let page = outbox.walk_rows(&after, SCAN_ROWS, Some).await?;
            let mut others = self.keyed_events(sender, page.kept).await?;
            others.retain(|other| lost.contains_key(&other.key));

            let events: Vec<&Event> = others.iter().map(|other| &other.event).collect();
            let found = records.look_up(sender, &events).await?;
            for (other, record) in others.iter().zip(found) {
                if record.is_matched()
                    && let Some(of_key) = lost.get_mut(&other.key)
                {
                    let earlier = of_key.extract_if(.., |(rank, _)| !rank.may_follow(other.rank));
                    superseded.extend(earlier.map(|(_, id)| id));
                }
            }

            if page.rows < SCAN_ROWS {
                return Ok(superseded);
            }
            after = page.end;
            (self.run.progress)(format!(
                "{}: searching {} for later records",
                self.recipient.name, sender.name
            ));
            self.run.throttle(started, page.rows).await;
        }
    }

    /// Keeps the sent events that the recipient reads from a compacted topic.
    async fn keyed_events(&self, sender: &Sender, rows: Vec<OutboxRow>) -> anyhow::Result<Vec<KeyedEvent>> {
        let mut keyed = Vec::new();
        for OutboxRow { walked, .. } in rows {
            if walked.is_sent
                && self.recipient.expects(sender, &walked.event) != Expectation::No
                && let Some(key) = self.recipient.compaction_key(sender, &walked.event)
            {
                keyed.push((key, walked.event));
            }
        }
        let ids: Vec<&str> = keyed.iter().map(|(_, event)| event.id.as_str()).collect();
        let sequences = read_sequences(&sender.store.clone()?, &ids).await?;
        Ok(keyed
            .into_iter()
            .map(|(key, event)| KeyedEvent { key, rank: EventRank::of(sender, &event, &sequences), event })
            .collect())
    }
}
