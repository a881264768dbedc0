//! The part of `consign dead` for the queues to which a broker moves consumers' dead letters.
//!
//! A queue is counted, not listed: reading a message counts as a delivery, and may make the broker drop it.

use consign_config::Config;
use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_core::finding::counted;
use consign_operations::dead::Decider;
use consign_operations::dead::listing::named_dead_queue;
use consign_operations::external::DeadQueue;
use consign_operations::lookup_errors::is_failed_query;
use consign_operations::output::{self, Exit, Table};
use futures_util::future::join_all;
use serde_json::{Value, json};

use super::LetterSelection;
use crate::pace::BatchPace;

/// Describes the queues that are not known to be empty, and returns whether every broker answered.
pub async fn list(queues: Vec<DeadQueue<'_>>, notes: &mut Vec<String>) -> (Vec<Value>, bool) {
    let depths = join_all(queues.iter().map(DeadQueue::depth)).await;
    let is_complete = !depths.iter().any(|depth| depth.as_ref().is_err_and(is_failed_query));
    let rows = queues.iter().zip(depths).map(|(queue, depth)| {
        let messages = depth.map_err(|error| notes.push(format!("{error:#}"))).ok();
        // The listing already has such a note for each external consumer.
        if let Some(count @ 1..) = messages.filter(|_| !queue.consumer.is_external()) {
            notes.push(format!(
                "queue {:?} has {}, which only `{}` moves back",
                queue.name,
                counted(count, "dead letter"),
                queue.requeue_command()
            ));
        }
        json!({ "consumer": queue.consumer.consumer.name(), "queue": queue.name, "messages": messages })
    });
    (rows.filter(|row| row["messages"] != 0).collect(), is_complete)
}

/// Names the dead letters that a requeue without `--consumer` leaves in the queues of consign's own consumers.
pub async fn note_remaining(mut queues: Vec<DeadQueue<'_>>) {
    queues.retain(|queue| !queue.consumer.is_external());
    let mut notes = Vec::new();
    list(queues, &mut notes).await;
    super::decision::print_notes(&notes);
}

pub fn table(rows: &[Value]) -> Option<Table> {
    let mut table = Table::new(["CONSUMER", "DEAD-LETTER QUEUE", "MESSAGES"]);
    for row in rows {
        let [consumer, queue] = ["consumer", "queue"].map(|key| row[key].as_str().unwrap_or_default());
        let messages = row["messages"].as_u64().map_or_else(|| "unknown".into(), |count| count.to_string());
        table.row([consumer, queue, &messages]);
    }
    (!table.is_empty()).then_some(table)
}

/// Returns whether a requeue applies to the queue. The consumer's dead letters in the database come first.
pub async fn is_selected(
    decider: &Decider<'_>,
    queue: DeadQueue<'_>,
    selection: &LetterSelection,
) -> anyhow::Result<bool> {
    // consign's own consumers store their dead letters in the database, so their queue is usually empty.
    if !queue.consumer.is_external() && matches!(queue.depth().await, Ok(0)) {
        return Ok(false);
    }
    let why = if selection.filters.reads_letters() {
        "they cannot be filtered: remove --type, --reason and --older-than, and use --limit"
    } else if !selection.filters.letters(decider.store, decider.config, 1).await?.letters.is_empty() {
        "the consumer's dead letters in the database come first: repeat the command when none is left"
    } else {
        return Ok(true);
    };
    output::print_note(format_args!("the messages in queue {:?} stay there, because {why}", queue.name));
    Ok(false)
}

/// Handles `--from-queue`.
pub async fn requeue_only(config: &Config, selection: &LetterSelection) -> anyhow::Result<Exit> {
    let Some(queue) = named_dead_queue(&selection.filters, config) else {
        output::print_error(
            "the config shows no dead-letter queue for this consumer: check its name, or remove --from-queue",
        );
        return Ok(Exit::Usage);
    };
    let store = open_store_for_outboxes(config).await?;
    requeue(
        &Decider { store: &store, config, audit: selection.actor.audit(), allowed: None },
        queue,
        selection,
    )
    .await
}

/// Moves the messages of a dead-letter queue back to the consumer's queue, or only counts them.
pub async fn requeue(
    decider: &Decider<'_>,
    queue: DeadQueue<'_>,
    selection: &LetterSelection,
) -> anyhow::Result<Exit> {
    let name = queue.name;
    // Counting first leaves the messages that fail again during the run in the dead-letter queue.
    let planned = queue.depth().await?.min(selection.limit.unwrap_or(u64::MAX));
    if planned > 0 && queue.may_drop_messages() && !selection.force {
        let refusal = format!(
            "queue {name:?} may have a delivery limit, at which RabbitMQ drops a message that cannot be moved: declare \
             it with delivery_limit = -1, or add --force"
        );
        if !selection.only_counts() {
            output::print_error(refusal);
            return Ok(Exit::Usage);
        }
        output::print_note(format_args!("this would be rejected without --force: {refusal}"));
    }

    let mut moved = 0;
    // `Ok(false)` if a signal stopped the run. An error is returned only after the progress has been printed.
    let mut result = Ok(true);
    if selection.only_counts() {
        let count = counted(planned, "dead letter");
        eprintln!("{count} would be requeued: nothing was changed; remove --dry-run, or add --yes to --all");
    } else {
        if planned > 0 {
            decider.store.home.note(&decider.audit, "dead_queue_requeue", name).await?;
        }
        result = move_in_batches(queue, planned, BatchPace::new(selection.rate)?, &mut moved).await;
        eprintln!("requeued {} from queue {name:?}", counted(moved, "dead letter"));
    }

    let finished = matches!(result, Ok(true));
    if selection.json {
        let row = json!({ "consumer": queue.consumer.consumer.name(), "queue": name, "planned": planned, "requeued": moved });
        output::print_json(&json!({ "requeued": [], "failed": [], "finished": finished, "queues": [row] }))?;
    }
    Ok(if result? { Exit::Fine } else { Exit::Failed })
}

/// Returns false if a signal stopped the run.
async fn move_in_batches(
    queue: DeadQueue<'_>,
    planned: u64,
    mut pace: BatchPace,
    moved: &mut u64,
) -> anyhow::Result<bool> {
    for start in (0..planned).step_by(pace.batch()) {
        if !pace.next(pace.batch()).await {
            return Ok(false);
        }
        queue.requeue((planned - start).min(pace.batch() as u64), moved).await?;
    }
    Ok(true)
}
