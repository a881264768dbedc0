//! Decides whether a consumer has passed an event, so that the message can no longer be waiting in its queue.
//!
//! Verification reports an event without a record as lost only then. At the end of each round, `round::verdict`
//! adds the state of the queue to [`ProgressHistory`], and asks for the [`LossEvidence`] about the waiting events.
//! There are two main signs:
//!
//! - The queue was *drained*: after the event was sent, the queue was empty, or the group reached the end offsets
//!   of a later [`OffsetSnapshot`].
//! - The event was *overtaken*: the consumer has applied an event that was sent later.
//!
//! Each round that suggests a loss raises the evidence by one step, up to `Probable`. A proof makes it `Certain` at
//! once. It returns to `None` if the progress is unknown, or if the message may be back in the queue.
//!
//! `Probable` leads to the report that an event is *overdue*, and `Certain` that it is *missing*.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Settings;
use super::matching::TOLERANCE;

/// The number of snapshots that are kept for a group that is behind.
const SNAPSHOTS_MAX: usize = 16;

/// The state of a consumer's queue at the start of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The broker was not asked or did not answer, or the consumer is paused.
    Unknown,
    /// There is no queue: an event is sent only once the handler has accepted it.
    Accepted,
    /// The broker keeps offsets for the consumer's group.
    Offsets {
        /// The offsets, by partition.
        partitions: BTreeMap<String, PartitionOffsets>,
        /// Whether the group has finished every message before its offset.
        in_order: bool,
    },
    /// The broker reports only the depth of the queue.
    Queue {
        /// Whether no message waits for delivery. Consumers may still hold some.
        is_empty: bool,
        /// False only if the broker reports that no consumer is connected.
        may_have_consumers: bool,
        /// Whether the queue delivers its messages in the order of their arrival.
        in_order: bool,
    },
}

/// A group's place in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOffsets {
    /// The next offset that the group reads.
    pub next: u64,
    /// The offset that the next new message gets.
    pub end: u64,
    /// Whether the group has ever committed an offset here.
    pub is_committed: bool,
}

impl PartitionOffsets {
    /// Returns the furthest place at which another program's consumer may be. Its commit can stay one behind, before a
    /// transaction marker or by mistake, and without any commit it may have started at the end.
    const fn furthest(&self) -> u64 {
        if self.is_committed { self.next + 1 } else { self.end }
    }
}

impl Progress {
    /// Returns whether the broker has no further message for the consumer.
    pub fn is_drained(&self) -> bool {
        match self {
            Self::Unknown | Self::Accepted => false,
            Self::Queue { is_empty, .. } => *is_empty,
            Self::Offsets { partitions, .. } => partitions.values().all(|it| it.next >= it.end),
        }
    }

    /// Returns whether offsets prove that the group has finished every message that existed at the `earlier` reading.
    pub fn has_passed(&self, earlier: &Self) -> bool {
        let (Self::Offsets { partitions, in_order: true }, Self::Offsets { partitions: earlier, .. }) =
            (self, earlier)
        else {
            return false;
        };
        OffsetSnapshot::of(earlier, Duration::ZERO).is_reached(partitions, |now| now.next)
    }
}

/// How strongly the rounds so far show that the consumer has passed an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum LossEvidence {
    None,
    /// One round suggests it.
    Suspected,
    /// Two rounds suggest it.
    Probable,
    /// An offset or the handler's answer proves it.
    Certain,
}

/// What the rounds so far have shown about the consumer's progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ProgressHistory {
    /// The oldest is first.
    snapshots: Vec<OffsetSnapshot>,
    /// The broker has delivered every message that it held at this time.
    drained_until: Option<Duration>,
    /// Like `drained_until`, by [`PartitionOffsets::furthest`].
    possibly_drained_until: Option<Duration>,
    /// The creation time of the newest event that was applied, by its producer's clock.
    newest_created: Option<Duration>,
    /// An event that was first sent after this time was applied.
    newest_applied: Option<Duration>,
    /// Whether any event had a priority. Overtaking in a backlog is then no sign of a loss.
    has_priorities: bool,
}

/// The end offsets of all partitions at one time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OffsetSnapshot {
    taken_at: Duration,
    ends: BTreeMap<String, u64>,
}

impl OffsetSnapshot {
    fn of(partitions: &BTreeMap<String, PartitionOffsets>, taken_at: Duration) -> Self {
        Self {
            taken_at,
            ends: partitions.iter().map(|(name, offsets)| (name.clone(), offsets.end)).collect(),
        }
    }

    /// Returns whether, in every partition, the offset that `by` selects has reached the snapshot's end offset.
    fn is_reached(
        &self,
        partitions: &BTreeMap<String, PartitionOffsets>,
        by: fn(&PartitionOffsets) -> u64,
    ) -> bool {
        self.ends.iter().all(|(name, end)| partitions.get(name).is_some_and(|now| by(now) >= *end))
    }
}

