//! The problems of outboxes, their routes and their HTTP calls.
//!
//! It does no I/O: it judges the facts of an [`OutboxesStatus`] for the list in [`crate::problems`]. In ordered
//! mode, a *partition* is a share of the aggregates, which one relay holds at a time.

use consign::group::shard_subject;
use consign_config::{Config, OutboxConfig};
use consign_core::finding::counted;
use consign_core::printed::shell_option;
use consign_core::problem::ProblemKind;
use consign_core::route::DestinationName;
use consign_store::mapping::Identifier;

use super::causes::Symptom;
use super::waiting::{failure_symptom, trace_command};
use super::{LATE, RuntimeProblem, Subject};
use crate::status::outboxes::{FailingRoute, OpenCalls, OrderRow, OutboxCounts};
use crate::status::{OutboxesStatus, ServiceStatus};

/// The remedy for a dead task whose outcome is unknown.
const ASK_PROVIDER: &str = "ask the provider first: if the call has succeeded, run `consign dead resolve ID --done REFERENCE`, \
     and otherwise requeue or discard the event";

pub(super) fn list(
    config: &Config,
    status: &OutboxesStatus,
    service: Option<&ServiceStatus>,
) -> Vec<RuntimeProblem> {
    let mut problems = Vec::new();
    for row in &status.rows {
        let Some(counts) = &row.counts else { continue };
        let outbox = config.outboxes.iter().find(|it| it.name == row.name);
        let absent = absent_worker(config, status, &row.name, counts)
            .filter(|_| service.is_some_and(|service| service.lacks_worker))
            .or_else(|| absent_relay(config, status, service, outbox?, counts));
        let late = late_events(status, &row.name, counts)
            .map(|it| it.with_symptom(Symptom::WaitingEvents, routed_destinations(config)));
        // No relay can work in a read-only database, so the advice to start one would mislead.
        problems.extend(absent.or(late).filter(|_| !counts.is_read_only));
        let has_doubts = status.effects.iter().any(|calls| calls.outbox == row.name && calls.in_doubt > 0);
        problems.extend(dead_events(&row.name, counts, has_doubts));
    }

    // Here, `paused` means that the circuit breaker is open, and not that an operator has paused the route.
    for route in status.stuck.iter().filter(|route| route.paused) {
        // The route's events already show the same error.
        let is_listed = status
            .waiting_events
            .iter()
            .any(|it| it.outbox == route.outbox && it.destination.as_ref() == Some(&route.destination));
        problems.extend((!is_listed).then(|| open_circuit(config, route)));
    }

    problems.extend(status.order.iter().filter_map(blocked_aggregates));
    problems.extend(status.order.iter().filter_map(|order| {
        Some(delayed_aggregates(order)?.with_symptom(Symptom::Delay, routed_destinations(config)))
    }));
    problems.extend(status.effects.iter().flat_map(open_calls));
    problems
}

/// Returns whether events are due in an outbox on which no relay holds a lease or reports.
pub(super) fn has_unattended_work(status: &OutboxesStatus, service: &ServiceStatus) -> bool {
    status.rows.iter().any(|row| {
        let Some(counts) = &row.counts else { return false };
        let has_relay = counts.owner.is_some()
            || counts.sending > counts.expired
            || status.order.iter().any(|order| order.name == row.name && !order.relays.is_empty())
            || service.processes.iter().any(|process| process.publishes(&row.name));
        counts.has_due_events && !has_relay
    })
}

/// Describes an outbox without a worker, if events are late or have failed. A restart alone is no problem.
fn absent_worker(
    config: &Config,
    status: &OutboxesStatus,
    outbox: &str,
    counts: &OutboxCounts,
) -> Option<RuntimeProblem> {
    let is_needed = !status.waiting_events.is_empty() || late_events(status, outbox, counts).is_some();
    is_needed.then(|| {
        RuntimeProblem::error(
            "worker-not-running",
            Subject::Outbox(outbox.into()),
            "events wait, and no worker is running",
        )
        .with_fix("start a worker, or read the log of the last one for why it has stopped")
        .with_symptom(Symptom::NoWorker, routed_destinations(config))
    })
}

