//! Turns a [`Group`] of events or messages that wait for the same reason into a problem with a remedy, for `status`
//! and `doctor`.

use std::time::Duration;

use consign_config::{Config, Reads};
use consign_core::failure::FailureReason;
use consign_core::finding::{Severity, counted};
use consign_core::printed::{shell_operand, shell_option};

use super::causes::Symptom;
use super::{RuntimeProblem, Subject};
use crate::dead::LetterId;
use crate::push;
use crate::stuck::{Cause, GRACE, Group};

/// Until a push is this old, its locked marker may only mean that the handler is slow.
const SLOW_HANDLER_MAX: Duration = Duration::from_mins(5);

/// `truncated` says that more events wait than were counted.
pub(crate) fn stuck_events(config: &Config, outbox: &str, group: &Group, truncated: bool) -> RuntimeProblem {
    let waiting = |fix: &str| ("events-waiting", Severity::Warning, fix.to_owned());
    let (code, severity, fix) = match group.cause {
        Cause::NoRoute => (
            "events-without-route",
            Severity::Error,
            "add the route or the destination to the config of the relays, then send them SIGHUP for a route or restart \
             them for a destination; the events wait until then".to_owned(),
        ),
        Cause::Untaken => {
            let severity = if group.age >= GRACE { Severity::Error } else { Severity::Warning };
            let fix = format!("start a worker that takes {}; the events wait until then", event_types(group));
            ("type-untaken", severity, fix)
        }
        Cause::Failed if group.has_locked_markers() => {
            let severity = if group.age >= SLOW_HANDLER_MAX { Severity::Error } else { Severity::Warning };
            ("push-marker-locked", severity, slow_handler_fix(group))
        }
        Cause::Failed | Cause::Held | Cause::OlderThanPurge => {
            let severity = if group.age >= GRACE { Severity::Error } else { Severity::Warning };
            ("events-failing", severity, failure_fix(config, outbox, group))
        }
        Cause::Queued if FailureReason::parse(&group.error).is_requested_wait() => waiting(&format!(
            "none is needed: the handler of {} has asked to wait, and the relay retries by itself",
            event_types(group)
        )),
        // Only a warning, because `doctor` may run before the relay is started.
        Cause::Unclaimed | Cause::Queued | Cause::Behind => waiting(
            "look for an unreachable destination, a backlog, or an earlier event of the same aggregate; if no relay is \
             running, start one",
        ),
        Cause::Paused => waiting("`consign status` shows who paused the destination and why; `consign resume` ends the pause"),
        Cause::Unrecorded => waiting("read the relay's log, or run `consign migrate` so that the table records errors"),
    };
    let subject = group.target.clone().map_or_else(|| Subject::Outbox(outbox.into()), Subject::Destination);
    let problem = RuntimeProblem { severity, ..describe(code, subject, group, "event", truncated) }
        .in_outbox(outbox)
        .with_fix(fix);

    let Some(target) = group.target.as_deref() else { return problem };
    match group.cause {
        Cause::Failed => problem.with_symptom(failure_symptom(config, target, &group.error), [target]),
        Cause::Unclaimed | Cause::Queued | Cause::Unrecorded
            if !FailureReason::parse(&group.error).is_requested_wait() =>
        {
            problem.with_symptom(Symptom::WaitingEvents, [target])
        }
        _ => problem,
    }
}

/// Classifies the stored error of events that fail at a destination.
pub(super) fn failure_symptom(config: &Config, destination: &str, error: &str) -> Symptom {
    if config.providers().any(|(name, _)| name.as_str() == destination) {
        Symptom::FailingCalls
    } else if matches!(FailureReason::parse(error).root_cause(), FailureReason::Unroutable(_)) {
        Symptom::Unroutable
    } else {
        Symptom::FailingEvents
    }
}

fn slow_handler_fix(group: &Group) -> String {
    format!(
        "if the handler of {} should have finished by now, restart its process or end its database session, and give \
         its calls a timeout; if it needs this long, raise relay.publish_deadline_seconds, or a worker's timeout; the \
         relay retries by itself",
        event_types(group)
    )
}

/// Returns the remedy for failing events. It is specific for pushes, and for events that reach no topic or queue.
fn failure_fix(config: &Config, outbox: &str, group: &Group) -> String {
    let target = group.target.as_deref().unwrap_or_default();
    if let [consumer] = push::consumers_at(config, target).as_slice() {
        if FailureReason::parse(&group.error).is_call_timeout() {
            return slow_handler_fix(group);
        }
        if FailureReason::parse(&group.error).root_cause().http_status() == Some(503) {
            return format!(
                "make the handler of {} available again, and the relay retries by itself; a worker answers 503 while \
                 its earlier handlers are stuck, so restart it",
                event_types(group)
            );
        }
        return format!(
            "fix the handler of {}, and the relay retries by itself, or at once after {}; {}",
            event_types(group),
            retry_advice(config, outbox, group, &shell_option("--consumer", consumer)),
            skip_advice(consumer, group.count)
        );
    }
    let reads =
        config.destinations.iter().find(|(name, _)| name.as_str() == target).map(|(_, it)| it.reads());
    let fix = cause_fix(&group.error, reads);
    if group.next_attempt.is_some() {
        let retry = retry_advice(config, outbox, group, &shell_option("--destination", target));
        return format!("{fix}; the relay retries by itself, or at once after {retry}");
    }
    format!("{fix}; the relay retries by itself")
}

