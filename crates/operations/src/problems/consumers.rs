//! The problems of consumers: their queues, their dead letters and conflicts, and the events that they have not applied.
//!
//! It does no I/O: it judges the facts of a [`ServiceStatus`] for the list in [`crate::problems`]. A [`Workload`]
//! has the counts of one consumer's unfinished messages.

use consign_config::Config;
use consign_core::finding::counted;
use consign_core::printed::shell_option;
use consign_core::problem::ProblemKind;
use serde_json::Value;

use super::causes::Symptom;
use super::{CONFLICTS_OPEN, RuntimeProblem, Subject};
use crate::dead_topic::DeadTopic;
use crate::external::DeadQueue;
use crate::pause::{self, Pausable};
use crate::reconcile::continuous::problem::VerificationProblemKind as Kind;
use crate::reconcile::continuous::report::VerificationReport;
use crate::status::ServiceStatus;
use crate::status::checks::{CheckResult, CheckRow};
use crate::status::workloads::Workload;

/// An external consumer gets a warning from this many queued messages. A single reading cannot show whether the
/// consumer makes progress, so only the size counts.
const EXTERNAL_BACKLOG: u64 = 100;
const NOT_APPLIED: &str = "events-not-applied";
const BACKLOG: &str = "queue-backlog";
const QUEUE_MISSING: &str = "queue-missing";
const BACKLOG_FIX: &str =
    "check that your service is running, keeps up, and does not keep failing on one message";

pub(super) fn list(config: &Config, service: &ServiceStatus) -> Vec<RuntimeProblem> {
    let mut problems = Vec::new();
    for problem in service.verification.iter().flat_map(verification_problems) {
        let source = source_of(config, problem.subject.name());
        problems.push(if problem.code == BACKLOG {
            problem.with_symptom(Symptom::Delay, source)
        } else {
            problem
        });
    }
    problems.extend(missing_queues(service));
    for workload in &service.workloads {
        if let Some(requeue) = requeue_command(config, workload) {
            requeue_before_repair(&mut problems, &workload.consumer, &requeue);
        }
        problems.extend(unread_queue(config, service, workload));
        problems.extend(too_many_parked(workload));
        problems.extend(dead_letters_and_conflicts(workload));
        problems.extend(dead_at_broker(config, workload));
    }
    problems.extend(service.groups.iter().filter_map(stuck_partitions));
    problems.extend(service.checks.iter().chain(&service.built_in_checks).filter_map(failed_check));
    problems
}

/// Returns the destination from which a consumer reads.
pub(super) fn source_of<'c>(config: &'c Config, consumer: &str) -> Option<&'c str> {
    config.consumers.iter().find(|it| it.consumer.name() == consumer).map(|it| it.source.as_str())
}

/// Lists the queues that their broker does not know, except those that the verification reports as vanished.
fn missing_queues(service: &ServiceStatus) -> Vec<RuntimeProblem> {
    let mut listed: Vec<&String> =
        service.verification.iter().filter_map(|it| it.missing_queue.as_ref()).collect();
    let mut problems = Vec::new();
    // Creating the misspelled queue of another service would only hide the mistake.
    let external = service.external.iter().map(|row| (row, "consign topology check"));
    for (row, command) in external.chain(service.backlogs.iter().map(|row| (row, "consign topology apply"))) {
        for queue in &row.missing_queues {
            if listed.contains(&queue) {
                continue;
            }
            listed.push(queue);
            let text = format!("queue {queue:?} does not exist, or is not visible to this account");
            let problem = RuntimeProblem::error(QUEUE_MISSING, Subject::Consumer(row.consumer.clone()), text)
                .with_fix("correct its name in the config, or create it")
                .with_command(command);
            problems.push(problem);
        }
    }
    problems
}

/// Returns whether a problem only says that a consumer cannot read a queue which is listed as missing.
pub(super) fn follows_from_missing_queue(service: &ServiceStatus, problem: &RuntimeProblem) -> bool {
    problem.code == ProblemKind::CannotRead.code() && lacks_queue(service, problem.subject.name())
}

