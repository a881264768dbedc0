//! The problems of the order at consumers. They have the codes and the wording of those of an outbox.
//!
//! It does no I/O: it judges the facts of a [`ServiceStatus`] for the list in [`crate::problems`].

use std::collections::BTreeMap;

use consign_core::finding::counted;

use super::waiting::{skip_advice, trace_command};
use super::{RuntimeProblem, Subject};
use crate::status::ServiceStatus;
use crate::status::order::{BlockingCause, BlockingMessage, SpreadQueue};

const DETAILS: &str = "`consign status --details` lists each aggregate";

pub(super) fn list(service: &ServiceStatus) -> Vec<RuntimeProblem> {
    let mut groups: BTreeMap<(&str, BlockingCause), Vec<&BlockingMessage>> = BTreeMap::new();
    for message in &service.blocking_messages {
        groups.entry((message.consumer.as_str(), message.cause)).or_default().push(message);
    }

    let mut problems: Vec<_> = groups.values().map(|group| held_aggregates(group[0], group.len())).collect();
    problems.extend(service.spread_queues.iter().map(spread_queue));
    problems
}

/// Describes a consumer's `aggregates` that wait for the same cause as that of `first`.
fn held_aggregates(first: &BlockingMessage, aggregates: usize) -> RuntimeProblem {
    let subject = Subject::Consumer(first.consumer.clone());
    let count = counted(aggregates, "aggregate");
    let message =
        first.message_id.as_ref().map_or_else(|| "a message without an id".into(), |id| format!("{id:?}"));
    let wait =
        format!("holds back {} of aggregate {:?}", counted(first.waiting, "later message"), first.aggregate);

    let blocked = |fix: &str| RuntimeProblem {
        command: first.command.clone(),
        ..RuntimeProblem::error(
            "order-blocked",
            subject.clone(),
            format!("dead letters block {count}: {message} {wait}"),
        )
        .with_fix(format!("{fix}; {DETAILS}"))
    };
    let problem = match first.cause {
        BlockingCause::Dead => blocked("fix the cause and requeue the dead letter, or discard it"),
        BlockingCause::DeadLetterGone => {
            blocked("its dead letter is resolved or gone, as after a rollback, so skip the message")
        }
        BlockingCause::Failing => {
            // If the handler is broken, every aggregate is delayed, so the next command must not give up a message.
            let shortcut = first.command.as_ref().map_or_else(
                || skip_advice(&first.consumer, 2),
                |command| format!("to end it now, give the message up with `{command}`"),
            );
            let text = format!("failing messages delay {count}: {message} is failing and {wait}");
            RuntimeProblem {
                command: first.message_id.as_deref().map(trace_command),
                ..RuntimeProblem::warning("order-delayed", subject.clone(), text)
                    .with_fix(format!("the wait ends when that message is applied; {shortcut}"))
            }
        }
    };
    problem.with_count(aggregates as u64).with_cause(Some(first.error.clone()))
}

fn spread_queue(spread: &SpreadQueue) -> RuntimeProblem {
    let SpreadQueue { consumer, queue, readers } = spread;
    let text = format!(
        "queue {queue:?} has {readers} readers and no single active consumer, so an aggregate's messages may be applied out \
         of order"
    );
    RuntimeProblem::warning("order-lost", Subject::Consumer(consumer.clone()), text).with_fix(
        "stop the other program, or the process of version 0.2.0, that reads it; or recreate the queue with a single \
         active consumer; to give up the order, set `single_active_consumer = false` on the queue",
    )
}
