//! Turns query results into the first lines of a trace: [`intent`] reports the outbox row, and [`broker`] the publish
//! attempts. This module does no I/O.

use std::time::Duration;

use consign_core::failure::FailureReason;
use consign_core::finding::counted;
use consign_core::printed::shell_operand;
use consign_core::value::Timestamp;
use consign_store::trace::{TracedAttempt, TracedEvent};

use super::links::LinkTarget;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use super::turns::{self, Turn};
use crate::places::Answer;
use crate::stuck::next_attempt::WaitReason;

/// Whether the event has reached the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerCopies {
    /// The broker confirmed a publish.
    Out,
    /// A publish was attempted, and its result is unknown.
    Perhaps,
    /// No publish can have arrived.
    None,
}

/// The destination of an event's publishes. The attempt log does not store it.
#[derive(Clone, Copy, Debug)]
pub enum TracedDestination<'a> {
    /// The event's row names the destination.
    Recorded(&'a str),
    /// The current routes select the destination, but they may have changed since the publish.
    Inferred(&'a str),
    /// The row is deleted or unreadable, or no route matches it.
    Unnamed,
}

impl<'a> TracedDestination<'a> {
    pub const fn name(self) -> &'a str {
        match self {
            Self::Recorded(name) | Self::Inferred(name) => name,
            Self::Unnamed => "broker",
        }
    }

    /// Records a confirmed publish to this destination.
    fn confirm(self, lines: &mut TraceLines<'_>, evidence: Evidence, at: Option<&String>, text: &str) {
        lines.fact((Handoff::Broker, self.name()), evidence, at, text);
        match self {
            Self::Recorded(_) | Self::Unnamed => {}
            Self::Inferred(_) => lines.infer_destination(),
        }
    }
}

/// Reports the event's outbox row.
pub fn intent(lines: &mut TraceLines<'_>, outbox: &str, traced: &TracedEvent) {
    let text = match &traced.event {
        Ok(event) => {
            let aggregate = event.aggregate.id.as_ref().map(|id| format!(" of aggregate {id}"));
            format!("{}{}; status {}", event.event_type, aggregate.unwrap_or_default(), traced.status)
        }
        Err(reason) => {
            format!("the status is {}, and no relay can publish the event: {reason}", traced.status)
        }
    };
    lines.fact((Handoff::Intent, outbox), Evidence::Recorded, traced.created_at.as_ref(), text);
}

/// Reports the event's publish attempts and status, and returns whether it has reached the broker. `answer` lists
/// the attempts newest first, and `turn` is set if the event waits behind another.
pub fn broker(
    lines: &mut TraceLines<'_>,
    destination: TracedDestination<'_>,
    traced: &TracedEvent,
    answer: &Answer<Option<Vec<TracedAttempt>>>,
    turn: Option<&Turn>,
) -> BrokerCopies {
    let known = answer.as_ref().ok().and_then(Option::as_deref).unwrap_or_default();
    let copies = attempts(lines, destination, known);
    let is_logged = if traced.status == "SENT" { copies == BrokerCopies::Out } else { !known.is_empty() };
    // The last attempt may still be in flight.
    let ended_attempts = traced.attempts.saturating_sub(u32::from(traced.status == "SENDING"));
    let what = "the results of the publish attempts";
    if let Err(failure) = answer {
        lines.gap(what, failure.reason, &failure.text);
    } else if !is_logged && ended_attempts > 0 {
        lines.gap(what, Reason::AttemptsGone, "attempts are not logged, or have been purged");
    }
    match turn {
        Some(turn) => turn_line(lines, destination, traced, turn),
        None => status_line(
            lines,
            destination,
            traced,
            answer.is_ok().then_some(known),
            copies == BrokerCopies::Out,
        ),
    }
    match traced.status.as_str() {
        "SENT" => BrokerCopies::Out,
        // A replay resets the attempts, so without the log, even a NEW event may have been sent before.
        _ if answer.is_err() => BrokerCopies::Perhaps,
        "SENDING" if copies == BrokerCopies::None => BrokerCopies::Perhaps,
        _ if copies == BrokerCopies::None && known.is_empty() && traced.attempts > 0 => BrokerCopies::Perhaps,
        _ => copies,
    }
}

