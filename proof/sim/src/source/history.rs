//! What has happened to each event, as only the simulator knows it, and the safety invariants that follow from that.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use consign_core::event::{Aggregate, Event, EventId, REPEAT};
use consign_core::source::{RowKey, Sequence, Transfer};
use consign_core::time::Monotonic;

use crate::require;
use crate::world::DESTINATIONS;

use super::environment::Environment;
use super::situations::Met;
use super::table::Marker;

pub(super) const VERSIONS_MAX: u32 = 32;
pub(super) const PAYLOAD_BYTES_MAX: usize = 3_000;
/// An event that fails for this long while others succeed counts as failing by itself. The engine waits a minute, but
/// measures it between other moments.
const PATIENCE: Duration = Duration::from_secs(50);
/// A row may be suspected of crashing relays after this many terms that did not end cleanly.
const CRASHES_TO_SUSPECT: u64 = 4;

/// How a publish of an event ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Healthy,
    /// The broker closes the channel.
    Poison,
    /// The broker rejects the message.
    Invalid,
    /// The broker never answers.
    Unanswered,
    /// The row cannot be decoded.
    Unreadable,
    /// The relay crashes.
    Crashing,
}

/// One version of an event. Each edit makes a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub event: usize,
    pub version: u32,
}

impl Content {
    pub fn checksum(self) -> i64 {
        i64::try_from(self.event).expect("a run has few events") * i64::from(VERSIONS_MAX)
            + i64::from(self.version)
    }

    pub fn of_checksum(checksum: i64) -> Self {
        let versions = i64::from(VERSIONS_MAX);
        Self {
            event: usize::try_from(checksum / versions).expect("checksums are not negative"),
            version: u32::try_from(checksum % versions).expect("checksums are not negative"),
        }
    }
}

/// What the simulator has written into an event that a relay has read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Label {
    pub content: Content,
    /// When the claim began that read the event.
    pub claimed_at: Monotonic,
}

impl Label {
    pub fn of(event: &Event) -> Self {
        let micros = event.created_at_micros.and_then(|micros| u64::try_from(micros).ok());
        Self {
            content: Content::of_checksum(event.aggregate.version.expect("every event has a label")),
            claimed_at: Monotonic::new(Duration::from_micros(micros.expect("every event has a label"))),
        }
    }
}

#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, not states")]
pub(super) struct Record {
    /// The id of the event's row. A later event may reuse it.
    pub id: usize,
    pub aggregate: Option<usize>,
    pub destination: usize,
    pub route_key: Option<&'static str>,
    /// Whether the event fails while the fault of `progress` lasts.
    pub meets_lasting_fault: bool,
    /// Whether the broker had no queue for the event, which then fails by itself.
    pub was_unroutable: bool,
    pub sequence: u64,
    pub payload_bytes: usize,
    /// The version that cannot be published, and why.
    pub defect: Option<(u32, Kind)>,
    pub version: u32,
    /// A bit for each version that has reached the broker.
    pub arrived: u32,
    /// When the application last changed the row.
    pub changed_at: Monotonic,
    /// When a message first arrived that was claimed after that change.
    pub delivered_at: Option<Monotonic>,
    pub first_failed_at: Option<Monotonic>,
    /// Whether later events no longer have to wait for this one. It stays set when the event becomes pending again.
    pub may_be_overtaken: bool,
    /// Whether the event has the id of an earlier one. The leader takes that for an edit, which has no order.
    pub reuses_id: bool,
    pub was_transferred: bool,
    /// Whether an operator has requeued or replayed the event.
    pub was_resent: bool,
    /// Whether the application has rolled back, deleted or cancelled the row.
    pub is_withdrawn: bool,
    /// Whether the application has deleted the pending row while its copy waited for a retry.
    pub has_vanished: bool,
}

/// The events that must reach the broker in their order.
#[derive(Debug, Default)]
struct Lane {
    events: Vec<usize>,
    /// The number of leading events for which no later one has to wait.
    passed: usize,
}

#[derive(Debug, Default)]
pub(super) struct DestinationHistory {
    /// Whether any publish has failed, or the destination was unavailable or paused.
    pub had_trouble: bool,
    /// Whether an event or its aggregate has failed for a minute while others succeeded.
    pub may_yield: bool,
    last_success: Monotonic,
    /// Since when the events of each aggregate have failed without a success. The first of them may have been deleted.
    failing_since: BTreeMap<Option<usize>, Monotonic>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    pub events: Vec<Record>,
    streams: BTreeMap<(usize, usize), Lane>,
    pub destinations: [DestinationHistory; 2],
    /// For each aggregate, when its last transaction ends.
    pub locked_until: BTreeMap<usize, Monotonic>,
    /// Whether so many events were rejected that a route's circuit opened. All events of the route then fail.
    pub has_opened_route: bool,
    /// The number of terms that began and did not end cleanly.
    pub open_terms: u64,
    /// Counts publishes and writes.
    pub progress: u64,
}

