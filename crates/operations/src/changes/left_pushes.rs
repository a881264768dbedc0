//! Finds the pushes that a consumer has left behind, because it no longer has `push_to`.
//!
//! A consumer writes its marker when it stores a push. Its statements, or the service's own loop, would take that marker as
//! proof of the effect. The consumer therefore does not start while one of its pushes is neither sent nor discarded.
//!
//! A push is *in doubt* if the handler may have applied it: it was tried, and neither rejected nor recorded by the handler in
//! consign's table. Without its marker, a replay could apply it twice, so only an operator can decide about it.

use std::collections::BTreeMap;

use anyhow::ensure;
use consign_config::Config;
use consign_config::parts::Store;
use consign_core::effect::{Verdict, key_of};
use consign_core::event::EventId;
use consign_core::finding::{Finding, counted};
use consign_core::ports::StoreError;
use consign_core::printed::shell_option;
use consign_store::criteria::{Criteria, Position};
use consign_store::effect::EffectRecords;
use consign_store::inbox::failed_push::{FailedPush, delete_markers, find_applied};
use consign_store::outbox::maintenance::decide::{skip_events, without_kept_rows};
use consign_store::outbox::push::select_stored_pushes;
use consign_store::record::{Audit, DeadEvent};
use consign_store::{Inbox, Outbox};

use super::history::ChangeHistory;
use super::unless_missing;

/// Maximum number of pushes per transaction.
const PAGE_ROWS: u32 = 500;
/// Maximum number of ids in an error.
const NAMED_MAX: usize = 10;

/// Whether the consumers that have no `push_to` now had it at their last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EarlierPushes {
    No,
    Unknown,
    Yes,
}

pub async fn earlier_pushes(config: &Config, inbox: &Inbox) -> Result<EarlierPushes, StoreError> {
    let history = unless_missing(ChangeHistory::read(inbox.database()).await.map(|(_, history)| history))?;
    let consumers = config.consumers.iter().filter(|it| it.push_to().is_none());
    let answers = consumers.map(|it| match history.had_push_to(config, it.consumer.name()) {
        Some(false) => EarlierPushes::No,
        None => EarlierPushes::Unknown,
        Some(true) => EarlierPushes::Yes,
    });
    Ok(answers.max().unwrap_or(EarlierPushes::No))
}

/// Returns a finding for each consumer without `push_to` that has an unsent push. It may read all unsent rows.
pub async fn left_push_findings(config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
    LeftPushSearch::default().finish(config, store).await
}

/// The search of [`left_push_findings`], which goes on from its last page after a failure or a timeout.
#[derive(Debug, Default)]
pub struct LeftPushSearch {
    /// The progress for each consumer.
    consumers: BTreeMap<String, PushSearch>,
}

impl LeftPushSearch {
    /// Returns the number of pages that have been read.
    pub fn pages(&self) -> usize {
        self.consumers.values().map(|search| search.pages).sum()
    }

    pub async fn finish(&mut self, config: &Config, store: &Store) -> anyhow::Result<Vec<Finding>> {
        let mut findings = Vec::new();
        let Some(table) = push_table(config, store)? else { return Ok(findings) };
        for consumer in config.consumers.iter().filter(|it| it.push_to().is_none()) {
            let name = consumer.consumer.name();
            if self.consumers.entry(name.to_owned()).or_default().has_pushes(&table, name).await? {
                findings.push(left_push_finding(name));
            }
        }
        Ok(findings)
    }
}

fn left_push_finding(name: &str) -> Finding {
    Finding::error(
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
    )
}