pub(super) fn lacks_queue(service: &ServiceStatus, consumer: &str) -> bool {
    let mut rows = service.external.iter().chain(&service.backlogs);
    rows.any(|row| row.consumer == consumer && row.missing_queues.contains(&row.queue))
}

fn requeue_command(config: &Config, workload: &Workload) -> Option<String> {
    let consumer = config.consumers.iter().find(|it| it.consumer.name() == workload.consumer)?;
    DeadQueue::of(config, consumer)
        .filter(|_| workload.in_dead_queue > 0)
        .map(|queue| queue.requeue_command())
}

/// Changes the remedy of a consumer's lost events to a requeue. A message in a dead-letter queue has no marker, so
/// the verification reports it as lost. A repair and a requeue together would deliver it twice.
fn requeue_before_repair(problems: &mut [RuntimeProblem], consumer: &str, requeue: &str) {
    for loss in problems.iter_mut().filter(|it| it.code == NOT_APPLIED && it.subject.name() == consumer) {
        loss.fix = Some(
            "they may be in its dead-letter queue: requeue those first, and repair only what remains".into(),
        );
        loss.command = Some(requeue.into());
    }
}

/// Returns whether messages wait for a consumer that neither its broker nor a process reports as running.
pub(super) fn has_unattended_work(service: &ServiceStatus) -> bool {
    service.workloads.iter().any(|workload| {
        let is_running = workload.is_read == Some(true)
            || service.processes.iter().any(|process| process.consumes(&workload.consumer));
        // Not every broker reports the depth of a queue.
        let is_awaited =
            || service.verification.iter().any(|it| it.consumer == workload.consumer && it.waiting > 0);
        !is_running
            && (workload.parked > 0 || workload.backlog().map_or_else(is_awaited, |queued| queued > 0))
    })
}

/// Returns the problems that the continuous verification of one consumer has found.
pub fn verification_problems(report: &VerificationReport) -> Vec<RuntimeProblem> {
    let problems = report.problems().into_iter().filter_map(|found| {
        let subject = Subject::Consumer(report.consumer.clone());
        let problem = match found.kind {
            Kind::Missing => {
                RuntimeProblem::error(NOT_APPLIED, subject, found.text).with_count(report.missing)
            }
            Kind::Overdue => {
                RuntimeProblem::error(NOT_APPLIED, subject, found.text).with_count(report.overdue)
            }
            Kind::QueueMissing => RuntimeProblem::error(QUEUE_MISSING, subject, found.text),
            Kind::UnmarkedPushes | Kind::Unchecked => {
                RuntimeProblem::warning("events-unverified", subject, found.text)
            }
            Kind::Failing => RuntimeProblem::warning("events-unverified", subject, found.text)
                .with_fix("fix the cause that the error names; the verification continues by itself"),
            Kind::Late if report.is_queue_empty => {
                RuntimeProblem::warning("events-gone", subject, found.text).with_count(report.waiting).with_fix(
                    "the queue is empty, so the messages are lost unless the consumer still holds them: read its log",
                )
            }
            Kind::Late => RuntimeProblem::warning(BACKLOG, subject, found.text).with_fix(BACKLOG_FIX),
            Kind::Conflicts => RuntimeProblem::warning("check-discrepancies", subject, found.text),
            Kind::NotVerified => return None,
        };
        let error_in_text = report.reason.clone().filter(|_| found.kind == Kind::Failing);
        Some(RuntimeProblem { command: found.command, error_in_text, ..problem })
    });
    problems.chain(failures_in_other_service(report)).collect()
}

/// Reports the events that another service's consumer has failed to apply. Only that service has their errors. For an
/// external consumer, such events are conflicts that no table records, which have a problem of their own.
fn failures_in_other_service(report: &VerificationReport) -> Option<RuntimeProblem> {
    let service = report.owner.other_service().filter(|_| report.failed > 0 && !report.is_external)?;
    let text = format!("{} failed in service {service}", counted(report.failed, "event"));
    let problem =
        RuntimeProblem::warning("other-service-failures", Subject::Consumer(report.consumer.clone()), text)
            .with_count(report.failed)
            .with_fix(format!("look for parked messages, dead letters and conflicts in service {service}"))
            .with_command(report.owner.command("consign status"));
    Some(problem)
}

