//! What comes of a check.

use consign_store::reconcile::{Counts, DiscrepancyRecord, NAMED_MAX};
use consign_store::walk::Position;
use serde::{Deserialize, Serialize};

/// A check that was run.
#[derive(Clone, Debug)]
pub struct Checked {
    pub name: String,
    /// What it found, or why it came to no end.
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

/// A key about which two sides disagree. Until the second look it is a suspect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discrepancy {
    pub kind: Kind,
    pub key: String,
    /// Where the event is, for the check of a consumer.
    pub place: Option<Place>,
    pub detail: String,
    pub(super) origin: Origin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// The left side has the key, the right one has not.
    Missing,
    /// The other way round.
    Extra,
    /// Both have it, with other values.
    Different,
}

/// Where an event is that had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    Parked,
    Dead,
    Conflict,
    /// The consumer's database has nothing of it, and its queue may.
    Queued,
    Nowhere,
}

/// What a key was read from.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) enum Origin {
    /// Nobody will ask.
    #[default]
    Untold,
    /// An event, and the number of its outbox among the places.
    Event(usize, String),
    /// A marker, and the event that it names.
    Marker(String),
    Row(Position),
}

impl Outcome {
    /// Counts a confirmed suspect, whose key is still the one for sorting.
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
    /// The event that it is about, where there is one.
    pub fn event_id(&self) -> Option<&str> {
        match &self.origin {
            Origin::Event(_, id) | Origin::Marker(id) => Some(id),
            Origin::Untold | Origin::Row(_) => None,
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
