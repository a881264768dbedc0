//! What answers mean for an event. Pure: nobody is asked here.

use consign_broker::embedded::Look;
use consign_core::guard::Verdict;
use consign_core::operation::Operation;
use consign_store::diagnostic::counted;
use consign_store::trace::{TracedAttempt, TracedDelivery, TracedEvent, TracedRecord};

use super::Contents;
use super::report::{Evidence, Handoff, Lines, Reason};
use crate::places::{Answer, QueueLook};
use crate::reach::Reach;

/// Whether copies of an event are out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copies {
    Out,
    Perhaps,
    None,
}

/// What is known of an event before its consumers are asked.
#[derive(Clone, Copy, Debug)]
pub struct Journey<'a> {
    pub event_id: &'a str,
    pub copies: Copies,
    /// The event is as old as markers that are deleted.
    pub is_old: bool,
    pub contents: Contents,
}

/// A consumer that may have got the event.
#[derive(Clone, Copy, Debug)]
pub struct Addressee<'a> {
    pub name: &'a str,
    pub queue: &'a str,
    pub reach: Reach,
    /// Its dead letters go to a queue instead of a table.
    pub dead_letters_leave: bool,
    /// What it reads out of the message, or why it cannot.
    pub operation: &'a Result<Operation, String>,
}

