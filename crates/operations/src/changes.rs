//! Notices the changes to a config that endanger events.
//!
//! - `identity` has what a consumer finds its records by: its name, its key and their place. After a change to any of
//!   these, it may not recognize the events that it has applied.
//! - `history` remembers the identity of each consumer.
//! - `handler_moves` finds the push handlers that have moved behind a queue or away from it, with the same result.
//! - `left_pushes` finds the pushes of a consumer that no longer has `push_to`, whose markers prove no effect.
//! - `outbox_names` remembers the name of each outbox, on which the ids of its direct pushes depend.
//! - `crossing` tells a replay or a repair which events those are.
//! - `routes` finds a route that takes an event type from a queue.

use std::sync::Arc;
use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig, unhandled_name};
use consign_core::event::Event;
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_core::printed::shell_option;
use consign_core::verification::Progress;
use consign_store::driver::failure::is_missing;
use consign_store::inbox::names::{ParkedBacklog, parked_for_others};
use consign_store::pause::Pausable;
use consign_store::record::Audit;
use consign_store::{Database, Inbox};

use crate::reconcile::continuous::queue::QueueReader;

pub mod crossing;
mod handler_moves;
mod history;
mod identity;
pub mod left_pushes;
mod outbox_names;
pub mod routes;

use history::ChangeHistory;
use identity::{ConsumerIdentity, IdentityChange};

/// A running consumer retries at least once a minute, so messages that are overdue for this long have none.
const ABANDONED_AFTER: Duration = Duration::from_mins(5);

/// Stores the identities of the config's consumers. Call it before they write a marker.
///
/// A process may have an outdated config for the parts that it does not run, so it leaves out their consumers.
pub async fn record_consumers(
    config: &Config,
    inbox: &Inbox,
    runs_consumers: bool,
    runs_relays: bool,
) -> Result<(), StoreError> {
    let consumers = ConsumerIdentity::of_consumers(config);
    let is_recorded = |consumer: &ConsumerIdentity| {
        if consumer.is_direct() { runs_relays } else { runs_consumers || !consumer.is_own() }
    };
    if !consumers.iter().any(is_recorded) {
        return Ok(());
    }
    loop {
        let (entry, before) = ChangeHistory::read(inbox.database()).await?;
        let after = before.updated(inbox, &consumers, is_recorded, entry.now).await?;
        // `replace` returns false if another process has changed the entry since it was read.
        if after == before || entry.replace(inbox.database(), &after.to_json(), None).await? {
            return Ok(());
        }
    }
}

/// Stores the names of the outboxes that push straight to a handler. Call it when their relays start.
pub async fn record_outboxes(config: &Config, home: &Database) -> Result<(), StoreError> {
    if outbox_names::pushing_outboxes(config).is_empty() {
        return Ok(());
    }
    loop {
        let (entry, before) = ChangeHistory::read(home).await?;
        let mut after = before.clone();
        after.outboxes.update(config, entry.now);
        if after == before || entry.replace(home, &after.to_json(), None).await? {
            return Ok(());
        }
    }
}

/// Returns the name of the consumer whose queue and event types this one has taken over.
pub(crate) async fn find_predecessor(
    config: &Config,
    home: &Database,
    consumer: &str,
) -> Result<Option<String>, StoreError> {
    let consumers = ConsumerIdentity::of_consumers(config);
    let Some(identity) = consumers.iter().find(|it| it.name == consumer) else { return Ok(None) };
    let (_, history) = ChangeHistory::read(home).await?;
    Ok(history.predecessor_of(identity, &consumers).cloned())
}

/// What the history means for the start of a config's own consumers.
pub struct ConsumerStart {
    /// The consumers must not start unless this is empty.
    pub unconfirmed: Vec<Finding>,
    /// The config's consumers, which also recognize the markers of their former keys.
    pub consumers: Vec<ConsumerConfig>,
}

pub async fn prepare_start(config: &Config, inbox: &Inbox) -> Result<ConsumerStart, StoreError> {
    let (history, now) = ChangeHistory::as_configured(config, inbox).await?;
    let own = history.new_unconfirmed(now).filter(|change| change.concerns_own_markers());
    let mut unconfirmed: Vec<Finding> = own.map(change_finding).collect();
    unconfirmed.dedup();

    let mut consumers = config.consumers.clone();
    for ConsumerConfig { consumer, .. } in &mut consumers {
        let former_keys = history.former_keys(config, consumer.name());
        *consumer = Arc::new(consumer.as_ref().clone().with_former_keys(former_keys));
    }
    Ok(ConsumerStart { unconfirmed, consumers })
}

/// Confirms a consumer's changes, whether or not it has started with them, and returns their descriptions.
/// `are_unapplied` is the operator's word that the handler has applied none of the pushes in doubt.
pub async fn confirm_changes(
    config: &Config,
    store: &Store,
    consumer: &str,
    are_unapplied: bool,
    audit: &Audit,
) -> anyhow::Result<Vec<String>> {
    let discarded = left_pushes::discard_left_pushes(config, store, consumer, are_unapplied, audit).await?;
    let inbox = store.inbox(config)?;
    let consumers = ConsumerIdentity::of_consumers(config);
    loop {
        let (entry, mut history) = ChangeHistory::read(&store.home).await?;
        // Compute, without storing it, the history that a start of the consumer with this config would leave.
        let updated = history.updated(&inbox, &consumers, |it| it.name == consumer, entry.now).await?;
        let mut confirmed: Vec<String> =
            updated.new_unconfirmed(entry.now).map(ToString::to_string).collect();
        history.announced.extend(updated.new_unconfirmed(entry.now).cloned());

        for change in &mut history.changes {
            if change.after.is_named(config, consumer) && !change.is_confirmed {
                change.is_confirmed = true;
                confirmed.push(change.to_string());
            }
        }

        confirmed.dedup();
        let action = Some((audit, "change_confirm", consumer));
        if confirmed.is_empty() || entry.replace(&store.home, &history.to_json(), action).await? {
            confirmed.extend(discarded);
            return Ok(confirmed);
        }
    }
}