/// Reports a large backlog of an external consumer, or any backlog of our own consumer if nothing reads its queue.
fn unread_queue(config: &Config, service: &ServiceStatus, workload: &Workload) -> Option<RuntimeProblem> {
    let name = workload.consumer.as_str();
    let queued = workload.backlog().filter(|queued| *queued > 0)?;
    let subject = Subject::Consumer(name.into());
    let text = format!("{} waiting in its queue", counted(queued, "message"));
    let is_unread = workload.is_read == Some(false);
    if config.own_consumers().all(|it| it.consumer.name() != name) {
        return (queued >= EXTERNAL_BACKLOG).then(|| {
            RuntimeProblem::warning(BACKLOG, subject, text).with_count(queued).with_fix(BACKLOG_FIX)
        });
    }
    // A paused consumer has disconnected on purpose.
    let together = pause::together(config, Pausable::Consumer, name);
    let is_paused = service
        .pauses
        .iter()
        .any(|it| it.paused == Pausable::Consumer.word() && together.contains(&it.name.as_str()));
    (is_unread && !is_paused).then(|| {
        RuntimeProblem::error("consumer-not-running", subject, format!("{text}, which nothing reads"))
            .with_count(queued)
            .with_fix("start the consumer, or look in its log for why it cannot reach the broker")
            .with_command("consign run")
    })
}

/// Waiting followers do not slow a consumer down, so nothing else limits their number.
fn too_many_parked(workload: &Workload) -> Option<RuntimeProblem> {
    let limit = workload.exceeded_parked_max()?;
    let text = format!("{} are parked, and parked_max is {limit}", counted(workload.parked, "message"));
    let problem = RuntimeProblem::error("messages-parked", Subject::Consumer(workload.consumer.clone()), text)
        .with_count(workload.parked)
        .with_fix("fix the failed messages and the dead letters for which they wait, or raise the consumer's parked_max")
        .with_command("consign status --details");
    Some(problem)
}

fn dead_letters_and_conflicts(workload: &Workload) -> Vec<RuntimeProblem> {
    let warning = |code: &'static str, count: u64, text: String| {
        RuntimeProblem::warning(code, Subject::Consumer(workload.consumer.clone()), text).with_count(count)
    };
    let dead = (workload.dead > 0).then(|| {
        let text = format!(
            "{}{}",
            counted(workload.dead, "dead letter"),
            workload.dead_causes.remark(workload.dead)
        );
        warning("messages-dead", workload.dead, text)
            .with_cause(workload.dead_causes.shared.clone())
            .with_fix("requeue each with `consign dead requeue ID` once its cause is fixed, or discard it")
            .with_command(format!("consign dead list {}", shell_option("--consumer", &workload.consumer)))
    });
    let conflicts = (workload.conflicts > 0).then(|| {
        warning(CONFLICTS_OPEN, workload.conflicts, counted(workload.conflicts, "conflict"))
            .with_cause(Some(
                "a business key that was already applied arrived again with different content".into(),
            ))
            .with_fix("decide each with `consign conflicts resolve ID --keep`, or with --reprocess")
            .with_command("consign conflicts list")
    });
    let routed = workload.routed_dead.iter().map(|(queue, count)| {
        warning("dead-letters-routed", *count, format!("{} in queue {queue}", counted(count, "dead letter")))
            .with_fix("read them with the broker's tools; the header consign-dead-reason has the error")
    });
    dead.into_iter().chain(conflicts).chain(routed).collect()
}

fn dead_at_broker(config: &Config, workload: &Workload) -> Option<RuntimeProblem> {
    let consumer = config.consumers.iter().find(|it| it.consumer.name() == workload.consumer)?;
    let messages = workload.in_dead_queue;
    let Some(topic) = DeadTopic::of(config, consumer).filter(|_| messages > 0) else {
        return dead_queue_problem(&DeadQueue::of(config, consumer)?, messages);
    };
    let text = format!("its dead-letter topic {:?} has {}", topic.name, counted(messages, "message"));
    let problem =
        RuntimeProblem::warning("queue-has-dead-letters", Subject::Consumer(workload.consumer.clone()), text);
    Some(problem.with_count(messages).with_fix(topic.advice()))
}

