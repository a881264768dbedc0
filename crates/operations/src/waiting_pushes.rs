//! Selects the pushes of one consumer, and turns those that wait into dead letters for `consign skip`.
//!
//! A push is an outbox row. There are two kinds:
//!
//! - *Direct*: the consumer has no queue. The row is the event itself, or its copy in a source table's retry table.
//! - *Stored*: the consumer reads a queue, and inserts a new row for each message.
//!
//! Searches return each row as a [`DeadEvent`], whatever its status.

use std::collections::{BTreeMap, BTreeSet};

use consign_config::parts::Store;
use consign_config::{Config, OutboxConfig};
use consign_core::event::EventId;
use consign_core::failure::FailureReason;
use consign_store::Outbox;
use consign_store::criteria::{Criteria, FoundEvent};
use consign_store::destination::DestinationFilter;
use consign_store::outbox::maintenance::decide::{skip_events, without_kept_rows};
use consign_store::outbox::push::select_stored_pushes;
use consign_store::record::{Audit, DeadEvent};

use crate::dead::LetterId;

const PAGE_ROWS: u32 = 1_000;
/// Maximum number of pushes per transaction.
const BATCH_ROWS: usize = 500;
/// Maximum number of different errors in a preview.
const EXAMPLES_MAX: usize = 5;

/// Returns the outboxes that can hold the pushes of a consumer. There are none unless it has `push_to`.
pub fn push_outboxes<'c>(config: &'c Config, consumer: &str) -> Vec<&'c OutboxConfig> {
    if config.direct_destination(consumer).is_some() {
        return config.outboxes.iter().collect();
    }
    let stores_pushes = config.push_consumers().any(|it| it.consumer.name() == consumer);
    config.push_outbox().filter(|_| stores_pushes).into_iter().collect()
}

/// Narrows `criteria` to the pushes of a consumer, in place of any destination.
pub fn select_pushes(config: &Config, consumer: &str, criteria: &mut Criteria) {
    let direct = config.direct_destination(consumer);
    criteria.destination = direct.map(|name| DestinationFilter::new(name.as_str(), &config.routes));
    if direct.is_none() {
        select_stored_pushes(criteria, consumer);
    }
}

/// Which of a consumer's waiting pushes an operator means.
#[derive(Clone, Copy, Debug)]
pub enum PushSelector<'a> {
    /// The push with this event id, or the stored push with this business key.
    Named(&'a str),
    /// The failed pushes whose last error contains this text.
    Error(&'a str),
}

/// The selected pushes of one consumer in one outbox.
pub struct WaitingPushes<'a> {
    /// The pushes that have not been skipped yet.
    pub ids: BTreeSet<String>,
    /// The first few of their different errors.
    pub errors: Vec<String>,
    config: &'a Config,
    outbox: &'a OutboxConfig,
    table: Outbox,
    selector: PushSelector<'a>,
    /// Whether the consumer reads a queue, and so stores a new row for each push.
    is_stored: bool,
}

impl<'a> WaitingPushes<'a> {
    /// Finds the pushes, and changes nothing.
    pub async fn find(
        config: &'a Config,
        store: &Store,
        outbox: &'a OutboxConfig,
        consumer: &str,
        selector: PushSelector<'a>,
    ) -> anyhow::Result<Self> {
        let table = without_kept_rows(&store.outbox(outbox)?);
        let is_stored = config.direct_destination(consumer).is_none();
        let mut found =
            Self { ids: BTreeSet::new(), errors: Vec::new(), config, outbox, table, selector, is_stored };

        // Relays move rows in both directions during the scan, so the claimed ones are read before and after the others.
        for status in ["SENDING", "NEW", "SENDING"] {
            let mut criteria = Criteria::new(status);
            select_pushes(config, consumer, &mut criteria);
            let mut after = None;
            loop {
                let page = found.table.find(&criteria, false, after.as_ref(), PAGE_ROWS).await?;
                for item in page.items {
                    found.add_if_selected(item.event);
                }
                after = page.next;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// Returns the id of a push as `consign dead` writes it, which is unique among all outboxes.
    pub fn full_id(&self, id: &str) -> String {
        LetterId::of_event(self.config, self.outbox, id).to_string()
    }

    /// Turns the pushes that are still selected into dead letters, and adds their number to `count`. Those that a relay
    /// has claimed stay in [`Self::ids`].
    pub async fn skip(&mut self, audit: &Audit, count: &mut usize) -> anyhow::Result<()> {
        let before = *count;
        let ids: Vec<String> = std::mem::take(&mut self.ids).into_iter().collect();
        for batch in ids.chunks(BATCH_ROWS) {
            let mut by_error = BTreeMap::<String, Vec<EventId>>::new();
            for FoundEvent { event, .. } in self.table.find_by_ids(batch).await? {
                if self.selects(&event) {
                    let id = EventId::stored(event.event_id.as_str());
                    by_error.entry(last_error(&event).to_owned()).or_default().push(id);
                    self.ids.insert(event.event_id);
                }
            }
            for (error, ids) in by_error {
                let reason = format!("skipped by {}: {error}", audit.actor);
                for id in skip_events(&self.table, &ids, &reason, audit).await? {
                    self.ids.remove(id.as_str());
                    *count += 1;
                }
            }
        }
        if *count > before {
            // In ordered mode, later events of the same aggregates were postponed with these.
            self.table.wake(&[], self.config.relay.settings.order).await?;
        }
        Ok(())
    }

    fn add_if_selected(&mut self, event: DeadEvent) {
        if self.selects(&event) {
            let error = last_error(&event).to_owned();
            if self.errors.len() < EXAMPLES_MAX && !self.errors.contains(&error) {
                self.errors.push(error);
            }
            self.ids.insert(event.event_id);
        }
    }

    fn selects(&self, event: &DeadEvent) -> bool {
        let is_match = match self.selector {
            PushSelector::Named(name) => {
                event.event_id == name
                    || self.full_id(&event.event_id) == name
                    || self.is_stored && event.business_key.as_deref() == Some(name)
            }
            PushSelector::Error(text) => event
                .last_error
                .as_deref()
                .is_some_and(|error| error.contains(text) && !FailureReason::parse(error).is_postponement()),
        };
        is_match && matches!(event.status.as_str(), "NEW" | "SENDING")
    }
}

/// Returns the error without a suffix such as "(waits for a successful call to app)".
fn last_error(event: &DeadEvent) -> &str {
    event
        .last_error
        .as_deref()
        .map_or("no error was recorded", |error| FailureReason::split_waiting_mark(error).0)
}