/// Reports due events that lack a leader or the holder of a partition, unless a running relay has reported the cause.
fn absent_relay(
    config: &Config,
    status: &OutboxesStatus,
    service: Option<&ServiceStatus>,
    outbox: &OutboxConfig,
    counts: &OutboxCounts,
) -> Option<RuntimeProblem> {
    if !counts.has_due_events || service.is_some_and(|service| has_failing_relay(config, service, outbox)) {
        return None;
    }

    let free =
        status.order.iter().find(|order| order.name == outbox.name).map_or(0, |order| order.free_partitions);
    let text = if free > 0 {
        format!("events wait, and no relay holds {free} of its partitions")
    } else if config.has_leader(outbox) && counts.owner.is_none() {
        "events wait, and no relay is the leader".to_owned()
    } else {
        return None;
    };

    // Not every relay stores a report, so one may be running.
    let problem = RuntimeProblem::error("relay-not-running", Subject::Outbox(outbox.name.clone()), text)
        .with_fix(
            "if a relay is running, it is about to take over, or cannot reach its destination, which `consign doctor` \
             checks; otherwise start one",
        )
        .with_command("consign run");
    Some(problem)
}

/// Returns whether a running relay reports that it cannot publish. Such a relay gives up its leases.
fn has_failing_relay(config: &Config, service: &ServiceStatus, outbox: &OutboxConfig) -> bool {
    let codes = [ProblemKind::WaitingRows, ProblemKind::StalledRelay].map(ProblemKind::code);
    let mut relays = service.processes.iter().filter(|process| process.publishes(&outbox.name));
    service.problems.iter().any(|it| codes.contains(&it.code) && is_subject_of(outbox, &it.subject))
        || relays.any(|relay| config.destinations.keys().any(|name| relay.is_refused_by(name.as_str())))
}

/// Returns whether the relays of this outbox store their problems under `subject`.
pub(super) fn is_subject_of(outbox: &OutboxConfig, subject: &str) -> bool {
    Identifier::table(&outbox.table).is_ok_and(|table| {
        subject == table.as_str() || subject == shard_subject(table.as_str(), &outbox.name)
    })
}

pub(super) fn routed_destinations(config: &Config) -> impl Iterator<Item = &str> {
    config.destinations.keys().filter(|name| config.routes.leads_to(name)).map(DestinationName::as_str)
}

/// Reports an old pending event, unless a group of stuck events already explains why the outbox is late.
fn late_events(status: &OutboxesStatus, outbox: &str, counts: &OutboxCounts) -> Option<RuntimeProblem> {
    let age = counts.oldest_pending_seconds.filter(|age| *age > LATE.as_secs_f64())?;
    status.waiting_events.iter().all(|group| group.outbox != outbox).then(|| {
        RuntimeProblem::warning(
            "events-waiting",
            Subject::Outbox(outbox.into()),
            format!("the oldest event has waited for {age:.0} s"),
        )
        .with_fix("check that a relay is running, reaches its destinations, and keeps up")
    })
}

/// `has_doubts` says whether the outbox has HTTP calls in doubt, whose plain requeue may be refused.
fn dead_events(outbox: &str, counts: &OutboxCounts, has_doubts: bool) -> Option<RuntimeProblem> {
    let dead = counts.dead.filter(|dead| *dead > 0)?;
    let calls = if has_doubts { "decide the HTTP calls in doubt as `consign calls list` says; " } else { "" };
    let tasks = counts.unknown_outcomes.first().map_or_else(String::new, |id| {
        format!("for each task whose outcome is unknown, such as {id:?}, {ASK_PROVIDER}; ")
    });
    let others = if has_doubts || !tasks.is_empty() { "of the others, " } else { "" };

    let text = format!("{}{}", counted(dead, "dead event"), counts.dead_causes.remark(dead));
    let problem =
        RuntimeProblem::warning("events-dead", Subject::Outbox(outbox.into()), text)
            .with_count(dead)
            .with_cause(counts.dead_causes.shared.clone())
            .with_fix(format!(
                "{calls}{tasks}{others}requeue each with `consign dead requeue ID` once its cause is fixed, or discard it"
            ))
            .with_command(format!("consign dead list {}", shell_option("--outbox", outbox)));
    Some(problem)
}