/// Describes the messages that a broker has moved to a consumer's dead-letter queue, if there are any.
pub(crate) fn dead_queue_problem(queue: &DeadQueue<'_>, messages: u64) -> Option<RuntimeProblem> {
    (messages > 0).then(|| {
        let subject = Subject::Consumer(queue.consumer.consumer.name().into());
        let text = format!("its dead-letter queue {:?} has {}", queue.name, counted(messages, "message"));
        RuntimeProblem::warning("queue-has-dead-letters", subject, text)
            .with_count(messages)
            .with_fix("first find out why the messages were rejected, expired or redelivered too often")
            .with_command(queue.requeue_command())
    })
}

/// Reports a consumer group that has lost records or lags. `group` is the JSON that its broker adapter returns,
/// whose notes name the partitions.
fn stuck_partitions(group: &Value) -> Option<RuntimeProblem> {
    let partitions = group["partitions"].as_array()?;
    let subject = Subject::Other(format!("group {}", group["group"]));
    let problem = if partitions.iter().any(|partition| partition["outside"] == true) {
        RuntimeProblem::error("group-records-lost", subject, "its committed offset is outside the partition")
            .with_command("consign doctor")
    } else if partitions.iter().any(|partition| partition["late"] == true) {
        RuntimeProblem::warning("group-lagging", subject, "partitions are stuck or lagging")
            .with_command("consign status --details")
    } else {
        return None;
    };
    let notes: Vec<&str> =
        group["notes"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    Some(problem.with_fix(notes.join("; ")))
}

fn failed_check(row: &CheckRow) -> Option<RuntimeProblem> {
    let subject = Subject::Check(row.check.clone());
    let problem = match row.result {
        CheckResult::Clean | CheckResult::NeverRun => return None,
        CheckResult::Unknown => return row.error.clone().map(RuntimeProblem::failed_lookup),
        CheckResult::Failed => RuntimeProblem::warning("check-failed", subject, "its last run failed")
            .with_cause(row.error.clone()),
        CheckResult::Discrepancies => {
            let count: u64 = [row.missing, row.extra, row.different].into_iter().flatten().sum();
            let text = format!("its last run found {}", counted(count, "difference"));
            RuntimeProblem::warning("check-discrepancies", subject, text)
                .with_count(count)
                .with_fix("repair the records that the check lists; its next clean run ends this warning. If the last run had \
                     --grace, pass that again")
        }
    };
    Some(problem.with_command(format!("consign reconcile {}", shell_option("--check", &row.check))))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_loss_of_a_consumer_with_dead_letters_recommends_their_requeue() {
        let mut losses = ["mail", "points"].map(|name| {
            RuntimeProblem::error(NOT_APPLIED, Subject::Consumer(name.into()), "").with_command("repair")
        });

        requeue_before_repair(&mut losses, "mail", "requeue");

        assert_eq!(losses.map(|loss| loss.command.unwrap()), ["requeue", "repair"]);
    }

    #[test]
    fn earlier_verified_events_do_not_show_that_an_external_consumer_is_running() {
        let mut service = ServiceStatus {
            verification: vec![VerificationReport::default()],
            workloads: vec![Workload::default()],
            ..ServiceStatus::default()
        };
        service.verification[0].is_external = true;
        service.verification[0].matched = 9;
        service.workloads[0].queued = Some(2);
        assert!(has_unattended_work(&service));

        service.workloads[0].is_read = Some(true);
        assert!(!has_unattended_work(&service));
    }

    #[test]
    fn a_group_is_a_problem_only_with_a_late_or_lost_record() {
        let code = |late: bool, outside: bool| {
            let group =
                json!({ "group": "g", "partitions": [{ "lag": 9, "late": late, "outside": outside }] });
            stuck_partitions(&group).map(|problem| problem.code)
        };

        assert_eq!(code(false, false), None);
        assert_eq!(code(true, false), Some("group-lagging"));
        assert_eq!(code(true, true), Some("group-records-lost"));
    }
}
