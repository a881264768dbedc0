//! What one message would do, in a transaction that is rolled back whatever happens.
//!
//! ```text
//! Message ─► validate ─► Operation ─► begin ─► marker ─► guard ─► statements ─► ROLLBACK
//! ```
//!
//! No broker is asked, nothing is acknowledged, and nothing is committed.

use anyhow::Context;
use consign_config::ConsumerConfig;
use consign_core::declared::{DeclaredChange, ExpectRows};
use consign_core::delivery::Message;
use consign_core::guard::{Guard, Verdict};
use consign_core::operation::{Operation, StoredMarker};
use consign_core::ports::{InboxStore, InboxTransaction, Mark, StoreError};
use consign_store::Inbox;
use consign_store::diagnostic::counted;

/// What the message would come to.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Applied,
    Skipped,
    Duplicate,
    /// The marker's comparison, as the database holds it.
    Conflict(String),
    Stale,
    Gap {
        expected: i64,
        version: i64,
    },
    Refused(String),
}

/// One statement that ran.
pub struct Ran {
    pub rows: u64,
    pub expected: ExpectRows,
}

/// How far a message came.
pub struct Report<'a> {
    pub consumer: &'a str,
    pub operation: Option<Operation>,
    pub outcome: Outcome,
    pub ran: Vec<Ran>,
}

/// Tries a message. The inbox is opened only for one that can be read.
pub async fn rehearse<'a>(
    consumer: &'a ConsumerConfig,
    message: &Message,
    inbox: impl Future<Output = anyhow::Result<Inbox>>,
) -> anyhow::Result<Report<'a>> {
    let read = passed_by(consumer, message).map_or_else(|| consumer.interpreter().operation(message), Err);
    let report = match read {
        Err(refusal) => Report {
            consumer: consumer.consumer.name(),
            operation: None,
            outcome: Outcome::Refused(refusal),
            ran: Vec::new(),
        },
        Ok((operation, change)) => {
            let (outcome, ran) = attempt(&inbox.await?, &operation, &change).await?;
            Report { consumer: consumer.consumer.name(), operation: Some(operation), outcome, ran }
        }
    };
    Ok(report)
}

/// Why the consumer never sees the message, when it chooses by event type.
fn passed_by(consumer: &ConsumerConfig, message: &Message) -> Option<String> {
    let events = &consumer.events;
    let takes =
        events.is_empty() || message.message_type.as_ref().is_some_and(|found| events.contains(found));
    let found = message.message_type.as_deref().unwrap_or("none");
    (!takes).then(|| {
        format!("its type is {found}, and the consumer takes {}: say which with --type", events.join(", "))
    })
}

/// Runs every step up to the commit, and rolls back.
async fn attempt<S: InboxStore>(
    inbox: &S,
    operation: &Operation,
    change: &DeclaredChange,
) -> anyhow::Result<(Outcome, Vec<Ran>)> {
    let mut tx = inbox.begin().await?;
    let mut ran = Vec::new();
    let outcome = steps(&mut tx, operation, change, &mut ran).await;
    tx.rollback().await.context("the rollback failed; the server rolls back when the connection ends")?;
    let outcome = match outcome? {
        Some(outcome) => outcome,
        None => repeat(inbox, operation).await?,
    };
    Ok((outcome, ran))
}

/// `None` when the key is taken.
async fn steps<Tx: InboxTransaction>(
    tx: &mut Tx,
    operation: &Operation,
    change: &DeclaredChange,
    ran: &mut Vec<Ran>,
) -> Result<Option<Outcome>, StoreError> {
    match tx.mark(operation).await {
        Ok(Mark::Inserted) => {}
        Ok(Mark::Taken) => return Ok(None),
        Err(error) => return refused(error).map(Some),
    }
    if let Some(guard) = &operation.guard
        && let Some(held) = held_back(tx, &operation.consumer, guard).await?
    {
        return Ok(Some(held));
    }
    for (index, (statement, values)) in change.steps().enumerate() {
        let rows = match tx.execute(statement.sql(), values).await {
            Ok(rows) => statement.matched(rows),
            Err(error) => return refused(change.explain(index, error)).map(Some),
        };
        let expected = statement.expect_rows;
        ran.push(Ran { rows, expected });
        if !expected.accepts(rows) {
            let text =
                format!("statement {} matched {}, expected {expected}", index + 1, counted(rows, "row"));
            return Ok(Some(Outcome::Refused(text)));
        }
    }
    Ok(Some(if change.is_skipped() { Outcome::Skipped } else { Outcome::Applied }))
}

/// What the guard says against the operation.
async fn held_back<Tx: InboxTransaction>(
    tx: &mut Tx,
    consumer: &str,
    guard: &Guard,
) -> Result<Option<Outcome>, StoreError> {
    let applied = match tx.lock_progress(consumer, &[&guard.aggregate]).await {
        Ok(mut applied) => applied.pop().flatten(),
        Err(error) => return refused(error).map(Some),
    };
    Ok(match guard.judge(applied.as_ref()) {
        Verdict::Apply(_) => None,
        Verdict::Stale => Some(Outcome::Stale),
        Verdict::Gap { expected, version } => Some(Outcome::Gap { expected, version }),
        Verdict::Forbidden { from, to } => {
            let from = from.map_or_else(|| "nothing".to_owned(), |from| format!("{from:?}"));
            Some(Outcome::Refused(format!("{} cannot go from {from} to {to:?}", guard.aggregate)))
        }
    })
}

/// A value that the database refuses is the message's fault; everything else is not.
fn refused(error: StoreError) -> Result<Outcome, StoreError> {
    match error {
        StoreError::Data(reason) => Ok(Outcome::Refused(reason)),
        other => Err(other),
    }
}

async fn repeat<S: InboxStore>(inbox: &S, operation: &Operation) -> anyhow::Result<Outcome> {
    let marker = inbox.marker(operation).await?;
    let marker = marker.context("the marker vanished: somebody else is processing this key, try again")?;
    Ok(if operation.same_as(&marker)? { Outcome::Duplicate } else { Outcome::Conflict(content(&marker)) })
}

fn content(marker: &StoredMarker) -> String {
    let columns = marker.columns.iter().map(|(name, text)| (name.as_str(), text.as_deref()));
    let fingerprint = marker.fingerprint.as_deref().map(|print| ("fingerprint", Some(print)));
    let parts: Vec<String> =
        columns.chain(fingerprint).map(|(name, text)| format!("{name}={}", text.unwrap_or("NULL"))).collect();
    parts.join(", ")
}

impl Outcome {
    /// Whether the consumer would be done with the message.
    pub const fn goes_through(&self) -> bool {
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
            Self::Applied => "it would be applied".into(),
            Self::Skipped => "the consumer passes it by: it would get a marker, and run no statement".into(),
            Self::Duplicate => "the same operation was applied before: nothing would change".into(),
            Self::Conflict(existing) => {
                format!("the key was applied with other content, {existing}: nothing would change")
            }
            Self::Stale => "something newer was applied to its aggregate: nothing would change".into(),
            Self::Gap { expected, version } => {
                format!("version {version} would wait for version {expected} of its aggregate")
            }
            Self::Refused(reason) => reason.clone(),
        }
    }
}