/// Discards the unsent pushes of a consumer without `push_to`, and deletes their markers. Describes what it did. Fails
/// if a push is left, such as one in doubt without `are_unapplied`.
///
/// After an interruption, the remaining pushes still keep the consumer from starting, and a further call continues.
pub(super) async fn discard_left_pushes(
    config: &Config,
    store: &Store,
    name: &str,
    are_unapplied: bool,
    audit: &Audit,
) -> anyhow::Result<Option<String>> {
    let has_no_push_to =
        config.consumers.iter().any(|it| it.consumer.name() == name && it.push_to().is_none());
    let Some(table) = push_table(config, store)?.filter(|_| has_no_push_to) else { return Ok(None) };
    let inbox = store.inbox(config)?;
    let reason = format!("skipped by {}: the consumer no longer has push_to", audit.actor);

    // A relay with the earlier config must not deliver a push whose marker is gone.
    for status in ["SENDING", "NEW"] {
        for rows in read_all(&table, name, status).await?.chunks(PAGE_ROWS as usize) {
            skip_events(&table, &ids(rows), &reason, audit).await?;
        }
    }

    let mut discarded = 0;
    let mut in_doubt = Vec::new();
    for rows in read_all(&table, name, "DEAD").await?.chunks(PAGE_ROWS as usize) {
        let pushes: Vec<FailedPush> = rows.iter().map(failed_push).collect();
        let applied = find_applied(&inbox, name, &pushes).await?;
        let records = table.effects(&ids(rows)).await?;

        let mut decided = Vec::new();
        let mut unapplied_keys = Vec::new();
        for (row, is_applied) in rows.iter().zip(applied) {
            if !is_applied && !are_unapplied && may_have_arrived(row, &records) {
                in_doubt.push(row.event_id.clone());
                continue;
            }
            unapplied_keys.extend(row.business_key.clone().filter(|_| !is_applied));
            decided.push(id(row));
        }

        // The markers go first, because a discarded push no longer keeps the consumer from starting.
        delete_markers(&inbox, name, &unapplied_keys).await?;
        if !decided.is_empty() {
            discarded += table.discard(&decided, audit).await?.len();
        }
    }

    ensure!(
        in_doubt.is_empty(),
        "discarded {discarded} of the pushes of consumer {name:?}, but its handler may have applied {} more, such as {:?}: \
         check the handler's data, run `consign dead discard` for those that it has applied, and then `consign confirm {} \
         --unapplied`",
        in_doubt.len(),
        &in_doubt[..in_doubt.len().min(NAMED_MAX)],
        shell_option("--consumer", name)
    );
    ensure!(
        !PushSearch::default().has_pushes(&table, name).await?,
        "discarded {discarded} of the pushes of consumer {name:?}, but a process with the earlier config still stores or \
         sends others: stop it, wait for lease_seconds, and run this command again"
    );
    Ok((discarded > 0).then(|| {
        format!(
            "consumer {name:?} no longer has push_to; discarded {}, whose events `consign reconcile --repair` can \
             now send again",
            counted(discarded, "pushed message")
        )
    }))
}

fn may_have_arrived(row: &DeadEvent, records: &EffectRecords) -> bool {
    let is_rejected =
        records.results.get(&row.event_id).is_some_and(|it| it.answer.verdict == Verdict::Rejected);
    // A relay that crashes during a first push leaves no record, but the attempt counts.
    records.doubt(&row.event_id).is_some() || row.attempts > 0 && !is_rejected
}

fn failed_push(row: &DeadEvent) -> FailedPush {
    FailedPush { key: row.business_key.clone(), webhook_id: key_of(&id(row)) }
}

fn id(row: &DeadEvent) -> EventId {
    EventId::stored(row.event_id.as_str())
}

fn ids(rows: &[DeadEvent]) -> Vec<EventId> {
    rows.iter().map(id).collect()
}

fn push_table(config: &Config, store: &Store) -> anyhow::Result<Option<Outbox>> {
    config.outbox_for_pushes().map(|outbox| Ok(without_kept_rows(&store.outbox(outbox)?))).transpose()
}

/// The search for an unsent push of one consumer.
#[derive(Debug, Default)]
struct PushSearch {
    /// The number of statuses that have no such push.
    statuses: usize,
    /// The end of the last page of the next status.
    after: Option<Position>,
    pages: usize,
}

impl PushSearch {
    async fn has_pushes(&mut self, table: &Outbox, consumer: &str) -> Result<bool, StoreError> {
        while let Some(status) = ["NEW", "SENDING", "DEAD"].get(self.statuses).copied() {
            let page =
                unless_missing(table.find(&criteria(consumer, status), false, self.after.as_ref(), 1).await)?;
            if !page.items.is_empty() {
                return Ok(true);
            }
            self.pages += 1;
            self.statuses += usize::from(page.next.is_none());
            self.after = page.next;
        }
        Ok(false)
    }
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
