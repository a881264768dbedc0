//! The result of each consumer's continuous verification, for `status`, the dashboard and the log.

use std::fmt;
use std::time::Duration;

use consign_config::Config;
use consign_config::internal::verification_interval;
use consign_core::ports::StoreError;
use consign_store::Database;
use serde::{Serialize, Serializer};

use super::stored::Stored;
use crate::places;

/// A state is out of date after this many intervals without a round, and at the earliest after a minute.
const MISSED_ROUNDS_MAX: u32 = 5;
const SECONDS_PER_DAY: u64 = 86_400;
const NO_PROCESS: &str = "no running process verifies it: start one that has verify_seconds above 0, and may write to consign_process";

/// An entry of `verification` in `consign status --json`, so its field names are API. It displays as the rest of a line
/// that begins with the consumer's name.
#[derive(Clone, Debug, Default, Serialize)]
pub struct VerificationReport {
    /// The handler behind a consumer's queue has its own entry, `NAME:pushed`.
    pub consumer: String,
    pub result: VerificationResult,
    #[serde(serialize_with = "as_rfc3339")]
    pub verified_from: Option<Duration>,
    /// `None` if nothing was ever verified.
    #[serde(serialize_with = "as_rfc3339")]
    pub verified_until: Option<Duration>,
    /// The missing and overdue events were sent after this time.
    #[serde(serialize_with = "as_rfc3339")]
    pub missing_since: Option<Duration>,
    #[serde(serialize_with = "as_rfc3339")]
    pub checked_at: Option<Duration>,
    pub missing: u64,
    pub overdue: u64,
    pub unmatched: u64,
    pub waiting: u64,
    /// Why some or all events are not verified, with the remedy.
    pub reason: Option<String>,
    pub advice: Option<String>,
    /// The database's time, or `None` if the stored state was not read.
    #[serde(skip)]
    now: Option<Duration>,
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

/// Returns the name of each consumer and push handler, with the reason if the config alone rules out its verification.
fn recipients(config: &Config) -> Vec<(String, Option<String>)> {
    let neighbours = places::load_other_services(config);
    let mut services = vec![(None, config)];
    let mut all = Vec::new();
    for (name, neighbour) in &neighbours {
        match neighbour {
            Ok(config) => services.push((Some(name), config)),
            Err(error) => all.push((places::name(Some(name), "*"), Some(error.to_string()))),
        }
    }
    let no_outbox = (!services.iter().any(|(_, config)| config.publishes()))
        .then(|| "its producers are unknown: name the config of each under [database.NAME]".to_owned());
    for (neighbour, config) in services {
        for consumer in &config.consumers {
            let name = places::name(neighbour, consumer.consumer.name());
            all.push((name.clone(), no_outbox.clone()));
            all.extend(consumer.push_to().map(|_| (format!("{name}:pushed"), None)));
        }
        all.extend(config.direct_consumers().map(|(name, _)| (places::name(neighbour, name), None)));
    }
    if verification_interval(config).is_none() {
        for (_, reason) in &mut all {
            *reason = Some("verify_seconds is 0 in [reconcile]".into());
        }
    }
    all
}

pub(super) fn verifiable_names(config: &Config) -> Vec<String> {
    recipients(config).into_iter().filter_map(|(name, reason)| reason.is_none().then_some(name)).collect()
}

impl VerificationReport {
    /// Reads the stored results of all consumers. If that fails, they are "not verified", and the error is returned too.
    pub async fn read_all(config: &Config, home: &Database) -> (Vec<Self>, Option<StoreError>) {
        let mut reports = Vec::new();
        let mut failure = None;
        for (consumer, reason) in recipients(config) {
            if reason.is_none() && failure.is_none() {
                match Stored::read(home, &consumer).await {
                    Ok((entry, stored)) => {
                        reports.push(stored.report(&consumer, entry.now));
                        continue;
                    }
                    Err(error) => failure = Some(error),
                }
            }
            let reason = reason.or_else(|| Some(format!("cannot read the results: {}", failure.as_ref()?)));
            reports.push(Self { consumer, reason, ..Self::default() });
        }
        (reports, failure)
    }

