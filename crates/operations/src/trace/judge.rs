//! Turns query results into the lines of a trace about one consumer. This module does no I/O.
//!
//! [`effect`] reports the event's state in the consumer's database. If that has no record of a sent event, [`whereabouts`]
//! adds what the queue shows.

use consign_broker::admin::Lookup;
use consign_broker::embedded::Look;
use consign_core::guard::Verdict;
use consign_core::operation::Operation;
use consign_store::inbox::trace::{REPLACED, is_provisional};
use consign_store::record::REPROCESSING;
use consign_store::trace::{TracedDelivery, TracedParked, TracedRecord};

use super::Contents;
use super::links::LinkTarget;
use super::marker_age::EventAge;
use super::report::{Evidence, Handoff, Reason, TraceLines};
use super::sending::BrokerCopies;
use crate::places::Answer;
use crate::reach::Reach;

/// What a provisional marker says about its key. The text follows "was".
pub const PARTLY_APPLIED: &str = "partly applied: a failed handler committed part of its work; check its effects, and \
                                  then delete the marker and requeue the message, or complete the work by hand";

/// A kind of record: the command that shows one if its id is appended, and the link for that id.
type RecordKind = (&'static str, fn(i64) -> LinkTarget);

const CONFLICT: RecordKind = ("consign conflicts show ", LinkTarget::Conflict);
const DEAD_DELIVERY: RecordKind = ("consign dead show delivery:", LinkTarget::DeadDelivery);

/// The facts about an event that are known before its consumers are queried.
#[derive(Clone, Copy, Debug)]
pub struct Journey<'a> {
    pub event_id: &'a str,
    pub copies: BrokerCopies,
    /// Whether the event was cancelled or discarded, so that no relay sends it any more.
    pub is_discarded: bool,
    /// The event is old enough for its markers to have been purged.
    pub is_old: bool,
    /// `None` if the row does not show when the event was written.
    pub age: Option<EventAge>,
    /// Whether the trace may show the message's values.
    pub contents: Contents,
}

/// A consumer that may have received the event.
#[derive(Clone, Copy, Debug)]
pub struct Addressee<'a> {
    pub name: &'a str,
    pub queue: &'a str,
    /// Whether the event's route leads to the consumer's queue.
    pub reach: Reach,
    /// The consumer's dead letters can go to a queue instead of a table.
    pub dead_letters_leave: bool,
    /// The parsed message, or the parse error.
    pub operation: &'a Result<Operation, String>,
}