impl History {
    pub fn kind(&self, content: Content) -> Kind {
        let defect = self.events[content.event].defect.filter(|(version, _)| *version == content.version);
        defect.map_or(Kind::Healthy, |(_, kind)| kind)
    }

    pub fn has_arrived(&self, content: Content) -> bool {
        self.events[content.event].arrived & (1 << content.version) != 0
    }

    /// Returns the event as a claim that began at `claimed_at` reads it, or why it cannot.
    pub fn decode(&self, content: Content, claimed_at: Monotonic) -> Result<Event, String> {
        static PAYLOAD: [u8; PAYLOAD_BYTES_MAX] = [b' '; PAYLOAD_BYTES_MAX];
        if self.kind(content) == Kind::Unreadable {
            return Err("the payload is not JSON".into());
        }
        let record = &self.events[content.event];
        Ok(Event {
            id: EventId::stored(record.id.to_string()),
            aggregate: Aggregate {
                kind: None,
                id: record.aggregate.map(|aggregate| aggregate.to_string()),
                version: Some(content.checksum()),
            },
            event_type: DESTINATIONS[record.destination].into(),
            business_key: None,
            payload: Some(Bytes::from_static(&PAYLOAD[..record.payload_bytes])),
            headers: Vec::new(),
            destination: None,
            route_key: record.route_key.map(Into::into),
            created_at_micros: i64::try_from(claimed_at.since_origin().as_micros()).ok(),
        })
    }
}

impl Environment {
    fn stream(&self, record: &Record) -> Option<(usize, usize)> {
        let has_order = self.setup.table.sequence != Sequence::Absent && !record.reuses_id;
        let destination = if self.setup.is_ordered() { 0 } else { record.destination };
        Some((record.aggregate.filter(|_| has_order)?, destination))
    }

    pub fn add_event(&mut self, record: Record) {
        if let Some(stream) = self.stream(&record) {
            self.history.streams.entry(stream).or_default().events.push(self.history.events.len());
        }
        self.history.events.push(record);
    }

    /// Returns the earlier events that this one has to wait for.
    fn predecessors(&mut self, event: usize) -> Vec<usize> {
        let Some(stream) = self.stream(&self.history.events[event]) else { return Vec::new() };
        let History { events, streams, .. } = &mut self.history;
        let stream = streams.get_mut(&stream).expect("the event is in its stream");
        let is_passed = |earlier: &&usize| events[**earlier].may_be_overtaken;
        stream.passed += stream.events[stream.passed..].iter().take_while(is_passed).count();
        let earlier = stream.events[stream.passed..].iter().take_while(|earlier| **earlier < event);
        earlier.filter(|earlier| !is_passed(earlier)).copied().collect()
    }

    /// Checks a publish as it starts. Returns an earlier event that it would overtake in the default mode.
    pub fn check_publish(&mut self, event: &Event, is_in_flight: impl Fn(usize) -> bool) -> Option<usize> {
        let label = Label::of(event);
        self.history.progress += 1;
        self.check_against_row(label);
        let record = &self.history.events[label.content.event];
        let row = Some(record.id);
        if record.version == label.content.version
            && record.delivered_at.is_some_and(|at| at < label.claimed_at)
        {
            let is_flagged = event.headers.iter().any(|(name, _)| name == REPEAT);
            require!(self.log, "I42", row, is_flagged || record.was_resent, "a duplicate is not flagged");
            self.log.met.meet_if(!record.was_transferred, Met::DuplicateFlagged);
        }
        let mut predecessors = self.predecessors(label.content.event).into_iter();
        if !self.setup.is_ordered() {
            return predecessors.find(|earlier| !is_in_flight(*earlier));
        }
        if let Some(earlier) = predecessors.next() {
            let earlier = self.history.events[earlier].id;
            self.log.violate("I40", row, format!("published before the earlier event {earlier} was marked"));
        }
        None
    }

