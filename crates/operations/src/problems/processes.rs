//! The problems that stop a running process: pauses, unavailable destinations, and whatever makes it unready.
//!
//! Running processes store reports about themselves. This file judges those reports and the stored pauses, for the
//! list in [`crate::problems`].

use std::collections::BTreeSet;

use consign_config::{Config, Reads};
use consign_core::printed::{printed_utc, shell_option};
use consign_core::problem::{Problem, ProblemKind};
use consign_core::route::DestinationName;
use consign_store::outbox::source::first_waiting_row;

use super::causes::Symptom;
use super::consumers::{lacks_queue, source_of};
use super::outboxes::{is_subject_of, routed_destinations};
use super::waiting::{cause_fix, trace_command};
use super::{RuntimeProblem, Subject};
use crate::pause::{self, Pausable};
use crate::push;
use crate::readiness::UnreadyPart;
use crate::status::processes::ProcessReport;
use crate::status::{PauseRow, ServiceStatus};
use crate::stuck::push_error;

pub(super) fn list(config: &Config, service: &ServiceStatus) -> Vec<RuntimeProblem> {
    let mut problems: Vec<_> = service.pauses.iter().map(|pause| paused(config, pause)).collect();
    problems
        .extend(config.destinations.keys().filter_map(|name| unavailable(config, service, name.as_str())));

    // A process that shuts down is unready on purpose.
    let running = service.processes.iter().filter(|process| !process.is_draining);
    problems.extend(running.filter_map(|process| unready(config, service, process)));

    // A relay stays ready while it serves any outbox, and lists the failing ones as unserved.
    let unserved: BTreeSet<&String> =
        service.processes.iter().flat_map(|process| &process.unserved).collect();
    problems.extend(unserved.into_iter().map(|reason| {
        RuntimeProblem::error("outbox-unserved", Subject::Other("relay".into()), "it cannot serve an outbox")
            .with_cause(Some(reason.clone()))
            .with_fix("fix the cause; the outbox's events wait, and the other outboxes are not affected")
    }));
    problems
}

/// Describes a problem that a relay or a consumer has stored.
pub(crate) fn reported(config: &Config, stored: &Problem) -> RuntimeProblem {
    let mut problem = RuntimeProblem::from(stored.finding());
    // The detail of these kinds is an example or a statement.
    let has_error = !matches!(
        stored.kind,
        ProblemKind::PositionAsKey
            | ProblemKind::HiddenRows
            | ProblemKind::PendingDiffers
            | ProblemKind::MarkedByOthers
    );
    problem.error_in_text = has_error.then(|| stored.detail.clone());

    // The stored subject is the outbox's own table, which beside a source table holds only retries. Shards may share
    // its name with an outbox in the database of `[store]`.
    let outboxes =
        config.outboxes.iter().filter(|it| stored.kind.is_of_outbox() && is_subject_of(it, &stored.subject));
    let outbox = outboxes.min_by_key(|outbox| outbox.database.is_some());
    if let Some(outbox) = outbox {
        problem = problem.in_outbox(&outbox.name);
        let is_about_source = matches!(
            stored.kind,
            ProblemKind::WaitingRows
                | ProblemKind::StalledRelay
                | ProblemKind::PendingDiffers
                | ProblemKind::MarkedByOthers
        );
        if let Some(source) = outbox.source.as_ref().filter(|_| is_about_source) {
            problem.subject = Subject::Other(source.table.as_str().into());
        }
    }

    if let Some((event_id, error)) = first_waiting_row(stored) {
        // The report does not name the destination, so the advice is for the first broker.
        let routed = config.destinations.iter().filter(|(name, _)| config.routes.leads_to(name));
        let reads = routed.map(|(_, it)| it.reads()).find(|reads| *reads != Reads::Nothing);
        let fix = cause_fix(error, Some(reads.unwrap_or(Reads::Nothing)));
        problem = problem
            .with_fix(format!("{fix}; the relay tries again by itself, and keeps the rows' order"))
            .with_command(trace_command(event_id));
    }

    match stored.kind {
        ProblemKind::WaitingRows => problem.with_symptom(Symptom::HeldRows, routed_destinations(config)),
        ProblemKind::CannotRead => {
            problem.with_symptom(Symptom::CannotRead, source_of(config, &stored.subject))
        }
        _ => problem,
    }
}

fn unavailable(config: &Config, service: &ServiceStatus, destination: &str) -> Option<RuntimeProblem> {
    let process = service.processes.iter().find(|process| process.is_refused_by(destination))?;
    let refusal = process.refusal(destination);
    let (cause, fix) = if push::consumers_at(config, destination).is_empty() {
        (refusal, "check that it is running and accepts the relay's login; the relay retries by itself")
    } else {
        (
            refusal.as_deref().map(push_error),
            "check that the handler is running, and read its log; the relay retries by itself",
        )
    };

    let subject = Subject::Destination(destination.into());
    let problem = RuntimeProblem::error("destination-unavailable", subject, "it is not accepting messages");
    Some(problem.with_cause(cause).with_fix(fix).with_symptom(Symptom::Unavailable, [destination]))
}

fn unready(config: &Config, service: &ServiceStatus, process: &ProcessReport) -> Option<RuntimeProblem> {
    let part_of = |reason: &String| process.unready_parts.get(reason).unwrap_or(&UnreadyPart::Other);
    let mut reasons = process.unready.clone();
    // A missing queue is a problem of its own.
    reasons.retain(
        |reason| !matches!(part_of(reason), UnreadyPart::Consumer { name } if lacks_queue(service, name)),
    );
    if reasons.is_empty() {
        return None;
    }

    let explains_all_reasons = |destination: &&str| {
        reasons.iter().all(|reason| match part_of(reason) {
            UnreadyPart::Consumer { name } => source_of(config, name) == Some(*destination),
            UnreadyPart::Broker { name } => name == *destination,
            UnreadyPart::Login => config.providers().all(|(name, _)| name.as_str() != *destination),
            UnreadyPart::Other => false,
        })
    };
    let destinations = config.destinations.keys().map(DestinationName::as_str).filter(explains_all_reasons);

    let subject = Subject::Other(format!("{} {}", process.command, process.name));
    let problem = RuntimeProblem::error("process-unready", subject, "not ready")
        .with_cause(Some(reasons.join("; ")))
        .with_fix("read the log of that process");
    Some(problem.with_symptom(Symptom::Delay, destinations))
}

fn paused(config: &Config, row: &PauseRow) -> RuntimeProblem {
    let is_consumer = row.paused == Pausable::Consumer.word();
    let subject = if is_consumer {
        Subject::Consumer(row.name.clone())
    } else {
        Subject::Destination(row.name.clone())
    };
    let mut parts = vec![format!("paused by {} since {}", row.actor, printed_utc(&row.since_utc))];
    if is_consumer {
        let others =
            pause::together(config, Pausable::Consumer, &row.name).into_iter().filter(|it| *it != row.name);
        parts.extend(others.map(|other| format!("{other} shares its queue, and waits too")));
        if config.consumers.iter().any(|it| it.is_external() && it.consumer.name() == row.name) {
            parts.push("it is external, so it stops only if it uses consign's Rust library".into());
        }
    }
    RuntimeProblem::warning("paused", subject, parts.join("; "))
        .with_cause(row.note.clone())
        .with_command(format!("consign resume {}", shell_option(&format!("--{}", row.paused), &row.name)))
}