/// The state of an event at one consumer.
#[derive(Debug, PartialEq, Eq)]
pub enum ConsumerState<'a> {
    Applied,
    /// The event's content was applied. An operator has then reprocessed a conflict, which replaced the marker.
    Replaced,
    /// A failed handler committed part of its work, with a provisional marker.
    PartlyApplied,
    /// Another event applied the same content. Holds that event's id, if the marker stores it.
    Duplicate(Option<&'a str>),
    Conflict(Option<&'a TracedRecord>),
    /// The marker has a comparison version that this config does not know.
    OtherComparison(u32),
    Parked,
    Dead(&'a TracedRecord),
    /// A newer version of the aggregate was already applied.
    Stale,
    /// The consumer's database has no record of the event.
    Nowhere,
}

/// Returns whether to query the consumer's queue, because its database has no record of a sent event.
pub fn should_query_queue(journey: Journey<'_>, to: Addressee<'_>, answer: &Answer<TracedDelivery>) -> bool {
    let operation = to.operation.as_ref().ok();
    journey.copies != BrokerCopies::None
        && to.reach == Reach::Gets
        && answer
            .as_ref()
            .is_ok_and(|found| state_of(found, operation, journey.event_id) == ConsumerState::Nowhere)
}

/// Reports the event's state at one consumer.
pub fn effect(
    lines: &mut TraceLines<'_>,
    journey: Journey<'_>,
    to: Addressee<'_>,
    answer: &Answer<TracedDelivery>,
) {
    let stage = (Handoff::Effect, to.name);
    let found = match answer {
        Ok(found) => found,
        Err(failure) => return lines.unknown(stage, failure.reason, &failure.text),
    };

    let operation = to.operation.as_ref().ok();
    let key = operation.map(|operation| operation.key.as_str()).unwrap_or_default();
    let content = operation.map(|operation| operation.comparison.text()).unwrap_or_default();
    let content = journey.contents.of(&content);
    let shown = if content.is_empty() { String::new() } else { format!(": {content}") };
    let at = found.applied_at.as_ref();

    if found.marker.is_some() && !found.dated {
        let why = "the marker table has no column applied_at, which `consign migrate` adds";
        lines.gap(format!("when {} applied the event", to.name), Reason::Undated, why);
    }

    match state_of(found, operation, journey.event_id) {
        ConsumerState::Applied => {
            lines.fact(stage, Evidence::Proved, at, format!("{key} was applied by this event{shown}"));
        }
        ConsumerState::Replaced => {
            let text = format!("{key} was applied, before an operator reprocessed a conflict with it{shown}");
            lines.fact(stage, Evidence::Proved, None, text);
        }
        ConsumerState::PartlyApplied => {
            lines.fact(stage, Evidence::Missing, at, format!("{key} was {PARTLY_APPLIED}"));
        }
        ConsumerState::Duplicate(first) => {
            let name = first.unwrap_or("an unknown event");
            let text = format!("a duplicate of {name}, which applied {key} with the same content{shown}");
            lines.fact(stage, Evidence::Proved, at, text);
            lines.link_event(first);
        }
        ConsumerState::Conflict(record) if found.marker.is_none() && resolution_of(found).is_none() => {
            let text = format!("a conflict: another operation was applied with the version of {key}");
            report_with_resolution(lines, stage, record, &text, CONFLICT);
        }
        ConsumerState::Conflict(record) => {
            let first = found.marker.as_ref().and_then(|marker| marker.event_id.as_deref());
            let text = format!(
                "a conflict: {key} was applied by {} with content that differs from {content}",
                first.unwrap_or("an unknown event")
            );
            report_with_resolution(lines, stage, record, &text, CONFLICT);
            lines.link_event(first);
        }
        ConsumerState::OtherComparison(version) => {
            let why =
                format!("the marker of {key} has comparison version {version}, which is not in the config");
            lines.unknown(stage, Reason::OtherComparison, &why);
        }
        ConsumerState::Parked => parked(lines, stage, &found.parked.clone().unwrap_or_default()),
        ConsumerState::Dead(record) => dead_letter(lines, stage, record),
        ConsumerState::Stale => {
            let guard = operation.and_then(|operation| operation.guard.as_ref());
            let text = if guard.is_some_and(|guard| guard.has_last_version(found.progress.as_ref())) {
                "skipped, because the same version of the aggregate was already applied, and this event's marker may \
                 have been purged"
            } else {
                "skipped, because a newer version of the aggregate was already applied"
            };
            lines.fact(stage, Evidence::Recorded, None, text);
        }
        ConsumerState::Nowhere if journey.copies == BrokerCopies::None && journey.is_discarded => {
            lines.fact(stage, Evidence::Recorded, None, "not received, because the event was never sent");
        }
        ConsumerState::Nowhere if journey.copies == BrokerCopies::None => {
            lines.fact(stage, Evidence::Missing, None, "not received, because the event has not been sent");
        }
        ConsumerState::Nowhere if matches!(to.reach, Reach::Unknown | Reach::Shares) => {
            let why = format!(
                "the consumer has no record of the event, and the config does not say whether queue {} \
                     receives it",
                to.queue
            );
            lines.unknown(stage, Reason::Unbound, &why);
        }
        ConsumerState::Nowhere if journey.is_old && operation.is_some() => {
            let why =
                format!("no marker of {key}, but the event is old enough for its marker to have been purged");
            lines.unknown(stage, Reason::MarkerGone, &why);
        }
        ConsumerState::Nowhere => {
            let text = match to.operation {
                Ok(_) => format!("no marker of {key}, and no pending retry, dead letter or conflict"),
                Err(refusal) => format!(
                    "the message cannot be applied, and has no pending retry or dead letter: {refusal}"
                ),
            };
            lines.fact(stage, Evidence::Missing, None, text);
        }
    }
}

pub fn parked(lines: &mut TraceLines<'_>, stage: (Handoff, &str), parked: &TracedParked) {
    let purpose =
        if parked.due_at.is_some() { "for a retry at the time shown" } else { "until it is its turn" };
    let text =
        format!("the message is stored {purpose}: {}; attempts so far: {}", parked.detail, parked.attempts);
    lines.fact(stage, Evidence::Missing, parked.due_at.as_ref(), text);
}

pub fn dead_letter(lines: &mut TraceLines<'_>, stage: (Handoff, &str), record: &TracedRecord) {
    let text = format!("the message was dead-lettered: {}", record.reason.as_deref().unwrap_or_default());
    report_with_resolution(lines, stage, Some(record), &text, DEAD_DELIVERY);
}

/// Determines an event's state from the records in the consumer's database.
pub fn state_of<'a>(
    found: &'a TracedDelivery,
    operation: Option<&Operation>,
    event_id: &str,
) -> ConsumerState<'a> {
    let is_replaced = resolution_of(found) == Some(REPLACED);
    let is_reprocessing = resolution_of(found) == Some(REPROCESSING);
    if let (Some(marker), Some(operation)) = (&found.marker, operation) {
        if is_provisional(marker.fingerprint.as_deref()) {
            return ConsumerState::PartlyApplied;
        }
        let by = marker.event_id.as_deref();
        return match operation.same_as(marker) {
            Ok(true) if by == Some(event_id) => ConsumerState::Applied,
            Ok(true) => ConsumerState::Duplicate(by),
            Ok(false) if is_replaced => ConsumerState::Replaced,
            Ok(false) if is_reprocessing && found.parked.is_some() => ConsumerState::Parked,
            Ok(false) => match &found.dead {
                Some(dead) if is_reprocessing => ConsumerState::Dead(dead),
                Some(_) | None => ConsumerState::Conflict(found.conflict.as_ref()),
            },
            Err(unknown) => ConsumerState::OtherComparison(unknown.0),
        };
    }

    // Data format 9 deleted the marker before the reprocessed message was applied. A repair must not send the key's other
    // events again.
    if is_replaced {
        return ConsumerState::Replaced;
    }
    if found.parked.is_some() {
        return ConsumerState::Parked;
    }
    if let Some(dead) = &found.dead {
        return ConsumerState::Dead(dead);
    }

    let guard = operation.and_then(|operation| operation.guard.as_ref());
    let verdict = guard.map(|guard| guard.judge(found.progress.as_ref()));
    if verdict != Some(Verdict::Stale) {
        return resolution_of(found)
            .map_or(ConsumerState::Nowhere, |_| ConsumerState::Conflict(found.conflict.as_ref()));
    }
    // A reused version leaves a conflict without a marker.
    let conflict = found.conflict.as_ref().filter(|record| is_reprocessing || record.resolution.is_none());
    conflict.map_or(ConsumerState::Stale, |record| ConsumerState::Conflict(Some(record)))
}

