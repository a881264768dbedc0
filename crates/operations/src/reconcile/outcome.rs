//! The result of one check of `consign reconcile`.
//!
//! A check compares two *sides* by key. For a consumer, the left side is the sent events, and the right side is its
//! *records*, usually markers. An [`Outcome`] counts the keys and lists the discrepancies, and says
//! what could not be compared. It is saved in the work folder, so that an interrupted run can resume.

use std::collections::{HashMap, HashSet};

use consign_core::finding::counted;
use consign_store::reconcile::{Counts, DiscrepancyRecord, NAMED_MAX};
use consign_store::walk::Position;
use serde::{Deserialize, Serialize};

use super::foreign::LookedUp;
use super::repair::REPAIRS_MAX;

#[derive(Clone, Debug)]
pub struct Checked {
    pub name: String,
    /// The check's result, or the error that stopped it.
    pub outcome: Result<Outcome, String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    #[serde(with = "CountsOnDisk")]
    pub counts: Counts,
    /// The first [`NAMED_MAX`] discrepancies, followed by further lost events up to [`REPAIRS_MAX`] in all.
    pub named: Vec<Discrepancy>,
    pub unverified: Unverified,
}

/// Lets serde store [`Counts`]. `unjudged` counts the *skipped* keys, whose mismatch proves nothing: the row is too
/// recent, may have been purged, or is changing.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Counts")]
struct CountsOnDisk {
    left: u64,
    right: u64,
    missing: u64,
    extra: u64,
    different: u64,
    unjudged: u64,
}

/// A key on which the two sides disagree. Before the recheck, it is only a candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discrepancy {
    pub kind: Kind,
    pub key: String,
    /// The event's location. Only consumer checks set this.
    pub place: Option<Place>,
    pub detail: String,
    pub(super) origin: Origin,
    pub(super) basis: Basis,
}

/// How a discrepancy was found. For a lost event, that shows whether the consumer may have applied it after all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Basis {
    /// The comparison of both sides has found it.
    Scan,
    /// The event precedes the consumer's records, and is expected only because its type is in `events`.
    BeforeRecords,
    /// Continuous verification has reported the event.
    Reported {
        is_overdue: bool,
        /// Whether the event may have had a record earlier.
        was_verified: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// Only the left side has the key.
    Missing,
    /// Only the right side has the key.
    Extra,
    /// Both sides have the key, with different values.
    Different,
}

/// The location of an event that was not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    Parked,
    Dead,
    Conflict,
    /// The event is not in the consumer's database, but may be in its queue.
    Queued,
    /// The event is *lost*: neither the consumer's database nor its queue shows it. Only such events are sent
    /// again.
    Nowhere,
}

/// The record that a key was read from.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum Origin {
    /// The origin is not needed.
    #[default]
    #[serde(rename = "Untold")]
    Unknown,
    /// The index of an outbox in `Places::senders`, and an event id.
    Event(usize, String),
    /// The event id stored in a marker.
    Marker(String),
    /// The position of a business row, from which a repair can build the missing event.
    Row(Position),
    /// Like `Event`, for a push that the handler has no record of.
    Push(usize, String),
    /// An event with the result of its lookup, during the scan of [`super::foreign`].
    Lookup(Box<LookedUp>),
}

impl Outcome {
    /// Counts a confirmed discrepancy, and turns its sort key into the key that users see (`key.rs`).
    pub(super) fn add(&mut self, mut found: Discrepancy) {
        found.key.truncate(super::key::shown(&found.key).len());
        *match found.kind {
            Kind::Missing => &mut self.counts.missing,
            Kind::Extra => &mut self.counts.extra,
            Kind::Different => &mut self.counts.different,
        } += 1;
        self.list(found);
    }

    /// Adds the discrepancies and skipped keys of another comparison, but not its totals.
    pub(super) fn add_findings(&mut self, other: Self) {
        self.counts.missing += other.counts.missing;
        self.counts.extra += other.counts.extra;
        self.counts.different += other.counts.different;
        self.counts.unjudged += other.counts.unjudged;
        for found in other.named {
            self.list(found);
        }
    }

    /// Adds the losses that continuous verification has reported. If a scan has listed the same event, the report
    /// replaces its details, because only the verification knows whether the consumer has read past the event.
    pub(super) fn add_reported(&mut self, reported: Vec<Discrepancy>) {
        // If the list is cut, an event that is not in it may already be counted.
        let lists_all_losses = self.named.len() < REPAIRS_MAX;
        let listed: HashMap<Origin, usize> =
            self.named.iter().enumerate().map(|(index, found)| (found.origin.clone(), index)).collect();
        let mut keys: HashSet<String> = self.named.iter().map(|found| found.key.clone()).collect();
        for found in reported {
            if let Some(&index) = listed.get(&found.origin) {
                self.named[index].place = found.place;
                self.named[index].detail = found.detail;
                self.named[index].basis = found.basis;
            } else if lists_all_losses && keys.insert(super::key::shown(&found.key).to_owned()) {
                // The scan is assumed to have counted this event as skipped.
                self.counts.unjudged = self.counts.unjudged.saturating_sub(1);
                self.add(found);
            }
        }
    }