/// How an event stands at a consumer.
#[derive(Debug, PartialEq, Eq)]
pub enum Standing<'a> {
    Applied,
    /// By another event, when the marker names one.
    Repeat(Option<&'a str>),
    Conflict(Option<&'a TracedRecord>),
    /// Compared by a version of the config that this one does not know.
    OtherComparison(u32),
    Parked,
    Dead(&'a TracedRecord),
    /// Something newer was applied to its aggregate.
    Stale,
    Nowhere,
}

/// The row itself.
pub fn intent(lines: &mut Lines<'_>, outbox: &str, traced: &TracedEvent) {
    let text = match &traced.event {
        Ok(event) => {
            let aggregate = event.aggregate.id.as_ref().map(|id| format!(" of aggregate {id}"));
            format!("{}{}; its row is {}", event.event_type, aggregate.unwrap_or_default(), traced.status)
        }
        Err(reason) => format!("its row is {}, and no relay can publish it: {reason}", traced.status),
    };
    lines.fact((Handoff::Intent, outbox), Evidence::Recorded, traced.created_at.as_ref(), text);
}

/// How far the event came with the broker; `attempts` are the newest first.
pub fn broker(
    lines: &mut Lines<'_>,
    destination: &str,
    traced: &TracedEvent,
    answer: &Answer<Option<Vec<TracedAttempt>>>,
) -> Copies {
    let known = answer.as_ref().ok().and_then(Option::as_deref).unwrap_or_default();
    let copies = attempts(lines, destination, known);
    let is_told = if traced.status == "SENT" { copies == Copies::Out } else { !known.is_empty() };
    // The last one may be under way.
    let ended = traced.attempts.saturating_sub(u32::from(traced.status == "SENDING"));
    if !is_told && ended > 0 {
        let (reason, why) = match answer {
            Err(silence) => (silence.reason, silence.text.as_str()),
            Ok(_) => (Reason::AttemptsGone, "attempts are not recorded, or are forgotten by now"),
        };
        lines.gap("how its attempts ended", reason, why);
    }
    standing(lines, (Handoff::Broker, destination), traced, known, copies == Copies::Out);
    match traced.status.as_str() {
        "SENT" => Copies::Out,
        "SENDING" if copies == Copies::None => Copies::Perhaps,
        _ if copies == Copies::None && known.is_empty() && traced.attempts > 0 => Copies::Perhaps,
        _ => copies,
    }
}

/// What became of the attempts to publish an event, the newest first. Consecutive attempts that failed in the same way share
/// one line, which has the time of the last one.
pub fn attempts(lines: &mut Lines<'_>, destination: &str, attempts: &[TracedAttempt]) -> Copies {
    let here = (Handoff::Broker, destination);
    let mut copies = Copies::None;
    let same_failure = |one: &TracedAttempt, next: &TracedAttempt| {
        one.outcome != "confirmed"
            && (&one.relay, &one.outcome, &one.detail) == (&next.relay, &next.outcome, &next.detail)
    };
    for run in attempts.chunk_by(same_failure).rev() {
        let attempt = &run[0];
        let (relay, at) = (&attempt.relay, attempt.recorded_at.as_ref());
        let times = if run.len() > 1 { format!(" ({} times)", run.len()) } else { String::new() };
        if attempt.outcome == "confirmed" {
            let after = attempt.took.map(|took| format!(" {} ms after its claim", took.as_millis()));
            let text = format!("it was confirmed to {relay}{}", after.unwrap_or_default());
            lines.fact(here, Evidence::Proved, at, text);
            copies = Copies::Out;
        } else if may_have_arrived(attempt) {
            let why = without_marker(attempt.detail.as_deref().unwrap_or(&attempt.outcome));
            let text = format!("{relay} has no confirmation{times}, so a copy may have arrived: {why}");
            lines.fact(here, Evidence::Inferred, at, text);
            let what = format!("whether the copy of {relay} arrived");
            lines.gap(what, Reason::Unaskable, "a broker cannot be asked for one copy");
            copies = if copies == Copies::Out { copies } else { Copies::Perhaps };
        } else {
            let why = attempt.detail.as_deref().unwrap_or("no reason was given");
            lines.fact(here, Evidence::Recorded, at, format!("{relay}: {}{times}: {why}", attempt.outcome));
        }
    }
    copies
}

/// A stored error without the word that marks an unknown outcome, which the line about the attempt spells out.
fn without_marker(error: &str) -> String {
    error.replacen("unknown: ", "", 1)
}

/// A publish without an answer says so in its words; one whose lease ended, or whose settlement came too late, may have been made.
fn may_have_arrived(attempt: &TracedAttempt) -> bool {
    matches!(attempt.outcome.as_str(), "swept" | "fenced")
        || attempt.detail.as_ref().is_some_and(|detail| detail.contains("unknown: "))
}

/// What the row's status adds to its attempts.
fn standing(
    lines: &mut Lines<'_>,
    here: (Handoff, &str),
    traced: &TracedEvent,
    logged: &[TracedAttempt],
    confirmed: bool,
) {
    let last_logged = logged.first().and_then(|attempt| attempt.detail.as_ref());
    let error = traced.last_error.as_ref().filter(|error| Some(*error) != last_logged);
    let because = error.map(|error| format!(": {}", without_marker(error))).unwrap_or_default();
    // Failures that were not the event's fault are logged, but not counted.
    let tries = match (traced.attempts, logged.len()) {
        (0, _) => String::new(),
        (tries, logged) if logged > tries as usize => format!(" after {}", counted(tries, "counted attempt")),
        (tries, _) => format!(" after {}", counted(tries, "attempt")),
    };
    let is_untouched = traced.attempts == 0 && logged.is_empty() && traced.last_error.is_none();
    let due = traced.available_at.as_ref();
    let (evidence, at, text) = match traced.status.as_str() {
        "SENT" if confirmed => return,
        "SENT" => {
            let text = "the row is SENT, which it becomes when a broker confirms it";
            (Evidence::Recorded, traced.sent_at.as_ref(), text.into())
        }
        "NEW" if confirmed => (Evidence::Missing, due, "it waits to be published again".into()),
        "NEW" if is_untouched => (
            Evidence::Missing,
            due,
            "no relay has taken it yet, as far as its row tells; it is due at that time".into(),
        ),
        "NEW" => {
            let comma = if tries.is_empty() { "" } else { "," };
            let text = format!("it waits for its next attempt, due at that time{comma}{tries}{because}");
            (Evidence::Missing, due, text)
        }
        "SENDING" => {
            let text = "a relay has taken it, and nobody else does before that time";
            (Evidence::Missing, traced.locked_until.as_ref(), text.into())
        }
        "DEAD" => {
            let text = format!("it was given up{tries}{because}; see `consign dead list`");
            (Evidence::Missing, None, text)
        }
        "DISCARDED" => {
            (Evidence::Recorded, None, "somebody discarded it; the table consign_audit says who".into())
        }
        other => (Evidence::Missing, None, format!("its status is {other:?}, which no relay takes")),
    };
    lines.fact(here, evidence, at, text);
}

/// Whether the consumer's queue may tell more than its database does.
pub fn is_worth_a_look(journey: Journey<'_>, to: Addressee<'_>, answer: &Answer<TracedDelivery>) -> bool {
    let operation = to.operation.as_ref().ok();
    journey.copies != Copies::None
        && to.reach == Reach::Gets
        && answer.as_ref().is_ok_and(|found| stands(found, operation, journey.event_id) == Standing::Nowhere)
}

/// What became of the event at a consumer.
pub fn effect(
    lines: &mut Lines<'_>,
    journey: Journey<'_>,
    to: Addressee<'_>,
    answer: &Answer<TracedDelivery>,
) {
    let here = (Handoff::Effect, to.name);
    let found = match answer {
        Ok(found) => found,
        Err(silence) => return lines.unknown(here, silence.reason, &silence.text),
    };
    let operation = to.operation.as_ref().ok();
    let key = operation.map(|operation| operation.key.as_str()).unwrap_or_default();
    let content = operation.map(|operation| operation.comparison.text()).unwrap_or_default();
    let content = journey.contents.of(&content);
    let at = found.applied_at.as_ref();
    if found.marker.is_some() && !found.dated {
        let why = "the marker table has no column applied_at";
        lines.gap(format!("when {} applied it", to.name), Reason::Undated, why);
    }
    match stands(found, operation, journey.event_id) {
        Standing::Applied => {
            lines.fact(here, Evidence::Proved, at, format!("{key} was applied by this event: {content}"));
        }
        Standing::Repeat(first) => {
            let first = first.unwrap_or("an event that the marker does not name");
            let text = format!("a repeat of {first}, which applied {key} with the same content: {content}");
            lines.fact(here, Evidence::Proved, at, text);
        }
        Standing::Conflict(record) => {
            let first = found.marker.as_ref().and_then(|marker| marker.event_id.as_deref());
            let text = format!(
                "a conflict: {key} was applied by {} with other content than {content}",
                first.unwrap_or("an event that the marker does not name")
            );
            decided(lines, here, record, &text, "conflicts show");
        }
        Standing::OtherComparison(version) => {
            let why =
                format!("the marker of {key} was compared by version {version}, which the config lacks");
            lines.unknown(here, Reason::OtherComparison, &why);
        }
        Standing::Parked => {
            let parked = found.parked.clone().unwrap_or_default();
            let text = format!(
                "it waits in the database for its next try, due at that time: {}; tries so far: {}",
                parked.detail, parked.attempts
            );
            lines.fact(here, Evidence::Missing, parked.due_at.as_ref(), text);
        }
        Standing::Dead(record) => {
            let reason = record.reason.as_deref().unwrap_or_default();
            decided(lines, here, Some(record), &format!("it was given up: {reason}"), "dead show delivery:");
        }
        Standing::Stale => {
            let text = "nothing is to be done: something newer was applied to its aggregate";
            lines.fact(here, Evidence::Recorded, None, text);
        }
        Standing::Nowhere if journey.copies == Copies::None => {
            lines.fact(here, Evidence::Missing, None, "nothing yet, since the event was not sent");
        }
        Standing::Nowhere if matches!(to.reach, Reach::Untold | Reach::Shares) => {
            let why =
                format!("nothing is there, and the config does not say whether queue {} gets it", to.queue);
            lines.unknown(here, Reason::Unbound, &why);
        }
        Standing::Nowhere if journey.is_old && operation.is_some() => {
            let why = format!("no marker of {key}, and the event is as old as markers that are deleted");
            lines.unknown(here, Reason::MarkerGone, &why);
        }
        Standing::Nowhere => {
            let text = match to.operation {
                Ok(_) => format!("no marker of {key}; not parked, not dead, no conflict"),
                Err(refusal) => format!("it cannot be applied, and is neither parked nor dead: {refusal}"),
            };
            lines.fact(here, Evidence::Missing, None, text);
        }
    }
}

/// What the consumer's database says about an event.
pub fn stands<'a>(found: &'a TracedDelivery, operation: Option<&Operation>, event_id: &str) -> Standing<'a> {
    if let (Some(marker), Some(operation)) = (&found.marker, operation) {
        let by = marker.event_id.as_deref();
        return match operation.same_as(marker) {
            Ok(true) if by == Some(event_id) => Standing::Applied,
            Ok(true) => Standing::Repeat(by),
            Ok(false) => Standing::Conflict(found.conflict.as_ref()),
            Err(unknown) => Standing::OtherComparison(unknown.0),
        };
    }
    if found.parked.is_some() {
        return Standing::Parked;
    }
    if let Some(dead) = &found.dead {
        return Standing::Dead(dead);
    }
    let guard = operation.and_then(|operation| operation.guard.as_ref());
    let verdict = guard.map(|guard| guard.judge(found.progress.as_ref()));
    if verdict == Some(Verdict::Stale) { Standing::Stale } else { Standing::Nowhere }
}

