//! The result of each consumer's continuous verification, for `status`, the dashboard and the log.
//!
//! The [verification](super) runs in *rounds*, which look up whether the consumer has a *record*, usually a marker,
//! of each sent event. [`Stored::report`] sums up the state that the last round stored. Times are durations since
//! the Unix epoch.

use std::fmt;
use std::time::Duration;

use consign_config::Config;
use consign_core::ports::StoreError;
use consign_core::printed::{printed_time, shell_option};
use consign_core::verification::Summary;
use consign_store::Database;
use serde::{Serialize, Serializer};

use super::problem::UnverifiedCause;
use super::queue::QueueReadError;
use super::stored::Stored;
use crate::owner::Owner;
use crate::places;
use crate::reconcile::records::KEEPS_NO_RECORDS;

/// A state is out of date after this many intervals without a round, and at the earliest after a minute.
const MISSED_ROUNDS_MAX: u32 = 5;
const NO_EVENT: &str =
    "no event was sent to it by a known outbox in this period; name any other producer under [database.NAME]";
const NONE_SELECTED: &str = "events were sent, but the config selects none of them for it; if it should get some, check its \
     `events`, the routes and its queue's bindings or tags, or name their producer under [database.NAME]";
const NO_PROCESS: &str = "no running process verifies it: start `consign run`, or read its log";

/// An entry of `verification` in `consign status --json`, so its field names are API. It displays as the rest of a line
/// that begins with the consumer's name.
#[derive(Clone, Debug, Default, Serialize)]
pub struct VerificationReport {
    /// The handler behind a consumer's queue has its own entry, `NAME:pushed`.
    pub consumer: String,
    pub result: VerificationResult,
    /// The start of the checked period. `None` whenever `verified_until` is.
    #[serde(serialize_with = "as_rfc3339")]
    pub verified_from: Option<Duration>,
    /// `None` unless the period has a matched event.
    #[serde(serialize_with = "as_rfc3339")]
    pub verified_until: Option<Duration>,
    /// The missing and overdue events were sent after this time.
    #[serde(serialize_with = "as_rfc3339")]
    pub missing_since: Option<Duration>,
    #[serde(serialize_with = "as_rfc3339")]
    pub checked_at: Option<Duration>,
    /// Events without a record that the consumer has certainly read past.
    pub missing: u64,
    /// Events without a record that the consumer has probably read past.
    pub overdue: u64,
    /// Events without a record that may not need one.
    pub unmatched: u64,
    /// Events without a record that the consumer may still receive.
    pub waiting: u64,
    /// Why some or all events are not verified, with the remedy.
    pub reason: Option<String>,
    /// A step for the operator, without which waiting or unmatched events cannot be judged.
    pub advice: Option<String>,
    /// Events that were applied, or that need no record of their own, such as duplicates.
    pub matched: u64,
    /// The outboxes of the matched events.
    pub outboxes: Vec<String>,
    /// Events that are parked, dead letters or in conflict.
    pub failed: u64,
    /// The unmatched events, and those that a config change, a clean-up or the wait for the queue has dropped.
    pub unchecked: u64,
    /// Lost and unchecked events that an operator has accepted with `consign reconcile --accept`.
    pub accepted: u64,
    pub is_external: bool,
    /// The name of the consumer's queue, if it has vanished.
    pub missing_queue: Option<String>,
    /// Like `verified_until`, but also for an idle consumer, and for one that has only losses.
    #[serde(serialize_with = "as_rfc3339")]
    pub checked_until: Option<Duration>,
    #[serde(skip)]
    pub owner: Owner,
    /// How long the consumer may take by its config. It is unlimited during a pause.
    #[serde(skip)]
    pub(super) expected_wait: Duration,
    /// Whether the waiting events have left the queue.
    #[serde(skip)]
    pub(crate) is_queue_empty: bool,
    /// The kind of `reason`.
    #[serde(skip)]
    pub(super) cause: Option<UnverifiedCause>,
    /// Whether the unmatched events are pushes whose ids are in no marker.
    #[serde(skip)]
    pub(super) has_unmarked_pushes: bool,
    /// The statement that creates the push index, if pushes stay unchecked without it.
    #[serde(skip)]
    pub(super) needed_index: Option<String>,
}

