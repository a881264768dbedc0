//! The result of a check.

use consign_store::reconcile::{Counts, DiscrepancyRecord, NAMED_MAX};
use consign_store::walk::Position;
use serde::{Deserialize, Serialize};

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
    /// The first discrepancies, in the order of their keys.
    pub named: Vec<Discrepancy>,
}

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
    Row(Position),
}

impl Outcome {
    /// Counts a confirmed discrepancy, and strips the sort suffix from its key.
    pub(super) fn add(&mut self, mut found: Discrepancy) {
        found.key.truncate(super::key::shown(&found.key).len());
        *match found.kind {
            Kind::Missing => &mut self.counts.missing,
            Kind::Extra => &mut self.counts.extra,
            Kind::Different => &mut self.counts.different,
        } += 1;
        if self.named.len() < NAMED_MAX as usize {
            self.named.push(found);
        }
    }
}

impl Discrepancy {
    pub fn event_id(&self) -> Option<&str> {
        match &self.origin {
            Origin::Event(_, id) | Origin::Marker(id) => Some(id),
            Origin::Unknown | Origin::Row(_) => None,
        }
    }

    pub(super) fn record(&self) -> DiscrepancyRecord {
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
