//! Turns a consumer's [`VerificationReport`] into problems, each with the command that an operator should run next.
//! `status`, `doctor` and the dashboard show them.
//!
//! [Continuous verification](super) looks up whether the consumer has a *record*, usually a marker, of each sent
//! event. An event with a record is *matched*. An *unmatched* event has none, but may not need one.

use std::time::Duration;

use consign_core::printed::{printed_time, shell_option};
use consign_core::verification::LATE;

use super::report::VerificationReport;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerificationProblem {
    pub kind: VerificationProblemKind,
    /// Does not name the consumer.
    pub text: String,
    /// The next command, quoted for a shell.
    pub command: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerificationProblemKind {
    /// Events have no record, and the consumer has certainly read past them.
    Missing,
    /// Events have no record, and the consumer has probably read past them.
    Overdue,
    QueueMissing,
    /// Events have waited for long, and nothing shows that they are lost.
    Late,
    /// An external consumer has applied the keys of events with other values. No table records these conflicts.
    Conflicts,
    /// A handler has accepted pushes, and no marker with their ids exists, or can be found without an index.
    UnmarkedPushes,
    /// A config change, a clean-up or the wait for the queue has dropped events before their verdict.
    Unchecked,
    /// A query of the verification fails, or the config of another service cannot be read.
    Failing,
    /// The setup allows no verification of some or all events, or no process runs it.
    NotVerified,
}

/// Why a consumer is not verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UnverifiedCause {
    /// `verify_seconds` is 0.
    TurnedOff,
    /// The consumer has `keeps_records = false`.
    NoRecords,
    /// The config or the tables allow no verification, or no process runs it.
    Setup,
    /// A query failed, or another service's config cannot be read.
    Failure,
    QueueMissing,
    /// No event was sent in the period.
    Idle,
    /// The outboxes have sent this many events, and the config selects none of them for the consumer.
    NoneSelected(u64),
    /// The period has events, and none has matched.
    NoMatch,
}

impl VerificationReport {
    /// Returns the problems in the order in which to solve them. An idle consumer has none.
    pub fn problems(&self) -> Vec<VerificationProblem> {
        use VerificationProblemKind as Kind;

        let name = self.consumer.strip_suffix(":pushed").unwrap_or(&self.consumer);
        // The events may be only a minute old, so the default grace period would skip them.
        let full_check = format!("consign reconcile {} --grace 0s", shell_option("--check", name));
        let accept = format!("consign reconcile {}", shell_option("--accept", name));
        let mut problems = Vec::new();
        let mut add = |kind, text, command: Option<&str>| {
            problems.push(VerificationProblem { kind, text, command: command.map(str::to_owned) });
        };
        if let Some(queue) = &self.missing_queue {
            let text = format!("queue {queue} has vanished from the broker, with its messages");
            add(Kind::QueueMissing, text, Some(&self.owner.command("consign topology apply")));
        }
        for (kind, lost, class) in
            [(Kind::Missing, self.missing, "missing"), (Kind::Overdue, self.overdue, "overdue")]
        {
            if let Some(since) = self.missing_since.filter(|_| lost > 0) {
                let text = format!("{lost} {class}, sent after {} and not applied", printed_time(since));
                add(kind, text, Some(&self.repair_command()));
            }
        }
        if let Some(since) = self.late_since() {
            let text = format!(
                "{} sent, but not applied yet; the oldest waits since {}",
                self.waiting,
                printed_time(since)
            );
            add(Kind::Late, text, self.is_queue_empty.then_some(self.repair_command().as_str()));
        }
        if self.is_external && self.failed > 0 {
            let text = format!("{} in conflict: the same key was applied with other values", self.failed);
            add(Kind::Conflicts, text, Some(&full_check));
        }
        if self.has_unmarked_pushes && self.unmatched > 0 {
            let text = format!(
                "accepted pushes without a marker: {}. They may be duplicates, if the handler's answers have no Consign-Key. \
                 Check that it commits to this database, or set keeps_records = false if it writes no markers; `{accept}` ends this warning",
                self.unmatched
            );
            add(Kind::UnmarkedPushes, text, Some(&format!("{full_check} --json")));
        }
        if let Some(statement) = &self.needed_index {
            let text = format!(
                "lost pushes would go unnoticed, because the handler has too many markers to search without an \
                 index: in the handler's database, run {statement}"
            );
            add(Kind::UnmarkedPushes, text, None);
        }
        if self.is_external && self.unmatched > 0 && self.cause != Some(UnverifiedCause::Setup) {
            let advice = self
                .advice
                .as_deref()
                .unwrap_or("to have such losses reported, set the consumer's `events` and `key`");
            let text = format!(
                "{} without a record, which may be ignored by the service, or lost; {advice}",
                self.unmatched
            );
            add(Kind::NotVerified, text, None);
        }
        if self.dropped() > 0 {
            let text = format!(
                "{} unchecked, because the config changed, outbox rows were deleted, or the queue did not exist yet. \
                 After a full check of the remaining rows, `{accept}` ends this warning",
                self.dropped()
            );
            add(Kind::Unchecked, text, Some(&full_check));
        }
        let reason = format!("not verified: {}", self.reason.as_deref().unwrap_or_default());
        match self.cause {
            Some(UnverifiedCause::Failure) => add(Kind::Failing, reason, None),
            Some(UnverifiedCause::Setup) => add(Kind::NotVerified, reason, None),
            Some(
                UnverifiedCause::TurnedOff
                | UnverifiedCause::NoRecords
                | UnverifiedCause::QueueMissing
                | UnverifiedCause::Idle
                | UnverifiedCause::NoneSelected(_)
                | UnverifiedCause::NoMatch,
            )
            | None => {}
        }
        problems
    }

