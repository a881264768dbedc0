//! The part of `consign status` that shows what is stuck, and why.
//!
//! *Events* wait in an outbox until a relay publishes them. *Messages* that a consumer could not process yet wait in its
//! database, the inbox. [`stuck`] reads up to [`SAMPLED_MAX`] rows and groups them by their last error. This file turns
//! each group into a row of the output, and reports what those rows leave out in the [`Notes`] below the tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig, topology};
use consign_core::finding::counted;
use consign_core::outcome::without_body;
use consign_core::ports::StoreError;
use consign_core::printed::shell_option;
use consign_core::route::DestinationName;
use consign_socket::lookup;
use serde::Serialize;
use tokio::sync::{Mutex, OnceCell};

use super::notes::Notes;
use super::outboxes;
use crate::problems::waiting::{event_types, retry_advice, skip_advice, stuck_events, stuck_messages};
use crate::push;
use crate::stuck::{self, Cause, Group, Groups, SAMPLED_MAX};

/// Events of one outbox and destination that wait for the same reason. The field names are the keys of `--json`.
#[derive(Debug, Serialize)]
pub struct WaitingEventsRow {
    pub outbox: String,
    /// `None` for events without a route.
    pub destination: Option<String>,
    #[serde(flatten)]
    pub group: GroupRow,
}

/// Messages of one consumer that wait for the same reason.
#[derive(Debug, Serialize)]
pub struct WaitingMessages {
    pub consumer: Option<String>,
    #[serde(flatten)]
    pub group: GroupRow,
}

/// The columns that a group of events and a group of messages have in common.
#[derive(Debug, Serialize)]
pub struct GroupRow {
    /// The kind of reason, such as `failed`, `no_route` or `paused`.
    pub cause: &'static str,
    pub count: u64,
    /// The age of the oldest event or message.
    pub oldest_seconds: f64,
    /// An id to pass to `consign trace`.
    pub example: Option<String>,
    /// The last error of the oldest event or message, or an explanation if nothing has failed.
    pub error: String,
    /// Whether more rows wait than were read, so that `count` is only a lower bound.
    pub truncated: bool,
}

impl GroupRow {
    fn new(group: &Group, truncated: bool) -> Self {
        Self {
            cause: group.cause.word(),
            count: group.count,
            oldest_seconds: group.age.as_secs_f64(),
            example: group.example.clone(),
            error: without_body(&group.error).to_owned(),
            truncated,
        }
    }
}

/// Returns a row for each group of events that wait in an outbox.
pub(super) async fn events(
    config: &Config,
    store: &Store,
    outbox: &OutboxConfig,
    explanations: &Explanations,
    notes: &mut Notes,
) -> anyhow::Result<Vec<WaitingEventsRow>> {
    let subject = outboxes::subject(outbox);
    let mut sample = match stuck::events(config, &store.outbox(outbox)?, SAMPLED_MAX).await {
        Ok(sample) => sample,
        Err(error) => {
            note_failed_query(notes, &subject, &error);
            return Ok(Vec::new());
        }
    };
    note_omissions(notes, &subject, &sample);

    for group in sample.groups.iter_mut().filter(|group| group.cause == Cause::Unclaimed) {
        let destination = DestinationName::new(group.target.as_deref().unwrap_or_default());
        let explanation = explanations.get(config, destination).await;
        group.error = format!("{}; {explanation}", group.error);
    }

    for note in sample.shown().iter().filter_map(|group| failing_pushes_note(config, &outbox.name, group)) {
        notes.warn(note);
    }
    // A pause is a problem of its own. If this service only consumes, the outbox belongs to another service's relay.
    let own = sample
        .shown()
        .iter()
        .filter(|it| it.cause == Cause::NoRoute || config.produces() && it.cause != Cause::Paused);
    notes.problems.extend(own.map(|group| stuck_events(config, &outbox.name, group, sample.truncated)));

    let rows = sample.shown().iter().map(|group| WaitingEventsRow {
        outbox: outbox.name.clone(),
        destination: group.target.clone(),
        group: GroupRow::new(group, sample.truncated),
    });
    Ok(rows.collect())
}