/// The facts of the current round.
pub(super) struct RoundFacts<'a> {
    pub(super) progress: &'a Progress,
    pub(super) now: Duration,
    pub(super) settings: &'a Settings,
    /// Like `ProgressHistory::newest_applied`, but only for the records that this round has newly found.
    pub(super) newly_applied: Option<Duration>,
    /// Whether this round has found further events without a record, and no sign of any work.
    pub(super) is_falling_behind: bool,
}

impl ProgressHistory {
    pub(super) const fn has_applied_any(&self) -> bool {
        self.newest_applied.is_some()
    }

    pub(super) const fn record_priority(&mut self) {
        self.has_priorities = true;
    }

    /// Records an applied event, and returns a time after which it was first sent.
    ///
    /// `created_at` is such a time, but is much too early if the event was scheduled, or if its producer's time
    /// zone is behind. `sent_after` is closer, but may be the time of a replay. So it is used only for an event
    /// that is newer than all that were applied before.
    pub(super) fn record_applied(&mut self, created_at: Duration, sent_after: Duration) -> Duration {
        let is_newest = self.newest_created.is_some_and(|newest| created_at > newest + TOLERANCE);
        self.newest_created = self.newest_created.max(Some(created_at));
        if is_newest { created_at.max(sent_after) } else { created_at }
    }

    pub(super) fn record(&mut self, reading: &RoundFacts<'_>) {
        self.newest_applied = self.newest_applied.max(reading.newly_applied);
        match reading.progress {
            Progress::Unknown | Progress::Accepted | Progress::Queue { is_empty: false, .. } => {}
            Progress::Queue { is_empty: true, .. } => self.drained_until = Some(reading.now),
            Progress::Offsets { partitions, .. } => {
                // A topic that was created again may never reach its former offsets.
                self.snapshots.retain(|snapshot| snapshot.is_reached(partitions, |now| now.end));
                // Evict from the middle: a group that is far behind needs the oldest snapshots, and a group whose
                // commit lags needs the newest.
                if self.snapshots.len() == SNAPSHOTS_MAX {
                    self.snapshots.remove(SNAPSHOTS_MAX / 2);
                }
                self.snapshots.push(OffsetSnapshot::of(partitions, reading.now));
                let passed = self.snapshots.iter().rposition(|it| it.is_reached(partitions, |now| now.next));
                self.drained_until = passed.map(|index| self.snapshots[index].taken_at);
                let reached =
                    self.snapshots.iter().rfind(|it| it.is_reached(partitions, PartitionOffsets::furthest));
                self.possibly_drained_until = reached.map(|snapshot| snapshot.taken_at);
                self.snapshots.drain(..passed.unwrap_or(0));
            }
        }
    }