    /// Returns the number of waiting events if the oldest is late, and otherwise 0.
    pub fn late_events(&self) -> u64 {
        self.late_since().map_or(0, |_| self.waiting)
    }

    /// Like [`Self::late_events`], if they have left the queue.
    pub fn gone_events(&self) -> u64 {
        if self.is_queue_empty { self.late_events() } else { 0 }
    }

    /// Returns whether an external consumer has nothing to read. `lags` has the lag of each partition, and whether the
    /// group has committed an offset there.
    ///
    /// A Kafka transaction ends with a marker, which has an offset. Many clients commit only the offsets of records, and
    /// so stay one behind. That offset may also be a record, so the verification must show that no event is outstanding.
    pub fn is_caught_up(&self, mut lags: impl Iterator<Item = (u64, bool)>) -> bool {
        let is_verified = self.cause.is_none() || self.is_idle();
        self.is_external
            && is_verified
            && self.waiting + self.missing + self.overdue == 0
            && lags.all(|(lag, is_committed)| lag == 0 || lag == 1 && is_committed)
    }

    /// Returns since when the oldest event has waited, if it is [`LATE`].
    fn late_since(&self) -> Option<Duration> {
        // `checked_until` also stops at a loss, or while the verification cannot run. It then shows no waiting
        // time.
        let only_waits =
            self.missing_since.is_none() && matches!(self.cause, None | Some(UnverifiedCause::NoMatch));
        self.checked_until.filter(|until| {
            self.waiting > 0
                && only_waits
                && Some((*until + LATE).saturating_add(self.expected_wait)) < self.checked_at
        })
    }

    /// Returns the number of events that can no longer be judged, after a config change, the deletion of their
    /// rows, or the wait for the queue.
    pub(super) const fn dropped(&self) -> u64 {
        self.unchecked.saturating_sub(self.unmatched)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmatched_events_of_an_external_consumer_are_explained() {
        let report = VerificationReport { is_external: true, unmatched: 3, ..VerificationReport::default() };

        assert!(matches!(&report.problems()[..], [note] if note.text.contains("`events`")));
    }

    #[test]
    fn a_vanished_queue_is_created_with_the_config_of_its_service() {
        let report = VerificationReport {
            owner: crate::owner::tests::points(Some("p.toml")),
            missing_queue: Some("awards".into()),
            ..VerificationReport::default()
        };

        assert_eq!(report.problems()[0].command.as_deref(), Some("consign topology apply --config p.toml"));
    }

    #[test]
    fn a_loss_is_repaired_only_for_its_own_consumer() {
        let report = VerificationReport {
            consumer: "mail:pushed".into(),
            missing: 1,
            missing_since: Some(Duration::ZERO),
            ..VerificationReport::default()
        };

        let command = report.problems().remove(0).command;

        assert_eq!(command.as_deref(), Some("consign reconcile --reported --repair --check mail"));
    }

    #[test]
    fn one_offset_is_tolerated_only_while_the_verification_awaits_no_event() {
        let verified = || VerificationReport { is_external: true, ..VerificationReport::default() };
        assert!(verified().is_caught_up([(1, true), (0, false)].into_iter()));

        for (report, lag) in [
            (verified(), (2, true)),
            (verified(), (1, false)),
            (VerificationReport { waiting: 1, ..verified() }, (1, true)),
            (VerificationReport { overdue: 1, ..verified() }, (1, true)),
            (VerificationReport { cause: Some(UnverifiedCause::TurnedOff), ..verified() }, (1, true)),
            (VerificationReport { is_external: false, ..verified() }, (1, true)),
        ] {
            assert!(!report.is_caught_up([lag].into_iter()), "{report:?} {lag:?}");
        }
    }

    #[test]
    fn events_are_not_late_during_a_pause_or_the_declared_processing_time() {
        let late = [Duration::ZERO, Duration::from_mins(10), Duration::MAX].map(|expected_wait| {
            let report = VerificationReport {
                waiting: 3,
                checked_until: Some(Duration::ZERO),
                checked_at: Some(Duration::from_mins(12)),
                expected_wait,
                ..VerificationReport::default()
            };
            report.late_events()
        });

        assert_eq!(late, [3, 0, 0]);
    }

    #[test]
    fn a_small_backlog_is_a_problem_once_it_is_old() {
        let kinds = |waiting, minutes| {
            let report = VerificationReport {
                waiting,
                checked_until: Some(Duration::ZERO),
                checked_at: Some(Duration::from_mins(minutes)),
                ..VerificationReport::default()
            };
            report.problems().into_iter().map(|problem| problem.kind).collect::<Vec<_>>()
        };

        assert_eq!(kinds(3, 6), [VerificationProblemKind::Late]);
        assert_eq!(kinds(3, 4), []);
        assert_eq!(kinds(0, 6), []);
    }
}
