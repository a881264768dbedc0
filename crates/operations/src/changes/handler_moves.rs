//! Finds the events that a push handler has received on another path than its present one.
//!
//! A handler deduplicates by the header `webhook-id`. A *direct* push, without a broker, derives that id from the event,
//! and a push behind a queue derives it from the consumer's business key. After a move in either direction, the handler
//! would therefore take a repeated event for a new one.
//!
//! The event's own records show its path: only a direct push leaves the result of an HTTP call under the event's id.
//!
//! The rename of an outbox counts as a move too, because the id of a direct push also depends on that name.
//!
//! An event *crosses* a move if it was sent before the move, and would be sent again after it. Replays
//! (`crossing.rs`) and the repairs of `consign reconcile` check for that first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use consign_config::{Config, ConsumerConfig, Reach};
use consign_core::event::Event;
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_store::Outbox;

use super::history::ChangeHistory;
use super::outbox_names::Rename;
use super::{may_predate, unless_missing};
use crate::places::Receiver;
use crate::reach::reaches_consumer;

/// The handlers of this service that may have moved.
#[derive(Default)]
pub struct HandlerMoves {
    /// The consumers that push the messages of a queue.
    behind_queue: Vec<Receiver<()>>,
    /// The direct consumers whose name has read a queue before.
    formerly_queued: BTreeSet<String>,
    /// The renamed outboxes, by their present names.
    renames: BTreeMap<String, Rename>,
}

impl HandlerMoves {
    pub fn new(config: &Arc<Config>, history: &ChangeHistory) -> Self {
        let receiver = |consumer: &ConsumerConfig| Receiver {
            name: consumer.consumer.name().to_owned(),
            config: Arc::clone(config),
            consumer: consumer.clone(),
            inbox: (),
        };
        let direct = config.direct_consumers().map(|(name, _)| name.to_owned());
        Self {
            behind_queue: config.push_consumers().map(receiver).collect(),
            formerly_queued: direct.filter(|name| history.has_read_queue(config, name)).collect(),
            renames: history.outboxes.renames(config),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.behind_queue.is_empty() && self.formerly_queued.is_empty() && self.renames.is_empty()
    }

    /// Returns the moves that these sent events of the outbox `name` would cross.
    pub async fn find(
        &self,
        config: &Config,
        name: &str,
        outbox: &Outbox,
        events: &[&Event],
    ) -> Result<CrossedMoves, StoreError> {
        if self.is_empty() || events.is_empty() {
            return Ok(CrossedMoves::default());
        }
        let ids: Vec<_> = events.iter().map(|event| event.id.clone()).collect();
        // An outdated table has records, so it must not count as missing.
        outbox.reject_outdated_call_tables().await?;
        let calls = unless_missing(outbox.effects(&ids).await)?;
        // A row that is itself a stored push keeps its id.
        let originals = events.iter().filter(|event| event.pushed_by().is_none());
        let moves = originals.map(|event| {
            let mut moves = match calls.done(event.id.as_str()) {
                Some(result) => self.moves_behind_queue(config, name, event, &result.destination),
                None => self.move_from_queue(config, name, event).into_iter().collect(),
            };
            moves.extend(self.move_by_rename(config, name, event));
            (event.id.to_string(), moves)
        });
        Ok(CrossedMoves(moves.collect()))
    }

    /// Returns the handlers that may have received the event directly, and would now get it through a queue.
    /// `accepted_by` is the destination that has accepted the event as an HTTP call.
    fn moves_behind_queue(
        &self,
        config: &Config,
        outbox: &str,
        event: &Event,
        accepted_by: &str,
    ) -> Vec<Move> {
        let accepted_by = DestinationName::new(accepted_by);
        // If that destination has left the config, any handler could be the same one under a new name.
        let is_gone = !config.destinations.contains_key(&accepted_by);
        self.behind_queue
            .iter()
            .filter(|to| is_gone || to.consumer.push_to() == Some(&accepted_by))
            .filter(|to| reaches_consumer(config, outbox, event, to) != Reach::Misses)
            .map(|to| Move { consumer: to.name.clone(), path: "behind a queue".into() })
            .collect()
    }

    /// Returns the handler that may have received the event through a queue, and would now get it directly.
    fn move_from_queue(&self, config: &Config, outbox: &str, event: &Event) -> Option<Move> {
        let route = config.routes.resolve_from(outbox, event).ok()?;
        let consumer = self.formerly_queued.get(config.direct_consumer(route.destination.as_str())?)?;
        Some(Move { consumer: consumer.clone(), path: "without a queue".into() })
    }

    /// Returns the direct handler that may have received the event while its outbox had another name.
    fn move_by_rename(&self, config: &Config, outbox: &str, event: &Event) -> Option<Move> {
        let rename = self.renames.get(outbox).filter(|rename| may_predate(event, rename.at))?;
        let route = config.routes.resolve_from(outbox, event).ok()?;
        Some(Move {
            consumer: config.direct_consumer(route.destination.as_str())?.to_owned(),
            path: format!("from an outbox that was renamed from {:?} to {outbox:?}", rename.former_name),
        })
    }
}

/// The moves that some events would cross, by event id.
#[derive(Default)]
pub struct CrossedMoves(BTreeMap<String, Vec<Move>>);

struct Move {
    consumer: String,
    /// How the consumer pushes now, as part of a sentence.
    path: String,
}

impl CrossedMoves {
    /// Describes a move that the event crosses. `only` names the consumer, if no other would get the event.
    pub fn describe(&self, event: &Event, only: Option<&str>) -> Option<String> {
        let moves = self.0.get(event.id.as_str())?;
        let Move { consumer, path } = moves.iter().find(|it| only.is_none_or(|name| name == it.consumer))?;
        Some(format!("consumer {consumer:?} now pushes {path}, so its handler gets another webhook-id"))
    }
}