fn open_circuit(config: &Config, route: &FailingRoute) -> RuntimeProblem {
    let text = format!("the circuit breaker for events of type {:?} is open", route.event_type);
    RuntimeProblem::error("way-paused", Subject::Destination(route.destination.clone()), text)
        .in_outbox(&route.outbox)
        .with_symptom(
            failure_symptom(config, &route.destination, &route.reason),
            [route.destination.as_str()],
        )
        .with_cause(Some(route.reason.clone()))
        .with_fix("fix the cause that the error names; the relay retries by itself")
}

fn blocked_aggregates(order: &OrderRow) -> Option<RuntimeProblem> {
    let first = order.blocked.first()?;
    let text = format!(
        "dead events block {}: {:?} holds back {} of aggregate {:?}",
        counted(order.blocked.len(), "aggregate"),
        first.event_id.as_deref().unwrap_or_default(),
        counted(first.waiting, "later event"),
        first.aggregate_id,
    );
    let list = || format!("consign dead list {}", shell_option("--outbox", &order.name));
    let fix = if first.has_unknown_outcome {
        format!("the task's outcome is unknown, so {ASK_PROVIDER}")
    } else {
        "fix the cause and requeue the dead event, or discard it".to_owned()
    };
    let problem = RuntimeProblem::error("order-blocked", Subject::Outbox(order.name.clone()), text)
        .with_count(order.blocked.len() as u64)
        .with_fix(format!("{fix}; `consign status --details` lists each aggregate"))
        .with_command(first.command.clone().unwrap_or_else(list));
    Some(problem)
}

fn delayed_aggregates(order: &OrderRow) -> Option<RuntimeProblem> {
    let first = order.delayed.first()?;
    let text = format!(
        "unsent events delay {}: {:?} is {} and holds back {} of aggregate {:?}",
        counted(order.delayed.len(), "aggregate"),
        first.event_id,
        first.cause.replace('_', " "),
        counted(first.waiting, "later event"),
        first.aggregate_id,
    );
    // In an outage every aggregate is delayed, so the next command must not be one that loses an event.
    let shortcut =
        first.command.as_ref().map(|command| format!("; to end it now, give the event up with `{command}`"));
    let problem = RuntimeProblem::warning("order-delayed", Subject::Outbox(order.name.clone()), text)
        .with_count(order.delayed.len() as u64)
        .with_fix(format!("the wait ends when that event is sent{}", shortcut.unwrap_or_default()))
        .with_command(trace_command(&first.event_id));
    Some(problem)
}

fn open_calls(calls: &OpenCalls) -> Vec<RuntimeProblem> {
    let subject = || Subject::Destination(calls.destination.clone());
    let doubled = (calls.doubled > 0).then(|| {
        let text = format!("{} executed twice", counted(calls.doubled, "HTTP call"));
        RuntimeProblem::error("effect-doubled", subject(), text)
            .with_count(calls.doubled)
            .with_fix("undo the duplicate at the provider, and record that with `consign calls resolve ID`")
    });
    let in_doubt = (calls.in_doubt > 0).then(|| {
        let text = format!("{} in doubt", counted(calls.in_doubt, "HTTP call"));
        RuntimeProblem::warning("calls-in-doubt", subject(), text).with_count(calls.in_doubt).with_fix(format!(
            "no response has confirmed the request; if this lasts, ask the provider whether it was executed; if it has \
             executed none of the dead ones, `consign dead requeue {} {} --new-effect` counts them, and says how to send them again",
            shell_option("--outbox", &calls.outbox),
            shell_option("--destination", &calls.destination),
        ))
    });
    doubled
        .into_iter()
        .chain(in_doubt)
        .map(|it| it.in_outbox(&calls.outbox).with_command("consign calls list"))
        .collect()
}
