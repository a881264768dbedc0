//! The `[relay]` keys that configure the log of publish attempts.

use std::time::Duration;

use consign::service::assembly::ModeChoice;
use consign_store::retention::AttemptLog;

use super::store::{DAYS_MAX, days};
use crate::checker::Checker;
use crate::raw::RawRelay;

/// Settings for the log of publish attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptConfig {
    /// Which attempts are logged.
    pub log: AttemptLog,
    /// How long log rows are kept.
    pub retention: Duration,
}

pub fn read_attempts(checker: &mut Checker<'_>, raw: &RawRelay, mode: ModeChoice) -> AttemptConfig {
    let words = [
        ("inline", AttemptLog::Inline),
        ("all", AttemptLog::All),
        ("failures", AttemptLog::Failures),
        ("off", AttemptLog::Off),
    ];
    let retention = days(checker.within("relay.attempt_days", raw.attempt_days, 1..=DAYS_MAX));
    // Exclusive mode exists to save database writes, so by default it logs no successes, even if the event's
    // own row cannot record them.
    let failures_only = mode == ModeChoice::Exclusive && !checker.has("relay.attempt_log");
    AttemptConfig {
        log: checker
            .choice("relay.attempt_log", if failures_only { "failures" } else { &raw.attempt_log }, &words)
            .unwrap_or_default(),
        retention,
    }
}