/// Reports the event for which a NEW event waits. A relay has set the event's own due time, so that is not shown.
fn turn_line(
    lines: &mut TraceLines<'_>,
    destination: TracedDestination<'_>,
    traced: &TracedEvent,
    turn: &Turn,
) {
    let (text, at) = turns::describe(turn);
    let is_informative = |error: &&str| {
        !error.is_empty()
            && FailureReason::parse(error) != FailureReason::BehindEarlierEvent
            && !lines.mention(error)
    };
    let error = traced.last_error.as_deref().filter(is_informative);
    let error = error.map(|error| format!("; its own last error: {}", FailureReason::without_unknown(error)));

    lines.fact(
        (Handoff::Broker, destination.name()),
        Evidence::Missing,
        at,
        text + &error.unwrap_or_default(),
    );
    if let Turn::Behind { event_id, .. } = turn {
        lines.link_event(Some(event_id));
    }
}

/// Returns how long ago the event was sent or last tried, or else created. It subtracts two times of one database,
/// so the database's time zone does not matter.
pub fn since_sent(traced: &TracedEvent, attempts: &Answer<Option<Vec<TracedAttempt>>>) -> Duration {
    let time = |text: Option<&String>| Timestamp::parse_stored(text?)?.since_unix_epoch();
    let last_attempt_at =
        attempts.iter().flatten().flatten().find_map(|attempt| attempt.recorded_at.as_ref());
    let sent = time(traced.sent_at.as_ref().or(last_attempt_at)).zip(time(traced.created_at.as_ref()));
    sent.map_or(traced.age, |(sent, created)| (traced.age + created).saturating_sub(sent))
}

/// Reports publish attempts, given newest first. Consecutive identical failures share one line, which has the
/// time of the last.
pub fn attempts(
    lines: &mut TraceLines<'_>,
    destination: TracedDestination<'_>,
    attempts: &[TracedAttempt],
) -> BrokerCopies {
    let stage = (Handoff::Broker, destination.name());
    let mut copies = BrokerCopies::None;
    let same_failure = |one: &TracedAttempt, next: &TracedAttempt| {
        one.outcome != "confirmed"
            && (&one.relay, &one.outcome, &one.detail) == (&next.relay, &next.outcome, &next.detail)
    };

    for run in attempts.chunk_by(same_failure).rev() {
        let attempt = &run[0];
        let relay = &attempt.relay;
        let at = attempt.recorded_at.as_ref();
        let times = if run.len() > 1 { format!(" ({} times)", run.len()) } else { String::new() };
        if attempt.outcome == "confirmed" {
            let after = attempt.took.map(|took| format!(" {} ms after the claim", took.as_millis()));
            let text =
                format!("the destination confirmed the publish by {relay}{}", after.unwrap_or_default());
            destination.confirm(lines, Evidence::Proved, at, &text);
            copies = BrokerCopies::Out;
        } else if may_have_arrived(attempt) {
            let why = FailureReason::without_unknown(attempt.detail.as_deref().unwrap_or(&attempt.outcome));
            let text = format!("{relay} has no confirmation{times}, so the message may have arrived: {why}");
            lines.fact(stage, Evidence::Inferred, at, text);
            let what = format!("whether the message from {relay} arrived");
            lines.gap(what, Reason::NotQueryable, "a broker cannot be queried for a single message");
            copies = if copies == BrokerCopies::Out { copies } else { BrokerCopies::Perhaps };
        } else {
            let why = attempt.detail.as_deref().unwrap_or("no reason was given");
            lines.fact(stage, Evidence::Recorded, at, format!("{relay}: {}{times}: {why}", attempt.outcome));
        }
    }
    copies
}