    /// Checks I38: a publish shows its row as it was at some moment of the claim.
    fn check_against_row(&mut self, Label { content, claimed_at }: Label) {
        let record = &self.history.events[content.event];
        if record.changed_at >= claimed_at || record.was_resent {
            return;
        }
        let id = Some(record.id);
        require!(self.log, "I38", id, !record.is_withdrawn, "a cancelled or deleted row was published");
        require!(self.log, "I38", id, record.version == content.version, "an outdated content was published");
        let row = self.table.rows.get(&record.id).filter(|row| row.content == content);
        let is_early = row.is_some_and(|row| row.marker == Marker::Pending && row.due > self.log.now);
        require!(self.log, "I38", id, !is_early, "a row was published before it was due");
    }

    /// Records a message that the broker has stored. Checks I39: it is not the first to arrive before `overtaken`.
    pub fn record_arrival(&mut self, label: Label, overtaken: Option<usize>) {
        let Label { content, claimed_at } = label;
        let record = &self.history.events[content.event];
        let keeps_order =
            !self.history.destinations[record.destination].may_yield && !self.history.has_opened_route;
        if !self.setup.is_ordered() && record.arrived == 0 && keeps_order {
            let id = record.id;
            let overtaken = overtaken.map(|earlier| &self.history.events[earlier]);
            if let Some(earlier) = overtaken.filter(|earlier| !earlier.may_be_overtaken) {
                self.log.violate("I39", Some(id), format!("overtook event {}", earlier.id));
            }
            let overtakes = !self.predecessors(content.event).is_empty();
            self.log.met.meet_if(overtakes, Met::OvertakenInFlight);
        }
        let record = &mut self.history.events[content.event];
        self.log.met.meet_if(record.first_failed_at.is_some() && !record.was_transferred, Met::Returned);
        record.arrived |= 1 << content.version;
        record.may_be_overtaken |= !self.setup.is_ordered();
        if claimed_at > record.changed_at {
            record.delivered_at.get_or_insert(self.log.now);
        }
    }

    /// Records the outcome of a publish as its relay receives it.
    pub fn record_outcome(&mut self, event: usize, is_confirmed: bool) {
        let now = self.log.now;
        let record = &mut self.history.events[event];
        let destination = &mut self.history.destinations[record.destination];
        if is_confirmed {
            destination.last_success = now;
            destination.failing_since.remove(&record.aggregate);
        } else {
            let stream_since = *destination.failing_since.entry(record.aggregate).or_insert(now);
            let since = stream_since.min(*record.first_failed_at.get_or_insert(now));
            destination.had_trouble = true;
            destination.may_yield |= destination.last_success.since(since) >= PATIENCE;
        }
    }

    /// Checks I41: a row goes to the retry table only for a reason, so a healthy row is written once.
    pub fn check_transfer(&mut self, key: &RowKey, how: Transfer) {
        let content = Content::of_checksum(key.checksum);
        let is_head = self.predecessors(content.event).is_empty();
        let History { events, destinations, has_opened_route, open_terms, .. } = &mut self.history;
        let record = &mut events[content.event];
        let destination = &destinations[record.destination];

        let is_suspect =
            record.defect.is_some() || record.was_unroutable || key.has_dead_copy || *has_opened_route;
        let has_reason = match how {
            Transfer::Inherit if self.setup.table.sequence == Sequence::Absent => *open_terms > 1,
            Transfer::Inherit => *open_terms > CRASHES_TO_SUSPECT,
            Transfer::Enqueue if self.setup.table.keeps_rows => key.has_dead_copy,
            Transfer::Enqueue => self.retries.had_dead_letter,
            Transfer::Claim(_) if self.setup.table.sequence == Sequence::Absent => true,
            Transfer::Claim(_) if self.setup.is_ordered() => {
                is_head && (is_suspect || destination.had_trouble)
            }
            Transfer::Claim(_) => is_suspect || destination.may_yield,
        };
        require!(
            self.log,
            "I41",
            Some(record.id),
            has_reason,
            "a healthy row went to the retry table ({how:?})"
        );

        record.was_transferred = true;
        if !self.setup.is_ordered() && self.setup.table.sequence != Sequence::Absent {
            record.may_be_overtaken = true;
            self.log.met.meet_if(how == Transfer::Inherit, Met::Inherited);
            self.log.met.meet_if(how != Transfer::Inherit && destination.may_yield, Met::Yielded);
        }
    }

    /// Checks I37: a relay marks or deletes a row only after its current content has reached the broker.
    pub fn check_mark(&mut self, content: Content) {
        let has_arrived = self.history.has_arrived(content);
        let record = &mut self.history.events[content.event];
        require!(
            self.log,
            "I37",
            Some(record.id),
            has_arrived,
            "marked although the broker lacks its content"
        );
        record.may_be_overtaken = true;
    }
}