    /// Returns the rows that store the result. All discrepancies are counted, but only some are listed with their keys.
    pub(super) fn records(&self) -> Vec<DiscrepancyRecord> {
        let named = self.named.iter().map(Discrepancy::record);
        self.unverified.records().chain(named).take(NAMED_MAX as usize).collect()
    }

    fn list(&mut self, found: Discrepancy) {
        let limit = if found.is_lost() { REPAIRS_MAX } else { NAMED_MAX as usize };
        if self.named.len() < limit {
            self.named.push(found);
        }
    }
}

impl Discrepancy {
    /// Returns whether a missing event is only *overdue*: the consumer has probably read past it, but a worker or a
    /// retry queue may still hold it.
    pub const fn is_overdue(&self) -> bool {
        matches!(self.basis, Basis::Reported { is_overdue: true, .. })
    }

    pub fn event_id(&self) -> Option<&str> {
        match &self.origin {
            Origin::Event(_, id) | Origin::Push(_, id) | Origin::Marker(id) => Some(id),
            Origin::Unknown | Origin::Row(_) | Origin::Lookup(_) => None,
        }
    }

    pub(super) fn is_lost(&self) -> bool {
        self.place == Some(Place::Nowhere)
    }

    /// Returns the event's id if a queue has lost it, and if it is from the outbox with this index.
    pub(super) fn lost_event_of(&self, outbox: usize) -> Option<&str> {
        let is_of_outbox = matches!(self.origin, Origin::Event(number, _) if number == outbox);
        self.event_id().filter(|_| self.is_lost() && is_of_outbox)
    }

    pub fn record(&self) -> DiscrepancyRecord {
        DiscrepancyRecord {
            kind: self.kind.word().into(),
            key: self.key.clone(),
            event_id: self.event_id().map(str::to_owned),
            place: self.place.map(|place| place.word().into()),
            detail: self.detail.clone(),
            first_seen_at: None,
        }
    }
}

/// What a check could not verify. None of it is a discrepancy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Unverified {
    /// Why some or all events were not compared, each with its remedy.
    reasons: Vec<String>,
    /// The number of events that have no record and may need none. They also count as `unjudged`.
    pub unmatched: u64,
    /// The id and the type of the first [`NAMED_MAX`] of them.
    pub unmatched_events: Vec<(String, String)>,
    /// Whether the consumer has no `source`, and so cannot have a `key`.
    pub(super) is_direct_push: bool,
}

impl Unverified {
    /// The kinds of the rows in `consign_discrepancy` that store this. They precede the check's discrepancies.
    pub const NOT_VERIFIED: &str = "not_verified";
    pub const UNMATCHED: &str = "unmatched";

    /// Returns why the check is not verified, if so.
    pub fn reason(&self) -> Option<String> {
        (!self.reasons.is_empty()).then(|| self.reasons.join("; "))
    }

    pub fn describe_unmatched(&self) -> Option<String> {
        let (id, event_type) = self.unmatched_events.first()?;
        let remedy = if self.is_direct_push {
            "its own key: check the handler's data for that event"
        } else {
            "a key that the config lacks: set the consumer's `events` or `key`"
        };
        Some(format!(
            "{} without a record, such as {id} of type {event_type:?}. The service may ignore such events, or \
             deduplicate them by {remedy}",
            counted(self.unmatched, "event")
        ))
    }

    pub(super) fn add_reason(&mut self, reason: String) {
        if !self.reasons.contains(&reason) {
            self.reasons.push(reason);
        }
    }

    /// Records that an event without a record was skipped, because it may precede the start of the check.
    pub(super) fn add_undated(&mut self) {
        self.add_reason(
            "events without a creation time were skipped, even newly lost ones, because the check cannot compare them \
             with the time of --accept or [reconcile] since: give the outbox a created_at column"
                .into(),
        );
    }

    pub(super) fn add_unmatched(&mut self, event_id: String, event_type: String) {
        self.unmatched += 1;
        if self.unmatched_events.len() < NAMED_MAX as usize {
            self.unmatched_events.push((event_id, event_type));
        }
    }

    fn records(&self) -> impl Iterator<Item = DiscrepancyRecord> {
        let details = [(Self::NOT_VERIFIED, self.reason()), (Self::UNMATCHED, self.describe_unmatched())];
        details.into_iter().filter_map(|(kind, detail)| {
            Some(DiscrepancyRecord {
                kind: kind.into(),
                key: String::new(),
                event_id: None,
                place: None,
                detail: detail?,
                first_seen_at: None,
            })
        })
    }
}

impl Kind {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::Extra => "extra",
            Self::Different => "different",
        }
    }
}

impl Place {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Parked => "parked",
            Self::Dead => "dead",
            Self::Conflict => "conflict",
            Self::Queued => "queued",
            Self::Nowhere => "nowhere",
        }
    }
}
