//! Finds the pushes that a consumer has left behind, because it no longer has `push_to`.
//!
//! A consumer writes its marker when it stores a push. Its statements, or the service's own loop, would take that marker as
//! proof of the effect. The consumer therefore does not start while one of its pushes is neither sent nor discarded.

use consign_config::Config;
use consign_config::parts::Store;
use consign_core::effect::key_of;
use consign_core::event::EventId;
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_core::printed::shell_option;
use consign_store::Outbox;
use consign_store::criteria::Criteria;
use consign_store::inbox::failed_push::{FailedPush, delete_markers};
use consign_store::outbox::maintenance::decide::{skip_events, without_kept_rows};
use consign_store::outbox::push::select_stored_pushes;
use consign_store::record::{Audit, DeadEvent};

use super::unless_missing;

/// Maximum number of pushes per transaction.
const PAGE_ROWS: u32 = 500;

/// Returns a finding for each consumer without `push_to` that has a push among the oldest rows of each unsent status.
pub async fn left_push_findings(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    let Some(table) = push_table(config, store)? else { return Ok(findings) };
    for consumer in config.consumers.iter().filter(|it| it.push_to().is_none()) {
        let name = consumer.consumer.name();
        if has_pushes(&table, name).await? {
            findings.push(Finding::error(
                "consumer-changed",
                name,
                format!(
                    "consumer {name:?} no longer has push_to, but some of its pushes have not succeeded, and their \
                     markers would make it skip those messages"
                ),
                format!(
                    "restore push_to until those pushes have succeeded; or run `consign confirm {}`, which discards \
                     them and deletes their markers, and then replay their events",
                    shell_option("--consumer", name)
                ),
            ));
        }
    }
    Ok(findings)
}

/// Discards the unsent pushes of a consumer without `push_to`, and deletes their markers. Describes what it did.
///
/// After an interruption, the remaining pushes still keep the consumer from starting, and a further call continues.
pub(super) async fn discard_left_pushes(
    config: &Config,
    store: &Store,
    name: &str,
    audit: &Audit,
) -> anyhow::Result<Option<String>> {
    let has_no_push_to =
        config.consumers.iter().any(|it| it.consumer.name() == name && it.push_to().is_none());
    let Some(table) = push_table(config, store)?.filter(|_| has_no_push_to) else { return Ok(None) };
    let inbox = store.inbox(config)?;
    let reason = format!("skipped by {}: the consumer no longer has push_to", audit.actor);
    let ids = |rows: &[DeadEvent]| -> Vec<EventId> {
        rows.iter().map(|row| EventId::stored(row.event_id.as_str())).collect()
    };

    // A relay with the earlier config must not deliver a push whose marker is gone.
    for status in ["SENDING", "NEW"] {
        for rows in read_all(&table, name, status).await?.chunks(PAGE_ROWS as usize) {
            skip_events(&table, &ids(rows), &reason, audit).await?;
        }
    }

    let mut discarded = 0;
    for rows in read_all(&table, name, "DEAD").await?.chunks(PAGE_ROWS as usize) {
        let failed = rows.iter().zip(ids(rows)).filter_map(|(row, id)| {
            Some(FailedPush { key: row.business_key.clone()?, webhook_id: key_of(&id) })
        });
        let failed: Vec<FailedPush> = failed.collect();
        if !failed.is_empty() {
            delete_markers(&inbox, name, &failed).await?;
        }
        discarded += table.discard(&ids(rows), audit).await?.len();
    }
    Ok((discarded > 0).then(|| {
        format!(
            "consumer {name:?} no longer has push_to; discarded {}, whose events `consign reconcile --repair` can \
             now send again",
            counted(discarded, "pushed message")
        )
    }))
}

fn push_table(config: &Config, store: &Store) -> anyhow::Result<Option<Outbox>> {
    config.outbox_for_pushes().map(|outbox| Ok(without_kept_rows(&store.outbox(outbox)?))).transpose()
}

async fn has_pushes(table: &Outbox, consumer: &str) -> Result<bool, StoreError> {
    for status in ["NEW", "SENDING", "DEAD"] {
        if unless_missing(table.count(&criteria(consumer, status), false).await)?.matched > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn read_all(
    table: &Outbox,
    consumer: &str,
    status: &'static str,
) -> Result<Vec<DeadEvent>, StoreError> {
    let criteria = criteria(consumer, status);
    let mut rows = Vec::new();
    let mut after = None;
    loop {
        let page = unless_missing(table.find(&criteria, false, after.as_ref(), PAGE_ROWS).await)?;
        rows.extend(page.items.into_iter().map(|item| item.event));
        after = page.next;
        if after.is_none() {
            return Ok(rows);
        }
    }
}

fn criteria(consumer: &str, status: &'static str) -> Criteria {
    let mut criteria = Criteria::new(status);
    select_stored_pushes(&mut criteria, consumer);
    criteria
}
