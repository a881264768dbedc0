//! Refuses a consumer whose change is not confirmed, records the others, and logs the config changes that
//! endanger events.
//!
//! A consumer with a new name, business key or marker table may not find its old markers, and apply an event twice. A
//! changed route can divert events from a consumer that needs them. The crate `operations` detects both.
//!
//! Relays also record the names of their outboxes, so that a replay can notice a rename.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use consign_config::Config;
use consign_config::parts::Store;
use consign_config::parts::store::connect::with_outboxes_of;
use consign_core::finding::Finding;
use consign_core::ports::StoreError;
use consign_operations::changes::left_pushes::{EarlierPushes, LeftPushSearch, earlier_pushes};
use consign_operations::changes::routes::{diverted_applied_types, diverted_declared_types};
use consign_operations::changes::{
    ConsumerStart, consumer_changes, prepare_start, record_consumers, record_outboxes,
};
use consign_store::Inbox;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::{Controls, ProcessRole, log_findings};
use crate::command::usage::usage;
use crate::reload::Reloads;

/// The consumers start after this time even if the database has not recorded them yet.
const RECORD_WAIT: Duration = Duration::from_secs(15);
/// A locked outbox does not delay a consumer for longer, unless it may have left pushes there.
const OUTBOX_WAIT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Returns the config with which the consumers start. Fails with a usage error if one has a change that no operator has
/// confirmed, or would leave pushes behind. Waits for an unavailable database.
pub(super) async fn admit_consumers(config: &Config, store: &Store) -> anyhow::Result<Config> {
    let inbox = store.inbox(config)?;
    let read = async || Ok((prepare_start(config, &inbox).await?, earlier_pushes(config, &inbox).await?));
    let (ConsumerStart { unconfirmed: mut changes, consumers }, earlier) = loop {
        match read().await {
            Ok(found) => break found,
            Err(error) if is_temporary(&error) => tokio::time::sleep(RETRY_DELAY).await,
            // `check_consumers` logs this error, and `status` shows it.
            Err(_) => {
                let start = ConsumerStart { unconfirmed: Vec::new(), consumers: config.consumers.clone() };
                break (start, EarlierPushes::Unknown);
            }
        }
    };
    changes.extend(find_left_pushes(config, store, earlier).await?);

    let lines: Vec<String> =
        changes.iter().map(|change| format!("{}: {}", change.text, change.fix)).collect();
    if lines.is_empty() { Ok(Config { consumers, ..config.clone() }) } else { Err(usage(lines.join("\n"))) }
}

/// Searches the outbox, and insists on an answer if a consumer may have pushed before this start.
async fn find_left_pushes(
    config: &Config,
    store: &Store,
    earlier: EarlierPushes,
) -> anyhow::Result<Vec<Finding>> {
    const FAILED: &str = "cannot check the outbox for pushes that a consumer without push_to has left behind";
    let mut search = LeftPushSearch::default();
    let mut wait = OUTBOX_WAIT;
    loop {
        let pages = search.pages();
        let result = tokio::time::timeout(wait, Box::pin(search.finish(config, store))).await;
        let error = match result {
            Ok(Ok(findings)) => return Ok(findings),
            Ok(Err(error)) => error,
            // The search reads the whole backlog, which may be long.
            Err(_) if search.pages() > pages && earlier != EarlierPushes::No => continue,
            Err(_) => {
                wait = wait.saturating_mul(2);
                StoreError::Unavailable("the search timed out; the table may be locked".into()).into()
            }
        };
        match (earlier, error.downcast_ref().is_some_and(is_temporary)) {
            // An outbox that this account cannot read belongs to another service.
            (EarlierPushes::No, _) | (EarlierPushes::Unknown, false) => {
                tracing::debug!(%error, "{FAILED}");
                return Ok(Vec::new());
            }
            (EarlierPushes::Yes, false) => return Err(error.context(FAILED)),
            (EarlierPushes::Unknown | EarlierPushes::Yes, true) => {
                tracing::warn!(%error, "{FAILED}; trying again before the start");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

const fn is_temporary(error: &StoreError) -> bool {
    match error {
        StoreError::Unavailable(_) | StoreError::Contended(_) | StoreError::CommitUnknown(_) => true,
        StoreError::Schema(_) | StoreError::Data(_) | StoreError::Mismatch(_) => false,
    }
}

/// Starts the checks in `tasks`, and waits until the consumers are recorded. A failed check stops nothing.
pub(super) async fn watch(
    config: &Arc<Config>,
    store: &Store,
    role: ProcessRole,
    controls: &Controls,
    tasks: &mut JoinSet<()>,
) -> anyhow::Result<()> {
    if role.relays() {
        // A reload closes the connections of a removed outbox, so this task must not hold them.
        let without_outboxes = Config { outboxes: Vec::new(), ..Config::clone(config) };
        let home = with_outboxes_of(store, &without_outboxes, &BTreeSet::new()).await?;
        tasks.spawn(check_routes(Arc::clone(config), home, controls.reloads.clone()));
    }
    let (recorded, is_recorded) = oneshot::channel();
    tasks.spawn(check_consumers(Arc::clone(config), store.inbox(config)?, role, recorded));
    if role.consumes() {
        let mut shutdown = controls.shutdown.clone();
        tokio::select! {
            _ = tokio::time::timeout(RECORD_WAIT, is_recorded) => {}
            () = shutdown.requested() => {}
        }
    }
    Ok(())
}

/// Records the consumers and outboxes, signals `recorded` even after a permanent error, and then logs the consumers'
/// changes. The record should precede the first marker that a changed consumer writes.
async fn check_consumers(
    config: Arc<Config>,
    inbox: Inbox,
    role: ProcessRole,
    recorded: oneshot::Sender<()>,
) {
    loop {
        let recording = async {
            record_consumers(&config, &inbox, role.consumes(), role.relays()).await?;
            if role.relays() { record_outboxes(&config, inbox.database()).await } else { Ok(()) }
        };
        match recording.await {
            Ok(()) => break,
            Err(error) if is_temporary(&error) => tokio::time::sleep(RETRY_DELAY).await,
            Err(error) => {
                tracing::info!(%error, "cannot record the consumers' names and keys, so a change will not be noticed");
                break;
            }
        }
    }
    let _ = recorded.send(());
    // The process that runs the consumers logs their changes. If all are external, a relay does.
    if role.consumes() || config.own_consumers().next().is_none() {
        match consumer_changes(&config, &inbox).await {
            Ok(findings) => log_findings(&findings),
            Err(error) => tracing::debug!(%error, "cannot check the consumers for changes"),
        }
    }
}

/// Checks the routes now and after each reload. A reload can also add or rename an outbox, which is then recorded.
async fn check_routes(mut config: Arc<Config>, store: Store, mut reloads: Reloads) {
    loop {
        log_findings(&diverted_declared_types(&config));
        match diverted_applied_types(&config, &store).await {
            Ok(findings) => log_findings(&findings),
            Err(error) => tracing::debug!(%error, "cannot compare the routes with the consumers' markers"),
        }
        if reloads.changed().await.is_err() {
            return;
        }
        if let Some(reloaded) = &*reloads.borrow_and_update() {
            config = Arc::new(reloaded.clone());
        }
        if let Err(error) = record_outboxes(&config, &store.home).await {
            tracing::info!(%error, "cannot record the outboxes' names; the next start or reload tries again");
        }
    }
}
