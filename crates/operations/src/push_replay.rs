//! Lets `consign replay` reach the HTTP handlers of consumers with `push_to`.
//!
//! Such a consumer does not call its handler directly. For each message it stores a *push*, an outbox event that the
//! relay delivers over HTTP, and a *marker*, by which it recognises a duplicate of the message:
//!
//! ```text
//! event ──broker──► consumer ──stores──► push ──HTTP──► handler
//! ```
//!
//! A replayed event is such a duplicate, so it ends at the consumer. This module therefore replays the event's push
//! too. That is as safe as a retry: the push keeps its id, by which the handler deduplicates.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consign_config::parts::Store;
use consign_config::{Config, ConsumerConfig};
use consign_core::delivery::Message;
use consign_core::event::{Event, EventId};
use consign_core::finding::counted;
use consign_core::operation::Operation;
use consign_core::printed::shell_option;
use consign_store::record::Audit;
use consign_store::replay::ReplayFilter;
use consign_store::{Inbox, Outbox};

use crate::effects;
use crate::places::{self, Receiver};
use crate::reach::{self, Reach};

/// Number of events that are read together. Their payloads are held in memory.
const EVENTS_MAX: usize = 256;

/// Replays the pushes of the events of one replay, and counts them.
pub struct PushReplay {
    config: Arc<Config>,
    /// The name of the outbox whose events are replayed.
    origin: String,
    /// The consumers with `push_to`, also those of the other services that the config names.
    consumers: Vec<PushConsumer>,
    /// `None` if this service stores no pushes.
    push_outbox: Option<PushOutbox>,
    /// The number of pushes that were replayed, or that would be in a dry run.
    pub replayed: u64,
}

struct PushConsumer {
    /// The consumer's name, config and inbox.
    receiver: Receiver<InboxAccess>,
    skipped: SkippedPushes,
}

/// Where a consumer's *inbox* is, the tables with its markers.
enum InboxAccess {
    /// In this service's database.
    Local(Inbox),
    /// In the database of another service, which a replay never opens.
    Remote,
}

/// The outbox that stores this service's pushes.
struct PushOutbox {
    outbox: Outbox,
    /// The database's time when the replay began. A push that is sent later is not sent again.
    replay_began: String,
}

/// A message for which a consumer stores a push.
struct PushedMessage {
    message: Message,
    /// Has the business key under which the consumer stores the message's marker.
    operation: Operation,
}

/// The pushes that a consumer should have for some events, by push id. They may not exist in the database.
type ExpectedPushes = BTreeMap<String, PushedMessage>;

/// Why a replay does not reach a handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    /// The push is in the database of another service.
    OtherService,
    /// The destination may have forgotten the push's id, and would execute the call again.
    WouldRepeatEffect,
    /// The push is a dead letter.
    Dead,
    /// An operator has discarded the push.
    Discarded,
    /// The marker makes the consumer drop the message, but the push cannot be found.
    RowGone,
}

/// The number of one consumer's pushes that are not replayed, by reason.
#[derive(Default)]
struct SkippedPushes(BTreeMap<Obstacle, u64>);

impl SkippedPushes {
    fn add(&mut self, obstacle: Obstacle, pushes: usize) {
        if pushes > 0 {
            *self.0.entry(obstacle).or_default() += pushes as u64;
        }
    }
}