    /// Adds the current round to the `earlier` evidence about events that were sent before `sent_before`.
    pub(super) fn evidence(
        &self,
        reading: &RoundFacts<'_>,
        sent_before: Duration,
        earlier: LossEvidence,
    ) -> LossEvidence {
        if sent_before >= reading.now {
            return LossEvidence::None;
        }

        let was_drained = self.drained_until > Some(sent_before);
        let was_overtaken = self.newest_applied > Some(sent_before);
        let is_being_overtaken = reading.newly_applied > Some(sent_before);
        let is_past_grace = reading.now >= sent_before + reading.settings.grace;

        let suggests_loss = match *reading.progress {
            // The messages that a stopped consumer held are back in the queue.
            Progress::Unknown | Progress::Queue { is_empty: false, may_have_consumers: false, .. } => {
                return LossEvidence::None;
            }
            Progress::Accepted => return LossEvidence::Certain,
            Progress::Offsets { in_order: true, .. } if was_drained => return LossEvidence::Certain,
            Progress::Offsets { in_order: true, .. } => {
                let may_have_passed =
                    reading.settings.is_foreign && self.possibly_drained_until > Some(sent_before);
                // If the evidence was certain before, the group has been rewound.
                if !may_have_passed || earlier == LossEvidence::Certain {
                    return LossEvidence::None;
                }
                is_being_overtaken
            }
            // The offset also passes the messages that a consumer held when it stopped.
            Progress::Offsets { in_order: false, .. } => was_drained && is_being_overtaken,
            Progress::Queue { is_empty: true, may_have_consumers, .. } => {
                // Another program may be collecting a batch, but consign applies a message when it arrives.
                let receives_nothing = reading.is_falling_behind && !reading.settings.is_foreign;
                !may_have_consumers || was_overtaken || receives_nothing || is_past_grace
            }
            Progress::Queue { is_empty: false, in_order, .. } => {
                is_being_overtaken && if in_order { !self.has_priorities } else { was_drained }
            }
        };

        match earlier {
            LossEvidence::None if suggests_loss => LossEvidence::Suspected,
            LossEvidence::Suspected if suggests_loss => LossEvidence::Probable,
            LossEvidence::None | LossEvidence::Suspected | LossEvidence::Probable | LossEvidence::Certain => {
                earlier
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: Settings = Settings {
        interval: Duration::from_mins(1),
        grace: Duration::from_mins(15),
        processing_time: Duration::ZERO,
        is_foreign: true,
        spans_max: 16,
    };

    const fn queue(is_empty: bool, may_have_consumers: bool, in_order: bool) -> Progress {
        Progress::Queue { is_empty, may_have_consumers, in_order }
    }

    fn offsets(next: u64, end: u64, in_order: bool) -> Progress {
        Progress::Offsets {
            partitions: [("0".into(), PartitionOffsets { next, end, is_committed: next > 0 })].into(),
            in_order,
        }
    }

    /// Returns the evidence about an event that was sent at minute 0, after one round in each following minute.
    fn evidence_after(rounds: &[Progress], applies_later_events: bool, has_priorities: bool) -> LossEvidence {
        let mut history = ProgressHistory { has_priorities, ..ProgressHistory::default() };
        (1..).zip(rounds).fold(LossEvidence::None, |earlier, (minute, progress)| {
            let now = Duration::from_mins(minute);
            let newly_applied = applies_later_events.then_some(now);
            let reading =
                RoundFacts { progress, now, settings: &SETTINGS, newly_applied, is_falling_behind: false };
            history.record(&reading);
            history.evidence(&reading, Duration::ZERO, earlier)
        })
    }

    #[test]
    fn only_the_consumers_progress_is_evidence_of_a_loss() {
        use LossEvidence::{Certain, None, Probable};
        let cases = [
            ("stopped consumer", vec![queue(false, false, true); 100], false, None),
            ("backlog", vec![queue(false, true, true); 100], false, None),
            ("overtaken in a backlog", vec![queue(false, true, true); 2], true, Probable),
            ("overtaken without order", vec![queue(false, true, false); 100], true, None),
            (
                "drained without order",
                vec![queue(true, true, false), queue(false, true, false)],
                true,
                Probable,
            ),
            ("held by a consumer", vec![queue(true, true, true); 14], false, None),
            ("held beyond the grace period", vec![queue(true, true, true); 16], false, Probable),
            ("returned by a consumer", vec![queue(true, true, true), queue(false, false, true)], true, None),
            ("stuck partition", vec![offsets(3, 5, true); 100], true, None),
            ("commit one behind", vec![offsets(4, 5, true); 2], true, Probable),
            ("partition without a commit", vec![offsets(0, 5, true); 2], true, Probable),
            ("group that has not started", vec![offsets(0, 5, true); 100], false, None),
            ("standing lag", vec![offsets(0, 5, true), offsets(5, 9, true)], false, Certain),
            ("rewound group", vec![offsets(5, 5, true), offsets(0, 5, true)], false, None),
            ("offset before the ack", vec![offsets(5, 5, false); 100], false, None),
            ("offset and later events", vec![offsets(5, 5, false); 2], true, Probable),
        ];
        for (case, rounds, applies_later_events, expected) in cases {
            assert_eq!(evidence_after(&rounds, applies_later_events, false), expected, "{case}");
        }
    }

    #[test]
    fn a_message_with_a_priority_may_overtake_a_backlog() {
        assert_eq!(evidence_after(&vec![queue(false, true, true); 100], true, true), LossEvidence::None);
    }

    #[test]
    fn further_events_that_leave_the_queue_empty_suggest_a_loss_only_at_our_own_consumer() {
        let progress = &queue(true, true, true);
        for (is_foreign, expected) in [(false, LossEvidence::Suspected), (true, LossEvidence::None)] {
            let settings = &Settings { is_foreign, ..SETTINGS };
            let reading = RoundFacts {
                progress,
                now: settings.interval,
                settings,
                newly_applied: None,
                is_falling_behind: true,
            };

            assert_eq!(
                ProgressHistory::default().evidence(&reading, Duration::ZERO, LossEvidence::None),
                expected
            );
        }
    }

    #[test]
    fn an_event_with_an_early_creation_time_shows_progress_unless_it_may_be_a_replay() {
        let minute = Duration::from_mins;
        let mut history = ProgressHistory::default();
        history.record_applied(minute(1), minute(300));

        assert_eq!(history.record_applied(minute(2), minute(301)), minute(301));
        assert_eq!(history.record_applied(minute(1), minute(302)), minute(1));
    }

    #[test]
    fn a_group_with_a_lag_can_have_passed_an_earlier_end() {
        assert!(offsets(5, 9, true).has_passed(&offsets(0, 5, true)));
        assert!(!offsets(4, 9, true).has_passed(&offsets(0, 5, true)));
    }
}
