//! Applies one message in a transaction that is always rolled back. The broker is not involved.
//!
//! ```text
//! Message ─► validate ─► Operation ─► begin ─► marker ─► guard ─► statements ─► ROLLBACK
//! ```

use anyhow::Context;
use consign_config::ConsumerConfig;
use consign_core::declared::{DeclaredChange, ExpectRows};
use consign_core::delivery::Message;
use consign_core::finding::counted;
use consign_core::guard::{Guard, Verdict};
use consign_core::inbox::is_reprocessed;
use consign_core::operation::{Operation, StoredMarker};
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};
use consign_store::{Inbox, Transaction};

/// The result that the message would have.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Applied,
    Skipped,
    Duplicate,
    /// Holds the content that the existing marker stores.
    Conflict(String),
    Stale,
    Gap {
        expected: i64,
        version: i64,
    },
    Refused(String),
}

/// The row count of one executed statement.
pub struct Ran {
    pub rows: u64,
    pub expected: ExpectRows,
}

pub struct Report<'a> {
    pub consumer: &'a str,
    pub operation: Option<Operation>,
    pub outcome: Outcome,
    pub ran: Vec<Ran>,
}

/// Dry-runs a message. Opens the inbox only if the message can be parsed.
pub async fn try_message<'a>(
    consumer: &'a ConsumerConfig,
    message: &Message,
    inbox: impl Future<Output = anyhow::Result<Inbox>>,
) -> anyhow::Result<Report<'a>> {
    consumer.require_own()?;
    let read =
        type_mismatch(consumer, message).map_or_else(|| consumer.interpreter().operation(message), Err);
    let report = match read {
        Err(refusal) => Report {
            consumer: consumer.consumer.name(),
            operation: None,
            outcome: Outcome::Refused(refusal),
            ran: Vec::new(),
        },
        Ok((operation, change)) => {
            let (outcome, ran) = run_and_roll_back(&inbox.await?, message, &operation, &change).await?;
            Report { consumer: consumer.consumer.name(), operation: Some(operation), outcome, ran }
        }
    };
    Ok(report)
}

/// Returns an error message if the consumer's event type filter excludes the message.
fn type_mismatch(consumer: &ConsumerConfig, message: &Message) -> Option<String> {
    let events = &consumer.events;
    let takes =
        events.is_empty() || message.message_type.as_ref().is_some_and(|found| events.contains(found));
    let found = message.message_type.as_deref().unwrap_or("none");
    (!takes).then(|| {
        format!(
            "the message type is {found}, but the consumer only handles {}: set the type with --type",
            events.join(", ")
        )
    })
}

/// Runs every step up to the commit, and rolls back.
async fn run_and_roll_back(
    inbox: &Inbox,
    message: &Message,
    operation: &Operation,
    change: &DeclaredChange,
) -> anyhow::Result<(Outcome, Vec<Ran>)> {
    let mut tx = inbox.begin().await?;
    let mut ran = Vec::new();
    let outcome = run_steps(&mut tx, message, operation, change, &mut ran).await;
    tx.rollback().await.context("the rollback failed; the server rolls back when the connection ends")?;
    let outcome = match outcome? {
        Some(outcome) => outcome,
        None => compare_with_marker(inbox, operation).await?,
    };
    Ok((outcome, ran))
}

/// Returns `None` if the key already has a marker.
async fn run_steps(
    tx: &mut Transaction,
    message: &Message,
    operation: &Operation,
    change: &DeclaredChange,
    ran: &mut Vec<Ran>,
) -> Result<Option<Outcome>, StoreError> {
    if is_reprocessed(message) {
        tx.release_marker(operation, message).await?;
    }
    match tx.mark(operation).await {
        Ok(Mark::Inserted) => {}
        Ok(Mark::Taken) => return Ok(None),
        Err(error) => return classify_error(error).map(Some),
    }
    if let Some(guard) = &operation.guard
        && let Some(held) = check_guard(tx, message, &operation.consumer, guard).await?
    {
        return Ok(Some(held));
    }

    for (index, (statement, values)) in change.steps().enumerate() {
        let rows = match tx.execute(statement.sql(), values).await {
            Ok(rows) => statement.matched(rows),
            Err(error) => return classify_error(change.explain(index, error)).map(Some),
        };
        let expected = statement.expect_rows;
        ran.push(Ran { rows, expected });
        if !expected.accepts(rows) {
            let text =
                format!("statement {} matched {}, expected {expected}", index + 1, counted(rows, "row"));
            return Ok(Some(Outcome::Refused(text)));
        }
    }

    if let Some(event) = change.pushed()
        && let Err(error) = tx.push(event.clone()).await
    {
        return classify_error(error).map(Some);
    }
    if let Err(error) = tx.check_deferred_constraints().await {
        return classify_error(error).map(Some);
    }

    Ok(Some(if change.is_skipped() { Outcome::Skipped } else { Outcome::Applied }))
}