/// Reports the unconfirmed changes of the config's consumers, and parked messages that no consumer retries. A change
/// counts even if no process runs with it yet.
pub async fn consumer_changes(config: &Config, inbox: &Inbox) -> Result<Vec<Finding>, StoreError> {
    let consumers = ConsumerIdentity::of_consumers(config);
    if consumers.is_empty() {
        return Ok(Vec::new());
    }
    let (history, _) = ChangeHistory::as_configured(config, inbox).await?;
    let is_configured = |change: &IdentityChange| consumers.iter().any(|it| it.has_name_of(&change.after));
    let open = history.changes.iter().filter(|change| !change.is_confirmed && is_configured(change));
    let mut findings: Vec<Finding> = open.map(change_finding).collect();
    // A consumer has one change for each queue that it has read with the earlier key.
    findings.dedup();
    if config.consumes() {
        findings.extend(Box::pin(left_queue_findings(config, &history)).await);
        findings.extend(find_abandoned(config, inbox, &history).await?.iter().map(abandoned_finding));
    }
    Ok(findings)
}

fn change_finding(change: &IdentityChange) -> Finding {
    let name = &change.after.name;
    Finding::warning(
        "consumer-changed",
        name,
        format!("{change}, so it may apply a duplicate of an earlier event"),
        format!(
            "{}; if the change is intended, run `consign confirm {}`",
            change.remedy(),
            shell_option("--consumer", name)
        ),
    )
}

/// Reports a consumer's earlier queues for which the broker shows messages and no reader. Such a queue is usually deleted,
/// so a failed lookup is no finding.
async fn left_queue_findings(config: &Config, history: &ChangeHistory) -> Vec<Finding> {
    let mut findings = Vec::new();
    for identity in ConsumerIdentity::of_consumers(config) {
        let Some(consumer) = identity.find_in(config) else { continue };
        for queue in history.earlier_queues(&identity) {
            let earlier = ConsumerConfig { queue, ..consumer.clone() };
            let progress = QueueReader::default().read_queue(config, &earlier).await;
            if matches!(progress, Ok(Progress::Queue { is_empty: false, may_have_consumers: false, .. })) {
                findings.push(Finding::warning(
                    "consumer-changed",
                    &identity.name,
                    format!("the consumer's earlier queue {:?} has messages, and nothing reads them", earlier.queue),
                    "empty that queue with the earlier config and `consign run --until-idle`, and then delete it",
                ));
            }
        }
    }
    findings
}

/// Returns the parked messages that no consumer retries. Other services may park messages in the same table, so a
/// name that the config lacks is not enough: its consumer must also be replaced, or be overdue without a pause.
async fn find_abandoned(
    config: &Config,
    inbox: &Inbox,
    history: &ChangeHistory,
) -> Result<Vec<ParkedBacklog>, StoreError> {
    let own: Vec<String> = config
        .own_consumers()
        .flat_map(|it| [it.consumer.name().to_owned(), unhandled_name(&it.source, &it.queue)])
        .collect();
    let mut backlogs = unless_missing(parked_for_others(inbox, &own).await)?;
    let is_replaced = |backlog: &ParkedBacklog| history.replaced_names.contains(&backlog.consumer);
    backlogs.retain(|backlog| is_replaced(backlog) || backlog.overdue >= ABANDONED_AFTER);
    if !backlogs.is_empty() {
        let pauses = unless_missing(inbox.database().pauses().await)?;
        backlogs.retain(|backlog| {
            is_replaced(backlog) || !pauses.iter().any(|it| it.is(Pausable::Consumer, &backlog.consumer))
        });
    }
    Ok(backlogs)
}

fn abandoned_finding(ParkedBacklog { consumer, messages, .. }: &ParkedBacklog) -> Finding {
    let messages = counted(messages, "parked message");
    Finding::warning(
        "parked-without-owner",
        consumer,
        format!("no consumer retries the {messages} of {consumer:?}: this config runs none with that name"),
        format!(
            "start the consumer; if you renamed it, add former_name = {consumer:?}, or run UPDATE \
             consign_parked_delivery SET consumer_name = 'NEW_NAME' WHERE consumer_name = '{}'. The broker has no \
             copy of these messages",
            consumer.replace('\'', "''")
        ),
    )
}

/// Returns false if the event was certainly written after `time`, which counts from the Unix epoch.
fn may_predate(event: &Event, time: Duration) -> bool {
    let created = event.created_at_micros.and_then(|micros| u64::try_from(micros).ok());
    created.is_none_or(|micros| Duration::from_micros(micros) <= time)
}

/// A table that was never created holds nothing.
pub(crate) fn unless_missing<T: Default>(result: Result<T, StoreError>) -> Result<T, StoreError> {
    match result {
        Err(error) if is_missing(&error) => Ok(T::default()),
        result => result,
    }
}