/// The most urgent fact about a consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum VerificationResult {
    Missing,
    Overdue,
    #[default]
    NotVerified,
    Unmatched,
    Verified,
}

/// Returns an empty report for each consumer and push handler, with a reason if the config rules out its verification.
fn blank_reports(config: &Config) -> Vec<VerificationReport> {
    let blank = |consumer, reason: Option<String>| VerificationReport {
        consumer,
        cause: reason.as_ref().map(|_| UnverifiedCause::Setup),
        reason,
        ..VerificationReport::default()
    };

    let neighbours = places::load_other_services(config);
    let mut services = vec![(None, config)];
    let mut all = Vec::new();
    for (name, neighbour) in &neighbours {
        match neighbour {
            Ok(config) => services.push((Some(name), config)),
            Err(error) => all.push(VerificationReport {
                cause: Some(UnverifiedCause::Failure),
                ..blank(places::name(Some(name), "*"), Some(error.to_string()))
            }),
        }
    }

    let no_outbox = (!services.iter().any(|(_, config)| config.publishes()))
        .then(|| "its producers are unknown: name the config of each under [database.NAME]".to_owned());
    for (neighbour, config) in services {
        let foreign = |consumer: &str, mut report: VerificationReport| {
            if !config.keeps_records(consumer) {
                report.cause = Some(UnverifiedCause::NoRecords);
                report.reason = Some(KEEPS_NO_RECORDS.into());
            }
            report
        };
        for consumer in &config.consumers {
            let own_name = consumer.consumer.name();
            let name = places::name(neighbour, own_name);
            let is_external = consumer.is_external();
            let of_queue = VerificationReport { is_external, ..blank(name.clone(), no_outbox.clone()) };
            all.push(if is_external { foreign(own_name, of_queue) } else { of_queue });
            all.extend(consumer.push_to().map(|_| foreign(own_name, blank(format!("{name}:pushed"), None))));
        }
        for (name, _) in config.direct_consumers() {
            all.push(foreign(name, blank(places::name(neighbour, name), None)));
        }
    }

    if config.reconcile.verify_every.is_none() {
        for report in &mut all {
            report.cause = Some(UnverifiedCause::TurnedOff);
            report.reason = Some("verify_seconds is 0 in [reconcile]".into());
        }
    }
    all
}

/// Returns the consumers and push handlers for which rounds run.
pub(super) fn verifiable_names(config: &Config) -> Vec<String> {
    blank_reports(config).into_iter().filter_map(|it| it.reason.is_none().then_some(it.consumer)).collect()
}

impl VerificationReport {
    /// Reads the stored results of all consumers. Those that cannot be read are "not verified", and the last error is
    /// returned too. It is [`StoreError::Data`] only if the other consumers' results were read.
    pub async fn read_all(config: &Config, home: &Database) -> (Vec<Self>, Option<StoreError>) {
        let mut reports = blank_reports(config);
        let mut failure: Option<StoreError> = None;
        for report in reports.iter_mut().filter(|report| report.reason.is_none()) {
            let read = match &failure {
                None | Some(StoreError::Data(_)) => Stored::read(home, &report.consumer).await,
                Some(outage) => Err(outage.clone()),
            };
            match read {
                Ok((entry, stored)) => {
                    *report = Self {
                        is_external: report.is_external,
                        ..stored.report(&report.consumer, entry.now)
                    };
                }
                Err(error) => {
                    report.reason = Some(format!("cannot read the results: {error}"));
                    report.cause = Some(UnverifiedCause::Failure);
                    failure = Some(error);
                }
            }
        }
        for report in &mut reports {
            report.set_owner(Owner::of(config, &report.consumer));
        }
        (reports, failure)
    }