/// Names the event types of a group of failing pushes, since each type can have its own handler, and says what to do.
fn failing_pushes_note(config: &Config, outbox: &str, group: &Group) -> Option<String> {
    let is_failing = group.cause == Cause::Failed && !group.has_locked_markers();
    let destination = group.target.as_deref().filter(|_| is_failing)?;
    let (subject, consumer) = match push::consumers_at(config, destination).as_slice() {
        [] => return None,
        [consumer] => (format!("consumer {consumer:?}"), *consumer),
        several => (format!("consumers {several:?}"), "NAME"),
    };
    let next = group.next_attempt.map(|next| format!("; {next}")).unwrap_or_default();
    let verb = if group.count == 1 { "waits" } else { "wait" };
    Some(format!(
        "{subject}: {} of type {} {verb} ({}){next}; fix the handler, and the relay retries by itself, or at once after \
         {}; {}",
        counted(group.count, "push"),
        event_types(group),
        without_body(&group.error),
        retry_advice(config, outbox, group, &shell_option("--consumer", consumer)),
        skip_advice(consumer, group.count),
    ))
}

/// The result of [`explain_unclaimed`] for each destination, so that a silent one costs one timeout for all outboxes.
#[derive(Default)]
pub(super) struct Explanations(Mutex<BTreeMap<DestinationName, Arc<OnceCell<String>>>>);

impl Explanations {
    async fn get(&self, config: &Config, destination: DestinationName) -> String {
        let cell = Arc::clone(self.0.lock().await.entry(destination.clone()).or_default());
        cell.get_or_init(|| explain_unclaimed(config, &destination)).await.clone()
    }
}

/// Suggests why no relay has tried to publish events that are due.
///
/// A relay takes no events while all its destinations are down, so no row records that outage. To detect one, this
/// function connects to the destination itself.
async fn explain_unclaimed(config: &Config, destination: &DestinationName) -> String {
    let connecting = topology::unreachable(config, destination);
    let Ok(connection_error) = tokio::time::timeout(lookup::timeout(), connecting).await else {
        return format!("the destination did not answer within {} s", lookup::timeout().as_secs());
    };
    match connection_error {
        Some(error) => format!("the destination is unreachable from here: {error}"),
        None => "it waits behind a failed event, a locked row or a backlog, or no relay is running".into(),
    }
}

/// Returns a row for each group of messages that wait in the inbox.
pub(super) async fn messages(
    config: &Config,
    store: &Store,
    notes: &mut Notes,
) -> anyhow::Result<Vec<WaitingMessages>> {
    let sample = match stuck::messages(&store.inbox(config)?, SAMPLED_MAX).await {
        Ok(sample) => sample,
        Err(error) => {
            note_failed_query(notes, "inbox", &error);
            return Ok(Vec::new());
        }
    };
    note_omissions(notes, "inbox", &sample);
    notes.problems.extend(sample.shown().iter().filter_map(|group| stuck_messages(group, sample.truncated)));
    let rows = sample.shown().iter().map(|group| WaitingMessages {
        consumer: group.target.clone(),
        group: GroupRow::new(group, sample.truncated),
    });
    Ok(rows.collect())
}

/// Reports that the waiting rows of `subject`, an outbox or the inbox, could not be read. The command still prints the
/// rest of the status, and then fails.
fn note_failed_query(notes: &mut Notes, subject: &str, error: &StoreError) {
    // The store reports a statement timeout as contention.
    if matches!(error, StoreError::Contended(_)) {
        notes.timed_out(subject, &["the last errors"]);
    } else {
        notes.fail(format!("{subject}: the last errors cannot be read: {error}"));
    }
}

/// Reports each way in which the output for `subject` is incomplete.
fn note_omissions(notes: &mut Notes, subject: &str, sample: &Groups) {
    // The rows were read, but a further lookup failed, such as that of the paused destinations.
    if let Some(failure) = &sample.failure {
        notes.fail(format!("{subject}: {failure}"));
    }
    if sample.truncated && !sample.groups.is_empty() {
        notes.warn(format!(
            "{subject}: more than {SAMPLED_MAX} rows wait, so the counts by error are lower bounds"
        ));
    }
    // The output has room for only a limited number of groups.
    let hidden_groups = sample.groups.len() - sample.shown().len();
    if hidden_groups > 0 {
        notes.warn(format!("{subject}: {} not shown", counted(hidden_groups, "further error")));
    }
}