/// Returns whether the outcome is unknown: the error says so, the lease expired, or the relay was fenced.
fn may_have_arrived(attempt: &TracedAttempt) -> bool {
    matches!(attempt.outcome.as_str(), "swept" | "fenced")
        || attempt.detail.as_deref().is_some_and(FailureReason::may_have_arrived)
}

/// Says why a failed HTTP call waits, and how to end that.
fn retry_advice(traced: &TracedEvent) -> String {
    let error = traced.last_error.as_deref().unwrap_or_default();
    let is_call =
        FailureReason::starts_early(error) || FailureReason::parse(error).of_push().http_status().is_some();
    let Some(reason) = WaitReason::of(error).filter(|_| is_call) else { return String::new() };
    let id = &traced.event_id;
    // A bare number would name a delivery.
    let id = if id.parse::<u64>().is_ok() { format!("outbox:{id}") } else { id.clone() };
    format!("; it runs {reason}, or at once after `consign retry {}`", shell_operand(&id))
}

/// Reports the row's status, unless the attempts already imply it. `logged` is `None` if they cannot be read.
fn status_line(
    lines: &mut TraceLines<'_>,
    destination: TracedDestination<'_>,
    traced: &TracedEvent,
    logged: Option<&[TracedAttempt]>,
    confirmed: bool,
) {
    let is_untouched =
        traced.attempts == 0 && logged.is_some_and(<[_]>::is_empty) && traced.last_error.is_none();
    let logged = logged.unwrap_or_default();
    let last_logged = logged.first().and_then(|attempt| attempt.detail.as_ref());
    let error = traced.last_error.as_ref().filter(|error| Some(*error) != last_logged);
    let because =
        error.map(|error| format!(": {}", FailureReason::without_unknown(error))).unwrap_or_default();
    // Failures that were not the event's fault are logged, but not counted.
    let tries = match (traced.attempts, logged.len()) {
        (0, _) => String::new(),
        (tries, logged) if logged > tries as usize => format!(" after {}", counted(tries, "counted attempt")),
        (tries, _) => format!(" after {}", counted(tries, "attempt")),
    };

    let due = traced.available_at.as_ref();
    let (evidence, at, text) = match traced.status.as_str() {
        "SENT" if confirmed => return,
        "SENT" => {
            let text = "the status is SENT, which is only set after a confirmation";
            return destination.confirm(lines, Evidence::Recorded, traced.sent_at.as_ref(), text);
        }
        "NEW" if confirmed => (Evidence::Missing, due, "the event is waiting to be published again".into()),
        "NEW" if is_untouched => (
            Evidence::Missing,
            due,
            "no publish attempt is recorded yet; the event is due at the time shown".into(),
        ),
        "NEW" => {
            let comma = if tries.is_empty() { "" } else { "," };
            let text = format!(
                "waiting for the next attempt, due at the time shown{comma}{tries}{because}{}",
                retry_advice(traced)
            );
            (Evidence::Missing, due, text)
        }
        "SENDING" => {
            let text = "a relay has claimed the event; its lease ends at the time shown";
            (Evidence::Missing, traced.locked_until.as_ref(), text.into())
        }
        "DEAD" => {
            let text = format!("the event was marked DEAD{tries}{because}; see `consign dead list`");
            (Evidence::Missing, None, text)
        }
        "DISCARDED" => {
            // After a cancellation, this column has the event's own id.
            let note = error.map(|_| format!("; last_error{because}")).unwrap_or_default();
            let text = format!(
                "the event was cancelled by its producer, or discarded by an operator; the table consign_audit \
                 lists each discard{note}"
            );
            (Evidence::Recorded, None, text)
        }
        other => (Evidence::Missing, None, format!("the status is {other:?}, which relays ignore")),
    };
    lines.fact((Handoff::Broker, destination.name()), evidence, at, text);
    if traced.status == "DEAD" {
        lines.link(LinkTarget::DeadLetters);
    }
}
