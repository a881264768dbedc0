//! Finds the lost events that would arrive after a later event of their aggregate, if `consign reconcile --repair`
//! sent them again. Such an event is *overtaken*. It could overwrite newer data, so [`super::review`] holds it back.
//! Events are identified by their index in the *plan*, the list of repairs.
//!
//! A later event counts whether it is applied or still on its way, because the repaired event would be queued behind
//! it. Later events that are lost too do not count, since a repair sends them in order.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use consign_core::event::Event;
use consign_store::criteria::Criteria;
use consign_store::outbox::maintenance::resend::read_sequences;
use consign_store::walk::{OutboxRow, Position};
use tokio::time::Instant;

use super::SCAN_ROWS;
use crate::places::Sender;
use crate::reconcile::Reconciler;
use crate::reconcile::records::{Expectation, Recipient};

/// What an outbox shows about an event's place in its aggregate. Repairs are sent in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventRank {
    version: Option<i64>,
    /// The value of the table's sequence column.
    sequence: Option<i64>,
    created_micros: Option<i64>,
    /// The event id without its prefix, if that is a number.
    serial: Option<i64>,
}

impl EventRank {
    pub fn of(sender: &Sender, event: &Event, sequences: &HashMap<String, i64>) -> Self {
        Self {
            version: event.aggregate.version,
            sequence: sequences.get(event.id.as_str()).copied(),
            created_micros: event.created_at_micros,
            serial: sender.serial_of(event),
        }
    }

    /// Returns false only if this event is known to precede `other`.
    pub fn may_follow(self, other: Self) -> bool {
        // `None` if a value is absent or both are equal, so that the next criterion decides.
        let is_greater = |one: Option<i64>, other: Option<i64>| (one? != other?).then_some(one > other);
        // Clocks differ, and ids may be allocated in blocks. So if the creation time and the serial id disagree,
        // the event may follow: `max` prefers `Some(true)`.
        let by_creation =
            is_greater(self.created_micros, other.created_micros).max(is_greater(self.serial, other.serial));
        is_greater(self.version, other.version)
            .or(is_greater(self.sequence, other.sequence))
            .or(by_creation)
            .unwrap_or(true)
    }
}

/// An aggregate's type and id.
pub type AggregateKey = (Option<String>, String);

struct LostEvent {
    /// The index in the plan.
    index: usize,
    id: String,
    key: Option<String>,
    rank: EventRank,
}

/// The search for later events in one outbox, for one recipient. Call [`Self::add_lost`] for each lost event, then
/// [`Self::scan`], and then [`Self::finish`].
pub struct LaterEvents<'r> {
    from: &'r Sender,
    to: &'r Recipient,
    /// The lost events for which no later event is known yet.
    lost: HashMap<AggregateKey, Vec<LostEvent>>,
    /// The ids and keys of all lost events. Another event with such a key was not applied either.
    ids: HashSet<String>,
    keys: HashSet<String>,
    /// The database's time at the start of the scan.
    started: Option<String>,
    /// The plan's index of each lost event that has a later event, with the id of that later event.
    overtaken: Vec<(usize, String)>,
}

impl<'r> LaterEvents<'r> {
    pub fn new(from: &'r Sender, to: &'r Recipient) -> Self {
        Self {
            from,
            to,
            lost: HashMap::new(),
            ids: HashSet::new(),
            keys: HashSet::new(),
            started: None,
            overtaken: Vec::new(),
        }
    }

    /// Adds a lost event, unless it has no aggregate or the consumer's guard protects the order.
    pub fn add_lost(&mut self, index: usize, event: &Event, rank: EventRank) {
        let is_guarded = self.to.receiver().is_some_and(|it| it.consumer.consumer.guard().is_some());
        if let Some(aggregate) = aggregate_of(event).filter(|_| !is_guarded) {
            let lost =
                LostEvent { index, id: event.id.to_string(), key: self.to.key(self.from, event), rank };
            self.lost.entry(aggregate).or_default().push(lost);
        }
    }

    /// Keeps the lost events with these indexes in the plan.
    pub fn retain(&mut self, is_kept: impl Fn(usize) -> bool) {
        self.lost.retain(|_, events| {
            events.retain(|event| is_kept(event.index));
            !events.is_empty()
        });
    }

    /// Reads the whole outbox, because most have no index on the aggregate.
    pub async fn scan(&mut self, run: &Reconciler<'_>) -> anyhow::Result<()> {
        if self.lost.is_empty() {
            return Ok(());
        }
        for event in self.lost.values().flatten() {
            self.ids.insert(event.id.clone());
            self.keys.extend(event.key.clone());
        }
        let outbox = self.from.store.clone()?;
        self.started = Some(outbox.moment(Duration::ZERO).await?);
        let mut after = Position::new();
        loop {
            let asked = Instant::now();
            let page = outbox.walk_rows(&after, SCAN_ROWS, Some).await?;
            self.compare(page.kept).await?;
            if page.rows < SCAN_ROWS {
                return Ok(());
            }
            after = page.end;
            (run.progress)(format!("{}: searching {} for later events", self.to.name, self.from.name));
            run.throttle(asked, page.rows).await;
        }
    }

    /// Reads the events that were written during the scans. Returns the plan's index of each overtaken event, with
    /// the id of a later one.
    pub async fn finish(mut self) -> anyhow::Result<Vec<(usize, String)>> {
        // A source table has no index for this search.
        if self.started.is_some() && self.from.outbox.source.is_none() {
            let outbox = self.from.store.clone()?;
            let now = outbox.moment(Duration::ZERO).await?;
            // In this order, an event cannot escape by moving to its next status.
            for status in ["NEW", "SENDING", "SENT"] {
                let mut criteria = Criteria::new(status);
                criteria.from.clone_from(&self.started);
                criteria.to = Some(now.clone());
                let mut after = None;
                loop {
                    let page = outbox.find(&criteria, false, after.as_ref(), SCAN_ROWS).await?;
                    let ids: Vec<&str> =
                        page.items.iter().map(|found| found.event.event_id.as_str()).collect();
                    self.compare(outbox.revisit_rows(&ids).await?).await?;
                    after = page.next;
                    if after.is_none() {
                        break;
                    }
                }
            }
        }
        Ok(self.overtaken)
    }

    /// Moves the lost events that one of these rows may follow from `lost` to `overtaken`.
    async fn compare(&mut self, rows: Vec<OutboxRow>) -> anyhow::Result<()> {
        let mut events: Vec<Event> = rows.into_iter().map(|row| row.walked.event).collect();
        events.retain(|event| {
            aggregate_of(event).is_some_and(|aggregate| self.lost.contains_key(&aggregate))
                && !self.ids.contains(event.id.as_str())
                && self.to.expects(self.from, event) != Expectation::No
                && self.to.key(self.from, event).is_none_or(|key| !self.keys.contains(&key))
        });
        let ids: Vec<&str> = events.iter().map(|event| event.id.as_str()).collect();
        let sequences = read_sequences(&self.from.store.clone()?, &ids).await?;
        for event in &events {
            let rank = EventRank::of(self.from, event, &sequences);
            if let Some(lost) = aggregate_of(event).and_then(|aggregate| self.lost.get_mut(&aggregate)) {
                let overtaken = lost.extract_if(.., |lost| rank.may_follow(lost.rank));
                self.overtaken.extend(overtaken.map(|lost| (lost.index, event.id.to_string())));
            }
        }
        Ok(())
    }
}

pub fn aggregate_of(event: &Event) -> Option<AggregateKey> {
    Some((event.aggregate.kind.clone(), event.aggregate.id.clone().filter(|id| !id.is_empty())?))
}