/// A record that waits for people, or that they have dealt with.
fn decided(
    lines: &mut Lines<'_>,
    here: (Handoff, &str),
    record: Option<&TracedRecord>,
    text: &str,
    command: &str,
) {
    let at = record.and_then(|record| record.last_seen_at.as_ref());
    if let Some(resolution) = record.and_then(|record| record.resolution.as_ref()) {
        return lines.fact(here, Evidence::Recorded, at, format!("{text}; somebody decided: {resolution}"));
    }
    let space = if command.ends_with(':') { "" } else { " " };
    let id = record.and_then(|record| record.id);
    let see = id.map(|id| format!("; see `consign {command}{space}{id}`")).unwrap_or_default();
    lines.fact(here, Evidence::Missing, at, format!("{text}{see}"));
}

/// Where a message may be that left no trace at its consumer.
pub fn whereabouts(lines: &mut Lines<'_>, to: Addressee<'_>, look: &Answer<QueueLook>) {
    let place = format!("queue {}", to.queue);
    let here = (Handoff::Effect, place.as_str());
    let readers = |consumers: u32| match consumers {
        0 => "no consumer is connected".to_owned(),
        1 => "1 consumer is connected".to_owned(),
        consumers => format!("{consumers} consumers are connected"),
    };
    let is_there = match look {
        Err(silence) => {
            lines.unknown(here, silence.reason, &silence.text);
            false
        }
        Ok(QueueLook::Untold(why)) => {
            lines.unknown(here, Reason::Unaskable, why);
            false
        }
        Ok(QueueLook::Stored { queue, offset, is_passed }) => {
            let group = if *is_passed { "has passed it" } else { "has not come so far" };
            let text = format!("its topic has it in queue {queue} at offset {offset}, and the group {group}");
            lines.fact(here, Evidence::Proved, None, text);
            !is_passed
        }
        Ok(QueueLook::Hidden) => {
            let text = "the broker has no such queue, or does not show it; see `consign topology check`";
            lines.fact(here, Evidence::Missing, None, text);
            false
        }
        Ok(QueueLook::Depth { messages: 0, consumers: 0 }) => {
            lines.fact(here, Evidence::Missing, None, "the queue is empty, and no consumer is connected");
            false
        }
        Ok(QueueLook::Depth { messages: 0, consumers }) => {
            let text =
                format!("no message waits, but one may be in a consumer's hands: {}", readers(*consumers));
            lines.fact(here, Evidence::Inferred, None, text);
            false
        }
        Ok(QueueLook::Depth { messages, consumers }) => {
            let text = format!("it may be among the {messages} that wait; {}", readers(*consumers));
            lines.fact(here, Evidence::Inferred, None, text);
            false
        }
        Ok(QueueLook::Searched(Look { copies: 1.., deliveries, .. })) => {
            let text = format!("it is in the queue; deliveries so far: {deliveries}");
            lines.fact(here, Evidence::Proved, None, text);
            true
        }
        Ok(QueueLook::Searched(Look { messages, more: true, .. })) => {
            let text = format!("it is not among the newest {messages}, and may be among the older ones");
            lines.fact(here, Evidence::Inferred, None, text);
            false
        }
        Ok(QueueLook::Searched(Look { messages, .. })) => {
            let text = format!("it is not in the queue, which holds {messages}");
            lines.fact(here, Evidence::Missing, None, text);
            false
        }
    };
    if to.dead_letters_leave && !is_there {
        let why = "its dead letters go to a queue, which cannot be asked for one message";
        lines.gap(format!("whether {} gave it up", to.name), Reason::DeadLetterQueue, why);
    }
}

#[cfg(test)]
mod tests;
