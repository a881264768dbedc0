//! Finds the events that *cross* a change: they were written before a consumer changed its identity, and would reach
//! it again afterwards. The consumer may not find their records. The same holds for a push handler that has
//! moved to or from a queue, or whose outbox was renamed ([`HandlerMoves`]), because its pushes then have other ids.
//!
//! A replay of such an event could apply it twice, so [`ConsumerChanges::check_replay`] objects to it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use consign_config::parts::{self, Store};
use consign_config::{Config, Reach};
use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_socket::lookup;
use consign_store::{Inbox, Outbox};

use super::handler_moves::HandlerMoves;
use super::history::ChangeHistory;
use super::identity::{IdentityChange, QueueIdentity};
use super::may_predate;
use crate::places::{self, Receiver, load_other_services, query_within};
use crate::reach::{reaches_consumer, tag_of};

/// Number of events that are read together. Their payloads are held in memory.
const EVENTS_MAX: usize = 256;

/// The changes of the consumers in this service's database, and in those of `[database.NAME]`.
#[derive(Default)]
pub struct ConsumerChanges {
    changes: Vec<KnownChange>,
    pub(crate) handler_moves: HandlerMoves,
    /// A note for each database whose changes are unknown.
    pub unchecked: Vec<String>,
}

struct KnownChange {
    change: IdentityChange,
    /// The time since the change.
    age: Duration,
    /// `None` if the consumer has no queue, or belongs to another config that uses this service's database.
    receiver: Option<Receiver>,
}

impl ConsumerChanges {
    /// A replay needs only its outbox, so a database that is down or closed to the account is noted, and is no error.
    pub async fn read(config: &Arc<Config>, store: &Store) -> anyhow::Result<Self> {
        let mut all = Self::default();
        all.read_service(None, config, store.inbox(config)?).await?;
        for (name, service) in load_other_services(config) {
            match service {
                Ok(service) if service.consumes() => {
                    match query_within(lookup::timeout(), Box::pin(parts::inbox_to_look(&service))).await {
                        Ok(inbox) => all.read_service(Some(&name), &service, inbox).await?,
                        Err(error) => all.note_unchecked(&name, &error),
                    }
                }
                Ok(_) => {}
                Err(error) => all.note_unchecked(&name, &error),
            }
        }
        Ok(all)
    }

    /// Adds the changes that one service's database records. `neighbour` is the NAME of another service's
    /// `[database.NAME]`, or `None` for this service.
    async fn read_service(
        &mut self,
        neighbour: Option<&String>,
        config: &Arc<Config>,
        inbox: Inbox,
    ) -> anyhow::Result<()> {
        let (history, now) = match ChangeHistory::as_configured(config, &inbox).await {
            Err(error @ (StoreError::Schema(_) | StoreError::Unavailable(_))) => {
                self.note_unchecked(neighbour.map_or("[store]", String::as_str), &error);
                (ChangeHistory::default(), Duration::ZERO)
            }
            read => read.context("cannot check whether a consumer has changed its name or key")?,
        };

        if neighbour.is_none() {
            self.handler_moves = HandlerMoves::new(config, &history);
        }
        for change in history.changes {
            let receiver = change.after.find_in(config).map(|consumer| Receiver {
                name: places::name(neighbour, &change.after.name),
                config: Arc::clone(config),
                consumer: consumer.clone(),
                inbox: Ok(inbox.clone()),
            });
            if receiver.is_some() || neighbour.is_none() {
                self.changes.push(KnownChange { age: now.saturating_sub(change.at), change, receiver });
            }
        }
        Ok(())
    }

    fn note_unchecked(&mut self, database: &str, error: &dyn std::error::Error) {
        self.unchecked.push(format!(
            "cannot check whether a consumer in {database} has changed its name or key: {error}"
        ));
    }

    /// Returns false if an event of this age is certainly newer than all changes. The time of a handler's move is
    /// not recorded.
    pub fn may_precede(&self, age: Duration) -> bool {
        /// Covers an age that was rounded down to seconds.
        const MARGIN: Duration = Duration::from_secs(2);
        !self.handler_moves.is_empty()
            || self.changes.iter().any(|known| age.saturating_add(MARGIN) >= known.age)
    }

    /// Returns why one of these events of the outbox `name` should not be replayed.
    pub async fn check_replay(
        &self,
        config: &Config,
        name: &str,
        outbox: &Outbox,
        ids: &[&str],
    ) -> Result<Option<String>, StoreError> {
        if self.changes.is_empty() && self.handler_moves.is_empty() {
            return Ok(None);
        }
        for ids in ids.chunks(EVENTS_MAX) {
            let rows = outbox.revisit(ids).await?;
            let events: Vec<&Event> = rows.iter().map(|row| &row.event).collect();
            let moves = self.handler_moves.find(config, name, outbox, &events).await?;
            for event in events {
                let crossed = self.find_crossed(config, name, event, None);
                if let Some(change) = crossed.or_else(|| moves.describe(event, None)) {
                    let id = &event.id;
                    return Ok(Some(format!("{change}, and may apply the earlier event {id} a second time")));
                }
            }
        }
        Ok(None)
    }

    /// Describes a change that the event crosses. `only` names the consumer to which the event would be sent
    /// directly. With `None`, the event follows its route, and the changes of all consumers on that route count.
    pub(crate) fn find_crossed(
        &self,
        producer: &Config,
        outbox: &str,
        event: &Event,
        only: Option<&str>,
    ) -> Option<String> {
        let is_crossed = |KnownChange { change, receiver, .. }: &&KnownChange| {
            let is_reached = match receiver {
                _ if event.pushed_by().is_some() => {
                    event.pushed_by() == Some(&change.before.name) && change.concerns_stored_pushes()
                }
                None if change.after.is_direct() => direct_consumer(producer, outbox, event)
                    .is_some_and(|name| change.after.is_named(producer, name)),
                Some(to) => {
                    only.is_none_or(|name| name == to.name)
                        && reaches_consumer(producer, outbox, event, to) != Reach::Misses
                }
                None => {
                    only.is_none()
                        && change.after.handles(&event.event_type)
                        && may_reach_queue(producer, outbox, event, &change.after.queue)
                }
            };
            is_reached && change.concerns_type(&event.event_type) && may_predate(event, change.at)
        };
        self.changes.iter().find(is_crossed).map(|known| known.change.to_string())
    }
}

fn direct_consumer<'c>(config: &'c Config, outbox: &str, event: &Event) -> Option<&'c str> {
    config.direct_consumer(config.routes.resolve_from(outbox, event).ok()?.destination.as_str())
}

/// Returns whether the event's route may lead to `queue`. Only the producer's config is used, because that of the
/// queue's consumer is unknown.
fn may_reach_queue(producer: &Config, outbox: &str, event: &Event, queue: &QueueIdentity) -> bool {
    let Ok(route) = producer.routes.resolve_from(outbox, event) else { return false };
    producer.destinations.get(&route.destination).is_some_and(|destination| {
        QueueIdentity::new(destination, &queue.name) == *queue
            && destination.reach(&route.key, tag_of(event), &queue.name) != Reach::Misses
    })
}
