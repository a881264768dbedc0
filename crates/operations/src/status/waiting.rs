//! The part of a status that groups stuck events and parked messages by their last error.

use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig, topology};
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_store::diagnostic::counted;
use serde::Serialize;

use super::notes::Notes;
use super::outboxes::subject;
use crate::stuck::{self, Cause, Group, Groups, SAMPLED_MAX};

/// Timeout for connecting to a destination.
const CONNECT_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug, Serialize)]
pub struct WaitingEvents {
    pub outbox: String,
    /// `None` for events without a route.
    pub destination: Option<String>,
    #[serde(flatten)]
    pub group: GroupRow,
}

#[derive(Debug, Serialize)]
pub struct WaitingMessages {
    pub consumer: Option<String>,
    #[serde(flatten)]
    pub group: GroupRow,
}

/// Events or messages that wait for the same reason. See [`Group`].
#[derive(Debug, Serialize)]
pub struct GroupRow {
    pub cause: &'static str,
    pub count: u64,
    pub oldest_seconds: f64,
    pub example: Option<String>,
    pub error: String,
    /// Whether `count` is only a lower bound.
    pub truncated: bool,
}

/// Describes the groups of events that wait in an outbox. For events that no relay has claimed, it tries to reach
/// their destination, to suggest a cause.
pub(super) async fn events(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    notes: &mut Notes,
) -> anyhow::Result<Vec<WaitingEvents>> {
    let found = stuck::events(config, &store.outbox(outbox)?, SAMPLED_MAX).await;
    let mut found = note_omissions(found, &subject(outbox), notes);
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
    let rows = found.shown().iter().map(|group| WaitingEvents {
        outbox: outbox.name.clone(),
        destination: group.target.clone(),
        group: group_row(group, &found),
    });
    Ok(rows.collect())
}

/// Describes the groups of messages that wait in the inbox.
pub(super) async fn messages(
    config: &Config,
    store: &Store,
    notes: &mut Notes,
) -> anyhow::Result<Vec<WaitingMessages>> {
    let found = note_omissions(stuck::messages(&store.inbox(config)?, SAMPLED_MAX).await, "inbox", notes);
    let row =
        |group: &Group| WaitingMessages { consumer: group.target.clone(), group: group_row(group, &found) };
    Ok(found.shown().iter().map(row).collect())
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
        notes.warn(format!(
            "{subject}: more than {SAMPLED_MAX} rows wait, so the counts by error are lower bounds"
        ));
    }
    if let hidden @ 1.. = found.groups.len() - found.shown().len() {
        notes.warn(format!("{subject}: {} not shown", counted(hidden, "further error")));
    }
    found
}

fn group_row(group: &Group, all: &Groups) -> GroupRow {
    GroupRow {
        cause: group.cause.word(),
        count: group.count,
        oldest_seconds: group.age.as_secs_f64(),
        example: group.example.clone(),
        error: group.error.clone(),
        truncated: all.truncated,
    }
}