impl PushReplay {
    /// Prepares for a replay of events in the outbox named `origin`.
    pub async fn open(config: &Arc<Config>, store: &Store, origin: &str) -> anyhow::Result<Self> {
        let mut consumers = Vec::new();
        for consumer in config.push_consumers() {
            let name = places::name(None, consumer.consumer.name());
            consumers.push(PushConsumer::new(
                name,
                config,
                consumer,
                InboxAccess::Local(store.inbox(config)?),
            ));
        }
        for (service, loaded) in &places::load_other_services(config) {
            // Another service's consumers only get a note, so its unreadable config does not stop the replay.
            let Ok(its_config) = loaded else { continue };
            for consumer in its_config.push_consumers() {
                let name = places::name(Some(service), consumer.consumer.name());
                consumers.push(PushConsumer::new(name, its_config, consumer, InboxAccess::Remote));
            }
        }
        let mut push_outbox = None;
        if let Some(table) = config.push_outbox() {
            let outbox = store.outbox(table)?;
            let replay_began = outbox.moment(Duration::ZERO).await?;
            push_outbox = Some(PushOutbox { outbox, replay_began });
        }
        Ok(Self { config: Arc::clone(config), origin: origin.into(), consumers, push_outbox, replayed: 0 })
    }

    /// Replays the pushes of the events `ids` in the outbox `from`. `audit` names the operator for the audit log.
    /// A dry run passes `None`, and only counts the pushes.
    pub async fn replay(
        &mut self,
        from: &Outbox,
        ids: &[EventId],
        audit: Option<&Audit>,
    ) -> anyhow::Result<()> {
        if self.consumers.is_empty() {
            return Ok(());
        }
        for ids in ids.chunks(EVENTS_MAX) {
            let ids: Vec<&str> = ids.iter().map(EventId::as_str).collect();
            let rows = from.revisit_rows(&ids).await?;
            let events: Vec<Event> = rows.into_iter().map(|row| row.walked.event).collect();
            self.replay_pushes_of(&events, audit).await?;
        }
        Ok(())
    }

    async fn replay_pushes_of(&mut self, events: &[Event], audit: Option<&Audit>) -> anyhow::Result<()> {
        for PushConsumer { receiver, skipped } in &mut self.consumers {
            let pushes = expected_pushes(&self.config, &self.origin, receiver, events);
            if pushes.is_empty() {
                continue;
            }
            let InboxAccess::Local(inbox) = &receiver.inbox else {
                skipped.add(Obstacle::OtherService, pushes.len());
                continue;
            };
            let Some(stored) = &self.push_outbox else { continue };
            let replayable = stored.find_replayable(&self.config, &pushes, skipped).await?;
            stored.count_undeliverable(inbox, &receiver.consumer, pushes, skipped).await?;
            let replayed = match audit {
                Some(audit) if !replayable.is_empty() => stored.outbox.replay(&replayable, audit).await?,
                Some(_) | None => replayable,
            };
            self.replayed += replayed.len() as u64;
        }
        Ok(())
    }

    /// Returns the number of pushes that the replay does not reach.
    pub fn skipped(&self) -> u64 {
        self.consumers.iter().flat_map(|consumer| consumer.skipped.0.values()).sum()
    }

    /// Describes the skipped pushes, each kind with the way to send them.
    pub fn notes(&self) -> Vec<String> {
        self.consumers.iter().flat_map(PushConsumer::notes).collect()
    }
}

impl PushOutbox {
    /// Returns the pushes that were sent and are safe to send again. Adds the unsafe ones to `skipped`.
    async fn find_replayable(
        &self,
        config: &Config,
        pushes: &ExpectedPushes,
        skipped: &mut SkippedPushes,
    ) -> anyhow::Result<Vec<EventId>> {
        let filter = ReplayFilter {
            ids: pushes.keys().map(|id| EventId::stored(id.as_str())).collect(),
            until: Some(self.replay_began.clone()),
            ..ReplayFilter::default()
        };
        // A filter with ids returns all its matches in one page, whatever the page size.
        let page = self.outbox.replay_page(&filter, None, 1).await?;
        let mut sent: Vec<EventId> = page.chosen.into_iter().map(|push| push.event_id).collect();
        let would_repeat = effects::withheld(config, &self.outbox, &sent).await?;
        skipped.add(Obstacle::WouldRepeatEffect, would_repeat.len());
        sent.retain(|id| !would_repeat.contains_key(id));
        Ok(sent)
    }