    /// Formats a time in UTC, with its date unless that is today's.
    pub fn format_time(&self, time: Duration) -> String {
        let day = |time: Duration| time.as_secs() / SECONDS_PER_DAY;
        format_utc(time, if self.now.map(day) == Some(day(time)) { "%T UTC" } else { "%F %T UTC" })
    }

    /// Returns the command that lists the missing and overdue events, and plans their repair.
    pub const fn repair_command() -> &'static str {
        "consign reconcile --reported --repair"
    }

    pub(super) fn log_change(&self, before: &Self) {
        let consumer = &self.consumer;
        if self.missing + self.overdue > before.missing + before.overdue {
            tracing::warn!(consumer, result = %self, "the consumer has not applied events that were sent to it");
        } else if self.result != before.result || before.checked_at.is_none() {
            tracing::info!(consumer, result = %self, "continuous verification");
        }
    }
}

impl Stored {
    pub(super) fn report(&self, consumer: &str, now: Duration) -> VerificationReport {
        let summary = self.verification.summary();
        let is_outdated = self.checked_at.is_zero()
            || now > self.checked_at + (self.interval * MISSED_ROUNDS_MAX).max(Duration::from_mins(1));
        let reason = if is_outdated { Some(NO_PROCESS.to_owned()) } else { self.problem.clone() };
        let verified_until = summary.verified_until.filter(|_| summary.has_matched || !self.is_foreign);
        let result = if summary.missing > 0 {
            VerificationResult::Missing
        } else if summary.overdue > 0 {
            VerificationResult::Overdue
        } else if reason.is_some() || verified_until.is_none() {
            VerificationResult::NotVerified
        } else if summary.unmatched > 0 {
            VerificationResult::Unmatched
        } else {
            VerificationResult::Verified
        };
        VerificationReport {
            consumer: consumer.to_owned(),
            result,
            verified_from: verified_until.and(summary.since),
            verified_until,
            missing_since: summary.lost_since,
            checked_at: Some(self.checked_at).filter(|time| !time.is_zero()),
            missing: summary.missing,
            overdue: summary.overdue,
            unmatched: summary.unmatched,
            waiting: summary.waiting,
            reason,
            advice: self.advice.clone(),
            now: Some(now),
        }
    }
}

impl fmt::Display for VerificationReport {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = |number: u64, word: &str| (number > 0).then(|| format!("{number} {word}"));
        let mut parts = Vec::new();
        if let Some(since) = self.missing_since {
            let counts: Vec<_> = counted(self.missing, "missing")
                .into_iter()
                .chain(counted(self.overdue, "overdue"))
                .collect();
            parts.push(format!("{} since {}", counts.join(" and "), self.format_time(since)));
            parts.push(format!("run `{}`", Self::repair_command()));
        } else if let (Some(from), Some(until), None) =
            (self.verified_from, self.verified_until, &self.reason)
        {
            let exception = counted(self.unmatched, "unmatched, otherwise ").unwrap_or_default();
            parts.push(format!(
                "{exception}verified up to {} (from {})",
                self.format_time(until),
                self.format_time(from)
            ));
        }
        match &self.reason {
            Some(reason) => parts.push(format!("not verified: {reason}")),
            None => parts.extend(counted(self.waiting, "waiting")),
        }
        parts.extend(self.advice.clone());
        formatter.write_str(&parts.join("; "))
    }
}

fn format_utc(time: Duration, format: &str) -> String {
    let time = jiff::Timestamp::UNIX_EPOCH.checked_add(time).unwrap_or(jiff::Timestamp::MAX);
    time.strftime(format).to_string()
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn as_rfc3339<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| format_utc(time, "%FT%T%.3fZ")).serialize(serializer)
}
