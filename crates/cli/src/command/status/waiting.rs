//! The part of `consign status` that groups stuck events and parked messages by their last error.

use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig, topology};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_operations::stuck::{self, Cause, Groups, SAMPLED_MAX};
use consign_store::diagnostic::counted;
use serde_json::{Value, json};

use super::Notes;

/// Timeout for connecting to a destination.
const CONNECT_WITHIN: Duration = Duration::from_secs(3);

/// Describes the groups of events that wait in an outbox. For events that no relay has claimed, it tries to reach
/// their destination, to suggest a cause.
pub async fn events(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    notes: &mut Notes,
) -> anyhow::Result<Vec<Value>> {
    let found = stuck::events(config, &store.outbox(outbox)?, SAMPLED_MAX).await;
    let mut found = note_omissions(found, &format!("outbox {:?}", outbox.name), notes);
    // A relay claims nothing while all its destinations are down, so no row records that error.
    for group in found.groups.iter_mut().filter(|group| group.cause == Cause::Unclaimed) {
        let name = DestinationName::new(group.target.as_deref().unwrap_or_default());
        let why = match tokio::time::timeout(CONNECT_WITHIN, topology::unreachable(config, &name)).await {
            Ok(Some(error)) => format!("the destination is unreachable from here: {error}"),
            Ok(None) => "no relay is running, or the relays have a backlog".into(),
            Err(_) => format!("the destination did not answer within {} s", CONNECT_WITHIN.as_secs()),
        };
        group.error = format!("{}; {why}", group.error);
    }
    let mut documents = documents(&found, "destination");
    for document in &mut documents {
        document["outbox"] = outbox.name.as_str().into();
    }
    Ok(documents)
}

/// Describes the outbox's source table, if it has one, and adds its problems to `notes`.
pub async fn append_only(
    store: &Store,
    outbox: &OutboxConfig,
    notes: &mut Vec<String>,
) -> anyhow::Result<Value> {
    const COUNTED_MAX: u32 = 1_000_000;
    let Some(table) = &outbox.append_only else { return Ok(Value::Null) };
    // The outbox's own table is the retry table. `passed_by` counts the source rows that stay because they cannot be
    // read, moved, marked or deleted.
    let retries = store.outbox(outbox)?;
    let status = retries.intake(table.clone()).status(COUNTED_MAX).await?;
    // Only a table without a sent marker waits for `consign adopt` to decide about its existing rows.
    let is_adopted = status.adopted.is_some() || !table.is_append_only();
    // A finding without a fix says that all is well.
    let problems = retries.append_only_findings(table).await?.into_iter().filter(|it| !it.fix.is_empty());
    notes.extend(problems.map(|it| format!("{}: {}; {}", it.subject, it.text, it.fix)));
    Ok(json!({
        "table": table.table.as_str(), "adopted": is_adopted, "waiting": status.waiting,
        "passed_by": status.passed_by, "deleted_by_others": retries.deleted_by_others(table).await?,
    }))
}

/// Describes the groups of messages that wait in the inbox.
pub async fn messages(config: &Config, store: &Store, notes: &mut Notes) -> anyhow::Result<Vec<Value>> {
    let found = stuck::messages(&store.inbox(config)?, SAMPLED_MAX).await;
    Ok(documents(&note_omissions(found, "inbox", notes), "consumer"))
}

/// Returns the groups, or none after a failure. Adds notes about the errors and rows that they omit.
fn note_omissions(found: Result<Groups, StoreError>, subject: &str, notes: &mut Notes) -> Groups {
    let found = match found {
        Err(StoreError::Contended(_)) => {
            notes.timed_out(subject, &["the last errors"]);
            return Groups::default();
        }
        found => notes.unless_failed(&format!("{subject}: the last errors"), found),
    };
    if let Some(failure) = &found.failure {
        notes.fail(format!("{subject}: {failure}"));
    }
    if found.truncated && !found.groups.is_empty() {
        notes.push(format!(
            "{subject}: more than {SAMPLED_MAX} rows wait, so the counts by error are lower bounds"
        ));
    }
    if let hidden @ 1.. = found.groups.len() - found.shown().len() {
        notes.push(format!("{subject}: {} not shown", counted(hidden, "further error")));
    }
    found
}

/// Converts the groups to JSON. `target` is the field's name for a group's destination or consumer.
fn documents(found: &Groups, target: &str) -> Vec<Value> {
    let documents = found.shown().iter().map(|group| {
        json!({
            target: group.target, "cause": group.cause.word(), "count": group.count,
            "oldest_seconds": group.age.as_secs_f64(), "example": group.example, "error": group.error,
            "truncated": found.truncated,
        })
    });
    documents.collect()
}