    /// Adds the pushes that are dead, discarded or gone to `skipped`.
    async fn count_undeliverable(
        &self,
        inbox: &Inbox,
        config: &ConsumerConfig,
        pushes: ExpectedPushes,
        skipped: &mut SkippedPushes,
    ) -> anyhow::Result<()> {
        let ids: Vec<String> = pushes.keys().cloned().collect();
        let mut missing = pushes;
        for found in self.outbox.find_by_ids(&ids).await? {
            missing.remove(&found.event.event_id);
            if found.event.status == "DEAD" {
                skipped.add(Obstacle::Dead, 1);
            } else if found.event.status == "DISCARDED" {
                skipped.add(Obstacle::Discarded, 1);
            }
        }
        // If the marker is missing too, the replayed message is new to the consumer, which then stores a new push.
        let messages: Vec<_> = missing.values().map(|push| (&push.message, Some(&push.operation))).collect();
        let records = inbox.trace_all(config.consumer.name(), &messages).await?;
        skipped.add(Obstacle::RowGone, records.iter().filter(|record| record.marker.is_some()).count());
        Ok(())
    }
}

impl PushConsumer {
    fn new(name: String, service: &Arc<Config>, consumer: &ConsumerConfig, inbox: InboxAccess) -> Self {
        let receiver = Receiver { name, config: Arc::clone(service), consumer: consumer.clone(), inbox };
        Self { receiver, skipped: SkippedPushes::default() }
    }

    fn notes(&self) -> Vec<String> {
        let Receiver { name, consumer, .. } = &self.receiver;
        let destination = consumer.push_to().map(ToString::to_string).unwrap_or_default();
        let replay = format!("consign replay {}", shell_option("--destination", &destination));
        let list = format!("consign dead list {}", shell_option("--consumer", name));
        let notes = self.skipped.0.iter().map(|(obstacle, &pushes)| {
            let why = match obstacle {
                Obstacle::OtherService => format!(
                    "if that service has stored them, run `{replay}` with its config"
                ),
                Obstacle::WouldRepeatEffect => {
                    format!("destination {destination} may no longer recognize their ids, and would execute them again")
                }
                Obstacle::Dead => format!("their pushes are dead letters; find them with `{list}`, and requeue them"),
                Obstacle::Discarded => "an operator discarded their pushes".into(),
                Obstacle::RowGone => format!(
                    "the rows of their pushes were deleted or have numbers as ids; run `{replay}`, or delete \
                     their markers with the consumer name {name} and replay them again"
                ),
            };
            format!("the handler of {name} does not get {}: {why}", counted(pushes, "replayed event"))
        });
        notes.collect()
    }
}

/// Derives from the configs which pushes a consumer stores when it receives these events of the outbox `origin`.
fn expected_pushes(
    config: &Config,
    origin: &str,
    receiver: &Receiver<InboxAccess>,
    events: &[Event],
) -> ExpectedPushes {
    let mut pushes = ExpectedPushes::new();
    for event in events {
        let is_itself_a_push = event.pushed_by().is_some();
        if is_itself_a_push || reach::reaches_consumer(config, origin, event, receiver) == Reach::Misses {
            continue;
        }
        // Build and parse the message as the consumer would. A message that it cannot parse has no push.
        let (message, parsed) = receiver.read(event, places::outbox_header(config, origin));
        if let (Some(push_id), Ok(operation)) = (receiver.pushed_id(&message), parsed) {
            pushes.insert(push_id, PushedMessage { message, operation });
        }
    }
    pushes
}

/// Returns the commands that replay stored pushes, for a service whose events come from another.
pub fn push_replay_commands(config: &Config) -> BTreeSet<String> {
    let destinations = config.push_consumers().filter_map(ConsumerConfig::push_to);
    destinations
        .map(|name| format!("`consign replay {}`", shell_option("--destination", name.as_str())))
        .collect()
}
