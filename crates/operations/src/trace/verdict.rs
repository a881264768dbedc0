//! Sums up the trace of one event in one line.
//!
//! A trace is a list of [`Fact`] values about three steps: the outbox row (`Intent`), the publish (`Broker`), and
//! the effect at each consumer or provider. A fact is *open* if its evidence is `Missing` or `Unknown`.

use std::collections::BTreeMap;
use std::fmt;

use super::report::{Evidence, Fact, Handoff, Reason, Report};

/// What has become of an event.
#[derive(Debug, PartialEq, Eq)]
pub enum TraceVerdict<'r> {
    /// Every effect is proved, at these places.
    Applied(Vec<&'r str>),
    /// No step is open, but an effect has no proof: it was only accepted, or skipped, rejected or discarded.
    Ended,
    /// This is the first step that has not happened.
    Stopped(&'r Fact),
    /// A step cannot be determined.
    Unknown,
    NotFound,
    /// Nothing has the key, but it may be that of an unsent push.
    KeyNotKnown,
}

impl<'r> TraceVerdict<'r> {
    pub fn of(report: &'r Report, event: &str) -> Self {
        if report.unknown.iter().any(|gap| gap.event == event && gap.reason == Reason::KeyNotKnown) {
            return Self::KeyNotKnown;
        }

        let facts: Vec<&Fact> = report.facts.iter().filter(|fact| fact.event == event).collect();
        let is_unknown = facts.iter().any(|fact| fact.evidence == Evidence::Unknown)
            || report.unknown.iter().any(|gap| gap.event == event && gap.is_failed_lookup());
        // A search without a match also leaves `Missing` facts, one for each table. The event exists only if some
        // fact has a time or is not open.
        let is_found = facts.iter().any(|fact| fact.at.is_some() || !fact.is_open());
        match facts.iter().copied().find(|fact| fact.evidence == Evidence::Missing) {
            Some(fact) if !is_unknown && !is_found && fact.handoff == Handoff::Intent => Self::NotFound,
            Some(fact) if is_found || !is_unknown => Self::Stopped(fact),
            _ if is_unknown => Self::Unknown,
            _ => Self::of_effects(&facts),
        }
    }

    /// Judges a trace without open facts. For each consumer or provider, only the last fact counts.
    fn of_effects(facts: &[&'r Fact]) -> Self {
        let effects = facts.iter().copied().filter(|fact| fact.handoff == Handoff::Effect);
        let results: BTreeMap<&str, Evidence> =
            effects.map(|fact| (fact.place.as_str(), fact.evidence)).collect();
        if !results.is_empty() && results.values().all(|evidence| *evidence == Evidence::Proved) {
            Self::Applied(results.into_keys().collect())
        } else {
            Self::Ended
        }
    }

    pub const fn is_done(&self) -> bool {
        matches!(self, Self::Applied(_) | Self::Ended)
    }
}

impl fmt::Display for TraceVerdict<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Applied(places) => write!(formatter, "done, applied by {}", places.join(", ")),
            Self::Ended => formatter.write_str("nothing is pending; the steps show each result"),
            Self::Stopped(fact) => {
                write!(formatter, "not done; see the {} step at {}", fact.handoff.word(), fact.place)
            }
            Self::Unknown => formatter.write_str("unknown, because a step cannot be checked"),
            Self::NotFound => formatter.write_str("not found"),
            Self::KeyNotKnown => formatter.write_str(
                "not known yet, because some events wait for the handler that computes their keys",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Evidence::{Inferred, Missing, Proved, Recorded, Unknown};
    use super::*;
    use crate::trace::report::Report;
    use crate::trace::report::TraceLines;

    #[test]
    fn only_proved_effects_are_called_applied_and_the_verdict_agrees_with_the_exit_code() {
        for (intent, sms, expected) in [
            (Recorded, [Recorded, Proved], "done, applied by sms"),
            (Recorded, [Recorded, Inferred], "nothing is pending"),
            (Recorded, [Missing, Unknown], "not done; see the effect step at sms"),
            (Recorded, [Unknown, Proved], "unknown"),
            (Unknown, [Missing, Missing], "unknown"),
            (Missing, [Missing, Missing], "not found"),
        ] {
            let mut report = Report::default();
            let mut lines = TraceLines::of("e-1", &mut report);
            lines.fact((Handoff::Intent, "outbox"), intent, None, "");
            for evidence in sms {
                lines.fact((Handoff::Effect, "sms"), evidence, None, "");
            }

            let verdict = TraceVerdict::of(&report, "e-1");

            assert!(verdict.to_string().starts_with(expected), "{verdict} instead of {expected}");
            assert_eq!(verdict.is_done(), report.is_done(), "{verdict}");
        }
    }
}