    /// Also addresses the advice about the consumer's queue to the owner. A failed query may be that of any service,
    /// and the verification itself runs in this one.
    fn set_owner(&mut self, owner: Owner) {
        let is_about_consumer =
            self.cause != Some(UnverifiedCause::Failure) && self.reason.as_deref() != Some(NO_PROCESS);
        for text in self.reason.iter_mut().filter(|_| is_about_consumer).chain(&mut self.advice) {
            *text = owner.advice(text);
        }
        self.owner = owner;
    }

    /// Returns a few words for the consumer's row in a table.
    pub fn cell(&self) -> String {
        let state = match self.cause {
            Some(UnverifiedCause::NoneSelected(sent)) => return format!("{sent} sent, none for it"),
            Some(UnverifiedCause::Idle) => Some("no recent event"),
            Some(UnverifiedCause::TurnedOff) => Some("turned off"),
            Some(
                UnverifiedCause::NoRecords
                | UnverifiedCause::Setup
                | UnverifiedCause::Failure
                | UnverifiedCause::QueueMissing,
            ) => Some("not verified"),
            Some(UnverifiedCause::NoMatch) | None => None,
        };
        let mut parts = self.lost_counts();
        parts.extend(state.map(str::to_owned));
        if self.is_clean() {
            parts.push(format!("{} verified from {}", self.matched, self.describe_outboxes()));
        } else if state.is_none() {
            parts.extend(counts(&[(self.matched, "matched")]));
        }
        parts.extend(self.other_counts());
        parts.join(", ")
    }

    /// Returns whether the verification works, and has had no event to check.
    pub const fn is_idle(&self) -> bool {
        matches!(self.cause, Some(UnverifiedCause::Idle | UnverifiedCause::NoneSelected(_)))
    }

    /// Returns whether the word "verified" is true of every event in the period.
    fn is_clean(&self) -> bool {
        self.result == VerificationResult::Verified && self.failed + self.accepted == 0
    }

    fn describe_outboxes(&self) -> String {
        match self.outboxes.as_slice() {
            [outbox] => outbox.clone(),
            several => format!("{} outboxes", several.len()),
        }
    }

    fn lost_counts(&self) -> Vec<String> {
        counts(&[(self.missing, "missing"), (self.overdue, "overdue")])
    }

    fn other_counts(&self) -> Vec<String> {
        counts(&[
            (self.failed, "failed"),
            (self.unchecked, "unchecked"),
            (self.accepted, "accepted"),
            (self.waiting, "waiting"),
        ])
    }

    /// Returns the command that lists this consumer's missing and overdue events, and plans their repair.
    pub fn repair_command(&self) -> String {
        let check = self.consumer.strip_suffix(":pushed").unwrap_or(&self.consumer);
        format!("consign reconcile --reported --repair {}", shell_option("--check", check))
    }

    /// Warns of newly lost or dropped events. Otherwise logs only the first result and its changes.
    pub(super) fn log_change(&self, before: &Self) {
        let consumer = &self.consumer;
        let cause = |report: &Self| report.cause.as_ref().map(std::mem::discriminant);
        if self.missing + self.overdue > before.missing + before.overdue {
            tracing::warn!(consumer, result = %self, "the consumer has not applied events that were sent to it");
        } else if self.dropped() > before.dropped() {
            tracing::warn!(consumer, result = %self, "a config change, a clean-up or a missing queue has left events unchecked");
        } else if cause(self) != cause(before) || self.result != before.result || before.checked_at.is_none()
        {
            tracing::info!(consumer, result = %self, "continuous verification");
        }
    }
}

