//! Decides whether an external consumer, which is another program, should have a *record* (such as a marker) of a
//! sent event. Verification can report the event as lost only if so.
//!
//! Such a consumer may ignore an event type, may have started later than the event, or may compute its keys in code, so
//! that a second event with the same key leaves no record. An absent record therefore counts only if an earlier event of
//! the same type was found by its key, or if the config declares the type, or if a push handler names the key.
//!
//! A type is *expected* from the time at which its absent records count. Each round of verification passes its
//! events to [`MatchedTypes::declare`] and [`MatchedTypes::learn`], and then asks [`MatchedTypes::judge`].
//!
//! For example, the `OrderPaid` of 10:00 is found by its key. An absent record then counts for the `OrderPaid` of
//! 10:05, but not for that of 09:55, nor for an undeclared type that has never been found.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Declared, Observation, Record};

/// Events of further types stay unmatched.
const TYPES_MAX: usize = 1000;
/// No clean-up job is assumed to delete a younger record.
pub(super) const RECORDS_KEPT: Duration = Duration::from_hours(1);
/// Creation times are computed from ages, so two reads of one event give slightly different results.
pub(super) const TOLERANCE: Duration = Duration::from_secs(1);

/// How the records of each event type were found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MatchedTypes(BTreeMap<String, Matched>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Matched {
    /// The key from the config finds the records. Absent records count for events that were created at this time or
    /// later: that of the oldest event found, or zero for a declared type.
    ByKey(Duration),
    /// A record was found only by its event id. The key is unknown, so no absent record of this type counts.
    ByEventId,
}

impl Declared {
    /// Returns whether every event of a type should have a record. `matches_by_key` says whether the configured key
    /// is known to be right: it has found a record of this type, or it has found all records so far.
    pub const fn is_expected(self, matches_by_key: bool) -> bool {
        match self {
            // The consumer may ignore the type.
            Self::Nothing => false,
            // The config says that the consumer handles the type, but not under which key.
            Self::Type => matches_by_key,
            Self::TypeAndKey | Self::Receipt => true,
        }
    }
}

impl MatchedTypes {
    /// Remembers how the record of an applied event was found. One match by event id outweighs all matches by key.
    pub(super) fn learn(&mut self, event: &Observation, created_at: Duration) {
        let found = match event.record {
            Record::Applied => Matched::ByKey(created_at),
            Record::AppliedUnderOtherKey => Matched::ByEventId,
            Record::Accounted | Record::Absent | Record::Unmatchable | Record::Failed | Record::NotNeeded => {
                return;
            }
        };
        if let Some(known) = self.0.get_mut(&event.event_type) {
            *known = match (*known, found) {
                (Matched::ByKey(oldest), Matched::ByKey(_)) => Matched::ByKey(oldest.min(created_at)),
                (Matched::ByEventId, _) | (_, Matched::ByEventId) => Matched::ByEventId,
            };
        } else if self.0.len() < TYPES_MAX {
            self.0.insert(event.event_type.clone(), found);
        }
    }

    /// Expects a declared type from its first event, once the consumer's key is known. Call it before [`Self::learn`].
    /// Returns whether the type is newly expected.
    pub(super) fn declare(&mut self, event: &Observation) -> bool {
        // The handler has begun to name its keys. Its earlier duplicates still have no record that could be found.
        if let (Declared::Receipt, Some(known @ Matched::ByEventId)) =
            (event.declared, self.0.get_mut(&event.event_type))
        {
            *known = Matched::ByKey(event.created_at.unwrap_or_default());
        }
        if self.0.contains_key(&event.event_type) || self.0.len() >= TYPES_MAX {
            return false;
        }
        let all_match_by_key = || !self.0.is_empty() && self.0.values().all(|it| *it != Matched::ByEventId);
        let is_expected = event.declared.is_expected(event.record == Record::Applied || all_match_by_key());
        if is_expected {
            self.0.insert(event.event_type.clone(), Matched::ByKey(Duration::ZERO));
        }
        is_expected
    }

    /// Makes the absent records of these types count however old their events are, if the type has matched by key.
    pub(super) fn expect_from_first_event(&mut self, event_types: &[String]) {
        for event_type in event_types {
            if let Some(Matched::ByKey(oldest)) = self.0.get_mut(event_type) {
                *oldest = Duration::ZERO;
            }
        }
    }

    /// Call this if the consumer's key may have changed.
    pub(super) fn forget_matches_by_id(&mut self) {
        self.0.retain(|_, matched| *matched != Matched::ByEventId);
    }

    /// Call this if records have disappeared. A clean-up job may have deleted them, so an old event counts again only
    /// once an even older one is found to have kept its record.
    pub(super) fn forget_old_matches(&mut self, now: Duration) {
        for matched in self.0.values_mut() {
            if let Matched::ByKey(oldest) = matched {
                *oldest = now.saturating_sub(RECORDS_KEPT).max(*oldest);
            }
        }
    }

    /// Returns the event's record, with `Unmatchable` in place of an `Absent` that does not count. `is_external` is
    /// true for an external consumer. For consign's own consumers, every absent record counts.
    pub(super) fn judge(&self, event: &Observation, created_at: Duration, is_external: bool) -> Record {
        if event.record != Record::Absent || !is_external {
            return event.record;
        }
        match self.0.get(&event.event_type) {
            Some(Matched::ByKey(oldest)) if created_at + TOLERANCE >= *oldest => Record::Absent,
            Some(Matched::ByKey(_) | Matched::ByEventId) | None => Record::Unmatchable,
        }
    }
}