/// Names the command that retries a group's events now. For several events it has `filter`, which also selects others.
pub(crate) fn retry_advice(config: &Config, outbox: &str, group: &Group, filter: &str) -> String {
    let Some(id) = group.example.as_ref().filter(|_| group.count == 1) else {
        return format!(
            "`consign retry {filter}`, which also ends the other waits there, such as a requested delay"
        );
    };
    let name = (config.outboxes.len() > 1).then(|| outbox.to_owned());
    let event = LetterId::Event { outbox: name, event_id: id.clone() };
    format!("`consign retry {}`", shell_operand(&event.to_string()))
}

/// Says how to remove the cause of a publish's `error`. `reads` says what the destination's consumers read: nothing (HTTP), a
/// topic as a group (Kafka), or a queue.
pub(super) fn cause_fix(error: &str, reads: Option<Reads>) -> &'static str {
    let reason = FailureReason::parse(error);
    let is_unroutable = matches!(reason.root_cause(), FailureReason::Unroutable(_)) && !reason.is_denial();
    if !is_unroutable || reads == Some(Reads::Nothing) {
        "fix the cause that the error names"
    } else if reads == Some(Reads::Groups) {
        "add the topic to `topic` of the destination and run `consign topology apply`, or correct the `key` of the route"
    } else {
        "add the route key to the `bindings` of a queue in the config and run `consign topology apply`, or correct \
         the `key` of the route; if no queue needs these events, give their route `subscribers = \"optional\"`"
    }
}

/// Returns `None` for messages that were parked only recently, while other messages succeed, and for those that wait
/// behind another one, which `order` reports with that message.
pub(crate) fn stuck_messages(group: &Group, truncated: bool) -> Option<RuntimeProblem> {
    if group.cause == Cause::Behind {
        return None;
    }
    let consumer = group.target.as_deref().unwrap_or_default();
    let problem =
        describe("messages-parked", Subject::Consumer(consumer.into()), group, "message", truncated);

    // *Held* messages have failed while no other succeeded. Their attempts do not count, so they can wait for ever.
    if group.cause == Cause::Held {
        // A single message may itself be at fault.
        let (code, severity) = if group.count == 1 {
            ("delivery-held", Severity::Warning)
        } else {
            ("deliveries-held", Severity::Error)
        };
        let fix = format!(
            "fix the cause, and the consumer retries by itself; {}",
            skip_advice(consumer, group.count)
        );
        return Some(RuntimeProblem { code, severity, ..problem }.with_fix(fix));
    }
    let fix = if group.cause == Cause::OlderThanPurge {
        "list them with `consign dead list --reason \"marker purge\"`, and discard or requeue each"
    } else {
        "fix the cause that the error names, and make sure that the consumer is running; it retries by itself"
    };
    (group.age >= GRACE).then(|| problem.with_fix(fix))
}

/// Names the first few types of a group's events. Each type of a push can have its own handler.
pub(crate) fn event_types(group: &Group) -> String {
    const TYPES_SHOWN: usize = 5;
    let mut types: Vec<String> =
        group.event_types.iter().take(TYPES_SHOWN).map(|it| format!("{it:?}")).collect();
    if group.event_types.len() > TYPES_SHOWN {
        types.push(format!("and {} more", group.event_types.len() - TYPES_SHOWN));
    }
    types.join(", ")
}

/// Says how to give up on `count` failing messages of a consumer.
pub(crate) fn skip_advice(consumer: &str, count: u64) -> String {
    let selector = if count == 1 { "--message ID" } else { "--error TEXT" };
    let consumer = shell_option("--consumer", consumer);
    format!(
        "if the data is at fault, make dead letters with `consign skip {consumer} {selector} --reason TEXT`"
    )
}

pub(crate) fn trace_command(id: &str) -> String {
    format!("consign trace {}", shell_operand(id))
}

fn describe(
    code: &'static str,
    subject: Subject,
    group: &Group,
    noun: &str,
    truncated: bool,
) -> RuntimeProblem {
    let example = group.example.as_ref().map(|id| format!(", such as {id:?}")).unwrap_or_default();
    let at_least = if truncated { "at least " } else { "" };
    let next = group.next_attempt.map(|next| format!("; {next}")).unwrap_or_default();
    let text = format!(
        "{at_least}{} waiting for up to {} s{example}{next}",
        counted(group.count, noun),
        group.age.as_secs()
    );
    let problem = RuntimeProblem::warning(code, subject, text)
        .with_count(group.count)
        .with_cause(Some(group.error.clone()));
    RuntimeProblem { command: group.example.as_deref().map(trace_command), ..problem }
}