/// Returns the outcome if the ordering guard blocks the operation.
async fn check_guard<Tx: InboxTransaction>(
    tx: &mut Tx,
    message: &Message,
    consumer: &str,
    guard: &Guard,
) -> Result<Option<Outcome>, StoreError> {
    let applied = match tx.lock_progress(consumer, &[&guard.aggregate]).await {
        Ok(mut applied) => applied.pop().flatten(),
        Err(error) => return classify_error(error).map(Some),
    };
    Ok(match guard.judge(applied.as_ref()) {
        Verdict::Apply(_) => None,
        Verdict::Stale if guard.has_last_version(applied.as_ref()) => {
            let existing = format!("another key has this version of {}", guard.aggregate);
            (!is_reprocessed(message)).then_some(Outcome::Conflict(existing))
        }
        Verdict::Stale => Some(Outcome::Stale),
        Verdict::Gap { expected, version } => Some(Outcome::Gap { expected, version }),
        Verdict::Forbidden { from, to } => {
            let from = from.map_or_else(|| "nothing".to_owned(), |from| format!("{from:?}"));
            Some(Outcome::Refused(format!("{} cannot go from {from} to {to:?}", guard.aggregate)))
        }
    })
}

/// Treats rejected data as a failure of the message, and any other error as a failure of the dry run.
fn classify_error(error: StoreError) -> Result<Outcome, StoreError> {
    match error {
        StoreError::Data(reason) => Ok(Outcome::Refused(reason)),
        other => Err(other),
    }
}

async fn compare_with_marker<S: InboxStore>(inbox: &S, operation: &Operation) -> anyhow::Result<Outcome> {
    let marker = inbox.marker(operation).await?;
    let marker =
        marker.context("the marker disappeared because another process is working on this key: try again")?;
    Ok(if operation.same_as(&marker)? {
        Outcome::Duplicate
    } else {
        Outcome::Conflict(format_marker(&marker))
    })
}

fn format_marker(marker: &StoredMarker) -> String {
    let columns = marker.columns.iter().map(|(name, text)| (name.as_str(), text.as_deref()));
    let fingerprint = marker.fingerprint.as_deref().map(|print| ("fingerprint", Some(print)));
    let parts: Vec<String> =
        columns.chain(fingerprint).map(|(name, text)| format!("{name}={}", text.unwrap_or("NULL"))).collect();
    parts.join(", ")
}

impl Outcome {
    /// Returns whether the consumer would finish the message without a retry or conflict.
    pub const fn succeeds(&self) -> bool {
        match self {
            Self::Applied | Self::Skipped | Self::Duplicate | Self::Stale => true,
            Self::Conflict(_) | Self::Gap { .. } | Self::Refused(_) => false,
        }
    }

    pub const fn word(&self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Skipped => "skipped",
            Self::Duplicate => "duplicate",
            Self::Conflict(_) => "conflict",
            Self::Stale => "stale",
            Self::Gap { .. } => "gap",
            Self::Refused(_) => "refused",
        }
    }

    pub fn explanation(&self) -> String {
        match self {
            Self::Applied => "the message would be applied".into(),
            Self::Skipped => {
                "the consumer skips this message: it would write a marker and run no statements".into()
            }
            Self::Duplicate => "the same operation was applied before: nothing would change".into(),
            Self::Conflict(existing) => {
                format!(
                    "the key or version was applied with different content, {existing}: nothing would change"
                )
            }
            Self::Stale => {
                "the same or a newer version of the aggregate was already applied: nothing would change"
                    .into()
            }
            Self::Gap { expected, version } => {
                format!("version {version} would wait for version {expected} of its aggregate")
            }
            Self::Refused(reason) => reason.clone(),
        }
    }
}