/// Returns the resolution of the message's conflict.
fn resolution_of(found: &TracedDelivery) -> Option<&str> {
    found.conflict.as_ref()?.resolution.as_deref()
}

/// Reports a conflict or dead letter, with its resolution or the command that shows it.
fn report_with_resolution(
    lines: &mut TraceLines<'_>,
    stage: (Handoff, &str),
    record: Option<&TracedRecord>,
    text: &str,
    (command, target): RecordKind,
) {
    let at = record.and_then(|record| record.last_seen_at.as_ref());
    let resolution = record.and_then(|record| record.resolution.as_deref());
    if let Some(resolution) = resolution.filter(|resolution| *resolution != REPROCESSING) {
        return lines.fact(
            stage,
            Evidence::Recorded,
            at,
            format!("{text}; resolved by an operator: {resolution}"),
        );
    }
    let id = record.map(|record| record.id);
    let see = id.map(|id| format!("; see `{command}{id}`")).unwrap_or_default();
    lines.fact(stage, Evidence::Missing, at, format!("{text}{see}"));
    if let Some(id) = id {
        lines.link(target(id));
    }
}

/// Reports what the queue shows about a message of which the consumer has no record.
pub fn whereabouts(lines: &mut TraceLines<'_>, to: Addressee<'_>, queue_info: &Answer<Lookup>) {
    let place = format!("queue {}", to.queue);
    let stage = (Handoff::Effect, place.as_str());
    let describe_consumers = |consumers: u32| match consumers {
        0 => "no consumer is connected".to_owned(),
        1 => "1 consumer is connected".to_owned(),
        consign_broker::admin::CONSUMERS_UNKNOWN => "the broker does not report its consumers".to_owned(),
        consumers => format!("{consumers} consumers are connected"),
    };

    match queue_info {
        Err(failure) => lines.unknown(stage, failure.reason, &failure.text),
        Ok(Lookup::Unknown(why)) => lines.unknown(stage, Reason::NotQueryable, why),
        Ok(Lookup::Stored { unit, queue, offset, is_passed }) => {
            let group = if *is_passed { "has passed it" } else { "has not reached it yet" };
            let text = format!(
                "the message is in the topic's {unit} {queue} at offset {offset}, and the group {group}"
            );
            lines.fact(stage, Evidence::Proved, None, text);
        }
        Ok(Lookup::Lag(0)) => {
            lines.fact(stage, Evidence::Missing, None, "the group has read the whole topic");
        }
        Ok(Lookup::Lag(lag)) => {
            let text = format!("the message may be among the {lag} that the group has not read yet");
            lines.fact(stage, Evidence::Inferred, None, text);
        }
        Ok(Lookup::Hidden) => {
            let text =
                "the queue does not exist, or is not visible to this user; see `consign topology check`";
            lines.fact(stage, Evidence::Missing, None, text);
        }
        Ok(Lookup::Depth { messages: 0, consumers: 0 }) => {
            lines.fact(stage, Evidence::Missing, None, "the queue is empty, and no consumer is connected");
        }
        Ok(Lookup::Depth { messages: 0, consumers }) => {
            let text = format!(
                "the queue is empty, but a consumer may hold the message unacknowledged: {}",
                describe_consumers(*consumers)
            );
            lines.fact(stage, Evidence::Inferred, None, text);
        }
        Ok(Lookup::Depth { messages, consumers }) => {
            let text = format!(
                "the message may be among the {messages} waiting in the queue; {}",
                describe_consumers(*consumers)
            );
            lines.fact(stage, Evidence::Inferred, None, text);
        }
        Ok(Lookup::Searched(Look { copies: 1.., deliveries, .. })) => {
            let text = format!("the message is in the queue; deliveries so far: {deliveries}");
            lines.fact(stage, Evidence::Proved, None, text);
        }
        Ok(Lookup::Searched(Look { messages, more: true, .. })) => {
            let text = format!(
                "the message is not among the newest {messages} in the queue; older messages were not \
                 searched"
            );
            lines.fact(stage, Evidence::Inferred, None, text);
        }
        Ok(Lookup::Searched(Look { messages, .. })) => {
            let text = format!("the message is not in the queue, which holds {messages}");
            lines.fact(stage, Evidence::Missing, None, text);
        }
    }

    let is_in_queue = matches!(
        queue_info,
        Ok(Lookup::Stored { is_passed: false, .. } | Lookup::Searched(Look { copies: 1.., .. }))
    );
    if to.dead_letters_leave && !is_in_queue {
        let why =
            "the consumer's dead letters can go to a queue, which cannot be searched for a single message";
        lines.gap(format!("whether {} dead-lettered the message", to.name), Reason::DeadLetterQueue, why);
    }
}

#[cfg(test)]
mod tests;