impl Stored {
    /// Returns why some or all events are not verified.
    fn why_not_verified(&self, summary: &Summary, now: Duration) -> Option<(UnverifiedCause, String)> {
        let is_outdated = self.checked_at.is_zero()
            || now > self.checked_at + (self.interval * MISSED_ROUNDS_MAX).max(Duration::from_mins(1));
        if is_outdated {
            Some((UnverifiedCause::Setup, NO_PROCESS.into()))
        } else if let Some(problem) = &self.problem {
            Some((
                if self.has_failed { UnverifiedCause::Failure } else { UnverifiedCause::Setup },
                problem.clone(),
            ))
        } else if let Some(queue) = &self.missing_queue {
            Some((UnverifiedCause::QueueMissing, QueueReadError::Missing(queue.clone()).to_string()))
        } else if summary.is_idle() && summary.not_needed > 0 {
            Some((UnverifiedCause::NoneSelected(summary.not_needed), NONE_SELECTED.into()))
        } else if summary.is_idle() {
            Some((UnverifiedCause::Idle, NO_EVENT.into()))
        } else {
            (summary.matched == 0)
                .then(|| (UnverifiedCause::NoMatch, "no recent event has matched a record".into()))
        }
    }

    pub(super) fn report(&self, consumer: &str, now: Duration) -> VerificationReport {
        let summary = self.verification.summary();
        let (cause, reason) = self.why_not_verified(&summary, now).unzip();
        // If the user's service writes the records, the checked period means nothing until an event has matched or
        // is lost.
        let shows_progress = summary.has_matched || !self.is_foreign || summary.lost_since.is_some();
        let verified_until = summary.verified_until.filter(|_| summary.matched > 0);
        let unchecked = summary.unmatched + summary.dropped;

        let result = if summary.missing > 0 {
            VerificationResult::Missing
        } else if summary.overdue > 0 {
            VerificationResult::Overdue
        } else if reason.is_some() {
            VerificationResult::NotVerified
        } else if unchecked > 0 {
            VerificationResult::Unmatched
        } else {
            VerificationResult::Verified
        };

        VerificationReport {
            consumer: consumer.to_owned(),
            result,
            verified_from: verified_until.min(summary.since),
            verified_until,
            missing_since: summary.lost_since,
            checked_at: Some(self.checked_at).filter(|time| !time.is_zero()),
            missing: summary.missing,
            overdue: summary.overdue,
            unmatched: summary.unmatched,
            waiting: summary.waiting,
            reason,
            advice: self.advice.clone(),
            matched: summary.matched,
            outboxes: self.outboxes.clone(),
            failed: summary.failed,
            unchecked,
            accepted: summary.accepted,
            is_external: false,
            missing_queue: self.missing_queue.clone(),
            checked_until: summary.verified_until.filter(|_| shows_progress),
            owner: Owner::default(),
            expected_wait: if self.is_paused { Duration::MAX } else { self.processing_time },
            is_queue_empty: self.is_queue_empty,
            cause,
            has_unmarked_pushes: self.has_unmarked_pushes,
            needed_index: self.needed_index.clone(),
        }
    }
}

impl fmt::Display for VerificationReport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if let Some(since) = self.missing_since {
            parts.push(format!("{}, sent after {}", self.lost_counts().join(" and "), printed_time(since)));
            parts.push(format!("run `{}`", self.repair_command()));
        }
        let period = self.verified_from.zip(self.verified_until);
        if let Some((from, until)) = period.filter(|(from, until)| from < until && self.is_clean()) {
            parts.push(format!("verified up to {} (from {})", printed_time(until), printed_time(from)));
        }
        if self.matched > 0 {
            parts.push(format!("{} matched from {}", self.matched, self.describe_outboxes()));
        }
        parts.extend(self.other_counts());
        parts.extend(self.reason.as_ref().map(|reason| format!("not verified: {reason}")));
        parts.extend(self.advice.clone());
        formatter.write_str(&parts.join("; "))
    }
}

fn counts(classes: &[(u64, &str)]) -> Vec<String> {
    classes
        .iter()
        .filter(|(events, _)| *events > 0)
        .map(|(events, class)| format!("{events} {class}"))
        .collect()
}

fn format_utc(time: Duration, format: &str) -> String {
    let time = jiff::Timestamp::UNIX_EPOCH.checked_add(time).unwrap_or(jiff::Timestamp::MAX);
    time.strftime(format).to_string()
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn as_rfc3339<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| format_utc(time, "%FT%T%.3fZ")).serialize(serializer)
}
